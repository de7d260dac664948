//! The object store of tiered storage: S3, Azure Blob Storage, Google Cloud Storage or a directory.
//!
//! A [`Store`] only moves bytes. It sends each request once, and reports a success or a missing
//! object only if the store has proved it. Retries, concurrency and the verification of reads
//! belong to its caller (`sordini_core::seam::store`).

#![warn(missing_docs)]

mod azure;
mod bucket;
mod directory;
mod google;
mod location;
mod mount;
mod s3;
mod target;

pub use location::Location;

use anyhow::{Context, Result};
use bucket::Bucket;
use bucket::dialect::Service;
use bucket::variables::Variables;
use directory::Directory;
use sordini_core::seam::store::{
    StoreCompletion, StoreError, StoreErrorKind, StoreOp, StoreRequest, StoreResult,
};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::time::Duration;
use target::Target;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};

/// Requests that a directory works on at once, each on a thread.
const DIRECTORY_REQUESTS_MAX: usize = 8;

/// How to open a store.
#[derive(Clone)]
pub struct Options {
    /// Refuses every write and deletion.
    pub is_read_only: bool,
    /// Asks the instance metadata service if there are no other credentials.
    pub uses_instance_metadata: bool,
    /// The timeout of [`Store::execute`].
    pub timeout: Duration,
    /// Replaces the environment variables of the process.
    pub variables: Option<BTreeMap<String, String>>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            is_read_only: false,
            uses_instance_metadata: false,
            timeout: Duration::from_secs(120),
            variables: None,
        }
    }
}

/// An open store with its thread. Dropping it abandons the requests in flight.
pub struct Store {
    backend: Mutex<Backend>,
    location: Target,
    options: Options,
    files: Vec<PathBuf>,
    warnings: BTreeMap<String, String>,
    runtime: Handle,
    _stop: oneshot::Sender<()>,
}

#[derive(Clone)]
enum Backend {
    Bucket(Arc<Bucket>),
    Directory(Arc<Directory>, Arc<Semaphore>),
}

impl Store {
    /// Opens `s3://BUCKET/PREFIX`, `az://CONTAINER/PREFIX`, `gs://BUCKET/PREFIX` or
    /// `file:///DIRECTORY`. It sends no request, so it succeeds during an outage. A
    /// missing directory is created, unless the store is read-only.
    pub fn open(url: &str, options: &Options) -> Result<Store> {
        Store::start(&url.parse()?, options)
    }

    /// Like [`Store::open`], with a parsed URL.
    pub fn at(location: &Location, options: &Options) -> Result<Store> {
        Store::start(&location.into(), options)
    }

    fn start(location: &Target, options: &Options) -> Result<Store> {
        let (backend, variables) = Backend::open(location, options)?;
        let (runtime, _stop) = start_thread().context("cannot start the object store's thread")?;
        Ok(Store {
            backend: Mutex::new(backend),
            location: location.clone(),
            options: options.clone(),
            files: variables.iter().flat_map(Variables::files).collect(),
            warnings: variables.map(Variables::into_warnings).unwrap_or_default(),
            runtime,
            _stop,
        })
    }

    /// The files with CAs or keys that only [`Store::reload`] reads again.
    pub fn files(&self) -> &[PathBuf] {
        &self.files
    }

    /// Reads those files for all later requests. After an error, the store works as before.
    pub fn reload(&self) -> Result<()> {
        if !self.files.is_empty() {
            let (backend, _) = Backend::open(&self.location, &self.options)?;
            *self.backend.lock().unwrap_or_else(PoisonError::into_inner) = backend;
        }
        Ok(())
    }

