//! Certificates from OpenSSL, and TLS handshakes in memory between the product's configurations.

use crate::configured::bash;
use crate::shell::{scratch, text};
use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection};
use sordini_client::error_chain;
use sordini_client::tls::{self, CertificateProblem, Keys};
use std::io;
use std::path::Path;
use std::sync::Arc;

/// Each function writes NAME.key, NAME.crt, and both as NAME.pem. KEY and SIGN hold options.
const FUNCTIONS: &str = r#"
P256='ec -pkeyopt ec_paramgen_curve:P-256'
P384='ec -pkeyopt ec_paramgen_curve:P-384'
P521='ec -pkeyopt ec_paramgen_curve:P-521'
CA=basicConstraints=critical,CA:TRUE LEAF=basicConstraints=CA:FALSE
HOST=subjectAltName=DNS:kafka
issue() {   # NAME COMMON_NAME ISSUER EXTENSION...; without extensions it is of version 1
    local name=$1 sign="-CA $3.crt -CAkey $3.key"
    [ $1 != $3 ] || sign="-key $1.key"
    openssl req -new -newkey ${KEY:-$P256} -nodes -subj "/CN=$2" -keyout $1.key -out $1.csr
    shift 3
    if [ $# = 0 ]; then
        openssl req -x509 -x509v1 -config /dev/null -in $name.csr $sign -days 30 -out $name.crt ||
            openssl x509 -req -in $name.csr $sign -days 30 -out $name.crt
        openssl x509 -in $name.crt -noout -text | grep 'Version: 1'
    else
        openssl x509 -req -in $name.csr $sign ${SIGN:-} -days 30 -out $name.crt \
            -extfile <(printf '%s\n' "$@")
    fi
    cat $name.key $name.crt > $name.pem
}
issue ca ca ca $CA
issue good kafka ca $HOST
"#;

/// A directory with a CA `ca`, and its certificate `good` for the host `kafka`.
pub struct Lab(tempfile::TempDir);

impl Lab {
    pub fn new(script: &str) -> Lab {
        let dir = scratch();
        let done = bash(dir.path(), &format!("{FUNCTIONS}{script}"));
        assert!(done.status.success(), "{}", text(&done.stderr));
        Lab(dir)
    }

    pub fn dir(&self) -> &Path {
        self.0.path()
    }

    /// Builds something from `ssl.*` keys, given without that prefix and separated by spaces.
    pub fn with<T>(
        &self,
        keys: &str,
        build: impl Fn(&Keys<'_>) -> anyhow::Result<T>,
    ) -> Result<T, String> {
        let pair = |word: &str| {
            let (key, value) = word.split_once('=').unwrap();
            let is_path = key.ends_with("location");
            let value = if is_path {
                crate::certificates::path(self.dir(), value)
            } else {
                value.to_owned()
            };
            (format!("ssl.{key}"), value)
        };
        let pairs: Vec<_> = keys.split_whitespace().map(pair).collect();
        let value = |key: &str| pairs.iter().rfind(|pair| pair.0 == key).map(|pair| &*pair.1);
        build(&value).map_err(|error| error_chain(&error))
    }

    pub fn server(&self, keys: &str) -> ServerConfig {
        self.with(keys, tls::server).unwrap().config
    }

    pub fn client(&self, keys: &str) -> ClientConfig {
        self.with(keys, tls::client).unwrap()
    }

    /// A server and a client, of which `end` presents NAME.pem and the other trusts TRUSTED.crt.
    pub fn ends(
        &self,
        end: End,
        name: &str,
        trusted: &str,
        more: &str,
    ) -> (ServerConfig, ClientConfig) {
        let presents = format!("keystore.location={name}.pem truststore.location=ca.crt {more}");
        let checks = format!("keystore.location=good.pem truststore.location={trusted}.crt {more}");
        match end {
            End::Server => (self.server(&presents), self.client(&checks)),
            End::Client => {
                (self.server(&(checks + " client.auth=required")), self.client(&presents))
            }
        }
    }

    /// Asserts the outcome at both ends and in both versions of TLS: no error, or these words.
    #[track_caller]
    pub fn expect(&self, name: &str, trusted: &str, words: &str) {
        for end in [End::Server, End::Client] {
            for version in VERSIONS {
                let outcome = handshake(self.ends(end, name, trusted, version), "kafka");
                assert_outcome(outcome, words, &format!("{end:?} {name}, {trusted}, {version}"));
            }
        }
    }
}

pub const VERSIONS: [&str; 2] = ["enabled.protocols=TLSv1.2", "enabled.protocols=TLSv1.3"];

#[derive(Clone, Copy, Debug)]
pub enum End {
    Server,
    Client,
}

/// Success if `words` is empty, and otherwise an error that has them and no raw enum.
#[track_caller]
pub fn assert_outcome(outcome: Result<(), String>, words: &str, case: &str) {
    match outcome {
        Ok(()) => assert!(words.is_empty(), "{case}: accepted"),
        Err(said) => {
            assert!(!words.is_empty() && said.contains(words), "{case}: {said}");
            assert!(!said.contains("Other") && !said.contains("Context"), "{case}: {said}");
        }
    }
}

/// The first error of either end.
pub fn handshake((server, client): (ServerConfig, ClientConfig), host: &str) -> Result<(), String> {
    let client = ClientConnection::new(Arc::new(client), host.to_owned().try_into().unwrap());
    let server = ServerConnection::new(Arc::new(server));
    let mut ends = [Connection::from(client.unwrap()), server.unwrap().into()];
    while ends.iter().any(|end| end.is_handshaking()) {
        let mut bytes = Vec::new();
        while ends[0].wants_write() {
            ends[0].write_tls(&mut bytes).unwrap();
        }
        assert!(!bytes.is_empty(), "the handshake is stuck");
        let mut bytes = &bytes[..];
        while !bytes.is_empty() {
            ends[1].read_tls(&mut bytes).unwrap();
            ends[1].process_new_packets().map_err(|error| {
                let error = io::Error::other(error);
                CertificateProblem::of(&error).map_or(error.to_string(), |why| why.to_string())
            })?;
        }
        ends.swap(0, 1);
    }
    Ok(())
}
