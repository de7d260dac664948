//! A node: a real shard, its platter and its clock, and how a process is born (how it ends is in [`super::death`]).

use super::death::Remedy;
use super::recorded::{Net, Recorded, Workers};
use super::recording_audit::{Tape, Taped};
use super::scheduled_crashes::{CrashPlan, CrashPoint};
use super::trace::{self, Actor, Kind, Line};
use super::work::Backlog;
use super::{Death, World, WorldEvent};
use crate::chance::{Chance, Entity, Purpose};
use crate::clock::Clock;
use crate::digest::Digest;
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::ledger::Ledger;
use crate::link::Piece;
use crate::platter::{Platter, Role};
use crate::scenario::Scenario;
use sordini_btree::BTreeMap;
use sordini_core::limits::EVENTS_PER_TURN_MAX;
use sordini_core::node::fencing::{CONFLICT, UNSUPPORTED_LEVEL};
use sordini_core::peers::memory::OLDER_COPY;
use sordini_core::seam::{
    self, Adapters, CloseReason, ConnId, Event, Fact, Job, Machine, Now, Outbox,
};
use sordini_core::shard::Shard;
use sordini_log::disk::Lane;
use sordini_log::{LogId, Mono, Offset, Room};
use sordini_marks::MarkCounts;
use std::fmt;
use std::sync::Arc;

/// How old records get where nobody says anything else, ms: Kafka's default, and ours.
const RETENTION_MS: i64 = 7 * 24 * 3_600_000;

/// One turn in so many recomputes derived state. A wrong index or counter outlasts that many.
const INVARIANTS_ONE_IN: u64 = 61;
/// Work that is done in slices asks for the next turn at once, but ends sooner than this.
const OVERDUE_TURNS_MAX: u32 = 1000;

