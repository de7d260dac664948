//! `sordini bench`: a load on any Kafka-speaking broker, and the machine's own limits beside it.
//!
//! A load is a row of [`LOADS`]; every option overrides one of its values. With `--limits DIR` the
//! bare disk and the bare loopback are measured before and after the load with the same sizes, so
//! that the ratios hold for this machine at this hour.

mod consume;
mod course;
mod engine;
mod limits;
mod os;
mod produce;
mod records;
mod report;
mod share;
pub mod stage;

use crate::cli::BrokerArg;
use crate::interrupt;
use crate::output::{Progress, story};
use anyhow::{Result, anyhow, ensure};
use clap::{Args, ValueEnum};
use engine::{Drive, Exchange, Outcome};
use produce::Payload;
use report::{Floor, Report, Usage};
use share::Share;
use sordini_wire::codec::Codec;
use stage::Stage;
use std::path::PathBuf;
use std::time::Duration;

/// Share of the load's time that each limit takes, before and after.
const LIMIT_SHARE: u32 = 8;
/// Bytes of a request that fills topics for a consumer.
const FILL_REQUEST_BYTES: usize = 64 << 10;

/// Bytes that are produced to temporary topics for a consumer.
const FILL_BYTES: u64 = 256 << 20;
/// The options that would have no effect with `--limits-only`.
const NEED_A_BROKER: [&str; 17] = [
    "record_bytes",
    "compression",
    "partitions",
    "replicas",
    "topics",
    "topic",
    "acks",
    "rate",
    "every",
    "retention",
    "warm_up",
    "fill_bytes",
    "pid",
    "broker",
    "timeout",
    "command_config",
    "properties",
];

/// The loads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Load {
    /// One connection, one record of 1 KiB at a time: how long does a durable write take?
    Latency,
    /// 64 connections, each with one 4 KiB request in flight
    Small,
    /// 4 connections, each with one 900 KiB request in flight
    Large,
    /// 16 connections, each with one 100 KiB request in flight, for two minutes with one minute of
    /// retention. Prints the rate every ten seconds
    Steady,
    /// 64 producers over 1,000 partitions
    Spread,
    /// Consumers that read from the page cache and verify the records
    Consume,
}

/// A load's values.
#[derive(Clone, Copy, Debug)]
struct Row {
    load: Load,
    connections: usize,
    request_bytes: usize,
    record_bytes: usize,
    partitions: i32,
}

const LOADS: [Row; 6] = [
    row(Load::Latency, 1, 1 << 10, 1 << 10, 1),
    row(Load::Small, 64, 4 << 10, 4 << 10, 1),
    row(Load::Large, 4, 900 << 10, 1 << 10, 4),
    row(Load::Steady, 16, 100 << 10, 1 << 10, 12),
    row(Load::Spread, 64, 4 << 10, 4 << 10, 1000),
    row(Load::Consume, 1, 1 << 20, 1 << 10, 4),
];

const fn row(
    load: Load,
    connections: usize,
    request_bytes: usize,
    record_bytes: usize,
    partitions: i32,
) -> Row {
    Row { load, connections, request_bytes, record_bytes, partitions }
}

