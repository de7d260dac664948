//! Wraps the broker's machine to intercept requests and responses.
//!
//! A connection keeps its order: a delayed request or response holds up later ones, and an injected
//! error waits for earlier responses. The broker counts the bytes that clients have received, so
//! they are reported as if each client had received the broker's own response.

use super::fault::{Effect, When};
use super::registry::{FaultRegistry, IncomingRequest};
use super::responses;
use crate::monitor::SERVICE_HOST;
use crate::report::HasShard;
use bytes::{BufMut, Bytes, BytesMut};
use sordini_core::Shard;
use sordini_core::metadata::TopicId;
use sordini_core::seam::{
    Body, CloseReason, ConnId, Event, Fact, Machine, Mono, NetOp, Now, Outbox, Part,
};
use sordini_wire::api::{ApiKey, request_header_version};
use sordini_wire::frame::FrameSplitter;
use sordini_wire::message::Message;
use sordini_wire::message::header::RequestHeader;
use sordini_wire::primitive::{Reader, Str};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// A shard with fault injection.
pub struct FaultyMachine {
    shard: Shard,
    registry: Arc<FaultRegistry>,
    request_bytes_max: u32,
    conns: BTreeMap<ConnId, Conn>,
    /// The connections of the console and the schema registry, which faults and the log ignore.
    services: BTreeSet<ConnId>,
}

impl HasShard for FaultyMachine {
    fn shard(&self) -> &Shard {
        &self.shard
    }
}

/// A client's connection.
struct Conn {
    splitter: FrameSplitter,
    /// Requests not yet passed to the broker, oldest first.
    requests: VecDeque<Request>,
    /// Expected responses, in request order.
    expected: VecDeque<Expected>,
    /// Responses not yet sent, oldest first.
    responses: VecDeque<Response>,
    /// Responses being written to the socket.
    writing: VecDeque<Writing>,
    /// The topics of its fetch session, since an incremental fetch may name none.
    fetched: BTreeSet<Str>,
    /// All traffic is dropped, though the connection may be open.
    is_muted: bool,
}

/// A request and its due time.
struct Request {
    due: Mono,
    frame: BytesMut,
    /// `None` if the request has no response.
    expected: Option<Expected>,
}

/// What a fault does to a response.
enum Interference {
    /// Replaces it with this frame.
    Replace(Bytes),
    /// Delays it.
    Delay(Duration),
    /// Closes the connection; with `cut`, after half of the response.
    End { cut: bool },
    /// Drops it and all later ones.
    Silence,
}

enum Expected {
    /// A response from the broker.
    Broker(Option<Interference>),
    /// An injected error; the broker never sees the request.
    Injected(Bytes),
}

struct Response {
    due: Mono,
    body: Body,
    /// The size of the broker's own response.
    counts: u64,
}

/// A response being written.
struct Writing {
    left: u64,
    /// The size to report to the broker at the end; `None` to report bytes as they go.
    counts: Option<u64>,
}

impl Machine for FaultyMachine {
    fn step(&mut self, now: Now, event: Event, out: &mut Outbox) {
        if self.registry.is_crash_pending() {
            return out.facts.push(Fact::Fatal("injected crash".into()));
        }
        let now = self.observe(now);
        if let Some((by, done)) = self.registry.take_age() {
            // Let the broker see a changed disk first.
            self.forward(now, Event::Tick, out);
            let before = out.net.len();
            self.shard.age(now, by, out);
            self.intercept(now, before, out);
            let _ = done.send(()); // the requester may be gone
        }
        match event {
            Event::Opened { conn, peer, .. } if peer.ip() == SERVICE_HOST => {
                self.services.insert(conn);
                self.forward(now, event, out);
            }
            Event::Bytes { conn, .. } | Event::Sent { conn, .. }
                if self.services.contains(&conn) =>
            {
                self.forward(now, event, out);
            }
            Event::Opened { conn, .. } => {
                self.conns.insert(conn, Conn::new(self.request_bytes_max));
                self.forward(now, event, out);
            }
            Event::Closed { conn, .. } => {
                self.conns.remove(&conn);
                self.services.remove(&conn);
                self.forward(now, event, out);
            }
            Event::Bytes { conn, bytes } => self.take(now, conn, bytes, out),
            Event::Sent { conn, bytes } => {
                let Some(client) = self.conns.get_mut(&conn) else { return };
                let bytes = client.sent(bytes);
                if bytes > 0 {
                    self.forward(now, Event::Sent { conn, bytes }, out);
                }
            }
            other => self.forward(now, other, out),
        }
        self.release(now, out);
    }

    fn flush(&mut self, now: Now, out: &mut Outbox) {
        let now = self.observe(now);
        let before = out.net.len();
        self.shard.flush(now, out);
        self.intercept(now, before, out);
    }

    fn deadline(&self) -> Option<Mono> {
        let late = self.conns.values().flat_map(|conn| {
            let request = conn.requests.front().map(|request| request.due);
            request.into_iter().chain(conn.responses.front().map(|response| response.due))
        });
        late.chain(self.shard.deadline()).chain(self.registry.deadline()).min()
    }

