// Runs a restart callback whenever a `restart` fault asks for it.
"use strict";

const { clearTimeout, setTimeout } = require("node:timers");
const { Refused, ask } = require("./http.js");

// How long the end of a test waits for a callback that is still running.
const CALLBACK_MS = 60_000;

class RestartFailed extends Error {
  name = "RestartFailed";
}

/** @param {unknown} error */
const isGone = (error) => error instanceof Refused && error.status === 404;

class Application {
  /** @type {RestartFailed | undefined} */
  failure;
  #url;
  #closed = false;
  #running = Promise.resolve();

  /** @param {string} url @param {() => unknown} callback */
  constructor(url, callback) {
    this.#url = url;
    this.#serve(callback).catch((error) => {
      if (!this.#closed && !isGone(error)) {
        this.#fail("cannot wait for restarts", error);
      }
    });
  }

  /** @param {() => unknown} callback */
  async #serve(callback) {
    const next = `${this.#url}/restart?wait=10s`;
    while (!this.#closed) {
      const restart = await ask("GET", next, undefined, { background: true });
      if (restart && !this.#closed) {
        this.#running = this.#restart(callback);
        await this.#running;
        await ask("DELETE", restart.url).catch((error) => {
          // `calm` may have released the request already.
          if (!isGone(error)) {
            throw error;
          }
        });
      }
    }
  }

  /** @param {() => unknown} callback */
  async #restart(callback) {
    try {
      if (!this.failure) {
        await callback();
      }
    } catch (error) {
      this.#fail("the restart callback failed", error);
    }
  }

  /** @param {string} what @param {unknown} cause */
  #fail(what, cause) {
    this.failure ??= new RestartFailed(`${what}: ${cause}`, { cause });
  }

  async close() {
    this.#closed = true;
    await new Promise((resolve) => {
      const timer = setTimeout(() => {
        this.failure ??= new RestartFailed(`the restart callback took over ${CALLBACK_MS} ms`);
        resolve(undefined);
      }, CALLBACK_MS);
      this.#running.then(() => resolve(clearTimeout(timer)));
    });
    await ask("DELETE", this.#url).catch(() => {}); // the broker may be gone
  }
}

module.exports = { Application, RestartFailed };
