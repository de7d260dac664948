//! What nodes of a cluster say to each other, as bytes.
//!
//! A frame is `u32 length | u8 kind | fields`, all integers big endian. A string is `u16 length |
//! UTF-8`; a replica and a configuration are those of hard states (`hard_state`). Record batches
//! are the last field and run to the end of the frame, so that they are never copied into it. The
//! [`Hello`] at the start of a connection carries the version of all this.
//!
//! The layout of a released frame never changes. New frames are *extensions*, which a node skips if
//! it does not know them, so that releases can be mixed during a rolling upgrade. One that must be
//! understood is sent only from its [level](Frame::level) on.

use crate::auth::confidence::Hidden;
use crate::auth::{Groups, Principal};
use crate::base::DirectoryId;
use crate::base::mirror::messages::MirrorMessage;
use crate::base::replica_set;
use crate::config::broker::Endpoint;
use crate::metadata::TopicId;
use crate::metadata::members::Progress;
use crate::peers::listeners::Listeners;
use crate::peers::memory::Beginning;
use crate::peers::status::Status;
use crate::txn::messages::Message as TransactionMessage;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use sordini_log::clean::CleanPoint;
use sordini_log::{LogId, Offset};
use sordini_raft::NodeId;
use sordini_raft::consensus::{Configuration, Message};
use sordini_wire::api::ApiKey;
use sordini_wire::primitive::Str;
use std::net::IpAddr;
use std::ops::Range;

mod cluster;
mod cut;
mod handshake;
mod level;
mod load;
mod membership;
mod mirror;
mod query;
mod replica;
mod share;
mod stop;
mod store;
mod transaction;
mod unclean;

pub use cluster::{LeaderReport, Loss};
pub use cut::{CutBody, CutMessage};
pub use handshake::{Directory, Handshake, Levels};
use handshake::{handshake, put_handshake};
pub use load::{LoadMessage, LoadSlice, LogLoad, NodeReport};
pub use membership::{Invitation, Membership, Profile};
pub use query::Query;
use query::{put_query, query};
use replica::{body, put_body};
pub use stop::StopMessage;
pub use store::StoreView;
use transaction::{put_transaction, transaction};
pub use unclean::{LogPosition, Unclean, UncleanStep};

/// The version that is spoken.
pub const VERSION: u16 = 1;

/// Precedes the kind of an extension frame. Releases that predate extensions read it as the
/// response to a request that they never forwarded, and drop it.
pub const EXTENSION: [u8; 10] = [5, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1];

/// The extension frame with which a node that knows only addresses asks for the node ids. The
/// response comes back on the same connection, which is then closed.
pub const ROSTER_REQUEST: [u8; 11] = [5, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1, 50];

/// The kind of a [`Frame::Request`].
pub const REQUEST: u8 = 4;

/// The same if it has groups, which follow the principal as `u16 count | names`.
pub const REQUEST_WITH_GROUPS: u8 = 29;

/// The kind of a [`Frame::Credentials`].
pub const CREDENTIALS: u8 = 24;

/// Who speaks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    /// The node.
    pub node: NodeId,
    /// Which life of its data directory this is.
    pub life: u64,
    /// The cluster that it belongs to, if it knows.
    pub cluster: Option<String>,
    /// Version of the members of the metadata log that it knows; 0: none.
    pub members: u64,
    /// Where clients reach it, by listener.
    pub endpoints: Vec<Endpoint>,
    /// Its rack.
    pub rack: Option<String>,
    /// Whether it will send short words on this connection, and not record batches.
    pub has_words: bool,
    /// How its process has begun.
    pub began: Beginning,
}

impl Hello {
    pub fn directory(&self) -> DirectoryId {
        DirectoryId(self.life)
    }
}

/// Which lives of a log speak to each other on their nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lives {
    /// The sender's.
    pub from: u64,
    /// Whom it speaks to.
    pub to: u64,
}

