//! A run: the safety phase, the liveness phase, the audit; and what it came to.
//!
//! In the safety phase faults strike and clients work. A cluster must then serve with only a majority
//! healed. Then all faults end for good, clients begin nothing new, and within a
//! bound everything must have converged: every broker listens, every operation is answered. Then an auditor reads
//! everything and every check looks at it. A run in which nothing was acknowledged, or whose scenario has faults
//! of which none did harm, proves nothing and is a failure of the harness.

use crate::check::{AllLooks, Looks};
use crate::cost::Costs;
use crate::failure::Failure;
use crate::fault::FAULTS;
use crate::heap::{MS, Nanos, SECOND};
use crate::ledger::Tally;
use crate::ledger::causes::Tolerated;
use crate::marks::{MARKS, Marks};
use crate::mirroring::{Shared, Tasks};
use crate::scenario::{Scenario, show};
use crate::story::name_partitions;
use crate::world::aims::Aims;
use crate::world::{Line, Node, World};
use sordini_marks::{MARKS as CORE_MARKS, MarkCounts};
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// What one or more runs came to.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Runs.
    pub runs: u64,
    /// Events.
    pub events: u64,
    /// Virtual time.
    pub simulated: u128,
    /// Disk operations.
    pub disk_ops: u64,
    /// What brokers spent.
    pub costs: Costs,
    /// What clients did.
    pub tally: Tally,
    /// Strikes that did harm, by row of [`FAULTS`].
    pub struck: Vec<u64>,
    /// What became of the aimed ones.
    pub aims: Aims,
    /// Rare states.
    pub marks: Marks,
    /// Rare places in the core.
    pub reached: MarkCounts,
    /// How often each check judged, and looked away.
    pub looks: AllLooks,
    /// How often workloads and the audit accepted something because of a known cause.
    pub tolerated: Tolerated,
    /// The longest time that an operation took while a majority of a cluster was healthy.
    pub longest_outage: Option<Nanos>,
    /// Hash of the trace; of several runs, the sum of theirs.
    pub hash: u64,
}

/// How to watch a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Watch {
    /// Write the story down.
    pub story: bool,
    /// Keep the hash after every event.
    pub hashes: bool,
    /// Stop there, before the liveness phase if that comes later.
    pub until: Option<Nanos>,
}

/// A run with what became of it.
#[derive(Debug)]
pub struct Outcome {
    /// In numbers.
    pub report: Report,
    /// What did not hold.
    pub failure: Option<Failure>,
    /// What happened, if it was written down.
    pub story: Vec<Line>,
    /// The hash after each event and the length of the story then, if they were kept.
    pub hashes: Vec<(u64, usize)>,
}

/// Runs a scenario with a seed.
pub fn run(scenario: &Arc<Scenario>, seed: u64, watch: Watch) -> Outcome {
    let _watched = crate::watchdog::watch(&scenario.file, Some(seed));
    let mut world = World::new(seed, Arc::clone(scenario));
    world.hashes = watch.hashes.then(Vec::new);
    if watch.story {
        world.begin_story();
    }
    let lived = catch_unwind(AssertUnwindSafe(|| live(&mut world, watch)));
    let failure = match lived {
        Ok(lived) => lived.err(),
        Err(panic) => Some(Failure::new("no_panic", words(&*panic))),
    };
    let mut story = world.story.take().unwrap_or_default();
    let named = |text: &str| name_partitions(text, &world.ledger.topics);
    let failure = failure.map(|f| Failure { at: world.now, what: named(&f.what), ..f });
    story.iter_mut().for_each(|line| line.text = named(&line.text));
    let hashes = world.hashes.take().unwrap_or_default();
    Outcome { report: Report::of(&world), failure, story, hashes }
}

/// The phases.
fn live(world: &mut World, watch: Watch) -> Result<(), Failure> {
    world.on_each_cluster(|cluster| {
        cluster.watch_advances(true);
        Ok(())
    })?;
    let shared = Shared::default();
    let mut migration = Tasks::of_migration(&shared, world)?;
    let span = world.scenario.span;
    let until = watch.until.unwrap_or(Nanos::MAX);
    let mut report_at = Some(world.damage_report_at());
    let mut inquiry_at = world.inquiry_at();
    while world.next().is_some_and(|(at, _)| at <= span.min(until)) {
        if inquiry_at.take_if(|at| *at <= world.now).is_some() {
            world.inquire()?;
        }
        if report_at.take_if(|at| *at <= world.now).is_some() {
            world.check_damage_report()?;
        }
        world.judge_explanation()?;
        migration.step(world)?;
    }
    if until < span {
        return Ok(());
    }
    world.now = world.now.max(span);
    world.on_each_cluster(check_under_faults)?;
    let mut fork = world.fork_for_tool();
    // A tool kills, fences and damages its cluster behind the back of the faults.
    fork.iter_mut().for_each(|fork| fork.watch_advances(false));
    world.heal();
    world.on_each_cluster(World::remedy_store)?;
    migration.finish(world)?;
    world.on_each_cluster(converge)?;
    world.check_standby()?;
    world.end_mirroring(|second| audit(second, None))?;
    audit(world, fork)?;
    is_meaningful(world)
}

fn check_under_faults(world: &mut World) -> Result<(), Failure> {
    world.audit_recordings()?;
    world.await_balance()?;
    world.check_availability()?;
    world.check_incidents()?;
    world.check_calm_progress()
}

fn converge(world: &mut World) -> Result<(), Failure> {
    let within = world.scenario.checks.converged_within;
    if world.scenario.is_drawn && world.scenario.cluster && world.ledger.tally.acked == 0 {
        world.await_first_acknowledgement(within)?;
    }
    world.converge_with_operator(within)?;
    world.enforce_bounds();
    Ok(())
}

