// For the owner: is the platform well, and what would be lost if a site burned now?

import { link } from "../address.js";
import { get } from "../api.js";
import { h } from "../dom.js";
import { leaderOf, loss, roleOf, siteOf, sitesOf } from "../region.js";
import {
  badge,
  card,
  choices,
  command,
  facts,
  finding,
  heading,
  loaded,
  moveBar,
  notice,
  pager,
  ROWS,
  survival,
  table,
  workspaceLink,
} from "../parts.js";
import { isFaulty, links, linkText, siteMap, sites } from "../site_map.js";
import { count, number, span } from "../text.js";

/** @typedef {import("../types").Status} Status */
/** @typedef {import("../types").Region} Region */
/** @typedef {import("../types").Tree} Tree */

/** The rows of each short list. */
const SHORT = 8;

/** @type {import("../types").View} */
export function platform({ query, sources }) {
  /** @type {import("../live.js").Source<Status>} */
  const status = sources.use(["status"], () => get("/admin/status"));
  /** @type {import("../live.js").Source<Tree>} */
  const tree = sources.use(["tree"], () => get("/access/tree", { limit: 1 }), { intervalMs: 10_000 });
  const mounts = sources.use(["mounts"], loadMounts, { intervalMs: 5000 });
  const residents = (/** @type {Region} */ region) =>
    tree.value?.regions.find(({ name }) => name === region.region)?.workspaces ?? leaderOf(region)?.workspaces ?? 0;
  const draw = (/** @type {Status} */ value) => {
    const all = sites(value);
    const chosen =
      (all.find(({ name }) => name === query.site) ?? all.find(({ up }) => up === 0) ?? all[0])?.name ?? "";
    const hit = value.regions.filter((region) => sitesOf(region).includes(chosen));
    return [
      verdict(value, mounts.value?.unavailable.total ?? 0),
      h(
        "div.columns",
        {},
        card("Sites and links", siteMap(all, chosen)),
        card(
          "What would be lost if this site burned now?",
          choices(
            "Site",
            "site",
            all.map(({ name }) => [name, name]),
            chosen,
          ),
          hit.slice(0, ROWS).map((region) => finding(loss(region, chosen, residents(region)))),
          h(
            "p.note.result",
            {},
            `Site ${chosen} has daemons of ${count(hit.length, "region")}. The other regions go on.`,
          ),
        ),
      ),
      moves(value),
      regions(value, Number(query.after) || 0, residents),
      problems(value),
      h("div.columns", {}, card("Mounted clusters", loaded(mounts, clusters)), linkTable(all)),
    ];
  };
  const lead = status.value
    ? `Regions, sites, links and clusters, as ${status.value.asked} sees them.`
    : "Regions, sites, links and clusters.";
  return [heading("Platform", lead), loaded(status, draw)];
}

/** @returns {Promise<{all: Tree, unavailable: Tree}>} */
async function loadMounts() {
  const ask = (/** @type {string} */ phase) => get("/access/tree", { mark: "mount", phase, limit: SHORT });
  const [all, unavailable] = await Promise.all([ask(""), ask("Unavailable")]);
  return { all, unavailable };
}

/**
 * @param {Status} status
 * @param {number} clustersDown
 */
function verdict({ regions, findings }, clustersDown) {
  const daemons = regions.flatMap((region) => region.daemons);
  const [serving, up] = [regions.filter(leaderOf).length, daemons.filter((daemon) => daemon.reachable).length];
  const isBroken = serving < regions.length || findings.some(({ severity }) => severity === "error");
  const isWorrying = findings.length > 0 || up < daemons.length || clustersDown > 0;
  const about = [
    ...new Set(findings.filter((own) => own.severity === findings[0]?.severity).map((own) => own.about)),
  ].slice(0, SHORT);
  const tone = isBroken ? "bad" : isWorrying ? "warn" : "good";
  const title = isBroken
    ? "The platform is not well"
    : isWorrying
      ? "The platform works, and needs attention"
      : "The platform is well";
  return h(
    "section.verdict",
    { "aria-label": "Is the platform well?" },
    notice(
      tone,
      h("strong", { role: "status" }, title),
      about.length > 0 && h("p", {}, `The gravest findings are about ${about.join(", ")}.`),
    ),
    facts([
      ["Regions that serve", `${serving} of ${regions.length}`],
      ["Daemons up", `${up} of ${daemons.length}`],
      ["Findings", number(findings.length)],
      ["Clusters unavailable", number(clustersDown)],
    ]),
  );
}

