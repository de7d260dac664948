//! The check `levels_kept`: a node of feature level 1 is never sent, and never finds on its disk,
//! anything that the last release of that level could not read.
//!
//! What that release knew is listed here by number, apart from the broker's own tables, and never
//! changes.

use super::World;
use crate::failure::Failure;
use bytes::Bytes;
use sordini_btree::BTreeSet;
use sordini_core::metadata::{FeatureLevel, NodeId};
use sordini_core::peers::frame::{EXTENSION, Frame, Query};
use sordini_log::format::section;
use sordini_log::{LogId, Recovered, Replayed};
use sordini_wire::batch::{self, Batch};

const CHECK: &str = "levels_kept";
/// The handshake frame that offers levels, which that release skips.
const LEVELS_FRAME: u8 = 23;
/// The frames about addresses and throttles, which it may skip too: a join needs level 2.
const MEMBERSHIP_FRAME: u8 = 70;
/// The frame of the stop lease, which does without the response of a node that skips it.
const STOP_FRAME: u8 = 130;

/// What the check remembers.
#[derive(Clone, Debug, Default)]
pub(super) struct Levels {
    /// Machines on which a process that supports a higher level has run.
    were_upgraded: BTreeSet<u32>,
    /// Machines whose metadata log has had a higher level, committed or not.
    were_raised: BTreeSet<u32>,
    /// A sender and a level-1 receiver, each with its life, once the sender has had its handshake.
    /// Before, it cannot tell that process from the previous one; the receiver drops the frames.
    met: BTreeSet<[(u32, u32); 2]>,
    /// Processes whose recovery was checked.
    recovered: BTreeSet<(u32, u32)>,
    violation: Option<String>,
}

impl World {
    fn is_level_1(&self, id: u32) -> bool {
        self.nodes[id as usize].shard.node().config().feature_level_max == 1
    }

    /// A node has exited on an unsupported level. Returns whether it was right to.
    pub(super) fn level_refused(&mut self, id: u32) -> bool {
        let releases = &mut self.ledger.releases;
        // The operator does what the message says, or the end of the rollback does.
        if releases.rollbacks.get(&id).is_none_or(|faults| *faults == 0) {
            releases.upgraded.insert(id);
        }
        let max = self.nodes[id as usize].shard.node().config().feature_level_max;
        max < self.ledger.releases.drafted.0 || self.is_level_1(id) && self.scenario.image.is_some()
    }

    /// Checks the frames that one process sends to another; each is a node and its life.
    pub(super) fn check_sent_levels(&mut self, ends: [(u32, u32); 2], mut frames: &[u8]) {
        if !self.levels.met.contains(&ends) {
            return;
        }
        self.looks.entry(CHECK).or_default().judge();
        while let Some((len, rest)) = frames.split_first_chunk() {
            let (frame, rest) = rest.split_at(u32::from_be_bytes(*len) as usize);
            if let Err(what) = check_frame(frame) {
                let [(from, _), (to, _)] = ends;
                self.levels.violation = Some(format!("node {from} sent {what} to node {to}"));
            }
            frames = rest;
        }
    }

    /// Checks a node after its turn.
    pub(super) fn check_levels(&mut self, id: u32) -> Result<(), Failure> {
        let fail = |what: String| Err(Failure::new(CHECK, format!("feature level 1: {what}")));
        if let Some(what) = self.levels.violation.take() {
            return fail(what);
        }
        let (machine, is_level_1) = (&self.nodes[id as usize], self.is_level_1(id));
        let (node, me) = (machine.shard.node(), (id, machine.life));
        let is_raised = node.metadata().drafted_level() > FeatureLevel::BASE;
        if is_level_1 && is_raised {
            return fail(format!("node {id} has stored a higher level"));
        }
        let releases = &mut self.ledger.releases;
        releases.drafted = releases.drafted.max(node.metadata().drafted_level());
        if machine.listening {
            releases.note_level(id, node.metadata().feature_level(), self.now);
        }
        let met = self.nodes.iter().filter(|peer| peer.up && self.is_level_1(peer.id));
        let met = met.filter(|peer| {
            let began = node.peers().hello(NodeId(peer.id as i32)).map(|hello| hello.began);
            began == Some(peer.shard.node().peers().memory.own)
        });
        let met: Vec<_> = met.map(|peer| [me, (peer.id, peer.life)]).collect();
        let levels = &mut self.levels;
        levels.met.extend(met);
        levels.were_upgraded.extend((!is_level_1).then_some(id));
        if is_raised && levels.were_raised.is_empty() && self.scenario.cluster {
            let drafted = node.metadata().drafted_state().unwrap_or_default();
            let is_old = |node: &&NodeId| !levels.were_upgraded.contains(&(node.0 as u32));
            // A node may join after the raise, in the same turn.
            let committed = node.metadata().nodes();
            let is_known = |node: &&NodeId| committed.is_empty() || committed.contains_key(node);
            if let Some(old) = drafted.nodes().keys().filter(is_known).find(is_old) {
                return fail(format!("the level was raised before node {} was upgraded", old.0));
            }
        }
        levels.were_raised.extend(is_raised.then_some(id));
        if self.ledger.releases.is_raised && levels.were_raised.is_empty() {
            return fail("a raise was acknowledged, but no node has it".into());
        }
        if let Some(found) = node.storage().recovering()
            && levels.recovered.insert(me)
        {
            let may_have_it = !levels.were_raised.is_empty() && levels.were_upgraded.contains(&id);
            // Neither an image nor another cluster's directory was written at this level.
            let is_foreign = self.scenario.image.is_some() || self.old_disks.has_foreign;
            let is_excused = may_have_it || is_foreign;
            if !self.looks.entry(CHECK).or_default().excuses(is_excused)
                && let Err(what) = check_directory(found)
            {
                return fail(format!("the directory of node {id} has {what}"));
            }
        }
        Ok(())
    }
}

