//! The HTTP server of a broker: its options, and the thread that it runs on.
//!
//! | module | contents |
//! |---|---|
//! | [`connections`] | accepting, TLS, timeouts, and eviction of idle connections |
//! | [`routes`] | admission of requests, and the service for each path |
//! | [`body`] | reading and decompressing a request's body |
//! | [`access`] | who a request comes from |
//! | [`sign_in`] | the console's sessions, and single sign-on |
//! | [`probes`] | `/health`, `/ready` and `/metrics` |
//!
//! That thread never blocks. Services do blocking work in a [`Lane`](crate::lane::Lane) each.

mod access;
mod body;
mod connections;
mod probes;
mod routes;
mod sign_in;

use crate::caller::{Caller, Clients};
use crate::context::Context;
use crate::registry::worker::WORKERS_MAX;
use crate::rest::Proxy;
use access::Access;
use anyhow::{Context as _, Result, ensure};
use connections::Port;
use sign_in::SignIn;
use sordini_broker::Monitor;
use sordini_broker::config::OidcSettings;
use sordini_broker::process::raise_open_files_limit;
use sordini_client::Security;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// The server's threads yield to the event loop.
const NICENESS: i32 = 5;
/// The listen backlog.
const BACKLOG: u32 = 4096;
/// The fewest and the most connections; without the REST proxy, nothing waits for long.
const CONNECTIONS_MIN: usize = 64;
const CONNECTIONS_MAX: usize = 8192;
const CONNECTIONS_WITHOUT_REST_MAX: usize = 512;
/// The file descriptors of a Kafka client of three nodes, and of a schema worker.
const CLIENT_DESCRIPTORS: usize = 4;
const WORKER_DESCRIPTORS: usize = 4;
/// How often idle Kafka clients and expired logins are dropped.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);
/// How long [`Serving::close_consumers`] waits.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Options of an [`HttpServer`].
#[derive(Clone, Default)]
pub struct HttpConfig {
    /// The token that grants everything, regardless of ACLs.
    pub token: Option<String>,
    /// The token that grants `/metrics` and nothing else.
    pub metrics_token: Option<String>,
    /// Whether the broker has users who can log in (`Bound::has_users`). Without them, an address
    /// other than loopback needs a token.
    pub has_users: bool,
    /// Whether the console may show records.
    pub messages: bool,
    /// Whether the console may create topics, produce and reset offsets.
    pub writes: bool,
    /// Whether the REST proxy is enabled.
    pub rest: bool,
}

impl HttpConfig {
    /// The console with records and writes, the registry and the REST proxy.
    pub fn everything(token: Option<String>) -> HttpConfig {
        HttpConfig { token, messages: true, writes: true, rest: true, ..Default::default() }
    }

    /// Fails if a server on `address` would refuse these options. `is_secured` says whether its
    /// broker has an authorizer, or authenticates on all listeners.
    pub fn check(&self, address: SocketAddr, is_secured: bool) -> Result<()> {
        let [token, metrics_token] = [&self.token, &self.metrics_token]
            .map(|token| token.as_deref().filter(|token| !token.is_empty()));
        ensure!(
            token.is_none() || token != metrics_token,
            "--http-metrics-token must differ from --http-token, which can change everything"
        );
        if self.has_users {
            return Ok(());
        }
        let harm = match self.rest || self.writes {
            true => "read and write all records",
            false if self.messages => "read all records and change schemas",
            false => "see all topics and groups and change schemas",
        };
        let remedy = "set http.token or --http-token TEXT";
        crate::auth::check(address, token.or(metrics_token), harm, remedy)?;
        require_login(self, is_secured && token.is_none())
    }
}

/// An HTTP server that is bound, and not serving yet.
pub struct HttpServer {
    listener: TcpListener,
    address: SocketAddr,
    config: HttpConfig,
    allows_admin: bool,
    oidc: Option<OidcSettings>,
    client_file: Option<PathBuf>,
    connections_max: usize,
}

/// Keeps an [`HttpServer`] serving. Dropping it closes the port.
#[must_use = "the server stops when this is dropped"]
pub struct Serving {
    url: String,
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
    closings: mpsc::UnboundedSender<Box<dyn Send>>,
}

impl HttpServer {
    /// Binds the port.
    pub fn bind(address: SocketAddr, mut config: HttpConfig) -> Result<HttpServer> {
        config.token = config.token.filter(|token| !token.is_empty());
        config.metrics_token = config.metrics_token.filter(|token| !token.is_empty());
        config.check(address, false)?;
        let (listener, address) = sordini_broker::listen(address, BACKLOG)
            .with_context(|| format!("cannot listen on {address} for --http"))?;
        let connections_max = connections_max(raise_open_files_limit(), config.rest);
        Ok(HttpServer {
            address,
            listener,
            config,
            allows_admin: false,
            oidc: None,
            client_file: None,
            connections_max,
        })
    }

    /// Lets the console also configure and delete, and edit ACLs, users, quotas and schemas. This
    /// implies [`HttpConfig::writes`].
    #[must_use]
    pub fn allow_admin(mut self) -> HttpServer {
        (self.allows_admin, self.config.writes) = (true, true);
        self
    }

    /// Lets users sign in to the console through an OpenID provider.
    #[must_use]
    pub fn with_oidc(mut self, settings: OidcSettings) -> HttpServer {
        self.oidc = Some(settings);
        self
    }

    /// Names the file from which the `security` of [`HttpServer::serve`] was read, so that renewed
    /// credentials take effect.
    #[must_use]
    pub fn with_client_file(mut self, path: PathBuf) -> HttpServer {
        self.client_file = Some(path);
        self
    }

