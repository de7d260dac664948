//! The stop lease on three secured nodes. The simulator has its timeouts and faults.

use crate::broker::Broker;
use crate::process::{state, until};
use crate::secured_cluster::SecuredCluster;
use crate::shell::{scratch, sordini, text};
use std::time::{Duration, Instant};

fn waiting(ms: u32) -> Vec<String> {
    vec!["--set".into(), format!("controlled.shutdown.wait.ms={ms}")]
}

fn has_exited(cluster: &SecuredCluster, id: usize) -> bool {
    matches!(state(cluster.pid(id)), None | Some('Z'))
}

#[test]
fn two_nodes_that_are_told_together_stop_in_turn() {
    let mut cluster = SecuredCluster::found(|_, _| waiting(600_000));
    cluster.ok(3, "topic create t --partitions 3 --replicas 3", "");
    cluster.signal(1, "-TERM");
    cluster.signal(2, "-TERM");
    until("the first stop", || has_exited(&cluster, 1) || has_exited(&cluster, 2));
    let (first, second) = if has_exited(&cluster, 1) { (1, 2) } else { (2, 1) };
    cluster.ok(second, "produce t", "a\n");
    cluster.ok(second, "topic create u --replicas 2", "");
    assert!(!has_exited(&cluster, second));
    cluster.restart(first, &waiting(3000));
    until("the second stop", || has_exited(&cluster, second));
    cluster.stop(second);
    cluster.ok(first, "produce t", "b\n");
    assert_eq!(cluster.ok(3, "consume t", "").lines().count(), 2);

    // A node that is needed waits for all its time, and then stops in order.
    let told = Instant::now();
    cluster.stop(first);
    assert!(told.elapsed() >= Duration::from_secs(3));
}

#[test]
fn a_single_broker_needs_no_lease_and_a_check_that_cannot_tell_waits() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &["--set", "controlled.shutdown.wait.ms=600000"]);
    let words = format!("cluster check --can-stop 7 --wait 2 --broker {}", broker.addr);
    let (asked, out) = (Instant::now(), sordini(words.split(' '), ""));
    assert!(!out.status.success() && text(&out.stderr).contains("there is no node 7"));
    assert!(asked.elapsed() >= Duration::from_millis(1500));
    broker.stop();
}
