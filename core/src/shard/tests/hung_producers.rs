//! Which producers lose their connection after AddOffsetsToTxn.

use super::*;
use sordini_wire::message::add_offsets_to_txn::*;
use sordini_wire::message::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use sordini_wire::message::end_txn::*;
use sordini_wire::message::txn_offset_commit::*;

#[derive(Clone, Copy)]
enum Step {
    Add,
    Commit,
    Abort,
}

fn is_closed_after(software: &str, steps: &[Step]) -> bool {
    let mut rig = Rig::with_groups(&[]);
    let request = ApiVersionsRequest {
        client_software_name: software.into(),
        client_software_version: "2.16.1".into(),
        ..Default::default()
    };
    let _: ApiVersionsResponse = rig.ask(&request, 3);
    let producer = rig.init("x");
    let (producer_id, producer_epoch) = (producer.producer_id, producer.producer_epoch);
    let add = AddOffsetsToTxnRequest {
        transactional_id: "x".into(),
        group_id: "g".into(),
        producer_id,
        producer_epoch,
        ..Default::default()
    };
    let (name, partitions) = ("t".into(), vec![Default::default()]);
    let commit = TxnOffsetCommitRequest {
        transactional_id: "x".into(),
        group_id: "g".into(),
        producer_id,
        producer_epoch,
        topics: vec![TxnOffsetCommitRequestTopic { name, partitions, ..Default::default() }],
        ..Default::default()
    };
    let transactional_id = "x".into();
    let abort =
        EndTxnRequest { transactional_id, producer_id, producer_epoch, ..Default::default() };
    for step in steps {
        let code = match step {
            Step::Add => rig.ask::<_, AddOffsetsToTxnResponse>(&add, 3).error_code,
            Step::Commit => {
                rig.ask::<_, TxnOffsetCommitResponse>(&commit, 3).topics[0].partitions[0].error_code
            }
            Step::Abort => rig.ask::<_, EndTxnResponse>(&abort, 3).error_code,
        };
        rig.wait(1000);
        assert_eq!((code, rig.closed.len()), (0, 0));
    }
    rig.wait(1000);
    rig.closed == [CONN]
}

#[test]
fn only_a_librdkafka_producer_that_owes_its_offsets_is_disconnected() {
    use Step::{Abort, Add, Commit};
    assert!(is_closed_after("librdkafka", &[Add]));
    assert!(is_closed_after("confluent-kafka-python", &[Add, Commit, Add]));
    assert!(!is_closed_after("librdkafka", &[Add, Commit]));
    assert!(!is_closed_after("librdkafka", &[Add, Commit, Add, Commit]));
    assert!(!is_closed_after("librdkafka", &[Add, Abort]));
    assert!(!is_closed_after("apache-kafka-java", &[Add]));
}
