//! What the replicas of a cluster promise each other, looked at after every turn of a node.
//!
//! Whoever breaks one of these loses records only if the next accidents fit, which few runs have.
//! So they are checks of their own: an epoch has one leader, who has the votes of a majority and
//! all that was ever committed; it begins at the same offset everywhere; what is committed is on the
//! disks of a majority; and a process knows what the one before had durably.

mod copies;
mod horizons;
mod sets;

use super::{Node, World};
use crate::failure::Failure;
use crate::load::unclean;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::partition::Partition;
use sordini_core::seam::Fact;
use sordini_log::LogId;
use sordini_raft::consensus::{
    Configuration, Epoch, FENCED_EPOCHS, HardState, Offset, Replica, ReplicaId,
};

/// Part of the warning with which a controller decides an unclean election.
const ELECTED: &str = ": unclean election: it ";

/// The check that fails, and what it found.
type Broken = (&'static str, String);

/// What was seen of all replicas.
#[derive(Clone, Debug, Default)]
pub struct Replicas {
    /// Each log has one history, and another after each unclean election.
    logs: BTreeMap<(LogId, Epoch), Log>,
    horizons: horizons::Horizons,
    /// What the disk of a node has of a log, as its process has said last.
    disks: BTreeMap<(u32, LogId), Disk>,
    /// The same for replicas that have been replaced, whose votes may still be in transit.
    former: BTreeMap<(LogId, ReplicaId), Disk>,
    sets: sets::Sets,
    voters: copies::Voters,
    /// The logs for which an operator has decided on an unclean election.
    given_up: BTreeSet<LogId>,
    /// How many of the world's facts were looked at.
    facts_seen: usize,
    /// The most that any replica of a log on a node has had durably.
    synced: BTreeMap<(LogId, u32), Offset>,
    /// The replicas of each node at the last check, in the order of their logs.
    checked: Vec<Vec<Revision>>,
}

/// Changes whenever a replica does. A turn touches few logs, and only those are checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Revision {
    log: LogId,
    process: u32,
    replica: u64,
    steps: u64,
    is_older_copy: bool,
    is_hidden: bool,
}

impl Revision {
    fn of(node: &Node, partition: &Partition) -> Revision {
        Revision {
            log: partition.log,
            process: node.life,
            replica: partition.replicated.replica.me().life,
            steps: partition.replicated.steps(),
            is_older_copy: node.is_older_copy,
            is_hidden: node.is_older_copy && node.is_hidden(),
        }
    }
}

/// What was seen of a log.
#[derive(Clone, Debug, Default)]
struct Log {
    epochs: BTreeMap<Epoch, Term>,
    /// The last epoch whose election was looked at.
    elected: Option<Epoch>,
    /// All below was committed.
    committed: Offset,
    /// The epoch of the last record of that.
    epoch: Epoch,
}

/// An epoch and its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Term {
    node: u32,
    /// Which process of it.
    life: u32,
    /// Where the epoch begins.
    start: Option<Offset>,
}

/// A log on a disk.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Disk {
    me: ReplicaId,
    /// Which process said so.
    life: u32,
    hard: HardState,
    /// All below is durable.
    synced: Offset,
    /// The end of the log, durable or not.
    end: Offset,
    /// It can have acknowledged no more than this.
    acked: Offset,
    /// The epoch and the vote that it may have announced: the durable ones, unless it was removed.
    vote: (Epoch, Option<ReplicaId>),
    /// The same with the write in progress.
    pending_vote: (Epoch, Option<ReplicaId>),
}

