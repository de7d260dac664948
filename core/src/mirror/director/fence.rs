//! Puts fences on a source, reads the ends of the fenced logs, and lifts the fences again.
//!
//! A Sordini source makes its topics read-only. On Kafka an ACL denies Write to everyone. A super
//! user or a stalled request can pass that, so the ends must also have rested.

use super::access::{ALLOW, ANY_CODE, DENY, EVERYONE, LITERAL};
use crate::acl::{ANY, Kind, Operation};
use crate::base::mirror::{Fence, MirrorCommand, MirrorReply, Phase, from_tags, to_tags};
use crate::metadata::mirrors::MirrorTopic;
use crate::metadata::{Topic, TopicId};
use crate::mirror::locator::Locator;
use crate::mirror::port::{Lane, Line, Port, Source, error_text};
use crate::mirror::view::{self, Absence, View};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Mono;
use sordini_mutant::mutant;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::create_acls::{AclCreation, CreateAclsRequest, CreateAclsResponse};
use sordini_wire::message::delete_acls::{DeleteAclsFilter, DeleteAclsRequest, DeleteAclsResponse};
use sordini_wire::message::describe_acls::{DescribeAclsRequest, DescribeAclsResponse};
use sordini_wire::message::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use sordini_wire::primitive::Str;

const LANE: Lane = Lane::Cutover;
/// The operation and permission of the fence, and of the ACL that lets everything else go on.
const FENCE: (i8, i8) = (Operation::Write as i8, DENY);
const OPENING: (i8, i8) = (Operation::Every as i8, ALLOW);
const NEEDS_ALTER: &str = "the mirror's principal needs Alter on the source's cluster to fence it";

/// A topic that is to be fenced, or not any more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Target {
    pub id: TopicId,
    pub attempt: u64,
    name: String,
    source_id: [u8; 16],
    fence: Fence,
}

/// The ends of the fenced logs.
#[derive(Clone, Debug)]
pub(super) struct Observation {
    pub ends: BTreeMap<TopicId, Vec<u64>>,
    /// When they were first seen, and when they were last asked for.
    pub since: Mono,
    pub at: Mono,
    pub has_rested: bool,
}

#[derive(Clone, Debug, Default)]
enum Step {
    #[default]
    Idle,
    Locating,
    Commanding,
    Describing(View),
    Creating,
    Deleting,
    Listing(View),
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Fencer {
    /// Those of the cut-over, and those whose cut-over was undone.
    wanted: Vec<Target>,
    unwanted: Vec<Target>,
    /// Whether the current round is about the latter.
    is_lifting: bool,
    step: Step,
    line: Line,
    locator: Locator,
    /// When the next round for each of the two is due.
    due: [Mono; 2],
    pub observed: Option<Observation>,
    pub problem: String,
    /// Why the source will not be fenced.
    pub refusal: Option<String>,
    /// Those that the source was just found not to have fenced.
    pub lifted: Vec<Target>,
    /// The attempt that is known to have changed nothing on the source.
    pub untouched: Option<u64>,
    /// The attempt whose requests to create ACLs have all succeeded, so that none can be delayed.
    pub acknowledged: Option<u64>,
    /// Whether some broker may still lack an ACL that was created.
    pub is_propagating: bool,
    /// Whether the operator has said that everyone may use the source's topics without ACLs.
    pub is_source_open: bool,
    /// The topics whose first ACL has not locked the mirror out. So it is a super user, and cannot
    /// tell whether consumers are locked out.
    pub unopened: BTreeSet<TopicId>,
}

impl Fencer {
    /// Takes its targets from a mirror's topics.
    pub fn aim<'a>(
        &mut self,
        port: &mut Port,
        topics: impl Iterator<Item = (&'a Topic, &'a MirrorTopic)>,
    ) {
        let (mut wanted, mut unwanted) = (Vec::new(), Vec::new());
        for (topic, entry) in topics {
            let list = match entry.phase {
                Phase::Stopping | Phase::Sealing => &mut wanted,
                Phase::Mirroring | Phase::Paused if entry.fence.is_own() => &mut unwanted,
                _ => continue,
            };
            let (id, name, source_id) = (topic.id, topic.name.to_string(), entry.source_id);
            list.push(Target { id, attempt: entry.attempt, name, source_id, fence: entry.fence });
        }
        if (&wanted, &unwanted) == (&self.wanted, &self.unwanted) {
            return;
        }
        if matches!(self.step, Step::Commanding | Step::Creating) {
            (self.untouched, self.acknowledged) = (None, None);
        }
        self.line.abandon(port);
        self.locator.abandon(port);
        let Fencer { untouched, acknowledged, is_propagating, is_source_open, .. } = *self;
        let locator = std::mem::take(&mut self.locator);
        let unopened = std::mem::take(&mut self.unopened);
        *self = Fencer {
            wanted,
            unwanted,
            untouched,
            acknowledged,
            is_propagating,
            is_source_open,
            unopened,
            locator,
            ..Fencer::default()
        };
    }

