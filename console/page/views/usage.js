// For the owner of a subtree: who uses too much?

import { segment } from "../address.js";
import { get } from "../api.js";
import { h } from "../dom.js";
import { badge, bar, card, choices, command, heading, loaded, notice, ROWS, table, workspaceLink } from "../parts.js";
import { bytes, count, number, sh } from "../text.js";

/** @typedef {import("../types").TopRow} TopRow */

/** From this share on, a budget is nearly used up. */
const NEAR = 0.8;
/** @type {[string, string][]} */
const ORDERS = [
  ["budget", "Share of budget"],
  ["bytes", "Bytes"],
  ["objects", "Objects"],
  ["workspaces", "Workspaces"],
  ["requests", "Requests"],
  ["refusals", "Refusals"],
];

/** @type {import("../types").View} */
export function usage({ query, sources }) {
  const [path, by] = [query.path ?? "root", ORDERS.find(([name]) => name === query.by)?.[0] ?? "budget"];
  const target = `/clusters/${segment(path)}/top`;
  /** @type {import("../live.js").Source<import("../types").Top>} */
  const top = sources.use([path, by], () => get(target, { by, subtrees: "true", limit: ROWS }), {
    intervalMs: 5000,
    list: ["top", path],
  });
  return [
    heading("Usage", `The leading workspaces of ${path}, each with its descendants.`),
    card(
      "Who uses too much?",
      choices("Order", "by", ORDERS, by),
      loaded(top, ({ items, incomplete, minutes }) => [
        [
          ...new Set(
            incomplete.map(
              ({ region, reason }) =>
                `Region ${region} ${reason}, so its part is missing, except in budgets that it has reported on.`,
            ),
          ),
        ].map((text) => notice("warn", text)),
        by === "budget" && verdict(items),
        table(
          ["Workspace", "Fullest budget", "Bytes", "Objects", "Workspaces", "Requests", "Refusals"],
          items.map(row),
          "No workspace has any.",
        ),
        h(
          "p.note.result",
          {},
          `${count(items.length, "workspace")}. Requests and refusals are those of ${minutes} minutes.`,
        ),
      ]),
      command(sh`hanse top :${path} --subtrees --by ${by}`),
    ),
  ];
}

/** @param {TopRow[]} items */
function verdict(items) {
  const [first, ...others] = items.filter(({ budget }) => budget && budget.used >= NEAR * Math.max(budget.limit, 1));
  if (!first?.budget) return notice("good", h("strong", {}, "No workspace is near its budget"));
  const state = first.budget.used >= first.budget.limit ? "has used up a budget" : "is near a budget";
  return notice(
    "warn",
    h("strong", {}, `${first.path} ${state}`, others.length > 0 && `; ${others.length} more above ${NEAR * 100} %`),
    h("p", {}, "A full budget refuses writes that add to it. To raise it:"),
    command(sh`hanse ws budget :${first.path} --${first.budget.measure} AMOUNT`),
  );
}

/** @param {TopRow} item */
function row(item) {
  return {
    key: item.path,
    cells: [
      [workspaceLink(item.path), h("span.tag", {}, item.region)],
      item.budget ? budgetBar(item.budget) : h("span.note", {}, "no limit"),
      bytes(item.bytes),
      ...[item.objects, item.workspaces, item.requests].map(number),
      item.refusals > 0 ? badge("warn", number(item.refusals)) : "0",
    ],
  };
}

/** @param {NonNullable<TopRow["budget"]>} budget */
export function budgetBar({ measure, used, limit }) {
  const [share, amount] = [used / Math.max(limit, 1), measure.endsWith("bytes") ? bytes : number];
  const unit = { bytes: "", "published-bytes": " published", depth: " levels" }[measure] ?? ` ${measure}`;
  const text = `${Math.floor(share * 100)} %: ${amount(used)} of ${amount(limit)}${unit}`;
  const tone = share >= 1 ? "bad" : share >= NEAR ? "warn" : "none";
  return bar(share, tone === "none" ? text : badge(tone, text), tone);
}
