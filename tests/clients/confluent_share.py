"""confluent-kafka's ShareConsumer. `steps.py` describes the command line."""

import time
from contextlib import closing

import confluent_kafka as kafka
from confluent_kafka import AcknowledgeType, admin
from steps import Runner, check

runner = Runner("confluent-share", kafka.libversion()[0])
BASE = {"bootstrap.servers": runner.args.bootstrap, **runner.config()}
administrator = admin.AdminClient(BASE)
PATIENCE = 60


def create(topic, partitions=1, config=None):
    new = admin.NewTopic(topic, partitions, runner.args.rf, config=config or {})
    administrator.create_topics([new])[topic].result(PATIENCE)


def queue(what, partitions, records, config=None):
    """A topic with numbers, and a group of the same name that starts at its beginning."""
    name = runner.name(what)
    create(name, partitions)
    keys = {"share.auto.offset.reset": "earliest", **(config or {})}
    operation = admin.AlterConfigOpType.SET
    entries = [admin.ConfigEntry(k, v, incremental_operation=operation) for k, v in keys.items()]
    group = admin.ConfigResource(admin.ResourceType.GROUP, name, incremental_configs=entries)
    administrator.incremental_alter_configs([group])[group].result(PATIENCE)
    producer = kafka.Producer(BASE | {"enable.idempotence": True})
    for number in range(records):
        producer.produce(name, str(number), partition=number % partitions)
    check(producer.flush(PATIENCE) == 0, "records are unacknowledged")
    return name


def member(name, mode):
    consumer = kafka.ShareConsumer(BASE | {"group.id": name, "share.acknowledgement.mode": mode})
    consumer.subscribe([name])
    return consumer


def work(members, count, verdict=None):
    """Returns the value and the delivery count of so many deliveries."""
    seen, deadline = [], time.monotonic() + PATIENCE
    while len(seen) < count:
        check(time.monotonic() < deadline, "only %d of %d arrived", len(seen), count)
        for consumer in members:
            for message in consumer.poll(0.1):
                check(message.error() is None, "%s", message.error())
                seen.append((int(message.value()), message.delivery_count()))
                if verdict:
                    consumer.acknowledge(message, verdict(*seen[-1]))
            errors = [error for error in consumer.commit_sync(PATIENCE).values() if error]
            check(not errors, "acknowledgements failed: %s", errors)
    return sorted(seen)


@runner.step("share")
def two_members_get_each_record_once():
    name = queue("once", 3, 3000)
    with member(name, "implicit") as first, member(name, "implicit") as second:
        check(work([first, second], 3000) == [(n, 1) for n in range(3000)], "wrong deliveries")


@runner.step("share")
def rejected_and_exhausted_records_become_dead_letters():
    letters = "dlq." + runner.name("letters")
    create(letters, config={"errors.deadletterqueue.group.enable": "true"})
    config = {
        "share.delivery.count.limit": "3",
        "errors.deadletterqueue.topic.name": letters,
        "errors.deadletterqueue.copy.record.enable": "true",
    }
    name = queue("dead", 1, 3, config)
    verdicts = [AcknowledgeType.ACCEPT, AcknowledgeType.RELEASE, AcknowledgeType.REJECT]
    with member(name, "explicit") as consumer:
        seen = work([consumer], 5, lambda number, _: verdicts[number])
    check(seen == [(0, 1), (1, 1), (1, 2), (1, 3), (2, 1)], "deliveries: %s", seen)
    with closing(kafka.Consumer(BASE | {"group.id": name + "-letters"})) as reader:
        reader.assign([kafka.TopicPartition(letters, 0, 0)])
        found = reader.consume(2, PATIENCE)
        found = [(m.value(), dict(m.headers())["__dlq.errors.delivery.count"]) for m in found]
    check(sorted(found) == [(b"1", b"3"), (b"2", b"1")], "dead letters: %s", found)


runner.main()
