//! The acceptor: who is let in, and how many.
//!
//! As in Kafka, beyond `max.connections` nobody is accepted until somebody leaves (the kernel
//! queues the next ones), and a connection beyond `max.connections.per.ip` is closed at once. The
//! peer port is served first, and no limit on clients applies to it.

use crate::admission::Admission;
use crate::system::{self, Listeners, Stream, tune};
use crate::waker::{LoopWaker, SocketWaker};
use crate::{NetError, Options};
use sordini_core::config::connections::ConnectionLimits;
use sordini_core::seam::{ListenerId, Mono};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// How long to wait after the system refused us another socket.
const PAUSE: Duration = Duration::from_millis(100);

/// Connections in a row that are closed at once before the loop looks after those inside.
const TRIES_MAX: u32 = 64;

/// The listening sockets.
pub(crate) struct Acceptor {
    listeners: Vec<Listener>,
    /// Whom the machine wants.
    open: Open,
    /// Until then the system has no more sockets for us.
    pause: Option<Mono>,
    admission: Admission,
    /// Nobody else fits.
    full: bool,
    /// How often that came to be, how often the system refused us a socket, and how many
    /// connections of one address too many came: a client that insists must not fill the log.
    fulls: u64,
    shortages: u64,
    refused: u64,
}

struct Listener {
    id: ListenerId,
    socket: system::Listener,
    waker: Waker,
    heard: Arc<SocketWaker>,
    /// Somebody may be waiting.
    ready: bool,
}

/// Who may come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Open {
    Nobody,
    /// Other nodes of the cluster.
    Peers,
    Everybody,
}

impl Open {
    fn admits(self, listener: ListenerId) -> bool {
        self == Open::Everybody || self == Open::Peers && listener == ListenerId::PEERS
    }
}

/// For whom there are descriptors.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Room {
    pub clients: bool,
    pub peers: bool,
}

/// Somebody who was let in.
pub(crate) struct Accepted {
    pub listener: ListenerId,
    pub stream: Stream,
    pub peer: SocketAddr,
}

impl Acceptor {
    /// Takes the bound sockets over; accepts nobody yet.
    pub fn new(
        listeners: Listeners,
        waker: &LoopWaker,
        options: &Options,
    ) -> Result<Acceptor, NetError> {
        let take = |(id, socket)| {
            let heard = waker.socket(None);
            Listener { id, socket, waker: Waker::from(heard.clone()), heard, ready: true }
        };
        let mut listeners = listeners.open().map_err(NetError::Runtime)?;
        listeners.sort_by_key(|(id, _)| *id != ListenerId::PEERS);
        let mut admission = Admission::default();
        admission.limits.per_ip = options.connections_per_ip_max;
        Ok(Acceptor {
            listeners: listeners.into_iter().map(take).collect(),
            open: Open::Nobody,
            pause: None,
            admission,
            full: false,
            fulls: 0,
            shortages: 0,
            refused: 0,
        })
    }

    /// Starts or stops to accept.
    pub fn open(&mut self, open: Open) {
        self.open = open;
    }

    /// Applies other limits to new connections; open ones stay.
    pub fn limit(&mut self, limits: ConnectionLimits) {
        self.admission.limits = limits;
    }

    /// Whether clients are let in.
    pub fn admits_everybody(&self) -> bool {
        self.open == Open::Everybody
    }

    /// Notes the listeners whose wakers were woken.
    pub fn hear(&mut self) {
        for listener in &mut self.listeners {
            listener.ready |= listener.heard.take();
        }
    }

    /// Whether a call of [`Acceptor::accept`] may bring somebody.
    pub fn is_ready(&self, room: Room) -> bool {
        self.next_listener(room).is_some()
    }

    /// The first listener at which somebody may be waiting who may come in.
    fn next_listener(&self, room: Room) -> Option<usize> {
        let fits = |id| if id == ListenerId::PEERS { room.peers } else { room.clients };
        let admits = |id| {
            self.pause.is_none() && fits(id) && self.open.admits(id) && self.admission.has_room(id)
        };
        self.listeners.iter().position(|listener| listener.ready && admits(listener.id))
    }

