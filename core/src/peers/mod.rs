//! The connections to the other nodes of the cluster.
//!
//! Every node dials all others, and speaks only on the connections that it has dialled: on one of
//! them short words, which must not wait behind anything, on the other record batches. What is sent
//! may be lost with a connection, and is left out where too much waits for it: whoever needs an
//! answer asks again.

pub mod frame;
pub mod history;
mod levels;
pub mod listeners;
mod liveness;
mod membership;
pub mod memory;
mod replicas;
pub mod status;

use crate::base::{ConnId, ListenerId};
use crate::metadata::draft::Broker;
use crate::seam::{Body, CloseReason, Fact, Hidden, Lane, NetOp, Outbox, Part};
use bytes::{Bytes, BytesMut};
use frame::{Frame, Handshake, Hello, Levels, Malformed, Profile};
use history::Position;
use listeners::Listeners;
use liveness::Liveness;
use membership::Book;
use memory::Memory;
use smallvec::SmallVec;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Mono;
use sordini_raft::NodeId;
use sordini_raft::consensus::Configuration;
use sordini_wire::frame::{FrameError, FrameSplitter};
use status::Condition;

/// How long a node rests before it dials again, ms.
const REDIAL_MS: u64 = 100;
/// When a peer restarts, connections that it has not confirmed for so many ticks are replaced.
const OUTLIVED_TICKS: u16 = 3;
/// Bytes that may wait for a connection; whatever more there is to say is not said.
const WAITING_BYTES_MAX: u64 = 16 << 20;
/// Batches up to this size are copied behind their frame: a socket write takes few parts.
const COPIED_BYTES_MAX: usize = 1536;
/// Room for a frame without its batches.
const HEAD_BYTES_TYPICAL: usize = 256;
/// The longest first frame of a connection, which is a hello or a short request.
const FIRST_FRAME_BYTES_MAX: u32 = 1 << 20;
/// The longest frame after the hello, until the node is accepted.
const HANDSHAKE_FRAME_BYTES_MAX: u32 = 128 << 20;
/// An accepted node has no limit: it sends stored batches and forwards requests, whose sizes follow
/// from earlier configurations and from its own.
const NODE_FRAME_BYTES_MAX: u32 = i32::MAX as u32;
/// So many reasons not to hear somebody are remembered, to be said once.
const COMPLAINTS_MAX: usize = 16;

/// All other nodes.
#[derive(Clone, Debug, Default)]
pub struct Peers {
    me: NodeId,
    /// This node's, as last reported.
    condition: Condition,
    /// This node's client listeners.
    listeners: Listeners,
    /// This node's clock.
    ticks: u64,
    all: BTreeMap<NodeId, Peer>,
    /// Connections that others have dialled.
    accepted: BTreeMap<ConnId, Accepted>,
    /// Connections to close, each with the reason to log, if any.
    refused: Vec<(ConnId, Option<String>)>,
    /// What was said of them: each comes back many times a second.
    complaints: Vec<String>,
    /// What they have told of their data directories.
    pub memory: Memory,
    /// Whether this node was admitted to the cluster. Until then it sends only handshake frames.
    pub is_admitted: bool,
    /// The sequence number up to which this node's journal is durable.
    pub durable: u64,
    /// The response to [`frame::ROSTER_REQUEST`], and the connections that wait for it.
    roster: (Bytes, Vec<ConnId>),
    /// Peers whose release predates queries.
    legacy: BTreeSet<NodeId>,
    book: Book,
}

/// One of them.
#[derive(Clone, Debug, Default)]
struct Peer {
    lanes: [Way; 2],
    /// What it has said of itself.
    hello: Option<Hello>,
    /// The replica set of its metadata log when it connected.
    members: Configuration,
    /// The feature levels with which it last connected.
    levels: Option<Levels>,
    /// The profile with which it last connected.
    profile: Option<Box<Profile>>,
    /// Whether the last attempt to dial it failed.
    is_down: bool,
    /// The connection on which it says short words, if there is one.
    heard_on: Option<ConnId>,
    /// What it has said of itself through a relay, since it last connected.
    relayed_hello: Option<Hello>,
    /// Its client listeners, as it last named them.
    listeners: Listeners,
    liveness: Liveness,
}

