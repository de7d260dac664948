//! Mirrors: copies of another cluster's topics with the same offsets, and the cut-over to them.
//!
//! Partition leaders fetch records (`fetcher`), and group coordinators offsets (`offsets`). The
//! controller follows the source's topics and runs cut-overs (`director`), from what the nodes
//! `report`. The position of a copy is the end of its log; all other state is in the metadata.
//!
//! Each part is a state machine that is polled at the end of a turn.

mod batches;
mod comparison;
mod copier;
mod director;
mod fetcher;
#[cfg(test)]
mod fixture;
mod invariants;
mod keyring;
mod link;
mod locator;
mod logs;
mod offsets;
mod port;
mod report;
mod timing;
mod view;

pub use director::preview_acls;
pub(crate) use director::{Cluster, Followed, Proposals};
pub(crate) use offsets::{Asker, CopiedGroup, Demand, Holdings};
pub(crate) use port::Port;

use crate::base::commands::CommandError;
use crate::base::mirror::messages::{MirrorMessage, NodeReport};
use crate::base::mirror::{MirrorCommand, MirrorOverview, MirrorReply, Phase};
use crate::context::Context;
use crate::group::copied::Kept;
use crate::metadata::Metadata;
use crate::metadata::draft::Admin;
use crate::replicas::Replicas;
use crate::seam::{DiskResult, NodeId};
use crate::waits::Need;
use bytes::Bytes;
use director::Director;
use fetcher::Fetcher;
use keyring::Keyring;
use offsets::OffsetCopier;
use port::Source;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{Epoch, LogId, Mono, Now, Offset};

/// One mirror on this node.
#[derive(Clone, Debug)]
struct Mirrored {
    source: Source,
    fetcher: Fetcher,
    offsets: OffsetCopier,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct Mirrors {
    /// The journal's last durable group when copied offsets were last stored.
    pub offsets_stored_after: u64,
    all: BTreeMap<String, Mirrored>,
    keyring: Keyring,
    /// The state of the mirrors and of the keyring that `all` reflects.
    known: (Offset, u64),
    /// The metadata and the leaderships that the last scan saw, and when it ran.
    scanned: (Offset, u64),
    scanned_at: Mono,
    /// When the next scan is due without a change.
    scan_at: Option<Mono>,
    director: Option<Box<Director>>,
}

impl Mirrors {
    /// Takes the messages, copies records, and reports to the controller.
    pub fn copy_records(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        port: &mut Port,
    ) {
        Director::current(&mut self.director, port, replicas.partition(LogId::METADATA).leads());
        for (from, message) in port.begin_pass(cx.now()) {
            self.receive(replicas, cx, port, from, message);
        }
        self.keyring.advance(replicas, cx, port);
        self.follow_metadata(&replicas.metadata);
        self.scan_if_due(replicas, cx, port);
        for Mirrored { source, fetcher, .. } in self.all.values_mut() {
            fetcher.advance(replicas, cx, port, source);
        }
    }

    /// Returns what the coordinators are to store.
    pub fn copy_offsets(&mut self, port: &mut Port, here: Holdings<'_>) -> Vec<CopiedGroup> {
        let all = self.all.values_mut();
        all.flat_map(|one| one.offsets.advance(port, here, &one.source)).collect()
    }

    /// Returns what the controller is to propose, if this node is that.
    pub fn direct(&mut self, port: &mut Port, cluster: Cluster<'_>) -> Option<Proposals> {
        let sources = self.all.values().map(|one| &one.source);
        // The survey would report the credentials as missing.
        if self.keyring.is_loading() && sources.clone().any(Source::lacks_credentials) {
            return None;
        }
        Some(self.director.as_mut()?.advance(port, cluster, sources))
    }

    /// The controller has proposed [`Proposals::topics`].
    pub fn on_followed(&mut self, followed: Followed) {
        if let Some(director) = &mut self.director {
            director.on_followed(followed);
        }
    }

    /// Adds and removes mirrors, and gives them their addresses and credentials.
    fn follow_metadata(&mut self, metadata: &Metadata) {
        let state = metadata.mirrors();
        let now = (state.changed_at, self.keyring.changes());
        if std::mem::replace(&mut self.known, now) == now {
            return;
        }
        self.all.retain(|name, _| state.mirrors.contains_key(name));
        for (name, mirror) in &state.mirrors {
            let credentials = mirror.credentials.and_then(|id| self.keyring.get(id));
            let source = Source { name: name.clone(), mirror: mirror.clone(), credentials };
            match self.all.get_mut(name) {
                Some(known) => known.source = source,
                None => {
                    let (fetcher, offsets) = Default::default();
                    self.all.insert(name.clone(), Mirrored { source, fetcher, offsets });
                }
            }
        }
    }

    /// Finds the partitions that this node leads, and reports them to the controller.
    fn scan_if_due(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>, port: &mut Port) {
        let now = (replicas.metadata.end(), replicas.leadership_changes);
        let soon = (self.scanned != now).then(|| self.scanned_at.after_ms(port.timing.debounce_ms));
        if !Mono::earliest([soon, self.scan_at]).is_some_and(|due| port.is_due(due)) {
            return;
        }
        (self.scanned, self.scanned_at) = (now, port.now());
        let mut report = NodeReport::default();
        for Mirrored { source, fetcher, offsets } in self.all.values_mut() {
            fetcher.scan(replicas, cx, port, source);
            report.mirrors.push(report::of_mirror(
                replicas,
                port,
                source,
                fetcher,
                offsets,
                &self.keyring,
            ));
            report::of_copies(replicas, port, fetcher, &mut report.topics);
        }
        report::of_fenced(replicas, &mut report.topics);
        abort_after_cutover(replicas, cx);
        let awaits_election = replicas.reelect_after_cutover(cx.peers, cx.turn.now.mono);
        let mut entries = replicas.metadata.mirrors().topics.values();
        let is_urgent = awaits_election
            || entries.any(|entry| entry.phase.is_stopping() || entry.is_being_fenced());
        let period_ms = if is_urgent { port.timing.poll_ms } else { port.timing.report_ms };
        self.scan_at = (is_urgent || !self.all.is_empty()).then(|| port.after_ms(period_ms));
        if let Some((controller, _)) = replicas.leader_of(LogId::METADATA)
            && self.scan_at.is_some()
        {
            port.send(controller, MirrorMessage::Report { report });
        }
    }

