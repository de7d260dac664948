//! `sordini mirror start`.

use super::describe::{failed, missing_topics, not_copied};
use super::manage::Selection;
use super::session::{Notice, Patterns, Session, topics};
use super::source::await_source;
use crate::output::{Progress, complete, print, visible};
use anyhow::{Context, Result, bail};
use clap::Args;
use sordini_client::admin::mirror::{MirrorCommand, MirrorStatus, Phase, TopicStatus};
use std::collections::BTreeSet;
use std::time::Duration;

pub const EXAMPLES: &str = "\
Examples:
  sordini mirror start old                     all topics
  sordini mirror start old 'orders.*' --wait   until the first copy is complete

A topic that exists here is not copied. _schemas is copied whatever the patterns are, unless the
mirror was created --without schemas. --wait exits with 3 if a topic that matches is not copied.";

/// `sordini mirror start`
#[derive(Args, Debug)]
pub struct StartArgs {
    /// Wait until each topic has caught up with its source
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    selection: Selection,
}

pub fn run(args: &StartArgs) -> Result<()> {
    let Selection { name, patterns, broker } = &args.selection;
    let (selector, mut session) = (Patterns::new(patterns)?, Session::open(broker)?);
    let known: BTreeSet<_> = session.status(name)?.topics.into_iter().map(|t| t.topic).collect();
    let start = MirrorCommand::Start { name: name.clone(), patterns: patterns.clone() };
    let mut count = known.len();
    // Each start has the source surveyed anew, and one survey creates only so many topics.
    let status = loop {
        session.run(&start)?;
        let failed = || format!("the mirror {name} is started, but cannot use its source yet");
        let status = await_source(&mut session, name).with_context(failed)?;
        if std::mem::replace(&mut count, status.topics.len()) >= count {
            break status;
        }
    };
    let is_chosen = |topic: &TopicStatus| {
        topic.phase.is_copy() && (selector.matches(&topic.topic) || !known.contains(&topic.topic))
    };
    let chosen = Vec::from_iter(status.topics.iter().filter(|topic| is_chosen(topic)));
    let (paused, running): (Vec<&TopicStatus>, Vec<_>) =
        chosen.iter().partition(|topic| topic.phase == Phase::Paused);
    let mut text = format!("mirroring {}\n", topics(running.iter().map(|topic| &topic.topic)));
    if !paused.is_empty() {
        let paused = topics(paused.iter().map(|topic| &topic.topic));
        text += &format!("paused until `sordini mirror resume {name}`: {paused}\n");
    }
    print(&(text + &not_copied(&status)))?;
    if !chosen.iter().any(|topic| selector.matches(&topic.topic)) {
        eprintln!(
            "sordini: warning: no topic that matches is copied. Patterns are regular expressions \
             for whole names, and the source shows only the topics that the mirror's user may \
             describe. Topics that match later are picked up"
        );
    }
    if !args.wait {
        return Ok(());
    }
    if !running.is_empty() {
        await_first_copy(&mut session, name, is_chosen)?;
    }
    // A new controller knows what is missing only after its first survey.
    let mut missing = missing_topics(&await_source(&mut session, name)?, &selector);
    let unfinished = paused.iter().filter(|topic| topic.is_first_copy);
    missing.extend(unfinished.map(|topic| format!("{} is paused", topic.topic)));
    complete(missing)?;
    if !running.is_empty() {
        print("the first copy is complete\n")?;
    }
    Ok(())
}

fn await_first_copy(
    session: &mut Session,
    name: &str,
    is_chosen: impl Fn(&TopicStatus) -> bool,
) -> Result<()> {
    let (mut progress, mut notice) = (Progress::pieces(0, "offsets"), Notice::new());
    let is_open = |topic: &&TopicStatus| {
        is_chosen(topic) && (topic.is_first_copy || !topic.failures.is_empty())
    };
    let is_stuck = |topic: &&TopicStatus| topic.phase == Phase::Paused || topic.state() == "failed";
    let show = |status: &MirrorStatus| {
        let chosen = || status.topics.iter().filter(|topic| is_chosen(topic));
        progress.set_total(chosen().map(|topic| topic.copied + topic.behind).sum());
        progress.set(chosen().map(|topic| topic.copied).sum());
        let delayed = chosen().find(|topic| topic.is_first_copy && !topic.problem.is_empty());
        let why = delayed.map(|topic| format!("{}, {}", topic.topic, topic.problem));
        progress.aside(|| notice.show(why.as_ref().unwrap_or(&status.problem)));
        status.topics.iter().filter(is_open).all(|topic| is_stuck(&topic))
    };
    let status = session.until(name, Duration::MAX, show)?;
    let Some(TopicStatus { topic, failures, .. }) = status.topics.iter().find(is_open) else {
        return Ok(());
    };
    let why = match failures.first() {
        Some(failure) => failed(failure, name, topic),
        None => format!("{topic} is paused"),
    };
    bail!("the first copy is incomplete: {}", visible(&why))
}
