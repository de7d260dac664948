//! From what recovery found to an open node.
//!
//! The storage hands over the checkpoint's sections and everything that the journal holds beyond it. The
//! metadata log is folded first, since it says which partitions there are; each partition then replays its
//! epochs and producers. Every log gets a new leader epoch, and nobody is listened to before the group that
//! says so is durable: an answer of the new epoch must not come from a past that could still vanish.
//!
//! A change of the metadata is done once it is committed, and then the metadata log's hard state says
//! so, behind everything that this wrote. What is committed beyond that is done again at the next
//! start, as far as the storage does not show it. A log that an earlier change made and that is not
//! there was lost, and the start is refused.

use super::owner::{NEEDS_PEERS, other_cluster, other_node};
use super::{Node, Stage, TurnContext};
use crate::config::topic::TopicConfig;
use crate::metadata::members::{STAY_BITS, directory};
use crate::metadata::{Committed, Fold, Metadata, MetadataRecord, TopicId};
use crate::partition::hard_state::Kept;
use crate::partition::replica::{Replicated, is_shared};
use crate::partition::{About, Partition, Saved, log_config};
use crate::peers::history::History;
use crate::peers::memory::Beginning;
use crate::seam::Fact;
use rand_core::Rng;
use sordini_log::format::section;
use sordini_log::{LogDir, LogId, Offset, Recovered, Replayed, Section, Wall};
use sordini_marks::Mark;
use sordini_mutant::mutant;
use sordini_raft::NodeId;
use sordini_raft::consensus::ReplicaId;
use sordini_wire::batch::Batch;
use std::collections::BTreeMap;

