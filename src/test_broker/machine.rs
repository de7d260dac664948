//! The broker's machine with faults around it: requests are looked at before the broker has them, and
//! answers before the client has them.
//!
//! A connection keeps its order. A request that is late holds up those behind it, and so does an
//! answer; an error that was made up waits for the answers before it. The broker counts the bytes
//! that its clients take; here they are counted as if each had taken the broker's own answer.

use super::answers;
use super::desk::{Desk, Seen};
use super::fault::{Deed, When};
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

/// See the module.
pub struct FaultyMachine {
    shard: Shard,
    desk: Arc<Desk>,
    request_bytes_max: u32,
    conns: BTreeMap<ConnId, Conn>,
}

/// A client's connection.
struct Conn {
    splitter: FrameSplitter,
    /// Requests that the broker does not have yet, oldest first.
    requests: VecDeque<Request>,
    /// Answers that are owed, in the order of their requests.
    owed: VecDeque<Owed>,
    /// Answers that have not left, oldest first.
    answers: VecDeque<Answer>,
    /// What is on its way to the client.
    taken: VecDeque<Taken>,
    /// Topics that its fetch session reads: a request that changes nothing names none.
    fetched: BTreeSet<Str>,
    /// Nothing comes or goes any more, though the connection may be open.
    is_mute: bool,
}

/// A request with what is to become of it.
struct Request {
    due: Mono,
    frame: BytesMut,
    /// None if nobody waits for an answer.
    owed: Option<Owed>,
}

/// What becomes of an answer.
enum Fate {
    /// The client has this frame instead.
    Instead(Bytes),
    /// It leaves so late.
    Late(Duration),
    /// The connection ends instead, and with `cut` in the middle of it.
    End { cut: bool },
    /// Nothing leaves.
    Silence,
}

enum Owed {
    /// The broker's answer.
    Broker(Option<Fate>),
    /// One that was made up; the broker does not know the request.
    Made(Bytes),
}

struct Answer {
    due: Mono,
    body: Body,
    /// What the broker counts for it.
    counts: u64,
}

/// Bytes on their way.
struct Taken {
    left: u64,
    /// What the broker is told once all have gone; none if it is told of each byte.
    counts: Option<u64>,
}

impl Machine for FaultyMachine {
    fn step(&mut self, now: Now, event: Event, out: &mut Outbox) {
        if self.desk.must_crash() {
            return out.facts.push(Fact::Fatal("a test ordered a crash".into()));
        }
        let now = self.see(now);
        if let Some((by, done)) = self.desk.take_age() {
            // It looks at its disk first, which may have changed.
            self.tell(now, Event::Tick, out);
            let before = out.net.len();
            self.shard.age(now, by, out);
            self.look_at(now, before, out);
            let _ = done.send(()); // who ordered it may have gone
        }
        match event {
            Event::Opened { conn, .. } => {
                self.conns.insert(conn, Conn::new(self.request_bytes_max));
                self.tell(now, event, out);
            }
            Event::Closed { conn, .. } => {
                self.conns.remove(&conn);
                self.tell(now, event, out);
            }
            Event::Bytes { conn, bytes } => self.take(now, conn, bytes, out),
            Event::Sent { conn, bytes } => {
                let Some(client) = self.conns.get_mut(&conn) else { return };
                let bytes = client.sent(bytes);
                if bytes > 0 {
                    self.tell(now, Event::Sent { conn, bytes }, out);
                }
            }
            other => self.tell(now, other, out),
        }
        self.release(now, out);
    }

    fn flush(&mut self, now: Now, out: &mut Outbox) {
        let now = self.see(now);
        let before = out.net.len();
        self.shard.flush(now, out);
        self.look_at(now, before, out);
    }

    fn deadline(&self) -> Option<Mono> {
        let late = self.conns.values().flat_map(|conn| {
            let request = conn.requests.front().map(|request| request.due);
            request.into_iter().chain(conn.answers.front().map(|answer| answer.due))
        });
        late.chain(self.shard.deadline()).chain(self.desk.deadline()).min()
    }

    fn owes(&self, conn: ConnId) -> bool {
        let is_late = |conn: &Conn| !conn.requests.is_empty() || !conn.answers.is_empty();
        self.shard.owes(conn) || self.conns.get(&conn).is_some_and(is_late)
    }
}

impl FaultyMachine {
    /// Around a broker that has not booted.
    pub fn new(shard: Shard, desk: Arc<Desk>, request_bytes_max: u32) -> FaultyMachine {
        FaultyMachine { shard, desk, request_bytes_max, conns: BTreeMap::new() }
    }

