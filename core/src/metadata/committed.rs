//! A fold that remembers what is committed of it.
//!
//! A handler sees the state with everything that was drafted. Until a record is committed it can still
//! be taken back: its leader may fall, and another cut the log. So the state as of the high watermark
//! is kept beside the records behind it, and going back is a replay. Checkpoints hold nothing else.

use super::{Fold, RecordError};
use sordini_log::Offset;
use std::collections::VecDeque;
use std::ops::Deref;

/// State as of the high watermark, and the records drafted since.
#[derive(Clone, Debug)]
pub struct Committed<F: Fold> {
    state: F,
    /// What another node had made of records that this one has never had. It is committed, and
    /// comes next.
    newer: Option<F>,
    /// Records behind both, each at its offset; without a gap.
    tail: VecDeque<(Offset, F::Record)>,
}

impl<F> Deref for Committed<F>
where
    F: Fold,
{
    type Target = F;

    fn deref(&self) -> &F {
        &self.state
    }
}

impl<F: Fold + Clone> Committed<F> {
    /// A state all of which is committed.
    pub fn new(state: F) -> Committed<F> {
        Committed { state, newer: None, tail: VecDeque::new() }
    }

    /// The state as of the high watermark.
    pub fn state(&self) -> &F {
        &self.state
    }

    /// What is not committed, each record at its offset.
    pub fn tail(&self) -> impl ExactSizeIterator<Item = &(Offset, F::Record)> {
        self.tail.iter()
    }

    /// The log begins behind the end of this state, and goes on with another one.
    pub fn go_on_with(&mut self, newer: F) {
        self.tail.clear();
        self.newer = Some(newer);
    }

    /// What it goes on with, if that was not taken yet.
    pub fn newer(&self) -> Option<&F> {
        self.newer.as_ref()
    }

    /// Takes what it goes on with, if there is something: `apply` makes the one of the other.
    pub fn catch_up(&mut self, apply: impl FnOnce(&mut F, F)) {
        if let Some(newer) = self.newer.take() {
            apply(&mut self.state, newer);
        }
    }

    /// A record was drafted at `at`, behind all others.
    pub fn drafted(&mut self, at: Offset, record: F::Record) {
        assert!(self.tail.back().is_none_or(|(last, _)| last.0 + 1 == at.0), "a gap before {at}");
        self.tail.push_back((at, record));
    }

    /// Everything below `end` is committed: each record is given to `apply`, in their order.
    pub fn commit(&mut self, end: Offset, mut apply: impl FnMut(&mut F, Offset, &F::Record)) {
        while let Some((at, record)) = self.tail.pop_front_if(|(at, _)| *at < end) {
            apply(&mut self.state, at, &record);
        }
    }

    /// The log was cut at `to`, which is never below what is committed.
    pub fn cut(&mut self, to: Offset) {
        self.tail.truncate(self.tail.partition_point(|(at, _)| *at < to));
    }

    /// The state with everything that was drafted.
    ///
    /// # Errors
    /// If the records contradict each other, as no leader ever writes them.
    pub fn drafted_state(&self) -> Result<F, RecordError> {
        let mut drafted = self.newer.as_ref().unwrap_or(&self.state).clone();
        for (at, record) in &self.tail {
            drafted.apply(*at, record)?;
        }
        Ok(drafted)
    }
}
