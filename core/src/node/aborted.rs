//! The files that say which transactions of a partition were aborted.
//!
//! They are written behind a checkpoint, for the segments that it names, and the next checkpoint
//! vouches for them ([`crate::partition::aborted`]). After a start each is read when somebody wants
//! to know. One that is lost or is not what was written is made again from the records that it
//! spoke of. If some of those cannot be read either, the list comes from another replica. Without
//! one, nobody is told that a record there is committed.
//!
//! A log that is compacted has none: its segments take the place of each other, and what was
//! aborted does not stay there for long.

use super::log_reader::{LogReader, Piece};
use super::{Node, Ticket, TurnContext};
use crate::partition::aborted::{AbortedFile, Addition, Scan};
use crate::seam::{DiskResult, Fact};
use sordini_log::disk::{Data, DirName, DiskOk, FileName, LogFile, OpKind};
use sordini_log::{Generation, LogId};
use sordini_marks::Mark;
use std::collections::BTreeMap;

/// What is done about the files of each log; one thing at a time.
#[derive(Clone, Debug, Default)]
pub(super) struct AbortedFiles(BTreeMap<LogId, (Generation, Task)>);

#[derive(Clone, Debug)]
enum Task {
    /// A file is written; so many operations are left.
    Writes { file: AbortedFile, left: usize, failed: bool },
    /// A file is read.
    Reads(AbortedFile),
    /// The records are read that a file spoke of.
    Scans { scan: Scan, reader: LogReader },
}

impl Node {
    /// A checkpoint is durable: what it names of segments may have files.
    pub(super) fn file_aborted(&mut self, ctx: &mut TurnContext<'_>) {
        for log in self.partitions.keys().copied().collect::<Vec<_>>() {
            self.file_next(ctx, log);
        }
    }

    fn file_next(&mut self, ctx: &mut TurnContext<'_>, log: LogId) {
        let partition = &self.partitions[&log];
        let is_compacted = partition.config.cleanup_compact
            || self.storage.needs_checkpoint(log)
            || self.compactor.has(log)
            || self.repairs.has(log);
        if is_compacted || self.aborted_files.0.contains_key(&log) {
            return;
        }
        let below = partition.high_watermark().min(self.storage.checkpointed(log));
        let (segments, count_min) = (self.storage.segments(log), self.limits.aborted_filed_min);
        let aborted = &partition.transactions.aborted;
        if let Some(addition) = aborted.addition(segments, below, count_min) {
            self.write_aborted(ctx, log, addition);
        }
    }

    fn write_aborted(&mut self, ctx: &mut TurnContext<'_>, log: LogId, addition: Addition) {
        let Addition { file, at, bytes } = addition;
        let dir = self.storage.dir(log).clone();
        let name = FileName::Log(dir.clone(), LogFile::TxnIndex(file.segment));
        let data = Data::Slices([bytes.into()].into_iter().collect());
        let mut ops = vec![OpKind::Write { file: name.clone(), at, data, sync: true }];
        if at == 0 {
            // What lies there may be damaged, and its blocks with it.
            ops.insert(0, OpKind::Unlink { file: name });
            ops.push(OpKind::SyncDir { dir: DirName::Log(dir) });
        }
        self.begin_aborted(log, Task::Writes { file, left: ops.len(), failed: false });
        ops.into_iter().for_each(|op| self.read(ctx, op, Ticket::Aborted(log)));
    }

    /// Somebody wants to know what was aborted: reads the files that nobody has read, one by one.
    pub(crate) fn read_aborted(&mut self, ctx: &mut TurnContext<'_>, log: LogId) {
        let unread = self.partitions[&log].transactions.aborted.unread();
        let Some(file) = unread.filter(|_| !self.aborted_files.0.contains_key(&log)) else {
            return;
        };
        let name = FileName::Log(self.storage.dir(log).clone(), LogFile::TxnIndex(file.segment));
        self.begin_aborted(log, Task::Reads(file));
        let op = OpKind::Read { file: name, at: 0, len: file.size() };
        self.read(ctx, op, Ticket::Aborted(log));
    }

    /// Whether all is known that was aborted in a log, without its files: their segments are about to
    /// be replaced.
    pub(super) fn knows_aborted(&mut self, ctx: &mut TurnContext<'_>, log: LogId) -> bool {
        if self.aborted_files.0.contains_key(&log) {
            return false;
        }
        let partition = self.partitions.get_mut(&log).expect("the caller has it");
        let knows = partition.transactions.aborted.unfile();
        if !knows {
            self.read_aborted(ctx, log);
        }
        knows
    }

    fn begin_aborted(&mut self, log: LogId, task: Task) {
        self.aborted_files.0.insert(log, (self.storage.generation(log), task));
    }

