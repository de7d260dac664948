//! Judges the nodes: which are lost, slow, flapping or failing, and whether a brake holds.

use super::View;
use super::absence::Service;
use super::text::duration;
use crate::base::balance::{Goal, Mark, Mode, Obstacle};
use crate::config::balance::DEAD_REPLACEMENT;
use crate::context::{Local, TurnContext};
use crate::controller::{Controller, Drafting};
use crate::metadata::NodeId;
use crate::metadata::balance::{BalanceChange, NodeMarks};
use crate::peers::Peers;
use crate::replicas::Replicas;
use crate::seam::Fact;
use sordini_btree::BTreeMap;
use sordini_marks::Mark as Coverage;
use sordini_mutant::mutant;

/// So many outages, or intervals with disk errors, within a cool-down make a mark.
const EPISODES: u64 = 3;
/// A mark doubles with each relapse, up to so often.
const DOUBLINGS_MAX: u8 = 6;

/// What is wrong with a node now.
#[derive(Clone, Debug)]
pub(super) struct Symptom {
    pub mark: Mark,
    /// Whether it has lasted long enough to begin a mark. Any symptom keeps one.
    pub is_lasting: bool,
    pub detail: String,
}

/// The judgement of a node.
#[derive(Clone, Debug, Default)]
pub(super) struct Verdict {
    /// What it should have, if the mode and a pause allow it.
    pub marks: NodeMarks,
    pub rack: Option<String>,
    pub symptom: Option<Symptom>,
    /// For how long it has been unreachable.
    pub down_ms: Option<u64>,
    /// What keeps it from getting a mark that is due.
    pub brake: Option<(Goal, Obstacle)>,
}

pub(super) type Verdicts = BTreeMap<NodeId, Verdict>;

