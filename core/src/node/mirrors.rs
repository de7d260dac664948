//! Routes between mirrors, their sources, the controller and the group coordinators.

use super::{Lent, Node};
use crate::base::commands::CommandError;
use crate::base::mirror::{MirrorCommand, MirrorOverview, MirrorReply, Phase};
use crate::context::{Context, Stage, TurnContext};
use crate::controller::Drafting;
use crate::group::copied::Kept;
use crate::metadata::draft::Admin;
use crate::metadata::internal::{OFFSETS_TOPIC, partition_of};
use crate::metadata::{Metadata, TopicId};
use crate::mirror::{Asker, Cluster, CopiedGroup, Demand, Holdings, Mirrors, Port};
use crate::peers::frame::Frame;
use crate::replicas::Replicas;
use crate::seam::source::SourceCompletion;
use crate::seam::{DiskResult, Fact, Outbox};
use bytes::Bytes;
use rand_core::Rng;
use sordini_btree::BTreeSet;
use sordini_log::{LogId, Mono, Now, Room};
use sordini_mutant::mutant;

impl Node {
    /// All mirrors and fences. Only the controller knows their state.
    pub fn mirror_overview(&self, now: Now) -> Option<MirrorOverview> {
        let Node { mirrors, replicas, local, peers, .. } = self;
        let alive = peers.nodes().filter(|node| peers.is_alive(*node)).chain([local.me()]);
        replicas
            .is_controller()
            .then(|| mirrors.overview(&replicas.metadata, &alive.collect(), now))
    }

    /// The bytes that this process has fetched for each mirror.
    pub fn mirrored_bytes(&self) -> Vec<(String, u64)> {
        self.mirrors.fetched_bytes()
    }

    pub(crate) fn on_source(&mut self, now: Mono, completion: SourceCompletion) {
        self.source_port.complete(now, completion);
    }

    /// End of a turn: sends the requests to the sources.
    pub(crate) fn flush_sources(&mut self, out: &mut Outbox) {
        self.source_port.flush(out);
    }

    /// Sets the port's clock, runs `act`, and passes on the messages and warnings that it leaves.
    fn with_port<'b, R>(
        &mut self,
        ctx: &mut TurnContext<'b>,
        act: impl FnOnce(&mut Node, &mut TurnContext<'b>) -> R,
    ) -> R {
        self.source_port.begin_turn(ctx.now, &self.local, self.replicas.metadata.cluster_id());
        let result = act(self, ctx);
        for (to, message) in std::mem::take(&mut self.source_port.messages) {
            match to == self.local.me() {
                true => self.source_port.deliver(to, message),
                false => self.peers.route(to, Frame::Mirror(Box::new(message))),
            }
        }
        for warning in self.source_port.warnings.drain(..) {
            ctx.facts.push(Fact::Warning(warning));
        }
        result
    }

    fn lend_mirrors<'a, 'b>(
        &'a mut self,
        turn: &'a mut TurnContext<'b>,
    ) -> (&'a mut Mirrors, &'a mut Replicas, Context<'a, 'b>, &'a mut Port) {
        let Node { mirrors, replicas, local, peers, waits, rng, source_port, .. } = self;
        (mirrors, replicas, Context { local, peers, waits, rng, turn }, source_port)
    }

