//! Lists and reads the objects that may have the offsets of a lost chunk.

use crate::chunk::{Footer, Unlisted};
use crate::metadata::PartitionId;
use crate::metadata::remote::{CUT_PREFIX, Chunk, ChunkName, Manifest, partition_prefix};
use crate::seam::store::{StoreErrorKind, StoreOk, StoreRequest, StoreResult};
use bytes::BytesMut;

/// A key does not tell where its object ends, so this many before the lost chunk are read.
const EARLIER_MAX: usize = 4;
/// The most objects that are read below one prefix.
const CANDIDATES_MAX: usize = 256;
/// No merged chunk or tail is larger. A search also keeps no more than twice this.
const OBJECT_BYTES_MAX: usize = 65 << 20;
/// The size of an object is unknown, so its reads grow from the first to the second.
const SLICE_BYTES: (usize, usize) = (16 << 10, 4 << 20);
/// A skip gives up what a search has not found, so no single response decides that.
const ATTEMPTS_MAX: u32 = 4;

/// One search, with one request at a time.
#[derive(Clone, Debug)]
pub(super) struct Search {
    pub place: PartitionId,
    pub lost: Chunk,
    /// The intact objects that overlap it.
    pub chunks: Vec<Unlisted>,
    pub tails: Vec<Unlisted>,
    /// The keys of the objects that were passed over after an error. They may be intact.
    pub unread: Vec<String>,
    /// Whether a limit has left objects unread that may have offsets of the lost chunk.
    pub is_partial: bool,
    /// Tails come second, and only if they are wanted.
    is_at_tails: bool,
    wants_tails: bool,
    /// In the order of their keys. The last is being read.
    candidates: Vec<ChunkName>,
    step: Step,
    /// The failed attempts at this page or candidate.
    failures: u32,
    /// Whether one of them ended with an error other than a 404.
    has_error: bool,
}

#[derive(Clone, Debug)]
enum Step {
    List(Option<String>),
    Read(BytesMut),
    /// No checksum covers an unlisted footer, so two reads must agree.
    Confirm(Box<Unlisted>),
    /// A read has failed. If a listing fails too, the search ends.
    Probe,
    Done,
}

/// A listing has failed, so nothing is known.
pub(super) struct Inconclusive;

impl Search {
    pub fn new(place: PartitionId, manifest: &Manifest, lost: Chunk, wants_tails: bool) -> Search {
        let mut bytes = 0;
        let mut earlier =
            manifest.chunks.iter().rev().skip(manifest.chunks_from(lost.name.base).len());
        let out_of_reach = earlier.find(|chunk| {
            bytes += chunk.bytes;
            bytes > OBJECT_BYTES_MAX as u64
        });
        let step = Step::List(out_of_reach.map(|chunk| chunk.name.key(place)));
        let (chunks, tails, candidates, failures) = Default::default();
        Search {
            place,
            lost,
            chunks,
            tails,
            unread: Vec::new(),
            is_partial: false,
            is_at_tails: false,
            wants_tails,
            candidates,
            step,
            failures,
            has_error: false,
        }
    }

    /// The next request; `None` once the search is complete.
    pub fn request(&self) -> Option<StoreRequest> {
        let list = |after| {
            let prefix = format!("{}{}", self.root(), partition_prefix(self.place));
            Some(StoreRequest::List { prefix, after })
        };
        let (at, len) = match &self.step {
            Step::List(after) => return list(after.clone()),
            Step::Probe => return list(None),
            Step::Read(read) => (read.len() as u64, slice_bytes(read) as u64),
            Step::Confirm(found) => (found.chunk.bytes, found.chunk.footer_bytes.into()),
            Step::Done => return None,
        };
        Some(StoreRequest::Get { key: self.key()?, at, len })
    }

