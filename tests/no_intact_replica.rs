//! A batch of a compacted topic is corrupt on all replicas: both ways out of docs/recovery.md.

use crate::cluster::{client, free_ports, wait_until_whole};
use crate::configured::{Node, bash};
use crate::process::until;
use crate::shell::{scratch, sordini, text};
use std::fs;
use std::path::Path;

const DOOMED: &str = "doomed";

fn damage(partition: &Path) {
    let mut found = false;
    for file in fs::read_dir(partition).expect("a directory").flatten() {
        let mut bytes = fs::read(file.path()).expect("a file");
        if let Some(at) = bytes.windows(DOOMED.len()).position(|word| word == DOOMED.as_bytes()) {
            bytes[at] ^= 1;
            fs::write(file.path(), bytes).expect("written");
            found = true;
        }
    }
    assert!(found, "{} lacks the record", partition.display());
}

#[test]
fn a_trim_or_a_restore_gives_the_batch_up() {
    let scratch = scratch();
    let (dir, ports) = (scratch.path(), free_ports::<6>());
    let address = |n: usize| format!("127.0.0.1:{}", ports[n - 1]);
    let brokers = [1, 2, 3].map(address).join(",");
    let peers = [1, 2, 3].map(|node| format!("{node}@{}", address(node + 3))).join(",");
    let start = |node: usize| {
        let config = format!(
            "node.id={node}\nlisteners=PLAINTEXT://{}\nlog.cleaner.backoff.ms=100\n",
            address(node)
        );
        Node::launch_with(dir, &node.to_string(), &config, |serve| serve.args(["--peers", &peers]))
    };
    let start_all = || {
        let mut nodes = [1, 2, 3].map(start);
        nodes.iter_mut().for_each(|node| drop(node.ready()));
        wait_until_whole(&brokers);
        nodes
    };
    let run = |words: &str, input: &str| {
        client(&words.split(' ').chain(["--broker", &brokers]).collect::<Vec<_>>(), input)
    };
    let write = |pair: &str| run("produce table -k =", pair);

    let nodes = start_all();
    run("topic create table --replicas 3 --config cleanup.policy=compact", "");
    for pair in ["a=before", &format!("b={DOOMED}"), "c=after"] {
        write(pair);
    }
    wait_until_whole(&brokers);
    nodes.into_iter().for_each(Node::stop);
    (1..=3).for_each(|node| damage(&dir.join(format!("{node}/data/table-0"))));
    assert!(bash(dir, "for n in 1 2 3; do cp -r $n/data copy$n; done").status.success());

    let nodes = start_all();
    until("KAFKA_STORAGE_ERROR", || {
        let read = sordini(["consume", "table", "--timeout", "1", "--broker", &brokers], "");
        assert!(!read.status.success(), "{}", text(&read.stdout));
        text(&read.stderr).contains("KAFKA_STORAGE_ERROR")
    });
    assert_eq!(run("consume table --from 2", ""), "after\n");
    run("topic alter table --set segment.ms=1 --set min.cleanable.dirty.ratio=0", "");
    for pair in ["c=stale", "c=latest", "d=last"] {
        write(pair);
    }
    let names_the_remedy = |node: &Node| node.log().contains("No intact replica");
    until("the leader's warning", || nodes.iter().any(names_the_remedy));
    let [one, two, three] = nodes;
    drop(three);
    fs::remove_dir_all(dir.join("3/data")).expect("its disk is lost");
    let mut three = start(3);
    three.ready();

    let unlimited = "--set retention.ms=-1 --set retention.bytes=-1";
    run(&format!("topic alter table --set cleanup.policy=compact,delete {unlimited}"), "");
    run("topic trim table -p 0 --before 2 --execute", "");
    run("topic alter table --set cleanup.policy=compact", "");
    wait_until_whole(&brokers);
    until("compaction", || run("consume table", "") == "latest\nlast\n");
    drop((one, two, three));

    assert!(bash(dir, "rm -r 1 2 3; mkdir 1").status.success());
    let paths = ["1/data", "copy1", "copy2", "copy3"].map(|name| dir.join(name));
    let paths = paths.iter().map(|path| path.to_str().expect("UTF-8"));
    let restore = ["restore", "--skip-damaged", "--node", "1", "--data"];
    client(&restore.into_iter().chain(paths).collect::<Vec<_>>(), "");
    let _nodes = start_all();
    assert_eq!(run("consume table", ""), "before\nafter\n");
}
