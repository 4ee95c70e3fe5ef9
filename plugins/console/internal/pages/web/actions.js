// The dialogs of the actions.

import { read } from "./backend.js";
import { ask } from "./dialog.js";
import { h } from "./dom.js";
import { address, bytes, count, date, plural, sentence } from "./format.js";
import { field, select, textArea } from "./forms.js";
import { showToast } from "./page.js";
import { fromBase64, fromHex, payloadSummary, textOf, toBase64, toHex } from "./payload.js";
import { messageOf } from "./session.js";

/** @import {ConsumerInfo, DeadLetter, Deployment, Message, StreamInfo} from "../backend.js" */
/** @import {Client} from "./source.js" */
/** @import {Values} from "./forms.js" */

/** @type {[minutes: string, text: string][]} */
const pauses = [["60", "1 hour"], ["10", "10 minutes"], ["1440", "1 day"], ["10080", "1 week"], ["525600", "1 year"]];

/**
 * @param {string} label
 * @param {Uint8Array} initial shown in hexadecimal unless a text field would keep it unchanged
 * @param {boolean} required
 */
function payloadFields(label, initial = new Uint8Array(), required = false) {
  const text = initial.includes(13) ? undefined : textOf(initial);
  return [
    textArea(label, "payload", text ?? toHex(initial), { rows: 7, required }),
    select("Written as", "encoding", [["text", "Text"], ["hex", "Hexadecimal"]], text === undefined ? "hex" : "text"),
  ];
}

/** @param {Values} values */
function payloadOf({ payload, encoding }) {
  const data = encoding === "hex" ? fromHex(payload) : new TextEncoder().encode(payload);
  const summary = h("code", { dir: "ltr" }, payloadSummary(data, "auto"));
  return { payload: toBase64(data), shown: [h("div", {}, bytes(data.length)), summary] };
}

/**
 * @param {string} text one "Name: value" per line
 * @returns {[string, string][]}
 */
function parseHeaders(text) {
  return text.split("\n").filter((line) => line.trim()).map((line) => {
    const colon = line.indexOf(":");
    if (colon < 1) throw new Error(`the header "${line.slice(0, 100)}" must look like "Name: value"`);
    return [line.slice(0, colon).trim(), line.slice(colon + 1).trim()];
  });
}

/** @param {string} text */
function code(text) {
  return text && h("code", { dir: "ltr" }, text);
}

/** @param {string} suggestion a subject, which may have wildcards */
export function messageFields(suggestion) {
  return [
    field("Subject", "subject", suggestion.replace(/(^|\.)[*>](\..*)?$/, "$1"), { required: true }),
    textArea("Headers", "headers", "", { rows: 2, placeholder: "Name: value" }),
    payloadFields("Payload"),
  ];
}

/** @param {Values} values of messageFields */
export function messageFrom(values) {
  const { payload, shown } = payloadOf(values);
  return { body: { subject: values.subject.trim(), headers: parseHeaders(values.headers), payload }, shown };
}

/**
 * @param {string} suggestion a subject, which may have wildcards
 * @param {string} [stream] that must acknowledge the message
 */
export function publish(suggestion, stream) {
  ask({
    title: "Publish a message",
    action: "publish",
    verb: "Publish",
    fields: messageFields(suggestion),
    confirmation(values) {
      const { body, shown } = messageFrom(values);
      const { subject, headers } = body;
      const lines = headers.length > 0 && headers.map((header) => h("div", {}, code(header.join(": "))));
      return {
        body: { ...body, stream },
        facts: [["Subject", code(subject)], ["Stream", stream], ["Headers", lines], ["Payload", shown]],
        effect: "Subscribers get the message at once. It cannot be taken back.",
      };
    },
  });
}

/**
 * @param {string} bucket
 * @param {string} key empty for a new one
 * @param {number} revision that the new value replaces
 * @param {{value?: Uint8Array, note?: string, masked?: boolean}} start a note says why there is no value
 */
