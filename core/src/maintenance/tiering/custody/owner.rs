//! The cluster's claim on its prefix. A node writes and deletes only while it sees that claim.
//!
//! The cluster first commits a random identity. If the prefix is empty, the controller creates
//! `owner/1` from that identity and its URL, so two attempts have the same bytes even where the
//! store ignores `If-None-Match`. From then on, a prefix with another claim or none is the wrong one.
//!
//! No single response is trusted to be complete: a successor shows in the listing of the claims, in
//! a read of the next claim, in the heartbeat, and in the recovery points.

use crate::base::store_status::StoreState;
use crate::context::Context;
use crate::maintenance::tiering::{PROPOSE_AGAIN_MS, Warning};
use crate::metadata::remote::{CHUNK_PREFIX, CUT_PREFIX, OWNER_PREFIX, POINT_PREFIX};
use crate::metadata::remote::{CutId, Heartbeat, Owner, claim_number};
use crate::metadata::{FeatureLevel, Metadata, MetadataRecord};
use crate::replicas::Replicas;
use crate::replicas::remote::Purpose;
use crate::seam::store::{StoreError, StoreErrorKind, StoreOk, StoreRequest, StoreResult};
use rand_core::Rng;
use sordini_log::Mono;

/// The longest time between two checks, ms.
pub(super) const CHECK_MS_MAX: u64 = 30_000;
/// The same after an inconclusive one, ms.
pub(super) const RETRY_MS_MAX: u64 = CHECK_MS_MAX / 10;
/// How long a check is trusted, ms. A cluster that a restore has replaced stops within this time.
pub(super) const TRUSTED_MS: u64 = 2 * CHECK_MS_MAX;
/// The heartbeat of a cluster whose `cuts/` is this prefix.
const OUTER_HEARTBEAT: &str = "heartbeat";

