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
mod groups_converge;
mod idempotence;
mod image_kept;
mod leader_epochs;
mod metadata_linearizable;
mod no_invention;
mod over_budget;
mod reclaimed;
mod recovery_idempotent;
mod replicas_equal;
mod resources;
mod retention;
mod shares;
mod transactions;

use crate::failure::Failure;
use crate::heap::{Nanos, SECOND};
use crate::ledger::{Ledger, Sent, Views};
use crate::scenario::{BadInput, EXCLUSIONS, Params, Runs};
use sordini_btree::BTreeMap;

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
    transactions::ROW,
    groups::ROW,
    groups_converge::ROW,
    compaction::ROW,
    retention::ROW,
    metadata_linearizable::ROW,
    leader_epochs::ROW,
    consumer_view::ROW,
    recovery_idempotent::ROW,
    resources::ROW,
    over_budget::ROW,
    reclaimed::ROW,
    shares::ROW,
];

/// What a run fails by besides, while it runs: name, and what is demanded. They have no file: whoever sees it says so.
pub const OF_THE_RUN: &[(&str, &str)] = &[
    ("no_panic", "the broker never panics"),
    ("never_fatal", "the broker exits only after a disk fault, and names that fault"),
    ("others_files_kept", "foreign files survive, and hard links keep their bytes"),
    ("nothing_faulty", "only data that a fault damaged is reported as corrupt"),
    (
        "rightly_elected",
        "a leader has durable votes from a majority whose logs are not ahead of its own",
    ),
    ("one_leader", "one leader per partition and epoch, and a deposed coordinator serves no reads"),
    ("leader_has_all", "leader completeness: a leader has every committed record"),
    ("logs_match", "log matching: an epoch starts at the same offset on all replicas"),
    ("majority_holds", "committed records are durable on a majority of replicas"),
    (COPIES, "an acks=all write is on min.insync.replicas disks when it is acknowledged"),
    (QUORUMS, "the quorums of successive replica sets intersect"),
    (SURVIVOR, "an unclean election chooses the longest log among the running voters"),
    (INDEXES, "index files obey their interval and size limit, and each entry is right"),
    (REPORTED, "an idle journal is sealed, and recovery reports a corrupt commit batch"),
    (CAUSED, "fencing, eviction and storage errors occur only while the simulator knows a cause"),
    (ACCESS, "logins, session lifetimes, ACLs and quotas are enforced as they were set"),
    (AUDITED, "each committed administrative change has one audit event, written before it"),
    ("disk_remembers", "durable state survives a restart"),
    ("no_conflict", "no node finds a peer's directory or messages in conflict with its own state"),
    ("wrong_disk_refused", "another node's disk is rejected unchanged, and a stale copy is fenced"),
    (COSTS, "reads, writes, messages, idle work and queues stay within the bounds of `--cost`"),
    (
        "inspection_true",
        "`check` finds no damage on an intact disk, and paged metrics are complete",
    ),
    (AGREE, "invalid requests get Kafka's error and change nothing; filters and versions agree"),
    (DUMPS, "`dump` shows the batches of an intact file, and a flipped bit"),
    (RECORDINGS, "a recording of a process replays to the same effects, and has no secrets"),
    ("levels_kept", "a node is sent and stores nothing above its feature level"),
    ("stops_in_turn", "the stop lease has one holder, who leaves every log a working majority"),
    ("kafka_loads", "Kafka's rules for loading groups accept every record in __consumer_offsets"),
    ("cordon_obeyed", "a node that is cordoned or being decommissioned gets no new replica"),
    ("mirror_equal", "a copy has its source's record at each offset, and no other"),
    ("mirror_groups", "a group that moves to a copy neither skips nor repeats a record"),
    ("mirror_live", "a copy catches up or shows its true failure; a cut-over ends or is undone"),
    (HEALS, "a lost node's replicas are replaced in time, whoever is the controller"),
    ("repair_explained", "a missing replica or a full disk is repaired, or has a working remedy"),
    ("votes_placed", "metadata votes end on live nodes, and spread over racks"),
    ("leaders_leave", "slow, flapping and demoted nodes hand over their leaderships"),
    ("balance_settles", "under constant load, moves end and no layout recurs"),
    ("balance_reaches", "in the end, no permitted move would clearly help a violated goal"),
    ("balance_harmless", "no automatic move overfills a disk or needlessly shares a rack"),
    ("balance_calm", "an automatic move has a true cause, and obeys modes, pins, rests and brakes"),
    ("explain_true", "the move that the controller announces begins, and its disk figures hold"),
    ("served_bytes", "fetched records pass their CRC and equal what was produced"),
    ("wire", "an independent codec can decode every response"),
    ("legal_answers", "every response is one that Kafka could give, and all nodes agree at rest"),
    (ORDERED, "a response is never older than the one before it on its connection"),
    ("liveness", "every operation that the broker starts completes"),
    ("nothing_hidden", "responses reveal nothing that the ACLs deny"),
    ("answered_in_time", "a response that is ready is sent promptly"),
    (ADVANCES, "no partition or member is passed over, and after the faults no one waits long"),
    (REMEDIED, "the runbook's remedy for a fault that stays makes the cluster whole again"),
    ("statements_true", "commands tell the truth, report each loss, and name a remedy for a stall"),
    (AVAILABLE, "a healthy majority serves in time while the other faults persist"),
    (ELECTIONS, "leadership stays stable during the availability check"),
    (METADATA_TRUE, "every healthy node eventually reports the actual leaders and ISRs"),
    (CONVERGED, "after all faults end, every operation completes in time"),
    (RESTORED, "a restore or import has what was committed, no more, and harms no other file"),
    (TIERS, "manifests are dense, their objects exist, no others leak, and disks are emptied"),
    (KEPT, "no deletion in the object store removes the last copy of a record that must stay"),
    (REPLAYS, "consumers of offloaded records advance at any pace, and are downloaded once"),
    ("harness", "the run acknowledges some work, and its faults have a target"),
];

