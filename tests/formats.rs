//! What was stored opens for ever: the data directories in `tests/data/formats`, as released
//! programs wrote them.
//!
//! A directory of a newer format is refused instead, and left as it is. docs/internals/formats.md
//! has the rules, and says how the next directories are made.

mod export;
mod mirror_codec;
mod mirrors;
mod nodes;
mod queues;
mod state;

use crate::http;
use crate::process::until;
use bytes::Bytes;
use nodes::Nodes;
use queues::Queues;
use serde::Deserialize;
use serde_json::Value;
use sordini_core::metadata::FeatureLevel;
use sordini_log::Section;
use sordini_log::checkpoint::Checkpoint;
use sordini_log::format::FORMATS;
use sordini_wire::batch::{Batch, BatchBuilder, split_prefix};
use sordini_wire::codec::Codec;
use sordini_wire::message::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
};
use sordini_wire::message::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::message::produce::{
    PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData,
};
use sordini_wire::primitive::Records;
use state::State;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{SystemTime, UNIX_EPOCH};
use tempfile::TempDir;

const PROGRAM: &str = env!("CARGO_BIN_EXE_sordini");
const OUT_OF_ORDER_SEQUENCE_NUMBER: i16 = 45;

/// What must be read back of a directory; `make.py` wrote it.
#[derive(Deserialize)]
struct Manifest {
    release: String,
    topics: BTreeMap<String, Topic>,
    deleted: Vec<String>,
    state: Option<State>,
    queues: Option<Queues>,
    /// The feature level; formats 1 and 2 had none.
    level: Option<u16>,
    /// The nodes that have lost records or hard state, and have not met their peers since.
    #[serde(default)]
    damaged: Vec<usize>,
}

#[derive(Deserialize)]
struct Topic {
    /// Everything that is set on it.
    settings: BTreeMap<String, String>,
    partitions: Vec<Partition>,
}

#[derive(Deserialize)]
struct Partition {
    start: i64,
    /// The offset after the last record that was acknowledged.
    end: i64,
    crc: u32,
    /// Whether there may be more.
    open_end: bool,
}

fn archives(format: u32) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/data/formats/{format}"))
}

/// A copy of a directory that a released program left: `stopped` or `killed`.
pub fn unpacked(format: u32, name: &str) -> (TempDir, PathBuf) {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let archive = archives(format).join(format!("{name}.tar.gz"));
    let mut tar = Command::new("tar");
    let tar = tar.arg("-xmzf").arg(&archive).arg("-C").arg(scratch.path()).status();
    assert!(tar.expect("tar runs").success(), "{}", archive.display());
    let data = scratch.path().join("data");
    (scratch, data)
}

/// Runs a command of the program, which must end by itself.
fn sordini(args: &[&str], path: &Path) -> Output {
    let timeout = 2 * crate::process::DEADLINE;
    crate::process::output(Command::new(PROGRAM).args(args).arg(path), timeout)
}

fn says(args: &[&str], path: &Path) -> String {
    let out = sordini(args, path);
    let said = String::from_utf8_lossy(&out.stdout).into_owned();
    let error = String::from_utf8_lossy(&out.stderr);
    assert!(out.status.success(), "{args:?} {}: {said}{error}", path.display());
    said
}

/// All batches of a partition from an offset on.
fn batches(nodes: &Nodes, topic: &str, partition: i32, from: i64) -> Vec<Batch> {
    let mut all: Vec<Batch> = Vec::new();
    loop {
        let fetch_offset = all.last().map_or(from, Batch::next_offset);
        let wanted = FetchPartition {
            partition,
            fetch_offset,
            partition_max_bytes: 1 << 20,
            ..Default::default()
        };
        let topics = vec![FetchTopic {
            topic: topic.into(),
            partitions: vec![wanted],
            ..Default::default()
        }];
        let request = FetchRequest { topics, ..FetchRequest::default() };
        // Only the leader serves this version.
        let mut answer =
            nodes.ask(&request, 10, |r: &FetchResponse| r.responses[0].partitions[0].error_code);
        let part = answer.responses.remove(0).partitions.remove(0);
        assert_eq!(part.error_code, 0, "{topic}-{partition} at {fetch_offset}");
        if fetch_offset >= part.high_watermark {
            return all;
        }
        let bytes = part.records.and_then(|r| r.contiguous()).expect("records");
        all.extend(split_prefix(bytes).expect("sound batches").0);
    }
}

