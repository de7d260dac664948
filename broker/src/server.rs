//! Assembles a broker from the core, the network and the disk.
//!
//! The steps are ordered so that a failure leaves no trace: configuration, ports, data directory.
//! Clients can connect once the ports are bound, and are served when recovery has finished.

use crate::audit::{AuditLog, TopicWriter};
use crate::builder::Builder;
use crate::certificates::Certificates;
use crate::cluster_log::ClusterLog;
use crate::config::renewable::Renewable;
use crate::config::{HttpSettings, Membership, Port, Properties, Settings};
use crate::discovery::{self, Roster};
use crate::handle::{Ready, wait_until_ready};
use crate::host::DiskHost;
use crate::in_process::{InProcess, Router};
use crate::memory::{MemoryBudget, TieringBudget};
use crate::monitor::Monitor;
use crate::readiness::{Gate, Status, StatusCell};
use crate::recording::RecordingFile;
use crate::reload::Reloader;
use crate::report::{ReportChannel, Reporting};
use crate::secrets::Secrets;
use crate::sources::{self, CredentialStore, SourceThreads};
use crate::stages::CommitTimes;
use crate::startup_signals::StartupSignals;
use crate::store::{self, StoreChoice};
use crate::{Broker, checkpoint_request, descriptors, jwks, network_threads};
use crate::{own_address, resolve, storage};
use anyhow::{Context, Result};
use sordini_client::LocalBroker;
use sordini_core::Shard;
use sordini_core::config::broker::BrokerConfig;
use sordini_core::config::table;
use sordini_core::limits::Limits;
use sordini_core::seam::ListenerId;
use sordini_core::trace::recording::{MachineSetup, Recorder};
use sordini_disk::RealDisk;
use sordini_net::{Exit, Listeners, LoopWaker, Options};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// The listen backlog.
pub(crate) const BACKLOG: u32 = 4096;

/// What a forced shutdown can lose.
const LOST: &str = "acknowledged records are safe, except those of topics with flush=relaxed that \
                    were not yet on disk";

/// A broker whose configuration is valid and whose ports are bound.
pub struct Bound {
    pub(crate) setup: Setup,
    pub(crate) listeners: Listeners,
    http: Option<HttpSettings>,
    temporary: Option<TempDir>,
    signals: StartupSignals,
}

/// Everything about a broker that does not depend on its disk.
pub(crate) struct Setup {
    pub builder: Builder,
    pub config: BrokerConfig,
    pub options: Options,
    /// Without the part for tiered storage.
    memory: MemoryBudget,
    tiering_memory: TieringBudget,
    store: Option<StoreChoice>,
    pub waker: LoopWaker,
    /// Of the client listeners.
    pub addresses: Vec<SocketAddr>,
    pub certificates: Arc<Certificates>,
    pub secrets: Arc<Secrets>,
    pub reloader: Arc<Reloader>,
    started: Instant,
    data: PathBuf,
    /// The result of a discovery, to be stored in the data directory.
    roster: Option<Roster>,
    pub is_secured: bool,
    pub status: StatusCell,
    pub reports: Arc<ReportChannel>,
    pub audit: AuditLog,
    /// Set for the nodes of a test broker.
    pub router: Option<Router>,
}

