//! The controller tells a waiting node of the lost chunks that it knows, since that node's own
//! reads may fail, or not reach the damage in time.

use super::{Loss, WAIT_MS};
use crate::context::Context;
use crate::maintenance::tiering::scrub::{Check, Damage, Object, Part};
use crate::maintenance::tiering::{Output, Tiering};
use crate::metadata::remote::ChunkName;
use crate::peers::frame::{CutBody, CutMessage};
use crate::replicas::Replicas;
use sordini_log::LogId;
use sordini_mutant::mutant;

/// The least time between two reports of a chunk, ms. Each counts for [`WAIT_MS`].
const REPEAT_MS: u64 = 1000;

impl Tiering {
    /// End of the controller's turn.
    pub(in crate::maintenance::tiering) fn report_losses(
        &mut self,
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        out: &mut Vec<Output>,
    ) {
        let (waiting, now) = (&replicas.health.awaiting_chunks, cx.now());
        let is_due = !waiting.is_empty() && self.last_copies.report_at <= now;
        let Some(schedule) = is_due.then(|| self.cuts.schedule(replicas)).flatten() else { return };
        let before = out.len();
        for object in schedule.scrub.losses.objects() {
            let Object::Chunk(place, chunk) = object else { continue };
            let Some(partition) = replicas.metadata.partition_at(place) else { continue };
            let (log, leader) = (partition.log, replicas.leader_node(cx.local, partition.log));
            // Any of them may have a removed replica.
            for node in waiting {
                if mutant!(O52, Some(*node) != leader, false) {
                    let body = CutBody::Repair(chunk.name);
                    out.push(Output::Cut(*node, CutMessage { cut: 0, serial: 0, log, body }));
                }
            }
        }
        let pause_ms = REPEAT_MS + (out.len() - before) as u64 / 4;
        self.last_copies.report_at = now.after_ms(pause_ms.min(WAIT_MS / 2));
    }

    /// A replica that does not lead has got such a report.
    pub(in crate::maintenance::tiering) fn on_reported_loss(
        &mut self,
        replicas: &Replicas,
        cx: &mut Context<'_, '_>,
        (log, name): (LogId, ChunkName),
    ) {
        let own = &mut self.last_copies;
        let Some(place) = replicas.local_records(log).map(|(place, _)| place) else { return };
        let chunk = replicas.metadata.manifest(place).and_then(|manifest| manifest.object(name));
        let Some((audit, chunk)) = own.audits.get_mut(&log).zip(chunk) else { return };
        let check = Check::new(Object::Chunk(place, *chunk), Part::Whole);
        let report = Loss { check, damage: Damage::Unreadable, checked_at: cx.now() };
        if audit.heeds(replicas, log, &report, cx.now()) && audit.reported.replace(report).is_none()
        {
            own.warn(replicas, cx, log);
        }
    }
}
