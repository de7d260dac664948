//! Connects fetchers to this node's logs: shows them those, reads for them, and carries out their
//! decisions. No other part of copying touches a log.

use super::copier::{Action, Actions, Copier, Draft, Logs};
use super::fetcher::Fetcher;
use super::port::{Port, Source};
use super::timing::Timing;
use crate::base::mirror::COPIED_PRODUCER;
use crate::base::mirror::messages::CopiedEnd;
use crate::context::{Context, Local, Ticket};
use crate::partition::Partition;
use crate::partition::aborted::Aborted;
use crate::peers::Peers;
use crate::replicas::Replicas;
use crate::replicas::reader::{LogReader, Piece};
use crate::replicas::remote::Reader;
use crate::seam::DiskResult;
use sordini_log::{Epoch, LogId, Mono, Now, Offset, Room};
use sordini_wire::batch::Batch;

/// So many copiers read their last records at a time.
const READERS_MAX: usize = 16;
/// The most comparisons that hold many keys at a time.
const WIDE_MAX: usize = 4;
/// About how many offloaded bytes a comparison reads at a time.
const REMOTE_BYTES: u64 = 256 << 10;

struct NodeLogs<'a> {
    replicas: &'a Replicas,
    local: &'a Local,
    peers: &'a Peers,
    now: Now,
    timing: Timing,
}

impl<'a> NodeLogs<'a> {
    fn new(replicas: &'a Replicas, cx: &'a Context<'_, '_>, port: &Port) -> NodeLogs<'a> {
        let (now, timing) = (cx.turn.now, port.timing);
        NodeLogs { replicas, local: cx.local, peers: &*cx.peers, now, timing }
    }
}

impl Logs for NodeLogs<'_> {
    fn draft(&self, log: LogId, epoch: Epoch) -> Option<Draft<'_>> {
        let replicas = self.replicas;
        let partition = replicas.partitions.get(&log).filter(|p| p.leads() == Some(epoch))?;
        let first = |id| Some((id, partition.transactions.first_of(id)?.0));
        Some(Draft {
            now: self.now,
            timing: &self.timing,
            id: log,
            name: &partition.name,
            entry: replicas.metadata.mirrors().topics.get(&partition.topic)?,
            log_start: partition.log_start().0,
            local_start: partition.start().0,
            high_watermark: partition.high_watermark().0,
            end: partition.end().0,
            open: partition.transactions.open().filter_map(first).collect(),
            is_compacted: partition.config.cleanup_compact,
            delete_retention_ms: partition.config.delete_retention_ms,
            is_sole_voter: partition.is_sole_voter(),
            is_transferring: replicas.transfers.has(log),
            room: replicas.storage().room(),
            batch_bytes_max: self.local.limits.request_bytes_max as usize,
            actions: Actions::new(),
        })
    }

    fn is_full(&self, log: LogId) -> bool {
        self.replicas.storage().room() == Room::ReadOnly
            || self.local.is_clustered() && !self.replicas.has_space(self.peers, log)
    }

    fn has_room_for(&self, bytes: usize) -> bool {
        self.replicas.has_room_for_copy(self.now, bytes)
    }
}

/// A copier's partition, while this node leads it in the same epoch.
pub(super) fn partition_of<'a>(replicas: &'a Replicas, copier: &Copier) -> Option<&'a Partition> {
    replicas.partitions.get(&copier.log).filter(|p| p.leads() == Some(copier.epoch))
}

fn apply(replicas: &mut Replicas, cx: &Context<'_, '_>, port: &mut Port, actions: &mut Actions) {
    let now = cx.turn.now;
    for (log, action) in actions.drain(..) {
        match action {
            Action::Append(batch) => replicas.append_mirrored(cx.local, now, log, batch),
            Action::Abort(id) => replicas.abort_copied(cx.local, now, log, id),
            Action::FollowEpoch(epoch) => {
                replicas.follow_source_epoch(cx.peers, now.mono, log, epoch)
            }
            Action::RaiseStart(start) => {
                let partition = replicas.partition(log);
                if !partition.is_tiered() || partition.has_claimed() {
                    replicas.raise_log_start(log, Offset(start));
                }
            }
            Action::Warn(what) => {
                let Partition { topic, name, index, .. } = replicas.partition(log);
                let mirror = &replicas.metadata.mirrors().topics[topic].mirror;
                port.warn(mirror, format_args!("{name}-{index} {what}"));
            }
        }
    }
}

