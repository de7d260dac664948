// The dialog of every change: a form, a review of what will happen, and the confirmation.

import { button, el, fill } from "./dom.js";
import { go } from "./route.js";
import { CHANGED, failure, field, input, table } from "./widgets.js";

/** @import { Child } from "./dom.js" */
/**
 * @typedef {object} Review
 * @property {Child[]} summary what will happen
 * @property {() => Promise<Child[]>} apply makes the change, and says what has happened
 * @property {boolean} [destroys] whether it cannot be undone
 * @property {string} [phrase] what the user must type to confirm
 * @property {string} [next] the view to show afterwards, if this one will be gone
 */

/** The most rows of a preview. */
const PREVIEW_ROWS_MAX = 1000;

/** @param {[string, Child][]} rows */
export function summary(rows) {
  const items = rows.map(([label, value]) => [el("dt", {}, label), el("dd", {}, value)]);
  return el("dl", { class: "summary" }, items);
}

/** @param {Child[]} children */
export function warning(...children) {
  return el("p", { class: "notice warning" }, ...children);
}

/**
 * @template T
 * @param {T[]} rows
 * @param {import("./widgets.js").Column<T>[]} columns
 */
export function preview(rows, columns) {
  const cut = rows.length > PREVIEW_ROWS_MAX && `The first ${PREVIEW_ROWS_MAX} are listed.`;
  return [cut && el("p", {}, cut), table("Preview", rows.slice(0, PREVIEW_ROWS_MAX), columns)];
}

/**
 * @param {string} title also the label of the button that confirms
 * @param {Child[]} fields without any, the dialog begins with the review
 * @param {(value: (name: string) => string) => Promise<Review>} review must change nothing
 */
export function changeDialog(title, fields, review) {
  const [problem, outcome] = [el("div"), el("div", { tabindex: -1 })];
  const inputs = el("div", { class: "fields" }, ...fields);
  const submit = el("button", { class: "primary" });
  const back = button("Back", () => step(null));
  const close = button("Cancel", () => dialog.close());
  const buttons = el("div", { class: "row buttons" }, close, back, submit);
  const form = el("form", {}, el("h2", { id: "change" }, title), inputs, outcome, problem, buttons);
  const dialog = el("dialog", { "aria-labelledby": "change" }, form);
  const typed = input("phrase");
  /** @type {Review | null} */
  let reviewed = null;
  let isBusy = false;

  /** @param {Review | null} next */
  function step(next) {
    reviewed = next;
    [inputs.hidden, back.hidden] = [next !== null, next === null || fields.length === 0];
    fill(submit, next ? title : "Review").classList.toggle("danger", next?.destroys === true);
    const phrase = next?.phrase && field(`Type ${next.phrase} to confirm`, typed);
    fill(outcome, ...(next?.summary ?? []), phrase);
    fill(problem);
    // Not the button: a key that is held down must not confirm.
    /** @type {HTMLElement | null} */
    const first = inputs.querySelector("input, select, textarea");
    (next ? outcome : first)?.focus();
  }

  async function advance() {
    if (reviewed === null) {
      const data = new FormData(form);
      step(await review((name) => String(data.get(name) ?? "")));
      return;
    }
    const { apply, phrase, next } = reviewed;
    if (phrase && typed.value.trim() !== phrase) {
      throw new Error("nothing was changed, because the typed name differs");
    }
    fill(outcome, el("p", { class: "notice good", role: "status" }, ...(await apply())));
    fill(problem);
    fill(buttons, fill(close, "Close"));
    const view = location.hash;
    dialog.addEventListener("close", () => {
      if (next && location.hash === view) {
        go(next);
      } else {
        dispatchEvent(new Event(CHANGED));
      }
    });
  }

  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    if (!isBusy) {
      [isBusy, back.disabled, close.disabled] = [true, true, true];
      await advance().catch((error) => fill(problem, failure(error)));
      [isBusy, back.disabled, close.disabled] = [false, false, false];
      if (!submit.isConnected) {
        close.focus();
      }
    }
  });
  // The second click of a double click would confirm what nobody has read.
  submit.addEventListener("click", (event) => event.detail > 1 && event.preventDefault());
  dialog.addEventListener("cancel", (event) => isBusy && event.preventDefault());
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
  step(null);
  if (fields.length === 0) {
    form.requestSubmit();
  }
}
