//! Requests that only the controller can serve, on their way to it and back.
//!
//! A node that is not the controller, or is handing that role over, declines a request without
//! carrying it out. The forwarding node then sends it again, so clients do not see the change.

use super::Controller;
use crate::auth::{Groups, Principal};
use crate::base::{ConnId, RequestId};
use crate::context::{RequestContext, TurnContext};
use crate::peers::Peers;
use crate::peers::frame::Frame;
use crate::replicas::Replicas;
use crate::response::Reply;
use crate::waits::Waits;
use bytes::Bytes;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Mono};
use sordini_mutant::mutant;
use sordini_raft::NodeId;
use sordini_wire::message::Message;
use sordini_wire::message::create_topics::{CreatableTopic, CreateTopicsRequest};
use sordini_wire::message::header::RequestHeader;

/// How long the controller may take over a client's request, ms.
const FORWARDED_MS: u64 = 30_000;
/// The connection of a request that the broker has made itself.
const NO_CLIENT: ConnId = ConnId(u64::MAX);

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
    /// With which groups.
    pub groups: Groups,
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
        peers: &mut Peers,
        ctx: &TurnContext<'_>,
        id: RequestId,
        request: &Bytes,
    ) -> bool {
        let Some(to) = remote_controller(replicas, peers) else { return false };
        self.forward_to(peers, ctx, to, id, request);
        true
    }

    /// Forwards a client's request to a node.
    pub(crate) fn forward_to(
        &mut self,
        peers: &mut Peers,
        ctx: &TurnContext<'_>,
        to: NodeId,
        id: RequestId,
        request: &Bytes,
    ) {
        let (listener, host) = (ctx.request.listener.0, ctx.request.client.host);
        let (principal, request) = (ctx.request.principal.clone(), request.clone());
        let due = Some(ctx.now.mono.after_ms(FORWARDED_MS));
        let groups = mutant!(U10, ctx.request.groups.clone(), Groups::default());
        let forwarded = ForwardedRequest { id, listener, host, principal, groups, request, due };
        self.forward(peers, to, forwarded);
    }

    /// Has the controller create topics in the name of a client. Nobody waits for the response: the
    /// caller asks again while they are missing.
    pub(crate) fn request_topics(
        &mut self,
        replicas: &Replicas,
        peers: &mut Peers,
        now: Mono,
        client: &RequestContext,
        topics: Vec<CreatableTopic>,
    ) {
        const VERSION: i16 = 7;
        let mut header = RequestHeader {
            request_api_key: CreateTopicsRequest::API_KEY,
            request_api_version: VERSION,
            client_id: Some(client.client.id.clone()),
            ..Default::default()
        };
        if let Some(origin) = client.origin {
            header.set_origin(origin, 0);
        }
        let timeout_ms = FORWARDED_MS as i32;
        let body = CreateTopicsRequest { topics, timeout_ms, ..Default::default() };
        self.forwarding.next += 1;
        let request = ForwardedRequest {
            id: RequestId { conn: NO_CLIENT, seq: self.forwarding.next },
            listener: client.listener.0,
            host: client.client.host,
            principal: client.principal.clone(),
            groups: client.groups.clone(),
            request: [header.to_bytes(2), body.to_bytes(VERSION)].concat().into(),
            due: Some(now.after_ms(FORWARDED_MS)),
        };
        match remote_controller(replicas, peers) {
            _ if replicas.is_controller() => self.forwarding.received.push(request),
            Some(to) => self.forward(peers, to, request),
            None => {}
        }
    }

    fn forward(&mut self, peers: &mut Peers, to: NodeId, forwarded: ForwardedRequest) {
        let forwarding = &mut self.forwarding;
        let number = forwarding.next;
        forwarding.next += 1;
        let ForwardedRequest { listener, host, principal, groups, request, .. } = forwarded.clone();
        forwarding.sent.insert(number, (forwarded, to, peers.heard_on(to)));
        peers.say(to, &Frame::Request { number, listener, host, principal, groups, request }, &[]);
    }

    /// Fails the requests whose response is lost, and sends declined ones again.
    pub(crate) fn forwarding_tick(
        &mut self,
        replicas: &Replicas,
        peers: &mut Peers,
        waits: &mut Waits,
        now: Mono,
    ) {
        let is_lost =
            |_: &u64, (forwarded, to, conn): &mut (ForwardedRequest, NodeId, Option<ConnId>)| {
                forwarded.due <= Some(now) || !peers.is_alive(*to) || peers.heard_on(*to) != *conn
            };
        let lost: Vec<_> = self.forwarding.sent.extract_if(.., is_lost).collect();
        lost.into_iter().for_each(|(_, (forwarded, ..))| respond(waits, &forwarded, None));
        for forwarded in std::mem::take(&mut self.forwarding.declined) {
            match remote_controller(replicas, peers) {
                _ if forwarded.due <= Some(now) => respond(waits, &forwarded, None),
                _ if replicas.is_controller() => self.forwarding.received.push(forwarded),
                Some(to) => self.forward(peers, to, forwarded),
                None => self.forwarding.declined.push(forwarded),
            }
        }
    }

    /// The controller has responded.
    pub(crate) fn on_forward_response(
        &mut self,
        waits: &mut Waits,
        number: u64,
        answer: Option<Bytes>,
    ) {
        if let Some((forwarded, ..)) = self.forwarding.sent.remove(&number) {
            respond(waits, &forwarded, answer);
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
    pub(crate) fn will_resend(&self, peers: &Peers, id: RequestId) -> bool {
        peers.speaker(id.conn).is_none_or(|from| !peers.predates_queries(from))
    }

    /// A request that was to be served here cannot be now, and has changed nothing.
    pub(crate) fn decline(&mut self, peers: &mut Peers, forwarded: ForwardedRequest) {
        match peers.speaker(forwarded.id.conn) {
            Some(to) if peers.predates_queries(to) => {
                self.respond_to_peer(peers, forwarded.id, Reply::Silence)
            }
            Some(to) => peers.say(to, &Frame::Declined { number: forwarded.id.seq }, &[]),
            None if forwarded.due.is_some() => self.forwarding.declined.push(forwarded),
            None => {}
        }
    }

    /// Sends the response to a request that another node has forwarded.
    pub(crate) fn respond_to_peer(&self, peers: &mut Peers, id: RequestId, reply: Reply) {
        let Some(to) = peers.speaker(id.conn) else { return };
        let answer = match reply {
            Reply::Answer(body) => body.joined(),
            Reply::Silence | Reply::Close(_) => None,
        };
        peers.say(to, &Frame::Answer { number: id.seq, answer }, &[]);
    }

    /// A peer has forwarded a client's request.
    pub(crate) fn on_forwarded(&mut self, request: ForwardedRequest) {
        self.forwarding.received.push(request);
    }

    /// The requests that are being forwarded.
    pub(crate) fn owed(&self) -> impl Iterator<Item = RequestId> {
        let Forwarding { sent, declined, received, .. } = &self.forwarding;
        sent.values().map(|(one, ..)| one).chain(declined).chain(received).map(|one| one.id)
    }

    /// Takes the forwarded requests that are to be served here.
    pub(crate) fn take_forwarded(&mut self) -> Vec<ForwardedRequest> {
        std::mem::take(&mut self.forwarding.received)
    }
}

fn remote_controller(replicas: &Replicas, peers: &Peers) -> Option<NodeId> {
    let controller = replicas.leader_of(LogId::METADATA).map(|(node, _)| node);
    controller.filter(|node| peers.is_heard(*node))
}

fn respond(waits: &mut Waits, forwarded: &ForwardedRequest, answer: Option<Bytes>) {
    let reply = match answer {
        Some(answer) => Reply::Answer(answer.into()),
        None => Reply::Close("the cluster's controller did not answer".into()),
    };
    waits.respond(forwarded.id, reply);
}
