// Line charts. Their labels are HTML, so that they keep their size on any screen.

import { el, svg } from "./dom.js";
import { count, plural, time } from "./format.js";

/** @import { Long } from "./api.js" */
/** @typedef {{time: number, lag: Long | null, at_least: Long | null}} Point */
/** @typedef {{time: number, value: number | null, isPartial: boolean}} Sample */

/** Up to so many samples are marked with dots. */
const DOTS_MAX = 20;

/**
 * The smallest even number of the form 1, 2, 4, 6 or 8 times a power of ten that reaches `peak`.
 * @param {number} peak
 */
export function ceiling(peak) {
  const unit = 10 ** Math.floor(Math.log10(Math.max(peak, 1)));
  const steps = [1, 2, 4, 6, 8].map((step) => step * unit);
  return steps.find((top) => top >= peak && top > 1) ?? 10 * unit;
}

/**
 * Lower bounds are dashed, and an unknown value leaves a gap.
 * @param {Sample[][]} lines with the same times, in order
 * @param {{top: number, format: (value: number) => string}} scale
 * @param {string} summary
 * @param {import("./dom.js").Child} caption
 */
export function lineChart(lines, { top, format }, summary, caption = summary) {
  const [first, last] = [lines[0]?.[0]?.time ?? 0, lines[0]?.at(-1)?.time ?? 0];
  /** @param {Sample} sample */
  const place = (sample) => {
    const x = last > first ? (100 * (sample.time - first)) / (last - first) : 100;
    return `${x.toFixed(2)} ${(100 - (100 * Number(sample.value)) / top).toFixed(2)}`;
  };
  const paths = lines.map((samples, index) => {
    const drawn = { whole: "", partial: "", dots: "" };
    samples.forEach((sample, n) => {
      const [before, after] = [samples[n - 1], samples[n + 1]];
      if (sample.value === null) {
        return;
      }
      if (before && before.value !== null) {
        const kind = before.isPartial || sample.isPartial ? "partial" : "whole";
        const continues = drawn[kind].endsWith(`L${place(before)}`);
        drawn[kind] += `${continues ? "" : `M${place(before)}`}L${place(sample)}`;
      }
      const isAlone = (before?.value ?? null) === null && (after?.value ?? null) === null;
      // A segment without length is drawn as a dot.
      drawn.dots += isAlone || samples.length <= DOTS_MAX ? `M${place(sample)}h0` : "";
    });
    const parts = Object.entries(drawn).map(([kind, d]) =>
      svg("path", { class: `line ${kind}`, d }),
    );
    return svg("g", { class: `series-${index}` }, parts);
  });
  const plot = svg(
    "svg",
    { viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img", "aria-label": summary },
    svg("path", { class: "grid", d: "M0 0H100M0 50H100M0 100H100" }),
    paths.reverse(),
  );
  /** @type {(kind: string, labels: string[]) => HTMLElement} */
  const axis = (kind, labels) => el("div", { class: kind }, labels.map((s) => el("span", {}, s)));
  /** @param {number} ms */
  const clock = (ms) => `${time(ms).slice(last - first > 864e5 ? 5 : 11, 19)} UTC`;
  return el(
    "figure",
    { class: "chart" },
    axis("values", [top, top / 2, 0].map(format)),
    plot,
    axis("times", [last > first ? clock(first) : "", clock(last)]),
    el("figcaption", {}, caption),
  );
}

/** @param {Point[]} points in order of time; one at least has a lag or a lower bound */
export function lagChart(points) {
  const known = points.filter((point) => point.at_least !== null);
  const peak = known.map((point) => BigInt(point.at_least ?? 0)).reduce((a, b) => (a > b ? a : b));
  /** @type {(isPartial: boolean) => string} */
  const sign = (isPartial) => (isPartial ? "≥\u00a0" : "");
  const latest = sign(known.at(-1)?.lag === null) + count(known.at(-1)?.at_least ?? null);
  const highest = sign(known.some(({ lag }) => lag === null)) + count(peak);
  const samples = points.map((point) => ({
    time: point.time,
    value: point.at_least === null ? null : Number(point.at_least),
    isPartial: point.lag === null,
  }));
  const summary = `${plural(known.length, "sample")}; latest lag ${latest}, highest ${highest}`;
  return lineChart([samples], { top: ceiling(Number(peak)), format: count }, summary);
}
