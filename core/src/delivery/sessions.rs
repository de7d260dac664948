//! Share sessions: the partitions that a member reads from this node, and the owner of its locks.
//!
//! A session ends when the member closes it or its connection closes. Its records are then released
//! at once.

use super::Deliveries;
use crate::base::ConnId;
use crate::context::{Cap, Context};
use crate::replicas::Replicas;
use crate::share::messages::PartitionKey;
use crate::share::window::Holder;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Mono;
use sordini_wire::primitive::Str;
use std::time::Duration;

/// The session epochs with which a request opens and closes its session.
pub(super) const OPENS: i32 = 0;
pub(super) const CLOSES: i32 = -1;
/// Memory of a session, and of each of its partitions.
const SESSION_BYTES: u64 = 512;
const ENTRY_BYTES: u64 = 128;

/// A group ID and a member ID.
pub(crate) type SessionKey = (Str, Str);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SessionError {
    NotFound,
    Epoch,
    /// `group.share.max.share.sessions` or `max.share.state.bytes` is reached.
    Limit,
}

/// A partition of a session.
#[derive(Clone, Debug, Default)]
pub(super) struct Entry {
    /// False once the member has removed it. It may still hold records there.
    pub is_fetched: bool,
    /// The share partition that it uses, which may have ended.
    pub number: Option<i64>,
    /// The version whose commit shows that the window was not reset before the member came.
    pub ready_at: Option<u64>,
    /// A digest of the last acknowledgements, and whether their result has timed out.
    pub timed_out: (u64, bool),
    /// Until then it acquires nothing here, because the member is to lose the partition.
    pub drained_until: Mono,
}

#[derive(Clone, Debug)]
pub(super) struct Session {
    pub holder: Holder,
    conn: ConnId,
    /// The epoch of its next request.
    epoch: i32,
    pub entries: BTreeMap<PartitionKey, Entry>,
    /// The partition that was served last. The next fetch begins behind it.
    pub served: Option<PartitionKey>,
    /// Its latest request.
    pub request: i64,
    memory: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Sessions {
    all: BTreeMap<SessionKey, Session>,
    by_conn: BTreeSet<(ConnId, SessionKey)>,
}

impl Sessions {
    pub fn len(&self) -> usize {
        self.all.len()
    }

    pub fn get_mut(&mut self, key: &SessionKey) -> Option<&mut Session> {
        self.all.get_mut(key)
    }

    /// The sessions that end with a connection.
    pub fn on(&self, conn: ConnId) -> impl Iterator<Item = &SessionKey> {
        let from = self.by_conn.range((conn, SessionKey::default())..);
        from.take_while(move |(other, _)| *other == conn).map(|(_, key)| key)
    }

    /// The number of each share partition that a session uses, with that session.
    pub fn uses(&self) -> impl Iterator<Item = (i64, Holder)> {
        self.all.values().flat_map(|session| {
            session.entries.values().filter_map(|entry| Some((entry.number?, session.holder)))
        })
    }

