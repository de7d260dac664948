//! What a mirror owes the scripted Kafka at every moment.

use super::Kafka;
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::mirroring::Pair;
use crate::mirroring::history::{PLAIN, TRIMMED};
use crate::world::guests::Process;
use sordini_btree::BTreeMap;
use sordini_core::base::mirror::{Cause, Phase};
use sordini_core::metadata::Resource;
use sordini_core::seam::source::SourceResult;
use sordini_wire::api::ApiKey;
use std::ops::Range;

/// A default of its brokers. Without it, a copy would have another retention after its cut-over.
pub(super) const INHERITED: (&str, &str) = ("retention.bytes", "123456789012");
/// When it rejects logins, if it does.
const REJECTING: Range<Nanos> = 1000 * MS..3500 * MS;
/// The rejected logins of one process at one broker: a few for each lane, and the backoff's.
const REJECTED_MAX: u32 = 20;
/// For how many intervals a copy may keep records that the source has deleted.
const START_INTERVALS: u64 = 3;

/// The state of the checks.
#[derive(Clone, Debug, Default)]
pub(super) struct Watch {
    /// The count, and the time of the last. Calls that are sent together share a login.
    rejected: BTreeMap<(Process, u32), (u32, Nanos)>,
    /// The start of the trimmed copy, and for how long it has been due to move.
    start: (u64, Nanos),
    checked_at: Nanos,
}

impl Kafka {
    /// The adapter's result for a call that it does not send.
    pub fn refusal(
        &mut self,
        now: Nanos,
        route: (Process, u32),
        (key, version): (i16, i16),
    ) -> Option<SourceResult> {
        if self.traits.rejects_logins && REJECTING.contains(&now) {
            let (count, last) = self.watch.rejected.entry(route).or_default();
            *count += u32::from(std::mem::replace(last, now) != now);
            return Some(SourceResult::Rejected("authentication failed".into()));
        }
        let max = self.newest(ApiKey(key));
        (version > max).then_some(SourceResult::Unsupported { min: 0, max })
    }
}

pub(in crate::mirroring) fn check(pair: &mut Pair) -> Result<(), Failure> {
    if pair.kafka.watch.rejected.values().any(|(count, _)| *count > REJECTED_MAX) {
        let what =
            format!("a node has tried more than {REJECTED_MAX} rejected logins at one broker");
        return Err(Failure::new("costs_bounded", what));
    }
    for metadata in pair.new.nodes.iter().map(|node| node.shard.node().metadata()) {
        let Some((_, entry)) = metadata.mirror_topic(PLAIN) else { continue };
        let (key, value) = INHERITED;
        if pair.kafka.traits.inherits_configs
            && metadata.configs(&Resource::topic(PLAIN)).get(key).is_none_or(|own| own != value)
        {
            let what = format!("the copy {PLAIN} lacks {key}={value}, which its source inherits");
            return Err(Failure::new("mirror_equal", what));
        }
        if !entry.has_caught_up && entry.failures.iter().any(|one| one.cause == Cause::Overtaken) {
            let what = format!("the source's retention has failed the first copy of {PLAIN}");
            return Err(Failure::new("mirror_live", what));
        }
    }
    check_start(pair)
}

/// A single node whose only trouble is a full disk follows the source's log start.
fn check_start(pair: &mut Pair) -> Result<(), Failure> {
    let (scenario, story, limit) =
        (&pair.new.scenario, &pair.story, START_INTERVALS * pair.interval_ms() * MS);
    let is_judged = scenario.nodes == 1
        && !scenario.faults.is_empty()
        && scenario.faults.iter().all(|one| crate::fault::FAULTS[one.row].name == "disk_full")
        && story.outages + story.losses == 0
        && !(story.stale_broker || story.kafka.rejects_logins || pair.calls.is_source_lost);
    let passed = pair.now - std::mem::replace(&mut pair.kafka.watch.checked_at, pair.now);
    let node = pair.new.nodes[0].shard.node();
    if is_judged
        && let Some((topic, entry)) = node.metadata().mirror_topic(PLAIN)
        && entry.phase == Phase::Mirroring
        && entry.failures.is_empty()
        && let Some(copy) = topic.partition(TRIMMED.1).and_then(|p| node.partitions().get(&p.log))
        && let Some(wanted) = pair.kafka.partition(PLAIN, TRIMMED.1).map(|one| one.start as u64)
        && copy.log_start().0 < wanted.min(copy.high_watermark().0)
    {
        let (start, waited) = &mut pair.kafka.watch.start;
        let has_moved = std::mem::replace(start, copy.log_start().0) != copy.log_start().0;
        *waited = if has_moved { 0 } else { *waited + passed };
        if *waited > limit {
            let what = format!("{TRIMMED:?} still starts at {start}, but its source at {wanted}");
            return Err(Failure::new("mirror_live", what));
        }
    }
    Ok(())
}
