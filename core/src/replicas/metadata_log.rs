//! The replica of the metadata log, from which the committed metadata are replayed.

use super::Replicas;
use super::events::MetadataChanges;
use crate::peers::Peers;

use super::recovery::refused;
use super::store::Store;
use crate::config::broker::BrokerConfig;
use crate::config::resolved::TopicConfigs;
use crate::config::topic::TopicConfig;
use crate::context::TurnContext;
use crate::limits::Limits;
use crate::metadata::draft::Drafted;
use crate::metadata::{
    Committed, Effect, Fold, Metadata, MetadataRecord, RecordError, SectionCache,
};
use crate::partition::replica::Changed;
use crate::peers::history::History;
use crate::seam::Fact;
use sordini_btree::BTreeSet;
use sordini_log::checkpoint::Chunk;
use sordini_log::{GroupSeq, LogId, Now, Offset, Section};
use sordini_raft::consensus::Cause;
use sordini_wire::batch::{Batch, BatchBuilder};
use sordini_wire::codec::Codec;
use sordini_wire::primitive::Str;
use std::ops::Deref;

/// Most bytes that a batch of the metadata log opens to; they are ours and not compressed.
const REPLAY_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The state of the metadata log: the committed metadata, and the records after them. It changes
/// only when the log does, and is lent to all components immutably.
#[derive(Clone, Debug)]
pub(crate) struct MetadataLog {
    committed: Committed<Metadata>,
    /// What the last checkpoint has encoded.
    sections: SectionCache,
    configs: TopicConfigs,
    /// End of the committed metadata at the last checkpoint that was begun.
    saved_end: Offset,
    /// The highest high watermark that a controller has sent.
    known_end: Offset,
}

impl Deref for MetadataLog {
    type Target = Committed<Metadata>;

    fn deref(&self) -> &Self::Target {
        &self.committed
    }
}

impl MetadataLog {
    pub(super) fn new() -> MetadataLog {
        MetadataLog {
            committed: Committed::new(Metadata::new()),
            sections: SectionCache::default(),
            configs: TopicConfigs::default(),
            saved_end: Offset(0),
            known_end: Offset(0),
        }
    }

    /// The committed configuration of a topic.
    pub fn topic_config(&self, config: &BrokerConfig, topic: &str) -> TopicConfig {
        self.configs.get(&self.committed, config, topic)
    }

    /// Fills the cache for metadata that were not applied record by record.
    pub(super) fn resolve_configs(&mut self, config: &BrokerConfig) {
        for topic in self.committed.topics() {
            self.configs.load(&self.committed, config, &topic.name);
        }
    }

    /// How far the metadata log is committed, according to the controller's last Append.
    pub fn known_end(&self) -> Offset {
        self.known_end
    }

    /// A controller has sent its high watermark.
    pub(super) fn learn_end(&mut self, end: Offset) {
        self.known_end = self.known_end.max(end);
    }

    /// The records below this offset are covered by the last checkpoint that was begun.
    pub(super) fn saved_end(&self) -> Offset {
        self.saved_end
    }

    /// The metadata's part of a checkpoint. Only what has changed since the last one is encoded.
    pub(super) fn checkpoint(&mut self, limits: &Limits) -> Vec<Chunk> {
        self.saved_end = self.committed.end();
        self.sections.chunks(&self.committed, limits.scan_items_max)
    }

    /// The committed metadata for a cut. Only what has changed is encoded.
    pub fn snapshot(&mut self, limits: &Limits) -> Vec<bytes::Bytes> {
        self.sections.snapshot(&self.committed, limits.scan_items_max)
    }

    /// Recovery has found the metadata in a checkpoint.
    pub(super) fn load(&mut self, section: &Section) -> Result<(), String> {
        self.committed =
            Committed::load(section.version, &section.bytes).map_err(|e| refused(&e))?;
        Ok(())
    }

    /// This node, as the controller, has appended records.
    fn append(&mut self, drafted: &Drafted) {
        for (at, record) in (drafted.base.0..).zip(&drafted.records) {
            self.committed.drafted(Offset(at), record.clone());
        }
    }

    /// Replays a batch that is not known to be committed.
    pub(super) fn replay(&mut self, batch: &Batch) -> Result<(), String> {
        let base = Offset(batch.header().base_offset() as u64);
        let records = batch.records(REPLAY_BYTES_MAX).map_err(|e| refused(&e))?;
        for (i, record) in records.enumerate() {
            let record = record.map_err(|e| refused(&e))?;
            let value = record.value.ok_or_else(|| refused(&"a record without a value"))?;
            let at = Offset(base.0 + i as u64);
            // The checkpoint may have it already.
            if at >= self.committed.drafted_end() {
                let record = MetadataRecord::decode(&value).map_err(|e| refused(&e))?;
                self.committed.drafted(at, record);
            }
        }
        Ok(())
    }

    /// The log was truncated, which never removes a committed record.
    pub(super) fn truncate(&mut self, to: Offset) {
        self.committed.cut(to);
    }

    /// The log has restarted from a snapshot.
    pub(super) fn restart(&mut self, snapshot: Metadata) {
        self.committed.go_on_with(snapshot);
    }

    /// Follows what a message of the controller has done to the log.
    pub(super) fn follow(&mut self, ctx: &mut TurnContext<'_>, changed: Changed) {
        if let Some(snapshot) = changed.given {
            self.restart(Metadata::given(&snapshot).expect("it was read when it came"));
        }
        if let Some(to) = changed.cut {
            self.truncate(to);
        }
        for batch in &changed.appended {
            ctx.facts.extend(self.replay(batch).err().map(Fact::Fatal));
        }
    }

