//! The credentials for sources. The metadata have only their IDs, so each node gets them from
//! another one, and has the adapter store them.

use super::port::Port;
use crate::base::mirror::messages::MirrorMessage;
use crate::context::Context;
use crate::metadata::MetadataRecord;
use crate::metadata::mirrors::MirrorChange;
use crate::peers::Peers;
use crate::peers::frame::Frame;
use crate::replicas::Replicas;
use crate::seam::source::{Credentials, SourceRequest, SourceResult};
use crate::seam::{Fact, Hidden, NodeId};
use bytes::Bytes;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Mono, Offset};

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Keyring {
    all: BTreeMap<u64, Hidden>,
    changes: u64,
    /// What the file has; none before it was read.
    stored: Option<BTreeSet<u64>>,
    /// Whether it could not be read, and has not been replaced since.
    is_unread: bool,
    /// The operation on the file that is in flight, and what it writes.
    operation: Option<(u64, Option<BTreeSet<u64>>)>,
    /// The state of the mirrors and of `all` for which nothing is left to do.
    settled: Option<(Offset, u64)>,
    retry_at: Mono,
    has_warned: bool,
}

impl Keyring {
    pub fn get(&self, id: u64) -> Option<Hidden> {
        self.all.get(&id).cloned()
    }

    /// Rises whenever [`Keyring::get`] may give something new.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// Whether the first read of the file has neither succeeded nor failed yet.
    pub fn is_loading(&self) -> bool {
        self.stored.is_none()
    }

    pub fn has_stored(&self, id: u64) -> bool {
        self.stored.as_ref().is_some_and(|stored| stored.contains(&id))
    }

    pub fn add(&mut self, id: u64, properties: &[u8]) {
        if !self.all.contains_key(&id) {
            self.all.insert(id, Hidden(Bytes::copy_from_slice(properties)));
            (self.changes, self.retry_at) = (self.changes + 1, Mono::default());
        }
    }

    pub fn send(&self, peers: &mut Peers, to: NodeId, id: u64) {
        if let Some(properties) = self.get(id) {
            peers.say(to, &Frame::Credentials { id, properties }, &[]);
        }
    }

    /// Reads the file, asks for what it lacks, and keeps in it what the metadata refer to.
    pub fn advance(&mut self, replicas: &Replicas, cx: &mut Context<'_, '_>, port: &mut Port) {
        if let Some((id, _)) = self.operation {
            let Some(result) = port.take(id) else { return };
            self.on_result(cx, port, result);
        }
        let now = (replicas.metadata.mirrors().changed_at, self.changes);
        if self.settled == Some(now) || !port.is_due(self.retry_at) {
            return;
        }
        let Some(stored) = &self.stored else {
            self.operation = Some((port.submit(SourceRequest::Load), None));
            return;
        };
        let (committed, proposed) = references(replicas);
        self.all.retain(|id, _| committed.contains(id) || proposed.contains(id));
        if !self.all.keys().eq(stored) {
            let one =
                |(id, properties): (&u64, &Hidden)| Credentials::new(*id, properties.0.clone());
            let id = port.submit(SourceRequest::Store(self.all.iter().map(one).collect()));
            self.operation = Some((id, Some(self.all.keys().copied().collect())));
        } else if committed.is_subset(stored) {
            self.settled = proposed.is_empty().then_some(now);
        } else if self.is_unread {
            self.operation = Some((port.submit(SourceRequest::Load), None));
        }
        for id in committed.into_iter().filter(|id| !self.all.contains_key(id)) {
            cx.peers.say_all(&Frame::Mirror(Box::new(MirrorMessage::WantCredentials { id })));
            self.retry_at = port.after_ms(port.timing.retry_ms);
        }
    }

    fn on_result(&mut self, cx: &mut Context<'_, '_>, port: &mut Port, result: SourceResult) {
        let (_, written) = self.operation.take().expect("it has a result");
        let has_failed = matches!(result, SourceResult::Failed(_));
        self.is_unread = has_failed && (self.is_unread || written.is_none());
        match result {
            SourceResult::Loaded(all) => {
                all.iter().for_each(|one| self.add(one.id, &one.properties.0));
                self.stored = Some(all.iter().map(|one| one.id).collect());
            }
            SourceResult::Failed(why) => {
                // An unreadable file is replaced only with what other nodes supply.
                self.stored.get_or_insert_default();
                self.retry_at = port.after_ms(port.timing.keyring_retry_ms);
                if !std::mem::replace(&mut self.has_warned, true) {
                    cx.turn.facts.push(Fact::Warning(format!(
                        "the credentials of mirrors cannot be read or stored: {why}. This node \
                         depends on the others for them"
                    )));
                }
            }
            _ => (self.stored, self.has_warned) = (written, false),
        }
    }
}

/// The credentials that committed and uncommitted records refer to.
fn references(replicas: &Replicas) -> (BTreeSet<u64>, BTreeSet<u64>) {
    let metadata = &replicas.metadata;
    let proposed = metadata.tail().filter_map(|(_, record)| match record {
        MetadataRecord::Mirror { change } => match &**change {
            MirrorChange::Mirror { mirror, .. } => mirror.as_ref()?.credentials,
            _ => None,
        },
        _ => None,
    });
    let committed = metadata.mirrors().mirrors.values().filter_map(|mirror| mirror.credentials);
    (committed.collect(), proposed.collect())
}
