//! Whole records, byte for byte, in the JSON that `sordini produce --json` reads.

use super::{LIMIT_MAX, SCAN_TIME, parse_place};
use crate::caller::{Kind, Operation};
use crate::console::partitions;
use crate::console::survey::{Survey, TIMEOUT, refusal};
use crate::error::ApiError;
use anyhow::{Result, ensure};
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_broker::audit::Outcome;
use sordini_client::consumer::Isolation;
use sordini_client::{Connection, Consumer, ConsumerConfig, ErrorCode, TopicPartition, error_code};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::Instant;

/// A response takes no further record once it has so many bytes.
const RESPONSE_BYTES: usize = 4 << 20;
const FETCH_BYTES: i32 = 256 << 10;

/// The query of `console/download`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DownloadQuery {
    topic: String,
    /// Pairs of the form `PARTITION:OFFSET`, separated by commas.
    records: String,
}

/// The records that have been read, and those that are still wanted.
struct Download {
    wanted: BTreeSet<(i32, i64)>,
    /// Null for a record that does not exist.
    lines: BTreeMap<String, Option<String>>,
    bytes: usize,
}

/// A line of JSON for each record. Those that the response omits must be requested again.
pub fn read(survey: &Survey, query: &DownloadQuery) -> Result<Value, ApiError> {
    survey.caller.require(Operation::Read, Kind::Topic, &query.topic)?;
    let wanted: Option<BTreeSet<_>> = query.records.split(',').map(parse_place).collect();
    let is_valid = |(_, offset): &(i32, i64)| (0..i64::MAX).contains(offset);
    let wanted = wanted.filter(|all| all.len() <= LIMIT_MAX && all.iter().all(is_valid));
    let wanted = wanted.ok_or_else(|| {
        ApiError::new(400, format!("expected up to {LIMIT_MAX} records, as in 0:17,2:5"))
    })?;
    let topic = partitions::topic(survey, &query.topic)?;
    let (started, mut all) =
        (Instant::now(), Download { wanted, lines: BTreeMap::new(), bytes: 0 });
    while let Some(&(index, offset)) = all.wanted.first()
        && all.bytes < RESPONSE_BYTES
        && (all.lines.is_empty() || started.elapsed() < SCAN_TIME)
    {
        let name = format!("the partition {}-{index}", topic.name);
        let partition = topic.partitions.get(index as usize);
        let partition =
            partition.ok_or_else(|| ApiError::new(404, format!("{name} is unknown")))?;
        let offline = || ApiError::new(503, format!("{name} has no leader"));
        let leader = partition.leader.ok_or_else(offline)?;
        let fetched = survey.caller.with_cluster(|cluster| {
            cluster.set_response_timeout(TIMEOUT)?;
            cluster.nodes()?;
            all.fetch(cluster.broker(leader)?, &partition.id, offset)
        });
        fetched.map_err(refusal)?;
    }
    let detail = format!("exported records: {}", all.lines.values().flatten().count());
    survey.caller.audit(Outcome::Accepted, format!("topic:{}", topic.name), detail);
    Ok(json!({ "lines": all.lines }))
}

impl Download {
    /// Settles the record at `offset`, and any later ones that the same fetch brings.
    fn fetch(&mut self, link: &mut Connection, id: &TopicPartition, offset: i64) -> Result<()> {
        let mut config = ConsumerConfig::immediate(FETCH_BYTES);
        config.isolation = Isolation::ReadCommitted;
        let mut consumer = Consumer::new(config);
        consumer.assign(id.clone(), offset, None);
        let mut errors = consumer.fetch_from(link, |record| {
            let offset = record.record.offset;
            if self.wanted.remove(&(id.1, offset)) {
                let line = record.to_json().to_string();
                self.bytes += line.len();
                self.lines.insert(format!("{}:{offset}", id.1), Some(line));
            }
            if self.bytes < RESPONSE_BYTES {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        })?;
        match errors.pop() {
            Some((_, error)) if error_code(&error) == Some(ErrorCode::OFFSET_OUT_OF_RANGE) => {}
            Some((_, error)) => return Err(error),
            None => {
                let has_moved = consumer.position(id) != Some(offset);
                let is_at_end = consumer.lag(id).is_some_and(|lag| lag <= 0);
                ensure!(has_moved || is_at_end, "the leader sends no records; try again");
            }
        }
        if self.wanted.remove(&(id.1, offset)) {
            self.lines.insert(format!("{}:{offset}", id.1), None);
        }
        Ok(())
    }
}
