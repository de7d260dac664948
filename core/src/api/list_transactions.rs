//! ListTransactions (key 66, versions 0-2): the transactional ids of this node (KIP-664).
//!
//! 1: only those whose last transaction began long ago (KIP-994). 2: only ids that match a pattern
//! (KIP-1152).

use super::Stop;
use crate::acl::{ANY, CLUSTER, Kind, Operation};
use crate::base::Call;
use crate::base::store_status::Tagged;
use crate::coordinator::coverage::Coverage;
use crate::node::{Node, TurnContext};
use crate::pattern::{Pattern, Work};
use crate::txn::Status;
use crate::txn::saved::Saved;
use crate::waits::Served;
use sordini_btree::BTreeSet;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::list_transactions::{
    ListTransactionsRequest, ListTransactionsResponse, TransactionState,
};
use sordini_wire::primitive::Str;

/// Most bytes of memory that a pattern may take.
const PATTERN_BYTES_MAX: usize = 1 << 20;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _call: Call,
    request: ListTransactionsRequest,
) -> Result<Served, Stop> {
    let failed = |code: ErrorCode| {
        let answer = ListTransactionsResponse { error_code: code.0, ..Default::default() };
        Ok(Served::now(answer))
    };
    if !node.transactions().is_loaded() {
        return failed(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
    }
    let pattern = request.transactional_id_pattern.as_deref().filter(|text| !text.is_empty());
    let pattern = pattern.map(|text| Pattern::new(text, true, PATTERN_BYTES_MAX));
    let Ok(mut pattern) = pattern.transpose() else {
        return failed(ErrorCode::INVALID_REGULAR_EXPRESSION);
    };
    let (all, needs) = node.coordinators.list_transactions(&node.replicas, ctx);
    let named = |name: &Str| Status::ALL.into_iter().find(|status| status.name() == &**name);
    let (known, unknown): (Vec<Str>, Vec<Str>) =
        request.state_filters.into_iter().partition(|name| named(name).is_some());
    let wanted: BTreeSet<Status> = known.iter().filter_map(named).collect();
    let of_state =
        |saved: &Saved| (wanted.is_empty() && unknown.is_empty()) || wanted.contains(&saved.status);
    let producers = BTreeSet::from_iter(request.producer_id_filters);
    let of_producer =
        |saved: &Saved| producers.is_empty() || producers.contains(&saved.producer.id);
    let age_ms = |saved: &Saved| ctx.now.wall.0.saturating_sub(saved.started_ms);
    let is_long = |saved: &Saved| {
        request.duration_filter < 0
            || saved.started_ms >= 0 && age_ms(saved) > request.duration_filter
    };
    let rights = node.rights(ctx).quiet();
    // Only operators learn that something is hidden from them.
    let is_operator =
        || rights.may_name(Kind::Cluster, CLUSTER) || rights.may_name(Kind::TransactionalId, ANY);
    let coverage = <()>::from_tags(&request.unknown_tags).filter(|()| is_operator()).map(|()| {
        let hidden = all.iter().filter(|(id, saved)| {
            producers.contains(&saved.producer.id)
                && !saved.is_at_rest()
                && !rights.may(Operation::Describe, Kind::TransactionalId, id)
        });
        let mut coverage = Coverage::of_transactions(&node.coordinators, &node.replicas);
        coverage.hidden_producers.extend(hidden.map(|(_, saved)| saved.producer.id));
        coverage.to_tags()
    });
    let listed = all.into_iter().filter(|(id, saved)| {
        let fits = of_state(saved) && of_producer(saved) && is_long(saved);
        fits && rights.may(Operation::Describe, Kind::TransactionalId, id)
    });
    let (mut transaction_states, mut work) = (Vec::new(), Work::of_a_request());
    for (id, saved) in listed {
        match pattern.as_mut().map_or(Some(true), |pattern| pattern.matches(id, &mut work)) {
            None => return failed(ErrorCode::INVALID_REGULAR_EXPRESSION),
            Some(false) => {}
            Some(true) => transaction_states.push(TransactionState {
                transactional_id: id.clone(),
                producer_id: saved.producer.id,
                transaction_state: saved.status.name().into(),
                ..Default::default()
            }),
        }
    }
    let answer = ListTransactionsResponse {
        transaction_states,
        unknown_state_filters: unknown,
        unknown_tags: coverage.unwrap_or_default(),
        ..Default::default()
    };
    Ok(Served::after(needs, answer))
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::list_transactions::*;

    pub fn cases() -> Vec<Case> {
        vec![case(0, 1, Denial::Nothing(TRANSACTION), &ListTransactionsRequest::default())]
    }
}
