//! The part of a survey that reads the source's ACLs, quotas, users and fences. It precedes the
//! creation of copies, so that their ACLs are earlier in the metadata log.
//!
//! A source may deny or lack any of them. So a failure holds up only the copies that would be
//! open, and that request is repeated rarely: Kafka logs an error for each one that it denies.

use super::access::{self, ANY_CODE, DENY, EVERYONE, LITERAL, Proposed, Unread};
use super::topics::Wanted;
use super::{Cluster, Proposals};
use crate::acl::{ANY, Kind, Operation};
use crate::base::mirror::{Fence, MirrorOverview, Note, Severity, from_tags, to_tags};
use crate::metadata::Metadata;
use crate::mirror::port::{Lane, Line, Port, Source, error_text, is_unsupported};
use sordini_log::Mono;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_acls::{DescribeAclsRequest, DescribeAclsResponse};
use sordini_wire::message::describe_client_quotas::{
    DescribeClientQuotasRequest, DescribeClientQuotasResponse,
};
use sordini_wire::message::describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse};
use sordini_wire::message::describe_user_scram_credentials as users;

/// The most notes of each part.
const NOTES_MAX: usize = 100;
const HIDDEN_GROUPS: &str = "the source hides those that the mirror's principal may not describe: \
                             grant it Describe on the cluster to have them named";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Acls,
    Quotas,
    Users,
    /// The topics of a Sordini that another cluster has taken over.
    Fences,
}

impl Part {
    const ALL: [Part; 4] = [Part::Acls, Part::Quotas, Part::Users, Part::Fences];

    /// The kind of its notes, and the operation on the cluster that it needs.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Part::Acls => ("acl", "Describe"),
            Part::Quotas => ("quota", "DescribeConfigs"),
            Part::Users => ("user", "Describe"),
            Part::Fences => ("source", "Describe"),
        }
    }

    fn why_unread(self, code: i16) -> String {
        match ErrorCode(code) {
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED => {
                format!("the mirror's principal needs {} on the source's cluster", self.words().1)
            }
            _ => format!("they cannot be read: {}", error_text(code)),
        }
    }
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct AccessSurvey {
    line: Line,
    /// The part that was asked for, and where.
    asked: Option<(Part, String)>,
    /// By part: when it may be asked for again, and what was not copied.
    parts: [(Mono, Vec<Note>); 4],
    pub is_sordini: bool,
    /// Whether a cut-over wants to know the ACLs.
    pub is_fence_wanted: bool,
    /// Those of the last survey, if it asked for them.
    acls: Option<Result<DescribeAclsResponse, String>>,
    /// The topics that the survey wants to create, and those of them whose ACLs it has copied.
    new: Vec<String>,
    cleared: Option<Proposed>,
    /// The outcome of the last request for ACLs, unless they were copied.
    unread: Unread,
}

impl AccessSurvey {
    pub fn abandon(&mut self, port: &mut Port) {
        self.line.abandon(port);
    }

    pub fn notes(&self) -> impl Iterator<Item = &Note> {
        self.parts.iter().flat_map(|(_, notes)| notes)
    }

    pub fn has_asked_for_acls(&self) -> bool {
        self.acls.is_some()
    }

    /// Sends the first request. False if there is none.
    pub fn begin(
        &mut self,
        port: &mut Port,
        metadata: &Metadata,
        source: &Source,
        address: String,
        wanted: &[Wanted],
    ) -> bool {
        let new = wanted.iter().filter(|one| metadata.topic(&one.name).is_none());
        self.new = new.map(|one| one.name.clone()).collect();
        (self.acls, self.cleared) = (None, None);
        // The source may have got an authorizer since.
        if self.unread == Unread::NoAuthorizer && !self.new.is_empty() {
            self.parts[Part::Acls as usize].0 = Mono::default();
        }
        self.ask_from(port, metadata, source, address, 0)
    }

