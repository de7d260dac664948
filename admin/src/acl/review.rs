//! Finds ACLs that have no effect, and those that a higher feature level gives one.

use crate::output::visible;
use anyhow::{Result, anyhow, bail};
use serde_json::{Value, json};
use sordini_client::{Cluster, ErrorCode, error_code};
use sordini_core::acl::Acl;
use sordini_core::api::create_acls;
use sordini_core::metadata::FeatureLevel;
use sordini_wire::message::create_acls::AclCreation;

/// The level by which a cluster's ACLs are judged. Kafka is taken to match subnets.
pub fn level(cluster: &mut Cluster) -> Result<FeatureLevel> {
    Ok(crate::cluster::features::level(cluster)?.unwrap_or(FeatureLevel::ACL_SUBNETS))
}

fn parse(acl: &AclCreation) -> Result<Acl> {
    create_acls::acl(acl).map_err(|why| anyhow!("invalid ACL: {}", why.message.unwrap_or_default()))
}

/// All ACLs, as sent and parsed. There are none if the cluster says that it has no authorizer.
pub fn enforced(cluster: &mut Cluster) -> Result<Vec<(AclCreation, Acl)>> {
    match super::all(cluster, None) {
        Err(why) if error_code(&why) == Some(ErrorCode::SECURITY_DISABLED) => Ok(Vec::new()),
        all => all?.into_iter().map(|one| parse(&one).map(|acl| (one, acl))).collect(),
    }
}

/// Prints a warning if an ACL matches no request.
pub fn warn_if_ineffective(acl: &AclCreation, level: FeatureLevel) {
    if let Ok(acl) = parse(acl)
        && let Some(flaw) = acl.flaw(level)
    {
        let acl = visible(&acl.to_string());
        eprintln!("sordini: warning: the ACL `{acl}` matches no client: {flaw}");
    }
}

/// Fails if Sordini would refuse one of these, so that no allow entry is added without its deny.
pub fn check_new(cluster: &mut Cluster, acls: &[AclCreation]) -> Result<()> {
    let level = crate::cluster::features::level(cluster)?;
    for creation in acls {
        let acl = parse(creation)?;
        if let Some(flaw) = level.and_then(|level| acl.refusal(level)) {
            bail!("the ACL `{}` would match no request: {flaw}", visible(&acl.to_string()));
        }
        warn_if_ineffective(creation, level.unwrap_or(FeatureLevel::ACL_SUBNETS));
    }
    Ok(())
}

/// The stored ACLs that take effect with an upgrade.
pub enum Activated {
    Known(Vec<(AclCreation, Acl)>),
    /// Why they cannot be listed.
    Unknown(String),
}

impl Activated {
    pub fn find(cluster: &mut Cluster, from: i16, to: i16) -> Result<Activated> {
        let [from, to] = [from, to].map(|level| FeatureLevel(level.max(0) as u16));
        if from >= FeatureLevel::ACL_SUBNETS || to < FeatureLevel::ACL_SUBNETS {
            return Ok(Activated::Known(Vec::new()));
        }
        let mut all = match enforced(cluster) {
            Err(why) if error_code(&why) == Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) => {
                return Ok(Activated::Unknown(why.to_string()));
            }
            all => all?,
        };
        all.retain(|(_, acl)| acl.flaw(from).is_some() && acl.flaw(to).is_none());
        Ok(Activated::Known(all))
    }

    pub fn needs_review(&self) -> bool {
        !matches!(self, Activated::Known(acls) if acls.is_empty())
    }

    pub fn warn(&self) {
        let lines = match self {
            Activated::Known(acls) if acls.is_empty() => return,
            Activated::Known(acls) => acls.iter().map(|(_, acl)| acl.to_string()).collect(),
            Activated::Unknown(why) => vec![format!("unknown: {why}")],
        };
        eprintln!(
            "sordini: warning: these stored ACLs name a subnet or a group, and take effect at \
             feature level {}:",
            FeatureLevel::ACL_SUBNETS
        );
        lines.iter().for_each(|line| eprintln!("  {}", visible(line)));
    }

    /// Adds `activated_acls` to a JSON object, unless there are none. Null stands for unknown.
    pub fn add_to(self, mut object: Value) -> Result<Value> {
        object["activated_acls"] = match self {
            Activated::Known(acls) if acls.is_empty() => return Ok(object),
            Activated::Known(acls) => {
                let acls = acls.into_iter().map(|(acl, _)| super::Acl::decode(acl));
                json!(acls.collect::<Result<Vec<_>>>()?)
            }
            Activated::Unknown(_) => Value::Null,
        };
        Ok(object)
    }
}
