//! Kafka's keys for a cluster: who belongs to it, and how its nodes authenticate each other.

use crate::certificates::{AUTHORIZER, block, make_certificates};
use crate::cluster::{client, free_ports, wait_until_whole};
use crate::configured::{Node, alter, bash, command, connect};
use crate::http;
use crate::ports::reserve;
use crate::process::until;
use crate::shell::{scratch, text};
use sordini_wire::message::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use std::net::SocketAddr;
use std::path::Path;

/// The addresses of four nodes.
struct Layout([u16; 8]);

impl Layout {
    fn new() -> Layout {
        Layout(free_ports())
    }

    fn client(&self, node: usize) -> String {
        format!("127.0.0.1:{}", self.0[node - 1])
    }

    fn peer(&self, node: usize) -> String {
        format!("127.0.0.1:{}", self.0[node + 3])
    }

    fn servers(&self, nodes: usize) -> String {
        let all: Vec<String> = (1..=nodes).map(|node| self.peer(node)).collect();
        format!("controller.quorum.bootstrap.servers={}\n", all.join(","))
    }

    fn voters(&self) -> String {
        let all = [1, 2, 3].map(|node| format!("{node}@{}", self.peer(node)));
        format!("controller.quorum.voters={}\n", all.join(","))
    }

    /// A file in Kafka's style, with the protocols of the two listeners.
    fn config(&self, node: usize, broker: &str, controller: &str) -> String {
        format!(
            "process.roles=broker,controller\nnode.id={node}\nlisteners=B://{},C://{}\n\
             controller.listener.names=C\ninter.broker.listener.name=B\n\
             listener.security.protocol.map=B:{broker},C:{controller}\n",
            self.client(node),
            self.peer(node)
        )
    }

    fn plain(&self, dir: &Path, node: usize, more: &str) -> Node {
        Node::launch(dir, &node.to_string(), &(self.config(node, "PLAINTEXT", "PLAINTEXT") + more))
    }
}

const ADMIN: &str = "security.protocol=SASL_SSL\nssl.truststore.location=DIR/authority.pem\n\
    sasl.mechanism=PLAIN\nsasl.jaas.config=Plain required username=\"admin\" password=\"a\";\n";

/// SASL_SSL and ACLs for clients; the controller listener has stores of its own.
fn secured(layout: &Layout, node: usize, controller: &str) -> String {
    layout.config(node, "SASL_SSL", controller)
        + AUTHORIZER
        + "\nsuper.users=User:admin\nsasl.enabled.mechanisms=PLAIN\n\
           listener.name.b.plain.sasl.jaas.config=Plain required user_admin=\"a\";\n\
           listener.name.b.ssl.keystore.location=broker.pem\n\
           listener.name.c.ssl.keystore.location=broker.pem\n\
           listener.name.c.ssl.truststore.location=authority.pem\n"
}

#[test]
fn bootstrap_servers_make_one_secured_cluster_that_works_with_a_node_down() {
    let (scratch, layout) = (scratch(), Layout::new());
    let dir = scratch.path();
    make_certificates(dir);
    assert!(bash(dir, &block("sh", 5)).status.success(), "alice has a certificate too");
    let launch = |node: usize| {
        Node::launch(dir, &node.to_string(), &(secured(&layout, node, "SSL") + &layout.servers(3)))
    };
    let run = |node: usize, words: &str, input: &str| {
        let out = command(dir, ADMIN, &layout.client(node), words, input);
        assert!(out.status.success(), "{words}: {}", text(&out.stderr));
        text(&out.stdout)
    };
    let (one, two) = (launch(1), launch(2));
    one.logs(&format!("{} does not respond", layout.peer(3)));
    let greets = |certificate: &str| {
        let greeting = "openssl s_client -tls1_2 -CAfile authority.pem -connect";
        bash(dir, &format!("{greeting} {} {certificate} < /dev/null", layout.peer(1))).status
    };
    let admits_only_nodes = || {
        assert!(greets("-cert broker.crt -key broker.key").success());
        assert!(!greets("").success() && !greets("-cert alice.crt -key alice.key").success());
    };
    admits_only_nodes();
    assert!(!one.is_ready() && !two.is_ready(), "a majority founds no cluster");
    let three = launch(3);
    run(3, "topic create orders --replicas 3", "");
    run(1, "produce orders", "one\n");
    admits_only_nodes();
    one.logs("its certificate matches no host of the cluster");
    assert!(!one.log().contains("without authentication"), "{}", one.log());

    // Two nodes restart without the third: they remember its id.
    drop((one, two, three));
    let (_one, _two) = (launch(1), launch(2));
    run(2, "produce orders", "two\n");
    // An empty node joins.
    std::fs::remove_dir_all(dir.join("3")).expect("its disk is lost");
    let _three = launch(3);
    assert_eq!(run(3, "consume orders", ""), "one\ntwo\n");
}

