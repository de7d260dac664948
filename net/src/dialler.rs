//! Connections to other nodes: their addresses, the attempts to connect, and the log of failures.

use crate::pipe::Pipe;
use crate::resolver::PeerName;
use crate::system::{connect, timeout, tune};
use crate::tls::{ClientTls, Scratch, TlsStream};
use crate::waker::SocketWaker;
use sordini_core::seam::{Lane, NodeId, PeerAddresses};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, PoisonError, RwLock};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// How long one address of a node may take to connect, and then to complete the TLS handshake.
const PATIENCE: Duration = Duration::from_secs(1);

/// Failed attempts in a row before the first warning: nodes of a cluster start one after another.
const FAILURES_TO_WARN: u64 = 10;

/// Failed attempts between two warnings.
const FAILURES_TO_REPEAT: u64 = 600;

/// Knows where the other nodes are, and which of them are unreachable.
pub(crate) struct Dialler {
    names: BTreeMap<NodeId, Arc<PeerName>>,
    /// Failed attempts in a row, by node.
    failures: BTreeMap<NodeId, u64>,
}

/// A connection to be made.
pub(crate) struct Dial {
    node: NodeId,
    lane: Lane,
    name: Option<Arc<PeerName>>,
}

/// A [`Dial`] in progress, polled by the thread that will own the connection.
pub(crate) struct Attempt {
    pub node: NodeId,
    pub lane: Lane,
    socket: Arc<SocketWaker>,
    future: Pin<Box<dyn Future<Output = Reached> + Send>>,
}

type Reached = io::Result<(Pipe, SocketAddr)>;

impl Attempt {
    /// Does nothing until it is polled.
    pub fn new(
        Dial { node, lane, name }: Dial,
        tls: Option<ClientTls>,
        scratch: Scratch,
        socket: Arc<SocketWaker>,
    ) -> Attempt {
        Attempt { node, lane, socket, future: Box::pin(reach(name, tls, scratch)) }
    }

    /// Ready when the connection is made or has failed.
    pub fn poll(&mut self) -> Poll<Reached> {
        self.socket.take();
        self.future.as_mut().poll(&mut Context::from_waker(&Waker::from(self.socket.clone())))
    }
}

impl Dialler {
    /// To these addresses.
    pub fn new(addresses: BTreeMap<NodeId, String>) -> Dialler {
        let names = addresses.into_iter().map(|(node, address)| (node, PeerName::new(address)));
        Dialler { names: names.collect(), failures: BTreeMap::new() }
    }

    /// The number of nodes in the cluster.
    pub fn nodes(&self) -> usize {
        self.names.len()
    }

    /// The nodes of the cluster have changed. `hosts` are those that the peer port accepts.
    pub fn set_peers(&mut self, peers: PeerAddresses, hosts: &RwLock<Vec<String>>) {
        let known = peers.nodes.values().map(|address| host(address).to_owned());
        *hosts.write().unwrap_or_else(PoisonError::into_inner) =
            known.chain(peers.expected_hosts).collect();
        self.failures.retain(|node, _| peers.nodes.contains_key(node));
        self.names.retain(|node, name| peers.nodes.get(node) == Some(&name.address));
        for (node, address) in peers.nodes {
            self.names.entry(node).or_insert_with(|| PeerName::new(address));
        }
    }

    /// What an [`Attempt`] needs to reach a node.
    pub fn dial(&self, node: NodeId, lane: Lane) -> Dial {
        Dial { node, lane, name: self.names.get(&node).cloned() }
    }

    /// Logs the end of an attempt, and the peers that stay unreachable.
    pub fn done(&mut self, node: NodeId, lane: Lane, error: Option<&io::Error>) {
        match error {
            // One that is there and speaks otherwise will not change its mind.
            Some(error) if error.kind() == ErrorKind::InvalidData => {
                tracing::warn!(node = node.0, %error, "cannot start TLS to peer");
            }
            Some(error) => tracing::debug!(node = node.0, %error, "cannot connect to peer"),
            None => {}
        }
        if lane == Lane::Words {
            self.log(node, error);
        }
    }

    fn log(&mut self, node: NodeId, error: Option<&io::Error>) {
        let address = self.names.get(&node).map_or("an unknown address", |name| &name.address);
        let failures = self.failures.entry(node).or_default();
        let Some(error) = error else {
            if std::mem::take(failures) >= FAILURES_TO_WARN {
                tracing::info!("connected to node {} at {address}", node.0);
            }
            return;
        };
        *failures += 1;
        if *failures % FAILURES_TO_REPEAT == FAILURES_TO_WARN {
            tracing::warn!(
                "cannot connect to node {} at {address}: {error}. If that node is running, check \
                 that --peers or controller.quorum.voters is the same on all nodes",
                node.0
            );
        }
    }
}

fn host(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or("", |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}

/// Connects to the first of a node's addresses that works.
async fn reach(name: Option<Arc<PeerName>>, tls: Option<ClientTls>, scratch: Scratch) -> Reached {
    let name = name.ok_or(ErrorKind::AddrNotAvailable)?;
    let mut failure = io::Error::from(ErrorKind::AddrNotAvailable);
    for address in name.resolve().await? {
        match open(address, host(&name.address), tls.as_ref(), scratch.clone()).await {
            Ok(pipe) => {
                name.prefer(address);
                return Ok((pipe, address));
            }
            // A failed TLS handshake says more than an address at which nobody listens.
            Err(_) if failure.kind() == ErrorKind::InvalidData => {}
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// Connects to one address, and completes the TLS handshake if there is one.
async fn open(
    address: SocketAddr,
    host: &str,
    tls: Option<&ClientTls>,
    scratch: Scratch,
) -> io::Result<Pipe> {
    let stream = timeout(PATIENCE, connect(address)).await.map_err(|_| ErrorKind::TimedOut)??;
    let _ = tune(&stream); // no more than a wish
    let Some(tls) = tls else { return Ok(Pipe::Plain(stream)) };
    let mut stream = TlsStream::connect(stream, host, tls, scratch)?;
    let greeted = timeout(PATIENCE, poll_fn(|cx| stream.poll_handshake(cx))).await;
    greeted.map_err(|_| ErrorKind::TimedOut)??;
    Ok(Pipe::Tls(Box::new(stream)))
}
