// One workspace: where it lives, what may be ordered there, and which orders are not ready.

import { link, segment } from "../address.js";
import { get, may, unlessForbidden } from "../api.js";
import { h } from "../dom.js";
import { collection, inNamespace, locate, served } from "../kinds.js";
import {
  badge,
  card,
  command,
  facts,
  field,
  finding,
  heading,
  loaded,
  moveBar,
  notice,
  pager,
  ROWS,
  survival,
  table,
} from "../parts.js";
import { exportOf, isUnready, obstacles, readiness } from "../readiness.js";
import { count, number, sh } from "../text.js";
import { ONLY_DEFAULT } from "./orders.js";
import { budgetBar } from "./usage.js";
import { absence, state } from "./workspaces.js";

/** @typedef {import("../types").Kind} Kind */
/** @typedef {Awaited<ReturnType<typeof locate>>} Located */
/** @typedef {Awaited<ReturnType<typeof survey>>} Survey */

/** So many objects of each kind are examined. */
const SAMPLE = 100;
const UNREADY_MAX = 10;

/** @type {import("../types").View} */
export function workspace({ query, sources }) {
  const [{ path = "root", search = "", after }, namespace] = [query, segment(query.namespace ?? "")];
  const located = sources.use(["locate", path], () => locate(path));
  const draw = (/** @type {Located} */ found) => {
    const { cluster, home } = found;
    const move = sources.use(["move", cluster], () => unlessForbidden(get(`/clusters/${cluster}/move`), () => null));
    const top = [home?.reachable === false && notice("warn", absence(home)), summary(found, move.value)];
    if (found.mark === "mount") return top;
    const offered = sources.use(
      [cluster, namespace, search, after],
      () => survey(cluster, namespace, search.trim(), Number(after) || 0),
      { intervalMs: 5000, list: ["kinds", cluster] },
    );
    /** @type {import("../live.js").Source<import("../types").Budgets>} */
    const budgets = sources.use(["budget", cluster], () => get(`/clusters/${cluster}/budget`), { intervalMs: 10_000 });
    const seesUsage = sources.use(
      ["top", cluster],
      () => may(cluster, { nonResourceAttributes: { verb: "get", path: "/top" } }),
      { intervalMs: 15_000 },
    );
    return [
      top,
      card(
        "Why is my order not ready?",
        loaded(offered, (value) => unready(value, found.path)),
      ),
      card(
        "What may I order?",
        h("div.fields", {}, field("Search kinds"), field("Namespace", "namespace")),
        loaded(offered, (value) => kindTable(value, found.path, namespace)),
        h("p", {}, h("a", { href: link("catalog", { path: found.path }) }, "Bind another API from the catalog")),
      ),
      card(
        "Budgets",
        loaded(budgets, budgetTable),
        seesUsage.value && h("p", {}, h("a", { href: link("usage", { path: found.path }) }, "Who uses most here?")),
        command(sh`hanse ws budget :${found.path}`),
      ),
    ];
  };
  return [
    heading(path, "Where this workspace lives, and how its orders are.", [["Workspaces", link("workspaces")]]),
    loaded(located, draw),
  ];
}

/**
 * @param {Located} found
 * @param {import("../types").Move | null | undefined} move
 */
function summary(found, move) {
  const { path, region, home, descendants, message } = found;
  const below = h("a", { href: link("workspaces", { under: path }) }, count(descendants, "workspace"));
  return card(
    found.mark === "mount" ? "Mounted cluster" : "Workspace",
    facts([
      ["State", state(found, home)],
      ["Region", region],
      ["Survives", survival(home?.survives)],
      ["Below it", descendants > 0 ? below : "nothing"],
    ]),
    message && notice("warn", message),
    move?.phase === "Withdrawn" && notice("warn", `The move to ${move.to} was withdrawn: ${move.message}`),
    (move?.phase === "Copying" || move?.phase === "Switching") && moveBar(move),
    command(sh`hanse ws :${path}`),
  );
}

/**
 * The bindings, and one page of their kinds with a sample of each kind's objects.
 * @param {string} cluster
 * @param {string} namespace
 * @param {string} search
 * @param {number} skipped
 */
async function survey(cluster, namespace, search, skipped) {
  const { bindings, kinds } = await served(cluster, namespace);
  const matching = kinds.filter(({ name, kind }) => `${name} ${kind}`.toLowerCase().includes(search.toLowerCase()));
  const rows = await Promise.all(
    matching.slice(skipped, skipped + ROWS).map((kind) => sample(cluster, kind, namespace)),
  );
  return { bindings, rows, total: matching.length, next: skipped + ROWS < matching.length && skipped + ROWS };
}

