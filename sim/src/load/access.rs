//! An administrator who changes and describes ACLs of all kinds, a SCRAM password and a quota.
//! The `login` workload tries what follows from them.

use super::rights::{MALLORY, RIGHT};
use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, no_parameters, wire};
use crate::failure::Failure;
use crate::ledger::Ledger;
use crate::ledger::access::{
    ACCESS, ACLS, ALICE, Acl, EXISTS, PASSWORD, PASSWORDS, QUOTA, QUOTA_RATE,
};
use crate::ledger::configs::Value;
use sordini_core::metadata::FeatureLevel;
use sordini_wire::message::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, EntityData, EntryData, OpData,
};
use sordini_wire::message::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, ScramCredentialDeletion,
    ScramCredentialUpsertion,
};
use sordini_wire::message::create_acls::{AclCreation, CreateAclsRequest, CreateAclsResponse};
use sordini_wire::message::delete_acls::{DeleteAclsFilter, DeleteAclsRequest, DeleteAclsResponse};
use sordini_wire::message::describe_acls::{DescribeAclsRequest, DescribeAclsResponse};
use sordini_wire::message::describe_client_quotas::{
    DescribeClientQuotasRequest, DescribeClientQuotasResponse,
};
use sordini_wire::message::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};
use sordini_wire::primitive::{Bytes, Reader, Str};
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "access",
    about: "changes and describes ACLs of every kind, a SCRAM password and a quota",
    parameters: &[],
    make: |_| Ok(Arc::new(Access::default())),
    draw: no_parameters,
};

const SCRAM_SHA_256: i8 = 1;
/// In each field of an ACL filter.
const ANY: i8 = 1;
const UNSUPPORTED_VERSION: i16 = 35;
const INVALID_REQUEST: i16 = 42;
const SECURITY_DISABLED: i16 = 54;
const RESOURCE_NOT_FOUND: i16 = 91;

#[derive(Clone, Copy, Debug)]
enum Act {
    /// Sets or removes the setting with this key.
    Change(&'static str, Value),
    DescribeAcls,
    DescribeUsers,
    DescribeQuotas,
}

#[derive(Clone, Debug, Default)]
struct Access {
    /// The act, and the number of its change in the ledger.
    at_hand: Single<Act, Option<u64>>,
}

/// SCRAM's SaltedPassword of an entry of [`PASSWORDS`]. Brokers cannot tell that it is no PBKDF2.
pub fn salted_password(password: &str) -> Vec<u8> {
    password.bytes().cycle().take(32).collect()
}

/// An entry of [`ACLS`] in the numbers of the protocol.
fn creation(line: &'static str) -> AclCreation {
    const KINDS: &[&str] = &["topic", "group", "cluster", "transactional-id"];
    const OPERATIONS: &[&str] = &[
        "all",
        "read",
        "write",
        "create",
        "delete",
        "alter",
        "describe",
        "cluster-action",
        "describe-configs",
        "alter-configs",
    ];
    let code =
        |all: &[&str], one| 2 + all.iter().position(|n| *n == one).expect("a known name") as i8;
    let acl = Acl::of(line);
    AclCreation {
        resource_type: code(KINDS, acl.kind),
        resource_name: Str::of(acl.name),
        resource_pattern_type: 3 + i8::from(acl.is_prefix),
        principal: format!("{}{}", if acl.is_of_group() { "" } else { "User:" }, acl.user).into(),
        host: Str::of(acl.host),
        operation: code(OPERATIONS, acl.operation),
        permission_type: 2 + i8::from(acl.allows),
        ..Default::default()
    }
}

fn change(ctx: &mut ClientContext<'_>, key: &'static str, value: Value) -> Ask {
    let (name, mechanism) = (Str::of(ALICE), SCRAM_SHA_256);
    match (key, value) {
        (PASSWORD, None) => {
            let deletions = vec![ScramCredentialDeletion { name, mechanism, ..Default::default() }];
            ctx.ask(&AlterUserScramCredentialsRequest { deletions, ..Default::default() }, 0, 0)
        }
        (PASSWORD, Some(password)) => {
            let upsertions = vec![ScramCredentialUpsertion {
                name,
                mechanism,
                iterations: password.parse().expect("a number"),
                salt: Bytes::from_static(b"salt"),
                salted_password: salted_password(password).into(),
                ..Default::default()
            }];
            ctx.ask(&AlterUserScramCredentialsRequest { upsertions, ..Default::default() }, 0, 0)
        }
        (QUOTA, _) => {
            let user = EntityData {
                entity_type: Str::of("user"),
                entity_name: Some(name),
                ..Default::default()
            };
            let rate = OpData {
                key: Str::of("producer_byte_rate"),
                value: QUOTA_RATE.parse().expect("a number"),
                remove: value.is_none(),
                ..Default::default()
            };
            let entries =
                vec![EntryData { entity: vec![user], ops: vec![rate], ..Default::default() }];
            ctx.ask(&AlterClientQuotasRequest { entries, ..Default::default() }, 1, 0)
        }
        (_, Some(_)) => ctx.ask(
            &CreateAclsRequest { creations: vec![creation(key)], ..Default::default() },
            3,
            0,
        ),
        (_, None) => {
            let acl = creation(key);
            let filters = vec![DeleteAclsFilter {
                resource_type_filter: acl.resource_type,
                resource_name_filter: Some(acl.resource_name),
                pattern_type_filter: acl.resource_pattern_type,
                principal_filter: Some(acl.principal),
                host_filter: Some(acl.host),
                operation: acl.operation,
                permission_type: acl.permission_type,
                ..Default::default()
            }];
            ctx.ask(&DeleteAclsRequest { filters, ..Default::default() }, 3, 0)
        }
    }
}

/// The error code in the response to [`change`].
fn changed(
    key: &str,
    value: Value,
    version: i16,
    body: &mut Reader,
) -> Result<Option<i16>, Failure> {
    Ok(match (key, value) {
        (PASSWORD, _) => {
            let response: AlterUserScramCredentialsResponse = wire::decoded(body, version)?;
            response.results.first().map(|result| result.error_code)
        }
        (QUOTA, _) => {
            let response: AlterClientQuotasResponse = wire::decoded(body, version)?;
            response.entries.first().map(|result| result.error_code)
        }
        (_, Some(_)) => {
            let response: CreateAclsResponse = wire::decoded(body, version)?;
            response.results.first().map(|result| result.error_code)
        }
        (_, None) => {
            let response: DeleteAclsResponse = wire::decoded(body, version)?;
            response.filter_results.first().map(|result| result.error_code)
        }
    })
}

/// A request for every ACL.
pub fn all_acls() -> DescribeAclsRequest {
    DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    }
}

