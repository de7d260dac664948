//! Members that stay away beyond their session while input arrives.

use sordini_broker::Builder;
use sordini_broker::testing::{BugKind, Exploration, Fault, FaultKind, NewRecord, Outcome};
use sordini_broker::testing::{TestBroker, schedule};
use sordini_client::consumer::{GroupMember, MemberState};
use sordini_client::group_offsets::committed_at;
use sordini_client::{Cluster, Consumer, Result, Start, Str, TopicPartition};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const WAIT: Duration = Duration::from_secs(60);
const GROUP: Str = Str::of("billing");
const ORDERS: TopicPartition = (Str::of("orders"), 0);
/// Shorter than any absence.
const ORDER_INTERVAL: Duration = Duration::from_millis(400);
/// The first commit comes only with this poll, as automatic commits take their time.
const POLLS: u32 = 5;

fn connect(broker: &TestBroker) -> Result<Cluster> {
    Cluster::connect(&broker.bootstrap_servers().parse()?, Default::default())
}

/// A consumer with the `auto.offset.reset` of `reset` must see every order placed after its start.
fn each_order_is_billed(broker: &TestBroker, reset: Start) -> Result<()> {
    let mut cluster = connect(broker)?;
    let mut member = GroupMember::new(GROUP, [ORDERS.0].into(), WAIT);
    let (mut billed, mut placed, mut polls) = (BTreeSet::new(), 0, 0);
    let mut place = || {
        placed += 1;
        broker.produce("orders", &[NewRecord::new(placed.to_string())]).map(|()| Instant::now())
    };
    let mut last_order = None::<Instant>;
    'session: loop {
        member.join(&mut cluster)?;
        // Stands for a customer who came meanwhile, without a thread that could be late.
        if last_order.is_some_and(|at| at.elapsed() >= ORDER_INTERVAL) {
            place()?;
        }
        let coordinator = cluster.coordinator(&GROUP)?;
        let committed = committed_at(cluster.broker(coordinator)?, &GROUP, &[ORDERS])?;
        let start = committed.get(&ORDERS).map_or(reset, |found| Start::Offset(found.offset));
        let mut consumer = Consumer::default();
        consumer.assign_topic(&mut cluster, "orders", start)?;
        loop {
            last_order = Some(place()?);
            consumer.poll(&mut cluster, |record| _ = billed.insert(record.offset))?;
            polls += 1;
            let state = match polls < POLLS {
                true => member.heartbeat(&mut cluster)?,
                false => member.commit(&mut cluster, &consumer.positions())?,
            };
            match state {
                MemberState::MustRejoin => continue 'session,
                MemberState::Stable if polls >= POLLS && consumer.lag(&ORDERS) == Some(0) => {
                    break 'session;
                }
                MemberState::Stable => {}
            }
        }
    }
    anyhow::ensure!(billed.len() == placed, "only {} of {placed} orders are billed", billed.len());
    Ok(())
}

#[test]
fn a_drawn_absence_exposes_a_reset_to_the_latest_offset() {
    let is_early_absence = |fault: &Fault| {
        let is_absence =
            matches!(&fault.kind, FaultKind::Delay(time) if time.starts_with("session+"));
        is_absence && fault.nth == 1
    };
    let drawn = (1..=50).flat_map(|seed| schedule(seed, 1)).find(is_early_absence);
    let file = Outcome { faults: vec![drawn.expect("drawn")], ..Outcome::default() }.faults_file();
    let explore = |reset| {
        let start = || Builder::ephemeral().topic("orders").start_in_memory(0);
        let exploration = Exploration::replay(&file).unwrap();
        exploration.run(start, |broker| each_order_is_billed(broker, reset)).unwrap()
    };
    explore(Start::Beginning).assert_passed();
    let found = explore(Start::End);
    let bugs = found.failure.report.iter().flat_map(|report| &report.bugs);
    assert!(bugs.map(|bug| bug.kind).eq([BugKind::ResetToLatest]), "{found}");
    assert!(found.to_string().contains("beyond the end of its session"), "{found}");
}

#[test]
fn an_absence_spares_other_clients_and_ends_with_its_fault() {
    let broker = Builder::ephemeral().topic("orders").start_in_memory(0).unwrap();
    broker.produce("orders", &[NewRecord::new("pizza")]).unwrap();
    let absence = Fault::new(FaultKind::Delay("session+1h".into())).api("Fetch");
    let number = broker.faults().inject(absence).unwrap();
    let hits = || broker.faults().fault(number).unwrap().1;
    let (mut cluster, mut consumer) = (connect(&broker).unwrap(), Consumer::default());
    consumer.assign(ORDERS, 0, None);
    consumer.poll(&mut cluster, |_| ()).unwrap();
    assert_eq!(hits(), 0, "it is no member yet");

    let mut member = GroupMember::new(GROUP, [ORDERS.0].into(), WAIT);
    member.join(&mut cluster).unwrap();
    let [mut fetching, mut beating] = [(); 2].map(|()| connect(&broker).unwrap());
    let fetch = sordini_wire::message::fetch::FetchRequest::default();
    fetching.broker(1).unwrap().send(&fetch, 12).unwrap();
    crate::process::until("the hit", || hits() == 1);
    let heartbeat = sordini_wire::message::heartbeat::HeartbeatRequest {
        group_id: GROUP,
        ..Default::default()
    };
    beating.broker(1).unwrap().send(&heartbeat, 0).unwrap();
    crate::process::until("the heartbeat to be held", || {
        broker.log(0).iter().any(|line| line.api == "Heartbeat" && line.fault == Some(number))
    });
    cluster.topic("orders", false, WAIT).unwrap();

    broker.perform(&sordini_broker::testing::Action::Calm {}).unwrap();
    assert_eq!(member.heartbeat(&mut cluster).unwrap(), MemberState::MustRejoin);
}
