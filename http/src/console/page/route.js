// Hash routes: #/topics/orders/records?order=oldest.

/** @typedef {Record<string, string | number | null | undefined>} Query */
/**
 * What a view is given. `signal` is aborted when the user leaves it.
 * @typedef {object} Route
 * @property {string[]} path
 * @property {Record<string, string | undefined>} query
 * @property {import("./api.js").Session} session
 * @property {AbortSignal} signal
 */

/**
 * Leaves out null and undefined.
 * @param {Query} query
 */
export function queryString(query) {
  const parameters = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    if (value !== null && value !== undefined) {
      parameters.set(name, String(value));
    }
  }
  const text = parameters.toString();
  return text && `?${text}`;
}

/**
 * The URL of a view.
 * @param {(string | number)[]} path
 * @param {Query} query
 */
export function href(path, query = {}) {
  return `#/${path.map(encodeURIComponent).join("/")}${queryString(query)}`;
}

/** The path and the query of the current URL. */
export function current() {
  const [path = "", ...query] = location.hash.replace(/^#\/?/, "").split("?");
  return {
    path: path.split("/").map(decodeURIComponent),
    query: Object.fromEntries(new URLSearchParams(query.join("?"))),
  };
}

/**
 * Shows a view, or loads it again if it is the current one.
 * @param {string} url
 */
export function go(url) {
  if (url === location.hash) {
    dispatchEvent(new HashChangeEvent("hashchange"));
  } else {
    location.hash = url;
  }
}
