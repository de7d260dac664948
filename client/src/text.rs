//! Text files in the encodings and with the line endings that editors and shells write.

use anyhow::{Context, Result, anyhow, ensure};
use std::borrow::Cow;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// The largest file accepted.
const BYTES_MAX: u64 = 16 << 20;

/// Reads a file of up to 16 MiB, and [decodes](decode) it.
pub fn read(path: &Path) -> Result<String> {
    let read = || {
        let mut bytes = Vec::new();
        File::open(path)?.take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
        ensure!(bytes.len() as u64 <= BYTES_MAX, "expected a file of at most 16 MiB");
        decode(&bytes).map(Cow::into_owned)
    };
    read().with_context(|| format!("cannot read {}", path.display()))
}

/// Replaces CRLF and a lone CR by LF.
pub fn with_line_feeds(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// Decodes UTF-8, UTF-16 with a byte-order mark, or else Latin-1, Java's default for properties.
/// The result has no byte-order mark.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>> {
    let wide = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        let units = rest.chunks(2).map(|pair| unit([pair[0], pair.get(1).copied().unwrap_or(0)]));
        let text = char::decode_utf16(units).collect::<Result<String, _>>();
        text.map_err(|_| {
            anyhow!(
                "the file has a UTF-16 byte-order mark but is not valid UTF-16; save it as UTF-8"
            )
        })
    };
    let text = match bytes {
        [0xff, 0xfe, rest @ ..] => Cow::Owned(wide(rest, u16::from_le_bytes)?),
        [0xfe, 0xff, rest @ ..] => Cow::Owned(wide(rest, u16::from_be_bytes)?),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => match std::str::from_utf8(rest) {
            Ok(text) => Cow::Borrowed(text),
            Err(_) => Cow::Owned(rest.iter().map(|byte| char::from(*byte)).collect()),
        },
    };
    ensure!(
        !text.contains('\0'),
        "the file contains NUL bytes and may be UTF-16 or UTF-32; save it as UTF-8"
    );
    Ok(text)
}
