//! The way back to a cluster that cannot mirror: this command produces the new records there.
//!
//! The topics here are fenced first, so that they gain nothing more, and they are never changed.
//! Each run continues at the old cluster's ends, once the records before those have been compared.

use super::records::{Log, TAIL, Twins, config};
use super::{Pair, ReverseArgs, delete_fence_acls, fence, groups, no_match};
use crate::mirror::session::{POLL_INTERVAL, topics};
use crate::output::{Progress, complete, count, story, table};
use anyhow::{Result, anyhow, ensure};
use serde_json::{Value, json};
use sordini_client::admin::mirror::{Fence, TopicStatus};
use sordini_client::admin::{add_partitions, describe_configs};
use sordini_client::consumer::Isolation::ReadUncommitted;
use sordini_client::host::{Instant, sleep};
use sordini_client::{Cluster, Codec, ErrorCode, Producer, ProducerConfig, Record, error_code};
use sordini_wire::batch::{HEADER_SIZE, RecordView};
use sordini_wire::message::list_offsets::ListOffsetsRequest;
use std::ops::Range;

/// The size of a batch of several records, unless the topic allows less.
const BATCH_BYTES: usize = 512 << 10;
const OTHER_WAY: &str = "so the offsets cannot be kept. Copy this topic back with MirrorMaker 2";
/// A fence here replaces the topic's state, so the name of its owner says which ACLs the cut-over
/// has added there. A later run must delete those, and no others.
const SUFFIXES: [(Fence, &str); 3] =
    [(Fence::Acl, "+acl"), (Fence::FirstAcl, "+acls"), (Fence::None, "")];

/// A topic on its way back.
struct Way {
    topic: String,
    /// What the cut-over has put on the old cluster.
    fence: Fence,
    /// The ends at the cut-over; none once an earlier run has fenced it.
    finals: Option<Vec<i64>>,
    /// By partition: up to where each offset is known to have a record here.
    scanned: Vec<i64>,
    /// The size of the largest of those.
    record_bytes: usize,
    /// How many records the old cluster lacked at the last look.
    missing: u64,
}

impl Way {
    fn new(topic: String, fence: Fence, finals: Option<Vec<i64>>) -> Way {
        Way { topic, fence, finals, scanned: Vec::new(), record_bytes: 0, missing: 0 }
    }

    fn has_acls(&self) -> bool {
        matches!(self.fence, Fence::Acl | Fence::FirstAcl)
    }
}

pub fn run(
    pair: &mut Pair,
    args: &ReverseArgs,
    stopped: &[TopicStatus],
    fenced: Vec<(String, String)>,
) -> Result<()> {
    ensure!(
        args.target.is_none() && args.target_config.is_none() && args.new_name.is_none(),
        "the old cluster cannot mirror, so --target, --target-config and --as do not apply"
    );
    let new = stopped.iter().map(|topic| {
        let finals = topic.finals.iter().map(|last| last.end as i64).collect();
        Way::new(topic.topic.clone(), topic.fence, Some(finals))
    });
    let begun = fenced.into_iter().filter_map(|(topic, by)| {
        let suffix = by.strip_prefix(&pair.there_id)?;
        let (fence, _) = SUFFIXES.iter().find(|(_, known)| *known == suffix)?;
        Some(Way::new(topic, *fence, None))
    });
    let mut ways = Vec::from_iter(new.chain(begun));
    ensure!(!ways.is_empty(), no_match(&pair.mirror.name));
    args.say(&plan(pair, &mut ways)?)?;
    let number = count(ways.len() as u64, "topic");
    if !args.confirm.to(&format!("fence {number} here, and move back"))? {
        return args.finish(as_json(&ways), None);
    }
    let missing = move_back(pair, &mut ways).map_err(|error| {
        anyhow!(
            "{}\nThe topics here have all their records, and may be fenced. Run this command again \
             to continue, or stay here with `sordini mirror unfence`",
            story(&error)
        )
    })?;
    let (records, names) =
        (ways.iter().map(|way| way.missing).sum(), ways.iter().map(|w| &w.topic));
    let done = format!(
        "copied {} back: the old cluster has {} with the same offsets. Move the clients there\n",
        count(records, "record"),
        topics(names)
    );
    args.finish(as_json(&ways), Some(&done))?;
    complete(missing)
}

