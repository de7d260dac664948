//! Pages of a topic's committed records, merged across partitions by timestamp.
//!
//! The server keeps nothing between requests. Each does a bounded amount of work and returns a
//! cursor with a position for each partition; paging, searching and tailing all continue from it.

pub mod audit;
mod compare;
pub mod download;
mod field;
mod filter;
mod scan;

use super::format::Format;
use super::listing::{long, select_partitions};
use super::partitions::{self, Lookup, Partition};
use super::position::Position;
use super::survey::Survey;
use crate::caller::{Kind, Operation};
use crate::error::ApiError;
use crate::registry::{Session, Store};
use field::{Decoder, Sieve};
use scan::{Plan, Stream};
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::Start;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The most partitions in a query; its cursor must fit into a URL.
const PARTITIONS_MAX: usize = 200;
/// Records per response, by default and at most.
const LIMIT_DEFAULT: usize = 50;
const LIMIT_MAX: usize = 200;
/// After this time a request that has made progress fetches no more.
const SCAN_TIME: Duration = Duration::from_secs(1);
/// The memory for the records that wait to be merged.
const BUFFERS_BYTES: usize = 32 << 20;
/// The records of a partition that wait during a search.
const SEARCH_BUFFER_RECORDS: usize = 100_000;
/// How much of a key or value is shown in a list, and of a single record.
const PREVIEW_BYTES: usize = 4 << 10;
const WHOLE_BYTES: usize = 1 << 20;
const SEARCH_BYTES_MAX: usize = 1000;

#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum Order {
    #[default]
    Newest,
    Oldest,
}

/// The query of `console/records`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecordsQuery {
    topic: String,
    #[serde(default)]
    partitions: String,
    #[serde(default)]
    order: Order,
    /// Where partitions begin that are not in the cursor.
    from: Option<String>,
    #[serde(default)]
    cursor: String,
    /// Text that the key, the value or a header must contain, in any case.
    #[serde(default)]
    search: String,
    /// Conditions on fields, all of which must hold.
    #[serde(default)]
    filter: String,
    /// How keys and values are decoded; by default the bytes decide.
    key_format: Option<Format>,
    value_format: Option<Format>,
    /// With 1, far more of the record is shown.
    limit: Option<usize>,
    /// Whether each record is shown like a single one.
    #[serde(skip)]
    is_whole: bool,
}

/// One page.
pub fn read(survey: &Survey, store: &Store, query: &RecordsQuery) -> Result<Value, ApiError> {
    survey.caller.require(Operation::Read, Kind::Topic, &query.topic)?;
    let limit = query.limit.unwrap_or(LIMIT_DEFAULT);
    if !(1..=LIMIT_MAX).contains(&limit) {
        return Err(ApiError::new(400, format!("the limit must be from 1 to {LIMIT_MAX}")));
    }
    if query.search.len().max(query.filter.len()) > SEARCH_BYTES_MAX {
        let why = format!("a search or a filter has at most {SEARCH_BYTES_MAX} bytes");
        return Err(ApiError::new(400, why));
    }
    let conditions = filter::parse(&query.filter)?;
    let mut cursor = parse_cursor(&query.cursor)?;
    let (mut streams, unstable) = open(survey, query, &cursor)?;
    let is_search = !query.search.is_empty() || !conditions.is_empty();
    let count = streams.len().max(1);
    let share = BUFFERS_BYTES / count;
    let shown_bytes =
        if limit == 1 || query.is_whole { WHOLE_BYTES.min(share) } else { PREVIEW_BYTES };
    let formats = [query.key_format, query.value_format];
    let plan = Plan {
        is_backward: query.order == Order::Newest,
        sieve: Sieve::new(&query.search, conditions, formats, shown_bytes, share / 2),
        records_max: if is_search { SEARCH_BUFFER_RECORDS / count } else { limit },
        bytes_max: share,
        fetch_bytes: share.min(if is_search { 1 << 20 } else { 256 << 10 }) as i32,
        window: (4 * LIMIT_DEFAULT).div_ceil(count).min(LIMIT_DEFAULT) as i64,
    };
    let before: Vec<i64> = streams.iter().map(|stream| stream.position).collect();
    let mut decoder = Decoder::new(Session::new(store, &survey.caller), &plan.sieve);
    let records = merge(survey, &plan, &mut streams, &mut decoder, limit);
    let doubts = decoder.doubts;

    let moved = streams.iter().zip(before).map(|(stream, was)| (stream.position - was).abs());
    let readable = streams.iter().filter(|stream| !stream.has_failed);
    let remaining = readable.map(|stream| stream.remaining(&plan)).fold(0, i64::saturating_add);
    cursor.extend(streams.iter().map(|stream| (stream.id.1, stream.position)));
    let cursor: Vec<String> = cursor.iter().map(|(index, at)| format!("{index}:{at}")).collect();
    Ok(json!({
        "records": records, "cursor": cursor.join(","),
        "scanned": long(moved.fold(0, i64::saturating_add)), "remaining": long(remaining),
        "unstable": long(unstable), "undecoded": doubts.undecoded, "absent": doubts.absent,
        "incomparable": doubts.incomparable, "incomparable_example": doubts.example,
    }))
}

