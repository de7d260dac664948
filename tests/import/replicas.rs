//! The choice among the replicas of several Kafka nodes, and damage to them.

use super::{CLUSTER, segment};
use crate::broker::Broker;
use crate::shell::{Shell, scratch, sordini, text};
use sordini_wire::batch::{Batch, BatchBuilder, Marker};
use sordini_wire::codec::Codec;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

/// A batch for each offset, whose value is its leader epoch.
fn batches(epoch: i32, offsets: Range<i64>) -> Vec<Batch> {
    let batch = |offset| {
        let mut batch = BatchBuilder::new(Codec::None).base_offset(offset).leader_epoch(epoch);
        batch.push(1, None, Some(epoch.to_string().as_bytes()), &[]);
        batch.build_batch()
    };
    offsets.map(batch).collect()
}

/// A node with these segments of `t-0`.
fn node(dir: &Path, id: u32, segments: &[&[Batch]]) -> PathBuf {
    let dir = dir.join(format!("kafka{id}"));
    segments.iter().for_each(|one| segment(&dir.join("t-0"), one[0].base_offset(), one));
    let properties = format!("node.id={id}\ncluster.id={CLUSTER}\n");
    fs::write(dir.join("meta.properties"), properties).expect("written");
    let all = segments.concat();
    let epoch = |batch: &Batch| batch.header().partition_leader_epoch();
    let runs = all.chunk_by(|a, b| epoch(a) == epoch(b));
    let lines: Vec<_> =
        runs.map(|r| format!("{} {}\n", epoch(&r[0]), r[0].base_offset())).collect();
    let epochs = format!("0\n{}\n{}", lines.len(), lines.concat());
    fs::write(dir.join("t-0/leader-epoch-checkpoint"), epochs).expect("written");
    dir
}

/// Changes a byte of a batch in the first segment, whose batches have one size.
fn damage(node: &Path, offset: usize, byte: usize) {
    let path = node.join("t-0/00000000000000000000.log");
    let mut bytes = fs::read(&path).expect("read");
    bytes[offset * batches(0, 0..1)[0].size() + byte] ^= 0x40;
    fs::write(path, bytes).expect("written");
}

/// What the import prints, and a broker on its result; or its error.
fn import(nodes: &[&PathBuf], name: &str, more: &[&str]) -> Result<(String, Shell), String> {
    let data = nodes[0].with_file_name(name);
    let path = |path: &Path| path.to_str().expect("UTF-8").to_owned();
    let mut words = vec!["import".to_owned(), "--data".into(), path(&data)];
    words.extend(nodes.iter().map(|node| path(node)));
    let out = sordini(words.iter().map(String::as_str).chain(more.iter().copied()), "");
    if !out.status.success() {
        return Err(text(&out.stderr));
    }
    let broker = Broker::start(&data, &["--set", "log.retention.ms=-1"]);
    Ok((text(&out.stdout), Shell { broker }))
}

const RECORDS: &str = "consume t --format %o=%v,";

#[test]
fn the_replica_with_the_highest_end_offset_is_taken() {
    let dir = scratch();
    let long = node(dir.path(), 1, &[&batches(0, 0..5)]);
    let short = node(dir.path(), 2, &[&batches(0, 0..2), &batches(0, 2..3)]);
    for (name, nodes) in [("a", [&long, &short]), ("b", [&short, &long])] {
        let (_, shell) = import(&nodes, name, &[]).expect("imported");
        assert_eq!(shell.ok(RECORDS), "0=0,1=0,2=0,3=0,4=0,");
    }
}

#[test]
fn a_longer_replica_is_repaired_from_a_shorter_one() {
    let dir = scratch();
    let long = node(dir.path(), 1, &[&batches(0, 0..5)]);
    let short = node(dir.path(), 2, &[&batches(0, 0..3)]);
    damage(&long, 1, 65);
    let (said, shell) = import(&[&short, &long], "a", &[]).expect("imported");
    assert!(said.contains("offsets 1 to 2 were taken from"), "{said}");
    assert_eq!(shell.ok(RECORDS), "0=0,1=0,2=0,3=0,4=0,");
    // With a wrong length, the rest of the file cannot be read. Only this replica has its end.
    damage(&long, 2, 8);
    let refused = import(&[&short, &long], "b", &[]).err().expect("an error");
    assert!(refused.contains("kafka1") && refused.contains("--skip-damaged"), "{refused}");
    let (_, shell) = import(&[&short, &long], "b", &["--skip-damaged"]).expect("imported");
    assert_eq!(shell.ok(RECORDS), "0=0,1=0,2=0,");
    let whole = node(dir.path(), 3, &[&batches(0, 0..6)]);
    let (_, shell) = import(&[&short, &long, &whole], "c", &[]).expect("imported");
    assert_eq!(shell.ok(RECORDS), "0=0,1=0,2=0,3=0,4=0,5=0,");
}