fn as_json(ways: &[Way]) -> Value {
    let one =
        |way: &Way| json!({ "topic": way.topic, "action": "produce", "records": way.missing });
    ways.iter().map(one).collect()
}

/// Fails with every topic that cannot keep its offsets.
fn plan(pair: &mut Pair, ways: &mut [Way]) -> Result<String> {
    let (mut rows, mut notes, mut errors) = (Vec::new(), String::new(), Vec::new());
    for way in ways {
        let Ok(twins) = survey(pair, way).map_err(|error| errors.push(error)) else { continue };
        if way.missing > 0 && has_old_format(pair, &way.topic)? {
            let why = format!(
                "{} has a message.format.version below 0.11 on the old cluster, which cannot take \
                 these records; raise it there",
                way.topic
            );
            // Version 7 came with Kafka 3.0, which may ignore the key (KIP-724).
            match pair.there.cluster.version::<ListOffsetsRequest>()? {
                ..7 => errors.push(anyhow!(why)),
                _ => notes += &format!("warning: {why}, unless its brokers ignore the key\n"),
            }
        }
        let added = twins.here.ranges.len().saturating_sub(twins.there.ranges.len());
        let changes = [
            (added > 0).then(|| format!("gets {}", count(added as u64, "more partition"))),
            way.has_acls().then(|| "its fence is lifted".to_owned()),
        ];
        let changes = Vec::from_iter(changes.into_iter().flatten()).join("; ");
        rows.push(vec![way.topic.clone(), way.missing.to_string(), changes]);
        if !twins.has_same_times {
            let topic = &way.topic;
            notes +=
                &format!("warning: {topic} has LogAppendTime, so records get new timestamps\n");
        }
        if way.fence == Fence::Existing {
            notes += &format!("{} keeps its own ACL that denies Write there\n", way.topic);
        }
    }
    crate::output::combine_errors(errors).map_err(|error| error.context("nothing was changed"))?;
    Ok(format!(
        "{}{notes}These topics will be fenced here. No producer may write to them on the old \
         cluster before this command ends.\nStop their consumers first: \
         the groups' offsets are copied back once. Configs, ACLs and new topics are not.\n",
        table(&["topic", "records to copy", "change on the old cluster"], &rows)
    ))
}

/// Whether the old cluster stores a topic in a format without idempotence and headers.
fn has_old_format(pair: &mut Pair, topic: &str) -> Result<bool> {
    let all = pair.there.retry(|cluster| describe_configs(cluster, topic, None))?;
    let format = all.iter().find(|config| &*config.name == "message.format.version");
    let format = format.and_then(|config| config.value.as_deref()).unwrap_or_default();
    Ok(format.starts_with("0.") && !format.starts_with("0.11"))
}

/// Returns what is not done about the groups.
fn move_back(pair: &mut Pair, ways: &mut [Way]) -> Result<Vec<String>> {
    let mut ends = Vec::new();
    for (kind, suffix) in SUFFIXES {
        let is_of_kind = |way: &&Way| way.fence == kind || !way.has_acls() && kind == Fence::None;
        let names = Vec::from_iter(ways.iter().filter(is_of_kind).map(|way| way.topic.clone()));
        ends.extend(fence(&mut pair.here, &names, &format!("{}{suffix}", pair.there_id))?);
    }
    for way in ways.iter_mut() {
        copy_past_fence(pair, way)?;
    }
    for fenced in ends {
        let (topic, found) = (&fenced.topic, Log::of(&mut pair.there, &fenced.topic)?.ends());
        let has_all = fenced.ends.len() <= found.len()
            && fenced.ends.iter().zip(&found).all(|(here, there)| here <= there);
        ensure!(has_all, "{topic} ends at {:?} here, but at {found:?} there", fenced.ends);
    }
    let names = ways.iter().map(|way| way.topic.as_str());
    let missing = groups::copy_back(pair, &names.collect())?;
    ways.iter().try_for_each(|way| delete_fence_acls(&mut pair.there, &way.topic, way.fence))?;
    Ok(missing)
}

