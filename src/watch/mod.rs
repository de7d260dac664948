//! `sordini watch`: whether a running cluster keeps what it acknowledges.
//!
//! It writes numbered records to a topic of its own and reads them while they are written, and all
//! of them once more in the end: what a cluster loses when a leader changes, readers may have seen
//! before.

mod judge;
mod writer;

use crate::bench::stage::Stage;
use crate::cli::BrokerArg;
use crate::interrupt;
use crate::output::{count, print};
use anyhow::{Result, bail, ensure};
use clap::Args;
use judge::{Seen, Verdict, Written};
use sordini_client::is_disconnected;
use sordini_client::offsets::{EARLIEST, list};
use sordini_client::{BrokerError, Cluster, Consumer, ConsumerConfig, Topic};
use sordini_wire::error::ErrorCode;
use std::ops::ControlFlow;
use std::sync::atomic::Ordering;
use std::thread::sleep;
use std::time::{Duration, Instant};
use writer::Account;

/// How often people are told that all is well.
const WORD_EVERY: Duration = Duration::from_secs(10);
/// How long the last records may take to be shown to readers.
const LAST_WAIT: Duration = Duration::from_secs(10);
/// Pause where nothing new has come, or where a broker is away.
const PAUSE: Duration = Duration::from_millis(50);

/// `sordini watch`
#[derive(Args, Debug)]
pub struct WatchArgs {
    /// Duration in seconds [default: until Ctrl-C]
    #[arg(long)]
    seconds: Option<f64>,
    /// Number of partitions
    #[arg(long, value_name = "N", default_value_t = 3)]
    partitions: u32,
    /// Replication factor [default: the cluster's default]
    #[arg(long, visible_alias = "replication-factor", value_name = "N")]
    replicas: Option<i16>,
    /// Approximate records per second
    #[arg(long, value_name = "PER_SECOND", default_value_t = 300)]
    rate: u32,
    #[command(flatten)]
    broker: BrokerArg,
}

/// The cluster does not keep what it acknowledges.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Broken(String);

/// Runs the command.
pub fn run(args: &WatchArgs) -> Result<()> {
    ensure!(args.partitions > 0 && args.rate > 0, "--partitions and --rate must be at least 1");
    ensure!(args.seconds.is_none_or(|seconds| seconds > 0.0), "expected --seconds above 0");
    interrupt::heed("verifying all records; press Ctrl-C again to exit now");
    let stage = Stage::set(
        &args.broker,
        "watch",
        1,
        (args.partitions as i32, args.replicas.unwrap_or(-1)),
        &[],
    )?;
    let topic = &stage.topics[0];
    let (name, entry) = (&topic.name, &stage.broker);
    eprintln!("watching {} of {name} at {entry}", count(args.partitions.into(), "partition"));
    let account = Account::default();
    let records = u64::from(args.rate.div_ceil(args.partitions * writer::ROUNDS));
    let mut reader = Reader::new(args, topic)?;
    let followed = std::thread::scope(|scope| {
        scope.spawn(|| writer::write(&args.broker, topic, records, &account));
        let followed = reader.follow(&account);
        account.is_over.store(true, Ordering::Release);
        followed
    });
    followed?;
    let written = account.written();
    let mut verdicts = reader.finish(&written)?;
    let again = Reader::new(args, topic)?.finish(&written)?;
    verdicts.iter_mut().zip(again).for_each(|(verdict, again)| verdict.add(again));
    let acknowledged = written.iter().map(Written::acknowledged).sum();
    ensure!(
        acknowledged > 0,
        "nothing was acknowledged, so nothing was verified; the topic {name} is kept"
    );
    let acknowledged = count(acknowledged, "record");
    let wrong = topic.partitions.iter().zip(&verdicts).filter(|(_, verdict)| !verdict.is_good());
    let wrong = wrong.map(|(p, verdict)| format!("\n  partition {}: {verdict}", p.index));
    let wrong: String = wrong.collect();
    if !wrong.is_empty() {
        let what = format!("{acknowledged} acknowledged, but verification failed");
        return Err(Broken(format!("{what}; the topic {name} is kept:{wrong}")).into());
    }
    stage.strike()?;
    let slowest = account.slowest().as_secs_f64() * 1e3;
    let all = "all stored once and in order";
    Ok(print(&format!("{acknowledged} acknowledged, {all}; the slowest took {slowest:.0} ms\n"))?)
}

/// A reader of all partitions.
struct Reader<'a> {
    args: &'a WatchArgs,
    cluster: Cluster,
    topic: Topic,
    /// By place in the topic's list of partitions.
    cursors: Vec<Cursor>,
    /// When a broker last answered as it should.
    well: Instant,
}

/// Where the reader is in a partition.
#[derive(Clone, Debug, Default)]
struct Cursor {
    /// None before the first record.
    seen: Option<Seen>,
    /// The offset to go on at.
    next: i64,
    /// Whether everything was read that was there.
    is_through: bool,
}

