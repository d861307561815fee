//! A client whose credential is fetched again: before it expires, when it is refused, and when its files change.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use http::{Request, Response, StatusCode};
use jiff::{SignedDuration, Timestamp};
use kube::client::Body;
use kube::config::{AuthInfo, ExecConfig};
use kube::{Client, Config};
use tokio::time::Instant;
use tower::{BoxError, service_fn};
use tracing::warn;

use crate::connection::connect;
use crate::login::{self, Credential, LOGIN_TIMEOUT};

/// The least time between two fetches: a server that refuses everything must not start a program for each request.
const PAUSE: Duration = Duration::from_secs(2);
/// So long before its end a credential is replaced while it still serves: a daemon's requests cannot wait for a login.
const AHEAD: SignedDuration = SignedDuration::from_secs(60);

/// Why a client has no usable credential.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{0}")]
pub struct CredentialError(String);

/// A client that logs in at its first request.
pub fn client(config: Config) -> kube::Result<Client> {
    match Source::of(&config.auth_info) {
        Some(source) => Ok(Renewal::new(config, source, LOGIN_TIMEOUT).into_client()),
        None => plain(config).map_err(|error| kube::Error::Service(error.into())),
    }
}

/// A client that has logged in, so that the time for that is not taken from a request.
pub async fn log_in(config: Config, timeout: Duration) -> Result<Client, CredentialError> {
    let Some(source) = Source::of(&config.auth_info) else { return plain(config) };
    let renewal = Renewal::new(config, source, timeout);
    renewal.session().await?;
    Ok(renewal.into_client())
}

fn plain(config: Config) -> Result<Client, CredentialError> {
    connect(config).map_err(CredentialError)
}

/// The source of a credential that can change.
enum Source {
    Program(Box<ExecConfig>),
    /// At least one of the two is set.
    Files {
        certificate_and_key: Option<(String, String)>,
        token: Option<String>,
    },
}

impl Source {
    fn of(user: &AuthInfo) -> Option<Self> {
        let has_token = user.token.is_some() || user.token_file.is_some() || user.username.is_some();
        if let Some(exec) = user.exec.clone().filter(|_| !has_token) {
            return Some(Self::Program(Box::new(exec)));
        }
        let embedded = user.client_certificate_data.is_some() || user.client_key_data.is_some();
        let certificate_and_key =
            user.client_certificate.clone().zip(user.client_key.clone()).filter(|_| !embedded);
        // kube reloads a token file itself, as in a pod, but fails on a trailing newline.
        let needs_trimming =
            |file: &String| std::fs::read_to_string(file).is_ok_and(|text| text.trim() != text);
        let token = user.token_file.clone().filter(|file| user.token.is_none() && needs_trimming(file));
        (certificate_and_key.is_some() || token.is_some())
            .then_some(Self::Files { certificate_and_key, token })
    }

    async fn fetch(&self, timeout: Duration) -> Result<Credential, String> {
        match self {
            Self::Program(exec) => login::run(exec, timeout).await,
            Self::Files { certificate_and_key, token } => {
                let mut credential = Credential::default();
                if let Some((certificate, key)) = certificate_and_key {
                    credential.client_certificate_data = Some(read("client-certificate", certificate).await?);
                    credential.client_key_data = Some(read("client-key", key).await?);
                }
                if let Some(token) = token {
                    credential.token = Some(read("tokenFile", token).await?);
                }
                Ok(credential)
            }
        }
    }

    /// From when on it is worth asking for another one; `None`: not before this one is refused.
    fn due(&self, credential: &Credential) -> Option<Timestamp> {
        let now = Timestamp::now();
        match self {
            Self::Files { .. } => Some(now),
            // Half of what is left: some programs give their old answer until it has expired.
            Self::Program(_) => {
                let end = credential.expiration_timestamp?;
                end.checked_sub(AHEAD.min(end.duration_since(now) / 2)).ok()
            }
        }
    }
}

/// The error names the field, because its value may be a key that was pasted in place of a path.
async fn read(field: &str, file: &str) -> Result<String, String> {
    tokio::fs::read_to_string(file).await.map_err(|error| format!("cannot read the file in {field}: {error}"))
}