/// Everything that is said.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // a variant says what its fields are
pub enum Frame {
    /// The first word of a connection.
    Hello(Hello),
    /// About the data directories of the two nodes.
    Handshake(Handshake),
    /// About the nodes of the cluster.
    Membership(Membership),
    /// These are the members of the metadata log.
    Members(Configuration),
    /// From one replica of a log to another; with the batches that it speaks of.
    Log { log: LogId, lives: Lives, message: Message, batches: Bytes },
    /// The same from a replica that may have moved records to the object store. A receiver without
    /// the manifest would take them for deleted, so it drops the frame.
    TieredLog { log: LogId, lives: Lives, message: Message, batches: Bytes },
    /// The sender leads this log in this epoch.
    Leads { log: LogId, epoch: u32 },
    /// The receiver leads a log and has let go of records that the sender lacks. It wants to know
    /// what they amount to, from this byte on of what it was told as of this offset.
    WantState { log: LogId, end: Offset, at: u64 },
    /// A piece of that, from this byte on, of so many.
    State { log: LogId, end: Offset, at: u64, len: u64, bytes: Bytes },
    /// The sender leads this log in this epoch, and has nothing to say of it until something
    /// happens: whoever has all of it up to `end` need not listen.
    Rests { log: LogId, epoch: u32, end: Offset },
    /// The sender leads this log in this epoch, unless the receiver knows better.
    Confirm { log: LogId, epoch: u32, round: u64 },
    /// The receiver does, as far as the sender knows.
    Confirmed { log: LogId, epoch: u32, round: u64 },
    /// The sender is there, and so many groups of its journal are durable.
    Alive { groups: u64 },
    /// The receiver, if it is this process, has begun with fewer than its data directory had.
    Forgotten { process: u64, groups: u64 },
    /// The sender leads a partition, and wants this record to be written into the metadata.
    Draft { record: Bytes },
    /// The sender's replica of this log is durably compacted to this point.
    Cleaned { log: LogId, life: u64, point: CleanPoint },
    /// The sender leads this log, and says how far a change of its members is.
    Progress { log: LogId, progress: Progress },
    /// The sender has done what the metadata say below this offset.
    Knows { end: Offset },
    /// A client's request that only the leader of the metadata log can serve.
    Request {
        number: u64,
        listener: u16,
        host: Option<IpAddr>,
        principal: Principal,
        groups: Groups,
        request: Bytes,
    },
    /// The answer to it; `None` if it cannot be taken now.
    Answer { number: u64, answer: Option<Bytes> },
    /// Between a coordinator of transactions and the leader of a partition.
    Transaction(TransactionMessage),
    /// A confirmed read of another node's state, or its result.
    Query(Query),
    /// The sender has no producer ids left.
    WantProducerIds,
    /// These ids are the receiver's.
    ProducerIds(Range<i64>),
    /// The sender's condition and links.
    Status(Status),
    /// The heartbeat of the connection for records, with the sender's clock.
    Ping { tick: u64 },
    /// The sender leads a log with this ISR, or has resigned.
    Leader(LeaderReport),
    /// A frame between two nodes whose own link is broken.
    Relay { from: NodeId, to: NodeId, frame: Box<Frame> },
    /// A forwarded request was not carried out, and may be sent again.
    Declined { number: u64 },
    /// Precedes a report: this version of the log's replica set has had a leader.
    LedVersion { log: LogId, version: u64 },
    /// An operator wants the preferred replica of this log to lead.
    Elect { log: LogId },
    /// Where does the receiver's metadata log end?
    WantMetadataEnd { round: u64 },
    /// The response to that.
    MetadataEnd { round: u64, end: Offset },
    /// A step of an unclean election.
    Unclean(Unclean),
    /// To the controller: a replica of this partition must be replaced.
    Rebuild { topic: TopicId, partition: i32, loss: Loss },
    /// The names of the sender's client listeners.
    Listeners(Listeners),
    /// A step of a cut for the object store.
    Cut(Box<CutMessage>),
    /// What the sender knows of its object store.
    Store(StoreView),
    /// The controller's request for a load report, or a slice of one.
    Load(LoadMessage),
    /// A step of the stop lease.
    Stop(StopMessage),
    /// About mirrors.
    Mirror(Box<MirrorMessage>),
    /// The client properties for a mirror's source. It is never relayed, so that recordings find it.
    Credentials { id: u64, properties: Hidden },
}

