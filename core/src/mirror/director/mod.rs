//! The controller's part: it follows each source's topics, runs cut-overs, and serves operators.
//!
//! It acts on a source only for what is committed, so a deposed controller can at most repeat a
//! request. Its own state ends with its epoch.

mod access;
mod access_survey;
mod commands;
mod cutover;
mod entries;
mod fence;
mod plan;
mod reports;
mod seal;
mod selector;
mod status;
mod survey;
mod takeover;
mod topics;
mod watch;

use super::Env;
use super::port::Source;
use crate::base::mirror::messages::{MirrorMessage, NodeReport};
use crate::metadata::TopicId;
use crate::metadata::mirrors::MirrorTopic;
use crate::seam::NodeId;
use cutover::Cutover;
use reports::{Reports, Summary};
use sordini_btree::BTreeMap;
use sordini_log::{Epoch, LogId, Mono, Offset, Room};
use survey::Survey;
use watch::Watch;

/// The work for one mirror.
#[derive(Clone, Debug, Default)]
struct Duty {
    survey: Survey,
    cutover: Cutover,
    watch: Watch,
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
        env: &Env<'_, '_>,
    ) -> Option<&'d mut Director> {
        let epoch = env.replicas.partition(LogId::METADATA).leads();
        if slot.as_ref().and_then(|director| director.epoch) != epoch {
            let informed_at = Some(env.now().after_ms(env.interval_ms(1)));
            *slot = epoch.map(|_| Box::new(Director { epoch, informed_at, ..Director::default() }));
        }
        slot.as_deref_mut()
    }

    pub fn on_report(&mut self, env: &mut Env<'_, '_>, from: NodeId, report: NodeReport) {
        self.reports.insert(from, env.now(), report);
        self.has_news = true;
        let mirrors = env.replicas.metadata.mirrors().mirrors.iter();
        let throttled = mirrors.filter(|(_, mirror)| mirror.throttle_bytes > 0);
        let share = |name: &String| {
            let others = self.reports.of_mirror(name).filter(|(node, ..)| *node != from);
            (name.clone(), 1 + others.filter(|(_, _, report)| report.is_busy).count() as u32)
        };
        let nodes: Vec<_> = throttled.map(|(name, _)| share(name)).collect();
        if !nodes.is_empty() {
            env.send(from, MirrorMessage::Shares { nodes });
        }
    }

    pub fn advance<'s>(
        &mut self,
        env: &mut Env<'_, '_>,
        sources: impl Iterator<Item = &'s Source>,
    ) {
        let changed_at = env.replicas.metadata.mirrors().changed_at;
        let is_due = self.reviewed.0 != changed_at
            || self.has_news && env.is_due(self.reviewed.1.after_ms(env.interval_ms(500)));
        if is_due && may_act(env) {
            (self.reviewed, self.has_news) = ((changed_at, env.now()), false);
            self.review(env);
        }
        for source in sources {
            let Some(duty) = self.duties.get_mut(&source.name) else { continue };
            if may_act(env) && duty.cutover.fencer.advance(env, source) {
                self.has_news = true;
                env.after_ms(0);
            }
            if may_act(env) {
                duty.survey.advance(env, source);
            }
            if may_act(env) {
                duty.watch.advance(env, source);
            }
        }
    }

    /// Decides by the reports. This node's own keep it running while there is a mirror.
    fn review(&mut self, env: &mut Env<'_, '_>) {
        self.reports.expire(env.now(), env.interval_ms(1) * 3 / 5);
        let state = env.replicas.metadata.mirrors();
        self.duties.retain(|name, _| state.mirrors.contains_key(name));
        self.synced.retain(|id, _| state.is_copy(*id));
        let names: Vec<String> = state.mirrors.keys().cloned().collect();
        self.store_progress(env);
        takeover::finish_fences(env, &self.reports);
        for name in names {
            let duty = self.duties.entry(name.clone()).or_default();
            cutover::finish_forced(env, &name, &self.reports, &self.synced);
            duty.cutover.review(env, &name, &self.reports);
        }
    }

    /// Stores what the next leader must know: failures, and when the copy was last complete.
    fn store_progress(&mut self, env: &mut Env<'_, '_>) {
        let (metadata, mut changes) = (&env.replicas.metadata, Vec::new());
        for (id, entry) in metadata.mirrors().topics.iter().filter(|(_, e)| e.phase.is_copy()) {
            let topic = metadata.topic_by_id(*id).expect("an entry has a topic");
            let summary = self.reports.of_topic(*id, entry);
            let synced = summary.synced.filter(|_| summary.partitions == topic.partitions.len());
            if let Some(at) = synced {
                let known = self.synced.entry(*id).or_insert(at);
                *known = at.max(*known);
            }
            let config = env.replicas.metadata.topic_config(&env.local.config, &topic.name);
            let retention_ms =
                if config.cleanup_compact { config.delete_retention_ms } else { u64::MAX };
            // Every minute, or less often so that a second has a few such records at most. The
            // time must also be recent as compared to the retention of tombstones.
            let intervals = (metadata.mirrors().topics.len() as u64 / 10).clamp(12, 720);
            let period_ms =
                (retention_ms / 4).clamp(env.interval_ms(1), intervals * env.interval_ms(1));
            let synced_ms =
                self.synced.get(id).map(|at| env.wall() - env.now().ms_since(*at) as i64);
            let new = progressed(entry, &summary, synced_ms, period_ms);
            changes.extend((new != *entry).then_some((*id, new)));
        }
        entries::replace(env, changes);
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

/// Whether all earlier decisions are committed, and another one can be appended.
fn may_act(env: &mut Env<'_, '_>) -> bool {
    let replicas = &env.replicas;
    let may = env.controller.proposed().mirrors().changed_at
        == replicas.metadata.mirrors().changed_at
        && !replicas.transfers.has(LogId::METADATA)
        && replicas.storage().room() != Room::Full;
    if !may {
        env.after_interval(50);
    }
    may
}

/// How long ago a copy had all that its source had, ms.
fn lag_ms(synced: Option<&Mono>, entry: &MirrorTopic, now: sordini_log::Now) -> u64 {
    let stored_ms = now.wall.0.saturating_sub(entry.synced_ms).max(0) as u64;
    synced.map_or(stored_ms, |at| now.mono.ms_since(*at))
}