    /// The bound address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The file descriptors that the server may use. Pass them to `Bound::open_reserving`.
    pub fn descriptors(&self) -> u64 {
        let workers = WORKER_DESCRIPTORS * WORKERS_MAX;
        (self.connections_max + CLIENT_DESCRIPTORS * self.clients_max() + workers) as u64
    }

    /// A REST consumer has a Kafka client of its own while it joins its group.
    fn clients_max(&self) -> usize {
        self.connections_max / if self.config.rest { 2 } else { 8 } + CONNECTIONS_MIN / 2
    }

    /// Serves a broker on background threads, over TLS if the broker has a certificate for it.
    /// The registry, and callers who are not users, connect to other nodes with `security`.
    pub fn serve(self, monitor: Monitor, security: Security) -> Result<Serving> {
        let clients = Arc::new(Clients::new(&monitor, security, self.clients_max()));
        let HttpServer { listener, address, config, allows_admin, oidc, connections_max, .. } =
            self;
        if let Some(path) = self.client_file.filter(|path| path.is_file())
            && !clients.security().is_plaintext()
        {
            clients.follow(path)?;
        }
        let has_login = config.token.is_some() || monitor.users.exist();
        require_login(&config, monitor.is_secured && !has_login)?;
        let is_tls = monitor.certificates.http().is_some();
        if !is_tls && !address.ip().is_loopback() {
            tracing::warn!(
                "--http {address} sends credentials and data in clear text; add --http-tls, or \
                 put a TLS proxy in front of it"
            );
        }
        let port = Port::new(connections_max, monitor.certificates.clone());
        let access = Arc::new(Access::new(&config, address, &monitor, clients.clone()));
        let sign_in = Arc::new(SignIn::new(access.clone(), oidc, &monitor)?);
        let (closings, to_close) = mpsc::unbounded_channel();
        let hook = closings.clone();
        monitor.before_shutdown(move |delay| drop(hook.send(delay)));
        let context = Context::new(&config, monitor, Caller::operator(&clients), connections_max);
        let context = Context { admin: allows_admin, ..context };
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .thread_name("http-worker")
            .build()?;
        let listener = {
            let _runtime = runtime.enter();
            tokio::net::TcpListener::from_std(listener)?
        };
        let (stop, stopped) = oneshot::channel();
        let work = move || {
            crate::os::nice_thread(NICENESS);
            runtime.block_on(async {
                let (router, proxy) = routes::router(context, access, sign_in.clone());
                tokio::spawn(close_consumers(proxy, to_close));
                tokio::select! {
                    () = port.accept(listener, router) => {}
                    () = sweep(&sign_in, &clients) => {}
                    _ = stopped => {}
                }
            });
            // Handlers that wait for a stopped broker must not delay the exit.
            runtime.shutdown_background();
        };
        let thread = std::thread::Builder::new().name("http".into()).spawn(work);
        let url = format!("{}://{address}/", if is_tls { "https" } else { "http" });
        let running = Some((stop, thread.context("cannot start a thread")?));
        Ok(Serving { url, running, closings })
    }
}

impl Serving {
    /// The URL of the console.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Deletes the REST consumers, which commit if auto-commit is on, and refuses new ones. The
    /// broker's shutdown does this too; call it first if the other nodes stop at the same time.
    pub fn close_consumers(&self) {
        let (pending, done) = std::sync::mpsc::channel::<()>();
        drop(self.closings.send(Box::new(pending)));
        let _ = done.recv_timeout(CLOSE_TIMEOUT); // it ends when `pending` is dropped
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            let _ = thread.join(); // a panic was logged already
        }
    }
}

/// An eighth of the open-file limit beyond the usual minimum of 1,024.
fn connections_max(open_files_max: u64, rest: bool) -> usize {
    let spare = open_files_max.saturating_sub(1024) as usize;
    let max = if rest { CONNECTIONS_MAX } else { CONNECTIONS_WITHOUT_REST_MAX };
    (CONNECTIONS_MIN + spare / 8).min(max)
}

/// Refuses options that nobody could use without bypassing the broker's security.
fn require_login(config: &HttpConfig, lacks_login: bool) -> Result<()> {
    if !lacks_login {
        return Ok(());
    }
    for (is_set, harm) in [
        (
            config.rest,
            "--http-rest would let every user of this machine read and write all records",
        ),
        (config.messages, "--http-messages would show all records to every user of this machine"),
        (
            config.writes,
            "--http-writes or --http-admin would let every user of this machine make changes",
        ),
    ] {
        ensure!(
            !is_set,
            "this broker authenticates or authorizes its clients, and {harm}; set \
             http.token, SORDINI_HTTP_TOKEN or --http-token, or add a SASL listener"
        );
    }
    Ok(())
}

/// Each request is a guard, which is dropped when the consumers are closed.
async fn close_consumers(
    proxy: Option<Arc<Proxy>>,
    mut requests: mpsc::UnboundedReceiver<Box<dyn Send>>,
) {
    while let Some(_guard) = requests.recv().await {
        if let Some(proxy) = &proxy {
            proxy.close_consumers().await;
        }
    }
}

async fn sweep(sign_in: &SignIn, clients: &Clients) {
    loop {
        tokio::time::sleep(SWEEP_INTERVAL).await;
        sign_in.sweep();
        clients.sweep();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_follow_the_open_file_limit() {
        let limits = [256, 1024, 20_000, u64::MAX];
        assert_eq!(limits.map(|limit| connections_max(limit, true)), [64, 64, 2436, 8192]);
        assert_eq!(connections_max(u64::MAX, false), 512);
    }
}
