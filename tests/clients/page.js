// Chromium, for the console's tests and its benchmark.
"use strict";

const { execFileSync } = require("node:child_process");
const { chromium } = require("playwright-core");

/** Nothing but the broker can be reached, whatever the browser would like to look up. */
const ALONE = ["--host-resolver-rules=MAP * ~NOTFOUND , EXCLUDE 127.0.0.1", "--disable-quic"];
/** Bounds every wait. It detects hangs, not slowness. */
const DEADLINE_MS = 60_000;

function launch() {
  const found = process.env.CHROMIUM ?? execFileSync("which", ["chromium"], { encoding: "utf8" });
  return chromium.launch({ executablePath: found.trim(), args: ALONE });
}

/** A page that adds each script error, CSP violation and alert to `trouble`. */
async function open(browser, trouble, options = {}) {
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, ...options });
  page.setDefaultTimeout(DEADLINE_MS);
  page.on("dialog", (dialog) => trouble.push(dialog.message()) && dialog.dismiss());
  page.on("pageerror", (error) => trouble.push(error.stack));
  page.on("console", (line) => {
    // The browser also logs the API's error responses, which the page shows.
    const isResponse = line.text().startsWith("Failed to load resource");
    if (line.type() === "error" && (!isResponse || line.location().url.includes("/page/"))) {
      trouble.push(line.text());
    }
  });
  return page;
}

module.exports = { DEADLINE_MS, launch, open };
