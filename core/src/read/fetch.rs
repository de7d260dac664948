//! Evaluates the partitions of a fetch, and decides whether there is enough to respond.

use super::{Reads, Source, gaps};
use crate::config::lookup::Lookup;
use crate::context::{Context, Local, Stage, Suspicion, Ticket, TurnContext};
use crate::fetch::layout::Layout;
use crate::fetch::{
    Fetch, FetchOptions, Outcome, PartRead, ReadError, Target, TopicKey, check_epoch,
};
use crate::partition::Partition;
use crate::partition::aborted::Missing;
use crate::replicas::Replicas;
use crate::replicas::reader::Located;
use crate::replicas::remote::{Reader, Unavailable};
use crate::waits::{Served, Wait};
use sordini_log::disk::{DiskResult, OpKind};
use sordini_log::{LogId, Mono, Offset, Read};
use sordini_marks::Mark;
use sordini_mutant::mutant;
use sordini_wire::batch::Batch;

/// How far a verification goes beyond the size that the failed fetch allowed.
const SUSPECT_BYTES: u64 = 16 << 20;

/// What lies behind the bytes that were read out of memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Behind {
    /// Nothing that may be read.
    Nothing,
    /// Records in the object store, which a slow consumer has come back for.
    Awaited,
    /// The index of aborted transactions is not loaded there.
    Unread,
    /// More than the request allows.
    More,
    /// More than one response may hold of the cache.
    Unlent,
}

/// The result of one evaluation.
struct Evaluation {
    reads: Vec<PartRead>,
    /// Slots that the disk must locate, with its operation.
    cold: Vec<(usize, OpKind)>,
    /// The readable bytes within the limits, ignoring batch boundaries.
    bytes: u64,
    /// Whether the response must be sent now: it has an error, or holds all that it may of the
    /// cache.
    urgent: bool,
    /// Logs of which it must be read first which transactions were aborted.
    unread: Vec<LogId>,
    /// Whether any partition has [`Behind::Awaited`].
    is_awaited: bool,
    /// Whether the limits left records out.
    has_more: bool,
}

impl Evaluation {
    fn has_remote_records(&self) -> bool {
        let has_records = |read: &PartRead| matches!(read.outcome, Outcome::Hot(_));
        self.reads.iter().any(|read| read.remote.is_some() && has_records(read))
    }
}

impl Reads {
    /// Evaluates a fetch: its response, or what it waits for.
    pub(crate) fn fetch(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        mut fetch: Fetch,
    ) -> Served {
        fetch.targets.extend(self.fetch_sessions.take_woken(fetch.session, fetch.call.id));
        add_woken(&mut fetch);
        let look = self.read_partitions(
            replicas,
            (cx.local, cx.now(), Reader::Fetch(fetch.call.id.conn)),
            &fetch.targets,
            &fetch.reads,
            fetch.options,
        );
        extend_for_store(replicas, cx, &mut fetch, &look);
        let over = cx.now() >= fetch.options.deadline;
        let is_held = fetch.awaits_store && !over && !look.urgent && !look.has_remote_records();
        fetch.reads = look.reads;
        fetch.outstanding = if is_held { 0 } else { look.cold.len() };
        look.unread.into_iter().for_each(|log| replicas.load_aborted_index(cx.turn, log));
        if fetch.outstanding > 0 {
            for (slot, op) in look.cold {
                let (log, _) = fetch.reads[slot].log.expect("only a log is located in");
                if let Outcome::Locating { segment, .. } = fetch.reads[slot].outcome {
                    replicas.sending.pin(&mut replicas.store, fetch.call.id, log, segment);
                }
                replicas.cold_reads().read_cold(
                    cx.turn,
                    log,
                    op,
                    Ticket::Request { id: fetch.call.id, slot },
                );
            }
            return Served::Waits(Wait::Fetch(Box::new(fetch)));
        }
        let has_idle = fetch.has_idle || fetch.layout.as_ref().is_some_and(Layout::has_idle);
        let nothing_to_wait_for = !has_idle && fetch.reads.iter().all(|r| r.log.is_none());
        let enough = look.bytes >= fetch.options.bytes_min;
        let is_ready = enough && !is_held;
        // Only a consumer that has caught up is paced.
        let is_local = fetch.reads.iter().all(|read| read.remote.is_none());
        let layout = fetch.layout.as_ref().filter(|_| is_ready && !look.has_more && is_local);
        let paced_until = layout.and_then(|layout| layout.paced_until(cx.now(), look.bytes));
        if over || look.urgent || nothing_to_wait_for || is_ready && paced_until.is_none() {
            return self.fetch_response(replicas, cx, fetch);
        }
        if let Some(until) = paced_until {
            fetch.options.deadline = fetch.options.deadline.min(until);
            replicas.store.marks().mark(Mark::FetchPaced);
        }
        fetch.release();
        Served::Waits(Wait::Fetch(Box::new(fetch)))
    }

