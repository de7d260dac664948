//! `sordini mirror stop`: shows the plan of a cut-over, and follows it.
//!
//! The controller runs a cut-over to its end, so this command may be killed and run again.

use super::describe::{left_fences, list, missing_topics, not_copied};
use super::manage::Selection;
use super::session::{Notice, Patterns, Session, named, seconds, topics};
use crate::confirm::Confirm;
use crate::output::{Progress, complete, count, json_text, print, remark, story, table, visible};
use anyhow::{Result, bail, ensure};
use clap::Args;
use serde_json::{Value, json};
use sordini_client::admin::groups::{SHARE, list_available};
use sordini_client::admin::mirror::{
    Fence, Final, MirrorCommand, MirrorReply, MirrorStatus, Note, Phase, PlannedTopic, Severity,
    TopicStatus, json,
};
use sordini_client::{Str, group_offsets};
use std::collections::BTreeSet;
use std::time::Duration;

pub const EXAMPLES: &str = "\
Examples:
  sordini mirror stop old 'orders.*' --dry-run   what would change on the source
  sordini mirror stop old 'orders.*'
  sordini mirror stop old --force --yes          the source is lost

Without --force, topics that share transactions are stopped together. A cut-over that has not
finished after --timeout is undone. The controller carries on if this command is killed; run it
again to follow. Exit status 3 means that the topics take writes, but a topic or group is missing.";

/// How long a forced cut-over waits for this cluster's groups, in order to name them.
const GROUPS_WAIT: Duration = Duration::from_secs(3);
/// How long the command outlasts the controller's own timeout, or its absence.
const MARGIN: Duration = Duration::from_secs(30);
/// How long the last copy of group offsets, or the removal of a fence, is waited for.
pub const AFTERMATH: Duration = Duration::from_secs(20);

/// `sordini mirror stop`
#[derive(Args, Debug)]
pub struct StopArgs {
    /// Accept writes without asking the source. What is not copied yet is missing, and open
    /// transactions are aborted
    #[arg(long)]
    force: bool,
    /// State that the source has allow.everyone.if.no.acl.found=true. A topic without ACLs then
    /// gets one that allows everyone all but Write. Needed only if the mirror is a super user there
    #[arg(long, conflicts_with = "force")]
    source_allows_everyone: bool,
    /// Succeed without the offsets of the groups that match. May be repeated
    #[arg(long, value_name = "PATTERN", conflicts_with = "force")]
    ignore_group: Vec<String>,
    #[command(flatten)]
    confirm: Confirm,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    selection: Selection,
}

pub fn run(args: &StopArgs) -> Result<()> {
    let Selection { name, patterns, broker } = &args.selection;
    ensure!(!broker.timeout().is_zero(), "a cut-over needs a --timeout of at least 1 s");
    let (selector, mut session) = (Patterns::new(patterns)?, Session::open(broker)?);
    let (ignored, before) = (Patterns::new(&args.ignore_group)?, session.status(name)?);
    let mut planned_at = before.clone();
    let matched = Vec::from_iter(before.topics.iter().filter(|t| selector.matches(&t.topic)));
    let mut members: BTreeSet<String> = BTreeSet::new();
    let is_running = |topic: &TopicStatus| match args.force {
        true => topic.phase == Phase::Forcing,
        false => topic.phase.is_stopping(),
    };
    if matched.iter().any(|topic| is_running(topic)) {
        members.extend(before.topics.iter().filter(|t| is_running(t)).map(|t| t.topic.clone()));
        remark(args.json, &format!("a cut-over of {} is under way\n", topics(&members)))?;
        follow(&mut session, name, &members)?;
    }
    let is_left = |topic: &&TopicStatus| topic.phase.is_copy() && !members.contains(&topic.topic);
    let mut plan = Vec::new();
    if matched.is_empty() || matched.iter().any(is_left) {
        let is_begun;
        (plan, is_begun) = begin(&mut session, args, &mut planned_at)?;
        if !is_begun {
            let json = json!({ "executed": false, "plan": planned(&plan) });
            return Ok(print(&if args.json { json_text(json) } else { NOTHING.into() })?);
        }
        members.extend(plan.iter().map(|planned| planned.topic.clone()));
        follow(&mut session, name, &members)?;
    } else if members.is_empty() {
        members.extend(matched.iter().map(|topic| topic.topic.clone()));
        remark(args.json, "the cut-over is done already\n")?;
    }
    let is_ignored = |group: &str| !args.ignore_group.is_empty() && ignored.matches(group);
    let late = report(&mut session, args, &planned_at, &members, &plan, is_ignored)?;
    // After a forced cut-over, the source is presumed lost.
    let is_forced = args.force || !matched.is_empty() && matched.iter().all(|t| t.is_forced);
    let surveyed = if is_forced { Ok(planned_at) } else { surveyed(&mut session, planned_at) };
    let missing = match surveyed {
        Ok(status) => missing_topics(&status, &selector),
        Err(error) => vec![format!("cannot tell whether all topics are copied: {}", story(&error))],
    };
    complete(missing.into_iter().chain(late).collect())
}

