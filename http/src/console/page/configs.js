// The configs of a topic, broker or group, with units and descriptions.

import { get } from "./api.js";
import { button, el } from "./dom.js";
import { meaning } from "./units.js";
import { actionColumn, badge, filterForm, live, quiet, table } from "./widgets.js";

/** @import { Query, Route } from "./route.js" */
/**
 * @typedef {object} Config
 * @property {string} name
 * @property {string | null} value
 * @property {string} source
 * @property {boolean} sensitive
 * @property {string | null} description
 * @property {boolean} [mirrored] whether it follows a mirror's source
 */

/**
 * A value as people read it, and as the broker has it.
 * @param {string} name
 * @param {string | null} value
 */
export function configValue(name, value) {
  const readable = meaning(name, value);
  const raw = value ? el("code", { class: readable !== null && "quiet" }, value) : quiet("none");
  return readable === null ? [raw] : [el("span", { class: "meaning" }, readable), " ", raw];
}

/**
 * Shows what stands between backticks as code.
 * @param {Config} config
 */
export function description(config) {
  const parts = (config.description ?? "").split("`");
  const text = parts.map((part, at) => (at % 2 ? el("code", {}, part) : part));
  return el("div", { class: "description" }, text);
}

/**
 * @param {Route} route
 * @param {string} path
 * @param {Query} query
 * @param {(config: Config) => unknown} [edit]
 */
export function configList(route, path, query, edit = undefined) {
  /** @type {() => Promise<{configs: Config[], may_edit?: boolean}>} */
  const load = () => get(path, query, route.signal);
  const words = (route.query.filter ?? "").toLowerCase().split(/\s+/);
  /** @param {Config} one */
  const matches = (one) => {
    const text = [one.name, one.value, one.source, one.description].join(" ").toLowerCase();
    return words.every((word) => text.includes(word));
  };
  /** @param {Config} one */
  const value = (one) =>
    one.sensitive && one.source !== "default" ? quiet("hidden") : configValue(one.name, one.value);
  /** @type {import("./widgets.js").Column<Config>[]} */
  const columns = [
    ["Config", (one) => [el("span", { class: "name" }, one.name), description(one)]],
    ["Value", value, "value"],
    ["Source", (one) => (one.source === "default" ? quiet(one.source) : badge(one.source)), "word"],
  ];
  /** @param {Config} one */
  const action = (one) =>
    one.mirrored
      ? quiet("mirrored")
      : button("Edit", () => edit?.(one), { "aria-label": `Edit ${one.name}` });
  const region = live(route, load, ({ configs, may_edit = false }) => {
    const all = [...columns, ...actionColumn(may_edit, action)];
    return [table("Configs", configs.filter(matches), all, "No config matches.")];
  });
  return [filterForm(route, "Name, value or description"), region];
}
