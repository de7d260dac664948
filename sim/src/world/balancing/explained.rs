//! `explain_true`: the controller does what it explains, and the disks are as it says.
//!
//! The command takes time, so it runs on a fork.

use super::timeline::State;
use super::{EXPLAINED, REACTION};
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::world::World;
use crate::world::statements::items;
use serde_json::Value;

/// How often the operator asks, and how often while a move is announced.
const PERIOD: Nanos = SECOND;
const ANNOUNCED_PERIOD: Nanos = 250 * MS;
/// Percentage points by which a disk may differ from the samples around its report.
const DISK_SLACK: u64 = 10;

#[derive(Clone, Debug, Default)]
pub(super) struct Explained {
    due: Nanos,
    /// Since when a move has been announced, and how many had begun by then.
    announced: Option<(Nanos, usize)>,
}

impl World {
    /// Between two events of the span or the steady phase.
    pub fn judge_explanation(&mut self) -> Result<(), Failure> {
        let Explained { due, announced } = self.balancing.explained;
        if self.now < due {
            return Ok(());
        }
        self.balancing.explained = Explained { due: self.now + ANNOUNCED_PERIOD, announced: None };
        if self.balancing.is_over || !self.predicts_balance() || !self.is_free_to_act() {
            return Ok(());
        }
        let mut still_announced = None;
        self.in_fork(|fork| fork.judge_plan(announced).map(|found| still_announced = found))?;
        let period = if still_announced.is_some() { ANNOUNCED_PERIOD } else { PERIOD };
        self.balancing.explained = Explained { due: self.now + period, announced: still_announced };
        Ok(())
    }

    /// Returns the next value of [`Explained::announced`].
    fn judge_plan(
        &mut self,
        announced: Option<(Nanos, usize)>,
    ) -> Result<Option<(Nanos, usize)>, Failure> {
        let (asked_at, begun) = (self.now, self.balancing.decisions.count());
        let Some(said) = self.explain()?.filter(|said| !said.has_failed()) else { return Ok(None) };
        self.take_sample();
        // The plan must belong to the state that it is compared with.
        if self.now > asked_at + REACTION
            || self.balancing.decisions.count() != begun
            || !self.is_free_to_act()
        {
            return Ok(None);
        }
        self.looks.entry(EXPLAINED).or_default().judge();
        let plan = &said.plan;
        if !items(&plan["running"]).is_empty() {
            return Ok(None);
        }
        self.compare_disks(plan)?;
        let is_due = plan["executed"] == true && plan["paused"] == false;
        let Some(next) = items(&plan["moves"]).first().filter(|_| is_due) else { return Ok(None) };
        let since = announced.filter(|(_, then)| *then == begun).map_or(self.now, |(at, _)| at);
        if asked_at > since + REACTION {
            let what = format!("{next} has been next since {} ms, but no move began", since / MS);
            return Err(Failure::new(EXPLAINED, what));
        }
        Ok(Some((since, begun)))
    }

    /// Whether one controller has known the state of all nodes for a while, and has a quorum.
    fn is_free_to_act(&self) -> bool {
        let timeline = &self.balancing.timeline;
        let Some((id, _)) = timeline.samples().last().and_then(|last| last.controller) else {
            return false;
        };
        let members = self.nodes[id as usize].shard.node().metadata().members();
        self.members().all(|node| timeline.is_plain(node.id, self.now, REACTION))
            && timeline.changed_at() + REACTION < self.now
            && timeline.had_one_controller(self.now, REACTION)
            && members.is_quorum(|id| timeline.state(id.node.0 as u32) == State::Well)
    }

    fn compare_disks(&self, plan: &Value) -> Result<(), Failure> {
        let timeline = &self.balancing.timeline;
        let is_idle = self.balancing.decisions.active_at() + SECOND < self.now;
        for load in items(&plan["before"]).iter().filter(|_| is_idle) {
            let id = load["node"].as_u64().expect("a node has an ID") as u32;
            let has_report = !load["paused_percent"].is_null();
            let Some(disk) = self.scenario.disk_bytes_of(id) else { continue };
            let is_enlarged = self.nodes[id as usize].platter.capacity > disk;
            if is_enlarged || !has_report || !timeline.was(id, State::Well, self.now, SECOND) {
                continue;
            }
            let used = timeline.window(self.now, SECOND).iter().map(|s| s.used[id as usize]);
            let (least, most) = (used.clone().min().unwrap_or(0), used.max().unwrap_or(0));
            let slack = disk * DISK_SLACK / 100;
            let plausible = least.saturating_sub(slack)..=most + slack;
            let is_plausible = load["used_bytes"].as_u64().is_some_and(|n| plausible.contains(&n));
            if load["disk_bytes"] != disk || !is_plausible {
                let what = format!("node {id} uses {least} to {most} of {disk} bytes, not {load}");
                return Err(Failure::new(EXPLAINED, what));
            }
        }
        Ok(())
    }
}