impl View<'_> {
    pub(super) fn stored(&self, node: NodeId) -> NodeMarks {
        self.metadata.balance().marks(node).cloned().unwrap_or_default()
    }

    pub(super) fn rack(&self, node: NodeId) -> Option<String> {
        match self.peers.hello(node) {
            _ if node == self.local.me() => self.local.config.rack.clone(),
            Some(hello) => hello.rack.clone(),
            None => self.metadata.balance().marks(node)?.rack.clone(),
        }
    }

    /// Judges all registered nodes.
    pub(super) fn verdicts(&self) -> Verdicts {
        let nodes = || self.metadata.nodes().keys().copied();
        let restless = nodes().filter(|node| self.outages(*node) >= EPISODES - 1).count();
        let observe = |node| {
            let (marks, rack, down_ms) = (self.stored(node), self.rack(node), self.down_ms(node));
            (
                node,
                Verdict {
                    marks,
                    rack,
                    symptom: self.symptom(node, restless),
                    down_ms,
                    brake: None,
                },
            )
        };
        let mut verdicts: Verdicts = nodes().map(observe).collect();
        // A fault that is being handled must not keep the next node from being replaced.
        let is_gone = |node: NodeId, verdict: &Verdict| {
            verdict.marks.is_lost
                || mutant!(Z13, verdict.marks.is_draining, false)
                || self.metadata.is_leaving(node)
        };
        let members = verdicts.iter().filter(|(node, verdict)| !is_gone(**node, verdict));
        let (mut count, mut affected, mut racks) =
            (0, 0, BTreeMap::<String, (usize, usize)>::new());
        // A node that is only slow in some reports has no mark, but may share the cause.
        let (mut likely, mut doubtful) = (0, 0);
        for (node, verdict) in members {
            let report = self.balancer.term.reports.of(*node);
            let is_down = verdict.down_ms.is_some();
            let service = self.balancer.watch.of(*node).absence.service;
            let is_ill = verdict.marks.trouble.is_some()
                || service == Service::Stalled
                || report.is_some_and(|report| report.syncs.is_suspect())
                || verdict.symptom.as_ref().is_some_and(|symptom| symptom.is_lasting);
            (count, affected) = (count + 1, affected + usize::from(is_down || is_ill));
            let is_slow = report.is_some_and(|report| {
                report.syncs.is_often_excessive() || report.pauses.is_often_excessive()
            });
            likely += usize::from(is_down || is_ill || is_slow);
            let was_slow = report.is_some_and(|report| report.syncs.was_excessive());
            doubtful += usize::from(is_down || is_ill || was_slow || service == Service::Behind);
            if let Some(rack) = &verdict.rack {
                let (all, down) = racks.entry(rack.clone()).or_default();
                let is_out = is_down || matches!(service, Service::Stalled | Service::Behind);
                (*all, *down) = (*all + 1, *down + usize::from(is_out));
            }
        }
        let are_many = |nodes: usize| mutant!(V07, nodes > 1 && 3 * nodes > count, false);
        let (is_shared, may_be_shared) = (are_many(affected), are_many(doubtful));
        for (node, verdict) in verdicts.iter_mut() {
            // The loss of a rack's only node is just that.
            let rack = verdict.rack.as_ref().and_then(|rack| racks.get(rack));
            let is_rack_down = rack.is_some_and(|(all, down)| *all > 1 && all == down);
            let brake = match mutant!(V07, is_rack_down, false) {
                true => Some(Obstacle::RackDown),
                false if verdict.down_ms.is_none() && may_be_shared => Some(Obstacle::SharedCause),
                false => are_many(likely).then_some(Obstacle::SharedCause),
            };
            self.judge_absence(*node, verdict, brake);
            self.judge_trouble(*node, verdict, (is_shared, may_be_shared));
            // A controller that starts while a rack is down must know which nodes it has.
            if rack.is_some_and(|(all, _)| *all > 1) {
                verdict.marks.rack.clone_from(&verdict.rack);
            }
        }
        verdicts
    }

    /// The stored time bridges elections. What this node has seen bounds it from both sides, since
    /// a clock may have jumped. So does the longest uptime, since all nodes may have been stopped.
    fn down_ms(&self, node: NodeId) -> Option<u64> {
        let (seen, now) = (self.balancer.watch.of(node), self.now);
        if seen.is_up {
            return None;
        }
        let since =
            self.metadata.balance().marks(node).and_then(|marks| marks.unreachable_since_ms);
        let stored = since.map_or(0, |since| now.wall.0.saturating_sub(since).max(0) as u64);
        let at_most = match seen.up_at {
            Some(at) => now.mono.ms_since(at),
            None if self.metadata.balance().is_lost(node) => u64::MAX,
            None => mutant!(Z15, self.balancer.term.reports.uptime_ms(now.mono), u64::MAX),
        };
        let down_ms = stored.min(at_most).max(seen.down_ms(now.mono));
        Some(mutant!(V05, down_ms, {
            down_ms.min(self.balancer.term.began.map_or(0, |at| now.mono.ms_since(at)))
        }))
    }

    /// Until they arrive, a new controller cannot tell whether a brake holds.
    fn awaits_first_reports(&self) -> bool {
        let (term, now) = (&self.balancer.term, self.now.mono);
        term.began.is_none_or(|at| now.ms_since(at) < self.config.interval_ms)
            && !term.reports.is_complete(now)
    }

    fn judge_absence(&self, node: NodeId, verdict: &mut Verdict, brake: Option<Obstacle>) {
        let (config, seen, marks) =
            (&self.config, self.balancer.watch.of(node), &mut verdict.marks);
        let (watched_ms, limit) = (seen.down_ms(self.now.mono), config.lost_after_ms());
        let is_dead = limit.is_some_and(|limit| {
            seen.down_since.is_some()
                && verdict.down_ms >= Some(limit)
                && watched_ms >= limit.min(config.watch_ms())
        });
        let is_useless = limit.is_some() && seen.absence.left_ms(config.absence_ms()) == Some(0);
        // `is_up` may rest on the stale word of a peer that keeps freezing.
        let is_reached = seen.is_up && seen.condition.is_some();
        marks.is_lost &= !(is_reached && seen.absence.has_recovered(config.absence_ms()));
        if !marks.is_lost && (is_dead || is_useless) && !self.metadata.is_leaving(node) {
            let is_forced = is_dead && config.forces_replacement();
            let brake = brake.filter(|_| !is_forced);
            verdict.brake = brake.map(|obstacle| (Goal::Replication, obstacle));
            marks.is_lost = is_forced || brake.is_none() && !self.awaits_first_reports();
        }
        match verdict.down_ms {
            None => (marks.unreachable_since_ms, marks.rack) = (None, None),
            Some(down_ms) if marks.is_lost || watched_ms >= config.interval_ms => {
                marks.unreachable_since_ms.get_or_insert(self.now.wall.0 - down_ms as i64);
                marks.rack.clone_from(&verdict.rack);
            }
            Some(_) => {}
        }
    }

    /// Why a node is lost, as a predicate.
    pub(super) fn loss(&self, node: NodeId, verdict: &Verdict) -> String {
        let absence = self.balancer.watch.of(node).absence;
        let lasted = duration(absence.lasted_ms);
        match (verdict.down_ms, absence.service) {
            (Some(ms), _) if Some(ms + self.config.interval_ms) >= self.config.lost_after_ms() => {
                format!("has been unreachable for {}", duration(ms))
            }
            (_, Service::Stalled) => {
                format!("has had a hung or exhausted disk, or hung workers, for {lasted}")
            }
            (_, Service::Behind) if absence.lasted_ms >= self.config.absence_ms() => {
                format!("has been out of sync for {lasted}")
            }
            _ => "has been down or out of sync most of the time".to_owned(),
        }
    }

    /// For a node that is on its way to being lost: what it is, and the time left.
    pub(super) fn countdown(&self, node: NodeId, verdict: &Verdict) -> Option<(&'static str, u64)> {
        let (config, absence) = (&self.config, self.balancer.watch.of(node).absence);
        let left_ms = absence.left_ms(config.absence_ms())?;
        match absence.service {
            _ if verdict.marks.is_lost || self.metadata.is_leaving(node) => None,
            Service::Down if verdict.marks.unreachable_since_ms.is_some() => {
                let limit = config.lost_after_ms().unwrap_or(u64::MAX);
                Some(("unreachable", left_ms.min(limit.saturating_sub(verdict.down_ms?))))
            }
            Service::Stalled => Some(("stalled", left_ms)),
            Service::Behind if absence.lasted_ms >= config.watch_ms() => {
                Some(("out of sync", left_ms))
            }
            _ => None,
        }
    }

    /// How often a node has frozen or disappeared within a cool-down.
    fn outages(&self, node: NodeId) -> u64 {
        let (now, ms) = (self.now.mono, self.config.cooldown_ms);
        let report = self.balancer.term.reports.of(node).filter(|r| now.ms_since(r.at) <= ms);
        let freezes = report.map_or(0, |report| report.node.freezes);
        freezes.max(self.balancer.watch.of(node).outages.within(now, ms))
    }

    /// `restless` counts the nodes with repeated outages. If most have them, the network or this
    /// node is to blame.
    fn symptom(&self, node: NodeId, restless: usize) -> Option<Symptom> {
        let (mut symptoms, cooldown) = (Vec::new(), || duration(self.config.cooldown_ms));
        let mut add =
            |mark, is_lasting, detail| symptoms.push(Symptom { mark, is_lasting, detail });
        if let Some(report) = self.balancer.term.reports.of(node) {
            let (errors, syncs, pauses) = (report.node.errors, report.syncs, report.pauses);
            if errors >= EPISODES && report.disk().is_some() {
                let detail = format!("{errors} I/O errors or corruptions within {}", cooldown());
                add(Mark::Failing, true, detail);
            }
            if syncs.is_excessive() {
                let [own, usual] = [syncs.value(), syncs.usual].map(|us| us.div_ceil(1000));
                let detail = format!("its syncs take {own} ms, and those of its peers {usual} ms");
                add(Mark::Slow, syncs.is_lasting, detail);
            }
            if pauses.is_excessive() {
                let detail = format!("its process is held up {} % of the time", pauses.value());
                add(Mark::Slow, pauses.is_lasting, detail);
            }
        }
        let outages = self.outages(node);
        if outages >= EPISODES && 2 * (restless - 1) < self.metadata.nodes().len() - 1 {
            let detail =
                format!("it has frozen or disappeared {outages} times within {}", cooldown());
            add(Mark::Flapping, true, detail);
        }
        symptoms.into_iter().min_by_key(|symptom| !symptom.is_lasting)
    }

    fn judge_trouble(
        &self,
        node: NodeId,
        verdict: &mut Verdict,
        (is_shared, may_be_shared): (bool, bool),
    ) {
        let (config, wall, marks) = (&self.config, self.now.wall.0, &mut verdict.marks);
        let lasting = verdict.symptom.as_ref().filter(|s| s.is_lasting).map(|symptom| symptom.mark);
        if marks.trouble.is_none() {
            if lasting.is_some() && is_shared {
                verdict.brake.get_or_insert((Goal::Leaders, Obstacle::SharedCause));
            } else if lasting.is_some() {
                let is_relapse =
                    marks.until_ms != 0 && self.age_ms(marks.until_ms) < config.window_ms;
                marks.relapses =
                    if is_relapse { (marks.relapses + 1).min(DOUBLINGS_MAX) } else { 0 };
                let until_ms = wall.saturating_add((config.cooldown_ms << marks.relapses) as i64);
                (marks.trouble, marks.since_ms, marks.until_ms) = (lasting, wall, until_ms);
            }
            return;
        }
        if marks.since_ms > wall {
            // The clock was set back.
            (marks.since_ms, marks.until_ms) = (wall, wall + (marks.until_ms - marks.since_ms));
        }
        // Without a report, the absence of symptoms proves nothing.
        let report = self.balancer.term.reports.of(node).filter(|report| report.disk().is_some());
        if verdict.symptom.is_none() && report.is_some_and(|report| report.syncs.is_high) {
            // Nor does it on a drained node, which syncs nothing. It has to sync this extension.
            if wall >= marks.until_ms {
                marks.until_ms = wall.saturating_add(config.cooldown_ms as i64);
            }
        } else if verdict.symptom.is_none() && report.is_some() {
            marks.is_draining = false;
            if wall >= marks.until_ms {
                (marks.trouble, marks.until_ms) = (None, wall);
            }
        } else if matches!(lasting, Some(Mark::Slow | Mark::Failing)) && !marks.is_draining {
            marks.trouble = marks.trouble.filter(|mark| *mark != Mark::Flapping).or(lasting);
            if self.age_ms(marks.since_ms) >= config.node_timeout_ms {
                marks.is_draining = !may_be_shared;
                if may_be_shared {
                    verdict.brake.get_or_insert((Goal::Replication, Obstacle::SharedCause));
                }
            }
        }
    }

    /// The part of a verdict that the mode and a pause let the controller store.
    fn permitted(&self, old: &NodeMarks, verdict: &Verdict) -> NodeMarks {
        let (config, mut new) = (&self.config, verdict.marks.clone());
        if config.mode == Mode::Off && !config.replaces() {
            (new.unreachable_since_ms, new.rack) = (None, None);
        }
        // A loss outlasts the mode, or the dead node would be due to vote again.
        let stays_lost = old.is_lost && mutant!(Z18, true, config.replaces());
        new.is_lost &= stays_lost || config.replaces() && !config.is_paused;
        new.is_draining &= old.is_draining || !config.is_paused;
        if !config.pursues(Goal::Leaders) || config.is_paused && old.trouble.is_none() {
            (new.trouble, new.is_draining) = (None, false);
            (new.since_ms, new.relapses) = (old.since_ms, old.relapses);
            new.until_ms = if old.trouble.is_some() { self.now.wall.0 } else { old.until_ms };
        }
        // A refill needs to know of the loss, and waits longer after each repeated one.
        if new.is_lost && !old.is_lost && new.trouble.is_none() {
            let is_relapse = old.since_ms != 0 && self.age_ms(old.since_ms) < config.window_ms;
            new.relapses = if is_relapse { (old.relapses + 1).min(DOUBLINGS_MAX) } else { 0 };
            new.since_ms = self.now.wall.0;
        }
        new
    }

    /// What has become of a node, and whether that deserves a warning.
    fn describe(
        &self,
        node: NodeId,
        old: &NodeMarks,
        new: &NodeMarks,
        verdict: &Verdict,
    ) -> (String, bool) {
        let cause = verdict.symptom.as_ref().map_or("", |symptom| &symptom.detail);
        let down = duration(verdict.down_ms.unwrap_or(0));
        match new.trouble {
            _ if new.is_lost && !old.is_lost => {
                let key = match self.config.forces_replacement() && verdict.down_ms.is_some() {
                    true => DEAD_REPLACEMENT,
                    false => "balance.node.timeout.ms",
                };
                let what = "its replicas move to other nodes, and so does its vote on the metadata";
                (format!("{} ({key}): {what}", self.loss(node, verdict)), true)
            }
            Some(mark) if new.is_draining && !old.is_draining => {
                let (mark, since) = (mark.name(), duration(self.age_ms(new.since_ms)));
                (
                    format!(
                        "has been {mark} for {since} ({cause}): its replicas move to other nodes"
                    ),
                    true,
                )
            }
            Some(mark) if old.trouble != new.trouble => {
                let (mark, until) = (mark.name(), duration(new.until_ms.abs_diff(new.since_ms)));
                (format!("is {mark} ({cause}): it leads nothing for at least {until}"), true)
            }
            None if old.trouble.is_some() => ("may lead again".into(), false),
            _ if old.is_draining && !new.is_draining => ("is no longer drained".into(), false),
            _ if old.unreachable_since_ms.is_some() && verdict.down_ms.is_none() => {
                match new.rack.as_ref().filter(|_| new.rack != old.rack) {
                    Some(rack) => {
                        (format!("is reachable again, in the shared rack {rack:?}"), false)
                    }
                    None => ("is reachable again".into(), false),
                }
            }
            _ if old.unreachable_since_ms.is_none() && new.unreachable_since_ms.is_some() => {
                (format!("has been unreachable for {down}"), false)
            }
            _ if old.is_lost && !new.is_lost => ("has recovered".into(), false),
            Some(_) if new.until_ms > old.until_ms => {
                ("stays marked, since its last syncs were slow".into(), false)
            }
            _ if old.rack != new.rack => match &new.rack {
                Some(rack) => (format!("shares the rack {rack:?} with other nodes"), false),
                None => ("no longer shares a rack".into(), false),
            },
            _ => ("has its marks adjusted to a changed config or clock".into(), false),
        }
    }
}