    /// When to try again although no socket says so.
    pub fn deadline(&self) -> Option<Mono> {
        self.pause.into_iter().chain(self.admission.deadline()).min()
    }

    /// The next guest, if there is one; `inside` clients are here already.
    pub fn accept(&mut self, now: Mono, inside: usize, room: Room) -> Option<Accepted> {
        if self.pause.is_some_and(|until| until <= now) {
            self.pause = None;
        }
        self.admission.advance(now);
        self.tell_full(inside, room);
        for _ in 0..TRIES_MAX {
            let index = self.next_listener(room)?;
            let listener = &mut self.listeners[index];
            match listener.socket.poll_accept(&mut Context::from_waker(&listener.waker)) {
                Poll::Pending => listener.ready = false,
                Poll::Ready(Ok((stream, peer))) => {
                    let id = listener.id;
                    if id != ListenerId::PEERS {
                        // Listeners take turns, or a crowd at one would get every free place.
                        self.listeners[index..].rotate_left(1);
                    }
                    if self.admit(now, id, peer.ip()) {
                        if let Err(error) = tune(&stream) {
                            tracing::debug!(%peer, %error, "cannot set socket options");
                        }
                        return Some(Accepted { listener: id, stream, peer });
                    }
                }
                Poll::Ready(Err(error)) if is_guests_fault(&error) => {}
                Poll::Ready(Err(error)) => {
                    self.shortages += 1;
                    if self.shortages.is_power_of_two() {
                        let times = self.shortages;
                        tracing::warn!(%error, inside, times, "cannot accept connections: raise the limit of open files (ulimit -n)");
                    }
                    self.pause = Some(now + PAUSE);
                }
            }
        }
        None
    }

    /// A guest from `ip` has left.
    pub fn left(&mut self, listener: ListenerId, ip: IpAddr) {
        self.admission.leave(listener, ip);
    }

    /// Says so when the last place is taken.
    fn tell_full(&mut self, inside: usize, room: Room) {
        let full = !room.clients || self.admission.is_full();
        if full && !std::mem::replace(&mut self.full, full) {
            self.fulls += 1;
            if self.fulls.is_power_of_two() {
                let times = self.fulls;
                tracing::warn!(
                    inside,
                    times,
                    "connection limit reached; new connections wait until one closes \
                     (max.connections, or the limit of open files)"
                );
            }
        }
        self.full = full;
    }

    fn admit(&mut self, now: Mono, listener: ListenerId, ip: IpAddr) -> bool {
        let Err(limit) = self.admission.enter(now, listener, ip) else { return true };
        self.refused += 1;
        if self.refused.is_power_of_two() {
            let refused = self.refused;
            tracing::warn!(%ip, limit, refused, "too many connections (max.connections.per.ip)");
        }
        false
    }
}

/// The connection died in the queue; the next may be well.
fn is_guests_fault(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::Interrupted
    )
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn listeners_take_turns() {
        let any: SocketAddr = "127.0.0.1:0".parse().unwrap();
        let listeners = Listeners::bind(&[(ListenerId(0), any), (ListenerId(1), any)], 16).unwrap();
        let addresses = listeners.addrs().unwrap().repeat(2).into_iter();
        let _clients = Vec::from_iter(addresses.map(|(_, at)| std::net::TcpStream::connect(at)));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let mut acceptor =
                Acceptor::new(listeners, &LoopWaker::new(), &Options::default()).unwrap();
            acceptor.open(Open::Everybody);
            // Lets the runtime poll the sockets.
            tokio::time::sleep(PAUSE).await;
            let room = Room { clients: true, peers: true };
            let order = [(); 4].map(|()| acceptor.accept(Mono(0), 0, room).unwrap().listener.0);
            assert_eq!(order, [0, 1, 0, 1]);
        });
    }
}
