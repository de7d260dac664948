//! Carries out the requests to an instance, except polls.

use super::command::{Change, Query};
use super::cursors::Position;
use super::instance::Instance;
use super::nodes::{RESPONSE_TIMEOUT, RETRY_TIMEOUT, Refusal, retry};
use super::subscription::{Subscription, Wanted};
use super::troubles::{Source, Troubles};
use super::{commit, group, positions};
use crate::rest::{ALREADY_SUBSCRIBED, ILLEGAL_STATE};
use anyhow::Result;
use serde_json::{Value, json};
use sordini_client::{TopicPartition, error_chain};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Answers a request that only reads.
pub async fn query(instance: &Instance, query: Query) -> Result<Value> {
    Ok(match query {
        Query::Subscription => {
            let state = instance.state();
            let topics = state.subscription.iter().flat_map(|one| &one.topics);
            json!({ "topics": topics.map(|topic| &**topic).collect::<Vec<_>>() })
        }
        Query::Assignment => {
            let all = if instance.state().is_rebalancing { Vec::new() } else { assigned(instance) };
            let all = all.iter().map(|(t, index)| json!({ "topic": &**t, "partition": index }));
            json!({ "partitions": all.collect::<Vec<_>>() })
        }
        Query::Offsets(wanted) => {
            let wanted =
                if wanted.is_empty() { assigned(instance) } else { Vec::from_iter(wanted) };
            let known = retry(RETRY_TIMEOUT, || positions::committed(instance, wanted.clone()));
            let known = known.await?.into_iter().map(|((topic, partition), known)| {
                json!({ "topic": &*topic, "partition": partition, "offset": known.offset,
                        "metadata": &*known.metadata })
            });
            json!({ "offsets": known.collect::<Vec<_>>() })
        }
    })
}

/// Makes a change. The caller holds `changing`, and does not drop the future.
pub async fn change(instance: &Arc<Instance>, change: Change) -> Result<()> {
    match change {
        Change::Delete => {
            instance.update(|state| state.is_closed = true);
            release(instance).await
        }
        Change::Subscribe(wanted) => subscribe(instance, wanted).await,
        Change::Unsubscribe => release(instance).await,
        Change::Assign(partitions) => assign(instance, partitions).await,
        Change::Seek { offsets, times } => seek(instance, offsets, times).await,
        Change::SeekToEnd(mut partitions, end) => {
            if partitions.is_empty() {
                await_rebalance(instance).await;
                partitions.extend(assigned(instance));
            }
            let times = partitions.into_iter().map(|partition| (partition, end)).collect();
            seek(instance, BTreeMap::new(), times).await
        }
        Change::Commit(offsets) => commit::on_request(instance, offsets).await,
    }
}

fn assigned(instance: &Instance) -> Vec<TopicPartition> {
    instance.state().cursors.all().keys().cloned().collect()
}

async fn subscribe(instance: &Arc<Instance>, wanted: Wanted) -> Result<()> {
    let current = instance.state().subscription.as_ref().map(|one| one.wanted.clone());
    if current.as_ref() == Some(&wanted) {
        return Ok(());
    }
    if current.is_none() && !assigned(instance).is_empty() {
        let why = "the consumer already has manually assigned partitions";
        return Err(Refusal::error(ALREADY_SUBSCRIBED, why));
    }
    let topology = retry(RETRY_TIMEOUT, || instance.shared.topology(Duration::ZERO)).await?;
    let topics = wanted.clone().topics(instance, topology.clone()).await?;
    release(instance).await?;
    instance.update(|state| {
        state.subscription = Some(Subscription::new(wanted.clone(), topics, &topology));
    });
    start(instance, Some(wanted));
    Ok(())
}

