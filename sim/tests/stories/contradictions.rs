//! Well-formed peer frames that contradict the receiver's state must not panic it.

use super::trio::{Trio, create, encode};
use bytes::Bytes;
use sordini_core::auth::Principal;
use sordini_core::metadata::members::Progress;
use sordini_core::metadata::{MetadataRecord, TopicId};
use sordini_core::node::Node;
use sordini_core::node::fencing::CONFLICT;
use sordini_core::partition::Partition;
use sordini_core::peers::frame::{Frame, LeaderReport, Lives, Loss, Query};
use sordini_core::peers::status::{Condition, Link, Status};
use sordini_core::txn::Producer;
use sordini_core::txn::messages::{End, Join, Marker, Message as Transaction};
use sordini_core::txn::outcomes::{Outcome, Question};
use sordini_log::{LogId, Offset};
use sordini_raft::NodeId;
use sordini_raft::consensus::{Ack, Append, Body, Candidacy, Holding, Message, Span};
use sordini_sim::chance::Chance;
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::message::find_coordinator::FindCoordinatorRequest;
use sordini_wire::message::init_producer_id::InitProducerIdRequest;
use std::panic::{AssertUnwindSafe, catch_unwind};

fn near(chance: &mut Chance, value: u64) -> u64 {
    match chance.below(40) {
        0 => *chance.pick(&[0, i16::MAX as u64, i32::MAX as u64, i64::MAX as u64, u64::MAX]),
        1..24 => value,
        _ => value.saturating_add(chance.below(5)).saturating_sub(2),
    }
}

/// A batch for a span. Its values are metadata records that may not apply, or none at all.
fn batch(chance: &mut Chance, span: Span) -> Bytes {
    let builder = BatchBuilder::new(Codec::None).base_offset(span.from as i64);
    let mut builder = builder.leader_epoch(span.epoch as i32);
    if chance.odds(1, 3) {
        let [id, epoch, sequence] = [0; 3].map(|value| near(chance, value));
        builder = builder.producer(id as i64, epoch as i16, sequence as i32).transactional();
    }
    for _ in span.from..span.to {
        let value = match chance.below(8) {
            0 => Bytes::from_static(b"no record"),
            1 => MetadataRecord::TopicDeleted { topic: TopicId([9; 16]) }.encode(),
            _ => MetadataRecord::NodeJoined { node: NodeId(7), life: chance.bits() }.encode(),
        };
        builder.push(1, None, Some(&value), &[]);
    }
    if span.from < span.to { builder.build_batch().into_bytes() } else { Bytes::new() }
}

fn replication(chance: &mut Chance, sender: &Node, partition: &Partition) -> (Frame, Bytes) {
    let replica = &partition.replicated.replica;
    let log = replica.log();
    let [from, start, end, high_watermark] = [log.end(); 4].map(|end| near(chance, end));
    let epoch = near(chance, replica.epoch().into()) as u32;
    let previous = near(chance, log.epoch_before(from).unwrap_or(0).into()) as u32;
    let to = from.wrapping_add(chance.below(4));
    let span = Span { epoch: near(chance, epoch.into()) as u32, from, to };
    let (floor, first) = (near(chance, log.start()), chance.odds(1, 4));
    let ack = Ack { held: Some(start), version: near(chance, 1), floor };
    let body = match chance.below(18) {
        0 => Body::Vote(Candidacy { log_epoch: epoch, end, version: 1 }),
        1 => Body::Voted { floor: end },
        2 => Body::Appended { verified: end, ack },
        3 => Body::Synced(ack),
        4 => Body::Diverged { epoch: previous, end },
        5 => Body::Ask { span, leads: first },
        6 => Body::Answer { span, holding: Holding::Have { to } },
        7 => Body::Answer { span, holding: Holding::Trimmed { start } },
        8 => Body::TakeOver,
        _ => Body::Append(Append { start, previous, span, first, high_watermark, floor }),
    };
    let payload = match body {
        Body::Append(_) | Body::Answer { holding: Holding::Have { .. }, .. } => batch(chance, span),
        _ => Bytes::new(),
    };
    let lives = Lives { from: sender.life(), to: replica.me().life };
    let message = Message { epoch, body };
    (Frame::Log { log: partition.log, lives, message, batches: Bytes::new() }, payload)
}

