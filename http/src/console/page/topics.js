// The list of topics, and a topic with its tabs.

import { topicAcls } from "./acls.js";
import { get } from "./api.js";
import { REPLICA_COLUMNS, healthBadges } from "./cluster.js";
import { configList } from "./configs.js";
import { button, el, fill } from "./dom.js";
import { UNKNOWN, bytes, count, plural, total } from "./format.js";
import { groupList } from "./groups.js";
import { RATE_COLUMNS, loadRates, ratesSection } from "./rates.js";
import { recordsView } from "./records.js";
import { tiersSection } from "./tiers.js";
import { addPartitions, deleteRecords, deleteTopic, editConfig } from "./topic-admin.js";
import { topicTransactions } from "./transactions.js";
import {
  badge, facts, filterForm, heading, link, live, note, pager, table, tabs, toggle, topicLink,
} from "./widgets.js";
import { createTopic, produce } from "./writes.js";

/** @import { Long, Paging, Total } from "./api.js" */
/** @import { Health, Partition } from "./cluster.js" */
/** @import { Route } from "./route.js" */
/** @import { Column } from "./widgets.js" */
/**
 * @typedef {object} Topic
 * @property {string} name
 * @property {string} id
 * @property {boolean} internal
 * @property {number | null} replication_factor
 * @property {Health} health
 * @property {Total} records
 * @property {Total} bytes on the leaders' disks
 * @property {Total} remote_bytes in the object store
 * @property {import("./rates.js").Rates | null} rates only in the list
 * @property {ReadOnly} read_only only in the list
 */
/** @typedef {"copy" | "fenced" | null} ReadOnly why mirroring keeps clients from writing */
/** @typedef {"read" | "configs" | "produce" | "grow" | "trim" | "delete"} Action */
/** @typedef {Record<Action, boolean> & {read_only: ReadOnly, mirror: string | null}} Rights */
/** @typedef {Partition & Record<"start" | "end" | "bytes" | "remote_bytes", Long | null>} Log */

/** @type {[string, string, (route: Route, name: string) => import("./dom.js").Child[]][]} */
const TABS = [
  ["", "Partitions", partitions],
  ["records", "Records", recordsView],
  ["groups", "Groups", (route, name) => groupList(route, name)],
  ["transactions", "Transactions", topicTransactions],
  ["configs", "Configs", configs],
  ["acls", "ACLs", topicAcls],
];

/** @param {Route} route */
export function topicsView(route) {
  const [, name] = route.path;
  if (name === undefined) {
    return list(route);
  }
  const [mark, notice] = [el("span", { class: "mark" }), el("div")];
  const buttons = el("span", { class: "row buttons" });
  /** @type {Promise<Rights>} */
  const rights = get("console/topic-rights", { name }, route.signal);
  const allowed = rights.then(
    (may) => {
      fill(mark, readOnlyBadge(may.read_only));
      fill(notice, readOnlyNotice(may));
      fill(buttons, actions(route, name, may));
      const acls = route.session.may.access;
      return { records: may.read, transactions: may.read, configs: may.configs, acls };
    },
    // The view reports a node that does not respond.
    () => ({}),
  );
  return [heading(name, mark, buttons), notice, ...tabs(route, "Topic", TABS, allowed)];
}

/** @param {ReadOnly} cause */
function readOnlyBadge(cause) {
  return cause && badge(cause === "copy" ? "read-only copy" : "read-only, fenced", "warning");
}

/** @param {Rights} rights */
function readOnlyNotice({ read_only, mirror }) {
  const who = mirror === null ? ["A mirror"] : ["The mirror ", link(["mirrors"], mirror)];
  const copy = [...who, " copies this topic. Until its cut-over, write to the source cluster."];
  const fenced = "Another cluster has taken this topic over; write to that cluster.";
  return read_only && el("p", { class: "notice" }, read_only === "copy" ? copy : fenced);
}

/**
 * The buttons for what the user may do.
 * @param {Route} route
 * @param {string} name
 * @param {Rights} may
 */
function actions({ session }, name, may) {
  return [
    may.produce && button("Produce record", () => produce(name, session)),
    may.grow && button("Add partitions", () => addPartitions(name)),
    may.trim && button("Delete records", () => deleteRecords(name), { class: "danger" }),
    may.delete && button("Delete topic", () => deleteTopic(name, session), { class: "danger" }),
  ];
}

/** @param {Topic} topic */
function nameCell({ name, internal, read_only }) {
  return [topicLink({ topic: name, internal }), read_only && [" ", readOnlyBadge(read_only)]];
}

