//! The check `records_kept` on the disks: a node that was away keeps the offloaded records whose
//! chunk was lost meanwhile, also if its replica has been removed. If it cannot know of the loss,
//! or cannot wait, it sets them aside.

use super::Trouble;
use crate::check::KEPT;
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::store::objects;
use crate::world::{Actor, Node, World};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::base::store_status::{KEEPS_RECORDS, SET_ASIDE};
use sordini_core::config::remote::is_tiered;
use sordini_core::metadata::remote::Chunk;
use sordini_core::metadata::{FeatureLevel, Resource};
use sordini_core::partition::Partition;
use sordini_log::storage::Aside;
use sordini_log::{LogId, Mono};
use sordini_raft::consensus::ReplicaId;
use std::ops::Range;

/// A shorter pause is ordinary lag, ms.
const AWAY_MS: u64 = 5000;
/// For so long a node waits for the store or the metadata, with a correct clock and a fast one.
const WAIT: (Nanos, Nanos) = (4500 * MS, 500 * MS);

/// A node that has returned while offloaded chunks were lost.
#[derive(Clone, Debug, Default)]
pub(super) struct Returned {
    at: Nanos,
    /// By key: those that have been lost ever since, and their offloaded offsets.
    lost: BTreeMap<String, (LogId, Range<u64>)>,
    /// Those that the controller had found by then.
    known: Vec<String>,
    /// The last one for which the node has said that it keeps its records.
    named: Option<String>,
    /// The offsets of its replicas after its last turn.
    logs: Logs,
    /// What it had set aside then.
    asides: Vec<Aside>,
}

/// The offsets of a node's logs, and the replicas unless they have been removed.
type Logs = BTreeMap<LogId, (Option<ReplicaId>, Range<u64>)>;

fn overlap(a: &Range<u64>, b: &Range<u64>) -> Range<u64> {
    a.start.max(b.start)..a.end.min(b.end)
}

fn offsets_of(aside: &Aside) -> Range<u64> {
    aside.offsets.start.0..aside.offsets.end.0
}

fn offsets(replica: &Partition) -> Range<u64> {
    replica.start().0..replica.end().0
}

impl World {
    /// A process starts.
    pub(in crate::world) fn note_return(&mut self, id: u32) {
        let mut removed = self.store.returned.remove(&id).unwrap_or_default().logs;
        removed.retain(|_, (replica, _)| replica.is_none());
        let mut lost = self.lost_offloaded_chunks();
        // A peer that was not away has the same records, and may pass on a recent local start.
        let was_here = |node: &&Node| {
            node.id != id
                && node.up
                && node.paused == 0
                && !self.store.returned.contains_key(&node.id)
        };
        lost.retain(|_, (log, chunk)| {
            let peers = self.nodes.iter().filter(was_here);
            let mut replicas = peers.filter_map(|node| self.replica_on(node.id, *log));
            replicas.all(|own| overlap(chunk, &offsets(own)).is_empty())
        });
        if !lost.is_empty() {
            let logs = Some(self.offsets_on(id)).filter(|logs| !logs.is_empty()).unwrap_or(removed);
            let known =
                lost.keys().filter(|key| self.is_reported(key, self.now)).cloned().collect();
            let returned = Returned { at: self.now, lost, known, logs, ..Returned::default() };
            self.store.returned.insert(id, returned);
        }
    }

    /// A process goes on that was paused since then.
    pub(crate) fn note_resumption(&mut self, id: u32, since: Nanos) {
        if self.now > since + self.ledger.latest(AWAY_MS) {
            self.note_return(id);
        }
    }

    /// Whether a replica has offloaded records whose chunk is lost, or seems so to its node. It
    /// must keep them, so no majority can count on it.
    pub(in crate::world) fn may_keep_last_copy(&self, id: u32, log: LogId) -> bool {
        let Some(own) = self.replica_on(id, log) else { return false };
        let faults = self.store.faults.values().filter(|f| f.node.is_none_or(|node| node == id));
        let is_deceived = faults
            .flat_map(|fault| &fault.troubles)
            .any(|trouble| matches!(trouble, Trouble::Missing | Trouble::Flipped | Trouble::Short));
        let has = |chunk: &Range<u64>| !overlap(chunk, &offsets(own)).is_empty();
        self.offloaded_chunks(own)
            .any(|(key, chunk)| has(&chunk) && (is_deceived || self.store.losses.is_lost(&key)))
    }