/**
 * @param {string} cluster
 * @param {Kind} kind
 * @param {string} namespace
 */
async function sample(cluster, kind, namespace) {
  const place = kind.isNamespaced ? namespace || "default" : "";
  const [mayCreate, page] = await Promise.all([
    may(cluster, {
      resourceAttributes: { verb: "create", group: kind.group, resource: kind.plural, namespace: place },
    }),
    // One kind can fail alone, as when its conversion webhook is down.
    inNamespace(namespace, (own) => get(collection(kind, own), { limit: SAMPLE })).catch((error) => ({ error })),
  ]);
  /** @type {import("../types").Order[]} */
  const items = page.items ?? [];
  const states = items.map((order) => ({ metadata: order.metadata, state: readiness(order, kind.hasStatus) }));
  return {
    kind,
    mayCreate,
    place,
    error: /** @type {import("../api.js").ApiError | undefined} */ (page.error),
    count: items.length,
    isCut: Boolean(page.metadata?.continue),
    hasFallenBack: Boolean(page.hasFallenBack),
    unready: states.filter(({ state }) => isUnready(state)),
  };
}

/**
 * @param {Survey} survey
 * @param {string} path
 */
function unready({ bindings, rows, total }, path) {
  const all = rows.flatMap(({ kind, unready }) => unready.map((order) => ({ kind, ...order })));
  const lines = all.slice(0, UNREADY_MAX).map(({ kind, metadata: { name, namespace, uid }, state }) => ({
    key: uid,
    cells: [
      h("a", { href: link("order", { path, kind: kind.name, namespace, name }) }, name),
      kind.kind,
      namespace ?? "",
      [badge(state.tone, state.title), h("p.note", {}, state.detail)],
    ],
  }));
  const isPartial = rows.length < total || rows.some((row) => row.isCut);
  const isWhole = !isPartial && rows.length > 0 && !rows.some((row) => row.error || row.hasFallenBack);
  return [
    table(
      ["Order", "Kind", "Namespace", "State"],
      lines,
      isWhole ? badge("good", "No order waits.") : "None of the orders counted below waits.",
    ),
    rows.some((row) => row.hasFallenBack) && h("p.note", {}, ONLY_DEFAULT),
    (isPartial || all.length > UNREADY_MAX) &&
      h(
        "p.note",
        {},
        `This shows at most ${UNREADY_MAX} among the first ${SAMPLE} orders of each kind below. Open a kind for all.`,
      ),
    bindings
      .flatMap((binding) => obstacles(binding, path))
      .slice(0, UNREADY_MAX)
      .map(finding),
  ];
}

/**
 * @param {Survey} survey
 * @param {string} path
 * @param {string} namespace
 */
function kindTable({ rows, total, next }, path, namespace) {
  const lines = rows.map(({ kind, mayCreate, place, error, count: found, isCut, unready }) => ({
    key: kind.name,
    cells: [
      [h("a", { href: link("orders", { path, kind: kind.name, namespace }) }, kind.kind), h("p.note", {}, kind.name)],
      exportOf(kind.binding),
      badge(mayCreate ? "good" : "none", `${mayCreate ? "Yes" : "No"}${place ? `, in ${place}` : ""}`),
      error
        ? h("span.note", {}, error.code === 403 ? "you may not list them" : error.message)
        : [
            `${number(found)}${isCut ? " or more" : ""}`,
            unready.length > 0 && [", ", badge("warn", `${unready.length} not ready`)],
          ],
    ],
  }));
  return [
    table(
      ["Kind", "From", "You may order", "Orders"],
      lines,
      "No such API is bound here. If your role is in one namespace, type its name.",
    ),
    pager(count(total, "kind"), next),
  ];
}

/** @param {import("../types").Budgets} budgets */
function budgetTable({ items }) {
  const rows = items.flatMap(({ path, budgets }) => {
    const limited = Object.entries(budgets).flatMap(([measure, { used, limit }]) =>
      limit === null ? [] : [{ measure, used, limit }],
    );
    const bars = h("div.bars", {}, limited.map(budgetBar));
    return limited.length > 0 ? [{ key: path, cells: [path, bars] }] : [];
  });
  return table(["With its descendants", "Use"], rows.slice(0, ROWS), "No budget limits this workspace.");
}
