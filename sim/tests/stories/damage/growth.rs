//! Replicas whose leader has a batch that is corrupt, or longer than their journal files.

use crate::stories::broker::{PRODUCE, produce};
use crate::stories::cold;
use crate::stories::reassignments::reassign;
use crate::stories::trio::{Trio, encode};
use sordini_log::StorageConfig;
use sordini_log::journal::JournalConfig;
use sordini_wire::message::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};

const ADVICE: &str = "sordini topic trim t -p 0 --before 3 --execute";

fn warnings(trio: &Trio, text: &str) -> usize {
    trio.warnings.iter().filter(|what| what.contains(text)).count()
}

fn voters(trio: &Trio, n: usize) -> usize {
    let members = &trio.replica(n).expect("it runs").replicated.replica.hard().configuration;
    members.voters.len() + members.incoming.len()
}

/// A topic whose replicas all have one batch corrupt, and which is reassigned to all nodes.
fn growing(replicas: i16) -> (Trio, usize) {
    let mut trio = Trio::default();
    trio.start(&[0, 1, 2]);
    trio.create(0, "t", replicas);
    (0..5).for_each(|_| _ = trio.write());
    for n in 0..3 {
        let Some(log) = trio.replica(n).map(|partition| partition.log) else { continue };
        let batch_bytes = trio.node(n).expect("it runs").storage().size(log) / 5;
        assert!(trio.disks[n].rot(&format!("t-0/{:020}.log", 0), 3 * batch_bytes - 2, 0x10));
    }
    reassign(&mut trio, &["t"], |_| vec![0, 1, 2]);
    trio.run(21_000);
    let leader = trio.leader().expect("a leader");
    (trio, leader)
}

#[test]
fn a_damaged_partition_stays_writable_and_grows_once_it_is_trimmed() {
    for replicas in [1, 2] {
        let (mut trio, n) = growing(replicas);
        assert_eq!((voters(&trio, n), trio.write()), (replicas as usize, 6));
        assert!(warnings(&trio, ADVICE) > 0);

        let partitions = vec![DeleteRecordsPartition { offset: 3, ..Default::default() }];
        let topic = DeleteRecordsTopic { name: "t".into(), partitions, ..Default::default() };
        let request =
            DeleteRecordsRequest { topics: vec![topic], timeout_ms: 1000, ..Default::default() };
        trio.request(n, encode(&request, 2));
        trio.run(10_000);
        assert_eq!((voters(&trio, n), trio.write()), (3, 7));
    }
}

#[test]
fn a_damaged_single_replica_stays_writable_after_a_restart() {
    let (mut trio, n) = growing(1);
    trio.kill(&[n]);
    trio.warnings.clear();
    trio.start(&[n]);
    trio.run(15_000);
    assert_eq!((voters(&trio, n), trio.write()), (1, 6));
    assert!(warnings(&trio, ADVICE) > 0);
    reassign(&mut trio, &["t"], |_| vec![n as i32]);
    trio.run(5000);
    assert_eq!(trio.write(), 7);
}

/// Restarts a node with journal files of 64 KiB.
fn shrink_journal(trio: &mut Trio, n: usize) {
    let journal =
        JournalConfig { file_bytes: 64 << 10, group_bytes_max: 16 << 10, ..cold().journal };
    trio.kill(&[n]);
    trio.storage = Some(StorageConfig { journal, ..cold() });
    trio.start(&[n]);
}

fn write_large(trio: &mut Trio, leader: usize) {
    trio.request(leader, encode(&produce("t", &[7; 100_000], -1, 1000), PRODUCE));
}

#[test]
fn learners_with_smaller_journal_files_become_voters() {
    let storage = Some(StorageConfig { cache_bytes_max: 1 << 20, ..cold() });
    let mut trio = Trio::default();
    trio.storage = storage;
    trio.start(&[0, 1, 2]);
    trio.create(0, "t", 1);
    let leader = trio.leader().expect("a leader");
    (0..3).filter(|n| *n != leader).for_each(|n| shrink_journal(&mut trio, n));
    trio.write();
    write_large(&mut trio, leader);
    reassign(&mut trio, &["t"], |_| vec![0, 1, 2]);
    trio.run(5000);
    assert_eq!((voters(&trio, leader), trio.write()), (3, 3));
}

#[test]
fn a_follower_stores_a_batch_beyond_its_journal_files() {
    let mut trio = Trio::founded();
    let leader = trio.leader().expect("a leader");
    let small = (leader + 1) % 3;
    shrink_journal(&mut trio, small);
    write_large(&mut trio, leader);
    assert_eq!(trio.write(), 3);
    trio.run(1000);
    trio.kill(&[small]);
    trio.start(&[small]);
    assert_eq!(trio.replica(small).expect("it runs").end().0, 3);
}
