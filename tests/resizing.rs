//! Nodes join and leave running clusters, by the commands of docs/resizing.md.

use crate::certificates::{AUTHORIZER, block, make_certificates};
use crate::cluster::{PROGRAM, free_ports};
use crate::configured::{Node, alter, bash, command, connect};
use crate::process::until;
use crate::shell::{scratch, text};
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Stdio};

const ADMIN: &str = "security.protocol=SASL_SSL\nssl.truststore.location=DIR/authority.pem\n\
    sasl.mechanism=PLAIN\nsasl.jaas.config=Plain required username=\"admin\" password=\"a\";\n";

/// The ports of five nodes, and the client's settings.
struct Site<'a> {
    dir: &'a Path,
    ports: [u16; 10],
    keys: &'a str,
}

impl Site<'_> {
    fn client(&self, node: usize) -> String {
        format!("127.0.0.1:{}", self.ports[node - 1])
    }

    fn peer(&self, node: usize) -> String {
        format!("127.0.0.1:{}", self.ports[node + 4])
    }

    /// Starts the machine `node` with these options.
    fn launch(&self, node: usize, config: &str, options: &str) -> Node {
        let protocol = if self.keys.is_empty() { "PLAINTEXT" } else { "SASL_SSL" };
        let config = format!("listeners={protocol}://{}\n{config}", self.client(node));
        Node::launch_with(self.dir, &node.to_string(), &config, |serve| {
            serve.args(options.split_whitespace())
        })
    }

    fn joining(&self, id: usize, machine: usize, via: usize) -> String {
        format!("--node {id} --peers {id}@{} --join {}", self.peer(machine), self.peer(via))
    }

    fn attempt(&self, words: &str, input: &str) -> Result<String, String> {
        let brokers = [1, 2, 3, 4].map(|node| self.client(node)).join(",");
        let out = command(self.dir, self.keys, &brokers, words, input);
        if out.status.success() { Ok(text(&out.stdout)) } else { Err(text(&out.stderr)) }
    }

    #[track_caller]
    fn run(&self, words: &str) -> String {
        self.attempt(words, "").unwrap_or_else(|why| panic!("{words}: {why}"))
    }

    #[track_caller]
    fn refuses(&self, words: &str, why: &str) {
        let said = self.attempt(words, "").expect_err(words);
        assert!(said.contains(why), "{said}");
    }

    /// Waits until the cluster has these nodes, and every replica is in place and in sync.
    #[track_caller]
    fn settles_on(&self, nodes: &[u64]) {
        until("a settled cluster", || {
            let Ok(shown) = self.attempt("cluster --json", "") else { return false };
            let shown: Value = serde_json::from_str(&shown).expect("JSON");
            let ids = shown["nodes"].as_array().expect("nodes").iter().map(|node| &node["id"]);
            let amiss = ["without_leader", "incomplete", "moving"];
            ids.eq(nodes) && amiss.iter().all(|what| shown["partitions"][what] == 0)
        });
    }

    /// The nodes with a replica of a topic.
    fn holders(&self, topic: &str) -> Vec<u64> {
        let Ok(shown) = self.attempt(&format!("topic describe {topic} --json"), "") else {
            return Vec::new();
        };
        let shown: Value = serde_json::from_str(&shown).expect("JSON");
        let partitions = shown["partitions"].as_array().expect("partitions").iter();
        let replicas = partitions.flat_map(|one| one["replicas"].as_array().expect("replicas"));
        replicas.filter_map(Value::as_u64).collect::<BTreeSet<_>>().into_iter().collect()
    }

    fn write(&self) {
        self.attempt("produce t", "a\nb\nc\n").expect("it is written");
    }

    #[track_caller]
    fn has_records(&self, count: usize) {
        assert_eq!(self.run("consume t --from beginning").lines().count(), count);
    }
}

