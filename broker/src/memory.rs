//! The memory budget, and the buffer sizes that follow from it.

use sordini_core::config::broker::BrokerConfig;
use sordini_core::limits::Limits;
use std::fs;
use std::path::Path;

/// The budget of a machine with enough memory.
const DEFAULT_BYTES: u64 = 512 << 20;
/// The least that the key accepts.
const MIN_BYTES: u64 = 32 << 20;
/// Code, stacks and staging buffers, which do not shrink with the budget.
const FIXED_BYTES: u64 = 32 << 20;
/// The code, the thread and the connections of the object store's client.
const STORE_CLIENT_BYTES: u64 = 16 << 20;
/// A larger chunk saves few requests, and makes a failed upload expensive.
const CHUNK_BYTES_MAX: u64 = 64 << 20;

/// `memory.budget.bytes`, divided among the buffers that fill under load. They rarely all fill
/// at once, which leaves room for the journal's queue and the allocator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryBudget(pub u64);

impl MemoryBudget {
    /// The configured budget, or one that suits this node's share of the memory.
    pub fn of(config: &BrokerConfig) -> MemoryBudget {
        let share = || limit(Path::new("/")).map(|bytes| bytes / u64::from(config.machine_nodes));
        config.memory_budget_bytes.map_or_else(|| Self::within(share()), MemoryBudget)
    }

    /// The other half is for partitions, connections and the page cache.
    fn within(limit: Option<u64>) -> MemoryBudget {
        MemoryBudget(
            limit.map_or(DEFAULT_BYTES, |bytes| (bytes / 2).clamp(MIN_BYTES, DEFAULT_BYTES)),
        )
    }

    /// Takes a quarter for tiered storage if that is enabled.
    pub fn split(self, is_tiered: bool) -> (MemoryBudget, TieringBudget) {
        let part = if is_tiered { self.0 / 4 } else { 0 };
        (MemoryBudget(self.0 - part), TieringBudget(part))
    }

    fn variable_bytes(self) -> u64 {
        self.0 - FIXED_BYTES.min(self.0 / 8 * 5)
    }

    /// The tail cache.
    pub fn cache_bytes(self) -> u64 {
        self.variable_bytes() / 20 * 7
    }

    /// The part of the cache that may wait for its segment.
    pub fn backlog_bytes(self) -> u64 {
        self.variable_bytes() / 15 * 4
    }

    /// The journal, which recovery holds in memory beside the code.
    pub fn journal_bytes(self) -> u64 {
        (self.0 / 2).min(self.variable_bytes())
    }

    /// A commit batch. The journal keeps the buffers of two.
    pub fn group_bytes(self) -> u64 {
        self.0 / 64
    }

    /// Threads that write large batches. The staging buffers of eight are in the fixed part.
    pub fn sync_threads(self) -> usize {
        (self.0 / (32 << 20)).clamp(8, 16) as usize
    }

    /// Large Produce requests that are being received or wait for room.
    pub fn intake_bytes(self) -> u64 {
        self.variable_bytes() / 8
    }

    /// Decrypted records of requests that wait for their turn.
    pub fn tls_bytes(self) -> u64 {
        self.0 / 16
    }

    /// Batches that wait for validation.
    pub fn validation_bytes(self) -> u64 {
        self.0 / 8
    }

    /// Chunks of segments on their way to consumers.
    pub fn file_bytes(self) -> u64 {
        self.0 / 8
    }

    /// Records on their way to one other node.
    pub fn replication_bytes(self) -> u64 {
        (self.0 / 64).min(Limits::default().replication_bytes_max)
    }

    /// Requests that have arrived in part, with room for one more of the largest size.
    pub fn unfinished_bytes(self, request_bytes_max: u32) -> u64 {
        self.0 / 4 + u64::from(request_bytes_max)
    }

    /// The cleaner's table of keys.
    pub fn dedupe_bytes(self) -> u64 {
        self.0 / 4
    }
}

/// The part of the budget for uploads and remote reads.
#[derive(Clone, Copy, Debug)]
pub struct TieringBudget(pub u64);

impl TieringBudget {
    /// Uploads hold four chunks, and get up to half. The other limits are the defaults.
    pub fn limits(self) -> Limits {
        if self.0 == 0 {
            return Limits::default();
        }
        let buffers = self.0 - STORE_CLIENT_BYTES.min(self.0 / 2);
        let chunk_bytes_max = (buffers / 8).min(CHUNK_BYTES_MAX);
        let remote_cache_bytes = buffers - 4 * chunk_bytes_max;
        Limits { chunk_bytes_max, remote_cache_bytes, ..Limits::default() }
    }
}