/// A super user passes the fence, which keeps other producers away. Anyone else lifts it first.
fn copy_past_fence(pair: &mut Pair, way: &mut Way) -> Result<()> {
    const DENIED: [ErrorCode; 2] =
        [ErrorCode::TOPIC_AUTHORIZATION_FAILED, ErrorCode::CLUSTER_AUTHORIZATION_FAILED];
    let mut lifted: Option<Instant> = None;
    loop {
        let twins = survey(pair, way)?;
        let Err(error) = copy(pair, way, &twins) else { return Ok(()) };
        let is_denied = error_code(&error).is_some_and(|code| DENIED.contains(&code));
        match lifted {
            None if is_denied && way.has_acls() => {
                delete_fence_acls(&mut pair.there, &way.topic, way.fence)?;
                lifted = Some(Instant::now());
            }
            // Each broker learns of that by itself.
            Some(at) if is_denied && at.elapsed() < pair.there.timeout => {
                sleep(POLL_INTERVAL);
            }
            _ => return Err(error),
        }
    }
}

/// The offsets of a partition that the old cluster lacks.
fn lacking(twins: &Twins, index: usize) -> Range<i64> {
    let (ours, theirs) = (twins.here.range(index), twins.there.range(index));
    theirs.end.min(ours.end)..ours.end
}

/// Checks that the old cluster has a prefix of each partition, and that the rest has no gap.
fn survey(pair: &mut Pair, way: &mut Way) -> Result<Twins> {
    let topic = way.topic.clone();
    let (here, there) = (Log::of(&mut pair.here, &topic)?, Log::of(&mut pair.there, &topic)?);
    let has_same_times =
        config(&mut pair.there, &topic, "message.timestamp.type")? != "LogAppendTime";
    let twins = Twins { here, there, has_same_times };
    let partitions = twins.here.ranges.len();
    way.scanned.resize(partitions, 0);
    way.missing = (0..partitions).map(|index| lacking(&twins, index).count() as u64).sum();
    let (mut progress, mut done) = (Progress::pieces(way.missing, "records checked"), 0);
    for index in 0..partitions {
        check_prefix(pair, way, &twins, index)?;
        let Range { start, end } = lacking(&twins, index);
        let mut next = start.max(way.scanned[index]);
        let gap = |at: i64| {
            anyhow!(
                "{topic}-{index} has no record at offset {at}, because of a transaction's marker, \
                 compaction or retention, {OTHER_WAY}"
            )
        };
        twins.here.read(&mut pair.here, (index, next..end), ReadUncommitted, |record| {
            ensure!(record.offset == next, gap(next));
            (next, way.record_bytes) = (next + 1, way.record_bytes.max(size(record)));
            if next % 1000 == 0 {
                progress.set(done + (next - start) as u64);
            }
            Ok(())
        })?;
        ensure!(next >= end, gap(next));
        (way.scanned[index], done) = (end, done + (end - start) as u64);
    }
    Ok(twins)
}

fn check_prefix(pair: &mut Pair, way: &Way, twins: &Twins, index: usize) -> Result<()> {
    let (ours, theirs) = (twins.here.range(index), twins.there.range(index));
    let end = ours.end.min(theirs.end);
    let cut = way.finals.as_ref().map(|finals| finals.get(index).copied().unwrap_or(0));
    // A stray record shifts all later ones, so after an earlier run the last one tells.
    let from = cut.unwrap_or((end - 1).max(ours.start)).max(theirs.start).min(end);
    let (old, new) = (from - TAIL..from, from..end);
    let (old, new) = (twins.compare(pair, index, old)?, twins.compare(pair, index, new)?);
    let is_whole = cut.is_none() || new.equal == end - from && theirs.end <= ours.end;
    ensure!(
        !old.differs && !new.differs && !new.is_uneven && is_whole,
        "{}-{index} has other records on the old cluster around offset {from}, {OTHER_WAY}",
        way.topic
    );
    Ok(())
}

/// An upper bound of a record's size in a batch.
fn size(record: &RecordView<'_>) -> usize {
    let len = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let headers = record.headers().map(|(key, value)| 10 + key.len() + len(value));
    36 + len(record.key) + len(record.value) + headers.sum::<usize>()
}

