// A broker or cluster for one test. index.d.ts documents the methods.
"use strict";

const { performance } = require("node:perf_hooks");
const { Application } = require("./application.js");
const { Refused, ask, text } = require("./http.js");
const { decode, encode } = require("./records.js");
const server = require("./server.js");

/** @import * as Types from "../index.d.ts" */

const quote = encodeURIComponent;

/** @param {number | [number, number] | undefined} nodes */
const links = (nodes) => (Array.isArray(nodes) ? { between: nodes } : { node: nodes });

/** Rejects options that nothing would read. @param {object} others */
function rejectUnknown(others) {
  const [name] = Object.keys(others);
  if (name !== undefined) {
    throw new TypeError(`unknown option ${name}`);
  }
}

/**
 * Sends `POST /v1/brokers`.
 * @param {Types.BrokerArguments} topicsAndOptions @param {{exploration?: string}} [more]
 * @returns {Promise<{url: string, bootstrap: string, console?: string}>}
 */
async function create(topicsAndOptions, more) {
  const last = topicsAndOptions.at(-1);
  const hasOptions = typeof last === "object" && !Array.isArray(last);
  const { api, ...options } = hasOptions ? last : {};
  const topics = hasOptions ? topicsAndOptions.slice(0, -1) : topicsAndOptions;
  // Only a shared server outlives a killed test.
  const ttl = api || process.env.SORDINI_TEST_API ? "10m" : undefined;
  const url = `${api || (await server.api())}/v1/brokers`;
  return ask("POST", url, { topics, ttl, ...more, ...options });
}

/** @implements {Types.Broker} */
class Broker {
  /** @type {InstanceType<typeof Application>[]} */
  #applications = [];
  #ended = false;

  /** @param {Types.BrokerArguments} topicsAndOptions */
  static async start(...topicsAndOptions) {
    return new Broker(await create(topicsAndOptions));
  }

  /** @param {Awaited<ReturnType<typeof create>>} created */
  constructor(created) {
    if (!created?.url) {
      throw new TypeError("use `await Broker.start(...)` instead of `new Broker(...)`");
    }
    this.url = created.url;
    this.bootstrap = created.bootstrap;
    this.brokers = created.bootstrap.split(",");
    this.console = created.console;
  }

  /** @returns {Promise<Types.Node[]>} */
  async nodes() {
    return (await ask("GET", this.url)).nodes;
  }

  /** @param {Types.Effect} effect @param {Types.FaultOptions} options */
  async fault(effect, options = {}) {
    const { when, nth, times, chance, total, for: duration, note, ...match } = options;
    const fault = { do: effect, match, when, nth, times, chance, total, for: duration, note };
    /** @type {{url: string}} */
    const { url } = await ask("POST", `${this.url}/faults`, fault);
    return {
      url,
      hits: async (wait = "0s") => Number((await ask("GET", `${url}?wait=${quote(wait)}`)).hits),
      end: async () => void (await ask("DELETE", url)),
    };
  }

  /** @param {string} action @param {Types.Details} [fields] @returns {Promise<Types.Details>} */
  act(action, fields) {
    return ask("POST", `${this.url}/actions`, { do: action, ...fields });
  }

  /** @param {number} node @param {{for?: string}} [options] */
  stop(node, options) {
    return this.act("stop", { node, ...options });
  }

  /** @param {number} node */
  start(node) {
    return this.act("start", { node });
  }

  /** @param {number} [node] @param {{for?: string}} [options] */
  crash(node, options) {
    return this.act("crash", { node, ...options });
  }

  /** @param {number | [number, number]} nodes @param {{for?: string}} [options] */
  cut(nodes, options) {
    return this.act("cut", { ...links(nodes), ...options });
  }

  /** @param {number | [number, number]} [nodes] */
  heal(nodes) {
    return this.act("heal", links(nodes));
  }

  /** @param {string} topic @param {number} partition @param {{to?: number}} [options] */
  moveLeader(topic, partition, options) {
    return this.act("move_leader", { topic, partition, ...options });
  }

  /** @param {Types.Details} options */
  moveCoordinator(options) {
    return this.act("move_coordinator", options);
  }

  calm() {
    return this.act("calm");
  }

  /** @param {string} topic @param {(Types.Data | Types.NewRecord)[]} records */
  async produce(topic, ...records) {
    const url = `${this.url}/topics/${quote(topic)}/records`;
    await ask("POST", url, { records: records.map(encode) });
  }

  /** @param {string} topic @returns {Promise<Types.StoredRecord[]>} */
  async records(topic, { isolation = "read_committed", ...others } = {}) {
    rejectUnknown(others);
    const url = `${this.url}/topics/${quote(topic)}/records?isolation=${quote(isolation)}`;
    return (await ask("GET", url)).records.map(decode);
  }

  /** @param {string} group @param {{topics?: string[], timeout?: number}} options */
  async waitForGroup(group, { topics = [], timeout = 30_000, ...others } = {}) {
    rejectUnknown(others);
    if (typeof timeout !== "number" || !(timeout >= 0)) {
      throw new TypeError(`timeout must be a number of milliseconds, not ${timeout}`);
    }
    const deadline = performance.now() + timeout;
    const url = `${this.url}/groups/${quote(group)}/lag`;
    const only = topics.length > 0 ? `&topics=${quote(topics.join(","))}` : "";
    for (;;) {
      // Short waits, so that a failed restart does not cost the whole timeout.
      const begin = performance.now();
      const wait = Math.ceil(Math.min(Math.max(deadline - begin, 0), 1000));
      let problem;
      try {
        const { lag } = await ask("GET", `${url}?wait=${wait}ms${only}`);
        if (lag > 0) {
          problem = new Error(`group ${group} still has a lag of ${lag} after ${timeout} ms`);
        }
      } catch (error) {
        // A group that has not subscribed yet is refused at the end of the wait.
        if (!(error instanceof Refused) || performance.now() - begin < wait) {
          throw error;
        }
        problem = error;
      }
      throwFailure(this.#applications);
      if (!problem) {
        return;
      }
      if (performance.now() >= deadline) {
        throw problem;
      }
    }
  }

  /** @param {() => unknown} callback */
  async onRestart(callback, { client = "*", ...others } = {}) {
    rejectUnknown(others);
    if (typeof callback !== "function") {
      throw new TypeError("onRestart() needs a function");
    }
    const { url } = await ask("POST", `${this.url}/applications`, { client });
    this.#applications.push(new Application(url, callback));
  }

  async endRestarts() {
    const applications = this.#applications.splice(0);
    await Promise.all(applications.map((application) => application.close()));
    throwFailure(applications);
  }

  /** @returns {Promise<Types.Details[]>} */
  async log(after = 0) {
    const lines = (await text("GET", `${this.url}/log?after=${after}`)).split("\n");
    return lines.filter(Boolean).map((line) => JSON.parse(line));
  }

  /** @returns {Promise<Types.Report>} */
  report() {
    return ask("GET", `${this.url}/report`);
  }

  timeline() {
    return text("GET", `${this.url}/timeline`);
  }

  async reset() {
    await this.endRestarts();
    await ask("POST", `${this.url}/reset`);
  }

  async end() {
    try {
      await this.endRestarts();
    } finally {
      if (!this.#ended) {
        this.#ended = true;
        await ask("DELETE", this.url);
      }
    }
  }
}

/** @param {InstanceType<typeof Application>[]} applications */
function throwFailure(applications) {
  const failure = applications.find((application) => application.failure)?.failure;
  if (failure) {
    throw failure;
  }
}

module.exports = { Broker, create, rejectUnknown };
