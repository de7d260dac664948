//! The cryptography of one connection, without its socket: what came in, what leaves.
//!
//! rustls works in memory that is lent to it, so a connection at rest needs none. It is asked again
//! and again what to do next, until it needs more bytes of the other side.

use rustls::client::{ClientConnectionData, UnbufferedClientConnection};
use rustls::server::{ServerConnectionData, UnbufferedServerConnection};
use rustls::unbuffered::{ConnectionState, EncodeError, EncryptError, UnbufferedStatus};
use rustls::{CommonState, Error};
use std::fmt::Display;
use std::io;
use std::ops::Deref;

/// Room for the longest flight of a handshake, or for what one write takes.
const OUTGOING_BYTES: usize = 96 << 10;

/// Records on their way out.
pub(super) struct Outgoing {
    room: Box<[u8]>,
    len: usize,
}

/// What the session is to do as soon as it can.
pub(super) enum Task<'a> {
    /// Only to look at what came.
    Read,
    /// To encrypt this.
    Write(&'a [u8]),
    /// To say that nothing more will come.
    Bid,
}

/// How far a session came.
pub(super) struct Progress {
    /// Bytes of what came that are done with.
    pub used: usize,
    /// The reader wants no more; what is left may have whole records.
    pub is_full: bool,
    /// The other side will send nothing more.
    pub is_over: bool,
}

impl Outgoing {
    pub fn new() -> Outgoing {
        Outgoing { room: vec![0; OUTGOING_BYTES].into_boxed_slice(), len: 0 }
    }

    /// What has gathered since the last call.
    pub fn take(&mut self) -> &[u8] {
        &self.room[..std::mem::take(&mut self.len)]
    }

    fn put<E: Display>(
        &mut self,
        write: impl FnOnce(&mut [u8]) -> Result<usize, E>,
    ) -> io::Result<()> {
        let written = write(&mut self.room[self.len..]);
        self.len += written.map_err(|error| io::Error::other(error.to_string()))?;
        Ok(())
    }
}

/// One side of a connection.
pub(super) enum Session {
    /// Whoever was connected to.
    Server(UnbufferedServerConnection),
    /// Whoever connects, and speaks first.
    Client(UnbufferedClientConnection),
}

impl Deref for Session {
    type Target = CommonState;
    fn deref(&self) -> &CommonState {
        match self {
            Session::Server(session) => session,
            Session::Client(session) => session,
        }
    }
}

impl Session {
    /// See [`advance`].
    pub fn advance(
        &mut self,
        incoming: &mut [u8],
        task: Task<'_>,
        outgoing: &mut Outgoing,
        reader: &mut dyn FnMut(&[u8]) -> bool,
    ) -> io::Result<Progress> {
        match self {
            Session::Server(session) => advance(session, incoming, task, outgoing, reader),
            Session::Client(session) => advance(session, incoming, task, outgoing, reader),
        }
    }
}

/// What rustls does the same for both sides, with types of their own.
trait Process<Side> {
    fn process<'c, 'i>(&'c mut self, incoming: &'i mut [u8]) -> UnbufferedStatus<'c, 'i, Side>;
}

impl Process<ServerConnectionData> for UnbufferedServerConnection {
    fn process<'c, 'i>(
        &'c mut self,
        incoming: &'i mut [u8],
    ) -> UnbufferedStatus<'c, 'i, ServerConnectionData> {
        self.process_tls_records(incoming)
    }
}

impl Process<ClientConnectionData> for UnbufferedClientConnection {
    fn process<'c, 'i>(
        &'c mut self,
        incoming: &'i mut [u8],
    ) -> UnbufferedStatus<'c, 'i, ClientConnectionData> {
        self.process_tls_records(incoming)
    }
}

/// Goes on with a session until it needs bytes that are not in `incoming`, or `reader` has taken
/// enough: it is given plaintext, and says whether it wants more.
///
/// # Errors
/// If the other side does not keep to TLS, or does not want to. It is told so in `outgoing`.
fn advance<Side>(
    session: &mut impl Process<Side>,
    incoming: &mut [u8],
    task: Task<'_>,
    outgoing: &mut Outgoing,
    reader: &mut dyn FnMut(&[u8]) -> bool,
) -> io::Result<Progress> {
    let mut progress = Progress { used: 0, is_full: false, is_over: false };
    loop {
        let UnbufferedStatus { mut discard, state, .. } =
            session.process(&mut incoming[progress.used..]);
        let mut is_done = false;
        match state {
            Ok(ConnectionState::ReadTraffic(mut traffic)) => {
                while let Some(record) = traffic.next_record() {
                    let record = record.map_err(broken)?;
                    discard += record.discard;
                    progress.is_full = !reader(record.payload);
                }
                is_done = progress.is_full;
            }
            Ok(ConnectionState::EncodeTlsData(mut data)) => {
                outgoing.put::<EncodeError>(|room| data.encode(room))?;
            }
            Ok(ConnectionState::TransmitTlsData(data)) => data.done(),
            Ok(ConnectionState::WriteTraffic(mut traffic)) => {
                outgoing.put::<EncryptError>(|room| match task {
                    Task::Read => Ok(0),
                    Task::Write(bytes) => traffic.encrypt(bytes, room),
                    Task::Bid => traffic.queue_close_notify(room),
                })?;
                is_done = true;
            }
            Ok(ConnectionState::BlockedHandshake) => is_done = true,
            Ok(ConnectionState::PeerClosed) => {
                progress.is_over = true;
                // Who has said all may still listen.
                is_done = matches!(task, Task::Read);
            }
            Ok(ConnectionState::Closed) => (progress.is_over, is_done) = (true, true),
            // Data before the handshake is over: no session is made that allows it.
            Ok(_) => return Err(io::ErrorKind::InvalidData.into()),
            Err(error) => {
                progress.used += discard;
                let rest = &mut incoming[progress.used..];
                if let Ok(ConnectionState::EncodeTlsData(mut alert)) = session.process(rest).state {
                    outgoing.put::<EncodeError>(|room| alert.encode(room))?;
                }
                return Err(broken(error));
            }
        }
        progress.used += discard;
        if is_done {
            return Ok(progress);
        }
    }
}

fn broken(error: Error) -> io::Error {
    use rustls::AlertDescription::{BadCertificate, CertificateUnknown, UnknownCA};
    // Only the peer port checks a name without saying which one it expected.
    if error == Error::InvalidCertificate(rustls::CertificateError::NotValidForName) {
        let why = "its certificate matches no host of the cluster; a node's certificate needs its host \
             as a subjectAltName";
        return io::Error::new(io::ErrorKind::InvalidData, why);
    }
    // rustls passes this error of webpki on without a type of its own.
    if format!("{error:?}").contains("UnsupportedCertVersion") {
        let why = format!("its certificate {}", super::VERSION_1_CERTIFICATE);
        return io::Error::new(io::ErrorKind::InvalidData, why);
    }
    let why = match error {
        Error::InvalidCertificate(rustls::CertificateError::Other(why)) => why.to_string(),
        Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer) => {
            "its certificate is not trusted; add it or its CA to the truststore".to_owned()
        }
        Error::AlertReceived(UnknownCA | BadCertificate | CertificateUnknown) => {
            format!("it does not accept this node's certificate ({error})")
        }
        other => return io::Error::new(io::ErrorKind::InvalidData, other),
    };
    io::Error::new(io::ErrorKind::InvalidData, why)
}