    fn owes(&self, conn: ConnId) -> bool {
        let is_late = |conn: &Conn| !conn.requests.is_empty() || !conn.responses.is_empty();
        self.shard.owes(conn) || self.conns.get(&conn).is_some_and(is_late)
    }
}

impl FaultyMachine {
    /// Wraps a shard that has not booted.
    pub fn new(
        shard: Shard,
        registry: Arc<FaultRegistry>,
        request_bytes_max: u32,
    ) -> FaultyMachine {
        let (conns, services) = Default::default();
        FaultyMachine { shard, registry, request_bytes_max, conns, services }
    }

    /// Applies an injected full disk.
    fn observe(&self, now: Now) -> Now {
        match self.registry.disk_behavior().is_full {
            true => Now { disk_free: 0, ..now },
            false => now,
        }
    }

    /// Passes an event to the broker and intercepts its responses.
    fn forward(&mut self, now: Now, event: Event, out: &mut Outbox) {
        let before = out.net.len();
        self.shard.step(now, event, out);
        self.intercept(now, before, out);
    }

    /// Intercepts the responses in the outbox from index `before`.
    fn intercept(&mut self, now: Now, before: usize, out: &mut Outbox) {
        let new: Vec<NetOp> = out.net.drain(before..).collect();
        for op in new {
            match op {
                NetOp::Send { conn, body } if !self.services.contains(&conn) => {
                    self.on_response(now, conn, body, out);
                }
                other => out.net.push(other),
            }
        }
    }

    /// Splits a client's bytes into requests.
    fn take(&mut self, now: Now, conn: ConnId, bytes: BytesMut, out: &mut Outbox) {
        let Some(client) = self.conns.get_mut(&conn).filter(|client| !client.is_muted) else {
            return;
        };
        client.splitter.push(bytes);
        loop {
            let Some(client) = self.conns.get_mut(&conn).filter(|client| !client.is_muted) else {
                return;
            };
            match client.splitter.next_frame() {
                Ok(Some(frame)) => self.on_request(now, conn, frame, out),
                Ok(None) => return,
                Err(error) => {
                    client.is_muted = true;
                    out.net
                        .push(NetOp::Close { conn, why: CloseReason::Refused(error.to_string()) });
                    return;
                }
            }
        }
    }

    /// Applies the faults to a complete request.
    fn on_request(&mut self, now: Now, conn: ConnId, frame: BytesMut, out: &mut Outbox) {
        let client = self.conns.get_mut(&conn).expect("the caller has looked");
        let mut request = Request { due: now.mono, frame, expected: Some(Expected::Broker(None)) };
        // The broker itself rejects a malformed request.
        if let Some((header, body)) = read(&request.frame) {
            let (key, version) = (ApiKey(header.request_api_key), header.request_api_version);
            let subject = responses::subject(key, version, &body);
            let is_read = subject.is_ok();
            let mut subject = subject.unwrap_or_default();
            let topics = self.shard.node().metadata();
            let ids = std::mem::take(&mut subject.ids).into_iter();
            let names = ids.filter_map(|id| topics.topic_by_id(TopicId::from(id)));
            subject.topics.extend(names.map(|topic| Str::from(&*topic.name)));
            if key == ApiKey::FETCH {
                client.fetched.extend(subject.topics.iter().map(Str::detached));
                subject.topics = client.fetched.iter().cloned().collect();
            }
            if subject.has_no_response {
                request.expected = None;
            }
            let client_id = header.client_id.unwrap_or_default();
            let seen = IncomingRequest { client: &client_id, key, version, subject: &subject };
            let call = (key, version, header.correlation_id);
            let inject =
                |code| responses::error_response(call, &body, code).expect("it was read before");
            match self.registry.decide(now.mono, &seen).filter(|_| is_read) {
                None => {}
                Some((When::Before, Effect::Delay(late))) => request.due = now.mono + late,
                Some((When::Before, Effect::Silence)) => return client.is_muted = true,
                // With acks=0, a closed connection is the only error signal.
                Some((When::Before, Effect::Error(_))) if subject.has_no_response => {
                    return client.end(conn, out);
                }
                Some((When::Before, Effect::Error(code))) => {
                    request.expected = Some(Expected::Injected(inject(code)));
                }
                Some((When::Before, Effect::Disconnect | Effect::Cut)) => {
                    return client.end(conn, out);
                }
                Some((When::After, effect)) => {
                    let interference = match effect {
                        Effect::Error(code) => Interference::Replace(inject(code)),
                        Effect::Delay(late) => Interference::Delay(late),
                        Effect::Disconnect => Interference::End { cut: false },
                        Effect::Cut => Interference::End { cut: true },
                        Effect::Silence => Interference::Silence,
                    };
                    request.expected =
                        request.expected.map(|_| Expected::Broker(Some(interference)));
                }
            }
        }
        client.requests.push_back(request);
    }

