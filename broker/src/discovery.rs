//! Finds the node IDs behind the addresses of `controller.quorum.bootstrap.servers`.
//!
//! A node requests the [`Roster`] of every listed address on the peer port, and serves its own
//! meanwhile. Only rosters with the same list count. A new node knows only its own ID, so a new
//! cluster needs all nodes, while one running member is enough to join. The node then starts as
//! with `--peers`: the core bootstraps a cluster only if no node belongs to one.
//!
//! The result is stored in the data directory, so that a restart needs no other node.

mod join;

pub use join::join;

use crate::certificates::Certificates;
use crate::config::membership::{SERVERS, Servers};
use crate::config::peers::Peers;
use crate::server::BACKLOG;
use crate::startup_signals::StartupSignals;
use crate::{listen, own_address};
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use rustls::{ServerConnection, StreamOwned};
use serde::{Deserialize, Serialize};
use sordini_client::Address;
use sordini_client::tls::CertificateProblem;
use sordini_client::transport::Transport;
use sordini_core::peers::frame::ROSTER_REQUEST;
use sordini_core::seam::{ListenerId, NodeId};
use sordini_net::{ClientTls, ServerTls};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// The file in the data directory that holds the roster.
const FILE: &str = ".peers";
/// Timeout of each step of a request.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between two rounds of requests.
const RETRY: Duration = Duration::from_millis(200);
/// How often the listener is polled.
const POLL: Duration = Duration::from_millis(10);
/// How often the log repeats what the node waits for.
const REMINDER: Duration = Duration::from_secs(30);
/// Connections that are served at once.
const CONNECTIONS_MAX: usize = 32;
const ROSTER_BYTES_MAX: u32 = 1 << 20;

/// What a node knows of its cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    /// Its own id.
    node: i32,
    /// Its `cluster.id`, if one is configured.
    cluster_id: Option<String>,
    /// The address of every node, with the id where that is known.
    nodes: BTreeMap<String, Option<i32>>,
}

impl Roster {
    /// That of a node which knows all ids.
    pub fn of(peers: &Peers, node: NodeId, cluster_id: Option<String>) -> Roster {
        let nodes = peers.iter().map(|(id, at)| (at.to_string().to_lowercase(), Some(id.0)));
        Roster { node: node.0, cluster_id, nodes: nodes.collect() }
    }

    /// As it is sent and stored.
    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("texts and numbers").into()
    }

    /// Stores it in a data directory, atomically.
    pub fn store(&self, data: &Path) -> Result<()> {
        if Roster::load(data).as_ref() == Some(self) {
            return Ok(());
        }
        let (path, next) = (data.join(FILE), data.join(format!("{FILE}.next")));
        let write = || {
            let mut file = File::create(&next)?;
            file.write_all(&self.encode())?;
            file.sync_all()?;
            fs::rename(&next, &path)?;
            File::open(data)?.sync_all()
        };
        write().with_context(|| format!("cannot write {}", path.display()))
    }

    fn load(data: &Path) -> Option<Roster> {
        serde_json::from_slice(&fs::read(data.join(FILE)).ok()?).ok()
    }

    fn is_complete(&self) -> bool {
        self.nodes.values().all(Option::is_some)
    }

    /// Merges the IDs from the roster of the node at `from`. Returns the reason if that roster is
    /// ignored, and fails if the two nodes cannot be in one cluster.
    fn merge(&mut self, from: &str, theirs: &Roster) -> Result<Option<String>> {
        if let (Some(own), Some(other)) = (&self.cluster_id, &theirs.cluster_id) {
            ensure!(
                own == other,
                "{from} has cluster.id={other}, but this node has {own}; use the same on all nodes"
            );
        }
        if !self.nodes.keys().eq(theirs.nodes.keys()) {
            let list = theirs.nodes.keys().cloned().collect::<Vec<_>>().join(",");
            return Ok(Some(format!("has a different list of nodes, {list}")));
        }
        if theirs.nodes.get(from) != Some(&Some(theirs.node)) {
            return Ok(Some("identifies itself as another address in the list".into()));
        }
        for (known, (address, told)) in self.nodes.values_mut().zip(&theirs.nodes) {
            let (Some(id), own) = (*told, self.node) else { continue };
            match (*known == Some(own), id == own) {
                (true, false) => bail!(
                    "{from} knows {address} as node {id}, but this is node {own}; set node.id={id}"
                ),
                (false, true) => {
                    bail!("{address} has node.id={own} too; give each node a unique ID")
                }
                _ if known.is_none() || address == from => *known = Some(id),
                _ => {}
            }
        }
        Ok(None)
    }
}

