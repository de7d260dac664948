//! `sordini test`: brokers for tests, in memory, that fail on demand.

use crate::serve::logs;
use crate::topic::pair;
use anyhow::{Context, Result, ensure};
use clap::Args;
use sordini_broker::resolve;
use sordini_broker::testing::Fault;
use sordini_client::Address;
use sordini_http::testing::{BrokerSpec, TestServer};
use std::path::PathBuf;

/// The environment's variable that holds the token, where a command line would show it to others.
const TOKEN_VARIABLE: &str = "SORDINI_TEST_TOKEN";

/// `sordini test`
#[derive(Args, Clone, Debug)]
pub struct TestArgs {
    /// Listen address of the first broker, named main; port 0 picks a free port
    #[arg(long, short, value_name = "HOST:PORT", default_value = "127.0.0.1:9092")]
    listen: Address,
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
    #[arg(long, value_name = "FILE")]
    faults: Option<PathBuf>,
    /// Set a broker configuration key; may be repeated
    #[arg(long = "set", short, value_name = "KEY=VALUE", value_parser = pair)]
    set: Vec<(String, String)>,
    /// Log level: error, warn, info or debug [default: $RUST_LOG, info]
    #[arg(long = "log", value_name = "LEVEL")]
    log: Option<String>,
}

#[derive(serde::Deserialize)]
#[serde(deny_unknown_fields)]
struct FaultFile {
    #[serde(default)]
    fault: Vec<Fault>,
}

/// Serves brokers until it is told to end. Nothing is left then.
pub fn run(args: &TestArgs) -> Result<()> {
    logs::start(logs::LogFormat::default(), args.log.as_deref())?;
    let token = args.token.clone().or_else(|| std::env::var(TOKEN_VARIABLE).ok());
    let has_token = token.as_ref().is_some_and(|token| !token.is_empty());
    let server = TestServer::bind(resolve(&args.http)?, token)?;
    let config = args.set.iter().cloned().collect();
    let spec =
        BrokerSpec { topics: args.topics.clone(), seed: args.seed, config, ..Default::default() };
    let console = args.console.as_ref().map(resolve).transpose()?;
    ensure!(
        has_token || console.is_none_or(|console| console.ip().is_loopback()),
        "--console can be reached from other machines, and anyone there could read and write all \
         records; set --token TEXT, or listen on 127.0.0.1"
    );
    let main = spec.start(resolve(&args.listen)?)?;
    for fault in args.faults.as_ref().map(faults).transpose()?.unwrap_or_default() {
        main.faults().inject(fault).context("in the file of faults")?;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let (address, bootstrap) = (server.address(), main.bootstrap_servers());
        let console = server.add("main", (spec, main), console)?;
        let ready = format!(
            "sordini is listening on {bootstrap} (in memory); tests order at http://{address}/v1/brokers\n"
        );
        let console = console.map(|url| format!("the console and the registry are at {url}\n"));
        crate::output::print(&(ready + &console.unwrap_or_default()))?;
        let mut term = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
        tokio::select! {
            served = server.serve() => Ok(served?),
            _ = tokio::signal::ctrl_c() => Ok(()),
            _ = term.recv() => Ok(()),
        }
    })
}

fn faults(path: &PathBuf) -> Result<Vec<Fault>> {
    let text = std::fs::read_to_string(path)
        .with_context(|| format!("cannot read the faults in {}", path.display()))?;
    let file: FaultFile =
        toml::from_str(&text).with_context(|| format!("in {}", path.display()))?;
    Ok(file.fault)
}
