//! What a request may cost, and what it may leave behind (docs/limits.md).

use super::*;
use crate::acl::authorizer::CLASS;
use sordini_wire::message::describe_groups::*;
use sordini_wire::message::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use sordini_wire::message::fetch::FetchResponse;
use sordini_wire::message::list_transactions::*;
use sordini_wire::message::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use sordini_wire::message::sync_group::*;

const POLICY_VIOLATION: i16 = 44;
const GROUP_MAX_SIZE_REACHED: i16 = 81;

impl Rig {
    pub(super) fn log_end(&self, topic: &str) -> u64 {
        let partition = self.shard.node.partitions().values().find(|p| &*p.name == topic);
        partition.expect("the topic exists").end().0
    }

    /// Opens a fetch session; its id, or 0.
    fn open_session(&mut self, topic: &str, partitions: i32) -> i32 {
        let mut request = FetchRequest { max_wait_ms: 0, ..fetch(topic, 0) };
        let partition = |partition| FetchPartition { partition, ..Default::default() };
        request.topics[0].partitions = (0..partitions).map(partition).collect();
        let response: FetchResponse = self.ask(&request, FETCH);
        assert_eq!(response.responses[0].partitions.len(), partitions as usize, "it is served");
        response.session_id
    }
}

#[test]
fn a_full_group_cap_refuses_new_entries_and_keeps_the_old() {
    let mut rig = Rig::with_groups(&[("max.group.state.bytes", "10000")]);
    let refused = (0..100).position(|n| rig.commit(&format!("g{n}"), "", 1) == POLICY_VIOLATION);
    assert!(refused.is_some_and(|n| n > 3), "{refused:?}");
    assert_eq!(rig.join(None, 10).error_code, POLICY_VIOLATION);
    assert_eq!(rig.beat("a", None, "t"), POLICY_VIOLATION);
    assert_eq!(rig.commit("g0", "longer", 1), 0);
    assert_eq!(rig.offsets("g1", 1), [(0, 0)]);
    assert_eq!(rig.warnings.iter().filter(|w| w.contains("max.group.state.bytes")).count(), 1);

    rig.wait(8 * 24 * 3_600_000);
    assert_eq!(rig.shard.node.coordinators.coordinator_memory().0, 0, "expiry returns all of it");
    assert_eq!(rig.join(None, 10).error_code, 0);
}

#[test]
fn a_full_transaction_cap_refuses_new_ids_and_keeps_the_old() {
    let mut rig = Rig::configured(&[("max.transaction.state.bytes", "1000")]);
    let codes = ["a", "b", "c", "a"].map(|id| rig.init(id).error_code);
    assert_eq!(codes, [0, 0, POLICY_VIOLATION, 0]);
    rig.wait(8 * 24 * 3_600_000);
    assert_eq!(rig.shard.node.coordinators.coordinator_memory().1, 0);
}

#[test]
fn a_full_producer_cap_refuses_new_producers_and_still_detects_duplicates() {
    let mut rig = Rig::configured(&[("max.producer.states", "2")]);
    let codes = [1, 2, 3, 1, -1].map(|id| {
        let mut builder = BatchBuilder::new(Codec::None);
        if id >= 0 {
            builder = builder.producer(id, 0, 0);
        }
        builder.push(rig.now.wall.0, None, Some(b"v"), &[]);
        rig.produce("t", builder.build())
    });
    assert_eq!((codes, rig.log_end("t")), ([0, 0, POLICY_VIOLATION, 0, 0], 3));
}

#[test]
fn fetch_sessions_hold_only_what_is_authorized_and_fits() {
    let mut rig = Rig::configured(&[("max.incremental.fetch.session.cache.partitions", "150")]);
    assert_eq!(rig.open_session("t", 120), 0, "too many partitions that do not exist");
    assert_eq!(rig.open_session(&"x".repeat(250), 1), 0);
    assert_ne!(rig.open_session("t", 100), 0);
    assert_eq!(rig.open_session("t", 100), 0, "the cap");
    rig.wait(120_000);
    assert_ne!(rig.open_session("t", 100), 0, "an idle session makes room");

    let mut rig = denying_everybody();
    assert_eq!(rig.open_session("t", 1), 0);
    assert!(rig.shard.node.reads.fetch_sessions().is_empty());
}