/// A broker with its disk and its clock.
#[derive(Clone, Debug)]
pub struct Node {
    /// Its number.
    pub id: u32,
    /// Its disk.
    pub platter: Platter,
    /// Its clocks.
    pub clock: Clock,
    /// Whether the process runs.
    pub up: bool,
    /// Whether the machine has power: without, nothing is refused, there is only silence.
    pub powered: bool,
    /// Counts processes; what belongs to another life is dropped.
    pub life: u32,
    /// Whether clients may connect.
    pub listening: bool,
    /// Whether other nodes may.
    pub listening_to_peers: bool,
    /// Whether the process was asked to end.
    pub stopping: bool,
    /// How many faults hold the process still.
    pub paused: u32,
    /// Added to the mean time of the network.
    pub net_delay: Nanos,
    /// Added to the time of every piece.
    pub net_more: Nanos,
    /// Added to the mean time of one piece in fifty.
    pub net_tail: Nanos,
    /// How long a byte takes, either way, ns.
    pub byte_ns: Nanos,
    /// How many faults leave kernels next to no room.
    pub tiny: u32,
    /// In so many Produce requests to come a bit will flip.
    pub flips: u32,
    /// API keys whose next request stalls, each until the given time.
    pub late_requests: Vec<(i16, Nanos)>,
    /// How many faults hold what comes, and what goes.
    pub clogged_in: u32,
    /// See `clogged_in`.
    pub clogged_out: u32,
    /// How many times longer the disk takes; 1 if nothing is wrong.
    pub disk_factor: u64,
    /// Until then the disk is busy with what it began while it was slow.
    pub(super) slow_until: Nanos,
    /// Whether it has logged that a replica lacks space for a batch, since the operator looked.
    pub(super) asks_for_space: bool,
    /// How many faults hold each lane.
    pub stuck: [u32; 3],
    /// How many faults hold its syncs.
    pub syncs_stuck: u32,
    /// How many faults keep workers from completing jobs.
    pub workers_stuck: u32,
    /// Files of these roles hold what is asked of them, and with it all that must wait behind it.
    pub stuck_roles: Vec<Role>,
    /// Mean time by which timers come too late.
    pub timers_late: Nanos,
    /// How many faults have timers come too early.
    pub timers_early: u32,
    /// What ends one life after another.
    pub storms: Vec<CrashPlan>,
    /// What ends the process at an operation of its disk.
    pub traps: Vec<CrashPoint>,
    /// Whether a process ever came so far that the journal says what time it was.
    pub knows_the_time: bool,
    /// Whether this process read damage to something that recovery needs.
    pub ruined: bool,
    /// Whether it may have to give up over it.
    pub may_refuse: bool,
    /// Whether a power loss may have left garbage at the end of its journal.
    pub has_garbled_journal: bool,
    /// Whether a process served after it had read such damage: what it wrote does not fit what comes back when that is mended.
    pub(super) built_on_ruins: bool,
    /// Whether its disk is an older copy of itself, and nobody may believe what it says.
    pub(super) is_older_copy: bool,
    /// How often in a row a process ended itself before it listened.
    pub(super) refusals: u32,
    /// Offsets whose bytes lie under damage that was read.
    pub(super) damaged: BTreeMap<LogId, Vec<(u64, u64)>>,
    /// Disk operations left to this life.
    pub(super) ops_left: Option<u64>,
    /// Operations of each lane that are under way.
    pub(super) working: [u32; 3],
    /// Operations of each lane that would be done if it were not stuck.
    pub(super) held: [u32; 3],
    /// Faults of the disk when this process began: if there are more, an end of the process is excused.
    faults_at_boot: u64,
    /// Times that the disk was too full, when this process began.
    full_at_boot: u64,
    /// When its disk was last nearly full, or refused a write.
    pub(super) short_of_space_at: Option<Nanos>,
    /// How many writes it had refused by the last turn.
    pub(super) space_refusals: u64,
    /// When the last fault that affects it ends, or has ended.
    pub(super) disturbed_until: Option<Nanos>,
    /// The marks of this process after its last turn.
    pub(super) marks: MarkCounts,
    /// Whether a process ever listened: from then on a full disk is no reason to end.
    pub founded: bool,
    pub(crate) shard: Shard,
    /// The events of a process, if the scenario wants its recording checked.
    pub(super) tape: Option<Tape>,
    pub(super) out: Outbox,
    pub(super) inbox: Vec<Event>,
    /// The jobs that its workers have, and those that wait for one.
    pub(super) jobs: Vec<Job>,
    pub(super) backlog: Backlog,
    /// How many of them will be done at a time that is known.
    pub(super) jobs_due: usize,
    turn_due: bool,
    /// The earliest timer in the heap.
    timer_at: Nanos,
    /// The deadline of the process after its last turn.
    deadline: Option<Mono>,
    /// How many ticks in a row have ended with a deadline that was already due.
    overdue_turns: u32,
    pub(super) turns: Chance,
    pub(super) disk: Chance,
    seeds: Chance,
    timers: Chance,
    pub(super) work: Chance,
}

/// So often a process tries to start on a damaged disk before whoever watches over it gives up.
pub(super) const REFUSALS_MAX: u32 = 3;

