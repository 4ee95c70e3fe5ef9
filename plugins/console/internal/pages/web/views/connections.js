import { get } from "../api.js";
import { h } from "../dom.js";
import { address, bytes, clock, compact, count, date, plural, rate, roundTrip, uptime } from "../format.js";
import { linkTo } from "../route.js";
import { choice, paged, searchBox, table, toolbar } from "../table.js";
import { badge, card, empty, facts, meter, name, stack, tiles } from "../widgets.js";

/** @import {Connection} from "../../documents.js" */
/** @import {Column} from "../table.js" */
/** @import {Context} from "./index.js" */

/** The endpoint lists all subscriptions of a connection at once, so more than these are loaded only on request. */
const maxSubscriptions = 1000;

const types = new Map([["nats", "NATS"], ["websocket", "WebSocket"], ["mqtt", "MQTT"], ["leafnode", "Leaf node"]]);

/** @param {{type?: string}} c */
export function typeOf(c) {
  return types.get(c.type ?? "leafnode") ?? c.type ?? "";
}

/** @param {Connection} c */
function nameOf(c) {
  return c.mqtt_client || c.name || `Connection ${c.cid}`;
}

/** @param {Connection} c */
function reasonOf(c) {
  return badge(c.reason ?? "", c.reason === "Client Closed" ? "plain" : "warn");
}

/** @type {Column<Connection>[]} */
const identity = [
  {
    title: "Client",
    sort: "cid",
    cell: (c) => stack(name(nameOf(c), linkTo("connection", { cid: c.cid })), `#${c.cid} · ${address(c.ip, c.port)}`),
  },
  { title: "Type", cell: (c) => stack(typeOf(c), name([c.lang, c.version].filter(Boolean).join(" "))) },
  { title: "Account", optional: true, cell: (c) => stack(name(c.account ?? "$G"), name(c.authorized_user ?? "")) },
];

/** @type {Column<Connection>[]} */
const closedColumns = [
  ...identity,
  { title: "Reason", cell: reasonOf },
  { title: "Messages in", numeric: true, optional: true, sort: "msgs_from", cell: (c) => count(c.in_msgs) },
  { title: "Messages out", numeric: true, optional: true, sort: "msgs_to", cell: (c) => count(c.out_msgs) },
  { title: "Closed", numeric: true, sort: "stop", cell: (c) => stack(clock(c.stop ?? 0), `after ${uptime(c.uptime)}`) },
];

/**
 * @param {Context} context
 * @param {string} now
 * @returns {Column<Connection>[]}
 */
function openColumns({ rates, varz }, now) {
  /** @type {(field: "in_msgs" | "out_msgs") => Column<Connection>["cell"]} */
  const messages = (field) => (c) => stack(compact(c[field]), rate(rates.of(`${c.cid} ${field}`, c[field], now)));
  /** @param {Connection} c */
  const pending = (c) => [bytes(c.pending_bytes), c.pending_bytes > 0 && meter(c.pending_bytes, varz.max_pending)];
  return [
    ...identity,
    { title: "Pending", numeric: true, sort: "pending", cell: pending },
    { title: "Subs", numeric: true, sort: "subs", cell: (c) => count(c.subscriptions) },
    { title: "Messages in", numeric: true, sort: "msgs_from", cell: messages("in_msgs") },
    { title: "Messages out", numeric: true, sort: "msgs_to", cell: messages("out_msgs") },
    { title: "Round trip", numeric: true, optional: true, sort: "rtt", cell: (c) => roundTrip(c.rtt) },
    { title: "Idle", numeric: true, optional: true, sort: "idle", cell: (c) => uptime(c.idle) },
  ];
}

/** @param {Connection} c */
function key(c) {
  return c.cid;
}

/** @param {Context} context */
export async function connections(context) {
  const { search, type, state } = context.params;
  const closed = state === "closed";
  const sortable = (closed ? closedColumns : openColumns(context, "")).map((column) => column.sort);
  const sort = sortable.find((order) => order && order === context.params.sort) ?? (closed ? "stop" : "cid");
  const page = await paged((range) => get("connz", { ...range, auth: 1, sort, search, type, state }));
  const controls = [
    searchBox("Name, user, account or address"),
    choice("State", "state", [["", "Open"], ["closed", "Closed"]]),
    choice("Type", "type", [["", "All"], ...types]),
  ];
  const otherwise = search || type ? empty("No connection matches") : empty(`No ${state ?? "open"} connections`);
  const columns = closed ? closedColumns : openColumns(context, page.now);
  const list = table({ label: "Connections", columns, rows: page.connections ?? [], key, sort, otherwise });
  return h("section.card", {}, toolbar(controls, page.pager), list);
}

