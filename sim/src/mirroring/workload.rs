//! The clients that move from one cluster to the other: producers, groups and their monitor.

mod reader;

use super::Side;
use super::client::{Client, Server, TRANSACTION, checked};
use super::history::{CONSUMED, LATE, LEDGERS, Place, Sent, TABLE, TRIMMED};
use super::tasks::{PATIENCE, Task};
use crate::failure::Failure;
use crate::heap::MS;
use crate::load::wire;
use crate::scenario::Ending;
use bytes::Bytes;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::add_partitions_to_txn::AddPartitionsToTxnResponse;
use sordini_wire::message::delete_records::DeleteRecordsResponse;
use sordini_wire::message::end_txn::EndTxnResponse;
use sordini_wire::message::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use sordini_wire::primitive::Str;

const TRANSACTIONAL_ID: &str = "m-transfer";
/// The first of these groups moves, and the second stays.
const MOVER: &str = "mover";
const STAYER: &str = "stayer";
/// The keys of the table.
const KEYS: u64 = 6;
const BACKOFF_MS: u64 = 30;

pub(super) fn tasks<'p>(client: &mut dyn FnMut() -> Client<'p>) -> Vec<Task<'p>> {
    vec![
        Box::pin(produce(client(), &[TRIMMED, CONSUMED, CONSUMED], true)),
        Box::pin(produce(client(), &[TRIMMED, CONSUMED, LATE], false)),
        Box::pin(produce(client(), &[TABLE], false)),
        Box::pin(transact(client())),
        Box::pin(consume(client(), MOVER)),
        Box::pin(consume(client(), STAYER)),
        Box::pin(monitor(client())),
        Box::pin(trim(client())),
        Box::pin(reader::read(client())),
    ]
}

/// A producer's ID and epoch in one cluster, and its next sequences.
struct Session {
    side: Side,
    id: i64,
    epoch: i16,
    is_transactional: bool,
    sequences: BTreeMap<Place, i32>,
}

async fn init(client: &mut Client<'_>, side: Side, is_transactional: bool) -> Option<Session> {
    let transactional_id = is_transactional.then_some(Str::of(TRANSACTIONAL_ID));
    let request = InitProducerIdRequest {
        transactional_id,
        transaction_timeout_ms: 2000,
        ..Default::default()
    };
    let server = if is_transactional {
        Server::Coordinator(TRANSACTION, TRANSACTIONAL_ID)
    } else {
        Server::Any
    };
    let read = |r: InitProducerIdResponse| checked(r.error_code, (r.producer_id, r.producer_epoch));
    let (id, epoch) = client.call((side, server), 4, &request, read).await.ok()?;
    client.pair().history.producer_ids.insert((side, id));
    Some(Session { side, id, epoch, is_transactional, sequences: BTreeMap::new() })
}

/// False if leader epochs begin so high that a cut-over cannot raise them.
fn has_eras(client: &Client<'_>) -> bool {
    !client.pair().has(|scenario| scenario.limits.first_leader_epoch >= 1 << 30)
}

/// A batch of new records, and the index of its first one in the history.
fn batch(client: &Client<'_>, session: &Session, to: Place) -> (Bytes, usize, usize) {
    let pair = &mut *client.pair();
    let sequence = session.sequences.get(&to).copied().unwrap_or(0);
    let codec = if pair.chance.odds(1, 5) { Codec::Lz4 } else { Codec::None };
    let builder = BatchBuilder::new(codec).producer(session.id, session.epoch, sequence);
    let mut builder = if session.is_transactional { builder.transactional() } else { builder };
    let (first, count) = (pair.history.sent.len(), 1 + pair.chance.index(3));
    let transaction = session.is_transactional.then(|| pair.history.transactions.len() - 1);
    for number in first..first + count {
        let (key, value) =
            (format!("key {}", pair.chance.below(KEYS)), format!("record {number:40}"));
        // No later record repairs the loss of a key that is written only once.
        let key = if number.is_multiple_of(5) { format!("unique {number}") } else { key };
        let is_tombstone = to == TABLE && pair.history.has_tombstones && pair.chance.odds(1, 4);
        let value = (!is_tombstone).then_some(value.as_bytes());
        let timestamp = pair.new.begins_ms + number as i64;
        builder.push(timestamp, Some(key.as_bytes()), value, &[(b"header", Some(b"value"))]);
        pair.history.sent.push(Sent { to, side: session.side, place: None, transaction });
    }
    (builder.build(), first, count)
}

