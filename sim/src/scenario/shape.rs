//! The shape of a swarm run, and the only table of what some runs leave out.

use super::stream::Stream;
use super::{balancing, file_system, misleading, tiering};
use crate::chance::Chance;
use crate::fault::FAULTS;

/// Every seed from this one on draws a cluster; two thirds of the lower seeds do.
pub const FIRST_CLUSTER: u64 = 1 << 60;

/// Topology and size of a run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shape {
    /// Machines.
    pub nodes: u64,
    /// How many of them found the cluster.
    pub founders: u64,
    /// The default replication factor.
    pub replicas: u64,
    /// Length of the safety phase, seconds.
    pub span_s: u64,
    /// Few clients and faults: most bugs need no more, and such a run is far cheaper.
    pub is_small: bool,
    /// Whether it has random workloads and faults. Without them it gets steady load, under which
    /// each move of the balancer can be judged.
    pub has_workloads: bool,
    /// Whether faults may destroy durable bytes.
    pub is_destructive: bool,
    /// Whether leader epochs start just below 2^31.
    pub has_last_epochs: bool,
}

impl Shape {
    pub fn draw(seed: u64, chance: &mut Chance) -> Shape {
        let own = &mut Stream::Workloads.of(seed);
        if own.odds(1, 20) && seed & tiering::ALWAYS_TIERED == 0 {
            // Such runs are cheap enough for more nodes.
            let nodes = *own.pick(&[3, 4, 4, 4, 4, 5, 5, 5, 5, 5, 6, 6, 6, 6, 7, 9, 9]);
            return Shape { has_workloads: false, ..Shape::small(nodes, *own.pick(&[4, 7])) };
        }
        let is_cluster = chance.odds(2, 3) || seed >= FIRST_CLUSTER;
        let nodes = if is_cluster { *chance.pick(&[2, 3, 3, 3, 3, 3, 3, 4, 4, 5]) } else { 1 };
        let founders = nodes - u64::from(nodes > 3 && chance.odds(1, 4));
        let replicas = if chance.odds(2, 3) { founders.min(3) } else { 1 + chance.below(founders) };
        let own = &mut Stream::Founders.of(seed);
        let founders =
            if own.odds(1, 12) { founders.min(*own.pick(&[1, 1, 1, 2])) } else { founders };
        let replicas = replicas.min(founders);
        // A long run costs as much as dozens of small ones, and clusters should get most CPU time.
        // Per CPU second, long runs find a third as many planted bugs; they get a tenth of it.
        let is_small = !chance.odds(1, if is_cluster { 150 } else { 12 });
        let span_s = *chance.pick(match (is_small, is_cluster) {
            (true, _) => &[3, 3, 4, 6],
            (false, true) => &[10, 10, 10, 20],
            (false, false) => &[10, 10, 10, 20, 20, 40],
        });
        let is_destructive = chance.odds(1, 4);
        Shape { founders, replicas, is_small, is_destructive, ..Shape::small(nodes, span_s) }
    }

    /// A small run without damage, with up to three replicas.
    pub fn small(nodes: u64, span_s: u64) -> Shape {
        Shape {
            nodes,
            founders: nodes,
            replicas: nodes.min(3),
            span_s,
            is_small: true,
            has_workloads: true,
            is_destructive: false,
            has_last_epochs: false,
        }
    }

    pub fn is_cluster(&self) -> bool {
        self.nodes > 1
    }

    /// Whether a load or fault may be drawn with the others.
    pub fn allows(&self, name: &str) -> bool {
        let elsewhere = [balancing::DRAWN_HERE, misleading::DRAWN_HERE];
        self.admits(name) && !elsewhere.iter().any(|names| names.contains(&name))
    }

    /// The faults that any draw may choose from.
    pub fn faults(&self) -> Vec<&'static str> {
        let elsewhere = [file_system::DRAWN_HERE, tiering::DRAWN_HERE].concat();
        let names = FAULTS.iter().map(|row| row.name);
        names.filter(|name| self.allows(name) && !elsewhere.contains(name)).collect()
    }

    /// Whether a run of this shape may have it at all.
    pub fn admits(&self, name: &str) -> bool {
        let applies = |runs| match runs {
            Runs::All => true,
            Runs::SingleNodes => !self.is_cluster(),
            Runs::Clusters => self.is_cluster(),
            Runs::Destructive => self.is_destructive,
            Runs::FewReplicas => self.is_cluster() && self.replicas < 3,
            Runs::NoSurvivor => self.is_cluster() && (self.replicas < 2 || self.founders < 3),
            Runs::LastEpochs => self.has_last_epochs,
        };
        (self.is_destructive || !DESTRUCTIVE.contains(&name))
            && !EXCLUSIONS.iter().any(|row| applies(row.runs) && row.names.contains(&name))
    }
}

