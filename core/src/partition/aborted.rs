//! The transactions of a partition that were aborted, and the files that have them.
//!
//! Every reader of committed records is told of those among its records, so they are kept as long
//! as the records are. Those whose segment a checkpoint names go to a file beside it, in Kafka's
//! own format, which goes with the segment. The next checkpoint says no more of them than how many
//! there are and their CRC. `docs/internals/segments.md` draws the file; when it is written and
//! read is decided in `core/src/replicas/aborted_index.rs`.

use super::marker_of;
use sordini_btree::BTreeMap;
use sordini_log::segment::Segment;
use sordini_log::{Offset, SegmentName};
use sordini_mutant::mutant;
use sordini_wire::batch::{Batch, Marker};
use std::collections::VecDeque;

/// Bytes of a transaction in a file.
const ENTRY_BYTES: usize = 34;

/// A transaction that was aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Aborted {
    /// Its producer.
    pub producer_id: i64,
    /// Its first record here.
    pub first: Offset,
    /// The marker that ended it.
    pub marker: Offset,
}

/// A file that has some, as a checkpoint vouches for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedFile {
    /// The segment that has their markers.
    pub segment: SegmentName,
    /// How many they are.
    pub count: u32,
    /// CRC-32 of their bytes in the file.
    pub crc: u32,
    /// The earliest record of them all.
    pub first: Offset,
    /// The last marker.
    pub last: Offset,
}

/// What becomes of a file when these bytes are written there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Addition {
    /// The file as it is then.
    pub file: AbortedFile,
    /// Where the bytes go.
    pub at: u64,
    /// They.
    pub bytes: Vec<u8>,
}

/// Whether memory has what a file has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Contents {
    Known,
    /// Nobody has read it since the start.
    Unread,
    /// The file is damaged, and so are the records that would say it again.
    Lost,
}

/// Why nobody knows which transactions were aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Missing {
    /// A file must be read first.
    Unread,
    /// From here on it cannot be known any more.
    Lost {
        /// The first record of one that cannot.
        from: Offset,
    },
}

/// Aborted transactions in the order of their markers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AbortedList {
    /// All but those of files that are not [`Contents::Known`].
    known: VecDeque<Aborted>,
    /// The oldest first. Whatever is not behind the last marker of the last one is in a file.
    files: VecDeque<(AbortedFile, Contents)>,
}

impl AbortedList {
    /// Adds one, whose marker is behind all others.
    pub fn push(&mut self, aborted: Aborted) {
        self.known.push_back(aborted);
    }

    /// The log was cut here, which is not below what is committed: no file has anything behind it.
    pub fn truncate(&mut self, to: Offset) {
        while self.known.pop_back_if(|aborted| aborted.marker >= to).is_some() {}
    }

    /// Nobody reads what was aborted before `start`.
    pub fn trim(&mut self, start: Offset) {
        let is_gone = |aborted: &mut Aborted| mutant!(T05, aborted.marker, aborted.first) < start;
        while self.known.pop_front_if(is_gone).is_some() {}
        while self.files.pop_front_if(|(file, _)| file.last < start).is_some() {}
    }

    /// Those with records between two offsets, as far as they are known.
    pub fn between(&self, from: Offset, until: Offset) -> impl Iterator<Item = &Aborted> {
        let begin = self.known.partition_point(|aborted| aborted.marker < from);
        self.known.range(begin..).filter(move |aborted| aborted.first < until)
    }

    /// Why it is not known which have records between two offsets, if it is not.
    pub fn missing(&self, from: Offset, until: Offset) -> Option<Missing> {
        let files = self.files.iter().rev().take_while(|(file, _)| file.last >= from);
        let files = files.filter(|(file, _)| file.first < until);
        let mut lost = None;
        for (file, contents) in files {
            match contents {
                Contents::Known => {}
                Contents::Unread => return Some(Missing::Unread),
                Contents::Lost => lost = Some(lost.unwrap_or(file.first).min(file.first)),
            }
        }
        lost.map(|from| Missing::Lost { from })
    }

    /// What goes to a file next of those with markers below `below`, if there are `count_min` at
    /// least.
    pub fn addition(
        &self,
        segments: &[Segment],
        below: Offset,
        count_min: usize,
    ) -> Option<Addition> {
        let from = self.files.back().map_or(Offset(0), |(file, _)| Offset(file.last.0 + 1));
        let range = self.known.partition_point(|one| one.marker < from)
            ..self.known.partition_point(|one| one.marker < below);
        if range.len() < count_min {
            return None;
        }
        let first = self.known.range(range.clone()).next()?;
        let segment = segments.get(segments.partition_point(|s| s.next <= first.marker))?;
        let file = self.files.back().map(|(file, _)| *file);
        let file = file.filter(|file| file.segment == segment.name());
        let all = self.known.range(range).take_while(|one| one.marker < segment.next);
        (segment.base <= first.marker).then(|| Addition::new(segment.name(), file, all))
    }