function putKey(bucket, key, revision, { value, note, masked } = {}) {
  ask({
    title: key ? "Edit a key" : "Add a key",
    action: "put_key",
    verb: "Save",
    fields: [
      !key && field("Key", "key", "", { required: true }),
      note && h("p.notice.warn", {}, note),
      payloadFields("Value", value, Boolean(note)),
    ],
    confirmation(values) {
      const { payload, shown } = payloadOf(values);
      const name = key || values.key.trim();
      const hidden = masked ? " The parts of the value that you cannot see are replaced too." : "";
      const replaces = `This replaces revision ${revision}, unless the key has changed since.${hidden}`;
      return {
        body: { bucket, key: name, seq: revision, payload, despite_mask: masked },
        facts: [["Bucket", bucket], ["Key", code(name)], ["New value", shown]],
        effect: key ? replaces : "This creates the key.",
      };
    },
  });
}

/** @param {string} bucket */
export function addKey(bucket) {
  putKey(bucket, "", 0);
}

/** @param {Message} message */
function startOfEdit({ may_be_masked: masked, cut, payload }) {
  if (masked) return { masked, note: "A transform may mask the value that you see. Enter the whole new value." };
  return cut ? { note: "The value is too large to edit here. Enter a new one." } : { value: fromBase64(payload) };
}

/**
 * Starts from the value of a revision, of which a list may have only a part.
 * @param {string} bucket
 * @param {string} key
 * @param {number} revision
 */
export async function editKey(bucket, key, revision) {
  try {
    const message = await read("message", { stream: `KV_${bucket}`, seq: revision });
    putKey(bucket, key, revision, startOfEdit(message));
  } catch (error) {
    showToast({ text: sentence(messageOf(error)), tone: "bad" });
  }
}

/**
 * @param {string} bucket
 * @param {string} key
 * @param {number} revision
 */
export function deleteKey(bucket, key, revision) {
  ask({
    title: "Delete a key",
    action: "delete_key",
    verb: "Delete",
    danger: true,
    confirmation: () => ({
      body: { bucket, key, seq: revision },
      facts: [["Bucket", bucket], ["Key", code(key)]],
      effect: `This deletes revision ${revision}, unless the key has changed since.`,
    }),
  });
}

/** @param {ConsumerInfo} info */
export function pause({ stream_name: stream, name: consumer }) {
  ask({
    title: "Pause a consumer",
    action: "pause",
    verb: "Pause",
    fields: select("Pause for", "minutes", pauses),
    confirmation({ minutes }) {
      const until = new Date(Date.now() + Number(minutes) * 60_000).toISOString();
      return {
        body: { stream, consumer, until },
        facts: [["Stream", stream], ["Consumer", consumer], ["Until", date(until)]],
        effect: "The consumer delivers nothing until then, or until it is resumed.",
      };
    },
  });
}

/** @param {ConsumerInfo} info */
export function resume({ stream_name: stream, name: consumer }) {
  ask({
    title: "Resume a consumer",
    action: "resume",
    verb: "Resume",
    confirmation: () => ({
      body: { stream, consumer },
      facts: [["Stream", stream], ["Consumer", consumer]],
      effect: "The consumer delivers again at once.",
    }),
  });
}

/**
 * @param {ConsumerInfo} info
 * @param {number} seq
 */
export function skip({ stream_name: stream, name: consumer, config }, seq) {
  const fate = config.metadata?.["trellis.dead_letter"]
    ? "It becomes a dead letter."
    : "A work queue or an interest stream may then delete it.";
  ask({
    title: "Skip a message",
    action: "skip",
    verb: "Skip",
    danger: true,
    confirmation: () => ({
      body: { stream, consumer, seq },
      facts: [["Stream", stream], ["Consumer", consumer], ["Message", String(seq)]],
      effect: `The consumer does not deliver this message again. ${fate}`,
    }),
  });
}

