//! Batches that are longer than the journal's files, which have 1 MiB here.

use super::shares::configure;
use super::*;
use sordini_wire::message::fetch::FetchResponse;

const KAFKA_STORAGE_ERROR: i16 = 56;
const LARGE: (&str, &str) = ("message.max.bytes", "4000000");

fn large(sequence: i32) -> Bytes {
    batch(Codec::None, sequence, &vec![7; 3_000_000])
}

fn longest_journal_file(rig: &Rig) -> usize {
    let files = rig.files.files.iter().filter(|(path, _)| path.starts_with("journal/"));
    files.map(|(_, bytes)| bytes.len()).max().expect("a journal")
}

#[test]
fn a_large_batch_gets_a_journal_file_that_is_deleted_later() {
    let mut rig = Rig::configured(&[LARGE]);
    assert_eq!(rig.produce("t", large(0)), 0);
    assert_eq!(longest_journal_file(&rig), 3 << 20);
    let response: FetchResponse = rig.ask(&fetch("t", 0), FETCH);
    assert_eq!(response.responses[0].partitions[0].records.as_ref().unwrap().len(), large(0).len());
    for sequence in 1..100 {
        assert_eq!(rig.produce("t", batch(Codec::None, sequence, &[0; 4000])), 0);
    }
    rig.turn(Event::Checkpoint);
    rig.pass(11_000);
    assert_eq!(longest_journal_file(&rig), 1 << 20);
    assert_eq!((rig.produce("t", large(100)), &rig.warnings[..]), (0, &[][..]));
}

#[test]
fn a_large_batch_is_refused_if_its_journal_file_would_not_fit() {
    let mut rig = Rig::configured(&[LARGE]);
    rig.now.disk_free = StorageConfig::default().reserve_bytes / 4 * 5 + 4_000_000;
    assert_eq!(rig.produce("t", large(0)), KAFKA_STORAGE_ERROR);
    assert_eq!(rig.produce("t", batch(Codec::None, 0, b"v")), 0);
}

#[test]
fn below_its_feature_level_a_large_batch_is_refused_and_the_setting_warns() {
    let mut rig = Rig::configured(&[LARGE, ("feature.level.max", "3")]);
    assert_eq!(rig.produce("t", large(0)), MESSAGE_TOO_LARGE);
    let [warning] = &rig.warnings[..] else { panic!("{:?}", rig.warnings) };
    assert!(warning.contains("features --upgrade") && warning.contains("journal.file.bytes"));
}

#[test]
fn every_way_to_set_a_size_that_cannot_work_warns_once() {
    let mut rig = Rig::configured(&[("memory.budget.bytes", "268435456")]);
    rig.create("fits", &[("max.message.bytes", "20000000")]);
    rig.create("big", &[("max.message.bytes", "30000000")]);
    assert_eq!(configure(&mut rig, (2, "big"), &[("retention.ms", "1000")]), 0);
    assert_eq!(configure(&mut rig, (2, "fits"), &[("max.message.bytes", "200000000")]), 0);
    assert_eq!(configure(&mut rig, (4, ""), &[("message.max.bytes", "40000000")]), 0);
    rig.create("default", &[]);
    let [created, altered, dynamic] = &rig.warnings[..] else { panic!("{:?}", rig.warnings) };
    assert!(created.contains("topic big") && created.contains("memory.budget.bytes=314217728"));
    assert!(altered.contains("topic fits") && altered.contains("socket.request.max.bytes"));
    assert!(dynamic.starts_with("message.max.bytes=40000000: "));
}