/// `sordini bench`
#[derive(Args, Debug)]
pub struct BenchArgs {
    /// The workload; each has its own defaults for the options below
    #[arg(value_enum, default_value = "small")]
    load: Load,
    /// Number of connections. Each uses one broker and the partitions that it leads
    #[arg(long, value_name = "N")]
    connections: Option<usize>,
    /// Size of a produced batch (at least one record) or of a fetch response
    #[arg(long, value_name = "BYTES")]
    request_bytes: Option<usize>,
    /// Size of a record's value [default: the workload's, at most --request-bytes]
    #[arg(long, value_name = "BYTES")]
    record_bytes: Option<usize>,
    /// Send compressible records with this codec: none, gzip, snappy, lz4 or zstd [default: random
    /// bytes]. Sizes are before compression
    #[arg(long, value_name = "CODEC", value_parser = |name: &str| name.parse::<Codec>())]
    compression: Option<Codec>,
    /// Partitions of each topic
    #[arg(long, value_name = "N")]
    partitions: Option<i32>,
    /// Replication factor [default: the cluster's]
    #[arg(long, visible_alias = "replication-factor", value_name = "N")]
    replicas: Option<i16>,
    /// Number of topics, shared by the connections
    #[arg(long, value_name = "N", default_value_t = 1)]
    topics: usize,
    /// Use this existing topic with its own settings, and keep it [default: temporary topics]
    #[arg(long, value_name = "NAME")]
    #[arg(conflicts_with_all = ["topics", "partitions", "replicas", "retention"])]
    topic: Option<String>,
    /// Producer acks: all or 1
    #[arg(long, default_value = "all")]
    acks: sordini_client::producer::Acks,
    /// Requests in flight per connection
    #[arg(long, value_name = "N", default_value_t = 1)]
    in_flight: usize,
    /// Send at this fixed rate (open loop) [default: each response triggers the next request]
    #[arg(long, value_name = "PER_SECOND")]
    rate: Option<f64>,
    /// Duration of the measurement [default: 5, or 120 for `steady`]
    #[arg(long)]
    seconds: Option<f64>,
    /// Print the rate at this interval [default: 10 for `steady`, otherwise never]
    #[arg(long, value_name = "SECONDS")]
    every: Option<f64>,
    /// Retention of the topics, applied at the broker's log.retention.check.interval.ms [default:
    /// 60 for `steady`, otherwise unlimited]
    #[arg(long, value_name = "SECONDS")]
    retention: Option<f64>,
    /// Warm-up before the measurement; a broker on a JVM needs more
    #[arg(long, value_name = "SECONDS", default_value_t = 1.0)]
    warm_up: f64,
    /// Bytes to produce before consumers start [default: 268435456, or 0 with --topic]
    #[arg(long, value_name = "BYTES")]
    fill_bytes: Option<u64>,
    /// Measure the bare disk (in this existing directory) and the bare loopback too,
    /// and print ratios
    #[arg(long, value_name = "DIR")]
    limits: Option<PathBuf>,
    /// Measure only the limits, each for --seconds [default: 1], without a broker
    #[arg(long, requires = "limits", conflicts_with_all = NEED_A_BROKER)]
    limits_only: bool,
    /// Process ID of the broker, for its CPU time [default: the sum over all brokers on this
    /// machine]
    #[arg(long)]
    pid: Option<u32>,
    /// One JSON object instead of a table
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Bytes of a segment where old ones are removed during the load.
const SEGMENT_BYTES: u64 = 64 << 20;

impl BenchArgs {
    /// A value that the load of minutes has, and no other.
    fn or_steady(&self, given: Option<f64>, steady: f64) -> Option<f64> {
        given.or((self.load == Load::Steady).then_some(steady))
    }

    fn seconds(&self) -> f64 {
        match self.limits_only {
            true => self.seconds.unwrap_or(1.0),
            false => self.or_steady(self.seconds, 120.0).unwrap_or(5.0),
        }
    }

    fn every(&self) -> Option<f64> {
        self.or_steady(self.every, 10.0)
    }

    fn retention(&self) -> Option<f64> {
        self.or_steady(self.retention, 60.0)
    }

