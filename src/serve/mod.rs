//! `sordini serve`: one broker, run until a signal ends it.

pub mod check;
mod ending;
pub mod http;
pub mod logs;
mod overrides;
mod ready;

use crate::output::story;
use crate::{build, cli};
use anyhow::Result;
use clap::Args;
use http::HttpServer;
use overrides::OverrideArgs;
use ready::Announcement;
pub use ready::notify_systemd;
use sordini_broker::{Builder, parse_topic};
use sordini_client::Security;
use sordini_client::admin::NewTopic;
use std::net::SocketAddr;
use std::path::PathBuf;

/// `sordini serve`
#[derive(Args, Clone, Debug)]
pub struct ServeArgs {
    /// Configuration file: Kafka's server.properties, or TOML
    #[arg(long, short, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    overrides: OverrideArgs,
    /// Create this topic before the broker reports ready; may be repeated
    #[arg(long = "topic", value_name = "NAME[:PARTITIONS[:REPLICAS[:POLICY]]]", value_parser = parse_topic)]
    topics: Vec<NewTopic>,
    /// Keep this file, containing the listen addresses, for as long as the broker is ready
    #[arg(long, value_name = "FILE")]
    ready_file: Option<PathBuf>,
    /// Write the listen addresses and the HTTP URL to this file as soon as the ports are bound,
    /// without waiting for other nodes, and remove it on exit
    #[arg(long, value_name = "FILE")]
    address_file: Option<PathBuf>,
    /// Record all inputs of the broker for `sordini sim replay FILE`
    #[arg(long, value_name = "FILE")]
    record: Option<PathBuf>,
    /// Maximum size of the recording; when it is reached, recording stops and the broker continues
    /// [default: 1073741824]
    #[arg(long, value_name = "BYTES")]
    record_bytes: Option<u64>,
    /// Log format
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    log_format: logs::LogFormat,
    /// Log level: error, warn, info, debug, or a filter such as info,sordini_log=debug [default:
    /// $RUST_LOG, info]
    #[arg(long = "log", value_name = "LEVEL")]
    log: Option<String>,
}

/// Runs the broker until it is told to end.
pub fn run(args: &ServeArgs) -> Result<()> {
    logs::start(args.log_format, args.log.as_deref())?;
    serve(args).or_else(ending::conclude)
}

fn serve(args: &ServeArgs) -> Result<()> {
    args.overrides.http.check_build()?;
    let builder = Builder::new().overrides(args.overrides.get()).serve_http();
    let mut builder = builder.topics(args.topics.clone()).handle_signals();
    if let Some(path) = &args.config {
        builder = builder.config_file(path);
    }
    if let Some(path) = &args.record {
        if cfg!(not(feature = "sim")) {
            tracing::warn!(
                "this build has no simulator: replay the recording with `sim replay --any-program` \
                 of a whole build of the same source"
            );
        }
        builder = builder.record(path, args.record_bytes.unwrap_or(1 << 30), build::name()?);
    } else if args.record_bytes.is_some() {
        tracing::warn!("--record-bytes has no effect without --record");
    }
    // All ports are bound before the data directory is touched.
    let bound = builder.bind()?;
    crate::allocator::set_budget(bound.memory_budget_bytes());
    let http = args.overrides.http.bind(bound.http())?;
    let scheme = if bound.http().is_some_and(|http| http.tls) { "https" } else { "http" };
    let mut server = bound.open_reserving(http.as_ref().map_or(0, HttpServer::descriptors))?;
    let url = http.as_ref().map(|http| format!("{scheme}://{}/", http.address()));
    let page = url.as_ref().map(|url| format!(", {url}")).unwrap_or_default();
    let (addresses, data) = (server.addresses(), server.data_dir().display());
    let line = format!("sordini is listening on {} (data in {data}){page}", list(addresses));
    let mut lines: String = addresses.iter().map(|address| format!("{address}\n")).collect();
    if server.is_clustered() {
        tracing::info!("bound {}{page}; clients are accepted once ready", list(addresses));
    }
    let file = args.ready_file.clone().map(|path| (path, lines.clone()));
    let mut announcement = Announcement::new(line, file)?;
    server.on_status(move |status| announcement.update(status));
    // A single broker connects to no other.
    let needs_security = http.is_some() && server.is_clustered();
    let security = if needs_security { cli::security(None)? } else { Security::default() };
    let _serving = http.map(|http| http.serve(server.monitor(), security)).transpose()?;
    lines.extend(url.map(|url| url + "\n"));
    args.address_file.iter().try_for_each(|path| ready::write(path, &lines))?;
    let ran = server.run(|ready| {
        ready.unwrap_or_else(|error| tracing::error!("not ready: {}", story(&error)));
    });
    ran.and(args.address_file.as_deref().map_or(Ok(()), ready::remove))
}

fn list(bound: &[SocketAddr]) -> String {
    bound.iter().map(SocketAddr::to_string).collect::<Vec<_>>().join(", ")
}