#[test]
fn a_shorter_compacted_replica_does_not_hide_the_end_of_a_damaged_one() {
    let dir = scratch();
    let long = node(dir.path(), 1, &[&batches(0, 0..6)]);
    let short = node(dir.path(), 2, &[&batches(0, 0..5)]);
    for node in [&long, &short] {
        fs::write(node.join("cleaner-offset-checkpoint"), "0\n1\nt 0 6\n").expect("written");
    }
    (1..4).for_each(|offset| damage(&long, offset, 65));
    let refused = import(&[&short, &long], "a", &[]).err().expect("an error");
    assert!(refused.contains("--skip-damaged"), "{refused}");
}

#[test]
fn a_diverged_replica_gives_only_what_precedes_its_divergence() {
    let dir = scratch();
    let leader = node(dir.path(), 1, &[&[batches(0, 0..2), batches(1, 2..4)].concat()]);
    let deposed = node(dir.path(), 2, &[&batches(0, 0..9)]);
    damage(&leader, 1, 65);
    damage(&leader, 2, 65);
    let refused = import(&[&deposed, &leader], "a", &[]).err().expect("an error");
    assert!(refused.contains("offsets 2 to 2 are lost"), "{refused}");
    let (_, shell) = import(&[&deposed, &leader], "a", &["--skip-damaged"]).expect("imported");
    assert_eq!(shell.ok(RECORDS), "0=0,1=0,3=1,");
}

#[test]
fn a_missing_file_with_an_abort_marker_commits_nothing() {
    let dir = scratch();
    let data = |offset: i64| {
        let batch = BatchBuilder::new(Codec::None).base_offset(offset).leader_epoch(0);
        let mut batch = batch.producer(7, 0, offset as i32 / 2).transactional();
        batch.push(1, None, Some(b"x"), &[]);
        batch.build_batch()
    };
    let end =
        |marker: Marker, at| marker.batch(1, 7, 0, 0).base_offset(at).leader_epoch(0).build_batch();
    let rest = [data(2), end(Marker::Commit, 3), data(4), end(Marker::Commit, 5)];
    let holed = node(dir.path(), 1, &[&[data(0)], &rest]);
    let (said, shell) = import(&[&holed], "a", &[]).expect("imported");
    assert!(said.contains("producer 7 at offset 0 was aborted"), "{said}");
    // In the same epoch, offset 2 may be the rest of that transaction.
    assert_eq!(shell.ok("consume t --committed --format %o,"), "4,");
    let other = node(dir.path(), 2, &[&[data(0), end(Marker::Abort, 1)]]);
    let (_, shell) = import(&[&holed, &other], "b", &[]).expect("imported");
    assert_eq!(shell.ok("consume t --committed --format %o,"), "2,4,");
}

#[test]
fn a_log_that_ends_below_its_high_watermark_is_damaged() {
    let dir = scratch();
    let short = node(dir.path(), 1, &[&batches(0, 0..3)]);
    fs::write(short.join("replication-offset-checkpoint"), "0\n1\nt 0 5\n").expect("written");
    let refused = import(&[&short], "a", &[]).err().expect("an error");
    assert!(refused.contains("ends at 3, but the high watermark is 5"), "{refused}");
    let (_, shell) = import(&[&short], "a", &["--skip-damaged"]).expect("imported");
    assert_eq!(shell.ok(RECORDS), "0=0,1=0,2=0,");
    let lagging = node(dir.path(), 3, &[&batches(0, 0..4)]);
    assert!(import(&[&short, &lagging], "b", &[]).is_err());
    let whole = node(dir.path(), 2, &[&batches(0, 0..5)]);
    let (_, shell) = import(&[&short, &whole], "b", &[]).expect("imported");
    assert_eq!(shell.ok(RECORDS), "0=0,1=0,2=0,3=0,4=0,");
}

#[test]
fn damage_below_the_log_start_offset_does_not_count() {
    let dir = scratch();
    let only = node(dir.path(), 1, &[&batches(0, 0..5)]);
    let start_at = |offset: u32| {
        let lines = format!("0\n1\nt 0 {offset}\n");
        fs::write(only.join("log-start-offset-checkpoint"), lines).expect("written");
    };
    damage(&only, 1, 65);
    start_at(1);
    assert!(import(&[&only], "a", &[]).is_err());
    start_at(2);
    let (_, shell) = import(&[&only], "b", &[]).expect("imported");
    assert_eq!(shell.ok(RECORDS), "2=0,3=0,4=0,");
}
