//! One copy of group offsets: finds the groups' coordinators at the source, reads their offsets,
//! and limits those to the records that are committed here.

use super::CopiedGroup;
use crate::base::mirror::Note;
use crate::base::mirror::messages::{CopiedEnd, MirrorMessage};
use crate::group::copied::Copied;
use crate::group::offsets::Commit;
use crate::metadata::TopicId;
use crate::metadata::internal::{OFFSETS_TOPIC, partition_of};
use crate::mirror::Env;
use crate::mirror::locator::Locator;
use crate::mirror::port::{Lane, Line, Source, error_text};
use crate::mirror::view::{self, Absence, View};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono, Room};
use sordini_mutant::mutant;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_share_group_offsets as share;
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::list_groups::{ListGroupsRequest, ListGroupsResponse};
use sordini_wire::message::offset_fetch::OffsetFetchResponse;
use sordini_wire::message::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};
use sordini_wire::primitive::Str;

/// The most groups in a request, and that are stored in one turn.
const GROUPS_MAX: usize = 200;

/// Groups by the address of their coordinator.
type Placed = BTreeMap<String, Vec<Str>>;

#[derive(Clone, Debug, Default)]
enum Step {
    #[default]
    Idle,
    /// For the groups of these local coordinators.
    Locating(Vec<i32>),
    Listing(Vec<i32>, Vec<String>),
    Finding,
    /// Share groups are next.
    Fetching(Placed),
    FetchingStarts,
    /// Offsets belong to names, so the topics' IDs are checked afterwards.
    Checking,
    /// When the leaders here are asked again, and until when.
    Clamping(Mono, Mono),
    Storing,
}

#[derive(Clone, Debug)]
struct Position {
    topic: TopicId,
    partition: i32,
    log: LogId,
    offset: i64,
    metadata: Str,
}

#[derive(Clone, Debug)]
struct Found {
    group: Str,
    is_share: bool,
    /// False if it lacks an offset that may exist.
    is_whole: bool,
    positions: Vec<Position>,
}

/// How a round has ended.
#[derive(Clone, Debug, Default)]
pub(super) struct Outcome {
    /// Whether it has missed no group.
    pub is_complete: bool,
    pub is_unreachable: bool,
    /// The groups whose offsets are all stored as the source has them.
    pub whole: Vec<Str>,
    pub notes: Vec<Note>,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Round {
    pub began: Mono,
    /// Whether it waits for the records of its offsets, and for open transactions' offsets.
    is_urgent: bool,
    step: Step,
    line: Line,
    locator: Locator,
    /// The addresses of the source's coordinators that were asked.
    asked: BTreeSet<String>,
    found: Vec<Found>,
    /// When all of that had been read.
    read_at: Mono,
    /// The committed end of each copy, and whether the source had no more at that time.
    ends: BTreeMap<LogId, (u64, bool)>,
    outcome: Outcome,
}

impl Round {
    pub fn is_idle(&self) -> bool {
        matches!(self.step, Step::Idle)
    }

    fn lane(&self) -> Lane {
        if self.is_urgent { Lane::FirstOffsets } else { Lane::Offsets }
    }

    fn begin(&mut self, now: Mono, is_urgent: bool, step: Step) {
        (self.began, self.is_urgent, self.step) = (now, is_urgent, step);
        self.asked.clear();
        self.outcome = Outcome { is_complete: true, ..Outcome::default() };
    }

    /// Copies all groups of these partitions of `__consumer_offsets`.
    pub fn begin_with_all(
        &mut self,
        env: &mut Env<'_, '_>,
        source: &Source,
        coordinators: Vec<i32>,
    ) {
        self.begin(env.now(), false, Step::Locating(coordinators));
        self.locator.ask(env, source, Lane::Offsets, Some(Vec::new()));
    }

    /// Copies these groups.
    pub fn begin_with(&mut self, env: &mut Env<'_, '_>, source: &Source, groups: Vec<Str>) {
        self.begin(env.now(), true, Step::Finding);
        let request = FindCoordinatorRequest { coordinator_keys: groups, ..Default::default() };
        let address = self.locator.address(source);
        self.line.send(env, source, Lane::FirstOffsets, &address, &request);
    }

    pub fn on_ends(&mut self, now: Mono, ends: &[CopiedEnd]) {
        if let Step::Clamping(..) = self.step {
            let waited_ms = now.ms_since(self.read_at);
            for CopiedEnd { log, end, synced_ms } in ends {
                // Half of the wait may have been the message's way back.
                let is_final = synced_ms.is_some_and(|age_ms| age_ms < waited_ms / 2);
                self.ends.insert(LogId(*log), (*end, is_final));
            }
        }
    }

