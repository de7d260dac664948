//! A loop over real sockets, with a machine on it that echoes.

pub use crate::echo::*;
use sordini_core::seam::{FileSlice, ListenerId, Mono};
use sordini_net::{Exit, Listeners, LoopWaker, NetError, Options, ReadReply, run};
use std::io::{Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

const LOOPBACK: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// A running loop with an [`Echo`] on it.
pub struct Broker {
    pub addr: SocketAddr,
    peer_port: SocketAddr,
    pub waker: LoopWaker,
    pub seen: Arc<Mutex<Seen>>,
    thread: Option<JoinHandle<Result<Exit, NetError>>>,
}

/// Which threads serve the sockets.
#[derive(Clone, Copy)]
pub enum Mode {
    Inline,
    Threaded,
}

impl Mode {
    pub fn options(self) -> Options {
        let network_threads = match self {
            Mode::Inline => 0,
            Mode::Threaded => 3,
        };
        Options { network_threads, signals: false, ..Options::default() }
    }
}

/// Runs the test at this path in a process of its own, by starting the test binary again.
pub fn alone(path: &str, test: impl FnOnce()) {
    const MARK: &str = "SORDINI_TEST_ALONE";
    if std::env::var_os(MARK).is_some() {
        return test();
    }
    let (_crate, name) = path.split_once("::").expect("a path");
    let mut command = Command::new(std::env::current_exe().unwrap());
    let out = command.args(["--exact", name]).env(MARK, "1").output().unwrap();
    let said = String::from_utf8_lossy(&[out.stdout, out.stderr].concat()).into_owned();
    assert!(out.status.success() && said.contains(" 1 passed"), "{}: {said}", out.status);
}

impl Broker {
    pub fn start(options: Options) -> Broker {
        Broker::with(Echo::new(), options, |_, _, _| panic!("no files here"))
    }

    pub fn at(address: SocketAddr, options: Options) -> Broker {
        Broker::run(address, Echo::new(), options, |_, _, _| panic!("no files here"))
    }

    pub fn with(
        echo: Echo,
        options: Options,
        files: impl FnMut(&FileSlice, u32, ReadReply) + Send + 'static,
    ) -> Broker {
        Broker::run(LOOPBACK, echo, options, files)
    }

    fn run(
        address: SocketAddr,
        mut echo: Echo,
        options: Options,
        files: impl FnMut(&FileSlice, u32, ReadReply) + Send + 'static,
    ) -> Broker {
        let any = [(ListenerId(0), address), (ListenerId::PEERS, LOOPBACK)];
        let listeners = Listeners::bind(&any, 4096).unwrap();
        let [addr, peer_port] = [0, 1].map(|n| listeners.addrs().unwrap()[n].1);
        let waker = LoopWaker::new();
        let seen = echo.seen.clone();
        let start = Instant::now();
        let clock = Box::new(move || Mono(start.elapsed().as_nanos() as u64));
        let mut world = World { clock, disk: NoDisk(seen.clone()), files: Box::new(files) };
        let ours = waker.clone();
        let thread =
            std::thread::spawn(move || run(&mut echo, &mut world, listeners, ours, options));
        Broker { addr, peer_port, waker, seen, thread: Some(thread) }
    }

    pub fn connect(&self) -> TcpStream {
        connect(self.addr)
    }

    pub fn connect_as_peer(&self) -> TcpStream {
        connect(self.peer_port)
    }

    /// Waits until `what` holds of what was seen.
    pub fn wait(&self, what: &str, holds: impl Fn(&Seen) -> bool) {
        let start = Instant::now();
        while !holds(&self.seen.lock().unwrap()) {
            let seen = self.seen.lock().unwrap();
            assert!(start.elapsed() < Duration::from_secs(20), "in vain for {what}: {seen:?}");
            drop(seen);
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Asks for the end and waits for it.
    pub fn stop(mut self) -> Result<Exit, NetError> {
        self.waker.shutdown();
        self.join()
    }

    /// Waits for the end.
    pub fn join(&mut self) -> Result<Exit, NetError> {
        self.wait("the loop to end", |_| self.thread.as_ref().is_none_or(JoinHandle::is_finished));
        self.thread.take().expect("joined once").join().expect("the loop does not panic")
    }
}

fn connect(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    stream.set_nodelay(true).unwrap();
    stream
}

/// Sends a frame and expects it back.
pub fn echo(stream: &mut TcpStream, payload: &[u8]) {
    let sent = frame(payload);
    stream.write_all(&sent).unwrap();
    expect(stream, &sent);
}

/// Reads exactly these bytes.
pub fn expect(stream: &mut TcpStream, bytes: &[u8]) {
    let mut got = vec![0; bytes.len()];
    stream.read_exact(&mut got).unwrap();
    assert!(got == bytes, "other bytes came back");
}
