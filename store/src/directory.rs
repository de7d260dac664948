//! A directory as an object store, which several processes may share.
//!
//! An object is written to a locked temporary file beside its place, and renamed. A listing removes
//! what a crash has left: temporary files without a lock, and their directories. The local store of
//! `object_store` hides such files for ever, and lists in no order.

use crate::failure;
use crate::location::is_key;
use crate::mount::Mount;
use anyhow::{Context, Result};
use bytes::Bytes;
use sordini_core::metadata::remote::CHUNK_PREFIX;
use sordini_core::seam::store::{
    LIST_KEYS_MAX, StoreErrorKind, StoreOk, StoreRequest, StoreResult,
};
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;

/// The length of a topic ID in a key.
const TOPIC_ID_CHARS: usize = 22;
/// Begins the name of a temporary file. No key has a `#`.
const TEMPORARY: &str = ".sordini-upload#";
/// How often a write begins again because a cleanup has removed its new directory or file.
const ATTEMPTS_MAX: usize = 64;

pub(crate) struct Directory {
    root: PathBuf,
    mount: Mount,
    is_read_only: bool,
}

impl Directory {
    /// Only this creates the root. If it vanishes or is unmounted later, requests fail.
    pub fn open(root: &Path, is_read_only: bool) -> Result<Directory> {
        let root = std::path::absolute(root)?;
        if !is_read_only && !root.is_dir() {
            let missing = root.ancestors().take_while(|path| !path.exists()).count();
            fs::create_dir_all(&root)
                .and_then(|()| root.ancestors().take(missing + 1).try_for_each(sync))
                .context("cannot create the directory; create it for this user, or name another")?;
        }
        Ok(Directory { mount: Mount::new(&root), root, is_read_only })
    }

    pub fn execute(&self, request: &StoreRequest) -> StoreResult {
        let lost = |kind, why: &str| failure(kind, format!("{}: {why}", self.root.display()));
        let before = self.mount.check(&self.root);
        let before = before.map_err(|why| lost(StoreErrorKind::Refused, &why))?;
        let (key, result) = match request {
            StoreRequest::Put { key, body } => (key, self.put(key, body, true)),
            StoreRequest::Create { key, body } => (key, self.put(key, body, false)),
            StoreRequest::Get { key, at, len } => (key, self.get(key, *at, *len)),
            StoreRequest::List { prefix, after } => (prefix, self.list(prefix, after.as_deref())),
            StoreRequest::Delete { key } => (key, self.delete(key)),
        };
        if self.mount.check(&self.root) != Ok(before) {
            let why = "it was unmounted or replaced during the request; check its file system";
            return Err(lost(StoreErrorKind::Unknown, why));
        }
        let is_get = matches!(request, StoreRequest::Get { .. });
        let is_create = matches!(request, StoreRequest::Create { .. });
        result.map_err(|error| {
            let (kind, remedy) = match error.kind() {
                _ if is_get && is_absent(&error) => (StoreErrorKind::NotFound, ""),
                ErrorKind::AlreadyExists if is_create => (StoreErrorKind::Exists, ""),
                ErrorKind::PermissionDenied => (StoreErrorKind::Unknown, "; give this user access"),
                ErrorKind::StorageFull => (StoreErrorKind::Unknown, "; free or add space"),
                _ => (StoreErrorKind::Unknown, "; check its file system"),
            };
            failure(kind, format!("{}: {error}{remedy}", self.root.join(key).display()))
        })
    }

    /// The directories between the root and an object, outermost first.
    fn parents(&self, key: &str) -> Vec<PathBuf> {
        key.match_indices('/').map(|(at, _)| self.root.join(&key[..at])).collect()
    }

    fn put(&self, key: &str, body: &[Bytes], replaces: bool) -> io::Result<StoreOk> {
        let (path, parents) = (self.root.join(key), self.parents(key));
        let mut file = (0..ATTEMPTS_MAX)
            .map(|_| self.temporary(&parents))
            .find(|result| !result.as_ref().is_err_and(|e| e.kind() == ErrorKind::NotFound))
            .ok_or(ErrorKind::NotFound)??;
        body.iter().try_for_each(|part| file.write_all(part))?;
        file.as_file().sync_all()?;
        let renamed = if replaces { file.persist(path) } else { file.persist_noclobber(path) };
        // All of them, and after a conflict too: another writer may not have synced its part yet.
        parents.iter().rev().chain([&self.root]).try_for_each(|path| sync(path))?;
        renamed?;
        Ok(StoreOk::Done)
    }

