// Brokers, the health of partitions, and reassignments.

import { get } from "./api.js";
import { el } from "./dom.js";
import { UNKNOWN, bytes, count, plural } from "./format.js";
import {
  badge, facts, filterForm, heading, link, live, note, pager, quiet, table,
} from "./widgets.js";

/** @import { Long, Paging } from "./api.js" */
/** @import { Route } from "./route.js" */
/** @import { Column } from "./widgets.js" */
/**
 * @typedef {object} Partition
 * @property {string} topic
 * @property {number} partition
 * @property {number | null} leader
 * @property {number[]} replicas
 * @property {number[]} isr
 * @property {number[]} adding
 * @property {number[]} removing
 * @property {string | null} problem
 */
/**
 * @typedef {object} Health
 * @property {number} partitions
 * @property {number} offline
 * @property {number} under_min_isr
 * @property {number} under_replicated
 * @property {number} reassigning
 */
/**
 * @typedef {object} Broker
 * @property {number} id
 * @property {string} state
 * @property {string | null} address
 * @property {string | null} rack
 * @property {number | null} leaders
 * @property {number | null} replicas
 * @property {Long | null} disk_free
 * @property {Long | null} disk_bytes
 */
/**
 * @typedef {object} Cluster
 * @property {string} cluster
 * @property {number | null} controller
 * @property {Broker[]} brokers
 * @property {number | null} topics
 * @property {Health | null} health
 * @property {Partition[]} problems
 * @property {Paging} paging
 */
/** @typedef {{node: number, up: boolean, in_sync: boolean, bytes: Long | null}} Copy */
/** @typedef {Partition & {bytes: Long | null, copies: Copy[]}} Reassignment */

/** @type {Column<Partition>[]} */
const NAME_COLUMNS = [
  ["Topic", (one) => link(["topics", one.topic], one.topic)],
  ["Partition", (one) => one.partition, "number"],
];

/** @type {Column<Partition>[]} */
export const REPLICA_COLUMNS = [
  ["Leader", (one) => one.leader ?? "none", "number"],
  ["Replicas", (one) => one.replicas.join(", "), "number"],
  ["ISR", (one) => one.isr.join(", ") || "none", "number"],
  ["Health", partitionBadges, "badges"],
];

/** @param {Partition} partition */
function partitionBadges({ problem, adding, removing }) {
  const tone = problem === "under-replicated" ? "warning" : "bad";
  const health = problem ? badge(problem, tone) : badge("healthy", "good");
  return [health, adding.length + removing.length > 0 && badge("reassigning")];
}

/** @param {Health} health */
export function healthBadges({ offline, under_min_isr, under_replicated, reassigning }) {
  return [
    offline > 0 && badge(`${count(offline)} offline`, "bad"),
    under_min_isr > 0 && badge(`${count(under_min_isr)} under min ISR`, "bad"),
    under_replicated > 0 && badge(`${count(under_replicated)} under-replicated`, "warning"),
    offline + under_min_isr + under_replicated === 0 && badge("healthy", "good"),
    reassigning > 0 && badge(`${count(reassigning)} reassigning`),
  ];
}

/** @param {Route} route */
export function clusterView(route) {
  /** @type {() => Promise<Cluster>} */
  const load = () => get("console/cluster", { page: route.query.page }, route.signal);
  const region = live(route, load, (cluster) => [
    summary(cluster),
    el("h2", {}, "Brokers"),
    brokers(cluster),
    cluster.problems.length > 0 && [
      el("h2", {}, "Partitions with problems"),
      table("Partitions with problems", cluster.problems, [...NAME_COLUMNS, ...REPLICA_COLUMNS]),
      pager(route, cluster.paging),
    ],
    note(`Cluster ID ${cluster.cluster}. The counts cover the topics that you may describe.`),
  ]);
  return [heading("Cluster"), region];
}

/** @param {Cluster} cluster */
function summary({ brokers: all, controller, topics, health }) {
  const up = all.filter(({ state }) => state !== "down" && state !== "not responding").length;
  /** @type {(label: string, key: keyof Health, tone: string) => [string, string, string]} */
  const figure = (label, key, tone) =>
    [label, count(health && health[key]), health?.[key] ? tone : ""];
  return facts([
    ["Brokers up", `${up} of ${all.length}`, up < all.length && "bad"],
    controller === null ? ["Controller", "none", "bad"] : ["Controller", `Node ${controller}`],
    ["Topics", count(topics)],
    figure("Partitions", "partitions", ""),
    figure("Offline", "offline", "bad"),
    figure("Under min ISR", "under_min_isr", "bad"),
    figure("Under-replicated", "under_replicated", "warning"),
    figure("Reassigning", "reassigning", ""),
  ]);
}

/** @param {Cluster} cluster */
function brokers({ brokers: all, controller }) {
  /** @param {Broker} broker */
  const state = ({ id, state: word }) => [
    badge(word, word === "up" ? "good" : "bad"),
    id === controller && badge("controller"),
  ];
  /** @param {Broker} broker */
  const disk = ({ disk_free, disk_bytes }) =>
    bytes(disk_free) + (disk_bytes === null ? "" : ` of ${bytes(disk_bytes)}`);
  return table("Brokers", all, [
    ["Broker", (one) => `Node ${one.id}`],
    ["State", state, "badges"],
    ["Address", (one) => [one.address ?? UNKNOWN, one.rack && quiet(` in rack ${one.rack}`)]],
    ["Leaders", (one) => count(one.leaders), "number"],
    ["Replicas", (one) => count(one.replicas), "number"],
    ["Free disk", disk, "number"],
  ]);
}

/** @param {Route} route */
export function reassignmentsView(route) {
  const { filter, page } = route.query;
  /** @type {() => Promise<{reassignments: Reassignment[], paging: Paging}>} */
  const load = () => get("console/reassignments", { filter, page }, route.signal);
  /** @type {(one: Partition, except: number[]) => string} */
  const nodes = (one, except) => one.replicas.filter((node) => !except.includes(node)).join(", ");
  /** @type {Column<Reassignment>[]} */
  const columns = [
    ...NAME_COLUMNS,
    ["From", (one) => nodes(one, one.adding), "number"],
    ["To", (one) => nodes(one, one.removing), "number"],
    ["Progress", progress, "wide"],
  ];
  const empty = filter ? "No reassignment matches." : "No reassignment is in progress.";
  const region = live(route, load, ({ reassignments, paging }) => [
    table("Reassignments", reassignments, columns, empty),
    pager(route, paging),
    paging.total > 0 &&
      note(`${plural(paging.total, "partition")}. Progress compares sizes with the leader's.`),
  ]);
  return [heading("Reassignments"), filterForm(route, "Topic"), region];
}

/** @param {Reassignment} reassignment */
function progress({ copies, bytes: whole }) {
  if (copies.length === 0) {
    return "Removing replicas";
  }
  const down = copies.filter(({ up }) => !up);
  if (down.length > 0) {
    return down.map(({ node }) => badge(`Waiting for node ${node}, which is down`, "bad"));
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
