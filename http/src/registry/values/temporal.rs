//! Dates, times and durations in the notation of ISO 8601, to the nanosecond.

use super::Decimal;
use chrono::{DateTime, Datelike, NaiveDate, NaiveDateTime, NaiveTime, Timelike};
use std::cmp::Ordering;

const SECOND: i128 = 1_000_000_000;
const DAY: i128 = 86_400 * SECOND;
/// No date, time or duration is longer.
const TEXT_BYTES_MAX: usize = 64;

/// The resolution of a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Milliseconds.
    Millis = 3,
    /// Microseconds.
    Micros = 6,
    /// Nanoseconds.
    Nanos = 9,
}

impl Unit {
    /// Its length.
    pub fn nanos(self) -> i128 {
        10_i128.pow(9 - self as u32)
    }

    /// A time in this unit, unless that would round it.
    pub fn count(self, nanos: i128) -> Option<i64> {
        (nanos % self.nanos() == 0).then(|| (nanos / self.nanos()).try_into().ok()).flatten()
    }
}

/// A date, a time or a duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Temporal {
    /// Days since 1970.
    Date(i64),
    /// Nanoseconds since midnight.
    Time(i128),
    /// Nanoseconds since 1970 in UTC.
    Instant(i128),
    /// The same in an unknown time zone.
    Local(i128),
    /// Months, days and nanoseconds.
    Duration(i128, i128, i128),
}

impl Temporal {
    /// Parses what [`Temporal::text`] writes, times without seconds or with an offset, and
    /// durations such as `1.5s` or `7d`.
    pub fn parse(text: &str) -> Option<Temporal> {
        // chrono would drop digits beyond nanoseconds.
        let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
        let digits = fraction.bytes().take_while(u8::is_ascii_digit).count();
        if text.len() > TEXT_BYTES_MAX || digits > 9 {
            return None;
        }
        match text.as_bytes() {
            [b'P', _, ..] => iso_duration(&text[1..]),
            [_, _, b':', ..] => time(text),
            [_, _, _, _, b'-', _, _, b'-', _, _] => {
                let midnight = NaiveDate::parse_from_str(text, "%F").ok()?.and_time(NaiveTime::MIN);
                Some(Temporal::Date((since_epoch(midnight)? / DAY) as i64))
            }
            [_, _, _, _, b'-', ..] => timestamp(&text.replacen(' ', "T", 1)),
            _ => short_duration(text),
        }
    }

    /// A date of the calendar.
    pub fn date(year: i32, month: u32, day: u32) -> Option<Temporal> {
        let midnight = NaiveDate::from_ymd_opt(year, month, day)?.and_time(NaiveTime::MIN);
        Some(Temporal::Date((since_epoch(midnight)? / DAY) as i64))
    }

    /// With the digits of `unit`. A time outside a day or the years 0 to 9999 has none.
    pub fn text(self, unit: Unit) -> Option<String> {
        let fraction =
            |nanos: i128| format!("{:01$}", nanos % SECOND / unit.nanos(), unit as usize);
        Some(match self {
            Temporal::Date(days) => {
                let date = DateTime::from_timestamp(days.checked_mul(86_400)?, 0)?.date_naive();
                (0..=9999).contains(&date.year()).then(|| date.to_string())?
            }
            Temporal::Time(nanos) => {
                let seconds = (0..DAY).contains(&nanos).then_some(nanos / SECOND)?;
                let (hours, minutes) = (seconds / 3600, seconds / 60 % 60);
                format!("{hours:02}:{minutes:02}:{:02}.{}", seconds % 60, fraction(nanos))
            }
            Temporal::Local(nanos) => {
                let date = Temporal::Date(nanos.div_euclid(DAY).try_into().ok()?).text(unit)?;
                format!("{date}T{}", Temporal::Time(nanos.rem_euclid(DAY)).text(unit)?)
            }
            Temporal::Instant(nanos) => Temporal::Local(nanos).text(unit)? + "Z",
            Temporal::Duration(months, days, nanos) => {
                format!("P{months}M{days}DT{}.{}S", nanos / SECOND, fraction(nanos))
            }
        })
    }

    /// Compares a field with a literal, in which a date stands for the whole day and a time without
    /// a zone is in UTC.
    pub fn compare(self, literal: Temporal) -> Option<Ordering> {
        use Temporal::{Date, Duration, Instant, Local, Time};
        match (self, literal) {
            (Date(a), Date(b)) => Some(a.cmp(&b)),
            (Instant(a) | Local(a), Date(b)) => Some(a.div_euclid(DAY).cmp(&b.into())),
            (Time(a), Time(b)) | (Instant(a), Instant(b) | Local(b)) | (Local(a), Local(b)) => {
                Some(a.cmp(&b))
            }
            (Duration(months, days, nanos), Duration(m, d, n)) => {
                // The order must hold for the shortest and for the longest months.
                let [short, long] = [28, 31]
                    .map(|length| (((months - m) * length + days - d) * DAY + nanos - n).cmp(&0));
                (short == long).then_some(short)
            }
            _ => None,
        }
    }
}