impl Node {
    /// An empty disk and no process.
    pub fn new(seed: u64, id: u32, scenario: &Scenario) -> Node {
        let who = Entity::Node(id);
        let mut platter = Platter::with(scenario.disk.of(id));
        platter.capacity = scenario.disk_bytes_of(id).unwrap_or(scenario.pace.disk_bytes);
        let is_taped = scenario.checks.is_named(crate::check::RECORDINGS)
            && seed % u64::from(scenario.nodes) == u64::from(id);
        Node {
            id,
            platter,
            clock: Clock::default(),
            up: false,
            powered: true,
            life: 0,
            listening: false,
            listening_to_peers: false,
            stopping: false,
            paused: 0,
            net_delay: 0,
            net_more: 0,
            net_tail: 0,
            byte_ns: 0,
            tiny: 0,
            flips: 0,
            late_requests: Vec::new(),
            clogged_in: 0,
            clogged_out: 0,
            disk_factor: 1,
            slow_until: 0,
            asks_for_space: false,
            stuck: [0; 3],
            syncs_stuck: 0,
            workers_stuck: 0,
            stuck_roles: Vec::new(),
            timers_late: 0,
            timers_early: 0,
            storms: Vec::new(),
            traps: Vec::new(),
            knows_the_time: false,
            ruined: false,
            may_refuse: false,
            has_garbled_journal: false,
            built_on_ruins: false,
            is_older_copy: false,
            refusals: 0,
            damaged: BTreeMap::new(),
            ops_left: None,
            working: [0; 3],
            held: [0; 3],
            faults_at_boot: 0,
            full_at_boot: 0,
            short_of_space_at: None,
            space_refusals: 0,
            disturbed_until: None,
            marks: MarkCounts::default(),
            founded: false,
            shard: shard(scenario, id, &Ledger::default(), [0; 32]),
            tape: is_taped.then(Tape::default),
            out: Outbox::default(),
            inbox: Vec::new(),
            jobs: Vec::new(),
            backlog: Backlog::default(),
            jobs_due: 0,
            turn_due: false,
            timer_at: Nanos::MAX,
            deadline: None,
            overdue_turns: 0,
            turns: Chance::of(seed, who, Purpose::Turns),
            disk: Chance::of(seed, who, Purpose::Disk),
            seeds: Chance::of(seed, who, Purpose::Seed),
            timers: Chance::of(seed, who, Purpose::Timers),
            work: Chance::of(seed, who, Purpose::Work),
        }
    }

    /// Whether it will not start again: its disk is damaged beyond what recovery can decide, and it says so each time.
    pub fn is_lost(&self) -> bool {
        !self.up && self.refusals >= REFUSALS_MAX
    }

    /// Whether the process has nothing to think about, and all that was appended is in its journal.
    pub(super) fn has_synced(&self) -> bool {
        let (storage, journal) =
            (self.shard.node().storage(), self.platter.ready_in(Lane::Journal));
        let is_told = storage.is_synced() || storage.room() == Room::ReadOnly;
        is_told && journal == 0 && self.inbox.is_empty() && self.jobs.is_empty()
    }

    /// Whether the process serves, on a machine to which nothing happens that it would have to wait
    /// for, and whose clock has run as it should since then.
    pub(super) fn is_well(&self, since: Nanos, now: Nanos) -> bool {
        let disk_is_well = self.disk_factor == 1
            && self.slow_until <= now
            && self.stuck == [0; 3]
            && self.syncs_stuck == 0
            && self.stuck_roles.is_empty()
            && self.platter.faults.is_empty()
            && self.platter.counts.full == self.full_at_boot;
        let due = self.shard.deadline().map(|mono| self.clock.when(mono));
        let is_late = due.is_some_and(|due| due < now && self.timer_at > now);
        let serves = self.listening && !self.stopping && self.paused == 0;
        serves && disk_is_well && !is_late && self.clock.is_steady_since(since)
    }

    /// Whether requests wait for room in the journal, which a slow disk makes slowly, or batches for
    /// workers, who may be slow too.
    pub(super) fn is_full(&self) -> bool {
        let snapshot = self.shard.snapshot();
        snapshot.stalled > 0 || snapshot.queued > 0
    }

    /// Whether every one of these offsets lies under damage that was read.
    fn is_damaged(&self, log: LogId, from: Offset, to: Offset) -> bool {
        let spans = self.damaged.get(&log).map_or(&[][..], Vec::as_slice);
        (from.0..to.0).all(|at| spans.iter().any(|(from, to)| (*from..*to).contains(&at)))
    }