fn transaction(chance: &mut Chance, partition: &Partition) -> Transaction {
    let [id, epoch, index, number] = [0; 4].map(|value| near(chance, value));
    let producer = Producer { id: id as i64, epoch: epoch as i16 };
    let (place, adds) = (((*partition.name).into(), index as i32), chance.odds(1, 2));
    let join = Join { id: "x".into(), producer, place, adds, number };
    let end = End {
        id: join.id.clone(),
        place: join.place.clone(),
        marker: Marker { producer, commits: adds, version: near(chance, 2) as i16 },
        coordinator_epoch: near(chance, 0) as i32,
        decided: Offset(number),
    };
    match chance.below(4) {
        0 => Transaction::Join(join),
        1 => Transaction::Joined { join, done: Ok(Offset(number)) },
        2 => Transaction::End(end),
        _ => Transaction::Marked(end),
    }
}

fn query(chance: &mut Chance, partition: &Partition) -> Query {
    let number = near(chance, 0);
    match transaction(chance, partition) {
        Transaction::Join(Join { producer, place, .. }) => {
            Query::OutcomeRequest(Question { producer, place, number })
        }
        Transaction::End(end) => {
            let question =
                Question { producer: end.marker.producer, place: end.place.clone(), number };
            Query::OutcomeResponse(question, Outcome::Decided { end, is_complete: true })
        }
        Transaction::Joined { .. } => Query::MetadataEndRequest { number },
        Transaction::Marked(end) => Query::MetadataEndResponse { number, end: end.decided },
    }
}

fn about_the_cluster(
    chance: &mut Chance,
    partition: &Partition,
    (log, epoch, end): (LogId, u32, Offset),
    number: u64,
) -> Frame {
    let node = |chance: &mut Chance| NodeId(near(chance, 1) as i32);
    let nodes: Vec<NodeId> = (0..chance.below(4)).map(|_| node(chance)).collect();
    let frame = match chance.below(8) {
        0 => {
            let link = |node: &NodeId| Link {
                node: *node,
                receives: [chance.below(2) == 0, chance.below(2) == 0],
                echo: [near(chance, 1), near(chance, 1)],
                is_up: chance.below(2) == 0,
                is_timely: chance.below(2) == 0,
            };
            let links = nodes.iter().map(link).collect();
            let condition = *chance.pick(&[Condition::Healthy, Condition::Stalled]);
            Frame::Status(Status { condition, tick: number, links })
        }
        1 => Frame::Ping { tick: number },
        2 => Frame::Declined { number },
        3 if number & 1 == 0 => Frame::Elect { log },
        3 => Frame::LedVersion { log, version: number },
        4 => Frame::WantMetadataEnd { round: number },
        5 => Frame::MetadataEnd { round: number, end },
        6 => {
            let loss = *chance.pick(&[Loss::Own(number), Loss::Partner(number)]);
            let index = near(chance, partition.index as u64) as i32;
            Frame::Rebuild { topic: partition.topic, partition: index, loss }
        }
        _ => Frame::Leader(LeaderReport { log, epoch, version: number as u32, isr: nodes }),
    };
    match chance.below(3) {
        0 => Frame::Relay { from: node(chance), to: node(chance), frame: Box::new(frame) },
        _ => frame,
    }
}

