//! The routes through which a test runner explores a test, and the faults that a new broker gets.

use super::{
    Brokers, Entry, HandlerResult, TestApiError, bad_request, blocking, json_response, read,
};
use anyhow::{Context, anyhow, bail};
use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::routing::{delete, post};
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_broker::testing::{Exploration, Outcome, parse_faults};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The most explorations at a time.
const EXPLORATIONS_MAX: usize = 200;
/// An exploration that has not been used for this long is deleted, since its runner is gone.
const IDLE_MAX: Duration = Duration::from_secs(3600);

pub(super) fn routes() -> Router<Brokers> {
    Router::new()
        .route("/v1/explorations", post(create))
        .route("/v1/explorations/{id}", delete(remove))
        .route("/v1/explorations/{id}/results", post(result))
        .route("/v1/brokers/{name}/exploration", post(join).delete(leave))
}

type Shared = Arc<Mutex<Exploration>>;

/// The explorations of a process.
#[derive(Default)]
pub(super) struct Explorations(Mutex<Table>);

#[derive(Default)]
struct Table {
    /// By ID, each with the time of its last use.
    all: BTreeMap<String, (Shared, Instant)>,
    created: u64,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Explorations {
    fn table(&self, now: Instant) -> MutexGuard<'_, Table> {
        let mut table = lock(&self.0);
        table.all.retain(|_, (_, used)| now.duration_since(*used) < IDLE_MAX);
        table
    }

    fn add(&self, exploration: Exploration, now: Instant) -> Result<String, TestApiError> {
        let mut table = self.table(now);
        if table.all.len() >= EXPLORATIONS_MAX {
            let why = format!("there are {EXPLORATIONS_MAX} explorations already; delete some");
            return Err(TestApiError(StatusCode::TOO_MANY_REQUESTS, why));
        }
        table.created += 1;
        let id = table.created.to_string();
        table.all.insert(id.clone(), (Arc::new(Mutex::new(exploration)), now));
        Ok(id)
    }

    fn find(&self, id: &str, now: Instant) -> Result<Shared, TestApiError> {
        let mut table = self.table(now);
        let (exploration, used) = table.all.get_mut(id).ok_or_else(|| unknown(id))?;
        *used = now;
        Ok(exploration.clone())
    }
}

impl Brokers {
    fn exploration_of(&self, entry: &Entry) -> Result<Option<Shared>, TestApiError> {
        let id = entry.spec.exploration.as_ref();
        id.map(|id| self.0.explorations.find(id, Instant::now())).transpose()
    }

    /// Gives a new broker the faults of its faults file, and of its exploration's current run.
    pub(super) async fn inject_faults(&self, entry: Entry) -> Result<Entry, TestApiError> {
        let exploration = self.exploration_of(&entry);
        let inject = move || {
            for fault in parse_faults(entry.spec.faults.as_deref().unwrap_or_default())? {
                entry.broker.faults().inject(fault)?;
            }
            if let Some(exploration) = exploration.map_err(|error| anyhow!(error.1))? {
                lock(&exploration).attach(entry.broker.clone())?;
            }
            Ok(entry)
        };
        blocking(inject).await
    }

    /// Lets a broker's exploration take its report, before the broker stops.
    pub(super) async fn keep_report(&self, name: &str) {
        let Ok(entry) = self.find(name) else { return };
        let Ok(Some(exploration)) = self.exploration_of(&entry) else { return };
        let keep = move || lock(&exploration).keep_report(&entry.broker);
        let _ = tokio::task::spawn_blocking(keep).await;
    }
}

fn unknown(id: &str) -> TestApiError {
    let why = format!("unknown exploration {id}; it was deleted, or unused for an hour");
    TestApiError(StatusCode::NOT_FOUND, why)
}

/// The body of a request to create an exploration.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ExplorationSpec {
    seeds: Option<u64>,
    first: Option<u64>,
    seed: Option<u64>,
    faults: Option<String>,
    name: Option<String>,
    shrink: Option<bool>,
    keep_going: Option<bool>,
    transient_only: Option<bool>,
}

impl ExplorationSpec {
    fn build(self) -> anyhow::Result<Exploration> {
        let mut exploration = match (self.seeds, self.first, self.seed, &self.faults) {
            (Some(0), ..) => bail!("seeds must be at least 1"),
            (Some(seeds), first, None, None) => {
                let first = first.unwrap_or(1);
                let last = first.checked_add(seeds - 1).context("first + seeds is too large")?;
                Exploration::seeds(first..=last)?
            }
            (None, None, Some(seed), None) => Exploration::seeds(seed..=seed)?,
            (None, None, None, Some(text)) => Exploration::replay(text)?,
            _ => bail!("give exactly one of seeds (optionally with first), seed and faults"),
        };
        if let Some(shrinks) = self.shrink {
            exploration = exploration.shrink(shrinks);
        }
        exploration = exploration
            .keep_going(self.keep_going.unwrap_or(false))
            .transient_only(self.transient_only.unwrap_or(false));
        Ok(self.name.into_iter().fold(exploration, Exploration::name))
    }
}

