//! Polls the operator and the clients of a migration, in a fixed order.
//!
//! They are futures, which cannot be forked. So they live beside the world, and a fork goes on
//! without them.

use super::client::Client;
use super::{Pair, operator, standby, workload};
use crate::failure::Failure;
use crate::heap::{Nanos, SECOND};
use crate::world::World;
use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

/// How long a task may take without faults.
pub(super) const PATIENCE: Nanos = 60 * SECOND;

/// Holds both clusters while the tasks are polled.
pub(crate) type Shared = RefCell<Option<Box<Pair>>>;

pub(super) type Task<'a> = Pin<Box<dyn Future<Output = Result<(), Failure>> + 'a>>;

/// They all end with the first.
pub(crate) struct Tasks<'a> {
    shared: &'a Shared,
    all: Vec<Option<Task<'a>>>,
}

impl<'a> Tasks<'a> {
    /// None if the world has no mirror.
    pub(crate) fn of_migration(
        shared: &'a Shared,
        world: &mut World,
    ) -> Result<Tasks<'a>, Failure> {
        let mut all: Vec<Task<'a>> = Vec::new();
        if let Some(pair) = world.pair.as_deref_mut() {
            let mut client = || Client::new(shared, pair);
            all.push(Box::pin(operator::operate(client())));
            all.extend(workload::tasks(&mut client));
            all.push(Box::pin(standby::maintain(client())));
        }
        Tasks::start(shared, world, all)
    }

    pub(super) fn one<F: Future<Output = Result<(), Failure>> + 'a>(
        shared: &'a Shared,
        world: &mut World,
        task: impl FnOnce(Client<'a>) -> F,
    ) -> Result<Tasks<'a>, Failure> {
        let pair = world.pair.as_deref_mut().expect("the scenario has a mirror");
        let task: Task<'a> = Box::pin(task(Client::new(shared, pair)));
        Tasks::start(shared, world, vec![task])
    }

    fn start(
        shared: &'a Shared,
        world: &mut World,
        all: Vec<Task<'a>>,
    ) -> Result<Tasks<'a>, Failure> {
        let mut tasks = Tasks { shared, all: all.into_iter().map(Some).collect() };
        if tasks.is_running() {
            tasks.poll(world)?;
        }
        Ok(tasks)
    }

    fn is_running(&self) -> bool {
        self.all.first().is_some_and(Option::is_some)
    }

    /// The world's next event, and what the tasks do in response.
    pub(crate) fn step(&mut self, world: &mut World) -> Result<(), Failure> {
        world.step()?;
        let is_woken = world.pair.as_ref().is_some_and(|pair| !pair.ready.is_empty());
        if is_woken { self.poll(world) } else { Ok(()) }
    }

    fn poll(&mut self, world: &mut World) -> Result<(), Failure> {
        self.shared.replace(Some(world.take_pair()));
        let polled = catch_unwind(AssertUnwindSafe(|| -> Result<(), Failure> {
            let context = &mut Context::from_waker(Waker::noop());
            for slot in &mut self.all {
                let polled = slot.as_mut().map(|task| task.as_mut().poll(context));
                if let Some(Poll::Ready(result)) = polled {
                    *slot = None;
                    result?;
                }
            }
            Ok(())
        }));
        let mut pair = self.shared.take().expect("tasks only borrow it");
        pair.ready.clear();
        world.put_pair(pair);
        polled.unwrap_or_else(|panic| resume_unwind(panic))
    }

    pub(crate) fn finish(mut self, world: &mut World) -> Result<(), Failure> {
        // With a window of one byte, the audit alone can take half a minute to read the logs.
        let mut clusters =
            std::iter::once(&*world.scenario).chain(world.scenario.second.as_deref());
        let patience =
            if clusters.any(|one| one.pace.window == 1) { 3 * PATIENCE } else { PATIENCE };
        let (began, mut checked_at) = (world.now, 0);
        while self.is_running() {
            if world.now >= checked_at + SECOND {
                world.add_requested_space()?;
                checked_at = world.now;
            }
            // The commands after the audit read all records again.
            let audited_at = world.pair.as_ref().and_then(|pair| pair.audited_at);
            if world.now > began.max(audited_at.unwrap_or(0)) + patience {
                let what = world.with_pair(|pair| format!("the operator awaits {}", pair.awaited));
                return Err(Failure::new("mirror_live", what));
            }
            self.step(world)?;
        }
        Ok(())
    }
}

/// Runs both to their ends, or to the first failure.
pub(super) async fn join(
    one: impl Future<Output = Result<(), Failure>>,
    other: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    let (mut one, mut other, mut is_done) = (pin!(one), pin!(other), [false; 2]);
    std::future::poll_fn(|context| -> Poll<Result<(), Failure>> {
        is_done[0] = is_done[0] || one.as_mut().poll(context)?.is_ready();
        is_done[1] = is_done[1] || other.as_mut().poll(context)?.is_ready();
        if is_done == [true; 2] { Poll::Ready(Ok(())) } else { Poll::Pending }
    })
    .await
}
