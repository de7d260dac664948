//! ListObjectsV2, which S3 and Google share. Each page is checked against its request.

use super::diagnosis::Diagnosis;
use super::response::Response;
use super::{Bucket, query};
use crate::location::is_key;
use reqwest::StatusCode;
use sordini_core::seam::store::LIST_KEYS_MAX;

pub(crate) struct Page {
    /// Ascending, with the whole prefix, and without those that no request could name.
    pub keys: Vec<String>,
    pub has_more: bool,
    pub token: Option<String>,
}

/// The first page after `after` that has keys, or else the last one.
pub(crate) async fn list(
    bucket: &Bucket,
    prefix: &str,
    after: Option<&str>,
) -> Result<Page, Diagnosis> {
    let mut token: Option<String> = None;
    // A page may be empty, or have only foreign keys, although more follow.
    loop {
        let range = query(&[
            ("prefix", Some(prefix)),
            ("start-after", after),
            ("continuation-token", token.as_deref()),
        ]);
        let response =
            bucket.page(format!("?list-type=2&max-keys={LIST_KEYS_MAX}&{range}")).await?;
        let page = Page::read(&response, prefix, after)?;
        if !page.has_more || !page.keys.is_empty() {
            return Ok(page);
        }
        if page.token.is_none() || page.token == token {
            return Err(bad_listing("does not say where it continues"));
        }
        token = page.token;
    }
}

fn bad_listing(fault: &str) -> Diagnosis {
    Diagnosis::bad_listing(fault, "ListObjectsV2 with sorted keys, prefix and start-after")
}

impl Page {
    fn read(response: &Response, prefix: &str, after: Option<&str>) -> Result<Page, Diagnosis> {
        let document = response.document("ListBucketResult");
        let Some(document) = document.filter(|_| response.status == StatusCode::OK) else {
            return Err(Diagnosis::of(response));
        };
        let mut keys: Vec<&str> = document.all("Contents/Key").filter(|key| is_key(key)).collect();
        if !keys.iter().all(|key| key.starts_with(prefix)) {
            return Err(bad_listing("ignores the prefix"));
        }
        if document.get("CommonPrefixes/Prefix").is_some() {
            return Err(bad_listing("has directories in place of their keys"));
        }
        if !ascends(keys.iter().copied()) {
            return Err(bad_listing("is not sorted"));
        }
        if !ascends(after.into_iter().chain(keys.first().copied())) {
            return Err(bad_listing("ignores start-after"));
        }
        keys.retain(|key| Some(*key) > after);
        keys.sort_unstable();
        let token = document.get("NextContinuationToken").map(String::from);
        let is_truncated = document.get("IsTruncated").is_some_and(|flag| flag.trim() == "true");
        let has_more = is_truncated || token.is_some() || keys.len() > LIST_KEYS_MAX;
        let keys = keys.into_iter().take(LIST_KEYS_MAX).map(String::from).collect();
        Ok(Page { keys, has_more, token })
    }
}

/// By bytes, or name by name: SeaweedFS, which has directories, puts `a/z` before `a.txt`.
fn ascends<'a>(keys: impl Iterator<Item = &'a str> + Clone) -> bool {
    keys.clone().is_sorted_by(|a, b| a < b)
        || keys.is_sorted_by(|a, b| a.split('/').lt(b.split('/')))
}
