//! A small blocking Kafka client: producer, consumer, admin operations, TLS and SASL.
//!
//! It works with any Kafka-compatible broker and needs no async runtime. Start with
//! [`Cluster::connect`], then pass the cluster to a [`Producer`], a [`Consumer`] or a
//! [`ShareConsumer`].
//!
//! ```no_run
//! use sordini_client::{ClientConfig, Cluster, Consumer, Producer, Record, Start};
//!
//! # fn main() -> sordini_client::Result<()> {
//! let mut cluster = Cluster::connect(&"127.0.0.1:9092".parse()?, ClientConfig::default())?;
//! let mut producer = Producer::new(&mut cluster, "orders", Default::default())?;
//! producer.send(Record::new(b"two pizzas").with_key(b"alice"))?;
//! producer.close()?;
//!
//! let mut consumer = Consumer::default();
//! consumer.assign_topic(&mut cluster, "orders", Start::Beginning)?;
//! consumer.poll(&mut cluster, |record| println!("{:?}", record.value))?;
//! # Ok(())
//! # }
//! ```
//!
//! Errors carry their context as a chain of causes. [`error_code`], [`is_retriable`] and
//! [`is_disconnected`] classify them, and [`error_chain`] formats them.

#![warn(missing_docs)]

mod address;
pub mod admin;
mod available;
pub mod client_properties;
mod cluster;
pub mod connection;
pub mod consumer;
mod coordinator;
mod error;
pub mod group_offsets;
pub mod host;
mod listing;
pub mod oauth;
pub mod offsets;
pub mod producer;
pub mod properties;
mod request;
mod security;
pub mod share;
pub mod share_offsets;
pub mod text;
pub mod time;
pub mod tls;
pub mod transport;

pub use address::{Address, Brokers};
pub use anyhow::{Error, Result};
pub use available::Partial;
pub use cluster::{ClientConfig, Cluster, LocalBroker, Partition, RETRY_BACKOFF, Topic};
pub use connection::{Connection, is_disconnected};
pub use consumer::{Consumer, ConsumerConfig, ConsumerRecord};
pub use error::{BrokerError, check_code, combine_errors, error_chain, error_code, is_retriable};
pub use listing::AllListed;
pub use offsets::Start;
pub use producer::{Producer, ProducerConfig, Record};
pub use request::Request;
pub use security::{AuthenticationFailed, Credentials, Security, bearer_message};
pub use share::{Acknowledgement, ShareConsumer, ShareConsumerConfig, ShareRecord};
pub use sordini_wire::codec::Codec;
pub use sordini_wire::error::ErrorCode;
pub use sordini_wire::primitive::Str;

/// A topic name and a partition index.
pub type TopicPartition = (Str, i32);
