import { h } from "../dom.js";
import { count, moment } from "../format.js";
import { field, queryForm } from "../forms.js";
import { formatChoice, messageList } from "../messages.js";
import { scanned } from "../scan.js";
import { table } from "../table.js";
import { badge, fullName, stack } from "../widgets.js";

/** @import {MQTTSession} from "../../backend.js" */
/** @import {Column} from "../table.js" */
/** @import {Drawing, UserContext} from "./index.js" */

/** @param {MQTTSession} s */
function lifetime({ clean, expiry }) {
  if (clean) return "ends with its connection";
  return expiry ? `kept for ${count(expiry)} s` : "persistent";
}

/** @param {MQTTSession} s */
function subscriptions({ filters, more_filters: more }) {
  const lines = filters.map((f) => h("div.filter", {}, h("code", {}, fullName(f.filter)), badge(`QoS ${f.qos}`)));
  return [lines, more ? h("div.second", {}, "and more") : lines.length === 0 && h("div.second", {}, "none stored")];
}

/** @param {MQTTSession} s */
function state({ disconnected }) {
  return disconnected ? stack(badge("disconnected"), moment(disconnected)) : badge("connected", "ok");
}

/** @type {Column<MQTTSession>[]} */
const columns = [
  { title: "Client ID", cell: (s) => stack(fullName(s.client_id), lifetime(s)) },
  { title: "State", cell: state },
  { title: "Subscriptions", cell: subscriptions },
  { title: "Changed", numeric: true, optional: true, cell: (s) => moment(s.time) },
];

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function mqttSessions(context) {
  const { search } = context.params;
  const list = await scanned(context, {
    path: "mqtt/sessions",
    query: { search },
    rows: (rows) => table({ label: "MQTT sessions", columns, rows, key: (s) => s.seq }),
    none: search ? "No session matches" : "The account has no MQTT sessions",
  });
  const form = queryForm("Search", field("Part of the client ID", "search", search, { wide: true }));
  return () => h("section.card", {}, form, list());
}

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function retained(context) {
  const { topic } = context.params;
  const stream = "$MQTT_rmsgs";
  const list = await scanned(context, {
    path: "mqtt/retained",
    query: { topic },
    rows: (rows) => messageList("Retained", rows.map((m) => ({ key: m.subject, message: m, stream, title: m.topic }))),
    none: topic ? "No retained message matches" : "The account has no retained messages",
    controls: formatChoice,
  });
  const form = queryForm("Search", field("Topic filter", "topic", topic, { placeholder: "meters/+/kw", wide: true }));
  return () => h("section.card", {}, form, list());
}