    /// All disk reads of a fetch are back: responds, or reads again if they found a gap or are
    /// outdated.
    pub(super) fn fetch_located(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        fetch: Fetch,
    ) -> Served {
        let is_unusable = |(target, read): (&Target, &PartRead)| {
            matches!(read.outcome, Outcome::Gap)
                || fetch.options.read_committed && is_outdated(replicas, target, read)
        };
        match fetch.targets.iter().zip(&fetch.reads).any(is_unusable) {
            true => self.fetch(replicas, cx, fetch),
            false => self.fetch_response(replicas, cx, fetch),
        }
    }

    /// The disk has located the batches of a slot, or failed to. True if that was the last read.
    pub(super) fn on_fetch_read(
        &self,
        replicas: &mut Replicas,
        ctx: &mut TurnContext<'_>,
        fetch: &mut Fetch,
        slot: usize,
        result: DiskResult,
    ) -> bool {
        fetch.outstanding -= 1;
        let read = &mut fetch.reads[slot];
        let (log, generation) = read.log.expect("only a log is located in");
        let Outcome::Locating { segment, allowed } = read.outcome else {
            panic!("slot {slot} of a fetch was not being located");
        };
        let range = Suspicion {
            log: (log, generation),
            segment,
            from: Offset(fetch.targets[slot].offset.max(0) as u64).max(read.gap_end),
            until: read.high_watermark,
            bytes: allowed + SUSPECT_BYTES,
        };
        read.outcome = match replicas.cold_reads().on_located(ctx, range, result) {
            Ok(Located::Batches(slice)) => Outcome::Cold { slice, allowed },
            Ok(Located::Gap { next }) => {
                read.gap_end = next;
                Outcome::Gap
            }
            Err(error) => Outcome::Error(error.into()),
        };
        fetch.outstanding == 0
    }