/// A credential, and the connections made with it.
struct Session {
    credential: Credential,
    client: Client,
    due: Option<Timestamp>,
}

type Fetch = Shared<BoxFuture<'static, Result<Arc<Session>, CredentialError>>>;

#[derive(Default)]
struct State {
    /// The last good one.
    session: Option<Arc<Session>>,
    /// The API server has answered 401 to it.
    refused: bool,
    /// The fetch under way, else the last one.
    fetch: Option<Fetch>,
    /// When that ended.
    ended: Option<Instant>,
    /// It failed, and that was logged.
    failing: bool,
}

struct Renewal {
    config: Config,
    source: Source,
    timeout: Duration,
    state: Mutex<State>,
}

impl Renewal {
    fn new(config: Config, source: Source, timeout: Duration) -> Arc<Self> {
        Arc::new(Self { config, source, timeout, state: Mutex::default() })
    }

    fn into_client(self: Arc<Self>) -> Client {
        let namespace = self.config.default_namespace.clone();
        Client::new(service_fn(move |request| Arc::clone(&self).send(request)), namespace)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn send(self: Arc<Self>, request: Request<Body>) -> Result<Response<Body>, BoxError> {
        let session = self.session().await?;
        let answer = session.client.send(request).await?;
        let mut state = self.state();
        if state.session.as_ref().is_some_and(|current| Arc::ptr_eq(current, &session)) {
            state.refused |= answer.status() == StatusCode::UNAUTHORIZED;
        }
        Ok(answer)
    }

    /// The session to use now. Waits only if there is none that has not expired.
    async fn session(self: &Arc<Self>) -> Result<Arc<Session>, CredentialError> {
        let has_come = |time: Option<Timestamp>| time.is_some_and(|time| time <= Timestamp::now());
        let (good, fetch) = {
            let mut state = self.state();
            let good = state.session.clone().filter(|one| !has_come(one.credential.expiration_timestamp));
            let wanted = state.refused || good.as_ref().is_none_or(|good| has_come(good.due));
            if wanted && state.ended.is_some_and(|ended| ended.elapsed() >= PAUSE) {
                (state.fetch, state.ended) = (None, None);
            }
            (good, state.fetch.get_or_insert_with(|| self.start()).clone())
        };
        match good {
            Some(good) => Ok(good),
            None => fetch.await,
        }
    }

    /// In a task of its own: a request that gives up must not end the login that the next one needs.
    fn start(self: &Arc<Self>) -> Fetch {
        let fetch = Arc::clone(self).renew().boxed().shared();
        tokio::spawn(fetch.clone());
        fetch
    }

    async fn renew(self: Arc<Self>) -> Result<Arc<Session>, CredentialError> {
        let credential = self.source.fetch(self.timeout).await.map_err(CredentialError);
        let result = credential.and_then(|credential| self.open(credential));
        let mut state = self.state();
        match &result {
            Ok(session) => (state.session, state.refused) = (Some(Arc::clone(session)), false),
            Err(error) if !state.failing => warn!(%error, "cannot refresh the credential for the API server"),
            Err(_) => {}
        }
        (state.ended, state.failing) = (Some(Instant::now()), result.is_err());
        result
    }

    /// Fails for a certificate whose key has not been written yet; the session before goes on then.
    fn open(&self, credential: Credential) -> Result<Arc<Session>, CredentialError> {
        let same = self.state().session.clone().filter(|session| session.credential == credential);
        let client = match same {
            Some(same) => same.client.clone(),
            None => plain(with(self.config.clone(), &credential))?,
        };
        Ok(Arc::new(Session { due: self.source.due(&credential), credential, client }))
    }
}

/// As if the credential stood in the kubeconfig.
fn with(mut config: Config, credential: &Credential) -> Config {
    let user = &mut config.auth_info;
    user.exec = None;
    if let Some(token) = &credential.token {
        user.token = Some(token.clone().into());
    }
    if let Some(certificate) = &credential.client_certificate_data {
        user.client_certificate_data = Some(BASE64_STANDARD.encode(certificate));
        user.client_key_data =
            credential.client_key_data.as_ref().map(|key| BASE64_STANDARD.encode(key).into());
    }
    config
}
