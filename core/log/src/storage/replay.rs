//! From a checkpoint and the journal behind it to logs in memory.
//!
//! Pure and total: every frame either makes sense on top of what came before or recovery refuses to
//! go on and says where. What was replayed is durable, and nothing of it is believed to be in
//! segments: these are cut at the checkpoint and refilled.

use super::Recovered;
use super::notes::{RecoveredLog, Replay, Replayed};
use super::remove::Removal;
use crate::checkpoint::{Checkpoint, SavedLog};
use crate::compatibility;
use crate::id::{BootNumber, Epoch, GroupSeq, LogId, Offset};
use crate::journal::{Finding, Frame, FrameKind, Identity, JournalImage};
use crate::log::{Expected, Log};
use crate::segment::{Head, LogConfig, Segment};
use crate::span::Spans;
use crate::tail::Tail;
use crate::time::Wall;
use crate::writer::{DirectoryOwner, DirectoryState, Stale};
use bytes::{Bytes, BytesMut};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_mutant::mutant;
use sordini_wire::batch::Batch;

/// What recovery built.
#[derive(Clone, Debug)]
pub(super) struct Rebuilt {
    /// The last boot that is known.
    pub boot: BootNumber,
    pub logs: BTreeMap<LogId, Log>,
    pub removals: BTreeMap<LogId, Removal>,
    /// Ranges found lost by this recovery, of logs that are there. What the rest of the journal
    /// takes away of a log is taken out: a mark that is written for it would not be understood by
    /// the next recovery.
    pub marks: BTreeMap<LogId, Spans>,
    pub recovered: Box<Recovered>,
    /// Whether segments begin where the journal says so.
    rolls: bool,
    /// When the group at hand was written.
    pub(super) wall: Wall,
    /// Frames of the group at hand may have been seen by the checkpoint.
    again: bool,
    /// Appends of that group of which only a mark is left.
    lost: Vec<Identity>,
    /// See [`earlier_losses`].
    earlier_losses: Vec<Loss>,
    /// The log and offset of the last `Roll` frame.
    last_roll: Option<(LogId, Offset)>,
    /// Pieces of states that logs may go on with.
    states: BTreeMap<LogId, BytesMut>,
}

/// Offsets that a recovery marked as lost, in group `marked_in`.
#[derive(Clone, Copy, Debug)]
struct Loss {
    log: LogId,
    marked_in: GroupSeq,
    from: Offset,
    to: Offset,
}

