//! Boot recovery, stage by stage: list, read, replay into memory, name the checkpoint.
//!
//! | stage   | waits for                                   | then                              |
//! |---------|---------------------------------------------|-----------------------------------|
//! | Listing | entries of `checkpoint`, `journal`, root    | reads all, or makes a new one     |
//! | Making  | directories of a new data directory         | starts an empty journal           |
//! | Reading | bytes of the checkpoints and journal files, | replays                           |
//! |         | syncs of the directories that named them    |                                   |
//! | Naming  | the checkpoint is `current`, and no `next`  | hands over what it restored       |
//!
//! The storage then makes this boot durable, and serves ([`super::life`]).
//!
//! Nothing that recovery read is changed before it is over, but for names of checkpoints: it may
//! crash and start again at any point. The newest checkpoint with valid content counts, in the
//! order `current`, `next` (complete, but its rename was lost), `previous`. If the disk gives
//! nothing of a journal file, or not all of its last group, recovery ends ([`journal_withheld`],
//! [`tail_withheld`]). With a checkpoint, log directories are not listed: 1,000 logs cost only
//! their lines in it, and leftovers in them are cleaned while serving ([`super::sweep`]).
//!
//! A checkpoint that looked damaged, or could not be read, may look well to the next process: a
//! read may bring the wrong bytes once. By then what it says of segments is not true any more, for
//! they were cut and are being refilled from the one that was believed instead. So that one is made
//! `current` and a `next` is removed, durably, before anything is cut ([`naming`]). Its bytes are
//! written once more first: a `next` whose sync failed reads well from the page cache, and no later
//! sync would write it. The name waits until that sync has returned, for it may fail as well.
//!
//! A process that was killed leaves names that only the page cache knows: a checkpoint renamed and
//! not synced, a new journal file. Whoever goes on from them (and writes over the journal that the
//! checkpoint before needs) must first make them durable, or the next power failure brings the
//! older names back. So the directories are synced before anything is written.
//!
//! A directory is new if it has no checkpoint and its journal has no group: nothing was ever
//! acknowledged there. A crash leaves it so only before the first group is durable, and no log has
//! a directory before then. So where one has, the journal was lost, and taking the directory for a
//! new one would lose the logs with it ([`orphan`]).

use super::checkpointing::Checkpointing;
use super::replay::{Rebuilt, rebuild};
use super::{Note, Replayed};
use crate::checkpoint::{self, Checkpoint};
use crate::disk::{
    BLOCK_BYTES, BootStep, Data, DirEntry, DirName, DiskError, DiskErrorKind, DiskOk, DiskOp,
    DiskResult, Done, FileName, LogFile, OpKind,
};
use crate::id::{GroupSeq, LogDir};
use crate::io_errors::{Purpose, Verdict, verdict};
use crate::journal::{Finding, Journal, JournalConfig, JournalError, JournalImage, recover};
use crate::names::NAME_MAX;
use crate::time::{Mono, Now};
use bytes::Bytes;
use smallvec::SmallVec;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_marks::{Mark, MarkCounts};
use sordini_mutant::mutant;
use std::collections::VecDeque;

/// Recovery, from an unknown data directory to logs in memory.
#[derive(Clone, Debug)]
pub(super) struct Boot {
    stage: Stage,
}

/// Where it is. See the module's table.
#[derive(Clone, Debug)]
enum Stage {
    Listing(Listing),
    /// Operations not answered yet.
    Making {
        left: u32,
    },
    Reading(Box<Reading>),
    /// What is left to do, and what is handed over then.
    Naming {
        todo: VecDeque<OpKind>,
        restored: Option<Box<Restored>>,
    },
}

/// Entries of the directories, as far as they are known.
#[derive(Clone, Debug, Default)]
struct Listing {
    checkpoints: Option<Vec<DirEntry>>,
    journal: Option<Vec<DirEntry>>,
    root: Option<Vec<DirEntry>>,
}

