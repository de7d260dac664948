//! One copy of group offsets: finds the groups' coordinators at the source, reads their offsets,
//! and limits those to the records that are committed here.

use super::listing::Listing;
use super::{CopiedGroup, Holdings};
use crate::base::mirror::messages::{CopiedEnd, MirrorMessage};
use crate::base::mirror::{Note, Phase};
use crate::base::store_status::Tagged;
use crate::group::copied::Copied;
use crate::group::offsets::Commit;
use crate::metadata::internal::{OFFSETS_TOPIC, partition_of};
use crate::metadata::mirrors::MirrorTopic;
use crate::metadata::{FeatureLevel, Metadata, TopicId};
use crate::mirror::locator::Locator;
use crate::mirror::port::{Lane, Line, Port, Source, error_text, is_unsupported};
use crate::mirror::view::{self, Absence, View};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono};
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
/// The position in a partition for which the source has no offset any more.
const GONE: i64 = -1;
/// A smaller advance of the copies may be the jitter of reports, ms.
const PROGRESS_MS: u64 = 500;
const OFFLINE: &str = "a partition of the source's __consumer_offsets has no available leader";
const UNKNOWN: &str = "those of an offline coordinator would go unnoticed: grant the mirror's \
                       principal Describe on the source's __consumer_offsets";
const HELD: &str = "their offsets do not advance while a copy stalls, which may have their \
                    output. A paused copy does not count";

/// Groups by the address of their coordinator.
type Placed = BTreeMap<String, Vec<Str>>;

#[derive(Clone, Debug, Default)]
enum Step {
    #[default]
    Idle,
    /// For the groups of these local coordinators, or for those that wait.
    Locating(Vec<i32>),
    Listing(Vec<i32>, View),
    /// With the groups and the share groups whose coordinators are known.
    Finding(Placed, Placed),
    /// Share groups are next.
    Fetching(Placed),
    FetchingStarts,
    /// Offsets belong to names, so the topics' IDs are checked afterwards.
    Checking,
    /// When the leaders here are asked again, and until when.
    Clamping(Mono, Mono),
    /// It waits for all copies to catch up.
    Holding,
    Storing,
}

