// Builds the DOM. Every string becomes a text node, so that users' text stays text.

/** @typedef {Node | string | number | null | undefined | false} Leaf */
/** @typedef {Leaf | Leaf[] | (Leaf | Leaf[])[]} Child */
/** @typedef {Record<string, string | number | boolean | null | undefined>} Attributes */

/** Control characters, bidi controls and other characters without a shape. */
const INVISIBLE = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

/**
 * Spells out the invisible characters of a text.
 * @param {string} text
 * @param {string} kept those that stay as they are
 */
export function visible(text, kept = "") {
  return text.replace(INVISIBLE, (char) => {
    const code = (char.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0");
    return kept.includes(char) ? char : `⟨U+${code}⟩`;
  });
}

/**
 * Replaces the children of an element. Null, undefined and false are left out.
 * @template {Element} E
 * @param {E} parent
 * @param {Child[]} children
 */
export function fill(parent, ...children) {
  const kept = parent.tagName === "PRE" ? "\n\t" : "";
  const fragment = document.createDocumentFragment();
  for (const child of children.flat(2)) {
    if (child instanceof Node) {
      fragment.append(child);
    } else if (child || child === 0) {
      fragment.append(visible(String(child), kept));
    }
  }
  parent.replaceChildren(fragment);
  return parent;
}

/**
 * @template {Element} E
 * @param {E} element
 * @param {Attributes} attributes
 */
function withAttributes(element, attributes) {
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== null && value !== undefined && value !== false) {
      element.setAttribute(name, value === true ? "" : String(value));
    }
  }
  return element;
}

/**
 * An HTML element.
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {Attributes} attributes
 * @param {Child[]} children
 * @returns {HTMLElementTagNameMap[T]}
 */
export function el(tag, attributes = {}, ...children) {
  return fill(withAttributes(document.createElement(tag), attributes), ...children);
}

/**
 * An SVG element.
 * @param {keyof SVGElementTagNameMap} tag
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
export function svg(tag, attributes = {}, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  return fill(withAttributes(element, attributes), ...children);
}

/**
 * A button that does not submit a form.
 * @param {string} label
 * @param {() => unknown} action
 * @param {Attributes} attributes
 */
export function button(label, action, attributes = {}) {
  const element = el("button", { type: "button", ...attributes }, label);
  element.addEventListener("click", action);
  return element;
}

/**
 * Like `fill`, but moves the keyboard focus to the counterpart of the element that had it.
 * @param {HTMLElement} parent
 * @param {Child[]} children
 * @returns {boolean} whether it has moved the focus
 */
export function refill(parent, ...children) {
  const focused = parent.contains(document.activeElement) ? document.activeElement : null;
  /** @param {Element} one */
  const identity = (one) => one.getAttribute("name") ?? one.textContent;
  const twins = () =>
    [...parent.querySelectorAll(focused?.tagName ?? ":not(*)")].filter(
      (one) => focused && identity(one) === identity(focused),
    );
  const index = focused ? twins().indexOf(focused) : -1;
  fill(parent, ...children);
  const twin = twins()[index];
  if (twin instanceof HTMLElement) {
    twin.focus({ preventScroll: true });
  }
  return twin !== undefined;
}
