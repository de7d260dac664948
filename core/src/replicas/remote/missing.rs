//! Tells a lost chunk from one that has expired.
//!
//! The controller deletes a chunk once the metadata no longer list it, so a node whose metadata lag
//! may ask for it in vain. Its readers wait for a metadata barrier, and get an error only if the
//! chunk is still listed and missing after that.

use super::cache::Part;
use crate::metadata::remote::ChunkName;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Mono};

/// For how long further reads of a missing chunk fail without another barrier, ms.
const CONFIRMED_MS: u64 = 10_000;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct MissingChunks {
    /// The parts that wait, each with its barrier once that is created.
    waiting: Vec<(Part, Option<u64>)>,
    /// The chunks that were missing before a barrier, and until when that counts.
    confirmed: BTreeMap<(LogId, ChunkName), Mono>,
}

impl MissingChunks {
    /// The store lacks the chunk of a part. Returns whether the part must wait for a barrier.
    pub fn must_wait(&mut self, part: Part, now: Mono) -> bool {
        self.confirmed.retain(|_, until| now < *until);
        match self.confirmed.get_mut(&(part.log, part.chunk)) {
            Some(until) => *until = now.after_ms(CONFIRMED_MS),
            None => self.waiting.push((part, None)),
        }
        !self.confirmed.contains_key(&(part.log, part.chunk))
    }

    /// The store has the chunk after all.
    pub fn found(&mut self, part: Part) {
        self.confirmed.remove(&(part.log, part.chunk));
    }

    /// Gives one new barrier to all parts that have none.
    pub fn ask(&mut self, mut create: impl FnMut() -> u64) {
        let mut created = None;
        for (_, barrier) in self.waiting.iter_mut().filter(|(_, barrier)| barrier.is_none()) {
            *barrier = Some(*created.get_or_insert_with(&mut create));
        }
    }

    /// Takes the parts whose barriers are passed.
    pub fn take_passed(&mut self, has_passed: impl Fn(u64) -> bool, now: Mono) -> Vec<Part> {
        let passed = self.waiting.extract_if(.., |(_, barrier)| barrier.is_some_and(&has_passed));
        let passed: Vec<Part> = passed.map(|(part, _)| part).collect();
        for part in &passed {
            self.confirmed.insert((part.log, part.chunk), now.after_ms(CONFIRMED_MS));
        }
        passed
    }
}
