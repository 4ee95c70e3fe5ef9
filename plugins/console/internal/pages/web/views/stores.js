import { chart } from "../chart.js";
import { h } from "../dom.js";
import { byteRate, bytes, compact, count, rate, sum, unknown } from "../format.js";
import { doctor, needsAttention } from "../health.js";
import { pageOf, table } from "../table.js";
import { badge, empty, faults, meter, name, noJetStream, stack, tiles } from "../widgets.js";
import { isAboutStorageLimit, withCommands } from "./findings.js";
import { historyNote } from "./overview.js";
import { serverLink } from "./servers.js";

/** @import {Endpoints, Store, Varz} from "../../documents.js" */
/** @import {Chart} from "../chart.js" */
/** @import {Column} from "../table.js" */
/** @import {Context} from "./index.js" */

/** @type {Chart} */
const streamData = { title: "Stream data", lines: [["Stored", "stored"]], format: bytes, steps: "binary" };

const durability = new Map([["none", "nothing"], ["process", "a crash"], ["power", "power loss"]]);

/** @typedef {{server: string, used: number, limit: number}} Usage */

/** @param {Usage} u */
function shareOf({ used, limit }) {
  return limit > 0 ? used / limit : 0;
}

/**
 * Each server has its own limit, so the bar is that of the fullest one.
 * @param {string} label
 * @param {Usage[]} all
 */
function usage(label, all) {
  const fullest = all.reduce((a, b) => (shareOf(b) > shareOf(a) ? b : a));
  const { server, used, limit } = fullest;
  const share = `${Math.floor(100 * shareOf(fullest))}% of ${bytes(limit)}`;
  const note = all.length > 1 ? ["fullest: ", h("bdi", {}, server), `, ${share}`] : `of ${bytes(limit)}`;
  return { label, value: bytes(sum(all, (u) => u.used)), note: limit > 0 ? [note, meter(used, limit)] : null };
}

/** @param {Store} s its batches were refused by the driver, and its messages at the server's limit */
function refused(s) {
  const messages = s.refused_messages ?? 0;
  return messages > 0 ? stack(faults(s.refused + messages), "at the limit") : faults(s.refused);
}

/** @param {Store} s */
function state(s) {
  const tone = s.state === "online" ? "ok" : s.state === "offline" ? "bad" : "warn";
  return stack(badge(s.state, tone), h("span.wrap", {}, s.reason ?? s.move));
}

/**
 * Lists the stores of one server.
 * @param {string} label
 * @param {Store[]} rows
 * @param {(counter: string, total: number) => number | undefined} rateOf
 */
function storeTable(label, rows, rateOf) {
  /** @param {Store} s */
  const driver = (s) => `${s.driver ?? "not configured"}${s.sealed ? ", encrypted" : ""}`;
  /** @param {Store} s */
  const records = (s) => stack(compact(s.records), rate(rateOf(`${s.name} records`, s.records)));
  /** @param {Store} s */
  const written = (s) => stack(bytes(s.bytes), byteRate(rateOf(`${s.name} bytes`, s.bytes)));
  /** @type {Column<Store>[]} */
  const columns = [
    { title: "Store", cell: (s) => stack(name(s.name), name(driver(s))) },
    { title: "State", cell: state },
    { title: "Survives", cell: (s) => durability.get(s.class ?? "") ?? unknown },
    { title: "Logs", numeric: true, cell: (s) => count(s.logs) },
    { title: "Records", numeric: true, cell: records },
    { title: "Written", numeric: true, cell: written },
    { title: "Queued", numeric: true, cell: (s) => bytes(s.waiting_bytes) },
    { title: "Refused", numeric: true, cell: refused },
    { title: "Reopened", numeric: true, cell: (s) => faults(s.reopened) },
    { title: "Damaged", numeric: true, cell: (s) => faults(s.damaged) },
  ];
  return table({ label, columns, rows, key: (s) => s.name, otherwise: empty("No store is open") });
}

/** @param {Varz | undefined} varz undefined for a server that is offline */
function serverUsage(varz) {
  if (!varz) return badge("offline", "bad");
  const { stats, config, waiting } = varz.jetstream;
  const off = waiting ? "JetStream waits for the cluster" : "JetStream is off";
  if (!stats) return h("span.second", {}, off);
  /** @type {(used: number, limit?: number) => string} */
  const part = (used, limit = 0) => (limit > 0 ? `${bytes(used)} of ${bytes(limit)}` : bytes(used));
  const files = part(stats.storage, config?.max_storage);
  return h("span.second", {}, `${files} in files · ${part(stats.memory, config?.max_memory)} in memory`);
}

/**
 * @param {Context} context
 * @param {{server: string, varz?: Varz, storez?: Endpoints["storez"]}} row
 */
function serverStores({ source, rates }, { server, varz, storez }) {
  const notices = (doctor.current?.rows ?? []).filter(needsAttention).flatMap((f) => {
    const cause = f.summary?.replace(/\.$/, "") ?? ""; // a driver's error may end in a full stop
    const store = storez?.stores.find((s) => f.name === `store:${s.name}` && f.server === server);
    if (store) return `Store ${store.name} ${cause}. ${f.advice ?? ""}`;
    return f.name === `server:${server}` && isAboutStorageLimit(cause) ? `This server ${cause}. ${f.advice ?? ""}` : [];
  });
  if (varz && !storez) notices.push("The stores are unknown, because the server has not responded.");
  const id = varz?.server_id ?? server;
  /** @type {(counter: string, total: number) => number | undefined} */
  const rateOf = (counter, total) => rates.of(`${id} ${counter}`, total, storez?.now ?? "");
  return h(
    "section.card",
    { key: id },
    h("header", {}, h("h2", {}, source.several ? serverLink(server) : name(server)), serverUsage(varz)),
    notices.map((text) => h("div.notice.warn.inset", {}, h("p", {}, withCommands(text)))),
    storez && storeTable(`Stores of ${server}`, storez.stores, rateOf),
  );
}

/** @param {Context} context */
export async function stores(context) {
  const { source, servers, history } = context;
  const [reports] = await Promise.all([source.each("storez"), history.refresh(source, servers)]);
  const online = servers
    .map(({ server, data }) => ({ server, varz: data, storez: reports.find((r) => r.server === server)?.data }))
    .filter(({ varz, storez }) => varz.jetstream.stats || storez?.stores.length);
  const listed = [...online, ...source.offline.map((server) => ({ server }))]; // only JetStream knows of those
  if (listed.length === 0) return noJetStream(servers);
  const page = await pageOf(listed);
  const running = online.flatMap(({ server, varz }) => {
    const { stats, config } = varz.jetstream;
    return stats && config ? { server, stats, config } : [];
  });
  const files = running.map((js) => ({ server: js.server, used: js.stats.storage, limit: js.config.max_storage }));
  const memory = running.map((js) => ({ server: js.server, used: js.stats.memory, limit: js.config.max_memory }));
  return [
    running.length > 0 && tiles([usage("File storage", files), usage("Memory storage", memory)]),
    page.pager,
    page.rows.map((row) => serverStores(context, row)),
    h("p.second", {}, "Counts are since each server's start."),
    running.length > 0 && [chart(history, streamData), historyNote(history)],
  ];
}
