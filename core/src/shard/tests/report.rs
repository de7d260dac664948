//! What an operator is shown: all of it, in pieces of any size, and as true as a client sees it.

use super::*;
use crate::base::rows::{OffsetRow, Row};
use crate::report::Place;
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    OffsetCommitResponse,
};

const FIND_COORDINATOR: i16 = 3;
const OFFSET_COMMIT: i16 = 8;

/// A report in pieces of so many rows, and how many pieces it took.
fn report(rig: &Rig, rows_max: usize) -> (Vec<Row>, usize) {
    let (mut rows, mut place, mut pieces) = (Vec::new(), Place::default(), 0);
    while place != Place::End {
        let before = rows.len();
        rig.shard.report(rig.now, &mut place, rows_max, &mut rows);
        assert!(
            rows.len() - before <= rows_max.saturating_add(2),
            "{} rows at once",
            rows.len() - before
        );
        pieces += 1;
    }
    (rows, pieces)
}

fn commit(rig: &mut Rig, group: &str, topics: &[(&str, i64)]) {
    let topic = |(name, offset): &(&str, i64)| OffsetCommitRequestTopic {
        name: (*name).into(),
        partitions: vec![OffsetCommitRequestPartition {
            committed_offset: *offset,
            ..Default::default()
        }],
        ..Default::default()
    };
    let request = OffsetCommitRequest {
        group_id: group.into(),
        generation_id_or_member_epoch: -1,
        topics: topics.iter().map(topic).collect(),
        ..Default::default()
    };
    let answer: OffsetCommitResponse = rig.ask(&request, OFFSET_COMMIT);
    assert!(answer.topics.iter().all(|topic| topic.partitions[0].error_code == 0));
}

#[test]
fn a_report_is_the_same_in_pieces_of_any_size() {
    let mut rig = Rig::new();
    for topic in ["clicks", "orders", "prices"] {
        rig.create(topic, &[]);
    }
    for sequence in 0..5 {
        assert_eq!(rig.produce("orders", batch(Codec::None, sequence, b"value")), 0);
    }
    let request = FindCoordinatorRequest { key: "billing".into(), ..Default::default() };
    let _: FindCoordinatorResponse = rig.ask(&request, FIND_COORDINATOR);
    for group in ["billing", "audit", "search"] {
        commit(&mut rig, group, &[("clicks", 0), ("orders", 2), ("prices", 7)]);
    }
    let (whole, pieces) = report(&rig, usize::MAX);
    assert_eq!(pieces, 1);
    let shown = |rows: &[Row]| rows.iter().map(|row| format!("{row:?}")).collect::<Vec<_>>();
    for rows_max in 1..20 {
        assert_eq!(shown(&report(&rig, rows_max).0), shown(&whole), "{rows_max} at once");
    }

    let lag = |group: &str, topic: &str| {
        whole.iter().find_map(|row| match row {
            Row::Offset(OffsetRow { group: g, topic: t, lag, .. }) if **g == *group => {
                (**t == *topic).then_some(*lag)
            }
            _ => None,
        })
    };
    for group in ["billing", "audit", "search"] {
        assert_eq!(lag(group, "orders"), Some(Some(3)), "{group}");
        assert_eq!(lag(group, "prices"), Some(Some(-7)), "more was committed than there is");
    }
    let Row::Broker(broker) = &whole[0] else { panic!("the broker comes first") };
    assert_eq!(broker.partitions, 3 + 50);
    assert_eq!(broker.requests.by_key()[&0].count, 5, "of Produce");
    let led = |row: &&Row| matches!(row, Row::Replication(row) if row.led.is_some());
    assert_eq!(whole.iter().filter(led).count(), 3 + 50);
    let orders = whole.iter().find_map(|row| match row {
        Row::Partition(row) if &*row.topic == "orders" => Some(row),
        _ => None,
    });
    let orders = orders.expect("a topic");
    assert_eq!((orders.end.0, orders.traffic.records_in), (5, 5));
    assert_eq!(orders.bytes, orders.traffic.bytes_in);
}

#[test]
fn what_is_counted_of_a_topic_outlives_it() {
    use sordini_wire::message::delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse};
    let mut rig = Rig::new();
    rig.create("orders", &[]);
    assert_eq!(rig.produce("orders", batch(Codec::None, 0, b"value")), 0);
    rig.send(&fetch("orders", 0), FETCH);
    let request = DeleteTopicsRequest { topic_names: vec!["orders".into()], ..Default::default() };
    rig.answers.clear();
    let _: DeleteTopicsResponse = rig.ask(&request, 5);
    let Row::Broker(broker) = &report(&rig, 1).0[0] else { panic!("the broker comes first") };
    let gone = broker.deleted;
    assert_eq!((gone.records_in, gone.bytes_in), (1, gone.bytes_out), "it was read once");
}