/// What was read.
#[derive(Clone, Debug, Default)]
struct Reading {
    /// Operations not answered yet.
    left: u32,
    /// A directory that only a log can have.
    orphan: Option<String>,
    /// What is in the data directory.
    names: BTreeSet<String>,
    /// Checkpoints by their place in [`CHECKPOINTS`]; an error where the disk did not give one.
    checkpoints: [Option<Result<Bytes, String>>; CHECKPOINTS.len()],
    journal: Vec<(u32, Bytes)>,
    /// Lengths of the journal files.
    lens: BTreeMap<u32, u64>,
    /// Blocks of files that could not be read in one go, by file and number.
    blocks: BTreeMap<(u32, u32), Bytes>,
    /// Those that the disk did not give, and why.
    withheld: BTreeMap<(u32, u32), String>,
    /// How many blocks the last retry asked for.
    retried: usize,
    /// How many of [`BACKOFF_MS`] are used, and when the current one ends.
    backoffs: usize,
    retry_at: Option<Mono>,
}

/// What recovery made of checkpoint and journal.
#[derive(Clone, Debug)]
pub(super) struct Restored {
    pub rebuilt: Rebuilt,
    pub checkpointing: Checkpointing,
    /// The entries of the data directory.
    pub names: BTreeSet<String>,
}

/// What the storage lends to its recovery.
pub(super) struct Lent<'a> {
    pub now: Now,
    pub config: JournalConfig,
    /// Whether other nodes have what this one says it has.
    pub is_replicated: bool,
    /// Knows nothing but the time before recovery, and goes on behind the last group after it.
    pub journal: &'a mut Journal,
    pub marks: &'a mut MarkCounts,
    pub out: &'a mut Vec<DiskOp>,
    pub notes: &'a mut Vec<Note>,
}

/// What recovery restored, once it has; an error says why there must be no start.
pub(super) type Progress = Result<Option<Box<Restored>>, String>;

/// Checkpoints, in the order in which they are believed.
const CHECKPOINTS: [FileName; 3] =
    [FileName::Checkpoint, FileName::CheckpointNext, FileName::CheckpointPrevious];
const _: () = assert!(CHECKPOINTS.len() == checkpoint::NAMES.len());

/// Why a node of a cluster does not start whose journal ends with a damaged group. Alone it would go
/// on without that, for nobody could ever tell more; others may count on it for what they have
/// acknowledged.
const END_LOST: &str = "the last commit batch of the journal is corrupt and may have held acknowledged records: \
     remove the data directory and restart the node, which then replicates its data from the other \
     nodes";

/// Journal files with more blocks than this are not read block by block: ours are far smaller.
const BLOCKS_MAX: u64 = 1 << 20;

/// The waits after retries that recover no block.
const BACKOFF_MS: [u64; 3] = [100, 300, 600];

impl Boot {
    /// Looks what there is.
    pub fn start(out: &mut Vec<DiskOp>) -> Boot {
        for (dir, step) in [
            (DirName::Checkpoint, BootStep::ListedCheckpoints),
            (DirName::Journal, BootStep::ListedJournal),
            (DirName::Root, BootStep::ListedRoot),
        ] {
            out.push(DiskOp { kind: OpKind::List { dir }, done: Done::Boot(step) });
        }
        Boot { stage: Stage::Listing(Listing::default()) }
    }

    /// What was read, while the checkpoint is being renamed.
    pub fn recovered(&self) -> Option<&super::Recovered> {
        let Stage::Naming { restored, .. } = &self.stage else { return None };
        Some(&restored.as_ref()?.rebuilt.recovered)
    }

    /// When failed reads are retried.
    pub fn deadline(&self) -> Option<Mono> {
        let Stage::Reading(reading) = &self.stage else { return None };
        reading.retry_at
    }

    /// Retries the failed reads if that is due.
    pub fn tick(&mut self, now: Mono, out: &mut Vec<DiskOp>) {
        if let Stage::Reading(reading) = &mut self.stage
            && reading.retry_at.take_if(|at| *at <= now).is_some()
        {
            reading.read_withheld(out);
        }
    }

