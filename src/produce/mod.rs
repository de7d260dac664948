//! `sordini produce`: lines of a file or of standard input become records.
//!
//! Lines are batched while more of them are at hand, and sent as soon as none is.

mod blanks;
mod encode;
mod json;
mod lines;

use crate::cli::BrokerArg;
use crate::output::{Progress, count, size, story};
use crate::registry::RegistryArg;
use crate::topic::pair;
use anyhow::{Context, Result, ensure};
use blanks::BlankLines;
use clap::Args;
use encode::Encoder;
use json::JsonRecord;
use lines::{Shape, separator};
use sordini_client::producer::{Acks, Summary};
use sordini_client::{Codec, Producer, ProducerConfig, Record, Topic};
use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::sync::mpsc::TryRecvError;
use std::time::{Duration, Instant};

/// `sordini produce`
#[derive(Args, Debug)]
pub struct ProduceArgs {
    /// Topic; created if it is missing and the broker has auto.create.topics.enable
    #[arg(required_unless_present = "topic_option")]
    topic: Option<String>,
    /// The topic, as Kafka's tools take it
    #[arg(long = "topic", short, value_name = "TOPIC", conflicts_with = "topic")]
    topic_option: Option<String>,
    /// Read lines from this file instead of standard input
    #[arg(long, value_name = "PATH")]
    file: Option<PathBuf>,
    /// Split each line into key and value at this separator, such as : or \t
    #[arg(long, short, value_name = "TEXT", value_parser = separator)]
    key_separator: Option<String>,
    /// Send an empty value as null: a tombstone in a compacted topic
    #[arg(long)]
    empty_is_null: bool,
    /// Keep every byte except the LF: do not strip a byte-order mark or a CR that ends a line, and
    /// do not reject UTF-16
    #[arg(long)]
    raw: bool,
    /// Read the output of `consume --json`, keeping keys, values, headers and timestamps
    #[arg(long, conflicts_with_all = ["key_separator", "empty_is_null", "raw"])]
    json: bool,
    /// With --json, send each record to the partition that it names
    #[arg(long, requires = "json", conflicts_with = "partition")]
    keep_partition: bool,
    /// Read each value as JSON, and encode it with this schema of the registry: latest (of the
    /// subject TOPIC-value), an ID, or SUBJECT with an optional @VERSION.
    /// With --json, it replaces a schema_id
    #[arg(long, value_name = "SCHEMA")]
    value_schema: Option<String>,
    /// The same for keys
    #[arg(long, value_name = "SCHEMA")]
    key_schema: Option<String>,
    /// The message of a Protobuf --value-schema [default: that of a --json line, or the first]
    #[arg(long, value_name = "NAME", requires = "value_schema")]
    value_message: Option<String>,
    /// The same for keys
    #[arg(long, value_name = "NAME", requires = "key_schema")]
    key_message: Option<String>,
    #[command(flatten)]
    registry: RegistryArg,
    /// Add a header to every record; may be repeated
    #[arg(long = "header", short = 'H', value_name = "KEY=VALUE", value_parser = pair)]
    headers: Vec<(String, String)>,
    /// Target partition [default: the hash of the key, or each partition in turn]
    #[arg(long, short)]
    partition: Option<i32>,
    /// Required acknowledgements: all, 1 (the leader) or 0 (none) [default: -X acks, all]
    #[arg(long)]
    acks: Option<Acks>,
    /// Compression codec: none, gzip, snappy, lz4 or zstd [default: -X compression.type, none]
    #[arg(long, value_parser = |name: &str| name.parse::<Codec>())]
    compression: Option<Codec>,
    /// Require idempotence (-X enable.idempotence=true); by default it is used with --acks all if
    /// the broker allows it
    #[arg(long)]
    idempotent: bool,
    /// Disable idempotence (-X enable.idempotence=false), so that a retry may store duplicates
    #[arg(long, conflicts_with = "idempotent")]
    no_idempotent: bool,
    /// Target batch size, capped at the topic's limit [default: -X batch.size, 262144]
    #[arg(long, value_name = "BYTES")]
    batch_bytes: Option<usize>,
    /// Do not print the summary
    #[arg(long, short)]
    quiet: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Runs the command.
pub fn run(mut args: ProduceArgs) -> Result<()> {
    let config = config(&mut args)?;
    let topic = args.topic.as_ref().or(args.topic_option.as_ref()).expect("one is required");
    let acks = config.acks;
    ensure!(
        args.json
            || args.value_schema.is_some()
            || args.key_schema.is_some()
            || args.registry.registry.is_none(),
        "--registry needs --value-schema, --key-schema or --json"
    );
    ensure!(
        args.json || args.key_separator.is_some() || args.key_schema.is_none(),
        "--key-schema needs --key-separator or --json"
    );
    let encoder = Encoder::new(&args, topic)?;
    let mut producer = Producer::new(args.broker.connect()?, topic, config)?;
    if args.broker.given_timeout().is_none() {
        producer.reject_offline_partitions();
        producer.reject_read_only_copy();
    }
    let offline = producer.topic().partitions.iter().filter(|partition| partition.leader < 0);
    let offline = Vec::from_iter(offline.map(|partition| partition.index));
    if args.partition.is_none() && !offline.is_empty() {
        let offline = producer.topic().name_partitions(&offline);
        eprintln!(
            "sordini: warning: no leader for {offline}; only lines without a key can avoid that"
        );
    }
    if let Some(partition) = args.partition {
        producer.topic().check_partition(partition)?;
    }
    if let Some(why) = producer.idempotence_denied().map(story) {
        eprintln!(
            "sordini: warning: {why}; continuing without idempotence, so a retry may store \
             duplicates (--no-idempotent skips this attempt)"
        );
    }
    let since = Instant::now();
    let mut blanks = BlankLines::default();
    if let Err(error) = send_lines(&args, acks, encoder, &mut producer, &mut blanks) {
        return Err(match producer.failed_record() {
            Some(record) => error.context(stopped_at(record, &blanks, &producer, acks)),
            None => error,
        });
    }
    if !args.quiet {
        report(producer.summary(), acks, since.elapsed());
    }
    Ok(())
}

/// The producer's options. As in Kafka's tools, an option overrides the `-X` property.
fn config(args: &mut ProduceArgs) -> Result<ProducerConfig> {
    let (broker, default) = (&mut args.broker, ProducerConfig::default());
    let acks = args.acks.or(broker.take(&["acks", "request.required.acks"])?).unwrap_or(Acks::All);
    let flag = (args.idempotent || args.no_idempotent).then_some(args.idempotent);
    let idempotent = flag.or(broker.take(&["enable.idempotence"])?);
    ensure!(idempotent != Some(true) || acks == Acks::All, "--idempotent needs --acks all");
    let compression = broker.take(&["compression.type", "compression.codec"])?;
    let batch_bytes = broker.take(&["batch.size"])?;
    Ok(ProducerConfig {
        acks,
        idempotent: idempotent.unwrap_or(acks == Acks::All),
        idempotence_optional: idempotent.is_none(),
        compression: args.compression.or(compression).unwrap_or(default.compression),
        batch_bytes: args.batch_bytes.or(batch_bytes).unwrap_or(default.batch_bytes),
        timeout: broker.timeout(),
        ..default
    })
}

/// Sends each line of the input as one record.
fn send_lines(
    args: &ProduceArgs,
    acks: Acks,
    mut encoder: Encoder<'_>,
    producer: &mut Producer,
    blanks: &mut BlankLines,
) -> Result<()> {
    if args.file.is_none() && io::stdin().is_terminal() && !args.quiet {
        eprintln!("each line is a record; press Ctrl-D to finish");
    }
    let shape =
        Shape { key_separator: args.key_separator.clone(), empty_is_null: args.empty_is_null };
    let headers: Vec<(&[u8], Option<&[u8]>)> =
        args.headers.iter().map(|(k, v)| (k.as_bytes(), Some(v.as_bytes()))).collect();
    let template = Record { headers: &headers, partition: args.partition, ..Record::default() };
    let (pieces, size) = lines::read(args.file.as_ref(), args.raw)?;
    let mut progress = size.map(Progress::bytes);
    let skips_blanks = args.json || args.value_schema.is_some() && !args.empty_is_null;
    let (mut done, mut number, mut keyless) = (0, 0_u64, 0);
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
        let piece = piece.or_else(|error| stop(producer, blanks, acks, error))?;
        done += piece.len() as u64 + 1;
        for line in lines::split(&piece, args.raw) {
            number += 1;
            if skips_blanks && line.trim_ascii().is_empty() {
                blanks.skip(number);
                if blanks.is_full() {
                    producer.flush()?;
                    blanks.settle();
                }
                continue;
            }
            if args.json {
                let record = decode(line, args, producer.topic()).and_then(|r| encoder.encode(r));
                let record = record.or_else(|error| stop(producer, blanks, acks, error))?;
                send_decoded(producer, &record, template)?;
                continue;
            }
            let (key, value) = shape.cut(line);
            if let (None, Some(separator)) = (key, &args.key_separator) {
                keyless += 1;
                if keyless == 1 {
                    eprintln!(
                        "sordini: warning: line {number} has no key separator {separator:?}, so \
                         its key is null"
                    );
                }
            }
            if encoder.has_schemas() {
                let [key, value] = [key, value].map(|part| part.map(<[u8]>::to_vec));
                let record =
                    JsonRecord { key, value, partition: args.partition, ..Default::default() };
                let record = encoder.encode(record);
                let record = record.or_else(|error| stop(producer, blanks, acks, error))?;
                send_decoded(producer, &record, template)?;
                continue;
            }
            producer.send(Record { key, value, ..template })?;
        }
        if let Some(progress) = &mut progress {
            progress.set(done);
        }
    }
    if keyless > 1 {
        eprintln!("sordini: warning: {keyless} of {number} lines have no key separator");
    }
    producer.flush()
}

