//! The body of a client: it connects, finds or makes its topic, sends what its load wants, waits so long and no longer,
//! and connects again.
//!
//! In a cluster it keeps a connection per broker and routes by [`Routes`]. The load gets responses
//! in the order of its requests, whichever broker answers first.
//!
//! After a retriable error it closes its connections, unless the load keeps them. Then it reads the
//! responses behind the error, backs off, and looks its routes up again.

use super::owed::Owed;
use super::store::Read;
use super::{Actor, Kind, World, WorldEvent};
use crate::chance::{Chance, Entity, Purpose};
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::ledger::{Ledger, TopicNo};
use crate::load::{Ask, Asked, ClientContext, Load, Outcome, Spec, wire};
use crate::routing::{Destination, Routes};
use bytes::{Bytes, BytesMut};
use sordini_btree::BTreeMap;
use sordini_core::seam::ConnId;
use sordini_wire::error::ErrorCode;
use sordini_wire::frame::FrameSplitter;
use sordini_wire::message::Message;
use sordini_wire::message::create_topics::{CreateTopicsRequest, CreateTopicsResponse};
use sordini_wire::message::describe_producers::DescribeProducersRequest;
use sordini_wire::message::fetch::FetchRequest;
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::primitive::Reader;
use std::collections::VecDeque;
use std::fmt;

/// Longest time that a client waits before it connects again, but for a millisecond.
pub const BACKOFF_MAX: Nanos = 400 * MS;

/// A request whose response the load has not seen yet.
#[derive(Clone, Debug)]
struct Pending {
    asked: Asked,
    conn: ConnId,
    /// When it was sent, or the last bytes of its response came.
    since: Nanos,
    response: Option<Bytes>,
    /// Of a route lookup: the request that waits for it.
    unrouted: Option<Box<Ask>>,
    /// The node that it was sent to, if that was a deposed coordinator.
    deposed: Option<u32>,
    read: Option<Read>,
}

/// A client.
#[derive(Debug)]
pub struct Client {
    /// Its number in the world.
    pub id: u32,
    /// Whether it begins new operations; without, only what was begun is finished.
    pub making: bool,
    /// Its number in all streams of chance.
    stream: u32,
    spec: Spec,
    /// Its bootstrap node; in a cluster it tries the next one after each failure.
    at: u32,
    load: Box<dyn Load>,
    topic: TopicNo,
    /// By node; empty while it backs off.
    conns: BTreeMap<u32, (ConnId, FrameSplitter)>,
    routes: Routes,
    correlation: i32,
    /// Requests without an answer, in order.
    waiting: VecDeque<Pending>,
    /// Whether the topic is known to be there.
    ready: bool,
    /// Whether the broker said that the topic is not there.
    missing: bool,
    /// Number of the next operation, and when it is due.
    next: (u32, Nanos),
    /// When it may connect again.
    connect_at: Nanos,
    /// Whether it reads the responses behind an error, and sends nothing.
    is_draining: bool,
    /// Whether it sends nothing before `connect_at`, although it has connections.
    is_backing_off: bool,
    /// Connections that were lost since the last answer: the next try comes later for each.
    losses: u32,
    /// It is cut off until then.
    pub cut_until: Nanos,
    /// The answer that the broker owes it, if it does.
    pub(super) owed: Option<Owed>,
    /// When it wakes next.
    wake_at: Nanos,
    arrivals: Chance,
    content: Chance,
    connecting: Chance,
}