impl Fetcher {
    /// How far a log is copied and committed, if this node leads it.
    pub fn end_of(&self, replicas: &Replicas, now: Mono, log: LogId) -> Option<CopiedEnd> {
        let copier = self.copiers.get(&log)?;
        let partition = partition_of(replicas, copier)?;
        let end = partition.high_watermark();
        let synced = copier.confirmed_synced().filter(|_| end == partition.end());
        Some(CopiedEnd { log: log.0, end: end.0, synced_ms: synced.map(|at| now.ms_since(at)) })
    }

    /// Follows the metadata and the leaderships, and moves the logs' starts.
    pub fn scan(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        port: &mut Port,
        source: &Source,
    ) {
        let (metadata, partitions) = (&replicas.metadata, &replicas.partitions);
        let mut known = std::mem::take(&mut self.copiers);
        for (topic, entry) in metadata.mirrored(&source.name).filter(|(_, e)| e.phase.is_copy()) {
            let held = topic.partitions.iter().filter_map(|one| partitions.get(&one.log));
            for partition in held.filter(|partition| partition.leads().is_some()) {
                let kept =
                    known.remove(&partition.log).filter(|old| old.epoch == partition.epoch());
                let mut copier = kept.unwrap_or_else(|| new_copier(partition));
                copier.revise(entry);
                self.copiers.insert(partition.log, copier);
            }
        }
        let mut actions = self.review(&NodeLogs::new(replicas, cx, port), port);
        let budget =
            cx.local.limits.intake_bytes_max / metadata.mirrors().mirrors.len().max(1) as u64;
        self.set_limits(port.now(), source, metadata.nodes().len() as u64, budget);
        apply(replicas, cx, port, &mut actions);
    }

    /// Does the work that is due.
    pub fn advance(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        port: &mut Port,
        source: &Source,
    ) {
        let mut actions = self.poll_view(&NodeLogs::new(replicas, cx, port), port, source);
        apply(replicas, cx, port, &mut actions);
        self.read_tails(replicas, cx, port);
        let (links, mut owner) = self.links(source);
        for link in links.values_mut() {
            loop {
                link.advance(&NodeLogs::new(replicas, cx, port), port, &mut owner, &mut actions);
                if actions.is_empty() {
                    break;
                }
                apply(replicas, cx, port, &mut actions);
            }
        }
        self.read_tails(replicas, cx, port);
        self.locate_if_due(&NodeLogs::new(replicas, cx, port), port, source);
    }

    /// The disk has read some of the last records of a copy.
    pub fn on_read(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        port: &mut Port,
        log: LogId,
        number: u64,
        result: DiskResult,
    ) {
        if let Some(copier) = self.copiers.get_mut(&log).filter(|copier| copier.is_reading())
            && let Some((reader, asked)) = &mut copier.reader
            && *asked == Some(number)
        {
            let ticket = Ticket::Mirror(log, number);
            let piece = replicas.cold_reads().on_read(cx.turn, reader, ticket, result);
            *asked = matches!(piece, Piece::Asked).then_some(number);
            on_piece(replicas, cx, port, copier, (piece, None));
        }
    }

    fn read_tails(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>, port: &mut Port) {
        let first: Vec<LogId> = self.shared.unread.iter().copied().take(READERS_MAX).collect();
        let mut is_full = false;
        for log in first {
            let is_wide = self.copiers.get(&log).is_some_and(Copier::will_be_wide);
            if is_wide && !is_full {
                is_full = self.copiers.values().filter(|one| one.is_wide()).count() >= WIDE_MAX;
            }
            let copier = self.copiers.get_mut(&log).filter(|_| !(is_wide && is_full));
            if !copier.is_some_and(|copier| read_tail(replicas, cx, port, copier)) {
                self.shared.unread.remove(&log);
                if !self.shared.unread.is_empty() {
                    port.after_ms(0);
                }
            }
        }
    }
}

fn new_copier(partition: &Partition) -> Copier {
    // Of the copied producers, only transactional ones have state.
    let producers = partition.producers.list().map(|seen| seen.id);
    let copied = producers.filter(|id| *id >= COPIED_PRODUCER).collect();
    let (place, is_blank) =
        ((partition.topic, partition.index), partition.end() == partition.log_start());
    Copier::new(partition.log, place, partition.epoch(), is_blank, copied)
}