impl<'a> Reader<'a> {
    /// At the first record of each partition.
    fn new(args: &'a WatchArgs, topic: &Topic) -> Result<Reader<'a>> {
        let cursors = vec![Cursor::default(); topic.partitions.len()];
        let mut cluster = args.broker.connect()?;
        let topic = cluster.topic(&topic.name, false, args.broker.timeout())?;
        Ok(Reader { args, cluster, topic, cursors, well: Instant::now() })
    }

    /// Reads until the time is over or somebody interrupts.
    fn follow(&mut self, account: &Account) -> Result<()> {
        let begun = Instant::now();
        let mut word = begun;
        let is_over = || {
            let seconds = begun.elapsed().as_secs_f64();
            interrupt::came().is_some() || self.args.seconds.is_some_and(|max| seconds >= max)
        };
        // Without a record there is nothing to judge: the first one is waited for.
        let is_in_vain = || {
            let is_nothing = account.written().iter().all(|written| written.acknowledged() == 0);
            is_nothing && begun.elapsed() < self.args.broker.timeout()
        };
        while !is_over() || is_in_vain() {
            self.round()?;
            if word.elapsed() >= WORD_EVERY {
                word = Instant::now();
                let acknowledged = account.written().iter().map(Written::acknowledged).sum();
                eprintln!("{} acknowledged", count(acknowledged, "record"));
            }
        }
        Ok(())
    }

    /// Reads all there is, and judges it.
    fn finish(mut self, written: &[Written]) -> Result<Vec<Verdict>> {
        self.cursors.iter_mut().for_each(|cursor| cursor.is_through = false);
        let begun = Instant::now();
        let is_whole = |(cursor, written): (&Cursor, &Written)| {
            cursor.seen.as_ref().map_or(0, Seen::next) >= written.acknowledged_below()
        };
        // A new leader shows the last records only when it knows that others have them.
        while self.cursors.iter().any(|cursor| !cursor.is_through)
            || !self.cursors.iter().zip(written).all(is_whole) && begun.elapsed() < LAST_WAIT
        {
            self.round()?;
        }
        let judge =
            |(cursor, written): (Cursor, &Written)| cursor.seen.unwrap_or_default().judge(written);
        Ok(self.cursors.into_iter().zip(written).map(judge).collect())
    }

    /// Reads a piece of each partition; waits a moment if there was none.
    fn round(&mut self) -> Result<()> {
        let mut is_idle = true;
        for place in 0..self.cursors.len() {
            let before = self.cursors[place].next;
            match self.read(place) {
                Ok(()) => self.well = Instant::now(),
                Err(error) => self.bear(place, error)?,
            }
            is_idle &= self.cursors[place].next == before;
        }
        if is_idle {
            sleep(PAUSE);
        }
        Ok(())
    }

    fn read(&mut self, place: usize) -> Result<()> {
        let at = (self.topic.name.clone(), self.topic.partitions[place].index);
        let cursor = &mut self.cursors[place];
        let leader = self.cluster.broker(self.topic.partitions[place].leader)?;
        let mut strange = None;
        let mut consumer = Consumer::new(ConsumerConfig::immediate(1 << 20));
        consumer.assign(at.clone(), cursor.next, None);
        let mut errors = consumer.fetch_from(leader, |record| {
            let text = std::str::from_utf8(record.value.unwrap_or_default());
            let Some(number) = text.ok().and_then(|text| text.parse().ok()) else {
                strange = Some(record.offset);
                return ControlFlow::Break(());
            };
            // What retention has deleted before the first one is not lost.
            let is_whole = record.offset == 0;
            let first = || if is_whole { Seen::default() } else { Seen::from(number) };
            cursor.seen.get_or_insert_with(first).see(number);
            ControlFlow::Continue(())
        })?;
        if let Some((_, error)) = errors.pop() {
            return Err(error);
        }
        cursor.next = consumer.position(&at).expect("it is assigned");
        cursor.is_through = consumer.lag(&at) == Some(0);
        match strange {
            Some(offset) => bail!("unexpected record at offset {offset} of partition {}", at.1),
            None => Ok(()),
        }
    }

    /// What passes by itself is waited for.
    fn bear(&mut self, place: usize, error: anyhow::Error) -> Result<()> {
        let code = error.downcast_ref::<BrokerError>().map(|refusal| refusal.code);
        if code == Some(ErrorCode::OFFSET_OUT_OF_RANGE) {
            // Its end or its beginning has moved past us: what is there now counts.
            let partition = self.topic.partitions[place].index;
            let starts = match list(&mut self.cluster, &self.topic, &[partition], EARLIEST) {
                Ok(starts) => starts,
                Err(error) => return self.bear(place, error),
            };
            self.cursors[place] = Cursor { next: starts[&partition].offset, ..Cursor::default() };
            return Ok(());
        }
        let passes = is_disconnected(&error) || code.is_some_and(ErrorCode::is_retriable);
        if !passes || self.well.elapsed() >= self.args.broker.timeout() {
            return Err(error);
        }
        sleep(PAUSE);
        // Who leads may have changed; if nobody says so now, the next round asks again.
        let topic = self
            .cluster
            .reconnect()
            .and_then(|()| self.cluster.topic(&self.topic.name, false, Duration::ZERO));
        if let Ok(topic) = topic {
            self.topic = topic;
        }
        Ok(())
    }
}
