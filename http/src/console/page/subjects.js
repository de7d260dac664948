// The dialogs that register and delete schemas, and set compatibility levels.

import { post } from "./api.js";
import { changeDialog, summary, warning } from "./dialog.js";
import { el } from "./dom.js";
import { indent } from "./format.js";
import { href } from "./route.js";
import { field, input, link, select, textarea } from "./widgets.js";

/** @import { Schema } from "./schemas.js" */

const REGISTRY = "console/registry";
/** @type {[string, string][]} */
const TYPES = [["AVRO", "Avro"], ["JSON", "JSON Schema"], ["PROTOBUF", "Protobuf"]];
const LEVELS = ["BACKWARD", "FORWARD", "FULL"].flatMap((one) => [one, `${one}_TRANSITIVE`]);

/**
 * A subject as a path segment. A browser would resolve dots, and so change another resource.
 * @param {string} subject
 */
function segment(subject) {
  if (/^\.{0,2}$/.test(subject)) {
    throw new Error("a browser cannot name this subject in a URL");
  }
  return encodeURIComponent(subject);
}

/**
 * Parses lines of the form name=subject:version.
 * @param {string} text
 */
function parseReferences(text) {
  return text.split("\n").filter((line) => line.trim() !== "").map((line) => {
    const [, name, subject, version] = /^([^=]+)=(.+):(\d+)$/s.exec(line.trim()) ?? [];
    if (version === undefined) {
      throw new Error(`expected name=subject:version, got "${line}"`);
    }
    return { name, subject, version: Number(version) };
  });
}

/**
 * @param {string | null} known the subject, or null for a new one
 * @param {Schema} [base] the version to start from
 */
export function registerSchema(known, base = undefined) {
  const [text, references] = [textarea("schema", 14), textarea("references", 2)];
  [text.value, text.required] = [indent(base?.schema ?? ""), true];
  references.placeholder = "name=subject:version";
  references.value = (base?.references ?? [])
    .map((one) => `${one.name}=${one.subject}:${one.version}`)
    .join("\n");
  const fields = [
    known === null && field("Subject", input("subject", "", { required: true })),
    field("Type", select("type", TYPES, base?.schemaType)),
    field("Schema", text),
    field("References", references),
  ];
  changeDialog("Register schema", fields, async (value) => {
    const subject = known ?? value("subject");
    const path = `subjects/${segment(subject)}/versions`;
    const body = {
      schemaType: value("type"),
      schema: text.value,
      references: parseReferences(references.value),
    };
    /** @type {{is_compatible: boolean, messages: string[]}} */
    const checked = await post(`${REGISTRY}/compatibility/${path}?verbose=true`, body);
    if (!checked.is_compatible) {
      throw new Error(`the schema is incompatible: ${checked.messages.join("; ")}`);
    }
    const rows = summary([["Subject", subject], ["Compatibility", "passes the subject's level"]]);
    const apply = async () => {
      /** @type {{id: number}} */
      const { id } = await post(`${REGISTRY}/${path}`, body);
      return ["Registered as ", link(["schemas"], `schema ${id}`, { id }), "."];
    };
    const source = el("pre", { class: "source" }, body.schema);
    return { summary: [rows, source], next: href(["schemas", subject]), apply };
  });
}

/**
 * @param {string | null} subject null for the registry's default
 * @param {string | undefined} current
 */
export function setCompatibility(subject, current) {
  /** @type {[string, string][]} */
  const levels = [...LEVELS, "NONE"].map((level) => [level, level]);
  if (subject !== null) {
    levels.push(["", "The registry's default"]);
  }
  const fields = [field("Level", select("level", levels, current))];
  changeDialog("Set compatibility", fields, async (value) => {
    const path = subject === null ? "config" : `config/${segment(subject)}`;
    const compatibility = value("level") || null;
    const rows = summary([
      ["Subject", subject ?? "all without a level of their own"],
      ["Old level", current],
      ["New level", compatibility ?? "the registry's default"],
    ]);
    const risk = compatibility === "NONE" && warning("New versions may then break consumers.");
    const apply = async () => {
      await post(`${REGISTRY}/${path}`, { compatibility }, "PUT");
      return ["Set the compatibility level."];
    };
    return { summary: [rows, risk], apply };
  });
}

/**
 * A soft deletion, after which records stay readable.
 * @param {string} subject
 * @param {number[]} versions all that the subject has
 * @param {number | null} version null for all
 */
export function deleteVersions(subject, versions, version) {
  changeDialog(version === null ? "Delete subject" : "Delete version", [], async () => {
    const path = `subjects/${segment(subject)}${version === null ? "" : `/versions/${version}`}`;
    const rows = summary([["Subject", subject], ["Versions", version ?? versions.join(", ")]]);
    const risk = warning(
      "Records stay readable by their schema ID, but producers that look the schema up will fail.",
    );
    const apply = async () => {
      await post(`${REGISTRY}/${path}`, {}, "DELETE");
      return [version === null ? "Deleted the subject." : `Deleted version ${version}.`];
    };
    const remains = version !== null && versions.length > 1;
    const next = href(remains ? ["schemas", subject] : ["schemas"]);
    return { summary: [rows, risk], destroys: true, next, apply };
  });
}
