//! TLS around a connection: ciphertext goes over the socket, and everybody else sees plain bytes.
//!
//! A connection at rest has no buffer. All of them share the memory in which records are read and
//! written, and a connection keeps only what is not whole yet: a part of a record that came, or
//! ciphertext that the socket has not taken.

mod records;
mod subject;

use crate::system::Stream;
use bytes::{Buf, BytesMut};
use records::{Outgoing, Progress, Session, Task};
use rustls::client::UnbufferedClientConnection;
use rustls::pki_types::ServerName;
use rustls::server::UnbufferedServerConnection;
use rustls::{ClientConfig, ServerConfig};
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The longest record of TLS, in bytes of plaintext.
const RECORD_BYTES: usize = 16 << 10;
/// Most plaintext that one write takes, in bytes.
const WRITE_BYTES_MAX: usize = 4 * RECORD_BYTES;
/// Memory in which records are read: the longest message of a handshake fits, and a record behind it.
const INCOMING_BYTES: usize = 96 << 10;
/// Least that is read from a socket in one go, in bytes.
const READ_BYTES_MIN: usize = 4 << 10;
/// Length of a record's header.
const HEADER_BYTES: usize = 5;
/// First byte of a client's greeting.
const GREETING: u8 = 0x16;

/// Cause and remedy for a certificate without extensions; follows the words that name it.
pub const VERSION_1_CERTIFICATE: &str = "is of X.509 version 1, and only version 3 is supported; \
    sign its request again with an extension: openssl x509 -req -in NAME.csr -CA CA.pem -CAkey \
    CA.key -extfile <(echo subjectAltName=DNS:HOST) -out NAME.crt";

/// How one side speaks TLS. This can be exchanged while it is used: connections that come later see
/// the new way.
#[derive(Debug)]
pub struct Tls<Config>(Arc<RwLock<Arc<Config>>>);

/// How a listener speaks TLS: a certificate, its key, and rules for clients.
pub type ServerTls = Tls<ServerConfig>;
/// How other nodes are spoken to.
pub type ClientTls = Tls<ClientConfig>;

impl<Config> Tls<Config> {
    /// In this way at first.
    pub fn new(config: Config) -> Tls<Config> {
        Tls(Arc::new(RwLock::new(Arc::new(config))))
    }

    /// In another way from now on.
    pub fn renew(&self, config: Config) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(config);
    }

    /// The way as it is now.
    pub fn now(&self) -> Arc<Config> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl<Config> Clone for Tls<Config> {
    fn clone(&self) -> Tls<Config> {
        Tls(self.0.clone())
    }
}

/// Memory that the connections of a thread share; one of them has it for the time of a call.
#[derive(Clone)]
pub(crate) struct Scratch(Arc<Mutex<Buffers>>);

struct Buffers {
    incoming: Box<[u8]>,
    outgoing: Outgoing,
    /// Short pieces that leave in one record.
    gathered: Vec<u8>,
}

impl Default for Scratch {
    fn default() -> Scratch {
        let incoming = vec![0; INCOMING_BYTES].into_boxed_slice();
        let outgoing = Outgoing::new();
        Scratch(Arc::new(Mutex::new(Buffers { incoming, outgoing, gathered: Vec::new() })))
    }
}

/// A connection that speaks TLS.
pub(crate) struct TlsStream {
    stream: Stream,
    session: Session,
    scratch: Scratch,
    /// Ciphertext that came and is not done with.
    partial: Vec<u8>,
    /// It has no whole record: more must come first.
    is_starved: bool,
    /// Plaintext that found no room with the reader.
    plain: BytesMut,
    /// Ciphertext that the socket has not taken.
    unsent: BytesMut,
    /// Something has come.
    is_met: bool,
    /// Nothing more will come.
    is_over: bool,
}

impl TlsStream {
    /// Begins a handshake with a client.
    pub fn accept(stream: Stream, tls: &ServerTls, scratch: Scratch) -> io::Result<TlsStream> {
        let session = UnbufferedServerConnection::new(tls.now()).map_err(io::Error::other)?;
        Ok(TlsStream::new(stream, Session::Server(session), scratch))
    }