fn denying_everybody() -> Rig {
    let keys = [("authorizer.class.name".to_owned(), CLASS.to_owned())];
    let config = BrokerConfig::new(keys.into()).expect("a valid key");
    Rig::of(Shard::new(config, Limits::default(), StorageConfig::default(), [7; 32]))
}

#[test]
fn a_denial_is_logged_and_counted_but_a_filtered_list_is_not() {
    let mut rig = denying_everybody();
    let _: MetadataResponse = rig.ask(&MetadataRequest { topics: None, ..Default::default() }, 9);
    assert_eq!(rig.produce("a\nb", batch(Codec::None, 0, b"v")), 29);
    let line =
        r#"access denied: "User:ANONYMOUS" from 127.0.0.1 lacks an ACL for Write on Topic "a\nb""#;
    assert_eq!(rig.logged, [line]);
    assert_eq!(rig.shard.refusals().denied_requests, 1);
}

#[test]
fn a_static_member_cannot_return_with_more_than_a_record_holds() {
    let mut rig = Rig::with_groups(&[]);
    let joined = rig.join(Some("one"), 10);
    let (member_id, generation_id) = (joined.member_id, joined.generation_id);
    let part = SyncGroupRequestAssignment {
        member_id: member_id.clone(),
        assignment: vec![0; 600_000].into(),
        ..Default::default()
    };
    let request = SyncGroupRequest {
        group_id: "g".into(),
        generation_id,
        member_id,
        assignments: vec![part],
        ..Default::default()
    };
    assert_eq!(rig.ask::<_, SyncGroupResponse>(&request, 3).error_code, 0);
    assert_eq!(rig.join(Some("one"), 1_100_000).error_code, GROUP_MAX_SIZE_REACHED);
    // It fits, but not beside the old assignment.
    assert_eq!(rig.join(Some("one"), 600_000).generation_id, generation_id + 1);
    assert_eq!(rig.warnings, [""; 0]);
}

#[test]
fn an_unforeseen_oversized_record_is_undone() {
    let mut rig = Rig::with_groups(&[]);
    assert_eq!(rig.commit("g", "", 1), 0);
    let before = rig.log_end("__consumer_offsets");
    let record =
        crate::group::saved::Record { key: Bytes::new(), value: Some(vec![0; 1 << 20].into()) };
    let mut out = Outbox::default();
    let ctx = &mut super::super::context(rig.now, &mut out);
    let done = rig.shard.node.coordinate(ctx, "g", |_, turn| turn.records.push(record));
    assert_eq!(done.err(), Some(crate::group::Refusal::TooLarge));
    assert!(matches!(&out.facts[..], [Fact::Warning(w)] if w.contains("journal.file.bytes")));
    rig.wait(100);
    assert_eq!(rig.log_end("__consumer_offsets"), before);
    assert_eq!(rig.offsets("g", 1), [(0, 0)]);
    assert_eq!(rig.beat("a", None, "t"), 0);
}

#[test]
fn duplicates_multiply_neither_records_nor_responses() {
    let mut rig = Rig::with_groups(&[]);
    assert_eq!(rig.commit("g", &"m".repeat(100), 1000), 0);
    assert_eq!(rig.log_end("__consumer_offsets"), 1);
    assert_eq!(rig.offsets("g", 1000), [(0, 0)]);
    let request = DescribeGroupsRequest { groups: vec!["g".into(); 1000], ..Default::default() };
    assert_eq!(rig.ask::<_, DescribeGroupsResponse>(&request, 5).groups.len(), 1);
}

#[test]
fn a_long_name_is_quoted_in_part_and_not_repeated_without_end() {
    let mut rig = Rig::with_groups(&[]);
    let name = "x".repeat(32_767);
    let request =
        DescribeGroupsRequest { groups: vec![name.as_str().into()], ..Default::default() };
    let group = rig.ask::<_, DescribeGroupsResponse>(&request, 6).groups.remove(0);
    assert_eq!(*group.group_id, *name);
    assert!(group.error_message.is_some_and(|message| message.ends_with("x not found.")));

    let topic =
        TopicPartitions { topic: name.into(), partitions: vec![0; 1000], ..Default::default() };
    rig.send(&ElectLeadersRequest { topic_partitions: Some(vec![topic]), ..Default::default() }, 2);
    assert_eq!(rig.closed, [CONN]);
    assert!(rig.logged[0].contains("too many for names this long"), "{:?}", rig.logged);
}