    fn root(&self) -> &'static str {
        if self.is_at_tails { CUT_PREFIX } else { "" }
    }

    /// The key of the candidate that is being read.
    fn key(&self) -> Option<String> {
        Some(format!("{}{}", self.root(), self.candidates.last()?.key(self.place)))
    }

    /// An object that stays unreadable is passed over; the next search tries it again.
    pub fn on_store(
        &mut self,
        manifest: &Manifest,
        result: StoreResult,
    ) -> Result<(), Inconclusive> {
        self.step = match (std::mem::replace(&mut self.step, Step::Done), result) {
            (Step::List(after), Ok(StoreOk::Keys { keys, has_more })) => {
                if keys.is_empty() && self.count_failure() {
                    Step::List(after)
                } else {
                    self.failures = 0;
                    self.on_page(manifest, keys, has_more)
                }
            }
            (Step::Probe, Ok(_)) => self.retry(),
            (Step::List(_) | Step::Probe, _) => return Err(Inconclusive),
            (Step::Read(read), Ok(StoreOk::Bytes(bytes))) => self.on_slice(read, &bytes),
            (Step::Confirm(found), Ok(StoreOk::Bytes(bytes)))
                if Footer::verify(&found.chunk, &bytes).is_some() =>
            {
                let all = if self.is_at_tails { &mut self.tails } else { &mut self.chunks };
                all.push(*found);
                self.next_candidate()
            }
            (_, Ok(_)) => self.retry(),
            (_, Err(error)) => {
                self.has_error |= error.kind != StoreErrorKind::NotFound;
                Step::Probe
            }
        };
        Ok(())
    }

    fn on_page(&mut self, manifest: &Manifest, mut keys: Vec<String>, has_more: bool) -> Step {
        let parse = if self.is_at_tails { ChunkName::parse_tail } else { ChunkName::parse };
        for (_, name) in keys.iter().filter_map(|key| parse(key)) {
            if name.base >= self.lost.next {
                return self.read();
            }
            if manifest.object(name).is_none() {
                if self.candidates.len() == CANDIDATES_MAX {
                    self.is_partial = true;
                    return self.read();
                }
                self.candidates.push(name);
            }
            if name.base < self.lost.name.base && self.candidates.len() > EARLIER_MAX {
                self.candidates.remove(0);
            }
        }
        if has_more { Step::List(keys.pop()) } else { self.read() }
    }

    fn on_slice(&mut self, mut read: BytesMut, bytes: &[u8]) -> Step {
        let has_more = bytes.len() == slice_bytes(&read);
        read.extend_from_slice(bytes);
        if has_more && read.len() < OBJECT_BYTES_MAX {
            return Step::Read(read);
        }
        let name = *self.candidates.last().expect("it is being read");
        match Unlisted::open(name, &read.freeze()) {
            Some(found) if found.chunk.next > self.lost.name.base => Step::Confirm(found.into()),
            Some(_) => self.next_candidate(),
            None => self.retry(),
        }
    }

    /// Returns whether an attempt is left.
    fn count_failure(&mut self) -> bool {
        self.failures += 1;
        self.failures < ATTEMPTS_MAX
    }

    fn retry(&mut self) -> Step {
        if self.count_failure() {
            return self.read();
        }
        self.unread.extend(self.key().filter(|_| self.has_error));
        self.next_candidate()
    }

    fn next_candidate(&mut self) -> Step {
        (self.failures, self.has_error) = (0, false);
        self.candidates.pop();
        self.read()
    }

    fn read(&mut self) -> Step {
        let kept: u64 = self.chunks.iter().chain(&self.tails).map(|one| one.chunk.bytes).sum();
        let awaits_tails = self.wants_tails && !self.is_at_tails;
        if kept > OBJECT_BYTES_MAX as u64 {
            self.is_partial |= awaits_tails || !self.candidates.is_empty();
            Step::Done
        } else if !self.candidates.is_empty() {
            Step::Read(BytesMut::new())
        } else if awaits_tails {
            self.is_at_tails = true;
            Step::List(None)
        } else {
            Step::Done
        }
    }
}

