// What copies messages into or out of one stream: its mirror or sources, forwards, dead letters and webhooks.

import { count, moment } from "../format.js";
import { table } from "../table.js";
import { badge, card, empty, name, stack } from "../widgets.js";

/** @import {Endpoints, Transfer} from "../../documents.js" */
/** @import {Column} from "../table.js" */

/** @param {Transfer} t */
function state(t) {
  if (t.stalled) return badge("stalled", "bad");
  return t.last_error ? badge("retrying", "warn") : badge("ok", "ok");
}

/** @type {Column<Transfer>[]} */
const columns = [
  { title: "Transfer", cell: (t) => stack(name(t.name), t.kind.replace("_", " ")) },
  { title: "State", cell: (t) => stack(state(t), name(t.last_error ?? "")) },
  { title: "Waiting since", optional: true, cell: (t) => (t.waiting_since ? moment(t.waiting_since) : "") },
  { title: "Backlog", numeric: true, cell: (t) => count(t.backlog) },
  { title: "Missed", numeric: true, cell: (t) => count(t.missed ?? 0) },
];

/** @param {Transfer[]} rows */
export function transferTable(rows) {
  const otherwise = empty("This stream has no mirror, source, forward, dead letters or webhook");
  return table({ label: "Transfers", columns, rows, key: (t) => `${t.kind} ${t.name}`, otherwise });
}

/**
 * Returns nothing for a stream without transfers.
 * @param {Endpoints["transferz"]} page
 */
export function transferCard({ total, transfers }) {
  const note = total > transfers.length ? `${count(transfers.length)} of ${count(total)}, stalled ones first` : null;
  return total > 0 && card("Transfers", note, transferTable(transfers));
}
