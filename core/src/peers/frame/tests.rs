//! Encoding and decoding of peer frames.

use super::*;
use crate::base::Condition;
use crate::metadata::TopicId;
use crate::peers::history::Position;
use crate::peers::status::Link;
use crate::share::messages as share;
use crate::txn::messages::{End, Join, Marker};
use crate::txn::{Producer, Refusal};
use sordini_raft::consensus::ReplicaId;
use sordini_raft::consensus::{Ack, Append, Body, Candidacy, Holding, Span};
use sordini_wire::primitive::Uuid;
use sordini_wire::record::group::ShareWindowValue;

fn cut(body: CutBody) -> Frame {
    Frame::Cut(Box::new(CutMessage { cut: 1, serial: 2, log: LogId(7), body }))
}

fn relay(frame: Frame) -> Frame {
    Frame::Relay { from: NodeId(1), to: NodeId(2), frame: Box::new(frame) }
}

#[test]
fn a_frame_is_relayed_only_once() {
    let bytes = relay(relay(Frame::WantProducerIds)).head(0).split_off(4);
    assert_eq!(Frame::read(bytes.freeze()), Err(Malformed::UnknownExtension));
}

fn all() -> Vec<Frame> {
    let link = Link {
        node: NodeId(2),
        receives: [true, false],
        echo: [3, 4],
        is_up: true,
        is_timely: false,
    };
    let log = LogId(7);
    let (span, ack) =
        (Span { epoch: 3, from: 4, to: 9 }, Ack { held: Some(8), version: 2, floor: 3 });
    let candidacy = Candidacy { log_epoch: 2, end: 9, version: 1 };
    let (start, previous, high_watermark, floor) = (4, 2, 5, 3);
    let bodies = [
        Body::PreVote(candidacy),
        Body::PreVoted,
        Body::Vote(candidacy),
        Body::Voted { floor: 3 },
        Body::Append(Append { start, previous, span, first: true, high_watermark, floor }),
        Body::Appended { verified: 9, ack },
        Body::Synced(Ack { held: None, ..ack }),
        Body::Diverged { epoch: 2, end: 4 },
        Body::Ask { span, leads: true },
        Body::Answer { span, holding: Holding::Have { to: 6 } },
        Body::Answer { span, holding: Holding::Trimmed { start: 6 } },
        Body::TakeOver,
        Body::Outdated,
    ];
    let of_log = |body| {
        let message = Message { epoch: 9, body };
        let (lives, batches) = (Lives { from: 5, to: 6 }, Bytes::from_static(b"batches"));
        Frame::Log { log, lives, message, batches }
    };
    let member = ReplicaId { node: NodeId(2), life: 1 << 50 };
    let place = (Str::from("orders"), 3);
    let producer = Producer { id: 5, epoch: 6 };
    let id = Str::from("copier");
    let join = Join { id: id.clone(), producer, place: place.clone(), adds: true, number: 8 };
    let marker = Marker { producer, commits: true, version: 2 };
    let end = End { id, place, marker, coordinator_epoch: 4, decided: Offset(77) };
    let refused = Err(Refusal::Ending);
    let rest = [
        Frame::Hello(Hello {
            node: NodeId(3),
            life: 9,
            cluster: Some("castle".into()),
            members: 2,
            endpoints: vec![Endpoint { host: "a.example".into(), port: 9092 }],
            rack: None,
            has_words: true,
            began: Beginning { process: 69, groups: 70 },
        }),
        Frame::Members(Configuration { version: 4, voters: vec![member], ..Default::default() }),
        Frame::Leads { log, epoch: 5 },
        Frame::Request {
            number: 1,
            listener: 2,
            host: "::1".parse().ok(),
            principal: Principal::user("CN=alice"),
            groups: Groups::default(),
            request: Bytes::from_static(b"request"),
        },
        Frame::Request {
            number: 1,
            listener: 2,
            host: None,
            principal: Principal::user("alice"),
            groups: Groups::new(["dev", "ops"]),
            request: Bytes::from_static(b"request"),
        },
        Frame::Answer { number: 1, answer: Some(Bytes::from_static(b"answer")) },
        Frame::Answer { number: 1, answer: None },
        Frame::Transaction(TransactionMessage::Join(join.clone())),
        Frame::Transaction(TransactionMessage::Joined { join: join.clone(), done: refused }),
        Frame::Transaction(TransactionMessage::Joined { join, done: Ok(Offset(4)) }),
        Frame::Transaction(TransactionMessage::End(end.clone())),
        Frame::Transaction(TransactionMessage::Marked(end)),
        Frame::WantProducerIds,
        Frame::Knows { end: Offset(5) },
        Frame::WantState { log, end: Offset(6), at: 7 },
        Frame::State { log, end: Offset(6), at: 7, len: 9, bytes: Bytes::from_static(b"st") },
        Frame::Rests { log, epoch: 5, end: Offset(7) },
        Frame::Alive { groups: 71 },
        Frame::Handshake(Handshake::Directory(Directory {
            runs: vec![Beginning { process: 1, groups: 2 }],
            missed_receiver: true,
            members: Configuration::default(),
            topics: vec![(log, TopicId::METADATA)],
        })),
        Frame::Handshake(Handshake::Accepted {
            process: 1,
            positions: vec![Position { node: NodeId(2), life: 3, process: 4, groups: 5 }],
        }),
        Frame::Handshake(Handshake::Conflict { process: 1, log, has_quorum: true }),
        Frame::Forgotten { process: 9, groups: 72 },
        Frame::Cleaned {
            log,
            life: 2,
            point: CleanPoint { through: Offset(9), horizon: Offset(4) },
        },
        Frame::Draft { record: Bytes::from_static(b"record") },
        cut(CutBody::Pause { ms: 500 }),
        cut(CutBody::Quiet { epoch: 2, commits: 3 }),
        cut(CutBody::Uploaded { chunk: Default::default(), cleaned: Default::default() }),
        cut(CutBody::Restart { start: Offset(4) }),
        cut(CutBody::Trace { ms: 500, since: Some(Offset(4)), seen: Offset(9) }),
        cut(CutBody::Traced {
            epoch: 2,
            commits: 3,
            trace: Box::new(crate::txn::trace::Trace {
                wrote: vec![(5, log)],
                known: vec![5, 6],
                unmarked: vec![log],
                ..Default::default()
            }),
        }),
        cut(CutBody::Writers { from: Offset(4), taken_ms: 9 }),
        cut(CutBody::Wrote { position: Default::default(), producers: Some(vec![5]) }),
        cut(CutBody::Unable(crate::metadata::remote::StaleCause::Corrupt)),
        cut(CutBody::Repair(Default::default())),
        Frame::Confirm { log, epoch: 5, round: 8 },
        Frame::Confirmed { log, epoch: 5, round: 9 },
        Frame::Progress { log, progress: Progress { version: 3, ready: vec![member] } },
        Frame::ProducerIds(5..7),
        Frame::Status(Status { condition: Condition::Stalled, tick: 9, links: vec![link] }),
        Frame::Ping { tick: 8 },
        Frame::Load(LoadMessage::Request),
        Frame::Load(LoadMessage::Offload(vec![NodeId(1), NodeId(3)])),
        Frame::Mirror(Box::new(MirrorMessage::WantEnds { logs: vec![1, 2] })),
        Frame::Credentials { id: 7, properties: Hidden(Bytes::from_static(b"{}")) },
        Frame::Load(LoadMessage::Report(Box::new(LoadSlice {
            report: 300,
            index: 1,
            logs: vec![LogLoad {
                log,
                bytes: u64::MAX,
                is_outrun: true,
                is_stalled: true,
                ..Default::default()
            }],
            node: Some(NodeReport { free_bytes: 1 << 40, errors: 3, ..Default::default() }),
        }))),
        Frame::Stop(StopMessage::Request(5)),
        Frame::Stop(StopMessage::Release(6)),
        Frame::Stop(StopMessage::Promise(7)),
        Frame::Stop(StopMessage::Refusal(8)),
        Frame::Stop(StopMessage::Probe(9)),
        Frame::Stop(StopMessage::Synced(10)),
        Frame::Store(StoreView { process: 1, token: 2, result: (3, true), ..Default::default() }),
        Frame::Store(StoreView { url: u32::MAX, awaits_chunks: true, ..Default::default() }),
        Frame::Store(StoreView { keeps_removed: true, ..Default::default() }),
        Frame::Store(StoreView { has_set_aside: true, ..Default::default() }),
        Frame::Listeners(Listeners(vec![("IN".into(), Endpoint { host: "a".into(), port: 1 })])),
        Frame::Leader(LeaderReport { log, epoch: 5, version: 2, isr: vec![NodeId(1), NodeId(3)] }),
        relay(Frame::Elect { log }),
        Frame::LedVersion { log, version: 3 },
        Frame::Declined { number: 7 },
        Frame::WantMetadataEnd { round: 3 },
        Frame::MetadataEnd { round: 3, end: Offset(9) },
        Frame::Rebuild { topic: TopicId([7; 16]), partition: 2, loss: Loss::Own(3) },
        Frame::Rebuild { topic: TopicId([7; 16]), partition: 2, loss: Loss::Partner(3) },
        Frame::Membership(Membership::WantInvitation),
        Frame::Query(Query::MetadataEndRequest { number: 1 }),
        Frame::Unclean(Unclean {
            partition: (TopicId([7; 16]), 2),
            version: 3,
            step: UncleanStep::Survey,
        }),
        Frame::TieredLog {
            log,
            lives: Lives { from: 5, to: 6 },
            message: Message { epoch: 9, body: Body::TakeOver },
            batches: Bytes::new(),
        },
    ];
    let shares = share_messages().map(|message| Frame::Query(Query::Share(message)));
    bodies.into_iter().map(of_log).chain(rest).chain(shares).collect()
}

