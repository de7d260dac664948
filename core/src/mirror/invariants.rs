//! The derived state of mirrors.

use super::Mirrors;

impl Mirrors {
    pub fn invariants(&self) {
        self.all.values().for_each(|mirrored| mirrored.fetcher.invariants());
    }
}
