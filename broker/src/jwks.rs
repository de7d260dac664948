//! Keeps the key sets (JWKS) of OAUTHBEARER listeners current.
//!
//! Each such listener has a thread that fetches its key set periodically, and earlier when a token
//! names an unknown key. After a failure the previous keys stay in use and the fetch is retried.

mod endpoint;

use anyhow::{Context, Result, anyhow};
use bytes::Bytes;
use endpoint::Endpoint;
use sordini_core::auth::jaas::Login;
use sordini_core::auth::token::Keys;
use sordini_core::config::broker::BrokerConfig;
use sordini_core::config::listener::KeySource;
use sordini_core::seam::{Event, ListenerId};
use sordini_net::LoopWaker;
use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TryRecvError, sync_channel};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Files are cheap to read, so they are polled at least this often.
const FILE_POLL: Duration = Duration::from_secs(2);
/// Minimum time between fetches for unknown keys, which any client can cause without logging in.
const REFETCH_PAUSE: Duration = Duration::from_secs(10);

/// Requests early fetches from the threads that [`follow`] started.
#[derive(Default)]
pub struct Refetch(BTreeMap<ListenerId, SyncSender<()>>);

impl Refetch {
    /// Never blocks. Requests made while one is pending are merged into it.
    pub fn request(&self, listener: ListenerId) {
        if let Some(thread) = self.0.get(&listener) {
            let _ = thread.try_send(());
        }
    }
}

/// Starts fetching for every listener that accepts tokens.
pub fn follow(config: &BrokerConfig, broker: &LoopWaker) -> Result<Refetch> {
    let mut refetch = Refetch::default();
    for (listener, n) in config.listeners.iter().zip(0..) {
        let Some(source) = listener.sasl.as_ref().and_then(|sasl| sasl.keys.clone()) else {
            continue;
        };
        let endpoint = endpoint(config, &listener.name, &source)?;
        let (broker, listener) = (broker.clone(), ListenerId(n));
        let (sender, requests) = sync_channel(1);
        refetch.0.insert(listener, sender);
        let publish = move |keys| broker.tell(Event::Keys { listener, keys });
        let thread = std::thread::Builder::new().name("keys".into());
        let work = move || run(&source, &endpoint, &requests, publish);
        thread.spawn(work).context("cannot start a thread")?;
    }
    Ok(refetch)
}

/// Checks the endpoints of all such listeners without fetching anything.
pub fn check(config: &BrokerConfig) -> Result<()> {
    for listener in &config.listeners {
        if let Some(source) = listener.sasl.as_ref().and_then(|sasl| sasl.keys.as_ref()) {
            endpoint(config, &listener.name, source)?;
        }
    }
    Ok(())
}

fn endpoint(config: &BrokerConfig, listener: &str, source: &KeySource) -> Result<Endpoint> {
    // Kafka takes the truststore for the provider from the mechanism's JAAS options.
    let name = listener.to_lowercase();
    let jaas = config.given.get(&format!("listener.name.{name}.oauthbearer.sasl.jaas.config"));
    let login = jaas.and_then(|line| Login::read(line).ok()).unwrap_or_default();
    Endpoint::new(&source.url, login.options)
        .context("sasl.oauthbearer.jwks.endpoint.url cannot be used")
}

fn run(source: &KeySource, endpoint: &Endpoint, requests: &Receiver<()>, publish: impl Fn(Bytes)) {
    let refresh = if endpoint.is_file() { source.refresh.min(FILE_POLL) } else { source.refresh };
    let (mut current, mut failures, mut logged) = (Bytes::new(), 0_u32, String::new());
    let mut earliest = Instant::now();
    loop {
        // This fetch also serves every request made so far.
        if requests.try_recv() == Err(TryRecvError::Disconnected) {
            return;
        }
        match fetch(endpoint) {
            Ok(keys) => {
                if failures > 0 {
                    tracing::info!("fetched the key set from {endpoint} after {failures} failures");
                }
                (failures, logged) = (0, String::new());
                if keys != current {
                    current = keys.clone();
                    publish(keys);
                }
                let fetched = Instant::now();
                match requests.recv_timeout(refresh) {
                    // A request during the pause is deferred, not dropped: otherwise forged
                    // tokens could use up the fetch that a real rotation needs.
                    Ok(()) => {
                        let pause = earliest.saturating_duration_since(Instant::now());
                        sleep(pause.min(refresh.saturating_sub(fetched.elapsed())));
                        earliest = Instant::now() + REFETCH_PAUSE;
                    }
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return,
                }
            }
            Err(error) => {
                let why = format!("{error:#}");
                if why != logged {
                    tracing::warn!("cannot fetch the key set from {endpoint}, retrying: {why}");
                    logged = why;
                }
                sleep(backoff(source, failures));
                failures = failures.saturating_add(1);
            }
        }
    }
}

/// A response that is not a usable key set, such as a maintenance page, is a failure.
fn fetch(endpoint: &Endpoint) -> Result<Bytes> {
    let keys = endpoint.get()?;
    Keys::read(&keys).map_err(|why| anyhow!("not a usable key set: {why}"))?;
    Ok(keys.into())
}

/// The pause after a failure that follows `earlier` consecutive ones.
fn backoff(source: &KeySource, earlier: u32) -> Duration {
    source.retry.saturating_mul(2_u32.saturating_pow(earlier)).min(source.retry_max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_backoff_doubles_up_to_its_maximum() {
        let ms = Duration::from_millis;
        let source =
            KeySource { url: String::new(), refresh: ms(1000), retry: ms(30), retry_max: ms(200) };
        let pauses = [0, 1, 2, 3, u32::MAX].map(|earlier| backoff(&source, earlier));
        assert_eq!(pauses, [30, 60, 120, 200, 200].map(ms));
    }
}
