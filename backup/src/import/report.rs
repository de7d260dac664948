//! The list with which `import` and `restore` end: what was left out or changed, and what the
//! broker will delete or not enforce when it starts.

use super::log::{Job, Moved};
use crate::text::{count, names};
use sordini_core::config::broker::BrokerConfig;
use sordini_core::config::lookup::Lookup;
use sordini_core::config::topic::TopicConfig;
use sordini_core::metadata::{FeatureLevel, Metadata};
use sordini_core::partition::retention::{SegmentFacts, expired};
use sordini_log::{Offset, Segment, Wall};
use sordini_wire::batch::Marker;

/// Adds what the copied partitions show. `moved` has the order of `jobs`. Returns the topics of
/// which retention would delete records at once, and how many of how many.
pub fn findings(
    jobs: &[Job<'_>],
    moved: &[Moved],
    metadata: &Metadata,
    config: &BrokerConfig,
    now_ms: i64,
    notes: &mut Vec<String>,
) -> Vec<(String, String)> {
    let all: Vec<(&Job<'_>, &Moved)> = jobs.iter().zip(moved).collect();
    let mut deletions = Vec::new();
    for of_topic in all.chunk_by(|a, b| a.0.topic == b.0.topic) {
        let name = of_topic[0].0.name;
        let topic = TopicConfig::resolve(metadata, config, name);
        of_topic.iter().for_each(|(job, moved)| partition(job, moved, &topic, notes));
        let due: u64 =
            of_topic.iter().map(|(job, moved)| expired_records(job, moved, &topic, now_ms)).sum();
        if due > 0 {
            let local: u64 = of_topic.iter().flat_map(|(_, moved)| &moved.records).sum();
            let tiered = of_topic.iter().map(|(job, _)| tiered_below(job, Offset(u64::MAX)));
            let records = count(local + tiered.sum::<u64>(), "record");
            let [ms, bytes] = [topic.retention_ms, topic.retention_bytes]
                .map(|limit| limit.map_or(-1, |limit| limit as i64));
            let what = format!("{due} of {records} (retention.ms={ms}, retention.bytes={bytes})");
            deletions.push((name.to_owned(), what));
        }
    }
    groups(moved, Lookup { metadata, config }, now_ms, notes);
    let acls = metadata.acls().iter().count() as u64;
    if acls > 0 && config.given.get("authorizer.class.name").is_none_or(String::is_empty) {
        notes.push(format!(
            "{} will not be enforced unless the broker is started with an authorizer \
             (authorizer.class.name)",
            count(acls, "ACL")
        ));
    }
    review_acls(metadata, notes);
    deletions
}

/// Names the ACLs that may act differently than in the source.
fn review_acls(metadata: &Metadata, notes: &mut Vec<String>) {
    for acl in metadata.acls().iter() {
        if let Some(flaw) = acl.flaw(metadata.feature_level()) {
            notes.push(format!("the ACL `{acl}` matches no request: {flaw}"));
        } else if acl.flaw(FeatureLevel::BASE).is_some() {
            notes.push(format!(
                "the ACL `{acl}` applies here; Kafka before 4.4 and feature levels below {} ignore \
                 subnets and groups",
                FeatureLevel::ACL_SUBNETS
            ));
        }
    }
}

fn partition(job: &Job<'_>, moved: &Moved, topic: &TopicConfig, notes: &mut Vec<String>) {
    let name = format!("{}-{}", job.name, job.index);
    notes.extend(moved.repairs.iter().cloned());
    let is_unexplained =
        moved.damage.is_empty() && !(topic.cleanup_compact && job.from.may_have_gaps());
    if let Some(gap) = moved.gap.as_ref().filter(|_| is_unexplained) {
        let otherwise = match topic.cleanup_compact {
            true => "they were compacted on another node, or just before a shutdown",
            false => "the topic was once compacted",
        };
        notes.push(format!(
            "{name}: no segment has offsets {} to {}; a file is missing, unless {otherwise}",
            gap.start,
            gap.end - 1
        ));
    }
    let end = moved.log.end.0;
    if let Some(committed) = job.from.high_watermark.filter(|committed| *committed < end)
        && moved.commits.as_ref().is_none_or(|commits| commits.clamped.is_empty())
    {
        notes.push(format!(
            "{name}: offsets {committed} to {} were above Kafka's stored high watermark; they may \
             not have been acknowledged, and are kept",
            end - 1
        ));
    }
    for (producer, first) in &moved.doubted {
        notes.push(format!(
            "{name}: the transaction of producer {producer} at offset {first} was aborted, since \
             missing data hides its outcome; it may have been committed"
        ));
    }
    for (producer, first, marker) in &moved.ended {
        let outcome = match marker {
            Marker::Commit => "committed, as it had been decided",
            Marker::Abort => "aborted",
        };
        notes.push(format!(
            "{name}: the open transaction of producer {producer} at offset {first} was {outcome}"
        ));
    }
    for producer in moved.saved.transactions.open() {
        notes.push(format!(
            "{name}: producer {producer} has an open transaction, which its coordinator will end"
        ));
    }
}

/// How many records retention would delete now.
fn expired_records(job: &Job<'_>, moved: &Moved, topic: &TopicConfig, now_ms: i64) -> u64 {
    let segments = &moved.log.segments;
    let closed = segments.iter().skip(1).map(|next| next.created).chain(moved.saved.last_append);
    let facts = |(s, appended): (&Segment, Wall)| SegmentFacts {
        next: s.next,
        bytes: s.bytes,
        max_timestamp: s.max_timestamp,
        appended,
    };
    let tiered = job.from.tiered.chunks.iter().map(|chunk| SegmentFacts {
        next: chunk.next,
        bytes: chunk.bytes,
        max_timestamp: chunk.max_timestamp,
        appended: Wall(chunk.appended_ms),
    });
    let facts: Vec<SegmentFacts> = tiered.chain(segments.iter().zip(closed).map(facts)).collect();
    let (ms, bytes) = (topic.retention_ms, topic.retention_bytes);
    let start = expired(&facts, Wall(now_ms), ms, bytes, moved.log.end);
    let Some(start) = start.filter(|_| topic.cleanup_delete) else { return 0 };
    let local = segments.iter().zip(&moved.records).filter(|(s, _)| s.next <= start);
    tiered_below(job, start) + local.map(|(_, n)| n).sum::<u64>()
}

/// Tiered records are not read, so their markers count too.
fn tiered_below(job: &Job<'_>, offset: Offset) -> u64 {
    offset.min(job.from.tiered.end).0.saturating_sub(job.from.tiered.start.0)
}

fn groups(moved: &[Moved], lookup: Lookup<'_>, now_ms: i64, notes: &mut Vec<String>) {
    let all = || moved.iter().flat_map(|moved| &moved.commits);
    notes.extend(all().flat_map(|commits| commits.clamped.clone()));
    let unknown: u64 = all().map(|commits| commits.unknown).sum();
    if unknown > 0 {
        let records = count(unknown, "record");
        notes.push(format!("__consumer_offsets: {records} of an unknown type will be ignored"));
    }
    let minutes = lookup.number("offsets.retention.minutes");
    let old = names(all().flat_map(|commits| commits.older_than(now_ms - minutes * 60_000)));
    if !old.is_empty() {
        notes.push(format!(
            "these groups have offsets older than offsets.retention.minutes={minutes}, which may \
             expire unless the group has members: {old}"
        ));
    }
}