    /// What is set on the topics.
    fn settings(&self) -> Vec<(&'static str, String)> {
        let Some(seconds) = self.retention() else { return Vec::new() };
        let ms = (seconds * 1e3).ceil() as u64;
        vec![("retention.ms", ms.to_string()), ("segment.bytes", SEGMENT_BYTES.to_string())]
    }
}

/// Runs the command.
pub fn run(args: &BenchArgs) -> Result<()> {
    let preset = LOADS.into_iter().find(|r| r.load == args.load).expect("every load has its row");
    let request_bytes = args.request_bytes.unwrap_or(preset.request_bytes);
    let record_bytes = match args.load {
        // What is fetched may be larger than what is asked for.
        Load::Consume => preset.record_bytes,
        _ => preset.record_bytes.min(request_bytes),
    };
    let mut row = Row {
        connections: args.connections.unwrap_or(preset.connections),
        request_bytes,
        record_bytes: args.record_bytes.unwrap_or(record_bytes),
        partitions: args.partitions.unwrap_or(preset.partitions),
        ..preset
    };
    check(args, &row)?;
    // The soft limit is only 256 on macOS.
    sordini_broker::process::raise_open_files_limit();
    let drive = Drive {
        in_flight: args.in_flight,
        rate: args.rate,
        warm_up: Duration::from_secs_f64(args.warm_up),
        length: Duration::from_secs_f64(args.seconds()),
        stretch: args.every().map(Duration::from_secs_f64),
    };
    let before = floor(args, &row, &drive)?;
    if let (Some(floor), true) = (before, args.limits_only) {
        return floor.print(row.request_bytes, args.json);
    }
    let (outcome, usage) = load(args, &mut row, drive)?;
    let after = floor(args, &row, &drive)?;
    let floor = before.zip(after).map(|(before, after)| before.mean(after));
    Report { load: args.load, row, args, outcome, usage, floor }.print()
}

fn check(args: &BenchArgs, row: &Row) -> Result<()> {
    ensure!(
        row.connections > 0 && args.in_flight > 0 && args.topics > 0 && row.partitions > 0,
        "expected at least one connection, request in flight, topic and partition"
    );
    ensure!(
        args.seconds() > 0.0 && args.warm_up >= 0.0,
        "expected a time to measure, --seconds > 0"
    );
    ensure!(args.every().is_none_or(|every| every > 0.0), "expected --every greater than 0");
    ensure!(args.retention().is_none_or(|kept| kept > 0.0), "expected --retention greater than 0");
    ensure!(args.rate.is_none_or(|rate| rate > 0.0), "expected --rate greater than 0");
    ensure!(
        args.acks != sordini_client::producer::Acks::None,
        "with --acks 0 there is no response to measure; use all or 1"
    );
    ensure!(
        args.load == Load::Consume || row.record_bytes <= row.request_bytes,
        "expected --request-bytes of at least a record's {}, got {}; give --record-bytes that fits into it",
        row.record_bytes,
        row.request_bytes
    );
    ensure!(
        args.pid.is_none() || os::SEES_PROCESSES,
        "the CPU time of another process is measured only on Linux; leave out --pid"
    );
    if let Some(dir) = &args.limits {
        ensure!(
            dir.is_dir(),
            "expected --limits to name a directory that is there, {} is none; make it, or name one on the \
             broker's disk",
            dir.display()
        );
    }
    Ok(())
}

fn prepare(args: &BenchArgs, row: &Row) -> Result<Stage> {
    if let Some(topic) = &args.topic {
        return Stage::existing(&args.broker, topic);
    }
    interrupt::heed("interrupted: deleting the benchmark topics; interrupt again to keep them");
    let shape = (row.partitions, args.replicas.unwrap_or(-1));
    Stage::set(&args.broker, "bench", args.topics, shape, &args.settings())
}

/// The load on its topics. Temporary ones are deleted whatever came of it.
fn load(args: &BenchArgs, row: &mut Row, drive: Drive) -> Result<(Outcome, Usage)> {
    let stage = prepare(args, row)?;
    row.partitions = stage.topics[0].partitions.len() as i32;
    let measured = match args.load {
        Load::Consume => fill(args, row, &stage).and_then(|()| consume(args, row, drive, &stage)),
        _ => produce(args, row, drive, &stage),
    };
    match (measured, stage.strike()) {
        (Err(error), Err(left)) => Err(anyhow!("{}; {}", story(&error), story(&left))),
        (measured, struck) => struck.and(measured),
    }
}

fn produce(args: &BenchArgs, row: &Row, drive: Drive, stage: &Stage) -> Result<(Outcome, Usage)> {
    let (batch, records) = records::batch(row.request_bytes, row.record_bytes, args.compression);
    let payload = Payload { batch, records, acks: args.acks };
    measure(args, row, drive, stage, |share| produce::Producer::new(stage, share, &payload))
}

fn consume(args: &BenchArgs, row: &Row, drive: Drive, stage: &Stage) -> Result<(Outcome, Usage)> {
    let bytes = i32::try_from(row.request_bytes).unwrap_or(i32::MAX);
    // An answer tells where the next request begins.
    let drive = Drive { in_flight: 1, ..drive };
    measure(args, row, drive, stage, |share| Ok(consume::Consumer::new(stage, share, bytes)))
}

/// Has each connection do what `dialogue` makes of its share.
fn measure<D: Exchange>(
    args: &BenchArgs,
    row: &Row,
    drive: Drive,
    stage: &Stage,
    dialogue: impl Fn(&Share) -> Result<D>,
) -> Result<(Outcome, Usage)> {
    let shares = share::deal(&stage.topics, row.connections);
    let dialogues = shares.iter().map(|share| Ok((stage.socket(share.leader)?, dialogue(share)?)));
    let dialogues = dialogues.collect::<Result<_>>()?;
    let mut usage = Usage::of(args.pid, &stage.brokers());
    let outcome = engine::drive(dialogues, drive, &mut |moment| usage.heed(moment, !args.json))?;
    usage.end();
    Ok((outcome, usage))
}

/// Gives the consumers something to read.
fn fill(args: &BenchArgs, row: &Row, stage: &Stage) -> Result<()> {
    let (batch, records) = records::batch(FILL_REQUEST_BYTES, row.record_bytes, args.compression);
    let default = if args.topic.is_some() { 0 } else { FILL_BYTES };
    let wanted = args.fill_bytes.unwrap_or(default).div_ceil(batch.len() as u64);
    let payload = Payload { batch, records, acks: sordini_client::producer::Acks::All };
    let mut progress = Progress::pieces(wanted, "batches written");
    let mut left = wanted;
    let mut partitions_left = args.topics as u64 * row.partitions as u64;
    for share in share::for_all(&stage.topics) {
        let mut socket = stage.socket(share.leader)?;
        let mut producer = produce::Producer::new(stage, &share, &payload)?;
        let partitions = share.partitions.len() as u64;
        for _ in 0..left * partitions / partitions_left {
            ensure!(interrupt::came().is_none(), "interrupted: nothing is measured");
            producer.once(&mut socket)?;
            left -= 1;
            progress.set(wanted - left);
        }
        partitions_left -= partitions;
    }
    Ok(())
}

/// What the machine can do with this load's sizes.
fn floor(args: &BenchArgs, row: &Row, drive: &Drive) -> Result<Option<Floor>> {
    let Some(dir) = &args.limits else { return Ok(None) };
    let length = if args.limits_only { drive.length } else { drive.length / LIMIT_SHARE };
    let how = Drive { rate: None, warm_up: length / 4, length, stretch: None, ..*drive };
    if args.load == Load::Consume {
        let sendfile = limits::sendfile::stream(dir, row.connections, length)?;
        return Ok(Some(Floor { sendfile: Some(sendfile), ..Floor::default() }));
    }
    let one = limits::disk::append(dir, row.request_bytes, length)?;
    let writers = row.connections * args.in_flight;
    let together = limits::disk::append(dir, row.request_bytes * writers, length)?;
    let group_rate = limits::disk::group(dir, row.request_bytes, writers, length)?;
    let exchange = limits::loopback::exchange(row.connections, row.request_bytes, how)?;
    Ok(Some(Floor {
        sync_us: Some(one.latency.value_at_quantile(0.5) as f64 / 1e3),
        group_rate: Some(group_rate),
        synced_rate: Some(together.rate * writers as f64),
        exchange_rate: Some(exchange.rate()),
        exchange_us: Some(exchange.latency.value_at_quantile(0.5) as f64 / 1e3),
        sendfile: None,
        direct: one.direct,
    }))
}
