//! Waits for a node's own host name, which an orchestrator may publish only after the start.

use anyhow::{Result, bail};
use sordini_client::Address;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener, ToSocketAddrs};
use std::time::{Duration, Instant};

/// Longer than the 30 s for which cluster DNS servers cache a stale or negative answer.
const TIMEOUT: Duration = Duration::from_secs(120);
const RETRY: Duration = Duration::from_millis(500);

/// The socket address of this node's peer port, once its host name resolves to this machine.
pub fn wait(address: &Address) -> Result<SocketAddr> {
    if let Ok(ip) = address.host.parse::<IpAddr>() {
        return Ok(SocketAddr::new(ip, address.port));
    }
    let lookup = || Ok((address.host.as_str(), address.port).to_socket_addrs()?.collect());
    wait_with(address, lookup, TIMEOUT)
}

fn wait_with(
    address: &Address,
    mut lookup: impl FnMut() -> io::Result<Vec<SocketAddr>>,
    timeout: Duration,
) -> Result<SocketAddr> {
    let (started, mut logged) = (Instant::now(), String::new());
    loop {
        let problem = match lookup() {
            Ok(found) => match found.iter().find(|at| is_local(at.ip())) {
                Some(own) => return Ok(*own),
                None => format!("resolves to no address of this machine: {found:?}"),
            },
            Err(error) => format!("does not resolve: {error}"),
        };
        let problem = format!("this node's peer address {address} {problem}");
        if started.elapsed() >= timeout {
            bail!("{problem}; check --node and --peers, or node.id and controller.quorum.voters");
        }
        if problem != logged {
            tracing::warn!("{problem}; retrying for up to {} s", timeout.as_secs());
            logged = problem;
        }
        std::thread::sleep(RETRY);
    }
}

fn is_local(ip: IpAddr) -> bool {
    !TcpListener::bind((ip, 0)).is_err_and(|error| error.kind() == io::ErrorKind::AddrNotAvailable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_resolves_late_is_waited_for() {
        let (address, own) = ("node-1:9192".parse().unwrap(), "127.0.0.1:9192".parse().unwrap());
        let mut answers = [Err(io::Error::other("unknown")), Ok(vec![]), Ok(vec![own])].into_iter();
        assert_eq!(wait_with(&address, || answers.next().unwrap(), TIMEOUT).unwrap(), own);
    }

    #[test]
    fn a_name_that_never_resolves_blames_the_peer_list() {
        let (address, lookup) =
            ("node-1:9192".parse().unwrap(), || Err(io::Error::other("unknown")));
        let error = wait_with(&address, lookup, Duration::ZERO).unwrap_err().to_string();
        assert!(error.contains("node-1:9192 does not resolve") && error.contains("--peers"));
    }
}
