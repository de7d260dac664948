//! The segments that responses refer to. Each is pinned from the search for its batches until the
//! kernel has taken the response, so that retention and offloading do not break the connection.

use super::store::Store;
use crate::base::{ConnId, RequestId};
use sordini_btree::BTreeMap;
use sordini_log::{LogId, SegmentName};
use std::ops::RangeInclusive;

#[derive(Clone, Debug, Default)]
struct Pinned {
    segments: Vec<(LogId, SegmentName)>,
    /// What the connection must still send up to the end of the response, once there is one.
    unsent: Option<u64>,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sending {
    requests: BTreeMap<RequestId, Pinned>,
}

impl Sending {
    pub fn pin(&mut self, store: &mut Store, id: RequestId, log: LogId, segment: SegmentName) {
        store.storage.pin(log, segment);
        self.requests.entry(id).or_default().segments.push((log, segment));
    }

    /// A response is queued. With it, its connection has `unsent` bytes to send.
    pub fn on_response(&mut self, id: RequestId, unsent: u64) {
        if let Some(pinned) = self.requests.get_mut(&id) {
            pinned.unsent = Some(unsent);
        }
    }

    /// The kernel has taken bytes of a connection.
    pub fn on_sent(&mut self, store: &mut Store, conn: ConnId, bytes: u64) {
        self.release(store, conn, |pinned| {
            pinned.unsent = pinned.unsent.map(|unsent| unsent.saturating_sub(bytes));
            pinned.unsent == Some(0)
        });
    }

    pub fn connection_closed(&mut self, store: &mut Store, conn: ConnId) {
        self.release(store, conn, |_| true);
    }

    fn release(&mut self, store: &mut Store, conn: ConnId, is_done: impl Fn(&mut Pinned) -> bool) {
        let own = self.requests.range_mut(requests_of(conn));
        let done: Vec<_> = own.filter_map(|(id, pinned)| is_done(pinned).then_some(*id)).collect();
        for pinned in done.iter().filter_map(|id| self.requests.remove(id)) {
            pinned.segments.into_iter().for_each(|(log, name)| store.storage.unpin(log, name));
        }
    }
}

fn requests_of(conn: ConnId) -> RangeInclusive<RequestId> {
    RequestId { conn, seq: 0 }..=RequestId { conn, seq: u64::MAX }
}
