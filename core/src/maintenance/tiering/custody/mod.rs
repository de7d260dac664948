//! Whether this node may write to its store and delete from it, and the ways out if it may not.
//!
//! | module | what it does |
//! |---|---|
//! | `owner` | claims an empty prefix, and checks the claim |
//! | `probes` | tells the cluster's store from a copy |
//! | `commands`, `job` | take an operator's commands, and run them on the controller |
//! | `moving`, `clean` | the two jobs |

mod clean;
mod commands;
mod job;
mod moving;
mod owner;
mod probes;

pub(crate) use commands::skip;

use super::verdict::Judge;
use super::{Output, Warning};
use crate::base::store_status::StoreState;
use crate::context::{Context, Local};
use crate::metadata::remote::Owner;
use crate::metadata::{FeatureLevel, Metadata};
use crate::peers::Peers;
use crate::peers::frame::StoreView;
use crate::replicas::Replicas;
use crate::replicas::remote::CustodyTask;
use crate::seam::NodeId;
use crate::seam::store::StoreResult;
use job::Job;
use owner::Ownership;
use probes::Probes;
use sordini_log::Mono;

/// The longest time for which a state other than ready has no consequences, ms.
const GRACE_MS_MAX: u64 = 5000;
/// How long a controller cannot reach the store before it hands over to a node that can, ms.
const OUTAGE_MS: u64 = 60_000;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct Custody {
    ownership: Ownership,
    probes: Probes,
    /// The claim that this node saw in the last turn.
    claimed: Option<Owner>,
    /// Since when a peer is ready, and this node is not.
    apart_since: Option<Mono>,
    /// As of the last turn.
    state: StoreState,
    /// When that began.
    since: Mono,
    /// When it next acts on a state other than ready.
    due: Option<Mono>,
    job: Option<Job>,
    /// Whether the job was begun without an operator.
    is_automatic: bool,
    warning: Warning,
    has_warned_as_controller: bool,
}

impl Custody {
    /// The cluster's claim, while this node may upload and delete.
    pub fn confirmed(&self, metadata: &Metadata, now: Mono) -> Option<Owner> {
        let is_shared = self.probes.is_confirmed || !has_probes(metadata);
        self.ownership
            .claimed(metadata, now)
            .filter(|_| is_shared && !self.ownership.lags(metadata))
    }

    pub fn state(&self) -> StoreState {
        self.state
    }

    /// Each tick of a cluster: tells the leaders which nodes can use the store, and the
    /// controller which ones wait for chunks.
    pub fn inform_leaders(&self, replicas: &mut Replicas, local: &Local, peers: &Peers) {
        if !has_probes(&replicas.metadata) {
            return;
        }
        let others = self.probes.views(peers).map(|(node, view)| (node, view.state));
        let states: Vec<_> = others.chain([(local.me(), self.state)]).collect();
        // The nodes notice an outage of the whole store up to one check apart.
        let grace_ms = local.config.remote.interval_ms.min(owner::CHECK_MS_MAX) + GRACE_MS_MAX;
        replicas.health.demotions.observe_stores(&states, grace_ms);
        let nodes = |has: fn(&StoreView) -> bool| {
            let all = self.probes.views(peers).chain([(local.me(), self.probes.own)]);
            all.filter(|(_, view)| has(view)).map(|(node, _)| node).collect()
        };
        replicas.health.awaiting_chunks = nodes(|view| view.awaits_chunks);
        replicas.health.keeping_removed = nodes(|view| view.keeps_removed);
        replicas.health.keeping_aside = nodes(|view| view.has_set_aside);
        let has_view = |node: &NodeId| states.iter().any(|(one, _)| one == node);
        replicas.health.without_view = peers.nodes().filter(|node| !has_view(node)).collect();
    }

