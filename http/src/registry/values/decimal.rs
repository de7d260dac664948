//! Exact decimal numbers. Parsing and comparing take linear time, whatever the exponent.

use num_bigint::BigInt;
use std::cmp::Ordering;
use std::fmt;

/// The most digits that are converted from or to binary, which takes quadratic time.
const DIGITS_MAX: usize = 10_000;
const BYTES_MAX: usize = 4096;
/// A number with a larger scale is written with an exponent.
const PLAIN_SCALE_MAX: i64 = 100;

/// A number with its scale: 1.5 and 1.50 are equal, but are written differently.
#[derive(Clone, Debug)]
pub struct Decimal {
    is_negative: bool,
    /// Of the unscaled value, without leading zeros; empty for zero.
    digits: String,
    scale: i64,
}

impl Decimal {
    /// Parses a number such as `-1.50`, `.5` or `1e3`.
    pub fn parse(text: &str) -> Option<Decimal> {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let is_valid = whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit());
        if !is_valid || whole.len() + fraction.len() == 0 {
            return None;
        }
        let scale = fraction.len() as i64 - i64::from(exponent.parse::<i32>().ok()?);
        let digits = [whole, fraction].concat().trim_start_matches('0').to_owned();
        Some(Decimal { is_negative: text.starts_with('-') && !digits.is_empty(), digits, scale })
    }

    /// From the unscaled value in big-endian two's complement, unless that is empty or huge.
    pub fn from_bytes(unscaled: &[u8], scale: i32) -> Option<Decimal> {
        let is_valid = (1..=BYTES_MAX).contains(&unscaled.len());
        let text = is_valid.then(|| BigInt::from_signed_bytes_be(unscaled).to_string())?;
        Some(Decimal { scale: scale.into(), ..Decimal::parse(&text)? })
    }

    /// The unscaled value in the fewest bytes of big-endian two's complement, unless it is huge.
    pub fn to_bytes(&self) -> Option<Vec<u8>> {
        let sign = if self.is_negative { "-" } else { "" };
        let text = (self.digits.len() <= DIGITS_MAX).then(|| format!("{sign}0{}", self.digits))?;
        Some(text.parse::<BigInt>().ok()?.to_signed_bytes_be())
    }

    /// The digits of the unscaled value.
    pub fn precision(&self) -> usize {
        self.digits.len().max(1)
    }

    /// The digits after the point, if they can be stored.
    pub fn scale(&self) -> Option<i32> {
        self.scale.try_into().ok()
    }

    /// The same number with another scale, unless that would round it or make it huge.
    pub fn rescale(&self, scale: i32) -> Option<Decimal> {
        let (mut digits, scale) = (self.digits.clone(), i64::from(scale));
        if !digits.is_empty() {
            let length = usize::try_from(digits.len() as i64 + scale - self.scale).ok()?;
            if length < self.significand().len() || length > DIGITS_MAX {
                return None;
            }
            digits.truncate(length);
            digits += &"0".repeat(length - digits.len());
        }
        Some(Decimal { digits, scale, is_negative: self.is_negative })
    }

    /// The number in units of 10^-`scale`, if that is a whole number.
    pub fn units(&self, scale: i32) -> Option<i128> {
        let magnitude: i128 = format!("0{}", self.rescale(scale)?.digits).parse().ok()?;
        Some(if self.is_negative { -magnitude } else { magnitude })
    }

    fn significand(&self) -> &str {
        self.digits.trim_end_matches('0')
    }

    /// Orders by value.
    pub fn compare(&self, other: &Decimal) -> Ordering {
        let sign = |one: &Decimal| i8::from(!one.digits.is_empty()) - 2 * i8::from(one.is_negative);
        let exponent = |one: &Decimal| one.digits.len() as i64 - one.scale;
        let size =
            (exponent(self), self.significand()).cmp(&(exponent(other), other.significand()));
        sign(self).cmp(&sign(other)).then(match sign(self) {
            0 => Ordering::Equal,
            1 => size,
            _ => size.reverse(),
        })
    }
}

/// A JSON number that parses to the same digits and scale.
impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.is_negative { "-" } else { "" };
        if !(0..=PLAIN_SCALE_MAX).contains(&self.scale) {
            return write!(f, "{sign}{:0>1}e{}", self.digits, -self.scale);
        }
        let digits = format!("{:0>1$}", self.digits, self.scale as usize + 1);
        let (whole, fraction) = digits.split_at(digits.len() - self.scale as usize);
        write!(f, "{sign}{whole}{}{fraction}", if fraction.is_empty() { "" } else { "." })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(text: &str) -> Decimal {
        Decimal::parse(text).expect(text)
    }

    #[test]
    fn numbers_that_a_double_cannot_tell_apart_are_ordered() {
        let ascending = "-1e999999999 -10 -9.99 -1e-999999999 0 0.1 0.10000000000000000001 \
                         9007199254740992.5 9007199254740993 1e999999999";
        let all: Vec<Decimal> = ascending.split(' ').map(number).collect();
        for (a, first) in all.iter().enumerate() {
            for (b, second) in all.iter().enumerate() {
                assert_eq!(first.compare(second), a.cmp(&b), "{first} {second}");
            }
        }
        for (a, b) in [("1.50", "+1.5"), ("-0.0", "0e7"), ("1e3", "01000."), (".5", "50E-2")] {
            assert_eq!(number(a).compare(&number(b)), Ordering::Equal, "{a} {b}");
        }
        for wrong in ["", ".", "-", "--1", "1.2.3", "1e", "e1", "0x1", "1 ", "NaN", "1e9999999999"]
        {
            assert!(Decimal::parse(wrong).is_none(), "{wrong}");
        }
    }

    #[test]
    fn a_new_scale_never_rounds() {
        let rescaled = |text, scale| number(text).rescale(scale).map(|one| one.to_string());
        assert_eq!(rescaled("-.5", 2).as_deref(), Some("-0.50"));
        assert_eq!(rescaled("1.500", 1).as_deref(), Some("1.5"));
        assert_eq!(rescaled("0e999999999", 1).as_deref(), Some("0.0"));
        assert_eq!(rescaled("1000", -3).as_deref(), Some("1e3"));
        for wrong in ["1.005", "1e-9", "1e999999999"] {
            assert_eq!(rescaled(wrong, 2), None, "{wrong}");
        }
    }
}
