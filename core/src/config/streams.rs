//! Settings of streams groups: the broker's, and what they come to for one group.

use super::group::{self, Bounded};
use super::table::Value;
use crate::metadata::Metadata;

/// The broker's keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsSettings {
    session_ms: Bounded,
    heartbeat_ms: Bounded,
    delay_ms: Bounded,
    standbys: Bounded,
    /// `group.streams.max.size`.
    pub members_max: usize,
}

/// What holds for one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamsConfig {
    pub session_ms: i32,
    pub heartbeat_ms: i32,
    /// How long an empty group waits for more members after the first.
    pub delay_ms: i32,
    /// Standbys for each task with state.
    pub standbys: i32,
}

impl StreamsSettings {
    /// Takes them from the broker's keys, whose values were checked.
    pub fn read(value: &dyn Fn(&str) -> Option<Value>) -> StreamsSettings {
        StreamsSettings {
            session_ms: Bounded::read(value, group::STREAMS_SESSION),
            heartbeat_ms: Bounded::read(value, group::STREAMS_HEARTBEAT),
            delay_ms: Bounded::read(value, "streams.initial.rebalance.delay.ms"),
            standbys: Bounded::read(value, group::STREAMS_STANDBYS),
            members_max: group::number(value, "group.streams.max.size") as usize,
        }
    }

    pub fn of(&self, metadata: &Metadata, group: &str) -> StreamsConfig {
        let set = group::set_on(metadata, group);
        StreamsConfig {
            session_ms: self.session_ms.of(set),
            heartbeat_ms: self.heartbeat_ms.of(set),
            delay_ms: self.delay_ms.of(set),
            standbys: self.standbys.of(set),
        }
    }
}