fn share_messages() -> [share::Message; 11] {
    let (log, group) = (LogId(7), Str::from("workers"));
    let tag = share::Tag { window: -5, sequence: 6 };
    let key = share::WindowKey { group: group.clone(), partition: (Uuid([3; 16]), 2), log };
    let value = ShareWindowValue { lease: 1, owner: 2, start_offset: 40, ..Default::default() };
    let status = share::Status { log, log_start: 1, high_watermark: 9, acquired: 3, retrying: 2 };
    let load = share::StateRequest::Load { owner: 2, leader_epoch: 4 };
    let (member, partitions) = ("worker".into(), vec![key.partition, (Uuid([4; 16]), 0)]);
    let holdings = share::Holdings { group: group.clone(), member, partitions };
    [
        share::Message::Drain(holdings.clone(), 10_000),
        share::Message::Drained(holdings),
        share::Message::Resume(key.clone()),
        share::Message::State(tag, key.clone(), load),
        share::Message::State(tag, key, share::StateRequest::Write(value.clone())),
        share::Message::Loaded(tag, value),
        share::Message::Committed(tag),
        share::Message::Refused(tag, share::StateError::Capped),
        share::Message::DeadLetters(tag, log, Bytes::from_static(b"batch")),
        share::Message::StatusRequest(group.clone(), vec![log, LogId(8)]),
        share::Message::StatusResponse(group, vec![status]),
    ]
}

