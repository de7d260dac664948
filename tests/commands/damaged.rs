//! The commands and the library on a secured cluster whose node 3 had the only replica of a
//! partition, of some groups and of some transactional IDs.

use crate::process::{DEADLINE, until};
use crate::secured_cluster::SecuredCluster;
use crate::shell::text;
use serde_json::{Value, json};
use sordini_client::admin::describe_topic;
use sordini_client::producer::{Partitioner, Transaction};
use sordini_client::{Cluster, Consumer, Producer, ProducerConfig, Record, Start};
use std::time::Duration;

/// Begins a transaction, and writes one record in it.
pub fn open_transaction(client: &mut Cluster, id: &str, topic: &str, partition: i32) {
    let begin = |client: &mut Cluster| Transaction::begin(client, id, Duration::from_secs(900));
    let transaction = Some(client.with_retries(DEADLINE, begin).unwrap());
    let config = ProducerConfig { transaction, timeout: DEADLINE, ..Default::default() };
    let mut producer = Producer::new(client, topic, config).unwrap();
    producer.send(Record::new(b"open").with_partition(partition)).unwrap();
    producer.close().unwrap();
}

struct Damaged {
    cluster: SecuredCluster,
    /// The partition of `t` on each node.
    on: [i32; 3],
}

/// These have the three partitions of a coordinator's topic, in order.
const KEYS: [&str; 3] = ["c", "a", "b"];

impl Damaged {
    /// Each partition of `t` has one record. The coordinators' topics are made by `first_use`.
    fn new(internal: &str, first_use: impl Fn(&SecuredCluster)) -> Damaged {
        let keys = "--set offsets.topic.num.partitions=3 --set group.initial.rebalance.delay.ms=0 \
                    --set transaction.state.log.num.partitions=3";
        let cluster = SecuredCluster::found(|_, _| keys.split(' ').map(String::from).collect());
        let created = cluster.run(1, "topic create t --partitions 3 --replicas 1", "");
        assert!(text(&created.stderr).contains("a single replica on a cluster of 3 nodes"));
        first_use(&cluster);
        cluster.ok(
            1,
            &format!("reassignment start {internal}-0=1 {internal}-1=2 {internal}-2=3"),
            "",
        );
        let topic = cluster.client(1).topic("t", false, DEADLINE).unwrap();
        let on =
            [1, 2, 3].map(|id| topic.partitions.iter().find(|p| p.leader == id).unwrap().index);
        for (node, partition) in (1..).zip(on) {
            cluster.ok(1, &format!("produce t --partition {partition}"), &format!("on{node}\n"));
        }
        Damaged { cluster, on }
    }

    fn stop_node(&mut self) {
        self.cluster.stop(3);
        let mut client = self.cluster.client(1);
        let mut is_offline =
            |c: &mut Cluster| Ok(!describe_topic(c, "t", false)?.has_leader(self.on[2]));
        until("an offline partition", || client.with_retries(DEADLINE, &mut is_offline).unwrap());
    }

    /// Runs a command that must end with `code`, and returns both of its outputs.
    #[track_caller]
    fn run(&self, code: i32, words: &str, input: &str) -> (String, String) {
        let out = self.cluster.run(1, words, input);
        let (shown, said) = (text(&out.stdout), text(&out.stderr));
        assert_eq!(out.status.code(), Some(code), "{words}: {shown}{said}");
        (shown, said)
    }

    /// The output of a command that names `missing`. Its timeout would outlast the test.
    #[track_caller]
    fn incomplete(&self, words: &str, missing: &str) -> String {
        let (shown, said) = self.run(3, &format!("{words} --timeout 9999"), "");
        assert!(said.contains("incomplete") && said.contains(missing), "{words}: {said}");
        shown
    }
}

fn parse(text: &str) -> Value {
    serde_json::from_str(text).expect("JSON")
}

fn sorted(text: &str) -> Vec<&str> {
    let mut lines = Vec::from_iter(text.lines());
    lines.sort_unstable();
    lines
}

/// Each waits a moment for the node, so they do that together.
fn together(checks: &[&(dyn Fn() + Sync)]) {
    std::thread::scope(|scope| checks.iter().for_each(|check| drop(scope.spawn(*check))));
}

