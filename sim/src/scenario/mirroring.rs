//! Runs with two clusters: the table `[mirror]` of a scenario, and the swarm's draw of them.
//!
//! A mirror is added to an ordinary run, whose cluster becomes its source or its target. The other
//! side is a scripted Kafka, or a second cluster with settings and faults of its own.

pub(crate) mod kafka;

use super::draft::{Draft, Keys, keys, set};
use super::draw::{failovers, faults, limits, ordinary, outline, pace, replication, storage};
use super::shape::Shape;
use super::stream::Stream;
use super::{BadInput, Params, Scenario};
use crate::chance::Chance;
use std::sync::Arc;
use toml::Table;

/// One seed in so many gets such a run.
const ONE_IN: u64 = 16;
/// Seeds with this bit always do.
pub(super) const ALWAYS_MIRRORED: u64 = 1 << 58;

/// Workloads and faults that give up acknowledged records, or keep the feature level too low.
pub(super) const EXCLUDED_KINDS: &[&str] = &["release", "store_loses", "store_rollback"];
/// The same for settings, and those that expire the state of idle clients.
const EXCLUDED_KEYS: &[&str] =
    &["feature.level.max", "log.flush", "producer.id.expiration.ms", "tool"];

/// How the operator ends a mirror.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ending {
    /// Never: it is a standby.
    None,
    /// With a cut-over.
    Stop,
    /// With a cut-over, and another one back.
    Reverse,
    /// With a forced cut-over, after the source was lost.
    Force,
}

/// The source of a mirror, and what happens to it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Mirroring {
    /// Whether the source is a scripted Kafka, and not a second Sordini.
    pub is_kafka: bool,
    /// Whether the scenario's own cluster is the source, and not the target.
    pub is_first_source: bool,
    pub(crate) kafka: kafka::KafkaTraits,
    /// See [`Ending`].
    pub ending: Ending,
    /// How often that Kafka loses the tail of a partition.
    pub losses: u64,
    /// How often the link between the clusters fails.
    pub outages: u64,
    /// Whether fetches stall just before the cut-over.
    pub stalls_fetches: bool,
    /// Whether a node of the source gets no metadata during the cut-over, and is then elected.
    pub hides_fence: bool,
    /// Whether a broker of that Kafka loses its controller, and keeps serving what it had.
    pub stale_broker: bool,
    /// Whether a transactional topic is compacted, and the mirror pauses until markers are gone.
    pub cleans_markers: bool,
    /// Whether that Kafka loses the tail of a table, and compacts all that replaces it.
    pub hides_loss: bool,
    /// For how many topics that Kafka denies DescribeConfigs to the mirror.
    pub refused_topics: u64,
    /// Whether it denies Read on a topic for a while, during which a group commits.
    pub denies_output: bool,
    /// Whether its groups are deleted, are denied, come back after a trial, and move in a pause.
    pub odd_groups: bool,
    /// Whether one of its group coordinators is offline at the cut-over.
    pub offline_coordinator: bool,
}

impl Mirroring {
    /// The port of node 0. Mirrors tell nodes by their addresses.
    pub const FIRST_PORT: u16 = 9000;

