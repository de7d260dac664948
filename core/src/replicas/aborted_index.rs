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
use super::reader::{LogReader, Piece};
use crate::env::{Env, Ticket, TurnContext};
use crate::partition::aborted::{AbortedFile, Addition, Scan};
use crate::seam::{DiskResult, Fact};
use sordini_btree::BTreeMap;
use sordini_log::disk::{Data, DirName, DiskOk, FileName, LogFile, OpKind};
use sordini_log::{Generation, LogId, Offset};
use sordini_marks::Mark;

/// The task in progress on the index files of each log.
#[derive(Clone, Debug, Default)]
pub(super) struct AbortedIndexes(BTreeMap<LogId, (Generation, Task)>);

#[derive(Clone, Debug)]
enum Task {
    /// A file is written; so many operations are left.
    Writes { file: AbortedFile, left: usize, failed: bool },
    /// A file is read.
    Reads(AbortedFile),
    /// The records are read that a file spoke of.
    Scans { scan: Scan, reader: LogReader },
}

impl Replicas {
    /// The aborted transactions of a log that ended below this offset are forgotten.
    pub(crate) fn aborted_start(&self, log: LogId) -> Offset {
        self.partition(log).start().max(self.storage.clean_point(log).horizon)
    }

    /// A checkpoint is durable: writes the index files for the segments that it names.
    pub(crate) fn write_aborted_indexes(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        is_rewritten: impl Fn(LogId) -> bool,
    ) {
        let changed = self.sections.changed.union(self.partitions.dirty()).copied();
        for log in changed.filter(|log| self.partitions.contains_key(log)).collect::<Vec<_>>() {
            self.extend_aborted_index(env, ctx, log, is_rewritten(log));
        }
    }

    fn extend_aborted_index(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        is_rewritten: bool,
    ) {
        let partition = &self.partitions[&log];
        let is_compacted =
            partition.config.cleanup_compact || self.storage.needs_checkpoint(log) || is_rewritten;
        if is_compacted || self.aborted_indexes.0.contains_key(&log) {
            return;
        }
        let below = partition.high_watermark().min(self.storage.checkpointed(log));
        let (segments, count_min) = (self.storage.segments(log), env.limits.aborted_filed_min);
        let aborted = &partition.transactions.aborted;
        if let Some(addition) = aborted.addition(segments, below, count_min) {
            self.write_aborted_index(env, ctx, log, addition);
        }
    }

    fn write_aborted_index(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        addition: Addition,
    ) {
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
        self.begin_index_task(log, Task::Writes { file, left: ops.len(), failed: false });
        ops.into_iter().for_each(|op| self.submit(env, ctx, op, Ticket::Aborted(log)));
    }

    /// Reads the next index file that is not in memory yet.
    pub(crate) fn load_aborted_index(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        log: LogId,
    ) {
        let unread = self.partitions[&log].transactions.aborted.unread();
        let Some(file) = unread.filter(|_| !self.aborted_indexes.0.contains_key(&log)) else {
            return;
        };
        let name = FileName::Log(self.storage.dir(log).clone(), LogFile::TxnIndex(file.segment));
        self.begin_index_task(log, Task::Reads(file));
        let op = OpKind::Read { file: name, at: 0, len: file.size() };
        self.submit(env, ctx, op, Ticket::Aborted(log));
    }

    /// Whether all aborted transactions of a log are in memory, so that its segments can be
    /// replaced. Begins to load them if not.
    pub(crate) fn detach_aborted_index(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        log: LogId,
    ) -> bool {
        if self.aborted_indexes.0.contains_key(&log) {
            return false;
        }
        let partition = self.partitions.get_mut(&log).expect("the caller has it");
        let knows = partition.transactions.aborted.unfile();
        if !knows {
            self.load_aborted_index(env, ctx, log);
        }
        knows
    }

    fn begin_index_task(&mut self, log: LogId, task: Task) {
        self.aborted_indexes.0.insert(log, (self.storage.generation(log), task));
    }

