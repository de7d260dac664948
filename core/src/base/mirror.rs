//! What operators can ask of mirrors, and what they are told.
//!
//! These values travel in a tagged field ([`MIRROR_TAG`]) of two of Kafka's requests, which the
//! controller serves. A [`MirrorCommand`] in UpdateFeatures gets a [`MirrorReply`], and an empty
//! field in DescribeQuorum gets a [`MirrorOverview`].

mod codec;
pub mod messages;

pub use codec::{credentials_of, from_tags, to_tags};

/// The number of the tagged field.
pub const MIRROR_TAG: u32 = 21_334;
/// The field beside a command that has the client properties for the source, as a JSON object of
/// strings. It is separate so that recordings can redact it.
pub const CREDENTIALS_TAG: u32 = 21_335;
/// The longest such field, in bytes.
pub const CREDENTIALS_BYTES_MAX: usize = 1 << 20;

/// Set in the producer ID of every copied batch, so that none collides with a local one.
pub const COPIED_PRODUCER: i64 = 1 << 62;

/// Patterns are regular expressions that match whole topic names. None means all topics.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MirrorCommand {
    /// `source` is a list of `HOST:PORT`. A throttle of 0 is none.
    Create {
        name: String,
        source: String,
        throttle_bytes: u64,
        without: Without,
    },
    /// Changes what is given, and the credentials if the request has any.
    Update {
        name: String,
        source: Option<String>,
        throttle_bytes: Option<u64>,
    },
    /// Forgets a mirror that copies nothing any more. Its topics stay.
    Delete {
        name: String,
    },
    /// Copies the topics that match, now and later.
    Start {
        name: String,
        patterns: Vec<String>,
    },
    Pause {
        name: String,
        patterns: Vec<String>,
    },
    /// Also retries failed partitions. With `skips`, they go on without what the source deleted.
    Resume {
        name: String,
        patterns: Vec<String>,
        skips: bool,
    },
    /// Begins a cut-over if it concerns exactly the `confirmed` topics. Otherwise returns its plan.
    Stop {
        name: String,
        patterns: Vec<String>,
        is_forced: bool,
        timeout_ms: u64,
        confirmed: Vec<String>,
    },
    /// To a source: refuses writes to these topics, and returns their final offsets. `by` is the
    /// ID of the cluster that asks. Its `attempt` rises, so that a late request has no effect.
    /// An operator's has the attempt 0, and outranks any that was lifted.
    Fence {
        topics: Vec<String>,
        by: String,
        attempt: u64,
    },
    /// Undoes that. An empty `by` lifts any fence.
    Unfence {
        topics: Vec<String>,
        by: String,
        attempt: u64,
    },
    /// Ends the watch of stopped topics and the copying of their offsets, and drops the patterns.
    Release {
        name: String,
        patterns: Vec<String>,
    },
    /// Makes fenced topics copies of the source's, if they end at these offsets.
    Adopt {
        name: String,
        topics: Vec<TopicEnds>,
    },
    /// Replaces what a mirror leaves out. What it has copied stays.
    Omit {
        name: String,
        without: Without,
    },
    /// The operator vouches that the source has `allow.everyone.if.no.acl.found=true`, which Kafka
    /// does not reveal. See [`Fence::FirstAcl`]. It holds for this controller's next cut-over.
    AssumeOpen {
        name: String,
    },
}

/// The result of a [`MirrorCommand`]. A refusal is the error message of the response.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MirrorReply {
    /// It is committed for these topics.
    Done { topics: Vec<String> },
    /// Repeat the command.
    Pending { why: String },
    /// What a cut-over would do.
    Plan { topics: Vec<PlannedTopic> },
    /// Nothing can be appended to these topics any more, and no transaction is open there.
    Fenced { topics: Vec<TopicEnds> },
}

/// What a mirror leaves out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Without {
    pub offsets: bool,
    pub acls: bool,
    pub quotas: bool,
    pub schemas: bool,
}

