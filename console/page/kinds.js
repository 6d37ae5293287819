// Finds a workspace, the kinds that its bindings serve, and their objects.

import { ApiError, get, unlessForbidden } from "./api.js";
import { resourceName } from "./text.js";

/** @typedef {import("./types").Binding} Binding */
/** @typedef {import("./types").Kind} Kind */

const DISCOVERY = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
const BUILT_IN = ["tenancy.kcp.io", "topology.kcp.io", "migration.kcp.io"];
const PLAN = "extra.apis.kcp.io/hanse-delivery";
const BINDINGS_MAX = 100;
const SCAN_PAGE = 250;
/** A search ends after so many objects, because the API cannot search. */
export const SCANNED_MAX = 10_000;

/**
 * A workspace that the user may enter, with its region.
 * @param {string} path
 */
export async function locate(path) {
  /** @type {import("./types").Tree} */
  const { workspace, regions, incomplete } = await get("/access/tree", { under: path, limit: 1 });
  if (workspace) return { ...workspace, home: regions.find(({ name }) => name === workspace.region) };
  const unknown = incomplete.length > 0 ? ` It may be in a region that is away: ${incomplete.join(", ")}.` : "";
  throw new ApiError(403, `You may not enter ${path}, or it does not exist.${unknown}`);
}

/**
 * The bindings of a logical cluster that the user sees, and the kinds among theirs that can be ordered.
 * @param {string} cluster
 * @param {string} namespace
 * @returns {Promise<{bindings: Binding[], kinds: Kind[]}>}
 */
export async function served(cluster, namespace) {
  const base = `/clusters/${cluster}`;
  const [listed, ...documents] = await Promise.all([
    unlessForbidden(get(`${base}/apis/apis.kcp.io/v1alpha2/apibindings`, { limit: BINDINGS_MAX }), () =>
      get(`${base}/access/bindings`, { namespace: namespace || "default" }),
    ),
    get(`${base}/api`, {}, DISCOVERY),
    get(`${base}/apis`, {}, DISCOVERY),
  ]);
  const isBuiltIn = (/** @type {Binding} */ { spec: { reference } }) =>
    reference.export.path === "root" && BUILT_IN.includes(reference.export.name);
  /** @type {Binding[]} */
  const bindings = listed.items.filter((/** @type {Binding} */ own) => !isBuiltIn(own)).slice(0, BINDINGS_MAX);
  const groups = documents.flatMap((document) => document.items);
  return { bindings, kinds: bindings.flatMap((binding) => kindsOf(binding, groups, base)) };
}

/**
 * @param {Binding} binding
 * @param {any[]} groups of aggregated discovery, each with its preferred version first
 * @param {string} base
 * @returns {Kind[]}
 */
function kindsOf(binding, groups, base) {
  const orders = orderedByPlan(binding);
  return (binding.status?.boundResources ?? []).flatMap((bound) => {
    const [name, group, plural] = [resourceName(bound), bound.group ?? "", bound.resource ?? ""];
    for (const { version, resources = [] } of groups.find((own) => (own.metadata.name ?? "") === group)?.versions ??
      []) {
      const found = resources.find((/** @type {any} */ own) => own.resource === plural && own.verbs.includes("create"));
      if (!found || (orders && !orders.includes(name))) continue;
      const api = group ? `${base}/apis/${group}/${version}` : `${base}/api/${version}`;
      const hasStatus = found.subresources?.some((/** @type {any} */ own) => own.subresource === "status") ?? false;
      return {
        name,
        kind: found.responseKind.kind,
        group,
        plural,
        api,
        isNamespaced: found.scope === "Namespaced",
        hasStatus,
        binding,
      };
    }
    return [];
  });
}

/**
 * The resources that consumers write, if the export delivers to a cluster. Its other resources are results.
 * @param {Binding} binding
 * @returns {string[] | undefined}
 */
function orderedByPlan(binding) {
  try {
    const { orders } = JSON.parse(binding.metadata.annotations?.[PLAN] ?? "");
    return Array.isArray(orders) ? orders : undefined;
  } catch {
    return undefined;
  }
}

/**
 * The path of a kind's objects in a namespace, or in all.
 * @param {Pick<Kind, "api" | "plural" | "isNamespaced">} kind
 * @param {string} namespace
 */
export function collection({ api, plural, isNamespaced }, namespace) {
  return isNamespaced && namespace ? `${api}/namespaces/${namespace}/${plural}` : `${api}/${plural}`;
}

/**
 * Calls `list` for the given namespace. Without one it tries all. If that is forbidden, it falls back to `default`.
 * @template T
 * @param {string} namespace
 * @param {(namespace: string) => Promise<T>} list
 * @returns {Promise<T & {hasFallenBack: boolean}>}
 */
export function inNamespace(namespace, list) {
  const ask = async (/** @type {string} */ own) => ({ ...(await list(own)), hasFallenBack: own !== namespace });
  return namespace ? ask(namespace) : unlessForbidden(ask(""), () => ask("default"));
}

/**
 * Reads a collection page by page, and keeps `wanted` matches after the first `skipped`.
 * @param {string} path
 * @param {{matches?: (order: import("./types").Order) => boolean, skipped: number, wanted: number}} search
 * @returns {Promise<{items: import("./types").Order[], hasMore: boolean, isCut: boolean}>}
 */
export async function scan(path, { matches, skipped, wanted }) {
  const limit = matches ? SCAN_PAGE : Math.min(SCAN_PAGE, skipped + wanted + 1);
  const items = [];
  let [token, scanned, found] = ["", 0, 0];
  do {
    const page = await get(path, { limit, continue: token });
    for (const item of page.items.filter(matches ?? Boolean)) {
      if (++found > skipped + wanted) return { items, hasMore: true, isCut: false };
      if (found > skipped) items.push(item);
    }
    [token, scanned] = [page.metadata.continue, scanned + limit];
  } while (token && scanned < SCANNED_MAX);
  return { items, hasMore: false, isCut: Boolean(token) };
}
