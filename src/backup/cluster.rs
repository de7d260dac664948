//! `sordini backup --broker` on the Kafka client, and `sordini check` of such a backup.

use super::System;
use super::disk::Files;
use crate::connect::BrokerArg;
use crate::output::{count, print, size, visible};
use anyhow::{Result, ensure};
use sordini_backup::cluster::{self, Outcome, Transient};
use sordini_client::{Cluster, Connection, Request, Str, is_disconnected, is_retriable};
use sordini_wire::message::fetch::{FetchRequest, FetchResponse};
use sordini_wire::message::list_offsets::{ListOffsetsRequest, ListOffsetsResponse};
use sordini_wire::message::metadata::MetadataResponse;
use std::path::Path;

/// Creates or updates a backup.
pub fn run(dir: &Path, broker: &BrokerArg) -> Result<Outcome> {
    let connected = broker.connect()?;
    let system = System::secured(connected.security().clone());
    cluster::back_up(&system, &mut Client(connected), dir, broker.timeout())
}

/// Whether a directory is the backup of a cluster.
pub fn is_backup(dir: &Path) -> bool {
    cluster::is_backup(&Files, dir)
}

/// Verifies the metadata and every batch.
pub fn check(dir: &Path) -> Result<()> {
    let found = cluster::check(&System::default(), dir)?;
    let text: String = found
        .damage
        .iter()
        .map(|what| format!("DAMAGE  {}\n", visible(&what.to_string())))
        .collect();
    let printed = print(&format!(
        "{text}{}: backup of cluster {} at {}, {} ({})\n",
        dir.display(),
        found.cluster_id,
        sordini_client::time::rfc3339(found.taken_ms),
        count(found.partitions, "partition"),
        size(found.bytes)
    ));
    ensure!(
        found.damage.is_empty(),
        "{} in {}; see above. Delete those files, and the next backup copies their partitions \
         again",
        count(found.damage.len() as u64, "corrupt location"),
        dir.display()
    );
    Ok(printed?)
}

/// Marks the client's errors that are worth a retry.
pub(super) fn classify(error: anyhow::Error) -> anyhow::Error {
    if is_disconnected(&error) || is_retriable(&error) { Transient(error).into() } else { error }
}

/// A cluster or a connection of the Kafka client.
pub(super) struct Client<T>(pub T);

impl Client<Cluster> {
    /// Sends all requests before it waits for a response.
    fn call_all<R: Request>(&mut self, requests: Vec<(i32, R)>) -> Result<Vec<R::Response>> {
        let send = |(node, request): (i32, R)| -> Result<_> {
            let connection = self.0.broker(node)?;
            Ok((node, connection.send(&request, connection.version::<R>(i16::MAX)?)?))
        };
        // One node's failure must not keep the others from resuming commits.
        let sent: Vec<_> = requests.into_iter().map(send).collect();
        let receive = |sent: Result<_>| {
            let (node, handle) = sent?;
            self.0.broker(node)?.receive::<R>(handle)
        };
        let received: Vec<_> = sent.into_iter().map(receive).collect();
        received.into_iter().collect::<Result<_>>().map_err(classify)
    }
}

impl cluster::Cluster for Client<Cluster> {
    fn metadata(&mut self, topics: Vec<Str>) -> Result<MetadataResponse> {
        self.0.metadata(Some(topics), false).map_err(classify)
    }

    fn fetch_from_controller(&mut self, request: &FetchRequest) -> Result<FetchResponse> {
        self.0.call_controller(request).map_err(classify)
    }

    fn fetch(&mut self, requests: Vec<(i32, FetchRequest)>) -> Result<Vec<FetchResponse>> {
        self.call_all(requests)
    }

    fn list_offsets(
        &mut self,
        requests: Vec<(i32, ListOffsetsRequest)>,
    ) -> Result<Vec<ListOffsetsResponse>> {
        self.call_all(requests)
    }

    fn disconnect(&mut self, node: i32) {
        self.0.disconnect(node);
    }

    fn reconnect(&mut self) {
        let _ = self.0.reconnect();
    }
}

impl cluster::Connection for Client<Connection> {
    fn fetch(&mut self, request: &FetchRequest) -> Result<FetchResponse> {
        self.0.call(request).map_err(classify)
    }
}
