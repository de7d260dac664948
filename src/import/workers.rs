//! Runs jobs on a few threads, with a progress bar. The first error cancels the rest.

use crate::interrupt;
use crate::output::Progress;
use anyhow::{Result, ensure};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

/// Jobs that run at the same time: while one waits for a sync or a response, another works.
const THREADS: usize = 6;

/// What the jobs share.
#[derive(Default)]
pub struct Course {
    /// Work done, in the unit of the progress bar.
    pub done: AtomicU64,
    /// Set when the remaining work is not wanted.
    pub is_over: AtomicBool,
}

/// The results, in the order of the jobs.
pub fn run<J: Send, R: Send>(
    jobs: Vec<J>,
    mut progress: Progress,
    work: impl Fn(J, &Course) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    let (course, threads) = (Course::default(), jobs.len().min(THREADS));
    let jobs = Mutex::new(jobs.into_iter().enumerate());
    let next = || jobs.lock().expect("nobody panics with it").next();
    let (mut results, mut failure) = (Vec::new(), None);
    std::thread::scope(|scope| {
        let (sender, receiver) = channel();
        for sender in vec![sender; threads] {
            let (course, next, work) = (&course, &next, &work);
            scope.spawn(move || {
                while let Some((at, job)) = next().filter(|_| !course.is_over.load(Relaxed)) {
                    let _ = sender.send((at, work(job, course)));
                }
            });
        }
        loop {
            match receiver.recv_timeout(Duration::from_millis(20)) {
                Ok((at, Ok(result))) => results.push((at, result)),
                Ok((_, Err(error))) => _ = failure.get_or_insert(error),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
            progress.set(course.done.load(Relaxed));
            if failure.is_some() || interrupt::came().is_some() {
                course.is_over.store(true, Relaxed);
            }
        }
    });
    ensure!(interrupt::came().is_none(), "interrupted; run the command again to start over");
    results.sort_by_key(|(at, _)| *at);
    failure.map_or_else(|| Ok(results.into_iter().map(|(_, result)| result).collect()), Err)
}
