//! The queue and the limit of uploads.

use super::{UPLOADS_MAX, Uploads};
use crate::maintenance::tiering::invariants::is_indexed;

impl Uploads {
    pub fn invariants(&self) {
        assert!(is_indexed(&self.queue, &self.queued), "the upload queue differs from its index");
        assert!(self.active.len() <= UPLOADS_MAX, "too many uploads at once");
    }
}
