// Quotas of users, client IDs and IP addresses.

import { get, post } from "./api.js";
import { changeDialog, preview, summary } from "./dialog.js";
import { button, el, fill } from "./dom.js";
import {
  actionColumn, field, filterForm, heading, input, live, note, pager, quiet, select, table,
} from "./widgets.js";

/** @import { Child } from "./dom.js" */
/** @typedef {Record<string, string | null>} Entity A null name stands for the default. */
/** @typedef {{entity: Entity, values: Record<string, number>}} Quota */
/** @typedef {{quotas: Quota[], paging: import("./api.js").Paging, may_edit: boolean}} Listing */

const PARTS = new Map([["user", "User"], ["client-id", "Client ID"], ["ip", "IP address"]]);
/** The one quota of an IP address. */
const CONNECTIONS = "connection_creation_rate";
const LIMITS = new Map([
  ["producer_byte_rate", "Produced bytes/s"],
  ["consumer_byte_rate", "Fetched bytes/s"],
  ["request_percentage", "Request time\u00a0(%)"],
  ["controller_mutation_rate", "Partition changes/s"],
  [CONNECTIONS, "Connections/s"],
]);

/** @param {number | null | undefined} value */
function amount(value) {
  return value?.toLocaleString("en-US", { maximumSignificantDigits: 17 }) ?? quiet("none");
}

/**
 * @param {Entity} entity
 * @returns {Child}
 */
function describe(entity) {
  return [...PARTS].filter(([part]) => part in entity).map(([part, label]) => {
    const name = entity[part] ?? null;
    return el("div", {}, quiet(`${label} `), name === null ? el("em", {}, "default") : name);
  });
}

/** @param {import("./route.js").Route} route */
export function quotasView(route) {
  const { filter, page } = route.query;
  const actions = el("span");
  /** @type {() => Promise<Listing>} */
  const load = () => get("console/quotas", { filter, page }, route.signal);
  /** @type {import("./widgets.js").Column<Quota>[]} */
  const columns = [["Applies to", (one) => describe(one.entity)]];
  for (const [key, label] of LIMITS) {
    columns.push([label, (one) => amount(one.values[key]), "number"]);
  }
  /** @param {Quota} quota */
  const edit = (quota) => button("Edit", () => setQuotas(quota));
  const region = live(route, load, ({ quotas, paging, may_edit }) => {
    if (may_edit !== actions.hasChildNodes()) {
      fill(actions, may_edit && button("Add quotas", () => setQuotas(null)));
    }
    const empty = filter ? "No quota matches." : "There are no quotas.";
    return [
      table("Quotas", quotas, [...columns, ...actionColumn(may_edit, edit)], empty),
      pager(route, paging),
      note("The most specific quota applies, on each broker separately."),
    ];
  });
  return [heading("Quotas", actions), filterForm(route, "Name"), region];
}

/** @param {Quota | null} known null for a new entity */
function setQuotas(known) {
  const kind = select("kind", [...PARTS, ["user client-id", "User and client ID"]]);
  const parts = () => (known ? Object.keys(known.entity) : kind.value.split(" "));
  const keys = () =>
    [...LIMITS.keys()].filter((key) => (key === CONNECTIONS) === parts().includes("ip"));
  /** @type {Map<string, HTMLLabelElement>} */
  const controls = new Map();
  for (const [part, label] of known ? [] : PARTS) {
    controls.set(part, field(label, input(part, "", { placeholder: "the default for all" })));
  }
  for (const [key, label] of LIMITS) {
    const limits = { type: "number", min: 0, step: "any", placeholder: known ? "none" : null };
    controls.set(key, field(label, input(key, String(known?.values[key] ?? ""), limits)));
  }
  const update = () =>
    controls.forEach((control, key) => (control.hidden = ![...parts(), ...keys()].includes(key)));
  kind.addEventListener("change", update);
  update();
  const subject = known ? el("div", {}, describe(known.entity)) : field("Applies to", kind);
  changeDialog("Set quotas", [subject, ...controls.values()], async (value) => {
    const entity = known?.entity ?? Object.fromEntries(parts().map((p) => [p, value(p) || null]));
    const changes = keys()
      .map((key) => ({ key, next: value(key) === "" ? null : Number(value(key)) }))
      .filter(({ key, next }) => next !== (known?.values[key] ?? null));
    if (changes.length === 0) {
      throw new Error("no quota would change");
    }
    const change = { entity, values: Object.fromEntries(changes.map((c) => [c.key, c.next])) };
    await post("console/quota", { ...change, validate_only: true });
    const rows = preview(changes, [
      ["Quota", (one) => LIMITS.get(one.key)],
      ["New value", (one) => amount(one.next), "number"],
    ]);
    const apply = async () => {
      await post("console/quota", change);
      return ["Set the quotas."];
    };
    return { summary: [summary([["Applies to", describe(entity)]]), rows], apply };
  });
}
