//! The calls that differ between Linux and other systems. `--cfg sordini_portable` selects the
//! latter on Linux, where they can be tested.

use std::os::fd::BorrowedFd;

pub use variant::*;

/// A socket, and whether its owner waits for room to write. It always waits for input.
pub type Interest<'a> = (BorrowedFd<'a>, bool);

/// What a socket is ready for.
pub struct Ready {
    /// Its position among the sockets.
    pub index: usize,
    /// A read would return data, the end, or an error.
    pub can_read: bool,
    /// There is room to write.
    pub can_write: bool,
}

#[cfg(all(target_os = "linux", not(sordini_portable)))]
mod variant {
    use super::{Interest, Ready};
    use rustix::event::epoll::{self, EventData, EventFlags};
    use rustix::event::{PollFd, PollFlags, Timespec, poll};
    use rustix::fs::OFlags;
    use rustix::io::{Errno, Result};
    use std::fs::File;
    use std::io;
    use std::net::TcpStream;
    use std::os::fd::{BorrowedFd, OwnedFd};
    use std::time::Duration;

    /// Whether the CPU time of another process can be read.
    pub const SEES_PROCESSES: bool = true;
    /// The flag that bypasses the page cache.
    pub const DIRECT: OFlags = OFlags::DIRECT;
    /// What [`FileSender`] calls.
    pub const SEND_CALL: &str = "sendfile";

    /// Waits for many sockets, with epoll.
    pub struct Poller(OwnedFd);

    impl Poller {
        /// Starts to watch these sockets for input.
        pub fn new<'a>(sockets: impl Iterator<Item = BorrowedFd<'a>>) -> Result<Poller> {
            let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
            for (socket, index) in sockets.zip(0..) {
                epoll::add(&epoll, socket, EventData::new_u64(index), EventFlags::IN)?;
            }
            Ok(Poller(epoll))
        }

        /// Must be called when the interest of a socket changes.
        pub fn change(&self, index: usize, (socket, wants_room): Interest<'_>) -> Result<()> {
            let out = if wants_room { EventFlags::OUT } else { EventFlags::empty() };
            epoll::modify(&self.0, socket, EventData::new_u64(index as u64), EventFlags::IN | out)
        }

        /// Waits for less than a second, and adds the sockets that are ready.
        pub fn wait<'a>(
            &self,
            _sockets: impl Iterator<Item = Interest<'a>>,
            timeout: Duration,
            ready: &mut Vec<Ready>,
        ) -> Result<()> {
            // epoll's own timeout counts in milliseconds, poll's in nanoseconds.
            let timeout = Timespec { tv_sec: 0, tv_nsec: timeout.subsec_nanos().into() };
            match poll(&mut [PollFd::new(&self.0, PollFlags::IN)], Some(&timeout)) {
                Ok(_) | Err(Errno::INTR) => {}
                Err(error) => return Err(error),
            }
            let mut events = [const { std::mem::MaybeUninit::uninit() }; 128];
            let (events, _) = epoll::wait(&self.0, &mut events, Some(&Timespec::default()))?;
            ready.extend(events.iter().map(|&epoll::Event { flags, data, .. }| Ready {
                index: data.u64() as usize,
                can_read: flags.intersects(EventFlags::IN | EventFlags::HUP),
                can_write: flags.contains(EventFlags::OUT),
            }));
            Ok(())
        }
    }

    /// Copies from the page cache to a socket.
    pub struct FileSender(usize);

    impl FileSender {
        /// One that sends up to so many bytes at a time.
        pub fn new(bytes: usize) -> FileSender {
            FileSender(bytes)
        }

        /// Returns how many bytes were sent, which is 0 at the end of the file.
        pub fn send(&mut self, socket: &TcpStream, file: &File, mut at: u64) -> io::Result<usize> {
            Ok(rustix::fs::sendfile(socket, file, Some(&mut at), self.0)?)
        }
    }
}

#[cfg(any(not(target_os = "linux"), sordini_portable))]
mod variant {
    use super::{Interest, Ready};
    use rustix::event::{PollFd, PollFlags, Timespec, poll};
    use rustix::fs::OFlags;
    use rustix::io::{Errno, Result};
    use std::fs::File;
    use std::io::{self, Write};
    use std::net::TcpStream;
    use std::os::fd::BorrowedFd;
    use std::os::unix::fs::FileExt;
    use std::time::Duration;

    /// Whether the CPU time of another process can be read.
    pub const SEES_PROCESSES: bool = false;
    /// No flag bypasses the page cache.
    pub const DIRECT: OFlags = OFlags::empty();
    /// What [`FileSender`] calls.
    pub const SEND_CALL: &str = "read and write";

    /// Waits for many sockets, with `poll`.
    pub struct Poller;

    impl Poller {
        /// The sockets are passed to each wait instead.
        pub fn new<'a>(_sockets: impl Iterator<Item = BorrowedFd<'a>>) -> Result<Poller> {
            Ok(Poller)
        }

        /// The interests are passed to each wait instead.
        pub fn change(&self, _index: usize, _interest: Interest<'_>) -> Result<()> {
            Ok(())
        }

        /// Waits for less than a second, and adds the sockets that are ready.
        pub fn wait<'a>(
            &self,
            sockets: impl Iterator<Item = Interest<'a>>,
            timeout: Duration,
            ready: &mut Vec<Ready>,
        ) -> Result<()> {
            let mut all = Vec::from_iter(sockets.map(|(socket, wants_room)| {
                let out = if wants_room { PollFlags::OUT } else { PollFlags::empty() };
                PollFd::from_borrowed_fd(socket, PollFlags::IN | out)
            }));
            // macOS would round up to a millisecond, and an open loop would count that as latency.
            let nanos = timeout.subsec_millis() * 1_000_000;
            match poll(&mut all, Some(&Timespec { tv_sec: 0, tv_nsec: nanos.into() })) {
                Ok(_) | Err(Errno::INTR) => {}
                Err(error) => return Err(error),
            }
            let events = all.iter().map(PollFd::revents).enumerate();
            ready.extend(events.filter(|(_, flags)| !flags.is_empty()).map(|(index, flags)| {
                let can_read = flags.intersects(PollFlags::IN | PollFlags::HUP | PollFlags::ERR);
                Ready { index, can_read, can_write: flags.contains(PollFlags::OUT) }
            }));
            Ok(())
        }
    }

    /// Copies from the page cache to a socket.
    pub struct FileSender(Vec<u8>);

    impl FileSender {
        /// One that sends up to so many bytes at a time.
        pub fn new(bytes: usize) -> FileSender {
            FileSender(vec![0; bytes])
        }

        /// Returns how many bytes were sent, which is 0 at the end of the file.
        pub fn send(&mut self, mut socket: &TcpStream, file: &File, at: u64) -> io::Result<usize> {
            let read = file.read_at(&mut self.0, at)?;
            socket.write_all(&self.0[..read]).map(|()| read)
        }
    }
}
