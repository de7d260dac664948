//! Topics that are created before a broker reports ready.

use anyhow::{Result, anyhow, ensure};
use sordini_client::admin::{self, NewTopic};
use sordini_client::{Connection, ErrorCode, error_code};

/// Parses `NAME[:PARTITIONS[:REPLICAS[:POLICY]]]`, the syntax of Kafka's container images.
pub fn parse_topic(text: &str) -> Result<NewTopic> {
    let wrong = || anyhow!("{text:?}: expected NAME[:PARTITIONS[:REPLICAS[:POLICY]]]");
    let mut parts = text.split(':');
    let mut topic = NewTopic::new(parts.next().filter(|name| !name.is_empty()).ok_or_else(wrong)?);
    topic.partitions = parts.next().map(str::parse).transpose().map_err(|_| wrong())?;
    topic.replication_factor = parts.next().map(str::parse).transpose().map_err(|_| wrong())?;
    if let Some(policy) = parts.next() {
        topic = topic.config("cleanup.policy", policy);
    }
    ensure!(parts.next().is_none(), wrong());
    Ok(topic)
}

/// Creates the topics that do not exist yet.
pub fn create(connection: &mut Connection, topics: &[NewTopic]) -> Result<()> {
    let mut errors =
        admin::create_topics_on(connection, topics)?.into_iter().filter_map(Result::err);
    let error = errors.find(|error| error_code(error) != Some(ErrorCode::TOPIC_ALREADY_EXISTS));
    error.map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_syntax_is_that_of_other_images() {
        let compacted = NewTopic::new("a").partitions(3).replication_factor(1);
        assert_eq!(
            parse_topic("a:3:1:compact").unwrap(),
            compacted.config("cleanup.policy", "compact")
        );
        assert_eq!(parse_topic("a").unwrap(), NewTopic::new("a"));
        for wrong in ["", ":3", "a:b", "a:1:1:delete:x"] {
            assert!(
                parse_topic(wrong).unwrap_err().to_string().contains("expected NAME"),
                "{wrong}"
            );
        }
    }
}
