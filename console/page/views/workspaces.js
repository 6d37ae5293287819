// For every user: where are my workspaces?

import { changed, link, segment } from "../address.js";
import { get } from "../api.js";
import { h } from "../dom.js";
import {
  badge,
  card,
  choices,
  command,
  field,
  heading,
  loaded,
  notice,
  pager,
  ROWS,
  survival,
  table,
  workspaceLink,
} from "../parts.js";
import { count, number, sh, span } from "../text.js";

/** @typedef {import("../types").Tree} Tree */
/** @typedef {import("../types").Workspace} Workspace */
/** @typedef {import("../types").Home} Home */

/** Deeper levels are drawn at this one. */
const INDENT_MAX = 8;

/** @type {import("../types").View} */
export function workspaces({ query, sources }) {
  const { under, search, region, mark, after } = query;
  const parameters = { under, search: search?.trim(), region, mark, continue: after, limit: 2 * ROWS };
  const isFlat = Boolean(parameters.search || region || mark);
  // The API watches the children of one workspace. The interval covers the other levels.
  const watch = `/clusters/${segment(under ?? "root")}/apis/tenancy.kcp.io/v1alpha1/workspaces`;
  /** @type {import("../live.js").Source<Tree>} */
  const tree = sources.use([parameters], () => get("/access/tree", parameters), { watch, list: ["tree", under] });
  const draw = (/** @type {Tree} */ value) => [
    choices("Region", "region", [
      ["", "All regions"],
      ...value.regions.map(
        ({ name, workspaces }) => /** @type {[string, string]} */ ([name, `${name} · ${number(workspaces)}`]),
      ),
    ]),
    absences(value),
    table(
      ["Workspace", "Region", "Survives", "State"],
      rows(value, isFlat),
      isFlat ? "No workspace matches." : "You may enter no workspace here.",
    ),
    pager(count(value.total, mark ? "mounted cluster" : "workspace"), value.metadata.continue),
  ];
  return [
    heading(
      under ? `Below ${under}` : "Workspaces",
      "The workspaces that you may enter.",
      under || mark ? [["Workspaces", link("workspaces")]] : [],
    ),
    card(
      "Where are my workspaces?",
      field("Search paths"),
      loaded(tree, draw),
      command(under ? sh`hanse ws tree :${under}` : "hanse ws tree"),
    ),
  ];
}

/** @param {Tree} tree */
function absences({ regions, incomplete }) {
  return [
    regions.filter((home) => !home.reachable).map((home) => notice("warn", absence(home))),
    incomplete.map((name) => notice("warn", `The workspaces of region ${name} are not known here now.`)),
  ];
}

/** @param {Home} home */
export function absence({ name, ageSeconds }) {
  const since = ageSeconds === undefined ? "" : ` What you see of it is up to ${span(ageSeconds * 1000)} old.`;
  return `Region ${name} is away.${since}`;
}

/**
 * @param {Workspace} workspace
 * @param {Home | undefined} home
 */
export function state({ phase, mark }, home) {
  // Every region serves a mounted cluster.
  if (home?.reachable === false && mark !== "mount") return badge("bad", "Region away");
  return badge(phase === "Ready" ? "good" : phase === "Unavailable" ? "bad" : "warn", phase);
}

/**
 * The rows of a page of the tree. A parent whose children do not all fit ends with a link to them.
 * @param {Tree} tree
 * @param {boolean} isFlat
 */
function rows({ items, regions, workspace: top }, isFlat) {
  /** @type {{depth: number, key: string, label: import("../dom.js").Content, rest: import("../dom.js").Content[]}[]} */
  const lines = [];
  /** @type {{item: Workspace, shown: number}[]} */
  const open = [];
  const close = (/** @type {number} */ depth) => {
    for (const { item, shown } of open.splice(depth).reverse()) {
      if (isFlat || shown === item.children) continue;
      const text = `${number(item.children - shown)}${shown ? " more" : ""} in ${item.path}`;
      lines.push({
        depth: item.depth + 1,
        key: `${item.path}:`,
        label: h("a.more", { href: changed({ under: item.path }) }, text),
        rest: ["", "", ""],
      });
    }
  };
  for (const item of items) {
    close(item.depth);
    const [parent, home] = [open.at(-1), regions.find(({ name }) => name === item.region)];
    const above = isFlat ? undefined : (parent?.item ?? top);
    const name = above ? item.path.slice(above.path.length + 1) : item.path;
    if (parent) parent.shown++;
    open.push({ item, shown: 0 });
    const label = [workspaceLink(item.path, name), item.mark && h("span.tag", {}, item.mark)];
    lines.push({
      depth: item.depth,
      key: item.path,
      label,
      rest: [item.region, survival(home?.survives), state(item, home)],
    });
  }
  close(0);
  const depths = lines.map(({ depth }) => depth);
  return lines.map(({ depth, key, label, rest }, index) => ({
    key,
    cells: [h("div.twig", {}, branches(depth, depths.slice(index + 1)), h("div", {}, label)), ...rest],
  }));
}

/**
 * The lines before a name in the tree.
 * @param {number} depth
 * @param {number[]} later The depths of the rows below.
 */
function branches(depth, later) {
  const levels = Array.from({ length: depth }, (_, index) => index + 1).slice(-INDENT_MAX);
  const goesOn = (/** @type {number} */ level) => later.find((own) => own <= level) === level;
  const lines = levels.map((level) => h(`span.branch.${goesOn(level) ? "on" : ""}.${level === depth ? "turn" : ""}`));
  return [lines, depth > 0 && h("span.unseen", {}, `level ${depth + 1}: `)];
}
