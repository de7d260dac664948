//! Routes between mirrors, their sources, the controller and the group coordinators.

use super::{Lent, Node};
use crate::base::commands::CommandError;
use crate::base::mirror::{MirrorCommand, MirrorOverview, MirrorReply};
use crate::context::{Stage, TurnContext};
use crate::controller::Drafting;
use crate::coordinator::Coordinators;
use crate::metadata::TopicId;
use crate::mirror::{Asker, CopiedGroup, Env, Mirrors};
use crate::seam::Outbox;
use crate::seam::source::SourceCompletion;
use bytes::Bytes;
use sordini_btree::BTreeSet;
use sordini_log::{Mono, Now};

impl Node {
    /// All mirrors and fences. Only the controller knows their state.
    pub fn mirror_overview(&self, now: Now) -> Option<MirrorOverview> {
        let Node { mirrors, replicas, local, peers, .. } = self;
        replicas.is_controller().then(|| mirrors.overview(replicas, local, peers, now))
    }

    /// The bytes that this process has fetched for each mirror.
    pub fn mirrored_bytes(&self) -> Vec<(String, u64)> {
        self.mirrors.fetched_bytes()
    }

    pub(crate) fn on_source(&mut self, now: Mono, completion: SourceCompletion) {
        self.source_port.complete(now, completion);
    }

    /// End of a turn: sends the requests to the sources.
    pub(crate) fn flush_sources(&mut self, out: &mut Outbox) {
        self.source_port.flush(out);
    }

    pub(super) fn lend_mirrors<'a, 'b>(
        &'a mut self,
        turn: &'a mut TurnContext<'b>,
    ) -> (&'a mut Mirrors, &'a Coordinators, Env<'a, 'b>) {
        let Node { controller, replicas, local, peers, rng, clients, confidence, .. } = self;
        let drafting = Drafting { rng, meters: &mut clients.meters, confidence };
        let port = &mut self.source_port;
        let env = Env { controller, replicas, local, peers, drafting, turn, port };
        (&mut self.mirrors, &self.coordinators, env)
    }

    /// End of a turn: does the work that is due.
    pub(super) fn flush_mirrors(&mut self, ctx: &mut TurnContext<'_>) {
        if self.local.stage != Stage::Serving || self.replicas.metadata.mirrors().is_unused() {
            return self.source_port.rest();
        }
        let (mirrors, coordinators, mut env) = self.lend_mirrors(ctx);
        let loaded = || {
            let next = |index: i32| coordinators.groups().from(index).map(|(index, _)| index);
            std::iter::successors(next(0), |index| next(index + 1)).collect()
        };
        for copied in mirrors.flush(&mut env, &loaded) {
            self.store_copied(ctx, copied);
        }
    }

    fn store_copied(&mut self, ctx: &mut TurnContext<'_>, copied: CopiedGroup) {
        let CopiedGroup { mirror, group, offsets, starts } = copied;
        let (Lent { coordinators, replicas, .. }, mut cx) = self.lend(ctx);
        let stored =
            coordinators.coordinate(replicas, &mut cx, &group, |groups, turn| {
                match starts.is_empty() {
                    true => groups.copy_offsets(turn, &group, offsets),
                    false => groups.copy_starts(turn, &group, starts),
                }
            });
        // If the coordinator has moved, its successor copies them.
        if let Ok((Err(why), _)) = stored {
            self.mirrors.on_refused(&mirror, &group, why);
        }
    }

    /// Runs a command on the controller.
    pub(crate) fn command_mirror(
        &mut self,
        ctx: &mut TurnContext<'_>,
        command: MirrorCommand,
        credentials: Option<Bytes>,
    ) -> Result<MirrorReply, CommandError> {
        let (mirrors, _, mut env) = self.lend_mirrors(ctx);
        mirrors.command(&mut env, command, credentials)
    }

    /// Whether a group's offsets in these topics must be copied before a request is served.
    pub(crate) fn awaits_offsets(
        &mut self,
        ctx: &mut TurnContext<'_>,
        group: &str,
        topics: &BTreeSet<TopicId>,
        asker: Asker,
    ) -> bool {
        let Ok(log) = self.coordinators.offsets_log(&self.replicas, group) else { return false };
        let (mirrors, coordinators, mut env) = self.lend_mirrors(ctx);
        let index = env.replicas.partition(log).index;
        let Some((_, groups)) = coordinators.groups().from(index) else { return false };
        let metadata = &env.replicas.metadata;
        let mirror_of = |id: &TopicId| {
            let entry = metadata.mirrors().topics.get(id).filter(|entry| entry.takes_offsets())?;
            let has_moved = match asker {
                Asker::ShareJoin => groups.has_started(group, (*id).into()),
                _ => groups.has_moved(metadata, group, &metadata.topic_by_id(*id)?.name),
            };
            (!has_moved).then(|| entry.mirror.clone())
        };
        let names: BTreeSet<String> = topics.iter().filter_map(mirror_of).collect();
        // Each mirror must learn of the request.
        let mut awaits = false;
        for name in names {
            awaits |= mirrors.awaits_offsets(&mut env, &name, group, asker);
        }
        awaits
    }
}