fn parse_cursor(text: &str) -> Result<BTreeMap<i32, i64>, ApiError> {
    let pairs: Option<_> = text.split_terminator(',').map(parse_place).collect();
    pairs.ok_or_else(|| ApiError::new(400, "the cursor is malformed; start at the first page"))
}

/// Parses `PARTITION:OFFSET`.
fn parse_place(text: &str) -> Option<(i32, i64)> {
    let (partition, offset) = text.split_once(':')?;
    Some((partition.parse().ok()?, offset.parse().ok()?))
}

/// A stream for each partition that has a leader, and the offsets behind open transactions.
fn open(
    survey: &Survey,
    query: &RecordsQuery,
    cursor: &BTreeMap<i32, i64>,
) -> Result<(Vec<Stream>, i64), ApiError> {
    let from = match (query.from.as_deref().map(Position::parse).transpose()?, query.order) {
        (None, Order::Newest) => Start::End,
        (None, Order::Oldest) => Start::Beginning,
        // Going backward, a position is that after the first record to show.
        (Some(Position(Start::Offset(at))), Order::Newest) => Start::Offset(at.saturating_add(1)),
        (Some(Position(Start::Time(ms))), Order::Newest) => Start::Time(ms.saturating_add(1)),
        (Some(Position(start)), _) => start,
    };
    let all = partitions::topic(survey, &query.topic)?.partitions;
    let mut selected = select_partitions(&query.partitions, all.len())?;
    if let Some(next) = selected.get(PARTITIONS_MAX) {
        survey.note(format!(
            "Partitions from {next} on are missing: at most {PARTITIONS_MAX} are read at once. \
             Select others under Partitions."
        ));
        selected.truncate(PARTITIONS_MAX);
    }
    let wanted: Vec<Partition> = selected.iter().map(|at| all[*at as usize].clone()).collect();
    // The high watermark is read first, so that newer records do not count as unstable.
    let lookups = [Lookup::Start, Lookup::End, Lookup::Stable];
    let [starts, ends, stable] = partitions::offsets(survey, &wanted, lookups);
    let new = wanted.iter().filter(|one| !cursor.contains_key(&one.id.1));
    let first = Position(from).resolve(survey, &Vec::from_iter(new.cloned()), (&starts, &stable));
    let stream = |Partition { id, leader, .. }: &Partition| {
        let position = *cursor.get(&id.1).or(first.get(id))?;
        Some(Stream::new(id.clone(), (*leader)?, *starts.get(id)?..*stable.get(id)?, position))
    };
    let unstable = ends.iter().filter_map(|(id, end)| Some((end - stable.get(id)?).max(0)));
    Ok((wanted.iter().filter_map(stream).collect(), unstable.sum()))
}

/// Takes records in order of time, as far as the order within each partition allows.
fn merge(
    survey: &Survey,
    plan: &Plan,
    streams: &mut [Stream],
    decoder: &mut Decoder<'_>,
    limit: usize,
) -> Vec<Value> {
    let (started, mut records, mut has_moved) = (Instant::now(), Vec::new(), false);
    // What a slow fetch has brought gets its own time, or the next request would fetch it again.
    let mut filled = started;
    while records.len() < limit && !(has_moved && filled.elapsed() > SCAN_TIME) {
        if streams.iter().any(|stream| stream.needs_records(plan)) {
            if has_moved && started.elapsed() > SCAN_TIME {
                break;
            }
            has_moved |= scan::fill(survey, plan, streams);
            filled = Instant::now();
            continue;
        }
        let heads = streams.iter_mut().filter_map(|one| Some((one.next_timestamp()?, one)));
        let next = match plan.is_backward {
            true => heads.max_by_key(|(timestamp, _)| *timestamp),
            false => heads.min_by_key(|(timestamp, _)| *timestamp),
        };
        let Some((_, stream)) = next else { break };
        let partition = stream.id.1;
        records.extend(stream.take(plan).and_then(|entry| decoder.show(partition, &entry)));
        has_moved = true;
    }
    records
}
