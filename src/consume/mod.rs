//! `sordini consume`: reads records of topics and prints them.
//!
//! Without --follow it reads what was there when it began, and ends. A broker that goes away is
//! waited for, and reading goes on at the next offset. Partitions that are offline at the start are
//! left out and named, or with --follow read once they return.

pub mod format;
mod group;
mod render;
mod share;
mod writer;

use crate::cli::BrokerArg;
use crate::output::{OutputError, Progress, complete, count};
use crate::registry::RegistryArg;
use anyhow::{Result, bail, ensure};
use clap::Args;
use format::Format;
use render::Renderer;
use sordini_client::admin::describe_topic;
use sordini_client::consumer::Isolation;
use sordini_client::offsets::{self, OffsetRange};
use sordini_client::{
    Cluster, Consumer, ConsumerConfig, Start, Str, Topic, TopicPartition, is_disconnected,
};
use sordini_client::{ErrorCode, error_code};
use std::collections::{BTreeMap, BTreeSet};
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
    /// Print keys and values that have a schema of the registry as JSON; --registry implies it
    #[arg(long)]
    decode: bool,
    #[command(flatten)]
    registry: RegistryArg,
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
    renderer: Renderer,
    /// Why partitions were left out.
    missing: BTreeSet<String>,
    /// The partitions that were reported as offline, and are waited for.
    offline: BTreeSet<TopicPartition>,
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
    let renderer = Renderer::new(&args)?;
    let mut cluster = args.broker.connect()?;
    let topics = topics(&mut cluster, &args)?;
    let isolation = if args.committed { Isolation::ReadCommitted } else { Isolation::default() };
    let mut printer = Printer {
        consumer: Consumer::new(ConsumerConfig { isolation, ..ConsumerConfig::default() }),
        topics,
        renderer,
        missing: BTreeSet::new(),
        offline: BTreeSet::new(),
        left: args.count.unwrap_or(u64::MAX),
        printed: 0,
        out: Text::default(),
    };
    if args.follow {
        printer.consumer.outlast_offline_partitions();
    }
    if let Some(name) = &args.group {
        return group::run(&args, name, cluster, printer);
    }
    let mut total = 0;
    for topic in &args.topics {
        total += assign(&mut printer, &mut cluster, topic, &args)?;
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
    printer.finish()
}

/// The metadata of the topics, without waiting for leaders.
fn topics(cluster: &mut Cluster, args: &ConsumeArgs) -> Result<Vec<Topic>> {
    args.topics.iter().map(|name| topic(cluster, name, args.broker.timeout())).collect()
}

fn topic(cluster: &mut Cluster, name: &str, timeout: Duration) -> Result<Topic> {
    cluster.with_retries(timeout, |cluster| match describe_topic(cluster, name, false) {
        Err(error) if error_code(&error) != Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
            Err(error)
        }
        found => Ok(found),
    })?
}

/// Fails within seconds if a group can have no coordinator. Joining would wait for the timeout.
fn check_coordinator(cluster: &mut Cluster, group: &str, timeout: Duration) -> Result<()> {
    let nothing = |_: &mut _, _| Ok(Vec::<(Str, Result<()>)>::new());
    match cluster.call_coordinators([group.into()].into(), timeout, nothing) {
        Err(error) if !is_disconnected(&error) => Err(error),
        _ => Ok(()),
    }
}

/// Assigns the partitions that the arguments select, and returns how many offsets they hold.
fn assign(
    printer: &mut Printer,
    cluster: &mut Cluster,
    name: &str,
    args: &ConsumeArgs,
) -> Result<u64> {
    let (wanted, timeout) = (&args.partition, args.broker.timeout());
    let (topic, ranges) = offsets::resolve_available(cluster, name, wanted, args.start(), timeout)?;
    if args.follow {
        for index in
            topic.select_partitions(wanted)?.into_iter().filter(|n| !ranges.found.contains_key(n))
        {
            printer.consumer.assign_from((topic.name.clone(), index), args.start());
        }
    } else {
        printer.missing.extend(ranges.missing);
    }
    let (consumer, mut total) = (&mut printer.consumer, 0);
    for (index, range) in ranges.found {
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

/// The end offset of every partition that is available. Why others are not is added to `missing`.
fn ends(
    cluster: &mut Cluster,
    args: &ConsumeArgs,
    missing: &mut BTreeSet<String>,
) -> Result<BTreeMap<TopicPartition, i64>> {
    let mut all = BTreeMap::new();
    for name in &args.topics {
        let (topic, ranges) =
            offsets::resolve_available(cluster, name, &[], Start::End, args.broker.timeout())?;
        all.extend(
            ranges.found.into_iter().map(|(index, at)| ((topic.name.clone(), index), at.end)),
        );
        missing.extend(ranges.missing);
    }
    Ok(all)
}

impl Printer {
    /// Appends the next records to the text, as long as any may be printed.
    fn poll(&mut self, cluster: &mut Cluster) -> Result<()> {
        let (before, mut written) = (self.consumer.positions(), Ok(()));
        let number = |name: &str| self.topics.partition_point(|topic| &*topic.name < name);
        let polled = self.consumer.try_poll(cluster, |record| {
            written = self.renderer.write(&record, &mut self.out.bytes);
            if written.is_err() {
                return ControlFlow::Break(());
            }
            self.out.mark((number(record.topic), record.partition), record.offset + 1);
            self.printed += 1;
            self.left -= 1;
            if self.left == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        // The position has passed the record, so this must end the command, and not look like a
        // broker's disconnect.
        written.map_err(|error| anyhow::Error::msg(crate::output::story(&error)))?;
        // Positions also pass transaction markers and aborted records.
        for (partition, position) in self.consumer.positions() {
            if before.get(&partition) != Some(&position) {
                self.out.mark((number(&partition.0), partition.1), position);
            }
        }
        let offline = self.consumer.offline();
        for (topic, index) in offline.difference(&self.offline) {
            eprintln!("sordini: warning: no leader for partition {index} of {topic}; waiting");
        }
        self.offline = offline;
        polled
    }

    /// Fails if the output lacks anything. With --count, any records will do.
    fn finish(&self) -> Result<()> {
        let partitions = self.missing.iter().filter(|_| self.left > 0).cloned();
        complete(partitions.chain(self.renderer.missing()).collect())
    }

    fn print(&mut self) -> Result<(), OutputError> {
        let mut out = io::stdout().lock();
        out.write_all(&self.out.bytes)?;
        out.flush()?;
        self.out.clear();
        Ok(())
    }
}
