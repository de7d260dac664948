//! Timestamps: the current time, and conversion from and to RFC 3339.

use anyhow::{Context, Result, bail, ensure};
use std::time::SystemTime;

/// The current time in milliseconds since the Unix epoch.
pub fn now_ms() -> i64 {
    let real = || SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as i64);
    crate::host::with(|host| host.now_ms()).unwrap_or_else(real)
}

/// Parses what [`parse_ms`] does, `now`, or a time before now such as `-90s` or `-1h30m`. The
/// units are `ms`, `s`, `m`, `h`, `d` and `w`.
pub fn parse_time(text: &str) -> Result<i64> {
    let age = match text.strip_prefix('-') {
        _ if text == "now" => 0,
        Some(age) if age.ends_with(char::is_alphabetic) => duration_ms(age).with_context(|| {
            format!("expected a relative time such as -90s, -1h30m or -7d, got {text:?}")
        })?,
        _ => return parse_ms(text),
    };
    // Negative timestamps have special meanings in ListOffsets.
    Ok((now_ms() - age).max(0))
}

/// The milliseconds of a duration such as `90s` or `1h30m`, with the units of [`parse_time`].
pub fn duration_ms(text: &str) -> Option<i64> {
    let mut text = Some(text).filter(|text| !text.is_empty())?;
    let mut total: i64 = 0;
    while !text.is_empty() {
        let (number, rest) = text.split_at(text.find(|c: char| !c.is_ascii_digit())?);
        let (unit, rest) = rest.split_at(rest.find(char::is_numeric).unwrap_or(rest.len()));
        let unit_ms = match unit {
            "ms" => 1,
            "s" => 1000,
            "m" => 60_000,
            "h" => 3_600_000,
            "d" => 86_400_000,
            "w" => 604_800_000,
            _ => return None,
        };
        total = total.checked_add(number.parse::<i64>().ok()?.checked_mul(unit_ms)?)?;
        text = rest;
    }
    Some(total)
}

/// Parses milliseconds since the Unix epoch, or an RFC 3339 time with `Z` or an offset.
pub fn parse_ms(text: &str) -> Result<i64> {
    if let Ok(number) = text.parse() {
        return Ok(number);
    }
    let (date, time) = text.split_once(['T', 't', ' ']).context("expected a date, T and a time")?;
    let mut fields = date.split('-');
    let year = number(fields.next(), 4, 1, 9999)?;
    let month = number(fields.next(), 2, 1, 12)?;
    let day = number(fields.next(), 2, 1, days_in(year, month))?;
    ensure!(fields.next().is_none(), "expected a date such as 2026-11-20, got {date:?}");
    let (clock, east) = zone(time)?;
    let (clock, fraction) = clock.split_once('.').unwrap_or((clock, "0"));
    let mut fields = clock.split(':');
    let hour = number(fields.next(), 2, 0, 23)?;
    let minute = number(fields.next(), 2, 0, 59)?;
    let second = number(fields.next(), 2, 0, 60)?;
    ensure!(fields.next().is_none(), "expected a time such as 18:00:00, got {clock:?}");
    ensure!(
        !fraction.is_empty() && fraction.bytes().all(|b| b.is_ascii_digit()),
        "expected digits after the decimal point, got {fraction:?}"
    );
    let millis: i64 = format!("{fraction:0<3}")[..3].parse()?;
    let seconds = days(year, month, day) * 86_400 + hour * 3600 + minute * 60 + second - east;
    Ok(seconds * 1000 + millis)
}

/// Splits a time of day from its UTC offset in seconds.
fn zone(time: &str) -> Result<(&str, i64)> {
    if let Some(clock) = time.strip_suffix(['Z', 'z']) {
        return Ok((clock, 0));
    }
    let Some(at) = time.rfind(['+', '-']) else {
        bail!("expected Z or an offset such as +02:00 after the time, got {time:?}");
    };
    let (hours, minutes) = time[at + 1..].split_once(':').context("expected +HH:MM")?;
    let seconds = number(Some(hours), 2, 0, 23)? * 3600 + number(Some(minutes), 2, 0, 59)? * 60;
    Ok((&time[..at], if time[at..].starts_with('-') { -seconds } else { seconds }))
}

