//! Passes the machine's requests to an object store, and their completions back.

use crate::waker::{LoopWaker, lock};
use sordini_core::seam::Event;
use sordini_core::seam::store::{StoreCompletion, StoreError, StoreErrorKind, StoreOp};
use std::fmt::Debug;
use std::sync::{Arc, Mutex};

/// Takes the completion of a request, on any thread.
pub type StoreReply = Box<dyn FnOnce(StoreCompletion) + Send>;

/// The adapter of an object store.
pub trait ObjectStore: Debug + Send + Sync {
    /// Starts a request, without blocking.
    fn submit(&self, op: StoreOp, reply: StoreReply);
}

/// Each run of the loop has its own. A restarted machine reuses request IDs, so it must not get
/// the completions of its predecessor.
pub(crate) struct StoreQueue {
    store: Option<Arc<dyn ObjectStore>>,
    done: Arc<Mutex<Vec<Event>>>,
    waker: LoopWaker,
    in_flight: usize,
}

impl StoreQueue {
    pub fn new(store: Option<Arc<dyn ObjectStore>>, waker: LoopWaker) -> StoreQueue {
        StoreQueue { store, done: Arc::default(), waker, in_flight: 0 }
    }

    pub fn submit(&mut self, ops: &mut Vec<StoreOp>) {
        for op in ops.drain(..) {
            self.in_flight += 1;
            let (done, waker) = (self.done.clone(), self.waker.clone());
            let reply = move |completion| {
                lock(&done).push(Event::Store(Box::new(completion)));
                waker.ring();
            };
            match &self.store {
                Some(store) => store.submit(op, Box::new(reply)),
                None => reply(StoreCompletion { id: op.id, result: Err(no_store()) }),
            }
        }
    }

    /// Moves the completions that have arrived to the end of `into`.
    pub fn done(&mut self, into: &mut Vec<Event>) {
        if self.in_flight > 0 {
            let mut done = lock(&self.done);
            self.in_flight -= done.len();
            into.append(&mut done);
        }
    }
}

fn no_store() -> StoreError {
    let detail = "this node has no object store; set remote.log.storage.system.enable=true".into();
    StoreError { kind: StoreErrorKind::Refused, detail }
}
