//! The key encoding of topics with `rest.json.keys=sorted`. It must never change.
//!
//! It is what `serde_json` 1.0.154 without features made of a key: members sorted, the last of
//! duplicates kept, and numbers other than 64-bit integers converted to doubles, inexactly.

use super::json::rewrite;
use serde_json::Value;
use serde_json::value::RawValue;
use std::sync::{Mutex, PoisonError};

/// Encodes a key.
pub fn sorted(json: &RawValue) -> serde_json::Result<String> {
    // A tree takes many times the size of its text, so there is one at a time.
    static TREE: Mutex<()> = Mutex::new(());
    let rounded = rewrite(json, |number, out| match double(number) {
        Some(double) if double.is_infinite() => out.push_str("1e999"),
        Some(double) => out.push_str(&format!("{double:e}")),
        None => out.push_str(number),
    });
    let _tree = TREE.lock().unwrap_or_else(PoisonError::into_inner);
    let mut value: Value = serde_json::from_str(&rounded)?;
    value.sort_all_objects();
    Ok(value.to_string())
}

/// The double that a number became. `None` if it stayed an integer, or its exponent overflows.
fn double(number: &str) -> Option<f64> {
    let (sign, unsigned) = number.strip_prefix('-').map_or((1.0, number), |rest| (-1.0, rest));
    if let Ok(integer) = unsigned.parse::<u64>() {
        let fits = sign > 0.0 || (1..=1 << 63).contains(&integer);
        return (!fits).then_some(sign * integer as f64);
    }
    let (digits, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    // Each part contributes digits until the significand would overflow.
    let mut significand = 0u64;
    let mut take = |part: &str| {
        let push = |digit: &u8| {
            let next =
                significand.checked_mul(10).and_then(|n| n.checked_add((digit - b'0').into()));
            next.inspect(|next| significand = *next).is_some()
        };
        part.bytes().take_while(push).count() as i32
    };
    let shift = whole.len() as i32 - take(whole) - take(fraction);
    let mut exponent = exponent.parse::<i32>().ok()?.saturating_add(shift);
    let mut value = significand as f64;
    while exponent < -308 && value != 0.0 {
        (value, exponent) = (value / 1e308, exponent + 308);
    }
    if value != 0.0 {
        let power: f64 = format!("1e{}", exponent.unsigned_abs()).parse().ok()?;
        value = if exponent < 0 { value / power } else { value * power };
    }
    Some(sign * value)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each line has a key, a tab, and what that version of `serde_json` made of it.
    #[test]
    fn keys_have_the_bytes_of_storage_format_2() {
        for line in include_str!("sorted.tsv").lines() {
            let (key, expected) = line.split_once('\t').unwrap();
            let found = sorted(serde_json::from_str(key).unwrap());
            assert_eq!(found.as_deref().unwrap_or("error"), expected, "{key}");
        }
    }
}
