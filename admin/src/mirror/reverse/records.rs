//! Reads ranges of a partition, and compares them between the two clusters.

use super::Pair;
use crate::mirror::session::Session;
use anyhow::{Context, Result, ensure};
use sordini_client::admin::{describe_configs, describe_topics};
use sordini_client::consumer::Isolation;
use sordini_client::host::Instant;
use sordini_client::{Consumer, ConsumerConfig, ErrorCode, Start, Topic, error_code, offsets};
use sordini_wire::batch::RecordView;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::{ControlFlow, Range};

/// So many offsets before a cut-over are compared, since some may have no record.
pub const TAIL: i64 = 32;
/// So many offsets are compared at a time.
const WINDOW: i64 = 100_000;

/// A topic of one cluster, with the offsets of its partitions.
#[derive(Clone, Debug)]
pub struct Log {
    pub topic: Topic,
    pub ranges: Vec<Range<i64>>,
}

impl Log {
    /// None if the topic does not exist.
    pub fn find(session: &mut Session, name: &str) -> Result<Option<Log>> {
        let (cluster, wait) = (&mut session.cluster, session.timeout);
        let (topic, ranges) = match offsets::resolve_available(cluster, name, &[], Start::End, wait)
        {
            Err(error) if error_code(&error) == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
                return Ok(None);
            }
            found => found?,
        };
        ensure!(ranges.missing.is_empty(), "{}", ranges.missing.join("; "));
        let ranges = ranges.found.values().map(|range| range.first..range.end).collect();
        Ok(Some(Log { topic, ranges }))
    }

    /// Those of these topics that exist, with a few requests for all that are healthy.
    pub fn find_all(session: &mut Session, names: &[&str]) -> Result<BTreeMap<String, Log>> {
        let wanted = BTreeSet::from_iter(names.iter().copied());
        let (topics, listed) = session.retry(|cluster| {
            let mut topics = describe_topics(cluster)?;
            topics.retain(|t| {
                wanted.contains(&*t.name) && t.partitions.iter().all(|p| p.leader >= 0)
            });
            let all = Vec::from_iter(topics.iter().flat_map(|topic| {
                topic.partitions.iter().map(|p| (p.leader, topic.name.clone(), p.index))
            }));
            let starts = offsets::list_all(cluster, all.clone(), offsets::EARLIEST)?;
            Ok((topics, [starts, offsets::list_all(cluster, all, offsets::LATEST)?]))
        })?;
        let mut all = BTreeMap::new();
        for topic in topics {
            let offset = |side: usize, index: i32| {
                let found = listed[side].get(&(topic.name.clone(), index));
                found.filter(|found| found.error_code == 0).map(|found| found.offset)
            };
            let ranges =
                topic.partitions.iter().map(|p| Some(offset(0, p.index)?..offset(1, p.index)?));
            if let Some(ranges) = ranges.collect() {
                all.insert(topic.name.to_string(), Log { topic, ranges });
            }
        }
        for name in wanted {
            if !all.contains_key(name) {
                all.extend(Log::find(session, name)?.map(|log| (name.to_owned(), log)));
            }
        }
        Ok(all)
    }

    pub fn of(session: &mut Session, name: &str) -> Result<Log> {
        let found = Log::find(session, name)?;
        found
            .with_context(|| format!("{} has no topic {name}", session.cluster.bootstrap_address()))
    }

    /// Empty for a partition that it lacks.
    pub fn range(&self, index: usize) -> Range<i64> {
        self.ranges.get(index).cloned().unwrap_or_default()
    }

    pub fn ends(&self) -> Vec<u64> {
        self.ranges.iter().map(|range| range.end as u64).collect()
    }

    /// Visits all records that it has within `wanted`, or fails.
    pub fn read(
        &self,
        session: &mut Session,
        (index, wanted): (usize, Range<i64>),
        isolation: Isolation,
        mut visit: impl FnMut(&RecordView<'_>) -> Result<()>,
    ) -> Result<()> {
        let has = self.range(index);
        let (mut position, end) = (wanted.start.max(has.start), wanted.end.min(has.end));
        let (name, mut advanced) = (&self.topic.name, Instant::now());
        let partition = (name.clone(), index as i32);
        let mut consumer = Consumer::new(ConsumerConfig { isolation, ..Default::default() });
        consumer.set_topic_id(name.clone(), self.topic.id);
        consumer.assign(partition.clone(), position, Some(end));
        while position < end {
            ensure!(
                !consumer.is_finished() && advanced.elapsed() <= session.timeout,
                "{name}-{index} cannot be read beyond offset {position}, although it ends at {end}"
            );
            let mut result = Ok(());
            consumer.try_poll(&mut session.cluster, |record| {
                result = visit(record.record);
                if result.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
            result?;
            let next = consumer.position(&partition).expect("it is assigned");
            if std::mem::replace(&mut position, next) < next {
                advanced = Instant::now();
            }
        }
        Ok(())
    }
}

/// The effective value of a topic's config.
pub fn config(session: &mut Session, topic: &str, key: &str) -> Result<String> {
    let mut found =
        session.retry(|cluster| describe_configs(cluster, topic, Some(vec![key.into()])))?;
    Ok(found.pop().and_then(|config| config.value).unwrap_or_default().to_string())
}

/// The same topic in both clusters.
pub struct Twins {
    pub here: Log,
    pub there: Log,
    /// False if the old cluster has given its own timestamps to the same records.
    pub has_same_times: bool,
}

/// What the two have at some offsets.
#[derive(Debug, Default)]
pub struct Comparison {
    pub equal: i64,
    /// Whether an offset has different records.
    pub differs: bool,
    /// Whether one has a record that the other lacks.
    pub is_uneven: bool,
    /// The first record after the last equal one that only the old cluster has.
    pub unmatched: Option<i64>,
}

impl Twins {
    pub fn compare(&self, pair: &mut Pair, index: usize, range: Range<i64>) -> Result<Comparison> {
        let (mut found, mut start) = (Comparison::default(), range.start.max(0));
        while start < range.end && !found.differs {
            let window = (index, start..range.end.min(start + WINDOW));
            let mut ours = BTreeMap::new();
            self.here.read(
                &mut pair.here,
                window.clone(),
                Isolation::ReadUncommitted,
                |record| {
                    ours.insert(record.offset, self.fingerprint(record));
                    Ok(())
                },
            )?;
            self.there.read(&mut pair.there, window, Isolation::ReadUncommitted, |record| {
                match ours.remove(&record.offset) {
                    Some(own) if own == self.fingerprint(record) => {
                        (found.equal, found.unmatched) = (found.equal + 1, None);
                    }
                    Some(_) => found.differs = true,
                    None => {
                        found.is_uneven = true;
                        found.unmatched.get_or_insert(record.offset);
                    }
                }
                Ok(())
            })?;
            found.is_uneven |= !ours.is_empty();
            start += WINDOW;
        }
        Ok(found)
    }

    fn fingerprint(&self, record: &RecordView<'_>) -> u64 {
        let mut hasher = DefaultHasher::new();
        (record.key, record.value, self.has_same_times.then_some(record.timestamp))
            .hash(&mut hasher);
        record.headers().for_each(|header| header.hash(&mut hasher));
        hasher.finish()
    }
}
