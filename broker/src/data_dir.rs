//! Reads a data directory without starting a broker.

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use sordini_log::checkpoint::{self, Checkpoint};
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

pub use crate::checkpoint_request::CHECKPOINT_REQUEST;

/// The checkpoint that recovery would start from.
pub fn read_checkpoint(dir: &Path) -> Result<Option<Checkpoint>> {
    let files = checkpoint::NAMES.map(|name| {
        let path = dir.join("checkpoint").join(name);
        match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            read => Some(read.map(Bytes::from).map_err(|e| format!("{}: {e}", path.display()))),
        }
    });
    match checkpoint::choose(files) {
        Ok((chosen, wrong)) if wrong.is_empty() => Ok(chosen.map(|(_, checkpoint)| checkpoint)),
        Ok((_, wrong)) => bail!("{}: run `sordini check` on it", wrong.join("; ")),
        Err(why) => bail!("{why}"),
    }
}

/// The files of the journal, by number.
pub fn read_journal(dir: &Path) -> Result<Vec<(u32, Bytes)>> {
    let journal = dir.join("journal");
    let entries = match fs::read_dir(&journal) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.with_context(|| format!("cannot list {}", journal.display()))?,
    };
    let mut files = Vec::new();
    for entry in entries {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if let Some(number) = name.strip_suffix(".journal").and_then(|n| n.parse().ok()) {
            let bytes = fs::read(&path).with_context(|| format!("read {}", path.display()))?;
            files.push((number, Bytes::from(bytes)));
        }
    }
    files.sort_unstable_by_key(|(number, _)| *number);
    Ok(files)
}
