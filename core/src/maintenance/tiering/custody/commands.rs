//! The commands of `sordini store` on the controller, and the conditions under which they run.

use super::Custody;
use super::clean::Clean;
use super::job::{Job, Task};
use super::moving::{Move, describe};
use crate::base::commands::CommandError;
use crate::base::store_status::{StoreCommand, StoreReply, StoreState};
use crate::context::Context;
use crate::maintenance::tiering::Output;
use crate::maintenance::tiering::salvage::{Remains, patch};
use crate::maintenance::tiering::scrub::{Check, Damage};
use crate::maintenance::tiering::verdict::Judge;
use crate::metadata::draft::Admin;
use crate::metadata::remote::{Change, Chunk, CustodyChange, Update};
use crate::metadata::{FeatureLevel, MetadataRecord, PartitionId};
use crate::peers::frame::StoreView;
use crate::replicas::Replicas;
use crate::seam::Fact;
use rand_core::Rng;
use sordini_log::Offset;
use sordini_mutant::mutant;

/// A move begins from a check of the store that is at most so old, ms.
const CHECKED_MS: u64 = 2000;

impl Custody {
    /// Runs a command about a job. There is a judge while this node owns the store.
    pub(in crate::maintenance::tiering) fn command(
        &mut self,
        replicas: &Replicas,
        cx: &mut Context<'_, '_>,
        judge: Option<Judge<'_>>,
        command: StoreCommand,
    ) -> Result<StoreReply, CommandError> {
        let waiting = |why: String| Ok(StoreReply::Waiting { why });
        let task = match command {
            StoreCommand::Poll { job } => return Ok(self.job(job)?.reply()?),
            StoreCommand::Execute { job, local_starts } => {
                let objection = self.objection(replicas, cx);
                let job = self.job(job)?;
                if job.awaits_consent() {
                    if let Task::Move(task) = &mut job.task {
                        objection.map_or(Ok(()), Err)?;
                        task.prepare(&replicas.metadata, local_starts.clone())?;
                    }
                    cx.turn.request.changes.note_store_plan(&job.reply()?, &local_starts);
                    job.consent();
                }
                return Ok(job.reply()?);
            }
            StoreCommand::Skip { .. } => return Err("that command begins no job".into()),
            _ if self.job.as_ref().is_some_and(Job::is_executing) => {
                return waiting("a move or a cleanup is still running".into());
            }
            StoreCommand::PlanClean => match judge {
                None => return waiting(self.own_objection(cx)),
                Some(judge) if judge.awaits_first_cut(&replicas.metadata) => {
                    return waiting("the cluster has no recovery point of its own yet".into());
                }
                Some(judge) if judge.awaits_index(&replicas.metadata) => {
                    return waiting("the newest recovery point has not been read yet".into());
                }
                Some(_) => Task::Clean(Clean::default()),
            },
            StoreCommand::PlanMove => {
                replicas.metadata.require_level(FeatureLevel::CUSTODY, "a move")?;
                let (now, settings) = (cx.now(), &cx.local.config.remote);
                let is_old =
                    self.ownership.checked_at.is_none_or(|at| now.ms_since(at) > CHECKED_MS);
                if settings.is_writable() && is_old {
                    self.ownership.recheck();
                    return waiting(String::new());
                } else if self.state == StoreState::Ready {
                    return Ok(StoreReply::Done);
                } else if let Some(why) = self.objection(replicas, cx) {
                    return waiting(why);
                }
                let own = replicas.metadata.store_owner().unwrap_or_default();
                Task::Move(Box::new(Move::new(own, settings.url_hash())))
            }
        };
        self.is_automatic = false;
        Ok(self.job.insert(Job::new(cx.rng.next_u64(), task)).reply()?)
    }