fn check_frame(frame: &[u8]) -> Result<(), String> {
    let kind = frame.strip_prefix(&EXTENSION).unwrap_or(frame)[0];
    let is_skipped = matches!(kind, LEVELS_FRAME | MEMBERSHIP_FRAME | STOP_FRAME);
    if !is_skipped && !matches!(kind, 0..=18 | 20..=22 | 30 | 40 | 50..=59) {
        return Err(format!("a frame of kind {kind}"));
    }
    match Frame::read(Bytes::copy_from_slice(frame)) {
        Ok(Frame::Log { log: LogId::METADATA, batches, .. }) => {
            batch::split(batches).unwrap_or_default().iter().try_for_each(check_records)
        }
        Ok(Frame::State { log: LogId::METADATA, at: 0, bytes, .. }) => check_snapshot(&bytes),
        Ok(Frame::Query(Query::Share(_))) => Err("a message about a share group".into()),
        _ => Ok(()),
    }
}

fn check_directory(found: &Recovered) -> Result<(), String> {
    for section in &found.sections {
        if !matches!((section.name, section.version), (section::METADATA, ..=1) | (2, ..=2)) {
            return Err(format!("version {} of section {}", section.version, section.name));
        }
    }
    let check_hard_state = |state: &[u8]| check_version("a hard state", state, 2);
    found.logs.iter().try_for_each(|log| check_hard_state(&log.hard_state))?;
    found.replay.iter().try_for_each(|replay| match (&replay.what, replay.log) {
        (Replayed::HardState(state), _) => check_hard_state(state),
        (Replayed::Batch { batch, .. }, LogId::METADATA) => check_records(batch),
        (Replayed::Restart { state, .. }, LogId::METADATA) => check_snapshot(state),
        _ => Ok(()),
    })
}

fn check_snapshot(bytes: &[u8]) -> Result<(), String> {
    check_version("a metadata snapshot", bytes, 1)
}

fn check_version(what: &str, bytes: &[u8], newest: u16) -> Result<(), String> {
    match bytes.first_chunk().map(|version| u16::from_be_bytes(*version)) {
        Some(version) if version > newest => Err(format!("{what} of version {version}")),
        _ => Ok(()),
    }
}

fn check_records(batch: &Batch) -> Result<(), String> {
    let records = batch.records(batch.bytes().len()).into_iter().flatten();
    for value in records.filter_map(|record| record.ok()?.value) {
        if !matches!(value[..], [0, 1..=12 | 20..=23 | 30 | 31, 0, 0, ..]) {
            return Err(format!("a metadata record that begins with {:?}", value.get(..4)));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_core::metadata::MetadataRecord;
    use sordini_wire::batch::BatchBuilder;
    use sordini_wire::codec::Codec;

    #[test]
    fn records_snapshots_and_frames_of_level_2_are_found() {
        let check = |record: MetadataRecord| {
            let mut builder = BatchBuilder::new(Codec::None);
            builder.push(0, None, Some(&record.encode()), &[]);
            check_records(&builder.build_batch()).is_ok()
        };
        assert!(check(MetadataRecord::ProducerIdBlock { next: 1 }));
        assert!(!check(MetadataRecord::FeatureLevelRaised { level: FeatureLevel::LATEST }));
        let snapshot = |version| {
            let (log, end, bytes) = (LogId::METADATA, Default::default(), Bytes::new());
            let head = Frame::State { log, end, at: 0, len: 2, bytes }.head(2);
            check_frame(&[&head[4..], &[0, version]].concat()).is_ok()
        };
        assert!(snapshot(1) && !snapshot(2));
        assert!(check_frame(&[&EXTENSION[..], &[90]].concat()).is_err());
    }
}