    pub(super) fn read(root: &Params<'_>, has_tool: bool) -> Result<Option<Mirroring>, BadInput> {
        let Some(table) = root.table("mirror")? else { return Ok(None) };
        let endings = [Ending::None, Ending::Stop, Ending::Reverse, Ending::Force];
        let source = table.choice("source", &["sordini", "kafka", "first"])?;
        let mirroring = Mirroring {
            is_kafka: source == Some(1),
            is_first_source: source == Some(2),
            kafka: kafka::KafkaTraits::read(&table)?,
            ending: endings
                [table.choice("ending", &["none", "stop", "reverse", "force"])?.unwrap_or(1)],
            losses: table.number("losses", 0..100)?.unwrap_or(0),
            outages: table.number("outages", 0..100)?.unwrap_or(0),
            stalls_fetches: table.flag("stalls_fetches")?.unwrap_or(false),
            hides_fence: table.flag("hides_fence")?.unwrap_or(false),
            stale_broker: table.flag("stale_broker")?.unwrap_or(false),
            hides_loss: table.flag("hides_loss")?.unwrap_or(false),
            cleans_markers: table.flag("cleans_markers")?.unwrap_or(false),
            refused_topics: table.number("refused_topics", 0..10_000)?.unwrap_or(0),
            denies_output: table.flag("denies_output")?.unwrap_or(false),
            odd_groups: table.flag("odd_groups")?.unwrap_or(false),
            offline_coordinator: table.flag("offline_coordinator")?.unwrap_or(false),
        };
        let Mirroring { is_kafka, ending, losses, hides_fence, .. } = mirroring;
        let has_troubles = mirroring.refused_topics > 0
            || mirroring.denies_output
            || mirroring.odd_groups
            || mirroring.offline_coordinator;
        if has_tool {
            return Err(table.bad("a run has either a mirror or a tool"));
        } else if is_kafka && (ending == Ending::Reverse || hides_fence) {
            return Err(table.bad("reverse and hides_fence need source = \"sordini\""));
        } else if !is_kafka && (mirroring.stale_broker || mirroring.hides_loss) {
            return Err(table.bad("stale_broker and hides_loss need source = \"kafka\""));
        } else if !is_kafka && mirroring.kafka != kafka::KafkaTraits::default() {
            return Err(table.bad("versions and other traits of a Kafka need source = \"kafka\""));
        } else if !is_kafka && has_troubles {
            return Err(table.bad("denials and faults of groups need source = \"kafka\""));
        } else if !is_kafka && losses > 0 {
            return Err(table.bad_at("losses", "losses needs source = \"kafka\""));
        }
        table.finish()?;
        Ok(Some(mirroring))
    }
}

impl Scenario {
    /// Reads `[second]`, which has the keys of a scenario.
    pub(super) fn read_second(
        root: &Params<'_>,
        mirror: Option<&Mirroring>,
        (file, text): (&str, &str),
    ) -> Result<Option<Arc<Scenario>>, BadInput> {
        let Some(table) = root.table("second")? else { return Ok(None) };
        let second = Scenario::read(&table, file, text)?;
        if mirror.is_none_or(|mirror| mirror.is_kafka) {
            return Err(table.bad("it needs a [mirror] whose source is not \"kafka\""));
        } else if !second.loads.is_empty() || second.tool.is_some() || second.mirror.is_some() {
            return Err(table.bad("loads, the tool and the mirror belong to the first cluster"));
        } else if table.time("span")? != root.time("span")? {
            return Err(table.bad_at("span", "both clusters need the same span"));
        }
        table.finish()?;
        Ok(Some(Arc::new(second)))
    }

    /// The same nodes, settings and faults.
    pub(crate) fn without_clients(&self) -> Scenario {
        Scenario { loads: Vec::new(), image: None, is_drawn: false, ..self.clone() }
    }
}

/// The scenario of a seed that gets a mirror.
pub(super) fn draw(seed: u64) -> Option<Draft> {
    let chance = &mut Stream::Mirror.of(seed);
    if !chance.odds(1, ONE_IN) && seed & ALWAYS_MIRRORED == 0 {
        return None;
    }
    let (mut draft, span_s) = (0_u64..).find_map(|attempt| first(seed ^ (attempt << 40)))?;
    let source = *chance.pick(&["kafka", "kafka", "first", "first", "sordini"]);
    let nodes = if chance.odds(1, 3) { 1 } else { 3 };
    story(chance, &mut draft, source, nodes);
    shorten(&mut draft);
    if source != "kafka" {
        let mut second = second(chance, (nodes, span_s), draft.mirror.is_true("hides_fence"));
        // A tiny journal does not take the largest batches of the ordinary workloads.
        if source == "first" {
            second.storage = draft.storage.clone();
        }
        shorten(&mut second);
        let Draft { head, storage, broker, pace, limits, faults, .. } = second;
        let tables = keys!(storage = storage, broker = broker, pace = pace, limits = limits);
        draft.second = head.and(tables).and(keys!(fault = faults));
    }
    Some(draft)
}

/// The ordinary run of a seed and its span in seconds, if a mirror can be added to it.
fn first(seed: u64) -> Option<(Draft, u64)> {
    let (shape, focus, _) = outline(seed);
    // A single node's damage cannot be repaired, and a focus needs its own timing.
    let loses_records = shape.is_destructive && !shape.is_cluster();
    // A run without workloads is there to judge each move, which a migration's traffic prevents.
    if !shape.is_small || loses_records || focus.is_some() || !shape.has_workloads {
        return None;
    }
    let mut draft = ordinary(seed);
    set!(draft.head, steady = false);
    // Most tiered runs end with a restore, so few would be left.
    if draft.has(&["tiering"]) {
        draft.remove_tool();
    }
    // The remedy for a fault that stays may give up a disk.
    let has_few_replicas = draft.head.number("replicas").is_some_and(|count| count < 3);
    let is_excluded = draft.has(EXCLUDED_KINDS)
        || EXCLUDED_KEYS.iter().any(|key| draft.sets(key))
        || has_few_replicas && draft.has_incident();
    (!is_excluded).then_some((draft, shape.span_s))
}