#[test]
fn a_single_broker_grows_by_joins_and_shrinks_to_one_node() {
    let scratch = scratch();
    let site = Site { dir: scratch.path(), ports: free_ports(), keys: "" };
    let config = "offsets.topic.num.partitions=3\n";
    let mut single = site.launch(1, config, "");
    single.ready();
    site.run("topic create t --partitions 6 --config replication.factor=3");
    site.write();
    site.run("consume t --group g --from beginning --count 3");
    drop(single);

    let founder = format!("--node 1 --peers 1@{}", site.peer(1));
    let options = [founder, site.joining(2, 2, 1), site.joining(3, 3, 2)];
    let start = |node: usize| site.launch(node, config, &options[node - 1]);
    let nodes = [1, 2, 3].map(start);
    until("three replicas", || site.holders("t") == [1, 2, 3]);
    site.settles_on(&[1, 2, 3]);
    assert_eq!(site.holders("__consumer_offsets"), [1, 2, 3]);

    let duplicate = site.launch(4, "", &site.joining(2, 4, 1)).refusal();
    assert!(duplicate.contains("already has a node 2") && duplicate.contains("--node"));
    site.launch(5, "", "--node 5").ready();
    let foreign = site.launch(5, "", &site.joining(5, 5, 1)).refusal();
    assert!(foreign.contains("Join with an empty directory"), "{foreign}");

    // Node 3 reaches no node that its options name, and node 1's name no other node.
    drop(nodes);
    let [mut one, mut three] = [1, 3].map(start);
    one.ready();
    three.ready();
    let two = start(2);
    site.settles_on(&[1, 2, 3]);
    site.write();

    site.refuses("cluster decommission 1", "--replicas 2");
    site.run("topic alter t --replicas 1");
    site.run("cluster decommission 1");
    one.logs("this node was decommissioned");
    site.run("cluster decommission 2 --throttle 1M");
    two.logs("this node was decommissioned");
    site.refuses("cluster decommission 3", "last node");
    drop((one, two, three));
    assert!(start(1).refusal().contains("this node was decommissioned"));
    let mut three = start(3);
    three.ready();
    site.settles_on(&[3]);
    site.has_records(6);
    assert!(!three.log().contains("cannot connect"), "{}", three.log());
}

#[test]
fn a_secured_cluster_replaces_a_dead_node_by_one_on_another_host() {
    let scratch = scratch();
    let site = Site { dir: scratch.path(), ports: free_ports(), keys: ADMIN };
    make_certificates(site.dir);
    // The manual's commands without the first, for a certificate that names no known host.
    let commands = block("sh", 1).lines().skip(2).collect::<Vec<_>>().join("\n");
    let commands = commands.replace(",IP:127.0.0.1", "").replace("broker", "new");
    assert!(bash(site.dir, &commands).status.success());
    let config = |keystore: &str| {
        format!(
            "{AUTHORIZER}\nsuper.users=User:admin\nsasl.enabled.mechanisms=PLAIN\n\
             listener.name.sasl_ssl.plain.sasl.jaas.config=Plain required user_admin=\"a\";\n\
             security.inter.broker.protocol=SSL\nssl.keystore.location=broker.pem\n\
             ssl.truststore.location=authority.pem\n\
             listener.name.peers.ssl.keystore.location={keystore}\n"
        )
    };
    let peers = [1, 2, 3].map(|node| format!("{node}@{}", site.peer(node))).join(",");
    let start =
        |node| site.launch(node, &config("broker.pem"), &format!("--node {node} --peers {peers}"));
    let mut nodes = [1, 2, 3].map(start);
    nodes.iter_mut().for_each(|node| drop(node.ready()));
    site.run("topic create t --partitions 4");
    site.write();
    let [one, two, three] = nodes;
    drop(three);

    let options = site.joining(4, 4, 1).replace("4@127.0.0.1", "4@localhost");
    let mut four = site.launch(4, &config("new.pem"), &options);
    four.logs("sordini cluster allow localhost");
    site.run("cluster allow localhost"); // sets peer.join.hosts
    four.ready();
    site.run("cluster allow localhost --remove");
    assert!(site.run("cluster decommission 3 --dry-run").contains("4 partitions to reassign"));
    assert_eq!(site.holders("t"), [1, 2, 3]);
    site.run("cluster decommission 3");
    site.settles_on(&[1, 2, 4]);
    site.run("cluster rebalance");
    assert_eq!(site.run("cluster rebalance"), "nothing to move\n");

    // Two nodes are a quorum only if they know each other without node 1.
    drop((one, two, four));
    let (mut two, mut four) = (start(2), site.launch(4, &config("new.pem"), &options));
    two.ready();
    four.ready();
    site.write();
    site.has_records(6);

    // The decommissioned directory stays refused after another has taken its ID.
    site.launch(5, &config("broker.pem"), &site.joining(3, 3, 2)).ready();
    start(3).logs("this node was decommissioned");
}

