// One record, in a list or on its own.

import { el } from "./dom.js";
import { bytes, count, indent, time } from "./format.js";
import { href } from "./route.js";
import { badge, link, quiet } from "./widgets.js";

/** @import { Long } from "./api.js" */
/**
 * @typedef {object} Field
 * @property {"text" | "hex" | "decoded"} format
 * @property {string} text
 * @property {number} size
 * @property {boolean} truncated
 * @property {number} [schema]
 * @property {string} [problem]
 */
/**
 * @typedef {object} KafkaRecord
 * @property {number} partition
 * @property {Long} offset
 * @property {Long} timestamp
 * @property {Field | null} key
 * @property {Field | null} value
 * @property {[Field, Field | null][]} headers
 * @property {number} header_count
 */

/**
 * @param {Field | null} part
 * @param {boolean} isWhole
 */
function content(part, isWhole) {
  if (part === null || part.size === 0) {
    return el("div", { class: "data" }, quiet(part ? "empty" : "null"));
  }
  const text = isWhole && part.format !== "hex" ? indent(part.text) : part.text;
  const remarks = [
    part.format === "hex" && badge("hex"),
    part.schema !== undefined && link(["schemas"], `schema ${part.schema}`, { id: part.schema }),
    part.truncated && badge(`beginning of ${bytes(part.size)}`, "warning"),
    part.problem !== undefined && quiet(part.problem),
  ];
  return el("div", { class: "data" }, el("pre", {}, text), remarks);
}

/**
 * @param {string} topic
 * @param {KafkaRecord} record
 * @param {boolean} isWhole whether it is shown on its own
 */
export function recordItem(topic, record, isWhole = false) {
  const { partition, offset, key, value, headers, header_count } = record;
  const url = href(["topics", topic, "records", partition, offset]);
  /** @type {(label: string, ...body: import("./dom.js").Child[]) => HTMLElement[]} */
  const row = (label, ...body) => [el("dt", {}, label), el("dd", {}, ...body)];
  const pairs = headers.map(([name, data]) =>
    el("div", { class: "pair" }, content(name, false), quiet("="), content(data, false)),
  );
  const hidden = header_count - headers.length;
  return el(
    "li",
    { class: isWhole ? "record whole" : "record" },
    el(
      "div",
      { class: "row" },
      el("a", { href: url }, `Partition ${partition}, offset ${offset}`),
      quiet(time(record.timestamp)),
      value === null && badge("tombstone"),
    ),
    el(
      "dl",
      {},
      key && row("Key", content(key, isWhole)),
      row("Value", content(value, isWhole)),
      pairs.length > 0 && row("Headers", pairs, hidden > 0 && quiet(`and ${count(hidden)} more`)),
    ),
  );
}
