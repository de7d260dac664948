// Browses, searches and tails a topic. Each request does bounded work and returns a cursor.

import { ApiError, get, pause } from "./api.js";
import { button, el, fill, refill } from "./dom.js";
import { downloads } from "./download.js";
import { count, plural } from "./format.js";
import { FORMATS, recordItem } from "./record.js";
import {
  failure, field, input, link, missing, note, queryForm, quiet, select,
} from "./widgets.js";

/** @import { Long } from "./api.js" */
/** @import { KafkaRecord } from "./record.js" */
/** @import { Query, Route } from "./route.js" */
/**
 * @typedef {object} Page
 * @property {KafkaRecord[]} records
 * @property {string} cursor
 * @property {Long} scanned
 * @property {Long} remaining
 * @property {Long} unstable
 * @property {number} undecoded
 * @property {number} absent
 * @property {number} incomparable
 * @property {Example | null} incomparable_example
 * @property {string[]} missing
 */
/** @typedef {{condition: string, reason: string, partition: number, offset: Long}} Example */

const PAGE_RECORDS = 50;
/** Requests after which a search waits for the user. Each takes about a second. */
const SEARCH_REQUESTS_MAX = 15;
const TAIL_RECORDS_MAX = 200;
const TAIL_INTERVAL_MS = 1000;

/**
 * @param {Route} route
 * @param {string} topic
 */
export function recordsView(route, topic) {
  if (!route.session.messages) {
    return [note("Records are shown only if the broker is started with --http-messages.")];
  }
  const [, , , partition, offset] = route.path;
  if (partition !== undefined && offset !== undefined) {
    const form = queryForm(route, "Show", formatFields(route));
    return [form, single(route, topic, partition, offset)];
  }
  const { order, partitions, from, search, filter } = route.query;
  /** @type {[string, string][]} */
  const orders = [["", "Newest first"], ["oldest", "Oldest first"], ["live", "Live tail"]];
  const hints = {
    partitions: { placeholder: "all, or 0,2-4", size: 11 },
    from: { placeholder: "offset, -1h, 2026-01-31T12:00:00Z", size: 30 },
    search: { placeholder: "key, value or header", type: "search" },
    filter: { placeholder: "value.total > 100 and key = a", type: "search", size: 28 },
  };
  const form = queryForm(
    route,
    "Show",
    field("Order", select("order", orders, order)),
    field("Partitions", input("partitions", partitions, hints.partitions)),
    field("From", input("from", from, hints.from)),
    formatFields(route),
    el("span", { class: "break" }),
    field("Search", input("search", search, hints.search)),
    field("Filter", input("filter", filter, hints.filter)),
  );
  return [form, order === "live" ? tail(route, topic) : browse(route, topic)];
}

/** @param {Route} route */
function formats({ query: { key_format, value_format } }) {
  return { key_format, value_format };
}

/** @param {Route} route */
function formatFields({ query }) {
  /** @type {[string, string][]} */
  const all = [["", "Automatic"], ["schema", "Schema registry"], ...FORMATS];
  return [
    field("Keys as", select("key_format", all, query.key_format)),
    field("Values as", select("value_format", all, query.value_format)),
  ];
}

/**
 * @param {Route} route
 * @param {string} topic
 * @param {Query} more
 * @returns {Promise<Page>}
 */
function fetchPage(route, topic, more) {
  const { order, partitions, from, search, filter } = route.query;
  const query = { topic, order, partitions, from, search, filter, ...formats(route), ...more };
  return get("console/records", query, route.signal);
}

/** Returns a function that says what the pages so far may have missed. */
function warner() {
  let [undecoded, incomparable, example] = [0, 0, /** @type {Example | null} */ (null)];
  /** @param {Page} page */
  return (page) => {
    const notes = [...page.missing];
    [undecoded, incomparable] = [undecoded + page.undecoded, incomparable + page.incomparable];
    example ??= page.incomparable_example;
    if (page.unstable !== "0") {
      notes.push(`An open transaction holds back ${plural(page.unstable, "offset")}.`);
    }
    if (undecoded > 0) {
      notes.push(`${plural(undecoded, "record")} could not be decoded, so matches may be missing.`);
    }
    if (example) {
      notes.push(
        `The filter cannot decide on ${plural(incomparable, "record")}. For ${example.condition} ` +
          `at offset ${example.offset} of partition ${example.partition}, ${example.reason}.`,
      );
    }
    return missing(notes);
  };
}

/**
 * @param {Route} route
 * @param {string} topic
 * @param {string} partitions
 * @param {string} from
 */
function single(route, topic, partitions, from) {
  const region = el("div", { "aria-busy": "true" }, note("Loading…"));
  const absent = `No committed record was found at ${from}.`;
  /** @param {KafkaRecord} record */
  const whole = (record) => recordItem(topic, record, formats(route), true);
  /** @param {Page} page */
  const show = (page) => {
    const record = page.records.find(({ offset }) => offset === from);
    const item = record && el("ol", { class: "records" }, whole(record));
    const content = item ? [downloads(topic, [record], record), item] : note(absent);
    fill(region, missing(page.missing), content);
  };
  fetchPage(route, topic, { partitions, from, order: "oldest", limit: 1 })
    .then(show, (error) => fill(region, failure(error, route.session)))
    .finally(() => region.removeAttribute("aria-busy"));
  return region;
}