/// A topic in the plan of a cut-over.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PlannedTopic {
    pub topic: String,
    /// What will change on the source.
    pub fence: Fence,
    /// It matches no pattern, but shares transactions with a topic that does.
    pub is_related: bool,
    /// Whether transactional producers have written to it lately.
    pub has_transactions: bool,
    pub lag_ms: Option<u64>,
}

/// The end offset of each partition of a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicEnds {
    pub topic: String,
    /// Its ID in the cluster that the mirror copies from.
    pub id: [u8; 16],
    pub ends: Vec<u64>,
}

/// Where a topic is between two clusters. The numbers are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Phase {
    #[default]
    Mirroring,
    Paused,
    /// The source is being fenced and drained.
    Stopping,
    /// It is drained, and leaders confirm that they copy no more.
    Sealing,
    /// The same without the source.
    Forcing,
    /// It was a copy, and takes writes.
    Stopped,
    /// Another cluster has taken it over, and it takes no writes.
    Fenced,
    /// That was undone.
    Unfenced,
}

impl Phase {
    const ALL: [Phase; 8] = [
        Phase::Mirroring,
        Phase::Paused,
        Phase::Stopping,
        Phase::Sealing,
        Phase::Forcing,
        Phase::Stopped,
        Phase::Fenced,
        Phase::Unfenced,
    ];

    /// Whether only the mirror may change the topic.
    pub fn is_copy(self) -> bool {
        !matches!(self, Phase::Stopped | Phase::Fenced | Phase::Unfenced)
    }

    /// Whether leaders fetch from the source.
    pub fn is_fetched(self) -> bool {
        matches!(self, Phase::Mirroring | Phase::Stopping)
    }

    /// Whether a cut-over is under way.
    pub fn is_stopping(self) -> bool {
        matches!(self, Phase::Stopping | Phase::Sealing | Phase::Forcing)
    }

    /// Whether producers may write.
    pub fn is_writable(self) -> bool {
        matches!(self, Phase::Stopped | Phase::Unfenced)
    }
}

/// How a cut-over keeps producers off the source. The numbers are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fence {
    /// Not at all.
    #[default]
    None,
    /// The source is Sordini, which makes the topic read-only.
    ReadOnly,
    /// An ACL denies Write to `User:*`.
    Acl,
    /// The same on a topic without ACLs. If that locks out the mirror, as it does under
    /// `allow.everyone.if.no.acl.found`, a second ACL allows everything else.
    FirstAcl,
    /// The source had such an ACL already.
    Existing,
    /// The source has no authorizer, so the operator stops the producers.
    Manual,
}

impl Fence {
    const ALL: [Fence; 6] =
        [Fence::None, Fence::ReadOnly, Fence::Acl, Fence::FirstAcl, Fence::Existing, Fence::Manual];

    /// Whether the mirror has put it there, and so may remove it.
    pub fn is_own(self) -> bool {
        matches!(self, Fence::ReadOnly | Fence::Acl | Fence::FirstAcl)
    }
}

/// Why a partition is not copied any more. The numbers are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cause {
    #[default]
    Diverged,
    Truncated,
    Overtaken,
    Tombstones,
    Recreated,
    Deleted,
    Legacy,
    Unreadable,
    Oversized,
}

impl Cause {
    const ALL: [Cause; 9] = [
        Cause::Diverged,
        Cause::Truncated,
        Cause::Overtaken,
        Cause::Tombstones,
        Cause::Recreated,
        Cause::Deleted,
        Cause::Legacy,
        Cause::Unreadable,
        Cause::Oversized,
    ];

    /// One word for it.
    pub fn name(self) -> &'static str {
        match self {
            Cause::Diverged => "diverged",
            Cause::Truncated => "truncated",
            Cause::Overtaken => "overtaken",
            Cause::Tombstones => "tombstones",
            Cause::Recreated => "recreated",
            Cause::Deleted => "deleted",
            Cause::Legacy => "legacy",
            Cause::Unreadable => "unreadable",
            Cause::Oversized => "oversized",
        }
    }

    /// Whether it holds until an operator acts. The others end when the topic is seen again.
    pub fn is_lasting(self) -> bool {
        !matches!(self, Cause::Recreated | Cause::Deleted)
    }
}

