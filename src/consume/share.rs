//! `sordini consume --share`: prints records as a member of a share group.
//!
//! A record is accepted only after it was written out. While a slow reader holds up the output, the
//! locks of the remaining records are renewed. A record that comes again because its acceptance
//! failed is accepted without being printed twice.

use super::ConsumeArgs;
use super::render::Renderer;
use super::writer::{Text, Writer};
use crate::interrupt;
use crate::output::{complete, count, story, visible};
use anyhow::{Result, ensure};
use sordini_client::share::{AcquireMode, CommitResult, Outcome};
use sordini_client::{
    Acknowledgement, Cluster, ConsumerRecord, ErrorCode, ShareConsumer, ShareConsumerConfig,
    ShareRecord, Str, TopicPartition, error_code, share_offsets,
};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal};
use std::time::{Duration, Instant};

/// How often written records are accepted while the output is blocked.
const ACCEPT_EVERY: Duration = Duration::from_millis(200);
/// How often a busy member checks whether the group has reached the end.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// How long a partition without a start offset must deliver nothing to count as read. Kafka reports
/// none until the group has acknowledged a record there.
const UNPOSITIONED_WAIT: Duration = Duration::from_secs(5);
/// How long a slow reader is waited for after Ctrl-C.
const LEAVE_MAX: Duration = Duration::from_secs(1);
/// How many printed records with a failed acceptance are remembered.
const UNACCEPTED_MAX: usize = 100_000;
/// The writer's marks count records of a poll, not offsets of a partition.
const POLLED: (usize, i32) = (0, 0);

const LEAVING: &str = "leaving the group; press Ctrl-C again to exit now";

/// Refuses the options that the group decides.
fn check(args: &ConsumeArgs, name: &str) -> Result<()> {
    ensure!(
        args.group.is_none(),
        "--group (-X group.id) cannot be combined with --share, which names the group"
    );
    ensure!(
        args.partition.is_empty(),
        "--partition cannot be combined with --share, because the group assigns the partitions"
    );
    ensure!(
        args.from.is_none(),
        "--from (-X auto.offset.reset) cannot be combined with --share, because all members share \
         one position; set it with `sordini group reset {name} --share --topic TOPIC --to WHERE`"
    );
    ensure!(
        !args.committed && !args.uncommitted,
        "--committed (-X isolation.level) cannot be combined with --share, because all members \
         share one isolation level; set the group config share.isolation.level"
    );
    Ok(())
}

/// Reads as a member of the share group `name`.
pub fn run(args: &ConsumeArgs, name: &str) -> Result<()> {
    check(args, name)?;
    let (renderer, mut missing) = (Renderer::new(args)?, BTreeSet::new());
    let mut cluster = args.broker.connect()?;
    let ends = super::ends(&mut cluster, args, &mut missing)?;
    super::check_coordinator(&mut cluster, name, args.broker.timeout())?;
    if args.follow {
        missing.iter().for_each(|why| eprintln!("sordini: warning: {why}; waiting"));
    }
    let mut config = ShareConsumerConfig::default();
    if args.count.is_some() {
        // A record that is acquired and not printed would use up a delivery attempt.
        config.acquire_mode = AcquireMode::RecordLimit;
    }
    let consumer = ShareConsumer::join(args.broker.connect()?, name, &args.topics, config)?;
    interrupt::heed(LEAVING);
    let writer = Writer::new(io::stdout());
    let (name, unaccepted) = (name.into(), BTreeSet::new());
    let mut member =
        Member { args, name, cluster, consumer, renderer, writer, ends, printed: 0, unaccepted };
    let done = member.read_all();
    let Member { consumer, renderer, writer, printed, ends, .. } = member;
    let closed = consumer.close();
    done.and(closed)?;
    if interrupt::came().is_some() {
        return Ok(());
    }
    writer.finish()?;
    if io::stderr().is_terminal() && !args.follow {
        eprintln!("{}", count(printed, "record"));
        if printed == 0 && ends.values().any(|end| *end > 0) {
            eprintln!("a new share group starts at the end; `sordini group reset` moves it");
        }
    }
    let missing = missing.into_iter().filter(|_| args.count != Some(printed));
    complete(missing.chain(renderer.missing()).collect())
}

struct Member<'a> {
    args: &'a ConsumeArgs,
    name: Str,
    cluster: Cluster,
    consumer: ShareConsumer,
    renderer: Renderer,
    writer: Writer,
    /// The end offsets when the command began, of the partitions that were available.
    ends: BTreeMap<TopicPartition, i64>,
    printed: u64,
    /// Records that were printed, but may be delivered again.
    unaccepted: BTreeSet<Identity>,
}

/// Timestamp, topic, partition and offset. The timestamp tells a recreated topic's records apart.
type Identity = (i64, Str, i32, i64);

fn identity(record: &ShareRecord) -> Identity {
    (record.timestamp, record.topic.clone(), record.partition, record.offset)
}

