//! Who sent a request, and Kafka clients that act in that name.
//!
//! Whatever a service does through [`Caller::with_cluster`], the brokers authorize. Only data that
//! it serves from its own memory needs [`Caller::require`] or [`Caller::may`].

use crate::audit::Trace;
use crate::error::ApiError;
use anyhow::Result;
use sordini_broker::Monitor;
use sordini_broker::audit::Outcome;
use sordini_broker::users::User;
pub use sordini_broker::users::{CLUSTER, Kind, Operation};
use sordini_client::{Cluster, Security, is_disconnected};
use sordini_wire::message::header::Intent;
use std::ops::{Deref, DerefMut};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// How long a client waits for a broker, unless its user sets another time.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a client is reused. A new one logs in again, so revoked credentials stop working.
const CLIENT_AGE_MAX: Duration = Duration::from_secs(60);
/// Idle clients of one identity.
const IDLE_MAX: usize = 16;
/// Confluent's code for a denied operation.
pub const FORBIDDEN: u32 = 40301;

/// A hash of the credentials and the address that a user's clients have.
pub type LoginKey = [u8; 32];

/// The sender of a request.
#[derive(Clone)]
pub struct Caller {
    role: Role,
    clients: Arc<Clients>,
    /// `None` for the server's own work.
    trace: Option<Arc<Trace>>,
    has_session: bool,
}

#[derive(Clone)]
enum Role {
    /// Has `--http-token`, or is on this machine while the broker is not secured.
    Operator,
    /// Is on this machine, without credentials, while the broker is secured.
    Guest,
    /// Has a user's credentials.
    User(LoginKey, Arc<User>),
}

impl Caller {
    /// A caller to whom no ACL applies.
    pub fn operator(clients: &Arc<Clients>) -> Caller {
        Caller { role: Role::Operator, clients: clients.clone(), trace: None, has_session: false }
    }

    /// A [guest](Caller::is_guest).
    pub fn guest(clients: &Arc<Clients>) -> Caller {
        Caller { role: Role::Guest, clients: clients.clone(), trace: None, has_session: false }
    }

    /// One of the broker's users.
    pub fn user(clients: &Arc<Clients>, key: LoginKey, user: Arc<User>) -> Caller {
        Caller {
            role: Role::User(key, user),
            clients: clients.clone(),
            trace: None,
            has_session: false,
        }
    }

    /// The same caller, whose actions the audit log attributes to this request.
    pub fn traced(self, trace: Arc<Trace>) -> Caller {
        Caller { trace: Some(trace), ..self }
    }

    /// The same caller, identified by a console session's cookie.
    pub fn with_session(self) -> Caller {
        Caller { has_session: true, ..self }
    }

    /// Whether it has a console session, and so can sign out.
    pub fn has_session(&self) -> bool {
        self.has_session
    }

    /// Who it is in the audit log.
    pub fn principal(&self) -> String {
        match &self.role {
            Role::Operator => "Program:sordini".into(),
            Role::Guest => "User:ANONYMOUS".into(),
            Role::User(_, user) => format!("User:{}", user.name()),
        }
    }

    /// Writes an audit event for what no broker sees.
    pub fn audit(&self, outcome: Outcome, resource: String, detail: String) {
        if let Some(trace) = &self.trace {
            trace.report(outcome, self.principal(), resource, detail);
        }
    }

    /// The user's name; `None` for the operator and for guests.
    pub fn name(&self) -> Option<&str> {
        match &self.role {
            Role::User(_, user) => Some(user.name()),
            Role::Operator | Role::Guest => None,
        }
    }

    /// Whether it is an anonymous local caller of a secured broker. A guest may only describe
    /// things, but **its clients are the operator's**: check with [`Caller::require_login`].
    pub fn is_guest(&self) -> bool {
        matches!(self.role, Role::Guest)
    }

