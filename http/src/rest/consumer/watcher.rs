//! Wakes waiting polls when their partitions have records.
//!
//! For each leader, one task looks up the end offsets of all awaited partitions. It does so as the
//! operator, over the in-process connection, from which the broker forwards ListOffsets. A woken
//! poll fetches as its own user.

use super::Shared;
use super::nodes::Work;
use super::positions::{list_request, listed};
use super::topology::{NO_LEADER, RECENT, USUAL_AGE};
use crate::rest::lock;
use anyhow::Result;
use sordini_client::consumer::Isolation;
use sordini_client::offsets::LATEST;
use sordini_client::{Cluster, TopicPartition};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::sleep;

/// The pause between lookups. It grows with the number of partitions, which bounds their cost.
const INTERVAL_MIN: Duration = Duration::from_millis(40);
const INTERVAL_PER_PARTITION: Duration = Duration::from_micros(100);
const INTERVAL_MAX: Duration = Duration::from_millis(500);
/// Partitions per request, which the leader serves in one turn of its event loop.
const PARTITIONS_MAX: usize = 200;

/// Why a poll was woken.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Wake {
    /// A partition of this leader does not end at the poll's position.
    Records(i32),
    /// A partition has another leader.
    Moved,
}

/// A leader, and which of its end offsets matters.
type Key = (i32, Isolation);
/// The polls that wait for a partition, by number, with their positions.
type Waiters = BTreeMap<u64, (i64, mpsc::Sender<Wake>)>;

/// The waiting polls.
#[derive(Default)]
pub struct Watcher {
    /// A key is present exactly while its task runs.
    awaited: Mutex<BTreeMap<Key, BTreeMap<TopicPartition, Waiters>>>,
    numbers: AtomicU64,
}

/// Removes a poll's entries, also if its client disconnects.
struct Registration<'a> {
    watcher: &'a Watcher,
    number: u64,
    entries: Vec<(Key, TopicPartition)>,
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        let mut awaited = lock(&self.watcher.awaited);
        for (key, partition) in &self.entries {
            let Some(partitions) = awaited.get_mut(key) else { continue };
            let Some(waiters) = partitions.get_mut(partition) else { continue };
            waiters.remove(&self.number);
            if waiters.is_empty() {
                partitions.remove(partition);
            }
        }
    }
}

/// Waits until there is a reason to fetch. `positions` has the leader of each partition.
pub async fn wait(
    shared: &Arc<Shared>,
    isolation: Isolation,
    positions: Vec<(i32, TopicPartition, i64)>,
) -> Wake {
    let (watcher, (sender, mut woken)) = (&shared.watcher, mpsc::channel(1));
    let number = watcher.numbers.fetch_add(1, Ordering::Relaxed);
    let mut registration = Registration { watcher, number, entries: Vec::new() };
    for (leader, partition, position) in positions {
        let (key, mut awaited) = ((leader, isolation), lock(&watcher.awaited));
        let partitions = awaited.entry(key).or_insert_with(|| {
            tokio::spawn(watch(shared.clone(), key));
            BTreeMap::new()
        });
        partitions.entry(partition.clone()).or_default().insert(number, (position, sender.clone()));
        registration.entries.push((key, partition));
    }
    woken.recv().await.expect("a sender is alive here")
}

/// Watches one leader until no poll waits for it.
async fn watch(shared: Arc<Shared>, key @ (leader, isolation): Key) {
    let (nodes, mut pause) = (&shared.nodes, INTERVAL_MIN);
    loop {
        sleep(pause).await;
        let partitions: Vec<TopicPartition> = {
            let mut awaited = lock(&shared.watcher.awaited);
            if awaited[&key].is_empty() {
                awaited.remove(&key);
                return;
            }
            awaited[&key].keys().cloned().collect()
        };
        let count = partitions.len();
        let ask = move |cluster: &mut Cluster| end_offsets(cluster, &partitions, isolation);
        let ends = match leader {
            NO_LEADER => BTreeMap::new(),
            _ => nodes.call(nodes.operator(), leader, Work::Watch, ask).await.unwrap_or_default(),
        };
        let topology = shared.topology(if ends.len() < count { RECENT } else { USUAL_AGE }).await;
        for (partition, waiters) in &lock(&shared.watcher.awaited)[&key] {
            let has_moved = topology.as_ref().is_ok_and(|now| now.leader(partition) != leader);
            let end = ends.get(partition);
            // A full channel means that the poll has been woken already.
            for (position, sender) in waiters.values() {
                if has_moved {
                    let _ = sender.try_send(Wake::Moved);
                } else if end.is_some_and(|end| end != position) {
                    let _ = sender.try_send(Wake::Records(leader));
                }
            }
        }
        pause = (INTERVAL_MIN + INTERVAL_PER_PARTITION * count as u32).min(INTERVAL_MAX);
    }
}

/// The end offsets of those partitions that have no error.
fn end_offsets(
    cluster: &mut Cluster,
    partitions: &[TopicPartition],
    isolation: Isolation,
) -> Result<BTreeMap<TopicPartition, i64>> {
    let mut ends = BTreeMap::new();
    for chunk in partitions.chunks(PARTITIONS_MAX) {
        let wanted: Vec<_> = chunk.iter().map(|partition| (partition.clone(), LATEST)).collect();
        let found = listed(cluster.call(&list_request(&wanted, isolation))?);
        ends.extend(found.filter_map(|(partition, end)| Some((partition, end.ok()?))));
    }
    Ok(ends)
}
