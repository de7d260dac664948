//! `sordini store clean`: deletes the objects that are left over, and only those of its plan.
//!
//! The plan first reads their successors. The command refuses while a chunk is lost, and a new
//! controller would not know of any loss yet. They are read again after the consent, which may come
//! long after the plan.

use super::job::Next;
use super::owner::list;
use crate::base::store_status::StoreReply;
use crate::maintenance::tiering::batch::BATCH_MAX;
use crate::maintenance::tiering::scrub::{Check, Damage, Finding, Object};
use crate::maintenance::tiering::successors::next_reads;
use crate::maintenance::tiering::verdict::{Judge, Verdict};
use crate::metadata::Metadata;
use crate::metadata::remote::{CHUNK_PREFIX, CUT_PREFIX, POINT_PREFIX};
use crate::metadata::remote::{ChunkId, ChunkName, CustodyChange};
use crate::seam::store::{StoreRequest, StoreResult};
use sordini_btree::{BTreeMap, BTreeSet};

/// The most objects in one plan.
const KEYS_MAX: usize = 200_000;
/// The most objects whose successors are looked up in one turn.
const KEYS_PER_TURN: usize = 1000;

const CHANGED: &str = "the store has lost an object since the preview, and these may have the only \
                       copy of its records, so nothing was deleted. See `sordini store status`";

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Clean {
    stage: Stage,
    keys: Vec<String>,
    /// The objects that do not fit, or that a recovery point of this cluster may still name.
    more: u64,
    /// The chunks among the keys that the metadata remember.
    spared: Vec<ChunkId>,
    /// The checks of successors that have no final result, by key.
    checks: BTreeMap<String, Check>,
    /// Those that have failed, until the scrub takes them.
    pub losses: Vec<(Check, Damage)>,
    /// Whether the cluster's newest recovery point is among them.
    lacks_point: bool,
    /// The keys of the lost successors. Consent covers those that the plan has found.
    lost: BTreeSet<String>,
    /// Whether a chunk was lost after the plan.
    has_new_loss: bool,
    /// The successors that were read after the plan. The scrub may find one lost even later.
    intact: Vec<Object>,
}

#[derive(Clone, Copy, Debug, Default)]
enum Stage {
    #[default]
    New,
    Listing,
    /// With the number of keys whose successors were looked up again.
    Planned(usize),
    Deleting,
}

impl Clean {
    pub fn on_key(&mut self, metadata: &Metadata, judge: Option<Judge<'_>>, key: String) {
        let Some(judge) = judge.filter(|j| matches!(j.verdict(metadata, &key), Verdict::LeftOver))
        else {
            return;
        };
        if self.keys.len() >= KEYS_MAX || judge.is_named(metadata, &key) {
            return self.more += 1;
        }
        self.spared.extend(ChunkName::parse(&key).filter(|id| metadata.fate(id.0, id.1).is_some()));
        self.check_successors(metadata, judge, &key);
        self.keys.push(key);
    }

    fn check_successors(&mut self, metadata: &Metadata, judge: Judge<'_>, key: &str) {
        for check in judge.successors(metadata, key).checks {
            match check.object {
                // The disks have its records, and the next point may replace it during the job.
                Object::Tail(..) => {}
                object if self.lost.contains(&object.key()) => {}
                object if judge.losses().has(object) => self.on_loss(metadata, object),
                object => _ = self.checks.insert(object.key(), check),
            }
        }
    }

    /// A successor was read.
    pub fn on_read(&mut self, metadata: &Metadata, key: String, result: &StoreResult) {
        let Some(check) = self.checks.remove(&key) else { return };
        match check.judge(result) {
            Finding::Intact(_) => {
                self.intact.extend(matches!(self.stage, Stage::Planned(_)).then_some(check.object));
            }
            Finding::Suspect(again) | Finding::Unknown(again) => _ = self.checks.insert(key, again),
            Finding::Lost(damage) => {
                self.on_loss(metadata, check.object);
                self.losses.push((check, damage));
            }
        }
    }

