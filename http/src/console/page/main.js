// Shows the sidebar and the view that the URL names, or the sign-in page.

import { aclsView } from "./acls.js";
import { ApiError, UNAUTHORIZED, get } from "./api.js";
import { auditView } from "./audit.js";
import { balancingView } from "./balancing.js";
import { brokerView } from "./broker.js";
import { clusterView } from "./cluster.js";
import { button, el, fill, refill } from "./dom.js";
import { sentence } from "./format.js";
import { groupsView } from "./groups.js";
import { mirrorsView } from "./mirrors.js";
import { quotasView } from "./quotas.js";
import { reassignmentsView } from "./reassignments.js";
import { current } from "./route.js";
import { schemasView } from "./schemas.js";
import { SIGN_IN, resume, signInView, signOut } from "./sign-in.js";
import { topicsView } from "./topics.js";
import { transactionsView } from "./transactions.js";
import { usersView } from "./users.js";
import { failure, heading, link, note, signIn } from "./widgets.js";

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
  ["audit", auditView],
]);

/**
 * The sidebar's sections, with each view's path and label, and the right that it needs.
 * @type {[string, [string, string, import("./api.js").Right?][]][]}
 */
const SECTIONS = [
  ["", [["", "Cluster"]]],
  ["Data", [
    ["topics", "Topics"],
    ["groups", "Groups"],
    ["transactions", "Transactions"],
    ["schemas", "Schemas"],
  ]],
  ["Operations", [
    ["reassignments", "Reassignments", "cluster"],
    ["balancing", "Balancing", "cluster"],
    ["mirrors", "Mirrors", "cluster"],
  ]],
  ["Security", [
    ["acls", "ACLs", "access"],
    ["users", "Users", "access"],
    ["quotas", "Quotas", "configs"],
    ["audit", "Audit log", "audit"],
  ]],
];

const main = /** @type {HTMLElement} */ (document.querySelector("main"));
const nav = /** @type {HTMLElement} */ (document.querySelector("header nav"));
const account = /** @type {HTMLElement} */ (document.getElementById("session"));
let leaving = new AbortController();
/** The view to which a sign-in leads. */
let wanted = "#/";

/** @param {boolean} isSignIn whether the sign-in page comes next */
function leave(isSignIn) {
  leaving.abort();
  leaving = new AbortController();
  document.querySelector("dialog")?.close();
  document.body.classList.toggle("sign-in", isSignIn);
  wanted = location.hash === SIGN_IN ? wanted : location.hash || "#/";
}

/** @param {string} [reason] */
async function showSignIn(reason = undefined) {
  leave(true);
  fill(main);
  const { signal } = leaving;
  const content = await signInView(wanted, reason).catch((error) => [failure(error)]);
  if (!signal.aborted) {
    fill(main, content);
    /** @type {HTMLElement | null} */ (main.querySelector("input, button"))?.focus();
  }
}

/** @param {import("./api.js").Session} session */
function showSidebar(session) {
  const sections = SECTIONS.map(([title, views]) => {
    const allowed = views.filter(([, , right]) => right === undefined || session.may[right]);
    const links = allowed.map(([path, label]) => link([path], label));
    return [links.length > 0 && title && el("span", {}, title), ...links];
  });
  fill(nav, sections);
  const end = () => signOut().catch((error) => main.prepend(failure(error)));
  const name = session.user ?? (session.signed_in && "HTTP token");
  fill(
    account,
    name && el("bdi", {}, name),
    session.signed_in && button("Sign out", end),
    session.guest && el("span", {}, "Guest · ", signIn()),
    el("span", {}, `Node ${session.node} · ${session.version}`),
    !session.writes && el("span", {}, "Read-only"),
  );
}

/**
 * @param {import("./api.js").Session} session
 * @param {boolean} takesFocus
 */
function show(session, takesFocus) {
  if (location.hash === SIGN_IN) {
    showSignIn();
    return;
  }
  leave(false);
  let content;
  try {
    const { path, query } = current();
    const section = path[0] === "brokers" ? "" : path[0];
    for (const item of nav.querySelectorAll("a")) {
      item.setAttribute("aria-current", String(item.getAttribute("href") === `#/${section}`));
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
  if (session.signed_in) {
    resume();
  }
  showSidebar(session);
  addEventListener("hashchange", () => show(session, true));
  addEventListener(UNAUTHORIZED, () => {
    if (!document.body.classList.contains("sign-in")) {
      showSignIn("Your session has ended.");
    }
  });
  show(session, false);
} catch (error) {
  if (error instanceof ApiError && [401, 403].includes(error.status)) {
    addEventListener("hashchange", () => location.reload());
    showSignIn(error.status === 403 ? sentence(error.message) : undefined);
  } else {
    // Without this, an unavailable identity provider would keep the user from signing out.
    const end = button("Sign out", () => signOut().catch((why) => main.prepend(failure(why))));
    const retry = button("Retry", () => location.reload());
    fill(main, failure(error), el("div", { class: "row" }, retry, end));
  }
}
