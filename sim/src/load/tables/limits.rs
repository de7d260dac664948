//! A table whose topic is `compact,delete`: retention and DeleteRecords take its oldest keys.
//!
//! A reader first looks up the log start offset. A key whose latest value lies below that has none,
//! and every other key must be as without deletions. Retention by size may delete only up to where
//! a replica has once stored `retention.bytes`.

use super::wrong;
use crate::failure::Failure;
use crate::heap::MS;
use crate::ledger::tables::{Deletions, Keys};
use crate::load::{Ask, Asked, ClientContext, Outcome, wire};
use crate::scenario::{BadInput, Params};
use sordini_wire::message::create_topics::CreatableTopicConfig;
use sordini_wire::message::delete_records::DeleteRecordsResponse;
use sordini_wire::message::list_offsets::ListOffsetsResponse;
use sordini_wire::primitive::{Reader, Str};

/// The timestamp with which ListOffsets asks for the log start offset.
const EARLIEST: i64 = -2;

/// What deletes the records of a table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// `retention.ms`.
    pub ms: Option<u64>,
    /// `retention.bytes`.
    pub bytes: Option<u64>,
    /// The percentage of operations that are DeleteRecords.
    pub trims: u64,
}

impl Limits {
    pub(super) fn read(params: &Params<'_>) -> Result<Limits, BadInput> {
        Ok(Limits {
            ms: params.time("retention")?.map(|time| time / MS),
            bytes: params.number("retention_bytes", 0..1 << 40)?,
            trims: params.number("trims", 0..101)?.unwrap_or(0),
        })
    }

    pub(super) fn deletes(&self) -> bool {
        *self != Limits::default()
    }

    /// What it adds to the name of the topic.
    pub fn suffix(&self) -> String {
        let ms = self.ms.map(|ms| format!("-{ms}ms"));
        let bytes = self.bytes.map(|bytes| format!("-{bytes}B"));
        [ms, bytes, (self.trims > 0).then(|| "-trimmed".into())].into_iter().flatten().collect()
    }

    /// Adds them to the configuration of a new topic.
    pub(super) fn configure(
        &self,
        ctx: &mut ClientContext<'_>,
        topic: &str,
        configs: &mut Vec<CreatableTopicConfig>,
    ) {
        let [ms, bytes] = [self.ms, self.bytes].map(|limit| limit.map_or(-1, |n| n as i64));
        ctx.ledger.expiring.insert(topic.to_owned(), ms);
        let known = deletions(ctx, topic);
        (known.has_size_limit, known.size_limit) = (self.bytes.is_some(), self.bytes);
        configs.retain(|config| &*config.name != "cleanup.policy");
        let own = [
            ("cleanup.policy", "compact,delete".to_owned()),
            ("retention.bytes", bytes.to_string()),
            ("retention.ms", ms.to_string()),
        ];
        configs.extend(own.map(|(name, value)| CreatableTopicConfig {
            name: Str::of(name),
            value: Some(Str::from(value)),
            ..Default::default()
        }));
    }

    /// The log start offset in a response, which nothing but these limits may have raised.
    pub(super) fn start(
        &self,
        ctx: &mut ClientContext<'_>,
        topic: &str,
        asked: &Asked,
        response: &ListOffsetsResponse,
    ) -> Result<Result<i64, Outcome>, Failure> {
        let found = response.topics.first().and_then(|topic| topic.partitions.first());
        let (code, start) = found.map_or((-1, -1), |found| (found.error_code, found.offset));
        if code != 0 {
            return ctx.outcome(asked, code).map(Err);
        }
        if start < asked.tag {
            let what =
                format!("the log start offset of {topic}-0 fell from {} to {start}", asked.tag);
            return Err(Failure::new("retention", what));
        }
        let known = deletions(ctx, topic);
        known.start = known.start.max(start);
        let (ledger, client) = (&*ctx.ledger, ctx.client);
        let (known, none) = (&ledger.table_deletions[topic], Keys::new());
        let keys = ledger.table_keys.get(&(topic.to_owned(), client)).unwrap_or(&none);
        // A value in doubt may have been aborted or replaced, and compacted away before its time.
        let values = keys.values().filter(|all| all.len() == 1).flatten().flatten();
        let mut written = values.filter_map(|number| known.values.get(&(client, *number)));
        let is_early = |(offset, sent): &&(i64, u64)| {
            (known.requested.max(known.oversized_below)..start).contains(offset)
                && !ledger.may_age(ctx.now - sent, self.ms.map(|ms| ms as i64))
        };
        match written.find(is_early) {
            Some((offset, sent)) => {
                let (age_ms, limit) = ((ctx.now - sent) / MS, self.ms);
                let what = format!(
                    "offset {offset} of {topic}-0 was deleted at age {age_ms} ms (retention.ms \
                     {limit:?})"
                );
                Err(Failure::new("retention", what))
            }
            None => Ok(Ok(start)),
        }
    }
}

/// What is known of a topic's deletions.
pub(super) fn deletions<'a>(ctx: &'a mut ClientContext<'_>, topic: &str) -> &'a mut Deletions {
    ctx.ledger.table_deletions.entry(topic.to_owned()).or_default()
}

/// Asks for the log start offset. The tag is the highest that anybody has been told.
pub(super) fn ask_start(ctx: &mut ClientContext<'_>, topic: &str) -> Ask {
    let known = deletions(ctx, topic).start;
    ctx.ask(&wire::list_offsets(topic, &[(0, EARLIEST)]), 7, known)
}

/// Deletes up to one of the client's recent values, which may lie inside a batch or a transaction.
pub(super) fn ask_trim(ctx: &mut ClientContext<'_>, topic: &str) -> Ask {
    let (client, back) = (ctx.client, ctx.chance.index(30));
    let known = deletions(ctx, topic);
    let mut own = known.values.range((client, 0)..=(client, u32::MAX));
    let offset = own.nth_back(back).map_or(0, |(_, (offset, _))| *offset);
    let offset = offset.max(ctx.ledger.first_offset);
    let known = deletions(ctx, topic);
    known.requested = known.requested.max(offset);
    ctx.ask(&wire::delete_records(topic.into(), [(0, offset)], 30_000), 2, offset)
}

/// The outcome of that.
pub(super) fn trimmed(
    ctx: &mut ClientContext<'_>,
    topic: &str,
    asked: &Asked,
    body: &mut Reader,
) -> Result<Outcome, Failure> {
    let response: DeleteRecordsResponse = wire::decoded(body, asked.version)?;
    let found = response.topics.first().and_then(|topic| topic.partitions.first());
    let (code, start) = found.map_or((-1, -1), |found| (found.error_code, found.low_watermark));
    let is_damaged = code != 0 && ctx.ledger.is_topic_damaged(topic);
    if ctx.ledger.tolerates("any error after corruption", is_damaged) {
        return Ok(Outcome::Unknown(code));
    }
    if code == 0 && start < asked.tag {
        return Err(wrong(format!(
            "{topic}-0 starts at {start} after deleting up to {}",
            asked.tag
        )));
    }
    let known = deletions(ctx, topic);
    known.start = known.start.max(if code == 0 { start } else { 0 });
    ctx.outcome(asked, code)
}
