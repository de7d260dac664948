//! The keys that can be set on a group.
//!
//! Most take their default from the broker's key `group.` + their own name, and lie within the
//! bounds that two more broker keys set.

use super::lookup::Lookup;
use super::share::{BACKOFF, Backoff, OffsetReset};
use super::table::{self, Check, Row, Type, Value, ValueError};
use crate::metadata::settings::Settings;
use crate::metadata::topics::check_name;
use crate::metadata::{Metadata, Resource, ResourceKind};
use std::collections::BTreeMap;

/// A key of a group.
#[derive(Clone, Copy, Debug)]
pub struct GroupRow {
    /// Name.
    pub name: &'static str,
    /// The broker's key that decides where the group says nothing; empty if there is none.
    pub source: &'static str,
    /// The broker's keys between whose values it must lie; empty where there is none.
    pub bounds: (&'static str, &'static str),
    /// What it does.
    pub doc: &'static str,
}

/// All of them.
pub const GROUP: &[GroupRow] = &[
    GroupRow::own(&ASSIGNMENT_INTERVALS[0]),
    GroupRow {
        name: HEARTBEAT,
        source: "group.consumer.heartbeat.interval.ms",
        bounds: (
            "group.consumer.min.heartbeat.interval.ms",
            "group.consumer.max.heartbeat.interval.ms",
        ),
        doc: "Heartbeat interval in ms for the members of a consumer-protocol group (KIP-848).",
    },
    GroupRow {
        name: SESSION,
        source: "group.consumer.session.timeout.ms",
        bounds: ("group.consumer.min.session.timeout.ms", "group.consumer.max.session.timeout.ms"),
        doc: "Time in ms without a heartbeat after which a consumer-protocol member is removed.",
    },
    GroupRow::own(&OWN[0]),
    GroupRow::own(&OWN[1]),
    GroupRow::own(&ASSIGNMENT_INTERVALS[1]),
    GroupRow::own(&OWN[2]),
    GroupRow {
        name: "share.delivery.count.limit",
        source: "group.share.delivery.count.limit",
        bounds: ("group.share.min.delivery.count.limit", "group.share.max.delivery.count.limit"),
        doc: "Deliveries after which a record is given up.",
    },
    GroupRow {
        name: SHARE_HEARTBEAT,
        source: "group.share.heartbeat.interval.ms",
        bounds: ("group.share.min.heartbeat.interval.ms", "group.share.max.heartbeat.interval.ms"),
        doc: "Heartbeat interval in ms for the members of a share group.",
    },
    GroupRow::own(&OWN[3]),
    GroupRow {
        name: "share.partition.max.record.locks",
        source: "group.share.partition.max.record.locks",
        bounds: (
            "group.share.min.partition.max.record.locks",
            "group.share.max.partition.max.record.locks",
        ),
        doc: "Records of a partition that may be delivered beyond its oldest unsettled one.",
    },
    GroupRow {
        name: "share.record.lock.duration.ms",
        source: "group.share.record.lock.duration.ms",
        bounds: (
            "group.share.min.record.lock.duration.ms",
            "group.share.max.record.lock.duration.ms",
        ),
        doc: "Time in ms for which a member holds a record, unless it renews the lock.",
    },
    GroupRow::own(&BACKOFF[1]),
    GroupRow::own(&BACKOFF[0]),
    GroupRow::own(&OWN[4]),
    GroupRow {
        name: SHARE_SESSION,
        source: "group.share.session.timeout.ms",
        bounds: ("group.share.min.session.timeout.ms", "group.share.max.session.timeout.ms"),
        doc: "Time in ms without a heartbeat after which a share group's member is removed.",
    },
    GroupRow::own(&ASSIGNMENT_INTERVALS[2]),
    GroupRow {
        name: STREAMS_HEARTBEAT,
        source: "group.streams.heartbeat.interval.ms",
        bounds: (
            "group.streams.min.heartbeat.interval.ms",
            "group.streams.max.heartbeat.interval.ms",
        ),
        doc: "Heartbeat interval in ms for the members of a streams group.",
    },
    GroupRow {
        name: "streams.initial.rebalance.delay.ms",
        source: "group.streams.initial.rebalance.delay.ms",
        bounds: ("", ""),
        doc: "Time in ms that an empty streams group waits for more members after the first.",
    },
    GroupRow {
        name: STREAMS_STANDBYS,
        source: "group.streams.num.standby.replicas",
        bounds: ("", "group.streams.max.standby.replicas"),
        doc: "Standbys for each task with state, each in another process.",
    },
    GroupRow {
        name: STREAMS_SESSION,
        source: "group.streams.session.timeout.ms",
        bounds: ("group.streams.min.session.timeout.ms", "group.streams.max.session.timeout.ms"),
        doc: "Time in ms without a heartbeat after which a streams group's member is removed.",
    },
];

