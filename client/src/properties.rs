//! Configuration files in Java properties syntax or TOML.
//!
//! A file that parses as TOML is read as TOML, and any other as properties. Both accept
//! `log.retention.ms = 60000`. TOML adds quoted strings, arrays and tables; a key that is a prefix
//! of another (`log.flush`) must be quoted. Properties add `!` comments, line continuations, and
//! `:` or a space as separator; quotes are part of the value.
//!
//! The properties parser is our own: the only crate for it is unmaintained and drops a last line
//! that ends with a backslash.

use crate::text::{decode, with_line_feeds};
use anyhow::{Context, Result, anyhow, bail, ensure};
use std::borrow::Cow;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use toml::de::{DeTable, DeValue};

/// The largest file accepted.
const BYTES_MAX: u64 = 4 << 20;

/// One key and value of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Line number, starting at 1.
    pub line: usize,
    /// The key.
    pub key: String,
    /// The value, trimmed.
    pub value: String,
}

/// Reads a TOML or properties file, in line order.
pub fn read(path: &Path) -> Result<Vec<Entry>> {
    let is_toml = path.extension().is_some_and(|extension| extension == "toml");
    let entries = parse(&load(path)?, is_toml);
    entries.with_context(|| format!("in the configuration file {}", path.display()))
}

/// Reads a file as properties, even if it is valid TOML.
pub fn read_properties(path: &Path) -> Result<Vec<Entry>> {
    let entries = decode(&load(path)?).and_then(|text| properties(&text, None));
    entries.with_context(|| format!("in {}", path.display()))
}

fn load(path: &Path) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let opened = File::open(path).and_then(|file| file.take(BYTES_MAX + 1).read_to_end(&mut bytes));
    opened.with_context(|| {
        let shown = path.display();
        format!("cannot read the configuration file {shown}; check the path and its permissions")
    })?;
    Ok(bytes)
}

/// Parses TOML, falling back to properties unless `is_toml`.
fn parse(bytes: &[u8], is_toml: bool) -> Result<Vec<Entry>> {
    ensure!(bytes.len() as u64 <= BYTES_MAX, "expected a configuration file of at most 4 MiB");
    let text = decode(bytes)?;
    // Invalid UTF-8 is Latin-1 in properties, and an error in TOML.
    let toml = match &text {
        Cow::Borrowed(text) => toml(text),
        Cow::Owned(text) if !is_latin(bytes) => toml(text),
        Cow::Owned(_) => {
            Err(anyhow!("line {} is not UTF-8; save the file as UTF-8", first_invalid_line(bytes)))
        }
    };
    match toml {
        Ok(entries) => Ok(entries),
        Err(why) if is_toml => {
            Err(why.context("expected TOML: one KEY = VALUE per line, with strings in quotes"))
        }
        Err(why) => properties(&text, Some(&why)),
    }
}

/// Whether the bytes are taken for Latin-1.
fn is_latin(bytes: &[u8]) -> bool {
    !bytes.starts_with(&[0xff, 0xfe]) && !bytes.starts_with(&[0xfe, 0xff])
}

/// The first line that is not UTF-8.
fn first_invalid_line(bytes: &[u8]) -> usize {
    let good = std::str::from_utf8(bytes).map_or_else(|error| error.valid_up_to(), str::len);
    line_at(bytes, good)
}

/// The line number of a byte offset.
fn line_at(text: &[u8], at: usize) -> usize {
    let ends_line = |i: &usize| {
        text[*i] == b'\n' || text[*i..].starts_with(b"\r") && !text[*i..].starts_with(b"\r\n")
    };
    1 + (0..at).filter(ends_line).count()
}

fn toml(text: &str) -> Result<Vec<Entry>> {
    let text = &with_line_feeds(text);
    let table = DeTable::parse(text).map_err(|error| {
        let line = line_at(text.as_bytes(), error.span().map_or(0, |span| span.start));
        anyhow!("line {line}: {}", error.message())
    })?;
    let mut entries = Vec::new();
    flatten(text, "", table.get_ref(), &mut entries)?;
    entries.sort_by_key(|entry| entry.line);
    Ok(entries)
}

