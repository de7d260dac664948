//! Lines for people: events, facts and disk operations in words, with partitions by name.

use crate::ledger::Topic;
use crate::storage::ledger::JournalEntry;
use sordini_btree::BTreeMap;
use sordini_core::node::Node;
use sordini_core::seam::{CloseReason, Event, Fact, Lane, NetOp};
use sordini_log::LogId;
use sordini_log::disk::{DiskOk, DiskOp, DiskResult, Done, Found, OpKind, Query};

/// The partitions of one node's logs, as its facts announced them.
#[derive(Clone, Debug, Default)]
pub struct LogNames(BTreeMap<LogId, String>);

impl LogNames {
    /// Remembers the partitions that these facts create.
    pub fn learn(&mut self, facts: &[Fact]) {
        for fact in facts {
            if let Fact::PartitionCreated { topic, partition, log } = fact {
                self.0.insert(*log, format!("{topic}-{partition}"));
            }
        }
    }

    /// Remembers the partitions that a node has found on its disk.
    pub fn learn_recovered(&mut self, node: &Node) {
        let named =
            node.partitions().iter().map(|(log, p)| (*log, format!("{}-{}", p.name, p.index)));
        self.0.extend(named);
    }

    /// The partition, as in `orders-0`; the log's number if none was announced.
    pub fn of(&self, log: LogId) -> String {
        match self.0.get(&log) {
            Some(name) => name.clone(),
            None if log == LogId::METADATA => "__cluster_metadata-0".into(),
            None => log.to_string(),
        }
    }

    /// A fact in one line.
    pub fn fact(&self, fact: &Fact) -> String {
        match fact {
            Fact::Recovered { boot, logs, groups, replayed_bytes } => format!(
                "recovered {logs} logs at start {boot}; replayed {groups} commit batches, \
                 {replayed_bytes} bytes"
            ),
            Fact::Warning(what) => format!("warning: {what}"),
            Fact::Fatal(why) => format!("fatal error: {why}"),
            Fact::Drained => "shutdown complete".into(),
            Fact::PartitionCreated { topic, partition, .. } => {
                format!("created {topic}-{partition}")
            }
            Fact::PartitionDeleted { log } => format!("deleted {}", self.of(*log)),
            Fact::Leads { log, epoch: Some(epoch) } => {
                format!("became leader of {} in epoch {epoch}", self.of(*log))
            }
            Fact::Leads { log, epoch: None } => format!("is not leader of {}", self.of(*log)),
            Fact::HighWatermark { log, offset } => {
                format!("high watermark of {} is {offset}", self.of(*log))
            }
            Fact::ReadOnly(true) => "disk is full: rejecting writes".into(),
            Fact::ReadOnly(false) => "accepting writes again".into(),
            Fact::Faulty { log, from, to } => {
                format!("offsets {from}..{to} of {} are unreadable", self.of(*log))
            }
            Fact::Mended { log, from, to } => {
                format!("repaired offsets {from}..{to} of {}", self.of(*log))
            }
            Fact::Client { conn, what } => format!("{conn}: {what}"),
            Fact::StopDelayed(why) => format!("waits for the stop lease: {why}"),
            Fact::StopResumed { is_granted: true } => "gets the stop lease".into(),
            Fact::StopResumed { is_granted: false } => "stops without the lease".into(),
            Fact::UnknownKey { listener } => {
                format!("token with an unknown signing key on listener {}", listener.0)
            }
        }
    }

