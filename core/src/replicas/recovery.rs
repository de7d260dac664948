//! Restores the metadata and the partitions from what recovery has read.
//!
//! The storage returns the checkpoint's sections and the journal's frames after it. The metadata
//! log is replayed first, since it lists the partitions. Each partition then replays its epochs
//! and producers.
//!
//! The hard state of the metadata log records how far its changes have taken effect. Committed
//! changes beyond that are applied again. If a log that an earlier change created is missing, the
//! start is refused.

use super::Replicas;
use super::events::Restored;
use super::owner::{NEEDS_PEERS, other_cluster, other_node};
use super::unclaimed::{Unclaimed, quarantine};
use crate::base::DirectoryId;
use crate::config::topic::TopicConfig;
use crate::context::{Local, TurnContext};

use crate::metadata::{Metadata, TopicId};
use crate::partition::hard_state::Kept;
use crate::partition::replica::{Replicated, is_shared};
use crate::partition::{About, Partition, Saved, log_config};
use crate::peers::Peers;
use crate::peers::history::History;
use crate::peers::memory::Beginning;
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use sordini_btree::BTreeMap;
use sordini_log::format::section;
use sordini_log::{LogDir, LogId, Offset, Recovered, Replayed, Section, Wall};
use sordini_mutant::mutant;
use sordini_raft::consensus::ReplicaId;

