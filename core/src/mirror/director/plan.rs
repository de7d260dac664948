//! The command `stop`: which topics it concerns, whether they are ready, and how they are fenced.

use super::commands::{find, no_match};
use super::entries::{in_phase, of_mirror, of_topic, put_all};
use super::reports::Summary;
use super::selector::select;
use super::{Director, lag_ms};
use crate::base::mirror::{Fence, MirrorReply, Phase, PlannedTopic};
use crate::metadata::draft::Admin;
use crate::metadata::mirrors::MirrorTopic;
use crate::metadata::{Metadata, Topic, TopicId};
use crate::mirror::port::Port;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_mutant::mutant;

/// A copy, and what its leaders say.
struct Candidate<'a> {
    topic: &'a Topic,
    entry: &'a MirrorTopic,
    summary: Summary,
    is_related: bool,
}

/// Why a cut-over does not begin.
pub(super) enum Obstacle {
    Refused(String),
    Pending(String),
}

impl From<String> for Obstacle {
    fn from(why: String) -> Obstacle {
        Obstacle::Refused(why)
    }
}

impl Director {
    pub(super) fn stop(
        &mut self,
        port: &Port,
        admin: &mut Admin<'_>,
        name: &str,
        patterns: &[String],
        (is_forced, timeout_ms): (bool, u64),
        confirmed: &[String],
    ) -> Result<MirrorReply, String> {
        let metadata = admin.metadata();
        let mut mirror = find(metadata, name)?;
        let has_begun = |topic: &String| {
            metadata.mirror_topic(topic).is_some_and(|(_, entry)| {
                let is_begun = matches!(entry.phase, Phase::Stopped | Phase::Forcing);
                entry.is_of(name) && (is_begun || entry.phase.is_stopping() && !is_forced)
            })
        };
        if !confirmed.is_empty() && confirmed.iter().all(has_begun) {
            return Ok(MirrorReply::Done { topics: confirmed.to_vec() });
        }
        let assumes_open = self.duties.get_mut(name).is_some_and(|duty| {
            // A new plan withdraws what was said for an earlier one.
            duty.assumes_open &= !confirmed.is_empty();
            duty.assumes_open
        });
        let plan = match self.plan(port, metadata, name, patterns, is_forced) {
            Ok(plan) => plan,
            Err(Obstacle::Refused(why)) => return Err(why),
            Err(Obstacle::Pending(why)) => return Ok(MirrorReply::Pending { why }),
        };
        let names: BTreeSet<&String> = plan.values().map(|planned| &planned.topic).collect();
        if names != confirmed.iter().collect() {
            let mut topics: Vec<PlannedTopic> = plan.into_values().collect();
            topics.sort_by(|a, b| a.topic.cmp(&b.topic));
            return Ok(MirrorReply::Plan { topics });
        }
        let (attempt, mut records, mut is_untouched) = (metadata.end().0, Vec::new(), !is_forced);
        for (id, planned) in &plan {
            let entry = &metadata.mirrors().topics[id];
            let phase = if is_forced { Phase::Forcing } else { Phase::Stopping };
            let mut new = in_phase(metadata, *id, entry, phase);
            (new.attempt, new.since_ms, new.is_forced) = (attempt, port.wall(), is_forced);
            if !is_forced {
                (new.fence, new.is_lifted) = (planned.fence, false);
            }
            is_untouched &= !entry.fence.is_own();
            records.push(of_topic(*id, new));
        }
        if !is_forced {
            (mirror.stop_timeout_ms, mirror.pause_ms) = (timeout_ms, None);
        }
        mirror.stop_error.clear();
        records.push(of_mirror(name, mirror));
        put_all(admin, records)?;
        let duty = self.duties.entry(name.into()).or_default();
        if !is_forced {
            (duty.cutover.fencer.is_source_open, duty.assumes_open) = (assumes_open, false);
        }
        if is_untouched {
            duty.cutover.fencer.untouched = Some(attempt);
            duty.cutover.fencer.acknowledged = Some(attempt);
        }
        Ok(MirrorReply::Done { topics: confirmed.to_vec() })
    }

