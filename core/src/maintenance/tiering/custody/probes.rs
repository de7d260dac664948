//! Tells the cluster's store from a copy of it, which has the same claim.
//!
//! A node writes a random token to `probes/NODE`, and the others look for it in their own stores.
//! The cluster's store is the one that a majority of the metadata voters shares. A result counts
//! only for a token that is younger than the reader's process, since a copy has the older ones. Two
//! nodes must each find the other's probe, since a copy may be refreshed.
//!
//! A probe also has a hash of its writer's URL. A node that finds another one in its own last probe
//! has been moved to a copy, and first checks that the newest objects were copied.

use super::owner::{CHECK_MS_MAX, RETRY_MS_MAX, Trouble, get};
use crate::base::store_status::StoreState;
use crate::context::Context;
use crate::metadata::Metadata;
use crate::metadata::remote::{ChunkName, CutId};
use crate::peers::Peers;
use crate::peers::frame::{Frame, StoreView};
use crate::replicas::Replicas;
use crate::replicas::remote::{CustodyTask, Purpose};
use crate::seam::NodeId;
use crate::seam::store::{StoreErrorKind, StoreOk, StoreRequest, StoreResult};
use bytes::Bytes;
use rand_core::Rng;
use sordini_btree::BTreeMap;
use sordini_log::Mono;
use sordini_mutant::mutant;

/// The longest time between two views that a node sends, ms.
const VIEW_MS_MAX: u64 = 1000;
/// A copy must have the last chunk of so many partitions, those that were extended last.
const VERIFIED_MAX: usize = 256;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Probes {
    /// What this node tells all others.
    pub own: StoreView,
    peers: BTreeMap<NodeId, Peer>,
    /// Whether the store is the one that this node has used before, or a complete copy.
    is_complete: bool,
    /// Why that is not known, or not so.
    trouble: Option<Trouble>,
    /// Whether it is, and a majority shares it.
    pub is_confirmed: bool,
    running: Option<Step>,
    /// When the next step begins, if one is needed.
    due: Option<Mono>,
    /// When the last probe was written.
    written_at: Mono,
    view_due: Mono,
}

#[derive(Clone, Debug, Default)]
struct Peer {
    view: StoreView,
    /// Whether its process has found this node's probe.
    shares: Option<bool>,
    /// Whether this node has found a probe of that process.
    is_found: bool,
    /// Its last token that this node has looked for, and whether it was there.
    result: (u64, bool),
    /// The token that is being looked for.
    sought: Option<u64>,
}

#[derive(Clone, Debug)]
enum Step {
    ReadOwn,
    /// Looks for these objects, last first.
    Verify(Vec<String>),
    /// Writes this token; 0 if a process has started meanwhile.
    Write(u64),
}

