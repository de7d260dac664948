//! A storage that reaches everything quickly.

use sordini_log::journal::JournalConfig;
use sordini_log::storage::{RecycleConfig, StorageConfig};
use sordini_sim::chance::Chance;
use sordini_sim::failure::Failure;
use sordini_sim::storage::Rig;

/// Sizes so small that the journal wraps, segments roll and the cache overflows within a hundred operations.
pub fn tiny(seed: u64) -> StorageConfig {
    let mut chance = Chance::new(seed, 9);
    let file_bytes = [16 << 10, 24 << 10, 32 << 10][chance.index(3)];
    StorageConfig {
        journal: JournalConfig {
            bytes: file_bytes * (2 + chance.below(4)),
            file_bytes,
            first_file_bytes: [file_bytes / 2, file_bytes][chance.index(2)],
            group_bytes_max: 8 << 10,
            queue_bytes_max: 16 << 10,
        },
        cache_bytes_max: 2000 + chance.below(6000),
        cache_age_ms_max: 30_000,
        write_bytes_min: 1 + chance.below(2000),
        write_linger_ms: 1 + chance.below(10),
        crowded_logs: [64, 0, 64, 1][seed as usize % 4],
        piece_bytes_max: 500 + chance.below(3000),
        piece_grain_bytes: 1 + chance.below(300),
        straight_bytes_min: [u64::MAX, 1, 1, 2000][chance.index(4)],
        straight_grain_bytes: 512,
        sync_bytes_max: 500 + chance.below(6000),
        backlog_bytes_max: 4000 + chance.below(60_000),
        pieces_max: 1 + chance.below(3) as u32,
        reserve_bytes: 0,
        retry_ms: 5,
        recycle: RecycleConfig {
            bytes_max: [0, 10_000, 1 << 20][chance.index(3)],
            file_bytes_min: 1,
            keep_ms: 20 + chance.below(200),
        },
    }
}

/// Runs on a new rig. An event log costs more than the run, so only a failure is repeated with one.
pub fn told_on_failure<T>(
    seed: u64,
    run: impl Fn(&mut Rig) -> Result<T, Failure>,
) -> Result<T, Failure> {
    run(&mut Rig::new(seed, tiny(seed))).map_err(|failure| {
        let mut rig = Rig::new(seed, tiny(seed));
        rig.story = Some(Vec::new());
        let _ = run(&mut rig);
        Failure { story: rig.story.unwrap_or_default(), ..failure }
    })
}
