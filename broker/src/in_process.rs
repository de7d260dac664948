//! Connections from inside the process, which bypass the listeners and TLS.

use crate::inter_broker::InterBroker;
use crate::server::Setup;
use sordini_client::connection::Connector;
use sordini_client::{Address, Connection, Security};
use sordini_core::seam::ListenerId;
use sordini_net::LoopWaker;
use std::io;
use std::net::{IpAddr, Ipv4Addr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

/// Connects to a node of a test broker, or to any that is running, as if through a listener and
/// from a host.
pub(crate) type Router =
    Arc<dyn Fn(Option<i32>, ListenerId, IpAddr) -> io::Result<TcpStream> + Send + Sync>;

/// Opens in-process connections to a broker; to every node, if it is a test broker.
#[derive(Clone)]
pub(crate) struct InProcess {
    waker: LoopWaker,
    router: Option<Router>,
    /// The node that the router is asked for.
    node: Option<i32>,
    listener: ListenerId,
    host: IpAddr,
    login: Option<Security>,
    /// The way to other nodes, with the login for it if that is not the client's own.
    inter_broker: Option<(InterBroker, Option<Security>)>,
}

impl InProcess {
    /// Connections without authentication, to which no ACL applies.
    pub fn new(setup: &Setup) -> InProcess {
        InProcess {
            waker: setup.waker.clone(),
            router: setup.router.clone(),
            node: None,
            listener: ListenerId::OWN,
            host: Ipv4Addr::LOCALHOST.into(),
            login: None,
            inter_broker: None,
        }
    }

    /// Makes the connections appear to come through `listener` from `host`.
    pub fn via(self, listener: ListenerId, host: IpAddr) -> InProcess {
        InProcess { listener, host, ..self }
    }

    /// Makes the connections authenticate.
    pub fn with_login(self, login: Security) -> InProcess {
        InProcess { login: Some(login), ..self }
    }

    /// Makes clients prefer the inter-broker listener of other nodes, with `login` if it is given.
    pub fn with_inter_broker(self, listener: InterBroker, login: Option<Security>) -> InProcess {
        InProcess { inter_broker: Some((listener, login)), ..self }
    }
}

impl Connector for InProcess {
    fn connect(&self) -> io::Result<TcpStream> {
        match &self.router {
            Some(router) => router(self.node, self.listener, self.host),
            None => self.waker.visit_as(self.listener, self.host),
        }
    }

    fn login(&self) -> Option<&Security> {
        self.login.as_ref()
    }

    fn of_node(&self, node: i32) -> Option<Box<dyn Connector>> {
        self.router.as_ref()?;
        Some(Box::new(InProcess { node: Some(node), ..self.clone() }))
    }

    fn open_remote(
        &self,
        node: i32,
        address: &Address,
        security: &Security,
        wait: Duration,
    ) -> anyhow::Result<Connection> {
        match &self.inter_broker {
            Some((listener, login)) => {
                listener.open(node, login.as_ref().unwrap_or(security), (address, security), wait)
            }
            None => Connection::open(address, security, wait),
        }
    }
}
