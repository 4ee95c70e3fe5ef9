// The system account's sums over all servers, for the port that has no monitoring endpoints.

import { read } from "../backend.js";
import { h } from "../dom.js";
import { bytes, compact, count, percent, rate } from "../format.js";
import { linkTo } from "../route.js";
import { paged, table } from "../table.js";
import { card, noJetStream, tiles } from "../widgets.js";
import { serverLink } from "./cluster.js";

/** @import {Server} from "../../backend.js" */
/** @import {Column} from "../table.js" */
/** @import {Drawing, UserContext} from "./index.js" */

/** @typedef {Required<Server>} OnlineServer */
/** @typedef {{name: string, storage: number, memory: number}} Usage */

/** @param {AbortSignal} signal */
async function readServers(signal) {
  /** @type {Server[]} */
  const all = [];
  for (;;) {
    const { rows, total } = await read("cluster/servers", { offset: all.length }, signal);
    all.push(...rows);
    if (rows.length === 0 || all.length >= total) break;
  }
  const online = all.flatMap(({ server, statsz }) => (statsz ? [{ server, statsz }] : []));
  return { online, total: all.length };
}

/**
 * @template R
 * @param {R[]} rows
 * @param {(row: R) => number} value
 */
function sum(rows, value) {
  return rows.reduce((total, row) => total + value(row), 0);
}

/**
 * @param {OnlineServer[]} servers
 * @returns {Usage[]} of those with JetStream
 */
function usages(servers) {
  return servers.flatMap(({ server, statsz }) => {
    const { stats } = statsz.jetstream;
    return stats ? [{ name: server.name, storage: stats.storage, memory: stats.memory }] : [];
  });
}

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function clusterOverview({ signal, rates }) {
  const { online, total } = await readServers(signal);
  /** @type {(label: string, direction: "sent" | "received") => {label: string, value: string, note: string}} */
  const flow = (label, direction) => {
    const each = online.map(({ server, statsz }) =>
      rates.of(`${server.id} ${direction}`, statsz[direction].msgs, server.time ?? ""),
    );
    const perSecond = each.includes(undefined) ? undefined : sum(each, (value) => value ?? 0);
    return { label, value: rate(perSecond), note: `${compact(sum(online, (s) => s.statsz[direction].msgs))} in all` };
  };
  const stored = usages(online);
  const content = tiles([
    {
      label: "Servers online",
      value: `${count(online.length)} of ${count(total)}`,
      href: linkTo("servers"),
      tone: online.length < total ? "warn" : undefined,
    },
    flow("Messages in", "received"),
    flow("Messages out", "sent"),
    {
      label: "Connections",
      value: count(sum(online, (s) => s.statsz.connections)),
      note: `${count(sum(online, (s) => s.statsz.slow_consumers))} slow since the start`,
      href: linkTo("all-connections"),
    },
    {
      label: "JetStream",
      value: stored.length > 0 ? bytes(sum(stored, (u) => u.storage + u.memory)) : "Off",
      note: stored.length > 0 ? "in all replicas" : "not enabled",
      href: linkTo("all-stores"),
    },
    {
      label: "Memory",
      value: bytes(sum(online, (s) => s.statsz.mem)),
      note: `CPU ${percent(sum(online, (s) => s.statsz.cpu))}`,
    },
  ]);
  return () => content;
}

/** @type {Column<Usage>[]} */
const usageColumns = [
  { title: "Server", cell: (u) => serverLink(u.name) },
  { title: "File storage", numeric: true, cell: (u) => bytes(u.storage) },
  { title: "Memory storage", numeric: true, cell: (u) => bytes(u.memory) },
];

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function clusterStores({ signal }) {
  const { online } = await readServers(signal);
  const all = usages(online);
  if (all.length === 0) return noJetStream;
  const { rows, pager } = await paged(({ offset, limit }) => ({
    total: all.length,
    rows: all.slice(offset, offset + limit),
  }));
  const content = [
    tiles([
      { label: "File storage", value: bytes(sum(all, (u) => u.storage)) },
      { label: "Memory storage", value: bytes(sum(all, (u) => u.memory)) },
    ]),
    card("Servers that are online", pager, table({ label: "Stores", columns: usageColumns, rows, key: (u) => u.name })),
    h("p.second", {}, "The console on a server's monitoring port shows the driver and state of each of its stores."),
  ];
  return () => content;
}
