//! A command's connection to one cluster, which outlasts a change of its controller.

use crate::cluster::features;
use crate::connect::BrokerArg;
use crate::output::{count, visible};
use anyhow::{Context, Result, anyhow, bail, ensure};
use regex::bytes::{RegexSet, RegexSetBuilder};
use sordini_client::admin::mirror::{
    self, MirrorCommand, MirrorOverview, MirrorReply, MirrorStatus, SourceProperties, Without,
};
use sordini_client::host::{Instant, sleep};
use sordini_client::{Cluster, ErrorCode};
use sordini_core::acl::Operation;
use sordini_core::metadata::OFFSETS_TOPIC;
use sordini_wire::message::describe_cluster::DescribeClusterRequest;
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponseTopic};
use std::time::Duration;

/// The time between two looks at a mirror.
pub const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// After so long without a response, a node counts as frozen.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// A wait is mentioned after so long.
const SILENCE: Duration = Duration::from_secs(2);
/// The most topics that one sentence names.
const NAMED_MAX: usize = 20;

/// See the module.
pub struct Session {
    pub cluster: Cluster,
    /// How long a request is retried, and a condition waited for.
    pub timeout: Duration,
}

impl Session {
    pub fn open(broker: &BrokerArg) -> Result<Session> {
        Session::new(broker.connect()?, broker.timeout())
    }

    pub fn new(mut cluster: Cluster, timeout: Duration) -> Result<Session> {
        cluster.set_response_timeout(RESPONSE_TIMEOUT)?;
        Ok(Session { cluster, timeout })
    }

    /// Repeats something that is safe to repeat, after disconnects and retriable errors.
    pub fn retry<T>(&mut self, act: impl FnMut(&mut Cluster) -> Result<T>) -> Result<T> {
        self.cluster.with_retries(self.timeout, act)
    }

    /// The IDs of the running brokers.
    pub fn nodes(&mut self) -> Result<Vec<i32>> {
        self.retry(|cluster| Ok(cluster.nodes()?.keys().copied().collect()))
    }

    /// Whether this login has an operation on the cluster. Fails if the cluster does not tell.
    pub fn is_granted(&mut self, operation: Operation) -> Result<bool> {
        let include_cluster_authorized_operations = true;
        let new =
            DescribeClusterRequest { include_cluster_authorized_operations, ..Default::default() };
        let topics = Some(Vec::new());
        let old =
            MetadataRequest { topics, include_cluster_authorized_operations, ..Default::default() };
        let bits = self.retry(|cluster| match cluster.version::<DescribeClusterRequest>() {
            Ok(_) => Ok(cluster.call(&new)?.cluster_authorized_operations),
            Err(_) => Ok(cluster.call(&old)?.cluster_authorized_operations),
        });
        let bits = bits.context("cannot read the login's rights on the source's cluster")?;
        ensure!(bits != i32::MIN, "the source does not tell the login's rights on its cluster");
        Ok(bits & (1 << operation as i32) != 0)
    }

