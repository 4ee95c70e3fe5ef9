// The server's links to other servers: routes, gateways and leaf nodes, in one form.

import { get } from "../api.js";
import { h } from "../dom.js";
import { address, count, plural, rate, roundTrip } from "../format.js";
import { badge, name } from "../widgets.js";

/** @import {Leaf, Leafz, Traffic, Varz} from "../../documents.js" */
/** @import {Context} from "./index.js" */

/**
 * @typedef {object} Link
 * @property {string} key
 * @property {string} name
 * @property {string} [role]
 * @property {string} [down] why nothing can be sent over it
 * @property {string} [detail]
 * @property {string} [address]
 * @property {string} [rtt]
 * @property {number} [subscriptions]
 * @property {number} [pending] bytes
 * @property {number} [inRate] messages per second
 * @property {number} [outRate]
 */

/** @typedef {{routes: Link[], gateways: Link[], leafs: Link[], totalLeafs: number}} Links */

/**
 * @template T
 * @param {T[]} list
 * @param {(item: T) => number} value
 */
function sum(list, value) {
  return list.reduce((total, item) => total + value(item), 0);
}

/**
 * @param {Context} context
 * @param {string} key
 * @param {Traffic[]} connections
 * @param {string} now
 */
function traffic({ rates }, key, connections, now) {
  return {
    key,
    inRate: rates.of(`${key} in`, sum(connections, (c) => c.in_msgs), now),
    outRate: rates.of(`${key} out`, sum(connections, (c) => c.out_msgs), now),
  };
}

/**
 * Returns one link for each peer, including the members of a JetStream cluster to which there is no route.
 * @param {Context} context
 * @returns {Promise<Link[]>}
 */
async function loadRoutes(context) {
  const { cluster, gateway, leaf, jetstream } = context.varz;
  if (!cluster.cluster_port) return [];
  const { routes, now } = await get("routez");
  // The meta group also spans gateways and leaf nodes, so a member there may be online without a route.
  const absent = (jetstream.meta?.replicas ?? []).filter((p) => p.offline || !(gateway.name || leaf.port));
  const names = new Set([...routes.map((r) => r.remote_name), ...absent.map((p) => p.name)]);
  return [...names].toSorted().map((peer) => {
    const pool = routes.filter((r) => r.remote_name === peer);
    if (pool.length === 0) return { key: peer, name: peer, down: "offline" };
    return {
      ...traffic(context, `route ${peer}`, pool, now),
      name: peer,
      role: jetstream.meta?.leader === peer ? "meta leader" : undefined,
      detail: plural(pool.length, "connection"),
      address: pool[0].ip,
      rtt: pool[0].rtt,
      subscriptions: sum(pool, (r) => r.subscriptions),
      pending: sum(pool, (r) => r.pending_size),
    };
  });
}

/**
 * Returns one link for each cluster that is configured or connected.
 * @param {Context} context
 * @returns {Promise<Link[]>}
 */
async function loadGateways(context) {
  const { gateway } = context.varz;
  if (!gateway.name) return [];
  const gatewayz = await get("gatewayz");
  const outbound = new Map(Object.entries(gatewayz.outbound_gateways));
  const inbound = new Map(Object.entries(gatewayz.inbound_gateways));
  const names = new Set([...outbound.keys(), ...inbound.keys(), ...(gateway.gateways ?? []).map((g) => g.name)]);
  names.delete(gateway.name);
  return [...names].toSorted().map((cluster) => {
    const out = outbound.get(cluster)?.connection;
    const incoming = (inbound.get(cluster) ?? []).map((g) => g.connection);
    return {
      ...traffic(context, `gateway ${cluster}`, out ? [out, ...incoming] : incoming, gatewayz.now),
      name: cluster,
      down: out ? undefined : "disconnected",
      detail: `${out ? 1 : 0} outbound, ${count(incoming.length)} inbound`,
      address: out && address(out.ip, out.port),
      rtt: out?.rtt,
      subscriptions: out?.subscriptions,
      pending: out?.pending_bytes,
    };
  });
}

