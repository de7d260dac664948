//! Machines and balancing: the keys `racks` and `disk_bytes` of a scenario, and the swarm's runs
//! with up to nine nodes and short `balance.*` timers.
//!
//! Such a run costs more than an ordinary one, so they are few, and each follows a story.

use super::{BadInput, Params};
use crate::chance::{Chance, Entity, Purpose};
use std::fmt::Write;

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
type Story = fn(&mut Draft<'_>);

const STORIES: &[Story] =
    &[losses, small_disks, lone_rack, rack_outage, hot_spots, bad_nodes, operator];

/// A scenario that is being drawn.
struct Draft<'a> {
    chance: &'a mut Chance,
    nodes: u64,
    founders: u64,
    partitions: u64,
    span_ms: u64,
    mode: &'static str,
    timeout_ms: u64,
    window_ms: u64,
    /// Further top-level keys, broker keys, and loads and faults.
    head: String,
    broker: String,
    rows: String,
}

/// The scenario of a seed that gets such a run.
pub(super) fn draw(seed: u64) -> Option<String> {
    let chance = &mut Chance::of(seed, Entity::Fault(u32::MAX - 1), Purpose::Scenario);
    if !chance.odds(1, ONE_IN) || seed & super::tiering::ALWAYS_TIERED != 0 {
        return None;
    }
    let story = *chance.pick(STORIES);
    let mut draft = Draft {
        chance,
        nodes: 0,
        founders: 0,
        partitions: 6,
        span_ms: 3000,
        mode: "repair",
        timeout_ms: 1000,
        window_ms: 3000,
        head: String::new(),
        broker: String::new(),
        rows: String::new(),
    };
    story(&mut draft);
    draft.bystanders();
    Some(draft.text(seed))
}

/// Longer than any run.
const FOR_GOOD_MS: u64 = 300_000;

impl Draft<'_> {
    fn cluster(&mut self, nodes: &[u64], racks: &[u64]) {
        self.nodes = *self.chance.pick(nodes);
        self.founders = self.nodes;
        if let racks @ 1.. = *self.chance.pick(racks) {
            let _ = writeln!(self.head, "racks = {racks}");
        }
    }

    fn load(&mut self, kind: &str, rate: &str, own: &str) {
        let _ = writeln!(
            self.rows,
            "[[load]]\nkind = \"{kind}\"\nrate = \"{rate}\"\ntimeout = \"500ms\"\n\
             backoff = \"50ms\"\n{own}"
        );
    }

    /// Enough writes for syncs to be measured.
    fn trickle(&mut self, fill: u64) {
        self.load("skewed", "20/s", &format!("traffic = 600\nround = \"400ms\"\nfill = {fill}"));
    }

    fn admin(&mut self, rate: &str, does: &[&str]) {
        let does = *self.chance.pick(does);
        self.load("balance_admin", rate, &format!("does = \"{does}\""));
    }

    fn fault(&mut self, kind: &str, target: &str, (at_ms, lasts_ms): (u64, u64), own: &str) {
        let _ = writeln!(
            self.rows,
            "[[fault]]\nkind = \"{kind}\"\nwhere = \"{target}\"\nwhen = \"{at_ms}ms..{}ms\"\n\
             mend = \"{lasts_ms}ms\"\n{own}",
            at_ms + 100
        );
        self.span_ms = self.span_ms.max(at_ms + 200);
    }

    fn any_node(&mut self) -> String {
        format!("node {}", self.chance.below(self.nodes))
    }

    fn rolling_restart(&mut self, from_ms: u64) {
        for node in 0..self.founders {
            self.fault("process_stop", &format!("node {node}"), (from_ms + 900 * node, 500), "");
        }
    }

    /// Another workload and another fault, beside the story's.
    fn bystanders(&mut self) {
        if self.mode != "full" && self.chance.odds(1, 3) {
            let kind = *self.chance.pick(&["consume", "produce", "transactions", "groups"]);
            self.load(kind, "3/s", "");
        }
        let kinds = ["net_delay", "net_delay", "process_crash", "power_loss", "pause", "depose"];
        let (kind, node) = (*self.chance.pick(&kinds), self.any_node());
        let time = (self.chance.below(self.span_ms - 200), 20 + self.chance.below(700));
        let is_alone = !self.rows.contains("[[fault]]");
        if self.chance.odds(1, 2) || is_alone {
            self.fault(kind, &node, time, "");
        }
        // That node may never join, or lead nothing.
        if is_alone && kind != "net_delay" {
            self.fault("net_delay", "node 0", time, "");
        }
        if self.chance.odds(1, 16) {
            self.mode = "advise";
        }
    }

    fn text(self, seed: u64) -> String {
        let Draft { nodes, founders, partitions, span_ms, mode, timeout_ms, window_ms, .. } = self;
        let Draft { head, broker, rows, .. } = self;
        format!(
            r#"title = "swarm seed {seed}"
span = "{span_ms}ms"
cluster = true
nodes = {nodes}
founders = {founders}
replicas = 3
topic = {{ name = "t", partitions = {partitions} }}
{head}[storage]
size = "tiny"
cache_bytes_max = 65536
write_bytes_min = 8192
write_linger_ms = 300
piece_bytes_max = 32768
sync_bytes_max = 65536
backlog_bytes_max = 262144
[disk]
reclaims = true
[limits]
preferred_wait_ms = 300
[broker]
"balance.mode" = "{mode}"
"balance.interval.ms" = 100
"balance.node.timeout.ms" = {timeout_ms}
"balance.cooldown.ms" = 2000
"balance.window.ms" = {window_ms}
"balance.slow.sync.ms" = 5
"broker.session.timeout.ms" = 500
"replica.lag.time.max.ms" = 1000
"group.initial.rebalance.delay.ms" = 0
"group.min.session.timeout.ms" = 1
"offsets.topic.num.partitions" = 1
"transaction.state.log.num.partitions" = 1
{broker}{rows}"#
        )
    }
}

