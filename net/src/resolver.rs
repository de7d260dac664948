//! Resolves the address of a peer, without making connections depend on a quick name server.
//!
//! At most one lookup per peer is in progress, and it outlives the attempt that started it. An
//! attempt waits briefly for a fresh answer, and otherwise uses the last one.

use crate::system::{self, Instant, timeout};
use crate::waker::lock;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;

/// How long an answer is used without another lookup.
const FRESH: Duration = Duration::from_millis(500);
/// How long an attempt waits for a lookup if it has the addresses of an earlier one.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(200);
/// How long it waits otherwise. By default, resolv.conf(5) gives up on three servers after 30 s.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The `host:port` of a peer, and what it resolves to.
pub(crate) struct PeerName {
    pub address: String,
    state: Mutex<State>,
    answered: Notify,
}

#[derive(Default)]
struct State {
    /// The last addresses that were found. They outlast a failure of the name server.
    found: Vec<SocketAddr>,
    /// The one that last accepted a connection.
    preferred: Option<SocketAddr>,
    /// Why the last lookup failed.
    error: Option<String>,
    is_pending: bool,
    answered_at: Option<Instant>,
}

impl PeerName {
    pub fn new(address: String) -> Arc<PeerName> {
        Arc::new(PeerName { address, state: Mutex::default(), answered: Notify::new() })
    }

    /// The addresses to try, in order; at least one.
    pub async fn resolve(self: &Arc<Self>) -> io::Result<Vec<SocketAddr>> {
        if let Ok(literal) = self.address.parse() {
            return Ok(vec![literal]);
        }
        // Created first, so that no answer is missed.
        let answered = self.answered.notified();
        if let Some(patience) = self.refresh() {
            let _ = timeout(patience, answered).await; // the state tells what came of it
        }
        let state = lock(&self.state);
        if state.found.is_empty() {
            let why = state.error.as_deref().unwrap_or("the name server does not respond");
            return Err(io::Error::new(ErrorKind::NotFound, why));
        }
        let mut found = state.found.clone();
        found.sort_by_key(|address| Some(*address) != state.preferred);
        Ok(found)
    }

    /// Makes later attempts begin with this address.
    pub fn prefer(&self, address: SocketAddr) {
        lock(&self.state).preferred = Some(address);
    }

    /// Starts a lookup if one is due. Returns how long to wait, if one is in progress.
    fn refresh(self: &Arc<Self>) -> Option<Duration> {
        let mut state = lock(&self.state);
        if state.answered_at.is_some_and(|at| at.elapsed() < FRESH) {
            return None;
        }
        let patience = if state.found.is_empty() { TIMEOUT } else { REFRESH_TIMEOUT };
        let was_pending = std::mem::replace(&mut state.is_pending, true);
        drop(state);
        if !was_pending {
            let name = self.clone();
            let started = system::look_up(self.address.clone(), move |found| name.answer(found));
            started.unwrap_or_else(|error| self.answer(Err(error)));
        }
        Some(patience)
    }

    fn answer(&self, found: io::Result<Vec<SocketAddr>>) {
        let mut state = lock(&self.state);
        (state.is_pending, state.answered_at) = (false, Some(Instant::now()));
        match found {
            Ok(found) if found.is_empty() => state.error = Some("the name has no address".into()),
            Ok(found) => (state.found, state.error) = (found, None),
            Err(error) => state.error = Some(error.to_string()),
        }
        drop(state);
        self.answered.notify_waiters();
    }
}
