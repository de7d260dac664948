// Each method of Broker, against a real server.
"use strict";

const assert = require("node:assert/strict");
const { test } = require("node:test");
const { setTimeout } = require("node:timers/promises");
const { Kafka, logLevel } = require("kafkajs");
const { Broker, Refused, RestartFailed } = require("../../../clients/node");
const { apiVersions } = require("./support.js");

async function start(t, ...topicsAndOptions) {
  const broker = await Broker.start(...topicsAndOptions);
  t.after(() => broker.end());
  return broker;
}

async function answers(broker, clients) {
  const answered = [];
  for (const client of clients) {
    answered.push(await apiVersions(broker, client));
  }
  return answered;
}

test("every field of a fault reaches the broker", async (t) => {
  const broker = await start(t, { seed: 3 });
  let fault = await broker.fault("disconnect", { api: "ApiVersions", nth: 2, note: "the second" });
  assert.deepEqual(await answers(broker, "aaa"), [true, false, true]);
  assert.equal(await fault.hits("1s"), 1);
  assert.equal((await broker.log()).filter((line) => line.client === "a").length, 3);
  assert.deepEqual(await broker.log(1e9), []);
  assert.equal((await broker.report()).faults[0].fault.note, "the second");
  assert.match(await broker.timeline(), /<html/);
  await fault.end();

  fault = await broker.fault("disconnect", { chance: 0.5, times: 0 });
  const lost = (await answers(broker, "a".repeat(40))).filter((answered) => !answered).length;
  assert.ok(lost > 0 && lost < 40);
  assert.equal(await fault.hits(), lost);
  await fault.end();

  await broker.fault("disconnect", { times: 0, total: 2 });
  assert.deepEqual(await answers(broker, "abc"), [false, false, true]);
  await broker.fault("disconnect", { for: "5m" });
  assert.deepEqual(await answers(broker, "aaa"), [false, false, false]);
  await broker.calm();
  assert.ok(await apiVersions(broker));
});

test("wrong input is rejected with its reason", async (t) => {
  const broker = await start(t, "orders");
  await assert.rejects(
    broker.fault("disconnect", { topik: "orders" }),
    (error) => error instanceof Refused && error.status === 400 && /`topik`/.test(error.message),
  );
  await assert.rejects(broker.records("orders", { committed: true }), /unknown option committed/);
  await assert.rejects(broker.waitForGroup("billing", { timeout: "3s" }), /milliseconds/);
  await assert.rejects(broker.produce("orders", ["a", "b"]), /each record as an argument/);
  assert.throws(() => new Broker("orders"), /Broker.start/);
});

test("records keep their text and bytes", async (t) => {
  const broker = await start(t, "orders:1");
  const bytes = Buffer.from([0, 255]);
  const headers = { text: "é", none: null, bytes };
  const binary = { key: bytes, value: bytes, headers };
  await broker.produce("orders", "naïve", Buffer.alloc(0), null, binary);
  const records = await broker.records("orders");
  assert.deepEqual(
    records.map((record) => [record.offset, record.key, record.value, record.headers]),
    [
      [0, null, "naïve", {}],
      [1, null, "", {}],
      [2, null, null, {}],
      [3, bytes, bytes, headers],
    ],
  );
  await broker.act("hang", { topic: "orders" });
  assert.equal((await broker.records("orders")).length, 4);
  assert.equal((await broker.records("orders", { isolation: "read_uncommitted" })).length, 5);
  await broker.reset();
  assert.deepEqual(await broker.records("orders"), []);
});

test("waiting for a group ends with its commit, or names the lag", async (t) => {
  const broker = await start(t, "orders:1");
  const groupId = "a/b c?";
  await broker.produce("orders", "1", "2");
  const topics = ["orders"];
  await assert.rejects(broker.waitForGroup(groupId, { topics, timeout: 100 }), /lag of 2/);
  await assert.rejects(broker.waitForGroup(groupId, { timeout: 100 }), /topics/);

  const consumer = new Kafka({ brokers: broker.brokers, logLevel: logLevel.NOTHING }).consumer({
    groupId,
    maxWaitTimeInMs: 50,
  });
  // Later than the first request's wait, by the end of which the group is still unknown.
  const consume = setTimeout(1200).then(async () => {
    await consumer.subscribe({ topics, fromBeginning: true });
    await consumer.run({ eachMessage: async () => {} });
  });
  await Promise.all([broker.waitForGroup(groupId, { timeout: 60_000 }), consume]);
  await consumer.disconnect();
});

test("the named actions act on a cluster", async (t) => {
  const broker = await start(t, "orders:1:3", { nodes: 3 });
  const running = async () => (await broker.nodes()).map((node) => node.running);
  assert.equal(broker.brokers.length, 3);
  await broker.moveLeader("orders", 0, { to: 2 });
  await broker.moveCoordinator({ group: "billing", to: 3 });
  await broker.cut([1, 2]);
  await broker.heal([1, 2]);
  await broker.cut(1, { for: "5m" });
  await broker.heal();
  await broker.stop(1);
  assert.deepEqual(await running(), [false, true, true]);
  await broker.start(1);
  await broker.crash(3, { for: "5m" });
  assert.deepEqual(await running(), [true, true, false]);
});

test("a restart holds the request until the callback has finished", async (t) => {
  const broker = await start(t);
  const restarts = [];
  await broker.onRestart(async () => restarts.push(await apiVersions(broker, "other")), {
    client: "app*",
  });
  await broker.fault("restart", { api: "ApiVersions", times: 0 });
  assert.equal(await apiVersions(broker), false);
  assert.deepEqual(restarts, [true]);
  await broker.endRestarts();
  assert.equal(await apiVersions(broker), true);
  assert.deepEqual(restarts, [true]);
});

test("a failed restart interrupts a wait and fails end()", async () => {
  const broker = await Broker.start("orders:1");
  await broker.produce("orders", "unread");
  await broker.onRestart(() => assert.fail("cannot start"));
  await broker.fault("restart", { api: "ApiVersions" });
  await apiVersions(broker);
  const waiting = broker.waitForGroup("billing", { topics: ["orders"], timeout: 600_000 });
  await assert.rejects(waiting, RestartFailed);
  await assert.rejects(broker.end(), /cannot start/);
  await assert.rejects(broker.log(), Refused);
});
