//! From and to groups of the new protocol.

use super::{Classic, Joining, Phase};
use crate::group::consumer::Mover;
use crate::group::consumer::saved::Parts;
use crate::group::timers::Timer;
use crate::group::{Draft, Refusal};
use crate::metadata::Metadata;
use sordini_wire::primitive::{Str, Uuid};
use sordini_wire::record::group::subscription::{
    self, ConsumerProtocolAssignment, ConsumerProtocolSubscription,
};
use sordini_wire::record::group::{
    ClassicMemberMetadata, ClassicProtocol, ConsumerGroupMemberMetadataValue,
};

impl Classic {
    /// An empty group whose generations go on after this one.
    pub fn after(draft: &mut Draft<'_, '_>, generation: i32) -> Classic {
        let since = draft.turn.now.wall.0;
        let protocol_type = Some(Str::of(super::show::CONSUMERS));
        let classic = Classic { generation, since, protocol_type, ..Classic::default() };
        classic.save(draft);
        classic
    }

    /// Its present generation; 0 before the first.
    pub fn generation(&self) -> i32 {
        self.generation
    }

    /// How many members it has.
    pub fn count(&self) -> usize {
        self.members.len()
    }

    /// Its members, as a group of the new protocol has them.
    ///
    /// # Errors
    /// If they are no consumers, or their assignments hold what would be lost.
    pub fn movers(&self, topics: &Metadata) -> Result<Vec<Mover>, &'static str> {
        if !self.is_of_consumers() {
            return Err("the group does not use the consumer embedded protocol");
        }
        let malformed = "the embedded consumer protocol is malformed";
        let mut movers = Vec::with_capacity(self.members.len());
        for (id, member) in &self.members {
            let spoken = member.protocols.iter().find(|p| Some(&p.name) == self.protocol.as_ref());
            let spoken = spoken.or(member.protocols.first()).ok_or(malformed)?;
            let said: ConsumerProtocolSubscription =
                subscription::read(spoken.metadata.clone()).map_err(|_| malformed)?;
            let assignment = match member.assignment.is_empty() {
                true => ConsumerProtocolAssignment::default(),
                false => subscription::read(member.assignment.clone()).map_err(|_| malformed)?,
            };
            if assignment.user_data.is_some_and(|data| !data.is_empty()) {
                // Kafka's tests compare the whole message.
                return Err("an unsupported custom assignor is in use. Please refer to the \
                            documentation or switch to a default assignor before re-attempting \
                            the upgrade");
            }
            let mut parts = Parts::new();
            for assigned in assignment.assigned_partitions {
                let topic = topics.topic(&assigned.topic).map(|topic| Uuid::from(topic.id));
                if let Some(topic) = topic.filter(|_| !assigned.partitions.is_empty()) {
                    parts.entry(topic).or_default().extend(assigned.partitions);
                }
            }
            let mut names = said.topics;
            names.sort_unstable();
            names.dedup();
            let protocol = |protocol: &super::Protocol| ClassicProtocol {
                name: protocol.name.clone(),
                metadata: protocol.metadata.clone(),
                ..Default::default()
            };
            let said = ConsumerGroupMemberMetadataValue {
                instance_id: member.instance.clone(),
                rack_id: said.rack_id,
                client_id: member.client_id.clone(),
                client_host: member.client_host.clone(),
                subscribed_topic_names: names,
                subscribed_topic_regex: Some(Str::EMPTY),
                rebalance_timeout_ms: member.rebalance_ms,
                server_assignor: None,
                classic_member_metadata: Some(ClassicMemberMetadata {
                    session_timeout_ms: member.session_ms,
                    supported_protocols: member.protocols.iter().map(protocol).collect(),
                    ..Default::default()
                }),
                unknown_tags: Default::default(),
            };
            let said = crate::group::consumer::saved::detached(said);
            movers.push(Mover { id: id.clone(), said, parts });
        }
        Ok(movers)
    }

    /// The group is no classic one any more: nobody waits here, and nothing is due.
    pub fn end(&mut self, draft: &mut Draft<'_, '_>, why: Refusal) {
        self.dismiss(&mut draft.turn.answers, why);
        if let Phase::Joining(Joining { until, .. }) = self.phase {
            draft.unset_timer(until, Timer::Join);
        }
        if let Some(at) = self.sync_until.take() {
            draft.unset_timer(at, Timer::Sync);
        }
        for id in self.promised.keys().cloned().collect::<Vec<_>>() {
            self.break_promise(draft, &id);
        }
        for id in self.members.keys().cloned().collect::<Vec<_>>() {
            self.remove(draft, &id);
        }
    }
}
