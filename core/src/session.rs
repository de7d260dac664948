//! One client connection: frames out of bytes, answers in the order of the requests, and bounds.
//!
//! A session knows framing and order and nothing of topics. As in Kafka, it takes a request only
//! when the earlier ones have their responses, so that it sees their effects; [`OVERLAPPING`] has
//! the exceptions. A response that is ready early waits here until those before it have left.
//! Reading stops while too many requests or bytes wait, while too many bytes are unsent, or while
//! the node has no room for another produce.

use crate::auth::Principal;
use crate::auth::entry::{Entry, Proof, Stage};
pub use crate::base::RequestId;
use crate::base::{ConnId, ListenerId, Need};
use crate::introduction;
use crate::limits::Limits;
use crate::seam::{Body, CloseReason, NetOp};
use bytes::{Bytes, BytesMut};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono};
use sordini_mutant::mutant;
use sordini_wire::frame::{FrameError, FrameSplitter};
use sordini_wire::primitive::Str;
use std::collections::VecDeque;
use std::net::SocketAddr;

/// Below this, a frame fits the buffer that a connection has anyway.
const EXPECT_BYTES_MIN: u32 = 8 * 1024;

/// Longest request of somebody who has to say who it is and has not, and the most bytes of answers
/// that wait for him.
const STRANGER_BYTES_MAX: u32 = 64 * 1024;

const PRODUCE: i16 = 0;

/// Produce, OffsetCommit, JoinGroup, Heartbeat and SyncGroup. They take effect in order on arrival,
/// and then only wait for a quorum or for other members, which consecutive ones can do together.
const OVERLAPPING: [i16; 5] = [PRODUCE, 8, 11, 12, 14];

/// How much is read ahead of a request that waits, so that a close is noticed meanwhile.
const READ_AHEAD_BYTES: usize = 64 * 1024;

/// What became of a request.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)] // few, short-lived, and boxing costs an allocation per answer
enum Slot {
    /// The node works on it.
    Waiting,
    /// To be sent as soon as all before it are.
    Ready(Body),
    /// Answered by silence (acks=0).
    Silent,
}

/// A request that was taken.
#[derive(Clone, Debug)]
struct Asked {
    /// Its API key; 0 where it is too short to have one.
    key: i16,
    version: i16,
    /// Length of the request.
    bytes: u32,
    /// When it was first taken.
    since: Mono,
    slot: Slot,
}

/// A connection's state.
#[derive(Clone, Debug)]
pub struct Session {
    /// Its number.
    pub conn: ConnId,
    /// Where it was accepted.
    pub listener: ListenerId,
    /// When.
    pub accepted: Mono,
    /// The other side's address.
    pub peer: SocketAddr,
    /// Who it is.
    pub principal: Principal,
    /// How far it is with saying so.
    pub entry: Entry,
    /// Whether its principal had a stored SCRAM credential at its login.
    pub(crate) was_stored_user: bool,
    /// What it has called itself last.
    pub client_id: Str,
    /// Nothing more is taken before that time: it has asked for too much.
    held_until: Option<Mono>,
    /// Whether it has waited for a quota since its last Fetch.
    pub has_waited: bool,
    /// Whether it has produced without debt, or was told its throttle time, since there are quotas.
    pub has_produced: bool,
    /// What it calls its software, once it has said so.
    software: Option<String>,
    /// Whether that is built on librdkafka.
    pub(crate) is_librdkafka: bool,
    /// When a request of this session first found no room; live while one waits for it.
    pub stalled_since: Option<Mono>,
    /// The logs in which its records were acknowledged before their commit, since its last read.
    pub(crate) uncommitted: BTreeMap<LogId, Option<Need>>,
    /// Its buffered bytes that no turn covers, as last counted.
    pub(crate) loose_bytes: u64,
    splitter: FrameSplitter,
    /// A frame that was taken out and could not be served yet.
    held: Option<Bytes>,
    /// Requests not yet answered, oldest first; `first` is the number of the front one.
    slots: VecDeque<Asked>,
    first: u64,
    /// Bytes of answers that the kernel has not taken yet: those with the network, and those that wait for their turn.
    unsent: u64,
    /// Whether the network was told to stop reading.
    reading_off: bool,
    /// Whether a close was asked for: nothing more is taken or sent.
    closing: bool,
    /// Whether the broker is stopping: only a request that is held already is still served.
    is_finishing: bool,
    /// Whether the network knows the length of the incomplete frame.
    is_announced: bool,
    /// Whether the incomplete frame waits for its turn to be received.
    is_queued: bool,
    /// Whether the connection is gone, so that nothing can wait for a response.
    is_abandoned: bool,
}

