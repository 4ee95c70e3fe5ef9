import { closeConnection } from "../actions.js";
import { h } from "../dom.js";
import { address, bytes, clock, compact, count, date, plural, rate, roundTrip, sum, uptime } from "../format.js";
import { button } from "../forms.js";
import { login } from "../login.js";
import { linkTo } from "../route.js";
import { choice, paged, pageOf, searchBox, table, toolbar } from "../table.js";
import { badge, card, empty, facts, meter, name, stack, tiles } from "../widgets.js";
import { findingsAbout } from "./findings.js";
import { serverColumn } from "./servers.js";

/** @import {Client} from "../source.js" */
/** @import {Column} from "../table.js" */
/** @import {Context} from "./index.js" */

/** @typedef {Client & {now: string}} Connection */

/** The endpoint lists all subscriptions of a connection at once, so more than these are loaded only on request. */
const maxSubscriptions = 1000;

const types = new Map([["nats", "NATS"], ["websocket", "WebSocket"], ["mqtt", "MQTT"], ["leafnode", "Leaf node"]]);

/** @param {{type?: string}} c */
function typeOf(c) {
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

/**
 * The parameter `at` is the connection's server, which is not the same as choosing that server.
 * @param {Connection} c
 * @param {number} [subs] 1 lists its subscriptions however many there are
 */
function linkOf(c, subs) {
  return linkTo("connection", { at: c.server, cid: c.cid, subs });
}

/**
 * @param {Context} context
 * @returns {Column<Connection>[]}
 */
function identity({ source }) {
  /** @param {Connection} c */
  const client = (c) => [
    stack(name(nameOf(c), linkOf(c)), `#${c.cid} · ${address(c.ip, c.port)}`),
    c.denied ? badge(`${count(c.denied)} denied`, "warn") : null,
  ];
  return [
    { title: "Client", sort: "cid", cell: client },
    ...serverColumn(source),
    { title: "Type", cell: (c) => stack(typeOf(c), name([c.lang, c.version].filter(Boolean).join(" "))) },
    { title: "Account", optional: true, cell: (c) => stack(name(c.account ?? "$G"), name(c.authorized_user ?? "")) },
  ];
}

/**
 * @param {Context} context
 * @returns {Column<Connection>[]}
 */
function closedColumns(context) {
  /** @param {Connection} c */
  const closed = (c) => stack(clock(c.stop ?? 0), `after ${uptime(c.uptime)}`);
  return [
    ...identity(context),
    { title: "Reason", cell: reasonOf },
    { title: "Messages in", numeric: true, optional: true, sort: "msgs_from", cell: (c) => count(c.in_msgs) },
    { title: "Messages out", numeric: true, optional: true, sort: "msgs_to", cell: (c) => count(c.out_msgs) },
    { title: "Closed", numeric: true, sort: "stop", cell: closed },
  ];
}

/**
 * @param {Context} context
 * @param {Connection} c
 * @param {"in_msgs" | "out_msgs"} field
 */
function flow({ rates }, c, field) {
  return rate(rates.of(`${key(c)} ${field}`, c[field], c.now));
}

/**
 * @param {Context} context
 * @returns {Column<Connection>[]}
 */
function openColumns(context) {
  /** @type {(field: "in_msgs" | "out_msgs") => Column<Connection>["cell"]} */
  const messages = (field) => (c) => stack(compact(c[field]), flow(context, c, field));
  /** @param {Connection} c */
  const limit = (c) => context.servers.find((s) => s.server === c.server)?.data.max_pending ?? 0;
  /** @param {Connection} c */
  const pending = (c) => [bytes(c.pending_bytes), c.pending_bytes > 0 && meter(c.pending_bytes, limit(c))];
  /** @param {Connection} c */
  const idle = (c) => stack(uptime(c.idle), `up ${uptime(c.uptime)}`);
  return [
    ...identity(context),
    { title: "Pending", numeric: true, sort: "pending", cell: pending },
    { title: "Subs", numeric: true, sort: "subs", cell: (c) => count(c.subscriptions) },
    { title: "Messages in", numeric: true, sort: "msgs_from", cell: messages("in_msgs") },
    { title: "Messages out", numeric: true, sort: "msgs_to", cell: messages("out_msgs") },
    { title: "Round trip", numeric: true, optional: true, sort: "rtt", cell: (c) => roundTrip(c.rtt) },
    { title: "Idle", numeric: true, optional: true, sort: "idle", cell: idle },
  ];
}

/** @param {Connection} c */
function key(c) {
  return `${c.server_id} ${c.cid}`;
}

/** @param {Context} context */
export async function connections(context) {
  const { search, type, state } = context.params;
  const closed = state === "closed";
  const columns = closed ? closedColumns(context) : openColumns(context);
  const sortable = columns.map((column) => column.sort);
  const sort = sortable.find((order) => order && order === context.params.sort) ?? (closed ? "stop" : "cid");
  const page = await paged((range) => context.source.connections({ ...range, sort, search, type, state }));
  const controls = [
    searchBox("Name, user, account or address"),
    choice("State", "state", [["", "Open"], ["closed", "Closed"]]),
    choice("Type", "type", [["", "All"], ...types]),
  ];
  const otherwise = search || type ? empty("No connection matches") : empty(`No ${state ?? "open"} connections`);
  const list = table({ label: "Connections", columns, rows: page.rows, key, sort, otherwise });
  return h("section.card", {}, toolbar(controls, page.pager), list);
}

/** @param {Context} context */
export async function slowConsumers(context) {
  const { source, servers } = context;
  const limit = Math.min(...servers.map((s) => s.data.max_pending));
  const [open, closed] = await Promise.all([
    paged((range) => source.connections({ ...range, slow: 1, sort: "pending" })),
    paged((range) => source.connections({ ...range, slow: 1, sort: "stop", state: "closed" }), "closed"),
  ]);
  /** @type {Record<string, "clients" | "routes" | "gateways" | "leafs">} */
  const kinds = { Clients: "clients", Routes: "routes", Gateways: "gateways", "Leaf nodes": "leafs" };
  const behind = table({
    label: "Falling behind",
    columns: openColumns(context),
    rows: open.rows,
    key,
    otherwise: empty("Every connection keeps up", `A client is closed when its unsent output exceeds ${bytes(limit)}.`),
  });
  const dropped = table({
    label: "Disconnected",
    columns: closedColumns(context),
    rows: closed.rows,
    key,
    otherwise: empty("No recently closed connection was a slow consumer"),
  });
  return [
    tiles(
      Object.entries(kinds).map(([label, kind]) => {
        const n = sum(servers, (s) => s.data.slow_consumer_stats[kind]);
        return { label, value: count(n), note: "slow since the start", tone: n > 0 ? "warn" : undefined };
      }),
    ),
    card("Falling behind", open.pager, behind),
    card("Disconnected", closed.pager, dropped),
  ];
}

/** @param {Context} context */
export async function connection(context) {
  const { params, source, servers } = context;
  const server = params.at ?? params.server ?? servers[0]?.server ?? "";
  const c = Number(params.cid) > 0 ? await source.connection(server, { cid: params.cid }) : undefined;
  if (!c) return empty("There is no such connection", "A server remembers only recently closed ones.");
  const about = facts([
    ["Name", h("bdi", {}, nameOf(c))],
    ["Server", c.server],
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
    ["Last denied", c.denied_time && [`${c.denied_operation} `, h("code", {}, c.denied_subject)]],
  ]);
  /** @type {(messages: number, size: number) => string} */
  const totals = (messages, size) => `${count(messages)}, ${bytes(size)}`;
  const close = login.identity?.system && button("Close connection…", () => closeConnection(c, nameOf(c)), true);
  return [
    findingsAbout(`connection:${c.cid}`, c.server),
    card("Client", c.stop ? reasonOf(c) : h("div.buttons", {}, badge("open", "ok"), close), about),
    tiles([
      { label: "Messages in", value: flow(context, c, "in_msgs"), note: totals(c.in_msgs, c.in_bytes) },
      { label: "Messages out", value: flow(context, c, "out_msgs"), note: totals(c.out_msgs, c.out_bytes) },
      { label: "Pending", value: bytes(c.pending_bytes), note: "unsent output" },
      { label: "Round trip", value: roundTrip(c.rtt), note: "of the latest ping" },
      {
        label: "Denied",
        value: count(c.denied ?? 0),
        note: c.denied_time ? `last at ${clock(c.denied_time)}` : "by its permissions",
        tone: c.denied ? "warn" : undefined,
      },
    ]),
    await subscriptions(context, c),
  ];
}

/**
 * @param {Context} context
 * @param {Connection} c
 */
async function subscriptions({ params, source }, c) {
  const label = "Subscriptions";
  if (c.subscriptions > maxSubscriptions && !params.subs) {
    const link = h("a", { href: linkOf(c, 1) }, "List them");
    return card(label, null, empty(plural(c.subscriptions, "subscription"), link, ", reading all at each refresh."));
  }
  const detailed = c.subscriptions_list_detail ? c : await source.connection(c.server, { cid: c.cid, subs: "detail" });
  const list = detailed?.subscriptions_list_detail ?? [];
  list.sort((a, b) => a.subject.localeCompare(b.subject) || a.sid.localeCompare(b.sid));
  const page = await pageOf(list);
  /** @type {Column<(typeof list)[number]>[]} */
  const columns = [
    { title: "Subject", cell: (s) => h("code.wrap", { dir: "ltr" }, s.subject) },
    { title: "Queue group", cell: (s) => name(s.qgroup ?? "") },
    { title: "Messages", numeric: true, cell: (s) => count(s.msgs) },
  ];
  const otherwise = empty("No subscriptions are listed");
  return card(label, page.pager, table({ label, columns, rows: page.rows, key: (s) => s.sid, otherwise }));
}