#[test]
fn a_request_may_name_all_that_exists_and_only_so_much_more() {
    let mut rig = Rig::with_groups(&[]);
    let groups = (0..15_200).map(|n| format!("g{n}").into()).collect();
    let request = DescribeGroupsRequest { groups, ..Default::default() };
    rig.turn(opened(ConnId(2)));
    rig.turn(Event::Bytes { conn: ConnId(2), bytes: frame(&request, 5) });
    assert_eq!(rig.closed, [ConnId(2)]);
    assert!(rig.logged[0].contains("split the request"), "{:?}", rig.logged);
    (0..200).for_each(|n| assert_eq!(rig.commit(&format!("g{n}"), "", 1), 0));
    assert_eq!(rig.ask::<_, DescribeGroupsResponse>(&request, 5).groups.len(), 15_200);
}

#[test]
fn many_topics_are_auto_created_over_several_turns() {
    let mut rig = Rig::configured(&[]);
    let topic =
        |n| MetadataRequestTopic { name: Some(format!("new{n}").into()), ..Default::default() };
    let request =
        MetadataRequest { topics: Some((0..250).map(topic).collect()), ..Default::default() };
    let topics = rig.ask::<_, MetadataResponse>(&request, 9).topics;
    assert_eq!(topics.iter().filter(|topic| topic.partitions.len() == 1).count(), 250);
}

/// A name of `bits` binary digits, which few others share.
fn irregular(n: u64, bits: usize) -> String {
    format!("{:064b}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15)).repeat(4)[..bits].into()
}

#[test]
fn a_duration_filter_includes_completed_transactions_but_no_unused_id() {
    use sordini_wire::message::end_txn::{EndTxnRequest, EndTxnResponse};
    let mut rig = Rig::configured(&[]);
    rig.init("unused");
    let producer = rig.init("done");
    let abort = EndTxnRequest {
        transactional_id: "done".into(),
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch,
        ..Default::default()
    };
    assert_eq!(rig.ask::<_, EndTxnResponse>(&abort, 5).error_code, 0);
    rig.wait(2000);
    let mut list = |duration_filter| {
        let request = ListTransactionsRequest { duration_filter, ..Default::default() };
        let listed = rig.ask::<_, ListTransactionsResponse>(&request, 1).transaction_states;
        let shown =
            |one: TransactionState| format!("{} {}", one.transactional_id, one.transaction_state);
        listed.into_iter().map(shown).collect::<Vec<_>>().join(", ")
    };
    assert_eq!([list(1000), list(60_000)], ["done CompleteAbort", ""]);
}

#[test]
fn list_transactions_refuses_a_pattern_that_takes_too_long() {
    let mut rig = Rig::configured(&[]);
    (1..=20).for_each(|n| assert_eq!(rig.init(&irregular(n, 200)).error_code, 0));
    let mut list = |pattern: &str| {
        let transactional_id_pattern = Some(pattern.into());
        let request = ListTransactionsRequest { transactional_id_pattern, ..Default::default() };
        let response: ListTransactionsResponse = rig.ask(&request, 2);
        (response.error_code, response.transaction_states.len())
    };
    assert_eq!([list(".*01.*"), list("(?:(?:.*1.{20})?){100}x")], [(0, 20), (128, 0)]);
}

#[test]
fn a_response_that_waits_for_its_commit_does_not_hold_its_request() {
    let mut rig = Rig::new();
    rig.create("orders", &[]);
    let (request, mut out) = (produce("orders", batch(Codec::None, 0, b"v")), Outbox::default());
    // The cache has no use for the second request, which is a duplicate.
    let [_, memory] = [(); 2].map(|()| {
        let mut bytes = frame(&request, PRODUCE);
        bytes.extend_from_slice(&[0]);
        let memory = bytes.split_off(bytes.len() - 1).freeze();
        rig.shard.step(rig.now, Event::Bytes { conn: CONN, bytes }, &mut out);
        rig.shard.flush(rig.now, &mut out);
        memory
    });
    assert!(!out.net.iter().any(|op| matches!(op, NetOp::Send { .. })));
    assert!(memory.is_unique());
}