#[test]
fn a_cordoned_node_gets_nothing_and_a_dead_one_is_replaced() {
    let scratch = scratch();
    let site = Site { dir: scratch.path(), ports: free_ports(), keys: "" };
    let peers = [1, 2, 3, 4].map(|node| format!("{node}@{}", site.peer(node))).join(",");
    let mut nodes = [1, 2, 3, 4].map(|node| {
        let config = if node == 4 { "cordoned.log.dirs=*\n" } else { "" };
        site.launch(node, config, &format!("--node {node} --peers {peers}"))
    });
    let [first, ..] = nodes.each_mut().map(Node::ready);
    site.run("topic create t --partitions 4");
    site.write();
    site.refuses("topic create wide --replicas 4", "1 of them cordoned");
    site.refuses("topic alter t --replicas 4", "not cordoned");
    site.run("cluster rebalance");
    assert_eq!(site.holders("t"), [1, 2, 3]);

    let mut wire = connect(first[0]);
    let wrong = alter(&mut wire, "4", "cordoned.log.dirs", Some("/elsewhere"));
    assert!(wrong.expect_err("another directory").contains("data directory of node 4"));
    alter(&mut wire, "4", "cordoned.log.dirs", Some("")).expect("uncordoned");
    alter(&mut wire, "", "dead.broker.replacement.ms", Some("500")).expect("set");
    let [_one, _two, three, _four] = nodes;
    drop(three);
    until("new replicas", || site.holders("t") == [1, 2, 4]);
    site.has_records(3);
}

#[test]
fn a_cancelled_decommission_ends_its_command_and_restores_the_internal_topics() {
    let scratch = scratch();
    let site = Site { dir: scratch.path(), ports: free_ports(), keys: "" };
    let peers = [1, 2, 3].map(|node| format!("{node}@{}", site.peer(node))).join(",");
    let config = "offsets.topic.num.partitions=3\n";
    let start = |node| site.launch(node, config, &format!("--node {node} --peers {peers}"));
    let mut nodes = [1, 2, 3].map(|node| Some(start(node)));
    nodes.iter_mut().flatten().for_each(|node| drop(node.ready()));
    site.run("topic create t --partitions 3 --replicas 2");
    site.write();
    site.run("consume t --group g --from beginning --count 3");

    // Node 1 is the controller. Node 2 dies in the middle.
    for (node, dies) in [(1, false), (2, true)] {
        // At one byte per second, the node's copy of this topic keeps it from leaving.
        site.run(&format!("topic create slow{node} --partitions 3 --replicas 2"));
        for partition in [0, 1, 2].repeat(3) {
            let produce = format!("produce slow{node} --partition {partition}");
            site.attempt(&produce, &"x".repeat(500_000)).expect("it is written");
        }
        let brokers = [1, 2, 3].map(|node| site.client(node)).join(",");
        let words = format!("cluster decommission {node} --throttle 1 --broker {brokers}");
        let mut waiting = Command::new(PROGRAM);
        let mut waiting = waiting
            .args(words.split(' '))
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .expect("it starts");
        until("smaller internal topics", || site.holders("__consumer_offsets").len() == 2);
        drop(nodes[node - 1].take_if(|_| dies));

        let said = site.run(&format!("cluster decommission {node} --cancel"));
        assert_eq!(said, format!("node {node} stays in the cluster\n"));
        until("the end of the command", || waiting.try_wait().expect("it is there").is_some());
        let waited = waiting.wait_with_output().expect("it has ended");
        let why = text(&waited.stderr);
        assert!(!waited.status.success() && why.contains("was cancelled"), "{why}");

        let addr = nodes[node - 1].get_or_insert_with(|| start(node)).ready()[0];
        alter(&mut connect(addr), "", "reassignment.throttled.rate", None).expect("deleted");
        site.settles_on(&[1, 2, 3]);
        assert_eq!(site.holders("__consumer_offsets"), [1, 2, 3]);
    }
    site.has_records(3);
}
