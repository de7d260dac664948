//! What services in the broker's process, such as an HTTP server, get of a running broker.

use crate::audit::AuditLog;
use crate::certificates::Certificates;
use crate::in_process::InProcess;
use crate::inter_broker::InterBroker;
use crate::readiness::StatusCell;
use crate::reload::Reloader;
use crate::report::ReportChannel;
use crate::secrets::Secrets;
use crate::server::Setup;
use crate::users::Users;
use sordini_client::LocalBroker;
use sordini_client::admin::mirror::Phase;
use sordini_core::config::listener::Protocol;
use sordini_core::seam::ListenerId;
use sordini_net::LoopWaker;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::Arc;

/// The address that the connections of services appear to come from. No client can have it.
pub(crate) const SERVICE_HOST: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// Access to a running broker for services in the same process.
#[derive(Clone)]
pub struct Monitor {
    /// Connects a client without authentication.
    pub local: LocalBroker,
    /// Whether that client needs TLS or SASL to connect to other nodes.
    pub needs_security: bool,
    /// Connects clients in the name of the broker's users.
    pub users: Users,
    /// Reports of the broker's state.
    pub reports: Arc<ReportChannel>,
    /// Whether the broker is ready.
    pub status: StatusCell,
    /// Whether the broker authenticates or authorizes all its clients.
    pub is_secured: bool,
    /// The certificates of its listeners.
    pub certificates: Arc<Certificates>,
    secrets: Arc<Secrets>,
    reloader: Arc<Reloader>,
    waker: LoopWaker,
    audit: AuditLog,
}

impl Monitor {
    pub(crate) fn new(setup: &Setup) -> Monitor {
        let config = &setup.config;
        let mut connector = InProcess::new(setup).via(ListenerId::OWN, SERVICE_HOST);
        let inner = InterBroker::of(setup).filter(|one| one.keeps_certificate_principals(config));
        let has_open_route = inner.as_ref().is_some_and(|one| one.protocol == Protocol::default());
        if let Some(inner) = inner {
            connector = connector.with_inter_broker(inner, None);
        }
        // In-process clients are told the addresses of the first listener.
        let first = config.listeners.first();
        let protocol = first.and_then(|first| Protocol::of_listener(&first.name, &config.given));
        Monitor {
            local: LocalBroker { connector: Arc::new(connector), node: config.node_id.0 },
            needs_security: !setup.options.peers.is_empty()
                && setup.router.is_none()
                && !has_open_route
                && protocol.is_some_and(|protocol| protocol != Protocol::default()),
            users: Users::new(setup),
            reports: setup.reports.clone(),
            status: setup.status.clone(),
            is_secured: setup.is_secured,
            certificates: setup.certificates.clone(),
            secrets: setup.secrets.clone(),
            reloader: setup.reloader.clone(),
            waker: setup.waker.clone(),
            audit: setup.audit.clone(),
        }
    }

    /// The broker's audit log, for what a service decides without a broker.
    pub fn audit(&self) -> &AuditLog {
        &self.audit
    }

    /// The current value of an `http.*` secret that was `initial` at the start. A value that did
    /// not come from `key` never changes.
    pub fn http_secret(&self, key: &str, initial: Option<&str>) -> Option<String> {
        initial.map(|initial| self.secrets.http(key, initial))
    }

    /// Calls `reload` on a background thread when one of `files` has changed, and on SIGHUP if the
    /// broker handles signals. An error is logged with `name`, and counted.
    pub fn watch_files(
        &self,
        name: &str,
        files: impl Fn() -> Vec<PathBuf> + Send + 'static,
        reload: impl FnMut() -> anyhow::Result<()> + Send + 'static,
    ) -> anyhow::Result<()> {
        self.reloader.watch(name, files, reload)
    }

    /// The number of certificates and secrets whose last reload has failed.
    pub fn reload_failures(&self) -> usize {
        self.reloader.failures()
    }

    /// The mirror of which a topic is a read-only copy, as far as this node knows. Blocks.
    pub fn mirror_of(&self, topic: &str) -> anyhow::Result<Option<String>> {
        let topic = topic.to_owned();
        self.reports.inspect(move |shard, _| {
            let (_, entry) = shard.node().metadata().mirror_topic(&topic)?;
            entry.phase.is_copy().then(|| entry.mirror.clone())
        })
    }

    /// For each topic, its phase if it is or was a copy or fenced. Blocks.
    pub fn mirror_phases(&self, topics: Vec<String>) -> anyhow::Result<Vec<Option<Phase>>> {
        self.reports.inspect(move |shard, _| {
            let metadata = shard.node().metadata();
            topics.iter().map(|name| metadata.mirror_topic(name).map(|(_, it)| it.phase)).collect()
        })
    }

    /// Calls `hook` on the event loop when the broker is told to shut down. The broker goes on
    /// serving until the hook's argument is dropped, for at most 5 s. The hook must not block.
    pub fn before_shutdown(&self, hook: impl FnOnce(Box<dyn Send>) + Send + 'static) {
        self.waker.before_shutdown(|delay| hook(Box::new(delay)));
    }
}