    /// The disk has done something for the files of a log.
    pub(super) fn aborted_disk(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        result: DiskResult,
    ) {
        let Some((generation, task)) = self.aborted_files.0.remove(&log) else { return };
        let is_current =
            self.partitions.contains_key(&log) && self.storage.generation(log) == generation;
        match task {
            Task::Writes { file, left, mut failed } => {
                if let Err(error) = result {
                    failed = true; // the checkpoint goes on saying it, and it is tried again
                    ctx.facts.push(Fact::Warning(error.detail));
                }
                if left > 1 {
                    let task = Task::Writes { file, left: left - 1, failed };
                    self.aborted_files.0.insert(log, (generation, task));
                } else if is_current && !failed {
                    let partition = self.partitions.get_mut(&log).expect("just seen");
                    let start = partition.start();
                    partition.transactions.aborted.filed(file);
                    partition.transactions.trimmed(start);
                    self.storage.marks.mark(Mark::AbortedFiled);
                    self.file_next(ctx, log);
                }
                self.waits.look_again(log); // somebody may want to read another one
            }
            _ if !is_current => {}
            Task::Reads(file) => {
                let why = match result {
                    Ok(DiskOk::Bytes(bytes)) => match file.read(&bytes) {
                        Some(all) => {
                            let partition = self.partitions.get_mut(&log).expect("just seen");
                            partition.transactions.aborted.learn(file.segment, &all);
                            return self.aborted_known(ctx, log);
                        }
                        None => "it is damaged".to_owned(),
                    },
                    Ok(other) => panic!("a read was answered with {other:?}"),
                    Err(error) => error.detail,
                };
                let name =
                    FileName::Log(self.storage.dir(log).clone(), LogFile::TxnIndex(file.segment));
                ctx.facts.push(Fact::Warning(format!(
                    "{}: {why}; it is made again from the records",
                    name.path()
                )));
                self.storage.marks.mark(Mark::AbortedRebuilt);
                let (scan, mut reader) = (Scan::new(file), self.log_reader(log));
                reader.skip_to(file.first);
                let piece = self.read_on(ctx, &mut reader, Ticket::Aborted(log));
                self.scan_on(ctx, log, (scan, reader), piece);
            }
            Task::Scans { scan, mut reader } => {
                let piece = self.read_came(ctx, &mut reader, Ticket::Aborted(log), result);
                self.scan_on(ctx, log, (scan, reader), piece);
            }
        }
    }

    /// Looks for aborted transactions until the disk is asked, or all are found.
    fn scan_on(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        (mut scan, mut reader): (Scan, LogReader),
        mut piece: Piece,
    ) {
        let file = scan.file();
        loop {
            match piece {
                Piece::Asked => return self.begin_aborted(log, Task::Scans { scan, reader }),
                // Whoever wants to know asks again.
                Piece::Again => return,
                Piece::Batches(batches) => batches.iter().for_each(|batch| scan.take(batch)),
                Piece::Lost { from, to } => {
                    let partition = self.partitions.get_mut(&log).expect("it is read");
                    partition.transactions.aborted.lose(file.segment);
                    if !partition.is_sole_voter() {
                        ctx.facts.push(Fact::Warning(format!(
                            "{}-{}: records {from} to {to} cannot be read: this replica serves no \
                             clients until it has the aborted transactions from another one",
                            partition.name, partition.index
                        )));
                        partition.doubt(to);
                        self.cluster.wakeful.rouse(log);
                        self.waits.look_again(log);
                        return self.follow_up(ctx, log);
                    }
                    // Repair waits for this list, so it must come from another replica's snapshot.
                    partition.doubt(to.max(partition.lacks().unwrap_or(to)));
                    ctx.facts.push(Fact::Warning(format!(
                        "{}-{}: records {from} to {to} cannot be read: nobody knows which of {} to {} \
                         were aborted, and readers of committed records get none of them",
                        partition.name, partition.index, file.first, file.last
                    )));
                    self.follow_up(ctx, log);
                    return self.aborted_known(ctx, log);
                }
                Piece::End => break,
            }
            if reader.next() > file.last {
                break;
            }
            piece = self.read_on(ctx, &mut reader, Ticket::Aborted(log));
        }
        let found = scan.found();
        let partition = self.partitions.get_mut(&log).expect("it is read");
        partition.transactions.aborted.learn(file.segment, &found);
        if !found.is_empty() {
            self.write_aborted(ctx, log, Addition::new(file.segment, None, found.iter()));
        }
        self.aborted_known(ctx, log);
    }

    /// More is known of what was aborted in a log: goes on with the next file, and with those who
    /// wait.
    fn aborted_known(&mut self, ctx: &mut TurnContext<'_>, log: LogId) {
        self.read_aborted(ctx, log);
        self.waits.look_again(log);
    }
}