/// Reads a copy's last records. Returns whether it waits for the disk.
fn read_tail(
    replicas: &mut Replicas,
    cx: &mut Context<'_, '_>,
    port: &mut Port,
    copier: &mut Copier,
) -> bool {
    let logs = NodeLogs::new(replicas, cx, port);
    let Some(from) = copier.draft(&logs).map(|log| copier.begin_reading(&log)) else {
        return false;
    };
    if let Some(from) = from {
        let mut reader = LogReader::new(replicas.storage(), copier.log);
        reader.skip_to(Offset(from));
        copier.reader = Some((reader, None));
    }
    while copier.is_reading()
        && let Some((reader, asked)) = &mut copier.reader
        && asked.is_none()
        && port.is_due(copier.retry_at)
    {
        let partition = replicas.partition(copier.log);
        if reader.next().max(partition.log_start()) < partition.start() {
            read_offloaded(replicas, cx, port, copier);
            continue;
        }
        let number = port.number();
        let ticket = Ticket::Mirror(copier.log, number);
        let piece = replicas.cold_reads().read_next(cx.turn, reader, ticket);
        *asked = matches!(piece, Piece::Asked).then_some(number);
        on_piece(replicas, cx, port, copier, (piece, None));
    }
    copier.is_unread() && copier.retry_at <= port.now()
}

/// Reads the next of those records from the object store. An outage must not stop the copy.
fn read_offloaded(
    replicas: &mut Replicas,
    cx: &Context<'_, '_>,
    port: &mut Port,
    copier: &mut Copier,
) {
    let Some((reader, _)) = &mut copier.reader else { return };
    let partition = replicas.partition(copier.log);
    let (from, local_start) = (reader.next().max(partition.log_start()), partition.start());
    let mut remote = replicas.remote_reads(cx.local, cx.now(), copier.log, Reader::Mirror);
    let may_wait =
        cx.local.config.remote.is_enabled && copier.store_waited_ms < port.timing.store_wait_ms;
    let unread_to = match remote.read(from, REMOTE_BYTES, REMOTE_BYTES).0 {
        // A gap in the store is not one of the source.
        Ok(found) if found.is_gap => found.next,
        Ok(found) => {
            reader.skip_to(found.next);
            copier.store_waited_ms = 0;
            let piece = (Piece::Batches(found.batches), Some(found.aborted));
            return on_piece(replicas, cx, port, copier, piece);
        }
        Err(_) if may_wait => {
            copier.store_waited_ms += port.timing.poll_ms;
            return on_piece(replicas, cx, port, copier, (Piece::Again, None));
        }
        Err(_) => local_start,
    };
    reader.skip_to(unread_to);
    copier.skip_offloaded(unread_to.0);
}

/// A piece from the object store comes with its aborted transactions.
fn on_piece(
    replicas: &mut Replicas,
    cx: &Context<'_, '_>,
    port: &mut Port,
    copier: &mut Copier,
    (piece, aborted): (Piece, Option<Vec<Aborted>>),
) {
    let mut actions = {
        let logs = NodeLogs::new(replicas, cx, port);
        let Some(mut log) = copier.draft(&logs) else { return copier.restart_comparison() };
        let partition = replicas.partition(copier.log);
        copier.on_piece(&mut log, piece, |batches| outcomes(partition, batches, aborted));
        log.actions
    };
    apply(replicas, cx, port, &mut actions);
}

/// Whether each of some consecutive batches is aborted, if that is known.
fn outcomes(
    partition: &Partition,
    batches: &[Batch],
    remote: Option<Vec<Aborted>>,
) -> Vec<Option<bool>> {
    let from = Offset(batches.first().map_or(0, |batch| batch.base_offset() as u64));
    let until = Offset(batches.last().map_or(0, |batch| batch.next_offset() as u64));
    let list = &partition.transactions.aborted;
    let is_known = remote.is_some() || list.missing(from, until).is_none();
    let aborted = remote.unwrap_or_else(|| list.between(from, until).copied().collect());
    let outcome = |batch: &Batch| {
        let (id, base) = (batch.producer_id(), Offset(batch.base_offset() as u64));
        let mut own = aborted.iter().filter(|one| one.producer_id == id);
        match batch.attributes().transactional() {
            true => is_known.then(|| own.any(|one| (one.first..one.marker).contains(&base))),
            false => Some(false),
        }
    };
    batches.iter().map(outcome).collect()
}
