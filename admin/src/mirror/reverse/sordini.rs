//! The way back to a Sordini: the old cluster becomes a mirror of this one.
//!
//! A topic there that still ends where it did at the cut-over goes on as a copy. Any other has
//! diverged, and is copied afresh once its own records are saved.

use super::records::{Log, TAIL, Twins, config};
use super::{Pair, ReverseArgs, TOPICS_MAX, delete_fence_acls, diverged, fence, no_match};
use crate::connect::{Bootstrap, set_protocol};
use crate::mirror::describe::not_copied;
use crate::mirror::session::topics;
use crate::mirror::source::{Source, addresses, await_source};
use crate::mirror::stop::AFTERMATH;
use crate::output::{Progress, count, story, table, visible};
use anyhow::{Context, Result, anyhow, bail, ensure};
use serde_json::{Value, json};
use sordini_client::admin::mirror::{
    MirrorCommand, MirrorOverview, MirrorStatus, SourceProperties, TopicEnds, TopicStatus,
};
use sordini_core::metadata::members::nodes::is_true;
use sordini_core::metadata::settings::DELETION_PROTECTION;
use std::collections::BTreeSet;
use std::mem::discriminant;
use std::ops::Range;

/// The controller's limit for a pattern.
const PATTERN_BYTES_MAX: usize = 1000;

/// What becomes of a topic there.
enum Action {
    /// It is a copy already.
    None,
    Adopt,
    /// The records at these offsets are saved, and it is deleted and copied.
    Replace(Log, Vec<Range<i64>>),
    /// It does not exist.
    Copy,
}

type Plan<'a> = Vec<(&'a TopicStatus, Action)>;

/// The mirror there.
struct Back {
    name: String,
    /// How it is created or updated, unless it stays as it is.
    setup: Option<(MirrorCommand, Option<SourceProperties>)>,
    /// Whether the mirror here has ended, so that nothing can go round in a circle.
    is_whole: bool,
    /// All that, for people.
    text: String,
}

pub fn run(pair: &mut Pair, args: &ReverseArgs, stopped: &[TopicStatus]) -> Result<()> {
    ensure!(!stopped.is_empty(), no_match(&pair.mirror.name));
    let theirs = pair.there.overview()?;
    let back = Back::new(pair, args, &theirs)?;
    let (mut plan, mut has_begun) = (make_plan(pair, stopped, &theirs)?, false);
    loop {
        args.say(&(explain(&plan) + &back.text))?;
        let number = count(plan.len() as u64, "topic");
        match args.confirm.to(&format!("have the old cluster mirror {number}")) {
            Ok(true) => has_begun = true,
            Ok(false) => return args.finish(as_json(&plan), None),
            Err(_) if has_begun => {
                return Err(back.unfinished(&anyhow!("the new plan is declined")));
            }
            Err(error) => return Err(error),
        }
        back.connect(pair)?;
        let live = plan.iter().filter(|(_, a)| matches!(a, Action::Adopt | Action::Replace(..)));
        let live = Vec::from_iter(live.map(|(topic, _)| topic.topic.clone()));
        let unfinished = |error| back.unfinished(&error);
        fence(&mut pair.there, &live, &pair.here_id).map_err(unfinished)?;
        // Producers there may have written until now.
        let shown =
            std::mem::replace(&mut plan, make_plan(pair, stopped, &theirs).map_err(unfinished)?);
        if plan.iter().zip(&shown).all(|(a, b)| discriminant(&a.1) == discriminant(&b.1)) {
            break;
        }
        args.say("the old cluster has changed meanwhile, and is fenced now\n")?;
    }
    let done = carry_out(pair, args, &back, &plan).map_err(|error| back.unfinished(&error))?;
    args.finish(as_json(&plan), Some(&done))
}

