//! Connections to other nodes: made beside the loop, which only hears what came of it.

use crate::pipe::Pipe;
use crate::system::{self, connect, timeout, tune};
use crate::tls::{ClientTls, Scratch, TlsStream};
use crate::waker::LoopWaker;
use sordini_core::seam::{Lane, NodeId, PeerAddresses};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;

/// How long a node may take to answer.
const PATIENCE: Duration = Duration::from_secs(1);

/// Failed attempts in a row before the first warning: nodes of a cluster start one after another.
const FAILURES_TO_WARN: u64 = 10;

/// Failed attempts between two warnings.
const FAILURES_TO_REPEAT: u64 = 600;

/// Dials other nodes.
pub(crate) struct Dialler {
    addresses: BTreeMap<NodeId, String>,
    tls: Option<ClientTls>,
    scratch: Scratch,
    done: Arc<Mutex<Vec<Dialled>>>,
    waker: LoopWaker,
    /// Failed attempts in a row, by node.
    failures: BTreeMap<NodeId, u64>,
}

/// What came of it.
pub(crate) struct Dialled {
    pub node: NodeId,
    pub lane: Lane,
    pub stream: io::Result<(Pipe, SocketAddr)>,
}

impl Dialler {
    /// To these addresses, encrypted or not.
    pub fn new(
        addresses: BTreeMap<NodeId, String>,
        tls: Option<ClientTls>,
        scratch: Scratch,
        waker: LoopWaker,
    ) -> Dialler {
        Dialler { addresses, tls, scratch, done: Arc::default(), waker, failures: BTreeMap::new() }
    }

    /// The nodes of the cluster have changed. `hosts` are those that the peer port accepts.
    pub fn set_peers(&mut self, peers: PeerAddresses, hosts: &RwLock<Vec<String>>) {
        let known = peers.nodes.values().map(|address| host(address).to_owned());
        *hosts.write().unwrap_or_else(PoisonError::into_inner) =
            known.chain(peers.expected_hosts).collect();
        self.failures.retain(|node, _| peers.nodes.contains_key(node));
        self.addresses = peers.nodes;
    }

    /// Dials a node; [`Dialler::done`] has the answer.
    pub fn dial(&self, node: NodeId, lane: Lane) {
        let (done, waker) = (self.done.clone(), self.waker.clone());
        let address = self.addresses.get(&node).cloned();
        let (tls, scratch) = (self.tls.clone(), self.scratch.clone());
        system::spawn(async move {
            let stream = match address {
                Some(address) => reach(address, tls, scratch).await,
                None => Err(io::ErrorKind::AddrNotAvailable.into()),
            };
            let dialled = Dialled { node, lane, stream };
            done.lock().unwrap_or_else(PoisonError::into_inner).push(dialled);
            waker.ring();
        });
    }

    /// Takes the attempts that have ended, and logs the peers that stay unreachable.
    pub fn done(&mut self) -> Vec<Dialled> {
        let done = std::mem::take(&mut *self.done.lock().unwrap_or_else(PoisonError::into_inner));
        for dialled in done.iter().filter(|dialled| dialled.lane == Lane::Words) {
            self.log(dialled.node, dialled.stream.as_ref().err());
        }
        done
    }

    fn log(&mut self, node: NodeId, error: Option<&io::Error>) {
        let address = self.addresses.get(&node).map_or("an unknown address", String::as_str);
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

/// Connects, and agrees on how to encrypt if that is wanted.
async fn reach(
    address: String,
    tls: Option<ClientTls>,
    scratch: Scratch,
) -> io::Result<(Pipe, SocketAddr)> {
    let host = host(&address).to_owned();
    let (stream, peer) = connect(address, PATIENCE).await?;
    let _ = tune(&stream); // no more than a wish
    let Some(tls) = tls else { return Ok((Pipe::Plain(stream), peer)) };
    let mut stream = TlsStream::connect(stream, &host, &tls, scratch)?;
    let greeted = timeout(PATIENCE, poll_fn(|cx| stream.poll_handshake(cx))).await;
    greeted.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
    Ok((Pipe::Tls(Box::new(stream)), peer))
}
