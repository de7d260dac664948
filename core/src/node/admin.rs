//! Changing the metadata: a handler drafts, this makes it durable and carries it out.

use super::cluster::Cluster;
use super::{Node, TurnContext};
use crate::base::{Condition, ListenerId, Need};
use crate::config::broker::BrokerConfig;
use crate::metadata::Effect;
use crate::metadata::draft::{Admin, Broker, Draft, Drafted, PartitionFacts};
use crate::partition::replica::TICK_MS;
use crate::partition::{About, Partition, log_config};
use crate::peers::Peers;
use crate::quota::{self, Client, Limit};
use sordini_log::{Epoch, LogId, Now, Offset, Room, Storage};
use sordini_raft::NodeId;
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use std::collections::{BTreeMap, BTreeSet};

/// What the node knows, for answers.
struct Facts<'a> {
    storage: &'a Storage,
    partitions: &'a BTreeMap<LogId, Partition>,
    cluster: &'a Cluster,
    peers: &'a Peers,
    config: &'a BrokerConfig,
    is_cut_off: bool,
}

impl Facts<'_> {
    /// This node, those that are alive, and those that were heard in the last so many milliseconds.
    fn heard_within(&self, ms: u64, listener: ListenerId) -> Vec<Broker> {
        let own = Broker {
            node: self.config.node_id,
            endpoint: self.config.endpoint(listener).clone(),
            rack: self.config.rack.clone(),
        };
        let ticks = u32::try_from(ms / TICK_MS).unwrap_or(u32::MAX);
        let of = |node| self.peers.recent_broker(node, listener, ticks);
        let mut all: Vec<Broker> = self.peers.nodes().filter_map(of).chain([own]).collect();
        all.sort_by_key(|broker| broker.node);
        all
    }
}

impl PartitionFacts for Facts<'_> {
    fn bytes(&self, log: LogId) -> Option<u64> {
        self.storage.contains(log).then(|| self.storage.size(log))
    }

    fn leader(&self, log: LogId) -> Option<(NodeId, Epoch)> {
        self.cluster.leader_of(self.partitions, log)
    }

    fn isr(&self, log: LogId) -> Option<&[NodeId]> {
        self.cluster.leaders.isr(log)
    }

    fn condition(&self, node: NodeId) -> Option<Condition> {
        match node == self.config.node_id {
            true => Some(self.cluster.health.condition),
            false => self.peers.condition(node),
        }
    }

    fn rack(&self, node: NodeId) -> Option<&str> {
        match node == self.config.node_id {
            true => self.config.rack.as_deref(),
            false => self.peers.hello(node)?.rack.as_deref(),
        }
    }

    fn controller(&self) -> Option<NodeId> {
        self.leader(LogId::METADATA).map(|(node, _)| node)
    }

    fn brokers(&self, listener: ListenerId) -> Vec<Broker> {
        self.heard_within(0, listener)
    }

    fn recent_brokers(&self, listener: ListenerId) -> Vec<Broker> {
        // A node that is cut off cannot tell who is gone, and its clients need the others.
        let ms = if self.is_cut_off { u64::MAX } else { self.config.session_ms };
        self.heard_within(ms, listener)
    }
}