/** @param {Context} context */
export async function slowConsumers(context) {
  const { slow_consumer_stats: kinds, max_pending: limit } = context.varz;
  const [open, closed] = await Promise.all([
    paged((range) => get("connz", { ...range, auth: 1, slow: 1, sort: "pending" })),
    paged((range) => get("connz", { ...range, auth: 1, slow: 1, sort: "stop", state: "closed" }), "closed"),
  ]);
  const totals = { Clients: kinds.clients, Routes: kinds.routes, Gateways: kinds.gateways, "Leaf nodes": kinds.leafs };
  const behind = table({
    label: "Falling behind",
    columns: openColumns(context, open.now),
    rows: open.connections ?? [],
    key,
    otherwise: empty("Every connection keeps up", `A client is closed when its unsent output exceeds ${bytes(limit)}.`),
  });
  const dropped = table({
    label: "Disconnected",
    columns: closedColumns,
    rows: closed.connections ?? [],
    key,
    otherwise: empty("No recently closed connection was a slow consumer"),
  });
  return [
    tiles(
      Object.entries(totals).map(([label, n]) => {
        return { label, value: count(n), note: "slow since the start", tone: n > 0 ? "warn" : undefined };
      }),
    ),
    card("Falling behind", open.pager, behind),
    card("Disconnected", closed.pager, dropped),
  ];
}

/** @param {Context} context */
export async function connection({ params, rates }) {
  const query = { cid: params.cid, state: "all", auth: 1 };
  const connz = Number(params.cid) > 0 ? await get("connz", query) : undefined;
  const c = connz?.connections?.[0];
  if (!connz || !c) return empty("There is no such connection", "The server remembers only recently closed ones.");
  /** @param {"in_msgs" | "out_msgs"} field */
  const flow = (field) => rate(rates.of(`${c.cid} ${field}`, c[field], connz.now));
  const about = facts([
    ["Name", h("bdi", {}, nameOf(c))],
    ["ID", String(c.cid)],
    ["Type", typeOf(c)],
    ["Library", [c.lang, c.version].filter(Boolean).join(" ")],
    ["Address", address(c.ip, c.port)],
    ["Account", c.account ?? "$G"],
    ["User", c.authorized_user],
    ["TLS", c.tls_version ? `${c.tls_version}, ${c.tls_cipher_suite}` : "none"],
    ["Connected", date(c.start)],
    ["Closed", c.stop && date(c.stop)],
    ["Idle", !c.stop && uptime(c.idle)],
  ]);
  return [
    card("Client", c.stop ? reasonOf(c) : badge("open", "ok"), about),
    tiles([
      { label: "Messages in", value: flow("in_msgs"), note: `${count(c.in_msgs)}, ${bytes(c.in_bytes)}` },
      { label: "Messages out", value: flow("out_msgs"), note: `${count(c.out_msgs)}, ${bytes(c.out_bytes)}` },
      { label: "Pending", value: bytes(c.pending_bytes), note: "unsent output" },
      { label: "Round trip", value: roundTrip(c.rtt), note: "of the latest ping" },
    ]),
    await subscriptions(c, Boolean(params.subs)),
  ];
}

/**
 * @param {Connection} c
 * @param {boolean} all lists them however many there are
 */
async function subscriptions(c, all) {
  const label = "Subscriptions";
  if (c.subscriptions > maxSubscriptions && !all) {
    const link = h("a", { href: linkTo("connection", { cid: c.cid, subs: 1 }) }, "List them");
    return card(label, null, empty(plural(c.subscriptions, "subscription"), link, ", reading all at each refresh."));
  }
  const connz = await get("connz", { cid: c.cid, state: "all", subs: "detail" });
  const list = connz.connections?.[0]?.subscriptions_list_detail ?? [];
  list.sort((a, b) => a.subject.localeCompare(b.subject) || a.sid.localeCompare(b.sid));
  const page = await paged(({ offset, limit }) => ({ total: list.length, rows: list.slice(offset, offset + limit) }));
  /** @type {Column<(typeof list)[number]>[]} */
  const columns = [
    { title: "Subject", cell: (s) => h("code.wrap", { dir: "ltr" }, s.subject) },
    { title: "Queue group", cell: (s) => name(s.qgroup ?? "") },
    { title: "Messages", numeric: true, cell: (s) => count(s.msgs) },
  ];
  const otherwise = empty("No subscriptions are listed");
  return card(label, page.pager, table({ label, columns, rows: page.rows, key: (s) => s.sid, otherwise }));
}
