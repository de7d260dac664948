//! All nodes of a test broker: which are running, and which can reach each other.

use super::controls::{Controls, DiskBehavior};
use crate::in_process::Router;
use crate::report::ReportChannel;
use anyhow::{Result, anyhow};
use std::cmp::Reverse;
use std::sync::Arc;

/// The controls of all nodes, in the order of their IDs.
#[derive(Clone)]
pub(super) struct Nodes(Arc<[Arc<Controls>]>);

impl Nodes {
    pub fn new(all: impl IntoIterator<Item = Controls>) -> Nodes {
        Nodes(all.into_iter().map(Arc::new).collect())
    }

    pub fn all(&self) -> &[Arc<Controls>] {
        &self.0
    }

    pub fn get(&self, id: i32) -> Result<&Arc<Controls>> {
        self.0.iter().find(|node| node.id == id).ok_or_else(|| {
            let ids: Vec<String> = self.0.iter().map(|node| node.id.to_string()).collect();
            anyhow!("there is no node {id}; the node IDs are {}", ids.join(", "))
        })
    }

    /// One node, or all.
    pub fn select(&self, id: Option<i32>) -> Result<&[Arc<Controls>]> {
        id.map_or(Ok(self.all()), |id| self.get(id).map(std::slice::from_ref))
    }

    /// How many running nodes a node can reach, itself included.
    fn reach(&self, node: &Controls) -> usize {
        let cut = node.cut();
        self.0.iter().filter(|peer| peer.is_running() && !cut.contains(&peer.id)).count()
    }

    /// The running nodes that can reach more than half of all.
    pub fn majority(&self) -> Vec<&Controls> {
        let all = self.0.iter().map(|node| &**node);
        all.filter(|node| node.is_running() && 2 * self.reach(node) > self.0.len()).collect()
    }

    /// The majority, unless it has a cut link or an impaired disk, with which it may never agree.
    pub fn sound_majority(&self) -> Option<Vec<&Controls>> {
        let majority = self.majority();
        let is_sound = |node: &&Controls| {
            let cut = node.cut();
            node.disk_behavior() == DiskBehavior::default()
                && majority.iter().all(|peer| !cut.contains(&peer.id))
        };
        (2 * majority.len() > self.0.len() && majority.iter().all(is_sound)).then_some(majority)
    }

    /// The node that is most likely to have current metadata.
    pub fn best(&self) -> &Controls {
        let best = self.0.iter().min_by_key(|node| Reverse((node.phase(), self.reach(node))));
        best.expect("a broker has a node")
    }

    /// Routes in-process connections.
    pub fn router(&self) -> Router {
        let nodes = self.clone();
        Arc::new(move |id, listener, host| {
            let node = match id {
                Some(id) => nodes.get(id).map_err(std::io::Error::other)?,
                None => nodes.best(),
            };
            node.connect(listener, host)
        })
    }

    /// Has another node report in place of the first, whose monitor services use, while that one
    /// is down or cut off.
    pub fn share_reports(&self, channels: &[Arc<ReportChannel>]) {
        let (nodes, others) = (self.clone(), channels[1..].to_vec());
        let find = move || {
            let mut all = nodes.0[1..].iter().zip(&others);
            let best = nodes.best().id;
            all.find(|(node, _)| node.id == best).map(|(_, channel)| channel.clone())
        };
        let _ = channels[0].stand_in.set(Box::new(find)); // it is set only here
    }
}
