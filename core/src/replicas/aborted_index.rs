//! The index files of aborted transactions.
//!
//! They are written after a checkpoint, for the segments that it names, and the next checkpoint
//! records them ([`crate::partition::aborted`]). After a start each is loaded on demand. A missing
//! or corrupt one is rebuilt from the records. If those are corrupt too, the list comes from
//! another replica; without one, `read_committed` consumers get none of these records.
//!
//! A compacted log has no index files: its segments are replaced, and aborted records go soon.

use super::Replicas;
use super::events::IndexLost;
use super::reader::{ColdReads, LogReader, Piece};
use crate::context::{Local, Ticket, TurnContext};
use crate::limits::Limits;
use crate::partition::Partition;
use crate::partition::aborted::{Aborted, AbortedFile, Addition, Scan};
use crate::seam::{DiskResult, Fact};
use crate::waits::Waits;
use sordini_btree::BTreeMap;
use sordini_log::disk::{Data, DirName, DiskOk, FileName, LogFile, OpKind};
use sordini_log::{Generation, LogId, Offset, SegmentName};
use sordini_marks::Mark;

/// The task in progress on the index files of each log.
#[derive(Clone, Debug, Default)]
pub(super) struct AbortedIndexes(BTreeMap<LogId, (Generation, Task)>);

#[derive(Clone, Debug)]
enum Task {
    /// A file is being written; `left` operations are in flight.
    Writes { file: AbortedFile, left: usize, failed: bool },
    /// A file is being read.
    Reads(AbortedFile),
    /// A file is being rebuilt from the records that it covers.
    Scans { scan: Scan, reader: LogReader },
}

/// The result of a task, which [`Replicas`] applies to the partition.
#[derive(Debug)]
#[must_use]
enum Outcome {
    /// An operation of a write has completed. `file` is set once all have succeeded.
    Written { file: Option<AbortedFile> },
    /// The aborted transactions of a segment are known.
    Loaded { segment: SegmentName, aborted: Vec<Aborted>, is_rebuilt: bool },
    /// The file cannot be rebuilt, because these records are corrupt too.
    Lost { file: AbortedFile, from: Offset, to: Offset },
}

impl AbortedIndexes {
    fn is_busy(&self, log: LogId) -> bool {
        self.0.contains_key(&log)
    }

    fn begin(&mut self, reads: &ColdReads<'_>, log: LogId, task: Task) {
        self.0.insert(log, (reads.storage.generation(log), task));
    }

    /// Writes the next part of the index, if the last checkpoint names enough new segments.
    fn extend(
        &mut self,
        reads: &mut ColdReads<'_>,
        limits: &Limits,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        is_rewritten: bool,
    ) {
        let (partition, storage) = (&reads.partitions[&log], &*reads.storage);
        let is_compacted =
            partition.config.cleanup_compact || storage.needs_checkpoint(log) || is_rewritten;
        if is_compacted || self.is_busy(log) {
            return;
        }
        let below = partition.high_watermark().min(storage.checkpointed(log));
        let (aborted, count_min) = (&partition.transactions.aborted, limits.aborted_filed_min);
        if let Some(addition) = aborted.addition(storage.segments(log), below, count_min) {
            self.write(reads, ctx, log, addition);
        }
    }

    fn write(
        &mut self,
        reads: &mut ColdReads<'_>,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        addition: Addition,
    ) {
        let Addition { file, at, bytes } = addition;
        let name = file_name(reads, log, file);
        let data = Data::Slices([bytes.into()].into_iter().collect());
        let mut ops = vec![OpKind::Write { file: name.clone(), at, data, sync: true }];
        if at == 0 {
            // An existing file may be damaged, and so may its disk blocks.
            ops.insert(0, OpKind::Unlink { file: name });
            ops.push(OpKind::SyncDir { dir: DirName::Log(reads.storage.dir(log).clone()) });
        }
        self.begin(reads, log, Task::Writes { file, left: ops.len(), failed: false });
        ops.into_iter().for_each(|op| reads.submit(ctx, op, Ticket::Aborted(log)));
    }

