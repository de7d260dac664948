//! What the offline tools read: copies of the nodes' directories, the same laid out as Kafka's, and
//! damage to either.

use super::audit::{Key, decided_compaction};
use super::failure;
use super::host::Machine;
use crate::failure::Failure;
use crate::ledger::{Part, RecordId};
use crate::scenario::Tool;
use crate::world::replica_audit;
use bytes::Bytes;
use sordini_backup::disk::Disk;
use sordini_btree::BTreeMap;
use sordini_core::metadata::TopicId;
use sordini_core::partition::marker_of;
use sordini_log::LogId;
use sordini_log::checkpoint::Checkpoint;
use sordini_wire::batch::{Batch, BatchBuilder, Marker, split, walk};
use sordini_wire::codec::Codec;
use std::fmt::Write;
use std::ops::Range;
use std::path::{Path, PathBuf};

/// The bytes of a batch's header that frame it: its length, its magic and its base offset.
const FRAMING: [usize; 10] = [8, 9, 10, 11, 16, 3, 6, 7, 7, 7];
/// The first of those. Kafka's offsets may have gaps, which hide a wrong base offset.
const KAFKAS_FRAMING: usize = 5;
/// The bytes of its leader epoch.
const LEADER_EPOCH: Range<usize> = 12..16;
/// Where the bytes begin that its CRC covers.
const COVERED: usize = 21;

/// A file of batches.
pub struct Segment {
    pub path: PathBuf,
    /// The name of its partition's directory.
    pub partition: String,
    /// Whether another replica has all its batches, so that no damage to it loses any.
    pub has_twin: bool,
    /// Whether its absence shows.
    pub may_vanish: bool,
}

impl Segment {
    /// The base offset in its file name.
    pub fn base(&self) -> u64 {
        let name = self.path.file_name().and_then(|name| name.to_str());
        name.and_then(|name| name.split('.').next()?.parse().ok()).unwrap_or(0)
    }
}

/// The directories that a tool is given, and their segments.
#[derive(Default)]
pub struct Sources {
    pub dirs: Vec<PathBuf>,
    pub segments: Vec<Segment>,
}

/// A replica as Kafka would have it.
struct Replica {
    node: u32,
    offsets: Range<u64>,
    compacted: u64,
    batches: Vec<Batch>,
    is_diverged: bool,
    /// The epoch of its last record, if it has deleted them all.
    emptied_in: Option<u32>,
}