impl World {
    /// Looks at the replicas of a node after its turn.
    pub(super) fn look_at_replicas(&mut self, id: u32) -> Result<(), Failure> {
        if !self.scenario.cluster || !self.nodes[id as usize].up {
            return Ok(());
        }
        self.note_unclean_elections(id);
        let (node, replicas) = (&self.nodes[id as usize], &mut self.replicas);
        replicas.horizons.observe(node);
        replicas.checked.resize(self.nodes.len(), Vec::new());
        let current = node.shard.node().partitions().values().map(|p| Revision::of(node, p));
        if current.eq(replicas.checked[id as usize].iter().copied()) {
            return Ok(());
        }
        let first_epoch = self.scenario.limits.first_leader_epoch;
        let is_calm = self.are_running_nodes_calm() && !self.may_have_lost_replicas();
        let World { nodes, replicas, looks, .. } = self;
        let node = &nodes[id as usize];
        let broken = |check: &'static str, partition: &Partition, what: String| {
            let name = format!("{}-{}", partition.name, partition.index);
            Err(Failure::new(check, format!("node {id}, {name}: {what}")))
        };
        let partitions = node.shard.node().partitions();
        let mut checked = std::mem::take(&mut replicas.checked[id as usize]);
        // A replica may sync, acknowledge or vote, and be removed in one turn, hiding that sync.
        if !checked.iter().map(|last| &last.log).eq(partitions.keys()) {
            let is_removed =
                |last: &&Revision| last.process == node.life && !partitions.contains_key(&last.log);
            for last in checked.iter().filter(is_removed) {
                replicas.disks.entry((id, last.log)).and_modify(|disk| {
                    (disk.acked, disk.vote) = (disk.end, disk.pending_vote);
                    let most = replicas.synced.entry((last.log, id)).or_default();
                    *most = disk.end.max(*most);
                });
            }
        }
        checked.resize(partitions.len(), Revision::default());
        for ((log, partition), last) in partitions.iter().zip(&mut checked) {
            let replica = &partition.replicated.replica;
            let revision = Revision::of(node, partition);
            if std::mem::replace(last, revision) == revision {
                continue;
            }
            if *log == LogId::METADATA {
                replicas.horizons.check(node)?;
            }
            let synced = node.shard.node().storage().synced(*log).0;
            let most = replicas.synced.entry((*log, id)).or_default();
            *most = synced.max(*most);
            let disk = Disk {
                me: replica.me(),
                life: node.life,
                hard: replica.durable().clone(),
                synced,
                acked: synced,
                vote: (replica.durable().epoch, replica.durable().voted_for),
                pending_vote: (replica.hard().epoch, replica.hard().voted_for),
                end: replica.log().end(),
            };
            // Without a durable replica set, the creation of the log was not durable yet.
            let was_created = |disk: &&Disk| disk.hard.configuration.version > 0;
            let before = replicas.disks.get(&(id, *log)).filter(was_created);
            if let Some(before) = before.filter(|b| b.me == disk.me && b.life != disk.life) {
                let looks = looks.entry("disk_remembers").or_default();
                if !looks.excuses(!node.keeps_its_word())
                    && let Some(what) = before.forgotten_by(replica)
                {
                    return broken("disk_remembers", partition, what);
                }
            }
            // On an older copy of its disk, a sole replica repeats an epoch as soon as it is
            // recovered. Nobody can see that before the node is admitted.
            if revision.is_hidden {
                continue;
            }
            // Nobody counts on an older copy of a disk.
            let before = match node.is_older_copy {
                true => None,
                false => replicas.disks.insert((id, *log), disk),
            };
            if let Some(before) = before.as_ref().filter(|before| before.me != replica.me()) {
                replicas.former.insert((*log, before.me), before.clone());
            }
            let is_unclean = &*partition.name == unclean::TOPIC || replicas.given_up.contains(log);
            let unclean = is_unclean.then(|| {
                let running = nodes.iter().filter(|node| is_calm && node.listening);
                sets::Unclean { running: running.map(|node| node.id).collect() }
            });
            let Configuration { version, voters, .. } = &replica.hard().configuration;
            replicas.voters.observe(*log, *version, voters.len(), replica.speaks(), self.now);
            if let Err((check, what)) = replicas.sets.observe(*log, replica, unclean, looks) {
                return broken(check, partition, what);
            }
            // A turn may commit or win an election first, and make other members durable after.
            let now = &replica.durable().configuration;
            let before = before.filter(|b| (b.me, b.life) == (replica.me(), node.life));
            let members = [before.as_ref().map_or(now, |b| &b.hard.configuration), now];
            // An unclean election skips so many epochs that they tell its histories apart.
            let history = match is_unclean {
                true => replica.epoch().saturating_sub(first_epoch) / FENCED_EPOCHS,
                false => 0,
            };
            if let Err((check, what)) = replicas.look(node, (*log, history), replica, members) {
                return broken(check, partition, what);
            }
        }
        replicas.checked[id as usize] = checked;
        Ok(())
    }

    /// Records who is running when a controller decides an unclean election. Its replica may be
    /// created much later.
    fn note_unclean_elections(&mut self, id: u32) {
        let seen = std::mem::replace(&mut self.replicas.facts_seen, self.facts.len());
        let is_election =
            |fact: &Fact| matches!(fact, Fact::Warning(what) if what.contains(ELECTED));
        if !self.facts[seen..].iter().any(|(.., fact)| is_election(fact)) {
            return;
        }
        let metadata = self.nodes[id as usize].shard.node().metadata();
        let drafted = metadata.drafted_state().unwrap_or_default();
        let running = self.nodes.iter().filter(|node| node.listening).map(|node| node.id).collect();
        for partition in drafted.topic(unclean::TOPIC).iter().flat_map(|t| &t.partitions) {
            self.replicas.sets.decided(partition.log, partition.members.version, &running);
        }
    }
}

