//! Appends dead letters to the queues that this node leads, each request once.
//!
//! A window has one request in flight, which it repeats until the letters are committed. The
//! receipt for its last one tells a repetition from a new request. It ends with the leadership, so
//! a failover can write letters twice.

use crate::base::Needs;
use crate::context::Context;
use crate::replicas::Replicas;
use crate::share::messages::Tag;
use bytes::Bytes;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Mono, Room};
use sordini_mutant::mutant;
use sordini_raft::NodeId;
use sordini_wire::batch::Batch;

/// With so many receipts, the half that was used least recently is dropped.
const RECEIPTS_MAX: usize = 16_384;

#[derive(Clone, Debug)]
struct Receipt {
    sequence: i64,
    /// Met once the letters are committed.
    needs: Needs,
    used_at: Mono,
}

/// By the sender and the number of its window.
#[derive(Clone, Debug, Default)]
pub(super) struct Receipts(BTreeMap<(NodeId, i64), Receipt>);

impl Receipts {
    /// Serves a request. Returns what its response needs; `None` if it gets no new one.
    pub fn append(
        &mut self,
        replicas: &mut Replicas,
        cx: &Context<'_, '_>,
        (from, tag): (NodeId, Tag),
        log: LogId,
        batch: Bytes,
    ) -> Option<Needs> {
        let known = self.0.get_mut(&(from, tag.window)).filter(|_| mutant!(Q10, true, false));
        if let Some(Receipt { sequence, needs, used_at }) = known {
            *used_at = cx.now();
            if tag.sequence < *sequence {
                return None;
            }
            if tag.sequence == *sequence && !replicas.partitions.is_void(needs) {
                let is_met = needs.iter().all(|need| replicas.partitions.is_met(cx.waits, need));
                return is_met.then(Needs::none);
            }
        }
        let is_open = takes_letters(replicas, cx, log, batch.len());
        let batch =
            Batch::parse(batch).ok().filter(|batch| is_open && batch.check_crc().is_ok())?;
        let needs = replicas.append_own(cx.local, cx.turn.now, log, batch);
        if self.0.len() >= RECEIPTS_MAX {
            let mut times: Vec<Mono> = self.0.values().map(|receipt| receipt.used_at).collect();
            let median = *times.select_nth_unstable(RECEIPTS_MAX / 2).1;
            self.0.retain(|_, receipt| receipt.used_at > median);
        }
        let receipt = Receipt { sequence: tag.sequence, needs: needs.clone(), used_at: cx.now() };
        self.0.insert((from, tag.window), receipt);
        Some(needs)
    }
}

/// Whether a producer with `acks=all` could write so many bytes to this queue now.
fn takes_letters(replicas: &Replicas, cx: &Context<'_, '_>, log: LogId, bytes: usize) -> bool {
    replicas.partitions.leads(log)
        && replicas.partition(log).config.is_dead_letter_queue
        && replicas.metadata.mirrors().is_writable(replicas.partition(log).topic)
        && mutant!(Q10, !replicas.is_below_min_isr(cx.local, cx.peers, log), true)
        && (!cx.local.is_clustered() || replicas.has_space(cx.peers, log))
        && !replicas.transfers.has(log)
        && replicas.epoch_for_writes(log).is_none()
        && replicas.storage().room() == Room::Free
        && bytes <= replicas.storage().batch_bytes_max()
}