    /// Reads the next index file that is not in memory yet.
    fn load(&mut self, reads: &mut ColdReads<'_>, ctx: &mut TurnContext<'_>, log: LogId) {
        let unread = reads.partitions[&log].transactions.aborted.unread();
        let Some(file) = unread.filter(|_| !self.is_busy(log)) else { return };
        self.begin(reads, log, Task::Reads(file));
        let op = OpKind::Read { file: file_name(reads, log, file), at: 0, len: file.size() };
        reads.submit(ctx, op, Ticket::Aborted(log));
    }

    /// A disk operation of a task has completed.
    fn on_io(
        &mut self,
        reads: &mut ColdReads<'_>,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        result: DiskResult,
    ) -> Option<Outcome> {
        let (generation, task) = self.0.remove(&log)?;
        let is_current =
            reads.partitions.contains_key(&log) && reads.storage.generation(log) == generation;
        match task {
            Task::Writes { file, left, mut failed } => {
                if let Err(error) = result {
                    failed = true; // the entries stay in the checkpoint, so a later write retries
                    ctx.facts.push(Fact::Warning(error.detail));
                }
                if left > 1 {
                    self.0.insert(log, (generation, Task::Writes { file, left: left - 1, failed }));
                }
                Some(Outcome::Written {
                    file: (left <= 1 && is_current && !failed).then_some(file),
                })
            }
            _ if !is_current => None,
            Task::Reads(file) => {
                let why = match result {
                    Ok(DiskOk::Bytes(bytes)) => match file.read(&bytes) {
                        Some(aborted) => {
                            let segment = file.segment;
                            return Some(Outcome::Loaded { segment, aborted, is_rebuilt: false });
                        }
                        None => "it is corrupt".to_owned(),
                    },
                    Ok(other) => panic!("a read returned {other:?}"),
                    Err(error) => error.detail,
                };
                let path = file_name(reads, log, file).path();
                ctx.facts
                    .push(Fact::Warning(format!("{path}: {why}; rebuilding it from the records")));
                reads.storage.marks.mark(Mark::AbortedRebuilt);
                let (scan, mut reader) = (Scan::new(file), LogReader::new(reads.storage, log));
                reader.skip_to(file.first);
                let piece = reads.read_next(ctx, &mut reader, Ticket::Aborted(log));
                self.continue_scan(reads, ctx, scan, reader, piece)
            }
            Task::Scans { scan, mut reader } => {
                let piece = reads.on_read(ctx, &mut reader, Ticket::Aborted(log), result);
                self.continue_scan(reads, ctx, scan, reader, piece)
            }
        }
    }

    /// Scans records for aborted transactions, until it is done or must wait for the disk.
    fn continue_scan(
        &mut self,
        reads: &mut ColdReads<'_>,
        ctx: &mut TurnContext<'_>,
        mut scan: Scan,
        mut reader: LogReader,
        mut piece: Piece,
    ) -> Option<Outcome> {
        let (log, file) = (reader.log, scan.file());
        loop {
            match piece {
                Piece::Asked => {
                    self.begin(reads, log, Task::Scans { scan, reader });
                    return None;
                }
                // The next fetch tries again.
                Piece::Again => return None,
                Piece::Batches(batches) => batches.iter().for_each(|batch| scan.take(batch)),
                Piece::Lost { from, to } => return Some(Outcome::Lost { file, from, to }),
                Piece::End => break,
            }
            if reader.next() > file.last {
                break;
            }
            piece = reads.read_next(ctx, &mut reader, Ticket::Aborted(log));
        }
        Some(Outcome::Loaded { segment: file.segment, aborted: scan.found(), is_rebuilt: true })
    }
}

fn file_name(reads: &ColdReads<'_>, log: LogId, file: AbortedFile) -> FileName {
    FileName::Log(reads.storage.dir(log).clone(), LogFile::TxnIndex(file.segment))
}

impl Replicas {
    fn aborted_indexes(&mut self) -> (&mut AbortedIndexes, ColdReads<'_>) {
        let Replicas { aborted_indexes, store, disk_tasks: tasks, partitions, metadata, .. } = self;
        (aborted_indexes, ColdReads { storage: &mut store.storage, tasks, partitions, metadata })
    }

    /// The aborted transactions of a log that ended below this offset are forgotten.
    pub(crate) fn aborted_start(&self, log: LogId) -> Offset {
        self.partition(log).start().max(self.storage().clean_point(log).horizon)
    }

