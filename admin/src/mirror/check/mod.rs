//! `sordini mirror check`: says what a mirror would copy, and changes nothing.

mod access;
mod space;
mod topics;

use super::create::{Part, without};
use super::findings::{Findings, Level};
use super::pair::cluster_id;
use super::reverse::groups;
use super::session::Session;
use super::source::Source;
use crate::cluster::features;
use crate::connect::Bootstrap;
use crate::connect::BrokerArg;
use crate::output::{count, size, story, table};
use anyhow::{Context, Result, ensure};
use clap::Args;
use serde_json::json;
use sordini_client::admin::groups::{SHARE, list_available};
use sordini_client::admin::mirror::Without;
use sordini_client::admin::{ConfigResource, describe_topics};
use sordini_client::{ErrorCode, error_code};
use sordini_core::acl::Operation;
use sordini_core::base::source_versions::SourceVersions;
use sordini_core::metadata::FeatureLevel;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

pub const EXAMPLES: &str = "\
Examples:
  sordini mirror check --source kafka:9092
  sordini mirror check 'orders.*' --source kafka:9093 --source-config client.properties

Give it the login that the mirror will have. It connects from this machine; `sordini mirror create`
tests whether the nodes reach the source too.

Exit code 1 means a problem, and 3 that something could not be examined.";

/// `sordini mirror check`
#[derive(Args, Debug)]
pub struct CheckArgs {
    /// Regular expressions that match whole topic names [default: all topics]
    #[arg(value_name = "PATTERN")]
    patterns: Vec<String>,
    /// Bootstrap brokers of the source [default: bootstrap.servers of --source-config]
    #[arg(long, value_name = "HOST:PORT")]
    source: Option<Bootstrap>,
    /// The client properties that the mirror will use
    #[arg(long, value_name = "FILE")]
    source_config: Option<PathBuf>,
    /// What is not to be copied, separated by commas
    #[arg(long, value_name = "WHAT", value_delimiter = ',')]
    without: Vec<Part>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// The state of one run.
struct Check {
    here: Session,
    there: Session,
    patterns: Vec<String>,
    without: Without,
    /// This cluster's.
    level: FeatureLevel,
    /// The source's topics that match.
    topics: BTreeMap<String, Planned>,
    /// The topics here that are no copies of the source's.
    own_topics: Vec<String>,
    findings: Findings,
}

/// What would become of a topic.
#[derive(Default)]
struct Planned {
    partitions: usize,
    /// The size of one replica of each partition, together.
    bytes: Option<u64>,
    is_refused: bool,
    is_mirrored: bool,
}

type Step = fn(&mut Check) -> Result<()>;

pub fn run(args: &CheckArgs) -> Result<()> {
    let source = Source::read(args.source.as_ref(), args.source_config.as_deref())?;
    let brokers = source.brokers.as_ref().or(source.in_file.as_ref());
    let brokers = brokers.context("give the source's brokers with --source HOST:PORT")?;
    let mut here = Session::open(&args.broker)?;
    let mirrors = here.overview()?.mirrors;
    let there = args.broker.connect_to(brokers, source.security()?);
    let mut there = Session::new(there.context("cannot use the source")?, args.broker.timeout())?;
    let id = cluster_id(&mut there)?;
    ensure!(id != cluster_id(&mut here)?, "the source has this cluster's own ID; correct --source");
    let mut check = Check {
        level: here.retry(features::level)?.context("this cluster does not run Sordini")?,
        here,
        there,
        patterns: if args.patterns.is_empty() { vec![".*".into()] } else { args.patterns.clone() },
        without: without(&args.without),
        topics: BTreeMap::new(),
        own_topics: Vec::new(),
        findings: Findings::default(),
    };
    let existing = mirrors.iter().filter(|mirror| mirror.cluster_id.as_ref() == Some(&id));
    check.names(&existing.flat_map(|m| &m.topics).map(|one| one.topic.as_str()).collect())?;
    let steps: [(&str, Step); 9] = [
        ("versions", Check::versions),
        ("rights", Check::records),
        ("configs", Check::configs),
        ("groups", Check::groups),
        ("acls", Check::acls),
        ("users", Check::users),
        ("quotas", Check::quotas),
        ("fence", Check::fence),
        ("disk", Check::space),
    ];
    for (kind, step) in steps {
        let result = step(&mut check);
        check.findings.or_unknown(kind, result);
    }
    check.print(args.json)
}

impl Check {
    /// The topics that would be created.
    fn new_topics(&self) -> Vec<String> {
        let new = self.topics.iter().filter(|(_, one)| !one.is_refused && !one.is_mirrored);
        new.map(|(name, _)| name.clone()).collect()
    }