    /// # Errors
    /// Why there is none.
    pub fn observation(&self) -> Result<&Observation, String> {
        self.observed.as_ref().ok_or_else(|| match self.problem.as_str() {
            "" => "the source is being fenced".into(),
            why => why.into(),
        })
    }

    /// Whether a request that may change the source is in flight.
    pub fn is_fencing(&self) -> bool {
        !self.is_lifting && matches!(self.step, Step::Commanding | Step::Creating)
    }

    fn targets(&self) -> &[Target] {
        if self.is_lifting { &self.unwanted } else { &self.wanted }
    }

    /// Returns whether a round has ended.
    pub fn advance(&mut self, port: &mut Port, source: &Source) -> bool {
        loop {
            let next = match &mut self.step {
                Step::Idle => {
                    self.begin(port, source);
                    return false;
                }
                Step::Locating => {
                    self.locator.poll(port, source).map(|view| self.on_view(port, source, view?))
                }
                Step::Commanding => {
                    self.line.poll_one(port).map(|reply| self.on_reply(port, reply))
                }
                Step::Describing(view) => self
                    .line
                    .poll_all(port)
                    .map(|all| (std::mem::take(view), all))
                    .map(|(view, all)| self.on_acls(port, source, view, &all?)),
                Step::Creating => self.line.poll_one(port).map(|reply| self.on_created(reply)),
                Step::Deleting => self.line.poll_one(port).map(|reply| on_deleted(&reply?)),
                Step::Listing(view) => self
                    .line
                    .poll_all(port)
                    .map(|all| (std::mem::take(view), all))
                    .map(|(view, all)| self.on_ends(port, &view, &view::listed(all?))),
            };
            let Some(next) = next else { return false };
            match next {
                Ok(Step::Idle) => self.problem.clear(),
                Ok(step) => {
                    self.step = step;
                    continue;
                }
                Err(why) => {
                    // The logs may have grown since their ends were last read.
                    self.observed.take_if(|_| !self.is_lifting);
                    self.problem = why;
                }
            }
            let is_done = self.is_lifting && self.lifted.len() == self.unwanted.len();
            let pause_ms = match self.is_lifting {
                true if is_done => port.timing.refresh_ms,
                true => port.timing.retry_ms,
                false => port.timing.debounce_ms,
            };
            self.due[usize::from(self.is_lifting)] = port.after_ms(pause_ms);
            self.step = Step::Idle;
            return true;
        }
    }

    fn begin(&mut self, port: &mut Port, source: &Source) {
        // They take turns.
        let mut is_due = |is_lifting: bool| {
            let targets = if is_lifting { &self.unwanted } else { &self.wanted };
            !targets.is_empty() && port.is_due(self.due[usize::from(is_lifting)])
        };
        let Some(is_lifting) =
            [!self.is_lifting, self.is_lifting].into_iter().find(|one| is_due(*one))
        else {
            return;
        };
        self.is_lifting = is_lifting;
        let names =
            self.wanted.iter().filter(|_| !is_lifting).map(|one| one.name.clone()).collect();
        self.locator.ask(port, source, LANE, Some(names));
        self.step = Step::Locating;
    }

    fn on_view(&mut self, port: &mut Port, source: &Source, view: View) -> Result<Step, String> {
        let has = |fence: fn(Fence) -> bool| self.targets().iter().any(|one| fence(one.fence));
        if has(|fence| fence == Fence::ReadOnly) {
            self.command(port, source);
            return Ok(Step::Commanding);
        }
        if !has(|fence| fence != Fence::Manual) {
            return self.list(port, source, view);
        }
        let request = DescribeAclsRequest {
            resource_type_filter: Kind::Topic as i8,
            resource_name_filter: None,
            pattern_type_filter: LITERAL,
            principal_filter: Some(Str::of(EVERYONE)),
            host_filter: Some(Str::of(ANY)),
            operation: ANY_CODE,
            permission_type: ANY_CODE,
            ..Default::default()
        };
        for address in view.brokers.values() {
            self.line.send(port, source, LANE, address, &request);
        }
        if view.brokers.is_empty() {
            Err("the source lists no broker".into())
        } else {
            Ok(Step::Describing(view))
        }
    }

