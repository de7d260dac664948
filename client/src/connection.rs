//! A connection to one broker.
//!
//! Opening it negotiates API versions; each request then uses the highest common version. Responses
//! arrive in request order, so [`Connection::send`] and [`Connection::receive`] can pipeline
//! requests.

mod link;
mod raw;
mod renewal;

pub use raw::RawConnection;

use super::request::Request;
use super::transport::Transport;
use super::{Address, Security};
use crate::tls::CertificateProblem;
use anyhow::{Context, Result, anyhow, bail, ensure};
use bytes::Bytes;
use link::{Link, NO_SOCKET};
use sordini_wire::api::{Api, ApiKey};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::message::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use sordini_wire::message::commands::COMMANDS_TAG;
use sordini_wire::message::header::{Intent, RequestHeader, ResponseHeader};
use sordini_wire::primitive::{Part, Parts, Reader, Str, Writer};
use std::collections::BTreeMap;
use std::io::{self, IoSlice, Read, Write};
use std::net::{IpAddr, TcpStream};
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

/// The `client.id` of every request.
const CLIENT_ID: &str = "sordini";

/// How long to wait for a response.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// How long to wait for a TCP connection.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The largest response accepted, far above the size of any fetch.
const RESPONSE_BYTES_MAX: usize = 1 << 30;

/// The most that is allocated for a response before it arrives.
const FRAME_RESERVE_MAX: usize = 8 << 20;

/// Opens connections to a broker that runs in this process, bypassing its listeners.
pub trait Connector: Send + Sync {
    /// Opens a connection without TLS.
    fn connect(&self) -> io::Result<TcpStream>;

    /// The login that such a connection needs, if any.
    fn login(&self) -> Option<&Security> {
        None
    }

    /// The connector of one node, if the whole cluster runs in this process.
    fn of_node(&self, _node: i32) -> Option<Box<dyn Connector>> {
        None
    }

    /// Connects to a node in another process, which Metadata names at `address`. The broker may
    /// know a better address.
    fn open_remote(
        &self,
        _node: i32,
        address: &Address,
        security: &Security,
        wait: Duration,
    ) -> Result<Connection> {
        Connection::open(address, security, wait)
    }
}

impl<F: Fn() -> io::Result<TcpStream> + Send + Sync> Connector for F {
    fn connect(&self) -> io::Result<TcpStream> {
        self()
    }
}

/// A connection to a broker.
#[derive(Debug)]
pub struct Connection {
    link: Link,
    address: Address,
    /// The broker's lowest and highest version of each API, by API key.
    versions: BTreeMap<i16, (i16, i16)>,
    /// The finalized level of `transaction.version`.
    transaction_version: i16,
    correlation: i32,
    /// Whether a read has failed. Its response may still come, and be taken for the next.
    is_broken: bool,
    /// The current read timeout.
    read_timeout: Duration,
    response_bytes_max: usize,
    /// How long its SASL session lasts, if that ends.
    pub(crate) session_lifetime: Option<Duration>,
    renewal: renewal::Renewal,
    /// See [`Security::on_behalf_of`].
    pub(crate) caller: Option<IpAddr>,
    /// See [`crate::Cluster::set_origin`].
    pub(crate) origin: Option<(IpAddr, u64)>,
    /// See [`crate::Cluster::set_intent`].
    pub(crate) intent: Intent,
}

/// Identifies an in-flight request; [`Connection::receive`] takes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestHandle {
    correlation: i32,
    version: i16,
}

impl Connection {
    /// Connects, negotiates versions and authenticates. `wait` limits the first two steps each.
    pub fn open(address: &Address, security: &Security, wait: Duration) -> Result<Connection> {
        let mut connection = Connection::unauthenticated(address, security, wait)?;
        security.authenticate(&mut connection)?;
        Ok(connection)
    }

    pub(crate) fn unauthenticated(
        address: &Address,
        security: &Security,
        wait: Duration,
    ) -> Result<Connection> {
        // Sockets reject a zero timeout.
        let wait = wait.max(Duration::from_millis(1));
        let link = Link::open(address, security, wait.min(CONNECT_TIMEOUT))?;
        Connection::over(link, address, wait, RESPONSE_BYTES_MAX)
    }

    /// Connects to a broker in this process, without TLS.
    pub fn local(broker: &dyn Connector, wait: Duration) -> Result<Connection> {
        let stream =
            broker.connect().context("cannot open an in-process connection to the broker")?;
        let port = stream.peer_addr()?.port();
        stream.set_nodelay(true)?;
        let address = Address { host: "127.0.0.1".into(), port };
        let link = Link::Socket(stream.into());
        let mut connection = Connection::over(link, &address, wait, RESPONSE_BYTES_MAX)?;
        broker.login().map_or(Ok(()), |login| login.authenticate(&mut connection))?;
        Ok(connection)
    }

