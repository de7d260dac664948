// The events of the audit topic, the newest first.

import { get } from "./api.js";
import { el } from "./dom.js";
import { count, plural } from "./format.js";
import {
  badge, field, heading, input, link, live, note, queryForm, quiet, select, table,
} from "./widgets.js";

/**
 * @typedef {object} AuditEvent
 * @property {string} time
 * @property {string} outcome
 * @property {string} principal
 * @property {string | null} [via] the login through which the principal has acted
 * @property {string} address
 * @property {string | null} http
 * @property {string} operation
 * @property {string} resource
 * @property {string} detail
 * @property {number} count
 * @property {number} node
 */
/** @typedef {{events: AuditEvent[] | null, cursor: string, remaining: string}} Page */

/** @type {Map<string, "good" | "warning" | "bad">} */
const TONES = new Map([
  ["accepted", "good"],
  ["unconfirmed", "warning"],
  ["denied", "bad"],
  ["login-failed", "bad"],
]);

/** @type {import("./widgets.js").Column<AuditEvent>[]} */
const COLUMNS = [
  ["Time", (one) => [one.time.slice(0, 19).replace("T", " "), below(`Node ${one.node}`)], "word"],
  ["Outcome", outcome, "badges"],
  ["Principal", (one) => [one.principal || quiet("unknown"), below(origin(one))], "name"],
  ["Operation", (one) => one.operation, "operation"],
  ["Resource", (one) => [one.resource, below(one.detail)], "wide"],
];

/** @param {string} text */
function below(text) {
  return el("div", { class: "description" }, text);
}

/** @param {AuditEvent} event */
function outcome(event) {
  const repeats = event.count > 1 && below(`${count(event.count)} times`);
  return [badge(event.outcome, TONES.get(event.outcome)), repeats];
}

/**
 * Shows both addresses if they differ, since only a client vouches for the HTTP caller's.
 * @param {AuditEvent} event
 */
function origin({ address, http, via }) {
  const place = http && http !== address ? `${http} through ${address}` : address;
  return via ? `${place}, via ${via}` : place;
}

/** @param {import("./route.js").Route} route */
export function auditView(route) {
  const { search, outcome: chosen, from, cursor } = route.query;
  /** @type {[string, string][]} */
  const outcomes = ["", ...TONES.keys()].map((word) => [word, word || "any"]);
  const hint = { type: "search", placeholder: "principal, resource or detail", size: 28 };
  const form = queryForm(
    route,
    "Filter",
    field("Search", input("search", search, hint)),
    field("Outcome", select("outcome", outcomes, chosen)),
    field("Until", input("from", from, { placeholder: "-1h, 2026-01-31T12:00:00Z", size: 24 })),
  );
  /** @type {() => Promise<Page>} */
  const load = () => get("console/audit", { search, outcome: chosen, from, cursor }, route.signal);
  const region = live(route, load, (page) => {
    if (page.events === null) {
      return [note("There is no audit topic yet. It needs audit.topic.enable=true on each node.")];
    }
    const hasMore = page.remaining !== "0";
    const empty = hasMore ? "No match so far; older events remain." : "No event was found.";
    const links = [
      cursor && link(route.path, "Newest", { ...route.query, cursor: null }),
      hasMore && link(route.path, "Older", { ...route.query, cursor: page.cursor }),
      hasMore && quiet(plural(page.remaining, "older event")),
    ];
    return [
      table("Audit events", page.events, COLUMNS, empty),
      el("nav", { class: "row", "aria-label": "Pages" }, links),
      note("Times are in UTC. Only nodes with audit.topic.enable=true report here."),
    ];
  });
  return [heading("Audit log"), form, region];
}
