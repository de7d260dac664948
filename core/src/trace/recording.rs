//! A recording: one life of a machine, so that it can be lived again.
//!
//! It begins with what the machine was made of ([`MachineSetup`]). Then each turn follows: its [`Now`], its events, and a hash of
//! all effects that it had. Every byte that a disk answered is in an event, so that the recording needs no image of the
//! data directory, and a machine that is made the same way and given the same turns must want the same of the world,
//! turn by turn. [`Recorder`] is a machine around a machine: the loop that drives it does not know.
//!
//! ```text
//! "SORDTRC" version:u8                                   magic
//! { len:u32 crc:u32 kind:u8 bytes }*                     records; little-endian; CRC-32 of kind and bytes
//! kind 0: MachineSetup   1: a turn: hash:u32, Now, events to the end   2: the end, with its reason
//!      3: Outcomes of what is said in confidence in the next turn
//! ```
//!
//! Nobody gets in with what is in a recording: passwords, proofs and tokens are left out of the
//! events, and what came of them is told instead.
//!
//! Only the program that made a recording can replay it. Whatever the version, the first thing in the
//! first record is that program's name, so that every other one can name it ([`Reader::program`]).
//!
//! A process that is killed leaves the front of a recording; a record that is not whole ends it. One that is whole and
//! does not fit its CRC is damage.

use super::redact::{Piece, Sender, Stream};
use super::{BadTrace, Sink, VERSION, decode, encode};
use crate::auth::confidence::Outcomes;
use crate::base::{ConnId, ListenerId};
use crate::config::broker::BrokerConfig;
use crate::limits::Limits;
use crate::seam::{Event, Machine, Mono, NodeId, Now, Outbox};
use crate::shard::Shard;
use bytes::{Bytes, BytesMut};
use sordini_log::StorageConfig;
use std::collections::{BTreeMap, BTreeSet};

const MAGIC: &[u8; 7] = b"SORDTRC";
const BIRTH: u8 = 0;
const TURN: u8 = 1;
const END: u8 = 2;
const OUTCOMES: u8 = 3;
/// Bytes of a record before its contents: length, CRC, kind.
const HEAD_BYTES: usize = 9;

/// What a machine is made of.
#[derive(Clone, Debug)]
pub struct MachineSetup {
    /// Version and build of the program; always the first field.
    pub program: String,
    /// All chance.
    pub seed: [u8; 32],
    /// What the broker was configured with, by key.
    pub given: BTreeMap<String, String>,
    /// See [`BrokerConfig::members`].
    pub members: Vec<NodeId>,
    /// See [`BrokerConfig::roster`].
    pub roster: Bytes,
    /// See [`BrokerConfig::addresses`].
    pub addresses: BTreeMap<NodeId, String>,
    /// See [`BrokerConfig::joins`].
    pub joins: bool,
    /// See [`BrokerConfig::cluster_id`]; a joining node learns it before the core starts.
    pub cluster_id: Option<String>,
    /// See [`BrokerConfig::disk_bytes`].
    pub disk_bytes: Option<u64>,
    /// See [`BrokerConfig::derived_defaults`].
    pub derived_defaults: BTreeMap<String, String>,
    /// Bounds.
    pub limits: Limits,
    /// Sizes of the storage.
    pub storage: StorageConfig,
}

impl MachineSetup {
    /// The machine.
    pub fn shard(&self) -> Result<Shard, BadTrace> {
        let mut given = self.given.clone();
        // Users are not told. They are not needed either: who got in is.
        let lines = given.iter_mut().filter(|(key, _)| key.ends_with("sasl.jaas.config"));
        lines.for_each(|(_, line)| *line = "Nobody required;".into());
        let mut config = BrokerConfig::new(given).map_err(|e| BadTrace(e.to_string()))?;
        (config.members, config.roster) = (self.members.clone(), self.roster.clone());
        (config.addresses, config.joins) = (self.addresses.clone(), self.joins);
        (config.cluster_id, config.disk_bytes) = (self.cluster_id.clone(), self.disk_bytes);
        config.derived_defaults.extend(self.derived_defaults.clone());
        Ok(Shard::new(config, self.limits.clone(), self.storage.clone(), self.seed))
    }
}

/// Where a recording goes.
pub trait RecordingSink {
    /// Whole records that follow those before; false if nothing more is wanted.
    fn write(&mut self, records: &[u8]) -> bool;
}

/// A machine whose life is recorded.
#[derive(Debug)]
pub struct Recorder<M, T> {
    machine: M,
    /// None once it is full.
    tape: Option<T>,
    /// Bytes that may still be written.
    left: u64,
    /// The turn under way: a record but for its head, its time and its hash.
    turn: Vec<u8>,
    /// How far connections are with their frames.
    streams: BTreeMap<ConnId, Stream>,
    /// The connections that other nodes have opened.
    peers: BTreeSet<ConnId>,
    /// Its time; none before its first event.
    now: Option<Now>,
}

