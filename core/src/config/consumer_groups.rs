//! Settings of consumer groups (KIP-848).

use crate::config::group;
use crate::config::table::Value;
use crate::metadata::{Metadata, Resource, ResourceKind};
use std::ops::RangeInclusive;

/// Settings; each is a key of the broker that begins with `group.consumer.`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerSettings {
    /// `session.timeout.ms`, and `min.` and `max.` of it.
    pub session_ms: i32,
    /// See above.
    pub session_ms_bounds: RangeInclusive<i32>,
    /// `heartbeat.interval.ms`, and `min.` and `max.` of it.
    pub heartbeat_ms: i32,
    /// See above.
    pub heartbeat_ms_bounds: RangeInclusive<i32>,
    /// `max.size`.
    pub members_max: usize,
    /// `assignors`; the first is taken where no member asks for one. Never empty.
    pub assignors: Vec<Assignor>,
    /// `migration.policy`: whether a classic group with members becomes one of the new protocol.
    pub upgrades: bool,
    /// The same the other way round.
    pub downgrades: bool,
}

impl ConsumerSettings {
    /// Takes them from the broker's keys, whose values were checked.
    pub fn read(value: impl Fn(&str) -> Option<Value>) -> ConsumerSettings {
        let value = |key: &str| value(&format!("group.consumer.{key}"));
        let number = |key: &str| match value(key) {
            Some(Value::Number(n)) => i32::try_from(n).unwrap_or(i32::MAX),
            other => panic!("group.consumer.{key} has a number in the table, not {other:?}"),
        };
        let assignors = match value("assignors") {
            Some(Value::List(names)) => names,
            _ => Vec::new(),
        };
        let assignor = |name: &String| {
            let name = name.to_lowercase();
            Assignor::ALL.into_iter().find(|assignor| name.contains(assignor.name()))
        };
        let mut assignors: Vec<Assignor> = assignors.iter().filter_map(assignor).collect();
        if assignors.is_empty() {
            assignors.push(Assignor::Uniform);
        }
        let policy = value("migration.policy").map(|policy| policy.to_string().to_lowercase());
        let allows = |way: &str| {
            policy.as_deref().is_some_and(|policy| ["bidirectional", way].contains(&policy))
        };
        ConsumerSettings {
            session_ms: number("session.timeout.ms"),
            session_ms_bounds: number("min.session.timeout.ms")..=number("max.session.timeout.ms"),
            heartbeat_ms: number("heartbeat.interval.ms"),
            heartbeat_ms_bounds: number("min.heartbeat.interval.ms")
                ..=number("max.heartbeat.interval.ms"),
            members_max: number("max.size") as usize,
            assignors,
            upgrades: allows("upgrade"),
            downgrades: allows("downgrade"),
        }
    }

    /// How long the members of a group may be silent, ms.
    pub fn session_ms(&self, metadata: &Metadata, group: &str) -> i32 {
        set_on(metadata, group, group::SESSION, self.session_ms, &self.session_ms_bounds)
    }

    /// How often they are to be heard of, ms.
    pub fn heartbeat_ms(&self, metadata: &Metadata, group: &str) -> i32 {
        set_on(metadata, group, group::HEARTBEAT, self.heartbeat_ms, &self.heartbeat_ms_bounds)
    }
}

/// What is set on a group, or else on the broker. The bounds may have changed since it was set.
fn set_on(
    metadata: &Metadata,
    group: &str,
    key: &str,
    default: i32,
    bounds: &RangeInclusive<i32>,
) -> i32 {
    let resource = Resource { kind: ResourceKind::Group, name: group.to_owned() };
    let set = metadata.configs(&resource).get(key).and_then(|value| value.parse::<i32>().ok());
    set.map_or(default, |ms| ms.max(*bounds.start()).min(*bounds.end()))
}

/// An assignor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// Everybody gets about as many partitions, and as few as possible move.
    Uniform,
    /// Of each topic everybody gets a range, the same of topics that are alike.
    Range,
}

impl Assignor {
    /// Every one.
    pub const ALL: [Assignor; 2] = [Assignor::Uniform, Assignor::Range];

    /// Its name, as members ask for it.
    pub fn name(self) -> &'static str {
        match self {
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }
}
