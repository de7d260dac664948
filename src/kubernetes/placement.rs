//! What only the API server knows about a pod: its machine's zone, and its Service's address.

use super::api::{Api, POLL, address};
use super::objects::find;
use anyhow::{Context, Result};
use clap::Args;
use serde_json::Value;
use std::path::PathBuf;

/// `sordini kubernetes locate`
#[derive(Args, Debug)]
pub struct LocateArgs {
    /// Directory for the files `rack` and `address`
    output: PathBuf,
    /// The Kubernetes node that runs the pod
    #[arg(long, value_name = "NAME")]
    machine: String,
    /// The machine's label that names the rack
    #[arg(long, value_name = "LABEL")]
    rack_label: Option<String>,
    /// The pod's NodePort or LoadBalancer Service
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// The host to advertise [default: the load balancer's]
    #[arg(long)]
    host: Option<String>,
    /// Advertise the machine's address of this type, such as ExternalIP
    #[arg(long, value_name = "TYPE", conflicts_with = "host")]
    address_type: Option<String>,
}

pub fn run(args: &LocateArgs) -> Result<()> {
    let (api, name) = (Api::of_this_pod()?, &args.machine);
    let machine = || -> Result<Value> {
        api.get(&format!("nodes/{name}"))?.with_context(|| format!("there is no machine {name}"))
    };
    let write = |file: &str, value: &str| {
        eprintln!("{file}: {value}");
        let path = args.output.join(file);
        std::fs::write(&path, value).with_context(|| format!("cannot write {}", path.display()))
    };
    if let Some(label) = &args.rack_label {
        let machine = machine()?;
        let rack = machine["metadata"]["labels"][label.as_str()].as_str();
        let missing = || format!("the machine {name} lacks the label {label}; see rackLabel");
        write("rack", rack.with_context(missing)?)?;
    }
    let Some(service) = &args.service else { return Ok(()) };
    let mut host = args.host.clone();
    if let Some(kind) = &args.address_type {
        let machine = machine()?;
        let found = find(&machine["status"]["addresses"], "type", kind)["address"].as_str();
        let missing = || format!("the machine {name} has no {kind}; see external.addressType");
        host = Some(found.with_context(missing)?.to_owned());
    }
    eprintln!("waiting until the Service {service} has an address");
    loop {
        let found = api.get(&format!("services/{service}"))?;
        if let Some(address) = found.and_then(|found| advertised(&found, host.as_deref())) {
            return write("address", &address);
        }
        std::thread::sleep(POLL);
    }
}

fn advertised(service: &Value, host: Option<&str>) -> Option<String> {
    let port = if service["spec"]["type"] == "NodePort" { "nodePort" } else { "port" };
    let ingress = &service["status"]["loadBalancer"]["ingress"][0];
    let host = host.or(ingress["hostname"].as_str()).or(ingress["ip"].as_str())?;
    Some(address(host, service["spec"]["ports"][0][port].as_u64()?))
}
