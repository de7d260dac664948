//! A share session with one leader. It has a connection of its own, and ends with it.

use super::acknowledgements::{Batch, GAP, batch_of, by_topic};
use super::{AcquireMode, PartitionId, ShareConsumerConfig};
use crate::connection::{Disconnected, RequestHandle};
use crate::{Connection, Request, check_code};
use anyhow::{Result, anyhow, ensure};
use sordini_wire::message::share_acknowledge::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use sordini_wire::message::share_fetch::{
    AcknowledgementBatch, ForgottenTopic, ShareFetchRequest, ShareFetchResponse,
};
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, Instant};

/// How long a leader may take to accept a connection, during which the others are not read.
pub const CONNECT_MAX: Duration = Duration::from_secs(5);
/// How long it may take to respond, beyond the wait that a fetch asks for.
pub const RESPONSE_MAX: Duration = Duration::from_secs(30);
/// The session epoch that closes a session. The first request has 0.
const CLOSE: i32 = -1;
/// The first version with acquire modes and renewal.
const MODES_AND_RENEWAL: i16 = 2;

/// What one fetch may acquire.
#[derive(Clone, Copy)]
pub struct Limits {
    pub max_wait: Duration,
    pub records: i32,
    pub config: ShareConsumerConfig,
}

#[derive(Debug)]
pub struct Session {
    /// Tells it from the consumer's other sessions, also from earlier ones with the same leader.
    pub number: u64,
    link: Connection,
    group: Str,
    member: Str,
    /// The epoch of the next request.
    epoch: i32,
    partitions: BTreeSet<PartitionId>,
    /// Acquired offsets without a record, which the next request acknowledges.
    gaps: BTreeMap<PartitionId, Vec<AcknowledgementBatch>>,
    /// The fetch in flight, and when it times out.
    fetch: Option<(RequestHandle, Instant)>,
    paused_until: Instant,
}

impl Session {
    pub fn new(mut link: Connection, (group, member): (Str, Str), number: u64) -> Result<Session> {
        link.set_read_timeout(RESPONSE_MAX)?;
        Ok(Session {
            number,
            link,
            group,
            member,
            epoch: 0,
            partitions: BTreeSet::new(),
            gaps: BTreeMap::new(),
            fetch: None,
            paused_until: Instant::now(),
        })
    }

    pub fn partitions(&self) -> &BTreeSet<PartitionId> {
        &self.partitions
    }

    /// Whether a fetch may be sent.
    pub fn is_ready(&self) -> bool {
        self.fetch.is_none() && self.paused_until <= Instant::now()
    }

    pub fn pause(&mut self, time: Duration) {
        self.paused_until = Instant::now() + time;
    }

    pub fn add_gaps(&mut self, id: PartitionId, gaps: Vec<Range<i64>>) {
        for gap in gaps {
            self.gaps.entry(id).or_default().push(batch_of(gap, GAP));
        }
    }

    /// Sends a fetch, which changes the session's partitions to `wanted`.
    pub fn send_fetch(&mut self, wanted: &BTreeSet<PartitionId>, limits: Limits) -> Result<()> {
        let is_strict = limits.config.acquire_mode == AcquireMode::RecordLimit;
        let version = self.version::<ShareFetchRequest>(is_strict.then_some("a record limit"))?;
        // Naming a partition adds it to the session.
        let mut named: BTreeMap<_, _> =
            self.gaps.extract_if(.., |id, _| wanted.contains(id)).collect();
        for id in wanted.difference(&self.partitions) {
            named.entry(*id).or_default();
        }
        let removed = Vec::from_iter(self.partitions.difference(wanted).copied());
        let forgotten = removed.chunk_by(|a, b| a.0 == b.0).map(|same| ForgottenTopic {
            topic_id: same[0].0,
            partitions: same.iter().map(|id| id.1).collect(),
            ..Default::default()
        });
        let request = ShareFetchRequest {
            group_id: Some(self.group.clone()),
            member_id: Some(self.member.clone()),
            share_session_epoch: self.next_epoch(),
            max_wait_ms: limits.max_wait.as_micros().div_ceil(1000).try_into().unwrap_or(i32::MAX),
            min_bytes: 1,
            max_bytes: limits.config.max_bytes,
            max_records: limits.records,
            batch_size: limits.records,
            share_acquire_mode: i8::from(is_strict),
            topics: by_topic(named),
            forgotten_topics_data: forgotten.collect(),
            ..Default::default()
        };
        self.partitions.clone_from(wanted);
        let handle = self.link.send(&request, version)?;
        self.fetch = Some((handle, Instant::now() + limits.max_wait + RESPONSE_MAX));
        Ok(())
    }

