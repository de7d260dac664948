//! Child processes that parse, compare and apply schemas, so that the broker never does.
//!
//! A small schema can make a parser overflow its stack or take exponential time and memory, and
//! no check of the text rules that out. So the work is done by this binary in another process,
//! under limits. Exceeding one ends that process and fails one request.
//!
//! | module | what |
//! |---|---|
//! | [`pool`] | starts, reuses and retires workers |
//! | [`process`] | one worker, seen from the broker |
//! | [`protocol`] | jobs and replies |
//! | [`child`] | the worker's `main` |
//! | [`jobs`] | what it does |

pub mod child;
mod jobs;
pub mod pool;
mod process;
pub mod protocol;

use std::time::Duration;

/// Workers in one pool.
const POOL_WORKERS: usize = 2;
/// Workers that run at once: one pool does quick conversions, and another everything else.
pub const WORKERS_MAX: usize = 2 * POOL_WORKERS;
/// Memory that a worker may add after its start: address space on Linux, else resident memory.
pub const MEMORY_BYTES_MAX: u64 = 512 << 20;
/// Stack of a worker, as part of that memory.
pub const STACK_BYTES: usize = 32 << 20;
/// Time for one job.
pub const JOB_TIME_MAX: Duration = Duration::from_secs(10);

/// The only argument of a worker process. It is not a command for users.
const ARGUMENT: &str = "--schema-worker";
/// What `ps` and `top` call a worker.
const NAME: &str = "sordini-schemas";
/// Exit code of a worker that panicked.
const PANICKED: i32 = 101;
/// Exit code of a worker that found itself over its memory limit.
const OUT_OF_MEMORY: u8 = 102;

/// Why a job got no reply.
#[derive(Debug)]
pub enum Failure {
    /// The worker ran out of memory or stack.
    Memory,
    /// A library panicked on the input.
    Panic,
    /// The job's time ran out.
    Time,
    /// No worker became free in time.
    Busy,
    /// A worker could not start or was killed. This says nothing about the input.
    Unavailable(String),
}
