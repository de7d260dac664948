//! Carries out the operator's commands on machines.

use super::{Death, World};
use crate::ledger::fleet::Command;

impl World {
    /// Advances the first commands as far as possible.
    pub(super) fn run_commands(&mut self) {
        while let Some(command) = self.ledger.fleet.commands.front().copied()
            && self.stormy
            && self.run_command(command)
        {
            self.ledger.fleet.commands.pop_front();
        }
    }

    /// Whether the command is done.
    fn run_command(&mut self, command: Command) -> bool {
        match command {
            Command::Retire(id)
                if !self.ledger.fleet.parked.contains(&id) && !self.may_damage(id) =>
            {
                false
            }
            Command::Stop(id) | Command::Retire(id) => {
                self.ledger.fleet.parked.insert(id);
                self.shut_down(id);
                !self.nodes[id as usize].up
            }
            Command::Evict(id) => {
                self.ledger.fleet.parked.insert(id);
                self.shut_down(id);
                true
            }
            Command::Reschedule(ids) => {
                let is_back = ids.map(|id| {
                    let node = &self.nodes[id as usize];
                    !(node.up && node.stopping) && self.run_command(Command::Start(id))
                });
                is_back == [true; 2]
            }
            // It has been decommissioned meanwhile.
            Command::Start(id) if !self.ledger.fleet.members.contains(&id) => true,
            Command::Start(id) => {
                if self.ledger.fleet.parked.remove(&id) {
                    self.boot(id);
                }
                self.nodes[id as usize].listening
            }
            Command::Erase(id) => {
                let fleet = &mut self.ledger.fleet;
                fleet.members.remove(&id);
                fleet.listed.remove(&id);
                self.lose_disk(id);
                true
            }
            Command::List(id) | Command::Join(id) if self.nodes[id as usize].up => false,
            Command::List(id) | Command::Join(id) => {
                if self.ledger.fleet.retired.contains(&id) {
                    self.lose_disk(id);
                }
                let fleet = &mut self.ledger.fleet;
                fleet.members.insert(id);
                if command == Command::Join(id) {
                    fleet.joined.insert(id, fleet.members.clone());
                } else {
                    (fleet.listed, fleet.joined) = (fleet.members.clone(), Default::default());
                }
                true
            }
        }
    }

    /// Ends an unfinished procedure: every member may start, with a complete peer list.
    pub(super) fn finish_commands(&mut self) {
        let members = self.ledger.fleet.members.clone();
        let fleet = &self.ledger.fleet;
        let mut founders = members.clone();
        founders.retain(|id| !fleet.joined.contains_key(id));
        for id in &members {
            let peers = &self.nodes[*id as usize].shard.node().config().members;
            let knows = |member: &u32| peers.iter().any(|peer| peer.0 as u32 == *member);
            let is_outdated = self.scenario.cluster && !founders.iter().all(knows);
            if self.ledger.fleet.parked.remove(id) || is_outdated {
                self.down(*id, Death::Kill);
            }
        }
    }
}
