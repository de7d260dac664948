//! Restores and take-overs of an object store that has lost objects, or that is still in use.

use super::bucket::{TIERED, await_recovery_point, files, start, url};
use super::losses::{connect, transfer};
use super::{check, ok, run};
use crate::process::until;
use crate::shell::{Shell, scratch, text};
use crate::tiers::partition;
use bytes::{Bytes, BytesMut};
use sordini_core::chunk::ChunkBuilder;
use sordini_core::metadata::remote::{
    ChunkName, CutEntry, CutHeader, Heartbeat, Rollback, Stale, partition_prefix,
};
use sordini_core::metadata::{Metadata, PartitionId};
use sordini_log::Offset;
use sordini_wire::batch::Batch;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

/// Each batch gets a segment, so all but the last become chunks.
const SMALL: &str = "--config internal.segment.bytes=100";

/// The newest recovery point of a bucket.
struct Point {
    path: PathBuf,
    header: CutHeader,
    index: BTreeMap<PartitionId, CutEntry>,
    metadata: Bytes,
}

impl Point {
    fn read(dir: &Path) -> Point {
        let (path, bytes) = points(dir).pop_last().expect("a recovery point");
        let mut bytes = Bytes::from(bytes);
        let header = CutHeader::decode(&bytes.split_to(CutHeader::BYTES as usize)).expect("intact");
        let (mut entries, mut index) = (bytes.split_to(header.index.0 as usize), BTreeMap::new());
        while !entries.is_empty() {
            index.extend([CutEntry::take(&mut entries).expect("an entry")]);
        }
        Point { path, header, index, metadata: bytes }
    }

    fn place(&self, topic: &str) -> PartitionId {
        (Metadata::given(&self.metadata).expect("metadata").topic(topic).expect("the topic").id, 0)
    }

    /// The files of a topic's chunks and tails.
    fn objects(&self, dir: &Path, topic: &str) -> Vec<PathBuf> {
        let place = self.place(topic);
        self.index[&place].objects(place).map(|(key, _)| dir.join("bucket").join(key)).collect()
    }

    fn write(mut self) {
        let mut index = BytesMut::new();
        self.index.iter().for_each(|(place, entry)| entry.put(*place, &mut index));
        self.header.index = (index.len() as u64, crc32(&index));
        let bytes = [self.header.encode(), index.freeze(), self.metadata].concat();
        fs::write(self.path, bytes).expect("written");
    }
}

fn crc32(bytes: &[u8]) -> u32 {
    let mut crc = flate2::Crc::new();
    crc.update(bytes);
    crc.sum()
}

fn points(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = files(&dir.join("bucket/cuts/points"));
    all.retain(|path, _| !path.to_string_lossy().contains('#'));
    all
}

/// Writes a batch for each value, and waits until all but the last are chunks.
fn produce(source: &Shell, topic: &str, values: &[&str]) {
    for value in values {
        source.fed(&format!("produce {topic}"), &format!("{value}\n"));
    }
    until("the uploads", || {
        let found = partition(&source.ok(&format!("topic describe {topic} --json")));
        let tiered = found["last_tiered_offset"].as_i64().unwrap_or(-1);
        Some(tiered + 2) >= found["next_offset"].as_i64()
    });
}

/// Ends a broker, and leaves only a recovery point that has everything.
fn lose(dir: &Path, source: Shell) -> Point {
    await_recovery_point(dir);
    source.broker.kill();
    let newest = Point::read(dir);
    points(dir).keys().filter(|path| **path != newest.path).for_each(|path| remove(path));
    newest
}

fn remove(path: &Path) {
    fs::remove_file(path).or_else(|_| fs::remove_dir_all(path)).expect("removed");
}

fn put_back(files: &BTreeMap<PathBuf, Vec<u8>>) {
    for (path, bytes) in files {
        fs::create_dir_all(path.parent().expect("a directory")).expect("created");
        fs::write(path, bytes).expect("written");
    }
}

fn copy(dir: &Path, from: &str, to: &str) {
    let copied = Command::new("cp").args(["-a", from, to]).current_dir(dir).status();
    assert!(copied.expect("cp runs").success());
}

fn restore(dir: &Path, name: &str, options: &[&str]) -> Output {
    run("restore", Path::new(&url(dir)), &dir.join(name), options)
}

