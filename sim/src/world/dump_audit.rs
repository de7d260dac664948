//! `dumps_true`: `sordini dump` of a segment with its indexes, a checkpoint and a journal file.
//!
//! It reports no damage in an intact file, and does not hide a flipped bit.

use super::{Node, World};
use crate::check::DUMPS;
use crate::failure::Failure;
use bytes::Bytes;
use sordini_btree::BTreeSet;
use sordini_log::disk::{BLOCK_BYTES, FileName, LogFile};
use sordini_log::segment::{Segment, dump_index, dump_segment, dump_timeindex};
use sordini_log::{LogDir, checkpoint, journal};
use sordini_marks::Mark;

/// Words with which a dump reports damage.
const DAMAGE: &[&str] = &["WRONG", "not a batch", "truncated", "checksum", "no valid"];
const JOURNAL_BYTES_MAX: usize = 32 * BLOCK_BYTES;

impl World {
    pub(super) fn audit_dumps(&mut self) -> Result<(), Failure> {
        let is_wanted = self.scenario.checks.is_named(DUMPS) && self.scenario.image.is_none();
        let Some(node) = self.nodes.iter().find(|node| is_wanted && is_plain(node)) else {
            return Ok(());
        };
        self.looks.entry(DUMPS).or_default().judge();
        let (storage, mut segments) = (node.shard.node().storage(), Vec::new());
        for (log, partition) in node.shard.node().partitions() {
            let own = storage.segments(*log).iter();
            let own = own.filter(|segment| segment.bytes > 0 && segment.next > partition.start());
            segments.extend(own.map(|segment| (storage.dir(*log), segment)));
        }
        let chosen = segments.get(self.seed as usize % segments.len().max(1));
        let checkpoint = |bytes| checkpoint::dump(bytes).collect();
        let journal = |bytes| journal::dump(bytes).collect();
        judge(node, &FileName::Checkpoint, usize::MAX, checkpoint)
            .and_then(|_| judge(node, &FileName::Journal(0), JOURNAL_BYTES_MAX, journal))
            .and_then(|_| chosen.map_or(Ok(()), |(dir, segment)| judge_segment(node, dir, segment)))
            .map_err(|what| Failure::new(DUMPS, format!("node {}: {what}", node.id)))
    }
}

/// After a crash, a disk fault or a truncation, files may rightly have remains.
fn is_plain(node: &Node) -> bool {
    let counts = node.platter.counts;
    node.listening
        && node.life == 1
        && node.marks.of(Mark::LogTruncated) == 0
        && counts.faults + counts.bites + counts.full + counts.refused == 0
        && node.platter.is_sound()
}

fn read(node: &Node, file: &FileName, len_max: usize) -> Vec<u8> {
    let mut bytes = node.platter.content(&file.path()).unwrap_or_default();
    bytes.truncate(len_max);
    bytes
}

/// The dump of the beginning of a file, unless it is wrong.
fn judge(
    node: &Node,
    file: &FileName,
    len_max: usize,
    dump: impl Fn(Bytes) -> Vec<String>,
) -> Result<Vec<String>, String> {
    let mut bytes = read(node, file, len_max);
    let Some(last) = bytes.len().checked_sub(1) else { return Ok(Vec::new()) };
    let lines = dump(bytes.clone().into());
    if let Some(line) = lines.iter().find(|line| DAMAGE.iter().any(|word| line.contains(word))) {
        return Err(format!("{} is intact, but its dump says {line:?}", file.path()));
    }
    bytes[last] ^= 1;
    match dump(bytes.into()) == lines {
        true => Err(format!("the dump of {} hides a flipped bit in byte {last}", file.path())),
        false => Ok(lines),
    }
}

/// Each entry of an index must name the last offset of a batch.
fn judge_segment(node: &Node, dir: &LogDir, segment: &Segment) -> Result<(), String> {
    let (name, base) = (segment.name(), segment.base.0);
    let file = |kind| FileName::Log(dir.clone(), kind);
    let records = file(LogFile::Segment(name));
    let dump = |bytes| dump_segment(bytes, base).collect();
    let batches = judge(node, &records, segment.bytes as usize, dump)?;
    let ends = BTreeSet::from_iter(batches.iter().filter_map(|line| word_after(line, "..=")));
    let index = |kind, bytes: u32| Bytes::from(read(node, &file(kind), bytes as usize));
    let by_offset = dump_index(index(LogFile::Index(name), 8 * segment.index_entries), base);
    let by_time = dump_timeindex(index(LogFile::TimeIndex(name), 12 * segment.time_entries), base);
    let is_wrong =
        |line: &String| word_after(line, "offset ").is_none_or(|end| !ends.contains(end));
    match by_offset.chain(by_time).find(is_wrong) {
        Some(line) => Err(format!("the dump of {} has no batch for {line:?}", records.path())),
        None => Ok(()),
    }
}

fn word_after<'a>(line: &'a str, prefix: &str) -> Option<&'a str> {
    line.split_once(prefix)?.1.split(' ').next()
}
