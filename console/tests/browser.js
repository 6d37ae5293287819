// Chromium, and `hanse console` for a persona. The tests run in the directory of `hansed up`; see tests/e2e/console.rs.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { chromium } from "playwright-core";

const AXE = createRequire(import.meta.url)("axe-core").source;
/** For a condition on a busy machine. */
const PATIENCE_MS = Number(process.env.PATIENCE ?? 120) * 1000;
const children = [];

/** Runs a line of bash, and returns what it prints. */
export function run(line, kubeconfig = "kubeconfig") {
  return execFileSync("bash", ["-ec", line], { env: { ...process.env, KUBECONFIG: kubeconfig }, encoding: "utf8" });
}

/** Starts a program that ends with the tests. */
export function background(program, ...words) {
  const child = spawn(program, words, { stdio: ["ignore", "pipe", "inherit"] });
  children.push(child);
  return child;
}

/** Starts `hanse console`, and returns the address that it prints, with its process. */
async function startConsole(kubeconfig) {
  const child = background("hanse", "console", "--no-open", "--kubeconfig", kubeconfig);
  const [line] = await Promise.race([once(createInterface(child.stdout), "line"), once(child, "exit")]);
  return { url: new URL(line), pid: child.pid };
}

export const browser = await chromium.launch({
  executablePath: run("command -v chromium").trim(),
  args: ["--disable-quic", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
});

export async function stop() {
  await browser.close();
  for (const child of children) child.kill();
}

/** Repeats a check until it holds. */
export async function eventually(check) {
  for (const end = Date.now() + PATIENCE_MS; ; await new Promise((resolve) => setTimeout(resolve, 200))) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > end) throw error;
    }
  }
}

/** A tab in a new profile, with the console of a kubeconfig. */
export class Tab {
  /** Exceptions, dialogs and violations of the page's policy. */
  faults = [];

  static async open(kubeconfig) {
    const tab = Object.assign(new Tab(), await startConsole(kubeconfig));
    const context = await browser.newContext({ viewport: { width: 1360, height: 860 } });
    context.setDefaultTimeout(PATIENCE_MS);
    tab.page = await context.newPage();
    tab.page.on("pageerror", (error) => tab.faults.push(error.stack));
    tab.page.on("dialog", (dialog) => tab.faults.push(dialog.message()) && dialog.dismiss());
    tab.page.on("console", (entry) => /Policy|Trusted/.test(entry.text()) && tab.faults.push(entry.text()));
    await tab.page.goto(tab.url.href);
    return tab;
  }

  async go(address) {
    await this.page.goto(`${this.url.origin}/console/#/${address}`);
  }

  async click(name) {
    await this.page.getByRole("link", { name, exact: true }).first().click();
  }

  /** The text of the section with this heading, or of the whole page, on one line. */
  async text(heading) {
    const part = heading ? this.page.getByRole("region", { name: heading, exact: true }) : this.page.locator("main");
    return (await part.innerText({ timeout: 2000 })).replace(/\s+/g, " ");
  }

  /** Waits until a section has all these texts or patterns at once. */
  async shows(heading, ...parts) {
    await eventually(async () => {
      assert.deepEqual(this.faults, []);
      const text = await this.text(heading).catch(async () => assert.fail(`no "${heading}" in: ${await this.text()}`));
      for (const part of parts) assert.ok(part.test?.(text) ?? text.includes(part), `no ${part} in: ${text}`);
    });
  }

  /** The first cells of the page's rows. */
  async names() {
    return this.page.locator("tbody th").allInnerTexts();
  }

  /** Runs axe-core in two looks, checks that nothing overflows, and saves screenshots. */
  async inspect(name) {
    await this.page.waitForSelector("[aria-busy=true]", { state: "detached" });
    await this.page.mouse.move(0, 0);
    if (!(await this.page.evaluate("'axe' in window"))) await this.page.evaluate(AXE);
    // The desk comes last, and stays. 320 pixels are a small phone, and a laptop at 400 % zoom.
    for (const [look, width, colorScheme] of [
      ["phone", 320, "dark"],
      ["zoom", 680, "light"],
      ["desk", 1360, "light"],
    ]) {
      await this.page.setViewportSize({ width, height: 860 });
      await this.page.emulateMedia({ colorScheme });
      assert.equal(
        await this.page.evaluate("document.documentElement.scrollWidth"),
        width,
        `${name} overflows: ${look}`,
      );
      if (look === "zoom") continue;
      const { violations } = await this.page.evaluate("axe.run({ rules: { 'target-size': { enabled: true } } })");
      assert.deepEqual(
        violations.map(({ id, nodes }) => `${name}, ${look}: ${id}: ${nodes[0].html} ${nodes[0].failureSummary}`),
        [],
      );
      await this.page.screenshot({
        path: `${process.env.SCREENSHOTS}/${name}-${look}.png`,
        fullPage: true,
        caret: "initial",
      });
    }
    assert.deepEqual(this.faults, []);
  }
}