impl Controller {
    /// Stores the marks that have changed.
    pub(super) fn propose_marks(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
    ) -> Verdicts {
        let view = self.view(replicas, local, peers, ctx.now);
        let (verdicts, mut changes) = (view.verdicts(), Vec::new());
        let (mut loses, mut demotes) = (false, false);
        for (node, verdict) in verdicts.iter() {
            let old = view.stored(*node);
            let marks = view.permitted(&old, verdict);
            if marks == old {
                continue;
            }
            let (detail, is_grave) = view.describe(*node, &old, &marks, verdict);
            ctx.facts.extend(is_grave.then(|| Fact::Warning(format!("node {} {detail}", node.0))));
            loses |= marks.is_lost && !old.is_lost;
            demotes |= marks.trouble.is_some() && old.trouble.is_none();
            let at_ms = ctx.now.wall.0;
            changes.push(BalanceChange::NodeMarked { node: *node, marks, at_ms, detail });
        }
        let coverage = replicas.store.marks();
        coverage.mark_if(Coverage::NodeLost, loses);
        coverage.mark_if(Coverage::NodeDemoted, demotes);
        coverage.mark_if(Coverage::BalanceBraked, verdicts.values().any(|v| v.brake.is_some()));
        if !changes.is_empty() {
            self.propose(replicas, local, peers, drafting, ctx, |admin| {
                for change in changes {
                    // What finds no place comes with the next tick.
                    if admin.draft.has_room(1, 512) {
                        admin.draft.put(change.into());
                    }
                }
            });
        }
        verdicts
    }
}
