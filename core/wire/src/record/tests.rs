//! Whole records as the coordinator of Kafka 4.3.1 writes them, and what is none.

use super::group::subscription::{ConsumerProtocolAssignment, ConsumerProtocolSubscription};
use super::group::{GroupRecordKey as Key, *};
use super::transaction::*;
use super::*;
use crate::primitive::{Str, Uuid};
use proptest::prelude::*;

/// What a consumer of Kafka 4.3.1 says that reads topic "t".
const SUBSCRIPTION: &str = "000300000001000174ffffffff00000000ffffffffffff";

/// What it is told: partition 3.
const ASSIGNMENT: &str = "0003000000010001740000000100000003ffffffff";

fn unhex(hex: &str) -> Bytes {
    let digits = hex.as_bytes().chunks(2).map(|pair| std::str::from_utf8(pair).expect("ASCII"));
    digits.map(|pair| u8::from_str_radix(pair, 16).expect("hexadecimal")).collect()
}

/// Key and value read as `expected`, and are written to the same bytes.
#[track_caller]
fn check<K: RecordKey + PartialEq>(hex: [&str; 2], wrap: fn(K) -> Key, expected: K, value: K::Value)
where
    K::Value: PartialEq + std::fmt::Debug,
{
    let [key_bytes, value_bytes] = hex.map(unhex);
    assert_eq!(expected.to_key(), key_bytes);
    assert_eq!(Key::read(key_bytes), Ok(wrap(expected)));
    assert_eq!(K::to_value(&value), value_bytes);
    assert_eq!(K::read_value(value_bytes), Ok(value));
}

fn text(text: &str) -> Str {
    Str::from(text)
}

#[test]
fn offsets_are_kafkas_bytes() {
    let (group, topic, partition) = (text("g"), text("t"), 3);
    check(
        ["000000016700017400000003", "0000000000000000000500016d0000000000000009"],
        Key::LegacyOffsetCommit,
        LegacyOffsetCommitKey {
            group: group.clone(),
            topic: topic.clone(),
            partition,
            ..Default::default()
        },
        LegacyOffsetCommitValue {
            offset: 5,
            metadata: text("m"),
            commit_timestamp: 9,
            ..Default::default()
        },
    );
    let mut id = Uuid::default();
    (id.0[7], id.0[15]) = (1, 2);
    check(
        [
            "000100016700017400000003",
            concat!(
                "00040000000000000005ffffffff026d0000000000000009",
                "01001000000000000000010000000000000002",
            ),
        ],
        Key::OffsetCommit,
        OffsetCommitKey { group, topic, partition, ..Default::default() },
        OffsetCommitValue {
            offset: 5,
            metadata: text("m"),
            commit_timestamp: 9,
            topic_id: id,
            ..Default::default()
        },
    );
}

#[test]
fn groups_are_kafkas_bytes() {
    let group_id = text("g");
    check(
        [
            "0002000167",
            "00030008636f6e73756d657200000002000572616e6765000161000000000000000900000000",
        ],
        Key::GroupMetadata,
        GroupMetadataKey { group: group_id.clone(), ..Default::default() },
        GroupMetadataValue {
            protocol_type: text("consumer"),
            generation: 2,
            protocol: Some(text("range")),
            leader: Some(text("a")),
            current_state_timestamp: 9,
            ..Default::default()
        },
    );
    check(
        ["0003000167", "0000000000040100080000000000000008"],
        Key::ConsumerGroupMetadata,
        ConsumerGroupMetadataKey { group_id: group_id.clone(), ..Default::default() },
        ConsumerGroupMetadataValue { epoch: 4, metadata_hash: 8, ..Default::default() },
    );
    check(
        ["0004000167", "00000100"],
        Key::ConsumerGroupPartitionMetadata,
        ConsumerGroupPartitionMetadataKey { group_id: group_id.clone(), ..Default::default() },
        Default::default(),
    );
    check(
        ["0006000167", "00000000000400"],
        Key::ConsumerGroupTargetAssignmentMetadata,
        ConsumerGroupTargetAssignmentMetadataKey {
            group_id: group_id.clone(),
            ..Default::default()
        },
        ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch: 4, ..Default::default() },
    );
    check(
        ["00100001670003742e2a", "00000202740000000000000007000000000000000900"],
        Key::ConsumerGroupRegularExpression,
        ConsumerGroupRegularExpressionKey {
            group_id,
            regular_expression: text("t.*"),
            ..Default::default()
        },
        ConsumerGroupRegularExpressionValue {
            topics: vec![text("t")],
            version: 7,
            timestamp: 9,
            ..Default::default()
        },
    );
}

