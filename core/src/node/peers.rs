//! Routes the frames of other nodes to the components.

use super::{Lent, Node};
use crate::admission::is_supported;
use crate::base::{ConnId, Incarnation, RequestId};
use crate::context::TurnContext;
use crate::controller::forwarding::ForwardedRequest;
use crate::metadata::MetadataRecord;
use crate::peers::frame::{Frame, Handshake, LeaderReport, Membership};
use crate::replicas::events::Inbound;
use crate::replicas::snapshots::Chunk;
use crate::replicas::{ReadIndex, Replicas};
use crate::seam::Fact;
use bytes::BytesMut;
use sordini_log::LogId;
use sordini_raft::NodeId;

impl Node {
    /// A peer has connected.
    pub fn peer_accepted(&mut self, conn: ConnId) {
        self.peers.accept_peer(conn);
    }

    /// A connection between nodes has closed.
    pub fn peer_closed(&mut self, ctx: &mut TurnContext<'_>, conn: ConnId) {
        if let Some(from) = self.peers.speaker(conn) {
            self.replicas.snapshots.on_disconnect(from);
            self.coordinators.awaited_offsets.postpone(ctx.now.mono);
        }
        self.peers.closed(ctx.now.mono, conn);
        self.forget(conn);
        self.replicas.nodes.note_closed();
        self.detect_failures(ctx);
    }