/// Lets a whole migration fit a short run.
fn shorten(draft: &mut Draft) {
    set!(draft.limits, mirror_interval_ms = 1000);
    // With one batch in each response, no mirror would keep up with the producers.
    if draft.limits.number("fetch_bytes_max") == Some(1) {
        set!(draft.limits, fetch_bytes_max = 1000);
    }
}

fn second(chance: &mut Chance, (nodes, span_s): (u64, u64), hides_fence: bool) -> Draft {
    let is_destructive = nodes > 1 && chance.odds(1, 6);
    let shape = &Shape { is_destructive, ..Shape::small(nodes, span_s) };
    let head = keys!(title = "the second cluster", span = format!("{span_s}s"));
    let mut draft = Draft { head, ..Draft::default() };
    if shape.is_cluster() {
        set!(draft.head, cluster = true, nodes = nodes);
    }
    storage(chance, &mut draft, shape);
    let is_tiered = chance.odds(1, 4);
    set!(
        draft.broker,
        "offsets.topic.num.partitions" = chance.pick(&[1, 3]),
        "log.cleaner.backoff.ms" = 200,
        "log.retention.check.interval.ms" = 200,
        "remote.log.storage.system.enable" = is_tiered
    );
    if chance.odds(1, 6) {
        set!(draft.broker, "max.incremental.fetch.session.cache.slots" = 1);
    }
    replication(chance, &mut draft, shape);
    pace(chance, &mut draft);
    limits(chance, &mut draft, shape);
    if is_tiered {
        set!(
            draft.limits,
            chunk_bytes_max = 2000,
            chunk_block_bytes = 500,
            store_timeout_ms = 1000
        );
    }
    if chance.odds(1, 4) {
        set!(draft.limits, first_offset = (1_u64 << chance.pick(&[15, 32])) - 20);
    }
    // That story needs the leaders to stay where they are.
    if hides_fence && chance.odds(1, 2) {
        draft.fault("net_delay", 1, (0, shape.span_s), "1ms..20ms", Table::new());
        return draft;
    }
    faults(chance, &mut draft, shape);
    if shape.is_cluster() && chance.odds(1, 2) {
        failovers(chance, &mut draft, shape);
    }
    if is_tiered && chance.odds(1, 2) {
        draft.fault("store_fails", 2, (0, shape.span_s), "100ms..1s", Table::new());
    }
    // Mirrors need a feature level from which no node is rolled back.
    draft.faults.retain(|fault| fault.text("kind") != Some("release"));
    draft
}

fn story(chance: &mut Chance, draft: &mut Draft, source: &str, second_nodes: u64) {
    let is_kafka = source == "kafka";
    let ending = *chance.pick(match is_kafka {
        true => &["none", "none", "stop", "stop", "force"],
        false => &["none", "stop", "stop", "reverse", "force"],
    });
    set!(draft.mirror, source = source, ending = ending);
    set!(draft.mirror, outages = chance.below(4), stalls_fetches = chance.odds(1, 2));
    match is_kafka {
        true => {
            set!(draft.mirror, losses = chance.pick(&[0, 1, 2, 3]));
            set!(draft.mirror, stale_broker = chance.odds(1, 3));
            set!(draft.mirror, hides_loss = chance.odds(1, 3));
            set!(draft.mirror, cleans_markers = chance.odds(1, 3));
            // More than one request for configs takes.
            let refused = if chance.odds(1, 16) { 510 } else { *chance.pick(&[0, 0, 2]) };
            set!(draft.mirror, refused_topics = refused, odd_groups = chance.odds(1, 4));
            set!(draft.mirror, denies_output = chance.odds(1, 6));
            set!(draft.mirror, offline_coordinator = chance.odds(1, 4));
            kafka::draw(chance, draft);
        }
        false => {
            let can_hide =
                source == "sordini" && second_nodes > 1 && ["stop", "reverse"].contains(&ending);
            set!(draft.mirror, hides_fence = can_hide && chance.odds(2, 3));
        }
    }
}
