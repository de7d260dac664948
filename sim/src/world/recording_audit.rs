//! `recordings_replay`: what `sordini serve --record` writes of a process replays to the same
//! effects, and has none of its clients' secrets.
//!
//! The events of one process are kept. Afterwards a second copy of that process gets them through
//! the real recorder, and a third one replays the recording.

use super::World;
use crate::check::RECORDINGS;
use crate::failure::Failure;
use sordini_core::seam::{Event, Machine, Mono, Now, Outbox};
use sordini_core::shard::Shard;
use sordini_core::trace::BadTrace;
use sordini_core::trace::recording::{MachineSetup, Next, Reader, Recorder, RecordingSink, hash};

/// A process with fewer turns is forgotten when the next one starts.
const TURNS_MIN: usize = 500;
const TURNS_MAX: usize = 2500;
/// Parts of the workloads' PLAIN, OAUTHBEARER and SCRAM messages.
const SECRETS: &[&str] = &["\0bob\0secret", "auth=Bearer ", "c=biws,r="];

/// The beginning of a process.
#[derive(Clone, Debug, Default)]
pub(super) struct Tape {
    /// Its state before its first event.
    initial: Option<Box<Shard>>,
    /// The time and events of each turn, and the hash of its effects.
    turns: Vec<(Now, Vec<Event>, u32)>,
    events: Vec<Event>,
    is_complete: bool,
}

impl Tape {
    pub fn on_boot(&mut self, shard: &Shard) {
        match self.turns.len() < TURNS_MIN {
            true => *self = Tape { initial: Some(Box::new(shard.clone())), ..Tape::default() },
            false => self.is_complete = true,
        }
    }
}

/// A shard, and the tape of its node if that has one.
pub(super) struct Taped<'a>(pub &'a mut Shard, pub Option<&'a mut Tape>);

impl Machine for Taped<'_> {
    fn step(&mut self, now: Now, event: Event, out: &mut Outbox) {
        if let Some(tape) = self.1.as_mut().filter(|tape| !tape.is_complete) {
            tape.events.push(event.clone());
        }
        self.0.step(now, event, out);
    }

    fn flush(&mut self, now: Now, out: &mut Outbox) {
        self.0.flush(now, out);
        if let Some(tape) = self.1.as_mut().filter(|tape| !tape.is_complete) {
            tape.turns.push((now, std::mem::take(&mut tape.events), hash(out)));
            tape.is_complete = tape.turns.len() == TURNS_MAX;
        }
    }

    fn deadline(&self) -> Option<Mono> {
        self.0.deadline()
    }
}

struct File<'a>(&'a mut Vec<u8>);

impl RecordingSink for File<'_> {
    fn write(&mut self, records: &[u8]) -> bool {
        self.0.extend_from_slice(records);
        true
    }
}

impl World {
    pub(crate) fn audit_recordings(&mut self) -> Result<(), Failure> {
        for node in &mut self.nodes {
            let Some(Tape { initial: Some(shard), turns, .. }) = node.tape.take() else { continue };
            let enough = turns.len().min(TURNS_MIN);
            let (recording, count) = record(&shard, turns);
            if count >= enough {
                self.looks.entry(RECORDINGS).or_default().judge();
            }
            let has = |secret: &&&str| {
                let secret = secret.as_bytes();
                recording.windows(secret.len()).any(|part| part[0] == secret[0] && part == secret)
            };
            let result = match SECRETS.iter().find(has) {
                Some(secret) => Err(BadTrace(format!("it contains {secret:?}"))),
                None => replay(*shard, &recording, count),
            };
            let failed =
                |why| Failure::new(RECORDINGS, format!("node {}'s recording: {why}", node.id));
            result.map_err(|BadTrace(why)| failed(why))?;
        }
        Ok(())
    }
}

/// The recording, and the number of its turns.
fn record(shard: &Shard, turns: Vec<(Now, Vec<Event>, u32)>) -> (Vec<u8>, usize) {
    let (node, config) = (shard.node(), shard.node().config());
    let setup = MachineSetup {
        program: "simulated".into(),
        seed: [0; 32],
        given: config.without_secrets(),
        members: config.members.clone(),
        roster: config.roster.clone(),
        addresses: config.addresses.clone(),
        joins: config.joins,
        cluster_id: config.cluster_id.clone(),
        disk_bytes: config.disk_bytes,
        derived_defaults: config.derived_defaults.clone(),
        limits: node.limits().clone(),
        storage: Default::default(),
    };
    let (mut recording, mut count) = (Vec::new(), 0);
    let mut recorder = Recorder::new(shard.clone(), &setup, File(&mut recording), u64::MAX);
    for (now, events, effects) in turns {
        let mut out = Outbox::default();
        events.into_iter().for_each(|event| recorder.step(now, event, &mut out));
        recorder.flush(now, &mut out);
        count += 1;
        // The recorder holds back part of a secret frame. Later events may then not fit this copy.
        if hash(&out) != effects {
            break;
        }
    }
    drop(recorder);
    (recording, count)
}

fn replay(mut shard: Shard, recording: &[u8], count: usize) -> Result<(), BadTrace> {
    let (setup, mut reader) = Reader::begin(recording)?;
    // Its configuration must be valid without the secrets. The simulator sets more than it holds.
    setup.shard()?;
    for number in 0..count {
        let Next::Turn(turn) = reader.next_turn()? else {
            return Err(BadTrace(format!("it ends after {number} of {count} turns")));
        };
        let mut out = Outbox::default();
        shard.foretell(turn.outcomes);
        turn.events.into_iter().for_each(|event| shard.step(turn.now, event, &mut out));
        shard.flush(turn.now, &mut out);
        if hash(&out) != turn.hash {
            return Err(BadTrace(format!("turn {number} has other effects")));
        }
    }
    Ok(())
}
