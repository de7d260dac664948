//! The certificates of TLS listeners, reloaded while the broker runs.
//! Open connections are not affected.

use crate::config::listeners::Listener;
use crate::config::renewable::{Group, Renewable};
use crate::reload::Reloader;
use anyhow::{Context, Result, ensure};
use rustls::{ClientConfig, ServerConfig};
use sordini_client::tls::{self, PeerHosts, ServerSettings};
use sordini_core::config::listener::{own_key, tls_setting};
use sordini_core::seam::ListenerId;
use sordini_net::{ClientTls, ServerTls};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

/// The listener name of the peer port in configuration keys.
pub const PEERS: &str = "PEERS";
/// The listener name of the HTTP port in configuration keys.
pub const HTTP: &str = "HTTP";
/// A warning is logged once when a certificate expires within this many days.
const WARNING_DAYS: i64 = 14;
const KEYSTORE: &str = "ssl.keystore.location";
const CHAIN: &str = "ssl.keystore.certificate.chain";
const CHAIN_FILE: &str = "ssl.keystore.certificate.location";
const KEY: &str = "ssl.keystore.key";
const KEY_FILE: &str = "ssl.keystore.key.location";
/// The alternative keys for a listener's certificate.
pub const KEYSTORES: [&str; 3] = [KEYSTORE, CHAIN, CHAIN_FILE];
/// Keys that name files.
const FILES: [&str; 4] = [KEYSTORE, CHAIN_FILE, KEY_FILE, "ssl.truststore.location"];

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
    /// The keys of the last successful load.
    given: Mutex<BTreeMap<String, String>>,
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
            let given = with_pem_files(given, listener, of_peers.as_ref()).with_context(place)?;
            let (ServerSettings { config, until }, peers) =
                load(&given, listener, of_peers.as_ref()).with_context(place)?;
            Ok(Certificate {
                id,
                listener: listener.to_owned(),
                given: Mutex::new(given),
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
            let given = one.given.lock().unwrap_or_else(PoisonError::into_inner).clone();
            let keys = |key: &str| setting(&given, &one.listener, None, key);
            *client = Some(Arc::new(tls::client(&keys)?));
        }
        Ok(client.clone())
    }

    /// Whole days until each listener's certificate expires; negative once it has.
    pub fn days_left(&self) -> impl Iterator<Item = (&str, i64)> {
        self.0.iter().map(|one| (&*one.listener, one.days_left()))
    }

    /// Reloads each certificate when its files change, and warns before it expires.
    pub(crate) fn watch(
        self: &Arc<Certificates>,
        source: &Arc<Renewable>,
        listeners: &[Listener],
        reloader: &Arc<Reloader>,
    ) -> Result<()> {
        for (n, one) in self.0.iter().enumerate() {
            let (from, listeners, is_http) = (source.clone(), listeners.to_vec(), one.id.is_none());
            let read = move || {
                let given = from.read(Group::Tls)?;
                anyhow::Ok(if is_http { http_settings(&given, &listeners) } else { given })
            };
            let (all, source, current) = (self.clone(), source.clone(), read.clone());
            let files = move || {
                let mut files = source.files(Group::Tls);
                if !files.iter().any(|path| crate::reload::is_stream(path)) {
                    files.extend(all.0[n].files(&current().unwrap_or_default()));
                }
                files
            };
            let (all, name) = (self.clone(), format!("the certificate of {}", one.listener));
            reloader.watch(&name, files, move || all.0[n].renew(&read()?))?;
            let (all, mut is_reported) = (self.clone(), false);
            one.warn(&mut is_reported);
            reloader.repeat(move || all.0[n].warn(&mut is_reported))?;
        }
        Ok(())
    }
}

/// Replaces a listener's separate PEM files by their text. They and the other forms of a keystore
/// exclude each other, so the form with the most specific prefix counts.
fn with_pem_files(
    given: &BTreeMap<String, String>,
    listener: &str,
    of_peers: Option<&PeerTls>,
) -> Result<BTreeMap<String, String>> {
    let inherited = of_peers.map_or(listener, |peers| &peers.listener);
    let value = |key: &str| setting(given, listener, of_peers, key).filter(|it| !it.is_empty());
    let specificity = |key: &str| {
        value(key).map(|_| [listener, inherited].map(|of| given.contains_key(&own_key(of, key))))
    };
    let files = specificity(CHAIN_FILE).max(specificity(KEY_FILE));
    let others = specificity(KEYSTORE).max(specificity(CHAIN));
    let mut all = given.clone();
    if files.is_none() || files < others {
        return Ok(all);
    }
    ensure!(
        files > others,
        "{CHAIN_FILE} and {KEY_FILE} replace {KEYSTORE} and {CHAIN}; set one kind"
    );
    all.insert(own_key(listener, KEYSTORE), String::new());
    for (key, of_file) in [(CHAIN, CHAIN_FILE), (KEY, KEY_FILE)] {
        let path =
            value(of_file).with_context(|| format!("set both {CHAIN_FILE} and {KEY_FILE}"))?;
        let text = sordini_client::text::read(Path::new(path)).context(of_file)?;
        ensure!(text.contains("-----END "), "{of_file}: {path} is not a complete PEM file");
        all.insert(own_key(listener, key), text);
    }
    Ok(all)
}

/// The keys of the HTTP port. Without a keystore of its own it uses the settings of the first TLS
/// listener. It asks for client certificates only if its own key says so.
fn http_settings(
    given: &BTreeMap<String, String>,
    listeners: &[Listener],
) -> BTreeMap<String, String> {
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

/// Whole days until a time in seconds since the Unix epoch.
fn days_until(time: i64) -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    (time - now.as_secs() as i64).div_euclid(24 * 3600)
}

impl Certificate {
    fn days_left(&self) -> i64 {
        days_until(self.until.load(Ordering::Relaxed))
    }

    fn files(&self, given: &BTreeMap<String, String>) -> Vec<PathBuf> {
        let path = |key| setting(given, &self.listener, self.of_peers.as_ref(), key);
        FILES.into_iter().filter_map(path).map(PathBuf::from).collect()
    }

    fn renew(&self, given: &BTreeMap<String, String>) -> Result<()> {
        let (listener, of_peers) = (&self.listener, self.of_peers.as_ref());
        let given = with_pem_files(given, listener, of_peers)?;
        let (ServerSettings { config, until }, client) = load(&given, listener, of_peers)?;
        let days = days_until(until);
        ensure!(days >= 0 || self.days_left() < 0, "the new certificate has expired");
        // No refusal, since the peers' truststores may differ from this node's.
        if of_peers.is_some()
            && let Err(why) = tls::verify_own(&|key: &str| setting(&given, listener, of_peers, key))
        {
            tracing::warn!(
                "{listener}: peers with this node's truststore will reject it at the next \
                 reconnect: {why:#}. Have every node trust the new one, or restore the old one"
            );
        }
        self.tls.renew(config);
        *self.given.lock().unwrap_or_else(PoisonError::into_inner) = given;
        *self.client.lock().unwrap_or_else(PoisonError::into_inner) = None;
        if let Some((peers, client)) = self.peers.as_ref().zip(client) {
            peers.renew(client);
        }
        self.until.store(until, Ordering::Relaxed);
        tracing::info!("{listener}: certificate reloaded; it expires in {days} days");
        Ok(())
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
