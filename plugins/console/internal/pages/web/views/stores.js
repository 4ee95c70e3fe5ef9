import { chart } from "../chart.js";
import { h } from "../dom.js";
import { byteRate, bytes, compact, count, rate, sum, unknown } from "../format.js";
import { troubleOf } from "../health.js";
import { pageOf, table } from "../table.js";
import { badge, empty, faults, meter, name, noJetStream, stack, tiles } from "../widgets.js";
import { withCommands } from "./findings.js";
import { historyNote } from "./overview.js";
import { serverLink } from "./servers.js";

/** @import {Endpoints, Store, Varz} from "../../documents.js" */
/** @import {Chart} from "../chart.js" */
/** @import {Column} from "../table.js" */
/** @import {Context} from "./index.js" */

/** @type {Chart} */
const streamData = { title: "Stream data", lines: [["Stored", "stored"]], format: bytes, steps: "binary" };

const durability = new Map([["none", "nothing"], ["process", "a crash"], ["power", "power loss"]]);

/**
 * @param {string} label
 * @param {number} used
 * @param {number} limit
 */
function usage(label, used, limit) {
  return { label, value: bytes(used), note: limit > 0 ? [`of ${bytes(limit)}`, meter(used, limit)] : null };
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
    { title: "Refused", numeric: true, cell: (s) => faults(s.refused) },
    { title: "Reopened", numeric: true, cell: (s) => faults(s.reopened) },
    { title: "Damaged", numeric: true, cell: (s) => faults(s.damaged) },
  ];
  return table({ label, columns, rows, key: (s) => s.name, otherwise: empty("No store is open") });
}

/** @param {Varz | undefined} varz undefined for a server that is offline */
function serverUsage(varz) {
  if (!varz) return badge("offline", "bad");
  const { stats, waiting } = varz.jetstream;
  const off = waiting ? "JetStream waits for the cluster" : "JetStream is off";
  return h("span.second", {}, stats ? `${bytes(stats.storage)} in files · ${bytes(stats.memory)} in memory` : off);
}

/**
 * @param {Context} context
 * @param {{server: string, varz?: Varz, storez?: Endpoints["storez"]}} row
 */
function serverStores({ source, rates }, { server, varz, storez }) {
  const notices = (storez?.stores ?? []).flatMap(({ name: store }) => {
    const trouble = troubleOf(`store:${store}`, server);
    const cause = trouble?.summary?.replace(/\.$/, ""); // a driver's error may end in a full stop
    return trouble ? `Store ${store} ${cause}. ${trouble.advice ?? ""}` : [];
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
  const running = online.flatMap(({ varz }) => {
    const { stats, config } = varz.jetstream;
    return stats && config ? { stats, config } : [];
  });
  const totals = [
    usage("File storage", sum(running, (js) => js.stats.storage), sum(running, (js) => js.config.max_storage)),
    usage("Memory storage", sum(running, (js) => js.stats.memory), sum(running, (js) => js.config.max_memory)),
  ];
  return [
    running.length > 0 && tiles(totals),
    page.pager,
    page.rows.map((row) => serverStores(context, row)),
    h("p.second", {}, "Counts are since each server's start."),
    running.length > 0 && [chart(history, streamData), historyNote(history)],
  ];
}
