//! How often the swarm draws each pair of features. This needs only the scenarios, and no runs.
//!
//! A feature is a workload, a fault, a tool, a setting, or something that happens to a topic. Two
//! of the last kind count only on the same topic.

use super::balancing::{AGAINST_ADMIN, AGAINST_LOSS, DRAWN_HERE, OPERATORS};
use super::draft::{Draft, Keys};
use super::draw::draft_of;
use super::reach::Need::{self, Is, Key};
use super::reach::{SOLE_REPLICAS, WORKERS};
use super::shape::{DESTRUCTIVE, EXCLUSIONS, Runs};
use crate::fault::FAULTS;
use crate::load::LOADS;
use sordini_btree::BTreeMap;
use std::fmt::Write;

/// A pair is rare if fewer than one run in so many has it.
const RARE_ONE_IN: u64 = 2000;

const ONE_NODE: &str = "one node";
const TWO_NODES: &str = "two nodes";
const ONE_REPLICA: &str = "one replica";
const LAST_EPOCHS: &str = "last leader epochs";

/// Settings, and how they are found.
const SETTINGS: &[(&str, Need)] = &[
    (TWO_NODES, Is("nodes", |count| count.as_integer() == Some(2))),
    ("five nodes", Is("nodes", |count| count.as_integer() == Some(5))),
    (ONE_REPLICA, SOLE_REPLICAS),
    ("min.insync.replicas", Key("min.insync.replicas")),
    ("follower fetching", Key("replica.selector.class")),
    ("racks", Key("racks")),
    ("disk sizes", Key("disk_bytes")),
    ("balancing", Key("balance.interval.ms")),
    ("mirror", Key("mirror_interval_ms")),
    ("relaxed flush", Key("log.flush")),
    ("authorizer", Key("authorizer.class.name")),
    ("feature level 1", Key("feature.level.max")),
    ("expiring IDs", Key("producer.id.expiration.ms")),
    ("scrubbing", Key("log.scrub.interval.ms")),
    ("recycled files", Key("recycle_ms")),
    ("validation on workers", WORKERS),
    ("high offsets", Key("first_offset")),
    ("last producer epochs", Key("first_producer_epoch")),
    (LAST_EPOCHS, Is("first_leader_epoch", |epoch| epoch.as_integer() > Some(1 << 30))),
];
const TOPOLOGIES: &[&str] = &[ONE_NODE, TWO_NODES, "five nodes"];
const OF_CLUSTERS: &[&str] = &[
    TWO_NODES,
    "five nodes",
    ONE_REPLICA,
    "min.insync.replicas",
    "follower fetching",
    "racks",
    "disk sizes",
    "balancing",
];
const TOOLS: &[&str] =
    &["tool backup", "tool backup_data", "tool bucket", "tool import", "tool restore"];

const COMPACTED: &str = "topic compacted";
const BY_TIME: &str = "topic retention.ms";
const BY_SIZE: &str = "topic retention.bytes";
const TRIMMED: &str = "topic DeleteRecords";
const TIERED: &str = "topic tiered";
const TRANSACTIONAL: &str = "topic transactional";
const SHARED: &str = "topic shared";
const OF_TOPICS: &[&str] = &[COMPACTED, BY_TIME, BY_SIZE, TRIMMED, TIERED, TRANSACTIONAL, SHARED];

const OF_ADMIN: &str = "it needs the balancer's feature level, and changes a topic's configs";
const OF_TOOLS: &str = "a tool's phase injects its own damage, and must know all that there is";
const OF_MIGRATIONS: &str = "a migration's checks need level 4, and allow no loss or expiry";