fn take_over(dir: &Path, from: &Path, name: &str, options: &[&str]) -> Output {
    run("restore", from, &dir.join(name), &[&["--take-over", &url(dir)], options].concat())
}

#[track_caller]
fn refused(output: &Output, parts: &[&str]) {
    assert!(!output.status.success(), "{}", text(&output.stdout));
    says(&text(&output.stderr), parts);
}

#[track_caller]
fn says(said: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| said.contains(part)), "expected {parts:?} in {said}");
}

fn claims(dir: &Path) -> Vec<u64> {
    let number = |path: PathBuf| path.file_name()?.to_str()?.parse().ok();
    files(&dir.join("bucket/owner")).into_keys().filter_map(number).collect()
}

#[test]
fn a_lost_object_costs_only_its_own_records() {
    let scratch = scratch();
    let (dir, source) = (scratch.path(), start(scratch.path(), "source"));
    for topic in ["missing", "empty", "corrupt", "middle"] {
        source.ok(&format!("topic create {topic} {TIERED} {SMALL}"));
        produce(&source, topic, &["a", "b", "c"]);
    }
    // No tail has the second record then.
    produce(&source, "middle", &["d"]);
    let point = lose(dir, source);
    let object = |topic, at: usize| point.objects(dir, topic).remove(at);
    remove(&object("missing", 2));
    remove(&object("middle", 1));
    fs::write(object("empty", 2), "").expect("written");
    let mut bytes = fs::read(object("corrupt", 2)).expect("read");
    bytes[30] ^= 1;
    fs::write(object("corrupt", 2), bytes).expect("written");

    let before = files(&dir.join("bucket"));
    refused(&restore(dir, "new", &["--force"]), &["--skip-damaged", "2 of missing-0 (up to 1 "]);
    let losses = ["2 to 2 of missing-0", "2 of empty-0", "2 of corrupt-0", "1 to 1 of middle-0"];
    says(&ok(&restore(dir, "new", &["--force", "--skip-damaged", "--dry-run"])), &losses);
    assert!(files(&dir.join("bucket")) == before && !dir.join("new").exists());

    let output = restore(dir, "new", &["--force", "--skip-damaged"]);
    says(&ok(&output), &["feature level 4", "sordini store clean"]);
    [&output.stderr, &output.stdout].into_iter().for_each(|said| says(&text(said), &losses));
    check(&dir.join("new"));
    let new = start(dir, "new");
    assert_eq!(new.ok("consume empty"), "a\nb\n");
    new.fed("produce missing", "d\n");
    await_recovery_point(dir);
    assert_eq!(new.ok("consume missing --format %o%v,"), "0a,1b,3d,");
    assert_eq!(new.ok("consume corrupt"), "a\nb\n");
    assert_eq!(new.ok("consume middle --format %o%v,"), "0a,2c,3d,");
    new.ok(&format!("backup {}/backup", dir.display()));
    ok(&run("restore", &dir.join("backup"), &dir.join("copy"), &[]));
    assert_eq!(start(dir, "copy").ok("consume middle --format %o%v,"), "0a,2c,3d,");
}

#[test]
fn an_older_point_makes_up_for_a_lost_object_or_shows_what_is_later() {
    let scratch = scratch();
    let (dir, source) = (scratch.path(), start(scratch.path(), "source"));
    source.ok(&format!("topic create events {TIERED} {SMALL}"));
    produce(&source, "events", &["a"]);
    await_recovery_point(dir);
    let mut older = files(&dir.join("bucket/cuts"));
    older.retain(|path, _| !path.ends_with("heartbeat") && !path.to_string_lossy().contains('#'));
    produce(&source, "events", &["b", "c", "d"]);
    let point = lose(dir, source);
    put_back(&older);

    let objects = point.objects(dir, "events");
    remove(&objects[0]);
    let said = ok(&restore(dir, "filled", &["--read-only"]));
    assert!(!said.contains("LOST") && !said.contains("NOT THE NEWEST"), "{said}");
    assert_eq!(start(dir, "filled").ok("consume events"), "a\nb\nc\nd\n");

    remove(&objects[3]);
    let said = ok(&restore(dir, "older", &["--read-only"]));
    says(&said, &["NOT THE NEWEST", "NOT RESTORED", "events-0: offsets 1 to 3"]);
    assert_eq!(start(dir, "older").ok("consume events"), "a\n");

    points(dir).keys().filter(|path| !older.contains_key(*path)).for_each(|path| remove(path));
    let said = ok(&restore(dir, "chunks", &["--read-only", "--dry-run"]));
    says(&said, &["is missing or corrupt", "about 2 records", "events-0: offsets 1 to 2\n"]);
}

