//! What a prefix holds, as far as its listings and its heartbeat show.

use super::{absent, confirmed_page, get};
use crate::host::{Host, Total};
use crate::workers;
use anyhow::{Result, ensure};
use bytes::Bytes;
use sordini_core::metadata::PartitionId;
use sordini_core::metadata::remote::{
    CHUNK_PREFIX, CUT_PREFIX, ChunkName, CutId, Heartbeat, OWNER_PREFIX, Owner,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;

/// Some first characters of topic IDs, in order. They split a long listing into parallel ones.
const SPLITS: &str = "37BFJNRVZcgkosw";

/// A chunk of a manifest or of a tail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Object {
    pub place: PartitionId,
    pub is_tail: bool,
    pub name: ChunkName,
}

/// See the module. Keys that are not Sordini's are left out.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    pub claims: BTreeSet<u64>,
    pub points: BTreeSet<CutId>,
    pub objects: BTreeSet<Object>,
    /// `None` if it is missing or corrupt.
    pub heartbeat: Option<Heartbeat>,
    pub lists_heartbeat: bool,
    /// The intact probes of nodes, by key. Only a take-over reads them.
    pub probes: BTreeMap<String, Bytes>,
}

impl Object {
    pub fn key(&self) -> String {
        if self.is_tail { self.name.tail_key(self.place) } else { self.name.key(self.place) }
    }

    fn parse(key: &str) -> Option<Object> {
        let tail = ChunkName::parse_tail(key);
        let (place, name) = tail.or_else(|| ChunkName::parse(key))?;
        Some(Object { place, is_tail: tail.is_some(), name })
    }
}

impl Survey {
    /// Lists everything. The heartbeat is left to the caller.
    pub(super) fn list(host: &dyn Host) -> Result<Survey> {
        let mut survey = Survey::default();
        for prefix in [OWNER_PREFIX, CUT_PREFIX, CHUNK_PREFIX] {
            let (keys, has_more) = confirmed_page(host, prefix, None)?;
            survey.add(&keys);
            if let Some(last) = keys.last().filter(|_| has_more) {
                survey.list_rest(host, prefix, last)?;
            }
        }
        Ok(survey)
    }

    fn list_rest(&mut self, host: &dyn Host, prefix: &str, last: &str) -> Result<()> {
        let splits = SPLITS.chars().map(|first| format!("{prefix}{first}"));
        let splits: Vec<String> = splits.filter(|split| **split > *last).collect();
        let starts = [last.to_owned()].into_iter().chain(splits.clone());
        let ranges: Vec<_> = starts.zip(splits.into_iter().map(Some).chain([None])).collect();
        let total = Total::Pieces(ranges.len() as u64, "ranges of keys listed");
        let parts = workers::run(host, ranges, total, |host, (mut after, end), course| {
            let mut part = Survey::default();
            loop {
                ensure!(!course.is_over.load(Relaxed), "cancelled");
                let (mut keys, has_more) = confirmed_page(host, prefix, Some(&after))?;
                part.add(&keys);
                match keys.pop().filter(|key| has_more && end.as_ref().is_none_or(|e| key < e)) {
                    Some(key) => after = key,
                    None => break,
                }
            }
            course.done.fetch_add(1, Relaxed);
            Ok(part)
        })?;
        parts.into_iter().for_each(|part| self.merge(part));
        Ok(())
    }

    pub(super) fn add(&mut self, keys: &[String]) {
        for key in keys {
            self.lists_heartbeat |= key == Heartbeat::KEY;
            self.claims.extend(Owner::number_of(key));
            self.points.extend(CutId::parse(key));
            self.objects.extend(Object::parse(key));
        }
    }

    fn merge(&mut self, other: Survey) {
        self.lists_heartbeat |= other.lists_heartbeat;
        self.claims.extend(other.claims);
        self.points.extend(other.points);
        self.objects.extend(other.objects);
    }

    /// A key which shows that the listings are incomplete. `claim` is the number of the source's.
    pub fn omitted(&self, host: &dyn Host, claim: u64) -> Result<Option<String>> {
        if self.heartbeat.is_some() && !self.lists_heartbeat {
            return Ok(Some(Heartbeat::KEY.into()));
        }
        let lists = |is_tail| self.objects.iter().any(|object| object.is_tail == is_tail);
        let lists_cuts = self.lists_heartbeat || !self.points.is_empty() || lists(true);
        // The claims lie between the two prefixes, so a true listing from there is not empty.
        for (is_listed, after) in [(lists_cuts, CUT_PREFIX), (lists(false), OWNER_PREFIX)] {
            if is_listed {
                continue;
            }
            let (keys, _) = confirmed_page(host, "", Some(after))?;
            if keys.is_empty() && absent(host, vec![claim], |n| Owner::key(*n))?.is_empty() {
                return Ok(Some(Owner::key(claim)));
            }
            let is_omitted = |key: &String| {
                Object::parse(key).is_some_and(|object| !self.objects.contains(&object))
                    || CutId::parse(key).is_some_and(|id| !self.points.contains(&id))
            };
            if let Some(key) = keys.into_iter().find(is_omitted) {
                return Ok(Some(key));
            }
        }
        Ok(None)
    }

    /// The recovery points that are listed, and the one that the heartbeat names.
    pub fn named_points(&self) -> BTreeSet<CutId> {
        let named = self.heartbeat.map(|heartbeat| heartbeat.cut).filter(|cut| cut.owner > 0);
        self.points.iter().copied().chain(named).collect()
    }

    /// The highest claim number under which a cluster has written anything; 0 if there is none.
    pub fn newest_writer(&self) -> u64 {
        let objects = self.objects.iter().map(|object| object.name.owner);
        objects.chain(self.named_points().last().map(|id| id.owner)).max().unwrap_or(0)
    }

    /// The same, with the claims.
    pub fn highest_number(&self) -> u64 {
        self.claims.last().copied().unwrap_or(0).max(self.newest_writer())
    }

    pub fn is_empty(&self) -> bool {
        self.highest_number() == 0 && self.heartbeat.is_none()
    }
}

/// The controller's last heartbeat.
pub(super) fn heartbeat(host: &dyn Host) -> Result<Option<Heartbeat>> {
    get(host, Heartbeat::KEY, 0..Heartbeat::BYTES_MAX, &|bytes| Heartbeat::decode(&bytes))
}