    /// A file has them now, durably.
    pub fn filed(&mut self, file: AbortedFile) {
        match self.files.iter_mut().find(|(known, _)| known.segment == file.segment) {
            Some((known, _)) => *known = file,
            None => self.files.push_back((file, Contents::Known)),
        }
    }

    /// The next file to be read: the newest that nobody has read.
    pub fn unread(&self) -> Option<AbortedFile> {
        let unread = |(_, contents): &&(AbortedFile, Contents)| *contents == Contents::Unread;
        self.files.iter().rev().find(unread).map(|(file, _)| *file)
    }

    /// Takes what the file has that is to be read next.
    pub fn learn(&mut self, segment: SegmentName, all: &[Aborted]) {
        // Those that were added to the file in this life are known.
        let behind = self.known.front().map_or(Offset(u64::MAX), |one| one.marker);
        let new = all.iter().rev().filter(|one| one.marker < behind);
        new.for_each(|one| self.known.push_front(*one));
        self.note(segment, Contents::Known);
    }

    /// What a file had cannot be known any more.
    pub fn lose(&mut self, segment: SegmentName) {
        self.note(segment, Contents::Lost);
    }

    /// Whether that has happened to any file.
    pub fn has_lost(&self) -> bool {
        self.files.iter().any(|(_, contents)| matches!(contents, Contents::Lost))
    }

    fn note(&mut self, segment: SegmentName, contents: Contents) {
        let files = self.files.iter_mut().filter(|(file, _)| file.segment == segment);
        files.for_each(|(_, known)| *known = contents);
    }

    /// Forgets the files, which are no longer counted on. False if they have what nobody else knows.
    pub fn unfile(&mut self) -> bool {
        let is_known = self.files.iter().all(|(_, contents)| *contents == Contents::Known);
        if is_known {
            self.files.clear();
        }
        is_known
    }

    /// Appends all to `out`: those that no file has, count u32 and for each producer id i64, first
    /// offset u64 and the marker's u64; then the files, count u32 and for each the segment's base
    /// u64 and compaction u32, how many it has u32, their CRC u32, the first record u64 and the last
    /// marker u64; all big endian.
    pub fn save(&self, out: &mut Vec<u8>) {
        let from = self.files.back().map_or(Offset(0), |(file, _)| Offset(file.last.0 + 1));
        let begin = self.known.partition_point(|one| one.marker < from);
        out.extend(((self.known.len() - begin) as u32).to_be_bytes());
        for one in self.known.range(begin..) {
            out.extend(one.producer_id.to_be_bytes());
            out.extend([one.first.0, one.marker.0].iter().flat_map(|at| at.to_be_bytes()));
        }
        out.extend((self.files.len() as u32).to_be_bytes());
        for (file, _) in &self.files {
            out.extend(file.segment.base().0.to_be_bytes());
            let numbers = [file.segment.round(), file.count, file.crc];
            out.extend(numbers.iter().flat_map(|number| number.to_be_bytes()));
            out.extend([file.first.0, file.last.0].iter().flat_map(|at| at.to_be_bytes()));
        }
    }

    /// Reads what [`AbortedList::save`] wrote, from the front of `bytes`; `None` if it is something
    /// else.
    pub fn load(bytes: &mut &[u8]) -> Option<AbortedList> {
        let mut list = AbortedList::default();
        for _ in 0..take_u32(bytes)? {
            let producer_id = take(bytes).map(i64::from_be_bytes)?;
            let (first, marker) = (take_offset(bytes)?, take_offset(bytes)?);
            list.known.push_back(Aborted { producer_id, first, marker });
        }
        for _ in 0..take_u32(bytes)? {
            let segment = SegmentName::new(take_offset(bytes)?, take_u32(bytes)?);
            let (count, crc) = (take_u32(bytes)?, take_u32(bytes)?);
            let (first, last) = (take_offset(bytes)?, take_offset(bytes)?);
            let file = AbortedFile { segment, count, crc, first, last };
            list.files.push_back((file, Contents::Unread));
        }
        let files = list.files.iter().map(|(file, _)| file.last);
        let in_order =
            files.chain(list.known.iter().map(|one| one.marker)).is_sorted_by(|a, b| a < b);
        in_order.then_some(list)
    }
}

