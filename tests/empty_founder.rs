//! The node that founds a cluster starts with an empty disk. It serves only if it has no peers.

use crate::cluster::{client, free_ports, wait_until_whole};
use crate::configured::Node;
use crate::nodes::Layout;
use crate::shell::{scratch, sordini};

/// `membership` gives a node's keys and options from the peer addresses of all nodes.
fn waits_for_its_cluster(membership: fn(&[String; 3]) -> (String, String), waiting: &str) {
    let dir = scratch();
    let ports: [u16; 6] = free_ports();
    let [clients, peers] =
        [0, 3].map(|from| [0, 1, 2].map(|n| format!("127.0.0.1:{}", ports[from + n])));
    let (keys, options) = membership(&peers);
    let start = |node: usize| {
        let config = format!(
            "node.id={node}\nlisteners=PLAINTEXT://{},C://{}\ncontroller.listener.names=C\n{keys}",
            clients[node - 1],
            peers[node - 1]
        );
        let options = options.split_whitespace();
        Node::launch_with(dir.path(), &node.to_string(), &config, |serve| serve.args(options))
    };
    let mut nodes = [1, 2, 3].map(start);
    nodes.iter_mut().for_each(|node| drop(node.ready()));
    let brokers = clients.join(",");
    client(&["topic", "create", "t", "--replicas", "3", "--broker", &brokers], "");
    client(&["produce", "t", "--broker", &brokers], "kept\n");
    drop(nodes);
    std::fs::remove_dir_all(dir.path().join("1/data")).expect("it exists");

    let mut founder = start(1);
    founder.logs(waiting);
    // This takes longer than any wait of the admission for a peer.
    let created = sordini(["topic", "create", "u", "--timeout", "6", "--broker", &clients[0]], "");
    assert!(!created.status.success() && !founder.is_ready(), "it serves alone");

    let _others = [2, 3].map(start);
    founder.ready();
    wait_until_whole(&brokers);
    assert_eq!(client(&["consume", "t", "--broker", &clients[0]], ""), "kept\n");
}

fn numbered(peers: &[String; 3]) -> String {
    [1, 2, 3].map(|node| format!("{node}@{}", peers[node - 1])).join(",")
}

#[test]
fn it_founds_no_second_cluster_with_peers() {
    let membership = |peers: &_| (String::new(), format!("--peers {}", numbered(peers)));
    waits_for_its_cluster(membership, "waiting for node 2");
}

#[test]
fn it_founds_no_second_cluster_with_voters() {
    let membership =
        |peers: &_| (format!("controller.quorum.voters={}", numbered(peers)), String::new());
    waits_for_its_cluster(membership, "waiting for node 2");
}

#[test]
fn it_founds_no_second_cluster_with_addresses_only() {
    let membership = |peers: &[String; 3]| {
        (format!("controller.quorum.bootstrap.servers={}", peers.join(",")), String::new())
    };
    waits_for_its_cluster(membership, "waiting for the nodes of");
}

#[test]
fn it_serves_at_its_first_start_if_it_is_the_only_node() {
    let (dir, layout) = (scratch(), Layout::new(1));
    let _node = layout.start(1, dir.path(), &[]);
    let broker = layout.brokers();
    client(&["topic", "create", "t", "--broker", &broker], "");
    client(&["produce", "t", "--broker", &broker], "kept\n");
    assert_eq!(client(&["consume", "t", "--broker", &broker], ""), "kept\n");
}
