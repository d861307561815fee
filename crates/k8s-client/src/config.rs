//! The settings of one context. kube's own loader matches `NO_PROXY` against the proxy instead of the server, and
//! rejects lists that kubectl accepts, such as one that ends with a comma.

use http::Uri;
use kube::Config;
use kube::config::{AuthInfo, Cluster, ExecAuthCluster, Kubeconfig, KubeconfigError, LoadDataError};
use percent_encoding::percent_decode_str;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::{self, PemObject as _};
use secrecy::ExposeSecret as _;

use crate::proxy;

/// Why a context cannot be used. The library's errors are not given as sources, because they may quote a key.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// Something is missing in the kubeconfig, or cannot be read.
    #[error("{}", describe(.0))]
    Kubeconfig(KubeconfigError),
    /// The cluster's CA certificate is invalid.
    #[error("the cluster's certificate-authority is not a valid PEM certificate")]
    Authority(pem::Error),
    /// The setting of this name is not a proxy URL. Its value is not shown: it may hold a password.
    #[error("{0} is not a valid proxy URL: use http://HOST:PORT or socks5://HOST:PORT")]
    Proxy(&'static str),
}

impl From<KubeconfigError> for ConfigError {
    fn from(error: KubeconfigError) -> Self {
        Self::Kubeconfig(error)
    }
}

pub(crate) fn describe(error: &KubeconfigError) -> String {
    // Paths are not shown: people paste the key itself into `client-key`.
    let data = |field: &str, error: &LoadDataError| match error {
        LoadDataError::DecodeBase64(_) => format!("{field}-data is not valid base64"),
        LoadDataError::ReadFile(error, _) => format!("cannot read the file in {field}: {error}"),
        LoadDataError::NoBase64DataOrFile => {
            format!("the kubeconfig's user has neither {field} nor {field}-data")
        }
    };
    match error {
        KubeconfigError::CurrentContextNotSet => "current-context is not set".into(),
        KubeconfigError::LoadContext(name) => format!("context {name:?} is missing or empty"),
        KubeconfigError::LoadClusterOfContext(name) => {
            format!("the context's cluster {name:?} is not defined")
        }
        KubeconfigError::MissingClusterUrl => "the cluster has no server URL in the kubeconfig".into(),
        KubeconfigError::ParseClusterUrl(_) => {
            "the cluster's server is not a valid URL: use https://HOST:PORT".into()
        }
        KubeconfigError::LoadCertificateAuthority(error) => data("certificate-authority", error),
        KubeconfigError::LoadClientCertificate(error) => data("client-certificate", error),
        KubeconfigError::LoadClientKey(error) => data("client-key", error),
        _ => "the kubeconfig is invalid".into(),
    }
}

/// The settings of a context, or of the current one. Nothing is run or sent.
pub fn config(kubeconfig: &Kubeconfig, context: Option<&str>) -> Result<Config, ConfigError> {
    let name =
        context.or(kubeconfig.current_context.as_deref()).ok_or(KubeconfigError::CurrentContextNotSet)?;
    let context = (kubeconfig.contexts.iter().find(|one| one.name == name))
        .and_then(|one| one.context.as_ref())
        .ok_or_else(|| KubeconfigError::LoadContext(name.into()))?;
    let mut cluster = (kubeconfig.clusters.iter().find(|one| one.name == context.cluster))
        .and_then(|one| one.cluster.clone())
        .ok_or_else(|| KubeconfigError::LoadClusterOfContext(context.cluster.clone()))?;
    let user = kubeconfig.auth_infos.iter().find(|one| Some(&one.name) == context.user.as_ref());
    let mut user = as_kubectl_reads(user.and_then(|user| user.auth_info.clone()).unwrap_or_default());
    cluster.certificate_authority_data = cluster.certificate_authority_data.as_deref().map(unwrapped);
    // This form has the CA loaded, whether it is embedded or a file.
    let loaded = ExecAuthCluster::try_from(&cluster)?;

    let mut config = Config::new(server_url(&cluster, &mut user)?);
    if let Some(namespace) = context.namespace.as_ref().filter(|namespace| !namespace.is_empty()) {
        config.default_namespace.clone_from(namespace);
    }
    config.root_cert = loaded.certificate_authority_data.as_deref().map(certificates).transpose()?;
    config.accept_invalid_certs = cluster.insecure_skip_tls_verify.unwrap_or_default();
    config.disable_compression = cluster.disable_compression.unwrap_or_default();
    config.tls_server_name.clone_from(&cluster.tls_server_name);
    config.proxy_url =
        proxy::choose(&config.cluster_url, cluster.proxy_url.as_deref(), |name| std::env::var(name).ok())
            .map_err(ConfigError::Proxy)?;
    config.auth_info = user;
    if let Some(exec) = config.auth_info.exec.as_mut().filter(|exec| exec.provide_cluster_info) {
        exec.cluster = Some(loaded);
    }
    Ok(config)
}