    /// Reads each partition in turn. `earlier` is the result of the last evaluation, if any.
    fn read_partitions(
        &self,
        replicas: &mut Replicas,
        (local, now, reader): (&Local, Mono, Reader),
        targets: &[Target],
        earlier: &[PartRead],
        options: FetchOptions,
    ) -> Evaluation {
        let reads = Vec::with_capacity(targets.len());
        let (cold, unread) = (Vec::new(), Vec::new());
        let (urgent, is_awaited, has_more) = (false, false, false);
        let mut look = Evaluation { reads, cold, bytes: 0, urgent, unread, is_awaited, has_more };
        let mut left = options.bytes_max;
        let mut lent_left = local.limits.unsent_bytes_max;
        for (slot, target) in targets.iter().enumerate() {
            if target.is_denied {
                look.reads.push(PartRead::unknown(ReadError::Denied));
                look.urgent = true;
                continue;
            }
            let Some(log) = replicas.metadata.log_of(&target.topic.as_ref(), target.partition)
            else {
                let known = match target.topic {
                    TopicKey::Name(_) => true,
                    TopicKey::Id(id) => replicas.metadata.topic_by_id(id).is_some(),
                };
                let why = match known {
                    // It may be too new for this node to have heard of it.
                    _ if !replicas.is_controller() => ReadError::NotLeader,
                    true => ReadError::UnknownPartition,
                    false => ReadError::UnknownTopicId,
                };
                look.reads.push(PartRead::unknown(why));
                continue;
            };
            let is_near = options.knows_followers && replicas.partitions.follows(log);
            if !replicas.partitions.leads(log) && !is_near {
                look.reads.push(PartRead::unknown(ReadError::NotLeader));
                look.urgent |= mutant!(J13, true, false);
                continue;
            }
            let first = left == options.bytes_max;
            let allowed = left.min(target.bytes_max.max(0) as u64);
            let limit = if first { None } else { Some(allowed) };
            let (read, op, behind) = Self::read_partition(
                replicas,
                (local, now, reader),
                log,
                target,
                earlier.get(slot),
                options,
                (limit, lent_left),
            );
            look.urgent |= behind == Behind::Unlent;
            look.has_more |= behind == Behind::More || left == 0;
            look.is_awaited |= behind == Behind::Awaited;
            look.unread.extend((behind == Behind::Unread).then_some(log));
            // Where there is more, what may be read is there, though whole batches may not fill it.
            let there = if behind <= Behind::Unread { 0 } else { allowed };
            match &read.outcome {
                Outcome::Hot(batches) => {
                    let bytes: u64 = batches.iter().map(|b| b.len() as u64).sum();
                    look.bytes += bytes.max(there);
                    left = left.saturating_sub(bytes);
                    lent_left = lent_left.saturating_sub(bytes);
                }
                Outcome::Locating { allowed, .. } => {
                    left = left.saturating_sub((*allowed).max(1));
                    look.cold.push((slot, op.expect("locating takes an operation")));
                }
                Outcome::Error(_) | Outcome::Diverging { .. } | Outcome::Nearer(_) => {
                    look.urgent = true;
                }
                Outcome::Empty | Outcome::Gap | Outcome::Cold { .. } => look.bytes += there,
            }
            look.reads.push(read);
        }
        look
    }

