//! How many records a group has yet to commit or settle.

use super::History;
use super::scan::{self, LEADER_TIMEOUT, Leaders, POLL_INTERVAL, Unavailable};
use crate::testing::TestBroker;
use anyhow::{Context, Result, bail};
use serde::Serialize;
use sordini_client::admin::groups::{self, SHARE};
use sordini_client::{Cluster, ErrorCode, Str, error_code, group_offsets, share_offsets};
use sordini_wire::batch::Marker;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

/// The committed records beyond a group's offsets. Markers and aborted records do not count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Lag {
    /// The sum over all partitions.
    pub lag: u64,
    /// The partitions that have such records.
    pub partitions: Vec<PartitionLag>,
}

/// A group's lag in one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PartitionLag {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The group's committed offset, or a share group's start offset, if it has one.
    pub committed: Option<i64>,
    /// The number of records from there on, without those that a share group has settled.
    pub lag: u64,
}

impl TestBroker {
    /// A group's lag in `topics`, or else in the topics that it has subscribed to or committed.
    /// Waits up to `wait` for the lag to reach 0.
    ///
    /// # Errors
    /// If by then the group has no topics, or a partition or the group has no leader.
    pub fn lag(&self, group: &str, topics: &[&str], wait: Duration) -> Result<Lag> {
        let started = Instant::now();
        loop {
            let left = wait.saturating_sub(started.elapsed());
            if let Some(lag) = self.poll_lag(group, topics, left)? {
                return Ok(lag);
            }
        }
    }

    /// One step of [`TestBroker::lag`] with `left` to wait: its result, or after a pause `None`.
    pub fn poll_lag(&self, group: &str, topics: &[&str], left: Duration) -> Result<Option<Lag>> {
        let started = Instant::now();
        self.history().lock().ledger.expect_commits(group);
        let result =
            scan::with_cluster(self, LEADER_TIMEOUT, |c| measure(c, self.history(), group, topics));
        let is_over = started.elapsed() >= left;
        match result {
            Ok(Some(lag)) if lag.lag == 0 || is_over => return Ok(Some(lag)),
            Ok(None) if is_over => bail!(
                "the group {group} has not subscribed to a topic or committed an offset; check \
                 its name and that its consumers run, or name the topics"
            ),
            Err(error) if is_over || !error.is::<Unavailable>() => return Err(error),
            _ => {}
        }
        // A large backlog takes long to count, and the application needs the broker too.
        std::thread::sleep(started.elapsed().clamp(POLL_INTERVAL, 10 * POLL_INTERVAL));
        Ok(None)
    }
}

/// The lag, or `None` if the group has no topics.
fn measure(
    cluster: &mut Cluster,
    history: &History,
    group: &str,
    named: &[&str],
) -> Result<Option<Lag>> {
    let only = || BTreeSet::from([Str::from(group)]);
    let described = groups::describe(cluster, only(), Duration::ZERO)?.pop_first();
    let described = match described.context("the response omits the group")?.1 {
        Err(error) if error_code(&error) == Some(ErrorCode::GROUP_ID_NOT_FOUND) => None,
        described => Some(described?),
    };
    // Each offset, and for a share group how many offsets beyond it are unsettled.
    let offsets: BTreeMap<_, _> = if described.as_ref().is_some_and(|group| group.kind == SHARE) {
        let all = share_offsets::of_group(cluster, &group.into(), Duration::ZERO)?.into_iter();
        all.filter_map(|(id, one)| Some((id, (one.start?, one.lag)))).collect()
    } else {
        let all = group_offsets::committed(cluster, only(), Duration::ZERO)?.pop_first();
        let all = all.context("the response omits the group")?.1?.into_iter();
        all.map(|(id, one)| (id, (one.offset, None))).collect()
    };
    let mut topics = Vec::new();
    for name in named.iter().collect::<BTreeSet<_>>() {
        topics.push(scan::existing(cluster, name)?);
    }
    if named.is_empty() {
        let mut names: BTreeSet<Str> = offsets.keys().map(|(name, _)| name.clone()).collect();
        let members = described.into_iter().flat_map(|group| group.members.into_values());
        names.extend(members.flat_map(|m| m.wants.into_iter().chain(m.owns.into_keys())));
        // A subscription may also be a regular expression.
        let is_name = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        for name in names.iter().filter(|name| name.chars().all(is_name)) {
            topics.extend(scan::leaders(cluster, name)?);
        }
    }
    let mut all = Lag::default();
    for topic in &topics {
        for &place @ (partition, _) in &topic.partitions {
            let (committed, unsettled) =
                offsets.get(&(topic.name.clone(), partition)).copied().unzip();
            let lag = count(cluster, history, topic, place, committed.unwrap_or(0))?;
            let lag = unsettled.flatten().map_or(lag, |unsettled| lag.min(unsettled as u64));
            if lag > 0 {
                let topic = topic.name.to_string();
                all.partitions.push(PartitionLag { topic, partition, committed, lag });
                all.lag += lag;
            }
        }
    }
    Ok((!topics.is_empty()).then_some(all))
}

/// Counts committed records, also those behind an open transaction: the group has yet to read them.
fn count(
    cluster: &mut Cluster,
    history: &History,
    topic: &Leaders,
    place: (i32, i32),
    from: i64,
) -> Result<u64> {
    let decided = history.decisions();
    // The epoch and the number of records of each producer's open transaction.
    let (mut committed, mut open) = (0, BTreeMap::<i64, (i16, u64)>::new());
    scan::scan(cluster, topic, place, from, |batch| {
        if batch.attributes().control() {
            let ended = open.remove(&batch.producer_id()).map(|(_, count)| count);
            committed += ended.filter(|_| scan::marker(batch) == Some(Marker::Commit)).unwrap_or(0);
            return Ok(ControlFlow::Continue(()));
        }
        let sum = match batch.attributes().transactional() {
            true => &mut open.entry(batch.producer_id()).or_insert((batch.producer_epoch(), 0)).1,
            false => &mut committed,
        };
        match batch.base_offset() >= from {
            true => *sum += batch.records_count() as u64,
            false => scan::each_record(batch, |record| *sum += u64::from(record.offset >= from))?,
        }
        Ok(ControlFlow::Continue(()))
    })?;
    let ending = open.into_iter().filter(|(id, (epoch, _))| decided((*id, *epoch)) == Some(true));
    Ok(committed + ending.map(|(_, (_, count))| count).sum::<u64>())
}
