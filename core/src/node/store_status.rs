//! Routes what nodes and operators say and ask about the object store.

use super::{Lent, Node};
use crate::base::Needs;
use crate::base::commands::CommandError;
use crate::base::store_status::{Finding, FindingKind, StoreCommand, StoreReply, StoreStatus};
use crate::context::{Stage, TurnContext};
use crate::maintenance::tiering::{Attempt, Skipper, skip};
use crate::metadata::FeatureLevel;
use crate::peers::frame::StoreView;
use crate::replicas::{Replicas, Successors};
use crate::seam::NodeId;
use sordini_log::{LogId, Mono};

impl Node {
    /// This node's view of the store, without what takes a look at every partition.
    pub fn store_status(&self, now: Mono) -> StoreStatus {
        let (tiering, replicas) = (&self.maintenance.tiering, &self.replicas);
        let detail = match (tiering.custody.detail(), tiering.last_copies.report(replicas)) {
            (detail, None) => detail,
            (detail, Some(kept)) if detail.is_empty() => format!("it {kept}"),
            (detail, Some(kept)) => format!("{detail}. It {kept}"),
        };
        let mut status = StoreStatus {
            node: self.local.me().0,
            is_controller: replicas.is_controller(),
            state: tiering.custody.state(),
            detail,
            claim: replicas.metadata.store_owner().unwrap_or_default().number,
            detects_copies: replicas.metadata.feature_level() >= FeatureLevel::CUSTODY,
            point_age_ms: tiering.cuts.age_ms(replicas, now),
            has_point: !replicas.metadata.kept_cuts().cuts.is_empty(),
            point_interval_ms: self.local.config.remote.cut_interval_ms,
            left_over: tiering.left_over().filter(|_| replicas.is_controller()),
            ..StoreStatus::default()
        };
        let mut findings = tiering.findings(replicas);
        for kind in FindingKind::ALL {
            add(&mut status, findings.extract_if(.., |finding| finding.kind == kind));
        }
        status
    }

    /// The same with the corrupt records of its replicas. A format 5 command `is_tagged`.
    pub(crate) fn full_store_status(&self, now: Mono, is_tagged: bool) -> StoreStatus {
        let mut status = self.store_status(now);
        if is_tagged {
            self.maintenance.tiering.hide_unproven(&mut status.findings);
        }
        status.has_tiered_topics = self.metadata().manifests().any(|(_, m)| !m.chunks.is_empty())
            || self.partitions().values().any(|partition| partition.config.tiering.is_enabled);
        let corrupt = self.partitions().values().flat_map(|partition| {
            self.storage().faulty(partition.log).iter().map(move |span| Finding {
                kind: FindingKind::CorruptRecords,
                topic: partition.name.to_string(),
                partition: partition.index,
                from: span.from.0,
                to: span.to.0,
                detail: String::new(),
            })
        });
        add(&mut status, corrupt);
        status
    }

    /// Runs a command on the controller. Also returns what its response waits for.
    pub(crate) fn command_store(
        &mut self,
        ctx: &mut TurnContext<'_>,
        command: StoreCommand,
    ) -> (Result<StoreReply, CommandError>, Needs) {
        if let StoreCommand::Skip { topic, partition, offset, key, force } = &command {
            let at = (topic.as_str(), *partition, *offset);
            let skipper = match force {
                Some(true) => Skipper::Forced,
                // Forwarded requests share a connection.
                None if !ctx.request.is_forwarded => Skipper::Older(ctx.request.client.connection),
                _ => Skipper::Unforced,
            };
            // Only this release's command checks that, since a replica may have the records.
            let lacks_leader = force.is_none() && {
                let found = self.metadata().topic(topic).and_then(|it| it.partition(*partition));
                let (local, peers, listener) = (&self.local, &self.peers, ctx.request.listener);
                found
                    .and_then(|it| self.replicas.leader_for(local, peers, it.log, listener))
                    .is_none()
            };
            let attempt = Attempt { skipper, is_plan: key.is_none(), lacks_leader };
            let remains =
                self.maintenance.tiering.remains(&self.replicas, ctx.now.mono, at, attempt);
            let (reply, need) =
                self.propose(ctx, |admin| skip(admin, at, key.as_deref(), &remains));
            if let (Ok(StoreReply::Chunk { range, .. }), Some(_)) = (&reply, key) {
                let (from, last) = (range.from, range.to - 1);
                let what = format!("skipped offsets {from} to {last} of partition {partition}");
                ctx.request.changes.note("topic", topic, what, need);
            }
            let everywhere = self.controller.propagation_need(&self.replicas, &self.local);
            return (
                reply.map_err(CommandError::from),
                [need].into_iter().chain(everywhere).collect(),
            );
        }
        let (Lent { tiering, replicas, .. }, mut cx) = self.lend(ctx);
        (tiering.command(replicas, &mut cx, command), Needs::default())
    }

    /// Takes what a peer says of its store.
    pub(super) fn on_store_view(
        &mut self,
        ctx: &mut TurnContext<'_>,
        from: NodeId,
        view: StoreView,
    ) {
        if self.local.stage == Stage::Serving {
            let (Lent { tiering, replicas, .. }, cx) = self.lend(ctx);
            tiering.custody.on_view(replicas, &cx, from, view);
        }
    }

    /// Transfers the metadata log to one of these nodes, which can take recovery points.
    pub(super) fn hand_over_controller(&mut self, now: Mono, nodes: &[NodeId]) {
        let Replicas { transfers, partitions, health, active, .. } = &mut self.replicas;
        let successors = Successors { partitions, peers: &self.peers, health };
        transfers.hand_over(successors, active, now, LogId::METADATA, nodes);
    }
}

/// Adds the findings of one kind.
fn add(status: &mut StoreStatus, mut findings: impl Iterator<Item = Finding>) {
    status.findings.extend(findings.by_ref().take(StoreStatus::FINDINGS_MAX));
    status.omitted += findings.count() as u64;
}
