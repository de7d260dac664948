//! Backup, restore and import: the code of the real tools, on a fork of the world.
//!
//! The fork begins where the safety phase ends, with its lagging replicas and open transactions.
//! A tool is killed, loses power, or meets an I/O error or an unreadable object, and is run again.
//! Its source may be damaged, and its directories hold foreign files and hard links. A new broker
//! then starts on the result, and must serve what the ledger and the cluster had when the copy
//! began.

mod audit;
mod bucket;
mod disk;
mod holds;
mod host;
mod remedy;
mod rewind;
mod sources;
mod stall;
mod takeover;
mod unreadable;

use super::audit::PATIENCE;
use super::{Actor, Kind, World};
use crate::chance::{Chance, Entity, Purpose};
use crate::check::RESTORED;
use crate::failure::Failure;
use crate::heap::MS;
use crate::image::{Held, Image};
use crate::platter::Base;
use crate::scenario::{Scenario, Tool};
pub(super) use audit::Promise;
use audit::{Excuses, Logs};
use disk::{Contents, Files, Mishap, Trap};
use host::{Client, LIVE, Machine};
use sordini_backup::disk::Disk;
use sordini_backup::host::Host;
use sordini_backup::import::{self, Target};
use sordini_backup::restore::{Access, Plan, Point};
use sordini_backup::{Blocked, FORMAT_FILE, INCOMPLETE, Remedy, cluster, single};
use sordini_btree::BTreeSet;
use sources::Sources;
use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use takeover::Announced;

/// The check of the offsets that a backup reports as deleted during it.
const OUTRUN: &str = "shortfall_true";
/// The writers stop once they have sent so many records during one backup. Where they are much
/// faster than the copy, each further backup would take many times longer than the last.
const BACKLOG_MAX: u64 = 2000;
/// The new data directory.
const TARGET: &str = "/new";
/// A directory that looks like a log's, and is the operator's.
const FOREIGN: &str = "saved-1";
/// The broker that starts on the result. It deletes nothing, not even what the restore has aborted.
const RESTORED_BROKER: &str = r#"
title = "a restored broker"
[storage]
size = "tiny"
[broker]
"log.cleaner.enable" = false
"log.retention.ms" = -1
"#;
const RESTORED_TIERING: &str = r#"
"remote.log.storage.system.enable" = true
"remote.log.manager.task.interval.ms" = 100
"#;

fn target() -> Target {
    let node = Some(Scenario::parse("", RESTORED_BROKER).expect("a scenario").broker.node_id);
    Target { data: TARGET.into(), node, keep_expired: true, ..Target::default() }
}

fn failure(what: impl Into<String>) -> Failure {
    Failure::new(RESTORED, what.into())
}

fn remedy(error: &anyhow::Error) -> Option<&Remedy> {
    error.downcast_ref::<Blocked>().map(|blocked| &blocked.remedy)
}

fn tell(world: &mut World, line: impl FnOnce() -> String) {
    world.tell_as(Kind::Note, Actor::World, line);
}

impl World {
    /// The fork for the scenario's tool, if it has one.
    pub fn fork_for_tool(&self) -> Option<World> {
        self.scenario.tool.map(|_| self.clone())
    }

    /// Runs the tool on that fork. After a failure this world is the fork, with its story.
    pub fn check_tool(&mut self, fork: Option<World>) -> Result<(), Failure> {
        let (Some(mut fork), Some(tool)) = (fork, self.scenario.tool) else { return Ok(()) };
        let mut chance = Chance::of(self.seed, Entity::Fault(u32::MAX), Purpose::Effect);
        let folding = if chance.odds(1, 4) { vec!["backup", "new"] } else { Vec::new() };
        let files = Files::new(folding, self.wall_ms());
        let machine = Machine::new(&mut fork, files, chance);
        let (access, (kept, intact, old, announced)) = (Access::ReadOnly, Default::default());
        let trial = Trial { machine, tool, access, kept, intact, old, announced };
        if let Err(failure) = trial.run().and_then(|()| fork.audit_peaks()) {
            *self = fork;
            return Err(failure);
        }
        if let Some(looks) = fork.looks.get(OUTRUN) {
            self.looks.insert(OUTRUN, *looks);
        }
        self.looks.insert(RESTORED, fork.looks.get(RESTORED).copied().unwrap_or_default());
        Ok(())
    }