    /// End of a turn. Returns whether a job has changed the store.
    pub(in crate::maintenance::tiering) fn advance_job(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        judge: Option<Judge<'_>>,
        out: &mut Vec<Output>,
    ) -> bool {
        self.job.take_if(|job| !replicas.is_controller() || job.has_expired(cx.now()));
        let is_moving = |job: &&Job| job.is_executing() && matches!(job.task, Task::Move(_));
        let objection =
            self.job.as_ref().filter(is_moving).and_then(|_| self.objection(replicas, cx));
        let Some(job) = &mut self.job else { return false };
        let has_ended = job.advance(replicas, cx, (judge, objection), out);
        // The audit log has the plan, as if it had been carried out.
        if let Some(Err(why)) = job.result.as_ref().filter(|_| has_ended && !self.is_automatic) {
            let what = format!("tiered storage: a confirmed move or cleanup has failed: {why}");
            cx.turn.facts.push(Fact::Warning(what));
        }
        let is_planned = job.awaits_consent();
        let Task::Move(task) = &mut job.task else { return has_ended };
        if self.is_automatic
            && is_planned
            && task.is_trivial()
            && task.prepare(&replicas.metadata, Vec::new()).is_ok()
        {
            job.consent();
        }
        if has_ended {
            self.ownership.recheck();
        }
        if has_ended && job.result == Some(Ok(StoreReply::Done)) {
            let cause = match self.is_automatic {
                true => "it is empty, and the cluster has no tiered records",
                false => "an operator has moved it there",
            };
            cx.turn.facts.push(Fact::Warning(format!(
                "tiered storage: the cluster has claimed remote.log.storage.url, since {cause}. \
                 Objects in any earlier store stay there"
            )));
        }
        self.job.take_if(|job| self.is_automatic && job.result.is_some());
        has_ended
    }

    /// The losses that a cleanup has found since the last call.
    pub(in crate::maintenance::tiering) fn take_losses(&mut self) -> Vec<(Check, Damage)> {
        match self.job.as_mut().map(|job| &mut job.task) {
            Some(Task::Clean(task)) => std::mem::take(&mut task.losses),
            Some(Task::Move(task)) => task.take_losses(),
            None => Vec::new(),
        }
    }

    /// A cluster without chunks needs no command for a new, empty URL, since it can lose nothing.
    /// At the URL of its claim, an empty store may be a directory that is not mounted.
    pub(super) fn move_if_trivial(&mut self, replicas: &Replicas, cx: &mut Context<'_, '_>) {
        let (metadata, url) = (&replicas.metadata, cx.local.config.remote.url_hash());
        let own = metadata.store_owner().unwrap_or_default();
        if self.state == StoreState::Empty
            && self.job.is_none()
            && own.signature().is_some()
            && !own.was_made_at(url)
            && metadata.feature_level() >= FeatureLevel::CUSTODY
            && metadata.manifests().all(|(_, manifest)| manifest.objects().next().is_none())
            && self.objection(replicas, cx).is_none()
        {
            let task = Task::Move(Box::new(Move::new(own, url)));
            (self.job, self.is_automatic) = (Some(Job::new(cx.rng.next_u64(), task)), true);
        }
    }

    fn job(&mut self, id: u64) -> Result<&mut Job, CommandError> {
        let why =
            "the controller has changed, or another command has replaced this one; run it again";
        self.job.as_mut().filter(|job| job.id == id).ok_or_else(|| CommandError::not_found(why))
    }

    fn own_objection(&self, cx: &Context<'_, '_>) -> String {
        let (me, detail) = (cx.local.me().0, self.detail());
        format!("the controller, node {me}, cannot use its store: {detail}")
    }

    /// Why the cluster cannot move to this node's store.
    fn objection(&self, replicas: &Replicas, cx: &Context<'_, '_>) -> Option<String> {
        use StoreState::*;
        let may_move = |state| matches!(state, Empty | Unclaimed | Minority | Incomplete | Behind);
        let has_claim = replicas.metadata.store_owner().is_some_and(|own| own.number > 0);
        if self.state == Ready {
            return Some("the cluster owns this store by now".into());
        } else if !has_claim || !may_move(self.state) {
            return Some(self.own_objection(cx));
        }
        let views = || self.probes.views(cx.peers);
        if let Some((node, _)) = views().find(|(_, view)| view.state == Ready) {
            return Some(format!(
                "node {} still uploads: give all nodes the new URL first",
                node.0
            ));
        }
        let (me, url) = (cx.local.me(), cx.local.config.remote.url_hash());
        let agrees = |view: StoreView| {
            view.url == url
                && may_move(view.state)
                && (view.state == Empty) == (self.state == Empty)
        };
        let shares = |node| node == me || views().any(|(of, view)| of == node && agrees(view));
        let voters = replicas.partitions.metadata_replicas();
        (cx.local.is_clustered() && !voters.is_quorum(|id| shares(id.node))).then(|| {
            format!(
                "no majority has the remote.log.storage.url of the controller, node {}: restart all \
                 nodes with the new one first",
                me.0
            )
        })
    }
}

