// Subjects and their versions, from the registry's own routes.

import { get } from "./api.js";
import { differences } from "./diff.js";
import { button, el, refill } from "./dom.js";
import { count, indent } from "./format.js";
import { go, href } from "./route.js";
import { deleteVersions, registerSchema, setCompatibility } from "./subjects.js";
import { facts, filterForm, heading, link, live, note, pager, select, table } from "./widgets.js";

/** @import { Route } from "./route.js" */
/** @typedef {{subject: string, version: number}} Version */
/**
 * @typedef {object} Schema
 * @property {number} version
 * @property {number} id
 * @property {string} schema
 * @property {string} [schemaType]
 * @property {(Version & {name: string})[]} [references]
 * @property {object} [metadata]
 * @property {object} [ruleSet]
 */

const PAGE_ROWS = 50;

/** @param {Route} route */
export function schemasView(route) {
  const [, subject, version = "latest"] = route.path;
  if (subject !== undefined) {
    return detail(route, subject, version);
  }
  return route.query.id === undefined ? list(route) : byId(route, route.query.id);
}

/** @param {Version} one */
function versionLink({ subject, version }) {
  return link(["schemas", subject, version], subject);
}

/** @param {Route} route */
function list(route) {
  const filter = (route.query.filter ?? "").toLowerCase();
  const load = async () => {
    /** @type {string[]} */
    const all = await get("subjects", { subjectPrefix: ":*:" }, route.signal);
    const names = all.filter((name) => name.toLowerCase().includes(filter));
    const pages = Math.max(Math.ceil(names.length / PAGE_ROWS), 1);
    const page = Math.min(Math.max(parseInt(route.query.page ?? "", 10) || 1, 1), pages);
    /** @type {{compatibilityLevel: string}} */
    const { compatibilityLevel } = await get("config", {}, route.signal);
    const shown = names.slice((page - 1) * PAGE_ROWS, page * PAGE_ROWS);
    const paging = { page, pages, total: names.length };
    return { subjects: all.length, shown, compatibilityLevel, paging };
  };
  const empty = filter ? "No subject matches." : "No schema is registered.";
  const actions = el("span", { class: "row buttons" });
  const region = live(route, load, ({ subjects, shown, compatibilityLevel, paging }) => {
    refill(
      actions,
      route.session.admin && [
        button("Register schema", () => registerSchema(null)),
        button("Set compatibility", () => setCompatibility(null, compatibilityLevel)),
      ],
    );
    return [
      facts([["Subjects", count(subjects)], ["Default compatibility", compatibilityLevel]]),
      table("Subjects", shown, [["Subject", (name) => link(["schemas", name], name)]], empty),
      pager(route, paging),
    ];
  });
  return [heading("Schemas", actions), filterForm(route, "Subject"), region];
}

/**
 * @param {Route} route
 * @param {string} subject
 * @param {string} version
 */
