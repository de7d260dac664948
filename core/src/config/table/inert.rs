//! Kafka's broker keys that are irrelevant here, each with the reason, sorted by name.
//!
//! They are accepted, checked and described, so that Kafka's files and tools work unchanged.

use super::Check::{Any, Each, Min, Range};
use super::Mode::{ClusterWide, PerBroker, ReadOnly};
use super::Type::{Boolean, Class, Double, Int, List, Long, Password, Short, String};
use super::{Check, Fate, Mode, Row, Type};

pub const fn row(
    name: &'static str,
    kind: Type,
    default: Option<&'static str>,
    check: Check,
    mode: Mode,
    doc: &'static str,
) -> Row {
    Row { name, kind, default, check, sources: &[], mode, nasty: "", doc, fate: Fate::Irrelevant }
}

pub const THREADS: &str =
    "One event loop serves all requests, and Sordini sizes its worker threads itself.";
pub const BUFFERS: &str =
    "Sordini does not have this queue or buffer, and bounds its memory in other ways.";
pub const SOCKETS: &str =
    "Sordini chooses its socket options, and the kernel sizes socket buffers.";
pub const RAFT: &str = "Nodes derive their timeouts and batch sizes from measured round trips.";
pub const FETCHERS: &str =
    "Leaders push records to followers with Raft; there are no replica fetchers.";
pub const METADATA: &str =
    "The metadata log is in the data directory, and each checkpoint snapshots and trims it.";
pub const CHECKPOINTS: &str =
    "Offsets and high watermarks are stored in the journal, not in checkpoint files.";
pub const ONE_DIR: &str =
    "There is one data directory, so replicas never move between directories.";
pub const SHARE: &str =
    "There is no share coordinator: the group coordinator stores the state of share groups.";
pub const TIERED: &str = "Tiered storage is built in. It has no plugins, thread pools or quotas, and memory.budget.bytes sizes its buffers.";
pub const KERBEROS: &str = "Kerberos (GSSAPI) is not supported.";
pub const LOGIN: &str =
    "The broker never acts as a SASL client; nodes authenticate each other with mutual TLS.";
pub const METRICS: &str =
    "JMX and metric reporters are not supported; --http serves Prometheus metrics.";
pub const ASSIGNMENT: &str =
    "The coordinator computes a new assignment whenever a group or its topics change.";
pub const COORDINATOR: &str =
    "Coordinators append through the journal's group commit and load their logs in chunks.";
pub const CLEANER: &str =
    "Compaction runs on the worker threads; log.cleaner.dedupe.buffer.size sets its memory.";
pub const ZOOKEEPER: &str = "There is no ZooKeeper; metadata is stored in a Raft log.";

