//! Mirrors: copies of another cluster's topics with the same offsets, and the cut-over to them.
//!
//! Partition leaders fetch records ([`fetcher`]), and group coordinators offsets ([`offsets`]). The
//! controller follows the source's topics and runs cut-overs ([`director`]), from what the nodes
//! [`report`]. The position of a copy is the end of its log; all other state is in the metadata.
//!
//! Each part is a state machine that is polled at the end of a turn.

mod batches;
mod comparison;
mod copier;
mod director;
mod env;
mod fetcher;
mod keyring;
mod link;
mod locator;
mod offsets;
mod port;
mod report;
mod timing;
mod view;

pub(crate) use env::Env;
pub(crate) use offsets::{Asker, CopiedGroup};
pub(crate) use port::Port;

use crate::base::commands::CommandError;
use crate::base::mirror::messages::{MirrorMessage, NodeReport};
use crate::base::mirror::{MirrorCommand, MirrorOverview, MirrorReply, Phase};
use crate::context::Local;
use crate::peers::Peers;
use crate::replicas::Replicas;
use crate::seam::{DiskResult, NodeId};
use bytes::Bytes;
use director::Director;
use fetcher::Fetcher;
use keyring::Keyring;
use offsets::OffsetCopier;
use port::Source;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Mono, Now, Offset};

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
    /// Does the work that is due. `coordinators` lists the loaded group coordinators of this node,
    /// which are to store the result.
    pub fn flush(
        &mut self,
        env: &mut Env<'_, '_>,
        coordinators: &dyn Fn() -> Vec<i32>,
    ) -> Vec<CopiedGroup> {
        for (from, message) in env.port.begin_pass(env.now()) {
            self.receive(env, from, message);
        }
        self.keyring.advance(env);
        self.follow_metadata(env);
        self.scan_if_due(env);
        let mut copied = Vec::new();
        for Mirrored { source, fetcher, offsets } in self.all.values_mut() {
            fetcher.advance(env, source);
            offsets.advance(env, source, coordinators, &mut copied);
        }
        if let Some(director) = Director::current(&mut self.director, env) {
            director.advance(env, self.all.values().map(|one| &one.source));
        }
        copied
    }

    /// Adds and removes mirrors, and gives them their addresses and credentials.
    fn follow_metadata(&mut self, env: &mut Env<'_, '_>) {
        let state = env.replicas.metadata.mirrors();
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
    fn scan_if_due(&mut self, env: &mut Env<'_, '_>) {
        let now = (env.replicas.metadata.end(), env.replicas.leadership_changes);
        let soon = (self.scanned != now).then(|| self.scanned_at.after_ms(env.interval_ms(100)));
        if !Mono::earliest([soon, self.scan_at]).is_some_and(|due| env.is_due(due)) {
            return;
        }
        (self.scanned, self.scanned_at) = (now, env.now());
        let mut report = NodeReport::default();
        for Mirrored { source, fetcher, offsets } in self.all.values_mut() {
            fetcher.scan(env, source);
            report.mirrors.push(report::of_mirror(env, source, fetcher, offsets, &self.keyring));
            report::of_copies(env, fetcher, &mut report.topics);
        }
        report::of_fenced(env, &mut report.topics);
        abort_after_cutover(env);
        let awaits_election = env.replicas.reelect_after_cutover(env.peers, env.turn.now.mono);
        let mut entries = env.replicas.metadata.mirrors().topics.values();
        let is_urgent = awaits_election
            || entries.any(|entry| entry.phase.is_stopping() || entry.is_being_fenced());
        let period_ms = env.interval_ms(if is_urgent { 50 } else { 5 });
        self.scan_at = (is_urgent || !self.all.is_empty()).then(|| env.after_ms(period_ms));
        if let Some((controller, _)) = env.replicas.leader_of(LogId::METADATA)
            && self.scan_at.is_some()
        {
            env.send(controller, MirrorMessage::Report { report });
        }
    }

    fn receive(&mut self, env: &mut Env<'_, '_>, from: NodeId, message: MirrorMessage) {
        match message {
            MirrorMessage::Report { report } => {
                if let Some(director) = Director::current(&mut self.director, env) {
                    director.on_report(env, from, report);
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
                let end_of = |log| self.all.values().find_map(|one| one.fetcher.end_of(env, log));
                let ends = logs.into_iter().map(LogId).filter_map(end_of).collect();
                env.send(from, MirrorMessage::Ends { ends });
            }
            MirrorMessage::Ends { ends } => {
                self.all.values_mut().for_each(|one| one.offsets.on_ends(env.now(), &ends));
            }
            MirrorMessage::Synced { .. } => {}
            MirrorMessage::WantCredentials { id } => self.keyring.send(env, from, id),
        }
    }

    /// Another node has sent the credentials that this one asked for.
    pub fn on_credentials(&mut self, id: u64, properties: &[u8]) {
        self.keyring.add(id, properties);
    }

    /// The disk has read the last records of a copy.
    pub fn on_read(&mut self, env: &mut Env<'_, '_>, log: LogId, number: u64, result: DiskResult) {
        let copier = self.all.values_mut().find_map(|one| one.fetcher.copiers.get_mut(&log));
        if let Some(copier) = copier {
            copier.on_read(env, number, result);
        }
    }

    /// See [`OffsetCopier::awaits`].
    pub fn awaits_offsets(
        &mut self,
        env: &mut Env<'_, '_>,
        mirror: &str,
        group: &str,
        asker: Asker,
    ) -> bool {
        self.follow_metadata(env);
        let known = self.all.get_mut(mirror).filter(|one| !one.source.mirror.without.offsets);
        known.is_some_and(|one| one.offsets.awaits(env, mirror, group, asker))
    }

    /// A coordinator could not store a group's offsets.
    pub fn on_refused(&mut self, mirror: &str, group: &str, why: &str) {
        if let Some(known) = self.all.get_mut(mirror) {
            known.offsets.on_refused(group, why);
        }
    }

    /// Runs a command on the controller.
    ///
    /// # Errors
    /// Its cause and remedy.
    pub fn command(
        &mut self,
        env: &mut Env<'_, '_>,
        command: MirrorCommand,
        credentials: Option<Bytes>,
    ) -> Result<MirrorReply, CommandError> {
        let director = Director::current(&mut self.director, env).expect("the caller leads");
        director.command(env, &mut self.keyring, command, credentials)
    }

    /// All mirrors and fences, on the controller.
    pub fn overview(
        &self,
        replicas: &Replicas,
        local: &Local,
        peers: &Peers,
        now: Now,
    ) -> MirrorOverview {
        let new = Director::default();
        self.director.as_deref().unwrap_or(&new).overview(replicas, local, peers, now)
    }

    pub fn fetched_bytes(&self) -> Vec<(String, u64)> {
        self.all.iter().map(|(name, one)| (name.clone(), one.fetcher.fetched_bytes())).collect()
    }
}

/// Aborts the transactions that a forced cut-over has left open.
fn abort_after_cutover(env: &mut Env<'_, '_>) {
    let (metadata, partitions) = (&env.replicas.metadata, &env.replicas.partitions);
    let entries = metadata.mirrors().topics.iter();
    let torn = entries.filter(|(_, entry)| entry.phase == Phase::Stopped && entry.is_forced);
    let all = torn.filter_map(|(id, _)| metadata.topic_by_id(*id)).flat_map(|t| &t.partitions);
    let led: Vec<LogId> = all.map(|one| one.log).filter(|log| partitions.leads(*log)).collect();
    for log in led {
        env.replicas.abort_after_cutover(env.local, env.turn.now, log);
    }
}