#[test]
fn a_listed_node_joins_waits_or_is_refused() {
    let (scratch, layout) = (scratch(), Layout::new());
    let dir = scratch.path();
    // Founded by voters; node 3 has the other key, and learns the ids from one running member.
    let one = layout.plain(dir, 1, &layout.voters());
    let three = layout.plain(dir, 3, &layout.servers(3));
    three.logs("waiting for node 2");
    let two = layout.plain(dir, 2, &layout.voters());
    client(&["topic", "create", "t", "--replicas", "3", "--broker", &layout.client(3)], "");
    wait_until_whole(&layout.client(1));
    drop(three);
    let config = layout.config(3, "PLAINTEXT", "PLAINTEXT") + &layout.servers(3) + "node.id=7";
    let said = Node::launch(dir, "wrong", &config).refusal();
    assert!(said.contains("set node.id=3") && !dir.join("wrong/data").exists(), "{said}");
    // A new node waits until the others list it, and they restart one at a time.
    let three = layout.plain(dir, 3, &layout.servers(3));
    let four = layout.plain(dir, 4, &layout.servers(4));
    four.logs(&format!("{} has a different list of nodes", layout.peer(3)));
    assert!(!four.is_ready());
    drop(three);
    let mut nodes = vec![layout.plain(dir, 3, &layout.servers(4))];
    nodes[0].ready();
    for (node, old) in [(1, one), (2, two)] {
        drop(old);
        nodes.push(layout.plain(dir, node, &layout.servers(4)));
        nodes.last_mut().expect("just added").ready();
    }
    until("four nodes", || {
        let shown = client(&["cluster", "--json", "--broker", &layout.client(1)], "");
        shown.contains(&layout.client(4))
    });
    // A limit for all brokers reaches each of them, and does not cut them off from each other.
    let addr = |node| layout.client(node).parse::<SocketAddr>().expect("an address");
    let key = "max.connections.per.ip.overrides";
    // If the controller changes meanwhile, the connection is closed, possibly after the commit.
    until("the limit on node 2", || {
        let _ = alter(&mut connect(addr(4)), "", key, Some("127.0.0.1:0"));
        connect(addr(2)).create("t").is_err() && nodes[2].log().contains("too many connections")
    });
    drop(nodes.remove(0));
    let three = layout.plain(dir, 3, &layout.servers(4));
    // A node accepts, or refuses, a client only after it has caught up through the peer port.
    let _client = connect(addr(3));
    three.logs("too many connections");
}

