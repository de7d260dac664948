//! Whether a node can take the batches that `message.max.bytes` or `max.message.bytes` permits.

/// The default of both keys, which every node can take.
const DEFAULT_BYTES: u64 = 1_048_588;
/// A loaded node needs so much memory, and so many times its largest batch (`docs/limits.md`).
const BASE_MEMORY_BYTES: u64 = 128 << 20;
const MEMORY_FACTOR: u64 = 6;

/// What else bounds the batches of a node.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct BatchBounds {
    /// `socket.request.max.bytes`.
    pub request_bytes: u64,
    /// `memory.budget.bytes`, if it is known.
    pub memory_bytes: Option<u64>,
    /// What a journal file holds, while the feature level permits no more.
    pub journal_bytes: Option<u64>,
}

impl BatchBounds {
    /// The bounds at the latest feature level.
    pub fn new(request_bytes: u64, memory_bytes: Option<u64>) -> BatchBounds {
        BatchBounds { request_bytes, memory_bytes, journal_bytes: None }
    }

    /// Why batches of up to `bytes` cannot work, with the remedies.
    pub fn warning(self, bytes: u64) -> Option<String> {
        if bytes <= DEFAULT_BYTES {
            return None;
        }
        let (mut reasons, mut largest) = (Vec::new(), bytes);
        if largest > self.request_bytes {
            largest = self.request_bytes;
            reasons.push(format!(
                "A request above {largest} bytes closes its connection. Raise \
                 socket.request.max.bytes on every node."
            ));
        }
        if let Some(journal_bytes) = self.journal_bytes.filter(|max| largest > *max) {
            largest = journal_bytes;
            reasons.push(format!(
                "Below feature level 4, a batch above {largest} bytes is rejected. Run `sordini \
                 cluster features --upgrade`, or raise journal.file.bytes on every node."
            ));
        }
        let needed = BASE_MEMORY_BYTES + MEMORY_FACTOR * largest;
        if let Some(budget) = self.memory_bytes.filter(|budget| *budget < needed) {
            reasons.push(format!(
                "Batches of {largest} bytes can exceed the memory budget of {budget} bytes. Set \
                 memory.budget.bytes={needed} or more, or permit smaller batches."
            ));
        }
        (!reasons.is_empty()).then(|| reasons.join(" "))
    }
}
