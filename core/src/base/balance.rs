//! What the controller tells operators about load, moves and unmet goals.
//!
//! A [`BalanceRequest`] travels in the tagged field [`BALANCE_TAG`] of DescribeQuorum, and gets the
//! controller's [`BalanceReply`] in the same field. Pausing and demoting are config changes.

mod codec;

/// The number of the tagged field, far above those that Kafka assigns.
pub const BALANCE_TAG: u32 = 21_333;

/// Defines an enum whose variants have a name, and are numbered in their order. The numbers are
/// sent and stored, so new variants go at the end.
macro_rules! named {
    ($(#[$doc:meta])* $type:ident { $($(#[$about:meta])* $variant:ident $name:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum $type {
            $($(#[$about])* $variant,)*
        }

        impl $type {
            /// All of them, in the order of their numbers.
            pub const ALL: &[$type] = &[$($type::$variant,)*];

            /// Its name in configs, metrics and JSON.
            pub fn name(self) -> &'static str {
                match self {
                    $($type::$variant => $name,)*
                }
            }
        }
    };
}

named! {
    /// The value of `balance.mode`.
    Mode {
        /// Nothing is planned. Disk limits still apply.
        Off "off",
        /// All goals are planned, and nothing is moved.
        #[default]
        Advise "advise",
        /// The goals up to [`Goal::Leaders`] are pursued.
        Repair "repair",
        /// All goals are pursued.
        Full "full",
    }
}

named! {
    /// What the balancer pursues. A move may harm no earlier goal.
    Goal {
        /// Replicas and metadata votes are on live nodes.
        #[default]
        Replication "replication",
        /// They are spread over racks.
        Racks "racks",
        /// No disk is above its limit.
        DiskSpace "disk_space",
        /// Leaders are off marked nodes, and in their topic's `leader.racks`.
        Leaders "leaders",
        /// Leader traffic and requests are even.
        LeaderLoad "leader_load",
        /// Disk fill, write traffic and replica counts are even.
        ReplicaLoad "replica_load",
    }
}

named! {
    /// Why a partition is reassigned.
    Reason {
        /// An unclean election, the growth of an internal topic, or an earlier feature level.
        #[default]
        Other "other",
        Operator "operator",
        Decommission "decommission",
        ReplicationFactor "replication_factor",
        LostNode "lost_node",
        DrainedNode "drained_node",
        RackSpread "rack_spread",
        DiskSpace "disk_space",
        LeaderRack "leader_rack",
        LeaderTraffic "leader_traffic",
        LeaderRequests "leader_requests",
        DiskFill "disk_fill",
        WriteTraffic "write_traffic",
        ReplicaCount "replica_count",
        /// The controller has withdrawn a move.
        Cancelled "cancelled",
    }
}

impl Reason {
    /// The goal, if the balancer itself begins such moves.
    pub fn goal(self) -> Option<Goal> {
        use Reason::*;
        match self {
            Other | Operator | Decommission | ReplicationFactor | Cancelled => None,
            LostNode | DrainedNode => Some(Goal::Replication),
            RackSpread => Some(Goal::Racks),
            DiskSpace => Some(Goal::DiskSpace),
            LeaderRack => Some(Goal::Leaders),
            LeaderTraffic | LeaderRequests => Some(Goal::LeaderLoad),
            DiskFill | WriteTraffic | ReplicaCount => Some(Goal::ReplicaLoad),
        }
    }
}

named! {
    /// What is wrong with a node.
    Mark {
        /// It is expected back.
        #[default]
        Unreachable "unreachable",
        /// It has been unreachable for so long that it is replaced.
        Lost "lost",
        /// Its syncs take long, or its process seldom runs.
        Slow "slow",
        /// It freezes or disappears again and again.
        Flapping "flapping",
        /// It has repeated I/O errors or corruption.
        Failing "failing",
        /// It has been slow or failing for so long that its replicas move.
        Draining "draining",
        /// An operator has set `broker.demoted`.
        Demoted "demoted",
    }
}

named! {
    /// Why a goal is not met.
    Obstacle {
        /// Every other node has a replica already, or takes none.
        #[default]
        NoNode "no_node",
        /// The nodes that could take a replica lack the disk space.
        NoSpace "no_space",
        /// Nothing can be copied without a leader.
        NoLeader "no_leader",
        /// More than a third of the nodes is affected.
        SharedCause "shared_cause",
        /// A whole rack is unreachable, hung or out of sync.
        RackDown "rack_down",
        /// Producers write faster than the accelerated copy.
        Outrun "outrun",
        /// One partition exceeds a node's share.
        Oversized "oversized",
        /// No replica is in the topic's `leader.racks`.
        NoRack "no_rack",
        /// A config forbids it.
        Disabled "disabled",
        /// By `balance=false`, or by an operator's reassignment.
        Pinned "pinned",
        /// A timer has not run out.
        Waiting "waiting",
        /// A node has not reported its load.
        NoReport "no_report",
        /// A node is down or catching up, or was a short time ago.
        Unsettled "unsettled",
        /// The bytes that may be copied in a day are used up.
        Budget "budget",
        /// No permitted move would help.
        NoGain "no_gain",
        /// A copy makes no progress, and no throttle explains that.
        Stalled "stalled",
        /// A copy cannot pass corrupt records of its leader.
        Corrupt "corrupt",
        /// A replica on a running node is not in the ISR.
        Lagging "lagging",
        /// The mode or a pause forbids a repair that is due.
        Suspended "suspended",
        /// A partition has a leader, but no majority that can store the next step of its move.
        NoQuorum "no_quorum",
    }
}

impl Obstacle {
    /// Whether it stays until an operator acts. Of their own choices, only one that holds up a
    /// repair counts.
    pub fn needs_operator(self) -> bool {
        use Obstacle::*;
        self <= NoRack || matches!(self, Stalled | Corrupt | Suspended | NoQuorum)
    }
}

/// An operator's question.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BalanceRequest {
    Status,
    History,
    /// Begins a plan. It changes nothing.
    Explain(WhatIf),
    /// Asks for the plan of a [`BalanceReply::Working`].
    Poll {
        job: u64,
    },
}