/// How often a member must be heard of.
pub const HEARTBEAT: &str = "consumer.heartbeat.interval.ms";
/// How long a member may be silent.
pub const SESSION: &str = "consumer.session.timeout.ms";
pub(super) const SHARE_HEARTBEAT: &str = "share.heartbeat.interval.ms";
pub(super) const SHARE_SESSION: &str = "share.session.timeout.ms";
pub(super) const STREAMS_HEARTBEAT: &str = "streams.heartbeat.interval.ms";
pub(super) const STREAMS_SESSION: &str = "streams.session.timeout.ms";
pub(crate) const STREAMS_STANDBYS: &str = "streams.num.standby.replicas";
pub(super) const RESET: &str = "share.auto.offset.reset";
pub(super) const ISOLATION: &str = "share.isolation.level";
pub(super) const RENEW: &str = "share.renew.acknowledge.enable";
pub(super) const QUEUE: &str = "errors.deadletterqueue.topic.name";
pub(super) const QUEUE_COPY: &str = "errors.deadletterqueue.copy.record.enable";
/// The broker's key with which the name of a dead letter queue must begin.
pub(super) const QUEUE_PREFIX: &str = "errors.deadletterqueue.topic.name.prefix";

/// The keys without a source.
#[rustfmt::skip]
const OWN: [Row; 5] = [
    Row::own(QUEUE_COPY, Type::Boolean, "false", Check::Any,
        "Whether a dead letter has the key, value and headers of its record."),
    Row::own(QUEUE, Type::String, "", Check::Any,
        "The topic that gets a share group's rejected and exhausted records; empty for none."),
    Row::own(RESET, Type::String, "latest", Check::Any,
        "Where a share group begins: earliest, latest, or by_duration:PnDTnHnMn.nS."),
    Row::own(ISOLATION, Type::String, "read_uncommitted",
        Check::OneOf(&["read_committed", "read_uncommitted"]),
        "With read_committed, a share group skips aborted records and waits for open ones."),
    Row::own(RENEW, Type::Boolean, "true", Check::Any,
        "Whether the members of a share group may renew their locks."),
];

/// Kafka's pauses between two assignments. Only the value that holds here is accepted.
const ASSIGNMENT_INTERVALS: [Row; 3] = {
    const fn row(name: &'static str) -> Row {
        Row::own(name, Type::Int, "0", Check::Range(0, 0), "Only 0: assignments are not delayed.")
    }
    [
        row("consumer.assignment.interval.ms"),
        row("share.assignment.interval.ms"),
        row("streams.assignment.interval.ms"),
    ]
};

impl GroupRow {
    const fn own(row: &Row) -> GroupRow {
        GroupRow { name: row.name, source: "", bounds: ("", ""), doc: row.doc }
    }

    /// Its type, default and check. Bounds replace the range of its source.
    pub fn spec(&self) -> Row {
        let mut ranged = ASSIGNMENT_INTERVALS.into_iter().chain(BACKOFF);
        if let Some(row) = ranged.find(|row| row.name == self.name) {
            return row;
        }
        let own = OWN.into_iter().find(|row| row.name == self.name);
        let row = own.or(table::broker(self.source).copied()).expect("a source is a broker's key");
        let check = if matches!(row.check, Check::Range(..)) { Check::Any } else { row.check };
        Row { name: self.name, check, doc: self.doc, ..row }
    }
}

/// A number that a group can set: the broker's default, and its bounds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Bounded {
    key: &'static str,
    default: i32,
    min: i32,
    max: i32,
}

impl Bounded {
    /// Takes them from the broker's keys.
    pub fn read(value: &dyn Fn(&str) -> Option<Value>, key: &'static str) -> Bounded {
        let GroupRow { source, bounds: (min, max), .. } = *row(key).expect("a group's key");
        let bound = |key: &str, none: i32| if key.is_empty() { none } else { number(value, key) };
        Bounded {
            key,
            default: number(value, source),
            min: bound(min, 0),
            max: bound(max, i32::MAX),
        }
    }

    /// What holds for a group. The bounds may have changed since it was set.
    pub fn of(&self, set: &Settings) -> i32 {
        let own = set.get(self.key).and_then(|value| value.trim().parse::<i32>().ok());
        own.map_or(self.default, |own| own.max(self.min).min(self.max))
    }
}

/// The value of a broker's key of type INT.
pub(super) fn number(value: &dyn Fn(&str) -> Option<Value>, key: &str) -> i32 {
    match value(key) {
        Some(Value::Number(n)) => n as i32,
        other => panic!("{key} has a number in the table, not {other:?}"),
    }
}

