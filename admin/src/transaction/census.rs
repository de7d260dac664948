//! What the coordinators know of some producers, and whether that is all they know.
//!
//! ListTransactions omits the IDs that the client may not describe, and those of a coordinator that
//! has just moved. So a producer's absence from it proves nothing by itself.

use super::{describe, matching};
use crate::cluster::visibility::may_describe_cluster;
use crate::output::story;
use anyhow::{Result, ensure};
use sordini_client::admin::describe_topic;
use sordini_client::{Cluster, ErrorCode, Str, error_code};
use sordini_core::acl::filter::is_prefix;
use sordini_core::acl::{ANY, Kind};
use sordini_core::metadata::TRANSACTION_TOPIC;
use sordini_wire::message::describe_transactions::TransactionState;
use sordini_wire::message::list_transactions::ListTransactionsRequest;
use std::collections::BTreeSet;
use std::time::Duration;

const REMEDY: &str = "grant Describe on the cluster and on all transactional IDs";

/// The proof that no coordinator has an open transaction of a producer beyond [`Census::states`].
#[derive(Clone, Copy)]
pub struct NothingHidden(());

pub struct Census {
    pub states: Vec<TransactionState>,
    /// The producers that have a [`NothingHidden`].
    known: BTreeSet<i64>,
}

impl Census {
    /// Adds to `missing` why it cannot vouch for some of the producers.
    pub fn take(
        cluster: &mut Cluster,
        producers: &BTreeSet<i64>,
        wait: Duration,
        missing: &mut Vec<String>,
    ) -> Result<Census> {
        let producer_id_filters = producers.iter().copied().collect();
        let request = ListTransactionsRequest { producer_id_filters, ..Default::default() };
        let (before, coordinators) = (missing.len(), leaders(cluster, wait));
        let (states, confirmed) = matching(cluster, &request, wait, missing)?;
        // A producer has one transactional ID.
        let mut known = BTreeSet::from_iter(states.iter().map(|state| state.producer_id));
        if missing.len() > before || known.is_superset(producers) {
            return Ok(Census { states, known });
        }
        let hidden = match confirmed {
            Some(all) => Ok(all.hidden_producers),
            None => coordinators.and_then(|earlier| {
                ensure!(earlier == leaders(cluster, wait)?, "a coordinator has moved; try again");
                probe_acls(cluster, wait).map(|()| BTreeSet::new())
            }),
        };
        match hidden {
            Ok(hidden) => {
                known.extend(producers.difference(&hidden));
                let why = format!("a coordinator has a transaction that ACLs hide; {REMEDY}");
                missing.extend((!hidden.is_empty()).then_some(why));
            }
            Err(error) => missing.push(format!("transactions may be hidden: {}", story(&error))),
        }
        Ok(Census { states, known })
    }

    pub fn vouches_for(&self, producer_id: i64) -> Option<NothingHidden> {
        self.known.contains(&producer_id).then_some(NothingHidden(()))
    }
}

/// The node and the epoch of each coordinator.
fn leaders(cluster: &mut Cluster, wait: Duration) -> Result<Vec<(i32, i32)>> {
    cluster.with_retries(wait, |cluster| match describe_topic(cluster, TRANSACTION_TOPIC, false) {
        Err(e) if error_code(&e) == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => Ok(Vec::new()),
        topic => Ok(topic?.partitions.iter().map(|p| (p.leader, p.leader_epoch)).collect()),
    })
}

/// For brokers that confirm no list: fails unless the client may describe every transactional ID.
/// IDs that match the same ACLs are treated alike, so one of each kind is enough.
fn probe_acls(cluster: &mut Cluster, wait: Duration) -> Result<()> {
    ensure!(may_describe_cluster(cluster)?, REMEDY);
    let acls = match crate::acl::all(cluster, None) {
        Err(error) if error_code(&error) == Some(ErrorCode::SECURITY_DISABLED) => return Ok(()),
        acls => acls?,
    };
    let acls = acls.into_iter().filter(|acl| acl.resource_type == Kind::TransactionalId as i8);
    let ids = acls.map(|acl| match is_prefix(acl.resource_pattern_type) {
        Some(true) => Str::from(format!("{}{ANY}", acl.resource_name)),
        _ => acl.resource_name,
    });
    let all = describe(cluster, ids.chain([Str::of(ANY)]).collect(), wait);
    let is_refusal = |e: &_| error_code(e) != Some(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND);
    let refusal =
        all.map_or_else(Some, |all| all.into_values().filter_map(Result::err).find(is_refusal));
    refusal.map_or(Ok(()), |error| Err(error.context(REMEDY)))
}