/// A connection on which this node speaks.
#[derive(Clone, Debug, Default)]
struct Way {
    state: State,
    /// What leaves at the end of the turn.
    parts: SmallVec<[Part; 2]>,
    /// The same, small frames that follow the parts.
    small: BytesMut,
    /// Bytes of both, and of what the kernel has not taken yet.
    waiting: u64,
    /// The journal sequence number last reported on it.
    reported: u64,
    /// Its round-trip time in ticks, which grows until the next echo.
    delay: u16,
    /// Ticks since the peer last confirmed that it receives on it.
    unconfirmed: u16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Resting { until: Mono },
    Dialling,
    Open(ConnId),
}

impl Default for State {
    fn default() -> State {
        State::Resting { until: Mono(0) }
    }
}

#[derive(Clone, Debug)]
struct Accepted {
    splitter: FrameSplitter,
    /// Who is at the other end, once it has said so.
    from: Option<NodeId>,
    /// Whether it is the control connection.
    has_words: bool,
    /// Its hello, until that is judged.
    hello: Option<Hello>,
    /// The feature levels that came with the hello.
    levels: Levels,
    /// The profile that came with the hello.
    profile: Option<Box<Profile>>,
    /// The number of the last request that was forwarded on it.
    last_request: Option<u64>,
}

impl Peers {
    /// Nobody has been dialled yet.
    pub fn new(me: NodeId, others: impl IntoIterator<Item = NodeId>) -> Peers {
        let all = others.into_iter().map(|node| (node, Peer::default())).collect();
        Peers { me, all, ..Peers::default() }
    }

    /// With the description of the cluster that a starting node may ask for.
    pub fn with_roster(self, roster: Bytes) -> Peers {
        Peers { roster: (roster, Vec::new()), ..self }
    }

    /// Whether a connection is between nodes.
    pub fn knows(&self, conn: ConnId) -> bool {
        let is_it = |way: &Way| way.state == State::Open(conn);
        self.accepted.contains_key(&conn)
            || self.all.values().any(|peer| peer.lanes.iter().any(is_it))
    }

    /// Records what a peer's handshake showed of its release.
    pub fn note_release(&mut self, node: NodeId, is_legacy: bool) {
        match is_legacy {
            true => self.legacy.insert(node),
            false => self.legacy.remove(&node),
        };
    }

    /// Whether a peer runs a release that ignores queries, as during a rolling upgrade.
    pub fn predates_queries(&self, node: NodeId) -> bool {
        self.legacy.contains(&node)
    }