fn slice_bytes(read: &[u8]) -> usize {
    read.len().clamp(SLICE_BYTES.0, SLICE_BYTES.1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chunk::ChunkBuilder;
    use crate::metadata::TopicId;
    use crate::seam::store::StoreError;
    use bytes::Bytes;
    use sordini_log::Offset;
    use sordini_wire::batch::BatchBuilder;
    use sordini_wire::codec::Codec;

    /// Searches a store with one part of a lost chunk, which takes three requests. `fault` gets
    /// each response with its number. Returns how many parts were found, unless that is unknown.
    fn parts_found(fault: &dyn Fn(u32, StoreOk) -> StoreResult) -> Option<usize> {
        let (mut builder, mut batch) = (ChunkBuilder::new(1000), BatchBuilder::new(Codec::None));
        batch.push(100, None, Some(b"value"), &[]);
        builder.push(batch.build_batch());
        let (part, body) = builder.finish(ChunkName::default(), 0, Vec::new());
        let (place, manifest) = ((TopicId([1; 16]), 0), Manifest::default());
        let mut search = Search::new(place, &manifest, Chunk { next: Offset(2), ..part }, false);
        for number in 0..20 {
            let response = match search.request() {
                None => return search.unread.is_empty().then_some(search.chunks.len()),
                Some(StoreRequest::Get { at, .. }) => {
                    StoreOk::Bytes(Bytes::from(body.concat()).slice(at as usize..))
                }
                Some(_) => StoreOk::Keys { keys: vec![part.name.key(place)], has_more: false },
            };
            search.on_store(&manifest, fault(number, response)).ok()?;
        }
        panic!("the search does not end");
    }

    fn refused(_: StoreOk) -> StoreResult {
        Err(StoreError { kind: StoreErrorKind::Refused, detail: String::new() })
    }

    fn missing(_: StoreOk) -> StoreResult {
        Err(StoreError { kind: StoreErrorKind::NotFound, detail: String::new() })
    }

    fn short(response: StoreOk) -> StoreResult {
        Ok(match response {
            StoreOk::Bytes(bytes) => StoreOk::Bytes(bytes.slice(..bytes.len() - 1)),
            _ => StoreOk::Keys { keys: Vec::new(), has_more: false },
        })
    }

    #[test]
    fn neither_one_wrong_response_nor_an_outage_loses_a_part() {
        for at in 0..3 {
            assert_eq!(parts_found(&|n, ok| if n == at { short(ok) } else { Ok(ok) }), Some(1));
            let found = parts_found(&|n, ok| if n == at { refused(ok) } else { Ok(ok) });
            assert_eq!(found, (at > 0).then_some(1));
            assert_eq!(parts_found(&|n, ok| if n >= at { refused(ok) } else { Ok(ok) }), None);
        }
    }

    /// Searches a store with this many unlisted parts of a lost chunk, each of one record.
    fn search_among(parts: u64, value_bytes: usize) -> Search {
        let (place, manifest) = ((TopicId([1; 16]), 0), Manifest::default());
        let part = |attempt| {
            let (mut builder, mut batch) =
                (ChunkBuilder::new(1000), BatchBuilder::new(Codec::None));
            batch.push(100, None, Some(&vec![0; value_bytes]), &[]);
            builder.push(batch.build_batch());
            let name = ChunkName { attempt, ..ChunkName::default() };
            let (chunk, body) = builder.finish(name, 0, Vec::new());
            (chunk, Bytes::from(body.concat()))
        };
        let parts = Vec::from_iter((0..parts).map(part));
        let keys = Vec::from_iter(parts.iter().map(|(chunk, _)| chunk.name.key(place)));
        let lost = Chunk { next: Offset(2), ..parts[0].0 };
        let mut search = Search::new(place, &manifest, lost, false);
        while let Some(request) = search.request() {
            let response = match request {
                StoreRequest::Get { key, at, len } => {
                    let body = &parts[keys.iter().position(|one| *one == key).unwrap()].1;
                    StoreOk::Bytes(body.slice(at as usize..body.len().min((at + len) as usize)))
                }
                _ => StoreOk::Keys { keys: keys.clone(), has_more: false },
            };
            assert!(search.on_store(&manifest, Ok(response)).is_ok());
        }
        search
    }

    #[test]
    fn a_search_that_reaches_a_limit_is_partial() {
        let (most, large) = (CANDIDATES_MAX as u64, OBJECT_BYTES_MAX / 2);
        for (parts, bytes, expected) in [
            (most, 1, (CANDIDATES_MAX, false)),
            (most + 1, 1, (CANDIDATES_MAX, true)),
            (2, large, (2, false)),
            (3, large, (2, true)),
        ] {
            let search = search_among(parts, bytes);
            assert_eq!((search.chunks.len(), search.is_partial), expected, "{parts} parts");
        }
    }

    #[test]
    fn only_a_missing_or_corrupt_part_counts_as_lost() {
        for (fault, found) in [refused, missing, short].into_iter().zip([None, Some(0), Some(0)]) {
            let reads = |_, ok| if matches!(ok, StoreOk::Bytes(_)) { fault(ok) } else { Ok(ok) };
            assert_eq!(parts_found(&reads), found);
        }
    }
}
