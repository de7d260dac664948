// Requests to the broker. URLs are relative, so that a proxy may serve the page under a prefix.

import { queryString } from "./route.js";

/** @typedef {string} Long A 64-bit integer, which a JavaScript number would round. */
/** @typedef {{value: Long | null, unknown: number}} Total A sum, and its unknown terms. */
/** @typedef {{page: number, pages: number, total: number}} Paging */
/**
 * To describe the cluster, list ACLs and users, read the cluster's configs, and read audit events.
 * @typedef {"cluster" | "access" | "configs" | "audit"} Right
 */
/**
 * @typedef {object} Session
 * @property {string | null} user
 * @property {boolean} guest
 * @property {boolean} signed_in whether it has a cookie, and so can sign out
 * @property {Record<Right, boolean>} may
 * @property {boolean} messages
 * @property {boolean} writes
 * @property {boolean} admin
 * @property {number} node
 * @property {string} version
 */

/** The event after a response with status 401. */
export const UNAUTHORIZED = "sordini-unauthorized";

/** An error response, or status 0 if there was none. */
export class ApiError extends Error {
  /**
   * @param {number} status
   * @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/**
 * @param {string} path
 * @param {RequestInit} options
 * @param {Record<string, string>} more further headers
 */
export async function send(path, options, more = {}) {
  // No other site can send the first. The second keeps the browser's password box closed.
  const headers = { "X-Sordini-Console": "1", "X-Sordini-Page": "1", ...more };
  // Unlike the document's URL, this one has no credentials, which fetch would refuse.
  const url = new URL(path, location.origin + location.pathname);
  const response = await fetch(url, { ...options, headers }).catch(() => {
    const hint = options.method ? "; the change may or may not have been made" : "";
    throw new ApiError(0, `the node that serves this page does not respond${hint}`);
  });
  const body = await response.json().catch(() => null);
  if (response.status === 401) {
    dispatchEvent(new Event(UNAUTHORIZED));
  }
  if (!response.ok || body === null) {
    throw new ApiError(response.status, body?.message ?? `HTTP status ${response.status}`);
  }
  return body;
}

/**
 * @template T
 * @param {string} path
 * @param {import("./route.js").Query} query
 * @param {AbortSignal} [signal]
 * @returns {Promise<T>}
 */
export function get(path, query = {}, signal = undefined) {
  return send(path + queryString(query), { signal });
}

/**
 * Makes a change.
 * @template T
 * @param {string} path
 * @param {object} body
 * @param {"POST" | "PUT" | "DELETE"} method
 * @returns {Promise<T>}
 */
export function post(path, body, method = "POST") {
  return send(path, { method, body: JSON.stringify(body) }, { "Content-Type": "application/json" });
}

/**
 * Waits, and then until the page is visible, so that a background tab costs the broker nothing.
 * @param {number} ms
 * @param {AbortSignal} signal
 */
export async function pause(ms, signal) {
  do {
    await new Promise((resolve) => setTimeout(resolve, ms));
  } while (document.hidden && !signal.aborted);
}
