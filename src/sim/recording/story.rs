//! The turns of recordings as the lines of a timeline page.

use super::Replay;
use bytes::Bytes;
use sordini_core::api::row;
use sordini_core::peers::frame::Frame;
use sordini_core::seam::{Body, ConnId, Done, Event, Fact, ListenerId, NetOp, Outbox, Part};
use sordini_core::trace::recording::Turn;
use sordini_sim::world::stands::{Stands, changes};
use sordini_sim::world::trace::{LogNames, makes_durable, net_operation, operation, result};
use sordini_sim::world::{Actor, Kind, Line};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// As many lines as a browser can show.
pub const LINES_MAX: usize = 100_000;
/// Frames that the label of a message between nodes names.
const FRAMES_NAMED: usize = 4;

/// What happened, as the simulator tells a run: a lane for each node and each client connection.
#[derive(Default)]
pub struct Story {
    lines: VecDeque<Line>,
    /// Lines before those.
    pub left_out: usize,
    /// The nodes that have a recording.
    recorded: BTreeSet<u32>,
    /// By recording and connection: who is at the other end, once that is known.
    ends: BTreeMap<(usize, ConnId), Option<Actor>>,
    /// Clients so far. Connection numbers repeat between recordings, so several are renumbered.
    clients: Option<u32>,
    /// By recording and purpose: the disk operations in flight.
    submitted: BTreeMap<(usize, Done), VecDeque<(Kind, String)>>,
    stands: Stands,
}

