//! Assertions that compare an index or a cache with everything that it summarizes.
//!
//! Their cost grows with the broker's state, which is what the index is there to avoid. They run
//! wherever `debug_assert!` does, unless the process has turned them off. The switch is a static
//! because it stands for another build of the program: it can change nothing but a panic.

use std::sync::atomic::{AtomicBool, Ordering};

static IS_ENABLED: AtomicBool = AtomicBool::new(true);

/// Turns cross-checks off for this process, as a server does that was built with assertions.
pub fn disable() {
    IS_ENABLED.store(false, Ordering::Relaxed);
}

/// Whether cross-checks run. They never do in a build without debug assertions.
#[inline]
pub fn is_enabled() -> bool {
    cfg!(debug_assertions) && IS_ENABLED.load(Ordering::Relaxed)
}

/// Like `debug_assert!`, for a condition that scans a whole collection.
#[macro_export]
macro_rules! cross_check {
    ($($argument:tt)+) => {
        if $crate::cross_check::is_enabled() {
            assert!($($argument)+);
        }
    };
}

#[cfg(all(test, debug_assertions))]
mod tests {
    #[test]
    #[should_panic(expected = "stale index")]
    fn they_run_unless_they_were_disabled() {
        cross_check!(std::hint::black_box(false), "stale index");
    }
}
