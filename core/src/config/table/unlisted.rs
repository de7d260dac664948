//! Broker keys that Kafka 4 does not list either, sorted by name: its internal ones, those that
//! can only be set dynamically, and those of Kafka 3. DescribeConfigs shows one only where it is
//! set, since tools infer a broker's version from their presence.

use super::Satisfied::{All, Default};
use super::Type::{Boolean, Double, Int, List, Long, Password, Short, String};
use super::inert::{self, ASSIGNMENT, METADATA, METRICS, ONE_DIR, RAFT, SHARE, TIERED, ZOOKEEPER};
use super::{Check, Mode, Row, Type};

const fn row(
    name: &'static str,
    kind: Type,
    default: Option<&'static str>,
    doc: &'static str,
) -> Row {
    inert::row(name, kind, default, Check::Any, Mode::ReadOnly, doc)
}

/// All of them.
#[rustfmt::skip]
pub const UNLISTED: &[Row] = &[
    row("auto.include.jmx.reporter", Boolean, Some("true"), METRICS),
    row("broker.id.generation.enable", Boolean, Some("true"), ZOOKEEPER),
    row("control.plane.listener.name", String, None, ZOOKEEPER),
    row("controlled.shutdown.max.retries", Int, Some("3"), RAFT),
    row("controlled.shutdown.retry.backoff.ms", Long, Some("5000"), RAFT),
    row("controller.performance.always.log.threshold.ms", Long, Some("2000"), METRICS),
    row("controller.performance.sample.period.ms", Long, Some("60000"), METRICS),
    row("delegation.token.master.key", Password, None, "Kafka 4 renamed this key; set delegation.token.secret.key instead.").fixed(Default),
    row("eligible.leader.replicas.enable", Boolean, Some("false"), "Raft elects only replicas that have all acknowledged records."),
    row("follower.replication.throttled.rate", Long, Some("9223372036854775807"), "Bytes per second that this node receives for the replicas in follower.replication.throttled.replicas that are not in sync.").throttle(),
    row("group.consumer.regex.refresh.interval.ms", Int, Some("600000"), ASSIGNMENT),
    row("group.coordinator.new.enable", Boolean, Some("false"), "All group protocols are always available; clients choose."),
    row("group.share.enable", Boolean, Some("false"), "All group protocols are always available; clients choose."),
    row("group.share.initialize.retry.interval.ms", Int, Some("30000"), SHARE),
    row("group.share.max.groups", Short, Some("10"), "The number of share groups is bounded by max.group.state.bytes."),
    row("group.share.persister.class.name", String, Some("org.apache.kafka.server.share.persister.DefaultStatePersister"), SHARE),
    row("inter.broker.protocol.version", String, None, "Nodes agree on their protocol when they connect."),
    row("internal.metadata.delete.delay.millis", Long, Some("60000"), METADATA),
    row("internal.metadata.log.segment.bytes", Int, None, METADATA),
    row("internal.metadata.max.batch.size.in.bytes", Int, Some("8388608"), METADATA),
    row("leader.imbalance.per.broker.percentage", Int, Some("10"), "Leadership always returns to the preferred replica, regardless of the imbalance."),
    row("leader.replication.throttled.rate", Long, Some("9223372036854775807"), "Bytes per second that this node sends from the replicas in leader.replication.throttled.replicas to followers that are not in sync.").throttle(),
    row("log.initial.task.delay.ms", Long, Some("30000"), "Retention and compaction begin as soon as the broker is ready."),
    row("log.message.downconversion.enable", Boolean, Some("true"), "Only record format 2 is accepted and served; nothing is converted."),
    row("log.message.format.version", String, None, "Only record format 2 is accepted and served; nothing is converted."),
    row("log.message.timestamp.difference.max.ms", Long, Some("9223372036854775807"), "Kafka 4 replaced this key; set log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms instead.").fixed(Default),
    row("metadata.log.segment.min.bytes", Int, Some("8388608"), METADATA),
    row("offsets.commit.required.acks", Short, Some("-1"), "An offset commit always waits for a majority of replicas.").fixed(All),
    row("password.encoder.cipher.algorithm", String, None, ZOOKEEPER),
    row("password.encoder.iterations", Int, Some("4096"), ZOOKEEPER),
    row("password.encoder.key.length", Int, Some("128"), ZOOKEEPER),
    row("password.encoder.keyfactory.algorithm", String, None, ZOOKEEPER),
    row("password.encoder.old.secret", Password, None, ZOOKEEPER),
    row("password.encoder.secret", Password, None, ZOOKEEPER),
    row("remote.log.index.file.cache.ttl.ms", Long, Some("900000"), TIERED),
    row("remote.log.manager.task.retry.backoff.max.ms", Long, Some("30000"), TIERED),
    row("remote.log.manager.task.retry.backoff.ms", Long, Some("500"), TIERED),
    row("remote.log.manager.task.retry.jitter", Double, Some("0.2"), TIERED),
    row("replica.alter.log.dirs.io.max.bytes.per.second", Long, Some("9223372036854775807"), ONE_DIR).dynamic(),
    row("reserved.broker.max.id", Int, Some("1000"), ZOOKEEPER),
    row("server.max.startup.time.ms", Long, Some("9223372036854775807"), "A node waits for its cluster without a time limit; /ready reports when it accepts clients."),
    row("share.coordinator.cold.partition.snapshot.interval.ms", Int, Some("300000"), SHARE),
    row("share.coordinator.state.topic.prune.interval.ms", Int, Some("300000"), SHARE),
    row("unclean.leader.election.interval.ms", Long, Some("300000"), "The controller checks for unclean elections continuously."),
    row("unstable.api.versions.enable", Boolean, Some("false"), "There are no unstable API or feature versions to enable."),
    row("unstable.feature.versions.enable", Boolean, Some("false"), "There are no unstable API or feature versions to enable."),
    row("unstable.metadata.versions.enable", Boolean, Some("false"), "There are no unstable API or feature versions to enable."),
    row("zookeeper.clientCnxnSocket", String, None, ZOOKEEPER),
    row("zookeeper.connect", String, None, "There is no ZooKeeper, so brokers that share this value do not form a cluster. To form one, list all nodes in controller.quorum.voters or --peers.").warned(),
    row("zookeeper.connection.timeout.ms", Int, None, ZOOKEEPER),
    row("zookeeper.max.in.flight.requests", Int, Some("10"), ZOOKEEPER),
    row("zookeeper.metadata.migration.enable", Boolean, Some("false"), "Metadata cannot be migrated from ZooKeeper; see docs/moving.md and remove the key.").fixed(Default),
    row("zookeeper.metadata.migration.min.batch.size", Int, Some("200"), ZOOKEEPER),
    row("zookeeper.session.timeout.ms", Int, Some("18000"), ZOOKEEPER),
    row("zookeeper.set.acl", Boolean, Some("false"), ZOOKEEPER),
    row("zookeeper.ssl.cipher.suites", List, None, ZOOKEEPER),
    row("zookeeper.ssl.client.enable", Boolean, Some("false"), ZOOKEEPER),
    row("zookeeper.ssl.crl.enable", Boolean, Some("false"), ZOOKEEPER),
    row("zookeeper.ssl.enabled.protocols", List, None, ZOOKEEPER),
    row("zookeeper.ssl.endpoint.identification.algorithm", String, None, ZOOKEEPER),
    row("zookeeper.ssl.keystore.location", String, None, ZOOKEEPER),
    row("zookeeper.ssl.keystore.password", Password, None, ZOOKEEPER),
    row("zookeeper.ssl.keystore.type", String, None, ZOOKEEPER),
    row("zookeeper.ssl.ocsp.enable", Boolean, Some("false"), ZOOKEEPER),
    row("zookeeper.ssl.protocol", String, None, ZOOKEEPER),
    row("zookeeper.ssl.truststore.location", String, None, ZOOKEEPER),
    row("zookeeper.ssl.truststore.password", Password, None, ZOOKEEPER),
    row("zookeeper.ssl.truststore.type", String, None, ZOOKEEPER),
    row("zookeeper.sync.time.ms", Int, Some("2000"), ZOOKEEPER),
];
