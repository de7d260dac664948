//! Maps the credentials of a request to a [`Caller`].

use super::HttpConfig;
use crate::auth::{self, Presented};
use crate::caller::{Caller, Clients, FORBIDDEN, LoginKey};
use crate::context::await_start;
use crate::error::ApiError;
use crate::lane::Lane;
use axum::http::HeaderMap;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use sordini_broker::Monitor;
use sordini_broker::audit::AuditLog;
use sordini_broker::config::HttpSettings;
use sordini_broker::readiness::StatusCell;
use sordini_broker::users::{User, Users};
use sordini_client::error_chain;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How long accepted credentials are trusted before the broker is asked again.
const LOGIN_VALIDITY: Duration = Duration::from_secs(10);
/// How long they count as known after that.
const LOGIN_MEMORY: Duration = Duration::from_secs(600);
/// The most logins that are remembered.
const LOGINS_MAX: usize = 10_000;
/// Concurrent logins, of new and of known credentials each.
const LOGIN_THREADS: usize = 4;

/// The last successful login with some credentials. Its lock makes concurrent requests share one.
type Login = Arc<tokio::sync::Mutex<Option<(Instant, Arc<User>)>>>;

/// The access rules of a server.
pub struct Access {
    monitor: Monitor,
    /// The tokens at the start.
    token: Option<String>,
    metrics_token: Option<String>,
    is_loopback: bool,
    is_secured: bool,
    users: Users,
    audit: AuditLog,
    status: StatusCell,
    clients: Arc<Clients>,
    /// Keeps the keys of `logins` from being usable hashes of passwords.
    salt: [u64; 2],
    logins: Mutex<BTreeMap<LoginKey, Login>>,
    /// Wrong passwords are slow to fail, and must not delay those who have logged in before.
    new_logins: Lane,
    known_logins: Lane,
}

impl Access {
    /// The rules of a server on `address`.
    pub fn new(
        config: &HttpConfig,
        address: SocketAddr,
        monitor: &Monitor,
        clients: Arc<Clients>,
    ) -> Access {
        let lane = || Lane::new("logins", LOGIN_THREADS, Arc::default());
        Access {
            monitor: monitor.clone(),
            token: config.token.clone(),
            metrics_token: config.metrics_token.clone(),
            is_loopback: address.ip().is_loopback(),
            is_secured: monitor.is_secured,
            users: monitor.users.clone(),
            audit: monitor.audit().clone(),
            status: monitor.status.clone(),
            clients,
            salt: [0, 1].map(|n| RandomState::new().hash_one(n)),
            logins: Mutex::default(),
            new_logins: lane(),
            known_logins: lane(),
        }
    }

    /// Whether a request may read the metrics without a user's login.
    pub fn may_scrape(&self, headers: &HeaderMap) -> bool {
        let presented = Presented::of(headers);
        let is_anonymous = self.metrics_token.is_none() && self.is_open();
        presented.as_ref().is_some_and(|one| one.is(&self.metrics_token()) || one.is(&self.token()))
            || is_anonymous && auth::is_loopback_host(headers)
    }

    /// The sender of a request from `peer`.
    pub async fn caller(&self, headers: &HeaderMap, peer: IpAddr) -> Result<Caller, ApiError> {
        match Presented::of(headers) {
            // Where anonymous callers may do everything, credentials make no difference.
            Some(presented)
                if !self.is_open()
                    || presented.is(&self.metrics_token())
                    || self.is_secured && self.users.exist() =>
            {
                self.verify(presented, peer).await
            }
            None if !self.is_open() => Err(self.challenge()),
            _ if !auth::is_loopback_host(headers) => Err(ApiError::new(403, auth::FOREIGN_HOST)),
            _ if self.is_secured => Ok(Caller::guest(&self.clients)),
            _ => Ok(Caller::operator(&self.clients)),
        }
    }

