//! Takes the topics of a cut-over from phase to phase, or back.
//!
//! *Stopping*: the source is fenced, and the copies catch up with its ends. *Sealing*: leaders stop
//! to fetch, and their ends are compared once more. *Stopped*: producers may write.

use super::entries::in_phase;
use super::fence::{Fencer, Observation, Target};
use super::reports::{Reports, Summary, before};
use super::seal::seal;
use super::{Cluster, Proposals, lag_ms};
use crate::base::mirror::{Fence, Final, Phase};
use crate::metadata::mirrors::MirrorTopic;
use crate::metadata::{Metadata, TopicId};
use crate::mirror::port::Port;
use sordini_btree::BTreeMap;
use sordini_log::Mono;
use sordini_mutant::mutant;

/// A topic of the cut-over.
struct Member {
    id: TopicId,
    name: String,
    partitions: usize,
    entry: MirrorTopic,
    summary: Summary,
}

/// The cut-over of one mirror.
#[derive(Clone, Debug, Default)]
pub(super) struct Cutover {
    pub fencer: Fencer,
    /// The attempt, and since when this controller knows it.
    began: (u64, Mono),
    /// The revision that was first seen sealing, and when.
    sealing: (u64, Mono),
    /// What it waits for.
    pub progress: String,
}

fn members(
    metadata: &Metadata,
    out: &Proposals,
    name: &str,
    reports: &Reports,
    phases: &[Phase],
) -> Vec<Member> {
    let own = out.mirrored(metadata, name).filter(|(_, e)| phases.contains(&e.phase));
    let member = own.map(|(topic, entry)| Member {
        id: topic.id,
        name: topic.name.to_string(),
        partitions: topic.partitions.len(),
        entry: entry.clone(),
        summary: reports.of_topic(topic.id, entry),
    });
    member.collect()
}

impl Cutover {
    pub fn review(
        &mut self,
        port: &mut Port,
        cluster: Cluster<'_>,
        out: &mut Proposals,
        name: &str,
        reports: &Reports,
    ) {
        let metadata = cluster.metadata;
        self.follow_lifted(port, metadata, out, name);
        self.fencer.aim(port, out.mirrored(metadata, name));
        self.progress.clear();
        let members = members(metadata, out, name, reports, &[Phase::Stopping, Phase::Sealing]);
        let Some(first) = members.first().map(|first| &first.entry) else { return };
        if self.began.0 != first.attempt {
            self.began = (first.attempt, port.now());
        }
        let elapsed_ms = port
            .now()
            .ms_since(self.began.1)
            .max(port.wall().saturating_sub(first.since_ms).max(0) as u64);
        let is_sealing = members.iter().all(|member| member.entry.phase == Phase::Sealing);
        let done = match is_sealing {
            true => self.finish(port, cluster, out, name, &members, elapsed_ms),
            false => self.drain(metadata, out, &members),
        };
        let Err(awaited) = done else { return };
        let failure = members.iter().find_map(|Member { name: topic, entry, summary, .. }| {
            let failure = entry.failures.first().or(summary.failures.first())?;
            Some(format!(
                "{topic}-{} has failed: {}",
                failure.partition,
                failure.explain(name, topic)
            ))
        });
        let timeout_ms = metadata.mirrors().mirrors[name].stop_timeout_ms;
        let timeout = (elapsed_ms >= timeout_ms).then(|| {
            format!("it did not finish within {} s: {awaited}", timeout_ms as f64 / 1000.0)
        });
        // A failover can separate the batches that open the topics.
        let is_open = metadata
            .mirrored(name)
            .any(|(_, e)| e.phase == Phase::Stopped && e.attempt == first.attempt);
        match failure.or(self.fencer.refusal.take()).or(timeout).filter(|_| !is_open) {
            Some(why) => self.undo(port, metadata, out, name, &members, why),
            None => self.progress = awaited,
        }
    }

    /// Seals the topics once each copy has all that the fenced source has.
    fn drain(
        &mut self,
        metadata: &Metadata,
        out: &mut Proposals,
        members: &[Member],
    ) -> Result<(), String> {
        let observed = self.fencer.observation()?;
        for member in members {
            let ends = ends_of(observed, member)?;
            for (index, end) in (0..).zip(ends) {
                let why = match member.summary.rows.get(&index) {
                    None => "has no leader here that has reported".into(),
                    Some((row, _)) if mutant!(W04, false, row.is_verified) => continue,
                    Some((row, _)) if row.state.end != *end => {
                        format!("ends at {}, and its source at {end}", row.state.end)
                    }
                    // The source may have been truncated and refilled since the last fetch.
                    Some((row, at))
                        if !row.is_verified || before(*at, row.state.lag_ms) < observed.since =>
                    {
                        "is not compared with its source yet".into()
                    }
                    Some((row, _)) if row.state.aborted > 0 => {
                        format!("has a transaction that is open since offset {}", row.state.stable)
                    }
                    Some((row, _)) if !row.is_committed => {
                        "waits for the commit of its last records".into()
                    }
                    Some(_) => continue,
                };
                let Member { name, summary: Summary { problem, .. }, .. } = member;
                let cause =
                    if problem.is_empty() { String::new() } else { format!(" ({problem})") };
                return Err(format!("{name}-{index} {why}{cause}"));
            }
        }
        if !observed.has_rested {
            return Err("the source's logs are still growing".into());
        }
        move_to(metadata, out, members, Phase::Sealing);
        Ok(())
    }

