//! Open transactions, as their coordinators know them, and as the partitions of a topic do.

use super::listing::{ListQuery, Sort, SortedQuery, long};
use super::partitions::{self, Lookup, REQUEST_ITEMS_MAX};
use super::survey::{Survey, refusal};
use crate::caller::{Kind, Operation};
use crate::error::ApiError;
use anyhow::Result;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::time::now_ms;
use sordini_client::{Connection, ErrorCode, Str, check_code};
use sordini_wire::message::describe_producers::{
    DescribeProducersRequest, ProducerState, TopicRequest,
};
use sordini_wire::message::describe_transactions::{DescribeTransactionsRequest, TransactionState};
use sordini_wire::message::list_transactions::ListTransactionsRequest;
use std::collections::BTreeMap;

const OPEN_STATES: [&str; 3] = ["Ongoing", "PrepareCommit", "PrepareAbort"];
/// The most transactions that one coordinator is asked to describe.
const DESCRIBED_MAX: usize = 2000;
/// The most topics that are named of a transaction.
const TOPICS_MAX: usize = 10;

/// The query of the transactions in one topic.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TopicQuery {
    name: String,
    #[serde(default)]
    page: usize,
    #[serde(default)]
    sort: Sort,
}

/// A page of the open transactions that the caller may describe, the oldest first.
pub fn list(survey: &Survey, query: &SortedQuery) -> Result<Value, ApiError> {
    let list = query.list();
    let mut all = open(survey, &list).map_err(refusal)?;
    all.sort_by_key(|(_, one)| (one.transaction_start_time_ms, one.transactional_id.clone()));
    let now = now_ms();
    let row = |(coordinator, one): &(i32, TransactionState)| {
        let started = Some(one.transaction_start_time_ms).filter(|ms| *ms >= 0);
        let topics = one.topics.iter().take(TOPICS_MAX).map(|topic| &*topic.topic);
        json!({
            "id": &*one.transactional_id, "state": &*one.transaction_state,
            "producer_id": long(one.producer_id), "producer_epoch": one.producer_epoch,
            "started": long(started), "age_ms": long(started.map(|ms| (now - ms).max(0))),
            "timeout_ms": one.transaction_timeout_ms, "coordinator": coordinator,
            "topics": Vec::from_iter(topics), "topic_count": one.topics.len(),
            "partitions": one.topics.iter().map(|topic| topic.partitions.len()).sum::<usize>(),
        })
    };
    query.sort.apply(&mut all, &["id", "state", "age_ms", "timeout_ms", "partitions"], row)?;
    let (page, paging) = list.cut(&all);
    Ok(json!({ "transactions": page.iter().map(row).collect::<Value>(), "paging": paging }))
}

/// Each with its coordinator.
fn open(survey: &Survey, list: &ListQuery) -> Result<Vec<(i32, TransactionState)>> {
    let coordinators = partitions::coordinators(survey, "__transaction_state", "Transactions")?;
    let found = survey.each("Transactions", coordinators, |link, ()| {
        let state_filters = OPEN_STATES.map(Str::from).into();
        let listed = link.call(&ListTransactionsRequest { state_filters, ..Default::default() })?;
        check_code(listed.error_code, None, || "list transactions".into())?;
        let ids = listed.transaction_states.into_iter().map(|one| one.transactional_id);
        let mut ids = Vec::from_iter(ids.filter(|id| list.matches(id)));
        if ids.len() > DESCRIBED_MAX {
            survey.note(format!(
                "Only {DESCRIBED_MAX} transactions of each coordinator are listed; use a filter."
            ));
            ids.truncate(DESCRIBED_MAX);
        }
        describe(survey, link, &ids)
    });
    Ok(found
        .into_iter()
        .flat_map(|(node, all)| all.into_iter().map(move |it| (node, it)))
        .collect())
}