/// Bytes after their length, -1 for none.
fn put(out: &mut Vec<u8>, bytes: Option<&Bytes>) {
    out.extend(bytes.map_or(-1, |bytes| bytes.len() as i32).to_be_bytes());
    out.extend(bytes.into_iter().flatten());
}

/// The CRC-32 of the records from `start` to `end`, as `make.py` has it.
fn crc(batches: &[Batch], start: i64, end: i64) -> u32 {
    let mut out = Vec::new();
    for batch in batches {
        batch.check_crc().expect("a right checksum");
        let records = batch.records(1 << 26).expect("records that can be opened");
        for record in records.map(|record| record.expect("a sound record")) {
            if !(start..end).contains(&record.offset) {
                continue;
            }
            out.extend(record.offset.to_be_bytes());
            out.extend(record.timestamp.to_be_bytes());
            put(&mut out, record.key.as_ref());
            put(&mut out, record.value.as_ref());
            out.extend((record.headers().count() as i32).to_be_bytes());
            for header in record.headers() {
                put(&mut out, Some(&header.key));
                put(&mut out, header.value.as_ref());
            }
        }
    }
    crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32IsoHdlc, &out) as u32
}

/// Everything that the manifest names is there, and nothing else.
fn verify(nodes: &Nodes, manifest: &Manifest) {
    let request = MetadataRequest { topics: None, ..Default::default() };
    let answer: MetadataResponse = nodes.ask(&request, 12, |_| 0);
    let there: BTreeMap<_, _> = answer
        .topics
        .iter()
        .map(|topic| (topic.name.as_deref().unwrap_or_default(), topic.partitions.len()))
        .collect();
    let wanted = manifest.topics.iter().map(|(name, topic)| (&**name, topic.partitions.len()));
    let more = manifest.state.iter().flat_map(|state| &state.topics);
    let wanted = wanted.chain(more.map(|(name, partitions)| (&**name, *partitions)));
    assert_eq!(there, wanted.collect(), "{:?} are deleted", manifest.deleted);
    verify_records(nodes, manifest);
    if let Some(state) = &manifest.state {
        state.verify(nodes);
    }
    if let Some(queues) = &manifest.queues {
        queues.verify(nodes);
        queues.verify_local(nodes);
    }
}

fn verify_records(nodes: &Nodes, manifest: &Manifest) {
    for (name, topic) in &manifest.topics {
        assert_eq!(settings(nodes, name), topic.settings, "{name}");
        for (partition, wanted) in (0..).zip(&topic.partitions) {
            let found = batches(nodes, name, partition, wanted.start);
            let end = found.last().map_or(wanted.start, Batch::next_offset);
            assert!(end == wanted.end || wanted.open_end && end > wanted.end, "{name} to {end}");
            let crc = crc(&found, wanted.start, wanted.end);
            assert_eq!(crc, wanted.crc, "{name}-{partition}");
        }
    }
}