/// Sends a batch until it is acknowledged or refused, or `gives_up`. False ends the session.
async fn send(
    client: &mut Client<'_>,
    session: &mut Session,
    to: Place,
    gives_up: impl Fn(&Client<'_>) -> bool,
) -> Result<bool, Failure> {
    let has_issued = |side| client.pair().history.producer_ids.contains(&(side, session.id));
    if has_issued(Side::Old) && has_issued(Side::New) {
        let what = format!("both clusters have issued the producer ID {}", session.id);
        return Err(Failure::new("acked_durability", what));
    }
    let (bytes, first, count) = batch(client, session, to);
    let id = session.is_transactional.then_some(Str::of(TRANSACTIONAL_ID));
    loop {
        match client.produce(session.side, to, bytes.clone(), id.clone()).await {
            Ok(offset) => {
                let pair = &mut *client.pair();
                // Kafka may have lost it while the response was on its way.
                let is_lost = session.side == Side::Old
                    && pair.old.is_none()
                    && !pair.kafka.has(to, offset, &bytes);
                for (sent, offset) in pair.history.sent[first..][..count].iter_mut().zip(offset..) {
                    sent.place = Some(offset).filter(|_| !is_lost);
                }
                *session.sequences.entry(to).or_default() += count as i32;
                return Ok(true);
            }
            Err(
                code
                @ (ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER | ErrorCode::INVALID_PRODUCER_EPOCH),
            ) if !session.is_transactional && has_eras(client)
                || code == ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
                    && !session.sequences.contains_key(&to) =>
            {
                let what =
                    format!("the next batch of producer {} for {to:?} gets {code:?}", session.id);
                return Err(Failure::new("acked_durability", what));
            }
            Err(code) if code.is_retriable() && !gives_up(client) => client.sleep(BACKOFF_MS).await,
            Err(_) => return Ok(false),
        }
    }
}

/// Between two writes. With the slowest disks, the source can outrun its copy for good, so the
/// producers are throttled once the operator has used half of its patience.
async fn pause(client: &Client<'_>, ms: u64) {
    let is_throttled = client.with(|pair| {
        pair.healed_at.is_some_and(|at| at + PATIENCE / 2 < pair.now)
            && pair.scenario(pair.history.home.other()).is_some_and(|copy| copy.pace.disk >= 5 * MS)
    });
    client.sleep(if is_throttled { 10 * ms } else { ms }).await;
}

/// An `is_early` producer moves before the cut-over, and retries. The others try the old cluster
/// for a while after it.
async fn produce(mut client: Client<'_>, places: &[Place], is_early: bool) -> Result<(), Failure> {
    let side_of = |client: &Client<'_>| {
        let pair = client.pair();
        let is_early = is_early && pair.history.is_moving && pair.story.ending != Ending::None;
        if is_early { pair.history.home.other() } else { pair.history.home }
    };
    client.pair().history.producers += 1;
    let mut session: Option<Session> = None;
    while !client.pair().history.is_over {
        pause(&client, 50).await;
        let side = side_of(&client);
        // A producer that keeps running takes its ID and sequences along.
        if let Some(moved) = session.take_if(|session| session.side != side) {
            session = (client.below(3) > 0).then_some(Session { side, ..moved });
        }
        let Some(open) = &mut session else {
            session = init(&mut client, side, false).await;
            continue;
        };
        let to = places[client.below(places.len() as u64) as usize];
        let gives_up =
            |client: &Client<'_>| side_of(client) != side || client.pair().history.is_over;
        let exists = to != LATE || client.bound(side, to, true).await.is_ok();
        if exists && !send(&mut client, open, to, gives_up).await? {
            // Java and librdkafka bump the epoch by themselves.
            (open.epoch, open.sequences) = (open.epoch + 1, BTreeMap::new());
            session.take_if(|open| client.below(8) == 0 || open.epoch == i16::MAX);
        }
    }
    client.pair().history.producers -= 1;
    Ok(())
}

async fn transact(mut client: Client<'_>) -> Result<(), Failure> {
    client.pair().history.producers += 1;
    // After a failure, the next session aborts what the last one has left open.
    let (mut session, mut unfinished): (Option<Session>, Option<Side>) = (None, None);
    loop {
        pause(&client, 60).await;
        let (home, is_over, is_lost) = client
            .with(|pair| (pair.history.home, pair.history.is_over, pair.calls.is_source_lost));
        unfinished.take_if(|side| *side == Side::Old && is_lost);
        if is_over && unfinished.is_none() {
            break;
        }
        if let Some(moved) = session.take_if(|session| session.side != home) {
            session = (client.below(2) == 0).then_some(Session { side: home, ..moved });
        }
        let Some(open) = &mut session else {
            session = init(&mut client, unfinished.unwrap_or(home), true).await;
            unfinished.take_if(|_| session.is_some());
            continue;
        };
        if !transfer(&mut client, open).await? {
            unfinished = session.take().map(|session| session.side);
        }
    }
    client.pair().history.producers -= 1;
    Ok(())
}

