// The cluster's SCRAM users.

import { get, post } from "./api.js";
import { changeDialog, summary, warning } from "./dialog.js";
import { button, el, fill } from "./dom.js";
import {
  actionColumn, field, filterForm, heading, input, link, live, note, pager, table,
} from "./widgets.js";

/** @typedef {{name: string, mechanisms: string[]}} User */
/** @typedef {{users: User[], paging: import("./api.js").Paging, may_edit: boolean}} Listing */

/** @type {import("./widgets.js").Column<User>[]} */
const COLUMNS = [
  ["User", (user) => user.name],
  ["Mechanisms", (user) => user.mechanisms.join(", ")],
  ["Access", (user) => link(["acls"], "ACLs", { filter: `User:${user.name}` }), "word"],
];

/** @param {import("./route.js").Route} route */
export function usersView(route) {
  const { filter, page } = route.query;
  const actions = el("span");
  /** @type {() => Promise<Listing>} */
  const load = () => get("console/users", { filter, page }, route.signal);
  /** @param {User} user */
  const buttons = ({ name }) => [
    button("Set password", () => setPassword(name)),
    button("Delete", () => deleteUser(name), { class: "danger" }),
  ];
  const region = live(route, load, ({ users, paging, may_edit }) => {
    if (may_edit !== actions.hasChildNodes()) {
      fill(actions, may_edit && button("Add user", () => setPassword(null)));
    }
    const columns = [...COLUMNS, ...actionColumn(may_edit, buttons)];
    return [
      table("Users", users, columns, filter ? "No user matches." : "There are no SCRAM users."),
      pager(route, paging),
      note("Users from the configuration, certificates and OAuth tokens are not listed."),
    ];
  });
  return [heading("Users", actions), filterForm(route, "Name"), region];
}

/** @param {string | null} known null for a new user */
function setPassword(known) {
  const secret = { type: "password", required: true, autocomplete: "new-password" };
  const fields = [
    field("User", input("name", known ?? "", { required: true, disabled: known !== null })),
    field("Password", input("password", "", secret)),
    field("Password again", input("again", "", secret)),
  ];
  changeDialog(known === null ? "Add user" : "Set password", fields, async (value) => {
    const [name, password] = [known ?? value("name"), value("password")];
    if (password !== value("again")) {
      throw new Error("the passwords differ");
    }
    /** @type {Listing} */
    const { users, paging } = await get("console/users", { filter: name });
    const destroys = paging.pages > 1 || users.some((user) => user.name === name);
    const rows = summary([["User", name], ["Mechanisms", "SCRAM-SHA-256, SCRAM-SHA-512"]]);
    const risk = destroys && warning("The user's present password will no longer work.");
    const apply = async () => {
      await post("console/user", { name, password });
      return ["Set the password of ", el("bdi", {}, name), "."];
    };
    return { summary: [rows, risk], destroys, apply };
  });
}

/** @param {string} name */
function deleteUser(name) {
  const risk = "The user can no longer log in. Its open connections, ACLs and quotas stay.";
  const apply = async () => {
    await post("console/delete-user", { name });
    return ["Deleted the user."];
  };
  changeDialog("Delete user", [], async () => {
    return { summary: [summary([["User", name]]), warning(risk)], destroys: true, apply };
  });
}
