//! Floats as early releases stored them. Their JSON parser could change the last digits, and the
//! clients of such a schema must still find it.

use super::numbers::{is_big, replace};

/// The JSON text with the floats that those releases would have stored, if any of them differs.
/// They also stored integers beyond 64 bits as floats.
pub fn as_stored_early(text: &str) -> Option<String> {
    replace(text, |number| {
        let (sign, digits) = number.split_at(usize::from(number.starts_with('-')));
        let early = parse(digits).filter(|early| {
            is_big(number) || digits.parse::<u64>().is_err() && digits.parse() != Ok(*early)
        });
        early.map(|early| format!("{sign}{early:e}"))
    })
}

/// Like `serde_json` without `float_roundtrip`: the digits that fit 64 bits, times a power of ten.
fn parse(number: &str) -> Option<f64> {
    let (digits, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let mut exponent = i64::from(exponent.parse::<i32>().ok()?) + whole.len() as i64;
    let mut significand = 0_u64;
    for digit in whole.chars().chain(fraction.chars()) {
        let digit = u64::from(digit.to_digit(10)?);
        let Some(next) = significand.checked_mul(10).and_then(|n| n.checked_add(digit)) else {
            break;
        };
        (significand, exponent) = (next, exponent - 1);
    }
    let mut value = significand as f64;
    if exponent < -308 {
        (value, exponent) = (value / 1e308, exponent + 308);
    }
    let power: f64 = format!("1e{}", exponent.abs()).parse().ok()?;
    Some(if exponent < 0 { value / power } else { value * power }).filter(|value| value.is_finite())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_floats_that_were_misread_change() {
        let changed = as_stored_early(r#"["é\"\\",-9.999999999999999E-1,0.9999999999999999,0.5]"#);
        assert_eq!(changed.as_deref(), Some(r#"["é\"\\",-1e0,1e0,0.5]"#));
        let big = as_stored_early("[100000000000000000001,-10000000000000000000,-1]");
        assert_eq!(big.as_deref(), Some("[1e20,-1e19,-1]"));
        for same in [r#""\" 0.9999999999999999""#, "[0.1,18446744073709551615,1e999]", "1.-e\\"] {
            assert_eq!(as_stored_early(same), None, "{same}");
        }
    }
}
