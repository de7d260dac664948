//! An object store as a value. `world/store.rs` adds latency and faults.

pub mod contract;
pub mod objects;

use bytes::Bytes;
use sordini_btree::BTreeMap;
use sordini_core::seam::store::{LIST_KEYS_MAX, StoreError, StoreErrorKind};
use sordini_core::seam::store::{StoreOk, StoreRequest, StoreResult};

/// The objects below one prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bucket {
    /// By key.
    pub objects: BTreeMap<String, Bytes>,
    /// The most keys in one listing.
    pub page_keys: usize,
}

impl Default for Bucket {
    fn default() -> Bucket {
        Bucket { objects: BTreeMap::new(), page_keys: LIST_KEYS_MAX }
    }
}

/// A failed request.
pub fn error(kind: StoreErrorKind, detail: &str) -> StoreResult {
    Err(StoreError { kind, detail: detail.into() })
}

impl Bucket {
    /// Carries out a request.
    pub fn apply(&mut self, request: &StoreRequest) -> StoreResult {
        match request {
            StoreRequest::Create { key, .. } if self.objects.contains_key(key) => {
                error(StoreErrorKind::Exists, "the object exists")
            }
            StoreRequest::Put { key, body } | StoreRequest::Create { key, body } => {
                self.objects.insert(key.clone(), body.concat().into());
                Ok(StoreOk::Done)
            }
            StoreRequest::Get { key, at, len } => match self.objects.get(key) {
                None => error(StoreErrorKind::NotFound, "no such object"),
                Some(bytes) if *at >= bytes.len() as u64 => Ok(StoreOk::Bytes(Bytes::new())),
                Some(bytes) => {
                    let end = at.saturating_add(*len).min(bytes.len() as u64);
                    Ok(StoreOk::Bytes(bytes.slice(*at as usize..end as usize)))
                }
            },
            StoreRequest::List { prefix, after } => {
                let from = after.as_ref().unwrap_or(prefix).max(prefix);
                let all = self.objects.range(from.clone()..).map(|(key, _)| key);
                let mut all =
                    all.take_while(|key| key.starts_with(prefix)).filter(|key| *key > from);
                let keys = all.by_ref().take(self.page_keys).cloned().collect();
                Ok(StoreOk::Keys { keys, has_more: all.next().is_some() })
            }
            StoreRequest::Delete { key } => {
                self.objects.remove(key);
                Ok(StoreOk::Done)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_simulated_store_keeps_the_contract() {
        for page_keys in [1, LIST_KEYS_MAX] {
            let mut bucket = Bucket { page_keys, ..Bucket::default() };
            contract::run(&mut |request| bucket.apply(&request));
            assert!(bucket.objects.is_empty());
        }
    }
}
