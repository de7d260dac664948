//! `sordini test`: brokers for tests, in memory, that fail on demand.

use crate::serve::logs;
use crate::units::setting;
use anyhow::{Context, Result, ensure};
use clap::Args;
use sordini_broker::resolve;
use sordini_broker::testing::{Fault, parse_faults};
use sordini_client::Address;
use sordini_http::testing::{BrokerSpec, TestServer};
use std::os::unix::process::parent_id;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

/// The environment's variable that holds the token, where a command line would show it to others.
const TOKEN_VARIABLE: &str = "SORDINI_TEST_TOKEN";
/// How often an attached server checks that its parent process exists.
const PARENT_CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// The options of the broker `main`.
const MAIN_OPTIONS: [&str; 8] =
    ["listen", "nodes", "from", "console", "topics", "seed", "faults", "set"];

/// `sordini test`
#[derive(Args, Clone, Debug)]
pub struct TestArgs {
    /// Listen address of the first broker, named main; port 0 picks a free port [default:
    /// 127.0.0.1:9092, unless listeners is set]
    #[arg(long, short, value_name = "HOST:PORT")]
    listen: Option<Address>,
    /// Number of nodes of the first broker, 1 to 9; they listen on consecutive ports
    #[arg(long, value_name = "COUNT")]
    nodes: Option<u16>,
    /// Start the first broker from the newest recovery point in this object store, which is only
    /// read: s3://BUCKET/PREFIX, az://CONTAINER/PREFIX, gs://BUCKET/PREFIX or file:///DIRECTORY
    #[arg(long, value_name = "URL")]
    from: Option<String>,
    /// Address of the HTTP API that creates brokers and injects faults
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:9080")]
    http: Address,
    /// Address for the first broker's web console, schema registry and REST proxy; off by default
    #[arg(long, value_name = "HOST:PORT")]
    console: Option<Address>,
    /// Bearer token for the HTTP API; required if other machines can reach it [default:
    /// $SORDINI_TEST_TOKEN]
    #[arg(long, value_name = "TEXT")]
    token: Option<String>,
    /// Create this topic at startup; may be repeated
    #[arg(long = "topic", value_name = "NAME[:PARTITIONS[:REPLICAS[:POLICY]]]")]
    topics: Vec<String>,
    /// Random seed for probabilistic faults
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// TOML file with a [[fault]] table for each fault to inject from the start
    #[allow(rustdoc::broken_intra_doc_links)] // TOML, in a help text
    #[arg(long, value_name = "FILE")]
    faults: Option<PathBuf>,
    /// Set a broker configuration key; may be repeated
    #[arg(long = "set", short, value_name = "KEY=VALUE", value_parser = setting)]
    set: Vec<(String, String)>,
    /// Serve one test runner: print the API's URL as JSON, start no broker, and exit when stdin
    /// closes or the parent process ends
    #[arg(long, conflicts_with_all = MAIN_OPTIONS, conflicts_with = "http")]
    attached: bool,
    /// Log level: error, warn, info or debug [default: $RUST_LOG, info; warn with --attached]
    #[arg(long = "log", value_name = "LEVEL")]
    log: Option<String>,
}

/// Serves brokers until it is told to end. Nothing is left then.
pub fn run(args: &TestArgs) -> Result<()> {
    let level = args.log.as_deref().or(args.attached.then_some("warn"));
    logs::start(logs::LogFormat::default(), level)?;
    let token = args.token.clone().or_else(|| std::env::var(TOKEN_VARIABLE).ok());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    match args.attached {
        true => {
            let served = runtime.block_on(serve_attached(token));
            // Nobody needs the results of actions that are still running.
            runtime.shutdown_background();
            served
        }
        false => runtime.block_on(serve_standalone(args, token)),
    }
}

async fn serve_standalone(args: &TestArgs, token: Option<String>) -> Result<()> {
    let has_token = token.as_ref().is_some_and(|token| !token.is_empty());
    let server = TestServer::bind(resolve(&args.http)?, token)?;
    let config = args.set.iter().cloned().collect();
    let (nodes, topics) = (args.nodes, args.topics.clone());
    let mut spec = BrokerSpec { nodes, topics, seed: args.seed, config, ..Default::default() };
    let console = args.console.as_ref().map(resolve).transpose()?;
    ensure!(
        has_token || console.is_none_or(|console| console.ip().is_loopback()),
        "--console can be reached from other machines, and anyone there could read and write all \
         records; set --token TEXT, or listen on 127.0.0.1"
    );
    if let Some(url) = &args.from {
        crate::backup::fork::prepare(&mut spec, url)?;
    }
    let default = (!spec.config.contains_key("listeners")).then(|| ([127, 0, 0, 1], 9092).into());
    let main = spec.start(args.listen.as_ref().map(resolve).transpose()?.or(default))?;
    for fault in args.faults.as_deref().map(read_faults).transpose()?.unwrap_or_default() {
        main.faults().inject(fault).context("in the file of faults")?;
    }
    let (address, bootstrap) = (server.address(), main.bootstrap_servers());
    let console = server.add("main", (spec, main), console)?;
    let ready = format!(
        "sordini is listening on {bootstrap} (in memory); tests order at \
         http://{address}/v1/brokers\n"
    );
    let console = console.map(|url| format!("the console and the registry are at {url}\n"));
    serve(server, &(ready + &console.unwrap_or_default())).await
}

/// Serves the process that started this one, and ends with it.
async fn serve_attached(token: Option<String>) -> Result<()> {
    let parent = parent_id();
    let server = TestServer::bind(([127, 0, 0, 1], 0).into(), token)?;
    let (close, stdin_closed) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || {
        let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        let _ = close.send(());
    });
    // The runner's forked children inherit the pipe, and can keep it open after its death.
    let orphaned = async {
        while parent_id() == parent {
            tokio::time::sleep(PARENT_CHECK_INTERVAL).await;
        }
    };
    let ready = format!("{{\"api\": \"http://{}\"}}\n", server.address());
    tokio::select! {
        served = serve(server, &ready) => served,
        _ = stdin_closed => Ok(()),
        () = orphaned => Ok(()),
    }
}

/// Prints `ready`, and serves until SIGINT or SIGTERM.
async fn serve(server: TestServer, ready: &str) -> Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    crate::output::print_or_stop(ready)?;
    tokio::select! {
        served = server.serve() => Ok(served?),
        _ = interrupt.recv() => Ok(()),
        _ = terminate.recv() => Ok(()),
    }
}

fn read_faults(path: &Path) -> Result<Vec<Fault>> {
    let text = sordini_client::text::read(path).context("cannot read the faults")?;
    let text = sordini_client::text::with_line_feeds(&text);
    parse_faults(&text).with_context(|| format!("in {}", path.display()))
}
