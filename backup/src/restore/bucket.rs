//! A recovery point as the source of a restore.

use super::choice::{self, Choice};
use super::later::{Later, Reach};
use super::{Access, Found, Origin};
use crate::bucket::claim::{self, Succession};
use crate::bucket::inventory::Inventory;
use crate::bucket::point::RecoveryPoint;
use crate::bucket::survey::Survey;
use crate::host::Host;
use crate::import::kafka::{KafkaLog, Source};
use crate::import::{TRANSACTION_TOPIC, Target};
use crate::text::names;
use anyhow::{Context, Result, ensure};
use sordini_core::config::broker::BrokerConfig;
use sordini_core::config::topic::TopicConfig;
use sordini_core::metadata::remote::{CutEntry, CutHeader, Heartbeat};
use std::collections::{BTreeMap, BTreeSet};

/// A copy reads at most so many objects to count the later records: its source may be running.
const COPY_READS_MAX: usize = 32;

pub(super) fn find(
    host: &dyn Host,
    until_ms: Option<i64>,
    target: &Target,
    access: Access,
) -> Result<Found> {
    let survey = claim::survey(host, access)?;
    ensure!(
        !survey.is_empty(),
        "no cluster has used this URL: pass the exact value of its remote.log.storage.url"
    );
    ensure!(
        !survey.named_points().is_empty(),
        "the object store has no recovery point: its cluster has not completed one, or has \
         remote.log.recovery.points=0, or they are lost"
    );
    claim::refuse_running(host, &survey, access)?;
    claim::refuse_silenced(host, &survey, 1, access)?;
    let mut inventory = Inventory::new(&survey);
    let Choice { point, layouts, newest, mut notes } =
        choice::choose(host, &mut inventory, until_ms, target.skip_damaged)?;
    notes.insert(0, describe(host, point.header, survey.heartbeat));
    let RecoveryPoint { header, index, metadata } = &point;
    let (mut logs, mut lost, mut emptied) = (BTreeMap::new(), Vec::new(), BTreeSet::new());
    for topic in metadata.topics() {
        let has_records = *topic.name != *TRANSACTION_TOPIC;
        for partition in 0..topic.partitions.len() as u32 {
            let (place, name) =
                ((topic.id, partition as i32), format!("{}-{partition}", topic.name));
            let log = index.get(&place).zip(layouts.get(&place)).map(|(entry, layout)| {
                notes.extend(describe_stale(host, &name, entry).filter(|_| has_records));
                for loss in layout.losses() {
                    notes.push(loss.describe(host, &name));
                    lost.push((place, loss.offsets));
                }
                KafkaLog { path: (&name).into(), ..layout.log(entry, &inventory) }
            });
            emptied.extend((log.is_none() && has_records).then_some(&*topic.name));
            logs.insert((topic.id, partition), log.unwrap_or_default());
        }
        let tiering = TopicConfig::resolve(metadata, &BrokerConfig::default(), &topic.name).tiering;
        if tiering.is_enabled && tiering.is_copy_disabled {
            let name = &topic.name;
            notes.push(format!(
                "LOST, because of remote.log.copy.disable: the local tail of {name}"
            ));
        }
    }
    if !emptied.is_empty() {
        let lost = names(emptied);
        notes
            .push(format!("LOST, since they were neither tiered nor compacted; now empty: {lost}"));
    }
    if !lost.is_empty() {
        notes.push(
            "a transaction with records or a marker among the lost offsets is incomplete: its \
             parts in other partitions stay committed. An older point (--until) may have them all"
                .into(),
        );
    }
    notes.extend(describe_rollbacks(host, &point));
    notes.extend(later(host, &survey, &point, newest.as_ref(), access)?.describe(host));
    let (id, owner) = (header.id, metadata.store_owner().context("the point has no claim")?);
    let store = Some(Succession::new(host, owner, access, survey)?);
    let (source, metadata) = (Source { notes, store, ..Source::default() }, point.metadata);
    let node = super::first_node(&metadata);
    Ok(Found { node, metadata, logs, origin: Origin::Bucket(id), source, lost })
}

fn later(
    host: &dyn Host,
    survey: &Survey,
    point: &RecoveryPoint,
    newest: Option<&RecoveryPoint>,
    access: Access,
) -> Result<Later> {
    let ends = point.index.iter().map(|(at, one)| (*at, (one.manifest.end.0, one.position.end.0)));
    let (id, mut later) = (point.header.id, Later::default());
    let reach = Reach { metadata: &point.metadata, owner: id.owner, ends: ends.collect() };
    newest.into_iter().for_each(|newest| later.add_point(&reach, newest, false));
    let cut = newest.map_or(id, |newest| newest.header.id);
    let reads_max = if access == Access::ReadOnly { COPY_READS_MAX } else { usize::MAX };
    later.add_objects(host, (survey, &reach), cut, reads_max)?;
    Ok(later)
}

/// All these times are of the old cluster's clock.
fn describe(host: &dyn Host, header: CutHeader, heartbeat: Option<Heartbeat>) -> String {
    let own = heartbeat.filter(|heartbeat| heartbeat.cut == header.id);
    let current_ms = own.map(|heartbeat| heartbeat.current_ms).filter(|ms| *ms > header.taken_ms);
    let current = current_ms.map(|ms| format!(", and was still current at {}", host.show_time(ms)));
    let since_ms = current_ms.unwrap_or(header.taken_ms);
    let last =
        heartbeat.map(|beat| beat.written_ms).filter(|ms| *ms >= since_ms + 1000).map(|ms| {
            let (seconds, time) = ((ms - since_ms) / 1000, host.show_time(ms));
            format!(". The cluster ran for at least {seconds} s more, until {time}")
        });
    let (taken, current) = (host.show_time(header.taken_ms), current.unwrap_or_default());
    let last = last.unwrap_or_default();
    format!("the recovery point was taken at {taken}{current}; nothing later is restored{last}")
}

fn describe_stale(host: &dyn Host, name: &str, entry: &CutEntry) -> Option<String> {
    let (stale, end) = (entry.stale?, entry.position.end);
    let time = stale.taken_ms.map(|ms| format!("as of {}", host.show_time(ms)));
    let time = time.unwrap_or_else(|| "without its local records".into());
    Some(format!("INCOMPLETE: {name} ends at offset {end}, {time}, because {}", stale.cause))
}

/// What the incomplete partitions mean for the others.
fn describe_rollbacks(host: &dyn Host, point: &RecoveryPoint) -> Vec<String> {
    let mut producers: BTreeMap<i64, Option<i64>> = BTreeMap::new();
    for entry in point.index.values() {
        for rollback in entry.rollbacks.iter().filter(|one| one.from < entry.position.end) {
            let since = producers.entry(rollback.producer_id).or_insert(rollback.taken_ms);
            *since = rollback.taken_ms.min(*since);
        }
    }
    let describe = |(producer, since_ms): (i64, Option<i64>)| {
        let since = since_ms.map(|ms| format!(" since {}", host.show_time(ms)));
        format!(
            "the transactions of producer {producer}{} are aborted, since a part of one is missing",
            since.unwrap_or_default()
        )
    };
    let mut notes: Vec<String> = producers.into_iter().map(describe).collect();
    let coordinators = point.metadata.topic(TRANSACTION_TOPIC).map(|topic| topic.id);
    if point.index.iter().any(|(at, entry)| entry.stale.is_some() && Some(at.0) != coordinators) {
        notes.push(
            "a group that wrote to an INCOMPLETE partition without transactions has committed \
             offsets for records whose results are lost: reset it to that time"
                .into(),
        );
    }
    notes
}
