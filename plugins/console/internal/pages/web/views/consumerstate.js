// One consumer of any account, as monitoring knows it. Only a user of that account can see its messages.

import { h } from "../dom.js";
import { count, date, duration } from "../format.js";
import { linkTo } from "../route.js";
import { card, empty, facts, heading, noJetStream, tiles } from "../widgets.js";
import { coverage, kindOf } from "./consumers.js";
import { findingsAbout } from "./findings.js";

/** @import {Consumer} from "../../documents.js" */
/** @import {Context} from "./index.js" */

/** @param {Consumer} c */
function figures(c) {
  const limit = c.max_ack_pending ?? 0;
  return tiles([
    { label: "Lag", value: count(c.num_pending), note: "not yet delivered" },
    {
      label: "Pending",
      value: count(c.num_ack_pending),
      note: limit > 0 ? `of ${count(limit)} allowed` : "not acknowledged",
      tone: limit > 0 && c.num_ack_pending >= limit ? "warn" : undefined,
    },
    { label: "Redelivered", value: count(c.num_redelivered), note: "and still pending" },
    { label: "Deliveries", value: count(c.deliveries), note: "with repetitions" },
    { label: "Waiting pulls", value: count(c.num_waiting) },
  ]);
}

/** @param {Consumer} c */
function settings(c) {
  const known = c.max_deliver !== undefined; // a release up to 0.11 does not list the settings
  const limit = c.max_deliver ?? 0;
  return facts([
    ["Account", c.account],
    ["Subjects", h("code", {}, c.filter ?? ">")],
    ["Acknowledgements", c.ack_wait ? `within ${duration(c.ack_wait)}` : undefined],
    ["Most deliveries", known && (limit > 0 ? count(limit) : "no limit")],
    ["Dead-letter subject", known && (c.dead_letter ? h("code", {}, c.dead_letter) : "none")],
    ["Paused until", c.paused_until && date(c.paused_until)],
    ["Acknowledged up to", count(c.ack_floor)],
    ["Last delivery", c.last_delivery && date(c.last_delivery)],
  ]);
}

/** @param {Context} context */
export async function consumerState(context) {
  const { source, servers } = context;
  const { acc: account, stream: streamName, consumer: name } = context.params;
  if (!servers.some((s) => s.data.jetstream.stats)) return noJetStream(servers);
  const stream = streamName && name ? await source.stream({ account, stream: streamName }) : undefined;
  // A release up to 0.11 knows only the search.
  const page = stream && (await source.consumers({ consumer: name, search: name }, stream));
  const c = page?.rows.find((row) => row.name === name);
  if (!c) return empty("There is no such consumer here", "It may have been deleted, or its stream may have moved.");
  const back = linkTo("stream", { acc: c.account, stream: c.stream });
  return [
    heading({ back: [c.stream, back], title: c.name, note: kindOf(c) }),
    findingsAbout(`consumer:${c.account}/${c.stream}/${c.name}`),
    figures(c),
    card("Configuration and state", null, settings(c)),
    h("p.second", {}, "To read its messages or to skip one, log in as a user of its account."),
    coverage(context, [c]),
  ];
}
