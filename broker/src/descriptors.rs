//! Divides the process's file descriptors between files and connections.
//!
//! Failing to open a file is fatal, since a write may depend on it, while a client can wait. So
//! connections get what the disk and a reserve leave, regardless of `max.connections`. Of that, the
//! network keeps a part for the other nodes.

use anyhow::{Result, bail};
use sordini_core::config::broker::BrokerConfig;
use sordini_disk::Descriptors;
use sordini_log::StorageConfig;

/// For standard streams, listeners, the runtime, the lock, a recording, briefly opened directories,
/// one extra file per disk thread, and the first connections of mirrors.
const RESERVE: u64 = 64;
/// The fewest connections with which a broker starts.
const CONNECTIONS_MIN: u64 = 16;

/// The number of connections that the open-file limit allows, after `reserved` descriptors for the
/// embedding program and the network threads. Logs if `max.connections` is higher.
///
/// # Errors
/// If the limit leaves too few.
pub fn connections_max(
    config: &BrokerConfig,
    descriptors: Descriptors,
    storage: &StorageConfig,
    reserved: u64,
) -> Result<usize> {
    let Descriptors { limit, disk } = descriptors;
    // One more file is being prepared, and the first is shorter.
    let journal = storage.journal.bytes.div_ceil(storage.journal.file_bytes).max(3) + 2;
    let others = disk + journal + RESERVE;
    let left = limit.saturating_sub(others);
    if left < CONNECTIONS_MIN {
        bail!(
            "the open-file limit is {limit}: expected at least {} ({others} for files and \
             {CONNECTIONS_MIN} for connections); raise the hard limit with ulimit -Hn, or \
             LimitNOFILE= in systemd",
            others + CONNECTIONS_MIN
        );
    }
    let (others, left) = (others + reserved, left.saturating_sub(reserved).max(CONNECTIONS_MIN));
    let peers = sordini_net::peer_descriptors(config.addresses.len()) as u64;
    let clients = left.saturating_sub(peers).max(CONNECTIONS_MIN);
    if u64::from(config.connections.broker.open) > clients {
        let peers = if peers > 0 { format!(" and {peers} for other nodes") } else { String::new() };
        let why = format!(
            "connections are limited to {clients} by the open-file limit of {limit}, of which \
             {others} are reserved for files{peers}; raise the hard limit with ulimit -Hn, or \
             LimitNOFILE= in systemd"
        );
        // Warn only if the key was set explicitly.
        match config.given.contains_key("max.connections") {
            true => tracing::warn!("{why}"),
            false => tracing::debug!("{why}"),
        }
    }
    Ok(usize::try_from(left).unwrap_or(usize::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn left(limit: u64, disk: u64, key: Option<&str>) -> Result<usize> {
        let given = key.map(|n| ("max.connections".to_owned(), n.to_owned()));
        let config = BrokerConfig::new(given.into_iter().collect()).expect("good keys");
        let mut storage = StorageConfig::default();
        (storage.journal.bytes, storage.journal.file_bytes) = (12 << 24, 1 << 24);
        connections_max(&config, Descriptors { limit, disk }, &storage, 0)
    }

    #[test]
    fn connections_get_what_files_leave_since_the_key_can_be_raised_later() {
        assert_eq!(left(1024, 512, None).unwrap(), 1024 - 512 - 14 - 64);
        assert_eq!(left(1024, 512, Some("434")).unwrap(), 434);
        assert_eq!(left(1024, 512, Some("435")).unwrap(), 434);
        assert_eq!(left(1024, 512, Some("7")).unwrap(), 434);
    }

    #[test]
    fn a_limit_that_leaves_nobody_is_refused_with_the_remedy() {
        assert_eq!(left(222, 128, None).unwrap(), 16);
        let text = left(221, 128, None).unwrap_err().to_string();
        assert!(text.contains("expected at least 222") && text.contains("ulimit -Hn"), "{text}");
    }
}
