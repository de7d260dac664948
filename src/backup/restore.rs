//! `sordini restore`: a new data directory out of a backup, as it was at the end or at an earlier
//! point.
//!
//! Each log is copied up to that point, and what a broker knows beside it is made of its records
//! again, as for records that come from Kafka ([`crate::import`]). What is no log's (rights,
//! quotas, passwords) is as the backup has it.

use crate::import::kafka::{KafkaLog, KafkaSegment, Source};
use crate::import::log::Until;
use crate::import::metadata::{KafkaMetadata, KafkaTopic};
use crate::import::{Order, take};
use crate::resting::Resting;
use anyhow::{Context, Result, ensure};
use clap::Args;
use sordini_client::time::parse_time;
use sordini_core::metadata::{Fold, MetadataRecord, Resource};
use sordini_core::partition::Saved;
use sordini_core::seam::NodeId;
use sordini_log::checkpoint::SavedLog;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

/// `sordini restore`
#[derive(Args, Debug)]
pub struct RestoreArgs {
    /// The backup, or the data directory of a stopped broker
    dir: PathBuf,
    /// The new data directory
    #[arg(long, short, value_name = "DIR", default_value = "sordini-data")]
    data: PathBuf,
    /// Point in time to restore to; later records, offset commits and transaction state are
    /// omitted. Unix milliseconds, RFC 3339 (2026-11-20T18:00:00Z), or relative (-2h)
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
    until: Option<i64>,
    /// Omit a partition's records from this offset on, such as orders-0=1234; may be repeated
    #[arg(long = "offset", value_name = "PARTITION=OFFSET", value_parser = place)]
    offsets: Vec<(String, i64)>,
    /// Skip unreadable data instead of failing
    #[arg(long)]
    skip_damaged: bool,
}

/// Runs the command.
pub fn run(args: &RestoreArgs) -> Result<()> {
    ensure!(
        args.dir.join("checkpoint").is_dir(),
        "{} is not a backup: it has no checkpoint directory",
        args.dir.display()
    );
    let backup = Resting::open(&args.dir)?;
    let offsets: BTreeMap<&str, i64> =
        args.offsets.iter().map(|(name, offset)| (name.as_str(), *offset)).collect();
    let source = source(&backup, &args.dir)?;
    let is_known = |name: &str| {
        let place = name.rsplit_once('-').and_then(|(t, p)| Some((t.to_owned(), p.parse().ok()?)));
        place.is_some_and(|place| source.logs.contains_key(&place))
    };
    if let Some(unknown) = offsets.keys().find(|name| !is_known(name)) {
        anyhow::bail!("--offset {unknown}: the backup has no such partition");
    }
    let until = |name: &str| Until {
        time_ms: args.until.unwrap_or(i64::MAX),
        offset: offsets.get(name).copied().unwrap_or(i64::MAX),
    };
    let node = backup.node().unwrap_or(NodeId(1));
    take(source, &Order { data: &args.data, node, skip_damaged: args.skip_damaged, until: &until })
}

/// The backup as if it came from elsewhere.
fn source(backup: &Resting, dir: &Path) -> Result<Source> {
    let (mut rest, mut source) = (backup.metadata.clone(), Source::default());
    for topic in backup.metadata.topics() {
        let settings = backup.metadata.configs(&Resource::topic(&topic.name)).clone();
        let partitions = topic.partitions.len() as u32;
        let known = KafkaTopic { id: topic.id, partitions, settings };
        source.topics.insert(topic.name.to_string(), known);
        for (index, partition) in (0..).zip(&topic.partitions) {
            let log = backup.checkpoint.logs.iter().find(|log| log.dir.log == partition.log);
            let log = log.with_context(|| format!("{}-{index} has no log", topic.name))?;
            let section = backup.checkpoint.sections.iter().find(|s| s.log == Some(partition.log));
            let saved = section.and_then(|s| Saved::load(s.version, &s.bytes));
            let epoch = saved.and_then(|saved| saved.history.last());
            source.logs.insert((topic.name.to_string(), index), described(log, epoch, dir)?);
        }
        rest.apply(rest.end(), &MetadataRecord::TopicDeleted { topic: topic.id })?;
    }
    source.metadata = Some(KafkaMetadata::default());
    source.rest = Some(rest);
    Ok(source)
}

fn described(log: &SavedLog, epoch: Option<u32>, dir: &Path) -> Result<KafkaLog> {
    let path = dir.join(&*log.dir.name);
    let mut segments = Vec::new();
    for segment in log.segments.iter().filter(|segment| segment.bytes > 0) {
        let path = path.join(format!("{}.log", segment.name()));
        let meta = path.metadata().with_context(|| format!("cannot open {}", path.display()))?;
        let written = meta.modified().unwrap_or(SystemTime::now());
        let written_ms = written.duration_since(UNIX_EPOCH).map_or(0, |t| t.as_millis() as i64);
        let (base, bytes) = (segment.base.0, segment.bytes);
        segments.push(KafkaSegment { base, path, bytes, written_ms });
    }
    let (start, end) = (log.start.0, log.end.0);
    let epoch = epoch.map(|epoch| (epoch, end));
    Ok(KafkaLog { path, start, end, epoch, segments })
}

/// `orders-0=1234`
fn place(text: &str) -> Result<(String, i64)> {
    let (name, offset) = text.split_once('=').context("expected PARTITION=OFFSET")?;
    let offset = offset.parse().ok().filter(|offset| *offset >= 0);
    Ok((name.to_owned(), offset.context("the offset must be a non-negative number")?))
}
