//! The check `remedy_works`: what the runbook tells an operator to do about a fault that stays.
//!
//! | fault | remedy |
//! |---|---|
//! | a full disk | `sordini topic trim`; if that frees too little, a larger file system |
//! | a lost machine | an empty node, and `sordini cluster recover` before or after its start |
//! | a slow or hung disk | a repair, or a new disk as for a lost machine |
//! | any other | a repair |

use super::{Incident, LOSSES};
use crate::chance::{Chance, Entity, Purpose};
use crate::check::REMEDIED;
use crate::failure::Failure;
use crate::heap::MS;
use crate::load::{unclean, wire};
use crate::world::audit::PATIENCE;
use crate::world::auditor::{only, require};
use crate::world::command::describe;
use crate::world::statements::{CHECK, remedies};
use crate::world::{Actor, Death, Kind, World};
use sordini_admin::remedy::Action;
use sordini_core::metadata::Metadata;
use sordini_core::metadata::Resource;
use sordini_core::metadata::settings::DELETION_PROTECTION;
use sordini_core::partition::Partition;
use sordini_log::LogId;
use sordini_raft::consensus::Configuration;
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::message::offset_commit::OffsetCommitResponse;
use sordini_wire::message::produce::ProduceResponse;
use sordini_wire::primitive::{Str, Uuid};

const GROUP: &str = "after-the-remedy";
/// A trimmed log may keep its last segment, and have begun another.
const SEGMENTS_LEFT: usize = 2;

/// A partition, by its topic and index, and its log.
type Named = (Str, i32, LogId);

impl World {
    pub(super) fn apply_remedies(&mut self, incidents: &[Incident]) -> Result<(), Failure> {
        let mut chance = Chance::of(self.seed, Entity::Fault(u32::MAX - 2), Purpose::Effect);
        match *incidents {
            [one] if one.fault == "disk_full" => self.free_space(one)?,
            [one] if LOSSES.contains(&one.fault) && self.can_replace(one.node)? => {
                self.replace_node(one, chance.odds(1, 2))?;
            }
            [one]
                if one.fault.starts_with("disk_s")
                    && chance.odds(1, 2)
                    && self.can_replace(one.node)? =>
            {
                self.replace_node(one, chance.odds(1, 2))?;
            }
            _ => incidents.iter().for_each(|one| self.repair(*one)),
        }
        self.check_remedy()
    }

    fn narrate(&mut self, what: &str, node: u32) {
        self.tell_as(Kind::Note, Actor::World, || format!("the operator {what} node {node}"));
    }

    fn repair(&mut self, incident: Incident) {
        self.narrate("repairs", incident.node);
        if LOSSES.contains(&incident.fault) {
            self.ledger.fleet.parked.remove(&incident.node);
        }
        self.mend(incident.strike);
        self.boot(incident.node);
    }

    /// Trims what the node has. Its disk is enlarged only if it is still full then.
    fn free_space(&mut self, incident: Incident) -> Result<(), Failure> {
        let (id, node) = (incident.node as usize, &self.nodes[incident.node as usize]);
        let is_plain = |p: &&Partition| {
            let is_led =
                self.leader(p.log).is_some_and(|l| !self.scenario.cluster || l.id != node.id);
            let is_listed = node.shard.node().metadata().partition_at(p.place()).is_some();
            let is_protected = self.nodes.iter().any(|node| {
                let configs = node.shard.node().metadata().configs(&Resource::topic(&p.name));
                configs.get(DELETION_PROTECTION).is_some_and(|value| value == "true")
            });
            p.config.cleanup_delete
                && !is_protected
                && !self.may_be_read_only(&p.name)
                && !p.is_tiered()
                && is_listed
                && (is_led || !p.replicated.is_shared())
        };
        // Without any space, not even a deletion can be journaled.
        let has_space = node.platter.free() > self.scenario.storage.reserve_bytes / 2
            && self.scenario.storage.reserve_bytes > 0
            && node.listening
            && !self.has_harmed_a_disk();
        let replicas = node.shard.node().partitions().values().filter(|_| has_space);
        let plain = replicas.filter(|p| p.log != LogId::METADATA).filter(is_plain);
        let trimmed: Vec<Named> = plain.map(|p| (Str::from(&*p.name), p.index, p.log)).collect();
        self.narrate("trims the topics of", incident.node);
        for named @ (name, index, _) in &trimmed {
            let line = format!("topic trim {name} --partition {index} --before end --execute");
            self.insist(REMEDIED, |world| {
                let exit = world.command(&line)?;
                Ok((exit.code != 0 && world.is_listed(named)).then(|| describe(&line, &exit)))
            })?;
        }
        let end = self.now + PATIENCE;
        while let Some((name, index, _)) =
            trimmed.iter().find(|(.., log)| self.has_old_files(id, *log))
        {
            if self.now > end {
                let what =
                    format!("node {id} has a full disk, and keeps the trimmed {name}-{index}");
                return Err(Failure::new(REMEDIED, what));
            }
            self.pause(200 * MS)?;
        }
        // What the check of the remedy writes must fit too.
        let (node, reserve) = (&self.nodes[id], self.scenario.storage.reserve_bytes);
        if !has_space || node.platter.free() < reserve + reserve / 2 {
            self.repair(incident);
        }
        Ok(())
    }

