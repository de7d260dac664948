// The reassignments in progress, the largest first.

import { get } from "./api.js";
import { el } from "./dom.js";
import { bytes, count, total } from "./format.js";
import {
  badge, facts, filterForm, heading, link, live, note, pager, quiet, table,
} from "./widgets.js";

/** @import { Long, Paging, Total } from "./api.js" */
/** @import { Partition } from "./cluster.js" */
/** @import { Column } from "./widgets.js" */
/** @typedef {{node: number, up: boolean, in_sync: boolean, bytes: Long | null}} Copy */
/** @typedef {Partition & {bytes: Long | null, copies: Copy[]}} Reassignment */
/** @typedef {{partitions: number, bytes: Total, copied: Total, down: number[]}} Summary */
/**
 * @typedef {object} Listing
 * @property {Reassignment[]} reassignments
 * @property {(Summary & {topic: string})[]} internal
 * @property {Summary} total
 * @property {Paging} paging
 */

/** @type {Column<Reassignment>[]} */
const COLUMNS = [
  ["Topic", (one) => link(["topics", one.topic], one.topic), "", "topic"],
  ["Partition", (one) => one.partition, "number", "partition"],
  ["From", (one) => nodes(one, one.adding), "number"],
  ["To", (one) => nodes(one, one.removing), "number"],
  ["Size", (one) => bytes(one.bytes), "number", "-bytes"],
  ["Progress", progress, "wide"],
];

/** @type {Column<Summary & {topic: string}>[]} */
const INTERNAL_COLUMNS = [
  ["Topic", (one) => link(["reassignments"], one.topic, { filter: one.topic })],
  ["Partitions", (one) => count(one.partitions), "number"],
  ["Progress", (one) => [copied(one), " ", ...one.down.map(waiting)], "wide"],
];

/** @param {import("./route.js").Route} route */
export function reassignmentsView(route) {
  const { filter, page, sort } = route.query;
  /** @type {() => Promise<Listing>} */
  const load = () => get("console/reassignments", { filter, page, sort }, route.signal);
  const region = live(route, load, ({ reassignments, internal, total: all, paging }) => {
    if (all.partitions === 0) {
      return [note(filter ? "No reassignment matches." : "No reassignment was found.")];
    }
    return [
      facts([["Partitions", count(all.partitions)], ["Copied", copied(all)]]),
      table("Reassignments", reassignments, COLUMNS, "Only internal topics are moving.", route),
      pager(route, paging),
      internal.length > 0 && [
        el("h2", {}, "Internal topics"),
        table("Internal topics", internal, INTERNAL_COLUMNS),
      ],
      note("Progress compares the size of each new replica with the leader's."),
    ];
  });
  return [heading("Reassignments"), filterForm(route, "Topic"), region];
}

/**
 * @param {Partition} partition
 * @param {number[]} except
 */
function nodes({ replicas }, except) {
  return replicas.filter((node) => !except.includes(node)).join(", ");
}

/** @param {Summary} summary */
function copied(summary) {
  return `${total(summary.copied, bytes)} of ${total(summary.bytes, bytes)}`;
}

/** @param {number} node */
function waiting(node) {
  return badge(`Waiting for node ${node}, which is down`, "bad");
}

/** @param {Reassignment} reassignment */
function progress({ copies, bytes: whole }) {
  if (copies.length === 0) {
    return "Removing replicas";
  }
  const down = copies.filter(({ up }) => !up);
  if (down.length > 0) {
    return down.map(({ node }) => waiting(node));
  }
  return copies.map((copy) => {
    const share = Math.min(Number(copy.bytes) / Math.max(Number(whole), 1), 1);
    const label = `Copied to node ${copy.node}`;
    const bar = el("progress", { value: copy.in_sync ? 1 : share, "aria-label": label });
    const isKnown = copy.bytes !== null && whole !== null;
    return el(
      "div",
      { class: "row" },
      el("span", {}, `Node ${copy.node}`),
      isKnown && bar,
      quiet(`${bytes(copy.bytes)} of ${bytes(whole)}`),
      copy.in_sync && badge("in sync", "good"),
    );
  });
}
