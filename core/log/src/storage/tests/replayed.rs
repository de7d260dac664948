//! Frames behind a checkpoint, put together by hand: what becomes of its logs, and what no journal
//! of ours can say.

use super::*;
use crate::checkpoint::{Checkpoint, SavedLog};
use crate::clean::CleanPoint;
use crate::journal::{Finding, Frame, FrameKind, Group, Identity, JournalImage, Stored};
use crate::segment::Segment;
use crate::span::Spans;
use crate::storage::notes::Replayed;
use crate::storage::replay::{Rebuilt, rebuild};
use crate::{Lsn, Wall};

/// A log with records.
const LOG: LogId = LogId(1);
/// A log that was deleted.
const GONE: LogId = LogId(2);

/// What is found behind a checkpoint that ends in the third group.
struct Found {
    checkpoint: Checkpoint,
    groups: Vec<Vec<Frame>>,
    findings: Vec<Finding>,
}

impl Found {
    /// [`LOG`] has a segment with the offsets 0 to 3 and starts at 2.
    fn new(skip: u32, groups: &[&[Frame]]) -> Found {
        let segment = Segment { next: Offset(4), bytes: 400, ..Segment::new(Offset(0), Wall(5)) };
        let checkpoint = Checkpoint {
            number: 1,
            boot: 1,
            from: GroupSeq(3),
            skip,
            rolls: true,
            logs: vec![saved(LOG, Offset(2), Offset(4), vec![segment])],
            removals: vec![dir("gone-0", GONE.0)],
            sections: vec![],
        };
        let groups = groups.iter().map(|frames| frames.to_vec()).collect();
        Found { checkpoint, groups, findings: vec![] }
    }

    /// The journal is of a program that did not say where segments begin.
    fn old(mut self) -> Found {
        self.checkpoint.rolls = false;
        self
    }

    /// This group is damaged, and of it this is lost.
    fn damaged(mut self, seq: u64, lost: Vec<Identity>) -> Found {
        let (seq, lsn, at, damage) = (GroupSeq(seq), Lsn(0), None, Default::default());
        self.findings.push(Finding::Faulty { seq, lsn, at, damage, lost, unknown: false });
        self
    }

    fn rebuild(self) -> Result<Rebuilt, String> {
        let seqs = (self.checkpoint.from.0..).map(GroupSeq);
        let group = |(seq, frames)| Group { seq, lsn: Lsn(0), wall: None, frames };
        let image = JournalImage {
            from: self.checkpoint.from,
            groups: seqs.zip(self.groups).map(group).collect(),
            wall_before: None,
            findings: self.findings,
            next_seq: GroupSeq(9),
            next_lsn: Lsn(0),
            next_lap: 2,
            tail: None,
            files: vec![],
            echo: Default::default(),
        };
        rebuild(Wall(9), Some(self.checkpoint), image, false)
    }
}

fn saved(log: LogId, start: Offset, end: Offset, segments: Vec<Segment>) -> SavedLog {
    SavedLog {
        dir: dir("orders-0", log.0),
        topic_id: [1; 16],
        partition: 0,
        made: true,
        closed: false,
        start,
        end,
        config: LogConfig::default(),
        hard_state: Bytes::new(),
        faulty: Spans::default(),
        clean: CleanPoint::default(),
        round: 0,
        replaced: vec![],
        segments,
        last_block: Bytes::new(),
    }
}

fn append(log: LogId, base: u64, count: u32) -> Frame {
    let batch = batch(Offset(base), count, 10, 1000);
    let (last, crc) = (Offset(base + u64::from(count) - 1), batch.crc());
    Frame::Append { log, epoch: Epoch(1), base: Offset(base), last, crc, bytes: batch.into_bytes() }
}

/// The same batch, which went straight to its segment.
fn stored(log: LogId, base: u64, count: u32) -> Frame {
    let Frame::Append { epoch, base, last, bytes, .. } = append(log, base, count) else {
        unreachable!("it is an append")
    };
    let stored = Stored::new(Offset(0), 400, &bytes, 10);
    Frame::Stored { log, epoch, base, last, stored }
}

