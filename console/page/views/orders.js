// The orders of one kind in a workspace, each with its state.

import { link, segment } from "../address.js";
import { ApiError } from "../api.js";
import { h } from "../dom.js";
import { collection, inNamespace, locate, scan, SCANNED_MAX, served } from "../kinds.js";
import { badge, card, choices, command, field, heading, loaded, notice, pager, ROWS, table } from "../parts.js";
import { isUnready, readiness } from "../readiness.js";
import { age, count, number, sh } from "../text.js";

/** @typedef {import("../types").Kind} Kind */
/** @typedef {import("../types").Order} Order */

export const ONLY_DEFAULT = "You may not list all namespaces. This is the namespace default: type another to see it.";

/**
 * The kind that the address names.
 * @param {import("../live.js").Sources} sources
 * @param {import("../address.js").Query} query
 */
export function kindSource(sources, { path = "root", kind: name, namespace = "" }) {
  return sources.use(
    ["kind", path, name, namespace],
    async () => {
      const { cluster } = await locate(path);
      const kind = (await served(cluster, segment(namespace))).kinds.find((own) => own.name === name);
      if (!kind) throw new ApiError(403, `${path} binds no ${name}, or you may not list them in this namespace.`);
      return { ...kind, cluster };
    },
    { intervalMs: 5000, list: ["kind", path, name] },
  );
}

/**
 * The pages that lead to a workspace.
 * @param {string} path
 * @returns {[string, string][]}
 */
export function above(path) {
  return [
    ["Workspaces", link("workspaces")],
    [path, link("workspace", { path })],
  ];
}

/** @type {import("../types").View} */
export function orders({ query, sources }) {
  const { path = "root", kind: name = "", only, after } = query;
  const [namespace, search, skipped] = [
    segment(query.namespace ?? ""),
    query.search?.trim().toLowerCase() ?? "",
    Number(after) || 0,
  ];
  const draw = (/** @type {Kind} */ kind) => {
    const matches = (/** @type {Order} */ order) =>
      order.metadata.name.toLowerCase().includes(search) && (!only || isUnready(readiness(order, kind.hasStatus)));
    const wanted = { matches: search || only ? matches : undefined, skipped, wanted: ROWS };
    const load = () => inNamespace(namespace, (own) => scan(collection(kind, own), wanted));
    const page = sources.use([search, only, skipped], load, {
      watch: collection(kind, namespace),
      intervalMs: 5000,
      list: [path, name],
    });
    return loaded(page, ({ items, hasMore, isCut, hasFallenBack }) => [
      hasFallenBack && notice("none", ONLY_DEFAULT),
      table(
        ["Name", "Namespace", "State", "Age"],
        items.map((order) => row(order, kind, path)),
        "No order matches.",
      ),
      isCut &&
        notice("none", `The search has ended after ${number(SCANNED_MAX)} objects. Name a namespace, or use kubectl.`),
      pager(`${count(items.length, "order")} on this page`, hasMore && skipped + ROWS),
    ]);
  };
  return [
    heading(name, `The orders of this kind in ${path}.`, above(path)),
    card(
      "Orders",
      h("div.fields", {}, field("Search names"), field("Namespace", "namespace")),
      choices("State", "only", [
        ["", "All"],
        ["unready", "Not ready"],
      ]),
      loaded(kindSource(sources, query), draw),
      command(
        sh`hanse ws :${path} && kubectl get ` + (namespace ? sh`--namespace=${namespace}` : "-A") + sh` -- ${name}`,
      ),
      command(sh`kubectl explain -- ${name}`),
    ),
  ];
}

/**
 * @param {Order} order
 * @param {Kind} kind
 * @param {string} path
 */
function row(order, kind, path) {
  const [{ name, namespace, uid, creationTimestamp }, state] = [order.metadata, readiness(order, kind.hasStatus)];
  return {
    key: uid,
    cells: [
      h("a", { href: link("order", { path, kind: kind.name, namespace, name }) }, name),
      namespace ?? "",
      [badge(state.tone, state.title), isUnready(state) && h("p.note", {}, state.detail)],
      age(creationTimestamp),
    ],
  };
}