    /// Whether a fault has destroyed data, or may keep a broker from writing any.
    fn is_beyond_tools(&self) -> bool {
        let is_harmed = |node: &super::Node| {
            let platter = &node.platter;
            !platter.is_sound() || platter.may_lie() || platter.counts.bites > 0 || node.ruined
        };
        self.scenario.pace.disk_bytes < 1 << 30 || self.nodes.iter().any(is_harmed)
    }
}

/// A tool, and the restore or import that it ends with.
struct Trial<'a> {
    machine: Machine<'a>,
    tool: Tool,
    /// What the result may do with the object store.
    access: Access,
    /// Directories that no tool may change, with their files.
    kept: Vec<(PathBuf, Contents)>,
    /// The directories that were restored, if damage has cost them no record.
    intact: Option<Vec<PathBuf>>,
    /// The cluster as it was when it was lost, if it comes back.
    old: Option<World>,
    announced: RefCell<Announced>,
}

impl Trial<'_> {
    fn world<T>(&self, act: impl FnOnce(&mut World) -> T) -> T {
        act(&mut self.machine.world.borrow_mut())
    }

    fn is_tiered(&self) -> bool {
        self.world(|world| world.scenario.broker.remote.is_enabled)
    }

    fn run(mut self) -> Result<(), Failure> {
        if self.world(|world| world.is_beyond_tools()) {
            self.world(|world| world.looks.entry(RESTORED).or_default().excuses(true));
            return Ok(());
        }
        // An unclean election takes back what was committed.
        let is_unclean = self.world(|world| world.scenario.mentions("unclean"));
        let mut promise = self.world(|world| Promise::of(world));
        let listed = self.world(|world| world.store.listed.1.clone());
        self.world(World::heal);
        let age = self.faults().filter(|_| !is_unclean).map_or(0, |faults| faults.age);
        if matches!(self.tool, Tool::Backup | Tool::Import) {
            self.world(|world| world.store.recover());
        }
        let is_level = match self.tool {
            Tool::Bucket => return self.restore_bucket(is_unclean),
            Tool::Import => true,
            Tool::Restore => is_unclean || age == 0 && self.machine.odds(1, 3),
            Tool::Backup | Tool::BackupData => is_unclean,
        };
        if is_level {
            self.converge()?;
            promise = self.world(|world| Promise::of(world));
        }
        if self.machine.odds(1, 2) {
            self.machine.files.put(&Path::new(TARGET).join(FORMAT_FILE), Vec::new());
            self.plant(Path::new(TARGET));
        }
        let sources = match self.tool {
            Tool::Import => self.machine.lay_out_as_kafka()?,
            Tool::Restore => self.machine.copy_nodes(is_level),
            _ => self.back_up(&mut promise, !is_level)?,
        };
        if age > 0 {
            self.age_the_copy(age)?;
        }
        self.lose_cluster();
        // Chunks may have expired since a backup, which only a takeover finds out.
        if self.is_tiered()
            && (self.tool == Tool::BackupData
                || age > 0
                || self.tool == Tool::Restore && self.machine.odds(1, 2))
        {
            self.access = Access::Force;
        }
        self.access = self.faults().and_then(|faults| faults.access).unwrap_or(self.access);
        self.converge()?;
        let mut original = self.world(audit::read)?;
        let is_current = is_level && !is_unclean;
        let Some(excuses) = self.restore(sources, (&original, &promise), is_current)? else {
            return Ok(());
        };
        for (dir, before) in &self.kept {
            let now = self.machine.files.contents(dir);
            if let Some(file) =
                before.keys().chain(now.keys()).find(|f| before.get(*f) != now.get(*f))
            {
                return Err(failure(format!("a tool has changed {}", dir.join(file).display())));
            }
        }
        self.check_late_return()?;
        if matches!(self.tool, Tool::Restore | Tool::Import) {
            self.machine.check_epochs(Path::new(TARGET))?;
        }
        let restored = self.serve()?;
        for (place, log) in &mut original {
            log.holes = self.machine.store.borrow().losses.offsets(*place);
            log.holes.extend(self.hidden_replacements(*place, &listed));
        }
        if self.access == Access::TakeOver && !is_unclean && excuses.lossy.is_none() {
            self.check_nothing_later(&original, &restored, &|place| promise.start(place))?;
        }
        if excuses.lossy.is_none() {
            let promised = |place| promise.start(place)..promise.end(place, &original[&place]);
            self.check_losses_reported(&original, &restored, &promised)?;
        }
        self.world(|world| {
            promise.check(
                (&original, &restored),
                &excuses,
                world.looks.entry(RESTORED).or_default(),
            )
        })?;
        self.check_rewind(&restored)
    }

    /// Clients finish, and all replicas catch up.
    fn converge(&self) -> Result<(), Failure> {
        self.world(|world| {
            world.clients.iter_mut().for_each(|client| client.making = false);
            let within = world.scenario.checks.converged_within;
            world.converge_with_operator(within)?;
            world.lively = false;
            world.await_with_space("liveness", "the catch-up of all replicas", World::is_level)
        })
    }

    /// Nothing in a directory may change from now on.
    fn keep(&mut self, dir: PathBuf) {
        self.machine.files.sync();
        let contents = self.machine.files.contents(&dir);
        self.kept.push((dir, contents));
    }

    fn plant(&mut self, dir: &Path) {
        let foreign = dir.join(FOREIGN);
        self.machine.files.put(&foreign.join(format!("{:020}.log", 0)), b"mine".to_vec());
        self.keep(foreign);
    }

    /// Runs a tool once, perhaps into a mishap. Returns its error, and whether that is explained.
    fn attempt(
        &self,
        may_fail: bool,
        tool: &dyn Fn() -> anyhow::Result<()>,
    ) -> Result<Option<(anyhow::Error, bool)>, Failure> {
        let Machine { files, chance, unreadable, .. } = &self.machine;
        let trap = {
            let chance = &mut *chance.borrow_mut();
            let after = *chance.pick(&[
                "",
                "",
                "updating",
                "incomplete",
                ".log",
                "journal",
                "checkpoint/",
                "metadata-",
            ]);
            let changes = if after.is_empty() { chance.exponential(40) } else { chance.below(14) };
            let mishaps = [Mishap::Error, Mishap::Kill, Mishap::PowerLoss, Mishap::PowerLoss];
            (may_fail && chance.odds(2, 3)).then(|| Trap {
                mishap: *chance.pick(&mishaps),
                after,
                changes,
            })
        };
        files.arm(trap);
        if may_fail && self.faults().is_some() {
            self.machine.spoil_an_object();
        }
        self.machine.start_clock();
        let may_die = may_fail && self.machine.odds(1, 4);
        self.machine.die_after.set(may_die.then(|| self.machine.below(20)));
        let error = tool().err();
        let (mishap, unread) = (files.disarm(), unreadable.take().key());
        self.machine.failure.take().map_or(Ok(()), Err)?;
        if mishap == Some(Mishap::PowerLoss) || error.is_none() && self.machine.odds(2, 3) {
            files.crash(&mut chance.borrow_mut());
        }
        self.world(|world| {
            let error = error.as_ref().map(|error| format!("{error:#}"));
            unread.iter().for_each(|key| tell(world, || format!("a tool cannot read {key}")));
            tell(world, || format!("a tool meets {mishap:?}, and fails with {error:?}"))
        });
        Ok(error.map(|error| (error, mishap.is_some() || unread.is_some())))
    }

    /// Takes a few backups into one directory. `promise` becomes that of the last complete one.
    fn back_up(&mut self, promise: &mut Promise, is_loaded: bool) -> Result<Sources, Failure> {
        self.world(|world| {
            world.ledger.fleet.operator = Some(u32::MAX); // its restarts are faults
            world.clients.iter_mut().for_each(|client| client.making = is_loaded);
            let serves =
                |world: &World| world.members().all(|node| node.listening) && world.is_led();
            world.run_until(PATIENCE, "liveness", "the election of all leaders", serves)
        })?;
        let has_target = self.machine.files.stat(Path::new(TARGET)).is_ok();
        let dir = &PathBuf::from(match has_target && self.machine.odds(1, 2) {
            true => "/new/backup-2026-12-28",
            false => "/backup",
        });
        let is_cluster = self.world(|world| world.scenario.cluster);
        if is_cluster && is_loaded && self.machine.odds(1, 4) {
            self.machine.kill_after.set(Some(self.machine.below(40)));
        }
        let (runs, mut has_backup) = (1 + self.machine.below(4), false);
        for run in 0.. {
            let (now, removed) = self.world(|world| (Promise::of(world), audit::removed(world)));
            let is_outrun = |error: &anyhow::Error| {
                self.world(|world| {
                    let may_be = match remedy(error) {
                        Some(Remedy::SlowCompaction) => {
                            self.tool == Tool::Backup && self.machine.may_lack_hold(world)
                        }
                        Some(Remedy::KeepSegments) => host::may_outrun_checkpoints(world),
                        _ => false,
                    };
                    may_be && audit::removed(world) != removed
                })
            };
            let disks = || self.world(|w| w.nodes.iter().map(|n| n.platter.capacity).collect());
            let sizes: Vec<u64> = disks();
            let has_grown = || disks().iter().zip(&sizes).any(|(now, before)| now > before);
            let sent = || self.world(|world| world.ledger.tally.records[0]);
            let sent_before = sent();
            let outcome = self.attempt(run < runs, &|| self.back_up_once(dir))?;
            if sent() - sent_before > BACKLOG_MAX {
                self.machine.stop_writers();
            }
            match outcome {
                None => {
                    *promise = now;
                    if !std::mem::replace(&mut has_backup, true) {
                        self.plant(dir);
                    }
                    if self.machine.odds(1, 3) {
                        let snapshot = PathBuf::from(format!("/snapshot-{run}"));
                        self.machine.files.link_all(dir, &snapshot);
                        self.keep(snapshot);
                    }
                    if self.machine.was_slow() {
                        break;
                    }
                }
                Some((_, true)) => {}
                Some((error, false)) if is_outrun(&error) => self.machine.stop_writers(),
                Some((error, _))
                    if error.is::<cluster::Transient>()
                        && (has_grown() || self.world(World::add_requested_space)?) =>
                {
                    let name = "a backup that times out until a full disk is enlarged";
                    self.world(|world| world.ledger.tolerates(name, true));
                }
                // Each backup ends the other's pause of commits.
                Some((error, _)) if error.is::<cluster::Transient>() && self.has_rival() => {
                    let name = "a backup that times out beside another";
                    self.world(|world| world.ledger.tolerates(name, true));
                    self.machine.stop_writers();
                }
                Some((error, _)) => return Err(failure(format!("a backup failed: {error:#}"))),
            }
            if has_backup && run + 1 >= runs {
                break;
            }
            self.machine.pass(self.machine.below(200 * MS));
        }
        self.machine.kill_after.set(None);
        let mut segments = self.machine.segments(dir, &|_| false);
        segments.retain(|segment| segment.partition != FOREIGN);
        Ok(Sources { dirs: vec![dir.clone()], segments })
    }

    fn back_up_once(&self, dir: &Path) -> anyhow::Result<()> {
        if self.tool == Tool::BackupData {
            return single::run(&self.machine, Path::new(LIVE), dir).map(drop);
        }
        let mut client = Client { machine: &self.machine, node: 0 };
        cluster::Cluster::reconnect(&mut client);
        let outcome = cluster::back_up(&self.machine, &mut client, dir, Duration::from_secs(30))?;
        let world = &mut self.machine.world.borrow_mut();
        for (name, offsets) in &outcome.missing {
            tell(world, || format!("the backup is outrun at {offsets:?} of {name}"));
            world.looks.entry(OUTRUN).or_default().judge();
            // A recreated topic has the same name.
            let is_kept = world.ledger.incarnations.all.is_empty()
                && audit::has_offset(world, name, offsets.end - 1);
            anyhow::ensure!(!is_kept, "it lacks {offsets:?} of {name}, which were not deleted");
        }
        Ok(())
    }

    /// Runs a tool until the target is complete, or it fails without a passing fault.
    fn fill_target(
        &self,
        mishaps: &mut u64,
        tool: &dyn Fn() -> anyhow::Result<()>,
    ) -> Result<Option<anyhow::Error>, Failure> {
        let has = |name: &str| self.machine.files.stat(&Path::new(TARGET).join(name)).is_ok();
        while let Some((error, is_explained)) = self.attempt(*mishaps > 0, tool)? {
            if has("checkpoint/current") && !has(INCOMPLETE) {
                break; // a broker would start from it, so it must be complete
            } else if is_explained {
                *mishaps -= 1;
            } else if self.machine.false_listings.take() == 0 {
                return Ok(Some(error));
            }
        }
        Ok(None)
    }

    /// Whether a workload is sending the requests of another backup.
    fn has_rival(&self) -> bool {
        self.world(|world| {
            world.scenario.mentions("kind = \"backups\"") && world.clients.iter().any(|c| c.making)
        })
    }

    /// Restores or imports until the target is complete, and does what the errors advise. `None`
    /// if there is nothing to restore. `is_current` says that the store has no later records.
    fn restore(
        &mut self,
        sources: Sources,
        (original, promise): (&Logs, &Promise),
        is_current: bool,
    ) -> Result<Option<Excuses>, Failure> {
        let Sources { mut dirs, segments } = sources;
        let damage = self.machine.odds(2, 3).then(|| self.machine.damage(&segments)).flatten();
        let harmful = damage.filter(|(segment, _)| !segment.has_twin);
        dirs.iter().for_each(|dir| self.keep(dir.clone()));
        let mut target = target();
        let mut mishaps = self.machine.below(3);
        let plan = |machine: &Machine<'_>, dirs: &[PathBuf], target: &Target, access| {
            Plan::from_dirs(machine, dirs, &Point::default(), target, access)
        };
        self.begin_restore(&|target, access| plan(&self.machine, &dirs, target, access))?;
        // The chunks of a nested cluster look like tails.
        let is_tail = |key: &String| crate::store::objects::Kind::Tail.has(key);
        let has_foreign_tails = self.machine.store.borrow().foreign.iter().any(is_tail);
        let may_be_later =
            !is_current || damage.is_some() || self.has_losses() || has_foreign_tails;
        loop {
            let tool = || match self.tool {
                Tool::Import => import::run(&self.machine, &dirs, &target).map(drop),
                _ => self.execute(&|to, access| plan(&self.machine, &dirs, to, access), &target),
            };
            let Some(error) = self.fill_target(&mut mishaps, &tool)? else { break };
            // A remedy that gives records up needs damage, and none may be asked for twice.
            let before = (self.access, target.skip_damaged, dirs.len());
            match remedy(&error) {
                Some(Remedy::ForceAndSkipDamaged) if self.has_losses() => {
                    (self.access, target.skip_damaged) = (Access::Force, true);
                }
                _ if self.needs_confirmation(&error) => self.access = Access::Force,
                Some(Remedy::Force) if may_be_later => self.access = Access::Force,
                Some(Remedy::SkipDamaged) if harmful.is_some() => target.skip_damaged = true,
                Some(Remedy::OmitTakeOver) => self.access = Access::ReadOnly,
                Some(Remedy::OmitDirectory(dir)) if dirs.len() > 1 => dirs.retain(|one| one != dir),
                Some(Remedy::OmitDirectory(_)) if promise.is_empty() => return Ok(None),
                _ if original.is_empty() => return Ok(None),
                _ => {}
            }
            if before == (self.access, target.skip_damaged, dirs.len()) {
                return Err(failure(format!("{:?} failed: {error:#}", self.tool)));
            }
        }
        self.intact = harmful.is_none().then_some(dirs);
        // Of a missing file of Kafka's only a gap is left, which is listed but is no error.
        let is_lossy =
            |is_removed: bool| target.skip_damaged || is_removed && self.tool == Tool::Import;
        let lossy = harmful.filter(|(_, is_removed)| is_lossy(*is_removed));
        Ok(Some(Excuses {
            lossy: lossy.map(|(segment, _)| segment.partition.clone()),
            lost_from: lossy.map_or(0, |(segment, _)| segment.base()),
            has_uncommitted: matches!(self.tool, Tool::Restore | Tool::Import),
        }))
    }

    /// Starts a broker on the target, and reads everything.
    fn serve(&self) -> Result<Logs, Failure> {
        self.serve_and(TARGET, |restored| self.check_store(restored))
    }

    /// The same on any directory, with another check of that broker.
    fn serve_and(
        &self,
        dir: &str,
        check: impl FnOnce(&mut World) -> Result<(), Failure>,
    ) -> Result<Logs, Failure> {
        let (mut dirs, mut files) = (BTreeSet::new(), Vec::new());
        for (path, bytes) in self.machine.files.contents(Path::new(dir)) {
            let path = path.to_str().expect("UTF-8").to_owned();
            if let Some((dir, _)) =
                path.split_once('/').filter(|(dir, _)| !dir.starts_with("backup-"))
            {
                dirs.insert(dir.to_owned());
                files.push((path, bytes as Arc<dyn Base>));
            }
        }
        // A tool whose clock is behind cannot tell what retention would delete elsewhere.
        let wall_ms = self.machine.wall_ms().min(self.machine.now_ms());
        let seed = self.world(|world| world.seed);
        let image = Image { dirs: dirs.into_iter().collect(), files, wall_ms, held: Held::new() };
        let mut text = RESTORED_BROKER.to_owned();
        if self.is_tiered() {
            // A copy must leave the store alone, also if it is not told to.
            let is_read_only = self.access == Access::ReadOnly && self.machine.odds(1, 2);
            text += &format!("{RESTORED_TIERING}\"remote.log.storage.read.only\" = {is_read_only}");
        }
        let scenario = Scenario::parse("", &text).and_then(|s| s.on(Arc::new(image)));
        let mut world = World::new(seed, Arc::new(scenario.expect("a scenario")));
        world.store.inherit(&self.machine.store.borrow());
        for (place, offsets) in &self.announced.borrow().lost {
            world.store.losses.inherit(*place, offsets.clone());
        }
        if self.world(|original| original.story.is_some()) {
            world.begin_story();
        }
        let logs = world.recover().and_then(|()| audit::read(&mut world));
        let logs = logs.and_then(|logs| check(&mut world).map(|()| logs));
        for line in world.story.into_iter().flatten().filter(|_| logs.is_err()) {
            self.world(|original| tell(original, || format!("restored: {line}")));
        }
        logs.map_err(|found| failure(format!("the restored broker: {found}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::{Watch, run};

    #[test]
    fn a_backup_that_retention_outruns_ends_while_producers_write() {
        let text = include_str!("../../../../scenarios/tools/backup_outrun.toml");
        let scenario = Arc::new(Scenario::parse("backup_outrun", text).expect("a scenario"));
        let is_outrun = |seed| {
            let outcome = run(&scenario, seed, Watch::default());
            assert!(outcome.failure.is_none(), "{:?}", outcome.failure);
            outcome.report.looks.contains_key(OUTRUN)
        };
        assert!(scenario.all_seeds().any(is_outrun));
    }
}
