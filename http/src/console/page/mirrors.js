// The mirrors with their topics, and the topics that another cluster has taken over.

import { get } from "./api.js";
import { el } from "./dom.js";
import { UNKNOWN, bytes, count, plural, sentence } from "./format.js";
import {
  badge, facts, filterForm, heading, link, live, note, pager, quiet, table,
} from "./widgets.js";

/** @import { Long, Paging } from "./api.js" */
/** @import { Column } from "./widgets.js" */
/** @typedef {{first_copy: boolean, copied: Long, behind: Long, lag_ms: number | null}} Progress */
/** @typedef {{kind: string, name: string | null, why: string}} Omission */
/**
 * @typedef {object} Settings
 * @property {string} name
 * @property {string} source
 * @property {string[]} patterns
 * @property {boolean} paused
 * @property {number} topics
 * @property {number | null} throttle_bytes_per_second
 * @property {number | null} group_offsets_age_ms
 * @property {number[]} nodes_lacking_credentials
 * @property {string | null} problem
 * @property {string | null} stop_progress
 * @property {string | null} stop_error
 * @property {Omission[]} not_copied
 * @property {Omission[]} warnings
 */
/**
 * @typedef {object} State
 * @property {string} mirror
 * @property {string} topic
 * @property {"mirroring" | "paused" | "failed" | "stopping" | "stopped"} state
 * @property {boolean} copy
 * @property {boolean} forced
 * @property {number} partitions
 * @property {string} problem
 * @property {number} failed
 * @property {string[]} failures
 * @property {Long} strays
 * @property {boolean} left_fence
 */
/** @typedef {Settings & Progress} Mirror */
/** @typedef {State & Progress} Topic */
/** @typedef {{topic: string, by: string}} Fenced */
/**
 * @typedef {object} Listing
 * @property {Mirror[]} mirrors
 * @property {Topic[]} topics
 * @property {Paging} paging
 * @property {Fenced[]} fenced
 * @property {number} fenced_total
 */

/** @type {Record<State["state"], "good" | "warning" | "bad" | "plain">} */
const TONES = {
  mirroring: "good", paused: "warning", failed: "bad", stopping: "warning", stopped: "plain",
};

/** @type {Column<Topic>[]} */
const COLUMNS = [
  ["Topic", (one) => link(["topics", one.topic], one.topic)],
  ["Mirror", (one) => one.mirror],
  ["State", (one) => badge(one.state + (one.forced ? " by force" : ""), TONES[one.state])],
  ["Partitions", (one) => count(one.partitions), "number"],
  ["Lag", (one) => one.copy && seconds(one.lag_ms), "number"],
  ["Behind", (one) => one.copy && count(one.behind), "number"],
  ["Progress", details, "wide"],
];

/** @type {Column<Fenced>[]} */
const FENCED_COLUMNS = [
  ["Topic", (one) => link(["topics", one.topic], one.topic)],
  ["Taken over by the cluster", (one) => one.by],
];

/** @type {Column<Omission>[]} */
const OMISSION_COLUMNS = [
  ["Not copied", (one) => (one.name === null ? `${one.kind}s` : `${one.kind} ${one.name}`)],
  ["Reason", (one) => one.why, "wide"],
];

/** @type {Column<Omission>[]} */
const WARNING_COLUMNS = [
  ["About", (one) => `${one.kind} ${one.name ?? ""}`],
  ["Warning", (one) => one.why, "wide"],
];

/** @param {import("./route.js").Route} route */
export function mirrorsView(route) {
  const { filter, page } = route.query;
  /** @type {() => Promise<Listing>} */
  const load = () => get("console/mirrors", { filter, page }, route.signal);
  const region = live(route, load, ({ mirrors, topics, paging, fenced, fenced_total }) => [
    mirrors.length === 0 && note("There are no mirrors. `sordini mirror create` makes one."),
    mirrors.map(summary),
    mirrors.length > 0 && [
      el("h2", {}, "Topics"),
      table("Mirrored topics", topics, COLUMNS, filter ? "No topic matches." : "There are none."),
      pager(route, paging),
    ],
    fenced.length > 0 && [
      el("h2", {}, "Fenced topics"),
      table("Fenced topics", fenced, FENCED_COLUMNS),
      note(`No writes are accepted to ${plural(fenced_total, "topic")}.`),
    ],
  ]);
  return [heading("Mirrors"), filterForm(route, "Topic"), region];
}

/** @param {number | null} ms */
function seconds(ms) {
  return ms === null ? UNKNOWN : `${(ms / 1000).toFixed(1)}\u00a0s`;
}

/** @param {Mirror} mirror */
function summary(mirror) {
  const { problem, stop_progress, stop_error, throttle_bytes_per_second: rate } = mirror;
  const lacking = mirror.nodes_lacking_credentials.join(", ");
  /** @type {(tone: string, text: string) => HTMLElement} */
  const notice = (tone, text) => el("p", { class: `notice ${tone}` }, sentence(text));
  return el(
    "section",
    { "aria-label": `Mirror ${mirror.name}` },
    el("h2", {}, mirror.name, " ", mirror.paused && badge("paused", "warning")),
    note(
      `Copies ${mirror.patterns.join(", ") || "nothing new"} from ${mirror.source}`,
      rate !== null && `, at up to ${bytes(rate)}/s`,
    ),
    problem && notice("bad", `the source cannot be used: ${problem}`),
    lacking && notice("warning", `these nodes lack the credentials: ${lacking}`),
    stop_progress && notice("warning", `the cut-over waits: ${stop_progress}`),
    stop_error && notice("warning", `the last cut-over was undone, because ${stop_error}`),
    facts([
      ["Topics", count(mirror.topics)],
      ["Lag", seconds(mirror.lag_ms)],
      ["Offsets behind", count(mirror.behind)],
      ["Age of group offsets", seconds(mirror.group_offsets_age_ms)],
    ]),
    firstCopy(mirror, mirror.name),
    mirror.not_copied.length > 0 && table("Not copied", mirror.not_copied, OMISSION_COLUMNS),
    mirror.warnings.length > 0 && table("Warnings", mirror.warnings, WARNING_COLUMNS),
  );
}

/**
 * @param {Progress} progress
 * @param {string} name
 */
function firstCopy({ first_copy, copied, behind }, name) {
  const whole = BigInt(copied) + BigInt(behind);
  const value = Number(copied) / Math.max(Number(whole), 1);
  const bar = el("progress", { value, "aria-label": `First copy of ${name}` });
  const text = quiet(`First copy: ${count(copied)} of ${plural(whole, "offset")}`);
  return first_copy && el("div", { class: "row" }, bar, text);
}

/** @param {Topic} topic */
function details(topic) {
  const more = topic.failed - topic.failures.length;
  const lines = [
    ...topic.failures,
    more > 0 && `${plural(more, "more partition")} failed`,
    topic.problem,
    topic.left_fence && "the source may still be fenced",
    BigInt(topic.strays) > 0n && `stray records at the source: ${plural(topic.strays, "offset")}`,
  ];
  const shown = lines.map((line) => line && el("div", { class: "remark" }, sentence(line)));
  return [firstCopy(topic, topic.topic), ...shown];
}
