//! An object that a tool cannot read for a whole attempt, however often it retries. That proves
//! nothing about the object, so the tool must fail, or do without it at no loss.

use crate::chance::Chance;
use crate::store::objects::Kind;
use sordini_btree::BTreeSet;

/// Which object it is, among those that an attempt reads.
#[derive(Debug, Default)]
pub struct Unreadable {
    /// So many other objects are read first. None if all can be read.
    after: Option<u64>,
    /// Whether they count only from the first missing one, where a search for replacements begins.
    awaits_loss: bool,
    seen: BTreeSet<String>,
    key: Option<String>,
}

impl Unreadable {
    pub fn draw(chance: &mut Chance) -> Unreadable {
        let awaits_loss = chance.odds(2, 3);
        let after = chance.exponential(if awaits_loss { 4 } else { 10 });
        Unreadable { after: chance.odds(2, 3).then_some(after), awaits_loss, ..Default::default() }
    }

    /// Whether this read fails.
    pub fn refuses(&mut self, key: &str, exists: bool) -> bool {
        self.awaits_loss &= exists || !Kind::Chunk.has(key) && !Kind::Tail.has(key);
        if exists && !self.awaits_loss && self.after.is_some() && self.seen.insert(key.into()) {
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
