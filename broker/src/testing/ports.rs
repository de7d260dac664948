//! The ports and addresses of a test broker's nodes.
//!
//! Each port is held by a socket that is bound but does not listen. A stopped node thus refuses
//! connections, and no other socket can take its port.

use crate::config::{Properties, listeners};
use crate::server::BACKLOG;
use crate::{Builder, os, resolve};
use anyhow::{Context, Result, ensure};
use socket2::{Domain, Socket, Type};
use sordini_btree::BTreeSet;
use sordini_client::Address;
use sordini_core::seam::ListenerId;
use sordini_net::Listeners;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

const ADVERTISED: &str = "advertised.listeners";
/// How long a closed listener may stay open in a child process that has not called `exec` yet.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(5);

/// The listeners of a broker as they are configured, which is those of its first node.
pub(super) struct Placement {
    listen: Vec<(String, SocketAddr)>,
    advertised: Vec<(String, Address)>,
}

/// The reserved ports of one node.
pub(super) struct NodePorts {
    /// The name and address of each client listener.
    pub clients: Vec<(String, SocketAddr)>,
    /// The peer port, in a cluster.
    pub peers: Option<SocketAddr>,
    reservations: Vec<Reservation>,
}

struct Reservation {
    socket: Socket,
    /// What [`os::park`] needs to be kept.
    _other_end: Option<Socket>,
}

impl Placement {
    /// Reads `listeners` and `advertised.listeners`, and the options that override them.
    pub fn read(builder: &Builder) -> Result<Placement> {
        let Builder { config_file, overrides, layout, .. } = builder;
        let mut given = Properties::read(config_file.as_deref(), overrides, layout)?;
        if !given.invalid.is_empty() {
            given.enforce()?;
        }
        let mut listen = listeners::listen(&given.keys, overrides.listen.as_ref())?;
        if listen.is_empty() {
            ensure!(
                !given.keys.contains_key("listeners"),
                "--listen cannot place several listeners; set their addresses in listeners"
            );
            let address = overrides.listen.clone().map_or_else(|| "127.0.0.1:9092".parse(), Ok)?;
            listen.push(listeners::Listener::plain(address));
        }
        let mut advertised = Vec::new();
        if let Some(address) = &overrides.advertise {
            ensure!(listen.len() == 1, "there are several listeners; set {ADVERTISED}");
            advertised.push((listen[0].name.clone(), address.clone()));
        } else if let Some(value) = given.keys.get(ADVERTISED) {
            let all = listeners::for_clients(ADVERTISED, value, &given.keys)?;
            advertised.extend(all.into_iter().map(|one| (one.name, one.address)));
        }
        let listen = listen.into_iter().map(|one| Ok((one.name, resolve(&one.address)?)));
        Ok(Placement { listen: listen.collect::<Result<_>>()?, advertised })
    }

    /// Reserves the ports of all nodes.
    pub fn reserve(&self, nodes: u16) -> Result<Vec<Arc<NodePorts>>> {
        let mut fixed = BTreeSet::new();
        for (name, first) in self.listen.iter().filter(|(_, first)| first.port() != 0) {
            for index in 0..nodes {
                let port = port_of(first.port(), index)?;
                ensure!(
                    fixed.insert((first.ip(), port)),
                    "the listener {name} needs port {port}, as another does: each node takes the \
                     next port, so keep the ports in listeners at least {nodes} apart, or use 0"
                );
            }
        }
        (0..nodes).map(|index| Ok(Arc::new(self.reserve_node(index, nodes > 1)?))).collect()
    }

    fn reserve_node(&self, index: u16, has_peers: bool) -> Result<NodePorts> {
        let mut reservations = Vec::new();
        let mut hold = |address| {
            let (reservation, bound) = reserve(address).or_else(|error| {
                // This error has the remedy.
                Listeners::bind(&[(ListenerId(0), address)], BACKLOG)?;
                Err(error).with_context(|| format!("cannot listen on {address}"))
            })?;
            reservations.push(reservation);
            anyhow::Ok(bound)
        };
        let mut clients = Vec::new();
        for (name, first) in &self.listen {
            let address = SocketAddr::new(first.ip(), port_of(first.port(), index)?);
            clients.push((name.clone(), hold(address)?));
        }
        let peers = has_peers.then(|| hold((Ipv4Addr::LOCALHOST, 0).into())).transpose()?;
        Ok(NodePorts { clients, peers, reservations })
    }

    /// Gives the builder of the node with this index its own addresses.
    pub fn place(&self, mut builder: Builder, index: u16, ports: &NodePorts) -> Result<Builder> {
        (builder.overrides.listen, builder.overrides.advertise) = (None, None);
        let bound = ports.clients.iter().map(|(name, address)| format!("{name}://{address}"));
        let builder = builder.set("listeners", bound.collect::<Vec<_>>().join(","));
        let mut all = Vec::new();
        for (name, Address { host, port }) in &self.advertised {
            // The broker itself rejects a name that no listener has.
            let own = ports.clients.iter().find(|(own, _)| own == name);
            let (_, bound) = own.unwrap_or(&ports.clients[0]);
            let port = if *port == 0 { bound.port() } else { port_of(*port, index)? };
            all.push(format!("{name}://{}", Address { host: host.clone(), port }));
        }
        Ok(if all.is_empty() { builder } else { builder.set(ADVERTISED, all.join(",")) })
    }
}

/// The port of the node with this index, given that of the first node.
fn port_of(first: u16, index: u16) -> Result<u16> {
    let port = if first == 0 { Some(0) } else { first.checked_add(index) };
    port.with_context(|| format!("too few ports are left above {first}; choose a lower one"))
}

fn reserve(address: SocketAddr) -> io::Result<(Reservation, SocketAddr)> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    // A fixed port may have connections of an earlier process in TIME_WAIT.
    socket.set_reuse_address(address.port() != 0)?;
    socket.bind(&address.into())?;
    socket.set_reuse_address(false)?;
    let bound = socket.local_addr()?.as_socket().ok_or(io::ErrorKind::InvalidData)?;
    Ok((Reservation { _other_end: os::park(&socket)?, socket }, bound))
}

impl NodePorts {
    /// Opens the ports.
    pub fn listen(&self) -> Result<Listeners> {
        let clients = self.clients.iter().zip(0..).map(|((_, at), n)| (ListenerId(n), *at));
        let all: Vec<_> = clients.chain(self.peers.map(|at| (ListenerId::PEERS, at))).collect();
        // A second socket can bind only while both have SO_REUSEADDR.
        let share =
            |on| self.reservations.iter().try_for_each(|one| one.socket.set_reuse_address(on));
        let started = Instant::now();
        share(true)?;
        let listeners = loop {
            match Listeners::bind(&all, BACKLOG) {
                Err(_) if started.elapsed() < LISTEN_TIMEOUT => {
                    std::thread::sleep(Duration::from_millis(5));
                }
                result => break result,
            }
        };
        share(false)?;
        Ok(listeners?)
    }
}