/// No feature of the first list comes with another of the second, besides [`EXCLUSIONS`].
const CONFLICTS: &[(&[&str], &[&str], &str)] = &[
    (TOPOLOGIES, TOPOLOGIES, "a run has one number of nodes"),
    (
        &[ONE_NODE, "tool backup_data"],
        OF_CLUSTERS,
        "the first has one broker, the second a cluster",
    ),
    (
        &["disk_unmounted"],
        &["operator"],
        "it may shrink the cluster before the second disk is lost",
    ),
    (TOOLS, TOOLS, "a run ends with one tool"),
    (TOOLS, DESTRUCTIVE, OF_TOOLS),
    (TOOLS, &["node_lost"], OF_TOOLS),
    (&["balancing"], &["unclean"], "its operator replaces dead nodes by hand"),
    (DRAWN_HERE, &["unclean"], "its operator replaces dead nodes by hand"),
    (&["balance_admin", "node_lost", "rack_down"], OPERATORS, "they manage the nodes themselves"),
    (&["balance_admin"], AGAINST_ADMIN, OF_ADMIN),
    (&["balance_admin"], &["feature level 1"], OF_ADMIN),
    (&["node_lost"], AGAINST_LOSS, "they create topics with a single replica"),
    (&["mirror"], TOOLS, "a backup of copies can tear a transaction, which its check forbids"),
    (&["mirror"], super::mirroring::EXCLUDED_KINDS, OF_MIGRATIONS),
    (&["mirror"], &["expiring IDs", "feature level 1", "relaxed flush"], OF_MIGRATIONS),
    (&[COMPACTED], &[TIERED], "the broker refuses to tier a compacted topic"),
];

/// The counts of some seeds.
#[derive(Clone, Debug)]
pub struct Pairs {
    names: Vec<&'static str>,
    index: BTreeMap<&'static str, usize>,
    /// By the higher index and the lower one. The diagonal has each feature alone.
    counts: Vec<Vec<u64>>,
    runs: u64,
}

/// Two features, and how many runs have both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Pair {
    /// Their names.
    pub names: [&'static str; 2],
    /// The runs.
    pub count: u64,
    /// Why no run can have both, if that is so.
    pub impossible: Option<&'static str>,
}

impl Default for Pairs {
    fn default() -> Pairs {
        let mut names = vec![ONE_NODE];
        names.extend(SETTINGS.iter().map(|(name, _)| name).chain(OF_TOPICS).chain(TOOLS));
        names.extend(LOADS.iter().map(|row| row.name).chain(FAULTS.iter().map(|row| row.name)));
        let index = names.iter().copied().zip(0..).collect();
        let counts = (1..=names.len()).map(|len| vec![0; len]).collect();
        Pairs { names, index, counts, runs: 0 }
    }
}

impl Pairs {
    /// Counts the scenario of a seed.
    pub fn add(&mut self, seed: u64) {
        self.add_draft(&draft_of(seed));
    }

    fn add_draft(&mut self, draft: &Draft) {
        let mut names: Vec<&str> = draft.kinds().collect();
        names.extend((!draft.head.is_true("cluster")).then_some(ONE_NODE));
        names.extend(SETTINGS.iter().filter(|(_, sign)| sign.is_met(draft)).map(|(name, _)| *name));
        let is_drawn = |tool: &&str| tool.strip_prefix("tool ") == draft.head.text("tool");
        names.extend(TOOLS.iter().copied().filter(is_drawn));
        let topics = topics(draft);
        names.extend(topics.iter().flatten().copied());
        let mut found: Vec<usize> = names.iter().map(|name| self.index[*name]).collect();
        found.sort_unstable();
        found.dedup();
        let of_topics = self.index[COMPACTED]..=self.index[SHARED];
        for (n, &high) in found.iter().enumerate() {
            for &low in &found[..=n] {
                let has_both = |topic: &Vec<&str>| {
                    topic.contains(&self.names[low]) && topic.contains(&self.names[high])
                };
                let is_apart = of_topics.contains(&low)
                    && of_topics.contains(&high)
                    && !topics.iter().any(has_both);
                self.counts[high][low] += u64::from(!is_apart);
            }
        }
        self.runs += 1;
    }

    /// The names of all features.
    pub fn features(&self) -> &[&'static str] {
        &self.names
    }

    /// Every pair of two different features.
    pub fn all(&self) -> impl Iterator<Item = Pair> {
        (0..self.names.len()).flat_map(move |high| (0..high).map(move |low| self.pair(low, high)))
    }

    fn pair(&self, a: usize, b: usize) -> Pair {
        let names @ [one, other] = [self.names[a], self.names[b]];
        let impossible = conflict(one, other).or_else(|| conflict(other, one)).filter(|_| a != b);
        Pair { names, count: self.counts[a.max(b)][a.min(b)], impossible }
    }