    fn temporary(&self, parents: &[PathBuf]) -> io::Result<NamedTempFile> {
        for parent in parents {
            match fs::create_dir(parent) {
                Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
                _ => {}
            }
        }
        let file = tempfile::Builder::new()
            .prefix(TEMPORARY)
            .rand_bytes(16)
            .permissions(Permissions::from_mode(0o640))
            .tempfile_in(parents.last().unwrap_or(&self.root))?;
        file.as_file().lock()?;
        // A listing may have come before the lock.
        fs::metadata(file.path())?;
        Ok(file)
    }

    fn get(&self, key: &str, at: u64, len: u64) -> io::Result<StoreOk> {
        let file = File::open(self.root.join(key))?;
        let size = Some(file.metadata()?).filter(|m| m.is_file()).ok_or(ErrorKind::NotFound)?.len();
        let mut bytes = vec![0; len.min(size.saturating_sub(at)) as usize];
        file.read_exact_at(&mut bytes, at)?;
        Ok(StoreOk::Bytes(bytes.into()))
    }

    fn delete(&self, key: &str) -> io::Result<StoreOk> {
        let parents = self.parents(key);
        let removed = fs::remove_file(self.root.join(key));
        match removed.and_then(|()| sync(parents.last().unwrap_or(&self.root))) {
            Err(error) if !is_absent(&error) => return Err(error),
            // It ends at the first that is not empty.
            _ => _ = parents.iter().rev().try_for_each(fs::remove_dir),
        }
        Ok(StoreOk::Done)
    }

    fn list(&self, prefix: &str, after: Option<&str>) -> io::Result<StoreOk> {
        let mut keys = Vec::new();
        self.walk(prefix, after.unwrap_or_default(), &mut keys)?;
        let has_more = keys.len() > LIST_KEYS_MAX;
        keys.truncate(LIST_KEYS_MAX);
        Ok(StoreOk::Keys { keys, has_more })
    }

    /// Adds keys in ascending order, until there is one more than a page has. Returns whether it has
    /// removed the directory.
    fn walk(&self, prefix: &str, after: &str, keys: &mut Vec<String>) -> io::Result<bool> {
        let (children, mut was_used) = match self.children(prefix) {
            Err(error) if is_absent(&error) => return Ok(false),
            children => children?,
        };
        let before = keys.len();
        for child in children {
            match child.ends_with('/') {
                _ if keys.len() > LIST_KEYS_MAX => break,
                true if *child > *after || after.starts_with(&child) => {
                    was_used |= self.walk(&child, after, keys)?;
                }
                false if *child > *after => keys.push(child),
                _ => {}
            }
        }
        // Any other empty directory may be somebody else's.
        let is_ours = !prefix.is_empty() && (was_used || is_of_topic(prefix));
        let may_remove = is_ours && keys.len() == before && !self.is_read_only;
        Ok(may_remove && fs::remove_dir(self.root.join(prefix)).is_ok())
    }

    /// The keys and prefixes directly below a prefix, sorted, and whether an upload's temporary
    /// file was removed there.
    fn children(&self, prefix: &str) -> io::Result<(Vec<String>, bool)> {
        let (mut children, mut has_removed) = (Vec::new(), false);
        for entry in fs::read_dir(self.root.join(prefix))? {
            let entry = entry?;
            let name = entry.file_name().into_string().unwrap_or_default();
            if is_key(&name) {
                let slash =
                    if entry.file_type().is_ok_and(|kind| kind.is_dir()) { "/" } else { "" };
                children.push(format!("{prefix}{name}{slash}"));
            } else if name.starts_with(TEMPORARY)
                && !self.is_read_only
                && let Ok(file) = File::open(entry.path())
                && file.try_lock_shared().is_ok()
            {
                has_removed |= fs::remove_file(entry.path()).is_ok();
            }
        }
        children.sort();
        Ok((children, has_removed))
    }
}

/// Whether a prefix is that of a topic's or a partition's chunks or tails.
fn is_of_topic(prefix: &str) -> bool {
    let chunks = prefix.strip_prefix("cuts/").unwrap_or(prefix).strip_prefix(CHUNK_PREFIX);
    chunks.and_then(|rest| rest.split_once('/')).is_some_and(|(id, rest)| {
        id.len() == TOPIC_ID_CHARS && rest.trim_end_matches('/').bytes().all(|b| b.is_ascii_digit())
    })
}

fn sync(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::IsADirectory)
}
