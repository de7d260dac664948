//! If the ordinary workloads run on the source, a mirror of its own copies all their topics.
//!
//! After the faults it must report lag 0, and `verify` must find no difference. The ordinary checks
//! then judge the first topic's copy, and again after its clients have moved there.

use super::client::Client;
use super::commands::{DIFFERENCES, findings, is_of_kind, offered};
use super::operator::admin;
use super::{Pair, Shared, Side, Tasks};
use crate::failure::Failure;
use crate::world::World;
use crate::world::command::describe;
use sordini_admin::remedy::Action;
use sordini_core::base::mirror::{Cause, MirrorStatus, TopicStatus};

pub(super) const NAME: &str = "standby";
/// All topics but those of the migration.
const PATTERN: &str = "[^m].*|m([^-].*)?";
const POLL_MS: u64 = 500;

/// The first topic of the ordinary workloads, if there is such a mirror.
pub(super) fn topic(pair: &Pair) -> Option<String> {
    Some(pair.old.as_ref()?.ledger.topics.first()?.name.clone())
}

pub(super) async fn maintain(mut client: Client<'_>) -> Result<(), Failure> {
    let Some(first) = client.with(|pair| topic(pair)) else { return Ok(()) };
    loop {
        look(&mut client, &first).await?;
    }
}

/// The mirror's status, after the commands that it calls for.
async fn look(client: &mut Client<'_>, first: &str) -> Result<MirrorStatus, Failure> {
    client.sleep(POLL_MS).await;
    let status = admin::describe(client, Side::New, NAME).await.unwrap_or_default();
    let mut lines = Vec::new();
    if status.patterns.is_empty() || status.problem.contains("lacks the credentials") {
        lines.push(format!("mirror create {NAME} {}", client.source(Side::Old)));
        lines.push(format!("mirror start {NAME} {PATTERN}"));
    }
    for one @ TopicStatus { topic, failures, .. } in &status.topics {
        match failures.first().map(|failure| failure.cause) {
            None | Some(Cause::Deleted) => {}
            Some(Cause::Overtaken) => lines.extend(offered(NAME, one, Action::SkipRecords)),
            Some(_) if topic != first => lines.extend(offered(NAME, one, Action::CopyAgain)),
            Some(_) => {
                let what = format!("{topic} has failed without a cause: {}", failures[0]);
                return Err(Failure::new("mirror_live", what));
            }
        }
    }
    for line in lines {
        client.run(Side::New, &format!("{line} --timeout 1")).await?;
    }
    Ok(status)
}

fn has_no_lag(status: &MirrorStatus, topic: &str) -> bool {
    let mut all = status.topics.iter();
    all.any(|one| one.topic == topic && one.failures.is_empty() && one.lag_ms == Some(0))
}

async fn catch_up(mut client: Client<'_>, first: &str) -> Result<(), Failure> {
    // Until then, a report may be older than the clients' last requests.
    let fresh_at = client.with(|pair| pair.after_ms(3 * pair.interval_ms()));
    loop {
        let is_fresh = client.pair().now >= fresh_at;
        let status = look(&mut client, first).await?;
        if is_fresh && has_no_lag(&status, first) {
            return Ok(());
        }
        client.pair().awaited = format!("lag 0 of {first}: {status:?}");
    }
}

async fn verify_and_stop(mut client: Client<'_>, first: &str) -> Result<(), Failure> {
    let status = look(&mut client, first).await?;
    let line =
        format!("mirror verify {NAME} {} --full --json --timeout 2", client.source(Side::Old));
    let exit = client.run_until(Side::New, &line, |exit| !exit.stdout.is_empty()).await?;
    for problem in findings(&exit, "problem").unwrap_or_default() {
        let partitions = problem["subjects"].as_array().into_iter().flatten();
        let mut topics = partitions.filter_map(|name| Some(name.as_str()?.rsplit_once('-')?.0));
        if is_of_kind(&problem, &DIFFERENCES) && topics.any(|topic| has_no_lag(&status, topic)) {
            return Err(Failure::new("mirror_equal", describe(&line, &exit)));
        }
    }
    let line = format!("mirror stop {NAME} {first} --yes");
    client.run_until(Side::New, &line, |exit| exit.code != 1).await.map(drop)
}

impl World {
    /// Runs in a fork of the converged world, since the source is audited with its clients too.
    pub(crate) fn check_standby(&mut self) -> Result<(), Failure> {
        let is_source = self.pair.as_ref().is_some_and(|pair| pair.first == Side::Old);
        let first = self.ledger.topics.first().filter(|topic| is_source && topic.known);
        let Some(first) = first.map(|topic| topic.name.clone()) else { return Ok(()) };
        self.in_fork(|fork| {
            fork.lively = false;
            let (shared, first) = (Shared::default(), first.as_str());
            Tasks::one(&shared, fork, |client| catch_up(client, first))?.finish(fork)?;
            let (ledger, clients) = (fork.ledger.clone(), fork.clients.clone());
            // The ledger does not know which configs each cluster keeps for itself.
            let can_move = ledger.configs.touched().next().is_none();
            if can_move {
                fork.on_second_cluster(|copy| copy.adopt_ledger(ledger))?;
            }
            Tasks::one(&shared, fork, |client| verify_and_stop(client, first))?.finish(fork)?;
            if can_move {
                fork.on_second_cluster(|copy| copy.adopt_clients(clients))?;
            }
            Ok(())
        })
    }
}