    /// Drops the topics that must not be created yet.
    pub fn retain_cleared(
        &mut self,
        cluster: Cluster<'_>,
        source: &Source,
        wanted: &mut Vec<Wanted>,
        notes: &mut Vec<Note>,
    ) {
        let (new, metadata) = (std::mem::take(&mut self.new), cluster.metadata);
        let of_acls = &mut self.parts[Part::Acls as usize].1;
        notes.extend(of_acls.extract_if(.., |note| note.severity == Severity::Missing));
        let unread = || access::clear_unread(cluster, source, self.unread, &new, notes);
        let cleared =
            self.cleared.take().and_then(|acls| acls.confirm(metadata)).unwrap_or_else(unread);
        wanted.retain(|one| cleared.contains(&one.name) || metadata.topic(&one.name).is_some());
    }

    fn ask_from(
        &mut self,
        port: &mut Port,
        metadata: &Metadata,
        source: &Source,
        address: String,
        first: usize,
    ) -> bool {
        let (without, is_fence_wanted) = (source.mirror.without, self.is_fence_wanted);
        let is_wanted = |part: &Part| {
            let is_left_out = match part {
                Part::Acls | Part::Users => without.acls,
                Part::Quotas => without.quotas,
                Part::Fences => !self.is_sordini,
            };
            !is_left_out && self.parts[*part as usize].0 <= port.now()
                || *part == Part::Acls && is_fence_wanted
        };
        let Some(part) = Part::ALL.into_iter().skip(first).find(is_wanted) else { return false };
        let (line, lane) = (&mut self.line, Lane::Survey);
        match part {
            Part::Acls => {
                let request = all_acls(metadata.cluster_id().unwrap_or_default());
                line.send(port, source, lane, &address, &request)
            }
            Part::Quotas => {
                line.send(port, source, lane, &address, &DescribeClientQuotasRequest::default())
            }
            Part::Fences => {
                let request =
                    DescribeQuorumRequest { unknown_tags: to_tags(&()), ..Default::default() };
                line.send(port, source, lane, &address, &request)
            }
            // An empty list means all. Kafka never responds if it denies a null one.
            Part::Users => line.send(
                port,
                source,
                lane,
                &address,
                &users::DescribeUserScramCredentialsRequest::default(),
            ),
        }
        self.is_fence_wanted &= part != Part::Acls;
        self.asked = Some((part, address));
        true
    }

    /// Takes a response, and sends the next request. False once there is none.
    pub fn advance(
        &mut self,
        port: &mut Port,
        cluster: Cluster<'_>,
        out: &mut Proposals,
        source: &Source,
    ) -> bool {
        let Some((part, _)) = self.asked else { return false };
        let (metadata, mut notes) = (cluster.metadata, Vec::new());
        let Some(code) = self.follow(port, cluster, out, source, part, &mut notes) else {
            return true;
        };
        let pause_ms = match code {
            // It is only a hint, and its response describes all of the source's mirrors.
            _ if part == Part::Fences => port.timing.denied_retry_ms,
            // The survey reports the APIs that the source lacks.
            Err(why) if is_unsupported(&why) => port.timing.denied_retry_ms,
            Ok(0) => 0,
            Ok(code) if code == ErrorCode::SECURITY_DISABLED.0 => port.timing.denied_retry_ms,
            Ok(code) => {
                notes.push(Note::new(part.words().0, "", part.why_unread(code)));
                port.timing.denied_retry_ms
            }
            Err(why) => {
                notes.push(Note::new(part.words().0, "", format!("they cannot be read: {why}")));
                port.timing.request_timeout_ms
            }
        };
        notes.dedup();
        notes.truncate(NOTES_MAX);
        self.parts[part as usize] = (port.now().after_ms(pause_ms), notes);
        let (_, address) = self.asked.take().expect("it was seen");
        self.ask_from(port, metadata, source, address, part as usize + 1)
    }

