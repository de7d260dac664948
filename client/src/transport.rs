//! A blocking socket, with or without TLS.

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::io::{self, BufRead, IoSlice, Read, Write};
use std::net::TcpStream;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A blocking socket, with or without TLS.
#[derive(Debug)]
pub enum Transport {
    /// Plaintext.
    Plain(TcpStream),
    /// TLS.
    Tls(Box<StreamOwned<ClientConnection, TcpStream>>),
}

impl From<TcpStream> for Transport {
    fn from(stream: TcpStream) -> Transport {
        Transport::Plain(stream)
    }
}

impl Transport {
    /// Starts a TLS session with `host`, which the certificate must name.
    pub fn encrypted(
        stream: TcpStream,
        tls: Arc<ClientConfig>,
        host: &str,
    ) -> io::Result<Transport> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let session = ClientConnection::new(tls, name).map_err(io::Error::other)?;
        Ok(Transport::Tls(Box::new(StreamOwned::new(session, stream))))
    }

    /// The underlying socket.
    pub fn socket(&self) -> &TcpStream {
        match self {
            Transport::Plain(stream) => stream,
            Transport::Tls(link) => &link.sock,
        }
    }

    /// Whether encrypted bytes are still buffered.
    pub fn has_unsent(&self) -> bool {
        matches!(self, Transport::Tls(link) if link.conn.wants_write())
    }

    /// Whether a short read means that no more data is available.
    pub fn reads_all(&self) -> bool {
        matches!(self, Transport::Plain(_))
    }

    /// Waits up to `wait` until data arrives or the connection closes.
    pub fn waits(&mut self, wait: Duration) -> io::Result<bool> {
        let until = Instant::now() + wait;
        loop {
            if let Transport::Tls(link) = self {
                match link.conn.reader().fill_buf() {
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    _ => return Ok(true),
                }
            }
            let left = until.saturating_duration_since(Instant::now());
            self.socket().set_read_timeout(Some(left.max(Duration::from_millis(1))))?;
            match self.socket().peek(&mut [0]).map_err(|error| (error.kind(), error)) {
                Ok(_) => {}
                Err((io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut, _)) => return Ok(false),
                Err((io::ErrorKind::Interrupted, _)) => return Ok(false),
                Err((_, error)) => return Err(error),
            }
            let Transport::Tls(link) = self else { return Ok(true) };
            if link.conn.read_tls(&mut link.sock)? == 0 {
                return Ok(true);
            }
            link.conn.process_new_packets().map_err(io::Error::other)?;
        }
    }
}

impl Read for Transport {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        match self {
            Transport::Plain(stream) => stream.read(buf),
            Transport::Tls(link) => link.read(buf),
        }
    }
}

impl Write for Transport {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        match self {
            Transport::Plain(stream) => stream.write(buf),
            Transport::Tls(link) => link.write(buf),
        }
    }

    fn write_vectored(&mut self, bufs: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            Transport::Plain(stream) => stream.write_vectored(bufs),
            Transport::Tls(link) => link.write_vectored(bufs),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Transport::Plain(stream) => stream.flush(),
            Transport::Tls(link) => link.flush(),
        }
    }
}

impl AsFd for Transport {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket().as_fd()
    }
}
