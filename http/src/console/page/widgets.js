// The parts that views are made of.

import { ApiError, pause } from "./api.js";
import { el, fill, refill, visible } from "./dom.js";
import { count, sentence, time } from "./format.js";
import { go, href } from "./route.js";

/** @typedef {import("./dom.js").Child} Child */
/** @typedef {import("./route.js").Route} Route */
/**
 * A heading, the cell of a row, and the cell's class: "number" for one that must not be broken.
 * Last comes the order that a click on the heading selects first, such as "-bytes".
 * @template T
 * @typedef {[string, (row: T) => Child, string?, string?]} Column
 */

const REFRESH_MS = 5000;
/** The event after a change, which makes the view load its data at once. */
export const CHANGED = "sordini-changed";

/**
 * The heading of a view, which also names the browser's tab.
 * @param {string} title
 * @param {Child[]} actions
 */
export function heading(title, ...actions) {
  document.title = `${visible(title)} · Sordini`;
  return el("div", { class: "heading" }, el("h1", { tabindex: -1 }, title), ...actions);
}

/**
 * @param {(string | number)[]} path
 * @param {string | number} label
 * @param {import("./route.js").Query} query
 */
export function link(path, label, query = {}) {
  return el("a", { href: href(path, query) }, label === "" ? quiet("(empty name)") : label);
}

/** @param {Child[]} children */
export function quiet(...children) {
  return el("span", { class: "quiet" }, ...children);
}

/** @param {Child[]} children */
export function note(...children) {
  return el("p", { class: "quiet" }, ...children);
}

/**
 * @param {string} text
 * @param {"good" | "warning" | "bad" | "plain"} tone
 */
export function badge(text, tone = "plain") {
  return el("span", { class: `badge ${tone}` }, text);
}

/**
 * Labelled figures.
 * @param {[string, Child, (string | false)?][]} all the label, the figure and its tone
 */
export function facts(all) {
  const items = all.map(([label, value, tone]) =>
    el("div", { class: tone }, el("dt", {}, label), el("dd", {}, value)),
  );
  return el("dl", { class: "facts" }, items);
}

/**
 * A table, whose rows become cards on a narrow screen.
 * @template T
 * @param {string} name
 * @param {T[]} rows
 * @param {Column<T>[]} columns
 * @param {string} empty what is said without rows
 * @param {Route} [route] makes it sortable; the server sorts by the query's `sort`
 */
export function table(name, rows, columns, empty = "There are none.", route = undefined) {
  if (rows.length === 0) {
    return note(empty);
  }
  const head = columns.map((column) => columnHeading(column, route));
  /** @param {T} row */
  const cells = (row) =>
    columns.map(([label, cell, kind]) => el("td", { class: kind, "data-label": label }, cell(row)));
  const body = rows.map((row) => el("tr", {}, cells(row)));
  const parts = [el("thead", {}, el("tr", {}, head)), el("tbody", {}, body)];
  return el("table", { "aria-label": name }, parts);
}

/**
 * @template T
 * @param {Column<T>} column
 * @param {Route} [route]
 */
function columnHeading([label, , kind, first], route) {
  if (route === undefined || first === undefined) {
    return el("th", { scope: "col", class: kind }, label);
  }
  const second = first.startsWith("-") ? first.slice(1) : `-${first}`;
  const { sort } = route.query;
  const direction = sort?.startsWith("-") ? "descending" : "ascending";
  const next = sort === first ? second : first;
  const url = href(route.path, { ...route.query, page: null, sort: next });
  return el(
    "th",
    { scope: "col", class: kind, "aria-sort": (sort === first || sort === second) && direction },
    el("a", { href: url, "aria-label": `Sort by ${label}` }, label),
  );
}

/**
 * The tabs of a view, and the content of the current one.
 * @param {Route} route whose path has the kind, the name and the tab
 * @param {string} kind
 * @param {[string, string, (route: Route, name: string) => Child[]][]} all path, label and content
 * @param {Promise<Record<string, boolean>>} [allowed] is false for the paths of tabs to remove
 */
export function tabs(route, kind, all, allowed = undefined) {
  const [root = "", name = "", tab = ""] = route.path;
  const links = all.map(([key, label]) => {
    const path = key ? [root, name, key] : [root, name];
    return el("a", { href: href(path), "aria-current": String(key === tab) }, label);
  });
  allowed?.then((may) =>
    all.forEach(([key], at) => may[key] === false && key !== tab && links[at]?.remove()),
  );
  const content = all.find(([key]) => key === tab)?.[2](route, name);
  return [
    el("nav", { class: "tabs", "aria-label": kind }, links),
    ...(content ?? [note(`A ${kind.toLowerCase()} has no such tab.`)]),
  ];
}

/**
 * A checkbox of a query form, which submits it.
 * @param {Route} route
 * @param {string} name
 * @param {string} label
 */
export function toggle({ query }, name, label) {
  const box = input(name, "true", { type: "checkbox", checked: query[name] === "true" });
  box.addEventListener("change", () => box.form?.requestSubmit());
  return el("label", { class: "check" }, box, label);
}

/** @param {{topic: string, internal: boolean}} row */
export function topicLink({ topic, internal }) {
  return [link(["topics", topic], topic), internal && quiet(" internal")];
}

/**
 * @param {Route} route
 * @param {import("./api.js").Paging} paging
 */
