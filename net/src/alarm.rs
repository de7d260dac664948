//! How the loop and the network threads sleep, and what wakes them.

use crate::NetError;
use crate::system::{Instant, Signals, Sleep, sleep_until};
use crate::waker::LoopWaker;
use sordini_core::seam::Mono;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

/// Turns in a row before the runtime looks at the sockets again.
const TURNS_AWAKE_MAX: u32 = 8;
/// The same as a time. Under overload a turn can take a whole tick, and a node that misses its
/// peers' heartbeats for five of them gives up its leaderships.
const AWAKE_MAX: Duration = Duration::from_millis(10);
/// Ready sockets that one poll reports. With Tokio's 1,024, a peer would queue behind clients.
const POLL_EVENTS_MAX: usize = 16 << 10;

/// A second signal that comes sooner is the first again: `timeout` signals its child and then the
/// whole group.
const INSIST_MIN: Duration = Duration::from_secs(1);

/// The runtime of a thread that serves sockets.
pub(crate) fn runtime() -> Result<tokio::runtime::Runtime, NetError> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().max_io_events_per_tick(POLL_EVENTS_MAX).build().map_err(NetError::Runtime)
}

/// What ends a sleep: the waker, a signal, the deadline.
pub(crate) struct Alarm {
    waker: LoopWaker,
    signals: Signals,
    /// A signal has come that [`Alarm::note`] has not seen.
    heard: bool,
    /// When the first one came.
    first: Option<Mono>,
    /// Another one came long enough after it.
    insisted: bool,
    sleep: Pin<Box<Sleep>>,
    /// When `sleep` ends; none if it has. It is left alone when the deadline moves back.
    set: Option<Mono>,
    /// Turns since the runtime last looked at the sockets.
    awake: u32,
    /// When that was.
    polled_at: Instant,
}

impl Alarm {
    pub fn new(waker: LoopWaker, signals: bool) -> Result<Alarm, NetError> {
        Ok(Alarm {
            waker,
            signals: Signals::new(signals).map_err(NetError::Runtime)?,
            heard: false,
            first: None,
            insisted: false,
            sleep: Box::pin(sleep_until(Instant::now())),
            set: None,
            awake: 0,
            polled_at: Instant::now(),
        })
    }

    /// Whether the orderly end was asked for.
    pub fn rings(&self) -> bool {
        self.first.is_some() || self.waker.shutdown_asked()
    }

    /// Whether it was asked for twice: somebody does not want to wait.
    pub fn insists(&self) -> bool {
        self.insisted
    }

    /// Takes what was heard as having come now.
    pub fn note(&mut self, now: Mono) {
        if std::mem::take(&mut self.heard) {
            let first = *self.first.get_or_insert(now);
            self.insisted |= now >= first + INSIST_MIN;
        }
    }

    /// Sleeps.
    pub async fn wait(&mut self, now: Mono, deadline: Option<Mono>) {
        if let Some(at) = deadline
            && self.set.is_none_or(|set| at < set)
        {
            self.sleep.as_mut().reset(Instant::now() + (at - now));
            self.set = Some(at);
        }
        poll_fn(|cx| self.poll(cx)).await;
        if self.awake == 0 {
            self.polled_at = Instant::now();
        }
        // Other threads may ring so often that this one never sleeps.
        self.pace().await;
    }

    /// Counts a turn, and lets the runtime look at the sockets every few, or after a long one.
    pub async fn pace(&mut self) {
        self.awake += 1;
        if self.awake >= TURNS_AWAKE_MAX || self.polled_at.elapsed() >= AWAKE_MAX {
            self.breathe().await;
        }
    }

    /// Lets the runtime look at the sockets. A load that never lets us sleep must not keep signals
    /// out.
    pub async fn breathe(&mut self) {
        self.awake = 0;
        tokio::task::yield_now().await;
        self.polled_at = Instant::now();
        poll_fn(|cx| Poll::Ready(self.hear(cx))).await;
    }

    /// Says whether a signal has come, and remembers it for [`Alarm::note`].
    fn hear(&mut self, cx: &mut Context<'_>) -> bool {
        let came = self.signals.poll(cx);
        self.heard |= came;
        came
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let mut woken = self.waker.listen(cx.waker());
        woken |= self.hear(cx);
        if self.set.is_some() && self.sleep.as_mut().poll(cx).is_ready() {
            self.set = None;
            woken = true;
        }
        if woken {
            return Poll::Ready(());
        }
        self.awake = 0;
        Poll::Pending
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn sockets_are_polled_after_one_long_turn() {
        runtime().unwrap().block_on(async {
            let mut alarm = Alarm::new(LoopWaker::new(), false).unwrap();
            let (socket, mut peer) = std::os::unix::net::UnixStream::pair().unwrap();
            socket.set_nonblocking(true).unwrap();
            let socket = tokio::net::UnixStream::from_std(socket).unwrap();
            assert!(socket.try_read(&mut [0]).is_err(), "this clears any assumed readiness");
            std::io::Write::write_all(&mut peer, b"x").unwrap();
            assert!(socket.try_read(&mut [0]).is_err(), "only a poll finds it ready");
            std::thread::sleep(AWAKE_MAX);
            alarm.pace().await;
            assert_eq!(socket.try_read(&mut [0]).unwrap(), 1);
        });
    }
}