fn copy(pair: &mut Pair, way: &Way, twins: &Twins) -> Result<()> {
    let (topic, partitions) = (&way.topic, twins.here.ranges.len());
    if twins.there.ranges.len() < partitions {
        pair.there.retry(|cluster| {
            let has = |cluster: &mut Cluster| cluster.new_topic(topic).map(|t| t.partitions.len());
            match add_partitions(cluster, topic, partitions as i32, false) {
                Err(error) if has(cluster)? < partitions => Err(error),
                _ => Ok(()),
            }
        })?;
        let began = Instant::now();
        while Log::of(&mut pair.there, topic)?.ranges.len() < partitions {
            ensure!(began.elapsed() < pair.there.timeout, "{topic} lacks its new partitions there");
            sleep(POLL_INTERVAL);
        }
    }
    if way.missing == 0 {
        return Ok(());
    }
    let limit = config(&mut pair.there, topic, "max.message.bytes")?.parse().unwrap_or(BATCH_BYTES);
    let limit = limit.saturating_sub(HEADER_SIZE);
    let config = ProducerConfig {
        idempotent: true,
        create_topic: false,
        // Such a record was compressed. Every consumer can read gzip.
        compression: if way.record_bytes > limit { Codec::Gzip } else { Codec::None },
        timeout: pair.there.timeout,
        ..Default::default()
    };
    let mut producer = Producer::new(&mut pair.there.cluster, topic, config)?;
    ensure!(producer.topic().id == twins.there.topic.id, "{topic} was recreated there");
    let (mut progress, mut done) = (Progress::pieces(way.missing, "records copied"), 0);
    for index in 0..partitions {
        let range = lacking(twins, index);
        let mut batch = Batch { index, base: range.start, records: Vec::new(), bytes: 0 };
        twins.here.read(&mut pair.here, (index, range.clone()), ReadUncommitted, |record| {
            if batch.bytes + size(record) > limit.min(BATCH_BYTES) {
                batch.send(&mut producer)?;
                progress.set(done + (batch.base - range.start) as u64);
            }
            ensure!(record.offset == batch.next(), "{topic}-{index} was compacted, {OTHER_WAY}");
            batch.push(record);
            Ok(())
        })?;
        batch.send(&mut producer)?;
        ensure!(batch.base == range.end, "{topic}-{index} was compacted, {OTHER_WAY}");
        done += range.count() as u64;
    }
    Ok(())
}

type Field = Option<Vec<u8>>;

struct Owned {
    key: Field,
    value: Field,
    headers: Vec<(Vec<u8>, Field)>,
    timestamp: i64,
}

/// The next records of a partition, and the offset that they must get.
struct Batch {
    index: usize,
    base: i64,
    records: Vec<Owned>,
    bytes: usize,
}

impl Batch {
    fn next(&self) -> i64 {
        self.base + self.records.len() as i64
    }

    fn push(&mut self, record: &RecordView<'_>) {
        let own = |field: Option<&[u8]>| field.map(<[u8]>::to_vec);
        let headers = record.headers().map(|(key, value)| (key.to_vec(), own(value))).collect();
        let (key, value, timestamp) = (own(record.key), own(record.value), record.timestamp);
        self.records.push(Owned { key, value, headers, timestamp });
        self.bytes += size(record);
    }

    fn send(&mut self, producer: &mut Producer<&mut Cluster>) -> Result<()> {
        if self.records.is_empty() {
            return Ok(());
        }
        let headers = Vec::from_iter(self.records.iter().map(|record| {
            Vec::from_iter(record.headers.iter().map(|(key, value)| (&key[..], value.as_deref())))
        }));
        let records = self.records.iter().zip(&headers).map(|(record, headers)| Record {
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers,
            partition: None,
            timestamp: Some(record.timestamp),
        });
        let (index, expected) = (self.index, self.base);
        let base = producer.send_batch(index as i32, records)?;
        ensure!(
            base == expected,
            "the record at offset {expected} of {}-{index} got the offset {base}: another producer \
             writes to the old cluster, {OTHER_WAY}",
            producer.topic().name
        );
        (self.base, self.bytes) = (self.next(), 0);
        self.records.clear();
        Ok(())
    }
}
