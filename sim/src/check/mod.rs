//! What must hold of every run. One file for each, one row in [`CHECKS`]. Checks read the ledger and what a reader
//! found, never the broker.
//!
//! The numbers are those of the design's list. Each takes time linear in the history. Besides these, what clients
//! see is held against the ledger while they see it, and the run itself fails when something panics, ends itself without a
//! reason, sends what cannot be read, or does not converge.
//!
//! Faults excuse much. A check counts how often it judged and how often it looked away ([`Looks`]),
//! so that one that has gone blind is seen: a hunt ends with those that looked away more often.

mod acked_durability;
mod agreement;
mod compaction;
mod consumer_view;
mod dense_offsets;
mod groups;
mod idempotence;
mod image_kept;
mod leader_epochs;
mod metadata_linearizable;
mod no_invention;
mod over_budget;
mod recovery_idempotent;
mod replicas_equal;
mod resources;
mod retention;

use crate::failure::Failure;
use crate::heap::{Nanos, SECOND};
use crate::ledger::{Ledger, Sent, Views};
use crate::scenario::{BadInput, EXCLUSIONS, Params, Runs};
use std::collections::BTreeMap;

/// A check.
pub struct Check {
    /// Its number in the design's list.
    pub number: u32,
    /// Its name.
    pub name: &'static str,
    /// What it demands, in one line.
    pub demands: &'static str,
    /// The check itself; `Err` says what it found.
    pub check: fn(&Ledger, &Views, &mut Looks) -> Result<(), String>,
}

/// How often a check looked at something.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Looks {
    /// And judged it.
    pub judged: u64,
    /// And looked away, since something excuses whatever there may be.
    pub excused: u64,
}

impl Looks {
    /// It judges.
    pub fn judge(&mut self) {
        self.judged += 1;
    }

    /// It looks away if something is excused; the same word back.
    pub fn excuses(&mut self, is_excused: bool) -> bool {
        self.excused += u64::from(is_excused);
        self.judged += u64::from(!is_excused);
        is_excused
    }

    /// Adds those of another run.
    pub fn add(&mut self, other: Looks) {
        self.judged += other.judged;
        self.excused += other.excused;
    }
}

/// The looks of all checks, by name.
pub type AllLooks = BTreeMap<&'static str, Looks>;

/// Every check, by number.
pub const CHECKS: &[Check] = &[
    acked_durability::ROW,
    image_kept::ROW,
    agreement::ROW,
    replicas_equal::ROW,
    dense_offsets::ROW,
    no_invention::ROW,
    idempotence::ROW,
    groups::ROW,
    compaction::ROW,
    retention::ROW,
    metadata_linearizable::ROW,
    leader_epochs::ROW,
    consumer_view::ROW,
    recovery_idempotent::ROW,
    resources::ROW,
    over_budget::ROW,
];

/// What a run fails by besides, while it runs: name, and what is demanded. They have no file: whoever sees it says so.
pub const OF_THE_RUN: &[(&str, &str)] = &[
    ("no_panic", "no code of the broker panics"),
    ("never_fatal", "the broker ends itself only where its disk gives it a reason"),
    ("nothing_faulty", "nothing is damaged but what a fault damaged"),
    (
        "rightly_elected",
        "who leads has durable votes, of a majority that has no more than it (of check 4)",
    ),
    ("one_leader", "an epoch of a log has one leader, ever (of check 4)"),
    ("leader_has_all", "who leads has all that was ever committed (of check 4)"),
    ("logs_match", "an epoch begins at the same offset in all logs of a partition (of check 3)"),
    ("majority_holds", "what is committed is on the disks of a majority (of check 5)"),
    ("disk_remembers", "a process knows what was durable in the one before (of check 5)"),
    ("no_conflict", "no node finds a peer's directory or messages in conflict with its own state"),
    ("wrong_disk_refused", "another node's disk is refused unchanged, and a stale copy is fenced"),
    ("served_bytes", "every served byte passes its CRC and is what was sent (of check 16)"),
    ("wire", "every frame parses with an independent codec at its version (check 19)"),
    ("legal_answers", "every answer is one that Kafka gives to what was asked (check 19)"),
    ("liveness", "the broker comes to an end of whatever it begins (check 17)"),
    ("nothing_hidden", "nobody is told of what he has no right to"),
    ("answered_in_time", "an answer that lacks nothing leaves the broker soon (of check 17)"),
    (AVAILABLE, "a healthy majority serves within a bound, though all other faults stay"),
    (ELECTIONS, "meanwhile no log has more than a few leaders"),
    (METADATA_TRUE, "and every healthy node comes to name the real leaders and ISRs"),
    (CONVERGED, "when all faults are over every operation ends within a bound (check 17)"),
    ("harness", "a run does some work, and its faults find something to harm"),
];

