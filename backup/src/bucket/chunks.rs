//! Reads the batches of chunks in the store, a chunk at a time.

use super::{REREAD_MS, download, get, reread, slice};
use crate::host::{Course, Host};
use crate::import::batches::{Damage, Origin, Take};
use crate::import::kafka::KafkaLog;
use anyhow::{Context, Result, ensure};
use bytes::{Buf, Bytes};
use sordini_core::chunk::{Block, Footer, Unlisted};
use sordini_core::metadata::remote::{Chunk, ChunkName};
use sordini_core::seam::store::StoreError;
use sordini_mutant::mutant;
use sordini_wire::batch::Batch;
use std::cell::Cell;
use std::sync::atomic::Ordering::Relaxed;

/// The error codes of S3 and Azure for an object in a storage class without immediate reads.
const ARCHIVED: [&str; 3] = ["InvalidObjectState", "BlobArchived", "BlobBeingRehydrated"];
/// The size of the reads that search for the end of an object.
const PROBE_BYTES: u64 = 16 << 10;
/// No footer is larger, and no object.
const FOOTER_BYTES_MAX: u64 = 64 << 20;
const OBJECT_BYTES_MAX: u64 = 1 << 40;

/// A segment that is an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    pub key: String,
    pub chunk: Chunk,
    /// Its verified bytes, if they were kept.
    pub body: Option<Bytes>,
}

/// Like [`crate::import::batches::read`].
pub fn read<'a>(
    host: &dyn Host,
    log: &'a KafkaLog,
    course: &Course,
    take: &mut Take<'_, 'a>,
) -> Result<Damage> {
    let (mut damage, mut next) = (Damage::default(), 0);
    for (segment, Stored { key, chunk, body }) in log.segments.iter().zip(&log.chunks) {
        ensure!(!course.is_over.load(Relaxed), "cancelled");
        let batches = match body {
            Some(body) => {
                course.done.fetch_add(chunk.bytes, Relaxed);
                verify(chunk, body)
            }
            None => download(host, key, 0..size(chunk), course, &|bytes| verify(chunk, &bytes))?,
        };
        if batches.is_none() {
            damage.places.push(format!("{}: {key} is missing or corrupt", log.path.display()));
            *damage.tail_bytes.get_or_insert(0) += chunk.bytes;
        }
        for batch in batches.into_iter().flatten() {
            // Chunks overlap, and one that a manifest has truncated has more than it lists.
            let is_new = (next..chunk.next.wire()).contains(&batch.base_offset());
            if is_new && batch.next_offset() as u64 > log.start {
                next = batch.next_offset();
                let follows_damage = damage.tail_bytes.take().is_some();
                if take(&batch.view(), Origin { segment, position: 0, follows_damage })?.is_break()
                {
                    return Ok(damage);
                }
            }
        }
    }
    Ok(damage)
}

/// The bytes of a chunk; `None` if it is missing or corrupt.
pub fn fetch(host: &dyn Host, key: &str, chunk: &Chunk, course: &Course) -> Result<Option<Bytes>> {
    download(host, key, 0..size(chunk), course, &|bytes| verify(chunk, &bytes).map(|_| bytes))
}

/// The last batch that a chunk is listed with; `None` if it is missing or corrupt.
pub fn last_batch(host: &dyn Host, key: &str, chunk: &Chunk) -> Result<Option<Batch>> {
    let footer = get(host, key, chunk.bytes..size(chunk), &|bytes| Footer::verify(chunk, &bytes))?;
    let mut blocks = footer.into_iter().flat_map(|footer| footer.blocks);
    let Some(block) = blocks.find(|block| block.next >= chunk.next) else { return Ok(None) };
    let batches = reread(host, &REREAD_MS, &|| batches_of(host, key, &block))?;
    Ok(batches.into_iter().flatten().rfind(|batch| batch.base_offset() < chunk.next.wire()))
}

/// The last batch of a chunk that no manifest describes; `None` if it is missing or corrupt.
pub fn last_unlisted_batch(host: &dyn Host, key: &str) -> Result<Option<Batch>> {
    reread(host, &REREAD_MS, &|| {
        let last = unlisted_footer(host, key)?.and_then(|(_, mut footer)| footer.blocks.pop());
        let Some(block) = last else { return Ok(None) };
        Ok(batches_of(host, key, &block)?.and_then(|mut batches| batches.pop()))
    })
}

