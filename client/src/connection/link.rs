//! The byte stream of a connection: a socket, or a connection of the thread's [`host`].

use crate::transport::Transport;
use crate::{Address, Security, host};
use anyhow::{Context, Result};
use bytes::{Buf, Bytes};
use std::io::{self, IoSlice, Read, Write};
use std::time::Duration;

pub(super) const NO_SOCKET: &str = "a simulated connection has no socket";

#[derive(Debug)]
pub(super) enum Link {
    Socket(Transport),
    Hosted(Box<Hosted>),
}

#[derive(Debug)]
pub(super) struct Hosted {
    id: u64,
    read_timeout: Duration,
    unread: Bytes,
    unsent: Vec<u8>,
}

impl Link {
    pub fn open(address: &Address, security: &Security, wait: Duration) -> Result<Link> {
        let Some(id) = host::with(|host| host.connect(address)) else {
            return Ok(Link::Socket(security.link(address.connect(wait)?, address)?));
        };
        let id = id.with_context(|| format!("cannot connect to {address}"))?;
        let (unread, unsent) = (Bytes::new(), Vec::new());
        Ok(Link::Hosted(Box::new(Hosted { id, read_timeout: wait, unread, unsent })))
    }

    pub fn set_read_timeout(&mut self, wait: Duration) -> io::Result<()> {
        match self {
            Link::Socket(link) => link.socket().set_read_timeout(Some(wait))?,
            Link::Hosted(link) => link.read_timeout = wait,
        }
        Ok(())
    }

    pub fn set_write_timeout(&self, wait: Duration) -> io::Result<()> {
        match self {
            Link::Socket(link) => link.socket().set_write_timeout(Some(wait)),
            Link::Hosted(_) => Ok(()),
        }
    }

    /// Whether nothing is known to have arrived, not even the end.
    pub fn is_quiet(&self) -> bool {
        let socket = match self {
            Link::Socket(link) => link.socket(),
            Link::Hosted(link) => return link.unread.is_empty(),
        };
        let peeked = socket.set_nonblocking(true).and_then(|()| socket.peek(&mut [0]));
        let is_empty = peeked.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
        socket.set_nonblocking(false).is_ok() && is_empty
    }

    /// Waits up to `wait` until data arrives or the connection closes.
    pub fn waits(&mut self, wait: Duration) -> io::Result<bool> {
        match self {
            Link::Socket(link) => link.waits(wait),
            Link::Hosted(link) => Ok(link.fill(wait)),
        }
    }
}

impl Hosted {
    /// False after a timeout.
    fn fill(&mut self, wait: Duration) -> bool {
        if self.unread.is_empty() {
            let Some(Some(bytes)) = host::with(|host| host.receive(self.id, wait)) else {
                return false;
            };
            self.unread = bytes;
        }
        true
    }
}

impl Drop for Hosted {
    fn drop(&mut self) {
        host::with(|host| host.close(self.id));
    }
}

impl Read for Link {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let link = match self {
            Link::Socket(link) => return link.read(buf),
            Link::Hosted(link) => &mut **link,
        };
        if !link.fill(link.read_timeout) {
            return Err(io::ErrorKind::TimedOut.into());
        }
        let count = buf.len().min(link.unread.len());
        link.unread.copy_to_slice(&mut buf[..count]);
        Ok(count)
    }
}

impl Write for Link {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(buf)])
    }

    fn write_vectored(&mut self, bufs: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            Link::Socket(link) => link.write_vectored(bufs),
            Link::Hosted(link) => link.unsent.write_vectored(bufs),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Link::Socket(link) => link.flush(),
            Link::Hosted(link) => {
                let frame = Bytes::from(std::mem::take(&mut link.unsent));
                host::with(|host| host.send(link.id, frame))
                    .ok_or_else(|| io::ErrorKind::NotConnected.into())
            }
        }
    }
}
