//! Wraps the broker's machine to intercept requests and responses.
//!
//! A connection keeps its order: a delayed request or response holds up later ones, and an injected
//! error waits for earlier responses. The broker counts the bytes that clients have received, so
//! they are reported as if each client had received the broker's own response.

use super::controlled::ControlledMachine;
use super::fault::{Effect, When};
use super::history::{Exchange, History, IncomingRequest};
use super::registry::FaultRegistry;
use super::responses;
use crate::report::HasShard;
use bytes::{BufMut, Bytes, BytesMut};
use sordini_core::Shard;
use sordini_core::metadata::TopicId;
use sordini_core::seam::{
    Body, CloseReason, ConnId, Event, ListenerId, Machine, Mono, NetOp, Now, Outbox, Part,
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
pub(super) struct FaultyMachine {
    inner: ControlledMachine,
    node: i32,
    registry: Arc<FaultRegistry>,
    history: Arc<History>,
    request_bytes_max: u32,
    /// Clients' connections. Faults and the log ignore those of peers and of this process.
    conns: BTreeMap<ConnId, Conn>,
}

impl HasShard for FaultyMachine {
    fn shard(&self) -> &Shard {
        self.inner.shard()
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
    Broker(Option<Exchange>, Option<Interference>),
    /// An injected error; the broker never sees the request.
    Injected(Exchange, Bytes),
}

struct Response {
    due: Mono,
    body: Body,
    /// The size of the broker's own response.
    counts: u64,
    exchange: Option<Exchange>,
}

/// A response being written.
struct Writing {
    left: u64,
    /// The size to report to the broker at the end; `None` to report bytes as they go.
    counts: Option<u64>,
}

impl Machine for FaultyMachine {
    fn step(&mut self, now: Now, event: Event, out: &mut Outbox) {
        match event {
            Event::Opened { conn, listener, .. }
                if ![ListenerId::OWN, ListenerId::PEERS].contains(&listener) =>
            {
                self.conns.insert(conn, Conn::new(self.request_bytes_max));
                self.forward(now, event, out);
            }
            Event::Closed { conn, .. } => {
                self.conns.remove(&conn);
                self.forward(now, event, out);
            }
            Event::Bytes { conn, bytes } if self.conns.contains_key(&conn) => {
                self.take(now, conn, bytes, out)
            }
            Event::Sent { conn, bytes } => {
                let bytes = self.conns.get_mut(&conn).map_or(bytes, |client| client.sent(bytes));
                if bytes > 0 {
                    self.forward(now, Event::Sent { conn, bytes }, out);
                }
            }
            other => self.forward(now, other, out),
        }
        self.release(now, out);
    }

    fn flush(&mut self, now: Now, out: &mut Outbox) {
        let before = out.net.len();
        self.inner.flush(now, out);
        self.intercept(now, before, out);
    }

    fn deadline(&self) -> Option<Mono> {
        let late = self.conns.values().flat_map(|conn| {
            let request = conn.requests.front().map(|request| request.due);
            request.into_iter().chain(conn.responses.front().map(|response| response.due))
        });
        late.chain(self.inner.deadline()).min()
    }

    fn owes(&self, conn: ConnId) -> bool {
        let is_late = |conn: &Conn| !conn.requests.is_empty() || !conn.responses.is_empty();
        self.inner.owes(conn) || self.conns.get(&conn).is_some_and(is_late)
    }
}

impl FaultyMachine {
    /// Wraps the machine of `node`, which has not booted.
    pub fn new(
        inner: ControlledMachine,
        node: i32,
        (registry, history): (Arc<FaultRegistry>, Arc<History>),
        request_bytes_max: u32,
    ) -> FaultyMachine {
        FaultyMachine { inner, node, registry, history, request_bytes_max, conns: BTreeMap::new() }
    }

    /// Passes an event to the broker and intercepts its responses.
    fn forward(&mut self, now: Now, event: Event, out: &mut Outbox) {
        let before = out.net.len();
        self.inner.step(now, event, out);
        self.intercept(now, before, out);
    }

    /// Intercepts the responses in the outbox from index `before`.
    fn intercept(&mut self, now: Now, before: usize, out: &mut Outbox) {
        let new: Vec<NetOp> = out.net.drain(before..).collect();
        for op in new {
            match op {
                NetOp::Send { conn, body } if self.conns.contains_key(&conn) => {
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
        let mut request =
            Request { due: now.mono, frame, expected: Some(Expected::Broker(None, None)) };
        // The broker itself rejects a malformed request.
        if let Some((header, body)) = read(&request.frame) {
            let (key, version) = (ApiKey(header.request_api_key), header.request_api_version);
            let subject = responses::subject(key, version, &body);
            let is_read = subject.is_ok();
            let mut subject = subject.unwrap_or_default();
            let topics = self.inner.shard().node().metadata();
            let ids = std::mem::take(&mut subject.ids).into_iter();
            let names = ids.filter_map(|id| topics.topic_by_id(TopicId::from(id)));
            subject.topics.extend(names.map(|topic| Str::from(&*topic.name)));
            if key == ApiKey::FETCH {
                client.fetched.extend(subject.topics.iter().map(Str::detached));
                subject.topics = client.fetched.iter().cloned().collect();
            }
            let client_id = header.client_id.unwrap_or_default();
            let seen = IncomingRequest {
                node: self.node,
                connection: conn.0,
                client: &client_id,
                key,
                version,
                subject: &subject,
            };
            let call = (key, version, header.correlation_id);
            let inject =
                |code| responses::error_response(call, &body, code).expect("it was read before");
            let mut exchange = self.history.request(&seen, &body, self.inner.shard());
            let hit = self.registry.decide(&seen).inspect(|(fault, _)| exchange.hit(*fault));
            let expected = match hit.map(|(_, effect)| effect).filter(|_| is_read) {
                None => Expected::Broker(Some(exchange), None),
                Some((When::Before, Effect::Delay(late))) => {
                    request.due = now.mono + late;
                    Expected::Broker(Some(exchange), None)
                }
                Some((When::Before, Effect::Silence)) => return client.is_muted = true,
                // With acks=0, a closed connection is the only error signal.
                Some((When::Before, Effect::Error(_))) if subject.has_no_response => {
                    return client.end(conn, out);
                }
                Some((When::Before, Effect::Error(code))) => {
                    Expected::Injected(exchange, inject(code))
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
                    Expected::Broker(Some(exchange), Some(interference))
                }
            };
            request.expected = (!subject.has_no_response).then_some(expected);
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
                    Some(injected @ Expected::Injected(..)) => client.expected.push_back(injected),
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
        let (mut exchange, interference) = match client.expected.pop_front() {
            Some(Expected::Broker(exchange, interference)) => (exchange, interference),
            Some(Expected::Injected(..)) => unreachable!("what was made up has left"),
            None => (None, None), // the broker is rejecting something that was not a request
        };
        exchange.iter_mut().for_each(|exchange| exchange.handled(&body, self.inner.shard()));
        let mut response = Response { due: now.mono, counts: body.len(), body, exchange };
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
            || matches!(self.expected.front(), Some(Expected::Injected(..)))
    }

    /// Queues the injected errors that no earlier response holds up.
    fn queue_injected(&mut self, now: Mono) {
        while let Some(Expected::Injected(exchange, frame)) =
            self.expected.pop_front_if(|expected| matches!(expected, Expected::Injected(..)))
        {
            self.responses.push_back(Response {
                due: now,
                body: frame.into(),
                counts: 0,
                exchange: Some(exchange),
            });
        }
    }

    /// Sends the responses that are due.
    fn send(&mut self, now: Mono, conn: ConnId, out: &mut Outbox) {
        while !self.is_muted
            && let Some(response) = self.responses.pop_front_if(|response| response.due <= now)
        {
            response.exchange.into_iter().for_each(|exchange| exchange.delivered(&response.body));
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
