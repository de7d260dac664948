//! Where the sequence numbers of a producer may start.

use super::*;
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};

#[test]
fn the_batches_behind_a_failed_one_get_a_retriable_error() {
    let mut rig = Rig::new();
    assert_eq!(rig.produce("t", batch(Codec::None, 0, b"v")), 3);
    rig.create("t", &[]);
    let codes = [1, 2, 0, 1, 2].map(|n| rig.produce("t", batch(Codec::None, n, b"v")));
    assert_eq!(codes, [6, 6, 0, 0, 0]);
    let free = std::mem::take(&mut rig.now.disk_free);
    rig.wait(1);
    assert_eq!(rig.produce("t", batch(Codec::None, 3, b"v")), 56);
    rig.now.disk_free = free;
    rig.wait(1);
    let codes = [4, 3, 4, 6].map(|n| rig.produce("t", batch(Codec::None, n, b"v")));
    assert_eq!(codes, [6, 0, 0, 45]);
}

#[test]
fn a_transaction_with_its_own_epoch_starts_at_sequence_zero() {
    let mut rig = Rig::new();
    rig.create("t", &[]);
    let find = FindCoordinatorRequest { key: "x".into(), key_type: 1, ..Default::default() };
    let _: FindCoordinatorResponse = rig.ask(&find, 3);
    rig.wait(1000);
    let init = InitProducerIdRequest {
        transactional_id: Some("x".into()),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    };
    let producer: InitProducerIdResponse = rig.ask(&init, 5);
    assert_eq!(producer.error_code, 0);
    let codes = [1, 0, 1].map(|sequence| {
        let mut builder = BatchBuilder::new(Codec::None)
            .producer(producer.producer_id, producer.producer_epoch, sequence)
            .transactional();
        builder.push(rig.now.wall.0, None, Some(b"v"), &[]);
        let request =
            ProduceRequest { transactional_id: Some("x".into()), ..produce("t", builder.build()) };
        rig.send(&request, 12);
        rig.wait(10);
        let response: ProduceResponse = rig.answer(CONN, 12).expect("a response");
        response.responses[0].partition_responses[0].error_code
    });
    assert_eq!(codes, [45, 0, 0]);
    assert_eq!(rig.produce("t", batch(Codec::None, 7, b"v")), 0, "others may start anywhere");
}