    fn on_loss(&mut self, metadata: &Metadata, object: Object) {
        self.lacks_point |=
            metadata.kept_cuts().cuts.last().copied().map(Object::Point) == Some(object);
        // One that was merged or has expired meanwhile is not needed.
        let is_needed = matches!(object, Object::Chunk(place, chunk) if is_listed(metadata, (place, chunk.name)));
        self.has_new_loss |= is_needed && matches!(self.stage, Stage::Planned(_));
        self.lost.insert(object.key());
    }

    pub fn next(
        &mut self,
        metadata: &Metadata,
        judge: Judge<'_>,
        job: u64,
        chunk_bytes_max: u64,
    ) -> Result<Next, String> {
        Ok(match self.stage {
            Stage::New => {
                self.stage = Stage::Listing;
                Next::Send(vec![list(CUT_PREFIX, None), list(CHUNK_PREFIX, None)])
            }
            Stage::Listing if !self.checks.is_empty() => {
                Next::Send(next_reads(self.checks.values(), chunk_bytes_max))
            }
            Stage::Listing => {
                // Until it is replaced, only these objects may allow a restore.
                if std::mem::take(&mut self.lacks_point) {
                    self.more += std::mem::take(&mut self.keys).len() as u64;
                    self.spared.clear();
                }
                self.stage = Stage::Planned(0);
                Next::Plan(self.plan(metadata, job))
            }
            Stage::Planned(done) if done < self.keys.len() => {
                let end = self.keys.len().min(done + KEYS_PER_TURN);
                let keys = std::mem::take(&mut self.keys);
                keys[done..end].iter().for_each(|key| self.check_successors(metadata, judge, key));
                (self.keys, self.stage) = (keys, Stage::Planned(end));
                Next::Send(Vec::new())
            }
            Stage::Planned(_) if !self.checks.is_empty() => {
                Next::Send(next_reads(self.checks.values(), chunk_bytes_max))
            }
            Stage::Planned(_) => {
                for object in std::mem::take(&mut self.intact) {
                    if judge.losses().has(object) {
                        self.on_loss(metadata, object);
                    }
                }
                if self.has_new_loss || self.lacks_point {
                    return Err(CHANGED.into());
                }
                self.stage = Stage::Deleting;
                // A skip may have listed some again since the plan.
                let is_listed = |id| is_listed(metadata, id);
                self.keys.retain(|key| !ChunkName::parse(key).is_some_and(is_listed));
                // Recovery points sort before the objects that they name.
                self.keys.sort_unstable();
                Next::Send(self.keys.drain(..).map(|key| StoreRequest::Delete { key }).collect())
            }
            Stage::Deleting => {
                self.spared.retain(|id| metadata.fate(id.0, id.1).is_some());
                let chunks: Vec<ChunkId> = self.spared.iter().copied().take(BATCH_MAX).collect();
                match chunks.is_empty() {
                    true => Next::Done,
                    false => Next::Propose(vec![CustodyChange::Deleted { chunks }]),
                }
            }
        })
    }

    fn plan(&self, metadata: &Metadata, job: u64) -> StoreReply {
        let (mut points, mut tails, mut topics) = (0, 0, BTreeMap::new());
        for key in &self.keys {
            match ChunkName::parse(key) {
                Some(((topic, _), _)) => *topics.entry(topic).or_insert(0) += 1,
                None if key.starts_with(POINT_PREFIX) => points += 1,
                None => tails += 1,
            }
        }
        let chunks = topics.into_iter().map(|(id, count)| match metadata.topic_by_id(id) {
            Some(topic) => (topic.name.to_string(), count),
            None => (format!("(ID {id})"), count),
        });
        StoreReply::Clean { job, points, tails, chunks: chunks.collect(), more: self.more }
    }
}

fn is_listed(metadata: &Metadata, (place, name): ChunkId) -> bool {
    metadata.manifest(place).and_then(|manifest| manifest.object(name)).is_some()
}
