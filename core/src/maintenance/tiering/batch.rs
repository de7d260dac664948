//! Requests to the store that are sent together, and whose results are taken together.

use crate::replicas::remote::{CustodyTask, Purpose, StoreTasks};
use crate::seam::store::{StoreRequest, StoreResult};

/// The most requests in a batch.
pub(super) const BATCH_MAX: usize = 16;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Batch {
    sent: Vec<(StoreRequest, Option<StoreResult>)>,
}

impl Batch {
    pub fn is_idle(&self) -> bool {
        self.sent.is_empty()
    }

    /// `task` names a request by its index.
    pub fn send(
        &mut self,
        tasks: &mut StoreTasks,
        requests: impl IntoIterator<Item = StoreRequest>,
        task: impl Fn(usize) -> CustodyTask,
    ) {
        for request in requests {
            tasks.submit(request.clone(), Purpose::Custody(task(self.sent.len())));
            self.sent.push((request, None));
        }
    }

    /// Takes a result. Returns all of them with the last one, and none before.
    pub fn complete(
        &mut self,
        index: usize,
        result: StoreResult,
    ) -> Vec<(StoreRequest, StoreResult)> {
        self.sent[index].1 = Some(result);
        if self.sent.iter().any(|(_, result)| result.is_none()) {
            return Vec::new();
        }
        self.sent.drain(..).filter_map(|(request, result)| Some((request, result?))).collect()
    }

    pub fn invariants(&self, pending: usize) {
        let open = self.sent.iter().filter(|(_, result)| result.is_none()).count();
        assert_eq!((open, self.is_idle()), (pending, pending == 0), "the requests of a batch");
    }
}
