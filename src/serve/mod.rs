//! `sordini serve`: the broker, composed of its crates.
//!
//! The shard, the disk and the sockets know nothing of each other; here they meet. Everything that may go
//! wrong before the first event (a port in use, a directory that another process holds, a key that nobody
//! knows) is said in one line with its remedy.
//!
//! The order is that of what can fail without a trace: settings, port, directory. Clients may connect as soon as
//! the port is bound; they are answered when recovery is over, and then one line on standard output says so.

pub mod check;
pub mod logs;
mod overrides;
pub mod ready;

use crate::http::{Behind, HttpArgs};
use crate::{build, cli};
use anyhow::{Result, ensure};
use clap::Args;
use overrides::OverrideArgs;
use ready::Announcement;
use sordini_broker::config::{Membership, Port, Properties, Settings};
use sordini_broker::discovery::{self, Roster};
use sordini_broker::host::DiskHost;
use sordini_broker::recording::RecordingFile;
use sordini_broker::report::{ReportChannel, Reporting};
use sordini_broker::topics::parse_topic;
use sordini_broker::{checkpoint_request, descriptors, jwks, resolve, seed, storage};
use sordini_client::admin::NewTopic;
use sordini_client::{LocalBroker, Security};
use sordini_core::Shard;
use sordini_core::limits::Limits;
use sordini_core::seam::ListenerId;
use sordini_core::trace::recording::{MachineSetup, Recorder};
use sordini_disk::RealDisk;
use sordini_net::{Exit, Listeners, LoopWaker};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The listen backlog.
const BACKLOG: u32 = 4096;

/// Memory for partial requests of all connections; raised so that four maximal requests fit.
const UNFINISHED_BYTES_MAX: u64 = 256 << 20;

/// What a forced shutdown can lose.
const LOST: &str = "acknowledged records are safe, except those of topics with flush=relaxed that were not yet on \
     disk";

/// `sordini serve`
#[derive(Args, Clone, Debug)]
pub struct ServeArgs {
    /// A file of keys: Kafka's server.properties, or TOML
    #[arg(long, short, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    overrides: OverrideArgs,
    /// A topic that is there when the broker is ready; may be repeated
    #[arg(long = "topic", value_name = "NAME[:PARTITIONS[:REPLICAS[:POLICY]]]", value_parser = parse_topic)]
    topics: Vec<NewTopic>,
    /// A file that is there as long as the broker is ready; it says where the broker listens
    #[arg(long, value_name = "FILE")]
    ready_file: Option<PathBuf>,
    #[command(flatten)]
    http: HttpArgs,
    /// Write down everything that happens to this process, for `sordini sim replay FILE`
    #[arg(long, value_name = "FILE", conflicts_with = "peers")]
    record: Option<PathBuf>,
    /// Largest size of that file; at it the recording ends and the broker goes on
    #[arg(long, value_name = "BYTES", default_value_t = 1 << 30)]
    record_bytes: u64,
    /// How log lines look
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    log_format: logs::LogFormat,
    /// What is logged: error, warn, info, debug, or a filter such as info,sordini_log=debug
    /// [default: $RUST_LOG, info]
    #[arg(long = "log", value_name = "LEVEL")]
    log: Option<String>,
}