    fn over(
        link: Link,
        address: &Address,
        wait: Duration,
        response_bytes_max: usize,
    ) -> Result<Connection> {
        link.set_write_timeout(RESPONSE_TIMEOUT)?;
        let mut connection = Connection {
            link,
            address: address.clone(),
            versions: BTreeMap::new(),
            transaction_version: 0,
            correlation: 0,
            is_broken: false,
            read_timeout: RESPONSE_TIMEOUT,
            response_bytes_max,
            session_lifetime: None,
            renewal: renewal::Renewal::default(),
            caller: None,
            origin: None,
            intent: Intent::default(),
        };
        connection.set_read_timeout(wait.min(RESPONSE_TIMEOUT))?;
        let response = connection.negotiate().map_err(|error| {
            if is_untrusted(&error) {
                return error.context(format!("the TLS handshake with {address} failed"));
            }
            // A port of the other kind closes the connection, or responds with something else.
            if error.is::<TimedOut>() {
                return error
                    .context(format!("{address} accepts connections, but does not respond"));
            }
            let is_tls = matches!(connection.link, Link::Socket(Transport::Tls(_)));
            let kind = if is_tls { "TLS" } else { "plaintext" };
            error.context(format!(
                "{address} did not respond as a Kafka broker; is this its {kind} port?"
            ))
        })?;
        connection.versions =
            response.api_keys.iter().map(|v| (v.api_key, (v.min_version, v.max_version))).collect();
        let feature =
            response.finalized_features.iter().find(|f| &*f.name == "transaction.version");
        connection.transaction_version = feature.map_or(0, |feature| feature.max_version_level);
        connection.set_read_timeout(RESPONSE_TIMEOUT)?;
        Ok(connection)
    }

    /// Sets how long to wait for each response.
    pub fn set_read_timeout(&mut self, wait: Duration) -> io::Result<()> {
        self.read_timeout = wait;
        self.link.set_read_timeout(wait)
    }

    /// Whether the broker has neither closed the connection nor sent anything that is unread.
    pub fn is_quiet(&self) -> bool {
        self.link.is_quiet() && self.renewal.early.is_empty()
    }

    /// Returns the underlying socket.
    pub fn into_transport(self) -> Transport {
        let Link::Socket(link) = self.link else { panic!("{NO_SOCKET}") };
        link
    }

    /// The broker's address.
    pub fn address(&self) -> &Address {
        &self.address
    }

    pub(crate) fn transaction_version(&self) -> i16 {
        self.transaction_version
    }

    /// The highest version of a request that both sides support, capped at `newest`.
    pub fn version<R: Request>(&self, newest: i16) -> Result<i16> {
        let api = row::<R>();
        let (ours_min, ours_max) = (*R::VERSIONS.start(), api.stable.min(newest));
        let Some(&(min, max)) = self.versions.get(&R::API_KEY) else {
            bail!("the broker at {} does not support the API {}", self.address, api.name);
        };
        let version = ours_max.min(max);
        ensure!(
            version >= ours_min.max(min),
            "the broker at {} supports {} versions {min}-{max}, but this client needs \
             {ours_min}-{ours_max}",
            self.address,
            api.name
        );
        Ok(version)
    }

    /// Sends a request and waits for its response.
    pub fn call<R: Request>(&mut self, request: &R) -> Result<R::Response> {
        let version = self.version::<R>(i16::MAX)?;
        self.call_at(request, version)
    }

    /// Like [`Connection::call`], in the given version.
    pub fn call_at<R: Request>(&mut self, request: &R, version: i16) -> Result<R::Response> {
        let handle = self.send(request, version)?;
        self.receive::<R>(handle)
    }

    /// Sends a request without waiting. The caller must [`Connection::receive`] the response,
    /// except for a Produce with `acks=0`, which has none.
    pub fn send<R: Request>(&mut self, request: &R, version: i16) -> Result<RequestHandle> {
        self.send_with(row::<R>(), version, &|out| request.encode(out, version))
    }

    /// The highest version of an API that both sides support.
    pub(crate) fn common_version(&self, key: ApiKey) -> Option<i16> {
        let (api, &(min, max)) = (key.api()?, self.versions.get(&key.0)?);
        Some(api.stable.min(max)).filter(|version| *version >= min.max(*api.versions.start()))
    }

    /// Sends the body of a request, and returns that of its response.
    pub(crate) fn call_encoded(
        &mut self,
        key: ApiKey,
        version: i16,
        body: &[u8],
    ) -> Result<Reader> {
        let api = key.api().with_context(|| format!("there is no {key}"))?;
        let handle = self.send_with(api, version, &|out| out.raw(body))?;
        self.response(api, handle)
    }

