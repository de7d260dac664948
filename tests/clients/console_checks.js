// What the console's browser tests share: waiting, and checking and photographing a view.
"use strict";

const assert = require("node:assert/strict");
const path = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");
const { DEADLINE_MS } = require("./page.js");

const WIDE = { width: 1280, height: 800 };
const NARROW = { width: 390, height: 844 };

/** Waits until `read` returns what is expected. */
async function until(read, expected) {
  for (const end = Date.now() + DEADLINE_MS; ; await sleep(50)) {
    try {
      return assert.deepEqual(await read(), expected);
    } catch (error) {
      if (Date.now() > end) {
        throw error;
      }
    }
  }
}

/** Runs in the browser: what is wrong with the page as it is shown. */
function faults() {
  const { document } = globalThis;
  const found = [];
  for (const box of [document.documentElement, ...document.querySelectorAll("dialog")]) {
    found.push(box.scrollWidth > box.clientWidth && `${box.tagName} scrolls sideways`);
  }
  for (const cell of document.querySelectorAll("td.number")) {
    const range = document.createRange();
    range.selectNodeContents(cell);
    const lines = new Set([...range.getClientRects()].map(({ top }) => top));
    found.push(lines.size > 1 && `${cell.textContent} is broken`);
  }
  found.push(document.querySelector("img") && "text has become markup");
  found.push((document.title + document.body.innerText).includes("\u202e") && "a bidi control");
  return found.filter(Boolean);
}

/** Checks the current view on a wide and a narrow screen. */
async function inspectPage(page, name, setup) {
  const looks = [["narrow", NARROW, "light"], ["dark", WIDE, "dark"], ["light", WIDE, "light"]];
  for (const [look, size, colorScheme] of looks) {
    await page.setViewportSize(size);
    assert.deepEqual(await page.evaluate(faults), [], `${name}, ${look}`);
    const file = setup.shots && path.join(setup.shots, `${name}-${look}.png`);
    const isInManual = setup.manual && name === "cluster" && size === WIDE;
    for (const target of [file, isInManual && path.join(setup.manual, `page-${look}.png`)]) {
      if (target) {
        await page.emulateMedia({ colorScheme });
        await page.screenshot({ path: target, fullPage: target === file && name === "cluster" });
      }
    }
  }
}

module.exports = { inspectPage, until };
