// Brokers, throughput, and the health of partitions.

import { get } from "./api.js";
import { markBadge } from "./balancing.js";
import { el } from "./dom.js";
import { UNKNOWN, bytes, count, plural, total } from "./format.js";
import { RATE_COLUMNS, busiestSection, loadRates, ratesSection } from "./rates.js";
import {
  badge, facts, heading, link, live, note, pager, quiet, table, topicLink,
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
 * @property {string[] | null} marks
 * @property {string | null} address
 * @property {string | null} rack
 * @property {string | null} version
 * @property {number | null} leaders
 * @property {number | null} replicas
 * @property {Long | null} disk_free
 * @property {Long | null} disk_bytes
 * @property {import("./rates.js").Rates | null} rates
 */
/**
 * @typedef {object} Problem
 * @property {string} topic
 * @property {boolean} internal
 * @property {number} affected
 * @property {Health} health
 * @property {number[]} out_of_sync
 */
/**
 * @typedef {object} Cluster
 * @property {string} cluster
 * @property {number | null} controller
 * @property {Broker[]} brokers
 * @property {number | null} topics
 * @property {number | null} internal_topics
 * @property {number | null} single_replica_topics
 * @property {number | null} hidden_topics null if the user may not know
 * @property {Health | null} health
 * @property {Problem[]} problems
 * @property {Paging} paging
 */

/** @type {Column<Partition>[]} */
export const REPLICA_COLUMNS = [
  ["Leader", (one) => one.leader ?? "none", "number", "leader"],
  ["Replicas", (one) => one.replicas.join(", "), "number"],
  ["ISR", (one) => one.isr.join(", ") || "none", "number"],
  ["Health", partitionBadges, "badges"],
];

/** @type {Column<Problem>[]} */
const PROBLEM_COLUMNS = [
  ["Topic", topicLink],
  ["Partitions", (one) => `${count(one.affected)} of ${count(one.health.partitions)}`, "number"],
  ["Out of sync", (one) => one.out_of_sync.map((node) => `Node ${node}`).join(", ") || "none"],
  ["Health", (one) => healthBadges(one.health), "badges"],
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
    under_replicated > offline && badge(`${count(under_replicated)} under-replicated`, "warning"),
    offline + under_min_isr + under_replicated === 0 && badge("healthy", "good"),
    reassigning > 0 && badge(`${count(reassigning)} reassigning`),
  ];
}

/** @param {Route} route */
export function clusterView(route) {
  const { page, sort } = route.query;
  const load = async () => {
    /** @type {Promise<Cluster>} */
    const overview = get("console/cluster", { page, sort }, route.signal);
    const [cluster, rates] = await Promise.all([overview, loadRates(route)]);
    return { ...cluster, rates };
  };
  const region = live(route, load, (cluster) => [
    summary(cluster),
    hiddenTopics(cluster.hidden_topics),
    singleReplicas(cluster.single_replica_topics),
    el("h2", {}, "Brokers"),
    brokers(route, cluster),
    cluster.problems.length > 0 && [
      el("h2", {}, "Topics with problems"),
      table("Topics with problems", cluster.problems, PROBLEM_COLUMNS),
      pager(route, cluster.paging),
    ],
    ratesSection(cluster.rates),
    busiestSection(cluster.rates),
    note(`Cluster ID ${cluster.cluster}.`),
  ]);
  return [heading("Cluster"), region];
}

/** @param {number | null} topics */
function hiddenTopics(topics) {
  const what = topics === null ? "may hide topics" : `hide ${plural(topics, "topic")}`;
  const text = `ACLs ${what} from you, so counts are lower bounds, and problems may be missing.`;
  return topics !== 0 && el("p", { class: "notice warning" }, text);
}

/**
 * A count over the topics that the user may describe.
 * @param {number | null} value
 * @param {number | null} hidden the other topics, or null if their number is unknown
 */
export function visibleCount(value, hidden) {
  return total({ value: value === null ? null : String(value), unknown: hidden ?? 1 });
}

/** @param {number | null} topics */
function singleReplicas(topics) {
  const query = { internal: "true", sort: "replication_factor" };
  const named = link(["topics"], plural(topics ?? 0, "topic"), query);
  const risk = ` ${topics === 1 ? "has" : "have"} a single replica, so a lost disk loses records.`;
  return Boolean(topics) && el("p", { class: "notice warning" }, named, risk);
}

/** @param {Cluster} cluster */
function summary({ brokers: all, controller, topics, internal_topics, hidden_topics, health }) {
  const up = all.filter(({ state }) => state !== "down" && state !== "not responding").length;
  /** @type {(label: string, key: keyof Health, tone: string) => [string, string, string]} */
  const figure = (label, key, tone) =>
    [label, visibleCount(health && health[key], hidden_topics), health?.[key] ? tone : ""];
  const internal = internal_topics ?? 0;
  const others = internal > 0 && el("small", {}, ` and ${count(internal)} internal`);
  return facts([
    ["Brokers up", `${up} of ${all.length}`, up < all.length && "bad"],
    controller === null ? ["Controller", "none", "bad"] : ["Controller", `Node ${controller}`],
    ["Topics", [visibleCount(topics && topics - internal, hidden_topics), others]],
    figure("Partitions", "partitions", ""),
    figure("Offline", "offline", "bad"),
    figure("Under min ISR", "under_min_isr", "bad"),
    figure("Under-replicated", "under_replicated", "warning"),
    figure("Reassigning", "reassigning", ""),
  ]);
}

/**
 * @param {Broker} broker
 * @param {number | null} controller
 */
export function brokerState({ id, state, marks }, controller) {
  return [
    badge(state, state === "up" ? "good" : "bad"),
    ...(marks ?? []).map(markBadge),
    id === controller && badge("controller"),
  ];
}

/** @param {{disk_free: Long | null, disk_bytes: Long | null}} disk */
export function freeSpace({ disk_free, disk_bytes }) {
  return bytes(disk_free) + (disk_bytes === null ? "" : ` of ${bytes(disk_bytes)}`);
}

/**
 * @param {Route} route
 * @param {Cluster} cluster
 */
function brokers(route, { brokers: all, controller, hidden_topics }) {
  /** @type {Column<Broker>[]} */
  const columns = [
    ["Broker", (one) => link(["brokers", one.id], `Node ${one.id}`), "word", "id"],
    ["State", (one) => brokerState(one, controller), "badges"],
    ["Address", (one) => [one.address ?? UNKNOWN, one.rack && quiet(` in rack ${one.rack}`)]],
    ["Leaders", (one) => visibleCount(one.leaders, hidden_topics), "number", "-leaders"],
    ["Replicas", (one) => visibleCount(one.replicas, hidden_topics), "number", "-replicas"],
    ...(all.some((one) => one.rates) ? RATE_COLUMNS : []),
    ["Free disk", freeSpace, "number", "disk_free"],
    ["Version", (one) => one.version ?? UNKNOWN, "word"],
  ];
  return table("Brokers", all, columns, undefined, route);
}
