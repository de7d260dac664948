//! Extreme values load again, and so does what format 2 stored of them.

use super::saved::Change;
use super::tests::{GROUP, Rig, member};
use super::{Client, Groups};
use sordini_wire::primitive::{STRING_BYTES_MAX, Str};
use sordini_wire::record::group::{
    ConsumerGroupMemberMetadataValue, GroupMetadataValue, MemberMetadata,
};

#[test]
fn members_with_the_longest_client_id_get_distinct_ids_that_fit() {
    let mut rig = Rig::new();
    let client = Client { id: "🦀".repeat(STRING_BYTES_MAX / 4).into(), ..Client::default() };
    let ids = [(); 2].map(|()| {
        let call = rig.call(3);
        rig.turn(|groups, turn| groups.join(turn, call, &client, &member("", &["range"])));
        rig.wait(60_000);
        rig.joined(call.id.seq).expect("a generation").member_id
    });
    assert!(ids[0] != ids[1] && ids.iter().all(|id| id.len() <= STRING_BYTES_MAX));
}

#[test]
fn a_group_stored_with_truncated_ids_loads_and_goes_on() {
    let truncated = Str::from("x".repeat(STRING_BYTES_MAX));
    let stored =
        MemberMetadata { member_id: truncated, session_timeout: 1000, ..Default::default() };
    let group = GroupMetadataValue {
        protocol_type: "consumer".into(),
        protocol: Some("range".into()),
        leader: Some("nobody".into()),
        generation: 5,
        members: vec![stored.clone(), stored],
        ..Default::default()
    };
    let mut rig = Rig::new();
    rig.log.push(Change::Classic(Some(group)).record(&GROUP));
    rig.restart();
    let asked = rig.joins(member("", &["range"]));
    rig.wait(1000);
    assert_eq!(rig.joined(asked).map(|joined| joined.generation_id), Ok(6));
}

#[test]
fn a_subscription_loads_however_many_short_names_it_has() {
    let subscribed_topic_names =
        (0..200_000).map(|n| Str::from(format!("{:x}", n % 256))).collect();
    let said = ConsumerGroupMemberMetadataValue { subscribed_topic_names, ..Default::default() };
    let change = super::consumer::saved::Change::Member { id: "a".into(), said: Some(said) };
    let (record, mut groups) = (change.record(&GROUP), Groups::default());
    groups.replay(Some(record.key), record.value);
    assert_eq!(groups.committed(&GROUP).map(|saved| saved.consumer.members.len()), Some(1));
}
