//! Which node a fault strikes (`where`), and the state (`while`) or mark (`on`) that it waits for.

use crate::marks::MarkSet;
use crate::scenario::{BadInput, Params};

/// A node, or a role that is resolved when the fault strikes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// A node drawn for each strike.
    Any,
    /// The node with this id.
    Node(u32),
    /// The leader of this partition, or of any partition of a user's topic.
    Leader(Option<(String, i32)>),
    /// A follower of this partition, or of any partition of a user's topic.
    Follower(Option<(String, i32)>),
    /// The leader of the metadata log.
    Controller,
    /// A leader of this internal topic, or of either one.
    Coordinator(Option<&'static str>),
}

const TARGETS: &[&str] = &[
    "any",
    "node N",
    "leader",
    "leader(TOPIC/PARTITION)",
    "follower",
    "follower(TOPIC/PARTITION)",
    "controller",
    "coordinator",
    "group coordinator",
    "transaction coordinator",
];

impl Target {
    /// Reads the value of `key`.
    pub fn read(params: &Params<'_>, key: &str) -> Result<Target, BadInput> {
        let Some(text) = params.text(key)? else { return Ok(Target::Any) };
        Target::parse(&text).ok_or_else(|| params.wrong_choice(key, TARGETS))
    }

    /// Refuses a node that the scenario does not have.
    pub fn check(&self, params: &Params<'_>, key: &str, nodes: u32) -> Result<(), BadInput> {
        match self {
            Target::Node(id) if *id >= nodes => Err(params
                .bad_at(key, format_args!("{key}: expected a node below {nodes}; got node {id}"))),
            _ => Ok(()),
        }
    }

    fn parse(text: &str) -> Option<Target> {
        let partition = |role: &str| {
            let (topic, index) = text.strip_prefix(role)?.strip_suffix(')')?.split_once('/')?;
            Some((topic.to_owned(), index.parse().ok()?))
        };
        Some(match text {
            "any" => Target::Any,
            "leader" => Target::Leader(None),
            "follower" => Target::Follower(None),
            "controller" => Target::Controller,
            "coordinator" => Target::Coordinator(None),
            "group coordinator" => Target::Coordinator(Some("__consumer_offsets")),
            "transaction coordinator" => Target::Coordinator(Some("__transaction_state")),
            _ if text.starts_with("leader(") => Target::Leader(Some(partition("leader(")?)),
            _ if text.starts_with("follower(") => Target::Follower(Some(partition("follower(")?)),
            _ => Target::Node(text.strip_prefix("node ")?.parse().ok()?),
        })
    }

    /// Whether the node depends on the state of the cluster.
    pub fn is_role(&self) -> bool {
        !matches!(self, Target::Any | Target::Node(_))
    }
}

/// What the target must have outstanding for the fault to strike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trigger {
    /// Records above the high watermark.
    Uncommitted,
    /// A transaction marker above the high watermark.
    Marker,
    /// A worker job.
    Worker,
    /// A disk read.
    Read,
}

impl Trigger {
    /// The values of `while`, in the order of the variants.
    pub const NAMES: &[&str] = &["uncommitted", "marker", "worker", "read"];

    /// Reads `while`.
    pub fn read(params: &Params<'_>) -> Result<Option<Trigger>, BadInput> {
        let all = [Trigger::Uncommitted, Trigger::Marker, Trigger::Worker, Trigger::Read];
        Ok(params.choice("while", Trigger::NAMES)?.map(|index| all[index]))
    }
}

/// Reads `on`.
pub(super) fn marks(params: &Params<'_>) -> Result<Option<MarkSet>, BadInput> {
    let Some(text) = params.text("on")? else { return Ok(None) };
    MarkSet::parse(&text).map(Some).ok_or_else(|| {
        let names = MarkSet::names();
        params.wrong_choice("on", &names.iter().map(String::as_str).collect::<Vec<_>>())
    })
}