    fn send_with(
        &mut self,
        api: &Api,
        version: i16,
        body: &dyn Fn(&mut Writer),
    ) -> Result<RequestHandle> {
        self.renew_session()?;
        self.correlation = self.correlation.wrapping_add(1) & i32::MAX;
        let handle = RequestHandle { correlation: self.correlation, version };
        let number = self.origin.map_or(0, |(_, number)| number);
        let origin = self.caller.map(|caller| (caller, number)).or(self.origin);
        let parts = encode_for(api, handle, origin, self.intent, body)?;
        let encode_assignment =
            write_parts(&mut self.link, &parts).and_then(|()| self.link.flush());
        encode_assignment.map_err(|error| {
            let what = format!("cannot send {}Request to {}", api.name, self.address);
            // The first request waits for the TLS handshake, which reads.
            let wait = if self.versions.is_empty() { self.read_timeout } else { RESPONSE_TIMEOUT };
            lost(error, wait).context(what)
        })?;
        Ok(handle)
    }

    /// Waits up to `wait` for the next response to start arriving. Also true if the connection has
    /// closed, which [`Connection::receive`] then reports.
    pub fn has_response(&mut self, wait: Duration) -> Result<bool> {
        if !self.renewal.early.is_empty() {
            return Ok(true);
        }
        let seen = self.link.waits(wait);
        self.link.set_read_timeout(self.read_timeout)?;
        seen.map_err(|error| {
            lost(error, wait).context(format!("no response from {}", self.address))
        })
    }

    /// Waits for the response to the oldest in-flight request.
    pub fn receive<R: Request>(&mut self, handle: RequestHandle) -> Result<R::Response> {
        let mut reader = self.response(row::<R>(), handle)?;
        R::Response::decode(&mut reader, handle.version)
            .with_context(|| format!("cannot decode the response from {}", self.address))
    }

    fn response(&mut self, api: &Api, handle: RequestHandle) -> Result<Reader> {
        let frame = match self.is_broken {
            true => Err(io::Error::other("an earlier request on the connection has failed")),
            false => self.next_frame(handle.correlation),
        };
        self.is_broken = frame.is_err();
        let frame = frame.map_err(|error| {
            let what = format!("no response to {}Request from {}", api.name, self.address);
            lost(error, self.read_timeout).context(what)
        })?;
        let mut reader = Reader::new(frame);
        let version = api.response_header_version(handle.version);
        let header = ResponseHeader::decode(&mut reader, version)?;
        ensure!(
            header.correlation_id == handle.correlation,
            "expected correlation ID {} from {}, got {}",
            handle.correlation,
            self.address,
            header.correlation_id
        );
        Ok(reader)
    }

    /// Sends ApiVersions, falling back to older versions (KIP-511).
    fn negotiate(&mut self) -> Result<ApiVersionsResponse> {
        let mut request = ApiVersionsRequest {
            client_software_name: Str::of(CLIENT_ID),
            client_software_version: Str::of(env!("CARGO_PKG_VERSION")),
            ..ApiVersionsRequest::default()
        };
        request.unknown_tags.insert(COMMANDS_TAG, Bytes::new());
        for version in [4, 3, 0] {
            let handle = self.send(&request, version)?;
            let mut reader = self.response(row::<ApiVersionsRequest>(), handle)?;
            // UNSUPPORTED_VERSION is always encoded in version 0.
            let refused = reader.clone().i16()? == ErrorCode::UNSUPPORTED_VERSION.0;
            if !refused {
                let response = ApiVersionsResponse::decode(&mut reader, version)?;
                super::check_code(response.error_code, None, || "negotiate API versions".into())?;
                return Ok(response);
            }
        }
        bail!("the broker rejected every version of ApiVersions")
    }
}

/// For waiting until a response arrives without blocking a thread.
impl AsFd for Connection {
    fn as_fd(&self) -> BorrowedFd<'_> {
        let Link::Socket(link) = &self.link else { panic!("{NO_SOCKET}") };
        link.as_fd()
    }
}

/// Encodes a request as a frame: length, header and body.
pub fn encode<R: Request>(request: &R, version: i16, correlation: i32) -> Result<Parts> {
    let handle = RequestHandle { correlation, version };
    encode_for(row::<R>(), handle, None, Intent::default(), &|out| request.encode(out, version))
}