/// Why bytes are no frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// They are nothing that is ever said.
    #[error("not a frame of the peer protocol")]
    Nonsense,
    /// The sender is of another time.
    #[error(
        "it uses peer protocol version {0}, but this node uses version {VERSION}: run the same \
         sordini version on both"
    )]
    Version(u16),
    /// An extension frame of a later release. It is skipped, and the connection stays open.
    #[error("an unknown extension frame")]
    UnknownExtension,
}

impl Frame {
    /// Its bytes without the batches, which follow and have `batches_len` bytes.
    pub fn head(&self, batches_len: usize) -> BytesMut {
        let mut out = BytesMut::with_capacity(96);
        self.put_head(&mut out, batches_len);
        out
    }

    /// Appends the same to `out`, and returns its length.
    pub(super) fn put_head(&self, out: &mut BytesMut, batches_len: usize) -> usize {
        let start = out.len();
        out.put_u32(0);
        self.put(out);
        let head_len = out.len() - start;
        let len = u32::try_from(head_len - 4 + batches_len).expect("batches have a bound");
        out[start..start + 4].copy_from_slice(&len.to_be_bytes());
        head_len
    }

    /// Whether it has passwords, which no trace may show or hash.
    pub fn is_secret(&self) -> bool {
        // The API table is in a higher layer; a test there compares it with this list.
        const KEYS: [ApiKey; 9] = [
            ApiKey::ALTER_CONFIGS,
            ApiKey::SASL_AUTHENTICATE,
            ApiKey::RENEW_DELEGATION_TOKEN,
            ApiKey::EXPIRE_DELEGATION_TOKEN,
            ApiKey::INCREMENTAL_ALTER_CONFIGS,
            ApiKey::ALTER_USER_SCRAM_CREDENTIALS,
            ApiKey::UPDATE_FEATURES,
            ApiKey::CREATE_MIRROR,
            ApiKey::UPDATE_MIRROR,
        ];
        let Frame::Request { request, .. } = self else {
            return matches!(self, Frame::Credentials { .. });
        };
        KEYS.iter().any(|key| request.starts_with(&key.0.to_be_bytes()))
    }

