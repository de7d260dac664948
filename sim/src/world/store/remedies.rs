//! What the operator does about losses that stay: `sordini store move`, `skip` and `clean`.

use crate::check::TIERS;
use crate::failure::Failure;
use crate::heap::{MS, SECOND};
use crate::ledger::Part;
use crate::load::wire;
use crate::routing::Destination;
use crate::store::objects::{self, Kind};
use crate::world::audit::{CLOSED, PATIENCE};
use crate::world::{Actor, World};
use sordini_core::base::store_status::{ChunkRange, StoreCommand, StoreReply, Tagged};
use sordini_core::metadata::remote::Owner;
use sordini_core::metadata::{FeatureLevel, Metadata, PartitionId};
use sordini_wire::message::Message;
use sordini_wire::message::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse};

/// How often a command is run again if its error says so, or a failover has interrupted it.
const RUNS_MAX: u32 = 50;

/// A reply, or the message of an error.
type Reply = Result<StoreReply, String>;

fn failed(command: &str, reply: &Reply) -> Failure {
    Failure::new(TIERS, format!("`store {command}` ends with {reply:?}"))
}

impl World {
    /// After the faults: makes the cluster whole again, if the scenario has such an operator.
    pub fn remedy_store(&mut self) -> Result<(), Failure> {
        let losses = &self.store.losses;
        if !self.store.is_remedied || !losses.has(Kind::Claim) && !losses.has(Kind::Chunk) {
            return Ok(());
        }
        // The commands need feature level 4, and a claim that was once committed.
        if self.controller_metadata()?.is_none_or(|m| m.feature_level() < FeatureLevel::CUSTODY)
            || self.store.owner == 0
        {
            self.store.recover();
            return Ok(());
        }
        if self.store.losses.is_lost(&Owner::key(self.store.owner)) {
            self.move_store()?;
        }
        self.store.is_skipping = true;
        self.skip_lost_chunks()?;
        self.store.is_skipping = false;
        Ok(())
    }

    fn move_store(&mut self) -> Result<(), Failure> {
        let (number, mut reply) = (self.store.owner, Ok(StoreReply::Done));
        for _ in 0..RUNS_MAX {
            // The nodes have yet to notice the loss.
            self.pause(200 * MS)?;
            reply = self.store_command(StoreCommand::PlanMove)?;
            if let Ok(StoreReply::Move { job, missing, .. }) = &reply {
                let (job, local_starts) = (*job, self.accept_losses(missing)?);
                reply = self.store_command(StoreCommand::Execute { job, local_starts })?;
            }
            let has_claim = self.store.intact(&Owner::key(self.store.owner)).is_some();
            match &reply {
                Ok(StoreReply::Done) if has_claim && self.store.owner == number => return Ok(()),
                Ok(StoreReply::Done) if has_claim => return self.clean_store(),
                Ok(StoreReply::Done) => {}
                Err(why)
                    if why.contains("nothing of this cluster") && self.store.is_unrelated() =>
                {
                    self.store.recover();
                    // An interrupted move may have committed a claim that this store lacks.
                    let claim = self.controller_metadata()?.and_then(|m| m.store_owner());
                    if claim.is_none_or(|claim| claim.number == number) {
                        return Ok(());
                    }
                }
                Err(why) if self.may_pass(why) => {}
                _ => break,
            }
        }
        Err(failed("move", &reply))
    }

    /// Checks the preview of a move, and returns where the leaders' disks begin.
    fn accept_losses(
        &mut self,
        missing: &[ChunkRange],
    ) -> Result<Vec<(String, i32, u64)>, Failure> {
        let mut starts = Vec::new();
        for ChunkRange { topic, partition, from, to, .. } in missing {
            let mut places = self.store.logs.iter().filter(|(_, log)| log.name == *topic);
            let losses = &self.store.losses;
            if !places.any(|(place, _)| losses.covers((place.0, *partition), *from..*to)) {
                let what =
                    format!("a move gives up {from}..{to} of {topic}-{partition} needlessly");
                return Err(Failure::new(TIERS, what));
            }
            // Without its first chunks, a log starts later.
            for topic in Vec::from_iter(self.ledger.named(topic)) {
                self.ledger.ask_start(Part { topic, partition: *partition }, Some(*to as i64));
            }
            let to = Destination::Leader(topic.clone(), *partition);
            let leader = self.server_of(&to)?.map(|id| self.nodes[id as usize].shard.node());
            let nodes = leader.into_iter().chain(self.sole_node());
            let mut replicas = nodes.flat_map(|node| node.partitions().values());
            let replica = replicas.find(|p| (&*p.name, p.index) == (topic.as_str(), *partition));
            starts.extend(replica.map(|p| (topic.clone(), *partition, p.start().0)));
        }
        Ok(starts)
    }

    fn sole_node(&self) -> Option<&sordini_core::node::Node> {
        (!self.scenario.cluster).then(|| self.nodes[0].shard.node())
    }