#[test]
fn no_lost_object_lets_an_old_directory_take_later_records_away() {
    let scratch = scratch();
    let (dir, source) = (scratch.path(), start(scratch.path(), "source"));
    source.ok(&format!("topic create events {TIERED} {SMALL} --config local.retention.ms=1"));
    produce(&source, "events", &["a", "b", "c"]);
    until("the local retention", || !dir.join(format!("source/events-0/{:020}.log", 1)).exists());
    lose(dir, source);
    copy(dir, "source", "old");
    let source = start(dir, "source");
    produce(&source, "events", &["d", "e"]);
    let point = lose(dir, source);
    let inside = |path: &Path| path.strip_prefix(dir).expect("it is inside").to_owned();
    let (chunk, old) = (inside(&point.objects(dir, "events")[1]), &dir.join("old"));
    let losses =
        [chunk.clone(), inside(&point.path), "bucket/cuts/points".into(), "bucket/owner".into()];
    std::thread::scope(|scope| {
        for (number, lost) in losses.iter().enumerate() {
            scope.spawn(move || {
                let site = &dir.join(number.to_string());
                fs::create_dir(site).expect("created");
                copy(site, "../bucket", "bucket");
                copy(site, "../old", "old");
                remove(&site.join(lost));
                let output = take_over(site, &site.join("old"), "new", &[]);
                refused(&output, &["has later records of events-0", "--force"]);
                assert!(!claims(site).contains(&2) && !site.join("new").exists());
            });
        }
    });

    remove(&dir.join(chunk));
    let said = ok(&take_over(dir, old, "new", &["--force"]));
    says(&said, &["offsets 1 to 1 of events-0", "events-0: offsets 3 to 4"]);
    assert_eq!(start(dir, "new").ok("consume events"), "a\nc\n");
}

#[test]
fn a_directory_gets_the_merged_chunk_that_has_replaced_its_own() {
    let scratch = scratch();
    let (dir, source) = (scratch.path(), start(scratch.path(), "source"));
    source.ok(&format!("topic create events {TIERED} {SMALL} --config local.retention.ms=1"));
    produce(&source, "events", &["a", "b", "c", "d", "e"]);
    until("the local retention", || !dir.join(format!("source/events-0/{:020}.log", 3)).exists());
    let mut point = lose(dir, source);
    let (place, objects) = (point.place("events"), point.objects(dir, "events"));
    let chunks = &mut point.index.get_mut(&place).expect("an entry").manifest.chunks;
    let mut builder = ChunkBuilder::new(1024);
    for at in 0..3 {
        let bytes = Bytes::from(fs::read(&objects[at]).expect("read"));
        builder.push(Batch::parse(bytes.slice(..chunks[at].bytes as usize)).expect("a batch"));
    }
    let name = ChunkName { attempt: chunks[0].name.attempt ^ 1, ..chunks[0].name };
    let (merged, body) = builder.finish(name, chunks[2].appended_ms, Vec::new());
    chunks.splice(..3, [merged]);
    point.write();
    put_back(&[(dir.join("bucket").join(name.key(place)), body.concat())].into());
    remove(&objects[1]);

    let said = ok(&take_over(dir, &dir.join("source"), "new", &["--force"]));
    assert!(!said.contains("LOST"), "{said}");
    assert_eq!(start(dir, "new").ok("consume events"), "a\nb\nc\nd\ne\n");
}

#[test]
fn damaged_files_are_shown_first_and_cost_no_tiered_record() {
    let scratch = scratch();
    let (dir, source) = (scratch.path(), start(scratch.path(), "source"));
    source.ok(&format!("topic create events {TIERED} {SMALL} --config local.retention.bytes=1"));
    produce(&source, "events", &["a", "b", "c"]);
    let segment = |dir: &Path, base: u64| dir.join(format!("events-0/{base:020}.log"));
    until("the local retention", || !segment(&dir.join("source"), 1).exists());
    // A backup has no journal that could repair the file.
    let backup = &dir.join("backup");
    ok(&run("backup", backup, &dir.join("source"), &[]));
    lose(dir, source);
    remove(&segment(backup, 2));

    refused(&run("restore", backup, &dir.join("new"), &["--dry-run"]), &["--skip-damaged"]);
    let output = take_over(dir, backup, "new", &["--force", "--skip-damaged"]);
    says(&text(&output.stderr), &["nothing is written yet", "offsets 2 to 2 of events-0"]);
    ok(&output);
    assert_eq!(start(dir, "new").ok("consume events"), "a\nb\n");
}