/**
 * Returns one page of the leaf node connections. The first page begins with the remotes that are disconnected.
 * @param {Context} context
 * @param {{offset: number, limit: number}} range
 * @returns {Promise<{leafs: Link[], total: number, disconnected: number}>}
 */
export async function loadLeafs(context, range) {
  const { leaf } = context.varz;
  if (!leaf.port && !leaf.remotes) return { leafs: [], total: 0, disconnected: 0 };
  const leafz = await get("leafz", range);
  const down = (range.offset > 0 ? [] : (leafz.remotes ?? []))
    .filter((r) => !r.connected)
    .map((r) => ({ key: r.remote, name: remoteName(r.remote), down: "disconnected", detail: r.error ?? r.account }));
  const connected = leafz.leafs.map((l) => leafLink(context, l, leafz));
  return { leafs: [...down, ...connected], total: leafz.leafnodes, disconnected: down.length };
}

/** @param {string} remote its configured name, or a description such as `urls=["nats://hub:7422"], account="A"` */
function remoteName(remote) {
  return /^urls=\["([^"]+)"/.exec(remote)?.[1] ?? remote;
}

/**
 * @param {Context} context
 * @param {Leaf} leaf
 * @param {Leafz} leafz
 * @returns {Link}
 */
function leafLink(context, leaf, leafz) {
  return {
    ...traffic(context, `leaf ${leaf.id}`, [leaf], leafz.now),
    name: leaf.name,
    role: leaf.is_spoke ? "hub" : undefined,
    detail: `account ${leaf.account}${leaf.websocket ? ", over WebSocket" : ""}`,
    address: address(leaf.ip, leaf.port),
    rtt: leaf.rtt,
    subscriptions: leaf.subscriptions,
  };
}

/**
 * @param {Context} context
 * @param {number} limit of leaf nodes
 * @returns {Promise<Links>}
 */
export async function loadLinks(context, limit) {
  const [routes, gateways, { leafs, total, disconnected }] = await Promise.all([
    loadRoutes(context),
    loadGateways(context),
    loadLeafs(context, { offset: 0, limit }),
  ]);
  return { routes, gateways, leafs, totalLeafs: total + disconnected };
}

/**
 * Draws the server above a branch for each kind of link.
 * @param {Varz} varz
 * @param {Links} links
 * @param {number} limit of nodes in a branch; those that are down come first
 */
export function topologyMap(varz, { routes, gateways, leafs, totalLeafs }, limit) {
  const branches = [
    branch("Routes", routes, routes.length, limit),
    branch("Gateways", gateways, gateways.length, limit),
    branch("Leaf nodes", leafs, totalLeafs, limit),
  ].filter(Boolean);
  const leads = varz.jetstream.meta?.leader === varz.server_name;
  const self = h(
    "div.node.self",
    {},
    h("div.title", {}, name(varz.server_name), leads && badge("meta leader")),
    h("div.second", {}, branches.length > 0 ? "This server" : "This server has no links to others"),
  );
  return h("div.map", {}, self, branches.length > 0 && h("div.branches", { key: "branches" }, branches));
}

/**
 * @param {string} title
 * @param {Link[]} links
 * @param {number} total
 * @param {number} limit
 */
function branch(title, links, total, limit) {
  if (total === 0) return null;
  const shown = links.toSorted((a, b) => Number(!a.down) - Number(!b.down)).slice(0, limit);
  const nodes = shown.map((link) => {
    const flow = (link.inRate ?? NaN) + (link.outRate ?? NaN);
    const figures = [link.rtt && roundTrip(link.rtt), !Number.isNaN(flow) && rate(flow)].filter(Boolean).join(" · ");
    return h(
      "li.node",
      { key: link.key, class: link.down && "down" },
      h("div.title", {}, name(link.name), link.role && badge(link.role)),
      h("div.second", {}, link.down ?? (figures || "connected")),
    );
  });
  const more = total > shown.length && h("p.second", {}, `and ${count(total - shown.length)} more`);
  return h("section.branch", { key: title }, h("h3", {}, title), h("ul", {}, nodes), more);
}
