// The picture of the platform: its sites on a ring, each with its daemons, and the links between them.

import { changed } from "./address.js";
import { h } from "./dom.js";
import { roleOf, siteOf, sitesOf } from "./region.js";
import { icon } from "./parts.js";

/** @typedef {{region: import("./types").Region, daemon: import("./types").Daemon}} Member */
/** @typedef {{name: string, members: Member[], up: number}} Site */
/** @typedef {{from: Site, to: Site, down: number, all: number, rttMs: number}} Link */

/** The size of the picture, and the distances of a corner from its middle. */
const WIDE = { width: 600, height: 410, dx: 165, dy: 125 };
const NARROW = { width: 340, height: 240, dx: 100, dy: 78 };
/** With more sites, only the links that are down are drawn. */
const LINKED_MAX = 8;
/** With more sites, links have no label. */
const LABELLED_MAX = 5;
/** With more sites, their daemons are not listed. */
const DETAILED_MAX = 4;
const MEMBERS_MAX = 4;
const DRAWN_MAX = 24;
/** The places of one to four sites. */
const CORNERS = ["0,0", "-1,0 1,0", "0,-1 1,1 -1,1", "-1,-1 1,-1 1,1 -1,1"].map((all) =>
  all.split(" ").map((place) => place.split(",").map(Number)),
);

/**
 * @param {import("./types").Status} status
 * @returns {Site[]}
 */
export function sites({ regions }) {
  const all = regions.flatMap((region) => region.daemons.map((daemon) => ({ region, daemon })));
  return [...new Set(regions.flatMap(sitesOf))].sort().map((name) => {
    const members = all.filter(({ region, daemon }) => siteOf(region, daemon) === name);
    return { name, members, up: members.filter(({ daemon }) => daemon.reachable).length };
  });
}

/**
 * One link for each pair of sites, from the links of their daemons. The worst come first.
 * @param {Site[]} all
 * @returns {Link[]}
 */
export function links(all) {
  const between = (/** @type {Site} */ from, /** @type {Site} */ to) =>
    from.members
      .flatMap(({ daemon }) => daemon.links ?? [])
      .filter((own) => to.members.some(({ daemon }) => daemon.daemon === own.daemon));
  const pairs = all.flatMap((from, index) =>
    all.slice(index + 1).map((to) => {
      const both = [...between(from, to), ...between(to, from)];
      const up = both.filter((own) => own.state === "connected");
      const rttMs = Math.min(...up.map((own) => (own.rtt_us ?? Infinity) / 1000));
      return { from, to, down: both.length - up.length, all: both.length, rttMs };
    }),
  );
  return pairs.sort((a, b) => Number(isFaulty(b)) - Number(isFaulty(a)));
}

/** @param {Link} link */
export function isFaulty({ down, all }) {
  return down > 0 || all === 0;
}

/** @param {Link} link */
export function linkText({ down, all, rttMs }) {
  if (down === all) return "down";
  if (down > 0) return "partly down";
  return Number.isFinite(rttMs) ? `${rttMs.toFixed(rttMs < 10 ? 1 : 0)} ms` : "up";
}

/**
 * @param {Site[]} all
 * @param {string} chosen The site whose loss is shown beside the picture.
 */
