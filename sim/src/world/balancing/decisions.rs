//! Judges each move and each mark that reaches the metadata log: it has a true cause, obeys the
//! brakes, and harms no disk and no rack spread.

use super::layout::{Layout, ids, is_pinned};
use super::settings::Settings;
use super::timeline::{PERIOD, Sample, State, Timeline};
use super::{CALM, HARMLESS, NOTICE, REACTION};
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::world::World;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::base::balance::{Goal, Reason};
use sordini_core::metadata::{Metadata, NodeId};
use sordini_log::{LogId, Offset};
use std::fmt;

/// The copies that a node receives at a time for one goal, in seconds at the throttled rate. A
/// larger copy counts as one second.
const COPY_SECONDS_MAX: u64 = 2;
/// No copy counts as stalled before it is so old.
const STALL: Nanos = 3 * SECOND;
/// Percentage points by which a disk may differ from its last report.
const DISK_SLACK: u64 = 3;
/// How old a report of a healthy node can be.
const REPORT_AGE: Nanos = SECOND;

/// A reassignment, whoever began it.
#[derive(Clone, Debug)]
struct Move {
    name: String,
    log: LogId,
    from: Vec<u32>,
    to: Vec<u32>,
    reason: Reason,
    /// When the controller decided it; it may be committed much later.
    at: Nanos,
    /// The partition's size then.
    bytes: u64,
    /// Whether it certainly counts against the budget of the copies that only even out load.
    is_charged: bool,
    /// Whether it may give a returned node a replica that a repair has moved.
    is_refill: bool,
    /// Whether it gives a running copy another target.
    is_redirect: bool,
    /// The size that the controller knew.
    noted_bytes: u64,
}

impl Move {
    fn added(&self) -> impl Iterator<Item = u32> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }

    fn removed(&self) -> impl Iterator<Item = u32> {
        self.from.iter().copied().filter(|id| !self.to.contains(id))
    }

    fn is_copy(&self) -> bool {
        self.added().next().is_some()
    }
}

impl fmt::Display for Move {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Move { name, from, to, reason, at, .. } = self;
        write!(f, "{name} moves from {from:?} to {to:?} at {} ms for {}", at / MS, reason.name())
    }
}

/// What the committed metadata have shown so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Decisions {
    seen: Offset,
    settings: Settings,
    destinations: BTreeMap<LogId, Vec<NodeId>>,
    /// The logs of topics with `balance=false`.
    pinned: BTreeSet<LogId>,
    moves: Vec<Move>,
    /// The index in `moves` of each reassignment in progress.
    running: BTreeMap<LogId, usize>,
    /// The nodes that are marked as lost, and as draining.
    lost: BTreeSet<u32>,
    draining: BTreeSet<u32>,
    /// When a move of the balancer last began or ended.
    changed_at: Nanos,
    pub cancelled_at: Nanos,
}

impl Decisions {
    fn own_running(&self) -> impl Iterator<Item = &Move> {
        self.running.values().map(|at| &self.moves[*at]).filter(|one| one.reason.goal().is_some())
    }

    /// When the balancer last had a move in progress; far in the future while it has one.
    pub fn active_at(&self) -> Nanos {
        if self.own_running().next().is_some() { Nanos::MAX / 2 } else { self.changed_at }
    }

    /// Changes with each reassignment that begins.
    pub fn count(&self) -> usize {
        self.moves.len()
    }

    pub fn destinations(&self) -> Vec<Vec<NodeId>> {
        self.destinations.values().cloned().collect()
    }

    /// The moves in progress, or else the latest ones.
    pub fn describe_last(&self) -> String {
        let mut moves: Vec<String> = self.own_running().map(|one| one.to_string()).collect();
        if moves.is_empty() {
            moves.extend(self.moves.iter().rev().take(4).rev().map(Move::to_string));
        }
        moves.join("; ")
    }
}

/// The evidence against which a decision is judged.
struct Case<'a> {
    world: &'a World,
    timeline: &'a Timeline,
    /// What was known before it.
    before: &'a Decisions,
    /// The layout after it.
    layout: Layout,
}

