//! `sordini consume --group`: reads the partitions that a group gives to this member.
//!
//! What is committed was written out: a member that dies has others print its last records again,
//! and none is left out. Without --follow the command ends when its partitions are read to where
//! they ended as it began.

use super::writer::Writer;
use super::{ConsumeArgs, Printer, check_coordinator, ends};
use crate::interrupt;
use crate::output::{OutputError, story};
use anyhow::{Result, ensure};
use sordini_client::consumer::{GroupMember, MemberState};
use sordini_client::group_offsets::committed_in;
use sordini_client::is_disconnected;
use sordini_client::offsets::{OffsetRange, Start, resolve_available};
use sordini_client::{BrokerError, Cluster, RETRY_BACKOFF, TopicPartition};
use sordini_wire::error::ErrorCode;
use sordini_wire::primitive::Str;
use std::collections::BTreeMap;
use std::io;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// How often the member says that it is alive; so soon it learns that the group rebalances.
const BEAT_EVERY: Duration = Duration::from_millis(500);
/// How often it commits.
const COMMIT_EVERY: Duration = Duration::from_secs(1);
/// How often the leader looks whether there are more partitions.
const LOOK_EVERY: Duration = Duration::from_secs(30);
/// Bytes that wait for a slow reader before no more are fetched.
const WAITING_MAX: u64 = 1 << 20;
/// How long the others wait for a slow reader before the partitions are given out anew.
const SETTLE_MAX: Duration = Duration::from_secs(10);
/// The same after Ctrl-C.
const LEAVE_MAX: Duration = Duration::from_secs(1);
/// How long the last commit waits for a new coordinator after Ctrl-C or an error.
const FAILOVER_MAX: Duration = Duration::from_secs(3);

/// What Ctrl-C is answered with.
const LEAVING: &str = "leaving the group; press Ctrl-C again to exit now, which delays the rebalance until the \
     session times out";

/// What --group cannot be combined with.
pub fn check(args: &ConsumeArgs) -> Result<()> {
    ensure!(
        args.partition.is_empty(),
        "--partition cannot be combined with --group, because the group assigns the partitions"
    );
    ensure!(
        !matches!(args.start(), Start::Offset(_)),
        "--from OFFSET cannot be combined with --group, which resumes from its committed offsets; \
         change them with `sordini group reset`"
    );
    Ok(())
}

/// Reads as a member of a group.
pub fn run(
    args: &ConsumeArgs,
    name: &str,
    mut cluster: Cluster,
    mut printer: Printer,
) -> Result<()> {
    check_coordinator(&mut cluster, name, args.broker.timeout())?;
    let ends = match args.follow {
        true => None,
        false => Some(ends(&mut cluster, args, &mut printer.missing)?),
    };
    interrupt::heed(LEAVING);
    let (now, timeout) = (Instant::now(), args.broker.timeout());
    let names = printer.topics.iter().map(|topic| topic.name.clone()).collect();
    let mut share = Share {
        cluster,
        member: GroupMember::new(Str::from(name), names, timeout),
        timeout,
        printer,
        writer: Writer::new(io::stdout()),
        from: args.start(),
        ends,
        assigned: BTreeMap::new(),
        is_in: false,
        read: BTreeMap::new(),
        beat: now,
        committed: now,
        looked: now,
        away: None,
    };
    let done = share.read_all().and_then(|()| share.drain());
    let is_hurried = done.is_err() || interrupt::came().is_some();
    let left = share.leave(if is_hurried { timeout.min(FAILOVER_MAX) } else { timeout });
    if done.is_ok() && interrupt::came().is_none() {
        share.writer.finish()?;
    }
    done.and(left).and_then(|()| share.printer.finish())
}