impl Back {
    fn new(pair: &Pair, args: &ReverseArgs, theirs: &MirrorOverview) -> Result<Back> {
        let forward = &pair.mirror;
        let is_whole = forward.is_paused && !forward.topics.iter().any(|t| t.phase.is_copy());
        let name = args.new_name.as_ref().unwrap_or(&forward.name);
        let is_ours = |mirror: &&MirrorStatus| mirror.cluster_id.as_ref() == Some(&pair.here_id);
        let named = theirs.mirrors.iter().find(|mirror| mirror.name == *name);
        let other = theirs.mirrors.iter().find(is_ours).filter(|_| args.new_name.is_none());
        let known = named.filter(is_ours).or(other).or(named);
        ensure!(
            known.is_none_or(|known| is_ours(&known) || known.cluster_id.is_none()),
            "the old cluster has a mirror {name} of another cluster: choose a name with --as"
        );
        let name = known.map_or(name, |known| &known.name).clone();
        let mut without = known.map_or(forward.without, |known| known.without);
        if known.is_none() && !is_whole {
            (without.acls, without.quotas) = (true, true);
        }
        let is_given = args.target.is_some() || args.target_config.is_some();
        let kept = known.filter(|known| !is_given && is_ours(known) && known.problem.is_empty());
        let (setup, mut text) = match kept {
            Some(kept) => (None, format!("The mirror {name} there copies from {}.", kept.source)),
            None => {
                let (source, properties) = target(args)?;
                let whose = match (&properties, &args.target_config) {
                    (None, _) => String::new(),
                    (_, None) => ", and its nodes store this command's credentials".into(),
                    (_, Some(file)) => format!(", with {}", file.display()),
                };
                let text = format!("The mirror {name} there will copy from {source}{whose}.");
                let (name, throttle_bytes) = (name.clone(), forward.throttle_bytes);
                let command = match known {
                    None => MirrorCommand::Create { name, source, throttle_bytes, without },
                    _ => MirrorCommand::Update { name, source: Some(source), throttle_bytes: None },
                };
                (Some((command, properties)), text)
            }
        };
        text += match (is_whole, without.acls || without.quotas) {
            (true, false) => " New topics that match, ACLs and quotas follow too.",
            (true, true) => " New topics that match follow too, but not all ACLs and quotas.",
            (false, _) => " The mirror here still runs, so only these topics follow.",
        };
        Ok(Back { name, setup, is_whole, text: visible(&text) + "\n" })
    }

    fn connect(&self, pair: &mut Pair) -> Result<()> {
        if let Some((command, properties)) = &self.setup {
            pair.there.ask(command, properties.as_ref())?;
        }
        let remedy = "the old cluster cannot use this one (--target, --target-config)";
        let status = await_source(&mut pair.there, &self.name).context(remedy)?;
        ensure!(
            status.cluster_id.as_ref() == Some(&pair.here_id),
            "the old cluster reaches a third one at {}: delete its mirror {}, and give --target",
            status.source,
            self.name
        );
        Ok(())
    }

    fn unfinished(&self, error: &anyhow::Error) -> anyhow::Error {
        anyhow!(
            "{}\nThe old cluster has the mirror {} now, and its topics are fenced. Delete none of \
             them; run this command again to continue",
            story(error),
            self.name
        )
    }

    fn start(&self, pair: &mut Pair, patterns: &[String]) -> Result<()> {
        let start = MirrorCommand::Start { name: self.name.clone(), patterns: patterns.to_vec() };
        pair.there.run(&start).map(drop)
    }
}

/// The address and the properties with which the old cluster reaches this one.
fn target(args: &ReverseArgs) -> Result<(String, Option<SourceProperties>)> {
    let (own_brokers, mut own, _) = args.selection.broker.resolve()?;
    let Some(file) = &args.target_config else {
        let Bootstrap { brokers, protocol } =
            args.target.clone().unwrap_or(Bootstrap { brokers: own_brokers, protocol: None });
        set_protocol(&mut own, protocol)?;
        let properties = SourceProperties::inline(&own)?;
        let is_needed = !properties.security()?.is_plaintext();
        return Ok((addresses(&brokers), is_needed.then_some(properties)));
    };
    let given = Source::read(args.target.as_ref(), Some(file))?;
    Ok((addresses(&given.brokers.unwrap_or(own_brokers)), given.properties))
}

fn make_plan<'a>(
    pair: &mut Pair,
    stopped: &'a [TopicStatus],
    theirs: &MirrorOverview,
) -> Result<Plan<'a>> {
    let id = Some(&pair.here_id);
    let back = theirs.mirrors.iter().filter(|mirror| mirror.cluster_id.as_ref() == id);
    let copies = back.flat_map(|mirror| &mirror.topics).filter(|topic| topic.phase.is_copy());
    let copies = BTreeSet::from_iter(copies.map(|topic| &topic.topic));
    let fenced = theirs.fenced.iter().filter(|(_, by)| Some(by) == id);
    let fenced = BTreeSet::from_iter(fenced.map(|(topic, _)| topic));
    let open = stopped.iter().filter(|status| !copies.contains(&status.topic));
    let names = Vec::from_iter(open.map(|status| status.topic.as_str()));
    let mut here = Log::find_all(&mut pair.here, &names)?;
    let mut there = Log::find_all(&mut pair.there, &names)?;
    let (mut progress, mut plan) = (Progress::pieces(stopped.len() as u64, "topics"), Plan::new());
    for status @ TopicStatus { topic, .. } in stopped {
        let action = match (here.remove(topic), there.remove(topic)) {
            _ if copies.contains(topic) => Action::None,
            (None, _) => bail!("{topic} has just been deleted here"),
            (_, None) => Action::Copy,
            (Some(here), Some(there)) => {
                let twins = Twins { here, there, has_same_times: true };
                choose(pair, status, twins, fenced.contains(topic))?
            }
        };
        plan.push((status, action));
        progress.set(plan.len() as u64);
    }
    Ok(plan)
}

