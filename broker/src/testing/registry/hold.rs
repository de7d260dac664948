//! Work that runs beside the event loop while a connection waits for it.

use std::io;
use std::sync::{Arc, Weak};

/// Holds a connection until some work has ended. By default, it is already released.
#[derive(Clone, Default)]
pub struct Hold(Weak<()>);

/// Releases its [`Hold`] when it is dropped.
#[derive(Default)]
pub(super) struct Work(Arc<()>);

impl Hold {
    pub fn is_released(&self) -> bool {
        self.0.strong_count() == 0
    }
}

impl Work {
    pub fn hold(&self) -> Hold {
        Hold(Arc::downgrade(&self.0))
    }

    /// Runs `task` on a thread of its own. The hold is released when it returns or panics.
    pub fn spawn(self, task: impl FnOnce() + Send + 'static) -> io::Result<Hold> {
        let hold = self.hold();
        std::thread::Builder::new().name("fault".into()).spawn(move || {
            let _running = self;
            task();
        })?;
        Ok(hold)
    }
}