    /// An event in one line.
    pub fn event(&self, event: &Event) -> String {
        let ended = |is_ok| if is_ok { "done" } else { "failed" };
        match event {
            Event::Boot => "starts recovery".into(),
            Event::Opened { conn, .. } => format!("accepts {conn}"),
            Event::Certified { conn, subject } => format!("{conn} has a certificate for {subject}"),
            Event::Keys { listener, .. } => {
                format!("loads signing keys for listener {}", listener.0)
            }
            Event::Dialled { node, lane, conn } => {
                let conn = conn.map_or("failed".into(), |conn| conn.to_string());
                format!("connects to node {} ({}): {conn}", node.0, channel(*lane))
            }
            Event::Bytes { conn, bytes } => format!("receives {} bytes on {conn}", bytes.len()),
            Event::Sent { conn, bytes } => format!("sent {bytes} bytes on {conn}"),
            Event::Closed { conn, why } => format!("{conn} closed: {}", close_reason(why)),
            Event::FileFailed { log, error, .. } => {
                format!("cannot read {}: {error}", self.of(*log))
            }
            Event::Disk(completion) => format!("I/O completed: {}", self.purpose(&completion.done)),
            Event::Checked { log, result, .. } => {
                format!("validation of a batch for {}: {}", self.of(*log), ended(result.is_ok()))
            }
            Event::Compacted { number, output } => {
                format!("step of compaction {number}: {}", ended(output.is_ok()))
            }
            Event::Store(completion) => format!("store request {} completes", completion.id),
            Event::Source(completion) => format!("source request {} completes", completion.id),
            Event::DiskSize(bytes) => format!("the disk has {bytes} bytes"),
            Event::Secrets(_) => "reloads its secrets".into(),
            Event::Checkpoint => "checkpoint requested".into(),
            Event::Shutdown => "shutdown requested".into(),
            Event::Tick => "timer tick".into(),
        }
    }

    fn purpose(&self, done: &Done) -> String {
        match done {
            Done::Group(seq) => format!("commit batch {}", seq.0),
            Done::JournalFile(number) => format!("journal file {number}"),
            Done::Boot(_) => "recovery".into(),
            Done::Segment { log, .. } => format!("segment of {}", self.of(*log)),
            Done::Checkpoint { number, .. } => format!("checkpoint {number}"),
            Done::Removal { log, .. } => format!("removal of {}", self.of(*log)),
            Done::Sweep(_) => "scan for orphaned files".into(),
            Done::Reindex { log } => format!("index rebuild of {}", self.of(*log)),
            Done::Aside { log, .. } => format!("kept directory of {}", self.of(*log)),
            Done::Ticket(_) => "log access".into(),
            Done::Nothing => "background operation".into(),
        }
    }
}

/// Turns each `topic 0 partition 1` into `orders-1`. Checks know topics only by their number in
/// the ledger, so the names are put in when the run is over.
pub fn name_partitions(text: &str, topics: &[Topic]) -> String {
    let mut pieces = text.split("topic ");
    let mut named = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let found = piece
            .split_once(" partition ")
            .and_then(|(number, rest)| Some((topics.get(number.parse::<usize>().ok()?)?, rest)));
        named += &match found {
            Some((topic, rest)) => format!("{}-{rest}", topic.name),
            None => format!("topic {piece}"),
        };
    }
    named
}

/// A connection between nodes, as scenarios name it.
pub fn channel(lane: Lane) -> &'static str {
    match lane {
        Lane::Words => "control",
        Lane::Records => "records",
    }
}

/// Why a connection ended.
pub fn close_reason(why: &CloseReason) -> &str {
    match why {
        CloseReason::Peer => "end of stream",
        CloseReason::Error(why) | CloseReason::Refused(why) => why,
        CloseReason::BadFile => "unreadable segment",
        CloseReason::Shutdown => "shutdown",
        CloseReason::Idle => "idle timeout",
    }
}

/// A network operation without the bytes that it carries.
pub fn net_operation(op: &NetOp) -> String {
    match op {
        NetOp::Send { conn, body } => format!("send {} bytes on {conn}", body.len()),
        NetOp::Expect { conn, bytes } => format!("expect {bytes} more bytes on {conn}"),
        NetOp::ReadOff { conn } => format!("pause reading from {conn}"),
        NetOp::ReadOn { conn } => format!("resume reading from {conn}"),
        NetOp::Close { conn, why } => format!("close {conn}: {}", close_reason(why)),
        NetOp::Dial { node, lane } => format!("connect to node {} ({})", node.0, channel(*lane)),
        NetOp::ListenToPeers => "listen for peers".into(),
        NetOp::Listen => "listen for clients".into(),
        NetOp::Peers(peers) => format!("the nodes are {:?}", peers.nodes.values()),
        NetOp::Limit(_) => "set connection limits".into(),
        NetOp::Ration(true) => "ration reads".into(),
        NetOp::Ration(false) => "stop rationing reads".into(),
        NetOp::Deafen => "stop listening".into(),
    }
}

