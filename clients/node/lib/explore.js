// Reruns a test for as long as the server asks, and turns the runs into one result.
"use strict";

const fs = require("node:fs");
const { rejectUnknown } = require("./broker.js");
const { ask } = require("./http.js");
const { callSite, occasionalLines, save, stem } = require("./output.js");
const { Run } = require("./run.js");
const server = require("./server.js");

/** @import { ExploreOptions, Sordini } from "../index.d.ts" */
/** @typedef {(sordini: Sordini) => unknown} Test */
/** @typedef {Pick<ExploreOptions, "seeds" | "seed" | "faults">} Choice */

// The server limits the size of a request.
const MESSAGE_LENGTH = 4000;
const FAULTS_BYTES = 1 << 20;

/** @type {typeof import("../index.d.ts").explore} */
async function explore(options, test) {
  if (typeof options !== "object" || typeof test !== "function") {
    throw new TypeError("explore() takes an object with options, and then the test function");
  }
  const { seeds, seed, faults, shrink, name = callSite(explore), ...more } = options;
  const { keepGoing, transientOnly, output, progress = occasionalLines(name), ...others } = more;
  rejectUnknown(others);
  const files = stem(output ?? (process.env.SORDINI_OUTPUT || "sordini-failures"), name);
  const choice = fromEnvironment() ?? { seeds, seed, faults };
  if (Object.values(choice).every((value) => value === undefined)) {
    return runOnce(test, files);
  }
  const spec = {
    ...specOf(choice),
    name,
    shrink,
    keep_going: flag("SORDINI_KEEP_GOING") ?? keepGoing,
    transient_only: flag("SORDINI_TRANSIENT_ONLY") ?? transientOnly,
  };
  const { id, url } = await ask("POST", `${await server.api()}/v1/explorations`, spec);
  try {
    const { answer, failing } = await search(test, id, url, progress);
    if (answer.passed) {
      return { runs: answer.runs };
    }
    throw failure(failing, describe(answer, files, choice.faults));
  } finally {
    await ask("DELETE", url).catch(() => {}); // the result stands
  }
}

/** @returns {Choice | undefined} */
function fromEnvironment() {
  const [seeds, seed] = ["SORDINI_SEEDS", "SORDINI_SEED"].map((variable) => {
    const text = process.env[variable];
    if (text && !/^\d{1,15}$/.test(text)) {
      throw new TypeError(`${variable} must be a whole number, not ${text}`);
    }
    return text ? Number(text) : undefined;
  });
  const faults = process.env.SORDINI_FAULTS || undefined;
  return (seeds ?? seed ?? faults) === undefined ? undefined : { seeds, seed, faults };
}

/** @param {string} variable */
function flag(variable) {
  const text = process.env[variable];
  if (text && !["1", "true", "0", "false"].includes(text)) {
    throw new TypeError(`${variable} must be 1 or 0, not ${text}`);
  }
  return text ? text === "1" || text === "true" : undefined;
}

/** @param {Choice} choice */
function specOf({ seeds, seed, faults }) {
  if (faults === undefined) {
    return seeds === undefined ? { seed } : { seeds, first: seed };
  }
  if ((seeds ?? seed) !== undefined) {
    throw new TypeError("a faults file cannot be combined with seeds");
  }
  const status = fs.statSync(faults);
  if (!status.isFile() || status.size > FAULTS_BYTES) {
    throw new TypeError(`${faults} must be a faults file of at most 1 MiB`);
  }
  return { faults: fs.readFileSync(faults, "utf8") };
}

/** @param {Test} test @param {string} files */
async function runOnce(test, files) {
  const run = new Run();
  try {
    await run.execute(test);
    if (run.errors.size === 0) {
      return { runs: 1 };
    }
    if (run.brokers.length === 0 && run.errors.size === 1) {
      throw [...run.errors][0];
    }
    const lines = [run.message()];
    for (const [index, broker] of run.brokers.entries()) {
      const several = run.brokers.length > 1;
      lines.push(several ? `\nBroker ${index + 1} (${broker.bootstrap}):` : "");
      try {
        const [report, timeline] = await broker.history();
        const file = `${files}${several ? `.${index + 1}` : ""}.html`;
        lines.push(report.trimEnd(), save("Timeline", file, timeline));
      } catch (error) {
        lines.push(`No report: ${error}`);
      }
    }
    throw failure(run, lines);
  } finally {
    await run.discard();
  }
}

/**
 * Returns the server's last answer, and the last run that failed.
 * @param {Test} test @param {string} id @param {string} url
 * @param {(text: string) => void} progress
 */
async function search(test, id, url, progress) {
  let failing;
  let tolerated = 0;
  for (;;) {
    const run = new Run();
    await run.execute(test, id);
    await run.discard();
    const passed = run.errors.size === 0;
    // Going through UTF-8 replaces lone surrogates, which the server's JSON parser rejects.
    const message = Buffer.from(run.message().slice(0, MESSAGE_LENGTH)).toString();
    let answer;
    try {
      answer = await ask("POST", `${url}/results`, { passed, message, location: run.location() });
    } catch (error) {
      throw failure(passed ? failing : run, [`The exploration broke off: ${error}`]);
    }
    failing = passed || answer.tolerated > tolerated ? failing : run;
    tolerated = answer.tolerated;
    if (answer.done) {
      return { answer, failing };
    }
    progress(answer.progress);
  }
}

/** @param {any} answer @param {string} files @param {string} [replayed] */
function describe(answer, files, replayed) {
  /** @type {any[]} */
  const failures = answer.failures ?? [];
  const each = (/** @type {any} */ one, /** @type {number} */ index) => [
    `Failure ${index + 1}:`,
    ...saveFailure(one, `${files}.${index + 1}`, replayed),
  ];
  const saved = failures.length > 1 ? failures.flatMap(each) : saveFailure(answer, files, replayed);
  return [answer.text.trimEnd(), "", ...saved];
}

/** @param {any} answer @param {string} files @param {string} [replayed] */
function saveFailure(answer, files, replayed) {
  const lines = [];
  if (answer.timeline) {
    lines.push(save("Timeline", `${files}.html`, answer.timeline));
  }
  if (replayed === undefined && answer.faults?.length > 0) {
    lines.push(
      save("Faults", `${files}.toml`, answer.faults_file),
      `Replay: run this test with SORDINI_FAULTS=${files}.toml`,
    );
  }
  return lines;
}

/** @param {InstanceType<typeof Run> | undefined} run @param {string[]} lines */
function failure(run, lines) {
  const options = run && { cause: [...run.errors][0] };
  return new Error(lines.join("\n").trimEnd(), options);
}

module.exports = { explore };
