// Lists of exports: those that a user may bind, and those that a provider serves.

import { link } from "../address.js";
import { get } from "../api.js";
import { h } from "../dom.js";
import { card, command, field, heading, loaded, notice, pager, ROWS, table } from "../parts.js";
import { count, plain, resourceName, sh } from "../text.js";

/** @typedef {import("../types").Export} Export */
/** @typedef {import("../dom.js").Content} Content */

/** Of an export's resources and claims, so many are named. */
const NAMED_MAX = 8;

/** @type {import("../types").View} */
export function catalog({ query, sources }) {
  const target = query.path ? sh` -w :${query.path}` : "";
  const claim = (/** @type {import("../types").Claim} */ own) =>
    `${resourceName(own)} (${own.verbs?.includes("*") ? "all verbs" : own.verbs?.join(", ")})`;
  const cells = (/** @type {Export} */ own) => [
    [
      `${own.path}:${own.name}`,
      h("span.tag", {}, own.region),
      command(sh`hanse api bind :${`${own.path}:${own.name}`}` + target),
    ],
    names(own.resources.map(resourceName)),
    names(own.claims.map(claim)),
  ];
  const empty = "You may bind no such export. A provider allows it with hanse api publish --for.";
  return [
    heading(
      "Catalog",
      `The APIs that you may bind. After that, you can order their kinds in ${query.path ?? "your workspace"}.`,
    ),
    card(
      "What may I order?",
      list({ query, sources }, "bind", ["API", "Offers", "Asks for your"], cells, empty),
      command("hanse api catalog"),
    ),
  ];
}

/** @type {import("../types").View} */
export function exportsOfMine({ query, sources }) {
  const cells = (/** @type {Export} */ own) => [
    h("a", { href: link("consumers", { export: `${own.path}:${own.name}` }) }, `${own.path}:${own.name}`),
    own.region,
    names(own.resources.map(resourceName)),
  ];
  return [
    heading("My APIs", "The exports whose consumers you may see. Open one to see who uses it."),
    card(
      "Exports",
      list({ query, sources }, "serve", ["API", "Region", "Offers"], cells, "You serve no such export."),
      command("hanse api publish --help"),
    ),
  ];
}

/**
 * @param {{query: import("../address.js").Query, sources: import("../live.js").Sources}} context
 * @param {"bind" | "serve"} may
 * @param {string[]} columns
 * @param {(item: Export) => Content[]} cells
 * @param {string} empty
 */
function list({ query, sources }, may, columns, cells, empty) {
  const parameters = { may, search: query.search?.trim(), continue: query.after, limit: ROWS };
  /** @type {import("../live.js").Source<import("../types").Exports>} */
  const source = sources.use([parameters], () => get("/access/exports", parameters), { intervalMs: 5000, list: [may] });
  return [
    field("Search APIs and their kinds"),
    loaded(source, ({ items, total = items.length, incomplete, metadata }) => [
      incomplete.map((name) => notice("warn", `The exports of region ${name} are not known here now.`)),
      table(
        columns,
        items.slice(0, ROWS).map((item) => ({ key: `${item.cluster}:${item.name}`, cells: cells(item) })),
        empty,
      ),
      pager(count(total, "API"), metadata?.continue),
    ]),
  ];
}

/** @param {string[]} all */
function names(all) {
  if (all.length === 0) return h("span.note", {}, "nothing");
  const rest = all.length > NAMED_MAX && h("li.note", {}, `and ${all.length - NAMED_MAX} more`);
  return h(
    "ul.plain",
    {},
    all.slice(0, NAMED_MAX).map((name) => h("li", {}, plain(name))),
    rest,
  );
}
