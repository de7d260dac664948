//! Reads both clusters, and compares them with each other and with what clients were told.

use super::Side;
use super::client::Client;
use super::history::{CONSUMED, History, LATE, LEDGERS, PLACES, Place, TRIMMED};
use crate::failure::Failure;
use crate::scenario::Ending;
use bytes::Bytes;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::batch::Batch;
use sordini_wire::error::ErrorCode;

/// A record or a marker.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    timestamp: i64,
    key: Option<Bytes>,
    value: Option<Bytes>,
    headers: usize,
    is_marker: bool,
    /// Whether a `read_committed` consumer gets it.
    is_visible: bool,
}

/// A partition, as a consumer sees it.
#[derive(Debug, Default)]
struct Log {
    start: i64,
    end: i64,
    stable: i64,
    entries: BTreeMap<i64, Entry>,
}

impl Log {
    /// Adds the records of a batch from `from` on. `aborted` are the transactions that have begun.
    fn add(&mut self, batch: &Batch, from: i64, aborted: &mut Vec<(i64, i64)>) {
        let (is_marker, producer) = (batch.attributes().control(), batch.producer_id());
        let is_own = |(id, first): &(i64, i64)| *id == producer && *first <= batch.last_offset();
        let is_aborted = batch.attributes().transactional() && aborted.iter().any(is_own);
        aborted.retain(|one| !is_marker || !is_own(one));
        for record in
            batch.records(1 << 20).expect("a batch opens").map(|one| one.expect("a record"))
        {
            let headers = record.headers().count();
            let is_visible = !is_marker && !is_aborted && record.offset < self.stable;
            let entry = Entry {
                timestamp: record.timestamp,
                key: record.key,
                value: record.value,
                headers,
                is_marker,
                is_visible,
            };
            self.entries.extend((record.offset >= from).then_some((record.offset, entry)));
        }
    }

    /// The timestamps of the committed records, which identify them.
    fn visible(&self) -> BTreeSet<i64> {
        self.entries.values().filter(|one| one.is_visible).map(|one| one.timestamp).collect()
    }

    /// The last value of each key.
    fn table(&self, end: i64) -> BTreeMap<Bytes, Bytes> {
        let last: BTreeMap<_, _> = self
            .entries
            .range(..end)
            .filter(|(_, one)| one.is_visible)
            .map(|(_, one)| (one.key.clone(), one.value.clone()))
            .collect();
        last.into_iter().filter_map(|(key, value)| key.zip(value)).collect()
    }
}

async fn read(client: &mut Client<'_>, side: Side, place: Place) -> Result<Log, ErrorCode> {
    let start = client.bound(side, place, false).await?;
    let (mut log, mut next) = (Log { start, ..Log::default() }, start);
    loop {
        // Beyond the last stable offset, nothing is known of aborts.
        let mut fetched =
            client.fetch(side, place, next, next == start || next < log.stable).await?;
        (log.end, log.stable) = (fetched.high_watermark, fetched.stable);
        if fetched.batches.is_empty() && next < log.end {
            // The leader may still be loading its aborted transactions.
            client.sleep(200).await;
            fetched = client.fetch(side, place, next, next < log.stable).await?;
        }
        for batch in &fetched.batches {
            log.add(batch, next, &mut fetched.aborted);
            next = batch.next_offset();
        }
        if next >= log.end {
            client.pair().history.read += log.entries.len() as u64;
            return Ok(log);
        } else if fetched.batches.is_empty() {
            return Err(ErrorCode::OFFSET_NOT_AVAILABLE);
        }
    }
}

