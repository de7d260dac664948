// Each node's load and marks, the controller's plan, and what it has done.

import { get } from "./api.js";
import { el } from "./dom.js";
import { UNKNOWN, bytes, count, plural, sentence } from "./format.js";
import {
  badge, facts, field, heading, input, link, live, note, queryForm, quiet, table,
} from "./widgets.js";

/** @import { Child } from "./dom.js" */
/** @import { Column } from "./widgets.js" */
/**
 * @typedef {object} Load
 * @property {number} node
 * @property {string | null} rack
 * @property {boolean} up
 * @property {{mark: string, in_effect: boolean, detail: string}[]} marks
 * @property {number | null} disk_bytes
 * @property {number | null} used_bytes
 * @property {number} stored_bytes
 * @property {number} replicas
 * @property {number} leaders
 * @property {number} leader_bytes_per_second
 * @property {number} write_bytes_per_second
 * @property {number | null} sync_us
 */
/**
 * @typedef {object} Move
 * @property {string} topic
 * @property {number} partition
 * @property {string} change
 * @property {string} reason
 * @property {number} bytes
 * @property {string} detail
 * @property {boolean} blocked
 */
/**
 * @typedef {object} Blocked
 * @property {string} goal
 * @property {boolean} needs_operator
 * @property {string | null} partition
 * @property {number} count
 * @property {string} detail
 */
/**
 * @typedef {object} Status
 * @property {string} mode
 * @property {boolean} paused
 * @property {number} disk_max_percent
 * @property {Load[]} nodes
 * @property {number} running
 * @property {Blocked[]} blocked
 */
/**
 * @typedef {object} Plan
 * @property {boolean} executed
 * @property {Move[]} running
 * @property {Move[]} moves
 * @property {number} omitted
 * @property {number} bytes
 * @property {Blocked[]} blocked
 * @property {{from: number, to: number} | null} vote
 * @property {Load[]} before
 * @property {Load[]} after
 */
/** @typedef {{node: number, detail: string}} Marking */
/** @typedef {{time: string, move: Move | null, mark: Marking | null}} Past */
/** @typedef {{status: Status, plan: Plan | null, history: Past[]}} Balancer */

/** @param {Move} move */
function progressBadge(move) {
  return move.blocked ? badge("blocked", "bad") : badge("running", "good");
}

/** @type {Column<Move & {running: boolean}>[]} */
const MOVE_COLUMNS = [
  ["Partition", partition],
  ["State", (one) => (one.running ? progressBadge(one) : badge("planned")), "badges"],
  ["Change", change, "word"],
  ["To copy", (one) => bytes(one.bytes), "number"],
  ["Reason", reason],
];

/** @type {Column<Blocked>[]} */
const BLOCKED_COLUMNS = [
  ["Goal", (one) => words(one.goal), "word"],
  ["State", (one) => (one.needs_operator ? badge("blocked", "bad") : badge("deferred")), "badges"],
  ["Obstacle", (one) => [affected(one), one.detail]],
];

/** @type {Column<Past>[]} */
const HISTORY_COLUMNS = [
  ["Time", (one) => one.time.replace("T", " "), "word"],
  ["Subject", ({ move, mark }) => (move ? partition(move) : `Node ${mark?.node}`), "word"],
  ["Change", ({ move, mark }) => (move ? `${change(move)}: ${reason(move)}` : mark?.detail)],
];

/** @param {import("./route.js").Route} route */
export function balancingView(route) {
  const { without, add } = route.query;
  /** @type {() => Promise<Balancer | {unsupported: string}>} */
  const load = () => get("console/balance", { without, add }, route.signal);
  const region = live(route, load, (data) =>
    "unsupported" in data ? [note(sentence(data.unsupported))] : sections(data, !!(without || add)),
  );
  const form = queryForm(
    route,
    "Plan",
    field("Without node", input("without", without, { type: "number", min: 0 })),
    field("Added nodes", input("add", add, { type: "number", min: 0, max: 100 })),
  );
  return [heading("Balancing"), form, region];
}

/**
 * @param {Balancer} balancer
 * @param {boolean} isWhatIf
 */
function sections({ status, plan, history }, isWhatIf) {
  const blocked = plan?.blocked ?? status.blocked;
  const urgent = blocked.filter((one) => one.needs_operator).length;
  return [
    facts([
      ["Mode", status.paused ? `${status.mode}, paused` : status.mode, status.paused && "warning"],
      ["Running moves", count(status.running)],
      ["Planned moves", count(plan && plan.moves.length + plan.omitted)],
      ["To copy", bytes(plan && plan.bytes)],
      ["Blocked goals", count(urgent), urgent > 0 && "bad"],
    ]),
    el("h2", {}, "Load"),
    loads(plan?.before ?? status.nodes, plan?.after ?? [], status.disk_max_percent),
    status.nodes.flatMap(({ node, marks }) => marks.map((one) => mark(node, one))),
    plan && [el("h2", {}, "Plan"), moves(plan, isWhatIf)],
    blocked.length > 0 && [
      el("h2", {}, "Unmet goals"),
      table("Unmet goals", blocked, BLOCKED_COLUMNS),
    ],
    el("h2", {}, "History"),
    table("History", history, HISTORY_COLUMNS, "Nothing has been moved or marked."),
  ];
}

