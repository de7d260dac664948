//! Faults begin and end: roles are resolved, and aimed strikes wait for their trigger.

use super::{Actor, Kind, World, WorldEvent};
use crate::chance::{Chance, Entity, Purpose};
use crate::fault::target::{Target, Trigger};
use crate::fault::{Hit, Moment, Strike};
use crate::marks::{MarkSet, Marks};
use sordini_core::metadata::is_internal;
use sordini_core::partition::Partition;
use sordini_log::LogId;
use sordini_marks::Mark;
use std::sync::Arc;

impl World {
    /// A strike is due. An aimed one waits until some node fits, and may be due again when it has
    /// waited long enough.
    pub(super) fn strike_due(&mut self, n: u32) {
        let scenario = Arc::clone(&self.scenario);
        let Strike { spec, node: drawn, moment, .. } = self.strikes[n as usize];
        let (spec, count) = (&scenario.faults[spec], scenario.nodes);
        if !spec.is_aimed() {
            return self.strike(n, drawn);
        }
        let target = |world: &World, trigger| {
            let mut nodes = (0..count).map(|step| (drawn + step) % count);
            nodes.find(|id| world.is_target(*id, &spec.target, trigger))
        };
        if moment != Moment::Unsought {
            if self.aimed.contains(&n) {
                self.tell(Actor::World, || format!("the moment of {} has not come", spec.name()));
                self.strike_as(Moment::Missed, n, target(self, None).unwrap_or(drawn));
            }
        } else if spec.marks.is_none()
            && let Some(node) = target(self, spec.trigger)
        {
            self.strike_as(Moment::Found, n, node);
        } else {
            self.strikes[n as usize].moment = Moment::Awaited;
            self.aimed.push(n);
            if spec.anyway {
                let at = self.now + scenario.span.saturating_sub(self.now) / 4 * 3;
                self.heap.push(at, WorldEvent::Strike { n });
            }
        }
    }

    fn strike_as(&mut self, moment: Moment, n: u32, node: u32) {
        self.aimed.retain(|other| *other != n);
        self.strikes[n as usize].moment = moment;
        self.strike(n, node);
    }

    /// The marks that a node has reached in its turn; `before` are the world's own until then.
    pub(super) fn new_marks(&mut self, id: u32, before: &Marks) -> MarkSet {
        let node = &mut self.nodes[id as usize];
        let mut reached = MarkSet::between(before, &self.marks);
        if node.up && node.shard.node().storage().marks_total() != node.marks.total() {
            let now = node.shard.marks();
            reached = reached.with_core(&node.marks, &now);
            if now.of(Mark::Compacted) > node.marks.of(Mark::Compacted) {
                self.ledger.causes.compacted_at = Some(self.now);
            }
            node.marks = now;
        }
        reached
    }

    /// After a node's turn: the first waiting strike that fits hits it.
    pub(super) fn strike_aimed(&mut self, node: u32, reached: MarkSet) {
        let fits = |n: &u32| {
            let spec = &self.scenario.faults[self.strikes[*n as usize].spec];
            spec.marks.is_none_or(|marks| marks.overlaps(reached))
                && self.is_target(node, &spec.target, spec.trigger)
        };
        if let Some(n) = self.aimed.iter().copied().find(fits) {
            self.strike_as(Moment::Found, n, node);
        }
    }

    /// Whether a node is `target` now, with `trigger` outstanding.
    pub fn is_target(&self, id: u32, target: &Target, trigger: Option<Trigger>) -> bool {
        if matches!(target, Target::Node(other) if *other != id) {
            return false;
        }
        if !target.is_role() && trigger.is_none() {
            return true;
        }
        let node = &self.nodes[id as usize];
        let broker = node.shard.node();
        let is_triggered = |partition: &Partition| match trigger {
            None => true,
            Some(Trigger::Uncommitted) => partition.high_watermark() < partition.end(),
            Some(Trigger::Marker) => {
                let (start, end) = (partition.start(), partition.end());
                let stable = partition.last_stable_offset();
                stable < partition.high_watermark()
                    && stable < partition.transactions.stable(start, end)
            }
            Some(Trigger::Worker) => !node.jobs.is_empty(),
            Some(Trigger::Read) => broker.reads() > 0,
        };
        node.listening
            && broker.partitions().values().any(|p| has_role(p, target) && is_triggered(p))
    }

    fn strike(&mut self, n: u32, node: u32) {
        if !self.stormy {
            return;
        }
        let strike = &self.strikes[n as usize];
        let chance = Chance::of(self.seed, Entity::Fault(strike.stream), Purpose::Effect);
        let scenario = Arc::clone(&self.scenario);
        let fault = &scenario.faults[strike.spec];
        let until = self.now + strike.lasts;
        let mut hit = Hit { node, until, n, row: fault.row, chance, memo: 0 };
        let harmed = fault.fault.strike(self, &mut hit);
        self.upsets += 1;
        let kind = if harmed { Kind::Fault } else { Kind::Note };
        self.tell_as(kind, Actor::Node(node), || {
            format!("FAULT {} {}", fault.name(), if harmed { "" } else { "has no target" })
        });
        if harmed {
            self.struck[fault.row] += u64::from(!fault.fault.lies_in_wait());
            self.armed += 1;
            self.disturb(node, fault.name(), hit.until);
            self.heap.push(hit.until, WorldEvent::Mend { n });
            self.strikes[n as usize].hit = Some(hit);
        }
    }

    /// A strike ends, or enters its next phase by moving [`Hit::until`].
    pub(super) fn mend(&mut self, n: u32) {
        let Some(mut hit) = self.strikes[n as usize].hit.take() else { return };
        let scenario = Arc::clone(&self.scenario);
        let fault = &scenario.faults[self.strikes[n as usize].spec];
        self.tell_as(Kind::Mended, Actor::Node(hit.node), || format!("HEALED {}", fault.name()));
        fault.fault.mend(self, &mut hit);
        self.upsets += 1;
        if self.stormy && hit.until > self.now {
            self.disturb(hit.node, fault.name(), hit.until);
            self.heap.push(hit.until, WorldEvent::Mend { n });
            self.strikes[n as usize].hit = Some(hit);
        }
    }
}

fn has_role(partition: &Partition, target: &Target) -> bool {
    let (leads, name) = (partition.leads().is_some(), &*partition.name);
    let is_metadata = partition.log == LogId::METADATA;
    let is_named = |wanted: &Option<(String, i32)>| match wanted {
        Some((topic, index)) => topic == name && *index == partition.index,
        None => !is_metadata && !is_internal(name),
    };
    match target {
        Target::Any | Target::Node(_) => true,
        Target::Leader(wanted) => leads && is_named(wanted),
        Target::Follower(wanted) => !leads && is_named(wanted),
        Target::Controller => leads && is_metadata,
        // An empty partition coordinates nothing.
        Target::Coordinator(topic) => {
            let is_used = !is_metadata && partition.start() < partition.end();
            leads && is_used && topic.map_or(is_internal(name), |topic| topic == name)
        }
    }
}