    /// Reads one partition, at most `limit` bytes. Without a limit nothing was read before, and the
    /// first batch is returned however large it is. `lent_max` bounds the bytes from the cache.
    fn read_partition(
        replicas: &mut Replicas,
        (local, now, reader): (&Local, Mono, Reader),
        log: LogId,
        target: &Target,
        earlier: Option<&PartRead>,
        options: FetchOptions,
        (limit, lent_max): (Option<u64>, u64),
    ) -> (PartRead, Option<OpKind>, Behind) {
        let generation = replicas.storage().generation(log);
        let partition = replicas.partition(log);
        let earlier = earlier.filter(|read| read.log == Some((log, generation)));
        let mut read = PartRead {
            log: Some((log, generation)),
            high_watermark: partition.high_watermark(),
            last_stable_offset: partition.last_stable_offset(),
            log_start: partition.start_shown(),
            aborted_start: match options.read_committed {
                true => replicas.aborted_start(log),
                false => Offset(0),
            },
            gap_end: earlier.map_or(Offset(0), |read| read.gap_end),
            outcome: Outcome::Empty,
            is_start_unknown: !partition.knows_log_start() && partition.leads().is_some(),
            remote: None,
        };
        let mut until = match options.read_committed {
            true => read.last_stable_offset,
            false => mutant!(B14, read.high_watermark, partition.end()),
        };
        if options.is_throttled {
            return (read, None, Behind::Nothing);
        }
        if let Some(nearer) = target.nearer {
            read.outcome = Outcome::Nearer(nearer);
            return (read, None, Behind::Nothing);
        }
        let admitted = match replicas.partitions.leads(log) {
            true if target.offset > partition.end().wire() && replicas.may_trail_consumers(log) => {
                admit_to_follower(partition, target)
            }
            true => admit(partition, target),
            false => admit_to_follower(partition, target),
        };
        let from = match admitted {
            Ok(from) => from,
            Err(outcome) => {
                read.outcome = outcome;
                return (read, None, Behind::Nothing);
            }
        };
        let local_start = partition.start();
        if from >= until || limit == Some(0) {
            if from < local_start {
                replicas.remote_reads(local, now, log, reader).remind(from);
            }
            return (read, None, Behind::Nothing);
        }
        if options.read_committed {
            match partition.transactions.aborted.missing(from, until) {
                None => {}
                Some(Missing::Unread) => return (read, None, Behind::Unread),
                Some(Missing::Lost { from: lost }) if from < lost => until = lost,
                Some(Missing::Lost { .. }) => {
                    read.outcome = Outcome::Error(ReadError::Storage);
                    return (read, None, Behind::Nothing);
                }
            }
        }
        let wanted = target.bytes_max.max(0) as u64;
        let allowed = limit.unwrap_or(wanted.min(options.bytes_max));
        let [bytes_max, lent] = [allowed, lent_max].map(|n| u32::try_from(n).unwrap_or(u32::MAX));
        let (mut op, mut behind, mut has_paused) = (None, Behind::Nothing, false);
        let read_from = |from| {
            read.remote = (from < local_start).then(Vec::new);
            let Some(aborted) = &mut read.remote else {
                return Source::Local(replicas.store.read_lent(log, from, until, bytes_max, lent));
            };
            let mut remote = replicas.remote_reads(local, now, log, reader);
            let usual = wanted.min(options.bytes_max);
            let (found, was_away) = remote.read(from, allowed.min(lent_max), usual);
            has_paused |= was_away;
            Source::Remote(found.map(|found| {
                *aborted = found.aborted;
                (found.batches.into_iter().map(Batch::into_bytes).collect(), found.next)
            }))
        };
        read.outcome = match gaps::skip(from, &mut read.gap_end, read_from) {
            Source::Remote(Err(Unavailable::Pending)) if local.stage == Stage::Draining => {
                Outcome::Error(ReadError::NotLeader)
            }
            Source::Remote(Err(Unavailable::Pending)) if has_paused => {
                behind = Behind::Awaited;
                Outcome::Empty
            }
            Source::Remote(Err(Unavailable::Pending)) | Source::Local(Read::Empty) => {
                Outcome::Empty
            }
            Source::Local(Read::Faulty) | Source::Remote(Err(Unavailable::Failed)) => {
                mutant!(B23, Outcome::Error(ReadError::Storage), {
                    let behind = Target { offset: from.0 as i64 + 1, ..target.clone() };
                    return Self::read_partition(
                        replicas,
                        (local, now, reader),
                        log,
                        &behind,
                        earlier,
                        options,
                        (limit, lent_max),
                    );
                })
            }
            Source::Local(Read::Hot { batches, next }) | Source::Remote(Ok((batches, next))) => {
                if next < until {
                    behind = if lent_max < allowed { Behind::Unlent } else { Behind::More };
                }
                let too_large = |l| batches.iter().map(|b| b.len() as u64).sum::<u64>() > l;
                match limit {
                    Some(limit) if too_large(limit.min(lent_max)) => {
                        behind = behind.max(Behind::More);
                        Outcome::Empty
                    }
                    _ => Outcome::Hot(batches),
                }
            }
            Source::Local(Read::Cold { segment, op: kind }) => {
                // Nothing is set aside for what a short segment cannot have: there may be many.
                let allowed = match &kind {
                    OpKind::Find { len, .. } => allowed.min(*len),
                    other => panic!("batches are located by {other:?}"),
                };
                op = Some(kind);
                Outcome::Locating { segment, allowed }
            }
        };
        (read, op, behind)
    }
}

/// Adds the partitions that are no longer idle to the targets, in the order of the request: that
/// decides which of them may exceed the limits.
fn add_woken(fetch: &mut Fetch) {
    let woken = fetch.layout.as_mut().map(Layout::take_woken).unwrap_or_default();
    if woken.is_empty() {
        return;
    }
    let (targets, reads) = (std::mem::take(&mut fetch.targets), std::mem::take(&mut fetch.reads));
    let mut earlier = targets.into_iter().zip(reads);
    let mut all = Vec::with_capacity(earlier.len() + woken.len());
    for (index, target) in woken {
        all.extend(earlier.by_ref().take(index - all.len()));
        // An earlier read without a log is ignored.
        all.push((target, PartRead::unknown(ReadError::NotLeader)));
    }
    (fetch.targets, fetch.reads) = all.into_iter().chain(earlier).unzip();
}

