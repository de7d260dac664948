//! Commits offsets, on request and automatically.

use super::instance::{Instance, State};
use super::nodes::{RETRY_TIMEOUT, Refusal, Work, retry, to_api_error};
use super::topology::USUAL_AGE;
use super::troubles::Source;
use crate::caller::FORBIDDEN;
use crate::rest::{ILLEGAL_STATE, PARTITION_UNKNOWN};
use anyhow::{Error, Result};
use sordini_client::consumer::GroupMember;
use sordini_client::group_offsets::{Committed, Offsets, commit_at};
use sordini_client::{Connection, ErrorCode, Str, error_chain, error_code};
use sordini_wire::primitive::Uuid;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout};

/// The auto-commit interval.
const INTERVAL: Duration = Duration::from_secs(5);

/// Commits the given offsets, or else all positions.
pub async fn on_request(instance: &Instance, given: Option<Offsets>) -> Result<()> {
    let offsets = given.unwrap_or_else(|| {
        let state = instance.state();
        state.cursors.offsets().map(|(one, _, offset)| (one.clone(), plain(offset))).collect()
    });
    let ids = instance.state().cursors.topic_ids();
    let attempt = || async {
        let _turn = instance.committing.lock().await;
        send(instance, offsets.clone(), ids.clone()).await
    };
    let generation = |state: &State| state.member.as_ref().map(GroupMember::identity);
    let before = generation(&instance.state());
    let error = match retry(RETRY_TIMEOUT, attempt).await {
        Err(error) if is_stale(&error) && instance.state().has_polled => error,
        done => return done.map_err(explain),
    };
    // A rebalance has overtaken the commit, which is still right if the partitions have stayed.
    let rejoined = instance.until(|state| !state.is_rebalancing && generation(state) != before);
    let has_stayed = timeout(RETRY_TIMEOUT, rejoined).await.is_ok() && {
        let state = instance.state();
        offsets.keys().all(|partition| state.cursors.all().contains_key(partition))
    };
    if has_stayed { retry(RETRY_TIMEOUT, attempt).await } else { Err(error) }.map_err(explain)
}

/// One attempt to commit the positions that have changed, if auto-commit is on.
pub async fn automatically(instance: &Instance) -> Result<()> {
    if !instance.settings.auto_commit {
        return Ok(());
    }
    match send_changed(instance, USUAL_AGE).await {
        // A topic has just been deleted.
        Err(error) if to_api_error(&error).code == PARTITION_UNKNOWN => {
            send_changed(instance, Duration::ZERO).await
        }
        done => done,
    }
}

/// Commits the changed positions in the topics that existed at most `age` ago.
async fn send_changed(instance: &Instance, age: Duration) -> Result<()> {
    let topology = instance.shared.topology(age).await?;
    let _turn = instance.committing.lock().await;
    let (offsets, ids) = {
        let state = instance.state();
        let changed = state.cursors.offsets().filter(|((topic, _), cursor, offset)| {
            let is_same = |id| cursor.topic_id.is_none_or(|own| own == id);
            cursor.committed != Some(*offset) && topology.id(topic).is_some_and(is_same)
        });
        let offsets = changed.map(|(partition, _, offset)| (partition.clone(), plain(offset)));
        (offsets.collect(), state.cursors.topic_ids())
    };
    send(instance, offsets, ids).await.map_err(explain)
}

/// Commits at the auto-commit interval.
pub async fn periodically(instance: &Instance) {
    if !instance.settings.auto_commit {
        return;
    }
    loop {
        let due = instance.state().last_commit + INTERVAL;
        if Instant::now() < due {
            sleep_until(due).await;
            continue;
        }
        instance.state().last_commit = Instant::now();
        if instance.state().is_rebalancing {
            continue;
        }
        match automatically(instance).await {
            Ok(()) => instance.succeed(Source::Commit),
            Err(error) if matches!(to_api_error(&error).code, 401 | FORBIDDEN) => {
                instance.back_off(Source::Commit, error).await;
            }
            // The next commit makes up for it.
            Err(error) => tracing::debug!("REST consumer: {}", error_chain(&error)),
        }
    }
}

/// Sends one commit. The caller holds `committing`.
async fn send(instance: &Instance, offsets: Offsets, ids: BTreeMap<Str, Uuid>) -> Result<()> {
    if offsets.is_empty() {
        return Ok(());
    }
    let member = instance.state().member.as_ref().map(GroupMember::identity);
    let group = instance.group.clone();
    let commit = move |link: &mut Connection| {
        commit_at(link, &group, member, &offsets, &ids).map(|()| offsets)
    };
    let offsets = instance.call_coordinator(Work::Commit, commit).await.map_err(|error| {
        // Kafka counts these as retriable.
        match error_code(&error) {
            Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
                Refusal::error(PARTITION_UNKNOWN, error_chain(&error))
            }
            Some(ErrorCode::UNKNOWN_TOPIC_ID) => {
                let why = "the topic that the records came from has been deleted";
                Refusal::error(PARTITION_UNKNOWN, format!("{}; {why}", error_chain(&error)))
            }
            _ => error,
        }
    })?;
    let mut state = instance.state();
    state.last_commit = Instant::now();
    offsets.iter().for_each(|(partition, one)| state.cursors.set_committed(partition, one.offset));
    Ok(())
}

fn plain(offset: i64) -> Committed {
    Committed { offset, metadata: Str::EMPTY }
}

/// Whether the group has refused the sender as no member of its current generation.
fn is_stale(error: &Error) -> bool {
    matches!(
        error_code(error),
        Some(
            ErrorCode::REBALANCE_IN_PROGRESS
                | ErrorCode::ILLEGAL_GENERATION
                | ErrorCode::UNKNOWN_MEMBER_ID
        )
    )
}

fn explain(error: Error) -> Error {
    if !is_stale(&error) {
        return error;
    }
    let remedy = "only a member of the group's current generation can commit, so the records \
                  will be delivered again; subscribe and poll, or use another group";
    Refusal::error(ILLEGAL_STATE, format!("{}; {remedy}", error_chain(&error)))
}
