//! Wildcard addresses, and the peer port beside a full client port.

use crate::world::{Broker, Mode, echo, frame};
use sordini_core::seam::{ListenerId, NodeId};
use sordini_net::{Listeners, Options};
use std::io::{Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

const LOOPBACKS: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];

fn has_ipv6() -> bool {
    let bound = TcpListener::bind((Ipv6Addr::LOCALHOST, 0));
    let may_skip = std::env::var_os("SORDINI_NO_SKIPS").is_none_or(|value| value.is_empty());
    assert!(bound.is_ok() || may_skip, "SORDINI_NO_SKIPS is set, but there is no IPv6 here");
    bound.inspect_err(|error| eprintln!("skipped: no IPv6 here: {error}")).is_ok()
}

#[test]
fn a_wildcard_serves_both_families_and_ipv4_clients_keep_their_address() {
    if !has_ipv6() {
        return;
    }
    for wildcard in ["0.0.0.0:0", "[::]:0"].map(|text| text.parse::<SocketAddr>().unwrap()) {
        let broker = Broker::at(wildcard, Mode::Inline.options());
        assert_eq!(broker.addr.ip(), wildcard.ip());
        for ip in LOOPBACKS {
            echo(&mut TcpStream::connect((ip, broker.addr.port())).unwrap(), b"hello");
        }
        assert_eq!(broker.seen.lock().unwrap().hosts, LOOPBACKS);
    }
}

#[test]
fn a_listener_of_each_family_may_share_a_port() {
    if !has_ipv6() {
        return;
    }
    for ipv6 in [Ipv6Addr::UNSPECIFIED, Ipv6Addr::LOCALHOST] {
        // Another test may take the port in between.
        let binds = || {
            let port = sordini_net::listen("[::]:0".parse().unwrap(), 1).unwrap().1.port();
            let both = [(Ipv4Addr::UNSPECIFIED, port).into(), (ipv6, port).into()];
            Listeners::bind(&both.map(|address| (ListenerId(0), address)), 1).is_ok()
        };
        assert!((0..10).any(|_| binds()), "{ipv6}");
    }
}

fn neither_clients_nor_strangers_keep_a_node_out(mode: Mode) {
    let peers = [(NodeId(1), "127.0.0.1:1".to_owned())].into();
    let broker = Broker::start(Options { peers, connections_max: 60, ..mode.options() });
    let _clients: Vec<_> = (0..70).map(|_| broker.connect()).collect();
    broker.wait("the clients' share", |seen| seen.opened == 20);
    let mut known = broker.connect_as_peer();
    // The echo owes this connection a response, as the core does to a node.
    known.write_all(&frame(b"wait")).unwrap();
    echo(&mut known, b"a node");
    let mut strangers: Vec<_> = (0..100).map(|_| broker.connect_as_peer()).collect();
    echo(&mut broker.connect_as_peer(), b"another node");
    assert_eq!(strangers[0].read(&mut [0]).unwrap(), 0, "the oldest stranger is closed");
    echo(&mut known, b"still there");
    // An echo says nothing about the other network threads.
    broker.wait("all strangers", |seen| seen.opened >= 20 + 102);
    let seen = broker.seen.lock().unwrap();
    assert_eq!(seen.opened, 20 + 102);
    assert!(seen.inside_max <= 60, "{} were open at once", seen.inside_max);
}

fn the_idle_timeout_of_clients_does_not_apply_to_the_peer_port(mode: Mode) {
    let idle_max = Some(Duration::from_millis(20));
    let broker = Broker::start(Options { idle_max, ..mode.options() });
    let mut node = broker.connect_as_peer();
    broker.wait("the node", |seen| seen.opened == 1);
    for _ in 0..3 {
        assert_eq!(broker.connect().read(&mut [0]).unwrap(), 0, "an idle client is closed");
    }
    echo(&mut node, b"still there");
}

in_both_modes!(
    neither_clients_nor_strangers_keep_a_node_out,
    the_idle_timeout_of_clients_does_not_apply_to_the_peer_port,
);
