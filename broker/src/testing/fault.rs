//! Faults: which requests they match, and what they do to them.
//!
//! Whether a request is hit depends only on the seed, the fault, the client ID and that client's
//! earlier matches, not on the order in which clients are served.

use super::responses::{ERROR_APIS, Subject};
use serde::{Deserialize, Serialize};
use sordini_sim::chance::Chance;
use sordini_wire::api::{APIS, ApiKey};
use sordini_wire::error::{ERRORS, ErrorCode};
use std::collections::BTreeMap;
use std::time::Duration;

/// A fault to inject. It deserializes from the JSON and TOML of `sordini test`.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// The requests that it applies to.
    #[serde(default, rename = "match")]
    pub matches: Matches,
    /// Whether it strikes before or after the broker handles the request.
    #[serde(default)]
    pub when: When,
    /// What it does.
    #[serde(rename = "do")]
    pub kind: FaultKind,
    /// The first matching request of each client that is hit, starting at 1.
    #[serde(default = "one")]
    pub nth: u64,
    /// How many requests of each client are hit; 0 for no limit.
    #[serde(default = "one")]
    pub times: u64,
    /// The probability that an eligible request is hit.
    #[serde(default = "certain")]
    pub chance: f64,
}

impl Fault {
    /// A fault that hits the next request of each client, before the broker handles it.
    pub fn new(kind: FaultKind) -> Fault {
        let (matches, when) = Default::default();
        Fault { matches, when, kind, nth: 1, times: 1, chance: 1.0 }
    }

    /// Restricts the fault to an API, such as `Produce`.
    pub fn api(mut self, name: &str) -> Fault {
        self.matches.api = Some(name.into());
        self
    }

    /// Restricts the fault to requests that name a matching topic.
    pub fn topic(mut self, pattern: &str) -> Fault {
        self.matches.topic = Some(pattern.into());
        self
    }
}

fn one() -> u64 {
    1
}

fn certain() -> f64 {
    1.0
}

/// A filter on requests. An unset field matches everything, and `*` matches any text.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(deny_unknown_fields)]
pub struct Matches {
    /// Kafka's name of the API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api: Option<String>,
    /// One of the request's topics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// The client ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// The consumer group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The transactional id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transactional_id: Option<String>,
}

/// When a fault strikes.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum When {
    /// Before the broker handles the request, which it then never does, unless the fault is a
    /// delay.
    #[default]
    Before,
    /// After the broker has handled the request; only the response is affected.
    After,
}

/// What a fault does.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "lowercase")]
pub enum FaultKind {
    /// Responds with this error, by its Kafka name.
    Error(String),
    /// Delays the request or its response: `500ms`, `2s`.
    Delay(String),
    /// Closes the connection.
    Disconnect,
    /// Closes the connection in the middle of the response.
    Cut,
    /// Leaves the connection open, but sends nothing more.
    Silence,
}

/// A [`FaultKind`] with its argument parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// An error code.
    Error(i16),
    /// A delay.
    Delay(Duration),
    /// See [`FaultKind::Disconnect`].
    Disconnect,
    /// See [`FaultKind::Cut`].
    Cut,
    /// See [`FaultKind::Silence`].
    Silence,
}

/// A validated fault and its counters.
#[derive(Clone, Debug)]
pub struct ActiveFault {
    /// The definition.
    pub fault: Fault,
    effect: Effect,
    api: Option<ApiKey>,
    /// Matches and hits by client ID.
    clients: BTreeMap<String, (u64, u64)>,
    /// How many requests were hit.
    pub hits: u64,
}