    /// The cause and remedy of that state; empty if the node is ready.
    pub fn detail(&self) -> String {
        match (self.state, &self.ownership.trouble) {
            (StoreState::Ready, _) => String::new(),
            (StoreState::Disabled, _) => DISABLED.into(),
            (StoreState::ReadOnly, _) => "it has remote.log.storage.read.only=true".into(),
            (StoreState::Behind, _) => BEHIND.into(),
            _ if self.claimed.is_some() => self.probes.detail(),
            (_, Some((_, why))) => why.clone(),
            (_, None) => "it has not seen the cluster's claim yet".into(),
        }
    }

    /// Whether this node's URL, keys or mount are wrong, so that it cannot judge a chunk. A peer's
    /// readiness shows that only once it cannot stem from a check before the store's loss.
    pub(super) fn has_wrong_store(&self, now: Mono) -> bool {
        self.apart_since.is_some_and(|at| at.after_ms(owner::TRUSTED_MS) <= now)
    }

    fn compare_with_peers(&mut self, cx: &Context<'_, '_>, own: StoreState) {
        let is_apart = !matches!(own, StoreState::Ready | StoreState::ReadOnly)
            && self.probes.views(cx.peers).any(|(_, view)| view.state == StoreState::Ready);
        self.apart_since = is_apart.then(|| self.apart_since.unwrap_or(cx.now()));
    }

    pub(super) fn deadline(&self, metadata: &Metadata, local: &Local) -> Option<Mono> {
        let has_claim = self.claimed.is_some();
        let probes = self.probes.deadline(has_claim, local.is_clustered());
        let all = [
            self.ownership.deadline().filter(|_| local.config.remote.is_writable()),
            probes.filter(|_| has_probes(metadata)),
            self.job.as_ref().and_then(Job::deadline),
            self.due,
        ];
        all.into_iter().flatten().min()
    }

    /// End of a turn: checks the store, and acts on the result.
    pub(super) fn flush(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        (awaits_chunks, has_set_aside): (bool, bool),
        out: &mut Vec<Output>,
    ) {
        let (now, settings) = (cx.now(), &cx.local.config.remote);
        if settings.is_writable() {
            out.extend(self.ownership.check(replicas, cx).map(Output::Propose));
        } else if replicas.metadata.store_owner().is_none() {
            return self.state = self.assess(&replicas.metadata, cx.local);
        }
        let claimed = self.ownership.claimed(&replicas.metadata, now);
        if std::mem::replace(&mut self.claimed, claimed) != claimed && claimed.is_some() {
            self.probes.renew();
        }
        let has_probes = has_probes(&replicas.metadata);
        if has_probes && claimed.is_some() {
            self.probes.advance(replicas, cx);
        }
        let state = self.assess(&replicas.metadata, cx.local);
        if has_probes && cx.local.is_clustered() {
            // Without current metadata it reads no chunks, but keeps its removed replicas.
            self.probes.announce(
                cx,
                state,
                (awaits_chunks, !replicas.removed.is_empty(), has_set_aside),
            );
            self.compare_with_peers(cx, state);
        }
        let is_new = std::mem::replace(&mut self.state, state) != state;
        self.since = if is_new { now } else { self.since };
        if matches!(state, StoreState::Ready | StoreState::Checking) {
            self.due = None;
        } else if is_new || self.due.is_none_or(|due| due <= now) {
            let is_lasting = !is_new && self.due.is_some();
            self.due = Some(now.after_ms((2 * settings.interval_ms).min(GRACE_MS_MAX)));
            if is_lasting {
                self.escalate(replicas, cx, out);
            }
        }
    }

    pub(super) fn on_claim_result(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        result: StoreResult,
    ) {
        self.ownership.on_store(replicas, cx, result);
    }

    pub(super) fn on_store(
        &mut self,
        replicas: &mut Replicas,
        cx: &Context<'_, '_>,
        judge: Option<Judge<'_>>,
        (task, result): (CustodyTask, StoreResult),
    ) {
        match (task, &mut self.job) {
            (CustodyTask::OwnProbe, _) => self.probes.on_store(replicas, cx, result),
            (CustodyTask::PeerProbe(node), _) => self.probes.on_peer_probe(node, result),
            (CustodyTask::Job(id, index), Some(job)) if id == job.id => {
                job.on_store(&replicas.metadata, cx.now(), judge, (index, result));
            }
            _ => {}
        }
    }

