//! Recovery without a disk: what a stopped or crashed broker's directory holds, for offline tools.

use super::replay::rebuild;
use super::{Recovered, boot};
use crate::checkpoint::Checkpoint;
use crate::clean::CleanPoint;
use crate::id::{GroupSeq, LogId, Offset};
use crate::journal::recover;
use crate::segment::Segment;
use crate::span::Spans;
use crate::time::Wall;
use bytes::Bytes;
use sordini_btree::BTreeMap;

/// Where the records of a log are after the journal's replay.
#[derive(Clone, Debug)]
pub struct Contents {
    /// Its segments, oldest first. A file may go on behind a segment's `bytes` or `next`.
    pub segments: Vec<Segment>,
    /// Bytes from the journal that replace those of the files: by segment base, with positions.
    pub unwritten: BTreeMap<Offset, Vec<(u64, Bytes)>>,
    /// Offsets whose records are lost.
    pub faulty: Spans,
    /// How far it is compacted.
    pub clean: CleanPoint,
}

/// Replays the journal files on top of the current checkpoint. An error says why a broker would not
/// start from them either.
pub fn read(
    checkpoint: Option<Checkpoint>,
    journal: Vec<(u32, Bytes)>,
) -> Result<(Recovered, BTreeMap<LogId, Contents>), String> {
    let from = checkpoint.as_ref().map_or(GroupSeq(1), |checkpoint| checkpoint.from);
    let image = recover(journal, from).and_then(|image| boot::whole_for(None, image));
    let image = image.map_err(|error| error.to_string())?;
    let rebuilt = rebuild(Wall::default(), checkpoint, image, true)?;
    let logs = rebuilt.logs.into_iter().map(|(id, log)| {
        let mut unwritten: BTreeMap<Offset, Vec<(u64, Bytes)>> = BTreeMap::new();
        let tail = log.writer.mend.iter().map(|tail| (tail.segment, tail.at, &tail.bytes));
        let batches = log.writer.moved.iter().chain(log.cache.from(Offset(0)));
        for (segment, at, bytes) in tail.chain(batches.map(|b| (b.segment, b.at, &b.bytes))) {
            unwritten.entry(segment).or_default().push((at, bytes.clone()));
        }
        (id, Contents { segments: log.segments, unwritten, faulty: log.faulty, clean: log.clean })
    });
    Ok((*rebuilt.recovered, logs.collect()))
}