    fn command(&mut self, port: &mut Port, source: &Source) {
        let topics = self.targets().iter().map(|one| one.name.clone()).collect();
        let attempt = self.targets().iter().map(|one| one.attempt).max().unwrap_or(0);
        let by = port.cluster_id.clone().unwrap_or_default();
        let command = match self.is_lifting {
            true => MirrorCommand::Unfence { topics, by, attempt },
            false => MirrorCommand::Fence { topics, by, attempt },
        };
        let (timeout_ms, unknown_tags) =
            ((port.timing.request_timeout_ms / 2) as i32, to_tags(&command));
        let request = UpdateFeaturesRequest { timeout_ms, unknown_tags, ..Default::default() };
        let address = self.locator.address(source);
        self.line.send(port, source, LANE, &address, &request);
    }

    /// Ends the cut-over. The source has changed nothing for this request.
    fn refuse(&mut self, why: String) -> String {
        if !self.is_lifting {
            self.refusal = Some(why.clone());
        }
        why
    }

    fn on_reply(
        &mut self,
        port: &Port,
        reply: Result<UpdateFeaturesResponse, String>,
    ) -> Result<Step, String> {
        let code = reply.as_ref().map(|response| ErrorCode(response.error_code));
        match (code, &reply) {
            (Ok(ErrorCode::CLUSTER_AUTHORIZATION_FAILED), _) => {
                return Err(self.refuse(NEEDS_ALTER.into()));
            }
            (Ok(ErrorCode::INVALID_REQUEST), Ok(UpdateFeaturesResponse { error_message, .. })) => {
                let why =
                    format!("the source refuses: {}", error_message.as_deref().unwrap_or_default());
                return Err(self.refuse(why));
            }
            _ => self.untouched = None,
        }
        let response = reply.inspect_err(|_| self.locator.distrust())?;
        match from_tags(&response.unknown_tags).filter(|_| response.error_code == 0) {
            Some(MirrorReply::Done { .. }) if self.is_lifting => {
                self.lifted.clone_from(&self.unwanted)
            }
            Some(MirrorReply::Pending { why }) => return Err(why),
            Some(MirrorReply::Fenced { topics }) => {
                let mut found: BTreeMap<_, _> =
                    topics.into_iter().map(|one| (one.id, one.ends)).collect();
                let ends = self
                    .wanted
                    .iter()
                    .filter_map(|one| Some((one.id, found.remove(&one.source_id)?)));
                self.observe(port, ends.collect(), 0);
            }
            _ => {
                self.locator.distrust();
                return Err(format!("the source says: {}", error_text(response.error_code)));
            }
        }
        Ok(Step::Idle)
    }

    fn on_acls(
        &mut self,
        port: &mut Port,
        source: &Source,
        view: View,
        brokers: &[DescribeAclsResponse],
    ) -> Result<Step, String> {
        if let Some(response) = brokers.iter().find(|response| response.error_code != 0) {
            return Err(format!(
                "the source's ACLs cannot be read: {}",
                error_text(response.error_code)
            ));
        }
        let brokers: Vec<_> = brokers.iter().map(acls_of).collect();
        let count =
            |name: &str, acl| brokers.iter().filter(|acls| acls.contains(&(name, acl))).count();
        let mut changes: Vec<(Str, (i8, i8))> = Vec::new();
        let targets = if self.is_lifting { &self.unwanted } else { &self.wanted };
        for Target { id, name, source_id, fence, .. } in targets {
            let denied = Absence::Error(ErrorCode::TOPIC_AUTHORIZATION_FAILED.0);
            let is_locked_out = view.topic(name, *source_id).is_err_and(|why| why == denied);
            let has_opening = *fence == Fence::FirstAcl
                && (self.is_lifting || is_locked_out || mutant!(Y22, self.is_source_open, false));
            let lacks_opening = *fence == Fence::FirstAcl && !has_opening;
            if lacks_opening && mutant!(Y22, count(name, OPENING) == 0, false) {
                self.unopened.insert(*id);
            } else {
                self.unopened.remove(id);
            }
            for acl in [OPENING, FENCE].into_iter().filter(|acl| has_opening || *acl == FENCE) {
                let wanted = if self.is_lifting { 0 } else { brokers.len() };
                changes.extend((count(name, acl) != wanted).then(|| (name.as_str().into(), acl)));
            }
        }
        let address = self.locator.address(source);
        match (self.is_lifting, changes.is_empty()) {
            (false, true) => {
                self.is_propagating = false;
                self.list(port, source, view)
            }
            (false, false) => {
                (self.observed, self.is_propagating) = (None, true);
                self.line.send(port, source, LANE, &address, &creation(changes));
                Ok(Step::Creating)
            }
            (true, true) => {
                self.lifted.clone_from(&self.unwanted);
                Ok(Step::Idle)
            }
            (true, false) => {
                self.line.send(port, source, LANE, &address, &deletion(changes));
                Ok(Step::Deleting)
            }
        }
    }

