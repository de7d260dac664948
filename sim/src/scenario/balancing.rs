//! The keys `racks` and `disk_bytes` of a scenario, and the swarm's draw of steady load.
//!
//! Steady load is a dimension of ordinary runs. Random workloads and faults make the balancer's
//! moves unpredictable, so each move is judged only in the runs that have none.

use super::draft::{Draft, Keys, keys, own, set};
use super::shape::Shape;
use super::stream::Stream;
use super::{BadInput, Params, placement};
use crate::chance::Chance;
use toml::Table;

/// The loads and faults that are drawn here, and not with the others.
pub(super) const DRAWN_HERE: &[&str] =
    &["balance_admin", "flapping", "node_lost", "rack_down", "skewed"];

/// Their operators start, stop and remove nodes themselves.
pub(super) const OPERATORS: &[&str] = &["operator", "unclean"];
/// These keep the feature level too low for `balance_admin`, or expect to be the only writer of
/// a topic's configs.
pub(super) const AGAINST_ADMIN: &[&str] = &["configs", "features", "release"];
/// These create topics with a single replica.
pub(super) const AGAINST_LOSS: &[&str] = &["new_topics", "topics"];

/// Where the nodes of a cluster stand, and how large their disks are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Machines {
    /// The number of racks, each with consecutive nodes.
    pub racks: Option<u32>,
    /// By node; repeated if there are more nodes.
    pub disk_bytes: Vec<u64>,
}

impl Machines {
    pub(super) fn read(root: &Params<'_>, nodes: u32) -> Result<Machines, BadInput> {
        let racks = root.number("racks", 1..u64::from(nodes) + 1)?.map(|racks| racks as u32);
        let disk_bytes = root.numbers("disk_bytes")?.unwrap_or_default();
        if disk_bytes.iter().any(|bytes| !(1 << 16..1 << 50).contains(bytes)) {
            return Err(
                root.bad_at("disk_bytes", "disk_bytes: expected sizes from 64 KiB to 1 PiB")
            );
        }
        Ok(Machines { racks, disk_bytes })
    }
}

/// Longer than any run.
const FOR_GOOD: &str = "300s";

/// Each with the number of runs in 16 that have it: without random workloads, and with them. Those
/// get most of these from other draws.
const DIMENSIONS: [([u64; 2], placement::Dimension); 12] = [
    ([11, 0], placement::racks),
    ([1, 0], resizing),
    ([6, 8], admin),
    ([8, 0], |chance, draft, shape| outage(chance, draft, shape, 2)),
    ([2, 10], |chance, draft, shape| outage(chance, draft, shape, shape.span_s)),
    ([3, 6], sickness),
    ([12, 0], restarts),
    ([4, 0], clients),
    ([1, 0], tiering),
    ([1, 0], placement::disks),
    ([1, 0], slow_copies),
    ([1, 0], misleading),
];

/// Sizes and speeds vary with these, so that no move can be predicted.
const UNSTEADY: &[&str] =
    &["crash_loop", "disk_full", "disk_stuck", "moves", "sync_hangs", "tiering"];

/// Settings under which the steady producer's records are refused, vanish, or take more space.
const UNSTEADY_KEYS: &[&str] = &[
    "log.flush",
    "log.retention.bytes",
    "log.retention.ms",
    "log.roll.ms",
    "message.max.bytes",
    "min.insync.replicas",
];

/// Adds steady load to some runs, with an operator and lasting faults for the balancer.
pub(super) fn add(seed: u64, draft: &mut Draft, shape: &Shape) {
    let chance = &mut Stream::SteadyLoad.of(seed);
    // Replicas can move only if there is a spare node.
    let is_drawn = shape.admits("skewed") && chance.odds(1, if shape.nodes > 3 { 6 } else { 18 });
    if !shape.has_workloads {
        predictable(chance, draft, shape);
    } else if !is_drawn || !placement::may_balance(draft, shape) {
        return;
    } else if !draft.broker.contains_key("balance.interval.ms") {
        placement::balancing(chance, draft, shape);
    }
    traffic(chance, draft, shape);
    for (of_sixteen, add) in DIMENSIONS {
        if chance.odds(of_sixteen[usize::from(shape.has_workloads)], 16) {
            add(chance, draft, shape);
        }
    }
    // Nor can they be while both the load and the nodes that can take it change.
    let shifts = draft.sets("hot") || draft.has(&["operator"]);
    let has_unfit_node = draft.has(&["disk_slow", "eio", "flapping", "node_lost", "rack_down"]);
    if draft.has(UNSTEADY) || shifts && has_unfit_node {
        set!(draft.head, steady = false);
    }
}