    fn has_old_files(&self, id: usize, log: LogId) -> bool {
        let platter = &self.nodes[id].platter;
        let Some((_, dir)) = platter.logs().into_iter().find(|(of, _)| *of == log) else {
            return false;
        };
        let is_segment = |path: &str| {
            path.split_once('/').is_some_and(|(d, name)| d == dir && name.ends_with(".log"))
        };
        platter.list().iter().filter(|(path, _)| is_segment(path)).count() > SEGMENTS_LEFT
    }

    fn newest_metadata(&self) -> Option<&Metadata> {
        self.leader(LogId::METADATA).map(|node| &**node.shard.node().metadata())
    }

    /// Whether the cluster can do without a node's disk. Otherwise it has to be brought back.
    fn can_replace(&mut self, id: u32) -> Result<bool, Failure> {
        let mut replicas = self.nodes.iter().filter(|node| node.listening).filter_map(|node| {
            node.shard
                .node()
                .partitions()
                .get(&LogId::METADATA)
                .map(|p| p.replicated.replica.hard())
        });
        let has_quorum =
            replicas.clone().count() > 1 && replicas.all(|hard| survives(&hard.configuration, id));
        if !self.scenario.cluster
            || !has_quorum
            || self.has_harmed_a_disk()
            || self.may_have_lost_replicas()
        {
            return Ok(false);
        }
        let is_ready = |world: &World| {
            world.members().all(|node| node.listening || node.id == id)
                && world.newest_metadata().is_some()
        };
        self.run_until(PATIENCE, REMEDIED, "the start of the other nodes", is_ready)?;
        Ok(self.newest_metadata().is_some_and(|metadata| metadata.changing().is_empty()))
    }

    /// The node starts with an empty disk. Partitions that have lost their majority get an unclean
    /// election before that, or those that have lost their only replica get one afterwards.
    fn replace_node(&mut self, incident: Incident, recovers_first: bool) -> Result<(), Failure> {
        let id = incident.node;
        let is_lost =
            |set: &Configuration| !survives(set, id) && (recovers_first || set.voters.len() == 1);
        let mut lost = Vec::new();
        for topic in self.newest_metadata().into_iter().flat_map(Metadata::topics) {
            let all = (0..).zip(&topic.partitions).filter(|(_, p)| is_lost(&p.members));
            lost.extend(all.map(|(index, p)| (Str::from(&*topic.name), index, p.log)));
        }
        lost.iter().for_each(|(.., log)| self.replicas.give_up(*log));
        self.narrate("gives up the disk of", id);
        self.ledger.fleet.parked.insert(id);
        self.down(id, Death::Kill);
        if recovers_first {
            self.recover_partitions(&lost, id)?;
        }
        self.lose_disk(id);
        self.ledger.fleet.parked.remove(&id);
        self.repair(incident);
        if !recovers_first {
            let is_back = |world: &World| world.nodes[id as usize].listening;
            self.run_until(PATIENCE, REMEDIED, "the start of the empty node", is_back)?;
            self.recover_partitions(&lost, id)?;
        }
        Ok(())
    }

    /// False once a workload's last request has deleted the topic.
    fn is_listed(&self, (name, index, log): &Named) -> bool {
        let listed = self.newest_metadata().map(|all| all.topic(name)?.partition(*index));
        listed.is_none_or(|found| found.is_some_and(|partition| partition.log == *log))
    }

