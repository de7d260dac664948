//! The program's commands as a shell runs them.

use crate::broker::Broker;
use crate::process::{arm_watchdog, skip};
use std::io::{Read, Write};
use std::path::Path;
use std::process::{Command, Output, Stdio};

/// A broker and the commands that talk to it.
pub struct Shell {
    /// The broker.
    pub broker: Broker,
}

impl Shell {
    /// With a broker on an empty or an older directory.
    pub fn new(data: &Path) -> Shell {
        Shell { broker: Broker::start(data, &[]) }
    }

    /// What a command that must succeed prints.
    #[track_caller]
    pub fn ok(&self, words: &str) -> String {
        self.fed(words, "")
    }

    /// The same with something on its standard input.
    #[track_caller]
    pub fn fed(&self, words: &str, input: &str) -> String {
        let out = self.run(words, input);
        assert!(out.status.success(), "{words}: {}", text(&out.stderr));
        text(&out.stdout)
    }

    /// What a command that must fail says.
    #[track_caller]
    pub fn refused(&self, words: &str) -> String {
        let out = self.run(words, "");
        assert_eq!(out.status.code(), Some(1), "{words}: {}", text(&out.stderr));
        text(&out.stderr)
    }

    /// What came of a command.
    pub fn run(&self, words: &str, input: &str) -> Output {
        let broker = self.broker.addr.to_string();
        let words = words.split(' ').filter(|word| !word.is_empty());
        sordini(words.chain(["--broker", &broker]), input)
    }

    /// Agrees to a command's question on a terminal, after `meanwhile`. It must then fail, and show
    /// `expected`.
    #[track_caller]
    pub fn refused_after(&self, words: &str, meanwhile: impl FnOnce(), expected: &str) {
        let line = format!("'{}' {words} -b {}", env!("CARGO_BIN_EXE_sordini"), self.broker.addr);
        let mut command = Command::new("script");
        command.args(["-qec", &line, "/dev/null"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let Ok(mut child) = command.spawn() else {
            meanwhile();
            return skip("a terminal needs script(1)");
        };
        let (mut screen, mut shown) = (child.stdout.take().expect("piped"), Vec::new());
        while !shown.ends_with(b"[y/N]") {
            let mut byte = [0];
            assert!(screen.read_exact(&mut byte).is_ok(), "no question: {}", text(&shown));
            shown.extend(byte);
        }
        meanwhile();
        child.stdin.as_mut().expect("piped").write_all(b"y\n").expect("answered");
        screen.read_to_end(&mut shown).expect("read");
        let (code, shown) = (child.wait().expect("it ends").code(), text(&shown));
        assert!(code == Some(1) && shown.contains(expected), "{words}: {shown}");
    }
}

/// Runs the program with something on its standard input.
pub fn sordini<'a>(words: impl IntoIterator<Item = &'a str>, input: &str) -> Output {
    arm_watchdog();
    let mut child = Command::new(env!("CARGO_BIN_EXE_sordini"))
        .args(words)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program starts");
    let mut stdin = child.stdin.take().expect("piped");
    let input = input.to_owned();
    // A command that fails early does not read; that is not our concern.
    let feeder = std::thread::spawn(move || drop(stdin.write_all(input.as_bytes())));
    let out = child.wait_with_output().expect("it ends");
    feeder.join().expect("the feeder ends");
    out
}

/// What a program has written.
pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// A directory that is removed at the end.
pub fn scratch() -> tempfile::TempDir {
    arm_watchdog();
    tempfile::tempdir().expect("a scratch directory")
}

/// The folder of the sources.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}
