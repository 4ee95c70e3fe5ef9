// The links between servers: routes, gateways and leaf nodes, in one form.

import { h } from "../dom.js";
import { address, count, plural, rate, roundTrip, sum } from "../format.js";
import { linkTo } from "../route.js";
import { badge, name } from "../widgets.js";

/** @import {Endpoints, Gatewayz, Leaf, Leafz, Traffic, Varz} from "../../documents.js" */
/** @import {Report} from "../source.js" */
/** @import {Context} from "./index.js" */

/**
 * @typedef {object} Link
 * @property {string} key
 * @property {string} server at this end
 * @property {string} name of the other end
 * @property {string} [href]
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
 * @param {Context} context
 * @param {Report<{now: string}>} report
 * @param {string} id of the link, on its server
 * @param {Traffic[]} connections
 */
function traffic({ rates }, { server, data: { now } }, id, connections) {
  const key = `${server} ${id}`;
  return {
    key,
    server,
    inRate: rates.of(`${key} in`, sum(connections, (c) => c.in_msgs), now),
    outRate: rates.of(`${key} out`, sum(connections, (c) => c.out_msgs), now),
  };
}

/**
 * Reads an endpoint, unless no server has links of its kind. Each report gets its server's /varz.
 * @template {keyof Endpoints} E
 * @param {Context} context
 * @param {(varz: Varz) => unknown} hasLinks
 * @param {E} endpoint
 * @param {{offset: number, limit: number}} [range]
 */
async function readLinks({ source, servers }, hasLinks, endpoint, range) {
  const linked = servers.filter((s) => hasLinks(s.data));
  const reports = linked.length > 0 ? await source.each(endpoint, range) : [];
  return reports.flatMap((report) => {
    const varz = linked.find((s) => s.server === report.server)?.data;
    return varz ? { ...report, varz } : [];
  });
}

/**
 * Returns one link for each peer, including the members of a JetStream cluster to which there is no route.
 * @param {Context} context
 * @param {Report<Endpoints["routez"]> & {varz: Varz}} report
 * @returns {Link[]}
 */
