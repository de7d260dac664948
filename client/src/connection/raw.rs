//! A connection for requests that are already encoded, as a mirror sends them.

use super::link::Link;
use super::{CLIENT_ID, CONNECT_TIMEOUT, Connection, lost, read_body, read_length, write_parts};
use crate::transport::Transport;
use crate::{Address, Security};
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use sordini_wire::api::ApiKey;
use sordini_wire::message::Message;
use sordini_wire::message::header::{RequestHeader, ResponseHeader};
use sordini_wire::primitive::{Reader, Str, Writer};
use std::io::{self, BufReader, Read, Write};
use std::net::TcpStream;
use std::ops::RangeInclusive;
use std::time::Duration;

/// The longest response of the handshake.
const HANDSHAKE_BYTES_MAX: usize = 1 << 20;
/// How much of a long encrypted response is read at a time. rustls alone reads 4 KiB.
const READ_AHEAD_BYTES: usize = 128 << 10;

/// Sends one request at a time, and never repeats one. It renews its SASL session in place.
#[derive(Debug)]
pub struct RawConnection {
    inner: Connection,
}

impl RawConnection {
    /// Connects, negotiates versions and authenticates. No step waits longer than `wait` for a byte.
    pub fn open(address: &Address, security: &Security, wait: Duration) -> Result<RawConnection> {
        let wait = wait.max(Duration::from_millis(1));
        let link = Link::open(address, security, wait.min(CONNECT_TIMEOUT))?;
        let mut inner = Connection::over(link, address, wait, HANDSHAKE_BYTES_MAX)?;
        inner.set_read_timeout(wait)?;
        security.authenticate(&mut inner)?;
        Ok(RawConnection { inner })
    }

    /// False if a request has failed, or the broker has closed it.
    pub fn is_usable(&self) -> bool {
        !self.inner.is_broken && self.inner.is_quiet()
    }

    /// The broker's versions of an API.
    pub fn versions(&self, key: i16) -> Option<RangeInclusive<i16>> {
        self.inner.versions.get(&key).map(|(min, max)| *min..=*max)
    }

    /// Sends a request body, and returns the body of its response. Gives up after `wait` without
    /// progress, and before it allocates more than `bytes_max`.
    pub fn call(
        &mut self,
        (key, version): (i16, i16),
        body: &Bytes,
        wait: Duration,
        bytes_max: usize,
    ) -> Result<Bytes> {
        let api = ApiKey(key).api().with_context(|| format!("Kafka has no API {key}"))?;
        let (inner, wait) = (&mut self.inner, wait.max(Duration::from_millis(1)));
        ensure!(!inner.is_broken, "an earlier request on the connection has failed");
        inner.renew_session()?;
        inner.is_broken = true;
        inner.correlation = inner.correlation.wrapping_add(1) & i32::MAX;
        let header = RequestHeader {
            request_api_key: key,
            request_api_version: version,
            correlation_id: inner.correlation,
            client_id: Some(Str::of(CLIENT_ID)),
            ..RequestHeader::default()
        };
        let mut writer = Writer::frame();
        header.encode(&mut writer, api.request_header_version(version));
        writer.shared(body);
        let parts = writer.try_finish()?;
        inner.set_read_timeout(wait)?;
        inner.link.set_write_timeout(wait)?;
        let sent = write_parts(&mut inner.link, &parts).and_then(|()| inner.link.flush());
        let received = sent.and_then(|()| receive(&mut inner.link, bytes_max));
        let (frame, is_clean) = received.map_err(|error| {
            lost(error, wait).context(format!("no response to {} from {}", api.name, inner.address))
        })?;
        let mut reader = Reader::new(frame);
        let header = ResponseHeader::decode(&mut reader, api.response_header_version(version))?;
        ensure!(
            header.correlation_id == inner.correlation,
            "expected correlation ID {} from {}, got {}",
            inner.correlation,
            inner.address,
            header.correlation_id
        );
        inner.is_broken = !is_clean;
        Ok(reader.slice(reader.remaining())?)
    }
}

/// A frame, and whether nothing behind it was consumed.
fn receive(link: &mut Link, bytes_max: usize) -> io::Result<(Bytes, bool)> {
    let length = read_length(link, bytes_max)?;
    match link {
        // A socket fills memory that is not zeroed first.
        Link::Socket(Transport::Plain(socket)) => Ok((read_body(socket, length, length)?, true)),
        Link::Hosted(_) => Ok((read_body(link, length, length)?, true)),
        Link::Socket(Transport::Tls(link)) => {
            let buffer = length.min(READ_AHEAD_BYTES);
            let mut socket = ReadAhead(BufReader::with_capacity(buffer, &link.sock));
            let mut stream = rustls::Stream::new(&mut link.conn, &mut socket);
            let frame = read_body(&mut stream, length, length)?;
            Ok((frame, socket.0.buffer().is_empty()))
        }
    }
}

struct ReadAhead<'a>(BufReader<&'a TcpStream>);

impl Read for ReadAhead<'_> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        self.0.read(buf)
    }
}

impl Write for ReadAhead<'_> {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        self.0.get_mut().write(buf)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
