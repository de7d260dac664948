//! A cloud volume's limits on operations and bytes, which all lanes of a disk share.

const SECOND: u64 = 1_000_000_000;

/// What a volume does in a second. 0 means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Quota {
    /// Operations of any kind.
    pub operations: u64,
    /// Bytes read and written.
    pub bytes: u64,
}

impl Quota {
    fn operation_ns(&self) -> u64 {
        SECOND.checked_div(self.operations).unwrap_or(0)
    }
}

/// A volume's queue, which is served in the order of arrival. Times are in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Volume {
    busy_until: u64,
}

impl Volume {
    /// Queues an operation, and returns how long it waits for earlier ones.
    pub fn admit(&mut self, quota: Quota, now: u64) -> u64 {
        let begins = self.busy_until.max(now);
        self.busy_until = begins + quota.operation_ns();
        begins - now
    }

    /// An operation has moved `bytes`. Later ones pay for that, since a read's size is only known
    /// at its end.
    pub fn charge(&mut self, quota: Quota, now: u64, bytes: u64) {
        let ns = bytes.saturating_mul(SECOND).checked_div(quota.bytes).unwrap_or(0);
        self.busy_until = self.busy_until.max(now) + ns.saturating_sub(quota.operation_ns());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tighter_limit_decides() {
        let wait_after_ten = |quota, bytes| {
            let mut volume = Volume::default();
            for _ in 0..10 {
                volume.admit(quota, 0);
                volume.charge(quota, 0, bytes);
            }
            volume.admit(quota, 0)
        };
        let quota = Quota { operations: 10, bytes: 1000 };
        assert_eq!(wait_after_ten(quota, 1), SECOND);
        assert_eq!(wait_after_ten(quota, 500), 5 * SECOND);
        assert_eq!(wait_after_ten(Quota::default(), 500), 0);
    }
}
