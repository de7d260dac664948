//! The URL of any store. Unlike [`Location`], it is private, and so can gain variants.

use crate::location::{Location, is_key};
use anyhow::{Error, Result, bail, ensure};
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

/// A prefix is empty, or ends with a slash.
#[derive(Clone)]
pub(crate) enum Target {
    S3 { bucket: String, prefix: String },
    Azure { container: String, prefix: String },
    Google { bucket: String, prefix: String },
    Directory(PathBuf),
}

impl From<&Location> for Target {
    fn from(location: &Location) -> Target {
        match location.clone() {
            Location::S3 { bucket, prefix } => Target::S3 { bucket, prefix },
            Location::Directory(path) => Target::Directory(path),
        }
    }
}

impl FromStr for Target {
    type Err = Error;

    /// No error repeats the URL, since a wrong one may contain a password.
    fn from_str(url: &str) -> Result<Target> {
        if let Some(path) = url.strip_prefix("file://") {
            ensure!(path.starts_with('/'), "expected an absolute path, as in file:///mnt/history");
            return Ok(Target::Directory(path.into()));
        }
        match url.split_once("://") {
            Some(("s3", path)) => {
                let (bucket, prefix) = split(path, "s3://BUCKET", "AWS")?;
                Ok(Target::S3 { bucket, prefix })
            }
            Some(("az", path)) => {
                let (container, prefix) = split(path, "az://CONTAINER", "AZURE")?;
                ensure!(
                    is_container(&container),
                    "expected az://CONTAINER/PREFIX, with a container of 3 to 63 lowercase \
                     letters, digits and hyphens; the account goes in AZURE_STORAGE_ACCOUNT"
                );
                Ok(Target::Azure { container, prefix })
            }
            Some(("gs", path)) => {
                let (bucket, prefix) = split(path, "gs://BUCKET", "GOOGLE")?;
                Ok(Target::Google { bucket, prefix })
            }
            _ => bail!(
                "expected s3://BUCKET/PREFIX, az://CONTAINER/PREFIX, gs://BUCKET/PREFIX or \
                 file:///DIRECTORY; the address of an S3-compatible store goes in \
                 AWS_ENDPOINT_URL, and an Azure account in AZURE_STORAGE_ACCOUNT"
            ),
        }
    }
}

/// The bucket and the prefix. `form` and `vendor` are for the error.
fn split(path: &str, form: &str, vendor: &str) -> Result<(String, String)> {
    let path = path.trim_end_matches('/');
    ensure!(
        is_key(path),
        "expected {form}/PREFIX, with names of letters, digits and `-_.`; the endpoint and the \
         credentials go in {vendor}_* variables"
    );
    Ok(match path.split_once('/') {
        Some((name, rest)) => (name.into(), format!("{rest}/")),
        None => (path.into(), String::new()),
    })
}

fn is_container(name: &str) -> bool {
    (3..=63).contains(&name.len())
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::S3 { bucket, prefix } => write!(f, "s3://{bucket}/{prefix}"),
            Target::Azure { container, prefix } => write!(f, "az://{container}/{prefix}"),
            Target::Google { bucket, prefix } => write!(f, "gs://{bucket}/{prefix}"),
            Target::Directory(path) => write!(f, "file://{}", path.display()),
        }
    }
}