/// One transaction. False if it has failed.
async fn transfer(client: &mut Client<'_>, session: &mut Session) -> Result<bool, Failure> {
    let (side, id) = (session.side, Str::of(TRANSACTIONAL_ID));
    let coordinator = (side, Server::Coordinator(TRANSACTION, TRANSACTIONAL_ID));
    let (producer, topics) =
        ((session.id, session.epoch), LEDGERS.map(|(name, index)| (Str::of(name), vec![index])));
    let request = wire::add_partitions(id.clone(), producer, topics);
    let read = |response: AddPartitionsToTxnResponse| {
        let mut results = response
            .results_by_topic_v3_and_below
            .iter()
            .flat_map(|topic| &topic.results_by_partition);
        results.try_for_each(|result| checked(result.partition_error_code, ()))
    };
    if client.call(coordinator, 3, &request, read).await.is_err() {
        return Ok(false);
    }
    let number = client.with(|pair| {
        pair.history.transactions.push(Some(false));
        pair.history.transactions.len() - 1
    });
    // A partition that gets no record gets a lone marker from Kafka.
    let skipped = client.below(8) as usize;
    for (_, to) in LEDGERS.into_iter().enumerate().filter(|(index, _)| *index != skipped) {
        if !send(client, session, to, |client| client.below(4) == 0).await? {
            return Ok(false);
        }
    }
    let pause_ms = if client.below(6) == 0 { 300 } else { 10 };
    client.sleep(pause_ms).await;
    let mut odds = 4;
    while client.pair().history.holds_transaction {
        (client.pair().history.is_transaction_held, odds) = (true, 2);
        client.sleep(10).await;
    }
    let committed = client.below(odds) > 0;
    client.pair().history.transactions[number].take_if(|_| committed);
    let request = wire::end_txn(id, producer, committed);
    let ended =
        client.call(coordinator, 3, &request, |r: EndTxnResponse| checked(r.error_code, ())).await;
    if ended.is_ok() {
        client.pair().history.transactions[number] = Some(committed);
    }
    Ok(ended.is_ok())
}

/// Reads and commits in sessions, each of which must begin where the last one has ended.
async fn consume(mut client: Client<'_>, group: &'static str) -> Result<(), Failure> {
    // A commit without a response may take effect at any later time.
    let (mut side, mut last, mut doubtful) = (Side::Old, -1, BTreeSet::new());
    let (moves_early, mut has_moved) = (client.below(2) == 0, false);
    while !client.pair().history.is_over {
        client.sleep(100).await;
        let (home, is_moving) = client.with(|pair| (pair.history.home, pair.history.is_moving));
        let wanted = if is_moving && moves_early { home.other() } else { home };
        // No client asks for its offsets in a topic that it does not see.
        if group == MOVER && side != wanted && client.bound(wanted, CONSUMED, true).await.is_ok() {
            (side, has_moved) = (wanted, true);
        }
        let Ok(found) = client.committed(side, group, CONSUMED, false).await else { continue };
        let is_excused = client.with(|pair| {
            let history = &pair.history;
            let is_lost = pair.calls.is_source_lost || !history.forced.is_empty();
            let is_old = has_moved && found < last && (is_lost || history.is_warned(side, group));
            is_old || history.has_recopied || history.truncated.contains(&CONSUMED)
        });
        if found != last && !doubtful.contains(&found) && !is_excused {
            let what = format!(
                "the group {group} has committed {last}, but the {} cluster says {found}",
                side.host()
            );
            return Err(Failure::new("mirror_groups", what));
        }
        let Ok(end) = client.bound(side, CONSUMED, true).await else { continue };
        if end > found.max(last) {
            let committed = client.commit(side, group, CONSUMED, end).await;
            match committed {
                Ok(()) => (last, has_moved) = (end, false),
                Err(_) => _ = doubtful.insert(end),
            }
        }
    }
    Ok(())
}

/// No copied offset may be ahead of the copied records.
async fn monitor(mut client: Client<'_>) -> Result<(), Failure> {
    while !client.pair().history.is_over {
        client.sleep(150).await;
        let Ok(offset) = client.committed(Side::New, STAYER, CONSUMED, true).await else {
            continue;
        };
        let Ok(end) = client.bound(Side::New, CONSUMED, true).await else { continue };
        if offset > end && !client.pair().history.has_recopied {
            let what = format!("the group {STAYER} is at {offset}, but the copy ends at {end}");
            return Err(Failure::new("mirror_groups", what));
        }
    }
    Ok(())
}

async fn trim(mut client: Client<'_>) -> Result<(), Failure> {
    loop {
        client.sleep(700).await;
        let keep = client.below(12) as i64;
        if client.with(|pair| {
            pair.history.is_over || pair.history.is_moving || pair.history.home == Side::New
        }) {
            return Ok(());
        }
        _ = delete_records(&mut client, keep).await;
    }
}

/// Deletes all but the last records of [`TRIMMED`] at the source.
pub(super) async fn delete_records(client: &mut Client<'_>, keep: i64) -> Result<(), ErrorCode> {
    let offset = (client.bound(Side::Old, TRIMMED, true).await? - keep).max(0);
    client.with(|pair| pair.history.deleted = pair.history.deleted.max(offset));
    let request = wire::delete_records(Str::of(TRIMMED.0), [(TRIMMED.1, offset)], 1000);
    let read = |r: DeleteRecordsResponse| checked(r.topics[0].partitions[0].error_code, ());
    client.call((Side::Old, Server::Leader(TRIMMED)), 2, &request, read).await
}
