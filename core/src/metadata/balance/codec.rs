//! The balancer's record, and its part of the metadata section.
//!
//! ```text
//! record:  u8 0 | i32 node | marks | i64 time | str detail
//!          u8 1 | 16 bytes topic | i32 partition | nodes before | nodes after | i64 time
//!               | u8 reason | u64 bytes | u8 is charged | str detail
//! marks:   str rack | time? unreachable | u8 is lost | u8 trouble, or 0 | u8 is draining
//!          | i64 since | i64 until | u8 relapses
//! section: u64 moves noted | u32 nodes: i32 node | marks
//!          u32 events: i64 time, then u8 0 | i32 node | str detail
//!                      or u8 1 | str topic | i32 partition | nodes before | nodes after
//!                              | u8 reason | u64 bytes | str detail
//!          u32 partitions: u64 log | u8 reason | i64 time | time? copied | u64 bytes
//!                          | u64 spent bytes | time? pinned
//! ```
//!
//! A `time?` is a u8 that says whether there is one, and an i64.

use super::{BalanceChange, BalanceState, LastMove, MoveNote, NodeMarks};
use crate::base::balance::{Event, Mark, Move, Reason};
use crate::metadata::records::{Reader, put_nodes, put_str};
use crate::metadata::{NodeId, RecordError};
use bytes::{BufMut, BytesMut};
use sordini_log::LogId;

impl BalanceChange {
    pub(in crate::metadata) fn put(&self, out: &mut BytesMut) {
        match self {
            BalanceChange::NodeMarked { node, marks, at_ms, detail } => {
                out.put_u8(0);
                out.put_i32(node.0);
                put_marks(out, marks);
                out.put_i64(*at_ms);
                put_str(out, detail);
            }
            BalanceChange::Moved { place, from, to, at_ms, note } => {
                out.put_u8(1);
                out.put_slice(&place.0.0);
                out.put_i32(place.1);
                put_nodes(out, from);
                put_nodes(out, to);
                out.put_i64(*at_ms);
                out.put_u8(note.reason as u8);
                out.put_u64(note.bytes);
                out.put_u8(note.is_charged.into());
                put_str(out, &note.detail);
            }
        }
    }

    pub(in crate::metadata) fn read(r: &mut Reader<'_>) -> Result<BalanceChange, RecordError> {
        Ok(match r.u8("kind of change")? {
            0 => BalanceChange::NodeMarked {
                node: NodeId(r.i32("node")?),
                marks: marks(r)?,
                at_ms: r.i64("time")?,
                detail: r.str("detail")?,
            },
            1 => BalanceChange::Moved {
                place: (r.topic()?, r.i32("partition")?),
                from: r.nodes()?,
                to: r.nodes()?,
                at_ms: r.i64("time")?,
                note: MoveNote {
                    reason: reason(r)?,
                    bytes: r.u64("bytes")?,
                    is_charged: r.u8("whether it is charged")? != 0,
                    detail: r.str("detail")?,
                },
            },
            _ => return Err(r.damaged("kind of change")),
        })
    }
}

impl BalanceState {
    /// Everything before the first partition.
    pub(in crate::metadata) fn put_head(&self, out: &mut BytesMut) {
        out.put_u64(self.moves_noted);
        out.put_u32(self.marks.len() as u32);
        for (node, marks) in &self.marks {
            out.put_i32(node.0);
            put_marks(out, marks);
        }
        out.put_u32(self.history.len() as u32);
        self.history.iter().for_each(|event| put_event(out, event));
        out.put_u32(self.moves.len() as u32);
    }

    pub(in crate::metadata) fn load(r: &mut Reader<'_>) -> Result<BalanceState, RecordError> {
        let mut state = BalanceState { moves_noted: r.u64("moves noted")?, ..Default::default() };
        for _ in 0..r.u32("number of marked nodes")? {
            state.marks.insert(NodeId(r.i32("node")?), marks(r)?);
        }
        for _ in 0..r.u32("number of events")? {
            state.history.push_back(event(r)?);
        }
        for _ in 0..r.u32("number of moved partitions")? {
            let log = LogId(r.u64("log")?);
            let last = LastMove {
                reason: reason(r)?,
                at_ms: r.i64("time")?,
                copied_ms: time(r)?,
                bytes: r.u64("bytes")?,
                spent_bytes: r.u64("spent bytes")?,
                pinned_ms: time(r)?,
            };
            state.moves.insert(log, last);
        }
        Ok(state)
    }
}