/// Waits until the id of every listed node is known.
pub fn discover(
    servers: &Servers,
    (node, cluster_id): (NodeId, Option<String>),
    data: &Path,
    certificates: &Certificates,
    signals: &StartupSignals,
) -> Result<Peers> {
    let own = servers.own.to_string();
    let stored = Roster::load(data).map(|stored| stored.nodes);
    let stored = stored.filter(|ids| ids.get(&own) == Some(&Some(node.0))).unwrap_or_default();
    let others = servers.others.iter().map(Address::to_string);
    let others = others.map(|address| (stored.get(&address).copied().flatten(), address));
    let nodes = others.map(|(id, address)| (address, id)).chain([(own, Some(node.0))]).collect();
    let mut roster = Roster { node: node.0, cluster_id, nodes };
    if !roster.is_complete() {
        let address = own_address::wait(&servers.listen, signals)?;
        let (listener, _) = listen(address, BACKLOG).with_context(|| {
            format!("cannot listen for other nodes on {address}; free that port or choose another")
        })?;
        let (response, is_done) = (roster.encode(), AtomicBool::new(false));
        let tls = certificates.tls().remove(&ListenerId::PEERS);
        thread::scope(|scope| {
            scope.spawn(|| serve(&listener, tls.as_ref(), &response, &is_done));
            let asked =
                complete(&mut roster, &servers.others, certificates.peers().as_ref(), signals);
            is_done.store(true, Ordering::Relaxed);
            asked.with_context(|| format!("in {SERVERS}"))
        })?;
    }
    let named = roster.nodes.iter().filter_map(|(at, id)| Some(format!("{}@{at}", (*id)?)));
    let named = named.collect::<Vec<_>>().join(",");
    tracing::info!("the nodes of {SERVERS} are {named}");
    named.parse().with_context(|| format!("the nodes of {SERVERS} are {named}"))
}

/// Asks the others, round after round, until the roster is complete.
fn complete(
    roster: &mut Roster,
    others: &[Address],
    tls: Option<&ClientTls>,
    signals: &StartupSignals,
) -> Result<()> {
    let (mut logged, mut logged_at) = (String::new(), Instant::now());
    loop {
        let responses: Vec<Result<Roster>> = thread::scope(|scope| {
            let all: Vec<_> = others.iter().map(|to| scope.spawn(move || ask(to, tls))).collect();
            all.into_iter().map(|one| one.join().expect("asking does not panic")).collect()
        });
        let mut missing = Vec::new();
        for (from, response) in others.iter().map(Address::to_string).zip(responses) {
            let why = match response {
                Ok(theirs) => roster.merge(&from, &theirs)?,
                Err(error) => Some(format!("does not respond ({})", error.root_cause())),
            };
            missing.extend(why.map(|why| format!("{from} {why}")));
        }
        if roster.is_complete() {
            return Ok(());
        }
        let missing = missing.join("; ");
        if missing != logged || logged_at.elapsed() >= REMINDER {
            tracing::warn!(
                "waiting for the nodes of {SERVERS}, which all need the same list: {missing}"
            );
            (logged, logged_at) = (missing, Instant::now());
        }
        signals.pause(RETRY)?;
    }
}

fn ask(to: &Address, tls: Option<&ClientTls>) -> Result<Roster> {
    Ok(serde_json::from_slice(&exchange(to, tls, &ROSTER_REQUEST)?)?)
}

/// Sends one frame to a peer port, and reads the response.
fn exchange(to: &Address, tls: Option<&ClientTls>, request: &[u8]) -> Result<Vec<u8>> {
    let stream = with_timeouts(to.connect(TIMEOUT)?)?;
    let mut link = match tls {
        Some(tls) => Transport::encrypted(stream, tls.now(), &to.host)?,
        None => Transport::from(stream),
    };
    let response = write_frame(&mut link, request);
    response.and_then(|()| read_frame(&mut link, ROSTER_BYTES_MAX)).map_err(|error| {
        error.downcast_ref().and_then(CertificateProblem::of).map_or(error, Into::into)
    })
}

