//! The queue and the limit of uploads.

use super::{Stage, UPLOADS_MAX, Uploads};
use crate::maintenance::tiering::invariants::{is_indexed, logs_of};
use crate::replicas::remote::Purpose;

impl Uploads {
    pub fn invariants(&self, pending: &[Purpose]) {
        let requested = logs_of(pending, |purpose| match purpose {
            Purpose::Upload(log) | Purpose::Readback(log) => Some(log),
            _ => None,
        });
        let waits = |stage: &Stage| matches!(stage, Stage::Store(_) | Stage::Readback(..));
        let waiting = self.active.iter().filter(|(_, (stage, _))| waits(stage));
        assert!(waiting.map(|(log, _)| log).eq(&requested), "the requests of uploads");
        assert!(is_indexed(&self.queue, &self.queued), "the upload queue differs from its index");
        assert!(self.active.len() <= UPLOADS_MAX, "too many uploads at once");
    }
}
