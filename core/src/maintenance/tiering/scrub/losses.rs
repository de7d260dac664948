//! The objects that are lost, and what becomes of them.

use super::View;
use super::check::{Check, Damage, Object, STRIKES_MAX};
use crate::base::store_status::{self, FindingKind, UNSAFE_SKIP};
use crate::context::Context;
use crate::maintenance::tiering::cuts::{finding, name_of};
use crate::maintenance::tiering::{Output, Warning};
use crate::metadata::FeatureLevel;
use crate::metadata::remote::{ChunkId, ChunkName};
use crate::peers::frame::{CutBody, CutMessage};
use crate::replicas::Replicas;
use sordini_btree::BTreeMap;
use sordini_log::Mono;
use std::ops::Bound::{Excluded, Unbounded};

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct Losses {
    by_key: BTreeMap<String, Loss>,
    /// The last key that was checked again.
    cursor: String,
    /// For points and tails, for chunks, and for chunks that no replica has.
    warnings: [Warning; 3],
}

#[derive(Clone, Debug)]
struct Loss {
    /// The check that has failed.
    check: Check,
    damage: Damage,
    is_unrepairable: bool,
    /// When a check last failed.
    checked_at: Mono,
    /// While a skip is executed: the last task that is too early to confirm it.
    skip_after: Option<u64>,
    /// How many later tasks have failed.
    skip_strikes: u8,
    /// A check has ended with an error, which counts once the store is seen to work.
    has_error: bool,
}

impl Losses {
    pub fn has(&self, object: Object) -> bool {
        !self.by_key.is_empty() && self.by_key.contains_key(&object.key())
    }

    pub fn has_key(&self, key: &str) -> bool {
        self.by_key.contains_key(key)
    }

    /// When a lost object was last found to be lost.
    pub fn checked_at(&self, key: &str) -> Option<Mono> {
        self.by_key.get(key).map(|loss| loss.checked_at)
    }

    /// Whether only errors say that an object is lost.
    pub fn is_unreadable(&self, key: &str) -> bool {
        self.by_key.get(key).is_some_and(|loss| matches!(loss.damage, Damage::Unreadable))
    }

    /// A skip is planned, so the execution of any earlier one is over.
    pub fn plan_skip(&mut self, key: &str) {
        if let Some(loss) = self.by_key.get_mut(key) {
            (loss.skip_after, loss.skip_strikes) = (None, 0);
        }
    }

    pub(super) fn confirms_skip(&mut self, key: &str, last_task: u64) -> bool {
        let Some(loss) = self.by_key.get_mut(key) else { return false };
        loss.skip_after.get_or_insert(last_task);
        loss.skip_strikes >= STRIKES_MAX
    }

    /// The check that has found an object lost. No other can clear the loss.
    pub(super) fn failed_check(&self, key: &str) -> Option<Check> {
        self.by_key.get(key).map(|loss| loss.check)
    }

    /// The chunks that their leaders cannot upload again.
    pub fn unrepairable(&self) -> impl Iterator<Item = ChunkId> {
        self.by_key.values().filter_map(|loss| match loss.check.object {
            Object::Chunk(place, chunk) if loss.is_unrepairable => Some((place, chunk.name)),
            _ => None,
        })
    }

    pub(super) fn count(&self) -> usize {
        self.by_key.len()
    }

    pub fn objects(&self) -> impl Iterator<Item = Object> {
        self.by_key.values().map(|loss| loss.check.object)
    }

    /// The losses that the next point does not end.
    pub fn findings(
        &self,
        view: View<'_>,
        remains: &dyn Fn(ChunkId) -> String,
    ) -> Vec<store_status::Finding> {
        let needed = self.by_key.values().filter(|loss| loss.check.object.is_needed(view));
        let describe = |loss: &Loss| {
            let (Object::Tail(place, chunk) | Object::Chunk(place, chunk)) =
                loss.check.object.as_listed(view.metadata)
            else {
                return None;
            };
            let (kind, offsets) = (FindingKind::LostChunk, chunk.name.base..chunk.next);
            let mut cause = loss.cause() + &remains((place, chunk.name));
            if matches!((loss.check.object, loss.damage), (Object::Chunk(..), Damage::Unreadable))
                && !cause.contains(UNSAFE_SKIP)
            {
                cause += &format!("; errors do not prove a loss, so {UNSAFE_SKIP}");
            }
            finding(view.metadata, kind, place, offsets, cause)
        };
        needed.filter(|loss| !loss.check.object.is_replaceable(view)).filter_map(describe).collect()
    }