    /// Takes what a peer says of its store.
    pub fn on_view(
        &mut self,
        replicas: &mut Replicas,
        cx: &Context<'_, '_>,
        from: NodeId,
        view: StoreView,
    ) {
        let lacks_claim = |state| matches!(state, StoreState::Empty | StoreState::Unclaimed);
        let has_changed = self.probes.on_view(replicas, cx, from, view);
        // The claim may have just been lost, or written.
        if has_changed && lacks_claim(view.state) != lacks_claim(self.state) {
            self.ownership.recheck();
        }
    }

    fn assess(&self, metadata: &Metadata, local: &Local) -> StoreState {
        let (settings, ownership) = (&local.config.remote, &self.ownership);
        match &ownership.trouble {
            _ if !settings.is_enabled => StoreState::Disabled,
            _ if settings.is_read_only => StoreState::ReadOnly,
            Some((state, _)) if self.claimed.is_none() => *state,
            _ if self.claimed.is_none() => StoreState::Checking,
            _ if ownership.lags(metadata) && ownership.is_behind => StoreState::Behind,
            _ if ownership.lags(metadata) => StoreState::Checking,
            _ if has_probes(metadata) => self.probes.state(),
            _ => StoreState::Ready,
        }
    }

    /// The node has not been ready for a while. As the controller, it takes no recovery points.
    fn escalate(&mut self, replicas: &Replicas, cx: &mut Context<'_, '_>, out: &mut Vec<Output>) {
        use StoreState::*;
        let is_unused = replicas.metadata.store_owner().is_none_or(|own| own.number == 0);
        let views: Vec<(NodeId, StoreView)> = self.probes.views(cx.peers).collect();
        let is_reported = match self.state {
            Disabled | ReadOnly if has_probes(&replicas.metadata) => {
                views.iter().any(|(_, view)| !matches!(view.state, Disabled | ReadOnly))
            }
            // At level 3, tiered storage may be off on all other nodes too.
            Disabled if replicas.is_controller() => {
                !std::mem::replace(&mut self.has_warned_as_controller, true)
            }
            Disabled | ReadOnly => false,
            // The check reports its own failures.
            state => state != Unreachable || self.claimed.is_some(),
        };
        if is_reported {
            let what = match replicas.is_controller() {
                true => "this node uploads and deletes nothing, and takes no recovery points",
                false => "this node uploads and deletes nothing",
            };
            let what = format!("{what}: {}", self.detail());
            self.warning.report(cx.turn, &what);
        }
        let is_brief = self.state == Unreachable && cx.now().ms_since(self.since) < OUTAGE_MS;
        if !replicas.is_controller() || is_brief || self.job.as_ref().is_some_and(Job::is_executing)
        {
            return;
        }
        let is_able = |view: &StoreView| view.state == Ready || is_unused && view.state == Checking;
        let able = views.iter().filter(|(_, view)| is_able(view)).map(|(node, _)| *node);
        match able.collect::<Vec<_>>() {
            able if able.is_empty() => self.move_if_trivial(replicas, cx),
            able => out.push(Output::HandOver(able)),
        }
    }
}

/// Whether the nodes compare their stores.
fn has_probes(metadata: &Metadata) -> bool {
    metadata.feature_level() >= FeatureLevel::CUSTODY && metadata.store_owner().is_some()
}

const DISABLED: &str = "it lacks remote.log.storage.system.enable=true. Give all nodes the same \
                        remote.log.storage.* keys";
const BEHIND: &str = "the store has a later recovery point than this cluster's metadata, so the \
                      data directory is a copy or a snapshot. Set remote.log.storage.read.only=true \
                      on a copy. If the original is gone, use `sordini restore`, or continue from \
                      here with `sordini store move`";
