//! Tests the features that a store could lack without returning an error.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use sordini_core::seam::store::{StoreErrorKind, StoreOk, StoreRequest, StoreResult};
use sordini_store::Store;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

pub const IGNORES_CONDITIONS: &str = "the store ignores If-None-Match or its equivalent, so two \
    clusters could claim one prefix; use a version with conditional writes, or gs:// for Google";

const BODY: Bytes = Bytes::from_static(b"Written by Sordini to test a store; safe to delete\n");
/// In the order of writing. A listing by age fails, and one by hash passes once in 120 times.
const NAMES: [&str; 5] = ["object", "z", "a", "y", "b"];

const ATTEMPTS: usize = 3;
/// Google may limit each key to one write or deletion per second, and this test is faster.
const THROTTLED_PAUSE: Duration = Duration::from_millis(1100);

/// How a store that has passed all other tests treats a conditional write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Conditions {
    Enforced,
    Ignored,
}

pub struct Outcome {
    pub tested: Result<Conditions>,
    /// Whether the test's objects are gone.
    pub deleted: Result<()>,
}

pub fn unique_name() -> String {
    format!("config-check-{:016x}", RandomState::new().hash_one(()))
}

/// Writes, reads, lists and deletes small objects below `directory`, which a failed run may have
/// used before.
pub fn run(store: &Store, directory: &str) -> Outcome {
    let mut test = Test { store, prefix: format!("{directory}/"), keys: Vec::new() };
    let tested = test.run();
    let delete = |key| execute(store, StoreRequest::Delete { key }).map(drop);
    Outcome { tested, deleted: test.keys.into_iter().try_for_each(delete).context("cannot delete") }
}

/// Retries, since a store that fails a few requests would rarely pass a dozen in a row.
fn execute(store: &Store, request: StoreRequest) -> StoreResult {
    for _ in 1..ATTEMPTS {
        match store.execute(request.clone()) {
            Err(error) if error.kind == StoreErrorKind::Unknown => {}
            // Throttling has no kind of its own.
            Err(error) if error.detail.contains("(429 ") => std::thread::sleep(THROTTLED_PAUSE),
            result => return result,
        }
    }
    store.execute(request)
}

struct Test<'a> {
    store: &'a Store,
    prefix: String,
    /// Includes the key of a failed write, which may have had an effect.
    keys: Vec<String>,
}

impl Test<'_> {
    fn run(&mut self) -> Result<Conditions> {
        let key = self.add(NAMES[0])?;
        let get = StoreRequest::Get { key: key.clone(), at: 2, len: 8 };
        let read = execute(self.store, get).context("cannot get")?;
        ensure!(read == StoreOk::Bytes(BODY.slice(2..10)), "a ranged get has returned wrong bytes");
        let is_replaced = self.create(&key).context("cannot put conditionally")?;
        self.list(None).context("cannot list")?;
        for name in &NAMES[1..] {
            self.add(name)?;
        }
        self.list(None).context("cannot list")?;
        self.list(Some(&key)).context("cannot continue a listing")?;
        Ok(if is_replaced { Conditions::Ignored } else { Conditions::Enforced })
    }

    fn add(&mut self, name: &str) -> Result<String> {
        let key = format!("{}{name}", self.prefix);
        self.keys.push(key.clone());
        self.create(&key).context("cannot put")?;
        Ok(key)
    }

    /// Whether the store has accepted the write.
    fn create(&self, key: &str) -> Result<bool> {
        match execute(self.store, StoreRequest::Create { key: key.into(), body: vec![BODY] }) {
            Ok(_) => Ok(true),
            Err(error) if error.kind == StoreErrorKind::Exists => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// `Store` itself rejects a page that is unsorted, or ignores its prefix or `after`.
    fn list(&self, after: Option<&String>) -> Result<()> {
        let mut listed: Vec<String> = Vec::new();
        // A page may have a single key.
        for _ in NAMES {
            let (prefix, after) = (self.prefix.clone(), listed.last().or(after).cloned());
            let page = execute(self.store, StoreRequest::List { prefix, after })?;
            let StoreOk::Keys { keys, has_more } = page else { unreachable!("a listing has keys") };
            listed.extend(keys);
            if !has_more {
                break;
            }
        }
        ensure!(
            self.keys.iter().all(|key| Some(key) <= after || listed.contains(key)),
            "a listing lacks the object that was just put; use a store with consistent listings, \
             and no cache in front of it"
        );
        Ok(())
    }
}