fn choose(pair: &mut Pair, status: &TopicStatus, twins: Twins, is_fenced: bool) -> Result<Action> {
    let is_unmoved = twins.there.ends().iter().eq(status.finals.iter().map(|last| &last.end));
    let is_untouched = is_unmoved && is_fenced && !status.is_forced;
    let has_rest = |(index, has): (usize, &Range<i64>)| twins.here.range(index).start <= has.end;
    let can_follow = is_unmoved && twins.there.ranges.iter().enumerate().all(has_rest);
    // Nothing is deleted then, and the new mirror compares the last records itself.
    if is_untouched && can_follow {
        return Ok(Action::Adopt);
    }
    let (mut ranges, mut can_go_on) = (Vec::new(), can_follow);
    for (index, has) in twins.there.ranges.iter().enumerate() {
        let last = status.finals.get(index).copied().unwrap_or_default();
        let end = has.end.min(last.end as i64);
        let tail = twins.compare(pair, index, end - TAIL..end)?;
        // Unless its earlier records are known to be ours, all are saved.
        let is_prefix = !tail.differs && (tail.equal > 0 || is_untouched || has.is_empty());
        // A transaction that was aborted here may have been committed there.
        let from =
            if is_prefix { (last.stable as i64).clamp(has.start, has.end) } else { has.start };
        can_go_on &= is_prefix && from == has.end;
        // A marker or gap here does not prove that the record at its offset was ever copied.
        let unmatched = tail.unmatched.filter(|_| !is_untouched);
        ranges.push(unmatched.map_or(from, |offset| offset.min(from))..has.end);
    }
    // The broker would refuse too, but only after the fence and the new mirror.
    let topic = &status.topic;
    ensure!(
        can_go_on || !is_true(&config(&mut pair.there, topic, DELETION_PROTECTION)?),
        "{topic} has diverged, and must be deleted on the old cluster, where it has \
         {DELETION_PROTECTION}=true. Unset that there, or select other topics"
    );
    Ok(if can_go_on { Action::Adopt } else { Action::Replace(twins.there, ranges) })
}

fn offsets(ranges: &[Range<i64>]) -> u64 {
    ranges.iter().map(|range| (range.end - range.start) as u64).sum()
}

fn explain(plan: &Plan<'_>) -> String {
    let row = |(status, action): &(&TopicStatus, Action)| {
        let change = match action {
            Action::None => "nothing: it is a copy already".into(),
            Action::Adopt => "it keeps its records, and becomes a read-only copy".into(),
            Action::Copy => "it does not exist, and is copied".into(),
            Action::Replace(_, ranges) if offsets(ranges) == 0 => {
                "it is DELETED and copied afresh; it has no records of its own".into()
            }
            Action::Replace(_, ranges) => format!(
                "its own records ({}) are saved in {}; then it is DELETED and copied afresh",
                count(offsets(ranges), "offset"),
                diverged::name_for(&status.topic)
            ),
        };
        vec![status.topic.clone(), change]
    };
    let rows = Vec::from_iter(plan.iter().map(row));
    let mut text = table(&["topic", "change on the old cluster"], &rows);
    if plan.iter().any(|(_, action)| matches!(action, Action::Replace(..))) {
        text += "A deleted topic loses its groups' offsets there, and its configs for replication \
                 and tiering.\n";
    }
    text
}

fn as_json(plan: &Plan<'_>) -> Value {
    let one = |(status, action): &(&TopicStatus, Action)| {
        let (action, saved) = match action {
            Action::None => ("none", 0),
            Action::Adopt => ("adopt", 0),
            Action::Copy => ("copy", 0),
            Action::Replace(_, ranges) => ("replace", offsets(ranges)),
        };
        json!({ "topic": status.topic, "action": action, "diverged_offsets": saved })
    };
    plan.iter().map(one).collect()
}