impl Node {
    /// Whether no client can connect, and peers are sent nothing but the handshake.
    fn is_hidden(&self) -> bool {
        !self.listening && !self.shard.node().peers().is_admitted
    }

    /// Whether nothing that its disk said was durable may be gone.
    fn keeps_its_word(&self) -> bool {
        self.platter.is_sound() && !self.platter.has_lies() && self.platter.counts.bites == 0
    }
}

impl Replicas {
    /// The highest epoch in which any node has led a log.
    pub(super) fn newest_epoch(&self, log: LogId) -> Option<Epoch> {
        self.logs.range((log, 0)..=(log, Epoch::MAX)).filter_map(|(_, seen)| seen.elected).max()
    }

    /// The log may get an unclean election from now on.
    pub(super) fn give_up(&mut self, log: LogId) {
        self.given_up.insert(log);
    }

    /// Every log may have lost committed records and epochs.
    pub(super) fn forget_commits(&mut self) {
        self.logs.clear();
    }

    /// The node has another disk.
    pub(super) fn lose_disk(&mut self, id: u32) {
        let lost = self.disks.range((id, LogId(0))..=(id, LogId(u64::MAX)));
        self.former.extend(lost.map(|((_, log), disk)| ((*log, disk.me), disk.clone())));
        self.disks.retain(|(node, _), _| *node != id);
    }

    /// `members`: the durable configurations at the start and at the end of the turn.
    fn look(
        &mut self,
        node: &Node,
        history @ (log, _): (LogId, Epoch),
        replica: &Replica,
        members: [&Configuration; 2],
    ) -> Result<(), Broken> {
        let seen = self.logs.entry(history).or_default();
        let disk = |id: ReplicaId| {
            let current = self.disks.get(&(id.node.0 as u32, log)).filter(|disk| disk.me == id);
            current.or_else(|| self.former.get(&(log, id)))
        };
        if replica.serves() && seen.elected < Some(replica.epoch()) {
            seen.elected = Some(replica.epoch());
            is_elected(replica, members, disk)?;
        }
        match replica.speaks() {
            true => seen.leads(node, replica)?,
            false => seen.follows(replica)?,
        }
        seen.commits(replica, members, disk)
    }
}

/// Whether a majority has durably voted for a leader, and had no more than it.
fn is_elected<'a>(
    leader: &Replica,
    members: [&Configuration; 2],
    disk: impl Fn(ReplicaId) -> Option<&'a Disk>,
) -> Result<(), Broken> {
    let (epoch, me) = (leader.epoch(), leader.me());
    // Nobody elects the first leader of a log, nor one that is alone.
    if members[1].voters.is_empty() || members.iter().any(|m| m.is_quorum(|id| id == me)) {
        return Ok(());
    }
    let own = (leader.durable().log_epoch, leader.log().end());
    let has_voted = |id: ReplicaId| {
        disk(id).is_some_and(|Disk { hard, synced, vote, .. }| {
            let is_for_it = *vote == (epoch, Some(me));
            hard.epoch > epoch || is_for_it && (hard.log_epoch, *synced) <= own
        })
    };
    match members.iter().any(|members| members.is_quorum(has_voted)) {
        true => Ok(()),
        false => {
            let what = "without durable votes from a majority whose logs are not ahead of its own";
            Err(("rightly_elected", format!("it leads epoch {epoch} {what}")))
        }
    }
}