impl Client {
    /// A client that has not connected.
    pub fn new(seed: u64, id: u32, stream: u32, spec: &Spec, topic: TopicNo) -> Client {
        let chance = |purpose| Chance::of(seed, Entity::Client(stream), purpose);
        let mut arrivals = chance(Purpose::Arrivals);
        let first = arrivals.exponential(spec.interval);
        Client {
            id,
            making: true,
            stream,
            spec: spec.clone(),
            at: spec.node,
            load: spec.load.fork(),
            topic,
            conns: BTreeMap::new(),
            routes: Routes::default(),
            correlation: 0,
            waiting: VecDeque::new(),
            // Whoever may not see the topic does not wait until it does.
            ready: spec.load.user().is_some() || spec.load.listener() > 0,
            missing: false,
            next: (0, first),
            connect_at: 0,
            is_draining: false,
            is_backing_off: false,
            losses: 0,
            cut_until: 0,
            owed: None,
            wake_at: Nanos::MAX,
            arrivals,
            content: chance(Purpose::Content),
            connecting: chance(Purpose::Connecting),
        }
    }

    /// The node that it connects to.
    pub fn node(&self) -> u32 {
        self.at
    }

    /// Whom its certificate names, if it has one.
    pub fn user(&self) -> Option<&'static str> {
        self.load.user()
    }

    /// The index of the listener that it connects to.
    pub fn listener(&self) -> u8 {
        self.load.listener()
    }

    /// Whether everything that it began is answered.
    pub fn is_finished(&self) -> bool {
        self.load.is_finished()
    }

    /// See [`Load::listens`].
    pub(super) fn listens(&self) -> bool {
        self.load.listens()
    }

    /// See [`Load::moves_leaders`].
    pub fn moves_leaders(&self) -> bool {
        self.load.moves_leaders()
    }

    /// Bytes that may be on their way to it, if not what is usual.
    pub fn window(&self) -> Option<u64> {
        self.spec.window
    }

    /// How long it takes to read a byte, ns. In the end everybody reads as fast as it comes.
    pub fn byte_ns(&self) -> Nanos {
        if self.making { self.spec.byte_ns } else { 0 }
    }

    /// Its bootstrap name leads to a copy of the first topic now. False if it cannot go on there.
    pub(super) fn change_cluster(&mut self, now: Nanos) -> bool {
        let is_idle = self.waiting.is_empty() && self.is_finished();
        self.waiting.clear();
        (self.conns, self.routes, self.owed) = (BTreeMap::new(), Routes::default(), None);
        (self.at, self.next.1, self.connect_at, self.wake_at) = (0, now, now, Nanos::MAX);
        is_idle && self.topic == TopicNo(0) && self.load.change_cluster()
    }

    /// The connection is gone; the client rests for a moment.
    fn disconnected(&mut self, now: Nanos) {
        self.routes.invalidate();
        self.waiting.clear();
        (self.is_draining, self.is_backing_off) = (false, !self.conns.is_empty());
        let backoff = (self.spec.backoff << self.losses.min(20)).min(BACKOFF_MAX);
        self.losses += 1;
        self.connect_at = now + MS + self.connecting.below(backoff);
    }

    /// When it has waited long enough for the first answer that is due.
    fn patience_ends(&self) -> Option<Nanos> {
        let Pending { since, asked, .. } = self.waiting.front()?;
        Some(since + self.spec.timeout + asked.patience)
    }

    /// The request whose answer lacks nothing any more, by what clients know, and the connection.
    pub(super) fn due(&self, ledger: &Ledger, now: Nanos) -> Option<(ConnId, Asked)> {
        let first = self.waiting.front().filter(|_| self.ready && self.load.listens())?;
        let is_due =
            first.unrouted.is_some() || self.load.is_due(ledger, self.topic, &first.asked, now);
        is_due.then_some((first.conn, first.asked))
    }

    /// When it wants to be woken, if nothing else happens.
    fn wants(&self) -> Option<Nanos> {
        let operation = self.making.then_some(self.next.1);
        let timeout = self.patience_ends();
        let connect = (self.conns.is_empty() || self.is_backing_off).then_some(self.connect_at);
        [operation, timeout, connect].into_iter().flatten().min()
    }

    /// The next response to handle. A client that keeps its connections also uses a new route while
    /// earlier requests still wait at the old broker.
    fn next_response(&mut self) -> Option<Pending> {
        let is_eager = self.load.keeps_connections();
        let is_route = |last: &mut Pending| last.unrouted.is_some() && last.response.is_some();
        let first = self.waiting.pop_front_if(|first| first.response.is_some());
        first.or_else(|| self.waiting.pop_back_if(|last| is_eager && is_route(last)))
    }

    /// What comes before the load may work: is the topic there, and if not, make it.
    fn opening(&mut self, world_topic: &str, partitions: i32, at: Nanos) -> Option<Ask> {
        if !self.waiting.is_empty() {
            return None;
        }
        self.correlation += 1;
        let correlation = self.correlation;
        if self.missing {
            let request = wire::create_topic(world_topic, partitions, 5000);
            let version = *self.content.pick(&[2, 4, 5, 7]);
            let frame = wire::framed(&request, version, correlation);
            let key = CreateTopicsRequest::API_KEY;
            let asked = Asked::new(key, version, correlation, 0, at);
            return Some(Ask { asked, frame, to: Destination::Any });
        }
        let request = wire::describe_topic(world_topic, self.content.odds(1, 4));
        let version = *self.content.pick(&[4, 8, 9, 12]);
        let frame = wire::framed(&request, version, correlation);
        let key = MetadataRequest::API_KEY;
        Some(Ask {
            asked: Asked::new(key, version, correlation, 0, at),
            frame,
            to: Destination::Any,
        })
    }

    fn opened(
        &mut self,
        asked: &Asked,
        body: &mut Reader,
        partitions: i32,
    ) -> Result<Outcome, Failure> {
        let code = match asked.key {
            CreateTopicsRequest::API_KEY => {
                let answer: CreateTopicsResponse = wire::decoded(body, asked.version)?;
                self.missing = false;
                answer.topics.first().map(|t| t.error_code)
            }
            _ => {
                let answer: MetadataResponse = wire::decoded(body, asked.version)?;
                let topic = answer.topics.first();
                self.missing = topic.is_some_and(|t| t.error_code == 3);
                self.ready = topic.is_some_and(|t| {
                    t.error_code == 0 && t.partitions.len() == partitions as usize
                });
                topic.map(|t| t.error_code)
            }
        };
        match code {
            // Done, not there yet, no leader yet, there already: the next step tells.
            Some(0 | 3 | 5 | 36) => Ok(Outcome::Step),
            Some(code @ (7 | 41 | 56)) => Ok(Outcome::Unknown(code)),
            code => Err(Failure::new("legal_answers", format!("{asked:?} returned {code:?}"))),
        }
    }
}

