//! A secured cluster under load goes from the previous release to this build, back, and forth
//! again. `SORDINI_PREVIOUS` names the binary of that release; `.ci/nightly upgrade` builds it.
//! With `SORDINI_PROGRAM`, the nodes run that binary instead of this build.

use crate::cluster::PROGRAM;
use crate::process::{DEADLINE, until};
use crate::secured_cluster::SecuredCluster;
use sordini_client::producer::Transaction;
use sordini_client::{Cluster, Producer, ProducerConfig, Record, Result, Str, group_offsets};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::thread::{self, JoinHandle};
use std::time::Duration;

const PARTITIONS: u64 = 3;
const PAUSE: Duration = Duration::from_millis(10);

/// A client that works until it is told to finish, or dropped.
struct Load<T> {
    /// Acknowledged operations. The thread runs for as long as this is shared.
    done: Arc<AtomicU64>,
    thread: JoinHandle<T>,
}

impl<T: Send + 'static> Load<T> {
    fn start(client: Cluster, work: fn(Cluster, &Arc<AtomicU64>) -> T) -> Load<T> {
        let done = Arc::new(AtomicU64::new(0));
        let shared = done.clone();
        Load { done, thread: thread::spawn(move || work(client, &shared)) }
    }

    #[track_caller]
    fn advances(&self) {
        let goal = self.done.load(SeqCst) + PARTITIONS;
        until("acknowledgements", || {
            assert!(!self.thread.is_finished(), "a client has failed");
            self.done.load(SeqCst) >= goal
        });
    }

    fn finish(self) -> T {
        drop(self.done);
        self.thread.join().expect("the client has not failed")
    }
}

/// The numbers of a load's operations.
fn operations(done: &Arc<AtomicU64>) -> impl Iterator<Item = u64> {
    (0..).take_while(|_| Arc::strong_count(done) > 1).inspect(|_| thread::sleep(PAUSE))
}

/// One idempotent producer writes numbers, and never sees an error. Returns how many.
fn produce(client: Cluster, done: &Arc<AtomicU64>) -> u64 {
    let config = ProducerConfig { idempotent: true, timeout: DEADLINE, ..Default::default() };
    let mut producer = Producer::new(client, "orders", config).expect("a producer");
    for n in operations(done) {
        let value = n.to_string();
        let record = Record::new(value.as_bytes()).with_partition((n % PARTITIONS) as i32);
        producer.send(record).and_then(|()| producer.flush()).expect("it is acknowledged");
        done.fetch_add(1, SeqCst);
    }
    done.load(SeqCst)
}

/// Commits offsets, and reads each one back before it commits the next.
fn commit_offsets(mut client: Cluster, done: &Arc<AtomicU64>) {
    let (group, partition) = (Str::from("readers"), (Str::from("orders"), 0));
    for n in operations(done).map(|n| n as i64) {
        let found = client.with_retries(DEADLINE, |client| {
            let groups = BTreeSet::from([group.clone()]);
            group_offsets::committed(client, groups, DEADLINE)?.remove(&group).expect("the group")
        });
        let found = found.expect("its offsets");
        assert_eq!(found.get(&partition).map_or(-1, |found| found.offset), n - 1);
        let offsets = BTreeMap::from([(partition.clone(), n)]);
        let commit = |client: &mut Cluster| group_offsets::set(client, &group, &offsets, DEADLINE);
        client.with_retries(DEADLINE, commit).expect("it is acknowledged");
        done.fetch_add(1, SeqCst);
    }
}

/// Writes a number to all partitions in a transaction. Every third is left for the next to abort.
/// Returns whether each was committed, where that is known.
fn transact(mut client: Cluster, done: &Arc<AtomicU64>) -> Vec<Option<bool>> {
    let begin = |client: &mut Cluster| {
        client.with_retries(DEADLINE, |client| Transaction::begin(client, "teller", DEADLINE))
    };
    let attempt = |client: &mut Cluster, n: u64, commits: bool| -> Result<()> {
        let transaction = begin(client)?;
        let config =
            ProducerConfig { transaction: Some(transaction.clone()), ..Default::default() };
        let mut producer = Producer::new(&mut *client, "payments", config)?;
        for partition in 0..PARTITIONS as i32 {
            producer.send(Record::new(n.to_string().as_bytes()).with_partition(partition))?;
        }
        producer.close()?;
        if commits { transaction.commit(client) } else { Ok(()) }
    };
    let outcome = |n: u64| {
        let commits = !n.is_multiple_of(3);
        let is_acknowledged = attempt(&mut client, n, commits).is_ok();
        done.fetch_add(u64::from(commits && is_acknowledged), SeqCst);
        (is_acknowledged || !commits).then_some(commits)
    };
    let outcomes = operations(done).map(outcome).collect();
    // This ends the last one, and waits for its markers.
    begin(&mut client).expect("a coordinator");
    outcomes
}

