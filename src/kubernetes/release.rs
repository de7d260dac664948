//! A release of the chart: the StatefulSet that it wants, and the objects that exist.

use super::api::{Api, POLL, pod_variable};
use super::objects::{Claim, Object, Pod, StatefulSet, text};
use anyhow::{Context, Result};
use serde_json::{Value, json};

const WANTED: &str = "SORDINI_STATEFUL_SET";
const INSTANCE: &str = "app.kubernetes.io/instance";

pub struct Release {
    pub api: Api,
    pub wanted: StatefulSet,
}

impl Release {
    pub fn of_this_pod() -> Result<Release> {
        let wanted = serde_json::from_str::<Value>(&pod_variable(WANTED)?).context(WANTED)?;
        Ok(Release { api: Api::of_this_pod()?, wanted: StatefulSet(wanted) })
    }

    fn path(&self) -> String {
        format!("statefulsets/{}", self.wanted.0.name())
    }

    pub fn live(&self) -> Result<Option<StatefulSet>> {
        Ok(self.api.get(&self.path())?.map(StatefulSet))
    }

    pub fn is_applied(&self, live: &StatefulSet) -> bool {
        live.0.revision() == self.wanted.0.revision()
    }

    fn list(&self, resource: &str) -> Result<Vec<Value>> {
        let instance = text(&self.wanted.0["metadata"]["labels"][INSTANCE]);
        let selector = format!("app.kubernetes.io/name=sordini,{INSTANCE}={instance}");
        self.api.list(resource, &selector)
    }

    /// The ordinal in a name that the StatefulSet has given. Others may carry its labels too.
    fn ordinal(&self, prefix: &str, object: &Value) -> Option<i32> {
        object.name().strip_prefix(&format!("{prefix}{}-", self.wanted.0.name()))?.parse().ok()
    }

    pub fn pods(&self) -> Result<Vec<Pod>> {
        let all = self.list("pods")?.into_iter();
        Ok(all.filter(|pod| self.ordinal("", pod).is_some()).map(Pod).collect())
    }

    pub fn claims(&self) -> Result<Vec<Claim>> {
        let all = self.list("persistentvolumeclaims")?.into_iter();
        let claim = |object: Value| Some(Claim { node: self.ordinal("data-", &object)?, object });
        Ok(all.filter(|object| !object.is_terminating()).filter_map(claim).collect())
    }

    /// Deletes a claim, and the pod that would keep it alive.
    pub fn delete_claim(&self, claim: &Claim) -> Result<()> {
        self.api.delete(&claim.path())?;
        self.api.delete(&format!("pods/{}-{}", self.wanted.0.name(), claim.node))
    }

    /// Sets the number of pods, unless other values have been applied meanwhile.
    pub fn scale(&self, replicas: i32) -> Result<()> {
        let live = self.live()?.filter(|live| self.is_applied(live) && live.replicas() != replicas);
        let Some(live) = live else { return Ok(()) };
        eprintln!("scaling from {} to {replicas} pods", live.replicas());
        self.api.patch(&self.path(), &json!({ "spec": { "replicas": replicas } }))?;
        self.restore_managers(&live)
    }

    /// Replaces the StatefulSet, whose claim template is immutable. Its pods keep running.
    pub fn replace_claim_template(&self) -> Result<()> {
        let Some(live) = self.live()? else { return Ok(()) };
        let mut new = json!({ "apiVersion": "apps/v1", "kind": "StatefulSet" });
        for key in ["name", "labels", "annotations", "ownerReferences"] {
            if let Some(value) = live.0.metadata().get(key) {
                new["metadata"][key] = value.clone();
            }
        }
        new["spec"] = live.0["spec"].clone();
        new["spec"]["volumeClaimTemplates"] = self.wanted.0["spec"]["volumeClaimTemplates"].clone();
        self.api.delete(&format!("{}?propagationPolicy=Orphan", self.path()))?;
        while let Some(found) = self.live()? {
            if !found.0.is_terminating() {
                return Ok(()); // A GitOps controller was quicker.
            }
            std::thread::sleep(POLL);
        }
        self.api.apply(&self.path(), &new)?;
        self.restore_managers(&live)
    }

    /// Otherwise the next server-side apply would conflict with the fields that this Job has set.
    fn restore_managers(&self, before: &StatefulSet) -> Result<()> {
        let managers = &before.0["metadata"]["managedFields"];
        self.api.patch(&self.path(), &json!({ "metadata": { "managedFields": managers } }))
    }
}
