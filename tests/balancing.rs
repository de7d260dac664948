//! The balancer on real nodes, through its commands, its metrics and the console.

use crate::broker::Broker;
use crate::http;
use crate::metrics::{HTTP, page, shown};
use crate::nodes::{Layout, start_all};
use crate::process::until;
use crate::secured_cluster::SecuredCluster;
use crate::shell::{scratch, sordini, text};
use serde_json::{Value, json};
use std::process::Output;
use std::time::Duration;

const QUICK: [&str; 2] = ["--set", "balance.interval.ms=100"];

/// Null if the command has failed.
fn parsed(out: &Output) -> Value {
    serde_json::from_slice(&out.stdout).unwrap_or_default()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The partition and the new replicas of each move.
fn targets(plan: &Value) -> Vec<String> {
    let target = |one: &Value| format!("{} {} {}", one["topic"], one["partition"], one["to"]);
    let mut all = Vec::from_iter(items(&plan["moves"]).iter().map(target));
    all.sort();
    all
}

#[track_caller]
fn fails(out: &Output, why: &str) {
    assert!(!out.status.success() && text(&out.stderr).contains(why), "{out:?}");
}

#[test]
fn a_lost_node_is_replaced_as_explained_once_the_pause_ends() {
    let (dir, layout) = (scratch(), Layout::new(4));
    let args = [&QUICK[..], &HTTP, &["--set", "balance.node.timeout.ms=200"]].concat();
    let mut nodes = start_all(1..=4, |id| layout.start(id, dir.path(), &args));
    let brokers = layout.brokers();
    let run = |words: &str| sordini(words.split(' ').chain(["--broker", &brokers]), "");
    let ask = |words: &str| parsed(&run(&format!("{words} --json")));
    assert_eq!(ask("cluster balance pause")["paused"], true);
    assert!(run("topic create t --partitions 4 --replicas 3").status.success());
    until("a plan without node 4", || {
        let plan = ask("cluster balance explain --without 4");
        plan["executed"] == false && items(&plan["moves"]).len() == 3
    });
    assert_eq!(items(&ask("cluster balance explain --add 2")["after"]).len(), 6);
    fails(&run("cluster balance explain --without 9"), "there is no node 9");

    nodes.pop().expect("node 4").stop();
    until("a rebalance that agrees with the plan", || {
        let (plan, dry) = (ask("cluster balance explain"), ask("cluster rebalance --dry-run"));
        let is_replacement = |one: &Value| one["reason"] == "lost_node";
        items(&plan["moves"]).iter().filter(|one| is_replacement(one)).count() == 3
            && targets(&plan).iter().all(|one| targets(&dry).contains(one))
    });
    let explained = text(&run("cluster balance explain").stdout);
    assert!(
        explained.contains("node 4 -> ") && explained.contains("after the pause"),
        "{explained}"
    );
    let has_left = |one: &Value| !items(&one["replicas"]).contains(&json!(4));
    let moved =
        || items(&ask("topic describe t")["partitions"]).iter().filter(|p| has_left(p)).count();
    assert_eq!(moved(), 1, "nothing moves during the pause");

    assert_eq!(ask("cluster balance resume")["paused"], false);
    until("the replacement", || moved() == 4);
    let history = ask("cluster balance history");
    assert!(items(&history).iter().any(|event| event["mark"]["node"] == 4), "{history}");
    assert!(items(&history).iter().any(|e| e["move"]["reason"] == "lost_node"), "{history}");
    let lost = "sordini_balance_node_marked{peer=\"4\",mark=\"lost\"} 1";
    until("the controller's metrics", || nodes.iter().any(|node| page(node).contains(lost)));
    until("the console's view", || {
        let (_, body) = http::ask(shown(&nodes[0]), "GET /console/balance", "", "");
        let view: Value = serde_json::from_str(&body).unwrap_or_default();
        view["status"]["nodes"][3]["marks"][0]["mark"] == "lost" && view["plan"].is_object()
    });
}

#[test]
fn a_decommission_does_what_its_previews_show_even_during_a_pause() {
    let (dir, layout) = (scratch(), Layout::new(4));
    // No mark or full disk may change the plan on a loaded machine.
    let args = ["--set", "balance.disk.max.percent=100", "--set", "balance.interval.ms=600000"];
    let _nodes = start_all(1..=4, |id| layout.start(id, dir.path(), &args));
    let brokers = layout.brokers();
    let run = |words: &str| sordini(words.split(' ').chain(["--broker", &brokers]), "");
    let ask = |words: &str| parsed(&run(&format!("{words} --json")));
    assert_eq!(ask("cluster balance pause")["paused"], true);
    assert!(run("topic create t --partitions 11 --replicas 2").status.success());
    assert!(run("cluster check --wait 60").status.success());
    until("previews that agree", || {
        let explained = targets(&ask("cluster balance explain --without 4"));
        !explained.is_empty() && explained == targets(&ask("cluster decommission 4 --dry-run"))
    });
    let shown = ask("cluster decommission 4");
    assert!(!targets(&shown).is_empty(), "{shown}");
    until("the replicas that were shown", || {
        let topic = ask("topic describe t");
        items(&shown["moves"]).iter().all(|one| {
            let is_it =
                |p: &Value| p["partition"] == one["partition"] && p["replicas"] == one["to"];
            items(&topic["partitions"]).iter().any(is_it)
        })
    });
}

#[test]
fn a_secured_cluster_reports_a_starved_node_and_demotes_another_while_one_is_down() {
    let mut cluster = SecuredCluster::found(|_, _| QUICK.map(str::to_owned).into());
    cluster.ok(1, "topic create t --partitions 6 --replicas 3", "");
    until("a plan that names the topic", || {
        let plan = parsed(&cluster.run(2, "cluster balance explain --add 1 --json", ""));
        items(&plan["moves"]).iter().any(|one| one["topic"] == "t")
    });
    let has = |issues: &Value, node: i32, kinds: &[&str]| {
        items(issues).iter().any(|i| i["node"] == node && kinds.iter().any(|k| i["kind"] == *k))
    };
    until("a check that names node 3", || {
        for _ in 0..4 {
            cluster.signal(3, "-STOP");
            std::thread::sleep(Duration::from_millis(300));
            cluster.signal(3, "-CONT");
        }
        let found = parsed(&cluster.run(1, "cluster check --json", ""));
        has(&found["problems"], 3, &["node_slow", "node_flapping"])
    });

    cluster.stop(3);
    until("node 2 to lead nothing", || {
        parsed(&cluster.run(1, "cluster demote 2 --json", ""))["leads"] == json!([])
    });
    until("a warning", || {
        has(&parsed(&cluster.run(1, "cluster check --json", ""))["warnings"], 2, &["node_demoted"])
    });
    assert!(cluster.ok(2, "cluster balance", "").contains("demoted"));
    fails(&cluster.run(1, "cluster demote 7", ""), "there is no node 7");
    assert!(cluster.ok(1, "cluster demote 2 --cancel", "").contains("no longer demoted"));
    until("the end of the demotion", || !cluster.ok(1, "cluster balance", "").contains("demoted"));
}

#[test]
fn a_rebalance_by_count_obeys_the_keys_of_topics() {
    let (dir, layout) = (scratch(), Layout::new(2));
    let args = [&QUICK[..], &["--set", "broker.rack=a", "--set", "balance.mode=advise"]].concat();
    let _nodes = start_all(1..=2, |id| layout.start(id, dir.path(), &args));
    let brokers = layout.brokers();
    let run = |words: &str| sordini(words.split(' ').chain(["--broker", &brokers]), "");
    let ok = |words: &str| until(words, || run(words).status.success());
    for (topic, key) in
        [("free", "balance=true"), ("fixed", "balance=false"), ("racked", "leader.racks=a")]
    {
        ok(&format!("topic create {topic} --partitions 2 --replicas 2 --config {key}"));
        ok(&format!("reassignment start {topic}-0=1,2 {topic}-1=1,2"));
    }
    until("a plan that moves only the free topic", || {
        let plan = parsed(&run("cluster rebalance --dry-run --json"));
        !items(&plan["moves"]).is_empty()
            && items(&plan["moves"]).iter().all(|one| one["topic"] == "free")
    });
}

#[test]
fn a_cluster_without_a_balancer_says_why_and_is_still_checked() {
    let (dir, layout) = (scratch(), Layout::new(2));
    let single = Broker::start(&dir.path().join("single"), &[]);
    let args = ["--set", "feature.level.max=3"];
    let early = start_all(1..=2, |id| layout.start(id, dir.path(), &args));
    for (broker, why) in [(&single, "has no balancer"), (&early[0], "level 4")] {
        let address = broker.addr.to_string();
        let run = |words: &str| sordini(words.split(' ').chain(["--broker", &address]), "");
        for words in ["balance explain", "balance pause", "demote 1", "rebalance --by load"] {
            fails(&run(&format!("cluster {words}")), why);
        }
        assert!(run("cluster check --wait 60").status.success());
        assert_eq!(text(&run("cluster rebalance").stdout), "nothing to move\n");
    }
}
