//! A cache with a bound on its bytes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

const BYTES_MAX: usize = 16 << 20;
/// Charged for each entry in addition to its contents.
const ENTRY_BYTES: usize = 256;

/// Starts again empty when it is full; everything in it can be computed again.
pub struct Cache<K, V>(Mutex<(BTreeMap<K, Arc<V>>, usize)>);

impl<K: Ord, V> Cache<K, V> {
    /// An empty cache.
    pub fn new() -> Cache<K, V> {
        Cache(Mutex::default())
    }

    /// The value of a key.
    pub fn get(&self, key: &K) -> Option<Arc<V>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).0.get(key).cloned()
    }

    /// Keeps a value that holds `bytes` of memory.
    pub fn insert(&self, key: K, value: V, bytes: usize) -> Arc<V> {
        let (entries, used) = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (value, bytes) = (Arc::new(value), bytes + ENTRY_BYTES);
        if *used + bytes > BYTES_MAX {
            entries.clear();
            *used = 0;
        }
        *used += bytes;
        entries.insert(key, value.clone());
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_entries_make_room() {
        let cache = Cache::new();
        let kept = || [1, 2, 3].map(|key| cache.get(&key).is_some());
        cache.insert(1, (), BYTES_MAX / 3);
        cache.insert(2, (), BYTES_MAX / 3);
        assert_eq!(kept(), [true, true, false]);
        cache.insert(3, (), BYTES_MAX / 3);
        assert_eq!(kept(), [false, false, true]);
    }
}
