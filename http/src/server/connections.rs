//! Accepts connections, and closes those that are idle or slow.
//!
//! Each connection takes a file descriptor, and the broker must not run out of them. At the limit,
//! the connection that has been idle longest makes room, so idle ones cannot lock anybody out.

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use sordini_broker::Certificates;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, Sleep, sleep, timeout};
use tokio_rustls::TlsAcceptor;

/// The time for the TLS handshake and the head of the first request.
const GREETING_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for the head of a later request; longer than Prometheus's scrape interval.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);
/// A client must read this much of a response within this time.
const WRITE_BYTES_MIN: usize = 256 << 10;
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// A connection is evicted only after it had this long to send a request.
const EVICTION_GRACE: Duration = Duration::from_millis(250);
/// Backoff after a failed accept, and between attempts to evict.
const BACKOFF: Duration = Duration::from_millis(50);
/// The largest request head, and the most that is buffered for a connection.
const BUFFER_BYTES_MAX: usize = 96 << 10;
/// The first byte of a TLS handshake.
const TLS_HANDSHAKE: u8 = 0x16;
const USE_HTTPS: &[u8] = b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n\
    This port uses TLS; use https:// instead of http://.\n";

/// The other side of a connection; an extension of each request.
#[derive(Clone, Copy)]
pub struct Peer {
    /// Its address.
    pub ip: IpAddr,
    /// Whether it uses TLS.
    pub is_tls: bool,
}

/// A request's place among those in progress. As an extension of the response, it lasts until the
/// body is sent, and so long the connection is not idle. Other responses are small.
#[derive(Clone)]
pub struct Admission {
    _permit: Arc<OwnedSemaphorePermit>,
}

impl Admission {
    /// One of `places`, if any is free.
    pub fn to(places: &Arc<Semaphore>) -> Option<Admission> {
        let permit = places.clone().try_acquire_owned().ok()?;
        Some(Admission { _permit: Arc::new(permit) })
    }
}

/// The connections of a server.
pub struct Port {
    permits: Arc<Semaphore>,
    certificates: Arc<Certificates>,
    /// The connections without a request in progress, by when they became idle and by number.
    idle: Mutex<BTreeMap<(Instant, u64), Arc<Notify>>>,
}

impl Port {
    /// A port for at most `max` connections.
    pub fn new(max: usize, certificates: Arc<Certificates>) -> Arc<Port> {
        let permits = Arc::new(Semaphore::new(max));
        Arc::new(Port { permits, certificates, idle: Mutex::default() })
    }

    /// Serves connections until the future is dropped.
    pub async fn accept(self: Arc<Port>, listener: TcpListener, router: Router) {
        for number in 0..=u64::MAX {
            let Ok((stream, address)) = listener.accept().await else {
                sleep(BACKOFF).await;
                continue;
            };
            let link = Link {
                _permit: self.make_room().await,
                port: self.clone(),
                number,
                idle_since: Mutex::default(),
                has_requested: AtomicBool::new(false),
                evicted: Arc::default(),
            };
            tokio::spawn(Arc::new(link).serve(stream, address.ip().to_canonical(), router.clone()));
        }
    }

    async fn make_room(&self) -> OwnedSemaphorePermit {
        loop {
            if self.permits.available_permits() == 0
                && let Some(oldest) = self.idle().first_entry()
                && oldest.key().0.elapsed() >= EVICTION_GRACE
            {
                oldest.remove().notify_one();
            }
            if let Ok(permit) = timeout(BACKOFF, self.permits.clone().acquire_owned()).await {
                return permit.expect("nobody closes it");
            }
        }
    }

    fn idle(&self) -> MutexGuard<'_, BTreeMap<(Instant, u64), Arc<Notify>>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One connection.
struct Link {
    port: Arc<Port>,
    number: u64,
    idle_since: Mutex<Option<Instant>>,
    has_requested: AtomicBool,
    evicted: Arc<Notify>,
    _permit: OwnedSemaphorePermit,
}

impl Link {
    async fn serve(self: Arc<Link>, stream: TcpStream, ip: IpAddr, router: Router) {
        self.set_idle(true);
        let silent = async {
            sleep(GREETING_TIMEOUT).await;
            if self.has_requested.load(Ordering::Relaxed) {
                std::future::pending().await
            }
        };
        tokio::select! {
            // Eviction comes first, so that no request starts on an evicted connection.
            biased;
            () = self.evicted.notified() => {}
            served = self.greet(stream, ip, router) => {
                served.unwrap_or_else(|error| tracing::debug!("HTTP client {ip}: {error}"));
            }
            () = silent => {}
        }
    }

