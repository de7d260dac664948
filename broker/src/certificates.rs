//! The certificates of TLS listeners, reloaded while the broker runs.
//!
//! A thread polls the files every second, following symlinks, because Kubernetes swaps a link to
//! their directory. Open connections are not affected.

use crate::config::listeners::Listener;
use anyhow::{Context, Result};
use rustls::{ClientConfig, ServerConfig};
use sordini_client::tls::{self, PeerHosts, ServerSettings};
use sordini_core::config::listener::{own_key, tls_setting};
use sordini_core::seam::ListenerId;
use sordini_net::{ClientTls, ServerTls};
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The listener name of the peer port in configuration keys.
pub const PEERS: &str = "PEERS";
/// The listener name of the HTTP port in configuration keys.
pub const HTTP: &str = "HTTP";
/// How often the files are polled.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A warning is logged once when a certificate expires within this many days.
const WARNING_DAYS: i64 = 14;
/// Keys that name files.
const FILES: [&str; 2] = ["ssl.keystore.location", "ssl.truststore.location"];

/// How the peer port is secured.
#[derive(Clone)]
pub struct PeerTls {
    /// The listener whose keys apply where there are none for [`PEERS`].
    pub listener: String,
    /// The hosts of the other nodes; a peer's certificate must name one.
    pub hosts: PeerHosts,
}

/// The certificates of all TLS listeners.
#[derive(Default)]
pub struct Certificates(Vec<Certificate>);

struct Certificate {
    /// `None` for the HTTP port.
    id: Option<ListenerId>,
    listener: String,
    given: BTreeMap<String, String>,
    /// Only for the peer port.
    of_peers: Option<PeerTls>,
    tls: ServerTls,
    /// The settings for outgoing peer connections.
    peers: Option<ClientTls>,
    /// The settings for connecting to this listener of another node, once they are needed.
    client: Mutex<Option<Arc<ClientConfig>>>,
    /// Expiry, in seconds since the Unix epoch.
    until: AtomicI64,
}

/// Device, inode, size and modification time of each file.
type Fingerprint = Vec<Option<[i64; 5]>>;

impl Certificates {
    /// Loads the certificates of the listeners, with `peers` that of the peer port, and with
    /// `https` that of the HTTP port.
    pub(crate) fn read(
        given: &BTreeMap<String, String>,
        listeners: &[Listener],
        peers: Option<PeerTls>,
        https: bool,
    ) -> Result<Certificates> {
        let of_http = https.then(|| http_settings(given, listeners));
        let all = listeners.iter().zip(0..).filter(|(listener, _)| listener.protocol.tls);
        let all = all.map(|(listener, n)| (Some(ListenerId(n)), &*listener.name, None));
        let peers = peers.map(|peers| (Some(ListenerId::PEERS), PEERS, Some(peers)));
        let http = https.then_some((None, HTTP, None));
        let read = |(id, listener, of_peers): (Option<ListenerId>, &str, Option<PeerTls>)| {
            let given = of_http.as_ref().filter(|_| id.is_none()).unwrap_or(given);
            let place = || match &of_peers {
                Some(PeerTls { listener, .. }) => {
                    format!("the peer port uses mutual TLS, with the settings of {listener}")
                }
                None if id.is_none() => "--http-tls uses the broker's ssl.* settings".into(),
                None => format!("in the settings of the listener {listener}"),
            };
            let (ServerSettings { config, until }, peers) =
                load(given, listener, of_peers.as_ref()).with_context(place)?;
            Ok(Certificate {
                id,
                listener: listener.to_owned(),
                given: given.clone(),
                of_peers,
                tls: ServerTls::new(config),
                peers: peers.map(ClientTls::new),
                client: Mutex::default(),
                until: until.into(),
            })
        };
        all.chain(peers).chain(http).map(read).collect::<Result<_>>().map(Certificates)
    }

    /// The TLS settings for connecting to other nodes, if they use TLS.
    pub(crate) fn peers(&self) -> Option<ClientTls> {
        self.0.iter().find_map(|one| one.peers.clone())
    }

    /// The hosts that a peer's certificate may name.
    pub(crate) fn peer_hosts(&self) -> PeerHosts {
        let of_peers = self.0.iter().find_map(|one| one.of_peers.as_ref());
        of_peers.map(|peers| peers.hosts.clone()).unwrap_or_default()
    }

    /// The settings of each TLS listener.
    pub(crate) fn tls(&self) -> BTreeMap<ListenerId, ServerTls> {
        self.0.iter().filter_map(|one| Some((one.id?, one.tls.clone()))).collect()
    }

    /// Whether a listener uses TLS.
    pub(crate) fn has(&self, listener: ListenerId) -> bool {
        self.0.iter().any(|one| one.id == Some(listener))
    }

    /// The current settings of the HTTP port, if it uses TLS.
    pub fn http(&self) -> Option<Arc<ServerConfig>> {
        self.0.iter().find(|one| one.id.is_none()).map(|one| one.tls.now())
    }

    /// The settings for connecting to a listener of another node, from this node's truststore and
    /// keystore for it. `None` if the listener has no TLS.
    pub(crate) fn client(&self, listener: ListenerId) -> Result<Option<Arc<ClientConfig>>> {
        let Some(one) = self.0.iter().find(|one| one.id == Some(listener)) else { return Ok(None) };
        let mut client = one.client.lock().unwrap_or_else(PoisonError::into_inner);
        if client.is_none() {
            let keys = |key: &str| setting(&one.given, &one.listener, None, key);
            *client = Some(Arc::new(tls::client(&keys)?));
        }
        Ok(client.clone())
    }

