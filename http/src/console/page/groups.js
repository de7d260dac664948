// Consumer groups with their members and lag.

import { get } from "./api.js";
import { lagChart } from "./chart.js";
import { button, el, fill } from "./dom.js";
import { UNKNOWN, count, total } from "./format.js";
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
 */
/**
 * @typedef {object} Position
 * @property {string} topic
 * @property {number} partition
 * @property {Long | null} committed
 * @property {Long | null} end
 * @property {Long | null} lag
 * @property {string | null} client
 */
/**
 * @typedef {object} Member
 * @property {string} id
 * @property {string | null} instance
 * @property {string} client
 * @property {string} host
 * @property {number} partitions
 */
/**
 * @typedef {object} Details
 * @property {Member[]} members
 * @property {Position[]} partitions
 * @property {string[]} topics
 * @property {Paging} paging
 * @property {boolean} may_reset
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
  ["Lag", (one) => (one.committed === null ? quiet("n/a") : count(one.lag)), "number"],
  ["Client", (one) => one.client ?? quiet("none")],
];

/** @type {Column<Member>[]} */
const MEMBER_COLUMNS = [
  ["Client", (one) => one.client],
  ["Member ID", (one) => [one.id, one.instance !== null && quiet(` instance ${one.instance}`)]],
  ["Host", (one) => one.host, "number"],
  ["Partitions", (one) => count(one.partitions), "number"],
];

/** @param {Route} route */
export function groupsView(route) {
  const [, name] = route.path;
  return name === undefined ? [heading("Groups"), ...groupList(route)] : detail(route, name);
}

/** @param {Group} group */
function state(group) {
  return badge(group.state, group.state === "Stable" ? "good" : "plain");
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
    ["Coordinator", (one) => `Node ${one.coordinator}`, "number"],
  ];
  const region = live(route, load, ({ groups, paging }) => [
    table("Groups", groups, columns, "No group was found."),
    pager(route, paging),
  ]);
  return [filterForm(route, "Name"), region];
}

/**
 * @param {Route} route
 * @param {string} name
 */
function detail(route, name) {
  const actions = el("span");
  /** @type {string[]} */
  let topics = [];
  const reset = button("Reset offsets", () => resetOffsets(name, topics));
  const load = async () => {
    /** @type {[Group & Details, History]} */
    const [group, history] = await Promise.all([
      get("console/group", { name, page: route.query.page }, route.signal),
      get("console/group-history", { name }, route.signal),
    ]);
    topics = group.topics;
    if (group.may_reset !== actions.hasChildNodes()) {
      fill(actions, group.may_reset && reset);
    }
    return { ...group, history };
  };
  const region = live(route, load, (group) => [
    facts([
      ["State", state(group)],
      ["Lag", total(group.lag)],
      ["Members", count(group.member_count)],
      ["Protocol", group.type],
      ["Coordinator", `Node ${group.coordinator}`],
    ]),
    el("h2", {}, "Lag over time"),
    lagHistory(group.history),
    el("h2", {}, "Partitions"),
    table("Partitions", group.partitions, POSITION_COLUMNS, "No committed offset was found."),
    pager(route, group.paging),
    el("h2", {}, "Members"),
    table("Members", group.members, MEMBER_COLUMNS, "No member was found."),
  ]);
  return [heading(name, actions), region];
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
