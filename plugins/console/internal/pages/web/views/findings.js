// What `trellis doctor` says, at the top of the administrator's overview.

import { h } from "../dom.js";
import { count, plural, sentence } from "../format.js";
import { clusterCheck, doctor } from "../health.js";
import { linkTo, linkWith } from "../route.js";
import { badge, card, warnings } from "../widgets.js";

/** @import {Finding} from "../../backend.js" */
/** @import {Child} from "../dom.js" */
/** @import {Context} from "./index.js" */

/** More findings than these would push the figures off the screen, so the others are shown on request. */
const shownAtFirst = 5;

const states = { waiting: badge("waits", "bad"), healing: badge("heals", "warn"), serving: badge("note") };

/**
 * Marks the commands in a text of doctor, which stand between backticks.
 * @param {string} text
 * @returns {Child}
 */
export function withCommands(text) {
  return text.split(/`([^`]+)`/).map((part, i) => (i % 2 ? h("code", {}, part) : part));
}

/** @param {string} name such as "store:main", or "APP/ORDERS" for a stream */
function linkOf(name) {
  if (name.startsWith("server:")) return linkTo("servers");
  if (name.startsWith("store:")) return linkTo("stores");
  if (/^(auth|transform|proxy):/.test(name)) return linkTo("plugins");
  const stream = /^([^:]+)\/([^/]+)$/.exec(name);
  return stream ? linkTo("stream", { acc: stream[1], stream: stream[2] }) : undefined;
}

/**
 * Joins the findings that several servers have in common.
 * @param {Finding[]} findings
 */
function joined(findings) {
  /** @type {Map<string, Finding & {servers: string[]}>} */
  const byText = new Map();
  for (const f of findings) {
    const key = JSON.stringify([f.name, f.state, f.summary, f.advice, f.offer]);
    byText.set(key, { ...f, servers: [...(byText.get(key)?.servers ?? []), ...(f.server ? [f.server] : [])] });
  }
  return [...byText.values()];
}

/** @param {Finding & {servers: string[]}} f */
function finding(f) {
  const href = linkOf(f.name);
  const where = f.servers.length > 0 && h("span.second", {}, ` on ${f.servers.join(", ")}`);
  const steps = [
    f.advice ?? (f.state === "healing" ? "Wait: it heals by itself." : "Read the server's log."),
    f.may_pass && "If a server is only restarting, wait for it and give up nothing.",
  ];
  const [offer, command] = f.offer?.split(/(?<=: )(?=trellis doctor )/) ?? [];
  const hasStep = f.advice || f.state !== "serving";
  return h(
    "li",
    {},
    h("div", {}, states[f.state]),
    h(
      "div",
      {},
      h("p", {}, h(href ? "a" : "strong", { href }, h("bdi", {}, f.name)), ` ${f.summary ?? f.state}`, where),
      hasStep && h("p.step", {}, h("strong", {}, "Next step: "), withCommands(steps.filter(Boolean).join(" "))),
      offer && h("p.second", {}, offer, h("code", {}, command)),
    ),
  );
}

/** @param {string[]} unchecked */
function withoutProblems(unchecked) {
  if (unchecked.length > 0) return badge("incomplete", "warn");
  // Doctor waits longer than the health check for a server that hangs, so its result may be from before that.
  if (clusterCheck.current?.status === "unhealthy") return badge("none so far");
  return badge("All is well", "ok");
}

/** @param {Context} context */
export function findingsCard({ params }) {
  const title = "Doctor's findings";
  const result = doctor.current;
  if (!result) return card(title, badge("checking…"));
  const all = joined(result.rows.filter((f) => !params.server || !f.server || f.server === params.server));
  const unchecked = (result.warnings ?? []).map((text) => `Not checked: ${sentence(text)}`);
  if (result.total > result.rows.length) {
    unchecked.push(`These are the first ${count(result.rows.length)} of ${count(result.total)} findings.`);
  }
  const troubles = all.filter((f) => f.state !== "serving").length;
  const shown = params.findings ? all : all.slice(0, shownAtFirst);
  const more = h("a", { href: linkWith({ findings: "all" }) }, `Show all ${count(all.length)}`);
  return card(
    title,
    troubles > 0 ? badge(plural(troubles, "problem"), "bad") : withoutProblems(unchecked),
    shown.length > 0 && h("ul.findings", {}, shown.map(finding)),
    shown.length < all.length && h("p.padded", { key: "more" }, more),
    h("div.padded", {}, warnings(unchecked)),
  );
}
