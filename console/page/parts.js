// The pieces that several views are made of.

import { changed, current, link } from "./address.js";
import { h } from "./dom.js";
import { IS_LOCAL } from "./login.js";
import { span } from "./text.js";

/** @typedef {import("./dom.js").Content} Content */
/** @typedef {import("./types").Tone} Tone */

/** The rows of one page of a list. */
export const ROWS = 25;
/** Older data shows its age. */
const FRESH_MS = 20_000;

/** Each tone has its own shape, so that colour is never the only sign. */
const ICONS = {
  good: "M14.5 8a6.5 6.5 0 1 1-13 0 6.5 6.5 0 0 1 13 0zM5 8.2l2.2 2.2L11 6",
  warn: "M8 1.8l6.7 12H1.3zM8 6.3v3.2m0 2v.1",
  bad: "M5.3 1.5h5.4l3.8 3.8v5.4l-3.8 3.8H5.3l-3.8-3.8V5.3zM5.8 5.8l4.4 4.4m0-4.4l-4.4 4.4",
  none: "M14.5 8a6.5 6.5 0 1 1-13 0 6.5 6.5 0 0 1 13 0zM5.2 8h5.6",
};
const TONE_NAMES = { good: "Good", warn: "Warning", bad: "Problem", none: "Note" };

/**
 * @param {Tone} tone
 * @param {import("./dom.js").Attributes} attributes
 */
export function icon(tone, attributes = { "aria-hidden": "true" }) {
  const frame = { viewBox: "0 0 16 16", width: 16, height: 16 };
  return h(`svg.icon.${tone}`, { ...frame, ...attributes }, h("path", { d: ICONS[tone] }));
}

/**
 * @param {Tone} tone
 * @param {Content} text
 */
export function badge(tone, text) {
  return h(`span.badge.${tone}`, {}, icon(tone), h("span", {}, text));
}

/**
 * @param {Tone} tone
 * @param {Content[]} content
 */
export function notice(tone, ...content) {
  return h(
    `div.notice.${tone}`,
    {},
    icon(tone, { role: "img", "aria-label": TONE_NAMES[tone] }),
    h("div", {}, content),
  );
}

/**
 * A statement with its details, and the command for the next step.
 * @param {import("./types").Finding} finding
 */
export function finding({ tone, title, detail, next }) {
  return notice(tone, h("strong", {}, title), detail && h("p", {}, detail), next && command(next));
}

/**
 * @param {string} title
 * @param {Content} lead
 * @param {[string, string][]} above The labels and addresses of the pages that lead here.
 */
export function heading(title, lead, above = []) {
  const steps = above.map(([label, href]) => h("li", {}, h("a", { href }, label)));
  return h(
    "div.heading",
    {},
    above.length > 0 && h("nav", { "aria-label": "Pages above" }, h("ol", {}, steps)),
    h("h1", { tabindex: -1 }, title),
    h("p", {}, lead),
  );
}

/** @param {string} line */
export function command(line) {
  const copy = h(
    "button",
    { type: "button", "data-action": "copy", value: line, "aria-label": `Copy ${line}` },
    "Copy",
  );
  return h("div.command", {}, h("code", {}, line), copy);
}

/**
 * @param {string} title
 * @param {Content[]} content
 */
export function card(title, ...content) {
  return h("section.card", { "data-key": title, "aria-label": title }, h("h2", {}, title), content);
}

/**
 * Draws the value of a source, below its error and its age if it has them.
 * @template T
 * @param {import("./live.js").Source<T>} source
 * @param {(value: T) => Content} draw
 * @returns {Content}
 */
export function loaded({ value, at, error }, draw) {
  const age = `This is ${span(Date.now() - at)} old`;
  if (value !== undefined) {
    const remark = error ? `${age}: ${error.message}.` : Date.now() - at > FRESH_MS && `${age}.`;
    try {
      return [remark && notice(error ? "warn" : "none", remark), h("div.stack", { "data-key": "value" }, draw(value))];
    } catch (fault) {
      reportError(fault);
      return notice("bad", "The console cannot show this response. Use the command, and report a bug.");
    }
  }
  if (!error) return h("p.note", {}, "Loading…");
  const again = h("p", {}, h("button", { type: "button", "data-action": "reload" }, "Log in again"));
  return notice(error.code === 403 ? "none" : "bad", error.message, error.code === 401 && !IS_LOCAL && again);
}

