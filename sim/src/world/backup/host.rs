//! The machine on which the tools run. Its clock and network are those of a world, which goes on
//! while a tool waits, sends a request or reads a running broker's directory.

use super::disk::{Files, read_at};
use super::holds::Hold;
use super::stall::Stall;
use super::unreadable::Unreadable;
use crate::chance::{Chance, Entity, Purpose};
use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::load::wire;
use crate::scenario::Tool;
use crate::store::error;
use crate::world::audit::CLOSED;
use crate::world::store::{Store, Trouble};
use crate::world::{Death, World};
use anyhow::{Result, anyhow, ensure};
use sordini_backup::cluster::{Cluster, Connection, Transient};
use sordini_backup::disk::{Disk, File, Guard, Lock, Mode, Stat};
use sordini_backup::host::{Claim, Course, Host, Job, Total};
use sordini_backup::{CHECKPOINT_REQUEST, FORMAT_FILE, INCOMPLETE};
use sordini_core::api::fetch::backup::HOLD;
use sordini_core::seam::store::{StoreErrorKind, StoreOk, StoreRequest, StoreResult};
use sordini_log::LogId;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::message::fetch::{FetchRequest, FetchResponse};
use sordini_wire::message::list_offsets::{ListOffsetsRequest, ListOffsetsResponse};
use sordini_wire::message::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use sordini_wire::primitive::Str;
use std::cell::{Cell, RefCell};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Where the data directory of a running single broker is mounted.
pub const LIVE: &str = "/live";
/// A tool that is still waiting after so long hangs.
const PATIENCE: Nanos = 120 * SECOND;
/// Besides, it may use the network so often: twenty passes that fetch one batch at a time.
const TRIPS_MAX: u64 = 30_000;
/// The network trips that a segment of `backup --data` takes.
const TRIPS_PER_FILE: u64 = 10;
/// After so long, the operator stops the writers if a backup has lost its hold on compaction.
const LOADED_MAX: Nanos = 20 * SECOND;
/// In one run of so many, the brokers are of a release that cannot hold compaction.
const NO_HOLD_ONE_IN: u64 = 5;
/// One response in so many is lost.
const LOSS_ONE_IN: u64 = 40;
/// So many requests to the store fail in a row at most, which a tool must outlast.
const STORE_FAILURES_MAX: u32 = 4;

/// The host of the tools.
pub struct Machine<'a> {
    pub world: RefCell<&'a mut World>,
    pub files: Files,
    pub chance: RefCell<Chance>,
    /// What went wrong in the world while a tool ran.
    pub failure: RefCell<Option<Failure>>,
    /// The number of requests after which a node is killed.
    pub kill_after: Cell<Option<u64>>,
    /// The number after which the tool is, perhaps while it has paused commits.
    pub die_after: Cell<Option<u64>>,
    /// The object store, as the cluster has left it.
    pub store: RefCell<Store>,
    /// A cluster that writes to it while a tool waits.
    pub old_cluster: RefCell<Option<World>>,
    /// The share of listings that are falsely empty, in percent.
    pub false_listings: Cell<u64>,
    pub unreadable: RefCell<Unreadable>,
    /// Draws that object for each attempt.
    outages: RefCell<Chance>,
    /// How long tools have waited since the world stopped going on with them.
    detached: Cell<Option<Nanos>>,
    /// How far the wall clock is ahead, ms.
    ahead_ms: Cell<i64>,
    /// The requests to the store that have failed in a row.
    store_failures: Cell<u32>,
    deadline: Cell<Nanos>,
    /// When `backup --data` last asked for a checkpoint.
    pass_began: Cell<Nanos>,
    stall: Stall,
    /// When the tool began, and the controller's epoch then.
    begun: Cell<(Nanos, Option<u32>)>,
    ignores_holds: bool,
    hold: Cell<Option<Hold>>,
}

