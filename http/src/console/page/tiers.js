// Which offsets of a tiered topic are in the object store, and which on the leader's disk.

import { el, svg } from "./dom.js";
import { UNKNOWN } from "./format.js";
import { note, table } from "./widgets.js";

/** @import { Long } from "./api.js" */
/** @import { Column } from "./widgets.js" */
/**
 * @typedef {object} Tiers
 * @property {number} partition
 * @property {Long | null} start
 * @property {Long | null} end
 * @property {Long | null} [local_start] absent unless the topic is tiered
 * @property {Long | null} [last_tiered] -1 if the store has no records
 */

/**
 * The offsets in the store and on the disk, each without its end.
 * @param {Tiers} one
 * @returns {Record<"remote" | "local", [bigint, bigint]> | null}
 */
function ranges({ start, end, local_start: local = null, last_tiered: last = null }) {
  if (start === null || end === null || local === null || last === null) {
    return null;
  }
  return { remote: [BigInt(start), BigInt(last) + 1n], local: [BigInt(local), BigInt(end)] };
}

/** @param {[bigint, bigint] | undefined} range */
function text(range) {
  if (!range) {
    return UNKNOWN;
  }
  return range[0] < range[1] ? `${range[0]} to ${range[1] - 1n}` : "none";
}

/** @param {Tiers} one */
function picture(one) {
  const all = ranges(one);
  if (!all) {
    return UNKNOWN;
  }
  const [first, length] = [all.remote[0], Number(all.local[1] - all.remote[0]) || 1];
  /** @type {(tier: "remote" | "local", y: number) => SVGElement | false} */
  const bar = (tier, y) => {
    const [from, to] = all[tier];
    // A short tail of a long history stays visible.
    const width = Math.max((100 * Number(to - from)) / length, 1);
    const x = Math.min((100 * Number(from - first)) / length, 100 - width);
    return from < to && svg("rect", { class: tier, x, y, width, height: 4 });
  };
  const label = `Object store: ${text(all.remote)}; local disk: ${text(all.local)}`;
  const frame = { class: "tiers", viewBox: "0 0 100 9", preserveAspectRatio: "none", role: "img" };
  return svg("svg", { ...frame, "aria-label": label }, bar("remote", 0), bar("local", 5));
}

/**
 * Nothing, unless the topic is tiered.
 * @param {Tiers[]} partitions
 */
export function tiersSection(partitions) {
  if (partitions.every((one) => one.local_start === undefined)) {
    return [];
  }
  /** @type {(tier: "remote" | "local") => (one: Tiers) => HTMLElement} */
  const cell = (tier) => (one) => el("span", { class: `tier ${tier}` }, text(ranges(one)?.[tier]));
  /** @type {Column<Tiers>[]} */
  const columns = [
    ["Partition", (one) => one.partition, "index"],
    ["Object store", cell("remote")],
    ["Local disk", cell("local")],
    ["Oldest to newest", picture],
  ];
  return [
    el("h2", {}, "Tiers"),
    table("Tiers", partitions, columns),
    note("Records that are in both tiers count towards both sizes."),
  ];
}
