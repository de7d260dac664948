// explore(): runs, cleanups, errors and files.
"use strict";

const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { test } = require("node:test");
const { Refused, explore } = require("../../../clients/node");
const { apiVersions, scratch } = require("./support.js");

function faultsFile(directory) {
  const file = path.join(directory, "faults.toml");
  fs.writeFileSync(file, '[[fault]]\nmatch = { api = "ApiVersions" }\ndo = "disconnect"\n');
  return file;
}

test("each seed is a run with its own brokers and cleanups", async () => {
  const [events, brokers] = [[], []];
  const progress = (text) => events.push(text);
  const exploring = explore({ seeds: 3, progress }, async (sordini) => {
    const broker = await sordini();
    brokers.push(broker);
    sordini.after(() => broker.log().then(() => events.push("last")));
    sordini.after(() => events.push("first"));
  });
  await assert.rejects(exploring, /no fault/i);
  const run = ["first", "last"];
  assert.deepEqual(events, [...run, "seed 2 of 3", ...run, "seed 3 of 3", ...run]);
  for (const broker of brokers) {
    await assert.rejects(broker.log(), Refused);
  }
});

test("a faults file applies, and the environment replaces the options", async (t) => {
  process.env.SORDINI_FAULTS = faultsFile(scratch(t));
  t.after(() => delete process.env.SORDINI_FAULTS);
  const result = await explore({ seeds: 9 }, async (sordini) => {
    assert.equal(await apiVersions(await sordini()), false);
  });
  assert.deepEqual(result, { runs: 1 });
});

test("keepGoing saves the faults of each failure", async (t) => {
  const output = scratch(t);
  const faults = path.join(output, "faults.toml");
  const fault = (client) => `[[fault]]\nmatch = { client = "${client}" }\ndo = "disconnect"\n`;
  fs.writeFileSync(faults, fault("a") + fault("b"));
  const options = { faults, shrink: true, keepGoing: true, output, name: "it" };
  const exploring = explore(options, async (sordini) => {
    const broker = await sordini();
    const [a, b] = [await apiVersions(broker, "a"), await apiVersions(broker, "b")];
    assert.equal(b, true);
    assert.equal(a, true);
  });
  await assert.rejects(exploring, /has 2 distinct failures[^]*it\.1\.html[^]*it\.2\.html/);
});

const cause = new Error("the cause \ud800");
const failures = {
  "the test": () => Promise.reject(cause),
  "a test that deleted its broker": (broker) => broker.end().then(() => Promise.reject(cause)),
  "a cleanup": (_, sordini) => sordini.after(() => Promise.reject(cause)),
  "a restart callback": async (broker) => {
    await broker.onRestart(() => Promise.reject(cause));
    await broker.fault("restart", { api: "ApiVersions" });
    await apiVersions(broker);
  },
};
for (const [place, fail] of Object.entries(failures)) {
  test(`a failure in ${place} has the report and the timeline`, async (t) => {
    for (const faults of [undefined, faultsFile(scratch(t))]) {
      const output = scratch(t);
      const exploring = explore({ faults, output }, async (sordini) => {
        const broker = await sordini();
        await apiVersions(broker);
        await broker.fault("disconnect", { api: "ApiVersions", client: "own" });
        await apiVersions(broker, "own");
        await fail(broker, sordini);
      });
      await assert.rejects(exploring, (error) => {
        assert.match(error.message, /the cause[^]*client=own[^]*Timeline: /);
        return (error.cause.cause ?? error.cause) === cause;
      });
      assert.match(fs.readdirSync(output).join(), /^explore\.test\.js-\d+\.html$/);
    }
  });
}

test("wrong options are rejected before the test runs", async () => {
  for (const [options, message] of [
    [{ seads: 3 }, /unknown option seads/],
    [{ seeds: 0 }, /at least 1/],
    [{ faults: "missing.toml" }, /missing.toml/],
    [{ faults: __dirname }, /must be a faults file/],
    [{ faults: __filename, seed: 1 }, /cannot be combined/],
  ]) {
    await assert.rejects(explore(options, () => assert.fail("it ran")), message);
  }
});
