//! Confirmed reads of other nodes' state, and the metadata barrier that is built on them.
//!
//! A topic that this node's metadata lack may be deleted, or too new. Whoever would act on a
//! deletion first passes a [`Barrier`].

use super::{Node, TurnContext};
use crate::base::Needs;
use crate::peers::frame::{Frame, Query};
use sordini_log::{LogId, Offset};
use sordini_raft::NodeId;
use std::collections::BTreeSet;

/// Ticks to wait for the heartbeats of a controller that predates queries.
const HEARTBEAT_TICKS: u32 = 10;

/// Passed once this node has applied all metadata that were committed when it was created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Barrier(u64);

/// The state of this node's queries.
#[derive(Clone, Debug, Default)]
pub(super) struct Queries {
    /// Peers whose release predates queries.
    legacy: BTreeSet<NodeId>,
    /// The last barrier that was created.
    wanted: Barrier,
    /// The last one that was passed.
    passed: Barrier,
    /// The next one, and the metadata offset at which it is passed.
    next: Option<(Barrier, Offset)>,
    /// Ticks spent waiting for a controller that predates queries.
    waited: u32,
}

impl Queries {
    /// Records what a peer's handshake showed of its release.
    pub fn note_release(&mut self, node: NodeId, is_legacy: bool) {
        match is_legacy {
            true => self.legacy.insert(node),
            false => self.legacy.remove(&node),
        };
    }
}

impl Node {
    /// Whether a peer runs a release that ignores queries, as during a rolling upgrade.
    pub(super) fn predates_queries(&self, node: NodeId) -> bool {
        self.queries.legacy.contains(&node)
    }

    /// Sends a query to any node, including this one.
    pub(super) fn send_query(&mut self, ctx: &mut TurnContext<'_>, to: NodeId, query: Query) {
        match to == self.me() {
            true => self.handle_query(ctx, to, query),
            false => self.peers.route(to, Frame::Query(query)),
        }
    }

    pub(super) fn handle_query(&mut self, ctx: &mut TurnContext<'_>, from: NodeId, query: Query) {
        match query {
            Query::MetadataEndRequest { number } if self.is_controller() => {
                let needs: Needs = self.still_leads(LogId::METADATA).into_iter().collect();
                let end = self.partition(LogId::METADATA).high_watermark();
                self.post.respond(needs, from, Query::MetadataEndResponse { number, end });
            }
            Query::MetadataEndRequest { .. } => {}
            Query::MetadataEndResponse { number, end } => {
                let Queries { passed, wanted, next, .. } = &mut self.queries;
                if passed.0 < number && number <= wanted.0 {
                    next.get_or_insert((Barrier(number), end));
                }
            }
            Query::OutcomeRequest(question) => self.outcome_requested(from, question),
            Query::OutcomeResponse(question, outcome) => {
                self.outcome_received(ctx, &question, outcome);
            }
        }
    }

    /// Creates a barrier. The next tick asks the controller, once for all barriers.
    pub(super) fn metadata_barrier(&mut self) -> Barrier {
        self.queries.wanted = Barrier(self.post.next_number());
        self.queries.wanted
    }

    pub(super) fn has_passed(&self, barrier: Barrier) -> bool {
        barrier <= self.queries.passed
    }

    /// Passes the barriers that the metadata have reached, and asks the controller about the rest.
    pub(super) fn barriers_tick(&mut self, ctx: &mut TurnContext<'_>) {
        let applied = self.metadata.end();
        if let Some((barrier, _)) = self.queries.next.take_if(|(_, end)| *end <= applied) {
            self.queries.passed = barrier;
            self.retry_unplaced_ends();
        }
        let waited = std::mem::take(&mut self.queries.waited);
        let wanted = self.queries.wanted;
        if self.has_passed(wanted) || self.queries.next.is_some() {
            return;
        }
        let Some((controller, _)) = self.leader_of(LogId::METADATA) else { return };
        self.send_query(ctx, controller, Query::MetadataEndRequest { number: wanted.0 });
        if self.predates_queries(controller) && self.peers.is_heard(controller) {
            // The high watermark in its heartbeats is all that such a controller offers.
            self.queries.waited = waited + 1;
            let end = Offset(self.cluster.metadata_committed);
            self.queries.next = (waited >= HEARTBEAT_TICKS).then_some((wanted, end));
        }
    }
}
