//! Three nodes with SASL_SSL for clients, mTLS between them, and ACLs.

use crate::broker::Broker;
use crate::certificates::{AUTHORIZER, make_certificates, path, write_config};
use crate::nodes::{Layout, together};
use crate::process::DEADLINE;
use crate::shell::{scratch, sordini, text};
use sordini_client::{ClientConfig, Cluster, Security};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

const PROGRAM: &str = env!("CARGO_BIN_EXE_sordini");

/// The cluster; its nodes are killed when it is dropped.
pub struct SecuredCluster {
    nodes: [Option<Broker>; 3],
    layout: Layout,
    /// The build that nodes are started with.
    pub program: PathBuf,
    /// Whether nodes start with the administrator's login, which their HTTP services need.
    pub has_login: bool,
    /// Replaces the environment of the nodes.
    variables: Option<Vec<(String, String)>>,
    common: Vec<String>,
    client_config: String,
    dir: tempfile::TempDir,
}

impl SecuredCluster {
    /// Founds a cluster. `more` gives the further arguments from the directory and a node id.
    pub fn found(more: impl Fn(&Path, usize) -> Vec<String> + Sync) -> SecuredCluster {
        SecuredCluster::found_with(PROGRAM.into(), more)
    }

    /// The same with another build of the program.
    pub fn found_with(
        program: PathBuf,
        more: impl Fn(&Path, usize) -> Vec<String> + Sync,
    ) -> SecuredCluster {
        let mut cluster = SecuredCluster::prepare(program);
        cluster.start_all(more);
        cluster
    }

    /// The same with only these environment variables.
    #[allow(dead_code)] // only tests/interop has stores that need them
    pub fn found_in(
        variables: &[(&str, &str)],
        more: impl Fn(&Path, usize) -> Vec<String> + Sync,
    ) -> SecuredCluster {
        let mut cluster = SecuredCluster::prepare(PROGRAM.into());
        cluster.variables =
            Some(variables.iter().map(|&(name, to)| (name.into(), to.into())).collect());
        cluster.start_all(more);
        cluster
    }

    fn prepare(program: PathBuf) -> SecuredCluster {
        let dir = scratch();
        make_certificates(dir.path());
        let config = write_config(dir.path(), "server.properties", 2);
        let mut common = vec!["--config".to_owned(), config];
        let truststore = format!("ssl.truststore.location={}", path(dir.path(), "authority.pem"));
        let peer_tls = "security.inter.broker.protocol=SSL";
        for setting in [&truststore, peer_tls, AUTHORIZER, "super.users=User:admin"] {
            common.extend(["--set".to_owned(), setting.to_owned()]);
        }
        let client_config = write_config(dir.path(), "client.properties", 3);
        let (nodes, layout) = ([None, None, None], Layout::new(3));
        let (has_login, variables) = (false, None);
        SecuredCluster { nodes, layout, program, has_login, variables, common, client_config, dir }
    }

    /// Starts all nodes together.
    pub fn start_all(&mut self, more: impl Fn(&Path, usize) -> Vec<String> + Sync) {
        self.nodes = together([1, 2, 3], |id| self.spawn(id, &more(self.dir(), id))).map(Some);
    }

    /// The directory that has all files.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    fn spawn(&self, id: usize, more: &[String]) -> Broker {
        let args = Vec::from_iter(self.common.iter().chain(more).map(String::as_str));
        let data = self.dir().join(id.to_string());
        let mut command = Command::new(&self.program);
        if let Some(variables) = &self.variables {
            command.env_clear().envs(variables.iter().cloned());
        }
        command.envs(self.has_login.then_some(("SORDINI_COMMAND_CONFIG", &self.client_config)));
        self.layout.start_by(command, id, &data, &args)
    }

    /// Stops a node in order, if it runs.
    pub fn stop(&mut self, id: usize) {
        self.nodes[id - 1].take().into_iter().for_each(Broker::stop);
    }

    /// The process id of a running node.
    pub fn pid(&self, id: usize) -> u32 {
        self.nodes[id - 1].as_ref().expect("it runs").pid()
    }

    /// Kills a node, if it runs.
    pub fn kill(&mut self, id: usize) {
        self.nodes[id - 1].take().into_iter().for_each(Broker::kill);
    }

    /// Sends a signal such as `-STOP` to a node, if it runs.
    pub fn signal(&self, id: usize, which: &str) {
        self.nodes[id - 1].iter().for_each(|node| node.signal(which));
    }

    /// Starts a node again, and waits until it serves.
    pub fn restart(&mut self, id: usize, more: &[String]) {
        self.stop(id);
        self.nodes[id - 1] = Some(self.spawn(id, more));
    }

    /// Runs a stopped node that must exit with an error, and returns its log.
    pub fn refusal(&self, id: usize, more: &[String]) -> String {
        let (listen, data) = (self.layout.listen(id), path(self.dir(), &id.to_string()));
        let args = [&self.common[..], &self.layout.membership(id), more].concat();
        let serve = ["serve", "--listen", &listen, "--data", &data].into_iter();
        let out = sordini(serve.chain(args.iter().map(String::as_str)), "");
        assert!(!out.status.success(), "{}", text(&out.stdout));
        text(&out.stderr)
    }

    /// A client of the administrator, with one node as the bootstrap server.
    pub fn client(&self, id: usize) -> Cluster {
        let security = Security::read(Path::new(&self.client_config)).expect("valid settings");
        let broker = self.layout.listen(id).parse().expect("an address");
        let config = ClientConfig { security, timeout: DEADLINE, ..Default::default() };
        Cluster::connect(&broker, config).expect("it connects")
    }

    /// A command of the administrator that is yet to be started.
    #[allow(dead_code)] // only tests/interop runs one in the background
    pub fn command(&self, id: usize, words: &str) -> Command {
        let mut command = Command::new(PROGRAM);
        command.args(words.split(' ')).args(["--broker", &self.layout.listen(id)]);
        command.args(["--command-config", &self.client_config]);
        command
    }

    /// Runs a command as the administrator, with one node as the bootstrap server.
    pub fn run(&self, id: usize, words: &str, input: &str) -> Output {
        let broker = self.layout.listen(id);
        let options = ["--broker", &broker, "--command-config", &self.client_config];
        sordini(words.split(' ').chain(options), input)
    }

    /// The same for a command that must succeed; what it prints.
    #[track_caller]
    pub fn ok(&self, id: usize, words: &str, input: &str) -> String {
        let out = self.run(id, words, input);
        assert!(out.status.success(), "{words}: {}", text(&out.stderr));
        text(&out.stdout)
    }
}