    /// Those that a replica may still have are left to the repair.
    fn skip_lost_chunks(&mut self) -> Result<(), Failure> {
        let is_listed = |key: &&String| self.store.listed.1.contains(*key);
        let lost: Vec<String> = self.store.losses.keys().filter(is_listed).cloned().collect();
        for key in lost {
            for run in 0.. {
                // The controller may have rebuilt it.
                if !self.store.losses.is_lost(&key) {
                    break;
                }
                let Some((topic, place, offset)) = self.last_offset_of(&key)? else { break };
                let (partition, key) = (place.1, Some(key.clone()));
                let reply =
                    self.store_command(StoreCommand::Skip { topic, partition, offset, key })?;
                match reply {
                    Ok(StoreReply::Chunk { .. }) => break,
                    _ if run < RUNS_MAX => self.pause(100 * MS)?,
                    _ => return Err(failed("skip", &reply)),
                }
            }
        }
        Ok(())
    }

    /// The topic, the partition and the last offset of a listed chunk that has left the disks.
    fn last_offset_of(&mut self, key: &str) -> Result<Option<(String, PartitionId, u64)>, Failure> {
        let (place, name) = objects::name_of(key).expect("a manifest has listed it");
        let chunk = self.controller_metadata()?.and_then(|all| all.manifest(place)?.object(name));
        let end = chunk.map(|chunk| chunk.next.0);
        let both = self.starts_of(place).zip(end).filter(|((.., local), end)| end <= local);
        Ok(both.map(|((topic, ..), end)| (topic, place, end - 1)))
    }

    /// Deletes what is left over. Nothing that is needed may go with it.
    pub(in crate::world) fn clean_store(&mut self) -> Result<(), Failure> {
        let is_due = |key: &&String| self.store.is_left_over(key) && !Kind::Claim.has(key);
        let all = self.store.bucket.objects.keys().filter(|key| !self.store.is_foreign(key));
        let left_over: Vec<String> = all.filter(is_due).cloned().collect();
        let mut reply = Ok(StoreReply::Done);
        self.store.is_cleaned = true;
        for _ in 0..RUNS_MAX {
            let mut is_all = false;
            reply = self.store_command(StoreCommand::PlanClean)?;
            if let Ok(StoreReply::Clean { job, more, .. }) = reply {
                reply =
                    self.store_command(StoreCommand::Execute { job, local_starts: Vec::new() })?;
                is_all = more == 0;
            }
            match &reply {
                Ok(StoreReply::Done) if is_all => {
                    let mut keys = left_over.iter();
                    return match keys.find(|key| self.store.bucket.objects.contains_key(*key)) {
                        Some(key) => {
                            Err(Failure::new(TIERS, format!("`store clean` leaves {key}")))
                        }
                        None => Ok(()),
                    };
                }
                // It waits for a recovery point.
                Ok(StoreReply::Waiting { .. }) if self.may_lack_cuts() => return Ok(()),
                Ok(StoreReply::Done) => self.pause(SECOND)?,
                // The scrub has yet to find an unreadable chunk.
                Err(why) if why.contains("failing") && !self.store.losses.failing.is_empty() => {}
                Err(why) if self.may_pass(why) => {}
                _ => break,
            }
        }
        Err(failed("clean", &reply))
    }

    /// Whether an error advises another attempt, or is that of a request which a fault has delayed.
    fn may_pass(&self, why: &str) -> bool {
        let since = self.now.saturating_sub(SECOND);
        why.contains("again") || why.contains("cannot reach") && self.was_store_troubled(since)
    }

    fn controller_metadata(&mut self) -> Result<Option<&Metadata>, Failure> {
        let controller = self.server_of(&Destination::Any)?;
        Ok(controller.map(|id| &**self.nodes[id as usize].shard.node().metadata()))
    }

    /// Sends a command to the controller, and follows its job until it has a plan or has ended.
    fn store_command(&mut self, mut command: StoreCommand) -> Result<Reply, Failure> {
        let end = self.now + PATIENCE;
        loop {
            let node = self.server_of(&Destination::Any)?.unwrap_or(0);
            let (conn, unknown_tags) = (self.connect(None, node), command.to_tags());
            let request =
                UpdateFeaturesRequest { timeout_ms: 10_000, unknown_tags, ..Default::default() };
            let body = self.ask(conn, &request, 1, UpdateFeaturesRequest::API_KEY);
            self.hang_up(conn);
            let reply = match body {
                Err(failure) if failure.check == CLOSED => None,
                body => {
                    let response: UpdateFeaturesResponse = wire::decoded(&mut body?, 1)?;
                    let why = response.error_message.as_deref().unwrap_or_default().to_owned();
                    let reply = StoreReply::from_tags(&response.unknown_tags).ok_or(why);
                    // REQUEST_TIMED_OUT and NOT_CONTROLLER.
                    (!matches!(response.error_code, 7 | 41)).then_some(reply)
                }
            };
            self.tell(Actor::World, || format!("the operator's {command:?} gets {reply:?}"));
            match reply {
                _ if self.now > end => return Ok(reply.unwrap_or(Err("no response".into()))),
                Some(Ok(StoreReply::Working { job, .. })) => command = StoreCommand::Poll { job },
                None | Some(Ok(StoreReply::Waiting { .. })) => {}
                Some(reply) => return Ok(reply),
            }
            self.pause(100 * MS)?;
        }
    }
}