/// Gives a fetch `remote.fetch.max.wait.ms` for the object store, once.
fn extend_for_store(
    replicas: &Replicas,
    cx: &Context<'_, '_>,
    fetch: &mut Fetch,
    look: &Evaluation,
) {
    let is_ready = look.bytes >= fetch.options.bytes_min.max(1) || !look.cold.is_empty();
    // Others may need the room before a slow consumer comes again, so it must get its records now.
    let awaits_store = fetch.reads.is_empty() && look.is_awaited && is_ready;
    // A client that does not wait for new records still expects the old ones.
    let is_empty = look.bytes == 0 && look.reads.iter().any(|read| read.remote.is_some());
    if fetch.is_extended || cx.local.stage != Stage::Serving || !(awaits_store || is_empty) {
        return;
    }
    let lookup = Lookup { metadata: &replicas.metadata, config: &cx.local.config };
    let deadline = cx.now().after_ms(lookup.number("remote.fetch.max.wait.ms") as u64);
    let options = &mut fetch.options;
    options.deadline = if awaits_store { deadline } else { options.deadline.max(deadline) };
    options.bytes_min = options.bytes_min.max(1);
    (fetch.is_extended, fetch.awaits_store) = (true, awaits_store);
}

/// Whether it is no longer known which of the records were aborted. While the disk read, retention,
/// compaction or the removal of the replica may have discarded that.
fn is_outdated(replicas: &Replicas, target: &Target, read: &PartRead) -> bool {
    let has_records = matches!(read.outcome, Outcome::Hot(_) | Outcome::Cold { .. });
    let Some(of @ (log, _)) = read.log.filter(|_| has_records && read.remote.is_none()) else {
        return false;
    };
    let needed = read.aborted_start.max(Offset(target.offset.max(0) as u64));
    !replicas.store.is_current(of)
        || !replicas.partitions.contains_key(&log)
        || replicas.aborted_start(log) > needed
}

/// Where reading starts, or why it does not.
#[allow(clippy::result_large_err)] // the error is the answer
fn admit(partition: &Partition, target: &Target) -> Result<Offset, Outcome> {
    // A Fetch takes every negative epoch for none; ListOffsets and OffsetForLeaderEpoch do not.
    check_epoch(partition, target.leader_epoch.max(-1)).map_err(Outcome::Error)?;
    let out_of_range = Outcome::Error(ReadError::OutOfRange);
    if target.last_fetched_epoch >= 0 {
        if !partition.knows_end_of(target.last_fetched_epoch as u32) {
            return Err(Outcome::Error(ReadError::NotLeader));
        }
        let end_of = partition.end_of(target.last_fetched_epoch as u32, partition.end());
        let Some((epoch, end)) = end_of else { return Err(out_of_range) };
        if (epoch as i32) < target.last_fetched_epoch || end.wire() < target.offset {
            return Err(Outcome::Diverging { epoch: epoch as i32, end });
        }
    }
    let Ok(from) = u64::try_from(target.offset) else { return Err(out_of_range) };
    if Offset(from) < partition.log_start() || Offset(from) > partition.end() {
        return Err(out_of_range);
    }
    Ok(Offset(from))
}

/// The same at a follower or a copy. It may lack the last records, so a fetch beyond its end waits.
#[allow(clippy::result_large_err)] // as above
fn admit_to_follower(partition: &Partition, target: &Target) -> Result<Offset, Outcome> {
    check_epoch(partition, target.leader_epoch.max(-1)).map_err(Outcome::Error)?;
    let from = u64::try_from(target.offset).ok().map(Offset);
    let from = from.filter(|from| *from >= partition.log_start());
    from.ok_or(Outcome::Error(ReadError::OutOfRange))
}

impl PartRead {
    /// A partition that there is not.
    fn unknown(why: ReadError) -> PartRead {
        PartRead {
            log: None,
            high_watermark: Offset(0),
            last_stable_offset: Offset(0),
            log_start: Offset(0),
            aborted_start: Offset(0),
            gap_end: Offset(0),
            outcome: Outcome::Error(why),
            is_start_unknown: false,
            remote: None,
        }
    }
}
