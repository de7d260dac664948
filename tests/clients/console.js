// Drives each view and action of the console. tests/interop/console.rs starts the cluster.
//
// Usage: node console.js JSON, with the URLs `console` (everything enabled) and `plain`, the
// address `broker`, and optionally the directories `shots` and `manual` for screenshots.
"use strict";

const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const { inspectPage, until } = require("./console_checks.js");
const { EXACT, HOSTILE, LOGIN, SHOWN, SHOWN_SUBJECT, prepare } = require("./console_data.js");
const { launch, open } = require("./page.js");

const setup = JSON.parse(process.argv[2]);
const SUBJECTS = [[SHOWN_SUBJECT], ["payments-value"], ["prices-value"], ["wide-value"]];
let page;

const link = (name) => page.getByRole("link", { name, exact: true }).first();
const click = (name) => page.getByRole("button", { name, exact: true }).last().click();
const field = (name) => page.getByLabel(name, { exact: true });
const sees = (text) => page.getByText(text).first().waitFor();
const visit = (hash, url = setup.console) => page.goto(`${url}#/${hash}`);
const texts = (selector) => page.locator(selector).allTextContents();
const inspect = (name) => inspectPage(page, name, setup);
const values = () => texts(".record dd:nth-of-type(2) pre");

/** Some columns of a table. */
function cells(name, ...columns) {
  const read = (rows, wanted) => rows.map((row) => wanted.map((n) => row.cells[n].textContent));
  return () => page.locator(`table[aria-label="${name}"] tbody tr`).evaluateAll(read, columns);
}

/** The name, the value and the source of each config. */
function configs() {
  const read = (rows) =>
    rows.map((row) => [row.querySelector(".name"), row.cells[1], row.cells[2]])
      .map((parts) => parts.map((part) => part.textContent));
  return page.locator('table[aria-label="Configs"] tbody tr').evaluateAll(read);
}

/** The bytes of the file that a button saves. */
async function download(name) {
  const [file] = await Promise.all([page.waitForEvent("download"), click(name)]);
  return readFileSync(await file.path());
}

async function cluster({ producer }) {
  for (const url of [setup.plain, setup.console]) {
    await visit("", url);
    await until(() => texts(".facts dd").then((all) => [all[0], all[4]]), ["2 of 3", "1"]);
    assert.deepEqual((await cells("Brokers", 0, 1)())[2], ["Node 3", "down"]);
    const problems = await cells("Topics with problems", 0, 1, 2)();
    assert.deepEqual(problems[0], ["clicks", "1 of 3", "Node 3"]);
    assert.match(problems.at(-1)[0], / internal$/);
  }
  await sees("and 3 internal");
  await sees("2 topics have a single replica");
  await until(async () => {
    await producer.send({ topic: "wide", messages: [{ partition: 7, value: "x".repeat(500) }] });
    return (await cells("Busiest topics", 0)()).flat().includes("wide");
  }, true);
  await page.getByRole("img", { name: /^Produced ≥/ }).waitFor();
  await inspect("cluster");
  await link("Reassignments").click();
  await until(cells("Reassignments", 0, 2, 3), [["moving", "1", "2"], ["moving", "1", "1, 3"]]);
  const isPartial = ({ value }) => value > 0 && value < 1;
  await until(() => field("Copied to node 2").evaluate(isPartial), true);
  await sees("Waiting for node 3");
  await inspect("reassignments");
  await link("Balancing").click();
  await until(async () => (await cells("Load", 0)()).flat(), ["Node 1", "Node 2", "Node 3"]);
  await until(async () => (await cells("Plan", 1)()).flat().slice(0, 2), ["running", "running"]);
  await inspect("balancing");
  await field("Added nodes").fill("1");
  await click("Plan");
  await until(async () => (await cells("Load", 0)()).length, 4);
  await link("Mirrors").click();
  await sees("There are no mirrors");
  await inspect("mirrors");
}

