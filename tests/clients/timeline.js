// Uses a test broker's timeline in Chromium: `timeline.js URL TOKEN GROUP`. Its log has one commit
// for GROUP, which a fault has rejected.
"use strict";

const assert = require("node:assert/strict");
const { launch, open } = require("./page.js");

async function main(url, token, group) {
  const [browser, trouble, requests] = [await launch(), [], []];
  try {
    // Playwright, like a user, gives these only when the server asks for them.
    const httpCredentials = { username: "", password: token };
    const page = await open(browser, trouble, { httpCredentials });
    page.on("request", (request) => requests.push(request.url()));
    await page.goto(url);
    assert.ok((await page.textContent("#report")).includes(group));
    assert.match(await page.textContent("#summary"), /3 idle fetches and heartbeats are folded/);

    await page.locator("#report button").first().click();
    const selected = JSON.parse(await page.textContent("#details"));
    assert.deepEqual([selected.group, selected.injected_errors], [group, ["UNKNOWN_MEMBER_ID"]]);
    await page.getByText("Next problem").click();
    assert.equal(JSON.parse(await page.textContent("#details")).event, "action");
    await page.getByText("Previous problem").click();
    const { width } = await page.locator("#chart").boundingBox();
    await page.click("#chart", { position: { x: width - 14, y: 33 } });
    assert.equal(JSON.parse(await page.textContent("#details")).event, "action");

    await page.check("#idle");
    await page.fill("#filter", "fetch");
    assert.equal(await page.locator("#rows tr").count(), 3);
    assert.deepEqual([trouble, requests], [[], [url]]);
  } finally {
    await browser.close();
  }
}

main(...process.argv.slice(2)).catch((error) => {
  console.error(error);
  process.exit(1);
});
