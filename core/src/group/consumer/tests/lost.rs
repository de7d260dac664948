//! Lost responses and delayed heartbeats, with members that report only what has changed.

use super::*;
use crate::base::ConnId;
use sordini_log::Mono;

impl Consumer {
    fn reconnects(&mut self, rig: &mut Rig) {
        rig.wait(1);
        let accepted = Mono(0).after_ms(rig.now);
        self.connection = Connection { id: ConnId(rig.now), accepted };
    }

    /// Its heartbeat is served, but the response is lost with the connection.
    fn misses(&mut self, rig: &mut Rig, request: ConsumerGroupHeartbeatRequest) {
        self.clone().ask(rig, request).expect("it is served");
        self.reconnects(rig);
    }

    /// Sends a heartbeat, and acknowledges each new assignment.
    fn follows(&mut self, rig: &mut Rig, request: ConsumerGroupHeartbeatRequest) {
        let mut reported = self.reads.clone();
        self.ask(rig, request).expect("it is not fenced");
        while self.reads != reported {
            reported = self.reads.clone();
            self.beats(rig).expect("it is not fenced");
        }
    }
}

/// Two rounds of heartbeats. Returns how many partitions each member reads then.
fn counts(rig: &mut Rig, members: [&mut Consumer; 2]) -> [usize; 2] {
    for index in [0, 1, 0, 1] {
        let request = members[index].request();
        members[index].follows(rig, request);
    }
    members.map(|member| member.count())
}

/// A member whose next heartbeat gets it two partitions: with a new epoch, or within its own.
fn about_to_gain(rig: &mut Rig, is_within_epoch: bool) -> Consumer {
    let (mut one, mut two) = (consumer("one"), consumer("two"));
    two.joins(rig, &["orders"]).unwrap();
    one.joins(rig, &["orders"]).unwrap();
    two.follows(rig, two.request());
    if !is_within_epoch {
        one.follows(rig, one.request());
        two.leaves(rig, -1).unwrap();
    }
    one
}

#[test]
fn a_partition_whose_grant_was_lost_moves_on() {
    for has_failover in [false, true] {
        let rig = &mut rig();
        let (mut one, mut three) = (about_to_gain(rig, false), consumer("three"));
        one.misses(rig, one.request());
        three.joins(rig, &["orders"]).unwrap();
        if has_failover {
            rig.restart();
        }
        one.misses(rig, one.full(&["orders"]));
        one.follows(rig, one.full(&["orders"]));
        assert_eq!(counts(rig, [&mut one, &mut three]), [2, 2]);
    }
}

#[test]
fn a_heartbeat_that_is_repeated_as_it_was_gets_the_lost_assignment() {
    let rig = &mut rig();
    let mut one = about_to_gain(rig, true);
    one.misses(rig, one.request());
    // One of its two partitions is for a newcomer by now.
    let mut others = [consumer("three"), consumer("four")];
    others.iter_mut().for_each(|other| assert!(other.joins(rig, &["orders"]).is_ok()));
    one.ask(rig, one.request()).unwrap();
    assert_eq!(one.count(), 2, "it learns of both before it must revoke one");
    one.follows(rig, one.full(&["orders"]));
    assert_eq!(one.count(), 1);
}

#[test]
fn a_delayed_heartbeat_frees_nothing() {
    for (is_within_epoch, has_failover) in [(false, false), (true, false), (true, true)] {
        let rig = &mut rig();
        let mut one = about_to_gain(rig, is_within_epoch);
        let (mut delayed, mut delayed_join) = (one.clone(), one.clone());
        delayed_join.reconnects(rig);
        one.reconnects(rig);
        one.follows(rig, one.full(&["orders"]));
        let mut others = [consumer("three"), consumer("four")];
        others.iter_mut().for_each(|other| assert!(other.joins(rig, &["orders"]).is_ok()));
        // It is told to revoke, and has not done so yet.
        one.clone().ask(rig, one.request()).unwrap();
        if has_failover {
            rig.wait(1);
            rig.restart();
        }
        let written = rig.log.len();
        assert_eq!(delayed.beats(rig), Err(Refusal::NotAvailable));
        assert_eq!(delayed_join.joins(rig, &["orders"]), Err(Refusal::NotAvailable));
        assert_eq!(rig.log.len(), written);
    }
}

#[test]
fn a_client_that_returns_to_an_older_connection_moves_on_with_its_second_heartbeat() {
    let rig = &mut rig();
    let mut one = consumer("one");
    one.joins(rig, &["orders"]).unwrap();
    let mut older = one.clone();
    one.reconnects(rig);
    one.beats(rig).unwrap();
    consumer("two").joins(rig, &["orders"]).unwrap();
    for count in [4, 2] {
        older.beats(rig).unwrap();
        assert_eq!(older.count(), count);
    }
}

#[test]
fn a_client_with_a_connection_for_each_request_is_asked_to_revoke_in_the_end() {
    let rig = &mut rig();
    let (mut one, mut two) = (consumer("one"), consumer("two"));
    one.joins(rig, &["orders"]).unwrap();
    two.joins(rig, &["orders"]).unwrap();
    for _ in 0..6 {
        one.reconnects(rig);
        one.ask(rig, one.request()).unwrap();
    }
    assert_eq!(one.count(), 2);
}

#[test]
fn a_member_that_misses_a_second_revocation_is_not_fenced() {
    let rig = &mut rig();
    let mut one = consumer("one");
    one.joins(rig, &["orders"]).unwrap();
    consumer("two").joins(rig, &["orders"]).unwrap();
    one.ask(rig, one.request()).unwrap();
    for id in ["three", "four"] {
        consumer(id).joins(rig, &["orders"]).unwrap();
    }
    one.misses(rig, one.full(&["orders"]));
    assert_eq!(one.count(), 2);
    one.follows(rig, one.full(&["orders"]));
    assert_eq!(one.count(), 1);
}
