//! A second restore of the same source, with `--offset`. The first one's result is its reference.

use super::audit::Logs;
use super::{Trial, failure};
use crate::failure::Failure;
use crate::scenario::Tool;
use sordini_backup::import::Target;
use sordini_backup::restore::{Access, Plan, Point};
use sordini_core::metadata::is_internal;

const REWOUND: &str = "/rewound";

impl Trial<'_> {
    /// Each partition keeps the records below its offset, and their transactions' outcomes.
    pub(super) fn check_rewind(&self, whole: &Logs) -> Result<(), Failure> {
        // After a take-over, the store is no longer the one that the first restore found.
        let is_repeatable = self.tool != Tool::Import && self.access == Access::ReadOnly;
        let Some(dirs) = self.intact.as_ref().filter(|_| is_repeatable) else { return Ok(()) };
        let logs = || whole.iter().filter(|(_, log)| !is_internal(&log.name));
        let mut point = Point::default();
        for ((_, index), log) in logs().filter(|(_, log)| !log.local_batches.is_empty()) {
            // The first batches may continue a transaction from before the local log.
            let most = [1, 8, usize::MAX][self.machine.below(3) as usize];
            let batch = self.machine.below(log.local_batches.len().min(most) as u64);
            let place = (log.name.clone(), *index as u32);
            point.offsets.insert(place, log.local_batches[batch as usize]);
        }
        if point.offsets.is_empty() {
            return Ok(());
        }
        let target = Target { data: REWOUND.into(), ..super::target() };
        let plan = || Plan::from_dirs(&self.machine, dirs, &point, &target, self.access);
        if let Some((error, _)) =
            self.attempt(false, &|| plan()?.execute(&self.machine).map(drop))?
        {
            return Err(failure(format!("a restore to {:?} failed: {error:#}", point.offsets)));
        }
        let rewound = self.serve_and(REWOUND, |restored| self.check_store(restored))?;
        for (key @ (_, index), log) in logs() {
            let end = point.offsets.get(&(log.name.clone(), *index as u32));
            let end = end.copied().unwrap_or(u64::MAX);
            let copy = rewound.get(key).ok_or_else(|| "it is missing".to_owned());
            copy.and_then(|copy| copy.is_prefix_of(log, end)).map_err(|what| {
                failure(format!("{}-{index}, restored up to offset {end}: {what}", log.name))
            })?;
        }
        Ok(())
    }
}
