//! Validation: a [`Fault`] with its text parsed, or the reason why it could never work.

use super::{Fault, FaultKind, Matches, When};
use crate::testing::Action;
use crate::testing::responses::{Field, apis_with};
use sordini_wire::api::{APIS, ApiKey};
use sordini_wire::error::{ERRORS, ErrorCode};
use std::time::Duration;

/// Begins a delay that outlasts the session of a group's member.
pub const BEYOND_SESSION: &str = "session+";

/// A [`FaultKind`] with its argument parsed.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    Error(ErrorCode),
    Delay(Duration),
    /// Evicts the member, and keeps it away for this long.
    Absence(Duration),
    /// Bytes per second.
    Throttle(u64),
    Action(Action),
    Restart,
    Disconnect,
    Cut,
    Silence,
}

/// The parsed fields of a valid fault.
#[derive(Debug)]
pub struct Rule {
    /// Empty for all.
    pub apis: Vec<ApiKey>,
    pub effect: Effect,
    pub outage: Option<Duration>,
}

impl Rule {
    /// Validates a fault. An error lists the valid alternatives.
    pub fn new(fault: &Fault) -> Result<Rule, String> {
        let apis = fault.matches.api.iter().map(|name| parse_api(name));
        let mut apis = apis.collect::<Result<Vec<_>, _>>()?;
        apis.sort();
        apis.dedup();
        let effect = parse_effect(fault, &apis)?;
        check_fields(&fault.matches, &apis)?;
        check_counts(fault)?;
        if fault.matches.records && fault.when == When::Before {
            return Err("match.records depends on the response, so it needs when=after".into());
        }
        let outage = fault.duration.as_deref().map(parse_duration).transpose()?;
        if outage == Some(Duration::ZERO) {
            return Err("for must be at least 1ms".into());
        }
        Ok(Rule { apis, effect, outage })
    }
}

fn list(names: impl IntoIterator<Item = impl ToString>) -> String {
    names.into_iter().map(|name| name.to_string()).collect::<Vec<_>>().join(", ")
}

fn parse_api(name: &str) -> Result<ApiKey, String> {
    let api = APIS.iter().find(|api| api.name.eq_ignore_ascii_case(name));
    let names = || list(APIS.iter().map(|api| api.name));
    Ok(api.ok_or_else(|| format!("unknown API {name:?}; expected one of {}", names()))?.key)
}

fn parse_effect(fault: &Fault, apis: &[ApiKey]) -> Result<Effect, String> {
    Ok(match &fault.kind {
        FaultKind::Error(name) => {
            let error = ERRORS.iter().find(|error| error.name.eq_ignore_ascii_case(name));
            let known = ERRORS.iter().filter(|error| error.code != ErrorCode::NONE);
            let names = || list(known.map(|error| error.name));
            let unknown = || format!("unknown error {name:?}; expected one of {}", names());
            let code = error.ok_or_else(unknown)?.code;
            let able = apis_with(Field::Error);
            if apis.is_empty() || !apis.iter().all(|api| able.contains(api)) {
                return Err(format!("an error needs match.api, one of {}", list(able)));
            }
            Effect::Error(code)
        }
        FaultKind::Delay(text) => match text.strip_prefix(BEYOND_SESSION) {
            Some(rest) => Effect::Absence(parse_duration(rest)?),
            None => Effect::Delay(parse_duration(text)?),
        },
        FaultKind::Throttle(text) => Effect::Throttle(parse_rate(text)?),
        FaultKind::Action(action) => {
            check_action(action, apis)?;
            Effect::Action(action.clone())
        }
        FaultKind::Restart => Effect::Restart,
        FaultKind::Disconnect => Effect::Disconnect,
        FaultKind::Cut if fault.when == When::Before => {
            return Err(
                "cut closes the connection during a response, so it needs when=after".into()
            );
        }
        FaultKind::Cut => Effect::Cut,
        FaultKind::Silence => Effect::Silence,
    })
}

fn check_action(action: &Action, apis: &[ApiKey]) -> Result<(), String> {
    action.check().map_err(|error| format!("{error:#}"))?;
    let needs_topic =
        matches!(action, Action::MoveLeader { topic: None, .. } | Action::Hang { topic: None, .. });
    let able = apis_with(Field::Topic);
    match apis.iter().find(|api| needs_topic && !able.contains(api)) {
        Some(api) => Err(format!("{api} names no topic, so the action needs its own")),
        None => Ok(()),
    }
}

/// Refuses a filter that one of its APIs can never satisfy, or, without a list, that none can.
fn check_fields(matches: &Matches, apis: &[ApiKey]) -> Result<(), String> {
    let fields = [
        ("topic", Field::Topic, matches.topic.is_some()),
        ("partition", Field::Partition, matches.partition.is_some()),
        ("group", Field::Group, matches.group.is_some()),
        ("transactional_id", Field::Transaction, matches.transactional_id.is_some()),
        ("records", Field::Records, matches.records),
        ("acks", Field::Acks, matches.acks.is_some()),
    ];
    let used = || fields.iter().filter(|(.., is_used)| *is_used);
    let mut candidates: Vec<ApiKey> = APIS.iter().map(|api| api.key).collect();
    for (name, field, _) in used() {
        let able = apis_with(*field);
        if let Some(api) = apis.iter().find(|api| !able.contains(api)) {
            return Err(format!("match.{name} never matches {api}; it works with {}", list(able)));
        }
        candidates.retain(|api| able.contains(api));
    }
    if candidates.is_empty() {
        let names = list(used().map(|(name, ..)| name));
        return Err(format!("no request has all of {names}; remove one of them from match"));
    }
    let has_two_keys = matches.group.is_some() && matches.transactional_id.is_some();
    if has_two_keys && apis.contains(&ApiKey::FIND_COORDINATOR) {
        return Err("FindCoordinator has a group or a transactional_id, never both".into());
    }
    match matches.partition {
        Some(..0) => Err("match.partition must be 0 or more".into()),
        _ => Ok(()),
    }
}

fn check_counts(fault: &Fault) -> Result<(), String> {
    if fault.nth == 0 || !(0.0..=1.0).contains(&fault.chance) {
        return Err("nth must be at least 1, and chance between 0 and 1".into());
    }
    if fault.total == Some(0) {
        return Err("total must be at least 1; omit it for no limit".into());
    }
    if fault.duration.is_some() && fault.times > 1 {
        return Err("a fault with for hits every matching request; limit it with total, not \
                    times"
            .into());
    }
    Ok(())
}

/// Parses a whole number followed by one of `units`.
fn parse_amount(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    let split = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(split);
    let (_, factor) = units.iter().find(|(name, _)| *name == unit.trim())?;
    number.parse::<u64>().ok()?.checked_mul(*factor)
}

/// Parses a duration: `500ms`, `2s`, `5m`, `1h`, `8d`.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let units = [("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];
    parse_amount(text, &units)
        .map(Duration::from_millis)
        .ok_or_else(|| format!("invalid duration {text:?}; write it as 500ms, 2s, 5m, 1h or 8d"))
}

fn parse_rate(text: &str) -> Result<u64, String> {
    let units = [("", 1), ("B", 1), ("KiB", 1 << 10), ("MiB", 1 << 20), ("GiB", 1 << 30)];
    parse_amount(text, &units).filter(|rate| *rate > 0).ok_or_else(|| {
        format!("invalid rate {text:?}; write bytes per second as 500, 64KiB or 2MiB, at least 1")
    })
}
