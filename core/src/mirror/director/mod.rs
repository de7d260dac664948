//! The controller's part: it follows each source's topics, runs cut-overs, and serves operators.
//!
//! It acts on a source only for what is committed, so a deposed controller can at most repeat a
//! request. Its own state ends with its epoch. It reads a [`Cluster`], and returns [`Proposals`].

mod access;
mod access_survey;
mod commands;
mod cutover;
mod entries;
mod fence;
mod missing;
mod plan;
mod proposals;
mod reports;
mod seal;
mod selector;
mod status;
mod survey;
mod takeover;
#[cfg(test)]
mod tests;
mod topics;
mod watch;

pub use access::preview_acls;
pub(crate) use proposals::Proposals;
pub(crate) use topics::Followed;

use super::port::{Port, Source};
use crate::base::mirror::messages::{MirrorMessage, NodeReport};
use crate::config::broker::BrokerConfig;
use crate::metadata::mirrors::MirrorTopic;
use crate::metadata::{FeatureLevel, Metadata, OFFSETS_TOPIC, TopicId};
use crate::seam::NodeId;
use cutover::Cutover;
use reports::{Reports, Summary};
use sordini_btree::BTreeMap;
use sordini_log::{Epoch, Mono, Offset};
use survey::Survey;
use watch::Watch;

/// What the director knows of its own cluster.
#[derive(Clone, Copy)]
pub(crate) struct Cluster<'a> {
    /// With the uncommitted records.
    pub metadata: &'a Metadata,
    /// The end of the committed ones, which operators see.
    pub committed: Offset,
    pub config: &'a BrokerConfig,
    /// Whether all earlier decisions are committed, and another one can be appended.
    pub may_propose: bool,
    /// The `delete.retention.ms` of a topic, if it is compacted.
    pub tombstone_retention_ms: &'a dyn Fn(&str) -> Option<u64>,
}