/// A chunk that no manifest describes; `None` if it is missing or corrupt.
pub fn read_unlisted(host: &dyn Host, key: &str, name: ChunkName) -> Result<Option<Unlisted>> {
    let found = reread(host, &REREAD_MS, &|| unlisted_footer(host, key))?;
    let Some((chunk, _)) = found else { return Ok(None) };
    // Only two equal reads verify a footer, and the first one may be the wrong one.
    let last_crc = Cell::new(chunk.footer_crc);
    let agrees = |one: &Unlisted| last_crc.replace(one.chunk.footer_crc) == one.chunk.footer_crc;
    get(host, key, 0..size(&chunk), &|bytes| Unlisted::open(name, &bytes).filter(agrees))
}

/// The footer of such a chunk, with the sizes and the checksum that a manifest would have.
fn unlisted_footer(host: &dyn Host, key: &str) -> Result<Option<(Chunk, Footer)>> {
    let Some(end) = measure(host, key)?.and_then(|size| size.checked_sub(4)) else {
        return Ok(None);
    };
    let len = slice(host, key, end, 4)?.and_then(|mut bytes| bytes.try_get_u32().ok());
    let is_possible = |len: &u32| (1..=FOOTER_BYTES_MAX.min(end)).contains(&u64::from(*len));
    let Some(footer_bytes) = len.filter(is_possible) else { return Ok(None) };
    let bytes = end + 4 - u64::from(footer_bytes);
    let footer = slice(host, key, bytes, footer_bytes.into())?.unwrap_or_default();
    // Nothing has the footer's checksum, but the blocks must have those in it.
    let footer_crc = crc32fast::hash(&footer);
    let chunk = Chunk { bytes, footer_bytes, footer_crc, ..Chunk::default() };
    Ok(Footer::verify(&chunk, &footer).map(|footer| (chunk, footer)))
}

/// The size of an object, by bisection: neither a listing nor a response has it.
fn measure(host: &dyn Host, key: &str) -> Result<Option<u64>> {
    let (mut low, mut high) = (0_u64, OBJECT_BYTES_MAX);
    while low < high {
        let at = (32 * low).min(low.midpoint(high));
        // Once the object has been seen, one false 404 does not void all earlier probes.
        let pauses_ms: &[u64] = if low == 0 { &[] } else { &REREAD_MS };
        let probe = reread(host, pauses_ms, &|| slice(host, key, at, PROBE_BYTES))?;
        match probe.map(|bytes| bytes.len() as u64) {
            None => return Ok(None),
            Some(0) => high = at,
            Some(PROBE_BYTES..) => low = at + PROBE_BYTES,
            Some(len) => return Ok(Some(at + len)),
        }
    }
    Ok(Some(low))
}

fn batches_of(host: &dyn Host, key: &str, block: &Block) -> Result<Option<Vec<Batch>>> {
    Ok(slice(host, key, block.at, block.len.max(1).into())?.and_then(|bytes| block.verify(bytes)))
}

fn size(chunk: &Chunk) -> u64 {
    chunk.bytes + u64::from(chunk.footer_bytes)
}

fn verify(chunk: &Chunk, bytes: &Bytes) -> Option<Vec<Batch>> {
    let mut batches = Vec::new();
    for block in Footer::verify(chunk, bytes.get(chunk.bytes as usize..)?)?.blocks {
        let at = block.at as usize;
        batches.extend(block.verify(bytes.slice(at..at + block.len as usize))?);
    }
    Some(batches)
}

/// An archived object is skipped. Any other error may be an outage, and proves nothing about it.
pub(crate) fn read_replacement(
    host: &dyn Host,
    key: &str,
    name: ChunkName,
) -> Result<Option<Unlisted>> {
    let is_archived = |error: &StoreError| ARCHIVED.iter().any(|code| error.detail.contains(code));
    match read_unlisted(host, key, name) {
        Err(error) if mutant!(O47, error.downcast_ref().is_some_and(is_archived), true) => {
            host.warn(&format!("sordini: warning: a possible replacement is skipped: {error:#}"));
            Ok(None)
        }
        found => found.context(
            "cannot tell whether another object has the records of a lost one. Run the command \
             again, or move that object out of the store to give them up",
        ),
    }
}

#[cfg(test)]
mod tests;
