//! Wherever records go, the same users can read them.

use super::{NAME, Operator};
use crate::failure::Failure;
use crate::mirroring::history::{PLACES, TABLE};
use crate::mirroring::{Pair, Side, acls};
use sordini_core::base::mirror::{Phase, Severity};
use sordini_core::metadata::Metadata;
use sordini_log::{Epoch, LogId};

/// For each node of the target, its life and the epoch in which it is the controller.
type Controllers = Vec<(u32, Option<Epoch>)>;

/// The newest metadata of a cluster.
fn metadata(pair: &Pair, side: Side) -> &Metadata {
    let world = pair.old.as_ref().filter(|_| side == Side::Old).unwrap_or(&pair.new);
    let all = world.nodes.iter().map(|node| node.shard.node().metadata());
    all.max_by_key(|metadata| metadata.end()).expect("it has a node")
}

/// Whether each copy has the readers that its source has.
fn are_rights_copied(pair: &Pair) -> bool {
    let metadata = metadata(pair, Side::New);
    let own = Vec::from_iter(metadata.acls().iter());
    let is_copy =
        |name| metadata.mirror_topic(name).is_some_and(|(_, entry)| entry.phase.is_copy());
    let is_equal = |name| acls::readers(&own, name) == acls::readers(&pair.kafka.acls, name);
    PLACES.into_iter().all(|(name, _)| !is_copy(name) || is_equal(name))
}

/// Whether each topic with saved records has the readers of their origin.
fn are_saved_records_protected(pair: &Pair) -> bool {
    let metadata = metadata(pair, Side::Old);
    let own = Vec::from_iter(metadata.acls().iter());
    metadata.topics().all(|topic| {
        let origin = topic.name.strip_suffix(".diverged");
        origin.is_none_or(|origin| acls::readers(&own, origin) == acls::readers(&own, &topic.name))
    })
}

impl Operator<'_> {
    /// Kafka's ACLs change before and during a cut-over in two stages, and the copies must follow.
    pub(super) async fn change_rights(&mut self) -> Result<(), Failure> {
        // A stale broker keeps its ACLs, which have no version to compare.
        if self.story.kafka.release() == "event_hubs" || self.story.stale_broker {
            return Ok(());
        }
        for stage in [TABLE.0, ""] {
            self.client.with(|pair| pair.kafka.acls = acls::draw(&mut pair.chance));
            self.wait("the source's ACLs", |client, _| are_rights_copied(&client.pair())).await?;
            let line = format!("mirror stop {NAME} {stage} --force --yes");
            self.client.run_until(self.side, &line, |exit| exit.code != 1).await?;
        }
        Ok(())
    }

    pub(super) fn controllers(&self) -> Controllers {
        self.client.with(|pair| {
            Vec::from_iter(pair.new.nodes.iter().map(|node| {
                let log = node.shard.node().partitions().get(&LogId::METADATA);
                (node.life, log.and_then(|log| log.leads()))
            }))
        })
    }

    /// A fence locks no reader out without a warning. Only the controller that set it knows.
    pub(super) async fn check_readers(&mut self, before: Controllers) -> Result<(), Failure> {
        if !self.story.kafka.allows_everyone {
            return Ok(());
        }
        let status = self.look("the warnings of the cut-over").await?;
        for topic in status.topics.iter().filter(|topic| topic.phase == Phase::Stopped) {
            let (name, mut notes) = (&topic.topic, status.not_copied.iter());
            let is_told = notes.any(|one| one.name == *name && one.severity == Severity::Warning);
            let locks_out = self.client.pair().kafka.locks_out(name);
            if locks_out && !is_told && self.controllers() == before {
                let what = format!("the fence of {name} locks its readers out without a warning");
                return Err(Failure::new("mirror_live", what));
            }
        }
        Ok(())
    }

    /// Gives each of them an ACL. False if the old cluster has no authorizer.
    pub(super) async fn protect_old_topics(&self) -> Result<bool, Failure> {
        if self.client.pair().scenario(Side::Old).is_none_or(|old| old.broker.authorizer.is_none())
        {
            return Ok(false);
        }
        for (topic, _) in PLACES {
            let line = format!("acl add {} read --topic {topic}", acls::GUESTS[0]);
            self.client.run_until(Side::Old, &line, |exit| exit.code == 0).await?;
        }
        Ok(true)
    }

    pub(super) async fn check_saved_rights(&mut self) -> Result<(), Failure> {
        let awaited = "the ACLs of the saved records";
        self.wait(awaited, |client, _| are_saved_records_protected(&client.pair())).await.map(drop)
    }
}