    /// The response to the fetch in flight, if there is one and it arrives within `wait`.
    pub fn receive_fetch(&mut self, wait: Duration) -> Result<Option<ShareFetchResponse>> {
        let Some((handle, timeout)) = self.fetch else { return Ok(None) };
        let left = || timeout.saturating_duration_since(Instant::now());
        let due = Instant::now() + wait.min(left());
        // A signal ends one wait early.
        while !self.link.has_response(due.saturating_duration_since(Instant::now()))? {
            if left().is_zero() {
                let why = format!("no response to ShareFetch from {}", self.link.address());
                return Err(anyhow!(Disconnected).context(why));
            }
            if Instant::now() >= due {
                return Ok(None);
            }
        }
        self.fetch = None;
        let response = self.link.receive::<ShareFetchRequest>(handle)?;
        check_code(response.error_code, response.error_message.as_deref(), || {
            format!("fetch records for the share group {}", self.group)
        })?;
        Ok(Some(response))
    }

    /// No fetch may be in flight.
    pub fn send_acknowledgements(&mut self, batch: &Batch) -> Result<RequestHandle> {
        let is_renew_ack = batch.has_renewal();
        let version = self.version::<ShareAcknowledgeRequest>(is_renew_ack.then_some("renewal"))?;
        let mut all = batch.encode();
        for (id, batches) in &mut all {
            batches.extend(self.gaps.remove(id).unwrap_or_default());
        }
        let epoch = self.next_epoch();
        let request = ShareAcknowledgeRequest { is_renew_ack, ..self.acknowledge(epoch, all) };
        self.link.send(&request, version)
    }

    pub fn receive_acknowledgements(
        &mut self,
        handle: RequestHandle,
    ) -> Result<ShareAcknowledgeResponse> {
        let response = self.link.receive::<ShareAcknowledgeRequest>(handle)?;
        check_code(response.error_code, response.error_message.as_deref(), || {
            format!("acknowledge records for the share group {}", self.group)
        })?;
        Ok(response)
    }

    /// Ends the session, and waits until its records are released. If that fails, closing the
    /// connection releases them.
    pub fn close(mut self) {
        if self.fetch.is_none() && self.link.set_read_timeout(CONNECT_MAX).is_ok() {
            let gaps = std::mem::take(&mut self.gaps);
            let request = self.acknowledge(CLOSE, gaps);
            let _ = self.link.call(&request);
        }
    }

    fn acknowledge(
        &self,
        share_session_epoch: i32,
        batches: BTreeMap<PartitionId, Vec<AcknowledgementBatch>>,
    ) -> ShareAcknowledgeRequest {
        ShareAcknowledgeRequest {
            group_id: Some(self.group.clone()),
            member_id: Some(self.member.clone()),
            share_session_epoch,
            topics: by_topic(batches),
            ..Default::default()
        }
    }

    fn next_epoch(&mut self) -> i32 {
        let next = self.epoch.checked_add(1).unwrap_or(1);
        std::mem::replace(&mut self.epoch, next)
    }

    /// The version to send. Fails if it cannot express `feature`.
    fn version<R: Request>(&self, feature: Option<&str>) -> Result<i16> {
        let version = self.link.version::<R>(i16::MAX)?;
        if let Some(feature) = feature {
            ensure!(
                version >= MODES_AND_RENEWAL,
                "the broker at {} does not support {feature} in share groups; that needs Kafka 4.2 \
                 or later",
                self.link.address()
            );
        }
        Ok(version)
    }
}
