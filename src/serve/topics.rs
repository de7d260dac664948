//! Topics that are there when a broker is ready, as images of Kafka know them:
//! `NAME[:PARTITIONS[:REPLICAS[:POLICY]]]`.

use anyhow::{Result, anyhow, ensure};
use sordini_client::{Connection, check_code};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use sordini_wire::primitive::Str;
use std::str::FromStr;

/// How long the broker may take for them.
const CREATE_MS_MAX: i32 = 10_000;

/// A topic that is there from the start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicOrder {
    name: String,
    partitions: i32,
    replicas: i16,
    policy: Option<String>,
}

impl FromStr for TopicOrder {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<TopicOrder> {
        let wrong = || anyhow!("{text:?}: expected NAME[:PARTITIONS[:REPLICAS[:POLICY]]]");
        let mut parts = text.split(':');
        let name = parts.next().filter(|name| !name.is_empty()).ok_or_else(wrong)?.to_owned();
        let partitions = parts.next().map_or(Ok(-1), str::parse).map_err(|_| wrong())?;
        let replicas = parts.next().map_or(Ok(-1), str::parse).map_err(|_| wrong())?;
        let policy = parts.next().map(str::to_owned);
        ensure!(parts.next().is_none(), wrong());
        Ok(TopicOrder { name, partitions, replicas, policy })
    }
}

/// Creates those that are missing.
pub fn create(connection: &mut Connection, topics: &[TopicOrder]) -> Result<()> {
    if topics.is_empty() {
        return Ok(());
    }
    let topic = |topic: &TopicOrder| CreatableTopic {
        name: Str::from(topic.name.as_str()),
        num_partitions: topic.partitions,
        replication_factor: topic.replicas,
        configs: (topic.policy.iter())
            .map(|policy| CreatableTopicConfig {
                name: Str::of("cleanup.policy"),
                value: Some(Str::from(policy.as_str())),
                ..Default::default()
            })
            .collect(),
        ..Default::default()
    };
    let request = CreateTopicsRequest {
        topics: topics.iter().map(topic).collect(),
        timeout_ms: CREATE_MS_MAX,
        ..Default::default()
    };
    let created = connection.call(&request)?.topics;
    for topic in created.iter().filter(|t| t.error_code != ErrorCode::TOPIC_ALREADY_EXISTS.0) {
        let message = topic.error_message.as_deref();
        check_code(topic.error_code, message, || format!("create the topic {}", topic.name))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_are_ordered_as_with_other_images() {
        let order = |text: &str| text.parse::<TopicOrder>();
        let compacted = order("a:3:1:compact").unwrap();
        assert_eq!((compacted.partitions, compacted.replicas), (3, 1));
        assert_eq!(compacted.policy.as_deref(), Some("compact"));
        assert_eq!(order("a").unwrap().partitions, -1);
        for wrong in ["", ":3", "a:b", "a:1:1:delete:x"] {
            assert!(order(wrong).unwrap_err().to_string().contains("expected NAME"), "{wrong}");
        }
    }
}
