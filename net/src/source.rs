//! Passes the machine's requests to the sources of mirrors, and their completions back.

use crate::waker::{LoopWaker, lock};
use sordini_core::seam::Event;
use sordini_core::seam::source::{SourceCompletion, SourceOp, SourceRequest, SourceResult};
use std::sync::{Arc, Mutex};

/// The adapter of source clusters and their credentials. It is dropped when the loop ends.
pub trait Sources: Send {
    /// Starts a request, without blocking.
    fn submit(&mut self, request: SourceRequest, reply: SourceReply);
}

/// Completes a request exactly once, on any thread. Dropping it counts as a failure.
pub struct SourceReply {
    id: u64,
    result: Option<SourceResult>,
    done: Arc<Mutex<Vec<Event>>>,
    waker: LoopWaker,
}

impl SourceReply {
    /// Passes the result to the machine.
    pub fn send(mut self, result: SourceResult) {
        self.result = Some(result);
    }
}

impl Drop for SourceReply {
    fn drop(&mut self) {
        let dropped = || SourceResult::Failed("the request was dropped before it completed".into());
        let completion = SourceCompletion::new(self.id, self.result.take().unwrap_or_else(dropped));
        lock(&self.done).push(Event::Source(Box::new(completion)));
        self.waker.ring();
    }
}

/// Each run of the loop has its own, because a restarted machine reuses request IDs.
pub(crate) struct SourceQueue {
    sources: Option<Box<dyn Sources>>,
    done: Arc<Mutex<Vec<Event>>>,
    waker: LoopWaker,
    in_flight: usize,
}

impl SourceQueue {
    pub fn new(sources: Option<Box<dyn Sources>>, waker: LoopWaker) -> SourceQueue {
        SourceQueue { sources, done: Arc::default(), waker, in_flight: 0 }
    }

    pub fn submit(&mut self, ops: &mut Vec<SourceOp>) {
        for SourceOp { id, request, .. } in ops.drain(..) {
            self.in_flight += 1;
            let (done, waker) = (self.done.clone(), self.waker.clone());
            let reply = SourceReply { id, result: None, done, waker };
            match &mut self.sources {
                Some(sources) => sources.submit(request, reply),
                None => reply.send(SourceResult::Failed("this program cannot mirror".into())),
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
