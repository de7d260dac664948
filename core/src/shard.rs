//! The machine: sessions and node of one shard, as one pure value.
//!
//! Bytes become requests in a [`Session`], requests are served by the [`Node`], answers leave through the
//! session in the order of the requests. This file routes; it decides only who is served next.

mod audit;
mod entry;
mod hung_producers;
mod intake;
mod invariants;
mod logins;
mod ordering;
mod reading;
#[cfg(test)]
pub(crate) mod tests;
mod throttle;

use crate::api::{self, Head, Stop, api_versions};
use crate::auth::confidence::{Confidence, Outcomes};
use crate::auth::token::Keys;
use crate::auth::{self, Principal};
use crate::base::{Call, ConnId, ListenerId, Need, RequestId, Scarce};
use crate::config::broker::BrokerConfig;
use crate::context::RequestContext;
use crate::controller::forwarding::ForwardedRequest;
use crate::counts::{Refusals, Requests};
use crate::digest;
use crate::group::{Client, Connection};
use crate::limits::Limits;
use crate::node::{Node, Stage, TurnContext};
use crate::response::Reply;
use crate::seam::{CloseReason, Event, Fact, Machine, Mono, NetOp, Now, Outbox};
use crate::session::Session;
use crate::snapshot::Snapshot;
use crate::waits::{Served, Wait};
use audit::Trail;
use bytes::Bytes;
use entry::{Dismissal, Entered};
use logins::Logins;
use reading::Reading;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Room, StorageConfig};
use sordini_marks::{Mark, MarkCounts};
use sordini_mutant::mutant;
use sordini_wire::api::{ApiKey, request_header_version};
use sordini_wire::message::Message;
use sordini_wire::message::header::RequestHeader;
use sordini_wire::primitive::Reader;
use std::time::Duration;
use throttle::Admission;

/// How long a request waits that nobody can decide about, ms, and how often it is tried.
const LEADERLESS_MS_MAX: u64 = 10_000;
const LEADERLESS_MS: u64 = 100;
/// How long it waits on a node that has long been without a controller, ms.
const CUT_OFF_MS_MAX: u64 = 2000;
const CUT_OFF: &str = "this node cannot reach the controller: another node may know the leaders";
/// How long a shutdown that is otherwise complete waits for clients to read their responses, ms.
const UNREAD_MS_MAX: u64 = 1000;

/// One shard of the broker.
#[derive(Clone, Debug)]
pub struct Shard {
    node: Node,
    sessions: BTreeMap<ConnId, Session>,
    /// Connections with something to take up that this step has not got to.
    ready: BTreeSet<ConnId>,
    /// Those who will be told at that time that nobody knows them.
    dismissals: BTreeMap<(Mono, ConnId), Dismissal>,
    /// Those who are held back until then.
    held_back: BTreeSet<(Mono, ConnId)>,
    reading: Reading,
    logins: Logins,
    /// Requests that were answered, counted.
    requests: Requests,
    /// Denials and failed logins, counted.
    refusals: Refusals,
    audit: Trail,
    /// Whether the network was told to listen to clients.
    listening: bool,
    /// Whether it was told to listen to other nodes.
    listening_to_peers: bool,
    /// Whether it was told to stop listening.
    deaf: bool,
    /// When a shutdown stops waiting for clients to read.
    unread_until: Option<Mono>,
    /// Whether the end was reported.
    drained: bool,
}

impl Shard {
    /// A shard that has not booted. All its chance comes from `seed`.
    pub fn new(
        config: BrokerConfig,
        limits: Limits,
        storage: StorageConfig,
        seed: [u8; 32],
    ) -> Shard {
        Shard {
            reading: Reading::new(&limits),
            node: Node::new(config, limits, storage, seed),
            sessions: BTreeMap::new(),
            ready: BTreeSet::new(),
            dismissals: BTreeMap::new(),
            held_back: BTreeSet::new(),
            logins: Logins::default(),
            requests: Requests::default(),
            refusals: Refusals::default(),
            audit: Trail::default(),
            listening: false,
            listening_to_peers: false,
            deaf: false,
            unread_until: None,
            drained: false,
        }
    }

