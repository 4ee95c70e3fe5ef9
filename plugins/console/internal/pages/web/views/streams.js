import { h } from "../dom.js";
import { bytes, count, duration, rate, sentence, storeOf, unknown } from "../format.js";
import { jsonBlock } from "../messages.js";
import { linkTo } from "../route.js";
import { problem } from "../scan.js";
import { messageOf } from "../session.js";
import { paged, searchBox, table, toolbar } from "../table.js";
import { badge, card, empty, facts, meter, name, noJetStream, stack, tiles, warnings } from "../widgets.js";
import { consumerList, coverage } from "./consumers.js";
import { transferCard } from "./transfers.js";

/** @import {StreamInfo} from "../../backend.js" */
/** @import {Peer, Stream, Upstream} from "../../documents.js" */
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
  if (s.status === "degraded") return badge("degraded", "warn");
  return badge({ leaderless: "no leader", silent: "no response", offline: "offline" }[s.status], "bad");
}

/**
 * Shortens the name, so that the state stays visible.
 * @param {string} server
 * @param {string} [state]
 * @param {Tone} [tone]
 */
function replica(server, state = "", tone) {
  const shown = server.length > maxServerName ? `…${server.slice(1 - maxServerName)}` : server;
  return h("span.badge", { class: tone, title: server }, `${shown} ${state}`.trim());
}

/**
 * A follower knows only whether the other followers are online, and whether it is current itself.
 * @param {Pick<Stream, "leader" | "follower" | "replicas" | "seen_by">} s
 */
function replicas(s) {
  if (!s.replicas) return s.seen_by && replica(s.seen_by);
  /** @param {Peer} p */
  const peer = (p) => {
    if (p.offline) return replica(p.name, "offline", "bad");
    if (p.current || !s.leader || (s.follower && p.name !== s.seen_by)) return replica(p.name);
    return replica(p.name, p.lag ? `${count(p.lag)} behind` : "not current", "warn");
  };
  return [s.leader && replica(s.leader, "leader", "ok"), s.replicas.map(peer)];
}

/**
 * Returns the badges of a stream's servers, as its leader sees them.
 * @param {StreamInfo} info
 */
export function replicasOf({ cluster }) {
  return replicas({ leader: cluster?.leader, replicas: cluster?.replicas ?? [] });
}

/** @param {Stream} s */
function input(s) {
  if (s.messages === undefined) return unknown;
  if (s.mirror) return `mirror of ${s.mirror.name}`;
  return s.subjects?.join(" ") ?? `from ${(s.sources ?? []).map((source) => source.name).join(", ")}`;
}

/**
 * A server that is offline may hold streams, which the others know of.
 * @param {Context} context
 */
function lacksJetStream({ servers }) {
  return servers.length > 0 && !servers.some((s) => s.data.jetstream.stats);
}

/**
 * @param {Context} context
 * @param {Stream & {now: string}} s
 */
function newMessages({ rates }, s) {
  return rate(s.last_seq === undefined ? undefined : rates.of(key(s), s.last_seq, s.now));
}

/** @param {Context} context */
export async function streams(context) {
  const { params, source } = context;
  if (lacksJetStream(context)) return noJetStream(context.servers);
  const { search, sort = "name" } = params;
  const page = await paged((range) => source.streams({ ...range, sort, search }));
  /** @param {Stream} s */
  const title = (s) => stack(name(s.name, linkTo("stream", { acc: s.account, stream: s.name })), name(s.account));
  /** @param {Stream & {now: string}} s */
  const messages = (s) => stack(count(s.messages), newMessages(context, s));
  /** @type {Column<Stream & {now: string}>[]} */
  const columns = [
    { title: "Stream", sort: "name", cell: title },
    { title: "Replication", sort: "status", cell: status },
    { title: "Subjects", optional: true, cell: (s) => h("code", {}, name(input(s))) },
    { title: "Replicas", optional: true, cell: replicas },
    { title: "Messages", numeric: true, sort: "messages", cell: messages },
    { title: "Size", numeric: true, sort: "bytes", cell: (s) => stack(bytes(s.bytes), storeOf(s)) },
    { title: "Consumers", numeric: true, sort: "consumers", cell: (s) => count(s.consumer_count) },
    { title: "Most lag", numeric: true, sort: "pending", cell: (s) => count(s.max_pending) },
  ];
  const otherwise = empty(search ? "No stream matches" : "No streams");
  const list = table({ label: "Streams", columns, rows: page.rows, key, sort, otherwise });
  const searched = source.several && sort === "name" ? "Stream or account" : "Stream, account or subject";
  const controls = toolbar(searchBox(searched), page.pager);
  return [h("section.card", { key: "streams" }, controls, list), coverage(context, page.rows)];
}

