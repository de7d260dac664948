// Consumer, share and streams groups with their members and lag.

import { get, post } from "./api.js";
import { lagChart } from "./chart.js";
import { configList } from "./configs.js";
import { changeDialog, summary, warning } from "./dialog.js";
import { button, el, fill } from "./dom.js";
import { UNKNOWN, count, plural, total } from "./format.js";
import { href } from "./route.js";
import {
  badge, facts, filterForm, heading, link, live, missing, note, pager, quiet, table, tabs,
} from "./widgets.js";
import { resetOffsets } from "./writes.js";

/** @import { Long, Paging, Total } from "./api.js" */
/** @import { Route } from "./route.js" */
/** @import { Column } from "./widgets.js" */
/**
 * @typedef {object} Group
 * @property {string} name
 * @property {string} state
 * @property {string} type
 * @property {number} coordinator
 * @property {number | null} member_count
 * @property {Total} lag
 * @property {Total} [in_flight] of a share group
 * @property {Total} [redelivering] of a share group
 */
/**
 * @typedef {object} Position
 * @property {string} topic
 * @property {number} partition
 * @property {Long | null} committed
 * @property {Long | null} end
 * @property {Long | null} lag
 * @property {Long | null} uncommitted its records, if the group has no offset in it
 * @property {string | null} client
 * @property {Long | null} [in_flight] of a share group
 * @property {Long | null} [redelivering] of a share group
 * @property {number} [member_count] of a share group
 */
/**
 * @typedef {object} Member
 * @property {string} id
 * @property {string | null} instance
 * @property {string} client
 * @property {string} host
 * @property {number} partitions
 * @property {Record<"active" | "standby" | "warmup", string[]>} [tasks] in a streams group
 */
/**
 * @typedef {object} Subtopology
 * @property {string} id
 * @property {string[]} sources
 * @property {string[]} repartition_sinks
 * @property {string[]} changelogs
 */
/**
 * @typedef {object} Details
 * @property {Member[]} members
 * @property {Position[]} partitions
 * @property {string[]} topics
 * @property {{partitions: number, records: Long}} uncommitted
 * @property {{epoch: number, subtopologies: Subtopology[]} | null} topology
 * @property {Paging} paging
 * @property {boolean} may_reset
 * @property {boolean} may_delete
 */
/**
 * @typedef {object} History
 * @property {import("./chart.js").Point[]} points
 * @property {number} node
 * @property {number} interval_s
 * @property {number} samples_max
 * @property {string[]} missing
 */

/** @type {Column<Position>[]} */
const POSITION_COLUMNS = [
  ["Topic", (one) => link(["topics", one.topic], one.topic), "", "topic"],
  ["Partition", (one) => one.partition, "number", "partition"],
  ["Committed offset", (one) => one.committed ?? quiet("none"), "number", "-committed"],
  ["End offset", (one) => one.end ?? UNKNOWN, "number", "-end"],
  ["Lag", lag, "number", "-lag"],
  ["Client", (one) => one.client ?? quiet("none"), "", "client"],
];

/** @type {Column<Position>[]} */
const SHARE_COLUMNS = [
  ["Topic", (one) => link(["topics", one.topic], one.topic), "", "topic"],
  ["Partition", (one) => one.partition, "number", "partition"],
  ["Start offset", (one) => one.committed ?? quiet("none"), "number", "-committed"],
  ["End offset", (one) => one.end ?? UNKNOWN, "number", "-end"],
  ["Lag", lag, "number", "-lag"],
  ["In flight", (one) => figure(one, one.in_flight), "number", "-in_flight"],
  ["Redelivering", (one) => figure(one, one.redelivering), "number", "-redelivering"],
  ["Members", (one) => count(one.member_count ?? null), "number"],
];

/** @type {Column<Subtopology>[]} */
const SUBTOPOLOGY_COLUMNS = [
  ["Subtopology", (one) => one.id],
  ["Reads", (one) => topicLinks(one.sources)],
  ["Repartitions to", (one) => topicLinks(one.repartition_sinks)],
  ["Changelogs", (one) => topicLinks(one.changelogs)],
];