/// The server's URL without a query or a password, which messages would show. A password moves to the user.
fn server_url(cluster: &Cluster, user: &mut AuthInfo) -> Result<Uri, KubeconfigError> {
    let server = cluster.server.as_deref().ok_or(KubeconfigError::MissingClusterUrl)?.trim();
    let has_tls = cluster.certificate_authority.is_some()
        || cluster.certificate_authority_data.is_some()
        || cluster.insecure_skip_tls_verify == Some(true);
    let (scheme, rest) = match server.split_once("://") {
        Some(parts) => parts,
        None if has_tls => ("https", server),
        // As with kubectl, this means plain HTTP without credentials.
        None => {
            (user.token, user.token_file, user.username, user.password) = (None, None, None, None);
            (user.exec, user.auth_provider) = (None, None);
            ("http", server)
        }
    };
    let rest = rest.split(['?', '#']).next().unwrap_or_default();
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    let (login, host) = authority.rsplit_once('@').unwrap_or(("", authority));
    if !login.is_empty() && user.username.is_none() && !has_token(user) && user.exec.is_none() {
        let (name, password) = login.split_once(':').unwrap_or((login, ""));
        let decoded = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        (user.username, user.password) = (Some(decoded(name)), Some(decoded(password).into()));
    }
    // `Uri` accepts any text as a port, such as the start of a password with a slash in it.
    let port =
        host.rsplit_once(':').map(|(_, port)| port).filter(|port| !port.is_empty() && !port.ends_with(']'));
    let is_valid = ["http", "https"].iter().any(|known| scheme.eq_ignore_ascii_case(known))
        && port.is_none_or(|port| port.parse::<u16>().is_ok());
    // Parsing an empty string is the only way to get an `InvalidUri`.
    let url = if is_valid { format!("{scheme}://{host}/{path}") } else { String::new() };
    url.parse().map_err(KubeconfigError::ParseClusterUrl)
}

fn has_token(user: &AuthInfo) -> bool {
    user.token.is_some() || user.token_file.is_some()
}

/// Removes the credentials that kubectl would ignore and kube would use or reject.
fn as_kubectl_reads(mut user: AuthInfo) -> AuthInfo {
    let has_certificate = user.client_certificate.is_some() || user.client_certificate_data.is_some();
    if !has_certificate {
        (user.client_key, user.client_key_data) = (None, None);
    }
    if user.token.is_some() && user.token_file.as_ref().is_some_and(|file| std::fs::File::open(file).is_ok())
    {
        user.token = None;
    }
    if has_certificate || has_token(&user) || user.username.is_some() {
        user.exec = None;
    }
    if user.username.is_some() && !has_token(&user) {
        user.password.get_or_insert_default();
    }
    user.client_certificate_data = user.client_certificate_data.as_deref().map(unwrapped);
    user.client_key_data = user.client_key_data.map(|key| unwrapped(key.expose_secret()).into());
    user
}

/// `base64` wraps its output, and kubectl ignores the line breaks.
fn unwrapped(base64: &str) -> String {
    base64.split_whitespace().collect()
}

fn certificates(pem: &[u8]) -> Result<Vec<Vec<u8>>, ConfigError> {
    // kubectl skips damaged entries in a bundle too.
    let found: Vec<_> = CertificateDer::pem_slice_iter(pem).flatten().map(|one| one.to_vec()).collect();
    if found.is_empty() { Err(ConfigError::Authority(pem::Error::NoItemsFound)) } else { Ok(found) }
}