/// None for a leap second.
fn since_epoch(time: NaiveDateTime) -> Option<i128> {
    let nanos = Some(i128::from(time.nanosecond())).filter(|nanos| *nanos < SECOND)?;
    Some(i128::from(time.and_utc().timestamp()) * SECOND + nanos)
}

fn time(text: &str) -> Option<Temporal> {
    let time =
        ["%T%.f", "%R"].iter().find_map(|form| NaiveTime::parse_from_str(text, form).ok())?;
    since_epoch(NaiveDate::default().and_time(time)).map(Temporal::Time)
}

fn timestamp(text: &str) -> Option<Temporal> {
    ["%FT%T%.f", "%FT%R"].iter().find_map(|form| {
        if let Ok(local) = NaiveDateTime::parse_from_str(text, form) {
            return since_epoch(local).map(Temporal::Local);
        }
        let zoned = DateTime::parse_from_str(text, &format!("{form}%#z")).ok()?;
        since_epoch(zoned.naive_utc()).map(Temporal::Instant)
    })
}

/// A multiple of `unit` nanoseconds, small enough that sums of them cannot overflow.
fn amount(number: &str, unit: i128) -> Option<i128> {
    let billionths = Decimal::parse(number)?.units(9).filter(|n| n.abs() < 1 << 72)?;
    Some(billionths * unit).filter(|product| product % SECOND == 0).map(|product| product / SECOND)
}

fn short_duration(text: &str) -> Option<Temporal> {
    let units =
        [("ms", SECOND / 1000), ("s", SECOND), ("m", 60 * SECOND), ("h", DAY / 24), ("d", DAY)];
    let nanos = units.iter().find_map(|(name, unit)| amount(text.strip_suffix(name)?, *unit))?;
    Some(Temporal::Duration(0, 0, nanos))
}

/// What follows the `P`.
fn iso_duration(text: &str) -> Option<Temporal> {
    let take = |text: &mut &str, units: &[(char, i128)]| {
        units.iter().try_fold(0, |sum, (letter, unit)| {
            let Some((number, rest)) = text.split_once(*letter) else { return Some(sum) };
            *text = rest;
            Some(sum + amount(number, *unit)?)
        })
    };
    let (mut date, mut time) = text.split_once('T').unwrap_or((text, ""));
    let months = take(&mut date, &[('Y', 12), ('M', 1)])?;
    let days = take(&mut date, &[('W', 7), ('D', 1)])?;
    let nanos = take(&mut time, &[('H', DAY / 24), ('M', 60 * SECOND), ('S', SECOND)])?;
    let is_whole = text != "T" && date.is_empty() && time.is_empty();
    is_whole.then_some(Temporal::Duration(months, days, nanos))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_compared_by_value_or_not_at_all() {
        let (less, equal) = (Some(Ordering::Less), Some(Ordering::Equal));
        for (field, literal, order) in [
            ("2026-01-31T12:00:00Z", "2026-01-31T12:00:00.000000001Z", less),
            ("2026-01-31T12:00:00.000Z", "2026-01-31T13:00+01:00", equal),
            ("2026-01-31 12:00:00Z", "2026-01-31T12:00", equal),
            ("1969-12-31T23:59:59.999Z", "1969-12-31", equal),
            ("2026-01-31T12:00:00", "2026-01-31T12:00:00Z", None),
            ("2026-01-31", "2026-01-31T12:00:00Z", None),
            ("09:30:00.000", "10:00", less),
            ("9s", "10s", less),
            ("5400s", "1.5h", equal),
            ("P0M1DT0.500S", "PT24H0.5S", equal),
            ("P1M0DT0.000S", "32d", less),
            ("P1M0DT0.000S", "30d", None),
        ] {
            let [a, b] = [field, literal].map(|text| Temporal::parse(text).expect(text));
            assert_eq!(a.compare(b), order, "{field} {literal}");
        }
        let wrong = "2026-02-30 25:00 23:59:60 10:00:00.0000000001 PT P1 P1.5M Paris 1e30d 5 s";
        wrong.split(' ').for_each(|text| assert_eq!(Temporal::parse(text), None, "{text}"));
    }
}
