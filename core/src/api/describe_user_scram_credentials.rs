//! DescribeUserScramCredentials (key 50, version 0): who can prove a password, and how (KIP-554).
//!
//! No list, or an empty one, asks for all. A user who is not there is RESOURCE_NOT_FOUND, and one
//! who is named twice DUPLICATE_RESOURCE. Nothing of a password is shown.

use super::refusal::Refusal;
use crate::acl::Operation;
use crate::auth::scram::{Credential, Hash};
use crate::metadata::draft::Admin;
use sordini_btree::BTreeMap;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
};
use sordini_wire::primitive::Str;

/// The answer to a request.
pub fn answer(
    admin: &Admin<'_>,
    request: &DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    if let Err(why) = Refusal::unless_cluster(admin.rights(), Operation::Describe) {
        return DescribeUserScramCredentialsResponse {
            error_code: why.code.0,
            error_message: why.text(),
            ..Default::default()
        };
    }
    let users = admin.metadata().users();
    let results = match request.users.as_deref() {
        None | Some([]) => users.iter().map(|(name, known)| found(name, known)).collect(),
        Some(named) => {
            let mut asked: BTreeMap<&str, usize> = BTreeMap::new();
            named.iter().for_each(|user| *asked.entry(&user.name).or_default() += 1);
            let result = |(name, times): (&str, usize)| match users.get(name) {
                _ if times > 1 => refused(
                    name,
                    ErrorCode::DUPLICATE_RESOURCE,
                    "Cannot describe SCRAM credentials for the same user twice in a single request",
                ),
                Some(known) => found(name, known),
                None => refused(
                    name,
                    ErrorCode::RESOURCE_NOT_FOUND,
                    "Attempt to describe a user credential that does not exist",
                ),
            };
            asked.into_iter().map(result).collect()
        }
    };
    let error_message = Some(Str::EMPTY);
    DescribeUserScramCredentialsResponse { error_message, results, ..Default::default() }
}

fn found(name: &str, known: &BTreeMap<Hash, Credential>) -> DescribeUserScramCredentialsResult {
    let info = |(hash, credential): (&Hash, &Credential)| CredentialInfo {
        mechanism: hash.code(),
        iterations: credential.iterations as i32,
        ..Default::default()
    };
    DescribeUserScramCredentialsResult {
        user: name.into(),
        error_message: Some(Str::EMPTY),
        credential_infos: known.iter().map(info).collect(),
        ..Default::default()
    }
}

fn refused(name: &str, code: ErrorCode, why: &str) -> DescribeUserScramCredentialsResult {
    DescribeUserScramCredentialsResult {
        user: name.into(),
        error_code: code.0,
        error_message: Some(Str::message(&format!("{why}: {name}"))),
        ..Default::default()
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::describe_user_scram_credentials::*;

    pub fn cases() -> Vec<Case> {
        let request = DescribeUserScramCredentialsRequest::default();
        vec![case(0, 0, CLUSTER_DENIED, &request)]
    }
}
