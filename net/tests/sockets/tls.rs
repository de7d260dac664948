//! TLS, inline and on network threads.

use crate::world::{Broker, Mode, frame, pattern};
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, StreamOwned};
use sordini_core::seam::ListenerId;
use sordini_net::{Options, ServerTls};
use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::thread;

type Client = StreamOwned<ClientConnection, TcpStream>;

/// A self-signed certificate that notes the threads on which it is presented.
#[derive(Debug)]
struct Identity {
    key: Arc<CertifiedKey>,
    threads: Mutex<BTreeSet<String>>,
}

impl ResolvesServerCert for Identity {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.threads.lock().unwrap().extend(thread::current().name().map(str::to_owned));
        Some(self.key.clone())
    }
}

impl Identity {
    fn new() -> Arc<Identity> {
        let arguments = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - \
            -subj /CN=localhost -addext subjectAltName=DNS:localhost \
            -addext basicConstraints=CA:FALSE";
        let pem = Command::new("openssl").args(arguments.split(' ')).output().unwrap().stdout;
        let key = any_supported_type(&PrivateKeyDer::from_pem_slice(&pem).unwrap()).unwrap();
        let chain = vec![CertificateDer::from_pem_slice(&pem).unwrap()];
        Arc::new(Identity {
            key: Arc::new(CertifiedKey::new(chain, key)),
            threads: Mutex::default(),
        })
    }

    fn server(self: &Arc<Self>) -> ServerConfig {
        let config = ServerConfig::builder_with_provider(provider());
        let config = config.with_safe_default_protocol_versions().unwrap();
        config.with_no_client_auth().with_cert_resolver(self.clone())
    }

    /// A client that trusts only this certificate.
    fn connect(&self, broker: &Broker) -> Client {
        let mut roots = RootCertStore::empty();
        roots.add(self.key.cert[0].clone()).unwrap();
        let config = ClientConfig::builder_with_provider(provider());
        let config = config.with_safe_default_protocol_versions().unwrap();
        let config = config.with_root_certificates(roots).with_no_client_auth();
        let session = ClientConnection::new(config.into(), "localhost".try_into().unwrap());
        StreamOwned::new(session.unwrap(), broker.connect())
    }
}

#[allow(deprecated)] // ring lacks post-quantum key exchange, as on the listeners
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

fn echo(client: &mut Client, payload: &[u8]) -> io::Result<()> {
    let sent = frame(payload);
    client.write_all(&sent)?;
    let mut got = vec![0; sent.len()];
    client.read_exact(&mut got)?;
    assert!(got == sent, "other bytes came back");
    Ok(())
}

fn start(identity: &Arc<Identity>, network_threads: usize) -> (Broker, ServerTls) {
    let tls = ServerTls::new(identity.server());
    let listeners = [(ListenerId(0), tls.clone())].into();
    (Broker::start(Options { tls: listeners, network_threads, ..Mode::Threaded.options() }), tls)
}

#[test]
fn handshakes_run_on_all_network_threads_and_records_come_back_whole() {
    let identity = Identity::new();
    let (broker, _) = start(&identity, 3);
    thread::scope(|scope| {
        for seed in 0..6 {
            let mut client = identity.connect(&broker);
            scope.spawn(move || {
                for len in [0, 100, 16_380, 16_381, 70_000, 1 << 20, 5, 900_000] {
                    echo(&mut client, &pattern(len, seed)).unwrap();
                }
            });
        }
    });
    let threads = Vec::from_iter(identity.threads.lock().unwrap().clone());
    assert_eq!(threads, ["network-0", "network-1", "network-2"]);
}

#[test]
fn a_renewed_certificate_reaches_every_thread_and_open_connections_stay() {
    let (old, new) = (Identity::new(), Identity::new());
    for network_threads in [0, 3] {
        let (broker, tls) = start(&old, network_threads);
        let mut open = old.connect(&broker);
        echo(&mut open, b"before").unwrap();
        tls.renew(new.server());
        for _ in 0..3 {
            echo(&mut new.connect(&broker), b"new").unwrap();
        }
        assert!(echo(&mut old.connect(&broker), b"old").is_err());
        echo(&mut open, b"after").unwrap();
        assert_eq!(broker.seen.lock().unwrap().opened, 4, "a failed handshake opens nothing");
    }
}