    /// Proposes one batch, on the controller.
    fn propose_for_mirrors<R>(
        &mut self,
        ctx: &mut TurnContext<'_>,
        change: impl FnOnce(&mut Mirrors, &mut Port, &mut Admin<'_>) -> R,
    ) -> R {
        let Node { controller, replicas, local, peers, rng, clients, confidence, .. } = self;
        let (mirrors, port) = (&mut self.mirrors, &mut self.source_port);
        let mut drafting = Drafting { rng, meters: &mut clients.meters, confidence };
        let change = |admin: &mut Admin<'_>| change(mirrors, port, admin);
        controller.propose(replicas, local, peers, &mut drafting, ctx, change).0
    }

    /// End of a turn: does the work that is due.
    pub(super) fn flush_mirrors(&mut self, ctx: &mut TurnContext<'_>) {
        if self.local.stage != Stage::Serving || self.replicas.metadata.mirrors().is_unused() {
            return self.source_port.rest();
        }
        self.with_port(ctx, |node, ctx| {
            let (mirrors, replicas, mut cx, port) = node.lend_mirrors(ctx);
            mirrors.copy_records(replicas, &mut cx, port);
            node.direct_mirrors(ctx);
            for copied in node.copy_offsets() {
                node.store_copied(ctx, copied);
            }
        });
    }

    pub(super) fn on_mirror_read(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        number: u64,
        result: DiskResult,
    ) {
        self.with_port(ctx, |node, ctx| {
            let (mirrors, replicas, mut cx, port) = node.lend_mirrors(ctx);
            mirrors.on_read(replicas, &mut cx, port, log, number, result);
        });
    }

    fn direct_mirrors(&mut self, ctx: &mut TurnContext<'_>) {
        let (replicas, config) = (&self.replicas, &self.local.config);
        let metadata = self.controller.proposed();
        let may_propose = metadata.mirrors().changed_at == replicas.metadata.mirrors().changed_at
            && !replicas.transfers.has(LogId::METADATA)
            && replicas.storage().room() != Room::Full;
        let tombstone_retention_ms = &|topic: &str| {
            let config = replicas.metadata.topic_config(config, topic);
            config.cleanup_compact.then_some(config.delete_retention_ms)
        };
        let committed = replicas.metadata.end();
        let cluster = Cluster { metadata, committed, config, may_propose, tombstone_retention_ms };
        let Some(mut proposals) = self.mirrors.direct(&mut self.source_port, cluster) else {
            return;
        };
        while !proposals.records.is_empty()
            && self.propose_for_mirrors(ctx, |_, _, admin| proposals.fill(admin))
        {}
        if let Some(topics) = proposals.topics {
            self.propose_for_mirrors(ctx, |mirrors, _, admin| {
                mirrors.on_followed(topics.apply(admin))
            });
        }
        if proposals.needs_offsets_topic {
            // The next review tries again.
            _ = self
                .propose_for_mirrors(ctx, |_, _, admin| admin.create_internal_topic(OFFSETS_TOPIC));
        }
    }

    fn copy_offsets(&mut self) -> Vec<CopiedGroup> {
        let (replicas, groups) = (&self.replicas, self.coordinators.groups());
        let metadata: &Metadata = &replicas.metadata;
        let loaded =
            || std::iter::successors(groups.from(0), move |(index, _)| groups.from(index + 1));
        let (room, durable) = (replicas.storage().room(), replicas.storage().durable().0);
        let here = Holdings {
            metadata,
            has_room: room != Room::ReadOnly,
            // A busy copy keeps the backlog full, so offsets may exceed it once for each sync.
            is_congested: room == Room::Full && durable == self.mirrors.offsets_stored_after,
            leader_of: &|log| replicas.leader_of(log).map(|(node, _)| node),
            coordinators: &|| loaded().map(|(index, _)| index).collect(),
            is_committed: &|need| {
                let logs = &replicas.partitions;
                (!logs.is_void(&need.into())).then(|| logs.is_met(&self.waits, need))
            },
            groups_of: &|topic| {
                loaded().flat_map(|(_, one)| one.with_copies(metadata, topic)).collect()
            },
            copies_of: &|group| {
                let count = metadata.topic(OFFSETS_TOPIC).map_or(1, |one| one.partitions.len());
                let found = groups.from(partition_of(group, count));
                found.map_or(Vec::new(), |(_, one)| one.copies_of(metadata, group))
            },
        };
        self.mirrors.copy_offsets(&mut self.source_port, here)
    }

    fn store_copied(&mut self, ctx: &mut TurnContext<'_>, copied: CopiedGroup) {
        let CopiedGroup { mirror, group, is_share, offsets } = copied;
        self.mirrors.offsets_stored_after = self.replicas.storage().durable().0;
        let (Lent { coordinators, replicas, .. }, mut cx) = self.lend(ctx);
        let stored =
            coordinators.coordinate(replicas, &mut cx, &group, |groups, turn| match is_share {
                true => groups.copy_starts(turn, &group, offsets).map(|()| Kept::default()),
                false => groups.copy_offsets(turn, &group, offsets),
            });
        let count = self.metadata().topic(OFFSETS_TOPIC).map_or(1, |one| one.partitions.len());
        let (index, need) = (partition_of(&group, count), stored.as_ref().ok().map(|one| one.1));
        self.mirrors.on_appended(ctx.now.mono, &mirror, &group, index, need);
        if let Ok((result, _)) = stored {
            self.mirrors.on_stored(&mirror, &group, result);
        }
    }

    /// Runs a command on the controller.
    pub(crate) fn command_mirror(
        &mut self,
        ctx: &mut TurnContext<'_>,
        command: MirrorCommand,
        credentials: Option<Bytes>,
    ) -> Result<MirrorReply, CommandError> {
        let credentials = credentials.map(|properties| (self.rng.next_u64(), properties));
        let epoch = self.replicas.partition(LogId::METADATA).leads();
        self.with_port(ctx, |node, ctx| {
            node.propose_for_mirrors(ctx, |mirrors, port, admin| {
                mirrors.command(port, admin, epoch, command, credentials)
            })
        })
    }

    /// Whether a group's offsets in these topics must be copied before a request is served.
    pub(crate) fn awaits_offsets(
        &mut self,
        ctx: &mut TurnContext<'_>,
        group: &str,
        topics: &BTreeSet<TopicId>,
        asker: Asker,
    ) -> bool {
        let Ok(log) = self.coordinators.offsets_log(&self.replicas, group) else { return false };
        let partition = self.replicas.partition(log);
        let (index, epoch) = (partition.index, partition.epoch());
        let Some((_, groups)) = self.coordinators.groups().from(index) else { return false };
        let metadata = &self.replicas.metadata;
        let mirror_of = |id: &TopicId| {
            let entry = metadata.mirrors().topics.get(id).filter(|entry| {
                entry.takes_offsets() || mutant!(Y01, entry.phase == Phase::Paused, false)
            })?;
            let has_moved = match asker {
                Asker::ShareJoin => groups.has_started(group, (*id).into()),
                _ => groups.has_moved(metadata, group, &metadata.topic_by_id(*id)?.name),
            };
            (!has_moved).then(|| (entry.mirror.clone(), *id))
        };
        let (names, topics): (BTreeSet<String>, Vec<TopicId>) =
            topics.iter().filter_map(mirror_of).unzip();
        let held_since = ctx.request.held_since;
        let demand = Demand { group, topics: &topics, asker, held_since, epoch };
        self.with_port(ctx, |Node { mirrors, source_port, replicas, .. }, _| {
            // Each mirror must learn of the request.
            let mut awaits = false;
            for name in names {
                awaits |= mirrors.awaits_offsets(source_port, &replicas.metadata, &name, demand);
            }
            awaits
        })
    }
}
