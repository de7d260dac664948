//! Lays a partition out of the objects that are intact.
//!
//! Where one is lost, another recovery point may have the same offsets in other objects: tails and
//! small chunks are merged over time. What none has becomes a gap in the manifest or a hole in the
//! local log, so that the records before and after it keep their offsets.

use crate::bucket::chunks::Stored;
use crate::bucket::inventory::Inventory;
use crate::bucket::point::Index;
use crate::bucket::survey::Object;
use crate::host::Host;
use crate::import::kafka::{KafkaLog, KafkaSegment, TieredCommits};
use crate::text::count;
use sordini_core::metadata::PartitionId;
use sordini_core::metadata::remote::{Chunk, ChunkName, CutEntry, Manifest};
use sordini_log::Offset;
use sordini_mutant::mutant;
use std::cmp::Reverse;
use std::ops::Range;

/// Where each offset of a partition comes from.
pub struct Layout {
    /// In order, without overlaps.
    pieces: Vec<Piece>,
    /// The records from here on are downloaded.
    local: Offset,
}

/// The offsets from `from` to the chunk's `next`.
#[derive(Clone, Copy)]
struct Piece {
    from: Offset,
    chunk: Chunk,
    object: Object,
    kind: Kind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Intact,
    Lost,
    /// The source had given it up already.
    Gap,
}

/// Consecutive offsets whose objects are lost.
pub struct Loss {
    pub offsets: Range<u64>,
    /// The first of those objects, and their number.
    objects: (Object, u64),
    /// The latest timestamp of the chunk before them, and theirs, ms.
    times: (Option<i64>, i64),
}

impl Layout {
    /// `others` are the points whose objects may replace lost ones.
    pub fn of(
        place: PartitionId,
        entry: &CutEntry,
        others: &[Index],
        inventory: &Inventory<'_>,
    ) -> Layout {
        let Manifest { start, end: tiered_end, .. } = entry.manifest;
        // Transactions that are open in the cut are aborted, but the footers of later chunks may
        // call them committed.
        let local = entry.settled().clamp(start, tiered_end);
        let (mut layout, mut at) = (Layout { pieces: Vec::new(), local }, start);
        for piece in pieces(place, entry, start..entry.position.end.max(tiered_end)) {
            let piece = Piece { from: piece.from.max(at), ..piece };
            if piece.chunk.next <= at {
                continue;
            }
            at = piece.chunk.next;
            if piece.kind == Kind::Gap || !inventory.is_lost(&piece.object) {
                layout.pieces.push(piece);
                continue;
            }
            // Its own tail may begin among its chunks.
            let donors = others.iter().filter_map(|index| index.get(&place)).chain([entry]);
            let mut spares: Vec<_> = donors.flat_map(|donor| spares(entry, donor, piece)).collect();
            spares.retain(|spare| !inventory.is_lost(&spare.object));
            layout.replace(start, piece, &spares);
        }
        // No manifest can list a tail, whose footer lacks the aborted transactions.
        let tail = layout.intact().find(|piece| piece.object.is_tail).map(|piece| piece.from);
        layout.local = tail.map_or(local, |from| from.min(local));
        layout
    }

    /// Appends as much of a lost piece as the spares have.
    fn replace(&mut self, start: Offset, lost: Piece, spares: &[Piece]) {
        let mut at = lost.from;
        while at < lost.chunk.next {
            let useful = spares.iter().filter(|spare| spare.chunk.next > at);
            let best = useful.min_by_key(|s| (s.from.max(at), s.object.is_tail, Reverse(s.next())));
            let resumes = best.map_or(lost.chunk.next, |spare| spare.from.max(at));
            if at < resumes {
                let chunk = Chunk { next: resumes, ..lost.chunk };
                self.pieces.push(Piece { from: at, chunk, kind: Kind::Lost, ..lost });
            }
            let Some(spare) = best else { return };
            // A manifest lists a chunk from its first offset on, so earlier pieces give way.
            let from =
                if spare.object.is_tail { resumes } else { spare.chunk.name.base.max(start) };
            self.pieces.truncate(self.pieces.partition_point(|piece| piece.from < from));
            if let Some(before) = self.pieces.last_mut() {
                before.chunk.next = before.chunk.next.min(from);
            }
            self.pieces.push(Piece { from, ..*spare });
            at = spare.chunk.next;
        }
    }

