//! From a kubeconfig to a client, as kubectl does it where kube does not: proxies, login programs, and client certificates
//! that rotate. It makes no request of its own and repeats none.

mod config;
mod errors;
mod login;
mod proxy;
mod renewal;

pub use config::{ConfigError, config};
pub use errors::describe;
pub use login::LOGIN_TIMEOUT;
pub use renewal::{CredentialError, client, log_in};