fn audit(world: &mut World, tool_fork: Option<World>) -> Result<(), Failure> {
    world.audit_degraded_idle()?;
    world.audit()?;
    world.check_tool(tool_fork)?;
    world.audit_costs()
}

fn is_meaningful(world: &World) -> Result<(), Failure> {
    let harness = |what: &str| Err(Failure::new("harness", what));
    // Of a disk that was damaged before anything happened nothing more can be asked.
    let is_ruined = world.nodes.iter().any(Node::is_lost);
    if !world.scenario.loads.is_empty() && world.ledger.tally.acked == 0 && !is_ruined {
        return harness(
            "no operation was acknowledged, so the run tests nothing; increase `span` or `rate`",
        );
    }
    if !world.scenario.faults.is_empty() && world.armed == 0 {
        return harness(
            "no fault had a target, so the run tests nothing; check `where`, `while` and `cluster`",
        );
    }
    Ok(())
}

/// What a panic said.
pub fn words(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|s| (*s).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "a panic".into())
}

impl Report {
    /// What a world came to.
    pub fn of(world: &World) -> Report {
        let mut tolerated = world.ledger.causes.tolerated.clone();
        let restarts = Some(world.ledger.groups.restarts).filter(|count| *count > 0);
        tolerated.extend(restarts.map(|count| ("a generation of a recreated group", count)));
        Report {
            tolerated,
            runs: 1,
            events: world.events,
            simulated: u128::from(world.now),
            disk_ops: world.nodes.iter().map(|n| n.platter.counts.ops).sum(),
            costs: world.costs(),
            tally: world.ledger.tally,
            struck: world.struck.clone(),
            aims: Aims::of(&world.strikes),
            marks: world.marks,
            reached: world.all_marks(),
            looks: world.looks.clone(),
            longest_outage: world.longest_outage,
            hash: world.hash.finish(),
        }
    }

    /// Adds another.
    pub fn add(&mut self, other: &Report) {
        self.runs += other.runs;
        self.events += other.events;
        self.simulated += other.simulated;
        self.disk_ops += other.disk_ops;
        self.costs.add(&other.costs);
        self.tally.add(&other.tally);
        self.struck.resize(FAULTS.len(), 0);
        self.struck.iter_mut().zip(&other.struck).for_each(|(a, b)| *a += b);
        self.aims.add(&other.aims);
        self.marks.add(&other.marks);
        self.reached.add(&other.reached);
        for (check, looks) in &other.looks {
            self.looks.entry(check).or_default().add(*looks);
        }
        for (name, count) in &other.tolerated {
            *self.tolerated.entry(name).or_default() += count;
        }
        self.longest_outage = self.longest_outage.max(other.longest_outage);
        self.hash = self.hash.wrapping_add(other.hash);
    }

    /// Every mark and every place in the core with a name, what it stands for, and how often it was reached.
    pub fn reaches(&self) -> impl Iterator<Item = (String, &'static str, u64)> {
        let marks = MARKS.iter().map(|(m, about)| (format!("{m:?}"), *about, self.marks.of(*m)));
        let places = CORE_MARKS.iter();
        marks.chain(places.map(|(r, about)| (format!("{r:?}"), *about, self.reached.of(*r))))
    }

    /// The faults that did harm, and how often each.
    pub fn faults(&self) -> String {
        let struck = FAULTS.iter().zip(&self.struck).filter(|(_, n)| **n > 0);
        let struck: Vec<String> = struck.map(|(row, n)| format!("{} {n}", row.name)).collect();
        if struck.is_empty() { "none".into() } else { struck.join(", ") }
    }

    /// The checks that looked away more often than they judged, with both numbers.
    pub fn blind(&self) -> impl Iterator<Item = (&'static str, Looks)> {
        let all = self.looks.iter().map(|(check, looks)| (*check, *looks));
        all.filter(|(_, looks)| looks.excused > looks.judged)
    }

    /// Every tolerance that was used, and every check that was excused, with its count.
    pub fn tolerances(&self) -> String {
        let excused = self.looks.iter().filter(|(_, looks)| looks.excused > 0);
        let checks = excused.map(|(check, Looks { judged, excused })| {
            format!("{excused:>10}  the check {check}, beside {judged} cases checked\n")
        });
        let accepted = self.tolerated.iter().map(|(name, count)| format!("{count:>10}  {name}\n"));
        accepted.chain(checks).collect()
    }

    /// Virtual seconds.
    pub fn simulated_s(&self) -> f64 {
        self.simulated as f64 / SECOND as f64
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let simulated = show((self.simulated / 1_000_000 * 1_000_000) as Nanos);
        let Tally { begun, acked, refused, unknown, records } = self.tally;
        writeln!(
            f,
            "{} runs, {} events, {simulated} simulated, {} disk operations, hash {:016x}",
            self.runs, self.events, self.disk_ops, self.hash
        )?;
        write!(
            f,
            "operations: {begun} started, {acked} acknowledged, {refused} rejected, {unknown} \
             unknown outcomes; records: {} sent, {} acknowledged, {} read",
            records[0], records[1], records[2]
        )?;
        if !self.aims.is_empty() {
            write!(f, "\n{}", self.aims)?;
        }
        if let Some(outage) = self.longest_outage {
            write!(f, "\nlongest outage with a healthy majority: {} ms", outage / MS)?;
        }
        self.blind().try_for_each(|(check, Looks { judged, excused })| {
            write!(
                f,
                "\n{check}: {judged} cases checked, {excused} skipped because a fault explains \
                 them"
            )
        })
    }
}
