// What `trellis doctor` says, at the top of the administrator's overview.

import { h } from "../dom.js";
import { count, plural, sentence } from "../format.js";
import { clusterCheck, doctor, needsAttention } from "../health.js";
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

/** @param {string} summary of a finding about a server */
export function isAboutStorageLimit(summary) {
  return /\bmax_(file|mem)/.test(summary);
}

/** @param {Finding} f its name is like "store:main", or "APP/ORDERS" for a stream */
function linkOf({ name, server, summary = "" }) {
  const consumer = /^consumer:(.+)\/([^/]+)\/([^/]+)$/.exec(name);
  if (consumer) return linkTo("consumer-state", { acc: consumer[1], stream: consumer[2], consumer: consumer[3] });
  if (name.startsWith("connection:")) return linkTo("connection", { at: server, cid: name.split(":")[1] });
  if (/^(gateway|leafnode):/.test(name)) return linkTo("topology");
  if (name.startsWith("server:") && isAboutStorageLimit(summary)) return linkTo("stores");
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
    const own = f.name.startsWith("connection:") && f.server; // each server numbers its own
    const key = JSON.stringify([f.name, own, f.state, f.summary, f.advice, f.offer]);
    byText.set(key, { ...f, servers: [...(byText.get(key)?.servers ?? []), ...(f.server ? [f.server] : [])] });
  }
  return [...byText.values()];
}

/** @param {Finding & {servers: string[]}} f */
function finding(f) {
  const href = linkOf(f);
  const namesServer = f.name === `server:${f.server}`;
  const where = f.servers.length > 0 && !namesServer && h("span.second", {}, ` on ${f.servers.join(", ")}`);
  const steps = [
    f.advice ?? (f.state === "healing" ? "Wait: it heals by itself." : "Read the server's log."),
    f.may_pass && "If a server is only restarting, wait for it and give up nothing.",
  ];
  const [offer, command] = f.offer?.split(/(?<=: )(?=trellis doctor )/) ?? [];
  const hasStep = f.advice || f.state !== "serving";
  return h(
    "li",
    {},
    h("div", {}, f.warning ? badge("warning", "warn") : states[f.state]),
    h(
      "div",
      {},
      h("p", {}, h(href ? "a" : "strong", { href }, h("bdi", {}, f.name)), ` ${f.summary ?? f.state}`, where),
      hasStep && h("p.step", {}, h("strong", {}, "Next step: "), withCommands(steps.filter(Boolean).join(" "))),
      offer && h("p.second", {}, offer, h("code", {}, command)),
    ),
  );
}

/**
 * Shows what doctor says of one thing, on that thing's page.
 * @param {string} name
 * @param {string} [server] if the name is unique only there
 */
export function findingsAbout(name, server) {
  const own = joined(doctor.current?.rows.filter((f) => f.name === name && (!server || f.server === server)) ?? []);
  return own.length > 0 && card("Doctor's findings", null, h("ul.findings", {}, own.map(finding)));
}

/**
 * @param {Finding[]} findings
 * @param {string[]} unchecked
 */
function verdict(findings, unchecked) {
  const problems = findings.filter((f) => f.state !== "serving").length;
  const warned = findings.filter(needsAttention).length - problems;
  const counts = [problems > 0 && plural(problems, "problem"), warned > 0 && plural(warned, "warning")];
  if (problems + warned > 0) return badge(counts.filter(Boolean).join(", "), problems > 0 ? "bad" : "warn");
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
  const shown = params.findings ? all : all.slice(0, shownAtFirst);
  const more = h("a", { href: linkWith({ findings: "all" }) }, `Show all ${count(all.length)}`);
  return card(
    title,
    verdict(all, unchecked),
    shown.length > 0 && h("ul.findings", {}, shown.map(finding)),
    shown.length < all.length && h("p.padded", { key: "more" }, more),
    h("div.padded", {}, warnings(unchecked)),
  );
}