impl Member<'_> {
    fn read_all(&mut self) -> Result<()> {
        let (limit, poll_max) = (self.args.count, self.consumer.config.max_records as u64);
        let (mut checked, mut idle_since) = (Instant::now(), Instant::now());
        while limit != Some(self.printed) && interrupt::came().is_none() {
            let left = limit.map_or(poll_max, |limit| limit - self.printed);
            self.consumer.config.max_records = left.min(poll_max) as i32;
            let records = match self.consumer.poll() {
                Err(error) if self.can_outlast(&error)? => {
                    eprintln!("sordini: warning: {}; reading the other partitions", story(&error));
                    continue;
                }
                records => records?,
            };
            let is_idle = records.is_empty();
            let (again, new): (Vec<_>, Vec<_>) =
                records.into_iter().partition(|record| self.unaccepted.remove(&identity(record)));
            self.accept(&again);
            self.print(&new)?;
            if !is_idle || self.consumer.assignment().is_empty() {
                idle_since = Instant::now();
            }
            if !self.args.follow && (is_idle || checked.elapsed() >= CHECK_EVERY) {
                checked = Instant::now();
                if self.is_at_end(idle_since.elapsed())? {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Whether an error only says that partitions are offline, and the command does not need them.
    fn can_outlast(&mut self, error: &anyhow::Error) -> Result<bool> {
        if error_code(error) != Some(ErrorCode::LEADER_NOT_AVAILABLE) {
            return Ok(false);
        }
        let topics = super::topics(&mut self.cluster, self.args)?;
        let has_leader = |(name, index): &TopicPartition| {
            topics.iter().any(|topic| topic.name == *name && topic.has_leader(*index))
        };
        Ok(match self.args.follow {
            true => self.consumer.assignment().iter().any(has_leader),
            false => self.ends.keys().all(has_leader),
        })
    }

    /// Whether this member's partitions have nothing left of what was there at the beginning,
    /// except for records that other members hold.
    fn is_at_end(&mut self, idle: Duration) -> Result<bool> {
        let (name, wait) = (&self.name, self.args.broker.timeout());
        let all = self
            .cluster
            .with_retries(wait, |cluster| share_offsets::of_group(cluster, name, wait))?;
        let assigned = self.consumer.assignment();
        let is_done = |partition: &TopicPartition| {
            let progress = all.get(partition).copied().unwrap_or_default();
            let Some(end) = self.ends.get(partition).copied() else { return true };
            progress.start.map_or(idle >= UNPOSITIONED_WAIT, |start| start >= end)
                || progress.lag.is_some_and(|lag| lag <= progress.in_flight.unwrap_or(0))
        };
        if assigned.is_empty() {
            // Without this, a member would wait forever for a deleted topic.
            super::topics(&mut self.cluster, self.args)?;
        }
        Ok(!assigned.is_empty() && assigned.iter().all(is_done))
    }

    /// Writes records out and accepts them. On Ctrl-C or an output error, the rest stay locked.
    fn print(&mut self, records: &[ShareRecord]) -> Result<()> {
        let mut text = Text::default();
        for (record, count) in records.iter().zip(1..) {
            let (topic, partition) = (&*record.topic, record.partition);
            let record = ConsumerRecord { topic, partition, record: &record.view() };
            self.renderer.write(&record, &mut text.bytes)?;
            text.mark(POLLED, count);
        }
        self.writer.give(text);
        let (mut accepted, mut renewed) = (0, Some(Instant::now()));
        while accepted < records.len() {
            let is_interrupted = interrupt::came().is_some();
            let waited = self.writer.wait(0, if is_interrupted { LEAVE_MAX } else { ACCEPT_EVERY });
            let written = self.writer.written().get(&POLLED).map_or(accepted, |n| *n as usize);
            self.accept(&records[accepted..written]);
            self.printed += (written - accepted) as u64;
            accepted = written;
            waited?;
            if is_interrupted {
                break;
            }
            let period = self.consumer.lock_duration().unwrap_or(Duration::MAX) / 3;
            if renewed.is_some_and(|at| at.elapsed() >= period) {
                let now = Instant::now();
                let failed = self.commit(&records[accepted..], Acknowledgement::Renew);
                failed.iter().for_each(|result| warn(result, "cannot be kept locked"));
                renewed = failed.is_empty().then_some(now);
            }
        }
        Ok(())
    }

    /// Accepts printed records, and remembers those for which that may have failed.
    fn accept(&mut self, records: &[ShareRecord]) {
        for result in self.commit(records, Acknowledgement::Accept) {
            warn(&result, "may be delivered again");
            let at = (&result.topic, result.partition);
            let failed = records.iter().filter(|record| (&record.topic, record.partition) == at);
            self.unaccepted.extend(failed.map(identity));
        }
        while self.unaccepted.len() > UNACCEPTED_MAX {
            self.unaccepted.pop_first();
        }
    }

    /// Returns the results that are not known to have succeeded.
    fn commit(&mut self, records: &[ShareRecord], kind: Acknowledgement) -> Vec<CommitResult> {
        records.iter().for_each(|record| self.consumer.acknowledge(record, kind));
        let mut results = self.consumer.commit();
        results.retain(|result| !matches!(result.outcome, Outcome::Committed));
        results
    }
}

fn warn(result: &CommitResult, consequence: &str) {
    if let Outcome::Failed(error) | Outcome::Unknown(error) = &result.outcome {
        let records = count(result.offsets.len() as u64, "record");
        let partition = visible(&format!("{}-{}", result.topic, result.partition));
        eprintln!("sordini: {records} of {partition} {consequence}: {}", story(error));
    }
}