/// Builds the logs; the text of an error says what does not fit and where.
///
/// # Parameters
/// - `seen`: the time as this process has seen it.
/// - `is_replicated`: whether other nodes can replace a log whose hard state is lost.
pub(super) fn rebuild(
    seen: Wall,
    checkpoint: Option<Checkpoint>,
    image: JournalImage,
    is_replicated: bool,
) -> Result<Rebuilt, String> {
    let checkpoint = checkpoint.unwrap_or_default();
    compatibility::check(&checkpoint, &image).map_err(|newer| newer.to_string())?;
    // The newest time that somebody vouches for.
    let segments = checkpoint.logs.iter().filter_map(|l| l.segments.last());
    let known = image.wall_before.or(image.groups.iter().find_map(|group| group.wall));
    let known = known.or(segments.map(|s| s.created).max());
    let wall = mutant!(B19, known.unwrap_or(seen), seen);
    let starts = starts_of(&image);
    let rolls = checkpoint.rolls;
    let restored = |l: SavedLog| (l.dir.log, restore(l, &starts, rolls));
    let mut rebuilt = Rebuilt {
        boot: BootNumber(checkpoint.boot),
        logs: checkpoint.logs.into_iter().map(restored).collect(),
        removals: checkpoint.removals.into_iter().map(|d| (d.log, Removal::found(d))).collect(),
        marks: BTreeMap::new(),
        rolls,
        wall,
        again: false,
        lost: Vec::new(),
        earlier_losses: earlier_losses(&image),
        last_roll: None,
        states: BTreeMap::new(),
        recovered: Box::new(Recovered { sections: checkpoint.sections, ..Recovered::default() }),
    };
    refuse_losses(&image.findings, is_replicated)?;
    rebuilt.recovered.lost_hard_states = lost_hard_states(&image);
    for group in image.groups {
        // The checkpoint saw the first frames of its group. If that group is damaged they cannot be
        // counted, but each can be told by what it says.
        let damaged = image.findings.iter().find_map(|f| match f {
            Finding::Faulty { seq, lost, .. } if *seq == group.seq => Some(lost),
            _ => None,
        });
        let first = group.seq == checkpoint.from;
        let seen = if first && damaged.is_none() { checkpoint.skip as usize } else { 0 };
        rebuilt.again = first && damaged.is_some() && checkpoint.skip > 0;
        rebuilt.lost = damaged.filter(|_| rebuilt.again).cloned().unwrap_or_default();
        rebuilt.recovered.groups += 1;
        rebuilt.wall = mutant!(B19, group.wall.unwrap_or(rebuilt.wall), rebuilt.wall);
        for frame in group.frames.into_iter().skip(seen) {
            rebuilt.frame(group.seq, frame).map_err(|why| {
                format!(
                    "journal commit batch {}: {why}; the checkpoint and the journal do not match: \
                     were they restored from different backups?",
                    group.seq.0
                )
            })?;
        }
    }
    // A mark would make lasting what a misread may have been; and without these records nobody
    // knows which logs there are.
    if rebuilt.marks.get(&LogId::METADATA).is_some_and(|spans| !spans.is_empty()) {
        return Err(
            "metadata records are missing from the journal: restart, and if the error persists, \
             restore the data directory"
                .into(),
        );
    }
    for finding in &image.findings {
        rebuilt.recovered.findings.push(finding.to_string());
    }
    rebuilt.finish();
    Ok(rebuilt)
}

/// Lost records can be marked; a lost statement about a log would change what the log is. And where
/// nothing names what is lost, offsets that were acknowledged would be given out again.
fn refuse_losses(findings: &[Finding], is_replicated: bool) -> Result<(), String> {
    const REMEDY: &str = "restore the data directory from a replica or a backup";
    for finding in findings {
        let Finding::Faulty { seq, lost, unknown, .. } = finding else { continue };
        let kinds = [
            FrameKind::HardState,
            FrameKind::LogCreate,
            FrameKind::LogDelete,
            FrameKind::Truncate,
            FrameKind::Repair,
        ];
        let is_replaced = |id: &Identity| {
            is_replicated && id.kind == FrameKind::HardState && id.log != LogId::METADATA
        };
        if let Some(id) = lost.iter().find(|id| kinds.contains(&id.kind) && !is_replaced(id)) {
            return Err(format!(
                "{id} was durable, but is lost from the journal and has no other copy: {REMEDY}"
            ));
        }
        if *unknown {
            return Err(format!(
                "commit batch {} of the journal was durable and is corrupt, and its contents \
                 cannot be reconstructed, so acknowledged offsets could be reused; {REMEDY}",
                seq.0
            ));
        }
    }
    Ok(())
}

/// The logs that have lost a hard state, and have none in a later group.
fn lost_hard_states(image: &JournalImage) -> Vec<LogId> {
    let mut last = BTreeMap::new();
    for finding in &image.findings {
        let Finding::Faulty { seq, lost, .. } = finding else { continue };
        for id in lost.iter().filter(|id| id.kind == FrameKind::HardState) {
            let known = last.entry(id.log).or_insert(*seq);
            *known = (*known).max(*seq);
        }
    }
    for group in &image.groups {
        for frame in &group.frames {
            if let Frame::HardState { log, .. } = frame
                && last.get(log).is_some_and(|lost| *lost < group.seq)
            {
                last.remove(log);
            }
        }
    }
    last.into_keys().collect()
}

/// What earlier recoveries lost of logs that had large batches. These frames stay lost even if they
/// can be read now: that recovery moved the batches behind them to other files, so a `Stored` frame
/// no longer vouches for the original ones.
fn earlier_losses(image: &JournalImage) -> Vec<Loss> {
    let (mut losses, mut has_stored) = (Vec::new(), BTreeSet::new());
    for group in &image.groups {
        let is_of_recovery = matches!(group.frames.last(), Some(Frame::Boot { .. }));
        for frame in &group.frames {
            match *frame {
                Frame::Stored { log, .. } => {
                    has_stored.insert(log);
                }
                Frame::FaultyMark { log, from, to, .. }
                    if is_of_recovery && has_stored.contains(&log) =>
                {
                    losses.push(Loss { log, marked_in: group.seq, from, to });
                }
                _ => {}
            }
        }
    }
    losses
}

