//! Records to look through: the broker is asked for them as by any client.

use anyhow::Result;
use serde::Deserialize;
use serde_json::Value;
use sordini_client::connection::RESPONSE_TIMEOUT;
use sordini_client::{Connection, Consumer, ConsumerConfig, LocalBroker, Str};
use std::ops::ControlFlow;

/// Records of one answer.
const RECORDS_MAX: usize = 50;

/// Which records are wanted.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Wanted {
    topic: String,
    partition: i32,
    /// Offset of the first one.
    from: i64,
}

/// The next records from an offset on, few enough for a page.
pub fn read(broker: &LocalBroker, wanted: &Wanted) -> Result<Vec<Value>> {
    let Wanted { topic, partition, from } = wanted;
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
