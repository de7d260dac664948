//! Extension frames about the health and listeners of nodes, leaders and lost replicas.

use super::{EXTENSION, Frame, flag, numbers, put_text, text};
use crate::base::Condition;
use crate::config::broker::Endpoint;
use crate::metadata::TopicId;
use crate::peers::listeners::Listeners;
use crate::peers::status::{Link, Status};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use sordini_log::{LogId, Offset};
use sordini_raft::NodeId;

const STATUS: u8 = 50;
const LEADER: u8 = 51;
const RELAY: u8 = 52;
const DECLINED: u8 = 53;
const ELECT: u8 = 54;
const REBUILD: u8 = 55;
const PING: u8 = 56;
const WANT_METADATA_END: u8 = 57;
const METADATA_END: u8 = 58;
const LISTENERS: u8 = 59;
pub(super) const LED_VERSION: u8 = 91;

/// What a leader tells all nodes about a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderReport {
    /// The log.
    pub log: LogId,
    /// The leader epoch.
    pub epoch: u32,
    /// Counts the reports of that epoch.
    pub version: u32,
    /// The in-sync replicas, the leader among them. Empty once it has resigned.
    pub isr: Vec<NodeId>,
}

/// Why the sender asks for a replica to be replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The other of two replicas is lost. The sender's is undamaged, and has this version of the
    /// replica set.
    Partner(u64),
    /// The sender cannot read the hard state of the replica that it had up to this version.
    Own(u64),
}

pub(super) fn put(out: &mut BytesMut, frame: &Frame) {
    out.put_slice(&EXTENSION);
    match frame {
        Frame::Status(Status { condition, tick, links }) => {
            out.put_slice(&[STATUS, *condition as u8]);
            out.put_u64(*tick);
            out.put_u16(links.len() as u16);
            for Link { node, receives: [control, records], echo, is_up, is_timely } in links {
                out.put_i32(node.0);
                out.put_slice(&[*control, *records, *is_up, *is_timely].map(u8::from));
                echo.iter().for_each(|tick| out.put_u64(*tick));
            }
        }
        Frame::Ping { tick } => {
            out.put_u8(PING);
            out.put_u64(*tick);
        }
        Frame::Leader(LeaderReport { log, epoch, version, isr }) => {
            out.put_u8(LEADER);
            out.put_u64(log.0);
            out.put_u32(*epoch);
            out.put_u32(*version);
            out.put_u16(isr.len() as u16);
            isr.iter().for_each(|node| out.put_i32(node.0));
        }
        Frame::Relay { from, to, frame } => {
            out.put_u8(RELAY);
            out.put_i32(from.0);
            out.put_i32(to.0);
            frame.put(out);
        }
        Frame::Declined { number } => {
            out.put_u8(DECLINED);
            out.put_u64(*number);
        }
        Frame::LedVersion { log, version } => {
            out.put_u8(LED_VERSION);
            out.put_u64(log.0);
            out.put_u64(*version);
        }
        Frame::Elect { log } => {
            out.put_u8(ELECT);
            out.put_u64(log.0);
        }
        Frame::WantMetadataEnd { round } => {
            out.put_u8(WANT_METADATA_END);
            out.put_u64(*round);
        }
        Frame::MetadataEnd { round, end } => {
            out.put_u8(METADATA_END);
            out.put_u64(*round);
            out.put_u64(end.0);
        }
        Frame::Rebuild { topic, partition, loss } => {
            out.put_u8(REBUILD);
            out.put_slice(&topic.0);
            out.put_i32(*partition);
            let (Loss::Partner(version) | Loss::Own(version)) = loss;
            out.put_u8(matches!(loss, Loss::Own(_)).into());
            out.put_u64(*version);
        }
        Frame::Listeners(Listeners(all)) => {
            out.put_u8(LISTENERS);
            out.put_u16(all.len() as u16);
            for (name, Endpoint { host, port }) in all {
                put_text(out, name);
                put_text(out, host);
                out.put_u16(*port);
            }
        }
        _ => unreachable!("{frame:?} is encoded elsewhere"),
    }
}

pub(super) fn read(kind: u8, bytes: &mut Bytes) -> Option<Frame> {
    Some(match kind {
        STATUS => {
            let condition = match bytes.try_get_u8().ok()? {
                1 => Condition::Healthy,
                2 => Condition::DiskFull,
                3 => Condition::Stalled,
                4 => Condition::Stopping,
                _ => Condition::Lagging,
            };
            let [tick] = numbers(bytes)?;
            let links = list(bytes, |bytes| {
                let (node, receives) = (node(bytes)?, [flag(bytes)?, flag(bytes)?]);
                let (is_up, is_timely) = (flag(bytes)?, flag(bytes)?);
                Some(Link { node, receives, echo: numbers(bytes)?, is_up, is_timely })
            })?;
            Frame::Status(Status { condition, tick, links })
        }
        PING => Frame::Ping { tick: bytes.try_get_u64().ok()? },
        LEADER => {
            let [log] = numbers(bytes)?.map(LogId);
            let (epoch, version) = (bytes.try_get_u32().ok()?, bytes.try_get_u32().ok()?);
            Frame::Leader(LeaderReport { log, epoch, version, isr: list(bytes, node)? })
        }
        RELAY => {
            let (from, to) = (node(bytes)?, node(bytes)?);
            // One hop only, which also bounds the recursion.
            if bytes.strip_prefix(&EXTENSION).unwrap_or(bytes).first() == Some(&RELAY) {
                return None;
            }
            Frame::Relay { from, to, frame: Box::new(Frame::read(std::mem::take(bytes)).ok()?) }
        }
        DECLINED => Frame::Declined { number: bytes.try_get_u64().ok()? },
        LED_VERSION => {
            let [log, version] = numbers(bytes)?;
            Frame::LedVersion { log: LogId(log), version }
        }
        ELECT => Frame::Elect { log: LogId(bytes.try_get_u64().ok()?) },
        WANT_METADATA_END => Frame::WantMetadataEnd { round: bytes.try_get_u64().ok()? },
        METADATA_END => {
            let [round, end] = numbers(bytes)?;
            Frame::MetadataEnd { round, end: Offset(end) }
        }
        REBUILD => {
            let topic = TopicId(bytes.try_get_u128().ok()?.to_be_bytes());
            let (partition, is_own) = (bytes.try_get_i32().ok()?, flag(bytes)?);
            let [version] = numbers(bytes)?;
            let loss = if is_own { Loss::Own(version) } else { Loss::Partner(version) };
            Frame::Rebuild { topic, partition, loss }
        }
        LISTENERS => Frame::Listeners(Listeners(list(bytes, |bytes| {
            let (name, host) = (text(bytes)?, text(bytes)?);
            Some((name, Endpoint { host, port: bytes.try_get_u16().ok()? }))
        })?)),
        _ => return None,
    })
}

fn node(bytes: &mut Bytes) -> Option<NodeId> {
    bytes.try_get_i32().ok().map(NodeId)
}

fn list<T>(bytes: &mut Bytes, item: impl Fn(&mut Bytes) -> Option<T>) -> Option<Vec<T>> {
    (0..bytes.try_get_u16().ok()?).map(|_| item(bytes)).collect()
}