impl Node {
    /// Lends the metadata as they will be to `change`, and appends what it drafted as one batch. The
    /// answer needs what comes back: until then what it saw could still be lost. What was drafted is
    /// done when it is committed.
    pub fn admin<R>(
        &mut self,
        ctx: &mut TurnContext<'_>,
        change: impl FnOnce(&mut Admin<'_>) -> R,
    ) -> (R, Need) {
        self.note_read(ctx, LogId::METADATA);
        let (answer, drafted, _) = self.lend_metadata(ctx, true, change);
        if !drafted.is_empty() {
            self.append_metadata(ctx.now, &drafted);
        }
        (answer, self.partition(LogId::METADATA).all_committed())
    }

    /// Lends the committed metadata to whoever only reads them. `None` if it would change something.
    pub fn read_metadata<R>(
        &mut self,
        ctx: &TurnContext<'_>,
        read: impl FnOnce(&mut Admin<'_>) -> R,
    ) -> Option<R> {
        let (answer, drafted, wants_change) = self.lend_metadata(ctx, false, read);
        assert!(drafted.is_empty(), "who may only read has put something");
        (!wants_change).then_some(answer)
    }

    /// Lends the metadata, to be changed or as they are committed. Says what was drafted, and whether
    /// something would have been.
    fn lend_metadata<R>(
        &mut self,
        ctx: &TurnContext<'_>,
        may_change: bool,
        act: impl FnOnce(&mut Admin<'_>) -> R,
    ) -> (R, Drafted, bool) {
        let client = Client { user: &ctx.principal.name, id: &ctx.client.id };
        let account = quota::account(self.metadata.quotas(), Limit::Mutations, client);
        let is_cut_off = self.is_cut_off();
        let Node { storage, partitions, cluster, peers, config, .. } = self;
        let (batch_bytes_max, read_only) =
            (storage.batch_bytes_max(), storage.room() == Room::ReadOnly);
        // Those that were drafted have no partition yet.
        let held = partitions.len() + self.metadata.tail().len();
        let facts = Facts { storage, partitions, cluster, peers, config, is_cut_off };
        let metadata = match may_change {
            true => &mut self.drafted,
            false => self.metadata.state_mut(),
        };
        let nodes = match metadata.nodes() {
            none if none.is_empty() => vec![config.node_id],
            nodes => nodes.keys().copied().collect(),
        };
        let window = config.quota_windows.mutations;
        let mut admin = Admin {
            draft: Draft::new(metadata, &mut self.rng, batch_bytes_max),
            config,
            asker: ctx.asker(),
            mutations: self.meters.purse(ctx.now.mono, window, account),
            confidence: &mut self.confidence,
            listener: ctx.listener,
            now: ctx.now,
            partitions: &facts,
            partitions_left: self.limits.partitions_max.saturating_sub(held),
            read_only,
            nodes,
            may_change,
            wants_change: false,
        };
        let answer = act(&mut admin);
        let wants_change = admin.wants_change;
        self.meters.put(admin.mutations);
        (answer, admin.draft.finish(), wants_change)
    }

    fn append_metadata(&mut self, now: Now, drafted: &Drafted) {
        let log = LogId::METADATA;
        self.note_append(log);
        let partition = self.partitions.get_mut(&log).expect("there from the first boot on");
        assert_eq!(partition.end(), drafted.base, "the metadata and its log have the same end");
        let mut builder = BatchBuilder::new(Codec::None);
        for value in drafted.values() {
            builder.push(now.wall.0, None, Some(&value), &[]);
        }
        let batch = builder.build_batch();
        partition.append_trusted(now, batch, None, 0, &mut self.storage);
        for (at, record) in (drafted.base.0..).zip(&drafted.records) {
            self.metadata.drafted(Offset(at), record.clone());
        }
        assert_eq!(partition.end(), self.drafted.end());
    }

    /// The metadata are committed up to `end`: does what they ask of the storage. Returns whether
    /// logs were made or ended.
    pub(super) fn carry_out(&mut self, ctx: &mut TurnContext<'_>, end: Offset) -> bool {
        let (config, mut effects) = (&self.config, Vec::new());
        self.metadata.catch_up(|metadata, newer| {
            metadata.become_newer(newer, config, &mut effects);
        });
        let mut applied = Ok(());
        self.metadata.commit(end, |metadata, at, record| {
            if applied.is_ok() {
                applied = metadata.carry_out(at, record, config, &mut effects);
            }
        });
        if let Err(why) = applied {
            ctx.facts.push(super::fencing::diverged_metadata(&why));
            return false;
        }
        let any = |kind: fn(&Effect) -> bool| effects.iter().any(kind);
        let made = any(|effect| matches!(effect, Effect::Members { .. }));
        let gone = any(|effect| matches!(effect, Effect::DeleteLog { .. }));
        let deleted = effects.iter().filter_map(|effect| match effect {
            Effect::DeleteLog { log } => Some(*log),
            _ => None,
        });
        let deleted: BTreeSet<LogId> = deleted.collect();
        let ends = |log: LogId| deleted.contains(&log);
        // What goes again was there before, if this is done once more; ids are used once.
        let is_over = |effect: &Effect| match effect {
            Effect::Members { dir, .. } => !self.storage.contains(dir.log) && ends(dir.log),
            _ => false,
        };
        let over: Vec<bool> = effects.iter().map(is_over).collect();
        for (effect, is_over) in effects.into_iter().zip(over) {
            if !is_over {
                self.effect(ctx, effect, end);
            }
        }
        let metadata = self.partitions.get_mut(&LogId::METADATA).expect("it is committed");
        metadata.acted(end.max(self.metadata.end()), made || gone, &mut self.storage);
        if made || gone {
            self.groups_follow(ctx);
            self.transactions_follow(ctx);
        }
        if gone {
            self.groups_forget_topics(ctx);
        }
        made || gone
    }

    fn effect(&mut self, ctx: &mut TurnContext<'_>, effect: Effect, committed: Offset) {
        match effect {
            Effect::Members { dir, topic, name, partition: index, config, members, begins } => {
                let about = About { log: dir.log, topic, name, index, config };
                self.members_changed(ctx, (dir, about), (members, begins));
            }
            Effect::MetadataMembers => self.metadata_members_changed(ctx),
            Effect::DeleteLog { log } => {
                self.forget_queue(log);
                self.cluster.forget(log);
                self.cluster.leaders.forget(log);
                self.found.remove(&log);
                if let Some(gone) = self.partitions.remove(&log) {
                    self.deleted_traffic.add(&gone.traffic);
                }
                if self.is_clustered() {
                    // Another leader may have assigned the offsets that responses here wait for.
                    self.lost_lead(log);
                }
                let deletion = self.partition(LogId::METADATA).committed_to(committed);
                self.waits.deleted(log, deletion);
                if self.storage.contains(log) {
                    self.storage.delete(log);
                }
            }
            Effect::Reconfigure { log, config } => {
                if self.storage.contains(log) {
                    self.storage.configure(log, log_config(&config));
                }
                if let Some(partition) = self.partitions.get_mut(&log) {
                    partition.configure(config);
                }
            }
        }
    }
}
