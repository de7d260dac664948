//! `--join`: learns the nodes of a running cluster from one of them.
//!
//! The node then dials them all and introduces itself, and the controller registers it with its
//! address. The list is stored in the data directory, so a restart needs no particular node.

use super::{REMINDER, RETRY, Roster, exchange};
use crate::certificates::Certificates;
use crate::config::membership::Join;
use crate::config::peers::Peers;
use crate::startup_signals::StartupSignals;
use anyhow::{Result, bail, ensure};
use sordini_client::Address;
use sordini_core::metadata::FeatureLevel;
use sordini_core::peers::frame::{Frame, Invitation, Membership};
use sordini_core::seam::NodeId;
use sordini_net::ClientTls;
use std::path::Path;
use std::time::Instant;

/// The cluster's id and its nodes, this one included. Waits for a member unless they are stored.
pub fn join(
    join: &Join,
    (node, configured): (NodeId, Option<&str>),
    data: &Path,
    certificates: &Certificates,
    signals: &StartupSignals,
) -> Result<(String, Peers)> {
    let tls = certificates.peers();
    let stored = Roster::load(data).filter(|stored| stored.node == node.0).and_then(|stored| {
        let nodes = stored.nodes.into_iter().filter_map(|(at, id)| Some((NodeId(id?), at)));
        Some((stored.cluster_id?, nodes.collect::<Vec<_>>()))
    });
    let (cluster, mut nodes) = match stored {
        None => {
            let (via, cluster, invitation) = wait(join, tls.as_ref(), signals)?;
            let is_empty = !data.join("journal").exists();
            check(join, node, is_empty, &invitation)?;
            tracing::info!("joining cluster {cluster} through {via} as {}@{}", node.0, join.own);
            (cluster, invitation.nodes)
        }
        Some((own, nodes)) => match ask_any(join, tls.as_ref()) {
            Ok((via, other, _)) if other != own => bail!(
                "the data directory belongs to cluster {own}, but {via} to cluster {other}. Give \
                 --join a node of cluster {own}, or use an empty directory to join {other}"
            ),
            Ok((.., invitation)) => (own, invitation.nodes),
            Err(_) => (own, nodes),
        },
    };
    if let Some(configured) = configured {
        ensure!(
            configured == cluster,
            "cluster.id={configured} is set, but --join leads to cluster {cluster}; correct one \
             of them"
        );
    }
    nodes.retain(|(other, _)| *other != node);
    nodes.push((node, join.own.to_string()));
    let named: Vec<String> = nodes.iter().map(|(node, at)| format!("{}@{at}", node.0)).collect();
    Ok((cluster, named.join(",").parse()?))
}

/// Whether a node that has not joined before may do so.
fn check(join: &Join, node: NodeId, is_empty: bool, invitation: &Invitation) -> Result<()> {
    let (own, id) = (join.own.to_string(), node.0);
    ensure!(
        invitation.level >= FeatureLevel::JOIN,
        "--join needs feature level {}, but the cluster is at level {}. Upgrade all nodes, then \
         run `sordini cluster features --upgrade`",
        FeatureLevel::JOIN,
        invitation.level
    );
    for (other, at) in &invitation.nodes {
        match (*other == node, at.eq_ignore_ascii_case(&own)) {
            // The same node, perhaps after the loss of its disk.
            (true, true) => return Ok(()),
            (true, false) => bail!(
                "the cluster already has a node {id}, at {at}. Choose an unused ID with --node, \
                 or run `sordini cluster decommission {id}` first"
            ),
            (false, true) => bail!(
                "{own} is the peer address of node {}. Set --node to that ID to replace its \
                 disk, or choose another address with --peers {id}@HOST:PORT",
                other.0
            ),
            (false, false) => {}
        }
    }
    ensure!(
        is_empty,
        "node {id} is not in the cluster, and its data directory is not empty: it belongs to \
         another cluster or to a single broker. Join with an empty directory"
    );
    Ok(())
}

fn wait<'a>(
    join: &'a Join,
    tls: Option<&ClientTls>,
    signals: &StartupSignals,
) -> Result<(&'a Address, String, Invitation)> {
    let hint = match tls {
        Some(_) => format!(
            ", and the cluster must accept this node's certificate: run `sordini cluster allow {}`",
            join.own.host
        ),
        None => String::new(),
    };
    let mut logged_at = None::<Instant>;
    loop {
        match ask_any(join, tls) {
            Ok(found) => return Ok(found),
            Err(_) if logged_at.is_some_and(|at| at.elapsed() < REMINDER) => {}
            Err(why) => {
                tracing::warn!(
                    "waiting to join: {why}. --join needs the peer port of a running node, which \
                     a single broker opens with --peers{hint}"
                );
                logged_at = Some(Instant::now());
            }
        }
        signals.pause(RETRY)?;
    }
}

/// The first member that responds, with its cluster's id; otherwise what each address did.
fn ask_any<'a>(
    join: &'a Join,
    tls: Option<&ClientTls>,
) -> Result<(&'a Address, String, Invitation), String> {
    let mut failures = Vec::new();
    for via in &join.via {
        failures.push(match ask(via, tls) {
            Ok(invitation) => match invitation.cluster.clone() {
                Some(cluster) => return Ok((via, cluster, invitation)),
                None => format!("{via} does not belong to a cluster yet"),
            },
            Err(error) => format!("{via} does not respond ({})", error.root_cause()),
        });
    }
    Err(failures.join("; "))
}

fn ask(to: &Address, tls: Option<&ClientTls>) -> Result<Invitation> {
    let request = Frame::Membership(Membership::WantInvitation).head(0).split_off(4);
    match Frame::read(exchange(to, tls, &request)?.into()) {
        Ok(Frame::Membership(Membership::Invitation(invitation))) => Ok(invitation),
        _ => bail!("it uses another protocol"),
    }
}