    /// All other nodes.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.all.keys().copied()
    }

    /// A peer has reported its position. Only admitted nodes do, so it counts as alive from now on.
    pub fn is_there(&mut self, conn: ConnId, groups: u64) -> Option<Position> {
        let accepted = self.accepted.get(&conn)?;
        let Hello { node, life, began, .. } = *self.hello(accepted.from?)?;
        if accepted.has_words {
            self.heartbeat_received(node, conn);
        }
        let position = Position { node, life, process: began.process, groups };
        self.memory.record(position);
        Some(position)
    }

    /// Whether a peer cannot be dialled and has not connected either.
    pub fn is_down(&self, node: NodeId) -> bool {
        self.all.get(&node).is_some_and(|peer| peer.is_down && peer.hello.is_none())
    }

    /// The replica set of the metadata log with which each peer connected.
    pub fn replica_sets(&self) -> Vec<(NodeId, Configuration)> {
        self.all.iter().map(|(node, peer)| (*node, peer.members.clone())).collect()
    }

    /// Whether a forwarded request has a higher number than all before it on its connection.
    pub fn is_new_request(&mut self, conn: ConnId, number: u64) -> bool {
        let accepted = self.accepted.get_mut(&conn).filter(|a| a.last_request < Some(number));
        accepted.map(|accepted| accepted.last_request = Some(number)).is_some()
    }

    /// Whether a control connection from the process with this hello is accepted, even if silent.
    pub(crate) fn has_control_connection(&self, hello: &Hello) -> bool {
        self.hello(hello.node).is_some_and(|known| known.began == hello.began)
            && self.accepted.values().any(|one| one.from == Some(hello.node) && one.has_words)
    }

    /// What a node has said of itself.
    pub fn hello(&self, node: NodeId) -> Option<&Hello> {
        self.all.get(&node)?.hello.as_ref()
    }

    /// A node that is reachable, as clients who came through this listener are told.
    pub fn broker(&self, node: NodeId, listener: ListenerId) -> Option<Broker> {
        self.recent_broker(node, listener, 0)
    }

    /// The same for a node that is reachable, or was heard within so many ticks.
    pub fn recent_broker(&self, node: NodeId, listener: ListenerId, ticks: u32) -> Option<Broker> {
        let peer = self.all.get(&node)?;
        let is_recent = u32::from(peer.liveness.silence()) < ticks || self.is_reachable(node);
        let hello = peer.relayed_hello.as_ref().or(peer.hello.as_ref()).filter(|_| is_recent)?;
        let endpoint = self.endpoint(peer, hello, listener)?;
        Some(Broker { node, endpoint, rack: hello.rack.clone() })
    }

    /// Who speaks on a connection.
    pub fn speaker(&self, conn: ConnId) -> Option<NodeId> {
        self.accepted.get(&conn)?.from
    }

    /// When somebody wants to be dialled again.
    pub fn deadline(&self) -> Option<Mono> {
        let ways = self.all.values().flat_map(|peer| &peer.lanes);
        let rests = ways.filter_map(|way| match way.state {
            State::Resting { until } => Some(until),
            _ => None,
        });
        rests.min()
    }

    /// As earlier releases exported it. The limit for clients no longer applies to peers.
    #[doc(hidden)]
    pub fn accept(&mut self, conn: ConnId, _frame_bytes_max: u32) {
        self.accept_peer(conn);
    }

    /// Somebody has dialled this node.
    pub(crate) fn accept_peer(&mut self, conn: ConnId) {
        let splitter = FrameSplitter::new(FIRST_FRAME_BYTES_MAX);
        let accepted = Accepted {
            splitter,
            from: None,
            has_words: false,
            hello: None,
            levels: Levels::default(),
            profile: None,
            last_request: None,
        };
        self.accepted.insert(conn, accepted);
    }

    /// A node that was dialled has answered, or has not. A connection begins with these frames.
    pub fn dialled(
        &mut self,
        now: Mono,
        (node, lane): (NodeId, Lane),
        opened: Option<(ConnId, [Frame; 4])>,
    ) {
        // The node may have left, or even joined again, while it was dialled.
        let Some(peer) = self.all.get_mut(&node) else {
            return self.refused.extend(opened.map(|(conn, _)| (conn, None)));
        };
        peer.is_down = opened.is_none();
        let way = &mut peer.lanes[lane as usize];
        self.refused.extend(way.abandon(now).map(|conn| (conn, None)));
        *way = Way::default();
        match opened {
            Some((conn, introduction)) => {
                way.state = State::Open(conn);
                introduction.iter().for_each(|frame| way.say(frame, &[]));
            }
            None => way.state = State::Resting { until: now.after_ms(REDIAL_MS) },
        }
    }

    /// Takes what came, and gives the frames that are whole.
    pub fn receive(&mut self, conn: ConnId, bytes: BytesMut) -> Vec<Frame> {
        let Some(accepted) = self.accepted.get_mut(&conn) else { return Vec::new() };
        if let Some(peer) = accepted.from.and_then(|node| self.all.get_mut(&node)) {
            let lane = if accepted.has_words { Lane::Words } else { Lane::Records };
            peer.liveness.received(lane, peer.heard_on == Some(conn));
        }
        accepted.splitter.push(bytes);
        let mut frames = Vec::new();
        let why = loop {
            match accepted.splitter.next_frame() {
                Ok(Some(frame)) if frame[..] == frame::ROSTER_REQUEST => {
                    self.roster.1.push(conn);
                    self.close(conn);
                    return frames;
                }
                Ok(Some(frame)) => match Frame::read(frame.freeze()) {
                    Ok(frame) => {
                        if accepted.from.is_none() && matches!(frame, Frame::Hello(_)) {
                            accepted.splitter.limit(HANDSHAKE_FRAME_BYTES_MAX);
                        }
                        frames.push(frame);
                    }
                    Err(Malformed::UnknownExtension) => {}
                    Err(why) => break why.to_string(),
                },
                Ok(None) => return frames,
                // The frames before it may complete the handshake, which lifts the limit.
                Err(why) if why.length > 0 && !frames.is_empty() => return frames,
                Err(FrameError { length, limit }) => {
                    break format!(
                        "expected a frame of 0 to {limit} bytes, got {length}; check that only \
                         nodes use the peer port, and that all or none of them use TLS"
                    );
                }
            }
        };
        self.refuse(conn, why);
        frames
    }

    /// Keeps a peer's hello until its next frame arrives.
    pub fn introduced(&mut self, conn: ConnId, hello: Hello) {
        if let Some(accepted) = self.accepted.get_mut(&conn) {
            accepted.hello = Some(hello);
        }
    }

    /// Takes what [`Peers::introduced`] kept.
    pub fn take_hello(&mut self, conn: ConnId) -> Option<Hello> {
        self.accepted.get_mut(&conn)?.hello.take()
    }

    /// Accepts a connection. Frames of the peer's previous process that are still in flight are
    /// dropped: they may acknowledge what the new process was not checked for.
    ///
    /// False if the same process has a newer connection on that lane.
    pub fn greeted(
        &mut self,
        now: Mono,
        conn: ConnId,
        hello: Hello,
        members: Configuration,
    ) -> bool {
        let node = hello.node;
        if self.hello(node).is_some_and(|known| known.began != hello.began) {
            self.disconnect(node);
            let peer = self.all.get_mut(&node).expect("it has a hello");
            peer.liveness.restarted();
            // Its previous machine may have vanished without closing them.
            for way in peer.lanes.iter_mut().filter(|way| way.unconfirmed >= OUTLIVED_TICKS) {
                self.refused.extend(way.abandon(now).map(|conn| (conn, None)));
            }
        }
        // The close of a connection that the peer has given up may never arrive.
        for (other, accepted) in &mut self.accepted {
            if accepted.from == Some(node) && accepted.has_words == hello.has_words {
                self.refused.push((conn.min(*other), None));
                if *other > conn {
                    return false;
                }
                accepted.from = None;
            }
        }
        if let (Some(accepted), Some(peer)) =
            (self.accepted.get_mut(&conn), self.all.get_mut(&node))
        {
            peer.heard_on.take_if(|_| hello.has_words);
            (accepted.from, accepted.has_words) = (Some(node), hello.has_words);
            accepted.splitter.limit(NODE_FRAME_BYTES_MAX);
            peer.levels = Some(accepted.levels);
            peer.profile.clone_from(&accepted.profile);
            (peer.hello, peer.relayed_hello, peer.members) = (Some(hello), None, members);
        }
        true
    }

    /// Closes the connections that a peer has dialled, and sends it nothing until it is accepted.
    pub fn disconnect(&mut self, node: NodeId) {
        for (conn, accepted) in &mut self.accepted {
            if accepted.from.take_if(|from| *from == node).is_some() {
                self.refused.push((*conn, None));
            }
        }
        if let Some(peer) = self.all.get_mut(&node) {
            (peer.hello, peer.heard_on) = (None, None);
        }
    }

    /// Closes a connection, and logs the reason once.
    pub fn refuse(&mut self, conn: ConnId, why: String) {
        self.refused.push((conn, Some(why)));
    }

    /// Closes a connection without logging.
    pub fn close(&mut self, conn: ConnId) {
        self.refused.push((conn, None));
    }

    /// A connection is gone.
    pub fn closed(&mut self, now: Mono, conn: ConnId) {
        if let Some(node) = self.accepted.remove(&conn).and_then(|accepted| accepted.from)
            && let Some(peer) = self.all.get_mut(&node)
        {
            peer.heard_on.take_if(|heard| *heard == conn);
        }
        for way in self.all.values_mut().flat_map(|peer| &mut peer.lanes) {
            if way.state == State::Open(conn) {
                way.abandon(now);
            }
        }
    }

    /// The kernel took bytes.
    pub fn sent(&mut self, conn: ConnId, bytes: u64) {
        for way in self.all.values_mut().flat_map(|peer| &mut peer.lanes) {
            if way.state == State::Open(conn) {
                way.waiting = way.waiting.saturating_sub(bytes);
            }
        }
    }

    /// Says something to a node, if it can hear it.
    pub fn say(&mut self, to: NodeId, frame: &Frame, batches: &[Bytes]) {
        let lane = if batches.is_empty() { Lane::Words } else { Lane::Records };
        if let Some(peer) = self.all.get_mut(&to).filter(|_| self.is_admitted) {
            peer.send(lane, self.durable, frame, batches);
        }
    }

    /// Says something to all others.
    pub fn say_all(&mut self, frame: &Frame) {
        for peer in self.all.values_mut().filter(|_| self.is_admitted) {
            peer.send(Lane::Words, self.durable, frame, &[]);
        }
    }

    /// Sends a frame whether or not the two nodes have accepted each other.
    pub fn send_handshake(&mut self, to: NodeId, frame: &Frame) {
        if let Some(peer) = self.all.get_mut(&to) {
            peer.lanes[Lane::Words as usize].say(frame, &[]);
        }
    }

    /// Tells an accepted peer so, and passes on all known positions.
    pub fn send_accepted(&mut self, to: NodeId) {
        if let Some(process) = self.hello(to).map(|hello| hello.began.process) {
            let accepted = Handshake::Accepted { process, positions: self.memory.all() };
            self.send_handshake(to, &Frame::Handshake(accepted));
        }
    }

    /// End of a turn: everything that was said leaves, and who can be dialled is.
    pub fn flush(&mut self, now: Mono, out: &mut Outbox) {
        let net = &mut out.net;
        self.book.flush(net);
        let (roster, asked) = &mut self.roster;
        for conn in asked.drain(..) {
            let framed = [&(roster.len() as u32).to_be_bytes()[..], roster].concat();
            net.push(NetOp::Send { conn, body: Bytes::from(framed).into() });
        }
        for (conn, why) in self.refused.drain(..) {
            if let Some(why) = why.as_ref().filter(|why| !self.complaints.contains(why)) {
                out.facts.push(Fact::Warning(format!("rejected peer connection: {why}")));
                self.complaints.truncate(COMPLAINTS_MAX - 1);
                self.complaints.insert(0, why.clone());
            }
            let why = why.unwrap_or_else(|| "rejected peer connection".into());
            net.push(NetOp::Close { conn, why: CloseReason::Refused(why) });
        }
        for (node, peer) in &mut self.all {
            for (way, lane) in peer.lanes.iter_mut().zip([Lane::Words, Lane::Records]) {
                match way.state {
                    State::Open(conn) => {
                        way.end_small();
                        if !way.parts.is_empty() {
                            let body = Body { parts: std::mem::take(&mut way.parts) };
                            net.push(NetOp::Send { conn, body });
                        }
                    }
                    State::Resting { until } if until <= now => {
                        way.state = State::Dialling;
                        net.push(NetOp::Dial { node: *node, lane });
                    }
                    _ => {}
                }
            }
        }
    }
}

