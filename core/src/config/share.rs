//! Settings of share groups: the broker's, and what they come to for one group.

use super::group::{self, Bounded};
use super::table::{Check, Row, Type, Value, ValueError};
use crate::metadata::Metadata;
use crate::metadata::settings::Settings;

/// The topic key that admits dead letters.
pub const QUEUE_ENABLE: &str = "errors.deadletterqueue.group.enable";

const DAY_MS: i64 = 86_400_000;

/// A group's keys for the first and the longest pause, which Kafka does not have.
#[rustfmt::skip]
pub(super) const BACKOFF: [Row; 2] = [
    Row::own("share.redelivery.backoff.ms", Type::Int, "0", Check::Range(0, DAY_MS),
        "Pause in ms before a record's second delivery, doubled for each further one; 0 for none."),
    Row::own("share.redelivery.backoff.max.ms", Type::Int, "300000", Check::Range(1, DAY_MS),
        "Longest pause in ms before a record is delivered again."),
];

/// The broker's keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareSettings {
    session_ms: Bounded,
    heartbeat_ms: Bounded,
    lock_ms: Bounded,
    attempts: Bounded,
    locks: Bounded,
    /// `group.share.max.size`.
    pub members_max: usize,
    /// `group.share.max.share.sessions`.
    pub sessions_max: usize,
    /// `share.coordinator.write.timeout.ms`.
    pub write_timeout_ms: u64,
    /// `errors.deadletterqueue.topic.name.prefix`.
    pub queue_prefix: String,
    /// `errors.deadletterqueue.auto.create.topics.enable`.
    pub creates_queues: bool,
}

/// How one group's records are delivered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareConfig {
    pub lock_ms: u64,
    pub attempts_max: i16,
    pub locks_max: u64,
    pub read_committed: bool,
    pub may_renew: bool,
    pub reset: OffsetReset,
    pub dead_letter_topic: Option<String>,
    pub copies_records: bool,
    pub backoff: Backoff,
}

/// The pauses before a record is delivered again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Backoff {
    /// After the first failure; 0 if there are none.
    pub first_ms: u64,
    pub max_ms: u64,
}

impl Backoff {
    /// What the settings of a group come to.
    pub(super) fn of(set: &Settings) -> Backoff {
        let ms = |row: &Row| {
            let text = set.get(row.name).map(|value| value.trim()).or(row.default);
            text.and_then(|text| text.parse().ok()).unwrap_or(0)
        };
        Backoff { first_ms: ms(&BACKOFF[0]), max_ms: ms(&BACKOFF[1]) }
    }

    /// Refuses a first pause that the maximum would cut short.
    pub(super) fn check(self) -> Result<(), ValueError> {
        if self.first_ms <= self.max_ms {
            return Ok(());
        }
        let why = format!("it must not exceed {}, which is {}", BACKOFF[1].name, self.max_ms);
        Err(ValueError { name: BACKOFF[0].name.into(), value: self.first_ms.to_string(), why })
    }

    /// The pause after so many failed deliveries. Each doubles it.
    pub fn pause_ms(self, failures: i16) -> u64 {
        let doublings = failures.clamp(1, 33) - 1;
        self.first_ms.saturating_mul(1 << doublings).min(self.max_ms)
    }
}

/// Where a group begins in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    Earliest,
    Latest,
    /// At the first record that is at most this old.
    ByDuration {
        ms: i64,
    },
}

impl ShareSettings {
    /// Takes them from the broker's keys, whose values were checked.
    pub fn read(value: &dyn Fn(&str) -> Option<Value>) -> ShareSettings {
        ShareSettings {
            session_ms: Bounded::read(value, group::SHARE_SESSION),
            heartbeat_ms: Bounded::read(value, group::SHARE_HEARTBEAT),
            lock_ms: Bounded::read(value, "share.record.lock.duration.ms"),
            attempts: Bounded::read(value, "share.delivery.count.limit"),
            locks: Bounded::read(value, "share.partition.max.record.locks"),
            members_max: group::number(value, "group.share.max.size") as usize,
            sessions_max: group::number(value, "group.share.max.share.sessions") as usize,
            write_timeout_ms: group::number(value, "share.coordinator.write.timeout.ms") as u64,
            queue_prefix: value(group::QUEUE_PREFIX).map(|v| v.to_string()).unwrap_or_default(),
            creates_queues: value("errors.deadletterqueue.auto.create.topics.enable")
                == Some(Value::Boolean(true)),
        }
    }

