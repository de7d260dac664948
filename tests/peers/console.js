// Times the console's first view in Chromium: from the navigation, with an empty cache, until the
// data is painted. It needs tests/clients/setup.sh.
//
// Usage: node tests/peers/console.js SORDINI [--topics 100] [--partitions 100] [--nodes 1]
//        [--runs 5] [--port 19300]
"use strict";

const assert = require("node:assert/strict");
const { execFileSync, spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");
const { parseArgs } = require("node:util");

process.env.NODE_PATH = path.join(__dirname, "../../target/clients/node/node_modules");
require("node:module").Module._initPaths();
const { DEADLINE_MS, launch, open } = require("../clients/page.js");

const DEFAULTS = { topics: 100, partitions: 100, nodes: 1, runs: 5, port: 19300 };
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: Object.fromEntries(Object.keys(DEFAULTS).map((name) => [name, { type: "string" }])),
});
const [topics, partitions, nodes, runs, port] = Object.entries(DEFAULTS).map(([name, value]) =>
  Number(values[name] ?? value),
);
const [sordini = "target/release/sordini"] = positionals;
const [KAFKA, PEER, HTTP] = [0, 1, 2];
const address = (node, kind) => `127.0.0.1:${port + 3 * (node - 1) + kind}`;
const url = `http://${address(1, HTTP)}/`;

function start(dir) {
  const ids = Array.from({ length: nodes }, (_, n) => n + 1);
  const peers = ids.map((id) => `${id}@${address(id, PEER)}`).join(",");
  return ids.map((id) => {
    const args = ["serve", "--data", path.join(dir, String(id)), "--listen", address(id, KAFKA)];
    args.push("--http", address(id, HTTP));
    args.push(...(nodes > 1 ? ["--node", String(id), "--peers", peers] : []));
    const env = { ...process.env, RUST_LOG: "warn" };
    return spawn(sordini, args, { env, stdio: ["ignore", "ignore", "inherit"] });
  });
}

async function populate() {
  for (let n = 0; n < topics; n++) {
    const shape = ["--partitions", String(partitions), "--replicas", String(Math.min(nodes, 3))];
    const args = ["topic", "create", `topic-${n}`, ...shape, "--broker", address(1, KAFKA)];
    execFileSync(sordini, args, { stdio: ["ignore", "ignore", "inherit"] });
  }
  for (const end = Date.now() + DEADLINE_MS; ; await sleep(200)) {
    const { health } = await (await fetch(`${url}console/cluster`)).json();
    if (health?.partitions === topics * partitions && health.offline === 0) {
      return;
    }
    assert.ok(Date.now() < end, `the partitions are not online: ${JSON.stringify(health)}`);
  }
}

/** Runs in the browser: the time of the frame after the first table has appeared. */
function stopwatch() {
  const { document, MutationObserver, requestAnimationFrame } = globalThis;
  const stop = () => setTimeout(() => (globalThis.paintedAt ??= performance.now()));
  const observer = new MutationObserver(() => {
    if (document.querySelector("tbody tr")) {
      requestAnimationFrame(stop);
    }
  });
  observer.observe(document, { childList: true, subtree: true });
}

async function measure(browser, hash) {
  const trouble = [];
  const page = await open(browser, trouble);
  await page.addInitScript(stopwatch);
  await page.goto(url + hash);
  const ms = await (await page.waitForFunction(() => globalThis.paintedAt)).jsonValue();
  assert.deepEqual([...trouble, ...(await page.locator(".notice").allInnerTexts())], []);
  await page.close();
  return Math.round(ms);
}

async function main() {
  const dir = fs.mkdtempSync(path.join(os.tmpdir(), "sordini-console-"));
  const brokers = start(dir);
  const exits = brokers.map((broker) => once(broker, "exit"));
  let browser;
  try {
    await populate();
    browser = await launch();
    console.log(`${topics} topics of ${partitions} partitions, nodes: ${nodes}`);
    for (const hash of ["#/", "#/topics", "#/topics/topic-0"]) {
      const times = [];
      for (let run = 0; run < runs; run++) {
        times.push(await measure(browser, hash));
      }
      const median = times.toSorted((a, b) => a - b)[runs >> 1];
      console.log(`${hash.padEnd(18)} median ${median} ms of ${times.join(", ")}`);
    }
  } finally {
    await browser?.close();
    brokers.forEach((broker) => broker.kill("SIGKILL"));
    await Promise.allSettled(exits);
    fs.rmSync(dir, { recursive: true });
  }
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
