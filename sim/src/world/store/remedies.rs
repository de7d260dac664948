//! The operator of a store that has lost objects runs the remedies that `sordini store status`
//! names. The commands must announce all that they give up, and nothing that is intact.

use crate::check::TIERS;
use crate::failure::Failure;
use crate::heap::{Nanos, SECOND};
use crate::ledger::Part;
use crate::process::Exit;
use crate::store::objects::{self, Kind};
use crate::world::World;
use crate::world::command::describe;
use crate::world::statements::{Records, STATEMENTS, STATUS, items, remedies};
use serde_json::Value;
use sordini_admin::remedy::Action;
use sordini_core::base::store_status::UNSAFE_SKIP;
use sordini_core::metadata::remote::{Chunk, Owner};
use sordini_core::metadata::{FeatureLevel, PartitionId};

/// The operator takes so long to react.
const REACTION: Nanos = 3 * SECOND;

/// Whether `store status` says that a replica waits for this chunk.
fn awaits(status: &Exit, key: &str) -> bool {
    let names_it = |warning: &Value| warning["message"].as_str().is_some_and(|m| m.contains(key));
    items(&status.json()["warnings"]).iter().any(|one| one["kind"] == "last_copy" && names_it(one))
}

impl World {
    /// After the faults: makes the cluster whole again, if the scenario has such an operator.
    pub fn remedy_store(&mut self) -> Result<(), Failure> {
        let losses = &self.store.losses;
        if !self.store.is_remedied || !losses.has(Kind::Claim) && !losses.has(Kind::Chunk) {
            return Ok(());
        }
        self.pause(REACTION)?;
        self.recover()?;
        // The commands need feature level 4, and a claim that was once committed.
        let (home, claim) = (&self.nodes[self.home(0) as usize], self.store.owner);
        let level = home.shard.node().metadata().feature_level();
        if !home.listening || level < FeatureLevel::CUSTODY || claim == 0 {
            self.store.recover();
            return Ok(());
        }
        let (mut announced, mut is_whole) = (self.listed_records(|_, chunk| chunk.is_gap()), false);
        self.store.is_skipping = true;
        while !is_whole {
            self.insist(STATEMENTS, |world| {
                let lost = world.lost_records();
                let stall = match world.has_claim() {
                    true => world.first_unreadable(&lost)?.map(|at| format!("{at:?} are lost")),
                    false => Some("the claim is lost".to_owned()),
                };
                is_whole = stall.is_none();
                let Some(stall) = stall else { return Ok(None) };
                Ok(world.run_remedies(&mut announced)?.map(|said| format!("{stall}, and {said}")))
            })?;
        }
        self.store.is_skipping = false;
        let gaps = self.listed_records(|_, chunk| chunk.is_gap());
        if let Some(gap) = gaps.iter().find(|gap| !announced.iter().any(|all| all.contains(gap))) {
            return Err(Failure::new(STATEMENTS, format!("{gap:?} were given up without a word")));
        }
        if self.store.owner > claim { self.clean_store() } else { Ok(()) }
    }

    fn has_claim(&self) -> bool {
        self.store.intact(&Owner::key(self.store.owner)).is_some()
    }

    /// The records of the listed chunks that the store has lost.
    pub(in crate::world) fn lost_records(&self) -> Vec<Records> {
        let lost = Vec::from_iter(self.store.losses.keys().filter_map(|key| objects::name_of(key)));
        self.listed_records(|place, chunk| !chunk.is_gap() && lost.contains(&(place, chunk.name)))
    }

    pub(in crate::world) fn listed_records(
        &self,
        is_wanted: impl Fn(PartitionId, &Chunk) -> bool,
    ) -> Vec<Records> {
        let mut all = Vec::new();
        for (place, log) in &self.store.logs {
            let Some(start) = log.start else { continue };
            let chunks = self.store.listing.chunks_from(*place, start).iter();
            all.extend(chunks.filter(|chunk| is_wanted(*place, chunk)).map(|chunk| Records {
                topic: log.name.clone(),
                partition: place.1,
                offsets: chunk.name.base.0.max(start)..chunk.next.0,
            }));
        }
        all
    }