    /// After a turn: a deadline that stays due keeps a real event loop at 100% of a core. While
    /// a timer is late, the turns without its tick cannot meet the deadline.
    fn check_spinning(&mut self, now: Mono, has_ticked: bool) -> Result<(), Failure> {
        let is_overdue = self.deadline.is_some_and(|due| due <= now);
        self.overdue_turns =
            if is_overdue { self.overdue_turns + u32::from(has_ticked) } else { 0 };
        if self.overdue_turns <= OVERDUE_TURNS_MAX {
            return Ok(());
        }
        let what = format!(
            "node {} spins: {OVERDUE_TURNS_MAX} ticks in a row have ended with a deadline due",
            self.id
        );
        Err(Failure::new(crate::progress::NO_HANG, what))
    }

    /// When a timer that is due at `due` comes: then, if no fault has it come late or early.
    fn timer(&mut self, due: Nanos, now: Nanos) -> Nanos {
        let late = match self.timers_late {
            0 => 0,
            mean => self.timers.exponential(mean),
        };
        // Ever earlier timers would never end.
        let early = self.timers_early > 0 && due - now > MS && self.timers.odds(1, 2);
        if early { now + MS + self.timers.below(due - now - MS) } else { due.saturating_add(late) }
    }

    /// What the process is told of time and space.
    pub(super) fn now(&self, at: Nanos) -> Now {
        Now { mono: self.clock.mono(at), wall: self.clock.wall(at), disk_free: self.platter.free() }
    }

    /// Whether an injected disk error explains a fatal error. A node that serves must survive a
    /// failed read, and must name the write that failed.
    fn is_failed_by_fault(&self, why: &str) -> bool {
        let names_write = why.contains("injected EIO") && !why.contains("EIO: Read");
        self.platter.counts.faults != self.faults_at_boot && (names_write || !self.listening)
    }

    /// Whether the process does not serve yet, and its disk has been too full for a write.
    pub(super) fn starts_without_space(&self) -> bool {
        !self.listening && self.platter.counts.full > self.full_at_boot
    }

    /// Whether a new data directory found no space: then a process says how much it needs, and ends.
    fn lacks_space_to_begin(&self) -> bool {
        !self.founded && self.platter.counts.full > self.full_at_boot
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = match (self.up, self.listening) {
            (false, _) => "is down",
            (true, false) => "is not listening",
            (true, true) => "listens",
        };
        write!(f, "node {} {state}", self.id)
    }
}

pub(super) fn shard(scenario: &Scenario, id: u32, ledger: &Ledger, seed: [u8; 32]) -> Shard {
    let (mut broker, limits) = scenario.settings_of(id);
    if scenario.cluster {
        ledger.fleet.configure(id, &mut broker);
    }
    broker.feature_level_max = ledger.releases.level_max(id, broker.feature_level_max);
    if ledger.causes.is_keyless(id) {
        broker.given.retain(|key, _| !key.starts_with("remote.log."));
        broker.remote = sordini_core::config::broker::BrokerConfig::default().remote;
    }
    Shard::new(broker, limits, scenario.storage.clone(), seed)
}

/// A start is refused with these words where both checkpoints are of no use. Damage that was read
/// before explains it, also if it was not fatal then: the older one needs more of the journal.
const OLDER_CHECKPOINT: &str = "the newest checkpoint is corrupt";

/// A node of a cluster refuses to start with these words if its journal ends in garbage.
const DAMAGED_END: &str = "the last commit batch of the journal is corrupt";

/// A follower logs this if a batch needs a larger journal file than its disk has space for.
const NO_SPACE_FOR_BATCH: &str = "so this replica cannot catch up";