#[test]
fn a_take_over_reads_from_the_store_what_a_damaged_file_had() {
    let scratch = scratch();
    let (dir, source) = (scratch.path(), start(scratch.path(), "source"));
    source.ok(&format!("topic create events {TIERED} {SMALL}"));
    produce(&source, "events", &["a", "b", "c", "d"]);
    let backup = &dir.join("backup");
    ok(&run("backup", backup, &dir.join("source"), &[]));
    let point = lose(dir, source);
    remove(&backup.join(format!("events-0/{:020}.log", 1)));
    let (options, objects) = (["--force", "--skip-damaged"], files(&dir.join("bucket")));

    // With a corrupt chunk, the store would have fewer records than the disk.
    fs::write(&point.objects(dir, "events")[0], "corrupt").expect("written");
    let plan = take_over(dir, backup, "new", &[&options[..], &["--dry-run"]].concat());
    assert!(!text(&plan.stdout).contains("are read from the object store"));

    put_back(&objects);
    let said = ok(&take_over(dir, backup, "new", &options));
    says(&said, &["the file is missing; offsets 0 to", "are read from the object store"]);
    assert_eq!(start(dir, "new").ok("consume events"), "a\nb\nc\nd\n");
}

#[test]
fn a_copy_with_records_of_its_own_neither_claims_the_store_nor_takes_it_over() {
    let scratch = scratch();
    let (dir, source) = (scratch.path(), start(scratch.path(), "source"));
    source.ok(&format!("topic create events {TIERED}"));
    source.fed("produce events", "one\n");
    await_recovery_point(dir);
    ok(&restore(dir, "copy", &["--read-only"]));
    source.fed("produce events", "two\n");
    lose(dir, source);
    remove(&dir.join("bucket/owner"));

    let before = files(&dir.join("bucket"));
    let copy = start(dir, "copy");
    copy.fed("produce events", "other\n");
    copy.fed("produce events", "more\n");
    copy.broker.kill();
    refused(&take_over(dir, &dir.join("copy"), "new", &[]), &["other records of events-0"]);
    fs::write(dir.join("keys"), "remote.log.storage.read.only=true\n").expect("written");
    let keys = dir.join("keys").display().to_string();
    refused(&restore(dir, "new", &["--config", &keys]), &["never write"]);
    assert!(files(&dir.join("bucket")) == before);
}

#[test]
fn a_restore_needs_no_claim_reuses_no_number_and_goes_back_only_with_consent() {
    let scratch = scratch();
    let (dir, source) = (scratch.path(), start(scratch.path(), "source"));
    source.ok(&format!("topic create events {TIERED}"));
    source.fed("produce events", "one\n");
    lose(dir, source);
    let mut first = files(&dir.join("bucket/cuts"));
    first.retain(|path, _| !path.ends_with("heartbeat"));
    remove(&dir.join("bucket/owner"));
    refused(&restore(dir, "second", &[]), &["may still be running", "--force"]);
    fs::write(dir.join("bucket").join(Heartbeat::KEY), "").expect("written");
    ok(&restore(dir, "second", &["--force"]));
    assert_eq!(claims(dir), [2]);

    let second = start(dir, "second");
    second.fed("produce events", "two\n");
    let point = lose(dir, second);
    put_back(&first);
    fs::write(&point.path, "").expect("written");
    remove(&dir.join("bucket/owner"));
    refused(&restore(dir, "third", &["--force"]), &["taken over", "--skip-damaged"]);
    says(&ok(&restore(dir, "third", &["--force", "--skip-damaged"])), &["REPLACED HISTORY"]);
    assert_eq!(claims(dir), [3]);
    assert_eq!(start(dir, "third").ok("consume events"), "one\n");
}