/** @type {Column<Member>[]} */
const MEMBER_COLUMNS = [
  ["Client", (one) => one.client],
  ["Member ID", (one) => [one.id, one.instance !== null && quiet(` instance ${one.instance}`)]],
  ["Host", (one) => one.host, "number"],
  ["Partitions", (one) => count(one.partitions), "number"],
];

/** @type {Column<Member>[]} */
const TASK_COLUMNS = [
  ...MEMBER_COLUMNS.slice(0, -1),
  ["Active tasks", (one) => one.tasks?.active.join(" ") || quiet("none")],
  ["Standby tasks", (one) => one.tasks?.standby.join(" ") || quiet("none")],
  ["Warm-up tasks", (one) => one.tasks?.warmup.join(" ") || quiet("none")],
];

/**
 * A figure that exists only where the group has an offset.
 * @param {Position} position
 * @param {Long | null} [value]
 */
function figure({ committed }, value) {
  return committed === null ? quiet("n/a") : count(value ?? null);
}

/** @param {Position} position */
function lag(position) {
  const isBounded = position.lag === null && position.uncommitted !== null;
  return isBounded ? `up to ${count(position.uncommitted)}` : count(position.lag);
}

/** @param {Details} group */
function uncommitted({ uncommitted: { partitions, records } }) {
  const text =
    `The lag leaves out ${plural(partitions, "partition")} without a committed offset, ` +
    `where up to ${plural(records, "record")} may be waiting.`;
  return partitions > 0 && el("p", { class: "notice warning" }, text);
}

/** @param {Total} [sum] */
function optional(sum) {
  return sum ? total(sum) : quiet("n/a");
}

/** @param {string[]} names */
function topicLinks(names) {
  const links = names.map((name, at) => [at > 0 && ", ", link(["topics", name], name)]);
  return links.length ? links : quiet("none");
}

/** @param {Route} route */
export function groupsView(route) {
  const [, name] = route.path;
  if (name === undefined) {
    return [heading("Groups"), ...groupList(route)];
  }
  const actions = el("span", { class: "row buttons" });
  const content = tabs(route, "Group", [
    ["", "Overview", () => [detail(route, name, actions)]],
    ["configs", "Configs", () => configList(route, "console/group-configs", { name })],
  ]);
  return [heading(name, actions), ...content];
}

/** @param {Group} group */
function state(group) {
  return badge(group.state, group.state === "Stable" ? "good" : "plain");
}

/** @param {Group} group */
function isShare(group) {
  return group.in_flight !== undefined;
}

/**
 * All groups, or those that have offsets or assignments in a topic.
 * @param {Route} route
 * @param {string} [topic]
 */
export function groupList(route, topic = undefined) {
  const { filter, page, sort } = route.query;
  /** @type {() => Promise<{groups: Group[], paging: Paging}>} */
  const load = () => get("console/groups", { filter, page, sort, topic }, route.signal);
  /** @type {Column<Group>[]} */
  const columns = [
    ["Group", (one) => link(["groups", one.name], one.name), "", "name"],
    ["State", state, "badges", "state"],
    ["Members", (one) => count(one.member_count), "number", "-member_count"],
    [topic ? "Lag in this topic" : "Lag", (one) => total(one.lag), "number", "-lag"],
    ["Type", (one) => one.type, "", "type"],
    ["Coordinator", (one) => `Node ${one.coordinator}`, "number", "coordinator"],
  ];
  /** @type {Column<Group>[]} */
  const withShare = [
    ...columns.slice(0, -2),
    ["In flight", (one) => optional(one.in_flight), "number", "-in_flight"],
    ["Redelivering", (one) => optional(one.redelivering), "number", "-redelivering"],
    ...columns.slice(-2),
  ];
  const empty = "No group that you may describe was found.";
  const region = live(route, load, ({ groups, paging }) => [
    table("Groups", groups, groups.some(isShare) ? withShare : columns, empty, route),
    pager(route, paging),
  ]);
  return [filterForm(route, "Name"), region];
}

