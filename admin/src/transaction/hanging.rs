//! Hanging transactions: open in a partition, and unknown to the coordinators.

use super::census::{Census, NothingHidden};
use super::{AbortArgs, is_open};
use crate::cluster::visibility::Visibility;
use crate::output::{complete, listing, story, visible};
use crate::topic::Selection;
use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use sordini_client::admin::describe_topics;
use sordini_client::time::rfc3339;
use sordini_client::{Cluster, ErrorCode, Str, TopicPartition, check_code, error_code};
use sordini_core::base::mirror::COPIED_PRODUCER;
use sordini_wire::message::describe_producers::{
    DescribeProducersRequest, ProducerState, TopicRequest,
};
use sordini_wire::message::describe_transactions::TransactionState;
use sordini_wire::message::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub const COLUMNS: [&str; 8] =
    ["topic", "partition", "start offset", "producer id", "epoch", "last write", "verdict", "id"];

/// A transaction that is open in a partition.
pub struct Open {
    partition: TopicPartition,
    producer: ProducerState,
    verdict: Verdict,
}

enum Verdict {
    /// The coordinator of this transactional ID will end it.
    Coordinated(Str),
    Hanging(NothingHidden),
    /// It may belong to a coordinator that is unavailable, or to an ID that ACLs hide.
    Unknown,
}

impl Open {
    pub fn is_coordinated(&self) -> bool {
        matches!(self.verdict, Verdict::Coordinated(_))
    }

    pub fn row(&self) -> Value {
        let (verdict, id) = match &self.verdict {
            Verdict::Coordinated(id) => ("open", Some(&**id)),
            Verdict::Hanging(_) => ("hanging", None),
            Verdict::Unknown => ("unknown", None),
        };
        let Open { partition: (topic, index), producer, .. } = self;
        json!({
            "topic": &**topic, "partition": index, "verdict": verdict, "id": id,
            "start_offset": producer.current_txn_start_offset,
            "producer_id": producer.producer_id, "epoch": producer.producer_epoch,
            "last_write": (producer.last_timestamp >= 0).then(|| rfc3339(producer.last_timestamp)),
        })
    }

    fn identity(&self) -> (TopicPartition, i64) {
        (self.partition.clone(), self.producer.current_txn_start_offset)
    }

    fn belongs_to(&self, state: &TransactionState) -> bool {
        let (topic, index) = &self.partition;
        // A decision may raise the epoch before its markers are written.
        let is_of_epoch = state.transaction_state != "Ongoing"
            || i32::from(state.producer_epoch) == self.producer.producer_epoch;
        is_open(state)
            && is_of_epoch
            && state.producer_id == self.producer.producer_id
            && state.topics.iter().any(|one| one.topic == *topic && one.partitions.contains(index))
    }
}

/// The open transactions of these partitions, or of all.
pub fn find(
    cluster: &mut Cluster,
    mut topics: Vec<Selection>,
    wait: Duration,
    missing: &mut Vec<String>,
) -> Result<Vec<Open>> {
    if topics.is_empty() {
        Visibility::of(cluster).warn();
        for topic in describe_topics(cluster)? {
            // Each lookup would wait a moment for the topic's offline partitions.
            let (led, offline): (Vec<i32>, Vec<i32>) =
                topic.partitions.iter().map(|p| p.index).partition(|n| topic.has_leader(*n));
            if !offline.is_empty() {
                missing.push(format!("no leader for {}", topic.name_partitions(&offline)));
            }
            topics.extend((!led.is_empty()).then(|| (topic.name.to_string(), led)));
        }
    }
    let mut all = open_in(cluster, &topics, wait, missing)?;
    if all.is_empty() {
        return Ok(all);
    }
    let producers = BTreeSet::from_iter(all.iter().map(|open| open.producer.producer_id));
    let census = Census::take(cluster, &producers, wait, missing)?;
    let mut suspects: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for open in &mut all {
        open.verdict = match census.states.iter().find(|state| open.belongs_to(state)) {
            Some(state) => Verdict::Coordinated(state.transactional_id.clone()),
            None => census
                .vouches_for(open.producer.producer_id)
                .map_or(Verdict::Unknown, Verdict::Hanging),
        };
        if !open.is_coordinated() {
            suspects.entry(open.partition.0.to_string()).or_default().push(open.partition.1);
        }
    }
    // One that ended between the two questions only seems to hang.
    let still = open_in(cluster, &Vec::from_iter(suspects), wait, missing)?;
    let still = BTreeSet::from_iter(still.iter().map(Open::identity));
    all.retain(|open| open.is_coordinated() || still.contains(&open.identity()));
    Ok(all)
}

