//! Chooses the recovery point of a restore.
//!
//! The newest object may be the late put of a deposed controller, whose chunks are gone. So a point
//! counts only if all its records are there, unless the operator gives the others up.

use super::later::name_of;
use super::replacements;
use super::salvage::Layout;
use crate::Remedy;
use crate::bucket::inventory::Inventory;
use crate::bucket::point::{self, Index, RecoveryPoint};
use crate::host::Host;
use crate::import::apply;
use crate::text::count;
use anyhow::{Context, Result, anyhow};
use sordini_core::metadata::remote::CutId;
use sordini_core::metadata::{Metadata, MetadataRecord, PartitionId, TopicId};
use std::collections::{BTreeMap, BTreeSet};

/// So many older points are searched for the records of lost objects.
const DONORS_MAX: usize = 3;
/// An error names so many losses of a point.
const LOSSES_SHOWN: usize = 3;

type Layouts = BTreeMap<PartitionId, Layout>;

/// The result.
pub struct Choice {
    pub point: RecoveryPoint,
    pub layouts: Layouts,
    /// The newest readable point, if that is another.
    pub newest: Option<RecoveryPoint>,
    pub notes: Vec<String>,
}

/// The search, from the newest point down.
struct Search<'a, 'b> {
    host: &'a dyn Host,
    inventory: &'a mut Inventory<'b>,
    skips_damage: bool,
    /// The points that are still to be tried.
    ids: BTreeSet<CutId>,
    newest: Option<RecoveryPoint>,
}

/// The newest usable point that is not later than `until_ms`.
pub fn choose(
    host: &dyn Host,
    inventory: &mut Inventory<'_>,
    until_ms: Option<i64>,
    skips_damage: bool,
) -> Result<Choice> {
    let (named, writer) = (inventory.survey.named_points(), inventory.survey.newest_writer());
    let mut search = Search { host, inventory, skips_damage, ids: named.clone(), newest: None };
    // Whether it is --until that has ruled out the last point.
    let (mut passed, mut goes_back) = (Vec::new(), false);
    let mut is_damaged = false;
    while let Some(id) = search.ids.pop_last() {
        let Some(mut point) = point::read(host, id)? else {
            if named.contains(&id) {
                passed.push(format!("{} is missing or corrupt, or of a newer release", id.key()));
                goes_back = false;
            }
            continue;
        };
        // A listing may lack them.
        let kept = point.metadata.kept_cuts().cuts.iter().map(|cut| cut.id);
        search.ids.extend(kept.filter(|older| *older < id));
        let time = host.show_time(point.header.taken_ms);
        if until_ms.is_some_and(|until_ms| point.header.taken_ms > until_ms) {
            passed.push(format!("that of {time} is later than --until"));
            goes_back = id.owner >= writer || goes_back;
        } else if id.owner < writer && !goes_back && !skips_damage {
            passed.push(format!(
                "that of {time} is from before the store was taken over, and lacks all that \
                 cluster {writer} has written since (--skip-damaged restores it anyway)"
            ));
            is_damaged = true;
            break;
        } else {
            let (layouts, deleted) = search.lay_out(&point)?;
            if skips_damage || !layouts.values().any(Layout::has_losses) {
                let why = |why| format!("NOT THE NEWEST recovery point: {why}");
                let mut notes: Vec<String> = passed.iter().map(why).collect();
                notes.extend((id.owner < writer).then(|| {
                    format!(
                        "REPLACED HISTORY: the recovery point is of cluster {}, but cluster \
                         {writer} has taken the store over since; nothing of that is restored",
                        id.owner
                    )
                }));
                drop_topics(&mut point, &deleted, &mut notes)?;
                return Ok(Choice { point, layouts, newest: search.newest, notes });
            }
            let losses = summary(host, &point.metadata, &layouts);
            passed.push(format!(
                "that of {time} is incomplete (--skip-damaged restores the rest): {losses}"
            ));
            (goes_back, is_damaged) = (false, true);
        }
        search.newest.get_or_insert(point);
    }
    let message = format!("no recovery point can be used: {}", passed.join("; "));
    Err(if is_damaged { Remedy::SkipDamaged.error(message) } else { anyhow!(message) })
}

