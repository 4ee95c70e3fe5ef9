import { browse, message } from "./browse.js";
import { connection, connections, slowConsumers } from "./connections.js";
import { consumer } from "./consumer.js";
import { consumers } from "./consumers.js";
import { consumerState } from "./consumerstate.js";
import { accountStreams, keyBuckets, objectBuckets } from "./data.js";
import { bucket, keyHistory } from "./keys.js";
import { live } from "./live.js";
import { afterLogin } from "./login.js";
import { mqttSessions, retained } from "./mqtt.js";
import { objectBucket } from "./objects.js";
import { overview } from "./overview.js";
import { ownTransforms, plugins } from "./plugins.js";
import { servers } from "./servers.js";
import { stores } from "./stores.js";
import { stream, streams } from "./streams.js";
import { topology } from "./topology.js";
import { trace } from "./trace.js";
import { transform } from "./transforms.js";
import { mqttUse } from "../mqttuse.js";
import { empty } from "../widgets.js";

/** @import {Identity} from "../../backend.js" */
/** @import {Varz} from "../../documents.js" */
/** @import {Child} from "../dom.js" */
/** @import {History} from "../history.js" */
/** @import {Rates} from "../rates.js" */
/** @import {Report, Source} from "../source.js" */

/**
 * @typedef {object} Context
 * @property {Record<string, string | undefined>} params
 * @property {Source} source
 * @property {Report<Varz>[]} servers those of the source that respond
 * @property {History} history
 * @property {Rates} rates
 */

/**
 * @typedef {object} View shows one server to a visitor, and all or a chosen one to the administrator
 * @property {string} title
 * @property {(context: Context) => Promise<Child>} load reads from the source, at every refresh
 * @property {boolean} [offline] it has something to show of a server that is offline
 * @property {boolean} [withoutVarz] it also works for a user who may not ask for VARZ
 * @property {string} [parent] the list that a view of one item belongs to
 */

/** @type {Map<string, View>} by the name in the URL, in the order of the navigation */
export const views = new Map([
  ["overview", { title: "Overview", load: overview, offline: true }],
  ["topology", { title: "Topology", load: topology }],
  ["connections", { title: "Connections", load: connections, withoutVarz: true }],
  ["connection", { title: "Connection", load: connection, parent: "connections", withoutVarz: true }],
  ["slow", { title: "Slow consumers", load: slowConsumers }],
  ["streams", { title: "Streams", load: streams, offline: true }],
  ["stream", { title: "Stream", load: stream, parent: "streams", offline: true }],
  ["consumers", { title: "Consumers", load: consumers }],
  ["consumer-state", { title: "Consumer", load: consumerState, parent: "consumers" }],
  ["stores", { title: "Stores", load: stores }],
  ["plugins", { title: "Plugins", load: plugins, withoutVarz: true }],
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

/** @type {Record<"system" | "account" | "tenant" | "deployer" | "anyone", Pick<UserView, "offeredTo">>} */
const { system, account, tenant, deployer, anyone } = {
  system: { offeredTo: (identity) => identity.system },
  account: { offeredTo: (identity) => !identity.system },
  tenant: { offeredTo: (identity) => !identity.system && identity.tenant },
  deployer: { offeredTo: (identity) => identity.system || identity.tenant },
  anyone: { offeredTo: () => true },
};

const withMQTT = { ...account, listed: () => mqttUse.found };

/** @type {Map<string, UserView>} like views */
export const userViews = new Map([
  ["login", { ...anyone, title: "Log in", open: afterLogin, parent: "none" }],
  ["servers", { ...system, title: "Servers", open: servers, refreshSeconds: 2 }],
  ["data", { ...account, title: "Messages", open: accountStreams, refreshSeconds: 10 }],
  ["browse", { ...account, title: "Messages", open: browse, parent: "data" }],
  ["message", { ...account, title: "Message", open: message, parent: "data" }],
  ["consumer", { ...account, title: "Consumer", open: consumer, parent: "data", refreshSeconds: 5 }],
  ["live", { ...anyone, title: "Live", open: live, continuous: true }],
  ["trace", { ...anyone, title: "Trace", open: trace, continuous: true }],
  ["buckets", { ...account, title: "Key-value", open: keyBuckets, refreshSeconds: 10 }],
  ["bucket", { ...account, title: "Key-value", open: bucket, parent: "buckets" }],
  ["key", { ...account, title: "Key history", open: keyHistory, parent: "buckets" }],
  ["objects", { ...account, title: "Objects", open: objectBuckets, refreshSeconds: 10 }],
  ["object-bucket", { ...account, title: "Objects", open: objectBucket, parent: "objects" }],
  ["mqtt", { ...withMQTT, title: "MQTT sessions", open: mqttSessions }],
  ["retained", { ...withMQTT, title: "MQTT retained", open: retained }],
  ["transforms", { ...tenant, title: "Transforms", open: ownTransforms, refreshSeconds: 5 }],
  ["transform", { ...deployer, title: "Transform", open: transform, parent: "transforms", refreshSeconds: 5 }],
]);

/** @type {View} */
const notFound = { title: "Not found", load: async () => empty("There is no such view", "Choose one from the menu.") };

/** @param {string} id */
export function findView(id) {
  return views.get(id) ?? userViews.get(id) ?? notFound;
}