    /// The nodes that say that they keep the records of a lost chunk.
    pub(in crate::world) fn nodes_with_last_copy(&self) -> impl Iterator<Item = u32> {
        let nodes = self.nodes.iter().filter(|_| self.store.losses.has(objects::Kind::Chunk));
        let says_so = |node: &&Node| {
            node.up && node.shard.node().store_status(Mono(0)).detail.contains(KEEPS_RECORDS)
        };
        nodes.filter(says_so).map(|node| node.id)
    }

    /// The operator puts back the lost chunks of which a node says that it has the last copy.
    /// Returns whether there was one.
    pub(in crate::world) fn put_back_kept_chunks(&mut self) -> bool {
        let keeping = Vec::from_iter(self.nodes_with_last_copy().map(|id| self.offsets_on(id)));
        let mut kept = self.lost_offloaded_chunks();
        kept.retain(|_, (log, chunk)| {
            let mut replicas = keeping.iter().filter_map(|logs| logs.get(log));
            replicas.any(|(_, own)| !overlap(chunk, own).is_empty())
        });
        let mut kept = BTreeSet::from_iter(kept.into_keys());
        // A removed replica also waits for chunks whose records the others still have.
        for id in self.nodes_with_last_copy() {
            let detail = self.nodes[id as usize].shard.node().store_status(Mono(0)).detail;
            let named = detail.split(' ').filter(|word| self.store.losses.is_lost(word));
            kept.extend(named.map(String::from));
        }
        for key in &kept {
            self.tell(Actor::World, || format!("the operator puts {key} back"));
            self.store.put_back(key);
        }
        !kept.is_empty()
    }

