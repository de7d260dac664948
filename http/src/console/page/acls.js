// The cluster's ACLs.

import { get, post } from "./api.js";
import { changeDialog, summary, warning } from "./dialog.js";
import { button, el, fill } from "./dom.js";
import { plural } from "./format.js";
import {
  actionColumn, badge, field, filterForm, heading, input, live, note, pager, quiet, select, table,
} from "./widgets.js";

/**
 * @typedef {object} Acl
 * @property {string} principal
 * @property {string} host
 * @property {boolean} allows
 * @property {string | null} operation
 * @property {string | null} kind
 * @property {string} name
 * @property {boolean} prefixed
 */
/** @typedef {Omit<Acl, "operation"> & {operations: (string | null)[]}} Change */
/** @typedef {{kind: string, operations: string[]}} Kind */
/**
 * @typedef {object} Listing
 * @property {boolean} enforced
 * @property {boolean} may_edit
 * @property {Acl[]} acls
 * @property {Kind[]} kinds
 * @property {import("./api.js").Paging} paging
 */

/** The only name of the resource type `cluster`. */
const CLUSTER = "kafka-cluster";

/** @type {import("./widgets.js").Column<Acl>[]} */
const COLUMNS = [
  ["Principal", (acl) => acl.principal, "", "principal"],
  ["Permission", (acl) => (acl.allows ? badge("allow", "good") : badge("deny", "bad")), "badges"],
  ["Operation", (acl) => acl.operation, "word", "operation"],
  ["Type", (acl) => acl.kind, "word", "kind"],
  ["Resource", (acl) => [acl.name, acl.prefixed && quiet(" (prefix)")], "", "name"],
  ["Host", (acl) => acl.host, "word", "host"],
];

/** @param {import("./route.js").Route} route */
export function aclsView(route) {
  const actions = el("span");
  const region = aclList(route, actions);
  return [heading("ACLs", actions), filterForm(route, "Principal or resource"), region];
}

/**
 * The entries that cover a topic.
 * @param {import("./route.js").Route} route
 * @param {string} topic
 */
export function topicAcls(route, topic) {
  const actions = el("nav", { class: "row" });
  const rules = "These match by name, prefix or *. A deny overrides every allow, except for " +
    "super users, who need no ACL.";
  return [aclList(route, actions, topic), actions, note(rules)];
}

/**
 * @param {import("./route.js").Route} route
 * @param {HTMLElement} actions gets the button that adds ACLs
 * @param {string} [topic]
 */
function aclList(route, actions, topic = undefined) {
  const { filter, page, sort } = route.query;
  /** @type {Kind[]} */
  let kinds = [];
  const path = topic === undefined ? "console/acls" : "console/topic-acls";
  /** @type {() => Promise<Listing>} */
  const load = () => get(path, { name: topic, filter, page, sort }, route.signal);
  /** @param {Acl} acl */
  const remove = (acl) => button("Delete", () => deleteAcl(acl), { class: "danger" });
  return live(route, load, (all) => {
    kinds = all.kinds;
    if (all.may_edit !== actions.hasChildNodes()) {
      fill(actions, all.may_edit && button("Add ACLs", () => addAcls(kinds, topic)));
    }
    const columns = [...COLUMNS, ...actionColumn(all.may_edit, remove)];
    const empty = filter || topic ? "No ACL matches." : "There are no ACLs.";
    return [
      all.enforced
        ? table("ACLs", all.acls, columns, empty, route)
        : note("ACLs are not enforced, because authorizer.class.name is not set."),
      pager(route, all.paging),
    ];
  });
}

/** @param {Change} change */
function describe(change) {
  return summary([
    ["Principal", change.principal],
    ["Permission", change.allows ? "allow" : "deny"],
    ["Operations", change.operations.join(", ")],
    ["Type", change.kind],
    ["Resource", [change.name, change.prefixed && quiet(" (prefix)")]],
    ["Host", change.host],
  ]);
}

/**
 * @param {Kind[]} kinds
 * @param {string} [topic] the resource to begin with
 */
function addAcls(kinds, topic) {
  const kind = select("kind", kinds.map((one) => [one.kind, one.kind]), "topic");
  const name = input("name", topic, { required: true, placeholder: "a name, or * for all" });
  const pattern = select("pattern", [["literal", "This name"], ["prefixed", "This prefix"]]);
  const [resource, matching] = [field("Resource", name), field("Match", pattern)];
  const boxes = el("fieldset", { class: "row" });
  const offered = () => kinds.find((one) => one.kind === kind.value)?.operations ?? [];
  const update = () => {
    /** @param {string} word */
    const box = (word) =>
      el("label", { class: "check" }, input(`may ${word}`, "yes", { type: "checkbox" }), word);
    fill(boxes, el("legend", {}, "Operations"), offered().map(box));
    const isCluster = kind.value === "cluster";
    [resource.hidden, matching.hidden] = [isCluster, isCluster];
    [name.disabled, pattern.disabled] = [isCluster, isCluster];
  };
  kind.addEventListener("change", update);
  update();
  const fields = [
    field("User", input("user", "", { required: true, placeholder: "a name, Group:NAME, or *" })),
    field("Permission", select("permission", [["allow", "Allow"], ["deny", "Deny"]])),
    field("Type", kind),
    resource,
    matching,
    boxes,
    field("Host", input("host", "*", { required: true })),
  ];
  changeDialog("Add ACLs", fields, async (value) => {
    const change = {
      principal: /^(User|Group):/.test(value("user")) ? value("user") : `User:${value("user")}`,
      host: value("host"),
      allows: value("permission") === "allow",
      operations: offered().filter((word) => value(`may ${word}`)),
      kind: kind.value,
      name: kind.value === "cluster" ? CLUSTER : value("name"),
      prefixed: value("pattern") === "prefixed",
    };
    if (change.operations.length === 0) {
      throw new Error("select at least one operation");
    }
    const hasStar = change.name.includes("*") && (change.prefixed || change.name !== "*");
    const risks = [
      !change.allows && warning("A deny overrides every allow, and can lock you out too."),
      hasStar && warning("This * is no wildcard. For a prefix, leave it out and set Match."),
    ];
    const apply = async () => {
      await post("console/acls", change);
      return [`Added ${plural(change.operations.length, "ACL")}.`];
    };
    return { summary: [describe(change), risks], apply };
  });
}

/** @param {Acl} acl */
function deleteAcl({ operation, ...rest }) {
  const change = { ...rest, operations: [operation] };
  const effect = rest.allows ? "lose" : "gain";
  const apply = async () => {
    await post("console/delete-acls", change);
    return ["Deleted the ACL."];
  };
  changeDialog("Delete ACL", [], async () => {
    const risk = warning(`Clients may ${effect} access at once.`);
    return { summary: [describe(change), risk], destroys: true, apply };
  });
}
