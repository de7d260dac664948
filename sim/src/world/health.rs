//! The true state of a cluster: who leads, whether it has converged, and what may be damaged.

use super::{Node, World};
use sordini_btree::BTreeSet;
use sordini_core::metadata::Partition;
use sordini_log::LogId;

impl World {
    /// Whether every node listens and every client has finished what it began. A single node must
    /// also have synced what `flush=relaxed` has acknowledged, since the audit reads only that.
    pub fn is_converged(&self) -> bool {
        let is_lost = |node: u32| self.nodes[node as usize].is_lost();
        let is_synced =
            |node: &Node| self.scenario.cluster || node.shard.node().storage().is_synced();
        let has_level = |node: &Node| node.shard.node().metadata().pending_level().is_none();
        self.members().all(|node| node.listening && is_synced(node) || node.is_lost())
            && self.clients.iter().all(|client| client.is_finished() || is_lost(client.node()))
            && (!self.scenario.cluster
                || self.is_led()
                    && self.is_whole()
                    && self.unfinished_resize().is_none()
                    && self.members().filter(|node| node.listening).all(has_level)
                    && self.unshared_floor().is_none()
                    && !self.wires.has_hung_among(&self.ledger.fleet.members))
    }

    /// A log whose start offset will still rise: a deposed leader has carried out a DeleteRecords
    /// that timed out, and the current leader adopts the offset when it hears of it.
    fn unshared_floor(&self) -> Option<LogId> {
        let mut replicas = self.members().flat_map(|node| node.shard.node().partitions().values());
        let ahead = replicas.find(|partition| {
            let replica = &partition.replicated.replica;
            self.leader(partition.log).is_some_and(|leader| {
                let hard =
                    leader.shard.node().partitions()[&partition.log].replicated.replica.hard();
                replica.hard().floor > hard.floor
                    && hard.configuration.members().contains(&replica.me())
            })
        });
        ahead.map(|partition| partition.log)
    }

    /// The nodes that the operator has in the cluster.
    pub(super) fn members(&self) -> impl Iterator<Item = &Node> {
        self.ledger.fleet.members.iter().map(|id| &self.nodes[*id as usize])
    }

    /// Whether all nodes of the cluster serve, and each log has the replicas that it is to have.
    pub fn is_whole(&self) -> bool {
        self.members()
            .all(|node| node.up && node.listening && node.shard.node().is_fully_replicated())
    }

    /// Whether this node's disk may be damaged. In a cluster the other disks must be intact.
    pub fn may_damage(&self, node: u32) -> bool {
        let is_intact = |other: &Node| other.platter.is_sound() && !other.platter.may_lie();
        !self.scenario.cluster
            || self.is_whole()
                && !self.has_unmounted_volume()
                && self.members().filter(|other| other.id != node).all(is_intact)
    }

    /// The files of a node's partitions whose other replicas are intact, while other nodes have
    /// damage in partitions only.
    pub fn files_intact_elsewhere(&self, id: u32) -> BTreeSet<crate::platter::NodeId> {
        let directory = |path: &str| path.split_once('/').map(|(dir, _)| dir.to_owned());
        let mut logs: BTreeSet<LogId> = BTreeSet::new();
        for node in self.members().filter(|node| node.id != id) {
            let paths = node.platter.damaged_paths().filter(|_| !node.platter.may_lie());
            let paths = paths.filter(|_| self.is_whole() && !self.has_unmounted_volume());
            let Some(paths) = paths else { return BTreeSet::new() };
            let known = node.platter.logs();
            for path in paths {
                match known.iter().find(|(_, dir)| Some(dir) == directory(&path).as_ref()) {
                    Some((log, _)) if *log != LogId::METADATA => logs.insert(*log),
                    _ => return BTreeSet::new(),
                };
            }
        }
        let platter = &self.nodes[id as usize].platter;
        let is_free = |(log, _): &(LogId, String)| *log != LogId::METADATA && !logs.contains(log);
        let free: BTreeSet<String> =
            platter.logs().into_iter().filter(is_free).map(|(_, dir)| dir).collect();
        let is_in = |path: &str| directory(path).is_some_and(|dir| free.contains(&dir));
        platter.paths().into_iter().filter(|(_, path)| is_in(path)).map(|(file, _)| file).collect()
    }

    /// The node that leads a log in the highest epoch.
    pub(super) fn leader(&self, log: LogId) -> Option<&Node> {
        let epoch = |node: &Node| node.shard.node().partitions().get(&log)?.leads();
        let serving = self.nodes.iter().filter(|node| node.listening);
        serving.filter(|node| epoch(node).is_some()).max_by_key(|node| epoch(node))
    }

    /// Whether a node is the current leader of a partition, and no deposed leader in its topic.
    pub(super) fn is_current_leader(&self, node: u32, topic: &str, index: i32) -> bool {
        let replicas = self.nodes[node as usize].shard.node().partitions().values();
        let mut led = replicas.filter(|p| &*p.name == topic && p.leads().is_some());
        led.clone().any(|p| p.index == index)
            && led.all(|p| Some(p.epoch().0) >= self.replicas.newest_epoch(p.log))
    }