    /// Refuses a guest. `what` completes "credentials are needed to".
    pub fn require_login(&self, what: &str) -> Result<(), ApiError> {
        if !self.is_guest() {
            return Ok(());
        }
        let why = format!(
            "this broker authenticates or authorizes its clients, so credentials are needed to \
             {what}; send those of a SASL user, or start the broker with --http-token"
        );
        Err(ApiError::new(FORBIDDEN, why))
    }

    /// For each name, whether this node's ACLs allow the operation. It needs no quorum. Blocks.
    pub fn may(&self, operation: Operation, kind: Kind, names: &[&str]) -> Result<Vec<bool>> {
        match &self.role {
            Role::Operator => Ok(vec![true; names.len()]),
            Role::Guest => Ok(vec![operation == Operation::Describe; names.len()]),
            Role::User(_, user) => user.may(operation, kind, names),
        }
    }

    /// Refuses unless the ACLs allow the operation. Blocks.
    pub fn require(&self, operation: Operation, kind: Kind, name: &str) -> Result<(), ApiError> {
        if self.may(operation, kind, &[name])? == [true] {
            return Ok(());
        }
        let (operation, kind) = (operation.word(), kind.word());
        self.trace.iter().for_each(|trace| trace.note_refusal(format!("{kind}:{name}")));
        self.require_login(&format!("{operation} the {kind} {name:?}"))?;
        let user = self.name().unwrap_or_default();
        let why = format!(
            "no ACL allows User:{user} the operation {operation} on the {kind} {name:?}; grant it \
             with `sordini acl`"
        );
        Err(ApiError::new(FORBIDDEN, why))
    }

    /// The same for callers whose clients are interchangeable; `None` for the operator's.
    pub fn login_key(&self) -> Option<LoginKey> {
        match &self.role {
            Role::User(key, _) => Some(*key),
            Role::Operator | Role::Guest => None,
        }
    }

    /// A Kafka client, from the pool if possible. Blocks.
    pub fn client(&self) -> Result<Client> {
        let (key, origin) = (self.login_key(), self.trace.as_deref().map(Trace::origin));
        let mut intent = Intent::default();
        intent.is_of_node = matches!(self.role, Role::Operator);
        intent.is_probe = self.trace.as_deref().is_some_and(Trace::is_probing);
        while let Some(mut client) = self.clients.take(key) {
            if client.drop_closed() {
                client.set_response_timeout(RESPONSE_TIMEOUT)?;
                client.set_origin(origin);
                client.set_intent(intent);
                return Ok(client);
            }
        }
        let permit = self.clients.make_room()?;
        let mut cluster = match &self.role {
            Role::User(_, user) => user.connect()?,
            Role::Operator | Role::Guest => {
                Cluster::local(&self.clients.monitor.local, self.clients.security())?
            }
        };
        cluster.set_response_timeout(RESPONSE_TIMEOUT)?;
        cluster.set_origin(origin);
        cluster.set_intent(intent);
        Ok(Client { cluster, key, opened: Instant::now(), _permit: permit })
    }

    /// Returns a client that has no request in flight to the pool.
    pub fn release(&self, client: Client) {
        let mut idle = self.clients.idle();
        if idle.iter().filter(|other| other.key == client.key).count() < IDLE_MAX {
            idle.push(client);
        }
    }

    /// The mirror of which a topic is a read-only copy. No ACL is checked. Blocks.
    pub fn mirror_of(&self, topic: &str) -> Result<Option<String>> {
        self.clients.monitor.mirror_of(topic)
    }

    /// Runs `work` once with a pooled client. Blocks.
    pub fn with_cluster<T>(&self, work: impl FnOnce(&mut Cluster) -> Result<T>) -> Result<T> {
        let mut client = self.client()?;
        match work(&mut client) {
            Err(error) if is_disconnected(&error) => {
                if client.key.is_some() || !self.clients.lacks_security {
                    return Err(error);
                }
                // The client's own explanation blames the address, and a retry cannot help.
                tracing::debug!("a request without this node's login failed: {error:#}");
                Err(anyhow::anyhow!(LACKS_SECURITY))
            }
            done => {
                self.release(client);
                done
            }
        }
    }
}

