//! `sordini mirror verify`: compares both clusters as an ordinary client.
//!
//! Both may be in use. The source's end offsets and group offsets are read first, and the copy has
//! until the timeout to reach them.

mod comparison;
mod groups;
mod partition;
mod reader;

use super::findings::{Findings, Level};
use super::manage::Selection;
use super::pair::Pair;
use super::reverse::records::{Log, config};
use super::session::{Patterns, is_selected};
use super::source::Source;
use crate::cluster::visibility::Visibility;
use crate::connect::Bootstrap;
use crate::output::{Progress, count, story, table_of};
use anyhow::{Result, ensure};
use clap::Args;
use partition::Job;
use serde_json::{Value, json};
use sordini_client::admin::mirror::TopicStatus;
use sordini_client::host::Instant;
use std::collections::BTreeSet;
use std::path::PathBuf;

pub const EXAMPLES: &str = "\
Examples:
  sordini mirror verify old                                  a sample of each partition
  sordini mirror verify old 'orders.*' --full --source-config client.properties

It compares keys, values, headers, timestamps, transaction outcomes and group offsets, before or
after the cut-over. On both clusters it needs Read and DescribeConfigs on the topics, and Describe
on the groups, __consumer_offsets and the cluster.

Exit code 1 means a difference, and 3 that something could not be compared.";

/// `sordini mirror verify`
#[derive(Args, Debug)]
pub struct VerifyArgs {
    /// The source, as this machine reaches it [default: the mirror's address]
    #[arg(long, value_name = "HOST:PORT")]
    source: Option<Bootstrap>,
    /// Client properties for the source
    #[arg(long, value_name = "FILE")]
    source_config: Option<PathBuf>,
    /// Compare every record
    #[arg(long)]
    full: bool,
    /// How many offsets of each partition to compare, spread from its start to its end
    #[arg(long, value_name = "N", default_value_t = 5000, conflicts_with = "full")]
    #[arg(value_parser = clap::value_parser!(u32).range(10..))]
    sample: u32,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    selection: Selection,
}

/// The state of one run.
struct Run {
    pair: Pair,
    findings: Findings,
    /// Until when the copy may lag, and transactions may stay open.
    deadline: Instant,
    /// The most offsets that are compared in a partition.
    sample: i64,
    progress: Progress,
    offsets_done: u64,
}

pub fn run(args: &VerifyArgs) -> Result<()> {
    let Selection { name, patterns, broker } = &args.selection;
    let selector = Patterns::new(patterns)?;
    let source = Source::read(args.source.as_ref(), args.source_config.as_deref())?;
    let (mut pair, mut findings) = (Pair::open(broker, name, &source)?, Findings::default());
    let uncopied = find_uncopied(&mut pair, &selector, &mut findings)?;
    let mut topics = pair.mirror.topics.clone();
    topics.retain(|one| selector.matches(&one.topic));
    ensure!(uncopied + topics.len() > 0, "no topic of the mirror {name} matches");
    let groups = groups::begin(&mut pair, &topics, &mut findings);
    let logs = Vec::from_iter(topics.iter().map(|one| Log::of(&mut pair.there, &one.topic)));
    let sample = if args.full { i64::MAX } else { args.sample.into() };
    let ranges = logs.iter().flatten().flat_map(|log| &log.ranges);
    let total = ranges.map(|range| (range.end - range.start).clamp(0, sample) as u64).sum();
    let (progress, deadline) =
        (Progress::pieces(total, "offsets"), Instant::now() + broker.timeout());
    let mut run = Run { pair, findings, deadline, sample, progress, offsets_done: 0 };
    let mut rows = Vec::new();
    for (status, log) in topics.iter().zip(logs) {
        match log.and_then(|log| run.topic(status, &log)) {
            Ok(row) => rows.push(row),
            Err(error) => {
                let topic = ("topic", &*status.topic);
                run.findings.about(Level::Unknown, "records", topic, &story(&error));
            }
        }
    }
    let equal_groups = groups::compare(&mut run, &topics, groups);
    drop(run.progress);
    let text = table_of(&["topic", "partitions", "offsets", "compared", "equal records"], &rows)
        + &format!("\n{} with equal offsets\n", count(equal_groups, "group"));
    let success = match args.full {
        true => "no differences",
        false => "no differences in the sample; --full compares every record",
    };
    let object = json!({ "full": args.full, "topics": rows, "equal_groups": equal_groups });
    run.findings.finish(args.json, (object, text), success)
}

/// Reports the source's topics that the mirror should have and lacks, and returns their number.
fn find_uncopied(pair: &mut Pair, selector: &Patterns, findings: &mut Findings) -> Result<usize> {
    let mirror = &pair.mirror;
    let wanted = Patterns::new(&mirror.patterns)?;
    let known = BTreeSet::from_iter(mirror.topics.iter().map(|one| one.topic.as_str()));
    let mut all = pair.there.retry(|cluster| cluster.metadata(None, false))?.topics;
    all.retain(|topic| {
        let name = topic.name.as_deref().unwrap_or_default();
        let is_wanted = !mirror.patterns.is_empty() && is_selected(topic, &wanted, mirror.without);
        is_wanted && !name.starts_with("__") && selector.matches(name) && !known.contains(name)
    });
    let fenced = pair.here.overview()?.fenced;
    for name in all.iter().filter_map(|topic| topic.name.as_deref()) {
        let (level, why) = match fenced.iter().any(|(topic, _)| topic == name) {
            true => (Level::Unknown, "fenced here, as after `reverse`, and so not compared"),
            false => {
                (Level::Problem, "not among the mirror's topics; see `sordini mirror describe`")
            }
        };
        findings.about(level, "topics", ("topic", name), why);
    }
    if Visibility::of(&mut pair.there.cluster) != Visibility::All {
        findings.add(Level::Note, "topics", "the source shows only those that you may describe");
    }
    Ok(all.len())
}

impl Run {
    /// Compares a topic, and returns its row of the summary.
    fn topic(&mut self, status: &TopicStatus, there: &Log) -> Result<Value> {
        let name = &status.topic;
        let here = Log::of(&mut self.pair.here, name)?;
        let later = Log::of(&mut self.pair.there, name)?;
        let mut is_compacted = false;
        for side in [&mut self.pair.there, &mut self.pair.here] {
            is_compacted |= config(side, name, "cleanup.policy")?.contains("compact");
        }
        let [theirs, ours] = [there, &here].map(|log| log.ranges.len());
        if ours < theirs || status.phase.is_copy() && ours > later.ranges.len() {
            let why = format!("the source has {theirs} partitions, and this cluster {ours}");
            self.findings.about(Level::Problem, "topics", ("topic", name), &why);
        }
        let (mut compared, mut equal) = (0, 0);
        for index in 0..theirs.min(ours) {
            let end = there.range(index).end;
            let job = Job { status, logs: [&later, &here], index, end, is_compacted };
            let totals = job.run(self);
            (compared, equal) = (compared + totals.offsets, equal + totals.equal);
        }
        let offsets: i64 = there.ranges.iter().map(|range| range.end - range.start).sum();
        Ok(json!({ "topic": name, "partitions": theirs, "offsets": offsets, "compared": compared,
                   "equal_records": equal }))
    }
}
