//! Saves the records that only the old cluster has, and deletes their topic there.
//!
//! Each saved record names its origin in two headers. So a later run knows what is left to do, and
//! the saved topic itself proves that nothing is missing.

use super::Pair;
use super::records::{Log, config};
use crate::acl::review;
use crate::connect::BrokerArg;
use crate::mirror::session::Session;
use crate::output::{Progress, visible};
use anyhow::{Result, bail, ensure};
use sordini_client::admin::{NewTopic, create_topic};
use sordini_client::consumer::Isolation::ReadCommitted;
use sordini_client::{Codec, ErrorCode, Producer, ProducerConfig, Record, check_code, error_code};
use sordini_core::acl::filter::pattern_code;
use sordini_core::acl::{Acl, EVERYBODY, Kind, Operation, Pattern};
use sordini_mutant::mutant;
use sordini_wire::batch::RecordView;
use sordini_wire::message::create_acls::{AclCreation, CreateAclsRequest};
use sordini_wire::message::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use std::collections::BTreeMap;
use std::ops::Range;

const ID_HEADER: &[u8] = b"sordini.topic.id";
const OFFSET_HEADER: &[u8] = b"sordini.offset";
/// More than the two add to a record.
const HEADER_BYTES: i32 = 1024;
/// The configs with which a topic keeps every record.
const KEEPING: [(&str, &str); 3] =
    [("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")];
/// Those with which it takes any timestamp.
const TAKING: [(&str, &str); 3] = [
    ("message.timestamp.type", "CreateTime"),
    ("message.timestamp.after.max.ms", "9223372036854775807"),
    ("message.timestamp.before.max.ms", "9223372036854775807"),
];

/// The topic that gets the records of this one. A name has at most 249 characters.
pub fn name_for(topic: &str) -> String {
    format!("{topic:.240}.diverged")
}

/// Saves the committed records at these offsets of a fenced topic, and returns their number.
pub fn save(pair: &mut Pair, broker: &BrokerArg, log: &Log, ranges: &[Range<i64>]) -> Result<u64> {
    if ranges.iter().all(Range::is_empty) {
        return Ok(0);
    }
    let (name, there) = (name_for(&log.topic.name), &mut pair.there);
    prepare(there, &name, log)?;
    let Protected(name) = protect(there, &log.topic.name, name)?;
    let writer = broker.connect_to(&pair.there_brokers, there.cluster.security().clone())?;
    let (idempotent, create_topic, timeout) = (true, false, there.timeout);
    // A record may have fitted its topic only because it was compressed.
    let compression = Codec::Zstd;
    let config =
        ProducerConfig { idempotent, create_topic, compression, timeout, ..Default::default() };
    let mut producer = Producer::new(writer, &name, config)?;
    // The last pass finds each record in the saved topic, and so writes none.
    for _ in 0..3 {
        let (records, written) = pass(there, (log, ranges), &mut producer)?;
        if written == 0 {
            return Ok(records);
        }
    }
    bail!("{name} does not keep what is written to it, so {} is not deleted", log.topic.name)
}

fn prepare(there: &mut Session, name: &str, log: &Log) -> Result<()> {
    let (partitions, replicas) = (log.ranges.len(), log.topic.partitions[0].replicas.len());
    let new = NewTopic::new(name).partitions(partitions as i32).replication_factor(replicas as i16);
    let new = KEEPING.iter().chain(&TAKING).fold(new, |new, (key, value)| new.config(*key, *value));
    let limit: i32 = config(there, &log.topic.name, "max.message.bytes")?.parse()?;
    let new = new.config("max.message.bytes", limit.saturating_add(HEADER_BYTES).to_string());
    let found = there.retry(|cluster| match create_topic(cluster, &new) {
        Err(error) if error_code(&error) != Some(ErrorCode::TOPIC_ALREADY_EXISTS) => Err(error),
        _ => cluster.new_topic(name),
    })?;
    let remedy = "on the old cluster. Alter or delete it";
    ensure!(found.partitions.len() >= partitions, "{name} has too few partitions {remedy}");
    for (key, value) in KEEPING {
        ensure!(config(there, name, key)? == value, "{name} lacks {key}={value} {remedy}");
    }
    Ok(())
}

/// The name of a topic that has the ACLs of the topic whose records it gets.
struct Protected(String);

