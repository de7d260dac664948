use super::clients::CLIENTS_MAX;
use super::*;
use crate::testing::history::IncomingRequest;
use crate::testing::responses::{Item, Subject, TopicKey};
use sordini_wire::api::ApiKey;
use sordini_wire::primitive::Str;
use std::time::{Duration, Instant};

fn active(json: &str) -> Result<ActiveFault, String> {
    ActiveFault::new(serde_json::from_str(json).map_err(|e| e.to_string())?)
}

/// A request to node 1 for partition 0 of a topic, with `acks=1`.
#[derive(Clone, Copy)]
struct Ask<'a> {
    seed: u64,
    key: ApiKey,
    client: &'a str,
    topic: &'static str,
    now: Instant,
}

fn ask(client: &str) -> Ask<'_> {
    Ask { seed: 7, key: ApiKey::PRODUCE, client, topic: "orders", now: Instant::now() }
}

fn hits(fault: &mut ActiveFault, Ask { seed, key, client, topic, now }: Ask<'_>) -> bool {
    let topic = Str::of(topic);
    let item = Item { key: TopicKey::Name(topic.clone()), topic: Some(topic), partition: Some(0) };
    let subject = &Subject { items: vec![item], acks: Some(1), ..Subject::default() };
    let request = &IncomingRequest { node: 1, connection: 1, client, key, version: 9, subject };
    let (when, with_records) = (When::Before, &Vec::new);
    fault
        .apply((seed, 1), &Probe { request, when, now, with_records, throttled_by: None })
        .is_some()
}

#[test]
fn stars_stand_for_any_text() {
    fn by_definition(pattern: &[u8], text: &[u8]) -> bool {
        match pattern {
            [] => text.is_empty(),
            [b'*', rest @ ..] => (0..=text.len()).any(|at| by_definition(rest, &text[at..])),
            [first, rest @ ..] => text.first() == Some(first) && by_definition(rest, &text[1..]),
        }
    }
    let words = |letters: &str| {
        let mut words = vec![String::new()];
        for at in 0.. {
            if words[at].len() == 5 {
                break;
            }
            let word = words[at].clone();
            words.extend(letters.chars().map(|letter| format!("{word}{letter}")));
        }
        words
    };
    let texts = words("ab");
    for pattern in words("ab*") {
        for text in &texts {
            let expected = by_definition(pattern.as_bytes(), text.as_bytes());
            assert_eq!(glob_matches(&pattern, text), expected, "{pattern} {text}");
        }
    }
    // Backtracking would never finish this.
    assert!(!glob_matches(&("*a".repeat(500) + "*b*"), &"a".repeat(30_000)));
}

