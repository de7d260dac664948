//! The cluster's claim on its prefix. A node writes and deletes only while it sees that claim.
//!
//! The cluster first commits a random identity. Any node then creates `owner/1` with it, reads back
//! whichever object has won, and proposes that. From then on, a prefix with another claim or with
//! none is the wrong one.

use super::{PROPOSE_AGAIN_MS, Warning};
use crate::context::Context;
use crate::metadata::remote::{OWNER_PREFIX, Owner};
use crate::metadata::{FeatureLevel, Metadata, MetadataRecord};
use crate::replicas::Replicas;
use crate::replicas::remote::Purpose;
use crate::seam::store::{StoreErrorKind, StoreOk, StoreRequest, StoreResult};
use rand_core::Rng;
use sordini_log::Mono;

/// The longest time between two checks, ms.
const CHECK_MS_MAX: u64 = 30_000;
/// How long a check is trusted, ms. A cluster that a restore has replaced stops within this time.
const TRUSTED_MS: u64 = 2 * CHECK_MS_MAX;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Ownership {
    /// The newest claim in the store, and when the check began that found it.
    seen: Option<(Owner, Mono)>,
    /// When the running check began, and the highest number that it has listed.
    running: Option<(Mono, Option<u64>)>,
    due: Mono,
    failure: Warning,
    refusal: Warning,
}

impl Ownership {
    /// The cluster's claim, if it was recently the newest in the store.
    pub fn confirmed(&self, metadata: &Metadata, now: Mono) -> Option<Owner> {
        let (seen, at) = self.seen?;
        metadata.store_owner().filter(|owner| *owner == seen && now < at.after_ms(TRUSTED_MS))
    }

    pub fn deadline(&self) -> Option<Mono> {
        self.running.is_none().then_some(self.due)
    }

    /// Begins a check if one is due, or returns the record that must be committed first.
    pub fn check(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
    ) -> Option<MetadataRecord> {
        self.deadline().filter(|due| *due <= cx.now())?;
        let (metadata, interval_ms) = (&replicas.metadata, cx.local.config.remote.interval_ms);
        self.due = cx.now().after_ms(interval_ms.min(PROPOSE_AGAIN_MS));
        let owner = match (metadata.store_owner(), self.seen) {
            _ if metadata.feature_level() < FeatureLevel::TIERING => return None,
            (None, _) => Owner { cluster: cx.rng.next_u64(), ..Owner::default() },
            (Some(own), Some((seen, _))) if own.number == 0 && own.cluster == seen.cluster => seen,
            _ => {
                self.running = Some((cx.now(), None));
                list(replicas, None);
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
        let (began, newest) = self.running.as_mut().expect("a check has sent the request");
        let own = replicas.metadata.store_owner().expect("a check begins with an identity");
        let mut pause_ms = cx.local.config.remote.interval_ms.min(CHECK_MS_MAX);
        match result {
            Ok(StoreOk::Keys { mut keys, has_more }) => {
                *newest = keys.iter().map(|key| Owner::number_of(key)).fold(*newest, Option::max);
                match *newest {
                    _ if has_more => return list(replicas, keys.pop()),
                    Some(number) => return read(replicas, number),
                    None if own.number == 0 => return create(replicas, cx, own),
                    None => self.refuse(cx, NO_CLAIM),
                }
            }
            // After a conflict too: it may be with an earlier attempt of this cluster.
            Ok(StoreOk::Done) => return read(replicas, 1),
            Err(error) if error.kind == StoreErrorKind::Exists => return read(replicas, 1),
            Ok(StoreOk::Bytes(bytes)) => match Owner::decode(&bytes) {
                Some(seen) if seen == own => self.seen = Some((seen, *began)),
                Some(seen) if seen.cluster != own.cluster => self.refuse(cx, FOREIGN_CLAIM),
                Some(seen) if own.number == 0 => (self.seen, pause_ms) = (Some((seen, *began)), 0),
                Some(_) => self.refuse(cx, OTHER_BUCKET),
                None => self.failure.report(cx.turn, "the newest object in owner/ is corrupt"),
            },
            Err(error) => {
                self.failure.report(cx.turn, &format!("cannot reach the object store: {error}"));
                pause_ms = pause_ms.min(CHECK_MS_MAX / 10);
            }
        }
        (self.running, self.due) = (None, cx.now().after_ms(pause_ms));
    }

    fn refuse(&mut self, cx: &mut Context<'_, '_>, why: &str) {
        self.seen = None;
        let what = format!("this node uploads and deletes nothing: remote.log.storage.url {why}");
        self.refusal.report(cx.turn, &what);
    }
}

fn list(replicas: &mut Replicas, after: Option<String>) {
    let request = StoreRequest::List { prefix: OWNER_PREFIX.into(), after };
    replicas.store_tasks.submit(request, Purpose::Owner);
}

fn read(replicas: &mut Replicas, number: u64) {
    let request = StoreRequest::Get { key: Owner::key(number), at: 0, len: Owner::BYTES_MAX };
    replicas.store_tasks.submit(request, Purpose::Owner);
}

fn create(replicas: &mut Replicas, cx: &mut Context<'_, '_>, own: Owner) {
    let claim = Owner { number: 1, bucket: cx.rng.next_u64(), ..own };
    let request = StoreRequest::Create { key: Owner::key(1), body: vec![claim.encode()] };
    replicas.store_tasks.submit(request, Purpose::Owner);
}

const NO_CLAIM: &str = "is not where this cluster keeps its history. Correct it, or copy all \
                        objects there, including owner/";
const FOREIGN_CLAIM: &str = "belongs to another cluster, or a restore has taken it over. Give \
                             each cluster its own prefix";
const OTHER_BUCKET: &str = "is not the store that the other nodes use. Give all nodes the same one";
