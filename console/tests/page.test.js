// The console in Chromium, on the platform of `scene.sh`. The tests run in order: the last ones lose the site `eu`.

import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import http from "node:http";
import { after, test } from "node:test";
import { background, browser, eventually, run, stop, Tab } from "./browser.js";

const MARKUP = "<img src=x onerror=alert(1)>";
const [WELL, LOST, TOO_MUCH] = [
  "Is the platform well?",
  "What would be lost if this site burned now?",
  "Who uses too much?",
];
const [USERS, SERVED, CLAIMS] = [
  "Who uses my API, in which version?",
  "Does my controller serve them all?",
  "Which claims are undecided?",
];
const [WHERE, ORDERABLE, WHY] = ["Where are my workspaces?", "What may I order?", "Why is my order not ready?"];

after(stop);
const [owner, petra, alice, bob] = await Promise.all(
  ["kubeconfig", "petra", "alice", "bob"].map((name) => Tab.open(name)),
);
const raw = (path, kubeconfig) => JSON.parse(run(`kubectl get --raw '${path}'`, kubeconfig));

// A watch stands in for the provider's controller, in all regions but `ap`.
const { regions } = raw("/access/exports?search=databases").items[0];
for (const region of ["eu", "us", "world"]) {
  const path = `${new URL(regions[region]).pathname}/clusters/*/apis/data.example.com/v1beta1/databases?watch=1`;
  background("kubectl", "--server", new URL(regions[region]).origin, "get", "--raw", path).stdout.resume();
}

test("the owner sees that the platform is well", async () => {
  await owner.shows(WELL, "The platform is well", "4 of 4", "7 of 7");
  await owner.shows("Regions", /us-2 at ap: standby, \d+ behind/, /world Serving .* Loss of a site 2 workspaces/);
  await owner.shows("Mounted clusters", "root:prod-eu Ready");
  await owner.shows("Links between sites", /ap – eu [\d.]+ ms/);
  await owner.page.getByRole("link", { name: /^eu 2 of 2 up/ }).click();
  await owner.shows(
    LOST,
    "Region eu loses all writes since its last backup",
    "hanse backup region --region eu",
    "Region world loses nothing",
  );
  await owner.inspect("1-well");
});

test("the owner sees what the loss of a site would cost", async () => {
  await owner.click("us");
  await owner.shows(
    LOST,
    "Region us stops, and may lose its last writes",
    "machine of us-2",
    "hanse region takeover us",
  );
  await owner.inspect("2-burn");
});

test("the owner sees who uses too much", async () => {
  await owner.click("Usage");
  await owner.shows(
    TOO_MUCH,
    "root:globex has used up a budget",
    "100 %: 1 of 1 workspaces",
    /root:acme ?world .* of 1 MiB/,
  );
  await owner.inspect("3-usage");
});

test("the provider sees consumers, their service and their claims", async () => {
  await petra.click("My APIs");
  await petra.shows("Exports", "root:services:databases", "root:services:signs");
  await petra.inspect("4-exports");
  await petra.click("root:services:databases");
  await petra.shows(USERS, "4 consumers", "v1: 4 of 4", "v1beta1: 4 of 4");
  await petra.shows(SERVED, "No: nobody watches 1 consumer", "ap: 0 of 1 served", "us: 1 of 1 served");
  await petra.shows(CLAIMS, "Undecided in 1 consumer", "secrets: 1 of 4");
  await petra.shows("Consumers", "root:acme:shop world v1, v1beta1 2 Watches", "rejected: secrets");
  await petra.inspect("456-consumers");
  await petra.click("Not served");
  await eventually(async () => assert.deepEqual(await petra.names(), ["root:acme:lab"]));
  await petra.click("All");
});

test("a user finds her workspaces, and what she may order", async () => {
  await alice.shows(
    WHERE,
    /shop world Loss of a site Ready/,
    "staging us Loss of a site, by takeover",
    "lab ap Not the loss of its site",
  );
  await alice.inspect("7-workspaces");
  await alice.click("Catalog");
  await alice.shows(ORDERABLE, "hanse api bind :root:services:databases", "secrets (all verbs)", "1 API");
  await alice.inspect("8-catalog");
  await alice.go("workspace?path=root:acme:shop");
  await alice.shows(
    ORDERABLE,
    "Database databases.data.example.com root:services:databases Yes, in default 2, 1 not ready",
  );
  await alice.inspect("8-workspace");
});

