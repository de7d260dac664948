// The changes that --http-writes enables.

import { get, post } from "./api.js";
import { configValue } from "./configs.js";
import { changeDialog, preview, summary, warning } from "./dialog.js";
import { el } from "./dom.js";
import { count, plural } from "./format.js";
import { FORMATS } from "./record.js";
import { toNumber } from "./units.js";
import { field, input, link, note, quiet, select, textarea } from "./widgets.js";

/** @import { Long, Session } from "./api.js" */
/** @import { Child } from "./dom.js" */
/** @typedef {{topic: string, partition: number, old: Long | null, new: Long, lag: Long}} Move */

/**
 * @param {string} name
 * @param {string} placeholder
 * @param {number} min
 */
function integer(name, placeholder, min) {
  return input(name, "", { type: "number", min, max: 2 ** 31 - 1, placeholder });
}

/** @param {string} text */
function optionalNumber(text) {
  return text === "" ? null : Number(text);
}

/**
 * Splits lines of the form name=value.
 * @param {string} text
 * @returns {[string, string][]}
 */
function pairs(text) {
  const lines = text.split("\n").filter((line) => line.trim() !== "");
  return lines.map((line) => {
    const at = line.indexOf("=");
    if (at < 0) {
      throw new Error(`expected name=value, got "${line}"`);
    }
    return [line.slice(0, at).trim(), line.slice(at + 1)];
  });
}

/** @param {[string, string][]} all */
function showPairs(all) {
  return all.length ? el("pre", {}, all.map((pair) => pair.join("=")).join("\n")) : quiet("none");
}

export function createTopic() {
  const fields = [
    field("Name", input("name", "", { required: true })),
    field("Partitions", integer("partitions", "broker's default", 1)),
    field("Replication factor", integer("replicas", "broker's default", 1)),
    field("Configs", textarea("configs", 3, "cleanup.policy=compact")),
  ];
  changeDialog("Create topic", fields, async (value) => {
    const topic = {
      name: value("name"),
      partitions: optionalNumber(value("partitions")),
      replication_factor: optionalNumber(value("replicas")),
      configs: pairs(value("configs")).map(([name, text]) => [name, toNumber(name, text)]),
    };
    /** @type {Record<"partitions" | "replication_factor", number | null> & {warning?: string}} */
    const checked = await post("console/topics", { ...topic, validate_only: true });
    const configs = topic.configs.map(([name = "", text = ""]) =>
      el("div", {}, `${name}: `, configValue(name, text)),
    );
    const rows = summary([
      ["Name", topic.name],
      ["Partitions", checked.partitions ?? "the broker's default"],
      ["Replication factor", checked.replication_factor ?? "the broker's default"],
      ["Configs", configs.length > 0 ? configs : quiet("none")],
    ]);
    const apply = async () => {
      await post("console/topics", topic);
      return ["Created the topic ", link(["topics", topic.name], topic.name), "."];
    };
    return { summary: [rows, checked.warning && warning(checked.warning)], apply };
  });
}

/**
 * The fields of a key or value.
 * @param {string} label
 * @param {string} nothing what null is called
 * @param {number} rows
 */
function dataFields(label, nothing, rows) {
  /** @type {[string, string][]} */
  const formats = [...FORMATS, ["schema", "JSON, encoded with a schema"]];
  const initial = label === "Key" ? "null" : "text";
  const format = select(`${label} format`, [...formats, ["null", nothing]], initial);
  const id = integer(`${label} schema`, "", 1);
  const [schema, text] = [field(`${label} schema ID`, id), field(label, textarea(label, rows))];
  const update = () => {
    [schema.hidden, text.hidden] = [format.value !== "schema", format.value === "null"];
    [id.required, id.disabled] = [true, format.value !== "schema"];
  };
  format.addEventListener("change", update);
  update();
  return [field(`${label} format`, format), schema, text];
}

/**
 * @param {string} topic
 * @param {Session} session
 */
export function produce(topic, session) {
  const fields = [
    ...dataFields("Key", "No key", 1),
    ...dataFields("Value", "Tombstone", 5),
    field("Headers", textarea("headers", 2, "name=value")),
    field("Partition", integer("partition", "chosen by the key", 0)),
  ];
  changeDialog("Produce record", fields, async (value) => {
    /** @param {string} label */
    const data = (label) => {
      const format = value(`${label} format`);
      const schema = format === "schema" ? Number(value(`${label} schema`)) : undefined;
      return format === "null" ? null : { format, schema, text: value(label) };
    };
    /** @type {(given: ReturnType<typeof data>, nothing: string) => Child} */
    const show = (given, nothing) => {
      const format = given?.schema ? `schema ${given.schema}` : given?.format;
      return given === null ? nothing : [el("pre", {}, given.text), quiet(format)];
    };
    const record = {
      topic,
      partition: optionalNumber(value("partition")),
      key: data("Key"),
      value: data("Value"),
      headers: pairs(value("headers")),
    };
    const rows = summary([
      ["Topic", topic],
      ["Partition", record.partition ?? (record.key ? "chosen by the key" : "any")],
      ["Key", show(record.key, "none")],
      ["Value", show(record.value, "a tombstone, which deletes the key in a compacted topic")],
      ["Headers", showPairs(record.headers)],
    ]);
    const apply = async () => {
      /** @type {{partition: number, offset: Long}} */
      const { partition, offset } = await post("console/records", record);
      const place = `partition ${partition}, offset ${offset}`;
      const path = ["topics", topic, "records", partition, offset];
      return ["Produced to ", session.messages ? link(path, place) : place, "."];
    };
    return { summary: [rows, note("A record cannot be taken back.")], apply };
  });
}

/**
 * @param {string} group
 * @param {string[]} topics
 * @param {boolean} isShare
 */
export function resetOffsets(group, topics, isShare) {
  /** @type {[string, string][]} */
  const choices = topics.map((name) => [name, name]);
  const fields = [
    field("Topic", select("topic", [["", "All with offsets"], ...choices])),
    field("Partitions", input("partitions", "", { placeholder: "all, or 0,2-4" })),
    field("New position", input("to", "", { required: true })),
    note("beginning, end, an offset, -N before the end, -1h, or 2026-01-31T12:00:00Z"),
  ];
  changeDialog("Reset offsets", fields, async (value) => {
    const [topic, partitions, to] = [value("topic") || null, value("partitions"), value("to")];
    /** @type {{offsets: Move[]}} */
    const { offsets } = await get("console/reset-preview", { group, topic, partitions, to });
    const rows = preview(offsets, [
      ["Topic", (one) => one.topic],
      ["Partition", (one) => one.partition, "number"],
      ["Old offset", (one) => one.old ?? "none", "number"],
      ["New offset", (one) => one.new, "number"],
      ["New lag", (one) => count(one.lag), "number"],
    ]);
    const apply = async () => {
      const all = offsets.map((one) => ({
        topic: one.topic,
        partition: one.partition,
        offset: one.new,
      }));
      await post("console/reset", { group, offsets: all });
      return [`${isShare ? "Set" : "Committed"} ${plural(offsets.length, "offset")}.`];
    };
    const scope = [`This sets ${plural(offsets.length, "offset")} of `, el("bdi", {}, group), "."];
    const loss = isShare && " It discards their acknowledgements and delivery counts.";
    return { summary: [el("p", {}, scope, loss), rows], apply };
  });
}