    /// During recovery: applies the records below `end`, which took effect in an earlier process.
    pub(super) fn commit_recovered(&mut self, end: Offset) -> Result<(), RecordError> {
        if self.committed.newer().is_some_and(|newer| newer.end() <= end) {
            self.committed.catch_up(|metadata, newer| *metadata = newer);
        }
        let mut applied = Ok(());
        self.committed.commit(end, |metadata, at, record| {
            if applied.is_ok() {
                applied = metadata.apply(at, record);
            }
        });
        applied
    }

    /// Applies the metadata records below `end`, and returns what they ask of the logs.
    pub fn commit(
        &mut self,
        config: &BrokerConfig,
        store: &Store,
        end: Offset,
    ) -> Result<MetadataChanges, RecordError> {
        let (mut effects, mut manifests) = (Vec::new(), Vec::new());
        let mut deleted_topics = self.committed.newer().is_none().then(Vec::new);
        let is_snapshot = self.committed.newer().is_some();
        self.committed.catch_up(|metadata, newer| {
            self.sections = Default::default();
            manifests.extend(newer.manifests().map(|(place, _)| (place, false)));
            let skipped = metadata.skipped_logs(&newer, store.storage.log_ids());
            effects.extend(skipped.into_iter().map(|log| Effect::DeleteLog { log }));
            metadata.become_newer(newer, config, &mut effects);
        });
        if is_snapshot {
            self.resolve_configs(config);
        }
        let mut applied = Ok(());
        self.committed.commit(end, |metadata, at, record| {
            if let (MetadataRecord::TopicDeleted { topic }, Some(names)) =
                (record, &mut deleted_topics)
            {
                names.extend(metadata.topic_by_id(*topic).map(|topic| Str::from(&*topic.name)));
            }
            if applied.is_ok() {
                self.sections.invalidate(metadata, record);
                metadata.note_manifests(record, &mut manifests);
                applied =
                    metadata.carry_out_cached(at, record, config, &mut self.configs, &mut effects);
            }
        });
        applied?;
        let assigns = effects.iter().any(|effect| matches!(effect, Effect::Members { .. }));
        let deleted = effects.iter().filter_map(|effect| match effect {
            Effect::DeleteLog { log } => Some(*log),
            _ => None,
        });
        let deleted: BTreeSet<LogId> = deleted.collect();
        // A log id is used once. On a replay after a crash, a deleted log must not be created
        // again.
        effects.retain(|effect| match effect {
            Effect::Members { dir, .. } => {
                store.storage.contains(dir.log) || !deleted.contains(&dir.log)
            }
            _ => true,
        });
        Ok(MetadataChanges {
            effects,
            assigns,
            deletes: !deleted.is_empty(),
            deleted_topics,
            manifests,
        })
    }
}

impl Replicas {
    /// Appends proposed records to the metadata log, as one batch.
    pub(crate) fn append_metadata(&mut self, now: Now, drafted: &Drafted) {
        let log = LogId::METADATA;
        self.note_append(log);
        let partition = self.partitions.get_mut(&log).expect("there from the first boot on");
        assert_eq!(partition.end(), drafted.base, "the metadata and its log have the same end");
        let mut builder = BatchBuilder::new(Codec::None);
        for value in drafted.values() {
            builder.push(now.wall.0, None, Some(&value), &[]);
        }
        let batch = builder.build_batch();
        partition.append_trusted(now, batch, None, 0, &mut self.store.storage);
        self.metadata.append(drafted);
    }

    /// Notes that the metadata below `end` have taken effect. With `store`, in the hard state too.
    pub(crate) fn metadata_applied(&mut self, end: Offset, store: bool) {
        let metadata = self.partitions.get_mut(&LogId::METADATA).expect("there from the start");
        metadata.acted(end, store, &mut self.store.storage);
    }

    /// Stores the history of this data directory. Returns the commit batch that has it.
    pub(crate) fn store_directory_history(&mut self, history: &History) -> GroupSeq {
        let partition = self.partitions.get_mut(&LogId::METADATA).expect("there from the start");
        partition.store_history(history.encode(), &mut self.store.storage)
    }

    /// Makes a journal write that changes nothing. Returns the commit batch that has it.
    pub(crate) fn probe_disk(&mut self) -> GroupSeq {
        let partition = self.partitions.get(&LogId::METADATA).expect("there from the start");
        partition.store_again(&mut self.store.storage)
    }

    /// Whether the metadata here have caught up with the controller's high watermark.
    pub(crate) fn has_current_metadata(&self, peers: &Peers) -> bool {
        let replica = &self.partition(LogId::METADATA).replicated.replica;
        // A new leader's high watermark is stale until it reaches the start of its epoch.
        let epoch_start = replica.log().history().entries().last().map_or(0, |last| last.1);
        peers.is_admitted
            && self.metadata.cluster_id().is_some()
            && replica.hard().log_epoch == replica.epoch()
            && replica.high_watermark() >= epoch_start
            && replica.standing().leader.is_some()
            && replica.high_watermark() >= self.metadata.known_end().0
    }

    /// Has the leader of the metadata log repeat its high watermark to its followers.
    pub(crate) fn announce_high_watermark(&mut self) {
        let partition = self.partitions.get_mut(&LogId::METADATA).expect("it is committed");
        partition.step(Cause::Announce, &mut self.store.storage);
    }
}