/// The name of the liveness check in scenarios: it has a parameter and no row, since the run itself is the check.
pub const CONVERGED: &str = "converged";

/// The check of progress.
pub const ADVANCES: &str = "advances";
/// The check of an operator's remedies.
pub const REMEDIED: &str = "remedy_works";

/// The name of the availability check, which has a parameter too.
pub const AVAILABLE: &str = "available";
/// The check that bounds elections meanwhile.
pub const ELECTIONS: &str = "few_elections";
/// The check that compares Metadata with the replicas afterwards.
pub const METADATA_TRUE: &str = "metadata_true";

/// The check that a connection's requests are executed in order.
pub const ORDERED: &str = "requests_ordered";
/// The check that counts the disks behind an acknowledgement.
pub const COPIES: &str = "enough_copies";
/// The check of successive replica sets.
pub const QUORUMS: &str = "quorums_intersect";
/// The check of unclean elections.
pub const SURVIVOR: &str = "best_survivor";
/// The check of offset and time index files.
pub const INDEXES: &str = "indexes_true";
/// The check that corruption of the journal is never silent.
pub const REPORTED: &str = "damage_reported";
/// The check that an error has a cause.
pub const CAUSED: &str = "errors_caused";
/// The check of the cost ledger.
pub const COSTS: &str = "costs_bounded";
/// The check of the audit log.
pub const AUDITED: &str = "changes_audited";
/// The check of authentication, authorization and quotas.
pub const ACCESS: &str = "access_enforced";

/// The check of a scenario's backup, restore or import.
pub const RESTORED: &str = "restored_whole";

/// The check of tiered storage.
pub const TIERS: &str = "tiers_whole";
/// The check of deletions in the object store.
pub const KEPT: &str = "records_kept";

/// The check of slow consumers and narrow links.
pub const REPLAYS: &str = "replays_advance";

/// The check of replaced replicas.
pub const HEALS: &str = "heals";

/// The check of invalid requests, filters and old versions.
pub const AGREE: &str = "responses_agree";
/// The check of `sordini dump`.
pub const DUMPS: &str = "dumps_true";
/// The check of `--record`.
pub const RECORDINGS: &str = "recordings_replay";
/// These run only in scenarios that name them.
const OPTIONAL: [&str; 3] = [AGREE, DUMPS, RECORDINGS];

/// Which checks a scenario wants.
#[derive(Clone, Debug)]
pub struct Wanted {
    /// By index in [`CHECKS`].
    names: Vec<bool>,
    /// How long the liveness phase may take.
    pub converged_within: Nanos,
    /// How long each operation of the availability check may take.
    pub available_within: Nanos,
    /// Whether every seed has the calm fork of `advances`.
    pub always_has_calm_fork: bool,
    /// Whether self-repair must be complete when the span ends.
    pub heals_in_span: bool,
    /// Those of [`OPTIONAL`] that it names.
    optional: Vec<String>,
}

impl Default for Wanted {
    fn default() -> Wanted {
        let names = vec![true; CHECKS.len()];
        Wanted {
            names,
            converged_within: 60 * SECOND,
            available_within: 20 * SECOND,
            always_has_calm_fork: false,
            heals_in_span: false,
            optional: Vec::new(),
        }
    }
}

impl Wanted {
    /// Whether the scenario names this optional check.
    pub(crate) fn is_named(&self, check: &str) -> bool {
        self.optional.iter().any(|name| name == check)
    }

    /// Without the other rows of [`CHECKS`].
    pub(crate) fn only(&self, name: &str) -> Wanted {
        let names = CHECKS.iter().zip(&self.names).map(|(row, wanted)| *wanted && row.name == name);
        Wanted { names: names.collect(), ..self.clone() }
    }

    /// Reads the `[[check]]`s of a scenario. Unless they name rows of [`CHECKS`], all of those run.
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
            } else if kind == ADVANCES {
                wanted.always_has_calm_fork = true;
            } else if kind == HEALS {
                wanted.heals_in_span = true;
            } else if OPTIONAL.contains(&&*kind) {
                wanted.optional.push(kind);
            } else {
                let found = CHECKS.iter().position(|c| c.name == kind);
                let others = [CONVERGED, AVAILABLE, ADVANCES, HEALS].into_iter().chain(OPTIONAL);
                let names: Vec<&str> = CHECKS.iter().map(|c| c.name).chain(others).collect();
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
    let inline =
        inline.into_iter().chain([RESTORED, COPIES, QUORUMS, INDEXES, REPORTED, TIERS, KEPT]);
    let names = CHECKS.iter().map(|check| check.name).chain(inline);
    let names = names.chain([ADVANCES, REMEDIED, COSTS, HEALS]).chain(OPTIONAL);
    let names = names.chain(["statements_true", "repair_explained", "balance_settles"]);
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