    fn backend(&self) -> Backend {
        self.backend.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The variables that weaken security or have no effect, each with a sentence for the user.
    pub fn warnings(&self) -> &BTreeMap<String, String> {
        &self.warnings
    }

    /// Where the requests of a bucket go, and where its credentials come from, for people.
    pub fn route(&self) -> Option<String> {
        match self.backend() {
            Backend::Bucket(bucket) => Some(bucket.route()),
            Backend::Directory(..) => None,
        }
    }

    /// Starts a request. `done` is called on the store's thread, at the latest after the timeout.
    pub fn submit(&self, op: StoreOp, done: impl FnOnce(StoreCompletion) + Send + 'static) {
        let StoreOp { id, timeout_ms, request } = op;
        let (admitted, backend) = (self.admit(&request), self.backend());
        let result = async move {
            admitted?;
            let timeout = Duration::from_millis(timeout_ms);
            tokio::time::timeout(timeout, backend.execute(request)).await.unwrap_or_else(|_| {
                let why =
                    format!("no response within {timeout:?}; check the store and its network");
                Err(failure(StoreErrorKind::Unknown, why))
            })
        };
        self.runtime.spawn(async move { done(StoreCompletion { id, result: result.await }) });
    }

    /// Sends a request and waits for its result. Many threads may call this at once.
    pub fn execute(&self, request: StoreRequest) -> StoreResult {
        let (sender, result) = mpsc::channel();
        let timeout_ms = self.options.timeout.as_millis().try_into().unwrap_or(u64::MAX);
        let op = StoreOp { id: 0, timeout_ms, request };
        self.submit(op, move |completion| drop(sender.send(completion.result)));
        result.recv().unwrap_or_else(|_| Err(panicked()))
    }

    fn admit(&self, request: &StoreRequest) -> Result<(), StoreError> {
        let refuse = |why: String| Err(failure(StoreErrorKind::Refused, why));
        let key = match request {
            StoreRequest::Get { key, .. } => key,
            StoreRequest::List { prefix, .. } if prefix.is_empty() => return Ok(()),
            StoreRequest::List { prefix, .. } => match prefix.strip_suffix('/') {
                Some(path) => path,
                None => return refuse(format!("the prefix {prefix:?} must end with a slash")),
            },
            _ if self.options.is_read_only => {
                return refuse("the object store is read-only".into());
            }
            StoreRequest::Put { key, .. }
            | StoreRequest::Create { key, .. }
            | StoreRequest::Delete { key } => key,
        };
        if location::is_key(key) { Ok(()) } else { refuse(format!("{key:?} is not a valid key")) }
    }
}

impl Backend {
    /// A bucket comes with the variables that have configured it.
    fn open(location: &Target, options: &Options) -> Result<(Backend, Option<Variables>)> {
        let mut used = None;
        let mut open = |service: &'static Service, name: &str, prefix: &str| {
            let variables = Variables::new(service, options.variables.clone());
            let dialect = (service.open)(name, &variables, options.uses_instance_metadata)?;
            let bucket = Bucket::new(location, prefix, dialect, &variables)?;
            variables.warn_of_unused();
            used = Some(variables);
            anyhow::Ok(Backend::Bucket(bucket.into()))
        };
        let backend = match location {
            Target::S3 { bucket, prefix } => open(&s3::SERVICE, bucket, prefix),
            Target::Azure { container, prefix } => open(&azure::SERVICE, container, prefix),
            Target::Google { bucket, prefix } => open(&google::SERVICE, bucket, prefix),
            Target::Directory(root) => Directory::open(root, options.is_read_only).map(|root| {
                Backend::Directory(root.into(), Semaphore::new(DIRECTORY_REQUESTS_MAX).into())
            }),
        };
        Ok((backend.with_context(|| format!("cannot open {location}"))?, used))
    }

    async fn execute(self, request: StoreRequest) -> StoreResult {
        match self {
            Backend::Bucket(bucket) => bucket.execute(request).await,
            Backend::Directory(directory, slots) => {
                // While a mount hangs, requests wait here, where their timeout frees them.
                let slot = slots.acquire_owned().await;
                let work = tokio::task::spawn_blocking(move || {
                    let _slot = slot;
                    directory.execute(&request)
                });
                work.await.unwrap_or_else(|_| Err(panicked()))
            }
        }
    }
}

/// Starts a runtime that ends when the sender is dropped.
fn start_thread() -> std::io::Result<(Handle, oneshot::Sender<()>)> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .thread_name("store-io")
        // Threads take turns, so a trickle of requests would keep them all, each with the
        // allocator's pages for the largest objects that it has read.
        .thread_keep_alive(Duration::from_millis(500))
        .build()?;
    let (handle, (stop, stopped)) = (runtime.handle().clone(), oneshot::channel());
    std::thread::Builder::new().name("store".into()).spawn(move || {
        _ = runtime.block_on(stopped);
        runtime.shutdown_background();
    })?;
    Ok((handle, stop))
}

fn failure(kind: StoreErrorKind, detail: String) -> StoreError {
    StoreError { kind, detail }
}

fn panicked() -> StoreError {
    failure(StoreErrorKind::Unknown, "the object store's client has panicked".into())
}
