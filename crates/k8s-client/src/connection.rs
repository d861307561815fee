//! Builds kube's client for a fixed credential, and replaces its errors: some quote keys or a program's output, and others do
//! not say what to change.

use std::error::Error;
use std::io;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use flagship_types::with_causes;
use http::HeaderValue;
use jiff::Timestamp;
use kube::client::{AuthError, ClientBuilder, RustlsTlsError};
use kube::config::AuthProviderConfig;
use kube::{Client, Config};
use rustls::CertificateError;
use secrecy::ExposeSecret as _;
use tower::BoxError;
use tower::util::MapErrLayer;

use crate::config::describe;

pub(crate) fn connect(mut config: Config) -> Result<Client, String> {
    let user = &mut config.auth_info;
    if let Some(provider) = user.auth_provider.take_if(|provider| provider.name == "oidc") {
        user.token = Some(id_token(&provider)?.into());
    }
    if let Some(token) = &mut user.token {
        *token = token.expose_secret().trim().into();
        // kube would panic.
        if HeaderValue::from_str(token.expose_secret()).is_err() {
            return Err("the token contains a line break or another control character".into());
        }
    }
    let builder = ClientBuilder::try_from(config).map_err(|error| setup_error(&error))?;
    Ok(builder.with_layer(&MapErrLayer::new(request_error)).build())
}

/// Does not refresh the token: a provider may rotate the refresh token, which would invalidate the one in the kubeconfig.
fn id_token(provider: &AuthProviderConfig) -> Result<&str, &'static str> {
    let expiry = |token: &str| {
        let claims = BASE64_URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
        serde_json::from_slice::<serde_json::Value>(&claims).ok()?["exp"].as_i64()
    };
    let token = provider.config.get("id-token").map(String::as_str).filter(|token| !token.is_empty());
    token.filter(|token| expiry(token).is_none_or(|expiry| expiry > Timestamp::now().as_second())).ok_or(
        "the OIDC id-token is missing or has expired, and Flagship does not refresh it: run any kubectl command with this \
         context first",
    )
}

fn setup_error(error: &kube::Error) -> String {
    use RustlsTlsError as Tls;
    let text = match error {
        kube::Error::InferKubeconfig(error) => return describe(error),
        kube::Error::Auth(error) => return auth_error(error),
        kube::Error::RustlsTls(Tls::InvalidPrivateKey(rustls::Error::InconsistentKeys(_))) => {
            "the client key does not match the client certificate"
        }
        kube::Error::RustlsTls(Tls::InvalidPrivateKey(cause)) if is(cause, "UnsupportedCertVersion") => {
            "the client certificate is X.509 version 1, which Flagship does not support: reissue it as version 3, for \
             example with the extension extendedKeyUsage=clientAuth"
        }
        kube::Error::RustlsTls(Tls::InvalidPrivateKey(rustls::Error::InvalidCertificate(_))) => {
            "the client certificate is not a valid X.509 certificate"
        }
        kube::Error::RustlsTls(Tls::InvalidPrivateKey(_)) => {
            "the client key is invalid or unsupported: use RSA with at least 2048 bits, ECDSA or Ed25519"
        }
        kube::Error::RustlsTls(
            Tls::InvalidIdentityPem(_)
            | Tls::MissingCertificate
            | Tls::MissingPrivateKey
            | Tls::UnknownPrivateKeyFormat,
        ) => {
            "the client certificate or key is invalid: expected a PEM certificate and an unencrypted PEM key"
        }
        kube::Error::RustlsTls(Tls::InvalidServerName(_)) => {
            "tls-server-name is not a host name or IP address"
        }
        kube::Error::HttpError(_) => {
            "an impersonation field (as, as-uid, as-groups or as-user-extra) contains a control character"
        }
        error => return with_causes(error),
    };
    text.into()
}

fn auth_error(error: &AuthError) -> String {
    match error {
        AuthError::ReadTokenFile(error, _) => format!("cannot read the file in tokenFile: {error}"),
        AuthError::InvalidBearerToken(_) => {
            "the token contains a line break or another control character".into()
        }
        _ => "the auth-provider failed or is not supported: replace it with an exec credential plugin".into(),
    }
}

/// rustls passes these on from webpki without a type of its own.
fn is(error: &rustls::Error, webpki_error: &str) -> bool {
    matches!(error, rustls::Error::InvalidCertificate(CertificateError::Other(other)) if format!("{other:?}").contains(webpki_error))
}

fn request_error(error: BoxError) -> BoxError {
    if let Some(error) = error.downcast_ref() {
        return auth_error(error).into();
    }
    let problem = match tls_error(&*error) {
        Some(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
            "is signed by an unknown CA: set certificate-authority to the issuing CA, not to the server's own certificate"
        }
        Some(cause) if is(cause, "CaUsedAsEndEntity") => {
            "is a CA certificate, which Flagship does not accept from a server: reissue it with CA:FALSE"
        }
        _ => return error,
    };
    format!("the API server's certificate {problem}").into()
}

fn tls_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    // The source of an io::Error skips the error that it wraps.
    let inner = |error: &&'a (dyn Error + 'static)| match error.downcast_ref::<io::Error>() {
        Some(error) => error.get_ref().map(|inner| inner as &(dyn Error + 'static)),
        None => (*error).source(),
    };
    std::iter::successors(Some(error), inner).find_map(|error| error.downcast_ref())
}
