//! Numbers in JSON text that a double cannot hold.

use serde_json::Value;
use sha2::{Digest as _, Sha256};

/// The text with each number, sign included, replaced by what `with` returns for it, if anything
/// was replaced.
pub fn replace(mut text: &str, mut with: impl FnMut(&str) -> Option<String>) -> Option<String> {
    let (mut out, mut differs, mut is_quoted) = (String::new(), false, false);
    while let Some(first) = text.chars().next() {
        let is_number = !is_quoted && (first.is_ascii_digit() || first == '-');
        let length = match first {
            '\\' => 1 + text[1..].chars().next().map_or(0, char::len_utf8),
            _ if is_number => text.find(|c| !"0123456789.eE+-".contains(c)).unwrap_or(text.len()),
            _ => first.len_utf8(),
        };
        let token;
        (token, text) = text.split_at(length);
        is_quoted ^= first == '"';
        let other = is_number.then(|| with(token)).flatten();
        differs |= other.is_some();
        out.push_str(other.as_deref().unwrap_or(token));
    }
    differs.then_some(out)
}

/// Whether a number is written as an integer and needs more than 64 bits.
pub fn is_big(number: &str) -> bool {
    let digits = number.strip_prefix('-').unwrap_or(number);
    !digits.is_empty()
        && digits.bytes().all(|byte| byte.is_ascii_digit())
        && number.parse::<u64>().is_err()
        && number.parse::<i64>().is_err()
}

/// The exact value of a number in any spelling, if it is an `i64` or a `u64`.
pub fn integer(number: &str) -> Option<i128> {
    let (digits, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let digits = format!("{whole}{fraction}");
    let significand = digits.trim_end_matches('0');
    if matches!(significand, "" | "-") {
        return Some(0);
    }
    let exponent =
        i64::from(exponent.parse::<i32>().ok()?) + whole.len() as i64 - significand.len() as i64;
    let power = 10_i128.checked_pow(exponent.try_into().ok()?)?;
    let value = significand.parse::<i128>().ok()?.checked_mul(power)?;
    (i64::MIN.into()..=u64::MAX.into()).contains(&value).then_some(value)
}

/// Carries integers beyond 64 bits through a [`Value`], as strings that begin with a mark.
pub struct BigIntegers {
    mark: String,
}

impl BigIntegers {
    /// The mark is a hash of the texts, so none of them contains it.
    pub fn new<'a>(texts: impl IntoIterator<Item = &'a str>) -> BigIntegers {
        let hash = texts.into_iter().fold(Sha256::new(), Sha256::chain_update).finalize();
        BigIntegers { mark: hash[..16].iter().map(u8::to_string).collect::<String>() + ":" }
    }

    /// Parses text that is known to be valid JSON.
    pub fn parse(&self, text: &str) -> Result<Value, String> {
        let marked = replace(text, |one| is_big(one).then(|| format!("\"{}{one}\"", self.mark)));
        serde_json::from_str(marked.as_deref().unwrap_or(text)).map_err(|error| error.to_string())
    }

    /// Prints without whitespace.
    pub fn print(&self, json: &Value) -> String {
        let (text, mark) = (json.to_string(), format!("\"{}", self.mark));
        let mut parts = text.split(&mark);
        let first = parts.next().unwrap_or_default().to_owned();
        parts.fold(first, |text, part| text + &part.replacen('"', "", 1))
    }
}