/// A status that knows the source's topics. A new controller does not survey a finished mirror.
fn surveyed(session: &mut Session, status: MirrorStatus) -> Result<MirrorStatus> {
    if status.survey_age_ms.is_some() {
        return Ok(status);
    }
    // An update without changes only asks for a survey.
    let (name, mut notice) = (status.name, Notice::new());
    session.run(&MirrorCommand::Update {
        name: name.clone(),
        source: None,
        throttle_bytes: None,
    })?;
    let status = session.until(&name, session.timeout.min(AFTERMATH), |status| {
        notice.show(&status.problem);
        status.survey_age_ms.is_some()
    })?;
    let why =
        if status.problem.is_empty() { "it has not responded" } else { status.problem.as_str() };
    ensure!(status.survey_age_ms.is_some(), "the source cannot be read: {why}");
    Ok(status)
}

const NOTHING: &str = "nothing was changed\n";

fn planned(plan: &[PlannedTopic]) -> Value {
    plan.iter().map(json::planned).collect()
}

/// The plan, and whether its cut-over has begun. A plan that changes is shown again.
fn begin(
    session: &mut Session,
    args: &StopArgs,
    status: &mut MirrorStatus,
) -> Result<(Vec<PlannedTopic>, bool)> {
    let Selection { name, patterns, broker } = &args.selection;
    let mut plan: Vec<PlannedTopic> = Vec::new();
    loop {
        if args.source_allows_everyone && !plan.is_empty() {
            session.run(&MirrorCommand::AssumeOpen { name: name.clone() })?;
        }
        let stop = MirrorCommand::Stop {
            name: name.clone(),
            patterns: patterns.clone(),
            is_forced: args.force,
            timeout_ms: broker.timeout().as_millis() as u64,
            confirmed: plan.iter().map(|planned| planned.topic.clone()).collect(),
        };
        plan = match session.ask(&stop, None)? {
            MirrorReply::Done { .. } => {
                // The source may have got topics while the operator read the plan.
                let now = session.status(name).ok();
                if let Some(now) = now.filter(|now| !args.force && now.survey_age_ms.is_some()) {
                    *status = now;
                }
                return Ok((plan, true));
            }
            MirrorReply::Plan { topics } => topics,
            other => bail!("expected the plan of a cut-over, got {other:?}"),
        };
        *status = session.status(name)?;
        remark(args.json, &explain(&plan, status, args))?;
        let number = count(plan.len() as u64, "topic");
        let action = match args.force {
            true => format!("accept writes to {number} without the source"),
            false => format!("cut over {number}"),
        };
        if !args.confirm.to(&action)? {
            return Ok((plan, false));
        }
    }
}