    pub fn session_ms(&self, metadata: &Metadata, group: &str) -> i32 {
        self.session_ms.of(group::set_on(metadata, group))
    }

    pub fn heartbeat_ms(&self, metadata: &Metadata, group: &str) -> i32 {
        self.heartbeat_ms.of(group::set_on(metadata, group))
    }

    /// What holds for a group now.
    pub fn of(&self, metadata: &Metadata, group: &str) -> ShareConfig {
        let set = group::set_on(metadata, group);
        let text = |key: &str| set.get(key).map_or("", |value| value.trim());
        ShareConfig {
            lock_ms: self.lock_ms.of(set) as u64,
            attempts_max: self.attempts.of(set) as i16,
            locks_max: self.locks.of(set) as u64,
            read_committed: text(group::ISOLATION) == "read_committed",
            may_renew: !text(group::RENEW).eq_ignore_ascii_case("false"),
            reset: OffsetReset::parse(text(group::RESET)).unwrap_or(OffsetReset::Latest),
            dead_letter_topic: Some(text(group::QUEUE)).filter(|n| !n.is_empty()).map(Into::into),
            copies_records: text(group::QUEUE_COPY).eq_ignore_ascii_case("true"),
            backoff: Backoff::of(set),
        }
    }
}

impl OffsetReset {
    pub fn parse(text: &str) -> Option<OffsetReset> {
        match text {
            "earliest" => Some(OffsetReset::Earliest),
            "latest" => Some(OffsetReset::Latest),
            _ => duration_ms(text.strip_prefix("by_duration:")?).map(|ms| Self::ByDuration { ms }),
        }
    }
}

/// Reads a duration of the form `PnDTnHnMn.nS` (ISO 8601), as `java.time.Duration` does.
fn duration_ms(text: &str) -> Option<i64> {
    let text = text.to_ascii_uppercase().replace(',', ".");
    let text = text.strip_prefix('+').unwrap_or(&text).strip_prefix('P')?;
    let (days, time) = text.split_once('T').unwrap_or((text, ""));
    if text.is_empty() || text.ends_with('T') {
        return None;
    }
    let mut total: i64 = 0;
    let time_units = [('H', 3_600_000), ('M', 60_000), ('S', 1000)];
    for (mut rest, units) in [(days, &[('D', 86_400_000)][..]), (time, &time_units[..])] {
        for &(letter, unit) in units {
            let Some((number, tail)) = rest.split_once(letter) else { continue };
            let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
            let is_fraction = fraction.len() <= 9 && fraction.bytes().all(|b| b.is_ascii_digit());
            if !is_fraction || letter != 'S' && whole != number {
                return None;
            }
            let ms: i64 = format!("{fraction:0<3.3}").parse().ok()?;
            let whole = i64::try_from(whole.parse::<u64>().ok()?).ok()?;
            total = total.checked_add(whole.checked_mul(unit)?.checked_add(ms)?)?;
            rest = tail;
        }
        if !rest.is_empty() {
            return None;
        }
    }
    Some(total)
}

#[cfg(test)]
mod tests {
    use super::duration_ms;

    #[test]
    fn durations_are_read_as_java_reads_them() {
        let valid = [("PT1H", 3_600_000), ("p1dt1m", 86_460_000), ("PT1.5S", 1500), ("P0D", 0)];
        for (text, ms) in valid {
            assert_eq!(duration_ms(text), Some(ms), "{text}");
        }
        let too_long = "P999999999999999D";
        for text in ["", "P", "PT", "P1DT", "-PT1H", "PT-1H", "P1W", "PT1M1H", "PT1.5H", too_long] {
            assert_eq!(duration_ms(text), None, "{text}");
        }
    }
}