    /// What the broker sees of the world: the disk may be full by order.
    fn see(&self, now: Now) -> Now {
        match self.desk.disk_mood().is_full {
            true => Now { disk_free: 0, ..now },
            false => now,
        }
    }

    /// Tells the broker of something, and looks at what it says.
    fn tell(&mut self, now: Now, event: Event, out: &mut Outbox) {
        let before = out.net.len();
        self.shard.step(now, event, out);
        self.look_at(now, before, out);
    }

    /// Looks at answers that the broker has given since `before`.
    fn look_at(&mut self, now: Now, before: usize, out: &mut Outbox) {
        let new: Vec<NetOp> = out.net.drain(before..).collect();
        for op in new {
            match op {
                NetOp::Send { conn, body } => self.answered(now, conn, body, out),
                other => out.net.push(other),
            }
        }
    }

    /// Bytes came from a client.
    fn take(&mut self, now: Now, conn: ConnId, bytes: BytesMut, out: &mut Outbox) {
        let Some(client) = self.conns.get_mut(&conn).filter(|client| !client.is_mute) else {
            return;
        };
        client.splitter.push(bytes);
        loop {
            let Some(client) = self.conns.get_mut(&conn).filter(|client| !client.is_mute) else {
                return;
            };
            match client.splitter.next_frame() {
                Ok(Some(frame)) => self.requested(now, conn, frame, out),
                Ok(None) => return,
                Err(error) => {
                    client.is_mute = true;
                    out.net
                        .push(NetOp::Close { conn, why: CloseReason::Refused(error.to_string()) });
                    return;
                }
            }
        }
    }

    /// A whole request is there: it is decided what becomes of it.
    fn requested(&mut self, now: Now, conn: ConnId, frame: BytesMut, out: &mut Outbox) {
        let client = self.conns.get_mut(&conn).expect("the caller has looked");
        let mut request = Request { due: now.mono, frame, owed: Some(Owed::Broker(None)) };
        // What cannot be read the broker refuses, and says why.
        if let Some((header, body)) = read(&request.frame) {
            let (key, version) = (ApiKey(header.request_api_key), header.request_api_version);
            let subject = answers::subject(key, version, &body);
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
            if subject.is_silent {
                request.owed = None;
            }
            let client_id = header.client_id.unwrap_or_default();
            let seen = Seen { client: &client_id, key, version, subject: &subject };
            let call = (key, version, header.correlation_id);
            let made = |code| answers::refusal(call, &body, code).expect("it was read before");
            match self.desk.decide(now.mono, &seen).filter(|_| is_read) {
                None => {}
                Some((When::Before, Deed::Delay(late))) => request.due = now.mono + late,
                Some((When::Before, Deed::Silence)) => return client.is_mute = true,
                // Whoever waits for no answer notices only that the connection ends.
                Some((When::Before, Deed::Error(_))) if subject.is_silent => {
                    return client.end(conn, out);
                }
                Some((When::Before, Deed::Error(code))) => {
                    request.owed = Some(Owed::Made(made(code)));
                }
                Some((When::Before, Deed::Disconnect | Deed::Cut)) => return client.end(conn, out),
                Some((When::After, deed)) => {
                    let fate = match deed {
                        Deed::Error(code) => Fate::Instead(made(code)),
                        Deed::Delay(late) => Fate::Late(late),
                        Deed::Disconnect => Fate::End { cut: false },
                        Deed::Cut => Fate::End { cut: true },
                        Deed::Silence => Fate::Silence,
                    };
                    request.owed = request.owed.map(|_| Owed::Broker(Some(fate)));
                }
            }
        }
        client.requests.push_back(request);
    }

    /// Hands over what is due, in both directions.
    fn release(&mut self, now: Now, out: &mut Outbox) {
        let due: Vec<ConnId> = (self.conns.iter())
            .filter(|(_, client)| client.is_due(now.mono))
            .map(|(conn, _)| *conn)
            .collect();
        for conn in due {
            while let Some(client) = self.conns.get_mut(&conn)
                && let Some(request) = client.requests.pop_front_if(|r| r.due <= now.mono)
            {
                match request.owed {
                    Some(Owed::Made(frame)) => client.owed.push_back(Owed::Made(frame)),
                    owed => {
                        client.owed.extend(owed);
                        let mut bytes = BytesMut::with_capacity(4 + request.frame.len());
                        bytes.put_u32(request.frame.len() as u32);
                        bytes.extend_from_slice(&request.frame);
                        self.tell(now, Event::Bytes { conn, bytes }, out);
                    }
                }
            }
            if let Some(client) = self.conns.get_mut(&conn) {
                client.make_up(now.mono);
                client.send(now.mono, conn, out);
            }
        }
    }