fn flatten(text: &str, prefix: &str, table: &DeTable<'_>, into: &mut Vec<Entry>) -> Result<()> {
    for (name, value) in table {
        let key = format!("{prefix}{}", name.get_ref());
        let line = line_at(text.as_bytes(), name.span().start);
        let value = match value.get_ref() {
            DeValue::Table(inner) => {
                flatten(text, &format!("{key}."), inner, into)?;
                continue;
            }
            DeValue::Array(values) => {
                let words = values.iter().map(|value| value.get_ref().as_str());
                let words = words.collect::<Option<Vec<_>>>();
                words
                    .with_context(|| format!("line {line}: {key}: expected an array of strings"))?
                    .join(",")
            }
            DeValue::String(text) => text.trim().to_owned(),
            DeValue::Integer(number) => {
                match i64::from_str_radix(number.as_str(), number.radix()) {
                    Ok(number) => number.to_string(),
                    Err(_) => number.to_string(),
                }
            }
            // Keep the spelling: as a name, 1.10 differs from 1.1.
            DeValue::Float(number) => number.as_str().to_owned(),
            DeValue::Boolean(flag) => flag.to_string(),
            DeValue::Datetime(time) => time.to_string(),
        };
        into.push(Entry { line, key, value });
    }
    Ok(())
}

/// Parses like Java's `Properties.load`. `not_toml` is the TOML error, if TOML was tried first.
fn properties(text: &str, not_toml: Option<&anyhow::Error>) -> Result<Vec<Entry>> {
    let text = with_line_feeds(text);
    let mut lines = text.split('\n').zip(1..);
    let mut entries = Vec::new();
    while let Some((first, line)) = lines.next() {
        let mut whole = first.trim_start().to_owned();
        if whole.is_empty() || whole.starts_with(['#', '!']) {
            continue;
        }
        // An odd number of trailing backslashes continues the line, minus the next one's indent.
        while (whole.len() - whole.trim_end_matches('\\').len()) % 2 == 1 {
            whole.pop();
            let Some((next, _)) = lines.next() else { break };
            whole.push_str(next.trim_start());
        }
        let (key, value) = cut(&whole);
        let read = |text: &str| unescape(text).with_context(|| format!("line {line}"));
        let (key, value) = (read(key)?.trim().to_owned(), read(value)?.trim().to_owned());
        let is_quoted =
            value.len() > 1 && value.starts_with(['"', '\'']) && value.ends_with(&value[..1]);
        if let Some(not_toml) = not_toml.filter(|_| is_quoted) {
            bail!(
                "line {line}: {key}: Kafka's syntax has no quotes around a value, so remove them; \
                 as TOML, the file is invalid: {not_toml}"
            );
        }
        entries.push(Entry { line, key, value });
    }
    Ok(entries)
}

