//! A cluster repairs itself: lost and freezing nodes, votes, full disks, modes and explanations.

mod repairs;

use super::broker::{PRODUCE, produce};
use super::trio::{Nodes, Trio, encode};
use sordini_core::base::balance::{BalanceReply, BalanceRequest, Goal, Mark, Mode, Obstacle};
use sordini_core::base::balance::{Plan, Reason, WhatIf};
use sordini_core::metadata::{Metadata, NodeId, Partition, Resource};
use sordini_log::LogId;
use sordini_wire::message::alter_partition_reassignments::*;
use sordini_wire::message::create_topics::*;
use sordini_wire::message::describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse};
use sordini_wire::message::elect_leaders::{ElectLeadersRequest, ElectLeadersResponse};
use sordini_wire::message::incremental_alter_configs::*;
use sordini_wire::message::update_features::*;

/// Timers for which a story need not wait long.
const QUICK: [(&str, &str); 4] = [
    ("balance.interval.ms", "200"),
    ("balance.cooldown.ms", "2000"),
    ("balance.node.timeout.ms", "6000"),
    ("balance.window.ms", "60000"),
];

impl<const N: usize> Nodes<N> {
    fn quick() -> Self {
        let mut cluster = Self::default();
        cluster.settings.extend(QUICK);
        cluster
    }

    fn start_all(mut self) -> Self {
        (0..N).for_each(|n| self.boot(n, true));
        self.until("all nodes serve", 20_000, |cluster| cluster.serving() == [true; N]);
        self.run(1000);
        self
    }

    #[track_caller]
    fn until(&mut self, what: &str, ms: u64, is_done: impl Fn(&Self) -> bool) {
        for _ in 0..=ms / 100 {
            if is_done(self) {
                return;
            }
            self.run(100);
        }
        panic!("not within {ms} ms: {what}; {:?}", self.warnings);
    }

    fn controller(&self) -> Option<usize> {
        let is_it = |n: &usize| self.node(*n).is_some_and(|node| node.is_controller());
        (0..N).filter(|n| self.frozen != Some(*n)).find(is_it)
    }

    /// The newest metadata that any node has.
    fn metadata(&self) -> &Metadata {
        let all = (0..N).filter_map(|n| self.node(n)).map(|node| node.metadata());
        all.max_by_key(|metadata| metadata.end()).expect("a node runs")
    }

    fn partition(&self, topic: &str) -> &Partition {
        &self.metadata().topic(topic).expect("it exists").partitions[0]
    }

    fn replicas(&self, topic: &str) -> Vec<i32> {
        self.partition(topic).replicas.iter().map(|node| node.0).collect()
    }

    fn voters(&self) -> Vec<usize> {
        self.metadata().members().voters.iter().map(|id| id.node.0 as usize).collect()
    }

    fn is_lost(&self, n: usize) -> bool {
        self.metadata().balance().is_lost(NodeId(n as i32))
    }

    /// Whether a node has neither a replica nor a vote.
    fn is_replaced(&self, n: usize) -> bool {
        let metadata = self.metadata();
        metadata.replicas_on(NodeId(n as i32)) == 0
            && !self.voters().contains(&n)
            && metadata.changing().is_empty()
    }

    /// A node that is up, and is not the controller.
    fn follower(&self) -> usize {
        (0..N).find(|n| self.node(*n).is_some_and(|node| !node.is_controller())).expect("one runs")
    }

