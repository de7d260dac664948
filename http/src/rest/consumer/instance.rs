//! A consumer instance: the state that its requests and its background task share.

use super::Shared;
use super::cursors::Cursors;
use super::nodes::{BACKOFF, RESPONSE_TIMEOUT, Work, is_transient};
use super::settings::Settings;
use super::subscription::Subscription;
use super::troubles::{Source, Troubles};
use crate::caller::Caller;
use crate::rest::lock;
use anyhow::{Error, Result};
use sordini_client::consumer::GroupMember;
use sordini_client::{AuthenticationFailed, Cluster, Connection, Str, error_chain};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

/// The pause of background work after an error that needs somebody's help, such as an ACL.
const REFUSED_BACKOFF: Duration = Duration::from_secs(1);
/// The pause after a failed login, unless a request ends it.
const LOGIN_BACKOFF_MAX: Duration = Duration::from_secs(30);

/// An instance. Between requests it holds no records, no thread and no connection.
pub struct Instance {
    pub shared: Arc<Shared>,
    pub group: Str,
    pub name: String,
    /// The user who created it; `None` for the operator.
    owner: Option<String>,
    pub settings: Settings,
    /// Held by each request that changes the instance, except polls.
    pub changing: Arc<tokio::sync::Mutex<()>>,
    /// Held during a commit, so that an older one cannot overtake it.
    pub committing: tokio::sync::Mutex<()>,
    state: Mutex<State>,
    changes: watch::Sender<()>,
}

/// What changes during an instance's life.
pub struct State {
    /// The owner's latest credentials.
    caller: Caller,
    /// The start of the last request.
    pub used: Instant,
    pub is_closed: bool,
    pub subscription: Option<Subscription>,
    /// Whether it was polled since it subscribed. It joins its group only then, as in Confluent.
    pub has_polled: bool,
    /// Its member ID, with the generation that `cursors` belong to.
    pub member: Option<GroupMember>,
    /// Whether the assignment is revoked. No position advances meanwhile.
    pub is_rebalancing: bool,
    pub cursors: Cursors,
    /// Counts polls, so that each partition gets its turn to be first.
    pub rotation: usize,
    pub last_commit: Instant,
    pub troubles: Troubles,
    /// The background task, while there is a subscription or an assignment.
    pub task: Option<JoinHandle<()>>,
    /// The node ID of the coordinator, unless the last call to it has failed.
    pub coordinator: Option<i32>,
}

impl Instance {
    /// An instance without partitions.
    pub fn new(
        shared: Arc<Shared>,
        (group, name): (&str, &str),
        settings: Settings,
        caller: Caller,
    ) -> Instance {
        let (owner, now) = (caller.name().map(str::to_owned), Instant::now());
        let state = State {
            caller,
            used: now,
            is_closed: false,
            subscription: None,
            has_polled: false,
            member: None,
            is_rebalancing: false,
            cursors: Cursors::default(),
            rotation: 0,
            last_commit: now,
            troubles: Troubles::default(),
            task: None,
            coordinator: None,
        };
        Instance {
            shared,
            group: group.into(),
            name: name.to_owned(),
            owner,
            settings,
            changing: Arc::default(),
            committing: tokio::sync::Mutex::default(),
            state: Mutex::new(state),
            changes: watch::Sender::default(),
        }
    }

    /// Whether `caller`, who is no guest, may use it. If so, this counts as a use.
    pub fn admit(&self, caller: &Caller) -> bool {
        let is_owner = caller.name() == self.owner.as_deref();
        if !is_owner && caller.name().is_some() {
            return false;
        }
        let mut state = self.state();
        state.used = Instant::now();
        if is_owner {
            state.caller = caller.clone();
            state.troubles.forget_logins();
        }
        true
    }

    /// The identity in which it acts, whoever has sent the request.
    pub fn caller(&self) -> Caller {
        self.state().caller.clone()
    }

    /// The state, for reading and for changes that nobody waits for.
    pub fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Changes the state, and wakes those who wait for a change.
    pub fn update<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let result = change(&mut self.state());
        self.changes.send_replace(());
        result
    }

    /// Tells of the updates from now on.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Waits until the state satisfies a condition.
    pub async fn until(&self, holds: impl Fn(&State) -> bool) {
        let mut changes = self.changes();
        while !holds(&self.state()) {
            let _ = changes.changed().await; // the sender is ours
        }
    }

    /// Records a success.
    pub fn succeed(&self, source: Source) {
        self.state().troubles.retain(|other| other != source);
    }

    /// Records a failure of background work, and pauses before the next attempt.
    pub async fn back_off(&self, source: Source, error: Error) {
        if self.state().troubles.fail(source, &error, Instant::now()) {
            tracing::debug!("REST consumer of {}: {}", self.group, error_chain(&error));
            self.changes.send_replace(());
        }
        sleep(if is_transient(&error) { BACKOFF } else { REFUSED_BACKOFF }).await;
        // Failed logins are slow, and only a request can bring a new token.
        let until = Instant::now() + LOGIN_BACKOFF_MAX;
        while error.is::<AuthenticationFailed>()
            && self.state().used.elapsed() > RESPONSE_TIMEOUT
            && Instant::now() < until
        {
            sleep(BACKOFF).await;
        }
    }

    /// Looks up the node ID of the group's coordinator.
    pub async fn find_coordinator(&self) -> Result<i32> {
        let (nodes, group) = (&self.shared.nodes, self.group.clone());
        let find = move |cluster: &mut Cluster| cluster.coordinator(&group);
        let node = nodes.call(self.caller(), nodes.local(), Work::Lookup, find).await?;
        self.state().coordinator = Some(node);
        Ok(node)
    }

    /// Calls the group's coordinator once. After an error, the next call looks it up again.
    pub async fn call_coordinator<T: Send + 'static>(
        &self,
        work: Work,
        job: impl FnOnce(&mut Connection) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let known = self.state().coordinator;
        let node = match known {
            Some(node) => node,
            None => self.find_coordinator().await?,
        };
        let job = move |cluster: &mut Cluster| job(cluster.broker(node)?);
        let done = self.shared.nodes.call(self.caller(), node, work, job).await;
        done.inspect_err(|_| self.state().coordinator = None)
    }
}
