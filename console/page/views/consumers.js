// For a provider: who uses my API in which version, does my controller serve them all, and which claims are undecided?

import { link } from "../address.js";
import { get } from "../api.js";
import { h } from "../dom.js";
import {
  badge,
  bar,
  card,
  choices,
  command,
  field,
  finding,
  heading,
  loaded,
  notice,
  pager,
  ROWS,
  table,
} from "../parts.js";
import { count, number, plain, sh } from "../text.js";

/** @typedef {import("../types").Consumers} Consumers */
/** @typedef {import("../types").Tally} Tally */

const BARS_MAX = 8;

/** @type {import("../types").View} */
export function consumers({ query, sources }) {
  const { export: name = "", only, after } = query;
  const parameters = { export: name, search: query.search?.trim(), only, continue: after, limit: ROWS };
  /** @type {import("../live.js").Source<Consumers>} */
  const page = sources.use([parameters], () => get("/access/consumers", parameters), { list: [name] });
  const columns = ["Workspace", "Region", "Version", "Objects", "Controller", "Claims"];
  return [
    heading(name, "The workspaces that bind this API, in all regions.", [["My APIs", link("apis")]]),
    loaded(page, (value) => [
      Object.entries(value.incomplete).map(([region, why]) =>
        notice("warn", `The consumers in region ${region} are missing: ${why}.`),
      ),
      h("div.columns.three", {}, versions(value), service(value, name), claims(value, name)),
    ]),
    card(
      "Consumers",
      field("Search paths"),
      choices("Filter", "only", [
        ["", "All"],
        ["behind", "Behind"],
        ["unwatched", "Not served"],
        ["undecided", "Undecided claims"],
      ]),
      page.value && [
        table(columns, page.value.items.map(row), "No workspace matches."),
        pager(count(page.value.total, "consumer"), page.value.metadata.continue),
      ],
      command(sh`hanse api consumers :${name}`),
    ),
  ];
}

/**
 * @param {Consumers} consumers
 * @param {"consumers" | "behind" | "watched" | "unwatched" | "undecided"} figure
 */
function sum({ regions }, figure) {
  return Object.values(regions).reduce((total, tally) => total + tally[figure], 0);
}

/**
 * A bar for each name, over all regions, the largest first.
 * @param {Consumers} consumers
 * @param {"versions" | "undecidedClaims"} counts
 */
function bars(consumers, counts) {
  /** @type {Map<string, number>} */
  const sums = new Map();
  for (const [name, amount] of Object.values(consumers.regions).flatMap((tally) => Object.entries(tally[counts]))) {
    sums.set(name, (sums.get(name) ?? 0) + amount);
  }
  const [largest, all] = [[...sums].sort((a, b) => b[1] - a[1]).slice(0, BARS_MAX), sum(consumers, "consumers")];
  return largest.map(([name, amount]) => bar(amount / all, `${plain(name)}: ${number(amount)} of ${number(all)}`));
}

/**
 * The tone of good news, which may not hold for a region that is missing.
 * @param {Consumers} consumers
 * @returns {[import("../types").Tone, string]}
 */
function assurance({ incomplete }) {
  return Object.keys(incomplete).length > 0 ? ["none", ", in the regions that answer"] : ["good", ""];
}

/** @param {Consumers} value */
function versions(value) {
  const [all, behind] = [sum(value, "consumers"), sum(value, "behind")];
  const detail = behind > 0 ? `Behind the export's schemas: ${number(behind)}.` : undefined;
  const [tone, where] = assurance(value);
  return card(
    "Who uses my API, in which version?",
    finding({ tone: behind > 0 ? "warn" : tone, title: `${count(all, "consumer")}${where}`, detail }),
    bars(value, "versions"),
    all > 0 && h("p.note", {}, "A consumer counts for each version in which its objects may be stored."),
  );
}

/**
 * @param {Consumers} value
 * @param {string} name
 */
function service(value, name) {
  const [unwatched, [tone, where]] = [sum(value, "unwatched"), assurance(value)];
  const unknown = sum(value, "consumers") - sum(value, "watched");
  const regions = Object.entries(value.regions)
    .filter(([, tally]) => tally.consumers > 0)
    .sort((a, b) => b[1].unwatched - a[1].unwatched);
  const served = (/** @type {[string, Tally]} */ [region, { consumers, watched }]) =>
    bar(watched / consumers, `${region}: ${number(watched)} of ${number(consumers)} served`);
  return card(
    "Does my controller serve them all?",
    unwatched > 0
      ? finding({
          tone: "bad",
          title: `No: nobody watches ${count(unwatched, "consumer")}`,
          next: sh`hanse api run --export :${name} -- CONTROLLER`,
        })
      : finding(
          unknown > 0
            ? { tone: "none", title: `Not known for ${count(unknown, "consumer")}` }
            : { tone, title: `Yes${where}` },
        ),
    regions.slice(0, BARS_MAX).map(served),
    h("p.note", {}, "A consumer counts as served for about three minutes after its last watch."),
  );
}

/**
 * @param {Consumers} value
 * @param {string} name
 */
function claims(value, name) {
  const [undecided, [tone, where]] = [sum(value, "undecided"), assurance(value)];
  const title = `Undecided in ${count(undecided, "consumer")}`;
  return card(
    "Which claims are undecided?",
    undecided > 0
      ? finding({ tone: "warn", title, detail: "They read and decide them with:", next: sh`hanse api bind :${name}` })
      : finding({ tone, title: `None${where}` }),
    bars(value, "undecidedClaims"),
  );
}

/** @param {import("../types").Consumer} consumer */
function row({ path, binding, region, phase, versions, upToDate, objects, providerWatching, claims }) {
  const decided = (/** @type {import("../types").Tone} */ tone, /** @type {keyof typeof claims} */ state) =>
    claims[state].length > 0 && h("div", {}, badge(tone, plain(`${state}: ${claims[state].join(", ")}`)));
  return {
    key: `${path}/${binding}`,
    cells: [
      path,
      region,
      [versions.join(", "), " ", phase !== "Bound" ? badge("warn", phase) : !upToDate && badge("warn", "behind")],
      number(Object.values(objects).reduce((total, amount) => total + amount, 0)),
      providerWatching === null
        ? badge("none", "Not known")
        : providerWatching
          ? badge("good", "Watches")
          : badge("bad", "Does not watch"),
      [decided("good", "accepted"), decided("none", "rejected"), decided("warn", "undecided")],
    ],
  };
}
