//! What a cluster backup asks of brokers besides records: snapshots of the metadata, and pauses of
//! transaction commits. The transactional workloads beside it must not notice more than a delay.

use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, no_parameters, wire};
use crate::failure::Failure;
use crate::routing::Destination;
use crate::scenario::{BadInput, Params};
use sordini_btree::BTreeMap;
use sordini_core::api::fetch::backup::{self, Coordinator, PAUSE, SNAPSHOT};
use sordini_core::metadata::Metadata;
use sordini_wire::batch::Batch;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::fetch::{FetchResponse, PartitionData};
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::primitive::Reader;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "backups",
    about: "reads snapshots of the metadata and pauses transaction commits, as a backup does",
    parameters: &[(
        "intact",
        "false",
        "whether no fault destroys durable state, so that snapshots and counts must never go back",
    )],
    make,
    draw: no_parameters,
};

#[derive(Clone, Debug, Default)]
struct Backups {
    is_intact: bool,
    cluster_id: Option<String>,
    /// The operation, and the length of a pause in ms.
    step: Single<(i32, u64), ()>,
    /// The next log ID and producer ID in the last snapshot.
    allocated: (u64, i64),
    /// The last report of each transaction coordinator.
    coordinators: BTreeMap<i32, Coordinator>,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let is_intact = params.flag("intact")?.unwrap_or(false);
    Ok(Arc::new(Backups { is_intact, ..Backups::default() }))
}

fn illegal(what: String) -> Failure {
    Failure::new("legal_answers", what)
}

impl Backups {
    fn snapshot(&mut self, data: Option<&PartitionData>) -> Result<(), Failure> {
        let decode = || {
            let batch = Batch::parse(data?.records.as_ref()?.contiguous()?).ok()?;
            Metadata::given(&batch.records(batch.size()).ok()?.next()?.ok()?.value?).ok()
        };
        let metadata = decode().filter(|found| found.cluster_id() == self.cluster_id.as_deref());
        let metadata = metadata.ok_or_else(|| illegal("no snapshot of this cluster".into()))?;
        let now = (metadata.log_next().0, metadata.producer_id_next());
        let before = std::mem::replace(&mut self.allocated, now);
        if self.is_intact && (now.0 < before.0 || now.1 < before.1) {
            return Err(illegal(format!("a snapshot went back from IDs {before:?} to {now:?}")));
        }
        Ok(())
    }

    /// A backup takes two equal reports as proof that nothing has committed in between.
    fn report(&mut self, now: Coordinator) -> Result<(), Failure> {
        let Some(before) = self.coordinators.insert(now.partition, now) else { return Ok(()) };
        let [from, to] = [before, now].map(|report| (report.leader_epoch, report.commits));
        let has_begun = from == to && now.is_committing && !before.is_committing;
        if self.is_intact && (to < from || has_begun) {
            return Err(illegal(format!("{before:?} was followed by {now:?}")));
        }
        Ok(())
    }
}

impl Load for Backups {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.step.begins(ctx) {
            self.step.want(*ctx.chance.pick(&[(SNAPSHOT, 0), (PAUSE, 0), (PAUSE, 5), (PAUSE, 50)]));
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let (operation, pause_ms) = self.step.due()?;
        self.step.sent(());
        let ask = match &self.cluster_id {
            Some(id) => ctx.ask(&backup::request(id, operation, pause_ms), 17, 0),
            None => {
                let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
                ctx.ask(&request, 12, 0)
            }
        };
        Some(Ask { to: Destination::Any, ..ask })
    }

    fn classify(
        &mut self,
        _: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let (&(operation, _), ()) = self.step.asked()?;
        self.step.done();
        if self.cluster_id.is_none() {
            let response: MetadataResponse = wire::decoded(answer, asked.version)?;
            self.cluster_id = response.cluster_id.map(|id| id.to_string());
            return Ok(Outcome::Success);
        }
        let response: FetchResponse = wire::decoded(answer, asked.version)?;
        let mut entries = response.responses.iter().flat_map(|topic| &topic.partitions);
        match (ErrorCode(response.error_code), operation) {
            (ErrorCode::NONE, SNAPSHOT) => self.snapshot(entries.next())?,
            (ErrorCode::NONE, _) => entries.try_for_each(|e| self.report(Coordinator::read(e)))?,
            (ErrorCode::NOT_LEADER_OR_FOLLOWER, SNAPSHOT) => {
                return Ok(Outcome::Refused(response.error_code));
            }
            // A single broker that has lost its disk is another cluster.
            (ErrorCode::INCONSISTENT_CLUSTER_ID, _) if !self.is_intact => {
                self.cluster_id = None;
                return Ok(Outcome::Refused(response.error_code));
            }
            _ => return Err(illegal(format!("operation {operation} returned {response:?}"))),
        }
        Ok(Outcome::Success)
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.step.lost(ctx);
    }

    fn is_finished(&self) -> bool {
        self.step.is_finished()
    }
}
