import { connection, connections, slowConsumers } from "./connections.js";
import { consumers } from "./consumers.js";
import { overview } from "./overview.js";
import { plugins } from "./plugins.js";
import { stores } from "./stores.js";
import { stream, streams } from "./streams.js";
import { topology } from "./topology.js";
import { empty } from "../widgets.js";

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

/** @type {View} */
const notFound = { title: "Not found", load: async () => empty("There is no such view", "Choose one from the menu.") };

/** @param {string} id */
export function findView(id) {
  return views.get(id) ?? notFound;
}
