//! Requests that only the controller can serve, on their way to it and back.
//!
//! A node that is not the controller, or is handing that role over, declines a request without
//! carrying it out. The forwarding node then sends it again, so clients do not see the change.

use super::Controller;
use crate::auth::Principal;
use crate::base::{ConnId, RequestId};
use crate::env::{Env, TurnContext};
use crate::peers::frame::Frame;
use crate::replicas::Replicas;
use crate::response::Reply;
use bytes::Bytes;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Mono};
use sordini_raft::NodeId;

/// How long the controller may take over a client's request, ms.
const FORWARDED_MS: u64 = 30_000;

/// Requests between this node and the controller.
#[derive(Clone, Debug, Default)]
pub(super) struct Forwarding {
    /// By number: the request, its receiver, and the connection on which that responds.
    sent: BTreeMap<u64, (ForwardedRequest, NodeId, Option<ConnId>)>,
    next: u64,
    /// To be sent again.
    declined: Vec<ForwardedRequest>,
    /// To be served here.
    received: Vec<ForwardedRequest>,
}

/// A client's request outside its session.
#[derive(Clone, Debug)]
pub struct ForwardedRequest {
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

impl Controller {
    /// Forwards a client's request to the controller; false if none can be reached.
    pub(crate) fn forward_request(
        &mut self,
        replicas: &Replicas,
        env: &mut Env,
        ctx: &TurnContext<'_>,
        id: RequestId,
        request: &Bytes,
    ) -> bool {
        let Some(to) = remote_controller(replicas, env) else { return false };
        self.forward_to(env, ctx, to, id, request);
        true
    }

    /// Forwards a client's request to a node.
    pub(crate) fn forward_to(
        &mut self,
        env: &mut Env,
        ctx: &TurnContext<'_>,
        to: NodeId,
        id: RequestId,
        request: &Bytes,
    ) {
        let (listener, host) = (ctx.request.listener.0, ctx.request.client.host);
        let (principal, request) = (ctx.request.principal.clone(), request.clone());
        let due = Some(ctx.now.mono.after_ms(FORWARDED_MS));
        self.forward(env, to, ForwardedRequest { id, listener, host, principal, request, due });
    }

    fn forward(&mut self, env: &mut Env, to: NodeId, forwarded: ForwardedRequest) {
        let forwarding = &mut self.forwarding;
        let number = forwarding.next;
        forwarding.next += 1;
        let ForwardedRequest { listener, host, principal, request, .. } = forwarded.clone();
        forwarding.sent.insert(number, (forwarded, to, env.peers.heard_on(to)));
        env.peers.say(to, &Frame::Request { number, listener, host, principal, request }, &[]);
    }

    /// Fails the requests whose response is lost, and sends declined ones again.
    pub(crate) fn forwarding_tick(&mut self, replicas: &Replicas, env: &mut Env, now: Mono) {
        let is_lost =
            |_: &u64, (forwarded, to, conn): &mut (ForwardedRequest, NodeId, Option<ConnId>)| {
                forwarded.due <= Some(now)
                    || !env.peers.is_alive(*to)
                    || env.peers.heard_on(*to) != *conn
            };
        let lost: Vec<_> = self.forwarding.sent.extract_if(.., is_lost).collect();
        lost.into_iter().for_each(|(_, (forwarded, ..))| respond(env, &forwarded, None));
        for forwarded in std::mem::take(&mut self.forwarding.declined) {
            match remote_controller(replicas, env) {
                _ if forwarded.due <= Some(now) => respond(env, &forwarded, None),
                _ if replicas.is_controller() => self.forwarding.received.push(forwarded),
                Some(to) => self.forward(env, to, forwarded),
                None => self.forwarding.declined.push(forwarded),
            }
        }
    }

    /// The controller has responded.
    pub(crate) fn on_forward_response(
        &mut self,
        env: &mut Env,
        number: u64,
        answer: Option<Bytes>,
    ) {
        if let Some((forwarded, ..)) = self.forwarding.sent.remove(&number) {
            respond(env, &forwarded, answer);
        }
    }

    /// The receiver is not the controller, and has changed nothing.
    pub(crate) fn on_forward_declined(&mut self, number: u64) {
        let forwarding = &mut self.forwarding;
        forwarding
            .declined
            .extend(forwarding.sent.remove(&number).map(|(forwarded, ..)| forwarded));
    }

    /// Whether a forwarded request comes again after it is declined.
    pub(crate) fn will_resend(&self, env: &Env, id: RequestId) -> bool {
        env.peers.speaker(id.conn).is_none_or(|from| !env.peers.predates_queries(from))
    }

    /// A request that was to be served here cannot be now, and has changed nothing.
    pub(crate) fn decline(&mut self, env: &mut Env, forwarded: ForwardedRequest) {
        match env.peers.speaker(forwarded.id.conn) {
            Some(to) if env.peers.predates_queries(to) => {
                self.respond_to_peer(env, forwarded.id, Reply::Silence)
            }
            Some(to) => env.peers.say(to, &Frame::Declined { number: forwarded.id.seq }, &[]),
            None if forwarded.due.is_some() => self.forwarding.declined.push(forwarded),
            None => {}
        }
    }

    /// Sends the response to a request that another node has forwarded.
    pub(crate) fn respond_to_peer(&self, env: &mut Env, id: RequestId, reply: Reply) {
        let Some(to) = env.peers.speaker(id.conn) else { return };
        let answer = match reply {
            Reply::Answer(body) => body.joined(),
            Reply::Silence | Reply::Close(_) => None,
        };
        env.peers.say(to, &Frame::Answer { number: id.seq, answer }, &[]);
    }

    /// A peer has forwarded a client's request.
    pub(crate) fn on_forwarded(&mut self, request: ForwardedRequest) {
        self.forwarding.received.push(request);
    }

    /// Takes the forwarded requests that are to be served here.
    pub(crate) fn take_forwarded(&mut self) -> Vec<ForwardedRequest> {
        std::mem::take(&mut self.forwarding.received)
    }
}

fn remote_controller(replicas: &Replicas, env: &Env) -> Option<NodeId> {
    let controller = replicas.leader_of(LogId::METADATA).map(|(node, _)| node);
    controller.filter(|node| env.peers.is_heard(*node))
}

fn respond(env: &mut Env, forwarded: &ForwardedRequest, answer: Option<Bytes>) {
    let reply = match answer {
        Some(answer) => Reply::Answer(answer.into()),
        None => Reply::Close("the cluster's controller did not answer".into()),
    };
    env.waits.respond(forwarded.id, reply);
}
