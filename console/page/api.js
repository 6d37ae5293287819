// Requests to the API, at the page's own origin.

import { withQuery } from "./address.js";
import { plain } from "./text.js";

/** Longer than `hanse console` takes to turn to another region. */
const TIMEOUT_MS = 30_000;
const WATCH_S = 120;
const METADATA = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json";

/** A request has failed. `code` is the HTTP status, or 0 without a response. */
export class ApiError extends Error {
  /**
   * @param {number} code
   * @param {string} message
   */
  constructor(code, message) {
    super(message);
    this.code = code;
  }
}

/** @type {() => Promise<string>} */
let bearer = async () => "";

/**
 * Sets the source of the bearer token.
 * @param {() => Promise<string>} source
 */
export function authenticate(source) {
  bearer = source;
}

/**
 * @param {string} path
 * @param {RequestInit & {headers: Record<string, string>}} request
 */
async function send(path, request) {
  const token = await bearer();
  const headers = token ? { ...request.headers, authorization: `Bearer ${token}` } : request.headers;
  // A mounted cluster could redirect the request.
  const response = await fetch(path, { ...request, headers, cache: "no-store", redirect: "error" }).catch(() => {
    throw new ApiError(0, `${location.host} does not answer`);
  });
  if (response.ok) return response;
  const status = await response.json().catch(() => ({}));
  const isUnknown = response.status === 404 && path.startsWith("/access/") && !status?.details?.name;
  const message = isUnknown ? "this region runs an older release: upgrade it" : status?.message;
  throw new ApiError(response.status, plain(message ?? `the response has status ${response.status}`));
}

/**
 * @param {string} path
 * @param {import("./address.js").Parameters} parameters
 * @returns {Promise<any>}
 */
export async function get(path, parameters = {}, accept = "application/json") {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  return (await send(withQuery(path, parameters), { headers: { accept }, signal })).json();
}

/**
 * Sends a review, and returns its status.
 * @param {string} path
 * @param {object} body
 * @returns {Promise<any>}
 */
async function review(path, body) {
  const [headers, signal] = [{ "content-type": "application/json" }, AbortSignal.timeout(TIMEOUT_MS)];
  return (await (await send(path, { method: "POST", headers, body: JSON.stringify(body), signal })).json()).status;
}

/** @returns {Promise<import("./types").User>} */
export async function whoAmI() {
  const body = { apiVersion: "authentication.k8s.io/v1", kind: "SelfSubjectReview" };
  const path = `/apis/${body.apiVersion}/selfsubjectreviews`;
  // Only a workspace answers a request with impersonation.
  const inRoot = (/** @type {ApiError} */ error) =>
    error.code === 404 ? review(`/clusters/root${path}`, body) : Promise.reject(error);
  const { username, groups = [] } = (await review(path, body).catch(inRoot)).userInfo;
  return { name: username, isAdministrator: groups.includes("system:kcp:admin") || groups.includes("system:masters") };
}

/**
 * Whether the user may do something in a logical cluster.
 * @param {string} cluster
 * @param {object} spec of a SelfSubjectAccessReview
 * @returns {Promise<boolean>}
 */
export async function may(cluster, spec) {
  const body = { apiVersion: "authorization.k8s.io/v1", kind: "SelfSubjectAccessReview", spec };
  return (await review(`/clusters/${cluster}/apis/${body.apiVersion}/selfsubjectaccessreviews`, body)).allowed;
}

/**
 * Watches a collection from now on, and calls `onChange` for its events. Returns when the watch ends.
 * @param {string} path
 * @param {AbortSignal} stop
 * @param {() => void} onChange
 */
export async function watch(path, stop, onChange) {
  const { resourceVersion } = (await get(path, { limit: 1 })).metadata;
  const signal = AbortSignal.any([stop, AbortSignal.timeout(WATCH_S * 1000 + TIMEOUT_MS)]);
  const target = withQuery(path, { watch: "true", resourceVersion, timeoutSeconds: WATCH_S });
  const events = (await send(target, { headers: { accept: METADATA }, signal })).body?.getReader();
  while (events && !(await events.read()).done) onChange();
}

/**
 * Resolves to `otherwise` if the request is forbidden.
 * @template T, U
 * @param {Promise<T>} response
 * @param {() => U | Promise<U>} otherwise
 * @returns {Promise<T | U>}
 */
export function unlessForbidden(response, otherwise) {
  return response.catch((error) => (error.code === 403 ? otherwise() : Promise.reject(error)));
}