/// A voter is lost, the controller changes while its time runs, and another node may follow.
fn losses(draft: &mut Draft<'_>) {
    draft.cluster(&[4, 4, 5, 5, 6], &[0, 0, 3]);
    draft.timeout_ms = 3000;
    draft.trickle(30_000);
    let first = *draft.chance.pick(&["controller", "node 1", "node 2"]);
    draft.fault("node_lost", first, (1000, FOR_GOOD_MS), "");
    let kind = *draft.chance.pick(&["process_stop", "process_stop", "process_crash"]);
    draft.fault(kind, "controller", (6000, 200), "");
    if draft.chance.odds(1, 3) {
        let second = *draft.chance.pick(&["controller", "leader"]);
        draft.fault("node_lost", second, (9000, FOR_GOOD_MS), "");
        draft.span_ms = 10_000;
    }
    if draft.chance.odds(1, 4) {
        draft.admin("1/s", &["explain", "explain reassign", "pause resume resume", "pin demote"]);
    }
}

/// Disks with room for about one more replica, of which one is too full or is lost.
fn small_disks(draft: &mut Draft<'_>) {
    draft.cluster(&[5, 5, 6], &[0]);
    draft.partitions = draft.nodes;
    let sizes = [600_000, 600_000, 600_000, 600_000, 670_000, 670_000, 670_000, 900_000];
    let sizes: Vec<u64> = (0..draft.nodes).map(|_| *draft.chance.pick(&sizes)).collect();
    let _ = writeln!(draft.head, "disk_bytes = {sizes:?}");
    let rate = draft.chance.pick(&[30_000, 200_000]);
    let _ = writeln!(draft.broker, "\"balance.throttled.rate\" = {rate}");
    draft.load("skewed", "100/s", &format!("traffic = 0\nfill = {}", 100_000 * draft.partitions));
    if draft.chance.odds(1, 3) {
        // The smallest disks are now above the limit.
        draft.broker += "\"balance.disk.max.percent\" = 72\n";
    }
    let node = draft.any_node();
    let lasts = *draft.chance.pick(&[FOR_GOOD_MS, FOR_GOOD_MS, FOR_GOOD_MS, 5000]);
    let kind = if lasts == FOR_GOOD_MS { "node_lost" } else { "power_loss" };
    draft.fault(kind, &node, (2500, lasts), "");
    if draft.chance.odds(1, 4) {
        draft.mode = "full";
        draft.broker += "\"balance.min.bytes\" = 10000\n";
    }
}

