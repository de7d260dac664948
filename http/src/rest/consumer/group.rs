//! Keeps a subscribed instance in its group, whether or not it is polled.

use super::instance::Instance;
use super::join::join;
use super::nodes::{RESPONSE_TIMEOUT, Work, may_pass, retry};
use super::subscription::Wanted;
use super::topology::{Topology, USUAL_AGE};
use super::troubles::Source;
use super::{commit, heartbeats};
use anyhow::Result;
use sordini_client::consumer::{Assignment, GroupMember, MemberState};
use sordini_client::{Cluster, Str, check_code, error_chain};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The heartbeat interval, unless the session timeout demands a shorter one.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
/// How long a rebalance waits for an instance, for example because its node has died.
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(10);
/// How often the subscription is checked although no topic has changed, since ACLs may have.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);

/// Takes part in one generation after another, from the first poll on.
pub async fn run(instance: &Instance, wanted: Wanted) {
    instance.until(|state| state.has_polled).await;
    let session = instance.settings.session;
    let member = GroupMember::new(instance.group.clone(), BTreeSet::new(), Duration::ZERO)
        .with_session_timeout_ms(session.as_millis() as i32)
        .with_rebalance_timeout_ms(session.min(REBALANCE_TIMEOUT).as_millis() as i32);
    let mut membership = Membership { instance, wanted, member, assigned_as: None };
    loop {
        let done = membership.generation().await;
        match membership.member.state(done) {
            Ok(MemberState::Stable) => {}
            Ok(MemberState::MustRejoin) => instance.succeed(Source::Group),
            Err(error) => instance.back_off(Source::Group, error).await,
        }
    }
}

/// Leaves the group, so that it need not wait for the session timeout.
pub async fn leave(instance: &Instance, member: GroupMember) {
    let attempt = || {
        let request = member.leave_request();
        instance.call_coordinator(Work::Heartbeat, move |link| {
            check_code(link.call(&request)?.error_code, None, || "leave the group".into())
        })
    };
    if let Err(error) = retry(RESPONSE_TIMEOUT, attempt).await {
        tracing::debug!("REST consumer of {}: {}", instance.group, error_chain(&error));
    }
}

struct Membership<'a> {
    instance: &'a Instance,
    wanted: Wanted,
    member: GroupMember,
    /// The member ID and generation of the last assignment.
    assigned_as: Option<(Str, i32)>,
}

impl Membership<'_> {
    /// Joins, stays until the next rebalance, and gives up the assignment.
    async fn generation(&mut self) -> Result<()> {
        let instance = self.instance;
        let topology = instance.shared.topology(Duration::ZERO).await?;
        let shape = topology.shape;
        let topics = self.wanted.clone().topics(instance, topology.clone()).await?;
        self.member.set_topics(topics.clone());
        if let Some(subscription) = &mut instance.state().subscription {
            subscription.topics.clone_from(&topics);
        }
        let assignment = join(instance, &mut self.member).await?;
        // A topic may have been recreated during the join.
        let topology = instance.shared.topology(Duration::ZERO).await.unwrap_or(topology);
        self.install(assignment, &topology);
        drop(topology); // or each member would keep a copy for its whole generation
        let ended = tokio::select! {
            ended = self.send_heartbeats() => ended,
            ended = self.await_other_topics(shape, &topics) => ended,
        };
        // No poll returns records from here on, so the next owner begins after the last of them.
        instance.update(|state| state.is_rebalancing = true);
        if let Err(error) = retry(RESPONSE_TIMEOUT, || commit::automatically(instance)).await {
            let (group, why) = (&instance.group, error_chain(&error));
            tracing::warn!("a REST consumer of {group} may cause duplicates: {why}");
        }
        ended
    }

    fn install(&mut self, assignment: Assignment, topology: &Topology) {
        let (id, generation) = self.member.identity();
        let before = self.assigned_as.replace((id.clone(), generation));
        let was_exclusive =
            before.is_some_and(|(old_id, old)| old_id == id && generation - old <= 1);
        let reset = self.instance.settings.reset;
        self.instance.succeed(Source::Group);
        self.instance.update(|state| {
            let Some(subscription) = &state.subscription else { return };
            let partitions = assignment.into_iter().flat_map(|(topic, indexes)| {
                indexes.into_iter().map(move |index| (topic.clone(), index))
            });
            let starts =
                partitions.map(|one| (one.clone(), subscription.start(&one, reset, topology)));
            state.cursors.assign(starts, was_exclusive);
            (state.member, state.is_rebalancing) = (Some(self.member.clone()), false);
        });
    }

    /// Ends with the error that ends the generation.
    async fn send_heartbeats(&self) -> Result<()> {
        let (instance, session) = (self.instance, self.instance.settings.session);
        let mut confirmed = Instant::now();
        loop {
            sleep(HEARTBEAT_INTERVAL.min(session / 3).saturating_sub(confirmed.elapsed())).await;
            match heartbeats::send(instance, self.member.heartbeat_request()).await {
                Ok(()) => {
                    confirmed = Instant::now();
                    instance.succeed(Source::Group);
                }
                Err(error) if may_pass(&error) && confirmed.elapsed() < session => {
                    instance.back_off(Source::Group, error).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Ends when topics or partitions have appeared or vanished that call for a rebalance.
    async fn await_other_topics(&self, mut shape: u64, topics: &BTreeSet<Str>) -> Result<()> {
        let mut checked = Instant::now();
        loop {
            sleep(USUAL_AGE).await;
            let Ok(topology) = self.instance.shared.topology(USUAL_AGE).await else { continue };
            if topology.shape == shape && checked.elapsed() < RECHECK_INTERVAL {
                continue;
            }
            let (nodes, new_shape) = (&self.instance.shared.nodes, topology.shape);
            let has_changed = async {
                let now = self.wanted.clone().topics(self.instance, topology).await?;
                let (member, caller) = (self.member.clone(), self.instance.caller());
                let check = move |cluster: &mut Cluster| member.is_outdated(cluster);
                Ok(now != *topics || nodes.call(caller, nodes.local(), Work::Topics, check).await?)
            };
            match has_changed.await {
                Ok(true) => return Ok(()),
                Ok(false) => (shape, checked) = (new_shape, Instant::now()),
                Err(error) if may_pass(&error) => {
                    self.instance.back_off(Source::Group, error).await
                }
                Err(error) => return Err(error),
            }
        }
    }
}
