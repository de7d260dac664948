//! Converts the values in commands and replies to the structs of their messages, and back.

use crate::base::balance::{self, BalanceReply};
use crate::base::mirror::{self, MirrorReply};
use crate::base::store_status::{self, StoreReply, Tagged};
use sordini_wire::message::commands as wire;
use sordini_wire::primitive::{STRING_BYTES_MAX, Str, Uuid};

/// A value that is sent as a `W`.
pub(super) trait Convert<W>: Sized {
    fn to_wire(&self) -> W;

    /// None if it has a variant that this release does not know.
    fn from_wire(sent: W) -> Option<Self>;
}

macro_rules! scalars {
    ($($Type:ty => $Wire:ty: |$value:ident| $to:expr, $from:expr;)*) => {$(
        impl Convert<$Wire> for $Type {
            fn to_wire(&self) -> $Wire {
                let $value = *self;
                $to
            }

            fn from_wire($value: $Wire) -> Option<Self> {
                Some($from)
            }
        }
    )*};
}

scalars! {
    bool => bool: |flag| flag, flag;
    i32 => i32: |n| n, n;
    u32 => u32: |n| n, n;
    i64 => i64: |n| n, n;
    u64 => i64: |n| n as i64, n as u64;
    [u8; 16] => Uuid: |id| Uuid(id), id.0;
    Option<bool> => bool: |flag| flag == Some(true), Some(flag);
    Option<i32> => i32: |n| n.unwrap_or(-1), (n >= 0).then_some(n);
    Option<u64> => i64: |n| n.map_or(-1, |n| n.min(i64::MAX as u64) as i64), u64::try_from(n).ok();
}

impl Convert<Str> for String {
    /// A note may quote the longest name, and must not make its whole response unsendable.
    fn to_wire(&self) -> Str {
        if self.len() > STRING_BYTES_MAX { Str::message(self) } else { self.as_str().into() }
    }

    fn from_wire(sent: Str) -> Option<String> {
        Some(sent.as_str().to_owned())
    }
}

impl<W, T: Convert<W>> Convert<Vec<W>> for Vec<T> {
    fn to_wire(&self) -> Vec<W> {
        self.iter().map(T::to_wire).collect()
    }

    fn from_wire(sent: Vec<W>) -> Option<Self> {
        sent.into_iter().map(T::from_wire).collect()
    }
}

impl<W, T: Convert<W>> Convert<Option<W>> for Option<T> {
    fn to_wire(&self) -> Option<W> {
        self.as_ref().map(T::to_wire)
    }

    fn from_wire(sent: Option<W>) -> Option<Self> {
        sent.map_or(Some(None), |sent| T::from_wire(sent).map(Some))
    }
}

macro_rules! numbers {
    ($($Type:ty),*) => {$(
        impl Convert<i8> for $Type {
            fn to_wire(&self) -> i8 {
                *self as i8
            }

            fn from_wire(sent: i8) -> Option<Self> {
                Tagged::from_extended(&[sent as u8])
            }
        }
    )*};
}

numbers!(mirror::Phase, mirror::Fence, mirror::Cause, mirror::Severity);
numbers!(store_status::StoreState, store_status::FindingKind);
numbers!(balance::Mode, balance::Goal, balance::Reason, balance::Mark, balance::Obstacle);

macro_rules! tuples {
    ($($Type:ty => $Wire:ident { $($index:tt $field:ident),* };)*) => {$(
        impl Convert<wire::$Wire> for $Type {
            fn to_wire(&self) -> wire::$Wire {
                wire::$Wire { $($field: Convert::to_wire(&self.$index),)* ..Default::default() }
            }

            fn from_wire(sent: wire::$Wire) -> Option<Self> {
                Some(($(Convert::from_wire(sent.$field)?,)*))
            }
        }
    )*};
}

tuples! {
    (String, String) => FencedTopic { 0 topic, 1 by };
    (String, u64) => LeftOver { 0 topic, 1 chunks };
    (String, i32, u64) => LocalStart { 0 topic, 1 partition, 2 offset };
    (balance::Reason, u64) => MoveCount { 0 reason, 1 count };
    (i32, i32) => VoterChange { 0 from, 1 to };
    (i32, String) => MarkChange { 0 node, 1 detail };
}

