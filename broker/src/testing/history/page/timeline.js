// Draws the request log that the page embeds. All text goes through textContent or the canvas.

/**
 * @typedef {{topic: string, partition: number, offset?: number, end_offset?: number,
 *   records?: number, acknowledged?: number}} Partition
 * @typedef {{line: number, ms: number, completed_ms?: number, node: number, client: string,
 *   api: string, group?: string, topics?: string[], partitions?: Partition[], errors?: string[],
 *   injected_errors?: string[], fault?: number, effect?: {when: string, do: unknown},
 *   lost?: boolean, pending?: boolean, commit?: boolean, event?: string, details?: unknown}} Line
 * @typedef {{line: Line, kind: string, lane: number, end: number, words?: string}} Item
 */

const LANES_MAX = 200;
const ROWS = 200;
const [LANE_HEIGHT, AXIS_HEIGHT, RIGHT_MARGIN] = [22, 22, 14];
/** In the order of drawing, so that problems are on top. */
const KINDS = ["idle", "other", "read", "write", "commit", "error", "fault", "event"];
const PROBLEMS = ["error", "fault", "event"];
const FETCHES = ["Fetch", "ShareFetch"];
const POLLS = [
  ...FETCHES, "Heartbeat", "ConsumerGroupHeartbeat", "ShareGroupHeartbeat", "StreamsGroupHeartbeat",
];
const COMMITS = ["OffsetCommit", "TxnOffsetCommit", "EndTxn", "ShareAcknowledge"];
/** Clients get these in the ordinary course of connecting and joining. */
const ROUTINE_ERRORS = ["MEMBER_ID_REQUIRED", "UNSUPPORTED_VERSION"];

/** @param {string} id */
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
const canvas = /** @type {HTMLCanvasElement} */ (byId("chart"));
const filter = /** @type {HTMLInputElement} */ (byId("filter"));
const showIdle = /** @type {HTMLInputElement} */ (byId("idle"));

/** @type {{report: {text: string}, lines: Line[]}} */
const { report, lines } = JSON.parse(byId("data").textContent ?? "");

/** @param {Line} line */
function kindOf(line) {
  const isWrite = line.api === "Produce";
  const isCommit = COMMITS.includes(line.api);
  if (line.event) {
    return "event";
  } else if (line.fault) {
    return "fault";
  } else if (line.errors?.some((error) => !ROUTINE_ERRORS.includes(error))) {
    return "error";
  } else if (isWrite || isCommit) {
    return line.lost ? "error" : isWrite ? "write" : "commit";
  } else if (line.partitions?.some((partition) => partition.end_offset !== undefined)) {
    return "read";
  } else if (line.partitions?.some((partition) => partition.acknowledged)) {
    return "commit";
  }
  return POLLS.includes(line.api) ? "idle" : "other";
}

/** @param {Line} line */
const laneName = (line) => `${line.client || "(no client ID)"} \u2192 node ${line.node}`;
const clientLanes = [...new Set(lines.filter((line) => !line.event).map(laneName))].sort();
const lanes = ["actions and restarts", ...clientLanes.slice(0, LANES_MAX)];
const laneIndex = new Map(lanes.map((name, index) => [name, index]));
if (clientLanes.length > LANES_MAX) {
  lanes.push(`${clientLanes.length - LANES_MAX} more`);
}
const firstMs = lines[0]?.ms ?? 0;
const lastMs = lines.reduce((ms, line) => Math.max(ms, line.completed_ms ?? line.ms), firstMs + 1);
/** @type {Item[]} */
const items = lines.map((line) => ({
  line,
  kind: kindOf(line),
  lane: line.event ? 0 : (laneIndex.get(laneName(line)) ?? lanes.length - 1),
  end: line.completed_ms ?? lastMs,
}));

const view = {
  from: firstMs,
  to: lastMs,
  /** The items that pass the filter. */
  matching: items,
  /** Those of them that the table can list, and the index of its first row. */
  listed: items,
  firstRow: 0,
  /** @type {Item | undefined} */
  selected: undefined,
  /** @type {[number, number] | undefined} The two ends of a drag, in pixels. */
  drag: undefined,
};