/// What is set on a topic itself.
fn settings(nodes: &Nodes, topic: &str) -> BTreeMap<String, String> {
    const TOPIC: i8 = 2;
    const SET_ON_TOPIC: i8 = 1;
    let resource = DescribeConfigsResource {
        resource_type: TOPIC,
        resource_name: topic.into(),
        configuration_keys: None,
        ..Default::default()
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let mut answer: DescribeConfigsResponse = nodes.ask(&request, 4, |_| 0);
    let configs = answer.results.remove(0).configs;
    let own = configs.into_iter().filter(|config| config.config_source == SET_ON_TOPIC);
    own.map(|c| (c.name.to_string(), c.value.unwrap_or_default().to_string())).collect()
}

/// Sends a batch; its error and its offset.
fn produce(nodes: &Nodes, topic: &str, index: i32, batch: Bytes) -> (i16, i64) {
    let data =
        PartitionProduceData { index, records: Some(Records::from(batch)), ..Default::default() };
    let topic_data = vec![TopicProduceData {
        name: topic.into(),
        partition_data: vec![data],
        ..Default::default()
    }];
    let request =
        ProduceRequest { acks: -1, timeout_ms: 50_000, topic_data, ..ProduceRequest::default() };
    let mut answer = nodes
        .ask(&request, 9, |r: &ProduceResponse| r.responses[0].partition_responses[0].error_code);
    let part = answer.responses.remove(0).partition_responses.remove(0);
    (part.error_code, part.base_offset)
}

/// A record of an idempotent producer, or of any.
fn record(producer: Option<(i64, i16, i32)>) -> Bytes {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_millis() as i64;
    let mut builder = BatchBuilder::new(Codec::None);
    if let Some((id, epoch, sequence)) = producer {
        builder = builder.producer(id, epoch, sequence);
    }
    builder.push(now, Some(b"key"), Some(b"written on"), &[]);
    builder.build()
}

/// The last idempotent producer of a partition goes on where it was.
fn go_on(nodes: &Nodes, topic: &str, partition: i32) {
    let found = batches(nodes, topic, partition, 0);
    let end = found.last().expect("records").next_offset();
    let last = found.iter().rfind(|b| b.header().producer_id() >= 0).expect("idempotent");
    let header = last.header();
    let producer = (header.producer_id(), header.producer_epoch());
    let next = header.last_sequence() + 1;
    let mut again = last.bytes().to_vec();
    again[..8].fill(0); // its base offset
    let known = produce(nodes, topic, partition, again.into());
    assert_eq!(known, (0, header.base_offset()), "the batch that was sent twice is known");
    let gap = record(Some((producer.0, producer.1, next + 7)));
    assert_eq!(produce(nodes, topic, partition, gap).0, OUT_OF_ORDER_SEQUENCE_NUMBER);
    let following = record(Some((producer.0, producer.1, next)));
    assert_eq!(produce(nodes, topic, partition, following), (0, end));
}

/// Writes one more record to every partition, which the manifest then knows.
fn write_on(nodes: &Nodes, manifest: &mut Manifest) {
    if let Some(state) = &mut manifest.state {
        state.write_on(nodes);
    }
    for (name, topic) in &mut manifest.topics {
        for (index, partition) in (0..).zip(&mut topic.partitions) {
            let (error, offset) = produce(nodes, name, index, record(None));
            assert_eq!(error, 0, "{name}-{index}");
            // With `flush=relaxed` a record is acknowledged before it can be read.
            let mut found = Vec::new();
            until("the new record", || {
                found = batches(nodes, name, index, partition.start);
                found.last().is_some_and(|batch| batch.next_offset() > offset)
            });
            partition.end = found.last().expect("what was just written").next_offset();
            partition.crc = crc(&found, partition.start, partition.end);
            partition.open_end = false;
        }
    }
}

/// Directories from before format 3 keep the defaults that they were created with.
fn verify_defaults(nodes: &Nodes, manifest: &Manifest, format: u32) {
    let proxy = nodes.0[0].http.expect("it was told to");
    let token = format!("Authorization: Bearer {}\r\n", nodes::TOKEN);
    let get = |path: &str| {
        let (_, body) = http::ask(proxy, &format!("GET /v3/clusters{path}"), &token, "");
        serde_json::from_str::<Value>(&body).expect("JSON")
    };
    let cluster = get("")["data"][0]["cluster_id"].as_str().expect("an ID").to_owned();
    for topic in manifest.topics.keys() {
        let keys = get(&format!("/{cluster}/topics/{topic}/configs/rest.json.keys"));
        assert_eq!(keys["value"], if format < 3 { "sorted" } else { "preserved" }, "{keys}");
    }
    nodes.run("topic create unspecified", "");
    let replicas = if format < 3 { 1 } else { nodes.0.len() };
    let topic = nodes.run("topic describe unspecified --json", "");
    let topic: Value = serde_json::from_str(&topic).expect("JSON");
    assert_eq!(topic["partitions"][0]["replicas"].as_array().map(Vec::len), Some(replicas));
}

fn manifest(format: u32, name: &str) -> Manifest {
    let text = fs::read_to_string(archives(format).join(format!("{name}.json")));
    serde_json::from_str(&text.expect("a manifest")).expect("as make.py writes it")
}

fn goes_on(format: u32, name: &str) {
    let mut manifest = manifest(format, name);
    println!("format {format} of {}, {name}", manifest.release);
    let (_scratch, data) = unpacked(format, name);

    let dirs = match name.starts_with("cluster-") {
        true => ["1", "2", "3"].map(|node| data.join(node)).to_vec(),
        false => vec![data],
    };
    for (dir, node) in dirs.iter().zip(1..) {
        let checked = sordini(&["check"], dir);
        let is_intact = !manifest.damaged.contains(&node);
        assert_eq!(checked.status.success(), is_intact, "node {node}: {checked:?}");
    }
    for (file, said) in [
        ("checkpoint/current", "section 2 of log 3"),
        ("checkpoint/current", "leader epochs of local and tiered records: "),
        ("journal/00000001.journal", "frames, synced through commit batch"),
        ("orders-0/00000000000000000000.log", "offset"),
        ("orders-0/partition.metadata", "log_id: "),
    ] {
        let dumped = says(&["dump"], &dirs[0].join(file));
        assert!(dumped.contains(said), "{file}: {dumped}");
    }

    let nodes = Nodes::start(&dirs);
    if manifest.state.is_some() {
        state::fence_open_transaction(&nodes);
    }
    verify(&nodes, &manifest);
    go_on(&nodes, "orders", 0);
    if let (Some(state), Some(queues)) = (&mut manifest.state, &mut manifest.queues) {
        queues.resume(&nodes);
        state.topics.insert(queues::LATE_QUEUE.into(), 1);
    }
    write_on(&nodes, &mut manifest);
    verify(&nodes, &manifest);
    drop(nodes); // kill -9
    let nodes = Nodes::start(&dirs);
    verify(&nodes, &manifest);
    // An existing directory keeps its feature level until the operator raises it.
    let level = format!("feature level {}\n", manifest.level.unwrap_or(1));
    assert!(nodes.run("cluster features", "").starts_with(&level), "expected {level}");
    nodes.run("cluster features --upgrade", "");
    write_on(&nodes, &mut manifest);
    nodes.stop();
    dirs.iter().for_each(|dir| _ = says(&["check"], dir));
    let mut nodes = Nodes::start(&dirs);
    verify(&nodes, &manifest);
    let highest = format!("feature level {}\n", FeatureLevel::LATEST.0);
    assert!(nodes.run("cluster features", "").starts_with(&highest), "expected {highest}");
    verify_defaults(&nodes, &manifest, format);
    if dirs.len() > 1 {
        // Other replicas serve what this node led.
        nodes.0.remove(0).kill();
        verify_records(&nodes, &manifest);
    }
    nodes.stop();
    if let Some(state) = &manifest.state {
        state.verify_logins(&dirs, manifest.queues.as_ref());
    }
    for dir in &dirs {
        let number = fs::read_to_string(dir.join(".sordini")).expect("a format");
        assert_eq!(number.lines().next(), Some("format 3"), "119bbe5 could not be rolled back to");
    }
}

/// The number of the last released format.
fn released() -> u32 {
    FORMATS.iter().take_while(|format| format.released.is_some()).count() as u32
}

#[test]
fn every_directory_that_a_release_wrote_opens_and_goes_on() {
    assert!(
        !archives(released() + 1).exists(),
        "it is not released: see docs/internals/formats.md"
    );
    for format in 1..=released() {
        goes_on(format, "stopped");
        goes_on(format, "killed");
    }
}

#[test]
fn every_cluster_that_a_release_wrote_opens_and_goes_on() {
    // Format 1 had no clusters.
    for format in 2..=released() {
        goes_on(format, "cluster-stopped");
        goes_on(format, "cluster-killed");
    }
}

#[test]
fn every_bucket_that_a_release_wrote_can_be_restored() {
    let names = ["stopped", "killed", "cluster-stopped", "cluster-killed"];
    // Format 4 brought tiered storage.
    for (format, name) in (4..=released()).flat_map(|n| names.map(|name| (n, name))) {
        let (mut manifest, (scratch, data)) = (manifest(format, name), unpacked(format, name));
        fs::remove_dir_all(&data).expect("the cluster is lost");
        let url = format!("file://{}", scratch.path().join("bucket").display());
        says(&["restore", &url, "--force", "--data"], &data);
        // A recovery point has the records of tiered and compacted topics.
        manifest.topics.retain(|_, topic| {
            ["remote.storage.enable", "cleanup.policy"]
                .iter()
                .any(|k| topic.settings.contains_key(*k))
        });
        let mut expected = vec!["history", "jobs", "settings"];
        expected.extend((format >= 5).then_some("trickle"));
        assert_eq!(Vec::from_iter(manifest.topics.keys()), expected);
        // The topics of a cluster remember how many replicas they had.
        for topic in manifest.topics.values_mut().filter(|_| name.starts_with("cluster-")) {
            topic.settings.insert("replication.factor".into(), "3".into());
        }
        let nodes = Nodes::start(&[data]);
        verify_records(&nodes, &manifest);
        let queues = manifest.queues.as_mut().expect("share groups");
        queues.verify(&nodes);
        queues.resume(&nodes);
    }
}

/// Power failures while the records of an old directory are recovered.
#[test]
fn an_old_directory_survives_power_failures_in_the_simulator() {
    let scenario = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios/storage/power_loss.toml");
    let scenario = scenario.to_str().expect("a path of text");
    // Later fixtures have tiered partitions, and an image has no bucket.
    for (format, name) in (1..=3).flat_map(|n| [(n, "stopped"), (n, "killed")]) {
        let (_scratch, data) = unpacked(format, name);
        let before = contents(&data);
        says(&["sim", "run", scenario, "--seed", "0", "--image"], &data);
        assert!(contents(&data) == before, "the simulator only reads");
    }
}

/// All files below a directory but `.lock`.
pub fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("an entry")) {
        let path = entry.path();
        match path.is_dir() {
            true => files.extend(contents(&path)),
            false if path.ends_with(".lock") => {}
            false => _ = files.insert(path.clone(), fs::read(path).expect("a file")),
        }
    }
    files
}

