//! The derived state of mirrors.

use super::Mirrors;
use crate::metadata::Metadata;

impl Mirrors {
    pub fn invariants(&self, metadata: &Metadata) {
        let state = metadata.mirrors();
        if self.known == (state.changed_at, self.keyring.changes()) {
            let cached = self.all.iter().map(|(name, one)| (name, &one.source.mirror));
            assert!(cached.eq(state.mirrors.iter()), "the mirrors differ from the metadata");
        }
        self.all.values().for_each(|mirrored| mirrored.fetcher.invariants());
    }
}
