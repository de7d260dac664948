// Compiled by .ci/javascript, never run: the types as CommonJS sees them.
import sordini = require("sordini");

sordini.Broker.start("orders").then((broker) => broker.brokers.join());
// @ts-expect-error: brokers come from Broker.start
new sordini.Broker();
