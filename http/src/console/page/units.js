// The values of configs in units that people read and write.

import { bytes } from "./format.js";

/** @type {[string, bigint][]} */
const DURATIONS = [["d", 86_400_000n], ["h", 3_600_000n], ["min", 60_000n]];
/** The unit at the end of a config's name, and those that may be typed. */
const NAMED_MS = new Map([
  ["ms", 1n], ["seconds", 1000n], ["minutes", 60_000n], ["hours", 3_600_000n],
]);
const TYPED_MS = new Map([
  ...DURATIONS, ["ms", 1n], ["s", 1000n], ["m", 60_000n], ["w", 604_800_000n],
]);
const TYPED_BYTES = new Map([
  ["kib", 2n ** 10n], ["mib", 2n ** 20n], ["gib", 2n ** 30n], ["tib", 2n ** 40n],
]);
const RATE = /(bytes\.per\.second|throttled\.rate)$/;
const SIZE = /\.bytes(\.between\.snapshots)?$|\.(buffer|receive)\.size$/;
const LONG_MAX = 2n ** 63n - 1n;

/**
 * Exact, as in "1 h 30 min" or "3.6 s".
 * @param {import("./api.js").Long | number | bigint} ms
 */
export function duration(ms) {
  let rest = BigInt(ms);
  const parts = [];
  for (const [unit, length] of DURATIONS) {
    if (rest >= length) {
      parts.push(`${(rest / length).toLocaleString("en-US")}\u00a0${unit}`);
      rest %= length;
    }
  }
  if (rest > 0n || parts.length === 0) {
    parts.push(rest < 1000n ? `${rest}\u00a0ms` : `${Number(rest) / 1000}\u00a0s`);
  }
  return parts.join(" ");
}

/**
 * What a value means, if that is not obvious from its digits.
 * @param {string} name
 * @param {string | null} value
 */
export function meaning(name, value) {
  if (value === null || !/^[-+]?\d{1,19}$/.test(value.trim())) {
    return null;
  }
  const [number, unit] = [BigInt(value), NAMED_MS.get(name.split(".").at(-1) ?? "")];
  if (number === LONG_MAX || (number === -1n && /^(log\.)?(local\.)?retention\./.test(name))) {
    return "no limit";
  }
  if (number === -2n && name.includes("local.retention.")) {
    return `as ${name.replace("local.", "")}`;
  }
  if (number < 0n) {
    return null;
  }
  if (unit !== undefined) {
    return duration(number * unit);
  }
  if (RATE.test(name)) {
    return `${bytes(value)}/s`;
  }
  return SIZE.test(name) ? bytes(value) : null;
}

/**
 * The amounts that `toNumber` reads for a config, if any.
 * @param {string} name
 */
export function examples(name) {
  return name.endsWith(".ms") ? "90s, 1.5h or 7d" : SIZE.test(name) && "512MiB or 2GiB";
}

/**
 * The broker's number for an amount such as "7d", "1h 30m" or "2GiB". Other text stays as it is.
 * @param {string} name
 * @param {string} text
 */
export function toNumber(name, text) {
  const units = name.endsWith(".ms") ? TYPED_MS : SIZE.test(name) && TYPED_BYTES;
  const parts = [...text.toLowerCase().matchAll(/\s*(\d+)(?:\.(\d+))?\s*([a-z]+)\s*/gy)];
  if (!units || parts.length === 0 || parts.map(([all]) => all).join("").length !== text.length) {
    return text;
  }
  let sum = 0n;
  for (const [, whole = "", fraction = "", unit = ""] of parts) {
    const [length, divisor] = [units.get(unit), 10n ** BigInt(fraction.length)];
    if (length === undefined || (BigInt(whole + fraction) * length) % divisor !== 0n) {
      return text;
    }
    sum += (BigInt(whole + fraction) * length) / divisor;
  }
  return String(sum);
}
