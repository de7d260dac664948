//! `repair_explained`: whatever stays broken is named by a blocked goal, and its remedy works.
//!
//! This does not predict what the controller can do. In a fork, the lasting faults of nodes stay.
//! Each partition that lacks a replica, and each disk above its limit, must be repaired or named.
//! An operator then applies the remedy, after which that obstacle explains nothing.

use super::settings::Settings;
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::world::{Actor, Kind, Node, World};
use sordini_admin::remedy::Action;
use sordini_core::base::balance::{Blocked, Goal, Obstacle};
use sordini_core::base::store_status::KEEPS_RECORDS;
use sordini_core::metadata::{FeatureLevel, Metadata, NodeId};
use sordini_log::disk::Lane;
use sordini_log::{LogId, Room};

const CHECK: &str = "repair_explained";
const PERIOD: Nanos = 200 * MS;
/// Everything must be repaired or named for so long, which outlasts a process in a crash loop.
const STABLE: Nanos = SECOND;
/// Percentage points by which a disk may differ from its last report.
pub(super) const DISK_SLACK: u64 = 3;
/// Only other files can fill so large a disk in a run, and then the limit does not apply.
pub(super) const LARGE_DISK: u64 = 10 << 30;

/// The first remedy that is needed, or a check and the defect that fails it.
type Verdict = Result<Option<Action>, (&'static str, String)>;

/// Something that needs a repair.
struct Defect {
    what: String,
    goal: Goal,
    /// None for a disk.
    partition: Option<String>,
    /// The nodes by which a blocked goal can name it.
    nodes: Vec<NodeId>,
    /// A replica that is down or hangs does not merely lag.
    is_dead: bool,
}

impl Defect {
    fn is_named_by(&self, blocked: &Blocked) -> bool {
        // A move without a quorum keeps its goal, and holds up every other goal of its partition.
        let is_own = |name: &String| blocked.count > 1 || blocked.partition == *name;
        let holds_up = blocked.obstacle == Obstacle::NoQuorum && self.partition.iter().any(is_own);
        (blocked.goal <= self.goal || holds_up)
            && blocked.node.is_none_or(|node| self.nodes.contains(&NodeId(node)))
            && (!self.is_dead || blocked.obstacle != Obstacle::Lagging)
    }
}

impl World {
    /// Runs the check on a fork.
    pub(super) fn check_repairs(&mut self, patience: Nanos) -> Result<(), Failure> {
        self.in_fork(|fork| {
            fork.keep_lasting_faults(patience);
            let mut applied = Vec::new();
            while let Some(remedy) = fork.await_repairs(patience, &applied)? {
                fork.tell_as(Kind::Note, Actor::World, || format!("the operator: {remedy:?}"));
                match remedy {
                    Action::AddSpace => {
                        fork.nodes.iter_mut().for_each(|node| node.platter.capacity += 1 << 50);
                    }
                    Action::StartNode | Action::RepairNode => {
                        fork.heal();
                        applied.extend([Action::StartNode, Action::RepairNode]);
                    }
                    // This operator gives up neither records nor settings.
                    _ => break,
                }
                applied.push(remedy);
            }
            fork.await_refills(patience)
        })
    }

    /// Doubles the small disks if `cluster balance explain` says that no placement fits.
    /// Returns whether one has grown.
    pub(in crate::world) fn add_space_for_replicas(&mut self) -> Result<bool, Failure> {
        let is_small = |node: &&Node| node.platter.capacity < LARGE_DISK && self.may_enlarge(node);
        let small: Vec<u32> = self.nodes.iter().filter(is_small).map(|node| node.id).collect();
        // The claim needs a cause: a disk that two copies of the largest replica would half fill.
        let sizes = self
            .nodes
            .iter()
            .flat_map(|node| node.shard.node().partitions().keys().map(|log| node.bytes_of(*log)));
        let largest = sizes.max().unwrap_or(0);
        let is_crowded = |id: &u32| {
            let platter = &self.nodes[*id as usize].platter;
            platter.free() < platter.capacity / 2 + 2 * largest
        };
        if !small.iter().any(is_crowded) || !self.scenario.cluster {
            return Ok(false);
        }
        let blocked = self.explain()?.map(|plan| plan.blocked()).unwrap_or_default();
        if !blocked.iter().any(|one| one.obstacle == Obstacle::NoSpace) {
            return Ok(false);
        }
        small.iter().for_each(|id| self.nodes[*id as usize].platter.capacity *= 2);
        Ok(true)
    }

    fn keep_lasting_faults(&mut self, patience: Nanos) {
        self.tell_as(Kind::Note, Actor::World, || "only the lasting faults of nodes stay".into());
        self.watch_advances(false);
        self.aimed.clear();
        self.ledger.fleet.operator = Some(u32::MAX); // its restarts would be further faults
        (self.balancing.has_settled, self.stormy) = (true, false);
        self.lively = self.scenario.is_steady;
        for n in 0..self.strikes.len() {
            let strike = &self.strikes[n];
            let is_link = self.scenario.faults[strike.spec].name() == "peer_link";
            if is_link || strike.at.saturating_add(strike.lasts) < self.now + patience {
                self.mend(n as u32);
            }
        }
        self.stormy = true;
    }

    /// Waits until every defect is gone or named, and returns the first remedy that is needed.
    fn await_repairs(
        &mut self,
        patience: Nanos,
        applied: &[Action],
    ) -> Result<Option<Action>, Failure> {
        let (mut began, mut stable_since) = (self.now, self.now);
        while self.owes_repairs() {
            self.pause(PERIOD)?;
            let is_late = self.now > began + patience;
            match self.ask_controller(applied)? {
                Some(Ok(remedy)) if self.now >= stable_since + STABLE => {
                    self.looks.entry(CHECK).or_default().judge();
                    return Ok(remedy);
                }
                Some(Ok(_)) => {}
                Some(Err((_, what)))
                    if what.contains(KEEPS_RECORDS) && self.put_back_kept_chunks() =>
                {
                    (began, stable_since) = (self.now, self.now);
                }
                Some(Err((_, what))) if self.free_named_disks(&what, applied) => {
                    (began, stable_since) = (self.now, self.now);
                }
                Some(Err((check, what))) if is_late => {
                    let (from, to) = (began / MS, self.now / MS);
                    let what = format!("from {from} to {to} ms, with remedies {applied:?}: {what}");
                    return Err(Failure::new(check, what));
                }
                // A missing controller is a matter for the availability check.
                None if is_late => break,
                _ => {
                    self.pause(2 * PERIOD)?;
                    stable_since = self.now;
                }
            }
        }
        self.looks.entry(CHECK).or_default().excuses(true);
        Ok(None)
    }

    /// The operator is told to check a node's free space, or to start a node whose log then says
    /// that it has none. Returns whether a disk was freed.
    fn free_named_disks(&mut self, explanation: &str, applied: &[Action]) -> bool {
        let mut full = self.exhausted_disks();
        full.retain(|id| {
            explanation.contains(&format!("node {id} stores nothing"))
                || applied.contains(&Action::StartNode)
                    && explanation.contains(&format!(r#""node":{id},"#))
                    && self.nodes[*id as usize].starts_without_space()
        });
        full.iter().for_each(|id| self.nodes[*id as usize].platter.capacity += 1 << 50);
        !full.is_empty()
    }

    /// Whether the cluster is set to repair itself, and a quorum of its voters can work.
    pub(super) fn owes_repairs(&self) -> bool {
        self.informed_metadata().is_some_and(|metadata| {
            metadata.feature_level() == FeatureLevel::LATEST
                && Settings::read(&self.scenario, metadata).pursues(Goal::DiskSpace)
                && metadata.members().is_quorum(|id| self.can_work(&self.nodes[id.node.0 as usize]))
        })
    }

    /// The names of a node's active faults, without those of the object store.
    pub(super) fn faults_of(&self, id: u32) -> impl Iterator<Item = &'static str> {
        let own = self.strikes.iter().filter(move |s| s.hit.as_ref().is_some_and(|h| h.node == id));
        let names = own.map(|strike| self.scenario.faults[strike.spec].name());
        names.filter(|name| !name.starts_with("store_"))
    }

    pub(super) fn can_work(&self, node: &Node) -> bool {
        let has_room = || match node.listening {
            true => node.shard.node().room() != Room::ReadOnly,
            false => node.platter.free() >= 1 << 30,
        };
        !self.ledger.fleet.parked.contains(&node.id)
            && self.faults_of(node.id).all(|name| name == "disk_full" && has_room())
    }

    /// Runs the command if anything needs an explanation. None without a working controller.
    fn ask_controller(&mut self, applied: &[Action]) -> Result<Option<Verdict>, Failure> {
        let unexplained = self.next_remedy(&[], applied);
        let Some(Err(_)) = unexplained else { return Ok(unexplained) };
        let Some(plan) = self.explain()? else { return Ok(unexplained) };
        let must_explain = !plan.has_failed() || self.can_work(&self.nodes[plan.node as usize]);
        let verdict = self.next_remedy(&plan.blocked(), applied).filter(|_| must_explain);
        let said = plan.describe();
        Ok(verdict.map(|one| one.map_err(|(check, what)| (check, format!("{what}, and {said}")))))
    }

    fn next_remedy(&self, blocked: &[Blocked], applied: &[Action]) -> Option<Verdict> {
        let metadata = self.leader(LogId::METADATA)?.shard.node().metadata();
        let (mut remedies, mut waiting) = (Vec::new(), None);
        if let Some(what) = self.possible_repair(blocked) {
            return Some(Err((super::HEALS, what)));
        }
        // Whatever else is broken may wait for an absent node.
        if !Settings::read(&self.scenario, metadata).replaces_in_a_run() {
            return Some(Ok(None));
        }
        for defect in self.short_partitions(metadata).into_iter().chain(self.full_disks(metadata)) {
            let named = Vec::from_iter(blocked.iter().filter(|one| defect.is_named_by(one)));
            let own = named.iter().copied().filter_map(Action::unblocking);
            match own.filter(|remedy| !applied.contains(remedy)).min() {
                Some(remedy) => remedies.push(remedy),
                None if named.is_empty() => return Some(Err((CHECK, defect.what))),
                None => waiting = Some(defect.what),
            }
        }
        // A defect that is named without a remedy may wait for that of another.
        Some(match (remedies.into_iter().min(), waiting) {
            (None, Some(what)) => Err((CHECK, what)),
            (remedy, _) => Ok(remedy),
        })
    }

    fn short_partitions(&self, metadata: &Metadata) -> Vec<Defect> {
        let is_dead = |id: &&NodeId| {
            let node = &self.nodes[id.0 as usize];
            !node.up || node.held[Lane::Journal as usize] > 0
        };
        let mut defects = Vec::new();
        for partition in metadata.topics().flat_map(|topic| &topic.partitions) {
            let (log, replicas) = (partition.log, &partition.replicas);
            let in_sync = self.leader(log).map(|leader| leader.shard.node().isr_len(log));
            let dead = replicas.iter().find(is_dead);
            let lack = match (dead, in_sync) {
                (Some(node), _) => format!("a replica on node {}, which is down or hangs", node.0),
                (None, Some(count)) if count < replicas.len() => format!("an ISR of {count}"),
                _ => continue,
            };
            defects.push(Defect {
                what: format!("{} has {lack}", self.partition_name(log)),
                goal: Goal::Replication,
                partition: Some(self.partition_name(log)),
                nodes: replicas.iter().chain(partition.target.iter()).copied().collect(),
                is_dead: dead.is_some(),
            });
        }
        defects
    }

    fn full_disks(&self, metadata: &Metadata) -> Vec<Defect> {
        let limit = Settings::read(&self.scenario, metadata).disk_percent + DISK_SLACK;
        let defect = |node: &Node| {
            let id = NodeId(node.id as i32);
            let disk = self.scenario.disk_bytes_of(node.id).filter(|bytes| *bytes < LARGE_DISK)?;
            let percent = disk.saturating_sub(node.platter.free()) * 100 / disk;
            let partitions = metadata.topics().flat_map(|topic| &topic.partitions);
            let own = Vec::from_iter(partitions.filter(|one| one.replicas.contains(&id)));
            // Its relief may be a running move, or wait for one, which waits for its new node.
            let added = own.iter().flat_map(|one| one.added());
            // A partition without a working leader cannot leave before its broken replicas return.
            let broken = own
                .iter()
                .filter(|one| !self.leader(one.log).is_some_and(|leader| self.can_work(leader)))
                .flat_map(|one| one.replicas.iter().copied())
                .filter(|other| !self.can_work(&self.nodes[other.0 as usize]));
            (percent > limit && !own.is_empty()).then(|| Defect {
                what: format!("node {} is {percent} % full", node.id),
                goal: Goal::DiskSpace,
                partition: None,
                nodes: added.chain(broken).chain([id]).collect(),
                is_dead: false,
            })
        };
        self.members().filter(|node| node.listening).filter_map(defect).collect()
    }
}
