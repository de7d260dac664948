//! Reads some partitions while they are written, and all their records once more at the end.
//!
//! The second reading finds records that vanished after the first reader had seen them.

use super::judge::{Seen, Verdict};
use super::meter::Meter;
use super::run::{Ledger, Run};
use super::transactions::ABORTED;
use crate::output::story;
use anyhow::{Context, Error, Result, bail, ensure};
use sordini_client::consumer::Isolation;
use sordini_client::offsets::{EARLIEST, LATEST, list_all};
use sordini_client::{Cluster, Consumer, ConsumerConfig, ErrorCode, RETRY_BACKOFF, Str};
use sordini_client::{check_code, error_code, is_disconnected, is_retriable};
use std::ops::ControlFlow;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// How long a leader may take to expose the last acknowledged records.
const LAST_WAIT: Duration = Duration::from_secs(10);
/// A former leader may go on serving fetches, as a follower.
const METADATA_AGE_MAX: Duration = Duration::from_secs(1);
const FETCH_BYTES: i32 = 1 << 20;

pub struct Reader<'a> {
    run: &'a Run,
    cluster: Cluster,
    topic: Str,
    isolation: Isolation,
    pub cursors: Vec<Cursor<'a>>,
    pub meter: Meter,
    /// When the leaders were looked up; none after an error.
    refreshed: Option<Instant>,
    /// Since when there has been no error.
    healthy_since: Instant,
}

/// A partition, and what was read of it.
pub struct Cursor<'a> {
    pub partition: i32,
    pub ledger: &'a Ledger,
    leader: i32,
    /// The offset to fetch.
    next: i64,
    /// None if the log's first records were deleted, and none has come since.
    seen: Option<Seen>,
    /// What earlier readings have found.
    earlier: Verdict,
    /// Whether the last reading is complete.
    is_complete: bool,
    is_announced: bool,
}

impl Cursor<'_> {
    /// The second reading, if it is complete.
    pub fn complete(&self) -> Option<&Seen> {
        self.seen.as_ref().filter(|_| self.is_complete)
    }

    pub fn verdict(&self) -> Verdict {
        let (written, mut verdict) = (self.ledger.lock(), self.earlier.clone());
        match &self.seen {
            Some(seen) if self.is_complete => return seen.judge_with(&written, verdict),
            Some(seen) => verdict.add(&seen.judge_so_far(&written)),
            None => {}
        }
        verdict
    }

    /// Starts another reading at the log start offset.
    fn rewind(&mut self, start: i64) {
        if let Some(seen) = self.seen.take() {
            self.earlier.add(&seen.judge_so_far(&self.ledger.lock()));
        }
        (self.next, self.seen) = (start, (start == 0).then(Seen::default));
    }
}

impl<'a> Reader<'a> {
    pub fn new(
        run: &'a Run,
        cluster: Cluster,
        (topic, isolation): (Str, Isolation),
        partitions: &[(i32, &'a Ledger)],
        meter: Meter,
    ) -> Reader<'a> {
        let cursor = |&(partition, ledger)| Cursor {
            partition,
            ledger,
            leader: -1,
            next: 0,
            seen: Some(Seen::default()),
            earlier: Verdict::default(),
            is_complete: false,
            is_announced: false,
        };
        let (cursors, healthy_since) = (partitions.iter().map(cursor).collect(), Instant::now());
        Reader { run, cluster, topic, isolation, cursors, meter, refreshed: None, healthy_since }
    }

    /// Follows the writer until it has stopped, and reads everything again.
    pub fn read(&mut self) -> Result<()> {
        let followed = self.follow();
        self.meter.close(self.run.now());
        followed.inspect_err(|_| self.run.stop())?;
        for place in 0..self.cursors.len() {
            self.drain(place, Duration::ZERO)?;
            self.cursors[place].rewind(0);
        }
        self.healthy_since = Instant::now();
        for place in 0..self.cursors.len() {
            self.drain(place, LAST_WAIT)?;
            self.cursors[place].is_complete = true;
        }
        Ok(())
    }

    fn follow(&mut self) -> Result<()> {
        let mut known_at = Instant::now();
        while !self.run.is_written() {
            let begun = self.run.now();
            self.meter.begin(begun);
            match (0..self.cursors.len()).try_for_each(|place| self.fetch(place)) {
                Ok(()) => {
                    known_at = Instant::now();
                    self.run.succeed(&mut self.meter, 0);
                    self.announce();
                    self.run.pace(begun);
                }
                // An outage of any length is measured, but a deleted topic does not come back.
                Err(error) if error_code(&error) == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
                    if known_at.elapsed() >= self.run.timeout {
                        return Err(error);
                    }
                    self.recover(error)?;
                }
                Err(error) => {
                    known_at = Instant::now();
                    self.recover(error)?;
                }
            }
        }
        Ok(())
    }

    /// Reports a partition's first violation at once, since a run may last for days.
    fn announce(&mut self) {
        for cursor in self.cursors.iter_mut().filter(|cursor| !cursor.is_announced) {
            let verdict = cursor.verdict();
            if !verdict.is_good() {
                cursor.is_announced = true;
                let at = format!("partition {} of {}", cursor.partition, self.topic);
                eprintln!("sordini: the reader of {at} has found a violation; details at the end");
            }
        }
    }

