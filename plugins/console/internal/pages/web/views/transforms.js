// One transform, with its history and its quarantine.

import { rollBack } from "../actions.js";
import { read } from "../backend.js";
import { h } from "../dom.js";
import { count, moment, plural, unknown } from "../format.js";
import { button } from "../forms.js";
import { formatChoice, jsonBlock, messageList } from "../messages.js";
import { linkTo } from "../route.js";
import { problem } from "../scan.js";
import { messageOf } from "../session.js";
import { paged, table } from "../table.js";
import { badge, card, empty, facts, faults, heading, name, stack, warnings } from "../widgets.js";
import { serverLink } from "./servers.js";

/** @import {Change, Counts, Deployment, TransformOnServer, Version} from "../../backend.js" */
/** @import {Query} from "../api.js" */
/** @import {Column} from "../table.js" */
/** @import {Drawing, UserContext} from "./index.js" */

const verdicts = ["Unchanged", "Replaced", "Dropped", "Rejected"];
const changes = new Map([
  ["deploy", "deployed"],
  ["rollback", "restored"],
  ["auto_rollback", "restored automatically"],
  ["remove", "removed"],
]);

/** What became of a version, by the action of the next change. */
const outcomes = new Map([
  ["deploy", badge("replaced")],
  ["rollback", badge("rolled back", "warn")],
  ["auto_rollback", badge("failed, rolled back", "bad")],
  ["remove", badge("removed")],
]);

/** @type {Column<{counts?: Counts}>[]} */
const countColumns = [
  ...verdicts.map((title) => ({
    title,
    numeric: true,
    cell: (/** @type {{counts?: Counts}} */ t) => count(t.counts?.verdicts[title.toLowerCase()]),
  })),
  { title: "Failed", numeric: true, cell: (t) => (t.counts ? faults(t.counts.verdicts.failed ?? 0) : unknown) },
  { title: "Quarantined", numeric: true, cell: (t) => (t.counts ? faults(t.counts.quarantined) : unknown) },
];

/** @param {Version} v */
function origin(v) {
  return [v.driver ?? v.source ?? v.kind, v.module_version].filter(Boolean).join(" ");
}

/** @param {TransformOnServer} s */
function stateOn({ error, plugin, counts }) {
  if (error) return badge(error, "bad");
  if (!plugin) return counts ? badge("running", "ok") : badge("missing", "warn");
  return stack(badge(plugin.state, plugin.state === "running" ? "ok" : "warn"), name(plugin.reason ?? ""));
}

/** @type {Column<TransformOnServer>[]} */
const serverColumns = [
  { title: "State", cell: stateOn },
  { title: "Version", cell: ({ plugin }) => name(String(plugin?.deployed ?? plugin?.version ?? unknown)) },
  ...countColumns,
];

/**
 * Returns the badge of the running version. It is green only if every server reports that it has not failed.
 * @param {Deployment} deployment
 * @param {TransformOnServer[]} servers
 */
function health({ current }, servers) {
  const counts = servers.map(({ plugin }) => (plugin?.deployed === current?.version ? plugin?.counts : undefined));
  const failures = counts.reduce((sum, c) => sum + (c?.version_failures ?? 0), 0);
  if (failures > 0) return badge(`running, ${plural(failures, "failure")}`, "bad");
  const allRun = servers.length > 0 && counts.every(Boolean) && servers.every((s) => s.plugin?.state === "running");
  return badge("running", allRun ? "ok" : "plain");
}

/**
 * @param {Deployment} deployment
 * @param {TransformOnServer[]} servers
 */
function history(deployment, servers) {
  const all = deployment.history ?? [];
  /** @param {Change} change */
  const outcome = (change) => {
    const next = all[all.indexOf(change) + 1];
    return change.deployed && (next ? outcomes.get(next.action) : health(deployment, servers));
  };
  /** @param {Change} change */
  const action = ({ deployed }) =>
    deployed &&
    deployed.version !== deployment.current?.version &&
    button(`Roll back to ${deployed.version}…`, () => rollBack(deployment, deployed.version));
  /** @type {Column<Change>[]} */
  const columns = [
    { title: "Version", cell: ({ deployed: v }) => (v ? stack(String(v.version), name(origin(v))) : "none") },
    { title: "State", cell: outcome },
    { title: "Change", cell: (c) => stack(changes.get(c.action) ?? c.action, h("span.wrap", {}, c.reason)) },
    { title: "Time", optional: true, cell: (c) => moment(c.time) },
    { title: "By", optional: true, cell: (c) => stack(name(c.user ?? c.server), name(c.account ?? "")) },
    { title: "Action", numeric: true, cell: action },
  ];
  const rows = all.toReversed();
  return card("History", null, table({ label: "History", columns, rows, key: (c) => c.time }));
}

/** @param {Version} v */
function currentVersion(v) {
  const about = facts([
    ["Runs", `${v.kind}: ${origin(v)}`],
    ["Digest", v.digest && h("code", {}, v.digest)],
    ["Signature", v.digest && (v.signed ? "verified" : "none")],
  ]);
  return card(`Version ${v.version}`, null, about, h("div.padded", {}, jsonBlock(v.options)));
}

/**
 * @param {Query} query
 * @param {AbortSignal} signal
 * @returns {Promise<Drawing>}
 */
async function quarantine(query, signal) {
  try {
    const page = await paged(({ offset }) => read("quarantine", { ...query, offset }, signal));
    const rows = page.rows.map((q) => ({
      key: `${q.server} ${q.time} ${q.subject}`,
      message: q,
      badges: badge(q.server),
      actions: h("p.fault.wrap", {}, `On ${q.on}${q.account ? ` in account ${q.account}` : ""}: ${q.reason}`),
    }));
    const title = page.warnings ? "No message is shown" : "No message is quarantined";
    const none = empty(title, "Each server keeps the last 64 on which the transform has failed.");
    return () => {
      const list = rows.length > 0 ? messageList("Quarantine", rows) : none;
      return card("Quarantine", [formatChoice(), page.pager], h("div.padded", {}, warnings(page.warnings)), list);
    };
  } catch (error) {
    return () => card("Quarantine", null, problem(messageOf(error)));
  }
}

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function transform({ params, identity, signal }) {
  const query = { name: params.name, owner: params.owner };
  const { deployment, servers, warnings: notes } = await read("transform", query, signal);
  const quarantined = await quarantine(query, signal);
  const kind = deployment ? `deployed by ${deployment.owner ?? "the system account"}` : "from the configuration";
  /** @type {Column<TransformOnServer>} */
  const server = { title: "Server", cell: (s) => (identity.system ? serverLink(s.server) : name(s.server)) };
  const columns = [server, ...serverColumns];
  const verdictTable = table({ label: "Verdicts", columns, rows: servers, key: (s) => s.server });
  /** @type {[string, string]} */
  const back = identity.system ? ["Plugins", linkTo("plugins")] : ["Transforms", linkTo("transforms")];
  const content = [
    heading({ back, title: params.name ?? "", note: kind }),
    warnings(notes),
    servers.length > 0 && card("Verdicts by server", null, verdictTable),
    deployment && history(deployment, servers),
  ];
  const version = deployment?.current && currentVersion(deployment.current);
  return () => [content, quarantined(), version];
}
