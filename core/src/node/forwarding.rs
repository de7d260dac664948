//! Requests that only the controller can serve, on their way to it and back.
//!
//! A node that is not the controller, or is handing that role over, declines a request without
//! carrying it out. The forwarding node then sends it again, so clients do not see the change.

use super::{Node, TurnContext};
use crate::auth::Principal;
use crate::base::{ConnId, RequestId};
use crate::peers::frame::Frame;
use crate::response::Reply;
use bytes::Bytes;
use sordini_log::{LogId, Mono};
use sordini_raft::NodeId;
use std::collections::BTreeMap;

/// How long the controller may take over a client's request, ms.
const FORWARDED_MS: u64 = 30_000;

/// Requests between this node and the controller.
#[derive(Clone, Debug, Default)]
pub(super) struct Forwarding {
    /// By number: the request, its receiver, and the connection on which that responds.
    sent: BTreeMap<u64, (PassedOn, NodeId, Option<ConnId>)>,
    next: u64,
    /// To be sent again.
    declined: Vec<PassedOn>,
    /// To be served here.
    pub received: Vec<PassedOn>,
}

/// A client's request outside its session.
#[derive(Clone, Debug)]
pub struct PassedOn {
    /// Its place among those of its connection.
    pub id: RequestId,
    /// The listener that it came through.
    pub listener: u16,
    /// Who sent it.
    pub host: Option<std::net::IpAddr>,
    /// In whose name.
    pub principal: Principal,
    /// Its frame.
    pub request: Bytes,
    /// When it is given up; none if its client is connected to another node.
    pub due: Option<Mono>,
}

impl Node {
    /// Forwards a client's request to the controller; false if none can be reached.
    pub fn pass_on(&mut self, ctx: &TurnContext<'_>, id: RequestId, request: &Bytes) -> bool {
        let Some(to) = self.remote_controller() else { return false };
        let (listener, host) = (ctx.listener.0, ctx.client.host);
        let (principal, request) = (ctx.principal.clone(), request.clone());
        let due = Some(ctx.now.mono.after_ms(FORWARDED_MS));
        self.forward(to, PassedOn { id, listener, host, principal, request, due });
        true
    }

    fn remote_controller(&self) -> Option<NodeId> {
        let controller = self.leader_of(LogId::METADATA).map(|(node, _)| node);
        controller.filter(|node| self.peers.is_heard(*node))
    }

    fn forward(&mut self, to: NodeId, asked: PassedOn) {
        let forwarding = &mut self.cluster.forwarding;
        let number = forwarding.next;
        forwarding.next += 1;
        let PassedOn { listener, host, principal, request, .. } = asked.clone();
        forwarding.sent.insert(number, (asked, to, self.peers.heard_on(to)));
        self.peers.say(to, &Frame::Request { number, listener, host, principal, request }, &[]);
    }

    /// Gives up the requests that nobody will answer, and sends declined ones again.
    pub(super) fn forwarding_tick(&mut self, now: Mono) {
        let is_lost = |_: &u64, (asked, to, conn): &mut (PassedOn, NodeId, Option<ConnId>)| {
            asked.due <= Some(now) || !self.peers.is_alive(*to) || self.peers.heard_on(*to) != *conn
        };
        let lost: Vec<_> = self.cluster.forwarding.sent.extract_if(.., is_lost).collect();
        lost.into_iter().for_each(|(_, (asked, ..))| self.respond(&asked, None));
        for asked in std::mem::take(&mut self.cluster.forwarding.declined) {
            match self.remote_controller() {
                _ if asked.due <= Some(now) => self.respond(&asked, None),
                _ if self.is_controller() => self.cluster.forwarding.received.push(asked),
                Some(to) => self.forward(to, asked),
                None => self.cluster.forwarding.declined.push(asked),
            }
        }
    }

    /// The controller has responded.
    pub(super) fn was_answered(&mut self, number: u64, answer: Option<Bytes>) {
        if let Some((asked, ..)) = self.cluster.forwarding.sent.remove(&number) {
            self.respond(&asked, answer);
        }
    }

    pub(super) fn was_declined(&mut self, number: u64) {
        let forwarding = &mut self.cluster.forwarding;
        forwarding.declined.extend(forwarding.sent.remove(&number).map(|(asked, ..)| asked));
    }

    fn respond(&mut self, asked: &PassedOn, answer: Option<Bytes>) {
        let reply = match answer {
            Some(answer) => Reply::Answer(answer.into()),
            None => Reply::Close("the cluster's controller did not answer".into()),
        };
        self.replies.push((asked.id, reply));
    }

    /// Whether a forwarded request comes again after [`Node::decline`].
    pub fn will_resend(&self, id: RequestId) -> bool {
        self.peers.speaker(id.conn).is_none_or(|from| !self.predates_queries(from))
    }

    /// A request that was to be served here cannot be now, and has changed nothing.
    pub fn decline(&mut self, asked: PassedOn) {
        match self.peers.speaker(asked.id.conn) {
            Some(to) if self.predates_queries(to) => self.answer_peer(asked.id, Reply::Silence),
            Some(to) => self.peers.say(to, &Frame::Declined { number: asked.id.seq }, &[]),
            None if asked.due.is_some() => self.cluster.forwarding.declined.push(asked),
            None => {}
        }
    }

    /// A request that was to be served here is invalid: its client's connection closes.
    pub fn reject(&mut self, id: RequestId, why: String) {
        self.replies.push((id, Reply::Close(why)));
    }

    /// The answer to a request that another node has forwarded.
    pub fn answer_peer(&mut self, id: RequestId, reply: Reply) {
        let Some(to) = self.peers.speaker(id.conn) else { return };
        let answer = match reply {
            Reply::Answer(body) => body.joined(),
            Reply::Silence | Reply::Close(_) => None,
        };
        self.peers.say(to, &Frame::Answer { number: id.seq, answer }, &[]);
    }
}