impl Clone for Client {
    fn clone(&self) -> Client {
        Client {
            load: self.load.fork(),
            spec: self.spec.clone(),
            conns: self.conns.clone(),
            routes: self.routes.clone(),
            waiting: self.waiting.clone(),
            arrivals: self.arrivals.clone(),
            content: self.content.clone(),
            connecting: self.connecting.clone(),
            ..*self
        }
    }
}

impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (id, waiting) = (self.id, self.waiting.len());
        let connected = if self.conns.is_empty() { "not connected" } else { "connected" };
        write!(f, "client {id} is {connected} and unfinished, with {waiting} requests in flight")
    }
}

impl World {
    /// The client looks at `at` what there is to do, unless it does so before.
    pub(super) fn wake_client(&mut self, id: u32, at: Nanos) {
        let client = &mut self.clients[id as usize];
        if at < client.wake_at {
            client.wake_at = at;
            self.heap.push(at, WorldEvent::Client { client: id });
        }
    }

    pub(super) fn client_wakes(&mut self, id: u32) {
        let client = &mut self.clients[id as usize];
        if client.wake_at != self.now || !self.lively {
            return; // it woke before, or has gone to sleep for good
        }
        client.wake_at = Nanos::MAX;
        client.is_backing_off &= self.now < client.connect_at;
        if client.conns.is_empty() && client.connect_at <= self.now {
            let node = client.at;
            self.connection(id, node);
        }
        self.begin_operations(id);
        self.send_requests(id);
        let client = &self.clients[id as usize];
        let expired = client.patience_ends().is_some_and(|at| self.now >= at);
        if expired {
            self.give_up(id);
        }
        self.rest(id);
    }

