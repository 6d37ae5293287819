// Whether an order is ready, and what in its binding keeps it from that.

import { plain, resourceName, sh } from "./text.js";

/** @typedef {import("./types").Finding} Finding */
/** @typedef {import("./types").Condition} Condition */

/** The types of conditions that say that all is well, the most telling first. */
const READY = ["Ready", "Available", "Complete", "Succeeded", "Established"];
const GOOD_PHASES = ["Ready", "Running", "Bound", "Active", "Available", "Succeeded"];

/**
 * @param {{status?: any}} object
 * @returns {Condition[]}
 */
export function conditionsOf({ status }) {
  return Array.isArray(status?.conditions) ? status.conditions.filter((/** @type {any} */ own) => own?.type) : [];
}

/**
 * The state of an order, by the conventions of Kubernetes. The tone `none` means that its status follows none of them.
 * @param {import("./types").Order} order
 * @param {boolean} hasStatus Whether its kind has the subresource.
 * @returns {Finding}
 */
export function readiness(order, hasStatus) {
  const { metadata, spec, status } = order;
  if (metadata.deletionTimestamp) {
    return { tone: "warn", title: "Being deleted", detail: plain(`It waits for ${metadata.finalizers?.join(", ")}.`) };
  }
  const find = (/** @type {string} */ type) => conditionsOf(order).find((own) => own.type === type);
  const [delivered, failed, ready] = [find("Delivered"), find("Failed"), READY.map(find).find(Boolean)];
  if (delivered && delivered.status !== "True") return { tone: "bad", title: "Not delivered", detail: why(delivered) };
  if (failed?.status === "True") return { tone: "bad", title: "Failed", detail: why(failed) };
  const seen = amount(ready?.observedGeneration ?? status?.observedGeneration ?? delivered?.observedGeneration);
  if (seen < (metadata.generation ?? 0)) {
    return { tone: "warn", title: "Waiting", detail: "The provider has not seen the last change yet." };
  }
  if (ready && ready.status !== "True") return { tone: "bad", title: "Not ready", detail: why(ready) };
  const [wanted, running] = [spec?.template ? amount(spec.replicas) : NaN, amount(status?.readyReplicas ?? 0)];
  if (typeof status?.replicas === "number" && running < wanted) {
    return { tone: "warn", title: "Not ready", detail: `${running} of ${wanted} replicas are ready.` };
  }
  if (ready) return { tone: "good", title: plain(ready.type) };
  if (typeof status?.phase === "string") {
    const tone = GOOD_PHASES.includes(status.phase) ? "good" : /fail|error|lost/i.test(status.phase) ? "bad" : "warn";
    return { tone, title: plain(status.phase), detail: plain(status.message) };
  }
  if (running >= wanted) return { tone: "good", title: "Ready" };
  if (delivered) return { tone: "none", title: "Delivered" };
  if (hasStatus && Object.keys(status ?? {}).length === 0) {
    return { tone: "warn", title: "Waiting", detail: "The provider has written no status yet." };
  }
  return { tone: "none", title: "Stored", detail: "Its status does not say whether it is ready." };
}

/**
 * A comparison with anything but a number is false.
 * @param {unknown} value
 */
function amount(value) {
  return typeof value === "number" ? value : NaN;
}

/** @param {Finding} state */
export function isUnready({ tone }) {
  return tone === "bad" || tone === "warn";
}

/** @param {Condition} condition */
export function why({ reason, message }) {
  return [reason, message].filter(Boolean).map(plain).join(": ");
}

/** @param {import("./types").Binding} binding */
export function exportOf({ metadata, spec }) {
  return `${spec.reference.export.path || metadata.annotations?.["kcp.io/path"]}:${spec.reference.export.name}`;
}

/**
 * What keeps a binding's provider from serving its orders.
 * @param {import("./types").Binding} binding
 * @param {string} path of its workspace
 * @returns {Finding[]}
 */
export function obstacles(binding, path) {
  const { metadata, spec, status = {} } = binding;
  const [name, conditions] = [exportOf(binding), conditionsOf(binding)];
  const next = sh`hanse api status ${metadata.name} -w :${path}`;
  /** @type {Finding[]} */
  const found = [];
  if (metadata.deletionTimestamp) found.push({ tone: "warn", title: `${name} is being unbound`, next });
  const errors = new Set(conditions.filter((own) => own.severity === "Error").map((own) => plain(own.message)));
  if (errors.size > 0 || status.phase !== "Bound") {
    found.push({ tone: "bad", title: `The binding of ${name} has a problem`, detail: [...errors].join("; "), next });
  }
  const watching = conditions.find((own) => own.type === "ProviderWatching");
  if (watching?.status === "False") {
    found.push({
      tone: "bad",
      title: `No controller of ${name} serves this workspace`,
      detail: plain(watching.message),
      next,
    });
  }
  const applied = (status.appliedPermissionClaims ?? []).map(resourceName);
  const lacking = (status.exportPermissionClaims ?? []).filter((claim) => !applied.includes(resourceName(claim)));
  const isDecided = (/** @type {import("./types").Claim} */ claim) =>
    spec.permissionClaims?.some(
      (own) =>
        resourceName(own) === resourceName(claim) && (!own.identityHash || own.identityHash === claim.identityHash),
    );
  for (const [state, claims] of Object.entries({
    undecided: lacking.filter((own) => !isDecided(own)),
    rejected: lacking.filter(isDecided),
  })) {
    if (claims.length === 0) continue;
    found.push({
      tone: "warn",
      title: plain(`Claims of ${name} are ${state}: ${claims.map(resourceName).join(", ")}`),
      detail: "The provider may need them. The command explains each one, and how to accept it.",
      // By id, because another workspace may have taken the path.
      next: sh`hanse api bind :${`${status.apiExportClusterName}:${spec.reference.export.name}`} -w :${path}`,
    });
  }
  return found;
}
