//! Lines of JAAS, in which Kafka's configuration names users: `sasl.jaas.config`.
//!
//! ```text
//! org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b";
//! ```
//!
//! Nothing of a line is ever shown: any word of one that is misspelt may be a password.

use std::collections::BTreeMap;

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
        let mut rest = text.trim().strip_suffix(';').ok_or(NoLogin)?;
        let class = word(&mut rest);
        let module = class.rsplit('.').next().filter(|name| !name.is_empty()).ok_or(NoLogin)?;
        if !["required", "requisite", "sufficient", "optional"].contains(&&*word(&mut rest)) {
            return Err(NoLogin);
        }
        let mut options = BTreeMap::new();
        while !rest.trim_start().is_empty() {
            let name = word(&mut rest);
            rest = rest.trim_start().strip_prefix('=').ok_or(NoLogin)?.trim_start();
            let value = match rest.chars().next().filter(|c| matches!(c, '"' | '\'')) {
                Some(quote) => quoted(&mut rest, quote).ok_or(NoLogin)?,
                None => word(&mut rest),
            };
            if name.is_empty() {
                return Err(NoLogin);
            }
            options.insert(name, value);
        }
        Ok(Login { module: module.to_owned(), options })
    }

    /// The users that a broker's line names, each with the password: `user_NAME="PASSWORD"`.
    pub fn users(&self) -> impl Iterator<Item = (&str, &str)> {
        let users = self.options.iter().filter_map(|(name, value)| {
            name.strip_prefix("user_").map(|name| (name, value.as_str()))
        });
        users.filter(|(name, _)| !name.is_empty())
    }
}

/// Takes the next word.
fn word(rest: &mut &str) -> String {
    let text = rest.trim_start();
    let end = text.find(|c: char| c.is_whitespace() || matches!(c, '=' | ';' | '"' | '\''));
    let (word, after) = text.split_at(end.unwrap_or(text.len()));
    *rest = after;
    word.to_owned()
}

/// Takes a text in quotes. A backslash lets the next character stand for itself.
fn quoted(rest: &mut &str, quote: char) -> Option<String> {
    let mut text = String::new();
    let mut chars = rest.char_indices().skip(1);
    while let Some((at, c)) = chars.next() {
        match c {
            '\\' => text.push(chars.next()?.1),
            c if c == quote => {
                *rest = &rest[at + 1..];
                return Some(text);
            }
            c => text.push(c),
        }
    }
    None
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
}
