//! The record browser of the status page.

use anyhow::Result;
use serde::Deserialize;
use serde_json::Value;
use sordini_client::connection::RESPONSE_TIMEOUT;
use sordini_client::{Connection, Consumer, ConsumerConfig, LocalBroker, Str};
use std::ops::ControlFlow;

/// The most records in a response.
const RECORDS_MAX: usize = 50;

/// The query of `/messages`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MessageQuery {
    topic: String,
    partition: i32,
    /// The offset of the first record.
    from: i64,
}

/// One page of records, read from this node's replica.
pub fn read(broker: &LocalBroker, query: &MessageQuery) -> Result<Vec<Value>> {
    let MessageQuery { topic, partition, from } = query;
    let mut connection = Connection::local(&*broker.connector, RESPONSE_TIMEOUT)?;
    let mut records = Vec::new();
    let partition = (Str::from(topic.as_str()), *partition);
    let mut consumer = Consumer::new(ConsumerConfig::immediate(1 << 20));
    consumer.assign(partition.clone(), *from, None);
    loop {
        let before = consumer.position(&partition);
        let mut errors = consumer.fetch_from(&mut connection, |record| {
            records.push(record.to_json());
            if records.len() < RECORDS_MAX {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        })?;
        if let Some((_, error)) = errors.pop() {
            return Err(error);
        }
        // A response may hold only transaction markers, with records after them.
        let is_at_end = consumer.lag(&partition) == Some(0);
        if records.len() == RECORDS_MAX || is_at_end || consumer.position(&partition) == before {
            return Ok(records);
        }
    }
}
