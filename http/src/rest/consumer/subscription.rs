//! The topics that an instance subscribes to.

use super::cursors::Position;
use super::instance::Instance;
use super::nodes::{Refusal, Work};
use super::settings::Reset;
use super::topology::Topology;
use crate::caller::{Caller, Kind, Operation};
use anyhow::Result;
use regex::bytes::{Regex, RegexBuilder};
use sordini_client::{Str, TopicPartition};
use sordini_wire::primitive::Uuid;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The longest pattern, its largest compiled size, and the time for matching all topics.
const PATTERN_BYTES_MAX: usize = 16 << 10;
const COMPILED_BYTES_MAX: usize = 1 << 20;
const MATCH_TIME_MAX: Duration = Duration::from_secs(2);

/// What a client has asked for.
#[derive(Clone, PartialEq, Eq)]
pub enum Wanted {
    Topics(BTreeSet<Str>),
    /// Kept as text, since the compiled form is large and rarely needed.
    Pattern(String),
}

/// A subscription.
pub struct Subscription {
    pub wanted: Wanted,
    /// The topics that it stands for at present.
    pub topics: BTreeSet<Str>,
    /// The IDs and partition counts of those that existed when it was made.
    first: BTreeMap<Str, (Uuid, usize)>,
}

impl Subscription {
    /// A subscription that begins now.
    pub fn new(wanted: Wanted, topics: BTreeSet<Str>, topology: &Topology) -> Subscription {
        let entry = |one: &Str| Some((one.clone(), (topology.id(one)?, topology.count(one))));
        let first = topics.iter().filter_map(entry).collect();
        Subscription { wanted, topics, first }
    }

    /// Where a partition without a committed offset begins. All records of one that is newer than
    /// the subscription are new, so `latest` must not skip those that precede the rebalance.
    pub fn start(&self, (topic, index): &TopicPartition, reset: Reset, now: &Topology) -> Position {
        match self.first.get(topic) {
            // The topic was deleted and created again.
            Some((id, _)) if now.id(topic) != Some(*id) => Position::Earliest,
            Some((_, count)) if (*index as usize) < *count => reset.into(),
            _ if reset == Reset::Latest => Position::Earliest,
            _ => reset.into(),
        }
    }
}

impl Wanted {
    /// The topics that it stands for. A named topic that the instance may not read is an error.
    pub async fn topics(
        self,
        instance: &Instance,
        topology: Arc<Topology>,
    ) -> Result<BTreeSet<Str>> {
        let (nodes, caller) = (&instance.shared.nodes, instance.caller());
        let find = move || match self {
            Wanted::Topics(topics) => require_read(&caller, &topics).map(|()| topics),
            Wanted::Pattern(pattern) => matching(&caller, &compile(&pattern)?, &topology),
        };
        nodes.run(nodes.local(), Work::Topics, find).await
    }
}

fn require_read(caller: &Caller, topics: &BTreeSet<Str>) -> Result<()> {
    let names: Vec<&str> = topics.iter().map(|topic| &**topic).collect();
    let allowed = caller.may(Operation::Read, Kind::Topic, &names)?;
    for (name, _) in names.iter().zip(allowed).filter(|(_, is_allowed)| !is_allowed) {
        caller.require(Operation::Read, Kind::Topic, name).map_err(Refusal)?;
    }
    Ok(())
}

/// The matching topics that `caller` may describe, without the internal ones, as in Kafka's client.
fn matching(caller: &Caller, pattern: &Regex, topology: &Topology) -> Result<BTreeSet<Str>> {
    let (started, mut found) = (Instant::now(), Vec::new());
    for (name, _) in topology.topics.iter().filter(|(_, topic)| !topic.is_internal) {
        if started.elapsed() > MATCH_TIME_MAX {
            return Err(Refusal::error(422, "topic_pattern is too slow to match; simplify it"));
        }
        found.extend(pattern.is_match(name.as_bytes()).then_some(name));
    }
    let names: Vec<&str> = found.iter().map(|name| &***name).collect();
    let visible = found.iter().zip(caller.may(Operation::Describe, Kind::Topic, &names)?);
    Ok(visible.filter(|(_, is_visible)| *is_visible).map(|(name, _)| (*name).clone()).collect())
}

/// A pattern for whole names. Classes such as `\d` are ASCII, as in Java.
fn compile(pattern: &str) -> Result<Regex> {
    if pattern.len() > PATTERN_BYTES_MAX {
        let why = format!("topic_pattern is longer than {PATTERN_BYTES_MAX} bytes; shorten it");
        return Err(Refusal::error(422, why));
    }
    let whole = |text: &str, unicode: bool| {
        let build = |text: &str| {
            RegexBuilder::new(text).unicode(unicode).size_limit(COMPILED_BYTES_MAX).build()
        };
        // Alone first, since it must not close the group around it.
        build(text).and_then(|_| build(&format!(r"\A(?:{text})\z")))
    };
    let java = || whole(&sordini_core::auth::java_regex::translate(pattern).ok()?, true).ok();
    let built = whole(pattern, false).or_else(|error| java().ok_or(error));
    built.map_err(|error| Refusal::error(422, format!("invalid topic_pattern: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_whole_names_and_has_a_bounded_size() {
        let pattern = compile(r"logs-\d+|\w{200}").unwrap();
        let matches = ["logs-12", "logs-12a", "my-logs-1"].map(|n| pattern.is_match(n.as_bytes()));
        assert_eq!(matches, [true, false, false]);
        let java = compile(r"\Qa.\E[\w-.]+").unwrap();
        assert!(java.is_match(b"a.b-c") && !java.is_match(b"axb-c"));
        for wrong in ["a)|(b", "(a{1000}){1000}", &"a".repeat(PATTERN_BYTES_MAX + 1)] {
            assert!(compile(wrong).is_err());
        }
    }
}
