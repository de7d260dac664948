//! What `sordini mirror describe`, the console and the metrics show.

use super::{Director, Duty, lag_ms};
use crate::base::mirror::{MirrorOverview, MirrorStatus, Note, Phase, TopicStatus};
use crate::metadata::internal::OFFSETS_TOPIC;
use crate::metadata::mirrors::{Mirror, MirrorTopic};
use crate::metadata::{Metadata, Topic, TopicId};
use crate::seam::NodeId;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Now;

/// The most missing topics that are named.
const MISSING_MAX: usize = 1000;
const UNOPENED: &str = "the fence is its first ACL on the source. If that has \
                        allow.everyone.if.no.acl.found=true, its consumers there are locked out: \
                        move them, or allow them Read there";

impl Director {
    pub(in crate::mirror) fn overview(
        &self,
        metadata: &Metadata,
        alive: &BTreeSet<NodeId>,
        now: Now,
    ) -> MirrorOverview {
        let mirrors = metadata.mirrors().mirrors.iter().map(|(name, mirror)| {
            let mut status = self.mirror_status(metadata, name, mirror, now);
            let is_informed = self.informed_at.is_some_and(|at| at <= now.mono);
            let mut lacking = if is_informed { alive.clone() } else { BTreeSet::new() };
            for (node, _, report) in self.reports.of_mirror(name) {
                if report.credentials == mirror.credentials {
                    lacking.remove(&node);
                }
            }
            let lacking = lacking.into_iter().filter(|_| mirror.credentials.is_some());
            status.lacking_credentials = lacking.map(|node| node.0).collect();
            status
        });
        let fenced =
            metadata.mirrors().topics.iter().filter(|(_, entry)| entry.phase == Phase::Fenced);
        let fenced = fenced.filter_map(|(id, entry)| {
            Some((metadata.topic_by_id(*id)?.name.to_string(), entry.mirror.clone()))
        });
        MirrorOverview {
            mirrors: mirrors.collect(),
            fenced: fenced.collect::<BTreeSet<_>>().into_iter().collect(),
        }
    }

    fn mirror_status(
        &self,
        metadata: &Metadata,
        name: &str,
        mirror: &Mirror,
        now: Now,
    ) -> MirrorStatus {
        let new = Duty::default();
        let Duty { survey, cutover, watch, .. } = self.duties.get(name).unwrap_or(&new);
        let topics =
            metadata.mirrored(name).map(|(topic, entry)| self.topic_status(topic, entry, now));
        let mut topics: Vec<TopicStatus> = topics.collect();
        topics.sort_by(|a, b| a.topic.cmp(&b.topic));
        let is_fenced = |topic: &&mut TopicStatus| {
            topic.fence.is_own() && !topic.phase.is_stopping() && topic.phase.is_copy()
        };
        for topic in
            topics.iter_mut().filter(is_fenced).filter(|_| !cutover.fencer.problem.is_empty())
        {
            topic.problem = format!("the source may still be fenced: {}", cutover.fencer.problem);
        }
        for topic in topics.iter_mut().filter(|topic| topic.phase == Phase::Stopped) {
            let id = TopicId(topic.id);
            if watch.unchecked.contains(&id) && metadata.mirrors().topics[&id].is_watched {
                topic.problem =
                    "stray records would go unnoticed: the source cannot be read".into();
            }
        }
        // By partition of `__consumer_offsets`: the age of its last copy, and what that knew.
        let mut copies: BTreeMap<i32, (u64, u64)> = BTreeMap::new();
        let mut notes: BTreeSet<_> = survey.notes().cloned().collect();
        for (_, at, report) in self.reports.of_mirror(name) {
            let copy = (now.mono.ms_since(at) + report.offsets_age_ms, report.offsets_from);
            for index in &report.coordinators {
                copies.entry(*index).and_modify(|known| *known = copy.min(*known)).or_insert(copy);
            }
            notes.extend(report.not_copied.iter().cloned());
        }
        let missing = survey.missing.remaining(metadata, name);
        let named = missing.iter().take(MISSING_MAX);
        notes.extend(named.map(|(topic, why)| Note::missing("topic", topic, *why)));
        for topic in &mut topics {
            // Nothing is known of the partitions that it lacks.
            if missing.contains_key(&topic.topic.as_str()) {
                topic.lag_ms = None;
            }
            if topic.phase == Phase::Stopped && cutover.fencer.unopened.contains(&TopicId(topic.id))
            {
                notes.insert(Note::warning("topic", &topic.topic, UNOPENED));
            }
        }
        let is_surveyed = !mirror.is_paused || now.mono < survey.wanted_until;
        let is_covered = metadata
            .topic(OFFSETS_TOPIC)
            .is_some_and(|topic| topic.partitions.len() == copies.len());
        let is_copied = !mirror.without.offsets
            && metadata.mirrored(name).any(|(_, entry)| entry.takes_offsets());
        let watched = metadata
            .mirrored(name)
            .filter(|(_, entry)| entry.phase == Phase::Stopped && entry.is_watched);
        let stopped_at = watched.map(|(_, entry)| entry.revision).max().filter(|_| is_copied);
        MirrorStatus {
            name: name.into(),
            source: mirror.source.clone(),
            cluster_id: mirror.cluster_id.clone(),
            is_sordini: survey.is_sordini,
            has_credentials: mirror.credentials.is_some(),
            lacking_credentials: Vec::new(),
            patterns: mirror.patterns.clone(),
            without: mirror.without,
            throttle_bytes: mirror.throttle_bytes,
            is_paused: mirror.is_paused,
            problem: if !is_surveyed && mirror.cluster_id.is_some() {
                String::new()
            } else {
                survey.problem.clone()
            },
            survey_age_ms: survey.completed.map(|at| now.mono.ms_since(at)),
            offsets_age_ms: copies
                .values()
                .map(|(age_ms, _)| *age_ms)
                .max()
                .filter(|_| is_covered && is_copied),
            has_final_offsets: stopped_at
                .is_none_or(|at| is_covered && copies.values().all(|(_, from)| *from > at)),
            stop_progress: cutover.progress.clone(),
            stop_error: mirror.stop_error.clone(),
            pause_ms: mirror.pause_ms,
            topics,
            not_copied: notes.into_iter().collect(),
            missing_topics: missing.len() as u32,
        }
    }

    fn topic_status(&self, topic: &Topic, entry: &MirrorTopic, now: Now) -> TopicStatus {
        let summary = self.reports.of_topic(topic.id, entry);
        let is_reported = entry.phase.is_copy() && summary.partitions >= topic.partitions.len();
        let known_ms = lag_ms(self.synced.get(&topic.id), entry, now);
        let mut failures = entry.failures.clone();
        failures.extend(summary.failures.iter().filter(|one| !entry.has_failed(one.partition)));
        failures.sort_by_key(|failure| failure.partition);
        TopicStatus {
            topic: topic.name.to_string(),
            id: topic.id.0,
            phase: entry.phase,
            since_ms: entry.since_ms,
            partitions: topic.partitions.len() as u32,
            lag_ms: is_reported.then(|| summary.synced.map_or(known_ms, |_| summary.lag_ms)),
            behind: summary.behind,
            copied: summary.copied,
            is_first_copy: !entry.has_caught_up,
            failures,
            problem: summary.problem,
            // What is only looked for once more is gone.
            fence: if entry.is_lifted { crate::base::mirror::Fence::None } else { entry.fence },
            is_forced: entry.is_forced,
            finals: entry.finals.clone(),
            strays: entry.strays,
        }
    }
}
