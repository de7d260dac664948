//! Certificates of listeners, which are renewed while the broker runs.
//!
//! Every second a thread looks whether the files are others than before, behind all links:
//! Kubernetes swaps a link to their folder. Connections that are open go on as they are.

use super::listeners::Listener;
use anyhow::{Context, Result};
use rustls::ClientConfig;
use sordini_client::tls::{self, ServerSettings};
use sordini_core::config::listener::{own_key, tls_setting};
use sordini_core::seam::ListenerId;
use sordini_net::{ClientTls, ServerTls};
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// What the listener for other nodes is called in keys.
pub const PEERS: &str = "PEERS";
/// Time between two looks at the files.
const LOOK: Duration = Duration::from_secs(1);
/// The log says once that a certificate ends, when it has so many days left.
const SOON_DAYS: i64 = 14;
/// Keys that name files.
const FILES: [&str; 2] = ["ssl.keystore.location", "ssl.truststore.location"];

/// How the peer port is secured.
#[derive(Clone)]
pub struct PeerTls {
    /// The listener whose keys apply where there are none for [`PEERS`].
    pub listener: String,
    /// The hosts of the other nodes, for one of which a certificate must be.
    pub hosts: Vec<String>,
}

/// Those of all listeners that speak TLS.
#[derive(Default)]
pub struct Certificates(Vec<Certificate>);

struct Certificate {
    id: ListenerId,
    listener: String,
    given: BTreeMap<String, String>,
    /// Only for the peer port.
    of_peers: Option<PeerTls>,
    tls: ServerTls,
    /// How they are spoken to.
    peers: Option<ClientTls>,
    /// When it ends, in seconds since 1970.
    until: AtomicI64,
}

/// What tells one state of files from another: where each is, how long, and from when.
type Look = Vec<Option<[i64; 5]>>;

impl Certificates {
    /// Reads them. With `peers`, also that by which other nodes of the cluster know this one.
    pub fn read(
        given: &BTreeMap<String, String>,
        listeners: &[Listener],
        peers: Option<PeerTls>,
    ) -> Result<Certificates> {
        let all = listeners.iter().zip(0..).filter(|(listener, _)| listener.protocol.tls);
        let all = all.map(|(listener, n)| (ListenerId(n), &*listener.name, None));
        let peers = peers.map(|peers| (ListenerId::PEERS, PEERS, Some(peers)));
        let read = |(id, listener, of_peers): (ListenerId, &str, Option<PeerTls>)| {
            let place = || match &of_peers {
                Some(PeerTls { listener, .. }) => {
                    format!("the peer port uses mutual TLS, with the settings of {listener}")
                }
                None => format!("in the settings of the listener {listener}"),
            };
            let (ServerSettings { config, until }, peers) =
                spoken(given, listener, of_peers.as_ref()).with_context(place)?;
            Ok(Certificate {
                id,
                listener: listener.to_owned(),
                given: given.clone(),
                of_peers,
                tls: ServerTls::new(config),
                peers: peers.map(ClientTls::new),
                until: until.into(),
            })
        };
        all.chain(peers).map(read).collect::<Result<_>>().map(Certificates)
    }

    /// How other nodes are spoken to, if that is encrypted.
    pub fn peers(&self) -> Option<ClientTls> {
        self.0.iter().find_map(|one| one.peers.clone())
    }

    /// How each listener speaks TLS that does.
    pub fn tls(&self) -> BTreeMap<ListenerId, ServerTls> {
        self.0.iter().map(|one| (one.id, one.tls.clone())).collect()
    }

    /// How many whole days are left of each, by listener; fewer than none if it has ended.
    pub fn days_left(&self) -> impl Iterator<Item = (&str, i64)> {
        self.0.iter().map(|one| (&*one.listener, one.days_left()))
    }

    /// Looks after them from now on.
    pub fn watch(self: &Arc<Certificates>) -> Result<()> {
        if self.0.is_empty() {
            return Ok(());
        }
        let all = self.clone();
        let mut known: Vec<(Look, Look)> =
            self.0.iter().map(|one| (one.look(), one.look())).collect();
        let mut is_told = vec![false; all.0.len()];
        let work = move || {
            loop {
                for ((one, known), is_told) in all.0.iter().zip(&mut known).zip(&mut is_told) {
                    one.renew(known);
                    one.warn(is_told);
                }
                std::thread::sleep(LOOK);
            }
        };
        let thread = std::thread::Builder::new().name("certificates".into()).spawn(work);
        thread.context("cannot begin a thread").map(drop)
    }
}

/// How a listener speaks TLS, and whoever connects to those of other nodes.
fn spoken(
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

    fn look(&self) -> Look {
        let look = |key| {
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
        FILES.into_iter().map(look).collect()
    }

    /// Takes the files if they are others than those in use, and nobody is writing them any more:
    /// they look as they did last time.
    fn renew(&self, (used, last): &mut (Look, Look)) {
        let now = self.look();
        let rests = now == *last;
        *last = now;
        if !rests || last == used {
            return;
        }
        used.clone_from(last);
        let listener = &self.listener;
        match spoken(&self.given, listener, self.of_peers.as_ref()) {
            Ok((ServerSettings { config, until }, client)) => {
                self.tls.renew(config);
                if let Some((peers, client)) = self.peers.as_ref().zip(client) {
                    peers.renew(client);
                }
                self.until.store(until, Ordering::Relaxed);
                let days = self.days_left();
                tracing::info!("{listener}: the certificate is renewed, for {days} days");
            }
            Err(error) => tracing::error!(
                "{listener}: the certificate was not renewed, and the one before stays: {error:#}"
            ),
        }
    }

    fn warn(&self, is_told: &mut bool) {
        let days = self.days_left();
        if days < SOON_DAYS && !*is_told {
            match days {
                ..0 => tracing::error!("{}: the certificate has ended", self.listener),
                _ => tracing::warn!("{}: the certificate ends in {days} days", self.listener),
            }
        }
        *is_told = days < SOON_DAYS;
    }
}
