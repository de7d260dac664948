//! The URL of a store.

use crate::target::Target;
use anyhow::{Error, Result, bail};
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

/// A place in S3, or a directory. [`crate::Store::open`] also takes the URLs of other services.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// `s3://BUCKET/PREFIX`.
    S3 {
        /// The bucket's name.
        bucket: String,
        /// Empty, or ends with a slash.
        prefix: String,
    },
    /// `file:///DIRECTORY`. The path is taken as written, without percent-decoding.
    Directory(PathBuf),
}

impl FromStr for Location {
    type Err = Error;

    /// No error repeats the URL, since a wrong one may contain a password.
    fn from_str(url: &str) -> Result<Location> {
        match url.parse()? {
            Target::S3 { bucket, prefix } => Ok(Location::S3 { bucket, prefix }),
            Target::Directory(path) => Ok(Location::Directory(path)),
            _ => bail!("expected s3:// or file://; pass other URLs to Store::open"),
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Target::from(self).fmt(f)
    }
}

/// Whether a key needs no escaping, and stays below its prefix.
pub(crate) fn is_key(key: &str) -> bool {
    key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_./".contains(&byte))
        && key.split('/').all(|name| !matches!(name, "" | "." | ".."))
}
