//! State per client ID, in bounded memory.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};

/// How many client IDs are remembered.
pub const CLIENTS_MAX: usize = 4096;

/// A value for each of the most recently seen client IDs.
#[derive(Debug, Default)]
pub struct ByClient<T> {
    /// The last use and the value, by a hash of the ID, which may be 32 KiB long.
    values: HashMap<u64, (u64, T)>,
    hasher: RandomState,
    uses: u64,
}

impl<T: Default> ByClient<T> {
    /// The value of a client; the default if it is new or was forgotten.
    pub fn entry(&mut self, client: &str) -> &mut T {
        let key = self.hasher.hash_one(client);
        self.uses += 1;
        if self.values.len() >= CLIENTS_MAX && !self.values.contains_key(&key) {
            // Forgetting half at once keeps the cost per client constant.
            let mut uses: Vec<u64> = self.values.values().map(|(used, _)| *used).collect();
            let median = *uses.select_nth_unstable(CLIENTS_MAX / 2).1;
            self.values.retain(|_, (used, _)| *used >= median);
        }
        let (used, value) = self.values.entry(key).or_default();
        *used = self.uses;
        value
    }
}
