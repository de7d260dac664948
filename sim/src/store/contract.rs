//! Every promise of `sordini_core::seam::store` as a test, for the simulated store and real ones.

use bytes::Bytes;
use sordini_core::seam::store::{LIST_KEYS_MAX, StoreErrorKind};
use sordini_core::seam::store::{StoreOk, StoreRequest, StoreResult};

struct Store<'a>(&'a mut dyn FnMut(StoreRequest) -> StoreResult);

/// Tests a store whose prefix is empty, and leaves it empty.
///
/// # Panics
/// If the store breaks a promise.
pub fn run(execute: &mut dyn FnMut(StoreRequest) -> StoreResult) {
    let store = &mut Store(execute);
    reads_and_writes(store);
    listings(store);
}

fn reads_and_writes(store: &mut Store<'_>) {
    let key = "a/_b-C.d";
    assert_eq!(store.get(key, 0, 1), Err(StoreErrorKind::NotFound));
    store.delete(key);
    assert_eq!(store.create(key, "first"), Ok(()));
    assert_eq!(store.create(key, "second"), Err(StoreErrorKind::Exists));
    assert_eq!(store.get(key, 0, 100), Ok("first".into()));
    store.put(key, vec!["012".into(), Bytes::new(), "3456789".into()]);
    assert_eq!(store.get(key, 0, 10), Ok("0123456789".into()));
    assert_eq!(store.get(key, 2, 3), Ok("234".into()));
    assert_eq!(store.get(key, 9, 5), Ok("9".into()));
    assert_eq!(store.get(key, 10, 1), Ok(Bytes::new()));
    assert_eq!(store.get(key, 11, 1), Ok(Bytes::new()));
    store.put(key, Vec::new());
    assert_eq!(store.get(key, 0, 1), Ok(Bytes::new()));
    assert_eq!(store.list("a/", None), [key]);

    let large: Bytes = (0..3 << 20).map(|n: u32| (n % 251) as u8).collect();
    store.put(key, vec![large.slice(..1 << 20), large.slice(1 << 20..)]);
    assert!(store.get(key, 1000, 2 << 20) == Ok(large.slice(1000..1000 + (2 << 20))));
    store.delete(key);
    assert_eq!(store.get(key, 0, 1), Err(StoreErrorKind::NotFound));
    assert_eq!(store.create(key, "again"), Ok(()));
    store.delete(key);
}

fn listings(store: &mut Store<'_>) {
    assert!(store.list("t/", None).is_empty());
    let mut keys: Vec<String> = (0..LIST_KEYS_MAX + 2).map(|n| format!("t/1/{n:04}")).collect();
    keys.extend(["t/10/a", "t/2/a", "tt/a"].map(String::from));
    keys.iter().rev().for_each(|key| store.put(key, vec!["x".into()]));
    let count = keys.len();
    assert_eq!(store.list("t/", None), keys[..count - 1]);
    assert_eq!(store.list("t/1/", None), keys[..count - 3]);
    // A sweep deletes the key after which its listing continues.
    store.delete("t/10/a");
    assert_eq!(store.list("t/", Some("t/10/a".into())), ["t/2/a"]);
    keys.iter().for_each(|key| store.delete(key));
    assert!(store.list("t/", None).is_empty());
}

impl Store<'_> {
    fn put(&mut self, key: &str, body: Vec<Bytes>) {
        assert_eq!(self.0(StoreRequest::Put { key: key.into(), body }), Ok(StoreOk::Done));
    }

    fn create(&mut self, key: &str, body: &'static str) -> Result<(), StoreErrorKind> {
        let result = self.0(StoreRequest::Create { key: key.into(), body: vec![body.into()] });
        result.map(|done| assert_eq!(done, StoreOk::Done)).map_err(|error| error.kind)
    }

    fn delete(&mut self, key: &str) {
        assert_eq!(self.0(StoreRequest::Delete { key: key.into() }), Ok(StoreOk::Done));
    }

    fn get(&mut self, key: &str, at: u64, len: u64) -> Result<Bytes, StoreErrorKind> {
        match self.0(StoreRequest::Get { key: key.into(), at, len }).map_err(|error| error.kind)? {
            StoreOk::Bytes(bytes) => Ok(bytes),
            other => panic!("a read returned {other:?}"),
        }
    }

    fn list(&mut self, prefix: &str, mut after: Option<String>) -> Vec<String> {
        let mut all = Vec::new();
        loop {
            let page = self.0(StoreRequest::List { prefix: prefix.into(), after });
            let Ok(StoreOk::Keys { keys, has_more }) = page else { panic!("a listing: {page:?}") };
            assert!((usize::from(has_more)..=LIST_KEYS_MAX).contains(&keys.len()));
            all.extend(keys);
            if !has_more {
                return all;
            }
            after = all.last().cloned();
        }
    }
}