test("a user learns why her order is not ready", async () => {
  await alice.click("reports");
  await alice.shows(WHY, "Not ready NoCapacity: no server has 2 TiB free");
  await alice.shows("Events", "waiting for a larger server", "reports-disk the pool is full");
  await alice.inspect("9-order");
  await alice.go("workspace?path=root:acme:lab");
  await alice.click("trial");
  await alice.shows(
    WHY,
    "has written no status yet",
    "No controller of root:services:databases serves",
    "are undecided: secrets, configmaps",
  );
  await alice.inspect("9-unserved");
  const decide = await alice.page.locator("code", { hasText: "api bind" }).innerText();
  assert.match(run(decide, "alice"), /repeat this with --accept secrets/);
});

test("two users see what kubectl shows them, and no more", async () => {
  for (const [tab, name, foreign] of [
    [alice, "alice", "root:globex:web"],
    [bob, "bob", "root:acme:shop"],
  ]) {
    await tab.go("workspaces?search=root");
    const paths = raw("/access/workspaces", name).items.map(({ path }) => path);
    await eventually(async () => assert.deepEqual(await tab.names(), paths));
    assert.ok(!paths.includes(foreign));
    assert.deepEqual(await tab.page.locator("#menu a").allInnerTexts(), ["Workspaces", "Catalog", "My APIs"]);
    const refusals = {
      [`workspace?path=${foreign}`]: `You may not enter ${foreign}, or it does not exist.`,
      "workspace?path=root:none": "You may not enter root:none, or it does not exist.",
      [`orders?path=${foreign}&kind=databases.data.example.com`]: "You may not enter",
      "consumers?export=root:services:databases": "cannot list",
      platform: "only the federation's administrators may",
      usage: "cannot get path",
      apis: "You serve no such export",
    };
    for (const [address, refusal] of Object.entries(refusals)) {
      await tab.go(address);
      await tab.shows("", refusal);
      assert.deepEqual(await tab.names(), []);
    }
  }
  await bob.go("workspace?path=root:globex:web");
  await bob.shows(ORDERABLE, "root:services:databases No, in default 1");
  await bob.click("Database");
  const names = run("hanse ws :root:globex:web >&2; kubectl get databases -A -o jsonpath='{..metadata.name}'", "bob");
  await eventually(async () => assert.deepEqual(await bob.names(), names.split(" ")));
});

test("markup stays text, in the page and in its commands", async () => {
  await bob.click("sessions");
  for (const heading of [WHY, "Conditions", "Events"]) await bob.shows(heading, MARKUP);
  await bob.go("orders?path=root:globex:web&kind=signs.odd.example.com");
  await bob.page.getByRole("link", { name: MARKUP }).click();
  await bob.shows(WHY, "<b>odd</b>", '{"an":"object"}');
  await bob.inspect("markup");
  assert.ok(
    run(await bob.page.locator("code", { hasText: "describe" }).innerText(), "bob").includes(
      `${MARKUP} $(touch pwned)`,
    ),
  );
  assert.ok(!existsSync("pwned"));
  const hostile = encodeURIComponent(`"'>${MARKUP}`);
  const query = ["path", "kind", "name", "namespace", "search", "export", "under", "site", "after", "region"].map(
    (name) => `${name}=${hostile}`,
  );
  for (const view of [
    "platform",
    "usage",
    "workspaces",
    "workspace",
    "orders",
    "order",
    "catalog",
    "consumers",
    "constructor",
  ]) {
    await owner.go(`${view}?${query.join("&")}`);
    await owner.page.waitForSelector(`[data-key=${view}][aria-busy=false]`);
    assert.equal(await owner.page.locator("main :is(img, script, b)").count(), 0);
  }
  assert.deepEqual([...owner.faults, ...bob.faults], []);
  await assert.rejects(owner.page.evaluate("document.body.innerHTML = '<p>'"), /TrustedHTML/);
  owner.faults.length = 0;
});

test("the credentials may come from a plugin, and may impersonate", async () => {
  const config = JSON.parse(run("kubectl config view --raw --minify -o json"));
  const credential = {
    apiVersion: "client.authentication.k8s.io/v1",
    kind: "ExecCredential",
    status: config.users[0].user,
  };
  const exec = {
    apiVersion: credential.apiVersion,
    command: "echo",
    args: [JSON.stringify(credential)],
    interactiveMode: "Never",
  };
  config.users[0].user = { exec, as: MARKUP };
  writeFileSync("plugin", JSON.stringify(config));
  const tab = await Tab.open("plugin");
  await tab.shows(WHERE, "1 workspace");
  assert.equal(await tab.page.locator(".user").innerText(), MARKUP);
  await tab.page.evaluate("localStorage.setItem('secret', 'of an earlier run')");
  await tab.page.reload();
  await tab.shows("", "the secret is not this console's");
  await tab.inspect("locked");
  await tab.page.close();
});

