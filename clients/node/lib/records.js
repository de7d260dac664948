// Converts records to and from JSON, which has separate fields for bytes that are not text.
"use strict";

const { isUint8Array } = require("node:util").types;

/** @import { Data, NewRecord, StoredRecord } from "../index.d.ts" */

/** @param {Uint8Array} bytes */
const base64 = (bytes) => Buffer.from(bytes).toString("base64");

/** @param {Data | NewRecord} record */
function encode(record) {
  if (typeof record !== "string" && (typeof record !== "object" || Array.isArray(record))) {
    throw new TypeError("produce() takes each record as an argument: text, bytes, null or object");
  }
  const isValue = record === null || typeof record === "string" || isUint8Array(record);
  const { key, value, headers = {}, ...others } = isValue ? { value: record } : record;
  const all = Object.entries(headers);
  return {
    ...others,
    ...(isUint8Array(key) ? { key_base64: base64(key) } : { key }),
    ...(isUint8Array(value) ? { value_base64: base64(value) } : { value }),
    headers: Object.fromEntries(all.filter(([, data]) => !isUint8Array(data))),
    headers_base64: Object.fromEntries(
      all.flatMap(([name, data]) => (isUint8Array(data) ? [[name, base64(data)]] : [])),
    ),
  };
}

/** @param {any} fields @returns {StoredRecord} */
function decode(fields) {
  const { partition, offset, timestamp } = fields;
  const [key, value] = ["key", "value"].map((name) => {
    const encoded = fields[`${name}_base64`];
    return encoded ? Buffer.from(encoded, "base64") : fields[name];
  });
  const binary = Object.entries(fields.headers_base64 ?? {});
  const decoded = binary.map(([name, encoded]) => [name, Buffer.from(encoded, "base64")]);
  const headers = { ...fields.headers, ...Object.fromEntries(decoded) };
  return { partition, offset, timestamp, key, value, headers };
}

module.exports = { decode, encode };
