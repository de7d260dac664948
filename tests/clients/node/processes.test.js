// The server's life: one per process, on free ports, and never longer than its runner.
"use strict";

const assert = require("node:assert/strict");
const { spawn, spawnSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const readline = require("node:readline");
const { test } = require("node:test");
const { setTimeout } = require("node:timers/promises");

const PACKAGE = JSON.stringify(require.resolve("../../../clients/node"));
const LOAD = `const { Broker } = require(${PACKAGE});`;

function isRunning(pid) {
  try {
    return !/\) Z /.test(fs.readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return false;
  }
}

async function waitForExit(pid) {
  for (const deadline = Date.now() + 60_000; isRunning(pid); await setTimeout(10)) {
    assert.ok(Date.now() < deadline, `process ${pid} was left behind`);
  }
}

/** A process that starts three brokers at once, and has work to do until its stdin closes. */
async function runner(t, env = {}) {
  const program = `${LOAD}
    Promise.all([1, 2, 3].map(() => Broker.start("orders"))).then(async (brokers) => {
      await brokers[0].onRestart(() => {});
      process.stdin.resume();
      console.log(JSON.stringify(brokers));
    });`;
  const options = { stdio: ["pipe", "pipe", "inherit"], env: { ...process.env, ...env } };
  const child = spawn(process.execPath, ["-e", program], options);
  t.after(() => child.kill());
  const [line] = await once(readline.createInterface({ input: child.stdout }), "line");
  const servers = fs.readdirSync("/proc").filter((pid) => {
    try {
      return fs.readFileSync(`/proc/${pid}/status`, "utf8").includes(`\nPPid:\t${child.pid}\n`);
    } catch {
      return false;
    }
  });
  assert.equal(servers.filter(isRunning).length, 1);
  return { child, server: servers[0], brokers: JSON.parse(line) };
}

test("parallel runners get free ports, and no server outlives its runner", async (t) => {
  const [ending, killed] = await Promise.all([runner(t), runner(t)]);
  const addresses = [...ending.brokers, ...killed.brokers].map((broker) => broker.bootstrap);
  assert.equal(new Set(addresses).size, 6);

  killed.child.kill("SIGKILL");
  await waitForExit(killed.server);
  assert.ok(isRunning(ending.server));

  // Neither the server nor the wait for a restart keeps Node alive.
  ending.child.stdin.end();
  await waitForExit(ending.child.pid);
  await waitForExit(ending.server);
});

test("a proxy from the environment is not used", async (t) => {
  const proxy = net.createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  t.after(() => proxy.close());
  const url = `http://127.0.0.1:${proxy.address().port}`;
  const env = { NODE_USE_ENV_PROXY: "1", http_proxy: url, no_proxy: "", NO_PROXY: "" };
  assert.equal((await runner(t, env)).brokers.length, 3);
});

test("a wrong binary is explained", () => {
  for (const [binary, message] of [
    ["", /has no binary/],
    ["/missing", /not a file/],
    [__filename, /did not start: .*EACCES/],
    ["/bin/true", /did not start: it ended with status 0/],
    ["/bin/echo", /did not start: it printed "test --attached"/],
  ]) {
    const options = { env: { ...process.env, SORDINI_BINARY: binary }, encoding: "utf8" };
    const { stderr } = spawnSync(process.execPath, ["-e", `${LOAD} Broker.start()`], options);
    assert.match(stderr, message);
  }
});