/// A state other than ready, with its cause and remedy.
pub(super) type Trouble = (StoreState, String);

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Ownership {
    /// The claim for which all else here holds.
    own: Owner,
    /// When the last check began that found that claim to be the newest.
    seen_at: Option<Mono>,
    /// The claim that the store has for this cluster, until it is committed.
    won: Option<Owner>,
    /// The recovery point that the last readable heartbeat has named.
    heartbeat: Option<CutId>,
    /// Why the last check has not found the claim.
    pub trouble: Option<Trouble>,
    /// When it ended.
    pub checked_at: Option<Mono>,
    /// Whether the metadata were current, and still behind the heartbeat, a check later.
    pub is_behind: bool,
    was_corrupt: bool,
    /// When the running check began, the claim that it expects, and its request in flight.
    running: Option<(Mono, Owner, Step)>,
    due: Mono,
    failure: Warning,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Lists the claims; with the highest number so far.
    Claims(Option<u64>),
    /// Reads the claim with a number; with the highest one that was listed.
    Claim(u64, Option<u64>),
    Heartbeat,
    LaterPoints,
    /// Without a claim: looks for objects below this prefix, or for one with this key.
    Objects(&'static str),
    Create,
}

/// What follows a response.
enum Next {
    Send(Step, StoreRequest),
    Owned,
    Won(Owner),
    /// The store is not the cluster's.
    Refused(Trouble),
    /// An earlier check stays trusted, unless the bucket is gone.
    Failed(String),
}

impl Ownership {
    /// The cluster's claim, if it was recently the newest in the store.
    pub fn claimed(&self, metadata: &Metadata, now: Mono) -> Option<Owner> {
        let at = self.seen_at?;
        metadata.store_owner().filter(|owner| *owner == self.own && now < at.after_ms(TRUSTED_MS))
    }

    /// Whether the store's heartbeat has named a recovery point that these metadata lack.
    pub fn lags(&self, metadata: &Metadata) -> bool {
        self.heartbeat.is_some_and(|cut| is_later(metadata, cut))
    }

    pub fn deadline(&self) -> Option<Mono> {
        self.running.is_none().then_some(self.due)
    }

    /// Has the next check begin as soon as possible.
    pub fn recheck(&mut self) {
        self.due = Mono(0);
    }

    /// Begins a check if one is due, or returns the record that must be committed first.
    pub fn check(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
    ) -> Option<MetadataRecord> {
        let (level, own) = (replicas.metadata.feature_level(), replicas.metadata.store_owner());
        if let Some(own) = own.filter(|own| *own != self.own) {
            let (running, failure) = (self.running, self.failure.clone());
            *self = Ownership { own, running, failure, ..Ownership::default() };
        }
        self.deadline().filter(|due| *due <= cx.now())?;
        self.due = cx.now().after_ms(cx.local.config.remote.interval_ms.min(PROPOSE_AGAIN_MS));
        let owner = match (own, self.won) {
            _ if level < FeatureLevel::TIERING => return None,
            (None, _) if level < FeatureLevel::CUSTODY => {
                Owner { cluster: cx.rng.next_u64(), ..Owner::default() }
            }
            (None, _) => {
                Owner { cluster: Owner::signing_identity(cx.rng.next_u64()), ..Owner::default() }
            }
            (Some(_), Some(won)) => won,
            (Some(own), None) => {
                self.is_behind = self.lags(&replicas.metadata)
                    && (!cx.local.is_clustered() || replicas.has_current_metadata(cx.peers));
                self.running = Some((cx.now(), own, Step::Claims(None)));
                self.due = Mono(u64::MAX);
                replicas.store_tasks.submit(list(OWNER_PREFIX, None), Purpose::Owner);
                return None;
            }
        };
        Some(MetadataRecord::StoreClaimed { owner })
    }

    pub fn on_store(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        result: StoreResult,
    ) {
        let (began, own, step) = self.running.take().expect("a check has sent the request");
        if replicas.metadata.store_owner() != Some(own) {
            return self.recheck();
        }
        if result.as_ref().is_err_and(StoreError::is_store_gone) {
            self.seen_at = None;
        }
        let next = match result {
            Ok(StoreOk::Keys { keys, has_more }) => self.on_keys(step, keys, has_more),
            Ok(StoreOk::Bytes(bytes)) => self.on_object(replicas, cx, step, Some(&bytes)),
            Ok(StoreOk::Done) => read_claim(1, Some(1)),
            Err(error) => match (error.kind, step) {
                // The conflict may be with an earlier attempt of this cluster.
                (StoreErrorKind::Exists, Step::Create) => read_claim(1, Some(1)),
                (StoreErrorKind::NotFound, _) => self.on_object(replicas, cx, step, None),
                _ => Next::Failed(error.detail),
            },
        };
        let mut pause_ms = cx.local.config.remote.interval_ms.min(CHECK_MS_MAX);
        match next {
            Next::Send(step, request) => {
                self.running = Some((began, own, step));
                return replicas.store_tasks.submit(request, Purpose::Owner);
            }
            Next::Owned => (self.seen_at, self.trouble) = (Some(began), None),
            Next::Won(claim) => (self.won, self.trouble, pause_ms) = (Some(claim), None, 0),
            Next::Refused(trouble) => (self.seen_at, self.trouble) = (None, Some(trouble)),
            Next::Failed(why) => {
                let why = format!("cannot reach the object store: {why}");
                self.failure.report(cx.turn, &why);
                self.trouble = Some((StoreState::Unreachable, why));
            }
        }
        let is_settled = match &self.trouble {
            Some((state, _)) => !matches!(state, StoreState::Unreachable | StoreState::Checking),
            None => !self.lags(&replicas.metadata),
        };
        pause_ms = if is_settled { pause_ms } else { pause_ms.min(RETRY_MS_MAX) };
        (self.due, self.checked_at) = (self.due.min(cx.now().after_ms(pause_ms)), Some(cx.now()));
    }

    fn on_keys(&self, step: Step, mut keys: Vec<String>, has_more: bool) -> Next {
        let own = self.own.number;
        match step {
            Step::Claims(newest) => {
                match keys.iter().map(|key| Owner::number_of(key)).fold(newest, Option::max) {
                    newest if has_more => {
                        Next::Send(Step::Claims(newest), list(OWNER_PREFIX, keys.pop()))
                    }
                    // The listing may be wrong, so the cluster's own claim is read anyway.
                    newest => read_claim(newest.unwrap_or(1).max(own), newest),
                }
            }
            Step::LaterPoints => match keys.iter().find(|key| claim_number(key) > Some(own)) {
                Some(key) => taken_over(key),
                None if has_more => Next::Send(step, list(POINT_PREFIX, keys.pop())),
                None => Next::Owned,
            },
            Step::Objects(prefix) => match keys.iter().find(|key| is_sordinis(key)) {
                Some(key) => self.unclaimed(key),
                None if has_more => Next::Send(step, list(prefix, keys.pop())),
                None if prefix == CHUNK_PREFIX => {
                    Next::Send(Step::Objects(CUT_PREFIX), list(CUT_PREFIX, None))
                }
                None => Next::Send(Step::Objects(Heartbeat::KEY), get(Heartbeat::KEY)),
            },
            _ => Next::Failed("it has responded with a listing".into()),
        }
    }

    /// `bytes` is none if the object does not exist.
    fn on_object(
        &mut self,
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        step: Step,
        bytes: Option<&[u8]>,
    ) -> Next {
        let own = self.own;
        match (step, bytes) {
            (Step::Claim(number, _), Some(bytes)) => self.on_claim(number, Owner::decode(bytes)),
            (Step::Claim(number, listed), None) => match listed {
                _ if listed == Some(number) => {
                    Next::Failed(format!("{} is listed, but missing", Owner::key(number)))
                }
                _ if own.number > 0 && number > own.number => {
                    Next::Send(Step::Heartbeat, get(Heartbeat::KEY))
                }
                Some(earlier) => self.unclaimed(&Owner::key(earlier)),
                None => Next::Send(Step::Objects(CHUNK_PREFIX), list(CHUNK_PREFIX, None)),
            },
            (Step::Heartbeat, _) => {
                let cut = bytes.and_then(Heartbeat::decode).map(|heartbeat| heartbeat.cut);
                self.heartbeat = cut.or(self.heartbeat);
                if cut.is_some_and(|cut| cut.owner > own.number) {
                    return taken_over(Heartbeat::KEY);
                } else if self.claimed(&replicas.metadata, cx.now()).is_some() {
                    return Next::Owned;
                }
                let last = CutId { owner: own.number, number: u64::MAX };
                Next::Send(Step::LaterPoints, list(POINT_PREFIX, Some(last.key())))
            }
            (Step::Objects(Heartbeat::KEY), Some(_)) => self.unclaimed(Heartbeat::KEY),
            (Step::Objects(Heartbeat::KEY), None) => {
                Next::Send(Step::Objects(OUTER_HEARTBEAT), get(OUTER_HEARTBEAT))
            }
            (Step::Objects(OUTER_HEARTBEAT), _) => match bytes.and_then(Heartbeat::decode) {
                Some(_) => refuse(StoreState::Foreign, NESTED),
                None if own.number > 0 => refuse(StoreState::Empty, EMPTY),
                None if !replicas.is_controller() => refuse(StoreState::Checking, UNUSED),
                None => {
                    let claim = own.claim(1, cx.local.config.remote.url_hash());
                    let body = vec![claim.encode()];
                    Next::Send(Step::Create, StoreRequest::Create { key: Owner::key(1), body })
                }
            },
            _ => Next::Failed("it has no such bucket".into()),
        }
    }

    fn on_claim(&mut self, number: u64, claim: Option<Owner>) -> Next {
        let (own, key) = (self.own, Owner::key(number));
        let was_corrupt = std::mem::replace(&mut self.was_corrupt, claim.is_none());
        match claim {
            Some(claim) if claim == own && number == own.number => read_claim(number + 1, None),
            Some(claim) if claim.cluster != own.cluster => taken_over(&key),
            Some(claim) if own.number == 0 => Next::Won(claim),
            Some(_) => refuse(StoreState::Unclaimed, OTHER_STORE),
            None if number > own.number && own.number > 0 => taken_over(&key),
            // Once may be a damaged response.
            None if !was_corrupt => Next::Failed(format!("{key} is corrupt")),
            None => self.unclaimed(&format!("a corrupt {key}")),
        }
    }

    fn unclaimed(&self, found: &str) -> Next {
        let remedy = match self.own.number {
            0 => "A new cluster needs an empty prefix; `sordini restore` continues the old one",
            _ => "Correct it. If it is right, `sordini store move` writes the claim again",
        };
        refuse(
            StoreState::Unclaimed,
            &format!("has {found}, but not this cluster's claim. {remedy}"),
        )
    }
}

/// Whether a recovery point of this cluster's claim is later than all that these metadata have kept.
pub(super) fn is_later(metadata: &Metadata, cut: CutId) -> bool {
    let (kept, own) = (metadata.kept_cuts(), metadata.store_owner().unwrap_or_default());
    // With remote.log.recovery.points=0, the metadata forget their last one.
    cut.owner == own.number && kept.cuts.last().map_or(kept.seen.0 == 0, |newest| newest.id < cut)
}

/// Whether a cluster has written a key. That includes the claim of one at `PREFIX/cuts`.
pub(super) fn is_sordinis(key: &str) -> bool {
    let is_nested = key.strip_prefix(CUT_PREFIX).and_then(Owner::number_of).is_some();
    is_nested || key == Heartbeat::KEY || claim_number(key).is_some()
}

pub(super) fn list(prefix: &str, after: Option<String>) -> StoreRequest {
    StoreRequest::List { prefix: prefix.into(), after }
}

/// Reads a claim, a heartbeat or a probe.
pub(super) fn get(key: &str) -> StoreRequest {
    StoreRequest::Get { key: key.into(), at: 0, len: Owner::BYTES_MAX.max(Heartbeat::BYTES_MAX) }
}

fn read_claim(number: u64, listed: Option<u64>) -> Next {
    Next::Send(Step::Claim(number, listed), get(&Owner::key(number)))
}

fn refuse(state: StoreState, why: &str) -> Next {
    Next::Refused((state, format!("remote.log.storage.url {why}")))
}

fn taken_over(key: &str) -> Next {
    let why = format!(
        "belongs to another cluster, or a restore has taken it over ({key}). Give each cluster its \
         own prefix"
    );
    refuse(StoreState::Foreign, &why)
}

const UNUSED: &str = "is empty, and the controller has not claimed it yet";
const EMPTY: &str = "is not where this cluster keeps its history. Correct it, or copy all objects \
                     there. To use a new or emptied store, run `sordini store move`";
const NESTED: &str = "is the directory cuts/ of another cluster. Give each cluster its own prefix";
const OTHER_STORE: &str = "has another claim of this cluster than its current one. Give all nodes \
                           the same store; `sordini store move` switches to this one";
