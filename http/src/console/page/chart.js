// A line chart of lag. Its labels are HTML, so that they keep their size on any screen.

import { el, svg } from "./dom.js";
import { count, plural, time } from "./format.js";

/** @typedef {{time: number, lag: import("./api.js").Long | null}} Point */

/**
 * The smallest even number of the form 1, 2, 4, 6 or 8 times a power of ten that reaches `peak`.
 * @param {bigint} peak
 */
function ceiling(peak) {
  const unit = 10n ** BigInt(String(peak).length - 1);
  const steps = [1n, 2n, 4n, 6n, 8n].map((step) => step * unit);
  return steps.find((top) => top >= peak && top > 1n) ?? 10n * unit;
}

/** @param {Point[]} points in order of time; one at least has a lag */
export function lagChart(points) {
  const known = points.flatMap(({ lag }) => (lag === null ? [] : [BigInt(lag)]));
  const peak = known.reduce((a, b) => (a > b ? a : b));
  const top = ceiling(peak);
  const [first, last] = [points[0]?.time ?? 0, points.at(-1)?.time ?? 0];
  /** @param {Point} point */
  const place = (point) => {
    const x = last > first ? (100 * (point.time - first)) / (last - first) : 100;
    return `${x.toFixed(2)} ${(100 - (100 * Number(point.lag)) / Number(top)).toFixed(2)}`;
  };
  // A segment without length is drawn as a dot.
  const dots = points.filter(({ lag }) => lag !== null).map((point) => `M${place(point)}h0`);
  const line = points.map((point, n) => {
    const continues = (points[n - 1]?.lag ?? null) !== null;
    return point.lag === null ? "" : `${continues ? "L" : "M"}${place(point)}`;
  });
  const summary =
    `${plural(known.length, "sample")}; latest lag ${count(known.at(-1) ?? null)}, ` +
    `highest ${count(peak)}`;
  const plot = svg(
    "svg",
    { viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img", "aria-label": summary },
    svg("path", { class: "grid", d: "M0 0H100M0 50H100M0 100H100" }),
    svg("path", { class: "line", d: line.join("") }),
    svg("path", { class: known.length > 60 ? "line" : "line dots", d: dots.join("") }),
  );
  /** @type {(kind: string, labels: string[]) => HTMLElement} */
  const axis = (kind, labels) => el("div", { class: kind }, labels.map((s) => el("span", {}, s)));
  /** @param {number} ms */
  const clock = (ms) => `${time(ms).slice(last - first > 864e5 ? 5 : 11, 19)} UTC`;
  return el(
    "figure",
    { class: "chart" },
    axis("values", [top, top / 2n, 0n].map(count)),
    plot,
    axis("times", [last > first ? clock(first) : "", clock(last)]),
    el("figcaption", {}, summary),
  );
}
