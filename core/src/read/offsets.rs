//! Offset lookups by timestamp. Each searches segment by segment, on disk where necessary.

use super::Reads;
use crate::base::Needs;
use crate::context::{Local, Stage, Suspicion, Ticket, TurnContext};
use crate::fetch::ReadError;
use crate::offsets::{Lookup, Search, Timed};
use crate::replicas::Replicas;
use crate::replicas::remote::{Reader, Unavailable};
use crate::response::read_error_code;
use crate::waits::{Served, Wait, Waits};
use sordini_log::Lookup as TimeLookup;
use sordini_log::disk::{DiskOk, DiskResult, Found, OpKind};
use sordini_mutant::mutant;
use sordini_wire::message::list_offsets::{
    ListOffsetsPartitionResponse, ListOffsetsResponse, ListOffsetsTopicResponse,
};

impl Reads {
    /// Starts the searches of a request, one per slot.
    pub(crate) fn look_up(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        waits: &Waits,
        ctx: &mut TurnContext<'_>,
        mut lookup: Lookup,
    ) -> Served {
        let searches = lookup.searches.clone();
        for (slot, search) in searches.into_iter().enumerate() {
            self.search(replicas, local, ctx, &mut lookup, slot, search);
        }
        match lookup.answers.is_complete() {
            true => self.lookup_response(replicas, waits, lookup),
            false => Served::Waits(Wait::Lookup(Box::new(lookup))),
        }
    }

    /// The disk has searched a segment. True once every slot has its result.
    pub(super) fn on_lookup_read(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        lookup: &mut Lookup,
        slot: usize,
        result: DiskResult,
    ) -> bool {
        let mut search = lookup.searches[slot].clone();
        let log = search.log;
        let alive = replicas.storage().contains(log)
            && replicas.storage().generation(log) == search.generation;
        match result {
            _ if !alive => lookup.answers.fill(slot, Err(ReadError::NotLeader), None),
            Ok(DiskOk::Found(found)) => {
                let response = timed(&found);
                if search.query.found(found) {
                    lookup.answers.fill(slot, Ok(response), None);
                } else {
                    self.search(replicas, local, ctx, lookup, slot, search);
                }
            }
            Ok(other) => panic!("a query returned {other:?}"),
            Err(error) => {
                let segment = search.segment.expect("it is being searched");
                let (from, until) =
                    replicas.storage().stored_range(log, segment).unwrap_or_default();
                let (log, bytes) = ((log, search.generation), u64::from(u32::MAX));
                let range = Suspicion { log, segment, from, until, bytes };
                let error = replicas.cold_reads().on_read_error(ctx, range, error);
                lookup.answers.fill(slot, Err(error.into()), None);
            }
        }
        lookup.answers.is_complete()
    }

    /// Continues the searches that wait for the object store.
    pub(super) fn retry_searches(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        waits: &mut Waits,
        ctx: &mut TurnContext<'_>,
    ) {
        for (id, slot) in std::mem::take(&mut self.remote_searches) {
            let Some(Wait::Lookup(lookup)) = waits.get_mut(id) else { continue };
            let search = lookup.searches[slot].clone();
            self.search(replicas, local, ctx, lookup, slot, search);
            if lookup.answers.is_complete()
                && let Some(Wait::Lookup(lookup)) = waits.take(id)
            {
                let call = lookup.answers.call;
                let served = self.lookup_response(replicas, waits, *lookup);
                replicas.partitions.complete_request(waits, call, served);
            }
        }
    }

    /// Ends the lookups that need a leadership that this node has lost. Whatever they found would
    /// become NOT_LEADER_OR_FOLLOWER, and the object store may take many seconds.
    pub(super) fn redirect_lookups(&self, replicas: &Replicas, waits: &mut Waits) {
        let is_void = |needs: &Needs| mutant!(J16, replicas.partitions.is_void(needs), false);
        for mut lookup in waits.take_deposed_lookups(is_void) {
            lookup.answers.fill_rest(&Err(ReadError::NotLeader));
            let call = lookup.answers.call;
            let served = self.lookup_response(replicas, waits, lookup);
            replicas.partitions.complete_request(waits, call, served);
        }
    }