/** @param {unknown} value @returns {string} */
function words(value) {
  if (value === null || typeof value !== "object") {
    return String(value);
  }
  const fields = Object.entries(value).filter(([, field]) => field !== null);
  return fields.map(([name, field]) => (name === "do" ? "" : `${name} `) + words(field)).join(" ");
}

/** @param {Line} line */
function request(line) {
  const all = line.partitions ?? [];
  const withRecords = all.filter((partition) => partition.end_offset !== undefined);
  const isFetch = FETCHES.includes(line.api);
  const partitions = (isFetch && withRecords.length ? withRecords : all).map((p) => {
    const last = (p.end_offset ?? 0) - 1;
    const range = p.offset === undefined ? "" : ` @${p.offset}${last > p.offset ? `-${last}` : ""}`;
    return `${p.topic}-${p.partition}${range}`;
  });
  const names = partitions.length ? partitions : (line.topics ?? []);
  const more = names.length > 3 ? `and ${names.length - 3} more` : "";
  const ending = line.commit === undefined ? "" : line.commit ? "commit" : "abort";
  const group = line.group ? `(group ${line.group})` : "";
  return [line.event ?? line.api, ending, names.slice(0, 3).join(", "), more, group].join(" ");
}

/** @param {Line} line */
function result(line) {
  const effect = line.effect ? `: ${words(line.effect.do)} (${line.effect.when})` : "";
  const parts = [
    line.event && words(line.details),
    line.fault && `fault ${line.fault}${effect}`,
    ...(line.errors ?? []),
    line.lost && "no response",
    line.pending && "in progress",
  ];
  return parts.filter(Boolean).join("; ");
}

const labelWidth = () => Math.min(240, canvas.clientWidth / 3);
const plotWidth = () => canvas.clientWidth - labelWidth() - RIGHT_MARGIN;
/** @param {number} x */
const msAt = (x) => view.from + ((x - labelWidth()) / plotWidth()) * (view.to - view.from);
/** @param {Item} item */
const isInView = (item) => item.end >= view.from && item.line.ms <= view.to;
/** @param {Item} item */
const isFolded = (item) => item.kind === "idle" && !showIdle.checked;

function draw() {
  const [width, height] = [canvas.clientWidth, AXIS_HEIGHT + lanes.length * LANE_HEIGHT];
  canvas.style.height = `${height}px`;
  [canvas.width, canvas.height] = [width * devicePixelRatio, height * devicePixelRatio];
  const pen = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
  const style = getComputedStyle(canvas);
  /** @param {string} name */
  const use = (name) => (pen.fillStyle = pen.strokeStyle = style.getPropertyValue(`--${name}`));
  const [left, scale] = [labelWidth(), plotWidth() / (view.to - view.from)];
  /** @param {number} ms */
  const xOf = (ms) => Math.round(left + (Math.max(ms, view.from) - view.from) * scale);
  /** @param {number} lane */
  const top = (lane) => AXIS_HEIGHT + lane * LANE_HEIGHT;
  pen.scale(devicePixelRatio, devicePixelRatio);
  pen.font = "12px system-ui, sans-serif";
  pen.textBaseline = "middle";

  lanes.forEach((name, lane) => {
    use(lane % 2 ? "page" : "panel");
    pen.fillRect(0, top(lane), width, LANE_HEIGHT);
    use("text");
    const room = Math.floor(left / 7);
    const half = Math.floor(room / 2);
    const label = name.length > room ? `${name.slice(0, half)}\u2026${name.slice(-half)}` : name;
    pen.fillText(label, 6, top(lane) + LANE_HEIGHT / 2, left - 12);
  });
  const power = 10 ** Math.max(0, Math.floor(Math.log10(90 / scale)));
  const step = ([1, 2, 5].find((factor) => factor * power * scale >= 90) ?? 10) * power;
  for (let ms = Math.ceil(view.from / step) * step; ms <= view.to; ms += step) {
    use("rule");
    pen.fillRect(xOf(ms), 4, 1, height);
    use("muted");
    pen.fillText(`${ms / 1000} s`, xOf(ms) + 4, AXIS_HEIGHT / 2);
  }

  const visible = view.matching.filter(isInView);
  for (const kind of KINDS) {
    use(kind);
    // Many requests share a pixel, and each is drawn once.
    const drawn = new Set();
    for (const item of visible.filter((item) => item.kind === kind)) {
      const [x, end, y] = [xOf(item.line.ms), xOf(item.end), top(item.lane)];
      const key = (item.lane * 2 ** 14 + x) * 2 ** 14 + Math.min(end, width);
      if (drawn.has(key)) {
        continue;
      }
      drawn.add(key);
      pen.fillRect(x, y + LANE_HEIGHT / 2 - 1, Math.max(end - x, 1), 2);
      if (kind === "event") {
        pen.fillRect(x, AXIS_HEIGHT, 1, height);
      }
      // Records arrive at the end of a Fetch, which may have waited for long.
      const [mark, inset] = [kind === "read" ? end : x, PROBLEMS.includes(kind) ? 1 : 5];
      if (!isFolded(item)) {
        pen.fillRect(mark - 1, y + inset, inset === 1 ? 5 : 3, LANE_HEIGHT - 2 * inset);
      }
    }
  }
  use("text");
  if (view.selected && isInView(view.selected)) {
    const [x, end] = [xOf(view.selected.line.ms), xOf(view.selected.end)];
    pen.strokeRect(x - 4.5, top(view.selected.lane) + 0.5, end - x + 11, LANE_HEIGHT - 1);
  }
  if (view.drag) {
    pen.globalAlpha = 0.15;
    pen.fillRect(view.drag[0], 0, view.drag[1] - view.drag[0], height);
  }
}