    /// Returns the last output, unless a remedy has succeeded.
    fn run_remedies(&mut self, announced: &mut Vec<Records>) -> Result<Option<String>, Failure> {
        let status = self.command(STATUS)?;
        let mut said = Some(describe(STATUS, &status));
        for (_, remedy) in remedies(&status, "problems") {
            let line = format!("{} --json --timeout 10", remedy.command.unwrap_or_default());
            match remedy.action {
                Action::MoveStore => return self.move_store(&line, announced),
                Action::SkipChunk if self.store.puts_back_late => {
                    said = said.and(self.put_back_and_skip(&line)?);
                }
                Action::SkipChunk => {
                    let mut exit = self.command(&format!("{line} --yes"))?;
                    // In a cluster, another replica repairs the corrupt records.
                    let is_stuck = ["lost", "corrupt_on_disk"].map(|key| exit.json()[key] == true);
                    let is_stuck = is_stuck == [true; 2] && !self.scenario.cluster;
                    let is_unread = exit.stderr.contains(UNSAFE_SKIP)
                        && self.store.losses.failing.iter().any(|key| status.stdout.contains(key));
                    // The majority may need the follower that waits for this chunk.
                    let is_awaited = exit.stderr.contains("has no leader")
                        && exit.json()["key"].as_str().is_some_and(|key| awaits(&status, key));
                    let is_unforced = exit.code == 0;
                    if exit.code != 0 && (is_stuck || is_unread || is_awaited) {
                        exit = self.command(&format!("{line} --yes --force"))?;
                    }
                    let plan = exit.json();
                    announced.extend(Records::read(&plan));
                    let key = plan["key"].as_str().unwrap_or_default();
                    if exit.code == 0 && self.store.listed.1.contains(key) {
                        let what = format!("the chunk stays, but {}", describe(&line, &exit));
                        return Err(Failure::new(STATEMENTS, what));
                    }
                    if is_unforced && self.store.returns_after_skip {
                        self.store.put_back(key);
                        self.store.returned_chunks.insert(key.into());
                    }
                    said = said.and((exit.code != 0).then(|| describe(&line, &exit)));
                }
                _ => {}
            }
        }
        Ok(said)
    }

    /// The skip must notice that its chunk is back, even after one false 404. Returns the preview,
    /// unless it names a loss.
    fn put_back_and_skip(&mut self, line: &str) -> Result<Option<String>, Failure> {
        let preview = self.command(&format!("{line} --dry-run"))?;
        let plan = preview.json();
        let Some(key) = plan["key"].as_str().filter(|key| self.store.losses.is_lost(key)) else {
            return Ok(Some(describe(line, &preview)));
        };
        self.store.put_back(key);
        self.store.not_yet_visible = Some(key.into());
        let exit = self.command(&format!("{line} --yes"))?;
        self.store.not_yet_visible = None;
        if exit.code == 0 && exit.json()["key"] == key {
            let what = format!("the chunk was put back, but {}", describe(line, &exit));
            return Err(Failure::new(STATEMENTS, what));
        }
        Ok(None)
    }

    fn move_store(
        &mut self,
        line: &str,
        announced: &mut Vec<Records>,
    ) -> Result<Option<String>, Failure> {
        let preview = self.command(&format!("{line} --dry-run"))?;
        if preview.code != 0 && self.store.is_unrelated() {
            self.store.recover();
        }
        let plan = preview.json();
        if plan["needed"] != true {
            return Ok(Some(describe(line, &preview)));
        }
        for missing in items(&plan["missing"]).iter().filter_map(Records::read) {
            self.accept_loss(&missing)?;
            announced.push(missing);
        }
        let exit = self.command(&format!("{line} --accept-data-loss --yes"))?;
        match (exit.json()["executed"] == true, describe(line, &exit)) {
            (true, said) if !self.has_claim() => {
                Err(Failure::new(STATEMENTS, format!("the claim is lost, but {said}")))
            }
            (is_executed, said) => Ok((!is_executed).then_some(said)),
        }
    }

    fn accept_loss(&mut self, missing: &Records) -> Result<(), Failure> {
        let (Records { topic, partition, offsets }, store) = (missing, &self.store);
        let mut places = store.logs.iter().filter(|(_, log)| log.name == *topic);
        let kept = self.listed_records(|place, chunk| {
            let key = chunk.name.key(place);
            store.losses.is_lost(&key) && store.has_all_parts(&key)
        });
        if !places.any(|(place, _)| store.losses.covers((place.0, *partition), offsets.clone()))
            || kept.iter().any(|records| missing.contains(records))
        {
            return Err(Failure::new(TIERS, format!("a move gives up {missing:?} needlessly")));
        }
        // Without its first chunks, a log starts later.
        for topic in Vec::from_iter(self.ledger.named(topic)) {
            self.ledger.ask_start(Part { topic, partition: *partition }, Some(offsets.end as i64));
        }
        Ok(())
    }

    /// Deletes what is left over. Nothing that is needed may go with it.
    pub(in crate::world) fn clean_store(&mut self) -> Result<(), Failure> {
        let is_due = |key: &&String| self.store.is_left_over(key) && !Kind::Claim.has(key);
        let all = self.store.bucket.objects.keys().filter(|key| !self.store.is_foreign(key));
        let left_over: Vec<String> = all.filter(is_due).cloned().collect();
        self.store.is_cleaned = true;
        self.insist(TIERS, |world| {
            let is_damaged =
                world.store.losses.has(Kind::Everything) || world.may_lack_partitions();
            let line =
                format!("store clean --yes --json{}", if is_damaged { " --force" } else { "" });
            let exit = world.command(&line)?;
            if exit.code != 0 || exit.json()["postponed"] != 0 {
                // It waits for a recovery point.
                return Ok((!world.may_lack_cuts()).then(|| describe(&line, &exit)));
            }
            match left_over.iter().find(|key| world.store.bucket.objects.contains_key(*key)) {
                Some(key) => Err(Failure::new(TIERS, format!("`store clean` leaves {key}"))),
                None => Ok(None),
            }
        })
    }
}
