//! Spaces out the logins that a broker of a source rejects, across all lanes.
//!
//! A source may lock an account or block an address after many failures. Connections that are
//! logged in already stay in use.

use crate::base::Backoff;
use crate::seam::Hidden;
use crate::seam::source::{SourceCall, SourceResult};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Mono;
use sordini_mutant::mutant;

/// A broker without a result for so long is forgotten, ms.
const KEPT_MS: u64 = 120_000;

/// By mirror and address.
#[derive(Clone, Debug, Default)]
pub(super) struct Logins(BTreeMap<(String, String), Login>);

#[derive(Clone, Debug, Default)]
struct Login {
    credentials: Option<Hidden>,
    /// The lanes whose last call has succeeded.
    connected: BTreeSet<u8>,
    /// The last rejection, until a login succeeds.
    rejection: Option<(String, Backoff)>,
    used: Mono,
}

impl Logins {
    /// # Errors
    /// The last rejection, if the call needs a login that is not due.
    pub fn admit(&mut self, now: Mono, call: &SourceCall) -> Result<(), String> {
        let login = self.0.get_mut(&(call.mirror.clone(), call.address.clone())).filter(|login| {
            login.credentials == call.credentials && !login.connected.contains(&call.lane)
        });
        if let Some((why, backoff)) = login.and_then(|login| login.rejection.as_mut()) {
            if !mutant!(Y15, backoff.is_due(now), true) {
                return Err(why.clone());
            }
            backoff.schedule(now);
        }
        Ok(())
    }

    /// `backoff` starts with the first rejection.
    pub fn note(
        &mut self,
        now: Mono,
        call: &SourceCall,
        result: &SourceResult,
        mut backoff: Backoff,
    ) {
        let login = self.0.entry((call.mirror.clone(), call.address.clone())).or_default();
        if login.credentials != call.credentials {
            *login = Login { credentials: call.credentials.clone(), ..Login::default() };
        }
        login.used = now;
        let was_connected = login.connected.remove(&call.lane);
        match result {
            SourceResult::Response { .. } => {
                login.connected.insert(call.lane);
                login.rejection.take_if(|_| !was_connected);
            }
            SourceResult::Unsupported { .. } => {
                login.connected.extend(was_connected.then_some(call.lane))
            }
            SourceResult::Rejected(why) => {
                backoff.schedule(now);
                login.rejection.get_or_insert((String::new(), backoff)).0.clone_from(why);
            }
            _ => {}
        }
    }

    pub fn expire(&mut self, now: Mono) {
        self.0.retain(|_, login| now.ms_since(login.used) < KEPT_MS);
    }
}
