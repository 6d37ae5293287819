// Gives the page its bearer token: the secret of `hanse console`, or at a daemon an ID token of an OIDC issuer.
// The login is the authorization code flow with PKCE (RFC 7636). Tokens stay in this module's memory.

import { ApiError, authenticate } from "./api.js";
import { plain } from "./text.js";

/** @typedef {import("./types").Issuer} Issuer */
/** @typedef {{issuer: Issuer, tokenEndpoint: string, state: string, nonce: string, verifier: string, hash: string}} Attempt */

/** `hanse console` speaks HTTP on loopback, and a daemon only HTTPS. */
export const IS_LOCAL = location.protocol === "http:";
const HOME = `${location.origin}/console/`;
/** Keys of the tab's storage: a login under way, and the issuer at which a reload logs in again. */
const [ATTEMPT, ISSUER] = ["attempt", "issuer"];
const RENEW_BEFORE_MS = 10_000;
const TIMEOUT_MS = 30_000;

/**
 * Takes the secret out of the address, which can then be shared. Other tabs find it in the storage of this port.
 * @returns {boolean} whether there is one
 */
export function useSecret() {
  const given = new URLSearchParams(location.search).get("secret");
  if (given) localStorage.setItem("secret", given);
  history.replaceState(null, "", HOME + location.hash);
  authenticate(async () => localStorage.getItem("secret") ?? "");
  return localStorage.getItem("secret") !== null;
}

/**
 * Completes a login if the browser has returned from one, or repeats the last one after a reload.
 * @param {Issuer[]} issuers
 * @returns {Promise<boolean>} whether the page has a token
 */
export async function resume(issuers) {
  const [query, stored, last] = [new URLSearchParams(location.search), take(ATTEMPT), take(ISSUER)];
  if (!query.has("state")) {
    const issuer = issuers.find((own) => own.url === last);
    return issuer ? logIn(issuer) : false;
  }
  /** @type {Attempt | null} */
  const attempt = JSON.parse(stored ?? "null");
  history.replaceState(null, "", HOME + (attempt?.hash ?? ""));
  if (!attempt || query.get("state") !== attempt.state) throw new Error("this tab has not begun that login");
  if (query.has("iss") && query.get("iss") !== attempt.issuer.url) throw new Error("another issuer has responded");
  const code = query.get("code");
  if (!code) throw refusal(Object.fromEntries(query));
  const fields = { grant_type: "authorization_code", code, redirect_uri: HOME, code_verifier: attempt.verifier };
  keep(attempt, await grant(attempt, fields));
  sessionStorage.setItem(ISSUER, attempt.issuer.url);
  return true;
}

/**
 * Sends the browser to the issuer.
 * @param {Issuer} issuer
 * @returns {Promise<never>} Stays pending, unless the issuer is unusable.
 */
export async function logIn(issuer) {
  const discovery = await ask(`${issuer.url.replace(/\/$/, "")}/.well-known/openid-configuration`);
  const endpoints = [discovery.authorization_endpoint, discovery.token_endpoint];
  if (discovery.issuer !== issuer.url || !endpoints.every((url) => String(url).startsWith("https://"))) {
    throw new Error(`${issuer.url} offers no login by a browser over HTTPS`);
  }
  const [state, nonce, verifier] = [random(), random(), random()];
  const attempt = { issuer, tokenEndpoint: discovery.token_endpoint, state, nonce, verifier, hash: location.hash };
  sessionStorage.setItem(ATTEMPT, JSON.stringify(attempt));
  const parameters = {
    response_type: "code",
    client_id: issuer.clientID,
    redirect_uri: HOME,
    // Each reload would leave an offline session behind.
    scope: issuer.scopes.filter((scope) => scope !== "offline_access").join(" "),
    state,
    nonce,
    code_challenge: base64url(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(verifier))),
    code_challenge_method: "S256",
  };
  const url = new URL(discovery.authorization_endpoint);
  for (const [name, value] of Object.entries(parameters)) url.searchParams.set(name, value);
  location.assign(url);
  return new Promise(() => {});
}

/** Forgets the tokens. The browser stays logged in at the issuer. */
export function logOut() {
  sessionStorage.clear();
  location.replace(HOME);
}

/**
 * Authenticates requests with these tokens, and renews them when they end.
 * @param {Attempt} attempt
 * @param {Awaited<ReturnType<typeof grant>>} tokens
 */
function keep(attempt, tokens) {
  /** @type {Promise<void> | undefined} */
  let renewal;
  const renew = async () => {
    if (!tokens.refresh) throw new ApiError(401, "your login has ended");
    tokens = await grant(attempt, { grant_type: "refresh_token", refresh_token: tokens.refresh });
  };
  authenticate(async () => {
    // An issuer may end a login whose refresh token it sees twice.
    if (Date.now() > tokens.renewAt) await (renewal ??= renew().finally(() => (renewal = undefined)));
    return tokens.id;
  });
}

/**
 * Asks the token endpoint. The daemon checks the signature.
 * @param {Attempt} attempt
 * @param {Record<string, string>} fields
 */
async function grant({ issuer, tokenEndpoint, nonce }, fields) {
  const body = new URLSearchParams({ ...fields, client_id: issuer.clientID });
  const response = await ask(tokenEndpoint, { method: "POST", body });
  if (typeof response.id_token !== "string") throw refusal(response);
  const claims = JSON.parse(atob((response.id_token.split(".")[1] ?? "").replaceAll("-", "+").replaceAll("_", "/")));
  if (
    claims.iss !== issuer.url ||
    ![claims.aud].flat().includes(issuer.clientID) ||
    (fields.code && claims.nonce !== nonce)
  ) {
    throw new ApiError(401, "the token is for another issuer, client or login");
  }
  // By its lifetime, because this machine's clock may be wrong.
  const lifeMs = (claims.exp - claims.iat) * 1000;
  return {
    id: /** @type {string} */ (response.id_token),
    refresh: /** @type {string | undefined} */ (response.refresh_token ?? fields.refresh_token),
    renewAt: Date.now() + Math.max(lifeMs / 2, lifeMs - RENEW_BEFORE_MS),
  };
}

/**
 * @param {string} url
 * @param {RequestInit} request
 * @returns {Promise<any>}
 */
async function ask(url, request = {}) {
  try {
    return await (await fetch(url, { ...request, signal: AbortSignal.timeout(TIMEOUT_MS) })).json();
  } catch {
    throw new ApiError(0, `${url} does not answer, or does not allow the web origin ${location.origin}`);
  }
}

/** @param {{error?: string, error_description?: string}} response */
function refusal({ error = "no token", error_description: description }) {
  return new ApiError(401, plain(`the issuer responds with ${error}${description ? ` (${description})` : ""}`));
}

/** @param {string} key */
function take(key) {
  const value = sessionStorage.getItem(key);
  sessionStorage.removeItem(key);
  return value;
}

function random() {
  return base64url(crypto.getRandomValues(new Uint8Array(32)).buffer);
}

/** @param {ArrayBuffer} buffer */
function base64url(buffer) {
  const text = btoa(String.fromCharCode(...new Uint8Array(buffer)));
  return text.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}
