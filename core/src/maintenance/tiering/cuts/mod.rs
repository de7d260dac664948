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
//! | `writer` | the controller | encodes the object of a cut |
//! | `catalog` | the controller | knows which objects the kept cuts name |
//! | `responder`, `uploader` | leaders | serve the requests |

mod attempt;
mod catalog;
mod requests;
mod responder;
mod schedule;
mod tail;
mod uploader;
mod writer;

pub(super) use schedule::Schedule;

use super::{Output, Uploads};
use crate::context::Context;
use crate::metadata::PartitionId;
use crate::metadata::remote::{CutEntry, Owner};
use crate::peers::frame::{CutBody, CutMessage};
use crate::replicas::Replicas;
use crate::replicas::remote::CutTask;
use crate::seam::store::StoreResult;
use crate::seam::{DiskResult, NodeId};
use responder::Responder;
use sordini_btree::BTreeMap;
use sordini_log::{Epoch, LogId, Mono};
use uploader::Uploader;

/// The partitions of a cut.
type Index = BTreeMap<PartitionId, CutEntry>;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cuts {
    schedule: Option<Box<Schedule>>,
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
        self.responder.flush(replicas, cx, out);
        self.uploader.flush(replicas, cx, owner, uploads, out);
        if self.schedule(replicas).is_none() {
            let epoch = controller_epoch(replicas);
            self.schedule = epoch.map(|epoch| Box::new(Schedule::new(replicas, cx, epoch)));
        }
        self.schedule.as_mut().is_some_and(|schedule| schedule.flush(replicas, cx, owner, out))
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let schedule = self.schedule.as_ref().map(|schedule| schedule.deadline());
        [schedule, self.responder.deadline(), self.uploader.deadline()].into_iter().flatten().min()
    }

    /// The controller's state, while its epoch lasts.
    pub(super) fn schedule(&self, replicas: &Replicas) -> Option<&Schedule> {
        self.schedule.as_deref().filter(|own| Some(own.epoch) == controller_epoch(replicas))
    }

    /// On the controller: for how long changes may be missing from the newest cut, ms.
    pub fn age_ms(&self, replicas: &Replicas, now: Mono) -> Option<u64> {
        self.schedule(replicas)?.age_ms(now)
    }

    /// Whether a partition's next compaction must wait, because one has spoilt the last attempt.
    pub fn holds_compaction(&self, place: PartitionId) -> bool {
        self.schedule.as_ref().is_some_and(|schedule| schedule.holds_compaction(place))
    }

    /// Takes a message. A pause comes with the node's count of commits if its coordinator is quiet.
    pub fn on_message(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        from: NodeId,
        message: CutMessage,
        commits: Option<i64>,
    ) {
        match message.body {
            CutBody::Resume => {}
            CutBody::Pause { .. } | CutBody::Locate => {
                self.responder.on_request(replicas, cx, from, message, commits);
            }
            CutBody::Upload { .. } => {
                // Begins the chunks that are due, so that the tail need not have their records.
                replicas.tiered_changes.insert(message.log);
                self.uploader.on_request(from, message);
            }
            _ => self.schedule.iter_mut().for_each(|own| own.on_response(replicas, cx, message)),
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
}

fn controller_epoch(replicas: &Replicas) -> Option<Epoch> {
    replicas.partitions.get(&LogId::METADATA)?.leads()
}