    /// Why a list of groups may omit some without an error. A Sordini says what its lists cover.
    pub fn doubt_about_groups(&mut self) -> Result<Option<&'static str>> {
        let shown =
            self.retry(|cluster| cluster.metadata(Some(vec![OFFSETS_TOPIC.into()]), false))?;
        let denied = ErrorCode::TOPIC_AUTHORIZATION_FAILED.0;
        let is_hidden = shown.topics.iter().any(|topic| topic.error_code == denied);
        let why = "the login needs Describe on the source's __consumer_offsets, or the groups of \
                   an offline coordinator go unnoticed";
        Ok((is_hidden && self.retry(features::level)?.is_none()).then_some(why))
    }

    pub fn overview(&mut self) -> Result<MirrorOverview> {
        self.retry(mirror::overview)
    }

    pub fn status(&mut self, name: &str) -> Result<MirrorStatus> {
        let found = self.overview()?.mirrors.into_iter().find(|mirror| mirror.name == name);
        found.with_context(|| no_mirror(name))
    }

    /// The first reply that is not `Pending`.
    pub fn ask(
        &mut self,
        command: &MirrorCommand,
        properties: Option<&SourceProperties>,
    ) -> Result<MirrorReply> {
        let (began, mut notice) = (Instant::now(), Notice::new());
        loop {
            match self.retry(|cluster| mirror::command(cluster, command, properties))? {
                MirrorReply::Pending { why } => {
                    let seconds = self.timeout.as_secs();
                    let is_in_time = began.elapsed() < self.timeout;
                    ensure!(is_in_time, "gave up after {seconds} s (--timeout): {why}");
                    notice.show(&why);
                    sleep(POLL_INTERVAL);
                }
                reply => return Ok(reply),
            }
        }
    }

    /// The topics that a command has changed.
    pub fn run(&mut self, command: &MirrorCommand) -> Result<Vec<String>> {
        match self.ask(command, None)? {
            MirrorReply::Done { topics } => Ok(topics),
            other => bail!("expected the controller's confirmation, got {other:?}"),
        }
    }

    /// The status once it meets a condition, or after `wait`.
    pub fn until(
        &mut self,
        name: &str,
        wait: Duration,
        mut is_met: impl FnMut(&MirrorStatus) -> bool,
    ) -> Result<MirrorStatus> {
        let began = Instant::now();
        loop {
            let status = self.status(name)?;
            if is_met(&status) || began.elapsed() >= wait {
                return Ok(status);
            }
            // The controller has other work than describing thousands of topics.
            sleep(POLL_INTERVAL + Duration::from_micros(100) * status.topics.len() as u32);
        }
    }
}

pub fn no_mirror(name: &str) -> String {
    format!("there is no mirror {name:?}: `sordini mirror describe` lists them")
}

/// Says on standard error what a command waits for: after a while, and when that changes.
pub struct Notice {
    said: String,
    at: Instant,
}

impl Notice {
    pub fn new() -> Notice {
        Notice { said: String::new(), at: Instant::now() }
    }

    pub fn show(&mut self, why: &str) {
        if !why.is_empty() && why != self.said && self.at.elapsed() >= SILENCE {
            eprintln!("sordini: waiting: {}", visible(why));
            *self = Notice { said: why.into(), at: Instant::now() };
        }
    }
}

/// Patterns as the controller matches them. None at all match every topic.
pub struct Patterns(RegexSet);

impl Patterns {
    pub fn new(patterns: &[String]) -> Result<Patterns> {
        ensure!(patterns.iter().all(|one| !one.is_empty()), "an empty pattern matches no topic");
        let whole = patterns.iter().map(|pattern| format!(r"\A(?:{pattern})\z"));
        let set = RegexSetBuilder::new(whole).unicode(false).build().map_err(|error| {
            let error = error.to_string();
            let why = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
            anyhow!("expected regular expressions such as 'orders.*': {why}")
        })?;
        Ok(Patterns(set))
    }

    pub fn matches(&self, topic: &str) -> bool {
        self.0.is_empty() || self.0.is_match(topic.as_bytes())
    }
}

/// Whether a mirror wants this topic of its source. The registry's ignores the patterns.
pub fn is_selected(topic: &MetadataResponseTopic, patterns: &Patterns, without: Without) -> bool {
    match topic.name.as_deref() {
        Some("_schemas") => !without.schemas,
        name => !topic.is_internal && name.is_some_and(|name| patterns.matches(name)),
    }
}

/// "2 topics (a, b)".
pub fn topics(names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    named("topic", names)
}

/// The same for anything else.
pub fn named(kind: &str, names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let all: Vec<String> = names.into_iter().map(|name| visible(name.as_ref())).collect();
    let number = count(all.len() as u64, kind);
    match all.len() {
        0 => number,
        1..=NAMED_MAX => format!("{number} ({})", all.join(", ")),
        _ => format!("{number} ({}, ...)", all[..NAMED_MAX].join(", ")),
    }
}

/// "1.5 s".
pub fn seconds(ms: u64) -> String {
    format!("{:.1} s", ms as f64 / 1000.0)
}