/// Parses a duration: `500ms`, `2s`, `5m`, `1h`, `8d`.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let split = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(split);
    let unit_ms = match unit.trim() {
        "ms" => Some(1),
        "s" => Some(1000),
        "m" => Some(60_000),
        "h" => Some(3_600_000),
        "d" => Some(86_400_000),
        _ => None,
    };
    let ms = number.parse::<u64>().ok().zip(unit_ms).and_then(|(n, unit)| n.checked_mul(unit));
    ms.map(Duration::from_millis)
        .ok_or_else(|| format!("invalid duration {text:?}; write it as 500ms, 2s, 5m, 1h or 8d"))
}

impl ActiveFault {
    /// Validates a fault. An error lists the valid alternatives.
    pub fn new(fault: Fault) -> Result<ActiveFault, String> {
        let api = match &fault.matches.api {
            None => None,
            Some(name) => {
                let api = APIS.iter().find(|api| api.name.eq_ignore_ascii_case(name));
                let names = || APIS.iter().map(|api| api.name).collect::<Vec<_>>().join(", ");
                let unknown = || format!("unknown API {name:?}; expected one of {}", names());
                Some(api.ok_or_else(unknown)?.key)
            }
        };
        let effect = match &fault.kind {
            FaultKind::Error(name) => {
                let error = ERRORS.iter().find(|error| error.name.eq_ignore_ascii_case(name));
                let known = ERRORS.iter().filter(|error| error.code != ErrorCode::NONE);
                let names = || known.map(|error| error.name).collect::<Vec<_>>().join(", ");
                let unknown = || format!("unknown error {name:?}; expected one of {}", names());
                let code = error.ok_or_else(unknown)?.code;
                if api.is_none_or(|api| !ERROR_APIS.contains(&api)) {
                    let names = ERROR_APIS.iter().map(ToString::to_string).collect::<Vec<_>>();
                    return Err(format!("an error needs match.api, one of {}", names.join(", ")));
                }
                Effect::Error(code.0)
            }
            FaultKind::Delay(text) => Effect::Delay(parse_duration(text)?),
            FaultKind::Disconnect => Effect::Disconnect,
            FaultKind::Cut if fault.when == When::Before => {
                return Err(
                    "cut closes the connection during a response, so it needs when=after".into()
                );
            }
            FaultKind::Cut => Effect::Cut,
            FaultKind::Silence => Effect::Silence,
        };
        if fault.nth == 0 || !(0.0..=1.0).contains(&fault.chance) {
            return Err("nth must be at least 1, and chance between 0 and 1".into());
        }
        Ok(ActiveFault { fault, effect, api, clients: BTreeMap::new(), hits: 0 })
    }

    /// The effect on a request, if it is hit. `number` is the fault's number.
    pub fn apply(
        &mut self,
        (seed, number): (u64, u64),
        api: ApiKey,
        client: &str,
        subject: &Subject,
    ) -> Option<(When, Effect)> {
        let Matches { topic, client: id, group, transactional_id, .. } = &self.fault.matches;
        let fits = |wanted: &Option<String>, come: Option<&str>| {
            wanted.as_ref().is_none_or(|wanted| come.is_some_and(|text| glob_matches(wanted, text)))
        };
        let has_topic =
            |wanted: &String| subject.topics.iter().any(|name| glob_matches(wanted, name));
        if self.api.is_some_and(|wanted| wanted != api)
            || !fits(id, Some(client))
            || !fits(group, subject.group.as_deref())
            || !fits(transactional_id, subject.transactional_id.as_deref())
            || !topic.as_ref().is_none_or(has_topic)
        {
            return None;
        }
        let (matched, hits) = self.clients.entry(client.to_owned()).or_default();
        *matched += 1;
        let is_over = self.fault.times != 0 && *hits >= self.fault.times;
        if *matched < self.fault.nth || is_over {
            return None;
        }
        // Each client has its own random stream, indexed by its match count.
        let stream = client
            .bytes()
            .fold(number, |sum, byte| sum.wrapping_mul(0x0100_0000_01b3) ^ u64::from(byte));
        let draw = Chance::new(seed ^ *matched << 32, stream).below(1 << 32);
        if draw as f64 >= self.fault.chance * (1_u64 << 32) as f64 {
            return None;
        }
        *hits += 1;
        self.hits += 1;
        Some((self.fault.when, self.effect))
    }
}