    /// Returns whether the loss is new. `task` is 0 for a check that is not the scrub's own.
    pub fn add(
        &mut self,
        view: View<'_>,
        cx: &mut Context<'_, '_>,
        (task, check): (u64, Check),
        damage: Damage,
    ) -> bool {
        // The store has answered for a missing or corrupt object, so errors are counted anew.
        let errors = if matches!(damage, Damage::Unreadable) { check.errors } else { 0 };
        let check = Check { errors, ..check };
        if let Some(known) = self.by_key.get_mut(&check.object.key()) {
            (known.check.errors, known.damage, known.checked_at) = (errors, damage, cx.now());
            known.has_error = false;
            if known.skip_after.is_some_and(|after| after < task) {
                known.skip_strikes = known.skip_strikes.saturating_add(1);
            }
            return false;
        } else if !check.object.is_needed(view) {
            return false;
        }
        let loss = Loss {
            check,
            damage,
            is_unrepairable: false,
            checked_at: cx.now(),
            skip_after: None,
            skip_strikes: 0,
            has_error: false,
        };
        let warning = &mut self.warnings[usize::from(matches!(check.object, Object::Chunk(..)))];
        warning.report(cx.turn, &loss.describe(view));
        self.by_key.insert(check.object.key(), loss);
        true
    }

    /// A check has ended with an error.
    pub(super) fn on_error(&mut self, key: &str) {
        if let Some(loss) = self.by_key.get_mut(key) {
            loss.has_error = true;
        }
    }

    /// The store has worked in the last round, so missing or corrupt objects can become unreadable.
    pub(super) fn count_errors(&mut self) {
        for loss in self.by_key.values_mut() {
            let counts = std::mem::take(&mut loss.has_error) && !loss.check.is_last_attempt();
            if counts {
                loss.check.errors += 1;
            }
        }
    }

    pub(super) fn remove(&mut self, object: Object) {
        self.by_key.remove(&object.key());
    }

    pub(super) fn prune(&mut self, view: View<'_>) {
        self.by_key.retain(|_, loss| loss.check.object.is_needed(view));
    }

    /// The failed check of the next object in turn, which an operator may have put back.
    pub(super) fn recheck(&mut self) -> Option<Check> {
        let mut later = self.by_key.range((Excluded(self.cursor.clone()), Unbounded));
        let (key, loss) = later.next().or(self.by_key.first_key_value())?;
        self.cursor = key.clone();
        Some(loss.check)
    }

    /// Asks the leaders to upload lost chunks again. One that has refused is asked with each
    /// recheck, since its own records may have been repaired.
    pub(super) fn request_repairs(
        &self,
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        out: &mut Vec<Output>,
    ) {
        if replicas.metadata.feature_level() < FeatureLevel::STORE_REPAIR {
            return;
        }
        let open =
            self.by_key.iter().filter(|(key, loss)| !loss.is_unrepairable || **key == self.cursor);
        let request = |(_, loss): (_, &Loss)| {
            let Object::Chunk(place, chunk) = loss.check.object else { return None };
            let (log, body) =
                (replicas.metadata.partition_at(place)?.log, CutBody::Repair(chunk.name));
            let leader = replicas.leader_node(cx.local, log)?;
            Some(Output::Cut(leader, CutMessage { cut: 0, serial: 0, log, body }))
        };
        out.extend(open.filter_map(request).take(cx.local.limits.scan_items_max));
    }

    /// A leader lacks the records of a chunk.
    pub fn on_unrepairable(&mut self, view: View<'_>, cx: &mut Context<'_, '_>, name: ChunkName) {
        let is_it =
            |loss: &&mut Loss| matches!(loss.check.object, Object::Chunk(_, c) if c.name == name);
        if let Some(loss) = self.by_key.values_mut().find(is_it) {
            loss.is_unrepairable = true;
            self.warnings[2].report(cx.turn, &loss.describe(view));
        }
    }
}

impl Loss {
    fn cause(&self) -> String {
        format!("{} is {}", self.check.object.key(), self.damage)
    }

    fn describe(&self, view: View<'_>) -> String {
        let (object, cause) = (self.check.object.as_listed(view.metadata), self.cause());
        let (place, chunk) = match object {
            Object::Tail(place, chunk) | Object::Chunk(place, chunk)
                if !object.is_replaceable(view) =>
            {
                (place, chunk)
            }
            _ => return format!("{cause}, so a new recovery point is taken"),
        };
        let remedy = match object {
            Object::Tail(..) => {
                "which is unavailable: bring that partition back, or put the object back"
            }
            _ if view.metadata.feature_level() < FeatureLevel::STORE_REPAIR => {
                "which can be repaired only after `sordini cluster features --upgrade`"
            }
            _ if self.is_unrepairable => {
                "which no replica can supply. Unless older objects have them all, put the object \
                 back, or give the rest up with `sordini store skip`"
            }
            _ => "which are uploaded again if a replica has them",
        };
        let (name, from, to) = (name_of(view.metadata, place), chunk.name.base, chunk.next.0 - 1);
        format!("{cause}. It has offsets {from} to {to} of {name}, {remedy}")
    }
}
