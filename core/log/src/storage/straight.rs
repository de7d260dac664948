//! Large batches go straight to their segment, so that their bytes are written once.
//! [`super::routing`] decides which count as large.
//!
//! | a batch                     | its bytes go to              | and then                       |
//! |-----------------------------|------------------------------|--------------------------------|
//! | small, or its log may not   | the journal                  | to its segment, in background  |
//! | large                       | its segment, which is synced | the journal is told of it      |
//! | behind one of its log that  | memory, until its turn comes | as above                       |
//! | the journal was not told of |                              |                                |
//!
//! So a journal frame proves that the bytes were durable before it, and a recovery reads none of
//! them. Several logs write and sync beside each other, and the next group tells of all that came
//! back; who is small waits for none of them, but in its own log.
//!
//! Whatever is uncertain goes the other way, which is always open ([`Storage::tell_all`]): the
//! batches are in memory. That is so on a full disk, for a checkpoint, and where the next recovery
//! could give batches other places than they have (`Log::vague`), or would not mend the block
//! that the batch completes (`Log::proof`).

use super::Storage;
use crate::cache::Cached;
use crate::id::{Epoch, LogId, Offset};
use crate::journal::{Frame, Stored};
use sordini_marks::Mark;
use sordini_wire::batch::BatchView;

impl Storage {
    /// A piece of the log is over: tells the journal of what its segment has, and of small batches
    /// behind that.
    pub(super) fn tell(&mut self, id: LogId) {
        while let Some(log) = self.logs.get(&id)
            && let Some(batch) = log.untold()
        {
            let tail = log.straight_tail(self.config.straight_grain_bytes);
            let is_large = self.may_go_straight(log, batch.bytes.len() as u64);
            if is_large && tail.is_none() {
                return self.route(id, log.appended_bytes - log.told_bytes);
            }
            let batch = batch.clone();
            self.tell_of(id, &batch, tail.filter(|_| is_large));
        }
        self.untold.remove(&id);
    }

    /// Puts everything of the log into the journal that it was not told of.
    pub(super) fn tell_all(&mut self, id: LogId) {
        self.tell_until(id, Offset(u64::MAX));
    }

    /// The same below `to`; what lies behind goes, and the journal never hears of it.
    pub(super) fn tell_until(&mut self, id: LogId, to: Offset) {
        while let Some(log) = self.logs.get(&id)
            && let Some(batch) = log.untold().filter(|batch| batch.next <= to)
        {
            let batch = batch.clone();
            self.tell_of(id, &batch, None);
        }
        self.untold.remove(&id);
    }

    /// Tells of one batch, which is the next. With `tail`, its segment has it, but for so many of
    /// its last bytes.
    fn tell_of(&mut self, id: LogId, batch: &Cached, tail: Option<usize>) {
        let Cached { base, next, segment, at, bytes } = batch;
        let header = BatchView::parse(bytes).expect("it was appended");
        let (base, last) = (*base, Offset(next.0 - 1));
        let epoch = Epoch(header.partition_leader_epoch() as u32);
        let frame = match tail {
            Some(tail) => {
                let stored = Stored::new(*segment, *at, bytes, tail);
                Frame::Stored { log: id, epoch, base, last, stored }
            }
            None => {
                if *at == 0 {
                    self.put(Frame::Roll { log: id, base });
                }
                let crc = header.crc();
                Frame::Append { log: id, epoch, base, last, crc, bytes: bytes.clone() }
            }
        };
        self.marks.mark_if(Mark::WentStraight, tail.is_some());
        let seq = self.put(frame);
        let log = self.logs.get_mut(&id).expect("its batch was found");
        if log.tell(seq, *next, bytes.len() as u64) {
            self.joined.push_back((seq, id));
        }
    }
}
