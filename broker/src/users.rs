//! The broker's users, for services that act in their name.
//!
//! A service logs in with its caller's credentials, as a Kafka client would: inside the process on
//! this node, and through the inter-broker listener or the same one on the others. So the brokers
//! enforce ACLs and quotas themselves, and the service cannot do more than its caller.

use crate::audit::AuditLog;
use crate::certificates::{Certificates, HTTP};
use crate::in_process::InProcess;
use crate::inter_broker::InterBroker;
use crate::report::ReportChannel;
use crate::secrets::Secrets;
use crate::server::Setup;
use anyhow::{Context, Result};
use sordini_client::{AuthenticationFailed, Cluster, Connection, LocalBroker};
use sordini_client::{Credentials, Security, bearer_message};
use sordini_core::acl::Asker;
pub use sordini_core::acl::{CLUSTER, Kind, Operation};
use sordini_core::auth::accounts::Mechanism;
use sordini_core::auth::token::Bearer;
use sordini_core::auth::{Groups, Principal};
use sordini_core::config::broker::BrokerConfig;
use sordini_core::config::listener::own_key;
use sordini_core::seam::ListenerId;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// How long this node may take to accept a login.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// ACL checks per turn of the event loop.
const CHECKS_PER_TURN: usize = 256;
const NO_BEARER: &str = "no listener has OAUTHBEARER in sasl.enabled.mechanisms";

/// The SASL listeners of a broker.
#[derive(Clone)]
pub struct Users {
    /// Each listener with each of its mechanisms, in the order of the configuration.
    methods: Vec<(ListenerId, Mechanism)>,
    secrets: Arc<Secrets>,
    node: i32,
    has_remote_nodes: bool,
    inter_broker: Option<InterBroker>,
    connector: InProcess,
    reports: Arc<ReportChannel>,
    certificates: Arc<Certificates>,
    audit: AuditLog,
}

/// A user whose credentials the broker has accepted.
pub struct User {
    principal: Principal,
    groups: Groups,
    /// When the credentials expire, in milliseconds since the Unix epoch.
    until: Option<i64>,
    host: IpAddr,
    security: Security,
    connector: Arc<InProcess>,
    node: i32,
    reports: Arc<ReportChannel>,
}

impl Users {
    pub(crate) fn new(setup: &Setup) -> Users {
        Users {
            methods: methods(&setup.config, &setup.certificates),
            secrets: setup.secrets.clone(),
            node: setup.config.node_id.0,
            has_remote_nodes: !setup.options.peers.is_empty() && setup.router.is_none(),
            inter_broker: InterBroker::of(setup),
            connector: InProcess::new(setup),
            reports: setup.reports.clone(),
            certificates: setup.certificates.clone(),
            audit: setup.audit.clone(),
        }
    }

    /// Whether any listener uses SASL.
    pub fn exist(&self) -> bool {
        !self.methods.is_empty()
    }

    /// Whether any listener has a mechanism for passwords.
    pub fn accept_passwords(&self) -> bool {
        self.methods.iter().any(|(_, mechanism)| *mechanism != Mechanism::Bearer)
    }

    /// Whether the JAAS configuration has a SCRAM password for a user. It overrides a stored one.
    pub fn is_configured(&self, name: &str) -> bool {
        self.secrets.has_scram_user(name)
    }