macro_rules! namesakes {
    ($($module:ident::$Name:ident { $($field:ident),* })*) => {$(
        impl Convert<wire::$Name> for $module::$Name {
            fn to_wire(&self) -> wire::$Name {
                wire::$Name { $($field: Convert::to_wire(&self.$field),)* ..Default::default() }
            }

            fn from_wire(sent: wire::$Name) -> Option<Self> {
                Some(Self { $($field: Convert::from_wire(sent.$field)?),* })
            }
        }
    )*};
}

namesakes! {
    mirror::Without { offsets, acls, quotas, schemas }
    mirror::PlannedTopic { topic, fence, is_related, has_transactions, lag_ms }
    mirror::TopicEnds { topic, id, ends }
    mirror::MirrorOverview { mirrors, fenced }
    mirror::MirrorStatus {
        name, source, cluster_id, is_sordini, has_credentials, lacking_credentials, patterns,
        without, throttle_bytes, is_paused, problem, survey_age_ms, offsets_age_ms,
        has_final_offsets, stop_progress, stop_error, pause_ms, topics, not_copied, missing_topics
    }
    mirror::TopicStatus {
        topic, id, phase, since_ms, partitions, lag_ms, behind, copied, is_first_copy, failures,
        problem, fence, is_forced, finals, strays
    }
    mirror::Failure { partition, cause, end, at }
    mirror::Final { end, stable, aborted, source_end, lag_ms }
    mirror::Note { kind, name, why, severity }
    store_status::ChunkRange { topic, partition, from, to, bytes, max_timestamp }
    store_status::StoreStatus {
        node, is_controller, state, detail, claim, detects_copies, has_tiered_topics, point_age_ms,
        point_interval_ms, left_over, findings, omitted, has_point
    }
    store_status::Finding { kind, topic, partition, from, to, detail }
    balance::WhatIf { without, add, all_goals, by_count, is_long }
    balance::BalanceStatus {
        controller, mode, is_paused, disk_max_percent, nodes, running, planned, blocked,
        moves_begun, bytes_begun
    }
    balance::NodeLoad {
        node, rack, is_up, is_voter, has_report, marks, disk_bytes, used_bytes, stored_bytes,
        replicas, leaders, leader_rate, request_rate, write_rate, sync_us, paused_percent
    }
    balance::NodeMark { mark, is_in_effect, detail }
    balance::Move { topic, partition, from, to, reason, bytes, duration_ms, detail, is_blocked }
    balance::Blocked { goal, obstacle, node, partition, count, detail }
    balance::Plan {
        mode, is_paused, is_executed, running, moves, omitted, bytes, blocked, vote, before, after,
        is_long
    }
    balance::Event { at_ms, moved, marked }
}

macro_rules! results {
    ($($Type:ident => $Wire:ident {
        $($kind:literal $Variant:ident { $($field:tt: $sent:ident),* })*
    })*) => {$(
        #[allow(non_shorthand_field_patterns, clippy::init_numbered_fields)]
        impl Convert<wire::$Wire> for $Type {
            fn to_wire(&self) -> wire::$Wire {
                match self {$(
                    $Type::$Variant { $($field: $sent),* } => wire::$Wire {
                        kind: $kind,
                        $($sent: Convert::to_wire($sent),)*
                        ..Default::default()
                    },
                )*}
            }

            fn from_wire(result: wire::$Wire) -> Option<Self> {
                Some(match result.kind {
                    $($kind => $Type::$Variant { $($field: Convert::from_wire(result.$sent)?),* },)*
                    _ => return None,
                })
            }
        }
    )*};
}

results! {
    MirrorReply => MirrorResult {
        0 Done { topics: topics }
        1 Pending { why: why }
        2 Plan { topics: planned }
        3 Fenced { topics: fenced }
    }
    StoreReply => StoreResult {
        0 Working { job: job, done: done, total: total }
        1 Move {
            job: job, chunks: chunks, missing: missing, keeps_points: keeps_points, warning: warning
        }
        2 Clean { job: job, points: points, tails: tails, chunks: left_over, more: more }
        3 Chunk { key: key, range: range }
        4 Done {}
        5 Waiting { why: why }
    }
    BalanceReply => BalanceResult {
        0 Status { 0: status }
        1 History { 0: history }
        2 Plan { 0: plan }
        3 Working { job: job, done: done, total: total }
    }
}
