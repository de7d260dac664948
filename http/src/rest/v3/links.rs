//! What all resources have in common: a kind, a URL and a resource name.

use super::{Call, Response};
use crate::error::ApiError;
use crate::request::ApiResponse;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use std::fmt::Display;

/// The largest list.
const LIST_BYTES_MAX: usize = 64 << 20;

/// Escapes a path segment or a query parameter.
pub fn escape(text: &str) -> impl Display {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(text, RESERVED)
}

/// Where a resource is below the cluster: its path, and its Confluent resource name (CRN).
#[derive(Clone, Default)]
pub struct Place {
    path: String,
    name: String,
}

impl Place {
    /// A broker.
    pub fn broker(id: i32) -> Place {
        Place::default().child("brokers", "broker", id)
    }

    /// A topic.
    pub fn topic(name: &str) -> Place {
        Place::default().child("topics", "topic", name)
    }

    /// A partition of this resource.
    pub fn partition(&self, index: i32) -> Place {
        self.child("partitions", "partition", index)
    }

    /// A member of one of this resource's collections.
    pub fn child(&self, collection: &str, kind: &str, id: impl Display) -> Place {
        let id = escape(&id.to_string()).to_string();
        let name = format!("{}/{kind}={id}", self.name);
        Place { path: format!("{}/{collection}/{id}", self.path), name }
    }

    /// A collection or a singleton of this resource.
    pub fn join(&self, path: &str) -> Place {
        Place { path: format!("{}/{path}", self.path), name: format!("{}/{path}", self.name) }
    }
}

impl Call<'_> {
    /// A resource with these fields, and those that every resource has.
    pub(super) fn resource(&self, kind: &str, place: &Place, fields: Value) -> Value {
        let id = &*self.cluster.cluster_id;
        let name = format!("crn:///kafka={id}{}", place.name);
        let metadata = json!({ "self": self.url_of(place), "resource_name": name });
        let mut all = json!({ "kind": kind, "metadata": metadata, "cluster_id": id });
        if let (Value::Object(all), Value::Object(fields)) = (&mut all, fields) {
            all.extend(fields);
        }
        all
    }

    /// A link to another resource.
    pub(super) fn related(&self, place: &Place) -> Value {
        json!({ "related": self.url_of(place) })
    }

    /// A collection.
    pub(super) fn list(
        &self,
        kind: &str,
        place: &Place,
        all: impl IntoIterator<Item = Value>,
    ) -> Response {
        list(kind, &self.url_of(place), all.into_iter().map(|one| Ok(vec![one])))
    }

    /// A resource's URL.
    pub(super) fn url_of(&self, place: &Place) -> String {
        format!("{}{}", self.url, place.path)
    }
}

/// A collection that is printed part by part, because its trees would take far more memory.
pub fn list(
    kind: &str,
    url: &str,
    parts: impl IntoIterator<Item = Result<Vec<Value>, ApiError>>,
) -> Response {
    let metadata = json!({ "self": url, "next": null });
    let mut text = format!(r#"{{"kind":"{kind}","metadata":{metadata},"data":["#);
    let mut separator = "";
    for part in parts {
        for one in part? {
            text.extend([std::mem::replace(&mut separator, ","), &one.to_string()]);
        }
        if text.len() > LIST_BYTES_MAX {
            let why = format!("the list exceeds {} MiB; ask for its parts", LIST_BYTES_MAX >> 20);
            return Err(ApiError::new(422, why));
        }
    }
    Ok(ApiResponse::Text(text + "]}"))
}
