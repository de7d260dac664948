//! Child processes and deadlines: a test fails instead of hanging, and is quiet when it passes.

use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

/// Bounds every wait for something that must happen. It detects hangs, not slowness.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// Whether the program uses Linux's own calls, rather than those for other systems.
pub const USES_LINUX: bool = cfg!(all(target_os = "linux", not(sordini_portable)));

/// How long a whole test may take, unless `SORDINI_TEST_SECONDS` says otherwise.
const TEST_SECONDS: u64 = 900;

/// Ends all tests if the calling one never ends. The harness calls this, so that it also bounds
/// the loops, joins and reads that have no deadline of their own.
pub fn arm_watchdog() {
    thread_local! {
        /// Dropped when the test's thread ends.
        static RUNNING: mpsc::Sender<()> = {
            let (running, end) = mpsc::channel();
            // Only the threads of tests are named.
            if let Some(test) = thread::current().name().filter(|name| *name != "main") {
                let test = test.to_owned();
                thread::spawn(move || abort_if_hung(&test, &end));
            }
            running
        };
    }
    RUNNING.with(|_| ());
}

fn abort_if_hung(test: &str, end: &mpsc::Receiver<()>) {
    let seconds = std::env::var("SORDINI_TEST_SECONDS").ok().and_then(|text| text.parse().ok());
    let seconds = seconds.unwrap_or(TEST_SECONDS);
    if end.recv_timeout(Duration::from_secs(seconds)) == Err(mpsc::RecvTimeoutError::Timeout) {
        // Not `eprintln!`: the test runner would capture the line, and lose it on exit.
        let _ = writeln!(std::io::stderr(), "{test} hangs: over SORDINI_TEST_SECONDS={seconds}");
        kill_descendants(std::process::id());
        std::process::exit(101);
    }
}

fn kill_descendants(parent: u32) {
    for child in children(parent) {
        kill_descendants(child);
        let _ = kill_process(Pid::from_raw(child as i32).expect("not 0"), Signal::KILL);
    }
}

/// Gives up a test that this machine cannot run. That is a failure where `SORDINI_NO_SKIPS` is
/// set, as in CI.
#[track_caller]
pub fn skip(reason: &str) {
    let is_allowed = std::env::var_os("SORDINI_NO_SKIPS").is_none_or(|value| value.is_empty());
    assert!(is_allowed, "SORDINI_NO_SKIPS is set, but {reason}");
    let _ = writeln!(std::io::stderr(), "skipped {}: {reason}", std::panic::Location::caller());
}

/// Polls until `done` returns true.
#[track_caller]
pub fn until(what: &str, mut done: impl FnMut() -> bool) {
    arm_watchdog();
    let since = Instant::now();
    while !done() {
        assert!(since.elapsed() < DEADLINE, "timed out waiting for {what}");
        thread::sleep(Duration::from_millis(10));
    }
}

/// Spawns a process with piped stdout. Its stderr is shown only if the test fails.
pub fn spawn(command: &mut Command) -> Child {
    arm_watchdog();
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

/// Sends a signal, such as `-TERM`, to a process that has not been waited for.
#[track_caller]
pub fn signal(pid: u32, which: &str) {
    let signal = match which {
        "-CONT" => Signal::CONT,
        "-HUP" => Signal::HUP,
        "-INT" => Signal::INT,
        "-KILL" | "-9" => Signal::KILL,
        "-STOP" => Signal::STOP,
        "-TERM" => Signal::TERM,
        _ => panic!("unknown signal {which}"),
    };
    kill_process(Pid::from_raw(pid as i32).expect("not 0"), signal).expect("the process exists");
    // The other threads go on working until the one that got the signal is scheduled.
    if signal == Signal::STOP {
        until("the process to stop", || matches!(state(pid), None | Some('T' | 'Z')));
    }
}

/// The state of a process (`R`, `S`, `T`, `Z` and so on), unless it is gone.
pub fn state(pid: u32) -> Option<char> {
    let state = if cfg!(target_os = "linux") { stat(pid, 0) } else { ps("stat", pid) };
    state?.chars().next()
}

/// The children of a process.
pub fn children(parent: u32) -> Vec<u32> {
    let parent = parent.to_string();
    if !cfg!(target_os = "linux") {
        let out = Command::new("pgrep").args(["-P", &parent]).output().expect("pgrep runs");
        return String::from_utf8_lossy(&out.stdout).lines().flat_map(str::parse).collect();
    }
    let entries = fs::read_dir("/proc").expect("/proc is mounted").flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(|pid| stat(*pid, 1).as_ref() == Some(&parent)).collect()
}

/// A field of `/proc/PID/stat`, counted from the one after the program's name.
fn stat(pid: u32, field: usize) -> Option<String> {
    let stat = fs::read(format!("/proc/{pid}/stat")).ok()?;
    Some(String::from_utf8_lossy(&stat).rsplit_once(") ")?.1.split(' ').nth(field)?.to_owned())
}

/// A column of `ps` for a process, unless it is gone. Slim Linux images lack that program.
fn ps(column: &str, pid: u32) -> Option<String> {
    if cfg!(target_os = "linux") {
        return None;
    }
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