impl Session {
    /// A connection that was just accepted.
    pub fn new(conn: ConnId, listener: ListenerId, peer: SocketAddr, limits: &Limits) -> Session {
        Session {
            conn,
            listener,
            accepted: Mono::default(),
            peer,
            principal: Principal::default(),
            entry: Entry::default(),
            was_stored_user: false,
            client_id: Str::EMPTY,
            held_until: None,
            has_waited: false,
            has_produced: false,
            software: None,
            is_librdkafka: false,
            stalled_since: None,
            uncommitted: BTreeMap::new(),
            splitter: FrameSplitter::new(limits.request_bytes_max),
            loose_bytes: 0,
            held: None,
            slots: VecDeque::new(),
            first: 0,
            unsent: 0,
            reading_off: false,
            closing: false,
            is_finishing: false,
            is_announced: false,
            is_queued: false,
            is_abandoned: false,
        }
    }

    /// Has the connection say who it is before anything else.
    pub fn guard(&mut self) {
        self.entry = Entry::guarded();
        self.splitter.limit(STRANGER_BYTES_MAX);
    }

    /// Takes nothing of it, until it is closed.
    pub fn refuse_all(&mut self) {
        self.entry.stage = Stage::Refused;
    }

    /// Takes no new request from it, and still sends the responses that it is owed.
    pub fn finish(&mut self) {
        self.is_finishing = true;
    }

    /// Takes nothing of it for a while.
    pub fn hold_back(&mut self, until: Mono) {
        self.held_until = self.held_until.max(Some(until));
    }

    /// Until when nothing is taken of it.
    pub fn held_until(&self) -> Option<Mono> {
        self.held_until
    }

    /// Goes on with it if it has waited long enough.
    pub fn let_go(&mut self, now: Mono) -> bool {
        self.held_until.take_if(|until| *until <= now).is_some()
    }

    /// Key, version and length of a request that waits for its answer.
    pub fn asked(&self, seq: u64) -> Option<(i16, i16, u32)> {
        let asked = self.slots.get(usize::try_from(seq.checked_sub(self.first)?).ok()?)?;
        Some((asked.key, asked.version, asked.bytes))
    }

    /// The request that was taken last is refused, and does not count against a byte rate.
    pub(crate) fn waive(&mut self) {
        self.slots.back_mut().expect("a request was taken").bytes = 0;
    }

    /// The total length of the requests with this API key that wait for their responses.
    pub fn waiting_bytes(&self, key: i16) -> u64 {
        let waiting = self.slots.iter().filter(|asked| matches!(asked.slot, Slot::Waiting));
        waiting.filter(|asked| asked.key == key).map(|asked| u64::from(asked.bytes)).sum()
    }

    /// It is known who it is.
    pub fn let_in(&mut self, principal: Principal, proof: Proof, limits: &Limits) {
        self.principal = principal;
        self.entry = Entry { stage: Stage::Open, proof: Some(proof), ..Entry::default() };
        self.splitter.limit(limits.request_bytes_max);
    }

