//! `responses_agree`: an administrator asks the questions of `steps.toml`, at a random moment of a
//! run, of a [`Frozen`] copy of its nodes.
//!
//! No rule predicts the state of the cluster. Each compares responses of that moment:
//!
//! - Where a valid request is accepted, the same request with one mistake gets Kafka's error.
//! - A refused request changes nothing. `validate_only` changes nothing, and has the same result.
//! - An accepted change is described.
//! - A filtered listing equals the filter applied to the whole listing.
//! - Two versions of an API give the same facts.

mod frozen;
mod values;

use super::World;
use crate::chance::{Chance, Entity, Purpose};
use crate::check::{AGREE, Looks};
use crate::failure::Failure;
use crate::heap::Nanos;
use crate::load::{Asked, wire};
use frozen::Frozen;
use sordini_core::api::TABLE;
use sordini_core::metadata::{FeatureLevel, ResourceKind};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::{Descriptor, MESSAGES};
use std::sync::LazyLock;
use toml::{Table, Value};
use values::{agree, bound, items, matches, text};

static STEPS: LazyLock<Table> =
    LazyLock::new(|| include_str!("steps.toml").parse().expect("the steps are TOML"));

/// Errors that say nothing about a request: of timeouts, leaders, coordinators and full disks.
const PASSING: &[i16] = &[5, 6, 7, 14, 15, 16, 41, 56];
/// The names of all that the steps create begin with this.
const PREFIX: &str = "inquiry";
const VALIDATE_ONLY: &str = "validate_only";

impl World {
    /// When [`World::inquire`] is due, if the scenario wants it.
    pub(crate) fn inquiry_at(&self) -> Option<Nanos> {
        let mut chance = Chance::of(self.seed, Entity::Client(u32::MAX), Purpose::Arrivals);
        self.scenario.checks.is_named(AGREE).then(|| chance.below(self.scenario.span + 1))
    }

    pub(crate) fn inquire(&mut self) -> Result<(), Failure> {
        let Some(frozen) = Frozen::of(self) else { return Ok(()) };
        // Below that level, valid requests are refused too.
        let level = frozen.shard().map(|shard| shard.node().metadata().feature_level());
        if level != Some(FeatureLevel::LATEST) {
            return Ok(());
        }
        let mut bindings = Table::new();
        bindings.insert("node".into(), frozen.shard().map_or(0, |s| s.node().me().0).into());
        let chance = Chance::of(self.seed, Entity::Client(u32::MAX), Purpose::Content);
        let looks = self.looks.entry(AGREE).or_default();
        let mut inquiry = Inquiry { frozen, chance, bindings, looks };
        for (number, step) in list(STEPS.get("step")).iter().enumerate() {
            let result = match step.get("cases") {
                Some(_) => inquiry.try_cases(step),
                None => inquiry.compare_listings(step),
            };
            match result {
                Ok(()) => {}
                Err(Stop::Skipped) if number > 0 => {}
                Err(Stop::Skipped | Stop::Unanswered) => break,
                Err(Stop::Wrong(failure)) => return Err(failure),
            }
        }
        Ok(())
    }
}

/// Why a step ends early.
enum Stop {
    /// The cluster cannot serve it now, or lacks what it is about.
    Skipped,
    /// The connection is of no further use.
    Unanswered,
    Wrong(Failure),
}

fn wrong(what: String) -> Stop {
    Stop::Wrong(Failure::new(AGREE, what))
}

fn list(value: Option<&Value>) -> &[Value] {
    value.and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// The tables of a step's request and response, and the versions that it may use.
fn api_of(step: &Value) -> (&'static Descriptor, &'static Descriptor, Vec<i16>) {
    let row = TABLE.iter().find(|row| step["api"].as_str() == Some(row.name)).expect("an API");
    let at = MESSAGES.iter().position(|message| message.api_key == row.key).expect("it is served");
    let bound = |key: &str| step.get(key).and_then(Value::as_integer).map(|version| version as i16);
    let versions = bound("since").unwrap_or(0)..=bound("until").unwrap_or(i16::MAX);
    (
        &MESSAGES[at],
        &MESSAGES[at + 1],
        row.versions.clone().filter(|v| versions.contains(v)).collect(),
    )
}

struct Response {
    version: i16,
    /// The first error code in it.
    code: i16,
    body: Value,
}

struct Inquiry<'a> {
    frozen: Frozen,
    chance: Chance,
    /// What `$NAME` stands for.
    bindings: Table,
    looks: &'a mut Looks,
}

