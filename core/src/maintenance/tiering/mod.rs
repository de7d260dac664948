//! Tiered storage: uploads, local retention, the claim on the bucket, and the removal of garbage.
//!
//! Acknowledgements never wait for the store; only committed history moves there. Reads are in
//! `replicas/remote`, and the manifests in `metadata/remote`.

mod cuts;
mod leader;
mod owner;
mod sweep;
mod upload;

use crate::base::Need;
use crate::base::scan::Periodic;
use crate::context::{Local, Stage, TurnContext};
use crate::metadata::{MetadataRecord, PartitionId};
use crate::peers::Peers;
use crate::peers::frame::CutMessage;
use crate::replicas::Replicas;
use crate::replicas::remote::Purpose;
use crate::seam::store::{StoreCompletion, StoreErrorKind};
use crate::seam::{DiskResult, Fact, NodeId};
use crate::waits::Waits;
use cuts::Cuts;
use owner::Ownership;
use rand_chacha::ChaCha8Rng;
use sordini_btree::BTreeSet;
use sordini_log::{LogId, Mono};
use sweep::Sweeper;
use upload::Uploads;

/// After so long a proposal that the metadata do not show is sent again, ms.
const PROPOSE_AGAIN_MS: u64 = 500;
/// The least time between two warnings of one kind, ms.
const WARNING_MS: u64 = 60_000;

/// Why a fork misses an object.
const EXPIRED: &str = ". These records have probably expired in the cluster that owns the store: \
                       read from a later offset, or start again from a newer recovery point";

/// The other components, as tiering uses them.
pub(crate) struct Env<'a, 'b> {
    pub replicas: &'a mut Replicas,
    pub local: &'a Local,
    pub peers: &'a mut Peers,
    pub waits: &'a mut Waits,
    pub rng: &'a mut ChaCha8Rng,
    pub ctx: &'a mut TurnContext<'b>,
}

/// What the node must do for tiering.
#[derive(Debug)]
pub(crate) enum Output {
    /// Sends a record to the controller.
    Propose(MetadataRecord),
    /// Acts on the effects of a replica.
    Drive(LogId),
    /// Sends a message of a cut, possibly to this node.
    Cut(NodeId, CutMessage),
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tiering {
    pub cuts: Cuts,
    ownership: Ownership,
    uploads: Uploads,
    sweeper: Sweeper,
    scan: Periodic<LogId>,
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

impl Env<'_, '_> {
    fn now(&self) -> Mono {
        self.ctx.now.mono
    }

    fn confirm_leadership(&mut self, log: LogId) -> Option<Need> {
        self.replicas.read_index.confirm_leadership(&mut self.replicas.partitions, self.peers, log)
    }
}

impl Tiering {
    /// End of a turn: does all that is due.
    pub fn flush(&mut self, env: &mut Env<'_, '_>) -> Vec<Output> {
        let (now, mut out) = (env.now(), Vec::new());
        let mut logs = std::mem::take(&mut env.replicas.tiered_changes);
        if self.unconfirmed.1.take_if(|at| *at <= now).is_some() {
            logs.extend(std::mem::take(&mut self.unconfirmed.0));
        }
        let settings = &env.local.config.remote;
        if settings.is_writable() {
            out.extend(self.ownership.check(env).map(Output::Propose));
            let count = env.local.limits.scan_items_max;
            for log in self.scan.next(&env.replicas.partitions, count, now, settings.interval_ms) {
                self.visit(env, log, true, &mut out);
            }
        }
        for log in logs {
            self.visit(env, log, false, &mut out);
        }
        if settings.is_writable() {
            let owner = self.ownership.confirmed(&env.replicas.metadata, now);
            self.uploads.advance(env, owner);
            if self.cuts.flush(env, owner, &self.uploads, &mut out) {
                self.sweeper.release();
            }
            self.sweeper.advance(env, owner.is_some());
        }
        out
    }

    /// When [`Tiering::flush`] has work.
    pub fn deadline(&self, replicas: &Replicas, local: &Local) -> Option<Mono> {
        if local.stage != Stage::Serving {
            return None;
        }
        if !replicas.tiered_changes.is_empty() {
            return Some(Mono(0));
        }
        if !local.config.remote.is_writable() {
            return self.unconfirmed.1;
        }
        let all = [
            self.unconfirmed.1,
            Some(self.scan.deadline()),
            self.ownership.deadline(),
            self.uploads.deadline(),
            self.sweeper.deadline(),
            self.cuts.deadline(),
        ];
        all.into_iter().flatten().min()
    }

    /// A request to the store has completed or timed out.
    pub fn on_store(
        &mut self,
        env: &mut Env<'_, '_>,
        StoreCompletion { id, result }: StoreCompletion,
    ) {
        match env.replicas.store_tasks.complete(id, &result) {
            None => {}
            Some(Purpose::Owner) => self.ownership.on_store(env, result),
            Some(Purpose::Sweep) => self.sweeper.on_store(env, &self.cuts, result),
            Some(Purpose::Cut(task)) => self.cuts.on_store(env, task, result),
            Some(Purpose::Upload(log)) => self.uploads.on_store(env, log, result),
            Some(Purpose::Read(part)) => {
                let is_missing = result.as_ref().is_err_and(|e| e.kind == StoreErrorKind::NotFound);
                let hint =
                    if is_missing && env.local.config.remote.is_read_only { EXPIRED } else { "" };
                let (now, Replicas { remote_cache, store_tasks, .. }) =
                    (env.now(), &mut *env.replicas);
                if let Err(what) = remote_cache.on_read(store_tasks, env.waits, now, part, result) {
                    self.read_warning.report(env.ctx, &(what + hint));
                }
            }
        }
    }

    /// A disk read of an upload has completed.
    pub fn on_disk(&mut self, env: &mut Env<'_, '_>, log: LogId, result: DiskResult) {
        self.uploads.on_disk(env, log, result);
    }

    /// A partition may have objects that its manifest does not list.
    pub fn note_garbage(&mut self, place: PartitionId) {
        self.sweeper.note(place);
    }

    /// Whether this node has recently seen the cluster's claim in the store.
    pub fn owns_store(&self, replicas: &Replicas, now: Mono) -> bool {
        self.ownership.confirmed(&replicas.metadata, now).is_some()
    }
}