/// A line of `--json` input, with the partition that it goes to.
fn decode(line: &[u8], args: &ProduceArgs, topic: &Topic) -> Result<JsonRecord> {
    let record = JsonRecord::parse(line)?;
    // In a topic of another size, the old partition would not match the hash of the key.
    if !args.keep_partition {
        return Ok(JsonRecord { partition: args.partition, ..record });
    }
    topic.check_partition(record.partition.context("--keep-partition needs a \"partition\"")?)?;
    Ok(record)
}

fn send_decoded(producer: &mut Producer, record: &JsonRecord, template: Record<'_>) -> Result<()> {
    let own = record.headers.iter().map(|(name, value)| (&name[..], value.as_deref()));
    let headers: Vec<_> = own.chain(template.headers.iter().copied()).collect();
    producer.send(Record {
        key: record.key.as_deref(),
        value: record.value.as_deref(),
        headers: &headers,
        partition: record.partition,
        timestamp: record.timestamp,
    })
}

/// Fails at a line that cannot be read, after storing the lines before it.
fn stop<T>(
    producer: &mut Producer,
    blanks: &BlankLines,
    acks: Acks,
    error: anyhow::Error,
) -> Result<T> {
    producer.flush()?;
    Err(error.context(stopped_at(producer.summary().records + 1, blanks, producer, acks)))
}

