//! Warns before a command deletes a replica that may be the last copy of offloaded records.

use crate::confirm::despite;
use crate::output::warn;
use anyhow::Result;
use sordini_client::Cluster;
use sordini_client::admin::commands::{self, Command, CommandReply};
use sordini_core::base::store_status::KEEPS_RECORDS;
use std::collections::BTreeSet;

/// `nodes` are running, and lose a replica that is not in sync.
pub fn guard(cluster: &mut Cluster, nodes: BTreeSet<i32>, may_ask: bool) -> Result<()> {
    for node in nodes.into_iter().filter(|node| keeps_records(cluster, *node)) {
        let risk = format!(
            "node {node} {KEEPS_RECORDS}, which this change can delete: see `sordini store \
             status`. First stop it and copy its data directory, for `sordini restore --local-only`"
        );
        match may_ask {
            true => despite(&risk, "go on")?,
            false => warn(&risk),
        }
    }
    Ok(())
}

fn keeps_records(cluster: &mut Cluster, node: i32) -> bool {
    let call = |to| commands::call(to, Command::DescribeStore, "describe the object store");
    let reply = cluster.broker(node).and_then(call);
    matches!(reply, Ok(Some(CommandReply::DescribeStore(status)))
        if status.node == node && status.detail.contains(KEEPS_RECORDS))
}