/** @param {ConsumerInfo} info */
export function reset({ stream_name: stream, name: consumer, ack_floor: { stream_seq: floor } }) {
  const number = { required: true, inputmode: "numeric", pattern: "[1-9]\\d{0,14}" };
  ask({
    title: "Reset a consumer's position",
    action: "reset",
    verb: "Reset",
    danger: true,
    fields: field("Continue at sequence", "seq", String(floor + 1), number),
    confirmation(values) {
      const seq = Number(values.seq);
      const skipped = " Earlier ones are never delivered, and a work queue or an interest stream may delete them.";
      const again = "Messages from there on are delivered, also those that are already acknowledged.";
      return {
        body: { stream, consumer, seq },
        facts: [
          ["Stream", stream],
          ["Consumer", consumer],
          ["Acknowledged up to", count(floor)],
          ["Continue at", count(seq)],
        ],
        effect: seq > floor + 1 ? again + skipped : again,
      };
    },
  });
}

/** @param {DeadLetter} letter */
export function resend({ stream, seq, original_subject: subject, reason, may_be_masked: masked }) {
  const warning = masked ? "A transform may mask what you see, and the mask would be stored. " : "";
  ask({
    title: "Send a dead letter again",
    action: "resend",
    verb: "Send again",
    danger: masked,
    confirmation: () => ({
      body: { stream, seq, subject, despite_mask: masked },
      facts: [["Dead letter", `${seq} of ${stream}`], ["To", code(subject)], ["Reason", reason]],
      effect: `${warning}It is published as you see it, for all consumers of its subject, unless a transform would ` +
        "change it. The dead letter stays.",
    }),
  });
}

/** @param {StreamInfo} info */
export function purge({ config: { name: stream }, state }) {
  ask({
    title: "Purge a stream",
    action: "purge",
    verb: "Purge",
    danger: true,
    fields: [
      field("Only this subject", "subject", "", { placeholder: "all subjects" }),
      field("Keep the newest", "keep", "", { placeholder: "0", inputmode: "numeric", pattern: "\\d{0,15}" }),
    ],
    confirmation(values) {
      const [subject, keep] = [values.subject.trim(), Number(values.keep)];
      return {
        body: { stream, subject, keep },
        facts: [["Stream", stream], ["Subjects", code(subject) || "all"], ["Messages to keep", count(keep)]],
        effect: `The stream has ${plural(state.messages, "message")}. Purged messages cannot be restored.`,
      };
    },
  });
}

/**
 * @param {string} leader
 * @param {string} [stream] none for the meta group
 */
export function stepDown(leader, stream) {
  ask({
    title: stream ? "Make a stream's leader step down" : "Make the meta leader step down",
    action: "step_down",
    verb: "Step down",
    confirmation: () => ({
      body: { stream },
      facts: [["Stream", stream], ["Leader", leader]],
      effect: "Another server takes over. Requests may wait or fail until it has.",
    }),
  });
}

/**
 * @param {Deployment} deployment
 * @param {number} version
 */
export function rollBack({ name: transform, owner, current }, version) {
  ask({
    title: "Roll a transform back",
    action: "rollback",
    verb: "Roll back",
    danger: true,
    confirmation: () => ({
      body: { transform, owner, version },
      facts: [
        ["Transform", transform],
        ["Owner", owner],
        ["From", current ? `version ${current.version}` : "removed"],
        ["To", `version ${version}`],
      ],
      effect: "All servers switch to that version, or none does.",
    }),
  });
}

/**
 * @param {Client} c
 * @param {string} title its name on the page
 */
export function closeConnection(c, title) {
  ask({
    title: "Close a connection",
    action: "close",
    verb: "Close",
    danger: true,
    confirmation: () => ({
      body: { server_id: c.server_id, cid: c.cid },
      facts: [
        ["Client", h("bdi", {}, title)],
        ["Address", address(c.ip, c.port)],
        ["Account", c.account],
        ["User", c.authorized_user],
        ["Server", c.server],
      ],
      effect:
        "Messages that the server has not sent to it yet are lost. Most clients connect again at once; " +
        "to keep one out, remove its user.",
    }),
  });
}
