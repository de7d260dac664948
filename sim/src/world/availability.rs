//! The availability check: while a majority is healthy, the cluster serves.
//!
//! At the end of the safety phase the world is forked. In the fork one majority is healed, every
//! other fault stays for good, and a probe must get its requests through within a bound. The fork
//! is then dropped, so the probe's records never reach the ledger.

mod damage;
mod metadata;
mod probe;

use super::{Actor, Kind, Node, World};
use crate::chance::{Chance, Entity, Purpose};
use crate::check::{AVAILABLE, ELECTIONS};
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::metadata::Partition;
use sordini_core::metadata::members::directory;
use sordini_core::seam::{Fact, NodeId};
use sordini_log::{LogId, Room, Segment};
use sordini_raft::consensus::{Configuration, FENCED_EPOCHS, Replica, ReplicaId};

/// Leaders that one log may have during the check, beside those of returning preferred replicas.
const ELECTIONS_MAX: u64 = 6;

/// How long a node takes to notice that its own disk or workers hang, by its own clock.
const SELF_DIAGNOSIS: Nanos = 5 * SECOND;

/// Faults that leave a node either down or healthy.
const CLEAN_FAULTS: &[&str] = &["power_loss", "process_crash", "process_stop"];

/// The bound while there are no others.
const CLEAN_FAILOVER: Nanos = 5 * SECOND;

/// The nodes that were healed.
#[derive(Clone, Debug)]
struct Majority(BTreeSet<u32>);

impl World {
    /// Runs the check on a fork. After a failure this world is that fork, with its story.
    pub fn check_availability(&mut self) -> Result<(), Failure> {
        if !self.scenario.cluster {
            return Ok(());
        }
        let Some(majority) = self.choose_majority() else {
            self.looks.entry(AVAILABLE).or_default().excuses(true);
            return Ok(());
        };
        let (within, since, facts) = (self.failover_time(), self.now, self.facts.len());
        self.in_fork(|fork| {
            // The probe has its own bounds, and the faults that stay are no longer recorded.
            fork.watch_advances(false);
            fork.heal_majority(&majority);
            fork.probe(&majority, within)?;
            fork.count_elections(&majority, since, facts)
        })
    }

    /// The smallest majority whose disks are undamaged, with as few of the active faults as can be.
    fn choose_majority(&self) -> Option<Majority> {
        let mut chance = Chance::of(self.seed, Entity::World, Purpose::Effect);
        let is_undamaged = |node: &&Node| {
            let is_doubtful = node.is_older_copy || node.has_garbled_journal || node.ruined;
            // A node that is being decommissioned may stop at any moment.
            let stays = !self.ledger.fleet.leaving.contains(&node.id);
            node.platter.is_sound() && !node.platter.may_lie() && !is_doubtful && stays
        };
        let hits = self.strikes.iter().filter_map(|strike| strike.hit.as_ref());
        let rank = |node: &Node| {
            let struck_until =
                hits.clone().filter(|hit| hit.node == node.id).map(|hit| hit.until).max();
            (struck_until, !node.listening, chance.bits(), node.id)
        };
        let mut nodes: Vec<_> = self.members().filter(is_undamaged).map(rank).collect();
        nodes.sort_unstable();
        let chosen = nodes.get(..self.members().count() / 2 + 1)?;
        Some(Majority(chosen.iter().map(|(.., id)| *id).collect()))
    }

    fn heal_majority(&mut self, Majority(healthy): &Majority) {
        self.tell_as(Kind::Note, Actor::World, || {
            format!("nodes {healthy:?} are healed; all other faults persist")
        });
        (self.stormy, self.lively) = (false, false);
        self.aimed.clear();
        for n in 0..self.strikes.len() {
            let strike = &mut self.strikes[n];
            // These faults lose a disk when they end.
            let name = self.scenario.faults[strike.spec].name();
            let is_harmless = !matches!(name, "disk_old" | "disk_unmounted");
            strike.hit.take_if(|hit| !healthy.contains(&hit.node) || !is_harmless);
            self.mend(n as u32);
        }
        // A leader without the store cannot serve old records, however healthy its followers are.
        (0..self.scenario.nodes).for_each(|node| self.correct_store_settings(node));
        self.heal_links_among(healthy);
        self.finish_commands();
        healthy.iter().for_each(|id| self.boot(*id));
    }

    /// The healthy node with the newest metadata.
    fn informed(&self, majority: &Majority) -> Option<&sordini_core::node::Node> {
        let serving = majority.0.iter().map(|id| &self.nodes[*id as usize]).filter(|n| n.listening);
        serving.map(|node| node.shard.node()).max_by_key(|node| node.metadata().end())
    }

    /// Whether a replica is on a healthy node. One that is still starting is given the benefit.
    fn is_healthy(&self, majority: &Majority, id: ReplicaId) -> bool {
        majority.0.contains(&(id.node.0 as u32)) && {
            let node = self.nodes[id.node.0 as usize].shard.node();
            !node.partitions().contains_key(&LogId::METADATA) || node.life() == directory(id.life)
        }
    }