    fn refuse(&mut self, kind: &'static str, topic: &str, why: &str) {
        self.findings.about(Level::Problem, kind, ("topic", topic), why);
        self.topics.entry(topic.into()).or_default().is_refused = true;
    }

    /// Whether the source denies an operation on its cluster. Its silence is a finding.
    fn is_denied(&mut self, operation: Operation) -> bool {
        self.findings.or_unknown("rights", self.there.is_granted(operation)) == Some(false)
    }

    /// Each broker is asked, since they differ during an upgrade.
    fn versions(&mut self) -> Result<()> {
        if self.level < FeatureLevel::MIRRORING {
            let why =
                "this cluster's feature level is too low: `sordini cluster features --upgrade`";
            self.findings.add(Level::Problem, "versions", why);
        }
        let has_ids = self.there.retry(describe_topics)?.iter().all(|topic| !topic.id.is_zero());
        for node in self.there.nodes()? {
            let name = node.to_string();
            let mut add = |level, why: &str| {
                self.findings.about(level, "versions", ("broker", &name), why);
            };
            let broker = self.there.cluster.broker(node);
            match broker.and_then(|broker| broker.call(&features::versions_request())) {
                Ok(versions) => {
                    for limitation in SourceVersions::of(&versions).limitations(has_ids) {
                        let level =
                            if limitation.is_refusal() { Level::Problem } else { Level::Warning };
                        add(level, &limitation.to_string());
                    }
                }
                Err(error) => add(Level::Unknown, &story(&error)),
            }
        }
        Ok(())
    }

    fn groups(&mut self) -> Result<()> {
        if self.without.offsets {
            return Ok(());
        }
        if self.is_denied(Operation::Describe) {
            let why = "the login needs Describe on the source's cluster, or groups may be hidden";
            self.findings.add(Level::Problem, "rights", why);
        }
        if let Some(why) = self.there.doubt_about_groups()? {
            self.findings.add(Level::Warning, "rights", why);
        }
        let wait = self.there.timeout;
        let listed = self.there.retry(|cluster| list_available(cluster, wait))?;
        listed.missing.iter().for_each(|why| self.findings.add(Level::Unknown, "groups", why));
        for is_share in [false, true] {
            let own = listed.found.iter().filter(|(_, g)| (g.protocol_type == SHARE) == is_share);
            let names = BTreeSet::from_iter(own.map(|(_, group)| group.group_id.clone()));
            for (name, offsets) in groups::read(&mut self.there, &names, is_share)? {
                let group = ("group", &*name);
                match offsets {
                    Ok(all) if !all.keys().any(|(t, _)| self.topics.contains_key(&**t)) => {}
                    Ok(_) => {
                        self.findings.about(Level::Note, "groups", group, "offsets are copied")
                    }
                    Err(e) if error_code(&e) == Some(ErrorCode::GROUP_AUTHORIZATION_FAILED) => {
                        let why = "the login needs Describe";
                        self.findings.about(Level::Problem, "rights", group, why);
                    }
                    Err(error) => self.findings.add(Level::Unknown, "groups", &story(&error)),
                }
            }
        }
        Ok(())
    }

    fn print(&self, is_json: bool) -> Result<()> {
        let (mut all, mut rows) = (Vec::new(), Vec::new());
        for (name, Planned { partitions, bytes, is_refused, is_mirrored }) in &self.topics {
            let copied = match (is_refused, is_mirrored) {
                (true, _) => "no",
                (_, true) => "already",
                _ => "yes",
            };
            all.push(json!({ "topic": name, "partitions": partitions, "bytes": bytes,
                             "copied": !is_refused }));
            let bytes = bytes.map_or("-".into(), size);
            rows.push(vec![name.clone(), partitions.to_string(), bytes, copied.into()]);
        }
        let text = table(&["topic", "partitions", "size", "copied"], &rows);
        let success = format!("{} can be copied", count(rows.len() as u64, "topic"));
        self.findings.finish(is_json, (json!({ "topics": all }), text), &success)
    }
}

/// The value of a broker key, on the first node that is up.
fn broker_config(session: &mut Session, key: &str) -> Result<Option<String>> {
    session.retry(|cluster| {
        let node = *cluster.nodes()?.keys().next().context("no broker is up")?;
        let mut found = ConfigResource::Broker(node).describe(cluster, Some(vec![key.into()]))?;
        Ok(found.pop().and_then(|config| config.value).map(|value| value.to_string()))
    })
}
