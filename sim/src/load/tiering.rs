//! An operator who turns on tiered storage for the topics of all other workloads, while they run.
//!
//! Their own checks then cover both tiers. Compacted topics must be refused.
//!
//! Parameters: `segment` (2000), bytes; `local` ("bytes"), which local retention applies; `toggles`
//! (false), whether its own topic's uploads are also paused, and its tiering turned off.

use super::single::Single;
use super::{Ask, Asked, ClientContext, INVALID_CONFIG, Load, Outcome, Row, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::scenario::{BadInput, Params, keys};
use sordini_btree::BTreeSet;
use sordini_core::metadata::FeatureLevel;
use sordini_wire::message::incremental_alter_configs::IncrementalAlterConfigsResponse;
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::primitive::{Reader, Str};
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "tiering",
    about: "turns on tiered storage for the topics of all other workloads",
    parameters: &[
        ("segment", "2000", "segment size in bytes, at least 1024"),
        ("local", "\"bytes\"", "local retention: bytes (2000), time (100 ms), nothing or all"),
        ("toggles", "false", "also pause the uploads of its topic, and turn its tiering off"),
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

/// Kafka's number for topics among resources.
const TOPIC: i8 = 2;
const UNKNOWN_TOPIC: i16 = 3;
/// By name: `local.retention.bytes` and `local.retention.ms`.
const LOCAL: [(&str, [&str; 2]); 4] = [
    ("bytes", ["2000", "-2"]),
    ("time", ["-2", "100"]),
    ("nothing", ["0", "-2"]),
    ("all", ["-2", "-2"]),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    On,
    Paused,
    Off,
}

#[derive(Clone, Debug)]
enum Step {
    List,
    Set(Str, [u8; 16], Mode),
}

#[derive(Clone, Debug)]
struct Tiering {
    segment_bytes: u64,
    local: [&'static str; 2],
    toggles: bool,
    step: Single<Step, ()>,
    /// The ids of the topics that are tiered, or cannot be.
    done: BTreeSet<[u8; 16]>,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    Ok(Arc::new(Tiering {
        segment_bytes: params.number("segment", 1024..1 << 30)?.unwrap_or(2000),
        local: LOCAL[params.choice("local", &LOCAL.map(|(name, _)| name))?.unwrap_or(0)].1,
        toggles: params.flag("toggles")?.unwrap_or(false),
        step: Single::default(),
        done: BTreeSet::new(),
    }))
}

fn draw(chance: &mut Chance) -> Table {
    let local = *chance.pick(&["bytes", "bytes", "time", "time", "nothing", "nothing", "all"]);
    keys!(local = local, toggles = chance.odds(1, 6))
}

impl Tiering {
    fn choose(&self, ctx: &mut ClientContext<'_>, response: MetadataResponse) -> Option<Step> {
        let topics = response.topics.into_iter().filter(|t| !t.is_internal && t.error_code == 0);
        let mut topics: Vec<_> = topics.filter_map(|t| Some((t.name?, t.topic_id.0))).collect();
        // A migration tiers its topics itself.
        topics.retain(|(name, _)| !name.starts_with(crate::mirroring::PREFIX));
        let mode = match self.toggles && ctx.chance.odds(1, 25) {
            true => *ctx.chance.pick(&[Mode::Paused, Mode::Off]),
            false => Mode::On,
        };
        topics.retain(|(name, id)| match mode {
            Mode::On => !self.done.contains(id) && (!self.toggles || ctx.chance.odds(1, 5)),
            Mode::Paused | Mode::Off => **name == *ctx.topic_name(),
        });
        let (name, id) = (!topics.is_empty()).then(|| ctx.chance.pick(&topics).clone())?;
        Some(Step::Set(name, id, mode))
    }
}

impl Load for Tiering {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.step.begins(ctx) {
            self.step.want(Step::List);
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let step = self.step.due()?;
        self.step.sent(());
        let Step::Set(name, id, mode) = step else {
            return Some(ctx.ask(&MetadataRequest { topics: None, ..Default::default() }, 12, 0));
        };
        self.done.remove(&id);
        if mode == Mode::Off {
            ctx.partitions().for_each(|part| ctx.ledger.ask_start(part, None));
        }
        let [bytes, ms] = if mode == Mode::On { self.local } else { ["-2"; 2] };
        let configs = [
            ("internal.segment.bytes", self.segment_bytes.to_string()),
            ("local.retention.bytes", bytes.into()),
            ("local.retention.ms", ms.into()),
            ("remote.log.copy.disable", (mode == Mode::Paused).to_string()),
            ("remote.log.delete.on.disable", (mode == Mode::Off).to_string()),
            ("remote.storage.enable", (mode != Mode::Off).to_string()),
        ];
        Some(ctx.ask(&wire::set_configs((TOPIC, &name), &configs), 1, 0))
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let step = self.step.asked()?.0.clone();
        self.step.done();
        let Step::Set(name, id, mode) = step else {
            let next = self.choose(ctx, wire::decoded(body, asked.version)?);
            next.into_iter().for_each(|step| self.step.want(step));
            return Ok(if self.step.is_finished() { Outcome::Success } else { Outcome::Step });
        };
        let response: IncrementalAlterConfigsResponse = wire::decoded(body, asked.version)?;
        let code = response.responses.first().map_or(-1, |resource| resource.error_code);
        let is_compacted =
            super::tables::tombstone_ms(&name).is_some() || name.ends_with("changelog");
        if mode == Mode::On && code == 0 || is_compacted {
            self.done.insert(id);
        }
        // Another workload may have made it compacted, or lowered its retention.
        let is_altered = ctx.ledger.named(&name).any(|topic| {
            let keys = ["cleanup.policy", "retention.bytes", "retention.ms"];
            keys.into_iter().any(|key| ctx.ledger.configs.is_touched((topic, key)))
        });
        let may_refuse = is_compacted
            || is_altered
            || ctx.ledger.causes.was_any_keyless(asked.at)
            || ctx.ledger.releases.may_lack(FeatureLevel::TIERING, asked.at);
        match code {
            0 if is_compacted => Err(Failure::new("legal_answers", format!("{name} is tiered"))),
            INVALID_CONFIG if may_refuse => Ok(Outcome::Refused(code)),
            UNKNOWN_TOPIC => Ok(Outcome::Refused(code)),
            _ => ctx.outcome(asked, code),
        }
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.step.lost(ctx);
    }

    fn is_finished(&self) -> bool {
        self.step.is_finished()
    }

    fn settings(&self) -> &'static [(&'static str, &'static str)] {
        &[
            ("remote.log.storage.system.enable", "true"),
            ("remote.log.manager.task.interval.ms", "100"),
        ]
    }
}
