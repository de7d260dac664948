//! Subscriptions by regular expression.

use super::super::check_pattern;
use super::*;

fn pattern(one: &Consumer, pattern: &'static str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        subscribed_topic_names: None,
        subscribed_topic_regex: Some(Str::of(pattern)),
        ..one.full(&[])
    }
}

#[test]
fn a_pattern_matches_whole_names_and_nothing_of_the_broker() {
    let mut rig = rig();
    create(&mut rig, 2, "orders-old", 1);
    create(&mut rig, 3, "__consumer_offsets", 1);
    let mut one = consumer("one");
    let request = pattern(&one, "orders|bills.*");
    one.ask(&mut rig, request).unwrap();
    assert_eq!(one.count(), 4);
    let request = pattern(&one, ".*");
    one.ask(&mut rig, request).unwrap();
    assert_eq!(one.count(), 5);
    create(&mut rig, 4, "bills", 1);
    rig.wait(10_000);
    one.beats(&mut rig).unwrap();
    assert_eq!(one.count(), 6, "what is new is found after a while");
    let request = pattern(&one, "");
    one.ask(&mut rig, request).unwrap();
    assert_eq!(one.count(), 0);
    assert!(check_pattern("(").is_err() && check_pattern("a)(b").is_err());
    assert!(check_pattern("(a{1000}){1000}").is_err(), "its size is bounded");
}

#[test]
fn a_slow_pattern_takes_several_heartbeats_and_delays_no_other() {
    let mut rig = rig();
    for n in 10..30u8 {
        let name = format!("{:064b}", u64::from(n).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        create(&mut rig, n, &name.repeat(3), 1);
    }
    let (mut slow, mut other) = (consumer("slow"), consumer("other"));
    let request = pattern(&slow, "(?:(?:.*1.{20})?){100}[01]*");
    slow.ask(&mut rig, request).unwrap();
    let request = pattern(&other, "orders");
    other.ask(&mut rig, request).unwrap();
    assert_eq!((slow.count(), other.count()), (0, 4));
    for _ in 0..20 {
        slow.beats(&mut rig).unwrap();
    }
    assert_eq!(slow.count(), 20);
}

#[test]
fn matches_that_exceed_a_record_are_refused_for_their_member_alone() {
    let mut rig = rig();
    for n in 0..4500u128 {
        let topic = TopicId((1000 + n).to_be_bytes());
        apply(&mut rig, &MetadataRecord::TopicCreated { topic, name: format!("{n:0240}") });
    }
    let (mut wide, mut other) = (consumer("wide"), consumer("other"));
    let request = pattern(&wide, "0.*");
    assert_eq!(wide.ask(&mut rig, request), Err(Refusal::Full));
    other.joins(&mut rig, &["orders"]).unwrap();
    assert_eq!(other.count(), 4);
    assert!(rig.log.iter().all(|record| record.bytes() < 1 << 20));
}