    /// Opens the topics, if the sealed copies still end where their sources do.
    fn finish(
        &mut self,
        port: &Port,
        cluster: Cluster<'_>,
        out: &mut Proposals,
        name: &str,
        members: &[Member],
        pause_ms: u64,
    ) -> Result<(), String> {
        let metadata = cluster.metadata;
        if self.sealing.0 != members[0].entry.revision {
            self.sealing = (members[0].entry.revision, port.now());
        }
        let sealed: Vec<_> = members
            .iter()
            .map(|one| seal(cluster, out, one.id, &one.entry, &one.summary))
            .collect();
        let sealed = sealed.into_iter().collect::<Result<Vec<_>, _>>()?;
        let observed = self.fencer.observation()?;
        if observed.at < self.sealing.1 || !observed.has_rested {
            return Err("the source's ends are read once more".into());
        }
        let is_equal = |(member, finals): (&Member, &Vec<Final>)| {
            let ends = finals.iter().filter(|state| state.aborted == 0).map(|state| &state.end);
            ends_of(observed, member).is_ok_and(|theirs| ends.eq(theirs))
        };
        if mutant!(W04, !members.iter().zip(&sealed).all(is_equal), false) {
            move_to(metadata, out, members, Phase::Stopping);
            return Ok(());
        }
        let opened = members.iter().zip(sealed).map(|(member, mut finals)| {
            finals
                .iter_mut()
                .for_each(|state| (state.source_end, state.lag_ms) = (Some(state.end), 0));
            (member.id, MirrorTopic { is_watched: true, ..stopped(port, metadata, member, finals) })
        });
        let opened = opened.collect();
        out.replace(opened);
        out.change_mirror(metadata, name, |mirror| mirror.pause_ms = Some(pause_ms));
        pause_if_finished(metadata, out, name);
        Ok(())
    }

    fn undo(
        &mut self,
        port: &mut Port,
        metadata: &Metadata,
        out: &mut Proposals,
        name: &str,
        members: &[Member],
        why: String,
    ) {
        let undone = members.iter().map(|Member { id, entry, .. }| {
            let mut new = in_phase(metadata, *id, entry, Phase::Mirroring);
            let is_untouched =
                self.fencer.untouched == Some(entry.attempt) && !self.fencer.is_fencing();
            if !entry.fence.is_own() || is_untouched {
                new.fence = Fence::None;
            }
            (*id, MirrorTopic { since_ms: port.wall(), ..new })
        });
        let undone = undone.collect();
        port.warn(name, format!("the cut-over is undone, because {why}"));
        out.change_mirror(metadata, name, |mirror| mirror.stop_error = why);
        out.replace(undone);
    }

    /// Stores that the source has no fence. If a request that has timed out may still create an
    /// ACL, that is looked for a while longer.
    fn follow_lifted(&mut self, port: &Port, metadata: &Metadata, out: &mut Proposals, name: &str) {
        let mut changes = Vec::new();
        for Target { id, attempt, .. } in self.fencer.lifted.drain(..) {
            let entry = out.entry(metadata, id).filter(|entry| {
                entry.is_of(name)
                    && entry.attempt == attempt
                    && matches!(entry.phase, Phase::Mirroring | Phase::Paused)
            });
            let Some(entry) = entry else { continue };
            let is_old = port.wall().abs_diff(entry.since_ms) >= port.timing.late_fence_ms;
            let is_final = entry.fence == Fence::ReadOnly
                || self.fencer.acknowledged == Some(attempt) && !self.fencer.is_propagating
                || is_old && entry.is_lifted;
            let new = match is_final {
                true => MirrorTopic { fence: Fence::None, is_lifted: false, ..entry.clone() },
                false => MirrorTopic { is_lifted: true, ..entry.clone() },
            };
            changes.extend((new != *entry).then_some((id, new)));
        }
        out.replace(changes);
    }
}

fn ends_of<'o>(observed: &'o Observation, member: &Member) -> Result<&'o [u64], String> {
    let ends = observed.ends.get(&member.id).filter(|ends| ends.len() == member.partitions);
    ends.map(Vec::as_slice)
        .ok_or_else(|| format!("{} has another number of partitions there", member.name))
}

fn move_to(metadata: &Metadata, out: &mut Proposals, members: &[Member], phase: Phase) {
    let moved =
        members.iter().map(|one| (one.id, in_phase(metadata, one.id, &one.entry, phase))).collect();
    out.replace(moved);
}

fn stopped(port: &Port, metadata: &Metadata, member: &Member, finals: Vec<Final>) -> MirrorTopic {
    let entry = in_phase(metadata, member.id, &member.entry, Phase::Stopped);
    MirrorTopic { finals, since_ms: port.wall(), ..entry }
}

/// After the last cut-over, the source's new topics, ACLs and quotas are of no concern.
fn pause_if_finished(metadata: &Metadata, out: &mut Proposals, name: &str) {
    if !out.mirrored(metadata, name).any(|(_, entry)| entry.phase.is_copy()) {
        out.change_mirror(metadata, name, |mirror| mirror.is_paused = true);
    }
}

/// Opens each topic of a forced cut-over as soon as it is sealed.
pub(super) fn finish_forced(
    port: &Port,
    cluster: Cluster<'_>,
    out: &mut Proposals,
    name: &str,
    reports: &Reports,
    synced: &BTreeMap<TopicId, Mono>,
) {
    let (metadata, mut opened) = (cluster.metadata, Vec::new());
    for member in members(metadata, out, name, reports, &[Phase::Forcing]) {
        let Ok(mut finals) = seal(cluster, out, member.id, &member.entry, &member.summary) else {
            continue;
        };
        for state in finals.iter_mut().filter(|state| state.lag_ms == u64::MAX) {
            state.lag_ms = lag_ms(synced.get(&member.id), &member.entry, port.clock());
        }
        opened.push((member.id, stopped(port, metadata, &member, finals)));
    }
    if !opened.is_empty() {
        out.replace(opened);
        pause_if_finished(metadata, out, name);
    }
}