/// All of them.
#[rustfmt::skip]
pub const INERT: &[Row] = &[
    row("add.partitions.to.txn.retry.backoff.max.ms", Int, Some("100"), Min(0), ReadOnly, "The broker holds a request until the previous transaction has ended, without polling."),
    row("add.partitions.to.txn.retry.backoff.ms", Int, Some("20"), Min(1), ReadOnly, "The broker holds a request until the previous transaction has ended, without polling."),
    row("alter.log.dirs.replication.quota.window.num", Int, Some("11"), Min(1), ReadOnly, ONE_DIR),
    row("alter.log.dirs.replication.quota.window.size.seconds", Int, Some("1"), Min(1), ReadOnly, ONE_DIR),
    row("background.threads", Int, Some("10"), Min(1), ClusterWide, THREADS),
    row("broker.heartbeat.interval.ms", Int, Some("2000"), Any, ReadOnly, RAFT),
    row("controller.quorum.append.linger.ms", Int, Some("25"), Min(0), ReadOnly, RAFT),
    row("controller.quorum.election.backoff.max.ms", Int, Some("1000"), Min(0), ReadOnly, RAFT),
    row("controller.quorum.election.timeout.ms", Int, Some("1000"), Min(0), ReadOnly, RAFT),
    row("controller.quorum.fetch.max.bytes", Int, Some("1048576"), Min(1), ReadOnly, RAFT),
    row("controller.quorum.fetch.snapshot.max.bytes", Int, Some("1048576"), Min(1), ReadOnly, RAFT),
    row("controller.quorum.fetch.timeout.ms", Int, Some("2000"), Min(0), ReadOnly, RAFT),
    row("controller.quorum.request.timeout.ms", Int, Some("2000"), Min(0), ReadOnly, RAFT),
    row("controller.quorum.retry.backoff.ms", Int, Some("20"), Min(0), ReadOnly, RAFT),
    row("controller.socket.timeout.ms", Int, Some("30000"), Any, ReadOnly, RAFT),
    row("delegation.token.expiry.check.interval.ms", Long, Some("3600000"), Min(1), ReadOnly, "A token is checked at each use, and expired ones are removed when another is issued."),
    row("delete.records.purgatory.purge.interval.requests", Int, Some("1"), Any, ReadOnly, BUFFERS),
    row("fetch.purgatory.purge.interval.requests", Int, Some("1000"), Any, ReadOnly, BUFFERS),
    row("follower.fetch.last.tiered.offset.enable", Boolean, Some("false"), Any, ClusterWide, TIERED),
    row("group.consumer.assignment.interval.ms", Int, Some("1000"), Min(0), ClusterWide, ASSIGNMENT),
    row("group.consumer.max.assignment.interval.ms", Int, Some("15000"), Min(0), ReadOnly, ASSIGNMENT),
    row("group.consumer.min.assignment.interval.ms", Int, Some("0"), Min(0), ReadOnly, ASSIGNMENT),
    row("group.coordinator.append.linger.ms", Int, Some("-1"), Min(-1), ReadOnly, COORDINATOR),
    row("group.coordinator.background.threads", Int, Some("2"), Min(1), ReadOnly, THREADS),
    row("group.coordinator.cached.buffer.max.bytes", Int, Some("1048588"), Min(524_288), ClusterWide, COORDINATOR),
    row("group.coordinator.rebalance.protocols", List, Some("classic,consumer,streams"), Each(&["consumer", "classic", "share", "streams"]), ReadOnly, "All group protocols are always available; clients choose."),
    row("group.coordinator.threads", Int, Some("4"), Min(1), ReadOnly, THREADS),
    row("group.share.assignment.interval.ms", Int, Some("1000"), Min(0), ClusterWide, ASSIGNMENT),
    row("group.share.assignors", List, Some("simple"), Any, ReadOnly, "There is one assignor, which gives all subscribers an equal share of each topic."),
    row("group.share.max.assignment.interval.ms", Int, Some("15000"), Min(0), ReadOnly, ASSIGNMENT),
    row("group.share.min.assignment.interval.ms", Int, Some("0"), Min(0), ReadOnly, ASSIGNMENT),
    row("group.streams.assignment.interval.ms", Int, Some("1000"), Min(0), ClusterWide, ASSIGNMENT),
    row("group.streams.max.assignment.interval.ms", Int, Some("15000"), Min(0), ReadOnly, ASSIGNMENT),
    row("group.streams.min.assignment.interval.ms", Int, Some("0"), Min(0), ReadOnly, ASSIGNMENT),
    row("initial.broker.registration.timeout.ms", Int, Some("60000"), Any, ReadOnly, RAFT),
    row("kafka.metrics.polling.interval.secs", Int, Some("10"), Min(1), ReadOnly, METRICS),
    row("kafka.metrics.reporters", List, Some(""), Any, ReadOnly, METRICS),
    row("log.cleaner.io.buffer.load.factor", Double, Some("0.9"), Any, ClusterWide, CLEANER),
    row("log.cleaner.io.buffer.size", Int, Some("524288"), Min(0), ClusterWide, CLEANER),
    row("log.cleaner.threads", Int, Some("1"), Min(0), ClusterWide, CLEANER),
    row("log.dir.failure.timeout.ms", Long, Some("30000"), Min(1), ReadOnly, ONE_DIR),
    row("log.flush.offset.checkpoint.interval.ms", Int, Some("60000"), Min(0), ReadOnly, CHECKPOINTS),
    row("log.flush.start.offset.checkpoint.interval.ms", Int, Some("60000"), Min(0), ReadOnly, CHECKPOINTS),
    row("metadata.log.dir", String, None, Any, ReadOnly, METADATA),
    row("metadata.log.max.record.bytes.between.snapshots", Long, Some("20971520"), Min(1), ReadOnly, METADATA),
    row("metadata.log.max.snapshot.interval.ms", Long, Some("3600000"), Min(0), ReadOnly, METADATA),
    row("metadata.log.segment.bytes", Int, Some("1073741824"), Min(8_388_608), ReadOnly, METADATA),
    row("metadata.log.segment.ms", Long, Some("604800000"), Any, ReadOnly, METADATA),
    row("metadata.max.idle.interval.ms", Int, Some("500"), Min(0), ReadOnly, METADATA),
    row("metadata.max.retention.bytes", Long, Some("104857600"), Any, ReadOnly, METADATA),
    row("metadata.max.retention.ms", Long, Some("604800000"), Any, ReadOnly, METADATA),
    row("metric.reporters", List, Some("org.apache.kafka.common.metrics.JmxReporter"), Any, ClusterWide, METRICS),
    row("metrics.num.samples", Int, Some("2"), Min(1), ReadOnly, METRICS),
    row("metrics.recording.level", String, Some("INFO"), Any, ReadOnly, METRICS),
    row("metrics.sample.window.ms", Long, Some("30000"), Min(1), ReadOnly, METRICS),
    row("num.io.threads", Int, Some("8"), Min(1), ClusterWide, THREADS),
    row("num.recovery.threads.per.data.dir", Int, Some("2"), Min(1), ClusterWide, THREADS),
    row("num.replica.alter.log.dirs.threads", Int, None, Any, ReadOnly, ONE_DIR),
    row("num.replica.fetchers", Int, Some("1"), Min(1), ClusterWide, FETCHERS),
    row("offsets.commit.timeout.ms", Int, Some("5000"), Min(1), ReadOnly, "An offset commit completes when it is committed or when its coordinator steps down."),
    row("offsets.load.buffer.size", Int, Some("5242880"), Min(1), ReadOnly, COORDINATOR),
    row("offsets.topic.compression.codec", Int, Some("0"), Any, ReadOnly, "Records of the internal topics are stored uncompressed."),
    row("producer.purgatory.purge.interval.requests", Int, Some("1000"), Any, ReadOnly, BUFFERS),
    row("queued.max.request.bytes", Long, Some("-1"), Any, ReadOnly, BUFFERS),
    row("queued.max.requests", Int, Some("500"), Min(1), ReadOnly, BUFFERS),
    row("remote.list.offsets.request.timeout.ms", Long, Some("30000"), Min(1), ClusterWide, TIERED),
    row("remote.log.index.file.cache.total.size.bytes", Long, Some("1073741824"), Min(1), ClusterWide, TIERED),
    row("remote.log.manager.copier.thread.pool.size", Int, Some("10"), Min(1), ClusterWide, TIERED),
    row("remote.log.manager.copy.max.bytes.per.second", Long, Some("9223372036854775807"), Min(1), ClusterWide, TIERED).warned(),
    row("remote.log.manager.copy.quota.window.num", Int, Some("11"), Min(1), ReadOnly, TIERED),
    row("remote.log.manager.copy.quota.window.size.seconds", Int, Some("1"), Min(1), ReadOnly, TIERED),
    row("remote.log.manager.expiration.thread.pool.size", Int, Some("10"), Min(1), ClusterWide, TIERED),
    row("remote.log.manager.fetch.max.bytes.per.second", Long, Some("9223372036854775807"), Min(1), ClusterWide, TIERED).warned(),
    row("remote.log.manager.fetch.quota.window.num", Int, Some("11"), Min(1), ReadOnly, TIERED),
    row("remote.log.manager.fetch.quota.window.size.seconds", Int, Some("1"), Min(1), ReadOnly, TIERED),
    row("remote.log.manager.follower.thread.pool.size", Int, Some("2"), Min(1), ClusterWide, TIERED),
    row("remote.log.manager.thread.pool.size", Int, Some("2"), Min(1), ReadOnly, TIERED),
    row("remote.log.metadata.custom.metadata.max.bytes", Int, Some("128"), Min(0), ReadOnly, TIERED),
    row("remote.log.metadata.manager.class.name", String, Some("org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager"), Any, ReadOnly, TIERED),
    row("remote.log.metadata.manager.class.path", String, None, Any, ReadOnly, TIERED),
    row("remote.log.metadata.manager.impl.prefix", String, Some("rlmm.config."), Any, ReadOnly, TIERED),
    row("remote.log.metadata.manager.listener.name", String, None, Any, ReadOnly, TIERED),
    row("remote.log.reader.max.pending.tasks", Int, Some("100"), Min(1), ReadOnly, TIERED),
    row("remote.log.reader.threads", Int, Some("10"), Min(1), ClusterWide, TIERED),
    row("remote.log.storage.manager.class.name", String, None, Any, ReadOnly, TIERED).warned(),
    row("remote.log.storage.manager.class.path", String, None, Any, ReadOnly, TIERED),
    row("remote.log.storage.manager.impl.prefix", String, Some("rsm.config."), Any, ReadOnly, TIERED),
    row("replica.fetch.backoff.ms", Int, Some("1000"), Min(0), ReadOnly, FETCHERS),
    row("replica.fetch.max.bytes", Int, Some("1048576"), Min(0), ReadOnly, FETCHERS),
    row("replica.fetch.min.bytes", Int, Some("1"), Any, ReadOnly, FETCHERS),
    row("replica.fetch.response.max.bytes", Int, Some("10485760"), Min(0), ReadOnly, FETCHERS),
    row("replica.fetch.wait.max.ms", Int, Some("500"), Any, ReadOnly, FETCHERS),
    row("replica.high.watermark.checkpoint.interval.ms", Long, Some("5000"), Any, ReadOnly, CHECKPOINTS),
    row("replica.socket.receive.buffer.bytes", Int, Some("65536"), Any, ReadOnly, FETCHERS),
    row("replica.socket.timeout.ms", Int, Some("30000"), Any, ReadOnly, FETCHERS),
    row("replication.quota.window.num", Int, Some("11"), Min(1), ReadOnly, "Replication throttles do not use a window."),
    row("replication.quota.window.size.seconds", Int, Some("1"), Min(1), ReadOnly, "Replication throttles do not use a window."),
    row("request.timeout.ms", Int, Some("30000"), Any, ReadOnly, RAFT),
    row("sasl.client.callback.handler.class", Class, None, Any, ReadOnly, LOGIN),
    row("sasl.kerberos.kinit.cmd", String, Some("/usr/bin/kinit"), Any, PerBroker, KERBEROS),
    row("sasl.kerberos.min.time.before.relogin", Long, Some("60000"), Any, PerBroker, KERBEROS),
    row("sasl.kerberos.principal.to.local.rules", List, Some("DEFAULT"), Any, PerBroker, KERBEROS),
    row("sasl.kerberos.service.name", String, None, Any, PerBroker, KERBEROS),
    row("sasl.kerberos.ticket.renew.jitter", Double, Some("0.05"), Any, PerBroker, KERBEROS),
    row("sasl.kerberos.ticket.renew.window.factor", Double, Some("0.8"), Any, PerBroker, KERBEROS),
    row("sasl.login.callback.handler.class", Class, None, Any, ReadOnly, LOGIN),
    row("sasl.login.class", Class, None, Any, ReadOnly, LOGIN),
    row("sasl.login.connect.timeout.ms", Int, None, Any, ReadOnly, LOGIN),
    row("sasl.login.read.timeout.ms", Int, None, Any, ReadOnly, LOGIN),
    row("sasl.login.refresh.buffer.seconds", Short, Some("300"), Any, PerBroker, LOGIN),
    row("sasl.login.refresh.min.period.seconds", Short, Some("60"), Any, PerBroker, LOGIN),
    row("sasl.login.refresh.window.factor", Double, Some("0.8"), Any, PerBroker, LOGIN),
    row("sasl.login.refresh.window.jitter", Double, Some("0.05"), Any, PerBroker, LOGIN),
    row("sasl.login.retry.backoff.max.ms", Long, Some("10000"), Any, ReadOnly, LOGIN),
    row("sasl.login.retry.backoff.ms", Long, Some("100"), Any, ReadOnly, LOGIN),
    row("sasl.mechanism.controller.protocol", String, Some("GSSAPI"), Any, ReadOnly, LOGIN),
    row("sasl.mechanism.inter.broker.protocol", String, Some("GSSAPI"), Any, PerBroker, LOGIN),
    row("sasl.oauthbearer.assertion.algorithm", String, Some("RS256"), Any, ReadOnly, LOGIN),
    row("sasl.oauthbearer.assertion.claim.aud", String, None, Any, ReadOnly, LOGIN),
    row("sasl.oauthbearer.assertion.claim.exp.seconds", Int, Some("300"), Range(0, 86_400), ReadOnly, LOGIN),
    row("sasl.oauthbearer.assertion.claim.iss", String, None, Any, ReadOnly, LOGIN),
    row("sasl.oauthbearer.assertion.claim.jti.include", Boolean, Some("false"), Any, ReadOnly, LOGIN),
    row("sasl.oauthbearer.assertion.claim.nbf.seconds", Int, Some("60"), Range(0, 3600), ReadOnly, LOGIN),
    row("sasl.oauthbearer.assertion.claim.sub", String, None, Any, ReadOnly, LOGIN),
    row("sasl.oauthbearer.assertion.file", String, None, Any, ReadOnly, LOGIN),
    row("sasl.oauthbearer.assertion.private.key.file", String, None, Any, ReadOnly, LOGIN),
    row("sasl.oauthbearer.assertion.private.key.passphrase", Password, None, Any, ReadOnly, LOGIN),
    row("sasl.oauthbearer.assertion.template.file", String, None, Any, ReadOnly, LOGIN),
    row("sasl.oauthbearer.client.credentials.client.id", String, None, Any, ReadOnly, LOGIN),
    row("sasl.oauthbearer.client.credentials.client.secret", Password, None, Any, ReadOnly, LOGIN),
    row("sasl.oauthbearer.jwt.retriever.class", Class, Some("org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever"), Any, ReadOnly, LOGIN),
    row("sasl.oauthbearer.scope", String, None, Any, ReadOnly, LOGIN),
    row("sasl.oauthbearer.scope.claim.name", String, Some("scope"), Any, ReadOnly, "Authorization uses the principal alone, never the scopes of a token."),
    row("sasl.oauthbearer.token.endpoint.url", String, None, Any, ReadOnly, LOGIN),
    row("share.coordinator.append.linger.ms", Int, Some("-1"), Min(-1), ReadOnly, SHARE),
    row("share.coordinator.cached.buffer.max.bytes", Int, Some("1048588"), Min(524_288), ClusterWide, SHARE),
    row("share.coordinator.load.buffer.size", Int, Some("5242880"), Min(1), ReadOnly, SHARE),
    row("share.coordinator.snapshot.update.records.per.snapshot", Int, Some("500"), Range(0, 500), ReadOnly, SHARE),
    row("share.coordinator.state.topic.compression.codec", Int, Some("0"), Any, ReadOnly, SHARE),
    row("share.coordinator.state.topic.min.isr", Short, Some("2"), Min(1), ReadOnly, SHARE),
    row("share.coordinator.state.topic.num.partitions", Int, Some("50"), Min(1), ReadOnly, SHARE),
    row("share.coordinator.state.topic.replication.factor", Short, Some("3"), Min(1), ReadOnly, SHARE),
    row("share.coordinator.state.topic.segment.bytes", Int, Some("104857600"), Min(1), ReadOnly, SHARE),
    row("share.coordinator.threads", Int, Some("1"), Min(1), ReadOnly, SHARE),
    row("share.fetch.purgatory.purge.interval.requests", Int, Some("1000"), Any, ReadOnly, "A completed request is removed at once."),
    row("socket.connection.setup.timeout.max.ms", Long, Some("30000"), Any, ReadOnly, RAFT),
    row("socket.connection.setup.timeout.ms", Long, Some("10000"), Any, ReadOnly, RAFT),
    row("socket.listen.backlog.size", Int, Some("50"), Min(1), ReadOnly, SOCKETS),
    row("socket.receive.buffer.bytes", Int, Some("102400"), Any, ReadOnly, SOCKETS),
    row("socket.send.buffer.bytes", Int, Some("102400"), Any, ReadOnly, SOCKETS),
    row("transaction.abort.timed.out.transaction.cleanup.interval.ms", Int, Some("10000"), Min(1), ReadOnly, "Each transaction has a timer and is aborted as soon as it times out."),
    row("transaction.state.log.load.buffer.size", Int, Some("5242880"), Min(1), ReadOnly, COORDINATOR),
];