/// Runs the broker until it is told to end.
pub fn run(args: &ServeArgs) -> Result<()> {
    let started = Instant::now();
    logs::start(args.log_format, args.log.as_deref())?;
    let mut given = Properties::read(args.config.as_deref(), &args.overrides.get())?;
    given.enforce()?;
    let settings =
        Settings::new(&given.keys, &args.overrides.get()).map_err(|why| given.locate(why))?;
    for (key, why) in &settings.warnings {
        tracing::warn!("{key}: {why}");
    }
    let (config, certificates) = settings.verify().map_err(|why| given.locate(why))?;
    let (certificates, data) = (Arc::new(certificates), settings.data.clone());
    ensure!(
        args.record.is_none() || settings.membership == Membership::Alone,
        "--record works only on a single broker, not on a node of a cluster"
    );
    let peers = match &settings.membership {
        Membership::Alone => None,
        Membership::Named(peers) => Some(peers.clone()),
        Membership::Listed(servers) => {
            let own = (settings.node, config.cluster_id);
            Some(discovery::discover(servers, own, &data, &certificates)?)
        }
    };
    let addresses =
        settings.listen.iter().zip(0..).map(|(listener, n)| {
            resolve(&listener.address).map(|address| (ListenerId(n), address))
        });
    let mut addresses = addresses.collect::<Result<Vec<_>>>()?;
    if let Some(address) = settings.membership.port(settings.node) {
        addresses.push((ListenerId::PEERS, resolve(address)?));
    }
    let listeners = Listeners::bind(&addresses, BACKLOG)?;
    let http = args.http.bind()?;
    let bound = listeners.addrs()?.into_iter().filter(|(id, _)| *id != ListenerId::PEERS);
    let bound: Vec<SocketAddr> = bound.map(|(_, bound)| bound).collect();
    let is_vague = |n: usize| bound[n].ip().is_unspecified() && !settings.is_advertised(n);
    let vague: Vec<usize> = (0..bound.len()).filter(|n| is_vague(*n)).collect();
    let mut config = settings.config(&bound).map_err(|why| given.locate(why))?;
    let roster =
        peers.as_ref().map(|all| Roster::of(all, settings.node, config.cluster_id.clone()));
    if let Some((peers, roster)) = peers.as_ref().zip(roster.as_ref()) {
        (config.members, config.roster) = (peers.nodes(), roster.encode());
        if config.members.len() == 2 {
            tracing::warn!(
                "a cluster of two nodes tolerates no failure, because writes need both; use three \
                 to tolerate one"
            );
        }
    }
    let ports = settings.ports();
    let is_guarded = config.authorizer.is_some() || !ports[..bound.len()].iter().any(|p| p.is_open);
    warn_of_open_ports(ports, &bound, config.authorizer.is_some());
    for n in vague {
        tracing::warn!(
            "listening on {}, but advertising {}:{}; for clients on other machines, set \
             --advertise HOST:PORT or advertised.listeners",
            bound[n],
            config.endpoints[n].host,
            config.endpoints[n].port
        );
    }
    let waker = LoopWaker::new();
    let wake = {
        let waker = waker.clone();
        Arc::new(move || waker.ring())
    };
    let disk = RealDisk::open(&data, sordini_disk::Options::default(), wake)?;
    if let Some(roster) = roster.filter(|_| matches!(settings.membership, Membership::Listed(_))) {
        // A full disk must not prevent the start; the next start then repeats the discovery.
        roster.store(&data).unwrap_or_else(|error| tracing::warn!("{error:#}"));
    }
    config.disk_bytes =
        rustix::fs::statvfs(&data).ok().and_then(|fs| fs.f_blocks.checked_mul(fs.f_frsize));
    let storage = storage::config(&config);
    let is_cluster = peers.is_some();
    let peers = peers.map(|peers| peers.others(config.node_id));
    let options = sordini_net::Options {
        peers: peers.unwrap_or_default(),
        peer_tls: certificates.peers(),
        tls: certificates.tls(),
        connections_max: descriptors::connections_max(
            &config,
            disk.descriptors(),
            &storage,
            if http.is_some() { crate::http::DESCRIPTORS } else { 0 },
        )?,
        unfinished_bytes_max: UNFINISHED_BYTES_MAX.max(4 * u64::from(config.request_bytes_max)),
        // A timeout of zero would close connections before their first request.
        idle_max: config.connections_idle_ms_max.map(|ms| Duration::from_millis(ms.max(1))),
        ..sordini_net::Options::default()
    };
    let limits = Limits {
        request_bytes_max: config.request_bytes_max,
        fetch_bytes_max: config.fetch_bytes_max,
        fetch_sessions_max: config.fetch_sessions_max as usize,
        ..Limits::default()
    };
    let program = args.record.as_ref().map(|_| build::name()).transpose()?;
    let birth = MachineSetup {
        program: program.unwrap_or_default(),
        seed: seed()?,
        given: config.without_secrets(),
        disk_bytes: config.disk_bytes,
        limits: limits.clone(),
        storage: storage.clone(),
    };
    let refetch = jwks::follow(&config, &waker)?;
    let visited = waker.clone();
    let own = LocalBroker { connector: Arc::new(move || visited.visit()), node: config.node_id.0 };
    let shard = Shard::new(config, limits, storage, birth.seed);
    let page = http.as_ref().map(|http| format!(", http://{}/", http.addr));
    let announcement = Announcement {
        broker: waker.clone(),
        line: Some(format!(
            "sordini is listening on {} (data in {}){}",
            list(&bound),
            data.display(),
            page.unwrap_or_default()
        )),
        bound,
        topics: args.topics.clone(),
        file: args.ready_file.clone(),
        is_ready: Arc::default(),
    };
    announcement.clear()?;
    let reports = http.as_ref().map(|_| Arc::new(ReportChannel::new(waker.clone())));
    if let Some((http, reports)) = http.zip(reports.clone()) {
        // A single broker connects to no other.
        let security = if is_cluster { cli::security(None)? } else { Security::default() };
        let (is_ready, certificates) = (announcement.is_ready.clone(), certificates.clone());
        http.serve(Behind { own, security, is_guarded, reports, is_ready, certificates })?;
    }
    certificates.watch()?;
    checkpoint_request::follow(&data, &waker)?;
    let mut world = DiskHost::new(disk, started, announcement.callback());
    world.refetch = refetch;
    let exit = match &args.record {
        None => {
            let mut shown = Reporting::new(shard, reports);
            sordini_net::run(&mut shown, &mut world, listeners, waker, options)
        }
        Some(path) => {
            let tape = RecordingFile::create(path)?;
            let recorder = Recorder::new(shard, &birth, tape, args.record_bytes);
            let mut shown = Reporting::new(recorder, reports);
            sordini_net::run(&mut shown, &mut world, listeners, waker, options)
        }
    };
    announcement.clear()?;
    match exit? {
        Exit::Drained => tracing::info!("stopped"),
        Exit::GraceOver => tracing::warn!("stopped before the shutdown completed; {LOST}"),
        Exit::Insisted => tracing::warn!("stopped immediately on a second signal; {LOST}"),
    }
    Ok(())
}

/// Warns of ports without authentication: all of them if any client listener is secured, and
/// otherwise the client listeners that other machines can reach.
fn warn_of_open_ports(mut ports: Vec<Port>, bound: &[SocketAddr], has_authorizer: bool) {
    let is_secure = |port: &Port| port.protocol.tls || port.protocol.sasl;
    let is_secured = has_authorizer || ports[..bound.len()].iter().any(is_secure);
    for (n, port) in ports.iter_mut().enumerate().filter(|(_, port)| port.is_open) {
        let bound = bound.get(n);
        if is_secured {
            port.address.port = bound.map_or(port.address.port, SocketAddr::port);
            tracing::warn!("{}", port.warning());
        } else if let Some(bound) = bound.filter(|at| !at.ip().to_canonical().is_loopback()) {
            tracing::warn!(
                "listening on {bound} without authentication: anyone who can reach it may read, \
                 write and delete all data; see docs/security.md to enable SASL or mTLS"
            );
        }
    }
}

fn list(bound: &[SocketAddr]) -> String {
    bound.iter().map(SocketAddr::to_string).collect::<Vec<_>>().join(", ")
}