    /// Says what came of things that are said in confidence in the turn that follows, where a life
    /// is lived again.
    pub fn foretell(&mut self, outcomes: Outcomes) {
        self.node.confidence = Confidence::Foretold(outcomes);
    }

    /// The node, to be looked at.
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// A number that two shards share if all that decides what follows is the same in both; see [`digest`].
    pub fn digest(&self) -> u64 {
        let rng = &self.node.rng;
        digest::of(&(self, rng.get_seed(), rng.get_word_pos()))
    }

    /// Rare states that it came to.
    pub fn marks(&self) -> MarkCounts {
        self.node.storage().all_marks()
    }

    /// What is held for others now.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot {
            connections: self.sessions.len(),
            unsent_bytes: self.sessions.values().map(Session::unsent).sum(),
            ..Snapshot::of(&self.node)
        }
    }

    /// Does what time does, see [`Node::age`].
    pub fn age(&mut self, now: Now, by: Duration, out: &mut Outbox) {
        self.node.age(&mut context(now, out), by);
        self.settle(now, out);
    }

    /// Requests that were answered since the start, counted.
    pub fn requests(&self) -> &Requests {
        &self.requests
    }

    /// The expected time of all validations on the event loop since the start, ns.
    pub fn inline_validation_ns(&self) -> u64 {
        self.node.replicas.validation.inline_ns()
    }

    /// Denials and failed logins since the start.
    pub fn refusals(&self) -> Refusals {
        self.refusals
    }

    /// How many connections there are.
    pub fn connections(&self) -> usize {
        self.sessions.len()
    }

    /// Serves what a session has, as far as its bounds allow.
    fn serve(&mut self, now: Now, conn: ConnId, out: &mut Outbox) {
        loop {
            let Some(session) = self.sessions.get_mut(&conn) else { return };
            if self.node.replicas.is_finishing(&self.node.local) {
                session.finish();
            }
            let next = session.next_frame(now.mono, self.node.limits());
            let (id, frame) = match next {
                Ok(Some(next)) => next,
                Ok(None) => break,
                Err(why) => {
                    refuse(session, None, why, out);
                    break;
                }
            };
            let is_asked = self.node.config().sasl(session.listener).is_some();
            if is_asked && !self.logins.admits(session) {
                session.hold(frame, now.mono);
                break;
            }
            match if is_asked { self.enter(now, id, &frame, out) } else { Ok(Entered::AsUsual) } {
                Ok(Entered::AsUsual) => {}
                Ok(Entered::Answered) => continue,
                Err(Stop::Close(why)) => {
                    let session = self.sessions.get_mut(&conn).expect("still there");
                    self.audit.failed_login(&self.node, session, None, &why);
                    refuse(session, Some(&frame), why, out);
                    break;
                }
                Err(_) => unreachable!("it waits for nothing"),
            }
            let admission = self.inherit_debt(now.mono, conn, &frame);
            if admission == Admission::Held {
                break;
            }
            let session = self.sessions.get_mut(&conn).expect("still there");
            let stalled_ms = session.stalled_since.map_or(0, |since| now.mono.ms_since(since));
            let connection = Connection { id: conn, accepted: session.accepted };
            let client = Client { host: Some(session.peer.ip()), connection, ..Client::default() };
            let request_context = RequestContext {
                stalled_ms,
                held_since: session.stalled_since,
                bytes: frame.len(),
                client,
                principal: session.principal.clone(),
                groups: session.entry.groups.at(self.node.metadata().feature_level()),
                origin: session.entry.origin,
                listener: session.listener,
                is_librdkafka: session.is_librdkafka,
                has_waited: session.has_waited,
                is_over_quota: admission == Admission::Refused,
                port: session.peer.port(),
                has_delegation_token: session.entry.has_delegation_token,
                was_stored_user: session.was_stored_user,
                ..RequestContext::default()
            };
            let mut ctx = TurnContext { request: request_context, ..context(now, out) };
            let is_ready = self.await_own_writes(conn, &frame, stalled_ms);
            let is_decoded = is_ready.is_ok();
            let before = audit::drafted_end(&self.node);
            let served = is_ready.and_then(|()| request(&mut self.node, &mut ctx, id, &frame));
            self.audit.changes(&self.node, &mut ctx, (conn, &frame), before);
            self.report_denials(&mut ctx, (conn, &frame), &served);
            let mut sender = ctx.request;
            let client_id = std::mem::take(&mut sender.client.id);
            let session = self.sessions.get_mut(&conn).expect("still there");
            session.uncommitted.extend(sender.uncommitted.drain(..).map(|log| (log, None)));
            if is_decoded && session.client_id != client_id {
                // It outlives the request, whose memory it would keep.
                session.client_id = client_id.detached();
            }
            match served {
                Ok((call, served)) => {
                    session.stalled_since = None;
                    session.meet(&frame);
                    let is_futile = self.node.replicas.health.is_cut_off()
                        && matches!(&served, Served::Answer { answer, .. } if answer.lacks_leader());
                    self.node.replicas.partitions.complete_request(
                        &mut self.node.waits,
                        call,
                        served,
                    );
                    if is_futile {
                        // Clients prefer a connected broker, and would keep asking this one.
                        self.answer(now, out);
                        let session = self.sessions.get_mut(&conn).expect("still there");
                        session.close(CloseReason::Refused(CUT_OFF.into()), &mut out.net);
                        break;
                    }
                }
                Err(Stop::Stalled { scarce, wait_ms }) => {
                    let marks = self.node.replicas.store.marks();
                    marks.mark(Mark::RequestStalled);
                    marks.mark_if(Mark::WorkersBusy, scarce == Scarce::Workers);
                    let since = session.hold(frame, now.mono);
                    let due = Some(since.after_ms(wait_ms));
                    self.node.waits.keep(id, due, Wait::Stalled(scarce));
                    break;
                }
                Err(Stop::Until { need, wait_ms }) => {
                    let since = session.hold(frame, now.mono);
                    self.node.waits.hold(id, Some(since.after_ms(wait_ms)), need);
                    break;
                }
                Err(Stop::AtLeader(leader)) => {
                    let ctx = TurnContext { request: sender, ..context(now, out) };
                    self.node.controller.forward_to(&mut self.node.peers, &ctx, leader, id, &frame);
                    session.stalled_since = None;
                }
                Err(Stop::Elsewhere) => {
                    let ctx = TurnContext { request: sender, ..context(now, out) };
                    if self.node.controller.forward_request(
                        &self.node.replicas,
                        &mut self.node.peers,
                        &ctx,
                        id,
                        &frame,
                    ) {
                        session.stalled_since = None;
                    } else if stalled_ms > LEADERLESS_MS_MAX
                        || self.node.replicas.health.is_cut_off() && stalled_ms > CUT_OFF_MS_MAX
                    {
                        let why =
                            "the request needs the controller, and the cluster currently has none";
                        refuse(session, Some(&frame), why.into(), out);
                        break;
                    } else {
                        session.hold(frame, now.mono);
                        let need = Need::Told { log: LogId::METADATA };
                        self.node.waits.hold(id, Some(now.mono.after_ms(LEADERLESS_MS)), need);
                        break;
                    }
                }
                Err(Stop::Close(why)) => {
                    refuse(session, Some(&frame), why, out);
                    break;
                }
            }
            self.answer(now, out);
        }
        self.steer(now.mono, conn, out);
    }

    /// Whether a connection is a client's, and not another node's.
    pub fn is_client(&self, conn: ConnId) -> bool {
        self.sessions.contains_key(&conn)
    }

    /// Hands the node's answers to their sessions. A session that has got room again is taken up in the same step.
    fn answer(&mut self, now: Now, out: &mut Outbox) {
        if self.node.waits.replies_mut().is_empty() {
            return;
        }
        self.charge(now);
        self.add_token_hmacs(out);
        let (sessions, requests) = (&mut self.sessions, &mut self.requests);
        let mut done = |key, since| requests.add(key, now.mono - since);
        let mut of_peers = Vec::new();
        for (id, reply) in self.node.waits.take_replies() {
            let Some(session) = sessions.get_mut(&id.conn) else {
                of_peers.push((id, reply));
                continue;
            };
            match reply {
                Reply::Answer(body) => session.answer(id.seq, Some(body), &mut out.net, &mut done),
                Reply::Silence => session.answer(id.seq, None, &mut out.net, &mut done),
                Reply::Close(why) => refuse(session, None, why, out),
            }
            self.node.replicas.sending.on_response(id, session.unsent());
            self.node.coordinators.awaited_offsets.on_response(now.mono, id.conn);
            self.ready.insert(id.conn);
        }
        for (id, reply) in of_peers {
            self.node.controller.respond_to_peer(&mut self.node.peers, id, reply);
        }
    }

    /// Serves the requests that other nodes have passed on.
    fn serve_peers(&mut self, now: Now, out: &mut Outbox) {
        for asked in self.node.controller.take_forwarded() {
            // A node that has lost its directory would answer from empty metadata.
            if !matches!(self.node.stage(), Stage::Serving | Stage::Draining)
                || self.node.replicas.is_finishing(&self.node.local)
            {
                self.node.controller.decline(&mut self.node.peers, asked);
                continue;
            }
            let ForwardedRequest { id, listener, host, principal, groups, request: frame, .. } =
                asked.clone();
            let request_context = RequestContext {
                bytes: frame.len(),
                client: Client { host, ..Client::default() },
                principal,
                groups,
                origin: entry::origin(&frame),
                listener: ListenerId(listener),
                is_forwarded: true,
                ..RequestContext::default()
            };
            let mut ctx = TurnContext { request: request_context, ..context(now, out) };
            let before = audit::drafted_end(&self.node);
            let mut served = request(&mut self.node, &mut ctx, id, &frame);
            if matches!(served, Err(Stop::Until { .. }))
                && !self.node.controller.will_resend(&self.node.peers, id)
            {
                // An older node cannot retry, so respond as if the wait had timed out.
                ctx.request.stalled_ms = u64::from(u32::MAX);
                served = request(&mut self.node, &mut ctx, id, &frame);
            }
            let before = mutant!(U01, before, sordini_log::Offset(u64::MAX));
            self.audit.changes(&self.node, &mut ctx, (id.conn, &frame), before);
            self.report_denials(&mut ctx, (id.conn, &frame), &served);
            match served {
                Ok((call, served)) => self.node.replicas.partitions.complete_request(
                    &mut self.node.waits,
                    call,
                    served,
                ),
                Err(Stop::Close(why)) => self.node.waits.respond(id, Reply::Close(why)),
                Err(_) => self.node.controller.decline(&mut self.node.peers, asked),
            }
        }
    }

    /// Takes up the requests that have waited long enough, and, if there is room, the others: first
    /// those that were taken and wait for nothing else any more, then in the order in which they
    /// came.
    fn serve_stalled(&mut self, now: Now, out: &mut Outbox) {
        let Node { replicas, local, peers, waits, .. } = &mut self.node;
        if replicas.validation.has_held() {
            replicas.resume_appends(local, peers, waits, &mut context(now, out));
        }
        self.answer(now, out);
        let waits = &mut self.node.waits;
        for conn in waits.take_timed_out().into_iter().chain(waits.again()) {
            self.serve(now, conn, out);
        }
        while let Some(id) = self.node.waits.first_for(Scarce::Room)
            && self.node.room() != Room::Full
        {
            self.serve_again(now, id, Scarce::Room, out);
        }
        while !self.node.replicas.validation.is_full(&self.node.local.limits) {
            let Some(id) = self.node.waits.first_for(Scarce::Workers) else { break };
            self.serve_again(now, id, Scarce::Workers, out);
        }
    }

    /// Takes up the request that has waited longest.
    fn serve_again(&mut self, now: Now, id: RequestId, scarce: Scarce, out: &mut Outbox) {
        self.node.waits.take(id);
        self.serve(now, id.conn, out);
        // One that found too little stays the first; a later one of its connection is the last.
        self.node.waits.stay_first(scarce, id);
    }

    /// Everything that follows from an event: answers, and who can go on because of them.
    fn settle(&mut self, now: Now, out: &mut Outbox) {
        self.dismiss(now.mono, out);
        self.let_go(now.mono);
        while let Some(conn) = self.logins.next() {
            self.serve(now, conn, out);
        }
        loop {
            if self.node.coordinators.has_pending_messages() {
                self.node.deliver_messages(&mut context(now, out));
            }
            self.serve_peers(now, out);
            self.answer(now, out);
            self.serve_stalled(now, out);
            while let Some(conn) = self.ready.pop_first() {
                let is_stalled = self.sessions.get(&conn).is_some_and(Session::is_stalled);
                // One that waits for nothing any more is only held up by answers not taken.
                if !is_stalled || !self.node.waits.has_stalled(conn) {
                    self.serve(now, conn, out);
                }
            }
            if !self.node.coordinators.has_messages() {
                break;
            }
        }
        self.wake_hung_producers(now.mono, out);
        self.admit_requests(now.mono, out);
        if !self.listening_to_peers && self.node.replicas.speaks_to_peers(&self.node.local) {
            self.listening_to_peers = true;
            out.net.push(NetOp::ListenToPeers);
        }
        if self.node.stage() == Stage::Serving {
            self.node.apply_dynamic_settings(out);
        }
        if !self.listening && self.node.stage() == Stage::Serving {
            self.listening = true;
            out.net.push(NetOp::Listen);
        }
        if !self.deaf && self.node.stage() == Stage::Draining {
            self.deaf = true;
            out.net.push(NetOp::Deafen);
        }
        self.report_end(now, out);
    }

    /// Says once that nothing is under way any more.
    fn report_end(&mut self, now: Now, out: &mut Outbox) {
        if self.node.stage() != Stage::Draining || self.drained {
            return;
        }
        if !self.node.replicas.is_quiet(&self.node.waits) {
            // A deadline in the past would keep the loop busy.
            self.unread_until = self.unread_until.filter(|until| now.mono < *until);
            return;
        }
        let until = *self.unread_until.get_or_insert(now.mono.after_ms(UNREAD_MS_MAX));
        let owed = self.sessions.values().any(|s| !s.is_closing() && s.unsent() > 0);
        if !owed || until <= now.mono {
            (self.drained, self.unread_until) = (true, None);
            let conns: Vec<ConnId> = self.sessions.keys().copied().collect();
            for conn in conns {
                let session = self.sessions.get_mut(&conn).expect("listed above");
                session.close(CloseReason::Shutdown, &mut out.net);
            }
            out.facts.push(Fact::Drained);
        }
    }

    fn closed(&mut self, now: Now, conn: ConnId, out: &mut Outbox) {
        if self.sessions.get_mut(&conn).is_some_and(Session::abandon) {
            let sent = out.net.len();
            self.serve(now, conn, out);
            out.net.extract_if(sent.., |op| is_for(op, conn)).for_each(drop);
        }
        self.charge_unanswered(now.mono, conn);
        if let Some(session) = self.sessions.remove(&conn) {
            self.reading.forget(&session);
            if let Some(until) = session.held_until() {
                self.held_back.remove(&(until, conn));
            }
        }
        self.ready.remove(&conn);
        self.audit.forget(conn);
        self.node.forget(conn);
    }
}

