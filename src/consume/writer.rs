//! Standard output on a thread of its own, for members of a group.
//!
//! Whoever reads it may take his time (`sordini consume jobs --group g | while read ...`);
//! meanwhile the member must say that it is alive, and commit what was taken.

use crate::output::OutputError;
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Write};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// A write of so many bytes waits for a pipe that takes few, and no longer.
const SLICE: usize = 4096;

/// The position of a topic among those that are read, and a partition index.
pub type Partition = (usize, i32);

/// Text, and which records are in it.
#[derive(Debug, Default)]
pub struct Text {
    /// The text.
    pub bytes: Vec<u8>,
    marks: Vec<Mark>,
}

/// Once `end` bytes are written, `partition` was read up to `next`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Mark {
    begin: u64,
    end: u64,
    partition: Partition,
    next: i64,
}

impl Text {
    /// Begins anew, in the same memory.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.marks.clear();
    }

    /// All of the partition before offset `next` is in the text now.
    pub fn mark(&mut self, partition: Partition, next: i64) {
        let end = self.bytes.len() as u64;
        match self.marks.last_mut() {
            Some(last) if last.partition == partition && end - last.begin <= SLICE as u64 => {
                (last.end, last.next) = (end, next);
            }
            last => {
                let begin = last.map_or(0, |last| last.end);
                self.marks.push(Mark { begin, end, partition, next });
            }
        }
    }
}

/// What the thread has done.
#[derive(Debug, Default)]
struct Done {
    bytes: u64,
    failed: Option<io::Error>,
}

/// The thread that writes, and what it was given.
#[derive(Debug)]
pub struct Writer {
    texts: Sender<Vec<u8>>,
    thread: JoinHandle<()>,
    done: Arc<(Mutex<Done>, Condvar)>,
    /// Bytes that it was given.
    given: u64,
    /// Marks that are not written yet, in the order of their ends.
    marks: VecDeque<Mark>,
}

impl Writer {
    /// Begins to write to `out`.
    pub fn new(mut out: impl Write + Send + 'static) -> Writer {
        let (texts, given) = channel::<Vec<u8>>();
        let done: Arc<(Mutex<Done>, Condvar)> = Arc::default();
        let told = Arc::clone(&done);
        let thread = std::thread::spawn(move || {
            let tell = |change: &dyn Fn(&mut Done)| {
                change(&mut told.0.lock().unwrap_or_else(PoisonError::into_inner));
                told.1.notify_all();
            };
            for text in given {
                for slice in text.chunks(SLICE) {
                    if let Err(error) = out.write_all(slice).and_then(|()| out.flush()) {
                        let error = std::cell::Cell::new(Some(error));
                        return tell(&|done| done.failed = error.take());
                    }
                    tell(&|done| done.bytes += slice.len() as u64);
                }
            }
        });
        Writer { texts, thread, done, given: 0, marks: VecDeque::new() }
    }

    /// Writes a text when all before it is written.
    pub fn give(&mut self, text: Text) {
        let before = self.given;
        let shifted = |mark: Mark| Mark { end: before + mark.end, ..mark };
        self.marks.extend(text.marks.into_iter().map(shifted));
        self.given += text.bytes.len() as u64;
        // If the thread has ended, `wait` says why.
        let _ = self.texts.send(text.bytes);
    }

    /// Waits until at most `left` bytes are to be written, or for so long. Returns whether it is
    /// so.
    pub fn wait(&self, left: u64, patience: Duration) -> Result<bool, OutputError> {
        let (done, change) = &*self.done;
        let done = done.lock().unwrap_or_else(PoisonError::into_inner);
        let waits = |done: &mut Done| done.failed.is_none() && done.bytes + left < self.given;
        let (mut done, _) = change
            .wait_timeout_while(done, patience, waits)
            .unwrap_or_else(PoisonError::into_inner);
        match done.failed.take() {
            Some(error) => Err(error.into()),
            None => Ok(done.bytes + left >= self.given),
        }
    }

    /// How far each partition was read in what is written; what was returned before is not again.
    pub fn written(&mut self) -> BTreeMap<Partition, i64> {
        let bytes = self.done.0.lock().unwrap_or_else(PoisonError::into_inner).bytes;
        let mut written = BTreeMap::new();
        while let Some(mark) = self.marks.pop_front_if(|mark| mark.end <= bytes) {
            written.insert(mark.partition, mark.next);
        }
        written
    }

    /// From now on partitions are read anew: what is not written yet counts for nothing.
    pub fn forget(&mut self) {
        self.marks.clear();
    }

    /// Ends when everything is written.
    pub fn finish(self) -> Result<(), OutputError> {
        drop(self.texts);
        self.thread.join().expect("it does not panic");
        let mut done = self.done.0.lock().unwrap_or_else(PoisonError::into_inner);
        done.failed.take().map_or(Ok(()), |error| Err(error.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_slow_reader_has_not_taken_does_not_count() {
        let (mut reader, pipe) = io::pipe().expect("a pipe");
        let mut writer = Writer::new(pipe);
        let mut text = Text::default();
        for record in 1..=1000 {
            text.bytes.extend_from_slice(&[b'x'; 1000]);
            text.mark((0, record % 2), record.into());
        }
        writer.give(text);
        let written = loop {
            assert!(!writer.wait(0, Duration::from_millis(50)).unwrap(), "the pipe is full");
            let written = writer.written();
            if !written.is_empty() {
                break written;
            }
        };
        let furthest = written.values().max().copied().unwrap_or(0);
        assert!((1..500).contains(&furthest), "{written:?}");
        let reading = std::thread::spawn(move || io::copy(&mut reader, &mut io::sink()));
        assert!(writer.wait(0, Duration::from_secs(20)).unwrap());
        assert_eq!(writer.written(), BTreeMap::from([((0, 0), 1000), ((0, 1), 999)]));
        writer.finish().unwrap();
        assert_eq!(reading.join().unwrap().unwrap(), 1_000_000);
    }

    #[test]
    fn a_reader_that_leaves_is_told_of() {
        let (reader, pipe) = io::pipe().expect("a pipe");
        drop(reader);
        let mut writer = Writer::new(pipe);
        writer.give(Text { bytes: vec![0; 10], marks: Vec::new() });
        let error = writer.wait(0, Duration::from_secs(20)).unwrap_err();
        assert!(crate::output::reader_left(&error.into()));
    }
}