impl Bound {
    /// `listeners` are the configured ports, if the caller has bound them already.
    pub(crate) fn new(mut builder: Builder, listeners: Option<Listeners>) -> Result<Bound> {
        let started = Instant::now();
        let reloader = Reloader::new(builder.handles_signals)?;
        let waker = LoopWaker::new();
        let signals = match builder.handles_signals {
            true => StartupSignals::watch(waker.clone())?,
            false => StartupSignals::default(),
        };
        let temporary = builder.temporary_dir()?;
        let (file, overrides) = (builder.config_file.as_deref(), &builder.overrides);
        let mut given = Properties::read(file, overrides, &builder.layout)?;
        given.enforce()?;
        let settings = Settings::new(&given.keys, overrides).map_err(|why| given.locate(why))?;
        for (key, why) in &settings.warnings {
            tracing::warn!("{key}: {why}");
        }
        let (config, certificates) = settings.verify().map_err(|why| given.locate(why))?;
        // From here on, since a node may wait long for its peers.
        let renewable = Renewable::new(&given, &builder, &reloader)?;
        let secrets = Secrets::watch(&renewable, &config, &waker, &reloader)?;
        let certificates = Arc::new(certificates);
        certificates.watch(&renewable, &settings.listen, &reloader)?;
        let store = StoreChoice::new(&given, &settings, &config, &builder.layout.store);
        let store = store.map_err(|why| given.locate(why))?;
        let mut joined = None;
        let peers = match &settings.membership {
            Membership::Alone => None,
            Membership::Named(peers) => Some(peers.clone()),
            Membership::Listed(servers) => {
                let own = (settings.node, config.cluster_id);
                Some(discovery::discover(servers, own, &settings.data, &certificates, &signals)?)
            }
            Membership::Joining(join) => {
                let own = (settings.node, config.cluster_id.as_deref());
                let (cluster, peers) =
                    discovery::join(join, own, &settings.data, &certificates, &signals)?;
                joined = Some(cluster);
                Some(peers)
            }
        };
        let listeners = listeners.map_or_else(|| bind(&settings, &signals), Ok)?;
        let (peer_port, bound): (Vec<_>, Vec<_>) =
            listeners.addrs()?.into_iter().partition(|(id, _)| *id == ListenerId::PEERS);
        let addresses: Vec<SocketAddr> = bound.into_iter().map(|(_, address)| address).collect();
        let mut config = settings.config(&addresses).map_err(|why| given.locate(why))?;
        config.joins = joined.is_some();
        config.cluster_id = joined.or(config.cluster_id);
        let roster =
            peers.as_ref().map(|all| Roster::of(all, settings.node, config.cluster_id.clone()));
        if let Some((peers, roster)) = peers.as_ref().zip(roster.as_ref()) {
            (config.members, config.roster) = (peers.nodes(), roster.encode());
            config.addresses = peers.addresses();
        }
        warn_of_risks(&settings, &config, &addresses, peer_port.first().map(|(_, at)| *at));
        let http = settings.http(&config, &certificates);
        let (memory, tiering_memory) = MemoryBudget::of(&config).split(store.is_some());
        let defaults = Options::default();
        let options = Options {
            network_threads: network_threads::count(&config),
            worker_threads: crate::cores::count(&config) / 2,
            file_bytes_max: memory.file_bytes(),
            tls_bytes_max: memory.tls_bytes(),
            peers: config.addresses.clone(),
            peer_hosts: certificates.peer_hosts(),
            peer_tls: certificates.peers(),
            tls: certificates.tls(),
            unfinished_bytes_max: memory.unfinished_bytes(config.request_bytes_max),
            // A timeout of zero would close connections before their first request.
            idle_max: config.connections_idle_ms_max.map(|ms| Duration::from_millis(ms.max(1))),
            signals: builder.handles_signals,
            grace: builder.shutdown_timeout.unwrap_or(defaults.grace),
            ..defaults
        };
        let setup = Setup {
            is_secured: settings.is_secured(&config),
            roster: roster.filter(|_| !matches!(settings.membership, Membership::Named(_))),
            audit: AuditLog::new(config.node_id.0, config.has_audit_topic),
            builder,
            config,
            options,
            memory,
            tiering_memory,
            store,
            reports: Arc::new(ReportChannel::new(waker.clone())),
            waker,
            addresses,
            certificates,
            secrets,
            reloader,
            started,
            data: settings.data,
            status: StatusCell::default(),
            router: None,
        };
        Ok(Bound { setup, listeners, http, temporary, signals })
    }

    /// The HTTP port that the configuration asks for, after [`Builder::serve_http`].
    pub fn http(&self) -> Option<&HttpSettings> {
        self.http.as_ref()
    }

    /// Whether a listener uses SASL, so that the broker has [users](crate::users).
    pub fn has_users(&self) -> bool {
        Monitor::new(&self.setup).users.exist()
    }

    /// `memory.budget.bytes`, or its default on this machine.
    pub fn memory_budget_bytes(&self) -> u64 {
        self.setup.memory.0 + self.setup.tiering_memory.0
    }

    /// Locks the data directory, creating it if it is missing.
    pub fn open(self) -> Result<Server> {
        self.open_reserving(0)
    }

