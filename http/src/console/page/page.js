// What the broker's operator sees. All text of users is set as text and never as HTML.
"use strict";

const REFRESH_MS = 5000;
/** Rows of a table that are drawn; a filter finds the others. */
const ROWS_MAX = 500;
/** Records that the broker sends at once. */
const PAGE = 50;

const find = (selector, within = document) => within.querySelector(selector);
/** Tables of partitions that are open, by the key of their row. */
const open = new Set();
let state = null;

/** An element with attributes and children; text stays text. */
function make(tag, attributes = {}, ...children) {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  made.append(...children.map((child) => (child instanceof Node ? child : String(child))));
  return made;
}

const number = (n) => (n === null ? "–" : n.toLocaleString("en"));

function size(bytes) {
  if (bytes === null) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let power = 0;
  for (; bytes >= 1024 && power < units.length - 1; power++) bytes /= 1024;
  return `${bytes >= 10 || power === 0 ? Math.round(bytes) : bytes.toFixed(1)} ${units[power]}`;
}

function time(ms) {
  const minutes = Math.floor(ms / 60000);
  if (minutes < 1) return `${Math.floor(ms / 1000)} s`;
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  return hours < 48 ? `${hours} h ${minutes % 60} min` : `${Math.floor(hours / 24)} days`;
}

const facts = (pairs) =>
  pairs.map(([name, value]) => make("div", {}, make("dt", {}, name), make("dd", {}, value)));

const cells = (values) => make("tr", {}, ...values.map((value) => make("td", {}, value)));

function table(headings, rows) {
  const head = make("tr", {}, ...headings.map((heading) => make("th", {}, heading)));
  return make("table", {}, make("thead", {}, head), make("tbody", {}, ...rows));
}

/** Draws a table's rows: each has a key, cells, and parts that open below it. */
function draw(selector, rows, none, scope) {
  const shown = rows.slice(0, ROWS_MAX).flatMap(({ key, name, values, parts }) => {
    const isOpen = open.has(key);
    const button = make("button", { type: "button", "aria-expanded": isOpen, "data-key": key }, name);
    button.addEventListener("click", () => {
      if (!open.delete(key)) open.add(key);
      drawAll();
    });
    const whole = cells([button, ...values]);
    whole.className = "whole";
    if (!isOpen) return [whole];
    return [whole, make("tr", { class: "parts" }, make("td", { colspan: values.length + 1 }, parts()))];
  });
  const focused = document.activeElement?.dataset?.key;
  const within = find(selector);
  find("tbody", within).replaceChildren(...shown);
  if (focused !== undefined) {
    [...within.querySelectorAll("[data-key]")].find((b) => b.dataset.key === focused)?.focus();
  }
  const more = rows.length - ROWS_MAX;
  const note = more > 0 ? `${number(more)} more: use the filter.` : rows.length === 0 ? none : "";
  within.nextElementSibling.textContent = isClustered() ? `${note} ${scope}` : note;
}

const sum = (values) => values.reduce((all, value) => all + value, 0);

const isClustered = () => state.broker.peers.length > 0;

/** The leader, replicas and ISR of a partition, marked where something is missing. */
function replication({ leader, replicas, isr }) {
  const marked = (isBad, text) => make("span", isBad ? { class: "behind" } : {}, text);
  return [
    marked(leader === null, leader ?? "none"),
    replicas.join(", "),
    marked(isr.length < replicas.length, isr.join(", ") || "none"),
  ];
}

function drawTopics(wanted) {
  const internal = find("#internal").checked;
  const topics = Object.entries(state.topics)
    .filter(([name]) => wanted(name) && (internal || !name.startsWith("__")))
    .sort(([a], [b]) => (a < b ? -1 : 1));
  const rows = topics.map(([name, partitions]) => ({
    key: `topic ${name}`,
    name,
    values: [
      number(partitions.length),
      number(sum(partitions.map((p) => p.end - p.start))),
      size(sum(partitions.map((p) => p.bytes))),
    ],
    parts: () => {
      const headings = ["Partition", "First offset", "Next offset", "Size"];
      if (isClustered()) headings.push("Leader", "Replicas", "ISR");
      const row = (p) => {
        const values = [p.partition, number(p.start), number(p.end), size(p.bytes)];
        if (isClustered()) values.push(...replication(p));
        return cells(state.broker.messages ? [...values, looker(name, p)] : values);
      };
      partitions.sort((a, b) => a.partition - b.partition);
      return table(state.broker.messages ? [...headings, ""] : headings, partitions.map(row));
    },
  }));
  const scope = "Records, offsets and sizes are those of this node's replicas.";
  draw("#topics", rows, "There are none.", scope);
}

