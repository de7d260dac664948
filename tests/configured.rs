//! A broker that runs from a configuration file, with its log at hand.

use crate::certificates::path;
use crate::process::until;
use crate::shell::{sordini, text};
use crate::wire::Wire;
use sordini_wire::message::incremental_alter_configs::*;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output};
use std::time::Duration;

/// The process; killed when it is dropped.
pub struct Node {
    child: Child,
    home: PathBuf,
}

impl Node {
    /// Starts a broker in `dir`, with its files below `dir/name`. Does not wait for it.
    pub fn launch(dir: &Path, name: &str, config: &str) -> Node {
        Node::launch_with(dir, name, config, |command| command)
    }

    /// The same with more options or variables.
    pub fn launch_with(
        dir: &Path,
        name: &str,
        config: &str,
        more: impl FnOnce(&mut Command) -> &mut Command,
    ) -> Node {
        let home = dir.join(name);
        fs::create_dir_all(&home).expect("a directory");
        fs::write(home.join("config"), config).expect("written");
        let _ = fs::remove_file(home.join("ready"));
        let log = File::create(home.join("log")).expect("a log");
        let mut command = Command::new(env!("CARGO_BIN_EXE_sordini"));
        command.current_dir(dir).env_remove("RUST_LOG").arg("serve");
        for (option, file) in
            [("--config", "config"), ("--data", "data"), ("--ready-file", "ready")]
        {
            command.arg(option).arg(home.join(file));
        }
        command.stdout(log.try_clone().expect("a log")).stderr(log);
        Node { child: more(&mut command).spawn().expect("the program starts"), home }
    }

    /// Waits until it is ready, and gives the addresses of its listeners.
    #[track_caller]
    pub fn ready(&mut self) -> Vec<SocketAddr> {
        let listening = || {
            let log = self.log();
            let (_, rest) = log.split_once("sordini is listening on ")?;
            Some(rest.split_once(" (")?.0.split(", ").map(|at| at.parse().expect("one")).collect())
        };
        until("the broker", || listening().is_some() || self.log().contains("\nsordini: "));
        listening().unwrap_or_else(|| panic!("it does not start: {}", self.log()))
    }

    /// Waits until it has exited with an error, and gives its log.
    #[track_caller]
    pub fn refusal(mut self) -> String {
        until("the refusal", || self.is_ready() || self.child.try_wait().expect("seen").is_some());
        assert!(!self.is_ready(), "it has started: {}", self.log());
        assert_eq!(self.child.wait().expect("it ends").code(), Some(1), "{}", self.log());
        self.log()
    }

    /// SIGTERM, and its successful exit.
    pub fn stop(mut self) {
        crate::process::signal(self.child.id(), "-TERM");
        until("the exit", || self.child.try_wait().expect("seen").is_some());
        assert!(self.child.wait().expect("it has ended").success(), "{}", self.log());
    }

    /// Whether it has written its ready file.
    pub fn is_ready(&self) -> bool {
        self.home.join("ready").exists()
    }

    /// What it has printed and logged.
    pub fn log(&self) -> String {
        format!("\n{}", text(&fs::read(self.home.join("log")).expect("a log")))
    }

    /// Waits for words in its log.
    #[track_caller]
    pub fn logs(&self, words: &str) {
        until(words, || self.log().contains(words));
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("{}:{}", self.home.display(), self.log());
        }
    }
}

/// Runs a script in a directory.
pub fn bash(dir: &Path, script: &str) -> Output {
    Command::new("bash").current_dir(dir).args(["-ec", script]).output().expect("bash runs")
}

/// Runs a command with these client keys, in which `DIR` stands for the directory.
pub fn command(dir: &Path, keys: &str, brokers: &str, words: &str, input: &str) -> Output {
    let config = path(dir, "client.properties");
    fs::write(&config, keys.replace("DIR", dir.to_str().expect("UTF-8"))).expect("written");
    sordini(words.split(' ').chain(["--broker", brokers, "--command-config", &config]), input)
}

/// Sets a key of a broker, or of all if the name is empty; without a value, deletes it.
pub fn alter(wire: &mut Wire, broker: &str, key: &str, value: Option<&str>) -> Result<(), String> {
    let config = AlterableConfig {
        name: key.into(),
        config_operation: value.is_none().into(),
        value: value.map(Into::into),
        ..Default::default()
    };
    let resource = AlterConfigsResource {
        resource_type: 4,
        resource_name: broker.into(),
        configs: vec![config],
        ..Default::default()
    };
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    let response: IncrementalAlterConfigsResponse =
        wire.ask(&request, 1).map_err(|error| error.to_string())?;
    match &response.responses[0] {
        done if done.error_code == 0 => Ok(()),
        refused => Err(refused.error_message.as_deref().unwrap_or_default().to_owned()),
    }
}

/// A connection to a plaintext listener.
pub fn connect(addr: SocketAddr) -> Wire {
    Wire::connect(addr, Duration::from_secs(10)).expect("it listens")
}