    fn put(&self, out: &mut BytesMut) {
        match self {
            Frame::Hello(hello) => {
                out.put_u8(0);
                put_hello(out, hello);
            }
            Frame::Handshake(frame) => put_handshake(out, frame),
            Frame::Membership(frame) => membership::put(out, frame),
            Frame::Members(members) => {
                out.put_u8(1);
                replica_set::put_configuration(out, members);
            }
            Frame::Log { log, lives, message, .. }
            | Frame::TieredLog { log, lives, message, .. } => {
                out.put_u8(if matches!(self, Frame::Log { .. }) { 2 } else { 19 });
                out.put_u64(log.0);
                out.put_u64(lives.from);
                out.put_u64(lives.to);
                out.put_u32(message.epoch);
                put_body(out, &message.body);
            }
            Frame::Leads { log, epoch } => {
                out.put_u8(3);
                out.put_u64(log.0);
                out.put_u32(*epoch);
            }
            Frame::Request { number, listener, host, principal, groups, request } => {
                out.put_u8(if groups.is_empty() { REQUEST } else { REQUEST_WITH_GROUPS });
                out.put_u64(*number);
                out.put_u16(*listener);
                put_text(out, &host.map(|host| host.to_string()).unwrap_or_default());
                put_text(out, &principal.kind);
                put_text(out, &principal.name);
                if !groups.is_empty() {
                    out.put_u16(groups.len() as u16);
                    groups.iter().for_each(|group| put_text(out, &group.name));
                }
                out.put_slice(request);
            }
            Frame::Answer { number, answer } => {
                out.put_u8(5);
                out.put_u64(*number);
                out.put_u8(u8::from(answer.is_some()));
                out.put_slice(answer.as_deref().unwrap_or_default());
            }
            Frame::Transaction(message) => {
                out.put_u8(6);
                put_transaction(out, message);
            }
            Frame::Knows { end } => {
                out.put_u8(9);
                out.put_u64(end.0);
            }
            Frame::WantState { log, end, at } => {
                out.put_u8(10);
                [log.0, end.0, *at].into_iter().for_each(|number| out.put_u64(number));
            }
            Frame::State { log, end, at, len, .. } => {
                out.put_u8(11);
                [log.0, end.0, *at, *len].into_iter().for_each(|number| out.put_u64(number));
            }
            Frame::Rests { log, epoch, end } => {
                out.put_u8(12);
                out.put_u32(*epoch);
                [log.0, end.0].into_iter().for_each(|number| out.put_u64(number));
            }
            Frame::Confirm { log, epoch, round } | Frame::Confirmed { log, epoch, round } => {
                out.put_u8(if matches!(self, Frame::Confirm { .. }) { 13 } else { 14 });
                out.put_u32(*epoch);
                [log.0, *round].into_iter().for_each(|number| out.put_u64(number));
            }
            Frame::Alive { groups } => {
                out.put_u8(15);
                out.put_u64(*groups);
            }
            Frame::Forgotten { process, groups } => {
                out.put_u8(18);
                out.put_u64(*process);
                out.put_u64(*groups);
            }
            Frame::Cleaned { log, life, point } => {
                out.put_slice(&EXTENSION);
                out.put_u8(40);
                for number in [log.0, *life, point.through.0, point.horizon.0] {
                    out.put_u64(number);
                }
            }
            Frame::Draft { record } => {
                out.put_u8(16);
                out.put_slice(record);
            }
            Frame::Progress { log, progress } => {
                out.put_u8(17);
                out.put_u64(log.0);
                let (version, learners) = (progress.version, progress.ready.clone());
                let ready = Configuration { version, learners, ..Configuration::default() };
                replica_set::put_configuration(out, &ready);
            }
            Frame::Query(query) => {
                out.put_slice(&EXTENSION);
                out.put_u8(30);
                put_query(out, query);
            }
            Frame::Cut(message) => cut::put(out, message),
            Frame::Unclean(message) => unclean::put(out, message),
            Frame::Stop(message) => stop::put(out, *message),
            Frame::Store(view) => store::put(out, view),
            Frame::Load(message) => load::put(out, message),
            Frame::Mirror(message) => mirror::put(out, message),
            Frame::Credentials { id, properties } => {
                out.put_u8(CREDENTIALS);
                out.put_u64(*id);
                out.put_slice(&properties.0);
            }
            Frame::WantProducerIds => out.put_u8(7),
            Frame::ProducerIds(ids) => {
                out.put_u8(8);
                out.put_i64(ids.start);
                out.put_i64(ids.end);
            }
            Frame::Status(_)
            | Frame::Ping { .. }
            | Frame::Leader(_)
            | Frame::Relay { .. }
            | Frame::Declined { .. }
            | Frame::LedVersion { .. }
            | Frame::Elect { .. }
            | Frame::WantMetadataEnd { .. }
            | Frame::MetadataEnd { .. }
            | Frame::Listeners(_)
            | Frame::Rebuild { .. } => cluster::put(out, self),
        }
    }

    /// Reads a frame without its length.
    pub fn read(mut bytes: Bytes) -> Result<Frame, Malformed> {
        if let [0, high, low, ..] = bytes[..]
            && let version = u16::from_be_bytes([high, low])
            && version != VERSION
        {
            return Err(Malformed::Version(version));
        }
        if bytes.starts_with(&EXTENSION) {
            bytes.advance(EXTENSION.len());
            return read(&mut bytes).ok_or(Malformed::UnknownExtension);
        }
        read(&mut bytes).ok_or(Malformed::Nonsense)
    }
}