/**
 * @param {Route} route
 * @param {string} name
 * @param {HTMLElement} actions gets the buttons
 */
function detail(route, name, actions) {
  const { page, sort } = route.query;
  /** @type {string[]} */
  let topics = [];
  let shares = false;
  const reset = button("Reset offsets", () => resetOffsets(name, topics, shares));
  const remove = button("Delete group", () => deleteGroup(name), { class: "danger" });
  const load = async () => {
    /** @type {[Group & Details, History]} */
    const [group, history] = await Promise.all([
      get("console/group", { name, page, sort }, route.signal),
      get("console/group-history", { name }, route.signal),
    ]);
    [topics, shares] = [group.topics, isShare(group)];
    if (group.may_reset !== reset.isConnected || group.may_delete !== remove.isConnected) {
      fill(actions, group.may_reset && reset, group.may_delete && remove);
    }
    return { ...group, history };
  };
  return live(route, load, (group) => [
    facts([
      ["State", state(group)],
      ["Lag", total(group.lag)],
      ...deliveries(group),
      ["Members", count(group.member_count)],
      ["Type", group.type],
      ["Coordinator", `Node ${group.coordinator}`],
    ]),
    uncommitted(group),
    el("h2", {}, "Lag over time"),
    lagHistory(group.history),
    el("h2", {}, "Partitions"),
    isShare(group)
      ? table("Partitions", group.partitions, SHARE_COLUMNS, "No start offset was found.", route)
      : table("Partitions", group.partitions, POSITION_COLUMNS, "No offset was found.", route),
    pager(route, group.paging),
    group.topology && [
      el("h2", {}, `Topology, epoch ${group.topology.epoch}`),
      table("Topology", group.topology.subtopologies, SUBTOPOLOGY_COLUMNS, "It is not ready."),
    ],
    el("h2", {}, "Members"),
    table("Members", group.members, memberColumns(group.members), "No member was found."),
  ]);
}

/** @param {string} name */
function deleteGroup(name) {
  changeDialog("Delete group", [], async () => {
    /** @type {Group & Details} */
    const group = await get("console/group", { name });
    if (group.member_count) {
      throw new Error("the group has active members; stop them first");
    }
    const rows = summary([
      ["Group", name],
      ["Type", group.type],
      ["Topics", group.topics.join(", ") || quiet("none")],
      ["Lag", total(group.lag)],
    ]);
    const risk = warning("Its offsets are deleted too, so new members may skip or repeat records.");
    const apply = async () => {
      await post("console/delete-group", { name });
      return ["Deleted the group."];
    };
    return { summary: [rows, risk], destroys: true, next: href(["groups"]), apply };
  });
}

/** @param {Member[]} members */
function memberColumns(members) {
  return members.some((one) => one.tasks) ? TASK_COLUMNS : MEMBER_COLUMNS;
}

/**
 * @param {Group} group
 * @returns {[string, string][]}
 */
function deliveries({ in_flight, redelivering }) {
  return in_flight && redelivering
    ? [["In flight", total(in_flight)], ["Redelivering", total(redelivering)]]
    : [];
}

/** @param {History} history */
function lagHistory({ points, node, interval_s, samples_max, missing: notes }) {
  const coverage =
    `Node ${node} samples the lag every ${interval_s} s now, and less often while nobody looks. ` +
    `It keeps the last ${samples_max} samples until it restarts.`;
  const hasData = points.some((point) => point.at_least !== null);
  const isPartial = points.some((point) => point.lag === null);
  return [
    missing(notes),
    hasData ? lagChart(points) : note("There is no sample of this group yet."),
    note(coverage, isPartial && " A dashed line lacks a partition, so it is a lower bound."),
  ];
}
