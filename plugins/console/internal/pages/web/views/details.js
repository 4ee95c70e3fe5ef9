// One server, stream or connection of the cluster, for the system account.

import { read } from "../backend.js";
import { h } from "../dom.js";
import { address, bytes, count, date, percent, roundTrip, sentence, storeOf, unknown, uptime } from "../format.js";
import { jsonBlock } from "../messages.js";
import { linkTo } from "../route.js";
import { problem } from "../scan.js";
import { messageOf } from "../session.js";
import { paged, table } from "../table.js";
import { badge, card, empty, facts, heading, name, tiles, warnings } from "../widgets.js";
import { placement, placeOf, replication, serverLink } from "./cluster.js";
import { typeOf } from "./connections.js";
import { consumerList } from "./consumers.js";
import { transferCard } from "./transfers.js";

/** @import {DirectoryEntry, Paths} from "../../backend.js" */
/** @import {Query} from "../api.js" */
/** @import {Column} from "../table.js" */
/** @import {Drawing, UserContext} from "./index.js" */

/** @param {Paths["cluster/server"]} details */
function serverState({ statsz, health }) {
  if (!statsz) return badge("offline", "bad");
  if (!health) return badge("health unknown", "warn");
  return health.status === "ok" ? badge("healthy", "ok") : badge("unhealthy", "bad");
}

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function clusterServer({ params, signal }) {
  const details = await read("cluster/server", { server: params.server }, signal);
  const { server, statsz: z, health } = details;
  const stored = z?.jetstream.stats;
  const figures = z && [
    tiles([
      { label: "Connections", value: count(z.connections), note: `${count(z.slow_consumers)} slow since the start` },
      { label: "Messages in", value: count(z.received.msgs), note: "since the start" },
      { label: "Messages out", value: count(z.sent.msgs), note: "since the start" },
      { label: "Memory", value: bytes(z.mem), note: `CPU ${percent(z.cpu)}` },
    ]),
    card("Server", null, facts([
      ["ID", h("code.wrap", {}, server.id)],
      ["Version", details.version ?? unknown],
      ["NATS version", server.ver],
      ["Place", placeOf(server)],
      ["Tags", server.tags?.join(", ")],
      ["Started", date(z.start)],
      ["JetStream", stored ? `${bytes(stored.storage)} in files, ${bytes(stored.memory)} in memory` : "off"],
      ["Meta leader", z.jetstream.meta.leader && serverLink(z.jetstream.meta.leader)],
    ])),
  ];
  const content = [
    heading({ back: ["Servers", linkTo("servers")], title: server.name, note: serverState(details) }),
    health?.error && h("p.notice.bad", {}, sentence(health.error)),
    warnings(details.warnings),
    figures ?? h("section.card", {}, empty("The server does not respond", "It is a member of the meta group.")),
  ];
  return () => content;
}

/**
 * Returns the cards of a stream's transfers and consumers, as its leader sees them.
 * @param {UserContext} context
 * @param {DirectoryEntry} entry
 */
async function consumersOf(context, { account, name: stream, info, servers }) {
  const server = servers.length === 1 ? servers[0] : info?.cluster?.leader;
  if (!server) return card("Consumers", null, empty("The consumers are unknown", "The stream has no leader."));
  /** @param {Query} query */
  const load = (query) => read("cluster/consumers", query, context.signal);
  const transfers = await read("cluster/transfers", { server, account, stream }, context.signal).then(
    transferCard,
    (error) => card("Transfers", null, problem(messageOf(error))),
  );
  try {
    return [transfers, (await consumerList(context, { server, account, stream }, load)).content];
  } catch (error) {
    return card("Consumers", null, problem(messageOf(error)));
  }
}

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function clusterStream(context) {
  const { params: { account, stream }, signal } = context;
  const entry = await read("cluster/stream", { account, stream }, signal);
  const consumers = await consumersOf(context, entry);
  const { info } = entry;
  const about = facts([
    ["Account", name(entry.account)],
    ["Replicas", placement(entry)],
    ["Servers", entry.servers.map((server) => h("div", {}, serverLink(server)))],
    ["Subjects", info?.config.subjects && h("code", {}, info.config.subjects.join(" "))],
    ["Store", storeOf(entry)],
    ["Storage type", info?.config.storage],
    ["Retention", info?.config.retention],
  ]);
  const all = info && h("details.padded", {}, h("summary", {}, "All settings"), jsonBlock(info.config));
  const content = [
    heading({ back: ["All streams", linkTo("all-streams")], title: entry.name, note: replication(entry) }),
    warnings(entry.offline ? [sentence(entry.offline)] : []),
    info && tiles([
      { label: "Messages", value: count(info.state.messages), note: `last sequence ${count(info.state.last_seq)}` },
      { label: "Size", value: bytes(info.state.bytes) },
      { label: "Consumers", value: count(info.state.consumer_count) },
    ]),
    consumers,
    card("Configuration", null, about, all),
  ];
  return () => content;
}

/** @typedef {NonNullable<Paths["cluster/connection"]["subscriptions_list_detail"]>[number]} Subscription */

/** @type {Column<Subscription>[]} */
const subscriptionColumns = [
  { title: "Subject", cell: (s) => h("code.wrap", { dir: "ltr" }, s.subject) },
  { title: "Queue group", cell: (s) => name(s.qgroup ?? "") },
  { title: "Messages", numeric: true, cell: (s) => count(s.msgs) },
];

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function clusterConnection({ params: { server, cid }, signal }) {
  const c = await read("cluster/connection", { server, cid }, signal);
  const list = (c.subscriptions_list_detail ?? []).toSorted((a, b) => a.subject.localeCompare(b.subject));
  const page = await paged(({ offset, limit }) => ({ total: list.length, rows: list.slice(offset, offset + limit) }));
  const about = facts([
    ["Server", serverLink(c.server)],
    ["ID", String(c.cid)],
    ["Type", typeOf(c)],
    ["Library", [c.lang, c.version].filter(Boolean).join(" ")],
    ["Address", address(c.ip, c.port)],
    ["Account", c.account ?? "$G"],
    ["User", c.authorized_user],
    ["TLS", c.tls_version ?? "none"],
    ["Up", uptime(c.uptime)],
  ]);
  const label = "Subscriptions";
  const otherwise = empty(c.subscriptions > 0 ? `${count(c.subscriptions)} are not listed` : "No subscriptions");
  const subscriptions = table({ label, columns: subscriptionColumns, rows: page.rows, key: (s) => s.sid, otherwise });
  const content = [
    heading({
      back: ["All connections", linkTo("all-connections")],
      title: c.mqtt_client || c.name || `Connection ${c.cid}`,
      note: c.reason ? badge(`closed: ${c.reason}`, "warn") : badge("open", "ok"),
    }),
    tiles([
      { label: "Messages in", value: count(c.in_msgs) },
      { label: "Messages out", value: count(c.out_msgs) },
      { label: "Pending", value: bytes(c.pending_bytes), note: "unsent output" },
      { label: "Round trip", value: roundTrip(c.rtt), note: "of the latest ping" },
    ]),
    card("Client", null, about),
    card(label, page.pager, subscriptions),
  ];
  return () => content;
}
