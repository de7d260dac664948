//! A compacted log with few live keys stays small, however long it is written to.

use super::broker::PRODUCE;
use super::trio::{Trio, encode};
use sordini_sim::load::wire;
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::message::add_partitions_to_txn::AddPartitionsToTxnResponse;
use sordini_wire::message::end_txn::EndTxnResponse;
use sordini_wire::message::find_coordinator::FindCoordinatorRequest;
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use sordini_wire::message::produce::ProduceResponse;
use sordini_wire::primitive::Uuid;

const WRITES: i32 = 400;

/// Its topic `t` has the default dirty ratio.
fn cluster() -> Trio {
    let mut trio = Trio::default();
    trio.settings = vec![
        ("log.cleanup.policy", "compact"),
        ("log.cleaner.backoff.ms", "500"),
        ("log.cleaner.delete.retention.ms", "1000"),
        ("log.message.timestamp.type", "LogAppendTime"),
        ("log.roll.ms", "1000"),
    ];
    // The journal wraps, so two commit batches must fit a file, as in production.
    trio.storage.insert(super::cold()).journal.group_bytes_max = 256 << 10;
    trio.start(&[0, 1, 2]);
    trio.create(0, "t", 3);
    trio
}

fn append(trio: &mut Trio, batch: BatchBuilder, transactional_id: Option<&str>) {
    let mut request = wire::produce("t".into(), Uuid::ZERO, 0, batch.build());
    request.transactional_id = transactional_id.map(Into::into);
    let response: ProduceResponse = trio.ask(trio.leader().expect("a leader"), &request, PRODUCE);
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0, "{:?}", trio.warnings);
}

fn assert_bounded(trio: &mut Trio, write: impl Fn(&mut Trio, i32)) {
    let mut peaks = [0; 4];
    for number in 0..WRITES {
        write(trio, number);
        trio.run(500);
        let peak = &mut peaks[(4 * number / WRITES) as usize];
        for n in 0..3 {
            let segments = trio.node(n).unwrap().storage().segments(trio.replica(n).unwrap().log);
            *peak = segments.iter().map(|segment| segment.bytes).sum::<u64>().max(*peak);
        }
    }
    assert!(peaks[3] < peaks[1] * 4 / 3, "the most bytes in each quarter: {peaks:?}");
}

#[test]
fn tombstones_do_not_put_off_their_own_removal() {
    assert_bounded(&mut cluster(), |trio, number| {
        for value in [Some(&b"v"[..]), None] {
            let mut batch = BatchBuilder::new(Codec::None);
            batch.push(1_700_000_000_000, Some(&number.to_be_bytes()), value, &[]);
            append(trio, batch, None);
        }
    });
}

#[test]
fn markers_do_not_put_off_their_own_removal() {
    for commits in [true, false] {
        let mut trio = cluster();
        let find = FindCoordinatorRequest { key: "id".into(), key_type: 1, ..Default::default() };
        trio.request(0, encode(&find, 3));
        let coordinator = trio.leader_of("__transaction_state").expect("a coordinator");
        let init = InitProducerIdRequest {
            transactional_id: Some("id".into()),
            transaction_timeout_ms: 60_000,
            ..Default::default()
        };
        let given: InitProducerIdResponse = trio.ask(coordinator, &init, 4);
        assert_eq!(given.error_code, 0);
        let producer = (given.producer_id, given.producer_epoch);
        assert_bounded(&mut trio, |trio, number| {
            let add = wire::add_partitions("id".into(), producer, [("t".into(), vec![0])]);
            let _: AddPartitionsToTxnResponse = trio.ask(coordinator, &add, 3);
            let batch = BatchBuilder::new(Codec::None).transactional();
            let mut batch = batch.producer(producer.0, producer.1, number);
            batch.push(1_700_000_000_000, Some(b"key"), Some(b"value"), &[]);
            append(trio, batch, Some("id"));
            let end = wire::end_txn("id".into(), producer, commits);
            assert_eq!(trio.ask::<_, EndTxnResponse>(coordinator, &end, 3).error_code, 0);
        });
    }
}