/// The runs that an exclusion applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Runs {
    /// Every run of the swarm.
    All,
    /// Runs of one node.
    SingleNodes,
    /// Runs of a cluster.
    Clusters,
    /// Runs whose faults destroy durable bytes.
    Destructive,
    /// Clusters in which a partition with records may have fewer than three replicas.
    FewReplicas,
    /// Clusters with single replicas, or with two voters of the metadata log.
    NoSurvivor,
    /// Runs whose leader epochs start just below 2^31.
    LastEpochs,
}

impl Runs {
    /// For `sim list`.
    pub fn name(self) -> &'static str {
        match self {
            Runs::All => "the swarm",
            Runs::SingleNodes => "single nodes",
            Runs::Clusters => "clusters",
            Runs::Destructive => "runs that damage disks",
            Runs::FewReplicas => "clusters with fewer than three replicas",
            Runs::NoSurvivor => "clusters with one replica or two nodes",
            Runs::LastEpochs => "runs with leader epochs near 2^31",
        }
    }
}

/// Loads, faults or checks that some runs of the swarm leave out.
#[derive(Debug)]
pub struct Exclusion {
    /// What is left out.
    pub names: &'static [&'static str],
    /// Of which runs.
    pub runs: Runs,
    /// Why. That the broker fails under it is no reason.
    pub reason: &'static str,
}

/// Faults that destroy durable bytes. Two replicas survive only the first.
pub(super) const DESTRUCTIVE: &[&str] = &[
    "disk_lost",
    "bit_rot",
    "disk_old",
    "disk_unmounted",
    "latent_error",
    "lost_write",
    "misdirected_read",
    "misdirected_write",
    "segment_missing",
    "stale_lap",
    "sync_lies",
    GARBLED_JOURNAL,
];

/// Garbage in the journal may cost a node of a cluster its disk.
pub(super) const GARBLED_JOURNAL: &str = "torn_tail with over = true";

/// Every exclusion.
pub const EXCLUSIONS: &[Exclusion] = &[
    Exclusion {
        names: &[
            "available",
            "depose",
            "disk_lost",
            "disk_old",
            "disk_swapped",
            "disk_unmounted",
            "few_elections",
            "metadata_true",
            "new_topics",
            "operator",
            "peer_link",
            "replicas_equal",
            "unclean",
        ],
        runs: Runs::SingleNodes,
        reason: "they need a second node",
    },
    Exclusion {
        names: balancing::DRAWN_HERE,
        runs: Runs::SingleNodes,
        reason: "they are work for the balancer, which needs a second node",
    },
    Exclusion {
        names: &["node_lost"],
        runs: Runs::FewReplicas,
        reason: "it waits until every log has a quorum without the node",
    },
    Exclusion {
        names: &["node_lost"],
        runs: Runs::Destructive,
        reason: "damage to another replica would leave no intact majority",
    },
    Exclusion {
        names: DESTRUCTIVE.split_at(1).0,
        runs: Runs::NoSurvivor,
        reason: "the only replica, or the quorum that could replace one, would be lost",
    },
    Exclusion {
        names: DESTRUCTIVE.split_at(1).1,
        runs: Runs::FewReplicas,
        reason: "no intact majority remains; single nodes cover damage that cannot be repaired",
    },
    Exclusion {
        names: &["unclean"],
        runs: Runs::Destructive,
        reason: "it may leave the damaged replica as the only one, which nothing can repair",
    },
    Exclusion {
        names: &["unclean"],
        runs: Runs::LastEpochs,
        reason: "each election skips thousands of leader epochs, and the protocol has no more",
    },
    Exclusion {
        names: &["over_budget"],
        runs: Runs::Clusters,
        reason: "a cluster must repair all damage, which acked_durability demands",
    },
    Exclusion {
        names: &["image_kept"],
        runs: Runs::All,
        reason: "it needs a real data directory (--image)",
    },
];
