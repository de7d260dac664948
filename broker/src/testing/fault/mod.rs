//! Faults: which requests they match, and what they do to them.

mod active;
mod clients;
mod pattern;
mod rule;
#[cfg(test)]
mod tests;

pub(super) use active::{ActiveFault, Hit, Probe};
pub(super) use clients::ByClient;
pub(super) use pattern::glob_matches;
pub use rule::parse_duration;
pub(super) use rule::{BEYOND_SESSION, Effect};

use super::Action;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A fault to inject. It deserializes from the JSON and TOML of `sordini test`.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// A description for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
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
    /// The most hits over all clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<u64>,
    /// Makes it an outage: from its first hit, it hits every matching request for this long.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub duration: Option<String>,
}

impl Fault {
    /// A fault that hits the next request of each client, before the broker handles it.
    pub fn new(kind: FaultKind) -> Fault {
        let (note, matches, when, total, duration) = Default::default();
        Fault { note, matches, when, kind, nth: 1, times: 1, chance: 1.0, total, duration }
    }

    /// Restricts the fault to an API, such as `Produce`. Further calls add alternatives.
    pub fn api(mut self, name: &str) -> Fault {
        self.matches.api.push(name.into());
        self
    }

    /// Restricts the fault to requests that name a matching topic.
    pub fn topic(mut self, pattern: &str) -> Fault {
        self.matches.topic = Some(pattern.into());
        self
    }

    /// Makes the fault strike after the broker has handled the request.
    pub fn after(mut self) -> Fault {
        self.when = When::After;
        self
    }

    /// Fails with the cause if the fault is invalid or could never match.
    pub fn check(&self) -> anyhow::Result<()> {
        rule::Rule::new(self).map(drop).map_err(anyhow::Error::msg)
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
#[serde(deny_unknown_fields, default)]
pub struct Matches {
    /// Kafka's names of the APIs. In JSON and TOML, one name or a list.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "read_apis", serialize_with = "write_apis")]
    pub api: Vec<String>,
    /// The node that receives the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<i32>,
    /// One of the request's topics.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// One of the request's partitions, of a matching topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partition: Option<i32>,
    /// The client ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// The consumer group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The transactional id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transactional_id: Option<String>,
    /// Only a Produce that stored records, or a Fetch that returns some, in a matching partition.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub records: bool,
    /// Only a Produce with these `acks`. In JSON and TOML, -1 is also written `"all"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "read_acks", serialize_with = "write_acks")]
    pub acks: Option<i16>,
}

fn read_acks<'de, D: Deserializer<'de>>(from: D) -> Result<Option<i16>, D::Error> {
    let Some(value) = Option::<serde_json::Value>::deserialize(from)? else { return Ok(None) };
    match value.as_str().map_or_else(|| value.to_string(), str::to_owned).as_str() {
        "all" | "-1" => Ok(Some(-1)),
        "0" => Ok(Some(0)),
        "1" => Ok(Some(1)),
        _ => Err(D::Error::custom("match.acks must be \"all\", 1 or 0")),
    }
}

fn write_acks<S: Serializer>(acks: &Option<i16>, to: S) -> Result<S::Ok, S::Error> {
    match acks {
        Some(-1) => "all".serialize(to),
        other => other.serialize(to),
    }
}

fn read_apis<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "match.api must be the name of an API or a list of names")]
    enum Names {
        One(String),
        Many(Vec<String>),
    }
    match Option::deserialize(from)? {
        None => Ok(Vec::new()),
        Some(Names::One(name)) => Ok(vec![name]),
        Some(Names::Many(names)) if names.is_empty() => {
            Err(D::Error::custom("match.api is an empty list; omit it to match every API"))
        }
        Some(Names::Many(names)) => Ok(names),
    }
}

fn write_apis<S: Serializer>(names: &[String], to: S) -> Result<S::Ok, S::Error> {
    match names {
        [name] => name.serialize(to),
        _ => names.serialize(to),
    }
}

fn read_rate<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "throttle must be bytes per second, such as 500 or \"64KiB\"")]
    enum Rate {
        Text(String),
        Bytes(u64),
    }
    Ok(match Rate::deserialize(from)? {
        Rate::Text(text) => text,
        Rate::Bytes(bytes) => bytes.to_string(),
    })
}

/// When a fault strikes.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum When {
    /// Before the broker handles the request, which it then never does, unless the fault only
    /// holds it up.
    #[default]
    Before,
    /// After the broker has handled the request; only the response is affected.
    After,
}

/// What a fault does.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "lowercase")]
pub enum FaultKind {
    /// Responds with this error, by its Kafka name, for the matching topics and partitions.
    Error(String),
    /// Delays the request or its response: `500ms`, `2s`. With `session+2s`, it hits only members
    /// of groups: the session ends at once, and the client's fetches and group requests are held
    /// for 2 s.
    Delay(String),
    /// Limits the connection to so many bytes per second, such as `64KiB`, until the fault ends.
    Throttle(#[serde(deserialize_with = "read_rate")] String),
    /// Holds the request or its response while this action runs. Targets that it omits are taken
    /// from the request.
    Action(Action),
    /// Holds the request or its response until the client's application has been restarted, and
    /// then closes the connection.
    Restart,
    /// Closes the connection.
    Disconnect,
    /// Closes the connection in the middle of the response.
    Cut,
    /// Leaves the connection open, but sends nothing more.
    Silence,
}