    /// Reads a partition to its end. If acknowledged records are missing there, it goes on until
    /// the leader has responded for `wait`.
    fn drain(&mut self, place: usize, wait: Duration) -> Result<()> {
        let (mut responded, mut advanced) = (Instant::now(), Instant::now());
        loop {
            let before = self.cursors[place].next;
            // Kafka refuses this lookup until a new leader's high watermark has caught up.
            let end = self.offset(place, LATEST).and_then(|end| self.fetch(place).map(|()| end));
            let cursor = &mut self.cursors[place];
            let (partition, next) = (cursor.partition, cursor.next);
            let unread =
                || format!("partition {partition} of {} was not read to its end", self.topic);
            let end = match end {
                Ok(end) => end,
                Err(error) if responded.elapsed() >= self.run.timeout => {
                    return Err(error).with_context(unread);
                }
                Err(error) => {
                    self.recover(error)?;
                    continue;
                }
            };
            responded = Instant::now();
            let acknowledged = cursor.ledger.lock().acknowledged_below;
            let is_whole = cursor.seen.as_ref().is_none_or(|seen| seen.next() >= acknowledged);
            if next >= end && (is_whole || self.healthy_since.elapsed() >= wait) {
                return Ok(());
            }
            let stuck = advanced.max(self.healthy_since).elapsed();
            if next != before {
                advanced = Instant::now();
            } else if next < end && stuck >= self.run.timeout.max(LAST_WAIT) {
                ensure!(self.isolation == Isolation::ReadCommitted, "{}", unread());
                cursor.seen.get_or_insert_with(|| Seen::from(acknowledged)).block(next);
                return Ok(());
            } else {
                sleep(RETRY_BACKOFF);
            }
        }
    }

    /// The partition's leader, by recent metadata.
    fn leader(&mut self, place: usize) -> Result<i32> {
        if self.refreshed.is_none_or(|at| at.elapsed() >= METADATA_AGE_MAX) {
            let response = self.cluster.metadata(Some(vec![self.topic.clone()]), false)?;
            let topic = response.topics.first().context("the Metadata response omits the topic")?;
            check_code(topic.error_code, None, || format!("use the topic {}", self.topic))?;
            for cursor in &mut self.cursors {
                let found = topic.partitions.iter().find(|p| p.partition_index == cursor.partition);
                cursor.leader = found.map_or(-1, |partition| partition.leader_id);
            }
            self.refreshed = Some(Instant::now());
            if let [only] = &self.cursors[..] {
                self.meter.see_leader(self.run.now(), only.leader);
            }
        }
        let Cursor { partition, leader, .. } = self.cursors[place];
        let code = if leader < 0 { ErrorCode::LEADER_NOT_AVAILABLE.0 } else { 0 };
        check_code(code, None, || format!("use partition {partition} of {}", self.topic))?;
        Ok(leader)
    }

    fn offset(&mut self, place: usize, timestamp: i64) -> Result<i64> {
        let (leader, partition) = (self.leader(place)?, self.cursors[place].partition);
        let found =
            list_all(&mut self.cluster, [(leader, self.topic.clone(), partition)], timestamp)?;
        let found = found.into_values().next().context("the ListOffsets response is empty")?;
        check_code(found.error_code, None, || {
            format!("find an offset of partition {partition} of {}", self.topic)
        })?;
        Ok(found.offset)
    }

    /// Reads the next records of a partition.
    fn fetch(&mut self, place: usize) -> Result<()> {
        let leader = self.leader(place)?;
        let cursor = &mut self.cursors[place];
        let at = (self.topic.clone(), cursor.partition);
        let isolation = self.isolation;
        let mut consumer =
            Consumer::new(ConsumerConfig { isolation, ..ConsumerConfig::immediate(FETCH_BYTES) });
        consumer.assign(at.clone(), cursor.next, None);
        let mut foreign = None;
        let fetched = consumer.fetch_from(self.cluster.broker(leader)?, |record| {
            let value = record.value.unwrap_or_default();
            let number = std::str::from_utf8(value).ok().and_then(|text| text.parse().ok());
            match number.filter(|number| *number < u64::MAX) {
                Some(number) => {
                    let seen = cursor.seen.get_or_insert_with(|| Seen::from(number));
                    seen.see(number, record.offset, &cursor.ledger.lock());
                }
                None if value == ABORTED => {
                    let offset = record.offset as u64;
                    cursor.earlier.aborted.note(std::iter::once(offset..offset + 1));
                }
                None => {
                    foreign = Some(record.offset);
                    return ControlFlow::Break(());
                }
            }
            ControlFlow::Continue(())
        });
        cursor.next = consumer.position(&at).expect("it is assigned");
        if let Some(offset) = foreign {
            bail!("unexpected record at offset {offset} of partition {}", at.1);
        }
        match fetched?.pop() {
            // Retention or a truncation has moved the log past the reader.
            Some((_, error)) if error_code(&error) == Some(ErrorCode::OFFSET_OUT_OF_RANGE) => {
                let start = self.offset(place, EARLIEST)?;
                if start > self.cursors[place].next {
                    crate::output::warn(&format!(
                        "{}-{} now begins at offset {start}; earlier records count as expired",
                        at.0, at.1
                    ));
                }
                self.cursors[place].rewind(start);
                Ok(())
            }
            Some((_, error)) => Err(error),
            None => Ok(()),
        }
    }

    /// Backs off after an error that may pass, and returns any other.
    fn recover(&mut self, error: Error) -> Result<()> {
        if !is_disconnected(&error) && !is_retriable(&error) {
            return Err(error);
        }
        self.meter.fail(&story(&error));
        sleep(RETRY_BACKOFF);
        if is_disconnected(&error) {
            let _ = self.cluster.reconnect(); // the next attempt reports a failure
        }
        (self.refreshed, self.healthy_since) = (None, Instant::now());
        Ok(())
    }
}
