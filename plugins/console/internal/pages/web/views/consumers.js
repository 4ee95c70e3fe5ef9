import { h } from "../dom.js";
import { clock, compact, count, rate } from "../format.js";
import { linkTo } from "../route.js";
import { paged, searchBox, table, toolbar } from "../table.js";
import { empty, meter, name, noJetStream, stack } from "../widgets.js";

/** @import {Consumer, Stream} from "../../documents.js" */
/** @import {Column} from "../table.js" */
/** @import {Context} from "./index.js" */

/** A snapshot that is older than this is shown with its time. */
const staleMilliseconds = 5000;

/**
 * Says what a list of streams or consumers covers.
 * @param {Context} context
 * @param {{now: string}[]} rows
 */
export function coverage({ source, servers }, rows) {
  const varz = servers[0]?.data;
  const now = rows[0]?.now;
  const notes = [
    !source.several && varz?.jetstream.meta && "Only streams with a replica on this server are included.",
    now && Date.parse(varz?.now) - Date.parse(now) > staleMilliseconds && `The list is from ${clock(now)}.`,
  ].filter(Boolean);
  return notes.length > 0 && h("p.second", {}, notes.join(" "));
}

/** @param {Consumer} c */
function key(c) {
  return JSON.stringify([c.account, c.stream, c.name]);
}

/** @param {Consumer} c */
export function kindOf(c) {
  return `${c.durable ? "durable" : "ephemeral"}, ${c.push ? "push" : "pull"}`;
}

/** @param {Consumer} c */
function consumerLink(c) {
  return name(c.name, linkTo("consumer-state", { acc: c.account, stream: c.stream, consumer: c.name }));
}

/** @param {Consumer} c */
function streamLink(c) {
  return name(c.stream, linkTo("stream", { acc: c.account, stream: c.stream }));
}

/**
 * The bar compares a consumer's lag with the highest in the table.
 * @param {Consumer[]} rows
 * @returns {Column<Consumer>}
 */
function lagColumn(rows) {
  const max = Math.max(...rows.map((c) => c.num_pending));
  /** @param {Consumer} c */
  const cell = (c) => [count(c.num_pending), c.num_pending > 0 && meter(c.num_pending, max, "plain")];
  return { title: "Lag", numeric: true, sort: "pending", cell };
}

/** @type {Column<Consumer>} */
const unacknowledged = { title: "Unacked", numeric: true, sort: "ack_pending", cell: (c) => count(c.num_ack_pending) };

/** @param {Consumer[]} rows */
export function lagSummary(rows) {
  /** @type {Column<Consumer>[]} */
  const columns = [
    { title: "Consumer", cell: consumerLink },
    { title: "Stream", cell: streamLink },
    lagColumn(rows),
    { ...unacknowledged, optional: true },
  ];
  const otherwise = empty("No consumers");
  return table({ label: "Consumers with the most lag", columns, rows, key, otherwise });
}

/**
 * @param {Context} context
 * @param {Stream} [only] the stream whose consumers are listed
 */
export async function consumerList({ params, source, rates }, only) {
  const { search, sort = "pending" } = params;
  const { rows, pager } = await paged((range) => source.consumers({ ...range, sort, search }, only));
  /** @param {(typeof rows)[number]} c */
  const deliveries = (c) => stack(compact(c.deliveries), rate(rates.of(key(c), c.deliveries, c.now)));
  /** @type {Column<Consumer>[]} */
  const stream = [{ title: "Stream", cell: (c) => stack(streamLink(c), name(c.account)) }];
  /** @type {Column<(typeof rows)[number]>[]} */
  const columns = [
    { title: "Consumer", sort: "name", cell: (c) => stack(consumerLink(c), kindOf(c)) },
    ...(only ? [] : stream),
    { title: "Filter", optional: true, cell: (c) => h("code", {}, name(c.filter ?? ">")) },
    lagColumn(rows),
    unacknowledged,
    { title: "Redelivered", numeric: true, sort: "redelivered", cell: (c) => count(c.num_redelivered) },
    { title: "Deliveries", numeric: true, cell: deliveries },
    { title: "Ack floor", numeric: true, optional: true, cell: (c) => count(c.ack_floor) },
  ];
  const none = only ? "This stream has no consumers" : "No consumers";
  const otherwise = empty(search ? "No consumer matches" : none);
  const box = searchBox(only ? "Consumer or filter" : "Consumer, stream, account or filter");
  const controls = toolbar([Boolean(only) && h("h2", {}, "Consumers"), box], pager);
  const list = table({ label: "Consumers", columns, rows, key, sort, otherwise });
  return { rows, content: h("section.card", { key: "consumers" }, controls, list) };
}

/** @param {Context} context */
export async function consumers(context) {
  if (!context.servers.some((s) => s.data.jetstream.stats)) return noJetStream(context.servers);
  const { rows, content } = await consumerList(context);
  return [content, coverage(context, rows)];
}
