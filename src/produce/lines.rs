//! Records out of lines.
//!
//! A thread of its own reads, so that the sender can see whether more lines are there already (then they
//! share a batch) or whether a person is typing (then each line goes out at once).

use crate::consume::format::escape;
use anyhow::{Context, Result, ensure};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread;

/// Pieces of the input that may wait for the sender. Few, since one may be a single long line.
const QUEUE_PIECES: usize = 8;
/// Bytes of the pieces in which the input is handed over; each holds whole lines.
const PIECE_BYTES: usize = 64 << 10;
/// The longest line that is read: no broker takes one that is longer, and memory is bounded.
const LINE_BYTES_MAX: u64 = 1 << 30;
/// The byte-order mark that Windows programs put at the start of UTF-8 text.
const UTF8_BOM: &[u8] = b"\xef\xbb\xbf";

/// How a line becomes a record.
#[derive(Clone, Debug, Default)]
pub struct Shape {
    /// What divides key and value; without it a line is a value.
    pub key_separator: Option<String>,
    /// Whether an empty value is null (a tombstone) instead of empty.
    pub empty_is_null: bool,
}

impl Shape {
    /// Key and value of a line. A line without the separator has no key.
    pub fn cut<'a>(&self, line: &'a [u8]) -> (Option<&'a [u8]>, Option<&'a [u8]>) {
        let cut = self.key_separator.as_ref().and_then(|separator| {
            let separator = separator.as_bytes();
            let at = line.windows(separator.len()).position(|w| w == separator)?;
            Some((&line[..at], &line[at + separator.len()..]))
        });
        let (key, value) = cut.map_or((None, line), |(key, value)| (Some(key), value));
        (key, Some(value).filter(|value| !(value.is_empty() && self.empty_is_null)))
    }
}

/// Pieces of the input, each some whole lines without the last line's end.
pub type Pieces = Receiver<Result<Vec<u8>>>;

/// Starts to read a file, or standard input. The size is that of the file. Unless `raw`, a
/// UTF-8 byte-order mark is dropped and UTF-16 is an error.
pub fn read(file: Option<&PathBuf>, raw: bool) -> Result<(Pieces, Option<u64>)> {
    let (input, size): (Box<dyn Read + Send>, _) = match file {
        Some(path) => {
            let opened =
                File::open(path).with_context(|| format!("cannot open {}", path.display()))?;
            let size = opened.metadata()?.len();
            (Box::new(opened), Some(size))
        }
        None => (Box::new(io::stdin()), None),
    };
    let (sender, pieces) = sync_channel(QUEUE_PIECES);
    thread::spawn(move || {
        let input = BufReader::with_capacity(PIECE_BYTES, input);
        let mut input = Input { input, has_ended: false };
        let mut next = if raw { input.piece() } else { input.first_text() };
        // The sender is gone when the command has failed: nobody wants the rest.
        while let Some(piece) = next.context("cannot read the input").transpose() {
            let failed = piece.is_err();
            if sender.send(piece).is_err() || failed {
                return;
            }
            next = input.piece();
        }
    });
    Ok((pieces, size))
}

/// The lines of a piece. Unless `raw`, a line loses the CR of its CRLF.
pub fn split(piece: &[u8], raw: bool) -> impl Iterator<Item = &[u8]> {
    let lines = piece.split(|b| *b == b'\n');
    lines.map(move |line| line.strip_suffix(b"\r").filter(|_| !raw).unwrap_or(line))
}

/// Whether the first line has a UTF-16 byte-order mark, or is ASCII with a NUL beside each byte.
fn is_utf16(line: &[u8]) -> bool {
    let units = line.as_chunks::<2>().0;
    let is_ascii = |byte: u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
    let has_nul_at = |at: usize| units.iter().all(|unit| unit[at] == 0 && is_ascii(unit[1 - at]));
    matches!(units.first(), Some([0xff, 0xfe] | [0xfe, 0xff]))
        || units.len() >= 3 && (has_nul_at(0) || has_nul_at(1))
}

/// What is read. A terminal goes on after its end, which is therefore heard once.
struct Input<R> {
    input: R,
    has_ended: bool,
}

impl<R: BufRead> Input<R> {
    /// The first piece of an input that is meant as text.
    fn first_text(&mut self) -> io::Result<Option<Vec<u8>>> {
        let Some(mut piece) = self.piece()? else { return Ok(None) };
        if split(&piece, true).next().is_some_and(is_utf16) {
            let why = "it is UTF-16; convert it with `iconv -f UTF-16 -t UTF-8`, or pass --raw to \
                       store its bytes unchanged";
            return Err(io::Error::new(io::ErrorKind::InvalidData, why));
        }
        if piece.starts_with(UTF8_BOM) {
            piece.drain(..UTF8_BOM.len());
        }
        // Without any LF, the lines end in CR. Beside an LF, a CR within a line is data.
        if self.has_ended {
            piece.pop_if(|last| *last == b'\r');
            piece.iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
        }
        // An editor may write the mark into an empty file, which has no line.
        Ok(Some(piece).filter(|piece| !(piece.is_empty() && self.has_ended)))
    }

