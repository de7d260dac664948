//! The frames with which the controller collects load reports. Numbers are unsigned varints,
//! since most partitions of a large cluster are idle.

use super::EXTENSION;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use sordini_log::LogId;
use sordini_raft::NodeId;

pub(super) const KIND: u8 = 120;

/// The frames.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LoadMessage {
    /// The controller wants a report.
    Request,
    Report(Box<LoadSlice>),
    /// The controller needs room on these nodes: some of their uploaded segments should go early.
    Offload(Vec<NodeId>),
}

/// A part of a node's report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LoadSlice {
    /// Counts the sender's reports.
    pub report: u64,
    /// Counts the slices of that report, so that the loss of one is noticed.
    pub index: u64,
    /// In ascending order.
    pub logs: Vec<LogLoad>,
    /// In the last slice, so that the free space is no older than any size.
    pub node: Option<NodeReport>,
}

/// A node as a whole.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeReport {
    /// The size of its file system, or 0 if that is unknown.
    pub disk_bytes: u64,
    /// What is free once the journalled batches are in their segments.
    pub free_bytes: u64,
    /// With less than that, it takes no more records.
    pub reserve_bytes: u64,
    /// For how long it has measured.
    pub uptime_ms: u64,
    /// Its median journal sync since the last report, or 0 without any.
    pub sync_us: u64,
    /// The share of that time by which its ticks were late.
    pub paused_percent: u64,
    /// The intervals of the last cool-down in which its process froze.
    pub freezes: u64,
    /// Those in which it met I/O errors or corruption.
    pub errors: u64,
}

/// One replica. Rates count what it did as the leader, so those of a partition's replicas add up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogLoad {
    pub log: LogId,
    /// On the local disk.
    pub bytes: u64,
    /// Bytes per second from producers and to consumers, in the short average.
    pub rate_in: u64,
    pub rate_out: u64,
    /// Batches and fetches per 1,000 seconds, in the short average.
    pub requests: u64,
    /// Bytes per second from producers, in the long average.
    pub write_rate: u64,
    /// Whether it is still being copied.
    pub is_learner: bool,
    /// Whether producers outrun the accelerated copy that this replica sends.
    pub is_outrun: bool,
    /// Whether a copy that this replica sends stands still, and whether its corrupt records are the
    /// cause. Earlier releases neither set nor read these.
    pub is_stalled: bool,
    pub is_corrupt: bool,
}

pub(super) fn put(out: &mut BytesMut, message: &LoadMessage) {
    out.put_slice(&EXTENSION);
    out.put_u8(KIND);
    let slice = match message {
        LoadMessage::Request => return out.put_u8(0),
        LoadMessage::Report(slice) => slice,
        LoadMessage::Offload(nodes) => {
            out.put_u8(3);
            put_numbers(out, &[nodes.len() as u64]);
            return nodes.iter().for_each(|node| out.put_i32(node.0));
        }
    };
    out.put_u8(1 + u8::from(slice.node.is_some()));
    put_numbers(out, &[slice.report, slice.index, slice.logs.len() as u64]);
    for one in &slice.logs {
        let flags = u64::from(one.is_learner) | (u64::from(one.is_outrun) << 1);
        let flags = flags | (u64::from(one.is_stalled) << 2) | (u64::from(one.is_corrupt) << 3);
        put_numbers(out, &[one.log.0, one.bytes, one.rate_in, one.rate_out]);
        put_numbers(out, &[one.requests, one.write_rate, flags]);
    }
    if let Some(node) = &slice.node {
        put_numbers(out, &[node.disk_bytes, node.free_bytes, node.uptime_ms, node.sync_us]);
        put_numbers(out, &[node.paused_percent, node.freezes, node.errors, node.reserve_bytes]);
    }
}

pub(super) fn read(bytes: &mut Bytes) -> Option<LoadMessage> {
    let is_last = match bytes.try_get_u8().ok()? {
        0 => return Some(LoadMessage::Request),
        kind @ (1 | 2) => kind == 2,
        3 => {
            let [count] = numbers(bytes)?;
            let nodes = (0..count).map(|_| bytes.try_get_i32().ok().map(NodeId));
            return nodes.collect::<Option<_>>().map(LoadMessage::Offload);
        }
        _ => return None,
    };
    let [report, index, count] = numbers(bytes)?;
    let log = |_| {
        let [log, size, rate_in, rate_out, requests, write_rate, flags] = numbers(bytes)?;
        let (log, is_learner, is_outrun) = (LogId(log), flags & 1 != 0, flags & 2 != 0);
        let bytes = size;
        Some(LogLoad {
            log,
            bytes,
            rate_in,
            rate_out,
            requests,
            write_rate,
            is_learner,
            is_outrun,
            is_stalled: flags & 4 != 0,
            is_corrupt: flags & 8 != 0,
        })
    };
    let logs = (0..count).map(log).collect::<Option<Vec<_>>>()?;
    let mut slice = LoadSlice { report, index, logs, node: None };
    if is_last {
        let [disk_bytes, free_bytes, uptime_ms, sync_us] = numbers(bytes)?;
        let [paused_percent, freezes, errors, reserve_bytes] = numbers(bytes)?;
        slice.node = Some(NodeReport {
            disk_bytes,
            free_bytes,
            reserve_bytes,
            uptime_ms,
            sync_us,
            paused_percent,
            freezes,
            errors,
        });
    }
    Some(LoadMessage::Report(Box::new(slice)))
}

fn put_numbers(out: &mut BytesMut, numbers: &[u64]) {
    for mut number in numbers.iter().copied() {
        while number >= 0x80 {
            out.put_u8(number as u8 | 0x80);
            number >>= 7;
        }
        out.put_u8(number as u8);
    }
}

fn numbers<const N: usize>(bytes: &mut Bytes) -> Option<[u64; N]> {
    let mut numbers = [0; N];
    for number in &mut numbers {
        for shift in (0..64).step_by(7) {
            let byte = bytes.try_get_u8().ok()?;
            *number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                break;
            }
        }
    }
    Some(numbers)
}
