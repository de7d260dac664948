//! Holds compaction while compacted partitions are copied. It would remove records of the cut in
//! favour of later ones, and a backup that is slower than the writers could never catch up.
//!
//! The controller keeps the hold in memory, for a limited time. A lost hold costs another pass, and
//! never makes a backup wrong.

use super::nodes::Nodes;
use crate::host::Host;
use anyhow::Result;
use sordini_core::api::fetch::backup::{self, HOLD, HOLD_MS_MAX};
use sordini_wire::message::fetch::FetchRequest;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// How often the hold is renewed, ms.
const RENEW_MS: u64 = HOLD_MS_MAX / 6;

/// See the module.
pub struct Hold {
    request: FetchRequest,
    /// When it is renewed next, by [`Host::elapsed`] in ms.
    due_ms: AtomicU64,
}

impl Hold {
    /// From now on the controller decides no compaction.
    pub fn take(nodes: &mut Nodes<'_>) -> Result<Hold> {
        let request = backup::request(&nodes.id, HOLD, HOLD_MS_MAX);
        nodes.retry(|nodes| nodes.tell_controller(&request))?;
        Ok(Hold { request, due_ms: AtomicU64::new(elapsed_ms(nodes.host) + RENEW_MS) })
    }

    /// Renews it if that is due. Any worker may call this.
    pub fn renew(&self, host: &dyn Host, (name, port): &(String, u16)) {
        let now = elapsed_ms(host);
        let next = |due| (due <= now).then_some(now + RENEW_MS);
        if self.due_ms.try_update(Relaxed, Relaxed, next).is_ok() {
            // It outlasts several failed renewals.
            _ = host.connect(name, *port).and_then(|mut open| open.fetch(&self.request));
        }
    }

    /// Lets compaction go on. If this fails, the hold expires.
    pub fn release(self, nodes: &mut Nodes<'_>) {
        let request = backup::request(&nodes.id, HOLD, 0);
        if nodes.tell_controller(&request).is_err() {
            nodes.reconnect();
        }
    }
}

fn elapsed_ms(host: &dyn Host) -> u64 {
    host.elapsed().as_millis() as u64
}
