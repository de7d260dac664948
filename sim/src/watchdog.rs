//! Ends the process with the seed of a run that loops within one event.
//!
//! The limit is CPU time of the run's own thread, so a loaded or suspended machine cannot trigger
//! it. A thread cannot be stopped from outside, hence the exit. This is the only module of the
//! simulator that uses the operating system, and no run can observe it.

#![allow(clippy::disallowed_types, clippy::disallowed_methods)]

mod os;

use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::progress::NO_HANG;
use os::Meter;
use std::io::Write;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, Once, OnceLock, PoisonError, Weak};
use std::time::Duration;

/// Overrides [`CPU_SECONDS`], as for a debugger or a very large image.
const VARIABLE: &str = "SORDINI_HANG_SECONDS";
/// CPU time that one event may take. The slowest ones take well below a second.
const CPU_SECONDS: u64 = 20;
/// A loop that allocates so much gets a tenth of the time, to be reported before memory runs out.
const GROWTH_KIB: u64 = 2 << 20;
const INTERVAL: Duration = Duration::from_millis(250);

/// A run that is stuck.
#[derive(Debug)]
pub struct Hang {
    /// The name of its scenario or recording.
    pub file: String,
    /// Its seed; a recording has none.
    pub seed: Option<u64>,
    /// How many events it has begun.
    pub events: u64,
    /// The failure, with the virtual time of the last event.
    pub failure: Failure,
}

type Reporter = Box<dyn Fn(&Hang) + Send + Sync>;

static REPORTER: OnceLock<Reporter> = OnceLock::new();
static THREADS: Mutex<Vec<Weak<Thread>>> = Mutex::new(Vec::new());

thread_local! {
    static THREAD: Arc<Thread> = Thread::register();
}

/// Replaces the default report, a line on stderr. The first call wins.
pub fn report_with(reporter: impl Fn(&Hang) + Send + Sync + 'static) {
    REPORTER.get_or_init(|| Box::new(reporter));
}

/// Watches the calling thread until the guard is dropped.
pub fn watch(file: &str, seed: Option<u64>) -> Guard {
    static START: Once = Once::new();
    START.call_once(|| drop(std::thread::spawn(patrol)));
    let thread = THREAD.with(Arc::clone);
    thread.events.store(0, Relaxed);
    thread.now.store(0, Relaxed);
    *lock(&thread.run) = Some(Run { file: file.to_owned(), seed, first_seen: None });
    Guard(thread)
}

/// The calling thread begins an event.
pub fn beat(now: Nanos) {
    THREAD.with(|thread| {
        // There is one writer, so no locked instruction is needed.
        thread.events.store(thread.events.load(Relaxed) + 1, Relaxed);
        thread.now.store(now, Relaxed);
    });
}

/// Ends a [`watch`] when dropped.
#[must_use]
pub struct Guard(Arc<Thread>);

impl Drop for Guard {
    fn drop(&mut self) {
        *lock(&self.0.run) = None;
    }
}

struct Thread {
    meter: Meter,
    events: AtomicU64,
    now: AtomicU64,
    run: Mutex<Option<Run>>,
}

struct Run {
    file: String,
    seed: Option<u64>,
    /// The first sample that was taken during the current event.
    first_seen: Option<Sample>,
}

#[derive(Clone, Copy)]
struct Sample {
    events: u64,
    cpu: Duration,
    resident_kib: u64,
}

impl Thread {
    fn register() -> Arc<Thread> {
        let (events, now, run) = Default::default();
        let thread = Arc::new(Thread { meter: Meter::new(), events, now, run });
        let mut all = lock(&THREADS);
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&thread));
        thread
    }

    fn sample(&self) -> Option<Sample> {
        let (cpu, resident_kib) = self.meter.read()?;
        Some(Sample { events: self.events.load(Relaxed), cpu, resident_kib })
    }

    fn hang(&self, cpu_max: Duration) -> Option<Hang> {
        let mut run = lock(&self.run);
        let (run, sample) = (run.as_mut()?, self.sample()?);
        let first = run.first_seen.filter(|first| first.events == sample.events).unwrap_or(sample);
        run.first_seen = Some(first);
        let cpu = sample.cpu.saturating_sub(first.cpu);
        let has_grown = sample.resident_kib > first.resident_kib + GROWTH_KIB;
        let limit = if has_grown { cpu_max / 10 } else { cpu_max };
        (cpu > limit).then(|| {
            let (events, seconds) = (sample.events, cpu.as_secs());
            let what = format!(
                "event {events} is still running after {seconds} s of CPU time ({VARIABLE} sets \
                 the limit)"
            );
            let failure = Failure { at: self.now.load(Relaxed), ..Failure::new(NO_HANG, what) };
            Hang { file: run.file.clone(), seed: run.seed, events, failure }
        })
    }
}

fn patrol() {
    let seconds = std::env::var(VARIABLE).ok().and_then(|text| text.parse().ok());
    let cpu_max = Duration::from_secs(seconds.unwrap_or(CPU_SECONDS));
    let hang = loop {
        std::thread::sleep(INTERVAL);
        let threads: Vec<_> = lock(&THREADS).iter().filter_map(Weak::upgrade).collect();
        if let Some(hang) = threads.iter().find_map(|thread| thread.hang(cpu_max)) {
            break hang;
        }
    };
    REPORTER.get_or_init(|| Box::new(report))(&hang);
    std::process::exit(1);
}

fn report(Hang { file, seed, failure, .. }: &Hang) {
    let seed = seed.map(|seed| format!(", seed {seed}")).unwrap_or_default();
    // Not `eprintln!`: the test harness would capture the line, and lose it on exit.
    let mut stderr = std::io::stderr();
    let _ = writeln!(stderr, "FAILED {file}{seed} at {} ms: {failure}", failure.at / MS);
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
