//! Reads the batches of a partition whose segments are chunks in the store, a chunk at a time.

use crate::host::{Course, Host};
use crate::import::batches::{Damage, Origin, Take};
use crate::import::kafka::KafkaLog;
use anyhow::{Result, ensure};
use bytes::Bytes;
use sordini_core::chunk::Footer;
use sordini_core::metadata::remote::Chunk;
use sordini_wire::batch::Batch;
use std::sync::atomic::Ordering::Relaxed;

/// Like [`crate::import::batches::read`].
pub fn read<'a>(
    host: &dyn Host,
    log: &'a KafkaLog,
    course: &Course,
    take: &mut Take<'_, 'a>,
) -> Result<Damage> {
    let (mut damage, mut next) = (Damage::default(), 0);
    for (segment, (key, chunk)) in log.segments.iter().zip(&log.chunks) {
        ensure!(!course.is_over.load(Relaxed), "cancelled");
        let len = chunk.bytes + u64::from(chunk.footer_bytes);
        let batches = super::get(host, key, 0..len, &|bytes| verify(chunk, &bytes))?;
        course.done.fetch_add(chunk.bytes, Relaxed);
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

fn verify(chunk: &Chunk, bytes: &Bytes) -> Option<Vec<Batch>> {
    let mut batches = Vec::new();
    for block in Footer::verify(chunk, bytes.get(chunk.bytes as usize..)?)?.blocks {
        let at = block.at as usize;
        batches.extend(block.verify(bytes.slice(at..at + block.len as usize))?);
    }
    Some(batches)
}