    /// Verifies the credentials of a caller at `host`; `None` if the broker rejects them. Blocks.
    ///
    /// Connections to other nodes use the TLS settings of `trust`, or else the listener's own.
    pub fn log_in(
        &self,
        credentials: &Credentials,
        host: IpAddr,
        trust: &Security,
    ) -> Result<Option<User>> {
        let methods = self.methods_for(credentials)?;
        if methods.is_empty() {
            self.audit.failed_login(host, HTTP, "no SASL mechanism takes these credentials");
        }
        for &(listener, mechanism) in &methods {
            let security =
                self.security((listener, mechanism), credentials, trust)?.on_behalf_of(host);
            let mut connector =
                self.connector.clone().via(listener, host).with_login(security.clone());
            match Connection::local(&connector, LOGIN_TIMEOUT) {
                Err(error) if error.is::<AuthenticationFailed>() => {
                    // A listener that ignores the claim would admit the user without groups.
                    if let Credentials::Token(token) = credentials
                        && self.bearer(listener, token)?.is_err_and(Groups::is_refusal)
                    {
                        return Ok(None);
                    }
                    continue;
                }
                connected => connected.context("the broker does not accept logins yet")?,
            };
            let identity = match credentials {
                Credentials::Password { user, .. } => Some((user.clone(), Groups::default(), None)),
                Credentials::Token(token) => {
                    let bearer = self.bearer(listener, token)?.ok();
                    bearer.map(|bearer| (bearer.user, bearer.groups, Some(bearer.until.0)))
                }
            };
            if let Some(inner) = &self.inter_broker
                && let Some(method) = inner_method(inner, &methods, listener, &security)
                && self.is_same_user(credentials, [listener, inner.listener])?
                // Without usable TLS settings for it, the caller's listener remains.
                && let Ok(login) = self.security(method, credentials, trust)
            {
                connector =
                    connector.with_inter_broker(inner.clone(), Some(login.on_behalf_of(host)));
            }
            let (node, reports) = (self.node, self.reports.clone());
            return Ok(identity.map(|(name, groups, until)| User {
                principal: Principal::user(name),
                groups,
                until,
                host,
                security,
                connector: Arc::new(connector),
                node,
                reports,
            }));
        }
        Ok(None)
    }

    /// The settings with which to log in to a listener of another node.
    fn security(
        &self,
        (listener, mechanism): (ListenerId, Mechanism),
        credentials: &Credentials,
        trust: &Security,
    ) -> Result<Security> {
        let tls = match trust.tls() {
            _ if !self.has_remote_nodes || !self.certificates.has(listener) => None,
            Some(tls) => Some(tls.clone()),
            None => self.certificates.client(listener)?,
        };
        Ok(Security::sasl(tls, mechanism, credentials.clone()))
    }

    /// Whether two listeners take the credentials for the same user. Each has its rules for tokens.
    fn is_same_user(&self, credentials: &Credentials, listeners: [ListenerId; 2]) -> Result<bool> {
        let Credentials::Token(token) = credentials else { return Ok(true) };
        let name = |listener| anyhow::Ok(self.bearer(listener, token)?.map(|b| (b.user, b.groups)));
        Ok(name(listeners[0])? == name(listeners[1])?)
    }

    /// Where the credentials may be valid. Trying every mechanism would log failed logins.
    fn methods_for(&self, credentials: &Credentials) -> Result<Vec<(ListenerId, Mechanism)>> {
        let (bearer, password): (Vec<_>, Vec<_>) =
            self.methods.iter().partition(|(_, mechanism)| *mechanism == Mechanism::Bearer);
        let user = match credentials {
            Credentials::Token(_) => return Ok(bearer),
            // PLAIN separates its fields with NUL, so such a name could stand for another user.
            Credentials::Password { user, password }
                if user.is_empty() || user.contains('\0') || password.contains('\0') =>
            {
                return Ok(Vec::new());
            }
            Credentials::Password { user, .. } => user.clone(),
        };
        self.reports.inspect(move |shard, _| {
            let (accounts, metadata) = (shard.node().accounts(), shard.node().metadata());
            let known = password.iter().filter(|one| accounts.has_password(**one, &user, metadata));
            let known: Vec<_> = known.copied().collect();
            // An unknown user fails like a wrong password, with the same delay and log line.
            if known.is_empty() { password.into_iter().take(1).collect() } else { known }
        })
    }

    /// Why the first OAUTHBEARER listener rejects a token, if it does. Blocks.
    pub fn token_refusal(&self, token: &str) -> Result<Option<&'static str>> {
        match self.methods.iter().find(|(_, mechanism)| *mechanism == Mechanism::Bearer) {
            Some((listener, _)) => Ok(self.bearer(*listener, token)?.err()),
            None => Ok(Some(NO_BEARER)),
        }
    }

    /// Whom a token names on a listener, or why it is rejected there.
    fn bearer(&self, listener: ListenerId, token: &str) -> Result<Result<Bearer, &'static str>> {
        let message = bearer_message(token);
        self.reports.inspect(move |shard, now| {
            let sasl = shard.node().config().sasl(listener).ok_or(NO_BEARER)?;
            shard.node().accounts().verify_bearer(now.wall, (listener, sasl), message.as_bytes())
        })
    }
}

