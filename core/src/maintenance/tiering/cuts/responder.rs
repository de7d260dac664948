//! A leader reports its position, or that its coordinator is quiet, once a quorum has confirmed it.

use crate::base::Needs;
use crate::base::scan::Scan;
use crate::config::lookup::Lookup;
use crate::context::Context;
use crate::maintenance::tiering::Output;
use crate::metadata::remote::Position;
use crate::partition::Partition;
use crate::peers::frame::{CutBody, CutMessage};
use crate::replicas::Replicas;
use crate::seam::NodeId;
use crate::txn::trace::Trace;
use sordini_btree::BTreeMap;
use sordini_log::{Epoch, LogId, Mono, Offset};

/// How often the waiting responses are checked if no other event causes a turn, ms.
const POLL_MS: u64 = 10;
/// The most producers in a response.
const WRITERS_MAX: usize = 4096;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Responder {
    waiting: BTreeMap<LogId, Response>,
    scan: Scan<LogId>,
    due: Mono,
}

#[derive(Clone, Debug)]
struct Response {
    to: NodeId,
    message: CutMessage,
    epoch: Epoch,
    needs: Needs,
}

impl Responder {
    /// A request that cannot be served now is dropped.
    pub fn on_request(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        to: NodeId,
        request: CutMessage,
        quiet: Option<(i64, Option<Trace>)>,
    ) {
        let CutMessage { cut, serial, log, .. } = request;
        let Some(partition) = replicas.partitions.get(&log) else { return };
        let Some(epoch) = partition.leads() else { return };
        let known = self.waiting.get(&log).map(|known| (known.message.cut, known.message.serial));
        // Before the claim, the manifest may have records that the log has lost.
        let is_located = !partition.is_tiered() || partition.has_claimed();
        let (body, need) = match (request.body, quiet) {
            _ if known >= Some((cut, serial)) => return,
            (CutBody::Pause { .. }, Some((commits, _))) => {
                (CutBody::Quiet { epoch: epoch.0, commits }, Some(partition.all_committed()))
            }
            (CutBody::Trace { .. }, Some((commits, Some(trace)))) => {
                let (epoch, trace) = (epoch.0, Box::new(trace));
                (CutBody::Traced { epoch, commits, trace }, Some(partition.all_committed()))
            }
            (CutBody::Locate, _) if is_located => (CutBody::Located(position(partition)), None),
            (CutBody::Writers { from, taken_ms }, _) if is_located => {
                let producers = writers(replicas, cx, partition, from, taken_ms);
                (CutBody::Wrote { position: position(partition), producers }, None)
            }
            _ => return,
        };
        let needs = need.into_iter().chain(replicas.confirm_leadership(cx.peers, log)).collect();
        let message = CutMessage { cut, serial, log, body };
        self.waiting.insert(log, Response { to, message, epoch, needs });
        self.due = cx.now();
    }

    pub fn deadline(&self) -> Option<Mono> {
        (!self.waiting.is_empty()).then_some(self.due)
    }

    pub fn flush(&mut self, replicas: &Replicas, cx: &Context<'_, '_>, out: &mut Vec<Output>) {
        if self.waiting.is_empty() {
            return;
        }
        self.due = cx.now().after_ms(POLL_MS);
        for log in self.scan.rotate(&self.waiting, cx.local.limits.scan_items_max) {
            let Response { to, message, epoch, needs } = &self.waiting[&log];
            match replicas.partitions.get(&log).filter(|p| p.leads() == Some(*epoch)) {
                Some(led) if !needs.iter().all(|need| led.holds(need)) => continue,
                Some(_) => out.push(Output::Cut(*to, message.clone())),
                None => {}
            }
            self.waiting.remove(&log);
            self.due = cx.now();
        }
    }
}

fn position(partition: &Partition) -> Position {
    let end = partition.high_watermark();
    Position {
        epoch: partition.epoch().0,
        start: partition.start(),
        stable: partition.last_stable_offset(),
        end,
        last_epoch: epoch_before(partition, end),
    }
}

/// The producers that may have ended a transaction since a cut. None if one may have expired.
fn writers(
    replicas: &Replicas,
    cx: &Context<'_, '_>,
    partition: &Partition,
    from: Offset,
    taken_ms: i64,
) -> Option<Vec<i64>> {
    let first = replicas.storage().segments(partition.log).first().filter(|s| s.base <= from);
    let since_ms = first.map_or(taken_ms, |segment| segment.created.0.max(taken_ms));
    let lookup = Lookup { metadata: &replicas.metadata, config: &cx.local.config };
    // Half of it is left for the age of a transaction that was open then, and for clock skew.
    let age_ms_max = lookup.number("producer.id.expiration.ms") / 2;
    let all: Vec<_> = partition.producers.transactional_since(from).take(WRITERS_MAX).collect();
    let is_complete = cx.turn.now.wall.0.saturating_sub(since_ms) < age_ms_max
        && partition.producers.len() < cx.local.limits.producers_per_partition_max
        && all.len() < WRITERS_MAX;
    is_complete.then_some(all)
}

/// The epoch of the record before an offset, if that is in the local log.
pub(super) fn epoch_before(partition: &Partition, end: Offset) -> Option<u32> {
    let history = partition.replicated.replica.log().history();
    (end > partition.start()).then(|| history.epoch_of(end.0 - 1))?
}
