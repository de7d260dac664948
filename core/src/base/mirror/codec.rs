//! The bytes of the tagged field and of the nodes' messages, in the encoding of [`Tagged`].

use super::messages::{CopiedEnd, MirrorMessage, MirrorReport, NodeReport};
use super::messages::{PartitionRow, TopicReport};
use super::{CREDENTIALS_TAG, Cause, Failure, Fence, Final, MIRROR_TAG, MirrorCommand};
use super::{MirrorOverview, MirrorReply, MirrorStatus, Note, Phase, PlannedTopic};
use super::{Severity, TopicEnds, TopicStatus, Without};
use crate::base::store_status::{Tagged, enums, numbered, structs};
use bytes::{Buf, Bytes};
use sordini_wire::table::UnknownTags;

impl Tagged for [u8; 16] {
    fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self);
    }

    fn take(input: &mut &[u8]) -> Option<[u8; 16]> {
        let (bytes, rest) = input.split_first_chunk()?;
        *input = rest;
        Some(*bytes)
    }
}

numbered!(Phase, Severity, Fence, Cause);

structs! {
    Without { offsets, acls, quotas, schemas }
    PlannedTopic { topic, fence, is_related, has_transactions, lag_ms }
    TopicEnds { topic, id, ends }
    Failure { partition, cause, end, at }
    Final { end, stable, aborted, source_end, lag_ms }
    Note { kind, name, why; severity }
    MirrorOverview { mirrors, fenced }
    MirrorStatus {
        name, source, cluster_id, is_sordini, has_credentials, lacking_credentials, patterns,
        without, throttle_bytes, is_paused, problem, survey_age_ms, offsets_age_ms,
        has_final_offsets, stop_progress, stop_error, pause_ms, topics, not_copied; missing_topics
    }
    TopicStatus {
        topic, id, phase, since_ms, partitions, lag_ms, behind, copied, is_first_copy, failures,
        problem, fence, is_forced, finals, strays
    }
    NodeReport { mirrors, topics }
    MirrorReport {
        name, credentials, is_busy, coordinators, offsets_from, offsets_age_ms, not_copied
    }
    TopicReport {
        topic, revision, partitions, lag_ms, synced_ms, behind, copied, producers, problem,
        failures, rows
    }
    PartitionRow { partition, settled, is_committed, is_verified, state }
    CopiedEnd { log, end, synced_ms }
}

enums! {
    MirrorCommand {
        0 Create { name, source, throttle_bytes, without }
        1 Update { name, source, throttle_bytes }
        2 Delete { name }
        3 Start { name, patterns }
        4 Pause { name, patterns }
        5 Resume { name, patterns, skips }
        6 Stop { name, patterns, is_forced, timeout_ms, confirmed }
        7 Fence { topics, by, attempt }
        8 Unfence { topics, by, attempt }
        9 Release { name, patterns }
        10 Adopt { name, topics }
        11 Omit { name, without }
        12 AssumeOpen { name }
    }
    MirrorReply {
        0 Done { topics }
        1 Pending { why }
        2 Plan { topics }
        3 Fenced { topics }
    }
    MirrorMessage {
        0 Report { report }
        1 Shares { nodes }
        2 WantEnds { logs }
        3 Ends { ends }
        4 WantCredentials { id }
        5 Synced { ages_ms }
    }
}

/// The tagged fields of a message that carries `value` under [`MIRROR_TAG`].
pub fn to_tags(value: &impl Tagged) -> UnknownTags {
    let mut tags = UnknownTags::default();
    tags.insert(MIRROR_TAG, value.to_extended().into());
    tags
}

/// None if that field is absent or malformed.
pub fn from_tags<T: Tagged>(tags: &UnknownTags) -> Option<T> {
    let field = tags.as_slice().iter().find(|field| field.tag == MIRROR_TAG)?;
    T::from_extended(&field.data)
}

/// The field [`CREDENTIALS_TAG`], as a slice of its request.
pub fn credentials_of(tags: &UnknownTags) -> Option<Bytes> {
    let field = tags.as_slice().iter().find(|field| field.tag == CREDENTIALS_TAG)?;
    Some(field.data.clone())
}
