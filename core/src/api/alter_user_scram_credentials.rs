//! AlterUserScramCredentials (key 51, version 0): users get passwords, or lose them (KIP-554).
//!
//! The client has hashed the password thousands of times already, and the broker keeps what proofs
//! are judged by. There is one result for each user: if anything is wrong with what is said of him,
//! nothing of it is done, and the others get theirs.

use super::refusal::Refusal;
use crate::acl::Operation;
use crate::auth::confidence::Confidence;
use crate::auth::scram::{Credential, Hash, ITERATIONS_MIN};
use crate::metadata::MetadataRecord;
use crate::metadata::draft::Admin;
use sordini_btree::BTreeMap;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
    AlterUserScramCredentialsResult, ScramCredentialDeletion, ScramCredentialUpsertion,
};

/// The API key.
pub const KEY: i16 = 51;

/// The most iterations that a credential may have: its user pays for them at each connection.
const ITERATIONS_MAX: u32 = 16_384;
/// The longest salt, in bytes.
const SALT_BYTES_MAX: usize = 1024;

/// What is to become of a user, or why nothing is.
type Change = Result<Vec<MetadataRecord>, Refusal>;

/// The answer to a request.
pub fn answer(
    admin: &mut Admin<'_>,
    request: &AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let mut changes: BTreeMap<&str, Change> = BTreeMap::new();
    let denied = Refusal::unless_cluster(admin.rights(), Operation::Alter).err();
    let mut add = |name, record: Result<MetadataRecord, Refusal>| {
        let record = denied.clone().map_or(record, Err);
        let change = changes.entry(name).or_insert_with(|| Ok(Vec::new()));
        let Ok(records) = change else { return };
        match record {
            Ok(record) if records.iter().any(|other| is_same(other, &record)) => {
                let why = "A user credential cannot be altered twice in the same request";
                *change = Err(Refusal::new(ErrorCode::DUPLICATE_RESOURCE, why));
            }
            Ok(record) => records.push(record),
            Err(why) => *change = Err(why),
        }
    };
    request.deletions.iter().for_each(|deletion| add(&*deletion.name, delete(admin, deletion)));
    request
        .upsertions
        .iter()
        .for_each(|upsertion| add(&*upsertion.name, upsert(admin.confidence, upsertion)));
    let mut results = Vec::new();
    for (name, change) in changes {
        let change = change.and_then(|records| {
            let strings = records.iter().map(|record| record.encode().len()).sum();
            match admin.draft.has_room(records.len(), strings) {
                true => Ok(records),
                false => Err(Refusal::new(
                    ErrorCode::POLICY_VIOLATION,
                    "too many changes in one request; split it",
                )),
            }
        });
        let why = change.map(|all| all.into_iter().for_each(|one| admin.draft.put(one))).err();
        results.push(AlterUserScramCredentialsResult {
            user: name.into(),
            error_code: why.as_ref().map_or(0, |why| why.code.0),
            error_message: why.and_then(|why| why.text()),
            ..Default::default()
        });
    }
    AlterUserScramCredentialsResponse { results, ..Default::default() }
}

/// Whether two records speak of the same password.
fn is_same(a: &MetadataRecord, b: &MetadataRecord) -> bool {
    let hash = |record: &MetadataRecord| match record {
        MetadataRecord::UserSet { hash, .. } | MetadataRecord::UserRemoved { hash, .. } => {
            Some(*hash)
        }
        _ => None,
    };
    hash(a) == hash(b)
}

fn mechanism(name: &str, code: i8) -> Result<Hash, Refusal> {
    let unknown = Refusal::new(ErrorCode::UNSUPPORTED_SASL_MECHANISM, "Unknown SCRAM mechanism");
    let hash = Hash::from_code(code).ok_or(unknown)?;
    match name.is_empty() {
        true => Err(unacceptable("Username must not be empty")),
        false => Ok(hash),
    }
}

fn unacceptable(why: &str) -> Refusal {
    Refusal::new(ErrorCode::UNACCEPTABLE_CREDENTIAL, why)
}

fn delete(
    admin: &Admin<'_>,
    deletion: &ScramCredentialDeletion,
) -> Result<MetadataRecord, Refusal> {
    let hash = mechanism(&deletion.name, deletion.mechanism)?;
    if admin.metadata().credential(&deletion.name, hash).is_none() {
        let why = "Attempt to delete a user credential that does not exist";
        return Err(Refusal::new(ErrorCode::RESOURCE_NOT_FOUND, why));
    }
    Ok(MetadataRecord::UserRemoved { name: deletion.name.to_string(), hash })
}

fn upsert(
    confidence: &mut Confidence,
    upsertion: &ScramCredentialUpsertion,
) -> Result<MetadataRecord, Refusal> {
    let hash = mechanism(&upsertion.name, upsertion.mechanism)?;
    let iterations = u32::try_from(upsertion.iterations).unwrap_or(0);
    if iterations < ITERATIONS_MIN {
        return Err(unacceptable("Too few iterations"));
    }
    if iterations > ITERATIONS_MAX {
        return Err(unacceptable("Too many iterations"));
    }
    if upsertion.salt.len() > SALT_BYTES_MAX {
        return Err(unacceptable("The salt is too long"));
    }
    let (salted, salt) = (&upsertion.salted_password, &upsertion.salt);
    let make = || Credential::of_salted(hash, salted, salt, iterations);
    let credential = confidence.credential(make);
    Ok(MetadataRecord::UserSet { name: upsertion.name.to_string(), hash, credential })
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::auth::scram::{Hash, ITERATIONS_MIN};
    use crate::shard::tests::acls::*;
    use sordini_wire::message::alter_user_scram_credentials::*;

    pub fn cases() -> Vec<Case> {
        let salted_password = Hash::Sha256.salted("", b"", 1).into();
        let upsertion = ScramCredentialUpsertion {
            name: "mallory".into(),
            mechanism: Hash::Sha256.code(),
            iterations: ITERATIONS_MIN as i32,
            salted_password,
            ..Default::default()
        };
        let upsertions = vec![upsertion];
        let request = AlterUserScramCredentialsRequest { upsertions, ..Default::default() };
        vec![case(0, 0, CLUSTER_DENIED, &request)]
    }
}
