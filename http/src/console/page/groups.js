// Consumer, share and streams groups with their members and lag.

import { get, post } from "./api.js";
import { lagChart } from "./chart.js";
import { changeDialog, summary, warning } from "./dialog.js";
import { button, el, fill } from "./dom.js";
import { UNKNOWN, count, total } from "./format.js";
import { href } from "./route.js";
import {
  badge, facts, filterForm, heading, link, live, missing, note, pager, quiet, table,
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
  ["Topic", (one) => link(["topics", one.topic], one.topic)],
  ["Partition", (one) => one.partition, "number"],
  ["Committed offset", (one) => one.committed ?? quiet("none"), "number"],
  ["End offset", (one) => one.end ?? UNKNOWN, "number"],
  ["Lag", (one) => figure(one, one.lag), "number"],
  ["Client", (one) => one.client ?? quiet("none")],
];

/** @type {Column<Position>[]} */
const SHARE_COLUMNS = [
  ["Topic", (one) => link(["topics", one.topic], one.topic)],
  ["Partition", (one) => one.partition, "number"],
  ["Start offset", (one) => one.committed ?? quiet("none"), "number"],
  ["End offset", (one) => one.end ?? UNKNOWN, "number"],
  ["Lag", (one) => figure(one, one.lag), "number"],
  ["In flight", (one) => figure(one, one.in_flight), "number"],
  ["Redelivering", (one) => figure(one, one.redelivering), "number"],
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
  return name === undefined ? [heading("Groups"), ...groupList(route)] : detail(route, name);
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
 * All groups, or those that have offsets in a topic.
 * @param {Route} route
 * @param {string} [topic]
 */
export function groupList(route, topic = undefined) {
  const { filter, page } = route.query;
  /** @type {() => Promise<{groups: Group[], paging: Paging}>} */
  const load = () => get("console/groups", { filter, page, topic }, route.signal);
  /** @type {Column<Group>[]} */
  const columns = [
    ["Group", (one) => link(["groups", one.name], one.name)],
    ["State", state, "badges"],
    ["Members", (one) => count(one.member_count), "number"],
    [topic ? "Lag in this topic" : "Lag", (one) => total(one.lag), "number"],
    ["Type", (one) => one.type],
    ["Coordinator", (one) => `Node ${one.coordinator}`, "number"],
  ];
  /** @type {Column<Group>[]} */
  const withShare = [
    ...columns.slice(0, -2),
    ["In flight", (one) => optional(one.in_flight), "number"],
    ["Redelivering", (one) => optional(one.redelivering), "number"],
    ...columns.slice(-2),
  ];
  const region = live(route, load, ({ groups, paging }) => [
    table("Groups", groups, groups.some(isShare) ? withShare : columns, "No group was found."),
    pager(route, paging),
  ]);
  return [filterForm(route, "Name"), region];
}

/**
 * @param {Route} route
 * @param {string} name
 */
function detail(route, name) {
  const actions = el("span", { class: "row buttons" });
  /** @type {string[]} */
  let topics = [];
  let shares = false;
  const reset = button("Reset offsets", () => resetOffsets(name, topics, shares));
  const remove = button("Delete group", () => deleteGroup(name), { class: "danger" });
  const load = async () => {
    /** @type {[Group & Details, History]} */
    const [group, history] = await Promise.all([
      get("console/group", { name, page: route.query.page }, route.signal),
      get("console/group-history", { name }, route.signal),
    ]);
    [topics, shares] = [group.topics, isShare(group)];
    if (group.may_reset !== reset.isConnected || group.may_delete !== remove.isConnected) {
      fill(actions, group.may_reset && reset, group.may_delete && remove);
    }
    return { ...group, history };
  };
  const region = live(route, load, (group) => [
    facts([
      ["State", state(group)],
      ["Lag", total(group.lag)],
      ...deliveries(group),
      ["Members", count(group.member_count)],
      ["Type", group.type],
      ["Coordinator", `Node ${group.coordinator}`],
    ]),
    el("h2", {}, "Lag over time"),
    lagHistory(group.history),
    el("h2", {}, "Partitions"),
    isShare(group)
      ? table("Partitions", group.partitions, SHARE_COLUMNS, "No start offset was found.")
      : table("Partitions", group.partitions, POSITION_COLUMNS, "No committed offset was found."),
    pager(route, group.paging),
    group.topology && [
      el("h2", {}, `Topology, epoch ${group.topology.epoch}`),
      table("Topology", group.topology.subtopologies, SUBTOPOLOGY_COLUMNS, "It is not ready."),
    ],
    el("h2", {}, "Members"),
    table("Members", group.members, memberColumns(group.members), "No member was found."),
  ]);
  return [heading(name, actions), region];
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
  const hasData = points.some(({ lag }) => lag !== null);
  const hasGaps = points.some(({ lag }) => lag === null);
  return [
    missing(notes),
    hasData ? lagChart(points) : note("There is no complete sample of this group yet."),
    note(coverage, hasGaps && " A sample that lacks a partition leaves a gap."),
  ];
}