/// Says at which line the command ended, and what became of the lines before it.
fn stopped_at(record: u64, blanks: &BlankLines, producer: &Producer, acks: Acks) -> String {
    let (line, summary) = (blanks.line_of(record), producer.summary());
    let done = if acks == Acks::None { "sent" } else { "stored" };
    let lines = count(summary.records, "line");
    let known = match summary.records {
        0 if producer.is_in_doubt() => format!("stopped at line {line}, nothing was acknowledged"),
        0 => format!("stopped at line {line}, nothing was {done}"),
        records if records == record - 1 => {
            format!("stopped at line {line}, all earlier lines were {done} ({lines})")
        }
        _ => format!("stopped at line {line}; {done}: {lines}"),
    };
    match producer.is_in_doubt() {
        true => format!("{known}; unacknowledged lines may be stored, so check before resending"),
        false => known,
    }
}

fn report(summary: &Summary, acks: Acks, took: Duration) {
    let what = format!("{} ({})", count(summary.records, "record"), size(summary.bytes));
    let verb = if acks == Acks::None { "sent without acknowledgement" } else { "stored" };
    eprintln!("{what} {verb} in {:.2} s", took.as_secs_f64());
    for (partition, (first, last)) in &summary.offsets {
        eprintln!("  partition {partition}: offsets {first} to {last}");
    }
}
