//! The bytes of the tagged field, in the encoding of [`Tagged`].

use super::{BALANCE_TAG, BalanceReply, BalanceRequest, BalanceStatus, Blocked, Event, Goal};
use super::{Mark, Mode, Move, NodeLoad, NodeMark, Obstacle, Plan, Reason, WhatIf};
use crate::base::store_status::{Tagged, numbered, structs};
use bytes::Buf;
use sordini_wire::table::UnknownTags;

numbered!(Mode, Goal, Reason, Mark);
numbered!(Obstacle {
    Stalled => Outrun, Corrupt => NoLeader, Lagging => Unsettled, Suspended => Disabled,
    NoQuorum => NoLeader
});

structs! {
    WhatIf { without, add, all_goals; by_count, is_long }
    BalanceStatus {
        controller, mode, is_paused, disk_max_percent, nodes, running, planned, blocked,
        moves_begun, bytes_begun
    }
    NodeLoad {
        node, rack, is_up, is_voter, has_report, marks, disk_bytes, used_bytes, stored_bytes,
        replicas, leaders, leader_rate, request_rate, write_rate, sync_us, paused_percent
    }
    NodeMark { mark, is_in_effect, detail }
    Move { topic, partition, from, to, reason, bytes, duration_ms, detail; is_blocked }
    Blocked { goal, obstacle, node, partition, count, detail }
    Plan {
        mode, is_paused, is_executed, running, moves, omitted, bytes, blocked, vote, before, after;
        is_long
    }
    Event { at_ms, moved, marked }
}

fn tags(kind: u8, value: &impl Tagged) -> UnknownTags {
    let (mut tags, mut out) = (UnknownTags::default(), vec![kind]);
    out.extend(value.to_extended());
    tags.insert(BALANCE_TAG, out.into());
    tags
}

/// The kind of the message in the field, and its bytes.
fn field(tags: &UnknownTags) -> Option<(u8, &[u8])> {
    let field = tags.as_slice().iter().find(|field| field.tag == BALANCE_TAG)?;
    field.data.split_first().map(|(kind, rest)| (*kind, rest))
}

impl BalanceRequest {
    /// The longest request that is read. Anyone who may describe the cluster can send one.
    const BYTES_MAX: usize = 64 << 10;

    /// The tagged fields of a request that carries it.
    pub fn to_tags(&self) -> UnknownTags {
        match self {
            BalanceRequest::Status => tags(0, &()),
            BalanceRequest::History => tags(1, &()),
            BalanceRequest::Explain(what_if) => tags(2, what_if),
            BalanceRequest::Poll { job } => tags(3, job),
        }
    }

    /// None if the field is absent or malformed.
    pub fn from_tags(tags: &UnknownTags) -> Option<BalanceRequest> {
        let (kind, rest) = field(tags).filter(|(_, rest)| rest.len() <= Self::BYTES_MAX)?;
        Some(match kind {
            0 => BalanceRequest::Status,
            1 => BalanceRequest::History,
            2 => BalanceRequest::Explain(Tagged::from_extended(rest)?),
            3 => BalanceRequest::Poll { job: Tagged::from_extended(rest)? },
            _ => return None,
        })
    }
}

impl BalanceReply {
    /// The tagged fields of a response that carries it.
    pub fn to_tags(&self) -> UnknownTags {
        match self {
            BalanceReply::Status(status) => tags(0, status),
            BalanceReply::History(events) => tags(1, events),
            BalanceReply::Plan(plan) => tags(2, plan),
            BalanceReply::Working { job, done, total } => tags(3, &(*job, *done, *total)),
        }
    }

    /// None if the field is absent or malformed.
    pub fn from_tags(tags: &UnknownTags) -> Option<BalanceReply> {
        let (kind, rest) = field(tags)?;
        Some(match kind {
            0 => BalanceReply::Status(Tagged::from_extended(rest)?),
            1 => BalanceReply::History(Tagged::from_extended(rest)?),
            2 => BalanceReply::Plan(Tagged::from_extended(rest)?),
            3 => {
                let (job, done, total): (u64, u64, u64) = Tagged::from_extended(rest)?;
                BalanceReply::Working { job, done, total }
            }
            _ => return None,
        })
    }
}
