//! Starts a broker in this process, produces a record and consumes it.

use sordini_broker::Builder;
use sordini_broker::client::{Consumer, Producer, Record, Result, Start};

fn main() -> Result<()> {
    let broker = Builder::ephemeral().topic("greetings").start()?;
    let mut producer = Producer::new(broker.connect()?, "greetings", Default::default())?;
    producer.send(Record::new(b"hello"))?;
    producer.close()?;

    let (mut cluster, mut consumer) = (broker.connect()?, Consumer::default());
    consumer.assign_topic(&mut cluster, "greetings", Start::Beginning)?;
    let mut values = Vec::new();
    while values.is_empty() {
        consumer.poll(&mut cluster, |record| values.extend(record.value.map(<[u8]>::to_vec)))?;
    }
    assert_eq!(values, [b"hello"]);
    broker.stop()
}