function routesOf(context, report) {
  const { server, data: { routes }, varz: { gateway, leaf, jetstream } } = report;
  // The meta group also spans gateways and leaf nodes, so a member there may be online without a route.
  const absent = (jetstream.meta?.replicas ?? []).filter((p) => p.offline || !(gateway.name || leaf.port));
  const names = new Set([...routes.map((r) => r.remote_name), ...absent.map((p) => p.name)]);
  names.delete(server);
  return [...names].toSorted().map((peer) => {
    const pool = routes.filter((r) => r.remote_name === peer);
    if (pool.length === 0) return { key: `${server} ${peer}`, server, name: peer, down: "offline" };
    return {
      ...traffic(context, report, `route ${peer}`, pool),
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
 * @param {Report<Gatewayz> & {varz: Varz}} report
 * @returns {Link[]}
 */
function gatewaysOf(context, report) {
  const { gateway } = report.varz;
  const outbound = new Map(Object.entries(report.data.outbound_gateways));
  const inbound = new Map(Object.entries(report.data.inbound_gateways));
  const names = new Set([...outbound.keys(), ...inbound.keys(), ...(gateway.gateways ?? []).map((g) => g.name)]);
  names.delete(gateway.name ?? "");
  return [...names].toSorted().map((cluster) => {
    const out = outbound.get(cluster)?.connection;
    const incoming = (inbound.get(cluster) ?? []).map((g) => g.connection);
    return {
      ...traffic(context, report, `gateway ${cluster}`, out ? [out, ...incoming] : incoming),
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
 * Returns one page of each server's leaf node connections. The first begins with the remotes that are disconnected.
 * @param {Context} context
 * @param {{offset: number, limit: number}} range
 * @returns {Promise<{leafs: Link[], total: number, all: number}>} total is that of the server with the most
 */
export async function loadLeafs(context, range) {
  const reports = await readLinks(context, ({ leaf }) => leaf.port || leaf.remotes, "leafz", range);
  const down = (range.offset > 0 ? [] : reports).flatMap(({ server, data: { remotes = [] } }) =>
    remotes.filter((r) => !r.connected).map((r) => {
      const detail = r.error ?? r.account;
      return { key: `${server} ${r.remote}`, server, name: remoteName(r.remote), down: "disconnected", detail };
    }),
  );
  const connected = reports.flatMap((report) => report.data.leafs.map((l) => leafLink(context, report, l)));
  const totals = reports.map((r) => r.data.leafnodes);
  return { leafs: [...down, ...connected], total: Math.max(0, ...totals), all: sum(totals, (n) => n) + down.length };
}

/** @param {string} remote its configured name, or a description such as `urls=["nats://hub:7422"], account="A"` */
function remoteName(remote) {
  return /^urls=\["([^"]+)"/.exec(remote)?.[1] ?? remote;
}

/**
 * @param {Context} context
 * @param {Report<Leafz>} report
 * @param {Leaf} leaf
 * @returns {Link}
 */
function leafLink(context, report, leaf) {
  return {
    ...traffic(context, report, `leaf ${leaf.id}`, [leaf]),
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
 * @param {{offset: number, limit: number}} range of the leaf nodes
 * @returns {Promise<Links>}
 */
export async function loadLinks(context, range) {
  const [routes, gateways, { leafs, all }] = await Promise.all([
    readLinks(context, (varz) => varz.cluster.cluster_port, "routez"),
    readLinks(context, (varz) => varz.gateway.name, "gatewayz"),
    loadLeafs(context, range),
  ]);
  return {
    routes: routes.flatMap((report) => routesOf(context, report)),
    gateways: gateways.flatMap((report) => gatewaysOf(context, report)),
    leafs,
    totalLeafs: all,
  };
}

/**
 * Returns a node for each of several servers.
 * @param {Context} context
 * @returns {Link[]}
 */
function members({ source, servers }) {
  /** @param {string} server */
  const node = (server) => ({ key: server, server, name: server, href: linkTo("overview", { server }) });
  const online = servers.map(({ server, data }) => {
    const role = data.jetstream.meta?.leader === server ? "meta leader" : undefined;
    return { ...node(server), key: data.server_id, role, detail: plural(data.connections, "connection") };
  });
  return [...online, ...source.offline.map((server) => ({ ...node(server), down: "offline" }))];
}

/**
 * Returns one link for each cluster at the far end of some gateways. It is down if one of them is.
 * @param {Link[]} gateways
 */
function clustersBehind(gateways) {
  return [...new Set(gateways.map((g) => g.name))].toSorted().map((cluster) => {
    const all = gateways.filter((g) => g.name === cluster);
    const down = all.find((g) => g.down);
    const node = { key: cluster, server: "", name: cluster, detail: `from ${plural(all.length, "server")}` };
    return { ...node, down: down && `disconnected from ${down.server}` };
  });
}

/**
 * Draws the server, or the clusters of several, above a branch for each kind of link.
 * @param {Context} context
 * @param {Links} links
 * @param {number} limit of nodes in a branch; those that are down come first
 */
export function topologyMap(context, { routes, gateways, leafs, totalLeafs }, limit) {
  const { source: { several }, servers } = context;
  const near = several ? members(context) : routes;
  const far = several ? clustersBehind(gateways) : gateways;
  // A hub among the servers lists the same connection from its own end.
  const leaves = leafs.filter((l) => l.role !== "hub" || !several || !servers.some((s) => s.server === l.name));
  const branches = [
    branch(several ? "Servers" : "Routes", near, near.length, limit),
    branch("Gateways", far, far.length, limit),
    branch("Leaf nodes", leaves, totalLeafs - (leafs.length - leaves.length), limit),
  ].filter(Boolean);
  const [{ server, data: varz }] = servers;
  const cluster = servers.every((s) => s.data.cluster.name === varz.cluster.name) && varz.cluster.name;
  const leads = varz.jetstream.meta?.leader === server;
  const alone = branches.length > 0 ? "This server" : "This server has no links to others";
  const self = h(
    "div.node.self",
    {},
    h("div.title", {}, several ? name(cluster || "All servers") : [name(server), leads && badge("meta leader")]),
    h("div.second", {}, several ? `${count(servers.length)} of ${plural(near.length, "server")} online` : alone),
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
      h("div.title", {}, name(link.name, link.href), link.role && badge(link.role)),
      h("div.second", {}, link.down ?? (figures || link.detail)),
    );
  });
  const more = total > shown.length && h("p.second", {}, `and ${count(total - shown.length)} more`);
  return h("section.branch", { key: title }, h("h3", {}, title), h("ul", {}, nodes), more);
}
