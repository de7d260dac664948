// Finds the binary, and runs one `sordini test --attached` for this process.
"use strict";

const childProcess = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const readline = require("node:readline");
const { clearTimeout, setTimeout } = require("node:timers");

const START_MS = 60_000;

// Jest gives each test file its own modules and globals, but shares Node's built-in modules.
const SERVER = Symbol.for("sordini.server");
const shared = /** @type {{[SERVER]?: Promise<string>}} */ (childProcess);

/** @param {string} file */
const isFile = (file) => fs.statSync(file, { throwIfNoEntry: false })?.isFile();

/** The package's binary for this platform. */
function bundled() {
  const platform = `${process.platform}-${process.arch}`;
  const directory = path.join(__dirname, "..", "bin", platform);
  const file = path.join(directory, "sordini");
  if (!isFile(file)) {
    throw new Error(
      `this copy of the sordini package has no binary for ${platform}; install a tarball that ` +
        "has one, or set SORDINI_BINARY",
    );
  }
  // A dynamically linked binary comes with the path of its loader.
  const note = path.join(directory, "loader");
  const loader = isFile(note) && fs.readFileSync(note, "utf8");
  if (loader && !isFile(loader)) {
    throw new Error(
      `the sordini package's binary is for another C library: ${loader} is missing; install a ` +
        "tarball with a static binary, or set SORDINI_BINARY",
    );
  }
  return file;
}

function binary() {
  const named = process.env.SORDINI_BINARY;
  if (named && !isFile(named)) {
    throw new Error(`SORDINI_BINARY is ${named}, which is not a file`);
  }
  return named ? path.resolve(named) : bundled();
}

/** @returns {Promise<string>} */
function start() {
  const file = binary();
  // The server exits when its stdin closes. In its own session it does not see Ctrl-C, so that
  // the cleanup of an interrupted test still has its brokers.
  const child = childProcess.spawn(file, ["test", "--attached"], {
    stdio: ["pipe", "pipe", "inherit"],
    detached: true,
  });
  return new Promise((resolve, reject) => {
    /** @param {string} why */
    const fail = (why) => {
      clearTimeout(timer);
      const remedy = "see its stderr, and check that it has the version of this package";
      reject(new Error(`\`${file} test --attached\` did not start: ${why}; ${remedy}`));
    };
    const timer = setTimeout(() => child.kill("SIGKILL"), START_MS);
    child.on("error", (error) => fail(error.message));
    child.on("close", (status, signal) => {
      delete shared[SERVER];
      fail(`it ended with ${signal ?? `status ${status}`}`);
    });
    readline.createInterface({ input: child.stdout }).once("line", (line) => {
      clearTimeout(timer);
      try {
        resolve(new URL(JSON.parse(line).api).origin);
      } catch {
        fail(`it printed ${JSON.stringify(line)} instead of its address`);
        child.kill("SIGKILL");
        return;
      }
      child.unref();
      for (const pipe of [child.stdin, child.stdout]) {
        /** @type {import("node:net").Socket} */ (pipe).unref();
      }
    });
  });
}

/** The URL of the control API: `SORDINI_TEST_API`, or else that of this process's server. */
async function api() {
  return process.env.SORDINI_TEST_API?.replace(/\/+$/, "") || (shared[SERVER] ??= start());
}

module.exports = { api, binary, bundled };