impl World {
    /// After a node's turn, if it is the first to have applied more metadata.
    pub(super) fn judge_decisions(&mut self, id: u32) -> Result<(), Failure> {
        let metadata = self.nodes[id as usize].shard.node().metadata();
        let before = &self.balancing.decisions;
        if metadata.end() <= before.seen {
            return Ok(());
        }
        let Some(layout) = self.layout_in(metadata) else { return Ok(()) };
        let case = Case { world: self, timeline: &self.balancing.timeline, before, layout };
        let after = case.follow(metadata);
        if !self.predicts_balance() {
            for one in &after.moves[before.moves.len()..] {
                if let Some(goal) = one.reason.goal().filter(|goal| *goal != Goal::Replication) {
                    let fails = |why: String| Failure::new(HARMLESS, format!("{one}, but {why}"));
                    case.racks(one, goal).map_err(fails)?;
                }
            }
            self.balancing.decisions = after;
            return Ok(());
        }
        for id in after.lost.difference(&before.lost) {
            case.brakes(*id, "lost").map_err(|what| Failure::new(CALM, what))?;
        }
        for id in after.draining.difference(&before.draining) {
            case.brakes(*id, "draining").map_err(|what| Failure::new(CALM, what))?;
        }
        let ended = before.own_running().filter(|one| !after.running.contains_key(&one.log));
        for one in
            ended.filter(|one| after.destinations.get(&one.log).is_some_and(|d| ids(d) == one.to))
        {
            case.throttle(one).map_err(|why| Failure::new(CALM, format!("{one}, {why}")))?;
        }
        let mut judged = 0;
        for one in &after.moves[before.moves.len()..] {
            let Some(goal) = one.reason.goal() else { continue };
            let fails = |check| move |why| Failure::new(check, format!("{one}, but {why}"));
            case.permission(one, goal, &after).map_err(fails(CALM))?;
            case.budget(one, &after).map_err(fails(CALM))?;
            case.cause(one, goal, &after).map_err(fails(CALM))?;
            case.space(one, &after).map_err(fails(HARMLESS))?;
            case.racks(one, goal).map_err(fails(HARMLESS))?;
            judged += 1;
        }
        self.balancing.decisions = after;
        for check in [CALM, HARMLESS] {
            self.looks.entry(check).or_default().judged += judged;
        }
        Ok(())
    }
}