impl Story {
    /// An empty story of these recordings.
    pub fn of(replays: &[Replay<'_>]) -> Story {
        let recorded = replays.iter().map(Replay::lane).collect();
        Story { recorded, clients: (replays.len() > 1).then_some(0), ..Story::default() }
    }

    fn push(&mut self, at: u64, kind: Kind, actor: Actor, text: String) {
        if self.lines.len() == LINES_MAX {
            self.lines.pop_front();
            self.left_out += 1;
        }
        self.lines.push_back(Line { at, kind, actor, text });
    }

    /// Adds a turn that `replay` has just taken.
    pub fn add(&mut self, replay: &Replay<'_>, at: u64, turn: &Turn, out: &Outbox) {
        let (node, names) = (Actor::Node(replay.lane()), &replay.names);
        turn.events.iter().for_each(|event| self.add_event(replay, at, event));
        for op in &out.disk {
            self.push(at, Kind::Submit, node, format!("submits {}", operation(op)));
            let kind = if makes_durable(op) { Kind::Sync } else { Kind::Disk };
            let submitted = self.submitted.entry((replay.number, op.done)).or_default();
            submitted.push_back((kind, operation(op)));
        }
        for op in &out.net {
            let (to, text) = match op {
                NetOp::Send { conn, body } => match self.end(replay, *conn) {
                    to @ Some(Actor::Node(_)) => (to, frames(body, names)),
                    to => (to, format!("responds with {} bytes", body.len())),
                },
                other => (None, net_operation(other)),
            };
            self.push(at, to.map_or(Kind::Note, |to| Kind::Send { to, arrives: at }), node, text);
        }
        for fact in &out.facts {
            let is_watermark = matches!(fact, Fact::HighWatermark { .. });
            let kind = if is_watermark { Kind::Watermark } else { Kind::Fact };
            self.push(at, kind, node, names.fact(fact));
        }
        if replay.is_clustered() {
            for (kind, text) in changes(&mut self.stands, replay.lane(), replay.shard.node()) {
                self.push(at, kind, node, text);
            }
        }
        for event in &turn.events {
            if let Event::Closed { conn, .. } = event {
                self.ends.remove(&(replay.number, *conn));
            }
        }
    }

    fn add_event(&mut self, replay: &Replay<'_>, at: u64, event: &Event) {
        let node = Actor::Node(replay.lane());
        let kind = if matches!(event, Event::Boot) { Kind::Boot } else { Kind::Take };
        match event {
            // The page pairs a completion with its operation by the text.
            Event::Disk(completion) => {
                let key = (replay.number, completion.done);
                let mut submitted = self.submitted.remove(&key).unwrap_or_default();
                let first = submitted.pop_front();
                self.submitted.extend((!submitted.is_empty()).then_some((key, submitted)));
                if let Some((kind, op)) = first {
                    let kind = if completion.result.is_ok() { kind } else { Kind::Disk };
                    let text = format!("disk: {op} -> {}", result(&completion.result));
                    return self.push(at, kind, node, text);
                }
            }
            Event::Opened { conn, listener, .. } => {
                let end = (*listener != ListenerId::PEERS).then(|| self.new_client(*conn));
                self.ends.insert((replay.number, *conn), end);
            }
            Event::Dialled { node, conn: Some(conn), .. } => {
                self.ends.insert((replay.number, *conn), Some(Actor::Node(node.0 as u32)));
            }
            Event::Bytes { conn, bytes } => match self.end(replay, *conn) {
                // Its own recording has the arrow.
                Some(Actor::Node(from)) if self.recorded.contains(&from) => {
                    let text = format!("receives {} bytes from node {from}", bytes.len());
                    return self.push(at, kind, node, text);
                }
                Some(from) => {
                    let is_client = matches!(from, Actor::Client(_));
                    let name = is_client.then(|| request_name(bytes)).flatten().unwrap_or_default();
                    let text = format!("{name}{} bytes", bytes.len());
                    return self.push(at, Kind::Send { to: node, arrives: at }, from, text);
                }
                None => {}
            },
            _ => {}
        }
        self.push(at, kind, node, replay.names.event(event));
    }

    fn new_client(&mut self, conn: ConnId) -> Actor {
        let Some(count) = &mut self.clients else {
            return Actor::Client(u32::try_from(conn.0).unwrap_or(u32::MAX));
        };
        *count += 1;
        Actor::Client(*count)
    }

    /// Who is at the other end of a connection. A peer is known once its handshake is accepted.
    fn end(&mut self, replay: &Replay<'_>, conn: ConnId) -> Option<Actor> {
        let end = self.ends.get_mut(&(replay.number, conn))?;
        let speaker = || replay.shard.node().peers().speaker(conn);
        *end = end.or_else(|| Some(Actor::Node(speaker()?.0 as u32)));
        *end
    }

    /// A recording has ended, while others may go on.
    pub fn end_of(&mut self, replay: &Replay<'_>, at: u64, why: &str) {
        self.stands.retain(|(node, _), _| *node != replay.lane());
        self.push(at, Kind::Down, Actor::Node(replay.lane()), format!("end of recording: {why}"));
    }

    /// The last [`LINES_MAX`] lines.
    pub fn lines(&mut self) -> &[Line] {
        self.lines.make_contiguous()
    }
}

/// The request that a client's bytes begin with, if they do.
fn request_name(bytes: &[u8]) -> Option<String> {
    let head = bytes.get(4..8)?;
    let row = row(i16::from_be_bytes([head[0], head[1]]))?;
    let version = i16::from_be_bytes([head[2], head[3]]);
    row.versions.contains(&version).then(|| format!("{} {version}, ", row.name))
}

/// Names the first frames of a message to another node.
fn frames(body: &Body, names: &LogNames) -> String {
    let parts = body.parts.iter().map(|part| match part {
        Part::Memory(bytes) => &bytes[..],
        Part::Secret(hidden) => &hidden.0[..],
        Part::File { .. } => &[],
    });
    let mut rest = Bytes::from(parts.collect::<Vec<_>>().concat());
    let mut named = Vec::new();
    while let Some(len) = rest.first_chunk().map(|len| 4 + u32::from_be_bytes(*len) as usize) {
        if named.len() == FRAMES_NAMED || len > rest.len() {
            named.push("...".to_owned());
            break;
        }
        named.push(match Frame::read(rest.split_to(len).slice(4..)) {
            Ok(Frame::Log { log, message, .. }) => {
                format!(
                    "{} of {} in epoch {}",
                    variant(&message.body),
                    names.of(log),
                    message.epoch
                )
            }
            Ok(Frame::State { log, .. }) => format!("snapshot of {}", names.of(log)),
            Ok(Frame::Handshake(frame)) => variant(&frame),
            Ok(frame) => variant(&frame),
            Err(why) => why.to_string(),
        });
    }
    format!("{}; {} bytes", named.join(", "), body.len())
}

/// The name of an enum's variant, without its fields.
fn variant(value: &impl std::fmt::Debug) -> String {
    format!("{value:?}").chars().take_while(char::is_ascii_alphanumeric).collect()
}
