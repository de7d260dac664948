//! Machines and balancing: the keys `racks` and `disk_bytes` of a scenario, and the swarm's runs
//! with up to nine nodes and short `balance.*` timers.
//!
//! Such a run costs more than an ordinary one, so they are few, and each follows a story.

use super::draft::{Draft, Keys, keys, own, set};
use super::{BadInput, Params};
use crate::chance::{Chance, Entity, Purpose};
use toml::Table;

/// The loads and faults that are drawn here, and not with the others.
pub(super) const DRAWN_HERE: &[&str] =
    &["balance_admin", "flapping", "node_lost", "rack_down", "skewed"];

/// One seed in so many gets such a run.
const ONE_IN: u64 = 20;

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

/// A story: what it adds to the scenario, given its chance.
type Story = fn(&mut Plot<'_>);

const STORIES: &[Story] =
    &[losses, small_disks, lone_rack, rack_outage, hot_spots, bad_nodes, operator];

/// A story that is being drawn.
struct Plot<'a> {
    chance: &'a mut Chance,
    nodes: u64,
    founders: u64,
    partitions: u64,
    span_ms: u64,
    mode: &'static str,
    timeout_ms: u64,
    window_ms: u64,
    draft: Draft,
}

/// The scenario of a seed that gets such a run.
pub(super) fn draw(seed: u64) -> Option<Draft> {
    let chance = &mut Chance::of(seed, Entity::Fault(u32::MAX - 1), Purpose::Scenario);
    if !chance.odds(1, ONE_IN) || seed & super::tiering::ALWAYS_TIERED != 0 {
        return None;
    }
    let story = *chance.pick(STORIES);
    let mut plot = Plot {
        chance,
        nodes: 0,
        founders: 0,
        partitions: 6,
        span_ms: 3000,
        mode: "repair",
        timeout_ms: 1000,
        window_ms: 3000,
        draft: Draft::default(),
    };
    story(&mut plot);
    plot.bystanders();
    plot.dimensions();
    Some(plot.finish())
}

/// Longer than any run.
const FOR_GOOD_MS: u64 = 300_000;

impl Plot<'_> {
    fn cluster(&mut self, nodes: &[u64], racks: &[u64]) {
        self.nodes = *self.chance.pick(nodes);
        self.founders = self.nodes;
        if let racks @ 1.. = *self.chance.pick(racks) {
            set!(self.draft.head, racks = racks);
        }
    }

    fn load(&mut self, kind: &str, rate: &str, own: Table) {
        self.draft.load(kind, own.and(keys!(rate = rate, timeout = "500ms", backoff = "50ms")));
    }

    /// Enough writes for syncs to be measured.
    fn trickle(&mut self, fill: u64) {
        self.load("skewed", "20/s", keys!(traffic = 600, round = "400ms", fill = fill));
    }

    fn admin(&mut self, rate: &str, does: &[&str]) {
        let does = *self.chance.pick(does);
        self.load("balance_admin", rate, keys!(does = does));
    }

    fn fault(&mut self, kind: &str, target: &str, (at_ms, lasts_ms): (u64, u64), own: Table) {
        let (when, mend) = (format!("{at_ms}ms..{}ms", at_ms + 100), format!("{lasts_ms}ms"));
        let common = keys!(kind = kind, where = target, when = when, mend = mend);
        self.draft.faults.push(common.and(own));
        self.span_ms = self.span_ms.max(at_ms + 200);
    }

    fn any_node(&mut self) -> String {
        format!("node {}", self.chance.below(self.nodes))
    }

    fn rolling_restart(&mut self, from_ms: u64) {
        for node in 0..self.founders {
            self.fault(
                "process_stop",
                &format!("node {node}"),
                (from_ms + 900 * node, 500),
                Table::new(),
            );
        }
    }

    /// Another workload and another fault, beside the story's.
    fn bystanders(&mut self) {
        if self.mode != "full" && self.chance.odds(1, 3) {
            let kind = *self.chance.pick(&["consume", "produce", "transactions", "groups"]);
            self.load(kind, "3/s", Table::new());
        }
        let kinds = ["net_delay", "net_delay", "process_crash", "power_loss", "pause", "depose"];
        let (kind, node) = (*self.chance.pick(&kinds), self.any_node());
        let time = (self.chance.below(self.span_ms - 200), 20 + self.chance.below(700));
        let is_alone = self.draft.faults.is_empty();
        if self.chance.odds(1, 2) || is_alone {
            self.fault(kind, &node, time, Table::new());
        }
        // That node may never join, or lead nothing.
        if is_alone && kind != "net_delay" {
            self.fault("net_delay", "node 0", time, Table::new());
        }
        if self.chance.odds(1, 16) {
            self.mode = "advise";
        }
    }

    /// What any story may meet. The moves are then not predicted, since sizes and speeds vary.
    fn dimensions(&mut self) {
        if self.mode != "repair" || !self.chance.odds(1, 3) {
            return;
        }
        set!(self.draft.head, steady = false);
        if self.chance.odds(1, 2) {
            let local = *self.chance.pick(&["all", "all", "bytes"]);
            self.draft.load("tiering", keys!(local = local, segment = 20_000));
        }
        if self.chance.odds(1, 2) {
            set!(self.draft.broker, "reassignment.max.concurrent.copies" = 1);
        }
        if self.chance.odds(1, 2) {
            let (node, own) = (self.any_node(), own(self.chance, "disk_stuck"));
            self.fault("disk_stuck", &node, (self.span_ms - 200, FOR_GOOD_MS), own);
        }
    }

    fn finish(self) -> Draft {
        let Plot { nodes, founders, partitions, span_ms, mode, timeout_ms, window_ms, .. } = self;
        let mut draft = self.draft;
        set!(draft.head, span = format!("{span_ms}ms"), cluster = true);
        set!(draft.head, nodes = nodes, founders = founders, replicas = 3);
        draft.topics.push(keys!(name = "t", partitions = partitions));
        set!(
            draft.storage,
            size = "tiny",
            cache_bytes_max = 65536,
            write_bytes_min = 8192,
            write_linger_ms = 300,
            piece_bytes_max = 32768,
            sync_bytes_max = 65536,
            backlog_bytes_max = 262144
        );
        set!(draft.disk, reclaims = true);
        set!(draft.limits, preferred_wait_ms = 300);
        set!(
            draft.broker,
            "balance.mode" = mode,
            "balance.interval.ms" = 100,
            "balance.node.timeout.ms" = timeout_ms,
            "balance.cooldown.ms" = 2000,
            "balance.window.ms" = window_ms,
            "balance.slow.sync.ms" = 5,
            "broker.session.timeout.ms" = 500,
            "replica.lag.time.max.ms" = 1000,
            "group.initial.rebalance.delay.ms" = 0,
            "group.min.session.timeout.ms" = 1,
            "offsets.topic.num.partitions" = 1,
            "transaction.state.log.num.partitions" = 1
        );
        draft
    }
}