export function pager({ path, query }, { page, pages, total }) {
  /** @type {(label: string, to: number) => Child} */
  const step = (label, to) =>
    to !== page && to >= 1 && to <= pages && link(path, label, { ...query, page: to });
  const place = quiet(`Page ${count(page)} of ${count(pages)}, ${count(total)} in all`);
  const links = [step("First", 1), step("Previous", page - 1), place];
  links.push(step("Next", page + 1), step("Last", pages));
  return pages > 1 && el("nav", { class: "row", "aria-label": "Pages" }, ...links);
}

/**
 * @param {string} label
 * @param {HTMLElement} control
 */
export function field(label, control) {
  control.setAttribute("aria-label", label);
  return el("label", {}, el("span", {}, label), control);
}

/**
 * @param {string} name
 * @param {string | undefined} value
 * @param {import("./dom.js").Attributes} attributes
 */
export function input(name, value = "", attributes = {}) {
  return el("input", { name, value, autocomplete: "off", spellcheck: "false", ...attributes });
}

/**
 * @param {string} name
 * @param {number} rows
 * @param {string} placeholder
 */
export function textarea(name, rows, placeholder = "") {
  return el("textarea", { name, rows, placeholder, spellcheck: "false" });
}

/**
 * The buttons of each row, if the user may make changes.
 * @template T
 * @param {boolean} isAllowed
 * @param {(row: T) => Child} buttons
 * @returns {Column<T>[]}
 */
export function actionColumn(isAllowed, buttons) {
  return isAllowed ? [["Actions", buttons, "actions"]] : [];
}

/**
 * @param {string} name
 * @param {[string, string][]} options values and labels
 * @param {string} [chosen]
 */
export function select(name, options, chosen = undefined) {
  const all = options.map(([value, label]) =>
    el("option", { value, selected: value === chosen }, label),
  );
  return el("select", { name }, all);
}

/**
 * A form whose fields become the query of the current view.
 * @param {Route} route
 * @param {string} action
 * @param {Child[]} fields
 */
export function queryForm(route, action, ...fields) {
  const form = el("form", { class: "row query" }, ...fields, el("button", {}, action));
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    const given = [...new FormData(form)].filter(([, value]) => value !== "");
    go(href(route.path, Object.fromEntries(given.map(([name, value]) => [name, String(value)]))));
  });
  return form;
}

/**
 * @param {Route} route
 * @param {string} label
 * @param {Child[]} more further fields
 */
export function filterForm(route, label, ...more) {
  const filter = field(label, input("filter", route.query.filter, { type: "search" }));
  const sort = input("sort", route.query.sort, { type: "hidden" });
  return queryForm(route, "Filter", filter, sort, ...more);
}

/**
 * Says which data is missing, and why.
 * @param {string[]} notes
 */
export function missing(notes = []) {
  const list = el("ul", {}, notes.map((text) => el("li", {}, text)));
  const title = el("strong", {}, "This view is incomplete");
  return notes.length > 0 && el("div", { class: "notice warning", role: "status" }, title, list);
}

/** A link to the sign-in page, which returns to the current view. */
export function signIn() {
  return link(["sign-in"], "Sign in");
}

/**
 * @param {unknown} error
 * @param {import("./api.js").Session} [session] offers a guest to sign in
 */
export function failure(error, session = undefined) {
  if (session?.guest && error instanceof ApiError && error.status === 403) {
    return el("p", { class: "notice", role: "alert" }, "Guests may not see this. ", signIn());
  }
  const message = error instanceof Error ? error.message : String(error);
  return el("p", { class: "notice bad", role: "alert" }, sentence(message));
}

/**
 * A region that loads its data, and again every few seconds until the user leaves the view.
 * @template {object} T
 * @param {Route} route
 * @param {() => Promise<T & {missing?: string[]}>} load
 * @param {(data: T) => Child[]} render
 */
export function live({ signal, session }, load, render) {
  const [problem, content] = [el("div"), el("div", {}, note("Loading…"))];
  const region = el("div", { "aria-busy": "true" }, problem, content);
  let shown = "";
  let loaded = "";
  const update = async () => {
    const result = await load().then(
      (data) => ({ data }),
      (error) => ({ error }),
    );
    if ("error" in result) {
      const stale = shown && note(`The data below is from ${loaded}.`);
      if (problem.firstChild?.textContent !== failure(result.error, session).textContent) {
        fill(problem, failure(result.error, session), stale);
      }
      content.hidden = !shown;
      return;
    }
    fill(problem);
    const text = JSON.stringify(result.data);
    // Replacing the content would undo a selection that the user is about to copy.
    const selection = getSelection();
    const isSelected = selection?.type === "Range" && content.contains(selection.anchorNode);
    if (text !== shown && !isSelected) {
      refill(content, missing(result.data.missing), ...render(result.data));
      shown = text;
    }
    [content.hidden, loaded] = [false, time(String(Date.now()))];
  };
  let wake = () => {};
  addEventListener(CHANGED, () => wake(), { signal });
  (async () => {
    while (!signal.aborted) {
      const changed = new Promise((resolve) => (wake = () => resolve(null)));
      await update();
      region.removeAttribute("aria-busy");
      await Promise.race([pause(REFRESH_MS, signal), changed]);
    }
  })();
  return region;
}
