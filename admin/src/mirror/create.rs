//! `sordini mirror create` and `update`.

use super::session::{Patterns, Session, topics};
use super::source::{Source, addresses, await_source};
use crate::connect::Bootstrap;
use crate::connect::BrokerArg;
use crate::output::{print, story, visible};
use anyhow::{Context, Result, anyhow, bail, ensure};
use clap::{Args, ValueEnum};
use sordini_client::admin::mirror::{MirrorCommand, MirrorStatus, Without};
use std::path::PathBuf;

pub const CREATE_EXAMPLES: &str = "\
Examples:
  sordini mirror create old --source kafka:9092
  sordini mirror create old --source a:9093,b:9093 --source-config client.properties
  sordini mirror create standby --source main:9092 --throttle 50M --without acls,quotas

Nothing is copied before `sordini mirror start`. The key and trust stores are read here, and each
node keeps the credentials in its data directory. The source's user needs Read and DescribeConfigs
on the topics, Describe on the groups, and Describe and DescribeConfigs on the cluster; for the
cut-over also Alter on the cluster.";

pub const UPDATE_EXAMPLES: &str = "\
Examples:
  sordini mirror update old --source-config client.properties    a new password or certificate
  sordini mirror update old --throttle 0                         no throttle
  sordini mirror update old --remove-pattern 'logs.*'            then delete the unwanted copies";

/// The options that both commands have.
#[derive(Args, Debug)]
struct SourceArgs {
    /// The mirror's name
    name: String,
    /// Bootstrap brokers of the source, as this cluster's nodes reach them [default for a new
    /// mirror: bootstrap.servers of --source-config]
    #[arg(long, value_name = "HOST:PORT")]
    source: Option<Bootstrap>,
    /// Java or librdkafka client properties file with the source's security.protocol, sasl.* and
    /// ssl.* settings
    #[arg(long, value_name = "FILE")]
    source_config: Option<PathBuf>,
    /// Bytes per second for the whole cluster, such as 50M; 0 for no limit
    #[arg(long, value_name = "BYTES_PER_S", value_parser = rate)]
    throttle: Option<u64>,
    /// Do not try the source from this machine first
    #[arg(long)]
    no_probe: bool,
}

/// `sordini mirror create`
#[derive(Args, Debug)]
pub struct CreateArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// What is not to be copied, separated by commas
    #[arg(long, value_name = "WHAT", value_delimiter = ',')]
    without: Vec<Part>,
    #[command(flatten)]
    broker: BrokerArg,
}

/// `sordini mirror update`
#[derive(Args, Debug)]
pub struct UpdateArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// Pick up no more topics for this pattern of `start`; their copies stay. May be repeated
    #[arg(long, value_name = "PATTERN")]
    remove_pattern: Vec<String>,
    /// Stop copying these, separated by commas. What is copied already stays
    #[arg(long, value_name = "WHAT", value_delimiter = ',')]
    without: Vec<Part>,
    /// Copy these again
    #[arg(long, value_name = "WHAT", value_delimiter = ',')]
    with: Vec<Part>,
    /// Forget the stray records of these stopped topics, and read no more of them or of their
    /// group offsets. May be repeated
    #[arg(long, value_name = "PATTERN")]
    end_watch: Vec<String>,
    #[command(flatten)]
    broker: BrokerArg,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Part {
    Offsets,
    Acls,
    Quotas,
    Schemas,
}

pub fn without(parts: &[Part]) -> Without {
    let mut without = Without::default();
    [without.offsets, without.acls, without.quotas, without.schemas] =
        [Part::Offsets, Part::Acls, Part::Quotas, Part::Schemas].map(|part| parts.contains(&part));
    without
}

fn rate(text: &str) -> Result<u64> {
    let bytes = crate::units::bytes(text).and_then(|bytes| u64::try_from(bytes).ok());
    bytes.context("expected bytes per second, such as 1000000 or 50M")
}

pub fn create(args: &CreateArgs) -> Result<()> {
    let SourceArgs { name, source, source_config, throttle, no_probe } = &args.source;
    let source = Source::read(source.as_ref(), source_config.as_deref())?;
    let brokers = source.brokers.as_ref().or(source.in_file.as_ref());
    let brokers = brokers.context("give the source's brokers with --source HOST:PORT")?;
    let mut session = Session::open(&args.broker)?;
    session.overview()?;
    if !no_probe {
        source.probe(brokers)?;
    }
    let create = MirrorCommand::Create {
        name: name.clone(),
        source: addresses(brokers),
        throttle_bytes: throttle.unwrap_or(0),
        without: without(&args.without),
    };
    session.ask(&create, source.properties.as_ref())?;
    let of = reached(&check(&mut session, name)?);
    Ok(print(&format!(
        "created the mirror {name} of {of}; `sordini mirror start {name}` copies\n"
    ))?)
}

