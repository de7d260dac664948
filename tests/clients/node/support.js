// Shared by the tests of clients/node, which tests/interop/wrappers.rs runs.
"use strict";

const fs = require("node:fs");
const net = require("node:net");
const os = require("node:os");
const path = require("node:path");

/** The smallest Kafka client: whether an ApiVersions request gets a response. */
function apiVersions(broker, client = "app") {
  const request = Buffer.alloc(14 + client.length);
  request.writeInt32BE(request.length - 4);
  request.writeInt16BE(18, 4);
  request.writeInt16BE(client.length, 12);
  request.write(client, 14);
  const [host, port] = broker.brokers[0].split(":");
  return new Promise((resolve) => {
    const socket = net.connect(Number(port), host, () => socket.write(request));
    socket.on("error", () => {}).on("close", () => resolve(false));
    socket.on("data", () => {
      resolve(true);
      socket.destroy();
    });
  });
}

/** A directory that lasts until the end of the test. */
function scratch(t) {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), "sordini-"));
  t.after(() => fs.rmSync(directory, { recursive: true }));
  return directory;
}

module.exports = { apiVersions, scratch };