/** @param {Status} status */
function problems({ findings, notes = [] }) {
  const all = [...findings, ...notes.map((note) => ({ ...note, severity: "note" }))];
  // The daemon puts commands between backticks.
  const marked = (/** @type {string} */ text) =>
    text.split("`").map((part, index) => (index % 2 ? h("code", {}, part) : part));
  const draw = (/** @type {Status["findings"][0]} */ { severity, about, what, remedy }) =>
    notice(
      severity === "error" ? "bad" : severity === "note" ? "none" : "warn",
      h("strong", {}, about, ": ", marked(what)),
      h("p", {}, marked(remedy)),
    );
  const more = all.length > SHORT && h("p.note", {}, `The command shows ${all.length - SHORT} more.`);
  return all.length > 0 && card("Findings and notes", all.slice(0, SHORT).map(draw), more, command("hanse status"));
}

/**
 * @param {Status} status
 * @param {number} skipped
 * @param {(region: Region) => number} residents
 */
function regions(status, skipped, residents) {
  const row = (/** @type {Region} */ region) => ({
    key: region.region,
    cells: [
      [region.region, region.founder && h("span.tag", {}, "root")],
      regionState(status, region),
      h(
        "ul.plain",
        {},
        region.daemons.slice(0, SHORT).map((daemon) => h("li", {}, member(region, daemon))),
      ),
      survival(region.survives),
      h("a", { href: link("workspaces", { region: region.region }) }, count(residents(region), "workspace")),
    ],
  });
  const [rows, total] = [status.regions.slice(skipped, skipped + ROWS).map(row), status.regions.length];
  return card(
    "Regions",
    table(["Region", "State", "Daemons", "Survives", "Home of"], rows, "This page has no regions."),
    total > ROWS && pager(count(total, "region"), skipped + ROWS < total && skipped + ROWS),
    command("hanse members"),
  );
}

/**
 * @param {Status} status
 * @param {Region} region
 */
function regionState(status, region) {
  const lags = status.regions
    .flatMap((other) => leaderOf(other)?.tree?.lag ?? [])
    .filter(({ group }) => group === region.region);
  if (!leaderOf(region)) {
    const heardMs = Math.min(...lags.map((lag) => lag.last_contact_ms ?? Infinity));
    const heard = Number.isFinite(heardMs) && h("p.note", {}, `last heard ${span(heardMs)} ago`);
    return [badge("bad", region.reachable ? "No leader" : "Unreachable"), heard];
  }
  const behind = Math.max(0, ...lags.map((lag) => lag.behind ?? 0));
  return [
    region.daemons.every((daemon) => daemon.reachable) ? badge("good", "Serving") : badge("warn", "Degraded"),
    behind > 0 && h("p.note", {}, `another region lacks ${count(behind, "change")} of its tree`),
  ];
}

/**
 * @param {Region} region
 * @param {import("../types").Daemon} daemon
 */
function member(region, daemon) {
  const site = siteOf(region, daemon);
  const state = h("span.note", {}, site && ` at ${site}`, `: ${roleOf(region, daemon)}`);
  return [badge(daemon.reachable ? "good" : "bad", daemon.name), state];
}

/** @param {{all: Tree, unavailable: Tree}} mounts */
function clusters({ all, unavailable }) {
  const shown = [...unavailable.items, ...all.items.filter(({ phase }) => phase !== "Unavailable")].slice(0, SHORT);
  const row = (/** @type {import("../types").Workspace} */ { path, phase, region, message }) => {
    const home = all.regions.find(({ name }) => name === region);
    const isOld = home?.reachable === false;
    const remark = isOld ? `up to ${span((home.ageSeconds ?? 0) * 1000)} old: region ${region} is away` : message;
    const tone = phase !== "Ready" ? "bad" : isOld ? "none" : "good";
    return { key: path, cells: [workspaceLink(path), [badge(tone, phase), remark && h("p.note", {}, remark)]] };
  };
  return [
    table(["Cluster", "State"], shown.map(row), "No cluster is mounted. The command mounts those of a kubeconfig."),
    all.total > SHORT &&
      h("p", {}, h("a", { href: link("workspaces", { mark: "mount" }) }, `All ${number(all.total)} clusters`)),
    all.total === 0 && command("hanse agent --help"),
  ];
}

/** @param {import("../site_map.js").Site[]} all */
function linkTable(all) {
  const found = links(all);
  const rows = found.slice(0, SHORT).map((own) => {
    const name = `${own.from.name} – ${own.to.name}`;
    return { key: name, cells: [name, badge(isFaulty(own) ? "bad" : "good", linkText(own))] };
  });
  return card(
    "Links between sites",
    table(["Sites", "Round trip"], rows, "The platform has one site."),
    found.length > SHORT && h("p.note", {}, `${SHORT} of ${found.length} links. Those that are down come first.`),
  );
}

/** @param {Status} status */
function moves(status) {
  const all = status.regions.flatMap((region) => leaderOf(region)?.tree?.moves ?? []).slice(0, ROWS);
  const rows = all.map((move) => ({ key: move.path, cells: [workspaceLink(move.path), moveBar(move)] }));
  return rows.length > 0 && card("Moves under way", table(["Workspace", "Progress"], rows, ""));
}