    /// The broker has answered the oldest request that it knows.
    fn answered(&mut self, now: Now, conn: ConnId, body: Body, out: &mut Outbox) {
        let Some(client) = self.conns.get_mut(&conn) else { return };
        client.make_up(now.mono);
        let fate = match client.owed.pop_front() {
            Some(Owed::Broker(fate)) => fate,
            Some(Owed::Made(_)) => unreachable!("what was made up has left"),
            None => None, // it refuses what is no request
        };
        let mut answer = Answer { due: now.mono, counts: body.len(), body };
        match fate {
            None => {}
            Some(Fate::Instead(frame)) => answer.body = frame.into(),
            Some(Fate::Late(late)) => answer.due = now.mono + late,
            Some(Fate::Silence) => client.is_mute = true,
            Some(Fate::End { cut }) => {
                if cut {
                    client.send(now.mono, conn, out);
                    out.net.push(NetOp::Send { conn, body: half(&answer.body) });
                }
                return client.end(conn, out);
            }
        }
        client.answers.push_back(answer);
        client.make_up(now.mono);
        client.send(now.mono, conn, out);
    }
}

impl Conn {
    fn new(request_bytes_max: u32) -> Conn {
        Conn {
            splitter: FrameSplitter::new(request_bytes_max),
            requests: VecDeque::new(),
            owed: VecDeque::new(),
            answers: VecDeque::new(),
            taken: VecDeque::new(),
            fetched: BTreeSet::new(),
            is_mute: false,
        }
    }

    fn is_due(&self, now: Mono) -> bool {
        self.requests.front().is_some_and(|request| request.due <= now)
            || self.answers.front().is_some_and(|answer| answer.due <= now)
            || matches!(self.owed.front(), Some(Owed::Made(_)))
    }

    /// What was made up leaves once all answers before it have.
    fn make_up(&mut self, now: Mono) {
        while let Some(Owed::Made(frame)) =
            self.owed.pop_front_if(|owed| matches!(owed, Owed::Made(_)))
        {
            self.answers.push_back(Answer { due: now, body: frame.into(), counts: 0 });
        }
    }

    /// Sends the answers that are due.
    fn send(&mut self, now: Mono, conn: ConnId, out: &mut Outbox) {
        while !self.is_mute
            && let Some(answer) = self.answers.pop_front_if(|answer| answer.due <= now)
        {
            let left = answer.body.len();
            let counts = (answer.counts != left).then_some(answer.counts);
            self.taken.push_back(Taken { left, counts });
            out.net.push(NetOp::Send { conn, body: answer.body });
        }
    }

    /// The client has taken so many bytes. Returns how many that is for the broker.
    fn sent(&mut self, mut bytes: u64) -> u64 {
        let mut counted = 0;
        while let Some(first) = self.taken.front_mut().filter(|_| bytes > 0) {
            let now = bytes.min(first.left);
            (bytes, first.left) = (bytes - now, first.left - now);
            counted += if first.counts.is_none() { now } else { 0 };
            if first.left == 0 {
                counted += first.counts.unwrap_or(0);
                self.taken.pop_front();
            }
        }
        counted
    }

    /// The connection ends as the test has ordered.
    fn end(&mut self, conn: ConnId, out: &mut Outbox) {
        self.is_mute = true;
        let why = CloseReason::Refused("a fault that a test ordered".into());
        out.net.push(NetOp::Close { conn, why });
    }
}

/// The first half of an answer, as far as it is in memory.
fn half(body: &Body) -> Body {
    match body.parts.first() {
        Some(Part::Memory(bytes)) => bytes.slice(..bytes.len() / 2).into(),
        _ => Body::default(),
    }
}

/// Header and body of a request, if it has them.
fn read(frame: &BytesMut) -> Option<(RequestHeader, Bytes)> {
    let frame = Bytes::copy_from_slice(frame);
    let mut reader = Reader::new(frame.clone());
    let (key, version) = (reader.i16().ok()?, reader.i16().ok()?);
    let mut reader = Reader::new(frame.clone());
    let header = RequestHeader::decode(&mut reader, request_header_version(ApiKey(key), version)?);
    Some((header.ok()?, frame.slice(reader.position()..)))
}