    /// Adds what is to be stored to `out`. Returns the outcome once.
    pub fn advance(
        &mut self,
        env: &mut Env<'_, '_>,
        source: &Source,
        out: &mut Vec<CopiedGroup>,
    ) -> Option<Outcome> {
        loop {
            let next = match &mut self.step {
                Step::Idle => return None,
                Step::Locating(coordinators) => {
                    let view = self.locator.poll(env, source)?;
                    let coordinators = std::mem::take(coordinators);
                    view.map(|view| self.list(env, source, &view, coordinators))
                }
                Step::Listing(coordinators, addresses) => {
                    let replies = self.line.poll(env)?.into_iter().map(|reply| reply.result);
                    let (own, addresses) =
                        (std::mem::take(coordinators), std::mem::take(addresses));
                    Ok(self.on_listed(
                        env,
                        source,
                        &own,
                        addresses.into_iter().zip(replies).collect(),
                    ))
                }
                Step::Finding => {
                    let response = self.line.poll_one(env)?;
                    let response = response.inspect_err(|_| self.locator.distrust());
                    response.map(|response| self.on_found(env, source, response))
                }
                Step::Fetching(shares) => {
                    let replies = self.line.poll(env)?;
                    let shares = std::mem::take(shares);
                    replies
                        .into_iter()
                        .for_each(|reply| self.on_offsets(env, source, reply.result));
                    Ok(self.fetch_starts(env, source, shares))
                }
                Step::FetchingStarts => {
                    let replies = self.line.poll(env)?;
                    replies.into_iter().for_each(|reply| self.on_starts(env, source, reply.result));
                    Ok(self.check(env, source))
                }
                Step::Checking => {
                    self.locator.poll(env, source)?.map(|view| self.on_checked(env, &view))
                }
                Step::Clamping(ask_at, until) => {
                    let timers = (*ask_at, *until);
                    Ok(self.await_ends(env, timers)?)
                }
                Step::Storing => return self.store(env, source, out),
            };
            self.step = next.unwrap_or_else(|why| {
                self.miss("", why);
                self.outcome.is_unreachable = true;
                self.found.clear();
                Step::Storing
            });
        }
    }

    /// A group, or any number of them, could not be read.
    fn miss(&mut self, group: &str, why: String) {
        self.outcome.is_complete = false;
        self.outcome.notes.push(Note::new("group", group, why));
    }

    /// The same for an error code. Without the right to a group, a retry would not help.
    fn on_error(&mut self, group: &Str, code: i16) {
        match ErrorCode(code) {
            ErrorCode::GROUP_AUTHORIZATION_FAILED => {
                let why = "the mirror's principal needs Describe on it at the source";
                self.outcome.notes.push(Note::new("group", group, why));
                self.outcome.whole.push(group.detached());
            }
            ErrorCode::GROUP_ID_NOT_FOUND => self.outcome.whole.push(group.detached()),
            code if code.is_retriable() => self.outcome.is_complete = false,
            _ => self.miss(group, error_text(code)),
        }
    }

    fn list(&mut self, env: &mut Env<'_, '_>, source: &Source, view: &View, own: Vec<i32>) -> Step {
        self.outcome.is_complete &= view.is_confirmed;
        for address in view.brokers.values() {
            self.line.send(env, source, Lane::Offsets, address, &ListGroupsRequest::default());
        }
        Step::Listing(own, view.brokers.values().cloned().collect())
    }

    fn on_listed(
        &mut self,
        env: &mut Env<'_, '_>,
        source: &Source,
        own: &[i32],
        replies: Vec<(String, Result<ListGroupsResponse, String>)>,
    ) -> Step {
        let count = env.replicas.metadata.topic(OFFSETS_TOPIC).map_or(1, |t| t.partitions.len());
        let [mut groups, mut shares] = [Placed::new(), Placed::new()];
        for (address, reply) in replies {
            let Ok(response) = reply.map_err(|why| self.miss("", why)) else { continue };
            if response.error_code != 0 {
                self.on_error(&Str::EMPTY, response.error_code);
            }
            for group in response.groups {
                if own.contains(&partition_of(&group.group_id, count)) {
                    let placed =
                        if &*group.protocol_type == "share" { &mut shares } else { &mut groups };
                    placed.entry(address.clone()).or_default().push(group.group_id);
                }
            }
        }
        self.fetch(env, source, &groups);
        Step::Fetching(shares)
    }

    fn on_found(
        &mut self,
        env: &mut Env<'_, '_>,
        source: &Source,
        response: FindCoordinatorResponse,
    ) -> Step {
        let mut groups = Placed::new();
        for found in response.coordinators {
            match found.error_code {
                0 => groups
                    .entry(view::address(&found.host, found.port))
                    .or_default()
                    .push(found.key),
                code => self.on_error(&found.key, code),
            }
        }
        self.fetch(env, source, &groups);
        Step::Fetching(Placed::new())
    }

