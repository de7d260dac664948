//! The operator: creates the mirror, remedies its failures as the manual says, and cuts over.
//!
//! It runs the real commands. It sends requests of its own to watch the mirror, and for what no
//! command line can say.

pub(super) mod admin;
mod claims;
mod groups;
mod results;
mod rights;

use super::calls::{CREDENTIALS, Outage};
use super::client::Client;
use super::commands::{offered, refute};
use super::history::{LATE, LEDGERS, PLACES, PLAIN, TABLE, TRIMMED};
use super::tasks::join;
use super::{Side, audit, kafka, standby, workload};
use crate::failure::Failure;
use crate::heap::MS;
use crate::scenario::{Ending, Mirroring};
use sordini_admin::remedy::Action;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::base::mirror::{Cause, Fence, MirrorCommand, MirrorReply, MirrorStatus};
use sordini_core::base::mirror::{Phase, TopicStatus};
use std::cell::Cell;

const NAME: &str = "m";
const PATTERN: &str = "m-.*";
const POLL_MS: u64 = 40;

struct Operator<'p> {
    client: Client<'p>,
    story: Mirroring,
    /// The cluster that has the mirror.
    side: Side,
    /// The copies that are tiered.
    tiered: BTreeSet<[u8; 16]>,
    has_paused: bool,
    /// Whether `mirror stop` runs, which would leave out a copy that is deleted meanwhile.
    is_stopping: bool,
    /// The true offsets of the groups that commit rarely.
    positions: BTreeMap<&'static str, i64>,
    sample: claims::Sample,
}

fn failure(what: String) -> Failure {
    Failure::new("mirror_live", what)
}

fn is_stopped(status: &MirrorStatus) -> bool {
    status.topics.len() == 5 && status.topics.iter().all(|topic| topic.phase == Phase::Stopped)
}

pub(super) async fn operate(client: Client<'_>) -> Result<(), Failure> {
    let (story, span) = client.with(|pair| (pair.story.clone(), pair.new.scenario.span));
    client.pair().history.cleans_markers = story.cleans_markers;
    let (tiered, positions, sample) = Default::default();
    let mut operator = Operator {
        client,
        story,
        side: Side::New,
        tiered,
        has_paused: false,
        is_stopping: false,
        positions,
        sample,
    };
    for (topic, partitions) in [(PLAIN, 2), (TABLE.0, 1), (LEDGERS[0].0, 1), (LEDGERS[1].0, 1)] {
        admin::create_topic(&mut operator.client, topic, partitions).await;
    }
    // The source has some history.
    operator.client.sleep(300).await;
    operator.create().await?;
    operator.start().await?;
    let stop_at = span / 2 + operator.client.below(span / 2);
    operator.follow(stop_at).await?;
    if operator.story.odd_groups {
        operator.upset_groups().await?;
    }
    if operator.story.denies_output {
        operator.deny_output().await?;
    }
    if operator.story.offline_coordinator {
        operator.strand_group();
    }
    let ending = operator.story.ending;
    match ending {
        Ending::None => {}
        Ending::Force => operator.force().await?,
        _ => operator.stop().await?,
    }
    if ending == Ending::Reverse {
        operator.reverse().await?;
    }
    operator.client.sleep(400).await;
    operator.wait("the faults to end", |client, _| !client.pair().new.stormy).await?;
    operator.client.pair().history.is_over = true;
    operator
        .wait("the producers to finish", |client, _| client.pair().history.producers == 0)
        .await?;
    operator.audit().await?;
    operator.client.with(|pair| pair.audited_at = Some(pair.now));
    operator.check_results().await
}