impl World {
    /// A process begins on the node's disk as it is. Nothing happens if one is running.
    pub fn boot(&mut self, id: u32) {
        let node = &mut self.nodes[id as usize];
        if node.up || self.ledger.fleet.parked.contains(&id) {
            return;
        }
        let mut seed = [0; 32];
        seed.as_chunks_mut::<8>().0.iter_mut().for_each(|b| *b = node.seeds.bits().to_le_bytes());
        node.shard = shard(&self.scenario, id, &self.ledger, seed);
        node.tape.iter_mut().for_each(|tape| tape.on_boot(&node.shard));
        node.life += 1;
        node.ruined = node.built_on_ruins;
        node.may_refuse = node.built_on_ruins && node.platter.counts.lifted > 0;
        (node.up, node.powered, node.listening, node.stopping) = (true, true, false, false);
        node.listening_to_peers = false;
        node.clock.boot(self.now);
        (node.out, node.marks) = (Outbox::default(), MarkCounts::default());
        node.faults_at_boot = node.platter.counts.faults;
        node.full_at_boot = node.platter.counts.full;
        (node.working, node.held) = ([0; 3], [0; 3]);
        node.timer_at = Nanos::MAX;
        node.turn_due = false;
        (node.jobs_due, node.backlog) = (0, Backlog::default());
        let life = node.life;
        self.tell_as(Kind::Boot, Actor::Node(id), || format!("process starts (run {life})"));
        self.note_return(id);
        self.deliver(id, Event::Boot);
        let listener = sordini_core::seam::ListenerId(1);
        if self.scenario.broker.sasl(listener).is_some_and(|sasl| sasl.keys.is_some()) {
            self.deliver(id, Event::Keys { listener, keys: crate::ledger::access::KEY_SET.into() });
        }
        self.threaten(id);
    }

    /// Something happens to the process; it takes its turn soon.
    pub(super) fn deliver(&mut self, id: u32, event: Event) {
        let node = &mut self.nodes[id as usize];
        if node.up {
            node.inbox.push(event);
            self.wake(id);
        }
    }

    /// The process takes its turn soon, if there is anything for it.
    pub fn wake(&mut self, id: u32) {
        let node = &mut self.nodes[id as usize];
        if node.up && node.paused == 0 && !node.turn_due && !node.inbox.is_empty() {
            node.turn_due = true;
            let delay = node.turns.below(2 * self.scenario.pace.turn + 1);
            let what = WorldEvent::Turn { node: id, life: node.life };
            self.heap.push(self.now + delay, what);
        }
    }