/// A partition that has failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Failure {
    pub partition: i32,
    pub cause: Cause,
    /// The end of the copy.
    pub end: u64,
    /// The offset at the source that shows the cause.
    pub at: u64,
}

/// The pattern that selects only this topic, quoted for a shell where that is needed.
pub fn literal_argument(topic: &str) -> String {
    let escaped = topic.replace('.', r"\.");
    // A leading dash would make it an option.
    let pattern = escaped.strip_prefix('-').map_or(escaped.clone(), |rest| format!("[-]{rest}"));
    if pattern == topic { pattern } else { format!("'{pattern}'") }
}

impl Failure {
    /// Its text, with commands that select only this topic.
    pub fn explain(&self, mirror: &str, topic: &str) -> String {
        let pattern = literal_argument(topic);
        let commands = [("resume", "`"), ("resume", " --skip`"), ("stop", " --force`")];
        commands.iter().fold(self.to_string(), |text, (verb, rest)| {
            let whole = format!("mirror {verb} {mirror} {pattern}{rest}");
            text.replace(&format!("mirror {verb}{rest}"), &whole)
        })
    }
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        const ANEW: &str = "Delete the topic here to copy it afresh, or keep the copy with \
                            `sordini mirror stop --force`";
        let Failure { end, at, .. } = self;
        match self.cause {
            Cause::Diverged => write!(
                f,
                "the source has another record at offset {at}: it was truncated and written again. \
                 {ANEW}"
            ),
            Cause::Truncated => {
                write!(f, "the source was truncated, and ends before offset {end}. {ANEW}")
            }
            Cause::Overtaken => write!(
                f,
                "the source's log start offset {at} has overtaken the copy, which ends at {end}. \
                 `sordini mirror resume --skip` goes on without the deleted records"
            ),
            Cause::Tombstones => write!(
                f,
                "the copy lagged by more than delete.retention.ms, so tombstones after offset \
                 {end} may be missing. Delete the topic here to copy it afresh, or accept that \
                 with `sordini mirror resume --skip`"
            ),
            Cause::Recreated => {
                write!(f, "the source topic was recreated, and has another ID. {ANEW}")
            }
            Cause::Deleted => write!(
                f,
                "the source topic was deleted. The copy stays; `sordini mirror stop --force` makes \
                 it writable"
            ),
            Cause::Legacy => write!(
                f,
                "the source's records at offset {at} predate Kafka 0.11. Upgrade all nodes here, \
                 then run `sordini mirror resume`"
            ),
            Cause::Oversized => write!(
                f,
                "the source's batch at offset {at} exceeds socket.request.max.bytes. Raise that \
                 on all nodes here, then run `sordini mirror resume`"
            ),
            Cause::Unreadable => write!(
                f,
                "the source's batch at offset {at} is corrupt or malformed. Repair it there, then \
                 run `sordini mirror resume`"
            ),
        }
    }
}

/// A partition at its cut-over.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Final {
    /// The offset after the last record that was copied.
    pub end: u64,
    /// The first offset of the transactions that were open, and so aborted; else `end`.
    pub stable: u64,
    /// How many those were.
    pub aborted: u32,
    /// The source's high watermark when its leader here last saw it.
    pub source_end: Option<u64>,
    /// For how long records had not been copied.
    pub lag_ms: u64,
}

/// All mirrors of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorOverview {
    pub mirrors: Vec<MirrorStatus>,
    /// Topics that another cluster has taken over, each with that cluster's ID.
    pub fenced: Vec<(String, String)>,
}

