//! Checks that pods with a new certificate, or new pods, will be accepted as peers.
//!
//! It uses the image's `openssl`, since a node judges a certificate only in a handshake with a peer
//! that already has it.

use super::JobArgs;
use super::api::POLL;
use super::objects::{Object, Pod, StatefulSet};
use crate::output::warn;
use anyhow::{Context, Result, bail};
use std::path::Path;
use std::process::{Command, Stdio};

const DIRECTORY: &str = "/etc/sordini/tls";
/// With these keys, the peer port may follow other rules than the chart's.
const OVERRIDES: [&str; 3] =
    ["ssl.endpoint.identification", "listener.name.peers.", "listener.name.controller."];

pub fn check(args: &JobArgs, wanted: &StatefulSet, pods: &[Pod]) -> Result<()> {
    let (Some(config), Some(secret)) = (&args.config, wanted.pod().tls_secret()) else {
        return Ok(());
    };
    let config = std::fs::read_to_string(config)?;
    let is_custom = config.lines().any(|line| OVERRIDES.iter().any(|key| line.starts_with(*key)));
    if wanted.replicas() < 2 {
        return Ok(());
    }
    if is_custom || !Path::new(DIRECTORY).join("tls.crt").exists() {
        warn("the certificate is not checked, since the peer port has settings of its own");
        return Ok(());
    }
    let (domain, ready) = (wanted.pod().domain(), || pods.iter().filter(|pod| pod.is_ready()));
    for node in 0..wanted.replicas() {
        let name = format!("{}-{node}", wanted.0.name());
        if ready().any(|pod| pod.0.name() == name && pod.spec().tls_secret() == Some(secret)) {
            continue;
        }
        for purpose in ["sslserver", "sslclient"] {
            let words = format!(
                "verify -trusted ca.crt -partial_chain -untrusted tls.crt -purpose {purpose} \
                 -verify_hostname {name}.{domain} tls.crt"
            );
            if let Some(why) = objection(&words, &["depth lookup"])? {
                bail!(
                    "the certificate in the Secret {secret} must be signed by its ca.crt, allow \
                     server and client authentication, and name *.{domain}; for {name}: {why}"
                );
            }
        }
    }
    let has_another = |pod: &&Pod| pod.spec().tls_secret().is_some_and(|old| old != secret);
    // A single broker has no peer port.
    let mut peers = ready().filter(|pod| pod.spec().founders() > 1);
    let Some(pod) = peers.find(has_another) else { return Ok(()) };
    // In TLS 1.3, the handshake would end before the server has judged the client.
    let words = format!(
        "s_client -brief -tls1_2 -CAfile ca.crt -partial_chain -verify_return_error -cert tls.crt \
         -cert_chain tls.crt -key tls.key -connect {}.{domain}:9093",
        pod.0.name()
    );
    let signs = ["verify error", "unknown ca", "decrypt error", "bad certificate"];
    let verdict = objection(&words, &signs).context(
        "cannot tell whether the running nodes trust the new certificate: let the Job reach their \
         port 9093 with TLS 1.2, or renew the certificate in the Secret that they have",
    )?;
    if let Some(why) = verdict {
        bail!(
            "the running nodes and those with the Secret {secret} would not trust each other: \
             first put both CAs in the ca.crt of both Secrets ({why})"
        );
    }
    Ok(())
}

/// The line in which `openssl` rejects the certificate. `None` only if it accepts it.
fn objection(words: &str, signs: &[&str]) -> Result<Option<String>> {
    let mut command = Command::new("timeout");
    command.args(["20", "openssl"]).args(words.split_whitespace());
    command.current_dir(DIRECTORY).stdin(Stdio::null());
    let mut said = String::new();
    // The Job's NetworkPolicy may take a moment.
    for _ in 0..3 {
        let done = command.output().context("cannot run openssl")?;
        if done.status.success() {
            return Ok(None);
        }
        said = format!("{}\n{}", done.status, String::from_utf8_lossy(&done.stderr));
        if let Some(line) = said.lines().find(|line| signs.iter().any(|sign| line.contains(*sign)))
        {
            return Ok(Some(line.to_owned()));
        }
        std::thread::sleep(POLL);
    }
    bail!("openssl could not check tls.crt and ca.crt: {}", said.trim())
}
