//! Which chunks are merged.
//!
//! A run of small chunks is merged once it has eight times the size of its largest, so a byte is
//! uploaded once for each factor of eight; or once nothing can be added to it. The result is no
//! larger and spans no more time than a segment, because retention deletes whole chunks.

use crate::config::topic::TopicConfig;
use crate::metadata::remote::Chunk;
use sordini_log::Offset;
use std::ops::Range;

const GROWTH: u64 = 8;
/// A chunk is small if so many fit a merged one. A run that cannot grow needs as many.
pub(super) const RUN_MIN: usize = 4;
/// The most chunks in one merge.
const RUN_MAX: usize = 64;
/// A merged chunk has at most this share of what retention keeps.
const RETENTION_SHARE: u64 = 8;

/// The limits of a merged chunk.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    bytes: u64,
    span_ms: u64,
}

impl Bounds {
    pub fn new(config: &TopicConfig, chunk_bytes_max: u64) -> Bounds {
        let share = |limit: Option<u64>| limit.map_or(u64::MAX, |limit| limit / RETENTION_SHARE);
        Bounds {
            bytes: chunk_bytes_max
                .min(config.segment_bytes.into())
                .min(share(config.retention_bytes)),
            span_ms: config.segment_ms.min(share(config.retention_ms)),
        }
    }

    /// The next run. Chunks that the replicas still have stay as they are, so they can be repaired.
    /// So do the last one, and the first, of which nothing says when it began.
    pub fn run(
        self,
        chunks: &[Chunk],
        local_start: Offset,
        is_usable: &dyn Fn(&Chunk) -> bool,
    ) -> Option<Range<usize>> {
        let offloaded = chunks.partition_point(|chunk| chunk.next <= local_start);
        let (count, mut closed) = (offloaded.min(chunks.len().saturating_sub(1)), None);
        for first in 1..count {
            let fits = |chunk: &Chunk, total: u64| {
                let span_ms = chunk.appended_ms.saturating_sub(chunks[first - 1].appended_ms);
                (1..=self.bytes / RUN_MIN as u64).contains(&chunk.bytes)
                    && total + chunk.bytes <= self.bytes
                    && span_ms.max(0) as u64 <= self.span_ms
                    // Records without a timestamp expire by another clock.
                    && (chunk.max_timestamp < 0) == (chunks[first].max_timestamp < 0)
                    && is_usable(chunk)
            };
            let (mut end, mut total, mut largest, mut grown) = (first, 0, 0, None);
            while end < count && end - first < RUN_MAX && fits(&chunks[end], total) {
                (total, largest) = (total + chunks[end].bytes, chunks[end].bytes.max(largest));
                end += 1;
                grown = (total >= GROWTH * largest).then_some(first..end).or(grown);
            }
            if grown.is_some() {
                return grown;
            }
            if end < count && end - first >= RUN_MIN {
                closed.get_or_insert(first..end);
            }
        }
        closed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WEEK_MS: u64 = 7 * 86_400_000;
    const DEFAULT: Bounds = Bounds { bytes: 16 << 20, span_ms: WEEK_MS };

    /// Uploads a chunk every 30 s, and merges after each `every`. Returns the chunks, the most that
    /// there were after a merge, and how often a byte was uploaded.
    fn trickle(
        bounds: Bounds,
        count: u64,
        every: u64,
        size: fn(u64) -> u64,
    ) -> (Vec<Chunk>, usize, f64) {
        let (mut chunks, mut most, mut uploaded) = (Vec::new(), 0, 0);
        for n in 1..=count {
            let appended_ms = 30_000 * n as i64;
            chunks.push(Chunk { next: Offset(n), bytes: size(n), appended_ms, ..Chunk::default() });
            uploaded += size(n);
            if n.is_multiple_of(every) {
                while let Some(run) = bounds.run(&chunks, Offset(n), &|_| true) {
                    let bytes = chunks[run.clone()].iter().map(|chunk| chunk.bytes).sum();
                    let merged = Chunk { bytes, ..chunks[run.end - 1] };
                    chunks.splice(run, [merged]);
                    uploaded += bytes;
                }
                most = most.max(chunks.len());
            }
        }
        (chunks, most, uploaded as f64 / (1..=count).map(size).sum::<u64>() as f64)
    }

    #[test]
    fn ten_times_the_history_adds_a_few_chunks_and_at_most_two_uploads_of_a_byte() {
        let sizes: [fn(u64) -> u64; 2] = [|_| 200, |n| 100 + n * n * 7919 % 1009];
        for size in sizes {
            let [(_, day, short), (_, days, long)] =
                [1000, 10_000].map(|count| trickle(DEFAULT, count, 1, size));
            assert!(day <= 50 && days <= day + 25, "{day}, {days}");
            assert!(long <= 5.5 && long <= short + 2.0, "{short}, {long}");
        }
    }

    #[test]
    fn a_backlog_of_small_chunks_shrinks() {
        let (chunks, _, uploads) = trickle(DEFAULT, 3000, 3000, |_| 200);
        assert!(chunks.len() <= 20 && uploads <= 4.0, "{}, {uploads}", chunks.len());
    }

    #[test]
    fn merged_chunks_keep_the_granularity_of_segments() {
        let (chunks, ..) = trickle(Bounds { bytes: 10_000, span_ms: WEEK_MS }, 1000, 1, |_| 200);
        assert!(chunks.iter().all(|chunk| chunk.bytes <= 10_000) && chunks.len() <= 40);
        let (chunks, ..) = trickle(Bounds { span_ms: 3_600_000, ..DEFAULT }, 1200, 1, |_| 200);
        assert!(chunks.is_sorted_by(|a, b| b.appended_ms - a.appended_ms <= 3_600_000));
        assert!(chunks.len() <= 40, "{}", chunks.len());
        assert_eq!(trickle(DEFAULT, 100, 1, |_| 5 << 20).0.len(), 100);
    }
}