#[test]
fn only_an_existing_single_broker_is_exempt_and_only_from_membership_refusals() {
    let (scratch, layout) = (scratch(), Layout::new());
    let (dir, at) = (scratch.path(), layout.client(1));
    let foreign = format!("process.roles=broker\ncontroller.quorum.voters=9@{}\n", layout.peer(2));
    let said = layout.plain(dir, 1, &foreign).refusal();
    assert!(said.contains("process.roles=broker,controller"), "{said}");
    // Its own address alone is a single broker.
    let mut node = layout.plain(dir, 1, &layout.servers(1));
    node.ready();
    client(&["produce", "t", "--broker", &at], "kept\n");
    drop(node);
    for keys in [&foreign, &layout.servers(3)] {
        let mut node = layout.plain(dir, 1, keys);
        node.ready();
        node.logs("the data directory belongs to a single broker");
        assert_eq!(client(&["consume", "t", "--broker", &at], ""), "kept\n");
    }
    let said = layout.plain(dir, 1, &format!("{foreign}principal.builder.class=a.B")).refusal();
    assert!(said.contains("principal.builder.class is not supported"), "{said}");
    // Once it has grown into a cluster, it is a single broker no more.
    let nodes = [1, 2, 3].map(|node| layout.plain(dir, node, &layout.voters()));
    wait_until_whole(&at);
    drop(nodes);
    for node in [1, 2] {
        let said = layout.plain(dir, node, &foreign).refusal();
        assert!(said.contains("dedicated controllers"), "{said}");
    }
}

#[test]
fn a_plaintext_peer_port_beyond_loopback_is_warned_of() {
    let (scratch, layout) = (scratch(), Layout::new());
    let everywhere = layout.peer(1).replace("127.0.0.1", "0.0.0.0");
    let config = layout.config(1, "PLAINTEXT", "PLAINTEXT").replace(&layout.peer(1), &everywhere);
    let node = Node::launch(scratch.path(), "1", &(config + &layout.voters()));
    node.logs(&format!("the peer port {everywhere} is open without authentication"));
}

