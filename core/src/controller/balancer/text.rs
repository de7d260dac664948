//! Says why a partition moves, and why a goal is blocked.

use crate::base::balance::{Goal, Obstacle, Reason};
use crate::base::store_status::KEEPS_RECORDS;
use crate::config::balance::BalanceConfig;
use crate::metadata::NodeId;
use crate::metadata::placement::goals::{Cause, State};

/// A time in its largest unit that leaves two digits.
pub(super) fn duration(ms: u64) -> String {
    match ms {
        ..2000 => format!("{ms} ms"),
        2000..120_000 => format!("{} s", ms / 1000),
        120_000..7_200_000 => format!("{} min", ms / 60_000),
        _ => format!("{} h", ms / 3_600_000),
    }
}

pub(super) fn cause(reason: Reason, cause: Cause) -> String {
    match cause {
        Cause::Gone(node, State::Lost) => format!("node {} is lost", node.0),
        Cause::Gone(node, State::Draining) => format!("node {} is slow or failing", node.0),
        Cause::Gone(node, _) => format!("node {} is decommissioned", node.0),
        Cause::SharedRack(node) => format!("node {} shares its rack with another replica", node.0),
        Cause::Full(node, before, after) => {
            format!("node {} is {before} % full; then {after} %", node.0)
        }
        Cause::WrongRack(node) => format!("node {} is outside the topic's leader.racks", node.0),
        Cause::Uneven((from, high), (to, low)) => {
            let what = match reason {
                Reason::LeaderTraffic => "leader traffic",
                Reason::LeaderRequests => "requests",
                Reason::DiskFill => "stored bytes",
                Reason::WriteTraffic => "writes",
                _ => "replicas",
            };
            format!(
                "node {} has {high} % of its share of {what}, and node {} {low} %",
                from.0, to.0
            )
        }
        Cause::TargetFull(node) => format!("node {} no longer has the space", node.0),
        Cause::TargetUnfit(node) => format!("node {} is down, slow or failing", node.0),
        Cause::Returned(node) => format!("node {} is back", node.0),
        Cause::Resized => "the topic lacks replicas".into(),
        Cause::Stalled(node) => format!("the copy to node {} made no progress", node.0),
        Cause::Refill(node) => format!("node {} is back, and has less than its share", node.0),
        Cause::Counts => "the counts of replicas or leaders are uneven".into(),
    }
}

/// For a node that lags because it waits for chunks.
pub(super) fn awaits_chunks(node: NodeId) -> String {
    format!(
        "the replica on node {} is not in sync. That node reads its chunks, and {KEEPS_RECORDS}: \
         see `sordini store status` before moving it",
        node.0
    )
}

/// The same for a new replica.
pub(super) fn copy_awaits_chunks(node: NodeId) -> String {
    format!(
        "the copy to node {} makes no progress. That node {KEEPS_RECORDS}: see `sordini store \
         status`",
        node.0
    )
}

/// The same for the leader of a replica that lags. It follows the text about that replica.
pub(super) fn leader_awaits_chunks(leader: NodeId) -> String {
    format!(
        ". The cause may be its leader, node {}, which {KEEPS_RECORDS}: see `sordini store status`",
        leader.0
    )
}

/// The same for a repair that finds no node.
pub(super) fn closed_for_chunks(node: NodeId) -> String {
    format!(
        "no node can take the replicas. Node {} takes none while it {KEEPS_RECORDS}: see `sordini \
         store status`, or start, uncordon or add a node",
        node.0
    )
}

/// For a copy whose source or target hangs.
pub(super) fn copy_hangs(node: NodeId) -> String {
    format!(
        "the copy depends on node {}, whose disk or workers hang. Check its disk and CPU",
        node.0
    )
}

