// The dialogs that configure, grow, trim and delete a topic.

import { get, post } from "./api.js";
import { configValue, description } from "./configs.js";
import { changeDialog, preview, summary, warning } from "./dialog.js";
import { el, fill } from "./dom.js";
import { bytes, count, plural, total } from "./format.js";
import { href } from "./route.js";
import { examples, meaning, toNumber } from "./units.js";
import { field, input, note, select } from "./widgets.js";

/** @import { Long, Paging } from "./api.js" */
/** @import { Config } from "./configs.js" */
/** @import { Topic } from "./topics.js" */
/** @typedef {{partition: number, old: Long, new: Long, deleted: Long, left: Long}} Cut */

/** Configs that decide which records are kept. */
const RETENTION = /^(retention\.|cleanup\.policy$)/;

/**
 * @param {string} name
 * @param {Config} config
 */
export function editConfig(name, config) {
  const text = input("value", config.value ?? "");
  const source = select("source", [["topic", "This topic"], ["default", "The default"]]);
  source.addEventListener("change", () => (text.disabled = source.value === "default"));
  const [hint, units] = [el("p"), examples(config.name)];
  const explain = () => fill(hint, meaning(config.name, toNumber(config.name, text.value)));
  text.addEventListener("input", explain);
  const fields = [
    description(config),
    field(config.name, text),
    explain(),
    units && note(`You may also type a unit, as in ${units}.`),
    config.source === "topic" && field("Source", source),
  ];
  changeDialog("Change config", fields, async (value) => {
    const next = value("source") === "default" ? null : toNumber(config.name, value("value"));
    const change = { name, configs: [[config.name, next]] };
    await post("console/topic-configs", { ...change, validate_only: true });
    const rows = summary([
      ["Topic", name],
      ["Config", config.name],
      ["Old value", configValue(config.name, config.value)],
      ["New value", next === null ? "the default" : configValue(config.name, next)],
    ]);
    const destroys = RETENTION.test(config.name);
    const risk = destroys && warning("Records that the new value does not keep will be deleted.");
    const apply = async () => {
      await post("console/topic-configs", change);
      return [`Changed ${config.name}.`];
    };
    return { summary: [rows, risk], destroys, apply };
  });
}

/** @param {string} name */
export function addPartitions(name) {
  const limits = { type: "number", min: 2, max: 2 ** 31 - 1, required: true };
  const fields = [field("New number of partitions", input("partitions", "", limits))];
  changeDialog("Add partitions", fields, async (value) => {
    const change = { name, partitions: Number(value("partitions")) };
    await post("console/partitions", { ...change, validate_only: true });
    /** @type {Topic} */
    const { health } = await get("console/topic", { name });
    const rows = summary([
      ["Topic", name],
      ["Partitions", `from ${count(health.partitions)} to ${count(change.partitions)}`],
    ]);
    const risk = warning("Keys will map to other partitions, and partitions cannot be removed.");
    const apply = async () => {
      await post("console/partitions", change);
      return [`The topic now has ${plural(change.partitions, "partition")}.`];
    };
    return { summary: [rows, risk], destroys: true, apply };
  });
}

/** @param {string} topic */
export function deleteRecords(topic) {
  const fields = [
    field("Partitions", input("partitions", "", { placeholder: "all, or 0,2-4" })),
    field("Delete before", input("before", "", { required: true })),
    note("end, an offset, -N before the end, -1h, or 2026-01-31T12:00:00Z"),
  ];
  changeDialog("Delete records", fields, async (value) => {
    const query = { topic, partitions: value("partitions"), before: value("before") };
    /** @type {{id: string, offsets: Cut[]}} */
    const { id, offsets } = await get("console/delete-records-preview", query);
    const records = plural(offsets.reduce((sum, one) => sum + BigInt(one.deleted), 0n), "record");
    const rows = preview(offsets, [
      ["Partition", (one) => one.partition, "index"],
      ["Old start", (one) => one.old, "number"],
      ["New start", (one) => one.new, "number"],
      ["Deleted", (one) => count(one.deleted), "number"],
      ["Left", (one) => count(one.left), "number"],
    ]);
    const apply = async () => {
      const starts = offsets.map((one) => [one.partition, one.new]);
      await post("console/delete-records", { topic, id, offsets: starts });
      return [`Deleted ${records}.`];
    };
    const risk = warning(`This permanently deletes ${records} of ${topic}.`);
    return { summary: [risk, rows], destroys: true, phrase: topic, apply };
  });
}

/**
 * @param {string} name
 * @param {import("./api.js").Session} session
 */
export function deleteTopic(name, session) {
  changeDialog("Delete topic", [], async () => {
    /** @type {[Topic, {paging: Paging, missing: string[]}]} */
    const [topic, groups] = await Promise.all([
      get("console/topic", { name }),
      get("console/groups", { topic: name }),
    ]);
    const tiered = `, and ${total(topic.remote_bytes, bytes)} in the object store`;
    // Only Describe on the cluster lists all groups.
    const unknown = groups.missing.length + Number(!session.may.cluster);
    const readers = { value: String(groups.paging.total), unknown };
    const rows = summary([
      ["Topic", name],
      ["Partitions", count(topic.health.partitions)],
      ["Records", total(topic.records)],
      ["Size", [total(topic.bytes, bytes), Number(topic.remote_bytes.value) > 0 && tiered]],
      ["Groups that read it", total(readers)],
    ]);
    const apply = async () => {
      await post("console/delete-topic", { name, id: topic.id });
      return [`Deleted the topic ${name}.`];
    };
    const risk = warning("This permanently deletes the topic and all its records.");
    return { summary: [rows, risk], destroys: true, phrase: name, next: href(["topics"]), apply };
  });
}