/// A voter is lost, the controller changes while its time runs, and another node may follow.
fn losses(plot: &mut Plot<'_>) {
    plot.cluster(&[4, 4, 5, 5, 6], &[0, 0, 3]);
    plot.timeout_ms = 3000;
    plot.trickle(30_000);
    let first = *plot.chance.pick(&["controller", "node 1", "node 2"]);
    plot.fault("node_lost", first, (1000, FOR_GOOD_MS), Table::new());
    let kind = *plot.chance.pick(&["process_stop", "process_stop", "process_crash"]);
    plot.fault(kind, "controller", (6000, 200), Table::new());
    if plot.chance.odds(1, 3) {
        let second = *plot.chance.pick(&["controller", "leader"]);
        plot.fault("node_lost", second, (9000, FOR_GOOD_MS), Table::new());
        plot.span_ms = 10_000;
    }
    if plot.chance.odds(1, 4) {
        plot.admin("1/s", &["explain", "explain reassign", "pause resume resume", "pin demote"]);
    }
}

/// Disks with room for about one more replica, of which one is too full or is lost.
fn small_disks(plot: &mut Plot<'_>) {
    plot.cluster(&[5, 5, 6], &[0, 0, 3]);
    plot.partitions = plot.nodes;
    let sizes = [600_000, 600_000, 600_000, 600_000, 670_000, 670_000, 670_000, 900_000];
    let sizes: Vec<u64> = (0..plot.nodes).map(|_| *plot.chance.pick(&sizes)).collect();
    set!(plot.draft.head, disk_bytes = sizes);
    let rate = plot.chance.pick(&[30_000, 200_000]);
    set!(plot.draft.broker, "balance.throttled.rate" = rate);
    plot.load("skewed", "100/s", keys!(traffic = 0, fill = 100_000 * plot.partitions));
    if plot.chance.odds(1, 3) {
        // The smallest disks are now above the limit.
        set!(plot.draft.broker, "balance.disk.max.percent" = 72);
    }
    let node = plot.any_node();
    let lasts = *plot.chance.pick(&[FOR_GOOD_MS, FOR_GOOD_MS, FOR_GOOD_MS, 5000]);
    let kind = if lasts == FOR_GOOD_MS { "node_lost" } else { "power_loss" };
    plot.fault(kind, &node, (2500, lasts), Table::new());
    if plot.chance.odds(1, 4) {
        plot.mode = "full";
        set!(plot.draft.broker, "balance.min.bytes" = 10000);
    }
}