    fn intact(&self) -> impl Iterator<Item = &Piece> {
        self.pieces.iter().filter(|piece| piece.kind == Kind::Intact)
    }

    /// The objects that it needs.
    pub fn objects(&self) -> impl Iterator<Item = Object> {
        self.intact().map(|piece| piece.object)
    }

    /// Those of them that are downloaded.
    pub fn downloads(&self) -> impl Iterator<Item = (Object, Chunk)> {
        let local = self.intact().filter(|piece| piece.chunk.next > self.local);
        local.map(|piece| (piece.object, piece.chunk))
    }

    pub fn has_losses(&self) -> bool {
        self.pieces.iter().any(|piece| piece.kind == Kind::Lost)
    }

    pub fn losses(&self) -> Vec<Loss> {
        let (mut losses, mut before) = (Vec::new(), None);
        for run in self.pieces.chunk_by(|a, b| a.kind == b.kind) {
            let (first, last) = (run[0], run[run.len() - 1]);
            if first.kind == Kind::Lost {
                let objects = run.chunk_by(|a, b| a.object == b.object).count() as u64;
                let latest = run.iter().map(Piece::time_ms).fold(i64::MIN, i64::max);
                let (offsets, times) = (first.from.0..last.chunk.next.0, (before, latest));
                losses.push(Loss { offsets, objects: (first.object, objects), times });
            }
            before = Some(last.time_ms());
        }
        losses
    }

    /// What stays in the store. It begins with an intact chunk.
    pub fn manifest(&self, old: &Manifest) -> Manifest {
        let pieces = &self.pieces[..self.pieces.partition_point(|piece| piece.from < self.local)];
        let first = mutant!(
            O43,
            pieces.iter().take_while(|piece| piece.kind != Kind::Intact).count(),
            pieces.iter().rposition(|piece| piece.kind != Kind::Intact).map_or(0, |at| at + 1)
        );
        let listed = |piece: &Piece| {
            let chunk = Chunk { next: piece.chunk.next.min(self.local), ..piece.chunk };
            let name = ChunkName { base: piece.from, ..chunk.name };
            if piece.kind == Kind::Intact { chunk } else { Chunk { name, ..chunk.gap() } }
        };
        let chunks = pieces[first..].iter().map(listed).collect();
        let mut manifest = Manifest { chunks, ..old.clone() };
        if let Some(dropped) = pieces[..first].last() {
            manifest.start = dropped.chunk.next.min(self.local);
            manifest.epochs.trim(manifest.start.0.saturating_sub(1));
        }
        manifest.truncate(self.local);
        manifest
    }

    /// The partition as the source of a copy.
    pub fn log(&self, entry: &CutEntry, inventory: &Inventory<'_>) -> KafkaLog {
        let CutEntry { position, manifest, .. } = entry;
        let mut log = KafkaLog {
            start: self.local.0,
            end: position.end.0,
            epoch: Some((position.epoch.max(manifest.epoch), position.end.0)),
            compacted_through: entry.decided.through.0,
            tiered: self.manifest(manifest),
            rollbacks: entry.rollbacks.iter().map(|one| (one.producer_id, one.from.0)).collect(),
            ..KafkaLog::default()
        };
        let mut base = log.start;
        for Piece { chunk, object, kind, .. } in &self.pieces {
            if chunk.next <= self.local {
                continue;
            }
            if *kind == Kind::Intact {
                let (bytes, written_ms) = (chunk.bytes, chunk.appended_ms);
                log.segments.push(KafkaSegment { base, bytes, written_ms, ..Default::default() });
                let (key, body) = (object.key(), inventory.body(object));
                log.chunks.push(Stored { key, chunk: *chunk, body });
            } else {
                log.gaps.push(base..chunk.next.0);
            }
            base = chunk.next.0;
        }
        // A gap after the chunks may have had the markers that the manifest lists.
        let is_after = log.gaps.first().is_some_and(|gap| gap.start >= manifest.end.0);
        if is_after && !manifest.markers.is_empty() {
            // They need its offsets even if the log begins with it.
            log.segments.iter_mut().take(1).for_each(|first| first.base = log.start);
            let may_be_late = self.local < manifest.end;
            log.tiered_commits = TieredCommits { may_be_late, ..TieredCommits::of(manifest) };
            log.set_tiered_aborts(manifest);
        }
        log
    }
}