    /// Forwards the requests and responses that are due.
    fn release(&mut self, now: Now, out: &mut Outbox) {
        let due: Vec<ConnId> = (self.conns.iter())
            .filter(|(_, client)| client.is_due(now.mono))
            .map(|(conn, _)| *conn)
            .collect();
        for conn in due {
            while let Some(client) = self.conns.get_mut(&conn)
                && let Some(request) = client.requests.pop_front_if(|r| r.due <= now.mono)
            {
                match request.expected {
                    Some(Expected::Injected(frame)) => {
                        client.expected.push_back(Expected::Injected(frame))
                    }
                    expected => {
                        client.expected.extend(expected);
                        let mut bytes = BytesMut::with_capacity(4 + request.frame.len());
                        bytes.put_u32(request.frame.len() as u32);
                        bytes.extend_from_slice(&request.frame);
                        self.forward(now, Event::Bytes { conn, bytes }, out);
                    }
                }
            }
            if let Some(client) = self.conns.get_mut(&conn) {
                client.queue_injected(now.mono);
                client.send(now.mono, conn, out);
            }
        }
    }

    /// Handles the broker's response to its oldest request.
    fn on_response(&mut self, now: Now, conn: ConnId, body: Body, out: &mut Outbox) {
        let Some(client) = self.conns.get_mut(&conn) else { return };
        client.queue_injected(now.mono);
        let interference = match client.expected.pop_front() {
            Some(Expected::Broker(interference)) => interference,
            Some(Expected::Injected(_)) => unreachable!("what was made up has left"),
            None => None, // the broker is rejecting something that was not a request
        };
        let mut response = Response { due: now.mono, counts: body.len(), body };
        match interference {
            None => {}
            Some(Interference::Replace(frame)) => response.body = frame.into(),
            Some(Interference::Delay(late)) => response.due = now.mono + late,
            Some(Interference::Silence) => client.is_muted = true,
            Some(Interference::End { cut }) => {
                if cut {
                    client.send(now.mono, conn, out);
                    out.net.push(NetOp::Send { conn, body: half(&response.body) });
                }
                return client.end(conn, out);
            }
        }
        client.responses.push_back(response);
        client.queue_injected(now.mono);
        client.send(now.mono, conn, out);
    }
}

impl Conn {
    fn new(request_bytes_max: u32) -> Conn {
        Conn {
            splitter: FrameSplitter::new(request_bytes_max),
            requests: VecDeque::new(),
            expected: VecDeque::new(),
            responses: VecDeque::new(),
            writing: VecDeque::new(),
            fetched: BTreeSet::new(),
            is_muted: false,
        }
    }

    fn is_due(&self, now: Mono) -> bool {
        self.requests.front().is_some_and(|request| request.due <= now)
            || self.responses.front().is_some_and(|response| response.due <= now)
            || matches!(self.expected.front(), Some(Expected::Injected(_)))
    }

    /// Queues the injected errors that no earlier response holds up.
    fn queue_injected(&mut self, now: Mono) {
        while let Some(Expected::Injected(frame)) =
            self.expected.pop_front_if(|expected| matches!(expected, Expected::Injected(_)))
        {
            self.responses.push_back(Response { due: now, body: frame.into(), counts: 0 });
        }
    }

    /// Sends the responses that are due.
    fn send(&mut self, now: Mono, conn: ConnId, out: &mut Outbox) {
        while !self.is_muted
            && let Some(response) = self.responses.pop_front_if(|response| response.due <= now)
        {
            let left = response.body.len();
            let counts = (response.counts != left).then_some(response.counts);
            self.writing.push_back(Writing { left, counts });
            out.net.push(NetOp::Send { conn, body: response.body });
        }
    }

    /// Converts bytes written to the client into the count that the broker expects.
    fn sent(&mut self, mut bytes: u64) -> u64 {
        let mut counted = 0;
        while let Some(first) = self.writing.front_mut().filter(|_| bytes > 0) {
            let now = bytes.min(first.left);
            (bytes, first.left) = (bytes - now, first.left - now);
            counted += if first.counts.is_none() { now } else { 0 };
            if first.left == 0 {
                counted += first.counts.unwrap_or(0);
                self.writing.pop_front();
            }
        }
        counted
    }

    /// Closes the connection as a fault.
    fn end(&mut self, conn: ConnId, out: &mut Outbox) {
        self.is_muted = true;
        let why = CloseReason::Refused("injected fault".into());
        out.net.push(NetOp::Close { conn, why });
    }
}

/// The first half of a response's first in-memory part.
fn half(body: &Body) -> Body {
    match body.parts.first() {
        Some(Part::Memory(bytes)) => bytes.slice(..bytes.len() / 2).into(),
        _ => Body::default(),
    }
}

/// The header and body of a well-formed request.
fn read(frame: &BytesMut) -> Option<(RequestHeader, Bytes)> {
    let frame = Bytes::copy_from_slice(frame);
    let mut reader = Reader::new(frame.clone());
    let (key, version) = (reader.i16().ok()?, reader.i16().ok()?);
    let mut reader = Reader::new(frame.clone());
    let header = RequestHeader::decode(&mut reader, request_header_version(ApiKey(key), version)?);
    Some((header.ok()?, frame.slice(reader.position()..)))
}
