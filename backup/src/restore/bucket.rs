//! A recovery point as the source of a restore.

use super::{Access, Found, Origin, history};
use crate::bucket::claim;
use crate::bucket::point::{self, RecoveryPoint};
use crate::host::Host;
use crate::import::kafka::{KafkaLog, KafkaSegment, Source};
use crate::import::{TRANSACTION_TOPIC, Target};
use crate::text::names;
use anyhow::Result;
use sordini_core::config::broker::BrokerConfig;
use sordini_core::config::topic::TopicConfig;
use sordini_core::metadata::PartitionId;
use sordini_core::metadata::remote::{CutEntry, CutHeader};
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn find(
    host: &dyn Host,
    until_ms: Option<i64>,
    target: &Target,
    access: Access,
) -> Result<Found> {
    let owner = claim::successor(host, claim::newest(host)?, access)?;
    let mut notes = Vec::new();
    let RecoveryPoint { header, mut index, metadata, missing } =
        point::choose(host, until_ms, target.skip_damaged, &mut notes)?;
    notes.insert(0, describe(host, header)?);
    let (mut logs, mut lost) = (BTreeMap::new(), BTreeSet::new());
    for topic in metadata.topics() {
        for partition in 0..topic.partitions.len() as u32 {
            let (place, name) =
                ((topic.id, partition as i32), format!("{}-{partition}", topic.name));
            let log = index.remove(&place).map(|entry| {
                let mut log = KafkaLog { path: (&name).into(), ..log(place, entry) };
                notes.extend(history::drop_missing(&name, place, &mut log.tiered, &missing));
                log
            });
            lost.extend(
                (log.is_none() && *topic.name != *TRANSACTION_TOPIC).then_some(&*topic.name),
            );
            logs.insert((topic.id, partition), log.unwrap_or_default());
        }
        let tiering =
            TopicConfig::resolve(&metadata, &BrokerConfig::default(), &topic.name).tiering;
        if tiering.is_enabled && tiering.is_copy_disabled {
            let name = &topic.name;
            notes.push(format!(
                "LOST, because of remote.log.copy.disable: the local tail of {name}"
            ));
        }
    }
    if !lost.is_empty() {
        let lost = names(lost);
        notes
            .push(format!("LOST, since they were neither tiered nor compacted; now empty: {lost}"));
    }
    notes.push(history::advice(access).into());
    let source = Source { notes, store: Some((owner, access)), ..Source::default() };
    Ok(Found { node: super::first_node(&metadata), metadata, logs, origin: Origin::Bucket, source })
}

fn describe(host: &dyn Host, header: CutHeader) -> Result<String> {
    let is_later = |ms: &i64| *ms > header.taken_ms;
    let heartbeat = claim::heartbeat(host)?.filter(|heartbeat| heartbeat.cut == header.id);
    let current = heartbeat.map(|heartbeat| heartbeat.current_ms).filter(is_later);
    let current = current.map(|ms| format!(", and was still current at {}", host.show_time(ms)));
    let (taken, current) = (host.show_time(header.taken_ms), current.unwrap_or_default());
    Ok(format!("the recovery point was taken at {taken}{current}; nothing later is restored"))
}

/// The local log begins at the cut's last stable offset at the latest. Transactions that are open
/// in the cut are aborted, but the footers of later chunks may call them committed.
fn log(place: PartitionId, entry: CutEntry) -> KafkaLog {
    let CutEntry { position, manifest, .. } = &entry;
    let start = position.stable.clamp(manifest.start, manifest.end);
    let mut log = KafkaLog {
        start: start.0,
        end: position.end.0,
        epoch: Some((position.epoch.max(manifest.epoch), position.end.0)),
        compacted_through: entry.decided.through.0,
        ..KafkaLog::default()
    };
    let mut base = start;
    for (key, chunk) in entry.objects(place) {
        if chunk.next > base && base < position.end {
            let (bytes, written_ms) = (chunk.bytes, chunk.appended_ms);
            log.segments.push(KafkaSegment {
                base: base.0,
                bytes,
                written_ms,
                ..Default::default()
            });
            log.chunks.push((key, *chunk));
            base = chunk.next;
        }
    }
    log.tiered = entry.manifest;
    log.tiered.truncate(start);
    log
}