impl<'a> Machine<'a> {
    pub fn new(world: &'a mut World, files: Files, chance: Chance) -> Machine<'a> {
        let ignores_holds = world.scenario.is_drawn && world.seed.is_multiple_of(NO_HOLD_ONE_IN);
        let (deadline, chance) = (Cell::new(world.now + PATIENCE), RefCell::new(chance));
        let store = RefCell::new(world.store.clone());
        let outages = Chance::of(world.seed, Entity::Fault(u32::MAX), Purpose::Store).into();
        let (world, failure) = (RefCell::new(world), RefCell::default());
        let (kill_after, die_after) = (Cell::default(), Cell::default());
        let (begun, old_cluster, false_listings, detached, ahead_ms, store_failures) =
            Default::default();
        Machine {
            world,
            files,
            chance,
            failure,
            kill_after,
            die_after,
            store,
            old_cluster,
            false_listings,
            unreadable: RefCell::default(),
            outages,
            detached,
            ahead_ms,
            store_failures,
            deadline,
            pass_began: Cell::default(),
            stall: Stall::default(),
            begun,
            ignores_holds,
            hold: Cell::default(),
        }
    }

    pub fn odds(&self, n: u64, m: u64) -> bool {
        self.chance.borrow_mut().odds(n, m)
    }

    pub fn below(&self, bound: u64) -> u64 {
        self.chance.borrow_mut().below(bound)
    }

    /// The next attempt may find one object unreadable.
    pub fn spoil_an_object(&self) {
        self.unreadable.replace(Unreadable::draw(&mut self.outages.borrow_mut()));
    }

    /// The load has outrun a backup. The operator stops the writers, and begins again.
    pub fn stop_writers(&self) {
        let world = &mut **self.world.borrow_mut();
        world.clients.iter_mut().for_each(|client| client.making = false);
    }

    /// The world has been read, and need not go on while a tool watches the store for minutes.
    pub fn detach(&self, ahead_ms: i64) {
        self.detached.set(Some(0));
        self.ahead_ms.set(ahead_ms);
    }

    /// Lets only the old cluster go on, if there is one.
    pub fn pass_detached(&self, time: Nanos) {
        self.detached.update(|waited| waited.map(|waited| waited + time));
        let Some(old) = &mut *self.old_cluster.borrow_mut() else { return };
        let bucket = &mut self.store.borrow_mut().bucket;
        std::mem::swap(bucket, &mut old.store.bucket);
        if self.failure.borrow().is_none()
            && let Err(found) = old.pause(time)
        {
            self.fail(super::failure(format!("the old cluster: {found}")));
        }
        std::mem::swap(bucket, &mut old.store.bucket);
    }

    /// What a clock that is right shows, ms.
    pub fn wall_ms(&self) -> i64 {
        self.world.borrow().wall_ms() + (self.detached.get().unwrap_or(0) / MS) as i64
    }

    /// A tool is started.
    pub fn start_clock(&self) {
        self.stall.end();
        let world = self.world.borrow();
        self.deadline.set(world.now + PATIENCE + TRIPS_MAX * world.scenario.pace.net);
        self.begun.set((world.now, world.replicas.newest_epoch(LogId::METADATA)));
    }

    /// Whether the last tool ran so long that writers have made too much for another run.
    pub fn was_slow(&self) -> bool {
        self.world.borrow().now > self.begun.get().0 + LOADED_MAX
    }

    /// Whether the running backup may lack its hold on compaction, through no fault of its own.
    pub fn may_lack_hold(&self, world: &World) -> bool {
        self.ignores_holds || world.replicas.newest_epoch(LogId::METADATA) != self.begun.get().1
    }

    /// Lets the world go on.
    pub fn pass(&self, time: Nanos) {
        let world = &mut **self.world.borrow_mut();
        let end = world.now + time;
        while self.failure.borrow().is_none() && world.next().is_some_and(|(at, _)| at <= end) {
            if let Err(failure) = world.step() {
                self.fail(failure);
            }
        }
        world.now = world.now.max(end);
        // If writers are faster than the copy, each pass then takes longer than the one before.
        let took = end.saturating_sub(self.begun.get().0);
        if took > LOADED_MAX && self.may_lack_hold(world)
            || took > PATIENCE / 2 && may_outrun_checkpoints(world)
        {
            world.clients.iter_mut().for_each(|client| client.making = false);
        }
        if end > self.deadline.get() {
            self.fail(super::failure("the tool is still waiting for the brokers"));
        }
    }

    fn fail(&self, failure: Failure) {
        self.failure.borrow_mut().get_or_insert(failure);
        self.files.kill();
    }

    /// The path within the running broker's directory, if it leads there.
    fn live<'p>(&self, path: &'p Path) -> Option<&'p str> {
        path.to_str()?.strip_prefix(LIVE)?.strip_prefix('/')
    }

    fn read_live(&self, path: &str) -> io::Result<Live> {
        self.pass(self.below(MS / 4));
        self.files.stat(Path::new("/"))?;
        let platter = &self.world.borrow().nodes[0].platter;
        let (bytes, inode) =
            platter.content(path).zip(platter.inode(path)).ok_or(ErrorKind::NotFound)?;
        Ok(Live { bytes, inode })
    }

    fn call<Q: Message, A: Message>(&self, node: i32, request: &Q, version: i16) -> Result<A> {
        self.pass(0);
        self.files.stat(Path::new("/"))?;
        let world = &mut **self.world.borrow_mut();
        let node = if world.scenario.cluster { node as u32 } else { 0 };
        if is_due(&self.die_after) {
            self.files.kill();
        }
        if is_due(&self.kill_after) && world.down(node, Death::Kill) {
            world.boot(node);
        }
        if !world.nodes[node as usize].listening {
            return Err(Transient(anyhow!("node {node} refuses connections")).into());
        }
        let conn = world.connect(None, node);
        let response = world.ask(conn, request, version, Q::API_KEY);
        world.hang_up(conn);
        match response.and_then(|mut body| wire::decoded(&mut body, version)) {
            Ok(response) if !self.odds(1, LOSS_ONE_IN) => Ok(response),
            Err(failure) if failure.check != CLOSED => {
                self.fail(failure);
                Err(anyhow!("the world has failed"))
            }
            _ => Err(Transient(anyhow!("node {node} closed the connection")).into()),
        }
    }

    /// Sends a Fetch, which may hold compaction, or end the hold.
    fn fetch(&self, node: i32, request: &FetchRequest) -> Result<FetchResponse> {
        let mut operations = request.topics.iter().flat_map(|topic| &topic.partitions);
        if request.cluster_id.is_none() || !operations.any(|p| p.partition == HOLD) {
            return self.call(node, request, 17);
        }
        if self.ignores_holds {
            return Ok(FetchResponse::default());
        }
        if let Some(Err(failure)) = self.hold.take().map(|hold| hold.check(&self.world.borrow())) {
            self.fail(failure);
        }
        let sent = self.world.borrow().now;
        let response: FetchResponse = self.call(node, request, 17)?;
        let world = self.world.borrow();
        let until = sent + world.ledger.soonest(request.max_wait_ms as u64);
        let node = if world.scenario.cluster { node as u32 } else { 0 };
        self.hold.set(Hold::of(&world, node, until).filter(|_| response.error_code == 0));
        Ok(response)
    }

    fn call_all<Q: Message, A: Message>(&self, all: Vec<(i32, Q)>, version: i16) -> Result<Vec<A>> {
        let responses: Vec<_> = all.iter().map(|(to, one)| self.call(*to, one, version)).collect();
        responses.into_iter().collect()
    }
}