/// A member and what it reads.
struct Share {
    cluster: Cluster,
    /// How long a broker may be away.
    timeout: Duration,
    printer: Printer,
    member: GroupMember,
    writer: Writer,
    /// Where to begin in a partition for which the group has committed nothing.
    from: Start,
    /// Where each partition is read to; `None` when following.
    ends: Option<BTreeMap<TopicPartition, i64>>,
    /// What the group has given to the member.
    assigned: BTreeMap<Str, Vec<i32>>,
    /// Whether the cursors are what the group has given to the member.
    is_in: bool,
    /// What is to be committed next, by partition.
    read: BTreeMap<TopicPartition, i64>,
    /// When the member has said last that it is alive.
    beat: Instant,
    /// When it has committed last.
    committed: Instant,
    /// When it has looked last for more partitions.
    looked: Instant,
    /// The brokers have not been of any use since then.
    away: Option<Instant>,
}

impl Share {
    /// Reads until there is nothing more to read or to print, or Ctrl-C comes.
    fn read_all(&mut self) -> Result<()> {
        while self.printer.left > 0 && interrupt::came().is_none() {
            let has_room = self.writer.wait(WAITING_MAX, BEAT_EVERY)?;
            match self.step(has_room) {
                Ok(true) => self.away = None,
                Ok(false) => break,
                Err(error) => self.recover(error)?,
            }
        }
        Ok(())
    }

    /// Reconnects after a disconnect, until brokers have been away for the timeout.
    fn recover(&mut self, error: anyhow::Error) -> Result<()> {
        let since = *self.away.get_or_insert_with(Instant::now);
        if error.is::<OutputError>() || !is_disconnected(&error) || since.elapsed() > self.timeout {
            return Err(error);
        }
        self.printer.consumer.reconnect(&mut self.cluster, error)
    }

    /// Joins if need be, reads a little, and stays a member. False if everything is read.
    fn step(&mut self, has_room: bool) -> Result<bool> {
        if !self.is_in {
            let Some(given) = self.member.join(&mut self.cluster)? else { return Ok(true) };
            self.assigned = given;
            self.begin()?;
        }
        let reads = !self.printer.consumer.is_finished();
        if !reads && self.ends.is_some() {
            return Ok(false);
        }
        if !reads {
            sleep(BEAT_EVERY);
        } else if has_room {
            let round = self.printer.poll(&mut self.cluster);
            self.writer.give(std::mem::take(&mut self.printer.out));
            match round {
                Err(error) if is_out_of_range(&error) => {
                    eprintln!("sordini: {}; resetting to the --from position", story(&error));
                    self.settle()?;
                    self.begin()?;
                }
                round => round?,
            }
        }
        self.keep()?;
        Ok(true)
    }

    /// Takes over partitions: where the group was, or else where --from says.
    fn begin(&mut self) -> Result<()> {
        self.writer.forget();
        self.read.clear();
        self.printer.consumer.unassign();
        // If this fails halfway, the member must not take the remaining partitions for read.
        self.is_in = false;
        let group = self.member.group().clone();
        let assigned = self
            .assigned
            .iter()
            .flat_map(|(topic, indexes)| indexes.iter().map(move |index| (topic.clone(), *index)));
        let all = committed_in(&mut self.cluster, &group, &Vec::from_iter(assigned), self.timeout)?;
        for topic in &self.printer.topics {
            let Some(indexes) = self.assigned.get(&topic.name).filter(|all| !all.is_empty()) else {
                continue;
            };
            let (current, ranges) = resolve_available(
                &mut self.cluster,
                &topic.name,
                indexes,
                self.from,
                self.timeout,
            )?;
            ensure!(
                current.id == topic.id,
                "the topic {} was deleted and recreated; run the command again",
                topic.name
            );
            if self.ends.is_some() {
                self.printer.missing.extend(ranges.missing);
            } else {
                for index in indexes.iter().filter(|index| !ranges.found.contains_key(index)) {
                    let partition = (topic.name.clone(), *index);
                    match all.get(&partition) {
                        Some(known) => self.printer.consumer.assign(partition, known.offset, None),
                        None => self.printer.consumer.assign_from(partition, self.from),
                    }
                }
            }
            for (index, range) in ranges.found {
                let (partition, OffsetRange { first, end, start }) =
                    ((topic.name.clone(), index), range);
                let known = all.get(&partition).map(|committed| committed.offset);
                let next = known.filter(|offset| (first..=end).contains(offset)).unwrap_or(start);
                if known != Some(next) {
                    // Whoever has the partition after this member is to begin there too.
                    self.read.insert(partition.clone(), next);
                }
                let until = self.ends.as_ref().map(|ends| ends.get(&partition).map_or(0, |e| *e));
                self.printer.consumer.assign(partition, next, until);
            }
        }
        self.is_in = true;
        Ok(())
    }

