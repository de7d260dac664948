//! Kafka's broker keys that affect access, encryption, durability or membership and cannot be
//! varied here, sorted by name. Values that Sordini satisfies are accepted, all others refused.

use super::Check::{Any, Min};
use super::Mode::{ClusterWide, PerBroker, ReadOnly};
use super::Satisfied::{All, Also, AtLeast, AtMost, Default};
use super::Type::{Boolean, Class, Int, List, Short, String};
use super::{Check, Mode, Row, Satisfied, Type, inert};

const fn row(
    name: &'static str,
    kind: Type,
    default: Option<&'static str>,
    check: Check,
    mode: Mode,
    satisfied: Satisfied,
    doc: &'static str,
) -> Row {
    inert::row(name, kind, default, check, mode, doc).fixed(satisfied)
}

/// Kafka's own server callback handlers, which check what Sordini checks.
const HANDLERS: &[&str] = &[
    "org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler",
    "org.apache.kafka.common.security.scram.internals.ScramServerCallbackHandler",
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
    "org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
];

/// All of them.
#[rustfmt::skip]
pub const FIXED: &[Row] = &[
    row("alter.config.policy.class.name", Class, None, Any, ReadOnly, Default,
        "Java policy classes cannot be loaded; restrict ALTER_CONFIGS with ACLs and remove the key."),
    row("client.quota.callback.class", Class, None, Any, ReadOnly, Default,
        "Java quota callbacks cannot be loaded; use `sordini quota set`, and remove the key."),
    row("controller.quorum.auto.join.enable", Boolean, Some("false"), Any, ReadOnly, All,
        "The nodes listed in the configuration join the cluster automatically, and no others do."),
    row("create.topic.policy.class.name", Class, None, Any, ReadOnly, Default,
        "Java policy classes cannot be loaded; restrict CREATE with ACLs and remove the key."),
    row("early.start.listeners", List, None, Any, ReadOnly, All,
        "No listener serves a client before the ACLs are loaded."),
    row("offsets.topic.replication.factor", Short, Some("3"), Min(1), ReadOnly, AtMost(3),
        "__consumer_offsets has a replica on up to three nodes; for more, reassign its partitions and remove the key."),
    row("principal.builder.class", Class, Some("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"), Any, PerBroker, Default,
        "Java principal builders cannot be loaded; use ssl.principal.mapping.rules or sasl.oauthbearer.sub.claim.name and remove the key."),
    row("sasl.oauthbearer.jwt.validator.class", Class, Some("org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator"), Any, ReadOnly, Also(&["org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator"]),
        "Java validators cannot be loaded; the broker checks a token's signature, validity period, audience and issuer. Remove the key if that suffices."),
    row("sasl.server.callback.handler.class", Class, None, Any, ReadOnly, Also(HANDLERS),
        "Java callback handlers cannot be loaded; the broker makes the same checks as Kafka's built-in handlers. Define users in sasl.jaas.config or with `sordini user`, or use a JWKS endpoint, and remove the key."),
    row("sasl.server.max.receive.size", Int, Some("524288"), Any, ReadOnly, AtLeast(65_536),
        "Requests before authentication are limited to 65536 bytes; set at least that value."),
    row("security.providers", String, None, Any, ReadOnly, Default,
        "Java security providers cannot be loaded; cryptography comes from rustls and ring. Remove the key if that suffices."),
    row("ssl.allow.dn.changes", Boolean, Some("false"), Any, ReadOnly, All,
        "Keystores cannot be changed through the admin API; replace their files."),
    row("ssl.allow.san.changes", Boolean, Some("false"), Any, ReadOnly, All,
        "Keystores cannot be changed through the admin API; replace their files."),
    row("ssl.engine.factory.class", Class, None, Any, PerBroker, Also(&["org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"]),
        "Java TLS engines cannot be loaded; configure TLS with the ssl.* keys and remove this one."),
    row("ssl.keymanager.algorithm", String, Some("SunX509"), Any, PerBroker, Also(&["PKIX", "NewSunX509"]),
        "The broker always uses the keystore's single X.509 key pair; remove the key."),
    row("ssl.protocol", String, Some("TLSv1.3"), Any, PerBroker, Also(&["TLS", "TLSv1.2"]),
        "Only TLS 1.2 and 1.3 are supported; select them with ssl.enabled.protocols and remove this key."),
    row("ssl.provider", String, None, Any, PerBroker, Also(&["SunJSSE"]),
        "Java TLS providers cannot be loaded; TLS comes from rustls. Remove the key if that suffices."),
    row("ssl.secure.random.implementation", String, None, Any, PerBroker, Also(&["DRBG", "NativePRNG", "NativePRNGBlocking", "NativePRNGNonBlocking", "SHA1PRNG"]),
        "Random numbers come from the operating system; remove the key."),
    row("ssl.trustmanager.algorithm", String, Some("PKIX"), Any, PerBroker, Also(&["SunX509"]),
        "Certificate chains are validated by PKIX rules; remove the key."),
    row("transaction.partition.verification.enable", Boolean, Some("true"), Any, ClusterWide, All,
        "A partition always verifies that it is part of the transaction before it writes."),
    row("transaction.state.log.min.isr", Int, Some("2"), Min(1), ReadOnly, AtMost(2),
        "A write to __transaction_state needs a majority of its replicas, two of three; set 2 or less."),
    row("transaction.state.log.replication.factor", Short, Some("3"), Min(1), ReadOnly, AtMost(3),
        "__transaction_state has a replica on up to three nodes; for more, reassign its partitions and remove the key."),
    row("transaction.two.phase.commit.enable", Boolean, Some("false"), Any, ReadOnly, Default,
        "Transactions cannot take part in an external two-phase commit; remove the key."),
];
