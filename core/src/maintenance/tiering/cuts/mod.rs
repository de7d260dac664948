//! Cuts, which users know as recovery points: what a restore needs besides the manifests.
//!
//! The controller has all the state of an attempt, and repeats its requests to whoever leads a
//! log. A cut is kept once the metadata log says so, which fences a deposed controller.
//!
//! | module | runs on | what it does |
//! |---|---|---|
//! | `schedule` | the controller | begins attempts, commits them, and writes the heartbeat |
//! | `attempt`, `requests` | the controller | reads consistent end offsets |
//! | `tail` | the controller | decides what of a partition is uploaded, and what is reused |
//! | `lacking` | the controller | keeps transactions whole without the partitions that are unavailable |
//! | `writer` | the controller | encodes the object of a cut |
//! | `catalog` | the controller | knows which objects the kept cuts name |
//! | `follow` | leaders of a read-only copy | takes over the chunks that its source has merged |
//! | `responder`, `uploader` | leaders | serve the requests |

mod attempt;
mod catalog;
mod follow;
mod lacking;
mod requests;
mod responder;
mod schedule;
mod tail;
mod uploader;
mod writer;

pub(super) use attempt::name_of;
pub(super) use follow::Follower;
pub(super) use schedule::Schedule;

use super::salvage::Salvage;
use super::scrub::{Check, Damage, Scrub};
use super::{Output, Uploads};
use crate::base::store_status::{Finding, FindingKind};
use crate::context::Context;
use crate::metadata::remote::{CutEntry, CutId, Owner};
use crate::metadata::{Metadata, PartitionId};
use crate::peers::frame::{CutBody, CutMessage};
use crate::replicas::Replicas;
use crate::replicas::remote::{CutTask, Purpose};
use crate::seam::store::StoreResult;
use crate::seam::{DiskResult, NodeId};
use crate::txn::trace::Trace;
use responder::Responder;
use sordini_btree::BTreeMap;
use sordini_log::{Epoch, LogId, Mono, Offset};
use std::ops::Range;
use uploader::Uploader;

/// The partitions of a cut.
type Index = BTreeMap<PartitionId, CutEntry>;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cuts {
    schedule: Option<Box<Schedule>>,
    /// The newest kept cut, and since when this process has known it, or that there is none.
    newest: Option<(Option<CutId>, Mono)>,
    responder: Responder,
    uploader: Uploader,
}

impl Cuts {
    /// End of a turn. Returns whether objects may have become garbage.
    pub(super) fn flush(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        owner: Option<Owner>,
        uploads: &Uploads,
        out: &mut Vec<Output>,
    ) -> bool {
        self.respond(replicas, cx, owner, uploads, out);
        let newest = replicas.metadata.kept_cuts().cuts.last().map(|cut| cut.id);
        self.newest.take_if(|(known, _)| *known != newest);
        let (_, since) = *self.newest.get_or_insert((newest, cx.now()));
        if self.schedule(replicas).is_none() {
            let epoch = controller_epoch(replicas);
            self.schedule = epoch.map(|epoch| Box::new(Schedule::new(replicas, cx, epoch, since)));
        }
        self.schedule.as_mut().is_some_and(|schedule| schedule.flush(replicas, cx, owner, out))
    }

    /// A leader's part of that. One without the store says so, and lets its coordinators pause.
    pub(super) fn respond(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        owner: Option<Owner>,
        uploads: &Uploads,
        out: &mut Vec<Output>,
    ) {
        self.responder.flush(replicas, cx, out);
        self.uploader.flush(replicas, cx, owner, uploads, out);
    }

    /// Sends a message at the end of this turn.
    pub(super) fn send(&mut self, to: NodeId, message: CutMessage) {
        self.uploader.unsent.push((to, message));
    }

    /// On the controller: the lost chunks, and the partitions that the newest cut lacks.
    pub(super) fn findings(&self, replicas: &Replicas, salvage: &Salvage) -> Vec<Finding> {
        self.schedule(replicas)
            .map(|own| own.findings(&replicas.metadata, salvage))
            .unwrap_or_default()
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let schedule = self.schedule.as_ref().map(|schedule| schedule.deadline());
        [schedule, self.responder.deadline(), self.uploader.deadline()].into_iter().flatten().min()
    }