/// Overrides the drawn settings that the checks of each move depend on.
fn predictable(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    draft.storage = keys!(size = "tiny", cache_bytes_max = 65536, backlog_bytes_max = 262144)
        .and(keys!(write_bytes_min = 8192, write_linger_ms = 300, retry_ms = 100))
        .and(keys!(piece_bytes_max = 32768, sync_bytes_max = 65536));
    set!(draft.limits, preferred_wait_ms = 300);
    draft.broker.retain(|key, _| !UNSTEADY_KEYS.contains(&key));
    set!(
        draft.broker,
        "balance.mode" = if chance.odds(1, 16) { "advise" } else { "repair" },
        "balance.interval.ms" = 100,
        "balance.node.timeout.ms" = chance.pick(&[1000, shape.span_s / 2 * 1000]),
        "balance.cooldown.ms" = 2000,
        "balance.window.ms" = chance.pick(&[3000, 5000]),
        "balance.slow.sync.ms" = 5,
        "broker.session.timeout.ms" = 500,
        "replica.lag.time.max.ms" = 1000,
        "offsets.topic.num.partitions" = 1,
        "transaction.state.log.num.partitions" = 1
    );
    // Every other fault may find nothing to harm.
    draft.fault("net_delay", 1, (0, 1), "20ms..100ms", keys!(where = "node 0"));
}

fn load(draft: &mut Draft, kind: &str, rate: &str, own: Table) {
    draft.load(kind, own.and(keys!(rate = rate, timeout = "500ms", backoff = "50ms")));
}

/// Whether the disks have room for only about one more replica.
pub(super) fn has_small_disks(draft: &Draft) -> bool {
    draft.values("traffic").any(|bytes| bytes.as_integer() == Some(0))
}

/// Hot partitions, records that nearly fill the disks, or just enough for syncs to be measured.
fn traffic(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    // Beside a larger journal, the records that a run can afford would hardly count.
    let can_fill = draft.storage.text("size") == Some("tiny");
    let (partitions, rate, own) = match chance.below(if shape.nodes > 6 { 1 } else { 7 }) {
        0..3 => (6, "40/s", keys!(traffic = 1000, round = "150ms", fill = 30_000)),
        3 | 4 if can_fill => {
            let sizes = [600_000, 600_000, 600_000, 600_000, 670_000, 670_000, 670_000, 900_000];
            let sizes: Vec<u64> = (0..shape.nodes).map(|_| *chance.pick(&sizes)).collect();
            set!(draft.head, disk_bytes = sizes);
            set!(draft.broker, "balance.throttled.rate" = chance.pick(&[30_000, 200_000]));
            set!(draft.broker, "balance.disk.max.percent" = chance.pick(&[72, 80, 80]));
            if chance.odds(1, 4) {
                set!(draft.broker, "balance.mode" = "full", "balance.min.bytes" = 10000);
            }
            let fill = 300_000 * shape.founders / shape.replicas;
            (shape.nodes, "100/s", keys!(traffic = 0, fill = fill))
        }
        _ => {
            set!(draft.broker, "balance.mode" = "full", "balance.min.rate" = 1000);
            let (hot, heat) = (chance.pick(&[1, 2, 2, 3]), chance.pick(&[3, 5, 12]));
            let bytes = if shape.has_workloads { 6000 } else { 16000 };
            let own = keys!(traffic = bytes, hot = hot, heat = heat, stride = shape.nodes)
                .maybe("shift", *chance.pick(&[None, None, Some("700ms"), Some("2s")]));
            (2 * shape.nodes, "100/s", own.and(keys!(cycle = chance.pick(&[2, 16]))))
        }
    };
    set!(draft.disk, reclaims = true);
    // A topic that a client creates automatically gets as many as the first.
    draft.topics.iter_mut().for_each(|topic| set!(topic, partitions = partitions));
    load(draft, "skewed", rate, own);
}

/// A node joins or leaves.
fn resizing(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    if shape.nodes > 3 && !has_small_disks(draft) {
        let joins = chance.odds(1, 2);
        set!(draft.head, founders = shape.nodes - u64::from(joins), steady = joins);
        load(draft, "operator", "2/s", keys!(does = if joins { "join" } else { "decommission" }));
    }
}

fn admin(chance: &mut Chance, draft: &mut Draft, _: &Shape) {
    // Its reassignments ignore the free space.
    let mut does = vec![if has_small_disks(draft) { "explain" } else { "reassign explain" }];
    let others = ["advise", "demote", "pause resume", "pin", "racks"];
    does.extend(others.into_iter().filter(|_| chance.odds(1, 4)));
    if !draft.has(OPERATORS) && !draft.has(AGAINST_ADMIN) {
        load(draft, "balance_admin", "3/s", keys!(does = does.join(" ")));
    }
}

