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

const silence = "It is slow, or has no system account. Without one, a server of release 0.10 delivers the message.";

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
function transformNode({ transform = "", on, verdict = "", sub, error, publications = 0, published_on: subjects }) {
  const outcome = verdict === "pending" ? badge("runs when it is stored") : badge(verdict, verdictTones[verdict]);
  const more = subjects && subjects.length < publications ? ", …" : "";
  const where = subjects ? ` on ${subjects.join(", ")}${more}` : "";
  const published = publications > 0 && `would publish ${plural(publications, "message")}${where}`;
  return node(`Transform on ${on}`, transform, outcome, sub && `to ${sub}`, published, error);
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
  if (type === "js" && step.duplicate) {
    return node("Stream", step.stream ?? "", badge("duplicate", "warn"), `it has this ID in message ${step.duplicate}`);
  }
  if (type === "js") {
    const outcome = step.nointerest ? badge("no consumer wants it", "warn") : badge("accepts it", "ok");
    return node("Stream", step.stream ?? "", refusal || outcome, step.subject && `as ${step.subject}`, error);
  }
  if (link) return node(link, name ?? "", error && badge("not passed on", "warn"), error);
  const subscription = [step.sub, step.queue && `queue group ${step.queue}`, account].filter(Boolean).join(" · ");
  const outcome = error ? badge("does not get it", "warn") : badge("gets it", "ok");
  return node("Subscriber", name || `Connection ${cid}`, outcome, subscription, error);
}

/** @param {TraceStep} step */
function entersAnotherAccount(step) {
  return step.type === "se" || step.type === "si";
}

/**
 * Reports whether a step lies behind an export or an import. Without allow_trace none does, and the next step is
 * another destination in the publisher's account.
 * @param {TraceStep} step
 * @param {TraceStep} crossing
 * @param {{account?: string, subject?: string}} origin of the message, before the crossing
 */
function liesBehind(step, crossing, origin) {
  if (step.transform) return false; // a trace has only those of its own account
  if (step.type === "eg") return (step.acc ?? origin.account) === crossing.acc;
  // The other steps do not say in which account they are, so only a new subject tells.
  const subject = step.type === "js" ? step.subject : step.from;
  return subject === crossing.to && subject !== origin.subject;
}

/**
 * Reports whether a step continues the branch that ends with another.
 * @param {TraceStep} step
 * @param {TraceStep} last
 * @param {Parameters<typeof liesBehind>[2]} origin
 */
function continues(step, last, origin) {
  if (step.on === "ingest") return true; // it follows its stream
  if (entersAnotherAccount(last)) return liesBehind(step, last, origin);
  return Boolean(last.transform) && !["dropped", "rejected", "pending"].includes(last.verdict ?? "");
}

/**
 * Divides a server's steps into those that every copy of the message takes, and a branch for each destination.
 * @param {TraceStep[]} steps
 */
function fork(steps) {
  /** @param {TraceStep} step */
  const shared = (step) => step.type === "in" || step.type === "sm" || step.on === "publish";
  const arrival = steps.find((s) => s.type === "in");
  const origin = { account: arrival?.acc, subject: steps.find((s) => s.type === "sm")?.to ?? arrival?.subj };
  /** @type {TraceStep[][]} */
  const branches = [];
  for (const step of steps.filter((s) => !shared(s))) {
    const branch = branches.at(-1);
    if (branch && continues(step, branch[branch.length - 1], origin)) branch.push(step);
    else branches.push([step]);
  }
  return { trunk: inRunningOrder(steps.filter(shared)), branches };
}

/**
 * Returns the end of a branch that enters another account, of which the trace shows nothing.
 * @param {TraceStep[]} branch
 */
function hiddenEnd(branch) {
  const last = branch[branch.length - 1];
  const reason = "A trace shows the receivers there only if the import or export has allow_trace.";
  return entersAnotherAccount(last) && node("Account", last.acc ?? "", badge("not shown"), reason);
}

/**
 * A mapping applies before the publish transforms. But its step comes after them, and has the final subject. So if a
 * transform has changed the subject, that step says only where the message goes in the end, and the first transform's
 * input shows the mapping.
 * @param {TraceStep[]} trunk
 * @returns {TraceStep[]}
 */
function inRunningOrder(trunk) {
  const transforms = trunk.filter((step) => step.transform);
  if (!transforms.some((step) => step.sub)) return [...trunk.filter((step) => !step.transform), ...transforms];
  const [arrival, ...later] = trunk.map((step) => ({ ...step, final: true }));
  const to = transforms[0].subj;
  return to && to !== arrival.subj ? [arrival, { type: "sm", to }, ...later] : [arrival, ...later];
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
    return next ? serverBox(next, all) : hop && node("Server", "No report", badge("unknown", "warn"), silence);
  };
  const items = shown.map((steps) => h("li", {}, steps.map((s) => [stepNode(s), beyond(s)]), hiddenEnd(steps)));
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
  const streams = steps.filter((s) => s.type === "js" && !s.nointerest && !s.duplicate).length;
  const subscribers = steps.filter((s) => s.type === "eg" && !links.has(s.kind ?? 0)).length;
  const summary = `It would reach ${plural(streams, "stream")} and ${plural(subscribers, "subscriber")}.`;
  const hops = new Set(events.flatMap((e) => e.events.map((s) => s.hop)));
  const roots = events.filter((e) => !e.hop || !hops.has(e.hop)); // the first, and those behind a silent server
  const silent = [...hops].some((hop) => hop && !events.some((e) => e.hop === hop));
  const hidden = events.some((e) => fork(e.events).branches.some(hiddenEnd));
  const doubts = [
    silent && " A server has not reported, so there may be more.",
    hidden && " It passes to another account, so there may be more.",
  ];
  const text = h("p", { role: "status" }, summary, doubts);
  return h("div.way", { key: "way" }, text, roots.map((event) => serverBox(event, events)), omissions);
}
