//! `sordini consume`: reads records of a topic and prints them.
//!
//! Without --follow it reads what was there when it began, and ends. A broker that goes away is
//! waited for, and reading goes on at the next offset.

pub mod format;
mod group;
mod writer;

use crate::cli::BrokerArg;
use crate::output::{OutputError, Progress, count};
use anyhow::{Result, ensure};
use clap::Args;
use format::Format;
use sordini_client::consumer::Isolation;
use sordini_client::offsets::{self, OffsetRange};
use sordini_client::{Cluster, Consumer, ConsumerConfig, Start, Topic};
use std::io::{self, IsTerminal, Write};
use std::ops::ControlFlow;
use writer::Text;

/// `sordini consume`
#[derive(Args, Debug)]
pub struct ConsumeArgs {
    /// The topic
    topic: String,
    /// A partition; may be repeated; without it all of them
    #[arg(long, short)]
    partition: Vec<i32>,
    /// Read as a member of this group: go on where it was, share the partitions with its other
    /// members, and commit what is printed
    #[arg(long, short, value_name = "NAME")]
    group: Option<String>,
    /// Where to begin: beginning, end, OFFSET, -N (so many before the end), @TIME (ms or RFC 3339);
    /// with --group only where the group has committed nothing
    #[arg(long, value_name = "WHERE", default_value = "beginning", allow_hyphen_values = true)]
    from: Start,
    /// End after so many records
    #[arg(long, short, value_name = "N")]
    count: Option<u64>,
    /// Wait for new records at the end instead of ending there
    #[arg(long, short)]
    follow: bool,
    /// Leave out the records of transactions that were aborted, and end before one that is open
    #[arg(long)]
    committed: bool,
    /// %k key, %v value, %o offset, %p partition, %t time, %T time in ms, %h headers, %n topic, %K
    /// and %V lengths
    #[arg(long, value_name = "FORMAT", default_value = "%v\\n")]
    format: Format,
    /// One JSON object a line instead of --format
    #[arg(long, conflicts_with = "format")]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// A consumer whose records become text.
struct Printer {
    consumer: Consumer,
    format: Format,
    json: bool,
    /// Records that may still be printed.
    left: u64,
    printed: u64,
    out: Text,
}

/// Runs the command.
pub fn run(args: ConsumeArgs) -> Result<()> {
    if args.group.is_some() {
        group::check(&args)?;
    }
    let mut cluster = args.broker.connect()?;
    let topic = cluster.topic(&args.topic, false, args.broker.timeout())?;
    let isolation = if args.committed { Isolation::ReadCommitted } else { Isolation::default() };
    let mut printer = Printer {
        consumer: Consumer::new(ConsumerConfig { isolation, ..ConsumerConfig::default() }),
        format: args.format.clone(),
        json: args.json,
        left: args.count.unwrap_or(u64::MAX),
        printed: 0,
        out: Text::default(),
    };
    if let Some(name) = &args.group {
        return group::run(&args, name, cluster, topic, printer);
    }
    let total = assign(&mut printer.consumer, &mut cluster, &topic, &args)?;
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
    args.partition.iter().try_for_each(|index| topic.check_partition(*index))?;
    let mut indexes: Vec<i32> = topic.partitions.iter().map(|p| p.index).collect();
    indexes.retain(|index| args.partition.is_empty() || args.partition.contains(index));
    let mut total = 0;
    for (index, range) in offsets::resolve(cluster, topic, &indexes, args.from)? {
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

impl Printer {
    /// Appends the next records to the text, as long as any may be printed.
    fn poll(&mut self, cluster: &mut Cluster) -> Result<()> {
        let before = self.consumer.positions();
        let polled = self.consumer.try_poll(cluster, |record| {
            match self.json {
                true => format::write_json(&record, &mut self.out.bytes),
                false => self.format.write(&record, &mut self.out.bytes),
            }
            self.out.mark(record.partition, record.offset + 1);
            self.printed += 1;
            self.left -= 1;
            if self.left == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        // Positions also pass transaction markers and aborted records.
        for (partition, position) in self.consumer.positions() {
            if before[&partition] != position {
                self.out.mark(partition.1, position);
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