    /// Whole days until each listener's certificate expires; negative once it has.
    pub fn days_left(&self) -> impl Iterator<Item = (&str, i64)> {
        self.0.iter().map(|one| (&*one.listener, one.days_left()))
    }

    /// Reloads changed files for as long as the certificates are in use.
    pub(crate) fn watch(self: &Arc<Certificates>) -> Result<()> {
        if self.0.is_empty() {
            return Ok(());
        }
        let all = Arc::downgrade(self);
        let mut known: Vec<(Fingerprint, Fingerprint)> =
            self.0.iter().map(|one| (one.fingerprint(), one.fingerprint())).collect();
        let mut is_reported = vec![false; self.0.len()];
        let work = move || {
            while let Some(all) = all.upgrade() {
                for ((one, known), is_reported) in
                    all.0.iter().zip(&mut known).zip(&mut is_reported)
                {
                    one.renew(known);
                    one.warn(is_reported);
                }
                drop(all);
                std::thread::sleep(POLL_INTERVAL);
            }
        };
        let thread = std::thread::Builder::new().name("certificates".into()).spawn(work);
        thread.context("cannot start a thread").map(drop)
    }
}

/// The keys of the HTTP port. Without a keystore of its own it uses the settings of the first TLS
/// listener. It asks for client certificates only if its own key says so.
fn http_settings(
    given: &BTreeMap<String, String>,
    listeners: &[Listener],
) -> BTreeMap<String, String> {
    const KEYSTORES: [&str; 2] = ["ssl.keystore.location", "ssl.keystore.certificate.chain"];
    let mut all = given.clone();
    all.entry(own_key(HTTP, "ssl.client.auth")).or_insert("none".into());
    let has_own = KEYSTORES.iter().any(|key| given.contains_key(&own_key(HTTP, key)));
    if let Some(first) = listeners.iter().find(|one| one.protocol.tls && !has_own) {
        let prefix = own_key(&first.name, "");
        for (key, value) in given {
            if let Some(key) = key.strip_prefix(&prefix) {
                all.entry(own_key(HTTP, key)).or_insert_with(|| value.clone());
            }
        }
    }
    all
}

/// The server settings of a listener, and for the peer port also the client settings.
fn load(
    given: &BTreeMap<String, String>,
    listener: &str,
    of_peers: Option<&PeerTls>,
) -> Result<(ServerSettings, Option<ClientConfig>)> {
    let keys = |key: &str| setting(given, listener, of_peers, key);
    match of_peers {
        None => Ok((tls::server(&keys)?, None)),
        Some(peers) => {
            tls::peer(&keys, &peers.hosts).map(|(served, client)| (served, Some(client)))
        }
    }
}

/// The value of a TLS key for a listener or the peer port.
fn setting<'a>(
    given: &'a BTreeMap<String, String>,
    listener: &str,
    of_peers: Option<&PeerTls>,
    key: &str,
) -> Option<&'a str> {
    let inherited = of_peers.map_or(listener, |peers| &peers.listener);
    let own = given.get(&own_key(listener, key)).map(String::as_str);
    own.or_else(|| tls_setting(given, inherited, key))
}

impl Certificate {
    fn days_left(&self) -> i64 {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        (self.until.load(Ordering::Relaxed) - now.as_secs() as i64).div_euclid(24 * 3600)
    }

    fn fingerprint(&self) -> Fingerprint {
        let fingerprint = |key| {
            let path = setting(&self.given, &self.listener, self.of_peers.as_ref(), key)?;
            let file = std::fs::metadata(path).ok()?;
            Some([
                file.dev() as i64,
                file.ino() as i64,
                file.size() as i64,
                file.mtime(),
                file.mtime_nsec(),
            ])
        };
        FILES.into_iter().map(fingerprint).collect()
    }

    /// Reloads the files if they have changed and were then stable for one poll.
    fn renew(&self, (used, last): &mut (Fingerprint, Fingerprint)) {
        let now = self.fingerprint();
        let is_stable = now == *last;
        *last = now;
        if !is_stable || last == used {
            return;
        }
        used.clone_from(last);
        let listener = &self.listener;
        match load(&self.given, listener, self.of_peers.as_ref()) {
            Ok((ServerSettings { config, until }, client)) => {
                self.tls.renew(config);
                *self.client.lock().unwrap_or_else(PoisonError::into_inner) = None;
                if let Some((peers, client)) = self.peers.as_ref().zip(client) {
                    peers.renew(client);
                }
                self.until.store(until, Ordering::Relaxed);
                let days = self.days_left();
                tracing::info!("{listener}: certificate reloaded; it expires in {days} days");
            }
            Err(error) => tracing::error!(
                "{listener}: cannot reload the certificate, keeping the previous one: {error:#}"
            ),
        }
    }

    fn warn(&self, is_reported: &mut bool) {
        let days = self.days_left();
        if days < WARNING_DAYS && !*is_reported {
            match days {
                ..0 => tracing::error!(
                    "{}: the certificate has expired; replace the keystore",
                    self.listener
                ),
                _ => tracing::warn!(
                    "{}: the certificate expires in {days} days; replace the keystore",
                    self.listener
                ),
            }
        }
        *is_reported = days < WARNING_DAYS;
    }
}
