//! A scenario that names the check `heals` states that self-repair can finish within its span.
//!
//! By then, the first topic has left the lost nodes and uses all others, and no disk is above its
//! limit. A move is excused only if `cluster balance explain` reports it as standing still, and
//! its target or a majority of its replicas truly does not work.

use super::HEALS;
use super::layout::{Layout, Machine, Placed};
use super::timeline::State;
use crate::failure::Failure;
use crate::world::World;
use sordini_core::base::balance::Blocked;

impl World {
    pub(super) fn judge_deadline(&mut self) -> Result<(), Failure> {
        if !self.scenario.checks.heals_in_span {
            return Ok(());
        }
        self.looks.entry(HEALS).or_default().judge();
        let fails = |what| Failure::new(HEALS, format!("at the end of the span, {what}"));
        let Some(layout) = self.layout() else {
            return Err(fails("there is no controller, or balance.interval.ms is not set".into()));
        };
        if self.unfinished_repair(&layout, &[]).is_none() {
            return Ok(());
        }
        self.in_fork(|fork| {
            let plan = fork.explain()?.expect("a layout is the controller's");
            let unfinished = fork.unfinished_repair(&layout, &plan.blocked());
            unfinished.map_or(Ok(()), |what| Err(fails(format!("{what}, and {}", plan.describe()))))
        })
    }

    fn unfinished_repair(&self, layout: &Layout, blocked: &[Blocked]) -> Option<String> {
        let prefix = format!("{}-", self.scenario.topics[0].0);
        let own = || layout.partitions.iter().filter(|p| p.name.starts_with(&prefix));
        let is_lost = |id: &u32| layout.nodes.get(id).is_some_and(|node| node.is_lost);
        let is_short = |p: &&Placed| p.replicas.iter().any(is_lost);
        let short = Vec::from_iter(own().filter(is_short));
        let stalled = self.truly_stalled(layout, &short, blocked);
        let short = Vec::from_iter(short.iter().map(|p| &p.name));
        let up = || layout.nodes.values().filter(|node| node.state != State::Down);
        let is_full = |node: &&Machine| node.fill_with(0) > layout.settings.disk_percent;
        let is_idle = |node: &&Machine| own().all(|p| !p.replicas.contains(&node.id));
        Some(if short.len() as u64 > stalled {
            format!("{short:?} have a replica on a lost node")
        } else if let Some(node) = up().find(is_full) {
            format!("node {} is {} % full", node.id, node.fill_with(0))
        } else {
            format!("node {} has no replica", up().find(is_idle)?.id)
        })
    }
}