    /// The controller's state, while its epoch lasts.
    pub(super) fn schedule(&self, replicas: &Replicas) -> Option<&Schedule> {
        self.schedule.as_deref().filter(|own| Some(own.epoch) == controller_epoch(replicas))
    }

    pub(super) fn scrub_mut(&mut self) -> Option<&mut Scrub> {
        self.schedule.as_mut().map(|own| &mut own.scrub)
    }

    /// Takes the losses that an operator's job has confirmed.
    pub(super) fn add_losses(
        &mut self,
        replicas: &Replicas,
        cx: &mut Context<'_, '_>,
        losses: Vec<(Check, Damage)>,
    ) {
        let Some(schedule) = &mut self.schedule else { return };
        for (check, damage) in losses {
            schedule.add_loss(&replicas.metadata, cx, check, damage);
        }
    }

    /// On the controller: for how long changes may be missing from the newest cut, ms.
    pub fn age_ms(&self, replicas: &Replicas, now: Mono) -> Option<u64> {
        self.schedule(replicas)?.age_ms(now)
    }

    /// Whether a partition's next compaction must wait, because one has spoilt the last attempt.
    pub fn holds_compaction(&self, place: PartitionId) -> bool {
        self.schedule.as_ref().is_some_and(|schedule| schedule.holds_compaction(place))
    }

    /// See [`Tiering::on_cut_message`](super::Tiering::on_cut_message).
    pub(super) fn on_message(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        from: NodeId,
        message: CutMessage,
        quiet: Option<(i64, Option<Trace>)>,
    ) {
        match message.body {
            CutBody::Resume => {}
            CutBody::Pause { .. }
            | CutBody::Trace { .. }
            | CutBody::Locate
            | CutBody::Writers { .. } => {
                self.responder.on_request(replicas, cx, from, message, quiet);
            }
            CutBody::Upload { .. } => {
                // Begins the chunks that are due, so that the tail need not have their records.
                replicas.tiered_changes.insert(message.log);
                self.uploader.on_request(from, message);
            }
            _ => {
                if let Some(schedule) = &mut self.schedule {
                    schedule.on_response(replicas, cx, message);
                }
            }
        }
    }

    /// A request of the scrub has completed.
    pub(super) fn on_scrub(
        &mut self,
        replicas: &Replicas,
        cx: &mut Context<'_, '_>,
        (epoch, number): (Epoch, u64),
        result: StoreResult,
    ) {
        if let Some(schedule) = self.schedule.as_mut().filter(|own| own.epoch == epoch) {
            schedule.on_scrub(&replicas.metadata, cx, number, result);
        }
    }

    pub(super) fn on_store(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        task: CutTask,
        result: StoreResult,
    ) {
        match (task, &mut self.schedule) {
            (CutTask::Tail(log), _) => self.uploader.on_store(cx, log, result),
            (_, Some(schedule)) => schedule.on_store(replicas, cx, task, result),
            (_, None) => {}
        }
    }

    /// A disk read of a tail has completed.
    pub fn on_disk(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        result: DiskResult,
    ) {
        self.uploader.on_disk(replicas, cx, result);
    }

    pub(super) fn invariants(&self, replicas: &Replicas, pending: &[Purpose]) {
        self.uploader.invariants(pending);
        if let Some(schedule) = self.schedule(replicas) {
            schedule.scrub.invariants(pending);
        }
    }
}

/// None if the topic is deleted.
pub(super) fn finding(
    metadata: &Metadata,
    kind: FindingKind,
    (id, partition): PartitionId,
    offsets: Range<Offset>,
    detail: String,
) -> Option<Finding> {
    let topic = metadata.topic_by_id(id)?.name.to_string();
    Some(Finding { kind, topic, partition, from: offsets.start.0, to: offsets.end.0, detail })
}

fn controller_epoch(replicas: &Replicas) -> Option<Epoch> {
    replicas.partitions.get(&LogId::METADATA)?.leads()
}
