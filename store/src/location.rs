//! The URL of a store.

use anyhow::{Error, Result, bail, ensure};
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

/// Where the objects are.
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
        if let Some(path) = url.strip_prefix("file://") {
            ensure!(path.starts_with('/'), "expected an absolute path, as in file:///mnt/history");
            return Ok(Location::Directory(path.into()));
        }
        let Some(path) = url.strip_prefix("s3://") else {
            bail!(
                "expected s3://BUCKET/PREFIX or file:///DIRECTORY; the address of an \
                 S3-compatible store goes in AWS_ENDPOINT_URL"
            );
        };
        let path = path.trim_end_matches('/');
        ensure!(
            is_key(path),
            "expected s3://BUCKET/PREFIX, with names of letters, digits and `-_.`; the endpoint \
             and the credentials go in AWS_* variables"
        );
        Ok(match path.split_once('/') {
            Some((name, rest)) => Location::S3 { bucket: name.into(), prefix: format!("{rest}/") },
            None => Location::S3 { bucket: path.into(), prefix: String::new() },
        })
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Location::S3 { bucket, prefix } => write!(f, "s3://{bucket}/{prefix}"),
            Location::Directory(path) => write!(f, "file://{}", path.display()),
        }
    }
}

/// Whether a key needs no escaping, and stays below its prefix.
pub(crate) fn is_key(key: &str) -> bool {
    key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_./".contains(&byte))
        && key.split('/').all(|name| !matches!(name, "" | "." | ".."))
}