#[test]
fn nth_and_times_count_per_client() {
    let matches = r#""match": {"api": ["Produce", "OffsetCommit"], "topic": "orders"}"#;
    let json = format!(r#"{{{matches}, "do": "disconnect", "nth": 2, "times": 2}}"#);
    let fault = &mut active(&json).unwrap();
    assert!(!hits(fault, Ask { key: ApiKey::FETCH, ..ask("a") }));
    assert!(!hits(fault, Ask { topic: "other", ..ask("a") }));
    let came = ["a", "a", "b", "a", "a"].map(|client| hits(fault, ask(client)));
    assert_eq!(came, [false, true, false, true, false]);
    assert!(hits(fault, Ask { key: ApiKey::OFFSET_COMMIT, ..ask("b") }));
}

#[test]
fn nodes_and_partitions_match() {
    for (matches, expected) in [
        (r#"{"node": 1, "partition": 0}"#, true),
        (r#"{"node": 2}"#, false),
        (r#"{"partition": 1}"#, false),
    ] {
        let fault = &mut active(&format!(r#"{{"match": {matches}, "do": "silence"}}"#)).unwrap();
        assert_eq!(hits(fault, ask("a")), expected, "{matches}");
    }
}

#[test]
fn total_counts_over_all_clients() {
    let fault = &mut active(r#"{"do": "disconnect", "total": 2}"#).unwrap();
    assert_eq!(["a", "a", "b", "c"].map(|c| hits(fault, ask(c))), [true, false, true, false]);
}

#[test]
fn an_outage_hits_everybody_from_its_first_hit_and_then_nobody() {
    let fault = &mut active(r#"{"do": "disconnect", "nth": 2, "for": "10s"}"#).unwrap();
    let start = Instant::now();
    let came = [("a", 0), ("a", 100), ("b", 101), ("a", 109), ("a", 110), ("b", 111), ("b", 112)]
        .map(|(c, s)| hits(fault, Ask { now: start + Duration::from_secs(s), ..ask(c) }));
    assert_eq!(came, [false, true, true, true, false, false, false]);
}

#[test]
fn chance_follows_from_the_seed_and_the_client_alone() {
    let draws = |seed, others: bool| {
        let fault = &mut active(r#"{"do": "disconnect", "times": 0, "chance": 0.5}"#).unwrap();
        let mut apply = |client| hits(fault, Ask { seed, ..ask(client) });
        let draw = |_| {
            others.then(|| apply("b"));
            apply("a")
        };
        (0..64).map(draw).collect::<Vec<bool>>()
    };
    assert_eq!(draws(7, false), draws(7, true));
    assert_ne!(draws(7, false), draws(8, false));
    let hits = draws(7, false).iter().filter(|hit| **hit).count();
    assert!((16..48).contains(&hits), "{hits}");
}

#[test]
fn only_recent_clients_are_remembered() {
    let mut counts = ByClient::<usize>::default();
    *counts.entry("idle") += 1;
    for number in 0..2 * CLIENTS_MAX {
        *counts.entry(&number.to_string()) += 1;
        *counts.entry("busy") += 1;
    }
    assert_eq!((*counts.entry("idle"), *counts.entry("busy")), (0, 2 * CLIENTS_MAX));
}

#[test]
fn a_fault_that_cannot_work_is_refused_with_the_cause() {
    let matching = |matches: &str| format!(r#"{{"match": {matches}, "do": "silence"}}"#);
    let filters = [
        (r#"{"api": "Prodce"}"#, "expected one of Produce, Fetch"),
        (r#"{"api": []}"#, "empty list"),
        (r#"{"api": 3}"#, "name of an API or a list"),
        (r#"{"api": "Heartbeat", "partition": 0}"#, "match.partition never matches Heartbeat"),
        (r#"{"api": ["Produce", "EndTxn"], "topic": "a"}"#, "match.topic never matches EndTxn"),
        (r#"{"api": "Fetch", "group": "g"}"#, "match.group never matches Fetch"),
        (r#"{"api": "FindCoordinator", "group": "g", "transactional_id": "t"}"#, "never both"),
        (r#"{"group": "g", "acks": 1}"#, "no request has all of group, acks"),
        (r#"{"records": true}"#, "needs when=after"),
        (r#"{"partition": -1}"#, "0 or more"),
    ];
    let others = [
        (r#"{"match": {"api": "Produce"}, "do": {"error": "OOPS"}}"#, "NOT_LEADER_OR_FOLLOWER"),
        (r#"{"do": {"error": "NOT_ENOUGH_REPLICAS"}}"#, "needs match.api"),
        (r#"{"do": {"delay": "2 weeks"}}"#, "write it as 500ms"),
        (r#"{"do": {"throttle": "1Mbit"}}"#, "64KiB"),
        (r#"{"do": {"throttle": 0}}"#, "at least 1"),
        (r#"{"do": {"action": {"do": "stop", "for": "soon"}}}"#, "write it as 500ms"),
        (r#"{"match": {"api": "EndTxn"}, "do": {"action": {"do": "hang"}}}"#, "names no topic"),
        (r#"{"do": "cut"}"#, "needs when=after"),
        (r#"{"do": "silence", "nth": 0}"#, "nth must be at least 1"),
        (r#"{"do": "silence", "total": 0}"#, "total must be at least 1"),
        (r#"{"do": "silence", "for": "0s"}"#, "for must be at least"),
        (r#"{"do": "silence", "for": "1s", "times": 2}"#, "limit it with total"),
        (r#"{"do": "silence", "tims": 1}"#, "unknown field"),
    ];
    let filters = filters.map(|(matches, words)| (matching(matches), words));
    for (json, words) in filters.into_iter().chain(others.map(|(json, w)| (json.into(), w))) {
        let said = active(&json).unwrap_err();
        assert!(said.contains(words), "{json}: {said}");
    }
}

#[test]
fn acks_selects_producers() {
    let with =
        |acks: &str| active(&format!(r#"{{"do": "disconnect", "match": {{"acks": {acks}}}}}"#));
    for (acks, is_hit) in [("1", true), ("\"1\"", true), ("0", false), ("\"all\"", false)] {
        assert_eq!(hits(&mut with(acks).unwrap(), ask("a")), is_hit, "{acks}");
    }
    assert!(with("2").unwrap_err().contains("match.acks must be"));
    let fetch = active(r#"{"do": "disconnect", "match": {"api": "Fetch", "acks": 1}}"#);
    assert!(fetch.unwrap_err().contains("match.acks never matches Fetch"));
}
