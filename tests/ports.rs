//! Loopback ports that no other test or process is given.
//!
//! A port is reserved by a socket that is bound with `SO_REUSEADDR` and never listens. Linux then
//! skips it for port 0 and for outgoing connections, while a broker can bind it by number, also
//! after a restart. Connections are refused whenever no broker listens. BSD systems
//! do the same only for a socket that is connected.

use crate::process::{USES_LINUX, arm_watchdog};
use socket2::{Domain, Socket, Type};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

/// An address that stays reserved until the test process exits.
pub fn reserve() -> SocketAddr {
    arm_watchdog();
    // Reservations add up, and the usual soft limit is only 1024 descriptors.
    sordini_broker::process::raise_open_files_limit();
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into()).expect("a free port");
    socket.set_reuse_address(true).expect("SO_REUSEADDR");
    let addr = socket.local_addr().expect("it is bound").as_socket().expect("IPv4");
    if !USES_LINUX {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
        socket.connect(&listener.local_addr().expect("it is bound").into()).expect("it listens");
        std::mem::forget(listener.accept().expect("the other end"));
    }
    std::mem::forget(socket);
    addr
}
