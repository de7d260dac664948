//! Who may write to the prefix after a restore.
//!
//! A copy of a cluster never keeps its identity: two writers would delete each other's objects.

use super::survey::{self, Survey};
use super::{absent, get, retry, watch};
use crate::Remedy;
use crate::host::Host;
use anyhow::{Context, Result, bail, ensure};
use sordini_core::metadata::remote::Owner;
use sordini_core::seam::store::{StoreErrorKind, StoreRequest};
use sordini_mutant::mutant;

/// What the restored cluster may do with the object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// It only reads the history. The restore writes nothing to the store either.
    ReadOnly,
    /// It becomes the only writer, unless the previous one still runs.
    TakeOver,
    /// The same without that check.
    Force,
}

/// The claim of a restore's result, before it is written.
pub struct Succession {
    pub owner: Owner,
    pub access: Access,
    /// The store on which the restore is based.
    survey: Survey,
}

/// The claim for a copy, which matches no object and so permits no write.
pub fn detached(host: &dyn Host, owner: Owner) -> Result<Owner> {
    // A backup keeps its feature level, but never uploads.
    let cluster = Owner::signing_identity(u128::from_be_bytes(host.random()?) as u64);
    Ok(Owner { cluster, ..owner })
}

/// Looks at the whole prefix.
pub fn survey(host: &dyn Host, access: Access) -> Result<Survey> {
    if access == Access::TakeOver {
        return watch::survey(host);
    }
    let keys = Survey::list(host)?;
    // It guards nothing here, so one that cannot be read must not stop the restore.
    Ok(Survey { heartbeat: survey::heartbeat(host).unwrap_or(None), ..keys })
}

/// Fails if the store is to be taken over while a cluster writes to it.
pub fn refuse_running(host: &dyn Host, survey: &Survey, access: Access) -> Result<()> {
    if access == Access::TakeOver { watch::await_silence(host, survey) } else { Ok(()) }
}

/// A cluster that has lost its claim writes nothing, so its silence does not show that it is gone.
pub fn refuse_silenced(host: &dyn Host, survey: &Survey, own: u64, access: Access) -> Result<()> {
    let number = survey.highest_number().max(own);
    ensure!(
        access != Access::TakeOver || read(host, number)?.is_some(),
        Remedy::ConfirmStopped.error(format!(
            "{} is missing or corrupt. Without it a cluster writes nothing to the store, so it may \
             still be running. Make sure that it has stopped and add --force, or restore a copy \
             with --read-only",
            Owner::key(number)
        ))
    );
    Ok(())
}

/// The newest intact claim, of those that are listed and the one with this number.
pub fn newest(host: &dyn Host, survey: &Survey, number: u64) -> Result<Option<Owner>> {
    let mut numbers = survey.claims.clone();
    numbers.insert(number);
    numbers.iter().rev().find_map(|number| read(host, *number).transpose()).transpose()
}

impl Succession {
    /// Follows the cluster with the claim `source`. Nothing is written yet.
    pub fn new(host: &dyn Host, source: Owner, access: Access, survey: Survey) -> Result<Self> {
        let mut number = source.number;
        if access != Access::ReadOnly {
            // A number is in the keys of objects, so not even that of a lost claim is reused.
            number = number.max(survey.highest_number());
            loop {
                number = number.checked_add(1).context("no claim number is left")?;
                if !absent(host, vec![number], |number| Owner::key(*number))?.is_empty() {
                    break;
                }
            }
        }
        Ok(Succession { owner: detached(host, Owner { number, ..source })?, access, survey })
    }

    /// Takes the prefix over, unless the result only reads it.
    pub fn claim(&self, host: &dyn Host) -> Result<()> {
        const OVERTAKEN: &str = "another restore has just taken the object store over: use its \
                                 result, or run this again";
        match self.access {
            Access::ReadOnly => return Ok(()),
            // The old cluster may have come back during the download.
            Access::TakeOver => mutant!(O42, watch::refuse_changes(host, &self.survey)?, ()),
            Access::Force => {}
        }
        let (owner, key) = (self.owner, Owner::key(self.owner.number));
        // Some stores ignore the condition of a Create.
        if absent(host, vec![&key], |key| key.to_string())?.is_empty() {
            bail!(OVERTAKEN);
        }
        match retry(host, &StoreRequest::Create { key: key.clone(), body: vec![owner.encode()] }) {
            // It may be the first attempt of this request.
            Err(error) if error.kind == StoreErrorKind::Exists => {}
            created => {
                _ = created.context(
                    "cannot take the object store over: use credentials that may write to it, or \
                     restore a copy with --read-only",
                )?
            }
        }
        match read(host, owner.number)? {
            Some(found) if found == owner => Ok(()),
            Some(_) => bail!(OVERTAKEN),
            None => bail!("the object store has confirmed {key}, but does not return it: check it"),
        }
    }
}

fn read(host: &dyn Host, number: u64) -> Result<Option<Owner>> {
    get(host, &Owner::key(number), 0..Owner::BYTES_MAX, &|bytes| Owner::decode(&bytes))
}