/// A node or its rack goes down in the second before `to_s`, with or without its disk.
fn outage(chance: &mut Chance, draft: &mut Draft, shape: &Shape, to_s: u64) {
    let to_s = to_s.max(if has_small_disks(draft) || chance.odds(1, 3) { 3 } else { 2 });
    let (kind, own) = match chance.below(5) {
        _ if draft.has(OPERATORS) => return,
        n @ 2.. if shape.admits("node_lost") && !draft.has(AGAINST_LOSS) => {
            draft.remove_tool();
            let moves = draft.loads.iter_mut().filter(|load| load.text("kind") == Some("moves"));
            moves.for_each(|load| set!(load, replicas_min = 3));
            ("node_lost", keys!(rack = n == 2))
        }
        _ => ("rack_down", Table::new()),
    };
    let own = own.and(keys!(where = chance.pick(&["any", "any", "controller"])));
    let mend = *chance.pick(&[FOR_GOOD, FOR_GOOD, "5500ms"]);
    draft.fault(kind, 1, (to_s * 1000 - 1000, to_s), mend, own);
}

/// Nodes that are alive and bad: one, too many to blame, or all of them.
fn sickness(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    let (mut mend, slow) = (*chance.pick(&[FOR_GOOD, FOR_GOOD, "2500ms"]), keys!(factor = 250));
    let (kind, count, own) = match chance.below(7) {
        0..3 => ("disk_slow", 1, slow),
        3 => ("disk_slow", *chance.pick(&[shape.nodes / 3 + 1, shape.nodes]), slow),
        4 => ("flapping", 1, Table::new()),
        5 => ("flapping", 1, keys!(pauses = "250ms..400ms", runs = "5ms..50ms")),
        _ => {
            set!(draft.broker, "log.scrub.interval.ms" = 100, "log.roll.ms" = 500);
            mend = "2500ms";
            ("eio", 1, keys!(verb = "read", role = "segment", lasting = true))
        }
    };
    let first = chance.below(shape.nodes - count + 1);
    for node in first..first + count {
        let own = own.clone().and(keys!(where = format!("node {node}")));
        draft.fault(kind, 1, (900, 1), mend, own);
    }
}

/// The nodes restart in turn, the controller changes late, or any node has a short fault.
fn restarts(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    let kind = *chance.pick(&["depose", "net_delay", "pause", "power_loss", "process_crash"]);
    let mut stop = |target: String, to_s: u64, mend: &str| {
        draft.fault("process_stop", 1, (to_s * 1000 - 400, to_s), mend, keys!(where = target));
    };
    match chance.below(3) {
        0 => (0..shape.nodes.min(shape.span_s - 1))
            .for_each(|node| stop(format!("node {node}"), node + 2, "500ms")),
        1 => stop("controller".into(), shape.span_s, "200ms"),
        _ => draft.fault(kind, 1, (0, shape.span_s), "20ms..700ms", Table::new()),
    }
}

fn clients(chance: &mut Chance, draft: &mut Draft, _: &Shape) {
    let kind = *chance.pick(&["consume", "groups", "produce", "transactions"]);
    if draft.broker.text("balance.mode") != Some("full") {
        load(draft, kind, "3/s", Table::new());
    }
}

fn tiering(chance: &mut Chance, draft: &mut Draft, _: &Shape) {
    draft.load("tiering", keys!(local = chance.pick(&["all", "all", "bytes"]), segment = 20_000));
    if chance.odds(1, 3) {
        draft.fault("store_fails", 1, (1000, 2), FOR_GOOD, keys!(all = false));
    }
}

/// One copy at a time, which a hung disk or an operator's throttled copies may hold up.
fn slow_copies(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    set!(draft.broker, "reassignment.max.concurrent.copies" = 1);
    if has_small_disks(draft) || draft.has(&["operator"]) || chance.odds(2, 3) {
        draft.fault("disk_stuck", 1, (2000, shape.span_s), FOR_GOOD, own(chance, "disk_stuck"));
    } else {
        set!(draft.broker, "reassignment.throttled.rate" = 30_000);
        load(draft, "moves", "1/s", keys!(nodes = shape.nodes, replicas_min = 3, operations = 2));
    }
}

fn misleading(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    let kind = *chance.pick(&["crash_loop", "sync_hangs"]);
    draft.fault(kind, 1, (2000, shape.span_s), FOR_GOOD, own(chance, kind));
}
