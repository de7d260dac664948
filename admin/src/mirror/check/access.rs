//! What becomes of ACLs, users and quotas, and whether the source can be fenced.

use super::{Check, broker_config};
use crate::acl::{self, review};
use crate::cluster::features;
use crate::mirror::findings::Level;
use crate::mirror::session::Session;
use crate::output::count;
use anyhow::Result;
use sordini_client::{Cluster, ErrorCode, check_code, error_code};
use sordini_core::acl::{Acl, Operation};
use sordini_core::api::create_acls;
use sordini_core::metadata::FeatureLevel;
use sordini_core::metadata::members::nodes::is_true;
use sordini_core::mirror::preview_acls;
use sordini_wire::message::create_acls::AclCreation;
use sordini_wire::message::describe_acls::DescribeAclsRequest;
use sordini_wire::message::describe_client_quotas::DescribeClientQuotasRequest;
use sordini_wire::message::describe_user_scram_credentials::DescribeUserScramCredentialsRequest;
use std::collections::BTreeSet;

impl Check {
    pub fn acls(&mut self) -> Result<()> {
        if self.without.acls || !self.require(Operation::Describe, "Describe", "copy ACLs") {
            return Ok(());
        }
        let is_enforced = listed(&mut self.here)?.is_some();
        let is_open = broker_config(&mut self.here, "allow.everyone.if.no.acl.found")?;
        let is_open = is_enforced && is_open.is_some_and(|value| is_true(&value));
        let has_api = self.there.cluster.version::<DescribeAclsRequest>().is_ok();
        let Some(theirs) = listed(&mut self.there)? else {
            let (level, why) = match is_enforced {
                true if is_open && !has_api => (
                    Level::Warning,
                    "the source's cannot be read, so a topic without an ACL here is not copied. \
                     Add one, or use --without acls",
                ),
                true => (Level::Warning, "the source has none to copy, so grant access here"),
                false => (Level::Note, "the source has none to copy"),
            };
            self.findings.add(level, "acls", why);
            return Ok(());
        };
        let source = Vec::from_iter(theirs.iter().filter_map(|one| create_acls::acl(one).ok()));
        if source.len() < theirs.len() {
            let why = "some have a resource type or operation that is unknown here";
            self.findings.add(Level::Warning, "acls", why);
        }
        let local = self.here.retry(review::enforced)?;
        let local: Vec<Acl> = local.into_iter().map(|(_, acl)| acl).collect();
        let support = (self.level, self.here.retry(acl::check::reads_groups)?);
        let (own, new) = (&self.own_topics, &self.new_topics());
        let (added, notes) =
            preview_acls(&self.patterns, &source, &local, own, new, is_open, support);
        let (total, number) = (count(theirs.len() as u64, "ACL"), added.len());
        self.findings.add(Level::Note, "acls", &format!("{total} on the source, {number} to add"));
        for principal in added.iter().map(|acl| acl.principal.to_string()) {
            let why = "named in those ACLs; clients must log in here under the same name";
            if principal != "User:*" {
                self.findings.about(Level::Note, "acls", ("principal", &principal), why);
            }
        }
        if !is_enforced && !added.is_empty() {
            let why = "they will be stored but not enforced: set authorizer.class.name";
            self.findings.add(Level::Warning, "acls", why);
        }
        for note in notes {
            match (&*note.kind, &*note.name) {
                ("topic", name) if is_enforced => self.refuse("acls", name, &note.why),
                ("topic", _) => {}
                (_, "") => self.findings.add(Level::Warning, "acls", &note.why),
                (_, name) => self.findings.about(Level::Warning, "acls", ("ACL", name), &note.why),
            }
        }
        Ok(())
    }

    pub fn users(&mut self) -> Result<()> {
        let is_offered =
            self.there.cluster.version::<DescribeUserScramCredentialsRequest>().is_ok();
        if self.without.acls || !is_offered || self.is_denied(Operation::Describe) {
            return Ok(());
        }
        let ours = self.here.retry(scram_users)?;
        for user in self.there.retry(scram_users)?.difference(&ours) {
            let why = "a SCRAM password cannot be copied: set it with `sordini user add`";
            self.findings.about(Level::Warning, "users", ("user", user), why);
        }
        Ok(())
    }

    pub fn quotas(&mut self) -> Result<()> {
        if !self.without.quotas
            && self.there.cluster.version::<DescribeClientQuotasRequest>().is_ok()
            && self.require(Operation::DescribeConfigs, "DescribeConfigs", "copy quotas")
        {
            for quota in self.there.retry(crate::quota::all)? {
                self.findings.about(Level::Note, "quotas", ("quota", &quota.to_string()), "copied");
            }
        }
        Ok(())
    }

    pub fn fence(&mut self) -> Result<()> {
        let is_sordini = self.there.retry(features::level)? >= Some(FeatureLevel::MIRRORING);
        let has_acls = self.there.cluster.version::<DescribeAclsRequest>().is_ok();
        if has_acls && !self.require(Operation::Alter, "Alter", "fence it") {
            return Ok(());
        }
        let (level, why) = if is_sordini {
            (Level::Note, "the cut-over makes the source's topics read-only")
        } else if listed(&mut self.there)?.is_none() {
            (Level::Warning, "the source has no ACLs to fence with: stop the producers first")
        } else {
            let why = "if the source has allow.everyone.if.no.acl.found and this login is a super \
                       user, stop with --source-allows-everyone, or the fence locks out readers";
            self.findings.add(Level::Note, "fence", why);
            let why = "an ACL will deny Write; stop the producers that it cannot bind, such as \
                       super users and logins by IAM";
            (Level::Warning, why)
        };
        self.findings.add(level, "fence", why);
        Ok(())
    }

    /// Reports if the login lacks an operation on the source's cluster.
    fn require(&mut self, operation: Operation, name: &str, purpose: &str) -> bool {
        let lacks = self.is_denied(operation);
        if lacks {
            let why = format!("the login needs {name} on the source's cluster, to {purpose}");
            self.findings.add(Level::Problem, "rights", &why);
        }
        !lacks
    }
}

/// A cluster's ACLs, unless it has no authorizer or no API for them.
fn listed(session: &mut Session) -> Result<Option<Vec<AclCreation>>> {
    if session.cluster.version::<DescribeAclsRequest>().is_err() {
        return Ok(None);
    }
    match session.retry(|cluster| acl::all(cluster, None)) {
        Err(error) if error_code(&error) == Some(ErrorCode::SECURITY_DISABLED) => Ok(None),
        all => all.map(Some),
    }
}

fn scram_users(cluster: &mut Cluster) -> Result<BTreeSet<String>> {
    let request =
        DescribeUserScramCredentialsRequest { users: Some(Vec::new()), ..Default::default() };
    let response = cluster.call(&request)?;
    check_code(response.error_code, response.error_message.as_deref(), || "list users".into())?;
    Ok(response.results.iter().map(|one| one.user.to_string()).collect())
}