impl Machine<'_> {
    /// The segments below a directory. A cluster backup names partitions by their topic's ID.
    pub fn segments(&self, dir: &Path, has_twin: &dyn Fn(&str) -> bool) -> Vec<Segment> {
        let files = self.files.contents(dir).into_keys();
        let segment = |file: PathBuf| {
            let partition = file.parent()?.to_str()?.to_owned();
            let is_records = file.extension()? == "log" && !partition.is_empty();
            let (path, has_twin) = (dir.join(&file), has_twin(&partition));
            is_records.then_some(Segment { path, partition, has_twin, may_vanish: true })
        };
        files.filter_map(segment).collect()
    }

    /// Each topic in a data directory has only records that were sent to it. A comparison with the
    /// broker cannot tell that of a topic which has been recreated since.
    pub fn check_origins(&self, dir: &Path) -> Result<(), Failure> {
        let (files, ledger) = (self.files.contents(dir), &self.world.borrow().ledger);
        let read = |path: PathBuf| files.get(&path).map(|bytes| Bytes::copy_from_slice(bytes));
        let checkpoint = Checkpoint::decode(read("checkpoint/current".into()).unwrap_or_default())
            .map_err(|error| failure(format!("{}: {error}", dir.display())))?;
        for log in &checkpoint.logs {
            let Some(topic) = ledger.incarnations.find(log.topic_id) else { continue };
            let part = Part { topic: topic.topic, partition: log.partition as i32 };
            for segment in &log.segments {
                let path = Path::new(&*log.dir.name).join(format!("{}.log", segment.name()));
                let mut bytes = read(path).unwrap_or_default();
                bytes.truncate(segment.bytes as usize);
                for batch in split(bytes).unwrap_or_default() {
                    let records = batch.records(1 << 20).into_iter().flatten().flatten();
                    let mut sent = records.filter_map(|r| ledger.of(RecordId::of(&r.value?)?));
                    if let Some(sent) = sent.find(|sent| !ledger.belongs(sent.part, part)) {
                        return Err(failure(format!("the copy of {topic:?} has {sent:?}")));
                    }
                }
            }
        }
        Ok(())
    }

    /// The directories that the nodes would leave if they were killed now.
    pub fn copy_nodes(&self, is_level: bool) -> Sources {
        let (world, mut sources) = (self.world.borrow(), Sources::default());
        let mut extents: BTreeMap<String, Vec<Range<u64>>> = BTreeMap::new();
        for node in world.members().filter(|_| is_level) {
            for (log, partition) in node.shard.node().partitions() {
                let name = node.shard.node().storage().dir(*log).name.to_string();
                extents.entry(name).or_default().push(partition.start().0..partition.end().0);
            }
        }
        let has_twin = |name: &str| {
            extents.get(name).is_some_and(|all| all.len() > 1 && all.iter().all(|e| *e == all[0]))
        };
        for node in world.members() {
            let dir = PathBuf::from(format!("/node-{}", node.id));
            self.files.make_dirs(&dir.join("checkpoint"));
            for (path, _) in node.platter.list() {
                self.files
                    .put(&dir.join(&path), node.platter.content(&path).expect("it is listed"));
            }
            sources.segments.extend(self.segments(&dir, &has_twin));
            sources.dirs.insert(self.below(sources.dirs.len() as u64 + 1) as usize, dir);
        }
        sources
    }

    /// The segments of level replicas as the log directories of Kafka with ZooKeeper. One replica
    /// of each partition is complete; the others may lag or diverge. Each rolls at its own pace.
    pub fn lay_out_as_kafka(&self) -> Result<Sources, Failure> {
        let (mut sources, mut starts, mut cleaned) =
            (Sources::default(), BTreeMap::<u32, Vec<_>>::new(), BTreeMap::<u32, Vec<_>>::new());
        for (((id, index), name), mut replicas) in self.replicas()? {
            let complete = self.below(replicas.len() as u64) as usize;
            replicas.swap(0, complete);
            replicas.truncate(if replicas[0].offsets.end == 0 { 1 } else { usize::MAX });
            replicas[1..].iter_mut().for_each(|replica| self.set_back(replica));
            for replica in &replicas {
                let Replica { node, offsets, compacted, .. } = replica;
                starts.entry(*node).or_default().push(format!("{name} {index} {}", offsets.start));
                cleaned.entry(*node).or_default().push(format!("{name} {index} {compacted}"));
                let has = |other: &Replica, end: u64| {
                    let is_usable = !other.is_diverged && other.compacted.max(*compacted) == 0;
                    let covers = other.offsets.start <= offsets.start && other.offsets.end >= end;
                    other.node != *node && is_usable && covers
                };
                let partition = format!("{name}-{index}");
                let files = self.write_replica(&kafka_dir(*node).join(&partition), id, replica);
                let inner = 1..files.len().saturating_sub(1);
                let shows_gaps = *compacted == 0 && !name.starts_with("__");
                for (at, (path, end)) in files.into_iter().enumerate() {
                    let has_twin = replicas.iter().any(|other| has(other, end));
                    let may_vanish = shows_gaps && inner.contains(&at);
                    let partition = partition.clone();
                    sources.segments.push(Segment { path, partition, has_twin, may_vanish });
                }
            }
        }
        for (node, starts) in starts {
            let dir = kafka_dir(node);
            let properties =
                format!("version=0\nbroker.id={node}\ncluster.id=AAECAwQFBgcICQoLDA0ODw");
            self.files.put(&dir.join("meta.properties"), properties.into_bytes());
            self.files.put(&dir.join("log-start-offset-checkpoint"), checkpoint(&starts));
            self.files.put(&dir.join("cleaner-offset-checkpoint"), checkpoint(&cleaned[&node]));
            sources.dirs.insert(self.below(sources.dirs.len() as u64 + 1) as usize, dir);
        }
        Ok(sources)
    }

    fn replicas(&self) -> Result<BTreeMap<(Key, String), Vec<Replica>>, Failure> {
        let (world, mut all) = (self.world.borrow(), BTreeMap::<_, Vec<Replica>>::new());
        let metadata = world.nodes[world.home(0) as usize].shard.node().metadata();
        for node in world.members() {
            for (log, partition) in node.shard.node().partitions() {
                if *log == LogId::METADATA || metadata.topic_by_id(partition.topic).is_none() {
                    continue;
                }
                let (start, key) = (partition.start(), (partition.topic, partition.index));
                let mut batches = replica_audit::batches(node, *log, start).map_err(failure)?;
                batches.retain(|batch| batch.next_offset() as u64 > start.0);
                let last_epoch = partition.replicated.replica.log().epoch_before(partition.end().0);
                let emptied_in = last_epoch.filter(|_| batches.is_empty());
                all.entry((key, partition.name.to_string())).or_default().push(Replica {
                    node: node.id,
                    offsets: start.0..partition.end().0,
                    compacted: decided_compaction(&world, key),
                    batches,
                    is_diverged: false,
                    emptied_in,
                });
            }
        }
        Ok(all)
    }

    /// May take the last batches from a replica, or give it a longer tail of an older epoch.
    fn set_back(&self, replica: &mut Replica) {
        let batches = &mut replica.batches;
        let epoch = |batch: &Batch| batch.header().partition_leader_epoch();
        let change = (1..batches.len()).rfind(|at| epoch(&batches[at - 1]) < epoch(&batches[*at]));
        if let Some(at) = change.filter(|_| self.odds(1, 3)) {
            let (base, old) = (batches[at - 1].next_offset(), epoch(&batches[at - 1]));
            let mut tail = BatchBuilder::new(Codec::None).base_offset(base).leader_epoch(old);
            (base as u64..=replica.offsets.end).for_each(|_| tail.push(0, None, Some(b"old"), &[]));
            batches.splice(at.., [tail.build_batch()]);
            replica.is_diverged = true;
        } else if self.odds(2, 3) {
            let most = if self.odds(1, 2) { 3 } else { batches.len() as u64 };
            batches.truncate(batches.len().saturating_sub(1 + self.below(most) as usize));
        } else {
            return;
        }
        replica.offsets.end =
            batches.last().map_or(replica.offsets.start, |b| b.next_offset() as u64);
    }

    /// Returns the files that have batches, each with its end offset.
    fn write_replica(&self, dir: &Path, id: TopicId, replica: &Replica) -> Vec<(PathBuf, u64)> {
        let owner = format!("version: 0\ntopic_id: {id}\n");
        self.files.put(&dir.join("partition.metadata"), owner.into_bytes());
        let (mut rest, mut files, mut end) = (&replica.batches[..], Vec::new(), 0);
        while !rest.is_empty() {
            let segment;
            (segment, rest) = rest.split_at(1 + self.below(rest.len() as u64) as usize);
            let path = dir.join(format!("{:020}.log", segment[0].base_offset()));
            let bytes: Vec<&[u8]> = segment.iter().map(|batch| &batch.bytes()[..]).collect();
            self.files.put(&path, bytes.concat());
            // An index entry for the last batch, and the zeroes that follow in an active segment.
            let position: usize = bytes[..bytes.len() - 1].iter().map(|batch| batch.len()).sum();
            end = segment[segment.len() - 1].next_offset() as u64;
            let entry = (end - 1 - segment[0].base_offset() as u64) << 32 | position as u64;
            self.files.put(&path.with_extension("index"), [entry.to_be_bytes(), [0; 8]].concat());
            files.push((path, end));
        }
        if end < replica.offsets.end || end > 0 && self.odds(1, 8) {
            self.files.put(&dir.join(format!("{:020}.log", replica.offsets.end)), Vec::new());
        }
        let epoch = |batch: &Batch| batch.header().partition_leader_epoch();
        let runs = replica.batches.chunk_by(|a, b| epoch(a) == epoch(b));
        let mut epochs: Vec<_> =
            runs.map(|r| format!("{} {}", epoch(&r[0]), r[0].base_offset())).collect();
        // Kafka keeps the last entry when the log start passes it.
        epochs.extend(replica.emptied_in.map(|epoch| format!("{epoch} {}", replica.offsets.end)));
        if !epochs.is_empty() {
            self.files.put(&dir.join("leader-epoch-checkpoint"), checkpoint(&epochs));
        }
        files
    }

    /// Flips a bit in a batch, preferably in an abort marker, or removes its file. Returns the
    /// segment, and whether it is gone.
    pub fn damage<'s>(&self, segments: &'s [Segment]) -> Option<(&'s Segment, bool)> {
        let (mut batches, mut aborts) = (Vec::new(), Vec::new());
        for segment in segments {
            let bytes = self.files.content(&segment.path);
            for placed in walk(&bytes).map_while(Result::ok) {
                let found = (segment, placed.position, placed.batch.size());
                let marker =
                    placed.batch.attributes().control().then(|| {
                        marker_of(&Batch::parse(placed.batch.bytes().to_vec().into()).ok()?)
                    });
                aborts.extend(matches!(marker, Some(Some((Marker::Abort, _)))).then_some(found));
                batches.push(found);
            }
        }
        let all = if !aborts.is_empty() && self.odds(3, 4) { aborts } else { batches };
        let (segment, position, size) = *all.get(self.below(all.len() as u64) as usize)?;
        let is_removed = segment.may_vanish && self.odds(1, 5);
        if is_removed {
            self.files.remove_file(&segment.path).expect("it was read");
        } else {
            let tool = self.world.borrow().scenario.tool;
            let is_kafkas = tool == Some(Tool::Import);
            let framing = if is_kafkas { &FRAMING[..KAFKAS_FRAMING] } else { &FRAMING };
            let chance = &mut *self.chance.borrow_mut();
            let covered = COVERED + chance.index(size - COVERED);
            let at = if chance.odds(1, 4) { *chance.pick(framing) } else { covered };
            let mut bytes = self.files.content(&segment.path).to_vec();
            bytes[position + at] ^= 1 << chance.below(8);
            // A node knows its epochs, so a corrupt one in the file's first batch must cost nothing.
            if tool == Some(Tool::Restore) {
                bytes[LEADER_EPOCH][covered / 8 % LEADER_EPOCH.len()] ^= 1 << (covered % 8);
            }
            self.files.put(&segment.path, bytes);
        }
        Some((segment, is_removed))
    }

    /// Followers refuse a log whose leader epochs decrease, which a single broker does not show.
    pub fn check_epochs(&self, data: &Path) -> Result<(), Failure> {
        let mut epochs = BTreeMap::new();
        for (path, bytes) in self.files.contents(data) {
            let is_segment = path.extension().is_some_and(|extension| extension == "log");
            let Some(dir) = path.parent().filter(|_| is_segment) else { continue };
            let last = epochs.entry(dir.to_owned()).or_insert(i32::MIN);
            for placed in walk(&bytes).map_while(Result::ok) {
                let epoch = placed.batch.partition_leader_epoch();
                if epoch < *last {
                    let path = path.display();
                    return Err(failure(format!("{path} has leader epoch {epoch} after {last}")));
                }
                *last = epoch;
            }
        }
        Ok(())
    }
}

fn kafka_dir(node: u32) -> PathBuf {
    format!("/kafka-{node}").into()
}

/// One of Kafka's checkpoint files.
fn checkpoint(lines: &[String]) -> Vec<u8> {
    let mut text = format!("0\n{}\n", lines.len());
    lines.iter().for_each(|line| _ = writeln!(text, "{line}"));
    text.into_bytes()
}
