//! What a response proves. A proxy or a web server may answer in the store's place, with any
//! status, so each result needs something that only the store would send.

use super::diagnosis::Diagnosis;
use super::dialect::Service;
use super::xml::Document;
use bytes::Bytes;
use md5::{Digest, Md5};
use reqwest::StatusCode;
use reqwest::header::HeaderMap;
use sordini_core::seam::store::StoreErrorKind;
use std::ops::Range;

pub(crate) struct Response {
    pub service: &'static Service,
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl Response {
    /// The bytes of a GET: fewer at the end of the object, and none beyond it.
    pub fn read(self, wanted: Range<u64>) -> Result<Bytes, Diagnosis> {
        // A web server knows ranges too.
        let is_page = self.header("content-type").is_some_and(|kind| kind.starts_with("text/html"));
        if self.status == StatusCode::PARTIAL_CONTENT && (!is_page || self.has_store_header()) {
            let is_wanted = self.range().is_some_and(|(sent, size)| {
                sent == (wanted.start..wanted.end.min(size))
                    && sent.end.checked_sub(sent.start) == Some(self.body.len() as u64)
            });
            // Azurite reports the range of an empty object as `0--1/0`.
            let is_empty = self.body.is_empty()
                && self.has_store_header()
                && self.header("content-range").is_some_and(|range| range.ends_with("/0"));
            return if is_wanted || is_empty {
                Ok(self.body)
            } else {
                Err(Diagnosis::wrong_range())
            };
        }
        let found = Diagnosis::of(&self);
        match (self.status.as_u16(), found.code.as_str()) {
            (404, code) if code == self.service.not_found => {
                Err(found.with_kind(StoreErrorKind::NotFound))
            }
            (416, "InvalidRange") => Ok(Bytes::new()),
            (416, _) if self.has_store_header() => Ok(Bytes::new()),
            // Some servers ignore the range of an empty object.
            (200, _) if self.body.is_empty() && self.has_md5(&Md5::digest([])) => Ok(Bytes::new()),
            (200, "") if self.has_store_header() && self.etag().is_some() => {
                if self.body.is_empty() { Ok(Bytes::new()) } else { Err(Diagnosis::wrong_range()) }
            }
            _ => Err(found),
        }
    }

    /// The body, if it is a whole XML document with this root.
    pub fn document(&self, root: &str) -> Option<Document> {
        Document::parse(&String::from_utf8_lossy(&self.body), root)
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    pub fn is_blank(&self) -> bool {
        self.body.trim_ascii().is_empty()
    }

    pub fn has_store_header(&self) -> bool {
        self.headers.keys().any(|name| (self.service.is_own_header)(name.as_str()))
    }

    pub fn etag(&self) -> Option<&str> {
        let etag = self.header("etag")?.trim_start_matches("W/").trim_matches('"');
        Some(etag).filter(|etag| !etag.is_empty())
    }

    pub fn has_md5(&self, md5: &[u8]) -> bool {
        let hex: String = md5.iter().map(|byte| format!("{byte:02x}")).collect();
        self.etag().is_some_and(|etag| etag.eq_ignore_ascii_case(&hex))
    }

    /// The range that was sent, and the size of the object.
    fn range(&self) -> Option<(Range<u64>, u64)> {
        let (range, size) =
            self.header("content-range")?.strip_prefix("bytes ")?.split_once('/')?;
        let (first, last) = range.split_once('-')?;
        let end = last.parse::<u64>().ok()?.checked_add(1)?;
        Some((first.parse().ok()?..end, size.trim().parse().ok()?))
    }
}
