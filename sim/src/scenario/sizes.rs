//! Sizes of storage and limits: three sets, and single keys on top of them.

use super::{BadInput, Params};
use sordini_core::limits::Limits;
use sordini_log::disk::BLOCK_BYTES;
use sordini_log::journal::JournalConfig;
use sordini_log::storage::{RecycleConfig, StorageConfig};

/// Names of the sets, smallest first.
pub const SIZES: &[&str] = &["tiny", "small", "default"];

/// So small that the journal wraps and the cache overflows within a few hundred operations.
const TINY: StorageConfig = StorageConfig {
    journal: JournalConfig {
        bytes: 128 << 10,
        file_bytes: 48 << 10,
        first_file_bytes: 24 << 10,
        group_bytes_max: 16 << 10,
        queue_bytes_max: 64 << 10,
    },
    cache_bytes_max: 5000,
    cache_age_ms_max: 30_000,
    write_bytes_min: 1000,
    write_linger_ms: 5,
    crowded_logs: 64,
    piece_bytes_max: 2000,
    piece_grain_bytes: 64,
    straight_bytes_min: 1500,
    straight_grain_bytes: 512,
    sync_bytes_max: 3000,
    backlog_bytes_max: 40_000,
    pieces_max: 2,
    reserve_bytes: 0,
    retry_ms: 5,
    recycle: RecycleConfig::OFF,
};

/// So small that the journal wraps every few seconds.
const SMALL: StorageConfig = StorageConfig {
    journal: JournalConfig {
        bytes: 2 << 20,
        file_bytes: 512 << 10,
        first_file_bytes: 128 << 10,
        group_bytes_max: 128 << 10,
        queue_bytes_max: 512 << 10,
    },
    cache_bytes_max: 256 << 10,
    cache_age_ms_max: 30_000,
    write_bytes_min: 32 << 10,
    write_linger_ms: 200,
    crowded_logs: 64,
    piece_bytes_max: 64 << 10,
    piece_grain_bytes: 4 << 10,
    straight_bytes_min: 16 << 10,
    straight_grain_bytes: 4 << 10,
    sync_bytes_max: 256 << 10,
    backlog_bytes_max: 1 << 20,
    pieces_max: 4,
    reserve_bytes: 1 << 20,
    retry_ms: 50,
    recycle: RecycleConfig::OFF,
};

/// `[storage]`.
pub fn storage(root: &Params<'_>) -> Result<StorageConfig, BadInput> {
    let Some(table) = root.table("storage")? else { return Ok(SMALL) };
    let mut sizes = match table.choice("size", SIZES)? {
        Some(0) => TINY,
        Some(2) => StorageConfig::default(),
        _ => SMALL,
    };
    for (key, field) in [
        ("cache_bytes_max", &mut sizes.cache_bytes_max),
        ("cache_age_ms_max", &mut sizes.cache_age_ms_max),
        ("write_bytes_min", &mut sizes.write_bytes_min),
        ("write_linger_ms", &mut sizes.write_linger_ms),
        ("crowded_logs", &mut sizes.crowded_logs),
        ("piece_bytes_max", &mut sizes.piece_bytes_max),
        ("straight_bytes_min", &mut sizes.straight_bytes_min),
        ("sync_bytes_max", &mut sizes.sync_bytes_max),
        ("reserve_bytes", &mut sizes.reserve_bytes),
        ("retry_ms", &mut sizes.retry_ms),
        ("recycle_bytes_max", &mut sizes.recycle.bytes_max),
        ("recycle_file_bytes_min", &mut sizes.recycle.file_bytes_min),
    ] {
        *field = table.number(key, 0..1 << 40)?.unwrap_or(*field);
    }
    // With less than this nothing at all could be done.
    let block = BLOCK_BYTES as u64;
    for (key, least, field) in [
        ("journal_bytes", 2 * block, &mut sizes.journal.bytes),
        ("journal_file_bytes", 2 * block, &mut sizes.journal.file_bytes),
        ("journal_first_file_bytes", 2 * block, &mut sizes.journal.first_file_bytes),
        ("group_bytes_max", block, &mut sizes.journal.group_bytes_max),
        ("queue_bytes_max", block, &mut sizes.journal.queue_bytes_max),
        ("backlog_bytes_max", 1000, &mut sizes.backlog_bytes_max),
    ] {
        *field = table.number(key, least..1 << 31)?.unwrap_or(*field);
    }
    // The audit expects deleted records to be gone once the disks have been idle for 2 s.
    sizes.recycle.keep_ms = table.number("recycle_ms", 1..2000)?.unwrap_or(1500);
    sizes.piece_grain_bytes =
        table.number("piece_grain_bytes", 1..1 << 40)?.unwrap_or(sizes.piece_grain_bytes);
    sizes.pieces_max =
        table.number("pieces_max", 1..1000)?.unwrap_or(u64::from(sizes.pieces_max)) as u32;
    table.finish()?;
    Ok(sizes)
}

/// `[limits]`.
pub fn limits(root: &Params<'_>) -> Result<Limits, BadInput> {
    let mut limits = Limits::default();
    let Some(table) = root.table("limits")? else { return Ok(limits) };
    macro_rules! read {
        ($($key:ident)+) => {$(
            if let Some(number) = table.number(stringify!($key), 1..1 << 31)? {
                limits.$key = number as _;
            }
        )+};
    }
    read! {
        request_bytes_max requests_in_flight_max unsent_bytes_max fetch_bytes_max fetch_sessions_max
        partitions_max producers_per_partition_max fetch_wait_ms_max fetch_pace_us
        group_log_bytes_min check_ns_max check_bytes_max replication_bytes_max intake_bytes_max
        mirror_interval_ms state_piece_bytes messages_astray aborted_filed_min scan_items_max
        compaction_keys_max compaction_piece_bytes chunk_bytes_max chunk_block_bytes
        remote_cache_bytes store_timeout_ms
    }
    let first = |key, end: u64| Ok(table.number(key, 0..end)?.unwrap_or(0));
    let wait_ms = table.number("preferred_wait_ms", 0..1 << 31)?;
    limits.preferred_wait_ms = wait_ms.unwrap_or(limits.preferred_wait_ms);
    limits.first_offset = first("first_offset", 1 << 62)?;
    limits.first_leader_epoch = first("first_leader_epoch", 1 << 31)? as u32;
    // An empty replica counts as a prefix of epoch 0, which must therefore begin at offset 0.
    limits.first_leader_epoch = limits.first_leader_epoch.max((limits.first_offset > 0).into());
    limits.first_producer_epoch = first("first_producer_epoch", i16::MAX as u64)? as u16;
    table.finish()?;
    Ok(limits)
}