/// A disk operation in one line.
pub fn operation(op: &DiskOp) -> String {
    match &op.kind {
        OpKind::Create { file, len } => format!("create {} {len}", file.path()),
        OpKind::Write { file, at, data, sync } => {
            let sync = if *sync { " synced" } else { "" };
            let batch = match op.done {
                Done::Group(seq) => format!(" (commit batch {})", seq.0),
                _ => String::new(),
            };
            format!("write {} {at}+{}{sync}{batch}", file.path(), data.len())
        }
        OpKind::Sync { file } => format!("sync {}", file.path()),
        OpKind::Truncate { file, len } => format!("truncate {} {len}", file.path()),
        OpKind::Rename { from, to } => format!("rename {} {}", from.path(), to.path()),
        OpKind::Recycle { from, to } => format!("recycle {} {}", from.path(), to.path()),
        OpKind::RenameDir { from, to } => format!("rename directory {} {}", from.path(), to.path()),
        OpKind::Unlink { file } => format!("unlink {}", file.path()),
        OpKind::Link { from, to } => format!("link {} {}", from.path(), to.path()),
        OpKind::MakeDir { dir } => format!("make directory {}", dir.path()),
        OpKind::RemoveDir { dir } => format!("remove directory {}", dir.path()),
        OpKind::SyncDir { dir } => format!("sync directory \"{}\"", dir.path()),
        OpKind::List { dir } => format!("list \"{}\"", dir.path()),
        OpKind::Read { file, at, len } => format!("read {} {at}+{len}", file.path()),
        OpKind::Find { dir, segment, len, query, .. } => {
            let wanted = match query {
                Query::Range { offset, .. } | Query::Records { offset, .. } => {
                    format!("offset {offset}")
                }
                Query::Time { timestamp, .. } => format!("timestamp {timestamp}"),
                Query::TimeMax { .. } => "the max timestamp".into(),
                Query::Damage { from, until, .. } => format!("corruption at {from}..{until}"),
                Query::Reindex { .. } => "index entries".into(),
            };
            format!("find {wanted} in {}/{segment} ({len} bytes)", dir.name)
        }
    }
}

/// A result in one line.
pub fn result(result: &DiskResult) -> String {
    match result {
        Ok(DiskOk::Unit) => "done".into(),
        Ok(DiskOk::Bytes(bytes)) => format!("{} bytes", bytes.len()),
        Ok(DiskOk::Entries(entries)) => format!("{} entries", entries.len()),
        Ok(DiskOk::Found(found)) => match found {
            Found::Range { at, len, base, next } => format!("offsets {base}..{next} at {at}+{len}"),
            Found::Record { offset, timestamp, .. } => {
                format!("offset {offset}, timestamp {timestamp}")
            }
            Found::Damage { from, to } => format!("offsets {from}..{to} are corrupt"),
            Found::Indexes { .. } => "indexes rebuilt".into(),
            Found::Gap { next } => format!("no records before offset {next}"),
            Found::Nothing => "nothing".into(),
        },
        Err(e) => format!("error: {e}"),
    }
}

/// What was put into the journal, in one line.
pub fn deed(deed: &JournalEntry) -> String {
    match deed {
        JournalEntry::Create { dir, .. } => format!("create {} as {}", dir.name, dir.log),
        JournalEntry::Append { log, batch } => {
            format!("append to {log}: {}..{}, {} bytes", batch.base, batch.next, batch.bytes.len())
        }
        JournalEntry::Truncate { log, to } => format!("{log} is cut at {to}"),
        JournalEntry::Start { log, start } => format!("{log} starts at {start}"),
        JournalEntry::HardState { log, .. } => format!("hard state of {log}"),
        JournalEntry::Delete { log } => format!("delete {log}"),
    }
}
