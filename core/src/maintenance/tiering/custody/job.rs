//! An operator's job on the controller: it makes a plan from the store, waits for consent, and
//! carries the plan out. It ends with the controller's epoch, and can then be begun again.

use super::clean::Clean;
use super::moving::Move;
use crate::base::store_status::StoreReply;
use crate::context::Context;
use crate::maintenance::tiering::batch::{BATCH_MAX, Batch};
use crate::maintenance::tiering::verdict::Judge;
use crate::maintenance::tiering::{Output, PROPOSE_AGAIN_MS};
use crate::metadata::Metadata;
use crate::metadata::remote::CustodyChange;
use crate::replicas::Replicas;
use crate::replicas::remote::CustodyTask;
use crate::seam::store::{StoreErrorKind, StoreOk, StoreRequest, StoreResult};
use sordini_log::{Mono, Offset};
use std::collections::VecDeque;

/// A job fails after so many batches in a row without a success.
const FAILURES_MAX: u32 = 5;
/// The pause after such a batch, ms.
const BACKOFF_MS: u64 = 500;
/// How long a plan or a result is kept, ms.
const KEPT_MS: u64 = 30 * 60_000;

/// What a job does.
#[derive(Clone, Debug)]
pub(super) enum Task {
    Move(Box<Move>),
    Clean(Clean),
}

/// What a task does next, once all its requests have results.
pub(super) enum Next {
    Send(Vec<StoreRequest>),
    /// It is asked again when the metadata have changed.
    Propose(Vec<CustodyChange>),
    /// It goes on with the operator's consent.
    Plan(StoreReply),
    Done,
}

/// See the module.
#[derive(Clone, Debug)]
pub(super) struct Job {
    pub id: u64,
    pub task: Task,
    /// The plan that awaits consent, or the outcome. Nothing runs meanwhile.
    pub result: Option<Result<StoreReply, String>>,
    has_consent: bool,
    queue: VecDeque<StoreRequest>,
    batch: Batch,
    /// The objects that were handled, of how many; 0 while a listing runs.
    progress: (u64, u64),
    failures: u32,
    /// The end of the metadata that will have its last proposals, unless they were lost.
    awaited: Option<Offset>,
    /// When it goes on; with a result, when it is forgotten.
    due: Mono,
}

impl Job {
    pub fn new(id: u64, task: Task) -> Job {
        let (queue, batch, progress, due) = Default::default();
        let (result, has_consent, failures, awaited) = (None, false, 0, None);
        Job { id, task, result, has_consent, queue, batch, progress, failures, awaited, due }
    }

    pub fn is_executing(&self) -> bool {
        self.has_consent && self.result.is_none()
    }

    pub fn awaits_consent(&self) -> bool {
        !self.has_consent && matches!(self.result, Some(Ok(_)))
    }

    pub fn has_expired(&self, now: Mono) -> bool {
        self.result.is_some() && self.due <= now
    }

    pub fn consent(&mut self) {
        (self.has_consent, self.result, self.progress, self.due) = (true, None, (0, 0), Mono(0));
    }

    pub fn reply(&self) -> Result<StoreReply, String> {
        let (done, total) = self.progress;
        self.result.clone().unwrap_or(Ok(StoreReply::Working { job: self.id, done, total }))
    }

    pub fn deadline(&self) -> Option<Mono> {
        self.batch.is_idle().then_some(self.due)
    }