/// Counts a request.
fn is_due(after: &Cell<Option<u64>>) -> bool {
    after.replace(after.get().and_then(|left| left.checked_sub(1))) == Some(0)
}

impl Host for Machine<'_> {
    fn disk(&self) -> &dyn Disk {
        self
    }

    /// As the real disk opens a data directory.
    fn claim(&self, dir: &Path) -> Result<Box<dyn Claim + '_>> {
        if self.stat(dir).is_err() {
            self.create_dir(dir)?;
        }
        ensure!(self.stat(&dir.join(INCOMPLETE)).is_err(), "{} is incomplete", dir.display());
        if self.stat(&dir.join(FORMAT_FILE)).is_err() {
            let is_empty = self.list(dir)?.iter().all(|name| name.starts_with('.'));
            ensure!(is_empty, "{} is not Sordini's", dir.display());
            self.open(&dir.join(FORMAT_FILE), Mode::Create)?;
        }
        self.sync_dir(dir.parent().expect("no tool works in the root"))?;
        self.sync_dir(dir)?;
        Ok(Box::new(Claimed))
    }

    fn hold(&self, dir: &Path) -> Result<Option<Guard>> {
        ensure!(self.stat(&dir.join(INCOMPLETE)).is_err(), "{} is incomplete", dir.display());
        Ok(None)
    }

    fn now_ms(&self) -> i64 {
        self.wall_ms() + self.ahead_ms.get()
    }

    fn elapsed(&self) -> Duration {
        Duration::from_nanos(self.world.borrow().now + self.detached.get().unwrap_or(0))
    }

    fn sleep(&self, time: Duration) {
        match self.detached.get() {
            Some(_) => self.pass_detached(time.as_nanos() as Nanos),
            None => {
                let charged = self.stall.charge(&self.world.borrow(), time.as_nanos() as Nanos);
                charged.unwrap_or_else(|failure| self.fail(failure));
                self.pass(time.as_nanos() as Nanos);
            }
        }
    }

    fn random(&self) -> Result<[u8; 16]> {
        Ok(std::array::from_fn(|_| self.below(256) as u8))
    }

    fn run(&self, jobs: usize, _: Total, job: &Job<'_>) -> Result<()> {
        let (mut left, course): (Vec<usize>, _) = ((0..jobs).collect(), Course::default());
        while !left.is_empty() {
            let next = self.below(left.len() as u64) as usize;
            job(self, left.swap_remove(next), &course)?;
        }
        Ok(())
    }

    fn defer_interrupts(&self) {}

    fn connect(&self, _: &str, port: u16) -> Result<Box<dyn Connection + '_>> {
        Ok(Box::new(Client { machine: self, node: port.into() }))
    }

    fn store(&self, request: StoreRequest) -> StoreResult {
        self.stall.end();
        if self.files.stat(Path::new("/")).is_err() {
            return error(StoreErrorKind::Unknown, "the tool was killed");
        }
        let has = |key: &str| self.store.borrow().bucket.objects.contains_key(key);
        if let StoreRequest::Get { key, .. } = &request
            && self.unreadable.borrow_mut().refuses(key, has(key))
        {
            return error(StoreErrorKind::Refused, "injected 500 Internal Error");
        }
        let percent = self.false_listings.get();
        if matches!(request, StoreRequest::List { .. }) && percent > 0 && self.odds(percent, 100) {
            return Ok(StoreOk::Keys { keys: Vec::new(), has_more: false });
        }
        let fails = self.store_failures.get() < STORE_FAILURES_MAX && self.odds(1, 8);
        self.store_failures.update(|count| if fails { count + 1 } else { 0 });
        let troubles = [
            Trouble::Refused,
            Trouble::Unconfirmed,
            Trouble::Flipped,
            Trouble::Short,
            Trouble::Missing,
        ];
        let trouble = fails.then(|| *self.chance.borrow_mut().pick(&troubles));
        if trouble == Some(Trouble::Refused) {
            return error(StoreErrorKind::Refused, "injected 503 Slow Down");
        }
        let result = self.store.borrow_mut().bucket.apply(&request);
        let distorted = self.world.borrow_mut().store.distort(result.clone(), trouble);
        // Among thousands of reads, one would flip the corrupt bit back.
        let is_corrupt = match &request {
            StoreRequest::Get { key, .. } => self.store.borrow().losses.is_lost(key),
            _ => false,
        };
        if is_corrupt && trouble == Some(Trouble::Flipped) { result } else { distorted }
    }

    fn refusal(&self, code: ErrorCode, operation: String) -> anyhow::Error {
        anyhow!("cannot {operation}: {}", code.name())
    }

    fn warn(&self, line: &str) {
        let world = &mut self.world.borrow_mut();
        super::tell(world, || line.to_owned());
    }

    fn show_time(&self, ms: i64) -> String {
        format!("{ms} ms")
    }

    fn show_size(&self, bytes: u64) -> String {
        format!("{bytes} B")
    }
}