/** @type {Column<Upstream>[]} */
const upstreamColumns = [
  { title: "Stream", cell: (u) => stack(name(u.name), name(u.api ?? "")) },
  { title: "Lag", numeric: true, cell: (u) => count(u.lag) },
  { title: "Last contact", numeric: true, cell: (u) => (u.active < 0 ? "never" : `${duration(u.active)} ago`) },
];

/**
 * @param {(n: number) => string} format
 * @param {number} value
 * @param {number} limit negative for none
 */
function usage(format, value = 0, limit = -1) {
  return { value: format(value), note: limit > 0 ? [`of ${format(limit)}`, meter(value, limit, "plain")] : "no limit" };
}

/** @param {Context} context */
export async function stream(context) {
  const { params, source } = context;
  if (lacksJetStream(context)) return noJetStream(context.servers);
  const s = params.stream && (await source.stream({ account: params.acc ?? params.account, stream: params.stream }));
  if (!s) return empty("There is no such stream here", "It may have been deleted or moved.");
  const about = facts([
    ["Name", h("bdi", {}, s.name)],
    ["Account", s.account],
    ["Subjects", s.subjects && h("code", {}, s.subjects.join(" "))],
    ["Store", storeOf(s)],
    ["Storage type", s.storage],
    ["Retention", s.retention],
    ["Sequences", Boolean(s.messages) && `${count(s.first_seq)} to ${count(s.last_seq)}`],
    ["Subjects with messages", s.num_subjects !== undefined && count(s.num_subjects)],
    ["Replicas", replicas(s)],
  ]);
  const all = s.config && h("details.padded", {}, h("summary", {}, "All settings"), jsonBlock(s.config));
  return [
    warnings(s.reason ? [sentence(s.reason)] : []),
    card("Configuration and state", status(s), about, all),
    s.seen_by ? await contents(context, s) : card("Consumers", null, empty("They are unknown until it has a leader")),
  ];
}

/**
 * @param {Context} context
 * @param {Stream & {now: string}} s
 */
async function contents(context, s) {
  /** @type {(title: string) => (error: unknown) => ReturnType<typeof card>} */
  const failed = (title) => (error) => card(title, null, problem(messageOf(error)));
  const [consumers, transfers] = await Promise.all([
    consumerList(context, s).then((list) => list.content, failed("Consumers")),
    context.source.transfers(s).then(transferCard, failed("Transfers")),
  ]);
  const rows = s.mirror ? [s.mirror] : s.sources;
  const label = s.mirror ? "Mirror" : "Sources";
  const lag = s.max_pending !== undefined && `most lag: ${count(s.max_pending)}`;
  return [
    tiles([
      { label: "New messages", value: newMessages(context, s) },
      { label: "Messages", ...usage(count, s.messages, s.max_msgs) },
      { label: "Size", ...usage(bytes, s.bytes, s.max_bytes) },
      { label: "Consumers", value: count(s.consumer_count), note: lag },
    ]),
    rows && card(label, null, table({ label, columns: upstreamColumns, rows, key: (u) => u.name })),
    transfers,
    consumers,
    s.follower && s.leader && h("p.second", {}, `Only the leader, ${s.leader}, shows the lag of replicas.`),
  ];
}
