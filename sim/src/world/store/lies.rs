//! A store that reports a success which it has not had.

use super::Store;
use crate::store::error;
use crate::store::objects::Kind;
use sordini_core::seam::store::{StoreErrorKind, StoreOk, StoreRequest, StoreResult};

/// What a false success hides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lie {
    /// The object is not stored.
    Put,
    /// The object stays.
    Delete,
    /// There are keys.
    List,
    /// The key had an object, which is overwritten.
    Create,
    /// The object is stored, but every read of it fails.
    Unreadable,
}

/// A fault that is active.
#[derive(Clone, Copy, Debug)]
pub struct Lying {
    /// What it does.
    pub lie: Lie,
    /// To which objects. A listing has none.
    pub what: Kind,
    /// To how many requests, in percent.
    pub percent: u64,
}

impl Store {
    /// Carries out a request, unless a fault only pretends to.
    pub(in crate::world) fn apply(&mut self, request: &StoreRequest) -> StoreResult {
        match request {
            StoreRequest::Put { key, body } if self.lies(Lie::Put, Some(key)) => {
                // An object that is written again keeps its old version.
                if self.losses.is_lost(key) || !self.bucket.objects.contains_key(key) {
                    self.losses.begin(key, body.concat().into());
                }
                return Ok(StoreOk::Done);
            }
            StoreRequest::Put { key, body } if self.lies(Lie::Unreadable, Some(key)) => {
                self.bucket.objects.insert(key.clone(), Default::default());
                self.losses.begin(key, body.concat().into());
                self.losses.failing.insert(key.clone());
                return Ok(StoreOk::Done);
            }
            StoreRequest::Get { key, .. } if self.losses.failing.contains(key) => {
                return error(StoreErrorKind::Unknown, "injected 500 Internal Error");
            }
            StoreRequest::Delete { key } if self.lies(Lie::Delete, Some(key)) => {
                return Ok(StoreOk::Done);
            }
            StoreRequest::List { .. } if self.lies(Lie::List, None) => {
                return Ok(StoreOk::Keys { keys: Vec::new(), has_more: false });
            }
            StoreRequest::Create { key, .. } if self.lies(Lie::Create, Some(key)) => {
                self.bucket.objects.remove(key);
            }
            _ => {}
        }
        let result = self.bucket.apply(request);
        if let Some(key) = super::changed_key(request).filter(|_| result.is_ok()) {
            self.losses.end(key);
        }
        result
    }

    fn lies(&mut self, lie: Lie, key: Option<&str>) -> bool {
        let fits = |one: &&Lying| one.lie == lie && key.is_none_or(|key| one.what.has(key));
        self.lying.values().filter(fits).any(|one| self.chance.odds(one.percent, 100))
    }
}
