//! `sordini dev`: a whole cluster in one process, for a laptop or a test.

use crate::serve::http::{self, HttpServer};
use crate::serve::{logs, notify_systemd};
use crate::units::setting;
use anyhow::{Result, ensure};
use clap::Args;
use sordini_broker::config::Overrides;
use sordini_broker::{Broker, Builder, parse_topic};
use sordini_client::Address;
use sordini_client::admin::NewTopic;
use std::path::PathBuf;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

/// How often the nodes are checked for a failure.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Nodes at most: more would only share the same two or three cores.
const NODES_MAX: u16 = 9;

/// `sordini dev`
#[derive(Args, Clone, Debug)]
pub struct DevArgs {
    /// Number of nodes
    #[arg(long, value_name = "NUMBER", default_value_t = 3)]
    nodes: u16,
    /// Address of the first node; the others use the following ports, or free ones if the port is 0
    #[arg(long, short, value_name = "HOST:PORT", default_value = "127.0.0.1:9092")]
    listen: Address,
    /// Address for the web console (with records and writes), the schema registry and the REST
    /// proxy; off by default
    #[arg(long, value_name = "HOST:PORT")]
    #[cfg_attr(not(feature = "http"), arg(help = crate::missing::HELP))]
    http: Option<Address>,
    /// Data directory, kept between runs [default: a temporary directory]
    #[arg(long, short, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Create this topic before the cluster reports ready; may be repeated
    #[arg(long = "topic", value_name = "NAME[:PARTITIONS[:REPLICAS[:POLICY]]]", value_parser = parse_topic)]
    topics: Vec<NewTopic>,
    /// Set a broker configuration key on every node; may be repeated
    #[arg(long = "set", short, value_name = "KEY=VALUE", value_parser = setting)]
    set: Vec<(String, String)>,
    /// Log level: error, warn, info or debug [default: $RUST_LOG, warn]
    #[arg(long = "log", value_name = "LEVEL")]
    log: Option<String>,
}

/// Runs the cluster until it is told to end.
pub fn run(args: &DevArgs) -> Result<()> {
    logs::start(logs::LogFormat::default(), args.log.as_deref().or(Some("warn")))?;
    ensure!(
        (1..=NODES_MAX).contains(&args.nodes),
        "--nodes {}: expected 1 to {NODES_MAX}",
        args.nodes
    );
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    // Installed first, so that a signal during the start still removes a temporary directory.
    let (mut terminate, mut interrupt) = {
        let _runtime = runtime.enter();
        (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?)
    };
    let (listen, data, set) = (Some(args.listen.clone()), args.data.clone(), args.set.clone());
    let builder =
        Builder::ephemeral().overrides(Overrides { listen, data, set, ..Default::default() });
    let http = args.http.as_ref().map(http::bind_for_development).transpose()?;
    http::warn_of_unused_variables(http.is_some(), &[http::TOKEN_VARIABLE]);
    let cluster = builder.topics(args.topics.clone()).start_cluster(args.nodes)?;
    let serve = |http: HttpServer| http.serve(cluster.nodes()[0].monitor(), Default::default());
    let serving = http.map(serve).transpose()?;
    let page = serving.as_ref().map(|http| format!(", {}", http.url())).unwrap_or_default();
    notify_systemd();
    let (servers, data) = (cluster.bootstrap_servers(), cluster.data_dir().display());
    let stays = if args.data.is_some() { "" } else { ", which goes at the end" };
    let line = format!("sordini is listening on {servers} (data in {data}{stays}){page}\n");
    crate::output::print_or_stop(&line)?;
    runtime.block_on(async {
        while cluster.nodes().iter().all(Broker::is_running) {
            tokio::select! {
                () = tokio::time::sleep(POLL_INTERVAL) => {}
                _ = interrupt.recv() => break,
                _ = terminate.recv() => break,
            }
        }
    });
    serving.iter().for_each(|http| http.close_consumers());
    cluster.stop()
}
