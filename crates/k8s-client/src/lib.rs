//! From a kubeconfig to a client, as kubectl does it where kube does not: lists of files, proxies, login programs, and client
//! certificates that rotate. It makes no request of its own, and its errors never quote a token, key or password.

mod config;
mod connection;
mod load;
mod login;
mod parse;
mod proxy;
mod renewal;
mod throttling;

pub use config::{ConfigError, config};
pub use load::{LoadError, load, shown_path};
pub use login::LOGIN_TIMEOUT;
pub use parse::{ParseError, parse};
pub use renewal::{CredentialError, client, log_in};
pub use throttling::retrying_when_throttled;
