//! Reads the fingerprints of a range of offsets.

use super::comparison::{Entry, Window};
use crate::mirror::session::Session;
use anyhow::{Result, ensure};
use sordini_client::consumer::Isolation;
use sordini_client::host::Instant;
use sordini_client::{Consumer, ConsumerConfig, ConsumerRecord, Topic};
use sordini_wire::batch::RecordView;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::{ControlFlow, Range};

/// The records in `range`, and the offset up to which their outcomes are decided.
pub fn read(
    session: &mut Session,
    place: (&Topic, usize),
    range: Range<i64>,
) -> Result<(Window, i64)> {
    let mut window = Window::new();
    let end = scan(session, place, range.clone(), Isolation::ReadCommitted, &mut window)?;
    // Only the gaps can hold aborted records.
    if (window.len() as i64) < end - range.start {
        scan(session, place, range.start..end, Isolation::ReadUncommitted, &mut window)?;
    }
    Ok((window, end))
}

fn scan(
    session: &mut Session,
    (topic, index): (&Topic, usize),
    range: Range<i64>,
    isolation: Isolation,
    window: &mut Window,
) -> Result<i64> {
    let (partition, leader) = ((topic.name.clone(), index as i32), topic.partitions[index].leader);
    let config = ConsumerConfig { isolation, partition_max_bytes: 1 << 20, ..Default::default() };
    let mut consumer = Consumer::new(config);
    consumer.set_topic_id(topic.name.clone(), topic.id);
    consumer.assign(partition.clone(), range.start, Some(range.end));
    let mut visit = |found: ConsumerRecord<'_>| {
        let is_committed = isolation == Isolation::ReadCommitted;
        window.entry(found.offset).or_insert_with(|| entry(found.record, is_committed));
        ControlFlow::Continue(())
    };
    // The known leader saves a Metadata response, of all partitions, for each read.
    let (mut position, mut advanced, mut is_leader_known) = (range.start, Instant::now(), true);
    while !consumer.is_finished() {
        ensure!(advanced.elapsed() <= session.timeout, "cannot read beyond offset {position}");
        let cluster = &mut session.cluster;
        if !is_leader_known {
            consumer.try_poll(cluster, &mut visit)?;
        } else if !cluster
            .broker(leader)
            .and_then(|broker| consumer.fetch_from(broker, &mut visit))
            .is_ok_and(|errors| errors.is_empty())
        {
            cluster.disconnect(leader);
            is_leader_known = false;
        }
        let next = consumer.position(&partition).expect("it is assigned");
        if std::mem::replace(&mut position, next) < next {
            advanced = Instant::now();
        }
    }
    Ok(position.min(range.end))
}

fn entry(record: &RecordView<'_>, is_committed: bool) -> Entry {
    let mut hasher = DefaultHasher::new();
    record.key.hash(&mut hasher);
    let key = record.key.map(|_| hasher.finish());
    (record.value, record.timestamp).hash(&mut hasher);
    record.headers().for_each(|header| header.hash(&mut hasher));
    Entry { key, content: hasher.finish(), is_tombstone: record.value.is_none(), is_committed }
}
