//! Faults: what goes wrong. One file for each, one row in [`FAULTS`].
//!
//! A fault is immutable: what it does when it strikes and when it is mended. When that is, and whom it meets, is a
//! [`Strike`], drawn before the run begins from a stream of its own, so that the whole schedule of a run can be
//! listed, and one strike removed without moving another. What a strike draws while it strikes (which sectors are lost,
//! say) comes from the stream of this one strike.

pub mod aim;
mod bit_rot;
mod checkpoint;
mod cleanup_fails;
mod client_cut;
mod clock_drift;
mod clock_frozen;
mod clock_step;
mod conn_reset;
mod crash_at;
mod crash_loop;
mod crash_storm;
mod depose;
mod disk_full;
mod disk_lost;
mod disk_old;
mod disk_slow;
mod disk_stuck;
mod disk_swapped;
mod disk_unmounted;
mod eio;
mod flapping;
mod foreign_files;
mod half_open;
mod hard_links;
mod latent_error;
mod lost_write;
mod misdirected_read;
mod misdirected_write;
mod net_clog;
mod net_delay;
mod net_flip;
mod net_hold;
mod net_slow;
mod net_tiny;
mod no_inodes;
mod node_lost;
mod pause;
mod peer_link;
mod power_loss;
mod process_crash;
mod process_stop;
mod rack_down;
mod release;
mod segment_missing;
mod stale_lap;
mod store_fails;
mod store_foreign;
mod store_lies;
mod store_loses;
mod store_narrow;
mod store_rollback;
mod store_wrong;
mod sync_hangs;
mod sync_lies;
pub mod target;
mod timers;
mod torn_tail;

use crate::chance::{Chance, Entity, Purpose};
use crate::heap::{MS, Nanos};
use crate::marks::MarkSet;
use crate::scenario::{BadInput, Parameter, Params};
use crate::world::World;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use target::{Target, Trigger};

/// What goes wrong.
pub trait Fault: fmt::Debug + Send + Sync {
    /// It happens now. False if there was nothing to harm: the node was down already, say.
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool;
    /// It is over; called once for each strike that did harm, with what [`Fault::strike`] left in `hit`.
    fn mend(&self, world: &mut World, hit: &mut Hit);
    /// Whether a strike only lies in wait, for an operation say: then the fault counts when it bites, and not before.
    fn lies_in_wait(&self) -> bool {
        false
    }
    /// The second node that it names, if any.
    fn peer(&self) -> Option<&Target> {
        None
    }
}

/// One blow of a fault.
#[derive(Clone, Debug)]
pub struct Hit {
    /// Whom it meets.
    pub node: u32,
    /// When it is over.
    pub until: Nanos,
    /// Number of its strike: tells what overlapping strikes left in the world apart.
    pub n: u32,
    /// Index of the fault in [`FAULTS`].
    pub row: usize,
    /// Chance of this blow alone.
    pub chance: Chance,
    /// Whatever the fault has to remember until it is mended.
    pub memo: u64,
}

/// A blow in the schedule.
#[derive(Clone, Debug)]
pub struct Strike {
    /// When it comes.
    pub at: Nanos,
    /// How long it lasts.
    pub lasts: Nanos,
    /// Whom it meets.
    pub node: u32,
    /// Its stream of chance.
    pub stream: u32,
    /// Index of the fault in the scenario.
    pub spec: usize,
    /// Live between strike and mend.
    pub hit: Option<Hit>,
    /// What has become of its aim.
    pub moment: Moment,
}

/// How far an aimed strike has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Moment {
    /// It is not due yet, or not aimed.
    Unsought,
    /// It waits for its role, trigger or mark.
    Awaited,
    /// It has struck as it was aimed.
    Found,
    /// It has struck without its trigger or mark.
    Missed,
}