    /// The owner of credentials. Wrong ones get 401.
    pub async fn verify(&self, presented: Presented, peer: IpAddr) -> Result<Caller, ApiError> {
        if presented.is(&self.token()) {
            Ok(Caller::operator(&self.clients))
        } else if presented.is(&self.metrics_token()) {
            Err(ApiError::new(FORBIDDEN, "the metrics token is valid only for /metrics"))
        } else if self.users.exist() {
            self.log_in(presented, peer).await
        } else {
            Err(self.refuse_login(peer, "the token is wrong"))
        }
    }

    /// Why the broker refuses an identity provider's token.
    pub async fn token_refusal(&self, token: String) -> Result<&'static str, ApiError> {
        let users = self.users.clone();
        let cause = self.new_logins.run(move || Ok(users.token_refusal(&token)?)).await?;
        Ok(cause.unwrap_or("the audit log has the cause"))
    }

    /// What the sign-in page can offer, apart from single sign-on.
    pub fn methods(&self, headers: &HeaderMap) -> Value {
        json!({
            "password": self.users.accept_passwords(), "token": self.token.is_some(),
            "guest": self.is_open() && auth::is_loopback_host(headers),
        })
    }

    /// The response to missing or wrong credentials.
    pub fn challenge(&self) -> ApiError {
        let why = match self.users.exist() {
            true => "send a SASL user's name and password (Basic) or a token (Bearer)",
            false => auth::TOKEN_MISSING,
        };
        ApiError::new(401, format!("Unauthorized: {why}"))
    }

    /// Forgets the logins that have not been used for long.
    pub fn sweep(&self) {
        let is_recent = |(since, _): &(Instant, _)| since.elapsed() < LOGIN_MEMORY;
        self.logins().retain(|_, login| {
            login.try_lock().map_or(true, |login| login.as_ref().is_some_and(is_recent))
        });
    }

    fn token(&self) -> Option<String> {
        self.monitor.http_secret(HttpSettings::TOKEN, self.token.as_deref())
    }

    fn metrics_token(&self) -> Option<String> {
        self.monitor.http_secret(HttpSettings::METRICS_TOKEN, self.metrics_token.as_deref())
    }

    fn refuse_login(&self, peer: IpAddr, why: &str) -> ApiError {
        self.audit.failed_login(peer, "HTTP", why);
        self.challenge()
    }

    /// Whether requests from this machine need no credentials.
    fn is_open(&self) -> bool {
        self.is_loopback && self.token.is_none()
    }

    async fn log_in(&self, presented: Presented, peer: IpAddr) -> Result<Caller, ApiError> {
        let credentials = presented.credentials();
        let credentials =
            credentials.ok_or_else(|| self.refuse_login(peer, "the credentials are not UTF-8"))?;
        await_start(&self.status).await?;
        let salt = self.salt.map(u64::to_be_bytes);
        let hash = Sha256::new().chain_update(salt.as_flattened()).chain_update(format!("{peer} "));
        let key: LoginKey = hash.chain_update(presented.fingerprint()).finalize().into();
        let login = match &mut *self.logins() {
            all if all.len() < LOGINS_MAX || all.contains_key(&key) => {
                all.entry(key).or_default().clone()
            }
            _ => Login::default(),
        };
        let mut login = login.lock().await;
        let is_valid = |(since, user): &&(Instant, Arc<User>)| {
            since.elapsed() < LOGIN_VALIDITY && !user.is_expired()
        };
        if login.as_ref().filter(is_valid).is_none() {
            let lane = if login.is_some() { &self.known_logins } else { &self.new_logins };
            let (users, clients) = (self.users.clone(), self.clients.clone());
            let attempt = lane.run(move || {
                let user = users.log_in(&credentials, peer, &clients.security());
                user.map_err(|error| ApiError::new(503, error_chain(&error)))
            });
            *login = attempt.await?.map(|user| (Instant::now(), Arc::new(user)));
        }
        let (_, user) = login.as_ref().ok_or_else(|| self.challenge())?;
        Ok(Caller::user(&self.clients, key, user.clone()))
    }

    fn logins(&self) -> MutexGuard<'_, BTreeMap<LoginKey, Login>> {
        self.logins.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