    /// A checkpoint is durable: writes the index files for the segments that it names.
    pub(crate) fn write_aborted_indexes(
        &mut self,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        is_rewritten: impl Fn(LogId) -> bool,
    ) {
        let changed = self.checkpoints.recently_changed(&self.partitions);
        let (indexes, mut reads) = self.aborted_indexes();
        for log in changed {
            indexes.extend(&mut reads, &local.limits, ctx, log, is_rewritten(log));
        }
    }

    /// Reads the next index file that is not in memory yet.
    pub(crate) fn load_aborted_index(&mut self, ctx: &mut TurnContext<'_>, log: LogId) {
        let (indexes, mut reads) = self.aborted_indexes();
        indexes.load(&mut reads, ctx, log);
    }

    /// Whether all aborted transactions of a log are in memory, so that its segments can be
    /// replaced. Begins to load them if not.
    pub(crate) fn detach_aborted_index(&mut self, ctx: &mut TurnContext<'_>, log: LogId) -> bool {
        if self.aborted_indexes.is_busy(log) {
            return false;
        }
        let partition = self.partitions.get_mut(&log).expect("the caller has it");
        let is_loaded = partition.transactions.aborted.unfile();
        if !is_loaded {
            self.load_aborted_index(ctx, log);
        }
        is_loaded
    }

    /// A disk operation on an index file has completed. Wakes the fetches that wait for the index.
    pub(crate) fn on_aborted_index_io(
        &mut self,
        local: &Local,
        waits: &mut Waits,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        is_rewritten: bool,
        result: DiskResult,
    ) -> Option<IndexLost> {
        let (indexes, mut reads) = self.aborted_indexes();
        let mut lost = None;
        match indexes.on_io(&mut reads, ctx, log, result)? {
            Outcome::Written { file: None } => {}
            Outcome::Written { file: Some(file) } => {
                let partition = self.partitions.get_mut(&log).expect("it is current");
                let start = partition.start();
                partition.transactions.aborted.filed(file);
                partition.transactions.trimmed(start);
                self.store.marks().mark(Mark::AbortedFiled);
                let (indexes, mut reads) = self.aborted_indexes();
                indexes.extend(&mut reads, &local.limits, ctx, log, is_rewritten);
            }
            Outcome::Loaded { segment, aborted, is_rebuilt } => {
                let partition = self.partitions.get_mut(&log).expect("it is current");
                partition.transactions.aborted.learn(segment, &aborted);
                let (indexes, mut reads) = self.aborted_indexes();
                if is_rebuilt && !aborted.is_empty() {
                    indexes.write(
                        &mut reads,
                        ctx,
                        log,
                        Addition::new(segment, None, aborted.iter()),
                    );
                }
                indexes.load(&mut reads, ctx, log);
            }
            Outcome::Lost { file, from, to } => {
                let partition = self.partitions.get_mut(&log).expect("it is current");
                let is_sole_voter = lose_index(partition, ctx, file, (from, to));
                self.partitions.note_incomplete(log);
                lost = Some(IndexLost { is_sole_voter });
                if is_sole_voter {
                    // The node wakes the fetches once it has stepped the replica.
                    return lost;
                }
                self.active.mark_appended(log);
            }
        }
        waits.look_again(log);
        lost
    }
}

/// Marks the state of a partition as incomplete, because an index file and the records `from..to`
/// that it covers are both unreadable. Returns whether its replica is the sole voter.
fn lose_index(
    partition: &mut Partition,
    ctx: &mut TurnContext<'_>,
    file: AbortedFile,
    (from, to): (Offset, Offset),
) -> bool {
    partition.transactions.aborted.lose(file.segment);
    if !partition.is_sole_voter() {
        ctx.facts.push(Fact::Warning(format!(
            "{}-{}: records {from} to {to} cannot be read: this replica serves no clients until it \
             gets the aborted transactions from another replica",
            partition.name, partition.index
        )));
        partition.doubt(to);
        return false;
    }
    // Repair waits for this list, so it must come from another replica's snapshot.
    partition.doubt(to.max(partition.lacks().unwrap_or(to)));
    ctx.facts.push(Fact::Warning(format!(
        "{}-{}: records {from} to {to} cannot be read: the aborted transactions in offsets {} to \
         {} are unknown, so read_committed consumers cannot read that range",
        partition.name, partition.index, file.first, file.last
    )));
    true
}