/// Describes the chunk that has an offset. If `key` is that chunk's, proposes its remnants and
/// gaps in its place.
pub(crate) fn skip(
    admin: &mut Admin<'_>,
    (topic, index, offset): (&str, i32, u64),
    key: Option<&str>,
    remains: &Remains,
) -> Result<StoreReply, String> {
    let metadata = admin.metadata();
    metadata.require_level(FeatureLevel::STORE_REPAIR, "skipping a chunk")?;
    let place = (metadata.topic(topic).ok_or("there is no such topic")?.id, index);
    let manifest =
        metadata.manifest(place).ok_or("that partition does not exist, or is not tiered")?;
    let chunk = manifest.chunks_from(Offset(offset)).first().filter(|_| manifest.start.0 <= offset);
    let chunk = *chunk.ok_or_else(|| {
        let (start, end) = (manifest.start.0, manifest.end.0);
        format!("the store has the offsets from {start} to before {end}, and not {offset}")
    })?;
    let (found, range) = (chunk.name.key(place), describe(metadata, place, &[chunk]));
    let remnants = match remains {
        Remains::Lost(remnants) | Remains::Remnants(remnants) => remnants,
        Remains::Rebuilt => return Err("the chunk has just been rebuilt from older objects".into()),
        Remains::Unplanned => {
            return Err("the chunk or the controller has changed; run the command again".into());
        }
        Remains::Unchecked => {
            let why = "the controller must first read the chunk again; after a read error, \
                       that takes up to three times remote.log.manager.task.interval.ms";
            return Ok(StoreReply::Waiting { why: why.into() });
        }
        Remains::Unverifiable => {
            let why = "the controller must read the chunk again, but cannot use its store; see \
                       `sordini store status`";
            return Ok(StoreReply::Waiting { why: why.into() });
        }
        Remains::Unknown => {
            let why = "the controller must first search the store for these records; a slow store \
                       needs a longer --timeout";
            return Ok(StoreReply::Waiting { why: why.into() });
        }
    };
    // A repeated request finds the gap that its first attempt has made.
    let is_repeated =
        |key| chunk.is_gap() && chunk.name.keeping_gap(chunk.name.base).key(place) == key;
    match key {
        Some(key) if is_repeated(key) => return Ok(StoreReply::Chunk { key: key.into(), range }),
        Some(key) if key != found => return Err("the chunk has been replaced meanwhile".into()),
        None if chunk.is_gap() => return Err(format!("offset {offset} is already skipped")),
        Some(_) if !chunk.is_gap() => {
            let (epoch, mut pieces) = (manifest.epoch, patch(manifest, chunk, remnants));
            if mutant!(O56, matches!(remains, Remains::Lost(_)), false) {
                for gap in pieces.iter_mut().filter(|piece| piece.is_gap()) {
                    gap.name = chunk.name.keeping_gap(gap.name.base);
                }
            }
            replace(admin, place, epoch, pieces)?;
        }
        _ => {}
    }
    Ok(StoreReply::Chunk { key: found, range })
}

/// Proposes consecutive pieces in place of one chunk.
fn replace(
    admin: &mut Admin<'_>,
    place: PartitionId,
    epoch: u32,
    pieces: Vec<Chunk>,
) -> Result<(), String> {
    if !admin.draft.has_room(pieces.len() + 1, size_of_val(&pieces[..]) * 2) {
        return Err("the metadata log has no room for this change; run the command again".into());
    }
    // A remnant of an earlier claim may have been released, which would have it deleted.
    let chunks = pieces.iter().filter(|c| !c.is_gap()).map(|c| (place, c.name)).collect();
    let forget = CustodyChange::Deleted { chunks };
    if admin.metadata().accepts_custody(&forget) {
        admin.draft.put(forget.into());
    }
    // A replacement must end where a chunk ends, so the last comes first.
    for chunk in pieces.into_iter().rev() {
        let (seen, change) = (admin.metadata().end(), Change::Replace { chunk });
        let update = Box::new(Update { place, epoch, seen, change });
        admin.draft.put(MetadataRecord::ManifestUpdated { update });
    }
    Ok(())
}
