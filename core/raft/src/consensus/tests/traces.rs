//! Golden traces: what replicas say and write, line by line, in histories that matter.
//! `UPDATE_EXPECT=1 cargo test -p sordini-raft traces` writes them anew; read the difference.

use super::play::Play;
use super::world::*;
use crate::consensus::{Body, Cause, Configuration, Holding, Message, Replica, Span, Timing};
use expect_test::{Expect, expect};

/// Plays `history` and compares what is told of it.
fn check(world: World, opening: impl Fn(&mut Play), history: impl Fn(&mut Play), trace: Expect) {
    let budget = Budget {
        ticks: 99,
        proposals: 99,
        crashes: 9,
        rots: 9,
        trims: 9,
        hand_overs: 9,
        ..world.budget
    };
    let mut play = Play::new(World { budget, ..world });
    opening(&mut play);
    play.story.clear();
    history(&mut play);
    assert_eq!(play.state.broken, None, "{}", play.story);
    trace.assert_eq(&play.story);
}

fn three() -> World {
    World::of(3, Budget::default())
}

fn nothing(_: &mut Play) {}

/// The first node leads, and two records are committed everywhere.
fn two_records(play: &mut Play) {
    play.tick(0, &[0, 1, 2]);
    play.act(Act::Propose(0));
    play.act(Act::Propose(0));
    play.settle(&[0, 1, 2]);
    play.tick(0, &[0, 1, 2]);
}