/// The controller's response.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BalanceReply {
    Status(BalanceStatus),
    /// Oldest first.
    History(Vec<Event>),
    Plan(Plan),
    /// The plan is not ready. So many of its steps are done.
    Working {
        job: u64,
        done: u64,
        total: u64,
    },
}

/// The cluster to plan for. The default is the cluster as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct WhatIf {
    /// Nodes that are decommissioned.
    pub without: Vec<i32>,
    /// The racks of empty nodes that join, with the median disk size and the next IDs. An empty
    /// name is the rack with the fewest nodes, if there are racks.
    pub add: Vec<String>,
    /// Whether to plan all goals, whatever the mode.
    pub all_goals: bool,
    /// Whether to even out the counts of replicas and preferred leaders, instead of the load.
    pub by_count: bool,
    /// Whether to list up to [`Plan::LONG_MOVES_MAX`] moves.
    pub is_long: bool,
}

impl WhatIf {
    /// The most nodes in `add`.
    pub const ADDED_MAX: usize = 100;
}

/// The balancer as of its last plan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BalanceStatus {
    pub controller: i32,
    pub mode: Mode,
    pub is_paused: bool,
    /// `balance.disk.max.percent`.
    pub disk_max_percent: u64,
    pub nodes: Vec<NodeLoad>,
    /// Reassignments in progress, whoever began them.
    pub running: u64,
    /// Moves that wait for their turn, or are only advised.
    pub planned: u64,
    pub blocked: Vec<Blocked>,
    /// The moves that the balancer of this process has begun.
    pub moves_begun: Vec<(Reason, u64)>,
    /// The bytes that those copy.
    pub bytes_begun: u64,
}

