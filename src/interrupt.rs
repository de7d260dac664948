//! The first Ctrl-C or SIGTERM ends a long command in order: what is under way comes to its end,
//! and nothing is left behind. The second ends it at once.

pub use sordini_admin::interrupt::came;
use std::process::exit;
use std::sync::Once;
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// What a shell takes for an end by these signals.
const BY_SIGINT: u8 = 130;
const BY_SIGTERM: u8 = 143;

/// From now on the first signal is answered with `notice` and heeded by whoever asks [`came`].
/// Where signals cannot be had, they do what they always do.
pub fn heed(notice: &'static str) {
    static WATCH: Once = Once::new();
    WATCH.call_once(|| {
        let Ok(runtime) = Builder::new_current_thread().enable_all().build() else { return };
        let signals = {
            let _within = runtime.enter();
            signal(SignalKind::interrupt()).and_then(|a| Ok((a, signal(SignalKind::terminate())?)))
        };
        if let Ok((interrupt, terminate)) = signals {
            std::thread::spawn(move || watch(&runtime, interrupt, terminate, notice));
        }
    });
}

fn watch(runtime: &Runtime, mut interrupt: Signal, mut terminate: Signal, notice: &str) {
    let mut next = || {
        runtime.block_on(async {
            tokio::select! {
                _ = interrupt.recv() => BY_SIGINT,
                _ = terminate.recv() => BY_SIGTERM,
            }
        })
    };
    sordini_admin::interrupt::record(next());
    eprintln!("{notice}");
    exit(next().into());
}