    /// There is a judge while the controller owns the store. Returns whether the job has ended.
    pub fn advance(
        &mut self,
        replicas: &mut Replicas,
        cx: &Context<'_, '_>,
        (judge, objection): (Option<Judge<'_>>, Option<String>),
        out: &mut Vec<Output>,
    ) -> bool {
        let (now, end) = (cx.now(), replicas.metadata.end());
        let is_due = self.due <= now || self.awaited.is_some_and(|awaited| awaited <= end);
        if self.result.is_some() || !self.batch.is_idle() || !is_due {
            return false;
        }
        (self.awaited, self.due) = (None, now);
        let next = match (&mut self.task, judge) {
            (Task::Clean(_), None) => Err("the controller has lost the store".into()),
            _ if !self.queue.is_empty() => Ok(Next::Send(Vec::new())),
            (Task::Move(task), _) => task.next(&replicas.metadata, self.id, objection),
            (Task::Clean(task), Some(judge)) => {
                task.next(&replicas.metadata, judge, self.id, cx.local.limits.chunk_bytes_max)
            }
        };
        match next {
            Ok(Next::Send(requests)) => self.send(replicas, requests),
            Ok(Next::Propose(changes)) => {
                self.awaited = Some(Offset(end.0 + changes.len() as u64));
                self.due = now.after_ms(PROPOSE_AGAIN_MS);
                out.extend(changes.into_iter().map(|change| Output::Propose(change.into())));
            }
            Ok(Next::Plan(plan)) => self.finish(now, Ok(plan)),
            Ok(Next::Done) => self.finish(now, Ok(StoreReply::Done)),
            Err(why) => self.finish(now, Err(why)),
        }
        self.has_consent && self.result.is_some()
    }

    pub fn on_store(
        &mut self,
        metadata: &Metadata,
        now: Mono,
        judge: Option<Judge<'_>>,
        (index, result): (usize, StoreResult),
    ) {
        let (mut failure, mut has_succeeded) = (None, false);
        for (request, result) in self.batch.complete(index, result) {
            // Any other error may be an outage, which says nothing of the object.
            if let (Task::Clean(task), StoreRequest::Get { key, .. }) = (&mut self.task, &request)
                && !result.as_ref().is_err_and(|error| error.kind != StoreErrorKind::NotFound)
            {
                has_succeeded = true;
                task.on_read(metadata, key.clone(), &result);
                self.progress.0 += 1;
                continue;
            }
            let found = match result {
                Ok(found) => Some(found),
                Err(error) => match (error.kind, &request) {
                    (StoreErrorKind::NotFound, StoreRequest::Get { .. })
                    | (StoreErrorKind::Exists, StoreRequest::Create { .. }) => None,
                    _ => {
                        failure = Some(error);
                        self.queue.push_back(request);
                        continue;
                    }
                },
            };
            has_succeeded = true;
            self.on_result(metadata, judge, request, found);
        }
        match failure {
            _ if has_succeeded => self.failures = 0,
            Some(error) if self.failures >= FAILURES_MAX => {
                self.finish(now, Err(format!("the object store keeps failing: {error}")));
            }
            Some(_) => (self.failures, self.due) = (self.failures + 1, now.after_ms(BACKOFF_MS)),
            None => {}
        }
    }

    fn on_result(
        &mut self,
        metadata: &Metadata,
        judge: Option<Judge<'_>>,
        request: StoreRequest,
        found: Option<StoreOk>,
    ) {
        let keys = match (request, found, &mut self.task) {
            (StoreRequest::List { prefix, .. }, Some(StoreOk::Keys { keys, has_more }), _) => {
                let next = StoreRequest::List { prefix, after: keys.last().cloned() };
                self.queue.extend(has_more.then_some(next));
                keys
            }
            (StoreRequest::Get { key, .. }, Some(StoreOk::Bytes(bytes)), Task::Move(task)) => {
                task.on_object(metadata, &key, &bytes);
                return self.progress.0 += 1;
            }
            _ => return self.progress.0 += 1,
        };
        self.progress = (self.progress.0 + keys.len() as u64, 0);
        for key in keys {
            match &mut self.task {
                Task::Move(task) => task.on_key(metadata, &key),
                Task::Clean(task) => task.on_key(metadata, judge, key),
            }
        }
    }

    fn send(&mut self, replicas: &mut Replicas, more: Vec<StoreRequest>) {
        if !more.is_empty() {
            self.progress = (0, more.len() as u64);
        }
        self.queue.extend(more);
        let (id, requests) = (self.id, self.queue.drain(..self.queue.len().min(BATCH_MAX)));
        self.batch.send(&mut replicas.store_tasks, requests, |index| CustodyTask::Job(id, index));
    }

    fn finish(&mut self, now: Mono, result: Result<StoreReply, String>) {
        (self.result, self.due) = (Some(result), now.after_ms(KEPT_MS));
        self.queue.clear();
    }
}