#[test]
fn every_frame_survives_its_encoding_and_no_part_of_one_is_another() {
    for frame in all() {
        let batches = match &frame {
            Frame::Log { batches: rest, .. } | Frame::State { bytes: rest, .. } => rest.clone(),
            _ => Bytes::new(),
        };
        let mut bytes = frame.head(batches.len());
        bytes.extend_from_slice(&batches);
        assert_eq!(bytes.get_u32() as usize, bytes.len());
        let bytes = bytes.freeze();
        assert_eq!(Frame::read(bytes.clone()), Ok(frame.clone()));
        for len in 0..bytes.len() {
            // What runs to the end of a frame may be shorter.
            let found = Frame::read(bytes.slice(..len));
            assert!(found != Ok(frame.clone()));
        }
    }
    assert_eq!(Frame::read(Bytes::from_static(&[99])), Err(Malformed::Nonsense));
}

/// The levels of released frames, by their numbers on the wire. No arm ever changes.
#[test]
fn a_released_frame_keeps_its_feature_level() {
    for frame in all() {
        let head = frame.head(0).split_off(4);
        let level = match head.strip_prefix(&EXTENSION).unwrap_or(&head[..]) {
            [29, ..] | [120, 3, ..] => 5,
            [0..=18 | 20..=23 | 40 | 50..=59 | 70 | 130, ..] | [30, 1..=5, ..] => 1,
            [90 | 91, ..] => 2,
            [19 | 100, ..] | [30, 6, 0..=8, ..] => 3,
            _ => 4,
        };
        assert_eq!(frame.level().0, level, "{frame:?}");
    }
    assert_eq!(relay(cut(CutBody::Locate)).level().0, 3);
}

#[test]
fn a_node_that_speaks_another_version_is_told_from_one_that_speaks_nonsense() {
    let hello = all().into_iter().find(|frame| matches!(frame, Frame::Hello(_)));
    let mut bytes = hello.expect("it is one of them").head(0).split_off(4);
    bytes[1..3].copy_from_slice(&7_u16.to_be_bytes());
    let why = Frame::read(bytes.freeze()).expect_err("nobody speaks it yet");
    assert_eq!(why, Malformed::Version(7));
    assert!(why.to_string().contains("version 7"), "{why}");
}

#[test]
fn an_unknown_extension_is_skipped_by_this_release_and_by_those_without_extensions() {
    let mut bytes = Bytes::from([&EXTENSION[..], &[255, 1, 2]].concat());
    assert_eq!(Frame::read(bytes.clone()), Err(Malformed::UnknownExtension));
    assert!(matches!(read(&mut bytes), Some(Frame::Answer { number: u64::MAX, .. })));
}
