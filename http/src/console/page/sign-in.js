// The sign-in page, and signing out.

import { ApiError, get, post, send } from "./api.js";
import { button, el, fill } from "./dom.js";
import { failure, field, heading, input, note } from "./widgets.js";

/**
 * The ways to sign in that the node offers.
 * @typedef {object} Offer
 * @property {boolean} password
 * @property {boolean} token
 * @property {boolean} guest
 * @property {string | null} oidc the URL at which single sign-on begins
 * @property {string | null} error why the last single sign-on failed
 */

export const SIGN_IN = "#/sign-in";
/** In the tab's storage: the view to return to from the identity provider. */
const NEXT = "sordini-next";
/** Set by a sign-out, after which the provider must not let the next person in unasked. */
const SIGNED_OUT = "sordini-signed-out";

/**
 * Loads the page afresh, so that nothing of the previous user stays in it.
 * @param {string} hash
 */
function restart(hash) {
  history.replaceState(null, "", hash);
  location.reload();
}

/** Call it once signed in: returns to the view from which single sign-on began. */
export function resume() {
  const next = sessionStorage.getItem(NEXT);
  sessionStorage.removeItem(NEXT);
  localStorage.removeItem(SIGNED_OUT);
  if (next && !location.hash) {
    history.replaceState(null, "", next);
  }
}

export async function signOut() {
  await post("console/sign-out", {});
  localStorage.setItem(SIGNED_OUT, "true");
  restart(SIGN_IN);
}

/**
 * @param {string} user
 * @param {string} secret
 */
async function openSession(user, secret) {
  const bytes = new TextEncoder().encode(`${user}:${secret}`);
  const Authorization = `Basic ${btoa(String.fromCodePoint(...bytes))}`;
  /** @type {(why: string) => (error: unknown) => never} */
  const explain = (why) => (error) => {
    throw error instanceof ApiError && error.status === 401 ? new Error(why) : error;
  };
  const wrong = user ? "the user name or password is wrong" : "the token is wrong";
  await send("console/sign-in", { method: "POST" }, { Authorization }).catch(explain(wrong));
  const lost = "the session was lost; allow cookies, use HTTPS, and give a load balancer affinity";
  /** @type {import("./api.js").Session} */
  const session = await get("console/session").catch(explain(lost));
  if (!session.signed_in) {
    throw new Error(lost);
  }
}

/**
 * @param {Offer} offer
 * @param {(attempt: Promise<unknown>) => Promise<unknown>} finish
 */
function credentialsForm({ password, token, oidc }, finish) {
  const named = { autocomplete: "username", autocapitalize: "none", required: !token };
  const masked = { type: "password", autocomplete: "current-password", required: true };
  const [user, secret] = [input("user", "", named), input("secret", "", masked)];
  const submit = el("button", { class: !oidc && "primary" }, "Sign in");
  const form = el(
    "form",
    { class: "fields" },
    password && field("User name", user),
    field(password ? "Password" : "HTTP token", secret),
    password && token && note("The HTTP token works as a password, without a name."),
    submit,
  );
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    submit.disabled = true;
    await finish(openSession(user.value, secret.value));
    [submit.disabled, secret.value] = [false, ""];
    secret.focus();
  });
  return form;
}

/**
 * @param {string} next the view to show afterwards
 * @param {string} [reason] why the user is asked
 */
export async function signInView(next, reason = undefined) {
  /** @type {Offer} */
  const offer = await get("console/sign-in");
  const notice = reason && el("p", { class: "notice", role: "status" }, reason);
  const problem = el("div", {}, offer.error ? failure(offer.error) : notice);
  /** @param {Promise<unknown>} attempt */
  const finish = (attempt) =>
    attempt.then(() => restart(next), (error) => fill(problem, failure(error)));
  const toProvider = () => {
    sessionStorage.setItem(NEXT, next);
    location.assign(`${offer.oidc}${localStorage.getItem(SIGNED_OUT) ? "?prompt=login" : ""}`);
  };
  const hasForm = offer.password || offer.token;
  const ways = [
    offer.oidc && button("Sign in with SSO", toProvider, { class: "primary" }),
    offer.oidc && hasForm && el("p", { class: "quiet or" }, "or"),
    hasForm && credentialsForm(offer, finish),
    !offer.oidc && !hasForm && note("Signing in needs SASL passwords, http.oidc.* or http.token."),
    offer.guest && button("Continue as guest", () => finish(post("console/sign-out", {}))),
  ];
  return [heading("Sign in"), problem, el("div", { class: "fields" }, ways)];
}