    fn fetch(&mut self, env: &mut Env<'_, '_>, source: &Source, groups: &Placed) {
        let group = |id: &Str| OffsetFetchRequestGroup {
            group_id: id.clone(),
            topics: None,
            ..Default::default()
        };
        self.asked.extend(groups.keys().cloned());
        for (address, groups) in groups {
            for some in groups.chunks(GROUPS_MAX) {
                let (groups, require_stable) = (some.iter().map(group).collect(), self.is_urgent);
                let request = OffsetFetchRequest { groups, require_stable, ..Default::default() };
                self.line.send(env, source, self.lane(), address, &request);
            }
        }
    }

    fn on_offsets(
        &mut self,
        env: &Env<'_, '_>,
        source: &Source,
        reply: Result<OffsetFetchResponse, String>,
    ) {
        let Ok(response) = reply.map_err(|why| self.miss("", why)) else { return };
        for group in response.groups {
            if group.error_code != 0 {
                self.on_error(&group.group_id, group.error_code);
                continue;
            }
            let mut found = Found::new(&group.group_id, false);
            for topic in &group.topics {
                for one in &topic.partitions {
                    let metadata = one.metadata.as_ref().map_or(Str::EMPTY, Str::detached);
                    let value = (one.error_code == 0).then_some((one.committed_offset, metadata));
                    found.add(env, source, (&topic.name, one.partition_index), value);
                }
            }
            self.found.push(found);
        }
    }

    fn fetch_starts(&mut self, env: &mut Env<'_, '_>, source: &Source, groups: Placed) -> Step {
        let group = |id: &Str| share::DescribeShareGroupOffsetsRequestGroup {
            group_id: id.clone(),
            topics: None,
            ..Default::default()
        };
        self.asked.extend(groups.keys().cloned());
        for (address, groups) in &groups {
            for some in groups.chunks(GROUPS_MAX) {
                let groups = some.iter().map(group).collect();
                let request =
                    share::DescribeShareGroupOffsetsRequest { groups, ..Default::default() };
                self.line.send(env, source, Lane::Offsets, address, &request);
            }
        }
        Step::FetchingStarts
    }

    fn on_starts(
        &mut self,
        env: &Env<'_, '_>,
        source: &Source,
        reply: Result<share::DescribeShareGroupOffsetsResponse, String>,
    ) {
        let Ok(response) = reply.map_err(|why| self.miss("", why)) else { return };
        for group in response.groups {
            if group.error_code != 0 {
                self.on_error(&group.group_id, group.error_code);
                continue;
            }
            let mut found = Found::new(&group.group_id, true);
            for topic in &group.topics {
                for one in &topic.partitions {
                    let value = (one.error_code == 0).then_some((one.start_offset, Str::EMPTY));
                    found.add(env, source, (&topic.topic_name, one.partition_index), value);
                }
            }
            self.found.push(found);
        }
    }

    fn positions(&self) -> impl Iterator<Item = &Position> {
        self.found.iter().flat_map(|found| &found.positions)
    }

    fn check(&mut self, env: &mut Env<'_, '_>, source: &Source) -> Step {
        self.read_at = env.now();
        let topics: BTreeSet<TopicId> = self.positions().map(|position| position.topic).collect();
        let name = |id| Some(env.replicas.metadata.topic_by_id(id)?.name.to_string());
        let names = topics.into_iter().filter_map(name).collect();
        self.locator.ask(env, source, self.lane(), Some(names));
        Step::Checking
    }

    fn on_checked(&mut self, env: &Env<'_, '_>, view: &View) -> Step {
        let metadata = &env.replicas.metadata;
        // A broker that is cut off from its cluster still serves the groups that it had.
        let is_deposed = self.asked.iter().any(|address| !view.lists(address));
        if is_deposed || !view.is_confirmed {
            self.outcome.is_complete = false;
            self.outcome.whole.clear();
            self.found.retain(|_| !is_deposed);
        }
        for found in &mut self.found {
            found.is_whole &= view.is_confirmed;
            found.positions.retain(|Position { topic, .. }| {
                let known = metadata.topic_by_id(*topic).zip(metadata.mirrors().topics.get(topic));
                let seen = known.map(|(topic, entry)| view.topic(&topic.name, entry.source_id));
                found.is_whole &= !matches!(seen, Some(Err(why)) if why != Absence::Recreated);
                matches!(seen, Some(Ok(_)))
            });
        }
        Step::Clamping(env.now(), env.now().after_ms(env.interval_ms(5)))
    }

