//! Runs the program's real commands as a task, on a machine that reaches both clusters.

use super::Side;
use super::calls::{Caller, Request};
use super::client::Client;
use crate::failure::Failure;
use crate::heap::MS;
use crate::process::{Call, Exit, Process, Reply};
use crate::scenario::Mirroring;
use crate::world::command::describe;
use bytes::{BufMut, Bytes, BytesMut};
use serde_json::Value;
use sordini_admin::remedy::{Action, Remedy};
use sordini_core::base::mirror::TopicStatus;
use sordini_wire::api::{ApiKey, request_header_version, response_header_version};
use sordini_wire::message::Message;
use sordini_wire::message::header::RequestHeader;
use sordini_wire::primitive::Reader;
use std::collections::VecDeque;

/// A silent connection is reset after so long. The commands' own timeouts outlast most faults.
const SILENCE_MS: u64 = 2000;
/// The first pause between the runs of a command. It doubles once the faults have ended.
const BACKOFF_MS: u64 = 200;
const BACKOFF_MS_MAX: u64 = 12_800;

/// The kinds of `verify`'s findings that mean different records.
pub(super) const DIFFERENCES: [&str; 4] = ["content", "outcome", "missing", "extra"];

impl Client<'_> {
    fn addresses(&self, side: Side) -> String {
        let nodes = self.pair().nodes(side) as u16;
        let address = |node| format!("{}:{}", side.host(), Mirroring::FIRST_PORT + node);
        Vec::from_iter((0..nodes).map(address)).join(",")
    }

    /// The option that names a cluster as the source. Its protocol counts as credentials.
    pub fn source(&self, side: Side) -> String {
        format!("--source=PLAINTEXT://{}", self.addresses(side))
    }

    /// Runs `sordini LINE` against a cluster. Spaces separate the arguments.
    pub async fn run(&self, side: Side, line: &str) -> Result<Exit, Failure> {
        let mut args = Vec::from_iter(line.split_whitespace().map(String::from));
        args.push(format!("--broker={}", self.addresses(side)));
        self.with(|pair| pair.tell(|| format!("{}$ sordini {line}", side.host())));
        let mut process = self.with(|pair| Process::start(args, pair.now, pair.new.begins_ms));
        let mut connections: Vec<(Side, u32, VecDeque<Bytes>)> = Vec::new();
        let mut reply = Reply::Nothing;
        loop {
            let now = self.pair().now;
            match process.resume(now, std::mem::replace(&mut reply, Reply::Nothing))? {
                Call::Connect(address) => {
                    let to = if address.host == side.host() { side } else { side.other() };
                    let node = u32::from(address.port - Mirroring::FIRST_PORT);
                    reply = Reply::Connected(connections.len() as u64);
                    connections.push((to, node, VecDeque::new()));
                }
                Call::Send(id, frame) => connections[id as usize].2.push_back(frame),
                Call::Receive(id, wait) => {
                    let (to, node, frames) = &mut connections[id as usize];
                    match frames.pop_front() {
                        Some(frame) => reply = Reply::Received(self.relay(*to, *node, frame).await),
                        None => self.sleep_exactly(wait.max(MS)).await,
                    }
                }
                Call::Close(_) => {}
                Call::Sleep(time) => self.sleep_exactly(time).await,
                Call::Exit(exit) => {
                    self.with(|pair| pair.tell(|| describe(line, &exit)));
                    return Ok(exit);
                }
            }
        }
    }

    /// The frame of the response, or nothing for a reset.
    async fn relay(&self, side: Side, node: u32, frame: Bytes) -> Bytes {
        let [key, version] = [4, 6].map(|at| i16::from_be_bytes([frame[at], frame[at + 1]]));
        let mut reader = Reader::new(frame.slice(4..));
        let header_version = request_header_version(ApiKey(key), version).expect("a known API");
        let header = RequestHeader::decode(&mut reader, header_version).expect("a header");
        let body = frame.slice(frame.len() - reader.remaining()..);
        let request = Request { key, version, body, timeout_ms: SILENCE_MS };
        let mut response = BytesMut::new();
        if let Some(body) = self.exchange(Caller::Command, side, node, request).await {
            let tags = usize::from(response_header_version(ApiKey(key), version) != Some(0));
            response.put_u32((4 + tags + body.len()) as u32);
            response.put_i32(header.correlation_id);
            response.put_bytes(0, tags);
            response.put(body);
        }
        response.freeze()
    }

    /// Repeats a command until its result is as expected.
    pub async fn run_until(
        &self,
        side: Side,
        line: &str,
        is_expected: impl Fn(&Exit) -> bool,
    ) -> Result<Exit, Failure> {
        let mut backoff_ms = BACKOFF_MS;
        loop {
            let exit = self.run(side, line).await?;
            if is_expected(&exit) {
                return Ok(exit);
            } else if backoff_ms > BACKOFF_MS_MAX {
                return Err(Failure::new("mirror_live", describe(line, &exit)));
            }
            self.pair().awaited = format!("another result: {}", describe(line, &exit));
            self.sleep(backoff_ms).await;
            backoff_ms *= if self.pair().healed_at.is_some() { 2 } else { 1 };
        }
    }
}

/// The findings of one level in the JSON of `check` or `verify`. None if it has printed none.
pub(super) fn findings(exit: &Exit, level: &str) -> Option<Vec<Value>> {
    let report = exit.json();
    let all = report["findings"].as_array()?;
    Some(all.iter().filter(|one| one["level"] == level).cloned().collect())
}

pub(super) fn is_of_kind(finding: &Value, kinds: &[&str]) -> bool {
    kinds.iter().any(|kind| finding["kind"] == *kind)
}

/// Fails if a command has exited with 0 although there is a reason against that.
pub(super) fn refute(line: &str, exit: &Exit, reason: Option<&str>) -> Result<(), Failure> {
    match reason.filter(|_| exit.code == 0) {
        Some(why) => {
            Err(Failure::new("mirror_equal", format!("{why}, but {}", describe(line, exit))))
        }
        None => Ok(()),
    }
}

/// The command that `mirror describe` offers for a topic's first failure, with its consent.
pub(super) fn offered(mirror: &str, topic: &TopicStatus, wanted: Action) -> Option<String> {
    let all = Remedy::for_mirror(mirror, &topic.topic, topic.failures.first()?.cause, &[]);
    let command = all.into_iter().find(|remedy| remedy.action == wanted)?.command?;
    let command = command.replace('\'', ""); // as a shell would
    Some(if wanted == Action::SkipRecords { command + " --skip" } else { command })
}
