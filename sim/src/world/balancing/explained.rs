//! `explain_true`: the controller does what it explains, and the disks are as it says.

use super::timeline::State;
use super::{EXPLAINED, REACTION};
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::world::World;
use sordini_core::base::balance::Plan;

const PERIOD: Nanos = 250 * MS;
/// Percentage points by which a disk may differ from the samples around its report.
const DISK_SLACK: u64 = 10;

#[derive(Clone, Debug, Default)]
pub(super) struct Explained {
    asked_at: Nanos,
    /// Since when a move has been announced, and how many had begun by then.
    announced: Option<(Nanos, usize)>,
}

impl World {
    pub(super) fn judge_explanation(&mut self) -> Result<(), Failure> {
        if self.now < self.balancing.explained.asked_at + PERIOD {
            return Ok(());
        }
        self.balancing.explained.asked_at = self.now;
        let announced = self.balancing.explained.announced.take();
        let Some(plan) = self.explanation() else { return Ok(()) };
        self.looks.entry(EXPLAINED).or_default().judge();
        self.compare_disks(&plan)?;
        let is_due = plan.is_executed && !plan.is_paused && plan.running.is_empty();
        let Some(next) = plan.moves.first().filter(|_| is_due) else { return Ok(()) };
        let begun = self.balancing.decisions.count();
        let since = announced.filter(|(_, then)| *then == begun).map_or(self.now, |(at, _)| at);
        if self.now > since + REACTION {
            let what = format!("{next:?} has been next since {} ms, but no move began", since / MS);
            return Err(Failure::new(EXPLAINED, what));
        }
        self.balancing.explained.announced = Some((since, begun));
        Ok(())
    }

    /// The plan of a controller that is free to act.
    fn explanation(&self) -> Option<Plan> {
        let timeline = &self.balancing.timeline;
        let sample = timeline.samples().last()?;
        let is_calm = self.members().all(|node| timeline.is_plain(node.id, self.now, REACTION))
            && timeline.changed_at() + REACTION < self.now;
        if !is_calm || !timeline.had_one_controller(self.now, REACTION) {
            return None;
        }
        let node = &self.nodes[sample.controller?.0 as usize];
        let members = node.shard.node().metadata().members();
        let can_commit = members.is_quorum(|id| timeline.state(id.node.0 as u32) == State::Well);
        self.controller_plan().filter(|_| can_commit)
    }

    fn compare_disks(&self, plan: &Plan) -> Result<(), Failure> {
        let timeline = &self.balancing.timeline;
        let is_idle = self.balancing.decisions.active_at() + SECOND < self.now;
        for load in plan.before.iter().filter(|_| is_idle && plan.running.is_empty()) {
            let id = load.node as u32;
            let Some(disk) = self.scenario.disk_bytes_of(id) else { continue };
            let is_enlarged = self.nodes[id as usize].platter.capacity > disk;
            if is_enlarged || !load.has_report || !timeline.was(id, State::Well, self.now, SECOND) {
                continue;
            }
            let used = timeline.window(self.now, SECOND).iter().map(|s| s.used[id as usize]);
            let (least, most) = (used.clone().min().unwrap_or(0), used.max().unwrap_or(0));
            let slack = disk * DISK_SLACK / 100;
            let plausible = least.saturating_sub(slack)..=most + slack;
            if load.disk_bytes != disk || !plausible.contains(&load.used_bytes) {
                let what =
                    format!("node {id} uses {least} to {most} of {disk} bytes, not {load:?}");
                return Err(Failure::new(EXPLAINED, what));
            }
        }
        Ok(())
    }
}
