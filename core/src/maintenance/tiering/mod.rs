//! Tiered storage: uploads, local retention, the claim on the bucket, and the removal of garbage.
//!
//! Acknowledgements never wait for the store; only committed history moves there. Reads are in
//! `replicas/remote`, and the manifests in `metadata/remote`.

mod batch;
mod custody;
mod cuts;
mod invariants;
mod last_copy;
mod leader;
mod markers;
mod merge;
mod pressure;
mod repair;
mod salvage;
mod scrub;
mod successors;
mod sweep;
mod upload;
mod verdict;

pub(crate) use custody::skip;
pub(crate) use salvage::{Attempt, Skipper};

use crate::base::commands::CommandError;
use crate::base::scan::Periodic;
use crate::base::store_status::{Finding, StoreCommand, StoreReply};
use crate::context::{Context, Local, Stage, TurnContext};
use crate::metadata::remote::Change;
use crate::metadata::{MetadataRecord, PartitionId};
use crate::peers::frame::CutMessage;
use crate::replicas::Replicas;
use crate::replicas::remote::{CustodyTask, Purpose};
use crate::seam::store::{StoreCompletion, StoreErrorKind};
use crate::seam::{DiskResult, Fact, NodeId};
use custody::Custody;
use cuts::Cuts;
use sordini_btree::BTreeSet;
use sordini_log::{LogId, Mono};
use sweep::Sweeper;
use upload::Uploads;
use verdict::{Inherited, Judge};

/// After so long a proposal that the metadata do not show is sent again, ms.
const PROPOSE_AGAIN_MS: u64 = 500;
/// The least time between two warnings of one kind, ms.
const WARNING_MS: u64 = 60_000;

/// What the node must do for tiering.
#[derive(Debug)]
pub(crate) enum Output {
    /// Sends a record to the controller.
    Propose(MetadataRecord),
    /// Acts on the effects of a replica.
    Drive(LogId),
    /// Sends a message of a cut, possibly to this node.
    Cut(NodeId, CutMessage),
    /// Makes one of these nodes the controller.
    HandOver(Vec<NodeId>),
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tiering {
    pub cuts: Cuts,
    pub custody: Custody,
    pub last_copies: last_copy::LastCopies,
    inherited: Inherited,
    follower: cuts::Follower,
    uploads: Uploads,
    merges: merge::Merges,
    rechecks: repair::Rechecks,
    salvage: salvage::Salvage,
    sweeper: Sweeper,
    scan: Periodic<LogId>,
    pressure: pressure::Pressure,
    /// The logs with a proposal that may be lost, and when they are looked at again.
    unconfirmed: (BTreeSet<LogId>, Option<Mono>),
    read_warning: Warning,
}

/// Limits the rate of a warning.
#[derive(Clone, Debug, Default)]
struct Warning {
    next: Mono,
}

impl Warning {
    fn report(&mut self, ctx: &mut TurnContext<'_>, what: &str) {
        if self.next <= ctx.now.mono {
            self.next = ctx.now.mono.after_ms(WARNING_MS);
            ctx.facts.push(Fact::Warning(format!("tiered storage: {what}")));
        }
    }
}

impl Tiering {
    /// End of a turn: does all that is due.
    pub fn flush(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>) -> Vec<Output> {
        let (now, mut out) = (cx.now(), Vec::new());
        let mut logs = std::mem::take(&mut replicas.tiered_changes);
        if self.unconfirmed.1.take_if(|at| *at <= now).is_some() {
            logs.extend(std::mem::take(&mut self.unconfirmed.0));
        }
        let settings = &cx.local.config.remote;
        self.custody.flush(replicas, cx, self.last_copies.waits_for(replicas, now), &mut out);
        self.last_copies.flush(replicas, cx);
        if settings.is_writable() {
            let count = cx.local.limits.scan_items_max;
            for log in self.scan.next(&replicas.partitions, count, now, settings.interval_ms) {
                self.visit(replicas, cx, log, true, &mut out);
            }
            self.relieve_disks(replicas, cx, &mut out);
        }
        for log in logs {
            self.visit(replicas, cx, log, false, &mut out);
        }
        if settings.is_writable() {
            let owner = self.custody.confirmed(&replicas.metadata, now);
            self.uploads.advance(replicas, cx, owner);
            self.merges.advance(replicas, cx, &self.uploads);
            if self.cuts.flush(replicas, cx, owner, &self.uploads, &mut out) {
                self.sweeper.release();
            }
            self.keep_store(replicas, cx, &mut out);
            self.report_losses(replicas, cx, &mut out);
        } else {
            self.cuts.respond(replicas, cx, None, &self.uploads, &mut out);
        }
        out
    }

    /// Deletes garbage, and runs an operator's job.
    fn keep_store(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        out: &mut Vec<Output>,
    ) {
        let owns_store = self.owns_store(replicas, cx.now());
        if !owns_store {
            // These objects may be in a store that the others have left.
            out.retain(|output| !lists_upload(output));
        }
        self.inherited.fill(&replicas.metadata);
        let judge = Judge::new(&self.cuts, &self.inherited, replicas, cx.local);
        let judge = judge.filter(|_| owns_store);
        if self.custody.advance_job(replicas, cx, judge, out) {
            self.sweeper.recount();
        }
        self.sweeper.advance(replicas, cx, judge, out);
        if let Some(judge) = judge {
            self.salvage.advance(replicas, cx, judge.losses());
        }
    }