    /// Operations that are due begin.
    fn begin_operations(&mut self, id: u32) {
        let (now, seed, wall_ms) = (self.now, self.seed, self.wall_ms());
        let client = &mut self.clients[id as usize];
        while client.making && client.next.1 <= now {
            let (n, due) = client.next;
            client.next = (n + 1, due + client.arrivals.exponential(client.spec.interval));
            if client.spec.wants(n) {
                let who = Entity::Operation(client.stream, n);
                let mut chance = Chance::of(seed, who, Purpose::Content);
                let mut desk = desk(
                    &mut chance,
                    &mut self.ledger,
                    &mut client.correlation,
                    &mut client.routes,
                    (client.id, client.topic, now, wall_ms),
                );
                client.load.sample(&mut desk);
            }
        }
    }

    /// Everything that the client wants to send goes out.
    fn send_requests(&mut self, id: u32) {
        let wall_ms = self.wall_ms();
        if self.scenario.cluster {
            let walls = self.nodes.iter().map(|node| node.clock.wall(self.now).0);
            let (last, first) = (walls.clone().max().unwrap_or(0), walls.min().unwrap_or(0));
            self.ledger.clock_skew_ms = last.abs_diff(first);
        }
        loop {
            let client = &mut self.clients[id as usize];
            let is_routing = client.waiting.back().is_some_and(|last| last.unrouted.is_some());
            if client.conns.is_empty() || is_routing || client.is_draining || client.is_backing_off
            {
                return;
            }
            let ask = if client.ready {
                let mut desk = desk(
                    &mut client.content,
                    &mut self.ledger,
                    &mut client.correlation,
                    &mut client.routes,
                    (client.id, client.topic, self.now, wall_ms),
                );
                client.load.send(&mut desk)
            } else {
                let topic = &self.ledger.topics[usize::from(client.topic.0)];
                client.opening(&topic.name, topic.partitions, self.now)
            };
            let Some(ask) = ask else { return };
            if let Some(said) = self.said.as_mut().filter(|_| ask.asked.key >= 0) {
                said.hear(&ask.frame);
            }
            if client.routes.resolve(&ask.to).is_none()
                && let Some(lookup) = ask.to.lookup(client.correlation.wrapping_add(1), self.now)
            {
                client.correlation = lookup.asked.correlation;
                self.send_request(id, lookup, Some(Box::new(ask)));
            } else {
                self.send_request(id, ask, None);
            }
        }
    }

    /// Without a route, a request goes to the bootstrap node, which must refuse it properly.
    fn send_request(&mut self, id: u32, ask: Ask, unrouted: Option<Box<Ask>>) {
        let Ask { mut asked, frame, to } = ask;
        let client = &self.clients[id as usize];
        let node = client.routes.resolve(&to).unwrap_or(client.at);
        if let Destination::Leader(topic, index) | Destination::ReadReplica(topic, index) = &to {
            let served_by_followers = [FetchRequest::API_KEY, DescribeProducersRequest::API_KEY];
            asked.is_stale_fetch = served_by_followers.contains(&asked.key)
                && !self.is_current_leader(node, topic, *index);
        }
        let conn = self.connection(id, node);
        if !asked.is_silent {
            let deposed = self.is_deposed_coordinator(node, &to).then_some(node);
            let (since, read) = (self.now, self.note_read(node, &asked, &frame));
            let pending = Pending { asked, conn, since, response: None, unrouted, deposed, read };
            self.clients[id as usize].waiting.push_back(pending);
        }
        self.tell_as(Kind::Ask, Actor::Client(id), || {
            let to = if to == Destination::Any { String::new() } else { format!(", to {to}") };
            format!("sends {asked:?}, {} bytes{to}", frame.len())
        });
        self.transmit(conn, frame);
    }