fn is_for(op: &NetOp, closed: ConnId) -> bool {
    use NetOp::{Close, Expect, ReadOff, ReadOn, Send};
    matches!(op, Send { conn, .. } | Close { conn, .. } | Expect { conn, .. } | ReadOff { conn } | ReadOn { conn } if *conn == closed)
}

/// What a step lends that serves no request.
fn context(now: Now, out: &mut Outbox) -> TurnContext<'_> {
    let Outbox { disk, jobs, facts, .. } = out;
    TurnContext { now, disk, jobs, facts, request: RequestContext::default() }
}

/// Ends a connection because of what came over it, and says so.
fn refuse(session: &mut Session, request: Option<&Bytes>, why: String, out: &mut Outbox) {
    let what = session.complain(request, &why);
    out.facts.push(Fact::Client { conn: session.conn, what });
    session.close(CloseReason::Refused(why), &mut out.net);
}

/// Serves one request.
fn request(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    id: RequestId,
    frame: &Bytes,
) -> Result<(Call, Served), Stop> {
    let Head { key, version, correlation } = api::peek(frame)?;
    let call = Call { id, key, version, correlation };
    let Some(row) = api::row(key) else {
        return Err(Stop::Close(format!("unsupported API key {key}")));
    };
    if !row.versions.contains(&version) {
        if key == api_versions::KEY {
            return Ok((Call { version: 0, ..call }, api_versions::refuse()));
        }
        let (name, first, last) = (row.name, row.versions.start(), row.versions.end());
        let why = format!("expected {name} version {first} to {last}, got {version}");
        return Err(Stop::Close(why));
    }
    let mut body = Reader::new(frame.clone());
    let header = request_header_version(ApiKey(key), version).expect("a row of the table");
    ctx.request.client.id = RequestHeader::decode(&mut body, header)?.client_id.unwrap_or_default();
    ctx.request.asks = row.asks;
    body.limit_request(node.coordinators.request_items_max(&node.replicas.metadata, key));
    let mut served = (row.serve)(node, ctx, call, body)?;
    if let Served::Answer { needs, .. } = &mut served {
        node.replicas.read_index.confirm_reads(
            &mut node.replicas.partitions,
            &mut node.peers,
            ctx,
            needs,
        );
    }
    Ok((call, served))
}

