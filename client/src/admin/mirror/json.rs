//! Mirrors as JSON, in the form of `sordini mirror describe --json`.

use super::{
    Failure, Fence, Final, MirrorOverview, MirrorStatus, Note, PlannedTopic, Severity, TopicStatus,
};
use crate::time::rfc3339;
use serde_json::{Value, json};

fn text(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

/// `read-only`, `acl`, `existing-acl`, `manual`, or none.
pub fn fence(fence: Fence) -> Option<&'static str> {
    match fence {
        Fence::ReadOnly => Some("read-only"),
        Fence::Acl | Fence::FirstAcl => Some("acl"),
        Fence::Existing => Some("existing-acl"),
        Fence::Manual => Some("manual"),
        _ => None,
    }
}

/// All mirrors, and the topics that another cluster has taken over.
pub fn overview(overview: &MirrorOverview) -> Value {
    let fenced = overview.fenced.iter().map(|(topic, by)| json!({ "topic": topic, "by": by }));
    let mirrors = overview.mirrors.iter().map(mirror);
    json!({ "mirrors": Value::from_iter(mirrors), "fenced": Value::from_iter(fenced) })
}

/// A mirror with its topics.
pub fn mirror(status: &MirrorStatus) -> Value {
    let mut json = summary(status);
    json["topics"] = status.topics.iter().map(|one| topic(&status.name, one)).collect();
    json
}

/// A mirror without its topics.
pub fn summary(status: &MirrorStatus) -> Value {
    let note = |note: &Note| {
        json!({
            "kind": note.kind, "name": text(&note.name), "why": note.why,
            "missing": note.severity == Severity::Missing,
        })
    };
    let (warnings, not_copied): (Vec<&Note>, Vec<_>) =
        status.not_copied.iter().partition(|note| note.severity == Severity::Warning);
    let without = status.without;
    let without = [
        ("offsets", without.offsets),
        ("acls", without.acls),
        ("quotas", without.quotas),
        ("schemas", without.schemas),
    ];
    let without = without.into_iter().filter_map(|(name, is_set)| is_set.then_some(name));
    json!({
        "name": status.name, "source": status.source, "source_cluster_id": status.cluster_id,
        "patterns": status.patterns, "without": Value::from_iter(without),
        "throttle_bytes_per_second": Some(status.throttle_bytes).filter(|rate| *rate > 0),
        "paused": status.is_paused, "problem": text(&status.problem),
        "has_credentials": status.has_credentials,
        "nodes_lacking_credentials": status.lacking_credentials,
        "group_offsets_age_ms": status.offsets_age_ms,
        "has_final_offsets": status.has_final_offsets,
        "stop_progress": text(&status.stop_progress), "stop_error": text(&status.stop_error),
        "pause_ms": status.pause_ms,
        "not_copied": Value::from_iter(not_copied.into_iter().map(note)),
        "warnings": Value::from_iter(warnings.into_iter().map(note)),
        "missing_topics": status.missing_topics,
    })
}

/// A topic of a mirror.
pub fn topic(mirror: &str, status: &TopicStatus) -> Value {
    let failure = |one: &Failure| {
        let (cause, message) = (one.cause.name(), super::explain(one, mirror, &status.topic));
        json!({ "partition": one.partition, "cause": cause, "message": message })
    };
    let at_stop = |(partition, one): (usize, &Final)| {
        json!({
            "partition": partition, "end_offset": one.end, "source_end_offset": one.source_end,
            "aborted_transactions": one.aborted, "stable_offset": one.stable, "lag_ms": one.lag_ms,
        })
    };
    let is_copy = status.phase.is_copy();
    json!({
        "topic": status.topic, "state": status.state(), "since": rfc3339(status.since_ms),
        "partitions": status.partitions, "lag_ms": status.lag_ms,
        "offsets_behind": is_copy.then_some(status.behind),
        "offsets_copied": is_copy.then_some(status.copied),
        "first_copy": is_copy && status.is_first_copy, "problem": text(&status.problem),
        "failures": Value::from_iter(status.failures.iter().map(failure)),
        "fence": fence(status.fence), "forced": status.is_forced, "stray_offsets": status.strays,
        "final": Value::from_iter(status.finals.iter().enumerate().map(at_stop)),
    })
}

/// A topic in the plan of a cut-over.
pub fn planned(topic: &PlannedTopic) -> Value {
    json!({
        "topic": topic.topic, "fence": fence(topic.fence), "related": topic.is_related,
        "has_transactions": topic.has_transactions, "lag_ms": topic.lag_ms,
    })
}
