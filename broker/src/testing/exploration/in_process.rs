//! Exploration of a Rust test, in its own process.

use super::{Exploration, Outcome};
use crate::Builder;
use crate::testing::TestBroker;
use anyhow::Result;
use std::any::Any;
use std::ops::RangeInclusive;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// Runs `test` once for each seed, on a new broker with that seed's faults. An error or a panic is
/// a failure, whose faults are then shrunk. `Err` means that the exploration itself could not run.
///
/// ```
/// use sordini_broker::Builder;
/// use sordini_broker::client::{Cluster, Producer, ProducerConfig, Record};
/// use sordini_broker::testing::explore;
///
/// # fn main() -> sordini_broker::client::Result<()> {
/// let outcome = explore(1..=3, &Builder::ephemeral().topic("orders"), |broker| {
///     let config = ProducerConfig { idempotent: true, ..ProducerConfig::default() };
///     let cluster = Cluster::connect(&broker.bootstrap_servers().parse()?, Default::default())?;
///     let mut producer = Producer::new(cluster, "orders", config)?;
///     for order in 0..3 {
///         assert_eq!(producer.send_batch(0, [Record::new(b"pizza")])?, order);
///     }
///     Ok(())
/// })?;
/// outcome.assert_passed();
/// # Ok(())
/// # }
/// ```
pub fn explore(
    seeds: RangeInclusive<u64>,
    builder: &Builder,
    test: impl FnMut(&TestBroker) -> Result<()>,
) -> Result<Outcome> {
    Exploration::seeds(seeds)?.run(|| builder.clone().start_in_memory(0), test)
}

impl Exploration {
    /// Like [`explore`], with a new broker or cluster from `start` for each run.
    pub fn run(
        mut self,
        mut start: impl FnMut() -> Result<TestBroker>,
        mut test: impl FnMut(&TestBroker) -> Result<()>,
    ) -> Result<Outcome> {
        loop {
            let broker = Arc::new(start()?);
            self.attach(broker.clone())?;
            let result = match catch_unwind(AssertUnwindSafe(|| test(&broker))) {
                Ok(result) => result.map_err(|error| sordini_client::error_chain(&error)),
                Err(panic) => Err(panic_message(&*panic)),
            };
            if let Some(outcome) = self.finish_run(result) {
                return Ok(outcome.clone());
            }
        }
    }
}

fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or(panic.downcast_ref::<&str>().copied()).unwrap_or("the test panicked").to_owned()
}