test("a foreign host, origin or secret is refused, and so is every write", async () => {
  const own = { authorization: `Bearer ${owner.url.searchParams.get("secret")}` };
  const status = (line, headers) =>
    new Promise((resolve, reject) => {
      const [method, path] = line.split(" ");
      const request = http.request({ host: "127.0.0.1", port: owner.url.port, method, path, headers });
      request
        .on("response", (response) => resolve(response.resume().statusCode))
        .on("error", reject)
        .end();
    });
  const pods = "/clusters/root:prod-eu/api/v1/namespaces/a/pods";
  assert.deepEqual([await status("GET /admin/status", own), await status(`GET ${pods}`, own)], [200, 200]);
  const refused = [
    ["GET /admin/status", {}],
    ["GET /admin/status", { authorization: `Bearer ${alice.url.searchParams.get("secret")}` }],
    ["GET /admin/status", { ...own, host: `rebound.test:${owner.url.port}` }],
    ["GET /admin/status", { ...own, origin: alice.url.origin }],
    ["GET /console/?secret=guess", {}],
    [`GET ${pods}?watch=1`, { ...own, connection: "Upgrade", upgrade: "websocket" }],
    ...[`GET ${pods}/b/exec`, `GET ${pods}/b/proxy/`, `DELETE ${pods}/b`, `POST ${pods}`, "GET /admin/backup"].map(
      (line) => [line, own],
    ),
  ];
  for (const [line, headers] of refused)
    assert.equal(await status(line, headers), 403, `${line} ${Object.keys(headers)}`);
  // An address is shared without the secret. It opens in this profile, and in no other.
  await owner.go("usage");
  const [tab, stranger] = [await owner.page.context().newPage(), await browser.newPage()];
  for (const [page, heading] of [
    [tab, "Usage"],
    [stranger, "Open the console"],
  ]) {
    await page.goto(owner.page.url());
    await page.getByRole("heading", { name: heading, exact: true }).waitFor();
    await page.close();
  }
});

test("the page follows changes and revocations, and keeps the focus", async () => {
  await alice.go("orders?path=root:acme:shop&kind=databases.data.example.com");
  await alice.page.getByRole("link", { name: "reports" }).focus();
  run(
    `hanse ws :root:acme:shop; for n in $(seq 100 139); do
    echo "---"; echo "{apiVersion: data.example.com/v1, kind: Database, metadata: {name: z$n}}"; done | kubectl create -f -
    kubectl delete database orders`,
    "alice",
  );
  await alice.shows("Orders", "z123", "25 orders on this page");
  assert.equal(await alice.page.evaluate("document.activeElement.textContent"), "reports");
  await alice.inspect("orders");
  await alice.click("Next page");
  await alice.shows("Orders", "z124", "16 orders on this page");
  await alice.page.getByLabel("Search names").fill("Z13");
  await alice.shows("Orders", "z130", "10 orders on this page");
  run("kubectl delete databases --field-selector metadata.name!=reports --wait=false", "alice");
  run("hanse grant bob view root:acme:shop -n default");
  await bob.go("orders?path=root:acme:shop&kind=databases.data.example.com");
  await bob.shows("Orders", "You may not list all namespaces", "reports");
  run("hanse revoke bob view root:acme:shop -n default");
  await bob.shows("Orders", "You may not enter");
  assert.deepEqual(await bob.names(), []);
  await bob.page.close();
});

