// Starts the page: finds out who the user is, and draws the view that the address names whenever its data changes.

import { changed, current, link } from "./address.js";
import { get, whoAmI } from "./api.js";
import { announce, h, part, update } from "./dom.js";
import { sleep, Sources } from "./live.js";
import { IS_LOCAL, logIn, logOut, resume, useSecret } from "./login.js";
import { command, heading, notice } from "./parts.js";
import { catalog, exportsOfMine } from "./views/exports.js";
import { consumers } from "./views/consumers.js";
import { order } from "./views/order.js";
import { orders } from "./views/orders.js";
import { platform } from "./views/platform.js";
import { usage } from "./views/usage.js";
import { workspace } from "./views/workspace.js";
import { workspaces } from "./views/workspaces.js";

/** @type {Map<string, import("./types").View>} */
const VIEWS = new Map(
  Object.entries({ platform, usage, workspaces, workspace, orders, order, catalog, apis: exportsOfMine, consumers }),
);
const MENU = [
  { label: "Platform", pages: ["platform"], isForAdministrators: true },
  { label: "Usage", pages: ["usage"], isForAdministrators: true },
  { label: "Workspaces", pages: ["workspaces", "workspace", "orders", "order"] },
  { label: "Catalog", pages: ["catalog"] },
  { label: "My APIs", pages: ["apis", "consumers"] },
];
const TYPING_MS = 200;
const RETRY_MS = 3000;

const sources = new Sources(draw);
/** @type {import("./types").User | undefined} */
let user;
/** @type {import("./types").LoginPage} */
let login = { issuers: [] };
/** The time of day at which the user has paused the updates, or empty. */
let pausedAt = "";
/** Whether a screen reader is to hear what a search or a filter has found. */
let announcesResult = false;
let typing = 0;
/** The title at the last navigation. A timer can draw the next page before the browser reports its address. */
let visited = "";

function draw() {
  if (!user) return;
  const { page: named, query } = current();
  const page = named || (user.isAdministrator ? "platform" : "workspaces");
  const view = VIEWS.get(page) ?? (() => heading("There is no such page", "Choose one from the menu."));
  const content = view({ query, sources, user });
  sources.sweep();
  const paused =
    pausedAt !== "" && h("div", { "data-key": "paused" }, notice("none", `Updates are paused since ${pausedAt}.`));
  update(
    part("main"),
    h("div", { "data-key": page, "aria-busy": String(sources.isLoading) }, paused, content, elsewhere()),
  );
  const entries = MENU.filter((entry) => !entry.isForAdministrators || user?.isAdministrator);
  update(
    part("menu"),
    entries.map(({ label, pages }) =>
      h("a", { href: link(pages[0] ?? ""), "aria-current": pages.includes(page) && "page" }, label),
    ),
  );
  update(part("account"), [
    h("span.user", {}, user.name),
    h("button", { type: "button", "data-action": "pause" }, pausedAt ? "Resume updates" : "Pause updates"),
    !IS_LOCAL && h("button", { type: "button", "data-action": "logout" }, "Log out"),
  ]);
  document.title = `${document.querySelector("h1")?.textContent} · Hanse`;
  if (announcesResult && !sources.isLoading) {
    announcesResult = false;
    announce(document.querySelector(".result")?.textContent ?? "");
  }
}

/** The same page at the other regions. A daemon's page can ask only its own origin. */
function elsewhere() {
  const others = (login.regions ?? []).filter(
    ({ server }) => server.startsWith("https://") && server !== location.origin,
  );
  const links = others.map(({ name, server }) => [" ", h("a", { href: `${server}/console/${location.hash}` }, name)]);
  return links.length > 0 && h("p.note", {}, "If this region does not answer, open the page at:", links);
}

/** @param {import("./dom.js").Content[]} content */
function drawEntrance(...content) {
  update(part("main"), h("div.entrance", {}, content, elsewhere()));
}

/** @param {Error} [error] */
function drawLogin(error) {
  const button = (/** @type {import("./types").Issuer} */ { url }, /** @type {number} */ index) =>
    h("p", {}, h("button.primary", { type: "button", "data-action": "login", value: index }, `Log in at ${url}`));
  drawEntrance(
    heading("Log in", "The console shows what kubectl would show you, and changes nothing."),
    error && notice("bad", `The login has failed: ${error.message}.`),
    login.issuers.map(button),
  );
}

/** @param {Error} [error] */
function drawLocked(error) {
  drawEntrance(
    heading("Open the console", "Use the whole address that this command prints."),
    error && notice("bad", error.message),
    command("hanse console"),
  );
}

async function start() {
  try {
    if (!IS_LOCAL) login = await get("/access/login");
    if (IS_LOCAL ? useSecret() : await resume(login.issuers)) return await enter();
    (IS_LOCAL ? drawLocked : drawLogin)();
  } catch (error) {
    (IS_LOCAL ? drawLocked : drawLogin)(/** @type {Error} */ (error));
  }
}

/** Waits until the API says who the user is. */
async function enter() {
  while (!user) {
    user = await whoAmI().catch(async (error) => {
      if (error.code >= 400 && error.code < 429) throw error;
      drawEntrance(
        heading("Waiting for the platform", "The page tries again by itself."),
        notice("warn", error.message),
      );
      await sleep(RETRY_MS);
      return undefined;
    });
  }
  syncPause();
  draw();
  visited = document.title;
  // Ages grow also while nothing arrives.
  setInterval(() => document.hidden || pausedAt || draw(), 1000);
}

function syncPause() {
  sources.pause(pausedAt !== "" || document.hidden);
}

function focusHeading() {
  document.querySelector("h1")?.focus();
}

/** @type {Record<string, (button: HTMLButtonElement) => unknown>} */
const ACTIONS = {
  login: ({ value }) => logIn(/** @type {import("./types").Issuer} */ (login.issuers[Number(value)])).catch(drawLogin),
  logout: logOut,
  reload: () => location.reload(),
  pause() {
    pausedAt = pausedAt ? "" : new Date().toLocaleTimeString();
    syncPause();
    draw();
  },
  async copy(button) {
    await navigator.clipboard.writeText(button.value);
    update(button, "Copied");
    announce("The command is copied.");
  },
};

document.addEventListener("click", ({ target }) => {
  const button = target instanceof Element && target.closest("button");
  if (button) ACTIONS[button.dataset.action ?? ""]?.(button);
});
document.addEventListener("input", ({ target }) => {
  if (!(target instanceof HTMLInputElement)) return;
  const address = changed({ [target.name]: target.value });
  clearTimeout(typing);
  typing = setTimeout(() => {
    history.replaceState(null, "", address);
    announcesResult = true;
    draw();
  }, TYPING_MS);
});
document.addEventListener("visibilitychange", syncPause);
addEventListener("resize", draw);
part("skip").addEventListener("click", focusHeading);
addEventListener("hashchange", () => {
  clearTimeout(typing);
  announcesResult = true;
  draw();
  for (const input of document.querySelectorAll("input")) input.value = input.defaultValue;
  if (document.title !== visited) scrollTo(0, 0);
  if (document.title !== visited || document.activeElement === document.body) focusHeading();
  visited = document.title;
});
void start();