/// Serves requests until `is_done`. Running nodes connect to this port too; their connections are
/// closed, and they retry.
fn serve(listener: &TcpListener, tls: Option<&ServerTls>, response: &Bytes, is_done: &AtomicBool) {
    static OPEN: AtomicUsize = AtomicUsize::new(0);
    while !is_done.load(Ordering::Relaxed) {
        let has_room = OPEN.load(Ordering::Relaxed) < CONNECTIONS_MAX;
        let Some(Ok((stream, peer))) = has_room.then(|| listener.accept()) else {
            thread::sleep(POLL);
            continue;
        };
        let (tls, response) = (tls.cloned(), response.clone());
        OPEN.fetch_add(1, Ordering::Relaxed);
        // Detached, so that a silent connection does not delay the start.
        thread::spawn(move || {
            if let Err(error) = respond(stream, tls, &response) {
                tracing::debug!(%peer, %error, "no roster was sent");
            }
            OPEN.fetch_sub(1, Ordering::Relaxed);
        });
    }
}

fn respond(stream: TcpStream, tls: Option<ServerTls>, response: &[u8]) -> Result<()> {
    fn exchange(mut link: impl Read + Write, response: &[u8]) -> Result<()> {
        let request = read_frame(&mut link, ROSTER_REQUEST.len() as u32)?;
        ensure!(request == ROSTER_REQUEST, "it is not a roster request");
        write_frame(&mut link, response)
    }
    // On BSD systems, an accepted socket inherits O_NONBLOCK from its listener.
    stream.set_nonblocking(false)?;
    let stream = with_timeouts(stream)?;
    match tls {
        Some(tls) => {
            exchange(StreamOwned::new(ServerConnection::new(tls.now())?, stream), response)
        }
        None => exchange(stream, response),
    }
}

fn with_timeouts(stream: TcpStream) -> Result<TcpStream> {
    // Outside Linux, an accepted socket inherits this from its listener.
    stream.set_nonblocking(false)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    Ok(stream)
}

fn write_frame(link: &mut impl Write, frame: &[u8]) -> Result<()> {
    link.write_all(&[&(frame.len() as u32).to_be_bytes()[..], frame].concat())?;
    Ok(link.flush()?)
}

fn read_frame(link: &mut impl Read, bytes_max: u32) -> Result<Vec<u8>> {
    let mut len = [0; 4];
    link.read_exact(&mut len)?;
    let len = u32::from_be_bytes(len);
    ensure!(len <= bytes_max, "the peer uses another protocol");
    let mut frame = vec![0; len as usize];
    link.read_exact(&mut frame)?;
    Ok(frame)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of the addresses a, b and c; an id of 0 is unknown.
    fn roster(node: i32, ids: &[i32]) -> Roster {
        let ids = ids.iter().map(|id| Some(*id).filter(|id| *id > 0));
        let nodes = ["a", "b", "c"].map(String::from).into_iter().zip(ids).collect();
        Roster { node, cluster_id: None, nodes }
    }

    #[test]
    fn a_new_cluster_needs_every_node_and_an_existing_one_a_single_member() {
        let mut own = roster(1, &[1, 0, 0]);
        assert_eq!(own.merge("b", &roster(2, &[0, 2, 0])).unwrap(), None);
        assert!(!own.is_complete());
        own.merge("c", &roster(7, &[0, 0, 7])).unwrap();
        assert_eq!(own, roster(1, &[1, 2, 7]));
        let mut joining = roster(7, &[0, 0, 7]);
        joining.merge("a", &own).unwrap();
        assert_eq!(joining, roster(7, &[1, 2, 7]));
    }

    #[test]
    fn another_list_does_not_count_and_a_contradiction_is_refused() {
        let merged = |theirs: &Roster| {
            let mut own = Roster { cluster_id: Some("x".into()), ..roster(1, &[1, 0, 0]) };
            let why = own.merge("b", theirs).unwrap_or_else(|error| Some(format!("{error}!")));
            assert!(!own.is_complete());
            why.unwrap()
        };
        assert_eq!(merged(&roster(2, &[1, 2])), "has a different list of nodes, a,b");
        assert!(merged(&roster(3, &[1, 2, 3])).starts_with("identifies itself as another"));
        assert!(merged(&roster(1, &[0, 1, 0])).ends_with("a unique ID!"));
        assert!(merged(&roster(2, &[5, 2, 3])).ends_with("set node.id=5!"));
        let foreign = Roster { cluster_id: Some("y".into()), ..roster(2, &[1, 2, 3]) };
        assert!(merged(&foreign).contains("cluster.id=y"));
    }
}