async function brokers() {
  await link("Cluster").click();
  await link("Sort by Broker").click();
  await page.locator("th[aria-sort=ascending]").waitFor();
  await link("Sort by Broker").click();
  await until(cells("Brokers", 0), [["Node 3"], ["Node 2"], ["Node 1"]]);
  await link("Node 1").click();
  await page.getByRole("img", { name: /^Records produced/ }).waitFor();
  await inspect("broker");
  await link("Disk").click();
  await until(async () => (await cells("Replicas", 0, 1)())[0], ["moving", "2"]);
  await inspect("broker-disk");
  await page.getByLabel("Each partition").check();
  await until(async () => (await cells("Replicas", 0, 2)())[0], ["moving", "leader"]);
  await visit("brokers/2/configs?filter=listener.name");
  await sees("hidden");
  await inspect("broker-configs");
  await visit("brokers/3/disk");
  await sees("Sizes from node 3 are missing");
  await inspect("broker-down");

  await link("Transactions").click();
  await until(cells("Transactions", 0, 1, 3), [[SHOWN, "Ongoing", "15\u00a0min"]]);
  await inspect("transactions");
  await link("wide").click();
  await until(cells("Transactions", 0, 1, 4), [["50", SHOWN, "1"]]);
  await inspect("topic-transactions");
}

async function topics() {
  await link("Topics").click();
  await until(async () => (await cells("Topics", 0, 3)()).slice(0, 2), [
    ["clicks", "≥\u00a020"],
    ["events", "120"],
  ]);
  await sees("there is no leader");
  await sees("Not shown: 3 internal topics");
  await inspect("topics");
  await link("Sort by Size").click();
  await until(async () => (await cells("Topics", 0)())[0], ["moving"]);
  await field("Name").fill("ORD");
  await page.keyboard.press("Enter");
  await until(cells("Topics", 0), [["orders"]]);
  await page.reload();
  await until(cells("Topics", 0), [["orders"]]);
  await field("Name").fill("_schemas");
  await page.getByLabel("Internal topics").check();
  await until(cells("Topics", 0), [["_schemas internal"]]);
  await page.goBack();
  await until(cells("Topics", 0), [["orders"]]);

  await link("Sort by Fetched").focus();
  for (const key of ["Tab", "Enter"]) {
    await page.keyboard.press(key);
  }
  await until(cells("Partitions", 0, 2), [["0", "10"], ["1", "10"], ["2", "10"]]);
  assert.deepEqual(await texts(":focus"), ["orders"]);
  await inspect("topic");
  await link("Configs").click();
  await until(async () => (await configs())[0], ["retention.ms", "1\u00a0d 86400000", "topic"]);
  await inspect("configs");
  await field("Name, value or description").fill("TOMBSTONE");
  await page.keyboard.press("Enter");
  await until(async () => (await configs()).map(([name]) => name), ["delete.retention.ms"]);
  await visit("topics/wide");
  await link("Next").click();
  await until(cells("Partitions", 0), [["50"]]);
  await visit(`topics/${encodeURIComponent(HOSTILE)}`);
  await sees(`Cannot describe the topic ${SHOWN}`);
  await inspect("error");
}