/// Whether `backup --data` may find every checkpoint outdated. On an ordinary disk, a checkpoint is
/// quicker than any workload.
pub fn may_outrun_checkpoints(world: &World) -> bool {
    world.scenario.tool == Some(Tool::BackupData) && world.scenario.pace.disk >= 5 * MS
}

/// The simulated file system has no size and no format numbers.
struct Claimed;

impl Claim for Claimed {
    fn free(&mut self) -> u64 {
        1 << 40
    }

    fn raise_format(&mut self) -> Result<()> {
        Ok(())
    }
}

impl Disk for Machine<'_> {
    fn stat(&self, path: &Path) -> io::Result<Stat> {
        self.live(path).map_or_else(|| self.files.stat(path), |live| self.read_live(live)?.stat())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.files.list(dir)
    }

    fn canonical(&self, path: &Path) -> io::Result<PathBuf> {
        self.files.canonical(path)
    }

    fn open(&self, path: &Path, mode: Mode) -> io::Result<Box<dyn File + '_>> {
        match self.live(path) {
            None => {
                if mode != Mode::Read {
                    self.stall.end();
                }
                self.files.open(path, mode)
            }
            Some(CHECKPOINT_REQUEST) => {
                self.world.borrow_mut().want_checkpoint(0);
                self.pass_began.set(self.world.borrow().now);
                Ok(Box::new(Live::default()))
            }
            Some(_) if mode != Mode::Read => Err(ErrorKind::ReadOnlyFilesystem.into()),
            Some(live) => Ok(Box::new(self.read_live(live)?)),
        }
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.files.create_dir(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        // The backup is on a network file system, while the broker goes on.
        let scenario = std::sync::Arc::clone(&self.world.borrow().scenario);
        if scenario.tool == Some(Tool::BackupData) && to.to_string_lossy().ends_with(".index") {
            let time = TRIPS_PER_FILE * scenario.pace.net;
            // One long pass is no waiting, but under load the next would be longer still.
            if self.world.borrow().now > self.pass_began.get() + PATIENCE / 2 {
                self.stop_writers();
                self.deadline.update(|deadline| deadline + time);
            }
            self.pass(time);
        }
        self.files.rename(from, to)?;
        if scenario.tool == Some(Tool::BackupData)
            && let Some(dir) = to.to_string_lossy().strip_suffix("/checkpoint/current")
        {
            self.check_origins(Path::new(dir)).unwrap_or_else(|failure| self.fail(failure));
        }
        Ok(())
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.files.remove_file(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.files.remove_dir(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.files.sync_dir(dir)
    }

    fn lock(&self, path: &Path, kind: Lock) -> io::Result<Guard> {
        match self.live(path) {
            Some(_) => self.files.stat(Path::new("/")).and(Err(ErrorKind::WouldBlock.into())),
            None => self.files.lock(path, kind),
        }
    }

    fn pin(&self, path: &Path) -> io::Result<Box<dyn File + Send + Sync>> {
        Ok(Box::new(self.read_live(self.live(path).ok_or(ErrorKind::Unsupported)?)?))
    }

    fn free(&self, _: &Path) -> io::Result<u64> {
        Ok(self.world.borrow().nodes[0].platter.free())
    }
}

/// A file of the running broker, as it was when it was opened. It is never recycled, so it has no
/// other name when it has lost its own.
#[derive(Default)]
struct Live {
    bytes: Vec<u8>,
    inode: u64,
}

impl File for Live {
    fn read_at(&self, bytes: &mut [u8], at: u64) -> io::Result<usize> {
        Ok(read_at(&self.bytes, bytes, at))
    }

    fn write_at(&self, _: &[u8], _: u64) -> io::Result<()> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn stat(&self) -> io::Result<Stat> {
        Ok(Stat { len: self.bytes.len() as u64, id: (1, self.inode), ..Stat::default() })
    }
}

/// A client of the world's brokers. A node's port is its ID.
pub struct Client<'m, 'a> {
    pub machine: &'m Machine<'a>,
    /// The node that it is connected to.
    pub node: i32,
}

impl Cluster for Client<'_, '_> {
    fn metadata(&mut self, topics: Vec<Str>) -> Result<MetadataResponse> {
        let topic = |name| MetadataRequestTopic { name: Some(name), ..Default::default() };
        let topics = Some(topics.into_iter().map(topic).collect());
        let request =
            MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
        let mut response: MetadataResponse = self.machine.call(self.node, &request, 12)?;
        response.brokers.iter_mut().for_each(|broker| broker.port = broker.node_id);
        Ok(response)
    }

    fn fetch_from_controller(&mut self, request: &FetchRequest) -> Result<FetchResponse> {
        let controller = self.metadata(Vec::new())?.controller_id;
        self.machine.fetch(if controller < 0 { self.node } else { controller }, request)
    }

    fn fetch(&mut self, requests: Vec<(i32, FetchRequest)>) -> Result<Vec<FetchResponse>> {
        self.machine.call_all(requests, 17)
    }

    fn list_offsets(
        &mut self,
        requests: Vec<(i32, ListOffsetsRequest)>,
    ) -> Result<Vec<ListOffsetsResponse>> {
        self.machine.call_all(requests, 7)
    }

    /// Each request has a connection of its own.
    fn disconnect(&mut self, _: i32) {}

    fn reconnect(&mut self) {
        let members: Vec<u32> = self.machine.world.borrow().members().map(|node| node.id).collect();
        self.node = *self.machine.chance.borrow_mut().pick(&members) as i32;
    }
}

impl Connection for Client<'_, '_> {
    fn fetch(&mut self, request: &FetchRequest) -> Result<FetchResponse> {
        let response = self.machine.fetch(self.node, request)?;
        self.machine.stall.note_fetch(request, &response);
        Ok(response)
    }
}