/// Name of the metadata log's directory, and its topic id, as in Kafka.
const METADATA_DIR: &str = "__cluster_metadata-0";
const METADATA_NAME: &str = "__cluster_metadata";
const METADATA_TOPIC: TopicId = TopicId([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);

/// Most bytes that a batch of the metadata log opens to; they are ours and not compressed.
const FOLD_BYTES_MAX: usize = 64 * 1024 * 1024;

impl Node {
    /// This node's id.
    pub fn me(&self) -> NodeId {
        self.config.node_id
    }

    /// Recovery is over.
    pub(super) fn recovered(&mut self, ctx: &mut TurnContext<'_>, found: Recovered) {
        for finding in &found.findings {
            ctx.facts.push(Fact::Warning(finding.clone()));
        }
        if let Err(why) = self.restore(ctx, &found) {
            ctx.facts.push(Fact::Fatal(why));
            return;
        }
        let group = self.storage.open_seq();
        self.stage = Stage::Starting(group);
        ctx.facts.push(Fact::Recovered {
            boot: found.boot,
            logs: self.partitions.len() as u64,
            groups: found.groups,
            replayed_bytes: found.bytes,
        });
    }

    fn restore(&mut self, ctx: &mut TurnContext<'_>, found: &Recovered) -> Result<(), String> {
        let mut saved = load(&found.sections)?;
        let metadata_section = found.sections.iter().find(|s| s.name == section::METADATA);
        if let Some(section) = metadata_section {
            self.metadata =
                Committed::load(section.version, &section.bytes).map_err(|e| refused(&e))?;
        }
        if self.is_clustered() {
            let process = self.rng.next_u64();
            self.peers.memory.own = Beginning { process, groups: found.last.0 };
        }
        let producers_max = self.limits.producers_per_partition_max;
        // Of what may be cut off it must be known what was before: in this journal, or later.
        for replay in &found.replay {
            if matches!(replay.what, Replayed::Truncate(_)) {
                saved.entry(replay.log).or_default().may_be_cut = true;
            }
        }
        for log in &found.logs {
            let kept = Kept::decode(&log.hard_state);
            if kept.is_some_and(|kept| is_shared(&kept.hard.configuration)) {
                saved.entry(log.dir.log).or_default().may_be_cut = true;
            }
        }
        for replay in &found.replay {
            let state = saved.entry(replay.log).or_default();
            match &replay.what {
                Replayed::Stored { header, .. } => state.replay(header, replay.wall, producers_max),
                Replayed::Batch { batch, .. } => {
                    if replay.log == LogId::METADATA {
                        self.fold(batch)?;
                    }
                    state.replay(batch, replay.wall, producers_max);
                }
                Replayed::HardState(bytes) => state
                    .replay_hard(bytes)
                    .ok_or_else(|| refused(&format!("hard state of {}", replay.log)))?,
                // What was created and deleted is not known any more, and what comes next would contradict it.
                Replayed::Lost { from, to, .. } if replay.log == LogId::METADATA => {
                    let what = format!("the journal has lost metadata records {from} to {to}");
                    return Err(refused(&what));
                }
                Replayed::Lost { epoch, from, to } => state.lose(epoch.0, *from, *to),
                Replayed::Truncate(to) => {
                    if replay.log == LogId::METADATA {
                        self.metadata.cut(*to);
                    }
                    state.truncate(*to);
                }
                Replayed::Restart { start, previous, state: given } => {
                    state.restart(*start, previous.0);
                    if replay.log == LogId::METADATA {
                        let newer = Metadata::given(given).map_err(|e| refused(&e))?;
                        self.metadata.go_on_with(newer);
                    } else {
                        let wrong = || refused(&format!("what {} went on with", replay.log));
                        state.inherit(Saved::given(given).ok_or_else(wrong)?);
                    }
                }
                Replayed::Start(_) | Replayed::Create => {}
                Replayed::Delete => drop(saved.remove(&replay.log)),
            }
        }
        for log in found.logs.iter().filter(|log| !log.hard_state.is_empty()) {
            let kept = Kept::decode(&log.hard_state);
            let wrong = || refused(&format!("hard state of {}", log.dir.log));
            saved.entry(log.dir.log).or_default().kept = kept.ok_or_else(wrong)?;
        }
        let known = saved.get(&LogId::METADATA).map_or(Offset(0), |saved| saved.kept.committed);
        if self.metadata.newer().is_some_and(|newer| newer.end() <= known) {
            self.metadata.catch_up(|metadata, newer| *metadata = newer);
        }
        let mut contradiction = Ok(());
        self.metadata.commit(known, |metadata, at, record| {
            if contradiction.is_ok() {
                contradiction = metadata.apply(at, record);
            }
        });
        contradiction.map_err(|e| refused(&e))?;
        self.drafted = self.metadata.drafted_state().map_err(|e| refused(&e))?;
        self.owned()?;
        self.check_membership(&mut saved)?;
        self.quarantine(ctx, &found.lost_hard_states, &mut saved);
        if !self.storage.contains(LogId::METADATA) {
            let dir = LogDir { name: METADATA_DIR.into(), log: LogId::METADATA };
            let config = log_config(&self.metadata_config());
            self.storage.create(dir, METADATA_TOPIC.0, 0, config);
        }
        let now = self.storage.wall(ctx.now);
        self.recover_all(saved, now)?;
        let committed = self.partition(LogId::METADATA).high_watermark();
        let resumed = self.carry_out(ctx, committed);
        self.storage.marks.mark_if(Mark::ChangeResumed, resumed);
        match self.is_clustered() {
            // The others must not hear of this life before it is durable.
            true => {
                let metadata = self.partitions.get_mut(&LogId::METADATA).expect("just made");
                metadata.acted(committed, true, &mut self.storage);
            }
            false => self.name_cluster(ctx),
        }
        Ok(())
    }

    /// Whether the data directory is that of a cluster's node, as the program wants it. A new one
    /// gets a life, by which others tell it from a directory that was lost.
    fn check_membership(&mut self, saved: &mut BTreeMap<LogId, Saved>) -> Result<(), String> {
        let is_new = !self.storage.contains(LogId::METADATA);
        let kept = &mut saved.entry(LogId::METADATA).or_default().kept;
        if self.is_clustered() {
            let mut history = History::decode(kept.history.clone()).unwrap_or_default();
            history.node = self.me();
            history.peers.retain(|peer| self.config.members.contains(&peer.node));
            history.begin(self.peers.memory.own);
            kept.history = history.encode();
            self.admission.history = history;
        }
        match (self.is_clustered(), is_new || kept.life > 0) {
            (true, true) => {
                if is_new {
                    // Its upper bits; the lower ones are those of replicas.
                    let drawn = mutant!(C20, self.rng.next_u64() | 1, 1);
                    kept.life = drawn << STAY_BITS;
                }
                Ok(())
            }
            // It was alone so far, and begins a cluster with what it has.
            (true, false) => Ok(()),
            (false, _) if kept.life > 0 || self.drafted.nodes().len() > 1 => {
                Err(NEEDS_PEERS.into())
            }
            (false, _) => Ok(()),
        }
    }

    /// Whether the data is that of the cluster and the node that were asked for.
    fn owned(&self) -> Result<(), String> {
        if let (Some(wanted), Some(found)) = (&self.config.cluster_id, self.drafted.cluster_id())
            && wanted != found
        {
            return Err(other_cluster(found, wanted));
        }
        let me = self.config.node_id;
        if self.is_clustered() && !self.drafted.nodes().is_empty() {
            return Ok(());
        }
        let mut partitions = self.drafted.topics().flat_map(|topic| &topic.partitions);
        match partitions.find(|partition| !partition.replicas.contains(&me)) {
            None => Ok(()),
            Some(partition) => Err(other_node(partition.replicas[0], me)),
        }
    }

    /// Settings of the metadata log: the broker's, as for a topic on which nothing is set.
    fn metadata_config(&self) -> TopicConfig {
        TopicConfig::resolve(&Metadata::new(), &self.config, METADATA_NAME)
    }

    /// Takes a batch of the metadata log, of which nobody knows yet whether it is committed.
    pub(super) fn fold(&mut self, batch: &Batch) -> Result<(), String> {
        let base = Offset(batch.header().base_offset() as u64);
        let records = batch.records(FOLD_BYTES_MAX).map_err(|e| refused(&e))?;
        for (i, record) in records.enumerate() {
            let record = record.map_err(|e| refused(&e))?;
            let value = record.value.ok_or_else(|| refused(&"a record without a value"))?;
            let at = Offset(base.0 + i as u64);
            // The checkpoint may have it already.
            if at >= self.metadata.drafted_end() {
                let record = MetadataRecord::decode(&value).map_err(|e| refused(&e))?;
                self.metadata.drafted(at, record);
            }
        }
        Ok(())
    }

    /// Makes the partitions of all logs that committed changes have made and that nothing has ended
    /// since. A replica that is alone leads at once: its new epoch joins the open group.
    fn recover_all(&mut self, mut saved: BTreeMap<LogId, Saved>, now: Wall) -> Result<(), String> {
        let life = saved.get(&LogId::METADATA).map_or(0, |saved| saved.kept.life);
        let is_own = |id: &ReplicaId| id.node == self.me() && directory(id.life) == life;
        let mut all = vec![About {
            log: LogId::METADATA,
            topic: METADATA_TOPIC,
            name: METADATA_NAME.into(),
            index: 0,
            config: self.metadata_config(),
        }];
        for topic in self.metadata.topics() {
            let config = TopicConfig::resolve(&self.metadata, &self.config, &topic.name);
            let own = (0..).zip(&topic.partitions);
            let own = own.filter(|(_, partition)| partition.members.members().iter().any(is_own));
            all.extend(own.map(|(index, partition)| About {
                log: partition.log,
                topic: topic.id,
                name: topic.name.clone(),
                index,
                config: config.clone(),
            }));
        }
        for about in all {
            let log = about.log;
            let me = self.me();
            if saved.get(&log).is_some_and(|saved| saved.kept.has_left(me))
                && log != LogId::METADATA
            {
                continue;
            }
            if !self.storage.contains(log) {
                if self.drafted.topic_by_id(about.topic).is_none() && log != LogId::METADATA {
                    continue; // it was deleted, which is done again
                }
                let (name, index) = (&about.name, about.index);
                let what = format!("the metadata names {name}-{index}, {log}, which is not there");
                return Err(refused(&what));
            }
            let saved = saved.remove(&log).unwrap_or_default();
            self.recover_partition(about, saved, now);
        }
        self.found = saved;
        self.empty_removed();
        Ok(())
    }

    /// Makes the partition of a log that recovery has found.
    pub(super) fn recover_partition(&mut self, about: About, mut saved: Saved, now: Wall) {
        let log = about.log;
        self.storage.configure(log, log_config(&about.config));
        let replicated = Replicated::recover(self.me(), log, &mut saved, &mut self.storage);
        let mut partition = Partition::recover(about, replicated, saved, now);
        // A checkpoint names what a cleaning has left before anybody acts on it.
        partition.transactions.trimmed(self.storage.clean_point(log).horizon);
        if let Some(lost) = self.storage.faulty(log).iter().last() {
            partition.doubt(lost.to);
        }
        if partition.replicated.is_shared() {
            self.cluster.wakeful.wake(log);
        }
        self.partitions.insert(log, partition);
    }

    /// A cluster gets its id at its first boot, and its nodes are written down once there are
    /// several.
    pub(super) fn name_cluster(&mut self, ctx: &mut TurnContext<'_>) {
        let is_named = self.drafted.cluster_id().is_some();
        let is_enrolled = !self.is_clustered() || !self.drafted.nodes().is_empty();
        if is_named && is_enrolled {
            return;
        }
        let metadata = &self.partition(LogId::METADATA).replicated.replica;
        let members = metadata.hard().configuration.clone();
        self.admin(ctx, |admin| {
            if !is_named {
                admin.found_cluster();
            }
            if !is_enrolled {
                admin.enrol(&members);
            }
        });
    }

    /// This boot's first group is durable: the node opens.
    pub(super) fn open(&mut self, ctx: &mut TurnContext<'_>) {
        match self.is_clustered() {
            true => self.stage = Stage::Joining,
            false => self.serve(ctx),
        }
    }

    /// Clients are served from now on.
    pub(super) fn serve(&mut self, ctx: &mut TurnContext<'_>) {
        self.stage = Stage::Serving;
        self.record_missed_peers();
        self.upkeep.begin(ctx.now.mono);
        self.groups_begin(ctx);
        self.transactions_begin(ctx);
    }
}

/// Reads the sections of all partitions.
fn load(sections: &[Section]) -> Result<BTreeMap<LogId, Saved>, String> {
    let of_partitions = sections.iter().filter(|s| s.name == section::PARTITION);
    let mut saved = BTreeMap::new();
    for s in of_partitions {
        let log = s.log.ok_or_else(|| refused(&"a partition's section names no log"))?;
        let state = Saved::load(s.version, &s.bytes);
        let state = state.ok_or_else(|| refused(&format!("state of {log}")))?;
        saved.insert(log, state);
    }
    Ok(saved)
}

/// Why the node will not start, and what to do.
fn refused(what: &dyn std::fmt::Display) -> String {
    format!(
        "the data directory cannot be trusted: {what}. No topic was changed. Keep a copy, run \
         `sordini check` on it, and restore it or start with an empty one"
    )
}