impl Piece {
    fn next(&self) -> Offset {
        self.chunk.next
    }

    fn time_ms(&self) -> i64 {
        if self.chunk.max_timestamp < 0 { self.chunk.appended_ms } else { self.chunk.max_timestamp }
    }
}

impl Loss {
    /// The note for the partition with this name.
    pub fn describe(&self, host: &dyn Host, name: &str) -> String {
        let (Range { start, end }, (first, objects)) = (&self.offsets, self.objects);
        let cause = match objects {
            1 => format!("{} has expired, or is missing or corrupt", first.key()),
            _ => format!("{objects} objects from {} on have expired, or are lost", first.key()),
        };
        let after = self.times.0.map(|ms| format!("from {} ", host.show_time(ms)));
        format!(
            "LOST, since {cause}: offsets {start} to {} of {name} (up to {}, {}until {})",
            end - 1,
            count(end - start, "record"),
            after.unwrap_or_default(),
            host.show_time(self.times.1)
        )
    }
}

/// The parts of an entry's chunks within some offsets. A tail may overlap the manifest.
fn pieces(
    place: PartitionId,
    entry: &CutEntry,
    Range { start, end }: Range<Offset>,
) -> impl Iterator<Item = Piece> {
    let tiered = entry.manifest.chunks_from(start).iter().take_while(move |c| c.name.base < end);
    let all = tiered.map(|chunk| (chunk, false)).chain(entry.tail.iter().map(|c| (c, true)));
    let piece = move |(chunk, is_tail): (&Chunk, bool)| Piece {
        from: chunk.name.base.max(start),
        chunk: Chunk { next: chunk.next.min(end), ..*chunk },
        object: Object { place, is_tail, name: chunk.name },
        kind: if chunk.is_gap() { Kind::Gap } else { Kind::Intact },
    };
    all.map(piece).filter(|piece| piece.from < piece.chunk.next)
}

/// What another point's entry has of a lost piece, as far as it is provably the same log.
fn spares(own: &CutEntry, donor: &CutEntry, lost: Piece) -> Vec<Piece> {
    let end = lost.chunk.next.min(donor.position.end);
    // Otherwise a record of the donor might have lost its tombstone or marker in our later pieces.
    if donor.cleaned != own.cleaned && end < own.cleaned.horizon {
        return Vec::new();
    }
    let all = pieces(lost.object.place, donor, lost.from..end);
    all.filter(|piece| piece.kind == Kind::Intact && agree(own, donor, piece.chunk.next)).collect()
}

/// Whether two entries have the same records below an offset. After an unclean election they may
/// not. Two logs with the same leader epoch at an offset are equal up to there.
fn agree(a: &CutEntry, b: &CutEntry, end: Offset) -> bool {
    let epoch_before = |entry: &CutEntry, at: Offset| {
        let Manifest { start, end, epochs, .. } = &entry.manifest;
        let tiered = (*start < at && at <= *end).then(|| epochs.epoch_of(at.0 - 1)).flatten();
        tiered.or(entry.position.last_epoch.filter(|_| at == entry.position.end))
    };
    let is_same = |at: Offset| epoch_before(a, at).is_some_and(|e| epoch_before(b, at) == Some(e));
    let (ours, theirs) = (a.position, b.position);
    ours.last_epoch.is_some()
        && (ours.epoch == theirs.epoch || ours.last_epoch == theirs.last_epoch)
        || [end, ours.end, theirs.end].into_iter().any(|at| at >= end && is_same(at))
}