impl Log {
    fn leads(&mut self, node: &Node, replica: &Replica) -> Result<(), Broken> {
        let (epoch, log) = (replica.epoch(), replica.log());
        let term = Term { node: node.id, life: node.life, start: start_of(epoch, log) };
        // Who slept meanwhile may begin an epoch that is over.
        let is_new = self.epochs.last_key_value().is_none_or(|(last, _)| *last < epoch);
        let first = *self.epochs.entry(epoch).or_insert(term);
        if (first.node, first.life) != (node.id, node.life) {
            let Term { node, life, .. } = first;
            let what = format!("it leads epoch {epoch}, as node {node} did in its run {life}");
            return Err(("one_leader", what));
        }
        let has_all = log.epoch_before(self.committed) == Some(self.epoch);
        if is_new && !has_all && self.committed > 0 {
            let Log { committed, epoch: last, .. } = self;
            let lacks =
                format!("offsets below {committed} were committed, the last in epoch {last}");
            return Err(("leader_has_all", format!("it leads epoch {epoch} with {log}: {lacks}")));
        }
        Ok(())
    }

    fn follows(&self, replica: &Replica) -> Result<(), Broken> {
        let (epoch, log) = (replica.epoch(), replica.log());
        let begins = self.epochs.get(&epoch).and_then(|term| term.start);
        let Some(begins) = begins.filter(|_| replica.hard().log_epoch == epoch) else {
            return Ok(());
        };
        let start = start_of(epoch, log).filter(|start| *start >= log.start());
        if log.end() < begins || start.is_some_and(|start| start != begins) {
            let what = format!("epoch {epoch} starts at offset {begins}, but not in {log}");
            return Err(("logs_match", what));
        }
        Ok(())
    }

    fn commits<'a>(
        &mut self,
        replica: &Replica,
        members: [&Configuration; 2],
        disk: impl Fn(ReplicaId) -> Option<&'a Disk>,
    ) -> Result<(), Broken> {
        let (epoch, committed) = (replica.epoch(), replica.high_watermark());
        if committed <= self.committed {
            return Ok(());
        }
        self.committed = committed;
        self.epoch = replica.log().epoch_before(committed).unwrap_or(0);
        let holds = |id: ReplicaId| {
            disk(id).is_some_and(|d| d.hard.log_epoch >= epoch && d.acked >= committed)
        };
        if replica.speaks() && !members.iter().any(|members| members.is_quorum(holds)) {
            let what = format!("but is not durable on a majority of {:?}", members[1]);
            let what = format!("offset {committed} is committed in epoch {epoch}, {what}");
            return Err(("majority_holds", what));
        }
        Ok(())
    }
}

/// Where an epoch begins in a log, if it is the last one there.
fn start_of(epoch: Epoch, log: &sordini_raft::consensus::Log) -> Option<Offset> {
    log.history().entries().last().filter(|last| last.0 == epoch).map(|last| last.1)
}

impl Disk {
    /// What a process has not found that was durable in the one before.
    fn forgotten_by(&self, replica: &Replica) -> Option<String> {
        let (was, now) = (&self.hard, replica.hard());
        let is_back = now.epoch < was.epoch || now.log_epoch < was.log_epoch;
        let has_other_vote =
            now.epoch == was.epoch && was.voted_for.is_some() && now.voted_for != was.voted_for;
        if is_back || has_other_vote {
            return Some(format!("its durable state was {was:?} and is now {now:?}"));
        }
        let end = replica.log().end();
        (end < self.synced)
            .then(|| format!("its durable end offset was {} and is now {end}", self.synced))
    }
}