/// One node. Its load is that of the layout after all running moves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeLoad {
    pub node: i32,
    /// Empty if it has none.
    pub rack: String,
    pub is_up: bool,
    /// Whether it votes on the metadata.
    pub is_voter: bool,
    /// Without a current report, its disk and its latencies are unknown.
    pub has_report: bool,
    pub marks: Vec<NodeMark>,
    /// The size of its file system, or 0 if that is unknown.
    pub disk_bytes: u64,
    /// The used part of that.
    pub used_bytes: u64,
    /// The local bytes of its replicas.
    pub stored_bytes: u64,
    pub replicas: u64,
    /// The partitions of which it is the first replica that may lead.
    pub leaders: u64,
    /// Bytes per second that those take from producers and give to consumers.
    pub leader_rate: u64,
    /// Their batches and fetches per second.
    pub request_rate: u64,
    /// Bytes per second that all its replicas write, in the long average.
    pub write_rate: u64,
    /// Its median journal sync in microseconds, or 0 if it has had none.
    pub sync_us: u64,
    /// The share of the time for which its process did not run when it should have.
    pub paused_percent: u64,
}

/// A [`Mark`] on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeMark {
    pub mark: Mark,
    /// False if the mode, a pause or a brake keeps the controller from acting on it.
    pub is_in_effect: bool,
    /// The cause, as a clause: "its syncs take 210 ms, and those of its peers 2 ms".
    pub detail: String,
}

/// A reassignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Move {
    pub topic: String,
    pub partition: i32,
    /// The replicas before and after, the preferred leader first.
    pub from: Vec<i32>,
    pub to: Vec<i32>,
    pub reason: Reason,
    /// What is still to be copied; 0 for a change of the leader.
    pub bytes: u64,
    /// How long that takes at the throttled rate.
    pub duration_ms: u64,
    /// The cause, as a clause: "node 2 is 86 % full; then 74 %".
    pub detail: String,
    /// Whether it has begun, and stands still or has no leader.
    pub is_blocked: bool,
}

/// An unmet goal. Those with the same goal, obstacle and node are one entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Blocked {
    pub goal: Goal,
    pub obstacle: Obstacle,
    pub node: Option<i32>,
    /// The first partition that is affected, as `orders-7`; empty if it is about a node.
    pub partition: String,
    /// How many partitions are affected; 1 if it is about a node.
    pub count: u64,
    /// The cause, and the remedy if there is one.
    pub detail: String,
}

impl Blocked {
    /// Whether it stays until an operator acts. A pin counts where it endangers records.
    pub fn needs_operator(&self) -> bool {
        self.obstacle.needs_operator()
            || self.obstacle == Obstacle::Pinned
                && matches!(self.goal, Goal::Replication | Goal::DiskSpace)
    }
}

/// What the controller would do now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Plan {
    pub mode: Mode,
    pub is_paused: bool,
    /// Whether the controller acts on it. It does not on a what-if, or beyond its mode.
    pub is_executed: bool,
    /// The reassignments in progress; at most [`Plan::MOVES_MAX`].
    pub running: Vec<Move>,
    /// The next ones, in order; at most [`Plan::MOVES_MAX`], unless `is_long`.
    pub moves: Vec<Move>,
    /// How many more moves the plan has.
    pub omitted: u64,
    /// The bytes that all its moves copy, the omitted ones included.
    pub bytes: u64,
    pub blocked: Vec<Blocked>,
    /// The next vote on the metadata that moves: from which node, and to which.
    pub vote: Option<(i32, i32)>,
    /// The nodes before and after `moves`.
    pub before: Vec<NodeLoad>,
    pub after: Vec<NodeLoad>,
    /// Repeats [`WhatIf::is_long`]. An earlier release ignores that and [`WhatIf::by_count`].
    pub is_long: bool,
}

impl Plan {
    /// See `moves`.
    pub const MOVES_MAX: usize = 1000;
    /// The most `moves` with [`WhatIf::is_long`].
    pub const LONG_MOVES_MAX: usize = 10_000;
}

/// An entry of the history: a move, or a change of a node's marks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Event {
    /// Milliseconds since the Unix epoch.
    pub at_ms: i64,
    /// A move that began or was cancelled. Its `duration_ms` is 0.
    pub moved: Option<Move>,
    /// Otherwise the node, and what became of it: "lost: unreachable for 30 min".
    pub marked: Option<(i32, String)>,
}
