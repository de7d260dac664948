//! An object that a tool cannot read for a whole attempt, however often it retries. That proves
//! nothing about the object, so the tool must fail, or do without it at no loss.

use crate::chance::Chance;
use crate::store::objects::Kind;
use sordini_btree::BTreeSet;

/// Which object it is, among those that an attempt reads.
#[derive(Debug, Default)]
pub struct Unreadable {
    /// So many other candidates are read first. None if no more are counted.
    after: Option<u64>,
    /// Whether the candidates are only the chunks that are read in search of a missing one.
    aims_at_replacements: bool,
    has_missed_a_chunk: bool,
    seen: BTreeSet<String>,
    key: Option<String>,
}

impl Unreadable {
    pub fn draw(chance: &mut Chance) -> Unreadable {
        let aims_at_replacements = chance.odds(2, 3);
        let after = chance.exponential(if aims_at_replacements { 1 } else { 10 });
        Unreadable { after: Some(after), aims_at_replacements, ..Default::default() }
    }

    /// Whether this read fails.
    pub fn refuses(&mut self, key: &str, exists: bool) -> bool {
        let is_chunk = Kind::Chunk.has(key);
        self.has_missed_a_chunk |= is_chunk && !exists;
        let is_candidate = !self.aims_at_replacements || is_chunk && self.has_missed_a_chunk;
        if exists && is_candidate && self.after.is_some() && self.seen.insert(key.into()) {
            self.after = self.after.and_then(|left| left.checked_sub(1));
            self.key = self.after.is_none().then(|| key.into());
        }
        self.key.as_deref() == Some(key)
    }

    /// Its key, if a read has failed.
    pub fn key(self) -> Option<String> {
        self.key
    }
}
