//! Confirmed reads of other nodes' state.

use super::Coordinators;
use super::barriers::Barrier;
use crate::base::Needs;
use crate::context::Context;
use crate::peers::frame::{Frame, Query};
use crate::replicas::Replicas;
use sordini_log::LogId;
use sordini_raft::NodeId;

impl Coordinators {
    /// Sends a query to any node, including this one.
    pub(super) fn send_query(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        to: NodeId,
        query: Query,
    ) {
        match to == cx.local.me() {
            true => self.handle_query(replicas, cx, to, query),
            false => cx.peers.route(to, Frame::Query(query)),
        }
    }

    /// Handles a query, or the response to one.
    pub(crate) fn handle_query(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        from: NodeId,
        query: Query,
    ) {
        match query {
            Query::MetadataEndRequest { number } if replicas.is_controller() => {
                let needs: Needs =
                    replicas.confirm_leadership(cx.peers, LogId::METADATA).into_iter().collect();
                let end = replicas.partition(LogId::METADATA).high_watermark();
                self.messages.respond(needs, from, Query::MetadataEndResponse { number, end });
            }
            Query::MetadataEndRequest { .. } => {}
            Query::MetadataEndResponse { number, end } => {
                self.barriers.on_response(number, end);
            }
            Query::OutcomeRequest(question) => {
                self.on_outcome_request(replicas, cx.peers, from, question)
            }
            Query::OutcomeResponse(question, outcome) => {
                self.on_outcome(replicas, cx, &question, outcome);
            }
            Query::Share(message) => self.on_share_message(replicas, cx, from, message),
            Query::Join(join, log) => self.on_join(replicas, join, log),
        }
    }

    /// Creates a metadata barrier for another component, and returns its number.
    pub(crate) fn create_barrier(&mut self) -> u64 {
        self.barriers.create().0
    }

    /// Whether the barrier with this number is passed.
    pub(crate) fn has_passed_barrier(&self, number: u64) -> bool {
        self.barriers.has_passed(Barrier(number))
    }

    /// Passes the barriers that the metadata have reached, and asks the controller about the rest.
    pub(crate) fn barriers_tick(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>) {
        if self.barriers.advance(replicas.metadata.end()) {
            self.retry_unplaced_ends(replicas);
        }
        let Some(request) = self.barriers.next_request() else { return };
        let Some((controller, _)) = replicas.leader_of(LogId::METADATA) else { return };
        self.send_query(
            replicas,
            cx,
            controller,
            Query::MetadataEndRequest { number: request.number() },
        );
        if cx.peers.predates_queries(controller) && cx.peers.is_heard(controller) {
            // The high watermark in its heartbeats is all that such a controller offers.
            self.barriers.wait_for_heartbeats(request, replicas.metadata.known_end());
        }
    }
}
