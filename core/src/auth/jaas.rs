//! Lines of JAAS, in which Kafka's configuration names users: `sasl.jaas.config`.
//!
//! ```text
//! org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b";
//! ```
//!
//! Nothing of a line is ever shown: any word of one that is misspelt may be a password.

use std::collections::BTreeMap;
use std::str::Chars;

/// A line.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Login {
    /// The class that Kafka would start, without its packages.
    pub module: String,
    /// Its options.
    pub options: BTreeMap<String, String>,
}

/// Why a text is no such line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected CLASS required NAME=\"VALUE\" ...; with a final semicolon")]
pub struct NoLogin;

impl Login {
    /// Reads a line.
    pub fn read(text: &str) -> Result<Login, NoLogin> {
        let (login, rest) = Login::first(text)?;
        if skip(rest).is_empty() { Ok(login) } else { Err(NoLogin) }
    }

    /// Reads a JAAS file, whose sections are `NAME { LINE ... };`.
    pub fn read_file(mut rest: &str) -> Result<BTreeMap<String, Vec<Login>>, NoLogin> {
        let mut sections = BTreeMap::<_, Vec<_>>::new();
        while !skip(rest).is_empty() {
            let (mut name, body) = skip(rest).split_once('{').ok_or(NoLogin)?;
            let logins = sections.entry(token(&mut name).ok_or(NoLogin)?).or_default();
            rest = body;
            while !skip(rest).starts_with('}') {
                let (login, after) = Login::first(rest)?;
                logins.push(login);
                rest = after;
            }
            rest = skip(&skip(rest)[1..]).strip_prefix(';').ok_or(NoLogin)?;
        }
        Ok(sections)
    }

    /// The line at the start of a text, and the text after its semicolon.
    fn first(mut rest: &str) -> Result<(Login, &str), NoLogin> {
        let class = word(&mut rest);
        let module = class.rsplit('.').next().filter(|name| !name.is_empty()).ok_or(NoLogin)?;
        let flag = word(&mut rest).to_ascii_lowercase();
        if !["required", "requisite", "sufficient", "optional"].contains(&&*flag) {
            return Err(NoLogin);
        }
        let mut options = BTreeMap::new();
        while !skip(rest).starts_with(';') {
            let name = token(&mut rest).filter(|name| !name.is_empty()).ok_or(NoLogin)?;
            rest = skip(rest).strip_prefix('=').ok_or(NoLogin)?;
            // Kafka takes any slash for a comment, but a path needs no quotes here.
            let is_comment = rest.trim_start().starts_with("/*") || rest.starts_with(" //");
            let value = match rest.trim_start().starts_with('/') && !is_comment {
                true => bare(&mut rest),
                false => token(&mut rest).ok_or(NoLogin)?,
            };
            options.insert(name, value);
        }
        Ok((Login { module: module.to_owned(), options }, &skip(rest)[1..]))
    }

    /// The users that a broker's line names, each with the password: `user_NAME="PASSWORD"`.
    pub fn users(&self) -> impl Iterator<Item = (&str, &str)> {
        let users = self.options.iter().filter_map(|(name, value)| {
            name.strip_prefix("user_").map(|name| (name, value.as_str()))
        });
        users.filter(|(name, _)| !name.is_empty())
    }
}

/// The text after blanks and comments.
fn skip(mut text: &str) -> &str {
    loop {
        text = text.trim_start();
        text = match text.strip_prefix('/') {
            None => return text,
            Some(comment) => match comment.strip_prefix('*') {
                Some(block) => block.split_once("*/"),
                None => comment.split_once(['\n', '\r']),
            }
            .map_or("", |(_, after)| after),
        };
    }
}

/// Takes the next word or quoted text.
fn token(rest: &mut &str) -> Option<String> {
    *rest = skip(rest);
    match rest.chars().next() {
        Some(quote @ ('"' | '\'')) => quoted(rest, quote),
        _ => Some(bare(rest)),
    }
}

/// Takes the next word.
fn word(rest: &mut &str) -> String {
    *rest = skip(rest);
    bare(rest)
}