    /// Whether a node is not registered, and has no link to the controller, which is outside the
    /// majority. The controller need not hand over for a node that it does not know.
    fn cannot_join(&self, majority: &Majority, id: u32) -> bool {
        let controller = self.leader(LogId::METADATA).filter(|c| !majority.0.contains(&c.id));
        controller.map(|controller| controller.shard.node()).is_some_and(|controller| {
            let node = NodeId(id as i32);
            !controller.metadata().nodes().contains_key(&node)
                && !controller.peers().is_linked(node)
        })
    }

    /// Whether the majority can elect a controller, and has disk space.
    fn can_control(&self, majority: &Majority) -> bool {
        // Recovery waits for space, and reports no `Room` meanwhile.
        let waits = |id: &u32| {
            self.nodes[*id as usize].starts_without_space() && self.exhausted_disks().contains(id)
        };
        if majority.0.iter().any(waits) {
            return false;
        }
        let nodes = majority.0.iter().map(|id| self.nodes[*id as usize].shard.node());
        let replicas = nodes.filter_map(|node| node.partitions().get(&LogId::METADATA));
        let sets = replicas.clone().map(|p| &p.replicated.replica.hard().configuration);
        let is_quorum = |set: &Configuration| set.is_quorum(|id| self.is_healthy(majority, id));
        let has_space = majority.0.iter().all(|id| {
            self.nodes[*id as usize].shard.node().room() != Room::ReadOnly
                || self.scenario.disk_bytes_of(*id).unwrap_or(self.scenario.pace.disk_bytes)
                    >= 1 << 30
        });
        let is_able = has_space && self.can_read(majority, LogId::METADATA);
        replicas.count() < majority.0.len()
            || is_able && sets.max_by_key(|set| set.version).is_some_and(is_quorum)
    }

    /// Whether the majority holds enough replicas of a partition to write to it.
    fn can_serve(&self, majority: &Majority, partition: &Partition) -> bool {
        let Some(informed) = self.informed(majority) else { return true };
        // What the brokers believe excuses only as much as the simulator has given them cause.
        let may_be_lost = self.may_have_lost_replicas();
        let rebuilt = informed.metadata().retirement(partition).filter(|_| may_be_lost);
        let members = rebuilt.as_ref().unwrap_or(&partition.members);
        let counts = |id: ReplicaId| {
            self.is_healthy(majority, id)
                && !self.may_keep_last_copy(id.node.0 as u32, partition.log)
                && !self.lacks_space_for_repair(id.node.0 as u32, partition.log)
                && (rebuilt.is_some()
                    || !may_be_lost
                    || informed.metadata().has_replica(partition, id.node))
        };
        let nodes = majority.0.iter().map(|id| self.nodes[*id as usize].shard.node());
        let replicas = nodes.filter_map(|node| node.partitions().get(&partition.log));
        let wanted = replicas.filter_map(|replica| replica.copies_wanted()).max().unwrap_or(0);
        let wanted = wanted.min(self.ledger.insync_replicas_max());
        members.is_quorum(counts)
            && self.can_append(majority, partition.log)
            && members.voters.iter().filter(|id| counts(**id)).count() >= wanted
    }

    /// Whether a replica cannot acknowledge appends because of a corrupt segment whose new copy
    /// would not fit its disk.
    fn lacks_space_for_repair(&self, id: u32, log: LogId) -> bool {
        let Some(own) = self.replica_on(id, log) else { return false };
        let (node, sizes) = (&self.nodes[id as usize], &self.scenario.storage);
        let (storage, kept) = (node.shard.node().storage(), sizes.reserve_bytes * 5 / 4);
        let from = own.lacks().map_or(own.high_watermark(), |_| own.start());
        let blocks =
            |s: &&Segment| from < s.next && storage.faulty(log).touches(s.base.max(from), s.next);
        let mut blocking = storage.segments(log).iter().filter(blocks);
        self.has_harmed_a_disk() && blocking.any(|s| node.platter.free() <= kept + s.bytes)
    }

    fn healthy_replicas(&self, majority: &Majority, log: LogId) -> Vec<&Replica> {
        let nodes = majority.0.iter().map(|id| self.nodes[*id as usize].shard.node());
        let partitions = nodes.filter_map(|node| node.partitions().get(&log));
        partitions.map(|partition| &partition.replicated.replica).collect()
    }

    /// Whether the majority can read, repair or truncate every record of a log.
    fn can_read(&self, majority: &Majority, log: LogId) -> bool {
        !self.has_harmed_a_disk()
            || !damage::is_irreparable(&self.healthy_replicas(majority, log), 0)
    }

