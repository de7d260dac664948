// One run of a test, with its brokers and cleanups.
"use strict";

const { Broker, create } = require("./broker.js");

/** @import { BrokerArguments, Sordini } from "../index.d.ts" */

/** Keeps its report and timeline if the test deletes it, as the test may still fail. */
class RunBroker extends Broker {
  /** @type {Promise<[string, string]> | undefined} */
  #history;

  history() {
    return (this.#history ??= Promise.all([
      this.report().then((report) => report.text),
      this.timeline(),
    ]));
  }

  /** @override */
  async end() {
    await this.history().catch(() => {}); // an error is shown in place of the report
    await super.end();
  }

  /** The test has its result, and a broker that is already gone does not change it. */
  discard() {
    return super.end().catch(() => {});
  }
}

class Run {
  /** @type {RunBroker[]} */
  brokers = [];
  /** What the test, its restart callbacks and its cleanups threw. @type {Set<unknown>} */
  errors = new Set();
  /** @type {(() => unknown)[]} */
  #cleanups = [];

  /** @param {(sordini: Sordini) => unknown} test @param {string} [exploration] */
  async execute(test, exploration) {
    /** @param {BrokerArguments} topicsAndOptions */
    const sordini = async (...topicsAndOptions) => {
      const broker = new RunBroker(await create(topicsAndOptions, { exploration }));
      this.brokers.push(broker);
      return broker;
    };
    /** @param {() => unknown} cleanup */
    sordini.after = (cleanup) => void this.#cleanups.push(cleanup);
    await this.#attempt(() => test(sordini));
    for (const broker of this.brokers) {
      await this.#attempt(() => broker.endRestarts());
    }
    for (let cleanup; (cleanup = this.#cleanups.pop()); ) {
      await this.#attempt(cleanup);
    }
  }

  /** @param {() => unknown} step */
  async #attempt(step) {
    try {
      await step();
    } catch (error) {
      this.errors.add(error);
    }
  }

  /** All errors as text. */
  message() {
    return [...this.errors].map(String).join("\nalso: ");
  }

  /** The first stack frame of the first error that is in the user's own code. */
  location() {
    const [error] = this.errors;
    const frames = (error instanceof Error && error.stack?.match(/^ +at .*:\d+\)?$/gm)) || [];
    const frame = frames.find((line) => !/\bnode:|node_modules/.test(line));
    return frame && Buffer.from(frame.trim().slice(0, 1000)).toString();
  }

  async discard() {
    await Promise.all(this.brokers.map((broker) => broker.discard()));
  }
}

module.exports = { Run };
