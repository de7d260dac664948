//! The table of mutants.

use crate::Mutant;

/// Every mutant, sorted by id.
pub const MUTANTS: &[Mutant] = &[
    Mutant {
        id: "A01",
        change: "a leader with a full or stalled disk keeps leading",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "A02",
        change: "a silent peer connection is never closed",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "A03",
        change: "the ISR holds every replica that is connected",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "A04",
        change: "the election timeout is fixed, whatever a sync takes",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "A05",
        change: "the survivor of two replicas waits for the lost one",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "A06",
        change: "a leader keeps leading while its links to live nodes are down",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "A07",
        change: "nothing is relayed around a broken link",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "B01",
        change: "the next group begins in the last block of the one before, which has its footer",
        known_from: "any log that is not aligned to what a disk writes whole",
    },
    Mutant {
        id: "B02",
        change: "a block of an earlier lap is taken for a part of the group that was written over it",
        known_from: "any log that is used again without a sequence in each block",
    },
    Mutant {
        id: "B03",
        change: "recovery takes for granted that segments hold what the journal holds",
        known_from: "KAFKA-3919, a log believed up to the end of its file",
    },
    Mutant {
        id: "B04",
        change: "the cache drops what is durable in the journal and not yet in its segment",
        known_from: "found while this broker was written",
    },
    Mutant {
        id: "B05",
        change: "an answer leaves when all but the last record that it tells of is committed",
        known_from: "off by one in every group commit",
    },
    Mutant {
        id: "B06",
        change: "a group is handed to the disk while another one is in flight",
        known_from: "etcd-io/raft, async storage writes",
    },
    Mutant {
        id: "B07",
        change: "a checkpoint leaves out the producers' windows",
        known_from: "KAFKA-5249, producer snapshots",
    },
    Mutant {
        id: "B08",
        change: "the id of a deleted log is given out again",
        known_from: "KAFKA-3042 and others that topic ids were made for",
    },
    Mutant {
        id: "B09",
        change: "the high watermark moves when the leader appends",
        known_from: "etcd #14370, a leader that counts itself before its sync",
    },
    Mutant {
        id: "B10",
        change: "a frame is cut before its last bytes have come",
        known_from: "every first TCP server",
    },
    Mutant {
        id: "B11",
        change: "a duplicate is answered before the batch that it repeats is durable",
        known_from: "KAFKA-4039 and its like",
    },
    Mutant {
        id: "B12",
        change: "a checkpoint does not wait until the segments that it vouches for are synced",
        known_from: "PostgreSQL's fsync queue, 2018",
    },
    Mutant {
        id: "B13",
        change: "the journal is used again before the checkpoint's names are durable",
        known_from: "ALICE, OSDI 2014: rename without the directory's sync",
    },
    Mutant {
        id: "B14",
        change: "a reader is given what lies beyond the high watermark",
        known_from: "KAFKA-14704 and its like",
    },
    Mutant {
        id: "B15",
        change: "an answer that is ready early leaves in the place of the oldest request",
        known_from: "every server that answers pipelined requests",
    },
    Mutant {
        id: "B16",
        change: "a producer id is told before the block that it is from is durable",
        known_from: "KAFKA-12838 and its like",
    },
    Mutant {
        id: "B17",
        change: "of a producer's window only the last batch is compared",
        known_from: "Redpanda #3039, duplicates of pipelined batches",
    },
    Mutant {
        id: "B18",
        change: "a recovered log goes on in a segment that DeleteRecords has emptied, whose name may be gone",
        known_from: "found by this simulator",
    },
    Mutant {
        id: "B19",
        change: "a process dates what it recovers by its own clock, and then believes the clock",
        known_from: "found by this simulator",
    },
    Mutant {
        id: "B20",
        change: "a process believes names that are in nothing but the page cache",
        known_from: "found by this simulator",
    },
    Mutant {
        id: "B21",
        change: "a process that goes on from an older checkpoint leaves the newest one there, to be believed later",
        known_from: "found by this simulator",
    },
    Mutant {
        id: "B22",
        change: "a group that no answer waits for is not handed to the disk",
        known_from: "group commits that are driven by those who wait for them",
    },
    Mutant {
        id: "B23",
        change: "records that cannot be read any more are passed by, as if they had never been",
        known_from: "FAST 2017, Redundancy Does Not Imply Fault Tolerance: Kafka's silent loss",
    },
    Mutant {
        id: "B24",
        change: "a disk that was full is not asked again while anybody waits",
        known_from: "every retry whose wait is in another unit than its caller thinks",
    },
    Mutant {
        id: "B25",
        change: "a directory that says no more whose it is is left as it is",
        known_from: "found by a review of this broker; Kafka takes such a directory out of service",
    },
    Mutant {
        id: "B26",
        change: "a process that is asked to end does not wait for what was acknowledged before it was durable",
        known_from: "found while this broker was reviewed",
    },
    Mutant {
        id: "B27",
        change: "a batch overtakes those that wait, as it does, for one that a worker has",
        known_from: "every pool of threads that was put behind an ordered queue",
    },
    Mutant {
        id: "B28",
        change: "an epoch that wrote nothing is forgotten when the log is trimmed",
        known_from: "KAFKA-7415, an epoch without records",
    },
    Mutant {
        id: "B29",
        change: "DeleteRecords is answered when it is durable for the first of several partitions",
        known_from: "any answer for a list that waits for one of its items",
    },
    Mutant {
        id: "B30",
        change: "a fetch that leaves takes along what would wake the others that wait for the same log",
        known_from: "found by a review of this simulator",
    },
    Mutant {
        id: "B31",
        change: "whoever asks for all topics is also told of those that he may not see",
        known_from: "any list that is made before somebody looks at rights",
    },
    Mutant {
        id: "C02",
        change: "a replica counts before the leader's epoch is durably its log's",
        known_from: "KAFKA-12619",
    },
    Mutant {
        id: "C03",
        change: "a vote leaves before it is durable",
        known_from: "etcd-io/raft, the leader's vote that was not synced",
    },
    Mutant {
        id: "C04",
        change: "votes compare how long logs are, and not from when",
        known_from: "Raft, 5.4.1",
    },
    Mutant {
        id: "C05",
        change: "a log takes its leader's epoch before it has come as far",
        known_from: "KAFKA-7128",
    },
    Mutant {
        id: "C15",
        change: "a sync of records that were cut off counts for those in their place",
        known_from: "etcd-io/raft, append ABA race",
    },
    Mutant {
        id: "C16",
        change: "a leader counts itself before its own sync",
        known_from: "etcd #14370",
    },
    Mutant {
        id: "C20",
        change: "a node that has lost its disk comes back as who it was, and votes",
        known_from: "KAFKA-14139; KIP-853 gave directories an identity",
    },
    Mutant {
        id: "C21",
        change: "the leader's epoch becomes the log's while older records are left beyond its start",
        known_from: "found in a model of this protocol",
    },
    Mutant {
        id: "C22",
        change: "an acknowledgement names the end of the log, verified or not",
        known_from: "found in a model of this protocol",
    },
    Mutant {
        id: "C23",
        change: "a node whose disk is an older copy of itself is believed",
        known_from: "KIP-853's directory ids, which a copy of a disk has too",
    },
    Mutant {
        id: "G01",
        change: "a coordinator answers before it has read what of its log is on disk only",
        known_from: "KAFKA-2596; KAFKA-5600",
    },
    Mutant {
        id: "G02",
        change: "a commit is acknowledged before it is durable",
        known_from: "Jepsen's report on NATS 2.12.1; any answer out of the page cache",
    },
    Mutant {
        id: "G03",
        change: "a rebalance goes on in the generation of before",
        known_from: "found while this broker was written",
    },
    Mutant {
        id: "G04",
        change: "a member gets its part of the assignment before the leader has made it",
        known_from: "nisshi-io/nisshi#679; 514-labs/moosestack#3885",
    },
    Mutant {
        id: "G06",
        change: "a partition is given away before its reader has given it back",
        known_from: "found while this broker was written",
    },
    Mutant {
        id: "G07",
        change: "after a restart, members have no time to be heard of",
        known_from: "found while this broker was written",
    },
    Mutant {
        id: "K01",
        change: "producers are not known again after a restart",
        known_from: "Redpanda #3039; KAFKA-5829",
    },
    Mutant {
        id: "K02",
        change: "a batch is taken though the one before it, sent right ahead of it, was refused",
        known_from: "Redpanda def3776cdd; KAFKA-5494",
    },
    Mutant {
        id: "K03",
        change: "a producer's window changes before its batch is known to be sound",
        known_from: "any effect that comes before the last check",
    },
    Mutant {
        id: "K04",
        change: "a transaction is ended by a producer that somebody has shut out",
        known_from: "KAFKA-9600",
    },
    Mutant {
        id: "K05",
        change: "the end of a transaction that comes late ends the next one",
        known_from: "KIP-890; Jepsen's report on Bufstream, 2024",
    },
    Mutant {
        id: "K06",
        change: "a producer's window changes before its batch was compressed anew, and is too long then",
        known_from: "any effect that comes before the last check",
    },
    Mutant {
        id: "K07",
        change: "compaction goes beyond the last stable offset",
        known_from: "KAFKA-13194",
    },
    Mutant {
        id: "K08",
        change: "compaction drops a marker of an aborted transaction that readers hear of",
        known_from: "KAFKA-14055, KAFKA-8351, KAFKA-13727",
    },
    Mutant {
        id: "K09",
        change: "an offset is taken from a member that is in an older generation",
        known_from: "KAFKA-9823",
    },
    Mutant {
        id: "K10",
        change: "retention by size takes a segment too many",
        known_from: "off by one in every retention",
    },
    Mutant {
        id: "K11",
        change: "retention by time takes the segment behind the expired ones too",
        known_from: "off by one in every retention",
    },
    Mutant {
        id: "K12",
        change: "a producer's sequence that wraps at 2^31 is taken for a gap",
        known_from: "any counter that tests begin at 0",
    },
    Mutant {
        id: "K13",
        change: "a damaged list of aborted transactions is believed",
        known_from: "any index that is believed without a checksum",
    },
    Mutant {
        id: "N01",
        change: "the order of answers is said by a map whose order is random",
        known_from: "Rust's own maps, and Go's",
    },
    Mutant {
        id: "R01",
        change: "a Produce outlives its leader epoch and acknowledges a truncated record",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "R02",
        change: "a marker that was truncated is reported as written",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "R03",
        change: "a partition's transaction verification outlives its leader epoch",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "R04",
        change: "a disk read of an earlier coordinator load reaches the next load",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "R05",
        change: "a leader deposed during a cleaning still decides the tombstone horizon",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "R06",
        change: "a follower drops the batch that contains the log start offset",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "R07",
        change: "a replica that leaves and returns continues its old log",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "R08",
        change: "a loading coordinator skips unreadable records that other replicas have",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "R09",
        change: "a group coordinator takes lagging metadata for a topic deletion",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "R10",
        change: "a transaction coordinator skips markers for topics that its metadata lack",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "R11",
        change: "flush=relaxed acknowledges before a majority has the records",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "R12",
        change: "compaction drops the sequence numbers of a producer's last batches",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "R13",
        change: "the repair of a compacted segment never ends",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "R14",
        change: "a marker is reported before it is committed",
        known_from: "any replicated log that acts on uncommitted state",
    },
    Mutant {
        id: "R15",
        change: "markers are sent before the decision is committed",
        known_from: "any replicated log that acts on uncommitted state",
    },
    Mutant {
        id: "R16",
        change: "tombstones are dropped while a replica lacks them",
        known_from: "any replicated log that acts on uncommitted state",
    },
    Mutant {
        id: "S01",
        change: "an acknowledgement leaves when the write is issued, before the sync has returned",
        known_from: "Jepsen, NATS 2.12.1",
    },
    Mutant {
        id: "S02",
        change: "a sync that failed is asked for again, and its success is believed",
        known_from: "Rebello et al., ATC 2020; fsyncgate",
    },
    Mutant {
        id: "S03",
        change: "recovery cuts at the first group that is damaged, although a later one proves that it was durable",
        known_from: "Kafka's LogLoader; Protocol-Aware Recovery, FAST 2018; FAST 2017",
    },
    Mutant {
        id: "S05",
        change: "a mark of damage is never written to the journal",
        known_from: "FAST 2017, Redundancy Does Not Imply Fault Tolerance",
    },
    Mutant {
        id: "S06",
        change: "a journal block that was written to another place is believed",
        known_from: "Protocol-Aware Recovery, FAST 2018: misdirected writes",
    },
    Mutant {
        id: "S07",
        change: "the name of a new segment is never made durable",
        known_from: "KAFKA-3968",
    },
    Mutant {
        id: "S08",
        change: "a checkpoint leaves out the marks of damage",
        known_from: "FAST 2017, Redundancy Does Not Imply Fault Tolerance",
    },
    Mutant {
        id: "S09",
        change: "the checkpoint is renamed without a sync of its content",
        known_from: "KAFKA-16541",
    },
    Mutant {
        id: "S10",
        change: "appends go on after an error of the disk, as if it had worked",
        known_from: "KAFKA-10778",
    },
    Mutant {
        id: "S11",
        change: "the journal tells of a large batch before its segment is synced",
        known_from: "every log that keeps large values apart, as WiscKey does, FAST 2016",
    },
    Mutant {
        id: "S12",
        change: "a start takes for granted that a segment has the last bytes of a large batch",
        known_from: "found while this broker was written",
    },
    Mutant {
        id: "S13",
        change: "a start trusts a segment's last block, though it was being written over",
        known_from: "PostgreSQL's full_page_writes, which is there for this",
    },
    Mutant {
        id: "T01",
        change: "a start forgets which transactions are open and which were aborted",
        known_from: "KAFKA-5249, producer snapshots",
    },
    Mutant {
        id: "T02",
        change: "a producer takes over and leaves the transaction open that it finds",
        known_from: "KAFKA-6119 and its like",
    },
    Mutant {
        id: "T03",
        change: "readers of committed records get those of open transactions",
        known_from: "any reader who is given all up to the high watermark",
    },
    Mutant {
        id: "T04",
        change: "offsets of an aborted transaction count",
        known_from: "any offset that counts when it comes",
    },
];
