//! How services in this process reach the other nodes: through the inter-broker listener.
//!
//! Other listeners may be advertised at addresses that work only from outside, such as a mapped
//! port. But a client must stay the same principal, and the inter-broker listener may not know its
//! credentials. So the listener that the client was made for remains the fallback.

use crate::report::ReportChannel;
use crate::server::Setup;
use anyhow::Result;
use sordini_client::{Address, AuthenticationFailed, Connection, Security};
use sordini_core::auth::accounts::Mechanism;
use sordini_core::config::broker::BrokerConfig;
use sordini_core::config::listener::{Protocol, tls_setting};
use sordini_core::seam::{ListenerId, NodeId};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The inter-broker listener of a node that has peers in other processes.
#[derive(Clone)]
pub(crate) struct InterBroker {
    pub listener: ListenerId,
    pub protocol: Protocol,
    mechanisms: Vec<Mechanism>,
    reports: Arc<ReportChannel>,
    /// Whether it was unreachable while the fallback worked, which is then tried first.
    is_unreachable: Arc<AtomicBool>,
}

impl InterBroker {
    /// `None` if there are no such peers, or if it is not a client listener.
    pub fn of(setup: &Setup) -> Option<InterBroker> {
        if setup.options.peers.is_empty() || setup.router.is_some() {
            return None;
        }
        let index = position(&setup.config)?;
        let listener = &setup.config.listeners[index];
        Some(InterBroker {
            listener: ListenerId(index as u16),
            protocol: Protocol::of_listener(&listener.name, &setup.config.given)?,
            mechanisms: listener.sasl.iter().flat_map(|sasl| sasl.mechanisms.clone()).collect(),
            reports: setup.reports.clone(),
            is_unreachable: Arc::default(),
        })
    }

    /// Whether a certificate names the same principal here as on the first listener, if that
    /// matters to an authorizer.
    pub fn keeps_certificate_principals(&self, config: &BrokerConfig) -> bool {
        let [first, own] = [0, self.listener.0].map(|n| &config.listeners[usize::from(n)]);
        let asks = |name| tls_setting(&config.given, name, "ssl.client.auth").unwrap_or("none");
        let is_same = first.subjects == own.subjects
            && (asks(&first.name) == "none") == (asks(&own.name) == "none");
        is_same
            || config.authorizer.is_none()
            || self.protocol != (Protocol { tls: true, sasl: false })
            || Protocol::of_listener(&first.name, &config.given) != Some(self.protocol)
    }

    /// Connects to a node with `security` if that suits this listener, or else to `fallback`.
    pub fn open(
        &self,
        node: i32,
        security: &Security,
        fallback: (&Address, &Security),
        wait: Duration,
    ) -> Result<Connection> {
        let open_fallback = || Connection::open(fallback.0, fallback.1, wait);
        let address = self.suits(security).then(|| self.address(node)).flatten();
        let Some(address) = address.filter(|address| address != fallback.0) else {
            return open_fallback();
        };
        let open = || Connection::open(&address, security, wait);
        if self.is_unreachable.load(Ordering::Relaxed) {
            return open_fallback().or_else(|error| {
                let opened = open().map_err(|_| error)?;
                self.is_unreachable.store(false, Ordering::Relaxed);
                Ok(opened)
            });
        }
        open().or_else(|error| {
            let opened = open_fallback().map_err(|last| {
                last.context(format!("the inter-broker listener {address} failed too ({error:#})"))
            })?;
            // A rejected login concerns only that user.
            self.is_unreachable.store(!error.is::<AuthenticationFailed>(), Ordering::Relaxed);
            Ok(opened)
        })
    }

    fn suits(&self, security: &Security) -> bool {
        let mechanism = security.mechanism();
        security.tls().is_some() == self.protocol.tls
            && mechanism.map_or(!self.protocol.sasl, |one| self.mechanisms.contains(&one))
    }

    fn address(&self, node: i32) -> Option<Address> {
        let listener = self.listener;
        let broker = self.reports.inspect(move |shard, _| {
            shard.node().peers().recent_broker(NodeId(node), listener, u32::MAX)
        });
        let endpoint = broker.ok()??.endpoint;
        Some(Address { host: endpoint.host.to_string(), port: endpoint.port })
    }
}

/// As in Kafka, the listener is named by its own key, or else after the inter-broker protocol.
fn position(config: &BrokerConfig) -> Option<usize> {
    let given = |key: &str| config.given.get(key).map(|name| name.trim()).filter(|n| !n.is_empty());
    let name = given("inter.broker.listener.name").or(given("security.inter.broker.protocol"));
    let name = name.unwrap_or("PLAINTEXT");
    config.listeners.iter().position(|listener| listener.name.eq_ignore_ascii_case(name))
}
