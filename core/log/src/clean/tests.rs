use super::gaps::BATCH_OFFSETS_MAX;
use super::*;
use crate::disk::Data;
use crate::id::LogId;
use crate::segment::Head;
use proptest::prelude::*;
use sordini_btree::BTreeMap;
use sordini_wire::batch::split;
use sordini_wire::batch::{Batch, BatchBuilder, Marker, walk};
use sordini_wire::codec::Codec;

/// What a log is made of: a batch of one producer, or the end of its transaction.
#[derive(Clone, Debug)]
enum Item {
    /// Keys with their values; whether they are part of a transaction.
    Records {
        producer: i64,
        pairs: Vec<(u8, Option<u8>)>,
        transactional: bool,
        codec: Codec,
    },
    End {
        producer: i64,
        commits: bool,
    },
    /// A batch that was cut off again: its segment ends, and the file has it still.
    CutOff,
}

/// A log in memory, with the rules that its partition would know.
#[derive(Clone, Debug, Default)]
struct Rig {
    files: BTreeMap<String, Vec<u8>>,
    segments: Vec<Segment>,
    end: Offset,
    clean: CleanPoint,
    round: u32,
    open: BTreeMap<i64, Offset>,
    aborted: Aborted,
    /// Every committed record, in order: offset, key and value.
    committed: Vec<(u64, u8, Option<u8>)>,
    undecided: BTreeMap<i64, Vec<(u64, u8, Option<u8>)>>,
    /// Base of a segment that cannot be read.
    damaged: Option<Offset>,
    /// What is known of producers.
    preserved: Preserved,
    /// Whether there is space for only one segment at a time.
    is_short_of_space: bool,
}

fn dir() -> LogDir {
    LogDir { name: "table-0".into(), log: LogId(3) }
}

const CONFIG: LogConfig = LogConfig {
    segment_bytes: 600,
    segment_ms: 1000,
    index_bytes_max: 400,
    index_interval_bytes: 100,
};

impl Rig {
    fn path(segment: &Segment) -> String {
        FileName::Log(dir(), LogFile::Segment(segment.name())).path()
    }

    fn append(&mut self, builder: BatchBuilder) {
        self.append_batch(builder.base_offset(self.end.wire()).build_batch());
    }

    fn append_batch(&mut self, batch: Batch) {
        let head = Head::of(&batch).expect("its offsets are in order");
        if self.segments.last().is_none_or(|s| s.is_full_for(&head, &CONFIG, Wall(0))) {
            self.segments.push(Segment::new(self.end, Wall(0)));
        }
        let segment = self.segments.last_mut().expect("one was pushed");
        segment.add(&head, &CONFIG);
        self.files.entry(Rig::path(segment)).or_default().extend_from_slice(batch.bytes());
        self.end = head.next;
    }

    fn put(&mut self, item: &Item) {
        let (base, time) = (self.end, 1000 + self.end.0 as i64);
        match item {
            Item::Records { producer, pairs, transactional, codec } => {
                let mut builder = BatchBuilder::new(*codec).producer(*producer, 0, 0);
                if *transactional {
                    builder = builder.transactional();
                    self.open.entry(*producer).or_insert(base);
                } else if self.open.contains_key(producer) {
                    return;
                }
                for (n, (key, value)) in (0..).zip(pairs) {
                    let value_bytes = value.map(|value| [value; 9]);
                    builder.push(time, Some(&[*key]), value_bytes.as_ref().map(|v| &v[..]), &[]);
                    let record = (base.0 + n, *key, *value);
                    match transactional {
                        true => self.undecided.entry(*producer).or_default().push(record),
                        false => self.committed.push(record),
                    }
                }
                self.append(builder);
            }
            Item::End { producer, commits } => {
                let Some(first) = self.open.remove(producer) else { return };
                let records = self.undecided.remove(producer).unwrap_or_default();
                match commits {
                    true => self.committed.extend(records),
                    false => self.aborted.add(*producer, first, base),
                }
                let kind = if *commits { Marker::Commit } else { Marker::Abort };
                self.append(kind.batch(time, *producer, 0, 0));
            }
            Item::CutOff => {
                let Some(last) = self.segments.last_mut().filter(|s| s.next > s.base) else {
                    return;
                };
                let mut builder = BatchBuilder::new(Codec::None).base_offset(base.wire());
                builder.push(time, Some(b"cut"), None, &[]);
                let bytes = builder.build();
                last.bytes += bytes.len() as u64;
                let file = self.files.get_mut(&Rig::path(last)).expect("it has batches");
                file.extend_from_slice(&bytes);
                self.segments.push(Segment::new(base, Wall(0)));
            }
        }
    }