    /// The client's connection to a node, opened if need be.
    fn connection(&mut self, id: u32, node: u32) -> ConnId {
        if let Some((conn, _)) = self.clients[id as usize].conns.get(&node) {
            return *conn;
        }
        let conn = self.connect(Some(id), node);
        self.clients[id as usize].conns.insert(node, (conn, FrameSplitter::default()));
        conn
    }

    /// Bytes arrived.
    pub(super) fn client_receives(
        &mut self,
        id: u32,
        conn: ConnId,
        bytes: Bytes,
    ) -> Result<(), Failure> {
        if !self.lively {
            return Ok(());
        }
        let client = &mut self.clients[id as usize];
        // In a cluster, lookups succeed throughout an election: only progress ends the backoff.
        if !self.scenario.cluster {
            client.losses = 0;
        }
        if client.ready && !client.load.listens() {
            client.waiting.clear();
            return Ok(());
        }
        let link = self.links.find(conn).expect("bytes came over it");
        let (_, splitter) = client.conns.get_mut(&link.node).expect("the client holds it");
        splitter.push(bytes.try_into_mut().unwrap_or_else(|bytes| BytesMut::from(&bytes[..])));
        let open = client.waiting.iter_mut().filter(|p| p.conn == conn && p.response.is_none());
        let mut open = open.peekable();
        // An answer that trickles through a narrow window is not one that does not come.
        if let Some(first) = open.peek_mut() {
            first.since = self.now;
        }
        let broken = |e: &dyn fmt::Display| Failure::new("wire", format!("client {id}: {e}"));
        while let Some(frame) = splitter.next_frame().map_err(|e| broken(&e))? {
            let pending = open.next().ok_or_else(|| broken(&"an unexpected response"))?;
            pending.asked.accepted = link.accepted;
            pending.response = Some(frame.freeze());
        }
        self.handle_responses(id)?;
        self.send_requests(id);
        self.rest(id);
        Ok(())
    }

    fn handle_responses(&mut self, id: u32) -> Result<(), Failure> {
        while let Some(Pending { asked, response: Some(frame), unrouted, deposed, read, .. }) =
            self.clients[id as usize].next_response()
        {
            let mut body = wire::opened(frame, &asked)?;
            if let Some(ask) = unrouted {
                self.clients[id as usize].routes.update(&ask.to, &asked, &mut body)?;
                self.send_request(id, *ask, None);
                continue;
            }
            let outcome = self.understand(id, &asked, read.as_ref(), &mut body)?;
            deposed.map_or(Ok(()), |node| self.judge_deposed(node, &asked, outcome))?;
            let client = &mut self.clients[id as usize];
            match outcome {
                // Without an error, the load has dropped the response on purpose.
                Outcome::Unknown(code)
                    if code != 0 && client.ready && client.load.keeps_connections() =>
                {
                    client.is_draining = true
                }
                Outcome::Unknown(_) => self.give_up(id),
                Outcome::Success | Outcome::Refused(_) => client.losses = 0,
                Outcome::Step => {}
            }
        }
        let client = &self.clients[id as usize];
        if client.is_draining && client.waiting.is_empty() {
            self.back_off(id);
        }
        Ok(())
    }

