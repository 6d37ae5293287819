// Kubernetes' JavaScript client: an informer through a restart of the daemon. And a watch over WebSocket, as a browser opens it.

import assert from "node:assert/strict";
import { once } from "node:events";
import { CoreV1Api, KubeConfig, makeInformer } from "@kubernetes/client-node";
import WebSocket from "ws";

const config = new KubeConfig();
config.loadFromDefault();
const [core, namespace, path] = [config.makeApiClient(CoreV1Api), "default", "/api/v1/namespaces/default/configmaps"];
const create = (name) => core.createNamespacedConfigMap({ namespace, body: { metadata: { name } } });

await create("before");
const informer = makeInformer(config, path, () => core.listNamespacedConfigMap({ namespace }));
informer.on("error", () => setTimeout(() => informer.start(), 200));
await informer.start();
assert.ok(informer.get("before", namespace));
console.log("restart");
await once(process.stdin, "data");
await core.deleteNamespacedConfigMap({ namespace, name: "before" });
await create("after");
while (informer.get("before", namespace) || !informer.get("after", namespace)) await new Promise((done) => setTimeout(done, 50));
console.log("ok informer");

const { server, caData } = config.getCurrentCluster();
const token = "base64url.bearer.authorization.k8s.io." + Buffer.from(config.getCurrentUser().token).toString("base64url");
const query = "watch=1&timeoutSeconds=2&allowWatchBookmarks=true&fieldSelector=metadata.name=after";
const socket = new WebSocket(`${server}${path}?${query}`, [token, "v1"], { ca: Buffer.from(caData, "base64") });
const types = [];
socket.on("message", (text, isBinary) => types.push(isBinary || JSON.parse(text).type));
const [code] = await once(socket, "close");
assert.deepEqual([code, socket.protocol, types], [1000, "v1", ["ADDED", "BOOKMARK", "BOOKMARK"]]);
process.stdout.write("ok websocket\n", () => process.exit());