    pub(super) fn plan(
        &mut self,
        port: &Port,
        metadata: &Metadata,
        name: &str,
        patterns: &[String],
        is_forced: bool,
    ) -> Result<BTreeMap<TopicId, PlannedTopic>, Obstacle> {
        if !is_forced {
            let mut phases = metadata.mirrored(name).map(|(_, entry)| entry.phase);
            if phases.any(|phase| matches!(phase, Phase::Stopping | Phase::Sealing)) {
                let why =
                    format!("a cut-over is under way: `sordini mirror describe {name}` shows it");
                return Err(why.into());
            }
            let survey = &mut self.duties.entry(name.into()).or_default().survey;
            if !survey.want_fresh(port) {
                return Err(match survey.problem.as_str() {
                    "" => Obstacle::Pending("reading the source's topics".into()),
                    why => format!("the source cannot be used: {why}. If it is lost, use --force")
                        .into(),
                });
            }
        }
        let mut plan = BTreeMap::new();
        for candidate in self.candidates(metadata, name, patterns)? {
            let Candidate { topic, entry, summary, is_related } = &candidate;
            // Force fences nothing, so a healthy topic would take writes in both clusters.
            if *is_related && mutant!(Y09, is_forced, false) {
                continue;
            }
            let is_known = summary.partitions >= topic.partitions.len() && summary.synced.is_some();
            let stored_ms = lag_ms(self.synced.get(&topic.id), entry, port.clock());
            let mut planned = PlannedTopic {
                topic: topic.name.to_string(),
                fence: Fence::None,
                is_related: *is_related,
                has_transactions: !summary.producers.is_empty(),
                lag_ms: Some(if is_known { summary.lag_ms } else { stored_ms }),
            };
            if !is_forced {
                check_ready(port, name, &candidate, is_known)?;
                planned.fence = match entry.fence {
                    own if own.is_own() => own,
                    _ => self.duties[name].survey.fence_for(&topic.name)?,
                };
            }
            plan.insert(topic.id, planned);
        }
        Ok(plan)
    }

    /// The copies that match, and those that share transactions with them.
    fn candidates<'a>(
        &self,
        metadata: &'a Metadata,
        name: &'a str,
        patterns: &[String],
    ) -> Result<Vec<Candidate<'a>>, String> {
        let named: BTreeSet<TopicId> =
            select(metadata, name, patterns)?.iter().map(|(t, _)| t.id).collect();
        let copies = metadata.mirrored(name).filter(|(_, entry)| entry.phase.is_copy());
        let candidate = |(topic, entry): (&'a Topic, &'a MirrorTopic)| {
            let summary = self.reports.of_topic(topic.id, entry);
            Candidate { topic, entry, summary, is_related: !named.contains(&topic.id) }
        };
        let (mut rest, mut chosen): (Vec<_>, Vec<_>) =
            copies.map(candidate).partition(|one| one.is_related);
        let (mut producers, mut seen) = (BTreeSet::new(), 0);
        while seen < chosen.len() {
            producers.extend(chosen[seen..].iter().flat_map(|one| &one.summary.producers).copied());
            seen = chosen.len();
            chosen
                .extend(rest.extract_if(.., |one| !one.summary.producers.is_disjoint(&producers)));
        }
        if chosen.is_empty() { Err(no_match(name)) } else { Ok(chosen) }
    }
}

/// The pause lasts as long as the copy takes to catch up.
fn check_ready(
    port: &Port,
    mirror: &str,
    candidate: &Candidate<'_>,
    is_known: bool,
) -> Result<(), Obstacle> {
    let Candidate { topic, entry, summary, .. } = candidate;
    let (name, limit_ms) = (&topic.name, port.timing.cutover_lag_max_ms);
    if let Some(failure) = entry.failures.first().or(summary.failures.first()) {
        let why = failure.explain(mirror, name);
        return Err(format!("{name}-{} has failed: {why}", failure.partition).into());
    }
    match entry.phase {
        Phase::Mirroring => {}
        Phase::Paused => return Err(format!("{name} is paused: resume it first").into()),
        _ => return Err(format!("{name} is being stopped by force").into()),
    }
    let cause =
        if summary.problem.is_empty() { String::new() } else { format!(" ({})", summary.problem) };
    match is_known {
        true if summary.lag_ms <= limit_ms => Ok(()),
        true => Err(format!(
            "{name} lags by {:.1} s{cause}: wait until that is below {} s",
            summary.lag_ms as f64 / 1000.0,
            limit_ms as f64 / 1000.0
        )
        .into()),
        false => Err(Obstacle::Pending(format!("{name} has not caught up{cause}"))),
    }
}
