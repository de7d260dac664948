//! Aims the faults of a drawn scenario at moments that its workloads and settings can reach.
//!
//! The draws choose roles, triggers and marks without looking at the rest of the scenario, so many
//! faults would wait for ever. This pass replaces those aims, and lets a fault whose moment still
//! does not come strike anyway. It also draws the checks and settings that reach code which
//! workloads do not, and that leave the course of a run as it is.

use super::draft::{Draft, Keys, keys, set};
use super::shape::DESTRUCTIVE;
use super::stream::Stream;
use crate::chance::Chance;
use crate::check::{AGREE, DUMPS, RECORDINGS};
use crate::fault::target::Trigger;
use toml::{Table, Value};

/// Something in a scenario.
#[derive(Clone, Copy)]
pub(super) enum Need {
    /// One of these workloads or faults.
    Kind(&'static [&'static str]),
    /// This key, among the settings or in a workload.
    Key(&'static str),
    /// The same with a value that passes a test.
    Is(&'static str, fn(&Value) -> bool),
    Not(&'static Need),
    /// One of these.
    Any(&'static [Need]),
}
use Need::{Any, Is, Key, Kind, Not};

impl Need {
    pub fn is_met(self, draft: &Draft) -> bool {
        match self {
            Kind(kinds) => draft.has(kinds),
            Key(key) => draft.sets(key),
            Is(key, test) => draft.values(key).any(test),
            Not(need) => !need.is_met(draft),
            Any(needs) => needs.iter().any(|need| need.is_met(draft)),
        }
    }
}

const CLUSTER: Need = Key("cluster");
const BALANCER: Need = Key("balance.interval.ms");
const TINY: Need = Is("size", |size| size.as_str() == Some("tiny"));
pub(super) const WORKERS: Need = Is("check_ns_max", |ns| ns.as_integer() == Some(1));
pub(super) const SOLE_REPLICAS: Need = Is("replicas", |count| count.as_integer() == Some(1));
const ALL_LOCAL: Need = Is("local", |local| local.as_str() == Some("all"));
const LARGE_SEGMENTS: Need = Is("segment", |bytes| bytes.as_integer() == Some(100_000));
const DAMAGE: Need = Kind(DESTRUCTIVE);
const NO_SPACE: Need = Kind(&["disk_full", "no_inodes"]);
const TABLES: Need = Kind(&["tables"]);
const TRANSACTIONS: Need =
    Kind(&["exactly_once", "new_topics", "old_epochs", "pipelined", "tables", "transactions"]);
const GROUPS: Need = Kind(&[
    "consumer_groups",
    "exactly_once",
    "groups",
    "new_topics",
    "resubscribe",
    "share",
    "streams",
]);
const DELETED_TOPICS: Need = Kind(&["new_topics", "recreate", "topics"]);
const DELETED_REPLICAS: Need = Any(&[DELETED_TOPICS, Kind(&["moves", "operator"])]);
const METADATA_CHANGES: Need = Any(&[
    DELETED_REPLICAS,
    Kind(&["access", "configs", "producer_ids", "rights", "tables", "tiering", "tokens"]),
]);
const READERS: Need = Kind(&["consume", "poll", "seek", "share", "tables", "transactions"]);
const RETENTION: Need = Any(&[
    Key("log.retention.ms"),
    Key("log.retention.bytes"),
    Key("retention"),
    Key("retention_bytes"),
    Kind(&["configs"]),
]);
const DELETIONS: Need = Any(&[RETENTION, Kind(&["delete_records", "pipelined"])]);
const POINTS: Need = Not(&Is("remote.log.recovery.points", |kept| kept.as_integer() == Some(0)));

/// Marks, and all that they need. Any run can reach the others.
const MARKS: &[(&str, &[Need])] = &[
    ("AbortedFiled", &[TRANSACTIONS, Key("aborted_filed_min")]),
    ("AbortedRebuilt", &[TRANSACTIONS, Key("aborted_filed_min"), DAMAGE]),
    ("AppendQueued", &[CLUSTER, Key("replication_bytes_max")]),
    ("BacklogFull CacheHeld GroupQueued RequestStalled", &[TINY]),
    ("BalanceBraked DiskRelieved LeaderBalanced MoveCancelled NodeDemoted NodeLost", &[BALANCER]),
    ("RackRestored ReplicaBalanced ReplicaReplaced VoteMoved", &[BALANCER]),
    ("BatchAway BatchQueued WorkersBusy", &[WORKERS]),
    ("BlockByBlock GroupLost HardStateLost MarkedFaulty OwnerLost", &[DAMAGE]),
    ("RottenTailCut StartRefused SuspicionOutlived", &[DAMAGE]),
    ("ChangeResumed DirRemoved PieceOutlived RemovalResumed ReplicaDeleted", &[DELETED_REPLICAS]),
    ("ChunkDeleted", &[Any(&[POINTS, DELETIONS])]),
    ("ChunkUploaded", &[Kind(&["tiering"])]),
    ("ClockDoubted", &[Kind(&["clock_step"])]),
    ("CutTaken", &[POINTS]),
    ("DeadLettersSent", &[Is("dead_letters", |flag| flag.as_bool() == Some(true))]),
    ("Deposed Elected LeaderResigned LogRested LogTruncated LogWoken", &[CLUSTER]),
    ("StateGiven TransferTimedOut", &[CLUSTER]),
    ("DirectWriteBegun HeldForJournal StraightUnderLoad WentStraight", &[TINY]),
    ("GroupRefused ReadOnly SegmentRefused WriteRefused", &[NO_SPACE]),
    ("Mended", &[CLUSTER, DAMAGE]),
    ("MessageAstray", &[Key("messages_astray"), Any(&[TRANSACTIONS, Kind(&["share"])])]),
    ("Recompressed", &[Kind(&["configs"])]),
    ("SegmentsExpired", &[RETENTION]),
    ("SegmentsOffloaded", &[Not(&ALL_LOCAL), Not(&LARGE_SEGMENTS)]),
    ("ShareWriteSent", &[Kind(&["share"])]),
    (
        "StartRaised",
        &[Kind(&["tiering"]), Any(&[Kind(&["delete_records"]), Key("log.retention.ms")])],
    ),
    ("UncleanlyElected", &[Kind(&["unclean"])]),
    ("WorkOutdated", &[WORKERS, Kind(&["configs", "tiering"])]),
    ("WorkOutlived", &[WORKERS, DELETED_REPLICAS]),
    ("ZombieFenced", &[Kind(&["old_epochs", "zombie"])]),
];

/// Marks that recur in most runs with what they need.
const RECURRING: &[&str] = &[
    "BatchAway",
    "CacheHeld",
    "Checkpointed",
    "ChunkUploaded",
    "Deposed",
    "Elected",
    "RingWrapped",
    "SegmentDropped",
    "SegmentSynced",
    "ShareWriteSent",
];

struct Reach<'a> {
    draft: &'a Draft,
    span_ms: u64,
}

/// Corrects the aims of a draft's faults.
pub(super) fn aim(seed: u64, draft: &mut Draft) {
    let chance = &mut Stream::Aims.of(seed);
    let span_ms = draft.head.text("span").and_then(ms).unwrap_or(0);
    let reach = Reach { draft: &*draft, span_ms };
    let faults = draft.faults.iter().map(|fault| reach.corrected(chance, fault)).collect();
    draft.faults = faults;
    widen(&mut Stream::Checks.of(seed), draft);
}

fn widen(chance: &mut Chance, draft: &mut Draft) {
    let has_secrets = draft.has(&["login", "tokens"]);
    for (check, one_in) in [(AGREE, 5), (DUMPS, 4), (RECORDINGS, if has_secrets { 6 } else { 20 })]
    {
        draft.checks.extend(chance.odds(1, one_in).then(|| keys!(kind = check)));
    }
    if draft.has(&["rights"]) && chance.odds(1, 2) {
        let strangers = draft.loads.iter_mut().filter(|load| load.text("kind") == Some("stranger"));
        strangers.for_each(|load| set!(load, mapped = true));
    }
}

/// A time in whole seconds or milliseconds, as the draws write it.
fn ms(time: &str) -> Option<u64> {
    match time.strip_suffix("ms") {
        Some(ms) => ms.parse().ok(),
        None => time.strip_suffix('s')?.parse().ok().map(|seconds: u64| seconds * 1000),
    }
}

impl Reach<'_> {
    /// A range that reaches the end of the span leaves its last strikes no time to wait.
    fn earlier(&self, when: &str) -> Option<String> {
        let (from, to) = when.split_once("..")?;
        let (from, to) = (ms(from)?, ms(to)?);
        (to + 1000 >= self.span_ms && 2 * from < self.span_ms && from + 2 < to)
            .then(|| format!("{from}ms..{}ms", to.min(from.midpoint(self.span_ms) + 1)))
    }

    fn has(&self, need: Need) -> bool {
        need.is_met(self.draft)
    }

    fn has_mark(&self, mark: &str) -> bool {
        let row = MARKS.iter().find(|(names, _)| names.split(' ').any(|name| name == mark));
        row.is_none_or(|(_, needs)| needs.iter().all(|need| self.has(*need)))
    }

    fn has_role(&self, role: &str) -> bool {
        match role {
            "coordinator" => self.has(GROUPS) || self.has(TRANSACTIONS),
            "follower" => self.has(CLUSTER) && !self.has(SOLE_REPLICAS),
            _ => true,
        }
    }

    fn has_trigger(&self, role: &str, trigger: &str) -> bool {
        match trigger {
            "uncommitted" => role != "controller" || self.has(METADATA_CHANGES),
            "marker" => !matches!(role, "controller" | "coordinator") && self.has(TRANSACTIONS),
            "worker" => self.has(WORKERS) || self.has(TABLES),
            _ => self.has(TINY) && self.has(READERS),
        }
    }

    fn corrected(&self, chance: &mut Chance, fault: &Table) -> Table {
        let role =
            fault.text("where").map(|role| if self.has_role(role) { role } else { "leader" });
        let trigger = fault.text("while").and_then(|drawn| {
            let is_there = |trigger: &&str| self.has_trigger(role.unwrap_or("any"), trigger);
            let others: Vec<&str> = Trigger::NAMES.iter().copied().filter(is_there).collect();
            Some(drawn).filter(is_there).or_else(|| others.get(chance.index(others.len())).copied())
        });
        let marks = fault.text("on").map(|drawn| {
            let is_there = |mark: &&str| self.has_mark(mark);
            let mut marks: Vec<&str> = drawn.split(' ').filter(is_there).collect();
            if marks.is_empty() {
                let others: Vec<&str> = RECURRING.iter().copied().filter(is_there).collect();
                marks.push(*chance.pick(&others));
            }
            marks.join(" ")
        });
        let waits = trigger.is_some() || marks.is_some();
        let when = fault.text("when").filter(|_| waits).and_then(|when| self.earlier(when));
        // Each strike needs a moment of its own.
        let is_scarce = |marks: &String| !marks.split(' ').any(|mark| RECURRING.contains(&mark));
        let is_once =
            marks.as_ref().is_some_and(is_scarce) && matches!(fault.number("times"), Some(2 | 3));
        let mut aimed = fault.clone();
        aimed.remove("while");
        if is_once {
            aimed.remove("times");
        }
        let (when, marks) = (when.as_deref(), marks.as_deref());
        for (key, value) in [("when", when), ("where", role), ("while", trigger), ("on", marks)] {
            if let Some(value) = value {
                set!(aimed, [key] = value);
            }
        }
        // The checks of a fault that never ends rely on its target.
        let has_role = role.is_some_and(|role| role != "any" && !role.starts_with("node "));
        if waits || has_role && fault.text("mend") != Some("never") {
            set!(aimed, anyway = true);
        }
        aimed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::marks::MarkSet;

    fn corrected(fragment: &str) -> Table {
        let head: Table = fragment.parse().unwrap();
        let row = |key: &str| head.get(key).and_then(|rows| rows[0].as_table().cloned());
        let (loads, faults) = (Vec::from_iter(row("load")), Vec::from_iter(row("fault")));
        let mut draft = Draft { head, loads, faults, ..Draft::default() };
        aim(0, &mut draft);
        draft.faults.remove(0)
    }

    fn aimed(loads: &str, aims: &str) -> [Option<String>; 4] {
        let fault = corrected(&format!("cluster = true\n{loads}[[fault]]\n{aims}"));
        let show = |value: &Value| value.to_string().replace('"', "");
        ["where", "while", "on", "anyway"].map(|key| fault.get(key).map(show))
    }

    #[test]
    fn only_unreachable_aims_are_replaced() {
        let transactions = "[[load]]\nkind = \"transactions\"\n";
        let marker = "where = \"leader\"\nwhile = \"marker\"\n";
        assert_eq!(aimed(transactions, marker)[1].as_deref(), Some("marker"));
        assert_eq!(aimed("", marker)[1].as_deref(), Some("uncommitted"));
        let coordinator = "where = \"coordinator\"\n";
        assert_eq!(aimed(transactions, coordinator)[0].as_deref(), Some("coordinator"));
        assert_eq!(
            aimed("", coordinator),
            [Some("leader".into()), None, None, Some("true".into())]
        );
        let [.., marks, anyway] = aimed("", "on = \"Mended Elected ReadOnly\"\n");
        assert_eq!((marks.as_deref(), anyway.as_deref()), (Some("Elected"), Some("true")));
        let marks = aimed("", "on = \"Mended\"\n")[2].clone().expect("it still waits");
        assert!(RECURRING.contains(&marks.as_str()), "{marks}");
    }

    #[test]
    fn a_strike_that_waits_is_due_early_unless_it_is_meant_to_be_late() {
        let when = |when: &str, aim_key: &str| {
            let fault =
                corrected(&format!("span = \"4s\"\n[[fault]]\nwhen = \"{when}\"\n{aim_key}"));
            fault.text("when").map(str::to_owned)
        };
        let mark = "on = \"Checkpointed\"\n";
        assert_eq!(when("500ms..4s", mark).as_deref(), Some("500ms..2251ms"));
        assert_eq!(when("500ms..4s", "").as_deref(), Some("500ms..4s"));
        assert_eq!(when("3300ms..4s", mark).as_deref(), Some("3300ms..4s"));
    }

    #[test]
    fn the_tables_name_marks() {
        for names in MARKS.iter().map(|(names, _)| names).chain(RECURRING) {
            assert!(MarkSet::parse(names).is_some(), "{names}");
        }
    }
}