    /// Runs an operator's command about a job, on the controller.
    pub fn command(
        &mut self,
        replicas: &Replicas,
        cx: &mut Context<'_, '_>,
        command: StoreCommand,
    ) -> Result<StoreReply, CommandError> {
        let judge = Judge::new(&self.cuts, &self.inherited, replicas, cx.local);
        let judge = judge.filter(|_| self.owns_store(replicas, cx.now()));
        self.custody.command(replicas, cx, judge, command)
    }

    /// When [`Tiering::flush`] has work.
    pub fn deadline(&self, replicas: &Replicas, local: &Local) -> Option<Mono> {
        if local.stage != Stage::Serving {
            return None;
        }
        if !replicas.tiered_changes.is_empty() {
            return Some(Mono(0));
        }
        let custody = self.custody.deadline(&replicas.metadata, local);
        let custody = Mono::earliest([custody, self.last_copies.deadline(replicas)]);
        if !local.config.remote.is_writable() {
            return Mono::earliest([self.unconfirmed.1, custody, self.cuts.deadline()]);
        }
        let all = [
            self.unconfirmed.1,
            Some(self.scan.deadline()),
            self.pressure.deadline(),
            custody,
            self.uploads.deadline(),
            self.merges.deadline(),
            self.sweeper.deadline(),
            self.cuts.deadline(),
        ];
        Mono::earliest(all)
    }

    /// A request to the store has completed or timed out.
    pub fn on_store(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        StoreCompletion { id, result }: StoreCompletion,
    ) {
        match replicas.store_tasks.complete(cx.now(), id, &result) {
            None => {}
            Some(Purpose::Owner) => self.custody.on_claim_result(replicas, cx, result),
            Some(Purpose::Sweep) => {
                let judge = Judge::new(&self.cuts, &self.inherited, replicas, cx.local);
                self.sweeper.on_listed(replicas, cx, judge, result)
            }
            Some(Purpose::Custody(CustodyTask::Delete(index))) => {
                self.sweeper.on_deleted(replicas, cx, index, result)
            }
            Some(Purpose::Custody(CustodyTask::Verify(index))) => {
                let failed = self.sweeper.on_verified(cx, index, result);
                if let Some(scrub) = self.cuts.scrub_mut() {
                    failed.into_iter().for_each(|check| scrub.suspect(check));
                }
            }
            Some(Purpose::Custody(task)) => {
                let judge = Judge::new(&self.cuts, &self.inherited, replicas, cx.local);
                self.custody.on_store(replicas, cx, judge, (task, result));
                self.cuts.add_losses(replicas, cx, self.custody.take_losses());
            }
            Some(Purpose::Scrub(epoch, n)) => self.cuts.on_scrub(replicas, cx, (epoch, n), result),
            Some(Purpose::Recheck(log)) => self.on_recheck(replicas, cx, log, &result),
            Some(Purpose::LastCopy(log)) => self.on_last_copy_read(replicas, cx, log, result),
            Some(Purpose::Aside) => self.on_aside_read(replicas, cx, &result),
            Some(Purpose::Merge(log)) => {
                self.merges.on_store(replicas, cx, &mut self.uploads, log, result)
            }
            Some(Purpose::Cut(task)) => self.cuts.on_store(replicas, cx, task, result),
            Some(Purpose::Upload(log) | Purpose::Readback(log)) => {
                self.uploads.on_store(replicas, cx, log, result)
            }
            Some(Purpose::Salvage) => self.on_salvage(replicas, cx, result),
            Some(Purpose::Follow) => self.follower.on_store(replicas, result),
            Some(Purpose::Read(part)) => {
                if result.as_ref().is_err_and(|error| error.kind == StoreErrorKind::NotFound) {
                    self.follower.on_missing(replicas, cx);
                    self.salvage.on_missing(replicas, cx, part.log, part.chunk);
                }
                let now = cx.now();
                if replicas.on_remote_read(cx.waits, now, part, result) {
                    self.report_unreadable(replicas, cx, part.log, part.chunk);
                }
            }
        }
    }

    /// A disk read of an upload has completed.
    pub fn on_disk(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        log: LogId,
        result: DiskResult,
    ) {
        self.uploads.on_disk(replicas, cx, log, result);
    }

    /// A partition may have objects that its manifest does not list.
    pub fn note_garbage(&mut self, place: PartitionId) {
        self.sweeper.note(place);
    }

    /// What this node knows to be wrong with the objects of partitions.
    pub fn findings(&self, replicas: &Replicas) -> Vec<Finding> {
        self.cuts.findings(replicas, &self.salvage)
    }

    /// On the controller: how many objects await `sordini store clean`, once it has listed all.
    pub fn left_over(&self) -> Option<u64> {
        self.sweeper.left_over()
    }

    /// Whether this node may upload and delete.
    pub fn owns_store(&self, replicas: &Replicas, now: Mono) -> bool {
        self.custody.confirmed(&replicas.metadata, now).is_some()
    }
}

/// Whether an output proposes a new chunk for a manifest.
fn lists_upload(output: &Output) -> bool {
    let Output::Propose(MetadataRecord::ManifestUpdated { update }) = output else { return false };
    matches!(update.change, Change::Add { .. } | Change::Replace { .. })
}
