//! The commands as users of Kafka's tools and kcat type them.

use crate::broker::Broker;
use crate::shell::{Shell, scratch, sordini, text};

fn run(line: &str) -> (bool, String) {
    let out = sordini(line.split(' '), "");
    (out.status.success(), text(&out.stdout) + &text(&out.stderr))
}

fn sorted(text: &str) -> Vec<&str> {
    let mut lines: Vec<&str> = text.lines().collect();
    lines.sort_unstable();
    lines
}

#[test]
fn help_is_a_command() {
    assert_eq!(run("help"), run("--help"));
    assert_eq!(run("help topic trim"), run("topic trim --help"));
    assert!(run("topic help").1.contains("trim"));
}

#[test]
fn brokers_are_named_as_in_kafkas_tools() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    let addr = shell.broker.addr;
    for option in ["--bootstrap-server ", "--brokers ", "-b PLAINTEXT://", "-X bootstrap.servers="]
    {
        let (is_up, said) = run(&format!("health {option}{addr}"));
        assert!(is_up && said.contains(&addr.to_string()), "{option}: {said}");
    }
    let (_, said) = run(&format!("health -b SASL_SSL://{addr} -X security.protocol=PLAINTEXT"));
    assert!(said.contains("SASL_SSL://, but security.protocol=PLAINTEXT"), "{said}");
    assert!(shell.refused("health -X acks=1").contains("-X acks: this command does not support"));
}

#[test]
fn client_properties_authenticate_and_override_the_file() {
    let dir = scratch();
    let args = [
        "--set=listeners=SASL_PLAINTEXT://:0",
        "--set=sasl.enabled.mechanisms=PLAIN",
        "--set=listener.name.sasl_plaintext.plain.sasl.jaas.config=P required user_al=\"tea\";",
    ];
    let broker = Broker::start(&dir.path().join("data"), &args);
    let file = dir.path().join("client.properties");
    let wrong = "sasl.mechanism=PLAIN\nsasl.jaas.config=P required username=al password=no;";
    std::fs::write(&file, wrong).expect("written");
    let list = format!(
        "topic list -b SASL_PLAINTEXT://{} --command-config {}",
        broker.addr,
        file.display()
    );
    assert!(run(&list).1.contains("invalid username or password"));
    let (is_in, said) = run(&format!("{list} -X sasl.username=al -X sasl.password=tea"));
    assert!(is_in, "{said}");
}

#[test]
fn kafkas_options_and_properties_reach_the_producer_and_the_consumer() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    shell.ok("topic create t --replication-factor 1");
    assert!(shell.refused("topic create u -r 3").contains("factor of 3 cannot be reached"));
    shell.fed("produce --topic t -X compression.type=zstd -X batch.size=100", "a\nb\nc\n");
    assert_eq!(shell.ok("consume --topic t --from-beginning --max-messages 2"), "a\nb\n");
    assert_eq!(shell.ok("consume -t t -o 1 -n 1 --format %s"), "b");
    assert_eq!(shell.ok("consume t -X auto.offset.reset=latest"), "");
    assert_eq!(shell.ok("consume t -X auto.offset.reset=latest --from-beginning -n 1"), "a\n");
    assert!(shell.refused("consume t -X isolation.level=x").contains("expected read_committed"));
    let refused = shell.refused("produce t -X acks=1 -X enable.idempotence=true");
    assert!(refused.contains("needs --acks all"), "{refused}");
}

#[test]
fn relative_times_select_records_to_read_and_to_trim() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    let old = sordini_client::time::now_ms() - 2 * 3_600_000;
    let lines = format!("{{\"value\":\"old\",\"timestamp\":{old}}}\n{{\"value\":\"new\"}}\n");
    shell.fed("produce t --json", &lines);
    assert_eq!(shell.ok("consume t --from @-1h"), "new\n");
    assert_eq!(shell.ok("consume t --from -1d"), "old\nnew\n");
    assert!(shell.ok("topic trim t --before @-1h").contains("add --execute to trim 1 offset"));
    assert_eq!(shell.ok("consume t"), "old\nnew\n");
    assert!(shell.ok("topic trim t --before @-1h --execute").contains("trimmed 1 offset from t"));
    assert_eq!(shell.ok("consume t"), "new\n");
}

#[test]
fn trim_deletes_only_what_was_selected_and_nothing_if_an_offset_is_past_the_end() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    shell.ok("topic create t --partitions 2");
    shell.fed("produce t -p 0", "a\nb\nc\n");
    shell.fed("produce t -p 1", "x\n");
    assert!(shell.refused("topic trim t --before 2 --execute").contains("past the end of t-1"));
    assert_eq!(sorted(&shell.ok("consume t")), ["a", "b", "c", "x"]);
    shell.ok("topic trim t --before 2 -p 0 --execute");
    assert!(shell.ok("topic trim t --before 1 -p 0 --execute").contains("trimmed 0 offsets"));
    assert_eq!(sorted(&shell.ok("consume t")), ["c", "x"]);
    shell.ok("topic trim t --before end --execute");
    assert_eq!(shell.ok("consume t"), "");
}

#[test]
fn several_topics_are_read_and_committed_each_on_its_own() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &["--set", "group.initial.rebalance.delay.ms=0"]);
    let shell = Shell { broker };
    shell.fed("produce a", "1\n2\n3\n");
    shell.fed("produce b", "4\n");
    let read = |words: &str| shell.ok(&format!("consume {words} --format %n%v\\n"));
    assert_eq!(sorted(&read("b a -t b")), ["a1", "a2", "a3", "b4"]);
    assert_eq!(sorted(&read("b a --group g")), ["a1", "a2", "a3", "b4"]);
    shell.fed("produce a", "5\n");
    shell.fed("produce b", "6\n");
    assert_eq!(sorted(&read("a b -X group.id=g")), ["a5", "b6"]);
}
