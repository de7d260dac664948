//! The metrics of mirrors. Only the controller has their state, and none is by topic.

use super::Text;
use sordini_broker::report::Report;
use sordini_client::admin::mirror::{MirrorStatus, Phase, TopicStatus, has_left_fence};

/// A name, its help text, and a mirror's value if that is known.
type Gauge = (&'static str, &'static str, fn(&MirrorStatus) -> Option<f64>);

const STATES: [&str; 5] = ["mirroring", "paused", "failed", "stopping", "stopped"];

const GAUGES: [Gauge; 12] = [
    ("source_up", "1 while the controller can use the source; absent while paused.", |mirror| {
        (!mirror.is_paused).then_some(u8::from(mirror.problem.is_empty()).into())
    }),
    ("lag_seconds", "Age of the oldest record not copied, apart from first copies.", |mirror| {
        let running = mirror.topics.iter().filter(|t| is_running(t) && !t.is_first_copy);
        Some(running.filter_map(|topic| topic.lag_ms).max().unwrap_or(0) as f64 / 1e3)
    }),
    ("offsets_behind", "Offsets that are not copied yet.", |m| sum(m, |topic| topic.behind)),
    ("first_copy_topics", "Topics that have not caught up yet.", |mirror| {
        sum(mirror, |topic| (topic.phase.is_copy() && topic.is_first_copy).into())
    }),
    ("unreported_topics", "Topics whose lag is unknown, since a leader is missing.", |mirror| {
        sum(mirror, |topic| (is_running(topic) && topic.lag_ms.is_none()).into())
    }),
    ("failed_partitions", "Partitions that are not copied until an operator acts.", |mirror| {
        sum(mirror, |topic| if topic.phase.is_copy() { topic.failures.len() as u64 } else { 0 })
    }),
    ("group_offsets_age_seconds", "Age of the oldest copy of group offsets.", |mirror| {
        mirror.offsets_age_ms.map(|ms| ms as f64 / 1e3)
    }),
    ("missing_topics", "Topics that match, but have no copy or lack partitions.", |mirror| {
        Some(mirror.missing_topics.into())
    }),
    ("missing_groups", "Groups whose offsets are not copied; at least 1 if unknown.", |mirror| {
        let is_due = !mirror.without.offsets && mirror.topics.iter().any(is_running);
        let is_unknown = is_due && mirror.offsets_age_ms.is_none() || !mirror.has_final_offsets;
        Some(mirror.missing("group").count().max(is_unknown.into()) as f64)
    }),
    ("stray_offsets", "Offsets that the source has gained after a cut-over.", |mirror| {
        sum(mirror, |topic| topic.strays)
    }),
    ("left_fences", "Topics that an undone cut-over may have left fenced.", |mirror| {
        sum(mirror, |topic| has_left_fence(topic).into())
    }),
    ("nodes_lacking_credentials", "Running nodes without the source's credentials.", |mirror| {
        Some(mirror.lacking_credentials.len() as f64)
    }),
];

fn is_running(topic: &TopicStatus) -> bool {
    topic.phase.is_copy() && topic.phase != Phase::Paused
}

fn sum(mirror: &MirrorStatus, value: fn(&TopicStatus) -> u64) -> Option<f64> {
    Some(mirror.topics.iter().map(value).fold(0, u64::saturating_add) as f64)
}

/// Adds them to the page.
pub(super) fn write(text: &mut Text, report: &Report) {
    if !report.mirrored_bytes().is_empty() {
        let name = "sordini_mirror_bytes_total";
        text.family(name, "counter", "Bytes of records that this node has fetched from a source.");
        for (mirror, bytes) in report.mirrored_bytes() {
            text.sample(name, &[("mirror", mirror)], bytes);
        }
    }
    let Some(overview) = report.mirror_overview() else { return };
    let help = "Topics that another cluster has taken over.";
    text.one("sordini_fenced_topics", "gauge", help, overview.fenced.len());
    text.family("sordini_mirror_topics", "gauge", "Topics of the mirror.");
    for (mirror, state) in overview.mirrors.iter().flat_map(|m| STATES.map(|state| (m, state))) {
        let count = mirror.topics.iter().filter(|topic| topic.state() == state).count();
        text.sample("sordini_mirror_topics", &[("mirror", &mirror.name), ("state", &state)], count);
    }
    for (suffix, help, value) in GAUGES {
        let name = format!("sordini_mirror_{suffix}");
        text.family(&name, "gauge", help);
        for (mirror, value) in overview.mirrors.iter().filter_map(|m| Some((m, value(m)?))) {
            text.sample(&name, &[("mirror", &mirror.name)], value);
        }
    }
}
