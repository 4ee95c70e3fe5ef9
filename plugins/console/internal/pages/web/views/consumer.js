// One consumer of the account, with what keeps it from making progress.

import { pause, resend, reset, resume, skip } from "../actions.js";
import { read } from "../backend.js";
import { h } from "../dom.js";
import { count, date, duration, moment, plural } from "../format.js";
import { button } from "../forms.js";
import { formatChoice, headerOf, jsonBlock, messageList } from "../messages.js";
import { linkTo } from "../route.js";
import { scanned } from "../scan.js";
import { choice } from "../table.js";
import { badge, card, facts, heading, tiles, warnings } from "../widgets.js";

/** @import {ConsumerInfo, Message, Unacked} from "../../backend.js" */
/** @import {Row} from "../messages.js" */
/** @import {Drawing, UserContext} from "./index.js" */

const states = new Map([
  ["delayed", "delayed"],
  ["queued", "due again"],
  ["exhausted", "no more deliveries"],
  ["dead_letter", "becoming a dead letter"],
]);

/** @param {ConsumerInfo} c */
export function kindOf({ config }) {
  return `${config.durable_name ? "durable" : "ephemeral"}, ${config.deliver_subject ? "push" : "pull"}`;
}

/** @param {ConsumerInfo} c */
export function filterOf({ config }) {
  return config.filter_subjects?.join(" ") ?? config.filter_subject ?? ">";
}

/**
 * Returns the key of a message as the user sees it, so a header that a transform masks stays masked.
 * @param {Message} message
 * @param {string} orderBy
 */
function keyOf(message, orderBy) {
  const [kind, ...rest] = orderBy.split(":");
  const argument = rest.join(":").trim();
  if (kind === "header") return headerOf(message, argument);
  return kind === "token" ? message.subject.split(".")[Number(argument) - 1] : message.subject;
}

/**
 * @param {ConsumerInfo} info
 * @param {Unacked} entry
 * @returns {Row}
 */
function unackedRow(info, { stream_seq: seq, deliveries, last_delivery: time, state, blocks, message }) {
  return {
    key: seq,
    message: message ?? { seq, time, subject: "", size: 0 },
    stream: message && info.stream_name,
    title: message ? undefined : "(not readable)",
    badges: [
      deliveries > 1 && badge(`${count(deliveries)} deliveries`, "warn"),
      blocks ? badge(`blocks ${count(blocks)}`, "warn") : null,
      states.has(state) && badge(states.get(state) ?? ""),
    ],
    actions: [
      h("span.second", {}, `Last delivered ${moment(time)}`),
      state !== "dead_letter" && button("Skip…", () => skip(info, seq), true),
    ],
  };
}

/**
 * @param {UserContext} context
 * @param {ConsumerInfo} info
 */
function pending(context, info) {
  const { stream_name: stream, name: consumer } = info;
  const { only } = context.params;
  return scanned(context, {
    path: "unacked",
    query: { stream, consumer, only },
    rows: (rows) => messageList("Pending messages", rows.map((entry) => unackedRow(info, entry))),
    none: only ? "No pending message was redelivered" : "No message waits for an acknowledgement",
    controls: () => [
      h("h2", {}, "Pending messages"),
      choice("Pending messages", "only", [["", "All"], ["redelivered", "Redelivered"]]),
      formatChoice(),
    ],
  });
}

/**
 * @param {UserContext} context
 * @param {ConsumerInfo} info
 * @param {string} orderBy
 */
function blockedKeys(context, info, orderBy) {
  const { stream_name: stream, name: consumer } = info;
  /** @param {Unacked} entry */
  const row = (entry) => {
    const key = entry.message && keyOf(entry.message, orderBy);
    return { ...unackedRow(info, entry), title: key ?? "(not readable)" };
  };
  return scanned(context, {
    path: "unacked",
    query: { stream, consumer, only: "blocking" },
    param: "blocked",
    rows: (rows) => messageList("Blocked keys", rows.map(row)),
    none: "No key is blocked",
    controls: () => h("h2", {}, "Blocked keys"),
  });
}

/**
 * @param {UserContext} context
 * @param {ConsumerInfo} info
 */