async function records({ producer, schema, start }) {
  const events = async () => (await values()).map((text) => JSON.parse(text).event);
  const range = (from, count, step) => Array.from({ length: count }, (_, n) => from + n * step);
  const show = async (fields) => {
    for (const [name, value] of Object.entries(fields)) {
      await (name === "Order" ? field(name).selectOption(value) : field(name).fill(value));
    }
    await click("Show");
  };
  await visit("topics/events/records");
  await until(events, range(119, 50, -1));
  await link("Next page").click();
  await until(events, range(69, 50, -1));
  await page.reload();
  await until(events, range(69, 50, -1));
  await page.goBack();
  await until(events, range(119, 50, -1));
  await show({ Order: "oldest", From: new Date(start + 110).toISOString() });
  await until(events, range(110, 10, 1));
  await show({ From: "57", Partitions: "1" });
  await until(events, [115, 117, 119]);
  await show({ From: "", Partitions: "", Search: 'EVENT":11' });
  await until(events, [11, ...range(110, 10, 1)]);
  await sees("Searched 120 of 120 offsets: 11 found");
  await inspect("search");

  await show({ Search: "", Filter: "value.event >= 100 and key = user-3" });
  await until(events, [101, 108, 115]);
  await inspect("filter");
  await show({ Filter: "<img src=x>" });
  await sees("Cannot read the filter at `<img src=x>`");

  // With small steps, the search reaches its bound and waits for the user.
  await page.route("**/console/records?*", (route) =>
    route.continue({ url: route.request().url().replace(/limit=\d+/, "limit=1") }),
  );
  await show({ Search: "user-3", Filter: "" });
  await page.getByRole("button", { name: "Continue" }).waitFor();
  assert.deepEqual(await events(), range(3, 15, 7));
  await click("Continue");
  await until(events, range(3, 17, 7));
  await page.unrouteAll();

  await show({ Order: "live", Search: "" });
  await sees("Live: 0 records");
  const send = (n) => producer.send({ topic: "events", messages: [{ value: `{"event":${n}}` }] });
  const tailed = () => texts(".record pre");
  await send(1);
  await until(tailed, ['{"event":1}']);
  await click("Pause");
  await send(2);
  await click("Resume");
  await until(tailed, ['{"event":2}', '{"event":1}']);
  await inspect("tail");

  await visit("topics/payments/records");
  await sees("6 records, no more");
  assert.deepEqual((await texts(".record pre")).slice(0, 4), [SHOWN, SHOWN, SHOWN, SHOWN]);
  for (const text of [`{"cents":${EXACT}}`, "tombstone", "ff 00", "schema 999", "beginning of"]) {
    await sees(text);
  }
  await inspect("records");
  await link("Partition 0, offset 3").click();
  await page.locator(".whole").waitFor();
  assert.ok((await values())[0].startsWith(`{\n  "id": ${EXACT},\n  "ratio": 1.10,\n  "tags": []`));
  await inspect("record");
  await page.goBack();
  await link(`schema ${schema}`).click();
  await until(cells("Subjects", 0, 1), [[SHOWN_SUBJECT, "1"]]);
}

async function decoding() {
  const invoice = (total) => `{"total":${total},"at":"1970-01-01T00:00:01.000Z"}`;
  await visit("topics/wide/records?partitions=0");
  await until(values, [invoice("19.99"), invoice("146.41")]);
  await field("Keys as").selectOption("int64");
  await field("Filter").fill("value.total < 100");
  await click("Show");
  await until(async () => (await texts(".record pre")).slice(0, 2), ["4294967327", invoice(19.99)]);
  await inspect("decimal");
  assert.deepEqual(JSON.parse(await download("Download")).headers[0], ["source", "web"]);
  const { key, value } = JSON.parse(await download("Download as shown"));
  assert.deepEqual([key, value.total], ["4294967327", 19.99]);
  await link("Partition 0, offset 1").click();
  await until(async () => (await texts(".whole pre"))[0], "4294967327");
  assert.equal((await download("Download value")).subarray(5).toString("hex"), "0407cfd00f");
  await page.goBack();
  await field("Filter").fill("value.at > 100");
  await click("Show");
  await sees("The filter cannot decide on 2 records");
  await inspect("incomparable");
}

async function groups() {
  await visit("topics/orders/groups");
  await until(cells("Groups", 0, 2, 3), [[SHOWN, "1", "unknown"], ["billing", "0", "18"]]);
  await page.locator("header").getByRole("link", { name: "Groups" }).click();
  await page.getByRole("heading", { name: "Groups" }).waitFor();
  await link(SHOWN).waitFor();
  await inspect("groups");
  await link(SHOWN).click();
  await until(cells("Members", 0, 3), [[SHOWN, "3"]]);
  assert.deepEqual((await cells("Partitions", 2, 5)())[0], [EXACT, SHOWN]);
  await sees("leaves out 2 partitions without a committed offset, where up to 20 records");
  await inspect("member");
  await click("Reset offsets");
  await field("New position").fill("beginning");
  await click("Review");
  await sees("The group has active members");
  await page.keyboard.press("Escape");

  await visit("groups/billing");
  await page.getByRole("img", { name: "latest lag 18" }).waitFor();
  await click("Reset offsets");
  await field("Topic").selectOption("orders");
  await field("Partitions").last().fill("0-1");
  await field("New position").fill("-1");
  await click("Review");
  await until(cells("Preview", 1, 2, 3, 4), [["0", "4", "9", "1"], ["1", "4", "9", "1"]]);
  await inspect("reset");
  assert.deepEqual(await cells("Partitions", 2)(), [["4"], ["4"], ["4"]]);
  await click("Reset offsets");
  await sees("Committed 2 offsets");
  await click("Close");
  await until(cells("Partitions", 2), [["9"], ["9"], ["4"]]);
  await link("Configs").click();
  await sees("share.auto.offset.reset");
}