export function siteMap(all, chosen) {
  const faultyFirst = [...all].sort((a, b) => Number(toneOf(a) === "good") - Number(toneOf(b) === "good"));
  const drawn = all.filter((site) => faultyFirst.indexOf(site) < DRAWN_MAX);
  const layout = drawn.length <= DETAILED_MAX && matchMedia("(width < 34rem)").matches ? NARROW : WIDE;
  const place = (/** @type {Site} */ site) => placeOf(drawn.indexOf(site), drawn.length, layout);
  const line = (/** @type {Link} */ link) => {
    const [from, to] = [place(link.from), place(link.to)];
    // The middles of a square's diagonals coincide.
    const share = drawn.length === 4 && Math.abs(drawn.indexOf(link.from) - drawn.indexOf(link.to)) === 2 ? 0.35 : 0.5;
    const [x, y] = [from.x + (to.x - from.x) * share, from.y + (to.y - from.y) * share];
    return h(
      `g.link.${isFaulty(link) ? "bad" : ""}`,
      {},
      h("line", { x1: from.x, y1: from.y, x2: to.x, y2: to.y }),
      drawn.length <= LABELLED_MAX && h("text", { x, y: y + 5 }, linkText(link)),
    );
  };
  const node = (/** @type {Site} */ site) => {
    const { x, y } = place(site);
    const attributes = { href: changed({ site: site.name }), "aria-current": site.name === chosen && "true" };
    const transform = `translate(${x} ${y}) scale(${Math.min(1, 8.5 / drawn.length)})`;
    const shapes = h("g", { transform }, box(site, drawn.length <= DETAILED_MAX && layout === WIDE));
    return h(`svg:a.site.${toneOf(site)}`, { ...attributes, "data-key": site.name }, shapes);
  };
  const lines = links(drawn).filter((link) => drawn.length <= LINKED_MAX || isFaulty(link));
  const frame = { viewBox: `0 0 ${layout.width} ${layout.height}`, role: "group", "aria-label": "Sites" };
  return h(
    "div.picture",
    {},
    h(
      `svg.map.${layout === WIDE ? "wide" : ""}`,
      frame,
      h("g", { "aria-hidden": "true" }, lines.map(line)),
      drawn.map(node),
    ),
  );
}

/**
 * The middle of a site. A few stand in the corners, where their large boxes fit.
 * @param {number} index
 * @param {number} all
 * @param {typeof WIDE} layout
 */
function placeOf(index, all, { width, height, dx, dy }) {
  const angle = 2 * Math.PI * (index / all) - Math.PI / 2;
  const [x = 0, y = 0] = CORNERS[all - 1]?.[index] ?? [1.38 * Math.cos(angle), 1.3 * Math.sin(angle)];
  return { x: width / 2 + dx * x, y: height / 2 + dy * y };
}

/**
 * A site around the origin: its name, and with details its first daemons.
 * @param {Site} site
 * @param {boolean} hasDetails
 */
function box(site, hasDetails) {
  const { name, members, up } = site;
  const listed = hasDetails ? members.slice(0, MEMBERS_MAX) : [];
  const [width, height] = hasDetails ? [244, 54 + 21 * listed.length] : [124, 64];
  const [left, top] = [14 - width / 2, 29 - height / 2];
  const frame = (/** @type {number} */ gap) => ({
    x: -width / 2 - gap,
    y: -height / 2 - gap,
    width: width + 2 * gap,
    height: height + 2 * gap,
    rx: 12 + gap,
  });
  const short = (/** @type {string} */ text, /** @type {number} */ most) =>
    text.length > most ? `${text.slice(0, most - 1)}…` : text;
  const member = (/** @type {Member} */ { region, daemon }, /** @type {number} */ index) => [
    " ",
    h("text.member", { x: left, y: top + 27 + 21 * index }, short(daemon.name, 10)),
    " ",
    h("text.end", { x: -left, y: top + 27 + 21 * index }, roleOf(region, daemon)),
  ];
  return [
    h("rect.halo", frame(6)),
    h("rect.body", frame(0)),
    icon(toneOf(site), { x: left, y: top - 15, width: 18, height: 18, "aria-hidden": "true" }),
    h("text.name", { x: left + 25, y: top }, short(name, hasDetails ? 11 : 8)),
    " ",
    h("text.end", { x: -left, y: hasDetails ? top : top + 22 }, `${up} of ${members.length} up`),
    listed.map(member),
  ];
}

/**
 * @param {Site} site
 * @returns {import("./types").Tone}
 */
function toneOf({ up, members }) {
  return up === 0 ? "bad" : up < members.length ? "warn" : "good";
}