/// Changes a file, and then the CRC-32 at `crc_at`, which covers all before it.
fn change(file: &Path, at: usize, byte: u8, crc_at: impl Fn(&[u8]) -> usize) {
    let mut bytes = fs::read(file).expect("a file");
    bytes[at] = byte;
    let end = crc_at(&bytes);
    let crc = crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32IsoHdlc, &bytes[..end]) as u32;
    bytes[end..end + 4].copy_from_slice(&crc.to_le_bytes());
    fs::write(file, bytes).expect("written");
}

/// A start and a check both name what is newer, and change nothing.
fn is_refused(data: &Path, named: &str) {
    let before = contents(data);
    for args in [&["check"][..], &["serve", "--listen", "127.0.0.1:0", "--data"]] {
        let out = sordini(args, data);
        let said = [out.stdout, out.stderr].concat();
        let said = String::from_utf8_lossy(&said);
        assert_eq!(out.status.code(), Some(1), "{args:?}: {said}");
        assert!(said.contains(named) && said.contains("version"), "{args:?}: {said}");
        let after = contents(data);
        let changed: BTreeSet<_> =
            before.keys().chain(after.keys()).filter(|f| before.get(*f) != after.get(*f)).collect();
        assert!(changed.is_empty(), "{args:?} for {named} changed {changed:?}");
    }
}

