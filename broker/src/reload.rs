//! Reloads certificates and secrets when their files change, and on SIGHUP.
//!
//! A thread polls the files, following symlinks, because Kubernetes swaps a link to their
//! directory. Each item is reloaded by itself, so that a bad file holds up no other renewal.

use anyhow::{Context, Result};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::signal::unix::{SignalKind, signal};

/// How often the files are polled. A changed file must then stay the same for one interval.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often a failed reload is repeated, since its cause may lie outside the file.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Each file with its device, inode, size and change time, if it exists.
type Fingerprint = Vec<(PathBuf, Option<[i64; 5]>)>;

/// What a broker reloads. Its thread starts on demand, and ends after this is dropped.
#[derive(Default)]
pub(crate) struct Reloader {
    state: Mutex<State>,
    failures: AtomicUsize,
}

#[derive(Default)]
struct State {
    has_thread: bool,
    items: Vec<Item>,
    periodic: Vec<Box<dyn FnMut() + Send>>,
}

struct Item {
    name: String,
    files: Box<dyn Fn() -> Vec<PathBuf> + Send>,
    reload: Box<dyn FnMut() -> Result<()> + Send>,
    /// The files before the last reload, and at the last poll.
    loaded: Fingerprint,
    seen: Fingerprint,
    failed_at: Option<Instant>,
}

impl Reloader {
    /// With `handles_signals`, SIGHUP reloads everything, and never again ends the process.
    pub fn new(handles_signals: bool) -> Result<Arc<Reloader>> {
        let reloader = Arc::<Reloader>::default();
        if handles_signals {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            let mut hangup = {
                let _within = runtime.enter();
                signal(SignalKind::hangup())?
            };
            reloader.start(move || {
                let wait = async { tokio::time::timeout(POLL_INTERVAL, hangup.recv()).await };
                runtime.block_on(wait).is_ok()
            })?;
        }
        Ok(reloader)
    }

    /// Adds something that was just loaded from `files`. A `reload` that fails must change nothing.
    /// SIGHUP reloads the items in the order in which they were added.
    pub fn watch(
        self: &Arc<Self>,
        name: &str,
        files: impl Fn() -> Vec<PathBuf> + Send + 'static,
        reload: impl FnMut() -> Result<()> + Send + 'static,
    ) -> Result<()> {
        let item = Item::new(name, Box::new(files), Box::new(reload));
        let has_files = !item.seen.is_empty();
        self.state().items.push(item);
        if has_files { self.start(sleep) } else { Ok(()) }
    }

    /// Calls `work` after every poll.
    pub fn repeat(self: &Arc<Self>, work: impl FnMut() + Send + 'static) -> Result<()> {
        self.state().periodic.push(Box::new(work));
        self.start(sleep)
    }

    /// The number of items whose last reload has failed.
    pub fn failures(&self) -> usize {
        self.failures.load(Ordering::Relaxed)
    }

    /// `wait` lets an interval pass, and returns whether SIGHUP has ended it.
    fn start(self: &Arc<Self>, mut wait: impl FnMut() -> bool + Send + 'static) -> Result<()> {
        if std::mem::replace(&mut self.state().has_thread, true) {
            return Ok(());
        }
        let weak = Arc::downgrade(self);
        let work = move || {
            loop {
                let is_forced = wait();
                let Some(reloader) = weak.upgrade() else { return };
                reloader.poll(is_forced);
            }
        };
        let thread = std::thread::Builder::new().name("reload".into()).spawn(work);
        thread.context("cannot start a thread").map(drop)
    }

    fn poll(&self, is_forced: bool) {
        if is_forced {
            tracing::info!("SIGHUP: reloading certificates and secrets");
        }
        let mut state = self.state();
        state.items.iter_mut().for_each(|item| item.poll(is_forced));
        let failures = state.items.iter().filter(|item| item.failed_at.is_some()).count();
        self.failures.store(failures, Ordering::Relaxed);
        state.periodic.iter_mut().for_each(|work| work());
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn sleep() -> bool {
    std::thread::sleep(POLL_INTERVAL);
    false
}

impl Item {
    fn new(
        name: &str,
        files: Box<dyn Fn() -> Vec<PathBuf> + Send>,
        reload: Box<dyn FnMut() -> Result<()> + Send>,
    ) -> Item {
        let seen = fingerprint(files());
        Item { name: name.into(), files, reload, loaded: seen.clone(), seen, failed_at: None }
    }

    fn poll(&mut self, is_forced: bool) {
        let now = fingerprint(self.seen.iter().map(|(path, _)| path.clone()).collect());
        let is_stable = std::mem::replace(&mut self.seen, now) == self.seen;
        let is_new = is_forced || is_stable && self.seen != self.loaded;
        let is_overdue = self.failed_at.is_some_and(|at| at.elapsed() >= RETRY_INTERVAL);
        if !(is_new || is_overdue && is_stable && !self.seen.is_empty()) {
            return;
        }
        // Taken first, so that a change during the reload causes another one.
        self.seen = fingerprint((self.files)());
        self.loaded.clone_from(&self.seen);
        // Reading a pipe again would block this thread, or find it empty.
        let result = match self.seen.iter().find(|(path, _)| is_stream(path)) {
            Some((path, _)) => Err(anyhow::anyhow!("{} is not a regular file", path.display())),
            None => (self.reload)(),
        };
        self.failed_at = result.is_err().then(Instant::now);
        if is_new && let Err(error) = result {
            tracing::error!("cannot reload {}, keeping the previous version: {error:#}", self.name);
        }
    }
}

/// Whether a path is a pipe or a device, which can be read only once.
pub(crate) fn is_stream(path: &std::path::Path) -> bool {
    path.metadata().is_ok_and(|file| !file.is_file() && !file.is_dir())
}

fn fingerprint(files: Vec<PathBuf>) -> Fingerprint {
    let of = |path: PathBuf| {
        let found = path.metadata().ok().map(|it| {
            [it.dev() as i64, it.ino() as i64, it.size() as i64, it.ctime(), it.ctime_nsec()]
        });
        (path, found)
    };
    files.into_iter().map(of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_reloaded_once_and_only_after_it_has_stopped_changing() {
        let dir = tempfile::tempdir().unwrap();
        let (path, (sender, reloads)) = (dir.path().join("secret"), std::sync::mpsc::channel());
        let files = vec![path.clone()];
        let reload = move || anyhow::Ok(sender.send(())?);
        let mut item = Item::new("it", Box::new(move || files.clone()), Box::new(reload));
        let mut poll = |is_forced| {
            item.poll(is_forced);
            reloads.try_iter().count()
        };
        for text in ["half", "half and the rest"] {
            std::fs::write(&path, text).unwrap();
            assert_eq!(poll(false), 0);
        }
        assert_eq!([false, false, true].map(poll), [1, 0, 1]);
    }
}
