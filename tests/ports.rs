//! Loopback ports that no other test or process is given.
//!
//! A port is reserved by a socket that is bound with `SO_REUSEADDR` and never listens. Linux then
//! skips it for port 0 and for outgoing connections, while a broker can bind it by number, also
//! after a restart. Connections are refused whenever no broker listens.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use socket2::{Domain, Socket, Type};
use std::net::{Ipv4Addr, SocketAddr};

/// An address that stays reserved until the test process exits.
pub fn reserve() -> SocketAddr {
    // Reservations add up, and the usual soft limit is only 1024 descriptors.
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).expect("the hard limit");
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into()).expect("a free port");
    socket.set_reuse_address(true).expect("SO_REUSEADDR");
    let addr = socket.local_addr().expect("it is bound").as_socket().expect("IPv4");
    std::mem::forget(socket);
    addr
}