async function schemasAndAcls() {
  await link("Schemas").click();
  await until(cells("Subjects", 0), SUBJECTS);
  await inspect("schemas");
  await link("payments-value").click();
  await sees('"name": "note"');
  await sees("BACKWARD");
  assert.ok((await texts(".diff ins")).some((line) => line.includes('"name": "note"')));
  assert.deepEqual(await texts(".diff del"), []);
  await inspect("schema");
  await link("Version 1").click();
  await until(async () => (await texts("pre")).map((text) => text.includes("note")), [false]);
  await visit("schemas/payments-value/1?compare=2");
  await until(async () => [(await texts(".diff del")).length, await texts(".diff ins")], [5, []]);
  await link(SHOWN_SUBJECT).click();
  await sees("Referenced by");
  await inspect("referenced");
  await link("ACLs").click();
  await until(cells("ACLs", 0, 1, 4), [
    [`User:${SHOWN}`, "deny", `${SHOWN} (prefix)`],
    ["User:alice", "allow", "orders"],
  ]);
  await inspect("acls");
}

async function writes({ schema }) {
  await link("Topics").click();
  await click("Create topic");
  const name = page.getByRole("dialog").getByLabel("Name");
  await name.fill(HOSTILE);
  await click("Review");
  await sees("INVALID_TOPIC");
  await name.fill("refunds");
  await field("Partitions").fill("2");
  await field("Replication factor").fill("1");
  await field("Configs").fill("segment.ms=3600");
  await click("Review");
  await sees("The topic has one replica, although the cluster has 3 nodes");
  await sees("3.6\u00a0s");
  await inspect("one-replica");
  await click("Back");
  await field("Replication factor").fill("2");
  await field("Configs").fill("cleanup.policy=compact");
  await inspect("create");
  await click("Review");
  await page.getByRole("button", { name: "Back" }).waitFor();
  const early = await page.request.get(`${setup.console}console/topic?name=refunds`);
  assert.equal(early.status(), 404, "not without the confirmation");
  await click("Create topic");
  await link("refunds").click();
  await until(cells("Partitions", 2), [["0"], ["0"]]);

  await click("Produce record");
  await field("Key format").selectOption("text");
  await field("Key").fill(HOSTILE);
  await field("Value format").selectOption("schema");
  await field("Value schema ID").fill(String(schema));
  await field("Value").fill(`{"cents": ${EXACT}}`);
  await field("Headers").fill("source=console");
  await field("Partition").fill("1");
  await inspect("produce");
  await click("Review");
  await inspect("confirm");
  await click("Produce record");
  await link("partition 1, offset 0").click();
  const decoded = `{\n  "cents": ${EXACT}\n}`;
  await until(() => texts(".record pre"), [SHOWN, decoded, "source", "console"]);
}

const dialog = (name) => page.getByRole("dialog").getByLabel(name, { exact: true });
const row = (text) => page.getByRole("row").filter({ hasText: text });

/** Confirms a review, and closes the dialog. */
async function confirm(title, outcome) {
  await page.getByRole("dialog").getByRole("button", { name: title, exact: true }).click();
  await page.getByRole("dialog").getByRole("status").getByText(outcome).waitFor();
  await click("Close");
}

