//! `sordini consume`: reads records of topics and prints them.
//!
//! Without --follow it reads what was there when it began, and ends. A broker that goes away is
//! waited for, and reading goes on at the next offset.

pub mod format;
mod group;
mod share;
mod writer;

use crate::cli::BrokerArg;
use crate::output::{OutputError, Progress, count};
use anyhow::{Result, bail, ensure};
use clap::Args;
use format::Format;
use sordini_client::consumer::Isolation;
use sordini_client::offsets::{self, OffsetRange};
use sordini_client::{Cluster, Consumer, ConsumerConfig, Start, Topic, TopicPartition};
use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Write};
use std::ops::ControlFlow;
use std::time::Duration;
use writer::Text;

/// `sordini consume`
#[derive(Args, Debug)]
pub struct ConsumeArgs {
    /// Topics to read
    #[arg(value_name = "TOPIC", required_unless_present = "topic_options")]
    topics: Vec<String>,
    /// A topic, as Kafka's tools take it; may be repeated
    #[arg(long = "topic", short, value_name = "TOPIC")]
    topic_options: Vec<String>,
    /// Read only this partition of each topic; may be repeated [default: all]
    #[arg(long, short)]
    partition: Vec<i32>,
    /// Join this consumer group (-X group.id): resume from its committed offsets, and commit the
    /// printed records
    #[arg(long, short, value_name = "NAME")]
    group: Option<String>,
    /// Join this share group, whose members divide the records among them, and accept the printed
    /// records
    #[arg(long, value_name = "NAME")]
    share: Option<String>,
    /// Start position: beginning, end, OFFSET, -N (N before the end), or @TIME (Unix milliseconds,
    /// RFC 3339, or relative such as @-1h); with --group, only for partitions without a committed
    /// offset [default: -X auto.offset.reset, beginning]
    #[arg(long, short = 'o', visible_alias = "offset", value_name = "WHERE")]
    #[arg(allow_hyphen_values = true)]
    from: Option<Start>,
    /// The same as --from beginning
    #[arg(long, conflicts_with = "from")]
    from_beginning: bool,
    /// Exit after N records
    #[arg(
        long,
        short,
        visible_short_alias = 'n',
        visible_alias = "max-messages",
        value_name = "N"
    )]
    count: Option<u64>,
    /// Wait for new records instead of exiting at the end
    #[arg(long, short)]
    follow: bool,
    /// Skip aborted transactions and stop before open ones (-X isolation.level=read_committed)
    #[arg(long)]
    committed: bool,
    /// Whether `-X isolation.level=read_uncommitted` was given.
    #[arg(skip)]
    uncommitted: bool,
    /// Output template: %k key, %v or %s value, %o offset, %p partition, %t time, %T time in ms, %h
    /// headers, %n topic, %K and %V lengths
    #[arg(long, value_name = "FORMAT", default_value = "%v\\n")]
    format: Format,
    /// Print one JSON object per record, which `produce --json` can read
    #[arg(long, conflicts_with = "format")]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

impl ConsumeArgs {
    /// Folds Kafka's spellings into the options that they stand for. An option overrides the `-X`
    /// property.
    fn normalize(&mut self) -> Result<()> {
        self.topics.append(&mut self.topic_options);
        self.topics.sort();
        self.topics.dedup();
        self.group = self.group.take().or(self.broker.take(&["group.id"])?);
        let reset = self.broker.take(&["auto.offset.reset"])?;
        self.from = self.from.or(self.from_beginning.then_some(Start::Beginning)).or(reset);
        match self.broker.take::<String>(&["isolation.level"])?.as_deref() {
            None => {}
            Some("read_uncommitted") => self.uncommitted = true,
            Some("read_committed") => self.committed = true,
            Some(other) => {
                bail!("-X isolation.level={other}: expected read_committed or read_uncommitted")
            }
        }
        Ok(())
    }

    fn start(&self) -> Start {
        self.from.unwrap_or(Start::Beginning)
    }
}

/// A consumer whose records become text.
struct Printer {
    consumer: Consumer,
    /// Sorted by name. The text refers to a topic by its position here.
    topics: Vec<Topic>,
    format: Format,
    json: bool,
    /// Records that may still be printed.
    left: u64,
    printed: u64,
    out: Text,
}