    /// Continues a search in the object store, and then in the local log.
    fn search(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        ctx: &mut TurnContext<'_>,
        lookup: &mut Lookup,
        slot: usize,
        mut search: Search,
    ) {
        let Search { log, generation, .. } = search;
        let partition = replicas.partitions.get(&log);
        if !partition.is_some_and(|p| p.knows_log_start())
            || !replicas.store.is_current((log, generation))
        {
            return lookup.answers.fill(slot, Err(ReadError::NotLeader), None);
        }
        let reader = Reader::Lookup(lookup.answers.call.id.conn);
        let mut remote = replicas.remote_reads(local, ctx.now.mono, log, reader);
        let answer = match remote.find(&mut search.query, &mut search.from) {
            Ok(None) => return continue_search(replicas, ctx, lookup, slot, search),
            // The local start may have passed the end of the search meanwhile.
            Ok(Some(found)) => Ok(timed(&found).filter(|found| found.offset < search.until)),
            Err(Unavailable::Failed) => Err(ReadError::Storage),
            Err(Unavailable::Pending) if local.stage == Stage::Draining => {
                Err(ReadError::NotLeader)
            }
            Err(Unavailable::Pending) => {
                lookup.searches[slot] = search;
                return self.remote_searches.push((lookup.answers.call.id, slot));
            }
        };
        lookup.answers.fill(slot, answer, None);
    }

    /// Builds the response to a complete lookup.
    pub(crate) fn lookup_response(
        &self,
        replicas: &Replicas,
        waits: &Waits,
        lookup: Lookup,
    ) -> Served {
        let logs = lookup.logs();
        let (found, mut needs) = lookup.answers.finish();
        needs.add(lookup.shape.needs);
        needs.add(
            logs.iter().filter_map(|log| replicas.partitions.log_start_need(waits, Some(*log))),
        );
        let mut found = found.into_iter().zip(logs);
        let mut response = ListOffsetsResponse::default();
        for (name, partitions) in lookup.shape.topics {
            let mut topic = ListOffsetsTopicResponse { name, ..Default::default() };
            for asked in partitions {
                topic.partitions.push(asked.ready.unwrap_or_else(|| {
                    let (found, log) = found.next().expect("a slot per search");
                    let epoch_of = |t: Timed| {
                        let partition = replicas.partitions.get(&log)?;
                        partition.epoch_of(t.offset)
                    };
                    let partition_index = asked.partition;
                    match found {
                        Ok(Some(t)) => ListOffsetsPartitionResponse {
                            partition_index,
                            offset: t.offset.wire(),
                            timestamp: t.timestamp,
                            leader_epoch: epoch_of(t).map_or(-1, |e| e as i32),
                            ..Default::default()
                        },
                        Ok(None) => {
                            ListOffsetsPartitionResponse { partition_index, ..Default::default() }
                        }
                        Err(why) => nothing(partition_index, why),
                    }
                }));
            }
            response.topics.push(topic);
        }
        Served::after(needs, response)
    }
}

/// Continues a search, to its end or to the next segment that the disk must search.
fn continue_search(
    replicas: &mut Replicas,
    ctx: &mut TurnContext<'_>,
    lookup: &mut Lookup,
    slot: usize,
    mut search: Search,
) {
    let (log, Search { query, from, until, .. }) = (search.log, &search);
    if from >= until {
        lookup.answers.fill(slot, Ok(timed(query.best())), None);
        return;
    }
    match replicas.storage().find_time(log, query.clone(), *from, *until) {
        TimeLookup::Faulty => lookup.answers.fill(slot, Err(ReadError::Storage), None),
        TimeLookup::Hot(found) => lookup.answers.fill(slot, Ok(timed(&found)), None),
        TimeLookup::Cold { op, query, next } => {
            let OpKind::Find { segment, .. } = op else {
                panic!("a segment is searched by {op:?}")
            };
            (search.query, search.from, search.segment) = (query, next, Some(segment));
            lookup.searches[slot] = search;
            replicas.cold_reads().read_cold(
                ctx,
                log,
                op,
                Ticket::Request { id: lookup.answers.call.id, slot },
            );
        }
    }
}

fn timed(found: &Found) -> Option<Timed> {
    match *found {
        Found::Record { offset, timestamp, .. } => Some(Timed { offset, timestamp }),
        _ => None,
    }
}

fn nothing(partition_index: i32, why: ReadError) -> ListOffsetsPartitionResponse {
    let error_code = read_error_code(why).0;
    ListOffsetsPartitionResponse { partition_index, error_code, ..Default::default() }
}
