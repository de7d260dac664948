// Prints what Testcontainers for Node.js would ask of a container engine, as modules.py reads it.
// The Kafka module is the real one. Its base library, which would contact an engine, is not loaded.
"use strict";

const { createRequire } = require("node:module");

const load = createRequire(`${process.argv[2]}/`);

class GenericContainer {
  /** @type {Record<string, string>} */
  environment = {};
  /** @type {number[]} */
  exposedPorts = [];

  /** @param {string} image */
  constructor(image) {
    this.imageName = { tag: image.split(":")[1] };
  }

  /** @param {Record<string, string>} variables */
  withEnvironment(variables) {
    Object.assign(this.environment, variables);
    return this;
  }

  /** @param {number[]} ports */
  withExposedPorts(...ports) {
    this.exposedPorts.push(...ports);
    return this;
  }

  /** @param {string[]} entrypoint */
  withEntrypoint(entrypoint) {
    return Object.assign(this, { entrypoint });
  }

  /** @param {string[]} command */
  withCommand(command) {
    return Object.assign(this, { command });
  }

  withStartupTimeout() {
    return this;
  }

  /**
   * @param {unknown} _client
   * @param {unknown} _container
   * @param {unknown} chosen
   */
  selectWaitStrategy(_client, _container, chosen) {
    if (chosen) {
      throw new Error("the module no longer waits for its ports");
    }
    return {};
  }
}

const ignore = () => ({});
const client = { container: { getById: ignore, inspect: ignore }, info: { containerRuntime: {} } };
const library = {
  GenericContainer,
  AbstractStartedContainer: class {},
  RandomUuid: class {},
  Wait: { forLogMessage: ignore },
  BoundPorts: { fromInspectResult: () => ({ filter: ignore }) },
  getContainerRuntimeClient: () => client,
  waitForContainer: ignore,
};
load.cache[load.resolve("testcontainers")] = { loaded: true, exports: library };
const { KafkaContainer } = load("@testcontainers/kafka");

/**
 * @param {string} name
 * @param {any} module
 */
async function capture(name, module) {
  /** @type {{content: string, target: string, mode: number}[]} */
  const files = [];
  await module.beforeContainerCreated();
  const container = {
    getId: ignore,
    getHost: () => "localhost",
    getMappedPort: (/** @type {number} */ port) => port,
    copyContentToContainer: (/** @type {typeof files} */ more) => files.push(...more),
  };
  await module.containerStarted(container, { hostname: "kafka" });
  const [{ content: script, target: path, mode }] = files;
  const { environment: env, entrypoint, command, exposedPorts: ports } = module;
  const bootstrap = `localhost:${ports[0]}`;
  const start = { name, env, entrypoint, command, path, mode, script, ports, bootstrap };
  console.log(JSON.stringify(start));
}

capture("KafkaContainer", new KafkaContainer("sordini:8.0.0")).then(() =>
  capture("KafkaContainer of 7.0 with KRaft", new KafkaContainer("sordini:7.0.0").withKraft()),
);