/// The last start of each log that the journal says something of.
fn starts_of(image: &JournalImage) -> BTreeMap<LogId, Offset> {
    let frames = image.groups.iter().flat_map(|group| &group.frames);
    let mut starts = BTreeMap::new();
    for frame in frames {
        if let Frame::LogStart { log, start } = frame {
            let last = starts.entry(*log).or_insert(*start);
            *last = (*last).max(*start);
        }
    }
    starts
}

/// A log as the checkpoint knows it. The life that moved its start to where `starts` says may have
/// begun other segments than this one will, and removed the one that the checkpoint ends with; but
/// if the journal says where they begin (`rolls`), they are the same.
fn restore(saved: SavedLog, starts: &BTreeMap<LogId, Offset>, rolls: bool) -> Log {
    let mut log = Log::new(saved.dir, saved.topic_id, saved.partition, saved.config);
    log.start = saved.start;
    log.durable_start = saved.start;
    (log.checkpointed, log.file_synced, log.written) = (saved.end, saved.end, saved.end);
    (log.synced, log.told, log.end) = (saved.end, saved.end, saved.end);
    log.hard_state = Bytes::copy_from_slice(&saved.hard_state);
    log.faulty = saved.faulty;
    if saved.made {
        let owner = mutant!(B25, DirectoryOwner::Unread, DirectoryOwner::Good);
        (log.writer.directory, log.writer.owner) = (DirectoryState::Made, owner);
    }
    log.writer.closed = saved.closed;
    log.writer.unswept = true;
    log.writer.stale = saved.segments.last().map(Stale::of);
    log.segments = saved.segments;
    log.tail = Tail::saved(log.segments.last(), saved.last_block);
    log.writer.mend = mutant!(S13, Some(log.tail.clone()), None);
    (log.clean, log.round, log.replaced) = (saved.clean, saved.round, saved.replaced);
    let start = starts.get(&log.dir.log).map_or(log.start, |start| log.start.max(*start));
    if !rolls {
        leave_emptied(&mut log, start);
    }
    log
}

/// The files of a segment that ends where the log starts may be gone by now, or go at any moment:
/// nothing continues it.
fn leave_emptied(log: &mut Log, start: Offset) {
    if mutant!(B18, is_emptied(log, start), false) {
        log.writer.closed = true;
        log.writer.stale = None;
    }
}

fn is_emptied(log: &Log, start: Offset) -> bool {
    log.segments.last().is_some_and(|s| s.next <= start)
}

