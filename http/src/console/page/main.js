// Shows the view that the URL names.

import { aclsView } from "./acls.js";
import { get } from "./api.js";
import { balancingView } from "./balancing.js";
import { brokerView } from "./broker.js";
import { clusterView } from "./cluster.js";
import { el, fill, refill } from "./dom.js";
import { groupsView } from "./groups.js";
import { mirrorsView } from "./mirrors.js";
import { quotasView } from "./quotas.js";
import { reassignmentsView } from "./reassignments.js";
import { current } from "./route.js";
import { schemasView } from "./schemas.js";
import { topicsView } from "./topics.js";
import { transactionsView } from "./transactions.js";
import { usersView } from "./users.js";
import { failure, heading, note, signIn } from "./widgets.js";

/** @type {Map<string, (route: import("./route.js").Route) => import("./dom.js").Child[]>} */
const VIEWS = new Map([
  ["", clusterView],
  ["brokers", brokerView],
  ["topics", topicsView],
  ["groups", groupsView],
  ["transactions", transactionsView],
  ["reassignments", reassignmentsView],
  ["balancing", balancingView],
  ["mirrors", mirrorsView],
  ["schemas", schemasView],
  ["acls", aclsView],
  ["users", usersView],
  ["quotas", quotasView],
]);

const main = /** @type {HTMLElement} */ (document.querySelector("main"));
let leaving = new AbortController();

/**
 * @param {import("./api.js").Session} session
 * @param {boolean} takesFocus
 */
function show(session, takesFocus) {
  leaving.abort();
  leaving = new AbortController();
  document.querySelector("dialog")?.close();
  let content;
  try {
    const { path, query } = current();
    const section = path[0] === "brokers" ? "" : path[0];
    for (const link of document.querySelectorAll("header nav a")) {
      link.setAttribute("aria-current", String(link.getAttribute("href") === `#/${section}`));
    }
    const view = VIEWS.get(path[0] ?? "");
    content = view?.({ path, query, session, signal: leaving.signal });
  } catch (error) {
    content = [heading("Error"), failure(error)];
  }
  content ??= [heading("Not found"), note("No view has this URL.")];
  if (!refill(main, ...content) && takesFocus) {
    main.querySelector("h1")?.focus();
  }
}

try {
  /** @type {import("./api.js").Session} */
  const session = await get("console/session");
  fill(
    /** @type {HTMLElement} */ (document.getElementById("session")),
    `Node ${session.node} · ${session.version}`,
    session.user !== null && [" · ", el("bdi", {}, session.user)],
    !session.writes && " · Read-only",
    session.guest && [" · Guest · ", signIn()],
  );
  addEventListener("hashchange", () => show(session, true));
  show(session, false);
} catch (error) {
  fill(main, failure(error));
}