    fn on_created(&mut self, reply: Result<CreateAclsResponse, String>) -> Result<Step, String> {
        let codes = |response: &CreateAclsResponse| {
            Vec::from_iter(response.results.iter().map(|one| one.error_code))
        };
        let denied = ErrorCode::CLUSTER_AUTHORIZATION_FAILED.0;
        let is_denied = |all: Vec<i16>| !all.is_empty() && all.iter().all(|code| *code == denied);
        if reply.as_ref().map(codes).is_ok_and(is_denied) {
            return Err(self.refuse(NEEDS_ALTER.into()));
        }
        self.untouched = None;
        if !reply.as_ref().map(codes).is_ok_and(|all| all.iter().all(|code| *code == 0)) {
            self.acknowledged = None;
        }
        match codes(&reply?).into_iter().find(|code| *code != 0) {
            Some(code) => Err(format!("the source does not create the ACL: {}", error_text(code))),
            None => Err("not every broker of the source has the ACL yet".into()),
        }
    }

    fn list(&mut self, port: &mut Port, source: &Source, view: View) -> Result<Step, String> {
        let mut topics = Vec::new();
        for Target { name, source_id, .. } in &self.wanted {
            let topic = view.topic(name, *source_id).map_err(|why| format!("{name}: {why}"))?;
            let silent = topic.leaders.keys().find_map(|index| view.silent_follower(topic, *index));
            if let Some(address) = silent {
                return Err(format!(
                    "the source's broker {address} does not respond, and may have newer records of \
                     {name}; make it reachable, or shut it down"
                ));
            }
            topics.push((name.as_str(), topic));
        }
        view::ask_for_ends(port, (source, LANE, &mut self.line), &view, topics.into_iter(), true);
        Ok(Step::Listing(view))
    }

    fn on_ends(&mut self, port: &Port, view: &View, listed: &view::Listed) -> Result<Step, String> {
        let mut all = BTreeMap::new();
        for Target { id, name, .. } in &self.wanted {
            let end = |index: &i32| {
                let end = listed.get(&(name.clone(), *index)).copied();
                end.ok_or_else(|| format!("{name}-{index} has no available leader at the source"))
            };
            all.insert(*id, view.topics[name].leaders.keys().map(end).collect::<Result<_, _>>()?);
        }
        self.observe(port, all, port.timing.fence_rest_ms);
        Ok(Step::Idle)
    }

    fn observe(&mut self, port: &Port, ends: BTreeMap<TopicId, Vec<u64>>, rest_ms: u64) {
        let same = self.observed.as_ref().filter(|known| known.ends == ends);
        let (since, at) = (same.map_or(port.now(), |known| known.since), self.line.sent);
        self.observed =
            Some(Observation { ends, since, at, has_rested: at.ms_since(since) >= rest_ms });
    }
}

/// The topic, operation and permission of each ACL.
fn acls_of(response: &DescribeAclsResponse) -> BTreeSet<(&str, (i8, i8))> {
    let of_topic = response.resources.iter().map(|topic| {
        topic.acls.iter().map(|acl| (&*topic.resource_name, (acl.operation, acl.permission_type)))
    });
    of_topic.flatten().collect()
}

fn creation(acls: Vec<(Str, (i8, i8))>) -> CreateAclsRequest {
    let one = |(resource_name, (operation, permission_type))| AclCreation {
        resource_type: Kind::Topic as i8,
        resource_name,
        resource_pattern_type: LITERAL,
        principal: Str::of(EVERYONE),
        host: Str::of(ANY),
        operation,
        permission_type,
        ..Default::default()
    };
    CreateAclsRequest { creations: acls.into_iter().map(one).collect(), ..Default::default() }
}

fn deletion(acls: Vec<(Str, (i8, i8))>) -> DeleteAclsRequest {
    let one = |(name, (operation, permission_type))| DeleteAclsFilter {
        resource_type_filter: Kind::Topic as i8,
        resource_name_filter: Some(name),
        pattern_type_filter: LITERAL,
        principal_filter: Some(Str::of(EVERYONE)),
        host_filter: Some(Str::of(ANY)),
        operation,
        permission_type,
        ..Default::default()
    };
    DeleteAclsRequest { filters: acls.into_iter().map(one).collect(), ..Default::default() }
}

fn on_deleted(response: &DeleteAclsResponse) -> Result<Step, String> {
    match response.filter_results.iter().find(|one| one.error_code != 0) {
        Some(one) => {
            Err(format!("the source does not delete the ACL: {}", error_text(one.error_code)))
        }
        None => Ok(Step::Idle),
    }
}
