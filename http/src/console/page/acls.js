// The cluster's ACLs.

import { get } from "./api.js";
import { badge, filterForm, heading, live, note, pager, quiet, table } from "./widgets.js";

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

/** @type {import("./widgets.js").Column<Acl>[]} */
const COLUMNS = [
  ["Principal", (acl) => acl.principal],
  ["Permission", (acl) => (acl.allows ? badge("allow", "good") : badge("deny", "bad")), "badges"],
  ["Operation", (acl) => acl.operation, "word"],
  ["Type", (acl) => acl.kind, "word"],
  ["Resource", (acl) => [acl.name, acl.prefixed && quiet(" (prefix)")]],
  ["Host", (acl) => acl.host, "word"],
];

/** @param {import("./route.js").Route} route */
export function aclsView(route) {
  const { filter, page } = route.query;
  /** @type {() => Promise<{enforced: boolean, acls: Acl[], paging: import("./api.js").Paging}>} */
  const load = () => get("console/acls", { filter, page }, route.signal);
  const region = live(route, load, ({ enforced, acls, paging }) => [
    enforced
      ? table("ACLs", acls, COLUMNS, filter ? "No ACL matches." : "There are no ACLs.")
      : note("ACLs are not enforced, because authorizer.class.name is not set."),
    pager(route, paging),
  ]);
  return [heading("ACLs"), filterForm(route, "Principal or resource"), region];
}