    /// The matrix, and the impossible, rare and empty pairs: all, or those of some features.
    pub fn show(&self, only: &[String]) -> String {
        let is_wanted = |name: &str| only.is_empty() || only.iter().any(|wanted| wanted == name);
        let mut out = self.matrix(is_wanted);
        let mut pairs: Vec<Pair> =
            self.all().filter(|p| p.names.into_iter().any(is_wanted)).collect();
        let mut reasons: BTreeMap<&str, BTreeMap<&str, Vec<&str>>> = BTreeMap::new();
        for Pair { names: [a, b], impossible, .. } in &pairs {
            if let Some(why) = *impossible {
                reasons.entry(why).or_default().entry(*a).or_default().push(*b);
            }
        }
        for (why, rows) in reasons {
            let _ = writeln!(out, "\nimpossible: {why}");
            for (name, others) in rows {
                let _ = writeln!(out, "  {name} + {}", others.join(", "));
            }
        }
        let total = pairs.len();
        pairs.retain(|pair| pair.impossible.is_none());
        pairs.sort_by_key(|pair| std::cmp::Reverse(pair.count));
        let possible = pairs.len();
        pairs.retain(|pair| pair.count * RARE_ONE_IN < self.runs);
        let (empty, rare): (Vec<Pair>, Vec<Pair>) = pairs.into_iter().partition(|p| p.count == 0);
        for (heading, some) in [("rare", &rare), ("empty", &empty)] {
            if !some.is_empty() {
                let _ = writeln!(out, "\n{heading}:");
            }
            for Pair { names: [a, b], count, .. } in some {
                let _ = writeln!(out, "{count:>6}  {a} + {b}");
            }
        }
        let _ = writeln!(
            out,
            "\n{total} pairs in {} scenarios: {} impossible, {} empty, {} rare (fewer than one in \
             {RARE_ONE_IN})",
            self.runs,
            total - possible,
            empty.len(),
            rare.len()
        );
        out
    }

    fn matrix(&self, is_wanted: impl Fn(&str) -> bool) -> String {
        let mut out =
            "Scenarios with two features. A cell has the number of digits of their count, \
                       . for none, and x if they are impossible.\n\n"
                .to_owned();
        let width = self.names.iter().map(|name| name.len()).max().unwrap_or(0);
        let ruler: String = (0..self.names.len()).step_by(10).map(|n| format!("{n:<10}")).collect();
        let _ = writeln!(out, "    {:width$} {:>6}  {}", "FEATURE", "ALONE", ruler.trim_end());
        for (row, name) in self.names.iter().enumerate().filter(|(_, name)| is_wanted(name)) {
            let cell = |column| match self.pair(row, column) {
                Pair { count: 0, impossible: Some(_), .. } => 'x',
                Pair { count: 0, .. } => '.',
                Pair { count, .. } => char::from(b'1' + count.ilog10().min(8) as u8),
            };
            let cells: String = (0..self.names.len()).map(cell).collect();
            let _ = writeln!(out, "{row:>3} {name:width$} {:>6}  {cells}", self.counts[row][row]);
        }
        out
    }
}

/// Why `a` does not come with `b`. The reverse is another question.
fn conflict(a: &str, b: &str) -> Option<&'static str> {
    let own = CONFLICTS.iter().find(|(one, other, _)| one.contains(&a) && other.contains(&b));
    let excluded = || EXCLUSIONS.iter().find(|row| row.names.contains(&a) && implies(b, row.runs));
    own.map(|(.., why)| *why).or_else(|| excluded().map(|row| row.reason))
}

/// Whether every run with a feature is among these.
fn implies(name: &str, runs: Runs) -> bool {
    let is_excluded =
        |from| EXCLUSIONS.iter().any(|row| row.runs == from && row.names.contains(&name));
    match runs {
        Runs::SingleNodes => {
            [ONE_NODE, "tool backup_data"].contains(&name) || is_excluded(Runs::Clusters)
        }
        Runs::Clusters => OF_CLUSTERS.contains(&name) || is_excluded(Runs::SingleNodes),
        Runs::Destructive => DESTRUCTIVE.contains(&name),
        Runs::FewReplicas | Runs::NoSurvivor => [TWO_NODES, ONE_REPLICA].contains(&name),
        Runs::LastEpochs => name == LAST_EPOCHS,
        other => other == Runs::All,
    }
}