#[test]
fn a_replica_alone_leads_at_once_and_commits_what_it_has_synced() {
    let history = |play: &mut Play| {
        play.tick(0, &[0]);
        play.act(Act::Propose(0));
        play.settle(&[0]);
    };
    check(
        World::of(1, Budget::default()),
        nothing,
        history,
        expect![[r#"
            n1 ticks
                n1 writes e1, a vote for n1, log_epoch 1, v1
                n1 sees n1 lead e1, and serves
            n1 has synced: e1, a vote for n1, log_epoch 1, v1
                v1 is settled
            n1 is given a record
                n1 writes 0..1 of e1
            n1 has synced: 0..1 of e1
                n1 knows 1 committed
        "#]],
    );
}

#[test]
fn three_replicas_elect_a_leader_and_commit_a_record() {
    let history = |play: &mut Play| {
        play.tick(0, &[0, 1, 2]);
        play.act(Act::Propose(0));
        play.settle(&[0, 1, 2]);
        play.tick(0, &[0, 1, 2]);
    };
    check(
        three(),
        nothing,
        history,
        expect![[r#"
            n1 ticks
            n1 -> n2: e0 would you vote for (e0, 0) v1?
            n1 -> n3: e0 would you vote for (e0, 0) v1?
            n2 -> n1: e0 would vote
                n1 writes e1, a vote for n1, log_epoch 0, v1
                n1 sees nobody lead e1
            n3 -> n1: e0 would vote
            n1 has synced: e1, a vote for n1, log_epoch 0, v1
            n1 -> n2: e1 vote for (e0, 0) v1
                n2 writes e1, no vote, log_epoch 0, v1
                n2 writes e1, a vote for n1, log_epoch 0, v1
                n2 sees nobody lead e1
            n1 -> n3: e1 vote for (e0, 0) v1
                n3 writes e1, no vote, log_epoch 0, v1
                n3 writes e1, a vote for n1, log_epoch 0, v1
                n3 sees nobody lead e1
            n2 has synced: e1, no vote, log_epoch 0, v1
            n2 has synced: e1, a vote for n1, log_epoch 0, v1
            n2 -> n1: e1 voted
                n1 writes e1, a vote for n1, log_epoch 1, v1
                n1 sees n1 lead e1, and serves
            n1 has synced: e1, a vote for n1, log_epoch 1, v1
            n1 -> n2: e1 append nothing at 0 after e0, where the log begins; began at 0, committed 0
                n2 writes e1, a vote for n1, log_epoch 1, v1
                n2 sees n1 lead e1
            n1 -> n3: e1 append nothing at 0 after e0, where the log begins; began at 0, committed 0
                n3 writes e1, a vote for n1, log_epoch 1, v1
                n3 sees n1 lead e1
            n2 -> n1: e1 verified to 0, holds nothing yet, v1
            n3 -> n1: e1 verified to 0, holds nothing yet, v1
            n2 has synced: e1, a vote for n1, log_epoch 1, v1
            n2 -> n1: e1 holds 0, v1
                v1 is settled
            n3 has synced: e1, no vote, log_epoch 0, v1
            n3 has synced: e1, a vote for n1, log_epoch 0, v1
            n3 has synced: e1, a vote for n1, log_epoch 1, v1
            n3 -> n1: e1 voted
            n3 -> n1: e1 holds 0, v1
            n1 is given a record
                n1 writes 0..1 of e1
            n1 -> n2: e1 append 0..1 of e1 after e0, where the log begins; began at 0, committed 0
                n2 writes 0..1 of e1
            n1 -> n3: e1 append 0..1 of e1 after e0, where the log begins; began at 0, committed 0
                n3 writes 0..1 of e1
            n2 -> n1: e1 verified to 1, holds 0, v1
            n3 -> n1: e1 verified to 1, holds 0, v1
            n1 has synced: 0..1 of e1
            n2 has synced: 0..1 of e1
            n2 -> n1: e1 holds 1, v1
                n1 knows 1 committed
            n3 has synced: 0..1 of e1
            n3 -> n1: e1 holds 1, v1
            n1 ticks
            n1 -> n2: e1 append nothing at 1 after e1; began at 0, committed 1
                n2 knows 1 committed
            n1 -> n3: e1 append nothing at 1 after e1; began at 0, committed 1
                n3 knows 1 committed
            n2 -> n1: e1 verified to 1, holds 1, v1
            n3 -> n1: e1 verified to 1, holds 1, v1
        "#]],
    );
}

#[test]
fn the_tail_of_a_leader_that_failed_is_cut_off() {
    let opening = |play: &mut Play| {
        two_records(play);
        play.act(Act::Propose(0));
        play.settle(&[0]);
        play.act(Act::Crash(0, 0));
        play.tick(2, &[]);
        play.elect(1, &[1, 2]);
    };
    let history = |play: &mut Play| {
        play.act(Act::Propose(1));
        play.settle(&[1, 2]);
        play.tick(1, &[0, 1, 2]);
    };
    check(
        three(),
        opening,
        history,
        expect![[r#"
        n2 is given a record
            n2 writes 2..3 of e2
        n2 -> n3: e2 append 2..3 of e2 after e1; began at 2, committed 2
            n3 writes e2, a vote for n2, log_epoch 2, v1
            n3 writes 2..3 of e2
            n3 sees n2 lead e2
        n3 -> n2: e2 verified to 3, holds nothing yet, v1
        n2 has synced: 2..3 of e2
        n3 has synced: e2, a vote for n2, log_epoch 2, v1
        n3 -> n2: e2 holds 2, v1
            v1 is settled
        n3 has synced: 2..3 of e2
        n3 -> n2: e2 holds 3, v1
            n2 knows 3 committed
        n2 ticks
        n2 -> n1: e2 append nothing at 2 after e1; began at 2, committed 3
            n1 writes e2, no vote, log_epoch 1, v1
            n1 writes that the log ends at 2
            n1 writes e2, no vote, log_epoch 2, v1
            n1 knows 2 committed
            n1 sees n2 lead e2
        n2 -> n3: e2 append nothing at 3 after e2; began at 2, committed 3
            n3 knows 3 committed
        n1 -> n2: e2 verified to 2, holds nothing yet, v1
        n2 -> n1: e2 append 2..3 of e2 after e1; began at 2, committed 3
            n1 writes 2..3 of e2
            n1 knows 3 committed
        n1 -> n2: e2 verified to 3, holds nothing yet, v1
        n3 -> n2: e2 verified to 3, holds 3, v1
        n1 has synced: e2, no vote, log_epoch 1, v1
        n1 has synced: that the log ends at 2
        n1 has synced: e2, no vote, log_epoch 2, v1
        n1 -> n2: e2 holds 2, v1
        n1 has synced: 2..3 of e2
        n1 -> n2: e2 holds 3, v1
    "#]],
    );
}

#[test]
fn a_learner_begins_where_the_log_begins_and_catches_up() {
    let configurations = vec![simple(1, &[0, 1, 2], &[]), simple(2, &[0, 1, 2], &[3])];
    let world = World { configurations, ..World::of(4, Budget::default()) };
    let opening = |play: &mut Play| {
        two_records(play);
        play.act(Act::Trim(0));
        play.act(Act::Propose(0));
        play.settle(&[0, 1, 2]);
        play.act(Act::Issue);
    };
    let history = |play: &mut Play| {
        play.act(Act::Configure(0));
        play.settle(&[0, 3]);
        play.tick(0, &[0, 3]);
    };
    check(
        world,
        opening,
        history,
        expect![[r#"
            n1 is told of configuration 2
                n1 writes e1, a vote for n1, log_epoch 1, v2
            n1 -> n4: e1 append nothing at 3 after e1; began at 0, committed 3
                n4 writes e1, no vote, log_epoch 0, v1
                n4 sees n1 lead e1
            n4 -> n1: e1 diverged; has e0 to 0
            n1 -> n4: e1 append 2..3 of e1 after e1, where the log begins; began at 0, committed 3
                n4 writes a new log from 2 after e1
                n4 knows 2 committed
                n4 writes e1, no vote, log_epoch 0, v1
                n4 writes e1, no vote, log_epoch 1, v1
                n4 writes 2..3 of e1
                n4 knows 3 committed
            n4 -> n1: e1 verified to 3, holds nothing yet, v1
            n1 has synced: e1, a vote for n1, log_epoch 1, v2
            n4 has synced: e1, no vote, log_epoch 0, v1
            n4 has synced: a new log from 2 after e1
            n4 has synced: e1, no vote, log_epoch 0, v1
            n4 has synced: e1, no vote, log_epoch 1, v1
            n4 -> n1: e1 holds 2, v1
            n4 has synced: 2..3 of e1
            n4 -> n1: e1 holds 3, v1
            n1 ticks
            n1 -> n4: e1 append nothing at 3 after e1; began at 0, committed 3
            n4 -> n1: e1 verified to 3, holds 3, v1
        "#]],
    );
}

#[test]
fn voters_change_through_both_sets_and_a_leader_without_a_vote_leaves() {
    let joint = Configuration { incoming: ids(&[1]), ..simple(2, &[0, 1], &[]) };
    let configurations = vec![simple(1, &[0, 1], &[]), joint, simple(3, &[1], &[])];
    let world = World { configurations, ..World::of(2, Budget::default()) };
    let opening = |play: &mut Play| {
        play.tick(0, &[0, 1]);
        play.act(Act::Propose(0));
        play.settle(&[0, 1]);
    };
    let history = |play: &mut Play| {
        for _ in 0..2 {
            play.act(Act::Issue);
            play.act(Act::Configure(0));
            play.act(Act::Configure(1));
            play.settle(&[0, 1]);
        }
        play.tick(0, &[0, 1]);
    };
    check(
        world,
        opening,
        history,
        expect![[r#"
            configuration 2 is issued
            n1 is told of configuration 2
                n1 writes e1, a vote for n1, log_epoch 1, v2
            n2 is told of configuration 2
                n2 writes e1, a vote for n1, log_epoch 1, v2
            n1 -> n2: e1 append nothing at 1 after e1; began at 0, committed 1
                n2 knows 1 committed
            n2 -> n1: e1 verified to 1, holds 1, v1
            n1 has synced: e1, a vote for n1, log_epoch 1, v2
            n2 has synced: e1, a vote for n1, log_epoch 1, v2
            n2 -> n1: e1 holds 1, v2
                v2 is settled
            configuration 3 is issued
            n1 is told of configuration 3
                n1 writes e1, a vote for n1, log_epoch 1, v3
            n2 is told of configuration 3
                n2 writes e1, a vote for n1, log_epoch 1, v3
            n1 -> n2: e1 append nothing at 1 after e1; began at 0, committed 1
            n2 -> n1: e1 verified to 1, holds 1, v2
            n1 has synced: e1, a vote for n1, log_epoch 1, v3
            n2 has synced: e1, a vote for n1, log_epoch 1, v3
            n2 -> n1: e1 holds 1, v3
                v3 is settled
            n1 ticks
            n1 -> n2: e1 append nothing at 1 after e1; began at 0, committed 1
            n2 -> n1: e1 verified to 1, holds 1, v3
            n1 -> n2: e1 take over
                n2 writes e2, a vote for n2, log_epoch 1, v3
                n2 sees nobody lead e2
            n2 has synced: e2, a vote for n2, log_epoch 1, v3
                n2 writes e2, a vote for n2, log_epoch 2, v3
                n2 sees n2 lead e2, and serves
            n2 has synced: e2, a vote for n2, log_epoch 2, v3
                v3 is settled
        "#]],
    );
}

#[test]
fn who_missed_an_epoch_is_compared_again_though_the_leader_is_the_same_node() {
    let opening = |play: &mut Play| {
        two_records(play);
        // The first node leaves a record with the third one only, and loses it.
        play.act(Act::Propose(0));
        play.talk(&[0, 2]);
        play.settle(&[2]);
        play.act(Act::Crash(0, 0));
        // The second one leads for a while, and puts another in its place.
        play.elect(1, &[0, 1]);
        play.act(Act::Propose(1));
        play.settle(&[0, 1]);
        play.act(Act::Crash(1, 0));
        play.elect(0, &[0, 1]);
    };
    let history = |play: &mut Play| play.tick(0, &[0, 2]);
    check(
        three(),
        opening,
        history,
        expect![[r#"
            n1 ticks
            n1 -> n3: e3 append nothing at 3 after e2; began at 3, committed 2
                n3 writes e3, no vote, log_epoch 1, v1
                n3 sees n1 lead e3
            n3 -> n1: e3 diverged; has e1 to 2
            n1 -> n3: e3 append 2..3 of e2 after e1; began at 3, committed 2
                n3 writes that the log ends at 2
                n3 writes 2..3 of e2
                n3 writes e3, no vote, log_epoch 3, v1
            n3 -> n1: e3 verified to 3, holds nothing yet, v1
            n3 has synced: e3, no vote, log_epoch 1, v1
            n3 has synced: that the log ends at 2
            n3 has synced: 2..3 of e2
            n3 has synced: e3, no vote, log_epoch 3, v1
            n3 -> n1: e3 holds 3, v1
                n1 knows 3 committed
                v1 is settled
        "#]],
    );
}

#[test]
fn a_new_leader_looks_into_what_it_cannot_read_before_it_begins() {
    let opening = |play: &mut Play| {
        two_records(play);
        // The next leader has a committed record, does not know that it is, and cannot read it.
        play.act(Act::Propose(0));
        play.settle(&[0, 1]);
        play.act(Act::Crash(0, 0));
        play.act(Act::Rot(1, 2));
        play.tick(2, &[]);
    };
    let history = |play: &mut Play| {
        play.tick(1, &[1, 2]);
        play.tick(1, &[0, 1, 2]);
    };
    check(
        three(),
        opening,
        history,
        expect![[r#"
            n2 ticks
                n2 sees nobody lead e1
            n2 -> n3: e1 would you vote for (e1, 3) v1?
            n3 -> n2: e1 would vote
                n2 writes e2, a vote for n2, log_epoch 1, v1
                n2 sees nobody lead e2
            n2 has synced: e2, a vote for n2, log_epoch 1, v1
            n2 -> n3: e2 vote for (e1, 3) v1
                n3 writes e2, no vote, log_epoch 1, v1
                n3 writes e2, a vote for n2, log_epoch 1, v1
                n3 sees nobody lead e2
            n3 has synced: e2, no vote, log_epoch 1, v1
            n3 has synced: e2, a vote for n2, log_epoch 1, v1
            n3 -> n2: e2 voted
                n2 sees n2 lead e2
            n2 -> n3: e2 the leader must know of 2..3 of e1
                n3 sees n2 lead e2
            n3 -> n2: e2 2..3 of e1: DontHave
            n2 ticks
            n2 -> n1: e2 the leader must know of 2..3 of e1
                n1 writes e2, no vote, log_epoch 1, v1
                n1 sees n2 lead e2
            n2 -> n3: e2 the leader must know of 2..3 of e1
            n1 -> n2: e2 2..3 of e1: Have { to: 3 }
                n2 writes 2..3 of e1 again
                n2 writes e2, a vote for n2, log_epoch 2, v1
                n2 sees n2 lead e2, and serves
            n3 -> n2: e2 2..3 of e1: DontHave
            n1 has synced: e2, no vote, log_epoch 1, v1
            n2 has synced: 2..3 of e1 again
            n2 has synced: e2, a vote for n2, log_epoch 2, v1
            n2 -> n1: e2 append nothing at 3 after e1; began at 3, committed 2
                n1 writes e2, no vote, log_epoch 2, v1
                n1 knows 2 committed
            n2 -> n3: e2 append nothing at 3 after e1; began at 3, committed 2
            n1 -> n2: e2 verified to 3, holds nothing yet, v1
            n3 -> n2: e2 diverged; has e1 to 2
            n2 -> n3: e2 append 2..3 of e1 after e1; began at 3, committed 2
                n3 writes 2..3 of e1
                n3 writes e2, a vote for n2, log_epoch 2, v1
            n3 -> n2: e2 verified to 3, holds nothing yet, v1
            n1 has synced: e2, no vote, log_epoch 2, v1
            n1 -> n2: e2 holds 3, v1
                n2 knows 3 committed
                v1 is settled
            n3 has synced: 2..3 of e1
            n3 has synced: e2, a vote for n2, log_epoch 2, v1
            n3 -> n2: e2 holds 3, v1
        "#]],
    );
}

#[test]
fn a_leader_that_hears_nobody_steps_down_and_disturbs_nobody() {
    let history = |play: &mut Play| {
        play.tick(0, &[0]);
        play.tick(0, &[0]);
        play.tick(0, &[0]);
        play.tick(2, &[]);
        play.elect(1, &[1, 2]);
        play.tick(1, &[0, 1, 2]);
    };
    check(
        three(),
        two_records,
        history,
        expect![[r#"
            n1 ticks
            n1 ticks
                n1 sees nobody lead e1
            n1 ticks
            n3 ticks
                n3 sees nobody lead e1
            n2 ticks
                n2 sees nobody lead e1
            n2 -> n3: e1 would you vote for (e1, 2) v1?
            n3 -> n2: e1 would vote
                n2 writes e2, a vote for n2, log_epoch 1, v1
                n2 sees nobody lead e2
            n2 has synced: e2, a vote for n2, log_epoch 1, v1
            n2 -> n3: e2 vote for (e1, 2) v1
                n3 writes e2, no vote, log_epoch 1, v1
                n3 writes e2, a vote for n2, log_epoch 1, v1
                n3 sees nobody lead e2
            n3 has synced: e2, no vote, log_epoch 1, v1
            n3 has synced: e2, a vote for n2, log_epoch 1, v1
            n3 -> n2: e2 voted
                n2 writes e2, a vote for n2, log_epoch 2, v1
                n2 sees n2 lead e2, and serves
            n2 has synced: e2, a vote for n2, log_epoch 2, v1
            n2 ticks
            n2 -> n1: e2 append nothing at 2 after e1; began at 2, committed 2
                n1 writes e2, no vote, log_epoch 1, v1
                n1 writes e2, no vote, log_epoch 2, v1
                n1 sees n2 lead e2
            n2 -> n3: e2 append nothing at 2 after e1; began at 2, committed 2
                n3 writes e2, a vote for n2, log_epoch 2, v1
                n3 sees n2 lead e2
            n1 -> n2: e2 verified to 2, holds nothing yet, v1
            n3 -> n2: e2 verified to 2, holds nothing yet, v1
            n1 has synced: e2, no vote, log_epoch 1, v1
            n1 has synced: e2, no vote, log_epoch 2, v1
            n1 -> n2: e2 holds 2, v1
                v1 is settled
            n3 has synced: e2, a vote for n2, log_epoch 2, v1
            n3 -> n2: e2 holds 2, v1
        "#]],
    );
}

#[test]
fn the_first_leader_of_a_log_waits_for_its_own_disk() {
    let (me, members, mut out) = (ids(&[0])[0], simple(1, &[0, 1, 2], &[]), Vec::new());
    let timing = Timing { election: 5, spread: 5 };
    let mut replica = Replica::create(me, timing, 1, members, (me, 1), &mut out);
    replica.step(Cause::Tick { chance: 0 }, &mut out);
    assert!(replica.serves(), "{out:?}");
}

#[test]
fn a_leader_rests_once_all_who_can_hear_have_everything() {
    let mut play = Play::new(World {
        budget: Budget { ticks: 99, proposals: 9, ..Budget::default() },
        ..three()
    });
    two_records(&mut play);
    let rests = |play: &Play, alive: &[usize]| {
        let leader = &play.state.nodes[0].replica;
        leader.rests(|id| alive.contains(&node_of(id)))
    };
    let is_whole = |play: &Play, n: usize, end| play.state.nodes[n].replica.is_whole_at(end);
    play.tick(0, &[0, 1, 2]);
    assert!(rests(&play, &[0, 1, 2]));
    assert!(is_whole(&play, 1, 2) && is_whole(&play, 2, 2) && !is_whole(&play, 2, 1));
    play.act(Act::Propose(0));
    play.settle(&[0, 1]);
    assert!(!rests(&play, &[0, 1, 2]), "n3 lacks a record, and could have it");
    assert!(rests(&play, &[0, 1]), "n3 is gone, and a majority has all");
    assert!(!is_whole(&play, 1, 3), "n2 has not heard that the record is committed");
}

#[test]
fn a_denial_counts_for_its_record_and_for_later_ones() {
    let budget = Budget { ticks: 99, proposals: 9, rots: 9, ..Budget::default() };
    let mut play = Play::new(World::of(5, budget));
    play.tick(0, &[0, 1, 2, 3, 4]);
    (0..3).for_each(|_| play.act(Act::Propose(0)));
    play.settle(&[0]);
    (0..3).for_each(|at| play.act(Act::Rot(0, at)));
    [1, 2].iter().for_each(|n| play.tick(*n, &[]));
    // It wins again, and two voters deny the first record. Three may still have committed it.
    play.tick(0, &[0, 1, 2]);
    let mut leader = play.state.nodes[0].replica.clone();
    let mut end_after_denial = |n, at| {
        let span = Span { epoch: 1, from: at, to: at + 1 };
        let body = Body::Answer { span, holding: Holding::DontHave };
        let message = Message { epoch: leader.epoch(), body };
        leader.step(Cause::Received { from: id(n), message }, &mut Vec::new());
        leader.log().end()
    };
    assert_eq!(end_after_denial(3, 2), 2, "{}", play.story);
    assert_eq!(end_after_denial(1, 1), 2, "the fourth voter may have this record");
    assert_eq!(end_after_denial(3, 0), 0);
}