/** @param {string} text @param {number} number The line that it selects. */
function link(text, number) {
  const button = document.createElement("button");
  [button.className, button.textContent] = ["link", text];
  button.addEventListener("click", (event) => {
    event.stopPropagation();
    select(items[number - (lines[0]?.line ?? 1)]);
  });
  return button;
}

function list() {
  const rows = view.listed.slice(view.firstRow, view.firstRow + ROWS).map((item) => {
    const { line } = item;
    const row = document.createElement("tr");
    const seconds = (line.ms / 1000).toFixed(3);
    const cells = [seconds, line.client, String(line.node || ""), request(line), result(line)];
    for (const cell of [link(String(line.line), line.line), ...cells]) {
      row.insertCell().append(cell);
    }
    row.className = item.kind;
    row.ariaCurrent = item === view.selected ? "true" : null;
    row.addEventListener("click", () => select(item));
    return row;
  });
  const hadFocus = byId("rows").contains(document.activeElement);
  byId("rows").replaceChildren(...rows);
  const current = rows.find((row) => row.ariaCurrent);
  const offset = (current?.offsetTop ?? 0) - byId("list").scrollTop;
  if (!current || offset < 30 || offset > byId("list").clientHeight - 30) {
    byId("list").scrollTop += offset - byId("list").clientHeight / 2;
  }
  if (hadFocus) {
    current?.querySelector("button")?.focus({ preventScroll: true });
  }
  byId("earlier").toggleAttribute("disabled", view.firstRow === 0);
  byId("later").toggleAttribute("disabled", view.firstRow + ROWS >= view.listed.length);
}

function update() {
  const visible = view.matching.filter(isInView);
  view.listed = visible.filter((item) => !isFolded(item) || item === view.selected);
  const selectedRow = view.selected ? view.listed.indexOf(view.selected) : 0;
  view.firstRow = Math.max(0, selectedRow - (selectedRow % ROWS));
  const [folded, dropped] = [visible.length - view.listed.length, (lines[0]?.line ?? 1) - 1];
  byId("summary").textContent = [
    `${view.listed.length} of ${items.length} lines.`,
    folded ? `${folded} idle fetches and heartbeats are folded.` : "",
    dropped ? `The first ${dropped} lines of the log are left out.` : "",
  ].join(" ");
  draw();
  list();
}

/** @param {number} from @param {number} to */
function zoom(from, to) {
  const span = Math.min(Math.max(to - from, 5), lastMs - firstMs);
  view.from = Math.min(Math.max(from, firstMs), lastMs - span);
  view.to = view.from + span;
  update();
}

