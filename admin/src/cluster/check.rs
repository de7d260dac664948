//! `sordini cluster check`: whether a cluster is healthy, or whether a node can be stopped.

mod marks;
mod racks;
mod rules;

use super::status::NAMED_MAX;
use super::status::survey::{self, Configs};
use super::visibility;
use crate::connect::BrokerArg;
use crate::output::{count, json_text, print, story, visible};
use crate::remedy::Action;
use crate::store;
use crate::store::issues::{Issue, Issues, judge};
use anyhow::{Error, Result, ensure};
use clap::Args;
use racks::Target;
use serde_json::json;
use sordini_client::host::{Instant, sleep};
use sordini_client::tls::CertificateProblem;
use std::time::Duration;

/// For the help text.
pub const EXAMPLES: &str = "\
Examples:
  sordini cluster check                          name what is down, slow, under-replicated or lost
  sordini cluster check --wait 300               wait until a restarted node has caught up
  sordini cluster check --can-stop 2 --wait 300  wait until node 2 can be stopped safely
  sordini cluster check --can-stop rack:a        whether all nodes of rack a can be stopped";

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// `sordini cluster check`
#[derive(Args, Debug)]
pub struct CheckArgs {
    /// Check instead that the metadata quorum and every partition stay writable without this node,
    /// or without all nodes of a rack
    #[arg(long, value_name = "NODE|rack:NAME")]
    can_stop: Option<Target>,
    /// With --can-stop, accept the outage of partitions that need all their replicas: those with
    /// one or two, or with min.insync.replicas equal to their replication factor
    #[arg(long, requires = "can_stop")]
    allow_unavoidable: bool,
    /// Repeat the check until it passes, for up to this long
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    wait: u32,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Runs the command. It fails if the check does.
pub fn run(args: &CheckArgs) -> Result<()> {
    let Issues { problems, warnings } = wait(args).inspect_err(|error| {
        if args.json {
            let problem = with_certificate_remedy(Issue::new("check_failed", story(error)), error);
            // The error matters more than a failed write.
            let _ = print(&as_json(&[problem], &[]));
        }
    })?;
    let (passed, failed) = match &args.can_stop {
        Some(what) => (format!("{what} can be stopped"), format!("{what} cannot be stopped")),
        None => ("the cluster is healthy".into(), "the cluster is not healthy".into()),
    };
    if !args.json {
        eprint!("{}", text("sordini: warning: ", &warnings));
    }
    let printed = print(&match (args.json, problems.is_empty()) {
        (true, _) => as_json(&problems, &warnings),
        (false, true) => format!("{passed}\n"),
        (false, false) => text("", &problems),
    });
    // A failed write must not hide the verdict.
    ensure!(problems.is_empty(), "{failed}: {}", count(problems.len() as u64, "problem"));
    Ok(printed?)
}

fn as_json(problems: &[Issue], warnings: &[Issue]) -> String {
    json_text(json!({ "ok": problems.is_empty(), "problems": problems, "warnings": warnings }))
}

/// The result of the first check that has no problems, or of the last one.
fn wait(args: &CheckArgs) -> Result<Issues> {
    let (began, wait) = (Instant::now(), Duration::from_secs(args.wait.into()));
    // Retries end with the wait, unless --timeout asks for more.
    let patience = match args.wait {
        0 => args.broker.timeout(),
        _ => wait.max(args.broker.given_timeout().unwrap_or_default()),
    };
    let mut is_announced = false;
    loop {
        let found = check(args, &args.broker.within(patience.saturating_sub(began.elapsed())));
        let is_over = began.elapsed() + POLL_INTERVAL >= wait;
        let why = match &found {
            Ok(found) if !is_over && !found.problems.is_empty() => {
                found.problems[0].message.clone()
            }
            Err(error) if !is_over && sordini_client::is_disconnected(error) => error.to_string(),
            // A script may stop the node after any exit, so a check that cannot tell goes on.
            Err(error) if !is_over && args.can_stop.is_some() => error.to_string(),
            _ => return found,
        };
        if !std::mem::replace(&mut is_announced, true) {
            eprintln!("sordini: {}; waiting for up to {} s (--wait)", visible(&why), args.wait);
        }
        sleep(POLL_INTERVAL);
    }
}

fn check(args: &CheckArgs, broker: &BrokerArg) -> Result<Issues> {
    let (mut survey, mut is_current) = match args.can_stop {
        Some(_) => survey::take_current(broker, Configs::Read)?,
        None => (survey::take(broker, Configs::Read)?, false),
    };
    let is_in_doubt = survey.controller.is_some() && !survey.counts_hidden_topics;
    let doubt = is_in_doubt.then(|| Issue::new("hidden_topics", visibility::UNKNOWN.into()));
    if let Some(target) = &args.can_stop {
        let stopped = target.nodes(&survey)?;
        let problems = rules::stop(&survey, &stopped, args.allow_unavoidable);
        let mut issues = Issues { problems, warnings: Vec::from_iter(doubt) };
        if issues.problems.is_empty() {
            // The leaderships go to the other nodes, so clients must be able to use those.
            let failures = survey.unreachable_except(&stopped);
            add_unchecked(&mut issues, &failures);
            if !failures.is_empty() && issues.problems.is_empty() {
                // Such a node may have frozen since the survey.
                (survey, is_current) = survey::take_current(broker, Configs::Read)?;
                issues.problems = rules::stop(&survey, &stopped, args.allow_unavoidable);
            }
        }
        let Issues { mut problems, mut warnings } = issues;
        if !is_current && problems.is_empty() {
            let message = format!("the controller has not confirmed the view of {}", survey.source);
            // Kafka's controller need not be a broker, and then can never be asked.
            let issues = if survey.counts_hidden_topics { &mut problems } else { &mut warnings };
            issues.push(Issue::new("unconfirmed", message));
        }
        return Ok(Issues { problems, warnings });
    }
    let mut issues = match survey.controller {
        Some(_) => {
            let mut cluster = broker.connect()?;
            let reports = cluster.with_retries(broker.timeout(), store::survey::take)?;
            let copies = reports.copies.as_ref();
            let mut issues =
                cluster.with_retries(broker.timeout(), |it| marks::survey(it, copies))?;
            add_unchecked(&mut issues, &reports.failures);
            if !reports.failures.is_empty() && rules::health(&survey).is_empty() {
                // Its peers may have missed that node meanwhile.
                survey = survey::take(broker, Configs::Read)?;
            }
            let stored = judge(&reports);
            issues.problems.extend(stored.problems);
            issues.warnings.extend(stored.warnings);
            issues
        }
        None => Issues::default(),
    };
    issues.problems.splice(..0, rules::health(&survey));
    issues.warnings.extend(rules::single_replicas(&survey));
    issues.warnings.extend(racks::majorities(&survey));
    issues.warnings.extend(doubt);
    Ok(issues)
}

/// Reports the nodes that their peers reach, and this command does not.
fn add_unchecked(issues: &mut Issues, failures: &[(i32, Error)]) {
    for (node, error) in failures {
        let what = format!("cannot be checked: {}", story(error));
        let issue = with_certificate_remedy(Issue::of_node("node_unchecked", *node, &what), error);
        // From a container or through a tunnel, a healthy node may be out of reach.
        let all = if issue.remedy.is_some() { &mut issues.problems } else { &mut issues.warnings };
        all.push(issue);
    }
}

/// Of the causes of a failed connection, only a rejected certificate tells what to do.
fn with_certificate_remedy(issue: Issue, error: &Error) -> Issue {
    let is_rejected = error.chain().any(|cause| cause.is::<CertificateProblem>());
    if is_rejected { issue.with(Action::Configure) } else { issue }
}

fn text(prefix: &str, issues: &[Issue]) -> String {
    let mut rows = rules::fold(issues);
    if let more @ 1.. = rows.len().saturating_sub(NAMED_MAX) {
        rows.splice(NAMED_MAX.., [format!("and {more} more; --json lists all")]);
    }
    rows.iter().map(|row| format!("{prefix}{}\n", visible(row))).collect()
}
