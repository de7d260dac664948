//! Journals that no crash leaves: files that were put together from several, and more than one
//! group that is gone.

use super::rig::{Platter, Rig, append, recovered, small};
use crate::GroupSeq;
use crate::disk::{BLOCK_BYTES, Block};
use crate::journal::block::{self, Found, Head};
use crate::journal::frame::Frame;
use crate::journal::group::ECHO_MAX;
use crate::journal::{Finding, JournalConfig, JournalError};

/// A journal whose groups have so many blocks, all in its first file.
fn groups(blocks: &[usize]) -> Rig {
    let mut rig = Rig::new(small());
    for (base, blocks) in blocks.iter().enumerate() {
        rig.group([append(1, base as u64, base as u64, blocks * 3700 - 2000)]);
    }
    rig
}

fn copy(from: &Platter, to: &mut Platter, at: usize) {
    let range = at * BLOCK_BYTES..(at + 1) * BLOCK_BYTES;
    to.get_mut(&1).expect("made")[range.clone()].copy_from_slice(&from[&1][range]);
}

fn clear(platter: &mut Platter, at: usize) {
    platter.get_mut(&1).expect("made")[at * BLOCK_BYTES..(at + 1) * BLOCK_BYTES].fill(0);
}

fn refused(platter: &Platter, from: u64) -> String {
    recovered(platter, GroupSeq(from)).expect_err("no crash does this").to_string()
}

#[test]
fn a_group_follows_the_one_before_it_without_a_gap() {
    let (short, long) = (groups(&[1, 1, 1]), groups(&[1, 2, 1]));
    // The third group of another journal, a block further on than ours would be.
    let mut platter = short.platter.clone();
    clear(&mut platter, 3);
    copy(&long.platter, &mut platter, 4);
    for from in [1, 2, 3] {
        assert!(refused(&platter, from).contains("does not follow commit batch 2"), "from {from}");
    }
    // And one that begins before the one before it ends.
    let mut platter = long.platter.clone();
    clear(&mut platter, 4);
    copy(&short.platter, &mut platter, 3);
    assert!(refused(&platter, 1).contains("does not follow commit batch 2"));
}

#[test]
fn a_later_group_is_never_of_an_earlier_life() {
    let first = groups(&[1, 1]);
    let mut torn = groups(&[2]).platter;
    clear(&mut torn, 2);
    let image = recovered(&torn, GroupSeq(1)).expect("one group is in flight");
    let mut second = Rig::boot(small(), torn, &image);
    second.group([append(1, 0, 0, 1700)]);
    copy(&first.platter, &mut second.platter, 2);
    assert!(refused(&second.platter, 1).contains("does not follow commit batch 1"));
}

/// The disk has lost the write that replaced a torn group, whichever block of that one was left.
#[test]
fn a_cut_group_does_not_return_when_its_replacement_is_lost() {
    for (blocks, missing) in [1, 2, 3].into_iter().flat_map(|blocks| [(blocks, 1), (blocks, 2)]) {
        let mut first = groups(&[]);
        first.group([append(1, 0, 0, 4100), append(2, 0, 0, 100)]);
        let mut torn = first.platter;
        clear(&mut torn, missing);
        let image = recovered(&torn, GroupSeq(1)).expect("one group is in flight");
        let mut second = Rig::boot(small(), torn.clone(), &image);
        second.group([append(3, 0, 4, blocks * 3700 - 2000)]);
        second.group([append(3, 5, 5, 100)]);
        (1..=blocks).for_each(|at| copy(&torn, &mut second.platter, at));

        let image = recovered(&second.platter, GroupSeq(1)).expect("one group is lost");
        let [Frame::FaultyMark { log, from, to, .. }] = image.groups[0].frames[..] else {
            panic!("{blocks} blocks over a group without block {missing}: {:?}", image.findings);
        };
        assert_eq!((log.0, from.0, to.0), (3, 0, 5));
        assert_eq!(image.groups[1].frames, second.groups[&GroupSeq(2)]);
    }
}

/// The same, with more frames in the lost group than an echo can name.
#[test]
fn a_cut_group_does_not_return_when_the_echo_of_its_replacement_is_incomplete() {
    let config = || JournalConfig {
        bytes: 64 * BLOCK_BYTES as u64,
        file_bytes: 16 * BLOCK_BYTES as u64,
        first_file_bytes: 16 * BLOCK_BYTES as u64,
        group_bytes_max: 8 * BLOCK_BYTES as u64,
        ..small()
    };
    let mut first = Rig::new(config());
    first.group([append(1, 0, 0, 13_000), append(2, 0, 0, 100)]);
    let mut torn = first.platter;
    clear(&mut torn, 1);
    let image = recovered(&torn, GroupSeq(1)).expect("one group is in flight");
    let mut second = Rig::boot(config(), torn.clone(), &image);
    second.group((0..=ECHO_MAX as u64).map(|n| append(3 + n, 0, 0, 61)));
    second.group([append(3, 1, 1, 100)]);
    (1..=4).for_each(|at| copy(&torn, &mut second.platter, at));

    let image = recovered(&second.platter, GroupSeq(1)).expect("one group is lost");
    let is_mark = |frame: &Frame| matches!(frame, Frame::FaultyMark { log, .. } if log.0 >= 3);
    let frames = &image.groups[0].frames;
    assert!(frames.len() == ECHO_MAX && frames.iter().all(is_mark), "{frames:?}");
}