fn explain(plan: &[PlannedTopic], status: &MirrorStatus, args: &StopArgs) -> String {
    let (is_forced, is_open) = (args.force, args.source_allows_everyone);
    let row = |planned: &PlannedTopic| {
        let change = match planned.fence {
            Fence::ReadOnly => "it becomes read-only",
            Fence::Acl => "an ACL denies Write to User:*",
            Fence::FirstAcl if is_open => "an ACL denies Write to User:*, and one allows the rest",
            Fence::FirstAcl => "an ACL denies Write to User:*; if needed, one allows the rest",
            Fence::Existing => "nothing: an ACL denies Write already",
            _ => "nothing",
        };
        vec![planned.topic.clone(), planned.lag_ms.map_or("unknown".into(), seconds), change.into()]
    };
    let rows = Vec::from_iter(plan.iter().map(row));
    let source = format!("change on {}", visible(&status.source));
    let mut text = table(&["topic", "lag", &source], &rows);
    let mut note = |is_meant: &dyn Fn(&PlannedTopic) -> bool, what: &str| {
        let meant = Vec::from_iter(plan.iter().filter(|p| is_meant(p)).map(|p| &p.topic));
        if !meant.is_empty() {
            text += &format!("{}: {what}\n", topics(meant));
        }
    };
    let is_kafka = |planned: &PlannedTopic| !is_forced && planned.fence != Fence::ReadOnly;
    note(&|planned| planned.is_related, "included because of transactions shared with the others");
    note(
        &|planned| planned.fence == Fence::Manual,
        "the source has no authorizer, so it cannot be fenced. STOP THE PRODUCERS THERE FIRST",
    );
    note(
        &|planned| is_kafka(planned) && planned.fence != Fence::Manual,
        "an ACL does not hold back super users, so stop their producers first",
    );
    note(
        &|planned| is_kafka(planned) && planned.has_transactions,
        "transactions that are written here cannot go back to Kafka with their offsets; that way \
         back needs MirrorMaker 2",
    );
    note(
        &|_| is_forced,
        "records that are not copied yet will be missing, and open transactions are aborted. The \
         source is not fenced: keep producers away from it if it returns",
    );
    note(
        &|planned| planned.fence == Fence::FirstAcl && !is_open,
        "the fence is the first ACL. If the mirror is a super user, and the source has \
         allow.everyone.if.no.acl.found=true, it LOCKS OUT CONSUMERS there unless you add \
         --source-allows-everyone",
    );
    let copies = status.topics.iter().filter(|topic| topic.phase.is_copy()).count();
    note(
        &|planned| is_forced && planned.has_transactions && plan.len() < copies,
        "transactions may be shared with topics that remain copies",
    );
    text + &not_copied(status)
}

/// Waits until these topics take writes.
fn follow(session: &mut Session, name: &str, members: &BTreeSet<String>) -> Result<()> {
    let wait = session.timeout + MARGIN;
    session.timeout = session.timeout.max(MARGIN);
    let (mut progress, mut notice) =
        (Progress::pieces(members.len() as u64, "topics"), Notice::new());
    let number = |status: &MirrorStatus, is_meant: fn(Phase) -> bool| {
        status.topics.iter().filter(|t| members.contains(&t.topic) && is_meant(t.phase)).count()
    };
    let is_done = |status: &MirrorStatus| number(status, Phase::is_writable) == members.len();
    let is_undone = |status: &MirrorStatus| {
        number(status, Phase::is_stopping) == 0 && !status.stop_error.is_empty()
    };
    let status = session.until(name, wait, |status| {
        progress.set(number(status, Phase::is_writable) as u64);
        progress.aside(|| notice.show(&status.stop_progress));
        is_done(status) || is_undone(status)
    })?;
    drop(progress);
    if is_done(&status) {
        return Ok(());
    }
    ensure!(
        is_undone(&status),
        "the cut-over has not ended within {} s. `sordini mirror describe {name}` shows what it \
         waits for, and this command follows it again",
        wait.as_secs()
    );
    let why = visible(&status.stop_error);
    let status = session.until(name, AFTERMATH, |status| left_fences(status).is_none())?;
    let fence = left_fences(&status).unwrap_or("it has left no fence on the source".into());
    bail!("the cut-over was undone, because {why}\nThe topics are still copies, and {fence}")
}

