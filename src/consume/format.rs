//! How a record looks on standard output.

use anyhow::{Context, Result, bail};
use sordini_client::ConsumerRecord;
use sordini_client::time::rfc3339;
use sordini_wire::batch::RecordView;
use std::str::FromStr;

/// A template: text with places for the parts of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Format {
    pieces: Vec<Piece>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Piece {
    Text(Vec<u8>),
    Key,
    Value,
    Offset,
    Time,
    TimeMs,
    Headers,
    Partition,
    Topic,
    KeyLen,
    ValueLen,
}

impl FromStr for Format {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Format> {
        let mut pieces = Vec::new();
        let mut plain = Vec::new();
        let mut chars = text.chars();
        while let Some(c) = chars.next() {
            let piece = match c {
                '%' => match chars.next() {
                    Some('%') => {
                        plain.push(b'%');
                        continue;
                    }
                    other => place(other)?,
                },
                '\\' => {
                    let letter = chars.next().and_then(escape);
                    plain.push(letter.context(r"expected \n, \t, \r, \0 or \\ in the format")?);
                    continue;
                }
                c => {
                    plain.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
                    continue;
                }
            };
            if !plain.is_empty() {
                pieces.push(Piece::Text(std::mem::take(&mut plain)));
            }
            pieces.push(piece);
        }
        if !plain.is_empty() {
            pieces.push(Piece::Text(plain));
        }
        Ok(Format { pieces })
    }
}

fn place(letter: Option<char>) -> Result<Piece> {
    Ok(match letter {
        Some('k') => Piece::Key,
        Some('v' | 's') => Piece::Value,
        Some('o') => Piece::Offset,
        Some('t') => Piece::Time,
        Some('T') => Piece::TimeMs,
        Some('h') => Piece::Headers,
        Some('p') => Piece::Partition,
        Some('n') => Piece::Topic,
        Some('K') => Piece::KeyLen,
        Some('V') => Piece::ValueLen,
        Some(other) => bail!("expected one of %k %v %s %o %t %T %h %p %n %K %V %%, got %{other}"),
        None => bail!("expected a letter after %, or %% for a percent sign"),
    })
}

/// What a letter behind a backslash stands for.
pub fn escape(letter: char) -> Option<u8> {
    Some(match letter {
        'n' => b'\n',
        't' => b'\t',
        'r' => b'\r',
        '0' => 0,
        '\\' => b'\\',
        _ => return None,
    })
}

impl Format {
    /// Appends the record to `out`. Null keys and values are empty.
    pub fn write(&self, found: &ConsumerRecord<'_>, out: &mut Vec<u8>) {
        let record = found.record;
        let number =
            |value: i64, out: &mut Vec<u8>| out.extend_from_slice(value.to_string().as_bytes());
        let len = |bytes: Option<&[u8]>| bytes.map_or(-1, |bytes| bytes.len() as i64);
        for piece in &self.pieces {
            match piece {
                Piece::Text(text) => out.extend_from_slice(text),
                Piece::Key => out.extend_from_slice(record.key.unwrap_or_default()),
                Piece::Value => out.extend_from_slice(record.value.unwrap_or_default()),
                Piece::Offset => number(record.offset, out),
                Piece::Time => out.extend_from_slice(time(record.timestamp).as_bytes()),
                Piece::TimeMs => number(record.timestamp, out),
                Piece::Headers => headers(record, out),
                Piece::Partition => number(found.partition.into(), out),
                Piece::Topic => out.extend_from_slice(found.topic.as_bytes()),
                Piece::KeyLen => number(len(record.key), out),
                Piece::ValueLen => number(len(record.value), out),
            }
        }
    }
}

fn time(timestamp: i64) -> String {
    if timestamp < 0 { "-".to_owned() } else { rfc3339(timestamp) }
}

/// a=1,b=2 as kcat writes them.
fn headers(record: &RecordView<'_>, out: &mut Vec<u8>) {
    for (i, (key, value)) in record.headers().enumerate() {
        if i > 0 {
            out.push(b',');
        }
        out.extend_from_slice(key);
        out.push(b'=');
        out.extend_from_slice(value.unwrap_or(b"NULL"));
    }
}

/// Appends the record to `out` as one line of JSON.
pub fn write_json(found: &ConsumerRecord<'_>, out: &mut Vec<u8>) {
    serde_json::to_writer(&mut *out, &found.to_json()).expect("it goes into memory");
    out.push(b'\n');
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_wire::batch::BatchBuilder;
    use sordini_wire::codec::Codec;

    fn shown(format: Option<&str>, key: Option<&[u8]>, value: Option<&[u8]>) -> String {
        let mut builder = BatchBuilder::new(Codec::None).base_offset(7);
        builder.push(1_000_000_000_000, key, value, &[(b"a", Some(b"1")), (b"b", None)]);
        let batch = builder.build_batch();
        let record = batch.view().records_plain().unwrap().next().unwrap().unwrap();
        let found = ConsumerRecord { topic: "t", partition: 3, record: &record };
        let mut out = Vec::new();
        match format {
            Some(format) => format.parse::<Format>().unwrap().write(&found, &mut out),
            None => write_json(&found, &mut out),
        }
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn each_letter_stands_for_a_part_of_the_record() {
        let all = shown(Some(r"%n/%p@%o %T %t [%h] %k(%K)=%v(%V) 100%%\n"), Some(b"k"), None);
        let expected = "t/3@7 1000000000000 2001-09-09T01:46:40.000Z [a=1,b=NULL] k(1)=(-1) 100%\n";
        assert_eq!(all, expected);
    }

    #[test]
    fn json_keeps_null_and_bytes_that_are_no_text() {
        let line = shown(None, None, Some(&[0, 255]));
        let expected = r#"{"headers":[["a","1"],["b",null]],"key":null,"offset":7,"partition":3,"timestamp":1000000000000,"topic":"t","value":{"hex":"00ff"}}"#;
        assert_eq!(line.trim_end(), expected);
    }

    #[test]
    fn an_unknown_letter_is_refused_with_those_there_are() {
        let error = "%x".parse::<Format>().unwrap_err().to_string();
        assert!(error.contains("%k %v"), "{error}");
        assert!("%".parse::<Format>().is_err());
        assert!(r"\q".parse::<Format>().is_err());
    }
}