/// Takes a word, even if it begins like a comment.
fn bare(rest: &mut &str) -> String {
    let text = rest.trim_start();
    let end = text.find(|c: char| c.is_whitespace() || matches!(c, '=' | ';' | '"' | '\''));
    let (word, after) = text.split_at(end.unwrap_or(text.len()));
    *rest = after;
    word.to_owned()
}

/// Takes a text in quotes, with the escapes of Java's `StreamTokenizer`.
fn quoted(rest: &mut &str, quote: char) -> Option<String> {
    let (mut text, mut chars) = (String::new(), rest[1..].chars());
    loop {
        text.push(match chars.next()? {
            c if c == quote => break,
            '\\' => escaped(&mut chars)?,
            c => c,
        });
    }
    *rest = chars.as_str();
    Some(text)
}

/// Takes what follows a backslash.
fn escaped(chars: &mut Chars<'_>) -> Option<char> {
    let text = chars.as_str();
    let digits = text.bytes().take(3).take_while(|byte| matches!(byte, b'0'..=b'7')).count();
    // The longest octal number up to 377.
    let octal = |len: usize| Some((len, u8::from_str_radix(&text[..len], 8).ok()?));
    if let Some((len, code)) = (1..=digits).rev().find_map(octal) {
        *chars = text[len..].chars();
        return Some(code.into());
    }
    Some(match chars.next()? {
        'a' => '\x07',
        'b' => '\x08',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\x0b',
        other => other,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_are_read_as_kafka_reads_them() {
        let text = "org.apache.kafka.common.security.plain.PlainLoginModule required\n \
                    username=admin password='x y' user_admin=\"a\\\"b\\\\;=\" user_bob = \"\" ;";
        let login = Login::read(text).ok().unwrap();
        assert_eq!(login.module, "PlainLoginModule");
        assert_eq!(login.options["password"], "x y");
        assert_eq!(login.users().collect::<Vec<_>>(), [("admin", "a\"b\\;="), ("bob", "")]);
    }

    #[test]
    fn what_is_no_line_is_refused() {
        for text in ["", "a.B required", "a.B needed;", "a.B required x;", "a.B required x=\"y;"] {
            assert!(Login::read(text).is_err(), "{text}");
        }
        assert!(Login::read("B required;").is_ok());
    }

    fn users(options: &str) -> Result<Vec<(String, String)>, NoLogin> {
        let login = Login::read(&format!("/* which */ a.B Required {options}"))?;
        Ok(login.users().map(|(name, password)| (name.into(), password.into())).collect())
    }

    #[test]
    fn a_file_has_sections_of_lines() {
        let text = "// a {\rA{ x.B required a=\"};\"; /* } */ C optional; } ;\n\"d.E\" {\n};";
        let sections = Login::read_file(text).unwrap();
        let modules = |name: &str| Vec::from_iter(sections[name].iter().map(|one| &*one.module));
        assert_eq!((modules("A"), modules("d.E")), (vec!["B", "C"], vec![]));
        assert_eq!(sections["A"][0].options["a"], "};");
        for text in ["A", "A {", "A { B required; }", "A { B required };"] {
            assert!(Login::read_file(text).is_err(), "{text}");
        }
    }

    #[test]
    fn escapes_are_those_of_java() {
        for (written, meant) in [
            (r"p\tw\n\r\a\b\f\v", "p\tw\n\r\x07\x08\x0c\x0b"),
            (r"\101\0\77\377\477\8", "A\0?\u{ff}'78"),
            (r"\\t\q\u0041", r"\tqu0041"),
            ("a//b/*c*/", "a//b/*c*/"),
        ] {
            let found = users(&format!("\"user_{written}\"='{written}';"));
            assert_eq!(found, Ok(vec![(meant.into(), meant.into())]), "{written}");
        }
    }

    #[test]
    fn a_user_in_a_comment_does_not_exist() {
        for options in [
            "/* user_old=x; */ user_a=\"/b\";",
            "\n // user_old=x user_older=y;\n user_a = /* new */ '/b';",
            "/ user_old=x\r user_a=/b; // rotated",
        ] {
            assert_eq!(users(options), Ok(vec![("a".into(), "/b".into())]), "{options}");
        }
        for options in ["user_a=b // ;", "user_a=b /* ;", "user_a=b; user_c=d;", "=b;"] {
            assert_eq!(users(options), Err(NoLogin), "{options}");
        }
    }
}