    /// Cleans as far as is allowed, with tombstones below `horizon` gone.
    fn clean(&mut self, horizon: Offset, keys_max: usize, piece_bytes: u64) {
        let stable = self.open.values().min().copied().unwrap_or(self.end);
        let behind = self.segments.iter().skip(1).map(|s| s.base);
        let sources: Vec<(Segment, Offset)> = self.segments.iter().copied().zip(behind).collect();
        let sources: Vec<_> = sources.into_iter().take_while(|(_, b)| *b <= stable).collect();
        let Some((_, until)) = sources.last().copied() else { return };
        let is_whole = |(s, _): &(Segment, Offset)| Some(s.base) != self.damaged;
        let sources = sources.into_iter().filter(is_whole).collect();
        self.round += 1;
        let (from, aborted) = (self.clean.through, self.aborted.clone());
        let (dir, config, round) = (dir(), CONFIG, self.round);
        let plan =
            Plan { dir, config, round, sources, from, until, aborted, keys_max, piece_bytes };
        let mut cleaning = Cleaning::new(plan);
        let mut step = cleaning.go_on();
        let cleaned = loop {
            step = match step {
                Step::Disk(ops) => {
                    let read = ops.into_iter().filter_map(|op| self.perform(op)).next();
                    match read {
                        Some(bytes) => cleaning.read(bytes),
                        None => cleaning.go_on(),
                    }
                }
                Step::Work(task) => {
                    cleaning.worked(task.run().expect("sound")).expect("whole batches")
                }
                Step::Decide { through } => {
                    let preserved = Preserved { markers_from: through, ..self.preserved.clone() };
                    cleaning.decided(horizon, preserved)
                }
                Step::Space { .. } if self.is_short_of_space => cleaning.end_stage(),
                Step::Space { .. } => cleaning.go_on(),
                Step::Stage { sources, segments } => {
                    assert_eq!(sources.len(), 1);
                    let table = self.table();
                    self.replace(&sources, segments);
                    assert_eq!(self.table(), table, "a crash here changes no key");
                    self.round += 1;
                    cleaning.begin_stage(self.round)
                }
                Step::Done(cleaned) => break cleaned,
            };
        };
        self.replace(&cleaned.sources, cleaned.segments);
        self.clean = cleaned.point;
    }

    fn replace(&mut self, sources: &[SegmentName], segments: Vec<Segment>) {
        self.segments.retain(|s| !sources.contains(&s.name()));
        self.segments.extend(segments);
        self.segments.sort_by_key(|s| s.base);
    }

    /// The value of each key that has one.
    fn table(&self) -> BTreeMap<u8, u8> {
        let last: BTreeMap<_, _> = self.read().into_iter().map(|r| (r.1, r.2)).collect();
        last.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
    }

    fn perform(&mut self, op: OpKind) -> Option<Bytes> {
        match op {
            OpKind::Read { file, at, len } => {
                let bytes = &self.files[&file.path()][at as usize..(at + len) as usize];
                return Some(Bytes::copy_from_slice(bytes));
            }
            OpKind::Write { file, at, data: Data::Slices(slices), .. } => {
                let file = self.files.entry(file.path()).or_default();
                assert_eq!(file.len() as u64, at, "a file only grows");
                slices.iter().for_each(|slice| file.extend_from_slice(slice));
            }
            OpKind::Truncate { file, .. } => drop(self.files.remove(&file.path())),
            OpKind::Sync { .. } | OpKind::SyncDir { .. } => {}
            other => panic!("a cleaning does not need {other:?}"),
        }
        None
    }

    /// All batches, and that each begins where the one before ends, but in front of a file.
    fn batches(&self) -> Vec<Batch> {
        let mut all = Vec::new();
        for segment in &self.segments {
            let Some(file) = self.files.get(&Rig::path(segment)) else {
                assert_eq!(segment.next, segment.base);
                continue;
            };
            let bytes = Bytes::from(file.clone());
            assert_eq!(bytes.len() as u64, segment.bytes);
            assert!(walk(&bytes).all(|batch| batch.is_ok()));
            let mut next = segment.base;
            for batch in split(bytes).expect("whole") {
                if next == segment.next {
                    break; // the rest was cut off
                }
                assert_eq!((batch.base_offset(), batch.check_crc()), (next.wire(), Ok(())));
                next = Offset(batch.next_offset() as u64);
                all.push(batch);
            }
            assert_eq!(next, segment.next);
        }
        all
    }

    /// What a reader of committed records sees.
    fn read(&self) -> Vec<(u64, u8, Option<u8>)> {
        let mut seen = Vec::new();
        for batch in self.batches() {
            let base = Offset(batch.base_offset() as u64);
            let open = self.open.get(&batch.producer_id()).is_some_and(|first| *first <= base);
            if batch.attributes().control() || self.aborted.has(&batch) || open {
                continue;
            }
            for record in batch.records(10_000).expect("opens") {
                let record = record.expect("whole");
                let value = record.value.map(|value| value[0]);
                seen.push((record.offset as u64, record.key.expect("a key")[0], value));
            }
        }
        seen
    }

