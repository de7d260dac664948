//! How long batches are in the log, which is what retention by size goes by.
//!
//! Where the broker compresses anew, a producer knows only the most that its batch can take; who reads
//! the batch knows its length.

use super::{Ledger, RecordId, Sent, View};

/// What a codec may add to a batch that it cannot make smaller: its frame.
const CODEC_BYTES_MORE: u32 = 64;

impl Sent {
    /// The most bytes that its batch can take in the log, if it is the first one there;
    /// `compresses`: the broker may have chosen another codec.
    pub fn bytes_stored_max(&self, compresses: bool) -> i64 {
        i64::from(match (self.bytes_read, compresses) {
            (0, false) => self.bytes,
            (0, true) => self.bytes_max,
            (read, _) => read,
        })
    }

    /// How many copies of its batch a leader may have had that nobody was promised.
    pub fn unacknowledged_copies(&self) -> i64 {
        let copies = if self.idempotent { self.sends.min(1) } else { self.sends };
        i64::from(copies.saturating_sub(self.sure().is_some().into()))
    }
}

impl Ledger {
    /// The batch that a record is the first of is sent, with this length in bytes.
    pub fn weigh(&mut self, id: RecordId, bytes: usize) {
        let sent = self.of_mut(id);
        (sent.bytes, sent.sends) = (bytes as u32, sent.sends + 1);
        sent.bytes_max = sent.bytes_max.max(sent.bytes + CODEC_BYTES_MORE);
    }

    /// How long the same batch can become in another codec, bytes.
    pub fn weigh_opened(&mut self, id: RecordId, bytes_max: i64) {
        self.of_mut(id).bytes_max = bytes_max as u32;
    }

    /// Somebody read batches, and knows how long they are in the log.
    pub fn weigh_read(&mut self, view: &View) {
        for (base, bytes) in &view.sizes {
            if let Some(id) = view.at(*base).filter(|id| self.of(*id).is_some()) {
                self.of_mut(id).bytes_read = *bytes;
            }
        }
    }
}
