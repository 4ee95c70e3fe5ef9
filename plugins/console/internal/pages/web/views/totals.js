// The system account's Overview and Stores, which cover all servers, for the port that has no monitoring endpoints.

import { read } from "../backend.js";
import { h } from "../dom.js";
import { bytes, compact, count, percent, rate } from "../format.js";
import { linkTo } from "../route.js";
import { paged } from "../table.js";
import { badge, noJetStream, tiles } from "../widgets.js";
import { serverLink } from "./cluster.js";
import { storeTable } from "./stores.js";

/** @import {ListedServer, Server} from "../../backend.js" */
/** @import {Query} from "../api.js" */
/** @import {Rates} from "../rates.js" */
/** @import {Drawing, UserContext} from "./index.js" */

/** @typedef {Required<Server>} OnlineServer */
/** @typedef {{storage: number, memory: number}} Usage */

/**
 * @param {AbortSignal} signal
 * @param {Query} query
 */
async function readServers(signal, query = {}) {
  /** @type {ListedServer[]} */
  const all = [];
  for (;;) {
    const { rows, total } = await read("cluster/servers", { ...query, offset: all.length }, signal);
    all.push(...rows);
    if (rows.length === 0 || all.length >= total) break;
  }
  const online = all.flatMap(({ server, statsz }) => (statsz ? [{ server, statsz }] : []));
  return { all, online, total: all.length };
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
  return servers.flatMap(({ statsz }) => statsz.jetstream.stats ?? []);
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

/** @param {ListedServer} s */
function mayHaveStores({ statsz, stores }) {
  const offlineMember = !statsz; // only JetStream knows of a server that is offline
  return Boolean(offlineMember || statsz.jetstream.stats || stores);
}

/** @param {Server} s */
function serverUsage({ statsz }) {
  if (!statsz) return badge("offline", "bad");
  const { stats } = statsz.jetstream;
  const text = stats ? `${bytes(stats.storage)} in files · ${bytes(stats.memory)} in memory` : "JetStream is off";
  return h("span.second", {}, text);
}

/**
 * @param {ListedServer} s
 * @param {Rates} rates
 */
function serverStores(s, rates) {
  const { server, stores, store_problems: problems = [], store_warning: warning } = s;
  const notices = problems.map(({ store, summary, advice = "" }) => {
    const cause = summary.replace(/\.$/, ""); // a driver's error may end in a full stop
    return `Store ${store} ${cause}. ${advice}`;
  });
  if (warning) notices.push(warning);
  /** @type {(counter: string, total: number) => number | undefined} */
  const rateOf = (counter, total) => rates.of(`${server.id} ${counter}`, total, server.time ?? "");
  return h(
    "section.card",
    { key: server.id ?? server.name },
    h("header", {}, h("h2", {}, serverLink(server.name)), serverUsage(s)),
    notices.map((text) => h("p.notice.warn.inset", {}, text)),
    stores && storeTable(`Stores of ${server.name}`, stores, rateOf),
  );
}

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function clusterStores({ signal, rates }) {
  const { all, online } = await readServers(signal, { stores: "true" });
  const listed = all.filter(mayHaveStores);
  if (listed.length === 0) return noJetStream;
  const { rows, pager } = await paged(({ offset, limit }) => ({
    total: listed.length,
    rows: listed.slice(offset, offset + limit),
  }));
  const stored = usages(online);
  const content = [
    tiles([
      { label: "File storage", value: bytes(sum(stored, (u) => u.storage)) },
      { label: "Memory storage", value: bytes(sum(stored, (u) => u.memory)) },
    ]),
    pager,
    rows.map((s) => serverStores(s, rates)),
    h("p.second", {}, "Counts are since each server's start."),
  ];
  return () => content;
}