async function administerTopics() {
  await visit("topics/events/configs");
  await field("Edit retention.ms").click();
  await dialog("retention.ms").fill(HOSTILE);
  await click("Review");
  await sees("INVALID_CONFIG");
  await dialog("retention.ms").fill("3600");
  await inspect("edit-config");
  await click("Review");
  await page.locator("dialog .summary").getByText("3.6\u00a0s").waitFor();
  await click("Back");
  await dialog("retention.ms").fill("1.5h");
  await click("Review");
  await sees("will be deleted");
  await inspect("config");
  await confirm("Change config", "Changed retention.ms");
  const isOwn = ([, , source]) => source === "topic";
  const retention = async () => (await configs()).filter(isOwn);
  await until(retention, [["retention.ms", "1\u00a0h 30\u00a0min 5400000", "topic"]]);
  await field("Edit retention.ms").click();
  await dialog("Source").selectOption("default");
  await click("Review");
  await confirm("Change config", "Changed retention.ms");
  await until(retention, []);

  await link("Partitions").click();
  await click("Delete records");
  await dialog("Delete before").fill("50");
  await click("Review");
  await until(cells("Preview", 0, 2, 3), [["0", "50", "50"], ["1", "50", "50"]]);
  await dialog("Type events to confirm").fill("events");
  await inspect("delete-records");
  await confirm("Delete records", "Deleted 100 records");
  await click("Add partitions");
  await dialog("New number of partitions").fill("3");
  await click("Review");
  await confirm("Add partitions", "3 partitions");
  await until(cells("Partitions", 1), [["50"], ["50"], ["0"]]);

  await click("Delete topic");
  await dialog("Type events to confirm").fill("orders");
  await click("Delete topic");
  await sees("the typed name differs");
  await inspect("delete-topic");
  await dialog("Type events to confirm").fill("events");
  await confirm("Delete topic", "Deleted the topic events");
  await until(async () => (await cells("Topics", 0)()).slice(0, 2), [["clicks"], ["moving"]]);

  await visit(`groups/${encodeURIComponent(HOSTILE)}`);
  await click("Delete group");
  await sees("The group has active members");
  await click("Cancel");
  await visit("groups/billing");
  await click("Delete group");
  await sees("Its offsets are deleted too");
  await inspect("delete-group");
  await confirm("Delete group", "Deleted the group");
  await until(cells("Groups", 0), [[SHOWN]]);
}

async function administerAccess() {
  await link("Users").click();
  await click("Add user");
  await dialog("User").fill(HOSTILE);
  await dialog("Password").fill("secret");
  await dialog("Password again").fill("secrets");
  await click("Review");
  await sees("The passwords differ");
  await dialog("Password again").fill("secret");
  await click("Review");
  await confirm("Add user", SHOWN);
  await until(cells("Users", 0, 1), [[SHOWN, "SCRAM-SHA-256, SCRAM-SHA-512"]]);
  await inspect("users");
  await click("Delete");
  await confirm("Delete user", "Deleted the user");
  await sees("There are no SCRAM users");

  await link("ACLs").click();
  await click("Add ACLs");
  await dialog("User").fill("carol");
  await dialog("Resource").fill("shop.");
  await dialog("Match").selectOption("prefixed");
  await dialog("read").check();
  await dialog("write").check();
  await inspect("add-acls");
  await click("Review");
  await confirm("Add ACLs", "Added 2 ACLs");
  await row("deny").getByRole("button").click();
  await sees("Clients may gain access");
  await inspect("delete-acl");
  await confirm("Delete ACL", "Deleted the ACL");
  await until(cells("ACLs", 0, 2, 4), [
    ["User:alice", "read", "orders"],
    ["User:carol", "read", "shop. (prefix)"],
    ["User:carol", "write", "shop. (prefix)"],
  ]);

  await link("Quotas").click();
  await click("Add quotas");
  await dialog("Applies to").selectOption("user client-id");
  await dialog("User").fill(HOSTILE);
  await dialog("Produced bytes/s").fill("1048576");
  await inspect("add-quotas");
  await click("Review");
  await confirm("Set quotas", "Set the quotas");
  await until(cells("Quotas", 0, 1), [[`User ${SHOWN}Client ID default`, "1,048,576"]]);
  await inspect("quotas");
  await click("Edit");
  await dialog("Produced bytes/s").fill("");
  await click("Review");
  await confirm("Set quotas", "Set the quotas");
  await sees("There are no quotas");
}