/// Returns what is missing of the groups' offsets.
fn report(
    session: &mut Session,
    args: &StopArgs,
    before: &MirrorStatus,
    members: &BTreeSet<String>,
    plan: &[PlannedTopic],
    is_ignored: impl Fn(&str) -> bool,
) -> Result<Option<String>> {
    let name = &args.selection.name;
    let status = session.status(name)?;
    let stopped = Vec::from_iter(status.topics.iter().filter(|t| members.contains(&t.topic)));
    let forced = Vec::from_iter(stopped.iter().copied().filter(|topic| topic.is_forced));
    let is_clean = forced.len() < stopped.len();
    let pause_ms = status.pause_ms.filter(|_| is_clean);
    let mut text = format!("stopped {}: producers can write here now\n", topics(members));
    text.extend(pause_ms.map(|ms| format!("writes paused for {}\n", seconds(ms))));
    remark(args.json, &(text + &losses(&forced)))?;
    let wait = if is_clean { AFTERMATH } else { Duration::ZERO };
    let last = session.until(name, wait, |status| status.has_final_offsets)?;
    let is_news = |note: &&Note| note.kind == "group" || !before.not_copied.contains(note);
    let (warnings, mut lacking): (Vec<&Note>, Vec<_>) =
        last.not_copied.iter().filter(is_news).partition(|note| note.severity == Severity::Warning);
    lacking.retain(|note| is_clean && note.kind == "group" && !is_ignored(&note.name));
    let groups =
        BTreeSet::from_iter(lacking.iter().map(|note| &note.name).filter(|n| !n.is_empty()));
    let has_offsets = last.has_final_offsets
        && groups.is_empty()
        && lacking.iter().all(|note| note.severity != Severity::Missing);
    let notes =
        list("not copied", lacking.iter().copied()) + &list("warnings", warnings.iter().copied());
    remark(args.json, &notes)?;
    if !before.without.offsets && may_lack_output(before, &forced) {
        let groups = groups_of(session, members);
        if !groups.as_ref().is_ok_and(Vec::is_empty) {
            let groups =
                groups.map_or("Groups".into(), |all| named("group", all.iter().map(|id| &**id)));
            let why = "may continue after input whose output is missing, since a copy was behind. \
                       `sordini group reset` rewinds them";
            remark(args.json, &format!("{groups} {why}.\n"))?;
        }
    }
    if args.json {
        let topics = Value::from_iter(stopped.iter().map(|topic| json::topic(name, topic)));
        print(&json_text(json!({
            "executed": true, "plan": planned(plan), "topics": topics, "pause_ms": pause_ms,
            "has_final_offsets": is_clean && has_offsets,
        })))?;
    } else if is_clean && has_offsets && !status.without.offsets {
        let has_doubts = last.not_copied.iter().any(|note| note.kind == "group");
        let rest = if has_doubts { ", except as `sordini mirror describe` notes" } else { "" };
        print(&format!("the groups' offsets are copied{rest}\n"))?;
    }
    let late = match groups.is_empty() {
        true => "the last copy of the groups' offsets is not complete".into(),
        false => format!("the offsets of {} are not copied", named("group", &groups)),
    };
    let late = format!("{late}. That is retried; see `sordini mirror describe {name}`");
    Ok((is_clean && !has_offsets).then_some(late))
}

/// Whether group offsets may be newer than the records of some copy.
fn may_lack_output(before: &MirrorStatus, forced: &[&TopicStatus]) -> bool {
    let was_behind = |topic: &TopicStatus| {
        topic.phase.is_copy() && (topic.is_first_copy || topic.state() != "mirroring")
    };
    let mut finals = forced.iter().flat_map(|topic| &topic.finals);
    finals.any(|last| last.source_end.is_none_or(|end| end > last.end))
        || !forced.is_empty() && (before.missing_topics > 0 || before.topics.iter().any(was_behind))
}

/// The consumer groups that may have offsets in these topics.
fn groups_of(session: &mut Session, topics: &BTreeSet<String>) -> Result<Vec<Str>> {
    let listed = list_available(&mut session.cluster, GROUPS_WAIT)?;
    ensure!(listed.missing.is_empty(), "a coordinator is unavailable");
    let groups = listed.found.into_iter().filter(|(_, group)| group.protocol_type != SHARE);
    let groups = BTreeSet::from_iter(groups.map(|(_, group)| group.group_id));
    let mut all = group_offsets::committed(&mut session.cluster, groups, GROUPS_WAIT)?;
    all.retain(|_, offsets| {
        !offsets.as_ref().is_ok_and(|all| all.keys().all(|(topic, _)| !topics.contains(&**topic)))
    });
    Ok(all.into_keys().collect())
}

/// What a forced cut-over may have lost or torn in each partition.
fn losses(forced: &[&TopicStatus]) -> String {
    let row = |topic: &str, index: usize, last: &Final| {
        let missing = last.source_end.map(|end| end.saturating_sub(last.end));
        vec![
            format!("{topic}-{index}"),
            last.end.to_string(),
            missing.map_or("unknown".into(), |offsets| offsets.to_string()),
            format!("the last {}", seconds(last.lag_ms)),
            match last.aborted {
                0 => "-".into(),
                aborted => format!("{aborted}, from offset {}", last.stable),
            },
        ]
    };
    let rows = forced.iter().flat_map(|topic| {
        topic.finals.iter().enumerate().map(|(index, last)| row(&topic.topic, index, last))
    });
    let rows = Vec::from_iter(rows);
    if rows.is_empty() {
        return String::new();
    }
    let headings =
        ["partition", "ends at", "offsets missing", "may also lack", "transactions aborted"];
    format!(
        "{}Missing offsets are as of the last fetch; the source may have taken more since.\n\
         A transaction from that time may be torn: committed in some partitions, and aborted or \
         missing in others.\nGroups may repeat what they had consumed since the last copy of their \
         offsets.\n",
        table(&headings, &rows)
    )
}