    /// The highest offset that a group may have here, and whether that will not rise. None if it is
    /// unknown, or nothing is copied any more.
    fn limit(&self, env: &Env<'_, '_>, position: &Position) -> Option<(u64, bool)> {
        let entry = env.replicas.metadata.mirrors().topics.get(&position.topic)?;
        let known = self.ends.get(&position.log).copied();
        let limit = match entry.finals.get(position.partition as usize) {
            Some(state) => Some((state.end, true)),
            None if !entry.phase.is_copy() => Some((0, true)),
            None => {
                known.map(|(end, is_final)| (end, is_final || entry.has_failed(position.partition)))
            }
        };
        limit.filter(|_| entry.takes_offsets())
    }

    /// Asks the leaders here until they have responded, or have the records.
    fn await_ends(&mut self, env: &mut Env<'_, '_>, (ask_at, until): (Mono, Mono)) -> Option<Step> {
        if !env.is_due(ask_at) {
            return None;
        }
        let is_open = |position: &&Position| match self.limit(env, position) {
            Some((end, is_final)) => self.is_urgent && !is_final && position.offset > end as i64,
            None => true,
        };
        let logs: BTreeSet<LogId> = self.positions().filter(is_open).map(|one| one.log).collect();
        if logs.is_empty() || until <= env.now() {
            return Some(Step::Storing);
        }
        let mut by_leader: BTreeMap<_, Vec<u64>> = BTreeMap::new();
        for log in logs {
            if let Some((leader, _)) = env.replicas.leader_of(log) {
                by_leader.entry(leader).or_default().push(log.0);
            }
        }
        for (leader, logs) in by_leader {
            env.send(leader, MirrorMessage::WantEnds { logs });
        }
        let waited_ms = env.now().ms_since(self.read_at);
        self.step = Step::Clamping(env.after_ms(env.interval_ms(500).max(waited_ms / 4)), until);
        None
    }

    fn store(
        &mut self,
        env: &mut Env<'_, '_>,
        source: &Source,
        out: &mut Vec<CopiedGroup>,
    ) -> Option<Outcome> {
        if env.replicas.storage().room() != Room::Free && !self.found.is_empty() {
            self.outcome.is_complete = false;
            self.found.clear();
        }
        for found in self.found.split_off(self.found.len().saturating_sub(GROUPS_MAX)) {
            out.extend(self.clamp(env, source, found));
        }
        if !self.found.is_empty() {
            env.after_ms(0);
            return None;
        }
        self.step = Step::Idle;
        self.ends.clear();
        Some(std::mem::take(&mut self.outcome))
    }

    fn clamp(&mut self, env: &Env<'_, '_>, source: &Source, found: Found) -> Option<CopiedGroup> {
        let Found { group, is_share, mut is_whole, positions } = found;
        let (mut offsets, mut starts) = (Vec::new(), Vec::new());
        for position in positions {
            let topic = env.replicas.metadata.topic_by_id(position.topic);
            let (Some(topic), Some((end, is_final))) = (topic, self.limit(env, &position)) else {
                (is_whole, self.outcome.is_complete) = (false, false);
                continue;
            };
            let offset = mutant!(W06, position.offset.min(end as i64), position.offset);
            let is_clamped = offset < position.offset;
            is_whole &= is_final || !is_clamped;
            let (topic_id, partition) = (topic.id.into(), position.partition);
            if is_share {
                starts.push(((topic_id, partition), offset));
                continue;
            }
            let (topic, metadata) = (Str::from(&*topic.name), position.metadata);
            // The source's leader epochs mean nothing here.
            let (leader_epoch, kept_ms) = (-1, None);
            let commit =
                Commit { topic, topic_id, partition, offset, leader_epoch, metadata, kept_ms };
            offsets.push(Copied { commit, is_clamped });
        }
        match is_whole {
            true if self.is_urgent => self.outcome.whole.push(group.clone()),
            false if self.is_urgent => self.outcome.is_complete = false,
            _ => {}
        }
        let is_empty = offsets.is_empty() && starts.is_empty();
        (!is_empty).then(|| CopiedGroup { mirror: source.name.clone(), group, offsets, starts })
    }
}

impl Found {
    fn new(group: &Str, is_share: bool) -> Found {
        Found { group: group.detached(), is_share, is_whole: true, positions: Vec::new() }
    }

    /// Adds a partition if its topic is mirrored. `value` is none after an error.
    fn add(
        &mut self,
        env: &Env<'_, '_>,
        source: &Source,
        place: (&Str, i32),
        value: Option<(i64, Str)>,
    ) {
        let Some((topic, entry)) = env.replicas.metadata.mirror_topic(place.0) else { return };
        if !entry.is_of(&source.name) || !entry.takes_offsets() {
            return;
        }
        match (topic.partition(place.1), value) {
            (Some(known), Some((offset @ 0.., metadata))) => {
                let (topic, partition, log) = (topic.id, place.1, known.log);
                self.positions.push(Position { topic, partition, log, offset, metadata });
            }
            (Some(_), None) => self.is_whole = false,
            _ => {}
        }
    }
}
