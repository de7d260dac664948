//! Which chunks are intact. One that stays in the store is only looked for, and one that a restore
//! downloads is verified first, so that its loss is known before anything is written.

use super::survey::{Object, Survey};
use super::{absent, chunks};
use crate::host::{Host, Total};
use crate::workers;
use anyhow::Result;
use bytes::Bytes;
use sordini_core::metadata::remote::Chunk;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// So much of what was verified is kept for the copy. The rest is downloaded again.
const KEPT_BYTES_MAX: u64 = 256 << 20;

/// See the module.
pub struct Inventory<'a> {
    pub survey: &'a Survey,
    states: BTreeMap<Object, State>,
    verified_bytes: AtomicU64,
}

enum State {
    /// It exists, although no listing has it.
    Found,
    Intact(Option<Bytes>),
    Lost,
}

impl<'a> Inventory<'a> {
    pub fn new(survey: &'a Survey) -> Inventory<'a> {
        Inventory { survey, states: BTreeMap::new(), verified_bytes: AtomicU64::new(0) }
    }

    /// Whether it has been found missing or corrupt.
    pub fn is_lost(&self, object: &Object) -> bool {
        matches!(self.states.get(object), Some(State::Lost))
    }

    /// Its bytes, if they were verified and kept.
    pub fn body(&self, object: &Object) -> Option<Bytes> {
        if let Some(State::Intact(body)) = self.states.get(object) { body.clone() } else { None }
    }

    /// Asks for those that no listing has. Returns whether one is newly lost.
    pub fn look_for(&mut self, host: &dyn Host, all: impl Iterator<Item = Object>) -> Result<bool> {
        let is_unknown =
            |one: &Object| !self.survey.objects.contains(one) && !self.states.contains_key(one);
        let unknown: Vec<Object> = all.filter(is_unknown).collect();
        self.states.extend(unknown.iter().map(|object| (*object, State::Found)));
        let lost = absent(host, unknown, Object::key)?;
        self.states.extend(lost.iter().map(|object| (*object, State::Lost)));
        Ok(!lost.is_empty())
    }

    /// Downloads those that are not verified yet. Returns whether one is newly lost.
    pub fn verify(
        &mut self,
        host: &dyn Host,
        all: impl Iterator<Item = (Object, Chunk)>,
    ) -> Result<bool> {
        let is_unknown = |one: &Object| matches!(self.states.get(one), None | Some(State::Found));
        let jobs: Vec<_> = all.filter(|(object, _)| is_unknown(object)).collect();
        let (total, verified) = (jobs.iter().map(|job| job.1.bytes).sum(), &self.verified_bytes);
        let states = workers::run(host, jobs, Total::Bytes(total), |host, (object, chunk), at| {
            let has_room = |_: &Bytes| verified.fetch_add(chunk.bytes, Relaxed) < KEPT_BYTES_MAX;
            let body = chunks::fetch(host, &object.key(), &chunk, at)?;
            let intact = body.map(|body| State::Intact(Some(body).filter(has_room)));
            Ok((object, intact.unwrap_or(State::Lost)))
        })?;
        let has_lost = states.iter().any(|(_, state)| matches!(state, State::Lost));
        self.states.extend(states);
        Ok(has_lost)
    }
}
