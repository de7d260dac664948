// Open transactions, of the cluster and in one topic.

import { get } from "./api.js";
import { el } from "./dom.js";
import { UNKNOWN, count, time } from "./format.js";
import { duration } from "./units.js";
import { badge, filterForm, heading, link, live, note, pager, quiet, table } from "./widgets.js";

/** @import { Long, Paging } from "./api.js" */
/** @import { Route } from "./route.js" */
/** @import { Column } from "./widgets.js" */
/**
 * @typedef {object} Transaction
 * @property {string} id
 * @property {string} state
 * @property {Long} producer_id
 * @property {Long | null} age_ms
 * @property {number} timeout_ms
 * @property {number} coordinator
 * @property {string[]} topics the first few
 * @property {number} topic_count
 * @property {number} partitions
 */
/**
 * A transaction as a partition knows it.
 * @typedef {object} Writer
 * @property {number} partition
 * @property {string | null} id
 * @property {Long} producer_id
 * @property {Long} first_offset
 * @property {Long | null} held_back
 * @property {Long} last_write
 */

/** @type {Column<Transaction>[]} */
const COLUMNS = [
  ["Transactional ID", (one) => one.id, "", "id"],
  ["State", state, "badges", "state"],
  ["Open for", age, "number", "-age_ms"],
  ["Timeout", (one) => duration(one.timeout_ms), "number", "-timeout_ms"],
  ["Topics", topics],
  ["Partitions", (one) => count(one.partitions), "number", "-partitions"],
  ["Producer ID", (one) => one.producer_id, "number"],
  ["Coordinator", (one) => `Node ${one.coordinator}`, "number"],
];

/** @type {Column<Writer>[]} */
const WRITER_COLUMNS = [
  ["Partition", (one) => one.partition, "index", "partition"],
  ["Transactional ID", writerId, "", "id"],
  ["Producer ID", (one) => one.producer_id, "number"],
  ["First offset", (one) => one.first_offset, "number"],
  ["Offsets held back", (one) => count(one.held_back), "number", "-held_back"],
  ["Last write", (one) => time(one.last_write), "number", "last_write"],
];

/** @param {Transaction} one */
function state(one) {
  const isLate = Number(one.age_ms) > one.timeout_ms;
  return [badge(one.state), isLate && badge("past its timeout", "bad")];
}

/** @param {Transaction} one */
function age({ age_ms }) {
  return age_ms === null ? UNKNOWN : duration(Math.ceil(Number(age_ms) / 1000) * 1000);
}

/** @param {Transaction} one */
function topics(one) {
  const links = one.topics.map((name, at) => [
    at > 0 && ", ",
    link(["topics", name, "transactions"], name),
  ]);
  const more = one.topic_count - links.length;
  return links.length ? [...links, more > 0 && quiet(` and ${count(more)} more`)] : quiet("none");
}

/** @param {Writer} one */
function writerId({ id }) {
  return id === null ? badge(UNKNOWN, "warning") : link(["transactions"], id, { filter: id });
}

/** @param {Route} route */
export function transactionsView(route) {
  const { filter, page, sort } = route.query;
  /** @type {() => Promise<{transactions: Transaction[], paging: Paging}>} */
  const load = () => get("console/transactions", { filter, page, sort }, route.signal);
  const region = live(route, load, ({ transactions, paging }) => [
    table("Transactions", transactions, COLUMNS, "Found none that you may describe.", route),
    pager(route, paging),
    note(
      "These are the open transactions that you may describe. One that its coordinator has ",
      "forgotten appears only in the Transactions tab of its topic.",
    ),
  ]);
  return [heading("Transactions"), filterForm(route, "Transactional ID"), region];
}

/**
 * @param {Route} route
 * @param {string} name
 */
export function topicTransactions(route, name) {
  const { page, sort } = route.query;
  /** @type {() => Promise<{transactions: Writer[], paging: Paging}>} */
  const load = () => get("console/topic-transactions", { name, page, sort }, route.signal);
  const region = live(route, load, ({ transactions, paging }) => [
    table("Transactions", transactions, WRITER_COLUMNS, "No open transaction was found.", route),
    pager(route, paging),
    transactions.length > 0 &&
      note(
        ["Consumers with ", el("code", {}, "read_committed"), " wait at the first offset."],
        transactions.some(({ id }) => id === null) &&
          " An ID is unknown if you may not describe it, or if the transaction hangs.",
      ),
  ]);
  return [region];
}
