//! Applies a member's acknowledgements, whose results wait for the commit of their write.

use super::sessions::SessionKey;
use super::{Deliveries, Failure};
use crate::config::share::ShareConfig;
use crate::context::Context;
use crate::replicas::Replicas;
use crate::share::messages::PartitionKey;
use crate::share::window::{Ack, NotHeld, Span};
use sordini_mutant::mutant;
use sordini_wire::message::share_fetch::AcknowledgementBatch;

/// The types in the order of their numbers.
const TYPES: [Ack; 5] = [Ack::Gap, Ack::Accept, Ack::Release, Ack::Reject, Ack::Renew];

/// Acknowledgements for disjoint spans, ascending.
pub(crate) type Acks = Vec<(Span, Ack)>;

/// The fate of one partition's acknowledgements.
#[derive(Clone, Copy, Debug)]
pub(super) enum Outcome {
    /// They are applied to this share partition, and committed with this version.
    Applied {
        partition: i64,
        version: u64,
    },
    Done(Result<(), Failure>),
}

/// Checks the form of one partition's acknowledgements.
pub(crate) fn parse_acks(
    batches: &[AcknowledgementBatch],
    may_renew: bool,
) -> Result<Acks, Failure> {
    let invalid = |why| Err(Failure::Invalid(why));
    let mut acks: Acks = Vec::new();
    for AcknowledgementBatch { first_offset, last_offset, acknowledge_types: types, .. } in batches
    {
        if *first_offset < 0 || first_offset > last_offset {
            return invalid("an acknowledgement batch has an invalid offset range");
        }
        let span = *first_offset as u64..*last_offset as u64 + 1;
        if acks.last().is_some_and(|(last, _)| span.start < last.end) {
            return invalid("acknowledgement batches must ascend and not overlap");
        }
        if types.len() != 1 && types.len() as u64 != span.end - span.start {
            return invalid("an acknowledgement batch needs one type, or one for each offset");
        }
        for (offset, number) in span.clone().zip(types) {
            let ack = match TYPES.get(*number as usize) {
                Some(Ack::Renew) if !may_renew => return invalid("renewal needs IsRenewAck"),
                Some(ack) => *ack,
                None => return invalid("unknown acknowledgement type"),
            };
            let end = if types.len() == 1 { span.end } else { offset + 1 };
            match acks.last_mut() {
                Some((last, same)) if last.end == offset && *same == ack => last.end = end,
                _ => acks.push((offset..end, ack)),
            }
        }
    }
    Ok(acks)
}

impl Deliveries {
    /// Applies the acknowledgements of one partition.
    pub(super) fn acknowledge(
        &mut self,
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        (session, config): (&SessionKey, &ShareConfig),
        key: PartitionKey,
        acks: &Acks,
    ) -> Result<Outcome, Failure> {
        super::requests::led_log(replicas, key)?;
        let lost = Failure::NotHeld(acks.first().map_or(0, |(span, _)| span.start));
        let session = self.sessions.get_mut(session).expect("the request has just used it");
        let entry = session.entries.get_mut(&key).ok_or(lost)?;
        let partition = entry.number.and_then(|number| self.shares.get_mut(&number));
        let partition = partition.filter(|p| p.is_open() && p.is_live(replicas)).ok_or(lost)?;
        let renews = acks.iter().any(|(_, ack)| *ack == Ack::Renew);
        if renews && !config.may_renew {
            return Err(Failure::RenewalDisabled);
        }
        let rules = partition.rules(replicas, config, cx.turn.now);
        let until = cx.now().after_ms(config.lock_ms);
        let (lock, digest) = ((session.holder, until), crate::digest::of(acks));
        match partition.window.acknowledge(lock, acks, rules, &mut self.common.counts) {
            Ok(()) => entry.timed_out = (digest, false),
            // The client repeats what has timed out, which was applied all the same.
            Err(_) if entry.timed_out == (digest, true) => {}
            Err(NotHeld(offset)) => return Err(Failure::NotHeld(offset)),
        }
        if renews {
            partition.note_lock(until);
        }
        if acks.iter().any(|(_, ack)| *ack == Ack::Release) {
            partition.note_release(rules);
        }
        self.woken.insert(partition.number);
        let is_durable = acks.iter().any(|(_, ack)| *ack != Ack::Renew);
        let version = if mutant!(Q01, is_durable, false) { partition.window.version() } else { 0 };
        Ok(Outcome::Applied { partition: partition.number, version })
    }
}