/// A frame with values near the receiver's, and its payload.
fn frame(chance: &mut Chance, sender: &Node, receiver: &Node) -> (Frame, Bytes) {
    let partition = *chance.pick(&receiver.partitions().values().collect::<Vec<_>>());
    let log = LogId(near(chance, partition.log.0));
    let epoch = near(chance, partition.epoch().0.into()) as u32;
    let (end, number) = (Offset(near(chance, partition.end().0)), near(chance, 0));
    let mut members = partition.replicated.replica.hard().configuration.clone();
    members.version = near(chance, members.version);
    members.learners = members.voters.split_off(chance.index(members.voters.len() + 1));
    let frame = match chance.below(48) {
        0 => Frame::Members(members),
        1 => Frame::Leads { log, epoch },
        2 => Frame::WantState { log, end, at: number },
        3 => Frame::Rests { log, epoch, end },
        4 => Frame::Confirm { log, epoch, round: number },
        5 => Frame::Confirmed { log, epoch, round: number },
        6 => Frame::Progress { log, progress: Progress { version: number, ready: members.voters } },
        7 => Frame::Knows { end },
        8 => Frame::Answer { number: number / 2, answer: None },
        9 => Frame::WantProducerIds,
        10 => Frame::ProducerIds(number as i64..end.0 as i64),
        11 | 12 => {
            let (principal, request) = (Principal::default(), create("u", 3));
            Frame::Request {
                number,
                listener: epoch as u16,
                host: None,
                principal,
                groups: Default::default(),
                request,
            }
        }
        13 | 14 => {
            let state = match log {
                LogId::METADATA => sender.metadata().give(),
                _ => partition.give().unwrap_or_default().1,
            };
            let len = near(chance, state.len() as u64);
            return (Frame::State { log, end, at: number, len, bytes: Bytes::new() }, state);
        }
        19 => Frame::Query(query(chance, partition)),
        15..19 => Frame::Transaction(transaction(chance, partition)),
        40.. => about_the_cluster(chance, partition, (log, epoch, end), number),
        _ => return replication(chance, sender, partition),
    };
    (frame, Bytes::new())
}

/// Injects frames, then restarts all nodes on what they have stored.
fn run(trio: &mut Trio, seed: u64) {
    let chance = &mut Chance::new(seed, 0);
    for _ in 0..5 {
        let from = chance.index(3);
        let to = (from + 1 + chance.index(2)) % 3;
        for _ in 0..chance.below(40) {
            let (Some(sender), Some(receiver)) = (trio.node(from), trio.node(to)) else { break };
            let (frame, payload) = frame(chance, sender, receiver);
            let mut bytes = frame.head(payload.len());
            bytes.extend_from_slice(&payload);
            trio.inject(from, to, bytes);
        }
        trio.run(chance.below(600));
    }
    trio.kill(&[0, 1, 2]);
    (0..3).for_each(|n| trio.boot(n, true));
    trio.run(1500);
}

#[test]
fn no_peer_frame_panics_its_receiver() {
    let mut founded = Trio::founded();
    let find = FindCoordinatorRequest { key: "x".into(), key_type: 1, ..Default::default() };
    founded.request(0, encode(&find, 2));
    let transactional_id = Some("x".into());
    let init = InitProducerIdRequest {
        transactional_id,
        transaction_timeout_ms: 500,
        ..Default::default()
    };
    (0..3).for_each(|n| founded.request(n, encode(&init, 2)));
    let (mut panicked, mut conflicts) = (Vec::new(), 0);
    // Seed 1851 truncates inside a batch that is not cached.
    for seed in (0..400).chain([1851]) {
        let mut trio = founded.clone();
        if catch_unwind(AssertUnwindSafe(|| run(&mut trio, seed))).is_err() {
            panicked.push(seed);
        }
        conflicts += u32::from(trio.warnings.iter().any(|what| what.contains(CONFLICT)));
    }
    assert!(panicked.is_empty(), "seeds {panicked:?}");
    assert!(conflicts > 100, "only {conflicts} runs met a contradiction");
}
