// Draws the events of a trace as a tree: a line of steps on each server, which forks into the message's destinations.

import { h } from "../dom.js";
import { count, plural } from "../format.js";
import { badge } from "../widgets.js";

/** @import {TraceEvent, TraceStep} from "../../backend.js" */
/** @import {Child} from "../dom.js" */
/** @import {Tone} from "../widgets.js" */

/** The branches that are drawn for each server. Those to other servers and to streams are always among them. */
const maxBranches = 30;

const links = new Map([[1, "Route"], [2, "Gateway"], [4, "Leaf node connection"]]);

/** @type {Record<string, Tone | undefined>} */
const verdictTones = { unchanged: "ok", replaced: "ok", dropped: "warn", rejected: "bad", failed: "bad" };

const omissions = h(
  "p.second",
  {},
  "A trace leaves out the transforms of other accounts, and may leave out those that only read the subject.",
);

/**
 * @param {string} kind
 * @param {string} title
 * @param {Child} outcome
 * @param {(string | false | undefined)[]} details
 */
function node(kind, title, outcome, ...details) {
  return h(
    "div.stop",
    {},
    h("div.title", {}, h("span.second", {}, kind), h("strong", {}, h("bdi", {}, title)), outcome),
    details.map((text) => text && h("div.second", {}, h("bdi", {}, text))),
  );
}

/** @param {TraceStep} step */
function transformNode({ transform = "", on, verdict = "", sub, error }) {
  const outcome = verdict === "pending" ? badge("runs when it is stored") : badge(verdict, verdictTones[verdict]);
  return node(`Transform on ${on}`, transform, outcome, sub && `to ${sub}`, error);
}

/**
 * @param {TraceStep} step
 * @returns {Child}
 */
function stepNode(step) {
  const { type, name, cid, acc, error } = step;
  if (step.transform) return transformNode(step);
  const refusal = error && badge("refused", "bad");
  const account = acc && `account ${acc}`;
  const link = links.get(step.kind ?? 0);
  if (type === "in") return node("Published on", step.subj ?? "", refusal, account, error);
  if (type === "sm" && step.final && step.to) return node("Continues as", step.to, null);
  if (type === "sm") return node("Mapping", step.to || "no destination", !step.to && badge("dropped", "warn"));
  if (type === "se") return node("Exported as", step.to ?? "", null, `to ${account}`);
  if (type === "si") return node("Service import", step.to ?? "", null, `of ${account}`);
  if (type === "js") {
    const outcome = step.nointerest ? badge("no consumer wants it", "warn") : badge("accepts it", "ok");
    return node("Stream", step.stream ?? "", refusal || outcome, step.subject && `as ${step.subject}`, error);
  }
  if (link) return node(link, name ?? "", error && badge("not passed on", "warn"), error);
  const subscription = [step.sub, step.queue && `queue group ${step.queue}`, account].filter(Boolean).join(" · ");
  const outcome = error ? badge("does not get it", "warn") : badge("gets it", "ok");
  return node("Subscriber", name || `Connection ${cid}`, outcome, subscription, error);
}

/**
 * Divides a server's steps into those that every copy of the message takes, and a branch for each destination.
 * @param {TraceStep[]} steps
 */
function fork(steps) {
  /** @param {TraceStep} step */
  const shared = (step) => step.type === "in" || step.type === "sm" || step.on === "publish";
  /** @type {TraceStep[][]} */
  const branches = [];
  let open = false; // whether the last branch still lacks its destination
  for (const step of steps.filter((s) => !shared(s))) {
    const followsStream = step.on === "ingest" && branches.length > 0;
    if (open || followsStream) branches[branches.length - 1].push(step);
    else branches.push([step]);
    const ends = ["dropped", "rejected", "pending"].includes(step.verdict ?? "");
    open = step.transform ? !ends : step.type === "se" || step.type === "si";
  }
  return { trunk: inRunningOrder(steps.filter(shared)), branches };
}

/**
 * A mapping applies before the publish transforms. But its step comes after them, and has the final subject. So if a
 * transform has changed the subject, that step says only where the message goes in the end.
 * @param {TraceStep[]} trunk
 * @returns {TraceStep[]}
 */
function inRunningOrder(trunk) {
  if (trunk.some((step) => step.transform && step.sub)) return trunk.map((step) => ({ ...step, final: true }));
  return [...trunk.filter((step) => !step.transform), ...trunk.filter((step) => step.transform)];
}

/**
 * Returns a dead end for a server on which the message has found no destination, unless a step says why.
 * @param {TraceStep[]} trunk
 */
function deadEnd(trunk) {
  const explained = trunk.some((s) => s.error || s.verdict === "dropped" || (s.type === "sm" && !s.to));
  return !explained && node("End", "No stream or subscriber", badge("not delivered", "warn"));
}

/**
 * @param {TraceEvent} event
 * @param {TraceEvent[]} all
 * @returns {Child}
 */
function serverBox(event, all) {
  const { trunk, branches } = fork(event.events);
  const needed = (/** @type {TraceStep[]} */ steps) => steps.some((s) => s.hop || s.type === "js");
  const shown = branches.filter((steps, i) => i < maxBranches || needed(steps));
  /** @param {TraceStep} step */
  const beyond = ({ hop }) => {
    const next = hop && all.find((e) => e.hop === hop && e !== event);
    return next ? serverBox(next, all) : hop && node("Server", "No report", badge("unknown", "warn"));
  };
  const items = shown.map((steps) => h("li", {}, steps.map((step) => [stepNode(step), beyond(step)])));
  const more = branches.length > shown.length && h("li", {}, `and ${count(branches.length - shown.length)} more`);
  const own = trunk.filter((step) => !event.hop || step.type !== "in" || step.error); // the link is drawn already
  const { name, cluster } = event.server;
  return h(
    "section.server",
    { "aria-label": `Server ${name}` },
    h("h3", {}, "Server ", h("bdi", {}, name), cluster && h("span.second", {}, ` · cluster ${cluster}`)),
    own.map(stepNode),
    branches.length > 0 ? h("ul.fork", {}, items, more) : deadEnd(trunk),
  );
}

/** @param {TraceEvent[]} events */
export function picture(events) {
  const steps = events.flatMap((e) => e.events).filter((s) => !s.error && !s.transform);
  const streams = steps.filter((s) => s.type === "js" && !s.nointerest).length;
  const subscribers = steps.filter((s) => s.type === "eg" && !links.has(s.kind ?? 0)).length;
  const summary = `It would reach ${plural(streams, "stream")} and ${plural(subscribers, "subscriber")}.`;
  const hops = new Set(events.flatMap((e) => e.events.map((s) => s.hop)));
  const roots = events.filter((e) => !e.hop || !hops.has(e.hop)); // the first, and those behind a silent server
  const silent = [...hops].some((hop) => hop && !events.some((e) => e.hop === hop));
  const text = h("p", { role: "status" }, summary, silent && " A server has not reported, so there may be more.");
  return h("div.way", { key: "way" }, text, roots.map((event) => serverBox(event, events)), omissions);
}
