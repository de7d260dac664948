//! Copies audit events to their topic, as a producer in the broker's process.
//!
//! It talks only to its own node, which forwards to the leader over the connection between the
//! nodes. So it needs no credentials, and no client can pass for it.

use super::{AuditLog, TOPIC};
use crate::in_process::InProcess;
use crate::report::ReportChannel;
use crate::server::Setup;
use anyhow::Result;
use sordini_client::admin::NewTopic;
use sordini_client::connection::Connector;
use sordini_client::{Cluster, Connection, LocalBroker, Producer, ProducerConfig, Record};
use sordini_client::{Security, error_chain};
use sordini_core::audit::WRITER_HOST;
use sordini_core::seam::ListenerId;
use std::collections::VecDeque;
use std::io;
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The events that wait while the topic is unavailable, and those of one batch.
const BACKLOG_BYTES_MAX: usize = 8 << 20;
const BATCH_BYTES: usize = 128 << 10;
const RETRY: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(30);
/// How long failures last before the first warning, and between two.
const WARNING: Duration = Duration::from_secs(60);
/// Set on the topic, so that no dynamic default of the brokers erases or rejects events.
const CONFIGS: [(&str, &str); 5] = [
    ("cleanup.policy", "delete"),
    // 90 days.
    ("retention.ms", "7776000000"),
    ("retention.bytes", "-1"),
    ("max.message.bytes", "1048588"),
    // The limits on a producer's timestamps do not apply then.
    ("message.timestamp.type", "LogAppendTime"),
];

/// The events that are not in the topic yet.
#[derive(Default)]
pub(super) struct Backlog {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    records: VecDeque<String>,
    /// Their size, with that of the batch in flight.
    bytes: usize,
    dropped: u64,
    /// Delays the shutdown until it is dropped.
    shutdown: Option<Box<dyn Send>>,
}

impl Backlog {
    pub fn push(&self, record: String) {
        let mut state = self.lock();
        if state.bytes + record.len() > BACKLOG_BYTES_MAX {
            state.dropped += 1;
        } else {
            state.bytes += record.len();
            state.records.push_back(record);
        }
        self.changed.notify_all();
    }

    /// Waits for records; none if the writer is to stop.
    fn take(&self, is_stopped: &AtomicBool) -> Vec<String> {
        let is_idle = |state: &mut State| {
            state.shutdown.take_if(|_| state.bytes == 0);
            state.records.is_empty() && !is_stopped.load(Ordering::Relaxed)
        };
        let waited = self.changed.wait_while(self.lock(), is_idle);
        let (mut state, mut bytes) = (waited.unwrap_or_else(PoisonError::into_inner), 0);
        let has_room = |record: &&String| {
            bytes += record.len();
            bytes - record.len() < BATCH_BYTES
        };
        let count = state.records.iter().take_while(has_room).count();
        state.records.drain(..count).collect()
    }