fn read(bytes: &mut Bytes) -> Option<Frame> {
    let frame = match bytes.try_get_u8().ok()? {
        0 => Frame::Hello(hello(bytes)?),
        kind @ 20..=23 => Frame::Handshake(handshake(kind, bytes)?),
        membership::KIND => Frame::Membership(membership::read(bytes)?),
        1 => Frame::Members(members(bytes)?),
        kind @ (2 | 19) => {
            let log = LogId(bytes.try_get_u64().ok()?);
            let lives = Lives { from: bytes.try_get_u64().ok()?, to: bytes.try_get_u64().ok()? };
            let epoch = bytes.try_get_u32().ok()?;
            let message = Message { epoch, body: body(bytes)? };
            let batches = std::mem::take(bytes);
            return Some(match kind {
                2 => Frame::Log { log, lives, message, batches },
                _ => Frame::TieredLog { log, lives, message, batches },
            });
        }
        3 => {
            let log = LogId(bytes.try_get_u64().ok()?);
            Frame::Leads { log, epoch: bytes.try_get_u32().ok()? }
        }
        kind @ (REQUEST | REQUEST_WITH_GROUPS) => {
            let (number, listener) = (bytes.try_get_u64().ok()?, bytes.try_get_u16().ok()?);
            let host = text(bytes)?.parse().ok();
            let principal = Principal { kind: name(bytes)?, name: name(bytes)? };
            let count = if kind == REQUEST { 0 } else { bytes.try_get_u16().ok()? };
            let names = (0..count).map(|_| text(bytes)).collect::<Option<Vec<_>>>()?;
            let groups = Groups::new(names.iter().map(String::as_str));
            let request = std::mem::take(bytes);
            return Some(Frame::Request { number, listener, host, principal, groups, request });
        }
        5 => {
            let (number, is_some) = (bytes.try_get_u64().ok()?, flag(bytes)?);
            let answer = is_some.then(|| std::mem::take(bytes));
            Frame::Answer { number, answer }
        }
        6 => Frame::Transaction(transaction(bytes)?),
        30 => Frame::Query(query(bytes)?),
        cut::KIND | cut::LEVEL_4_KIND => Frame::Cut(Box::new(cut::read(bytes)?)),
        unclean::KIND => Frame::Unclean(unclean::read(bytes)?),
        load::KIND => Frame::Load(load::read(bytes)?),
        mirror::KIND => Frame::Mirror(Box::new(mirror::read(bytes)?)),
        CREDENTIALS => {
            let id = bytes.try_get_u64().ok()?;
            Frame::Credentials { id, properties: Hidden(std::mem::take(bytes)) }
        }
        stop::KIND => Frame::Stop(stop::read(bytes)?),
        store::KIND => Frame::Store(store::read(bytes)?),
        kind @ (50..=59 | cluster::LED_VERSION) => cluster::read(kind, bytes)?,
        7 => Frame::WantProducerIds,
        8 => Frame::ProducerIds(bytes.try_get_i64().ok()?..bytes.try_get_i64().ok()?),
        kind @ 12..=14 => {
            let epoch = bytes.try_get_u32().ok()?;
            let [log, number] = numbers(bytes)?;
            let (log, round) = (LogId(log), number);
            match kind {
                12 => Frame::Rests { log, epoch, end: Offset(number) },
                13 => Frame::Confirm { log, epoch, round },
                _ => Frame::Confirmed { log, epoch, round },
            }
        }
        15 => Frame::Alive { groups: bytes.try_get_u64().ok()? },
        18 => {
            let [process, groups] = numbers(bytes)?;
            Frame::Forgotten { process, groups }
        }
        40 => {
            let [log, life, through, horizon] = numbers(bytes)?;
            let point = CleanPoint { through: Offset(through), horizon: Offset(horizon) };
            Frame::Cleaned { log: LogId(log), life, point }
        }
        16 => Frame::Draft { record: std::mem::take(bytes) },
        17 => {
            let log = LogId(bytes.try_get_u64().ok()?);
            let Configuration { version, learners, .. } = members(bytes)?;
            Frame::Progress { log, progress: Progress { version, ready: learners } }
        }
        9 => Frame::Knows { end: Offset(bytes.try_get_u64().ok()?) },
        10 => {
            let [log, end, at] = numbers(bytes)?;
            Frame::WantState { log: LogId(log), end: Offset(end), at }
        }
        11 => {
            let [log, end, at, len] = numbers(bytes)?;
            let (log, end, bytes) = (LogId(log), Offset(end), std::mem::take(bytes));
            return Some(Frame::State { log, end, at, len, bytes });
        }
        _ => return None,
    };
    bytes.is_empty().then_some(frame)
}