#[test]
fn members_are_kafkas_bytes() {
    let (group_id, member_id) = (text("g"), text("a"));
    check(
        ["0005000167000161", "000000000263026802027400ffffffff0000"],
        Key::ConsumerGroupMemberMetadata,
        ConsumerGroupMemberMetadataKey {
            group_id: group_id.clone(),
            member_id: member_id.clone(),
            ..Default::default()
        },
        ConsumerGroupMemberMetadataValue {
            instance_id: None,
            rack_id: None,
            client_id: text("c"),
            client_host: text("h"),
            subscribed_topic_names: vec![text("t")],
            subscribed_topic_regex: None,
            server_assignor: None,
            ..Default::default()
        },
    );
    check(
        ["0007000167000161", "00000100"],
        Key::ConsumerGroupTargetAssignmentMember,
        ConsumerGroupTargetAssignmentMemberKey {
            group_id: group_id.clone(),
            member_id: member_id.clone(),
            ..Default::default()
        },
        Default::default(),
    );
    check(
        ["0008000167000161", "0000000000040000000301010100"],
        Key::ConsumerGroupCurrentMemberAssignment,
        ConsumerGroupCurrentMemberAssignmentKey { group_id, member_id, ..Default::default() },
        ConsumerGroupCurrentMemberAssignmentValue {
            member_epoch: 4,
            previous_member_epoch: 3,
            state: 1,
            ..Default::default()
        },
    );
}

#[test]
fn transactions_are_kafkas_bytes() {
    let key = TransactionLogKey { transactional_id: text("x"), ..Default::default() };
    let partitions =
        PartitionsSchema { topic: text("t"), partition_ids: vec![3], ..Default::default() };
    let value = TransactionLogValue {
        producer_id: 7,
        producer_epoch: 2,
        transaction_timeout_ms: 60_000,
        transaction_status: 1,
        transaction_partitions: Some(vec![partitions]),
        transaction_last_update_timestamp_ms: 9,
        transaction_start_timestamp_ms: 8,
        client_transaction_version: 2,
        ..Default::default()
    };
    let value_bytes = unhex(concat!(
        "0001000000000000000700020000ea600102027402000000030000",
        "0000000000000900000000000000080102020002",
    ));
    assert_eq!(key.to_key(), unhex("0000000178"));
    assert_eq!(TransactionLogKey::to_value(&value), value_bytes);
    assert_eq!(TransactionLogKey::read_value(value_bytes), Ok(value));
    let read = TransactionRecordKey::read;
    assert_eq!(read(key.to_key()), Ok(TransactionRecordKey::TransactionLog(key)));
    assert_eq!(read(unhex("0001")), Ok(TransactionRecordKey::Unknown(1)));
}

#[test]
fn what_is_not_ours_is_told_by_its_number() {
    assert_eq!(Key::read(unhex("0063000167")), Ok(Key::Unknown(99)));
    assert_eq!(Key::read(unhex("ffff")), Ok(Key::Unknown(-1)));
    let error = OffsetCommitKey::read_value(unhex("0005")).expect_err("a version of tomorrow");
    assert_eq!(error.to_string(), "OffsetCommitValue v5 at byte 2: expected version 0 to 4");
    let error = Key::read(unhex("0001000167")).expect_err("it ends too early");
    assert_eq!(
        error.to_string(),
        "OffsetCommitKey v0, field topic at byte 5: expected 2 bytes, 0 remain"
    );
}

#[test]
fn a_subscription_is_read_whatever_its_version() {
    let read = subscription::read::<ConsumerProtocolSubscription>;
    let expected = ConsumerProtocolSubscription { topics: vec![text("t")], ..Default::default() };
    assert_eq!(read(unhex(SUBSCRIPTION)), Ok(expected.clone()));
    assert_eq!(write_versioned(&expected, 3), unhex(SUBSCRIPTION));
    let tomorrow = SUBSCRIPTION.replacen("0003", "0009", 1) + "abcdef";
    assert_eq!(read(unhex(&tomorrow)), Ok(expected));
    assert!(read(unhex("ffff000000010001740000")).is_err(), "no version is negative");
    let assignment: ConsumerProtocolAssignment =
        subscription::read(unhex(ASSIGNMENT)).expect("Kafka wrote it");
    assert_eq!(assignment.assigned_partitions[0].partitions, [3]);
    assert_eq!(write_versioned(&assignment, 3), unhex(ASSIGNMENT));
}

proptest! {
    /// A version in front of any bytes, since bytes alone would seldom begin with one.
    #[test]
    fn no_bytes_make_reading_panic(
        number in -1i16..20,
        bytes in prop::collection::vec(any::<u8>(), 0..200),
    ) {
        let bytes = Bytes::from([&number.to_be_bytes()[..], &bytes].concat());
        for bytes in [bytes.clone(), bytes.slice(..bytes.len().min(1)), bytes.slice(2..)] {
            let _ = Key::read(bytes.clone());
            let _ = OffsetCommitKey::read_value(bytes.clone());
            let _ = GroupMetadataKey::read_value(bytes.clone());
            let _ = TransactionRecordKey::read(bytes.clone());
            let _ = TransactionLogKey::read_value(bytes.clone());
            let _ = subscription::read::<ConsumerProtocolSubscription>(bytes.clone());
            let _ = subscription::read::<ConsumerProtocolAssignment>(bytes);
        }
    }
}
