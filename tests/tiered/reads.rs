//! Readers of a tiered topic: past a gap, beside its offloading, and with large segments.

use super::{files, fill, metric, start, url};
use crate::members::lines;
use crate::process::until;
use crate::shell::{scratch, sordini, text};
use crate::tiers::{CONSUME, DESCRIBE, FIRST_MS, PRODUCE, await_offload, partition, records};
use crate::wire::Wire;
use sordini_wire::batch::split;
use sordini_wire::message::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use std::fs;
use std::path::Path;
use std::time::Duration;

/// With the default `segment.bytes`.
const CREATE: &str =
    "topic create history --config remote.storage.enable=true --config retention.ms=-1";

fn run(words: &str) {
    let out = sordini(words.split(' '), "");
    assert!(out.status.success(), "{words}: {}", text(&out.stderr));
}

/// The base offset in a chunk's name.
fn base(chunk: &Path) -> u32 {
    let name = chunk.file_name().expect("a file").to_string_lossy();
    name.split('-').next().and_then(|base| base.parse().ok()).expect("an offset")
}

#[test]
fn every_reader_passes_gaps() {
    let dir = scratch();
    let [data, store, new, backup, copy] =
        ["data", "store", "new", "backup", "copy"].map(|name| dir.path().join(name));
    let no_points = ["--set=remote.log.recovery.points=0"];
    let shell = start(&data, &url(&store), &no_points);
    fill(|words, input| shell.fed(words, input));
    shell.fed(PRODUCE, &records(250..400));
    await_offload(|words| shell.ok(words));
    shell.broker.stop();
    // The second chunk is lost, and so is the last, after which the log has no record.
    let chunks = files(&store.join("topics"));
    let (second, third, last) = (&chunks[1], &chunks[2], &chunks[chunks.len() - 1]);
    [second, last].into_iter().for_each(|chunk| fs::remove_file(chunk).expect("removed"));
    let rest = lines(base(third)..base(last));
    let all = lines(0..base(second)) + &rest;
    let (from, to, store_url) = (data.display(), new.display(), url(&store));
    run(&format!("restore {from} --data {to} --take-over {store_url} --skip-damaged --force"));

    let shell = start(&new, &url(&store), &no_points);
    assert_eq!(shell.ok(CONSUME), all);
    assert_eq!(
        shell.ok(&format!("{CONSUME} --from @{}", FIRST_MS + u64::from(base(second)))),
        rest
    );
    shell.ok("group config workers --set share.auto.offset.reset=earliest");
    let count = all.lines().count();
    assert_eq!(shell.ok(&format!("{CONSUME} --share workers --count {count}")), all);
    shell.ok(&format!("backup {}", backup.display()));
    run(&format!("restore {} --data {}", backup.display(), copy.display()));
    let copied = start(&copy, "", &[]);
    assert_eq!(copied.ok(CONSUME), all);
}

#[test]
fn a_response_survives_the_offloading_of_its_segment() {
    let data = scratch();
    let shell = start(data.path(), "", &[]);
    shell.ok(CREATE);
    // More than the socket's buffers hold. After a restart it is only in the segment.
    shell.fed(PRODUCE, &records(0..800));
    shell.broker.stop();
    let shell = start(data.path(), "", &[]);
    let mut wire = Wire::connect(shell.broker.addr, Duration::from_secs(60)).expect("connected");
    let partitions = vec![FetchPartition { partition_max_bytes: i32::MAX, ..Default::default() }];
    let topics = vec![FetchTopic { topic: "history".into(), partitions, ..Default::default() }];
    wire.send(&FetchRequest { topics, ..Default::default() }, 11).expect("sent");
    let sent = || metric(&shell, "kafka_server_brokertopicmetrics_bytesout_total");
    until("the response is begun", || sent() > 8_000_000);

    shell.ok("topic alter history --set local.retention.ms=1");
    await_offload(|words| shell.ok(words));
    shell.fed(PRODUCE, &records(800..801));
    let mut response: FetchResponse = wire.receive(11).expect("the whole response");
    let records = response.responses.remove(0).partitions.remove(0).records;
    let batches = split(records.and_then(|r| r.contiguous()).expect("records")).expect("batches");
    assert_eq!(batches.last().expect("a batch").next_offset(), 800);
    let segment = data.path().join("history-0/00000000000000000000.log");
    until("the segment is deleted", || !segment.exists());
}

#[test]
fn the_local_retention_applies_to_segments_of_the_default_size() {
    let data = scratch();
    let shell = start(data.path(), "", &[]);
    shell.ok(&format!("{CREATE} --config local.retention.bytes=100000"));
    shell.fed(PRODUCE, &records(0..900));
    let local_start = || partition(&shell.ok(DESCRIBE))["first_local_offset"].as_u64();
    until("the first 8 MiB leave the disk", || local_start() > Some(700));
    assert!(local_start() < Some(900));
}
