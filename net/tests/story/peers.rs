//! Connections between nodes, with a slow name server, silent addresses and too few descriptors.

use super::{BROKER, Came, Client, PEER_PORT, Play, Server, Stage, doze, draw, repeats};
use crate::echo::frame;
use crate::{PATIENCE, options};
use madsim::net::TcpListener;
use madsim::time::{Duration, Instant, sleep};
use sordini_core::seam::NodeId;
use sordini_net::{Environment, Options, peer_descriptors};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::sync::Notify;

const PEER: NodeId = NodeId(2);
const SECOND: Duration = Duration::from_secs(1);

/// A broker that keeps one connection to the node `peer.test`.
fn dialling(stage: &Stage, options: Options) -> Server {
    let peers = [(PEER, "peer.test:9093".to_owned())].into();
    let mut play = Play::new(Options { peers, ..options });
    play.echo.dials = Some(PEER);
    stage.serve(play)
}

fn publish(addresses: &[[u8; 4]]) {
    let addresses = addresses.iter().copied().map(IpAddr::from).collect();
    Environment::with(|host| host.names.insert("peer.test".into(), addresses));
}

/// A node that accepts connections, and closes the current one when it is notified.
fn start_peer(stage: &Stage, ip: [u8; 4]) -> Arc<Notify> {
    let hang_up = Arc::new(Notify::new());
    let told = hang_up.clone();
    drop(stage.node(ip).spawn(async move {
        let listener = TcpListener::bind(SocketAddr::from((ip, 9093))).await.expect("it is free");
        while let Ok(_connection) = listener.accept().await {
            told.notified().await;
        }
    }));
    hang_up
}

/// Waits for the broker's `n`th connection to its peer.
async fn connects(server: &Server, n: usize, within: Duration) {
    let start = Instant::now();
    server.wait("a connection to the peer", |seen| seen.dialled == n).await;
    assert!(start.elapsed() <= within, "connection {n} took {:?}", start.elapsed());
}

async fn round_trip(client: &mut Client) {
    let (mut writer, mut reader) = client.halves();
    assert!(writer.send(&frame(b"ping"), 0).await);
    assert_eq!(reader.expect(&frame(b"ping"), PATIENCE).await, Came::All);
}

/// Opens connections that stay idle.
async fn idle(stage: &Stage, ip: [u8; 4], port: &'static str, count: u64) -> Vec<Client> {
    let far = stage.clone();
    let connect = stage.node(ip).spawn(async move {
        doze(10_000..20_000).await;
        let mut all = Vec::new();
        for n in 0..count {
            all.push(Client::connect_to(&far, port, format!("idle {n}")).await.expect("queued"));
        }
        all
    });
    connect.await.expect("the clients' task")
}

/// Another node connects, and is served within that time.
async fn node_is_served(stage: Stage, within: Duration) {
    let far = stage.clone();
    let node = stage.node([10, 0, 0, 3]).spawn(async move {
        let start = Instant::now();
        let mut node = Client::connect_to(&far, PEER_PORT, "node".into()).await.expect("queued");
        round_trip(&mut node).await;
        assert!(start.elapsed() <= within, "it took {:?}", start.elapsed());
    });
    node.await.expect("the node's task");
}

#[test]
fn a_slow_name_server_delays_only_the_first_connection() {
    const LOOKUP: Duration = Duration::from_secs(5);
    repeats("slow name server", |stage| async move {
        Environment::with(|host| host.lookup_time = LOOKUP);
        publish(&[[10, 0, 0, 2]]);
        let (hang_up, server) = (start_peer(&stage, [10, 0, 0, 2]), dialling(&stage, options()));
        let far = stage.clone();
        let client = stage.node([10, 0, 1, 1]).spawn(async move {
            doze(10_000..20_000).await;
            let mut client = Client::connect(&far, "client".into()).await.expect("it is there");
            for _ in 0..10 {
                round_trip(&mut client).await;
            }
        });
        connects(&server, 1, LOOKUP + SECOND).await;
        assert!(client.is_finished(), "the lookup kept a client waiting");
        for n in 2..6 {
            doze(100_000..3_000_000).await;
            hang_up.notify_one();
            connects(&server, n, SECOND).await;
        }
        // The name server forgets the name, and then has it at another address.
        Environment::with(|host| host.names.clear());
        sleep(2 * LOOKUP).await;
        hang_up.notify_one();
        connects(&server, 6, SECOND).await;
        Environment::with(|host| host.silent.insert([10, 0, 0, 2].into()));
        let _moved = start_peer(&stage, [10, 0, 0, 9]);
        publish(&[[10, 0, 0, 9]]);
        hang_up.notify_one();
        connects(&server, 7, 2 * LOOKUP + 3 * SECOND).await;
        assert_eq!(Environment::with(|host| host.lookups_max), 1, "lookups have piled up");
    });
}

#[test]
fn silent_addresses_are_passed_over_and_then_avoided() {
    repeats("silent first address", |stage| async move {
        let silent: Vec<[u8; 4]> = (0..draw(1..4)).map(|n| [10, 0, 9, n as u8]).collect();
        Environment::with(|host| host.silent.extend(silent.iter().copied().map(IpAddr::from)));
        publish(&[&silent[..], &[[10, 0, 0, 2]]].concat());
        let (hang_up, server) = (start_peer(&stage, [10, 0, 0, 2]), dialling(&stage, options()));
        connects(&server, 1, SECOND * (silent.len() as u32 + 1)).await;
        for n in 2..20 {
            doze(100_000..1_000_000).await;
            hang_up.notify_one();
            connects(&server, n, SECOND / 2).await;
        }
    });
}

#[test]
fn clients_and_strangers_leave_descriptors_for_peers() {
    repeats("descriptors for peers", |stage| async move {
        let limit = draw(60..100) as usize;
        Environment::with(|host| host.descriptors_max = Some(limit));
        publish(&[[10, 0, 0, 2]]);
        let server = dialling(&stage, Options { connections_max: limit, ..options() });
        let _clients = idle(&stage, [10, 0, 1, 1], BROKER, 120).await;
        sleep(SECOND).await;
        let _strangers = idle(&stage, [10, 0, 1, 2], PEER_PORT, draw(0..150)).await;
        node_is_served(stage.clone(), 2 * SECOND).await;
        let _peer = start_peer(&stage, [10, 0, 0, 2]);
        connects(&server, 1, SECOND).await;
        assert_eq!(Environment::with(|host| host.shortages), 0);
        // Strangers are closed in the end, and clients have had all of their share.
        sleep(15 * SECOND).await;
        let open = Environment::with(|host| host.descriptors);
        assert_eq!(open, limit - peer_descriptors(1) + 1);
    });
}

#[test]
fn when_the_system_has_no_descriptors_a_peer_gets_the_next_one() {
    repeats("exhausted descriptors", |stage| async move {
        Environment::with(|host| host.descriptors_max = Some(20));
        let peers = [(PEER, "peer.test:9093".to_owned())].into();
        let _server = stage.serve(Play::new(Options { peers, ..options() }));
        let mut clients = idle(&stage, [10, 0, 1, 1], BROKER, 40).await;
        sleep(SECOND).await;
        assert!(Environment::with(|host| host.shortages) > 0);
        let one_leaves = async {
            doze(100_000..500_000).await;
            drop(clients.remove(0));
        };
        tokio::join!(biased; node_is_served(stage.clone(), 2 * SECOND), one_leaves);
    });
}