/// The cause and the remedy.
pub(super) fn obstacle(
    config: &BalanceConfig,
    goal: Goal,
    obstacle: Obstacle,
    node: Option<NodeId>,
) -> String {
    let id = node.map_or("N".to_owned(), |node| node.0.to_string());
    let force = format!("If it is gone for good, run `sordini cluster decommission {id}`");
    let limit = match goal {
        Goal::Replication => config.disk_repair_percent(),
        _ => config.disk_max_percent,
    };
    let space = "Free space, add a node, or raise balance.disk.max.percent";
    match (goal, obstacle) {
        (_, Obstacle::Stalled) => format!(
            "the copy to node {id} makes no progress. Check its disk, its log and its link to the \
             leader, or reassign the partition"
        ),
        (_, Obstacle::NoQuorum) => format!(
            "the move waits for a majority of the replicas, and node {id} stores nothing. Check \
             its disk and free space, or start the replicas that are down"
        ),
        (_, Obstacle::Corrupt) => {
            "the copy cannot pass corrupt records. Start a node with an intact replica, or give \
             the records up as the leader's log says"
                .into()
        }
        (_, Obstacle::Lagging) => format!(
            "the replica on node {id} is not in sync. If `sordini topic describe` shows no \
             progress, check that node's disk and links"
        ),
        (_, Obstacle::Suspended) if config.is_paused => format!(
            "node {id} is not replaced during the pause. Run `sordini cluster balance resume`"
        ),
        (_, Obstacle::Suspended) if config.lost_after_ms().is_none() => {
            format!("node {id} is not replaced, since dead.broker.replacement.ms is -1. {force}")
        }
        (_, Obstacle::Suspended) => format!(
            "node {id} is not replaced with balance.mode={}. Set it to repair, or run `sordini \
             cluster decommission {id}`",
            config.mode.name()
        ),
        (Goal::Replication, Obstacle::NoSpace) if node.is_none() => format!(
            "another replica for replication.factor would fill any node above {limit} %. {space}"
        ),
        (Goal::Replication, Obstacle::Waiting) if node.is_none() => {
            "no node can take another replica for replication.factor. Start, uncordon or add one"
                .into()
        }
        (Goal::DiskSpace, Obstacle::Waiting) => format!(
            "node {id} is over {limit} % full, and waits for running moves, or for a node with \
             room to be healthy for {}",
            duration(config.cooldown_ms)
        ),
        (Goal::Replication, Obstacle::NoNode) => format!(
            "no node can take the replicas of node {id}, since the others have one already, or are \
             down, marked or cordoned. Start, uncordon or add a node"
        ),
        (Goal::Leaders, Obstacle::NoNode) => {
            format!(
                "node {id} is demoted, but no other replica may lead. Add a replica, or cancel a \
                 demotion"
            )
        }
        (_, Obstacle::NoNode) => "the nodes of the better racks are cordoned or marked".into(),
        (Goal::Replication, Obstacle::NoSpace) => {
            format!(
                "the replicas of node {id} would fill every other node above {limit} % or into its \
                 reserve. {space}"
            )
        }
        (Goal::DiskSpace, Obstacle::NoSpace) => {
            format!(
                "node {id} is or would be over {limit} % full, and nothing more can move. {space}"
            )
        }
        (_, Obstacle::NoSpace) => format!("the better nodes would be over {limit} % full. {space}"),
        (_, Obstacle::NoLeader) => {
            "nothing can be copied without a leader. Start the missing nodes, or see `sordini \
             cluster recover`"
                .into()
        }
        (Goal::Leaders, Obstacle::SharedCause) => format!(
            "node {id} keeps its leaderships, since more than a third of the nodes is affected. \
             Look for a shared cause, or run `sordini cluster demote {id}`"
        ),
        (_, Obstacle::SharedCause) => format!(
            "node {id} is not replaced, since more than a third of the nodes is affected. {force}"
        ),
        (_, Obstacle::RackDown) => {
            format!("node {id} is not replaced, since its whole rack has failed. {force}")
        }
        (_, Obstacle::Outrun) => {
            "producers write faster than the copy at four times its rate. Raise \
             balance.throttled.rate"
                .into()
        }
        (_, Obstacle::Oversized) => {
            format!(
                "one partition exceeds the share of node {id}. Add partitions, or change the keys"
            )
        }
        (_, Obstacle::NoRack) => {
            "no replica is in the topic's leader.racks. Check the names, or reassign one".into()
        }
        (Goal::Replication, Obstacle::Disabled) => {
            format!("node {id} is never replaced, since dead.broker.replacement.ms is -1")
        }
        (_, Obstacle::Disabled) => "auto.leader.rebalance.enable is false".into(),
        (Goal::Replication, Obstacle::Pinned) => format!(
            "node {id} keeps its replica, since a reassignment waits for it or the partition is \
             pinned. Run `sordini reassignment cancel`, or unset balance=false"
        ),
        (Goal::DiskSpace, Obstacle::Pinned) => format!(
            "node {id} is over {limit} % full, but its partitions are pinned by balance=false or \
             a recent reassignment. Free space, or reassign some"
        ),
        (_, Obstacle::Pinned) => "pinned by balance=false or by an operator's reassignment".into(),
        (Goal::Racks, Obstacle::Waiting) => {
            format!("the better rack has not been healthy for {}", duration(config.cooldown_ms))
        }
        (_, Obstacle::Waiting) => {
            format!("the partitions that would help node {id} are moving, or have moved recently")
        }
        (_, Obstacle::NoReport) => "a node has not reported its load yet".into(),
        (Goal::LeaderLoad | Goal::ReplicaLoad, Obstacle::Unsettled) => {
            format!("node {id} has not been up and in sync for {}", duration(config.cooldown_ms))
        }
        (_, Obstacle::Unsettled) => "a replica is down, demoted or catching up".into(),
        (_, Obstacle::Budget) => format!(
            "node {id} waits, since only a tenth of the stored bytes is copied in {}",
            duration(config.window_ms)
        ),
        (_, Obstacle::NoGain) => {
            format!("no move brings node {id} nearer to its share without harming an earlier goal")
        }
    }
}
