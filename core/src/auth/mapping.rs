//! Who the owner of a certificate is: Kafka's `ssl.principal.mapping.rules`.
//!
//! ```text
//! RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L,DEFAULT
//! ```
//!
//! The first rule whose expression matches the whole subject makes the name: `$1` is its first
//! group, and `L` or `U` changes all letters. `DEFAULT` is the subject itself.

use regex::bytes::{Captures, Regex, RegexBuilder};

/// Most memory that an expression may take, in bytes.
const COMPILED_BYTES_MAX: usize = 1 << 20;

/// Rules, in their order. Without any, a subject is its own name.
#[derive(Clone, Debug, Default)]
pub struct SubjectRules {
    text: String,
    rules: Vec<Rule>,
}

/// A rule; none is `DEFAULT`.
type Rule = Option<Rewrite>;

#[derive(Clone, Debug)]
struct Rewrite {
    whole: Regex,
    part: Regex,
    replacement: String,
    case: Case,
}

#[derive(Clone, Copy, Debug)]
enum Case {
    AsIs,
    Lower,
    Upper,
}

/// Two are the same if they were written the same.
impl PartialEq for SubjectRules {
    fn eq(&self, other: &SubjectRules) -> bool {
        self.text == other.text
    }
}

impl Eq for SubjectRules {}

impl SubjectRules {
    /// Reads the value of the key.
    ///
    /// # Errors
    /// What is wrong with it, for people.
    pub fn read(text: &str) -> Result<SubjectRules, String> {
        let (mut rules, mut rest) = (Vec::new(), text.trim());
        while !rest.is_empty() {
            rest = match rest.strip_prefix("RULE:") {
                Some(rule) => {
                    let (rule, after) = Rewrite::read(rule)?;
                    rules.push(Some(rule));
                    after
                }
                None => {
                    let (word, _) = rest.split_once([',', '\n']).unwrap_or((rest, ""));
                    match word.trim() {
                        "" => {}
                        "DEFAULT" => rules.push(None),
                        other => return Err(format!("expected RULE: or DEFAULT, got {other}")),
                    }
                    &rest[word.len()..]
                }
            };
            let after = rest.trim_start_matches([' ', '\t']);
            rest = match after.strip_prefix([',', '\n']) {
                Some(after) => after.trim_start(),
                None if after.is_empty() => after,
                None => return Err(format!("expected a comma before {after}")),
            };
        }
        Ok(SubjectRules { text: text.to_owned(), rules })
    }

    /// The name of whoever has a certificate with this subject; none if no rule says it.
    pub fn name(&self, subject: &str) -> Option<String> {
        if self.rules.is_empty() {
            return Some(subject.to_owned());
        }
        self.rules.iter().find_map(|rule| match rule {
            None => Some(subject.to_owned()),
            Some(rewrite) => rewrite.apply(subject),
        })
    }
}

impl Rewrite {
    /// Reads a rule behind its first word, and gives what comes after it.
    fn read(text: &str) -> Result<(Rewrite, &str), String> {
        let slash = || "expected RULE:EXPRESSION/NAME/, optionally followed by L or U".to_owned();
        let (expression, rest) = until_slash(text).ok_or_else(slash)?;
        let (replacement, rest) = until_slash(rest).ok_or_else(slash)?;
        let (case, rest) = match rest.as_bytes().first() {
            Some(b'L') => (Case::Lower, &rest[1..]),
            Some(b'U') => (Case::Upper, &rest[1..]),
            _ => (Case::AsIs, rest),
        };
        let build = |expression: &str| {
            let mut builder = RegexBuilder::new(expression);
            let built = builder.unicode(false).size_limit(COMPILED_BYTES_MAX).build();
            built.map_err(|error| format!("invalid regular expression {expression}: {error}"))
        };
        let part = build(expression)?;
        let whole = build(&format!(r"\A(?:{expression})\z"))?;
        Ok((Rewrite { whole, part, replacement: replacement.to_owned(), case }, rest))
    }

    fn apply(&self, subject: &str) -> Option<String> {
        if !self.whole.is_match(subject.as_bytes()) {
            return None;
        }
        let replace = |found: &Captures<'_>| expand(&self.replacement, found);
        let name = self.part.replace_all(subject.as_bytes(), replace);
        let name = String::from_utf8_lossy(&name);
        Some(match self.case {
            Case::AsIs => name.into_owned(),
            Case::Lower => name.to_lowercase(),
            Case::Upper => name.to_uppercase(),
        })
    }
}

/// Splits at the first slash that no backslash stands before.
fn until_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    let slash = text.bytes().position(|byte| {
        let ends = byte == b'/' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        ends
    })?;
    Some((&text[..slash], &text[slash + 1..]))
}

/// What a replacement says of a match, as Java reads it: `$1` is a group, and a backslash lets the
/// next character stand for itself. The number of a group has as many digits as there are groups
/// for.
fn expand(replacement: &str, found: &Captures<'_>) -> Vec<u8> {
    let mut name = Vec::new();
    let mut rest = replacement.as_bytes();
    while let Some((&first, after)) = rest.split_first() {
        rest = after;
        let group = |digits: &[u8]| {
            let number: usize = std::str::from_utf8(digits).ok()?.parse().ok()?;
            (number < found.len()).then_some(number)
        };
        let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let longest = (1..=digits).rev().find_map(|n| Some((n, group(&rest[..n])?)));
        match (first, longest) {
            (b'$', Some((digits, number))) => {
                name.extend_from_slice(found.get(number).map_or(&[], |group| group.as_bytes()));
                rest = &rest[digits..];
            }
            (b'\\', _) if !rest.is_empty() => {
                name.push(rest[0]);
                rest = &rest[1..];
            }
            _ => name.push(first),
        }
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    const SUBJECT: &str = "CN=Kafka-1,OU=ServiceUsers,O=Example,C=DE";

    #[test]
    fn the_first_rule_that_matches_names_the_owner() {
        for (rules, name) in [
            ("", Some(SUBJECT)),
            ("DEFAULT", Some(SUBJECT)),
            ("RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/", Some("Kafka-1")),
            ("RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L, DEFAULT", Some("kafka-1")),
            ("RULE:^CN=(.*?),OU=(.*?),O=(.*?),.*$/$1@$2/U", Some("KAFKA-1@SERVICEUSERS")),
            ("RULE:^OU=(.*)$/$1/,RULE:^.*[Cc][Nn]=([A-Za-z0-9.]*).*$/$1/L", Some("kafka")),
            ("RULE:^CN=(.*?),.*$/\\$1-$1-$10-\\/x/", Some("$1-Kafka-1-Kafka-10-/x")),
            ("RULE:^OU=(.*)$/$1/\nDEFAULT", Some(SUBJECT)),
            // An expression must match all of the subject.
            ("RULE:^CN=(.*?),/$1/", None),
        ] {
            let read = SubjectRules::read(rules).unwrap();
            assert_eq!(read.name(SUBJECT).as_deref(), name, "{rules}");
        }
    }

    #[test]
    fn what_is_no_rule_is_refused() {
        for rules in ["default", "RULE:x", "RULE:x/y", "RULE:(/y/", "RULE:x/y/LU", "RULE:x/y/X"] {
            assert!(SubjectRules::read(rules).is_err(), "{rules}");
        }
    }
}