/**
 * One page. A search fills it in several requests.
 * @param {Route} route
 * @param {string} topic
 */
function browse(route, topic) {
  const isSearch = Boolean(route.query.search || route.query.filter);
  const [problems, list] = [el("div"), el("ol", { class: "records" })];
  const [status, links] = [el("span", { role: "status" }), el("nav", { class: "row" })];
  const bar = el("progress", { "aria-label": "Offsets searched", hidden: !isSearch });
  const action = button("Stop", () => (isRunning ? (requestsLeft = 0) : run()), { hidden: true });
  /** @type {KafkaRecord[]} */
  const shown = [];
  const [saving, warnings] = [downloads(topic, shown), warner()];
  saving.hidden = true;
  const progress = el("div", { class: "row" }, bar, status, action, saving);
  const region = el("div", {}, problems, progress, list, links);
  let { cursor } = route.query;
  let [isRunning, requestsLeft, scanned, absent] = [false, 0, 0n, 0];

  /** @param {Page} page */
  function add(page) {
    [cursor, scanned] = [page.cursor, scanned + BigInt(page.scanned)];
    absent += page.absent;
    saving.hidden = shown.push(...page.records) === 0;
    list.append(...page.records.map((record) => recordItem(topic, record, formats(route))));
    const [found, all] = [list.childElementCount, scanned + BigInt(page.remaining)];
    const hasMore = page.remaining !== "0";
    bar.value = all > 0n ? Number(scanned) / Number(all) : 1;
    const searched = `Searched ${count(scanned)} of ${plural(all, "offset")}: ${found} found`;
    const rest = hasMore ? `${plural(page.remaining, "offset")} left` : "no more";
    const hint = !found && absent > 0 && `; no such field in ${plural(absent, "record")}`;
    fill(status, quiet(isSearch ? [searched, hint] : `${plural(found, "record")}, ${rest}`));
    fill(problems, warnings(page));
    refill(
      links,
      route.query.cursor && link(route.path, "First page", { ...route.query, cursor: null }),
      hasMore && link(route.path, "Next page", { ...route.query, cursor }),
    );
    return hasMore && found < PAGE_RECORDS;
  }

  async function run() {
    [isRunning, requestsLeft] = [true, SEARCH_REQUESTS_MAX];
    region.setAttribute("aria-busy", "true");
    fill(action, "Stop").hidden = !isSearch;
    let wantsMore = true;
    try {
      for (; wantsMore && requestsLeft > 0; requestsLeft -= 1) {
        const limit = PAGE_RECORDS - list.childElementCount;
        wantsMore = add(await fetchPage(route, topic, { cursor, limit }));
      }
      fill(action, "Continue").hidden = !wantsMore;
    } catch (error) {
      fill(problems, failure(error, route.session));
      const isRefused = error instanceof ApiError && error.status >= 400 && error.status < 500;
      fill(action, "Retry").hidden = isRefused;
      bar.hidden ||= scanned === 0n;
    }
    isRunning = false;
    region.removeAttribute("aria-busy");
  }
  run();
  return region;
}

/**
 * Polls for new records, so that no request waits in the broker.
 * @param {Route} route
 * @param {string} topic
 */
function tail(route, topic) {
  const [problems, list, status] = [el("div"), el("ol", { class: "records" }), quiet("Starting…")];
  /** @type {KafkaRecord[]} */
  const shown = [];
  const [saving, warnings] = [downloads(topic, shown), warner()];
  saving.hidden = true;
  let [isPaused, received] = [false, 0];
  /** @type {string | undefined} */
  let cursor;
  const toggle = button("Pause", () => {
    isPaused = !isPaused;
    fill(toggle, isPaused ? "Resume" : "Pause");
    fill(status, isPaused ? "Paused" : "Resuming…");
  });
  /** @param {HTMLElement | false} notice */
  const report = (notice) => {
    if ((notice ? notice.textContent : "") !== problems.textContent) {
      fill(problems, notice);
    }
  };
  /** Returns whether more records are waiting. */
  async function poll() {
    const from = route.query.from ?? "end";
    const query = { order: "oldest", from, cursor, limit: TAIL_RECORDS_MAX };
    const page = await fetchPage(route, topic, query);
    if (isPaused) {
      return false;
    }
    [cursor, received] = [page.cursor, received + page.records.length];
    shown.splice(0, shown.push(...page.records) - TAIL_RECORDS_MAX);
    saving.hidden = shown.length === 0;
    const items = page.records.map((record) => recordItem(topic, record, formats(route)));
    list.prepend(...items.reverse());
    [...list.children].slice(TAIL_RECORDS_MAX).forEach((old) => old.remove());
    const isBehind = page.remaining !== "0";
    fill(
      status,
      `Live: ${plural(received, "record")} received`,
      received > TAIL_RECORDS_MAX && `, the last ${TAIL_RECORDS_MAX} shown`,
      isBehind && `, ${plural(page.remaining, "offset")} behind`,
    );
    report(warnings(page));
    return isBehind;
  }
  (async () => {
    while (!route.signal.aborted) {
      const isBehind = !isPaused && (await poll().catch((e) => report(failure(e, route.session))));
      await pause(isBehind ? TAIL_INTERVAL_MS / 10 : TAIL_INTERVAL_MS, route.signal);
    }
  })();
  return el("div", {}, problems, el("div", { class: "row" }, toggle, status, saving), list);
}