    /// Holds the unclean elections that `cluster check` advises, until each partition has a leader.
    fn recover_partitions(&mut self, lost: &[Named], id: u32) -> Result<(), Failure> {
        self.insist(REMEDIED, |world| {
            let is_offline = |named: &&Named| {
                // The survivor of two may not have noticed yet that it leads nobody.
                let log = named.2;
                let leader = world.leader(log).map(|node| &node.shard.node().partitions()[&log]);
                let members = leader.map(|p| &p.replicated.replica.hard().configuration);
                world.is_listed(named)
                    && members.is_none_or(|set| !world.nodes[id as usize].up && !survives(set, id))
            };
            let Some((name, index, _)) = lost.iter().find(is_offline) else { return Ok(None) };
            let (mut line, mut exit) = (CHECK.to_owned(), world.command(CHECK)?);
            let mut named = remedies(&exit, "problems").into_iter().map(|(_, remedy)| remedy);
            if let Some(remedy) = named.find(|remedy| remedy.action == Action::Recover) {
                let command = remedy.command.unwrap_or_default();
                line = format!("{command} --stopped {id} --execute --timeout 2");
                exit = world.command(&line)?;
            }
            if describe(&line, &exit).contains("run `sordini cluster features --upgrade`") {
                line = "cluster features --upgrade --yes --timeout 2".into();
                exit = world.command(&line)?;
            }
            Ok(Some(format!("{name}-{index} has no leader, and {}", describe(&line, &exit))))
        })
    }

    /// All replicas are in sync again, every partition takes a record, and a group commits.
    fn check_remedy(&mut self) -> Result<(), Failure> {
        // Nothing in the runbook brings back what another fault has destroyed.
        let is_damaged = !self.nodes.iter().all(|node| node.platter.is_sound() && !node.is_lost());
        if self.looks.entry(REMEDIED).or_default().excuses(is_damaged) {
            return Ok(());
        }
        let is_whole = |world: &World| match world.scenario.cluster {
            true => world.is_led() && world.is_whole(),
            false => world.nodes[0].listening,
        };
        self.run_until(PATIENCE, REMEDIED, "the cluster's recovery after the remedy", is_whole)?;
        let everything = MetadataRequest { topics: None, ..Default::default() };
        let partitions = self.query(REMEDIED, (&everything, 12), |r: MetadataResponse| {
            let mut all = Vec::new();
            for topic in r.topics {
                let name = topic.name.unwrap_or_default();
                for partition in topic.partitions.iter().filter(|_| name != unclean::TOPIC) {
                    let (index, isr) = (partition.partition_index, &partition.isr_nodes);
                    if partition.leader_id < 0 || isr.len() < partition.replica_nodes.len() {
                        return Err(format!("{name}-{index} has the ISR {isr:?}"));
                    }
                    all.extend((!topic.is_internal).then(|| (name.clone(), index)));
                }
            }
            Ok(all)
        })?;
        let mut partitions = partitions.unwrap_or_default();
        partitions.retain(|(name, _)| !self.may_be_read_only(name));
        for (name, index) in partitions.iter().cloned() {
            let mut batch = BatchBuilder::new(Codec::None);
            batch.push(self.wall_ms(), Some(b"remedy"), Some(b"remedy"), &[]);
            let request = wire::produce(name, Uuid::ZERO, index, batch.build());
            self.query(REMEDIED, (&request, 12), |r: ProduceResponse| {
                match only(only(r.responses)?.partition_responses)?.error_code {
                    // The leader's verdict on the batch, under the topic's limits of size and time.
                    10 | 32 => Ok(()),
                    code => require(code),
                }
            })?;
        }
        let Some((name, _)) = partitions.into_iter().next() else { return Ok(()) };
        self.find_group_coordinator(GROUP)?;
        let request = wire::commit_offsets(Str::of(GROUP), name, [(0, 0)]);
        let accept = |r: OffsetCommitResponse| match only(only(r.topics)?.partitions)?.error_code {
            // A workload's last request has deleted the topic.
            3 => Ok(()),
            code => require(code),
        };
        self.query(REMEDIED, (&request, 8), accept).map(drop)
    }
}

/// Whether a replica set has a quorum without a node.
fn survives(set: &Configuration, id: u32) -> bool {
    set.is_quorum(|replica| replica.node.0 as u32 != id)
}