impl Case<'_> {
    /// What is known with these metadata.
    fn follow(&self, metadata: &Metadata) -> Decisions {
        let (now, mut after) = (self.world.now, self.before.clone());
        (after.seen, after.settings) = (metadata.end(), self.layout.settings);
        (after.destinations, after.running, after.pinned) = Default::default();
        for topic in metadata.topics() {
            for (index, partition) in topic.partitions.iter().enumerate() {
                let (log, to) = (partition.log, partition.destination());
                let mut last = after.moves.iter().rposition(|one| one.log == log);
                if let Some(stored) = metadata.balance().last_move(log) {
                    let at = (stored.at_ms - self.world.begins_ms).max(0) as u64 * MS;
                    let known = last.map(|last| (after.moves[last].at, after.moves[last].reason));
                    if known != Some((at, stored.reason)) {
                        let from = self.before.destinations.get(&log);
                        let from = from.filter(|_| partition.target.is_empty());
                        let is_refill = stored.reason == Reason::ReplicaCount
                            && known.is_some_and(|(_, why)| why.goal() == Some(Goal::Replication));
                        last = Some(after.moves.len());
                        after.moves.push(Move {
                            name: format!("{}-{index}", topic.name),
                            log,
                            from: ids(from.unwrap_or(&partition.replicas)),
                            to: ids(&to),
                            reason: stored.reason,
                            at,
                            bytes: self.timeline.size(log, at),
                            is_charged: stored.reason.goal() == Some(Goal::ReplicaLoad)
                                && !is_refill
                                && !self.may_have_empty_node(),
                            is_refill,
                            is_redirect: self.before.running.contains_key(&log)
                                && known.is_some_and(|(began, _)| began + STALL <= at),
                            noted_bytes: stored.bytes,
                        });
                        match stored.reason {
                            Reason::Cancelled => after.cancelled_at = now,
                            reason if reason.goal().is_some() => after.changed_at = now,
                            _ => {}
                        }
                    }
                }
                after
                    .running
                    .extend(last.filter(|_| !partition.target.is_empty()).map(|at| (log, at)));
                after.pinned.extend(is_pinned(metadata, topic).then_some(log));
                after.destinations.insert(log, to);
            }
        }
        if after.own_running().count() != self.before.own_running().count() {
            after.changed_at = now;
        }
        let marks = metadata
            .nodes()
            .keys()
            .filter_map(|node| Some((node.0 as u32, metadata.balance().marks(*node)?)));
        after.lost = marks.clone().filter(|(_, marks)| marks.is_lost).map(|(id, _)| id).collect();
        after.draining = marks.filter(|(_, marks)| marks.is_draining).map(|(id, _)| id).collect();
        after
    }

    /// Whether a node has little more than half its share, so that copies to it may be free.
    fn may_have_empty_node(&self) -> bool {
        let nodes = || self.layout.nodes.values().filter(|node| !node.is_lost);
        let own = |id: u32| self.layout.partitions.iter().filter(move |p| p.replicas.contains(&id));
        let is_uneven = |levels: Vec<u64>| {
            levels.iter().min().unwrap_or(&0) * 3 * levels.len() as u64
                <= 2 * levels.iter().sum::<u64>()
        };
        let stored = |id| own(id).map(|partition| partition.bytes).sum::<u64>() << 20;
        is_uneven(nodes().map(|node| own(node.id).count() as u64).collect())
            || is_uneven(
                nodes().map(|node| stored(node.id) / node.disk.unwrap_or(1 << 20)).collect(),
            )
    }

    /// Within a window, evening out load copies at most a tenth of all replicas.
    fn budget(&self, one: &Move, after: &Decisions) -> Result<(), String> {
        let is_recent = |other: &&Move| other.at + after.settings.window > one.at + PERIOD;
        let charged = after.moves.iter().filter(|other| other.is_charged).filter(is_recent);
        let size =
            |other: &Move| self.timeline.size(other.log, other.at.saturating_sub(REPORT_AGE));
        let spent: u64 = charged.map(size).sum();
        let stored: u64 =
            self.layout.partitions.iter().map(|p| p.bytes * p.replicas.len() as u64).sum();
        // A cancelled move may return its share.
        let is_exact =
            after.cancelled_at == 0 || after.cancelled_at + after.settings.window < one.at;
        match one.is_charged && is_exact && spent > stored / 9 {
            true => Err(format!("that makes {spent} bytes in a window, of {stored} in all")),
            false => Ok(()),
        }
    }

    /// No node is given up while a third of the cluster, or its whole rack, shares its trouble.
    fn brakes(&self, id: u32, mark: &str) -> Result<(), String> {
        let (timeline, now, settings) = (self.timeline, self.world.now, &self.layout.settings);
        if settings.is_forced || !timeline.had_one_controller(now, REACTION) {
            return Ok(());
        }
        let is_handled =
            |id: u32| self.before.lost.contains(&id) || self.before.draining.contains(&id);
        let counted = || self.layout.nodes.values().filter(|node| !is_handled(node.id));
        let is_down = |id: u32| timeline.was(id, State::Down, now, NOTICE - REACTION);
        let is_slow = |id: u32| {
            let mut busy = self.layout.partitions.iter().filter(|partition| partition.rate > 0);
            timeline.was(id, State::Slow, now, 12 * settings.interval + SECOND)
                && busy.any(|partition| partition.replicas.contains(&id))
        };
        let affected: Vec<u32> =
            counted().map(|node| node.id).filter(|id| is_down(*id) || is_slow(*id)).collect();
        if affected.len() > 1 && 3 * affected.len() > counted().count() {
            return Err(format!("node {id} is marked as {mark}, while nodes {affected:?} suffer"));
        }
        let own = self.layout.nodes.get(&id).and_then(|node| node.rack.as_ref());
        let rack = || counted().filter(|node| own.is_some() && node.rack.as_ref() == own);
        if rack().count() >= 2 && rack().all(|node| is_down(node.id)) {
            return Err(format!("node {id} is marked as {mark}, while its whole rack is down"));
        }
        Ok(())
    }

    /// A finished copy has not outrun four times its throttle.
    fn throttle(&self, one: &Move) -> Result<(), String> {
        let ms = self.world.now.saturating_sub(one.at) / MS;
        let rate = self.before.settings.copy_rate.max(self.layout.settings.copy_rate);
        // A burst, and the batch that overdraws it.
        let allowed = (4 * rate).saturating_mul(ms + 300) / 1000 + (32 << 10);
        match one.is_copy() && one.bytes > allowed {
            true => Err(format!("and has copied {} bytes in {ms} ms at {rate} B/s", one.bytes)),
            false => Ok(()),
        }
    }

    /// The mode, pins, rests and slots allow a move.
    fn permission(&self, one: &Move, goal: Goal, after: &Decisions) -> Result<(), String> {
        let is_replacement = one.reason == Reason::LostNode;
        let needed = if one.is_refill { Goal::Replication } else { goal };
        let allows =
            |s: &Settings| s.pursues(needed) || is_replacement && s.is_forced && !s.is_paused;
        let settings = &after.settings;
        if !allows(&self.before.settings) && !allows(settings) {
            return Err("the mode or a pause forbids that".into());
        }
        let is_pinned = self.before.pinned.contains(&one.log) && after.pinned.contains(&one.log);
        if is_pinned && !is_replacement {
            return Err("its topic has balance=false".into());
        }
        for earlier in self.before.moves.iter().filter(|earlier| earlier.log == one.log) {
            let rest = match goal {
                _ if is_replacement => 0,
                _ if earlier.reason == Reason::Operator => settings.window,
                _ if one.is_refill => settings.cooldown,
                Goal::ReplicaLoad if earlier.is_copy() && earlier.reason != Reason::Cancelled => {
                    settings.window
                }
                Goal::LeaderLoad | Goal::ReplicaLoad => settings.cooldown,
                _ => 0,
            };
            if one.at + 2 * MS < earlier.at + rest {
                return Err(format!("it has to rest for {} ms after: {earlier}", rest / MS));
            }
        }
        // A copy without a leader or a quorum takes no slot, nor does one that stands still.
        let stores = |id: &&u32| {
            let node = &self.world.nodes[**id as usize];
            node.listening && node.shard.node().room() != sordini_log::Room::ReadOnly
        };
        let is_settled = self.timeline.changed_at() + 2 * SECOND < one.at;
        for id in one.added().filter(|_| is_settled) {
            // A running copy that gets a more urgent goal at this moment is no new load.
            let was_running = |other: &Move| {
                let earlier = self.before.own_running().find(|earlier| earlier.log == other.log);
                earlier.is_some_and(|earlier| {
                    earlier.reason.goal() != Some(goal) && earlier.added().any(|to| to == id)
                })
            };
            let copies = after.own_running().filter(|other| {
                other.added().any(|to| to == id)
                    && !was_running(other)
                    && self.world.leader(other.log).is_some()
                    && 2 * other.from.iter().filter(stores).count() > other.from.len()
                    && other.reason.goal() == Some(goal)
                    && other.at + STALL > one.at
            });
            let rate = settings.copy_rate.max(self.before.settings.copy_rate);
            let bytes: u64 = copies.map(|other| other.noted_bytes.min(rate)).sum();
            if bytes > rate.saturating_mul(COPY_SECONDS_MAX) {
                return Err(format!("node {id} receives {bytes} bytes at once, at {rate} B/s"));
            }
        }
        Ok(())
    }

    /// What the reason claims was true.
    fn cause(&self, one: &Move, goal: Goal, after: &Decisions) -> Result<(), String> {
        let (timeline, settings) = (self.timeline, &self.layout.settings);
        if goal == Goal::Replication && !settings.is_forced {
            let grace = match one.reason {
                // Only a cool-down in the ISR clears the time that it has been out.
                Reason::LostNode => settings.cooldown.max(2 * SECOND) + SECOND,
                _ => 64 * settings.cooldown,
            };
            let longest = one.removed().map(|id| timeline.troubled_for(id, one.at, grace)).max();
            if let Some(longest) = longest.filter(|time| time + 2 * PERIOD < settings.timeout) {
                return Err(format!("the node has been in trouble for only {} ms", longest / MS));
            }
        }
        // An outage takes a moment to show, and then load goals pause for the cool-down.
        let length = settings.cooldown.saturating_sub(SECOND + 3 * PERIOD);
        let window = timeline.window(one.at.saturating_sub(SECOND), length);
        let was_down = |id: &&u32| {
            // A node that has yet to join has no outage.
            let is_down = |sample: &&Sample| sample.states[**id as usize] == State::Down;
            let joined = timeline.samples().iter().find(|s| !is_down(s)).map_or(one.at, |s| s.at);
            !self.before.lost.contains(*id)
                && !after.lost.contains(*id)
                && window.iter().filter(|s| s.at > joined).filter(is_down).count() >= 2
        };
        match self.layout.nodes.keys().find(was_down) {
            Some(id) if goal >= Goal::LeaderLoad => Err(format!("node {id} has just been down")),
            _ => Ok(()),
        }
    }

    /// The target lives, and has room for all copies to it.
    fn space(&self, one: &Move, after: &Decisions) -> Result<(), String> {
        let (timeline, at) = (self.timeline, one.at);
        // A redirected move keeps its other targets, which were judged when they were chosen.
        let kept =
            self.before.running.get(&one.log).map_or(&[][..], |at| &self.before.moves[*at].to);
        for id in one.added().filter(|id| !kept.contains(id)) {
            if timeline.was(id, State::Down, at, NOTICE) {
                return Err(format!("node {id} is down"));
            }
            let is_known = timeline.was(id, State::Well, at, REPORT_AGE)
                && timeline.had_one_controller(at, REPORT_AGE);
            let Some(disk) = self.world.scenario.disk_bytes_of(id).filter(|_| is_known) else {
                continue;
            };
            let window = timeline.window(at, REPORT_AGE);
            // A report can be newer than the last sample.
            let latest = disk.saturating_sub(self.world.nodes[id as usize].platter.free());
            let used = window.iter().map(|sample| sample.used[id as usize]).fold(latest, u64::min);
            // Unless space was freed, that is from before the copies that have begun since.
            let is_first = window[0].used[id as usize] <= used + disk / 100;
            let copies = || after.own_running().filter(|other| other.added().any(|to| to == id));
            let rest = |other: &Move| {
                let copied = match is_first && other.at > window[0].at {
                    true => 0,
                    false => self.world.nodes[id as usize].bytes_of(other.log),
                };
                timeline.size(other.log, at - REPORT_AGE).saturating_sub(copied)
            };
            let percent = (used + copies().map(rest).sum::<u64>()) * 100 / disk;
            let goals = copies().chain([one]).filter_map(|other| other.reason.goal());
            let limit = after.settings.disk_limit(goals.min().unwrap_or_default());
            if percent > limit + DISK_SLACK {
                return Err(format!("node {id} will be {percent} % full; the limit is {limit} %"));
            }
        }
        Ok(())
    }

    /// It shares no more racks than before, unless a lost node's replica has no better place.
    fn racks(&self, one: &Move, goal: Goal) -> Result<(), String> {
        let (layout, timeline) = (&self.layout, self.timeline);
        if goal != Goal::Replication {
            // A replica that must leave its node does not occupy that rack.
            let stays = |id: &u32| {
                layout.nodes.get(id).is_some_and(|node| !node.is_lost && !node.is_draining)
            };
            let staying = |nodes: &[u32]| layout.spread(nodes.iter().copied().filter(stays));
            // The node may have been marked after the decision, so both counts must fall.
            let all = |nodes: &[u32]| layout.spread(nodes.iter().copied());
            return match all(&one.to) < all(&one.from) && staying(&one.to) < staying(&one.from) {
                true => Err("that puts it in fewer racks".into()),
                false => Ok(()),
            };
        }
        let spread = layout.spread(one.to.iter().copied());
        let kept = || one.to.iter().copied().filter(|id| one.from.contains(id));
        let better = layout.nodes.values().find(|node| {
            node.is_open()
                && !one.is_redirect
                && !one.from.contains(&node.id)
                && layout.spread(kept().chain([node.id])) > spread
                && timeline.was(node.id, State::Well, one.at, NOTICE)
                && timeline.had_one_controller(one.at, REPORT_AGE)
                && node.fill_with(4 * one.bytes) < layout.settings.disk_percent
        });
        better.map_or(Ok(()), |node| Err(format!("node {} is in a rack of its own", node.id)))
    }
}
