//! Replicas that cannot take a batch of their leader: it is corrupt there, or too large here.

use crate::stories::broker::{PRODUCE, produce};
use crate::stories::reassignments::reassign;
use crate::stories::trio::{Trio, encode};
use sordini_log::StorageConfig;
use sordini_log::journal::JournalConfig;
use sordini_wire::message::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};

fn warnings(trio: &Trio, text: &str) -> usize {
    trio.warnings.iter().filter(|what| what.contains(text)).count()
}

fn voters(trio: &Trio, n: usize) -> usize {
    let members = &trio.replica(n).expect("it runs").replicated.replica.hard().configuration;
    members.voters.len() + members.incoming.len()
}

/// The only replica of `t`, which finds a batch corrupt when it copies it to two new ones.
fn growing() -> (Trio, usize) {
    let mut trio = Trio::default();
    trio.start(&[0, 1, 2]);
    trio.create(0, "t", 1);
    (0..5).for_each(|_| _ = trio.write());
    let n = trio.leader().expect("a leader");
    let batch_bytes = {
        let storage = trio.node(n).expect("it runs").storage();
        storage.size(trio.replica(n).expect("it runs").log) / 5
    };
    assert!(trio.disks[n].rot(&format!("t-0/{:020}.log", 0), 3 * batch_bytes - 2, 0x10));
    reassign(&mut trio, &["t"], |_| vec![0, 1, 2]);
    trio.run(25_000);
    (trio, n)
}

#[test]
fn a_damaged_single_replica_stays_writable_and_grows_once_it_is_trimmed() {
    let (mut trio, n) = growing();
    assert_eq!((voters(&trio, n), trio.write()), (1, 6));
    assert!(warnings(&trio, "sordini topic trim t -p 0 --before 3 --execute") > 0);

    let partitions = vec![DeleteRecordsPartition { offset: 3, ..Default::default() }];
    let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions, ..Default::default() }];
    let request = DeleteRecordsRequest { topics, timeout_ms: 1000, ..Default::default() };
    trio.request(n, encode(&request, 2));
    trio.run(10_000);
    assert_eq!((voters(&trio, n), trio.write()), (3, 7));
}

#[test]
fn it_also_stays_writable_after_a_restart() {
    let (mut trio, n) = growing();
    trio.kill(&[n]);
    trio.start(&[n]);
    assert_eq!((voters(&trio, n), trio.write()), (1, 6));
    reassign(&mut trio, &["t"], |_| vec![n as i32]);
    trio.run(5000);
    assert_eq!(trio.write(), 7);
}

#[test]
fn a_follower_refuses_a_batch_beyond_its_journal_files_until_they_are_larger() {
    let mut trio = Trio::founded();
    let leader = trio.leader().expect("a leader");
    let small = (leader + 1) % 3;
    let restart = |trio: &mut Trio, storage| {
        trio.kill(&[small]);
        trio.storage = storage;
        trio.start(&[small]);
    };
    let cold = crate::stories::cold();
    let journal = JournalConfig { file_bytes: 64 << 10, group_bytes_max: 16 << 10, ..cold.journal };
    restart(&mut trio, Some(StorageConfig { journal, ..cold }));
    trio.request(leader, encode(&produce("t", &[7; 100_000], -1, 1000), PRODUCE));
    assert_eq!(trio.write(), 3);
    trio.run(10_000);
    assert_eq!(trio.replica(small).expect("it runs").end().0, 1);
    assert_eq!(warnings(&trio, "journal.file.bytes=1048576 or more"), 1);

    restart(&mut trio, None);
    assert_eq!(trio.replica(small).expect("it runs").end().0, 3);
}
