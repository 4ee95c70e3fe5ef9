import { chart } from "../chart.js";
import { h } from "../dom.js";
import { address, byteRate, bytes, compact, count, date, percent, plural, rate, sum } from "../format.js";
import { transformCheck } from "../health.js";
import { login } from "../login.js";
import { linkTo } from "../route.js";
import { card, facts, tiles } from "../widgets.js";
import { lagSummary } from "./consumers.js";
import { findingsCard } from "./findings.js";
import { loadLinks, topologyMap } from "./links.js";
import { transformHint } from "./plugins.js";

/** @import {Varz} from "../../documents.js" */
/** @import {Chart} from "../chart.js" */
/** @import {History} from "../history.js" */
/** @import {Context} from "./index.js" */

const summaryRows = 4;

/** @type {Chart[]} */
const trafficCharts = [
  { title: "Messages", lines: [["In", "in_msgs"], ["Out", "out_msgs"]], format: rate, steps: "whole" },
  { title: "Throughput", lines: [["In", "in_bytes"], ["Out", "out_bytes"]], format: byteRate, steps: "binary" },
];

/** @type {Chart} */
const betweenServers = {
  title: "Between servers",
  lines: [["In", "from_servers"], ["Out", "to_servers"]],
  format: rate,
  steps: "whole",
};

/** @type {Chart[]} */
const resourceCharts = [
  { title: "Connections", lines: [["Open", "connections"]], format: count, steps: "whole" },
  { title: "CPU", lines: [["Of one core", "cpu"]], format: percent },
  { title: "Memory", lines: [["Resident", "mem"]], format: bytes, steps: "binary" },
];

/** @param {Context} context */
export async function overview(context) {
  const { source, servers, history } = context;
  const findings = () => login.identity?.system && findingsCard(context);
  if (servers.length === 0) return findings();
  if (login.identity?.system) void transformCheck.refresh();
  const hasStreams = servers.some((s) => s.data.jetstream.stats);
  const [links, lagging, builds] = await Promise.all([
    loadLinks(context, { offset: 0, limit: summaryRows }),
    // Stalled streams must not take the charts away; the view of consumers reports the cause.
    hasStreams && source.consumers({ sort: "pending", limit: summaryRows }).catch(() => undefined),
    source.several ? [] : source.each("buildz"),
    history.refresh(source, servers),
  ]);
  const linked = servers.some(({ data }) => data.cluster.cluster_port || data.gateway.name || data.leafnodes > 0);
  const resources = [...(linked ? [betweenServers] : []), ...resourceCharts].map((c) => chart(history, c));
  const lag = lagging && lagSummary(lagging.rows.slice(0, summaryRows));
  return [
    findings(),
    transformHint(transformCheck.current?.rows ?? [], context.params.server),
    figures(context),
    h("div.columns", { key: "traffic" }, trafficCharts.map((c) => chart(history, c))),
    historyNote(history),
    h(
      "div.columns",
      { key: "summaries" },
      card("Topology", h("a", { href: linkTo("topology") }, "All links"), topologyMap(context, links, summaryRows)),
      lag && card("Consumer lag", h("a", { href: linkTo("consumers") }, "All consumers"), lag),
    ),
    h("div.columns.narrow", { key: "resources", class: linked && "pairs" }, resources),
    !source.several && card("Server", null, settings(servers[0].data, builds[0]?.data.version)),
  ];
}

/** @param {History} history */
export function historyNote({ unrecorded }) {
  const text =
    `The charts include ${unrecorded.join(", ")} only since you opened this page. ` +
    "A server keeps no history if it has no console.";
  return unrecorded.length > 0 && h("p.second", { key: "unrecorded" }, text);
}

/** @param {Context} context */
function figures({ source, servers, history }) {
  const all = servers.map((s) => s.data);
  const usages = all.flatMap((varz) => varz.jetstream.stats ?? []);
  const slow = sum(all, (varz) => varz.slow_consumers);
  const stored = bytes(sum(usages, (u) => u.storage + u.memory));
  const waits = all.some((varz) => varz.jetstream.waiting);
  const off = waits ? { value: "Waiting", note: "for the cluster" } : { value: "Off", note: "not enabled" };
  /** @type {(counter: "in_msgs" | "out_msgs", direction: string) => {value: string, note: string}} */
  const flow = (counter, direction) => ({
    value: rate(history.latest(counter)),
    note: `${direction} clients, ${compact(history.total(counter))} in all`,
  });
  return tiles([
    { label: "Messages in", ...flow("in_msgs", "from") },
    { label: "Messages out", ...flow("out_msgs", "to") },
    {
      label: "Connections",
      value: count(sum(all, (varz) => varz.connections)),
      note: plural(sum(all, (varz) => varz.subscriptions), "subscription"),
      href: linkTo("connections"),
    },
    {
      label: "Slow consumers",
      value: count(slow),
      note: "since the start",
      href: linkTo("slow"),
      tone: slow > 0 ? "warn" : undefined,
    },
    {
      label: "JetStream",
      href: linkTo("streams"),
      ...(usages.length > 0 ? { value: stored, note: source.several ? "in all replicas" : "stored here" } : off),
    },
    { label: "Memory", value: bytes(sum(all, (varz) => varz.mem)), note: `CPU ${percent(sum(all, (z) => z.cpu))}` },
  ]);
}

/**
 * @param {Varz} varz
 * @param {string | undefined} version of Trellis, which the monitoring port does not tell
 */
function settings(varz, version) {
  const { mqtt, websocket, jetstream } = varz;
  return facts([
    ["Name", varz.server_name],
    ["ID", h("code", {}, varz.server_id)],
    ["Version", version],
    ["NATS version", varz.version],
    ["Build", [varz.git_commit?.slice(0, 12), varz.go].filter(Boolean).join(", ")],
    ["Cluster", varz.cluster.name],
    ["Tags", varz.tags?.join(", ")],
    ["Started", date(varz.start)],
    ["Configuration loaded", date(varz.config_load_time)],
    ["NATS clients", address(varz.host, varz.port) + (varz.tls_required ? " (TLS)" : "")],
    ["WebSocket clients", websocket.host && address(websocket.host, websocket.port)],
    ["MQTT clients", mqtt.host && address(mqtt.host, mqtt.port)],
    ["JetStream domain", jetstream.config?.domain],
    ["Maximum connections", varz.max_connections > 0 && count(varz.max_connections)],
    ["Maximum payload", bytes(varz.max_payload)],
    ["CPU cores", count(varz.cores)],
  ]);
}