    /// The whole lines that are in the buffer, or else the next line however long it is.
    fn piece(&mut self) -> io::Result<Option<Vec<u8>>> {
        if self.has_ended {
            return Ok(None);
        }
        let buffered = self.input.fill_buf()?;
        if buffered.is_empty() {
            self.has_ended = true;
            return Ok(None);
        }
        if let Some(end) = buffered.iter().rposition(|b| *b == b'\n') {
            let piece = buffered[..end].to_vec();
            self.input.consume(end + 1);
            return Ok(Some(piece));
        }
        let mut line = Vec::new();
        (&mut self.input).take(LINE_BYTES_MAX + 1).read_until(b'\n', &mut line)?;
        if line.pop_if(|last| *last == b'\n').is_none() {
            if line.len() as u64 > LINE_BYTES_MAX {
                let why = "a line is longer than 1 GiB";
                return Err(io::Error::new(io::ErrorKind::InvalidData, why));
            }
            self.has_ended = true;
        }
        Ok(Some(line))
    }
}

/// A separator as people write it for a shell: `\t`, `\r`, `\n`, `\0` and `\\` mean what they mean
/// in a format of `consume`, any other backslash is one.
pub fn separator(text: &str) -> Result<String> {
    let mut read = String::new();
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        let escaped = rest.clone().next().and_then(escape).filter(|_| c == '\\');
        if escaped.is_some() {
            rest.next();
        }
        read.push(escaped.map_or(c, char::from));
    }
    ensure!(!read.is_empty(), "expected at least one character");
    Ok(read)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn a_line_is_cut_at_the_first_separator() {
        let shape = Shape { key_separator: Some("::".into()), empty_is_null: false };
        assert_eq!(shape.cut(b"k::v::w"), (Some(&b"k"[..]), Some(&b"v::w"[..])));
        assert_eq!(shape.cut(b"no key"), (None, Some(&b"no key"[..])));
        assert_eq!(shape.cut(b"k::"), (Some(&b"k"[..]), Some(&b""[..])));
        let shape = Shape { empty_is_null: true, ..shape };
        assert_eq!(shape.cut(b"k::"), (Some(&b"k"[..]), None));
    }

    #[test]
    fn a_separator_may_be_written_with_a_backslash() {
        let cases =
            [(r"\t", "\t"), (r"\\", r"\"), (r"\", r"\"), (r"\|", r"\|"), (r"a\0\tb", "a\0\tb")];
        for (written, read) in cases {
            assert_eq!(separator(written).unwrap(), read, "{written}");
        }
        assert!(separator("").is_err());
    }

    #[test]
    fn text_loses_its_byte_order_mark_and_utf16_is_named() {
        // One byte per read, so that a mark arrives in pieces.
        let first = |input: &[u8]| {
            Input { input: BufReader::with_capacity(1, input), has_ended: false }.first_text()
        };
        assert_eq!(first(b"\xef\xbb\xbfa\nb").unwrap(), Some(b"a".to_vec()));
        assert_eq!(first(b"\xef\xbb\xbf\n").unwrap(), Some(Vec::new()));
        assert_eq!(first(b"\xef\xbb\xbf").unwrap(), None);
        assert_eq!(first(b"a\r\rb\r").unwrap(), Some(b"a\n\nb".to_vec()));
        assert_eq!(first(b"a\rb\n").unwrap(), Some(b"a\rb".to_vec()));
        assert!(first(b"\0\0\0\0\0\x01\n").is_ok(), "binary data is not UTF-16");
        for utf16 in [&b"\xff\xfea\0"[..], b"\xfe\xff\0a", b"a\0b\0c\0\n\0", b"\0a\0b\0c\0\n"] {
            assert!(first(utf16).unwrap_err().to_string().contains("UTF-16"), "{utf16:?}");
        }
    }

    /// Says that it has ended, and then goes on, as a terminal does.
    struct Terminal(Vec<&'static [u8]>);

    impl Read for Terminal {
        fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
            let next = self.0.remove(0);
            into[..next.len()].copy_from_slice(next);
            Ok(next.len())
        }
    }

    #[test]
    fn the_end_of_a_terminal_is_asked_for_once() {
        for (reads, pieces) in [
            (vec![&b"one\n"[..], b"", b"never\n"], vec!["one"]),
            // In the middle of a line a terminal hands over what is there first.
            (vec![b"one\n", b"two", b"", b"never\n"], vec!["one", "two"]),
        ] {
            let input = BufReader::new(Terminal(reads));
            let mut input = Input { input, has_ended: false };
            let read = std::iter::from_fn(|| input.piece().unwrap()).collect::<Vec<_>>();
            assert_eq!(read, pieces.iter().map(|p| p.as_bytes()).collect::<Vec<_>>());
            assert!(input.piece().unwrap().is_none());
        }
    }

    #[test]
    fn pieces_hold_every_line_once_however_long() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        let mut text = String::new();
        for i in 0..5_000 {
            text += &format!("{i} {}\n", "x".repeat(i % 50));
        }
        text += &"y".repeat(3 * PIECE_BYTES);
        text += "\n\nlast without an end";
        file.write_all(text.as_bytes()).unwrap();
        let (pieces, size) = read(Some(&file.path().to_owned()), false).unwrap();
        assert_eq!(size, Some(text.len() as u64));
        let pieces: Vec<Vec<u8>> = pieces.iter().map(|p| p.unwrap()).collect();
        let lines: Vec<&[u8]> = pieces.iter().flat_map(|p| p.split(|b| *b == b'\n')).collect();
        assert_eq!(lines, text.split('\n').map(str::as_bytes).collect::<Vec<_>>());
    }
}