/// The features of the first topic, and of those that workloads create.
fn topics(draft: &Draft) -> Vec<Vec<&'static str>> {
    let loads = || draft.loads.iter();
    let has = |kind| loads().any(|load| load.text("kind") == Some(kind));
    let is_source =
        |sign: &str| loads().filter_map(|l| l.text("sources")).any(|s| s.contains(sign));
    let some = |features: &[(&'static str, bool)]| -> Vec<&'static str> {
        features.iter().filter(|(_, is_there)| *is_there).map(|(name, _)| *name).collect()
    };
    let is_tiered = has("tiering");
    let first = some(&[
        (BY_TIME, draft.broker.contains_key("log.retention.ms")),
        (BY_SIZE, draft.broker.contains_key("log.retention.bytes")),
        (TRIMMED, has("delete_records")),
        (TIERED, is_tiered),
        (SHARED, has("share")),
    ]);
    let own = loads().filter_map(|load| {
        let kind =
            load.text("kind").filter(|k| ["pipelined", "tables", "transactions"].contains(k))?;
        let (by_time, by_size) = (load.text("retention").is_some(), load.get("retention_bytes"));
        let trims = load.number("trims").map_or(kind == "pipelined", |percent| percent != 0);
        let is_shared = match kind {
            "tables" if load.number("trims").is_some() => is_source("tables-50-0-"),
            "tables" => load.text("segment") == Some("50ms") && is_source("tables-50-0"),
            _ => load.number("partitions") == Some(1) && is_source("transactions-1"),
        };
        Some(some(&[
            (COMPACTED, kind == "tables"),
            (BY_TIME, by_time),
            (BY_SIZE, by_size.is_some()),
            (TRIMMED, trims),
            (TIERED, is_tiered && kind != "tables"),
            (TRANSACTIONAL, true),
            (SHARED, is_shared),
        ]))
    });
    std::iter::once(first).chain(own).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::balancing::has_small_disks;
    use crate::scenario::draft::keys;
    use crate::scenario::mirroring::ALWAYS_MIRRORED;
    use crate::scenario::tiering::ALWAYS_TIERED;

    #[test]
    fn every_possible_pair_is_drawn_and_no_impossible_one() {
        let is_wrong = |pair: &Pair| (pair.count == 0) != pair.impossible.is_some();
        let mut pairs = Pairs::default();
        // More seeds only if a rare pair needs them, so that a change of the draws is not to blame.
        for round in 0..20 {
            (round * 5000..(round + 1) * 5000).for_each(|seed| pairs.add(seed));
            if pairs.all().all(|pair| pair.count > 0 || pair.impossible.is_some()) {
                break;
            }
        }
        let wrong: Vec<Pair> = pairs.all().filter(is_wrong).collect();
        assert!(wrong.is_empty(), "draw these together, or correct CONFLICTS: {wrong:#?}");
    }

    #[test]
    fn steady_load_meets_the_other_dimensions_and_the_ordinary_workloads_at_once() {
        let has_all = |draft: Draft| {
            ["racks", "disk_bytes", "mirror_interval_ms"].iter().all(|key| draft.sets(key))
                && ["skewed", "tiering", "produce"].iter().all(|kind| draft.has(&[*kind]))
        };
        assert!(
            (0..5000).map(|seed| draft_of(seed | ALWAYS_MIRRORED | ALWAYS_TIERED)).any(has_all)
        );
    }

    #[test]
    fn nearly_full_disks_meet_a_mirror_and_the_ordinary_workloads() {
        let has_all = |draft: Draft| has_small_disks(&draft) && draft.has(&["transactions"]);
        assert!((0..5000).map(|seed| draft_of(seed | ALWAYS_MIRRORED)).any(has_all));
    }

    #[test]
    fn features_of_topics_count_only_on_the_same_topic() {
        let count = |own: &str, names: [&str; 2]| {
            let mut pairs = Pairs::default();
            let mut draft = Draft { broker: keys!("log.retention.ms" = 1), ..Draft::default() };
            draft.load("tables", own.parse().unwrap());
            pairs.add_draft(&draft);
            pairs.all().find(|pair| pair.names == names).expect("both are features").count
        };
        assert_eq!(count("", [COMPACTED, BY_TIME]), 0);
        assert_eq!(count("", [BY_TIME, "tables"]), 1);
        assert_eq!(count("retention = \"1s\"\n", [COMPACTED, BY_TIME]), 1);
    }
}
