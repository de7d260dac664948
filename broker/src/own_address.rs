//! Waits for a node's own host name, which an orchestrator may publish only after the start.

use crate::startup_signals::StartupSignals;
use anyhow::{Result, bail};
use sordini_client::Address;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener, ToSocketAddrs};
use std::time::{Duration, Instant};

/// Longer than the 30 s for which cluster DNS servers cache a stale or negative answer.
const TIMEOUT: Duration = Duration::from_secs(120);
const RETRY: Duration = Duration::from_millis(500);

/// The socket address of this node's peer port, once its host name resolves to this machine.
pub fn wait(address: &Address, signals: &StartupSignals) -> Result<SocketAddr> {
    if let Ok(ip) = address.host.parse::<IpAddr>() {
        return Ok(SocketAddr::new(ip, address.port));
    }
    let lookup = || {
        let name = (address.host.clone(), address.port);
        signals.run(move || name.to_socket_addrs().map(Iterator::collect))
    };
    let own = wait_with(address, lookup, TIMEOUT, signals)?;
    if own.ip().is_loopback() && address.host != "localhost" {
        tracing::warn!(
            "the peer port {address} is bound to {own}, which nodes on other machines cannot \
             reach; for those, set controller.listener.names=CONTROLLER and add \
             CONTROLLER://:{} to listeners",
            address.port
        );
    }
    Ok(own)
}

fn wait_with(
    address: &Address,
    mut lookup: impl FnMut() -> Result<io::Result<Vec<SocketAddr>>>,
    timeout: Duration,
    signals: &StartupSignals,
) -> Result<SocketAddr> {
    let (started, mut logged) = (Instant::now(), String::new());
    loop {
        let problem = match lookup()? {
            Ok(found) => match pick_local(&found) {
                Some(own) => return Ok(own),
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
        signals.pause(RETRY)?;
    }
}

/// Other machines cannot reach a loopback address, so that is the last choice.
fn pick_local(found: &[SocketAddr]) -> Option<SocketAddr> {
    found.iter().copied().filter(|at| is_local(at.ip())).min_by_key(|at| at.ip().is_loopback())
}

fn is_local(ip: IpAddr) -> bool {
    // A host without IPv6 refuses the socket itself.
    let no_family = Some(rustix::io::Errno::AFNOSUPPORT.raw_os_error());
    !TcpListener::bind((ip, 0)).is_err_and(|error| {
        error.kind() == io::ErrorKind::AddrNotAvailable || error.raw_os_error() == no_family
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_resolves_late_is_waited_for() {
        let (address, own) = ("node-1:9192".parse().unwrap(), "127.0.0.1:9192".parse().unwrap());
        let mut answers = [Err(io::Error::other("unknown")), Ok(vec![]), Ok(vec![own])].into_iter();
        let lookup = || Ok(answers.next().unwrap());
        assert_eq!(wait_with(&address, lookup, TIMEOUT, &Default::default()).unwrap(), own);
    }

    #[test]
    fn a_name_that_never_resolves_blames_the_peer_list() {
        let (address, lookup) =
            ("node-1:9192".parse().unwrap(), || Ok(Err(io::Error::other("unknown"))));
        let error = wait_with(&address, lookup, Duration::ZERO, &Default::default());
        let error = error.unwrap_err().to_string();
        assert!(error.contains("node-1:9192 does not resolve") && error.contains("--peers"));
    }
}