    /// A disk operation on an index file has completed.
    pub(crate) fn on_aborted_index_io(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        is_rewritten: bool,
        result: DiskResult,
    ) -> Option<IndexLost> {
        let (generation, task) = self.aborted_indexes.0.remove(&log)?;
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
                    self.aborted_indexes.0.insert(log, (generation, task));
                } else if is_current && !failed {
                    let partition = self.partitions.get_mut(&log).expect("just seen");
                    let start = partition.start();
                    partition.transactions.aborted.filed(file);
                    partition.transactions.trimmed(start);
                    self.storage.marks.mark(Mark::AbortedFiled);
                    self.extend_aborted_index(env, ctx, log, is_rewritten);
                }
                env.waits.look_again(log); // a fetch may need another file
                None
            }
            _ if !is_current => None,
            Task::Reads(file) => {
                let why = match result {
                    Ok(DiskOk::Bytes(bytes)) => match file.read(&bytes) {
                        Some(all) => {
                            let partition = self.partitions.get_mut(&log).expect("just seen");
                            partition.transactions.aborted.learn(file.segment, &all);
                            self.on_aborted_index_loaded(env, ctx, log);
                            return None;
                        }
                        None => "it is corrupt".to_owned(),
                    },
                    Ok(other) => panic!("a read returned {other:?}"),
                    Err(error) => error.detail,
                };
                let name =
                    FileName::Log(self.storage.dir(log).clone(), LogFile::TxnIndex(file.segment));
                ctx.facts.push(Fact::Warning(format!(
                    "{}: {why}; rebuilding it from the records",
                    name.path()
                )));
                self.storage.marks.mark(Mark::AbortedRebuilt);
                let (scan, mut reader) = (Scan::new(file), self.log_reader(log));
                reader.skip_to(file.first);
                let piece = self.read_next(env, ctx, &mut reader, Ticket::Aborted(log));
                self.continue_scan(env, ctx, log, (scan, reader), piece)
            }
            Task::Scans { scan, mut reader } => {
                let piece = self.on_read(env, ctx, &mut reader, Ticket::Aborted(log), result);
                self.continue_scan(env, ctx, log, (scan, reader), piece)
            }
        }
    }

    /// Scans records for aborted transactions, until it is done or must wait for the disk.
    fn continue_scan(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        log: LogId,
        (mut scan, mut reader): (Scan, LogReader),
        mut piece: Piece,
    ) -> Option<IndexLost> {
        let file = scan.file();
        loop {
            match piece {
                Piece::Asked => {
                    self.begin_index_task(log, Task::Scans { scan, reader });
                    return None;
                }
                // The next fetch tries again.
                Piece::Again => return None,
                Piece::Batches(batches) => batches.iter().for_each(|batch| scan.take(batch)),
                Piece::Lost { from, to } => {
                    let partition = self.partitions.get_mut(&log).expect("it is read");
                    partition.transactions.aborted.lose(file.segment);
                    if !partition.is_sole_voter() {
                        ctx.facts.push(Fact::Warning(format!(
                            "{}-{}: records {from} to {to} cannot be read: this replica serves no \
                             clients until it gets the aborted transactions from another replica",
                            partition.name, partition.index
                        )));
                        partition.doubt(to);
                        self.incomplete.insert(log);
                        self.active.mark_appended(log);
                        env.waits.look_again(log);
                        return Some(IndexLost { is_sole_voter: false });
                    }
                    // Repair waits for this list, so it must come from another replica's snapshot.
                    partition.doubt(to.max(partition.lacks().unwrap_or(to)));
                    self.incomplete.insert(log);
                    ctx.facts.push(Fact::Warning(format!(
                        "{}-{}: records {from} to {to} cannot be read: the aborted transactions in \
                         offsets {} to {} are unknown, so read_committed consumers cannot read \
                         that range",
                        partition.name, partition.index, file.first, file.last
                    )));
                    return Some(IndexLost { is_sole_voter: true });
                }
                Piece::End => break,
            }
            if reader.next() > file.last {
                break;
            }
            piece = self.read_next(env, ctx, &mut reader, Ticket::Aborted(log));
        }
        let found = scan.found();
        let partition = self.partitions.get_mut(&log).expect("it is read");
        partition.transactions.aborted.learn(file.segment, &found);
        if !found.is_empty() {
            self.write_aborted_index(
                env,
                ctx,
                log,
                Addition::new(file.segment, None, found.iter()),
            );
        }
        self.on_aborted_index_loaded(env, ctx, log);
        None
    }

    /// Part of the index is in memory: loads the next file, and wakes the fetches that wait.
    pub(crate) fn on_aborted_index_loaded(
        &mut self,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
        log: LogId,
    ) {
        self.load_aborted_index(env, ctx, log);
        env.waits.look_again(log);
    }
}
