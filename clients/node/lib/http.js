// Requests to the control API.
"use strict";

const http = require("node:http");
const https = require("node:https");

// Longer than any wait that the server grants.
const REQUEST_MS = 660_000;

class Refused extends Error {
  /** @param {string} message @param {number} status */
  constructor(message, status) {
    super(message);
    this.name = "Refused";
    this.status = status;
  }
}

/**
 * Returns the body of the response. A `background` request does not keep Node alive.
 * @param {string} method @param {string} url @param {object} [fields]
 * @returns {Promise<string>}
 */
function text(method, url, fields, { background = false } = {}) {
  const token = process.env.SORDINI_TEST_TOKEN;
  const headers = {
    "Content-Type": "application/json",
    ...(token ? { Authorization: `Bearer ${token}` } : {}),
  };
  return new Promise((resolve, reject) => {
    /** @param {Error} cause */
    const broken = (cause) => {
      const message = `${method} ${url}: ${cause.message}; is \`sordini test\` running there?`;
      reject(new Error(message, { cause }));
    };
    // The global agent may use a proxy from the environment; a new one does not.
    const options = { method, headers, agent: false, timeout: REQUEST_MS };
    const request = (url.startsWith("https:") ? https : http).request(url, options, (response) => {
      let body = "";
      response.setEncoding("utf8").on("data", (part) => (body += part));
      response.on("error", broken).on("end", () => {
        const status = response.statusCode ?? 0;
        if (status < 300) {
          resolve(body);
        } else {
          reject(new Refused(reason(body) || `${method} ${url}: status ${status}`, status));
        }
      });
    });
    if (background) {
      request.on("socket", (socket) => socket.unref());
    }
    request.on("timeout", () => request.destroy(new Error("no response")));
    request.on("error", broken).end(fields && JSON.stringify(fields));
  });
}

/** @param {string} body */
function reason(body) {
  try {
    return String(JSON.parse(body).error ?? body);
  } catch {
    return body.trim();
  }
}

/**
 * Returns the parsed response, or null if it is empty.
 * @param {Parameters<typeof text>} request
 * @returns {Promise<any>}
 */
async function ask(...request) {
  return JSON.parse((await text(...request)) || "null");
}

module.exports = { Refused, ask, text };
