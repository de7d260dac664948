//! Runs jobs with values and results on the host's workers.

use crate::host::{Course, Host, Total};
use anyhow::Result;
use std::sync::{Mutex, MutexGuard};

/// The results, in the order of the jobs.
pub fn run<J: Send, R: Send>(
    host: &dyn Host,
    jobs: Vec<J>,
    total: Total,
    work: impl Fn(&dyn Host, J, &Course) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    let slots: Vec<_> = jobs.into_iter().map(|job| Mutex::new((Some(job), None))).collect();
    host.run(slots.len(), total, &|host, at, course| {
        let job = lock(&slots[at]).0.take().expect("each job runs once");
        let result = work(host, job, course)?;
        lock(&slots[at]).1 = Some(result);
        Ok(())
    })?;
    Ok(slots.iter().map(|slot| lock(slot).1.take().expect("every job has run")).collect())
}

fn lock<T>(slot: &Mutex<T>) -> MutexGuard<'_, T> {
    slot.lock().expect("nothing panics while it is held")
}