/// Matches a pattern in which `*` stands for any text.
fn glob_matches(pattern: &str, text: &str) -> bool {
    let Some((head, rest)) = pattern.split_once('*') else { return pattern == text };
    let Some(text) = text.strip_prefix(head) else { return false };
    let mut ends = text.char_indices().map(|(at, _)| at).chain([text.len()]);
    ends.any(|at| glob_matches(rest, &text[at..]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_wire::primitive::Str;

    fn active(json: &str) -> Result<ActiveFault, String> {
        ActiveFault::new(serde_json::from_str(json).map_err(|e| e.to_string())?)
    }

    fn about(topic: &'static str) -> Subject {
        Subject { topics: vec![Str::of(topic)], ..Subject::default() }
    }

    #[test]
    fn stars_stand_for_any_text() {
        let cases =
            [("a*", "a", true), ("a*c*", "abcd", true), ("*b", "ab", true), ("a", "ab", false)];
        for (pattern, text, fits) in cases {
            assert_eq!(glob_matches(pattern, text), fits, "{pattern} {text}");
        }
    }

    #[test]
    fn a_fault_hits_the_nth_request_of_each_client_and_so_many() {
        let mut fault = active(
            r#"{"match": {"api": "Produce", "topic": "orders"}, "do": "disconnect", "nth": 2, "times": 2}"#,
        )
        .unwrap();
        let mut hit =
            |client| fault.apply((7, 1), ApiKey::PRODUCE, client, &about("orders")).is_some();
        let came: Vec<bool> = (0..5).map(|_| hit("a")).collect();
        assert_eq!(came, [false, true, true, false, false]);
        assert_eq!((hit("b"), hit("b")), (false, true));
        assert_eq!(fault.apply((7, 1), ApiKey::FETCH, "a", &about("orders")), None);
        assert_eq!(fault.apply((7, 1), ApiKey::PRODUCE, "a", &about("other")), None);
    }

    #[test]
    fn chance_follows_from_the_seed_and_the_client_alone() {
        let draws = |seed, others: bool| {
            let mut fault = active(r#"{"do": "disconnect", "times": 0, "chance": 0.5}"#).unwrap();
            let mut apply = |client| {
                fault.apply((seed, 1), ApiKey::FETCH, client, &Subject::default()).is_some()
            };
            let draw = |_| {
                others.then(|| apply("b"));
                apply("a")
            };
            (0..64).map(draw).collect::<Vec<bool>>()
        };
        assert_eq!(draws(7, false), draws(7, true));
        assert_ne!(draws(7, false), draws(8, false));
        let hits = draws(7, false).iter().filter(|hit| **hit).count();
        assert!((16..48).contains(&hits), "{hits}");
    }

    #[test]
    fn an_order_that_cannot_be_obeyed_is_refused_with_what_can() {
        let cases = [
            (r#"{"match": {"api": "Prodce"}, "do": "silence"}"#, "expected one of Produce, Fetch"),
            (r#"{"match": {"api": "Produce"}, "do": {"error": "OOPS"}}"#, "NOT_LEADER_OR_FOLLOWER"),
            (r#"{"do": {"error": "NOT_ENOUGH_REPLICAS"}}"#, "needs match.api"),
            (r#"{"do": {"delay": "2 weeks"}}"#, "write it as 500ms"),
            (r#"{"do": "cut"}"#, "needs when=after"),
            (r#"{"do": "silence", "nth": 0}"#, "nth must be at least 1"),
            (r#"{"do": "silence", "tims": 1}"#, "unknown field"),
        ];
        for (json, words) in cases {
            let said = active(json).unwrap_err();
            assert!(said.contains(words), "{json}: {said}");
        }
    }
}