/// What is set on a group.
pub(super) fn set_on<'a>(metadata: &'a Metadata, group: &str) -> &'a Settings {
    metadata.configs(&Resource { kind: ResourceKind::Group, name: group.to_owned() })
}

/// Why a group cannot have these settings. The words are Kafka's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// A key that groups do not have.
    #[error("Unknown group config name: {0}")]
    Unknown(String),
    /// A value that its key does not take.
    #[error(transparent)]
    Value(#[from] ValueError),
    /// A value below the broker's bound.
    #[error("{0} must be greater than or equal to {1}")]
    Small(&'static str, &'static str),
    /// A value above the broker's bound.
    #[error("{0} must be less than or equal to {1}")]
    Large(&'static str, &'static str),
    /// A member would be dead before it is heard of.
    #[error("{SESSION} must be greater than {HEARTBEAT}")]
    Order,
    /// The same for the keys of share or streams groups.
    #[error("{0} must be greater than {1}")]
    NotAbove(&'static str, &'static str),
}

/// The row of a group's key.
pub fn row(name: &str) -> Option<&'static GroupRow> {
    GROUP.iter().find(|row| row.name == name)
}

/// Checks everything that is to be set on a group.
pub fn check(lookup: Lookup<'_>, set: &BTreeMap<String, String>) -> Result<(), GroupError> {
    let mut values = BTreeMap::new();
    for (key, value) in set {
        let row = row(key).ok_or_else(|| GroupError::Unknown(key.clone()))?;
        check_text(lookup, row.name, value.trim()).map_err(|why| ValueError {
            name: key.clone(),
            value: value.clone(),
            why,
        })?;
        if let Value::Number(n) = row.spec().parse(value)? {
            values.insert(row.name, n);
        }
    }
    if let (Some(session), Some(heartbeat)) = (values.get(SESSION), values.get(HEARTBEAT))
        && session <= heartbeat
    {
        return Err(GroupError::Order);
    }
    for (session, heartbeat) in
        [(SHARE_SESSION, SHARE_HEARTBEAT), (STREAMS_SESSION, STREAMS_HEARTBEAT)]
    {
        if values.get(session).zip(values.get(heartbeat)).is_some_and(|(s, h)| s <= h) {
            return Err(GroupError::NotAbove(session, heartbeat));
        }
    }
    for row in GROUP {
        let (min, max) = row.bounds;
        match values.get(row.name) {
            Some(n) if !min.is_empty() && *n < lookup.number(min) => {
                return Err(GroupError::Small(row.name, min));
            }
            Some(n) if !max.is_empty() && *n > lookup.number(max) => {
                return Err(GroupError::Large(row.name, max));
            }
            _ => {}
        }
    }
    Backoff::of(set).check()?;
    Ok(check_against_defaults(lookup, &values)?)
}

/// Members would also expire between heartbeats if the group sets only one of the two keys.
fn check_against_defaults(
    lookup: Lookup<'_>,
    values: &BTreeMap<&str, i64>,
) -> Result<(), ValueError> {
    let default = |key: &str| lookup.number(row(key).expect("a group's key").source);
    for (session, heartbeat) in [
        (SESSION, HEARTBEAT),
        (SHARE_SESSION, SHARE_HEARTBEAT),
        (STREAMS_SESSION, STREAMS_HEARTBEAT),
    ] {
        let (name, value, relation, other) = match (values.get(session), values.get(heartbeat)) {
            (Some(ms), None) if *ms <= default(heartbeat) => (session, ms, "greater", heartbeat),
            (None, Some(ms)) if *ms >= default(session) => (heartbeat, ms, "less", session),
            _ => continue,
        };
        let why = format!("it must be {relation} than {other}, which is {}", default(other));
        return Err(ValueError { name: name.to_owned(), value: value.to_string(), why });
    }
    Ok(())
}

fn check_text(lookup: Lookup<'_>, key: &str, text: &str) -> Result<(), String> {
    let prefix = lookup.broker(QUEUE_PREFIX).map_or("", |(prefix, _)| prefix.trim());
    match key {
        RESET if OffsetReset::parse(text).is_none() => {
            Err("expected earliest, latest, or by_duration:PnDTnHnMn.nS".into())
        }
        _ if key.ends_with(".assignment.interval.ms") && text.parse() != Ok(0) => {
            Err("assignments are never delayed; set 0, or leave the key out".into())
        }
        QUEUE if text.is_empty() => Ok(()),
        QUEUE if text.starts_with("__") => Err("the name must not begin with __".into()),
        QUEUE if !text.starts_with(prefix) => {
            Err(format!("the name must begin with {prefix} ({QUEUE_PREFIX})"))
        }
        QUEUE => check_name(text).map_err(|why| why.to_string()),
        _ => Ok(()),
    }
}
