//! The random streams of the swarm's draw. Each part has its own, so that the parts are
//! independent, and a change to one leaves the others' draws as they are.

use crate::chance::{Chance, Entity, Purpose};

/// A discriminant is the stream's number, so the compiler rejects two parts that share one. The
/// numbers are part of what a seed means. A new part takes the next `spare(n, Purpose::Scenario)`:
/// no run draws for that purpose.
#[derive(Clone, Copy, Debug)]
#[repr(u64)]
pub(super) enum Stream {
    /// The shape, the settings, and the common workloads and faults.
    Main = world(Purpose::Scenario),
    Features = world(Purpose::Features),
    Moments = world(Purpose::Moments),
    FileSystem = world(Purpose::FileSystem),
    Queues = world(Purpose::Queues),
    Recycling = world(Purpose::Recycling),
    Tiering = world(Purpose::Tiering),
    Replays = spare(0, Purpose::Tiering),
    Together = spare(0, Purpose::Features),
    Aims = spare(0, Purpose::Moments),
    Tool = spare(0, Purpose::Scenario),
    Workloads = spare(1, Purpose::Scenario),
    Incidents = spare(2, Purpose::Scenario),
    Timeouts = spare(3, Purpose::Scenario),
    Mirror = spare(4, Purpose::Scenario),
    Founders = spare(5, Purpose::Scenario),
    Scrubbing = spare(6, Purpose::Scenario),
    Checks = spare(7, Purpose::Scenario),
    Misleading = spare(10, Purpose::Scenario),
    Timers = spare(11, Purpose::Scenario),
    Disks = spare(12, Purpose::Scenario),
    Racks = spare(13, Purpose::Scenario),
    SteadyLoad = spare(14, Purpose::Scenario),
}

const fn world(purpose: Purpose) -> u64 {
    Chance::stream(Entity::World, purpose)
}

/// Faults are numbered from 0, so the highest numbers are free.
const fn spare(number: u32, purpose: Purpose) -> u64 {
    Chance::stream(Entity::Fault(u32::MAX - number), purpose)
}

impl Stream {
    pub fn of(self, seed: u64) -> Chance {
        Chance::new(seed, self as u64)
    }
}
