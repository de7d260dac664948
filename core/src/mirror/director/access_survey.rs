//! The part of a survey that reads the source's ACLs, quotas and users. It precedes the creation of
//! copies, so that their ACLs are earlier in the metadata log.
//!
//! A source may deny or lack any of the three. So a failure holds up only the copies that would be
//! open, and that request is repeated rarely: Kafka logs an error for each one that it denies.

use super::access::{self, ANY_CODE, Cleared, DENY, EVERYONE, LITERAL, Unread};
use super::topics::Wanted;
use crate::acl::{ANY, Kind, Operation};
use crate::base::mirror::{Fence, Note, to_tags};
use crate::mirror::Env;
use crate::mirror::port::{Lane, Line, Port, Source, error_text};
use sordini_log::Mono;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_acls::{DescribeAclsRequest, DescribeAclsResponse};
use sordini_wire::message::describe_client_quotas::{
    DescribeClientQuotasRequest, DescribeClientQuotasResponse,
};
use sordini_wire::message::describe_user_scram_credentials as users;

/// The most notes of each part.
const NOTES_MAX: usize = 100;
/// For how many intervals a request that was denied is not repeated.
const DENIED_INTERVALS: u64 = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Acls,
    Quotas,
    Users,
}

impl Part {
    const ALL: [Part; 3] = [Part::Acls, Part::Quotas, Part::Users];

    /// The kind of its notes, and the operation on the cluster that it needs.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Part::Acls => ("acl", "Describe"),
            Part::Quotas => ("quota", "DescribeConfigs"),
            Part::Users => ("user", "Describe"),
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
    parts: [(Mono, Vec<Note>); 3],
    /// Whether a cut-over wants to know the ACLs.
    pub is_fence_wanted: bool,
    /// Those of the last survey, if it asked for them.
    acls: Option<Result<DescribeAclsResponse, String>>,
    /// The topics that the survey wants to create, and those of them whose ACLs it has copied.
    new: Vec<String>,
    cleared: Option<Cleared>,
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
        env: &mut Env<'_, '_>,
        source: &Source,
        address: String,
        wanted: &[Wanted],
    ) -> bool {
        let new = wanted.iter().filter(|one| env.controller.proposed().topic(&one.name).is_none());
        self.new = new.map(|one| one.name.clone()).collect();
        (self.acls, self.cleared) = (None, None);
        // The source may have got an authorizer since.
        if self.unread == Unread::NoAuthorizer && !self.new.is_empty() {
            self.parts[Part::Acls as usize].0 = Mono::default();
        }
        self.ask_from(env, source, address, 0)
    }

    /// Drops the topics that must not be created yet.
    pub fn retain_cleared(
        &mut self,
        env: &Env<'_, '_>,
        source: &Source,
        wanted: &mut Vec<Wanted>,
        notes: &mut Vec<Note>,
    ) {
        let (new, metadata) = (std::mem::take(&mut self.new), env.controller.proposed());
        let unread = || access::clear_unread(env, source, self.unread, &new, notes);
        let cleared = self.cleared.take().unwrap_or_else(unread);
        wanted.retain(|one| cleared.contains(&one.name) || metadata.topic(&one.name).is_some());
    }

    fn ask_from(
        &mut self,
        env: &mut Env<'_, '_>,
        source: &Source,
        address: String,
        first: usize,
    ) -> bool {
        let (without, is_fence_wanted) = (source.mirror.without, self.is_fence_wanted);
        let is_wanted = |part: &Part| {
            let is_left_out = if *part == Part::Quotas { without.quotas } else { without.acls };
            !is_left_out && self.parts[*part as usize].0 <= env.now()
                || *part == Part::Acls && is_fence_wanted
        };
        let Some(part) = Part::ALL.into_iter().skip(first).find(is_wanted) else { return false };
        let (line, lane) = (&mut self.line, Lane::Survey);
        match part {
            Part::Acls => {
                let request = all_acls(env.replicas.metadata.cluster_id().unwrap_or_default());
                line.send(env, source, lane, &address, &request)
            }
            Part::Quotas => {
                line.send(env, source, lane, &address, &DescribeClientQuotasRequest::default())
            }
            // An empty list means all. Kafka never responds if it denies a null one.
            Part::Users => line.send(
                env,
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
    pub fn advance(&mut self, env: &mut Env<'_, '_>, source: &Source) -> bool {
        let Some((part, _)) = self.asked else { return false };
        let mut notes = Vec::new();
        let Some(code) = self.follow(env, source, part, &mut notes) else { return true };
        let pause_ms = match code {
            Ok(0) => 0,
            Ok(code) if code == ErrorCode::SECURITY_DISABLED.0 => {
                DENIED_INTERVALS * env.interval_ms(1)
            }
            Ok(code) => {
                notes.push(Note::new(part.words().0, "", part.why_unread(code)));
                DENIED_INTERVALS * env.interval_ms(1)
            }
            Err(why) => {
                notes.push(Note::new(part.words().0, "", format!("they cannot be read: {why}")));
                2 * env.interval_ms(1)
            }
        };
        notes.dedup();
        notes.truncate(NOTES_MAX);
        self.parts[part as usize] = (env.now().after_ms(pause_ms), notes);
        let (_, address) = self.asked.take().expect("it was seen");
        self.ask_from(env, source, address, part as usize + 1)
    }

    /// Copies what the response has. Returns its error code, or why there is no response.
    fn follow(
        &mut self,
        env: &mut Env<'_, '_>,
        source: &Source,
        part: Part,
        notes: &mut Vec<Note>,
    ) -> Option<Result<i16, String>> {
        Some(match part {
            Part::Acls => {
                let reply =
                    self.acls.insert(self.line.poll_one(env)?).as_ref().map_err(String::clone);
                if let Some(response) = reply.as_ref().ok().filter(|one| one.error_code == 0) {
                    self.cleared = access::follow_acls(env, source, response, &self.new, notes);
                }
                self.unread = match reply.as_ref().map(|response| ErrorCode(response.error_code)) {
                    Ok(ErrorCode::SECURITY_DISABLED) => Unread::NoAuthorizer,
                    Ok(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) => Unread::Denied,
                    _ => Unread::Failed,
                };
                reply.map(|response| response.error_code)
            }
            Part::Quotas => {
                self.line.poll_one(env)?.map(|response: DescribeClientQuotasResponse| {
                    if response.error_code == 0 {
                        access::follow_quotas(env, source, &response, notes);
                    }
                    response.error_code
                })
            }
            Part::Users => self.line.poll_one(env)?.map(
                |response: users::DescribeUserScramCredentialsResponse| {
                    access::note_users(env, &response, notes);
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
        let acls =
            self.acls.as_ref().expect("the survey is fresh").as_ref().map_err(|why| unread(why))?;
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