    /// After a node's turn.
    pub(in crate::world) fn check_returned(&mut self, id: u32) -> Result<(), Failure> {
        let Some(Returned { at, mut lost, known, mut named, logs: before, asides: were_aside }) =
            self.store.returned.remove(&id)
        else {
            return Ok(());
        };
        lost.retain(|key, _| self.store.losses.is_lost(key) && self.store.listed.1.contains(key));
        if lost.is_empty() || self.store.wrong.contains_key(&id) {
            return Ok(());
        }
        let (mut logs, metadata) =
            (self.offsets_on(id), self.nodes[id as usize].shard.node().metadata());
        if logs.is_empty() {
            logs = before.clone(); // it has not recovered yet
        }
        // What it has copied since its return, a peer had on its disk.
        for (log, (_, has)) in logs.iter_mut() {
            has.end = before.get(log).map_or(has.end, |(_, had)| had.end.min(has.end));
        }
        // An outage must not stop replication for longer.
        let must_wait = self.now < at + if self.ledger.ahead_ms <= 10 { WAIT.0 } else { WAIT.1 };
        let can_read = !self.was_store_troubled(at)
            && self.store.link.busy_at < Some(at)
            && self.store.losses.failing.is_empty();
        let is_guarded = metadata.feature_level() >= FeatureLevel::CUSTODY;
        let deleted = |(key, (log, chunk)): (&String, &(LogId, Range<u64>))| {
            let (was, had) = before.get(log)?;
            let (kept_from, can_wait) = match logs.get(log) {
                Some((is, has)) if is == was || is.is_none() => {
                    (has.start, !self.is_sole_voter_on(id, *log))
                }
                _ if self.had_last_copy(id, *log, &overlap(chunk, had)) => {
                    (u64::MAX, !self.is_voter_on(id, *log))
                }
                _ => return None,
            };
            let (place, name) = objects::name_of(key)?;
            let start = had.start.max(self.store.logs.get(&place)?.start?);
            let deleted = overlap(chunk, &(start..had.end.min(kept_from)));
            let manifest = metadata.manifest(place);
            let is_listed = manifest.is_some_and(|own| own.object(name).is_some());
            let is_ahead = manifest.is_none_or(|own| own.end <= name.base);
            let must_keep = || {
                can_read
                    || must_wait
                    || named.as_ref() == Some(key)
                    || known.contains(key) && self.is_reported(key, at)
            };
            let could_know = (is_listed || is_ahead && must_wait) && !self.is_keyless(id);
            let must_set_aside = || (is_listed || is_ahead) && !self.is_set_aside(*log, &deleted);
            (!deleted.is_empty() && (could_know && can_wait && must_keep() || must_set_aside()))
                .then(|| format!("node {id} deleted {deleted:?} of {log}, although {key} is lost"))
        };
        let asides = Vec::from_iter(self.asides_on(id).cloned());
        let removed = |(key, (log, chunk)): (&String, &(LogId, Range<u64>))| {
            let (place, name) = objects::name_of(key)?;
            let own = metadata.manifest(place).filter(|own| own.object(name).is_some())?;
            let chunk = chunk.start.max(own.start.0)..chunk.end;
            let mut gone =
                were_aside.iter().filter(|one| one.id.0 == *log && !asides.contains(one));
            let gone = gone.find(|one| !overlap(&chunk, &offsets_of(one)).is_empty())?;
            Some(format!("node {id} removed {}, although {key} is lost", gone.name()))
        };
        let what = lost.iter().find_map(|one| deleted(one).or_else(|| removed(one)));
        if let Some(what) = what.filter(|_| is_guarded) {
            return Err(Failure::new(KEPT, what));
        }
        self.looks.entry(KEPT).or_default().judge();
        if !can_read {
            let detail = self.nodes[id as usize].shard.node().store_status(Mono(0)).detail;
            // It may find the loss only after it has set the records aside, and is going on.
            let waiting = lost.iter().filter(|(_, (log, _))| asides.iter().all(|a| a.id.0 != *log));
            named =
                waiting.map(|(key, _)| key).find(|key| detail.contains(*key)).cloned().or(named);
        }
        self.store.returned.insert(id, Returned { at, lost, known, named, logs, asides });
        Ok(())
    }

    fn asides_on(&self, id: u32) -> impl Iterator<Item = &Aside> {
        self.nodes[id as usize].shard.node().storage().asides()
    }

    /// Whether some node has set these records aside. A follower may rely on its leader for that.
    fn is_set_aside(&self, log: LogId, records: &Range<u64>) -> bool {
        let has = |one: &Aside| one.id.0 == log && overlap(records, &offsets_of(one)) == *records;
        self.nodes.iter().any(|node| {
            let files = node.platter.list();
            let mut found =
                files.iter().filter_map(|(path, _)| Aside::parse(path.split('/').next()?));
            self.asides_on(node.id).any(has) || found.any(|one| has(&one))
        })
    }

    pub(in crate::world) fn replica_on(&self, id: u32, log: LogId) -> Option<&Partition> {
        self.nodes[id as usize].shard.node().partitions().get(&log)
    }

    fn offsets_on(&self, id: u32) -> Logs {
        let replicas = self.nodes[id as usize].shard.node().partitions().values();
        let own = replicas.map(|own| (own.log, (Some(own.replicated.replica.me()), offsets(own))));
        own.chain(self.removed_on(id).map(|(log, offsets)| (log, (None, offsets)))).collect()
    }

    /// The logs of tiered partitions that have records on a node, but no replica.
    fn removed_on(&self, id: u32) -> impl Iterator<Item = (LogId, Range<u64>)> {
        let node = self.nodes[id as usize].shard.node();
        let (metadata, storage) = (node.metadata(), node.storage());
        let tiered = metadata.topics().filter(|topic| {
            is_tiered(metadata.configs(&Resource::topic(&topic.name)))
                || (0..topic.partitions.len())
                    .any(|i| metadata.manifest((topic.id, i as i32)).is_some())
        });
        let logs = tiered.flat_map(|topic| &topic.partitions).map(|partition| partition.log);
        logs.filter(|log| storage.contains(*log) && !node.partitions().contains_key(log))
            .map(|log| (log, storage.start(log).0..storage.end(log).0))
            .filter(|(_, offsets)| offsets.end > 0)
    }