fn number(text: Option<&str>, digits: usize, min: i64, max: i64) -> Result<i64> {
    let text = text.context("expected YYYY-MM-DDTHH:MM:SSZ")?;
    let value = (text.len() == digits && text.bytes().all(|b| b.is_ascii_digit()))
        .then(|| text.parse::<i64>().ok())
        .flatten()
        .filter(|value| (min..=max).contains(value));
    value.with_context(|| format!("expected {digits} digits from {min} to {max}, got {text:?}"))
}

fn days_in(year: i64, month: i64) -> i64 {
    let leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    match month {
        2 => 28 + i64::from(leap),
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

/// Days from 1970-01-01 to a date of the Gregorian calendar. Years begin in March here, so that the
/// leap day is the last of its year.
fn days(year: i64, month: i64, day: i64) -> i64 {
    let year = if month <= 2 { year - 1 } else { year };
    let in_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    let (era, of_era) = (year.div_euclid(400), year.rem_euclid(400));
    era * 146_097 + of_era * 365 + of_era / 4 - of_era / 100 + in_year - 719_468
}

/// Formats milliseconds since the Unix epoch as RFC 3339 in UTC.
pub fn rfc3339(milliseconds: i64) -> String {
    let (days, rest) = (milliseconds.div_euclid(86_400_000), milliseconds.rem_euclid(86_400_000));
    let shifted = days + 719_468;
    let (era, of_era) = (shifted.div_euclid(146_097), shifted.rem_euclid(146_097));
    let year_of_era = (of_era - of_era / 1460 + of_era / 36_524 - of_era / 146_096) / 365;
    let in_year = of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let march_month = (5 * in_year + 2) / 153;
    let day = in_year - (153 * march_month + 2) / 5 + 1;
    let month = if march_month < 10 { march_month + 3 } else { march_month - 9 };
    let year = era * 400 + year_of_era + i64::from(month <= 2);
    let (seconds, millis) = (rest / 1000, rest % 1000);
    let (hour, minute, second) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{millis:03}Z")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_times_count_back_from_now() {
        for (text, age) in [("now", 0), ("-5ms", 5), ("-1h30m", 5_400_000), ("-1w1d", 691_200_000)]
        {
            let (before, parsed, after) = (now_ms(), parse_time(text).unwrap(), now_ms());
            assert!((before..=after).contains(&(parsed + age)), "{text}");
        }
        assert_eq!((parse_time("-9999w").unwrap(), parse_time("17").unwrap()), (0, 17));
        for wrong in ["-h", "-1y", "-1.5h", "1h", "--1h", "-1h30", "-99999999999999w"] {
            assert!(parse_time(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn times_are_read_with_zone_and_fraction() {
        assert_eq!(parse_ms("1970-01-01T00:00:00Z").unwrap(), 0);
        assert_eq!(parse_ms("2001-09-09T01:46:40Z").unwrap(), 1_000_000_000_000);
        assert_eq!(parse_ms("2001-09-09T03:46:40.5+02:00").unwrap(), 1_000_000_000_500);
        assert_eq!(parse_ms("2001-09-08 20:46:40.1239-05:00").unwrap(), 1_000_000_000_123);
        assert_eq!(parse_ms("2024-02-29T00:00:00Z").unwrap(), 1_709_164_800_000);
        for wrong in ["2023-02-29T00:00:00Z", "2023-02-01T00:00:00", "2023-13-01T00:00:00Z"] {
            assert!(parse_ms(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn times_that_are_shown_can_be_read_again() {
        for ms in
            [0, -1, 951_782_400_000, 1_709_164_799_999, 4_102_444_800_000, -62_135_596_800_000]
        {
            assert_eq!(parse_ms(&rfc3339(ms)).unwrap(), ms);
        }
    }
}