async fn create(State(brokers): State<Brokers>, body: Bytes) -> HandlerResult {
    let spec: ExplorationSpec = read(&body)?;
    let exploration = spec.build().map_err(|e| bad_request(sordini_client::error_chain(&e)))?;
    let progress = exploration.progress();
    let id = brokers.0.explorations.add(exploration, Instant::now())?;
    let url = format!("http://{}/v1/explorations/{id}", brokers.0.address);
    Ok(json_response(StatusCode::CREATED, &json!({ "id": id, "url": url, "progress": progress })))
}

async fn remove(State(brokers): State<Brokers>, Path(id): Path<String>) -> HandlerResult {
    let removed = brokers.0.explorations.table(Instant::now()).all.remove(&id);
    removed.map(|_| StatusCode::NO_CONTENT.into_response()).ok_or_else(|| unknown(&id))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Joining {
    id: String,
}

impl Brokers {
    /// Changes the exploration that a broker belongs to, also across a reset.
    fn with_exploration<T>(
        &self,
        name: &str,
        change: impl FnOnce(&mut Option<String>) -> T,
    ) -> Option<T> {
        self.inner().brokers.get_mut(name).map(|entry| change(&mut entry.spec.exploration))
    }
}

/// Gives a running broker the faults of an exploration's current run.
async fn join(
    State(brokers): State<Brokers>,
    Path(name): Path<String>,
    body: Bytes,
) -> HandlerResult {
    let Joining { id } = read(&body)?;
    let exploration = brokers.0.explorations.find(&id, Instant::now())?;
    let broker = brokers.find(&name)?.broker;
    let claim = |current: &mut Option<String>| {
        let other = current.clone();
        current.get_or_insert(id);
        other
    };
    if let Some(other) = brokers.with_exploration(&name, claim).flatten() {
        let why = format!(
            "broker {name} is in a run of exploration {other}; tests that share a broker must be \
             explored one after another"
        );
        return Err(TestApiError(StatusCode::CONFLICT, why));
    }
    let joined = blocking(move || lock(&exploration).join(broker)).await;
    joined.inspect_err(|_| _ = brokers.with_exploration(&name, Option::take))?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Ends the run on a broker that stays.
async fn leave(State(brokers): State<Brokers>, Path(name): Path<String>) -> HandlerResult {
    let entry = brokers.find(&name)?;
    let exploration = brokers.exploration_of(&entry);
    let left = blocking(move || match exploration {
        Ok(Some(exploration)) => lock(&exploration).leave(&entry.broker),
        Ok(None) => Ok(()),
        // The exploration is gone, but its faults are not.
        Err(_) => entry.broker.leave_run(|| ()),
    });
    let left = left.await;
    brokers.with_exploration(&name, Option::take);
    left.map(|()| StatusCode::NO_CONTENT.into_response())
}

/// The result of one run of a test.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RunResult {
    passed: bool,
    message: Option<String>,
    location: Option<String>,
}

async fn result(
    State(brokers): State<Brokers>,
    Path(id): Path<String>,
    body: Bytes,
) -> HandlerResult {
    let RunResult { passed, message, location } = read(&body)?;
    let exploration = brokers.0.explorations.find(&id, Instant::now())?;
    let result = if passed { Ok(()) } else { Err(message.unwrap_or_default()) };
    let next = blocking(move || Ok(finish_run(&mut lock(&exploration), result, location))).await?;
    Ok(json_response(StatusCode::OK, &next))
}

fn finish_run(
    exploration: &mut Exploration,
    result: Result<(), String>,
    location: Option<String>,
) -> Value {
    let Some(outcome) = exploration.finish_run_at(result, location) else {
        let (progress, tolerated) = (exploration.progress(), exploration.tolerated());
        return json!({ "done": false, "progress": progress, "tolerated": tolerated });
    };
    let mut shown = show(outcome);
    shown["done"] = json!(true);
    shown["passed"] = json!(outcome.passed());
    shown["failures"] = outcome.failures.iter().map(show).collect();
    shown
}

fn show(outcome: &Outcome) -> Value {
    let mut shown = json!(outcome);
    shown["text"] = json!(outcome.to_string());
    shown["faults_file"] = json!(outcome.faults_file());
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explorations_are_limited_in_number_and_expire_when_unused() {
        let (explorations, start) = (Explorations::default(), Instant::now());
        let add = |now| explorations.add(Exploration::seeds(1..=1).unwrap(), now).map_err(|e| e.0);
        let ids: Vec<String> = (0..EXPLORATIONS_MAX).map(|_| add(start).unwrap()).collect();
        assert_eq!(add(start), Err(StatusCode::TOO_MANY_REQUESTS));

        assert!(explorations.find(&ids[0], start + IDLE_MAX / 2).is_ok());
        assert!(add(start + IDLE_MAX).is_ok());
        assert!(explorations.find(&ids[0], start + IDLE_MAX).is_ok());
        assert!(explorations.find(&ids[1], start + IDLE_MAX).is_err());
    }
}
