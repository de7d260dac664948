//! An intact chunk is read despite wrong responses.

use super::*;
use crate::cluster::Connection;
use crate::disk::{Disk, Guard};
use crate::host::{Claim, Job, Total};
use sordini_core::chunk::ChunkBuilder;
use sordini_core::seam::store::{StoreError, StoreErrorKind, StoreOk, StoreRequest, StoreResult};
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::error::ErrorCode;
use std::path::Path;
use std::time::Duration;

/// Changes the bytes of the response with a number; `None` is a 404.
type Fault<'a> = &'a dyn Fn(usize, Vec<u8>) -> Option<Vec<u8>>;

struct OneObject<'a> {
    object: Vec<u8>,
    requests: Cell<usize>,
    fault: Fault<'a>,
    /// Whether the request with a number is refused.
    refuses: &'a dyn Fn(usize, &StoreRequest) -> bool,
    refusal: &'static str,
    warnings: Cell<usize>,
}

#[rustfmt::skip]
impl Host for OneObject<'_> {
    fn store(&self, request: StoreRequest) -> StoreResult {
        let number = self.requests.replace(self.requests.get() + 1);
        if (self.refuses)(number, &request) {
            return Err(StoreError { kind: StoreErrorKind::Refused, detail: self.refusal.into() });
        }
        let StoreRequest::Get { at, len, .. } = request else {
            return Ok(StoreOk::Keys { keys: Vec::new(), has_more: false });
        };
        let [from, to] = [at, at + len].map(|at| self.object.len().min(at as usize));
        let missing = StoreError { kind: StoreErrorKind::NotFound, detail: "404".into() };
        let bytes = (self.fault)(number, self.object[from..to].to_vec()).ok_or(missing)?;
        Ok(StoreOk::Bytes(bytes.into()))
    }

    fn sleep(&self, _: Duration) {}
    fn disk(&self) -> &dyn Disk { unreachable!() }
    fn claim(&self, _: &Path) -> Result<Box<dyn Claim + '_>> { unreachable!() }
    fn hold(&self, _: &Path) -> Result<Option<Guard>> { unreachable!() }
    fn now_ms(&self) -> i64 { unreachable!() }
    fn elapsed(&self) -> Duration { unreachable!() }
    fn random(&self) -> Result<[u8; 16]> { unreachable!() }
    fn run(&self, _: usize, _: Total, _: &Job<'_>) -> Result<()> { unreachable!() }
    fn defer_interrupts(&self) { unreachable!() }
    fn connect(&self, _: &str, _: u16) -> Result<Box<dyn Connection + '_>> { unreachable!() }
    fn refusal(&self, _: ErrorCode, _: String) -> anyhow::Error { unreachable!() }
    fn warn(&self, _: &str) { self.warnings.set(self.warnings.get() + 1) }
    fn show_time(&self, _: i64) -> String { unreachable!() }
    fn show_size(&self, _: u64) -> String { unreachable!() }
}

/// A chunk that takes several probes to measure, in a store without faults.
fn stored() -> (Chunk, OneObject<'static>) {
    let (mut builder, mut batch) = (ChunkBuilder::new(1 << 20), BatchBuilder::new(Codec::None));
    batch.push(100, None, Some(&vec![7; 20_000]), &[]);
    builder.push(batch.build_batch());
    let (chunk, body) = builder.finish(ChunkName::default(), 0, Vec::new());
    let (object, (requests, warnings)) = (body.concat(), Default::default());
    let (fault, refuses) = (&|_, bytes| Some(bytes), &|_, _: &StoreRequest| false);
    (chunk, OneObject { object, requests, fault, refuses, refusal: "", warnings })
}

/// Returns the chunk, and the number of requests.
fn read_despite(fault: Fault<'_>) -> (Chunk, usize) {
    let (chunk, host) = stored();
    let host = OneObject { fault, ..host };
    let found = read_unlisted(&host, "key", chunk.name).expect("the store responds");
    assert_eq!(found.map(|found| found.chunk), Some(chunk));
    (chunk, host.requests.get())
}

#[test]
fn one_misread_byte_of_the_footer_loses_nothing() {
    let (chunk, requests) = read_despite(&|_, bytes| Some(bytes));
    for wrong in 0..requests {
        for from_end in 0..chunk.footer_bytes as usize {
            read_despite(&|number, mut bytes| {
                if let Some(byte) = bytes.iter_mut().nth_back(from_end) {
                    *byte ^= u8::from(number == wrong);
                }
                Some(bytes)
            });
        }
    }
}

#[test]
fn false_404s_do_not_restart_the_search_for_its_end() {
    read_despite(&|number, bytes| (number % 8 != 7).then_some(bytes));
}

#[test]
fn only_an_archived_replacement_is_skipped() {
    // Whether it was found, unless that is unknown, and the number of warnings.
    let read = |refusal: &'static str, failures: usize| {
        let (chunk, host) = stored();
        let refuses = &|number: usize, request: &StoreRequest| {
            number < failures && matches!(request, StoreRequest::Get { .. })
        };
        let host = OneObject { refuses, refusal, ..host };
        let found = read_replacement(&host, "key", chunk.name).ok();
        (found.map(|found| found.is_some()), host.warnings.get())
    };
    assert_eq!(read("AccessDenied", crate::bucket::BACKOFF_MS.len()), (Some(true), 0));
    assert_eq!(read("AccessDenied", usize::MAX), (None, 0));
    assert_eq!(read("InvalidObjectState (403 Forbidden)", usize::MAX), (Some(false), 1));
}
