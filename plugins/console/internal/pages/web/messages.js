// Lists of messages. A row opens to show its headers and payload.

import { h } from "./dom.js";
import { downloadButton } from "./download.js";
import { bytes, date, moment } from "./format.js";
import { redraw } from "./page.js";
import { fromBase64, payloadLines, payloadSummary } from "./payload.js";
import { linkTo } from "./route.js";

/** @import {Message} from "../backend.js" */
/** @import {Child, Spec} from "./dom.js" */
/** @import {Format} from "./payload.js" */

/**
 * @typedef {object} Row
 * @property {string | number} key
 * @property {Message} message
 * @property {string} [stream] that holds the message
 * @property {string} [title] in place of the subject
 * @property {Child} [badges]
 * @property {Child} [actions]
 * @property {boolean} [open] at first
 */

/** @type {[Format, string][]} */
const formats = [["auto", "Auto"], ["json", "JSON"], ["text", "Text"], ["hex", "Hex"]];

/** @type {Format} of all payloads. It is not in the URL, whose change would restart a search or a subscription. */
let format = "auto";

/** @type {WeakMap<Message, {format: Format, summary: string, payload: Spec}>} */
const formatted = new WeakMap();

export function formatChoice() {
  const buttons = formats.map(([value, text]) => {
    const onclick = () => {
      format = value;
      redraw();
    };
    return h("button", { type: "button", onclick, "aria-pressed": String(value === format) }, text);
  });
  return h("div.choice", { key: "format", role: "group", "aria-label": "Payload format" }, buttons);
}

/**
 * @param {string[]} lines
 * @param {string} label
 * @param {string} [classes]
 */
export function codeBlock(lines, label, classes) {
  const attributes = { class: classes, dir: "ltr", tabindex: 0, role: "group", "aria-label": label };
  return h("pre", attributes, lines.map((line) => h("div", {}, line)));
}

/** @param {object} value */
export function jsonBlock(value) {
  return codeBlock(JSON.stringify(value, null, 2).split("\n"), "Configuration");
}

/** @param {Message} message */
function formattedPayload(message) {
  let result = formatted.get(message);
  if (result?.format !== format) {
    const data = fromBase64(message.payload);
    const shown = payloadLines(data, format, data.length < message.size);
    const note = format === "json" && shown.format !== "json" && h("p.second", {}, "Not complete JSON; shown as text.");
    const block = data.length > 0 ? [note, codeBlock(shown.lines, "Payload", shown.format)] : "The payload is empty.";
    result = { format, summary: payloadSummary(data, format), payload: h("div.payload", {}, block) };
    formatted.set(message, result);
  }
  return result;
}

/**
 * @param {Message} message
 * @param {string} name
 */
export function headerOf(message, name) {
  return message.headers?.find(([field]) => field.toLowerCase() === name.toLowerCase())?.[1];
}

/**
 * Shows all of a message that the server has sent.
 * @param {Message} message
 * @param {Child} actions
 */
export function messageBody(message, actions) {
  /** @type {[string, string | undefined][]} */
  const known = [["Subject", message.subject], ["Reply to", message.reply], ["Time", date(message.time)]];
  /** @type {(classes: string) => (field: [string, string | undefined]) => Child} */
  const line = (classes) => ([name, value]) => [h("dt", { class: classes }, name), h("dd", { dir: "ltr" }, value)];
  return h(
    "div.message-body",
    {},
    h("dl.headers", {}, known.filter(([, value]) => value).map(line("")), message.headers?.map(line("header"))),
    formattedPayload(message).payload,
    message.cut && h("p.second", {}, `Only the start is shown. The payload has ${bytes(message.size)}.`),
    h("div.buttons", {}, actions),
  );
}

/**
 * @param {string} stream
 * @param {Message} message
 */
export function downloadLink(stream, { seq }) {
  return downloadButton("message", { stream, seq }, "Download payload");
}

/** @param {Row} row */
function messageRow({ key, message, stream, title = message.subject, badges, actions, open }) {
  const { seq, time, size } = message;
  const summary = h(
    "summary",
    {},
    h("span.seq", {}, seq ? String(seq) : ""),
    h("span.title", {}, h("span.name", { dir: "ltr", title: title.slice(0, 1000) }, title), badges),
    h("code.preview", { dir: "ltr" }, formattedPayload(message).summary),
    h("span.size", {}, bytes(size)),
    h("span.when", {}, moment(time)),
  );
  const links = stream && [
    h("a.button", { href: linkTo("message", { stream, seq }) }, message.cut ? "Show more" : "Open"),
    downloadLink(stream, message),
  ];
  return h("details.message", { key, open }, summary, messageBody(message, [actions, links]));
}

/**
 * @param {string} label
 * @param {Row[]} rows
 */
export function messageList(label, rows) {
  const attributes = { key: "messages", role: "region", "aria-label": label, tabindex: -1 };
  return h("div.messages", attributes, rows.map(messageRow));
}
