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
        change: "a commit batch starts in the block that holds the previous one's footer",
        known_from: "any log not aligned to the disk's atomic write size",
    },
    Mutant {
        id: "B02",
        change: "a stale block from before the journal wrapped is accepted as current",
        known_from: "any reused log without a sequence number in each block",
    },
    Mutant {
        id: "B03",
        change: "recovery assumes that segments contain everything in the journal",
        known_from: "KAFKA-3919, a log trusted up to the end of its file",
    },
    Mutant {
        id: "B04",
        change: "the cache evicts batches that are not yet in their segment",
        known_from: "found while this broker was written",
    },
    Mutant {
        id: "B05",
        change: "a response is sent before its last record is committed",
        known_from: "off by one in every group commit",
    },
    Mutant {
        id: "B06",
        change: "a commit batch is submitted while another is in flight",
        known_from: "etcd-io/raft, async storage writes",
    },
    Mutant {
        id: "B07",
        change: "a checkpoint omits producer state",
        known_from: "KAFKA-5249, producer snapshots",
    },
    Mutant {
        id: "B08",
        change: "the ID of a deleted log is reused",
        known_from: "KAFKA-3042 and others that topic ids were made for",
    },
    Mutant {
        id: "B09",
        change: "the high watermark moves when the leader appends",
        known_from: "etcd #14370, a leader that counts itself before its sync",
    },
    Mutant {
        id: "B10",
        change: "a frame is parsed before its last bytes arrive",
        known_from: "every first TCP server",
    },
    Mutant {
        id: "B11",
        change: "a duplicate is acknowledged before the original batch is durable",
        known_from: "KAFKA-4039 and its like",
    },
    Mutant {
        id: "B12",
        change: "a checkpoint does not wait for its segments to be synced",
        known_from: "PostgreSQL's fsync queue, 2018",
    },
    Mutant {
        id: "B13",
        change: "the journal is reused before the checkpoint's rename is durable",
        known_from: "ALICE, OSDI 2014: rename without the directory's sync",
    },
    Mutant {
        id: "B14",
        change: "a fetch returns records beyond the high watermark",
        known_from: "KAFKA-14704 and its like",
    },
    Mutant {
        id: "B15",
        change: "responses to pipelined requests are sent out of order",
        known_from: "every server that answers pipelined requests",
    },
    Mutant {
        id: "B16",
        change: "a producer ID is returned before its block is durable",
        known_from: "KAFKA-12838 and its like",
    },
    Mutant {
        id: "B17",
        change: "only a producer's last batch is checked for duplicates",
        known_from: "Redpanda #3039, duplicates of pipelined batches",
    },
    Mutant {
        id: "B18",
        change: "a recovered log appends to a segment that DeleteRecords emptied and may have \
                 unlinked",
        known_from: "found by this simulator",
    },
    Mutant {
        id: "B19",
        change: "recovery timestamps its state with an unverified clock, then trusts that clock",
        known_from: "found by this simulator",
    },
    Mutant {
        id: "B20",
        change: "recovery trusts directory entries that exist only in the page cache",
        known_from: "found by this simulator",
    },
    Mutant {
        id: "B21",
        change: "recovery from an older checkpoint keeps the newest one, which is trusted later",
        known_from: "found by this simulator",
    },
    Mutant {
        id: "B22",
        change: "a commit batch that no request waits for is never written",
        known_from: "group commits driven by their waiters",
    },
    Mutant {
        id: "B23",
        change: "unreadable records are silently skipped",
        known_from: "FAST 2017, Redundancy Does Not Imply Fault Tolerance: Kafka's silent loss",
    },
    Mutant {
        id: "B24",
        change: "a write to a full disk is not retried while requests wait",
        known_from: "retry delays in the wrong unit",
    },
    Mutant {
        id: "B25",
        change: "a missing or corrupt partition.metadata is not rewritten",
        known_from: "found by a review of this broker; Kafka takes such a directory out of service",
    },
    Mutant {
        id: "B26",
        change: "shutdown does not sync records that were acknowledged before they were durable",
        known_from: "found while this broker was reviewed",
    },
    Mutant {
        id: "B27",
        change: "a batch overtakes others queued behind one in validation",
        known_from: "any thread pool behind an ordered queue",
    },
    Mutant {
        id: "B28",
        change: "an epoch without records is forgotten when the log is trimmed",
        known_from: "KAFKA-7415, an epoch without records",
    },
    Mutant {
        id: "B29",
        change: "DeleteRecords responds when only its first partition is durable",
        known_from: "any batch response that waits for only one item",
    },
    Mutant {
        id: "B30",
        change: "a departing fetch removes the wakeup of other fetches on the same partition",
        known_from: "found by a review of this simulator",
    },
    Mutant {
        id: "B31",
        change: "Metadata for all topics includes unauthorized ones",
        known_from: "any list built before authorization",
    },
    Mutant {
        id: "C02",
        change: "a replica counts towards the quorum before its log durably has the leader's epoch",
        known_from: "KAFKA-12619",
    },
    Mutant {
        id: "C03",
        change: "a vote is sent before it is durable",
        known_from: "etcd-io/raft, the leader's vote that was not synced",
    },
    Mutant {
        id: "C04",
        change: "votes compare log lengths and ignore epochs",
        known_from: "Raft, 5.4.1",
    },
    Mutant {
        id: "C05",
        change: "a log adopts its leader's epoch before it has caught up",
        known_from: "KAFKA-7128",
    },
    Mutant {
        id: "C15",
        change: "a sync of truncated records counts for their replacements",
        known_from: "etcd-io/raft, append ABA race",
    },
    Mutant {
        id: "C16",
        change: "a leader counts itself before its own sync",
        known_from: "etcd #14370",
    },
    Mutant {
        id: "C20",
        change: "a node that lost its disk keeps its identity and votes",
        known_from: "KAFKA-14139; KIP-853 gave directories an identity",
    },
    Mutant {
        id: "C21",
        change: "a log adopts the leader's epoch while older records remain past the epoch's start",
        known_from: "found in a model of this protocol",
    },
    Mutant {
        id: "C22",
        change: "a follower acknowledges its log end without verifying it",
        known_from: "found in a model of this protocol",
    },
    Mutant {
        id: "C23",
        change: "a node with a stale copy of its disk is trusted",
        known_from: "KIP-853's directory ids, which a copy of a disk has too",
    },
    Mutant {
        id: "C24",
        change: "acks=all waits for one replica fewer than min.insync.replicas",
        known_from: "an off-by-one error in a quorum size",
    },
    Mutant {
        id: "C80",
        change: "any unclean election may start a partition empty",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "D01",
        change: "the window of a fast link to the store is kept after the link has become narrow",
        known_from: "found by this simulator",
    },
    Mutant {
        id: "D02",
        change: "an upload reads beyond its chunk, and the next one reads that again",
        known_from: "found by this simulator",
    },
    Mutant {
        id: "E01",
        change: "segments that are in both tiers count twice towards retention.bytes",
        known_from: "planted in Sordini 98035f40, whose swarm missed it",
    },
    Mutant {
        id: "E02",
        change: "a new leader of a tiered partition reports its log start offset before its claim",
        known_from: "planted in Sordini 98035f40, whose swarm missed it",
    },
    Mutant {
        id: "E03",
        change: "a leader whose metadata lag takes an expired chunk for a lost one",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "E04",
        change: "compaction goes on while a backup copies, and outruns it",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "E05",
        change: "`backup --data` keeps no file open, so retention outruns it",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "E06",
        change: "`backup --data` copies the files of a recreated topic for the deleted one",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "F01",
        change: "a deleted log's directory gets a name longer than NAME_MAX",
        known_from: "Sordini 119bbe5",
    },
    Mutant {
        id: "F02",
        change: "a file is truncated although it has another hard link",
        known_from: "Sordini 119bbe5",
    },
    Mutant {
        id: "F03",
        change: "topics whose names differ only in case get directories that do too",
        known_from: "Sordini 119bbe5",
    },
    Mutant { id: "F04", change: "a failed clean-up ends the node", known_from: "Sordini 119bbe5" },
    Mutant {
        id: "F05",
        change: "foreign files go with the directory of a deleted log",
        known_from: "Sordini 119bbe5",
    },
    Mutant {
        id: "G01",
        change: "a coordinator responds before it has loaded its log",
        known_from: "KAFKA-2596; KAFKA-5600",
    },
    Mutant {
        id: "G02",
        change: "a commit is acknowledged before it is durable",
        known_from: "Jepsen's report on NATS 2.12.1; any acknowledgement from the page cache",
    },
    Mutant {
        id: "G03",
        change: "a rebalance keeps the previous generation",
        known_from: "found while this broker was written",
    },
    Mutant {
        id: "G04",
        change: "a member gets its assignment before the group leader has computed it",
        known_from: "nisshi-io/nisshi#679; 514-labs/moosestack#3885",
    },
    Mutant {
        id: "G06",
        change: "a partition is reassigned before its owner has revoked it",
        known_from: "found while this broker was written",
    },
    Mutant {
        id: "G07",
        change: "after a restart, members get no time to send a heartbeat",
        known_from: "found while this broker was written",
    },
    Mutant {
        id: "G08",
        change: "a static member's new ID is not stored",
        known_from: "any state that changes outside a rebalance",
    },
    Mutant {
        id: "G09",
        change: "offsets expire while their group has members",
        known_from: "KAFKA-4682, KIP-211",
    },
    Mutant {
        id: "G10",
        change: "a member ID expires with the connection that received it",
        known_from: "Kafka's own request tests",
    },
    Mutant {
        id: "G11",
        change: "a consumer is asked to revoke a partition that it never received",
        known_from: "found while this broker was written",
    },
    Mutant {
        id: "G12",
        change: "a streams member is asked to revoke a task that it never received",
        known_from: "found while this broker was written",
    },
    Mutant {
        id: "G13",
        change: "a heartbeat that was delayed beyond a later one is served",
        known_from: "found while this broker was written",
    },
    Mutant {
        id: "G14",
        change: "a lost assignment is sent again only in response to a full heartbeat",
        known_from: "franz-go, which repeats a heartbeat unchanged",
    },
    Mutant {
        id: "G17",
        change: "a share group's member is fenced after two lost responses",
        known_from: "found while this broker was written",
    },
    Mutant {
        id: "G18",
        change: "a rebalance waits for a member ID whose response was lost",
        known_from: "KIP-394",
    },
    Mutant {
        id: "G20",
        change: "a share group is deleted without the tombstone of its target epoch",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "H01",
        change: "a transaction timeout does not fence a producer of the old protocol",
        known_from: "KAFKA-6119",
    },
    Mutant {
        id: "H02",
        change: "a new connection's first Produce gets no response until its quota debt is paid",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "H03",
        change: "every new connection may produce ahead of its quota debt",
        known_from: "any throttle that only mutes a connection",
    },
    Mutant {
        id: "H04",
        change: "a new leader takes an unknown producer's second batch before its first",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "H05",
        change: "an epoch bump after a timeout returns the last epoch, in which nobody may write",
        known_from: "Sordini 98035f40; like KAFKA-20090",
    },
    Mutant {
        id: "H06",
        change: "a commit after a timeout gets INVALID_TXN_STATE instead of PRODUCER_FENCED",
        known_from: "Sordini 98035f40; KAFKA-20785",
    },
    Mutant {
        id: "H07",
        change: "a leader sends a fetch of deleted records to a follower",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "I01",
        change: "an import compares replicas by their last segment, and takes the shorter one",
        known_from: "Sordini 119bbe5",
    },
    Mutant {
        id: "J11",
        change: "workers take jobs in the order of their arrival",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "J12",
        change: "a request submits the disk reads of all its partitions at once",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "J13",
        change: "a fetch waits although one of its partitions has another leader",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "J14",
        change: "slow senders are read however much memory their requests hold",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "J15",
        change: "a fetch at a follower is not woken when the leader is lost",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "J16",
        change: "a lookup by time goes on waiting after its leader was deposed",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "J21",
        change: "a node checks that it can stop, but reserves nothing",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "J22",
        change: "a node promises to stay without a sync that proves its disk",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "K01",
        change: "producer state is lost on restart",
        known_from: "Redpanda #3039; KAFKA-5829",
    },
    Mutant {
        id: "K02",
        change: "a batch is accepted although its pipelined predecessor was rejected",
        known_from: "Redpanda def3776cdd; KAFKA-5494",
    },
    Mutant {
        id: "K03",
        change: "producer state changes before the batch is validated",
        known_from: "any effect that comes before the last check",
    },
    Mutant {
        id: "K04",
        change: "a fenced producer can end a transaction",
        known_from: "KAFKA-9600",
    },
    Mutant {
        id: "K05",
        change: "a late EndTxn ends the next transaction",
        known_from: "KIP-890; Jepsen's report on Bufstream, 2024",
    },
    Mutant {
        id: "K06",
        change: "producer state changes before recompression makes the batch too large",
        known_from: "any effect that comes before the last check",
    },
    Mutant {
        id: "K07",
        change: "compaction goes beyond the last stable offset",
        known_from: "KAFKA-13194",
    },
    Mutant {
        id: "K08",
        change: "compaction drops the marker of an aborted transaction that fetches still report",
        known_from: "KAFKA-14055, KAFKA-8351, KAFKA-13727",
    },
    Mutant {
        id: "K09",
        change: "an offset commit from an older generation is accepted",
        known_from: "KAFKA-9823",
    },
    Mutant {
        id: "K10",
        change: "size-based retention deletes one segment too many",
        known_from: "off by one in every retention",
    },
    Mutant {
        id: "K11",
        change: "time-based retention deletes the segment after the expired ones",
        known_from: "off by one in every retention",
    },
    Mutant {
        id: "K12",
        change: "a sequence number that wraps at 2^31 is treated as a gap",
        known_from: "any counter that tests begin at 0",
    },
    Mutant {
        id: "K13",
        change: "a corrupt transaction index is trusted",
        known_from: "any index without a checksum",
    },
    Mutant {
        id: "K14",
        change: "a new producer's second batch is accepted although its first has failed",
        known_from: "librdkafka producers during a leader change",
    },
    Mutant {
        id: "K15",
        change: "a request is executed before the earlier ones of its connection are complete",
        known_from: "a Kafka Streams task that stops",
    },
    Mutant {
        id: "K16",
        change: "a read overtakes its connection's records that were acknowledged before the sync",
        known_from: "any response that precedes its commit",
    },
    Mutant {
        id: "L01",
        change: "compaction starts only with room for its input, on top of the reserve",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "L02",
        change: "validated batches are appended in the order in which workers finish them",
        known_from: "any thread pool behind an ordered queue",
    },
    Mutant {
        id: "L03",
        change: "the result of a validation from an earlier leader epoch is accepted",
        known_from: "any completion that outlives its owner",
    },
    Mutant {
        id: "L04",
        change: "the bytes of a validation that outlives its leadership are never released",
        known_from: "any budget that is returned on one path only",
    },
    Mutant {
        id: "L05",
        change: "each batch of a turn gets the whole time for validation on the event loop",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "L06",
        change: "a node refuses producers for good once its disk has been nearly full",
        known_from: "planted to test the check of the runbook's remedies",
    },
    Mutant {
        id: "M01",
        change: "a wave of small segment writes syncs its files before it appends to them",
        known_from: "any batching that reorders writes and syncs",
    },
    Mutant {
        id: "M02",
        change: "a wave syncs the data directory before it creates the logs' directories",
        known_from: "any batching that reorders writes and syncs",
    },
    Mutant {
        id: "M03",
        change: "waves have their full size while appends go on",
        known_from: "Sordini's latency with 3,000 busy partitions",
    },
    Mutant {
        id: "M04",
        change: "a crowd of logs waits for its checkpoint until the backlog is full",
        known_from: "Sordini's latency with 3,000 busy partitions",
    },
    Mutant {
        id: "M05",
        change: "waves keep their pauses however fast the journal fills",
        known_from: "any fixed limit on the rate of checkpoints",
    },
    Mutant {
        id: "N01",
        change: "response order depends on hash map iteration",
        known_from: "Rust's own maps, and Go's",
    },
    Mutant {
        id: "O01",
        change: "local segments are dropped before their upload is committed",
        known_from: "any cleanup that trusts a request in flight",
    },
    Mutant {
        id: "O02",
        change: "a manifest accepts a stale leader's chunk",
        known_from: "any remote log without fencing",
    },
    Mutant {
        id: "O03",
        change: "a chunk's footer lacks the aborts whose markers come later",
        known_from: "any transaction index that is kept with the marker",
    },
    Mutant {
        id: "O04",
        change: "a listed chunk is deleted when the log start passes its first record",
        known_from: "any cleanup by the wrong end of a range",
    },
    Mutant {
        id: "O05",
        change: "blocks from the object store are not verified",
        known_from: "any reader that trusts its transport",
    },
    Mutant {
        id: "O06",
        change: "a recovery point reads its end offsets while transactions commit",
        known_from: "any snapshot that is taken partition by partition",
    },
    Mutant {
        id: "O07",
        change: "retention deletes a chunk that a kept recovery point names",
        known_from: "any garbage collector that overlooks a root",
    },
    Mutant {
        id: "O10",
        change: "a restored cluster deletes every chunk of its predecessor that it does not list",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "O11",
        change: "a node uploads to any store that has the cluster's claim, also to a copy",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "O12",
        change: "the chunks of a cluster whose prefix is this one's cuts/ are taken for tails",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "O20",
        change: "a lost tail, point or chunk is never noticed",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "O21",
        change: "a recovery point that lacks a partition keeps the other parts of its transactions",
        known_from: "any snapshot that skips what it cannot read",
    },
    Mutant {
        id: "O22",
        change: "one offline partition stops all recovery points",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "O23",
        change: "local segments are dropped without a look at their chunks",
        known_from: "any cleanup that trusts an old confirmation",
    },
    Mutant { id: "O24", change: "small chunks are never merged", known_from: "Sordini 98035f40" },
    Mutant {
        id: "O25",
        change: "a merged chunk has only the aborted transactions of its last part",
        known_from: "any merge that rebuilds an index from one input",
    },
    Mutant {
        id: "O30",
        change: "read-ahead ignores the link to the store, and its requests time out",
        known_from: "Sordini's tiered storage on a link of 400 kB/s",
    },
    Mutant {
        id: "O31",
        change: "what was read for a slow consumer expires before its next fetch",
        known_from: "Sordini's tiered storage with a fetch every 12 s",
    },
    Mutant {
        id: "O32",
        change: "a segment is deleted while a response is sent from it",
        known_from: "any deletion without a delay or a reference count",
    },
    Mutant {
        id: "O33",
        change: "uploaded segments stay on a full disk",
        known_from: "any local retention that ignores free space",
    },
    Mutant {
        id: "O40",
        change: "a restore forgets the chunks before a lost tail",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "O41",
        change: "a missing object opens the guard of a take-over",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "O42",
        change: "a restore does not look for the old cluster again before its claim",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "O43",
        change: "a restore forgets the chunks before a lost one",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "O44",
        change: "a take-over believes a listing that lacks an object which it has read",
        known_from: "any guard that takes an empty listing for an empty store",
    },
    Mutant {
        id: "P01",
        change: "a lookup by time never loads the footer of a chunk whose run is cached",
        known_from: "Sordini's tiered storage, 10 s after a consumer has stopped",
    },
    Mutant {
        id: "Q01",
        change: "an acknowledgement is answered before its commit",
        known_from: "any response sent from memory",
    },
    Mutant {
        id: "Q02",
        change: "a fenced leader's write of a share window is accepted",
        known_from: "any state without an epoch",
    },
    Mutant {
        id: "Q03",
        change: "a lock's timer releases a record that was acknowledged",
        known_from: "apache/kafka#20286",
    },
    Mutant {
        id: "Q04",
        change: "a share group delivers before its first position is stored",
        known_from: "any lazy initialization",
    },
    Mutant {
        id: "Q05",
        change: "a record is archived without reaching its dead letter queue",
        known_from: "any best-effort dead letter queue",
    },
    Mutant {
        id: "Q06",
        change: "a read_committed share group gets aborted records",
        known_from: "any filter that is left to the client",
    },
    Mutant {
        id: "Q07",
        change: "a streams task is assigned while another member runs it",
        known_from: "any assignment without revocation",
    },
    Mutant {
        id: "Q08",
        change: "a standby is placed in the process of its active task",
        known_from: "any assignor that sees only members",
    },
    Mutant {
        id: "Q09",
        change: "a share group starts at the end of an added partition",
        known_from: "apache/kafka#22714",
    },
    Mutant {
        id: "Q10",
        change: "each retry appends dead letters again, also below the minimum ISR",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "Q11",
        change: "a share group's backlog is read ahead, evicted and read again",
        known_from: "Sordini 98035f40",
    },
    Mutant {
        id: "Q12",
        change: "a share group's member never gives up a partition",
        known_from: "Sordini 98035f40",
    },
    Mutant { id: "Q13", change: "a failing batch is not halved", known_from: "Sordini 98035f40" },
    Mutant {
        id: "Q14",
        change: "a pause before a redelivery ends when its window is loaded",
        known_from: "any timer that is kept in memory",
    },
    Mutant {
        id: "Q15",
        change: "a share window that is not open keeps a timer that is due",
        known_from: "Sordini 9c382412",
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
        change: "a leader deposed during compaction still decides the tombstone horizon",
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
        change: "a group coordinator mistakes lagging metadata for a topic deletion",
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
        id: "R17",
        change: "a marker goes to a deleted topic of the same name",
        known_from: "Sordini b834833",
    },
    Mutant {
        id: "S01",
        change: "a write is acknowledged before its sync completes",
        known_from: "Jepsen, NATS 2.12.1",
    },
    Mutant {
        id: "S02",
        change: "a failed sync is retried, and the retry's success is trusted",
        known_from: "Rebello et al., ATC 2020; fsyncgate",
    },
    Mutant {
        id: "S03",
        change: "recovery truncates at a corrupt commit batch, although a later one proves it was \
                 durable",
        known_from: "Kafka's LogLoader; Protocol-Aware Recovery, FAST 2018; FAST 2017",
    },
    Mutant {
        id: "S05",
        change: "a corruption marker is never written to the journal",
        known_from: "FAST 2017, Redundancy Does Not Imply Fault Tolerance",
    },
    Mutant {
        id: "S06",
        change: "a misdirected journal block is trusted",
        known_from: "Protocol-Aware Recovery, FAST 2018: misdirected writes",
    },
    Mutant {
        id: "S07",
        change: "the name of a new segment is never made durable",
        known_from: "KAFKA-3968",
    },
    Mutant {
        id: "S08",
        change: "a checkpoint omits corruption markers",
        known_from: "FAST 2017, Redundancy Does Not Imply Fault Tolerance",
    },
    Mutant {
        id: "S09",
        change: "the checkpoint is renamed without a sync of its content",
        known_from: "KAFKA-16541",
    },
    Mutant { id: "S10", change: "appends continue after a disk error", known_from: "KAFKA-10778" },
    Mutant {
        id: "S11",
        change: "the journal references a large batch before its segment is synced",
        known_from: "every log that keeps large values apart, as WiscKey does, FAST 2016",
    },
    Mutant {
        id: "S12",
        change: "recovery assumes that a segment has the tail of a large batch",
        known_from: "found while this broker was written",
    },
    Mutant {
        id: "S13",
        change: "recovery trusts a segment's last block although it was being overwritten",
        known_from: "PostgreSQL's full_page_writes, which is there for this",
    },
    Mutant {
        id: "S14",
        change: "a direct write overwrites the last block before the journal can repair it",
        known_from: "any torn page without a full-page image",
    },
    Mutant {
        id: "S15",
        change: "the cached batches of a deleted log still count towards the cache's limit",
        known_from: "a generated mutant",
    },
    Mutant {
        id: "S16",
        change: "recovery keeps corruption markers below the log start offset",
        known_from: "a generated mutant",
    },
    Mutant {
        id: "S17",
        change: "a large metadata batch bypasses the journal",
        known_from: "a generated mutant",
    },
    Mutant {
        id: "T01",
        change: "recovery forgets open and aborted transactions",
        known_from: "KAFKA-5249, producer snapshots",
    },
    Mutant {
        id: "T02",
        change: "a new producer epoch leaves the previous transaction open",
        known_from: "KAFKA-6119 and its like",
    },
    Mutant {
        id: "T03",
        change: "read_committed returns records of open transactions",
        known_from: "any fetch bounded only by the high watermark",
    },
    Mutant {
        id: "T04",
        change: "offsets of an aborted transaction take effect",
        known_from: "any offset commit applied on arrival",
    },
    Mutant {
        id: "T05",
        change: "an abort is forgotten when the log start passes its first record",
        known_from: "any index that is trimmed by the wrong end of a range",
    },
    Mutant {
        id: "T06",
        change: "a transaction that a new coordinator loads never times out",
        known_from: "any timer that is not restored with its state",
    },
    Mutant {
        id: "U01",
        change: "a forwarded request leaves no audit event",
        known_from: "any log that is written only where a client is connected",
    },
    Mutant {
        id: "U02",
        change: "a deposed controller does not report its accepted changes as unconfirmed",
        known_from: "any log that takes a proposal for its commit",
    },
    Mutant {
        id: "U10",
        change: "a request is forwarded without its sender's groups",
        known_from: "any envelope that carries only the principal's name",
    },
    Mutant {
        id: "V01",
        change: "the balancer ignores running moves",
        known_from: "redpanda#29241, #5839",
    },
    Mutant {
        id: "V02",
        change: "the balancer's load goals have no margin",
        known_from: "any balancer that moves load to whichever node has less",
    },
    Mutant {
        id: "V03",
        change: "rack spread is not restored on a node that was down",
        known_from: "any repair that forgets the rack that returned",
    },
    Mutant {
        id: "V04",
        change: "space counts as free once a move is planned, and running copies take none",
        known_from: "any planner that frees space early",
    },
    Mutant {
        id: "V05",
        change: "a new controller restarts the clock of an unreachable node",
        known_from: "any timer that is not stored",
    },
    Mutant {
        id: "V06",
        change: "a restarted or unreachable node counts as idle",
        known_from: "redpanda#2092, #18497",
    },
    Mutant {
        id: "V07",
        change: "the balancer has no brakes against a shared cause",
        known_from: "any detector that judges each node alone",
    },
    Mutant {
        id: "V08",
        change: "an explanation omits cool-downs and pins",
        known_from: "any dry run with rules of its own",
    },
    Mutant {
        id: "V09",
        change: "metadata voters ignore racks",
        known_from: "any quorum that is chosen by node ID",
    },
    Mutant {
        id: "V10",
        change: "a lost node keeps its metadata vote",
        known_from: "any replacement of partitions alone",
    },
    Mutant {
        id: "W01",
        change: "a copy is not compared with its source",
        known_from: "apache/kafka#22248",
    },
    Mutant {
        id: "W02",
        change: "an open transaction of a copy is aborted as an orphan",
        known_from: "any sweep that knows no mirror",
    },
    Mutant {
        id: "W03",
        change: "copied batches keep their producer IDs and sequences",
        known_from: "redpanda#31659",
    },
    Mutant {
        id: "W04",
        change: "a cut-over opens the topic before the last fetch",
        known_from: "any cut-over that trusts a recent lag",
    },
    Mutant {
        id: "W05",
        change: "a cut-over ignores the version of the replica set",
        known_from: "any fence that only the current leader knows",
    },
    Mutant {
        id: "W06",
        change: "copied group offsets are not clamped to the copy",
        known_from: "redpanda#27487",
    },
    Mutant {
        id: "W07",
        change: "copied offsets overwrite a group that has moved",
        known_from: "any one-way sync without an owner",
    },
    Mutant {
        id: "W08",
        change: "a copy follows the source's log start only after a fetch with records",
        known_from: "redpanda#30996",
    },
    Mutant {
        id: "W09",
        change: "a mirror believes one broker of its source",
        known_from: "the release of format 5",
    },
    Mutant {
        id: "W10",
        change: "a record that only the copy or its source has counts as compacted",
        known_from: "the release of format 5",
    },
    Mutant {
        id: "W11",
        change: "a copied transaction stays open across a gap that hides its marker",
        known_from: "the release of format 5",
    },
    Mutant {
        id: "Z10",
        change: "a node whose disk hangs counts as useful",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Z11",
        change: "any contact restarts the countdown of a node in a crash loop",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Z12",
        change: "a node without the store leads tiered partitions",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Z13",
        change: "a drained node holds the brake for shared causes",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Z14",
        change: "a drained node keeps its vote on the metadata",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Z15",
        change: "the downtime of the whole cluster counts as a node's absence",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Z16",
        change: "a late founder leaves a new cluster at feature level 1",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Z17",
        change: "the survivor of two replicas waits for a lost node",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Z18",
        change: "balance.mode=advise forgets that a node is lost",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "X01",
        change: "a leader keeps only each follower's first clean point, so tombstones stay",
        known_from: "any cache that only a restart refreshes",
    },
    Mutant {
        id: "X02",
        change: "a fetch session does not rotate its partitions, so the later ones starve",
        known_from: "KIP-227",
    },
    Mutant {
        id: "X03",
        change: "a slow follower is sent its records again after every heartbeat",
        known_from: "any retry without a backoff",
    },
    Mutant {
        id: "X04",
        change: "require_stable ignores the pending offsets that a coordinator has loaded",
        known_from: "KIP-447",
    },
    Mutant {
        id: "X05",
        change: "relieving a full disk puts two replicas in one rack",
        known_from: "any goal that ignores a higher one",
    },
    Mutant {
        id: "W20",
        change: "mirrored clusters issue the same producer IDs",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "W21",
        change: "a consumer's leader epoch is looked up among the copy's own",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Y01",
        change: "a group that moves to a paused copy does not wait for its offsets",
        known_from: "the release of format 5",
    },
    Mutant {
        id: "Y02",
        change: "a copied offset stays after the source has deleted it",
        known_from: "the release of format 5",
    },
    Mutant {
        id: "Y03",
        change: "a group that has gone back to the source is not reported",
        known_from: "the release of format 5",
    },
    Mutant {
        id: "Y04",
        change: "the groups of an offline source coordinator count as copied",
        known_from: "the release of format 5",
    },
    Mutant {
        id: "Y05",
        change: "a reversed mirror rewinds a group that never moved",
        known_from: "the release of format 5",
    },
    Mutant {
        id: "Y06",
        change: "copied group offsets advance while other copies lag",
        known_from: "the release of format 5",
    },
    Mutant {
        id: "Y07",
        change: "a topic that has no copy is not reported as missing",
        known_from: "the release of format 5",
    },
    Mutant {
        id: "Y08",
        change: "topics that the source refuses keep others from being copied",
        known_from: "the release of format 5",
    },
    Mutant {
        id: "Y09",
        change: "a forced cut-over includes topics that share transactions",
        known_from: "the release of format 5",
    },
    Mutant {
        id: "Z01",
        change: "a copy that stands still keeps its slot",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Z02",
        change: "repairs queue behind an operator's reassignments",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Z03",
        change: "a disk is not relieved while another replica is down",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Z04",
        change: "a disk is not relieved of a replica that is being rebuilt",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Z05",
        change: "uploaded segments make no room for a repair",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Z06",
        change: "a copy reserves growth beyond its topic's retention",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Z07",
        change: "a replaced node stays empty after its return",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Z08",
        change: "a small copy takes as much of a node's slots as a large one",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Z09",
        change: "a copy that stands still is not reported",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Y10",
        change: "a mirror omits the configs that a topic inherits from the source's brokers",
        known_from: "any copy of only a topic's own configs",
    },
    Mutant {
        id: "Y11",
        change: "a mirror fetches by topic ID from a source whose IDs are zero",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Y12",
        change: "a mirror does not fall back to an older version of a request",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Y13",
        change: "the relative offsets in a compressed message of magic 1 count as absolute",
        known_from: "KIP-31",
    },
    Mutant {
        id: "Y14",
        change: "the source's retention fails a first copy",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Y15",
        change: "a mirror repeats a rejected login without a backoff",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Y16",
        change: "a copy on a full disk does not follow the source's log start",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Y17",
        change: "an OffsetFetch response for a single group counts as empty",
        known_from: "KIP-709",
    },
    Mutant {
        id: "J01",
        change: "segments are deleted after a read of their chunks' footers only",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "J02",
        change: "a move gives up a merged chunk whose parts exist",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "J03",
        change: "the controller is not told of a chunk that a client cannot read",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "J04",
        change: "a backup repeats its whole cut when one leader has moved",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Y18",
        change: "the allow entry of another mirror's fence is copied",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Y19",
        change: "after a first cut-over, revoked rights stay on the remaining copies",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Y20",
        change: "a mirror copies ACLs that reach beyond its topics",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Y21",
        change: "the records that `mirror reverse` saves lack their topic's ACLs",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Y22",
        change: "a super user's fence silently locks out an open source's readers",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "Z19",
        change: "sole replicas are moved to a node that lacks its volume",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "O45",
        change: "a restore ignores the chunks that a successor has merged",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "O46",
        change: "a replaced object is deleted without a look at its successors",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "O47",
        change: "a restore skips a replacement that it cannot read",
        known_from: "Sordini 964c7234",
    },
    Mutant {
        id: "O48",
        change: "a returning replica deletes offloaded records that the store has lost",
        known_from: "Sordini 9c382412",
    },
    Mutant {
        id: "O49",
        change: "a returning replica trusts a chunk whose footer is intact",
        known_from: "Sordini 95916d16",
    },
    Mutant {
        id: "O50",
        change: "a replica trusts its leader's old read of a chunk after a pause",
        known_from: "Sordini 95916d16",
    },
    Mutant {
        id: "O51",
        change: "the balancer replaces a node that keeps the last copy of offloaded records",
        known_from: "Sordini 95916d16",
    },
    Mutant {
        id: "O52",
        change: "the controller does not tell a returning replica of the lost chunks that it knows",
        known_from: "Sordini 95916d16",
    },
    Mutant {
        id: "O53",
        change: "a replica that was replaced while it was away deletes the records of lost chunks",
        known_from: "Sordini b4f8de9a",
    },
    Mutant {
        id: "O54",
        change: "a returning replica deletes its records when the store does not respond",
        known_from: "Sordini e390b818",
    },
    Mutant {
        id: "O55",
        change: "records that were set aside are removed without a read of their chunks",
        known_from: "Sordini e390b818",
    },
    Mutant {
        id: "O56",
        change: "a lost chunk that returns after its skip is deleted",
        known_from: "Sordini 9d2b4fef",
    },
];

impl Mutant {
    /// Whether it only raises a cost: no check fails, but `sim cost --against` finds it.
    pub fn is_only_costly(&self) -> bool {
        self.id == "X03"
    }
}