    /// Like [`Bound::open`], leaving `descriptors` file descriptors to the rest of the program.
    pub fn open_reserving(mut self, descriptors: u64) -> Result<Server> {
        let Setup { data, config, options, memory, waker, roster, .. } = &mut self.setup;
        let waker = waker.clone();
        let read_threads = crate::cores::readers(config);
        let sync_threads = memory.sync_threads();
        let disk_options =
            sordini_disk::Options { read_threads, sync_threads, ..Default::default() };
        let disk = RealDisk::open(data, disk_options, Arc::new(move || waker.ring()))?;
        if let Some(roster) = roster {
            // A full disk must not prevent the start; the next start then repeats the discovery.
            roster.store(data).unwrap_or_else(|error| tracing::warn!("{error:#}"));
        }
        config.disk_bytes =
            rustix::fs::statvfs(&*data).ok().and_then(|fs| fs.f_blocks.checked_mul(fs.f_frsize));
        let storage = storage::config(config, *memory);
        let reserved = descriptors + network_threads::DESCRIPTORS * options.network_threads as u64;
        let reserved = reserved + if config.remote.is_enabled { store::DESCRIPTORS } else { 0 };
        let reserved = reserved + sources::descriptors(disk.descriptors().limit);
        options.connections_max =
            descriptors::connections_max(config, disk.descriptors(), &storage, reserved)?;
        // Only now, because it may be inside the data directory.
        self.setup.open_store()?;
        Ok(Server { disk, bound: self, reports: None })
    }
}

impl Builder {
    /// Gives an ephemeral broker a temporary data directory, unless it has a directory.
    pub(crate) fn temporary_dir(&mut self) -> Result<Option<TempDir>> {
        if !self.is_ephemeral || self.overrides.data.is_some() {
            return Ok(None);
        }
        let dir = tempfile::tempdir().context("cannot create a temporary data directory")?;
        self.overrides.data = Some(dir.path().into());
        Ok(Some(dir))
    }
}

impl Setup {
    /// Gives the event loop its object store, if tiered storage is enabled.
    pub fn open_store(&mut self) -> Result<()> {
        self.options.store = self.store.as_ref().map(|it| it.open(&self.reloader)).transpose()?;
        Ok(())
    }

    /// The arguments of the core, as a recording stores them.
    pub fn machine_setup(&self, seed: [u8; 32]) -> MachineSetup {
        let config = &self.config;
        let storage = storage::config(config, self.memory);
        MachineSetup {
            program: self.builder.recording.as_ref().map(|r| r.build.clone()).unwrap_or_default(),
            seed,
            given: config.without_secrets(),
            members: config.members.clone(),
            roster: config.roster.clone(),
            addresses: config.addresses.clone(),
            joins: config.joins,
            cluster_id: config.cluster_id.clone(),
            disk_bytes: config.disk_bytes,
            derived_defaults: self.derived_defaults(storage.journal.bytes),
            limits: Limits {
                request_bytes_max: config.request_bytes_max,
                fetch_bytes_max: config.fetch_bytes_max,
                fetch_pace_us: config.fetch_pace_us.into(),
                fetch_sessions_max: config.fetch_sessions_max as usize,
                check_bytes_max: self.memory.validation_bytes(),
                dedupe_bytes_max: self.memory.dedupe_bytes(),
                replication_bytes_max: self.memory.replication_bytes(),
                intake_bytes_max: self.memory.intake_bytes(),
                ..self.tiering_memory.limits()
            },
            storage,
        }
    }

    /// The core's derived defaults, and those that depend on this machine, for DescribeConfigs.
    fn derived_defaults(&self, journal_bytes: u64) -> BTreeMap<String, String> {
        const DEDUPE: &str = "log.cleaner.dedupe.buffer.size";
        let dedupe_max = table::broker(DEDUPE).and_then(|row| row.default?.parse().ok());
        let of_machine = [
            ("journal.bytes", journal_bytes),
            (DEDUPE, self.memory.dedupe_bytes().min(dedupe_max.expect("a number in the table"))),
            ("memory.budget.bytes", self.memory.0 + self.tiering_memory.0),
            (crate::cores::READERS_KEY, crate::cores::readers(&self.config) as u64),
            (network_threads::KEY, self.options.network_threads as u64),
        ];
        let unset = of_machine.into_iter().filter(|(key, _)| !self.config.given.contains_key(*key));
        let mut all = self.config.derived_defaults.clone();
        all.extend(unset.map(|(key, value)| (key.to_owned(), value.to_string())));
        let default_store = self.store.as_ref().filter(|_| self.config.remote.url.is_none());
        all.extend(default_store.map(|choice| (store::URL.into(), choice.url.clone())));
        all
    }

