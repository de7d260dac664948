//! Who the owner of a certificate is: Kafka's `ssl.principal.mapping.rules`.
//!
//! ```text
//! RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L,DEFAULT
//! ```
//!
//! The first rule whose expression matches the whole subject makes the name: `$1` is its first
//! group, `${who}` a named one, and `L` or `U` changes all letters. `DEFAULT` is the subject
//! itself. A rule yields the name that it yields in Kafka, or it is refused.

use super::java_regex::translate;
use regex::{Regex, RegexBuilder};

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
    replacement: Vec<Piece>,
    case: Case,
}

/// A part of a replacement.
#[derive(Clone, Copy, Debug)]
enum Piece {
    Char(char),
    Group(usize),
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
        let invalid = |why: String| format!("invalid regular expression {expression}: {why}");
        let build = |text: &str| {
            let built = RegexBuilder::new(text).size_limit(COMPILED_BYTES_MAX).build();
            built.map_err(|error| invalid(error.to_string()))
        };
        let translated = translate(expression).map_err(invalid)?;
        let part = build(&translated)?;
        let whole = build(&format!(r"\A(?:{translated})\z"))?;
        let replacement = pieces(replacement, &part)
            .map_err(|why| format!("invalid replacement {replacement}: {why}"))?;
        Ok((Rewrite { whole, part, replacement, case }, rest))
    }

    /// Java's `replaceAll`, except that an empty match directly after another match is left out.
    /// Replacing it would change the principals of earlier releases, such as `.*/guest/`'s.
    fn replace_all(&self, subject: &str) -> String {
        let expand = |groups: &regex::Captures<'_>| {
            let mut text = String::new();
            for piece in &self.replacement {
                match *piece {
                    Piece::Char(c) => text.push(c),
                    Piece::Group(n) => text += groups.get(n).map_or("", |group| group.as_str()),
                }
            }
            text
        };
        self.part.replace_all(subject, expand).into_owned()
    }

    fn apply(&self, subject: &str) -> Option<String> {
        if !self.whole.is_match(subject) {
            return None;
        }
        let name = self.replace_all(subject);
        Some(match self.case {
            Case::AsIs => name,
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

/// Parses a replacement. What would make Kafka fail each login is an error.
fn pieces(replacement: &str, expression: &Regex) -> Result<Vec<Piece>, String> {
    let groups = expression.captures_len() - 1;
    let (mut pieces, mut chars) = (Vec::new(), replacement.chars());
    // Kafka takes one number without a group literally, if the expression has any groups.
    let mut may_be_literal = groups > 0;
    let digit = |text: &str| Some(text.chars().next()?.to_digit(10)? as usize);
    while let Some(c) = chars.next() {
        pieces.push(match (c, digit(chars.as_str())) {
            ('\\', _) => Piece::Char(chars.next().ok_or("it ends with a backslash")?),
            ('$', Some(number)) if number > groups => match std::mem::take(&mut may_be_literal) {
                true => Piece::Char('$'),
                false => return Err(format!("the expression has no group {number}")),
            },
            ('$', Some(_)) => {
                // The number has as many digits as still name a group.
                let mut number = 0;
                while let Some(longer) =
                    digit(chars.as_str()).map(|next| 10 * number + next).filter(|n| *n <= groups)
                {
                    number = longer;
                    chars.next();
                }
                Piece::Group(number)
            }
            ('$', None) => {
                let named = chars.as_str().strip_prefix('{').and_then(|rest| rest.split_once('}'));
                let (name, rest) = named.ok_or(r"expected $1, ${name}, or \$ for a dollar sign")?;
                chars = rest.chars();
                let number = expression.capture_names().position(|one| one == Some(name));
                Piece::Group(number.ok_or_else(|| format!("no group is named {name}"))?)
            }
            _ => Piece::Char(c),
        });
    }
    Ok(pieces)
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

    #[test]
    fn a_replacement_means_what_it_means_in_kafka() {
        for (rule, subject, name) in [
            ("^CN=(?<who>[^,]+),O=(?<org>.*)$/${who}@${org}", "CN=ada,O=shop", "ada@shop"),
            ("^CN=(?<who>a)(?<none>x)?$/${who}${none}$1", "CN=a", "aa"),
            ("CN=(a)b/$01$00$02", "CN=ab", "aCN=abCN=ab2"),
            ("CN=(a)b/$1@$4", "CN=ab", "a@$4"),
            (r"CN=(a)b/\${who}\\\n", "CN=ab", r"${who}\n"),
            ("^(.*)$/x$1", "CN=ab", "xCN=ab"),
            ("CN=(.*?)/$1!", "CN=ab", "!ab"),
            ("(.*?)/-", "é=Ω", "-é-=-Ω-"),
            // Half a character would be replaced, and give both the same name.
            ("CN=(.).*/$1", "CN=éb", "é"),
            ("CN=(.).*/$1", "CN=üb", "ü"),
        ] {
            let read = SubjectRules::read(&format!("RULE:{rule}/")).unwrap();
            assert_eq!(read.name(subject).as_deref(), Some(name), "{rule}");
        }
    }

    #[test]
    fn a_pattern_that_also_matches_the_empty_text_is_replaced_once() {
        let read = SubjectRules::read("RULE:.*/guest/").unwrap();
        assert_eq!(read.name(SUBJECT).as_deref(), Some("guest"));
    }

    #[test]
    fn a_replacement_that_names_no_group_is_refused() {
        for rule in ["(?<a>.*)/${b}", "(.*)/${1}", "(?<a>.*)/${a", "(.*)/$a", "(.*)/a$", ".*/$1"] {
            let why = SubjectRules::read(&format!("RULE:{rule}/")).unwrap_err();
            assert!(why.starts_with("invalid replacement"), "{rule}: {why}");
        }
    }
}
