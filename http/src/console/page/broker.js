// One broker: its state and throughput, what is on its disk, and its configs.

import { get } from "./api.js";
import { brokerState, freeSpace, visibleCount } from "./cluster.js";
import { configList } from "./configs.js";
import { el } from "./dom.js";
import { UNKNOWN, bytes, count, total } from "./format.js";
import { loadRates, ratesSection } from "./rates.js";
import {
  badge, facts, filterForm, heading, live, note, pager, table, tabs, toggle, topicLink,
} from "./widgets.js";

/** @import { Long, Paging, Total } from "./api.js" */
/** @import { Route } from "./route.js" */
/** @import { Column } from "./widgets.js" */
/**
 * The replicas of a topic on the broker, or one of them.
 * @typedef {object} Row
 * @property {string} topic
 * @property {boolean} internal
 * @property {number | null} partition
 * @property {number} replicas
 * @property {number} leaders
 * @property {number} out_of_sync
 * @property {Total} bytes
 */
/**
 * @typedef {object} Disk
 * @property {string | null} path
 * @property {boolean | null} cordoned
 * @property {Long | null} disk_free
 * @property {Long | null} disk_bytes
 * @property {Total} bytes
 * @property {Row[]} rows
 * @property {Paging} paging
 */

/** @type {Column<Row>[]} */
const TOPIC_COLUMNS = [
  ["Topic", topicLink, "", "topic"],
  ["Replicas", (one) => count(one.replicas), "number", "-replicas"],
  ["Leaders", (one) => count(one.leaders), "number", "-leaders"],
  ["Out of sync", (one) => count(one.out_of_sync), "number", "-out_of_sync"],
  ["Size", (one) => total(one.bytes, bytes), "number", "-bytes"],
];

/** @type {Column<Row>[]} */
const PARTITION_COLUMNS = [
  ["Topic", topicLink, "", "topic"],
  ["Partition", (one) => one.partition, "number", "partition"],
  ["Role", role, "badges", "-leaders"],
  ["Size", (one) => total(one.bytes, bytes), "number", "-bytes"],
];

/** @param {Row} row */
function role({ leaders, out_of_sync }) {
  const follower = out_of_sync ? badge("out of sync", "warning") : badge("follower");
  return leaders ? badge("leader", "good") : follower;
}

/** @param {Route} route */
export function brokerView(route) {
  const { cluster, configs } = route.session.may;
  const content = tabs(route, "Broker", [
    ["", "Overview", overview],
    ["disk", "Disk", disk],
    ["configs", "Configs", (_, node) => configList(route, "console/broker-configs", { node })],
  ], Promise.resolve({ disk: cluster, configs }));
  return [heading(`Node ${route.path[1] ?? ""}`), ...content];
}

/**
 * @param {Route} route
 * @param {string} node
 */
function overview(route, node) {
  const load = async () => {
    /** @type {Promise<import("./cluster.js").Cluster>} */
    const all = get("console/cluster", {}, route.signal);
    const [cluster, rates] = await Promise.all([all, loadRates(route, { node })]);
    const broker = cluster.brokers.find(({ id }) => String(id) === node);
    if (broker === undefined) {
      throw new Error(`the cluster has no node ${node}`);
    }
    return { ...cluster, broker, rates };
  };
  const region = live(route, load, ({ broker, controller, rates, hidden_topics }) => [
    facts([
      ["State", el("span", { class: "badges" }, brokerState(broker, controller))],
      ["Address", broker.address ?? UNKNOWN],
      ["Rack", broker.rack ?? "none"],
      ["Leaders", visibleCount(broker.leaders, hidden_topics)],
      ["Replicas", visibleCount(broker.replicas, hidden_topics)],
      ["Free disk", freeSpace(broker)],
    ]),
    ratesSection(rates),
  ]);
  return [region];
}

/**
 * @param {Route} route
 * @param {string} node
 */
function disk(route, node) {
  const { filter, page, sort, partitions } = route.query;
  const columns = partitions ? PARTITION_COLUMNS : TOPIC_COLUMNS;
  /** @type {() => Promise<Disk>} */
  const load = () => get("console/broker", { node, filter, page, sort, partitions }, route.signal);
  const region = live(route, load, (all) => [
    facts([
      ["Size of its replicas", total(all.bytes, bytes)],
      ["Free disk", freeSpace(all)],
      ["Cordoned", all.cordoned === null ? UNKNOWN : all.cordoned ? "yes" : "no"],
    ]),
    table("Replicas", all.rows, columns, "No replica was found.", route),
    pager(route, all.paging),
    note(
      all.path !== null && ["The data directory is ", el("code", {}, all.path), ". "],
      "Sizes count the records of the topics that you may describe, without indexes and journal.",
    ),
  ]);
  return [filterForm(route, "Topic", toggle(route, "partitions", "Each partition")), region];
}