function drawGroups(wanted) {
  const groups = Object.entries(state.groups)
    .filter(([name, group]) => wanted(name) || group.offsets.some((row) => wanted(row.topic)))
    .sort(([a], [b]) => (a < b ? -1 : 1));
  const rows = groups.map(([name, group]) => {
    const lag = sum(group.offsets.map((row) => Math.max(row.lag ?? 0, 0)));
    return {
      key: `group ${name}`,
      name,
      values: [
        group.state,
        number(group.members),
        make("span", lag > 0 ? { class: "behind" } : {}, number(lag)),
      ],
      parts: () => {
        const row = (o) => cells([o.topic, o.partition, number(o.committed), number(o.lag)]);
        return table(["Topic", "Partition", "Committed offset", "Lag"], group.offsets.map(row));
      },
    };
  });
  const scope = "Each node shows the groups that it coordinates.";
  draw("#groups", rows, isClustered() ? "There are none on this node." : "There are none.", scope);
}

function drawAll() {
  if (state === null) return;
  const { broker } = state;
  const disk = broker.disk_bytes === null ? "" : ` of ${size(broker.disk_bytes)}`;
  const peers = broker.peers.map(({ id, up }) => (up ? id : `${id} (down)`)).join(", ");
  find("#broker").replaceChildren(
    ...facts([
      ["Cluster", broker.cluster],
      ["Broker", broker.node],
      ...(isClustered() ? [["Controller", broker.controller ?? "none"], ["Peers", peers]] : []),
      ["Version", broker.version],
      ["Running for", time(broker.up_ms)],
      ["Connections", number(broker.connections)],
      ["Free disk", size(broker.disk_free) + disk],
    ]),
  );
  const filter = find("#filter").value.toLowerCase();
  const wanted = (name) => name.toLowerCase().includes(filter);
  drawTopics(wanted);
  drawGroups(wanted);
}

function complain(text) {
  find("#problem").textContent = text;
  find("#problem").hidden = text === "";
}

function problems({ broker, topics }) {
  const offline = Object.values(topics).flat().filter((p) => p.leader === null).length;
  return [
    !broker.ready && `This node is not ready: ${broker.status}.`,
    broker.read_only && "The disk is nearly full: produce requests are rejected.",
    offline > 0 && `Partitions without a leader: ${number(offline)}.`,
  ].filter(Boolean);
}

async function ask(path) {
  const answer = await fetch(path);
  if (!answer.ok) throw new Error((await answer.text()).trim() || answer.statusText);
  return answer.json();
}

async function refresh() {
  if (!document.hidden) {
    try {
      state = await ask("state");
      complain(problems(state).join(" "));
      drawAll();
    } catch (error) {
      complain(`The broker does not respond: ${error.message}`);
    }
  }
  setTimeout(refresh, REFRESH_MS);
}

// Records to look through.

/** What is shown now: a partition, and the offset behind the last record. */
let looked = null;

function looker(topic, partition) {
  const button = make("button", { type: "button", "data-key": `look ${topic} ${partition.partition}` }, "Messages");
  button.disabled = partition.end !== null && partition.end === partition.start;
  button.addEventListener("click", () => {
    looked = { topic, partition: partition.partition, next: 0 };
    find("#place").textContent = `${topic}, partition ${partition.partition}`;
    find("#messages").showModal();
    look(Math.max(partition.start ?? 0, (partition.end ?? 0) - PAGE));
  });
  return button;
}

/** Bytes that are no text come as hexadecimal digits. */
function bytes(tag, value) {
  if (value === null) return make(tag, { class: "nothing" }, "null");
  return typeof value === "string" ? make(tag, {}, value) : make(tag, { class: "hex" }, `0x${value.hex}`);
}

function record({ offset, timestamp, key, value, headers = [] }) {
  const when = timestamp < 0 ? "–" : new Date(timestamp).toISOString();
  const about = facts([["Offset", offset], ["Time", when]]);
  const pair = (name, part) => make("div", {}, make("dt", {}, name), bytes("dd", part));
  about.push(pair("Key", key));
  for (const [name, part] of headers) {
    about.push(pair(typeof name === "string" ? name : `0x${name.hex}`, part));
  }
  return make("li", {}, make("dl", {}, ...about), bytes("pre", value));
}

async function look(from) {
  const dialog = find("#messages");
  const { topic, partition } = looked;
  find("#from").value = from;
  const query = new URLSearchParams({ topic, partition, from });
  let [records, said] = [[], ""];
  try {
    records = await ask(`messages?${query}`);
    said = records.length === 0 ? "No records from this offset on." : "";
  } catch (error) {
    said = error.message;
  }
  looked.next = records.length === 0 ? from : records[records.length - 1].offset + 1;
  find("#older").disabled = from === 0;
  find("#newer").disabled = records.length < PAGE;
  find("[role=status]", dialog).textContent = said;
  find("ol", dialog).replaceChildren(...records.map(record));
  dialog.scrollTop = 0;
}

find("#filter").addEventListener("input", drawAll);
find("#internal").addEventListener("change", drawAll);
find("#older").addEventListener("click", () => {
  const { topic, partition } = looked;
  const { start } = state.topics[topic]?.find((p) => p.partition === partition) ?? { start: 0 };
  look(Math.max(start, Number(find("#from").value) - PAGE));
});
find("#newer").addEventListener("click", () => look(looked.next));
find("#close").addEventListener("click", () => find("#messages").close());
find("#messages form").addEventListener("submit", (event) => {
  event.preventDefault();
  look(Number(find("#from").value));
});
refresh();
