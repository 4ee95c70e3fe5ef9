import { get } from "../api.js";
import { chart } from "../chart.js";
import { h } from "../dom.js";
import { address, byteRate, bytes, compact, count, date, percent, plural, rate } from "../format.js";
import { linkTo } from "../route.js";
import { card, facts, tiles } from "../widgets.js";
import { lagSummary } from "./consumers.js";
import { loadLinks, topologyMap } from "./links.js";

/** @import {Varz} from "../../documents.js" */
/** @import {Chart} from "../chart.js" */
/** @import {Context} from "./index.js" */

const summaryRows = 4;

/** @type {Chart[]} */
const trafficCharts = [
  { title: "Messages", lines: [["In", "in_msgs"], ["Out", "out_msgs"]], format: rate, steps: "whole" },
  { title: "Throughput", lines: [["In", "in_bytes"], ["Out", "out_bytes"]], format: byteRate, steps: "binary" },
];

/** @type {Chart[]} */
const resourceCharts = [
  { title: "Connections", lines: [["Open", "connections"]], format: count, steps: "whole" },
  { title: "CPU", lines: [["Of one core", "cpu"]], format: percent },
  { title: "Memory", lines: [["Resident", "mem"]], format: bytes, steps: "binary" },
];

/** @param {Context} context */
export async function overview(context) {
  const { varz, history } = context;
  const [links, lagging] = await Promise.all([
    loadLinks(context, summaryRows),
    // Stalled streams must not take the charts away; the view of consumers reports the cause.
    varz.jetstream.stats && get("consumerz", { sort: "pending", limit: summaryRows }).catch(() => undefined),
  ]);
  return [
    figures(context),
    h("div.columns", { key: "traffic" }, trafficCharts.map((c) => chart(history, c))),
    h(
      "div.columns",
      { key: "summaries" },
      card("Topology", h("a", { href: linkTo("topology") }, "All links"), topologyMap(varz, links, summaryRows)),
      lagging && card("Consumer lag", h("a", { href: linkTo("consumers") }, "All consumers"), lagSummary(lagging)),
    ),
    h("div.columns.narrow", { key: "resources" }, resourceCharts.map((c) => chart(history, c))),
    card("Server", null, settings(varz)),
  ];
}

/** @param {Context} context */
function figures({ varz, history }) {
  const stats = varz.jetstream.stats;
  return tiles([
    { label: "Messages in", value: rate(history.latest("in_msgs")), note: `${compact(varz.in_msgs)} in all` },
    { label: "Messages out", value: rate(history.latest("out_msgs")), note: `${compact(varz.out_msgs)} in all` },
    {
      label: "Connections",
      value: count(varz.connections),
      note: plural(varz.subscriptions, "subscription"),
      href: linkTo("connections"),
    },
    {
      label: "Slow consumers",
      value: count(varz.slow_consumers),
      note: "since the start",
      href: linkTo("slow"),
      tone: varz.slow_consumers > 0 ? "warn" : undefined,
    },
    {
      label: "JetStream",
      value: stats ? bytes(stats.storage + stats.memory) : "Off",
      note: stats ? "stored here" : "not enabled",
      href: linkTo("streams"),
    },
    { label: "Memory", value: bytes(varz.mem), note: `CPU ${percent(varz.cpu)}` },
  ]);
}

/** @param {Varz} varz */
function settings(varz) {
  const { mqtt, websocket, jetstream } = varz;
  return facts([
    ["Name", varz.server_name],
    ["ID", h("code", {}, varz.server_id)],
    ["NATS version", varz.version],
    ["Build", [varz.git_commit?.slice(0, 12), varz.go].filter(Boolean).join(", ")],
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