    /// What it should be: the newest record of each key below the clean point, all others behind
    /// it.
    fn expected(&self) -> Vec<(u64, u8, Option<u8>)> {
        let mut all = self.committed.clone();
        all.sort_unstable();
        let clean = self.clean;
        let below = |at: u64| at < clean.through.0;
        let newest: BTreeMap<u8, u64> =
            all.iter().filter(|r| below(r.0)).map(|(at, key, _)| (*key, *at)).collect();
        let stays = |(at, key, value): &(u64, u8, Option<u8>)| {
            let serves = value.is_some() || *at >= clean.horizon.0;
            !below(*at) || newest[key] == *at && serves
        };
        all.retain(stays);
        all
    }
}

fn item() -> impl Strategy<Value = Item> {
    let pairs = prop::collection::vec((0..6u8, prop::option::weighted(0.8, any::<u8>())), 1..5);
    let codec = prop::sample::select(vec![Codec::None, Codec::None, Codec::Lz4]);
    prop_oneof![
        4 => (0..3i64, pairs, any::<bool>(), codec).prop_map(|(producer, pairs, t, codec)| {
            Item::Records { producer, pairs, transactional: t && producer > 0, codec }
        }),
        1 => Just(Item::CutOff),
        1 => (0..3i64, any::<bool>())
            .prop_map(|(producer, commits)| Item::End { producer, commits }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    /// After every cleaning readers see the newest record of each key, and the same bytes are left
    /// however often the log was cleaned before, with however little memory.
    #[test]
    fn the_newest_record_of_each_key_stays(
        items in prop::collection::vec(item(), 1..120),
        often in prop::collection::vec(any::<prop::sample::Index>(), 0..5),
        keys_max in prop::sample::select(vec![1, 3, 1000]),
        piece_bytes in prop::sample::select(vec![1, 100, 5000]),
    ) {
        let stops: Vec<usize> = often.iter().map(|index| index.index(items.len())).collect();
        let (mut rig, mut once) = (Rig::default(), Rig::default());
        for (n, item) in items.iter().enumerate() {
            rig.put(item);
            once.put(item);
            if stops.contains(&n) {
                let horizon = rig.clean.through;
                rig.clean(horizon, keys_max, piece_bytes);
                prop_assert_eq!(rig.read(), rig.expected());
            }
        }
        let horizon = rig.clean.through;
        for _ in 0..40 {
            rig.clean(horizon, keys_max, piece_bytes);
            prop_assert_eq!(rig.read(), rig.expected());
        }
        let mut staged = Rig { is_short_of_space: true, ..once.clone() };
        staged.clean(horizon, usize::MAX, 5000);
        once.clean(horizon, usize::MAX, 5000);
        prop_assert_eq!(once.read(), once.expected());
        prop_assert_eq!(staged.read(), once.read());
        // Markers go one cleaning after their records.
        once.clean(horizon, usize::MAX, 5000);
        rig.clean(horizon, keys_max, piece_bytes);
        if once.clean == rig.clean {
            prop_assert_eq!(rig.batches(), once.batches());
        }
    }
}

#[test]
fn a_marker_goes_when_nothing_needs_it() {
    let mut rig = Rig::default();
    let write = |key, transactional| Item::Records {
        producer: 1,
        pairs: vec![(key, Some(7)); 4],
        transactional,
        codec: Codec::None,
    };
    let markers = |rig: &Rig| {
        let batches = rig.batches();
        batches.iter().filter(|batch| batch.attributes().control()).count()
    };
    for commits in [false, true] {
        rig.put(&write(1, true));
        rig.put(&Item::End { producer: 1, commits });
    }
    (0..40).for_each(|_| rig.put(&write(2, false)));
    rig.clean(Offset(0), 100, 1000);
    assert_eq!((markers(&rig), rig.read().first().map(|r| r.1)), (2, Some(1)));
    rig.clean(rig.clean.through, 100, 1000);
    assert_eq!(markers(&rig), 2, "a replica may just have copied the start of what was aborted");
    rig.clean(rig.clean.through, 100, 1000);
    assert_eq!(markers(&rig), 1, "a record of what was committed is there");
    rig.put(&write(1, false));
    (0..40).for_each(|_| rig.put(&write(2, false)));
    rig.clean(rig.clean.through, 100, 1000);
    assert_eq!(markers(&rig), 1, "a replica may just have copied that record");
    rig.preserved.producers.insert(1);
    rig.clean(rig.clean.through, 100, 1000);
    assert_eq!(markers(&rig), 1, "it carries the epoch of a live producer");
    rig.preserved.producers.clear();
    rig.clean(rig.clean.through, 100, 1000);
    assert_eq!(markers(&rig), 0);
}

#[test]
fn a_segment_that_cannot_be_read_stays_where_it_is() {
    let mut rig = Rig::default();
    let write = |key| Item::Records {
        producer: 0,
        pairs: vec![(key, Some(7)); 4],
        transactional: false,
        codec: Codec::None,
    };
    (0..60).for_each(|n| rig.put(&write(n % 7)));
    let damaged = rig.segments[3];
    rig.damaged = Some(damaged.base);
    rig.clean(Offset(0), 100, 1000);
    let at = rig.segments.iter().position(|s| *s == damaged).expect("it is there");
    assert!(rig.segments.is_sorted_by(|a, b| a.next <= b.base), "{:?}", rig.segments);
    let before = at.checked_sub(1).map(|before| rig.segments[before].next);
    assert!(before.is_none_or(|next| next == damaged.base), "readers go on there");
    rig.batches();
}

fn update(producer: i64, key: u8) -> Item {
    Item::Records {
        producer,
        pairs: vec![(key, Some(7)); 2],
        transactional: false,
        codec: Codec::None,
    }
}

#[test]
fn a_gap_may_exceed_the_offsets_of_a_batch() {
    for (count, offsets) in [(1, BATCH_OFFSETS_MAX - 50), (1, BATCH_OFFSETS_MAX), (40, 1 << 30)] {
        let mut rig = Rig::default();
        rig.put(&update(0, 1));
        for _ in 0..count {
            let empty = BatchBuilder::new(Codec::None).base_offset(rig.end.wire()).build_batch();
            rig.append_batch(empty.reaching(rig.end.wire() + offsets));
        }
        for _ in 0..2 {
            (0..40).for_each(|_| rig.put(&update(0, 2)));
            rig.clean(Offset(0), 100, 1000);
            assert_eq!(rig.read(), rig.expected());
            assert!(rig.segments.len() <= 4, "{:?}", rig.segments);
        }
    }
}

#[test]
fn recent_batches_keep_or_regain_their_headers() {
    for were_dropped in [false, true] {
        let mut rig = Rig::default();
        for (producer, key) in [(1, 2), (1, 1), (0, 2), (1, 2)] {
            rig.put(&update(producer, key));
        }
        (0..40).for_each(|_| rig.put(&update(0, 2)));
        if were_dropped {
            rig.clean(Offset(0), 100, 1000);
        }
        rig.preserved.producers.insert(1);
        for (base, base_sequence) in [(0, 0), (2, 2), (6, 4)] {
            let recent = RecentBatch {
                next: base + 2,
                producer_id: 1,
                producer_epoch: 0,
                base_sequence,
                timestamp: 1,
                leader_epoch: 0,
            };
            rig.preserved.recent.0.insert(base, recent);
        }
        rig.clean(Offset(0), 100, 1000);
        assert_eq!(rig.read(), rig.expected());
        let own = rig.batches().into_iter().filter(|batch| batch.producer_id() == 1);
        let headers = own.map(|b| (b.base_offset(), b.header().last_sequence(), b.records_count()));
        // A hole at the start of the log is filled only when it is sent to a replica.
        let expected = &[(0, 1, 0), (2, 3, 1), (6, 5, 0)][usize::from(were_dropped)..];
        assert_eq!(headers.collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_damaged_base_offset_is_not_taken_for_a_truncated_tail() {
    for base in [1, 1 << 40, i64::MIN] {
        let mut builder = BatchBuilder::new(Codec::None).base_offset(base);
        builder.push(0, Some(b"key"), Some(b"value"), &[]);
        let aim = Aim::Sift { rules: Arc::default(), carry: Box::default(), until: None };
        let task = Task { bytes: builder.build(), due: Offset(0), end: Offset(1), aim };
        assert!(task.run().is_err_and(|error| error.kind == DiskErrorKind::Corrupt), "{base}");
    }
}

#[test]
fn batches_get_their_leader_epochs_from_the_history() {
    let mut rig = Rig::default();
    (0..40).for_each(|key| rig.put(&update(0, key)));
    let middle = rig.batches()[5].base_offset();
    rig.preserved.epochs = BTreeMap::from([(Offset(0), 7), (Offset(middle as u64), 9)]);
    rig.clean(Offset(0), 100, 1000);
    let epochs = rig.batches().into_iter().map(|batch| batch.partition_leader_epoch());
    assert_eq!(epochs.take(7).collect::<Vec<_>>(), [7, 7, 7, 7, 7, 9, 9]);
}
