//! Sends heartbeats. They are most of what waiting instances cost, so those that have the same
//! coordinator and credentials are pipelined on one connection.

use super::instance::Instance;
use super::nodes::Work;
use crate::caller::LoginKey;
use crate::rest::lock;
use anyhow::Result;
use sordini_client::{Cluster, Connection, check_code};
use sordini_wire::message::heartbeat::HeartbeatRequest;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::sleep;

/// How long a heartbeat waits for others.
const LINGER: Duration = Duration::from_millis(200);
/// The most heartbeats in flight on a connection, which the broker may serve in one turn.
const IN_FLIGHT_MAX: usize = 50;

/// Heartbeats, each with a channel that tells of its success.
type Batch = Vec<(HeartbeatRequest, oneshot::Sender<()>)>;

/// The heartbeats that linger, by coordinator and credentials.
#[derive(Default)]
pub struct Batches(Mutex<BTreeMap<(i32, Option<LoginKey>), Batch>>);

/// Sends a heartbeat. One that fails in its batch is repeated alone, to get an error of its own.
pub async fn send(instance: &Instance, request: HeartbeatRequest) -> Result<()> {
    let coordinator = instance.state().coordinator;
    if let Some(node) = coordinator
        && enqueue(instance, node, request.clone()).await.is_ok()
    {
        return Ok(());
    }
    let alone = move |link: &mut Connection| {
        let operation = || format!("send a heartbeat to the group {}", request.group_id);
        check_code(link.call(&request)?.error_code, None, operation)
    };
    instance.call_coordinator(Work::Heartbeat, alone).await
}

fn enqueue(instance: &Instance, node: i32, request: HeartbeatRequest) -> oneshot::Receiver<()> {
    let (shared, caller) = (instance.shared.clone(), instance.caller());
    let (key, (sender, success)) = ((node, caller.login_key()), oneshot::channel());
    let mut batches = lock(&instance.shared.heartbeats.0);
    let batch = batches.entry(key).or_default();
    if batch.is_empty() {
        tokio::spawn(async move {
            sleep(LINGER).await;
            let batch = lock(&shared.heartbeats.0).remove(&key).unwrap_or_default();
            let (requests, senders): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
            let job = move |cluster: &mut Cluster| pipeline(cluster.broker(node)?, &requests);
            let codes = shared.nodes.call(caller, node, Work::Heartbeat, job).await;
            for (sender, code) in senders.into_iter().zip(codes.unwrap_or_default()) {
                if code == 0 {
                    let _ = sender.send(()); // its instance may have left
                }
            }
        });
    }
    batch.push((request, sender));
    success
}

/// The error code of each request.
fn pipeline(link: &mut Connection, requests: &[HeartbeatRequest]) -> Result<Vec<i16>> {
    let (version, mut codes) = (link.version::<HeartbeatRequest>(i16::MAX)?, Vec::new());
    for chunk in requests.chunks(IN_FLIGHT_MAX) {
        let handles: Result<Vec<_>> = chunk.iter().map(|one| link.send(one, version)).collect();
        for handle in handles? {
            codes.push(link.receive::<HeartbeatRequest>(handle)?.error_code);
        }
    }
    Ok(codes)
}