#[derive(Clone, Debug)]
struct Position {
    topic: TopicId,
    partition: i32,
    log: LogId,
    offset: i64,
    metadata: Str,
    /// False if it is needed now: its group is moving, or its topic has moved.
    may_be_held: bool,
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
    /// Whether offsets were kept from advancing.
    pub is_held: bool,
    /// The groups whose offsets are all stored as the source has them.
    pub whole: Vec<Str>,
    /// The waiting share groups whose records are not all copied.
    pub lagging: BTreeSet<Str>,
    pub notes: Vec<Note>,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Round {
    pub began: Mono,
    /// The revision of a cut-over that waits for its final offsets.
    pub cutover: Option<u64>,
    /// Whether a share group waits for its end.
    pub is_hurried: bool,
    /// The groups that wait, with their topics.
    waiting: BTreeMap<Str, BTreeSet<TopicId>>,
    /// Whether all running copies have caught up with `read_at`.
    is_synced: bool,
    /// When they last came closer to that, and their lag then, ms.
    progress: (Mono, u64),
    listing: Listing,
    /// Until when the source is not asked for `__consumer_offsets`, since it has denied that.
    denied_until: Mono,
    /// Whether it has only groups that wait. It then waits for open transactions' offsets.
    is_urgent: bool,
    step: Step,
    line: Line,
    locator: Locator,
    /// The addresses of the source's coordinators that were asked.
    asked: BTreeSet<String>,
    /// Those of the source's brokers before that, and whether others had confirmed them.
    listed: BTreeSet<String>,
    was_confirmed: bool,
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

    pub fn is_storing(&self) -> bool {
        matches!(self.step, Step::Storing)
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
        port: &mut Port,
        source: &Source,
        coordinators: Vec<i32>,
        shares: BTreeMap<Str, BTreeSet<TopicId>>,
    ) {
        self.begin(port.now(), false, Step::Locating(coordinators));
        self.waiting = shares;
        let topic = (self.denied_until <= port.now()).then(|| OFFSETS_TOPIC.to_owned());
        self.locator.ask(port, source, Lane::Offsets, Some(Vec::from_iter(topic)));
    }

    /// Copies these groups.
    pub fn begin_with(
        &mut self,
        port: &mut Port,
        source: &Source,
        groups: BTreeMap<Str, BTreeSet<TopicId>>,
    ) {
        self.begin(port.now(), true, Step::Locating(Vec::new()));
        self.waiting = groups;
        self.locator.ask(port, source, self.lane(), Some(Vec::new()));
    }

    fn on_located(&mut self, port: &mut Port, source: &Source, view: View, own: Vec<i32>) -> Step {
        self.outcome.is_complete &= view.is_confirmed;
        self.listed = view.brokers.values().cloned().collect();
        self.was_confirmed = view.is_confirmed;
        if !self.is_urgent {
            return self.list(port, source, view, own);
        }
        self.find(port, source, &Vec::from_iter(self.waiting.keys().cloned()));
        Step::Finding(Placed::new(), Placed::new())
    }

    fn find(&mut self, port: &mut Port, source: &Source, groups: &[Str]) {
        let address = self.locator.address(source);
        for some in groups.chunks(GROUPS_MAX) {
            let request =
                FindCoordinatorRequest { coordinator_keys: some.to_vec(), ..Default::default() };
            self.line.send(port, source, self.lane(), &address, &request);
        }
    }

    pub fn on_synced(&mut self, now: Mono, age_ms: u64) {
        self.is_synced |= age_ms < now.ms_since(self.read_at);
        let (at, lag_ms) = self.progress;
        // The lag of a stalled copy grows as fast as time passes.
        if age_ms.saturating_add(PROGRESS_MS) <= lag_ms.saturating_add(now.ms_since(at)) {
            self.progress = (now, age_ms);
        }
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
        port: &mut Port,
        here: Holdings<'_>,
        source: &Source,
        out: &mut Vec<CopiedGroup>,
    ) -> Option<Outcome> {
        let metadata = here.metadata;
        loop {
            let next = match &mut self.step {
                Step::Idle => return None,
                Step::Locating(coordinators) => {
                    let view = self.locator.poll(port, source)?;
                    let coordinators = std::mem::take(coordinators);
                    view.map(|view| self.on_located(port, source, view, coordinators))
                }
                Step::Listing(coordinators, view) => {
                    let replies = self.line.poll(port)?.into_iter().map(|reply| reply.result);
                    let (own, view) = (std::mem::take(coordinators), std::mem::take(view));
                    Ok(self.on_listed(port, here, source, &own, &view, replies.collect()))
                }
                Step::Finding(groups, shares) => {
                    let responses = self.line.poll_all(port)?;
                    let (groups, shares) = (std::mem::take(groups), std::mem::take(shares));
                    responses.inspect_err(|_| self.locator.distrust()).map(|responses| {
                        self.on_found(port, source, groups, responses);
                        Step::Fetching(shares)
                    })
                }
                Step::Fetching(shares) => {
                    let replies = self.line.poll(port)?;
                    let shares = std::mem::take(shares);
                    replies
                        .into_iter()
                        .for_each(|reply| self.on_offsets(here, source, reply.result));
                    Ok(self.fetch_starts(port, source, shares))
                }
                Step::FetchingStarts => {
                    let replies = self.line.poll(port)?;
                    replies
                        .into_iter()
                        .for_each(|reply| self.on_starts(metadata, source, reply.result));
                    Ok(self.check(port, metadata, source))
                }
                Step::Checking => self
                    .locator
                    .poll(port, source)?
                    .map(|view| self.on_checked(port, metadata, &view)),
                Step::Clamping(ask_at, until) => {
                    let timers = (*ask_at, *until);
                    Ok(self.await_ends(port, here, timers)?)
                }
                Step::Holding => Ok(self.hold(port)?),
                Step::Storing => return self.store(port, here, source, out),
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
        // Without a name, the age of the last complete round says what is missing.
        self.outcome.notes.push(match group {
            "" => Note::new("group", "", why),
            _ => Note::missing("group", group, why),
        });
    }

    /// The same for an error code. Without the right to a group, a retry would not help.
    fn on_error(&mut self, group: &Str, code: i16) {
        match ErrorCode(code) {
            ErrorCode::GROUP_AUTHORIZATION_FAILED => {
                let why = "the mirror's principal needs Describe on it at the source";
                self.outcome.notes.push(Note::missing("group", group, why));
                self.outcome.whole.push(group.detached());
            }
            ErrorCode::GROUP_ID_NOT_FOUND => self.outcome.whole.push(group.detached()),
            code if code.is_retriable() => self.outcome.is_complete = false,
            _ => self.miss(group, error_text(code)),
        }
    }

    fn list(&mut self, port: &mut Port, source: &Source, view: View, own: Vec<i32>) -> Step {
        let request = ListGroupsRequest { unknown_tags: ().to_tags(), ..Default::default() };
        for address in view.brokers.values() {
            self.line.send(port, source, Lane::Offsets, address, &request);
        }
        Step::Listing(own, view)
    }

    fn on_listed(
        &mut self,
        port: &mut Port,
        here: Holdings<'_>,
        source: &Source,
        own: &[i32],
        view: &View,
        replies: Vec<Result<ListGroupsResponse, String>>,
    ) -> Step {
        let metadata = here.metadata;
        self.listing = Listing::of(view, &Vec::from_iter(replies.iter().flatten()));
        match self.listing {
            Listing::Incomplete if mutant!(Y04, true, false) => self.miss("", OFFLINE.into()),
            Listing::Unknown => self.outcome.notes.push(Note::warning("group", "", UNKNOWN)),
            _ => {}
        }
        if self.denied_until <= self.began && Listing::by_leaders(view) == Listing::Unknown {
            self.denied_until = port.now().after_ms(port.timing.denied_retry_ms);
        }
        // A list proves no deletion, so the coordinator of each unlisted group is asked.
        let topics = metadata
            .mirrored(&source.name)
            .filter(|(_, e)| e.takes_offsets() && self.may_delete(e));
        let mut unlisted =
            BTreeSet::from_iter(topics.flat_map(|(topic, _)| (here.groups_of)(&topic.name)));
        let count = metadata.topic(OFFSETS_TOPIC).map_or(1, |t| t.partitions.len());
        let [mut groups, mut shares] = [Placed::new(), Placed::new()];
        for (address, reply) in view.brokers.values().zip(replies) {
            let Ok(response) = reply.map_err(|why| self.miss("", why)) else { continue };
            if response.error_code != 0 {
                self.on_error(&Str::EMPTY, response.error_code);
            }
            for group in response.groups {
                unlisted.remove(&group.group_id);
                if own.contains(&partition_of(&group.group_id, count)) {
                    let placed =
                        if &*group.protocol_type == "share" { &mut shares } else { &mut groups };
                    placed.entry(address.clone()).or_default().push(group.group_id);
                }
            }
        }
        if self.outcome.is_complete {
            self.find(port, source, &Vec::from_iter(unlisted));
        }
        Step::Finding(groups, shares)
    }

    fn on_found(
        &mut self,
        port: &mut Port,
        source: &Source,
        mut groups: Placed,
        responses: Vec<FindCoordinatorResponse>,
    ) {
        for found in responses.into_iter().flat_map(|response| response.coordinators) {
            match found.error_code {
                0 => groups
                    .entry(view::address(&found.host, found.port))
                    .or_default()
                    .push(found.key),
                code => self.on_error(&found.key, code),
            }
        }
        self.fetch(port, source, &groups);
    }

    fn fetch(&mut self, port: &mut Port, source: &Source, groups: &Placed) {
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
                self.line.send(port, source, self.lane(), address, &request);
            }
        }
    }

    fn on_offsets(
        &mut self,
        here: Holdings<'_>,
        source: &Source,
        reply: Result<OffsetFetchResponse, String>,
    ) {
        let Ok(response) = reply.map_err(|why| self.miss("", why)) else { return };
        for group in response.groups {
            if ![0, ErrorCode::GROUP_ID_NOT_FOUND.0].contains(&group.error_code) {
                self.on_error(&group.group_id, group.error_code);
                continue;
            }
            let mut found = Found::new(&group.group_id, false);
            let mut gone = BTreeSet::from_iter((here.copies_of)(&group.group_id));
            for topic in &group.topics {
                for one in &topic.partitions {
                    let metadata = one.metadata.as_ref().map_or(Str::EMPTY, Str::detached);
                    let value = (one.error_code == 0).then_some((one.committed_offset, metadata));
                    if one.error_code != 0 || one.committed_offset >= 0 {
                        gone.remove(&(topic.name.clone(), one.partition_index));
                        let place = (&topic.name, one.partition_index);
                        self.add(here.metadata, source, &mut found, place, value);
                    }
                }
            }
            for (topic, partition) in gone {
                let value = Some((GONE, Str::EMPTY));
                self.add(here.metadata, source, &mut found, (&topic, partition), value);
            }
            self.found.push(found);
        }
    }

    fn fetch_starts(&mut self, port: &mut Port, source: &Source, groups: Placed) -> Step {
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
                self.line.send(port, source, Lane::Offsets, address, &request);
            }
        }
        Step::FetchingStarts
    }

    fn on_starts(
        &mut self,
        metadata: &Metadata,
        source: &Source,
        reply: Result<share::DescribeShareGroupOffsetsResponse, String>,
    ) {
        if reply.as_ref().is_err_and(|why| is_unsupported(why)) {
            let why = "the source does not reveal the offsets of its share groups";
            return self.outcome.notes.push(Note::missing("group", "", why));
        }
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
                    let place = (&topic.topic_name, one.partition_index);
                    self.add(metadata, source, &mut found, place, value);
                }
            }
            self.found.push(found);
        }
    }

    /// After its final offsets, the source may be dismantled without effect here.
    fn may_delete(&self, entry: &MirrorTopic) -> bool {
        entry.phase.is_copy() && entry.failures.is_empty() || self.cutover == Some(entry.revision)
    }

    /// Adds a partition if its offsets are copied. `value` is none after an error.
    fn add(
        &mut self,
        metadata: &Metadata,
        source: &Source,
        found: &mut Found,
        (name, partition): (&Str, i32),
        value: Option<(i64, Str)>,
    ) {
        let Some((topic, entry)) = metadata.mirror_topic(name) else { return };
        let is_awaited = self.waiting.get(&found.group).is_some_and(|all| all.contains(&topic.id));
        let is_taken = entry.takes_offsets() || is_awaited && entry.phase == Phase::Paused;
        let known = topic.partition(partition).filter(|_| is_taken && entry.is_of(&source.name));
        let Some(log) = known.map(|known| known.log) else { return };
        match value {
            Some((..0, _)) if found.is_share || !self.may_delete(entry) => {}
            Some((offset, metadata)) => {
                let may_be_held = entry.phase.is_copy() && !self.waiting.contains_key(&found.group);
                self.outcome.is_held |= may_be_held;
                let topic = topic.id;
                found.positions.push(Position {
                    topic,
                    partition,
                    log,
                    offset,
                    metadata,
                    may_be_held,
                });
            }
            None => (found.is_whole, self.outcome.is_complete) = (false, false),
        }
    }

    fn positions(&self) -> impl Iterator<Item = &Position> {
        self.found.iter().flat_map(|found| &found.positions)
    }

    fn check(&mut self, port: &mut Port, metadata: &Metadata, source: &Source) -> Step {
        // An older controller does not say when the copies have caught up.
        let is_told = metadata.feature_level() >= FeatureLevel::COPIED_OFFSETS;
        (self.read_at, self.is_synced) = (port.now(), mutant!(Y06, !is_told, true));
        self.progress = (port.now(), u64::MAX);
        let topics: BTreeSet<TopicId> = self.positions().map(|position| position.topic).collect();
        let name = |id| Some(metadata.topic_by_id(id)?.name.to_string());
        let offsets = matches!(self.listing, Listing::LedBy(_)).then(|| OFFSETS_TOPIC.to_owned());
        let names = topics.into_iter().filter_map(name).chain(offsets).collect();
        self.locator.ask(port, source, self.lane(), Some(names));
        Step::Checking
    }

    fn on_checked(&mut self, port: &Port, metadata: &Metadata, view: &View) -> Step {
        if matches!(self.listing, Listing::LedBy(_)) && Listing::by_leaders(view) != self.listing {
            self.outcome.is_complete = false;
        }
        // A broker that is cut off from its cluster still serves the groups that it had. It may
        // have lost its controller after the first view, or have it back before this one.
        let is_deposed =
            self.asked.iter().any(|one| !view.lists(one) || !self.listed.contains(one));
        let is_confirmed = view.is_confirmed && self.was_confirmed;
        if is_deposed || !is_confirmed {
            self.outcome.is_complete = false;
            self.outcome.whole.clear();
            self.found.retain(|_| !is_deposed);
        }
        for found in &mut self.found {
            found.is_whole &= is_confirmed;
            found.positions.retain(|Position { topic, offset, .. }| {
                let known = metadata.topic_by_id(*topic).zip(metadata.mirrors().topics.get(topic));
                let seen = known.map(|(topic, entry)| view.topic(&topic.name, entry.source_id));
                // The copy of a deleted topic stays, and so do its offsets.
                if *offset == GONE && matches!(seen, Some(Err(Absence::Deleted))) {
                    return false;
                }
                found.is_whole &= !matches!(seen, Some(Err(why)) if why != Absence::Recreated);
                matches!(seen, Some(Ok(_))) && (*offset != GONE || view.is_confirmed)
            });
        }
        Step::Clamping(port.now(), port.now().after_ms(port.timing.ends_wait_ms))
    }

    /// The highest offset that a group may have here, and whether that will not rise. None if it is
    /// unknown, or nothing is copied any more.
    fn limit(&self, metadata: &Metadata, position: &Position) -> Option<(u64, bool)> {
        let entry = metadata.mirrors().topics.get(&position.topic)?;
        let known = self.ends.get(&position.log).copied();
        let limit = match entry.finals.get(position.partition as usize) {
            Some(state) => Some((state.end, true)),
            None if !entry.phase.is_copy() => Some((0, true)),
            None => {
                known.map(|(end, is_final)| (end, is_final || entry.has_failed(position.partition)))
            }
        };
        limit.filter(|_| entry.takes_offsets() || entry.phase == Phase::Paused)
    }

    /// Asks the leaders here until they have responded, or have the records.
    fn await_ends(
        &mut self,
        port: &mut Port,
        here: Holdings<'_>,
        (ask_at, until): (Mono, Mono),
    ) -> Option<Step> {
        if !port.is_due(ask_at) {
            return None;
        }
        let is_open = |position: &&Position| match self.limit(here.metadata, position) {
            Some((end, is_final)) => {
                !position.may_be_held && !is_final && position.offset > end as i64
            }
            None => true,
        };
        let logs: BTreeSet<LogId> = self.positions().filter(is_open).map(|one| one.log).collect();
        if logs.is_empty() || until <= port.now() {
            return Some(Step::Holding);
        }
        let mut by_leader: BTreeMap<_, Vec<u64>> = BTreeMap::new();
        for log in logs {
            if let Some(leader) = (here.leader_of)(log) {
                by_leader.entry(leader).or_default().push(log.0);
            }
        }
        for (leader, logs) in by_leader {
            port.send(leader, MirrorMessage::WantEnds { logs });
        }
        let waited_ms = port.now().ms_since(self.read_at);
        self.step = Step::Clamping(port.after_ms(port.timing.step_ms.max(waited_ms / 4)), until);
        None
    }

    /// Waits while the copies advance, so that offsets lag with them instead of freezing.
    fn hold(&mut self, port: &mut Port) -> Option<Step> {
        self.outcome.is_held &= !self.is_synced;
        if self.outcome.is_held && !self.is_hurried && self.cutover.is_none() {
            // The news of a lag takes two reports to get here.
            let wait_ms = port.timing.cutover_lag_max_ms + 2 * port.timing.report_ms;
            if !port.is_due(self.progress.0.after_ms(wait_ms)) {
                return None;
            }
            self.outcome.notes.push(Note::warning("group", "", HELD));
        }
        Some(Step::Storing)
    }

    fn store(
        &mut self,
        port: &mut Port,
        here: Holdings<'_>,
        source: &Source,
        out: &mut Vec<CopiedGroup>,
    ) -> Option<Outcome> {
        if !here.has_room && !self.found.is_empty() {
            self.miss("", "the disk of their coordinator here is full".into());
            self.found.clear();
        }
        if here.is_congested && !self.found.is_empty() {
            port.after_ms(port.timing.step_ms);
            return None;
        }
        for found in self.found.split_off(self.found.len().saturating_sub(GROUPS_MAX)) {
            out.extend(self.clamp(here.metadata, source, found));
        }
        if !self.found.is_empty() {
            port.after_ms(0);
            return None;
        }
        self.step = Step::Idle;
        self.ends.clear();
        Some(std::mem::take(&mut self.outcome))
    }

    fn clamp(&mut self, metadata: &Metadata, source: &Source, found: Found) -> Option<CopiedGroup> {
        let Found { group, is_share, mut is_whole, positions } = found;
        let mut offsets = Vec::new();
        for position in positions {
            let topic = metadata.topic_by_id(position.topic);
            let (Some(topic), Some((end, is_final))) = (topic, self.limit(metadata, &position))
            else {
                (is_whole, self.outcome.is_complete) = (false, false);
                continue;
            };
            let offset = mutant!(W06, position.offset.min(end as i64), position.offset);
            let is_clamped = offset < position.offset;
            is_whole &= is_final || !is_clamped;
            let (topic_id, partition) = (topic.id.into(), position.partition);
            let (topic, metadata) = (Str::from(&*topic.name), position.metadata);
            // The source's leader epochs mean nothing here.
            let (leader_epoch, kept_ms) = (-1, None);
            let commit =
                Commit { topic, topic_id, partition, offset, leader_epoch, metadata, kept_ms };
            let may_advance = !(position.may_be_held && self.outcome.is_held);
            offsets.push(Copied { commit, source_offset: position.offset, may_advance });
        }
        match is_whole {
            true if self.is_urgent => self.outcome.whole.push(group.clone()),
            false if self.is_urgent => self.outcome.is_complete = false,
            false if self.waiting.contains_key(&group) => {
                self.outcome.lagging.insert(group.clone());
            }
            _ => {}
        }
        let is_empty = offsets.is_empty();
        (!is_empty).then(|| CopiedGroup { mirror: source.name.clone(), group, offsets, is_share })
    }
}