impl Probes {
    /// The states and URLs of the reachable nodes.
    pub fn views<'a>(&'a self, peers: &'a Peers) -> impl Iterator<Item = (NodeId, StoreView)> {
        let all = self.peers.iter().map(|(node, peer)| (*node, peer.view));
        all.filter(move |(node, _)| peers.is_reachable(*node))
    }

    /// The state of a node that sees the claim.
    pub fn state(&self) -> StoreState {
        match &self.trouble {
            _ if self.is_confirmed => StoreState::Ready,
            Some((state, _)) => *state,
            None if self.peers.values().any(Peer::is_elsewhere) => StoreState::Minority,
            None => StoreState::Checking,
        }
    }

    /// The cause and remedy of that state.
    pub fn detail(&self) -> String {
        let others = self.peers.iter().filter(|(_, peer)| peer.is_elsewhere());
        let others: Vec<String> = others.map(|(node, _)| format!("node {}", node.0)).collect();
        match &self.trouble {
            Some((_, why)) => why.clone(),
            None if others.is_empty() => "it waits for a majority to confirm its store".into(),
            None => format!(
                "remote.log.storage.url has the cluster's claim, but no majority shares it: it is \
                 not the store of {}. One of them may be a copy. Give all nodes the same store",
                others.join(" or ")
            ),
        }
    }

    /// Has a new probe written, because the store or a peer's process has changed.
    pub fn renew(&mut self) {
        (self.own.token, self.due) = (0, Some(Mono(0)));
        if let Some(Step::Write(token)) = &mut self.running {
            *token = 0;
        }
    }

    /// `has_claim` is whether this node may write probes.
    pub fn deadline(&self, has_claim: bool, is_clustered: bool) -> Option<Mono> {
        let step = self.due.filter(|_| has_claim && self.running.is_none());
        step.into_iter().chain(is_clustered.then_some(self.view_due)).min()
    }

    /// Begins the next step of a node that sees the claim.
    pub fn advance(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>) {
        let (me, now) = (cx.local.me(), cx.now());
        if self.running.is_none() && self.due.take_if(|due| *due <= now).is_some() {
            if self.is_complete {
                let token = cx.rng.next_u64().max(1);
                let body = vec![encode(token, cx.local.config.remote.url_hash())];
                self.own.token = 0;
                self.send(replicas, Step::Write(token), StoreRequest::Put { key: key(me), body });
            } else {
                self.send(replicas, Step::ReadOwn, get(&key(me)));
            }
        }
        let shares = |node| self.peers.get(&node).is_some_and(Peer::is_here);
        let voters = replicas.partitions.metadata_replicas();
        let is_shared =
            !cx.local.is_clustered() || voters.is_quorum(|id| id.node == me || shares(id.node));
        self.is_confirmed = self.is_complete && mutant!(O11, is_shared, true);
    }

    /// Tells the other nodes this one's state, if it has changed or that is due.
    pub fn announce(
        &mut self,
        cx: &mut Context<'_, '_>,
        state: StoreState,
        (awaits_chunks, keeps_removed, has_set_aside): (bool, bool, bool),
    ) {
        let view = StoreView { state, awaits_chunks, keeps_removed, has_set_aside, ..self.own };
        if std::mem::replace(&mut self.own, view) == view && cx.now() < self.view_due {
            return;
        }
        let settings = &cx.local.config.remote;
        self.view_due = cx.now().after_ms(settings.interval_ms.min(VIEW_MS_MAX));
        if self.own.process == 0 {
            (self.own.process, self.own.url) = (cx.rng.next_u64().max(1), settings.url_hash());
        }
        let nodes: Vec<NodeId> = cx.peers.nodes().collect();
        self.peers.retain(|node, _| nodes.contains(node));
        for node in nodes {
            let result = self.peers.get(&node).map_or((0, false), |peer| peer.result);
            cx.peers.route(node, Frame::Store(StoreView { result, ..self.own }));
        }
    }

    /// Takes a peer's view. Returns whether its state has changed.
    pub fn on_view(
        &mut self,
        replicas: &mut Replicas,
        cx: &Context<'_, '_>,
        from: NodeId,
        view: StoreView,
    ) -> bool {
        if self.peers.get(&from).is_none_or(|peer| peer.view.process != view.process) {
            self.renew();
        }
        let (peer, settings) = (self.peers.entry(from).or_default(), &cx.local.config.remote);
        let before = std::mem::replace(&mut peer.view, view);
        if before.process != view.process {
            *peer = Peer { view, sought: peer.sought, ..Peer::default() };
        }
        if view.result.0 == self.own.token && self.own.token != 0 {
            peer.shares = Some(view.result.1);
            // The probe may have been lost or overwritten.
            let again = self.written_at.after_ms(settings.interval_ms.min(CHECK_MS_MAX));
            self.due = self.due.or((!view.result.1).then_some(again));
        }
        let may_confirm = self.is_complete || settings.is_enabled && settings.is_read_only;
        if may_confirm && view.token != 0 && view.token != peer.result.0 && peer.sought.is_none() {
            peer.sought = Some(view.token);
            let purpose = Purpose::Custody(CustodyTask::PeerProbe(from));
            replicas.store_tasks.submit(get(&key(from)), purpose);
        }
        before.state != view.state
    }

    /// The read of a peer's probe has completed. After a failure, its next view repeats it.
    pub fn on_peer_probe(&mut self, node: NodeId, result: StoreResult) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        let Some(sought) = peer.sought.take() else { return };
        let is_found = match result {
            Ok(StoreOk::Bytes(bytes)) => decode(&bytes).is_some_and(|(token, _)| token == sought),
            Err(error) if error.kind == StoreErrorKind::NotFound => false,
            _ => return,
        };
        peer.is_found |= is_found && sought == peer.view.token;
        (peer.result, self.view_due) = ((sought, is_found), Mono(0));
    }

    /// The request of a step has completed.
    pub fn on_store(&mut self, replicas: &mut Replicas, cx: &Context<'_, '_>, result: StoreResult) {
        let (step, settings) = (self.running.take(), &cx.local.config.remote);
        let retry_at = cx.now().after_ms(settings.interval_ms.min(RETRY_MS_MAX));
        let found = match result {
            Ok(found) => Some(found),
            Err(error) if error.kind == StoreErrorKind::NotFound => None,
            Err(error) => {
                let why = format!("cannot use {} in the object store: {error}", key(cx.local.me()));
                (self.trouble, self.due) = (Some((StoreState::Unreachable, why)), Some(retry_at));
                return;
            }
        };
        let rest = match (step.expect("it has sent the request"), found) {
            (Step::Write(token), _) => {
                (self.own.token, self.written_at, self.trouble) = (token, cx.now(), None);
                return self.view_due = Mono(0);
            }
            (Step::ReadOwn, Some(StoreOk::Bytes(bytes)))
                if decode(&bytes).is_some_and(|(_, url)| url != settings.url_hash()) =>
            {
                newest_objects(&replicas.metadata)
            }
            (Step::ReadOwn, _) => Vec::new(),
            (Step::Verify(mut keys), found) => {
                let key = keys.pop().expect("it has asked for one");
                if found.is_none() && is_needed(&replicas.metadata, &key) {
                    let why = format!(
                        "remote.log.storage.url is a copy that lacks {key}. Copy the missing \
                         objects there, or give them up with `sordini store move`"
                    );
                    (self.trouble, self.due) =
                        (Some((StoreState::Incomplete, why)), Some(retry_at));
                    return;
                }
                keys
            }
        };
        match rest.last().cloned() {
            Some(key) => {
                self.send(replicas, Step::Verify(rest), StoreRequest::Get { key, at: 0, len: 1 })
            }
            None => (self.is_complete, self.trouble, self.due) = (true, None, Some(Mono(0))),
        }
    }

    fn send(&mut self, replicas: &mut Replicas, step: Step, request: StoreRequest) {
        self.running = Some(step);
        replicas.store_tasks.submit(request, Purpose::Custody(CustodyTask::OwnProbe));
    }
}