    /// A turn: what has come, one flush, and the effects.
    pub(super) fn turn(&mut self, id: u32, life: u32) -> Result<(), Failure> {
        let right_ms = self.wall_ms();
        let World { nodes, hash, story, log_names, net_ops, marks, now, ledger, .. } = self;
        let node = &mut nodes[id as usize];
        if !node.up || node.life != life {
            return Ok(());
        }
        node.turn_due = false;
        if node.paused > 0 {
            return Ok(());
        }
        let at = node.now(*now);
        ledger.ahead_ms = ledger.ahead_ms.max(at.wall.0 - right_ms);
        ledger.behind_ms = ledger.behind_ms.max(right_ms - at.wall.0);
        // A clock that is wrong from the start is believed, and then a default counts that no run is long enough for.
        let boots = matches!(node.inbox.first(), Some(Event::Boot));
        if boots && !node.knows_the_time && at.wall.0 - right_ms >= RETENTION_MS {
            ledger.retention.ms.get_or_insert(RETENTION_MS);
        }
        let count = node.inbox.len().min(EVENTS_PER_TURN_MAX);
        let idle = count == node.inbox.len();
        let has_ticked = node.inbox[..count].iter().any(|event| matches!(event, Event::Tick));
        let validated_ns = node.shard.inline_validation_ns();
        let told = story.is_some().then(Vec::new);
        let mut events = node.inbox.drain(..count).inspect(|event| {
            trace::add(hash, event);
            if let Some(story) = story {
                let text = log_names.entry(id).or_default().event(event);
                story.push(Line { at: *now, kind: Kind::Take, actor: Actor::Node(id), text });
            }
        });
        // The iterator's borrow of the hash ends before effects are written down.
        let mut outer = Digest::default();
        let mut disk = Recorded { platter: &mut node.platter, hash: &mut outer, marks, told };
        let mut effects = Digest::default();
        let mut work = Digest::default();
        let adapters = Adapters {
            net: &mut Net(net_ops, &mut effects),
            disk: &mut disk,
            workers: &mut Workers(&mut node.jobs, &mut work),
        };
        let machine = &mut Taped(&mut node.shard, node.tape.as_mut());
        let alive = seam::turn(machine, at, &mut events, idle, adapters, &mut node.out);
        drop(events);
        let told = disk.told.unwrap_or_default();
        hash.number(effects.finish());
        hash.number(outer.finish());
        hash.number(work.finish());
        for op in told {
            self.tell_as(Kind::Submit, Actor::Node(id), || format!("submits {op}"));
        }
        self.check_inline_validation(id, validated_ns)?;
        self.nodes[id as usize].backlog.check(id)?;
        if !self.nodes[id as usize].out.facts.is_empty() {
            self.handle_notes(id)?;
        }
        if alive {
            self.effects(id);
            self.nodes[id as usize].check_spinning(at.mono, has_ticked)?;
            self.check_audit_events(id)?;
            self.check_manifests(id)?;
            self.check_returned(id)?;
            self.start_store(id)?;
            self.take_source_ops(id);
            if self.events.is_multiple_of(INVARIANTS_ONE_IN) {
                self.nodes[id as usize].shard.invariants();
            }
        }
        self.count_turn(id);
        self.follow_stops(id);
        self.tell_stands(id);
        if let Some(what) = self.nodes[id as usize].platter.destroyed() {
            return Err(Failure::new("others_files_kept", format!("node {id}: {what}")));
        }
        self.check_wrong_disks(id)?;
        self.check_levels(id)?;
        self.look_at_replicas(id)
    }

    /// What the machine reported.
    fn handle_notes(&mut self, id: u32) -> Result<(), Failure> {
        let mut facts = std::mem::take(&mut self.nodes[id as usize].out.facts);
        let (mut fatal, mut drained) = (None, false);
        if self.story.is_some() {
            self.log_names.entry(id).or_default().learn(&facts);
        }
        for fact in facts.drain(..) {
            trace::add(&mut self.hash, &fact);
            self.marks.see_fact(&fact);
            self.check_stop(id, &fact)?;
            let kind = match &fact {
                Fact::HighWatermark { .. } => Kind::Watermark,
                _ => Kind::Fact,
            };
            if let Some(text) = self.log_names.get(&id).map(|names| names.fact(&fact)) {
                self.tell_as(kind, Actor::Node(id), || text);
            }
            let is_outdated = matches!(&fact, Fact::Fatal(why) if why.contains(UNSUPPORTED_LEVEL))
                && self.level_refused(id);
            let node = &mut self.nodes[id as usize];
            match &fact {
                // The process ends for the first one, of which others in that turn may follow.
                Fact::Fatal(_) if fatal.is_some() => {}
                Fact::Fatal(_) if is_outdated => fatal = Some(Remedy::Upgrade),
                Fact::Recovered { replayed_bytes, .. } => {
                    self.meter.count_replay(*replayed_bytes);
                    node.knows_the_time = true;
                    node.audit_trimmed_state()?;
                }
                Fact::HighWatermark { log, offset } => {
                    self.watermarks.insert((id, *log), *offset);
                    continue;
                }
                Fact::Fatal(why) if node.has_garbled_journal && why.contains(DAMAGED_END) => {
                    self.looks.entry("never_fatal").or_default().excuses(true);
                    // The operator replaces the disk, as the message says.
                    (node.ruined, node.refusals) = (true, REFUSALS_MAX - 1);
                    fatal = Some(Remedy::Restart);
                }
                Fact::Fatal(why)
                    if !self.looks.entry("never_fatal").or_default().excuses(
                        node.is_failed_by_fault(why)
                            || node.may_refuse
                            || node.ruined && why.contains(OLDER_CHECKPOINT)
                            || node.lacks_space_to_begin()
                            || node.is_older_copy && why.contains(OLDER_COPY),
                    ) =>
                {
                    let why = format!("node {id} exited without a disk fault: {why}");
                    return Err(Failure::new("never_fatal", why));
                }
                Fact::Fatal(why) => {
                    if why.contains(OLDER_COPY) {
                        self.count_refusal();
                    }
                    fatal = Some(Remedy::Restart);
                }
                // No wrong disk is ever admitted here, so only a bug explains a conflict.
                Fact::Warning(what) if what.contains(NO_SPACE_FOR_BATCH) => {
                    node.asks_for_space = true
                }
                Fact::Warning(what) if what.contains(CONFLICT) && !self.old_disks.has_foreign => {
                    return Err(Failure::new("no_conflict", format!("node {id}: {what}")));
                }
                Fact::Drained => drained = true,
                Fact::Leads { .. } => self.ledger.causes.failover_at = self.now,
                Fact::Faulty { log, from, to } if !node.is_damaged(*log, *from, *to) => {
                    let what = format!(
                        "{log}: offsets {from}..{to} are reported corrupt, but faults did not \
                             damage all of them"
                    );
                    return Err(Failure::new("nothing_faulty", what));
                }
                _ => {}
            }
            if let Fact::PartitionCreated { topic, partition, log } = &fact {
                self.logs.insert((id, *log), (topic.clone(), *partition));
            }
            self.facts.push((self.now, id, fact));
        }
        self.nodes[id as usize].out.facts = facts;
        if let Some(remedy) = fatal {
            self.ended(id, remedy);
        } else if drained {
            self.down(id, Death::Stop);
        }
        Ok(())
    }

