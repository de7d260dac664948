// The dialog of every change: a form, a review of what will happen, and the confirmation.

import { button, el, fill } from "./dom.js";
import { failure } from "./widgets.js";

/** @import { Child } from "./dom.js" */
/**
 * @typedef {object} Review
 * @property {Child[]} summary what will happen
 * @property {() => Promise<Child[]>} apply makes the change, and says what has happened
 */

/**
 * @param {string} title also the label of the button that confirms
 * @param {Child[]} fields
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
  /** @type {Review | null} */
  let reviewed = null;
  let isBusy = false;

  /** @param {Review | null} next */
  function step(next) {
    reviewed = next;
    [inputs.hidden, back.hidden] = [next !== null, next === null];
    fill(submit, next ? title : "Review");
    fill(outcome, ...(next?.summary ?? []));
    fill(problem);
    // Not the button: a key that is held down must not confirm.
    /** @type {HTMLElement | null} */
    const first = inputs.querySelector("input, select");
    (next ? outcome : first)?.focus();
  }

  async function advance() {
    if (reviewed === null) {
      const data = new FormData(form);
      step(await review((name) => String(data.get(name) ?? "")));
      return;
    }
    fill(outcome, el("p", { class: "notice good", role: "status" }, ...(await reviewed.apply())));
    fill(problem);
    fill(buttons, fill(close, "Close"));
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
}
