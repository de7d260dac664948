//! What a test asks for when it creates a broker.

use anyhow::Result;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use sordini_broker::testing::{DataImage, TestBroker};
use sordini_broker::{Builder, parse_topic};
use std::collections::BTreeMap;
use std::net::SocketAddr;

/// The body of a request to create a broker.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BrokerSpec {
    /// The number of nodes; by default one.
    pub nodes: Option<u16>,
    /// Initial topics, each as `NAME[:PARTITIONS[:REPLICAS[:POLICY]]]`.
    pub topics: Vec<String>,
    /// The seed of all random choices.
    pub seed: u64,
    /// The broker is deleted after this time, such as `5m`.
    pub ttl: Option<String>,
    /// Broker properties. In JSON, a value may also be a number or a boolean.
    #[serde(deserialize_with = "properties")]
    pub config: BTreeMap<String, String>,
    /// The passwords of SASL users, by name.
    pub users: BTreeMap<String, String>,
    /// Patterns of the client IDs that no fault hits.
    pub spare: Vec<String>,
    /// Whether it gets an HTTP port with the console, the schema registry and the REST proxy.
    pub console: bool,
    /// The text of a faults file, whose faults it has from the start.
    pub faults: Option<String>,
    /// The ID of an exploration, whose current faults it has from the start.
    pub exploration: Option<String>,
    /// The data that it starts with, also after a reset. Requests cannot set it.
    #[serde(skip)]
    pub image: Option<DataImage>,
}

impl BrokerSpec {
    /// Starts such a broker. `listen` replaces the address of its one listener, which by default
    /// is a free loopback port.
    pub fn start(&self, listen: Option<SocketAddr>) -> Result<TestBroker> {
        let mut builder = self.builder()?;
        if let Some(address) = listen {
            builder = builder.listen(address.to_string().parse()?);
        }
        let broker = builder.start_cluster_in_memory(self.nodes.unwrap_or(1), self.seed)?;
        broker.faults().spare(self.spare.clone());
        Ok(broker)
    }

    /// Stops `old`, which was started from this spec, and starts a new one on its ports.
    pub(super) fn replace(&self, old: &TestBroker) -> Result<TestBroker> {
        let broker = old.replace(self.builder()?, self.seed)?;
        broker.faults().spare(self.spare.clone());
        Ok(broker)
    }

    fn builder(&self) -> Result<Builder> {
        let topics = self.topics.iter().map(|topic| parse_topic(topic));
        let builder = Builder::ephemeral().topics(topics.collect::<Result<Vec<_>>>()?);
        let builder =
            self.config.iter().fold(builder, |builder, (key, value)| builder.set(key, value));
        let builder = self.image.iter().cloned().fold(builder, Builder::image);
        builder.users(&self.users)
    }
}

fn properties<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, String>, D::Error> {
    let text = |(key, value)| match value {
        Value::String(text) => Ok((key, text)),
        Value::Number(_) | Value::Bool(_) => Ok((key, value.to_string())),
        _ => Err(Error::custom(format!("config: {key} must be a string, a number or a boolean"))),
    };
    BTreeMap::<String, Value>::deserialize(from)?.into_iter().map(text).collect()
}