    /// A core that has not booted.
    pub fn shard(&self, machine: &MachineSetup) -> Shard {
        let derived_defaults = machine.derived_defaults.clone();
        Shard::new(
            BrokerConfig { derived_defaults, ..self.config.clone() },
            machine.limits.clone(),
            machine.storage.clone(),
            machine.seed,
        )
    }

    /// Connects clients in this process to the broker.
    pub fn local(&self) -> LocalBroker {
        LocalBroker { connector: Arc::new(InProcess::new(self)), node: self.config.node_id.0 }
    }

    /// What reports the core's readiness. `on_ready` is called once: when the broker is first
    /// ready, or with the error of creating the initial topics.
    pub fn gate(&self, on_ready: impl FnOnce(Result<()>) + Send + 'static) -> Gate {
        Gate::new(self.status.clone(), self.builder.topics.clone(), self.local(), on_ready)
    }
}

/// A broker that holds its ports and its data directory, and is not running yet.
pub struct Server {
    // Declared first, so that it is closed before a temporary directory is removed.
    disk: RealDisk,
    bound: Bound,
    reports: Option<Arc<ReportChannel>>,
}

impl Server {
    /// The bound address of each client listener.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.bound.setup.addresses
    }

    /// The data directory.
    pub fn data_dir(&self) -> &Path {
        &self.bound.setup.data
    }

    /// Whether the broker is a node of a cluster.
    pub fn is_clustered(&self) -> bool {
        !self.bound.setup.options.peers.is_empty()
    }

    /// Enables reports, which cost the event loop a little in every turn.
    pub fn monitor(&mut self) -> Monitor {
        self.reports = Some(self.bound.setup.reports.clone());
        Monitor::new(&self.bound.setup)
    }

    /// Calls `listener` whenever the broker's status changes. It may run on the event loop, so it
    /// must not wait for the broker.
    pub fn on_status(&mut self, listener: impl FnMut(&Status) + Send + 'static) {
        self.bound.setup.status.listen(Box::new(listener));
    }

    /// Runs the broker on the calling thread until it is shut down.
    ///
    /// `on_ready` is called when the broker is first [ready](Status), or with the error of creating
    /// the initial topics. It may run on the event loop, so it must not wait for the broker.
    pub fn run(self, on_ready: impl FnOnce(Result<()>) + Send + 'static) -> Result<()> {
        let Server { disk, bound, reports } = self;
        let Bound { setup, listeners, temporary: _temporary, signals: _signals, .. } = bound;
        let commits = CommitTimes::default();
        let times = commits.clone();
        disk.time_commits(Box::new(move |write, sync| times.add(write, sync)));
        let connections_max = sources::connections_max(disk.descriptors().limit);
        let mut host = DiskHost::new(disk, setup.started, setup.audit.clone());
        let credentials = CredentialStore::Directory(setup.data.clone());
        let endpoints = sources::token_endpoints(&setup.config);
        host.sources = Some(SourceThreads::new(credentials, connections_max, endpoints));
        let (gate, log) = (setup.gate(on_ready), ClusterLog::new(setup.options.peers.clone()));
        host.refetch = jwks::follow(&setup.config, &setup.waker)?;
        let _polling = checkpoint_request::follow(&setup.data, &setup.waker)?;
        let machine = setup.machine_setup(seed()?);
        let audit = TopicWriter::start(&setup)?;
        // The writer asks the event loop whether its topic exists.
        let reports = reports.or(setup.config.has_audit_topic.then(|| setup.reports.clone()));
        let (shard, waker, options) = (setup.shard(&machine), setup.waker, setup.options);
        let size = sordini_net::Host::disk(&mut host).size();
        let exit = match &setup.builder.recording {
            None => {
                let mut machine = Reporting::new(shard, reports, Some((gate, log)), audit)
                    .following(size)
                    .timing(commits);
                sordini_net::run(&mut machine, &mut host, listeners, waker, options)
            }
            Some(recording) => {
                let file = RecordingFile::create(&recording.path)?;
                let recorder = Recorder::new(shard, &machine, file, recording.max_bytes);
                let mut machine = Reporting::new(recorder, reports, Some((gate, log)), audit)
                    .following(size)
                    .timing(commits);
                sordini_net::run(&mut machine, &mut host, listeners, waker, options)
            }
        };
        if setup.builder.handles_signals && !matches!(exit, Ok(Exit::Drained)) {
            host.abandon();
        }
        match exit? {
            Exit::Drained => tracing::info!("stopped"),
            Exit::GraceOver => tracing::warn!("stopped before the shutdown completed; {LOST}"),
            Exit::Insisted => tracing::warn!("stopped immediately on a second signal; {LOST}"),
        }
        Ok(())
    }

    /// Runs the broker on its own thread and waits until it is ready.
    pub fn start(self) -> Result<Broker> {
        let (broker, ready) = self.spawn()?;
        wait_until_ready(&[(&broker, ready)], Duration::MAX)?;
        Ok(broker)
    }

    /// Runs the broker on its own thread.
    pub(crate) fn spawn(mut self) -> Result<(Broker, Ready)> {
        self.reports = Some(self.bound.setup.reports.clone());
        let broker = Broker::new(&self.bound.setup);
        broker.spawn(move |ready| self.run(move |result| drop(ready.send(result))))
    }
}

