//! `sordini serve`: the broker, composed of its crates.
//!
//! The shard, the disk and the sockets know nothing of each other; here they meet. Everything that may go
//! wrong before the first event (a port in use, a directory that another process holds, a key that nobody
//! knows) is said in one line with its remedy.
//!
//! The order is that of what can fail without a trace: settings, port, directory. Clients may connect as soon as
//! the port is bound; they are answered when recovery is over, and then one line on standard output says so.

pub mod certificates;
pub mod check;
mod descriptors;
mod discovery;
mod given;
mod keys;
mod listeners;
pub mod logs;
mod membership;
mod peers;
mod ports;
mod providers;
pub mod ready;
mod record;
mod settings;
pub mod storage;
pub mod topics;
pub mod wishes;
pub mod world;

use crate::http::hatch::{Hatch, Shown};
use crate::http::{Behind, HttpArgs};
use crate::{build, cli};
use anyhow::{Context, Result, ensure};
use clap::Args;
use discovery::Roster;
use given::{Given, Overrides};
use membership::Membership;
use ports::Port;
use ready::Announcement;
use record::RecordingFile;
use settings::Settings;
use sordini_client::{Address, LocalBroker, Security};
use sordini_core::Shard;
use sordini_core::limits::Limits;
use sordini_core::seam::ListenerId;
use sordini_core::trace::recording::{MachineSetup, Recorder};
use sordini_disk::RealDisk;
use sordini_net::{Exit, Listeners, LoopWaker};
use std::fs::File;
use std::io::Read;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use topics::TopicOrder;
use world::World;

/// Connections that the kernel queues before they are accepted.
const BACKLOG: u32 = 4096;

/// Bytes of unfinished requests, of all connections together; four of the longest must fit.
const UNFINISHED_BYTES_MAX: u64 = 256 << 20;

/// What an end that waits for nothing may cost.
const LOST: &str = "nothing that was acknowledged is lost, but for records of topics with flush=relaxed that were not on \
                    disk yet";

/// `sordini serve`
#[derive(Args, Clone, Debug)]
pub struct ServeArgs {
    /// A file of keys: Kafka's server.properties, or TOML
    #[arg(long, short, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    overrides: Overrides,
    /// A topic that is there when the broker is ready; may be repeated
    #[arg(long = "topic", value_name = "NAME[:PARTITIONS[:REPLICAS[:POLICY]]]")]
    topics: Vec<TopicOrder>,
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
    let mut given = Given::read(args.config.as_deref(), &args.overrides)?;
    given.enforce()?;
    let settings = Settings::new(&given.keys, &args.overrides).map_err(|why| given.locate(why))?;
    for (key, why) in &settings.warnings {
        tracing::warn!("{key}: {why}");
    }
    let (config, certificates) = settings.verify().map_err(|why| given.locate(why))?;
    let (certificates, data) = (Arc::new(certificates), settings.data.clone());
    ensure!(
        args.record.is_none() || settings.membership == Membership::Alone,
        "--record: what a node of a cluster does cannot be recorded"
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
            tracing::warn!("with two nodes, both are needed to write; with three, one may be gone");
        }
    }
    let ports = settings.ports();
    let is_guarded = config.authorizer.is_some() || !ports[..bound.len()].iter().any(|p| p.is_open);
    warn_of_open_ports(ports, &bound, config.authorizer.is_some());
    for n in vague {
        tracing::warn!(
            "listening on {}, but clients are told {}:{}; tell those on other machines with \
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
        // A full disk must not prevent the start; the next one then asks the other nodes again.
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
        // As little as nothing is no time to say anything in.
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
    let refetch = keys::follow(&config, &waker)?;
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
    let hatch = http.as_ref().map(|_| Arc::new(Hatch::new(waker.clone())));
    if let Some((http, hatch)) = http.zip(hatch.clone()) {
        // Alone, the broker has nobody else to speak to.
        let security = if is_cluster { cli::security(None)? } else { Security::default() };
        let (is_ready, certificates) = (announcement.is_ready.clone(), certificates.clone());
        http.serve(Behind { own, security, is_guarded, hatch, is_ready, certificates })?;
    }
    certificates.watch()?;
    wishes::follow(&data, &waker)?;
    let mut world = World::new(disk, started, announcement.clone());
    world.refetch = refetch;
    let exit = match &args.record {
        None => {
            let mut shown = Shown::new(shard, hatch);
            sordini_net::run(&mut shown, &mut world, listeners, waker, options)
        }
        Some(path) => {
            let tape = RecordingFile::create(path)?;
            let recorder = Recorder::new(shard, &birth, tape, args.record_bytes);
            let mut shown = Shown::new(recorder, hatch);
            sordini_net::run(&mut shown, &mut world, listeners, waker, options)
        }
    };
    announcement.clear()?;
    match exit? {
        Exit::Drained => tracing::info!("stopped"),
        Exit::GraceOver => tracing::warn!("stopped before all was done; {LOST}"),
        Exit::Insisted => tracing::warn!("stopped at once, as asked twice; {LOST}"),
    }
    Ok(())
}

/// Warns of ports without authentication: of all if the operator has secured a client listener,
/// and of client listeners that other machines can reach in any case.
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
                "listening on {bound}, beyond this machine: whoever reaches it may read, write \
                 and delete everything; docs/security.md says how to ask them who they are"
            );
        }
    }
}

fn list(bound: &[SocketAddr]) -> String {
    bound.iter().map(SocketAddr::to_string).collect::<Vec<_>>().join(", ")
}

/// The address to listen on.
pub fn resolve(listen: &Address) -> Result<SocketAddr> {
    let found = (listen.host.as_str(), listen.port).to_socket_addrs();
    found.ok().and_then(|mut all| all.next()).with_context(|| {
        format!(
            "cannot resolve the host of --listen {listen}; use a number such as 127.0.0.1, or 0.0.0.0 for all \
             addresses of this machine"
        )
    })
}

/// Chance for this run.
pub fn seed() -> Result<[u8; 32]> {
    let mut seed = [0; 32];
    let mut source = File::open("/dev/urandom").context("cannot open /dev/urandom")?;
    source.read_exact(&mut seed).context("cannot read /dev/urandom")?;
    Ok(seed)
}
