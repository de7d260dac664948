//! Several nodes on each machine, with the machine as their rack.

use crate::broker::Broker;
use crate::metrics::{HTTP, page};
use crate::nodes::{Layout, start_all};
use crate::process::until;
use crate::shell::{Shell, root, scratch, text};
use std::fs;

/// The options of `serve` that a unit adds to the configuration file and the data directory.
fn unit_options(id: usize, nodes: &str) -> Vec<String> {
    let unit = fs::read_to_string(root().join("package/sordini@.service")).expect("the unit");
    let start = unit.lines().find(|line| line.starts_with("ExecStart=")).expect("a command");
    let options = start.split_once(" --node %i ").expect("the instance is the node").1;
    let options = options.replace("%i", &id.to_string()).replace("${MACHINE_NODES}", nodes);
    options.split(' ').map(str::to_owned).collect()
}

#[test]
fn a_cluster_of_three_machines_survives_the_loss_of_one() {
    let (dir, layout) = (scratch(), Layout::new(6));
    let start = |id: usize| {
        let rack = format!("broker.rack={}", ["a", "b", "c"][(id - 1) % 3]);
        let options = unit_options(id, "2");
        let args = Vec::from_iter(options.iter().map(String::as_str).chain(["--set", &rack]));
        layout.start(id, dir.path(), &args)
    };
    let mut nodes = start_all(1..=6, start);
    let shell = Shell { broker: nodes.remove(1) };
    let said = |words: &str| {
        let out = shell.run(words, "");
        text(&out.stdout) + &text(&out.stderr)
    };
    until("all nodes", || said("cluster check").contains("the cluster is healthy"));
    shell.ok("topic create spread --partitions 6 --replicas 3");
    assert_eq!(shell.ok("cluster check --can-stop rack:a --wait 60"), "rack a can be stopped\n");
    assert!(shell.refused("cluster check --can-stop rack:d").contains("there is no rack d"));

    shell.ok("topic create crowded --partitions 1 --replicas 3");
    shell.ok("reassignment start crowded-0=1,4,2");
    until("the warning", || {
        said("cluster check").contains("crowded has 1 partition with no majority without rack a")
    });
    assert!(said("cluster check --can-stop rack:a").contains("crowded-0 would have"));
    shell.ok("cluster check --can-stop 1 --wait 60");

    shell.fed("produce spread", &"before\n".repeat(10));
    // Nodes 1 and 4.
    [nodes.remove(2), nodes.remove(0)].into_iter().for_each(Broker::kill);
    shell.fed("produce spread --idempotent", &"after\n".repeat(10));
    assert_eq!(shell.ok("consume spread").lines().count(), 20);
    until("rack b to be needed", || {
        said("cluster check --can-stop rack:b").contains("rack b cannot be stopped")
    });
}

#[test]
fn the_instances_of_the_unit_are_confined_like_the_service() {
    let lines = |name: &str| {
        let unit = fs::read_to_string(root().join("package").join(name)).expect("the unit");
        let own = ["#", "Description=", "ExecStart", "BindPaths=", "User="];
        let shared = unit.lines().filter(|line| !own.iter().any(|key| line.starts_with(key)));
        Vec::from_iter(shared.map(str::to_owned))
    };
    assert_eq!(lines("sordini@.service"), lines("sordini.service"));
}

#[test]
fn nodes_divide_the_machine() {
    let dir = scratch();
    let args = [&HTTP[..], &["--set", "machine.nodes=1024", "--set", "num.disk.read.threads=5"]];
    let shell = Shell { broker: Broker::start(dir.path(), &args.concat()) };
    let config = shell.ok("broker config 1 --all");
    let value = |key: &str| -> u64 {
        let row = config.lines().find(|row| row.split_whitespace().next() == Some(key));
        row.and_then(|row| row.split_whitespace().nth(1)?.parse().ok()).expect(key)
    };
    assert_eq!((value("num.network.threads"), value("num.disk.read.threads")), (0, 5));
    assert!(value("memory.budget.bytes") < 512 << 20, "on a machine with less than 1 TiB");
    until("five readers", || {
        // Only Linux has this directory.
        let Ok(tasks) = fs::read_dir(format!("/proc/{}/task", shell.broker.pid())) else {
            return true;
        };
        let names = tasks.flatten().flat_map(|task| fs::read_to_string(task.path().join("comm")));
        names.filter(|name| name.trim() == "disk-read").count() == 5
    });
    let page = page(&shell.broker);
    let busy =
        page.lines().find_map(|line| line.strip_prefix("sordini_event_loop_busy_seconds_total "));
    assert!(busy.expect("the metric").parse::<f64>().expect("a number") > 0.0);
}
