//! Clusters on which commit b834833 crash-loops after a reassignment start again.
//!
//! Each archive in `data/reassignment` has the directories of three nodes that ran b834833. Topic
//! `t` starts at offset 1, after DeleteRecords.

use crate::cluster::{client, wait_until_whole};
use crate::cluster_disks::three;
use crate::process::{DEADLINE, until};
use crate::wire::Wire;
use sordini_wire::message::alter_partition_reassignments::*;
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::primitive::Str;
use std::net::SocketAddr;
use std::process::Command;

/// Reassigns partition 0 of `t`, and waits until the first of `replicas` leads it.
pub fn reassign(broker: SocketAddr, replicas: &[i32]) {
    let partition =
        ReassignablePartition { replicas: Some(replicas.to_vec()), ..Default::default() };
    let (name, partitions) = (Str::from("t"), vec![partition]);
    let topics = vec![ReassignableTopic { name, partitions, ..Default::default() }];
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    until("the end of the reassignment", || {
        let Ok(mut wire) = Wire::connect(broker, DEADLINE) else { return false };
        let _: Result<AlterPartitionReassignmentsResponse, _> = wire.ask(&request, 0);
        let all = MetadataRequest { topics: None, ..Default::default() };
        wire.ask(&all, 9).is_ok_and(|response: MetadataResponse| {
            let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
            partitions.any(|p| p.replica_nodes == replicas && p.leader_id == replicas[0])
        })
    });
}

fn recovers(name: &str) {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let archive = format!("{}/tests/data/reassignment/{name}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    let tar = Command::new("tar").args(["-xmzf", &archive, "-C"]).arg(scratch.path()).status();
    assert!(tar.expect("tar runs").success(), "{archive}");
    let (mut nodes, listen, start) = three(scratch.path(), &[]);
    let brokers = listen.join(",");
    wait_until_whole(&brokers);
    // Node 3 is the one that failed. It must have the records, then leave and return once more.
    for replicas in [&[3][..], &[1, 2], &[3]] {
        reassign(listen[0].parse().expect("an address"), replicas);
        nodes[2].take().expect("it runs").kill();
        nodes[2] = Some(start(3));
        let read = ["consume", "t", "--from", "beginning", "--format", "%o %v\\n"];
        let read = client(&[&read[..], &["--broker", &brokers]].concat(), "");
        assert_eq!(read, "1 old\n2 old\n3 new\n", "on {replicas:?}");
    }
}

/// Offsets 0 to 2 are one batch. The replicas went from [1] to [1, 2, 3].
#[test]
fn followers_that_panicked_at_a_log_start_inside_a_batch_recover() {
    recovers("start_inside_batch");
}

/// The replicas went from [2, 1, 3] to [2, 1] and back, and node 3 was killed.
#[test]
fn a_node_that_refused_its_journal_after_a_replica_returned_recovers() {
    recovers("replica_returned");
}
