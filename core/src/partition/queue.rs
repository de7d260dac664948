//! Batches of one partition that wait for their turn: the first is with a worker, who looks at its
//! records, or has come back and waits for room; the others came after it and must stay behind it.
//!
//! A partition has one batch with the workers at most, as Kafka looks at one at a time. So its log
//! says which job a result belongs to, and each batch is judged by what those before it left.

use crate::base::RequestId;
use sordini_mutant::mutant;
use sordini_wire::batch::Batch;
use std::collections::VecDeque;

/// Who is to be told what became of a batch: a part of a request that waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Asker {
    /// The request.
    pub id: RequestId,
    /// Its part.
    pub slot: usize,
}

/// A batch in its queue.
#[derive(Clone, Debug)]
pub struct Queued {
    /// Who waits for it.
    pub asker: Asker,
    /// The batch; none while a worker has it.
    pub batch: Option<Batch>,
    /// Whether it is as the topic wants it, or will be once it comes back.
    pub checked: bool,
}

/// See the module. Only the first may be away or checked.
#[derive(Clone, Debug, Default)]
pub struct Queue(VecDeque<Queued>);

impl Queue {
    /// Whether nothing is before a batch that comes.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A batch came, and has to wait.
    pub fn push(&mut self, asker: Asker, batch: Batch) {
        let last = self.0.len();
        let place = mutant!(B27, last, last.min(1));
        self.0.insert(place, Queued { asker, batch: Some(batch), checked: false });
    }

    /// A batch that nothing is before went to a worker.
    pub fn send_off(&mut self, asker: Asker) {
        self.0.push_front(Queued { asker, batch: None, checked: true });
    }

    /// The batch that was with a worker is back. Says whether it is still as the topic wants it.
    pub fn came_back(&mut self, batch: Batch) -> bool {
        let first = self.0.front_mut().expect("what is away has its place here");
        assert!(first.batch.replace(batch).is_none(), "one batch is away at a time");
        first.checked
    }

    /// The topic has got other settings: what was looked at must be looked at again.
    pub fn outdate(&mut self) {
        if let Some(first) = self.0.front_mut() {
            first.checked = false;
        }
    }

    /// Whether the first is here.
    pub fn is_ready(&self) -> bool {
        self.0.front().is_some_and(|first| first.batch.is_some())
    }

    /// Takes out the first batch if it is here, and whether it was looked at.
    pub fn take_first(&mut self) -> Option<(Asker, Batch, bool)> {
        let Queued { asker, batch, checked } =
            self.0.pop_front_if(|first| first.batch.is_some())?;
        Some((asker, batch?, checked))
    }

    /// Takes out the first, which was away and will not come back.
    pub fn give_up(&mut self) -> Asker {
        let first = self.0.pop_front().expect("as above");
        assert!(first.batch.is_none(), "one batch is away at a time");
        first.asker
    }

    /// Takes out all.
    pub fn drain(&mut self) -> impl Iterator<Item = Queued> {
        self.0.drain(..)
    }
}