impl Rebuilt {
    fn frame(&mut self, seq: GroupSeq, frame: Frame) -> Result<(), String> {
        // The checkpoint saw the log deleted: what is said of it here was said before.
        if self.again && self.removals.contains_key(&frame.log()) {
            return Ok(());
        }
        if let Frame::Append { log, epoch, base, last, .. }
        | Frame::Stored { log, epoch, base, last, .. } = frame
        {
            let covers =
                |l: &Loss| l.log == log && seq < l.marked_in && l.from <= last && base < l.to;
            if self.earlier_losses.iter().any(covers) && base == self.log(log)?.end {
                return self.lost(seq, log, (epoch, base, Offset(last.0 + 1)));
            }
        }
        let (at, told) = (self.wall, self.rolls);
        let (log, what) = match frame {
            Frame::Roll { log: id, base } => {
                self.last_roll = Some((id, base));
                let log = self.log(id)?;
                // A checkpoint may have seen it, with the batch behind it.
                if base == log.end {
                    log.writer.closed |= mutant!(B18, true, !is_emptied(log, log.start));
                }
                return Ok(());
            }
            Frame::Stored { log: id, epoch, base, last, stored } => {
                let (again, log) = (self.again, self.log(id)?);
                if again && last < log.end {
                    return Ok(());
                }
                if base != log.end {
                    return Err(format!("{id} ends at {} but continues at {base}", log.end));
                }
                let header = stored.header().zip(stored.head());
                let (header, head) = header.ok_or(format!("a batch of {id} has no header"))?;
                log.append_stored(at, seq, head, &stored);
                (id, Replayed::Stored { epoch, header })
            }
            Frame::Append { log: id, epoch, base, last, bytes, .. } => {
                let batch = Batch::parse(bytes).map_err(|e| format!("a batch of {id}: {e}"))?;
                let head = Head::of(&batch).filter(|h| h.base == base && h.last() == last);
                let head = head.ok_or(format!(
                    "the offsets of a batch of {id} differ from those of its frame"
                ))?;
                let again = self.again;
                let end = self.log(id)?.end;
                if again && last < end {
                    return Ok(());
                }
                let log = self.log(id)?;
                if base != log.end {
                    return Err(format!("{id} ends at {} but continues at {base}", log.end));
                }
                let rolls = if told { log.writer.closed } else { log.rolls(at, &head) };
                log.vague = log.vague.or((!told).then_some(u64::MAX));
                log.append(at, head, rolls, batch.clone());
                log.tell(seq, head.next, head.bytes.into());
                self.recovered.bytes += u64::from(head.bytes);
                (id, Replayed::Batch { epoch, batch })
            }
            Frame::Truncate { log: id, to } => {
                let log = self.log(id)?;
                if to < log.start || to > log.end {
                    return Err(format!(
                        "{id} spans {}..{} but was truncated to {to}",
                        log.start, log.end
                    ));
                }
                log.truncate(seq, to);
                // Format 2 emptied a removed replica at its start offset, even inside a batch.
                if to == log.start && log.cache.from(to).next().is_some() {
                    log.restart(seq, to);
                }
                self.unmark(id, to, Offset(u64::MAX));
                (id, Replayed::Truncate(to))
            }
            Frame::State { log: id, bytes } => {
                self.states.entry(id).or_default().extend_from_slice(&bytes);
                return Ok(());
            }
            Frame::Restart { log: id, start, previous, state_bytes } => {
                let (again, state) = (self.again, self.states.remove(&id).unwrap_or_default());
                let log = self.log(id)?;
                if start <= log.start {
                    if again && start > Offset(0) {
                        return Ok(());
                    }
                    if mutant!(R07, false, true) {
                        return Err(format!(
                            "{id} starts at {} and restarts at {start}",
                            log.start
                        ));
                    }
                    log.rewind();
                }
                // Pieces in front may be of a life that ended before the log was emptied.
                let Some(front) = state.len().checked_sub(state_bytes as usize) else {
                    return Err(format!("{id} continues from a snapshot that is lost"));
                };
                let state = state.freeze().slice(front..);
                log.truncate(seq, log.start);
                log.restart(seq, start);
                log.durable_start = start;
                self.unmark(id, Offset(0), Offset(u64::MAX));
                (id, Replayed::Restart { start, previous, state })
            }
            Frame::LogStart { log: id, start } => {
                let log = self.log(id)?;
                if start > log.end {
                    return Err(format!("{id} ends at {} and starts at {start}", log.end));
                }
                log.start = log.start.max(start);
                log.durable_start = log.start;
                mutant!(S16, log.faulty.remove(Offset(0), start), ());
                if !told {
                    leave_emptied(log, start);
                }
                self.unmark(id, Offset(0), start);
                (id, Replayed::Start(start))
            }
            Frame::HardState { log: id, state } => {
                // A slice would keep the journal file in memory until the next election.
                self.log(id)?.hard_state = Bytes::copy_from_slice(&state);
                (id, Replayed::HardState(state))
            }
            Frame::LogCreate { dir, .. } if self.again && self.logs.contains_key(&dir.log) => {
                return Ok(());
            }
            Frame::LogCreate { dir, topic_id, partition } => {
                let id = dir.log;
                let mut log = Log::new(dir, topic_id, partition, LogConfig::default());
                log.writer.unswept = true;
                if self.removals.contains_key(&id) || self.logs.insert(id, log).is_some() {
                    return Err(format!("{id} was created twice"));
                }
                (id, Replayed::Create)
            }
            Frame::LogDelete { log: id } => {
                let log =
                    self.logs.remove(&id).ok_or(format!("{id} was deleted but does not exist"))?;
                self.removals.insert(id, Removal::found(log.dir));
                self.marks.remove(&id);
                (id, Replayed::Delete)
            }
            Frame::FaultyMark { log: id, epoch, from, to } => {
                let end = self.log(id)?.end;
                if to > end {
                    // In place of an append that is lost.
                    return self.lost(seq, id, (epoch, end, to));
                }
                let is_seen = |l: &Identity| (l.log, l.base, l.last + 1) == (id, from.0, to.0);
                if self.lost.iter().any(is_seen) {
                    return Ok(()); // the checkpoint vouches for the segment that has it
                }
                self.log(id)?.faulty.add(from, to);
                self.unmark(id, from, to);
                return Ok(());
            }
            Frame::Repair { log: id, from, to } => {
                self.log(id)?.faulty.remove(from, to);
                self.unmark(id, from, to);
                return Ok(());
            }
            Frame::Boot { boot, rolls } => {
                self.boot = self.boot.max(BootNumber(boot));
                self.rolls |= rolls;
                return Ok(());
            }
            Frame::Seal => return Ok(()),
        };
        self.recovered.replay.push(Replay { log, wall: self.wall, what });
        Ok(())
    }

