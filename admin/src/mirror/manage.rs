//! `sordini mirror pause`, `resume`, `delete` and `unfence`.

use super::session::{Patterns, Session, topics};
use crate::confirm::Immediate;
use crate::connect::BrokerArg;
use crate::output::{print, visible};
use anyhow::{Result, bail, ensure};
use clap::Args;
use sordini_client::admin::mirror::{MirrorCommand, TopicStatus};

pub const PAUSE_EXAMPLES: &str = "\
Examples:
  sordini mirror pause old               all topics, and no new ones are picked up
  sordini mirror pause old 'logs\\..*'

Resume before the source's retention deletes records that are not copied yet.";

pub const RESUME_EXAMPLES: &str = "\
Examples:
  sordini mirror resume old
  sordini mirror resume old clicks --skip    go on without what the source has deleted";

pub const DELETE_EXAMPLES: &str = "\
Examples:
  sordini mirror delete old

Every topic must be stopped or deleted first. Fences on the source stay.";

pub const UNFENCE_EXAMPLES: &str = "\
Examples:
  sordini mirror unfence orders --broker old.example:9092

Run it against the fenced cluster. Records that either cluster takes from then on are not in the
other, so first stop the producers of the cluster that has taken over.";

/// Some topics of a mirror.
#[derive(Args, Debug)]
pub struct Selection {
    /// The mirror's name
    pub name: String,
    /// Regular expressions that match whole topic names [default: all topics]
    #[arg(value_name = "PATTERN")]
    pub patterns: Vec<String>,
    #[command(flatten)]
    pub broker: BrokerArg,
}

/// `sordini mirror resume`
#[derive(Args, Debug)]
pub struct ResumeArgs {
    /// Accept that records or tombstones are missing which the source has deleted
    #[arg(long)]
    skip: bool,
    #[command(flatten)]
    mode: Immediate,
    #[command(flatten)]
    selection: Selection,
}

/// `sordini mirror delete`
#[derive(Args, Debug)]
pub struct DeleteArgs {
    /// The mirror's name
    name: String,
    #[command(flatten)]
    mode: Immediate,
    #[command(flatten)]
    broker: BrokerArg,
}

/// `sordini mirror unfence`
#[derive(Args, Debug)]
pub struct UnfenceArgs {
    /// The names of the topics
    #[arg(value_name = "TOPIC", required = true)]
    topics: Vec<String>,
    #[command(flatten)]
    mode: Immediate,
    #[command(flatten)]
    broker: BrokerArg,
}

pub fn pause(Selection { name, patterns, broker }: &Selection) -> Result<()> {
    let pause = MirrorCommand::Pause { name: name.clone(), patterns: patterns.clone() };
    Ok(print(&format!("paused {}\n", topics(Session::open(broker)?.run(&pause)?)))?)
}

pub fn resume(args: &ResumeArgs) -> Result<()> {
    let Selection { name, patterns, broker } = &args.selection;
    let mut session = Session::new(args.mode.connect(broker, "resume")?, broker.timeout())?;
    if args.mode.dry_run {
        let (selector, mut all) = (Patterns::new(patterns)?, session.status(name)?.topics);
        all.retain(|t| ["paused", "failed"].contains(&t.state()) && selector.matches(&t.topic));
        let verb = if args.skip { "resume, without what the source deleted," } else { "resume" };
        return args.mode.preview(verb, all.into_iter().map(|one| one.topic));
    }
    let (name, patterns) = (name.clone(), patterns.clone());
    let resume = MirrorCommand::Resume { name, patterns, skips: args.skip };
    Ok(print(&format!("resumed {}\n", topics(session.run(&resume)?)))?)
}

pub fn delete(DeleteArgs { name, mode, broker }: &DeleteArgs) -> Result<()> {
    let cluster = mode.connect(broker, &format!("delete the mirror {name}"))?;
    let mut session = Session::new(cluster, broker.timeout())?;
    let status = session.status(name)?;
    if mode.dry_run {
        let copy = |one: &TopicStatus| one.phase.is_copy().then(|| one.topic.clone());
        let copies = Vec::from_iter(status.topics.iter().filter_map(copy));
        ensure!(copies.is_empty(), "first stop or delete its copies: {}", topics(&copies));
        return mode.preview("delete the mirror", [name.clone()]);
    }
    if let Err(error) = session.run(&MirrorCommand::Delete { name: name.clone() }) {
        // An attempt whose response was lost may have deleted it.
        let is_gone =
            session.overview().is_ok_and(|all| all.mirrors.iter().all(|m| m.name != *name));
        if !is_gone {
            return Err(error);
        }
    }
    let kept = topics(status.topics.iter().map(|topic| &topic.topic));
    Ok(print(&format!("deleted the mirror {name}, and kept {kept}\n"))?)
}

pub fn unfence(args: &UnfenceArgs) -> Result<()> {
    let cluster = args.mode.connect(&args.broker, "lift the fence")?;
    let mut session = Session::new(cluster, args.broker.timeout())?;
    let overview = session.overview()?;
    for mirror in &overview.mirrors {
        let mut copies = mirror.topics.iter().filter(|topic| topic.phase.is_copy());
        if let Some(copy) = copies.find(|topic| args.topics.contains(&topic.topic)) {
            let (name, topic) = (&mirror.name, &copy.topic);
            bail!(
                "{topic} is not fenced, but a copy: `sordini mirror stop {name}` cuts over to it"
            );
        }
    }
    if args.mode.dry_run {
        let fenced = overview.fenced.into_iter().map(|(topic, _)| topic);
        return args.mode.preview("unfence", fenced.filter(|topic| args.topics.contains(topic)));
    }
    let (topics, by) = (args.topics.clone(), String::new());
    session.run(&MirrorCommand::Unfence { topics, by, attempt: 0 })?;
    for topic in &args.topics {
        print(&match overview.fenced.iter().find(|(fenced, _)| fenced == topic) {
            Some((_, by)) => format!("lifted the fence of {} from {topic}\n", visible(by)),
            None => format!("{topic} was not fenced\n"),
        })?;
    }
    Ok(())
}
