// What console.js looks at, beyond the topics of tests/interop/console.rs.
"use strict";

const assert = require("node:assert/strict");
const kafkajs = require("kafkajs");

/** It would do something if it were taken for HTML or a URL, and reverse what follows it. */
const HOSTILE = "<img src=x onerror=alert(1)>/?#%&\u202e\u0007\"'";
/** The same as the console must show it. */
const SHOWN = "<img src=x onerror=alert(1)>/?#%&⟨U+202E⟩⟨U+0007⟩\"'";
/** The registry refuses control characters in a subject. */
const SUBJECT = HOSTILE.replace("\u0007", "");
const SHOWN_SUBJECT = SHOWN.replace("⟨U+0007⟩", "");
/** 2^53 + 1, which a JavaScript number cannot hold. */
const EXACT = "9007199254740993";
const LOGIN = { username: "admin", password: "pw" };

async function register(url, subject, schema, references = []) {
  const response = await fetch(`${url}subjects/${encodeURIComponent(subject)}/versions`, {
    method: "POST",
    headers: { Authorization: `Basic ${btoa("admin:pw")}`, "Content-Type": "application/json" },
    body: JSON.stringify({ schema: JSON.stringify(schema), references }),
  });
  assert.equal(response.status, 200, await response.clone().text());
  return (await response.json()).id;
}

/** Returns the ID of a schema with one long. */
async function addSchemas(url) {
  const fields = [{ name: "cents", type: "long" }];
  const money = { type: "record", name: "Money", doc: HOSTILE, fields };
  const id = await register(url, SUBJECT, money);
  const references = [{ name: "Money", subject: SUBJECT, version: 1 }];
  const payment = { type: "record", name: "Payment", fields: [{ name: "sum", type: "Money" }] };
  await register(url, "payments-value", payment, references);
  payment.fields.push({ name: "note", type: "string", default: "" });
  await register(url, "payments-value", payment, references);
  return id;
}

async function addRecords(producer, schema) {
  const start = Date.now() - 60_000;
  const messages = Array.from({ length: 120 }, (_, n) => ({
    partition: n % 2,
    timestamp: String(start + n),
    key: `user-${n % 7}`,
    value: `{"event":${n},"page":"/products/${n * 31}"}`,
  }));
  await producer.send({ topic: "events", messages });
  const zigzagExact = "8280808080808020";
  const framed = (id) => Buffer.from(id.toString(16).padStart(10, "0") + zigzagExact, "hex");
  const odd = [
    { key: "large", value: "long ".repeat(20_000) },
    { key: Buffer.from([0xff, 0x00]), value: framed(999) },
    { key: "deleted", value: null },
    { key: "json", value: `{"id":${EXACT},"ratio":1.10,"tags":[],"nested":{"a":[1,"x,y"]}}` },
    { key: "avro", value: framed(schema) },
    { key: HOSTILE, value: HOSTILE, headers: { [HOSTILE]: HOSTILE, trace: "4bf92f35" } },
  ];
  const together = odd.map((one) => ({ ...one, partition: 0 }));
  await producer.send({ topic: "payments", messages: together });
  return start;
}

/** Two amounts with Long keys, of which the first is the larger and is stored as "91". */
async function addInvoices(url, producer) {
  const total = { type: "bytes", logicalType: "decimal", precision: 10, scale: 2 };
  const at = { type: "long", logicalType: "timestamp-millis" };
  const fields = [{ name: "total", type: total }, { name: "at", type: at }];
  const id = await register(url, "wide-value", { type: "record", name: "Invoice", fields });
  const messages = ["3931", "07cf"].map((cents, n) => ({
    partition: 0,
    key: Buffer.from(`00000001000000${n}f`, "hex"),
    value: Buffer.from(`${id.toString(16).padStart(10, "0")}04${cents}d00f`, "hex"),
    headers: { source: "web", trace: "4bf92f35" },
  }));
  await producer.send({ topic: "wide", messages });
}

/** One is throttled to take many minutes, and one waits for node 3. */
async function addReassignments(admin, producer) {
  const replicaAssignment = [0, 1].map((partition) => ({ partition, replicas: [1] }));
  await admin.createTopics({ topics: [{ topic: "moving", replicaAssignment }] });
  const messages = [{ partition: 0, value: "x".repeat(100_000) }];
  for (let n = 0; n < 40; n++) {
    await producer.send({ topic: "moving", messages });
  }
  const configEntries = [{ name: "reassignment.throttled.rate", value: "5000" }];
  const broker = { type: kafkajs.ConfigResourceTypes.BROKER, name: "1", configEntries };
  await admin.alterConfigs({ resources: [broker] });
  const partitionAssignment = [{ partition: 0, replicas: [2] }, { partition: 1, replicas: [1, 3] }];
  await admin.alterPartitionReassignments({ topics: [{ topic: "moving", partitionAssignment }] });
}

/** Adds schemas, records, an ACL, a group with a member, and reassignments. */
async function prepare({ broker, console: url }) {
  const kafka = new kafkajs.Kafka({
    brokers: [broker],
    clientId: HOSTILE,
    sasl: { mechanism: "plain", ...LOGIN },
    logLevel: kafkajs.logLevel.NOTHING,
  });
  const [admin, consumer] = [kafka.admin(), kafka.consumer({ groupId: HOSTILE })];
  const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner });
  await Promise.all([admin, consumer, producer].map((client) => client.connect()));
  const schema = await addSchemas(url);
  const start = await addRecords(producer, schema);
  await addInvoices(url, producer);
  await consumer.subscribe({ topic: "orders" });
  await consumer.run({ autoCommit: false, eachMessage: async () => {} });
  // A fetch from beyond the end would make it reset the offset.
  consumer.pause([{ topic: "orders" }]);
  await consumer.commitOffsets([{ topic: "orders", partition: 0, offset: EXACT }]);
  const acl = {
    resourceType: kafkajs.AclResourceTypes.GROUP,
    resourceName: HOSTILE,
    resourcePatternType: kafkajs.ResourcePatternTypes.PREFIXED,
    principal: `User:${HOSTILE}`,
    host: "*",
    operation: kafkajs.AclOperationTypes.READ,
    permissionType: kafkajs.AclPermissionTypes.DENY,
  };
  // Or kafkajs asks for all topics, and fails on the offline partition.
  await admin.fetchTopicOffsets("orders");
  await admin.createAcls({ acl: [acl] });
  await addReassignments(admin, producer);
  return { producer, schema, start };
}

module.exports = { EXACT, HOSTILE, LOGIN, SHOWN, SHOWN_SUBJECT, prepare };