/// Runs the command.
pub fn run(mut args: ConsumeArgs) -> Result<()> {
    args.normalize()?;
    if let Some(name) = &args.share {
        return share::run(&args, name);
    }
    if args.group.is_some() {
        group::check(&args)?;
    }
    let mut cluster = args.broker.connect()?;
    let topics = args.topics.iter().map(|name| cluster.topic(name, false, args.broker.timeout()));
    let isolation = if args.committed { Isolation::ReadCommitted } else { Isolation::default() };
    let mut printer = Printer {
        consumer: Consumer::new(ConsumerConfig { isolation, ..ConsumerConfig::default() }),
        topics: topics.collect::<Result<_>>()?,
        format: args.format.clone(),
        json: args.json,
        left: args.count.unwrap_or(u64::MAX),
        printed: 0,
        out: Text::default(),
    };
    if let Some(name) = &args.group {
        return group::run(&args, name, cluster, printer);
    }
    let mut total = 0;
    for topic in &printer.topics {
        total += assign(&mut printer.consumer, &mut cluster, topic, &args)?;
    }
    // A bar between the records would be no help.
    let watched = !args.follow && !io::stdout().is_terminal();
    let mut progress = watched.then(|| Progress::pieces(total, "offsets"));
    while printer.left > 0 && !printer.consumer.is_finished() {
        let polled = printer.poll(&mut cluster);
        printer.print()?;
        polled?;
        if let Some(progress) = &mut progress {
            progress.set(printer.printed);
        }
    }
    drop(progress);
    if io::stderr().is_terminal() && !args.follow {
        eprintln!("{}", count(printer.printed, "record"));
    }
    Ok(())
}

/// Assigns the partitions that the arguments select, and returns how many offsets they hold.
fn assign(
    consumer: &mut Consumer,
    cluster: &mut Cluster,
    topic: &Topic,
    args: &ConsumeArgs,
) -> Result<u64> {
    let indexes = topic.select_partitions(&args.partition)?;
    let mut total = 0;
    for (index, range) in resolve(cluster, topic, &indexes, args.start(), args.broker.timeout())? {
        let OffsetRange { first, end, start } = range;
        ensure!(
            (first..=end).contains(&start),
            "expected an offset of partition {index} of {} from {first} to {end}, got {start}",
            topic.name
        );
        consumer.assign((topic.name.clone(), index), start, (!args.follow).then_some(end));
        total += (end - start) as u64;
    }
    Ok(total)
}

/// Looks up offsets, and follows leaders that die or move meanwhile.
fn resolve(
    cluster: &mut Cluster,
    topic: &Topic,
    indexes: &[i32],
    start: Start,
    timeout: Duration,
) -> Result<BTreeMap<i32, OffsetRange>> {
    let mut known = Some(topic.clone());
    cluster.with_retries(timeout, |cluster| {
        let topic = known.take().map_or_else(|| cluster.topic(&topic.name, false, timeout), Ok)?;
        offsets::resolve(cluster, &topic, indexes, start)
    })
}

/// The end offset of every partition.
fn ends(
    cluster: &mut Cluster,
    topics: &[Topic],
    timeout: Duration,
) -> Result<BTreeMap<TopicPartition, i64>> {
    let mut all = BTreeMap::new();
    for topic in topics {
        let ranges = resolve(cluster, topic, &topic.select_partitions(&[])?, Start::End, timeout)?;
        all.extend(ranges.into_iter().map(|(index, at)| ((topic.name.clone(), index), at.end)));
    }
    Ok(all)
}

impl Printer {
    /// Appends the next records to the text, as long as any may be printed.
    fn poll(&mut self, cluster: &mut Cluster) -> Result<()> {
        let before = self.consumer.positions();
        let number = |name: &str| self.topics.partition_point(|topic| &*topic.name < name);
        let polled = self.consumer.try_poll(cluster, |record| {
            match self.json {
                true => format::write_json(&record, &mut self.out.bytes),
                false => self.format.write(&record, &mut self.out.bytes),
            }
            self.out.mark((number(record.topic), record.partition), record.offset + 1);
            self.printed += 1;
            self.left -= 1;
            if self.left == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        // Positions also pass transaction markers and aborted records.
        for (partition, position) in self.consumer.positions() {
            if before[&partition] != position {
                self.out.mark((number(&partition.0), partition.1), position);
            }
        }
        polled
    }

    fn print(&mut self) -> Result<(), OutputError> {
        let mut out = io::stdout().lock();
        out.write_all(&self.out.bytes)?;
        out.flush()?;
        self.out.clear();
        Ok(())
    }
}
