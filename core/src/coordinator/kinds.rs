//! The list of coordinator kinds, and the events that the node passes to each of them.
//!
//! The node never names a kind for these events, so a new kind changes nothing in it.

use super::{Coordinators, groups, transactions};
use crate::base::ConnId;
use crate::context::Context;
use crate::controller::Controller;
use crate::metadata::internal::{INTERNAL_TOPICS, InternalTopic};
use crate::replicas::Replicas;
use crate::seam::DiskResult;
use sordini_log::{LogId, Mono, Wall};
use sordini_wire::primitive::Str;

/// Events reach the kinds in this order, which traces depend on. It is that of their topics.
pub(super) const KINDS: &[Kind] = &[groups::KIND, transactions::KIND];

// FindCoordinator must not send clients to a topic that no coordinator loads.
const _: () = {
    let (mut topic, mut kind) = (0, 0);
    while topic < INTERNAL_TOPICS.len() {
        if let Some(keys) = INTERNAL_TOPICS[topic].keys {
            assert!(kind < KINDS.len(), "an internal topic has keys, but no entry in KINDS");
            let listed = KINDS[kind].topic.keys.expect("a coordinator's topic has keys");
            assert!(listed.key_type == keys.key_type, "KINDS is not in the order of the topics");
            kind += 1;
        }
        topic += 1;
    }
    assert!(kind == KINDS.len(), "a coordinator's topic is missing from INTERNAL_TOPICS");
};

type Hook = fn(&mut Coordinators, &mut Controller, &mut Replicas, &mut Context<'_, '_>);

type HookWith<T> = fn(&mut Coordinators, &mut Controller, &mut Replicas, &mut Context<'_, '_>, T);

/// `None` after a metadata snapshot, which does not say which topics were deleted.
type TopicsHook = fn(&mut Coordinators, &mut Replicas, &mut Context<'_, '_>, Option<&[Str]>);

/// One kind of coordinator. Each hook is documented at the method of the same name below. None
/// has a default, so that a new kind must decide about every event.
pub(super) struct Kind {
    pub topic: &'static InternalTopic,
    pub start: Hook,
    pub follow_leaderships: Hook,
    pub on_read: HookWith<LoadRead>,
    pub tick: Hook,
    pub flush: Hook,
    pub drain: Hook,
    pub age: HookWith<(Mono, Wall)>,
    pub on_topics_deleted: TopicsHook,
    pub connection_closed: fn(&mut Coordinators, ConnId),
    pub deadline: fn(&Coordinators) -> Option<Mono>,
    pub memory: fn(&Coordinators) -> u64,
}

/// A completed disk read for the load of one coordinator.
pub(crate) struct LoadRead {
    /// The partition of the internal topic.
    pub index: i32,
    pub log: LogId,
    pub result: DiskResult,
}

impl Coordinators {
    /// The node begins to serve clients: loads the coordinators of the partitions that it leads.
    pub(crate) fn start(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
    ) {
        for kind in KINDS {
            (kind.start)(self, controller, replicas, cx);
        }
    }

    /// Starts and stops coordinators so that they match the partitions that this node leads.
    pub(crate) fn follow_leaderships(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
    ) {
        for kind in KINDS {
            (kind.follow_leaderships)(self, controller, replicas, cx);
        }
    }

    /// Continues the load that submitted a read of `topic`.
    pub(crate) fn on_read(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        topic: &str,
        read: LoadRead,
    ) {
        let kind = KINDS.iter().find(|kind| kind.topic.name == topic).expect("a kind submitted it");
        (kind.on_read)(self, controller, replicas, cx, read);
    }

    /// Runs the timers that are due, and continues loads.
    pub(crate) fn tick(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
    ) {
        for kind in KINDS {
            (kind.tick)(self, controller, replicas, cx);
        }
    }

    /// End of a turn. Messages are delivered last, because flushing a kind can queue some.
    pub(crate) fn flush(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
    ) {
        for kind in KINDS {
            (kind.flush)(self, controller, replicas, cx);
        }
        self.deliver_messages(controller, replicas, cx);
    }

    /// The node shuts down: completes the requests that would otherwise wait indefinitely.
    pub(crate) fn drain(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
    ) {
        for kind in KINDS {
            (kind.drain)(self, controller, replicas, cx);
        }
    }

    /// For tests: expires what would be due at these later times.
    pub(crate) fn age(
        &mut self,
        controller: &mut Controller,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        until: Mono,
        wall: Wall,
    ) {
        for kind in KINDS {
            (kind.age)(self, controller, replicas, cx, (until, wall));
        }
    }

    /// Drops the state that refers to deleted topics.
    pub(crate) fn on_topics_deleted(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        names: Option<&[Str]>,
    ) {
        for kind in KINDS {
            (kind.on_topics_deleted)(self, replicas, cx, names);
        }
    }

    /// A client's connection has closed.
    pub(crate) fn connection_closed(&mut self, conn: ConnId) {
        self.awaited_offsets.forget(conn);
        for kind in KINDS {
            (kind.connection_closed)(self, conn);
        }
    }

    /// When a coordinator, or a delayed message, is due next.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        let kinds = KINDS.iter().filter_map(|kind| (kind.deadline)(self));
        kinds.chain(self.messages.deadline()).min()
    }

    /// The bytes that all coordinators count towards their caps.
    pub(super) fn memory(&self) -> u64 {
        KINDS.iter().map(|kind| (kind.memory)(self)).sum()
    }
}
