// For a user: why is this order not ready?

import { link, segment } from "../address.js";
import { ApiError, get } from "../api.js";
import { collection } from "../kinds.js";
import { badge, card, command, finding, heading, loaded, ROWS, table } from "../parts.js";
import { conditionsOf, isUnready, obstacles, readiness, why } from "../readiness.js";
import { age, plain, sh } from "../text.js";
import { above, kindSource } from "./orders.js";

/** @typedef {import("../types").Order} Order */

const EVENTS_READ_MAX = 250;
const EVENTS_SHOWN_MAX = 10;

/** @type {import("../types").View} */
export function order({ query, sources }) {
  const [{ path = "root", kind: resource = "", name = "" }, namespace] = [query, segment(query.namespace ?? "")];
  const describe =
    sh`hanse ws :${path} && kubectl describe ` +
    (namespace && sh`--namespace=${namespace} `) +
    sh`-- ${`${resource}/${name}`}`;
  const draw = (/** @type {import("../types").Kind & {cluster: string}} */ kind) => {
    const watch = collection(kind, namespace);
    const source = sources.use([name], () => one(watch, name), { watch, intervalMs: 10_000 });
    return loaded(source, (object) => {
      const state = readiness(object, kind.hasStatus);
      const events = sources.use([object.metadata.uid], () => eventsOf(kind.cluster, object));
      const conditions = conditionsOf(object)
        .slice(0, ROWS)
        .map((own, index) => ({ key: String(index), cells: [plain(own.type), plain(own.status), why(own)] }));
      return [
        card(
          isUnready(state) ? "Why is my order not ready?" : "State",
          finding(state),
          state.tone !== "good" && obstacles(kind.binding, path).map(finding),
          command(describe),
        ),
        card("Conditions", table(["Type", "Status", "Reason"], conditions, "The provider has written none.")),
        card(
          "Events",
          loaded(events, (rows) => table(["Reason", "Object", "Message", "Age"], rows.map(eventRow), "There is none.")),
        ),
      ];
    });
  };
  const steps = above(path).concat([[resource, link("orders", { path, kind: resource, namespace })]]);
  return [
    heading(name, namespace ? `In the namespace ${namespace}.` : "Not in a namespace.", steps),
    loaded(kindSource(sources, query), draw),
  ];
}

/**
 * Gets an object by a selector, because its name may have characters that `hanse console` refuses in a path.
 * @param {string} path of its collection
 * @param {string} name
 * @returns {Promise<Order>}
 */
async function one(path, name) {
  const { items } = await get(path, { fieldSelector: `metadata.name=${name.replace(/[\\,=]/g, "\\$&")}` });
  if (items.length === 0) throw new ApiError(404, `There is no ${name} here.`);
  return items[0];
}

/**
 * The newest events of an object, and the warnings of objects that are named after it, as a Deployment's pods are.
 * @param {string} cluster
 * @param {Order} object
 * @returns {Promise<any[]>}
 */
async function eventsOf(cluster, { metadata: { name, namespace = "default", uid } }) {
  const list = async (/** @type {string} */ fieldSelector) =>
    (await get(`/clusters/${cluster}/api/v1/namespaces/${namespace}/events`, { fieldSelector, limit: EVENTS_READ_MAX }))
      .items;
  const [own, warnings] = await Promise.all([
    list(`involvedObject.uid=${uid}`),
    list(`type=Warning,involvedObject.uid!=${uid}`),
  ]);
  const related = warnings.filter((/** @type {any} */ event) => event.involvedObject?.name?.startsWith(`${name}-`));
  return [...own, ...related].sort((a, b) => timeOf(b).localeCompare(timeOf(a))).slice(0, EVENTS_SHOWN_MAX);
}

/**
 * @param {any} event
 * @returns {string}
 */
function timeOf(event) {
  return event.series?.lastObservedTime ?? event.lastTimestamp ?? event.eventTime ?? event.metadata.creationTimestamp;
}

/** @param {any} event */
function eventRow(event) {
  const reason = badge(event.type === "Warning" ? "warn" : "none", plain(event.reason ?? event.type));
  return {
    key: event.metadata.uid,
    cells: [reason, plain(event.involvedObject?.name), plain(event.message), age(timeOf(event))],
  };
}