/// A mirror, as the controller sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorStatus {
    pub name: String,
    pub source: String,
    /// The source's, once it was reached.
    pub cluster_id: Option<String>,
    /// Whether the source is a Sordini that can mirror too.
    pub is_sordini: bool,
    pub has_credentials: bool,
    /// Running nodes that have not stored them yet.
    pub lacking_credentials: Vec<i32>,
    pub patterns: Vec<String>,
    pub without: Without,
    /// In bytes per second for the whole cluster; 0 is none.
    pub throttle_bytes: u64,
    /// Whether all of it is paused, so that nothing new is picked up either.
    pub is_paused: bool,
    /// Why the source cannot be used; empty if it can.
    pub problem: String,
    /// The time since the start of the last complete look at the source's topics.
    pub survey_age_ms: Option<u64>,
    /// The age of the oldest copy of group offsets; none if some coordinator has made none.
    pub offsets_age_ms: Option<u64>,
    /// Whether group offsets were copied after the last cut-over, or are not to be.
    pub has_final_offsets: bool,
    /// What a cut-over waits for.
    pub stop_progress: String,
    /// Why the last cut-over was undone; empty if it was not.
    pub stop_error: String,
    /// For how long neither cluster took writes in the last cut-over.
    pub pause_ms: Option<u64>,
    pub topics: Vec<TopicStatus>,
    /// What was not copied, and warnings. Long lists are cut short.
    pub not_copied: Vec<Note>,
    /// How many topics match, but have no copy or lack partitions. Not all may have a note.
    pub missing_topics: u32,
}

/// A topic of a mirror.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicStatus {
    pub topic: String,
    /// Its ID in this cluster.
    pub id: [u8; 16],
    pub phase: Phase,
    /// When that phase began, in ms since the epoch.
    pub since_ms: i64,
    pub partitions: u32,
    /// The age of the oldest record that is not copied; none while a leader has not reported.
    pub lag_ms: Option<u64>,
    /// Offsets that are not copied yet, and those that are.
    pub behind: u64,
    pub copied: u64,
    /// Whether it has never caught up.
    pub is_first_copy: bool,
    pub failures: Vec<Failure>,
    /// What delays some partitions for now; empty if nothing does.
    pub problem: String,
    /// What is, or may still be, in force on the source.
    pub fence: Fence,
    /// Whether it was stopped without the source.
    pub is_forced: bool,
    /// By partition, once it is stopped.
    pub finals: Vec<Final>,
    /// Offsets that the source has gained since, if any of them has a record.
    pub strays: u64,
}

impl TopicStatus {
    /// `mirroring`, `paused`, `failed`, `stopping` or `stopped`.
    pub fn state(&self) -> &'static str {
        match self.phase {
            phase if phase.is_stopping() => "stopping",
            Phase::Mirroring | Phase::Paused if !self.failures.is_empty() => "failed",
            Phase::Mirroring => "mirroring",
            Phase::Paused => "paused",
            _ => "stopped",
        }
    }
}

/// What a [`Note`] means for a migration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Severity {
    /// It is not copied, but no record or offset depends on it. Older releases send no other.
    #[default]
    Omitted,
    /// It needs a review.
    Warning,
    /// The copy is incomplete without this topic or group.
    Missing,
}

impl Severity {
    const ALL: [Severity; 3] = [Severity::Omitted, Severity::Warning, Severity::Missing];
}

/// Something of the source that was not copied, or a warning.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Note {
    /// `topic`, `config`, `acl`, `quota`, `user`, `group` or `source`.
    pub kind: String,
    /// The topic's name for the first two. Empty if it is about all of its kind.
    pub name: String,
    pub why: String,
    pub severity: Severity,
}

impl Note {
    pub(crate) fn new(kind: &str, name: &str, why: impl Into<String>) -> Note {
        Note { kind: kind.into(), name: name.into(), why: why.into(), severity: Severity::Omitted }
    }

    pub(crate) fn warning(kind: &str, name: &str, why: impl Into<String>) -> Note {
        Note { severity: Severity::Warning, ..Note::new(kind, name, why) }
    }

    pub(crate) fn missing(kind: &str, name: &str, why: impl Into<String>) -> Note {
        Note { severity: Severity::Missing, ..Note::new(kind, name, why) }
    }
}

impl MirrorStatus {
    /// The notes on each `topic` or `group` without which the copy is incomplete.
    pub fn missing<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a Note> {
        let notes = self.not_copied.iter();
        notes.filter(move |note| note.severity == Severity::Missing && note.kind == kind)
    }
}
