// Signs in to the console through an OpenID provider. tests/interop/console_sso.rs starts both.
//
// Usage: node console_sso.js JSON, with the URLs `console` and `issuer`, and optionally the
// directory `shots` for screenshots.
"use strict";

const assert = require("node:assert/strict");
const { inspectPage, until } = require("./console_checks.js");
const { launch, open } = require("./page.js");

const setup = JSON.parse(process.argv[2]);
const DATA = ["Cluster", "Topics", "Groups", "Transactions", "Schemas"];
const OPERATIONS = [...DATA, "Reassignments", "Balancing", "Mirrors", "ACLs", "Users"];
let page;

const link = (name) => page.getByRole("link", { name, exact: true }).last();
const click = (name) => page.getByRole("button", { name, exact: true }).last().click();
const field = (name) => page.getByLabel(name, { exact: true });
const sees = (text) => page.getByText(text).first().waitFor();
const visit = (hash) => page.goto(`${setup.console}#/${hash}`);
const texts = (selector) => () => page.locator(selector).allTextContents();
const inspect = (name) => inspectPage(page, `sso-${name}`, setup);

/** An empty name refuses at the provider. */
async function signIn(user) {
  await click("Sign in with SSO");
  await field("Account").fill(user);
  await click("Continue");
  if (user) {
    await until(texts("#session bdi"), [user]);
  }
}

async function signOut() {
  await click("Sign out");
  await sees("Sign in with SSO");
}

/** Waits until every region of the view has its data. */
async function loaded() {
  await until(() => page.locator("[aria-busy]").count(), 0);
}

async function admin() {
  await visit("topics/orders/acls");
  await sees("Sign in with SSO");
  await inspect("sign-in");
  await signIn("");
  await sees("access_denied");
  await inspect("refused");
  await visit("topics/orders/acls");
  await page.getByText("access_denied").waitFor({ state: "detached" });
  await signIn("admin");
  assert.equal(page.url(), `${setup.console}#/topics/orders/acls`);
  assert.equal(await page.evaluate(() => globalThis.document.cookie), "");
  await until(texts("header nav a"), [...OPERATIONS, "Quotas", "Audit log"]);
  const isSettled = async () => {
    const cluster = await (await page.request.get(`${setup.console}console/cluster`)).json();
    return [1, 2].includes(cluster.controller) && cluster.brokers[2].state === "down";
  };
  await until(isSettled, true);
  for (const [group, permission] of [["ops", "allow"], ["interns", "deny"]]) {
    await click("Add ACLs");
    await field("User").fill(`Group:${group}`);
    await field("Permission").selectOption(permission);
    await field("read").check();
    await click("Review");
    // The response is lost if the controller stalls, and adding an ACL can be repeated.
    await until(async () => {
      const confirm = page.getByRole("dialog").getByRole("button", { name: "Add ACLs" });
      const [response] = await Promise.all([page.waitForResponse("**/acls"), confirm.click()]);
      return response.status();
    }, 200);
    await click("Close");
  }
  await until(texts("tbody td:first-child"), ["Group:interns", "Group:ops"]);
  await inspect("topic-acls");
}

async function copies() {
  await link("Topics").click();
  await sees("read-only copy");
  await link("legacy").click();
  await sees("The mirror old copies this topic");
  await until(texts(".heading :is(.badge, button)"), ["read-only copy", "Delete topic"]);
  await link("Configs").click();
  await field("Edit min.insync.replicas").waitFor();
  assert.equal(await field("Edit retention.ms").count(), 0);
  await inspect("copy");
  await signOut();
}

/** Alice is in a group that may read, and Bob also in one that must not. */
async function teams() {
  await signIn("alice");
  await until(texts("header nav a"), DATA);
  for (const view of DATA) {
    await link(view).click();
    await page.getByRole("heading", { name: view, exact: true }).waitFor();
    await loaded();
  }
  await visit("topics/orders/records");
  await sees("pizza");
  await until(texts(".tabs a"), ["Partitions", "Records", "Groups", "Transactions"]);
  await signOut();
  await signIn("bob");
  await visit("topics/orders/records");
  await sees("No ACL allows User:bob");
  await signOut();
}

/** Carol may describe the cluster, but no topic. */
async function hiddenTotals() {
  await signIn("carol");
  await until(texts("header nav a"), OPERATIONS);
  await sees("topics from you");
  assert.deepEqual((await texts(".facts dd")()).slice(2), Array(6).fill("unknown"));
  assert.ok(!(await texts("td")()).includes("0"));
  await inspect("hidden");
}

/** The provider's port stands for another site, to which the browser would lend its cookie. */
async function otherSite() {
  await page.goto(`${setup.issuer}/device`);
  const forge = (url) => fetch(url, { method: "POST", mode: "no-cors", credentials: "include" });
  await page.evaluate(forge, `${setup.console}console/sign-out`).catch(() => {});
  await page.evaluate((url) => globalThis.location.assign(url), `${setup.console}console/acls`);
  await sees("requests from other sites are not allowed");
  await visit("topics");
  await until(texts("#session bdi"), ["carol"]);
}

/** A sign-out in another tab ends this one too. The token then signs in to the same view. */
async function audit() {
  const headers = { "X-Sordini-Console": "1" };
  await page.request.post(`${setup.console}console/sign-out`, { headers });
  await sees("Your session has ended");
  await field("HTTP token").fill("t");
  await click("Sign in");
  await page.getByRole("heading", { name: "Topics" }).waitFor();
  await link("Audit log").click();
  await page.getByRole("row").filter({ hasText: /carol.*signed out/ }).first().waitFor();
  await inspect("audit");
  await field("Search").fill("alice");
  await click("Filter");
  // What the console has offered to her has left no denial. A retry can duplicate an event.
  const details = async () => new Set(await texts("td.wide .description")());
  await until(details, new Set(["signed in", "signed out"]));
}

async function main() {
  const [browser, trouble] = [await launch(), []];
  try {
    page = await open(browser, trouble);
    for (const step of [admin, copies, teams, hiddenTotals, otherSite, audit]) {
      await step();
    }
  } catch (error) {
    console.error(page.url(), trouble, await page.locator("body").innerText());
    throw error;
  } finally {
    await browser.close();
  }
  assert.deepEqual(trouble, []);
}

main();
