// The browser's part of `hanse-bench console`: the time to each first view, and the memory of an open page.

import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { stop, Tab } from "./browser.js";

const VIEWS = [
  "workspaces",
  "workspaces?search=99",
  "platform",
  "usage",
  "consumers?export=root:things",
  "workspace?path=root:w1",
];
const minutes = Number(process.argv[2]);
const tab = await Tab.open("kubeconfig");
for (const view of VIEWS) {
  const times = [];
  for (let round = 0; round < 5; round++) {
    await tab.page.goto("about:blank");
    await tab.go(view);
    const shown = await tab.page.waitForFunction(
      () => document.querySelector("[aria-busy=false] tbody") && performance.now(),
    );
    times.push(Math.round(await shown.jsonValue()));
  }
  console.log(`first view of ${view}: ${times.sort((a, b) => a - b).join(", ")} ms`);
}

await tab.go("workspaces");
const session = await tab.page.context().newCDPSession(tab.page);
await session.send("Performance.enable");
for (let minute = 1; minute <= minutes; minute++) {
  await sleep(60_000);
  await session.send("HeapProfiler.collectGarbage");
  const { metrics } = await session.send("Performance.getMetrics");
  const of = (wanted) => metrics.find(({ name }) => name === wanted).value;
  const [, resident] = /VmRSS:\s*(.*)/.exec(readFileSync(`/proc/${tab.pid}/status`, "utf8"));
  const figures = `${Math.round(of("JSHeapUsedSize") / 1024)} KiB of heap, ${of("Nodes")} nodes, ${of("JSEventListeners")} listeners`;
  console.log(`minute ${minute}: ${figures}; hanse has ${resident}`);
}
await stop();
process.exitCode = tab.faults.length;
