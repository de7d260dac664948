//! Serves the leaders' loads and writes of share windows, and carries all messages of share groups.

use super::Coordinators;
use super::messages::Late;
use crate::base::Needs;
use crate::context::Context;
use crate::group::Refusal;
use crate::peers::frame::Query;
use crate::replicas::{GroupWriter, Replicas};
use crate::share::messages::{Message, StateError, StateRequest, Tag, WindowKey};
use sordini_raft::NodeId;

impl Coordinators {
    /// Sends a message to any node, including this one.
    pub(crate) fn send_share(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        to: NodeId,
        message: Message,
    ) {
        let query = Query::Share(message);
        if self.is_on_time(replicas, cx, || Late::Query(to, query.clone())) {
            self.send_query(replicas, cx, to, query);
        }
    }

    /// Tells the leader of a partition that a group's window there has dead letters.
    pub(super) fn remind_leader(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        key: WindowKey,
    ) {
        if let Some(leader) = replicas.leader_node(cx.local, key.log) {
            self.send_share(replicas, cx, leader, Message::Resume(key));
        }
    }

    /// Sends a response once its needs are met.
    pub(crate) fn respond_share(&mut self, needs: Needs, to: NodeId, message: Message) {
        self.messages.respond(needs, to, Query::Share(message));
    }

    /// Whether share delivery has messages to take.
    pub(crate) fn has_share_messages(&self) -> bool {
        !self.share_inbox.is_empty()
    }

    /// Takes the messages that have arrived for share delivery, with their senders.
    pub(crate) fn take_share_inbox(&mut self) -> Vec<(NodeId, Message)> {
        std::mem::take(&mut self.share_inbox)
    }

    pub(super) fn on_share_message(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        from: NodeId,
        message: Message,
    ) {
        match message {
            Message::State(tag, key, request) => {
                if let Some((needs, response)) = self.serve_state(replicas, cx, tag, key, request) {
                    self.respond_share(needs, from, response);
                }
            }
            Message::Drained(drained) => {
                // The next heartbeat asks again if this node cannot take it.
                _ = self.coordinate(replicas, cx, &drained.group, |groups, _| {
                    groups.on_share_drained(&drained);
                });
                cx.turn.request.reads.clear();
            }
            other => self.share_inbox.push((from, other)),
        }
    }

    /// `None` if the request is outdated, or cannot be served here now; a live leader repeats it.
    fn serve_state(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        tag: Tag,
        key: WindowKey,
        request: StateRequest,
    ) -> Option<(Needs, Message)> {
        // Only a hint, which spares the current leader a needless fencing. The lease is the guard.
        let known_epoch = replicas.leader_of(key.log).map(|(_, epoch)| epoch.0);
        let is_deposed = matches!(request, StateRequest::Load { leader_epoch, .. }
            if Some(leader_epoch) < known_epoch);
        // A topic that these metadata lack must be deleted, and not too new.
        if is_deposed || !replicas.metadata.has_seen(key.log) {
            return None;
        }
        if !replicas.has_space_for(GroupWriter::Group) {
            return None;
        }
        let served = self.coordinate(replicas, cx, &key.group, |groups, turn| match request {
            StateRequest::Load { owner, .. } => groups
                .load_window(turn, &key, (owner, tag.sequence))
                .map(|value| value.map(|value| Message::Loaded(tag, value))),
            StateRequest::Write(value) => {
                groups.write_window(turn, &key, value).map(|()| Some(Message::Committed(tag)))
            }
        });
        // The commit confirms this coordinator, and a stale refusal only causes another load.
        cx.turn.request.reads.clear();
        match served {
            Ok((Ok(response), need)) => Some((need.into(), response?)),
            Ok((Err(why), need)) => Some((need.into(), Message::Refused(tag, why))),
            Err(Refusal::TooLarge) => {
                Some((Needs::none(), Message::Refused(tag, StateError::Capped)))
            }
            Err(_) => None,
        }
    }
}
