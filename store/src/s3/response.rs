//! What a response proves. A proxy or a web server may answer in the store's place, with any
//! status, so each result needs something that only S3 would send.

use super::diagnosis::Diagnosis;
use super::xml::Document;
use bytes::Bytes;
use md5::{Digest, Md5};
use reqwest::StatusCode;
use reqwest::header::HeaderMap;
use sordini_core::seam::store::StoreErrorKind;
use std::ops::Range;

pub(super) struct Response {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl Response {
    /// Whether a PUT has stored the body with this MD5.
    pub fn stored(&self, md5: &[u8], is_conditional: bool) -> Result<(), Diagnosis> {
        let is_success = matches!(self.status.as_u16(), 200 | 201 | 204) && self.is_blank();
        if let Some(etag) = self.etag().filter(|_| is_success) {
            let is_encrypted = self.headers.keys().any(|name| name.as_str().contains("encryption"));
            // The ETag of an encrypted object looks like an MD5, but is none.
            let is_md5 = etag.len() == 32 && etag.bytes().all(|byte| byte.is_ascii_hexdigit());
            if self.has_md5(md5) || self.has_s3_header() && (is_encrypted || !is_md5) {
                return Ok(());
            } else if is_md5 {
                return Err(Diagnosis::wrong_etag());
            }
        }
        let found = Diagnosis::of(self);
        let kind = match self.status.as_u16() {
            // Not 409: the other write of such a conflict may still fail.
            304 | 412 if is_conditional && (found.is_from_s3() || self.has_s3_header()) => {
                StoreErrorKind::Exists
            }
            // "See Other" may follow a request that was carried out.
            303 => StoreErrorKind::Unknown,
            _ => found.kind,
        };
        Err(found.with_kind(kind))
    }

    /// The bytes of a GET: fewer at the end of the object, and none beyond it.
    pub fn read(self, wanted: Range<u64>) -> Result<Bytes, Diagnosis> {
        // A web server knows ranges too.
        let is_page = self.header("content-type").is_some_and(|kind| kind.starts_with("text/html"));
        if self.status == StatusCode::PARTIAL_CONTENT && (!is_page || self.has_s3_header()) {
            let is_wanted = self.range().is_some_and(|(sent, size)| {
                sent == (wanted.start..wanted.end.min(size))
                    && sent.end.checked_sub(sent.start) == Some(self.body.len() as u64)
            });
            return if is_wanted { Ok(self.body) } else { Err(Diagnosis::wrong_range()) };
        }
        let found = Diagnosis::of(&self);
        match (self.status.as_u16(), found.code.as_str()) {
            (404, "NoSuchKey") => Err(found.with_kind(StoreErrorKind::NotFound)),
            (416, "InvalidRange") => Ok(Bytes::new()),
            (416, _) if self.has_s3_header() => Ok(Bytes::new()),
            // Some servers ignore the range of an empty object.
            (200, _) if self.body.is_empty() && self.has_md5(&Md5::digest([])) => Ok(Bytes::new()),
            (200, "") if self.has_s3_header() && self.etag().is_some() => {
                if self.body.is_empty() {
                    Ok(Bytes::new())
                } else {
                    Err(Diagnosis::wrong_range())
                }
            }
            _ => Err(found),
        }
    }

    /// Whether the key has no object after a DELETE.
    pub fn deleted(&self) -> Result<(), Diagnosis> {
        let found = Diagnosis::of(self);
        match (self.status.as_u16(), found.code.as_str()) {
            (204, _) | (404, "NoSuchKey") => Ok(()),
            (200, _) if self.is_blank() && self.has_s3_header() => Ok(()),
            _ => Err(found),
        }
    }

    /// The body, if it is a whole XML document with this root.
    pub fn document(&self, root: &str) -> Option<Document> {
        Document::parse(&String::from_utf8_lossy(&self.body), root)
    }

    fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    fn is_blank(&self) -> bool {
        self.body.trim_ascii().is_empty()
    }

    /// Not `x-amz-cf-*`, which CloudFront also adds to its own pages.
    fn has_s3_header(&self) -> bool {
        self.headers.keys().map(|name| name.as_str()).any(|name| {
            name.starts_with("x-amz-") && !name.starts_with("x-amz-cf-")
                || name.starts_with("x-goog-")
        })
    }

    fn etag(&self) -> Option<&str> {
        let etag = self.header("etag")?.trim_start_matches("W/").trim_matches('"');
        Some(etag).filter(|etag| !etag.is_empty())
    }

    fn has_md5(&self, md5: &[u8]) -> bool {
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