pub fn update(args: &UpdateArgs) -> Result<()> {
    let SourceArgs { name, source, source_config, throttle, no_probe } = &args.source;
    let has_file = source_config.is_some();
    let source = Source::read(source.as_ref(), source_config.as_deref())?;
    let is_new = source.brokers.is_some() || has_file;
    let has_parts = !args.with.is_empty() || !args.without.is_empty();
    let has_patterns = !args.remove_pattern.is_empty() || !args.end_watch.is_empty();
    ensure!(
        is_new || throttle.is_some() || has_parts || has_patterns,
        "give --source, --source-config, --throttle, --with, --without, --end-watch or \
         --remove-pattern"
    );
    ensure!(
        args.with.iter().all(|part| !args.without.contains(part)),
        "--with and --without contradict each other"
    );
    let mut session = Session::open(&args.broker)?;
    let before = session.status(name)?;
    ensure!(
        has_file || !is_new || !before.has_credentials,
        "credentials are not sent to a new address: give --source-config again"
    );
    if is_new && !no_probe {
        source.probe(&source.brokers.clone().map_or_else(|| before.source.parse(), Ok)?)?;
    }
    if !args.remove_pattern.is_empty() {
        remove_patterns(&mut session, &before, &args.remove_pattern)?;
    }
    if !args.end_watch.is_empty() {
        // In this form, they remove no pattern of the mirror.
        let patterns = args.end_watch.iter().map(|pattern| format!("(?:{pattern})")).collect();
        let ended = session.run(&MirrorCommand::Release { name: name.clone(), patterns })?;
        ensure!(!ended.is_empty(), "--end-watch matches no stopped topic");
    }
    if has_parts {
        let (mut all, more, fewer) = (before.without, without(&args.without), without(&args.with));
        all.offsets = more.offsets || all.offsets && !fewer.offsets;
        all.acls = more.acls || all.acls && !fewer.acls;
        all.quotas = more.quotas || all.quotas && !fewer.quotas;
        all.schemas = more.schemas || all.schemas && !fewer.schemas;
        session.run(&MirrorCommand::Omit { name: name.clone(), without: all })?;
    }
    let (address, throttle_bytes) = (source.brokers.as_ref().map(addresses), *throttle);
    let update = MirrorCommand::Update { name: name.clone(), source: address, throttle_bytes };
    session.ask(&update, source.properties.as_ref())?;
    if is_new && before.is_paused {
        session.until(name, session.timeout, |now| {
            now.survey_age_ms.is_some() || !now.problem.is_empty()
        })?;
    }
    let status = if is_new { check(&mut session, name)? } else { before };
    if is_new && status.survey_age_ms.is_none() {
        eprintln!("sordini: warning: the mirror is paused, so it may not have tried the source");
    }
    Ok(print(&format!("updated the mirror {name} of {}\n", reached(&status)))?)
}

fn remove_patterns(session: &mut Session, status: &MirrorStatus, removed: &[String]) -> Result<()> {
    let (name, selector) = (&status.name, Patterns::new(removed)?);
    if let Some(other) = removed.iter().find(|pattern| !status.patterns.contains(pattern)) {
        bail!("the mirror {name} has no pattern {other:?}: it has {:?}", status.patterns);
    }
    // The command must match some topic, and it leaves a copy as it is.
    let copy = status.topics.iter().find(|topic| topic.phase.is_copy());
    let copy = copy.map(|copy| format!("(?:{})", copy.topic.replace('.', r"\.")));
    let patterns = removed.iter().cloned().chain(copy).collect();
    session.run(&MirrorCommand::Release { name: name.clone(), patterns })?;
    let stopped = status.topics.iter().filter(|t| !t.phase.is_copy() && selector.matches(&t.topic));
    let stopped = Vec::from_iter(stopped.map(|topic| &topic.topic));
    if !stopped.is_empty() {
        let stopped = topics(stopped);
        eprintln!("sordini: warning: strays and group offsets are no longer read for {stopped}");
    }
    for topic in status.topics.iter().filter(|t| t.strays > 0 && selector.matches(&t.topic)) {
        let name = &topic.topic;
        eprintln!("sordini: warning: {name} has stray records, which are no longer reported");
    }
    Ok(())
}

fn check(session: &mut Session, name: &str) -> Result<MirrorStatus> {
    await_source(session, name).map_err(|error| {
        anyhow!(
            "the mirror {name} cannot use its source: {}\nIt keeps trying. `sordini mirror update \
             {name}` changes it, and `sordini mirror delete {name}` removes it",
            story(&error)
        )
    })
}

fn reached(status: &MirrorStatus) -> String {
    match &status.cluster_id {
        Some(id) => visible(&format!("the cluster {id} at {}", status.source)),
        None => visible(&status.source),
    }
}
