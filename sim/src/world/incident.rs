//! Faults that stay (`mend = "never"`): everything else goes on, and the runbook's remedy works.
//!
//! At the end of the safety phase the world is forked. In the fork all other faults end, and the
//! workloads go on under the check `advances`. Then an operator applies the remedy. The fork is
//! dropped, because a remedy may give up records that the ledger has.

mod remedies;

use super::command::describe;
use super::statements::{CHECK, STATEMENTS};
use super::{Actor, Death, Kind, World};
use crate::failure::Failure;
use crate::fault::NEVER;
use crate::heap::{MS, Nanos, SECOND};
use sordini_core::metadata::{FeatureLevel, NodeId};
use sordini_log::LogId;

/// How long all workloads go on: a failover, and some operations after it.
const ENDURED: Nanos = 1500 * MS;
/// The faults that take a machine away.
const LOSSES: &[&str] = &["power_loss", "process_crash", "process_stop"];

/// A fault that stays.
#[derive(Clone, Copy, Debug)]
struct Incident {
    strike: u32,
    node: u32,
    fault: &'static str,
}

impl World {
    /// Runs the check on a fork. After a failure this world is that fork, with its story.
    pub fn check_incidents(&mut self) -> Result<(), Failure> {
        let lasting = (0..).zip(&self.strikes).filter(|(_, strike)| strike.lasts >= NEVER);
        let incidents: Vec<Incident> = lasting
            .filter_map(|(n, strike)| {
                let fault = self.scenario.faults[strike.spec].name();
                Some(Incident { strike: n, node: strike.hit.as_ref()?.node, fault })
            })
            .collect();
        if incidents.is_empty() || !self.scenario.cluster && self.nodes.len() > 1 {
            return Ok(());
        }
        self.in_fork(|fork| {
            fork.heal_all_but(&incidents);
            incidents.iter().try_for_each(|one| fork.check_hang_reported(*one))?;
            fork.endure()?;
            fork.in_fork(World::check_outage_reported)?;
            fork.apply_remedies(&incidents)
        })
    }

    fn heal_all_but(&mut self, incidents: &[Incident]) {
        self.tell_as(Kind::Note, Actor::World, || {
            let each = incidents.iter().map(|one| format!("{} of node {}", one.fault, one.node));
            format!("all faults end, except {}", each.collect::<Vec<_>>().join(" and "))
        });
        self.stormy = false;
        self.aimed.clear();
        self.finish_commands();
        // The end of another fault may have started such a node again.
        for lost in incidents.iter().filter(|one| LOSSES.contains(&one.fault)) {
            self.ledger.fleet.parked.insert(lost.node);
            self.down(lost.node, Death::Kill);
        }
        let others =
            (0..self.strikes.len() as u32).filter(|n| incidents.iter().all(|i| i.strike != *n));
        others.for_each(|n| self.mend(n));
        (0..self.scenario.nodes).for_each(|id| self.boot(id));
    }

    /// A hung disk fails the first `cluster check`, even if nothing has been written to it since.
    fn check_hang_reported(
        &mut self,
        Incident { node, fault, .. }: Incident,
    ) -> Result<(), Failure> {
        // Earlier releases take no part in the disk probe.
        let is_probed = self
            .nodes
            .iter()
            .all(|node| node.shard.node().config().feature_level_max >= FeatureLevel::STOP_LEASE.0);
        let is_hung = fault == "sync_hangs" && self.nodes[node as usize].syncs_stuck > 0;
        let Some(controller) = self.leader(LogId::METADATA).filter(|_| is_probed && is_hung) else {
            return Ok(());
        };
        let metadata_log = &controller.shard.node().partitions()[&LogId::METADATA];
        let members = &metadata_log.replicated.replica.hard().configuration;
        let hung = self.nodes[node as usize].shard.node().me();
        let voters: Vec<NodeId> = members.voters.iter().map(|voter| voter.node).collect();
        // An operator may remove the node. A mirror's commands may have left a probe to reuse.
        let has_operator = self.scenario.mentions("operator") || self.scenario.mirror.is_some();
        if !voters.contains(&hung) || has_operator {
            return Ok(());
        }
        let is_needed = voters.len() <= 3 && voters.len() == self.nodes.len();
        let other = voters.iter().find(|voter| is_needed && **voter != hung);
        let can_stop = other.map(|other| format!("{CHECK} --can-stop {}", other.0));
        can_stop.into_iter().chain([CHECK.to_owned()]).try_for_each(|line| {
            self.in_fork(|fork| {
                let exit = fork.command(&line)?;
                if exit.code == 0 {
                    let what = format!("node {node}'s disk hangs, but {}", describe(&line, &exit));
                    return Err(Failure::new(STATEMENTS, what));
                }
                Ok(())
            })
        })
    }

    /// Whoever is waiting after the failover must advance, if the healthy nodes suffice.
    fn endure(&mut self) -> Result<(), Failure> {
        self.advance_under_load(ENDURED)?;
        self.await_background_work()?;
        // What they have begun must not undo the remedy.
        self.pause(SECOND / 4)?;
        self.lively = false;
        let held = self.links.iter().filter(|link| link.held_by_client).map(|link| link.conn);
        held.collect::<Vec<_>>().into_iter().for_each(|conn| self.hang_up(conn));
        Ok(())
    }
}
