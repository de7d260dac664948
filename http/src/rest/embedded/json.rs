//! JSON as text, so that members keep their order and numbers their digits.

use serde_json::value::RawValue;

/// Removes whitespace and needless escapes, so that equal keys have equal bytes.
pub fn compact(json: &RawValue) -> String {
    rewrite(json, |number, out| out.push_str(number))
}

/// Like [`compact`], with `number` appending each number.
pub(super) fn rewrite(json: &RawValue, number: impl Fn(&str, &mut String)) -> String {
    let (mut rest, mut out) = (json.get(), String::with_capacity(json.get().len()));
    while let Some(first) = rest.bytes().next() {
        let len = match first {
            b'"' => string_len(rest),
            b'-' | b'0'..=b'9' => {
                rest.bytes().take_while(|b| b"0123456789+-.eE".contains(b)).count()
            }
            _ => 1,
        };
        let (token, after) = rest.split_at(len);
        match first {
            b'"' if token.contains('\\') => match serde_json::from_str::<String>(token) {
                Ok(text) => out.push_str(&serde_json::Value::String(text).to_string()),
                // A lone surrogate has no other spelling.
                Err(_) => out.push_str(token),
            },
            b'-' | b'0'..=b'9' => number(token, &mut out),
            _ if first.is_ascii_whitespace() => {}
            _ => out.push_str(token),
        }
        rest = after;
    }
    out
}

/// The length of the string at the start of valid JSON, with its quotes.
fn string_len(json: &str) -> usize {
    let mut at = 1;
    loop {
        match json.as_bytes()[at] {
            b'"' => return at + 1,
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};

    /// A document in its compact form, and with whitespace and other escapes.
    fn documents() -> impl Strategy<Value = (String, String)> {
        let string = || {
            prop_oneof![any::<String>(), "[ \"\\\\/\n\u{1}e1-]{0,6}"].prop_map(|text| {
                let escaped: String = text.encode_utf16().map(|c| format!("\\u{c:04X}")).collect();
                (serde_json::to_string(&text).unwrap(), format!("\"{escaped}\""))
            })
        };
        let scalar =
            "true|false|null|-?(0|[1-9][0-9]{0,40})(\\.[0-9]{1,40})?([eE][+-]?[0-9]{1,4})?";
        let leaf = prop_oneof![scalar.prop_map(|text| (text.clone(), text)), string()];
        leaf.prop_recursive(4, 32, 5, move |inner| {
            let join = |items: Vec<(String, String)>, open: char, close: char| {
                let (compact, loose): (Vec<_>, Vec<_>) = items.into_iter().unzip();
                let (compact, loose) = (compact.join(","), loose.join(" ,\r\n\t"));
                (format!("{open}{compact}{close}"), format!("{open} {loose}\n{close}"))
            };
            let member = (string(), inner.clone()).prop_map(|(name, value)| {
                (format!("{}:{}", name.0, value.0), format!("{} : {}", name.1, value.1))
            });
            prop_oneof![
                prop::collection::vec(inner, 0..5).prop_map(move |all| join(all, '[', ']')),
                prop::collection::vec(member, 0..5).prop_map(move |all| join(all, '{', '}')),
            ]
        })
    }

    fn compacted(text: &str) -> String {
        compact(serde_json::from_str(text).unwrap())
    }

    proptest! {
        #![proptest_config(Config {
            rng_seed: RngSeed::Fixed(41),
            failure_persistence: None,
            ..Config::default()
        })]

        #[test]
        fn only_whitespace_and_escapes_change((compact, loose) in documents()) {
            prop_assert_eq!(&compacted(&loose), &compact);
            prop_assert_eq!(&compacted(&compact), &compact);
        }
    }

    #[test]
    fn lone_surrogates_and_deep_nesting_are_kept() {
        for text in [r#"["\ud800 x"]"#.to_owned(), "[".repeat(100_000) + &"]".repeat(100_000)] {
            assert_eq!(compacted(&text), text);
        }
    }
}