fn encode_for(
    api: &Api,
    RequestHandle { correlation, version }: RequestHandle,
    origin: Option<(IpAddr, u64)>,
    intent: Intent,
    body: &dyn Fn(&mut Writer),
) -> Result<Parts> {
    let mut header = RequestHeader {
        request_api_key: api.key.0,
        request_api_version: version,
        correlation_id: correlation,
        client_id: Some(Str::of(CLIENT_ID)),
        ..RequestHeader::default()
    };
    let header_version = api.request_header_version(version);
    if let Some((address, number)) = origin.filter(|_| header_version >= 2) {
        header.set_origin(address, number);
    }
    header.set_intent(intent);
    let mut writer = Writer::frame();
    header.encode(&mut writer, header_version);
    body(&mut writer);
    Ok(writer.try_finish()?)
}

/// Reads one frame and returns it without its length prefix.
pub fn read_frame(stream: &mut impl Read) -> io::Result<Bytes> {
    read_frame_within(stream, RESPONSE_BYTES_MAX)
}

fn read_frame_within(stream: &mut impl Read, bytes_max: usize) -> io::Result<Bytes> {
    let length = read_length(stream, bytes_max)?;
    // Growing would copy a large fetch several times. The cap is for a length that is wrong.
    read_body(stream, length, length.min(FRAME_RESERVE_MAX))
}

fn read_length(stream: &mut impl Read, bytes_max: usize) -> io::Result<usize> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    if let Some(what) = foreign_protocol(length) {
        return Err(io::Error::new(io::ErrorKind::InvalidData, what));
    }
    let length = u32::from_be_bytes(length) as usize;
    if length > bytes_max {
        let why = format!("the response has {length} bytes, more than the limit of {bytes_max}");
        return Err(io::Error::new(io::ErrorKind::InvalidData, why));
    }
    Ok(length)
}

fn read_body(stream: &mut impl Read, length: usize, capacity: usize) -> io::Result<Bytes> {
    let mut frame = Vec::with_capacity(capacity);
    let read = stream.take(length as u64).read_to_end(&mut frame)?;
    match read == length {
        true => Ok(Bytes::from(frame)),
        false => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

/// Recognizes another protocol from the first four bytes of a response.
fn foreign_protocol(head: [u8; 4]) -> Option<&'static str> {
    match &head {
        // A TLS alert or handshake record. As a length this would exceed 336 MiB.
        [0x15 | 0x16, 3, ..] => Some("the port uses TLS"),
        b"HTTP" => Some("the port belongs to a web server"),
        _ => None,
    }
}

/// Writes all parts with vectored writes.
fn write_parts(stream: &mut impl Write, parts: &Parts) -> io::Result<()> {
    fn slice(part: &Part) -> IoSlice<'_> {
        match part {
            Part::Bytes(bytes) => IoSlice::new(bytes),
            Part::External { .. } => unreachable!("requests hold their records in memory"),
        }
    }
    let mut slices: Vec<IoSlice<'_>> = parts.iter().map(slice).collect();
    let mut rest = &mut slices[..];
    while !rest.is_empty() {
        match stream.write_vectored(rest) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(encode_assignment) => IoSlice::advance_slices(&mut rest, encode_assignment),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// The cause of an error after which the connection is unusable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Disconnected;

impl std::fmt::Display for Disconnected {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the connection was lost")
    }
}

impl std::error::Error for Disconnected {}

/// The context of a [`Disconnected`] error if the broker was silent.
#[derive(Debug)]
pub struct TimedOut(String);

impl std::fmt::Display for TimedOut {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

/// Whether an error is a network failure, so that reconnecting may help.
pub fn is_disconnected(error: &anyhow::Error) -> bool {
    error.chain().any(|e| e.is::<Disconnected>() || e.is::<io::Error>())
}

/// Whether either end has rejected the other's certificate.
pub(crate) fn is_untrusted(error: &anyhow::Error) -> bool {
    error.chain().any(|cause| cause.is::<CertificateProblem>())
}

/// Explains a socket error. `wait` is the timeout that applied.
fn lost(error: io::Error, wait: Duration) -> anyhow::Error {
    let text = match error.kind() {
        // A retry would fail the same way.
        io::ErrorKind::InvalidData => {
            return CertificateProblem::of(&error).map_or(anyhow!("{error}"), Into::into);
        }
        io::ErrorKind::UnexpectedEof => "the broker closed the connection".to_owned(),
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => {
            let text = format!("the request timed out after {:.0} s", wait.as_secs_f64());
            return anyhow!(Disconnected).context(TimedOut(text));
        }
        io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => {
            "the broker reset the connection".to_owned()
        }
        _ => error.to_string(),
    };
    anyhow!(Disconnected).context(text)
}

fn row<R: Request>() -> &'static Api {
    ApiKey(R::API_KEY).api().expect("every request of ours is an API of Kafka's")
}
