// The system account's views of all servers.

import { stepDown } from "../actions.js";
import { read } from "../backend.js";
import { h } from "../dom.js";
import { address, bytes, compact, count, elapsed, percent, rate, storeOf, unknown, uptime } from "../format.js";
import { button } from "../forms.js";
import { linkTo } from "../route.js";
import { paged, searchBox, table, toolbar } from "../table.js";
import { badge, card, empty, name, stack, tiles, warnings } from "../widgets.js";
import { typeOf } from "./connections.js";
import { replica } from "./streams.js";

/** @import {ClusterConnection, DirectoryEntry, ListedServer, Server, StreamInfo} from "../../backend.js" */
/** @import {Column} from "../table.js" */
/** @import {Drawing, UserContext} from "./index.js" */

/** @param {string} server */
export function serverLink(server) {
  return name(server, linkTo("server", { server }));
}

/** @param {Server["server"]} server */
export function placeOf({ cluster, domain }) {
  return [cluster, domain && `domain ${domain}`].filter(Boolean).join(" · ");
}

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function servers({ signal, rates }) {
  const page = await paged(({ offset }) => read("cluster/servers", { offset, versions: "true" }, signal));
  const { meta_leader: leader, online, total } = page;
  /** @param {(stats: NonNullable<Server["statsz"]>, server: Server["server"]) => string} cell */
  const figure = (cell) => (/** @type {Server} */ s) => (s.statsz ? cell(s.statsz, s.server) : unknown);
  /** @param {"sent" | "received"} direction */
  const flow = (direction) => figure((z, s) => rate(rates.of(`${s.id} ${direction}`, z[direction].msgs, s.time ?? "")));
  /** @param {Server} s */
  const state = (s) => [
    s.statsz ? badge("online", "ok") : badge("offline", "bad"),
    s.server.name === leader && badge("meta leader"),
  ];
  const stored = figure(({ jetstream: { stats } }) => (stats ? bytes(stats.memory + stats.storage) : "off"));
  /** @type {Column<ListedServer>[]} */
  const columns = [
    { title: "Server", cell: ({ server }) => stack(serverLink(server.name), name(placeOf(server))) },
    { title: "State", cell: state },
    { title: "Connections", numeric: true, cell: figure((z) => count(z.connections)) },
    { title: "Messages in", numeric: true, optional: true, cell: flow("received") },
    { title: "Messages out", numeric: true, optional: true, cell: flow("sent") },
    { title: "CPU", numeric: true, optional: true, cell: figure((z) => percent(z.cpu)) },
    { title: "Memory", numeric: true, optional: true, cell: figure((z) => bytes(z.mem)) },
    { title: "JetStream", numeric: true, optional: true, cell: stored },
    { title: "Version", optional: true, cell: (s) => name(s.version ?? unknown) },
    { title: "Up", numeric: true, optional: true, cell: figure((z, s) => elapsed(z.start, s.time ?? z.start)) },
  ];
  const list = table({ label: "Servers", columns, rows: page.rows, key: (s) => s.server.id ?? s.server.name });
  const tone = online < total ? "warn" : undefined;
  const content = [
    tiles([
      { label: "Servers online", value: `${count(online)} of ${count(total)}`, tone },
      { label: "Connections", value: count(page.connections), href: "#all-connections" },
      ...(page.has_meta ? [{ label: "Meta leader", value: leader ?? "None" }] : []),
    ]),
    card("All servers", [page.pager, leader && page.has_meta && button("Step down…", () => stepDown(leader))], list),
  ];
  return () => content;
}

/**
 * Returns the badges of a stream's servers, as its leader sees them.
 * @param {StreamInfo} info
 */
export function replicasOf({ cluster }) {
  const peers = (cluster?.replicas ?? []).map((p) => {
    if (p.offline) return replica(p.name, "offline", "bad");
    if (p.current || !cluster?.leader) return replica(p.name);
    return replica(p.name, p.lag ? `${count(p.lag)} behind` : "not current", "warn");
  });
  return [cluster?.leader && replica(cluster.leader, "leader", "ok"), peers];
}