    /// Whether so many bytes of answers wait that nothing more is taken.
    fn is_owed_enough(&self, limits: &Limits) -> bool {
        let max = match self.entry.is_stranger() {
            true => limits.unsent_bytes_max.min(STRANGER_BYTES_MAX.into()),
            false => limits.unsent_bytes_max,
        };
        self.unsent >= max
    }

    /// Whether the next request must wait for the responses to earlier ones.
    fn waits_for_earlier(&self) -> bool {
        let Some(last) = self.slots.back().filter(|_| !self.is_abandoned) else { return false };
        let overlaps =
            OVERLAPPING.contains(&last.key) && self.splitter.next_key() == Some(last.key);
        mutant!(K15, !overlaps, false)
    }

    /// The connection has closed. Returns whether requests were waiting for earlier ones; they no
    /// longer do, since a client that needs no response may close right after sending.
    pub(crate) fn abandon(&mut self) -> bool {
        let has_waiting =
            self.held.is_none() && self.splitter.wanted() == 0 && self.waits_for_earlier();
        self.is_abandoned = true;
        has_waiting
    }

    /// Takes bytes from the network.
    pub fn push(&mut self, bytes: BytesMut) {
        if !self.closing {
            self.splitter.push(bytes);
        }
    }

    /// The next request to serve, unless the session's bounds say wait.
    ///
    /// # Errors
    /// If the stream is no sequence of frames within the limit; the text is for people.
    pub fn next_frame(
        &mut self,
        now: Mono,
        limits: &Limits,
    ) -> Result<Option<(RequestId, Bytes)>, String> {
        if self.closing
            || self.held_until.is_some()
            || self.slots.len() >= limits.requests_in_flight_max && !self.is_abandoned
            || self.is_owed_enough(limits)
            || matches!(self.entry.stage, Stage::Refused)
        {
            return Ok(None);
        }
        let frame = match self.held.take() {
            Some(held) => Some(held),
            None if self.is_finishing || self.waits_for_earlier() => None,
            None => {
                let frame = self.splitter.next_frame().map_err(|e| greeting(&e))?;
                self.is_announced &= frame.is_none();
                frame.map(BytesMut::freeze)
            }
        };
        Ok(frame.map(|frame| {
            let seq = self.first + self.slots.len() as u64;
            let number = |at| frame.get(at..).and_then(|rest| rest.first_chunk());
            let number = |at| number(at).map_or(0, |number| i16::from_be_bytes(*number));
            let (key, version, bytes) = (number(0), number(2), frame.len() as u32);
            let since = self.stalled_since.unwrap_or(now);
            self.slots.push_back(Asked { key, version, bytes, since, slot: Slot::Waiting });
            (RequestId { conn: self.conn, seq }, frame)
        }))
    }

    /// Puts back the request that [`Session::next_frame`] gave last: there is no room for it now.
    /// Returns since when the request has waited.
    pub fn hold(&mut self, frame: Bytes, now: Mono) -> Mono {
        assert!(self.held.is_none(), "one held request at most");
        let newest = self.slots.pop_back().map(|asked| asked.slot);
        assert!(matches!(newest, Some(Slot::Waiting)), "the newest request");
        self.held = Some(frame);
        *self.stalled_since.get_or_insert(now)
    }

    /// Whether a request waits for room in the node.
    pub fn is_stalled(&self) -> bool {
        self.held.is_some()
    }

    /// The answer to a request is known; `None` means silence. Sends what may now leave, in order,
    /// and tells `done` the API key of each and when it was taken.
    pub fn answer(
        &mut self,
        seq: u64,
        body: Option<Body>,
        net: &mut Vec<NetOp>,
        mut done: impl FnMut(i16, Mono),
    ) {
        if self.closing {
            return;
        }
        let index = usize::try_from(seq - self.first).expect("answered once, after it was asked");
        let slot = &mut self.slots[mutant!(B15, index, 0)].slot;
        assert!(matches!(slot, Slot::Waiting), "request {seq} was answered before");
        self.unsent += body.as_ref().map_or(0, Body::len);
        *slot = body.map_or(Slot::Silent, Slot::Ready);
        while let Some(asked) = self.slots.pop_front_if(|asked| asked.is_done()) {
            self.first += 1;
            done(asked.key, asked.since);
            if let Slot::Ready(body) = asked.slot {
                net.push(NetOp::Send { conn: self.conn, body });
            }
        }
    }