    fn understand(
        &mut self,
        id: u32,
        asked: &Asked,
        read: Option<&Read>,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let wall_ms = self.wall_ms();
        let client = &mut self.clients[id as usize];
        if !client.ready {
            let topic = &mut self.ledger.topics[usize::from(client.topic.0)];
            let outcome = client.opened(asked, body, topic.partitions)?;
            topic.known |= client.ready;
            return Ok(outcome);
        }
        let is_nearby = self.ledger.reads_nearby && asked.key == FetchRequest::API_KEY;
        self.ledger.is_stale_fetch = asked.is_stale_fetch || is_nearby;
        let mut desk = desk(
            &mut client.content,
            &mut self.ledger,
            &mut client.correlation,
            &mut client.routes,
            (client.id, client.topic, self.now, wall_ms),
        );
        let outcome = client.load.classify(&mut desk, asked, body)?;
        if body.remaining() > 0 {
            let what = format!("{} bytes follow the response to {asked:?}", body.remaining());
            return Err(Failure::new("wire", what));
        }
        self.judge_error(id, (asked, read), outcome)?;
        self.count_copies()?;
        self.ledger.tally.acked += u64::from(outcome == Outcome::Success);
        self.ledger.tally.refused += u64::from(matches!(outcome, Outcome::Refused(_)));
        let kind = match outcome {
            Outcome::Success => Kind::Ack,
            Outcome::Refused(_) => Kind::Refused,
            Outcome::Unknown(_) => Kind::Unknown,
            Outcome::Step => Kind::Note,
        };
        let diary = self.ledger.read_diary();
        self.tell_as(kind, Actor::Client(id), || {
            let outcome = match outcome {
                // Scripts measure outages by searching the log for this word.
                Outcome::Success => "Success".into(),
                Outcome::Refused(code) => format!("failed with {}", ErrorCode(code)),
                Outcome::Unknown(code) => format!("outcome unknown after {}", ErrorCode(code)),
                Outcome::Step => "response received".into(),
            };
            format!("{} #{}: {outcome}{diary}", api(asked.key), asked.correlation)
        });
        Ok(outcome)
    }

    /// One of the client's connections is gone. An idle one does not disturb requests on others.
    pub(super) fn connection_lost(&mut self, id: u32, conn: ConnId) {
        let client = &mut self.clients[id as usize];
        client.conns.retain(|_, (held, _)| *held != conn);
        let matters = |pending: &Pending| pending.conn == conn || pending.unrouted.is_some();
        if client.waiting.is_empty() || client.waiting.iter().any(matters) {
            self.give_up(id);
        }
    }

    /// The client closes its connections, and does not know what became of what it had asked.
    fn give_up(&mut self, id: u32) {
        for (conn, _) in std::mem::take(&mut self.clients[id as usize].conns).into_values() {
            self.hang_up(conn);
        }
        self.back_off(id);
    }

    /// The client waits before it retries, on the connections that it has left or on new ones.
    fn back_off(&mut self, id: u32) {
        let wall_ms = self.wall_ms();
        let nodes = self.scenario.nodes;
        let client = &mut self.clients[id as usize];
        client.disconnected(self.now);
        if self.scenario.cluster {
            client.at = (client.at + 1) % nodes;
        }
        let mut desk = desk(
            &mut client.content,
            &mut self.ledger,
            &mut client.correlation,
            &mut client.routes,
            (client.id, client.topic, self.now, wall_ms),
        );
        if client.conns.is_empty() {
            client.load.lost(&mut desk);
            self.tell_as(Kind::Unknown, Actor::Client(id), || "loses its connection".to_owned());
        } else {
            client.load.retry(&mut desk);
            self.tell_as(Kind::Note, Actor::Client(id), || "backs off".to_owned());
        }
        self.rest(id);
    }

    fn rest(&mut self, id: u32) {
        if let Some(at) = self.clients[id as usize].wants() {
            self.wake_client(id, at.max(self.now + 1));
        }
    }
}

/// The name of an API.
fn api(key: i16) -> &'static str {
    sordini_core::api::row(key).map_or("unknown", |row| row.name)
}

fn desk<'a>(
    chance: &'a mut Chance,
    ledger: &'a mut Ledger,
    correlation: &'a mut i32,
    routes: &'a mut Routes,
    (client, topic, now, wall_ms): (u32, TopicNo, Nanos, i64),
) -> ClientContext<'a> {
    ClientContext { client, topic, now, wall_ms, chance, ledger, correlation, routes }
}