#[test]
fn available_partitions_and_groups_are_used_and_the_others_named() {
    let mut site = Damaged::new("__consumer_offsets", |cluster| {
        for group in KEYS {
            cluster.ok(1, &format!("group reset {group} --topic t --to 0 --execute"), "");
        }
        // `d` and `f` have their coordinators on the nodes 2 and 1.
        cluster.ok(1, "group config f --set share.auto.offset.reset=earliest", "");
    });
    site.stop_node();
    let [healthy, _, offline] = site.on;
    let (lost, no_coordinator) = (format!("partition {offline} of t"), "2 of __consumer_offsets");
    let mut consumer = Consumer::default();
    let mut client = site.cluster.client(1);
    consumer.assign_topic(&mut client, "t", Start::Beginning).unwrap();
    assert_eq!(Vec::from_iter(consumer.offline()), [("t".into(), offline)]);
    together(&[
        &|| {
            let shown = parse(&site.incomplete("topic describe t --json", &lost));
            let [up, down] = [healthy, offline].map(|n| &shown["partitions"][n as usize]);
            assert_eq!((&up["next_offset"], &down["next_offset"]), (&json!(1), &Value::Null));
        },
        &|| assert_eq!(sorted(&site.incomplete("consume t", &lost)), ["on1", "on2"]),
        &|| assert_eq!(sorted(&site.incomplete("consume t --group d", &lost)), ["on1", "on2"]),
        &|| assert_eq!(sorted(&site.incomplete("consume t --share f", &lost)), ["on1", "on2"]),
        &|| assert_eq!(site.run(0, &format!("consume t -p {healthy}"), "").0, "on1\n"),
        &|| {
            let plan = parse(&site.incomplete("topic trim t --before end --json", &lost));
            assert_eq!(plan[1]["new_start_offset"], 1);
        },
        &|| assert_eq!(site.incomplete("group reset a --to end", &lost).lines().count(), 3),
        &|| {
            assert!(site.incomplete("topic alter t -r 2 --dry-run", &lost).contains("2 partitions"))
        },
        &|| {
            let all = parse(&site.incomplete("group list --json", no_coordinator));
            let lag = (&all[0]["name"], &all[0]["lag"], &all[0]["lag_unknown"]);
            assert_eq!(lag, (&json!("a"), &json!(2), &json!(1)));
            assert_eq!(all[1]["name"], "c");
        },
        &|| {
            let shown = site.incomplete("group describe a b", no_coordinator);
            assert!(shown.contains("total lag >=2 (unknown in 1 partition)"), "{shown}");
        },
        &|| assert!(site.run(1, "consume t -g b --timeout 9999", "").1.contains(no_coordinator)),
        &|| {
            let listed = parse(&site.run(0, "topic list --json", "").0);
            assert_eq!(
                (&listed[0]["replicas"], &listed[0]["offline_partitions"]),
                (&json!(1), &json!(1))
            );
        },
    ]);
    until("the state of the node", || site.run(0, "cluster", "").0.contains("down, last at "));

    let key_of = |partition: i32| {
        let is_there =
            |key: &String| Partitioner::new(3).partition(Some(key.as_bytes())) == partition as u32;
        (0..).map(|n| format!("k{n}")).find(is_there).unwrap()
    };
    let lines = format!("{}:before\n{}:lost\n{0}:after\n", key_of(healthy), key_of(offline));
    let said = site.run(1, "produce t -k :", &lines).1;
    assert!(said.contains("stopped at line 2, all earlier") && said.contains(&lost), "{said}");
    site.run(0, "produce t --batch-bytes 1", "x\ny\nz\n");

    site.cluster.restart(3, &[]);
    let mut read = String::new();
    until("the records of all partitions", || {
        consumer.poll(&mut client, |record| read += &(text(record.value.unwrap()) + "\n")).unwrap();
        read.lines().count() >= 7
    });
    assert_eq!(sorted(&read), ["before", "on1", "on2", "on3", "x", "y", "z"]);
}

#[test]
fn a_transaction_whose_coordinator_was_lost_is_found_and_aborted() {
    let mut site = Damaged::new("__transaction_state", |cluster| {
        let begin = |client: &mut Cluster| Transaction::begin(client, "a", DEADLINE);
        cluster.client(1).with_retries(DEADLINE, begin).unwrap();
    });
    let [first, second, _] = site.on;
    open_transaction(&mut site.cluster.client(1), "b", "t", first);
    open_transaction(&mut site.cluster.client(1), "c", "t", second);
    site.stop_node();
    let find = format!("transaction find-hanging --topic t:{first},{second} --json");
    let abort = format!("transaction abort --topic t --partition {first} --start-offset 1");
    let verdicts = |shown: &str| {
        let rows = parse(shown).as_array().unwrap().clone().into_iter();
        Value::from_iter(
            rows.map(|row| json!([row["partition"], row["start_offset"], row["verdict"]])),
        )
    };
    let missing = "partition 2 of __transaction_state";
    together(&[
        &|| {
            assert_eq!(
                parse(&site.incomplete("transaction list --open --json", missing))[0]["id"],
                "c"
            )
        },
        &|| assert_eq!(verdicts(&site.incomplete(&find, missing)), json!([[first, 1, "unknown"]])),
        &|| assert!(site.run(1, &format!("{abort} --yes"), "").1.contains("may have committed")),
    ]);

    let recover = "cluster recover --topic __transaction_state --json";
    until("the plan", || parse(&site.run(0, recover, "").0)[0]["down"] == json!([3]));
    let recovered = site.run(0, &format!("{recover} --stopped 3 --execute"), "").0;
    assert_eq!(parse(&recovered)[0]["continues_at"], 0);
    assert_eq!(verdicts(&site.run(0, &find, "").0), json!([[first, 1, "hanging"]]));
    assert!(site.run(1, &abort, "").1.contains("add --yes"));
    site.run(0, &format!("{abort} --yes"), "");
    site.run(0, &format!("produce t -p {first}"), "later\n");
    assert_eq!(site.run(0, &format!("consume t -p {first} --committed"), "").0, "on1\nlater\n");
}
