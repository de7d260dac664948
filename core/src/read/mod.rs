//! Clients' reads: fetches with their sessions, and offset lookups.

mod fetch;
mod fetch_response;
mod gaps;
mod idle;
mod idle_response;
mod invariants;
mod offsets;

pub(crate) use idle::Access;

use crate::base::RequestId;
use crate::context::{Context, Local};
use crate::fetch::Target;
use crate::fetch::session::{FetchSessions, SessionError, SessionRequest, SessionUse};
use crate::replicas::Replicas;
use crate::replicas::remote::Unavailable;
use crate::seam::DiskResult;
use crate::waits::{Served, Wait, Waits};
use bytes::Bytes;
use idle::IdleLogs;
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use smallvec::SmallVec;
use sordini_log::{Mono, Offset, Read};

/// See the module. Requests that wait are in [`crate::waits`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Reads {
    fetch_sessions: FetchSessions,
    idle_logs: IdleLogs,
    /// The slots of offset lookups that wait for the object store.
    remote_searches: Vec<(RequestId, usize)>,
}

/// The result of reading a partition, by where its records are.
enum Source {
    Local(Read),
    /// The object store's cache: batches, and the offset after them.
    Remote(Result<(SmallVec<[Bytes; 4]>, Offset), Unavailable>),
}

impl Reads {
    pub fn fetch_sessions(&mut self) -> &mut FetchSessions {
        &mut self.fetch_sessions
    }

    /// A disk read that a request waits for has completed.
    pub(crate) fn on_request_read(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        id: RequestId,
        slot: usize,
        result: DiskResult,
    ) {
        // A request that has timed out was answered without this read.
        let reads = |wait: &mut Wait| matches!(wait, Wait::Fetch(_) | Wait::Lookup(_));
        if !cx.waits.get_mut(id).is_some_and(reads) {
            return;
        }
        let (call, served) = match cx.waits.take(id).expect("just seen") {
            Wait::Fetch(mut fetch) => {
                match self.on_fetch_read(replicas, cx.turn, &mut fetch, slot, result) {
                    true => (fetch.call, self.fetch_located(replicas, cx, *fetch)),
                    false => (fetch.call, Served::Waits(Wait::Fetch(fetch))),
                }
            }
            Wait::Lookup(mut lookup) => {
                match self.on_lookup_read(replicas, cx.local, cx.turn, &mut lookup, slot, result) {
                    true => {
                        (lookup.answers.call, self.lookup_response(replicas, cx.waits, *lookup))
                    }
                    false => (lookup.answers.call, Served::Waits(Wait::Lookup(lookup))),
                }
            }
            wait => unreachable!("nothing is read for {wait:?}"),
        };
        replicas.partitions.complete_request(cx.waits, call, served);
    }

    /// Opens or continues the session of a fetch.
    pub(crate) fn open_session(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        waits: &mut Waits,
        rng: &mut ChaCha8Rng,
        now: Mono,
        request: SessionRequest,
    ) -> Result<(SessionUse, Vec<Target>), SessionError> {
        self.wake_idle(replicas, waits);
        sordini_log::cross_check!(
            self.fetch_sessions.idle(request.id).all(|(log, high_watermark)| {
                replicas.partitions.leads(log)
                    && replicas.partition(log).high_watermark().wire() == high_watermark
            }),
            "an idle partition has moved without a signal"
        );
        let max = local.limits.fetch_sessions_max;
        self.fetch_sessions.open(now, request, max, || (rng.next_u32() >> 1) as i32)
    }

    /// The logs that have moved are no longer idle, and the fetches that wait for them are woken. A
    /// new fetch calls this first: it must see what was acknowledged earlier in this turn.
    fn wake_idle(&mut self, replicas: &mut Replicas, waits: &mut Waits) {
        while let Some(log) = waits.moved_logs().for_sessions.pop() {
            self.fetch_sessions.wake(log).into_iter().for_each(|id| waits.wake_fetch(id));
            self.idle_logs.wake(replicas, waits, log);
        }
    }

    /// Evaluates again the fetches whose logs have moved, and the lookups that can go on.
    pub(crate) fn retry_fetches(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>) {
        self.wake_idle(replicas, cx.waits);
        self.redirect_lookups(replicas, cx.waits);
        if replicas.remote_cache.take_progress() {
            self.retry_searches(replicas, cx.local, cx.waits, cx.turn);
        }
        for id in self.fetch_sessions.take_abandoned() {
            if let Some(Wait::Fetch(fetch)) = cx.waits.get_mut(id) {
                fetch.options.deadline = cx.turn.now.mono;
                cx.waits.wake_fetch(id);
            }
        }
        for id in cx.waits.moved() {
            self.retry_fetch(replicas, cx, id);
        }
    }

    fn retry_fetch(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>, id: RequestId) {
        if let Some(Wait::Fetch(fetch)) = cx.waits.take(id) {
            let call = fetch.call;
            let served = self.fetch(replicas, cx, *fetch);
            replicas.partitions.complete_request(cx.waits, call, served);
        }
    }

    /// Responds to the fetches that wait for data, with what there is.
    pub(crate) fn complete_idle_fetches(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
    ) {
        self.retry_searches(replicas, cx.local, cx.waits, cx.turn);
        for id in cx.waits.idle_fetches() {
            if let Some(Wait::Fetch(fetch)) = cx.waits.get_mut(id) {
                fetch.options.deadline = cx.turn.now.mono;
            }
            self.retry_fetch(replicas, cx, id);
        }
    }
}
