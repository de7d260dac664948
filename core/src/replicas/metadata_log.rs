//! The replica of the metadata log, from which the committed metadata are replayed.

use super::Replicas;
use super::events::MetadataChanges;
use crate::env::Env;
use crate::metadata::draft::Drafted;
use crate::metadata::{Effect, MetadataRecord, RecordError};
use crate::peers::history::History;
use sordini_btree::BTreeSet;
use sordini_log::{GroupSeq, LogId, Now, Offset};
use sordini_raft::consensus::{Cause, Configuration};
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::primitive::Str;

impl Replicas {
    /// Appends proposed records to the metadata log, as one batch.
    pub(crate) fn append_metadata(&mut self, env: &mut Env, now: Now, drafted: &Drafted) {
        let log = LogId::METADATA;
        self.note_append(env, log);
        let partition = self.partitions.get_mut(&log).expect("there from the first boot on");
        assert_eq!(partition.end(), drafted.base, "the metadata and its log have the same end");
        let mut builder = BatchBuilder::new(Codec::None);
        for value in drafted.values() {
            builder.push(now.wall.0, None, Some(&value), &[]);
        }
        let batch = builder.build_batch();
        partition.append_trusted(now, batch, None, 0, &mut self.storage);
        for (at, record) in (drafted.base.0..).zip(&drafted.records) {
            env.metadata.drafted(Offset(at), record.clone());
        }
    }

    /// Applies the metadata records below `end`, and returns what they ask of the logs.
    pub(crate) fn commit_metadata(
        &mut self,
        env: &mut Env,
        end: Offset,
    ) -> Result<MetadataChanges, RecordError> {
        let (config, mut effects) = (&env.config, Vec::new());
        let mut deleted_topics = env.metadata.newer().is_none().then(Vec::new);
        env.metadata.catch_up(|metadata, newer| {
            self.sections.metadata = Default::default();
            metadata.become_newer(newer, config, &mut effects);
        });
        let mut applied = Ok(());
        env.metadata.commit(end, |metadata, at, record| {
            if let (MetadataRecord::TopicDeleted { topic }, Some(names)) =
                (record, &mut deleted_topics)
            {
                names.extend(metadata.topic_by_id(*topic).map(|topic| Str::from(&*topic.name)));
            }
            if applied.is_ok() {
                self.sections.metadata.invalidate(metadata, record);
                applied = metadata.carry_out(at, record, config, &mut effects);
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
                self.storage.contains(dir.log) || !deleted.contains(&dir.log)
            }
            _ => true,
        });
        Ok(MetadataChanges { effects, assigns, deletes: !deleted.is_empty(), deleted_topics })
    }

    /// Notes that the metadata below `end` have taken effect. With `store`, in the hard state too.
    pub(crate) fn metadata_applied(&mut self, end: Offset, store: bool) {
        let metadata = self.partitions.get_mut(&LogId::METADATA).expect("there from the start");
        metadata.acted(end, store, &mut self.storage);
    }

    /// Stores the history of this data directory. Returns the commit batch that has it.
    pub(crate) fn store_directory_history(&mut self, history: &History) -> GroupSeq {
        let partition = self.partitions.get_mut(&LogId::METADATA).expect("there from the start");
        partition.store_history(history.encode(), &mut self.storage)
    }

    /// The replica set of the metadata log.
    pub(crate) fn metadata_replicas(&self) -> &Configuration {
        &self.partition(LogId::METADATA).replicated.replica.hard().configuration
    }

    /// Whether the metadata here have caught up with the controller's high watermark.
    pub(crate) fn has_current_metadata(&self, env: &Env) -> bool {
        let replica = &self.partition(LogId::METADATA).replicated.replica;
        // A new leader's high watermark is stale until it reaches the start of its epoch.
        let epoch_start = replica.log().history().entries().last().map_or(0, |last| last.1);
        env.peers.is_admitted
            && env.metadata.cluster_id().is_some()
            && replica.hard().log_epoch == replica.epoch()
            && replica.high_watermark() >= epoch_start
            && replica.standing().leader.is_some()
            && replica.high_watermark() >= self.metadata_committed
    }

    /// Has the leader of the metadata log repeat its high watermark to its followers.
    pub(crate) fn announce_high_watermark(&mut self) {
        let partition = self.partitions.get_mut(&LogId::METADATA).expect("it is committed");
        partition.step(Cause::Announce, &mut self.storage);
    }

    /// Deletes the metadata records that the last checkpoint covers. A replica that still needs
    /// them gets a snapshot ([`super::snapshots`]).
    pub(super) fn trim_metadata(&mut self) {
        let partition = self.partitions.get_mut(&LogId::METADATA).expect("there since boot");
        let start = self.metadata_saved.min(partition.high_watermark());
        if start > partition.start() {
            partition.trim(start, &mut self.storage);
        }
    }
}