    fn add_topic(&mut self, name: &'static str, replicas: &[i32]) {
        let assignments = vec![CreatableReplicaAssignment {
            broker_ids: replicas.to_vec(),
            ..Default::default()
        }];
        let (name, num_partitions, replication_factor) = (name.into(), -1, -1);
        let topic = CreatableTopic {
            name,
            num_partitions,
            replication_factor,
            assignments,
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
        let response: CreateTopicsResponse = self.ask(self.follower(), &request, 5);
        assert_eq!(response.topics[0].error_code, 0, "{response:?}");
        self.run(1000);
    }

    fn fill(&mut self, topic: &'static str, batches: usize) {
        for _ in 0..batches {
            let leader = self.replicas(topic)[0] as usize;
            self.send(leader, encode(&produce(topic, &[7; 50_000], -1, 1000), PRODUCE));
            self.run(50);
        }
        self.run(500);
    }

    fn try_set(&mut self, resource: Resource, key: &str, value: &str) -> Result<(), String> {
        let (name, value) = (key.into(), Some(value.to_owned().into()));
        let resources = vec![AlterConfigsResource {
            resource_type: resource.kind.code(),
            resource_name: resource.name.into(),
            configs: vec![AlterableConfig { name, value, ..Default::default() }],
            ..Default::default()
        }];
        let request = IncrementalAlterConfigsRequest { resources, ..Default::default() };
        let response: IncrementalAlterConfigsResponse = self.ask(self.follower(), &request, 1);
        match &response.responses[0] {
            done if done.error_code == 0 => Ok(()),
            refused => Err(refused.error_message.as_deref().unwrap_or_default().to_owned()),
        }
    }

    #[track_caller]
    fn set(&mut self, resource: Resource, key: &str, value: &str) {
        self.try_set(resource, key, value).expect("it is accepted");
    }

    /// Asks through a node that has to forward the question.
    fn question(&mut self, question: BalanceRequest) -> Result<BalanceReply, String> {
        let request =
            DescribeQuorumRequest { unknown_tags: question.to_tags(), ..Default::default() };
        let response: DescribeQuorumResponse = self.ask(self.follower(), &request, 2);
        BalanceReply::from_tags(&response.unknown_tags)
            .ok_or_else(|| response.error_message.as_deref().unwrap_or_default().to_owned())
    }

    fn explain(&mut self, what_if: WhatIf) -> Plan {
        let mut question = BalanceRequest::Explain(what_if);
        loop {
            match self.question(question).expect("an answer") {
                BalanceReply::Plan(plan) => return plan,
                BalanceReply::Working { job, .. } => question = BalanceRequest::Poll { job },
                other => panic!("{other:?}"),
            }
        }
    }

    fn obstacles(&mut self) -> Vec<(Goal, Obstacle)> {
        let blocked = self.explain(WhatIf::default()).blocked;
        blocked.iter().map(|one| (one.goal, one.obstacle)).collect()
    }

    fn leads(&self, n: usize) -> bool {
        let node = self.node(n).expect("it runs");
        node.leads(LogId::METADATA) || node.leads(self.partition("t").log)
    }
}

fn all() -> Resource {
    Resource::broker(None)
}

#[test]
fn four_nodes_keep_a_controller_after_two_losses() {
    let mut cluster = Nodes::<4>::quick().start_all();
    cluster.add_topic("t", &[0, 1, 2]);
    cluster.write();
    cluster.kill(&[0]);
    cluster.until("node 0 is replaced", 12_000, |cluster| cluster.is_replaced(0));
    assert_eq!(cluster.replicas("t"), [3, 1, 2]);
    assert_eq!(cluster.metadata().balance().reason(cluster.partition("t").log), Reason::LostNode);
    cluster.kill(&[cluster.controller().expect("a controller")]);
    cluster.until("leaders", 5000, |c| c.controller().is_some() && c.leader().is_some());
    cluster.write();
}

#[test]
fn the_clock_of_a_dead_node_outlasts_its_controllers() {
    let mut cluster = Nodes::<5>::quick().start_all();
    cluster.add_topic("t", &[4, 3, 2]);
    cluster.kill(&[4]);
    cluster.run(3000);
    let first = cluster.controller().expect("a controller");
    cluster.kill(&[first]);
    cluster.boot(first, true);
    cluster.run(2000);
    assert!(!cluster.is_lost(4));
    cluster.until("node 4 is lost", 2500, |cluster| cluster.is_lost(4));
    cluster.until("and replaced", 8000, |cluster| cluster.is_replaced(4));
    assert_eq!(cluster.voters().len(), 3, "three of four tolerate as much as four of five");
    cluster.boot(4, true);
    cluster.until("its vote returns", 8000, |cluster| cluster.voters().len() == 5);
}

/// redpanda#5894.
#[test]
fn a_new_controller_takes_no_node_for_dead_that_it_has_not_watched() {
    let mut cluster = Nodes::<4>::quick().start_all();
    cluster.add_topic("t", &[3, 1, 2]);
    cluster.kill(&[3]);
    cluster.run(1500);
    assert!(cluster.metadata().balance().marks(NodeId(3)).is_some());
    cluster.kill(&[0, 1, 2]);
    cluster.run(60_000);
    (0..3).for_each(|n| cluster.boot(n, true));
    cluster.run(500);
    cluster.boot(3, true);
    cluster.run(8000);
    assert_eq!(cluster.replicas("t"), [3, 1, 2]);
    assert!(cluster.warnings.iter().all(|what| !what.contains("has been unreachable")));
}

/// cruise-control#2269.
#[test]
fn a_repair_that_fell_due_during_a_pause_follows_it() {
    let mut cluster = Nodes::<4>::quick().start_all();
    cluster.add_topic("t", &[1, 2, 3]);
    cluster.set(all(), "balance.paused", "true");
    cluster.kill(&[3]);
    cluster.run(8000);
    let plan = cluster.explain(WhatIf::default());
    assert!(plan.is_paused && !plan.is_executed && !cluster.is_lost(3));
    assert_eq!((&plan.moves[0].to, plan.moves[0].reason), (&vec![1, 2, 0], Reason::LostNode));
    cluster.set(all(), "balance.paused", "false");
    cluster
        .until("the move that was explained", 3000, |cluster| cluster.replicas("t") == [1, 2, 0]);
    let Ok(BalanceReply::History(events)) = cluster.question(BalanceRequest::History) else {
        panic!()
    };
    let moved = events.last().and_then(|event| event.moved.as_ref()).expect("a move");
    assert_eq!((&*moved.topic, &*moved.detail), ("t", "node 3 is lost"));
}

#[test]
fn an_upgraded_cluster_moves_nothing_unless_it_is_told_to() {
    let mut cluster = Nodes::<4>::quick();
    cluster.settings.push(("feature.level.max", "3"));
    let mut cluster = cluster.start_all();
    cluster.add_topic("t", &[1, 2, 3]);
    assert!(cluster.try_set(all(), "balance.mode", "full").unwrap_err().contains("level 4"));
    assert!(cluster.question(BalanceRequest::Status).unwrap_err().contains("level 4"));
    cluster.kill(&[0, 1, 2, 3]);
    cluster.settings.pop();
    let mut cluster = cluster.start_all();
    let (feature, max_version_level) = ("sordini.version".into(), 4);
    let update =
        FeatureUpdateKey { feature, max_version_level, upgrade_type: 1, ..Default::default() };
    let request = UpdateFeaturesRequest { feature_updates: vec![update], ..Default::default() };
    let response: UpdateFeaturesResponse = cluster.ask(0, &request, 1);
    assert_eq!(response.error_code, 0, "{response:?}");
    cluster.kill(&[2]);
    cluster.run(8000);
    let plan = cluster.explain(WhatIf::default());
    assert_eq!((plan.mode, plan.is_executed, plan.moves.len()), (Mode::Advise, false, 1));
    assert!(cluster.replicas("t") == [1, 2, 3] && cluster.voters().contains(&2));
    cluster.set(all(), "dead.broker.replacement.ms", "1000");
    cluster.until("node 2 is replaced", 5000, |cluster| cluster.is_replaced(2));
}

#[test]
fn a_replaced_node_loses_its_vote_at_an_earlier_feature_level_too() {
    let mut cluster = Nodes::<4>::default();
    cluster.settings = vec![("feature.level.max", "3"), ("dead.broker.replacement.ms", "1000")];
    let mut cluster = cluster.start_all();
    cluster.add_topic("t", &[0, 1, 2]);
    cluster.kill(&[1]);
    cluster.until("node 1 is replaced", 8000, |cluster| cluster.is_replaced(1));
}

#[test]
fn votes_spread_over_racks_and_a_whole_rack_is_not_replaced() {
    let mut cluster = Nodes::<7>::quick();
    cluster.racks = ["a", "a", "a", "b", "b", "c", "c"].map(Some);
    let mut cluster = cluster.start_all();
    assert_eq!(cluster.voters(), [0, 1, 3, 4, 5]);
    // Node 5 returns in the rack that has two votes already.
    cluster.kill(&[5]);
    cluster.racks[5] = Some("a");
    cluster.boot(5, true);
    cluster.until("rack c has a vote", 8000, |cluster| cluster.voters().contains(&6));
    cluster.add_topic("t", &[0, 3, 6]);
    cluster.kill(&[3, 4]);
    cluster.run(8000);
    assert!(cluster.obstacles().contains(&(Goal::Replication, Obstacle::RackDown)));
    assert_eq!(cluster.replicas("t"), [0, 3, 6]);
}

#[test]
fn rack_spread_returns_with_its_rack_but_an_operator_wins() {
    let mut cluster = Nodes::<4>::quick();
    cluster.racks = ["a", "a", "b", "c"].map(Some);
    let mut cluster = cluster.start_all();
    cluster.add_topic("t", &[0, 2, 3]);
    cluster.kill(&[3]);
    cluster.until("node 3 is replaced", 12_000, |cluster| cluster.is_replaced(3));
    cluster.boot(3, true);
    cluster.until("rack c has a replica", 10_000, |cluster| cluster.replicas("t").contains(&3));
    let partitions =
        vec![ReassignablePartition { replicas: Some(vec![0, 1, 2]), ..Default::default() }];
    let topics = vec![ReassignableTopic { name: "t".into(), partitions, ..Default::default() }];
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    let _: AlterPartitionReassignmentsResponse = cluster.ask(0, &request, 0);
    cluster.run(3000);
    // The pin is stored.
    cluster.kill(&[0, 1, 2, 3]);
    let mut cluster = cluster.start_all();
    cluster.run(4000);
    assert_eq!(cluster.replicas("t"), [0, 1, 2]);
    assert_eq!(cluster.obstacles(), [(Goal::Racks, Obstacle::Pinned)]);
}

#[test]
fn a_reassignment_to_a_lost_node_is_reported_and_its_throttle_delays_no_repair() {
    let mut cluster = Nodes::<4>::quick().start_all();
    cluster.add_topic("t", &[0, 1, 2]);
    cluster.add_topic("u", &[0, 1, 3]);
    cluster.fill("u", 8);
    cluster.kill(&[3]);
    let partitions =
        vec![ReassignablePartition { replicas: Some(vec![0, 1, 3]), ..Default::default() }];
    let topics = vec![ReassignableTopic { name: "t".into(), partitions, ..Default::default() }];
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    let _: AlterPartitionReassignmentsResponse = cluster.ask(0, &request, 0);
    cluster.set(Resource::broker(None), "reassignment.throttled.rate", "1024");
    cluster.until("u is repaired", 15_000, |cluster| cluster.replicas("u") == [0, 1, 2]);
    assert!(cluster.obstacles().contains(&(Goal::Replication, Obstacle::Pinned)));
    assert!(cluster.warnings.iter().any(|what| what.contains("reassignment cancel")));
}

#[test]
fn no_decommission_or_new_topic_overfills_a_disk() {
    const SIZE: u64 = 20_000_000;
    let mut cluster = Nodes::<3>::quick();
    cluster.volumes = [0, 0, SIZE / 100 * 89].map(|foreign| Some((SIZE, foreign)));
    let mut cluster = cluster.start_all();
    for name in ["a", "b", "c"] {
        cluster.create(0, name, 2);
        assert!(!cluster.replicas(name).contains(&2));
    }
    cluster.add_topic("t", &[0, 1]);
    cluster.fill("t", 8);
    cluster.set(Resource::broker(Some(NodeId(1))), "broker.decommission", "true");
    cluster.run(4000);
    assert_eq!((cluster.replicas("t"), cluster.partition("t").target.len()), (vec![0, 1], 0));
    assert!(cluster.obstacles().contains(&(Goal::Replication, Obstacle::NoSpace)));
    assert!(cluster.warnings.iter().any(|what| what.contains("raise balance.disk.max.percent")));
    cluster.volumes[2] = Some((SIZE, 0));
    cluster.until("the decommission goes on", 5000, |cluster| cluster.replicas("t").contains(&2));
}

#[test]
fn a_node_without_its_volume_gets_no_sole_replica() {
    const SIZE: u64 = 20_000_000;
    let mut cluster = Trio::quick();
    cluster.volumes = [Some((SIZE, 0)); 3];
    let mut cluster = cluster.start_all();
    for (name, node) in [("t", 0), ("moved", 1), ("stranded", 2)] {
        cluster.add_topic(name, &[node]);
    }
    cluster.fill("t", 8);
    cluster.kill(&[2]);
    let volume = std::mem::take(&mut cluster.disks[2]);
    cluster.start(&[2]);

    cluster.volumes[..2].fill(Some((SIZE, SIZE / 100 * 85)));
    super::reassignments::reassign(&mut cluster, &["moved"], |_| vec![2]);
    cluster.until("a warning", 25_000, |cluster| {
        cluster.warnings.iter().any(|what| what.contains("moved-0: the reassignment waits"))
    });
    cluster.run(5000);
    cluster.create(0, "new", 1);
    assert_ne!(cluster.replicas("new"), [2]);
    assert_eq!((cluster.replicas("t"), cluster.partition("t").target.len()), (vec![0], 0));
    assert_eq!(cluster.replicas("moved"), [1]);

    cluster.kill(&[2]);
    cluster.disks[2] = volume;
    cluster.start(&[2]);
    cluster.until("the moves", 20_000, |c| c.replicas("moved") == [2] && c.replicas("t") == [2]);
    assert_eq!(cluster.metadata().without_majority(), []);
}

/// Freezes the controller and leader for `frozen_ms` of every period, with the default timers.
fn loses_leaderships(frozen_ms: u64, running_ms: u64, mark: Mark) {
    let mut cluster = Trio::default().start_all();
    let sick = cluster.controller().expect("a controller");
    cluster.add_topic("t", &[0, 1, 2].map(|n| (sick as i32 + n) % 3));
    let run = |cluster: &mut Trio, ms: u64, may_lead: bool| {
        for _ in 0..ms / (frozen_ms + running_ms) {
            cluster.frozen = Some(sick);
            cluster.run(frozen_ms);
            cluster.frozen = None;
            cluster.run(running_ms);
            assert!(may_lead || !cluster.leads(sick), "{:?}", cluster.warnings);
        }
    };
    run(&mut cluster, 64_000, true);
    let marks = cluster.metadata().balance().marks(NodeId(sick as i32));
    assert_eq!(marks.and_then(|marks| marks.trouble), Some(mark));
    run(&mut cluster, 32_000, false);
    cluster.write();

    let request = ElectLeadersRequest { topic_partitions: None, ..Default::default() };
    let response: ElectLeadersResponse = cluster.ask(sick, &request, 2);
    let said = response.replica_election_results[0].partition_result[0].error_message.as_deref();
    assert!(said.is_some_and(|said| said.contains(&format!("is {}.", mark.name()))), "{said:?}");
}

#[test]
fn a_node_that_is_paused_most_of_the_time_loses_its_leaderships() {
    loses_leaderships(350, 50, Mark::Slow);
}

#[test]
fn a_node_that_freezes_every_16_seconds_loses_its_leaderships() {
    loses_leaderships(2000, 14_000, Mark::Flapping);
}

#[test]
fn a_mark_lasts_twice_as_long_after_a_relapse() {
    let mut cluster = Trio::quick().start_all();
    let marks = |cluster: &Trio| cluster.metadata().balance().marks(NodeId(2)).cloned();
    let is_marked = |cluster: &Trio| marks(cluster).is_some_and(|marks| marks.trouble.is_some());
    for expected_ms in [2000, 4000, 8000] {
        for _ in 0..3 {
            cluster.kill(&[2]);
            cluster.run(300);
            cluster.boot(2, true);
            cluster.run(500);
        }
        let marks = marks(&cluster).expect("it is marked");
        assert_eq!(
            (marks.trouble, marks.until_ms - marks.since_ms),
            (Some(Mark::Flapping), expected_ms)
        );
        cluster.until("the mark ends", 10_000, |cluster| !is_marked(cluster));
        cluster.run(2000);
    }
}

#[test]
fn leaders_obey_demotions_and_racks_and_bad_settings_are_refused() {
    let mut cluster = Trio::quick();
    cluster.racks = ["a", "b", "c"].map(Some);
    let mut cluster = cluster.start_all();
    cluster.add_topic("t", &[0, 1, 2]);
    let (node, topic) = (|| Resource::broker(Some(NodeId(0))), || Resource::topic("t"));
    cluster.set(node(), "broker.demoted", "true");
    cluster.until("node 0 leads nothing", 3000, |c| c.leader() == Some(1) && !c.leads(0));
    cluster.set(node(), "broker.demoted", "false");
    cluster.until("it leads again", 15_000, |cluster| cluster.leader() == Some(0));
    cluster.set(topic(), "balance", "false");
    cluster.set(topic(), "leader.racks", "c");
    assert_eq!(cluster.obstacles(), [(Goal::Leaders, Obstacle::Pinned)]);
    cluster.set(topic(), "balance", "true");
    cluster.until("rack c leads", 15_000, |cluster| cluster.leader() == Some(2));
    for (resource, key, value, cause) in [
        (topic(), "leader.racks", "d", "the racks are a, b, c"),
        (all(), "balance.mode", "auto", "off, advise, repair, full"),
        (all(), "balance.disk.max.percent", "101", "no more than 100"),
        (all(), "broker.demoted", "true", "broker id must be specified"),
        (node(), "balance.mode", "full", "the whole cluster"),
    ] {
        let why = cluster.try_set(resource, key, value).expect_err(key);
        assert!(why.contains(cause), "{why}");
    }
}

#[test]
fn a_what_if_changes_nothing() {
    let mut cluster = Nodes::<4>::quick().start_all();
    cluster.add_topic("t", &[1, 2, 3]);
    cluster.fill("t", 2);
    let mut what_if = WhatIf::default();
    what_if.without = vec![2];
    let plan = cluster.explain(what_if.clone());
    assert_eq!((&plan.moves[0].to, plan.is_executed), (&vec![1, 0, 3], false));
    assert!(plan.bytes >= 100_000 && plan.after[0].stored_bytes == plan.bytes);
    (what_if.without, what_if.add) = (vec![0, 2], vec![String::new()]);
    assert_eq!(cluster.explain(what_if.clone()).moves[0].to, [1, 4, 3]);
    what_if.without = vec![9];
    assert!(cluster.question(BalanceRequest::Explain(what_if)).unwrap_err().contains("node 9"));
    assert!(cluster.metadata().changing().is_empty() && cluster.replicas("t") == [1, 2, 3]);
}