    /// A step was done. One that was to make something ([`BootStep::Made`]) did not fail.
    pub fn done(&mut self, step: BootStep, result: DiskResult, lent: &mut Lent<'_>) -> Progress {
        match &mut self.stage {
            Stage::Listing(listing) => {
                let entries = match result {
                    Ok(DiskOk::Entries(entries)) => entries,
                    Err(e) if !is_absent(&e) => {
                        return Err(format!("{e}: recovery cannot continue"));
                    }
                    _ => Vec::new(),
                };
                let list = match step {
                    BootStep::ListedJournal => &mut listing.journal,
                    BootStep::ListedRoot => &mut listing.root,
                    _ => &mut listing.checkpoints,
                };
                *list = Some(entries);
                self.listed(lent)
            }
            Stage::Making { left } => {
                *left -= 1;
                if *left > 0 {
                    return Ok(None);
                }
                self.replay(Reading::default(), lent)
            }
            Stage::Reading(reading) => {
                reading.take(step, result, lent)?;
                if reading.left > 0 {
                    return Ok(None);
                }
                if let Some(why) = journal_withheld(&reading.withheld, &reading.blocks) {
                    return Err(why);
                }
                if reading.retry(lent.now.mono, lent.out) {
                    return Ok(None);
                }
                let reading = std::mem::take(&mut **reading);
                self.replay(reading, lent)
            }
            Stage::Naming { .. } => match result {
                Ok(DiskOk::Entries(entries)) if entries.iter().any(is_rewritten) => {
                    Err(CHECKPOINT_LOST.into())
                }
                Err(e) if step != BootStep::ListedLog => Err(unsettled(&e)),
                _ => Ok(self.name_next(lent.out)),
            },
        }
    }

    /// Once the directories are known: reads everything in checkpoint and journal at once.
    fn listed(&mut self, lent: &mut Lent<'_>) -> Progress {
        let Stage::Listing(Listing {
            checkpoints: Some(checkpoints),
            journal: Some(journal),
            root: Some(root),
        }) = &self.stage
        else {
            return Ok(None);
        };
        let orphan = orphan(root);
        let mut reads = Vec::new();
        let mut lens = BTreeMap::new();
        for ((place, file), name) in (0..).zip(CHECKPOINTS).zip(checkpoint::NAMES) {
            if let Some(entry) = checkpoints.iter().find(|e| e.name == name) {
                reads.push((BootStep::ReadCheckpoint { place }, file, entry.len));
            }
        }
        for entry in journal {
            let number = entry.name.strip_suffix(".journal").and_then(|n| n.parse::<u32>().ok());
            match number.filter(|n| FileName::Journal(*n).path().ends_with(&entry.name)) {
                Some(file) => {
                    let step = BootStep::ReadJournal { file };
                    reads.push((step, FileName::Journal(file), entry.len));
                    lens.insert(file, entry.len);
                }
                None => lent.notes.push(Note::Warning(format!(
                    "journal/{}: not a journal file; ignored",
                    entry.name
                ))),
            }
        }
        if let (true, Some(name)) = (reads.is_empty(), &orphan) {
            return Err(journal_lost(name));
        }
        if reads.is_empty() {
            let make = |kind| DiskOp { kind, done: Done::Boot(BootStep::Made) };
            lent.out.push(make(OpKind::MakeDir { dir: DirName::Journal }));
            lent.out.push(make(OpKind::MakeDir { dir: DirName::Checkpoint }));
            lent.out.push(make(OpKind::SyncDir { dir: DirName::Root }));
            self.stage = Stage::Making { left: 3 };
            return Ok(None);
        }
        let named: &[DirName] =
            mutant!(B20, &[DirName::Root, DirName::Journal, DirName::Checkpoint], &[]);
        let settle =
            |dir| DiskOp { kind: OpKind::SyncDir { dir }, done: Done::Boot(BootStep::Settled) };
        let mut left = (reads.len() + named.len()) as u32;
        if !root.iter().any(|entry| entry.name == DirName::Checkpoint.path()) {
            let what = "checkpoint/ is missing: creating it, and recovering from the journal alone";
            lent.notes.push(Note::Warning(what.into()));
            let kind = OpKind::MakeDir { dir: DirName::Checkpoint };
            lent.out.push(DiskOp { kind, done: Done::Boot(BootStep::Settled) });
            left += 1;
        }
        lent.out.extend(named.iter().cloned().map(settle));
        lent.out.extend(reads.into_iter().map(|(step, file, len)| DiskOp {
            kind: OpKind::Read { file, at: 0, len },
            done: Done::Boot(step),
        }));
        let names = root.iter().map(|e| e.name.clone()).collect();
        let reading = Reading { left, orphan, names, lens, ..Reading::default() };
        self.stage = Stage::Reading(Box::new(reading));
        Ok(None)
    }

