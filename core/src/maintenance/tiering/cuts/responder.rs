//! A leader reports its position, or that its coordinator is quiet, once a quorum has confirmed it.

use crate::base::Needs;
use crate::base::scan::Scan;
use crate::context::Context;
use crate::maintenance::tiering::Output;
use crate::metadata::remote::Position;
use crate::partition::Partition;
use crate::peers::frame::{CutBody, CutMessage};
use crate::replicas::Replicas;
use crate::seam::NodeId;
use sordini_btree::BTreeMap;
use sordini_log::{Epoch, LogId, Mono, Offset};

/// How often the waiting responses are checked if no other event causes a turn, ms.
const POLL_MS: u64 = 10;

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
        commits: Option<i64>,
    ) {
        let CutMessage { cut, serial, log, .. } = request;
        let Some(partition) = replicas.partitions.get(&log) else { return };
        let Some(epoch) = partition.leads() else { return };
        let known = self.waiting.get(&log).map(|known| (known.message.cut, known.message.serial));
        let (body, need) = match (request.body, commits) {
            _ if known >= Some((cut, serial)) => return,
            (CutBody::Pause { .. }, Some(commits)) => {
                (CutBody::Quiet { epoch: epoch.0, commits }, Some(partition.all_committed()))
            }
            // Before the claim, the manifest may have records that the log has lost.
            (CutBody::Locate, _) if !partition.is_tiered() || partition.has_claimed() => {
                (CutBody::Located(position(partition)), None)
            }
            _ => return,
        };
        let needs = need.into_iter().chain(replicas.confirm_leadership(cx.peers, log)).collect();
        let message = CutMessage { body, ..request };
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
                Some(_) => out.push(Output::Cut(*to, *message)),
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

/// The epoch of the record before an offset, if that is in the local log.
pub(super) fn epoch_before(partition: &Partition, end: Offset) -> Option<u32> {
    let history = partition.replicated.replica.log().history();
    (end > partition.start()).then(|| history.epoch_of(end.0 - 1))?
}