function detail(route, subject, version) {
  const name = encodeURIComponent(subject);
  const load = async () => {
    /** @type {[number[], Schema, {compatibilityLevel?: string}]} */
    const [versions, schema, config] = await Promise.all([
      get(`subjects/${name}/versions`, {}, route.signal),
      get(`subjects/${name}/versions/${encodeURIComponent(version)}`, {}, route.signal),
      get(`config/${name}`, { defaultToGlobal: "true" }, route.signal),
    ]);
    const path = `subjects/${name}/versions/${schema.version}/referencedby`;
    /** @type {number[]} */
    const referrers = await get(path, {}, route.signal);
    const wanted = versions.find((one) => String(one) === route.query.compare);
    const other = wanted ?? versions.filter((one) => one < schema.version).at(-1);
    /** @type {Schema | null} */
    const base = other ? await get(`subjects/${name}/versions/${other}`, {}, route.signal) : null;
    return { versions, schema, base, config, referrers };
  };
  const [actions, danger] = [el("span", { class: "row buttons" }), { class: "danger" }];
  const region = live(route, load, ({ versions, schema, base, config, referrers }) => {
    refill(
      actions,
      route.session.admin && [
        button("New version", () => registerSchema(subject, schema)),
        button("Set compatibility", () => setCompatibility(subject, config.compatibilityLevel)),
        button("Delete version", () => deleteVersions(subject, versions, schema.version), danger),
        button("Delete subject", () => deleteVersions(subject, versions, null), danger),
      ],
    );
    const tabs = versions.map((one) => {
      const isCurrent = String(one === schema.version);
      const url = href(["schemas", subject, one]);
      return el("a", { href: url, "aria-current": isCurrent }, `Version ${one}`);
    });
    const links = referrers.map((id) => link(["schemas"], `Schema ${id}`, { id }));
    return [
      el("nav", { class: "tabs", "aria-label": "Versions" }, tabs),
      facts([
        ["Schema ID", schema.id],
        ["Type", schema.schemaType ?? "AVRO"],
        ["Compatibility", config.compatibilityLevel],
      ]),
      base && changes(route, versions, base, schema),
      ...contents(schema),
      links.length > 0 && [el("h2", {}, "Referenced by"), el("p", { class: "row" }, links)],
    ];
  });
  return [heading(subject, actions), region];
}

/**
 * Everything that makes a version differ from another, as text.
 * @param {Schema} version
 */
function comparable({ schemaType = "AVRO", schema, references = [], metadata, ruleSet }) {
  const parts = [
    `Type: ${schemaType}`,
    indent(schema).trimEnd(),
    ...references.map((one) => `Reference ${one.name}: ${one.subject}, version ${one.version}`),
    metadata && `Metadata: ${indent(JSON.stringify(metadata))}`,
    ruleSet && `Rules: ${indent(JSON.stringify(ruleSet))}`,
  ];
  return parts.filter(Boolean).join("\n");
}

/**
 * @param {Route} route
 * @param {number[]} versions
 * @param {Schema} base
 * @param {Schema} schema
 */
function changes(route, versions, base, schema) {
  /** @type {[string, string][]} */
  const options = versions.map((one) => [String(one), `version ${one}`]);
  const choice = select("compare", options, String(base.version));
  choice.setAttribute("aria-label", "Compare with");
  choice.addEventListener("change", () => go(href(route.path, { compare: choice.value })));
  return [
    el("h2", {}, "Changes from ", choice),
    differences(comparable(base), comparable(schema)) ?? note("There are none."),
  ];
}

/**
 * The schema that a record names.
 * @param {Route} route
 * @param {string} id
 */
function byId(route, id) {
  const path = `schemas/ids/${encodeURIComponent(id)}`;
  /** @type {() => Promise<[Schema, Version[]]>} */
  const load = () =>
    Promise.all([get(path, {}, route.signal), get(`${path}/versions`, {}, route.signal)]);
  const region = live(route, load, ([schema, versions]) => [
    table("Subjects", versions, [
      ["Subject", versionLink],
      ["Version", (one) => one.version, "number"],
    ]),
    ...contents(schema),
  ]);
  return [heading(`Schema ${id}`), region];
}

/** @param {Schema} schema */
function contents({ schema, references = [], metadata, ruleSet }) {
  /** @type {(title: string, text: string) => HTMLElement[]} */
  const block = (title, text) =>
    [el("h2", {}, title), el("pre", { class: "source" }, indent(text))];
  return [
    block("Schema", schema),
    references.length > 0 && [
      el("h2", {}, "References"),
      table("References", references, [
        ["Name", (one) => one.name],
        ["Subject", versionLink],
        ["Version", (one) => one.version, "number"],
      ]),
    ],
    metadata && block("Metadata", JSON.stringify(metadata)),
    ruleSet && block("Rules", JSON.stringify(ruleSet)),
  ];
}