    fn receive(
        &mut self,
        replicas: &Replicas,
        cx: &mut Context<'_, '_>,
        port: &mut Port,
        from: NodeId,
        message: MirrorMessage,
    ) {
        match message {
            MirrorMessage::Report { report } => {
                if let Some(director) = &mut self.director {
                    director.on_report(port, &replicas.metadata, from, report);
                }
            }
            MirrorMessage::Shares { nodes } => {
                for (name, nodes) in nodes {
                    if let Some(known) = self.all.get_mut(&name) {
                        known.fetcher.share_throttle(nodes);
                    }
                }
            }
            MirrorMessage::WantEnds { logs } => {
                let end_of = |log| {
                    self.all.values().find_map(|one| one.fetcher.end_of(replicas, cx.now(), log))
                };
                let ends = logs.into_iter().map(LogId).filter_map(end_of).collect();
                port.send(from, MirrorMessage::Ends { ends });
            }
            MirrorMessage::Ends { ends } => {
                self.all.values_mut().for_each(|one| one.offsets.on_ends(port.now(), &ends));
            }
            MirrorMessage::Synced { ages_ms } => {
                for (name, age_ms) in ages_ms {
                    if let Some(known) = self.all.get_mut(&name) {
                        known.offsets.on_synced(port.now(), age_ms);
                    }
                }
            }
            MirrorMessage::WantCredentials { id } => self.keyring.send(cx.peers, from, id),
        }
    }

    /// Another node has sent the credentials that this one asked for.
    pub fn on_credentials(&mut self, id: u64, properties: &[u8]) {
        self.keyring.add(id, properties);
    }

    /// The disk has read the last records of a copy.
    pub fn on_read(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        port: &mut Port,
        log: LogId,
        number: u64,
        result: DiskResult,
    ) {
        if let Some(one) = self.all.values_mut().find(|one| one.fetcher.copiers.contains_key(&log))
        {
            one.fetcher.on_read(replicas, cx, port, log, number, result);
        }
    }

    /// See [`OffsetCopier::awaits`].
    pub fn awaits_offsets(
        &mut self,
        port: &mut Port,
        metadata: &Metadata,
        mirror: &str,
        demand: Demand<'_>,
    ) -> bool {
        self.follow_metadata(metadata);
        let known = self.all.get_mut(mirror).filter(|one| !one.source.mirror.without.offsets);
        known.is_some_and(|one| one.offsets.awaits(port, mirror, demand))
    }

    /// See [`OffsetCopier::on_appended`].
    pub fn on_appended(
        &mut self,
        now: Mono,
        mirror: &str,
        group: &str,
        coordinator: i32,
        need: Option<Need>,
    ) {
        if let Some(known) = self.all.get_mut(mirror) {
            known.offsets.on_appended(now, group, coordinator, need);
        }
    }

    /// A coordinator has stored a group's offsets, or says why it could not.
    pub fn on_stored(&mut self, mirror: &str, group: &str, result: Result<Kept, &str>) {
        if let Some(known) = self.all.get_mut(mirror) {
            known.offsets.findings.on_stored(group, result);
        }
    }

    /// Runs a command on the controller of this epoch. New credentials come with a random ID.
    ///
    /// # Errors
    /// Its cause and remedy.
    pub fn command(
        &mut self,
        port: &mut Port,
        admin: &mut Admin<'_>,
        epoch: Option<Epoch>,
        command: MirrorCommand,
        credentials: Option<(u64, Bytes)>,
    ) -> Result<MirrorReply, CommandError> {
        let director =
            Director::current(&mut self.director, port, epoch).expect("the caller leads");
        director.command(port, admin, &mut self.keyring, command, credentials)
    }

    /// All mirrors and fences, on the controller.
    pub fn overview(
        &self,
        metadata: &Metadata,
        alive: &BTreeSet<NodeId>,
        now: Now,
    ) -> MirrorOverview {
        let new = Director::default();
        self.director.as_deref().unwrap_or(&new).overview(metadata, alive, now)
    }

    pub fn fetched_bytes(&self) -> Vec<(String, u64)> {
        self.all.iter().map(|(name, one)| (name.clone(), one.fetcher.fetched_bytes())).collect()
    }
}

/// Aborts the transactions that a forced cut-over has left open.
fn abort_after_cutover(replicas: &mut Replicas, cx: &Context<'_, '_>) {
    let (metadata, partitions) = (&replicas.metadata, &replicas.partitions);
    let entries = metadata.mirrors().topics.iter();
    let torn = entries.filter(|(_, entry)| entry.phase == Phase::Stopped && entry.is_forced);
    let all = torn.filter_map(|(id, _)| metadata.topic_by_id(*id)).flat_map(|t| &t.partitions);
    let led: Vec<LogId> = all.map(|one| one.log).filter(|log| partitions.leads(*log)).collect();
    for log in led {
        replicas.abort_after_cutover(cx.local, cx.turn.now, log);
    }
}
