//! The mirrors with their topics, and the topics that another cluster has fenced.

use super::listing::{ListQuery, long};
use super::survey::{Survey, refusal};
use crate::caller::{CLUSTER, Kind, Operation};
use crate::error::ApiError;
use serde_json::{Value, json};
use sordini_client::admin::mirror::{self, MirrorStatus, TopicStatus, has_left_fence};

/// The most failed partitions of a topic that are explained.
const FAILURES_MAX: usize = 3;
/// The most fenced topics that are listed.
const FENCED_MAX: usize = 50;

/// The view. Topics that need an operator come first.
pub fn view(survey: &Survey, query: &ListQuery) -> Result<Value, ApiError> {
    survey.caller.require(Operation::Describe, Kind::Cluster, CLUSTER)?;
    let mut overview = survey.local(mirror::overview).map_err(refusal)?;
    let all = overview.mirrors.iter().flat_map(|m| m.topics.iter().map(move |topic| (m, topic)));
    let mut topics = Vec::from_iter(all.filter(|(_, topic)| query.matches(&topic.topic)));
    topics.sort_by_key(|(_, t)| t.failures.is_empty() && t.strays == 0 && !has_left_fence(t));
    let (rows, paging) = query.cut(&topics);
    let rows = Value::from_iter(rows.iter().map(|(mirror, topic)| row(mirror, topic)));
    overview.fenced.retain(|(topic, _)| query.matches(topic));
    let fenced = overview.fenced.iter().take(FENCED_MAX);
    Ok(json!({
        "mirrors": Value::from_iter(overview.mirrors.iter().map(summary)),
        "topics": rows, "paging": paging, "fenced_total": overview.fenced.len(),
        "fenced": Value::from_iter(fenced.map(|(topic, by)| json!({ "topic": topic, "by": by }))),
    }))
}

fn summary(mirror: &MirrorStatus) -> Value {
    let copies = || mirror.topics.iter().filter(|topic| topic.phase.is_copy());
    let sum = |value: fn(&TopicStatus) -> u64| long(copies().map(value).sum::<u64>() as i64);
    let mut json = mirror::json::summary(mirror);
    json["topics"] = mirror.topics.len().into();
    json["first_copy"] = copies().any(|topic| topic.is_first_copy).into();
    json["lag_ms"] = copies().filter_map(|topic| topic.lag_ms).max().into();
    (json["copied"], json["behind"]) = (sum(|topic| topic.copied), sum(|topic| topic.behind));
    json
}

fn row(mirror: &MirrorStatus, topic: &TopicStatus) -> Value {
    let failures = topic.failures.iter().take(FAILURES_MAX);
    let failures = failures.map(|failure| {
        let why = mirror::explain(failure, &mirror.name, &topic.topic);
        format!("Partition {}: {why}", failure.partition)
    });
    let is_copy = topic.phase.is_copy();
    json!({
        "mirror": mirror.name, "topic": topic.topic, "state": topic.state(), "copy": is_copy,
        "forced": topic.is_forced, "partitions": topic.partitions, "lag_ms": topic.lag_ms,
        "first_copy": is_copy && topic.is_first_copy, "problem": topic.problem,
        "copied": long(topic.copied as i64), "behind": long(topic.behind as i64),
        "failed": topic.failures.len(), "failures": Value::from_iter(failures),
        "strays": long(topic.strays as i64), "left_fence": has_left_fence(topic),
    })
}
