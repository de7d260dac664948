//! Work that runs beside the event loop while a connection waits for it.

use std::io;
use std::sync::{Arc, Weak};

/// Holds a connection until some work has ended.
pub struct Hold(Weak<()>);

impl Hold {
    /// A hold that is already released.
    pub(super) fn released() -> Hold {
        Hold(Weak::new())
    }

    /// Runs `work` on a thread of its own. The hold is released when it returns or panics.
    pub(super) fn during(work: impl FnOnce() + Send + 'static) -> io::Result<Hold> {
        let running = Arc::new(());
        let hold = Hold(Arc::downgrade(&running));
        std::thread::Builder::new().name("fault".into()).spawn(move || {
            let _running = running;
            work();
        })?;
        Ok(hold)
    }

    pub fn is_released(&self) -> bool {
        self.0.strong_count() == 0
    }
}