/// Name of the metadata log's directory, and its topic id, as in Kafka.
const METADATA_DIR: &str = "__cluster_metadata-0";
const METADATA_NAME: &str = "__cluster_metadata";
const METADATA_TOPIC: TopicId = TopicId([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);

impl Replicas {
    /// Replays what recovery has read into the metadata and the partitions.
    pub(crate) fn restore(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        rng: &mut ChaCha8Rng,
        ctx: &mut TurnContext<'_>,
        found: &Recovered,
    ) -> Result<Restored, String> {
        let mut saved = load(&found.sections)?;
        let metadata_section = found.sections.iter().find(|s| s.name == section::METADATA);
        if let Some(section) = metadata_section {
            self.metadata.load(section)?;
        }
        if local.is_clustered() {
            let process = rng.next_u64();
            peers.memory.own = Beginning { process, groups: found.last.0 };
        }
        let producers_max = local.limits.producers_per_partition_max;
        // A log that may be truncated, in this journal or later, must keep its undo information.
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
                        self.metadata.replay(batch)?;
                    }
                    state.replay(batch, replay.wall, producers_max);
                }
                Replayed::HardState(bytes) => state
                    .replay_hard(bytes)
                    .ok_or_else(|| refused(&format!("hard state of {}", replay.log)))?,
                // What was created and deleted is not known any more, and what comes next would
                // contradict it.
                Replayed::Lost { from, to, .. } if replay.log == LogId::METADATA => {
                    let what = format!("the journal has lost metadata records {from} to {to}");
                    return Err(refused(&what));
                }
                Replayed::Lost { epoch, from, to } => state.lose(epoch.0, *from, *to),
                Replayed::Truncate(to) => {
                    if replay.log == LogId::METADATA {
                        self.metadata.truncate(*to);
                    }
                    state.truncate(*to);
                }
                Replayed::Restart { start, previous, state: given } => {
                    state.restart(*start, previous.0);
                    if replay.log == LogId::METADATA {
                        let newer = Metadata::given(given).map_err(|e| refused(&e))?;
                        self.metadata.restart(newer);
                    } else {
                        let wrong = || refused(&format!("snapshot of {}", replay.log));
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
        self.metadata.commit_recovered(known).map_err(|e| refused(&e))?;
        let proposed = self.metadata.drafted_state().map_err(|e| refused(&e))?;
        check_identity(local, &proposed)?;
        let is_new = !self.store.storage.contains(LogId::METADATA);
        let history = check_membership(local, peers, rng, &proposed, &mut saved, is_new)?;
        quarantine(
            &mut self.store.storage,
            local.me(),
            ctx,
            &proposed,
            &found.lost_hard_states,
            &mut saved,
        );
        if is_new {
            let dir = LogDir { name: METADATA_DIR.into(), log: LogId::METADATA };
            let config = log_config(&metadata_config(local));
            self.store.storage.create(dir, METADATA_TOPIC.0, 0, config);
        }
        let now = self.store.wall(ctx.now);
        self.recover_all(local, &proposed, saved, now)?;
        Ok(Restored { proposed, history })
    }

    /// Restores the partitions of all logs that the committed metadata assign to this node. A sole
    /// voter leads at once: its new epoch joins the open commit batch.
    fn recover_all(
        &mut self,
        local: &Local,
        proposed: &Metadata,
        mut saved: BTreeMap<LogId, Saved>,
        now: Wall,
    ) -> Result<(), String> {
        let own =
            saved.get(&LogId::METADATA).map(|saved| saved.kept.directory_id()).unwrap_or_default();
        let is_own = |id: &ReplicaId| id.node == local.me() && DirectoryId::of(*id) == own;
        let mut all = vec![About {
            log: LogId::METADATA,
            topic: METADATA_TOPIC,
            name: METADATA_NAME.into(),
            index: 0,
            config: metadata_config(local),
        }];
        self.metadata.resolve_configs(&local.config);
        for topic in self.metadata.topics() {
            let config = self.metadata.topic_config(&local.config, &topic.name);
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
            let me = local.me();
            if saved.get(&log).is_some_and(|saved| saved.kept.has_left(me))
                && log != LogId::METADATA
            {
                continue;
            }
            if !self.store.storage.contains(log) {
                if proposed.topic_by_id(about.topic).is_none() && log != LogId::METADATA {
                    continue; // it was deleted, which is done again
                }
                let (name, index) = (&about.name, about.index);
                let what =
                    format!("the metadata references {name}-{index}, {log}, which does not exist");
                return Err(refused(&what));
            }
            let saved = saved.remove(&log).unwrap_or_default();
            self.recover_partition(local, about, saved, now);
        }
        self.unclaimed = Unclaimed::new(saved);
        // The last process may have ended before it reset the logs of removed replicas.
        self.recover_removed(local);
        Ok(())
    }

    /// Restores the partition of a log that recovery has found.
    pub(super) fn recover_partition(
        &mut self,
        local: &Local,
        about: About,
        mut saved: Saved,
        now: Wall,
    ) {
        let log = about.log;
        self.store.storage.configure(log, log_config(&about.config));
        let replicated = Replicated::recover(local.me(), log, &mut saved, &mut self.store.storage);
        let mut partition = Partition::recover(about, replicated, saved, now);
        // A checkpoint records a cleaning before its horizon is applied to the partition.
        partition.transactions.trimmed(self.store.storage.clean_point(log).horizon);
        if let Some(lost) = self.store.storage.faulty(log).iter().last() {
            partition.doubt(lost.to);
        }
        if partition.replicated.is_shared() {
            self.active.wake(log);
        }
        if partition.lacks().is_some() {
            self.partitions.note_incomplete(log);
        }
        self.partitions.insert(log, partition);
        self.follow_manifest(log);
    }
}

/// Checks that the directory and the configuration agree on being part of a cluster. A new
/// directory gets a random id, which tells it from a lost one. Returns its history.
fn check_membership(
    local: &Local,
    peers: &Peers,
    rng: &mut ChaCha8Rng,
    proposed: &Metadata,
    saved: &mut BTreeMap<LogId, Saved>,
    is_new: bool,
) -> Result<History, String> {
    let kept = &mut saved.entry(LogId::METADATA).or_default().kept;
    let mut history = History::default();
    if local.is_clustered() {
        history = History::decode(kept.history.clone()).unwrap_or_default();
        history.node = local.me();
        let is_member =
            |node: &_| local.config.members.contains(node) || proposed.nodes().contains_key(node);
        history.peers.retain(|peer| is_member(&peer.node));
        history.begin(peers.memory.own);
        kept.history = history.encode();
    }
    match (local.is_clustered(), is_new || kept.life > 0) {
        (true, true) => {
            if is_new {
                let drawn = mutant!(C20, rng.next_u64() | 1, 1);
                kept.life = DirectoryId::from_random(drawn).0;
            }
            Ok(history)
        }
        // A former single broker founds a cluster with its data.
        (true, false) => Ok(history),
        (false, _) if kept.life > 0 || proposed.nodes().len() > 1 => Err(NEEDS_PEERS.into()),
        (false, _) => Ok(history),
    }
}

/// Checks that the metadata belong to the configured cluster and node.
fn check_identity(local: &Local, proposed: &Metadata) -> Result<(), String> {
    if let (Some(wanted), Some(found)) = (&local.config.cluster_id, proposed.cluster_id())
        && wanted != found
    {
        return Err(other_cluster(found, wanted));
    }
    let me = local.config.node_id;
    if local.is_clustered() && !proposed.nodes().is_empty() {
        return Ok(());
    }
    let mut partitions = proposed.topics().flat_map(|topic| &topic.partitions);
    match partitions.find(|partition| !partition.replicas.contains(&me)) {
        None => Ok(()),
        Some(partition) => Err(other_node(partition.replicas[0], me)),
    }
}

/// The configuration of the metadata log: the broker's defaults for a topic.
fn metadata_config(local: &Local) -> TopicConfig {
    TopicConfig::resolve(&Metadata::new(), &local.config, METADATA_NAME)
}

/// Reads the sections of all partitions.
fn load(sections: &[Section]) -> Result<BTreeMap<LogId, Saved>, String> {
    let of_partitions = sections.iter().filter(|s| s.name == section::PARTITION);
    let mut saved = BTreeMap::new();
    for s in of_partitions {
        let log = s.log.ok_or_else(|| refused(&"a partition's section has no log ID"))?;
        let state = Saved::load(s.version, &s.bytes);
        let state = state.ok_or_else(|| refused(&format!("state of {log}")))?;
        saved.insert(log, state);
    }
    Ok(saved)
}

/// Why the node will not start, and what to do.
pub(super) fn refused(what: &dyn std::fmt::Display) -> String {
    let what = what.to_string();
    if what.contains("by a newer sordini") {
        // The directory is intact, so nobody should be advised to replace it.
        return format!("{what}. No topic was changed");
    }
    format!(
        "the data directory cannot be trusted: {what}. No topic was changed. Keep a copy, run \
         `sordini check` on it, and restore it or start with an empty one"
    )
}