    /// Recomputes the index, and returns the memory that the sessions are charged.
    pub fn invariants(&self) -> u64 {
        let by_conn = self.all.iter().map(|(key, session)| (session.conn, key.clone()));
        assert_eq!(self.by_conn, by_conn.collect::<BTreeSet<_>>(), "share sessions by connection");
        self.all.values().map(|session| session.memory).sum()
    }
}

impl Deliveries {
    /// Opens or continues the session of a request. Returns its key, which pins no request.
    pub(super) fn use_session(
        &mut self,
        cx: &mut Context<'_, '_>,
        (key, conn): (&SessionKey, ConnId),
        epoch: i32,
    ) -> Result<SessionKey, SessionError> {
        let Sessions { all, by_conn } = &mut self.sessions;
        let key = match all.get_key_value(key) {
            Some((known, _)) => known.clone(),
            None if epoch != OPENS => return Err(SessionError::NotFound),
            None if all.len() >= cx.local.config.groups.share.sessions_max => {
                return Err(SessionError::Limit);
            }
            None => {
                let key = (key.0.detached(), key.1.detached());
                let session = Session {
                    holder: Holder(self.common.next_number(cx.rng)),
                    conn,
                    epoch,
                    entries: BTreeMap::new(),
                    served: None,
                    request: 0,
                    memory: 0,
                };
                all.insert(key.clone(), session);
                by_conn.insert((conn, key.clone()));
                key
            }
        };
        let session = all.get_mut(&key).expect("just seen");
        match epoch {
            // The member keeps its locks, as in Kafka.
            OPENS => session.entries.values_mut().for_each(|entry| entry.is_fetched = false),
            CLOSES => {}
            _ if epoch != session.epoch => return Err(SessionError::Epoch),
            _ => {}
        }
        session.epoch = epoch.checked_add(1).unwrap_or(1);
        if session.conn != conn {
            by_conn.remove(&(std::mem::replace(&mut session.conn, conn), key.clone()));
            by_conn.insert((conn, key.clone()));
        }
        Ok(key)
    }

    /// Adds and removes partitions. A session that outgrows the cap is closed.
    pub(super) fn update_session(
        &mut self,
        replicas: &Replicas,
        cx: &mut Context<'_, '_>,
        key: &SessionKey,
        added: &[PartitionKey],
        forgotten: &[PartitionKey],
    ) -> Result<(), SessionError> {
        let session = self.sessions.get_mut(key).expect("the request has just used it");
        for partition in added {
            let entry = session.entries.entry(*partition).or_default();
            if !std::mem::replace(&mut entry.is_fetched, true) {
                (entry.ready_at, entry.drained_until) = (None, Mono::default());
            }
        }
        for partition in forgotten {
            let Some(entry) = session.entries.get_mut(partition) else { continue };
            entry.is_fetched = false;
            if entry.number.is_none_or(|number| !self.shares.contains_key(&number)) {
                session.entries.remove(partition);
            }
        }
        let entries = ENTRY_BYTES * session.entries.len() as u64;
        let bytes = SESSION_BYTES + key.0.len() as u64 + entries;
        let has_grown = bytes > session.memory;
        self.common.charge(&mut session.memory, bytes);
        let is_capped = has_grown && self.common.memory > cx.local.config.caps.share_bytes;
        self.common.cap_warning.report(cx.turn, Cap::Shares, is_capped);
        if is_capped {
            self.close_session(replicas, cx, key);
            return Err(SessionError::Limit);
        }
        Ok(())
    }

    /// A connection is throttled for so much longer. It cannot acknowledge meanwhile, so that time
    /// does not count against its locks.
    pub fn extend_locks(&mut self, conn: ConnId, by: Duration) {
        for session in self.sessions.on(conn).map(|key| &self.sessions.all[key]) {
            for number in session.entries.values().filter_map(|entry| entry.number) {
                let Some(partition) = self.shares.get_mut(&number) else { continue };
                partition.window.extend_locks(session.holder, by);
            }
        }
    }

    /// Ends a session, and releases its records.
    pub(super) fn close_session(
        &mut self,
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        key: &SessionKey,
    ) {
        let Some(mut session) = self.sessions.all.remove(key) else { return };
        self.sessions.by_conn.remove(&(session.conn, key.clone()));
        self.common.charge(&mut session.memory, 0);
        self.woken_requests.insert(session.request);
        let config = cx.local.config.groups.share.of(&replicas.metadata, &key.0);
        for number in session.entries.values().filter_map(|entry| entry.number) {
            let Some(partition) = self.shares.get_mut(&number) else { continue };
            partition.sessions -= 1;
            let rules = partition.rules(replicas, &config, cx.turn.now);
            partition.window.release(session.holder, rules, &mut self.common.counts);
            partition.note_release(rules);
            self.woken.insert(number);
        }
    }
}