    /// Ends what `take` began. Returns how many events have found no room since the last success.
    fn finish(&self, batch: Vec<String>, is_written: bool) -> u64 {
        let mut state = self.lock();
        if !is_written {
            batch.into_iter().rev().for_each(|record| state.records.push_front(record));
            return 0;
        }
        state.bytes -= batch.iter().map(String::len).sum::<usize>();
        std::mem::take(&mut state.dropped)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The audit log of a running core. Dropping it writes the last counts, and stops the writer.
pub(crate) struct TopicWriter {
    pub log: AuditLog,
    is_stopped: Arc<AtomicBool>,
}

impl TopicWriter {
    /// Starts no thread without `audit.topic.enable`.
    pub fn start(setup: &Setup) -> Result<TopicWriter> {
        let writer = TopicWriter { log: setup.audit.clone(), is_stopped: Arc::default() };
        let Some(backlog) = setup.audit.0.backlog.clone() else { return Ok(writer) };
        let (log, waiting) = (setup.audit.clone(), backlog.clone());
        setup.waker.before_shutdown(move |delay| {
            log.end_window();
            waiting.lock().shutdown = Some(Box::new(delay));
            waiting.changed.notify_all();
        });
        let node = setup.config.node_id.0;
        let own = InProcess::new(setup).via(ListenerId::OWN, WRITER_HOST);
        let own = own.of_node(node).map_or_else(|| Arc::new(own) as _, Arc::from);
        let work = Work {
            local: LocalBroker { connector: Arc::new(OwnNode(own)), node },
            reports: setup.reports.clone(),
            is_stopped: writer.is_stopped.clone(),
            backlog,
        };
        std::thread::Builder::new().name("audit-topic".into()).spawn(move || work.run())?;
        Ok(writer)
    }
}

impl Drop for TopicWriter {
    fn drop(&mut self) {
        self.log.end_window();
        let Some(backlog) = &self.log.0.backlog else { return };
        let state = backlog.lock();
        self.is_stopped.store(true, Ordering::Relaxed);
        backlog.changed.notify_all();
        if state.bytes > 0 {
            tracing::warn!("the last audit events may be only in this log, and not in {TOPIC}");
        }
    }
}

/// Connects to this node, whichever is asked for.
#[derive(Clone)]
struct OwnNode(Arc<dyn Connector>);

impl Connector for OwnNode {
    fn connect(&self) -> io::Result<TcpStream> {
        self.0.connect()
    }

    fn of_node(&self, _: i32) -> Option<Box<dyn Connector>> {
        Some(Box::new(self.clone()))
    }
}

struct Work {
    local: LocalBroker,
    reports: Arc<ReportChannel>,
    is_stopped: Arc<AtomicBool>,
    backlog: Arc<Backlog>,
}

impl Work {
    fn run(self) {
        let mut quiet_since = Instant::now();
        while let Err(error) = self.produce(&mut quiet_since) {
            if self.is_stopped.load(Ordering::Relaxed) {
                return;
            }
            if quiet_since.elapsed() >= WARNING {
                quiet_since = Instant::now();
                tracing::warn!("audit events wait for {TOPIC}: {}", error_chain(&error));
            }
            let mut state = self.backlog.lock();
            let is_empty = state.bytes == 0;
            state.shutdown.take_if(|_| is_empty);
            drop(state);
            std::thread::sleep(RETRY);
        }
    }

    /// Writes until it is stopped, or fails.
    fn produce(&self, quiet_since: &mut Instant) -> Result<()> {
        self.create_topic()?;
        let config = ProducerConfig {
            idempotent: true,
            create_topic: false,
            timeout: TIMEOUT,
            ..ProducerConfig::default()
        };
        let cluster = Cluster::local(&self.local, Security::default())?;
        let mut producer = Producer::new(cluster, TOPIC, config)?;
        loop {
            let batch = self.backlog.take(&self.is_stopped);
            if batch.is_empty() {
                return Ok(());
            }
            *quiet_since = Instant::now();
            let sent = producer.send_batch(0, batch.iter().map(|one| Record::new(one.as_bytes())));
            let dropped = self.backlog.finish(batch, sent.is_ok());
            sent?;
            if dropped > 0 {
                tracing::warn!("{dropped} audit events are only in this log: {TOPIC} fell behind");
            }
        }
    }

    fn create_topic(&self) -> Result<()> {
        let nodes = self.reports.inspect(|shard, _| {
            let (metadata, config) = (shard.node().metadata(), shard.node().config());
            // A single broker and a cluster that is being founded have no nodes in the metadata.
            let nodes = Some(metadata.nodes().len()).filter(|nodes| *nodes > 0);
            metadata.topic(TOPIC).is_none().then(|| nodes.unwrap_or(config.members.len()))
        })?;
        let Some(nodes) = nodes else { return Ok(()) };
        let topic = NewTopic::new(TOPIC).partitions(1).replication_factor(nodes.clamp(1, 3) as i16);
        let topic = CONFIGS.into_iter().fold(topic, |topic, (key, value)| topic.config(key, value));
        crate::topics::create(&mut Connection::local(&*self.local.connector, TIMEOUT)?, &[topic])
    }
}
