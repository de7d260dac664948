// The differences between two texts, line by line.

import { el } from "./dom.js";
import { plural } from "./format.js";

/** @typedef {["del" | "ins" | "span", string]} Line removed, added or unchanged */

/** Beyond so many pairs of lines, the part that differs is shown as replaced. */
const PAIRS_MAX = 4_000_000;
/** The unchanged lines that are shown around a change. */
const CONTEXT = 3;

/**
 * Keeps a longest common subsequence.
 * @param {string[]} before
 * @param {string[]} after
 */
function align(before, after) {
  const width = after.length + 1;
  const isSmall = before.length * after.length <= PAIRS_MAX;
  const lengths = new Uint16Array(isSmall ? (before.length + 1) * width : 0);
  /** @type {(a: number, b: number) => number} */
  const common = (a, b) => lengths[a * width + b] ?? 0;
  for (let a = before.length - 1; isSmall && a >= 0; a--) {
    for (let b = after.length - 1; b >= 0; b--) {
      const skipping = Math.max(common(a + 1, b), common(a, b + 1));
      lengths[a * width + b] = before[a] === after[b] ? common(a + 1, b + 1) + 1 : skipping;
    }
  }
  /** @type {Line[]} */
  const lines = [];
  for (let [a, b] = [0, 0]; a < before.length || b < after.length; ) {
    if (before[a] === after[b]) {
      lines.push(["span", before[a] ?? ""]);
      [a, b] = [a + 1, b + 1];
    } else if (b === after.length || (a < before.length && common(a + 1, b) >= common(a, b + 1))) {
      lines.push(["del", before[a++] ?? ""]);
    } else {
      lines.push(["ins", after[b++] ?? ""]);
    }
  }
  return lines;
}

/**
 * @param {string[]} before
 * @param {string[]} after
 * @returns {Line[]}
 */
function compare(before, after) {
  const shorter = Math.min(before.length, after.length);
  let [head, tail] = [0, 0];
  while (head < shorter && before[head] === after[head]) {
    head += 1;
  }
  while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) {
    tail += 1;
  }
  /** @type {(text: string) => Line} */
  const same = (text) => ["span", text];
  /** @param {string[]} lines */
  const middle = (lines) => lines.slice(head, lines.length - tail);
  return [
    ...after.slice(0, head).map(same),
    ...align(middle(before), middle(after)),
    ...after.slice(after.length - tail).map(same),
  ];
}

/**
 * Null if the texts are equal.
 * @param {string} before
 * @param {string} after
 */
export function differences(before, after) {
  /** @param {string} text */
  const split = (text) => text.replaceAll("\t", "  ").split(/\r?\n/);
  const lines = compare(split(before), split(after));
  /** @param {Line[]} some */
  const differ = (some) => some.some(([kind]) => kind !== "span");
  /** @type {HTMLElement[]} */
  const rows = [];
  let skipped = 0;
  const fold = () => {
    if (skipped > 0) {
      rows.push(el("span", { class: "quiet" }, `… ${plural(skipped, "unchanged line")}`));
    }
    skipped = 0;
  };
  lines.forEach(([kind, text], at) => {
    if (differ(lines.slice(Math.max(at - CONTEXT, 0), at + CONTEXT + 1))) {
      fold();
      rows.push(el(kind, {}, text));
    } else {
      skipped += 1;
    }
  });
  fold();
  return differ(lines) ? el("pre", { class: "source diff" }, rows) : null;
}