function deadLetters(context, { stream_name: stream, name: consumer }) {
  return scanned(context, {
    path: "dead-letters",
    query: { stream, consumer },
    param: "dead",
    once: true,
    rows: (letters) => {
      const rows = letters.map((letter) => ({
        key: letter.seq ?? 0,
        message: letter,
        stream: letter.stream,
        title: letter.original_subject,
        badges: [badge(letter.reason, "bad"), letter.sent_again && badge(`sent again ${moment(letter.sent_again)}`)],
        actions: button("Send again…", () => resend(letter)),
      }));
      return messageList("Dead letters", rows);
    },
    none: "No dead letters",
    controls: () => h("h2", {}, "Dead letters"),
  });
}

/** @param {ConsumerInfo} info */
function figures(info) {
  const { metadata = {}, filter_subject: subject, max_ack_pending: limit = 0 } = info.config;
  const undelivered = { stream: info.stream_name, subject, from: info.delivered.stream_seq + 1, order: "oldest" };
  const full = limit > 0 && info.num_ack_pending >= limit;
  const blocked = {
    label: "Blocked keys",
    value: count(Number(metadata["_trellis.blocked_keys"] ?? 0)),
    note: `${plural(Number(metadata["_trellis.held_back"] ?? 0), "message")} held back`,
  };
  return tiles([
    { label: "Lag", value: count(info.num_pending), note: "not yet delivered", href: linkTo("browse", undelivered) },
    {
      label: "Pending",
      value: count(info.num_ack_pending),
      note: limit > 0 ? `of ${count(limit)} allowed` : "not acknowledged",
      tone: full ? "warn" : undefined,
    },
    { label: "Redelivered", value: count(info.num_redelivered), note: "and still pending" },
    ...(metadata["trellis.order_by"] ? [blocked] : []),
    { label: "Waiting pulls", value: count(info.num_waiting) },
  ]);
}

/** @param {ConsumerInfo} info */
function configuration(info) {
  const { metadata = {}, ack_policy: policy, ack_wait: wait, max_deliver: deliveries = 0 } = info.config;
  /** @param {string | undefined} text */
  const code = (text) => text && h("code", {}, text);
  const about = facts([
    ["Subjects", code(filterOf(info))],
    ["Filter expression", code(metadata["trellis.filter"])],
    ["Transform", metadata["trellis.transform"]],
    ["Order by", code(metadata["trellis.order_by"])],
    ["Acknowledgements", wait ? `${policy}, within ${duration(wait)}` : policy],
    ["Most deliveries", deliveries > 0 ? count(deliveries) : "no limit"],
    ["Dead-letter subject", code(metadata["trellis.dead_letter"]) ?? "none"],
    ["Delivered up to", count(info.delivered.stream_seq)],
    ["Acknowledged up to", count(info.ack_floor.stream_seq)],
    ["Leader", info.cluster?.leader],
  ]);
  const all = h("details.padded", {}, h("summary", {}, "All settings"), jsonBlock(info.config));
  return card("Configuration", null, about, all);
}

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function consumer(context) {
  const { stream = "", consumer: name } = context.params;
  const info = await read("consumer", { stream, consumer: name }, context.signal);
  const { metadata = {}, pause_until: until = "" } = info.config;
  const { "trellis.order_by": orderBy, "trellis.dead_letter": deadLetter, "_trellis.stalled": stalled } = metadata;
  const lists = await Promise.all([
    orderBy ? blockedKeys(context, info, orderBy) : undefined,
    pending(context, info),
    deadLetter ? deadLetters(context, info) : undefined,
  ]);
  const top = [
    heading({
      back: [stream, linkTo("browse", { stream, tab: "consumers" })],
      title: info.name,
      note: [`${kindOf(info)} `, info.paused && badge(`paused until ${date(until)}`, "warn")],
      actions: [
        info.paused ? button("Resume delivery…", () => resume(info)) : button("Pause delivery…", () => pause(info)),
        button("Reset position…", () => reset(info), true),
      ],
    }),
    warnings(stalled ? [`The consumer cannot deliver: ${stalled}`] : []),
    figures(info),
  ];
  const bottom = configuration(info);
  return () => [top, lists.map((list, key) => list && h("section.card", { key }, list())), bottom];
}
