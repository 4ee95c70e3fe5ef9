// The small parts that views are made of.

import { h } from "./dom.js";
import { count, sentence } from "./format.js";

/** @import {Varz} from "../documents.js" */
/** @import {Child} from "./dom.js" */

/** @typedef {"ok" | "warn" | "bad" | "plain"} Tone */

/**
 * @param {string} title
 * @param {Child} aside shown beside the title
 * @param {Child[]} content
 */
export function card(title, aside, ...content) {
  return h("section.card", { key: title }, h("header", {}, h("h2", {}, title), aside), content);
}

/**
 * @param {string} text
 * @param {Tone} tone
 */
export function badge(text, tone = "plain") {
  return h("span.badge", { class: tone, title: text }, text);
}

/**
 * Shows text that users have chosen, isolated from its neighbours and shortened to fit.
 * @param {string} text
 * @param {string} [href]
 */
export function name(text, href) {
  if (text === "") return null;
  return h(href ? "a.name" : "span.name", { href, title: text.slice(0, 1000), dir: "auto" }, text);
}

/**
 * Is `name` for a text that no other page shows, so it wraps instead.
 * @param {string} text
 */
export function fullName(text) {
  return h("span.wrap", { dir: "auto" }, text);
}

/**
 * Shows a value above a less important one.
 * @param {Child} first
 * @param {Child} second
 */
export function stack(first, second) {
  return [h("div", {}, first), h("div.second", {}, second)];
}

/**
 * Shows a count that should be zero.
 * @param {number} n
 */
export function faults(n) {
  return h("span", { class: n > 0 && "fault" }, count(n));
}

/**
 * @param {number} value
 * @param {number} max
 * @param {Tone} [tone] by default it warns as the value nears max
 */
export function meter(value, max, tone) {
  const share = max > 0 ? Math.min(value / max, 1) : 0;
  tone ??= share > 0.9 ? "bad" : share > 0.75 ? "warn" : "ok";
  return h("div.meter", { class: tone, share, "aria-hidden": "true" });
}

/** @param {{label: string, value: string, note?: Child, href?: string, tone?: Tone}[]} list */
export function tiles(list) {
  const shown = list.map(({ label, value, note, href, tone }) =>
    h(
      href ? "a.card.tile" : "div.card.tile",
      { href, key: label },
      h("div.label", {}, label),
      h("div.value", { class: tone }, value),
      h("div.second", {}, note),
    ),
  );
  return h("div.tiles", { key: "tiles" }, shown);
}

/** @param {[label: string, value: Child][]} list those without a value are left out */
export function facts(list) {
  const shown = list.filter(([, value]) => value);
  return h("dl.facts", {}, shown.map(([label, value]) => h("div", {}, h("dt", {}, label), h("dd", {}, value))));
}

/**
 * @param {string} title
 * @param {Child[]} explanation
 */
export function empty(title, ...explanation) {
  return h("div.empty", { key: "empty" }, h("strong", {}, title), h("p", {}, explanation));
}

/** @param {{data: Varz}[]} servers on none of which it runs */
export function noJetStream(servers) {
  const waiting = servers.find((s) => s.data.jetstream.waiting)?.data.jetstream.waiting;
  if (waiting) return h("section.card", { key: "waiting" }, empty("JetStream has not started yet", sentence(waiting)));
  const how = ["Start the server with ", h("code", {}, "-js"), ", or add a ", h("code", {}, "jetstream"), " block."];
  return h("section.card", { key: "disabled" }, empty("JetStream is not enabled on this server", how));
}

/**
 * Begins the view of one item.
 * @param {{back: [text: string, href: string], title: string, note?: Child, actions?: Child}} parts
 */
export function heading({ back, title, note, actions }) {
  const link = h("a.name.back", { href: back[1] }, h("bdi", {}, back[0]));
  const text = h("div", {}, link, h("h2", {}, h("bdi", {}, title)), h("p", {}, note));
  return h("div.heading", { key: "heading" }, text, h("div.buttons", {}, actions));
}

/** @param {string[]} texts */
export function warnings(texts = []) {
  return texts.length > 0 && h("div.warnings", { key: "warnings" }, texts.map((text) => h("p.notice.warn", {}, text)));
}