impl Found {
    fn new(group: &Str, is_share: bool) -> Found {
        Found { group: group.detached(), is_share, is_whole: true, positions: Vec::new() }
    }
}

#[cfg(test)]
impl Round {
    /// A round that has read `offset` in the first partition of `topic` for each group.
    pub(super) fn storing(
        (began, is_urgent): (Mono, bool),
        topic: &crate::metadata::Topic,
        groups: &[Str],
        offset: i64,
    ) -> Round {
        let mut round = Round::default();
        round.begin(began, is_urgent, Step::Storing);
        let (topic, log, metadata) = (topic.id, topic.partitions[0].log, Str::EMPTY);
        let position = Position { topic, partition: 0, log, offset, metadata, may_be_held: false };
        let found = |group| Found { positions: vec![position.clone()], ..Found::new(group, false) };
        round.found = groups.iter().map(found).collect();
        round.ends.insert(log, (u64::MAX >> 1, true));
        round
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mirror::fixture::{metadata, port_at, source};

    #[test]
    fn a_periodic_round_names_a_waiting_group_that_lacks_its_records() {
        let (metadata, group) = (metadata(&[("t", Phase::Mirroring)]), [Str::of("g")]);
        let topic = metadata.topic("t").expect("a topic");
        for (waits, end, lagging) in [(false, 5, 0), (true, 5, 1), (true, 9, 0)] {
            let mut round = Round::storing((Mono(0), false), topic, &group, 9);
            round.ends.insert(topic.partitions[0].log, (end, false));
            round.waiting.extend(waits.then(|| (group[0].clone(), BTreeSet::new())));
            let found = round.found.remove(0);
            round.clamp(&metadata, &source(), found);
            assert_eq!((round.outcome.lagging.len(), round.outcome.is_complete), (lagging, true));
        }
    }

    #[test]
    fn a_coordinator_must_be_listed_before_and_after_its_response() {
        let (metadata, group) = (metadata(&[("t", Phase::Mirroring)]), [Str::of("g")]);
        let topic = metadata.topic("t").expect("a topic");
        for (before, after, kept) in [("a", "a", 1), ("b", "a", 0), ("a", "b", 0)] {
            let mut round = Round::storing((Mono(0), true), topic, &group, 9);
            (round.asked, round.listed) = (["a".into()].into(), [before.into()].into());
            let mut view = View::default();
            view.brokers.insert(0, after.into());
            round.on_checked(&port_at(0), &metadata, &view);
            assert_eq!(round.found.len(), kept, "{before}, then {after}");
        }
    }

    #[test]
    fn offsets_follow_a_steady_lag_and_stay_behind_a_stalled_copy() {
        for (growth, expected) in [(0, (Some(21_000), false)), (1, (Some(8000), true))] {
            let outcome = Outcome { is_held: true, ..Outcome::default() };
            let mut round = Round { outcome, progress: (Mono(0), u64::MAX), ..Round::default() };
            let ended = (1000..60_000_u64).step_by(1000).find(|&ms| {
                round.on_synced(port_at(ms).now(), 20_000 + growth * ms);
                round.hold(&mut port_at(ms)).is_some()
            });
            assert_eq!((ended, round.outcome.is_held), expected);
        }
    }
}