    /// Does what a member must do from time to time.
    fn keep(&mut self) -> Result<()> {
        let mut standing = MemberState::Stable;
        if self.committed.elapsed() >= COMMIT_EVERY {
            standing = self.commit()?;
        }
        if standing == MemberState::Stable && self.beat.elapsed() >= BEAT_EVERY {
            self.beat = Instant::now();
            standing = self.member.heartbeat(&mut self.cluster)?;
        }
        if standing == MemberState::Stable && self.looked.elapsed() >= LOOK_EVERY {
            self.looked = Instant::now();
            if self.member.is_outdated(&mut self.cluster)? {
                standing = MemberState::MustRejoin;
            }
        }
        if standing == MemberState::MustRejoin {
            self.settle()?;
            self.is_in = false;
        }
        Ok(())
    }

    /// Commits what is written out.
    fn commit(&mut self) -> Result<MemberState> {
        self.committed = Instant::now();
        for ((topic, index), next) in self.writer.written() {
            self.read.insert((self.printer.topics[topic].name.clone(), index), next);
        }
        if self.read.is_empty() {
            return Ok(MemberState::Stable);
        }
        let standing = self.member.commit(&mut self.cluster, &self.read)?;
        if standing == MemberState::Stable {
            self.read.clear();
        }
        Ok(standing)
    }

    /// Lets others go on where this member was. If it cannot commit any more, they read again what
    /// it has printed last.
    fn settle(&mut self) -> Result<()> {
        self.writer.wait(0, SETTLE_MAX)?;
        self.commit().map(drop)
    }

    /// Waits for a slow reader, as a member as long as the others let it.
    fn drain(&mut self) -> Result<()> {
        while interrupt::came().is_none() && self.is_in && !self.writer.wait(0, BEAT_EVERY)? {
            match self.keep() {
                Ok(()) => self.away = None,
                Err(error) => self.recover(error)?,
            }
        }
        if interrupt::came().is_some() {
            self.writer.wait(0, LEAVE_MAX)?;
        }
        Ok(())
    }

    /// Commits and leaves. Without this commit, the next run would print records again.
    fn leave(&mut self, wait: Duration) -> Result<()> {
        let deadline = Instant::now() + wait;
        loop {
            let committed = if self.is_in { self.commit().map(drop) } else { Ok(()) };
            let is_over = Instant::now() >= deadline;
            if is_over || !committed.as_ref().is_err_and(is_disconnected) {
                let left = deadline.saturating_duration_since(Instant::now());
                let member = &mut self.member;
                return committed.and(self.cluster.with_retries(left, |c| member.leave(c)));
            }
            sleep(RETRY_BACKOFF);
            let _ = self.cluster.reconnect(); // the next attempt reports a failure
        }
    }
}

/// Whether records that were to be read next are gone: retention was faster.
fn is_out_of_range(error: &anyhow::Error) -> bool {
    let refusal = error.downcast_ref::<BrokerError>();
    refusal.is_some_and(|refusal| refusal.code == ErrorCode::OFFSET_OUT_OF_RANGE)
}
