// Starts the image with Testcontainers for Node.js; see test_testcontainers.py.
"use strict";

const { once } = require("node:events");
const { KafkaContainer } = require("@testcontainers/kafka");

async function main() {
  const older = new KafkaContainer("sordini:7.0.0").withKraft();
  for (const module of [new KafkaContainer("sordini:8.0.0"), older]) {
    const started = await module.start();
    console.log(`${started.getId()} ${started.getHost()}:${started.getMappedPort(9093)}`);
    await once(process.stdin, "data");
    await started.stop();
  }
  process.stdin.destroy();
}

main();
