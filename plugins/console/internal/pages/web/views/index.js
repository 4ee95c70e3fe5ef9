import { browse, message } from "./browse.js";
import { allConnections, allStreams, servers } from "./cluster.js";
import { connection, connections, slowConsumers } from "./connections.js";
import { consumer } from "./consumer.js";
import { consumers } from "./consumers.js";
import { accountStreams, keyBuckets, objectBuckets } from "./data.js";
import { clusterConnection, clusterServer, clusterStream } from "./details.js";
import { bucket, keyHistory } from "./keys.js";
import { live } from "./live.js";
import { afterLogin } from "./login.js";
import { mqttSessions, retained } from "./mqtt.js";
import { objectBucket } from "./objects.js";
import { overview } from "./overview.js";
import { plugins } from "./plugins.js";
import { stores } from "./stores.js";
import { stream, streams } from "./streams.js";
import { topology } from "./topology.js";
import { clusterOverview, clusterStores } from "./totals.js";
import { transform, transforms } from "./transforms.js";
import { login } from "../login.js";
import { mqttUse } from "../mqttuse.js";
import { empty } from "../widgets.js";

/** @import {Identity} from "../../backend.js" */
/** @import {Varz} from "../../documents.js" */
/** @import {Child} from "../dom.js" */
/** @import {History, Rates} from "../rates.js" */

/** @typedef {{params: Record<string, string | undefined>, varz: Varz, history: History, rates: Rates}} Context */

/**
 * @typedef {object} View
 * @property {string} title
 * @property {(context: Context) => Promise<Child>} load reads the view's endpoints, at every refresh
 * @property {string} [parent] the list that a view of one item belongs to
 */

/** @type {Map<string, View>} by the name in the URL, in the order of the navigation */
export const views = new Map([
  ["overview", { title: "Overview", load: overview }],
  ["topology", { title: "Topology", load: topology }],
  ["connections", { title: "Connections", load: connections }],
  ["connection", { title: "Connection", load: connection, parent: "connections" }],
  ["slow", { title: "Slow consumers", load: slowConsumers }],
  ["streams", { title: "Streams", load: streams }],
  ["stream", { title: "Stream", load: stream, parent: "streams" }],
  ["consumers", { title: "Consumers", load: consumers }],
  ["stores", { title: "Stores", load: stores }],
  ["plugins", { title: "Plugins", load: plugins }],
]);

/** @typedef {{params: Context["params"], identity: Identity, signal: AbortSignal, rates: Rates}} UserContext */

/** @typedef {() => Child} Drawing called whenever the page is drawn, so that it can show state outside the URL */

/**
 * @typedef {object} UserView a view that needs a login
 * @property {string} title
 * @property {(context: UserContext) => Promise<Drawing>} open
 * @property {(identity: Identity) => boolean} offeredTo
 * @property {() => boolean} [listed] whether the navigation shows it; by default it does
 * @property {string} [parent]
 * @property {number} [refreshSeconds] none for a view that is loaded only on request
 * @property {boolean} [continuous] it follows changes by itself, so an action does not load it again
 */

/** @type {Record<"system" | "account" | "deployer" | "anyone", Pick<UserView, "offeredTo">>} */
const { system, account, deployer, anyone } = {
  system: { offeredTo: (identity) => identity.system },
  account: { offeredTo: (identity) => !identity.system },
  deployer: { offeredTo: (identity) => identity.system || identity.tenant },
  anyone: { offeredTo: () => true },
};

/** The monitoring port has the server's own views of these names. */
const onOwnPort = { ...system, listed: () => login.standalone };
const withMQTT = { ...account, listed: () => mqttUse.found };

/** @type {Map<string, UserView>} like views */
export const userViews = new Map([
  ["login", { ...anyone, title: "Log in", open: afterLogin, parent: "none" }],
  ["totals", { ...onOwnPort, title: "Overview", open: clusterOverview, refreshSeconds: 2 }],
  ["servers", { ...system, title: "Servers", open: servers, refreshSeconds: 2 }],
  ["all-streams", { ...system, title: "All streams", open: allStreams, refreshSeconds: 2 }],
  ["all-connections", { ...system, title: "All connections", open: allConnections, refreshSeconds: 2 }],
  ["all-stores", { ...onOwnPort, title: "Stores", open: clusterStores, refreshSeconds: 10 }],
  ["server", { ...system, title: "Server", open: clusterServer, parent: "servers", refreshSeconds: 5 }],
  ["any-stream", { ...system, title: "Stream", open: clusterStream, parent: "all-streams", refreshSeconds: 2 }],
  ["client", { ...system, title: "Connection", open: clusterConnection, parent: "all-connections", refreshSeconds: 5 }],
  ["data", { ...account, title: "Messages", open: accountStreams, refreshSeconds: 10 }],
  ["browse", { ...account, title: "Messages", open: browse, parent: "data" }],
  ["message", { ...account, title: "Message", open: message, parent: "data" }],
  ["consumer", { ...account, title: "Consumer", open: consumer, parent: "data", refreshSeconds: 5 }],
  ["live", { ...anyone, title: "Live", open: live, continuous: true }],
  ["buckets", { ...account, title: "Key-value", open: keyBuckets, refreshSeconds: 10 }],
  ["bucket", { ...account, title: "Key-value", open: bucket, parent: "buckets" }],
  ["key", { ...account, title: "Key history", open: keyHistory, parent: "buckets" }],
  ["objects", { ...account, title: "Objects", open: objectBuckets, refreshSeconds: 10 }],
  ["object-bucket", { ...account, title: "Objects", open: objectBucket, parent: "objects" }],
  ["mqtt", { ...withMQTT, title: "MQTT sessions", open: mqttSessions }],
  ["retained", { ...withMQTT, title: "MQTT retained", open: retained }],
  ["transforms", { ...deployer, title: "Transforms", open: transforms, refreshSeconds: 5 }],
  ["transform", { ...deployer, title: "Transform", open: transform, parent: "transforms", refreshSeconds: 5 }],
]);

/** @type {View} */
const notFound = { title: "Not found", load: async () => empty("There is no such view", "Choose one from the menu.") };

/** @param {string} id */
export function findView(id) {
  return views.get(id) ?? userViews.get(id) ?? notFound;
}