impl Inquiry<'_> {
    fn bound(&self, value: Option<&Value>) -> Result<Table, Stop> {
        match value.map(|value| bound(value, &self.bindings)) {
            None => Ok(Table::new()),
            Some(Some(Value::Table(table))) => Ok(table),
            Some(_) => Err(Stop::Skipped),
        }
    }

    /// Sends a step's request in the `version` that the patch names, or in any that has its fields.
    fn ask(&mut self, step: &Value, mut patch: Table) -> Result<Response, Stop> {
        let (request, response, mut versions) = api_of(step);
        if let Some(only) = patch.remove("version").and_then(|version| version.as_integer()) {
            versions = vec![only as i16];
        }
        let first = self.chance.index(versions.len());
        versions.rotate_left(first);
        let fields = self.bound(step.get("request"))?;
        let frame = |version| Some((version, values::framed(request, version, &fields, &patch)?));
        let (version, frame) = versions
            .into_iter()
            .find_map(frame)
            .unwrap_or_else(|| panic!("no version of {} has the fields {patch:?}", request.name));
        let frame = self.frozen.ask(frame).ok_or_else(|| match self.frozen.fatal.take() {
            Some(why) => wrong(format!("{} ended the controller: {why}", request.name)),
            None => Stop::Unanswered,
        })?;
        let asked = Asked::new(request.api_key, version, 0, 0, 0);
        let read = wire::opened(frame, &asked)
            .and_then(|mut body| values::decoded(response, version, &mut body));
        let (body, code) = read.map_err(Stop::Wrong)?;
        if PASSING.contains(&code) {
            Err(Stop::Skipped)
        } else {
            Ok(Response { version, code, body })
        }
    }

    /// All that the steps can change in the metadata; `None` while a change is uncommitted.
    fn state(&self) -> Option<String> {
        let metadata = self.frozen.shard()?.node().metadata();
        if metadata.tail().next().is_some() {
            return None;
        }
        let topics = metadata.topics().filter(|topic| topic.name.starts_with(PREFIX));
        let topics = Vec::from_iter(topics.map(|topic| (&topic.name, topic.partitions.len())));
        use ResourceKind::{Broker, ClientMetrics, Group, Topic};
        let resources = [Broker, ClientMetrics, Group, Topic].map(|kind| metadata.configured(kind));
        let resources = resources.into_iter().flatten();
        let resources = resources.filter(|one| one.kind == Broker || one.name.starts_with(PREFIX));
        let configs = Vec::from_iter(resources.map(|one| (one, metadata.configs(one))));
        let access = (metadata.acls(), metadata.users(), metadata.quotas());
        Some(format!("{topics:?} {configs:?} {access:?}"))
    }

    /// The valid request comes last, and shows whether the cluster could have served the cases.
    fn try_cases(&mut self, step: &Value) -> Result<(), Stop> {
        let can_validate = api_of(step).0.schema.fields.iter().any(|f| f.name == VALIDATE_ONLY);
        let (mut finding, mut before) = (None::<String>, self.state());
        for case in list(step.get("cases")) {
            let expected = case[0].as_integer().expect("a case begins with its code") as i16;
            let patch = self.bound(case.get(1))?;
            let dry_run = can_validate && self.chance.odds(1, 2);
            for is_dry in [true, false].into_iter().skip(usize::from(!dry_run)) {
                let mut patch = patch.clone();
                patch.extend(is_dry.then(|| (VALIDATE_ONLY.to_owned(), true.into())));
                let Response { version, code, body } = self.ask(step, patch.clone())?;
                let after = self.state();
                let has_changed = before.zip(after.as_ref()).is_some_and(|(old, new)| old != *new);
                let what = if code != expected {
                    Some(format!("returned {body}, and not {}", ErrorCode(expected)))
                } else if has_changed && (is_dry || code != 0) {
                    Some(format!("changed the metadata to {}", after.as_deref().unwrap_or("")))
                } else if let Some(shown) = case.get(2).filter(|_| !is_dry) {
                    let seen = self.ask(&step["describe"], Table::new())?.body;
                    let shown = Value::Table(self.bound(Some(shown))?);
                    (!matches(&seen, &shown)).then(|| format!("led to {seen}, without {shown}"))
                } else {
                    None
                };
                let (api, patch) = (text(&step["api"]), Value::Table(patch));
                let described = |what| format!("{api} v{version} with {patch} {what}");
                (finding, before) = (finding.or(what.map(described)), after);
            }
        }
        let code = self.ask(step, Table::new())?.code;
        if i64::from(code) != step.get("code").and_then(Value::as_integer).unwrap_or(0) {
            return Err(Stop::Skipped);
        }
        self.looks.judge();
        finding.map_or(Ok(()), |what| Err(wrong(what)))
    }

    /// Also binds the fields of a random item, for the filters and the later steps.
    fn compare_listings(&mut self, step: &Value) -> Result<(), Stop> {
        let (api, path) = (text(&step["api"]), text(&step["list"]));
        let last = api_of(step).2.pop().expect("it has a version");
        let latest = Table::from_iter([("version".to_owned(), i64::from(last).into())]);
        let whole = self.ask(step, latest.clone())?;
        if whole.code != 0 {
            return Err(Stop::Skipped);
        }
        let all = items(&whole.body, &path);
        let item = all.get(self.chance.index(all.len().max(1))).and_then(Value::as_table);
        self.bindings.extend(item.cloned().unwrap_or_default());
        let other = self.ask(step, Table::new())?;
        let mut finding = (!agree(&whole.body, &other.body)).then(|| {
            format!("{api} v{last} returned {}, but v{} {}", whole.body, other.version, other.body)
        });
        for filter in list(step.get("filters")).iter().filter(|_| item.is_some()) {
            let (patch, pattern) = (self.bound(filter.get(0))?, self.bound(filter.get(1))?);
            let (mut request, pattern) = (latest.clone(), Value::Table(pattern));
            request.extend(patch.clone());
            let found = items(&self.ask(step, request)?.body, &path);
            let wanted = Vec::from_iter(all.iter().filter(|item| matches(item, &pattern)).cloned());
            if found.len() != wanted.len() || !wanted.iter().all(|item| found.contains(item)) {
                let [patch, found, wanted] = [Value::Table(patch), found.into(), wanted.into()];
                finding.get_or_insert(format!("{api} with {patch} lists {found}, not {wanted}"));
            }
        }
        // Work in slices, such as a coordinator's loading, goes on with each turn.
        if self.ask(step, latest)?.body != whole.body {
            return Err(Stop::Skipped);
        }
        self.looks.judge();
        finding.map_or(Ok(()), |what| Err(wrong(what)))
    }
}
