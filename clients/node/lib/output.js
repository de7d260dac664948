// What an exploration shows and saves.
"use strict";

const crypto = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { performance } = require("node:perf_hooks");

const NAME_LENGTH = 150;
const LINE_MS = 10_000;

/** The file and line from which `callee` was called. @param {Function} callee */
function callSite(callee) {
  const holder = { stack: "" };
  Error.captureStackTrace(holder, callee);
  const frame = /([^/\\(\s]+:\d+):\d+\)?$/m.exec(holder.stack);
  return frame?.[1] ?? "test";
}

/** The path of a test's files, without a suffix. @param {string} directory @param {string} name */
function stem(directory, name) {
  let safe = name.replace(/[^\w.]+/g, "-").replace(/^[-.]+|-+$/g, "");
  if (safe.length > NAME_LENGTH || !/^\w[\w.: -]*$/.test(name)) {
    // Names that differ only in what was dropped must not share a file.
    const hash = crypto.createHash("sha256").update(name).digest("hex").slice(0, 8);
    safe = `${safe.slice(-NAME_LENGTH) || "test"}-${hash}`;
  }
  return path.join(directory, safe);
}

/**
 * Writes a file and returns a line about it. An I/O error must not hide the test's failure.
 * @param {string} label @param {string} file @param {string} text
 */
function save(label, file, text) {
  try {
    fs.mkdirSync(path.dirname(file), { recursive: true });
    fs.writeFileSync(file, text);
    return `${label}: ${file}`;
  } catch (error) {
    return `${label}: not saved (${error}); choose a directory with SORDINI_OUTPUT`;
  }
}

/** Prints progress now and then, as test runners own the terminal. @param {string} name */
function occasionalLines(name) {
  let last = performance.now();
  return (/** @type {string} */ text) => {
    if (performance.now() - last >= LINE_MS) {
      last = performance.now();
      process.stderr.write(`${name}: ${text}\n`);
    }
  };
}

module.exports = { callSite, occasionalLines, save, stem };