fn create(log: LogId) -> Frame {
    Frame::LogCreate { dir: dir("new-0", log.0), topic_id: [2; 16], partition: 0 }
}

fn state(log: LogId, byte: u8) -> Frame {
    Frame::HardState { log, state: Bytes::from(vec![0, 0, byte]) }
}

fn lost(kind: FrameKind, base: u64, last: u64) -> Identity {
    Identity { kind, at: 0, log: LOG, epoch: Epoch(1), base, last, crc: 0 }
}

/// Where the segments of a log begin.
fn bases(rebuilt: &Rebuilt) -> Vec<u64> {
    rebuilt.logs[&LOG].segments.iter().map(|s| s.base.0).collect()
}

#[test]
fn what_does_not_fit_its_log_is_refused() {
    let (start, to) = (Offset(5), Offset(1));
    let cases = [
        (append(LOG, 3, 1), "ends at 4 but continues at 3"),
        (append(LOG, 5, 1), "ends at 4 but continues at 5"),
        (stored(LOG, 3, 1), "ends at 4 but continues at 3"),
        (stored(LOG, 5, 1), "ends at 4 but continues at 5"),
        (Frame::Truncate { log: LOG, to }, "spans 2..4 but was truncated to 1"),
        (Frame::Truncate { log: LOG, to: start }, "spans 2..4 but was truncated to 5"),
        (Frame::LogStart { log: LOG, start }, "ends at 4 and starts at 5"),
        (create(LOG), "was created twice"),
        (create(GONE), "was created twice"),
        (state(GONE, 1), "is unknown"),
        (Frame::LogDelete { log: GONE }, "does not exist"),
    ];
    for (frame, why) in cases {
        let (seen, frames) = ([state(LOG, 1)], [frame]);
        let founds = [
            // The checkpoint saw none of it, though the group is damaged.
            Found::new(0, &[&frames]).damaged(3, vec![]),
            Found::new(1, &[&[&seen[..], &frames].concat()]),
            Found::new(1, &[&seen, &frames]).damaged(3, vec![]),
            Found::new(1, &[&seen, &frames]).damaged(4, vec![]),
        ];
        for (i, found) in founds.into_iter().enumerate() {
            let refused = found.rebuild().expect_err(why);
            assert!(refused.contains(why), "{i}: {refused}, not {why}");
        }
    }
}

#[test]
fn a_log_may_be_cut_anywhere_between_its_start_and_its_end() {
    for to in 2..=4 {
        let cut = Frame::Truncate { log: LOG, to: Offset(to) };
        let rebuilt = Found::new(0, &[&[cut]]).rebuild().expect("it fits");
        assert_eq!(rebuilt.logs[&LOG].end, Offset(to));
    }
}

#[test]
fn what_the_checkpoint_saw_is_told_to_nobody_again() {
    let frames = [state(LOG, 1), state(LOG, 2), append(LOG, 4, 1)];
    // That a later group is damaged says nothing of the first one.
    let found = Found::new(1, &[&frames, &[append(LOG, 5, 1)]]).damaged(4, vec![]);
    let rebuilt = found.rebuild().expect("all fits");
    let told: Vec<_> = rebuilt.recovered.replay.iter().map(|replay| &replay.what).collect();
    let [Replayed::HardState(state), Replayed::Batch { .. }, Replayed::Batch { .. }] = &told[..]
    else {
        panic!("{told:?}");
    };
    assert_eq!(state[..], [0, 0, 2]);
    assert_eq!(rebuilt.recovered.groups, 2);
}

#[test]
fn of_a_damaged_group_what_the_checkpoint_saw_is_known_by_what_it_says() {
    for next in [append(LOG, 4, 1), stored(LOG, 4, 1)] {
        let seen =
            [create(LOG), create(GONE), state(GONE, 1), append(LOG, 2, 2), stored(LOG, 3, 1)];
        let frames = [&seen[..], &[next]].concat();
        let found = Found::new(5, &[&frames]).damaged(3, vec![]);
        let rebuilt = found.rebuild().expect("it was seen");
        assert_eq!(rebuilt.logs[&LOG].end, Offset(5), "what was not seen is there");
        assert_eq!(rebuilt.recovered.replay.len(), 1);
    }
}

