//! Threads for blocking work. Each kind of work has its own, so that none can starve another.

use crate::error::ApiError;
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, watch};

/// How long work may wait for a thread.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(30);
/// No work starts while responses of this size wait for their clients.
const UNSENT_BYTES_MAX: usize = 256 << 20;

/// A bounded number of threads, and a queue that holds none.
#[derive(Clone)]
pub struct Lane {
    what: &'static str,
    threads: Arc<Semaphore>,
    unsent: Arc<Unsent>,
}

impl Lane {
    /// A lane that pauses while too much is `unsent`.
    pub fn new(what: &'static str, threads: usize, unsent: Arc<Unsent>) -> Lane {
        Lane { what, threads: Arc::new(Semaphore::new(threads)), unsent }
    }

    /// Runs `work` on a thread. If the client disconnects, the future is dropped: work that has
    /// not started then never does, and work that has started runs to its end.
    pub async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let turn = async {
            let thread = self.threads.clone().acquire_owned().await;
            let _ = self.unsent.0.subscribe().wait_for(|bytes| *bytes < UNSENT_BYTES_MAX).await;
            thread.expect("nobody closes it")
        };
        let thread = tokio::time::timeout(QUEUE_TIMEOUT, turn).await.map_err(|_| {
            ApiError::new(503, format!("too many {} are waiting; retry later", self.what))
        })?;
        let done = tokio::task::spawn_blocking(move || {
            let _thread = thread;
            work()
        });
        let panicked = |_| ApiError::new(500, "internal error: the request handler panicked");
        done.await.map_err(panicked)?
    }
}

/// The size of the responses that are in memory because their clients have not read them.
#[derive(Default)]
pub struct Unsent(watch::Sender<usize>);

impl Unsent {
    /// Counts a body until the last of its bytes is dropped.
    pub fn track(self: &Arc<Unsent>, body: Vec<u8>) -> Bytes {
        self.0.send_modify(|bytes| *bytes += body.len());
        Bytes::from_owner(Tracked { body, unsent: self.clone() })
    }
}

struct Tracked {
    body: Vec<u8>,
    unsent: Arc<Unsent>,
}

impl AsRef<[u8]> for Tracked {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

impl Drop for Tracked {
    fn drop(&mut self) {
        self.unsent.0.send_modify(|bytes| *bytes -= self.body.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicBool, Ordering};

    #[tokio::test]
    async fn work_waits_until_clients_have_read_their_responses() {
        let (unsent, has_run) = (Arc::<Unsent>::default(), Arc::new(AtomicBool::new(false)));
        let (body, lane) = (unsent.track(vec![0; UNSENT_BYTES_MAX]), Lane::new("tests", 1, unsent));
        let flag = has_run.clone();
        let work = move || Ok(flag.swap(true, Ordering::SeqCst));
        let mut run = std::pin::pin!(lane.run(work));
        assert!(tokio::time::timeout(Duration::from_millis(20), &mut run).await.is_err());
        assert!(!has_run.load(Ordering::SeqCst));
        drop(body);
        assert_eq!(run.await, Ok(false));
    }
}