#[test]
fn one_group_in_two_places_is_refused() {
    let mut platter = groups(&[1, 1]).platter;
    copy(&groups(&[2, 1]).platter, &mut platter, 3);
    assert!(refused(&platter, 1).contains("was written twice"));
}

#[test]
fn where_two_groups_are_gone_there_must_have_been_room_for_them() {
    let mut platter = groups(&[1, 1, 1, 1]).platter;
    clear(&mut platter, 2);
    clear(&mut platter, 3);
    let image = recovered(&platter, GroupSeq(1)).expect("they were durable");
    let lost = |f: &Finding| matches!(f, Finding::Faulty { seq: GroupSeq(2 | 3), .. });
    assert!(image.findings.len() == 2 && image.findings.iter().all(lost));
    // The third says that it is the fourth.
    let mut platter = groups(&[1, 1, 1]).platter;
    clear(&mut platter, 2);
    let third = &mut platter.get_mut(&1).expect("made")[3 * BLOCK_BYTES..4 * BLOCK_BYTES];
    let Found::Valid(head) = block::read(third) else { panic!("it is whole") };
    let mut changed = Block::default();
    changed.0.copy_from_slice(third);
    block::seal(&mut changed, &Head { group: GroupSeq(4), ..head });
    third.copy_from_slice(&changed.0);
    assert!(refused(&platter, 1).contains("does not follow commit batch 1"));
}

/// The footer of the last group proves two groups of which nothing is left. It is torn itself.
#[test]
fn what_is_proven_is_not_written_again_though_nothing_of_it_is_left() {
    let mut rig = groups(&[1, 1, 1]);
    rig.put(append(1, 3, 3, 5000));
    rig.flush();
    let last = rig.pending.take().expect("in flight");
    last.write(&mut rig.platter);
    for at in 2..5 {
        clear(&mut rig.platter, at);
    }
    let image = recovered(&rig.platter, GroupSeq(1)).expect("one group is in flight");
    let found: Vec<_> = image.findings.iter().map(|f| matches!(f, Finding::Cut { .. })).collect();
    assert_eq!((found, image.next_seq), (vec![false, false, true], GroupSeq(4)));
}

#[test]
fn a_journal_reaches_back_to_its_checkpoint_but_for_one_group() {
    let missing = |platter: &Platter, from| match recovered(platter, GroupSeq(from)) {
        Ok(image) => {
            assert_eq!(image.next_seq, GroupSeq(from));
            false
        }
        Err(JournalError::Missing { .. }) => true,
        Err(other) => panic!("{other}"),
    };
    let (none, new, one) = (Platter::new(), groups(&[]).platter, groups(&[1]).platter);
    assert_eq!([1, 2, 3].map(|from| missing(&none, from)), [false, true, true]);
    assert_eq!([1, 2, 3].map(|from| missing(&new, from)), [false, false, true]);
    assert_eq!([2, 3, 4].map(|from| missing(&one, from)), [false, false, true]);
}

/// The next group's footer names what the last one holds.
#[test]
fn the_echo_is_of_the_last_group_that_is_kept() {
    let mut rig = groups(&[1, 1]);
    rig.put(append(1, 2, 2, 5000));
    rig.flush();
    let torn = rig.pending.take().expect("in flight");
    torn.write(&mut rig.platter);
    clear(&mut rig.platter, 3);
    let image = recovered(&rig.platter, GroupSeq(1)).expect("one group is in flight");
    assert_eq!(image.groups.len(), 2);
    assert_eq!(image.echo.entries.iter().map(|id| id.base).collect::<Vec<_>>(), [1]);
}

/// A block was also written to another file, at the same place.
#[test]
fn a_block_of_another_file_speaks_of_no_group_here() {
    let mut rig = groups(&[1; 7]);
    rig.seal();
    let place = 4 * BLOCK_BYTES..5 * BLOCK_BYTES;
    let stray = rig.platter[&1][place.clone()].to_vec();
    let free = &mut rig.platter.get_mut(&2).expect("made")[place];
    assert!(free.iter().all(|b| *b == 0), "behind the last group");
    free.copy_from_slice(&stray);
    let image = recovered(&rig.platter, GroupSeq(1)).expect("every group is there");
    assert_eq!((image.groups.len(), image.next_seq), (8, GroupSeq(9)));
}

/// Going on from an older checkpoint, a group may have been written over in part.
#[test]
fn a_group_in_whose_place_another_begins_has_lost_only_those_blocks() {
    let mut rig = Rig::new(small());
    let mut first = None;
    for base in 0..100 {
        let large = first.is_none();
        rig.put(append(1, base, base, if large { 7000 } else { 500 }));
        rig.put(append(2, base, base, if large { 3000 } else { 500 }));
        while rig.pending.is_none() {
            rig.flush(); // it may have to make a file first
        }
        let write = rig.pending.clone().expect("in flight");
        rig.sync();
        rig.journal.recycle(write.seq);
        if (write.file, write.at) != (2, BLOCK_BYTES) {
            continue;
        }
        let Some(seq) = first else {
            first = Some(write.seq);
            continue;
        };
        let image = recovered(&rig.platter, seq).expect("one group is damaged");
        let [Finding::Faulty { seq: found, damage, lost, .. }] = &image.findings[..] else {
            panic!("{:?}", image.findings);
        };
        assert_eq!((*found, damage.new, damage.rotten, lost.len()), (seq, 2, 1, 1));
        assert_eq!(image.groups[0].frames[1], rig.groups[&seq][1]);
        return;
    }
    panic!("the ring never came round");
}