/// Nothing of the group can be read. The echo in the next one names several appends of a log as
/// one, so that there are fewer frames than the checkpoint saw.
#[test]
fn lost_appends_that_the_checkpoint_saw_in_part_are_lost_from_its_end_on() {
    let mark = Frame::FaultyMark { log: LOG, epoch: Epoch(0), from: Offset(2), to: Offset(6) };
    let found = Found::new(2, &[&[mark]]).damaged(3, vec![lost(FrameKind::Append, 2, 5)]);
    let rebuilt = found.rebuild().expect("all is named");
    let log = &rebuilt.logs[&LOG];
    assert_eq!(log.end, Offset(6), "no offset is given out again");
    let faulty: Vec<_> = log.faulty.iter().map(|s| (s.from.0, s.to.0)).collect();
    assert_eq!(faulty, [(4, 6)]);
    assert_eq!(rebuilt.marks[&LOG], log.faulty);
}

#[test]
fn lost_metadata_refuses_the_start_unless_later_groups_make_it_needless() {
    let id = LogId::METADATA;
    let mark = Frame::FaultyMark { log: id, epoch: Epoch(0), from: Offset(0), to: Offset(2) };
    let start = Frame::LogStart { log: id, start: Offset(2) };
    let with = |frames: &[Frame]| {
        let mut found = Found::new(0, &[frames]);
        found.checkpoint.logs.insert(0, saved(id, Offset(0), Offset(0), vec![]));
        found.rebuild().map(|rebuilt| rebuilt.logs[&id].start)
    };
    let refused = with(std::slice::from_ref(&mark)).expect_err("nobody knows which logs there are");
    assert!(refused.contains("metadata"), "{refused}");
    assert_eq!(with(&[mark, start]), Ok(Offset(2)));
}

/// The files of a segment that ends where its log starts may be gone, so nothing may continue it.
/// An old journal does not say where the next one begins.
#[test]
fn in_an_old_journal_nothing_continues_a_segment_that_was_emptied() {
    let start = |at| Frame::LogStart { log: LOG, start: Offset(at) };
    let next = append(LOG, 4, 1);
    let began = |found: Found| {
        let rebuilt = found.rebuild().expect("all fits");
        (bases(&rebuilt), rebuilt.logs[&LOG].vague)
    };
    let vague = Some(u64::MAX);
    assert_eq!(began(Found::new(0, &[&[start(4), next.clone()]]).old()), (vec![4], vague));
    assert_eq!(began(Found::new(0, &[&[next.clone(), start(4)]]).old()), (vec![4], vague));
    assert_eq!(began(Found::new(0, &[&[start(3), next.clone()]]).old()), (vec![0], vague));
    // A newer one says it.
    let roll = Frame::Roll { log: LOG, base: Offset(4) };
    assert_eq!(began(Found::new(0, &[&[start(4), next.clone()]])), (vec![0], None));
    assert_eq!(began(Found::new(0, &[&[start(4), roll, next.clone()]])), (vec![4], None));
    let boot = |rolls| Frame::Boot { boot: 2, rolls };
    assert_eq!(began(Found::new(0, &[&[boot(true), next.clone()]]).old()), (vec![0], None));
    assert_eq!(began(Found::new(0, &[&[boot(false), next]])), (vec![0], None));
}

#[test]
fn in_an_old_journal_a_log_that_the_checkpoint_does_not_know_is_treated_alike() {
    let id = LogId(3);
    let start = Frame::LogStart { log: id, start: Offset(4) };
    let frames = [create(id), append(id, 0, 4), start, append(id, 4, 1)];
    let rebuilt = Found::new(0, &[&frames]).old().rebuild().expect("all fits");
    let bases: Vec<_> = rebuilt.logs[&id].segments.iter().map(|s| s.base.0).collect();
    assert_eq!(bases, [4]);
}