/// A `[[fault]]` of a scenario.
#[derive(Clone, Debug)]
pub struct Spec {
    /// Index in [`FAULTS`].
    pub row: usize,
    /// Number of its first strike in all streams of chance; stays when other faults are removed.
    pub stream: u32,
    /// Which node.
    pub target: Target,
    /// What it waits for there.
    pub trigger: Option<Trigger>,
    /// Whether it gives up waiting after three quarters of the remaining span, and strikes.
    pub anyway: bool,
    /// With `Some`, it waits for the turn in which the node reaches one of these.
    pub marks: Option<MarkSet>,
    /// When it strikes.
    pub when: Range<Nanos>,
    /// How long it lasts.
    pub mend: Range<Nanos>,
    /// How often it strikes.
    pub times: u32,
    /// What it does.
    pub fault: Arc<dyn Fault>,
}

/// A fault in the table.
pub struct Row {
    /// What a scenario calls it.
    pub name: &'static str,
    /// What it does, in one line.
    pub about: &'static str,
    /// The keys that `make` reads.
    pub parameters: &'static [Parameter],
    /// Reads its own parameters.
    pub make: fn(&Params<'_>) -> Result<Arc<dyn Fault>, BadInput>,
    /// Draws the lines of its own parameters for a scenario of the swarm.
    pub draw: fn(&mut Chance) -> String,
}

/// Every fault, sorted by name.
pub const FAULTS: &[Row] = &[
    bit_rot::ROW,
    checkpoint::ROW,
    cleanup_fails::ROW,
    client_cut::ROW,
    clock_drift::ROW,
    clock_frozen::ROW,
    clock_step::ROW,
    conn_reset::ROW,
    crash_at::ROW,
    crash_loop::ROW,
    crash_storm::ROW,
    depose::ROW,
    disk_full::ROW,
    disk_lost::ROW,
    disk_old::ROW,
    disk_slow::ROW,
    disk_stuck::ROW,
    disk_swapped::ROW,
    disk_unmounted::ROW,
    eio::ROW,
    flapping::ROW,
    foreign_files::ROW,
    half_open::ROW,
    hard_links::ROW,
    latent_error::ROW,
    lost_write::ROW,
    misdirected_read::ROW,
    misdirected_write::ROW,
    net_clog::ROW,
    net_delay::ROW,
    net_flip::ROW,
    net_hold::ROW,
    net_slow::ROW,
    net_tiny::ROW,
    no_inodes::ROW,
    node_lost::ROW,
    pause::ROW,
    peer_link::ROW,
    power_loss::ROW,
    process_crash::ROW,
    process_stop::ROW,
    rack_down::ROW,
    release::ROW,
    segment_missing::ROW,
    stale_lap::ROW,
    store_fails::ROW,
    store_foreign::ROW,
    store_lies::ROW,
    store_loses::ROW,
    store_narrow::ROW,
    store_rollback::ROW,
    store_wrong::ROW,
    sync_hangs::ROW,
    sync_lies::ROW,
    timers::ROW,
    torn_tail::ROW,
];

/// Those that wait for something of the disk, and do no harm unless they can wait for a while.
pub const PATIENT: &[&str] = &["crash_at", "eio"];

/// What happens together in the world: a bug needs two of a kind more often than one of each.
pub const KINDS: &[&[&str]] = &[
    &["crash_at", "crash_storm", "power_loss", "process_crash", "torn_tail"],
    &["crash_at", "disk_full", "disk_slow", "disk_stuck", "eio", "process_crash"],
    &["clock_drift", "clock_frozen", "clock_step", "crash_at", "pause", "power_loss", "timers"],
    &["client_cut", "conn_reset", "half_open", "net_clog", "net_delay", "net_flip", "net_hold"],
];

/// The duration of a fault that stays (`mend = "never"`), and that an operator has to remedy.
pub const NEVER: Nanos = 1000 * 3_600_000 * MS;

/// Strikes of one fault at most; the streams of the next fault begin so many later.
pub const TIMES_MAX: u32 = 16;

/// The keys that every fault has besides `kind`.
pub const COMMON: &[Parameter] = &[
    (
        "where",
        "\"any\"",
        "target: any, node N, leader, leader(TOPIC/PARTITION), follower, \
         follower(TOPIC/PARTITION), controller, coordinator, group coordinator or \
         transaction coordinator",
    ),
    ("while", "", "wait until the target has pending work: uncommitted, marker, worker or read"),
    ("anyway", "false", "stop waiting after 3/4 of the remaining span, and strike all the same"),
    ("on", "", "wait until the target reaches one of these marks, separated by spaces"),
    ("when", "", "start time or range, such as \"5s..40s\"; by default the last 95% of span"),
    ("mend", "\"50ms..2s\"", "duration, a range of durations, or never: until an operator acts"),
    ("times", "1", "number of injections, at most 16"),
    ("stream", "", "random number stream; written by sim shrink"),
];

impl Spec {
    /// Reads a `[[fault]]`. `number` is its place in the scenario.
    pub fn read(
        params: &mut Params<'_>,
        number: usize,
        nodes: u32,
        span: Nanos,
    ) -> Result<Spec, BadInput> {
        let kind = params.required("kind")?;
        let row = FAULTS.iter().position(|row| row.name == kind);
        let names = || FAULTS.iter().map(|row| row.name).collect::<Vec<_>>();
        let row = row.ok_or_else(|| params.wrong_choice("kind", &names()))?;
        let (target, trigger) = (Target::read(params, "where")?, Trigger::read(params)?);
        let anyway = params.flag("anyway")?.unwrap_or(false);
        target.check(params, "where", nodes)?;
        let when = params.time_range("when")?.unwrap_or(span / 20..span);
        if when.start >= span {
            return Err(params.bad("`when` begins after the scenario's `span`"));
        }
        let spec = Spec {
            row,
            stream: params
                .number("stream", 0..4000)?
                .unwrap_or(u64::from(TIMES_MAX) * number as u64) as u32,
            anyway,
            target,
            trigger,
            marks: target::marks(params)?,
            when: when.start..when.end.min(span),
            mend: match params.time_range("mend") {
                Err(_)
                    if params.text("mend").is_ok_and(|text| text.as_deref() == Some("never")) =>
                {
                    NEVER..NEVER + 1
                }
                range => range?.unwrap_or(50 * MS..2000 * MS),
            },
            times: params.number("times", 1..u64::from(TIMES_MAX) + 1)?.unwrap_or(1) as u32,
            fault: (FAULTS[row].make)(params)?,
        };
        spec.fault.peer().map_or(Ok(()), |peer| peer.check(params, "peer", nodes))?;
        Ok(spec)
    }

    /// Whether its node is chosen only when it strikes.
    pub fn is_aimed(&self) -> bool {
        self.target.is_role() || self.trigger.is_some() || self.marks.is_some()
    }

    /// The strikes that a seed draws.
    pub fn strikes(&self, seed: u64, spec: usize, nodes: u32) -> Vec<Strike> {
        let strike = |n| {
            let mut chance = Chance::of(seed, Entity::Fault(self.stream + n), Purpose::Timing);
            let drawn = chance.below(u64::from(nodes)) as u32;
            let node = if let Target::Node(node) = self.target { node } else { drawn };
            let (at, lasts) = (chance.within(self.when.clone()), chance.within(self.mend.clone()));
            Strike {
                at,
                lasts,
                node,
                stream: self.stream + n,
                spec,
                hit: None,
                moment: Moment::Unsought,
            }
        };
        (0..self.times).map(strike).collect()
    }

    /// The name that scenarios call it by.
    pub fn name(&self) -> &'static str {
        FAULTS[self.row].name
    }
}

/// For faults without parameters of their own.
fn no_parameters(_: &mut Chance) -> String {
    String::new()
}