pub(super) async fn compare(client: &mut Client<'_>, ending: Ending) -> Result<(), Failure> {
    // The source is the cluster that was cut off last.
    let source = if ending == Ending::Reverse { Side::New } else { Side::Old };
    for place in PLACES {
        let mut logs = Vec::new();
        for side in [source, source.other()] {
            let unread = |code| {
                Failure::new(
                    "mirror_live",
                    format!("{place:?} cannot be read in the {} cluster: {code:?}", side.host()),
                )
            };
            let mut log = read(client, side, place).await;
            if matches!(log, Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)) {
                // The client's cached leader may date from before a handover.
                log = read(client, side, place).await;
            }
            if matches!(log, Err(ErrorCode::NETWORK_EXCEPTION)) {
                // A narrow window may not carry a whole log within the timeout.
                client.fetch_bytes = 16 << 10;
            }
            logs.push(log.map_err(unread)?);
        }
        let pair = client.pair();
        let about =
            |check| move |what| Failure::new(check, format!("{}-{}: {what}", place.0, place.1));
        let (source, copy, history) = (&logs[0], &logs[1], &pair.history);
        are_equal(history, place, source, copy).map_err(about("mirror_equal"))?;
        is_durable(history, place, source, copy, pair.new.begins_ms)
            .map_err(about("acked_durability"))?;
        let most = pair.kafka.first_offset.max(if place == TRIMMED { history.deleted } else { 0 });
        let what = match () {
            () if copy.start > most => {
                format!("the copy starts at {}, but nothing was deleted from {most} on", copy.start)
            }
            () if copy.stable < copy.end => format!("a transaction hangs at {}", copy.stable),
            () if ending == Ending::None
                && (copy.start, copy.end) != (source.start, source.end) =>
            {
                format!(
                    "the copy has {}..{}, and its source {}..{}",
                    copy.start, copy.end, source.start, source.end
                )
            }
            () => continue,
        };
        return Err(about("mirror_live")(what));
    }
    Ok(())
}

/// Reads a partition in which no transaction is open.
async fn read_decided(client: &mut Client<'_>, side: Side, place: Place) -> Log {
    loop {
        match read(client, side, place).await {
            Ok(log) if log.stable >= log.end => return log,
            other => client.pair().awaited = format!("a read of {place:?}: {:?}", other.err()),
        }
        client.sleep(100).await;
    }
}

/// After `mirror reverse`, the old cluster has the records of the new one.
pub(super) async fn compare_reversed(
    client: &mut Client<'_>,
    places: &[Place],
) -> Result<(), Failure> {
    for place in places {
        let source = read_decided(client, Side::New, *place).await;
        let copy = read_decided(client, Side::Old, *place).await;
        let cleans_markers = client.pair().history.cleans_markers;
        are_equal(&History { cleans_markers, ..History::default() }, *place, &source, &copy)
            .map_err(|what| Failure::new("mirror_equal", format!("{place:?} reversed: {what}")))?;
    }
    Ok(())
}

/// Partitions without compaction or deletions, and where `mirror reverse` saves their records.
const SAVED: [(Place, &str); 3] =
    [(CONSUMED, "m-plain.diverged"), (LEDGERS[0], "m-debits.diverged"), (LATE, "m-late.diverged")];

/// By row of [`SAVED`], the committed records that the new cluster lacks.
pub(super) async fn only_in_old_cluster(client: &mut Client<'_>) -> Vec<BTreeSet<i64>> {
    let mut all = Vec::new();
    for (place, _) in SAVED {
        let mut old = read_decided(client, Side::Old, place).await.visible();
        let new = read_decided(client, Side::New, place).await.visible();
        old.retain(|record| !new.contains(record));
        all.push(old);
    }
    all
}

pub(super) async fn find_saved(
    client: &mut Client<'_>,
    unique: &[BTreeSet<i64>],
) -> Result<(), Failure> {
    for ((place, topic), records) in SAVED.into_iter().zip(unique).filter(|(_, r)| !r.is_empty()) {
        let saved = read_decided(client, Side::Old, (topic, place.1)).await.visible();
        if let Some(lost) = records.iter().find(|record| !saved.contains(*record)) {
            let what = format!("`mirror reverse` has lost the record of {lost} ms in {place:?}");
            return Err(Failure::new("acked_durability", what));
        }
    }
    Ok(())
}

