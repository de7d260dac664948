//! Producer ids. The controller reserves them in blocks, and each node gives out its own.
//!
//! A running producer keeps its ID when it moves to another cluster. So from its first mirror or
//! fence on, a cluster issues IDs from a range of its own.

use super::{Controller, Drafting};
use crate::base::{Need, Stop};
use crate::context::{Local, TurnContext};
use crate::metadata::MetadataRecord;
use crate::partition::producers::{COMMON_IDS_END, first_unique_id};
use crate::partition::replica::TICK_MS;
use crate::peers::Peers;
use crate::peers::frame::Frame;
use crate::replicas::Replicas;
use crate::waits::Waits;
use sordini_log::{LogId, Offset};
use sordini_mutant::mutant;
use sordini_raft::NodeId;
use std::ops::Range;

/// Pause before another node is asked for them again, ms.
const IDS_RETRY_MS: u64 = 100;

/// How long a request waits for producer ids of another node, ms.
const IDS_WAIT_MS: u64 = 5000;

/// Producer ids of one block: what a crash may waste.
const BLOCK: i64 = 1000;

impl Controller {
    /// Requests a block of producer ids. Returns what a held request waits for.
    fn request_producer_ids(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
    ) -> Need {
        let now = ctx.now.mono;
        if replicas.is_controller() {
            self.on_producer_ids_request(replicas, local, peers, drafting, ctx, local.me());
        } else if self.requested_ids_at.is_none_or(|at| at.after_ms(10 * TICK_MS) <= now)
            && let Some((to, _)) = replicas.leader_of(LogId::METADATA)
        {
            self.requested_ids_at = Some(now);
            peers.say(to, &Frame::WantProducerIds, &[]);
        }
        Need::Told { log: LogId::METADATA }
    }

    /// Reserves a block for a node, unless one is waiting for its commit already.
    pub(crate) fn on_producer_ids_request(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
        to: NodeId,
    ) {
        if replicas
            .partitions
            .leadership_mut(LogId::METADATA)
            .is_some_and(|led| led.id_blocks.iter().all(|(node, ..)| *node != to))
        {
            let ids = self.reserve_producer_ids(replicas, local, peers, drafting, ctx);
            let end = replicas.partition(LogId::METADATA).end();
            replicas
                .partitions
                .leadership_mut(LogId::METADATA)
                .expect("checked above")
                .id_blocks
                .push((to, end, ids));
        }
    }

    /// A committed block has arrived.
    pub(crate) fn on_producer_ids(&mut self, waits: &mut Waits, ids: std::ops::Range<i64>) {
        if self.producer_ids.is_empty() {
            self.producer_ids = ids;
        }
        self.requested_ids_at = None;
        waits.told(LogId::METADATA);
    }

    /// Hands out the blocks that are committed now.
    pub(super) fn producer_ids_committed(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        waits: &mut Waits,
        end: Offset,
    ) {
        let Some(led) = replicas.partitions.leadership_mut(LogId::METADATA) else { return };
        let blocks: Vec<_> = led.id_blocks.extract_if(.., |(_, at, _)| *at <= end).collect();
        for (to, _, ids) in blocks {
            match to == local.me() {
                true => self.on_producer_ids(waits, ids),
                false => peers.say(to, &Frame::ProducerIds(ids), &[]),
            }
        }
    }

    /// Makes sure that a producer id is available. False if the controller has sent none in time.
    ///
    /// # Errors
    /// If the request must wait for the controller.
    pub(crate) fn ensure_producer_id(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
    ) -> Result<bool, Stop> {
        self.drop_common_ids(replicas);
        if !self.producer_ids.is_empty() {
            return Ok(true);
        }
        // Even the controller waits for the commit: a coordinator's log could keep an id whose
        // block is truncated from the metadata log.
        if local.is_clustered() {
            let need = self.request_producer_ids(replicas, local, peers, drafting, ctx);
            // The controller may change before it responds.
            let wait_ms = ctx.request.stalled_ms + IDS_RETRY_MS;
            return match ctx.request.stalled_ms < IDS_WAIT_MS {
                true => Err(Stop::Until { need, wait_ms }),
                false => Ok(false),
            };
        }
        self.producer_ids = self.reserve_producer_ids(replicas, local, peers, drafting, ctx);
        self.producer_ids_end = replicas.partition(LogId::METADATA).end();
        Ok(true)
    }

    /// Drops a block from before the first mirror. Only once for each controller, since one of an
    /// earlier release has no other IDs.
    fn drop_common_ids(&mut self, replicas: &Replicas) {
        let epoch = replicas.partition(LogId::METADATA).epoch();
        if !replicas.metadata.mirrors().is_unused()
            && !self.producer_ids.is_empty()
            && self.producer_ids.start < COMMON_IDS_END
            && self.dropped_ids_in.replace(epoch) != Some(epoch)
        {
            self.producer_ids = 0..0;
        }
    }

    /// Proposes a block of ids. It may be used once that is committed.
    fn reserve_producer_ids(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
    ) -> Range<i64> {
        let (first, _) = self.propose(replicas, local, peers, drafting, ctx, |admin| {
            let metadata = admin.metadata();
            let mut first = metadata.producer_id_next();
            if mutant!(W20, first < COMMON_IDS_END, false) && !metadata.mirrors().is_unused() {
                first = first_unique_id(metadata.cluster_id().unwrap_or_default());
            }
            admin.draft.put(MetadataRecord::ProducerIdBlock { next: first + BLOCK });
            first
        });
        first..first + BLOCK
    }

    /// What a response with a new producer id needs: the commit of its block.
    pub(crate) fn producer_ids_need(&self, replicas: &Replicas, local: &Local) -> Need {
        match local.is_clustered() {
            true => Need::Nothing,
            false => replicas.partition(LogId::METADATA).committed_to(self.producer_ids_end),
        }
    }

    /// The producer ids that this node may give out.
    pub(crate) fn unused_producer_ids(&mut self) -> &mut Range<i64> {
        &mut self.producer_ids
    }
}