impl<M: Machine, T: RecordingSink> Recorder<M, T> {
    /// Records `machine`, which must be as `birth` makes it. The tape gets at most `bytes_max`.
    pub fn new(
        mut machine: M,
        birth: &MachineSetup,
        mut tape: T,
        bytes_max: u64,
    ) -> Recorder<M, T> {
        machine.confided();
        let mut front = MAGIC.to_vec();
        front.push(VERSION as u8);
        let at = begin(&mut front, BIRTH);
        encode(birth, &mut front);
        finish(&mut front, at);
        let wanted = tape.write(&front);
        let left = bytes_max.saturating_sub(front.len() as u64);
        let (tape, turn, streams) = (wanted.then_some(tape), Vec::new(), BTreeMap::new());
        Recorder { machine, tape, left, turn, streams, peers: BTreeSet::new(), now: None }
    }

    /// The machine.
    pub fn machine(&self) -> &M {
        &self.machine
    }

    fn begin_turn(&mut self, now: Now) {
        sordini_log::cross_check!(
            self.now.is_none_or(|before| before == now),
            "a turn has one time"
        );
        if self.now.is_none() {
            self.now = Some(now);
            self.turn.clear();
            begin(&mut self.turn, TURN);
            self.turn.extend([0; 4]);
            encode(&now, &mut self.turn);
        }
    }

    fn end_turn(&mut self, hash: u32, outcomes: &Outcomes) {
        self.now = None;
        self.turn[HEAD_BYTES..HEAD_BYTES + 4].copy_from_slice(&hash.to_le_bytes());
        finish(&mut self.turn, 0);
        if !outcomes.is_empty() {
            let mut told = Vec::new();
            let at = begin(&mut told, OUTCOMES);
            encode(outcomes, &mut told);
            finish(&mut told, at);
            self.turn.splice(..0, told);
        }
        let len = self.turn.len() as u64;
        if len > self.left {
            self.turn.clear();
            let at = begin(&mut self.turn, END);
            self.turn.extend(b"the recording has the size that was asked for");
            finish(&mut self.turn, at);
        }
        let wanted = self.tape.as_mut().is_some_and(|tape| tape.write(&self.turn));
        if !wanted || len > self.left {
            self.tape = None;
            self.turn = Vec::new();
        }
        self.left = self.left.saturating_sub(len);
    }
}

impl<M: Machine, T> Recorder<M, T> {
    /// Bytes of a client or peer, piece by piece: what is said in confidence is a piece of its own.
    fn hear(&mut self, now: Now, conn: ConnId, mut bytes: BytesMut, out: &mut Outbox) {
        loop {
            let stream = self.streams.entry(conn).or_default();
            let sender = match self.peers.contains(&conn) {
                true => Sender::Peer,
                false if self.machine.expects_token(conn) => Sender::Token,
                false => Sender::Client,
            };
            let Some(Piece { bytes, shown }) = stream.next(&mut bytes, sender) else { return };
            match shown {
                None => {
                    let event = Event::Bytes { conn, bytes };
                    encode(&event, &mut self.turn);
                    self.machine.step(now, event, out);
                }
                Some(shown) => {
                    encode(&Event::Bytes { conn, bytes: shown }, &mut self.turn);
                    self.machine.step(now, Event::Bytes { conn, bytes }, out);
                }
            }
        }
    }
}

impl<M: Machine, T: RecordingSink> Machine for Recorder<M, T> {
    fn step(&mut self, now: Now, mut event: Event, out: &mut Outbox) {
        if self.tape.is_some() {
            self.begin_turn(now);
            match event {
                Event::Bytes { conn, bytes } => return self.hear(now, conn, bytes, out),
                Event::Opened { conn, listener: ListenerId::PEERS, .. } => {
                    self.peers.insert(conn);
                }
                Event::Closed { conn, .. } => {
                    self.streams.remove(&conn);
                    self.peers.remove(&conn);
                }
                _ => {}
            }
            encode(&event, &mut self.turn);
        } else if let Event::Bytes { conn, bytes } = &mut event
            && let Some(stream) = self.streams.remove(conn)
        {
            stream.release(bytes);
        }
        self.machine.step(now, event, out);
    }

    fn flush(&mut self, now: Now, out: &mut Outbox) {
        self.machine.flush(now, out);
        let outcomes = self.machine.confided();
        if self.tape.is_some() {
            self.begin_turn(now);
            self.end_turn(hash(out), &outcomes);
        }
    }

    fn deadline(&self) -> Option<Mono> {
        self.machine.deadline()
    }

    fn owes(&self, conn: ConnId) -> bool {
        self.machine.owes(conn)
    }
}

/// Hash of everything that a turn wants of the world and reports.
pub fn hash(out: &Outbox) -> u32 {
    let mut hash = crc32fast::Hasher::new();
    encode(&out.disk, &mut hash);
    encode(&out.net, &mut hash);
    encode(&out.jobs, &mut hash);
    encode(&out.store, &mut hash);
    encode(&out.source, &mut hash);
    encode(&out.facts, &mut hash);
    hash.finalize()
}

