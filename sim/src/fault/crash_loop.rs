//! A crash storm at a supervisor's pace: each process lives long enough for its peers to see it.

use super::crash_storm::CrashStorm;
use super::{Fault, Row};
use crate::heap::MS;
use crate::scenario::{BadInput, Params};
use crate::world::scheduled_crashes::Lasts;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "crash_loop",
    about: "the process is killed soon after each start, and restarted after a delay",
    parameters: &[
        ("runs", "\"100ms..300ms\"", "uptime before each crash"),
        ("rest", "\"300ms..600ms\"", "downtime before each restart"),
    ],
    make,
    draw: super::no_parameters,
};

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    Ok(Arc::new(CrashStorm {
        lasts: Lasts::Time(params.time_range("runs")?.unwrap_or(100 * MS..300 * MS)),
        power_of_16: 0,
        rest: params.time_range("rest")?.unwrap_or(300 * MS..600 * MS),
    }))
}