    /// Copies what the response has. Returns its error code, or why there is no response.
    fn follow(
        &mut self,
        port: &mut Port,
        cluster: Cluster<'_>,
        out: &mut Proposals,
        source: &Source,
        part: Part,
        notes: &mut Vec<Note>,
    ) -> Option<Result<i16, String>> {
        Some(match part {
            Part::Acls => {
                let reply =
                    self.acls.insert(self.line.poll_one(port)?).as_ref().map_err(String::clone);
                if let Some(response) = reply.as_ref().ok().filter(|one| one.error_code == 0) {
                    self.cleared =
                        access::follow_acls(cluster, out, source, response, &self.new, notes);
                }
                self.unread = match reply.as_ref().map(|response| ErrorCode(response.error_code)) {
                    Ok(ErrorCode::SECURITY_DISABLED) => Unread::NoAuthorizer,
                    Ok(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) => Unread::Denied,
                    // Such a service has access rules of its own.
                    Err(why) if is_unsupported(why) => Unread::Denied,
                    _ => Unread::Failed,
                };
                let denied = ErrorCode::CLUSTER_AUTHORIZATION_FAILED.0;
                if !source.mirror.without.offsets
                    && reply.as_ref().is_ok_and(|one| one.error_code == denied)
                {
                    notes.push(Note::warning("group", "", HIDDEN_GROUPS));
                }
                reply.map(|response| response.error_code)
            }
            Part::Quotas => {
                self.line.poll_one(port)?.map(|response: DescribeClientQuotasResponse| {
                    if response.error_code == 0 {
                        access::follow_quotas(cluster.metadata, out, source, &response, notes);
                    }
                    response.error_code
                })
            }
            Part::Fences => self.line.poll_one(port)?.map(|response: DescribeQuorumResponse| {
                let overview = from_tags(&response.unknown_tags).unwrap_or_default();
                note_takeovers(cluster.metadata, source, &overview, notes);
                response.error_code
            }),
            Part::Users => self.line.poll_one(port)?.map(
                |response: users::DescribeUserScramCredentialsResponse| {
                    access::note_users(cluster.metadata, &response, notes);
                    response.error_code
                },
            ),
        })
    }

    /// How a topic of Kafka can be fenced.
    pub fn fence_for(&self, topic: &str) -> Result<Fence, String> {
        let unread = |why: &str| {
            format!(
                "the source's ACLs cannot be read: {why}. To fence it, the mirror's principal \
                 needs Alter on its cluster"
            )
        };
        let acls = match self.acls.as_ref().expect("the survey is fresh") {
            Ok(acls) => acls,
            Err(why) if is_unsupported(why) => return Ok(Fence::Manual),
            Err(why) => return Err(unread(why)),
        };
        match ErrorCode(acls.error_code) {
            ErrorCode::NONE => {}
            ErrorCode::SECURITY_DISABLED => return Ok(Fence::Manual),
            code => return Err(unread(&error_text(code.0))),
        }
        let mut fence = Fence::FirstAcl;
        for resource in acls.resources.iter().filter(|one| one.resource_type == Kind::Topic as i8) {
            let (name, is_literal) = (&*resource.resource_name, resource.pattern_type == LITERAL);
            let mut entries = resource
                .acls
                .iter()
                .map(|acl| (&*acl.principal, &*acl.host, acl.operation, acl.permission_type));
            if is_literal
                && name == topic
                && entries.any(|acl| acl == (EVERYONE, ANY, Operation::Write as i8, DENY))
            {
                return Ok(Fence::Existing);
            }
            let applies =
                if is_literal { name == topic || name == ANY } else { topic.starts_with(name) };
            fence = if applies { Fence::Acl } else { fence };
        }
        Ok(fence)
    }
}

/// A second standby would otherwise show no lag for a topic that has moved on elsewhere.
fn note_takeovers(
    metadata: &Metadata,
    source: &Source,
    overview: &MirrorOverview,
    notes: &mut Vec<Note>,
) {
    for (topic, by) in &overview.fenced {
        let entry = metadata.mirror_topic(topic).map(|(_, entry)| entry);
        let is_copy = entry.is_some_and(|entry| entry.is_of(&source.name) && entry.phase.is_copy());
        if is_copy && metadata.cluster_id() != Some(by.as_str()) {
            let why = format!("the cluster {by} has taken it over: mirror that one instead");
            notes.push(Note::warning("topic", topic, why));
        }
    }
}

/// A Sordini source marks the entries that it has copied from the cluster with this ID.
fn all_acls(cluster_id: &str) -> DescribeAclsRequest {
    DescribeAclsRequest {
        resource_type_filter: ANY_CODE,
        resource_name_filter: None,
        pattern_type_filter: ANY_CODE,
        principal_filter: None,
        host_filter: None,
        operation: ANY_CODE,
        permission_type: ANY_CODE,
        unknown_tags: to_tags(&cluster_id.to_owned()),
    }
}