/// As `core/log` tests it for records of the metadata log and frames of the journal.
#[test]
fn a_directory_of_a_newer_program_is_refused_and_left_as_it_is() {
    let stopped = || unpacked(released(), "stopped");

    let (_scratch, data) = stopped();
    fs::write(data.join(".sordini"), "format 99\n").expect("written");
    is_refused(&data, "format 99");

    let (_scratch, data) = stopped();
    let current = data.join("checkpoint/current");
    let file = Bytes::from(fs::read(&current).expect("a checkpoint"));
    let mut checkpoint = Checkpoint::decode(file).expect("it is whole");
    checkpoint.sections.push(Section { name: 99, log: None, version: 0, bytes: Bytes::new() });
    fs::write(&current, checkpoint.encode()).expect("written");
    is_refused(&data, "section 99");

    let (_scratch, data) = stopped();
    let length = |file: &[u8]| u64::from_le_bytes(file[40..48].try_into().expect("eight bytes"));
    change(&data.join("checkpoint/current"), 8, 99, |file| length(file) as usize - 4);
    is_refused(&data, "the checkpoint has version 99");

    let (_scratch, data) = stopped();
    change(&data.join("journal/00000001.journal"), 8, 99, |_| 32);
    is_refused(&data, "the journal file has version 99");
}

#[test]
fn an_old_directory_of_another_node_is_refused_and_left_as_it_is() {
    let peers = [1, 2, 3].map(|id| format!("{id}@{}", crate::ports::reserve())).join(",");
    let args = ["serve", "--node", "2", "--peers", &peers, "--listen", "127.0.0.1:0", "--data"];
    let single = [(1, "killed", ""), (2, "stopped", "")];
    let clustered = [(2, "cluster-stopped", "1"), (2, "cluster-killed", "1")];
    let clustered = clustered.into_iter().chain([(3, "cluster-killed", "1")]);
    for (format, name, node) in single.into_iter().chain(clustered) {
        let (_scratch, data) = unpacked(format, name);
        let before = contents(&data);
        let out = sordini(&args, &data.join(node));
        let said = String::from_utf8_lossy(&out.stderr);
        assert!(!out.status.success() && said.contains("belongs to node 1"), "{name}: {said}");
        assert!(contents(&data) == before, "{name} of format {format} was changed");
    }
}