    /// Logs without a leader, except those that lost the disks of a majority.
    fn leaderless(&self) -> Vec<LogId> {
        let Some(controller) = self.leader(LogId::METADATA) else { return vec![LogId::METADATA] };
        let metadata = &controller.shard.node().metadata();
        let can_elect = |p: &&Partition| {
            !self.may_have_lost_replicas()
                || p.members.is_quorum(|id| metadata.has_replica(p, id.node))
        };
        let partitions = metadata.topics().flat_map(|topic| &topic.partitions);
        let leaderless = partitions.filter(|partition| self.leader(partition.log).is_none());
        leaderless.filter(can_elect).map(|partition| partition.log).collect()
    }

    /// Whether every log has a leader.
    pub(super) fn is_led(&self) -> bool {
        !self.scenario.cluster || self.leaderless().is_empty()
    }

    /// Where the auditor begins: at the controller of a cluster, else at `node`.
    pub(super) fn home(&self, node: u32) -> u32 {
        let controller = self.leader(LogId::METADATA).filter(|_| self.scenario.cluster);
        controller.map_or(node, |controller| controller.id)
    }

    /// Tells the ledger how far the serving nodes have applied the metadata log.
    pub(super) fn track_metadata(&mut self) {
        if !self.scenario.cluster {
            return;
        }
        let applied = |node: &Node| node.shard.node().metadata().end().0;
        let serves = |node: &&Node| node.up && (node.listening || node.stopping);
        let state = |node: &Node| (node.life, serves(&node), applied(node));
        if !self.ledger.configs.propagation.has_changed(self.nodes.iter().map(state)) {
            return;
        }
        let newest = self.nodes.iter().filter(|node| node.up).map(applied).max();
        let oldest = self.nodes.iter().filter(serves).map(applied).min();
        let now = self.wall_ms();
        let propagation = &mut self.ledger.configs.propagation;
        for (index, node) in self.nodes.iter().enumerate().filter(|(_, node)| node.up) {
            propagation.observe_node(index, node.life, serves(&node).then(|| applied(node)));
        }
        propagation.observe(oldest.unwrap_or(0), newest.unwrap_or(0), now);
    }

    /// A line for each replica that is damaged or has no healthy leader.
    pub(super) fn troubled_replicas(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for node in self.nodes.iter().filter(|node| node.up) {
            for (log, partition) in node.shard.node().partitions() {
                let replica = &partition.replicated.replica;
                let (faulty, leader) = (replica.log().faulty(), replica.standing().leader);
                let is_led = self
                    .leader(*log)
                    .is_some_and(|leader| !leader.shard.node().condition().is_impaired());
                if !faulty.is_empty() || !is_led {
                    lines.push(format!(
                        "node {}, {}: epoch {}, leader {}, offsets {}..{}, high watermark {}, \
                         unreadable {faulty:?}, {:?}",
                        node.id,
                        self.partition_name(*log),
                        replica.epoch(),
                        leader.map_or("none".into(), |id| id.node.0.to_string()),
                        replica.log().start(),
                        replica.log().end(),
                        replica.high_watermark(),
                        replica.hard().configuration,
                    ));
                }
            }
        }
        lines
    }

    /// The partition of a cluster's log, or the log's number if no node has a replica.
    pub(super) fn partition_name(&self, log: LogId) -> String {
        let found = self.nodes.iter().find_map(|node| node.shard.node().partitions().get(&log));
        found.map_or_else(|| log.to_string(), |found| format!("{}-{}", found.name, found.index))
    }

    /// What keeps the world from converging.
    pub(super) fn stuck(&self) -> String {
        let nodes = self.members().filter(|n| !n.listening).map(|n| n.to_string());
        let clients = self.clients.iter().filter(|c| !c.is_finished()).map(|c| c.to_string());
        let mut causes: Vec<String> = nodes.chain(clients).collect();
        if self.scenario.cluster {
            let leaderless = self.leaderless().into_iter().map(|log| self.partition_name(log));
            causes.extend(leaderless.map(|name| format!("{name} has no leader")));
            causes.extend(self.unfinished_resize());
            let unshared = self.unshared_floor().map(|log| self.partition_name(log));
            causes.extend(
                unshared.map(|name| format!("a follower of {name} starts after its leader")),
            );
            for node in
                self.members().filter(|n| n.listening && !n.shard.node().is_fully_replicated())
            {
                let changing = node.shard.node().metadata().changing();
                let logs: Vec<_> =
                    changing.iter().map(|(.., log)| self.partition_name(*log)).collect();
                causes.push(match logs.is_empty() {
                    true => format!("node {} awaits a repair", node.id),
                    false => {
                        format!("node {} awaits the reassignment of {}", node.id, logs.join(", "))
                    }
                });
            }
        }
        causes.join("; ")
    }
}