/** @param {Topic} topic */
function hasRemoteData(topic) {
  return Number(topic.remote_bytes.value) > 0;
}

/**
 * @param {Topic[]} topics
 * @returns {Column<Topic>[]}
 */
function listColumns(topics) {
  const isTiered = topics.some(hasRemoteData);
  /** @type {Column<Topic>} */
  const store = ["Tiered size", (one) => total(one.remote_bytes, bytes), "number", "-remote_bytes"];
  return [
    ["Topic", nameCell, "", "name"],
    ["Partitions", (one) => count(one.health.partitions), "number", "-health.partitions"],
    ["Replicas", (one) => count(one.replication_factor), "number", "replication_factor"],
    ["Records", (one) => total(one.records), "number", "-records"],
    [isTiered ? "Local size" : "Size", (one) => total(one.bytes, bytes), "number", "-bytes"],
    ...(isTiered ? [store] : []),
    ...(topics.some((one) => one.rates) ? RATE_COLUMNS : []),
    ["Health", (one) => healthBadges(one.health), "badges"],
  ];
}

/** @param {Route} route */
function list(route) {
  const { filter, page, sort, internal } = route.query;
  /** @type {() => Promise<{topics: Topic[], paging: Paging, hidden: number}>} */
  const load = () => get("console/topics", { filter, page, sort, internal }, route.signal);
  const { writes, guest } = route.session;
  const empty = filter ? "No topic matches." : "There is no topic that you may describe.";
  return [
    heading("Topics", writes && !guest && button("Create topic", createTopic)),
    filterForm(route, "Name", toggle(route, "internal", "Internal topics")),
    live(route, load, ({ topics, paging, hidden }) => [
      table("Topics", topics, listColumns(topics), empty, route),
      pager(route, paging),
      topics.some((one) => one.rates?.unknown) && note("Rates with ≥ lack a node's figures."),
      hidden > 0 && note(`Not shown: ${plural(hidden, "internal topic")}.`),
    ]),
  ];
}

/**
 * @param {Route} route
 * @param {string} name
 */
function partitions(route, name) {
  const { page, sort } = route.query;
  const load = async () => {
    /** @type {Promise<Topic & {partitions: Log[], paging: Paging}>} */
    const detail = get("console/topic", { name, page, sort }, route.signal);
    const [topic, history] = await Promise.all([detail, loadRates(route, { topic: name })]);
    return { ...topic, history };
  };
  /** @param {Log} log */
  const index = ({ partition }) =>
    route.session.messages
      ? link(["topics", name, "records"], partition, { partitions: partition })
      : partition;
  /** @type {Column<Log>} */
  const remote = ["Tiered size", (one) => bytes(one.remote_bytes), "number", "-remote_bytes"];
  const region = live(route, load, (topic) => {
    const tiers = tiersSection(topic.partitions);
    const isTiered = tiers.length > 0 || hasRemoteData(topic);
    /** @type {Column<Log>[]} */
    const columns = [
      ["Partition", index, "index", "partition"],
      ["Start offset", (one) => one.start ?? UNKNOWN, "number", "-start"],
      ["End offset", (one) => one.end ?? UNKNOWN, "number", "-end"],
      [isTiered ? "Local size" : "Size", (one) => bytes(one.bytes), "number", "-bytes"],
      ...(isTiered ? [remote] : []),
      ...REPLICA_COLUMNS,
    ];
    /** @type {[string, string][]} */
    const sizes = [
      [isTiered ? "Local size of one replica" : "Size of one replica", total(topic.bytes, bytes)],
      ["Tiered size", total(topic.remote_bytes, bytes)],
    ];
    return [
      facts([
        ["Partitions", count(topic.health.partitions)],
        ["Replication factor", count(topic.replication_factor)],
        ["Records", total(topic.records)],
        ...sizes.slice(0, isTiered ? 2 : 1),
        ["Health", el("span", { class: "badges" }, healthBadges(topic.health))],
      ]),
      ratesSection(topic.history),
      el("h2", {}, "Partitions"),
      table("Partitions", topic.partitions, columns, undefined, route),
      ...tiers,
      pager(route, topic.paging),
      note("Records are counted by offsets, including transaction markers and compacted records."),
    ];
  });
  return [region];
}

/**
 * @param {Route} route
 * @param {string} name
 */
function configs(route, name) {
  return configList(route, "console/topic-configs", { name }, (one) => editConfig(name, one));
}
