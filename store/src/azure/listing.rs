//! List Blobs, continued after any key.
//!
//! Azure's `startFrom` is inclusive, and Azurite ignores it, so earlier keys are dropped here.
//! Where it is ignored, a bookmark keeps a scan linear. That is the marker of the last page read;
//! the next page's would skip a key that has since been written between the two.

use crate::bucket::diagnosis::Diagnosis;
use crate::bucket::listing::Page;
use crate::bucket::response::Response;
use crate::bucket::{Bucket, query};
use crate::location::is_key;
use sordini_core::seam::store::LIST_KEYS_MAX;
use std::collections::VecDeque;
use tokio::sync::Mutex;

/// More than the scans that a node runs at once.
const BOOKMARKS_MAX: usize = 64;

#[derive(Default)]
pub(super) struct Lister {
    /// Oldest first.
    bookmarks: Mutex<VecDeque<Bookmark>>,
}

/// A listing of `prefix` from `marker` has all keys from `first_key` on.
struct Bookmark {
    prefix: String,
    first_key: String,
    marker: String,
}

impl Lister {
    pub async fn list(
        &self,
        bucket: &Bucket,
        prefix: &str,
        after: Option<&str>,
    ) -> Result<Page, Diagnosis> {
        let mut marker = self.take(prefix, after).await;
        let mut ignores_start = marker.is_some();
        let mut previous: Option<String> = None;
        loop {
            let target = query(&[
                ("restype", Some("container")),
                ("comp", Some("list")),
                ("maxresults", Some(&LIST_KEYS_MAX.to_string())),
                ("prefix", (!prefix.is_empty()).then_some(prefix)),
                ("startFrom", after.filter(|_| marker.is_none())),
                ("marker", marker.as_deref()),
            ]);
            let mut page = read(&bucket.page(format!("?{target}")).await?, prefix)?;
            if !previous.iter().chain(&page.keys).is_sorted_by(|a, b| a < b) {
                return Err(bad_listing("is not sorted"));
            }
            if page.has_more && page.token == marker {
                return Err(bad_listing("ignores its marker"));
            }
            previous = page.keys.last().cloned().or(previous);
            if let Some(first_key) = page.keys.first().cloned() {
                ignores_start |= Some(first_key.as_str()) < after;
                // After each page, so that a request that times out has made progress.
                if let Some(marker) = marker.filter(|_| ignores_start) {
                    self.take(prefix, after).await;
                    self.keep(Bookmark { prefix: prefix.into(), first_key, marker }).await;
                }
            }
            page.keys.retain(|key| Some(key.as_str()) > after);
            if !page.has_more || !page.keys.is_empty() {
                page.has_more |= page.keys.len() > LIST_KEYS_MAX;
                page.keys.truncate(LIST_KEYS_MAX);
                return Ok(page);
            }
            marker = page.token;
        }
    }

    /// Removes the closest bookmark before `after`, so that an expired marker fails only once.
    async fn take(&self, prefix: &str, after: Option<&str>) -> Option<String> {
        let mut all = self.bookmarks.lock().await;
        let usable = (0..all.len())
            .filter(|at| all[*at].prefix == prefix && Some(all[*at].first_key.as_str()) <= after);
        let closest = usable.max_by_key(|at| &all[*at].first_key)?;
        all.remove(closest).map(|bookmark| bookmark.marker)
    }

    async fn keep(&self, bookmark: Bookmark) {
        let mut all = self.bookmarks.lock().await;
        if all.len() == BOOKMARKS_MAX {
            all.pop_front();
        }
        all.push_back(bookmark);
    }
}

fn read(response: &Response, prefix: &str) -> Result<Page, Diagnosis> {
    // A listing of containers has the same root.
    let document = response
        .document("EnumerationResults")
        .filter(|document| response.status == 200 && document.all("Blobs").next().is_some())
        .ok_or_else(|| Diagnosis::of(response))?;
    // Such an account lists directories as blobs, and sorts the slash before all other characters.
    if document.get("Blobs/Blob/Properties/ResourceType").is_some() {
        let feature = "flat listings, so use a storage account without one";
        return Err(Diagnosis::bad_listing("shows a hierarchical namespace", feature));
    }
    if document.get("Blobs/BlobPrefix/Name").is_some() {
        return Err(bad_listing("has directories in place of their keys"));
    }
    let keys = document.all("Blobs/Blob/Name").filter(|key| is_key(key));
    let keys: Vec<String> = keys.map(String::from).collect();
    if !keys.iter().all(|key| key.starts_with(prefix)) {
        return Err(bad_listing("ignores the prefix"));
    }
    let token = document.get("NextMarker").map(String::from);
    Ok(Page { keys, has_more: token.is_some(), token })
}

fn bad_listing(fault: &str) -> Diagnosis {
    Diagnosis::bad_listing(fault, "List Blobs with sorted names, prefix and marker")
}