    /// Hands a frame to the component that it is for.
    fn route_frame(&mut self, ctx: &mut TurnContext<'_>, conn: ConnId, from: NodeId, frame: Frame) {
        match frame {
            // These belong to the handshake.
            Frame::Hello(_)
            | Frame::Handshake(_)
            | Frame::Members(_)
            | Frame::Alive { .. }
            | Frame::Forgotten { .. } => {}
            // The sender repeats it, and this node soon learns of the manifest.
            Frame::TieredLog { log, .. }
                if !self.replicas.partitions.get(&log).is_some_and(|p| p.has_manifest()) => {}
            Frame::Log { log, lives, message, batches }
            | Frame::TieredLog { log, lives, message, batches } => {
                let (sender, receiver) = (Incarnation(lives.from), Incarnation(lives.to));
                self.receive(ctx, Inbound { from, sender, receiver, log, message, batches });
            }
            Frame::Membership(Membership::Throttling(to)) => {
                self.replicas.throttle.on_throttling(self.replicas.health.ticks(), from, to)
            }
            Frame::Membership(_) => {}
            Frame::Progress { log, progress } => self.controller.on_progress(log, progress),
            Frame::Status(status) => self.peers.status_received(from, status),
            Frame::Ping { tick } => self.peers.ping_received(from, tick),
            Frame::Leads { log, epoch } => {
                self.on_leader_report(ctx, (from, log), (epoch, 0), None)
            }
            Frame::Leader(LeaderReport { log, epoch, version, isr }) => {
                self.on_leader_report(ctx, (from, log), (epoch, version), Some(isr));
            }
            Frame::Relay { from: origin, to, frame } => {
                self.relayed(ctx, from, (origin, to), frame)
            }
            Frame::Declined { number } => self.controller.on_forward_declined(number),
            Frame::LedVersion { log, version } => {
                self.replicas.leaders.record_led_version(log, version)
            }
            Frame::Elect { log } => {
                self.replicas.transfers.elect_preferred(&self.replicas.partitions, log)
            }
            Frame::WantMetadataEnd { round } => self.coordinators.on_metadata_end_request(
                &self.replicas,
                &mut self.peers,
                from,
                round,
            ),
            Frame::MetadataEnd { round, end } => {
                self.coordinators.on_metadata_end(&self.peers, from, round, end)
            }
            Frame::Cut(message) => self.on_cut_message(ctx, from, *message),
            Frame::Stop(message) => self.on_stop_message(ctx, from, message),
            Frame::Store(view) => self.on_store_view(ctx, from, view),
            Frame::Load(message) => self.on_load(ctx.now.mono, from, message),
            Frame::Mirror(message) => self.source_port.deliver(from, *message),
            Frame::Credentials { id, properties } => self.mirrors.on_credentials(id, &properties.0),
            Frame::Unclean(message) => {
                self.controller.on_unclean(
                    &self.replicas,
                    &self.local,
                    &mut self.peers,
                    ctx.now.mono,
                    from,
                    message,
                );
            }
            Frame::Rebuild { topic, partition, loss } => {
                self.controller.on_loss(&self.replicas, from, (topic, partition), loss);
            }
            Frame::Listeners(all) => {
                ctx.facts.extend(self.peers.listeners_received(from, all).map(Fact::Warning));
            }
            Frame::Request { number, listener, host, principal, groups, request } => {
                let listener = self.peers.own_listener(from, listener);
                let id = RequestId { conn, seq: number };
                let asked =
                    ForwardedRequest { id, listener, host, principal, groups, request, due: None };
                if self.peers.is_new_request(conn, number) {
                    self.controller.on_forwarded(asked);
                }
            }
            Frame::Cleaned { log, life, point } => {
                self.maintenance.on_clean_point(
                    &self.replicas,
                    Incarnation(life).on(from),
                    log,
                    point,
                );
            }
            Frame::Draft { record } => match MetadataRecord::decode(&record) {
                Ok(record) if self.waits_for_cut(&record, ctx.now.mono) => {}
                Ok(MetadataRecord::PartitionCompacted { .. }) => {
                    let (controller, replicas, local, peers, mut drafting) = self.lend_controller();
                    controller.propose_compaction(
                        replicas,
                        local,
                        peers,
                        &mut drafting,
                        ctx,
                        &record,
                    )
                }
                Ok(record) => self.propose_tiering(ctx, record, false),
                Err(_) => {}
            },
            Frame::WantState { log, end, at } => self.replicas.on_snapshot_request(
                &self.local,
                &mut self.peers,
                ctx,
                log,
                (from, end, at),
            ),
            Frame::State { log, end, at, len, bytes } => {
                self.replicas.snapshots.on_chunk(
                    self.local.supported_levels(),
                    &mut self.peers,
                    ctx,
                    from,
                    log,
                    Chunk { end, at, len, bytes },
                );
            }
            Frame::Rests { log, epoch, end } => {
                let Replicas { nodes, partitions, active, .. } = &mut self.replicas;
                nodes.on_leader_quiescent(partitions, active, from, (log, epoch, end));
            }
            Frame::Confirm { log, epoch, round } => ReadIndex::on_confirm(
                &self.replicas.partitions,
                &mut self.peers,
                from,
                (log, epoch, round),
            ),
            Frame::Confirmed { log, epoch, round } => {
                let Replicas { read_index, partitions, .. } = &mut self.replicas;
                read_index.on_confirmed(
                    partitions,
                    &mut self.peers,
                    &mut self.waits,
                    from,
                    (log, epoch, round),
                )
            }
            Frame::Knows { end } => self.controller.on_metadata_applied(
                &self.peers,
                &mut self.waits,
                ctx.now.mono,
                from,
                end,
            ),
            Frame::Answer { number, answer } => {
                self.controller.on_forward_response(&mut self.waits, number, answer)
            }
            Frame::Transaction(message) => {
                let (Lent { coordinators, controller, replicas, .. }, mut cx) = self.lend(ctx);
                coordinators.deliver(controller, replicas, &mut cx, message)
            }
            Frame::WantProducerIds => {
                let (controller, replicas, local, peers, mut drafting) = self.lend_controller();
                controller.on_producer_ids_request(replicas, local, peers, &mut drafting, ctx, from)
            }
            Frame::ProducerIds(ids) => self.controller.on_producer_ids(&mut self.waits, ids),
            Frame::Query(query) => {
                let (Lent { coordinators, replicas, .. }, mut cx) = self.lend(ctx);
                coordinators.handle_query(replicas, &mut cx, from, query)
            }
        }
    }

    /// Bytes of a peer have arrived.
    pub fn peer_sent(&mut self, ctx: &mut TurnContext<'_>, conn: ConnId, bytes: BytesMut) {
        for frame in self.peers.receive(conn, bytes) {
            if let Frame::Handshake(Handshake::Levels(levels)) = frame
                && self.peers.offer_levels(conn, levels)
            {
                continue;
            }
            if let Frame::Membership(Membership::Profile(profile)) = &frame
                && self.peers.offer_profile(conn, profile)
            {
                continue;
            }
            // A hello is judged with the next frame, since older releases send no directory.
            if let Some(hello) = self.peers.take_hello(conn) {
                let directory = match &frame {
                    Frame::Handshake(Handshake::Directory(directory)) => Some(directory.clone()),
                    _ => None,
                };
                if self.admission.on_hello(
                    &mut self.replicas,
                    &self.local,
                    &mut self.peers,
                    ctx,
                    conn,
                    (hello, directory),
                ) {
                    self.found_cluster(ctx);
                }
            }
            match (frame, self.peers.speaker(conn)) {
                (Frame::Hello(hello), None) => self.peers.introduced(conn, hello),
                (Frame::Membership(Membership::WantInvitation), None) => {
                    self.admission.invite(&self.replicas.metadata, &mut self.peers, conn)
                }
                (frame, Some(from)) => self.handle_frame(ctx, conn, from, frame),
                (_, None) => {} // it was rejected, or has not said who it is
            }
        }
    }

