//! The options of a broker, shared by every way of running one.

use crate::config::{Overrides, Peers};
use crate::store::DefaultStore;
use crate::{Bound, Broker};
use anyhow::Result;
use sordini_client::Address;
use sordini_client::admin::NewTopic;
use std::path::PathBuf;
use std::time::Duration;

/// The defaults of [`Builder::ephemeral`]: a fast start, and groups that rebalance at once.
const EPHEMERAL_DEFAULTS: [(&str, &str); 5] = [
    ("group.initial.rebalance.delay.ms", "0"),
    ("journal.bytes", "33554432"),
    ("journal.file.bytes", "4194304"),
    ("offsets.topic.num.partitions", "4"),
    ("transaction.state.log.num.partitions", "4"),
];

/// Configures and starts a broker.
///
/// Properties are those of Kafka's `server.properties`, config providers included. The dedicated
/// methods win over [`Builder::set`], and that over [`Builder::config_file`].
#[derive(Clone, Debug, Default)]
pub struct Builder {
    pub(crate) config_file: Option<PathBuf>,
    pub(crate) overrides: Overrides,
    pub(crate) layout: Layout,
    pub(crate) topics: Vec<NewTopic>,
    pub(crate) is_ephemeral: bool,
    pub(crate) handles_signals: bool,
    pub(crate) shutdown_timeout: Option<Duration>,
    pub(crate) recording: Option<Recording>,
    #[cfg(feature = "testing")]
    pub(crate) image: Option<crate::testing::DataImage>,
}

/// Properties that depend on how the broker is run, not on its user.
#[derive(Clone, Debug, Default)]
pub(crate) struct Layout {
    /// They apply unless the user sets the key.
    pub defaults: Vec<(&'static str, String)>,
    /// The user's values of these keys are dropped with a warning.
    pub fixed: Vec<&'static str>,
    pub store: DefaultStore,
    /// Whether the program opens the port that the `http.*` keys describe.
    pub serves_http: bool,
}

impl Layout {
    /// The keys that place a node on a port, on a disk and in a cluster.
    pub const PLACEMENT: [&str; 7] = [
        "listeners",
        "log.dir",
        "log.dirs",
        "process.roles",
        "controller.quorum.voters",
        "controller.quorum.bootstrap.servers",
        "controller.quorum.join.servers",
    ];
}

/// Where and how a broker's events are recorded.
#[derive(Clone, Debug)]
pub(crate) struct Recording {
    pub path: PathBuf,
    pub max_bytes: u64,
    pub build: String,
}

impl Builder {
    /// A broker with the defaults of `sordini serve`: `127.0.0.1:9092`, data in `./sordini-data`.
    pub fn new() -> Builder {
        Builder::default()
    }

    /// A broker for tests and development: a free loopback port, a small journal, and a temporary
    /// data directory unless [`Builder::data_dir`] names one.
    pub fn ephemeral() -> Builder {
        let mut builder = Builder { is_ephemeral: true, ..Builder::default() };
        builder.layout.defaults = EPHEMERAL_DEFAULTS.map(|(key, value)| (key, value.into())).into();
        builder.layout.defaults.push(("listeners", "PLAINTEXT://127.0.0.1:0".into()));
        builder.layout.fixed = vec!["log.dir", "log.dirs"];
        builder.shutdown_timeout = Some(Duration::from_secs(5));
        builder
    }

    /// Reads properties from a `server.properties` or TOML file.
    pub fn config_file(self, path: impl Into<PathBuf>) -> Builder {
        Builder { config_file: Some(path.into()), ..self }
    }

    /// Sets a broker property.
    pub fn set(mut self, key: impl Into<String>, value: impl ToString) -> Builder {
        self.overrides.set.push((key.into(), value.to_string()));
        self
    }

    /// Replaces all overrides at once: properties, addresses, node ID, peers and data directory.
    pub fn overrides(self, overrides: Overrides) -> Builder {
        Builder { overrides, ..self }
    }

    /// Sets the address of the client listener; port 0 selects a free port.
    pub fn listen(mut self, address: Address) -> Builder {
        self.overrides.listen = Some(address);
        self
    }

    /// Sets the data directory, which is created if it is missing.
    pub fn data_dir(mut self, path: impl Into<PathBuf>) -> Builder {
        self.overrides.data = Some(path.into());
        self
    }

    /// Makes the broker node `id` of the cluster `peers`.
    pub fn node(mut self, id: u32, peers: Peers) -> Builder {
        (self.overrides.node, self.overrides.peers) = (Some(id), Some(peers));
        self
    }

    /// Creates a topic, unless it exists, before the broker reports ready.
    pub fn topic(self, topic: impl Into<NewTopic>) -> Builder {
        self.topics([topic.into()])
    }

    /// Like [`Builder::topic`], for several.
    pub fn topics(mut self, topics: impl IntoIterator<Item = NewTopic>) -> Builder {
        self.topics.extend(topics);
        self
    }

    /// Makes SIGTERM and SIGINT shut the broker down, and SIGHUP reload its certificates and
    /// secrets. By default it installs no signal handlers.
    pub fn handle_signals(self) -> Builder {
        Builder { handles_signals: true, ..self }
    }

    /// Declares that the program opens the port that [`Bound::http`] describes. Otherwise the
    /// `http.*` keys are dropped with a warning.
    pub fn serve_http(mut self) -> Builder {
        self.layout.serves_http = true;
        self
    }

    /// Records up to `max_bytes` of the broker's events, for deterministic replay. `build`
    /// identifies the program, since only the same build can replay them.
    pub fn record(self, path: impl Into<PathBuf>, max_bytes: u64, build: String) -> Builder {
        Builder { recording: Some(Recording { path: path.into(), max_bytes, build }), ..self }
    }

    /// Starts the broker on its own thread and waits until it is ready. A node of a cluster is
    /// ready only once it has reached the others.
    pub fn start(self) -> Result<Broker> {
        self.bind()?.open()?.start()
    }

    /// Validates the configuration and binds the ports, without touching the data directory. For
    /// programs that need the steps of [`Builder::start`] separately.
    pub fn bind(self) -> Result<Bound> {
        Bound::new(self, None)
    }
}