pub(in crate::metadata) fn put_last_move(out: &mut BytesMut, log: LogId, last: &LastMove) {
    out.put_u64(log.0);
    out.put_u8(last.reason as u8);
    out.put_i64(last.at_ms);
    put_time(out, last.copied_ms);
    out.put_u64(last.bytes);
    out.put_u64(last.spent_bytes);
    put_time(out, last.pinned_ms);
}

fn put_marks(out: &mut BytesMut, marks: &NodeMarks) {
    put_str(out, marks.rack.as_deref().unwrap_or_default());
    put_time(out, marks.unreachable_since_ms);
    out.put_u8(marks.is_lost.into());
    out.put_u8(marks.trouble.map_or(0, |mark| mark as u8));
    out.put_u8(marks.is_draining.into());
    out.put_i64(marks.since_ms);
    out.put_i64(marks.until_ms);
    out.put_u8(marks.relapses);
}

fn marks(r: &mut Reader<'_>) -> Result<NodeMarks, RecordError> {
    Ok(NodeMarks {
        rack: Some(r.str("rack")?).filter(|rack| !rack.is_empty()),
        unreachable_since_ms: time(r)?,
        is_lost: r.u8("whether it is lost")? != 0,
        trouble: match usize::from(r.u8("trouble")?) {
            0 => None,
            number => Some(*Mark::ALL.get(number).ok_or_else(|| r.damaged("trouble"))?),
        },
        is_draining: r.u8("whether it is draining")? != 0,
        since_ms: r.i64("time")?,
        until_ms: r.i64("time")?,
        relapses: r.u8("relapses")?,
    })
}

fn put_event(out: &mut BytesMut, event: &Event) {
    out.put_i64(event.at_ms);
    if let Some(moved) = &event.moved {
        out.put_u8(1);
        put_str(out, &moved.topic);
        out.put_i32(moved.partition);
        for nodes in [&moved.from, &moved.to] {
            out.put_u32(nodes.len() as u32);
            nodes.iter().for_each(|node| out.put_i32(*node));
        }
        out.put_u8(moved.reason as u8);
        out.put_u64(moved.bytes);
        put_str(out, &moved.detail);
    } else {
        let (node, detail) = event.marked.as_ref().expect("an event is one or the other");
        out.put_u8(0);
        out.put_i32(*node);
        put_str(out, detail);
    }
}

fn event(r: &mut Reader<'_>) -> Result<Event, RecordError> {
    let at_ms = r.i64("time")?;
    if r.u8("kind of event")? == 0 {
        let marked = Some((r.i32("node")?, r.str("detail")?));
        return Ok(Event { at_ms, moved: None, marked });
    }
    let moved = Move {
        topic: r.str("topic name")?,
        partition: r.i32("partition")?,
        from: r.nodes()?.into_iter().map(|node| node.0).collect(),
        to: r.nodes()?.into_iter().map(|node| node.0).collect(),
        reason: reason(r)?,
        bytes: r.u64("bytes")?,
        duration_ms: 0,
        detail: r.str("detail")?,
        is_blocked: false,
    };
    Ok(Event { at_ms, moved: Some(moved), marked: None })
}

fn reason(r: &mut Reader<'_>) -> Result<Reason, RecordError> {
    let number = usize::from(r.u8("reason")?);
    Reason::ALL.get(number).copied().ok_or_else(|| r.damaged("reason"))
}

fn put_time(out: &mut BytesMut, time: Option<i64>) {
    out.put_u8(time.is_some().into());
    out.put_i64(time.unwrap_or(0));
}

fn time(r: &mut Reader<'_>) -> Result<Option<i64>, RecordError> {
    let (is_some, time) = (r.u8("whether there is a time")? != 0, r.i64("time")?);
    Ok(is_some.then_some(time))
}