    /// Everything is read: builds the logs.
    fn replay(&mut self, mut read: Reading, lent: &mut Lent<'_>) -> Progress {
        let journal = read.journal_files();
        let files = read.checkpoints;
        let contents = files.clone();
        let [current, next, previous] = files.each_ref().map(Option::is_some);
        let (chosen, wrong) = checkpoint::choose(files)?;
        let older = chosen.as_ref().is_some_and(|(place, _)| *place > 0);
        lent.marks.mark_if(Mark::OlderCheckpoint, older);
        lent.notes.extend(wrong.into_iter().map(Note::Warning));
        let (place, checkpoint) = chosen.unzip();
        if checkpoint.is_some() && journal.is_empty() {
            return Err(
                "a checkpoint exists but the journal is missing: the files in journal/ held \
                 acknowledged records; restore them"
                    .into(),
            );
        }
        let empty = journal.is_empty();
        let is_founded = checkpoint.is_some();
        let from = checkpoint.as_ref().map_or(GroupSeq(1), |c| c.from);
        let image = recover(journal, from).and_then(|image| whole_for(place, image));
        let image = image.map_err(|e| e.to_string())?;
        if let Some(why) = tail_withheld(&read.withheld, &image.findings) {
            return Err(why);
        }
        if lent.is_replicated && image.findings.iter().any(Finding::may_have_been_acknowledged) {
            return Err(END_LOST.into());
        }
        let found = image.findings.iter().filter_map(reach);
        found.for_each(|reach| lent.marks.mark(reach));
        if let Some(name) = &read.orphan
            && !is_founded
            && image.groups.is_empty()
        {
            return Err(journal_lost(name));
        }
        let seen = lent.journal.look(lent.now);
        *lent.journal = match empty {
            true => Journal::create(lent.config),
            false => Journal::resume(&image, lent.config),
        };
        let number = checkpoint.as_ref().map_or(0, |c| c.number);
        let mut rebuilt = rebuild(seen, checkpoint, image, lent.is_replicated)?;
        rebuilt.removals.values_mut().for_each(|removal| removal.compare(&read.names));
        lent.journal.remember(lent.now.mono, rebuilt.wall);
        let checkpointing = Checkpointing::behind(number, current || place.is_some());
        let restored = Box::new(Restored { rebuilt, checkpointing, names: read.names });
        // Files are kept for only one earlier checkpoint. `previous` is older than that if `next`
        // replaces a corrupt `current`, or if a power loss kept only the second of two renames.
        let is_outdated = |file: &Bytes| {
            Checkpoint::decode(file.clone()).is_ok_and(|previous| previous.number + 1 < number)
        };
        let drops_previous = previous && current && place == Some(1)
            || matches!(&contents[2], Some(Ok(file)) if is_outdated(file));
        let believed = place.and_then(|place| {
            let bytes = contents.into_iter().nth(place)??.ok()?;
            Some((&CHECKPOINTS[place], bytes))
        });
        let named = match believed {
            None => [list_stored(&restored), naming(None, next, false)].concat(),
            believed => naming(believed, next, drops_previous),
        };
        if mutant!(B21, named.is_empty(), true) {
            return Ok(Some(restored));
        }
        self.stage = Stage::Naming { todo: named.into(), restored: Some(restored) };
        Ok(self.name_next(lent.out))
    }

    /// The next step of [`naming`], if the one before was done. Never two at once: a rename behind
    /// a sync that fails would make `current` what no later sync writes.
    fn name_next(&mut self, out: &mut Vec<DiskOp>) -> Option<Box<Restored>> {
        let Stage::Naming { todo, restored } = &mut self.stage else { return None };
        match todo.pop_front() {
            Some(kind) => {
                let is_listing = matches!(kind, OpKind::List { .. });
                let step = if is_listing { BootStep::ListedLog } else { BootStep::Named };
                out.push(DiskOp { kind, done: Done::Boot(step) });
                None
            }
            None => restored.take(),
        }
    }
}