    /// Routes a frame of an accepted connection. Before admission only the handshake counts.
    fn handle_frame(
        &mut self,
        ctx: &mut TurnContext<'_>,
        conn: ConnId,
        from: NodeId,
        frame: Frame,
    ) {
        // Leaders and listeners are announced once; a status confirms this node's connections.
        let is_announcement = matches!(
            frame,
            Frame::Leads { .. }
                | Frame::Leader(_)
                | Frame::LedVersion { .. }
                | Frame::Listeners(_)
                | Frame::Status(_)
        );
        match frame {
            Frame::Alive { .. } | Frame::Handshake(_) | Frame::Forgotten { .. } => {
                self.admission.on_handshake_frame(
                    &mut self.replicas,
                    &self.local,
                    &mut self.peers,
                    ctx,
                    (conn, from),
                    frame,
                );
            }
            Frame::Membership(Membership::Profile(profile)) => self.admission.on_profile(
                &self.replicas,
                &self.local,
                &mut self.peers,
                from,
                &profile,
            ),
            Frame::Members(members) => {
                let is_same_cluster = self.admission.check_lineage(
                    &self.replicas,
                    &self.local,
                    &mut self.peers,
                    ctx,
                    from,
                    &members,
                );
                if is_same_cluster {
                    self.learn_voters(ctx, members);
                }
            }
            _ if !is_supported(&self.local, &frame) => {}
            _ if is_announcement || self.peers.is_admitted => {
                self.route_frame(ctx, conn, from, frame)
            }
            _ => {}
        }
    }

    /// A frame has come for, or from, a node whose own link is broken.
    fn relayed(
        &mut self,
        ctx: &mut TurnContext<'_>,
        sender: NodeId,
        (from, to): (NodeId, NodeId),
        frame: Box<Frame>,
    ) {
        if to != self.local.me() {
            if from == sender {
                self.peers.say(to, &Frame::Relay { from, to, frame }, &[]);
            }
            return;
        }
        // Replication is never relayed: it needs the handshake that compares data directories.
        match *frame {
            _ if !self.peers.nodes().any(|node| node == from) => {}
            Frame::Cut(message) => self.on_cut_message(ctx, from, *message),
            Frame::Store(view) => self.on_store_view(ctx, from, view),
            Frame::Load(message) => self.on_load(ctx.now.mono, from, message),
            Frame::Mirror(message) => self.source_port.deliver(from, *message),
            Frame::Hello(hello) if hello.node == from => {
                // The direct link may have overtaken it, with reports that it would erase. The
                // leader repeats those only on a new connection.
                match self.peers.has_control_connection(&hello) {
                    _ if self.peers.is_heard(from) => {}
                    true => self.replicas.leaders.reset_relayed(from),
                    false => self.replicas.leaders.reset(from),
                }
                self.peers.introduced_by_relay(hello);
            }
            Frame::Leader(LeaderReport { log, epoch, version, isr }) => {
                let at = (epoch, version);
                if !self.replicas.leaders.is_confirmed(from, log, at) {
                    self.on_leader_report(ctx, (from, log), at, Some(isr));
                    self.replicas.leaders.note_relayed(from, log, at);
                }
            }
            Frame::Listeners(all) => {
                let warning = self.peers.listeners_received(from, all);
                ctx.facts.extend(warning.map(Fact::Warning));
            }
            Frame::LedVersion { log, version } => {
                self.replicas.leaders.record_led_version(log, version)
            }
            Frame::Elect { log } => {
                self.replicas.transfers.elect_preferred(&self.replicas.partitions, log)
            }
            Frame::Transaction(message) => {
                let (Lent { coordinators, controller, replicas, .. }, mut cx) = self.lend(ctx);
                coordinators.deliver(controller, replicas, &mut cx, message)
            }
            Frame::Query(query) => {
                let (Lent { coordinators, replicas, .. }, mut cx) = self.lend(ctx);
                coordinators.handle_query(replicas, &mut cx, from, query)
            }
            _ => {}
        }
    }

    fn on_leader_report(
        &mut self,
        ctx: &mut TurnContext<'_>,
        of: (NodeId, LogId),
        at: (u32, u32),
        isr: Option<Vec<NodeId>>,
    ) {
        let Replicas { leaders, partitions, active, .. } = &mut self.replicas;
        if let Some(step) = leaders.on_report(partitions, active, self.local.me(), of, at, isr) {
            self.step(ctx, step);
        }
    }
}