/// The only node of a rack is replaced, and returns.
fn lone_rack(plot: &mut Plot<'_>) {
    plot.cluster(&[4, 4, 5], &[3]);
    plot.trickle(30_000);
    let last = format!("node {}", plot.nodes - 1);
    let kind = *plot.chance.pick(&["rack_down", "rack_down", "node_lost"]);
    plot.fault(kind, &last, (2500, 5500), Table::new());
    if plot.chance.odds(1, 2) {
        plot.admin("3/s", &["explain", "reassign explain", "reassign racks demote"]);
    }
}

/// An operator reassigns against the racks, and the pins outlast every other wait.
fn operator(plot: &mut Plot<'_>) {
    plot.cluster(&[4, 4, 5], &[3]);
    (plot.window_ms, plot.span_ms) = (5000, 2000);
    plot.trickle(30_000);
    let does = ["reassign", "reassign explain", "reassign reassign racks demote pin pause resume"];
    plot.admin("5/s", &does);
}

/// One of three racks fails, for a while or for good.
fn rack_outage(plot: &mut Plot<'_>) {
    plot.cluster(&[6, 6, 7, 9], &[3]);
    plot.partitions = 3;
    plot.trickle(10_000);
    let (kind, lasts) = *plot.chance.pick(&[
        ("rack_down", FOR_GOOD_MS),
        ("rack_down", 5500),
        ("node_lost", 6000),
        ("node_lost", FOR_GOOD_MS),
    ]);
    let own = if kind == "node_lost" { keys!(rack = true) } else { Table::new() };
    let target = *plot.chance.pick(&["controller", "node 0", "any"]);
    plot.fault(kind, target, (2000, lasts), own);
    // Long enough to see that the brake holds.
    plot.span_ms = 7000;
}

/// Hot partitions shift and cycle, while the nodes restart in turn or one joins.
fn hot_spots(plot: &mut Plot<'_>) {
    plot.cluster(&[3, 4, 4, 5], &[0, 0, 3]);
    (plot.mode, plot.partitions, plot.span_ms) = ("full", 2 * plot.nodes, 4500);
    set!(plot.draft.broker, "balance.min.rate" = 1000);
    let (hot, heat) = (plot.chance.pick(&[1, 2, 2, 3]), plot.chance.pick(&[3, 5, 12]));
    let mut own = keys!(traffic = 16000, hot = hot, heat = heat, stride = plot.nodes);
    if plot.chance.odds(1, 2) {
        let (shift, cycle) = (plot.chance.pick(&[700, 2000]), plot.chance.pick(&[2, 16]));
        set!(own, shift = format!("{shift}ms"), cycle = cycle);
    }
    plot.load("skewed", "100/s", own);
    match plot.chance.below(4) {
        0 if plot.nodes > 3 => {
            plot.founders -= 1;
            plot.load("operator", "2/s", keys!(does = "join"));
        }
        0 | 1 => plot.admin("2/s", &["explain", "explain reassign", "pause resume demote"]),
        _ => plot.rolling_restart(1500),
    }
}

/// Nodes that are alive and bad: one, too many to blame, or all of them.
fn bad_nodes(plot: &mut Plot<'_>) {
    plot.cluster(&[3, 4, 5, 5], &[0, 0, 3]);
    plot.timeout_ms = *plot.chance.pick(&[1500, 1500, 6000]);
    plot.load("skewed", "40/s", keys!(traffic = 1000, round = "150ms"));
    let time = (1000, *plot.chance.pick(&[FOR_GOOD_MS, FOR_GOOD_MS, 2500]));
    let target = *plot.chance.pick(&["leader", "controller"]);
    let slow = keys!(factor = 250);
    match plot.chance.below(7) {
        0 | 1 => plot.fault("disk_slow", target, time, slow),
        2 => plot.fault("flapping", target, time, Table::new()),
        3 => {
            plot.fault("flapping", target, time, keys!(pauses = "250ms..400ms", runs = "5ms..50ms"))
        }
        4 => {
            set!(plot.draft.broker, "log.scrub.interval.ms" = 100, "log.roll.ms" = 500);
            let own = keys!(verb = "read", role = "segment", lasting = true);
            plot.fault("eio", target, (1500, 2500), own);
        }
        many => {
            let count = if many == 5 { plot.nodes / 3 + 1 } else { plot.nodes };
            for node in plot.nodes - count..plot.nodes {
                plot.fault("disk_slow", &format!("node {node}"), time, slow.clone());
            }
            plot.span_ms = 4500;
        }
    }
}