    /// Whether a running node has not yet deleted a removed replica of a tiered partition, or
    /// records that it has set aside and whose chunks it can read.
    pub(in crate::world) fn has_removed_replicas(&self) -> bool {
        let has_asides = |node: &Node| {
            self.asides_on(node.id).next().is_some()
                && !self.store.losses.has(objects::Kind::Chunk)
                && !self.is_keyless(node.id)
                && node.shard.node().store_status(Mono(0)).detail.contains(SET_ASIDE)
        };
        let mut running = self.nodes.iter().filter(|node| node.up);
        running.any(|node| self.removed_on(node.id).next().is_some() || has_asides(node))
    }

    /// Whether a log that a node has reset had the last copy of these offsets.
    fn had_last_copy(&self, id: u32, log: LogId, lost: &Range<u64>) -> bool {
        let mut others = self.nodes.iter().filter_map(|node| self.replica_on(node.id, log));
        self.nodes[id as usize].shard.node().storage().contains(log)
            && others.all(|other| overlap(lost, &offsets(other)) != *lost)
    }

    /// As after an unclean election.
    fn is_sole_voter_on(&self, id: u32, log: LogId) -> bool {
        let replica = self.replica_on(id, log).map(|own| &own.replicated.replica);
        replica.is_some_and(|own| own.hard().configuration.voters == [own.me()])
    }

    /// A new voter is needed at once.
    fn is_voter_on(&self, id: u32, log: LogId) -> bool {
        self.replica_on(id, log).is_some_and(|own| {
            let replica = &own.replicated.replica;
            !replica.hard().configuration.learners.contains(&replica.me())
        })
    }

    /// Whether the controller knows of a loss, and can have told a node that returned then.
    fn is_reported(&self, key: &str, returned_at: Nanos) -> bool {
        let reports = |node: &Node| {
            let findings = node.shard.node().store_status(Mono(0)).findings;
            findings.iter().any(|finding| finding.detail.starts_with(key))
        };
        let mut later = self.strikes.iter().filter(|s| s.at.saturating_add(s.lasts) > returned_at);
        later.all(|strike| self.scenario.faults[strike.spec].name().starts_with("store_"))
            && self.leader(LogId::METADATA).is_some_and(reports)
    }

    /// The keys of a partition's chunks, with the offsets that have left some replica.
    fn offloaded_chunks(&self, of: &Partition) -> impl Iterator<Item = (String, Range<u64>)> {
        let (place, replicas) = (of.place(), self.nodes.iter());
        let starts = replicas.filter_map(|node| Some(self.replica_on(node.id, of.log)?.start().0));
        let start = self.store.logs.get(&place).and_then(|log| log.start);
        let offloaded = start.unwrap_or(u64::MAX)..starts.max().unwrap_or(0);
        let chunks = self.store.listing.chunks_from(place, offloaded.start).iter();
        let part = move |chunk: &Chunk| {
            let part = overlap(&offloaded, &(chunk.name.base.0..chunk.next.0));
            (!chunk.is_gap() && !part.is_empty()).then(|| (chunk.name.key(place), part))
        };
        chunks.filter_map(part)
    }

    fn lost_offloaded_chunks(&self) -> BTreeMap<String, (LogId, Range<u64>)> {
        let mut lost = BTreeMap::new();
        let nodes = self.nodes.iter().filter(|_| self.store.losses.has(objects::Kind::Chunk));
        for replica in nodes.flat_map(|node| node.shard.node().partitions().values()) {
            let chunks =
                self.offloaded_chunks(replica).filter(|(key, _)| self.store.losses.is_lost(key));
            lost.extend(chunks.map(|(key, chunk)| (key, (replica.log, chunk))));
        }
        lost
    }
}