fn open_in(
    cluster: &mut Cluster,
    topics: &[Selection],
    wait: Duration,
    missing: &mut Vec<String>,
) -> Result<Vec<Open>> {
    let mut all = Vec::new();
    for (name, wanted) in topics {
        let found = cluster.call_leaders(name, wanted, wait, |cluster, topic, leader, some| {
            let (name, partition_indexes) = (topic.name.clone(), some.to_vec());
            let topics = vec![TopicRequest { name, partition_indexes, ..Default::default() }];
            let request = DescribeProducersRequest { topics, ..Default::default() };
            let (response, mut open) = (cluster.broker(leader)?.call(&request)?, Vec::new());
            for one in response.topics.into_iter().flat_map(|topic| topic.partitions) {
                let partition = (topic.name.clone(), one.partition_index);
                let what = || format!("list the producers of {}-{}", partition.0, partition.1);
                check_code(one.error_code, one.error_message.as_deref(), what)?;
                for producer in one.active_producers {
                    let (partition, verdict) = (partition.clone(), Verdict::Unknown);
                    open.push(Open { partition, producer, verdict });
                }
            }
            open.retain(|open| open.producer.current_txn_start_offset >= 0);
            // The coordinator of a copied transaction is in the mirror's source.
            open.retain(|open| open.producer.producer_id < COPIED_PRODUCER);
            Ok(open)
        });
        match found {
            Ok((_, found)) => {
                all.extend(found.found.into_iter().flatten());
                missing.extend(found.missing);
            }
            Err(error) if error_code(&error) == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) => {
                missing.push(story(&error));
            }
            Err(error) => return Err(error),
        }
    }
    all.sort_by_key(Open::identity);
    all.dedup_by_key(|open| open.identity());
    Ok(all)
}

/// Writes an abort marker to one partition.
pub fn abort(args: &AbortArgs) -> Result<()> {
    let (Some(topic), Some(index), Some(offset)) = (&args.topic, args.partition, args.start_offset)
    else {
        unreachable!("the options require each other");
    };
    let (cluster, wait) = (&mut args.broker.connect()?, args.broker.timeout());
    let mut missing = Vec::new();
    let found = find(cluster, vec![(topic.clone(), vec![index])], wait, &mut missing)?;
    let open = found.into_iter().find(|open| open.producer.current_txn_start_offset == offset);
    let open = open.with_context(|| match missing.first() {
        Some(why) => why.clone(),
        None => format!(
            "no open transaction begins at offset {offset} of {topic}-{index}; see `sordini \
             transaction find-hanging --all`"
        ),
    })?;
    listing(args.json, &COLUMNS, &[open.row()])?;
    match &open.verdict {
        Verdict::Hanging(_) => {}
        _ if args.force => {}
        Verdict::Coordinated(id) => bail!(
            "it does not hang; abort it whole with `sordini transaction abort {}`",
            visible(id)
        ),
        Verdict::Unknown => bail!(
            "a coordinator may have committed it, or may still do so ({}). With --force, it is \
             aborted in this partition alone",
            missing.join("; ")
        ),
    }
    if !args.confirm.to("abort this transaction")? {
        return Ok(());
    }
    // A marker names no offset, so it would end the producer's next transaction instead.
    missing.clear();
    let now = open_in(cluster, &[(topic.clone(), vec![index])], wait, &mut missing)?;
    ensure!(
        now.iter().any(|still| still.identity() == open.identity()),
        "nothing was changed: {}",
        missing.first().map_or("the transaction has ended meanwhile", String::as_str)
    );
    let (name, partition_indexes) = (open.partition.0, vec![index]);
    let marker = WritableTxnMarker {
        producer_id: open.producer.producer_id,
        producer_epoch: open.producer.producer_epoch as i16,
        coordinator_epoch: open.producer.coordinator_epoch.max(0),
        topics: vec![WritableTxnMarkerTopic { name, partition_indexes, ..Default::default() }],
        ..Default::default()
    };
    let request = WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() };
    let (_, done) = cluster.call_leaders(topic, &[index], wait, |cluster, _, leader, _| {
        let markers = cluster.broker(leader)?.call(&request)?.markers;
        let result = markers.iter().flat_map(|m| &m.topics).flat_map(|t| &t.partitions).next();
        let code = result.context("the WriteTxnMarkers response is empty")?.error_code;
        check_code(code, None, || format!("abort the transaction in {topic}-{index}"))
    })?;
    complete(done.missing)?;
    eprintln!("aborted the transaction at offset {offset} of {topic}-{index}");
    Ok(())
}
