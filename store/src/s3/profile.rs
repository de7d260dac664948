//! A section of a shared credentials file, in the forms in which people and editors save it.

use super::credentials::credential;
use crate::bucket::variables::Variables;
use anyhow::{Context, Result, bail, ensure};
use object_store::aws::AwsCredential;
use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

const FILE_BYTES_MAX: u64 = 1 << 20;
const QUOTES: [(char, char); 4] = [('"', '"'), ('\'', '\''), ('“', '”'), ('‘', '’')];

/// It is read for each request, so keys can be rotated.
pub(super) struct Profile {
    pub file: PathBuf,
    name: String,
    /// Whether a variable asks for it.
    pub is_named: bool,
}

impl Profile {
    pub fn new(variables: &Variables) -> Profile {
        let (file, name) =
            (variables.get("AWS_SHARED_CREDENTIALS_FILE"), variables.get("AWS_PROFILE"));
        let home = Path::new(variables.get("HOME").unwrap_or("/"));
        Profile {
            file: file.map_or_else(|| home.join(".aws/credentials"), PathBuf::from),
            name: name.unwrap_or("default").into(),
            is_named: file.or(name).is_some(),
        }
    }

    pub fn read(&self) -> Result<AwsCredential> {
        let (file, name) = (self.file.display(), &self.name);
        let text =
            self.text().with_context(|| format!("cannot read the credentials file {file}"))?;
        let keys = self.section(&text);
        let get = |key: &str| {
            let value = keys.get(key).map(|text| value(text)).transpose();
            let value = value.with_context(|| format!("{key} of [{name}] in {file}"))?;
            anyhow::Ok(value.filter(|value| !value.is_empty()))
        };
        ensure!(
            get("role_arn")?.is_none(),
            "[{name}] in {file} assumes a role, which is not supported; use keys or a web identity"
        );
        let Some((id, secret)) = get("aws_access_key_id")?.zip(get("aws_secret_access_key")?)
        else {
            bail!(
                "{file} has no [{name}] with aws_access_key_id and aws_secret_access_key; add \
                 them, or correct AWS_PROFILE"
            );
        };
        credential(id, secret, get("aws_session_token")?)
            .with_context(|| format!("[{name}] in {file}"))
    }

    fn text(&self) -> Result<String> {
        let mut bytes = Vec::new();
        File::open(&self.file)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
        ensure!(bytes.len() as u64 <= FILE_BYTES_MAX, "it has over 1 MiB; name the right file");
        let utf16 = |unit: fn([u8; 2]) -> u16| {
            let units = bytes.as_chunks::<2>().0.iter().map(|pair| unit(*pair));
            String::from_utf16_lossy(&units.collect::<Vec<_>>())
        };
        let text = match bytes[..] {
            [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => utf16(u16::from_le_bytes),
            [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => utf16(u16::from_be_bytes),
            _ => String::from_utf8_lossy(&bytes).into_owned(),
        };
        ensure!(!text.contains('\0'), "it is not text; save it as UTF-8");
        // Concatenated files have byte order marks in the middle, and pasted keys invisible spaces.
        Ok(text.replace(['\u{feff}', '\u{200b}'], ""))
    }

    /// The unparsed values, by key in lower case.
    fn section<'a>(&self, text: &'a str) -> BTreeMap<String, &'a str> {
        let (mut is_inside, mut keys) = (false, BTreeMap::new());
        for line in text.split(['\r', '\n']).map(str::trim) {
            if let Some((section, _)) = line.strip_prefix('[').and_then(|l| l.split_once(']')) {
                // The second is how `~/.aws/config` writes it.
                let names = [Some(section), section.trim().strip_prefix("profile ")];
                is_inside = names.into_iter().flatten().any(|name| name.trim() == self.name);
            } else if let Some((key, value)) = line.split_once(['=', ':']).filter(|_| is_inside) {
                let key = key.strip_prefix("export ").unwrap_or(key);
                keys.insert(key.trim().to_ascii_lowercase(), value.trim());
            }
        }
        keys
    }
}

impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the profile [{}] in {}", self.name, self.file.display())
    }
}

/// Without its quotes, and without a comment after a space.
fn value(text: &str) -> Result<&str> {
    let quoted = QUOTES.iter().find_map(|(open, close)| Some((text.strip_prefix(*open)?, *close)));
    let value = match quoted {
        Some((rest, close)) => {
            let (value, rest) = rest.split_once(close).context("its quote is not closed")?;
            let is_last = rest.is_empty() || rest.trim_start().starts_with(['#', ';']);
            ensure!(is_last, "text follows its closing quote; remove it");
            value
        }
        None => {
            let mut marks = text.match_indices(['#', ';']).map(|(at, _)| &text[..at]);
            marks.find(|before| before.ends_with(char::is_whitespace)).unwrap_or(text).trim_end()
        }
    };
    ensure!(!value.contains('\u{fffd}'), "it is not UTF-8; save the file in that encoding");
    Ok(value)
}