/**
 * A table whose rows become cards in a narrow window.
 * @param {string[]} columns
 * @param {{key: string, cells: Content[]}[]} rows
 * @param {Content} empty What stands in place of no rows.
 */
export function table(columns, rows, empty) {
  if (rows.length === 0) return h("p.empty", {}, empty);
  const cell = (/** @type {Content} */ content, /** @type {number} */ index) =>
    index ? h("td", { "data-label": columns[index] }, h("div", {}, content)) : h("th", { scope: "row" }, content);
  const head = columns.map((name) => h("th", { scope: "col" }, name));
  const body = rows.map(({ key, cells }) => h("tr", { "data-key": key }, cells.map(cell)));
  return h("table", {}, h("thead", {}, h("tr", {}, head)), h("tbody", {}, body));
}

/**
 * The line below a list: what it has, and the links to its other pages.
 * @param {string} result
 * @param {string | number | false | undefined} next The parameter `after` of the next page.
 */
export function pager(result, next) {
  return h(
    "div.pager",
    {},
    h("span.result", {}, result),
    current().query.after && h("a", { href: changed({}), "data-key": "first" }, "First page"),
    !!next && h("a", { href: changed({ after: next }), "data-key": "next" }, "Next page"),
  );
}

/**
 * A field that sets a parameter of the address while the user types.
 * @param {string} label
 */
export function field(label, name = "search") {
  const attributes = {
    type: "search",
    name,
    value: current().query[name] ?? "",
    autocomplete: "off",
    spellcheck: "false",
  };
  return h("label.field", { "data-key": name }, h("span", {}, label), h("input", { ...attributes, maxlength: 256 }));
}

/**
 * Links that choose the value of a parameter. The first is the default.
 * @param {string} label
 * @param {string} name
 * @param {[string, Content][]} options
 */
export function choices(label, name, options, chosen = current().query[name] ?? options[0]?.[0]) {
  const option = (/** @type {[string, Content]} */ [value, text]) =>
    h("a", { href: changed({ [name]: value }), "aria-current": value === chosen && "true", "data-key": value }, text);
  return h("div.choices", { role: "group", "aria-label": label }, options.map(option));
}

/**
 * A bar that is filled by a share from 0 to 1. The text says the same.
 * @param {number} share
 * @param {Content} text
 * @param {Tone} tone
 */
export function bar(share, text, tone = "none") {
  const width = `${share > 0 ? Math.min(100, Math.max(1, share * 100)).toFixed(1) : 0}%`;
  const shapes = [h("rect.track", { width: "100%", height: 8, rx: 4 }), h("rect.fill", { width, height: 8, rx: 4 })];
  return h(
    `div.bar.${tone}`,
    {},
    h("svg", { width: "100%", height: 8, "aria-hidden": "true" }, shapes),
    h("div", {}, text),
  );
}

/** @param {[string, Content][]} entries */
export function facts(entries) {
  const fact = (/** @type {[string, Content]} */ [name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, value));
  return h("dl.facts", {}, entries.map(fact));
}

/**
 * @param {string} path
 * @param {Content} text
 */
export function workspaceLink(path, text = path) {
  return h("a", { href: link("workspace", { path }) }, text);
}

/** @param {string | undefined} survives */
export function survival(survives) {
  if (survives === "region") return badge("good", "Loss of a site");
  if (survives === "standby") return badge("good", "Loss of a site, by takeover");
  return badge("none", survives ? "Not the loss of its site" : "Not known");
}

/** @param {import("./types").Move} move */
export function moveBar({ phase, region, to, copiedBytes, totalBytes, message }) {
  const share = phase === "Switching" ? 1 : copiedBytes / Math.max(totalBytes, 1);
  return bar(share, `${phase} from ${region} to ${to}: ${Math.floor(share * 100)} %${message ? `; ${message}` : ""}`);
}
