//! Durations such as `7d` and sizes such as `1GiB`, which brokers take only as plain numbers.

use crate::topic::pair;
use anyhow::{Context, Result, ensure};
use sordini_client::time::duration_ms;

/// The endings of keys that hold a duration, and the milliseconds of their unit.
const DURATIONS: [(&str, i64); 4] =
    [(".ms", 1), (".seconds", 1000), (".minutes", 60_000), (".hours", 3_600_000)];

/// KEY=VALUE of a config or quota. If the key holds a duration or a size, a unit is converted.
pub fn setting(text: &str) -> Result<(String, String)> {
    let (key, value) = pair(text)?;
    let unit = DURATIONS.iter().find(|(ending, _)| key.ends_with(ending));
    let is_size = key.split(['.', '_']).any(|word| ["byte", "bytes", "size"].contains(&word))
        || key.ends_with(".throttled.rate");
    let number = match unit.zip(duration_ms(&value)) {
        Some(((ending, unit), ms)) => {
            ensure!(ms % unit == 0, "{key} takes whole {}, got {value}", &ending[1..]);
            Some(ms / unit)
        }
        None => bytes(&value).filter(|_| is_size && unit.is_none()),
    };
    Ok((key, number.map_or(value, |number| number.to_string())))
}

/// A size. K, M, G and T are binary, with or without `iB`; KB, MB, GB and TB are decimal.
pub fn bytes(text: &str) -> Option<i64> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = text[digits.len()..].to_uppercase();
    let factor = match unit.as_bytes() {
        [] | [b'B'] => 1,
        [prefix, rest @ ..] => {
            let power = b"KMGT".iter().position(|known| known == prefix)? as u32 + 1;
            match rest {
                [] | [b'I', b'B'] => 1024_i64.pow(power),
                [b'B'] => 1000_i64.pow(power),
                _ => return None,
            }
        }
    };
    // A fraction needs a unit, and is rounded down to whole bytes.
    if let Some((whole, fraction)) = digits.split_once('.').filter(|_| factor > 1) {
        let scaled = u128::from(format!("{whole}{fraction}").parse::<u64>().ok()?);
        let divisor = 10_u128.checked_pow(fraction.len() as u32)?;
        return i64::try_from(scaled * factor as u128 / divisor).ok();
    }
    digits.parse::<i64>().ok().filter(|number| *number >= 0)?.checked_mul(factor)
}

/// The milliseconds of an option's duration.
pub fn duration(text: &str) -> Result<i64> {
    duration_ms(text).context("expected a duration such as 90s, 1h30m or 7d")
}