/** @param {number} factor */
function zoomBy(factor) {
  const isShown = view.selected && isInView(view.selected);
  const middle = (isShown ? view.selected?.line.ms : undefined) ?? (view.from + view.to) / 2;
  const half = ((view.to - view.from) * factor) / 2;
  zoom(middle - half, middle + half);
}

/** @param {Item | undefined} item */
function select(item) {
  view.selected = item;
  const gone = "The log no longer has this line.";
  byId("details").textContent = item ? JSON.stringify(item.line, null, 2) : gone;
  if (item && !view.matching.includes(item)) {
    [filter.value, view.matching] = ["", items];
  }
  const span = view.to - view.from;
  const from = item && !isInView(item) ? item.line.ms - span / 2 : view.from;
  zoom(from, from + span);
}

/** @param {number} x @param {number} y */
function selectAt(x, y) {
  const lane = Math.floor((y - AXIS_HEIGHT) / LANE_HEIGHT);
  const [ms, reach] = [msAt(x), msAt(8) - msAt(0)];
  /** A problem wins over its neighbours, as it does in the picture. @param {Item} item */
  const distance = (item) =>
    Math.max(item.line.ms - ms, ms - item.end, 0) + (PROBLEMS.includes(item.kind) ? 0 : reach / 2);
  const near = view.listed.filter((item) => item.lane === lane && distance(item) <= reach);
  if (near.length) {
    select(near.reduce((best, item) => (distance(item) < distance(best) ? item : best)));
  }
}

/** @param {1 | -1} direction */
function selectProblem(direction) {
  const at = view.selected?.line.line ?? (direction > 0 ? 0 : Infinity);
  const beyond = view.matching.filter(
    (item) => PROBLEMS.includes(item.kind) && (item.line.line - at) * direction > 0,
  );
  if (beyond.length) {
    select(beyond.at(direction > 0 ? 0 : -1));
  }
}

/** @param {number} pages */
function turn(pages) {
  view.firstRow += pages * ROWS;
  list();
}

for (const text of report.text.trimEnd().split("\n")) {
  const element = document.createElement(text.startsWith(" ") ? "p" : "h2");
  // The indented lines belong to the heading above them.
  const owner = text.startsWith(" ") ? byId("report").lastElementChild : undefined;
  const isBug = owner ? owner.classList.contains("bug") : text.startsWith("Likely bug");
  element.classList.toggle("bug", isBug);
  const parts = text.split(/\[line (\d+)\]/);
  element.append(...parts.map((part, at) => (at % 2 ? link(`[line ${part}]`, +part) : part)));
  byId("report").append(element);
}
for (const [id, action] of Object.entries({
  "zoom-in": () => zoomBy(1 / 3),
  "zoom-out": () => zoomBy(3),
  "zoom-all": () => zoom(firstMs, lastMs),
  previous: () => selectProblem(-1),
  next: () => selectProblem(1),
  earlier: () => turn(-1),
  later: () => turn(1),
})) {
  byId(id).addEventListener("click", action);
}
filter.addEventListener("input", () => {
  const wanted = filter.value.toLowerCase().split(/\s+/).filter(Boolean);
  view.matching = items.filter((item) => {
    const { line } = item;
    const names = [...(line.topics ?? []), ...(line.injected_errors ?? [])].join(" ");
    item.words ??= `${line.client} ${request(line)} ${result(line)} ${names}`.toLowerCase();
    return wanted.every((word) => item.words?.includes(word));
  });
  update();
});
showIdle.addEventListener("change", update);
canvas.addEventListener("pointerdown", (event) => {
  view.drag = [event.offsetX, event.offsetX];
  canvas.setPointerCapture(event.pointerId);
});
canvas.addEventListener("pointermove", (event) => {
  if (view.drag) {
    view.drag[1] = event.offsetX;
    draw();
  }
});
canvas.addEventListener("pointercancel", () => (view.drag = undefined));
canvas.addEventListener("pointerup", (event) => {
  const [start, end] = [view.drag?.[0] ?? event.offsetX, event.offsetX];
  view.drag = undefined;
  if (Math.abs(end - start) > 5) {
    zoom(msAt(Math.min(start, end)), msAt(Math.max(start, end)));
  } else {
    selectAt(end, event.offsetY);
    draw();
  }
});
addEventListener("resize", draw);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", draw);
update();

export {};