/// A request for every SCRAM user.
pub fn all_users() -> DescribeUserScramCredentialsRequest {
    DescribeUserScramCredentialsRequest { users: None, ..Default::default() }
}

/// A request for every quota.
pub fn all_quotas() -> DescribeClientQuotasRequest {
    DescribeClientQuotasRequest::default()
}

/// Compares the response to [`all_acls`] with the ledger.
pub fn compare_acls(
    ledger: &Ledger,
    response: &DescribeAclsResponse,
    within: (i64, i64),
) -> Result<(), Failure> {
    let shown = response.resources.iter().flat_map(|resource| {
        resource.acls.iter().map(|acl| AclCreation {
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            resource_pattern_type: resource.pattern_type,
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation: acl.operation,
            permission_type: acl.permission_type,
            ..Default::default()
        })
    });
    let shown: Vec<AclCreation> = shown.collect();
    for line in ACLS {
        ledger.shown((ACCESS, line), shown.contains(&creation(line)).then_some(EXISTS), within)?;
    }
    ledger.configs.touched().filter(|(_, key)| *key == RIGHT).try_for_each(|setting| {
        let mut acls = shown.iter().filter(|acl| acl.principal.ends_with(MALLORY));
        let is_shown = acls.any(|acl| &*acl.resource_name == ledger.topic_name(setting.0));
        ledger.shown(setting, is_shown.then_some(RIGHT), within)
    })
}

/// Compares the response to [`all_users`] with the ledger.
pub fn compare_users(
    ledger: &Ledger,
    response: &DescribeUserScramCredentialsResponse,
    within: (i64, i64),
) -> Result<(), Failure> {
    let alice = response.results.iter().filter(|result| &*result.user == ALICE);
    let shown = alice.flat_map(|result| &result.credential_infos).next();
    ledger.shown(
        (ACCESS, PASSWORD),
        shown.map(|info| info.iterations.to_string()).as_deref(),
        within,
    )
}

/// Compares the response to [`all_quotas`] with the ledger.
pub fn compare_quotas(
    ledger: &Ledger,
    response: &DescribeClientQuotasResponse,
    within: (i64, i64),
) -> Result<(), Failure> {
    let shown = response.entries.iter().flatten().flat_map(|entry| &entry.values).next();
    ledger.shown((ACCESS, QUOTA), shown.map(|rate| rate.value.to_string()).as_deref(), within)
}

