//! The system as it is: tokio's sockets, timers and signals, and the system calls on sockets that
//! tokio does not show.

use crate::NetError;
use crate::listen::listen_beside;
use socket2::{SockRef, TcpKeepalive};
use sordini_core::seam::ListenerId;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream, ToSocketAddrs};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};

pub(crate) use tokio::net::TcpStream as Stream;
pub(crate) use tokio::time::{Instant, Sleep, sleep_until, timeout};

/// A peer that has vanished without a word is noticed after about two minutes, not after Linux's
/// two hours.
const KEEPALIVE: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(10));

/// Addresses that are ours; nobody is answered yet. The kernel queues who connects meanwhile.
pub struct Listeners {
    bound: Vec<(ListenerId, TcpListener, SocketAddr)>,
}

/// One of them, on the runtime.
pub(crate) struct Listener(tokio::net::TcpListener);

/// A connection that is registered with no runtime, so any thread may take it.
pub(crate) type Detached = TcpStream;

/// SIGTERM and SIGINT.
pub(crate) struct Signals(Vec<Signal>);

/// Connections of this process to itself: the ends that are not looked at yet.
#[derive(Default)]
pub(crate) struct Visitors(Vec<(TcpStream, ListenerId, SocketAddr)>);

impl Listeners {
    /// Takes the addresses; port 0 takes any free one. `backlog` is the number of connections that
    /// the kernel queues before they are accepted. Fails on the first address that cannot be had.
    pub fn bind(addrs: &[(ListenerId, SocketAddr)], backlog: u32) -> Result<Listeners, NetError> {
        let all: Vec<SocketAddr> = addrs.iter().map(|(_, addr)| *addr).collect();
        let bind = |&(id, addr): &(ListenerId, SocketAddr)| match listen_beside(addr, &all, backlog)
        {
            Ok((listener, bound)) => Ok((id, listener, bound)),
            Err(source) => Err(NetError::Bind { addr, remedy: remedy(&source), source }),
        };
        Ok(Listeners { bound: addrs.iter().map(bind).collect::<Result<_, _>>()? })
    }

    /// The addresses, with the ports that were really taken.
    pub fn addrs(&self) -> io::Result<Vec<(ListenerId, SocketAddr)>> {
        Ok(self.bound.iter().map(|(id, _, addr)| (*id, *addr)).collect())
    }

    /// Hands them to the current runtime.
    pub(crate) fn open(self) -> io::Result<Vec<(ListenerId, Listener)>> {
        let open = |(id, l, _)| Ok((id, Listener(tokio::net::TcpListener::from_std(l)?)));
        self.bound.into_iter().map(open).collect()
    }
}

impl Listener {
    /// Who is next in the kernel's queue. An IPv4 client of a wildcard gets its IPv4 address.
    pub fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<(Stream, SocketAddr)>> {
        self.0.poll_accept(cx).map_ok(|(stream, mut peer)| {
            peer.set_ip(peer.ip().to_canonical());
            (stream, peer)
        })
    }
}

impl Visitors {
    /// Opens one that appears to come through `through` from `host`, and returns the other end.
    pub fn add(&mut self, through: ListenerId, host: IpAddr) -> io::Result<TcpStream> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let visitor = TcpStream::connect(listener.local_addr()?)?;
        let itself = visitor.local_addr()?;
        loop {
            // Somebody else may have found the port in the meantime.
            let (stream, peer) = listener.accept()?;
            if peer == itself {
                stream.set_nonblocking(true)?;
                self.0.push((stream, through, SocketAddr::new(host, peer.port())));
                return Ok(visitor);
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn take(&mut self) -> Vec<(Detached, ListenerId, SocketAddr)> {
        std::mem::take(&mut self.0)
    }
}

impl Signals {
    /// Listens to them if `wanted`; else they do what they always do.
    pub fn new(wanted: bool) -> io::Result<Signals> {
        let kinds = [SignalKind::terminate(), SignalKind::interrupt()];
        let kinds = if wanted { &kinds[..] } else { &[] };
        Ok(Signals(kinds.iter().map(|kind| signal(*kind)).collect::<Result<_, _>>()?))
    }

    /// Whether any has come since the last call.
    pub fn poll(&mut self, cx: &mut Context<'_>) -> bool {
        let mut came = false;
        for signal in &mut self.0 {
            while let Poll::Ready(Some(())) = signal.poll_recv(cx) {
                came = true;
            }
        }
        came
    }
}

/// Removes a connection from its runtime.
pub(crate) fn detach(stream: Stream) -> io::Result<Detached> {
    stream.into_std()
}

/// Registers a connection with the current runtime.
pub(crate) fn attach(stream: Detached) -> io::Result<Stream> {
    Stream::from_std(stream)
}

/// Connects to one address.
pub(crate) async fn connect(address: SocketAddr) -> io::Result<Stream> {
    Stream::connect(address).await
}

/// Resolves `host:port` in the background, and gives the result to `done`.
pub(crate) fn look_up(
    address: String,
    done: impl FnOnce(io::Result<Vec<SocketAddr>>) + Send + 'static,
) -> io::Result<()> {
    // Not on the runtime's blocking pool, for which a shutdown would wait.
    let work = move || done(address.to_socket_addrs().map(Iterator::collect));
    std::thread::Builder::new().name("resolver".into()).spawn(work).map(drop)
}

/// Options of an accepted connection: small answers leave at once, and dead peers are noticed.
pub(crate) fn tune(stream: &Stream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE.0).with_interval(KEEPALIVE.1);
    SockRef::from(stream).set_tcp_keepalive(&keepalive)
}

fn remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::AddrInUse => {
            "the address is in use (is a broker already running?): stop that process or choose \
             another port"
        }
        io::ErrorKind::AddrNotAvailable => {
            "no local interface has that address: choose a local one, or 0.0.0.0 for all"
        }
        io::ErrorKind::PermissionDenied => {
            "ports below 1024 are privileged: choose a higher port or grant CAP_NET_BIND_SERVICE"
        }
        _ => "choose another address",
    }
}