fn bind(settings: &Settings, signals: &StartupSignals) -> Result<Listeners> {
    let clients = settings.listen.iter().zip(0..).map(|(one, n)| (ListenerId(n), &one.address));
    // First, since the client listeners may have the same host name.
    let peers =
        settings.peer_port().map(|address| own_address::wait(&address, signals)).transpose()?;
    let clients = clients.map(|(id, address)| Ok((id, resolve(address)?)));
    let all = clients.chain(peers.map(|address| Ok((ListenerId::PEERS, address))));
    Ok(Listeners::bind(&all.collect::<Result<Vec<_>>>()?, BACKLOG)?)
}

/// Warns of a configuration that works, but probably not as intended.
fn warn_of_risks(
    settings: &Settings,
    config: &BrokerConfig,
    bound: &[SocketAddr],
    peer_port: Option<SocketAddr>,
) {
    if config.members.len() == 2 && !config.joins {
        tracing::warn!(
            "a cluster of two nodes tolerates no failure, because writes need both; use three to \
             tolerate one"
        );
    }
    warn_of_open_ports(settings.ports(), bound, peer_port, config.authorizer.is_some());
    for (n, (bound, advertised)) in bound.iter().zip(&config.endpoints).enumerate() {
        if bound.ip().is_unspecified() && !settings.is_advertised(n) {
            tracing::warn!(
                "listening on {bound}, but advertising {}:{}; for clients on other machines, set \
                 --advertise HOST:PORT or advertised.listeners",
                advertised.host,
                advertised.port
            );
        }
    }
}

/// Warns of ports without authentication: all of them if any client listener is secured, and
/// otherwise those that other machines can reach.
fn warn_of_open_ports(
    mut ports: Vec<Port>,
    bound: &[SocketAddr],
    peer_port: Option<SocketAddr>,
    has_authorizer: bool,
) {
    let is_exposed = |at: &SocketAddr| !at.ip().to_canonical().is_loopback();
    let is_secure = |port: &Port| port.protocol.tls || port.protocol.sasl;
    let is_secured = has_authorizer || ports[..bound.len()].iter().any(is_secure);
    for (n, port) in ports.iter_mut().enumerate().filter(|(_, port)| port.is_open) {
        let bound = bound.get(n);
        if is_secured || bound.is_none() && peer_port.as_ref().is_some_and(is_exposed) {
            port.address.port = bound.map_or(port.address.port, SocketAddr::port);
            tracing::warn!("{}", port.warning());
        } else if let Some(bound) = bound.filter(|at| is_exposed(at)) {
            tracing::warn!(
                "listening on {bound} without authentication: anyone who can reach it may read, \
                 write and delete all data; see docs/security.md to enable SASL or mTLS"
            );
        }
    }
}

/// A random seed.
pub(crate) fn seed() -> Result<[u8; 32]> {
    let mut seed = [0; 32];
    let mut source = File::open("/dev/urandom").context("cannot open /dev/urandom")?;
    source.read_exact(&mut seed).context("cannot read /dev/urandom")?;
    Ok(seed)
}