test("a large tree comes in pages, and all works by keyboard", async () => {
  run(`hanse ws create :root:many --region us; cp kubeconfig many; hanse ws --kubeconfig many :root:many; for n in $(seq 100 169); do
    echo "---"; echo "{apiVersion: tenancy.kcp.io/v1alpha1, kind: Workspace, metadata: {name: w$n}, spec: {location: {selector: {matchLabels: {region: us}}}}}"
    done | kubectl --kubeconfig many create --validate=false -f -`);
  const { page } = owner;
  const reach = async (name) => {
    const isThere = (name) => (document.activeElement.labels?.[0] ?? document.activeElement).textContent === name;
    for (let presses = 0; !(await page.evaluate(isThere, name)); await page.keyboard.press("Tab"))
      assert.ok(presses++ < 200, name);
  };
  const press = (name) => reach(name).then(() => page.keyboard.press("Enter"));
  await owner.go("catalog");
  await press("Workspaces");
  await owner.shows(WHERE, "staging", /\d+ more in root:many/, "81 workspaces");
  await page.waitForSelector("h1:focus");
  await owner.inspect("tree");
  await press(await page.locator(".more", { hasText: "root:many" }).innerText());
  await owner.shows(WHERE, "w100", "w149", "70 workspaces");
  assert.equal((await owner.names()).length, 50);
  await press("Next page");
  await owner.shows(WHERE, "w150", "w169");
  await reach("Search paths");
  await page.keyboard.type("w16");
  await owner.shows(WHERE, "root:many:w160", "10 workspaces");
  assert.ok(page.url().endsWith("#/workspaces?under=root:many&search=w16"));
  assert.equal(await page.locator("#announcement").textContent(), "10 workspaces");
  await press("Pause updates");
  await owner.shows("", "Updates are paused since");
  await press("Resume updates");
});

test("a move shows its progress", async () => {
  // The target hangs, so the move stays under way.
  const target = Number(readFileSync("ap-1/hansed.pid", "utf8"));
  run(`head -c 700000 /dev/urandom >large; for n in $(seq 40); do kubectl --kubeconfig many create secret generic s$n --from-file large; done
    kubectl patch workspace many --type merge -p '{"spec": {"location": null}}'
    echo '{"region": "ap"}' | kubectl --server ${new URL(regions.us).origin} create --raw /clusters/root:many/move -f - >move; kill -STOP ${target}`);
  try {
    await owner.go("platform");
    await owner.shows("Moves under way", /root:many (Copying|Switching) from us to ap: \d+ %/);
    await owner.go("workspace?path=root:many");
    await owner.shows("Workspace", /from us to ap: \d+ %/);
    await owner.inspect("move");
  } finally {
    process.kill(target, "SIGCONT");
  }
  await owner.shows("Workspace", "Region ap");
});

test("without the site eu, the owner's questions have answers", async () => {
  await alice.go("workspace?path=root:acme:archive");
  await alice.shows(ORDERABLE, "Database");
  run("kill -9 $(cat {eu-1,world-1}/hansed.pid)");
  await owner.go("platform");
  await owner.shows(WELL, "The platform is not well", "3 of 4", "5 of 7");
  await owner.shows("Regions", /Unreachable last heard \d+ \w+ ago/, "world Degraded");
  await owner.shows("Links between sites", "ap – eu down", "eu – us down");
  await owner.shows(LOST, "Region eu is silent already", "hansed restore", "Region world loses nothing");
  await owner.inspect("dead-1-well");
  await owner.click("us");
  await owner.shows(LOST, "Region world stops, and may lose its last writes", "machine of world-3");
  await owner.inspect("dead-2-burn");
  await owner.click("Usage");
  await owner.shows(
    TOO_MUCH,
    "Region eu is out of reach, so its part is missing",
    /6\d %: \S+ KiB of 1 MiB/,
    "100 %: 1 of 1 workspaces",
  );
  await owner.inspect("dead-3-usage");
});

test("without the site eu, the provider's questions have answers", async () => {
  await petra.shows(
    "",
    "The consumers in region eu are missing",
    "3 consumers, in the regions that answer",
    "v1: 3 of 3",
  );
  await petra.shows(SERVED, "ap: 0 of 1 served", "us: 1 of 1 served");
  await petra.shows(CLAIMS, "secrets: 1 of 3");
  await petra.inspect("dead-456-consumers");
});

test("without the site eu, a user's questions have answers, and old ones say how old", async () => {
  await alice.shows("", /Region eu is away. What you see of it is up to \d+ \w+ old/);
  await alice.shows(ORDERABLE, /This is \d+ \w+ old/, "Database");
  await alice.inspect("dead-old");
  await alice.click("Workspaces");
  await alice.shows(WHERE, "archive eu Not the loss of its site Region away", "shop world Loss of a site Ready");
  await alice.inspect("dead-7-workspaces");
  await alice.click("Catalog");
  await alice.shows(ORDERABLE, "root:services:databases");
  await alice.go("workspace?path=root:acme:shop");
  await alice.shows(ORDERABLE, "Yes, in default");
  await alice.inspect("dead-8-workspace");
  await alice.click("reports");
  await alice.shows(WHY, "no server has 2 TiB free");
  await alice.inspect("dead-9-order");
});