impl Load for Access {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if !self.at_hand.begins(ctx) {
            return;
        }
        let chance = &mut *ctx.chance;
        let is_set = chance.odds(2, 3);
        self.at_hand.want(match chance.below(12) {
            0 => Act::DescribeAcls,
            1 => Act::DescribeUsers,
            2 => Act::DescribeQuotas,
            3 | 4 => Act::Change(PASSWORD, Some(*chance.pick(PASSWORDS)).filter(|_| is_set)),
            5 => Act::Change(QUOTA, is_set.then_some(QUOTA_RATE)),
            _ => Act::Change(ACLS[chance.index(ACLS.len())], is_set.then_some(EXISTS)),
        });
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let (ask, number) = match self.at_hand.due()? {
            Act::Change(key, value) => {
                let number = ctx.ledger.configs.ask((ACCESS, key), value, ctx.wall_ms);
                (change(ctx, key, value), Some(number))
            }
            Act::DescribeAcls => (ctx.ask(&all_acls(), 3, 0), None),
            Act::DescribeUsers => (ctx.ask(&all_users(), 0, 0), None),
            Act::DescribeQuotas => (ctx.ask(&all_quotas(), 1, 0), None),
        };
        self.at_hand.sent(number);
        Some(ask)
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let (&act, &number) = self.at_hand.asked()?;
        let (version, within) = (asked.version, (ctx.asked_ms(asked), ctx.wall_ms));
        let (code, compared) = match act {
            Act::Change(key, value) => (changed(key, value, version, body)?.unwrap_or(-1), Ok(())),
            Act::DescribeAcls => {
                let response: DescribeAclsResponse = wire::decoded(body, version)?;
                (response.error_code, compare_acls(ctx.ledger, &response, within))
            }
            Act::DescribeUsers => {
                let response: DescribeUserScramCredentialsResponse = wire::decoded(body, version)?;
                (response.error_code, compare_users(ctx.ledger, &response, within))
            }
            Act::DescribeQuotas => {
                let response: DescribeClientQuotasResponse = wire::decoded(body, version)?;
                (response.error_code, compare_quotas(ctx.ledger, &response, within))
            }
        };
        let created = match act {
            Act::Change(line, Some(EXISTS)) => Some(Acl::of(line)),
            _ => None,
        };
        let is_invalid = created.is_some_and(|acl| acl.is_invalid());
        let needs_level =
            created.is_some_and(|acl| acl.host.contains('/') || acl.is_of_group() && !acl.allows);
        let (releases, level) = (&ctx.ledger.releases, FeatureLevel::ACL_SUBNETS);
        let outcome = match code {
            0 if is_invalid || needs_level && releases.drafted < level => {
                return Err(Failure::new(
                    "legal_answers",
                    format!("{act:?} cannot apply, but was accepted"),
                ));
            }
            0 => compared.map(|()| Outcome::Success)?,
            INVALID_REQUEST if is_invalid => Outcome::Refused(code),
            UNSUPPORTED_VERSION if needs_level && releases.may_lack(level, asked.at) => {
                Outcome::Refused(code)
            }
            SECURITY_DISABLED if !ctx.ledger.checks_rights => Outcome::Refused(code),
            RESOURCE_NOT_FOUND if matches!(act, Act::Change(PASSWORD, None)) => {
                Outcome::Refused(code)
            }
            7 | 56 => return Ok(Outcome::Unknown(code)),
            _ if ctx.is_retriable(asked, code) => return Ok(Outcome::Unknown(code)),
            _ => {
                return Err(Failure::new(
                    "legal_answers",
                    format!("{act:?} returned error {code}"),
                ));
            }
        };
        if let (Act::Change(key, _), Some(number)) = (act, number) {
            match code {
                0 => ctx.ledger.configs.made((ACCESS, key), number, ctx.wall_ms),
                _ => ctx.ledger.configs.refused((ACCESS, key), number),
            }
        }
        self.at_hand.done();
        Ok(outcome)
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        let act = self.at_hand.asked().ok().map(|(act, _)| *act);
        if let (Some(Act::Change(key, _)), Some(Some(number))) = (act, self.at_hand.lost(ctx)) {
            ctx.ledger.configs.lost((ACCESS, key), number);
        }
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }
}