impl Addition {
    /// Adds some to what a file has, or to none.
    pub fn new<'a>(
        segment: SegmentName,
        file: Option<AbortedFile>,
        all: impl Iterator<Item = &'a Aborted>,
    ) -> Addition {
        let nothing =
            AbortedFile { segment, count: 0, crc: 0, first: Offset(u64::MAX), last: Offset(0) };
        let mut file = file.unwrap_or(nothing);
        let at = u64::from(file.count) * ENTRY_BYTES as u64;
        let mut bytes = Vec::new();
        for Aborted { producer_id, first, marker } in all {
            bytes.extend(0_i16.to_be_bytes());
            bytes.extend(producer_id.to_be_bytes());
            // The last field only ends a search sooner, in Kafka: 0 never does.
            bytes.extend([first.0, marker.0, 0].iter().flat_map(|at| at.to_be_bytes()));
            (file.first, file.last) = (file.first.min(*first), *marker);
            file.count += 1;
        }
        let mut crc = crc32fast::Hasher::new_with_initial(file.crc);
        crc.update(&bytes);
        file.crc = crc.finalize();
        Addition { file, at, bytes }
    }
}

impl AbortedFile {
    /// How many bytes count; what may lie behind them is of a former life.
    pub fn size(&self) -> u64 {
        u64::from(self.count) * ENTRY_BYTES as u64
    }

    /// Takes the file's bytes apart; `None` if they are not those that were written.
    pub fn read(&self, bytes: &[u8]) -> Option<Vec<Aborted>> {
        let bytes = bytes.get(..self.size() as usize)?;
        if mutant!(K13, crc32fast::hash(bytes) != self.crc, false) {
            return None;
        }
        let (entries, _) = bytes.as_chunks::<ENTRY_BYTES>();
        let aborted = |mut entry: &[u8]| {
            take::<2>(&mut entry)?;
            let producer_id = take(&mut entry).map(i64::from_be_bytes)?;
            let (first, marker) = (take_offset(&mut entry)?, take_offset(&mut entry)?);
            Some(Aborted { producer_id, first, marker })
        };
        entries.iter().map(|entry| aborted(entry)).collect()
    }
}

/// Finds the transactions of a file again, in the records from the first of them to the last
/// marker.
#[derive(Clone, Debug)]
pub struct Scan {
    file: AbortedFile,
    /// The first record of each producer's transaction that is open where the scan is.
    open: BTreeMap<i64, Offset>,
    found: Vec<Aborted>,
}

impl Scan {
    /// For a file that cannot be read.
    pub fn new(file: AbortedFile) -> Scan {
        Scan { file, open: BTreeMap::new(), found: Vec::new() }
    }

    /// The file.
    pub fn file(&self) -> AbortedFile {
        self.file
    }

    /// Takes the next batch of the log.
    pub fn take(&mut self, batch: &Batch) {
        let (producer_id, at) = (batch.producer_id(), Offset(batch.base_offset().max(0) as u64));
        if let Some((marker, _)) = marker_of(batch) {
            let is_here = self.file.segment.base() <= at && at <= self.file.last;
            if let Some(first) = self.open.remove(&producer_id)
                && marker == Marker::Abort
                && is_here
            {
                self.found.push(Aborted { producer_id, first, marker: at });
            }
        } else if batch.attributes().transactional() {
            self.open.entry(producer_id).or_insert(at);
        }
    }

    /// All that were found.
    pub fn found(self) -> Vec<Aborted> {
        self.found
    }
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (head, rest) = bytes.split_first_chunk::<N>()?;
    *bytes = rest;
    Some(*head)
}

fn take_u32(bytes: &mut &[u8]) -> Option<u32> {
    take(bytes).map(u32::from_be_bytes)
}

