// In-memory Kafka-compatible brokers for tests. index.d.ts documents the exports.
"use strict";

const { Refused } = require("./lib/http.js");
const { RestartFailed } = require("./lib/application.js");
const { Broker } = require("./lib/broker.js");
const { explore } = require("./lib/explore.js");
const { binary } = require("./lib/server.js");

// Node finds the names for `import` by parsing this statement, so it must stay a plain list.
module.exports = { Broker, Refused, RestartFailed, binary, explore };
