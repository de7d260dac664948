//! `sordini mirror describe`.

use super::session::{Patterns, Session, named, no_mirror, seconds, topics};
use crate::connect::BrokerArg;
use crate::output::{cell, count, json_text, print, size, table, visible};
use crate::remedy::Remedy;
use anyhow::{Result, ensure};
use clap::Args;
use sordini_client::admin::describe_configs;
use sordini_client::admin::mirror::{
    self, Failure, MirrorOverview, MirrorStatus, Note, Phase, Severity, TopicStatus,
    has_left_fence, json,
};
use std::collections::BTreeMap;

pub const EXAMPLES: &str = "\
Examples:
  sordini mirror describe                all mirrors, and the topics that are fenced here
  sordini mirror describe old --json

The lag is the age of the oldest record that is not copied yet; behind counts such offsets.";

/// The most failed partitions of a topic that are explained.
const FAILURES_MAX: usize = 5;

/// `sordini mirror describe`
#[derive(Args, Debug)]
pub struct DescribeArgs {
    /// The mirror's name [default: all mirrors]
    name: Option<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

pub fn run(args: &DescribeArgs) -> Result<()> {
    let mut session = Session::open(&args.broker)?;
    let mut overview = session.overview()?;
    if let Some(name) = &args.name {
        overview.mirrors.retain(|mirror| mirror.name == *name);
        ensure!(!overview.mirrors.is_empty(), no_mirror(name));
    }
    if args.json {
        return Ok(print(&json_text(with_remedies(&mut session, &overview)))?);
    }
    let mut parts: Vec<String> = overview.mirrors.iter().map(mirror).collect();
    if parts.is_empty() {
        parts.push("there are no mirrors; `sordini mirror create` makes one\n".into());
    }
    if !overview.fenced.is_empty() {
        let rows = overview.fenced.iter().map(|(topic, by)| vec![topic.clone(), by.clone()]);
        let table = table(&["fenced topic", "taken over by"], &Vec::from_iter(rows));
        parts.push(format!("{table}These take no writes until `sordini mirror unfence`.\n"));
    }
    Ok(print(&parts.join("\n"))?)
}

fn with_remedies(session: &mut Session, overview: &MirrorOverview) -> serde_json::Value {
    let mut all = json::overview(overview);
    for (m, MirrorStatus { name, topics, .. }) in overview.mirrors.iter().enumerate() {
        // The broker hides the names that this user may not describe.
        let has_remedy =
            |one: &TopicStatus| !one.failures.is_empty() && !one.topic.starts_with('<');
        let failed = topics.iter().enumerate().filter(|(_, one)| has_remedy(one));
        for (t, TopicStatus { topic, failures, .. }) in failed {
            // Without them, a protected topic only refuses its remedy.
            let configs = describe_configs(&mut session.cluster, topic, None).unwrap_or_default();
            for (f, failure) in failures.iter().enumerate() {
                let remedies = Remedy::for_mirror(name, topic, failure.cause, &configs);
                all["mirrors"][m]["topics"][t]["failures"][f]["remedies"] =
                    serde_json::json!(remedies);
            }
        }
    }
    all
}

fn mirror(status: &MirrorStatus) -> String {
    let mut text = format!("mirror {}\n", visible(&status.name));
    for (label, value) in facts(status) {
        text += &format!("  {label:<15}{}\n", visible(&value));
    }
    if !status.topics.is_empty() {
        let headings = ["topic", "state", "partitions", "lag", "behind", "first copy", "fence"];
        let rows = Vec::from_iter(status.topics.iter().map(row));
        text += &format!("\n{}", table(&headings, &rows));
    }
    let problems = problems(status);
    if !problems.is_empty() {
        text += "\nproblems:\n";
        text.extend(problems.iter().map(|problem| format!("  {}\n", visible(problem))));
    }
    let notes = not_copied(status);
    if notes.is_empty() { text } else { format!("{text}\n{notes}") }
}

fn facts(status: &MirrorStatus) -> Vec<(&'static str, String)> {
    let id =
        status.cluster_id.as_ref().map_or("not reached yet".into(), |id| format!("cluster {id}"));
    let paused = if status.is_paused { " (paused: no new topic is picked up)" } else { "" };
    let patterns = match status.patterns.as_slice() {
        [] => format!("none; `sordini mirror start {}` adds some", status.name),
        patterns => format!("{}{paused}", patterns.join("  ")),
    };
    let mut all = vec![("source", format!("{} ({id})", status.source)), ("patterns", patterns)];
    if status.throttle_bytes > 0 {
        all.push(("throttle", format!("{}/s", size(status.throttle_bytes))));
    }
    let without = cell(&json::summary(status)["without"]);
    all.extend((without != "-").then_some(("without", without)));
    let is_fetching = status.topics.iter().any(|topic| topic.phase.is_fetched());
    match status.offsets_age_ms {
        Some(ms) => all.push(("group offsets", format!("copied {} ago", seconds(ms)))),
        None if is_fetching && !status.without.offsets => {
            all.push(("group offsets", "not all are copied yet".into()));
        }
        None => {}
    }
    if !status.stop_progress.is_empty() {
        all.push(("cut-over", format!("waiting: {}", status.stop_progress)));
    } else if let Some(ms) = status.pause_ms {
        all.push(("last cut-over", format!("paused writes for {}", seconds(ms))));
    }
    all
}

fn row(topic: &TopicStatus) -> Vec<String> {
    let is_copy = topic.phase.is_copy();
    let of_copy = |text: String| if is_copy { text } else { "-".into() };
    let first_copy = match (topic.copied * 100).checked_div(topic.copied + topic.behind) {
        _ if !topic.is_first_copy => "done".into(),
        percent => format!("{} %", percent.unwrap_or(0).min(99)),
    };
    let is_forced = topic.is_forced && topic.phase == Phase::Stopped;
    vec![
        topic.topic.clone(),
        format!("{}{}", topic.state(), if is_forced { " by force" } else { "" }),
        topic.partitions.to_string(),
        of_copy(topic.lag_ms.map_or("unknown".into(), seconds)),
        of_copy(topic.behind.to_string()),
        of_copy(first_copy),
        json::fence(topic.fence).unwrap_or("-").into(),
    ]
}

/// Each with its remedy.
fn problems(status: &MirrorStatus) -> Vec<String> {
    let mut all = Vec::new();
    if !status.problem.is_empty() {
        all.push(format!("the source cannot be used: {}", status.problem));
    }
    if !status.lacking_credentials.is_empty() {
        all.push(format!(
            "the nodes {:?} lack the credentials. If that lasts, give them again with `sordini \
             mirror update {} --source-config`",
            status.lacking_credentials, status.name
        ));
    }
    if !status.stop_error.is_empty() {
        all.push(format!("the last cut-over was undone, because {}", status.stop_error));
    }
    all.extend(left_fences(status));
    let mut delayed: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for TopicStatus { topic, failures, problem, strays, .. } in &status.topics {
        let shown = failures.iter().take(FAILURES_MAX);
        all.extend(shown.map(|one| failed(one, &status.name, topic)));
        if let Some(more @ 1..) = failures.len().checked_sub(FAILURES_MAX) {
            all.push(format!("{more} more partitions of {topic} have failed; --json has all"));
        }
        // An unreachable source is the problem of every topic.
        if !problem.is_empty() && status.problem.is_empty() {
            let of_partition =
                problem.split_once(": ").filter(|(at, _)| at.starts_with("partition"));
            delayed.entry(of_partition.map_or(problem, |(_, why)| why)).or_default().push(topic);
        }
        if *strays > 0 {
            all.push(format!(
                "{topic} has gained {} at the source since the cut-over. These stray records are \
                 not here: move their producer, and send them again",
                count(*strays, "offset")
            ));
        }
    }
    all.extend(delayed.iter().map(|(why, names)| format!("delayed in {}: {why}", topics(names))));
    all
}

pub fn failed(failure: &Failure, name: &str, topic: &str) -> String {
    format!("{topic}-{} has failed: {}", failure.partition, mirror::explain(failure, name, topic))
}

/// What an undone cut-over has not removed from the source.
pub fn left_fences(status: &MirrorStatus) -> Option<String> {
    let fenced = Vec::from_iter(status.topics.iter().filter(|topic| has_left_fence(topic)));
    let remedy = match json::fence(fenced.first()?.fence) {
        Some("acl") => "delete the ACL that denies Write to User:* there",
        _ => "run `sordini mirror unfence` against the source",
    };
    let names = topics(fenced.iter().map(|topic| &topic.topic));
    Some(format!(
        "the source may still refuse writes to {names}. The controller keeps trying to lift the \
         fence; to do it yourself, {remedy}"
    ))
}

/// Why the topics that match are not all here, if they are not.
pub fn missing_topics(status: &MirrorStatus, selector: &Patterns) -> Vec<String> {
    // The broker hides the names that this user may not describe.
    let is_meant = |note: &&Note| selector.matches(&note.name) || note.name.starts_with('<');
    let lines = lines(status.missing("topic").filter(is_meant));
    let mut all = Vec::from_iter(lines.iter().map(|line| format!("the copy lacks {line}")));
    let unnamed =
        u64::from(status.missing_topics).saturating_sub(status.missing("topic").count() as u64);
    all.extend((unnamed > 0).then(|| format!("the copy lacks {}", count(unnamed, "more topic"))));
    all
}

/// What was not copied, and the warnings.
pub fn not_copied(status: &MirrorStatus) -> String {
    let of = |is_warning: bool| {
        status
            .not_copied
            .iter()
            .filter(move |note| (note.severity == Severity::Warning) == is_warning)
    };
    list("not copied", of(false)) + &list("warnings", of(true))
}

/// A list with its heading, or nothing.
pub fn list<'a>(heading: &str, notes: impl Iterator<Item = &'a Note>) -> String {
    match lines(notes).as_slice() {
        [] => String::new(),
        lines => format!("{heading}:\n  {}\n", lines.join("\n  ")),
    }
}

fn lines<'a>(notes: impl Iterator<Item = &'a Note>) -> Vec<String> {
    let mut alike: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for note in notes {
        let names = alike.entry((&note.kind, visible(&note.why))).or_default();
        names.extend((!note.name.is_empty()).then(|| visible(&note.name)));
    }
    let lines = alike.iter().map(|((kind, why), names)| match names.as_slice() {
        [] if kind.as_str() == "source" => why.clone(),
        [] => format!("{kind}s: {why}"),
        [name] => format!("{kind} {name}: {why}"),
        names => format!("{}: {why}", named(kind, names)),
    });
    lines.collect()
}