impl Peer {
    /// Sends a frame to an accepted peer. The journal position goes first, so that whoever has a
    /// vote or an acknowledgement also recognises a directory that has lost it.
    fn send(&mut self, lane: Lane, groups: u64, frame: &Frame, batches: &[Bytes]) {
        let way = &mut self.lanes[lane as usize];
        if self.hello.is_none() || way.waiting > WAITING_BYTES_MAX {
            return;
        }
        if way.reported < groups && !matches!(frame, Frame::Alive { .. }) {
            way.say(&Frame::Alive { groups }, &[]);
        }
        way.reported = groups;
        way.say(frame, batches);
    }
}

impl Way {
    /// Forgets the connection if there is one, and dials again soon.
    fn abandon(&mut self, now: Mono) -> Option<ConnId> {
        let State::Open(conn) = self.state else { return None };
        *self = Way { state: State::Resting { until: now.after_ms(REDIAL_MS) }, ..Way::default() };
        Some(conn)
    }

    fn say(&mut self, frame: &Frame, batches: &[Bytes]) {
        if !matches!(self.state, State::Open(_)) || self.waiting > WAITING_BYTES_MAX {
            return;
        }
        let len = batches.iter().map(Bytes::len).sum::<usize>();
        if frame.is_secret() {
            let head = frame.head(len);
            self.waiting += (head.len() + len) as u64;
            self.end_small();
            return self.parts.push(Part::Secret(Hidden(head.freeze())));
        }
        self.small.reserve(HEAD_BYTES_TYPICAL);
        self.waiting += (frame.put_head(&mut self.small, len) + len) as u64;
        for batch in batches {
            if batch.len() <= COPIED_BYTES_MAX {
                self.small.extend_from_slice(batch);
            } else {
                self.end_small();
                self.parts.push(Part::Memory(batch.clone()));
            }
        }
    }

