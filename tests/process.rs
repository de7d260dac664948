//! Child processes and deadlines: a test fails instead of hanging, and is quiet when it passes.

use rustix::process::{Pid, Signal, kill_process};
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

/// Bounds every wait for something that must happen. It detects hangs, not slowness.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// Whether the program uses Linux's own calls, rather than those for other systems.
pub const USES_LINUX: bool = cfg!(all(target_os = "linux", not(sordini_portable)));

/// Polls until `done` returns true.
#[track_caller]
pub fn until(what: &str, mut done: impl FnMut() -> bool) {
    let since = Instant::now();
    while !done() {
        assert!(since.elapsed() < DEADLINE, "timed out waiting for {what}");
        thread::sleep(Duration::from_millis(10));
    }
}

/// Spawns a process with piped stdout. Its stderr is shown only if the test fails.
pub fn spawn(command: &mut Command) -> Child {
    let command = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the program starts");
    let (pid, log) = (child.id(), BufReader::new(child.stderr.take().expect("piped")));
    thread::spawn(move || {
        for line in log.split(b'\n').map_while(Result::ok) {
            eprintln!("[{pid}] {}", String::from_utf8_lossy(&line));
        }
    });
    child
}

/// Runs a process that must end by itself. It is killed after `timeout`.
pub fn output(command: &mut Command, timeout: Duration) -> Output {
    let command = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = command.spawn().expect("the program starts");
    let (pid, (sender, receiver)) = (Pid::from_child(&child), mpsc::channel());
    thread::spawn(move || sender.send(child.wait_with_output().expect("it is waited for")));
    receiver.recv_timeout(timeout).unwrap_or_else(|_| {
        let _ = kill_process(pid, Signal::KILL);
        panic!("timed out: {command:?}")
    })
}

/// A column of `ps` for a process, unless it is gone.
pub fn ps(column: &str, pid: u32) -> Option<String> {
    let out =
        Command::new("ps").args(["-o", &format!("{column}="), "-p", &pid.to_string()]).output();
    let value = String::from_utf8_lossy(&out.expect("ps runs").stdout).trim().to_owned();
    (!value.is_empty()).then_some(value)
}

/// The resident memory of a process in KiB, unless it is gone.
pub fn resident_kib(pid: u32) -> Option<u64> {
    let bytes = sordini_broker::process::resident(pid);
    bytes.map(|bytes| bytes >> 10).or_else(|| ps("rss", pid)?.parse().ok())
}

/// The first line of stdout that contains `text`. If none comes, the process is killed.
pub fn line_with(child: &mut Child, text: &'static str) -> Option<String> {
    let mut lines = BufReader::new(child.stdout.take().expect("piped")).lines();
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        sender.send(lines.by_ref().map_while(Result::ok).find(|line| line.contains(text)))
    });
    let line = receiver.recv_timeout(DEADLINE).ok().flatten();
    if line.is_none() {
        let _ = child.kill();
        let _ = child.wait();
    }
    line
}

/// Starts a server, and returns it with the line that says where it listens.
pub fn serve(command: &mut Command) -> (Child, String) {
    let mut child = spawn(command);
    let line = line_with(&mut child, "listening on ");
    (child, line.unwrap_or_else(|| panic!("exited or timed out before it listened: {command:?}")))
}
