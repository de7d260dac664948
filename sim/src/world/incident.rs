//! Faults that stay (`mend = "never"`): everything else goes on, and the runbook's remedy works.
//!
//! At the end of the safety phase the world is forked. In the fork all other faults end, and the
//! workloads go on under the check `advances`. Then an operator applies the remedy. The fork is
//! dropped, because a remedy may give up records that the ledger has.

mod remedies;

use super::{Actor, Death, Kind, World};
use crate::failure::Failure;
use crate::fault::NEVER;
use crate::heap::{MS, Nanos, SECOND};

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