/// Up to the cut-over, both have the same records, except for what compaction has removed.
fn are_equal(history: &History, place: Place, source: &Log, copy: &Log) -> Result<(), String> {
    let forced = history.forced.get(&place);
    if forced.is_some() && history.truncated.contains(&place) {
        return Ok(()); // the source was lost before it could be compared
    }
    let (end, stable) =
        forced.map_or((source.end, source.end), |state| (state.end as i64, state.stable as i64));
    let offsets = source.entries.keys().chain(copy.entries.keys());
    for offset in offsets.filter(|offset| (source.start.max(copy.start)..end).contains(offset)) {
        let is_equal = match (source.entries.get(offset), copy.entries.get(offset)) {
            (Some(theirs), Some(own)) if *offset >= stable.min(source.stable) => {
                *own == Entry { is_visible: own.is_visible, ..theirs.clone() }
            }
            (Some(theirs), Some(own)) => own == theirs,
            _ => history.is_compacted(place),
        };
        // Kafka's lone markers may follow the cut-over.
        let is_late = source.entries.range(offset..).all(|(_, one)| one.is_marker)
            && history.home == Side::New;
        if !is_equal && !is_late {
            return Err(format!(
                "offset {offset} is {:?}, but the source has {:?}",
                copy.entries.get(offset),
                source.entries.get(offset)
            ));
        }
    }
    let is_standby = source.end == copy.end && forced.is_none();
    match history.is_compacted(place) && is_standby && source.table(end) != copy.table(end) {
        true => Err(format!(
            "its table is {:?}, but the source's {:?}",
            copy.table(end),
            source.table(end)
        )),
        false => Ok(()),
    }
}

/// Every acknowledged record of either cluster is at its offset, once, and as visible as it should.
fn is_durable(
    history: &History,
    place: Place,
    source: &Log,
    log: &Log,
    begins_ms: i64,
) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    for (offset, entry) in log.entries.iter().filter(|(_, entry)| !entry.is_marker) {
        let sent = history
            .sent
            .get((entry.timestamp - begins_ms) as usize)
            .filter(|sent| sent.to == place);
        let sent = sent.ok_or_else(|| format!("nobody has sent {entry:?} at offset {offset}"))?;
        let is_aborted =
            sent.transaction.is_some_and(|number| history.transactions[number] == Some(false));
        if !seen.insert(entry.timestamp) && !history.truncated.contains(&place)
            || is_aborted && entry.is_visible
        {
            return Err(format!("{entry:?} at offset {offset} is a duplicate, or was aborted"));
        }
    }
    let forced = history.forced.get(&place);
    for (number, sent) in history.sent.iter().enumerate().filter(|(_, sent)| sent.to == place) {
        let Some(offset) =
            sent.place.filter(|offset| place != TRIMMED || *offset >= history.deleted)
        else {
            continue;
        };
        let torn = forced.filter(|_| sent.side == Side::Old);
        if torn
            .is_some_and(|state| offset >= state.end as i64 || history.truncated.contains(&place))
        {
            continue;
        }
        // Once the source has compacted a record away, the copy need not show it either.
        let is_superseded = history.is_compacted(place)
            && sent.side == Side::Old
            && !source.entries.contains_key(&offset);
        let must_show = !is_superseded
            && sent.transaction.is_none_or(|number| history.transactions[number] == Some(true))
            && torn.is_none_or(|state| offset < state.stable as i64);
        match log.entries.get(&offset) {
            None if history.is_compacted(place) && offset < log.end => {}
            // A mirror keeps a lost record if the source has a later one with its key.
            Some(_) if is_superseded && history.truncated.contains(&place) => {}
            Some(entry)
                if entry.timestamp == begins_ms + number as i64
                    && (entry.is_visible || !must_show) => {}
            other => {
                return Err(format!(
                    "the {} cluster has acknowledged record {number} at offset {offset}, which has {other:?}",
                    sent.side.host()
                ));
            }
        }
    }
    Ok(())
}
