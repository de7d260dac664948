//! Asks each node for its version. Kafka and the releases before 0.6.0 do not report one.

use super::survey::Survey;
use bytes::Bytes;
use sordini_client::host::{self, Instant};
use sordini_client::{Address, Connection, Security};
use sordini_core::api::describe_log_dirs::{VERSION_TAG, version_of};
use sordini_wire::message::describe_log_dirs::DescribeLogDirsRequest;
use std::sync::mpsc;
use std::time::Duration;

/// For all nodes together: the status is most needed when one of them hangs.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Sets the version of each node that is up and reports it in time.
pub fn add(survey: &mut Survey) {
    let deadline = Instant::now() + TIMEOUT;
    let (sender, receiver) = mpsc::channel();
    for (&id, node) in &survey.nodes {
        let Some(address) = node.address.clone() else { continue };
        let (sender, security) = (sender.clone(), survey.security.clone());
        if host::is_installed() {
            let _ = sender.send((id, ask(&address, &security)));
            continue;
        }
        // Never joined, since a login has its own, longer timeout.
        std::thread::spawn(move || sender.send((id, ask(&address, &security))));
    }
    drop(sender);
    let remaining = || deadline.saturating_duration_since(Instant::now());
    while let Ok((id, version)) = receiver.recv_timeout(remaining()) {
        survey.nodes.entry(id).or_default().version = version;
    }
}

fn ask(address: &str, security: &Security) -> Option<String> {
    // The survey writes an IPv6 host without brackets.
    let (host, port) = address.rsplit_once(':')?;
    let address = Address { host: host.to_owned(), port: port.parse().ok()? };
    let mut request = DescribeLogDirsRequest { topics: Some(Vec::new()), ..Default::default() };
    request.unknown_tags.insert(VERSION_TAG, Bytes::new());
    let response = Connection::open(&address, security, TIMEOUT).ok()?.call(&request).ok()?;
    response.results.first().and_then(version_of)
}