async function administerSchemas() {
  const versions = () => texts('nav[aria-label="Versions"] a');
  await link("Schemas").click();
  await click("Register schema");
  await dialog("Subject").fill("a/b?-value");
  await dialog("Schema").fill('"int"');
  await click("Review");
  await confirm("Register schema", "Registered as");
  await until(versions, ["Version 1"]);
  await click("New version");
  await dialog("Schema").fill('"string"');
  await click("Review");
  await sees("string cannot read int");
  await inspect("incompatible");
  await click("Cancel");
  for (const [level, shown] of [["NONE", "NONE"], ["", "BACKWARD"]]) {
    await click("Set compatibility");
    await dialog("Level").selectOption(level);
    await click("Review");
    await confirm("Set compatibility", "Set the compatibility level");
    await until(() => texts(".facts dd:last-child").then((all) => all[2]), shown);
  }
  await click("Delete subject");
  await confirm("Delete subject", "Deleted the subject");
  await until(cells("Subjects", 0), SUBJECTS);

  // The new version starts from the text and the references of the one that is shown.
  await link("payments-value").click();
  await click("New version");
  await dialog("Schema").fill((await dialog("Schema").inputValue()).replace('"note"', '"memo"'));
  await click("Review");
  await inspect("register");
  await confirm("Register schema", "Registered as");
  await until(versions, ["Version 1", "Version 2", "Version 3"]);
  await click("Delete version");
  await confirm("Delete version", "Deleted version 3");
  await until(versions, ["Version 1", "Version 2"]);
}

async function withoutOptions() {
  await visit("topics/orders/records", setup.plain);
  await sees("--http-messages");
  await visit("groups/billing", setup.plain);
  await sees("Lag over time");
  await sees("Read-only");
  assert.deepEqual(await texts("button"), []);
  for (const view of ["acls", "users", "quotas", "schemas"]) {
    await visit(view, setup.plain);
    await page.reload();
    await page.locator("main > div:not([aria-busy], .heading)").waitFor();
    assert.deepEqual(await texts("button"), ["Filter"]);
  }
}

/** A guest, who then signs in as a user with one ACL. */
async function guest() {
  await visit("topics");
  await link("payments").waitFor();
  assert.deepEqual(await texts("button"), ["Filter"]);
  for (const hash of ["acls", "topics/orders/configs", "topics/orders/records"]) {
    await visit(hash);
    await page.reload();
    await sees("Guests may not see this");
  }
  await inspect("guest");
  await link("Sign in").click();
  await field("User name").fill("alice");
  await field("Password").fill("wröng");
  await click("Sign in");
  await sees("The user name or password is wrong");
  await inspect("sign-in");
  await field("Password").fill(LOGIN.password);
  await page.keyboard.press("Enter");
  await until(() => texts("#session bdi"), ["alice"]);
  assert.equal(new URL(page.url()).hash, "#/topics/orders/records");
  await link("Topics").click();
  await until(cells("Topics", 0, 4), [["orders", "unknown"]]);
  await link("orders").click();
  await link("Records").click();
  await sees("30 records, no more");
  assert.deepEqual(await texts("main button:visible"), ["Show", "Download", "Download as shown"]);
  await click("Sign out");
  await click("Continue as guest");
  await sees("Guest · Sign in");
}

async function main() {
  const [browser, data, trouble] = [await launch(), await prepare(setup), []];
  const extraHTTPHeaders = { Authorization: `Basic ${btoa(Object.values(LOGIN).join(":"))}` };
  try {
    page = await open(browser, trouble, { extraHTTPHeaders });
    const steps = [cluster, brokers, topics, records, decoding, groups, schemasAndAcls, writes];
    for (const step of steps) {
      await step(data);
    }
    await visit("groups/billing");
    await sees("Lag over time");
    await inspect("group");
    for (const step of [withoutOptions, administerTopics, administerAccess, administerSchemas]) {
      await step();
    }
    page = await open(browser, trouble);
    await guest();
  } catch (error) {
    console.error(page.url(), trouble, await page.locator("body").innerText());
    throw error;
  } finally {
    await browser.close();
  }
  assert.deepEqual(trouble, []);
}

main().then(
  () => process.exit(0),
  (error) => {
    console.error(error);
    process.exit(1);
  },
);