/** @param {DirectoryEntry} s */
export function replication({ info, offline, servers: all, offline_servers: down = [] }) {
  if (offline || down.length === all.length) return h("span.badge.bad", { title: offline }, "offline");
  if (all.length === 1) return info ? badge("not replicated") : badge("no response", "bad");
  if (!info?.cluster?.leader) return badge("no leader", "bad");
  const degraded = down.length > 0 || info.cluster.replicas?.some((p) => p.offline || !p.current);
  return degraded ? badge("degraded", "warn") : badge("ok", "ok");
}

/** @param {DirectoryEntry} s */
export function placement({ info, servers: all, offline_servers: down = [] }) {
  if (info?.cluster?.leader) return replicasOf(info);
  return all.map((server) => (down.includes(server) ? replica(server, "offline", "bad") : replica(server)));
}

/** @param {DirectoryEntry} s */
function mostLag({ info }) {
  const peers = info?.cluster?.leader ? info.cluster.replicas : undefined;
  const online = peers?.filter((p) => !p.offline) ?? []; // a new leader does not know what the others have
  return online.length > 0 ? count(Math.max(...online.map((p) => p.lag ?? 0))) : unknown;
}

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function allStreams({ params: { search }, signal }) {
  const page = await paged(({ offset }) => read("cluster/streams", { offset, search }, signal));
  /** @param {DirectoryEntry} s */
  const link = (s) => linkTo("any-stream", { account: s.account, stream: s.name });
  /** @type {Column<DirectoryEntry>[]} */
  const columns = [
    { title: "Stream", cell: (s) => stack(name(s.name, link(s)), name(s.account)) },
    { title: "Replication", cell: replication },
    { title: "Leader and replicas", cell: placement },
    { title: "Replica lag", numeric: true, cell: mostLag },
    { title: "Messages", numeric: true, cell: (s) => count(s.info?.state.messages) },
    { title: "Size", numeric: true, cell: (s) => stack(bytes(s.info?.state.bytes), storeOf(s)) },
    { title: "Consumers", numeric: true, optional: true, cell: (s) => count(s.info?.state.consumer_count) },
  ];
  const otherwise = empty(search ? "No stream matches" : "No account has a stream");
  /** @param {DirectoryEntry} s */
  const key = (s) => JSON.stringify([s.account, s.name]);
  const list = table({ label: "All streams", columns, rows: page.rows, key, otherwise });
  const content = h("section.card", {}, toolbar(searchBox("Stream or account"), page.pager), list);
  return () => content;
}

/** @param {ClusterConnection} c */
function clientLink(c) {
  return name(c.mqtt_client || c.name || `Connection ${c.cid}`, linkTo("client", { server: c.server, cid: c.cid }));
}

/** @type {Column<ClusterConnection>[]} */
const connectionColumns = [
  { title: "Client", cell: (c) => stack(clientLink(c), `#${c.cid} · ${address(c.ip, c.port)}`) },
  { title: "Server", sort: "server", cell: (c) => serverLink(c.server) },
  { title: "Account", cell: (c) => stack(name(c.account ?? "$G"), name(c.authorized_user ?? "")) },
  { title: "Type", optional: true, cell: (c) => stack(typeOf(c), name([c.lang, c.version].join(" ").trim())) },
  { title: "Pending", numeric: true, sort: "pending", cell: (c) => bytes(c.pending_bytes) },
  { title: "Subs", numeric: true, sort: "subs", cell: (c) => count(c.subscriptions) },
  { title: "Messages in", numeric: true, sort: "msgs_from", cell: (c) => compact(c.in_msgs) },
  { title: "Messages out", numeric: true, sort: "msgs_to", cell: (c) => compact(c.out_msgs) },
  { title: "Up", numeric: true, optional: true, cell: (c) => uptime(c.uptime) },
];

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function allConnections({ params: { search, sort = "server" }, signal }) {
  const query = { search, sort: sort === "server" ? undefined : sort };
  const page = await paged(({ offset }) => read("cluster/connections", { ...query, offset }, signal));
  const list = table({
    label: "All connections",
    columns: connectionColumns,
    rows: page.rows,
    key: (c) => `${c.server} ${c.cid}`,
    sort,
    otherwise: empty("No connection matches"),
  });
  const content = [
    warnings(page.warnings),
    h("section.card", { key: "list" }, toolbar(searchBox("Name, user, account or address"), page.pager), list),
    query.sort && page.total >= 1000 && h("p.second", {}, "A sorted list has the first 1,000 connections."),
  ];
  return () => content;
}
