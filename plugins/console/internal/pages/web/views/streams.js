import { get } from "../api.js";
import { h } from "../dom.js";
import { bytes, count, duration, rate, storeOf } from "../format.js";
import { linkTo } from "../route.js";
import { paged, searchBox, table, toolbar } from "../table.js";
import { badge, card, empty, facts, meter, name, noJetStream, stack, tiles } from "../widgets.js";
import { consumerList, coverage } from "./consumers.js";
import { transferCard } from "./transfers.js";

/** @import {Peer, Stream, Upstream, Varz} from "../../documents.js" */
/** @import {Column} from "../table.js" */
/** @import {Tone} from "../widgets.js" */
/** @import {Context} from "./index.js" */

const maxServerName = 18;

/** @param {Stream} s */
function key(s) {
  return JSON.stringify([s.account, s.name]);
}

/** @param {Stream} s */
function status(s) {
  if (s.status === "ok") return s.replicas ? badge("ok", "ok") : badge("not replicated");
  return s.status === "degraded" ? badge("degraded", "warn") : badge("no leader", "bad");
}

/**
 * Shortens the name, so that the state stays visible.
 * @param {string} server
 * @param {string} [state]
 * @param {Tone} [tone]
 */
export function replica(server, state = "", tone) {
  const shown = server.length > maxServerName ? `…${server.slice(1 - maxServerName)}` : server;
  return h("span.badge", { class: tone, title: server }, `${shown} ${state}`.trim());
}

/**
 * A follower knows only whether the other followers are online, and whether it is current itself.
 * @param {Stream} s
 * @param {Varz} varz
 */
function replicas(s, varz) {
  if (!s.replicas) return replica(varz.server_name);
  /** @param {Peer} p */
  const peer = (p) => {
    if (p.offline) return replica(p.name, "offline", "bad");
    if (p.current || !s.leader || (s.follower && p.name !== varz.server_name)) return replica(p.name);
    return replica(p.name, p.lag ? `${count(p.lag)} behind` : "not current", "warn");
  };
  return [s.leader && replica(s.leader, "leader", "ok"), s.replicas.map(peer)];
}

/** @param {Stream} s */
function input(s) {
  if (s.mirror) return `mirror of ${s.mirror.name}`;
  return s.subjects?.join(" ") ?? `from ${(s.sources ?? []).map((source) => source.name).join(", ")}`;
}

/** @param {Context} context */
export async function streams({ params, varz, rates }) {
  if (!varz.jetstream.stats) return noJetStream();
  const { search, sort = "name" } = params;
  const page = await paged((range) => get("streamz", { ...range, sort, search }));
  /** @param {Stream} s */
  const title = (s) => stack(name(s.name, linkTo("stream", { acc: s.account, stream: s.name })), name(s.account));
  /** @param {Stream} s */
  const messages = (s) => stack(count(s.messages), rate(rates.of(key(s), s.last_seq, page.now)));
  /** @type {Column<Stream>[]} */
  const columns = [
    { title: "Stream", sort: "name", cell: title },
    { title: "Replication", sort: "status", cell: status },
    { title: "Subjects", optional: true, cell: (s) => h("code", {}, name(input(s))) },
    { title: "Replicas", optional: true, cell: (s) => replicas(s, varz) },
    { title: "Messages", numeric: true, sort: "messages", cell: messages },
    { title: "Size", numeric: true, sort: "bytes", cell: (s) => stack(bytes(s.bytes), storeOf(s)) },
    { title: "Consumers", numeric: true, sort: "consumers", cell: (s) => count(s.consumer_count) },
    { title: "Most lag", numeric: true, sort: "pending", cell: (s) => count(s.max_pending) },
  ];
  const otherwise = empty(search ? "No stream matches" : "No streams on this server");
  const list = table({ label: "Streams", columns, rows: page.streams, key, sort, otherwise });
  const controls = toolbar(searchBox("Stream, account or subject"), page.pager);
  return [h("section.card", { key: "streams" }, controls, list), coverage(varz, page.now)];
}

/** @type {Column<Upstream>[]} */
const upstreamColumns = [
  { title: "Stream", cell: (u) => stack(name(u.name), name(u.api ?? "")) },
  { title: "Lag", numeric: true, cell: (u) => count(u.lag) },
  { title: "Last contact", numeric: true, cell: (u) => (u.active < 0 ? "never" : `${duration(u.active)} ago`) },
];

/**
 * @param {number} value
 * @param {number} limit negative for none
 * @param {(n: number) => string} format
 */
function usage(value, limit, format) {
  return { value: format(value), note: limit > 0 ? [`of ${format(limit)}`, meter(value, limit, "plain")] : "no limit" };
}

/** @param {Context} context */
export async function stream(context) {
  const { params, varz, rates } = context;
  if (!varz.jetstream.stats) return noJetStream();
  const scope = { acc: params.acc, stream: params.stream };
  const [page, consumers, transfers] = await Promise.all([
    get("streamz", { ...scope, limit: 1 }),
    consumerList(context, scope),
    get("transferz", { ...scope, sort: "status", limit: 50 }),
  ]);
  const [s] = page.streams;
  if (!s || !params.stream) return empty("This server has no such stream", "It may have been deleted or moved.");
  const about = facts([
    ["Name", h("bdi", {}, s.name)],
    ["Account", s.account],
    ["Subjects", s.subjects && h("code", {}, s.subjects.join(" "))],
    ["Store", storeOf(s)],
    ["Storage type", s.storage],
    ["Retention", s.retention],
    ["Sequences", s.messages > 0 && `${count(s.first_seq)} to ${count(s.last_seq)}`],
    ["Subjects with messages", count(s.num_subjects)],
    ["Replicas", replicas(s, varz)],
  ]);
  const rows = s.mirror ? [s.mirror] : s.sources;
  const label = s.mirror ? "Mirror" : "Sources";
  return [
    card("Configuration and state", status(s), about),
    tiles([
      { label: "New messages", value: rate(rates.of(key(s), s.last_seq, page.now)) },
      { label: "Messages", ...usage(s.messages, s.max_msgs, count) },
      { label: "Size", ...usage(s.bytes, s.max_bytes, bytes) },
      { label: "Consumers", value: count(s.consumer_count), note: `most lag: ${count(s.max_pending)}` },
    ]),
    rows && card(label, null, table({ label, columns: upstreamColumns, rows, key: (u) => u.name })),
    transferCard(transfers),
    consumers.content,
    s.follower && s.leader && h("p.second", {}, `The console of the leader, ${s.leader}, shows the lag of replicas.`),
  ];
}
