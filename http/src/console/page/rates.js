// The rates of bytes and records of the cluster, a broker or a topic.

import { get } from "./api.js";
import { ceiling, lineChart } from "./chart.js";
import { el } from "./dom.js";
import { UNKNOWN, bytes, sentence } from "./format.js";
import { link, note, table } from "./widgets.js";

/** @import { Query, Route } from "./route.js" */
/** @import { Column } from "./widgets.js" */
/** @typedef {"bytes_in" | "records_in" | "bytes_out"} Key */
/** @typedef {Record<Key, number | null> & {time: number, unknown: number}} Rates per second */
/**
 * @typedef {object} History
 * @property {Rates[]} points
 * @property {{name: string, rates: Rates}[]} busiest
 * @property {number} node
 * @property {number} interval_s
 * @property {string[]} missing
 */

/**
 * @param {Key} key
 * @param {number} value
 */
function format(key, value) {
  const digits = { maximumSignificantDigits: value < 100 ? 2 : 21 };
  const number = (value < 100 ? value : Math.round(value)).toLocaleString("en-US", digits);
  return key === "records_in" ? `${number}/s` : `${bytes(Math.ceil(value))}/s`;
}

/**
 * A rate, marked as a lower bound if nodes are missing.
 * @param {Rates | null | undefined} rates
 * @param {Key} key
 */
function rate(rates, key) {
  const value = rates?.[key] ?? null;
  return value === null ? UNKNOWN : (rates?.unknown ? "≥\u00a0" : "") + format(key, value);
}

/** @type {Column<{rates: Rates | null}>[]} */
export const RATE_COLUMNS = [
  ["Produced", (one) => rate(one.rates, "bytes_in"), "number", "-rates.bytes_in"],
  ["Fetched", (one) => rate(one.rates, "bytes_out"), "number", "-rates.bytes_out"],
];

/**
 * The history, or why there is none. The rest of a view does not depend on it.
 * @param {Route} route
 * @param {Query} query
 * @returns {Promise<History | string>}
 */
export async function loadRates(route, query = {}) {
  if (!route.session.may.cluster) {
    return "Rates need the Describe ACL on the cluster.";
  }
  try {
    return await get("console/rates", query, route.signal);
  } catch (error) {
    return sentence(error instanceof Error ? error.message : String(error));
  }
}

/**
 * @param {Rates[]} points
 * @param {[Key, string][]} series one or two, of the same unit
 */
function chart(points, series) {
  const lines = series.map(([key]) =>
    points.map((point) => ({ time: point.time, value: point[key], isPartial: point.unknown > 0 })),
  );
  const [unit = "bytes_in"] = series[0] ?? [];
  const peak = Math.max(...lines.flat().map(({ value }) => value ?? 0));
  const binary = 2 ** Math.ceil(Math.log2(Math.max(peak, 2)));
  const scale = {
    top: unit === "records_in" ? ceiling(peak) : binary,
    format: (/** @type {number} */ value) => format(unit, value),
  };
  const latest = series.map(([key, label]) => [label, rate(points.at(-1), key)]);
  const legend = latest.map(([label, value], index) =>
    el("span", { class: `legend series-${index}` }, `${label} `, el("strong", {}, value)),
  );
  return lineChart(lines, scale, latest.map((pair) => pair.join(" ")).join(", "), legend);
}

/** @param {History | string} history */
export function ratesSection(history) {
  const title = el("h2", {}, "Throughput");
  if (typeof history === "string") {
    return [title, note(history)];
  }
  const { points, node, interval_s, missing } = history;
  if (points.every((point) => point.bytes_in === null)) {
    return [title, note(missing.join(" ") || "Measuring…")];
  }
  const charts = [
    chart(points, [["bytes_in", "Produced"], ["bytes_out", "Fetched"]]),
    chart(points, [["records_in", "Records produced"]]),
  ];
  return [
    title,
    el("div", { class: "charts" }, charts),
    note(
      `Traffic with clients, sampled by node ${node} every ${interval_s} s for up to an hour. `,
      points.some((point) => point.unknown > 0) && "Dashed lines and ≥ mark lower bounds. ",
      missing.join(" "),
    ),
  ];
}

/** @param {History | string} history */
export function busiestSection(history) {
  const all = typeof history === "string" ? [] : history.busiest;
  /** @type {Column<History["busiest"][number]>[]} */
  const columns = [
    ["Topic", (one) => link(["topics", one.name], one.name)],
    ["Records produced", (one) => rate(one.rates, "records_in"), "number"],
    ...RATE_COLUMNS,
  ];
  return all.length > 0 && [el("h2", {}, "Busiest topics"), table("Busiest topics", all, columns)];
}