    /// The same for the records that an append depends on: those that some voter does not know to
    /// be committed, or all if one has to rebuild its producer state.
    fn can_append(&self, majority: &Majority, log: LogId) -> bool {
        let nodes = majority.0.iter().map(|id| self.nodes[*id as usize].shard.node());
        let partitions = nodes.filter_map(|node| node.partitions().get(&log));
        let voters = partitions.filter(|p| damage::is_voter(&p.replicated.replica));
        let known =
            voters.clone().map(|p| p.lacks().map_or(p.replicated.replica.high_watermark(), |_| 0));
        let from = known.min().unwrap_or(0);
        // A leader that lacks producer state sends no snapshot while an absent voter may have it.
        let needs_snapshot = voters.clone().filter(|p| p.lacks().is_some()).any(|leader| {
            let mut all = leader.replicated.replica.hard().configuration.voters.iter();
            voters.clone().filter(|p| p.end() >= leader.start()).count() == 1
                && all.any(|id| !majority.0.contains(&(id.node.0 as u32)))
        });
        !self.has_harmed_a_disk()
            || !needs_snapshot
                && !damage::is_irreparable(&self.healthy_replicas(majority, log), from)
    }

    /// How long a failover may take with the faults that are active. A node that is down is noticed
    /// much sooner than one that half works.
    fn failover_time(&self) -> Nanos {
        let active = self.strikes.iter().filter(|strike| strike.hit.is_some());
        let mut names = active.map(|strike| self.scenario.faults[strike.spec].name());
        let is_clean = names.all(|name| CLEAN_FAULTS.contains(&name))
            && !self.has_harmed_a_disk()
            && !self.may_have_lost_replicas()
            // A report of a lost chunk counts for seconds after the object is back.
            && self.nodes_with_last_copy().next().is_none()
            && self.nodes.iter().all(|n| n.slow_until <= self.now && n.short_of_space_at.is_none());
        let within = self.scenario.checks.available_within;
        if is_clean { within.min(CLEAN_FAILOVER) } else { within }
    }

    /// The time in which each operation must succeed. Slow disks, networks and clocks get more.
    fn availability_bound(&self, within: Nanos) -> Nanos {
        let pace = &self.scenario.pace;
        let slowest = self.nodes.iter().map(|node| node.clock.pace()).min().unwrap_or(1_000_000);
        within
            + 50 * (pace.sync + pace.disk + pace.net + pace.work)
            + (SELF_DIAGNOSIS * 1_000_000 / slowest).saturating_sub(SELF_DIAGNOSIS)
            + self.snapshot_time()
    }

    /// What tiny chunks add to a metadata snapshot from a slow controller: a round trip each.
    fn snapshot_time(&self) -> Nanos {
        let delay = |node: &Node| node.net_more + node.net_delay + node.net_tail / 10;
        let controller = self.leader(LogId::METADATA).filter(|node| delay(node) > 0);
        controller.map_or(0, |node| {
            let bytes = node.shard.node().metadata().give().len();
            delay(node) * (bytes / self.scenario.limits.state_piece_bytes) as u64
        })
    }

    fn count_elections(
        &mut self,
        majority: &Majority,
        since: Nanos,
        facts: usize,
    ) -> Result<(), Failure> {
        let epochs = |from: usize| {
            self.facts[from..].iter().filter_map(|(.., fact)| match fact {
                Fact::Leads { log, epoch } => Some((*log, (*epoch)?)),
                _ => None,
            })
        };
        // A healed node is healthy only once its slow disk operations have returned.
        let slow = majority.0.iter().map(|id| self.nodes[*id as usize].slow_until);
        let since = slow.fold(since, Nanos::max).min(self.now);
        let early = self.facts[facts..].iter().take_while(|(at, ..)| *at < since).count();
        let excused = epochs(facts).count() - epochs(facts + early).count();
        for _ in 0..excused {
            self.ledger.tolerates("elections while a healed disk is still slow", true);
        }
        let mut newest: BTreeMap<LogId, u32> = BTreeMap::new();
        for (log, epoch) in epochs(0) {
            newest.entry(log).and_modify(|known| *known = epoch.max(*known)).or_insert(epoch);
        }
        // Replicas that an unclean election has dropped are fenced, and depose no one.
        let mut elections: BTreeMap<LogId, u64> = BTreeMap::new();
        for (log, epoch) in epochs(facts + early) {
            *elections.entry(log).or_default() += u64::from(newest[&log] - epoch < FENCED_EPOCHS);
        }
        // A single replica begins an epoch at each start of its node.
        let topics = self.informed(majority).into_iter().flat_map(|node| node.metadata().topics());
        let served = topics.flat_map(|t| &t.partitions).filter(|p| self.can_serve(majority, p));
        let served: BTreeSet<LogId> = served.map(|p| p.log).chain([LogId::METADATA]).collect();
        elections.retain(|log, _| served.contains(log));
        // A node that keeps crashing gets and loses its preferred leaderships once in each life.
        let period = (self.scenario.limits.preferred_wait_ms * MS).max(SECOND);
        let most = ELECTIONS_MAX + 2 * ((self.now - since) / period);
        self.looks.entry(ELECTIONS).or_default().judge();
        match elections.into_iter().find(|(_, count)| *count > most) {
            None => Ok(()),
            Some((log, count)) => {
                let ms = (self.now - since) / MS;
                let what = format!("{log} had {count} leaders in {ms} ms; {most} are allowed");
                Err(Failure::new(ELECTIONS, what))
            }
        }
    }
}