impl Reading {
    /// Something was read, or the names of what is read are durable.
    fn take(
        &mut self,
        step: BootStep,
        result: DiskResult,
        lent: &mut Lent<'_>,
    ) -> Result<(), String> {
        match (step, result) {
            (BootStep::Settled, Err(e)) if e.kind != DiskErrorKind::NotFound => {
                return Err(unsettled(&e));
            }
            (BootStep::ReadCheckpoint { place }, Ok(DiskOk::Bytes(bytes))) => {
                self.checkpoints[usize::from(place)] = Some(Ok(bytes));
            }
            (BootStep::ReadJournal { file }, Ok(DiskOk::Bytes(bytes))) => {
                self.journal.push((file, bytes));
            }
            (BootStep::ReadBlock { file, block }, Ok(DiskOk::Bytes(bytes))) => {
                self.blocks.insert((file, block), bytes);
            }
            (_, Ok(_)) => {}
            (_, Err(e)) if is_absent(&e) => {}
            (BootStep::ReadJournal { file }, Err(e)) => {
                lent.notes.push(Note::Warning(format!("{e}: reading it block by block")));
                self.read_blocks(file, lent)?;
            }
            (step, Err(e)) => {
                let why = e.to_string();
                if self.retried == 0 {
                    lent.notes.push(Note::Warning(why.clone()));
                }
                match step {
                    BootStep::ReadBlock { file, block } => {
                        self.withheld.insert((file, block), why);
                    }
                    BootStep::ReadCheckpoint { place } => {
                        self.checkpoints[usize::from(place)] = Some(Err(why));
                    }
                    _ => {}
                }
            }
        }
        self.left -= 1;
        Ok(())
    }

    /// A journal file cannot be read as a whole: the blocks that can be read are worth having.
    fn read_blocks(&mut self, file: u32, lent: &mut Lent<'_>) -> Result<(), String> {
        let count = self.lens[&file].div_ceil(BLOCK_BYTES as u64).max(1);
        if count >= BLOCKS_MAX {
            return Err(format!("journal file {file} cannot be read"));
        }
        let count = count as u32;
        self.left += count;
        lent.marks.mark(Mark::BlockByBlock);
        lent.out.extend((0..count).map(|block| read_block((file, block))));
        Ok(())
    }

    /// Retries the failed blocks, at once while that recovers some and then with backoff: an error
    /// may be transient, and what recovery gives up stays lost. Returns whether a retry is pending.
    fn retry(&mut self, now: Mono, out: &mut Vec<DiskOp>) -> bool {
        if self.withheld.is_empty() {
            return false;
        }
        if self.withheld.len() != self.retried {
            self.read_withheld(out);
            return true;
        }
        self.retry_at = BACKOFF_MS.get(self.backoffs).map(|ms| now.after_ms(*ms));
        self.backoffs += 1;
        self.retry_at.is_some()
    }

    fn read_withheld(&mut self, out: &mut Vec<DiskOp>) {
        self.retried = self.withheld.len();
        self.left = self.retried as u32;
        out.extend(std::mem::take(&mut self.withheld).into_keys().map(read_block));
    }

    /// What was read of the journal, by file. A block that could not be read is full of ones, which
    /// no block of ours ever is: recovery calls it rotten.
    fn journal_files(&mut self) -> Vec<(u32, Bytes)> {
        let mut files = std::mem::take(&mut self.journal);
        for (file, len) in &self.lens {
            let mut read = self.blocks.range((*file, 0)..=(*file, u32::MAX)).peekable();
            if read.peek().is_none() {
                continue;
            }
            let mut bytes = vec![0xff; *len as usize];
            for ((_, block), read) in read {
                let at = *block as usize * BLOCK_BYTES;
                bytes[at..at + read.len()].copy_from_slice(read);
            }
            files.push((*file, Bytes::from(bytes)));
        }
        files.sort_unstable_by_key(|(file, _)| *file);
        files
    }
}

fn read_block((file, block): (u32, u32)) -> DiskOp {
    let (at, len) = (u64::from(block) * BLOCK_BYTES as u64, BLOCK_BYTES as u64);
    let kind = OpKind::Read { file: FileName::Journal(file), at, len };
    DiskOp { kind, done: Done::Boot(BootStep::ReadBlock { file, block }) }
}

