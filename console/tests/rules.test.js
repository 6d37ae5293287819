// The page's functions that need no browser.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { loss } from "../page/region.js";
import { readiness } from "../page/readiness.js";
import { bytes, sh, span } from "../page/text.js";

function dice(seed = 1) {
  return (bound) => (seed = (seed * 48271) % 2147483647) % bound;
}

test("any text is one word of a command", () => {
  const pieces = [..." '\"\\$`!*?#~&|;<>(){}=a-\n\t\x1b\u202eö😀", "$(id)", "\\x41"];
  const draw = dice();
  const texts = Array.from({ length: 2000 }, () =>
    Array.from({ length: draw(7) }, () => pieces[draw(pieces.length)]).join(""),
  );
  const script = texts.map((text) => sh`printf '%s\\0' ${text}`);
  assert.ok(script.every((line) => !/\p{C}/u.test(line)));
  assert.deepEqual(execFileSync("bash", { input: script.join("\n"), encoding: "utf8" }).split("\0"), [...texts, ""]);
});

test("amounts have units", () => {
  assert.deepEqual([0, 1023, 1536, 16 * 2 ** 30].map(bytes), ["0 B", "1023 B", "1.5 KiB", "16 GiB"]);
  assert.deepEqual([-5, 119e3, 120e3, 3 * 864e5].map(span), ["0 s", "119 s", "2 min", "3 days"]);
});

test("the loss of a site follows the table of disasters", () => {
  // A word is a daemon: its site, then `v` if it votes, and `x` if it is silent. Site `a` burns.
  const title = (words) => {
    const all = words.split(" ");
    const voters = all.flatMap((word, id) => (word.includes("v") ? [id] : []));
    const daemons = all.map((word, id) => ({
      name: word,
      daemon: id,
      site: word[0],
      reachable: !word.includes("x"),
      voters,
    }));
    return loss({ region: "r", reachable: true, sites: ["a", "b", "c"], daemons }, "a", 1).title.replace(
      "Region r ",
      "",
    );
  };
  const table = {
    "av bv cv": "loses nothing",
    "a bv": "loses nothing",
    "av bv": "stops, and loses nothing",
    "av bv cvx": "stops, and may lose its last writes",
    "av av bv": "stops, and may lose its last writes",
    "av b": "stops, and may lose its last writes",
    "av bx": "loses all writes since its last backup",
    "av av av": "loses all writes since its last backup",
  };
  for (const [words, expected] of Object.entries(table)) assert.equal(title(words), expected, words);
});

test("an order is ready by the conventions of Kubernetes", () => {
  const is = (type, status, more) => ({ type, status, ...more });
  const table = [
    [undefined, "warn Waiting"],
    [{ conditions: [is("Ready", "True")] }, "good Ready"],
    [{ conditions: [is("Ready", "Unknown")] }, "bad Not ready"],
    [{ conditions: [is("Ready", "True", { observedGeneration: 1 })] }, "warn Waiting"],
    [{ conditions: [is("Ready", "True"), is("Delivered", "False")] }, "bad Not delivered"],
    [{ conditions: [is("Failed", "True")] }, "bad Failed"],
    [{ conditions: [is("Available", "True")], replicas: 3, readyReplicas: 2 }, "warn Not ready"],
    [{ replicas: 3, readyReplicas: 3 }, "good Ready"],
    [{ conditions: [is("Delivered", "True")] }, "none Delivered"],
    [{ phase: "Pending" }, "warn Pending"],
    [{ conditions: "none", phase: 7 }, "none Stored"],
  ];
  for (const [status, expected] of table) {
    const { tone, title } = readiness(
      { metadata: { generation: 2 }, spec: { replicas: 3, template: {} }, status },
      true,
    );
    assert.equal(`${tone} ${title}`, expected, JSON.stringify(status));
  }
  assert.equal(readiness({ metadata: {} }, false).title, "Stored");
});

test("no status keeps an order from being shown", () => {
  const keys =
    "conditions type status reason message phase replicas readyReplicas observedGeneration template toString".split(
      " ",
    );
  const leaves = [null, true, 2, "", "Ready", "True", "False", "Delivered", "Failed", { toString: 1, valueOf: 1 }];
  const draw = dice();
  const any = (depth) => {
    const several = (one) => Array.from({ length: draw(9) }, one);
    if (depth === 0 || draw(3) === 0) return leaves[draw(leaves.length)];
    return draw(4)
      ? Object.fromEntries(several(() => [keys[draw(keys.length)], any(depth - 1)]))
      : several(() => any(depth - 1));
  };
  for (let round = 0; round < 20_000; round++) {
    const { title, detail = "" } = readiness({ metadata: { generation: 3 }, spec: any(2), status: any(3) }, true);
    assert.deepEqual([typeof title, typeof detail], ["string", "string"]);
  }
});