    /// The kernel took bytes.
    pub fn sent(&mut self, bytes: u64) {
        self.unsent = self.unsent.saturating_sub(bytes);
    }

    /// Asks for the end of the connection, after what is queued. Nothing more is read.
    pub fn close(&mut self, why: CloseReason, net: &mut Vec<NetOp>) {
        if !self.closing {
            self.closing = true;
            self.slots.clear();
            self.held = None;
            net.push(NetOp::Close { conn: self.conn, why });
        }
    }

    /// Remembers what a request says of the client's software.
    pub fn meet(&mut self, request: &Bytes) {
        if let Some(software) = introduction::software(request) {
            self.is_librdkafka =
                software.contains("rdkafka") || software.starts_with("confluent-kafka");
            self.software = Some(software);
        }
    }

    /// What a log says of a client that is refused, with the request if one came.
    pub fn complain(&self, request: Option<&Bytes>, why: &str) -> String {
        let client = introduction::describe(self.peer, request, self.software.as_deref());
        format!("rejected client connection: {client}: {why}")
    }

    /// Whether [`Session::close`] was called.
    pub fn is_closing(&self) -> bool {
        self.closing
    }

    /// Whether no request waits for its answer and none is half here.
    pub fn is_quiet(&self) -> bool {
        self.slots.is_empty() && self.held.is_none()
    }

    /// Bytes of answers not yet in the kernel.
    pub fn unsent(&self) -> u64 {
        self.unsent
    }

    /// Whether its own bounds or its state keep it from taking another request.
    pub(crate) fn is_blocked(&self, limits: &Limits) -> bool {
        self.is_finishing
            || self.slots.len() >= limits.requests_in_flight_max
            || self.held_until.is_some()
            || self.is_owed_enough(limits)
            || matches!(self.entry.stage, Stage::Refused)
            || self.has_read_ahead()
    }

    /// Whether enough has arrived behind a request that waits. A producer with `acks=0` may close
    /// at any time, so that must not be noticed before its batches have had their turn.
    fn has_read_ahead(&self) -> bool {
        let is_long = || self.splitter.held() + self.splitter.wanted() > READ_AHEAD_BYTES;
        self.waits_for_earlier()
            && self.splitter.next_key().is_some_and(|key| key == PRODUCE || is_long())
    }

    /// The bytes that have arrived and are not served yet.
    pub(crate) fn buffered_bytes(&self) -> u64 {
        (self.splitter.held() + self.held.as_ref().map_or(0, Bytes::len)) as u64
    }

    /// The ID, API key and length of the request that is held or incomplete.
    pub(crate) fn next_request(&self) -> Option<(RequestId, i16, usize)> {
        let (key, bytes) = match &self.held {
            Some(frame) => (i16::from_be_bytes(*frame.first_chunk()?), frame.len()),
            None => self.splitter.incomplete()?,
        };
        let id = RequestId { conn: self.conn, seq: self.first + self.slots.len() as u64 };
        (!self.closing).then_some((id, key, bytes))
    }

    /// Stops or resumes receiving the incomplete request, with the next [`Session::steer`].
    pub(crate) fn set_queued(&mut self, is_queued: bool) {
        if is_queued && !self.is_queued {
            self.splitter.detach();
        }
        self.is_queued = is_queued;
    }

    /// Tells the network whether to read on, and how much to make room for; called after each step.
    pub fn steer(&mut self, limits: &Limits, net: &mut Vec<NetOp>) {
        if self.closing {
            return;
        }
        let off = self.held.is_some() || self.is_queued || self.is_blocked(limits);
        if off != self.reading_off {
            self.reading_off = off;
            let conn = self.conn;
            net.push(if off { NetOp::ReadOff { conn } } else { NetOp::ReadOn { conn } });
        }
        self.announce(EXPECT_BYTES_MIN, net);
    }

