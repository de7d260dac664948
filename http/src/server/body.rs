//! Reads and decompresses the bodies of requests, in bounded time and memory.

use crate::context::Context;
use crate::error::ApiError;
use crate::lane::Lane;
use axum::body::{Body, HttpBody};
use axum::http::{HeaderMap, header};
use bytes::Bytes;
use http_body_util::BodyExt;
use sordini_wire::codec::{Codec, CodecError};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The largest request body, also when decompressed, and the most for all requests in progress.
const BODY_BYTES_MAX: usize = 4 << 20;
const BODIES_BYTES_MAX: usize = 256 << 20;
/// The time for a body, and for each pause within it.
const BODY_TIMEOUT: Duration = Duration::from_secs(120);
const BODY_PAUSE_MAX: Duration = Duration::from_secs(20);

/// The memory and the threads for bodies.
pub struct Bodies {
    budget: Arc<Semaphore>,
    lane: Lane,
}

impl Bodies {
    /// With the whole budget.
    pub fn new(context: &Context) -> Bodies {
        let budget = Arc::new(Semaphore::new(BODIES_BYTES_MAX));
        Bodies { budget, lane: context.lane("compressed requests", 2) }
    }

    /// A request's decompressed body, and its share of the budget.
    pub async fn read(
        &self,
        headers: &HeaderMap,
        body: Body,
    ) -> Result<(Bytes, OwnedSemaphorePermit), ApiError> {
        let (sent, share) = receive(body, &self.budget).await?;
        // Some clients mislabel plain JSON, for example with its character set.
        let is_plain = matches!(sent.trim_ascii_start(), [] | [b'{', ..]);
        let codec = if is_plain { Codec::None } else { codec(headers)? };
        if codec == Codec::None {
            return Ok((sent, share));
        }
        let budget = self.budget.clone();
        let decompress = move || {
            let _share = share;
            let mut plain = codec.decompress(&sent, BODY_BYTES_MAX).map_err(|why| match why {
                CodecError::TooLarge { .. } => too_large("the decompressed request"),
                why => ApiError::new(400, format!("wrong Content-Encoding: {why}")),
            })?;
            plain.shrink_to_fit();
            take(&budget, plain.len()).map(|share| (plain.into(), share))
        };
        self.lane.run(decompress).await
    }
}

/// The compression that `Content-Encoding` names.
fn codec(headers: &HeaderMap) -> Result<Codec, ApiError> {
    let values = headers.get_all(header::CONTENT_ENCODING).iter();
    let names = values.flat_map(|value| value.to_str().unwrap_or("?").split(','));
    let names = names.map(|name| name.trim().to_ascii_lowercase());
    let is_coding = |name: &String| !name.is_empty() && name != "identity";
    Ok(match &*Vec::from_iter(names.filter(is_coding)).join(", ") {
        "gzip" | "x-gzip" => Codec::Gzip,
        "zstd" => Codec::Zstd,
        "" => Codec::None,
        other => {
            let why = format!("Content-Encoding {other:?} is not supported; use gzip or zstd");
            return Err(ApiError::new(415, why));
        }
    })
}

fn take(budget: &Arc<Semaphore>, bytes: usize) -> Result<OwnedSemaphorePermit, ApiError> {
    let why = "too many large requests are in progress; retry later";
    budget.clone().try_acquire_many_owned(bytes as u32).map_err(|_| ApiError::new(503, why))
}

fn too_large(what: &str) -> ApiError {
    ApiError::new(413, format!("{what} is larger than {} MiB; split it", BODY_BYTES_MAX >> 20))
}

/// A request's body, and its share of `budget`, which is taken as the bytes arrive.
async fn receive(
    mut body: Body,
    budget: &Arc<Semaphore>,
) -> Result<(Bytes, OwnedSemaphorePermit), ApiError> {
    let (mut all, mut share) = (Vec::new(), take(budget, 0)?);
    let (deadline, mut size) = (tokio::time::Instant::now() + BODY_TIMEOUT, 0);
    // Somewhat too large a body is read to its end: a client that is still sending would see a
    // reset instead of the error.
    while !body.is_end_stream() && size + (body.size_hint().lower() as usize) < 8 * BODY_BYTES_MAX {
        let pause = tokio::time::Instant::now() + BODY_PAUSE_MAX;
        let frame = tokio::time::timeout_at(deadline.min(pause), body.frame()).await;
        let frame =
            frame.map_err(|_| ApiError::new(408, "the request's body arrives too slowly"))?;
        let Some(frame) = frame else { break };
        let frame = frame.map_err(|error| ApiError::new(400, format!("invalid body: {error}")))?;
        let data = frame.into_data().unwrap_or_default();
        size += data.len();
        if size <= BODY_BYTES_MAX {
            share.merge(take(budget, data.len())?);
            all.extend_from_slice(&data);
        }
    }
    if size as u64 + body.size_hint().lower() > BODY_BYTES_MAX as u64 {
        return Err(too_large("the request"));
    }
    Ok((all.into(), share))
}