    /// What the turn wants of disk, network and clock.
    fn effects(&mut self, id: u32) {
        let mut ops = std::mem::take(&mut self.net_ops);
        for op in ops.drain(..) {
            self.obey(id, op);
        }
        self.net_ops = ops;
        for lane in [Lane::Journal, Lane::Store, Lane::Reads] {
            self.start_disk(id, lane);
        }
        self.start_work(id);
        let node = &mut self.nodes[id as usize];
        node.deadline = node.shard.deadline();
        if let Some(mono) = node.deadline {
            let at = node.timer(node.clock.when(mono).max(self.now + 1), self.now);
            if at < node.timer_at {
                node.timer_at = at;
                self.heap.push(at, WorldEvent::Timer { node: id, life: node.life });
            }
        }
        // More has come than one turn takes.
        self.wake(id);
    }

    /// The machine's deadline may have come.
    pub(super) fn timer(&mut self, id: u32, life: u32) {
        let node = &mut self.nodes[id as usize];
        if !node.up || node.life != life || node.timer_at != self.now {
            return; // an earlier one came in between, or it belongs to another life
        }
        node.timer_at = Nanos::MAX;
        let Some(mono) = node.deadline else { return };
        let at = node.clock.when(mono);
        if at <= self.now || node.timers_early > 0 {
            self.deliver(id, Event::Tick);
        } else {
            let at = node.timer(at, self.now);
            node.timer_at = at;
            self.heap.push(at, WorldEvent::Timer { node: id, life });
        }
    }

    /// The process is done with a connection whose other end may not know yet.
    pub(super) fn orphan(&mut self, conn: ConnId, told: bool) {
        let Some(link) = self.links.find_mut(conn) else { return };
        link.life = None;
        link.queued.clear();
        link.unread.clear();
        if told {
            self.send_outward(conn, Piece::Close(CloseReason::Peer));
        }
        self.links.retire(conn);
    }
}

/// Scenarios are shared between threads that each run worlds of their own.
const _: fn(&Arc<Scenario>) = |scenario| {
    fn shared<T: Send + Sync>(_: &T) {}
    shared(scenario);
};