/**
 * @param {Load[]} before
 * @param {Load[]} after
 * @param {number} limit of the disks, in percent
 */
function loads(before, after, limit) {
  /** @type {(format: (one: Load) => string) => (one: Load) => string | undefined} */
  const planned = (format) => (one) => {
    const [now, later] = [one, after.find(({ node }) => node === one.node) ?? one].map(format);
    return now === later ? now : `${now}\u00a0→\u00a0${later}`;
  };
  /** @param {Load} one */
  const disk = (one) => {
    const share = fill(one);
    const label = `Disk of node ${one.node}`;
    const scale = { max: 100, low: limit - 10, high: limit, optimum: 0, "aria-label": label };
    const text = planned((load) => (fill(load) === null ? UNKNOWN : `${fill(load)}\u00a0%`))(one);
    return [share !== null && el("meter", { value: share, ...scale }), " ", text];
  };
  /** @type {Column<Load>[]} */
  const columns = [
    ["Broker", (one) => [`Node ${one.node}`, one.rack && quiet(` in rack ${one.rack}`)]],
    ["State", state, "badges"],
    ["Disk", disk, "word"],
    ["Stored", planned((one) => bytes(one.stored_bytes)), "number"],
    ["Replicas", planned((one) => count(one.replicas)), "number"],
    ["Leaders", planned((one) => count(one.leaders)), "number"],
    ["Traffic", planned((one) => `${bytes(one.leader_bytes_per_second)}/s`), "number"],
    ["Writes", planned((one) => `${bytes(one.write_bytes_per_second)}/s`), "number"],
    ["Sync", ({ sync_us: us }) => (us ? `${(us / 1000).toFixed(1)}\u00a0ms` : UNKNOWN), "number"],
  ];
  const added = after.filter((one) => before.every(({ node }) => node !== one.node));
  return table("Load", [...before, ...added], columns);
}

/** @param {Load} load */
function fill({ used_bytes: used, disk_bytes: whole }) {
  return used === null || whole === null ? null : Math.floor((100 * used) / whole);
}

/** @param {Load} load */
function state({ up, marks }) {
  const unmarked = up ? badge("up", "good") : badge("down", "bad");
  return marks.length > 0 ? marks.map((one) => markBadge(one.mark)) : unmarked;
}

/** @param {string} name */
export function markBadge(name) {
  return badge(name, name === "demoted" ? "warning" : "bad");
}

/**
 * @param {number} node
 * @param {Load["marks"][number]} one
 */
function mark(node, { mark: name, in_effect, detail }) {
  const text = sentence(`Node ${node} is ${name}${detail && `: ${detail}`}`);
  return note(text, !in_effect && " The controller does not act on it.");
}

/**
 * @param {Plan} plan
 * @param {boolean} isWhatIf
 */
function moves({ running, moves: next, omitted, vote, executed, blocked }, isWhatIf) {
  const rows = [
    ...running.map((one) => ({ ...one, running: true })),
    ...next.map((one) => ({ ...one, running: false })),
  ];
  const advice = isWhatIf
    ? "This plan is for a changed cluster, and is not carried out."
    : "The plan is not carried out in this mode, or during a pause.";
  const idle = blocked.length > 0 ? "No move can begin now." : "There is nothing to move.";
  return [
    table("Plan", rows, MOVE_COLUMNS, idle),
    omitted > 0 && note(`Not shown: ${plural(omitted, "later move")}.`),
    vote && note(`The metadata vote of node ${vote.from} moves to node ${vote.to}.`),
    !executed && next.length > 0 && note(advice),
  ];
}

/** @param {Move} move */
function partition({ topic, partition: index }) {
  return link(["topics", topic], `${topic}-${index}`);
}

/** @param {Move} move */
function change(move) {
  return move.change.replace("->", "→");
}

/** @param {Move} move */
function reason(move) {
  return move.detail || words(move.reason);
}

/** @param {Blocked} blocked */
function affected({ partition: first, count: all }) {
  return first !== null && `${first}${all > 1 ? ` and ${count(all - 1)} more` : ""}: `;
}

/** @param {string} name */
function words(name) {
  return name.replaceAll("_", " ");
}
