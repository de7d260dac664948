// The list of topics, and a topic with its tabs.

import { get } from "./api.js";
import { REPLICA_COLUMNS, healthBadges } from "./cluster.js";
import { button, el, fill } from "./dom.js";
import { UNKNOWN, bytes, count, total } from "./format.js";
import { groupList } from "./groups.js";
import { recordsView } from "./records.js";
import { href } from "./route.js";
import { tiersSection } from "./tiers.js";
import { addPartitions, deleteRecords, deleteTopic, editConfig } from "./topic-admin.js";
import {
  actionColumn, badge, facts, filterForm, heading, input, link, live, note, pager, quiet, table,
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
 * @property {Total} bytes
 */
/** @typedef {Partition & {start: Long | null, end: Long | null, bytes: Long | null}} Log */
/** @typedef {{name: string, value: string | null, source: string}} Config */

/** @type {[string, string, (route: Route, name: string) => import("./dom.js").Child[]][]} */
const TABS = [
  ["", "Partitions", partitions],
  ["records", "Records", recordsView],
  ["groups", "Groups", (route, name) => groupList(route, name)],
  ["configs", "Configs", configs],
];

/** @param {Route} route */
export function topicsView(route) {
  const [, name, tab = ""] = route.path;
  if (name === undefined) {
    return list(route);
  }
  const tabs = TABS.map(([key, label]) => {
    const path = key ? ["topics", name, key] : ["topics", name];
    return el("a", { href: href(path), "aria-current": String(key === tab) }, label);
  });
  const content = TABS.find(([key]) => key === tab)?.[2](route, name);
  return [
    heading(name, actions(route, name)),
    el("nav", { class: "tabs", "aria-label": "Topic" }, tabs),
    ...(content ?? [note("A topic has no such tab.")]),
  ];
}

/**
 * The buttons for what the user may do.
 * @param {Route} route
 * @param {string} name
 */
function actions({ session, signal }, name) {
  const slot = el("span", { class: "row buttons" });
  if (session.writes) {
    /** @type {Promise<{produce: boolean, grow: boolean, delete: boolean}>} */
    const rights = get("console/topic-rights", { name }, signal);
    rights.then(
      (may) =>
        fill(
          slot,
          may.produce && button("Produce record", () => produce(name, session)),
          may.grow && button("Add partitions", () => addPartitions(name)),
          may.delete && button("Delete records", () => deleteRecords(name), { class: "danger" }),
          may.delete && button("Delete topic", () => deleteTopic(name), { class: "danger" }),
        ),
      // The view reports a node that does not respond.
      () => slot.remove(),
    );
  }
  return slot;
}

/** @param {Route} route */
function list(route) {
  const { filter, page, internal } = route.query;
  /** @type {() => Promise<{topics: Topic[], paging: Paging}>} */
  const load = () => get("console/topics", { filter, page, internal }, route.signal);
  /** @type {Column<Topic>[]} */
  const columns = [
    ["Topic", (one) => [link(["topics", one.name], one.name), one.internal && quiet(" internal")]],
    ["Partitions", (one) => count(one.health.partitions), "number"],
    ["Replicas", (one) => count(one.replication_factor), "number"],
    ["Records", (one) => total(one.records), "number"],
    ["Size", (one) => total(one.bytes, bytes), "number"],
    ["Health", (one) => healthBadges(one.health), "badges"],
  ];
  const toggle = input("internal", "true", { type: "checkbox", checked: internal === "true" });
  toggle.addEventListener("change", () => toggle.form?.requestSubmit());
  const { writes, guest } = route.session;
  const empty = filter ? "No topic matches." : "There is no topic that you may describe.";
  return [
    heading("Topics", writes && !guest && button("Create topic", createTopic)),
    filterForm(route, "Name", el("label", { class: "check" }, toggle, "Internal topics")),
    live(route, load, ({ topics, paging }) => [
      table("Topics", topics, columns, empty),
      pager(route, paging),
    ]),
  ];
}

/**
 * @param {Route} route
 * @param {string} name
 */
function partitions(route, name) {
  /** @type {() => Promise<Topic & {partitions: Log[], paging: Paging}>} */
  const load = () => get("console/topic", { name, page: route.query.page }, route.signal);
  /** @param {Log} log */
  const index = ({ partition }) =>
    route.session.messages
      ? link(["topics", name, "records"], partition, { partitions: partition })
      : partition;
  /** @type {Column<Log>[]} */
  const columns = [
    ["Partition", index, "index"],
    ["Start offset", (one) => one.start ?? UNKNOWN, "number"],
    ["End offset", (one) => one.end ?? UNKNOWN, "number"],
    ["Size", (one) => bytes(one.bytes), "number"],
    ...REPLICA_COLUMNS,
  ];
  const region = live(route, load, (topic) => [
    facts([
      ["Partitions", count(topic.health.partitions)],
      ["Replication factor", count(topic.replication_factor)],
      ["Records", total(topic.records)],
      ["Size of one replica", total(topic.bytes, bytes)],
      ["Health", el("span", { class: "badges" }, healthBadges(topic.health))],
    ]),
    table("Partitions", topic.partitions, columns),
    ...tiersSection(topic.partitions),
    pager(route, topic.paging),
    note("Records are counted by offsets, including transaction markers and compacted records."),
  ]);
  return [region];
}

/**
 * @param {Route} route
 * @param {string} name
 */
function configs(route, name) {
  /** @type {() => Promise<{configs: Config[], may_edit: boolean}>} */
  const load = () => get("console/topic-configs", { name }, route.signal);
  /** @type {Column<Config>[]} */
  const columns = [
    ["Config", (one) => one.name],
    ["Value", (one) => (one.value ? el("code", {}, one.value) : quiet("none")), "value"],
    ["Source", (one) => (one.source === "default" ? quiet(one.source) : badge(one.source))],
  ];
  /** @param {Config} one */
  const edit = (one) =>
    button("Edit", () => editConfig(name, one), { "aria-label": `Edit ${one.name}` });
  const region = live(route, load, (all) => [
    table("Configs", all.configs, [...columns, ...actionColumn(all.may_edit, edit)]),
  ]);
  return [region];
}