/// Patterns that match exactly these topics.
fn literals<'a>(names: impl Iterator<Item = &'a String>) -> Vec<String> {
    let mut patterns: Vec<String> = Vec::new();
    for literal in names.map(|name| name.replace('.', r"\.")) {
        match patterns.last_mut() {
            Some(last) if last.len() + literal.len() < PATTERN_BYTES_MAX => {
                *last += &format!("|{literal}");
            }
            _ => patterns.push(literal),
        }
    }
    patterns
}

/// Returns what it has done, for people.
fn carry_out(pair: &mut Pair, args: &ReverseArgs, back: &Back, plan: &Plan<'_>) -> Result<String> {
    let (name, given) = (pair.mirror.name.clone(), &args.selection.patterns);
    if !pair.here.until(&name, AFTERMATH, |status| status.has_final_offsets)?.has_final_offsets {
        eprintln!("sordini: warning: the old cluster's last group offsets may not be copied here");
    }
    let names = || plan.iter().map(|(topic, _)| &topic.topic);
    // Before the release, which makes this cluster forget its patterns.
    let patterns = if given.is_empty() { pair.mirror.patterns.clone() } else { given.clone() };
    if back.is_whole && !patterns.is_empty() {
        back.start(pair, &patterns)?;
    }
    let patterns = if back.is_whole { given.clone() } else { literals(names()) };
    pair.here.run(&MirrorCommand::Release { name, patterns })?;
    let adopted = plan.iter().filter(|(_, action)| matches!(action, Action::Adopt));
    let adopted = Vec::from_iter(adopted.map(|(status, _)| {
        let mut ends = TopicEnds::default();
        (ends.topic, ends.id) = (status.topic.clone(), status.id);
        ends.ends = status.finals.iter().map(|last| last.end).collect();
        ends
    }));
    // Releases before 0.6.0 would lack __consumer_offsets after an immediate cut-over.
    let _ = pair.there.cluster.coordinator(&back.name.as_str().into());
    for some in adopted.chunks(TOPICS_MAX) {
        pair.there.run(&MirrorCommand::Adopt { name: back.name.clone(), topics: some.to_vec() })?;
    }
    copy_afresh(pair, args, back, plan)?;
    for (status, _) in plan {
        delete_fence_acls(&mut pair.there, &status.topic, status.fence)?;
    }
    let name = &back.name;
    if pair.there.status(name)?.is_paused {
        eprintln!(
            "sordini: warning: new partitions and configs follow only after `sordini mirror resume \
             {name}` there"
        );
    }
    Ok(format!(
        "the old cluster mirrors {}. To move back, run `sordini mirror stop {name}` against it\n",
        topics(names())
    ))
}

fn copy_afresh(pair: &mut Pair, args: &ReverseArgs, back: &Back, plan: &Plan<'_>) -> Result<()> {
    let fresh = plan.iter().filter(|(_, a)| matches!(a, Action::Replace(..) | Action::Copy));
    let fresh = Vec::from_iter(fresh.map(|(status, _)| &status.topic));
    if fresh.is_empty() {
        return Ok(());
    }
    // First, so that the copy is made before a client can auto-create the topic.
    let patterns = literals(fresh.iter().copied());
    back.start(pair, &patterns)?;
    await_source(&mut pair.there, &back.name).context("the old cluster cannot use this one")?;
    for (TopicStatus { topic, .. }, action) in plan {
        let Action::Replace(log, ranges) = action else { continue };
        let saved = diverged::save(pair, &args.selection.broker, log, ranges)?;
        let now = fence(&mut pair.there, std::slice::from_ref(topic), &pair.here_id)?;
        let is_same = |now: &TopicEnds| now.id == log.topic.id.0 && now.ends == log.ends();
        ensure!(now.first().is_some_and(is_same), "{topic} has changed on the old cluster");
        diverged::delete(&mut pair.there, log)?;
        back.start(pair, &patterns)?;
        if saved > 0 {
            let (saved, name) = (count(saved, "record"), diverged::name_for(topic));
            args.say(&format!("saved {saved} in {name} on the old cluster\n"))?;
        }
    }
    let lacking = |status: &MirrorStatus| {
        let has = BTreeSet::from_iter(status.topics.iter().map(|topic| &topic.topic));
        Vec::from_iter(fresh.iter().copied().filter(|name| !has.contains(name)))
    };
    let wait = pair.there.timeout;
    let status = pair.there.until(&back.name, wait, |status| lacking(status).is_empty())?;
    let (left, notes) = (lacking(&status), not_copied(&status));
    ensure!(left.is_empty(), "{} are not copied yet\n{}", topics(&left), notes.trim_end());
    if !back.is_whole {
        pair.there.run(&MirrorCommand::Release { name: back.name.clone(), patterns })?;
    }
    Ok(())
}