    /// Tells the network the length of the incomplete frame once, if it lacks over `bytes_min`.
    pub(crate) fn announce(&mut self, bytes_min: u32, net: &mut Vec<NetOp>) {
        let wanted = u32::try_from(self.splitter.wanted()).unwrap_or(u32::MAX);
        if wanted > bytes_min && !std::mem::replace(&mut self.is_announced, true) {
            net.push(NetOp::Expect { conn: self.conn, bytes: wanted });
        }
    }

    /// Each request that was taken is among those that the node `owes` a response, or has one.
    pub(crate) fn response_invariants(&self, owes: &BTreeSet<RequestId>) {
        // A failed login is answered after a delay.
        let is_ending = self.is_abandoned || matches!(self.entry.stage, Stage::Refused);
        let mut ready = 0;
        for (seq, asked) in (self.first..).zip(&self.slots).filter(|_| !is_ending) {
            let (id, key) = (RequestId { conn: self.conn, seq }, asked.key);
            match &asked.slot {
                Slot::Waiting => assert!(owes.contains(&id), "{id:?} of API {key} was dropped"),
                Slot::Ready(body) => ready += body.len(),
                Slot::Silent => {}
            }
        }
        assert!(ready <= self.unsent, "{} does not count its unsent bytes", self.conn);
    }

    /// What must hold between any two events.
    pub fn invariants(&self, limits: &Limits) {
        assert!(self.slots.len() <= limits.requests_in_flight_max || self.is_abandoned);
        assert!(!self.slots.front().is_some_and(Asked::is_done));
    }
}

impl Asked {
    /// Whether its answer may leave once all before it have.
    fn is_done(&self) -> bool {
        !matches!(self.slot, Slot::Waiting)
    }
}

/// What begins with an impossible length: often another protocol's greeting.
fn greeting(error: &FrameError) -> String {
    match &error.length.to_be_bytes() {
        [0x16, 3, ..] => {
            "received TLS on a plaintext listener: set security.protocol=PLAINTEXT in the client, \
             or connect to an SSL listener"
                .into()
        }
        b"GET " | b"HEAD" | b"POST" | b"PUT " | b"DELE" | b"OPTI" | b"PATC" | b"CONN" => {
            "received HTTP on a Kafka listener".into()
        }
        _ => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_that_wait_for_their_turn_stop_reading_as_those_do_that_are_unsent() {
        let limits = Limits { unsent_bytes_max: 1000, ..Limits::default() };
        let (conn, peer) = (ConnId(1), "127.0.0.1:1".parse().expect("an address"));
        let mut session = Session::new(conn, ListenerId(0), peer, &limits);
        session.push(BytesMut::from(&[0, 0, 0, 2, 0, 0].repeat(5)[..]));
        let mut seqs = Vec::new();
        let mut net = Vec::new();
        while let Some((id, _)) = session.next_frame(Mono(0), &limits).expect("frames") {
            seqs.push(id.seq);
            // The first is answered last.
            if id.seq > 0 {
                let body = Body::from(Bytes::from(vec![0; 400]));
                session.answer(id.seq, Some(body), &mut net, |_, _| {});
            }
        }
        assert_eq!(seqs, [0, 1, 2, 3], "three answers are more than may be owed");
        session.steer(&limits, &mut net);
        assert!(matches!(net[..], [NetOp::ReadOff { .. }]), "nothing is sent, {net:?}");
        session.answer(0, Some(Body::from(Bytes::from(vec![0; 400]))), &mut net, |_, _| {});
        assert_eq!(session.unsent(), 1600);
        session.sent(1600);
        assert!(session.next_frame(Mono(0), &limits).expect("frames").is_some(), "it goes on");
    }
}
