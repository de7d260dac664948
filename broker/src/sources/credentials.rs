//! Where a node keeps the credentials of its mirrors.
//!
//! The file has a line with its version, then for each entry its ID (8 bytes), its length (4) and
//! its properties, and at last the CRC-32 of all that (4). Numbers are big-endian.

use anyhow::{Context, Result};
use bytes::Bytes;
use sordini_core::seam::source::Credentials;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

const FILE: &str = ".mirror-credentials";
const NEXT: &str = ".mirror-credentials.next";
const HEADER: &[u8] = b"sordini mirror credentials 1\n";

/// See the module.
#[derive(Clone)]
pub(crate) enum CredentialStore {
    /// A file in this data directory.
    Directory(PathBuf),
    /// For a test broker.
    #[cfg(feature = "testing")]
    Memory(std::sync::Arc<std::sync::Mutex<Vec<Credentials>>>),
}

impl CredentialStore {
    pub fn load(&self) -> Result<Vec<Credentials>> {
        match self {
            CredentialStore::Directory(dir) => read(&dir.join(FILE)),
            #[cfg(feature = "testing")]
            CredentialStore::Memory(stored) => Ok(super::lock(stored).clone()),
        }
    }

    pub fn replace(&self, all: Vec<Credentials>) -> Result<()> {
        match self {
            CredentialStore::Directory(dir) => write(dir, &all)
                .with_context(|| format!("cannot write {}", dir.join(FILE).display())),
            #[cfg(feature = "testing")]
            CredentialStore::Memory(stored) => {
                *super::lock(stored) = all;
                Ok(())
            }
        }
    }
}

fn read(path: &Path) -> Result<Vec<Credentials>> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        read => read.with_context(|| format!("cannot read {}", path.display()))?,
    };
    decode(&bytes).with_context(|| format!("{} is corrupt, or of a later release", path.display()))
}

fn write(dir: &Path, all: &[Credentials]) -> io::Result<()> {
    let (path, next) = (dir.join(FILE), dir.join(NEXT));
    let remove = |path: &Path| match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    };
    // A file that is left over would keep its mode.
    remove(&next)?;
    if all.is_empty() {
        remove(&path)?;
    } else {
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(&next)?;
        file.write_all(&encode(all))?;
        file.sync_all()?;
        fs::rename(&next, &path)?;
    }
    File::open(dir)?.sync_all()
}

fn encode(all: &[Credentials]) -> Vec<u8> {
    let mut bytes = HEADER.to_vec();
    for Credentials { id, properties, .. } in all {
        bytes.extend(id.to_be_bytes());
        bytes.extend((properties.0.len() as u32).to_be_bytes());
        bytes.extend_from_slice(&properties.0);
    }
    bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
    bytes
}

fn decode(bytes: &[u8]) -> Option<Vec<Credentials>> {
    let (content, crc) = bytes.split_last_chunk()?;
    let is_intact = crc32fast::hash(content) == u32::from_be_bytes(*crc);
    let (mut rest, mut all) = (content.strip_prefix(HEADER).filter(|_| is_intact)?, Vec::new());
    while !rest.is_empty() {
        let (id, entry) = rest.split_first_chunk()?;
        let (length, entry) = entry.split_first_chunk()?;
        let (properties, after) = entry.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        all.push(Credentials::new(u64::from_be_bytes(*id), Bytes::copy_from_slice(properties)));
        rest = after;
    }
    Some(all)
}
