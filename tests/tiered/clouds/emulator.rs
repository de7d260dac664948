//! A bucket in memory with Google's XML API, and a metadata server. fake-gcs-server lacks that
//! API's conditions, error documents and `start-after`. To an S3 client, it ignores If-None-Match.

use super::{TOKEN, error};
use crate::tiered::s3::{listen, receive, response};
use percent_encoding::percent_decode_str;
use std::collections::BTreeMap;
use std::io::Write;
use std::sync::{Arc, Mutex, MutexGuard};

type Reply = (u16, String, Vec<u8>);

pub struct Emulator {
    pub endpoint: String,
    bucket: Arc<Mutex<Bucket>>,
}

#[derive(Default)]
pub struct Bucket {
    pub objects: BTreeMap<String, Vec<u8>>,
    pub flaw: Option<Flaw>,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Flaw {
    IgnoresConditions,
    ListsBackwards,
    /// Rejects the next write to a key that has an object.
    ThrottlesOnce,
}

impl Emulator {
    pub fn start() -> Emulator {
        let ((listener, endpoint), bucket) = (listen(), Arc::<Mutex<Bucket>>::default());
        let shared = bucket.clone();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let Some((head, body)) = receive(&stream) else { continue };
                let reply = shared.lock().expect("no panic").handle(&head, body);
                let (status, headers, body) =
                    reply.unwrap_or_else(|| failure(400, "InvalidArgument"));
                _ = stream.write_all(&response(status, &headers, &body));
            }
        });
        Emulator { endpoint, bucket }
    }

    pub fn bucket(&self) -> MutexGuard<'_, Bucket> {
        self.bucket.lock().expect("no panic")
    }
}

impl Bucket {
    /// None if the request is malformed.
    fn handle(&mut self, head: &str, body: Vec<u8>) -> Option<Reply> {
        let header =
            |name: &str| head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        if header("metadata-flavor").is_some() {
            return Some((200, String::new(), TOKEN.into()));
        }
        header("authorization")?;
        let mut words = head.split(' ');
        let (method, target) = (words.next()?, words.next()?);
        if let Some(query) = target.strip_prefix("/bucket?list-type=2&") {
            return self.list(query);
        }
        let key = target.strip_prefix("/bucket/")?;
        let is_conditional = header("x-goog-if-generation-match") == Some("0")
            && self.flaw != Some(Flaw::IgnoresConditions);
        Some(match (method, self.objects.get(key)) {
            ("PUT", Some(_)) if self.flaw == Some(Flaw::ThrottlesOnce) => {
                self.flaw = None;
                failure(429, "SlowDown")
            }
            ("PUT", Some(_)) if is_conditional => failure(412, "PreconditionFailed"),
            ("PUT", _) => {
                let headers = format!("ETag: \"1\"\nx-goog-hash: md5={}", header("content-md5")?);
                self.objects.insert(key.into(), body);
                (200, headers, Vec::new())
            }
            (_, None) => failure(404, "NoSuchKey"),
            ("GET", Some(object)) => read(object, header("range")?)?,
            ("DELETE", _) => {
                self.objects.remove(key);
                (204, String::new(), Vec::new())
            }
            _ => return None,
        })
    }

    fn list(&self, query: &str) -> Option<Reply> {
        let parameter = |name: &str| {
            let value = query.split('&').find_map(|pair| pair.strip_prefix(name));
            percent_decode_str(value.unwrap_or_default()).decode_utf8_lossy().into_owned()
        };
        let (prefix, after) = (parameter("prefix="), parameter("start-after="));
        let mut all = self.objects.keys().filter(|key| key.starts_with(&prefix) && **key > after);
        let page = all.by_ref().take(parameter("max-keys=").parse().ok()?);
        let mut rows =
            Vec::from_iter(page.map(|key| format!("<Contents><Key>{key}</Key></Contents>")));
        if self.flaw == Some(Flaw::ListsBackwards) {
            rows.reverse();
        }
        rows.push(format!("<IsTruncated>{}</IsTruncated>", all.next().is_some()));
        let document = format!("<ListBucketResult>{}</ListBucketResult>", rows.concat());
        Some((200, String::new(), document.into()))
    }
}

fn read(object: &[u8], range: &str) -> Option<Reply> {
    let (first, last) = range.strip_prefix("bytes=")?.split_once('-')?;
    let (first, last): (usize, usize) = (first.parse().ok()?, last.parse().ok()?);
    if first >= object.len() {
        return Some(failure(416, "InvalidRange"));
    }
    let last = last.min(object.len() - 1);
    let headers = format!("Content-Range: bytes {first}-{last}/{}", object.len());
    Some((206, headers, object[first..=last].into()))
}

fn failure(status: u16, code: &str) -> Reply {
    (status, String::new(), error(code).into())
}