impl Machine for Shard {
    fn step(&mut self, now: Now, event: Event, out: &mut Outbox) {
        self.audit.begin_turn();
        let mut ctx = context(now, out);
        match event {
            Event::Boot => self.node.boot(&mut ctx),
            Event::Disk(completion) => self.node.disk(&mut ctx, completion),
            Event::Checked { log, number, result } => {
                self.node.checked(&mut ctx, (log, number), result)
            }
            Event::Compacted { number, output } => self.node.compacted(&mut ctx, number, output),
            Event::Tick => self.node.tick(&mut ctx),
            Event::Store(completion) => self.node.on_store(&mut ctx, *completion),
            Event::Source(completion) => self.node.on_source(now.mono, *completion),
            Event::Secrets(renewal) => self.node.renew_secrets(*renewal),
            Event::Checkpoint => self.node.want_checkpoint(),
            Event::DiskSize(bytes) => self.node.set_disk_size(bytes),
            Event::FileFailed { log, generation, slice, error } => {
                self.node.file_failed(&mut ctx, (log, generation), &slice, error);
            }
            Event::Shutdown => self.node.shut_down(&mut ctx),
            Event::Opened { conn, listener: ListenerId::PEERS, .. } => {
                self.node.peer_accepted(conn)
            }
            Event::Dialled { node, lane, conn } => self.node.dialled(&ctx, (node, lane), conn),
            Event::Opened { conn, listener, peer } => {
                let mut session = Session::new(conn, listener, peer, self.node.limits());
                session.accepted = now.mono;
                if listener == ListenerId::OWN {
                    let is_audit = peer.ip() == crate::audit::WRITER_HOST;
                    session.principal =
                        if is_audit { crate::audit::WRITER } else { Principal::PROGRAM };
                } else if self.node.config().sasl(listener).is_some() {
                    session.guard();
                }
                self.sessions.insert(conn, session);
                self.count_connection(now, conn);
            }
            Event::Keys { listener, keys } => match Keys::read(&keys) {
                Ok(keys) => self.node.clients.accounts.trust(listener, keys),
                Err(why) => {
                    let key = "sasl.oauthbearer.jwks.endpoint.url";
                    out.facts
                        .push(Fact::Warning(format!("{key}: {why}; keeping the previous keys")));
                }
            },
            Event::Certified { conn, subject } => self.certified(conn, &subject, out),
            Event::Closed { conn, .. } if self.sessions.contains_key(&conn) => {
                self.closed(now, conn, out)
            }
            Event::Closed { conn, .. } => self.node.peer_closed(&mut ctx, conn),
            Event::Sent { conn, bytes } => match self.sessions.get_mut(&conn) {
                Some(session) => {
                    session.sent(bytes);
                    let replicas = &mut self.node.replicas;
                    replicas.sending.on_sent(&mut replicas.store, conn, bytes);
                    self.ready.insert(conn);
                }
                None => self.node.peers.sent(conn, bytes),
            },
            Event::Bytes { conn, bytes } => match self.sessions.get_mut(&conn) {
                Some(session) => {
                    session.push(bytes);
                    self.ready.insert(conn);
                }
                None => self.node.peer_sent(&mut ctx, conn, bytes),
            },
        }
        self.settle(now, out);
    }

