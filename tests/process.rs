//! Child processes and deadlines: a test fails instead of hanging, and is quiet when it passes.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

/// Bounds every wait for something that must happen. It detects hangs, not slowness.
pub const DEADLINE: Duration = Duration::from_secs(60);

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