    fn end_small(&mut self) {
        if !self.small.is_empty() {
            self.parts.push(Part::Memory(self.small.split().freeze()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_of_another_version_is_refused_and_that_is_said_once() {
        let mut peers = Peers::new(NodeId(1), [NodeId(2)]);
        let said = [1, 2].map(|n| {
            let (conn, mut out) = (ConnId(n), Outbox::default());
            peers.accept_peer(conn);
            // A hello that begins with version 7.
            assert!(peers.receive(conn, BytesMut::from(&[0, 0, 0, 4, 0, 0, 7, 0][..])).is_empty());
            peers.flush(Mono(0), &mut out);
            assert!(matches!(out.net[0], NetOp::Close { conn: of, .. } if of == conn));
            out.facts
        });
        let [Fact::Warning(why)] = &said[0][..] else { panic!("{said:?}") };
        assert!(why.contains("protocol version 7") && why.contains("uses version 1"), "{why}");
        assert!(said[1].is_empty(), "{said:?}");
    }

    #[test]
    fn only_an_accepted_node_may_send_frames_of_any_length() {
        let hello = Hello {
            node: NodeId(2),
            life: 1,
            cluster: None,
            members: 0,
            endpoints: Vec::new(),
            rack: None,
            has_words: false,
            began: memory::Beginning::default(),
        };
        let is_refused = |says_hello: bool, is_accepted: bool, length: u32| {
            let (mut peers, conn) = (Peers::new(NodeId(1), [NodeId(2)]), ConnId(1));
            peers.accept_peer(conn);
            let mut bytes = BytesMut::new();
            if says_hello {
                bytes.extend_from_slice(&Frame::Hello(hello.clone()).head(0));
            }
            bytes.extend_from_slice(&length.to_be_bytes());
            assert_eq!(peers.receive(conn, bytes).len(), usize::from(says_hello));
            if is_accepted {
                assert!(peers.greeted(Mono(0), conn, hello.clone(), Configuration::default()));
            }
            peers.receive(conn, BytesMut::from(&[0][..]));
            !peers.refused.is_empty()
        };
        assert!(is_refused(false, false, 2 << 20));
        assert!(!is_refused(true, false, 2 << 20));
        assert!(is_refused(true, false, 1 << 30));
        assert!(!is_refused(true, true, 1 << 30));
    }
}