/// Splits a line at the first unescaped `=`, `:` or space.
fn cut(line: &str) -> (&str, &str) {
    let is_space = |c: char| matches!(c, ' ' | '\t' | '\x0c');
    let mut is_escaped = false;
    let end = line.find(|c: char| {
        let ends = !is_escaped && (is_space(c) || c == '=' || c == ':');
        is_escaped = !is_escaped && c == '\\';
        ends
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(is_space);
    (key, rest.strip_prefix(['=', ':']).unwrap_or(rest))
}

/// Resolves Java's escapes: `\u00e9`, `\t`, `\n`, `\r`, `\f`. Any other character stands for
/// itself.
fn unescape(text: &str) -> Result<String> {
    let mut units: Vec<u16> = Vec::new();
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        let c = match (c, if c == '\\' { rest.next() } else { None }) {
            ('\\', None) => break,
            ('\\', Some('u')) => {
                let digits: String = rest.by_ref().take(4).collect();
                let is_hex = digits.len() == 4 && digits.bytes().all(|b| b.is_ascii_hexdigit());
                ensure!(is_hex, "expected four hexadecimal digits after \\u, got {digits:?}");
                units.push(u16::from_str_radix(&digits, 16)?);
                continue;
            }
            (_, Some('t')) => '\t',
            (_, Some('n')) => '\n',
            (_, Some('r')) => '\r',
            (_, Some('f')) => '\x0c',
            (_, Some(other)) => other,
            (plain, None) => plain,
        };
        units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).context("unpaired surrogate in a \\u escape")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn read(bytes: &[u8]) -> Vec<(usize, String, String)> {
        let entries = parse(bytes, false).unwrap();
        entries.into_iter().map(|e| (e.line, e.key, e.value)).collect()
    }

    #[track_caller]
    fn refused(bytes: &[u8], is_toml: bool) -> String {
        crate::error_chain(&parse(bytes, is_toml).unwrap_err())
    }

    fn entry(line: usize, key: &str, value: &str) -> (usize, String, String) {
        (line, key.into(), value.into())
    }

    #[test]
    fn toml_holds_kafkas_keys_in_either_of_its_ways() {
        let text = br#"num.partitions = 3 # three
"log.flush" = "relaxed"
auto.create.topics.enable = false
log.cleanup.policy = ["compact", "delete"]
broker.rack = 1.10
[log.retention]
ms = 60_000
"#;
        let expected = [
            entry(1, "num.partitions", "3"),
            entry(2, "log.flush", "relaxed"),
            entry(3, "auto.create.topics.enable", "false"),
            entry(4, "log.cleanup.policy", "compact,delete"),
            entry(5, "broker.rack", "1.10"),
            entry(7, "log.retention.ms", "60000"),
        ];
        assert_eq!(read(text), expected);
        for end in ["\r\n", "\r"] {
            assert_eq!(read(String::from_utf8_lossy(text).replace('\n', end).as_bytes()), expected);
        }
        assert!(refused(b"a = 1\rb = 2\r\nc = '\xe9'", true).contains("line 3 is not UTF-8"));
    }

    #[test]
    fn properties_are_read_as_java_reads_them() {
        let text = br"# a comment \
! another, and neither goes on
log.cleanup.policy=compact,\
    delete
  log.flush : relaxed
log.flush.interval.ms 5
log.dirs = /data/a\ b\\
broker.rack=caf\u00e9 \ud83d\ude00
advertised.listeners=PLAINTEXT\://h:1
cluster.id
num.partitions=4\";
        let expected = [
            entry(3, "log.cleanup.policy", "compact,delete"),
            entry(5, "log.flush", "relaxed"),
            entry(6, "log.flush.interval.ms", "5"),
            entry(7, "log.dirs", r"/data/a b\"),
            entry(8, "broker.rack", "caf\u{e9} \u{1f600}"),
            entry(9, "advertised.listeners", "PLAINTEXT://h:1"),
            entry(10, "cluster.id", ""),
            entry(11, "num.partitions", "4"),
        ];
        assert_eq!(read(text), expected);
        let windows = String::from_utf8_lossy(text).replace('\n', "\r\n");
        assert_eq!(read(windows.as_bytes()), expected);
        assert_eq!(read(windows.replace('\n', "").as_bytes()), expected);
        assert!(refused(br"a=\u12x4", false).contains("line 1: expected four hexadecimal digits"));
    }

    #[test]
    fn a_file_is_read_whatever_it_was_saved_as() {
        for text in ["# \u{e9}\nbroker.rack=caf\u{e9}\n", "# \u{e9}\nbroker.rack = \"caf\u{e9}\"\n"]
        {
            let is_plain = !text.contains('"');
            let little = text.encode_utf16().flat_map(u16::to_le_bytes);
            let big = text.encode_utf16().flat_map(u16::to_be_bytes);
            let latin: Vec<u8> = text.chars().map(|c| c as u8).collect();
            let saved = [
                text.as_bytes().to_vec(),
                [b"\xef\xbb\xbf", text.as_bytes()].concat(),
                [0xff, 0xfe].into_iter().chain(little.clone()).collect(),
                [0xfe, 0xff].into_iter().chain(big).collect(),
            ];
            for bytes in saved.iter().chain(is_plain.then_some(&latin)) {
                assert_eq!(read(bytes), [entry(2, "broker.rack", "caf\u{e9}")], "{bytes:?}");
            }
            if !is_plain {
                assert!(refused(&latin, false).contains("line 1 is not UTF-8"));
                assert!(refused(&latin, true).contains("line 1 is not UTF-8"));
            }
            assert!(refused(&little.collect::<Vec<_>>(), false).contains("save it as UTF-8"));
        }
    }

    #[test]
    fn what_is_neither_names_the_line_and_what_is_wrong() {
        let half = b"num.partitions = 3\nlog.flush = \"durable\"\nlog.flush.interval.ms = 5\n";
        let said = refused(half, false);
        assert!(said.contains("line 2: log.flush: Kafka's syntax has no quotes"), "{said}");
        assert!(said.contains("the file is invalid: line 3: "), "{said}");
        let said = refused(b"num.partitions = 3\nlog.cleanup.policy=delete\n", true);
        assert!(said.contains("expected TOML") && said.contains("line 2: "), "{said}");
        assert!(refused(&vec![b' '; 5 << 20], false).contains("at most 4 MiB"));
    }
}