fn numbers(cluster: &SecuredCluster, topic: &str, partition: u64) -> Vec<u64> {
    let read = cluster.ok(1, &format!("consume {topic} --partition {partition} --committed"), "");
    read.lines().map(|line| line.parse().expect("a number")).collect()
}

/// A share group gets a new record, and no older one but the last, which a failover may repeat.
fn pass_job(cluster: &SecuredCluster, id: usize, job: &str) {
    cluster.ok(id, "produce jobs", &format!("{job}\n"));
    until("the job", || {
        let jobs = cluster.ok(id, "consume jobs --share workers", "");
        assert!(jobs.lines().count() <= 2, "{jobs}");
        jobs.lines().any(|line| line == job)
    });
}

#[test]
#[ignore = "needs a build of the previous release: run .ci/nightly upgrade"]
fn nothing_acknowledged_is_lost_in_an_upgrade_and_a_rollback() {
    let previous = PathBuf::from(std::env::var_os("SORDINI_PREVIOUS").expect("SORDINI_PREVIOUS"));
    let current = PathBuf::from(std::env::var_os("SORDINI_PROGRAM").unwrap_or(PROGRAM.into()));
    let settings = ["offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3"];
    let settings = settings.map(|setting| format!("--set={setting}"));
    let mut cluster = SecuredCluster::found_with(previous.clone(), |_, _| settings.to_vec());
    let mut topics = vec!["orders".to_owned(), "payments".to_owned()];
    for topic in &topics {
        cluster.ok(1, &format!("topic create {topic} --partitions {PARTITIONS} --replicas 3"), "");
    }
    cluster.ok(1, "topic create jobs --replicas 3", "");
    cluster.ok(1, "group config workers --set share.auto.offset.reset=earliest", "");
    let producer = Load::start(cluster.client(1), produce);
    let committer = Load::start(cluster.client(2), commit_offsets);
    let teller = Load::start(cluster.client(3), transact);
    let all_advance = || {
        producer.advances();
        committer.advances();
        teller.advances();
    };

    all_advance();
    for (round, program) in [&current, &previous, &current].into_iter().enumerate() {
        cluster.program.clone_from(program);
        for id in 1..=3 {
            cluster.ok(id, &format!("cluster check --can-stop {id} --wait 60"), "");
            // In each round one node is killed, so that the other build recovers its journal.
            if id == round + 1 {
                cluster.kill(id);
            }
            cluster.stop(id);
            // The other two are the majority now, and the node must catch up with all this.
            let topic = format!("step-{round}-{id}");
            cluster.ok(id % 3 + 1, &format!("topic create {topic} --replicas 3"), "");
            cluster.ok(id % 3 + 1, &format!("produce {topic}"), "7\n");
            pass_job(&cluster, id % 3 + 1, &topic);
            topics.push(topic);
            all_advance();
            cluster.restart(id, &settings);
            all_advance();
        }
    }
    assert!(cluster.ok(1, "cluster features --upgrade", "").starts_with("Raised"));
    pass_job(&cluster, 1, "raised");
    all_advance();
    let (produced, (), outcomes) = (producer.finish(), committer.finish(), teller.finish());

    let committed = numbers(&cluster, "payments", 0);
    for partition in 0..PARTITIONS {
        let expected: Vec<u64> = (partition..produced).step_by(PARTITIONS as usize).collect();
        assert_eq!(numbers(&cluster, "orders", partition), expected, "orders-{partition}");
        assert_eq!(numbers(&cluster, "payments", partition), committed, "payments-{partition}");
    }
    assert!(committed.is_sorted_by(|a, b| a < b), "{committed:?}");
    for (n, outcome) in (0..).zip(&outcomes) {
        assert!(outcome.is_none_or(|is| is == committed.contains(&n)), "transaction {n}");
    }
    for topic in &topics[2..] {
        assert_eq!(numbers(&cluster, topic, 0), [7], "{topic}");
    }
    cluster.ok(1, "cluster check --wait 60", "");
    for id in 1..=3 {
        cluster.stop(id);
        let data = cluster.dir().join(id.to_string());
        let checked = Command::new(&current).arg("check").arg(data).output().expect("it runs");
        assert!(checked.status.success(), "node {id}: {checked:?}");
    }
    println!("{produced} records, {} of {} transactions", committed.len(), outcomes.len());
}