#[test]
fn any_change_in_the_store_is_a_sign_of_life_whatever_the_clocks_say() {
    let scratch = scratch();
    let (dir, source) = (scratch.path(), start(scratch.path(), "source"));
    source.ok(&format!("topic create events {TIERED}"));
    let point = lose(dir, source);
    let last = fs::read(dir.join("bucket").join(Heartbeat::KEY)).expect("read");
    let last = Heartbeat::decode(&last).expect("a heartbeat");
    let replace = |site: &Path, key: &str, bytes: &[u8]| {
        fs::write(site.join("next"), bytes).expect("written");
        fs::rename(site.join("next"), site.join("bucket").join(key)).expect("renamed");
    };
    let beat = |site: &Path, ms: i64| {
        let heartbeat = Heartbeat { written_ms: last.written_ms + ms, ..last };
        replace(site, Heartbeat::KEY, &heartbeat.encode());
    };
    let place = point.place("events");
    let upload = |site: &Path, turn: i64| {
        let name = ChunkName { base: Offset(turn as u64), owner: 1, ..ChunkName::default() };
        put_back(&[(site.join("bucket").join(name.key(place)), vec![0])].into());
    };
    let restart = |site: &Path, turn: i64| {
        let line = format!("sordini-probe-1 {turn:016x} 00000000");
        fs::create_dir_all(site.join("bucket/probes")).expect("created");
        replace(site, "probes/1", format!("{line} {:08x}\n", crc32(line.as_bytes())).as_bytes());
    };
    // The new chunks are beyond the first page of a listing.
    let crowd = dir.join("bucket").join(partition_prefix(place));
    put_back(&(0..1001).map(|n| (crowd.join(format!("0-foreign-{n}")), Vec::new())).collect());
    const DAY_MS: i64 = 86_400_000;
    type Writer<'a> = &'a (dyn Fn(&Path, i64) + Sync);
    let writers: [Writer<'_>; 4] = [
        &|site, turn| beat(site, turn - DAY_MS),
        &|site, turn| beat(site, turn + DAY_MS),
        &upload,
        &restart,
    ];
    std::thread::scope(|scope| {
        for (number, write) in writers.into_iter().enumerate() {
            scope.spawn(move || {
                let site = &dir.join(number.to_string());
                fs::create_dir(site).expect("created");
                copy(site, "../bucket", "bucket");
                write(site, 0);
                std::thread::scope(|inner| {
                    let restoring = inner.spawn(|| restore(site, "new", &[]));
                    for turn in (1..).take_while(|_| !restoring.is_finished()) {
                        write(site, turn);
                        std::thread::sleep(Duration::from_millis(50));
                    }
                    refused(&restoring.join().expect("no panic"), &["still writing"]);
                });
                assert_eq!(claims(site), [1]);
            });
        }
    });
}

#[test]
fn a_point_that_lacks_a_partition_says_so_and_aborts_its_transactions_in_the_others() {
    let scratch = scratch();
    let (dir, source) = (scratch.path(), start(scratch.path(), "source"));
    for topic in ["debit", "credit"] {
        source.ok(&format!("topic create {topic} {TIERED}"));
    }
    let bank = &mut connect(&source.broker.addr.to_string());
    transfer(bank, "paid", None).and_then(|open| open.commit(bank)).expect("committed");
    until("the marker", || source.ok("consume debit --committed") == "paid\n");
    let mut point = lose(dir, source);
    let tail = fs::read(&point.objects(dir, "debit")[0]).expect("read");
    let mut rollback = Rollback::default();
    rollback.producer_id = i64::from_be_bytes(tail[43..51].try_into().expect("its first header"));
    let (debit, credit) = (point.place("debit"), point.place("credit"));
    point.index.get_mut(&debit).expect("an entry").rollbacks = vec![rollback];
    point.index.insert(credit, CutEntry { stale: Some(Stale::default()), ..CutEntry::default() });
    point.write();

    let said = ok(&restore(dir, "new", &["--read-only"]));
    says(&said, &["INCOMPLETE: credit-0 ends at offset 0", "are aborted, since a part"]);
    let new = start(dir, "new");
    assert_eq!([new.ok("consume debit"), new.ok("consume debit --committed")], ["paid\n", ""]);
}

#[test]
fn an_object_of_several_slices_is_read_whole() {
    let scratch = scratch();
    let (dir, source) = (scratch.path(), start(scratch.path(), "source"));
    source.ok(&format!("topic create events {TIERED} --config max.message.bytes=9000000"));
    let lines = format!("{}\n", "x".repeat(5_000_000));
    source.fed("produce events", &lines);
    lose(dir, source);
    ok(&restore(dir, "new", &["--read-only"]));
    assert!(start(dir, "new").ok("consume events") == lines);
}