fn numbers<const N: usize>(bytes: &mut Bytes) -> Option<[u64; N]> {
    let mut numbers = [0; N];
    for number in &mut numbers {
        *number = bytes.try_get_u64().ok()?;
    }
    Some(numbers)
}

fn members(bytes: &mut Bytes) -> Option<Configuration> {
    let mut rest = &bytes[..];
    let members = replica_set::configuration(&mut rest)?;
    let read = bytes.len() - rest.len();
    bytes.advance(read);
    Some(members)
}

fn put_text(out: &mut BytesMut, text: &str) {
    let len = u16::try_from(text.len()).expect("names are shorter than 64 KiB");
    out.put_u16(len);
    out.put_slice(text.as_bytes());
}

fn slice(bytes: &mut Bytes) -> Option<Bytes> {
    let len = usize::from(bytes.try_get_u16().ok()?);
    (len <= bytes.len()).then(|| bytes.split_to(len))
}

fn text(bytes: &mut Bytes) -> Option<String> {
    String::from_utf8(slice(bytes)?.to_vec()).ok()
}

fn name(bytes: &mut Bytes) -> Option<Str> {
    Some(Str::from(&*text(bytes)?))
}

fn flag(bytes: &mut Bytes) -> Option<bool> {
    match bytes.try_get_u8().ok()? {
        0 => Some(false),
        1 => Some(true),
        _ => None,
    }
}

fn put_hello(out: &mut BytesMut, hello: &Hello) {
    out.put_u16(VERSION);
    out.put_i32(hello.node.0);
    out.put_u64(hello.life);
    put_text(out, hello.cluster.as_deref().unwrap_or_default());
    out.put_u64(hello.members);
    put_text(out, hello.rack.as_deref().unwrap_or_default());
    out.put_u8(u8::from(hello.has_words));
    out.put_u64(hello.began.process);
    out.put_u64(hello.began.groups);
    out.put_u16(hello.endpoints.len() as u16);
    for endpoint in &hello.endpoints {
        put_text(out, &endpoint.host);
        out.put_u16(endpoint.port);
    }
}

fn hello(bytes: &mut Bytes) -> Option<Hello> {
    bytes.try_get_u16().ok()?; // the version, at which the caller has looked
    let some = |text: String| (!text.is_empty()).then_some(text);
    let (node, life) = (NodeId(bytes.try_get_i32().ok()?), bytes.try_get_u64().ok()?);
    let (cluster, members) = (some(text(bytes)?), bytes.try_get_u64().ok()?);
    let (rack, has_words) = (some(text(bytes)?), flag(bytes)?);
    let [process, groups] = numbers(bytes)?;
    let began = Beginning { process, groups };
    let count = bytes.try_get_u16().ok()?;
    let endpoint = |_| Some(Endpoint { host: text(bytes)?, port: bytes.try_get_u16().ok()? });
    let endpoints = (0..count).map(endpoint).collect::<Option<_>>()?;
    Some(Hello { node, life, cluster, members, endpoints, rack, has_words, began })
}

#[cfg(test)]
mod tests;
