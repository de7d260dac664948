//! Opens listening sockets. A wildcard address serves IPv4 and IPv6, as in Kafka.

use socket2::{Domain, Protocol, Socket, Type};
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

/// A non-blocking listener, and `address` with the port that was bound. `0.0.0.0` and `::` serve
/// both families, or IPv4 on a host without IPv6. IPv4 clients may then have mapped addresses.
pub fn listen(address: SocketAddr, backlog: u32) -> io::Result<(TcpListener, SocketAddr)> {
    listen_beside(address, &[], backlog)
}

/// The same, but a wildcard keeps to its family if one of `others` has its port in the other.
pub(crate) fn listen_beside(
    mut address: SocketAddr,
    others: &[SocketAddr],
    backlog: u32,
) -> io::Result<(TcpListener, SocketAddr)> {
    let shares_port = |other: &SocketAddr| {
        other.port() != 0 && other.port() == address.port() && other.is_ipv4() != address.is_ipv4()
    };
    let listener = match address.ip().is_unspecified() {
        true if others.iter().any(shares_port) => open(address, true, backlog),
        true => open_wildcard(address, |address| open(address, false, backlog)),
        false => open(address, false, backlog),
    }?;
    address.set_port(listener.local_addr()?.port());
    Ok((listener, address))
}

fn open_wildcard<T>(
    address: SocketAddr,
    open: impl Fn(SocketAddr) -> io::Result<T>,
) -> io::Result<T> {
    let error = match open((Ipv6Addr::UNSPECIFIED, address.port()).into()) {
        Ok(both) => return Ok(both),
        Err(error) => error,
    };
    let is_taken = error.kind() == ErrorKind::AddrInUse;
    if is_taken && address.is_ipv6() {
        return Err(error);
    }
    let listener = open((Ipv4Addr::UNSPECIFIED, address.port()).into())?;
    if is_taken || address.is_ipv6() {
        tracing::warn!("{address} serves only IPv4, since IPv6 is not available for it: {error}");
    }
    Ok(listener)
}

fn open(address: SocketAddr, is_only_ipv6: bool, backlog: u32) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    if address.is_ipv6() {
        // The default depends on the system's settings.
        socket.set_only_v6(is_only_ipv6)?;
    }
    // A restarted broker must get its port back while connections of its last run linger.
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(i32::try_from(backlog).unwrap_or(i32::MAX))?;
    Ok(socket.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_falls_back_to_ipv4() {
        let bound = |address: &str, ipv6: ErrorKind| {
            let open = |at: SocketAddr| if at.is_ipv6() { Err(ipv6.into()) } else { Ok(at) };
            open_wildcard(address.parse().unwrap(), open).ok().map(|at| at.to_string())
        };
        assert_eq!(bound("0.0.0.0:7", ErrorKind::Unsupported).unwrap(), "0.0.0.0:7");
        assert_eq!(bound("[::]:7", ErrorKind::Unsupported).unwrap(), "0.0.0.0:7");
        assert_eq!(bound("0.0.0.0:7", ErrorKind::AddrInUse).unwrap(), "0.0.0.0:7");
        assert_eq!(bound("[::]:7", ErrorKind::AddrInUse), None);
    }
}