async fn assign(instance: &Arc<Instance>, partitions: BTreeSet<TopicPartition>) -> Result<()> {
    if instance.state().subscription.is_some() {
        let why = "the consumer has a subscription, so its group assigns the partitions";
        return Err(Refusal::error(ILLEGAL_STATE, why));
    }
    let topics = Wanted::Topics(partitions.iter().map(|(topic, _)| topic.clone()).collect());
    topics.topics(instance, Arc::default()).await?; // checks the ACLs
    // As in Kafka's client, a failure of this commit does not prevent the assignment.
    if let Err(error) = commit::automatically(instance).await {
        tracing::debug!("REST consumer of {}: {}", instance.group, error_chain(&error));
    }
    let reset = Position::from(instance.settings.reset);
    instance.update(|state| {
        state.cursors.assign(partitions.into_iter().map(|partition| (partition, reset)), true);
        state.troubles = Troubles::default();
    });
    if instance.state().task.is_none() {
        start(instance, None);
    }
    // So that `latest` means the time of this request. What fails is retried in the background.
    let tried = instance.until(|s| s.cursors.is_resolved() || s.troubles.has(Source::Positions));
    let _ = timeout(RESPONSE_TIMEOUT, tried).await;
    Ok(())
}

/// Moves all these partitions, or none.
async fn seek(
    instance: &Instance,
    mut offsets: BTreeMap<TopicPartition, i64>,
    times: BTreeMap<TopicPartition, i64>,
) -> Result<()> {
    await_rebalance(instance).await;
    require_assigned(instance, offsets.keys().chain(times.keys()))?;
    offsets.extend(retry(RETRY_TIMEOUT, || positions::look_up_all(instance, &times)).await?);
    await_rebalance(instance).await;
    require_assigned(instance, offsets.keys())?;
    instance.update(|state| {
        offsets.iter().for_each(|(one, offset)| state.cursors.seek(one, Position::At(*offset)));
        state.troubles.retain(|source| source != Source::Positions);
    });
    Ok(())
}

async fn await_rebalance(instance: &Instance) {
    let _ = timeout(RETRY_TIMEOUT, instance.until(|state| !state.is_rebalancing)).await;
}

fn require_assigned<'a>(
    instance: &Instance,
    mut partitions: impl Iterator<Item = &'a TopicPartition>,
) -> Result<()> {
    let state = instance.state();
    let why = match partitions.find(|one| !state.cursors.all().contains_key(one)) {
        _ if state.is_rebalancing => "the group is rebalancing; retry later".to_owned(),
        Some((topic, index)) => {
            format!("partition {index} of {topic} is not assigned to this consumer")
        }
        None => return Ok(()),
    };
    Err(Refusal::error(ILLEGAL_STATE, why))
}

/// Starts the background task.
fn start(instance: &Arc<Instance>, wanted: Option<Wanted>) {
    let own = instance.clone();
    let task = tokio::spawn(async move {
        let membership = async {
            if let Some(wanted) = wanted {
                group::run(&own, wanted).await;
            }
        };
        tokio::join!(membership, positions::maintain(&own), commit::periodically(&own));
    });
    let mut state = instance.state();
    (state.task, state.last_commit) = (Some(task), Instant::now());
}

/// Commits if auto-commit is on, and gives up the subscription and all partitions even if the
/// commit fails.
async fn release(instance: &Instance) -> Result<()> {
    let Some(task) = instance.state().task.take() else { return Ok(()) };
    {
        // A commit that is cut off could still arrive after the final one.
        let _turn = instance.committing.lock().await;
        task.abort();
        let _ = task.await;
    }
    instance.update(|state| state.is_rebalancing = true);
    let committed = retry(RETRY_TIMEOUT, || commit::automatically(instance)).await;
    let member = instance.update(|state| {
        state.cursors.clear();
        (state.subscription, state.troubles) = (None, Troubles::default());
        (state.has_polled, state.is_rebalancing) = (false, false);
        state.member.take()
    });
    if let Some(member) = member {
        group::leave(instance, member).await;
    }
    committed
}