/// Whether a read failed because nothing is there, which is an answer.
fn is_absent(error: &DiskError) -> bool {
    verdict(Purpose::BootRead, error.kind) == Verdict::Absent
}

/// Why recovery ends with a write, sync or deletion that failed. An outdated checkpoint that stays
/// could be believed later, although its segments are gone.
fn unsettled(error: &DiskError) -> String {
    format!(
        "{error}: cannot sync the recovered data; check the disk for free space and errors, and the \
         permissions of the data directory, then restart"
    )
}

/// Whether the journal still holds all that the checkpoint at this place among
/// [`checkpoint::NAMES`] needs. What a newer one made free may have been written over, in any order
/// and in part: then a group that an older one needs is not damaged, as it looks, but used up, and
/// what it held is in segments that are not believed.
pub(super) fn whole_for(
    place: Option<usize>,
    image: JournalImage,
) -> Result<JournalImage, JournalError> {
    let faulty = image.findings.iter().find_map(|finding| match finding {
        Finding::Faulty { seq, .. } => Some(*seq),
        _ => None,
    });
    match faulty.filter(|_| place.is_some_and(|place| place > 0)) {
        Some(seq) => Err(JournalError::UsedUp { seq }),
        None => Ok(image),
    }
}

/// What the disk has to do before segments are cut to what the checkpoint with this name and
/// content says: it becomes `current`, durably, so that what was passed over cannot be believed
/// later, and a `next` is no more.
fn naming(
    believed: Option<(&FileName, Bytes)>,
    has_next: bool,
    drops_previous: bool,
) -> Vec<OpKind> {
    let (current, next) = (FileName::Checkpoint, FileName::CheckpointNext);
    let keeps_next = believed.as_ref().is_some_and(|(name, _)| **name == next);
    let mut ops = Vec::new();
    let renamed = believed.filter(|(name, _)| **name != current);
    if let Some((name, bytes)) = renamed.clone() {
        let data = Data::Slices(SmallVec::from_iter([bytes]));
        ops.push(OpKind::Write { file: name.clone(), at: 0, data, sync: true });
    }
    if drops_previous {
        ops.push(OpKind::Unlink { file: FileName::CheckpointPrevious });
    }
    if let Some((name, _)) = renamed {
        if drops_previous {
            ops.push(OpKind::SyncDir { dir: DirName::Checkpoint });
        }
        ops.push(OpKind::Rename { from: name.clone(), to: current });
    }
    if has_next && !keeps_next {
        ops.push(OpKind::Unlink { file: next });
    }
    if !ops.is_empty() {
        ops.push(OpKind::SyncDir { dir: DirName::Checkpoint });
    }
    ops
}

/// Lists the directories of the logs with records that the journal only refers to.
fn list_stored(restored: &Restored) -> Vec<OpKind> {
    let Rebuilt { recovered, logs, .. } = &restored.rebuilt;
    let stored = recovered.replay.iter().filter(|it| matches!(it.what, Replayed::Stored { .. }));
    let ids: BTreeSet<_> = stored.map(|it| it.log).collect();
    let logs = ids.iter().filter_map(|id| logs.get(id));
    logs.map(|log| OpKind::List { dir: DirName::Log(log.dir.clone()) }).collect()
}

/// Only checkpointed segments are rewritten, and only a checkpoint names the result. Without one,
/// the sweep would delete it.
fn is_rewritten(entry: &DirEntry) -> bool {
    matches!(LogFile::parse(&entry.name), Some(LogFile::Segment(name)) if name.round() > 0)
}

const CHECKPOINT_LOST: &str = "checkpoint/ has no checkpoint, and recovery from the journal alone \
    would delete compacted segments: put the missing files back, or restore the data directory \
    from a backup";

