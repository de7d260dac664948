//! The fields of StatefulSets, pods and claims that the Jobs read. Those of older charts have them
//! too.

use serde_json::Value;

/// The label with a digest of the release's values.
const REVISION: &str = "sordini/revision";
/// The annotation of a claim whose node a Job decommissions. Its value is the cluster ID.
pub const LEAVING: &str = "sordini/leaving";
/// The annotation of such a claim that no Job deletes. Its value is the reason.
pub const KEEP: &str = "sordini/keep";

/// A string; empty if it is absent.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The element of a list in which `key` has this value, or null.
pub fn find<'a>(list: &'a Value, key: &str, value: &str) -> &'a Value {
    static NULL: Value = Value::Null;
    list.as_array().and_then(|all| all.iter().find(|one| one[key] == value)).unwrap_or(&NULL)
}

/// What all objects have.
pub trait Object {
    fn metadata(&self) -> &Value;

    fn name(&self) -> &str {
        text(&self.metadata()["name"])
    }

    fn revision(&self) -> &str {
        text(&self.metadata()["labels"][REVISION])
    }

    fn is_terminating(&self) -> bool {
        !self.metadata()["deletionTimestamp"].is_null()
    }
}

impl Object for Value {
    fn metadata(&self) -> &Value {
        &self["metadata"]
    }
}

/// The `spec` of a pod or of its template.
#[derive(Clone, Copy)]
pub struct PodSpec<'a>(pub &'a Value);

impl<'a> PodSpec<'a> {
    pub fn variable(self, name: &str) -> &'a str {
        let container = find(&self.0["containers"], "name", "sordini");
        text(&find(&container["env"], "name", name)["value"])
    }

    pub fn founders(self) -> usize {
        self.variable("KAFKA_CONTROLLER_QUORUM_VOTERS").split(',').count()
    }

    /// The DNS domain of the pods.
    pub fn domain(self) -> &'a str {
        let host = self.variable("KAFKA_CONTROLLER_QUORUM_VOTERS").split(':').next();
        host.and_then(|host| host.split_once('.')).map_or("", |(_, domain)| domain)
    }

    pub fn tls_secret(self) -> Option<&'a str> {
        find(&self.0["volumes"], "name", "tls")["secret"]["secretName"].as_str()
    }

    /// Whether such a node accepts a peer of the `new` kind. A single broker has no peer port.
    pub fn accepts(self, new: PodSpec<'_>) -> bool {
        self.tls_secret().is_some() == new.tls_secret().is_some()
            && (self.founders() > 1 || new.founders() == 1)
    }
}

pub struct StatefulSet(pub Value);

impl StatefulSet {
    pub fn replicas(&self) -> i32 {
        self.0["spec"]["replicas"].as_i64().unwrap_or(1) as i32
    }

    pub fn pod(&self) -> PodSpec<'_> {
        PodSpec(&self.0["spec"]["template"]["spec"])
    }

    /// The `spec` of its claims.
    pub fn claim(&self) -> &Value {
        &self.0["spec"]["volumeClaimTemplates"][0]["spec"]
    }

    /// The hash of its pod template, once the controller has seen the last change.
    pub fn template_hash(&self) -> Option<&str> {
        let is_seen = self.0["status"]["observedGeneration"] == self.0["metadata"]["generation"];
        self.0["status"]["updateRevision"].as_str().filter(|_| is_seen)
    }
}

pub struct Pod(pub Value);

impl Pod {
    pub fn spec(&self) -> PodSpec<'_> {
        PodSpec(&self.0["spec"])
    }

    pub fn template_hash(&self) -> &str {
        text(&self.0["metadata"]["labels"]["controller-revision-hash"])
    }

    pub fn is_ready(&self) -> bool {
        find(&self.0["status"]["conditions"], "type", "Ready")["status"] == "True"
    }

    /// Whether it is or has ever been ready. Otherwise that condition dates from its first status.
    pub fn has_served(&self) -> bool {
        let conditions = &self.0["status"]["conditions"];
        let ready = text(&find(conditions, "type", "Ready")["lastTransitionTime"]);
        let initialized = text(&find(conditions, "type", "Initialized")["lastTransitionTime"]);
        self.is_ready() || ready > initialized
    }

    pub fn is_unschedulable(&self) -> bool {
        find(&self.0["status"]["conditions"], "type", "PodScheduled")["status"] == "False"
    }

    pub fn is_running(&self) -> bool {
        let container = find(&self.0["status"]["containerStatuses"], "name", "sordini");
        container["state"]["running"].is_object()
    }
}

/// The PersistentVolumeClaim of a node.
#[derive(Clone)]
pub struct Claim {
    pub node: i32,
    pub object: Value,
}

impl Claim {
    pub fn path(&self) -> String {
        format!("persistentvolumeclaims/{}", self.object.name())
    }

    /// Whether it has ever had a volume.
    pub fn is_bound(&self) -> bool {
        !text(&self.object["spec"]["volumeName"]).is_empty()
    }

    /// The ID of the cluster from which a Job began to remove its node.
    pub fn leaving(&self) -> Option<&str> {
        self.object["metadata"]["annotations"][LEAVING].as_str()
    }

    /// Whether its node has left, or may leave, with records that exist nowhere else.
    pub fn is_kept(&self) -> bool {
        self.object["metadata"]["annotations"][KEEP].is_string()
    }
}