/// Gives `saved` the ACLs of `topic`, except for those of a fence.
fn protect(there: &mut Session, topic: &str, saved: String) -> Result<Protected> {
    let (all, level) = (there.retry(review::enforced)?, there.retry(review::level)?);
    let on = |name| all.iter().filter(move |(_, acl)| acl.pattern.covers(Kind::Topic, name));
    let is_fenced = on(topic).any(|(_, acl)| acl.fenced_topic() == Some(topic));
    let is_fence = |acl: &Acl| is_fenced && acl.fenced_topic().or(acl.opened_topic()).is_some();
    let own = Vec::from_iter(on(topic).filter(|(_, acl)| !is_fence(acl)));
    // A prefix such as `TOPIC.` covers only the saved records.
    let reads = |acl: &Acl| matches!(acl.grant.operation, Operation::Read | Operation::Every);
    for (_, wider) in on(&saved).filter(|(_, acl)| acl.grant.allows && reads(acl)) {
        let is_decided = all.iter().any(|(_, acl)| {
            [&wider.principal, &EVERYBODY].contains(&&acl.principal)
                && reads(acl)
                && (acl.pattern.covers(Kind::Topic, topic) && !is_fence(acl)
                    || acl.pattern == Pattern::topic(&saved))
        });
        ensure!(
            is_decided,
            "the ACL `{}` on the old cluster would reveal records of {topic} in {saved}. Allow or \
             deny that principal Read on {saved} there",
            visible(&wider.to_string())
        );
    }
    let mut lacking =
        Vec::from_iter(own.iter().filter(|(_, acl)| !acl.pattern.covers(Kind::Topic, &saved)));
    // An ineffective entry only matters as a topic's sole one, which closes it.
    if own.iter().any(|(_, acl)| acl.refusal(level).is_none()) || on(&saved).next().is_some() {
        for (_, acl) in lacking.extract_if(.., |(_, acl)| acl.refusal(level).is_some()) {
            let acl = visible(&acl.to_string());
            eprintln!("sordini: warning: {saved} does not get the ineffective ACL `{acl}`");
        }
    }
    if mutant!(Y21, !lacking.is_empty(), false) {
        let creations = lacking.iter().map(|(creation, _)| AclCreation {
            resource_name: saved.as_str().into(),
            resource_pattern_type: pattern_code(false),
            ..creation.clone()
        });
        let request = CreateAclsRequest { creations: creations.collect(), ..Default::default() };
        there.retry(|cluster| {
            let results = cluster.call_controller(&request)?.results;
            let operation = || format!("give {saved} the ACLs of {topic} on the old cluster");
            ensure!(results.len() == lacking.len(), "cannot {}: results are missing", operation());
            results.iter().try_for_each(|result| {
                check_code(result.error_code, result.error_message.as_deref(), operation)
            })
        })?;
    }
    Ok(Protected(saved))
}

/// Writes what is not saved yet. Returns how many records there are, and how many it has written.
fn pass(
    there: &mut Session,
    (log, ranges): (&Log, &[Range<i64>]),
    producer: &mut Producer,
) -> Result<(u64, u64)> {
    let (saved, id) = (Log::of(there, &producer.topic().name)?, log.topic.id.to_string());
    let total = ranges.iter().map(|range| range.clone().count() as u64).sum();
    let (mut progress, mut records, mut written) = (Progress::pieces(total, "records saved"), 0, 0);
    for (index, range) in ranges.iter().enumerate() {
        let mut known = OffsetSet::default();
        saved.read(there, (index, saved.range(index)), ReadCommitted, |record| {
            origin(record, &id).into_iter().for_each(|offset| known.insert(offset));
            Ok(())
        })?;
        log.read(there, (index, range.clone()), ReadCommitted, |record| {
            records += 1;
            if records % 1000 == 0 {
                progress.set(records);
            }
            if known.contains(record.offset) {
                return Ok(());
            }
            written += 1;
            let offset = record.offset.to_string();
            let own = [(ID_HEADER, Some(id.as_bytes())), (OFFSET_HEADER, Some(offset.as_bytes()))];
            producer.send(Record {
                key: record.key,
                value: record.value,
                headers: &Vec::from_iter(record.headers().chain(own)),
                partition: Some(index as i32),
                timestamp: Some(record.timestamp),
            })
        })?;
    }
    producer.flush()?;
    Ok((records, written))
}

/// The offset that a saved record had in the topic with this ID.
fn origin(record: &RecordView<'_>, id: &str) -> Option<i64> {
    let header = |name: &[u8]| record.headers().filter(|(key, _)| *key == name).last()?.1;
    let offset = header(OFFSET_HEADER).filter(|_| header(ID_HEADER) == Some(id.as_bytes()))?;
    str::from_utf8(offset).ok()?.parse().ok()
}

/// Runs of offsets: the last of each by its first.
#[derive(Default)]
struct OffsetSet(BTreeMap<i64, i64>);

impl OffsetSet {
    fn insert(&mut self, offset: i64) {
        match self.0.range_mut(..=offset).next_back() {
            Some((_, last)) if last.saturating_add(1) >= offset => *last = offset.max(*last),
            _ => _ = self.0.insert(offset, offset),
        }
    }

    fn contains(&self, offset: i64) -> bool {
        self.0.range(..=offset).next_back().is_some_and(|(_, last)| offset <= *last)
    }
}

/// Deletes the topic by its ID, so that a retry cannot hit the copy that replaces it.
pub fn delete(there: &mut Session, log: &Log) -> Result<()> {
    let topic = DeleteTopicState { name: None, topic_id: log.topic.id, ..Default::default() };
    let request =
        DeleteTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
    there.retry(|cluster| {
        let results = cluster.call_controller(&request)?.responses;
        let mut failed = results.iter().filter(|r| r.error_code != ErrorCode::UNKNOWN_TOPIC_ID.0);
        failed.try_for_each(|result| {
            let operation = || format!("delete {} on the old cluster", log.topic.name);
            check_code(result.error_code, result.error_message.as_deref(), operation)
        })
    })
}