impl Search<'_, '_> {
    /// Also returns the topics that are left out. Without `skips_damage` it ends at the first loss.
    fn lay_out(&mut self, point: &RecoveryPoint) -> Result<(Layouts, BTreeSet<TopicId>)> {
        let mut donors: Option<Vec<Index>> = None;
        let mut searched = BTreeSet::new();
        loop {
            let others = donors.as_deref().unwrap_or_default();
            let lay = |(at, entry): (&PartitionId, _)| {
                (*at, Layout::of(*at, entry, others, self.inventory))
            };
            let mut layouts: Layouts = point.index.iter().map(lay).collect();
            if donors.is_none() && layouts.values().any(Layout::has_losses) {
                donors = Some(self.donors(point.header.id)?);
                continue;
            }
            if self.inventory.look_for(self.host, layouts.values().flat_map(Layout::objects))? {
                continue;
            }
            let damaged =
                layouts.iter().filter(|(at, one)| one.has_losses() && searched.insert(**at));
            let damaged = damaged.map(|(at, layout)| (*at, &point.index[at].manifest, layout));
            let (survey, owner) = (self.inventory.survey, point.header.id.owner);
            let unlisted = replacements::find(self.host, survey, owner, damaged)?;
            if !unlisted.is_empty() {
                donors.get_or_insert_default().extend(unlisted);
                continue;
            }
            let deleted = self.deleted(&layouts);
            layouts.retain(|place, _| !deleted.contains(&place.0));
            let is_ruled_out = !self.skips_damage && layouts.values().any(Layout::has_losses);
            let downloads = || layouts.values().flat_map(Layout::downloads);
            if is_ruled_out || !self.inventory.verify(self.host, downloads())? {
                return Ok((layouts, deleted));
            }
        }
    }

    /// Other points of the same cluster. The tails of a later one may be compacted too far.
    fn donors(&self, id: CutId) -> Result<Vec<Index>> {
        let later = self.newest.iter().filter(|newest| newest.header.id.owner == id.owner);
        let mut donors: Vec<Index> = later.map(|newest| without_tails(&newest.index)).collect();
        for older in self.ids.iter().rev().filter(|at| at.owner == id.owner).take(DONORS_MAX) {
            donors.extend(point::read(self.host, *older)?.map(|point| point.index));
        }
        Ok(donors)
    }

    /// The topics whose objects are gone because they were deleted later.
    fn deleted(&self, layouts: &Layouts) -> BTreeSet<TopicId> {
        let Some(later) = &self.newest else { return BTreeSet::new() };
        let all = || layouts.iter().filter(|(at, _)| later.metadata.topic_by_id(at.0).is_none());
        let mut topics: BTreeSet<_> =
            all().filter(|(_, layout)| layout.has_losses()).map(|(at, _)| at.0).collect();
        for (place, layout) in all().filter(|_| self.skips_damage) {
            if layout.objects().next().is_some() {
                topics.remove(&place.0);
            }
        }
        topics
    }
}

pub fn without_tails(index: &Index) -> Index {
    let mut index = index.clone();
    index.values_mut().for_each(|entry| entry.tail.clear());
    index
}

fn drop_topics(
    point: &mut RecoveryPoint,
    topics: &BTreeSet<TopicId>,
    notes: &mut Vec<String>,
) -> Result<()> {
    point.index.retain(|place, _| !topics.contains(&place.0));
    for topic in topics.iter().copied() {
        let name = &point.metadata.topic_by_id(topic).context("an unknown topic")?.name;
        notes.push(format!("{name} is left out: it was deleted later, with its objects"));
        apply(&mut point.metadata, MetadataRecord::TopicDeleted { topic })?;
    }
    Ok(())
}

fn summary(host: &dyn Host, metadata: &Metadata, layouts: &Layouts) -> String {
    let all = layouts.iter().flat_map(|(at, one)| one.losses().into_iter().map(move |l| (*at, l)));
    let all: Vec<_> = all.collect();
    let shown = all.iter().take(LOSSES_SHOWN);
    let mut parts: Vec<_> =
        shown.map(|(at, loss)| loss.describe(host, &name_of(&[metadata], *at))).collect();
    if all.len() > LOSSES_SHOWN {
        let records = all.iter().map(|(_, loss)| loss.offsets.end - loss.offsets.start).sum();
        parts.push(format!("in all, up to {} (--dry-run lists them)", count(records, "record")));
    }
    parts.join("; ")
}