/// The only node of a rack is replaced, and returns.
fn lone_rack(draft: &mut Draft<'_>) {
    draft.cluster(&[4, 4, 5], &[3]);
    draft.trickle(30_000);
    let last = format!("node {}", draft.nodes - 1);
    let kind = *draft.chance.pick(&["rack_down", "rack_down", "node_lost"]);
    draft.fault(kind, &last, (2500, 5500), "");
    if draft.chance.odds(1, 2) {
        draft.admin("3/s", &["explain", "reassign explain", "reassign racks demote"]);
    }
}

/// An operator reassigns against the racks, and the pins outlast every other wait.
fn operator(draft: &mut Draft<'_>) {
    draft.cluster(&[4, 4, 5], &[3]);
    (draft.window_ms, draft.span_ms) = (5000, 2000);
    draft.trickle(30_000);
    let does = ["reassign", "reassign explain", "reassign reassign racks demote pin pause resume"];
    draft.admin("5/s", &does);
}

/// One of three racks fails, for a while or for good.
fn rack_outage(draft: &mut Draft<'_>) {
    draft.cluster(&[6, 6, 7, 9], &[3]);
    draft.partitions = 3;
    draft.trickle(10_000);
    let (kind, lasts, own) = *draft.chance.pick(&[
        ("rack_down", FOR_GOOD_MS, ""),
        ("rack_down", 5500, ""),
        ("node_lost", 6000, "rack = true"),
        ("node_lost", FOR_GOOD_MS, "rack = true"),
    ]);
    let target = *draft.chance.pick(&["controller", "node 0", "any"]);
    draft.fault(kind, target, (2000, lasts), own);
    // Long enough to see that the brake holds.
    draft.span_ms = 7000;
}

/// Hot partitions shift and cycle, while the nodes restart in turn or one joins.
fn hot_spots(draft: &mut Draft<'_>) {
    draft.cluster(&[3, 4, 4, 5], &[0, 0, 3]);
    (draft.mode, draft.partitions, draft.span_ms) = ("full", 2 * draft.nodes, 4500);
    draft.broker += "\"balance.min.rate\" = 1000\n";
    let (hot, heat) = (draft.chance.pick(&[1, 2, 2, 3]), draft.chance.pick(&[3, 5, 12]));
    let mut own =
        format!("traffic = 16000\nhot = {hot}\nheat = {heat}\nstride = {}\n", draft.nodes);
    if draft.chance.odds(1, 2) {
        let (shift, cycle) = (draft.chance.pick(&[700, 2000]), draft.chance.pick(&[2, 16]));
        let _ = writeln!(own, "shift = \"{shift}ms\"\ncycle = {cycle}");
    }
    draft.load("skewed", "100/s", &own);
    match draft.chance.below(4) {
        0 if draft.nodes > 3 => {
            draft.founders -= 1;
            draft.load("operator", "2/s", "does = \"join\"");
        }
        0 | 1 => draft.admin("2/s", &["explain", "explain reassign", "pause resume demote"]),
        _ => draft.rolling_restart(1500),
    }
}

/// Nodes that are alive and bad: one, too many to blame, or all of them.
fn bad_nodes(draft: &mut Draft<'_>) {
    draft.cluster(&[3, 4, 5, 5], &[0, 0, 3]);
    draft.timeout_ms = *draft.chance.pick(&[1500, 1500, 6000]);
    draft.load("skewed", "40/s", "traffic = 1000\nround = \"150ms\"");
    let time = (1000, *draft.chance.pick(&[FOR_GOOD_MS, FOR_GOOD_MS, 2500]));
    let target = *draft.chance.pick(&["leader", "controller"]);
    let slow = "factor = 250";
    match draft.chance.below(7) {
        0 | 1 => draft.fault("disk_slow", target, time, slow),
        2 => draft.fault("flapping", target, time, ""),
        3 => {
            draft.fault("flapping", target, time, "pauses = \"250ms..400ms\"\nruns = \"5ms..50ms\"")
        }
        4 => {
            draft.broker += "\"log.scrub.interval.ms\" = 100\n\"log.roll.ms\" = 500\n";
            let own = "verb = \"read\"\nrole = \"segment\"\nlasting = true";
            draft.fault("eio", target, (1500, 2500), own);
        }
        many => {
            let count = if many == 5 { draft.nodes / 3 + 1 } else { draft.nodes };
            for node in draft.nodes - count..draft.nodes {
                draft.fault("disk_slow", &format!("node {node}"), time, slow);
            }
            draft.span_ms = 4500;
        }
    }
}
