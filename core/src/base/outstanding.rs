//! Requests that their sender repeats until they have a response.
//!
//! A key has at most one request. Its repetitions share a serial that no other request has, so a
//! response to any of them completes it, and a late or duplicate response completes nothing.

use super::Backoff;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Mono;

/// The open requests by key, each with a value of the sender's.
#[derive(Clone, Debug)]
pub(crate) struct Outstanding<K: Ord + Clone, V: Clone = ()> {
    open: BTreeMap<K, Request<V>>,
    /// Has exactly one entry for each open request.
    due: BTreeSet<(Mono, K)>,
    serial: u64,
}

#[derive(Clone, Debug)]
struct Request<V> {
    serial: u64,
    backoff: Backoff,
    value: V,
}

impl<K: Ord + Clone, V: Clone> Default for Outstanding<K, V> {
    fn default() -> Self {
        Outstanding { open: BTreeMap::new(), due: BTreeSet::new(), serial: 0 }
    }
}

impl<K: Ord + Clone, V: Clone> Outstanding<K, V> {
    /// Adds a request, which is first due when `backoff` is. It replaces the key's earlier one.
    pub fn insert(&mut self, key: K, value: V, backoff: Backoff) {
        self.remove(&key);
        self.serial += 1;
        self.due.insert((backoff.due(), key.clone()));
        self.open.insert(key, Request { serial: self.serial, backoff, value });
    }

    /// The key, serial and value of a request to send now. Its repetition is scheduled.
    pub fn next_due(&mut self, now: Mono) -> Option<(K, u64, &V)> {
        let entry = self.due.first().filter(|(due, _)| *due <= now)?.clone();
        self.due.remove(&entry);
        let key = entry.1;
        let request = self.open.get_mut(&key).expect("only open requests are due");
        self.due.insert((request.backoff.schedule(now), key.clone()));
        Some((key, request.serial, &request.value))
    }

    /// Ends the request that a response belongs to, unless the response is late or a duplicate.
    pub fn complete(&mut self, key: &K, serial: u64) -> Option<V> {
        self.open.get(key).filter(|request| request.serial == serial)?;
        self.remove(key)
    }

    /// Ends a request, whatever its serial.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let request = self.open.remove(key)?;
        self.due.remove(&(request.backoff.due(), key.clone()));
        Some(request.value)
    }

    /// Ends all requests.
    pub fn clear(&mut self) {
        self.open.clear();
        self.due.clear();
    }

    /// In the order of the keys.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.open.iter().map(|(key, request)| (key, &request.value))
    }

    /// When the next request is due; none if there is no request.
    pub fn deadline(&self) -> Option<Mono> {
        self.due.first().map(|(due, _)| *due)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_repeated_until_its_own_response_arrives() {
        let (mut all, at) = (Outstanding::default(), |ms| Mono(0).after_ms(ms));
        all.insert(7, "old", Backoff::fixed(5));
        assert_eq!(all.next_due(at(0)), Some((7, 1, &"old")));
        all.insert(7, "new", Backoff::new(10, 100));
        let sent: Vec<u64> = (0..50).filter(|ms| all.next_due(at(*ms)).is_some()).collect();
        assert_eq!((sent, all.deadline()), (vec![0, 10, 30], Some(at(70))));
        assert_eq!([1, 2, 2].map(|serial| all.complete(&7, serial)), [None, Some("new"), None]);
        assert_eq!(all.deadline(), None);
    }
}