/// Pauses the mirrors that have copies, and deletes the others.
pub(super) async fn retire(mut client: Client<'_>) -> Result<(), Failure> {
    client.pair().awaited = "the end of the mirrors".into();
    let is_kafka = client.pair().story.is_kafka;
    for side in [Side::New, Side::Old].into_iter().filter(|side| *side == Side::New || !is_kafka) {
        loop {
            client.sleep(POLL_MS).await;
            let Some(overview) = admin::overview(&mut client, side).await else { continue };
            let line = overview.mirrors.iter().find_map(|MirrorStatus { name, topics, .. }| {
                if topics.iter().any(|topic| topic.phase.is_fetched()) {
                    return Some(format!("mirror pause {name}"));
                }
                let has_copies = topics.iter().any(|topic| topic.phase.is_copy());
                (!has_copies).then(|| format!("mirror delete {name}"))
            });
            let Some(line) = line else { break };
            client.run(side, &line).await?;
        }
    }
    Ok(())
}

impl Operator<'_> {
    /// Repeats a command until it has a reply.
    async fn try_run(&mut self, command: MirrorCommand) -> Result<MirrorReply, String> {
        self.client.with(|pair| pair.awaited = format!("a reply to {command:?}"));
        let has_password = matches!(command, MirrorCommand::Update { .. });
        loop {
            if let Some(reply) = admin::command(
                &mut self.client,
                self.side,
                &command,
                has_password.then_some(CREDENTIALS),
            )
            .await
            {
                self.client.pair().tell(|| format!("operator: {command:?}: {reply:?}"));
                return reply;
            }
            self.client.sleep(POLL_MS).await;
        }
    }

    async fn run(&mut self, command: MirrorCommand) -> Result<MirrorReply, Failure> {
        let refused = format!("{command:?} is refused");
        self.try_run(command).await.map_err(|why| failure(format!("{refused}: {why}")))
    }

    /// The ordinary workloads expect that nobody else changes the ACLs and quotas of their users.
    fn without(&self) -> &'static str {
        let has_loads = self.client.pair().has(|scenario| !scenario.loads.is_empty());
        if has_loads && !self.story.is_kafka { "--without=acls,quotas" } else { "" }
    }

    /// The mirror keeps trying a source that the command has given up on.
    async fn create(&mut self) -> Result<(), Failure> {
        let (source, without) = (self.client.source(Side::Old), self.without());
        let throttle = [0, 0, 60_000][self.client.below(3) as usize];
        let line =
            format!("mirror create {NAME} {source} {without} --throttle {throttle} --timeout 1");
        self.client.pair().awaited = format!("the success of `{line}`");
        while self.client.run(self.side, &line).await?.code != 0
            && admin::describe(&mut self.client, self.side, NAME).await.is_none()
        {
            self.client.sleep(POLL_MS).await;
        }
        Ok(())
    }

    async fn start(&mut self) -> Result<(), Failure> {
        let line = format!("mirror start {NAME} {PATTERN} --timeout 1");
        while self.client.run(self.side, &line).await?.code != 0
            && self.look("the start").await?.patterns.is_empty()
        {}
        Ok(())
    }

    async fn resume(&mut self) -> Result<(), Failure> {
        let (name, patterns) = (NAME.into(), Vec::new());
        self.run(MirrorCommand::Resume { name, patterns, skips: false }).await.map(drop)
    }

    /// The mirror's status, after the remedies that it calls for.
    async fn look(&mut self, awaited: &str) -> Result<MirrorStatus, Failure> {
        let asked = self.client.pair().now;
        let status = loop {
            self.client.sleep(POLL_MS).await;
            match admin::describe(&mut self.client, self.side, NAME).await {
                Some(status) => break status,
                None => self.client.pair().awaited = format!("{awaited}, without a status"),
            }
        };
        self.check_claims(&status, asked).await?;
        if status.problem.contains("lacks the credentials") && self.client.below(10) == 0 {
            self.run(MirrorCommand::Update {
                name: NAME.into(),
                source: None,
                throttle_bytes: None,
            })
            .await?;
        }
        for topic in status.topics.iter().filter(|topic| topic.phase == Phase::Mirroring) {
            self.remedy(topic).await?;
        }
        // A repeated Pause can arrive after its Resume.
        if self.has_paused && status.topics.iter().any(|topic| topic.phase == Phase::Paused) {
            self.resume().await?;
        }
        let troubled = status
            .topics
            .iter()
            .filter(|t| t.behind > 0 || t.phase != Phase::Stopped && t.lag_ms != Some(0));
        let troubled: Vec<_> =
            troubled.map(|t| (&t.topic, t.phase, t.lag_ms, &t.problem)).collect();
        let MirrorStatus { problem, stop_progress, stop_error, not_copied, .. } = &status;
        let not_copied = &not_copied[..not_copied.len().min(8)];
        self.client.pair().awaited = format!(
            "{awaited}: {problem} {stop_progress} {stop_error} {not_copied:?} {troubled:?}"
        );
        Ok(status)
    }

    async fn wait(
        &mut self,
        awaited: &str,
        is_done: impl Fn(&Client<'_>, &MirrorStatus) -> bool,
    ) -> Result<MirrorStatus, Failure> {
        loop {
            let status = self.look(awaited).await?;
            if is_done(&self.client, &status) {
                return Ok(status);
            }
        }
    }

    /// A failure must have its cause.
    async fn remedy(&mut self, topic: &TopicStatus) -> Result<(), Failure> {
        let Some(first) = topic.failures.first() else {
            if topic.topic == PLAIN
                && !self.tiered.contains(&topic.id)
                && admin::tier(&mut self.client, self.side).await
            {
                self.tiered.insert(topic.id);
            }
            return Ok(());
        };
        let place = PLACES.into_iter().find(|place| *place == (&*topic.topic, first.partition));
        let has_cause = self.client.with(|pair| match first.cause {
            Cause::Diverged | Cause::Truncated => {
                place.is_some_and(|place| pair.history.truncated.contains(&place))
            }
            // Only in the simulator can a new partition start late. An election may truncate the
            // gap before it, whose batches span `i32::MAX` offsets each.
            Cause::Overtaken if first.at as i64 == pair.kafka.first_offset => {
                first.end.is_multiple_of(i32::MAX as u64)
            }
            Cause::Overtaken => place == Some(TRIMMED) && first.at as i64 <= pair.history.deleted,
            Cause::Tombstones => place.is_some_and(|place| pair.history.is_compacted(place)),
            // A broker of the source may not know a new topic yet. That ends by itself.
            Cause::Deleted => pair.old.is_some(),
            _ => false,
        });
        // Only the table has tombstones, so the others lose nothing by skipping.
        let again = offered(NAME, topic, Action::CopyAgain);
        let skip = offered(NAME, topic, Action::SkipRecords)
            .filter(|_| again.is_none() || place == Some(LEDGERS[1]));
        match (skip, again) {
            _ if !has_cause => {
                return Err(failure(format!(
                    "{} has failed without a cause: {first}",
                    topic.topic
                )));
            }
            (None, None) => {}
            _ if self.is_stopping || self.client.pair().calls.is_source_lost => {}
            (Some(skip), _) => {
                _ = self.client.run(self.side, &format!("{skip} --timeout 1")).await?
            }
            (None, Some(again)) => {
                self.client.with(|pair| {
                    pair.history.has_recopied |= topic.topic == PLAIN;
                    pair.history.has_tombstones = false;
                });
                // The command names the topic, so a delayed request could hit the next copy.
                if self.client.with(|pair| claims::is_calm(pair)) {
                    self.client.run(self.side, &again).await?;
                } else {
                    admin::delete_topic(&mut self.client, self.side, topic.id).await;
                }
            }
        }
        Ok(())
    }

    /// Watches the mirror until this time, while the source changes.
    async fn follow(&mut self, until: u64) -> Result<(), Failure> {
        let (mut steps, mut losses, mut has_table) = (0, self.story.losses, false);
        let Mirroring { mut stale_broker, mut cleans_markers, .. } = self.story;
        while steps < 2
            || losses > 0
            || stale_broker
            || cleans_markers
            || self.client.pair().now < until
        {
            let status = self.look("the time to stop").await?;
            if !has_table && status.topics.iter().any(|t| t.topic == TABLE.0 && !t.is_first_copy) {
                has_table = true;
                self.client
                    .with(|pair| pair.history.has_tombstones = !pair.history.has_wrong_clocks);
            }
            match self.client.below(24) {
                0..4 if steps == 0 => admin::create_topic(&mut self.client, LATE.0, 1).await,
                0..4 if steps == 1 => admin::grow_topic(&mut self.client, LATE.0, 2).await,
                4 => {
                    self.run(MirrorCommand::Pause { name: NAME.into(), patterns: Vec::new() })
                        .await?;
                    let pause_ms = [50, 50, 400, 1500][self.client.below(4) as usize];
                    self.client.sleep(pause_ms).await;
                    self.has_paused = true;
                    self.resume().await?;
                    continue;
                }
                5..8 if self.story.is_kafka => {
                    let loses = losses > 0 && self.client.below(3) > 0;
                    losses -= u64::from(loses);
                    self.client.with(|pair| kafka::upset(pair, loses));
                    continue;
                }
                8..11 if has_table && std::mem::take(&mut stale_broker) => {
                    self.client.with(kafka::cut_off);
                    continue;
                }
                11..16 if has_table && std::mem::take(&mut cleans_markers) => {
                    self.pause_within_transaction().await?;
                    continue;
                }
                _ => continue,
            }
            steps += 1;
        }
        while self.story.hides_loss && !self.client.with(kafka::hide_loss) {
            self.look("a key to lose").await?;
        }
        Ok(())
    }

    /// Pauses with an open transaction in the copy, until the source may have removed its marker.
    async fn pause_within_transaction(&mut self) -> Result<(), Failure> {
        self.client.pair().history.holds_transaction = true;
        self.wait("a transaction", |client, _| client.pair().history.is_transaction_held).await?;
        self.client.sleep(250).await;
        self.run(MirrorCommand::Pause { name: NAME.into(), patterns: Vec::new() }).await?;
        self.client.pair().history.holds_transaction = false;
        self.client.sleep(4000).await;
        self.has_paused = true;
        self.resume().await
    }

    /// Asks for the plan of a cut-over, or begins one that has too little time.
    async fn hasty_stop(&mut self, confirmed: Vec<String>) -> Result<MirrorReply, String> {
        let (name, patterns, is_forced) = (NAME.into(), Vec::new(), false);
        self.try_run(MirrorCommand::Stop { name, patterns, is_forced, timeout_ms: 20, confirmed })
            .await
    }

    async fn stall_fetches(&mut self) {
        self.client.with(|pair| {
            let during = pair.now..pair.after_ms(pair.interval_ms() * 3 / 2);
            let outage = Outage { during, stalls: true, is_of_fetches: true, node: None };
            pair.calls.outages.push(outage);
        });
        self.client.sleep(150).await;
    }

    /// Cuts over, as often as it takes. Returns with the final offsets.
    async fn stop(&mut self) -> Result<(), Failure> {
        self.client.pair().history.is_moving = true;
        let controllers = self.controllers();
        let mut is_hasty = self.client.below(3) == 0;
        loop {
            let (status, mut bystander) = (self.look("a cut-over").await?, None);
            if status.topics.iter().any(|t| t.phase.is_stopping() || t.state() == "failed") {
                continue;
            }
            if !is_stopped(&status) {
                if !status.stop_error.is_empty() {
                    self.expect_unfenced().await?;
                }
                let plan = match self.hasty_stop(Vec::new()).await {
                    Ok(MirrorReply::Plan { topics }) if topics.len() == 5 => topics,
                    _ => continue,
                };
                if is_hasty {
                    let begun = self.hasty_stop(plan.into_iter().map(|p| p.topic).collect()).await;
                    is_hasty = !matches!(begun, Ok(MirrorReply::Done { .. }));
                    continue;
                }
                if std::mem::take(&mut self.story.hides_fence) {
                    bystander = self.hide_metadata().await;
                }
                if std::mem::take(&mut self.story.stalls_fetches) {
                    self.stall_fetches().await;
                }
            }
            if self.run_stop(bystander).await? {
                self.check_readers(controllers).await?;
                return self.await_positions().await;
            }
        }
    }

    /// Runs the command, and moves the clients as soon as it has opened the topics. False if it
    /// has failed.
    async fn run_stop(&mut self, bystander: Option<u32>) -> Result<bool, Failure> {
        let (terminal, side, missing) = (self.client.another(), self.side, self.missing_topics());
        let has_succeeded: Cell<Option<bool>> = Cell::new(None);
        let open = if self.story.kafka.allows_everyone { "--source-allows-everyone" } else { "" };
        let command = async {
            let line = format!("mirror stop {NAME} {open} --yes --timeout 6");
            let exit = terminal.run(side, &line).await?;
            has_succeeded.set(Some(exit.code != 1));
            let hidden = terminal.with(|p| p.troubles.offline_group.or(p.troubles.denied_group));
            refute(&line, &exit, missing.or(hidden.map(|_| "a group's offsets are not copied")))
        };
        self.is_stopping = true;
        join(command, self.move_clients(bystander, &has_succeeded)).await?;
        self.is_stopping = false;
        Ok(has_succeeded.get() == Some(true))
    }

    async fn move_clients(
        &mut self,
        bystander: Option<u32>,
        has_succeeded: &Cell<Option<bool>>,
    ) -> Result<(), Failure> {
        if let Some(bystander) = bystander {
            self.elect_uninformed(bystander).await?;
        }
        while !is_stopped(&self.look("the cut-over of `mirror stop`").await?) {
            if has_succeeded.get() == Some(false) {
                return Ok(());
            }
        }
        // The producers that were left behind still try the source.
        self.client.sleep(100).await;
        let side = self.side;
        self.client.with(|pair| (pair.history.home, pair.history.is_moving) = (side, false));
        self.check_final_offsets().await
    }

    /// An undone cut-over leaves no fence.
    async fn expect_unfenced(&mut self) -> Result<(), Failure> {
        let is_lifted = |t: &TopicStatus| t.fence == Fence::None || t.phase != Phase::Mirroring;
        let status = self
            .wait("the fence to be lifted", |_, status| status.topics.iter().all(is_lifted))
            .await?;
        // A repeated command may have begun another one.
        let is_running = status.topics.iter().all(|topic| topic.phase == Phase::Mirroring);
        if is_running && admin::is_fenced(&mut self.client, self.side.other()).await {
            let status = self.look("the fence to stay lifted").await?;
            if status.topics.iter().all(|t| t.phase == Phase::Mirroring && t.fence == Fence::None) {
                return Err(failure("the source is still fenced after an undone cut-over".into()));
            }
        }
        Ok(())
    }

    /// Restarts a node of the source, so that it leads nothing, and keeps the metadata from it.
    /// Returns the node that is neither that one nor the controller.
    async fn hide_metadata(&mut self) -> Option<u32> {
        let side = self.side.other();
        let controller = self
            .client
            .with(|pair| pair.world(side).filter(|world| world.nodes.len() == 3)?.controller())?;
        let (uninformed, bystander) = ((controller + 1) % 3, (controller + 2) % 3);
        self.client.with(|pair| {
            pair.world(side).map(|world| (world.kill(uninformed), world.boot(uninformed)))
        });
        self.client.sleep(1500).await;
        self.client.with(|pair| {
            pair.world(side).map(|world| world.stall_records(Some((controller, uninformed))))
        });
        Some(bystander)
    }

    /// Kills a leader of the source once the cut-over is done, or has had its time.
    async fn elect_uninformed(&mut self, bystander: u32) -> Result<(), Failure> {
        let (side, until) = (self.side.other(), self.client.pair().now + 2500 * MS);
        self.wait("a cut-over", |client, status| client.pair().now > until || is_stopped(status))
            .await?;
        self.client.with(|pair| pair.world(side).map(|world| world.kill(bystander)));
        self.client.sleep(1200).await;
        self.client.with(|pair| {
            pair.world(side).map(|world| (world.stall_records(None), world.boot(bystander)))
        });
        Ok(())
    }

    async fn force(&mut self) -> Result<(), Failure> {
        let is_whole =
            |status: &MirrorStatus| status.topics.iter().map(|t| t.partitions).sum::<u32>() == 7;
        self.wait("all copies to exist", |_, status| {
            is_whole(status) && status.topics.iter().all(|t| t.failures.is_empty())
        })
        .await?;
        self.check_forced_plan().await?;
        self.client.with(|pair| (pair.calls.is_source_lost, pair.history.is_moving) = (true, true));
        let status = loop {
            let status = self.look("a forced cut-over").await?;
            if status.topics.iter().all(|topic| topic.phase == Phase::Stopped) {
                break status;
            }
            self.client.run(self.side, &format!("mirror stop {NAME} --force --yes")).await?;
        };
        self.client.with(|pair| {
            for place in PLACES {
                let topic = status.topics.iter().find(|topic| topic.topic == place.0);
                pair.history
                    .forced
                    .extend(topic.map(|topic| (place, topic.finals[place.1 as usize])));
            }
            (pair.history.home, pair.history.is_moving) = (Side::New, false);
        });
        Ok(())
    }

    async fn reverse(&mut self) -> Result<(), Failure> {
        self.leave_group_behind().await;
        self.client.pair().history.is_reversed = true;
        self.run_reverse("").await?;
        self.side = Side::Old;
        self.client.sleep(600).await;
        self.stop().await
    }

    /// Compares the clusters until they agree. An idle mirror must then cost little.
    async fn audit(&mut self) -> Result<(), Failure> {
        let is_standby = self.story.ending == Ending::None;
        while is_standby && workload::delete_records(&mut self.client, 3).await.is_err() {
            self.client.sleep(POLL_MS).await;
        }
        self.client.pair().calls.is_source_lost = false;
        let until = self.client.with(|pair| pair.after_ms(15 * pair.interval_ms()));
        loop {
            let status = self.look("the audit").await?;
            if let Some(topic) = status.topics.iter().find(|topic| topic.strays > 0) {
                return Err(Failure::new(
                    "acked_durability",
                    format!("{} has stray records", topic.topic),
                ));
            }
            let is_settled =
                |t: &TopicStatus| t.failures.is_empty() && t.lag_ms == Some(0) && t.behind == 0;
            let audited = match is_standby && !status.topics.iter().all(is_settled) {
                true => Err(failure(self.client.pair().awaited.clone())),
                false => audit::compare(&mut self.client, self.story.ending).await,
            };
            match audited {
                Ok(()) => break,
                Err(failure) if self.client.pair().now > until => return Err(failure),
                Err(_) => self.client.sleep(400).await,
            }
        }
        let (since, before) = self.client.with(|pair| (pair.now, pair.history.mirror_requests));
        self.client.sleep(300).await;
        self.client.with(|pair| {
            // Nine links poll ten times in an interval, and a few rounds of ten requests may fall in.
            let allowed = 100 + 200 * (pair.now - since) / (pair.interval_ms() * MS);
            match pair.history.mirror_requests - before {
                count if count > allowed && standby::topic(pair).is_none() => Err(Failure::new(
                    "costs_bounded",
                    format!("an idle mirror has sent {count} requests, but {allowed} are allowed"),
                )),
                _ => Ok(()),
            }
        })
    }
}
