//! Exploration in process: the manual's example, with and without its safeguard.

use sordini_broker::Builder;
use sordini_broker::client::{Cluster, Producer, ProducerConfig, Record, Result};
use sordini_broker::testing::{Exploration, TestBroker, Verdict, explore};

fn each_order_is_stored_once(broker: &TestBroker, idempotent: bool) -> Result<()> {
    let config = ProducerConfig { idempotent, ..ProducerConfig::default() };
    let cluster = Cluster::connect(&broker.bootstrap_servers().parse()?, Default::default())?;
    let mut producer = Producer::new(cluster, "orders", config)?;
    for order in ["pizza", "pasta", "salad"] {
        producer.send(Record::new(order.as_bytes()))?;
        producer.flush()?;
    }
    assert_eq!(producer.close()?.offsets[&0], (0, 2), "the first and the last offset");
    Ok(())
}

#[test]
fn an_idempotent_producer_withstands_faults() -> Result<()> {
    let builder = Builder::ephemeral().topic("orders");
    explore(1..=10, &builder, |broker| each_order_is_stored_once(broker, true))?.assert_passed();
    Ok(())
}

#[test]
fn without_idempotence_one_fault_stores_an_order_twice() -> Result<()> {
    let builder = Builder::ephemeral().topic("orders");
    let found = explore(1..=10, &builder, |broker| each_order_is_stored_once(broker, false))?;
    assert_eq!((found.verdict, found.faults.len()), (Verdict::Failed, 1), "{found}");
    assert_eq!((found.reproduced, found.reruns), (5, 5), "{found}");
    assert!(found.failure.message.contains("the first and the last offset"), "{found}");

    let replay = |idempotent| {
        let start = || builder.clone().start_cluster_in_memory(3, 0);
        let exploration = Exploration::replay(&found.faults_file())?;
        exploration.run(start, |broker| each_order_is_stored_once(broker, idempotent))
    };
    assert_eq!(replay(false)?.faults, found.faults);
    replay(true)?.assert_passed();
    Ok(())
}

#[test]
fn a_final_error_that_reaches_the_test_is_no_failure_and_can_be_turned_off() -> Result<()> {
    let explore = |transient_only| {
        let start = || Builder::ephemeral().topic("orders").start_in_memory(0);
        let exploration = Exploration::seeds(33..=33)?.transient_only(transient_only);
        exploration.run(start, |broker| {
            let servers = broker.bootstrap_servers().parse()?;
            let cluster = Cluster::connect(&servers, Default::default())?;
            let mut producer = Producer::new(cluster, "orders", Default::default())?;
            producer.send_batch(0, [Record::new(b"pizza")]).map(drop)
        })
    };
    let (all, transient) = (explore(false)?, explore(true)?);
    assert_eq!((all.verdict, all.tolerated, transient.tolerated), (Verdict::Passed, 1, 0), "{all}");
    Ok(())
}

#[test]
fn an_error_is_a_failure_like_a_panic() -> Result<()> {
    let found = explore(1..=10, &Builder::ephemeral(), |_| anyhow::bail!("no luck"))?;
    assert_eq!((found.verdict, found.runs), (Verdict::FailsWithoutFaults, 1));
    assert_eq!(found.failure.message, "no luck");
    Ok(())
}

#[test]
fn the_manual_shows_this_example() {
    let (page, file) =
        (include_str!("../../docs/test-exploration.md"), include_str!("exploration.rs"));
    let example = page.split("```rust").nth(1).and_then(|rest| rest.split("```").next()).unwrap();
    assert!(file.contains(&example[example.find("fn ").unwrap()..]));
}
