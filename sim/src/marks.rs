//! Marks: rare states that a run reached. A mark that stays at zero over many seeds says that the swarm does not go where
//! it should.

use sordini_core::seam::Fact;
use sordini_log::Offset;
use sordini_log::disk::{FileName, LogFile, OpKind};
use sordini_marks::{MARKS as CORE_MARKS, MarkCounts};

macro_rules! marks {
    ($($name:ident $about:literal;)*) => {
        /// A rare state.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Mark {
            $(#[doc = $about] $name,)*
        }

        /// Every mark with what it stands for.
        pub const MARKS: &[(Mark, &str)] = &[$((Mark::$name, $about),)*];
    };
}

marks! {
    CrashInRecovery "a crash during recovery";
    CrashMidOperation "a crash in the middle of a disk operation";
    Replayed "recovery replayed commit batches";
    JournalGrew "an additional journal file was created";
    Checkpointed "a checkpoint was completed";
    SegmentSynced "a segment was synced";
    SegmentRolled "a segment was rolled";
    SegmentDropped "a segment was removed";
    DirRemoved "the directory of a deleted log was removed";
    ColdRead "a fetch was served from a segment file";
    Located "a cold fetch was located by its index";
    ReadOff "the broker paused reading from a connection";
    ReadOnly "the disk was too full for writes";
    Ended "the broker exited after a disk error";
    MarkedFaulty "an offset range was marked corrupt";
    TailLost "a crash lost records that were acknowledged before their sync";
    Refused "a node permanently refused to start on a corrupt disk";
    Recovered "a recovery was completed";
    Elected "a replica became the leader";
    Deposed "a leadership ended";
    ReplicaCreated "a replica was created";
    ReplicaDeleted "a replica was deleted";
}

/// How often each was reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Marks([u64; MARKS.len()]);

impl Marks {
    /// Counts one if `reached`.
    pub fn count(&mut self, mark: Mark, reached: bool) {
        self.0[mark as usize] += u64::from(reached);
    }

    /// How often.
    pub fn of(&self, mark: Mark) -> u64 {
        self.0[mark as usize]
    }

    /// Adds those of another run.
    pub fn add(&mut self, other: &Marks) {
        self.0.iter_mut().zip(other.0).for_each(|(mine, theirs)| *mine += theirs);
    }

    /// Looks at a disk operation.
    pub fn see_op(&mut self, kind: &OpKind) {
        let mark = match kind {
            OpKind::Create { file: FileName::Journal(n), .. } if *n > 1 => Mark::JournalGrew,
            OpKind::Rename { to: FileName::Checkpoint, .. } => Mark::Checkpointed,
            OpKind::Sync { file: FileName::Log(_, LogFile::Segment(name)) } => {
                self.count(Mark::SegmentRolled, name.base() > Offset(0));
                Mark::SegmentSynced
            }
            OpKind::Unlink { file: FileName::Log(_, LogFile::Segment(_)) } => Mark::SegmentDropped,
            OpKind::RemoveDir { .. } => Mark::DirRemoved,
            OpKind::Find { .. } => Mark::Located,
            _ => return,
        };
        self.count(mark, true);
    }

    /// Looks at a fact.
    pub fn see_fact(&mut self, fact: &Fact) {
        match fact {
            Fact::Recovered { groups, .. } => {
                self.count(Mark::Recovered, true);
                self.count(Mark::Replayed, *groups > 0);
            }
            Fact::Leads { epoch: Some(_), .. } => self.count(Mark::Elected, true),
            Fact::Leads { epoch: None, .. } => self.count(Mark::Deposed, true),
            Fact::PartitionCreated { .. } => self.count(Mark::ReplicaCreated, true),
            Fact::PartitionDeleted { .. } => self.count(Mark::ReplicaDeleted, true),
            Fact::ReadOnly(true) => self.count(Mark::ReadOnly, true),
            Fact::Fatal(_) => self.count(Mark::Ended, true),
            Fact::Faulty { .. } => self.count(Mark::MarkedFaulty, true),
            _ => {}
        }
    }
}

/// Some marks, of the simulator and of the core.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MarkSet(u128);

const _: () = assert!(MARKS.len() + CORE_MARKS.len() <= u128::BITS as usize);

/// Marks that are reached outside a node's turn, or as its process ends.
const NO_TRIGGERS: &[Mark] = &[
    Mark::ColdRead,
    Mark::CrashInRecovery,
    Mark::CrashMidOperation,
    Mark::Ended,
    Mark::Refused,
    Mark::TailLost,
];

impl MarkSet {
    /// The name and the bit of each mark that can trigger a fault.
    fn all() -> impl Iterator<Item = (String, usize)> {
        let own = MARKS.iter().filter(|(mark, _)| !NO_TRIGGERS.contains(mark));
        let core = CORE_MARKS.iter().map(|(m, _)| (format!("{m:?}"), MARKS.len() + *m as usize));
        own.map(|(mark, _)| (format!("{mark:?}"), *mark as usize)).chain(core)
    }

    /// The names that [`MarkSet::parse`] accepts.
    pub fn names() -> Vec<String> {
        MarkSet::all().map(|(name, _)| name).collect()
    }

    /// Parses names that are separated by spaces; `None` if one is unknown, or there is none.
    pub fn parse(names: &str) -> Option<MarkSet> {
        let bit = |name| MarkSet::all().find(|(known, _)| known == name).map(|(_, bit)| 1 << bit);
        let bits = names.split_whitespace().try_fold(0, |bits, name| Some(bits | bit(name)?))?;
        (bits > 0).then_some(MarkSet(bits))
    }

    /// The simulator's marks whose counts have changed.
    pub fn between(before: &Marks, after: &Marks) -> MarkSet {
        if before == after {
            return MarkSet(0);
        }
        let changed = (0..MARKS.len()).filter(|n| before.0[*n] != after.0[*n]);
        MarkSet(changed.fold(0, |bits, n| bits | 1 << n))
    }

    /// These, and the core's marks whose counts have changed.
    pub fn with_core(self, before: &MarkCounts, after: &MarkCounts) -> MarkSet {
        let changed = CORE_MARKS.iter().filter(|(mark, _)| before.of(*mark) != after.of(*mark));
        MarkSet(changed.fold(self.0, |bits, (mark, _)| bits | 1 << (MARKS.len() + *mark as usize)))
    }

    /// Whether they have a mark in common.
    pub fn overlaps(self, other: MarkSet) -> bool {
        self.0 & other.0 != 0
    }
}