    async fn greet(
        self: &Arc<Link>,
        mut stream: TcpStream,
        ip: IpAddr,
        router: Router,
    ) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let Some(tls) = self.port.certificates.http() else {
            return self.speak(Paced::new(stream), Peer { ip, is_tls: false }, router).await;
        };
        let mut first = [TLS_HANDSHAKE];
        stream.peek(&mut first).await?;
        if first != [TLS_HANDSHAKE] {
            // Closing with unread bytes would reset the connection before the hint arrives.
            let _ = stream.read(&mut vec![0; BUFFER_BYTES_MAX]).await?;
            return stream.write_all(USE_HTTPS).await;
        }
        let stream = TlsAcceptor::from(tls).accept(Paced::new(stream)).await?;
        self.speak(stream, Peer { ip, is_tls: true }, router).await
    }

    async fn speak(
        self: &Arc<Link>,
        stream: impl AsyncRead + AsyncWrite + Unpin,
        peer: Peer,
        router: Router,
    ) -> io::Result<()> {
        let router = TowerToHyperService::new(router);
        let service = service_fn(|mut request: Request<Incoming>| {
            self.has_requested.store(true, Ordering::Relaxed);
            self.set_idle(false);
            request.extensions_mut().insert(peer);
            let (link, response) = (self.clone(), router.call(request));
            async move { Ok::<_, Infallible>(link.finish(response.await?).await) }
        });
        let mut builder = http1::Builder::new();
        builder.timer(TokioTimer::new()).header_read_timeout(IDLE_TIMEOUT);
        builder.max_buf_size(BUFFER_BYTES_MAX);
        builder.serve_connection(TokioIo::new(stream), service).await.map_err(io::Error::other)
    }

    /// Makes the connection idle, at once or when the response is sent.
    async fn finish(self: Arc<Link>, mut response: Response) -> Response {
        let Some(admission) = response.extensions_mut().remove::<Admission>() else {
            self.set_idle(true);
            return response;
        };
        let (head, body) = response.into_parts();
        let body = to_bytes(body, usize::MAX).await.expect("bodies are in memory");
        let body = Bytes::from_owner(Sending { body, link: self, _admission: admission });
        Response::from_parts(head, Body::from(body))
    }

    fn set_idle(&self, is_idle: bool) {
        let mut since = self.idle_since.lock().unwrap_or_else(PoisonError::into_inner);
        let mut all = self.port.idle();
        if let Some(since) = since.take() {
            all.remove(&(since, self.number));
        }
        if is_idle {
            all.insert((*since.insert(Instant::now()), self.number), self.evicted.clone());
        }
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.set_idle(false);
    }
}

/// A body that has not been written to the socket completely.
struct Sending {
    body: Bytes,
    link: Arc<Link>,
    _admission: Admission,
}

impl AsRef<[u8]> for Sending {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        self.link.set_idle(true);
    }
}

/// A socket whose writes fail if its client reads too slowly.
struct Paced {
    stream: TcpStream,
    /// While writes are blocked: the deadline, and the bytes that must leave before it.
    blocked: Option<(Pin<Box<Sleep>>, usize)>,
}

impl Paced {
    fn new(stream: TcpStream) -> Paced {
        Paced { stream, blocked: None }
    }

    fn pace(
        &mut self,
        cx: &mut Context<'_>,
        written: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        match (&written, &mut self.blocked) {
            (Poll::Ready(Ok(bytes)), Some((_, owed))) if bytes < owed => *owed -= bytes,
            (Poll::Ready(_), _) => self.blocked = None,
            (Poll::Pending, blocked) => {
                let start = || (Box::pin(sleep(WRITE_TIMEOUT)), WRITE_BYTES_MIN);
                if blocked.get_or_insert_with(start).0.as_mut().poll(cx).is_ready() {
                    return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
                }
            }
        }
        written
    }
}

impl AsyncRead for Paced {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for Paced {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, buf);
        self.pace(cx, written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, bufs);
        self.pace(cx, written)
    }

    /// Without vectored writes, hyper would copy each body, and the copy would not be counted.
    fn is_write_vectored(&self) -> bool {
        true
    }

    /// Called once everything is written.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.blocked = None;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