#[test]
fn sasl_between_nodes_is_refused_and_an_open_peer_port_is_warned_of() {
    let (scratch, layout) = (scratch(), Layout::new());
    let dir = scratch.path();
    make_certificates(dir);
    let config = secured(&layout, 1, "PLAINTEXT") + &layout.voters();
    let said = Node::launch(dir, "1", &config).refusal();
    assert!(said.contains("inter.broker.listener.name=B asks for SASL_SSL between"), "{said}");
    let node = Node::launch(dir, "1", &(config + "inter.broker.listener.name=C"));
    node.logs(&format!("the peer port {} is open without authentication", layout.peer(1)));
    let mixed = "listeners=SASL_PLAINTEXT://127.0.0.1:0,PLAINTEXT://127.0.0.1:0\n\
        sasl.enabled.mechanisms=PLAIN";
    let mut node = Node::launch(dir, "mixed", mixed);
    let open = node.ready()[1];
    node.logs(&format!("the listener PLAINTEXT on {open} is open without authentication"));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs 127.0.0.2")]
fn the_inter_broker_listener_secures_the_peer_port_and_its_host_check_can_be_turned_off() {
    let (scratch, layout) = (scratch(), Layout::new());
    let dir = scratch.path();
    make_certificates(dir);
    // The certificate is not for 127.0.0.2, where node 2 is dialled.
    let (first, second) = (layout.peer(1), layout.peer(2).replace(".1:", ".2:"));
    let launch = |node: usize, more: &str| {
        let config = layout.config(node, "SSL", "PLAINTEXT")
            + &format!("controller.quorum.bootstrap.servers={first},{second}\n{more}\n")
            + "listener.name.b.ssl.keystore.location=broker.pem\n\
               listener.name.b.ssl.truststore.location=authority.pem\n";
        Node::launch(dir, &node.to_string(), &config.replace(&layout.peer(2), &second))
    };
    let (one, _two) = (launch(1, ""), launch(2, ""));
    one.logs("not valid for name \"127.0.0.2\"");
    drop(one);
    launch(1, "ssl.endpoint.identification.algorithm=").ready();
}

#[test]
fn the_registry_logs_in_to_a_secured_cluster_of_voters_with_a_node_down() {
    let (scratch, layout) = (scratch(), Layout::new());
    let dir = scratch.path();
    make_certificates(dir);
    let login = dir.join("login");
    std::fs::write(&login, ADMIN.replace("DIR", dir.to_str().expect("UTF-8"))).expect("written");
    let pages = [(); 3].map(|()| reserve());
    let nodes = [1, 2, 3].map(|node| {
        let config = secured(&layout, node, "SSL") + &layout.voters();
        Node::launch_with(dir, &node.to_string(), &config, |serve| {
            let page = pages[node - 1].to_string();
            serve.env("SORDINI_COMMAND_CONFIG", &login).args(["--http", &page, "--http-token", "t"])
        })
    });
    let registers = |node: usize, subject: &str| {
        let (line, body) =
            (format!("POST /subjects/{subject}/versions"), r#"{"schema":"\"int\""}"#);
        until(subject, || {
            http::ask(pages[node], &line, "Authorization: Bearer t\r\n", body).0 == 200
        });
    };
    let mut nodes = Vec::from(nodes);
    nodes.iter_mut().for_each(|node| drop(node.ready()));
    (0..3).for_each(|node| registers(node, &format!("with-{node}")));
    drop(nodes.remove(0));
    (1..3).for_each(|node| registers(node, &format!("without-{node}")));
}

#[test]
fn a_registration_without_the_nodes_login_says_only_that() {
    let (scratch, layout) = (scratch(), Layout::new());
    let dir = scratch.path();
    make_certificates(dir);
    let pages = [(); 3].map(|()| reserve());
    let mut nodes = [1, 2, 3].map(|node| {
        let http = format!("http.address={}\nhttp.token=t\n", pages[node - 1]);
        let config = secured(&layout, node, "SSL") + &layout.voters() + &http;
        Node::launch_with(dir, &node.to_string(), &config, |serve| {
            serve.env_remove("SORDINI_COMMAND_CONFIG")
        })
    });
    nodes.iter_mut().for_each(|node| drop(node.ready()));
    // A node that leads both `_schemas` and its transaction needs no login, but only one can.
    let refusals = pages.map(|page| {
        let (line, body) =
            (format!("POST /subjects/{}/versions", page.port()), r#"{"schema":"\"int\""}"#);
        http::ask(page, &line, "Authorization: Bearer t\r\n", body).1
    });
    let expected = serde_json::json!({
        "error_code": 50001,
        "message": "the other nodes require TLS or SASL, which the schema registry and callers \
                    without a user cannot do; set this node's SORDINI_COMMAND_CONFIG to a client \
                    properties file",
    });
    assert!(refusals.contains(&expected.to_string()), "{refusals:#?}");
    assert!(!refusals.concat().contains("advertise"), "{refusals:#?}");
}

#[test]
fn listeners_are_matched_by_name_whatever_their_order() {
    let (dir, layout, outside) = (scratch(), Layout::new(), free_ports::<3>());
    let mut nodes = [1, 2, 3].map(|node| {
        let inside = format!("IN://{}", layout.client(node));
        let out = format!("OUT://127.0.0.1:{}", outside[node - 1]);
        let listeners = [format!("{inside},{out}"), format!("{out},{inside}"), out];
        let config = format!(
            "node.id={node}\nlisteners={}\n{}\
             listener.security.protocol.map=IN:PLAINTEXT,OUT:PLAINTEXT\n",
            listeners[node - 1],
            layout.voters()
        );
        Node::launch(dir.path(), &node.to_string(), &config)
    });
    for (node, port) in nodes.iter_mut().zip(outside) {
        node.ready();
        let mut wire = connect(SocketAddr::from(([127, 0, 0, 1], port)));
        // The second request creates a topic, which takes the controller.
        let topic = MetadataRequestTopic {
            name: Some(format!("t{port}").as_str().into()),
            ..Default::default()
        };
        for topics in [vec![], vec![topic]] {
            let request = MetadataRequest {
                topics: Some(topics),
                allow_auto_topic_creation: true,
                ..Default::default()
            };
            until("the OUT ports of all nodes", || {
                let mut told: MetadataResponse = wire.ask(&request, 9).expect("a response");
                told.brokers.sort_by_key(|broker| broker.node_id);
                told.brokers.iter().map(|broker| broker.port).eq(outside.map(i32::from))
            });
        }
    }
    nodes[0].logs("node 3 has no listener named IN");
}