/// The whole error of work that needs the node's own login, if it has none.
pub const LACKS_SECURITY: &str = "the other nodes require TLS or SASL, which the schema registry \
    and callers without a user cannot do; set this node's SORDINI_COMMAND_CONFIG to a client \
    properties file";

/// A Kafka client that counts against the server's file descriptors. Dropping it closes it.
pub struct Client {
    cluster: Cluster,
    /// `None` for the operator's.
    key: Option<LoginKey>,
    opened: Instant,
    _permit: OwnedSemaphorePermit,
}

impl Deref for Client {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl DerefMut for Client {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.cluster
    }
}

/// The cause of an error if the server has as many Kafka clients as it may.
#[derive(Debug)]
pub struct TooManyClients;

impl std::fmt::Display for TooManyClients {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("too many requests are using Kafka connections; retry, or raise ulimit -Hn")
    }
}

impl std::error::Error for TooManyClients {}

/// The Kafka clients of a server.
pub struct Clients {
    monitor: Monitor,
    /// The operator's, for other nodes.
    security: Mutex<Security>,
    lacks_security: bool,
    permits: Arc<Semaphore>,
    /// The least recently used first.
    idle: Mutex<Vec<Client>>,
}

impl Clients {
    /// At most `max` clients, idle or in use.
    pub fn new(monitor: &Monitor, security: Security, max: usize) -> Clients {
        let lacks_security = monitor.needs_security && security.is_plaintext();
        if lacks_security {
            tracing::warn!("{LACKS_SECURITY}");
        }
        let (monitor, permits) = (monitor.clone(), Arc::new(Semaphore::new(max)));
        let security = Mutex::new(security);
        Clients { monitor, security, lacks_security, permits, idle: Mutex::default() }
    }

    /// The operator's current settings for other nodes.
    pub fn security(&self) -> Security {
        self.security.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Reloads those when their file changes, or a store that it names.
    pub fn follow(self: &Arc<Self>, path: PathBuf) -> Result<()> {
        let (weak, own) = (Arc::downgrade(self), path.clone());
        let files = move || {
            let keys = sordini_client::client_properties::read(&own).unwrap_or_default();
            let stores = keys.into_iter().filter(|(key, _)| key.ends_with(".location"));
            stores.map(|(_, path)| PathBuf::from(path)).chain([own.clone()]).collect::<Vec<_>>()
        };
        self.monitor.watch_files("this node's client settings", files, move || {
            let Some(clients) = weak.upgrade() else { return Ok(()) };
            let new = Security::read(&path)?;
            let protocol = |it: &Security| (it.tls().is_some(), it.mechanism().is_some());
            anyhow::ensure!(
                protocol(&new) == protocol(&clients.security()),
                "{} has another security.protocol, which needs a restart",
                path.display()
            );
            *clients.security.lock().unwrap_or_else(PoisonError::into_inner) = new;
            clients.idle().clear();
            tracing::info!("{} reloaded", path.display());
            Ok(())
        })
    }

    /// Closes the idle clients that are too old.
    pub fn sweep(&self) {
        self.idle().retain(|client| client.opened.elapsed() < CLIENT_AGE_MAX);
    }

    fn take(&self, key: Option<LoginKey>) -> Option<Client> {
        let mut idle = self.idle();
        let fits = |client: &Client| client.key == key && client.opened.elapsed() < CLIENT_AGE_MAX;
        let at = idle.iter().rposition(fits)?;
        Some(idle.remove(at))
    }

    fn make_room(&self) -> Result<OwnedSemaphorePermit, TooManyClients> {
        let mut idle = self.idle();
        if self.permits.available_permits() == 0 && !idle.is_empty() {
            idle.remove(0);
        }
        self.permits.clone().try_acquire_owned().map_err(|_| TooManyClients)
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Client>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
