//! SCRAM users: the list, passwords and deletion.

use super::send;
use crate::caller::{CLUSTER, Kind, Operation};
use crate::console::listing::{ListQuery, check_name};
use crate::console::survey::{Survey, refusal};
use crate::console::topics::NameQuery;
use crate::error::ApiError;
use crate::request::ApiRequest;
use anyhow::Context;
use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::{Cluster, check_code};
use sordini_core::auth::scram::{Hash, ITERATIONS_MIN, SALT_BYTES};
use sordini_wire::message::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use sordini_wire::message::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResult,
};
use std::fs::File;
use std::io::Read;

/// The longest password. A login must fit into a request that precedes authentication.
const PASSWORD_BYTES_MAX: usize = 1024;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Login {
    name: String,
    password: String,
}

fn describe(cluster: &mut Cluster) -> anyhow::Result<Vec<DescribeUserScramCredentialsResult>> {
    let request =
        DescribeUserScramCredentialsRequest { users: Some(Vec::new()), ..Default::default() };
    let response = cluster.call(&request)?;
    check_code(response.error_code, response.error_message.as_deref(), || "list users".into())?;
    Ok(response.results)
}

/// A page of users.
pub fn list(survey: &Survey, query: &ListQuery) -> Result<Value, ApiError> {
    survey.caller.require_login("list users")?;
    let mut all = survey.local(describe).map_err(refusal)?;
    all.retain(|one| query.matches(&one.user));
    all.sort_by(|a, b| a.user.cmp(&b.user));
    let (page, paging) = query.cut(&all);
    let rows = page.iter().map(|one| {
        let hashes = one.credential_infos.iter().filter_map(|info| Hash::from_code(info.mechanism));
        json!({ "name": &*one.user, "mechanisms": Vec::from_iter(hashes.map(Hash::mechanism)) })
    });
    let may_edit = survey.may_administer(Operation::Alter, Kind::Cluster, CLUSTER)?;
    Ok(json!({ "users": rows.collect::<Value>(), "paging": paging, "may_edit": may_edit }))
}

/// Refuses a change that would leave the old password valid. Callers without the right to change
/// users get the broker's refusal, which reveals no name.
fn check_editable(survey: &Survey, name: &str) -> Result<(), ApiError> {
    if survey.context.monitor.users.is_configured(name)
        && survey.may_administer(Operation::Alter, Kind::Cluster, CLUSTER)?
    {
        let why = format!("user {name} is defined in the JAAS configuration; change it there");
        return Err(ApiError::new(409, why));
    }
    Ok(())
}

/// Creates a user or changes its password, for both mechanisms.
pub fn set_password(survey: &Survey, request: &ApiRequest) -> Result<Value, ApiError> {
    let Login { name, password } = request.body()?;
    check_name(&name)?;
    if name.contains('\0') {
        return Err(ApiError::new(400, "a SCRAM user's name cannot contain NUL"));
    }
    check_editable(survey, &name)?;
    if !(1..=PASSWORD_BYTES_MAX).contains(&password.len()) {
        return Err(ApiError::new(400, format!("a password has 1 to {PASSWORD_BYTES_MAX} bytes")));
    }
    let upsertion = |hash: Hash| {
        let mut salt = [0; SALT_BYTES];
        let read = File::open("/dev/urandom").and_then(|mut source| source.read_exact(&mut salt));
        read.context("cannot read /dev/urandom")?;
        anyhow::Ok(ScramCredentialUpsertion {
            name: name.as_str().into(),
            mechanism: hash.code(),
            iterations: ITERATIONS_MIN as i32,
            salt: Bytes::copy_from_slice(&salt),
            salted_password: hash.salted(&password, &salt, ITERATIONS_MIN).into(),
            ..Default::default()
        })
    };
    let upsertions = Hash::ALL.into_iter().map(upsertion).collect::<anyhow::Result<_>>()?;
    alter(survey, &AlterUserScramCredentialsRequest { upsertions, ..Default::default() })
}

/// Deletes all credentials of a user.
pub fn delete(survey: &Survey, request: &ApiRequest) -> Result<Value, ApiError> {
    let NameQuery { name } = request.body()?;
    check_editable(survey, &name)?;
    let user = survey.local(describe).map_err(refusal)?.into_iter().find(|one| *one.user == *name);
    let user = user.ok_or_else(|| ApiError::new(404, format!("there is no SCRAM user {name}")))?;
    let deletions = user.credential_infos.iter().map(|info| ScramCredentialDeletion {
        name: user.user.clone(),
        mechanism: info.mechanism,
        ..Default::default()
    });
    let deletions = deletions.collect();
    alter(survey, &AlterUserScramCredentialsRequest { deletions, ..Default::default() })
}

fn alter(survey: &Survey, request: &AlterUserScramCredentialsRequest) -> Result<Value, ApiError> {
    send(survey, |cluster| {
        cluster.call_controller(request)?.results.iter().try_for_each(|result| {
            let operation = || format!("change the user {}", result.user);
            check_code(result.error_code, result.error_message.as_deref(), operation)
        })
    })?;
    Ok(json!({}))
}