/// The listeners and mechanisms through which callers of the HTTP port can log in.
pub(crate) fn methods(
    config: &BrokerConfig,
    certificates: &Certificates,
) -> Vec<(ListenerId, Mechanism)> {
    // A password alone must not do where the listener also demands a certificate.
    let demands = |listener: &str| {
        let key = own_key(listener, "ssl.client.auth");
        config.given.get(&key).is_some_and(|value| value == "required")
    };
    let has_certificates = certificates.http().is_some() && demands(HTTP);
    let listeners = config.listeners.iter().zip(0..);
    let listeners = listeners.filter(|(one, _)| has_certificates || !demands(&one.name));
    let methods = listeners.flat_map(|(listener, n)| {
        let mechanisms = listener.sasl.iter().flat_map(|sasl| &sasl.mechanisms);
        mechanisms.map(move |mechanism| (ListenerId(n), *mechanism))
    });
    let mut methods = Vec::from_iter(methods);
    // Listeners that read groups come first, so that their deny entries hold over HTTP.
    methods.sort_by_key(|(listener, mechanism)| {
        *mechanism != Mechanism::Bearer
            || config.sasl(*listener).is_none_or(|sasl| sasl.tokens.groups.is_none())
    });
    methods
}

/// Which of `methods` a user who has logged in to `listener` with `login` uses on the inter-broker
/// listener. Credentials are never sent with less protection than in that login.
fn inner_method(
    inner: &InterBroker,
    methods: &[(ListenerId, Mechanism)],
    listener: ListenerId,
    login: &Security,
) -> Option<(ListenerId, Mechanism)> {
    let is_protected =
        |one| inner.protocol.tls || login.tls().is_none() && login.mechanism() == Some(one);
    let usable = methods.iter().filter(|(id, one)| *id == inner.listener && is_protected(*one));
    let best = usable.min_by_key(|(_, one)| login.mechanism() != Some(*one));
    best.copied().filter(|_| listener != inner.listener)
}

impl User {
    /// The name, as ACLs have it after `User:`.
    pub fn name(&self) -> &str {
        &self.principal.name
    }

    /// The names of the groups in its token.
    pub fn groups(&self) -> impl Iterator<Item = &str> {
        self.groups.iter().map(|group| &*group.name)
    }

    /// Whether the credentials were a token that has expired since.
    pub fn is_expired(&self) -> bool {
        self.until.is_some_and(|until| until <= sordini_client::time::now_ms())
    }

    /// A client that acts as this user on every node.
    pub fn connect(&self) -> Result<Cluster> {
        let local = LocalBroker { connector: self.connector.clone(), node: self.node };
        Cluster::local(&local, self.security.clone())
    }

    /// For each name, whether this node's ACLs allow the operation. It needs no quorum. Blocks.
    pub fn may(&self, operation: Operation, kind: Kind, names: &[&str]) -> Result<Vec<bool>> {
        let mut all = Vec::with_capacity(names.len());
        for chunk in names.chunks(CHECKS_PER_TURN) {
            let chunk: Vec<String> = chunk.iter().map(|name| (*name).to_owned()).collect();
            let (principal, host) = (self.principal.clone(), Some(self.host));
            let groups = self.groups.clone();
            all.extend(self.reports.inspect(move |shard, _| {
                let groups = groups.at(shard.node().metadata().feature_level());
                let asker = Asker::new(&principal, &groups, host);
                let (config, acls) = (shard.node().config(), shard.node().metadata().acls());
                let allows = |name: &String| {
                    let authorizer = config.authorizer.as_ref();
                    authorizer.is_none_or(|one| one.allows(acls, asker, operation, kind, name))
                };
                chunk.iter().map(allows).collect::<Vec<bool>>()
            })?);
        }
        Ok(all)
    }
}