/// A turn as it was lived.
#[derive(Clone, Debug)]
pub struct Turn {
    /// Its time.
    pub now: Now,
    /// What happened.
    pub events: Vec<Event>,
    /// What came of what was said in confidence; a shard is told before
    /// ([`Shard::foretell`](crate::shard::Shard::foretell)).
    pub outcomes: Outcomes,
    /// [`hash`] of what followed.
    pub hash: u32,
}

/// What comes next in a recording.
#[derive(Clone, Debug)]
pub enum Next {
    /// A turn.
    Turn(Turn),
    /// The recording ends here; why.
    End(String),
}

/// Reads a recording.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    /// Bytes of all of it.
    len: usize,
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    /// Whether these bytes begin as a recording does.
    pub fn knows(bytes: &[u8]) -> bool {
        bytes.starts_with(MAGIC)
    }

    /// Which program made the recording, in whatever version.
    pub fn program(bytes: &[u8]) -> Result<String, BadTrace> {
        let (_, mut birth, _) = Reader::open(bytes)?;
        decode(&mut birth)
    }

    /// Begins a recording: what the machine was made of.
    pub fn begin(bytes: &'a [u8]) -> Result<(MachineSetup, Reader<'a>), BadTrace> {
        let (version, mut birth, reader) = Reader::open(bytes)?;
        if version != VERSION {
            let program: String = decode(&mut birth)?;
            return Err(BadTrace(format!(
                "expected version {VERSION}, got {version}; replay it with sordini {program}"
            )));
        }
        Ok((decode(&mut birth)?, reader))
    }

    /// The version, the first record and what follows.
    fn open(bytes: &'a [u8]) -> Result<(u32, &'a [u8], Reader<'a>), BadTrace> {
        let rest = bytes
            .strip_prefix(MAGIC)
            .ok_or_else(|| BadTrace("it is not a recording of `sordini serve --record`".into()))?;
        let is_cut = || BadTrace("its header is truncated".into());
        let (version, rest) = rest.split_first().ok_or_else(is_cut)?;
        let mut reader = Reader { len: bytes.len(), rest };
        match reader.record()? {
            Some((BIRTH, birth)) => Ok((u32::from(*version), birth, reader)),
            _ => Err(is_cut()),
        }
    }

    /// What comes next.
    pub fn next_turn(&mut self) -> Result<Next, BadTrace> {
        let mut outcomes = Outcomes::default();
        let mut record = self.record()?;
        if let Some((OUTCOMES, mut told)) = record {
            outcomes = decode(&mut told)?;
            record = self.record()?;
        }
        match record {
            Some((TURN, bytes)) => {
                let (hash, mut bytes) = bytes
                    .split_first_chunk()
                    .ok_or_else(|| BadTrace("a turn without a hash".into()))?;
                let now = decode(&mut bytes)?;
                let mut events = Vec::new();
                while !bytes.is_empty() {
                    events.push(decode(&mut bytes)?);
                }
                let hash = u32::from_le_bytes(*hash);
                Ok(Next::Turn(Turn { now, events, outcomes, hash }))
            }
            Some((END, why)) => Ok(Next::End(String::from_utf8_lossy(why).into_owned())),
            Some((kind, _)) => Err(BadTrace(format!("a record of kind {kind}"))),
            None if self.rest.is_empty() => Ok(Next::End("the process exited".into())),
            None => Ok(Next::End("the process exited while writing the next turn".into())),
        }
    }

    /// The next record, if it is whole.
    fn record(&mut self) -> Result<Option<(u8, &'a [u8])>, BadTrace> {
        let Some((crc, record, rest)) = self.cut() else { return Ok(None) };
        let came = crc32fast::hash(record);
        if came != crc {
            let at = self.len - self.rest.len();
            return Err(BadTrace(format!(
                "the record at byte {at} is corrupt: expected CRC {crc:08x}, got {came:08x}; use \
                 --until to stop before it"
            )));
        }
        self.rest = rest;
        Ok(record.split_first().map(|(kind, bytes)| (*kind, bytes)))
    }

    /// The next record with the CRC before it and what follows, if all of it is there.
    fn cut(&self) -> Option<(u32, &'a [u8], &'a [u8])> {
        let (len, rest) = self.rest.split_first_chunk()?;
        let (crc, rest) = rest.split_first_chunk()?;
        let (record, rest) = rest.split_at_checked(u32::from_le_bytes(*len) as usize)?;
        Some((u32::from_le_bytes(*crc), record, rest))
    }
}

/// Room for the head of a record, whose place is returned.
fn begin(into: &mut Vec<u8>, kind: u8) -> usize {
    let at = into.len();
    into.put(&[0; 8]);
    into.push(kind);
    at
}

/// Fills in the head of the record that began at `at` and ends here.
fn finish(into: &mut [u8], at: usize) {
    let (head, record) = into[at..].split_at_mut(8);
    let len = u32::try_from(record.len()).expect("a turn is smaller than 4 GiB");
    head[..4].copy_from_slice(&len.to_le_bytes());
    head[4..].copy_from_slice(&crc32fast::hash(record).to_le_bytes());
}