    /// An append whose bytes are lost: the log holds the offsets, and says so for good.
    fn lost(
        &mut self,
        seq: GroupSeq,
        id: LogId,
        (epoch, from, to): (Epoch, Offset, Offset),
    ) -> Result<(), String> {
        let (wall, rolls) = (self.wall, self.last_roll.take() == Some((id, from)));
        let log = self.log(id)?;
        // The sweep must keep its file, which a recovery that finds the frame intact may trust.
        if rolls {
            log.segments.push(Segment::new(from, wall));
        }
        log.append_lost(wall, seq, from, to);
        self.marks.entry(id).or_default().add(from, to);
        let what = Replayed::Lost { epoch, from, to };
        self.recovered.replay.push(Replay { log: id, wall, what });
        Ok(())
    }

    /// No mark is needed for this range any more.
    fn unmark(&mut self, id: LogId, from: Offset, to: Offset) {
        if let Some(spans) = self.marks.get_mut(&id) {
            spans.remove(from, to);
        }
    }

    fn log(&mut self, id: LogId) -> Result<&mut Log, String> {
        self.logs.get_mut(&id).ok_or(format!("{id} is unknown"))
    }

    /// Everything replayed is durable.
    fn finish(&mut self) {
        for log in self.logs.values_mut() {
            // Nothing was written behind what the checkpoint believes.
            if log.durable(GroupSeq(u64::MAX)).is_none() {
                log.writer.mend = None;
            }
            mutant!(B03, (), {
                (log.written, log.written_bytes) = (log.synced, log.appended_bytes);
                log.marks.clear();
            });
            let start = log.durable_start;
            leave_emptied(log, start);
            // The sweep removes what there is of their files.
            log.skip_below_start();
            log.drop_below_start();
            log.writer.laid = log.end;
            log.expected = Expected::of(log);
            log.invariants();
            self.recovered.logs.push(RecoveredLog {
                dir: log.dir.clone(),
                topic_id: log.topic_id,
                partition: log.partition,
                start: log.start,
                end: log.end,
                hard_state: log.hard_state.clone(),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Lsn;

    #[test]
    fn a_loss_that_nothing_names_is_refused() {
        let found = |unknown| {
            let (seq, lsn, lost, at) = (GroupSeq(3), Lsn(4096), vec![], Some((1, 2)));
            let damage = Default::default();
            refuse_losses(&[Finding::Faulty { seq, lsn, at, damage, lost, unknown }], true)
        };
        assert_eq!(found(false), Ok(()));
        let why = found(true).expect_err("offsets would be given out again");
        assert!(
            why.starts_with("commit batch 3 of the journal") && why.contains("restore"),
            "{why}"
        );
    }
}
