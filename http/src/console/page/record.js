// One record, in a list or on its own.

import { el } from "./dom.js";
import { bytes, count, indent, time } from "./format.js";
import { href } from "./route.js";
import { badge, link, quiet } from "./widgets.js";

/** @import { Long } from "./api.js" */
/**
 * @typedef {object} Field
 * @property {string} format "decoded", or one of FORMATS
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
 * The formats that need no schema. Numbers are named as Kafka's serializers are.
 * @type {[string, string][]}
 */
export const FORMATS = [
  ["text", "Text"], ["hex", "Hex"], ["base64", "Base64"], ["int16", "Short"], ["int32", "Integer"],
  ["int64", "Long"], ["float", "Float"], ["double", "Double"], ["uuid", "UUID, 16 bytes"],
];

/**
 * @param {Field | null} part
 * @param {boolean} isWhole
 */
function content(part, isWhole) {
  if (part === null || part.size === 0) {
    return el("div", { class: "data" }, quiet(part ? "empty" : "null"));
  }
  const mayBeJson = part.format === "text" || part.format === "decoded";
  const text = isWhole && mayBeJson ? indent(part.text) : part.text;
  const remarks = [
    !mayBeJson && badge(part.format),
    part.schema !== undefined && link(["schemas"], `schema ${part.schema}`, { id: part.schema }),
    part.truncated && badge(`beginning of ${bytes(part.size)}`, "warning"),
    part.problem !== undefined && quiet(part.problem),
  ];
  return el("div", { class: "data" }, el("pre", {}, text), remarks);
}

/**
 * @param {string} topic
 * @param {KafkaRecord} record
 * @param {import("./route.js").Query} formats of the key and the value, which its link keeps
 * @param {boolean} isWhole whether it is shown on its own
 */
export function recordItem(topic, record, formats, isWhole = false) {
  const { partition, offset, key, value, headers, header_count } = record;
  const url = href(["topics", topic, "records", partition, offset], formats);
  /** @type {(label: string, ...body: import("./dom.js").Child[]) => HTMLElement[]} */
  const row = (label, ...body) => [el("dt", {}, label), el("dd", {}, ...body)];
  const pairs = headers.map(([name, data]) =>
    el("div", { class: "pair" }, content(name, false), quiet("="), content(data, false)),
  );
  const hidden = header_count - headers.length;
  const more = hidden > 0 && quiet(`and ${count(hidden)} more`);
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
      pairs.length > 0 && row("Headers", el("div", { class: "pairs" }, pairs, more)),
    ),
  );
}
