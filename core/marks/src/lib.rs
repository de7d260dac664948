//! Marks: places in the core that few runs come to, and how often one did.
//!
//! A swarm that never gets to such a place has tested nothing there, however long it ran. So each has a name here, is counted where it
//! is, and a night names those that were never reached.
//!
//! The counters are a field of whoever has the state, like everything else in the core: a mark belongs to one machine, is forked with
//! it, and needs no static. They are in every build, since what they cost is an addition where hardly anybody comes. Nothing
//! may ever depend on them, and nothing can: outside of tests they are read by who owns the machine.
//!
//! This is a crate of its own and knows nothing, so that every pure crate can count in the same table.

macro_rules! table {
    ($($name:ident $about:literal;)*) => {
        /// A rare state.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Mark {
            $(#[doc = $about] $name,)*
        }

        /// Every one, with what it stands for.
        pub const MARKS: &[(Mark, &str)] = &[$((Mark::$name, $about),)*];
    };
}

table! {
    RingWrapped "the journal went round its ring";
    GroupQueued "a full group waited behind the one under way";
    GroupRefused "a full disk did not take a group";
    HeaderRewritten "a start made the last group's file durable before it wrote behind it";
    TailCut "recovery cut a group whose sync never returned";
    RottenTailCut "recovery cut a group that may have been acknowledged, and said so";
    GroupLost "recovery found a group damaged that had been durable";
    BlockByBlock "a journal file was read block by block";
    OlderCheckpoint "a start did without the newest checkpoint";
    StartRefused "recovery gave up, and said why";
    RemovalResumed "a start went on removing a deleted log";
    StateGiven "a replica went on with what records amount to that its leader had let go";
    ChangeResumed "a start did what was left of a change of the metadata that a crash cut short";
    SegmentRefused "a full disk did not take a piece of a segment";
    OwnerLost "a directory did not say any more whose it is, and does again";
    BatchSplit "a piece of a segment ended with a block, inside a batch";
    WentStraight "a large batch went to its segment before the journal was told of it";
    SegmentMended "a start wrote the last bytes of a batch to its segment, which only the journal had";
    PieceOutlived "a piece of a segment was done after its log was gone";
    CacheTrimmed "a batch left the cache";
    CacheHeld "a batch had to stay in a full cache, since its segment lacked it";
    BacklogFull "there was no room for more until segments had caught up, or the ring was emptied";
    ClockDoubted "a step of the wall clock was not believed";
    AnswerExpired "an answer waited for a sync too long, and left without";
    RequestStalled "a request waited for room";
    DuplicateKnown "a batch that came twice was known";
    GapRefused "a batch behind a gap in its producer's sequences was refused";
    ZombieFenced "a batch of an old producer epoch was refused";
    BatchRefused "a batch broke a rule of its topic";
    Recompressed "a batch was compressed anew";
    SegmentsExpired "retention let a log start later";
    AbortedFiled "a file beside a segment has its aborted transactions";
    AbortedRebuilt "such a file could not be read, and was made again from the records";
    FetchExpired "a fetch waited as long as it wanted";
    SuspicionOutlived "a second look at damage came back after its log had changed";
    WriteRefused "a produce was refused on a full disk";
    BatchAway "a worker looked at a batch";
    BatchQueued "a batch waited behind one that a worker had";
    WorkOutlived "a worker was done with a batch after its log was gone";
    MessageAstray "a message between coordinators and partitions was lost, late or came twice";
    WorkOutdated "a topic got other settings while a worker had its batch";
    WorkersBusy "a request waited until workers had less to do";
    Compacted "what a cleaning has left of a log took the place of its segments";
    Mended "records that a disk had lost came back from another node";
    CleaningGivenUp "a cleaning was given up";
    LogRested "a log whose followers have everything fell silent";
    LogWoken "a log that was silent woke, because a node came or went";
    LeaderResigned "a leader stepped down and asked a follower to take over";
    TransferTimedOut "a leadership transfer was given up";
    HardStateLost "a node started though the hard state of a replica was unreadable";
}

/// How often each was reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MarkCounts([u64; MARKS.len()]);

impl Default for MarkCounts {
    fn default() -> MarkCounts {
        MarkCounts([0; MARKS.len()])
    }
}

impl MarkCounts {
    /// Somebody came here.
    pub fn mark(&mut self, reach: Mark) {
        self.0[reach as usize] += 1;
    }

    /// Somebody came here, if so.
    pub fn mark_if(&mut self, reach: Mark, marks: bool) {
        self.0[reach as usize] += u64::from(marks);
    }

    /// How often.
    pub fn of(&self, reach: Mark) -> u64 {
        self.0[reach as usize]
    }

    /// Adds those of another machine.
    pub fn add(&mut self, other: &MarkCounts) {
        self.0.iter_mut().zip(other.0).for_each(|(mine, theirs)| *mine += theirs);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_marked_is_counted_under_its_own_name() {
        let mut one = MarkCounts::default();
        one.mark(Mark::TailCut);
        one.mark_if(Mark::GroupLost, false);
        let mut two = one.clone();
        two.mark_if(Mark::TailCut, true);
        two.add(&one);
        assert_eq!((two.of(Mark::TailCut), two.of(Mark::GroupLost)), (3, 0));
        assert!(MARKS.iter().enumerate().all(|(n, (reach, _))| *reach as usize == n));
    }
}