/// The lowest of the machine's memory and the limits of this process's cgroups, in the file system
/// at `root`. Libraries for this read only the topmost cgroup, which misses systemd's `MemoryMax`.
fn limit(root: &Path) -> Option<u64> {
    let read = |path: &Path| fs::read_to_string(root.join(path)).unwrap_or_default();
    let meminfo = read(Path::new("proc/meminfo"));
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:")?.strip_suffix("kB"));
    let mut limits =
        Vec::from_iter(total.and_then(|kib| kib.trim().parse::<u64>().ok()?.checked_mul(1024)));
    for line in read(Path::new("proc/self/cgroup")).lines() {
        let [_, controllers, group] = line.splitn(3, ':').collect::<Vec<_>>()[..] else { continue };
        let (mount, files) = match controllers {
            "" => ("sys/fs/cgroup", &["memory.max", "memory.high"][..]),
            _ if controllers.split(',').any(|name| name == "memory") => {
                ("sys/fs/cgroup/memory", &["memory.limit_in_bytes"][..])
            }
            _ => continue,
        };
        // In a container the group's own directory may be mounted as the topmost one.
        for group in Path::new(group.trim_start_matches('/')).ancestors() {
            let texts = files.iter().map(|file| read(&Path::new(mount).join(group).join(file)));
            limits.extend(texts.filter_map(|text| text.trim().parse::<u64>().ok()));
        }
    }
    limits.into_iter().min()
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_log::StorageConfig;

    fn limit_with(files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        limit(root.path())
    }

    #[test]
    fn the_lowest_limit_of_the_machine_and_all_enclosing_cgroups_counts() {
        let machine = ("proc/meminfo", "MemTotal:        8000 kB\nMemFree:  1 kB\n");
        assert_eq!(limit_with(&[]), None);
        assert_eq!(limit_with(&[machine]), Some(8_192_000));
        let service = [
            machine,
            ("proc/self/cgroup", "0::/system.slice/sordini.service\n"),
            ("sys/fs/cgroup/system.slice/sordini.service/memory.max", "max\n"),
            ("sys/fs/cgroup/system.slice/memory.high", "5000\n"),
        ];
        assert_eq!(limit_with(&service), Some(5000));
        let container =
            [machine, ("proc/self/cgroup", "0::/\n"), ("sys/fs/cgroup/memory.max", "6000\n")];
        assert_eq!(limit_with(&container), Some(6000));
        let version_1 = [
            machine,
            ("proc/self/cgroup", "5:cpu:/other\n4:memory:/docker/a:b\n"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "7000\n"),
        ];
        assert_eq!(limit_with(&version_1), Some(7000));
    }

    #[test]
    fn the_default_is_half_the_limit_within_bounds() {
        let budgets = [None, Some(8 << 30), Some(256 << 20), Some(1)].map(MemoryBudget::within);
        assert_eq!(budgets.map(|budget| budget.0 >> 20), [512, 512, 128, 32]);
    }

    #[test]
    fn a_small_budget_leaves_room_for_the_process_itself() {
        let mib = |budget: MemoryBudget| (budget.cache_bytes() >> 20, budget.backlog_bytes() >> 20);
        assert_eq!([128 << 20, MIN_BYTES].map(MemoryBudget).map(mib), [(33, 25), (4, 3)]);
    }

    #[test]
    fn tiered_storage_takes_its_memory_from_the_other_buffers() {
        let mib = |budget: u64| {
            let (rest, tiering) = MemoryBudget(budget << 20).split(true);
            let Limits { chunk_bytes_max, remote_cache_bytes, .. } = tiering.limits();
            [rest.0, chunk_bytes_max, remote_cache_bytes].map(|bytes| bytes >> 20)
        };
        assert_eq!([128, 512, 4096].map(mib), [[96, 2, 8], [384, 14, 56], [3072, 64, 752]]);
    }

    #[test]
    fn the_default_gives_the_sizes_that_the_simulator_calls_default() {
        let (budget, storage) = (MemoryBudget(DEFAULT_BYTES), StorageConfig::default());
        assert_eq!(budget.cache_bytes(), storage.cache_bytes_max);
        assert_eq!(budget.backlog_bytes(), storage.backlog_bytes_max);
        assert_eq!(budget.intake_bytes(), Limits::default().intake_bytes_max);
        assert_eq!(budget.validation_bytes(), Limits::default().check_bytes_max);
    }
}