/// Why recovery must not go on with the journal files that could be read, if it must not: of
/// another one the disk gave not a single block. Bad blocks cost what is in them; a disk that gives
/// nothing says nothing of what there is, and where the journal ends, and the groups in that file
/// would be missed without a word.
fn journal_withheld(
    withheld: &BTreeMap<(u32, u32), String>,
    blocks: &BTreeMap<(u32, u32), Bytes>,
) -> Option<String> {
    let is_lost = |file| blocks.range((file, 0)..=(file, u32::MAX)).next().is_none();
    let ((file, _), why) = withheld.iter().find(|((file, _), _)| is_lost(*file))?;
    let path = FileName::Journal(*file).path();
    Some(format!(
        "{path} is entirely unreadable ({why}) and may hold acknowledged records: check the disk \
         for errors and restart; if {path} is permanently lost, restore journal/ and checkpoint/ \
         from a backup"
    ))
}

/// The mark of what recovery found.
fn reach(finding: &Finding) -> Option<Mark> {
    match finding {
        Finding::Cut { damage, .. } if damage.rotten > 0 => Some(Mark::RottenTailCut),
        Finding::Cut { .. } => Some(Mark::TailCut),
        Finding::Faulty { .. } => Some(Mark::GroupLost),
        // No fault strikes a header: it names no group of which a later one could say that it was
        // durable.
        Finding::Header { .. } | Finding::Short { .. } => None,
    }
}

/// Why recovery must not cut the last group of the journal, if it must not: of its blocks the disk
/// did not give one. Nothing proves that it was durable, and nothing that it was not; and where
/// bytes that are wrong stay wrong, what cannot be read now may be read later.
fn tail_withheld(withheld: &BTreeMap<(u32, u32), String>, findings: &[Finding]) -> Option<String> {
    let mut cuts = findings.iter().filter_map(|finding| match *finding {
        Finding::Cut { at: (file, first), damage: d, .. } => {
            let behind = first + d.new + d.old + d.torn + d.rotten;
            withheld.range((file, first)..(file, behind)).next()
        }
        _ => None,
    });
    let ((file, block), why) = cuts.next()?;
    let (path, at) = (FileName::Journal(*file).path(), u64::from(*block) * BLOCK_BYTES as u64);
    Some(format!(
        "{path} cannot be read at {at} ({why}), which may hold the last acknowledged commit batch: \
         check the disk for errors and restart; if these bytes are permanently lost and you accept \
         losing that batch, write {BLOCK_BYTES} zeroes there"
    ))
}

/// A directory among those of a data directory that is, or was, a log's: `<topic>-<partition>`, or
/// one that is being deleted.
pub(super) fn orphan(root: &[DirEntry]) -> Option<String> {
    let is_partition = |name: &str| {
        let partition = name.rsplit_once('-').filter(|(topic, _)| !topic.is_empty());
        let digits = |s: &str| !s.is_empty() && s.bytes().all(|b| b.is_ascii_digit());
        partition.is_some_and(|(_, p)| digits(p))
    };
    let is_logs = |name: &str| match LogDir::parse_deleted(name) {
        // Only a shortened name has lost its partition number.
        Some(LogDir { name: former, log }) => {
            name.len() == NAME_MAX || is_partition(former.trim_end_matches(&format!(".{}", log.0)))
        }
        None => is_partition(name),
    };
    // A new volume may have hidden directories such as `.Trash-1000`.
    let mut dirs = root.iter().filter(|e| e.is_dir && !e.name.starts_with('.'));
    dirs.find(|e| is_logs(&e.name)).map(|e| e.name.clone())
}

/// Why a directory without a journal is not taken for a new one.
pub(super) fn journal_lost(orphan: &str) -> String {
    format!(
        "the partition directory {orphan} exists, but the journal is empty: the files in journal/ \
         were removed or overwritten, and acknowledged records with them. Restore journal/ and \
         checkpoint/ from a backup; to discard the data and start empty instead, move {orphan} and \
         the other partition directories away"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_names_of_logs_show_a_lost_journal() {
        let long = format!("{}.17-delete", "a".repeat(245));
        let ours = ["orders-0", "orders-0.17-delete", "Orders-0.17.17-delete", &long];
        let foreign = ["photos.2024-delete", "lost+found", ".Trash-1000"];
        for name in ours.into_iter().chain(foreign) {
            let entry = DirEntry { name: name.into(), is_dir: true, len: 0 };
            assert_eq!(orphan(&[entry]).is_some(), ours.contains(&name), "{name}");
        }
    }
}