impl Peer {
    /// Whether it is known to use this node's store. A read-only node writes no probe.
    fn is_here(&self) -> bool {
        self.shares == Some(true) && (self.is_found || self.view.state == StoreState::ReadOnly)
    }

    /// Whether it is known not to use this node's store.
    fn is_elsewhere(&self) -> bool {
        use StoreState::*;
        self.shares == Some(false)
            || !self.is_found && self.result.0 != 0 && !self.result.1
            || matches!(self.view.state, Disabled | Empty | Unclaimed | Foreign | Incomplete)
    }
}

/// The keys that a stale copy is most likely to lack, the newest last.
fn newest_objects(metadata: &Metadata) -> Vec<String> {
    let last = metadata.manifests().filter_map(|(place, manifest)| {
        // Before a gap, a move may have kept a missing chunk for the sake of its parts.
        let name = manifest.chunks.last().filter(|chunk| !chunk.is_gap())?.name;
        Some(((name.owner, name.seen), place, name))
    });
    let mut last: Vec<_> = last.collect();
    last.sort_unstable();
    let newest = &last[last.len().saturating_sub(VERIFIED_MAX)..];
    let point = metadata.kept_cuts().cuts.last().map(|cut| cut.id.key());
    point.into_iter().chain(newest.iter().map(|(_, place, name)| name.key(*place))).collect()
}

/// Whether the metadata still name a chunk or a recovery point.
fn is_needed(metadata: &Metadata, key: &str) -> bool {
    match ChunkName::parse(key) {
        Some((place, name)) => metadata.manifest(place).and_then(|m| m.object(name)).is_some(),
        None => metadata.kept_cuts().cuts.iter().any(|cut| Some(cut.id) == CutId::parse(key)),
    }
}

fn key(node: NodeId) -> String {
    format!("probes/{}", node.0)
}

/// A line of text that ends with its CRC-32.
fn encode(token: u64, url: u32) -> Bytes {
    let line = format!("sordini-probe-1 {token:016x} {url:08x}");
    format!("{line} {:08x}\n", crc32fast::hash(line.as_bytes())).into()
}

fn decode(bytes: &[u8]) -> Option<(u64, u32)> {
    let mut fields = std::str::from_utf8(bytes).ok()?.split(' ').skip(1);
    let mut next = || u64::from_str_radix(fields.next()?, 16).ok();
    let (token, url) = (next()?, next()? as u32);
    (encode(token, url) == bytes).then_some((token, url))
}
