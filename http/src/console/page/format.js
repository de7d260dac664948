// Numbers, times and JSON as text. Nothing here rounds a 64-bit integer, except for sizes.

/** @typedef {import("./api.js").Long} Long */

/** Stands for a figure that is missing. */
export const UNKNOWN = "unknown";
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g;
/** Deeper levels are not indented further, which bounds the output. */
const DEPTH_MAX = 20;

/** @param {Long | number | bigint | null} value */
export function count(value) {
  return value === null ? UNKNOWN : BigInt(value).toLocaleString("en-US");
}

/**
 * @param {Long | number | bigint} value
 * @param {string} noun
 */
export function plural(value, noun) {
  return `${count(value)} ${noun}${BigInt(value) === 1n ? "" : "s"}`;
}

/** @param {Long | number | null} value */
export function bytes(value) {
  if (value === null) {
    return UNKNOWN;
  }
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
  const power = Math.floor(Math.log2(Math.max(Number(value), 1)) / 10);
  return `${(Number(value) / 1024 ** power).toFixed(power ? 1 : 0)}\u00a0${units[power]}`;
}

/**
 * A sum, marked as a lower bound if terms are missing. A bound of 0 would pass for good news.
 * @param {import("./api.js").Total} sum
 * @param {(value: Long | null) => string} format
 */
export function total({ value, unknown }, format = count) {
  if (unknown && value === "0") {
    return UNKNOWN;
  }
  return (unknown && value !== null ? "≥\u00a0" : "") + format(value);
}

/**
 * In UTC, in a form that the From field accepts.
 * @param {Long | number} ms
 */
export function time(ms) {
  const date = new Date(Number(ms));
  if (Number(ms) === -1) {
    return "no timestamp";
  }
  return Number.isNaN(date.getTime()) ? `${ms} ms` : date.toISOString().replace("T", " ");
}

/** @param {string} text */
export function sentence(text) {
  return text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith(".") ? "" : ".");
}

/**
 * Indents JSON without parsing its numbers. Other text is returned as it is.
 * @param {string} text
 */
export function indent(text) {
  try {
    JSON.parse(text);
  } catch {
    return text;
  }
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.min(depth, DEPTH_MAX))}`;
  const tokens = (text.match(JSON_TOKEN) ?? []).map((token) => {
    if (token === "{" || token === "[") {
      depth += 1;
      return token + line();
    }
    if (token === "}" || token === "]") {
      depth -= 1;
      return line() + token;
    }
    if (token === ",") {
      return token + line();
    }
    return token === ":" ? ": " : token;
  });
  return tokens.join("");
}