/// The name of the liveness check in scenarios: it has a parameter and no row, since the run itself is the check.
pub const CONVERGED: &str = "converged";

/// The name of the availability check, which has a parameter too.
pub const AVAILABLE: &str = "available";
/// The check that bounds elections meanwhile.
pub const ELECTIONS: &str = "few_elections";
/// The check that compares Metadata with the replicas afterwards.
pub const METADATA_TRUE: &str = "metadata_true";

/// Which checks a scenario wants.
#[derive(Clone, Debug)]
pub struct Wanted {
    /// By index in [`CHECKS`].
    names: Vec<bool>,
    /// How long the liveness phase may take.
    pub converged_within: Nanos,
    /// How long each operation of the availability check may take.
    pub available_within: Nanos,
}

impl Default for Wanted {
    fn default() -> Wanted {
        let names = vec![true; CHECKS.len()];
        Wanted { names, converged_within: 60 * SECOND, available_within: 20 * SECOND }
    }
}

impl Wanted {
    /// Reads the `[[check]]`s of a scenario. Without any, or with only `converged` and `available`, every check runs.
    pub fn read(root: &Params<'_>) -> Result<Wanted, BadInput> {
        let mut wanted = Wanted::default();
        let mut chosen = vec![false; CHECKS.len()];
        for params in root.tables("check")? {
            let kind = params.required("kind")?;
            if kind == CONVERGED {
                let within = params.time("within")?;
                wanted.converged_within = within.unwrap_or(wanted.converged_within);
            } else if kind == AVAILABLE {
                let within = params.time("within")?;
                wanted.available_within = within.unwrap_or(wanted.available_within);
            } else {
                let found = CHECKS.iter().position(|c| c.name == kind);
                let names = CHECKS.iter().map(|c| c.name).chain([CONVERGED, AVAILABLE]);
                let names: Vec<&str> = names.collect();
                chosen[found.ok_or_else(|| params.wrong_choice("kind", &names))?] = true;
            }
            params.finish()?;
        }
        if chosen.contains(&true) {
            wanted.names = chosen;
        }
        Ok(wanted)
    }
}

/// The checks that judged nothing in a swarm campaign, though they apply to its runs.
pub fn idle(looks: &AllLooks, only_clusters: bool) -> Vec<&'static str> {
    let applies = |runs| runs == Runs::All || only_clusters && runs == Runs::Clusters;
    let is_excluded = |name| EXCLUSIONS.iter().any(|e| applies(e.runs) && e.names.contains(&name));
    let inline = ["answered_in_time", "disk_remembers", AVAILABLE, ELECTIONS, METADATA_TRUE];
    let names = CHECKS.iter().map(|check| check.name).chain(inline);
    let is_idle = |name| looks.get(name).is_none_or(|looks: &Looks| looks.judged == 0);
    names.filter(|name| !is_excluded(*name) && is_idle(*name)).collect()
}

/// Whether anything is missing that was acknowledged before it was durable.
pub fn lost_tail(ledger: &Ledger, views: &Views) -> bool {
    let gone = |(id, sent): (_, &Sent)| {
        let view = sent.relaxed.and_then(|_| views.get(&sent.part));
        view.zip(sent.acked).is_some_and(|(view, at)| at >= view.start && view.at(at) != Some(id))
    };
    ledger.sent().any(gone)
}

/// Runs every check that is wanted; the first that fails, with what it found.
pub fn all(
    wanted: &Wanted,
    ledger: &Ledger,
    views: &Views,
    looks: &mut AllLooks,
) -> Result<(), Failure> {
    let checks = CHECKS.iter().zip(&wanted.names).filter(|(_, wanted)| **wanted);
    checks.map(|(check, _)| check).try_for_each(|check| {
        let looks = looks.entry(check.name).or_default();
        (check.check)(ledger, views, looks).map_err(|what| Failure::new(check.name, what))
    })
}

#[cfg(test)]
mod tests;