/// The work for one mirror.
#[derive(Clone, Debug, Default)]
struct Duty {
    survey: Survey,
    cutover: Cutover,
    watch: Watch,
    /// Whether the next cut-over may assume that the source is open by default.
    assumes_open: bool,
    /// When all running copies last had what their source had. First copies do not count.
    synced: Option<Mono>,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Director {
    epoch: Option<Epoch>,
    /// From then on, a node that has not reported its credentials lacks them.
    informed_at: Option<Mono>,
    reports: Reports,
    duties: BTreeMap<String, Duty>,
    /// When each copy last had all that its source had.
    synced: BTreeMap<TopicId, Mono>,
    /// The state of the mirrors that the last review saw, and when it ran.
    reviewed: (Offset, Mono),
    has_news: bool,
}

impl Director {
    /// The director of this node's current epoch as controller.
    pub fn current<'d>(
        slot: &'d mut Option<Box<Director>>,
        port: &Port,
        epoch: Option<Epoch>,
    ) -> Option<&'d mut Director> {
        if slot.as_ref().and_then(|director| director.epoch) != epoch {
            let informed_at = Some(port.now().after_ms(port.timing.takeover_ms));
            *slot = epoch.map(|_| Box::new(Director { epoch, informed_at, ..Director::default() }));
        }
        slot.as_deref_mut()
    }

    pub fn on_report(
        &mut self,
        port: &mut Port,
        metadata: &Metadata,
        from: NodeId,
        report: NodeReport,
    ) {
        self.reports.insert(from, port.now(), report);
        self.has_news = true;
        let mirrors = metadata.mirrors().mirrors.iter();
        let throttled = mirrors.filter(|(_, mirror)| mirror.throttle_bytes > 0);
        let share = |name: &String| {
            let others = self.reports.of_mirror(name).filter(|(node, ..)| *node != from);
            (name.clone(), 1 + others.filter(|(_, _, report)| report.is_busy).count() as u32)
        };
        let nodes: Vec<_> = throttled.map(|(name, _)| share(name)).collect();
        if !nodes.is_empty() {
            port.send(from, MirrorMessage::Shares { nodes });
        }
        let ages = self
            .duties
            .iter()
            .filter_map(|(name, duty)| Some((name.clone(), port.now().ms_since(duty.synced?))));
        let ages_ms = Vec::from_iter(ages);
        if !ages_ms.is_empty() && metadata.feature_level() >= FeatureLevel::COPIED_OFFSETS {
            port.send(from, MirrorMessage::Synced { ages_ms });
        }
    }

    pub fn on_followed(&mut self, followed: Followed) {
        if let Some(duty) = self.duties.get_mut(&followed.mirror) {
            duty.survey.on_followed(followed);
        }
    }

    /// Does the work that is due, up to the first step that changes the metadata.
    pub fn advance<'s>(
        &mut self,
        port: &mut Port,
        cluster: Cluster<'_>,
        sources: impl Iterator<Item = &'s Source>,
    ) -> Proposals {
        let (metadata, mut out) = (cluster.metadata, Proposals::default());
        let changed_at = metadata.mirrors().changed_at;
        let is_due = self.reviewed.0 != changed_at
            || self.has_news && port.is_due(self.reviewed.1.after_ms(port.timing.step_ms));
        if !cluster.may_propose {
            if is_due || !self.duties.is_empty() {
                port.after_ms(port.timing.poll_ms);
            }
            return out;
        }
        if is_due {
            (self.reviewed, self.has_news) = ((changed_at, port.now()), false);
            self.review(port, cluster, &mut out);
        }
        for source in sources {
            let Some(duty) = self.duties.get_mut(&source.name) else { continue };
            if out.is_empty() && duty.cutover.fencer.advance(port, source) {
                self.has_news = true;
                port.after_ms(0);
            }
            if out.is_empty() {
                duty.survey.advance(port, cluster, &mut out, source);
            }
            if out.is_empty() {
                duty.watch.advance(port, metadata, &mut out, source);
            }
        }
        if !out.is_empty() {
            port.after_ms(0);
        }
        out
    }

    /// Decides by the reports. This node's own keep it running while there is a mirror.
    fn review(&mut self, port: &mut Port, cluster: Cluster<'_>, out: &mut Proposals) {
        self.reports.expire(port.now(), port.timing.report_expiry_ms);
        let (metadata, state) = (cluster.metadata, cluster.metadata.mirrors());
        self.duties.retain(|name, _| state.mirrors.contains_key(name));
        self.synced.retain(|id, _| state.is_copy(*id));
        for name in state.mirrors.keys() {
            self.duties.entry(name.clone()).or_default().synced = Some(port.now());
        }
        self.store_progress(port, cluster, out);
        takeover::finish_fences(cluster, out, &self.reports);
        for (name, duty) in &mut self.duties {
            cutover::finish_forced(port, cluster, out, name, &self.reports, &self.synced);
            duty.cutover.review(port, cluster, out, name, &self.reports);
            // An adopted topic can be cut over before any survey has followed it.
            out.needs_offsets_topic |= metadata.topic(OFFSETS_TOPIC).is_none()
                && !state.mirrors[name].without.offsets
                && metadata.mirrored(name).any(|(_, entry)| entry.takes_offsets());
        }
    }

    /// Stores what the next leader must know: failures, and when the copy was last complete.
    fn store_progress(&mut self, port: &Port, cluster: Cluster<'_>, out: &mut Proposals) {
        let (metadata, mut changes) = (cluster.metadata, Vec::new());
        for (id, entry) in metadata.mirrors().topics.iter().filter(|(_, e)| e.phase.is_copy()) {
            let topic = metadata.topic_by_id(*id).expect("an entry has a topic");
            let summary = self.reports.of_topic(*id, entry);
            // A time from before this process began is cut off at its start, so it is too late.
            let is_known = |at: &Mono| *at > Mono::default();
            let synced = summary.synced.filter(is_known);
            let synced = synced.filter(|_| summary.partitions == topic.partitions.len());
            if let Some(at) = synced {
                let known = self.synced.entry(*id).or_insert(at);
                *known = at.max(*known);
            }
            let has_failed = !entry.failures.is_empty() || !summary.failures.is_empty();
            if entry.phase.is_fetched()
                && entry.has_caught_up
                && !has_failed
                && let Some(duty) = self.duties.get_mut(&entry.mirror)
            {
                duty.synced = duty.synced.min(self.synced.get(id).copied());
            }
            let retention_ms = (cluster.tombstone_retention_ms)(&topic.name).unwrap_or(u64::MAX);
            // Every minute, or less often so that a second has a few such records at most. The
            // time must also be recent as compared to the retention of tombstones.
            let intervals = (metadata.mirrors().topics.len() as u64 / 10).clamp(12, 720);
            let min_ms = port.timing.progress_min_ms;
            let period_ms = (retention_ms / 4).clamp(min_ms, intervals * min_ms);
            let synced_ms =
                self.synced.get(id).map(|at| port.wall() - port.now().ms_since(*at) as i64);
            let new = progressed(entry, &summary, synced_ms, period_ms);
            changes.extend((new != *entry).then_some((*id, new)));
        }
        out.replace(changes);
    }
}

/// The entry after a report.
fn progressed(
    entry: &MirrorTopic,
    summary: &Summary,
    synced_ms: Option<i64>,
    period_ms: u64,
) -> MirrorTopic {
    let mut new = entry.clone();
    for failure in summary.failures.iter().filter(|failure| failure.cause.is_lasting()) {
        if !new.has_failed(failure.partition) {
            new.failures.push(*failure);
        }
    }
    if let Some(synced_ms) = synced_ms {
        new.has_caught_up = true;
        new.may_skip &= synced_ms < entry.since_ms;
        if new != *entry || synced_ms.abs_diff(entry.synced_ms) >= period_ms {
            new.synced_ms = synced_ms;
        }
    }
    new
}

/// How long ago a copy had all that its source had, ms.
fn lag_ms(synced: Option<&Mono>, entry: &MirrorTopic, now: sordini_log::Now) -> u64 {
    let stored_ms = now.wall.0.saturating_sub(entry.synced_ms).max(0) as u64;
    synced.map_or(stored_ms, |at| now.mono.ms_since(*at))
}
