// Saves records as files.

import { get } from "./api.js";
import { button, el, fill } from "./dom.js";
import { count, plural, sentence } from "./format.js";
import { quiet } from "./widgets.js";

/** @import { Field, KafkaRecord } from "./record.js" */

/** Gives the browser time to read a file that it is saving. */
const REVOKE_MS = 60_000;

/**
 * @param {string} name
 * @param {BlobPart[]} parts
 */
function save(name, parts) {
  const url = URL.createObjectURL(new Blob(parts, { type: "application/octet-stream" }));
  el("a", { href: url, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(url), REVOKE_MS);
}

/**
 * The whole records that still exist, each as a line that `sordini produce --json` reads.
 * @param {string} topic
 * @param {KafkaRecord[]} records
 * @param {HTMLElement} status
 */
async function fetchLines(topic, records, status) {
  const places = records.map(({ partition, offset }) => `${partition}:${offset}`);
  /** @type {Record<string, string | null>} */
  const lines = {};
  for (let rest = places; rest.length > 0; rest = rest.filter((place) => !(place in lines))) {
    fill(status, `${count(places.length - rest.length)} of ${count(places.length)} read…`);
    /** @type {{lines: typeof lines}} */
    const some = await get("console/download", { topic, records: rest.join(",") });
    Object.assign(lines, some.lines);
  }
  const found = places.flatMap((place) => lines[place] ?? []);
  const gone = places.length - found.length;
  fill(status, gone > 0 && `Left out, because deleted meanwhile: ${plural(gone, "record")}.`);
  return found;
}

/**
 * Decoded JSON is inserted as text, which keeps its numbers exact.
 * @param {Field | null} part
 */
function shownJson(part) {
  if (part?.truncated) {
    return JSON.stringify({ beginning: part.text, size: part.size });
  }
  if (part?.format === "hex") {
    return JSON.stringify({ hex: part.text.replaceAll(" ", "") });
  }
  return part?.format === "decoded" ? part.text : JSON.stringify(part?.text ?? null);
}

/** @param {KafkaRecord} record */
function shownLine({ partition, offset, timestamp, key, value, headers }) {
  const pairs = headers.map((pair) => `[${pair.map(shownJson).join(",")}]`).join(",");
  return (
    `{"partition":${partition},"offset":${offset},"timestamp":${timestamp},` +
    `"key":${shownJson(key)},"value":${shownJson(value)},"headers":[${pairs}]}\n`
  );
}

/**
 * The bytes of the value in an exact line.
 * @param {string} line
 */
function valueOf(line) {
  /** @type {{value: string | {hex: string}}} */
  const { value } = JSON.parse(line);
  if (typeof value === "string") {
    return value;
  }
  return Uint8Array.from(value.hex.match(/../g) ?? [], (pair) => parseInt(pair, 16));
}

/**
 * The buttons that save the records on the screen.
 * @param {string} topic
 * @param {KafkaRecord[]} records may change later
 * @param {KafkaRecord} [single] the record that is shown on its own
 */
export function downloads(topic, records, single = undefined) {
  const name = single ? `${topic}-${single.partition}-${single.offset}` : topic;
  const status = quiet();
  status.setAttribute("role", "status");
  /** @type {(label: string, title: string, use: (lines: string[]) => void) => HTMLElement} */
  const exact = (label, title, use) => {
    const start = () =>
      fetchLines(topic, records, status).then(
        (lines) => lines.length > 0 && use(lines),
        (error) => fill(status, sentence(error.message)),
      );
    return button(label, start, { title });
  };
  const asShown = () => save(`${name}-decoded.jsonl`, records.map(shownLine));
  return el(
    "div",
    { class: "row downloads" },
    status,
    exact("Download", "Whole records, for sordini produce --json", (lines) =>
      save(`${name}.jsonl`, lines.map((line) => `${line}\n`)),
    ),
    button("Download as shown", asShown, { title: "Decoded, and cut as on this page" }),
    single?.value &&
      exact("Download value", "Its bytes", (lines) => save(`${name}.bin`, lines.map(valueOf))),
  );
}
