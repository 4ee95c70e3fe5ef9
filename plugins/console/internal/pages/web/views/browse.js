// One stream of the account: its messages, consumers and configuration.

import { publish, purge, stepDown } from "../actions.js";
import { read } from "../backend.js";
import { h } from "../dom.js";
import { bytes, count, localTime, plural } from "../format.js";
import { button, field, queryForm, select } from "../forms.js";
import { downloadLink, formatChoice, jsonBlock, messageBody, messageList } from "../messages.js";
import { redraw, reload } from "../page.js";
import { linkTo } from "../route.js";
import { problem, scanned } from "../scan.js";
import { messageOf } from "../session.js";
import { paged, table } from "../table.js";
import { badge, card, empty, heading, name, stack } from "../widgets.js";
import { replicasOf } from "./streams.js";
import { filterOf, kindOf } from "./consumer.js";
import { transferTable } from "./transfers.js";

/** @import {ConsumerInfo, StreamInfo} from "../../backend.js" */
/** @import {Column} from "../table.js" */
/** @import {Drawing, UserContext} from "./index.js" */

/** @param {UserContext["params"]} params */
function searchForm({ subject, filter, from, time, order }) {
  const fields = [
    field("Subject", "subject", subject, { placeholder: "orders.*" }),
    field("Filter expression", "filter", filter, { placeholder: "json.total >= 50", wide: true }),
    field("From sequence", "from", from, { inputmode: "numeric", pattern: "\\d*" }),
    field("From time", "time", time && localTime(time), { type: "datetime-local", step: 1 }),
    select("Order", "order", [["", "Newest first"], ["oldest", "Oldest first"]], order),
  ];
  return queryForm("Search", fields, (values) => {
    // The field has whole seconds, and the messages of that second belong to the page in either order.
    const start = Date.parse(values.time) + (values.order ? 0 : 999);
    return { ...values, time: values.time && new Date(start).toISOString() };
  });
}

/**
 * @param {UserContext} context
 * @param {string} stream
 * @returns {Promise<Drawing>}
 */
async function messagesTab(context, stream) {
  const { subject, filter, from, time, order } = context.params;
  let folded = !(subject || filter || from || time || order); // only a phone hides the form
  const toggle = () => {
    folded = !folded;
    redraw();
  };
  const formButton = () => h("button.button.phone", { onclick: toggle, "aria-expanded": String(!folded) }, "Find…");
  const list = await scanned(context, {
    path: "messages",
    query: { stream, subject, filter, seq: from, time, order },
    rows: (rows) => messageList("Messages", rows.map((message) => ({ key: message.seq ?? 0, message, stream }))),
    none: subject || filter || from || time ? "No message matches" : "The stream has no messages",
    controls: () => [formatChoice(), button("Refresh", reload), formButton()],
  });
  return () => h("section.card", { key: "messages", class: folded && "folded" }, searchForm(context.params), list());
}

/** @param {ConsumerInfo} c */
function consumerTitle(c) {
  const link = name(c.name, linkTo("consumer", { stream: c.stream_name, consumer: c.name }));
  return stack([link, " ", c.paused && badge("paused", "warn")], kindOf(c));
}

/** @type {Column<ConsumerInfo>[]} */
const consumerColumns = [
  { title: "Consumer", cell: consumerTitle },
  { title: "Filter", optional: true, cell: (c) => h("code", {}, name(filterOf(c))) },
  { title: "Lag", numeric: true, cell: (c) => count(c.num_pending) },
  { title: "Unacked", numeric: true, cell: (c) => count(c.num_ack_pending) },
  { title: "Redelivered", numeric: true, cell: (c) => count(c.num_redelivered) },
  { title: "Ack floor", numeric: true, optional: true, cell: (c) => count(c.ack_floor.stream_seq) },
];

/**
 * @param {UserContext} context
 * @param {string} stream
 * @returns {Promise<Drawing>}
 */
async function consumersTab({ signal }, stream) {
  try {
    const { rows, pager } = await paged(({ offset }) => read("consumers", { stream, offset }, signal));
    const otherwise = empty("This stream has no consumers");
    const list = table({ label: "Consumers", columns: consumerColumns, rows, key: (c) => c.name, otherwise });
    return () => card("Consumers", [button("Refresh", reload), pager], list);
  } catch (error) {
    return () => card("Consumers", null, problem(messageOf(error)));
  }
}

/**
 * @param {UserContext} context
 * @param {string} stream
 * @returns {Promise<Drawing>}
 */
async function transfersTab({ signal }, stream) {
  try {
    const { rows, pager } = await paged(({ offset }) => read("transfers", { stream, offset }, signal));
    return () => card("Transfers", [button("Refresh", reload), pager], transferTable(rows));
  } catch (error) {
    return () => card("Transfers", null, problem(messageOf(error)));
  }
}

const listTabs = new Map([["consumers", consumersTab], ["transfers", transfersTab]]);

/** @param {StreamInfo} info */
function streamHeading(info) {
  const { config, state, cluster } = info;
  const range = state.messages > 0 ? `, ${count(state.first_seq)} to ${count(state.last_seq)}` : "";
  const leader = cluster?.replicas && cluster.leader;
  return heading({
    back: ["Streams of the account", linkTo("data")],
    title: config.name,
    note: [`${plural(state.messages, "message")}${range} · ${bytes(state.bytes)} `, replicasOf(info)],
    actions: [
      config.subjects && button("Publish…", () => publish(config.subjects?.[0] ?? "", config.name)),
      leader && button("Step down…", () => stepDown(leader, config.name)),
      button("Purge…", () => purge(info), true),
    ],
  });
}

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function browse(context) {
  const { stream = "", tab = "" } = context.params;
  const openTab = listTabs.get(tab) ?? messagesTab;
  const [info, list] = await Promise.all([
    read("stream", { stream }, context.signal),
    tab === "configuration" ? undefined : openTab(context, stream),
  ]);
  const consumers = `Consumers (${count(info.state.consumer_count)})`;
  const titles = { "": "Messages", consumers, transfers: "Transfers", configuration: "Configuration" };
  const tabs = Object.entries(titles).map(([id, text]) =>
    h("a", { href: linkTo("browse", { stream, tab: id }), "aria-current": id === tab && "true" }, text),
  );
  const top = [streamHeading(info), h("nav.tabs", { "aria-label": "Parts of the stream" }, tabs)];
  return () => [top, list ? list() : card("Configuration", null, h("div.padded", {}, jsonBlock(info.config)))];
}

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function message({ params: { stream = "", seq }, signal }) {
  const m = await read("message", { stream, seq }, signal);
  const around = h("a.button", { href: linkTo("browse", { stream, from: seq }) }, "Show in the stream");
  return () => [
    heading({ back: [stream, linkTo("browse", { stream })], title: `Sequence ${m.seq}`, note: bytes(m.size) }),
    card("Content", formatChoice(), messageBody(m, [around, downloadLink(stream, m)])),
  ];
}
