//! The batches of one partition that wait for validation, or behind one that does.
//!
//! Several may be with the workers at once, each under the number of its job. Results arrive in any
//! order, and batches leave only from the front. So each meets the producer state that those before
//! it have left.

use super::producers::{Sequenced, next};
use super::sequenced;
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
    /// The batch. While a worker has it, this is the original if it was sent ahead, or else none.
    pub batch: Option<Batch>,
    /// Whether it is as the topic wants it, or will be once it comes back.
    pub checked: bool,
    /// The job that has it.
    job: Option<u32>,
    /// Whether its producer's previous batch has failed, and will be retried.
    overtakes: bool,
}

impl Queued {
    /// Its size, unless a worker has it.
    pub(crate) fn bytes(&self) -> u64 {
        self.batch.as_ref().filter(|_| self.job.is_none()).map_or(0, |batch| batch.size() as u64)
    }
}

/// The batches in the order of their arrival.
#[derive(Clone, Debug, Default)]
pub struct Queue(VecDeque<Queued>);

impl Queue {
    /// Whether nothing is before a batch that comes.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a batch behind the others. It is validated by `job`, or else when its turn comes.
    pub(crate) fn push(&mut self, asker: Asker, batch: Batch, job: Option<u32>) {
        let last = self.0.len();
        let place = mutant!(B27, last, last.min(1));
        let (batch, checked) = (Some(batch), job.is_some());
        self.0.insert(place, Queued { asker, batch, checked, job, overtakes: false });
    }

    /// A batch whose turn has come went to a worker.
    pub(crate) fn send_off(&mut self, asker: Asker, job: u32) {
        let job = Some(job);
        self.0.push_front(Queued { asker, batch: None, checked: true, job, overtakes: false });
    }

    /// A batch will be retried, so the one that directly follows it must fail too.
    pub(crate) fn fail_successor(&mut self, failed: Sequenced) {
        let wanted = (failed.producer_id, failed.epoch, next(failed.last));
        let follows = |batch: Sequenced| (batch.producer_id, batch.epoch, batch.first) == wanted;
        let is_next =
            |one: &&mut Queued| one.batch.as_ref().and_then(sequenced).is_some_and(follows);
        if let Some(successor) = self.0.iter_mut().find(is_next) {
            successor.overtakes = true;
        }
    }

    /// Whether the first is such a successor.
    pub(crate) fn first_overtakes(&self) -> bool {
        self.0.front().is_some_and(|first| first.overtakes)
    }

    /// The place of the batch that a job has.
    pub(crate) fn place_of(&self, job: u32) -> Option<usize> {
        let place = self.0.iter().position(|queued| queued.job == Some(job));
        mutant!(L03, place, place.or_else(|| self.0.iter().position(|q| q.job.is_some())))
    }

    /// The batch at `place` is valid. Returns it as it is queued now.
    pub(crate) fn came_back(&mut self, place: usize, batch: Batch) -> &Queued {
        let place = mutant!(L02, place, {
            self.0.swap(0, place);
            0
        });
        let queued = &mut self.0[place];
        (queued.batch, queued.job) = (Some(batch), None);
        queued
    }

    /// The batch at `place` is invalid. If its turn had come, it is taken out and its requester is
    /// returned. One that was sent ahead starts again at its turn, since it may be a duplicate,
    /// which is never refused; then its size is returned.
    pub(crate) fn give_up(&mut self, place: usize) -> Result<Asker, u64> {
        let queued = &mut self.0[place];
        if queued.batch.is_some() {
            (queued.checked, queued.job) = (false, None);
            return Err(queued.bytes());
        }
        Ok(self.0.remove(place).expect("it was just seen").asker)
    }

    /// The topic has got other settings: what was looked at must be looked at again.
    pub fn outdate(&mut self) {
        self.0.iter_mut().for_each(|queued| queued.checked = false);
    }

    /// Whether the first is here.
    pub fn is_ready(&self) -> bool {
        self.0.front().is_some_and(|first| first.job.is_none())
    }

    /// Takes out the first batch if it is here, and whether it was looked at.
    pub fn take_first(&mut self) -> Option<(Asker, Batch, bool)> {
        let Queued { asker, batch, checked, .. } =
            self.0.pop_front_if(|first| first.job.is_none())?;
        Some((asker, batch?, checked))
    }

    /// Takes out all.
    pub fn drain(&mut self) -> impl Iterator<Item = Queued> {
        self.0.drain(..)
    }
}
