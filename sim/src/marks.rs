//! Marks: rare states that a run reached. A mark that stays at zero over many seeds says that the swarm does not go where
//! it should.

use sordini_core::seam::Fact;
use sordini_log::Offset;
use sordini_log::disk::{FileName, LogFile, OpKind};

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
            Fact::Recovered { groups, .. } => self.count(Mark::Replayed, *groups > 0),
            Fact::ReadOnly(true) => self.count(Mark::ReadOnly, true),
            Fact::Fatal(_) => self.count(Mark::Ended, true),
            Fact::Faulty { .. } => self.count(Mark::MarkedFaulty, true),
            _ => {}
        }
    }
}