/// Those that are still open.
fn describe(survey: &Survey, link: &mut Connection, ids: &[Str]) -> Result<Vec<TransactionState>> {
    let mut all = Vec::new();
    for chunk in ids.chunks(REQUEST_ITEMS_MAX) {
        let transactional_ids = chunk.to_vec();
        let request = DescribeTransactionsRequest { transactional_ids, ..Default::default() };
        for one in link.call(&request)?.transaction_states {
            if one.error_code != ErrorCode::TRANSACTIONAL_ID_NOT_FOUND.0 {
                let checked = check_code(one.error_code, None, || "describe them".into());
                survey.or_note("Some transactions", checked);
            }
            all.extend(OPEN_STATES.contains(&&*one.transaction_state).then_some(one));
        }
    }
    Ok(all)
}

/// The transactions that hold back `read_committed` consumers of a topic. Unlike the list, this
/// also finds one that its coordinator has forgotten.
pub fn of_topic(survey: &Survey, query: &TopicQuery) -> Result<Value, ApiError> {
    survey.caller.require(Operation::Read, Kind::Topic, &query.name)?;
    let topic = partitions::topic(survey, &query.name)?;
    let lookups = [Lookup::End, Lookup::Stable];
    let [ends, stable] = partitions::offsets(survey, &topic.partitions, lookups);
    let mut work = BTreeMap::<i32, Vec<i32>>::new();
    for partition in &topic.partitions {
        let (end, stable) = (ends.get(&partition.id), stable.get(&partition.id));
        if let Some(leader) = partition.leader.filter(|_| stable < end) {
            work.entry(leader).or_default().push(partition.id.1);
        }
    }
    let found = survey
        .each("Producers", work, |link, indexes| writers(survey, link, &topic.name, &indexes));
    let mut all = Vec::from_iter(found.into_values().flatten());
    all.sort_by_key(|(index, producer)| (*index, producer.current_txn_start_offset));
    let known = (!all.is_empty()).then(|| open(survey, &ListQuery::default()));
    let known = known.and_then(|known| survey.or_note("Transactional IDs", known));
    let known = known.iter().flatten().map(|(_, one)| (one.producer_id, &*one.transactional_id));
    let ids = BTreeMap::from_iter(known);
    let row = |(index, producer): &(i32, ProducerState)| {
        let (first, end) =
            (producer.current_txn_start_offset, ends.get(&(topic.name.clone(), *index)));
        json!({
            "partition": index, "id": ids.get(&producer.producer_id),
            "producer_id": long(producer.producer_id), "first_offset": long(first),
            "held_back": long(end.map(|end| (end - first).max(0))),
            "last_write": long(producer.last_timestamp),
        })
    };
    query.sort.apply(&mut all, &["partition", "id", "held_back", "last_write"], row)?;
    let (page, paging) = ListQuery::new("", query.page).cut(&all);
    Ok(json!({ "transactions": page.iter().map(row).collect::<Value>(), "paging": paging }))
}

/// The producers with an open transaction, by partition.
fn writers(
    survey: &Survey,
    link: &mut Connection,
    name: &Str,
    indexes: &[i32],
) -> Result<Vec<(i32, ProducerState)>> {
    let mut all = Vec::new();
    for chunk in indexes.chunks(REQUEST_ITEMS_MAX) {
        let (name, partition_indexes) = (name.clone(), chunk.to_vec());
        let topics = vec![TopicRequest { name, partition_indexes, ..Default::default() }];
        let response = link.call(&DescribeProducersRequest { topics, ..Default::default() })?;
        for one in response.topics.into_iter().flat_map(|topic| topic.partitions) {
            survey.or_note("Producers", check_code(one.error_code, None, || "list them".into()));
            let open =
                one.active_producers.into_iter().filter(|it| it.current_txn_start_offset >= 0);
            all.extend(open.map(|producer| (one.partition_index, producer)));
        }
    }
    Ok(all)
}
