//! `sordini produce`: lines of a file or of standard input become records.
//!
//! Lines are batched while more of them are at hand, and sent as soon as none is.

mod lines;

use crate::cli::BrokerArg;
use crate::output::{Progress, count, size};
use crate::topic::pair;
use anyhow::{Result, ensure};
use clap::Args;
use lines::{Shape, separator};
use sordini_client::producer::{Acks, Summary};
use sordini_client::{Codec, Producer, ProducerConfig, Record};
use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::sync::mpsc::TryRecvError;
use std::time::{Duration, Instant};

/// `sordini produce`
#[derive(Args, Debug)]
pub struct ProduceArgs {
    /// The topic; created if it does not exist and the broker creates topics (auto.create.topics.enable)
    topic: String,
    /// Read lines from this file instead of standard input
    #[arg(long, value_name = "PATH")]
    file: Option<PathBuf>,
    /// What divides key and value of a line, such as : or \t; without it a line is a value
    #[arg(long, short, value_name = "TEXT", value_parser = separator)]
    key_separator: Option<String>,
    /// An empty value is null, which deletes its key in a compacted topic
    #[arg(long)]
    empty_is_null: bool,
    /// A header of every record; may be repeated
    #[arg(long = "header", short = 'H', value_name = "KEY=VALUE", value_parser = pair)]
    headers: Vec<(String, String)>,
    /// The partition; without it that of the key, or one after the other
    #[arg(long, short)]
    partition: Option<i32>,
    /// Who must hold a record before it counts: all, 1 (the leader), 0 (nobody)
    #[arg(long, default_value = "all")]
    acks: Acks,
    /// none, gzip, snappy, lz4 or zstd
    #[arg(long, default_value_t = Codec::None, value_parser = |name: &str| name.parse::<Codec>())]
    compression: Codec,
    /// Number the records, so that one sent twice is stored once
    #[arg(long)]
    idempotent: bool,
    /// Bytes of a batch, about; no more than the topic takes
    #[arg(long, value_name = "BYTES", default_value_t = 256 << 10)]
    batch_bytes: usize,
    /// Say nothing at the end
    #[arg(long, short)]
    quiet: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Runs the command.
pub fn run(args: ProduceArgs) -> Result<()> {
    let acks = args.acks;
    ensure!(
        !args.idempotent || acks == Acks::All,
        "--idempotent needs --acks all, since only then is a record known to be stored"
    );
    let config = ProducerConfig {
        acks,
        idempotent: args.idempotent,
        compression: args.compression,
        batch_bytes: args.batch_bytes,
        timeout: args.broker.timeout(),
        ..ProducerConfig::default()
    };
    let mut producer = Producer::new(args.broker.connect()?, &args.topic, config)?;
    if let Some(partition) = args.partition {
        producer.topic().check_partition(partition)?;
    }
    let since = Instant::now();
    if let Err(error) = send_lines(&args, &mut producer) {
        return Err(match producer.failed_record() {
            Some(line) => error.context(stopped_at(line, producer.summary(), acks)),
            None => error,
        });
    }
    if !args.quiet {
        report(producer.summary(), acks, since.elapsed());
    }
    Ok(())
}

/// Sends each line of the input as one record.
fn send_lines(args: &ProduceArgs, producer: &mut Producer) -> Result<()> {
    if args.file.is_none() && io::stdin().is_terminal() && !args.quiet {
        eprintln!("each line is a record; Ctrl-D ends");
    }
    let shape =
        Shape { key_separator: args.key_separator.clone(), empty_is_null: args.empty_is_null };
    let headers: Vec<(&[u8], Option<&[u8]>)> =
        args.headers.iter().map(|(k, v)| (k.as_bytes(), Some(v.as_bytes()))).collect();
    let template = Record { headers: &headers, partition: args.partition, ..Record::default() };
    let (pieces, size) = lines::read(args.file.as_ref())?;
    let mut progress = size.map(Progress::bytes);
    let mut done = 0;
    loop {
        let piece = match pieces.try_recv() {
            Ok(piece) => piece,
            Err(TryRecvError::Disconnected) => break,
            Err(TryRecvError::Empty) => {
                producer.flush()?;
                let Ok(piece) = pieces.recv() else { break };
                piece
            }
        };
        let piece = match piece {
            Ok(piece) => piece,
            Err(error) => {
                producer.flush()?;
                let summary = producer.summary();
                return Err(error.context(stopped_at(summary.records + 1, summary, args.acks)));
            }
        };
        done += piece.len() as u64 + 1;
        for line in piece.split(|b| *b == b'\n') {
            let (key, value) = shape.cut(line);
            producer.send(Record { key, value, ..template })?;
        }
        if let Some(progress) = &mut progress {
            progress.set(done);
        }
    }
    producer.flush()
}

/// Says at which line the command ended, and what became of the lines before it.
fn stopped_at(line: u64, summary: &Summary, acks: Acks) -> String {
    let done = if acks == Acks::None { "sent" } else { "stored" };
    let lines = count(summary.records, "line");
    match summary.records {
        0 => format!("stopped at line {line}, nothing is {done}"),
        records if records == line - 1 => {
            format!("stopped at line {line}, all before it is {done} ({lines})")
        }
        _ => format!("stopped at line {line}; {done}: {lines}"),
    }
}

fn report(summary: &Summary, acks: Acks, took: Duration) {
    let what = format!("{} ({})", count(summary.records, "record"), size(summary.bytes));
    let verb = if acks == Acks::None { "sent, nobody confirmed them" } else { "stored" };
    eprintln!("{what} {verb} in {:.2} s", took.as_secs_f64());
    for (partition, (first, last)) in &summary.offsets {
        eprintln!("  partition {partition}: offsets {first} to {last}");
    }
}