    /// Begins a handshake with a host that was connected to.
    pub fn connect(
        stream: Stream,
        host: &str,
        tls: &ClientTls,
        scratch: Scratch,
    ) -> io::Result<TlsStream> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let session = UnbufferedClientConnection::new(tls.now(), name).map_err(io::Error::other)?;
        let mut begun = TlsStream::new(stream, Session::Client(session), scratch);
        // It speaks first.
        (begun.is_starved, begun.is_met) = (false, true);
        Ok(begun)
    }

    fn new(stream: Stream, session: Session, scratch: Scratch) -> TlsStream {
        TlsStream {
            stream,
            session,
            scratch,
            partial: Vec::new(),
            is_starved: true,
            plain: BytesMut::new(),
            unsent: BytesMut::new(),
            is_met: false,
            is_over: false,
        }
    }

    /// Goes on with the handshake; ready when it is over.
    pub fn poll_handshake(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.session.is_handshaking() {
            if let Poll::Ready(Err(error)) = self.poll_unsent(cx) {
                return Poll::Ready(Err(error));
            }
            ready!(self.poll_advance(cx, &mut ReadBuf::new(&mut [])))?;
            if self.is_over {
                return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Whom the certificate names that the client has shown, if it has. One that cannot be read
    /// names nobody, whom no rule and no right knows.
    pub fn subject(&self) -> Option<String> {
        let shown = self.session.peer_certificates()?.first()?;
        Some(subject::subject(shown).unwrap_or_default())
    }

    /// Whether something has come of the other side.
    pub fn is_met(&self) -> bool {
        self.is_met
    }

    /// Whether ciphertext waits for the socket.
    pub fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// About the memory of what has been read and not passed on.
    pub fn buffered_bytes(&self) -> usize {
        self.partial.capacity() + self.plain.capacity()
    }

    /// Whether the next read would begin with a long record. Only its header is read for that.
    pub fn awaits_long_record(&mut self, cx: &mut Context<'_>) -> bool {
        if !self.plain.is_empty() || !self.is_starved || self.partial.len() > READ_BYTES_MIN {
            return false;
        }
        if self.partial.len() < HEADER_BYTES {
            let mut header = [0; HEADER_BYTES];
            let mut came = ReadBuf::new(&mut header[self.partial.len()..]);
            // After an error, the next read finds the connection closed.
            _ = Pin::new(&mut self.stream).poll_read(cx, &mut came);
            self.partial.extend_from_slice(came.filled());
        }
        self.partial.shrink_to_fit();
        self.wanted(0) > RECORD_BYTES / 2
    }

    /// Whether a read would bring something.
    pub fn poll_read_ready(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.plain.is_empty() && self.is_starved && !self.is_over {
            true => self.stream.poll_read_ready(cx),
            false => Poll::Ready(Ok(())),
        }
    }

    /// Decrypts what is held, or what one read of the socket brings.
    fn poll_advance(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let scratch = self.scratch.clone();
        let mut buffers = scratch.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Buffers { incoming, outgoing, .. } = &mut *buffers;
        let held = self.partial.len();
        let mut filled = held;
        if self.is_starved {
            let until = incoming.len().min(held + self.wanted(buf.remaining()));
            let mut came = ReadBuf::new(&mut incoming[held..until]);
            ready!(Pin::new(&mut self.stream).poll_read(cx, &mut came))?;
            filled += came.filled().len();
            if filled == held {
                self.is_over = true;
                return Poll::Ready(Ok(()));
            }
        }
        incoming[..held].copy_from_slice(&self.partial);
        if !std::mem::replace(&mut self.is_met, true) && incoming[0] != GREETING {
            return Poll::Ready(Err(stranger(&incoming[..filled])));
        }
        let plain = &mut self.plain;
        let mut reader = |bytes: &[u8]| {
            let (now, later) = bytes.split_at(bytes.len().min(buf.remaining()));
            buf.put_slice(now);
            plain.extend_from_slice(later);
            buf.remaining() > 0
        };
        let came = &mut incoming[..filled];
        let result = self.session.advance(came, Task::Read, outgoing, &mut reader);
        let sent = self.send(cx, outgoing.take());
        let Progress { used, is_full, is_over } = result?;
        sent?;
        self.partial.clear();
        match used == filled {
            true => self.partial = Vec::new(),
            false => self.partial.extend_from_slice(&incoming[used..filled]),
        }
        (self.is_starved, self.is_over) = (!is_full, is_over);
        Poll::Ready(Ok(()))
    }

    /// How many bytes to read for a reader with so much room: what is decrypted beyond it must be kept.
    fn wanted(&self, room: usize) -> usize {
        let missing = match self.partial.first_chunk() {
            Some([_, _, _, high, low]) => {
                let record = 5 + usize::from(u16::from_be_bytes([*high, *low]));
                record.saturating_sub(self.partial.len())
            }
            None => 0,
        };
        // Each record has some bytes of its own.
        (room + room / 512).max(missing).max(READ_BYTES_MIN)
    }

    /// Encrypts plaintext, or says farewell.
    fn encrypt(
        &mut self,
        cx: &mut Context<'_>,
        task: Task<'_>,
        outgoing: &mut Outgoing,
    ) -> io::Result<()> {
        let plain = &mut self.plain;
        let mut reader = |bytes: &[u8]| {
            plain.extend_from_slice(bytes);
            true
        };
        let held = &mut self.partial;
        let progress = self.session.advance(held, task, outgoing, &mut reader)?;
        self.partial.drain(..progress.used);
        self.is_starved = true;
        self.is_over |= progress.is_over;
        self.send(cx, outgoing.take())
    }

    /// Gives ciphertext to the socket, and keeps what it does not take.
    fn send(&mut self, cx: &mut Context<'_>, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() && self.unsent.is_empty() {
            match Pin::new(&mut self.stream).poll_write(cx, bytes) {
                Poll::Ready(Ok(0)) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(written) => bytes = &bytes[written?..],
                Poll::Pending => break,
            }
        }
        self.unsent.extend_from_slice(bytes);
        Ok(())
    }

    /// Ready when the socket has taken everything.
    fn poll_unsent(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.unsent.is_empty() {
            let written = ready!(Pin::new(&mut self.stream).poll_write(cx, &self.unsent))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.unsent.advance(written);
        }
        self.unsent = BytesMut::new();
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for TlsStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        loop {
            let now = self.plain.len().min(buf.remaining());
            buf.put_slice(&self.plain[..now]);
            self.plain.advance(now);
            if self.plain.is_empty() {
                self.plain = BytesMut::new();
            }
            if buf.remaining() == 0 || self.is_over {
                return Poll::Ready(Ok(()));
            }
            match self.poll_advance(cx, buf) {
                Poll::Ready(Ok(())) => {}
                // What came before an error is worth as much as ever; the next read has the error.
                _ if buf.filled().len() > before => return Poll::Ready(Ok(())),
                other => return other,
            }
        }
    }
}

impl AsyncWrite for TlsStream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_unsent(cx))?;
        let scratch = self.scratch.clone();
        let mut buffers = scratch.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Buffers { outgoing, gathered, .. } = &mut *buffers;
        let first = slices.iter().find(|slice| !slice.is_empty());
        let bytes = match first {
            Some(first) if first.len() >= RECORD_BYTES => {
                &first[..first.len().min(WRITE_BYTES_MAX)]
            }
            _ => {
                gathered.clear();
                for slice in slices {
                    let room = RECORD_BYTES - gathered.len();
                    gathered.extend_from_slice(&slice[..slice.len().min(room)]);
                }
                &gathered[..]
            }
        };
        self.encrypt(cx, Task::Write(bytes), outgoing)?;
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_unsent(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let scratch = self.scratch.clone();
        let mut buffers = scratch.0.lock().unwrap_or_else(PoisonError::into_inner);
        self.encrypt(cx, Task::Bid, &mut buffers.outgoing)?;
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

/// Who speaks, if it is not TLS.
fn stranger(bytes: &[u8]) -> io::Error {
    let why = match bytes {
        [b'G' | b'H' | b'P' | b'D' | b'O' | b'C', b'A'..=b'Z', ..] => {
            "received HTTP on a Kafka listener"
        }
        _ => {
            "received plaintext on a TLS listener: set security.protocol=SSL or SASL_SSL in the \
             client"
        }
    };
    io::Error::new(io::ErrorKind::InvalidData, why)
}