fn take_offset(bytes: &mut &[u8]) -> Option<Offset> {
    take(bytes).map(u64::from_be_bytes).map(Offset)
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_log::Wall;
    use sordini_wire::batch::BatchBuilder;
    use sordini_wire::codec::Codec;

    fn one(producer_id: i64, first: u64, marker: u64) -> Aborted {
        Aborted { producer_id, first: Offset(first), marker: Offset(marker) }
    }

    fn segments(bounds: &[u64]) -> Vec<Segment> {
        let segment = |bounds: &[u64]| Segment {
            next: Offset(bounds[1]),
            ..Segment::new(Offset(bounds[0]), Wall(0))
        };
        bounds.windows(2).map(segment).collect()
    }

    /// What the files have after all that may go there went there.
    fn file_all(list: &mut AbortedList, segments: &[Segment], below: u64) -> Vec<Addition> {
        let next = || {
            let addition = list.addition(segments, Offset(below), 1)?;
            list.filed(addition.file);
            Some(addition)
        };
        std::iter::from_fn(next).collect()
    }

    fn saved(list: &AbortedList) -> (usize, AbortedList) {
        let mut bytes = Vec::new();
        list.save(&mut bytes);
        (bytes.len(), AbortedList::load(&mut &bytes[..]).expect("what was saved"))
    }

    #[test]
    fn each_goes_to_the_file_of_the_segment_that_has_its_marker() {
        let all = [one(7, 1, 5), one(8, 2, 9), one(7, 8, 12), one(7, 13, 19), one(8, 16, 25)];
        let (segments, mut list) = (segments(&[0, 10, 20, 30]), AbortedList::default());
        all.iter().for_each(|one| list.push(*one));
        assert_eq!(list.addition(&segments, Offset(13), 4), None, "too few for a file");
        let mut files = file_all(&mut list, &segments, 13);
        files.extend(file_all(&mut list, &segments, 20));
        let places: Vec<_> =
            files.iter().map(|f| (f.file.segment.base().0, f.at, f.file.count)).collect();
        assert_eq!(places, [(0, 0, 2), (10, 0, 1), (10, 34, 2)], "the second one goes on");

        let (len, mut again) = saved(&list);
        assert_eq!(len, 4 + 24 + 4 + 2 * 36, "only the last one is in no file");
        let between = |list: &AbortedList, from, until| -> Vec<_> {
            list.between(Offset(from), Offset(until)).copied().collect()
        };
        assert_eq!(between(&again, 0, 100), all[4..]);
        assert_eq!(again.missing(Offset(20), Offset(30)), None);
        assert_eq!(again.missing(Offset(12), Offset(13)), Some(Missing::Unread));
        assert!(!again.clone().unfile(), "they would be forgotten");
        let second = [&files[1].bytes[..], &files[2].bytes, b"of a former life"].concat();
        for bytes in [&second[..], &files[0].bytes] {
            let file = again.unread().expect("two files");
            again.learn(file.segment, &file.read(bytes).expect("its bytes"));
        }
        assert_eq!((between(&again, 0, 100), again.unread()), (all.to_vec(), None));
        assert_eq!(again, list);

        again.trim(Offset(10));
        assert_eq!((saved(&again).0, between(&again, 0, 100)), (len - 36, all[2..].to_vec()));
        assert!(again.unfile());
        assert_eq!(saved(&again).1, again);
    }

    #[test]
    fn what_is_damaged_is_not_believed_and_found_again_in_the_records() {
        let batch = |at: i64, producer| {
            let mut builder = BatchBuilder::new(Codec::None).base_offset(at).transactional();
            builder = builder.producer(producer, 0, 0);
            builder.push(at, None, Some(b"value"), &[]);
            builder.build_batch()
        };
        let marker = |at: i64, producer, how: Marker| {
            how.batch(at, producer, 0, 1).base_offset(at).build_batch()
        };
        let log = [
            batch(0, 7),
            batch(1, 8),
            marker(2, 7, Marker::Abort),
            batch(3, 7),
            marker(4, 8, Marker::Commit),
            batch(5, 8),
            batch(6, 7),
            marker(7, 7, Marker::Abort),
            marker(8, 8, Marker::Abort),
        ];
        let (segments, mut list) = (segments(&[0, 3, 9]), AbortedList::default());
        let all = [one(7, 0, 2), one(7, 3, 7), one(8, 5, 8)];
        all.iter().for_each(|one| list.push(*one));
        let files = file_all(&mut list, &segments, 9);
        let Addition { file, bytes, .. } = &files[1];
        for at in 0..bytes.len() {
            let mut rotten = bytes.clone();
            rotten[at] ^= 1;
            assert_eq!(file.read(&rotten), None);
            assert_eq!(file.read(&bytes[..at]), None);
        }
        let mut scan = Scan::new(*file);
        log[file.first.0 as usize..].iter().for_each(|batch| scan.take(batch));
        assert_eq!(scan.found(), all[1..]);

        let (_, mut again) = saved(&list);
        again.lose(file.segment);
        again.learn(files[0].file.segment, &all[..1]);
        assert_eq!(again.missing(Offset(0), Offset(3)), None);
        assert_eq!(again.missing(Offset(8), Offset(9)), Some(Missing::Lost { from: Offset(3) }));
    }
}