    fn flush(&mut self, now: Now, out: &mut Outbox) {
        self.audit.begin_turn();
        let has_mirrors = !self.node.metadata().mirrors().mirrors.is_empty();
        let before =
            (has_mirrors && self.node.is_controller()).then(|| audit::drafted_end(&self.node));
        self.node.flush(&mut context(now, out));
        if let Some(before) = before {
            self.audit.mirrored_changes(&self.node, before);
        }
        self.settle(now, out);
        self.audit.end_turn(&self.node);
        self.logins.end_turn();
        self.node.replicas.validation.end_turn();
        self.node.replicas.assess_reserve(&self.node.peers);
        self.node.replicas.flush_store(&self.node.local, now.mono, out);
        self.node.flush_sources(out);
        if self.node.replicas.speaks_to_peers(&self.node.local) {
            self.node.peers.flush(now.mono, out);
        }
    }

    fn deadline(&self) -> Option<Mono> {
        let dismissal = self.dismissals.keys().next().map(|(at, _)| *at);
        let release = self.held_back.first().map(|(at, _)| *at);
        let (intake, logins) = (self.reading.deadline(), self.logins.deadline());
        let offsets = self.node.coordinators.awaited_offsets.deadline();
        [self.node.deadline(), dismissal, release, self.unread_until, intake, logins, offsets]
            .into_iter()
            .flatten()
            .min()
    }

    fn owes(&self, conn: ConnId) -> bool {
        self.sessions.get(&conn).is_some_and(|session| !session.is_quiet())
            || self.node.peers().speaker(conn).is_some()
    }

    fn confided(&mut self) -> Outcomes {
        self.node.confidence.noted()
    }

    fn expects_token(&self, conn: ConnId) -> bool {
        let stage = self.sessions.get(&conn).map(|session| &session.entry.stage);
        matches!(stage, Some(auth::entry::Stage::Telling { is_bare: true, .. }))
    }
}
